/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_POLICY_H
#define DFW_POLICY_H

/* The policy language: text or JSON -> struct policy -> the tables of the datapath. The functions
 * here read no file and no clock. The caller supplies the texts (struct policy_reader) and the list
 * of vports (struct policy_vport). Privileged programs call the parser and the compiler through
 * language/parse_job.h and compile/compile_job.h, which run them in a sandbox.
 *
 * The compiled tables map each address and port to a class: a number for all values that the rules
 * treat alike. A rule set holds a vport's rules of one direction. For each class it has a reference
 * to a row, the bitmap of the matching rules, which is stored in fixed-size chunks. Host names are
 * represented by pseudo-addresses.
 *
 * A tenant's tier that exceeds a limit is "closed": its rules are replaced by one that drops all
 * traffic of its vports. It is "crowded out" if it is closed only because all tenants together have
 * too many classes. */

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include <dfw/flow.h>
#include <dfw/vport.h>
#include <dfw/ruleset.h>
#include <dfw/space.h>
#include <dfw/types.h>

#include "policy/quota.h"

#define POLICY_MAX_BYTES	 (16U << 20) /* the size of all texts of one policy together */
#define POLICY_MAX_ERRORS	 20	     /* reported in one run; more are counted */
#define POLICY_MAX_INCLUDE_DEPTH 16

/* ---- Errors ---------------------------------------------------------------------------------- */

struct policy_error {
	char *file;
	unsigned int line;   /* counted from 1; 0 if the error has no position in a text */
	unsigned int column; /* from 1, in bytes */
	char *text;	     /* the problem, and how to fix it */
	/* Whether the error is an exceeded compiler limit, of one vport or of the whole policy. The
	 * text of such an error names no object, so tenants may read it. With
	 * POLICY_LIMIT_OF_VPORT, `file` is the vport's name. With POLICY_LIMIT_OF_TIER it is the
	 * tier's, and the text may name one of that tier's vports. */
	enum policy_limit {
		POLICY_NO_LIMIT,
		POLICY_LIMIT_OF_VPORT,
		POLICY_LIMIT_OF_TIER,
		POLICY_LIMIT_OF_ALL,
	} limit;
};

struct policy_errors {
	struct policy_error *list;
	size_t nr;
	size_t nr_unreported; /* errors that were only counted, because the list was full */
};

void policy_errors_free(struct policy_errors *errors);

/* Prints a line for each error, "file:line:column: text", and one that counts the unreported. */
void policy_errors_print(const struct policy_errors *errors, FILE *out);

/* ---- Source -> model ------------------------------------------------------------------------- */

/* The callback that reads a file. `name` is the name after `include`. `from` is the including file,
 * or NULL for the main file. On success *text is malloc'd; it is not NUL-terminated and may hold
 * any bytes. *resolved is a malloc'd name, used in errors and to detect double and circular
 * includes. Returns 0 or a negative errno. */
struct policy_reader {
	int (*read)(void *data, const char *from, const char *name, char **text, size_t *bytes,
		    char **resolved);
	void *data;
};

/* Returns the canonical name of an included file, without "./" and "//". A relative name starts at
 * the folder of the including file `from` (NULL: the main file). The result is malloc'd, or NULL
 * without memory. */
char *bundle_resolve(const char *from, const char *name);

struct policy; /* a parsed and validated policy (the model) */

/* Parses the text form, or the JSON form when the first byte that is not white space is '{'. All
 * checks that need no list of vports are done here: unknown names, cycles, duplicates, ranges.
 * Returns 0; -EINVAL with *errors filled (and *policy NULL); -ENOMEM. */
int policy_parse(const struct policy_reader *reader, const char *name, struct policy **policy,
		 struct policy_errors *errors);
void policy_free(struct policy *policy);

static inline void cleanup_policy(struct policy **policy)
{
	policy_free(*policy);
}
#define _cleanup_policy_ _cleanup_(cleanup_policy)

/* Whether the policy has neither a rule nor a default, as with an empty or truncated file. It would
 * drop everything. */
bool policy_is_void(const struct policy *policy);
#define POLICY_VOID_TEXT                                                                        \
	"there is no rule and no default in it, so it would drop every packet of every vport; " \
	"add --force=empty-policy if that is meant"

struct policy_vport;

