/* SPDX-License-Identifier: GPL-2.0 */
#ifndef IMPORT_FIREWALL_H
#define IMPORT_FIREWALL_H

/*
 * One model for the files of all other firewalls: chains of rules, as in nftables and iptables. A
 * reader (nft.c, iptables.c ...) fills a struct firewall, flatten.c turns its chains into plain
 * lists, and write.c turns those into a policy.
 *
 *	file -> reader -> struct firewall -> flatten() -> struct decisions -> write_policy() -> text
 *
 * The policy must not allow more than the original; dfwctl(8) names the exceptions. A condition
 * that a policy cannot express is `unsaid`. An allowing rule with such a condition is left out, and
 * a dropping rule loses the condition. Both cases are reported.
 *
 * All functions may call out_of_memory(). dfwctl ends then, and has changed nothing.
 */

#include <jansson.h>

#include "ranges.h"

enum {
	FAMILY_V4 = 1,
	FAMILY_V6 = 2,
	FAMILIES = 3,
};

/* Packet fields that a rule can match. A field of one family does not restrict the other. */
enum match_field {
	MATCH_SOURCE4,
	MATCH_SOURCE6,
	MATCH_DESTINATION4,
	MATCH_DESTINATION6,
	MATCH_PROTOCOL,
	MATCH_DESTINATION_PORT,
	MATCH_SOURCE_PORT,
	MATCH_ICMP, /* type * 256 + code */
	MATCH_ICMP6,
	MATCH_FIELDS,
};

/* The field for the source or destination addresses of a family. */
static inline enum match_field address_field(bool destination, bool v6)
{
	return (destination ? MATCH_DESTINATION4 : MATCH_SOURCE4) + v6;
}

/* A line of an ipset. */
struct set_entry {
	struct number_range range;
	uint8_t family;
	bool excluded;
};

/* A named set of addresses. Its members are listed, chosen by a tag, or added at run time. */
struct import_group {
	const char *name;
	struct ranges addresses[2]; /* IPv4, IPv6 */
	json_t *tag;		    /* as in a policy's JSON; NULL: the group has addresses */
	bool changes;		    /* the firewall adds members at run time */
	bool used;
	const char *unsaid;		   /* a part of the set that no group can express */
	LIST_OF(struct set_entry) entries; /* group_settle() moves these into `addresses` */
};

struct import_match {
	const struct ranges *fields[MATCH_FIELDS]; /* NULL: any */
	/* Per side (0: source): the group, as long as the side matches exactly that group. */
	struct import_group *groups[2];
	bool not_group[2];
	uint8_t families;
	const char *unsaid; /* a condition that no policy can express, as the file has it */
};

/* A mask of the connection states that a rule applies to. */
enum {
	STATE_NEW = 1,
	STATE_ESTABLISHED = 2,
	STATE_RELATED = 4,
	STATE_OTHERS = 8, /* invalid, untracked: dfw drops those itself */
	STATES = 15,
};

enum verdict {
	VERDICT_NONE, /* go on with the next rule */
	VERDICT_ACCEPT,
	VERDICT_DROP,
	VERDICT_REJECT,
	VERDICT_JUMP,
	VERDICT_GOTO,
	VERDICT_RETURN,
};

struct limit {
	uint32_t rate; /* new flows in `seconds`; 0: no limit */
	uint32_t seconds;
	uint32_t burst;
	bool per_source;
	bool over; /* the rule matches packets above the limit */
};

struct import_rule {
	LIST_OF(struct import_match) matches; /* one of them must hold; none: every packet */
	uint8_t states;
	enum verdict verdict;
	const char *target; /* the chain that a jump leads to */
	bool log;
	struct limit limit;
	uint32_t max_flows;  /* 0: any number */
	const char *comment; /* NULL: none */
	const char *place;   /* "rules.v4:12" */
	const char *name;    /* "input-12": for the policy, if there is no comment */
};

enum import_hook {
	HOOK_NONE,
	HOOK_INPUT,
	HOOK_OUTPUT,
	HOOK_FORWARD,
};

/* The vports that a chain applies to, by name or by group, if a file covers several. */
struct subject {
	const char *kind; /* "vport" or "group" */
	const char *name;
};

struct import_chain {
	const struct subject
		*subject;  /* shared by the subject's chains; NULL: as the command line says */
	const char *table; /* includes the family if names are per family */
	const char *name;
	uint8_t families;
	enum import_hook hook;
	int priority;
	bool drops; /* the chain's policy is to drop */
	const char *place;
	LIST_OF(struct import_rule) rules;
};

/* A note about a rule that was not translated exactly. */
struct remark {
	const char *place;
	const char *text;
};

/* An interface of the file, as --interface declares it. */
struct import_interface {
	const char *name;
	bool own; /* the vport's own interface; otherwise it leads to `addresses` */
	struct ranges addresses[2];
};

struct firewall {
	struct arena arena;
	/* the file is the firewall inside this VM; NULL: a firewall between VMs */
	const char *vport;
	bool families_alone; /* a family that has no chain is not filtered, rather than unknown */
	LIST_OF(struct import_chain *) chains;
	LIST_OF(struct import_group *) groups;
	LIST_OF(struct import_interface) interfaces;
	LIST_OF(struct remark) remarks;
};

void firewall_free(struct firewall *firewall);

const char *import_text(struct firewall *firewall, const char *format, ...)
	__attribute__((format(printf, 2, 3)));
