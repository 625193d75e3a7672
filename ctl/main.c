// SPDX-License-Identifier: GPL-2.0
/* dfwctl: parses the command line, runs the command, and sets the exit status. */
#include <limits.h>

#include <bpf/libbpf.h>
#include <sodium.h>

#include "common/base/clock.h"
#include "libdfw/control/audit_log.h"
#include "ops/audit/audit.h"
#include "ops/rpc/instance.h"
#include "ctl/cli/client.h"
#include "ctl/cli/command.h"
#include "ctl/cli/error_output.h"
#include "ctl/cli/output.h"
#include "ctl/commands/vports/vport.h"
#include "common/base/json.h"
#include "common/system/sandbox.h"
#include "libdfw/model/policy/parsed_policy.h"
#include "libdfw/control/request.h"

/* Fails if the output could not be written, for example to a full disk. */
static enum exit_status flush_output(enum exit_status status)
{
	if (fflush(stdout) == 0 && !ferror(stdout))
		return status;
	print_error("cannot write the output: %s", strerror(errno));
	if (status == EXIT_DONE)
		return EXIT_FAILED;
	return status;
}

/* Records the command line in the audit log. It has no secrets, which are only passed in files. */
static void audit_command_line(const struct invocation *call, enum exit_status status)
{
	_cleanup_json_ json_t *words = json_object(), *messages = error_output_json(status);
	const struct rpc_request request = {.arguments = words, .by = audit_user(NULL)};
	const struct rpc_reply reply = {.status = (enum dfw_status)status,
					.error = json_text(messages, "error")};
	struct force force = {forced_checks(call)};
	_cleanup_audit_ struct audited_request audited = {};
	char name[32], path[PATH_MAX];

	if (access(state_path(call->instance, NULL, path), W_OK) < 0)
		return;
	json_object_set_new(words, "argument", json_string(given_argument(call)));
	for (size_t i = 0; i < call->nr_options; i++)
		json_object_set_new(words, call->options[i].spec->name + 2,
				    call->options[i].value ? json_string(call->options[i].value)
							   : json_true());
	if (__builtin_popcount(force.checks) > 1)
		force = given_force(call);
	if (force.checks)
		json_object_set_new(words, "force", record_encode(force, &force));
	snprintf(name, sizeof(name), "%s",
		 command_is_folded(call->command) ? call->command->operation : call->command->name);
	if (strchr(name, ' '))
		*strchr(name, ' ') = '-';
	audited = audit_begin(name, &request);
	if (audit_end(&audited, &reply))
		audit_submit(call->instance, &audited.entry);
}

static int run_invocation(void *data)
{
	const struct invocation *call = data;
	enum exit_status status;
	char path[PATH_MAX];

	for (size_t i = 0; i < call->nr_options; i++) {
		const char *name = call->options[i].spec->name;

		if (strcmp(name, "--help") == 0)
			return print_usage(call);
		if (strcmp(name, "--version") == 0)
			return run_version(call);
		if (strcmp(name, "--man") == 0)
			return print_man_page();
		if (strcmp(name, "--schema") == 0)
			return print_schema();
		if (strcmp(name, "--syntax") == 0)
			return print_syntax(call->options[i].value);
	}
	if (completion_script(call)) {
		fputs(completion_script(call), stdout);
		return EXIT_DONE;
	}
	if (given(call, "--csv") && call->json)
		return input_error("--csv and --json are mutually exclusive");
	status = remote_api_begin(call);
	if (status == EXIT_DONE && given(call, "--csv"))
		status = table_begin_csv();
	if (status != EXIT_DONE)
		return status;
	parsed_policy_use(run_path(call->instance, PARSED_POLICY_FILE, path));
	/* dfwctl normally parses policies in its own process. `status` and `quota` use a sandboxed
	 * child, because dfw-export runs them unattended, and they parse the untrusted policies of
	 * all tenants. */
	if (streq(call->command->operation, "status"))
		sandbox_bypass(false);
	if (streq(call->command->operation, "quota")) {
		sandbox_bypass(false);
		sandbox_reuse(true);
	}
	if (call->command->print)
		status = run_operation(call, given_arguments(call, call->command->operation),
				       call->command->print);
	else
		status = call->command->run(call);
	if (call->command->audited && !remote_api_in_use())
		audit_command_line(call, status);
	if (status != EXIT_DONE)
		return status;
	return tell_open_vports(call);
}

static enum exit_status try_invocation(struct invocation *call)
{
	const int r = arena_try(run_invocation, call);

	if (r >= 0)
		return (enum exit_status)r;
	if (call->command && call->command->audited && !remote_api_in_use())
		audit_command_line(call, EXIT_FAILED);
	return no_memory();
}

int main(int argc, char **argv)
{
	struct invocation call;
	enum exit_status status;

	sandbox_init(argv);
	clock_init();
	sandbox_bypass(true);
	commands_register();
	libbpf_set_print(NULL); /* dfwctl reports errors of pins and maps itself */
	if (argc > 1 && getenv("DFWCTL_COMPLETE") && sodium_init() >= 0)
		return flush_output(print_completions(argc, argv));
	status = parse_command_line(argc, argv, &call);
	if (sodium_init() < 0)
		status = command_error("libsodium does not work on this machine");
	if (status == EXIT_DONE)
		status = try_invocation(&call);
	if (status != EXIT_DONE && call.json)
		print_failure(status);
	if (status == EXIT_DONE && answer_was_incomplete())
		status = EXIT_INCOMPLETE;
	sandbox_reuse(false);
	remote_api_end();
	invocation_free(&call);
	error_output_free();
	return flush_output(status);
}
