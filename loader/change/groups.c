// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "addr.h"
#include "groups.h"
#include "json.h"
#include "loader/realise/live.h"
#include "loader/realise/realise.h"
#include "loader/realise/realised.h"
#include "loader/state/commit_confirm.h"
#include "log.h"
#include "vport_editor.h"

/* ---- Existing members ------------------------------------------------------------------------ */

void groups_settle(struct realised *realised)
{
	if (!realised->policy)
		return;
	for (size_t i = 0; i < realised->members.nr_groups; i++) {
		const char *name = realised->members.groups[i].name;
		size_t nr = realised->members.groups[i].nr;
		int r;

		if (nr == 0 || policy_group(realised->policy, name))
			continue;
		log_notice("group %s is not in the new policy; its %zu members that were added at "
			   "run time are gone, too",
			   name, nr);
		r = members_remove_group(&realised->members, name);
		if (r < 0)
			log_errno(r, "group %s: cannot forget its members", name);
	}
}

int groups_restore(struct realised *realised)
{
	char path[PATH_MAX];
	int r;

	snprintf(path, sizeof(path), "%s/" GROUP_MEMBERS_FILE, realised->instance->state_dir);
	r = members_open(&realised->members, path);
	groups_time(realised);
	if (r == 0)
		groups_settle(realised);
	return r;
}

int64_t groups_time(struct realised *realised)
{
	const int64_t now = time(NULL), booted = now - (int64_t)(boot_ms() / 1000);
	const int64_t jump = realised->booted ? booted - realised->booted : 0;

	/* Two clocks in whole seconds differ by one, now and then. */
	if (realised->booted && llabs(jump) < 2)
		return now;
	realised->booted = booted;
	if (jump) {
		log_warning("the clock has jumped by %+lld s", (long long)jump);
		members_shift(&realised->members, jump);
	}
	return now;
}

/* Removes the expired members. */
static void end_members(struct realised *realised)
{
	for (;;) {
		_cleanup_free_ struct group_prefix *prefixes = NULL;
		const char *group;
		size_t nr, changed;
		int r = members_ended(&realised->members, (uint32_t)groups_time(realised), &group,
				      &prefixes, &nr);

		if (r < 0 || nr == 0)
			return;
		if (groups_change(realised, group, prefixes, nr, false, &changed) < 0) {
			log_error("group %s: cannot remove %zu members that have expired", group,
				  nr);
			realised->members.next_end = (uint32_t)time(NULL) + 1;
			return;
		}
	}
}

void groups_tick(struct realised *realised)
{
	end_members(realised);
	members_sync(&realised->members);
}

/* ---- Changing -------------------------------------------------------------------------------- */

/* The prefixes that really change the group, without duplicates. */
struct selection {
	struct group_prefix *prefixes;
	struct policy_member *members;
	size_t nr;
};

static void selection_free(struct selection *selection)
{
	free(selection->prefixes);
	free(selection->members);
}

static int no_member(const char *group, const struct group_prefix *prefix)
{
	char text[PREFIX_TEXT_LEN];

	return fail(-EINVAL,
		    "group %s has no member %s that was added at run time; a member that the "
		    "policy names leaves with a new policy",
		    group, prefix_format(&prefix->address, prefix->bits, text));
}

/* The removal of a part of a member would succeed, and change nothing. */
static int check_not_within(const struct realised *realised, const char *group,
			    const struct group_prefix *prefix)
{
	const uint32_t least = addr_is_v4(&prefix->address) ? DFW_ADDR_BITS - 32 : 0;
	char text[PREFIX_TEXT_LEN], wider_text[PREFIX_TEXT_LEN];
	struct group_prefix wider = *prefix;

	while (wider.bits > least) {
		addr_mask(&wider.address, --wider.bits);
		if (members_lookup(&realised->members, group, &wider))
			return fail(-EINVAL,
				    "%s is part of %s, which stays in group %s: remove that",
				    prefix_format(&prefix->address, prefix->bits, text),
				    prefix_format(&wider.address, wider.bits, wider_text), group);
	}
	return 0;
}

static int select_prefixes(const struct realised *realised, const char *group,
			   const struct group_prefix *prefixes, size_t nr, bool in,
			   struct selection *selection)
{
	const struct group *found = policy_group(realised->policy, group);

	selection->prefixes = calloc(nr + 1, sizeof(*selection->prefixes));
	selection->members = calloc(nr + 1, sizeof(*selection->members));
	if (!selection->prefixes || !selection->members)
		return fail_errno(-ENOMEM, "group %s", group);
	memcpy(selection->prefixes, prefixes, nr * sizeof(*prefixes));
	qsort(selection->prefixes, nr, sizeof(*prefixes), group_prefix_compare);
	for (size_t i = 0; i < nr; i++) {
		struct group_prefix prefix = selection->prefixes[i];
		const struct group_prefix *there =
			members_lookup(&realised->members, group, &prefix);

		if (!in && !there && !group_built_in(found))
			return no_member(group, &prefix);
		if (!in && !there && check_not_within(realised, group, &prefix) < 0)
			return -EINVAL;
		if (in == (there != NULL) ||
		    (selection->nr &&
		     group_prefix_compare(&selection->prefixes[selection->nr - 1], &prefix) == 0))
			continue;
		/* Keep the expiry time, to restore the member if its removal fails. */
		if (there)
			prefix.until = there->until;
		selection->prefixes[selection->nr] = prefix;
		selection->members[selection->nr++] =
			(struct policy_member){found, prefix.address, prefix.bits};
	}
	return 0;
}