/* Adds probable mistakes to *notes: a rule that has ended, a tag that no vport has, a rule that
 * matches no vport, a missing default. If `vports` is NULL, the checks that need them are skipped.
 * Returns 0, -ENOMEM or -EEXIST (two vports have the same name). */
int policy_notes(const struct policy *policy, const struct policy_vport *vports, size_t nr,
		 struct policy_errors *notes);

/* The caller's callbacks for time zones. This library knows no zones. */
struct policy_zones {
	bool (*known)(const char *zone);
	/* Converts to the zone's local time, including the day of the week. */
	void (*local)(const char *zone, int64_t time, struct tm *local);
	/* Converts the zone's local time to seconds since 1970. */
	int64_t (*time)(const char *zone, const struct tm *local);
};

/* Adds an error for each unknown zone, and returns -EINVAL if there is one. A rule that has this
 * zone in the policy `accepted` too, which may be NULL, is no error: it must hold up no change. */
int policy_check_zones(const struct policy *policy, const struct policy *accepted,
		       const struct policy_zones *zones, struct policy_errors *errors);
/* Selects for later compiles the rules whose `until`, `for` and `schedule` hold at `now`, in
 * seconds since 1970. Every `for` duration counts from `start`; if that is 0, each keeps its
 * current start time. Returns whether the selection changed. In a new policy all rules are
 * selected. A rule whose zone is unknown allows less, or denies more, until the zone returns. */
bool policy_set_time(struct policy *policy, const struct policy_zones *zones, int64_t start,
		     int64_t now);
/* Lets the `for` of the rule with this id count from `start`. Call policy_set_time() afterwards. */
void policy_set_start(struct policy *policy, uint32_t id, int64_t start);
/* Keeps the timers of temporary rules (`for`) running across a policy change, and selects the
 * active rules again. A rule inherits its start time if `previous`, which may be NULL, has a rule
 * of the same tier, name and duration. The others start at `now`. If `now` is 0, their start times
 * and the policy's current time stay unchanged. Returns whether the selection changed. */
bool policy_inherit_starts(struct policy *policy, const struct policy *previous, int64_t now);
/* Selects all rules, for policy_diff() and policy_lint(): they judge all times from now on. */
void policy_select_all(struct policy *policy);
/* Whether every rule is selected. */
bool policy_selects_all(const struct policy *policy);
/* Returns when to call policy_set_time() again; INT64_MAX: never. */
int64_t policy_next_time(const struct policy *policy);

/* The JSON form, indented, with a final newline; reading it back gives an equal model. *json is
 * malloc'd. */
int policy_to_json(const struct policy *policy, char **json);

/* The text form, includes resolved, comments gone; reading it back gives an equal model. *text is
 * malloc'd. */
int policy_to_text(const struct policy *policy, char **text);

/* One rule in the language, without its name, as `rules` shows it: "allow in from any to web
 * service http log". Finds it by stable id. *text is malloc'd. -ENOENT when there is none. */
int policy_rule_text(const struct policy *policy, uint32_t rule_id, char **text);

struct hash_table;
/* Lists the rules in the order of evaluation, with the built-in ones and the defaults. `only` has
 * the ids of the wanted rules as its keys; NULL stands for all. *texts is malloc'd. Returns 0 or
 * -ENOMEM. */
int policy_rule_texts(const struct policy *policy, uint32_t generation,
		      const struct hash_table *only, struct dfw_rule_text **texts, size_t *nr);

struct policy_packet;

/* Fills in a sample packet for the rule's services: protocol and ports, or ICMP type and code, and
 * the match fields. The source port stays unchanged unless the rule names one. Returns false if the
 * rule does not exist or matches every service. */
bool policy_rule_example(const struct policy *policy, uint32_t rule_id,
			 struct policy_packet *packet);

/* Returns whether the rule's services have the packet's protocol and ports, or its ICMP type.
 * The rule must exist. */
bool policy_rule_serves(const struct policy *policy, uint32_t rule_id,
			const struct policy_packet *packet);

/* A rule and its position in the policy. The policy owns the strings. */
struct policy_rule {
	const char *tier;
	const char *name;
	const char *file;
	unsigned int line; /* counted from 1; 0 if the policy was read from JSON */
	uint32_t id;
	enum dfw_action action;
	bool server_name;
	bool asked[DFW_DIRECTIONS]; /* the directions that it applies to */
	int64_t duration;	    /* the lifetime set by `for`, in seconds; 0 if there is none */
	int64_t start;		    /* when the lifetime began, in seconds since 1970 */
	/* when `for` or `until` ends the rule, in seconds since 1970; INT64_MAX: never */
	int64_t end;
};

