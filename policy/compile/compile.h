/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_COMPILE_H
#define POLICY_COMPILE_H

/* The compiler's internal state. compile.c lists the steps that build the tables. change.c and
 * extend.c update them later.
 *
 * A set is a numbered collection of addresses or ports that rules refer to. Values that are in the
 * same sets form a class. A row is the bitmap of the rules that match one class in one dimension (a
 * packet field). A rule's local end is the vport's side: `to` inbound, `from` outbound. The other
 * end is remote. A derived set is a formula over other sets. */

#include "policy/compile/address_space.h"
#include "policy/address_list.h"
#include "policy/language/model.h"
#include "policy/policy.h"
#include "policy/compile/shares.h"
#include "common/base/hash_table.h"
#include "policy/compile/v4_tree.h"
#include "policy/compile/value_classes.h"
#include "policy/compile/vport_bitmaps.h"

#define ANY_SET UINT32_MAX

/* The dimensions other than addresses. The map l4_classes holds the classes of their values. */
enum value_dimension {
	VALUES_SERVICE,
	VALUES_SOURCE = DFW_DIM_SOURCE_PORT - DFW_DIM_L4,
	VALUES_FIELDS = DFW_DIM_FIELDS - DFW_DIM_L4,
	VALUE_DIMENSIONS,
};

/* The condition of a rule's `from` or `to`: an address matches if it is in a set of `in` (or `any`
 * is true), and in no set of `out`. */
struct address_match {
	bool known; /* the sets below have been built */
	bool any;
	/* A local end names all addresses of both families, so it needs no sets in `in`. They would
	 * divide every class, as when a VM is quarantined. */
	bool everything;
	struct set_list in;
	struct set_list out;
};

static inline bool vport_is_held(const struct policy_vport *vport)
{
	return tags_get(vport->tags, vport->nr_tags, POLICY_HELD);
}

enum rule_end {
	END_FROM,
	END_TO,
	RULE_ENDS,
};

struct rule_match {
	const struct rule *rule;
	struct address_match remote[RULE_ENDS]; /* used when this end is remote */
	/* Used when this end is local. Addresses only: the ENTRY_* flags cover vports. */
	struct address_match local[RULE_ENDS];
	/* For a rule with `same` or `different`: the vports of the remote end, and what
	 * rule_list.remote has in every list, whatever the vport's values. */
	struct peer_partition *partition[RULE_ENDS];
	struct address_match common[RULE_ENDS];
	bool values_known;
	/* for each dimension, the set of values that the rule matches, or ANY_SET */
	uint32_t values[VALUE_DIMENSIONS];
	/* the rule also matches packets that lack this field, as ICMP lacks a source port */
	bool without_value[VALUE_DIMENSIONS];
};

/* The flags of an entry in a vport's rule list. */
#define ENTRY_OWN   1 /* the local end means this vport: any address of its own matches */
#define ENTRY_NOT   2 /* the local end excludes this vport: no address of its own matches */
#define ENTRY_SHIFT 2

struct rule_list {
	enum dfw_direction direction;
	/* the vport has no known address, so every local address counts as its own */
	bool no_addresses;
	const uint32_t *entries; /* index of the rule << ENTRY_SHIFT | ENTRY_* */
	size_t nr;
	size_t index; /* the index of this list's rule set in compiled.rulesets */
	/* The rest is used only while compiling. */
	const struct policy_vport *vport; /* one of the vports that share this list */
	/* for each entry for which end_is_mixed() is true, the condition on the vport's own
	 * addresses; it replaces the ENTRY_* flags */
	struct address_match *own;
	/* likewise for its foreign addresses; set only where rule_covers_foreign() is true */
	struct address_match *foreign;
	/* for each entry with `same` or `different`, the condition on the remote address */
	struct address_match *remote;
	struct set_list
		*sets; /* for each dimension, those that the rules use, in ascending order */
};

/* Whether the vports at the rule's local end stand for every address, not only for their own. A VM
 * may have addresses that dfw does not know, and it receives broadcasts, so a denial must cover
 * them. Outbound, SpoofGuard either drops a foreign source or counts it as the vport's own. */
static inline bool rule_covers_foreign(const struct rule *rule, enum dfw_direction direction)
{
	return direction == DFW_IN && rule_denies(rule);
}

