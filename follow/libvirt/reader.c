// SPDX-License-Identifier: GPL-2.0
/* Reads libvirt's QEMU domains directly from their XML files, since a hook must not call back into
 * libvirtd. libvirt replaces these files atomically.
 *
 * A domain is exempt from filtering if its metadata has enforce="no". */
#include <limits.h>
#include <sys/inotify.h>

#include "ops/status/selinux.h"
#include "common/system/broker.h"
#include "follow/libvirt/hook.h"
#include "follow/libvirt/libvirt.h"

enum libvirt_folder { DEFINED, RUNNING, NETWORKS_DEFINED, NETWORKS_RUNNING, LIBVIRT_FOLDERS };

struct libvirt {
	char folders[LIBVIRT_FOLDERS][PATH_MAX];
	char patterns[LIBVIRT_FOLDERS][PATH_MAX + 8];
	struct platform_files domains;
	struct platform_files networks;
	char hook_patterns[2][PATH_MAX];
	struct platform_files hooks;
	bool is_hook_forbidden; /* by SELinux */
	const char *all_patterns[LIBVIRT_FOLDERS + 5];
	struct arena host_arena;
	struct libvirt_host host;
	unsigned long host_version;
	int inotify;
};

/* Adds the inotify watches. Their events only wake dfw-follow early, so errors are ignored: a
 * folder that cannot be watched is still polled. */
static void watch_folders(const struct libvirt *libvirt)
{
	for (size_t i = 0; i < LIBVIRT_FOLDERS; i++)
		inotify_add_watch(libvirt->inotify, libvirt->folders[i],
				  IN_MOVE | IN_DELETE | IN_CLOSE_WRITE);
}

static int libvirt_open(struct follow *follow, void **state)
{
	static const char *const below[] = {"qemu", "qemu", "qemu/networks", "network"};
	const char *const roots[] = {follow_setting(follow, "etc", LIBVIRT_ETC),
				     follow_setting(follow, "run", "/run/libvirt")};
	struct libvirt *libvirt = must_have(calloc(1, sizeof(*libvirt)));

	*state = libvirt;
	libvirt->domains.changed = true; /* a host without domains needs its guard, too */
	libvirt->host.profile = follow_setting(follow, "profile", "default");
	libvirt->host.rehearsal = follow_setting(follow, "rehearsal", NULL);
	libvirt->inotify = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
	follow_wake_on(follow, libvirt->inotify);
	for (size_t i = 0; i < LIBVIRT_FOLDERS; i++) {
		if (strpbrk(roots[i % 2], "*?[\\") || strlen(roots[i % 2]) > PATH_MAX / 2)
			return fail(-EINVAL, "%s: this folder has an odd name", roots[i % 2]);
		snprintf(libvirt->folders[i], PATH_MAX, "%s/%s", roots[i % 2], below[i]);
		snprintf(libvirt->patterns[i], PATH_MAX + 8, "%s/%s/*.xml", roots[i % 2], below[i]);
	}
	snprintf(libvirt->hook_patterns[0], PATH_MAX, "%s/hooks/qemu", roots[0]);
	snprintf(libvirt->hook_patterns[1], PATH_MAX, "%s/hooks/qemu.d/*", roots[0]);
	watch_folders(libvirt);
	return 0;
}

static const char *const *libvirt_files(void *state)
{
	struct libvirt *libvirt = state;
	const char **next = libvirt->all_patterns;

	for (size_t i = 0; i < LIBVIRT_FOLDERS; i++)
		*next++ = libvirt->patterns[i];
	for (size_t i = 0; i < ARRAY_SIZE(libvirt->hook_patterns); i++)
		*next++ = libvirt->hook_patterns[i];
	*next++ = SELINUX_ENFORCE_FILE;
	*next = libvirt->folders[DEFINED];
	return libvirt->all_patterns;
}

static void libvirt_close(void *state)
{
	struct libvirt *libvirt = state;

	platform_files_free(&libvirt->domains);
	platform_files_free(&libvirt->networks);
	platform_files_free(&libvirt->hooks);
	arena_free(&libvirt->host_arena);
	if (libvirt->inotify >= 0)
		close(libvirt->inotify);
	free(libvirt);
}

