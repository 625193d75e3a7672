/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_POLICY_FOLLOW_H
#define DFW_OPS_POLICY_FOLLOW_H

/* The operations on the followers' parts of the policy. Each host's dfwd answers for its own. */

#include "libdfw/model/policy/followed_files.h"
#include "ops/groups/group_records.h"
#include "common/base/hash_table.h"

#define CHANGE_COUNTERS_FIELDS(F)                                                                 \
	F(optional_string, host, VIEWER, "this host's name in its cluster", .omit_empty = true)   \
	F(string_list, tested_tags, VIEWER, "the tag keys that the operator's policy tests",      \
	  .omit_empty = true)                                                                     \
	F(string_map, scoped_groups, VIEWER, "by address space: a group with members only there", \
	  .omit_empty = true)                                                                     \
	F(u32, generation, VIEWER, "of the operator's policy; 0: none", .omit_empty = true)       \
	F(i64, policy, VIEWER, "changes whenever the active policy changes")                      \
	F(i64, vports, VIEWER, "changes whenever the saved vports change")
RECORD_DECLARE(change_counters, CHANGE_COUNTERS_FIELDS);
OPERATION_DECLARE(follower_changes, empty, change_counters);

/* Tells dfwd what has become of the guests whose vports have lost their devices. */
#define GUEST_STOPS_FIELDS(F)                                                                \
	F(string_list, stopped, OPERATOR, "the vports whose guest has stopped on this host") \
	F(string_list, departed, OPERATOR, "those whose guest runs on another host after all")
RECORD_DECLARE(guest_stops, GUEST_STOPS_FIELDS);
OPERATION_DECLARE(follower_stops, guest_stops, empty);

/* Replaces a follower's part on this host. */
OPERATION_DECLARE(follower_write, followed_part, change_counters);

/* Forgets the vports of the named follower that have migrated away from this host. */
OPERATION_DECLARE(follower_forget, followed_part, empty);

/* Lists the groups that followers have defined, with their numbers of added members. */
OPERATION_DECLARE(follower_groups, empty, group_summary_list);

#define FOLLOWED_MEMBERS_FIELDS(F)                                       \
	F(string, group, VIEWER, "a follower's group", .required = true) \
	F(json, members, VIEWER, "its run-time members", .required = true)
RECORD_DECLARE(followed_members, FOLLOWED_MEMBERS_FIELDS);

#define HOST_PARTS_FIELDS(F)                                          \
	F(string, hash, VIEWER, "of the parts' texts")                \
	F(followed_part_list, parts, VIEWER, "one for each follower") \
	F(followed_members_list, members, VIEWER, "only for another host")
RECORD_DECLARE(host_parts, HOST_PARTS_FIELDS);

#define KNOWN_PARTS_FIELDS(F) \
	F(optional_string, hash, VIEWER, "a host whose parts have this hash sends only that")
RECORD_DECLARE(known_parts, KNOWN_PARTS_FIELDS);
OPERATION_DECLARE(follower_parts, known_parts, host_parts);

#define GUEST_RULES_ARGUMENTS_FIELDS(F) \
	F(string, vport, VIEWER, "a vport of any host", .required = true)
RECORD_DECLARE(guest_rules_arguments, GUEST_RULES_ARGUMENTS_FIELDS);

#define GUEST_RULES_FIELDS(F)                                                                \
	F(boolean, followed, VIEWER, "this host knows the vport as a follower's")            \
	F(string, hash, VIEWER, "of its guest's own rules on this host; empty: it has none") \
	F(boolean, current, VIEWER, "the follower runs, and is in sync with its platform")
RECORD_DECLARE(guest_rules, GUEST_RULES_FIELDS);
OPERATION_DECLARE(follower_rules, guest_rules_arguments, guest_rules);

/* Gives the bundle the parts of context->host. Without that, adds a part from another host for each
 * follower that it lacks, as far as possible. Returns as dfw_run(). */
int followed_parts_fetch(const struct dfw_context *context, struct arena *arena,
			 struct policy_bundle *bundle);

/* The distinct sets of parts in the cluster. The first is this host's. */
struct parts_variants {
	LIST_OF(const struct host_parts *) list;
	struct hash_table by_vport; /* the variant of each vport that the first does not decide */
	bool incomplete;	    /* some vports have no variant, since their host is silent */
};

/* Asks all hosts for their parts, if any other has a follower's vport. Returns as dfw_run(). */
int parts_variants_read(const char *instance, struct arena *arena, struct parts_variants *variants);

#endif
