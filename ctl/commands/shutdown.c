// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>

#include "ctl/cli/client.h"
#include "json.h"
#include "ctl/cli/output.h"
#include "api/pins/view.h"
#include "options.h"

#define POLL_MS 100
#define GONE_MS 30000

/* Waits until the lock is free, and after a detach until the pins are gone. */
static enum exit_status wait_gone(const char *instance, bool detach)
{
	char path[PATH_MAX];

	for (long waited = 0; dfwd_running(instance) == 1; waited += POLL_MS) {
		if (waited >= GONE_MS) {
			complain("dfwd of instance '%s' still runs after %d s", instance,
				 GONE_MS / 1000);
			return EXIT_FAILED;
		}
		sleep_ms(POLL_MS);
	}
	if (detach && access(pin_path(instance, NULL, path), F_OK) == 0) {
		complain("dfwd has ended, but left pins under %s", path);
		return EXIT_FAILED;
	}
	return EXIT_DONE;
}

#define REAPED_MS 5000 /* dfwd's parent may never reap it */

/* 0: dfwd does not answer. */
static pid_t ask_pid(const char *instance)
{
	_cleanup_json_ json_t *reply = NULL;

	if (client_request(instance, "status", NULL, &reply) < 0)
		return 0;
	return (pid_t)json_number(json_object_get(reply, "result"), "pid");
}

/* Until systemd has reaped the process, `systemctl start dfwd` would do nothing. */
static void wait_reaped(pid_t pid)
{
	for (long waited = 0; pid > 0 && kill(pid, 0) == 0 && waited < REAPED_MS; waited += 10)
		sleep_ms(10);
}

static enum exit_status run_shutdown(const struct invocation *call)
{
	bool detach = given(call, "--detach");
	pid_t pid = ask_pid(call->instance);
	_cleanup_json_ json_t *reply = NULL;
	enum exit_status status;
	int r = client_request(call->instance, "shutdown", json_pack("{s:b}", "detach", detach),
			       &reply);

	/* dfwd may exit before its answer arrives. wait_gone() checks the outcome. */
	if (r < 0 && r != -ECONNRESET)
		return client_failed(call->instance, "shutdown", r);
	if (reply && json_number(reply, "status") != EXIT_DONE) {
		const char *error = json_text(reply, "error");

		complain("shutdown: %s", error ? error : "failed, and dfwd gave no reason");
		return EXIT_FAILED;
	}
	status = wait_gone(call->instance, detach);
	if (status != EXIT_DONE)
		return status;
	wait_reaped(pid);
	if (call->json)
		return print_json(json_pack("{s:b}", "detached", detach));
	puts(detach ? "dfwd has ended; nothing is enforced any more"
		    : "dfwd has ended; the kernel goes on enforcing");
	return EXIT_DONE;
}

static const struct option_spec shutdown_options[] = {
	{.name = "--detach",
	 .help = "remove everything from the kernel: nothing is filtered any more"},
};

static const struct field_spec shutdown_fields[] = {
	{"detached", "true: nothing is enforced any more"},
};

const struct command shutdown_command = {
	.name = "shutdown",
	OPTIONS(shutdown_options),
	.help = "end dfwd; enforcement goes on",
	.details = "Returns when dfwd has ended. With --detach everything is taken out of the "
		   "kernel: flows are lost, and nothing is filtered any more. Since Linux 6.6 "
		   "that takes about 30 ms a device, because the kernel removes one link at a "
		   "time. dfwctl waits until dfwd has finished.",
	.json = "An object:",
	FIELDS(shutdown_fields),
	.run = run_shutdown,
};
