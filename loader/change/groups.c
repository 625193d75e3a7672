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
#include "loader/state/dfwd.h"
#include "log.h"
#include "vports.h"

/* ---- Existing members ------------------------------------------------------------------------ */

void groups_settle(struct dfwd *d)
{
	if (!d->policy)
		return;
	for (size_t i = 0; i < d->members.nr_groups; i++) {
		const char *name = d->members.groups[i].name;
		size_t nr = d->members.groups[i].nr;
		int r;

		if (nr == 0 || policy_group(d->policy, name))
			continue;
		log_notice("group %s is not in the new policy; its %zu members that were added at "
			   "run time are gone, too",
			   name, nr);
		r = members_remove_group(&d->members, name);
		if (r < 0)
			log_errno(r, "group %s: cannot forget its members", name);
	}
}

int groups_restore(struct dfwd *d)
{
	char path[PATH_MAX];
	int r;

	snprintf(path, sizeof(path), "%s/" GROUP_MEMBERS_FILE, d->state_dir);
	r = members_open(&d->members, path);
	if (r == 0)
		groups_settle(d);
	return r;
}

/* Removes the expired members. */
static void end_members(struct dfwd *d)
{
	for (;;) {
		_cleanup_free_ struct group_prefix *prefixes = NULL;
		const char *group;
		size_t nr, changed;
		int r = members_ended(&d->members, (uint32_t)time(NULL), &group, &prefixes, &nr);

		if (r < 0 || nr == 0)
			return;
		if (groups_change(d, group, prefixes, nr, false, &changed) < 0) {
			log_error("group %s: cannot remove %zu members whose time is over", group,
				  nr);
			d->members.next_end = (uint32_t)time(NULL) + 1;
			return;
		}
	}
}

void groups_tick(struct dfwd *d)
{
	end_members(d);
	members_sync(&d->members);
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

static int select_prefixes(const struct dfwd *d, const char *group,
			   const struct group_prefix *prefixes, size_t nr, bool in,
			   struct selection *selection)
{
	const struct group *found = policy_group(d->policy, group);

	selection->prefixes = calloc(nr + 1, sizeof(*selection->prefixes));
	selection->members = calloc(nr + 1, sizeof(*selection->members));
	if (!selection->prefixes || !selection->members)
		return fail_errno(-ENOMEM, "group %s", group);
	memcpy(selection->prefixes, prefixes, nr * sizeof(*prefixes));
	qsort(selection->prefixes, nr, sizeof(*prefixes), group_prefix_compare);
	for (size_t i = 0; i < nr; i++) {
		struct group_prefix prefix = selection->prefixes[i];
		const struct group_prefix *there = members_lookup(&d->members, group, &prefix);

		if (!in && !there && !group_built_in(found))
			return no_member(group, &prefix);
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

/* Returns 0 once the change is in force. */
static int enforce_selection(struct dfwd *d, const struct selection *selection, bool in)
{
	bool changed;
	int r;

	if (d->live->compiled && !compiled_knows(d->live->compiled, selection->members[0].group)) {
		live_forget(d->live);
		return vports_realise(d);
	}
	r = live_change_members(d->live, &d->object, selection->members, selection->nr, in,
				&changed);

	if (r == 0) {
		d->changes.in_place++;
		return changed ? revision_bump(d) : 0;
	}
	d->changes.no_room += r == -ENOSPC;
	/* The live tables are forgotten now, so this compiles them. */
	return vports_realise(d);
}

static void report_group(struct dfwd *d, const char *group, size_t nr, bool in)
{
	log_debug("group %s: %zu members %s", group, nr, in ? "added" : "removed");
	events_publish(d, EVENT_TOPIC_DAEMON, "group",
		       json_pack("{s:s, s:s, s:I}", "change", in ? "added" : "removed", "group",
				 group, "members", (json_int_t)nr));
}

int groups_change(struct dfwd *d, const char *group, const struct group_prefix *prefixes, size_t nr,
		  bool in, size_t *changed)
{
	_cleanup_(selection_free) struct selection selection = {};
	int r;

	*changed = 0;
	if (!d->policy || !policy_group(d->policy, group)) {
		return fail(-EINVAL, "there is no group \"%s\" in the policy in force", group);
	}
	r = select_prefixes(d, group, prefixes, nr, in, &selection);
	if (r < 0 || (selection.nr == 0 && !in))
		return r;
	/* Existing members may get a new expiry time. */
	r = members_change(&d->members, group, in ? prefixes : selection.prefixes,
			   in ? nr : selection.nr, in);
	if (r == -ENOSPC && d->members.nr + selection.nr > GROUP_MEMBERS_MOST) {
		return fail(
			r,
			"all groups together have at most %u members that were added at run time",
			GROUP_MEMBERS_MOST);
	}
	if (r < 0)
		return fail_errno(r, "cannot write %s", d->members.path);
	if (selection.nr == 0)
		return 0;
	r = enforce_selection(d, &selection, in);
	if (r < 0) {
		members_change(&d->members, group, selection.prefixes, selection.nr, !in);
		return r;
	}
	*changed = selection.nr;
	report_group(d, group, selection.nr, in);
	return 0;
}
