// SPDX-License-Identifier: GPL-2.0
/* group ... */
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "addr.h"
#include "ctl/cli/client.h"
#include "api/model/group_members.h"
#include "ctl/cli/instance.h"
#include "json.h"
#include "ctl/cli/output.h"
#include "policy_file.h"
#include "ctl/cli/value.h"
#include "ctl/cli/options.h"

/* ---- list, show ------------------------------------------------------------------------------ */

/* The groups of the active policy, and the members added at run time. */
struct groups {
	struct policy *policy;
	struct group_members members;
};

static void groups_free(struct groups *groups)
{
	policy_free(groups->policy);
	members_close(&groups->members);
}

static enum exit_status read_groups(const struct invocation *call, struct groups *groups)
{
	_cleanup_json_ json_t *bundle = NULL;
	struct policy_errors errors = {};
	enum exit_status status = bundle_active(call, &bundle);
	char path[PATH_MAX];

	if (status != EXIT_DONE)
		return status;
	if (bundle_parse(bundle, &groups->policy, &errors) < 0) {
		policy_errors_print(&errors, stderr);
		policy_errors_free(&errors);
		complain("the active policy cannot be read by this dfwctl: is dfwd of another "
			 "version?");
		return EXIT_FAILED;
	}
	return members_read(&groups->members,
			    state_path(call->instance, GROUP_MEMBERS_FILE, path)) < 0
		       ? EXIT_FAILED
		       : EXIT_DONE;
}

static json_t *group_json(const struct group *group, size_t added)
{
	return json_pack("{s:s, s:I, s:I}", "name", group_name(group), "policy",
			 (json_int_t)group_size(group), "added", (json_int_t)added);
}

static enum exit_status run_group_list(const struct invocation *call)
{
	static const struct column columns[] = {COLUMN("GROUP"), NUMBERS("POLICY"),
						NUMBERS("ADDED")};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);
	_cleanup_(groups_free) struct groups groups = {.members = {.journal = -1}};
	enum exit_status status = table ? read_groups(call, &groups) : no_memory();
	struct json_stream stream = {};
	const struct group *group;

	if (status != EXIT_DONE)
		return status;
	for (size_t i = 0; (group = policy_nth_group(groups.policy, i)); i++) {
		size_t added = members_count(&groups.members, group_name(group));

		if (group_built_in(group) && !added)
			continue;
		if (call->json) {
			json_stream_add(&stream, group_json(group, added));
			continue;
		}
		table_cell(table, COLOR_NONE, "%s", group_name(group));
		table_cell(table, COLOR_NONE, "%zu", group_size(group));
		table_cell(table, COLOR_NONE, "%zu", added);
	}
	return call->json ? json_stream_end(&stream) : finish_table(table);
}

/* `until` is as in struct group_prefix. */
static void show_member(const struct invocation *call, struct table *table,
			struct json_stream *stream, const char *member, bool added, uint32_t until)
{
	int64_t left = until ? (int64_t)until - time(NULL) : -1;
	char text[DURATION_TEXT_LEN];

	if (until && left < 0)
		left = 0;
	if (call->json) {
		json_stream_add(stream,
				json_pack("{s:s, s:b, s:o?}", "member", member, "added", added,
					  "left_s", until ? json_integer(left) : NULL));
		return;
	}
	table_cell(table, COLOR_NONE, "%s", member);
	table_cell(table, COLOR_NONE, "%s", added ? "added" : "policy");
	table_cell(table, COLOR_NONE, "%s", duration_text(left < 0 ? -1 : left * 1000, text));
}

/* The policy's members in its order, then the others, sorted. */
static enum exit_status show_group(const struct invocation *call, const struct groups *groups,
				   const struct group *group)
{
	static const struct column columns[] = {COLUMN("MEMBER"), COLUMN("FROM"), NUMBERS("LEFT")};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);
	size_t added;
	_cleanup_free_ struct group_prefix *prefixes =
		members_list(&groups->members, group_name(group), &added);
	struct json_stream stream = {};

	if (!table || !prefixes)
		return no_memory();
	for (size_t i = 0; i < group_size(group); i++) {
		_cleanup_free_ char *text = NULL;

		if (group_member_text(group, i, &text) < 0)
			return no_memory();
		show_member(call, table, &stream, text, false, 0);
	}
	qsort(prefixes, added, sizeof(*prefixes), group_prefix_compare);
	for (size_t i = 0; i < added; i++) {
		char text[PREFIX_TEXT_LEN];

		show_member(call, table, &stream,
			    prefix_format(&prefixes[i].address, prefixes[i].bits, text), true,
			    prefixes[i].until);
	}
	return call->json ? json_stream_end(&stream) : finish_table(table);
}