/* Gets the n-th rule (from 0) in the order of evaluation. Returns false after the last rule. */
bool policy_nth_rule(const struct policy *policy, size_t n, struct policy_rule *rule);
/* Finds a rule by id, including the built-in rules. Returns false if there is none. */
bool policy_find_rule(const struct policy *policy, uint32_t id, struct policy_rule *rule);

/* The action of the rule or default with this id. DFW_ACTION_NONE: there is none. */
enum dfw_action policy_rule_action(const struct policy *policy, uint32_t id);
/* The number of rules in the policy's text, without defaults and built-in rules. */
size_t policy_nr_rules(const struct policy *policy);

/* The stable id of an operator's rule: FNV-1a (32 bit) over "tier/name", but never 0. A rule that
 * collides with another, the rules of tenants and those that dfw-follow generates get other
 * ids, see language/rule_ids.c. */
uint32_t policy_rule_id(const char *tier, const char *name);

/* ---- Model + vports -> tables ---------------------------------------------------------------- */

struct group;

/* These find a group by name, or by its position in the policy. NULL: no such group. */
const struct group *policy_group(const struct policy *policy, const char *name);
const struct group *policy_nth_group(const struct policy *policy, size_t n);
const char *group_name(const struct group *group);
/*
 * Every policy has these two groups, which get their members at run time. A built-in tier before
 * all others allows traffic from management addresses, and drops traffic from and to blocked
 * addresses. It also drops all other traffic of a vport with the tag POLICY_QUARANTINE.
 */
#define POLICY_QUARANTINE "dfw-quarantine"
#define POLICY_MANAGEMENT "dfw-management"
#define POLICY_BLOCKED	  "dfw-blocked"
#define POLICY_FIRST_TIER "dfw"
/* The value of POLICY_QUARANTINE begins with one of these if an operator has begun it. */
#define QUARANTINE_USUAL  "yes"
#define QUARANTINE_STRICT "strict"
/* dfwd gives this tag, with one of those values, to its copies of other hosts' quarantined vports.
 * Its own vports then drop their traffic, too. */
#define POLICY_HELD "dfw-held"
/* A policy may define this tier. Its rules are exceptions of all but strict quarantines. */
#define POLICY_FORENSICS "dfw-forensics"
/* dfwd gives this tag to a vport that protects the host itself. The value says whether the host is
 * in a cluster. The built-in tier keeps the cluster's ports open for such a vport. */
#define POLICY_HOST	   "dfw-host"
#define POLICY_HOST_MEMBER "member"
#define POLICY_HOST_ALONE  "alone"
/* A policy may define this group. Only an operator assigns the names, tags and addresses in it. */
#define POLICY_RESERVED "dfw-reserved"
/* A policy may define this group. Its VMs scan on purpose, and raise no warning. */
#define POLICY_SCANNERS "dfw-scanners"
/* A policy that uses this group without defining it gets the built-in one: the public addresses
 * that no vport has. That group takes no members at run time. */
#define POLICY_INTERNET "internet"
#define INTERNET_MEMBERS                                                                          \
	"1.0.0.0-223.255.255.255, 2000::/3, not 10.0.0.0/8, not 100.64.0.0/10, not 127.0.0.0/8, " \
	"not 169.254.0.0/16, not 172.16.0.0/12, not 192.168.0.0/16, not any-vport"
bool group_is_internet(const struct group *group);
bool group_built_in(const struct group *group);
/* The number of members that the policy gives the group, and the malloc'd text of member n. The
 * exceptions count, and come last. */
size_t group_size(const struct group *group);
int group_member_text(const struct group *group, size_t n, char **text);

/* An address or prefix that is in a group at run time, beside the members that the policy gives
 * it. */
struct policy_member {
	const struct group *group;
	struct dfw_addr address;
	uint32_t prefix_bits; /* the prefix length, out of 128 */
	uint64_t space;	      /* the address space in which it is a member, or DFW_SPACE_ALL */
};

struct policy_tag {
	const char *key;
	const char *value;
};