/* An entry of a reverse index. `user` is a rule that refers to the set, or a class in the set. */
struct set_use {
	uint32_t set;
	uint32_t user;
};

struct set_uses {
	LIST_OF(struct set_use);
	uint32_t *begin; /* the index of each set's first use, and an end marker; NULL: not built */
};

/* Sorts the entries by set, stably, into `arena`, and builds uses->begin in `scratch`. */
void set_uses_sort(struct set_uses *uses, uint32_t nr_sets, struct arena *arena,
		   struct arena *scratch);

/* The numbers of one dimension's classes and sets. */
struct class_counts {
	uint32_t nr;
	uint32_t capacity; /* the most classes that changes in place can lead to */
	uint32_t nr_sets;
	const uint32_t *nr_in_set; /* by set: how many classes it has */
};

/* The indexes from which rule sets are built. They are in the scratch arena. */
struct classes {
	struct meter *meter;
	const struct address_space *addresses;
	/* for each address set: the classes that are in it while their parent is not */
	struct set_uses gained_by;
	/* For each address class, its children. A class's parent is the class of the enclosing
	 * prefix where it first appeared. */
	struct set_uses children;
	bool *is_listed; /* by address class; scratch, and all false between uses */
	const struct value_sets *value_sets;
	struct value_classes values[VALUE_DIMENSIONS];
	struct class_counts counts[DFW_DIMENSIONS];
};

/* The set of addresses that one operand selects. */
struct address_set {
	const struct operand *operand; /* NULL for a derived set, or with `direct` or `peers` */
	/* the indices of its vports, see peer_sets.h; valid only while compiling */
	const struct set_list *peers;
	/* If not NULL, the members or the exceptions of `group`. The set then has only the prefixes
	 * written in that list, without nested groups and vports. Addresses added at run time count
	 * as written among the members. */
	const struct operand_list *direct;
	const struct group *group;
	bool with_vports; /* the addresses of its vports count too */
	bool ambiguous;	  /* it includes the addresses whose owner is uncertain */
	bool remote;	  /* some rule tests the remote address against it */
	bool local;	  /* some rule tests the local address against it */
};

/* The addresses of a group. */
struct compiled_group {
	/* the group or its exceptions name addresses, in the policy or at run time */
	bool has_addresses;
	bool listed;		 /* it has members in the address list */
	struct set_list sets;	 /* the sets that contain all its addresses */
	struct set_list present; /* its members at run time, by index in compiler.members */
};

/* Are the vport's addresses known? */
static inline bool vport_has_addresses(const struct policy_vport *vport)
{
	return vport->nr_addresses + vport->nr_prefixes > 0;
}

/* Do its rule sets tell own addresses from foreign ones? Those of a learning vport do so from the
 * start, so that they stay the same when its first address comes. */
static inline bool vport_has_foreign_addresses(const struct policy_vport *vport)
{
	return vport_has_addresses(vport) || vport->learns_by_default;
}