static enum exit_status run_group_show(const struct invocation *call)
{
	_cleanup_(groups_free) struct groups groups = {.members = {.journal = -1}};
	enum exit_status status = read_groups(call, &groups);
	const struct group *group;

	if (status != EXIT_DONE)
		return status;
	group = policy_group(groups.policy, given_argument(call));
	if (!group) {
		complain("there is no group '%s' in the policy in force", given_argument(call));
		return EXIT_INPUT;
	}
	return show_group(call, &groups, group);
}

/* ---- add, del -------------------------------------------------------------------------------- */

static enum exit_status add_given_member(json_t *list, const char *where, const char *text)
{
	const char *wrong = check_prefix(text);

	if (wrong) {
		complain("%s: '%s' %s", where, text, wrong);
		return EXIT_INPUT;
	}
	json_array_append_new(list, json_string(text));
	return EXIT_DONE;
}

/* A line holds one address. '#' begins a comment. */
static enum exit_status add_line(json_t *list, const char *file, unsigned int number, char *line)
{
	char where[PATH_MAX + 16], *word;

	snprintf(where, sizeof(where), "%s:%u", file, number);
	line[strcspn(line, "#\r\n")] = '\0';
	word = line + strspn(line, " \t");
	word[strcspn(word, " \t")] = '\0';
	return word[0] ? add_given_member(list, where, word) : EXIT_DONE;
}

static enum exit_status add_file(json_t *list, const char *file)
{
	bool standard_input = strcmp(file, "-") == 0;
	_cleanup_fclose_ FILE *in =
		standard_input ? fdopen(dup(STDIN_FILENO), "r") : fopen(file, "re");
	enum exit_status status = EXIT_DONE;
	_cleanup_free_ char *line = NULL;
	unsigned int number = 0;
	size_t capacity = 0;

	if (!in) {
		complain("%s: %s", file, strerror(errno));
		return EXIT_INPUT;
	}
	while (status == EXIT_DONE && getline(&line, &capacity, in) >= 0)
		status = add_line(list, standard_input ? "<stdin>" : file, ++number, line);
	if (status == EXIT_DONE && ferror(in)) {
		complain("%s: %s", file, strerror(errno));
		status = EXIT_INPUT;
	}
	return status;
}

/* Collects the members of --file, and the arguments from the n-th on. */
static enum exit_status collect_members(const struct invocation *call, size_t n, json_t *list)
{
	const char *file = given_value(call, "--file");
	enum exit_status status = file ? add_file(list, file) : EXIT_DONE;

	for (size_t i = n; i < call->nr_arguments && status == EXIT_DONE; i++)
		status = add_given_member(list, call->command->name, call->arguments[i]);
	if (status == EXIT_DONE && json_array_size(list) == 0) {
		complain("%s: no address is given; see `dfwctl %s --help`", call->command->name,
			 call->command->name);
		return EXIT_INPUT;
	}
	return status;
}

/* The group that the command changes. `block` and `unblock` have no such argument. */
static const char *changed_group(const struct invocation *call)
{
	return call->command->more.name ? given_argument(call) : POLICY_BLOCKED;
}

static enum exit_status print_members_changed(const struct invocation *call, const json_t *result)
{
	const bool added = json_object_get(result, "added");
	const char *done = added ? "added" : "removed";
	const json_int_t changed = json_number(result, done), now = json_number(result, "members");
	const json_int_t permanent = json_number(result, "permanent");