/* Returns the value of the tag with this key, or NULL. */
static inline const char *tags_get(const struct policy_tag *tags, size_t nr, const char *key)
{
	for (size_t i = 0; i < nr; i++)
		if (strcmp(tags[i].key, key) == 0)
			return tags[i].value;
	return NULL;
}

/* A prefix of a vport. Other vports may have the same addresses. */
struct policy_prefix {
	struct dfw_addr address;
	uint8_t bits; /* the prefix length, out of 128 */
	uint8_t zero[7];
};

/* An address within an address space. It has no padding. */
struct space_address {
	struct dfw_addr address;
	uint64_t space;
};

/* Begins a suffix that distinguishes two vports of the same name. The `vport` patterns of a policy
 * ignore the suffix. */
#define POLICY_ALIAS '@'

/* The name of the placeholder vports for addresses whose owner is uncertain. No other name may
 * occur twice. */
#define POLICY_AMBIGUOUS_NAME "(ambiguous)"

/* Begins the name under which a machine outside is listed among the vports. It is never `here`.
 * Selectors mean it by its tags, by a network that it was given, by `vm`, and by a `vport` pattern
 * with this prefix. `any-vport` means it only in a rule with `same` or `different`. */
#define POLICY_MACHINE "machine/"

static inline bool name_is_machine(const char *name)
{
	return strncmp(name, POLICY_MACHINE, strlen(POLICY_MACHINE)) == 0;
}

#define POLICY_DEFAULT_NETWORK "default" /* the network of vports that name none */

/* A network of a vport. */
struct policy_network {
	uint16_t vlan; /* 0: untagged packets, and VLANs without a network of their own */
	char name[78];
};

/* Whether a network can have this name: NAME or SPACE/NAME. */
bool policy_network_valid(const char *name);

/* Whether `outer` is the network's name, or the part before its slash. */
static inline bool network_is_in(const char *name, const char *outer)
{
	const size_t length = strlen(outer);

	return strncmp(name, outer, length) == 0 && (!name[length] || name[length] == '/');
}

/* The network default/ZONE:NAME is the network ZONE/NAME, routed to the default address space.
 * Selectors know it by the latter name, so that rules stay valid when a zone is joined or
 * separated. Returns the name for selectors, which is in `buffer` only for such a network. */
const char *network_selected_as(const char *name, struct policy_network *buffer);
/* Whether a selector or a filter with this pattern means the network. */
bool network_is_selected(const char *name, const char *pattern);

/* A vport on any host. */
struct policy_vport {
	const char *name;
	const struct policy_tag *tags;
	size_t nr_tags;
	const struct dfw_addr *addresses; /* the addresses that this vport owns exclusively */
	size_t nr_addresses;
	size_t nr_learned; /* the last ones of them were learned */
	const struct policy_prefix *prefixes;
	size_t nr_prefixes;
	const char *profile;	/* the name of its profile; NULL means "default" */
	bool here;		/* the vport is on this host, so rule sets are compiled for it */
	bool only_learned;	/* it has no configured address or prefix */
	bool learns_by_default; /* it learns addresses, unless its profile says otherwise */
	/* Set if it is uncertain which vport owns these addresses. They are then in no group, match
	 * every denying rule that names vports, and match no allowing rule that excludes vports.
	 * Like `lost_addresses`, this affects only how the rules of other vports see the
	 * addresses. */
	bool ambiguous;
	uint32_t lost_addresses; /* bit i: another vport has won the conflict over addresses[i] */
	const struct policy_network *networks;
	size_t nr_networks;
	const uint64_t *spaces; /* the address spaces in which its addresses count */
	size_t nr_spaces;	/* 0 means that the vport is only in DFW_SPACE_DEFAULT */
	const char *vm;		/* see vport_vm_name(), which has the default for NULL and "" */
};

static inline bool vport_is_machine(const struct policy_vport *vport)
{
	return vport->name && name_is_machine(vport->name);
}

/* Returns the name by which `vm` selects the vport. It may end with a POLICY_ALIAS suffix. */
static inline const char *vport_vm_name(const struct policy_vport *vport)
{
	if (vport->vm && vport->vm[0])
		return vport->vm;
	if (vport_is_machine(vport))
		return vport->name + strlen(POLICY_MACHINE);
	return vport->name;
}

