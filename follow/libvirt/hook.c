// SPDX-License-Identifier: GPL-2.0
/* Recognises, installs and removes dfw's hook among those of libvirt's QEMU driver. */
#include <sys/stat.h>

#include <dfw/maps.h>

#include "ops/status/selinux.h"
#include "ops/vports/hook_scripts.h"
#include "common/base/file.h"
#include "follow/libvirt/hook.h"
#include "follow/libvirt/hook_trial.h"

#define WRAPPER_TITLE "# Runs dfw's hook, unless dfw has been uninstalled.\n"
/* env lets SELinux change to the script's domain, and AppArmor leave libvirtd's profile. The test
 * is for the folder, since the script must not be skipped if it is lost or unreadable. */
#define WRAPPER_END                                                                                \
	"# If any other call failed, libvirtd would destroy a running guest.\n"                    \
	"case $2 in prepare | start | migrate | restore | release | trial) ;; *) exit 0 ;; esac\n" \
	"[ ! -d \"${hook%/*}\" ] || exec /usr/bin/env \"$hook\" \"$@\"\n"
#define WRAPPER_END_OF_0_7 "[ ! -e \"$hook\" ] || exec " HOOK_SCRIPTS_PYTHON " \"$hook\" \"$@\"\n"

/* ---- Recognising ----------------------------------------------------------------------------- */

static bool mentions(const struct platform_file *file, const char *words)
{
	return file->text && strstr(file->text, words);
}

static bool is_script(const struct platform_file *file)
{
	return mentions(file, "import dfw_hooks");
}

bool libvirt_hook_runs_dfw(const struct platform_file *file)
{
	return is_script(file) || (mentions(file, "dfw") && mentions(file, "hooks/libvirt"));
}

const char *libvirt_hook_find_link(const struct platform_files *hooks)
{
	struct stat status;

	dict_for_each (file, &hooks->by_path)
		if (is_script(file) && lstat(dict_key(file), &status) == 0 &&
		    S_ISLNK(status.st_mode))
			return dict_key(file);
	return NULL;
}

bool libvirt_hook_is_forbidden(const char *path)
{
	return selinux_current_mode() == SELINUX_ENFORCING && !hook_file_has_label(path);
}

/* ---- The wrapper ----------------------------------------------------------------------------- */

static const char *wrapper_folder(struct arena *arena, struct follow *follow)
{
	return arena_printf(arena, "%s/hooks/qemu.d", follow_setting(follow, "etc", LIBVIRT_ETC));
}

static const char *wrapper_path(struct arena *arena, struct follow *follow)
{
	return arena_printf(arena, "%s/dfw", wrapper_folder(arena, follow));
}

static const char *setup_mark(struct arena *arena, struct follow *follow)
{
	return arena_printf(arena, "# `dfw-follow -i %s libvirt --undo` removes this file.\n",
			    follow_instance(follow));
}

static const char *wrapper_text(struct arena *arena, struct follow *follow, const char *scripts,
				bool by_setup)
{
	struct memory_stream stream;
	FILE *out = memory_stream_open(&stream);

	fputs("#!/bin/sh\n" WRAPPER_TITLE, out);
	if (by_setup)
		fputs(setup_mark(arena, follow), out);
	if (!streq(follow_instance(follow), DFW_DEFAULT_INSTANCE))
		fprintf(out, "export DFW_HOOK_INSTANCE=%s\n", follow_instance(follow));
	fprintf(out, "hook='%s/libvirt'\n", scripts);
	fputs(WRAPPER_END, out);
	return memory_stream_close(&stream, arena);
}

/* Rewrites a wrapper with its label and the present WRAPPER_END. The operator's additions stay. */
static int renew_wrapper(struct arena *arena, const char *path, const char *text)
{
	const char *old_end = strstr(text, WRAPPER_END_OF_0_7);
	int r;

	if (old_end)
		text = arena_printf(arena, "%.*s%s%s", (int)(old_end - text), text, WRAPPER_END,
				    old_end + strlen(WRAPPER_END_OF_0_7));
	r = hook_file_write(path, text);
	if (r < 0)
		return fail_errno(r, "cannot write %s", path);
	return 0;
}

static int replace_link(const char *path, const char *text)
{
	const int r = hook_file_write(path, text);

	if (r < 0)
		return fail_errno(r, "cannot replace the link %s", path);
	printf("The hook %s was a link, and is now a file that AppArmor lets libvirt run.\n", path);
	return 0;
}

static int add_wrapper(struct arena *arena, struct follow *follow, const char *text)
{
	const char *folder = wrapper_folder(arena, follow), *path = wrapper_path(arena, follow);
	int r = 0;

	if (access(path, F_OK) == 0)
		return fail(-EEXIST, "%s does not run dfw's hook: rename or remove it", path);
	if (access(folder, F_OK) < 0)
		r = directory_make(folder, 0755);
	if (r == 0)
		r = hook_file_write(path, text);
	if (r < 0)
		return fail_errno(r, "cannot write %s", path);
	printf("The hook is installed as %s. Restart libvirtd or virtqemud, so that it is used:\n"
	       "  systemctl restart libvirtd\n",
	       path);
	return 0;
}

/* Returns the path of a hook that libvirt runs, and that runs dfw's script, or NULL. */
static const char *find_active_hook(const struct platform_files *hooks)
{
	dict_for_each (file, &hooks->by_path)
		if (libvirt_hook_runs_dfw(file) && access(dict_key(file), X_OK) == 0)
			return dict_key(file);
	return NULL;
}

int libvirt_hook_install(struct follow *follow, const struct platform_files *hooks, bool by_setup)
{
	_cleanup_arena_ struct arena arena = {};
	const char *link_path = libvirt_hook_find_link(hooks), *text;
	const char *active = find_active_hook(hooks);
	const struct platform_file *file = active ? dict_get(&hooks->by_path, active) : NULL;
	char scripts[PATH_MAX];
	int r = 0;

	/* This makes a wrapper safe for the running guests, so it depends on no trial. */
	if (file && mentions(file, WRAPPER_TITLE))
		r = renew_wrapper(&arena, active, file->text);
	if (r == 0)
		r = hook_scripts_find(scripts);
	if (r < 0)
		return r;
	if (strpbrk(scripts, "'="))
		return fail(-EINVAL, "%s: this folder has an odd name", scripts);
	text = wrapper_text(&arena, follow, scripts, by_setup && !link_path);
	r = hook_trial(follow_setting(follow, "etc", LIBVIRT_ETC), scripts, text);
	if (r < 0)
		return r;
	if (link_path)
		return replace_link(link_path, text);
	if (!active)
		return add_wrapper(&arena, follow, text);
	printf("%s runs dfw's hook already.\n", active);
	return 0;
}

int libvirt_hook_remove(struct follow *follow)
{
	_cleanup_arena_ struct arena arena = {};
	const char *path = wrapper_path(&arena, follow);
	_cleanup_free_ char *text = NULL;
	size_t bytes;
	const int r = file_read(path, PLATFORM_FILE_BYTES, &text, &bytes);

	if (r == -ENOENT)
		return 0;
	if (r < 0)
		return fail_errno(r, "%s", path);
	if (strstr(text, setup_mark(&arena, follow)) && unlink(path) < 0)
		return fail_errno(-errno, "cannot remove %s", path);
	return 0;
}
