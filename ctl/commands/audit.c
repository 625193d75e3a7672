// SPDX-License-Identifier: GPL-2.0
/* The command `audit`: lists the changes that were made on all hosts. */
#include <inttypes.h>

#include "ops/audit/audit.h"
#include "ctl/cli/client.h"
#include "ctl/cli/columns.h"
#include "ctl/cli/options.h"
#include "ctl/cli/user_names.h"
#include "common/base/word_list.h"

#define USUAL_ACTIONS	 50
#define MAX_HOSTS_NAMED	 4
#define MAX_VPORTS_NAMED 10

/* Returns `text` with another part after the separator. */
static const char *appended(struct arena *arena, const char *text, const char *separator,
			    const char *part)
{
	if (!text[0])
		return part;
	return arena_printf(arena, "%s%s%s", text, separator, part);
}

static const char *hosts_text(struct arena *arena, const struct audit_action *action)
{
	struct string_list hosts = {};

	*list_push(arena, &hosts) = action->entry.host;
	list_for_each (step, &action->steps)
		string_list_add(arena, &hosts, step->host);
	if (hosts.nr > MAX_HOSTS_NAMED)
		return arena_printf(arena, "%zu hosts", hosts.nr);
	return strings_joined(arena, &hosts, ",");
}

/* Returns the vport's name, and the old and the new value of each setting that has changed. */
static const char *changes_text(struct arena *arena, const struct audit_entry *entry)
{
	const char *text = "";

	list_for_each (change, &entry->changes)
		text = appended(arena, text, ", ",
				arena_printf(arena, "%s %s -> %s", change->setting,
					     string_or(change->before, "(none)"),
					     string_or(change->after, "(none)")));
	return arena_printf(arena, "%s: %s", json_text_or(entry->arguments, "name", "?"), text);
}

/* Whether an argument tells the reader something. Most arguments of a change of the policy are
 * internal to the protocol between the hosts. */
static bool is_shown(const struct audit_entry *entry, const char *key, const json_t *value)
{
	if (word_listed("policy-apply stage-prepare stage-finish", entry->operation))
		return word_listed("cause comment confirm", key);
	return !json_is_false(value);
}

static const char *entry_text(struct arena *arena, const struct audit_entry *entry)
{
	const char *text = "", *key;
	json_t *value;

	if (entry->changes.nr)
		return changes_text(arena, entry);
	if (entry->generation)
		text = arena_printf(arena, "generation %" PRIu64, entry->generation);
	json_object_foreach (entry->arguments, key, value) {
		_cleanup_free_ char *json = must_have(json_dumps(value, JSON_ENCODE_ANY));

		if (is_shown(entry, key, value))
			text = appended(arena, text, ", ", arena_printf(arena, "%s %s", key, json));
	}
	if (entry->error[0])
		text = appended(arena, text, ": ", entry->error);
	return text;
}

static void add_details_cell(struct table *table, const struct audit_action *action)
{
	_cleanup_arena_ struct arena arena = {};
	const char *text = entry_text(&arena, &action->entry);
	const size_t nr_shown = MIN(action->steps.nr, MAX_VPORTS_NAMED - 1);

	if (streq(action->name, "vport-set")) {
		for (size_t i = 0; i < nr_shown; i++)
			text = appended(&arena, text, "; ",
					entry_text(&arena, &action->steps.items[i]));
		if (action->steps.nr > nr_shown)
			text = arena_printf(&arena, "%s; and %zu more", text,
					    action->steps.nr - nr_shown);
	}
	text_cell(table, text);
}

static enum exit_status print_audit(const struct invocation *call,
				    const struct audit_action_list *actions)
{
	static const struct column columns[] = {
		COLUMN("HOST"),	  COLUMN("TIME"),    COLUMN("USER"),	COLUMN("FROM"),
		COLUMN("ACTION"), COLUMN("OUTCOME"), COLUMN("DETAILS"),
	};
	const bool in_cluster = actions->nr && actions->items[0].entry.host[0];
	_cleanup_table_ struct table *table =
		host_table_new(call, columns, ARRAY_SIZE(columns), in_cluster);
	_cleanup_arena_ struct arena users_arena = {};
	struct string_list users = {};

	list_for_each (action, actions)
		string_list_add(&users_arena, &users, action->entry.who);
	list_for_each (action, actions) {
		_cleanup_arena_ struct arena arena = {};

		if (in_cluster)
			text_cell(table, hosts_text(&arena, action));
		table_cell(table, COLOR_NONE, "%.19sZ", action->entry.time);
		text_cell(table, user_name(&arena, &users, action->entry.who));
		text_cell(table, action->entry.from);
		text_cell(table, action->name);
		text_cell(table, enum_name(&type_audit_outcome, action->entry.outcome));
		add_details_cell(table, action);
	}
	return finish_table(table);
}
RESULT_PRINTER(audit, print_audit);

static enum exit_status run_audit(const struct invocation *call)
{
	json_t *arguments = given_arguments(call, "audit");

	if (!given(call, "--last") && !given(call, "--since"))
		json_object_set_new(arguments, "last", json_integer(USUAL_ACTIONS));
	return run_operation(call, arguments, print_audit_stub);
}

static const struct option_spec audit_options[] = {
	COUNT_OPTION("--last", "only the most recent N (default: 50, or all with --since)"),
	SINCE_OPTION,
	BEFORE_OPTION,
	TEXT_OPTION("--user", "NAME", "only users with this prefix, such as ann@", .key = "who"),
	TEXT_OPTION("--operation", "NAME",
		    "only actions with this prefix, such as vport or policy"),
	TEXT_OPTION("--match", "TEXT",
		    "only entries with this text, such as a vport or an address"),
	{.name = "--failed", .help = "only requests that failed or were refused"},
	HOST_OPTION,
};

const struct command audit_command = {
	.name = "audit",
	OPTIONS(audit_options),
	.details = "Each host logs the changes that it carries out or refuses, except dry runs and "
		   "requests that change nothing. This command merges the logs into one row for "
		   "each action of a user; -j also shows the underlying entries. A change of a "
		   "vport shows the old and new values, and `policy history GENERATION` shows a "
		   "change of the policy. FROM is authenticated by the host's certificate; USER is "
		   "as reported by that host. A user of the API is shown by name, followed by the "
		   "token's ID if the table has several users of that name; -j always shows "
		   "NAME@HOST/TOKEN.\n"
		   "The changes of an unreachable host are taken from another host's copy, which "
		   "may lack the most recent ones.\n"
		   "A host keeps 4 to 8 MiB of changes (at least 20,000 typical entries), and the "
		   "same amount of failed requests. Each entry is also written to dfwd's log with "
		   "the prefix \"audit:\". Root can alter the log of its own host, so forward it "
		   "to a log server if you need evidence.",
	.operation = "audit",
	.run = run_audit,
};