static inline size_t vport_nr_spaces(const struct policy_vport *vport)
{
	return vport->nr_spaces ?: 1;
}

static inline uint64_t vport_space(const struct policy_vport *vport, size_t i)
{
	return vport->nr_spaces ? vport->spaces[i] : DFW_SPACE_DEFAULT;
}

static inline bool vport_in_space(const struct policy_vport *vport, uint64_t space)
{
	for (size_t i = 0; i < vport_nr_spaces(vport); i++)
		if (vport_space(vport, i) == space || vport_space(vport, i) == DFW_SPACE_ALL)
			return true;
	return false;
}

/* Whether both have an address space in common. */
static inline bool vports_meet(const struct policy_vport *a, const struct policy_vport *b)
{
	for (size_t i = 0; i < vport_nr_spaces(a); i++)
		if (vport_in_space(b, vport_space(a, i)))
			return true;
	return false;
}

/* Whether the new version of a vport is in an address space that the old version is not in. */
static inline bool vport_enters_space(const struct policy_vport *now,
				      const struct policy_vport *before)
{
	for (size_t i = 0; i < vport_nr_spaces(now); i++)
		if (!vport_in_space(before, vport_space(now, i)))
			return true;
	return false;
}

/* Whether the vport has not lost addresses[i] to another vport. */
static inline bool vport_keeps(const struct policy_vport *vport, size_t i)
{
	return i >= 32 || !(vport->lost_addresses >> i & 1);
}

/* Whether the text is a host name, such as www.example.org. */
bool policy_name_valid(const char *name);
/* Returns the pseudo-address that represents a host name in the tables, or with `below` all its
 * subdomains. See <dfw/name.h>. */
struct dfw_addr policy_name_address(const char *name, bool below);
/* Whether a name or pattern can be in the public DNS, unlike db.internal or a single label. */
bool policy_name_is_public(const char *name);
/* Whether a rule for the name needs `private-addresses` to allow this address. */
bool policy_name_needs_private(const char *name, const struct dfw_addr *address);
/* Whether `fqdn PATTERN` covers the name. An asterisk in the name counts as a letter. */
bool policy_name_covers(const char *pattern, const char *name);

/* Calls `each` for the members of all groups that are host names, with the address that stands for
 * the name. */
void policy_each_name(const struct policy *policy,
		      void (*each)(const char *fqdn, const struct dfw_addr *address, void *data),
		      void *data);

/* Asks for the groups that contain a vport, or overlap one of these prefixes. A prefix may be the
 * pseudo-address of a host name. A group's exception takes effect only if it covers the vport or
 * the whole prefix. */
struct group_query {
	const struct policy_vport *vport; /* NULL to ask only about the prefixes */
	const struct policy_prefix *prefixes;
	size_t nr_prefixes;
	const struct policy_member *members; /* the group members that were added at run time */
	size_t nr_members;
	/* the number of further vports, after `vport` in its array, that share the prefixes */
	size_t nr_sharers;
	uint64_t space; /* the prefixes' address space; DFW_SPACE_ALL: any */
};

/* Returns the answer for each group, in the order of policy_nth_group(). It is malloc'd. */
bool *policy_groups_of(const struct policy *policy, const struct group_query *query);
/* Like policy_groups_of(), for one group and without the members at run time. */
bool policy_group_holds(const struct policy *policy, const struct group *group,
			const struct group_query *query);
/* Whether the group POLICY_RESERVED has the address, whichever vport uses it. */
bool policy_reserves_address(const struct policy *policy, const struct dfw_addr *address);
/* Whether the rule's local end (`to` inbound, `from` outbound) includes the query's vport or
 * overlaps its prefixes. `groups` is from policy_groups_of(). True for a default rule. */
bool policy_rule_concerns(const struct policy *policy, uint32_t id, enum dfw_direction direction,
			  const struct group_query *query, const bool *groups);

/* One of the items to which a group's member expands: a vport, a nested group or a prefix. */
struct member_part {
	const struct policy_vport *vport;
	const struct group *group;
	const struct dfw_addr *address;
	uint32_t prefix_bits; /* the prefix length, out of 128 */
	const char *fqdn;     /* the host name that the address stands for, or NULL */
	bool excepted;	      /* it is an exception of a nested group */
};

struct member_walk {
	const struct policy_vport *vports;
	size_t nr_vports;
	int (*each)(const struct member_part *part, void *data);
	void *data;
};

