// SPDX-License-Identifier: GPL-2.0
/* The operation shutdown: ends dfwd, and waits until it has gone. */
#include <limits.h>
#include <signal.h>

#include "libdfw/control/request.h"
#include "libdfw/pins/view.h"
#include "ops/rpc/instance.h"
#include "ops/status/status_records.h"

#define POLL_MS	  10
#define GONE_MS	  30000
#define REAPED_MS 5000 /* timeout for dfwd's parent to reap it, which may never happen */

const struct operation operation_dfwd_exit = {
	.name = "dfwd-exit",
	.signature = signature_of_dfwd_exit,
	.audited_as = "shutdown",
	.writes = true,
	.allowed_hosts = OPERATOR_HOST,
	.runner = IN_DFWD,
};

/* Waits until the process `pid` is gone. With `detach`, checks that no pinned BPF objects
 * remain. */
static int wait_for_exit(const char *instance, pid_t pid, bool detach)
{
	char path[PATH_MAX];

	for (long waited = 0; daemon_running(instance, DFWD) == 1; waited += POLL_MS) {
		if (waited >= GONE_MS)
			return fail(-EIO, "dfwd of instance '%s' still runs after %d s", instance,
				    GONE_MS / 1000);
		sleep_ms(POLL_MS);
	}
	if (detach && access(pin_path(instance, NULL, path), F_OK) == 0)
		return fail(-EIO, "dfwd has ended, but left pins under %s", path);
	/* Until systemd has reaped the process, `systemctl start dfwd` would do nothing. */
	for (long waited = 0; pid > 0 && kill(pid, 0) == 0 && waited < REAPED_MS; waited += POLL_MS)
		sleep_ms(POLL_MS);
	return 0;
}

/* Ends dfwd, and waits for its exit if it is this host's. */
static int shut_down(const struct dfw_context *context, struct arena *arena,
		     const struct shutdown_arguments *arguments, struct shutdown_result *result)
{
	const bool detach = arguments->detach;
	_cleanup_free_ char *name = own_host_name(context->instance);
	const bool here = !context->host || (name && strcmp(name, context->host) == 0);
	const pid_t pid = daemon_pid(context->instance, DFWD);
	int r = operation_invoke(dfwd_exit, context, arena, arguments, &(struct empty){});

	if (here && detach && r == -ECONNREFUSED)
		return fail(r, "%s; `dfwd -i %s --detach` ends the enforcement without it",
			    failure_text(r), context->instance);
	/* dfwd may exit before its answer arrives. */
	if (here && (r == 0 || r == -ECONNRESET)) {
		json_object_del(context->reply, "daemon");
		r = wait_for_exit(context->instance, pid, detach);
	}
	result->detached = detach;
	return r;
}
OPERATION_RUNS(shutdown, shut_down);

const struct operation operation_shutdown = {
	.name = "shutdown",
	.help = "end dfwd",
	.signature = signature_of_shutdown,
	.writes = true,
	.run = stub_shutdown,
};