struct compiler {
	const struct policy *policy;
	const struct policy_vport *vports;
	size_t nr_vports;
	const struct policy_member *members;
	size_t nr_members;
	const struct address_list *list;
	/* the built-in groups have members, or are ready for them; else their rules are left out */
	bool built_in_groups;
	bool holds_peers; /* likewise for vports with the tag POLICY_HELD */
	struct policy_errors *errors;
	struct closed_tiers *closed; /* grows from one attempt at a compile to the next */
	struct class_limit *class_limit;
	struct meter meter;
	bool measures;		       /* this run only fills the meter */
	const struct tier *only_tier;  /* the tier to measure; NULL: all */
	struct hash_table names_costs; /* a cache: array of rules -> struct wildcard_cost */
	struct arena arena;	       /* lasts as long as the tables */
	struct arena scratch;	       /* freed after the compile, and after each change */
	struct arena ruleset_scratch;  /* freed after each rule set */
	struct vport_bitmaps vport_index;
	const struct rule **rules;   /* the active rules, in evaluation order */
	struct rule_match **matches; /* the conditions of each; NULL if no new list has the rule */
	size_t nr_rules;
	struct {
		uint32_t *of_rule; /* by rule * DFW_DIRECTIONS + direction */
		LIST_OF(const char *) texts;
	} required_tags;		   /* see required_tags.h */
	LIST_OF(struct rule_list *) lists; /* the distinct rule lists, which vports share */
	struct hash_table list_by_entries;
	LIST_OF(struct address_set) address_sets;
	struct hash_table address_set_by_key;
	struct derived_sets derived;
	struct hash_table derived_by_role;
	bool compares;			 /* an active rule has `same` or `different` */
	struct hash_table compared_keys; /* the keys in those clauses */
	LIST_OF(struct peer_partition *) partitions;
	struct hash_table partition_by_key;
	/* Vports share a rule list only if each of these operands selects all of them or none, see
	 * end_is_mixed(). */
	LIST_OF(const struct operand *) telling;
	/* a cache, by group: whether it contains the vport being examined */
	unsigned char *known;
	struct compiled_group *groups; /* indexed by group->index */
	struct value_sets values[VALUE_DIMENSIONS];
	struct address_space addresses;
	struct v4_tree v4;
	uint32_t nr_value_classes[VALUE_DIMENSIONS];
	uint32_t capacity_classes[DFW_DIMENSIONS];
	struct classes classes;
	LIST_OF(struct partition *) class_partitions; /* indexed like out->partitions */
	struct compiled *out;
};

/* Sets *layer to the id under which the tables keep the addresses of this address space (a routing
 * domain). Returns false if they omit the space, since no vport of this host is in it. */
static inline bool layer_of_space(const struct compiled *compiled, uint64_t space, uint64_t *layer)
{
	*layer = compiled->spaces ? space : DFW_SPACE_ALL;
	return compiled->spaces || space <= DFW_SPACE_DEFAULT;
}

/* Whether the vport is in an address space other than the default one. */
static inline bool vport_needs_spaces(const struct policy_vport *vport)
{
	return vport_nr_spaces(vport) > 1 || vport_space(vport, 0) != DFW_SPACE_DEFAULT;
}

static inline const struct operand_list *operands_of(const struct rule *rule, enum rule_end end)
{
	if (end == END_FROM)
		return &rule->from;
	return &rule->to;
}

/* ---- compile.c and attempts.c ---------------------------------------------------------------- */

/* Runs the compiler once, on a copy of `plan`, in which only the inputs are set. *meter receives
 * the resources that the run has used, also after an error. */
int compiler_run(const struct compiler *plan, struct compiled **compiled, struct meter *meter);
/* Drops the pointers to the caller's data, and frees the scratch memory. */
void compiler_release_inputs(struct compiler *compiler);
bool policy_has_tenants(const struct policy *policy);
/* Lets the meter abort a run that exceeds a limit on the sum of all tenants, or no run. */
void compiler_set_limits(struct compiler *compiler, bool is_limited);

/* ---- rule_lists.c ---------------------------------------------------------------------------- */

/* Gives each vport of this host its lists. */
void rule_lists_build(struct compiler *compiler);
/* Does so later for these of compiler->vports. Missing lists are appended to compiler->lists. */
void rule_lists_add(struct compiler *compiler, struct compiled_vport *vports, size_t nr);
/* Calls note_tenant_tier() for all tiers and vports of this host. */
void rule_lists_note_tenants(struct compiler *compiler);
/* Records that a tenant's tier applies to the vport. Call it in the order of the tiers. */
void note_tenant_tier(struct compiled_vport *vport, const struct tier *tier);
/* Prepares to test operands against one vport. The result is valid until the next call. */
struct vport_query compiler_query_vport(struct compiler *compiler,
					const struct policy_vport *vport);

/* Whether the operand names addresses directly, rather than through vports. */
static inline bool operand_has_addresses(const struct compiler *compiler,
					 const struct operand *operand)
{
	return operand->kind == OPERAND_PREFIX ||
	       (operand->kind == OPERAND_GROUP &&
		compiler->groups[operand->group->index].has_addresses);
}

/* Whether the operand is a group that makes end_is_mixed() true. */
static inline bool operand_is_mixed(const struct compiler *compiler, const struct operand *operand)
{
	return operand_has_exceptions(operand) && operand_has_addresses(compiler, operand) &&
	       (operand->group->has_vports || operand->group->excepts_vports);
}