static int read_networks(struct libvirt *libvirt)
{
	const char *const patterns[] = {libvirt->patterns[NETWORKS_DEFINED],
					libvirt->patterns[NETWORKS_RUNNING], NULL};
	const int r = platform_files_scan(&libvirt->networks, patterns);

	if (r < 0 || !libvirt->networks.changed)
		return r;
	arena_free(&libvirt->host_arena);
	libvirt->host = (struct libvirt_host){.profile = libvirt->host.profile,
					      .rehearsal = libvirt->host.rehearsal};
	dict_for_each (file, &libvirt->networks.by_path)
		libvirt_network(&libvirt->host_arena, &libvirt->host, file->text);
	libvirt->host_version++;
	libvirt->networks.changed = false;
	libvirt->domains.changed = true;
	return 0;
}

static int read_hooks(struct libvirt *libvirt)
{
	const char *const patterns[] = {libvirt->hook_patterns[0], libvirt->hook_patterns[1], NULL};

	return platform_files_scan(&libvirt->hooks, patterns);
}

static void look_for_hook(struct libvirt *libvirt)
{
	bool has_hook = false, is_forbidden = false;

	if (read_hooks(libvirt) < 0)
		failure_forget();
	if (libvirt->hooks.changed)
		libvirt->domains.changed = true; /* for put_hook_warnings() */
	libvirt->hooks.changed = false;
	dict_for_each (file, &libvirt->hooks.by_path) {
		if (!libvirt_hook_runs_dfw(file))
			continue;
		has_hook = true;
		if (libvirt_hook_is_forbidden(dict_key(file)))
			is_forbidden = true;
	}
	if (is_forbidden != libvirt->is_hook_forbidden)
		libvirt->domains.changed = true;
	libvirt->is_hook_forbidden = is_forbidden;
	if (has_hook == libvirt->host.has_hook)
		return;
	libvirt->host.has_hook = has_hook;
	libvirt->host_version++;
	libvirt->domains.changed = true;
}

static const struct platform_file *domain_file(const struct libvirt *libvirt,
					       enum libvirt_folder folder, const char *name)
{
	char path[PATH_MAX + NAME_MAX + 2];

	snprintf(path, sizeof(path), "%s/%s", libvirt->folders[folder], name);
	return dict_get(&libvirt->domains.by_path, path);
}

/* A file that is too long counts as broken, and not as missing. */
static const char *xml_of(const struct platform_file *file)
{
	if (!file)
		return NULL;
	return string_or(file->text, "");
}

static void put_domain(struct follow *follow, const struct libvirt *libvirt, const char *file_name)
{
	const struct platform_file *live = domain_file(libvirt, RUNNING, file_name);
	const struct platform_file *defined = domain_file(libvirt, DEFINED, file_name);
	_cleanup_arena_ struct arena arena = {};
	const char *name = arena_copy(&arena, file_name, strlen(file_name) - strlen(".xml"));
	const char *version =
		arena_printf(&arena, "%lu %lu %lu", libvirt->host_version,
			     platform_file_version(live), platform_file_version(defined));

	if (!follow_unchanged(follow, name, version))
		follow_put(follow, name,
			   libvirt_domain(&arena, &libvirt->host, xml_of(live), xml_of(defined)));
}

/* Guards the taps that libvirt names. The guard cannot tell an exempt domain's tap from the others,
 * so a host with such a tap gets a warning instead. */
static void put_guard(struct follow *follow, const struct libvirt *libvirt)
{
	_cleanup_arena_ struct arena arena = {};
	struct port_guard guards[] = {{.bridge = "*", .ports = LIBVIRT_TAPS},
				      {.bridge = "", .ports = LIBVIRT_TAPS}};
	struct follow_object object = {.guards = {.items = guards, .nr = 1},
				       .bridges = libvirt->host.bridges};

	dict_for_each (file, &libvirt->domains.by_path) {
		const struct libvirt_taps taps = libvirt_domain_taps(xml_of(file));

		if (taps.routed)
			object.guards.nr = ARRAY_SIZE(guards);
		if (!taps.exempt)
			continue;
		object.guards.nr = 0;
		strings_add(
			&arena, &object.warnings,
			arena_printf(&arena,
				     "no tap vnetN waits for its vport, since %s has enforce='no': "
				     "give that domain's taps other names with <target dev='..'/>",
				     basename(dict_key(file))));
		break;
	}
	/* The slash keeps this name from clashing with that of any domain. */
	follow_put(follow, "libvirt/guard", &object);
}