	if (permanent)
		complain("%s: --for is ignored for %" JSON_INTEGER_FORMAT " permanent member%s; to "
			 "set a time, remove the member first",
			 call->command->name, permanent, plural(permanent));
	if (given(call, "--follow"))
		return EXIT_DONE;
	if (strcmp(changed_group(call), POLICY_BLOCKED) == 0)
		printf("%" JSON_INTEGER_FORMAT " %s, %" JSON_INTEGER_FORMAT " blocked now\n",
		       changed, added ? "blocked" : "unblocked", now);
	else
		printf("group %s: %" JSON_INTEGER_FORMAT " member%s %s, %" JSON_INTEGER_FORMAT
		       " at run time now\n",
		       changed_group(call), changed, plural(changed), done, now);
	return EXIT_DONE;
}

static enum exit_status send_members(const struct invocation *call, json_t *list)
{
	const char *time = given_value(call, "--for");

	return run_operation(call,
			     json_pack("{s:s, s:O, s:o*}", "name", changed_group(call), "members",
				       list, "seconds",
				       time ? json_integer(duration_value_ms(time) / 1000) : NULL),
			     print_members_changed);
}

/* Applies all complete lines of `text` as one change, and returns their length in bytes. An invalid
 * line is reported and skipped. */
static size_t change_lines(const struct invocation *call, char *text, unsigned int *number,
			   enum exit_status *status)
{
	_cleanup_json_ json_t *list = json_array();
	char *line = text, *end;

	while ((end = strchr(line, '\n'))) {
		*end = '\0';
		if (add_line(list, "<stdin>", ++*number, line) != EXIT_DONE)
			*status = EXIT_INPUT;
		line = end + 1;
	}
	if (json_array_size(list) && send_members(call, list) != EXIT_DONE)
		*status = EXIT_FAILED;
	return (size_t)(line - text);
}

/* Lines that arrive while dfwd works wait in the pipe, and form the next change. */
static enum exit_status follow_input(const struct invocation *call)
{
	static char text[1 << 16];
	enum exit_status status = EXIT_DONE;
	unsigned int number = 0;
	size_t used = 0, taken;
	ssize_t got;

	do {
		got = read(STDIN_FILENO, text + used, sizeof(text) - 2 - used);
		if (got < 0) {
			complain("<stdin>: %s", strerror(errno));
			status = EXIT_INPUT;
		}
		/* A NUL would hide the text after it. */
		for (ssize_t i = 0; i < got; i++)
			if (!text[used + (size_t)i])
				text[used + (size_t)i] = '?';
		used += got > 0 ? (size_t)got : 0;
		/* Terminate the last line, or a line too long to be an address. */
		if (got <= 0 && used > 0)
			text[used++] = '\n';
		text[used] = '\0';
		taken = change_lines(call, text, &number, &status);
		used -= taken;
		memmove(text, text + taken, used);
	} while (got > 0);
	return status;
}

static enum exit_status run_group_change(const struct invocation *call)
{
	const size_t first = call->command->more.name ? 1 : 0;
	_cleanup_json_ json_t *list = json_array();

	if (!given(call, "--follow"))
		return collect_members(call, first, list) ?: send_members(call, list);
	if (!given(call, "--file") && call->nr_arguments == first)
		return follow_input(call);
	complain("%s: --follow takes addresses only from the standard input", call->command->name);
	return EXIT_INPUT;
}

#define MEMBER_FILE                                                                     \
	{.name = "--file",                                                              \
	 .argument = "FILE",                                                            \
	 .help = "read the addresses from a file, one a line; - is the standard input", \
	 .check = check_file,                                                           \
	 .completion = COMPLETE_FILE}

#define MEMBER_OPTIONS                                                                             \
	MEMBER_FILE,                                                                               \
		{.name = "--follow",                                                               \
		 .help = "read the standard input until it ends, and apply lines as they "         \
			 "come"},                                                                  \
		{.name = "--host",                                                                 \
		 .argument = "HOST",                                                               \
		 .help = "only on that host of the cluster",                                       \
		 .check = check_vport},                                                            \
	{                                                                                          \
		.name = "--everywhere", .help = "on all hosts, which is the default", .rare = true \
	}

static const struct option_spec group_options[] = {MEMBER_OPTIONS};

