// SPDX-License-Identifier: GPL-2.0
/* Writes the file of libvirt's hook, and finds out beforehand whether libvirtd could run it. */
#include <sys/stat.h>
#include <sys/xattr.h>

#include "ops/status/selinux.h"
#include "common/base/file.h"
#include "common/base/log.h"
#include "common/system/broker.h"
#include "common/system/tool.h"
#include "follow/libvirt/hook_trial.h"

#define LABEL_ATTRIBUTE "security.selinux"
#define LABEL_BYTES	256
/* A type of the base policy, so that the hook outlasts dfw's module. */
#define HOOK_TYPE  ":bin_t:"
#define HOOK_LABEL "system_u:object_r" HOOK_TYPE "s0"

/* Calls the hook beside it as libvirtd does, through pipes. */
static const char caller_text[] =
	"#!/bin/sh\n"
	"for call in reconnect trial; do\n"
	"    said=$(echo | \"${0%/*}/hook\" - $call begin - 2>&1) && continue\n"
	"    echo \"$said\"\n"
	"    exit 1\n"
	"done\n";

/* The file has its label and mode before its name, since libvirt skips a hook that is not
 * executable, and fails on one that it may not run. `label` may be NULL. */
static int write_executable(const char *path, const char *text, const char *label)
{
	_cleanup_prepared_ struct prepared_file file = {};
	const int r = file_prepare(path, text, strlen(text), &file);

	if (r < 0)
		return r;
	if (label && setxattr(file.temporary, LABEL_ATTRIBUTE, label, strlen(label) + 1, 0) < 0)
		return -errno;
	if (chmod(file.temporary, 0755) < 0)
		return -errno;
	return file_commit(&file);
}

int hook_file_write(const char *path, const char *text)
{
	if (selinux_current_mode() == SELINUX_DISABLED)
		return write_executable(path, text, NULL);
	return write_executable(path, text, HOOK_LABEL);
}

bool hook_file_has_label(const char *path)
{
	_cleanup_close_ int fd = broker_open(path, 0);
	char label[LABEL_BYTES] = "";

	return fd >= 0 && fgetxattr(fd, LABEL_ATTRIBUTE, label, sizeof(label) - 1) > 0 &&
	       strstr(label, HOOK_TYPE);
}

/* The labels are restored in any case, since a daemon may have made its folders without them. */
static int prepare_selinux(struct arena *arena, const char *scripts)
{
	const char *module = arena_printf(arena, "%s/../selinux/module", scripts);
	const bool is_loaded = selinux_has_module();

	if (!is_loaded)
		puts("Loading the SELinux module dfw.");
	fflush(stdout);
	if (tool_run(WORDS(module, is_loaded ? "label" : "load"), -1, STDERR_FILENO) != 0 ||
	    !selinux_has_module())
		return fail(-EOPNOTSUPP, "SELinux is on, and its module dfw cannot be loaded");
	return 0;
}

/* systemd starts a file that has the label of `daemon` in the same domain as the daemon. So the
 * policy needs no rule for the trial's sake. */
static int try_as_daemon(struct arena *arena, const char *folder, const char *daemon)
{
	const char *caller = arena_printf(arena, "%s/caller", folder);
	char label[LABEL_BYTES] = "";
	int r;

	if (getxattr(daemon, LABEL_ATTRIBUTE, label, sizeof(label) - 1) < 0)
		r = -errno;
	else
		r = write_executable(caller, caller_text, label);
	if (r < 0)
		return fail(-EOPNOTSUPP, "the hook cannot be tried as %s: %s", daemon,
			    strerror(-r));
	if (tool_run(WORDS("systemd-run", "--quiet", "--wait", "--collect",
			   "--property=SyslogIdentifier=dfw-hook", caller),
		     -1, -1) != 0)
		return fail(-EOPNOTSUPP,
			    "the hook fails in the SELinux domain of %s: see `journalctl -t "
			    "dfw-hook` and `dfwctl doctor`",
			    daemon);
	return 0;
}

static int try_under_selinux(struct arena *arena, const char *folder)
{
	static const char *const daemons[] = {"/usr/sbin/libvirtd", "/usr/sbin/virtqemud"};
	bool any = false;

	for (size_t i = 0; i < ARRAY_SIZE(daemons); i++) {
		int r;

		if (access(daemons[i], F_OK) < 0)
			continue;
		any = true;
		r = try_as_daemon(arena, folder, daemons[i]);
		if (r < 0)
			return r;
	}
	if (!any)
		return fail(-EOPNOTSUPP, "neither libvirtd nor virtqemud is in /usr/sbin");
	return 0;
}

static int try_in(struct arena *arena, const char *folder, const char *text)
{
	const char *hook = arena_printf(arena, "%s/hook", folder);
	const int r = hook_file_write(hook, text);

	if (r < 0)
		return fail(-EOPNOTSUPP, "%s cannot be written: %s", hook, strerror(-r));
	if (selinux_current_mode() != SELINUX_DISABLED)
		return try_under_selinux(arena, folder);
	if (tool_run(WORDS(hook, "-", "reconnect", "begin", "-"), -1, -1) != 0)
		return fail(-EOPNOTSUPP, "%s cannot be run: is its file system mounted noexec?",
			    hook);
	return 0;
}

int hook_trial(const char *etc, const char *scripts, const char *text)
{
	_cleanup_arena_ struct arena arena = {};
	const char *folder = arena_printf(&arena, "%s/dfw-trial.%d", etc, getpid());
	int r = 0;

	if (selinux_current_mode() != SELINUX_DISABLED)
		r = prepare_selinux(&arena, scripts);
	if (r < 0)
		return r;
	r = directory_make(folder, 0700);
	if (r < 0)
		return fail(-EOPNOTSUPP, "the hook cannot be tried in %s: %s", etc, strerror(-r));
	r = try_in(&arena, folder, text);
	directory_remove(folder);
	return r;
}
