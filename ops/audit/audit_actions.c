// SPDX-License-Identifier: GPL-2.0
/* Joins the entries of the audit log into the actions of users. One command can leave several
 * entries: one on each host that it changes, and one for each phase of a cluster-wide change.
 *
 * Each entry is in exactly one action. The entries of an action have the same user, the same
 * requesting host and the same outcome, so a partial failure is always a row of its own. */
#include <time.h>

#include "ops/audit/audit.h"
#include "common/base/hash_table.h"
#include "common/base/json.h"
#include "common/base/util.h"
#include "common/base/word_list.h"
#include "common/base/duration.h"
#include "libdfw/model/policy/change_cause.h"
#include "policy/policy.h"

#define SAME_ACTION_S 10 /* the longest time between two entries of one action */

static const char *object_name(const struct audit_entry *entry)
{
	return json_text_or(entry->arguments, "name", "");
}

/* Whether an operator's change of one VM or several has the tag that isolates them. */
static bool sets_quarantine_tag(const json_t *change)
{
	const json_t *one;
	size_t i;

	json_array_foreach (json_object_get(change, "vms"), i, one)
		if (json_text(json_object_get(one, "tag_changes"), POLICY_QUARANTINE))
			return true;
	if (json_object_get(change, "platform"))
		return false;
	return json_text(json_object_get(change, "tag_changes"), POLICY_QUARANTINE) ||
	       json_text(json_object_get(change, "tags"), POLICY_QUARANTINE);
}

const char *audit_action_name(const struct audit_entry *entry)
{
	const char *operation = entry->operation;

	if (streq(operation, "policy-apply")) {
		const struct change_cause cause =
			change_cause_decode(json_text(entry->arguments, "cause"));

		if (cause.kind == CHANGE_CONFIRM)
			return "policy-confirm";
		if (cause.kind == CHANGE_ROLLBACK)
			return "policy-rollback";
		if (cause.kind == CHANGE_PROMOTE)
			return "stage-promote";
	}
	if (streq(operation, "stage-finish") &&
	    json_is_false(json_object_get(entry->arguments, "stage")))
		return "stage-abort";
	if (streq(operation, "stage-prepare") || streq(operation, "stage-finish"))
		return "policy-stage";
	if (streq(operation, "vport-set") && sets_quarantine_tag(entry->arguments))
		return "quarantine";
	return operation;
}

static time_t seconds_of(const struct audit_entry *entry)
{
	return time_parse_us(entry->time) / 1000000;
}

bool audit_is_pause(const struct audit_entry *before, const struct audit_entry *after)
{
	return seconds_of(after) - seconds_of(before) > SAME_ACTION_S;
}

/* Whether `entry` is a command such as `cluster invite`, and `step` its call to dfwsyncd. */
static bool is_call_of_cluster_command(const struct audit_entry *step,
				       const struct audit_entry *entry)
{
	const char *host = json_text_or(entry->arguments, "argument", object_name(entry));

	if (strncmp(entry->operation, "cluster-", strlen("cluster-")) != 0 ||
	    word_listed("cluster-reload cluster-log-append", entry->operation))
		return false;
	if (streq(step->operation, "cluster-reload"))
		return true;
	return streq(step->operation, "cluster-log-append") &&
	       streq(json_text(json_object_get(step->arguments, "content"), "name"), host);
}

/* Whether `publication` is the entry that makes a change of a group, a token or the cluster's
 * members known to the other hosts. */
static bool publishes(const struct audit_entry *publication, const struct audit_entry *entry)
{
	const json_t *groups = json_object_get(publication->arguments, "groups");
	const json_t *tokens = json_object_get(publication->arguments, "tokens");
	const char *id = json_text_or(entry->arguments, "id", "");
	const json_t *revoked;
	size_t i;

	if (!streq(publication->operation, "change-publish"))
		return is_call_of_cluster_command(publication, entry);
	if (streq(entry->operation, "group-add") || streq(entry->operation, "group-del")) {
		/* The log keeps only the start of a long list, as a string. */
		if (json_is_string(groups))
			return strstr(json_string_value(groups), object_name(entry));
		return streq(json_text(json_array_get(groups, 0), "group"), object_name(entry));
	}
	if (streq(entry->operation, "token-add"))
		return json_object_get(json_object_get(tokens, "added"), id);
	json_array_foreach (json_object_get(tokens, "revoked"), i, revoked)
		if (streq(entry->operation, "token-revoke") &&
		    streq(json_string_value(revoked), id))
			return true;
	return false;
}