/* Whether a rule's `from` or `to` has a group with exceptions that involves both addresses and
 * vports. As the local end it may match only some of a vport's own addresses, which the ENTRY_*
 * flags cannot express. So every vport gets such a rule, and each rule list has its own sets for
 * it. */
static inline bool end_is_mixed(const struct compiler *compiler, const struct operand_list *list)
{
	for (size_t i = 0; i < list->nr; i++)
		if (operand_is_mixed(compiler, &list->items[i]))
			return true;
	return false;
}

/* Returns the entries of the rules that apply to these of compiler->vports, at the index
 * i * DFW_DIRECTIONS + direction, in the scratch arena. During a compile, `seen` has a zeroed flag
 * for each group, and compiler->telling is filled. Otherwise it is NULL. */
struct set_list *compile_list_entries(struct compiler *compiler,
				      const struct compiled_vport *vports, size_t nr, bool *seen);
/* Returns the list with these entries that suits the vport, or NULL. Extends `entries`, in the
 * scratch arena, to the hash key of that list. */
struct rule_list *find_list(struct compiler *compiler, struct set_list *entries,
			    enum dfw_direction direction, const struct vport_query *query);

/* ---- rule_conditions.c and set_members.c ----------------------------------------------------- */

/* Builds the conditions and the sets of the rules in the lists from `first` on. */
void rule_conditions_build(struct compiler *compiler, size_t first);

/* Returns the number of the set with this key, and adds `set` if there is none. Records whether it
 * is used for local or remote addresses. */
static inline uint32_t compile_keyed_set(struct compiler *compiler, const void *key, size_t bytes,
					 const struct address_set *set)
{
	uint32_t id;

	if (hash_table_number(&compiler->arena, &compiler->address_set_by_key, key, bytes, &id))
		*list_push(&compiler->arena, &compiler->address_sets) = *set;
	compiler->address_sets.items[id].remote |= set->remote;
	compiler->address_sets.items[id].local |= set->local;
	return id;
}

/* One address or prefix in one set. */
struct membership {
	uint64_t layer;
	struct policy_prefix prefix;
	uint32_t set;
	int times; /* +1 for a membership that begins, -1 for one that ends */
};

struct memberships {
	LIST_OF(struct membership);
};

/* Finds the members of the address sets from `first` on. They are added to *listed, in the scratch
 * arena, or to compiler->addresses if that is NULL. */
void set_members_add(struct compiler *compiler, uint32_t first, struct memberships *listed);

/* ---- classes.c ------------------------------------------------------------------------------- */

/* Derives the classes from the sets, lists them in the tables, and calls classes_index(). */
void classes_build(struct compiler *compiler);
/* Completes compiler->classes, whose `values` must be there. */
void classes_index(struct compiler *compiler);
/* Makes the compiled tables point to the current tree of IPv4 prefixes. */
void show_v4_tree(struct compiler *compiler);
/* Returns the classes that are in one of the sets. A class that has lost a derived set of its
 * parent may be among them. */
struct set_list classes_of_address_sets(struct arena *arena, const struct classes *classes,
					const struct set_list *sets);

/* A range of a set of values begins or ends. */
struct set_edge {
	uint32_t step;	   /* an index of value_classes.steps */
	uint32_t position; /* of the set, in the list that was given */
	bool begins;
};

struct set_edges {
	LIST_OF(struct set_edge);
};

/* Returns the edges of these sets of values, sorted by step. */
struct set_edges classes_value_edges(struct arena *arena, const struct classes *classes,
				     enum dfw_dimension dimension, const struct set_list *sets);

/* ---- pairs.c --------------------------------------------------------------------------------- */

/* Sets `listed` for the groups that have members in the address list. */
void groups_note_list(struct compiler *compiler);
/* Whether the group can gain members without a full compile. Its first address changes which vports
 * its rules apply to, and the rules of built-in groups are left out while these are empty. */
bool group_is_tracked(const struct compiler *compiler, const struct group *group);
/* An address that was added to groups at run time has one class in the policy's tables and one in
 * compiler->list. These functions add a table entry for each such pair of classes: for all
 * addresses, for those in a changed prefix, and for those of the list's planned change. Errors are
 * those of compiled_change_vports(). `changes` is NULL during a full compile. */