/* Calls `each` for all parts of the group's member n, through groups within groups. A part may come
 * twice. Returns 0, -ENOMEM or the first error of `each`. */
int group_walk_member(const struct policy *policy, const struct group *group, size_t n,
		      const struct member_walk *walk);

struct rule;
/* Like group_walk_member(), for the rule's remote end: `from` inbound, `to` outbound. */
int rule_walk_peers(const struct policy *policy, const struct rule *rule,
		    enum dfw_direction direction, const struct member_walk *walk);

struct class_partition;

/* The rule set of one direction, in the layout of <dfw/ruleset.h>. */
struct compiled_ruleset {
	/* complete except for header.tables, which the compiler leaves 0 */
	struct dfw_ruleset header;
	struct dfw_rule_info *rules; /* header.nr_rules entries, followed by the default rule */
	struct dfw_row_ref *refs;
	size_t nr_refs;
	struct dfw_row_chunk *chunks;
	size_t nr_chunks;
	size_t capacity_chunks; /* the map's size, including zeroed spare chunks */
	/* those that header.partition refers to; NULL for its special values */
	const struct class_partition *partitions[DFW_DIMENSIONS];
	struct ruleset_rows *rows;
};

struct compiled_vport {
	size_t vport;			/* index in the list of vports given */
	size_t ruleset[DFW_DIRECTIONS]; /* index in compiled.rulesets */
	struct dfw_profile profile;
	uint16_t tier_blocks[DFW_VPORT_TIER_BLOCKS]; /* see struct dfw_vport_config */
};

struct compiled_address {
	struct dfw_addr address;
	uint32_t prefix_bits; /* the prefix length, out of 128 */
	uint32_t class;
};

/* A prefix within one address space. */
struct compiled_space_prefix {
	uint64_t space;
	struct compiled_address prefix;
};

/* A tenant's tier whose rules exceed a limit. It drops everything at its vports instead. */
struct closed_tier {
	char name[DFW_RULE_NAME_LEN];
	char reason[256];
	bool is_crowded_out; /* it fits by itself, but all tenants together have too many classes */
};

struct closed_tiers {
	struct closed_tier *items; /* malloc'd */
	size_t nr;
	size_t capacity;
};

struct address_list;
struct compiler;

/* The tables, with spare capacity for changes in place, see compiled_change_vports(). */
struct compiled {
	/* the classes of single addresses; incremental changes do not update this array */
	struct compiled_address *exact;
	size_t nr_exact;
	struct compiled_address *prefixes; /* the classes of IPv6 prefixes */
	size_t nr_prefixes;
	/* the classes of IPv4 prefixes; the datapath looks them up in v4_nodes instead */
	struct compiled_address *prefixes4;
	size_t nr_prefixes4;
	bool spaces; /* addresses are looked up per address space, see <dfw/space.h> */
	struct compiled_space_prefix *space_prefixes;
	size_t nr_space_prefixes;
	/* the size of the map for single addresses, including spare entries */
	size_t capacity_exact;
	size_t capacity_prefixes;
	const struct dfw_v4_node *v4_nodes;
	size_t nr_v4_nodes;
	size_t capacity_v4_nodes;
	struct dfw_l4_block *l4; /* the classes of ports and protocols, in DFW_L4_BLOCKS blocks */
	struct class_partition *partitions;
	size_t nr_partitions;
	uint32_t *class_parts; /* the parts of all partitions, in whole blocks */
	size_t nr_class_parts;
	uint32_t nr_address_classes;
	uint32_t nr_l4_classes;
	uint32_t nr_source_classes;
	struct compiled_ruleset *rulesets;
	size_t nr_rulesets;
	struct compiled_vport *vports; /* the vports of this host, in the caller's order */
	size_t nr_vports;
	/* a hash of the address and port tables, to recognise equal ones */
	uint8_t hash[16];
	struct closed_tiers closed;
	uint64_t class_bytes; /* what the classes take in all rule sets; 0 if no limit applies */
	struct quota_amounts use;	/* only for quota_measure() */
	struct compiler *compiler;	/* state for later changes; points into the policy */
	struct remote_compiler *remote; /* instead of `compiler`, if a sandbox has that state */
};