static void put_hook_warnings(struct follow *follow, const struct libvirt *libvirt)
{
	const char *path = libvirt_hook_find_link(&libvirt->hooks);
	_cleanup_arena_ struct arena arena = {};
	struct follow_object object = {};

	dict_for_each (file, &libvirt->hooks.by_path)
		if (libvirt_hook_runs_dfw(file) && libvirt_hook_is_forbidden(dict_key(file)))
			strings_add(
				&arena, &object.errors,
				arena_printf(
					&arena,
					"SELinux forbids libvirtd to run %s, so its restart would "
					"destroy the running guests: run `dfw-follow libvirt "
					"--hook`, "
					"or give a hook of your own the type bin_t",
					dict_key(file)));
	if (path && !libvirt->is_hook_forbidden)
		strings_add(&arena, &object.warnings,
			    arena_printf(&arena,
					 "%s is a link, with which no guest starts under AppArmor: "
					 "`dfw-follow libvirt --hook` replaces it",
					 path));
	if (object.errors.nr || object.warnings.nr)
		follow_put(follow, "libvirt/hook", &object);
}

static int note_folder(const char *path, const struct stat *status, void *exists)
{
	(void)path;
	*(bool *)exists = S_ISDIR(status->st_mode);
	return 0;
}

static bool folder_exists(const char *path)
{
	bool exists = false;

	return broker_list(path, note_folder, &exists) == 0 && exists;
}

static int libvirt_read(struct follow *follow, void *state)
{
	struct libvirt *libvirt = state;
	const char *const patterns[] = {libvirt->patterns[DEFINED], libvirt->patterns[RUNNING],
					NULL};
	char events[4096];
	int r;

	while (read(libvirt->inotify, events, sizeof(events)) > 0)
		;
	watch_folders(libvirt); /* a folder may be new */
	r = read_networks(libvirt);
	if (r < 0)
		return r;
	look_for_hook(libvirt);
	r = platform_files_scan(&libvirt->domains, patterns);
	if (r == 0 && !folder_exists(libvirt->folders[DEFINED]))
		return fail_errno(-ENOENT, "%s", libvirt->folders[DEFINED]);
	if (r < 0 || !libvirt->domains.changed)
		return r;
	dict_for_each_key (path, &libvirt->domains.by_path)
		put_domain(follow, libvirt, basename(path));
	put_guard(follow, libvirt);
	put_hook_warnings(follow, libvirt);
	follow_sweep(follow);
	libvirt->domains.changed = false;
	return 0;
}

/* libvirt gives its hook the XML on standard input. The domain has no file yet. The hook calls the
 * guest "arriving" if it has run before. */
static int libvirt_guest(struct follow *follow, void *state, const char *guest)
{
	_cleanup_arena_ struct arena arena = {};
	char *xml = arena_alloc(&arena, PLATFORM_FILE_BYTES + 1);
	const size_t bytes = fread(xml, 1, PLATFORM_FILE_BYTES, stdin);
	struct libvirt *libvirt = state;
	const int r = read_networks(libvirt);
	const struct follow_object *object;

	if (r < 0)
		return r;
	libvirt->host.has_hook = true;
	object = libvirt_domain(&arena, &libvirt->host, xml, NULL);
	if (!object || strlen(xml) != bytes)
		return fail(-EINVAL, "standard input has no XML of a domain");
	list_for_each (vport, &object->vports)
		vport->was_booted = !streq(guest, "arriving");
	follow_put(follow, guest, object);
	return 0;
}

static int install_hook(struct follow *follow, struct libvirt *libvirt, bool by_setup)
{
	const int r = read_hooks(libvirt);

	if (r < 0)
		return r;
	return libvirt_hook_install(follow, &libvirt->hooks, by_setup);
}

static int libvirt_hook(struct follow *follow, void *state)
{
	return install_hook(follow, state, false);
}

/* The follower works without the hook, so a host without Python, or where its trial fails, gets
 * only a warning. */
static int libvirt_setup(struct follow *follow, void *state)
{
	const int r = install_hook(follow, state, true);

	if (r != -ENOENT && r != -EOPNOTSUPP)
		return r;
	printf("Warning: the setup does not install libvirt's hook, since %s.\n", failure_text(r));
	if (r == -ENOENT)
		puts("Then repeat --setup.");
	failure_forget();
	return 0;
}

const struct follow_reader libvirt_follower = {
	.name = "libvirt",
	.settings = "etc run profile rehearsal",
	.open = libvirt_open,
	.read = libvirt_read,
	.close = libvirt_close,
	.files = libvirt_files,
	.guest = libvirt_guest,
	.hook = libvirt_hook,
	.setup = libvirt_setup,
	.leave = libvirt_hook_remove,
};