/* Whether `publication`, the entry that announces a group's change to the other hosts, lists other
 * members than the change in `entry`. The searched period may begin between a change and its
 * publication, which must then not be attributed to the next change. */
static bool publishes_other_members(const struct audit_entry *publication,
				    const struct audit_entry *entry)
{
	const json_t *group = json_array_get(json_object_get(publication->arguments, "groups"), 0);
	const json_t *addition = json_array_get(json_object_get(group, "added"), 0);
	const json_t *given = json_object_get(entry->arguments, "members");
	const json_t *published = json_object_get(addition, "members");

	if (!group || !json_is_array(given) ||
	    json_is_true(json_object_get(entry->arguments, "replace")))
		return false;
	if (streq(entry->operation, "group-del"))
		published = json_object_get(group, "removed");
	return json_array_size(published) != json_array_size(given) ||
	       (json_array_size(given) == 1 && !json_equal(published, given));
}

static bool have_same_arguments(const struct audit_entry *a, const struct audit_entry *b)
{
	const json_t *left = a->arguments, *right = b->arguments;

	/* Each host gets its own part of a change of many VMs. */
	if (json_text(left, "batch"))
		return streq(json_text(left, "batch"), json_text(right, "batch"));
	return json_equal(left, right);
}

/* Whether the entry can be a further step of the action that `first` describes. */
static bool is_step_of(const struct audit_entry *entry, const struct audit_entry *first)
{
	const char *name = audit_action_name(first);

	if (publishes(entry, first))
		return true;
	if (streq(entry->operation, AUDIT_WAIVER))
		return entry->generation == first->generation;
	if (streq(name, "stage-promote") && streq(entry->operation, "stage-discard"))
		return true;
	if (!streq(audit_action_name(entry), name) || entry->generation != first->generation)
		return false;
	return streq(name, "policy-stage") || have_same_arguments(entry, first);
}

/* A user's latest action, which further entries may join. */
struct open_action {
	size_t index;
	time_t last;
	struct hash_table steps;
};

/* Records a step. Returns false if the action has it already: the user has repeated the command. */
static bool remember_step(struct arena *arena, struct open_action *open,
			  const struct audit_entry *entry)
{
	char *key = arena_printf(arena, "%s %s %s", string_or(entry->host, ""), entry->operation,
				 object_name(entry));

	open->last = seconds_of(entry);
	return hash_table_add_name(arena, &open->steps, key, key) == key;
}

/* Adds the entry to the action if it belongs there. */
static bool join_action(struct arena *arena, struct open_action *open, struct audit_action *action,
			const struct audit_entry *entry)
{
	/* A publication can precede the entry that describes the change. */
	const bool describes = !action->steps.nr && publishes(&action->entry, entry) &&
			       !publishes_other_members(&action->entry, entry);

	if (!entry->who || seconds_of(entry) - open->last > SAME_ACTION_S)
		return false;
	if (!describes && !is_step_of(entry, &action->entry))
		return false;
	if (!remember_step(arena, open, entry))
		return false;
	if (describes) {
		*list_push(arena, &action->steps) = action->entry;
		action->entry = *entry;
	} else {
		*list_push(arena, &action->steps) = *entry;
	}
	return true;
}

struct audit_action_list audit_actions_of(struct arena *arena,
					  const struct audit_entry_list *entries)
{
	struct audit_action_list actions = {};
	struct hash_table latest = {};

	list_for_each (entry, entries) {
		const char *requester = string_or(entry->from, string_or(entry->host, ""));
		const char *key = arena_printf(arena, "%d %s %s", entry->outcome, requester,
					       string_or(entry->who, ""));
		struct open_action *open = hash_table_find_name(&latest, key);

		if (open && join_action(arena, open, &actions.items[open->index], entry))
			continue;
		if (!open)
			open = hash_table_add_name(arena, &latest, key,
						   arena_new(arena, struct open_action, 1));
		*open = (struct open_action){.index = actions.nr};
		remember_step(arena, open, entry);
		list_push(arena, &actions)->entry = *entry;
	}
	list_for_each (action, &actions)
		action->name = audit_action_name(&action->entry);
	return actions;
}
