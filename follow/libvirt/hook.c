// SPDX-License-Identifier: GPL-2.0
/* Recognises, installs and removes dfw's hook among those of libvirt's QEMU driver. */
#include <sys/stat.h>

#include <dfw/maps.h>

#include "ops/vports/hook_scripts.h"
#include "common/base/file.h"
#include "common/system/broker.h"
#include "follow/libvirt/hook.h"

#define HOOK_MODE 0755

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

enum selinux_mode libvirt_hook_selinux_mode(void)
{
	_cleanup_close_ int fd = broker_open(SELINUX_ENFORCE_FILE, 0);
	char enforces;

	if (fd == -ENOENT)
		return SELINUX_DISABLED;
	/* If the file cannot be read, it is SELinux that forbids it. */
	if (fd < 0 || read(fd, &enforces, 1) != 1 || enforces != '0')
		return SELINUX_ENFORCING;
	return SELINUX_PERMISSIVE;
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

	fputs("#!/bin/sh\n# Runs dfw's hook, unless dfw has been uninstalled.\n", out);
	if (by_setup)
		fputs(setup_mark(arena, follow), out);
	if (!streq(follow_instance(follow), DFW_DEFAULT_INSTANCE))
		fprintf(out, "export DFW_HOOK_INSTANCE=%s\n", follow_instance(follow));
	fprintf(out, "hook='%s/libvirt'\n", scripts);
	fputs("[ ! -e \"$hook\" ] || exec " HOOK_SCRIPTS_PYTHON " \"$hook\" \"$@\"\n", out);
	return memory_stream_close(&stream, arena);
}

/* The file has its mode before its name, since libvirt skips a hook that is not executable. */
static int write_executable(const char *path, const char *text)
{
	_cleanup_prepared_ struct prepared_file file = {};
	const int r = file_prepare(path, text, strlen(text), &file);

	if (r < 0)
		return r;
	if (chmod(file.temporary, HOOK_MODE) < 0)
		return -errno;
	return file_commit(&file);
}

static int replace_link(const char *path, const char *text)
{
	const int r = write_executable(path, text);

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
		r = directory_make(folder, HOOK_MODE);
	if (r == 0)
		r = write_executable(path, text);
	if (r < 0)
		return fail_errno(r, "cannot write %s", path);
	printf("The hook is installed as %s. Restart libvirtd or virtqemud, so that it is used:\n"
	       "  systemctl restart libvirtd\n",
	       path);
	return 0;
}

int libvirt_hook_install(struct follow *follow, const struct platform_files *hooks, bool by_setup)
{
	_cleanup_arena_ struct arena arena = {};
	const char *link_path = libvirt_hook_find_link(hooks);
	const enum selinux_mode selinux = libvirt_hook_selinux_mode();
	char scripts[PATH_MAX];
	int r;

	if (selinux == SELINUX_ENFORCING)
		return fail(-EOPNOTSUPP,
			    "SELinux is enforcing, and forbids libvirtd to run dfw's hook: "
			    "libvirtd would start no guest, and destroy the running ones at its "
			    "restart");
	r = hook_scripts_find(scripts);
	if (r < 0)
		return r;
	if (selinux == SELINUX_PERMISSIVE)
		puts("Warning: remove the hook before you let SELinux enforce. Otherwise libvirtd "
		     "starts\n"
		     "no guest, and destroys the running ones at its restart.");
	if (strchr(scripts, '\''))
		return fail(-EINVAL, "%s: this folder has an odd name", scripts);
	if (link_path)
		return replace_link(link_path, wrapper_text(&arena, follow, scripts, false));
	dict_for_each (file, &hooks->by_path) {
		if (!libvirt_hook_runs_dfw(file) || access(dict_key(file), X_OK) < 0)
			continue;
		printf("%s runs dfw's hook already.\n", dict_key(file));
		return 0;
	}
	return add_wrapper(&arena, follow, wrapper_text(&arena, follow, scripts, by_setup));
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
