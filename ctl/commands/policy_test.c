// SPDX-License-Identifier: GPL-2.0
/* The commands for a pipeline: `policy test`, `trace --policy` and `policy fmt`. */
#include <sys/stat.h>

#include "common/base/addr.h"
#include "ctl/cli/client.h"
#include "ctl/cli/input.h"
#include "ctl/cli/output.h"
#include "common/base/file.h"
#include "ops/policy/assertions.h"
#include "ctl/commands/policy.h"
#include "policy/edit/format.h"

static enum exit_status test_policy(const struct invocation *call, struct arena *arena,
				    const char *policy, const char *traffic,
				    struct assertion_result_list *results)
{
	struct policy_test_arguments arguments = {.traffic = traffic};
	enum exit_status status =
		choose_policy(arena, string_or(policy, "active"), &arguments.policy);

	if (status == EXIT_DONE)
		status = read_given_vports(call, arena, &arguments.vports);
	if (status != EXIT_DONE)
		return status;
	status = command_invoke(policy_test, call, arena, &arguments, results);
	offer_offline_analysis(call, status);
	return status;
}

static enum exit_status run_policy_test(const struct invocation *call)
{
	_cleanup_arena_ struct arena arena = {};
	struct assertion_result_list results;
	enum exit_status status = test_policy(call, &arena, given_argument(call), NULL, &results);

	if (status != EXIT_DONE)
		return status;
	if (call->json)
		status = print_json(record_encode(assertion_result_list, &results));
	else if (!results.nr)
		puts("the policy has no assertions");
	list_for_each (result, &results) {
		if (!call->json)
			puts(assertion_result_text(&arena, result));
		if (result->outcome == ASSERTION_UNPROVEN && !given(call, "--strict"))
			continue;
		if (result->outcome != ASSERTION_HOLDS)
			status = EXIT_FAILED;
	}
	return status;
}

static const struct option_spec policy_test_options[] = {
	VPORTS_OPTIONS,
	{.name = "--strict", .help = "also exit with 1 if an assertion is unproven"},
};

const struct command policy_test_command = {
	.name = "policy test",
	.argument =
		{.name = "POLICY",
		 .help = "a file, the number of a generation, or \"active\" (the active policy)",
		 .check = check_policy,
		 .completion = COMPLETE_FILE,
		 .optional = true},
	OPTIONS(policy_test_options),
	.details = "Exits with 1 if one is broken, empty or cannot be checked; see ASSERTIONS in "
		   "dfw-policy(5). With a file and --vports, it leaves out the parts of tenants "
		   "and followers, and run-time members.",
	.operation = "policy-test",
	.run = run_policy_test,
};

/* Returns an end of `trace` in the policy language. */
static const char *operand_of_end(struct arena *arena, const char *end)
{
	struct dfw_addr address;

	if (strncmp(end, "group ", strlen("group ")) == 0)
		return end + strlen("group ");
	if (strpbrk(end, " /") || streq(end, "any") || addr_parse(end, &address) == 0)
		return end;
	return arena_printf(arena, "vport %s", end);
}

enum exit_status trace_by_policy(const struct invocation *call, const char *service)
{
	static const char *const refused[] = {"--pcap", "--flags", "--query", "--size",
					      "--network"};
	const char *from = given_value(call, "--from"), *to = given_value(call, "--to"), *traffic;
	_cleanup_arena_ struct arena arena = {};
	struct assertion_result_list results;
	enum exit_status status;

	for (size_t i = 0; i < ARRAY_SIZE(refused); i++)
		if (given(call, refused[i]))
			return input_error("trace: %s does not work with --policy", refused[i]);
	if (!from || !to || !service)
		return input_error("trace: --from, --to and a service are needed");
	traffic = arena_printf(&arena, "from %s to %s service %s", operand_of_end(&arena, from),
			       operand_of_end(&arena, to), service);
	status = test_policy(call, &arena, given_value(call, "--policy"), traffic, &results);
	if (status != EXIT_DONE)
		return status;
	if (results.nr < 2 || results.items[results.nr - 1].outcome == ASSERTION_EMPTY)
		return input_error("trace: no vport sends or receives a packet %s", traffic);
	results = (struct assertion_result_list){&results.items[results.nr - 2], .nr = 2};
	if (!results.items[0].packet && !results.items[1].packet &&
	    results.items[1].outcome == ASSERTION_UNPROVEN)
		return input_error("trace: %s", results.items[1].text);
	list_for_each (result, &results) {
		if (result->outcome == ASSERTION_UNKNOWN)
			return command_error("trace: %s", result->text);
		if (result->packet && !call->json)
			puts(result->text);
	}
	if (call->json)
		status = print_json(record_encode(assertion_result_list, &results));
	if (results.items[1].packet && given(call, "--exit-code"))
		return EXIT_FAILED;
	return status;
}