static const struct option_spec group_add_options[] = {
	MEMBER_OPTIONS,
	{.name = "--for",
	 .argument = "DURATION",
	 .help = "remove the addresses after this time (10m, 2h); adding them again restarts the "
		 "time, but a permanent member stays permanent",
	 .check = check_duration},
};

#define GROUP_ARGUMENT                            \
	{.name = "GROUP",                         \
	 .help = "name of a group of the policy", \
	 .check = check_group,                    \
	 .completion = COMPLETE_GROUP}

#define MEMBER_ARGUMENTS(described) \
	{.name = "ADDRESS",         \
	 .help = described,         \
	 .check = check_prefix,     \
	 .optional = true,          \
	 .repeats = true}

static const struct field_spec group_fields[] = {
	{"name", "name of the group"},
	{"policy", "members that the policy names"},
	{"added", "members that `group add` has added"},
};

static const struct field_spec member_fields[] = {
	{"member", "an address, a prefix, or another member in the policy's language"},
	{"added", "true: `group add` added it; false: the policy names it"},
	{"left_s", "seconds until it expires; null: it stays"},
};

const struct command group_list_command = {
	.name = "group list",
	.help = "the groups of the policy in force",
	.details = "POLICY counts the members that the policy names, ADDED the addresses and "
		   "prefixes that `group add` has added.",
	.json = "An array of objects, in the order of the policy:",
	FIELDS(group_fields),
	.run = run_group_list,
};

const struct command group_show_command = {
	.name = "group show",
	.argument = GROUP_ARGUMENT,
	.help = "the members of a group",
	.json = "An array of objects:",
	FIELDS(member_fields),
	.run = run_group_show,
};

const struct command group_add_command = {
	.name = "group add",
	.argument = GROUP_ARGUMENT,
	.more = MEMBER_ARGUMENTS("an address or a prefix"),
	OPTIONS(group_add_options),
	.help = "add addresses to a group",
	.details =
		"The change is in force when the command returns. Existing flows are decided "
		"again on their next packet. No packet sees half a change of an address. The "
		"addresses stay in the group when a new policy has a group of that name, and "
		"when dfwd starts again.\n"
		"Each host keeps its own list. A host that is away is named, and the exit status "
		"is 4: repeat the command when that host is back, and for a new host. Addresses "
		"that all hosts must have at all times belong in the policy.",
	.if_open = IF_OPEN_WARNS,
	.operation = "group-add",
	.run = run_group_change,
};

const struct command group_del_command = {
	.name = "group del",
	.argument = GROUP_ARGUMENT,
	.more = MEMBER_ARGUMENTS("an address or a prefix, as `group show` has it"),
	OPTIONS(group_options),
	.help = "remove addresses from a group",
	.details = "Only addresses of `group add` can be removed. To remove a member that the "
		   "policy names, change the policy.",
	.if_open = IF_OPEN_WARNS,
	.operation = "group-del",
	.run = run_group_change,
};

const struct command block_command = {
	.name = "block",
	.argument = MEMBER_ARGUMENTS("an address or a prefix"),
	OPTIONS(group_add_options),
	.help = "drop all packets from or to an address",
	.details = "A block comes before all rules, and stays when the policy changes. Living "
		   "connections end, too. Addresses in `management` of dfwd's configuration still "
		   "reach vports. `group show dfw-blocked` lists the blocked addresses. For "
		   "fail2ban there is an action in /usr/share/dfw/fail2ban.\n"
		   "In a cluster the command blocks on all hosts, as `group add` does. Other hosts "
		   "obey only a host that is an operator, so that an intruder on one host cannot "
		   "block addresses for all. Any other host blocks for its own vports, names the "
		   "hosts "
		   "that refused, and exits with 4; with --local it asks none of them.\n"
		   "Each run takes some milliseconds. To block hundreds of addresses a second, "
		   "write them to one `block --follow`.",
	.if_open = IF_OPEN_WARNS,
	.operation = "group-add",
	.run = run_group_change,
};

const struct command unblock_command = {
	.name = "unblock",
	.argument = MEMBER_ARGUMENTS("an address or a prefix, as it was blocked"),
	OPTIONS(group_options),
	.help = "undo `block`",
	.details = "It is not an error if the address is not blocked.",
	.operation = "group-del",
	.run = run_group_change,
};
