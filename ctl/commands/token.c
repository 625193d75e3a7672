// SPDX-License-Identifier: GPL-2.0
/* token add, token list, token revoke */
#include "ctl/cli/client.h"
#include "ctl/cli/columns.h"
#include "ctl/cli/options.h"

static enum exit_status print_new_token(const struct invocation *call, const json_t *result)
{
	const json_t *note;
	size_t i;

	(void)call;
	json_array_foreach (json_object_get(result, "notes"), i, note)
		complain("note: %s", json_string_value(note) ?: "?");
	if (json_text(result, "token"))
		printf("%s\n", json_text(result, "token"));
	else
		printf("%s may log in as %s until %s\n", json_text_or(result, "name", "?"),
		       json_text_or(result, "role", "?"), json_text_or(result, "expires", "?"));
	return EXIT_DONE;
}

static const struct option_spec token_options[] = {
	TEXT_OPTION("--role", "ROLE", "viewer, editor, operator or proxy", .required = true),
	TEXT_OPTION("--tier", "TIER", "an editor's tier", .key = "tiers", .repeats = true),
	VALUE_OPTION("--network", "NAME", check_network_name,
		     "an editor's network, or address space", .key = "networks", .repeats = true),
	DURATION_OPTION("--for", "TIME", "it expires after this time (90d)"),
	TEXT_OPTION("--certificate", "SHA256",
		    "no secret: log in by the client certificate with this fingerprint"),
	{.name = "--sso", .help = "no secret: log in by a proxy that names the user"},
};

const struct command token_add_command = {
	.name = "token add",
	.argument = {.name = "NAME", .help = "the user, or a program", .check = check_utf8},
	OPTIONS(token_options),
	.details =
		"It prints the token, which holds on all hosts. dfw keeps only its hash. A name "
		"may have several tokens.\n"
		"A viewer reads everything but tokens and the bytes of packets. An operator calls "
		"every operation. A proxy only names users that have --sso.\n"
		"An editor changes the rules of the named tiers, and of the tiers that are "
		"confined "
		"to the named networks. An editor sees only these tiers, the vports that they are "
		"confined to, and the vports in these networks. Groups, services and keys of tags "
		"whose names begin with \"TIER-\" are the editor's, unless the rest of the policy "
		"uses them. Every editor may use the groups and services that begin with "
		"\"shared-\".",
	.operation = "token-add",
	.print = print_new_token,
};

static void cell_names(struct table *table, const json_t *row, const char *key)
{
	char text[256] = "";
	const json_t *name;
	size_t i, used = 0;

	json_array_foreach (json_object_get(row, key), i, name)
		if (used < sizeof(text))
			used += (size_t)snprintf(text + used, sizeof(text) - used, "%s%s",
						 i ? "," : "", json_string_value(name) ?: "?");
	table_cell(table, COLOR_NONE, "%s%s", used ? text : "-", used < sizeof(text) ? "" : "...");
}

static enum exit_status print_tokens(const struct invocation *call, const json_t *tokens)
{
	static const struct json_column columns[] = {
		LEFT_COLUMN("NAME", "name", cell_bold),
		TEXT_COLUMN("ID", "id"),
		TEXT_COLUMN("ROLE", "role"),
		LEFT_COLUMN("TIERS", "tiers", cell_names),
		LEFT_COLUMN("NETWORKS", "networks", cell_names),
		TEXT_COLUMN("LOGIN", "login"),
		TEXT_COLUMN("EXPIRES", "expires"),
		TEXT_COLUMN("STATE", "state"),
		{},
	};

	return print_rows_of(call, columns, tokens);
}

const struct command token_list_command = {
	.name = "token list",
	.details = "Tokens that are expired or void are listed until the next one is added.",
	.operation = "token-list",
	.print = print_tokens,
};

static enum exit_status print_revoked_tokens(const struct invocation *call, const json_t *result)
{
	const json_t *id;
	size_t i;

	(void)call;
	json_array_foreach (json_object_get(result, "revoked"), i, id)
		printf("token %s: revoked\n", json_string_value(id) ?: "?");
	return EXIT_DONE;
}

const struct command token_revoke_command = {
	.name = "token revoke",
	.argument = {.name = "NAME|ID",
		     .help = "a user, for all of their tokens; or one token",
		     .check = check_utf8},
	.details = "It waits until all hosts refuse the token, and names those that do not yet. "
		   "They learn it from the cluster's history.",
	.operation = "token-revoke",
	.print = print_revoked_tokens,
};