/* Compiles the policy. `list`, which may be NULL, holds the members that were added to
 * groups at run time. It is not copied, and must stay valid for later incremental changes.
 *
 * Returns 0, -EINVAL with *errors filled, or -ENOMEM. The errors (an unknown profile, an address of
 * two vports, more than DFW_MAX_RULES rules on a vport) have line 0, and the vport's name as
 * `file`. A tenant's tier that exceeds a limit is no error, but is listed in `closed`. With
 * sandboxes, it also returns the errors of sandbox_run(); *errors explains -ECHILD. */
int policy_compile_beside(const struct policy *policy, const struct policy_vport *vports,
			  size_t nr_vports, const struct policy_member *members, size_t nr_members,
			  const struct address_list *list, struct compiled **compiled,
			  struct policy_errors *errors);
static inline int policy_compile_with(const struct policy *policy,
				      const struct policy_vport *vports, size_t nr_vports,
				      const struct policy_member *members, size_t nr_members,
				      struct compiled **compiled, struct policy_errors *errors)
{
	return policy_compile_beside(policy, vports, nr_vports, members, nr_members, NULL, compiled,
				     errors);
}
static inline int policy_compile(const struct policy *policy, const struct policy_vport *vports,
				 size_t nr_vports, struct compiled **compiled,
				 struct policy_errors *errors)
{
	return policy_compile_with(policy, vports, nr_vports, NULL, 0, compiled, errors);
}
/* Checks a new policy against the compiler's limits, for all times at once: selects all rules,
 * whatever their `schedule`, `until` or `for`, and calls policy_compile_beside(). They stay
 * selected until the next policy_set_time(). */
int policy_admit(struct policy *policy, const struct policy_vport *vports, size_t nr_vports,
		 const struct policy_member *members, size_t nr_members,
		 const struct address_list *list, struct compiled **compiled,
		 struct policy_errors *errors);
/* Adds an error for each tier that is closed in `compiled` but not in `before`, which may be NULL.
 * Returns -EINVAL if there is one. A tier that is crowded out is no error: what tenants use must
 * not hold up an operator. */
int compiled_refuse_closing(const struct compiled *compiled, const struct compiled *before,
			    struct policy_errors *errors);

/* Describes who changes the policy, by the editor's tier that has the most classes. */
struct edited_tier {
	const char *name; /* NULL: the change is not an editor's */
	uint64_t nr_classes;
};

/* Whether the classes take more than three quarters of their memory limit. The last quarter is
 * reserved for small tenants and the operator. */
bool compiled_is_crowded(const struct compiled *compiled);
/* Checks an editor's change from `before` to `compiled`. It is refused if it crowds a tier out, or
 * if it grows into the reserved quarter while the editor's tier has more classes than it is
 * guaranteed. Returns 0, or -EINVAL with an error for the editor's tier. */
int compiled_refuse_crowding(const struct compiled *compiled, const struct compiled *before,
			     const struct policy *policy, struct edited_tier edited,
			     struct policy_errors *errors);
void compiled_free(struct compiled *compiled);

/* ---- Changes of membership ------------------------------------------------------------------- */

/* A new rule bitmap in a rule set: its reference, and its chunks unless they are shared. */
struct row_change {
	size_t ruleset;
	uint32_t ref;
	uint32_t slot; /* 1 + its slot in a bucket of exceptions; 0: it is in none */
	uint32_t chunk;
	uint32_t nr_chunks;
};

struct row_changes {
	struct row_change *items; /* malloc'd */
	size_t nr;
	size_t capacity;
	size_t ruleset; /* the rule set that the next changes belong to */
};

/* A table entry (an address or an IPv6 prefix) to write, or to delete if `listed` is false. */
struct address_change {
	struct dfw_addr address; /* for a single address within an address space, its lookup key */
	uint64_t space;
	uint32_t prefix_bits; /* the prefix length, out of 128 */
	uint32_t class;
	uint32_t previous; /* the old class, if the entry existed before (`was_listed`) */
	bool listed;
	bool was_listed;
};

struct address_changes {
	struct address_change *items; /* malloc'd */
	size_t nr;
	size_t capacity;
};

/* A changed entry in the lookup tree of IPv4 prefixes, compiled.v4_nodes. */
struct v4_change {
	uint32_t node;
	uint32_t entry;
	uint32_t previous;
	uint32_t value;
};