/* ---- policy fmt ------------------------------------------------------------------------------ */

#define FORMATTED_FILES_FIELDS(F) \
	F(string_list, changed, VIEWER, "the files that had another layout")
COMMAND_RESULT_DECLARE(formatted_files, FORMATTED_FILES_FIELDS);
RECORD_DEFINE(formatted_files, FORMATTED_FILES_FIELDS);

/* Replaces a file's content, but keeps its mode, its owner and a symbolic link to it. */
static int rewrite_file(const char *file, const char *text)
{
	_cleanup_prepared_ struct prepared_file prepared = {};
	_cleanup_free_ char *path = realpath(file, NULL);
	struct stat old;
	int r;

	if (!path || stat(path, &old) < 0)
		return -errno;
	r = file_prepare(path, text, strlen(text), &prepared);
	if (r < 0)
		return r;
	if (chmod(prepared.temporary, old.st_mode & 0777) < 0 ||
	    (lchown(prepared.temporary, old.st_uid, old.st_gid) < 0 && errno != EPERM))
		return -errno;
	return file_commit(&prepared);
}

static enum exit_status format_file(const struct invocation *call, struct arena *arena,
				    const char *file, struct string_list *changed)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_policy_ struct policy *policy = NULL;
	_cleanup_free_ char *text = NULL;
	const struct syntax_file *syntax;
	const char *formatted;
	size_t bytes;
	int r = 0;

	if (input_read(file, POLICY_MAX_BYTES, &text, &bytes) != EXIT_DONE)
		return EXIT_INPUT;
	if (file_nul_line(text, bytes) || policy_text_is_json(text))
		return input_error("%s: only the text form of a policy can be formatted", file);
	if (policy_parse_fragment(file, text, &policy, &syntax, &errors) < 0) {
		print_policy_errors(&errors, call->json);
		return EXIT_INPUT;
	}
	formatted = policy_format(arena, syntax);
	if (streq(file, "-") && !given(call, "--check")) {
		fputs(formatted, stdout);
	} else if (!streq(formatted, text)) {
		if (!given(call, "--check"))
			r = rewrite_file(file, formatted);
		if (r < 0)
			return command_error("%s: %s", file, strerror(-r));
		*list_push(arena, changed) = file;
		if (!call->json)
			puts(file);
	}
	return EXIT_DONE;
}

static enum exit_status run_policy_fmt(const struct invocation *call)
{
	_cleanup_arena_ struct arena arena = {};
	enum exit_status status = EXIT_DONE;
	struct string_list changed = {};

	for (size_t i = 0; i < call->nr_arguments && status == EXIT_DONE; i++)
		status = format_file(call, &arena, call->arguments[i], &changed);
	if (status == EXIT_DONE && call->json)
		status = print_record(formatted_files, changed);
	if (status == EXIT_DONE && changed.nr && given(call, "--check"))
		return EXIT_FAILED;
	return status;
}

static const struct option_spec policy_fmt_options[] = {
	{.name = "--check", .help = "change nothing, and exit with 1 if a file would change"}};

const struct command policy_fmt_command = {
	.name = "policy fmt",
	.argument = {.name = "FILE",
		     .help = "a policy; - formats the standard input to the standard output",
		     .check = check_file,
		     .completion = COMPLETE_FILE,
		     .repeats = true},
	OPTIONS(policy_fmt_options),
	.help = "give policy files the standard layout",
	.details = "Rewrites the files, but not their includes. Comments and line breaks stay.",
	.signature = signature_of_formatted_files,
	.anywhere = true,
	.run = run_policy_fmt,
};
