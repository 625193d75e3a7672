/* SPDX-License-Identifier: GPL-2.0 */
#ifndef IMPORT_NSX_WRITER_H
#define IMPORT_NSX_WRITER_H

/*
 * Translates the distributed firewall of NSX. It decides as dfw does: at each VM, by the first rule
 * that matches. So there are no chains to flatten. A category becomes a tier, and groups, services
 * and rules keep their shape.
 *
 *	sections.c -> rules.c -> groups.c -> criteria.c
 *	                      -> services.c, profiles.c
 */

#include "import/document.h"
#include "import/nsx/export.h"

/* How the VMs of a group or a rule may differ from those in NSX. */
struct nsx_doubt {
	const char *fewer; /* why some may be missing, or NULL */
	const char *more;  /* why there may be others, or NULL */
};

struct nsx_group {
	const char *name;  /* in the policy; NULL while it is being translated */
	const char *lacks; /* a criterion that is not translated, and so left out; or NULL */
	bool selects_vms;  /* and not only addresses */
	struct nsx_doubt doubt;
};

/* A tag that some VM has, as NSX and as dfw spell it. */
struct nsx_known_tag {
	const char *scope, *tag;
	struct string_entry spelt;
};

/* A VM's name, likewise. */
struct nsx_known_name {
	const char *name;
	const char *spelt;
};

struct nsx_known_names {
	LIST_OF(struct nsx_known_name);
};

struct nsx_writer {
	struct firewall *firewall;
	struct document *document;
	struct nsx_export export;
	struct hash_table groups;   /* struct nsx_group, by path */
	struct hash_table services; /* by path; services.c has their struct */
	unsigned int depth;
	bool names_vms; /* some group selects VMs by their names */
	/* Filled by nsx_survey_vms(): */
	LIST_OF(struct nsx_known_tag) tags; /* each once */
	struct hash_table bare_tags;	    /* the tags without a scope, in lower case */
	struct hash_table scopes;	    /* likewise */
	struct hash_table tenants;	    /* the projects and VPCs that have a VM */
	struct nsx_known_names names;
	struct nsx_known_names odd_names; /* those that have a dot, or that dfw spells otherwise */
	struct hash_table names_by_lower; /* lists of them, by their spelling in lower case */
};

/* The services of a rule. An item with source ports needs a rule of its own. */
struct nsx_traffic {
	json_t *items;
	json_t *apart;
	const char *unsupported;
	/* For a service that dfw passes regardless of rules, such as DHCP: the warning to give if a
	 * rule drops it. */
	const struct diagnostic *exempt;
};

/* What the context profiles of a rule demand. */
struct nsx_profiles {
	json_t *domains;       /* operands for the host names that it allows; NULL: none */
	const char *unchecked; /* something that dfw cannot check, or NULL */
};

/* A section's times, as members of its rules. */
struct nsx_times {
	const char *schedule, *until; /* NULL: no limit */
	const char *unsupported;
};

/* ---- criteria.c ------------------------------------------------------------------------------ */

void nsx_survey_vms(struct nsx_writer *writer);
/* Returns the tag expression for a condition on a VM's tags, OS or computer name; else NULL. */
json_t *nsx_tag_test(struct nsx_writer *writer, const json_t *condition, struct nsx_doubt *doubt);
/* Adds the members, and perhaps exceptions, for a condition on a VM's name. Returns false if it is
 * another condition. */
bool nsx_add_name_test(struct nsx_writer *writer, const json_t *condition, json_t *members,
		       struct nsx_doubt *doubt);
/* Adds the members for the VM that has this name in dfw. */
void nsx_add_vm(struct nsx_writer *writer, const char *spelt, json_t *members);

/* ---- groups.c -------------------------------------------------------------------------------- */

/* Translates the group with this path, once. NULL: there is none, or it contains itself. */
const struct nsx_group *nsx_group(struct nsx_writer *writer, const char *path);
/* Adds an address, a prefix or a range. Returns false if the text is none. */
bool nsx_add_addresses(struct nsx_writer *writer, const char *text, bool negated, json_t *members);
/* Returns the operand for the VMs of a project or a VPC, as nsx_tenant_of() names it. */
json_t *nsx_tenant_operand(struct nsx_writer *writer, const char *tenant, struct nsx_doubt *doubt);
/* Returns an operand for the VMs that both lists select. It takes their references. */
json_t *nsx_both_operand(struct nsx_writer *writer, const char *name, json_t *one, json_t *other);
void nsx_doubt_add(struct nsx_doubt *doubt, struct nsx_doubt further, bool negated);

/* ---- services.c and profiles.c --------------------------------------------------------------- */

/* Adds the services that a rule names, and those that it lists itself. */
void nsx_add_traffic(struct nsx_writer *writer, const json_t *rule, const char *place,
		     struct nsx_traffic *traffic);
struct nsx_profiles nsx_profiles_of(struct nsx_writer *writer, const json_t *rule);
struct nsx_times nsx_times_of(struct nsx_writer *writer, const json_t *section);

/* ---- rules.c --------------------------------------------------------------------------------- */

/* Appends the translation of a rule to `rules`, unless it has no effect or is left out. */
void nsx_add_rule(struct nsx_writer *writer, const json_t *section, const json_t *rule,
		  json_t *rules);

#endif