/* Returns 0 once the change is active. */
static int enforce_selection(struct realised *realised, const struct selection *selection, bool in)
{
	bool changed;
	int r;

	if (realised->live.compiled &&
	    !compiled_knows(realised->live.compiled, selection->members[0].group)) {
		live_forget(&realised->live);
		return vports_realise(realised);
	}
	r = live_change_members(&realised->live, realised->object, selection->members,
				selection->nr, in, &changed);

	if (r == 0) {
		realised->changes.in_place++;
		return changed ? revision_bump(realised) : 0;
	}
	realised->changes.no_space += r == -ENOSPC;
	/* The live tables are forgotten now, so this compiles them. */
	return vports_realise(realised);
}

static void report_group(struct events *events, const char *group, size_t nr, bool in)
{
	log_debug("group %s: %zu members %s", group, nr, in ? "added" : "removed");
	events_publish(events, EVENT_TOPIC_DAEMON, "group",
		       json_pack("{s:s, s:s, s:I}", "change", in ? "added" : "removed", "group",
				 group, "members", (json_int_t)nr));
}

int groups_change(struct realised *realised, const char *group, const struct group_prefix *prefixes,
		  size_t nr, bool in, size_t *changed)
{
	_cleanup_(selection_free) struct selection selection = {};
	int r;

	*changed = 0;
	if (!realised->policy || !policy_group(realised->policy, group))
		return fail(-EINVAL, "there is no group \"%s\" in the active policy", group);
	r = select_prefixes(realised, group, prefixes, nr, in, &selection);
	if (r < 0 || (selection.nr == 0 && !in))
		return r;
	/* Existing members may get a new expiry time. */
	r = members_change(&realised->members, group, in ? prefixes : selection.prefixes,
			   in ? nr : selection.nr, in);
	if (r == -ENOSPC && realised->members.nr + selection.nr > GROUP_MEMBERS_MAX)
		return fail(
			r,
			"all groups together have at most %u members that were added at run time",
			GROUP_MEMBERS_MAX);
	if (r < 0)
		return fail_errno(r, "cannot write %s", realised->members.path);
	if (selection.nr == 0)
		return 0;
	r = enforce_selection(realised, &selection, in);
	if (r < 0) {
		members_change(&realised->members, group, selection.prefixes, selection.nr, !in);
		return r;
	}
	*changed = selection.nr;
	report_group(realised->events, group, selection.nr, in);
	return 0;
}

/* ---- The cluster's members ------------------------------------------------------------------- */

/* Does the cluster's `change` add the member or prolong it? Sets prefix->until. A member that was
 * given a longer time on this host keeps that. */
static bool change_adds(const struct group_prefix *there, const json_t *change,
			struct group_prefix *prefix)
{
	const int64_t ahead = json_integer_value(json_array_get(change, 2)) - time(NULL);

	prefix->until = (uint32_t)json_integer_value(json_array_get(change, 0));
	/* A clock that is behind that of the decision does not prolong the member's time. */
	if (ahead > 0 && prefix->until > ahead)
		prefix->until -= (uint32_t)ahead;
	if (!there)
		return !prefix->until || prefix->until > time(NULL);
	if (!there->until)
		return prefix->until && json_is_true(json_array_get(change, 1));
	return !prefix->until || prefix->until > there->until;
}

/* Makes the additions (`in`) or the removals among one group's changes. */
static int follow_group(struct realised *realised, const char *group, json_t *changes, bool in)
{
	_cleanup_free_ struct group_prefix *prefixes =
		calloc(json_object_size(changes) + 1, sizeof(*prefixes));
	size_t nr = 0, changed;
	const char *member;
	json_t *change;

	if (!prefixes)
		return fail_errno(-ENOMEM, "group %s", group);
	json_object_foreach (changes, member, change) {
		struct group_prefix *prefix = &prefixes[nr];
		const struct group_prefix *there;

		if (json_is_array(change) != in ||
		    prefix_parse(member, &prefix->address, &prefix->bits) < 0)
			continue;
		there = members_lookup(&realised->members, group, prefix);
		nr += in ? change_adds(there, change, prefix) : there != NULL;
	}
	return nr ? groups_change(realised, group, prefixes, nr, in, &changed) : 0;
}

int groups_follow(struct realised *realised, json_t *changes, json_t *counts)
{
	const char *group;
	json_t *members;
	int r = 0;

	groups_time(realised);
	json_object_foreach (changes, group, members) {
		const bool known = realised->policy && policy_group(realised->policy, group);

		/* Additions come first, so that a block that is replaced leaves no gap. */
		if (known)
			r = r	       ?: follow_group(realised, group, members, true)
				       ?: follow_group(realised, group, members, false);
		json_object_set_new(
			counts, group,
			known ? json_integer((json_int_t)members_count(&realised->members, group))
			      : json_null());
	}
	return r ?: members_sync(&realised->members);
}
