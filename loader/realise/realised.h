/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_REALISED_H
#define DFW_LOADER_REALISED_H

#include "libdfw/model/policy/group_members.h"
#include "libdfw/model/policy/tag_spellings.h"
#include "loader/realise/conflicts.h"
#include "loader/realise/deadlines.h"
#include "loader/realise/listed.h"
#include "loader/realise/live.h"
#include "loader/state/events.h"
#include "loader/state/policy_store.h"
#include "loader/state/saved_groups.h"
#include "loader/state/vports.h"
#include "libdfw/model/policy/inventory.h"
#include "loader/realise/steering.h"

/* Changes of members, in their order. */
struct member_journal {
	LIST_OF(struct journaled_change {
		const char *group; /* the name in realised.members */
		struct prefix_list members;
		bool in;
	});
	size_t nr_members;
	bool is_incomplete;
};

/* What the kernel enforces now: the active revision (the policy, compiled for the present vports),
 * and the inputs from which it was built. */
struct realised {
	const struct instance *instance;
	const struct object *object;
	struct vports *vports;
	struct events *events;
	const struct policy_store *store;

	struct dfw_revision revision;
	uint64_t active_since_ns;
	struct policy *policy; /* the active policy; if NULL, every vport drops all traffic */
	struct arena spellings_arena;
	struct tag_spellings spellings; /* of the tags that `policy` tests */
	int64_t followed_changes;	/* counts the changes of the followers' parts */
	struct live live;
	char failure[512]; /* why the kernel's tables are out of date; empty if they are current */
	bool unreadable;   /* there is a saved policy, but `policy` is NULL: it cannot be read */
	/* A policy whose confirmation deadline passed while no dfwd ran. The kernel still enforces
	 * it, so it must be rolled back. */
	struct policy *unconfirmed;
	struct {
		bool changed;	 /* corrections to the outdated tables await activation */
		bool incomplete; /* such a correction could not be written */
	} overrides;
	uint32_t serial;       /* the serial number of the newest rule set */
	uint32_t rulesets_end; /* the index after the highest that a rule set has had */
	bool stale_pins;       /* some vports' pins still name the previous revision's maps */
	bool untidy;	       /* the kernel still holds the previous revision's tables */
	bool listed;	       /* the pinned map `rules` has the rule texts of this policy */
	bool unwatched;	       /* no packet still reads the previous revision's maps */
	/* Changes of groups and vports since the start. */
	struct {
		uint64_t in_place;
		uint64_t rebuilt;
		uint64_t no_space; /* rebuilt for lack of space */
	} changes;
	int64_t booted;		      /* the wall-clock time of the boot, to detect clock jumps */
	struct group_members members; /* added to groups at run time */
	struct saved_groups saved_groups; /* their members are kept for a rollback */
	/* The last changes of `members` are written, but not synced to disk. */
	bool members_unsynced;
	bool members_unsaved; /* the database lacks a change of members */
	struct listed lists;
	struct deadlines deadlines;
	struct member_journal *journal; /* NULL, unless a long update is being prepared */
	/* a large list of members was processed, so malloc_trim() is due */
	bool trim;
	char policy_object[POLICY_OBJECT_LEN]; /* the policy's hash in a cluster, or "" */
	struct remote_vports remote;
	struct conflicts conflicts;
	struct steering steering;
};

/* Whether the kernel's tables are out of date, because an update has failed. */
static inline bool realised_lags(const struct realised *realised)
{
	return realised->failure[0] != '\0';
}

/* Returns a number that changes with the vports and their rules. It is never 0. */
static inline uint64_t realised_changes(const struct realised *realised)
{
	return 1 + realised->changes.in_place + realised->changes.rebuilt +
	       realised->vports->changes + realised->revision.revision;
}

/* Makes this the active policy, and returns the previous one. Either may be NULL. */
static inline struct policy *realised_swap_policy(struct realised *realised, struct policy *policy)
{
	struct policy *previous = realised->policy;

	realised->policy = policy;
	arena_free(&realised->spellings_arena);
	realised->spellings = tag_spellings_of(&realised->spellings_arena, policy);
	return previous;
}

#endif