/* Adds a remark, unless the same remark exists already. */
void remark(struct firewall *firewall, const char *place, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

struct import_chain *chain_add(struct firewall *firewall, const char *table, const char *name,
			       uint8_t families);
struct import_chain *chain_find(const struct firewall *firewall, const char *table,
				const char *name);
struct import_group *group_add(struct firewall *firewall, const char *name);
struct import_group *group_find(const struct firewall *firewall, const char *name);
/* Adds an entry of an ipset. The narrowest entry decides whether an address is a member. */
void group_enter(struct firewall *firewall, struct import_group *group, const char *addresses,
		 bool excluded);
void group_settle(struct arena *arena, struct import_group *group);

/* ---- Conditions ------------------------------------------------------------------------------ */

/* Intersects two matches. Returns false if the result is empty. */
bool match_both(struct firewall *firewall, const struct import_match *a,
		const struct import_match *b, struct import_match *both);
/* Subtracts `part` from `all`, which contains it. An empty *rest has no families. Returns false if
 * the result is not a single match. */
bool match_rest(struct firewall *firewall, const struct import_match *all,
		const struct import_match *part, struct import_match *rest);
bool match_equal(const struct import_match *a, const struct import_match *b);
/* Returns the match for the replies: source and destination are swapped. */
struct import_match match_back(const struct import_match *match);
number field_highest(enum match_field field);

/* These narrow all matches of a rule. `set` is tidy and in the arena. */
void rule_field(struct firewall *firewall, struct import_rule *rule, enum match_field field,
		const struct ranges *set, bool negated);
/* Matches one side against `sets`, one set per family. Only `families` can match. */
void rule_addresses(struct firewall *firewall, struct import_rule *rule, bool destination,
		    uint8_t families, const struct ranges *sets, bool negated);
/* Matches one range of a field. The caller must match the protocol that the field implies. */
void rule_range(struct firewall *firewall, struct import_rule *rule, enum match_field field,
		number low, number high, bool negated);
/* "80", "80,443", "1000:2000", ":1023" */
void rule_ports(struct firewall *firewall, struct import_rule *rule, enum match_field field,
		const char *text, bool negated);
void rule_family(struct firewall *firewall, struct import_rule *rule, uint8_t families);
void rule_group(struct firewall *firewall, struct import_rule *rule, bool destination,
		struct import_group *group, bool negated);
void rule_unsaid(struct firewall *firewall, struct import_rule *rule, const char *condition);
/* Matches (TCP flags & mask) == value. dfw begins a flow only with a plain SYN. */
void rule_tcp_flags(struct firewall *firewall, struct import_rule *rule, uint8_t mask,
		    uint8_t value, bool negated);
void rule_interface(struct firewall *firewall, struct import_rule *rule, bool out, const char *name,
		    bool negated);
/* Makes the rule match no packet. */
void rule_never(struct import_rule *rule);

/* "10.0.0.1", "10.0.0.0/8", "10.0.0.1-10.0.0.9"; *family is FAMILY_V4 or FAMILY_V6. 0 or
 * -EINVAL. */
int addresses_parse(const char *text, uint8_t *family, struct number_range *range);
/* Adds such a text to the set of its family: sets[0] is for IPv4. Returns the family, or 0. */
uint8_t addresses_add(struct arena *arena, struct ranges sets[2], const char *text);
/* A name or number of an IP protocol, an ICMP type (type * 256 + code, as a range). 0 or
 * -EINVAL. */
int protocol_number(const char *text, unsigned int *protocol);
int icmp_parse(const char *text, bool v6, struct number_range *range);
int port_number(const char *text, unsigned int *port);

/* ---- Lists ----------------------------------------------------------------------------------- */

struct decision {
	struct import_match match;
	enum verdict verdict; /* accept, drop or reject */
	bool log;
	struct limit limit;
	uint32_t max_flows;
	const struct import_rule *rule; /* NULL: the chain's policy */
	bool absent;			/* no file covers this family */
};

/* The first that matches decides. The last one matches everything. */
struct decisions {
	struct decision *items;
	size_t nr;
	size_t capacity;
};

/* Lists a chain's decisions for packets in `state`. Returns 0, or -E2BIG with a remark if jumps and
 * returns produce too many. */
int flatten(struct firewall *firewall, const struct import_chain *chain, uint8_t state,
	    struct decisions *list);

/* Returns the policy as malloc'd text, or NULL if it is empty or cannot be expressed. *error may
 * then hold a malloc'd reason. */
char *write_policy(struct firewall *firewall, char **error);

/* ---- Readers --------------------------------------------------------------------------------- */

/* Each reads a file, or a folder, into the firewall. 0, or -EINVAL after a complaint. */
int read_nft(struct firewall *firewall, const char *file);
int read_iptables(struct firewall *firewall, const char *file);
int read_ufw(struct firewall *firewall, const char *folder);
int read_proxmox(struct firewall *firewall, const char *folder);
int read_openstack(struct firewall *firewall, const char *file);

/* The items of a macro of Proxmox VE, see proxmox_macros.c; NULL: there is none. */
const char *proxmox_macro(const char *name);

/* These read from memory. `file` is the name for remarks, and `text` is modified. `from_text` says
 * that the handles do not come from the user's file. */
int read_nft_json(struct firewall *firewall, const char *file, const json_t *root, bool from_text);
int read_iptables_text(struct firewall *firewall, const char *file, uint8_t family, char *text);
/* Texts of cluster.fw, of the VM's file, and of its configuration (NULL: not known). */
void read_proxmox_machine(struct firewall *firewall, const char *cluster, const char *machine,
			  const char *configuration, const char *id);
int read_openstack_json(struct firewall *firewall, const char *file, const json_t *root);

#endif