struct v4_changes {
	struct v4_change *items; /* malloc'd */
	size_t nr;
	size_t capacity;
	size_t first_new; /* nodes from here on are new and must be written first */
};

/* Consecutive entries of compiled.class_parts or of compiled.l4 that get one number. */
struct entry_change {
	uint32_t first;
	uint32_t nr;
	uint32_t value;
};

struct entry_changes {
	struct entry_change *items; /* malloc'd */
	size_t nr;
	size_t capacity;
};

/* Changes to the tables. No entry may refer to data that is still missing, so they must be written
 * in this order: `parts`, the chunks of `rows`, their references, `values`, `pairs`, the new nodes
 * of `v4`, its entries, `addresses`. A pair is an entry that combines an address's class in the
 * policy with its run-time groups. The contents of rows and nodes are in struct compiled. */
struct compiled_changes {
	struct entry_changes parts;
	struct row_changes rows;
	struct entry_changes values;
	struct address_changes pairs;
	struct v4_changes v4;
	struct address_changes addresses;
};

void compiled_changes_free(struct compiled_changes *changes);

/*
 * These functions change the tables without compiling. They return 0 with *changes filled, or
 *   -ENOSPC   the tables are full
 *   -ENOTSUP  more than membership changes, or a packet could see half of the change
 *   -ENOMEM
 * After an error the tables can only be freed: compile again.
 */

/* Adds the entries that the tables will need once the change planned by address_list_plan() is
 * committed. This alone changes no verdict. */
int compiled_follow_list(struct compiled *compiled, struct compiled_changes *changes);

/* Finds the profile and the existing rule sets that suit each vport, without changing the tables or
 * fits[].vport. Returns 0, -ENOMEM, -ENOENT if a rule set is missing, see compiled_extend(), or
 * -ENOTSUP if a vport needs a full compile. */
int compiled_fit_vports(const struct compiled *compiled, const struct policy_vport *vports,
			size_t nr, struct compiled_vport *fits);

/* Appends to compiled->rulesets those that the `newcomers` lack, and divides the classes as their
 * rules need. This alone changes no verdict. `present` are all vports, as the tables have them. */
int compiled_extend(struct compiled *compiled, const struct policy_vport *newcomers, size_t nr,
		    const struct policy_vport *present, size_t nr_present,
		    struct compiled_changes *changes);

/* Whether the child process that holds the compiler's state has ended. Incremental changes are then
 * impossible, and the caller must compile again. */
bool compiled_has_lost_compiler(const struct compiled *compiled);

/* The old and the new version of some vports. */
struct vports_change {
	const struct policy_vport *before;
	size_t nr_before;
	const struct policy_vport *after;
	size_t nr_after;
};

/* Updates the group memberships of these vports' addresses, but not compiled->vports. The caller
 * must ensure that no address belongs to two vports. */
int compiled_change_vports(struct compiled *compiled, const struct vports_change *vports,
			   struct compiled_changes *changes);

/* Removes up to `max` table entries of addresses that are no longer in any group (tombstones), and
 * lists them in changes->addresses. No lookup changes, since such an entry has the class of its
 * enclosing prefix. */
int compiled_purge(struct compiled *compiled, size_t max, struct compiled_changes *changes);
/* Returns an upper bound on the number of entries that compiled_purge() can remove. */
size_t compiled_tombstones(const struct compiled *compiled);

/* Calls `each` for every current entry of the address tables, until it returns an error. For an
 * entry of a single address space, `address` is the lookup key from dfw_space_address(). */
int compiled_each_address(const struct compiled *compiled,
			  int (*each)(void *data, const struct dfw_addr *address,
				      uint32_t prefix_bits, uint32_t class),
			  void *data);

/* The fields of a packet that rules match. */
struct policy_packet {
	struct dfw_addr local;
	struct dfw_addr remote;
	bool local_is_own;
	uint8_t protocol;
	uint16_t source_port;	   /* host byte order; TCP, UDP, SCTP */
	uint16_t destination_port; /* host byte order */
	uint8_t icmp_type;
	uint8_t icmp_code;
	uint16_t fields; /* the packed match fields, see <dfw/fields.h> */
	uint16_t vlan;
	bool names_vlan; /* set by policy_rule_example() if the rule has a `vlan` condition */
	uint64_t space;	 /* the packet's address space; 0 means DFW_SPACE_DEFAULT */
};

#endif
