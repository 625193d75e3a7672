// SPDX-License-Identifier: GPL-2.0
#include <limits.h>

#include "ctl/cli/client.h"
#include "ctl/cli/options.h"

/* dfw-export serves the page. Its package installs it in the same folder as dfwctl. */
static enum exit_status run_web(const struct invocation *call)
{
	const char *address = given_argument(call);
	char path[PATH_MAX];
	ssize_t length = readlink("/proc/self/exe", path, sizeof(path) - sizeof("dfw-export"));

	if (length < 0)
		length = 0;
	path[length] = '\0';
	strcpy(strrchr(path, '/') ? strrchr(path, '/') + 1 : path, "dfw-export");
	execl(path, "dfw-export", "-i", call->instance, "web", address, (char *)NULL);
	return complain_failure("web: %s: %s; it is in the package dfw-export", path,
				strerror(errno));
}

const struct command web_command = {
	.name = "web",
	.argument = {.name = "ADDRESS",
		     .help = "a loopback address and a port (127.0.0.1:9480)",
		     .optional = true},
	.help = "serve a page that shows the firewall, until interrupted",
	.details = "The page shows hosts, groups and vports, flows and drops between them, and "
		   "traces packets. It changes nothing. See dfw-export(8), whose package it needs.",
	.run = run_web,
};