int pair_all(struct compiler *compiler, struct address_changes *changes);
int pair_prefix(struct compiler *compiler, uint64_t layer, const struct dfw_addr *address,
		uint32_t bits, struct address_changes *changes);
int pair_planned(struct compiler *compiler, struct address_changes *changes);
/* Returns the most ranges of the list within one prefix that are examined one by one. A prefix with
 * more is assumed to contain every class of the list. */
size_t pair_scan_limit(const struct address_list *list);

/* Charges the meter for what the parser has built for the measured rules, groups and services. */
void quota_charge_model(struct compiler *compiler);

/* ---- limits.c -------------------------------------------------------------------------------- */

bool closed_tiers_have(const struct closed_tiers *closed, const char *name);
void close_tier(struct closed_tiers *closed, const struct tier *tier, const char *reason);
/* Returns how many vports of this host would lose their traffic if this tenant's tier were closed.
 * Returns 0 if the tier cannot be closed: it is not a tenant's, is closed already, or applies to a
 * vport that protects the host itself. */
size_t closable_vports(const struct compiler *compiler, const struct tier *tier);
/* Whether a closed tier applies to one of the vports. */
bool closed_tier_has_vport(const struct compiled *compiled, const struct policy_vport *vports,
			   size_t nr);
/* If the vport's rules exceed a limit, writes a description to `text` and returns it. Otherwise
 * returns NULL. The rules of the tier `without`, which may be NULL, do not count. */
const char *vport_excess(struct compiler *compiler, const struct compiled_vport *vport,
			 const struct tier *without, char text[QUOTA_TEXT_LEN]);
/* These check the limits on each vport's rules, and on the combinations of VLAN and DSCP. They
 * return 0, -EAGAIN after closing a tier, or -EINVAL after adding an error. */
int compile_check_vport_limits(struct compiler *compiler);
int compile_check_field_limit(struct compiler *compiler);

/* At worst a rule set has a row for every class on the host, so memory can grow with the classes of
 * all tenants times the number of rule sets. This struct tracks the limit on that memory while a
 * compile is repeated with more and more tiers closed. */
struct class_limit {
	uint64_t nr_classes; /* in the last run */
	uint64_t nr_allowed;
	uint64_t nr_assured; /* a tier with at most so many classes is not closed */
	uint64_t *of_tier; /* by index: a closable tier's classes. malloc'd; NULL until measured */
	bool prepares_for_blocks; /* the run has rules for built-in groups that may be empty */
};

/* Checks the memory that the classes need in all rule sets. Returns 0 if it is within the limit, or
 * if compiler->class_limit is NULL. Otherwise fills in that struct and returns -E2BIG. A run that
 * prepares for blocks must also leave the reserve of compiled_is_crowded() free. */
int compile_check_class_limit(struct compiler *compiler);
/* Closes the tiers with the most classes. Returns false if the tenants are not the cause. */
bool close_for_classes(const struct compiler *plan);

/* ---- table_change.c, change.c and extend.c ----------------------------------------------------
 * */

/* A request to change the tables: vports change, rule sets are added, unused entries are purged, or
 * the list of run-time addresses is about to change. */
struct table_change {
	struct compiled *compiled;
	struct compiled_changes *changes;
	struct vports_change vports;
	/* Add rule sets for vports.after, instead of changing them. vports.before are all. */
	bool extends;
	size_t max_purged;
	bool list;
};

/* Makes the change. Returns as compiled_change_vports(). */
int table_change_run(struct table_change *change);
/* Lets the addresses join and leave their sets, and sorts the list. If `is_neutral`, no rule set
 * uses these sets yet. Returns as table_change_run(). */
int table_change_memberships(struct compiled *compiled, struct memberships *list, bool is_neutral,
			     struct compiled_changes *changes);
/* Gives all rule sets the rows of the address classes that have come since this was last called.
 * Returns 0 or -ENOSPC. */
int table_change_add_classes(struct compiled *compiled, struct compiled_changes *changes);
/* The parts of table_change_run() for vports that change, and for change->extends. */
int table_change_vports(struct compiled *compiled, const struct vports_change *vports,
			struct compiled_changes *changes);
int table_change_extend(const struct table_change *change);

#endif
