// SPDX-License-Identifier: GPL-2.0
/*
 * Keeps the keys of the certificate authorities from dfw-api's processes, with or without systemd.
 * Reading BPF maps needs CAP_SYS_ADMIN, so file permissions cannot do that. Three layers do:
 *
 *  - A mount namespace covers the folders of keys. Landlock cannot, since they lie in the state
 *    folder, and a rule of Landlock has no exceptions.
 *  - Landlock closes all other files, such as backups and disks, and access to other processes.
 *  - seccomp refuses the system calls that change mounts, or that reach files without a path.
 */
#include <fcntl.h>
#include <libgen.h>
#include <linux/bpf.h>
#include <linux/landlock.h>
#include <linux/magic.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/vfs.h>

#include "libdfw/model/state_file.h"
#include "ops/rpc/instance.h"
#include "common/system/capabilities.h"
#include "common/base/arena.h"
#include "common/base/file.h"
#include "server/isolation.h"
#include "common/base/log.h"
#include "common/system/syscall_rules.h"

/* ---- Mounts ---------------------------------------------------------------------------------- */

#define PLAIN_MOUNT (MS_NOSUID | MS_NODEV | MS_NOEXEC)
#define RUN	    "/run/"

static bool is_covered(const char *path)
{
	struct statfs file_system;
	struct stat folder;

	return stat(path, &folder) == 0 && (folder.st_mode & 0777) == 0 &&
	       statfs(path, &file_system) == 0 && file_system.f_type == TMPFS_MAGIC &&
	       file_system.f_flags & ST_RDONLY;
}

int hide_key_folders(const char *instance)
{
	/* The cluster's CA, the CA of the API's certificates, and a restore's copies of both. */
	static const char *const folders[] = {"ca", "api", "before-restore"};
	char path[PATH_MAX];

	for (size_t i = 0; i < ARRAY_SIZE(folders); i++) {
		if (is_covered(state_path(instance, folders[i], path)))
			continue;
		if (mount("hidden", path, "tmpfs", PLAIN_MOUNT | MS_RDONLY, "mode=0") < 0 &&
		    errno != ENOENT)
			return fail_errno(-errno, "cannot hide %s", path);
	}
	return 0;
}

/* Mounts a folder or a socket of the real /run, which is the working directory, in the new one.
 * Does nothing if `path` is NULL, missing or elsewhere. Returns 0 or a negative errno. */
static int keep_in_run(const char *path)
{
	char folder[PATH_MAX];
	struct stat original;
	int r;

	if (!path || strncmp(path, RUN, strlen(RUN)) != 0 ||
	    stat(path + strlen(RUN), &original) < 0)
		return 0;
	snprintf(folder, sizeof(folder), "%s", path);
	r = directory_make(S_ISDIR(original.st_mode) ? folder : dirname(folder), 0755);
	if (r < 0)
		return r;
	if (mknod(path, S_IFREG | 0600, 0) < 0 && errno != EEXIST)
		return -errno;
	if (mount(path + strlen(RUN), path, NULL, MS_BIND | MS_REC, NULL) < 0)
		return -errno;
	return 0;
}

/* Hides everything in /run that dfw-api does not need. The sockets of systemd, libvirt and similar
 * services accept commands from any root process, and so would be a way out. */
static int narrow_run(void)
{
	_cleanup_free_ char *resolver = realpath("/etc/resolv.conf", NULL);
	const char *const kept[] = {CONTROL_RUN_DIR, RUN "netns", getenv("NOTIFY_SOCKET"),
				    dirname(resolver)};

	mkdir(CONTROL_RUN_DIR, 0755); /* dfwd may start later */
	if (chdir(RUN) < 0 || mount("run", RUN, "tmpfs", PLAIN_MOUNT, "mode=755,size=64k") < 0)
		return fail_errno(-errno, "cannot hide " RUN);
	for (size_t i = 0; i < ARRAY_SIZE(kept); i++) {
		const int r = keep_in_run(kept[i]);

		if (r < 0)
			return fail_errno(r, "cannot mount %s", kept[i]);
	}
	if (chdir("/") < 0)
		return fail_errno(-errno, "/");
	return 0;
}

/* Keeps only the capabilities that dfw-api@.service explains. */
static int drop_capabilities(void)
{
	static const unsigned int needed[] = {CAP_BPF,	     CAP_DAC_OVERRIDE, CAP_KILL,
					      CAP_NET_ADMIN, CAP_SETGID,       CAP_SETUID,
					      CAP_SYS_ADMIN};
	unsigned int kept[ARRAY_SIZE(needed)];
	size_t nr_kept = 0;

	if (capng_get_caps_process() < 0)
		return fail_errno(-errno, "cannot read the capabilities");
	for (size_t i = 0; i < ARRAY_SIZE(needed); i++)
		if (capng_have_capability(CAPNG_PERMITTED, needed[i]))
			kept[nr_kept++] = needed[i];
	if (!keep_capabilities(kept, nr_kept))
		return fail_errno(-errno, "cannot drop capabilities");
	return 0;
}

int enter_own_mounts(void)
{
	if (unshare(CLONE_NEWNS) < 0 || mount(NULL, "/", NULL, MS_SLAVE | MS_REC, NULL) < 0)
		return fail_errno(-errno,
				  "cannot make the mount namespace that hides the CA's key");
	return 0;
}

/* ---- Landlock -------------------------------------------------------------------------------- */

#define ALL_ACCESS ((LANDLOCK_ACCESS_FS_MAKE_SYM << 1) - 1) /* those of Linux 5.13 */
#define FILE_ACCESS \
	(LANDLOCK_ACCESS_FS_EXECUTE | LANDLOCK_ACCESS_FS_READ_FILE | LANDLOCK_ACCESS_FS_WRITE_FILE)
#define READ_ACCESS (LANDLOCK_ACCESS_FS_READ_FILE | LANDLOCK_ACCESS_FS_READ_DIR)
#define RUN_ACCESS  (READ_ACCESS | LANDLOCK_ACCESS_FS_EXECUTE)
#define WRITE_ACCESS                                                                 \
	(READ_ACCESS | LANDLOCK_ACCESS_FS_WRITE_FILE | LANDLOCK_ACCESS_FS_MAKE_REG | \
	 LANDLOCK_ACCESS_FS_REMOVE_FILE)

/* clang-format off */
static const char *const program_paths[] = {
	"/lib", "/lib64", "/proc/self/exe", "/usr/lib", "/usr/lib64", "/usr/local/lib",
};
static const char *const readable_paths[] = {
	"/dev/urandom", "/proc", "/run", "/sys", "/usr/share",
	/* the C library: users, names and time */
	"/etc/gai.conf", "/etc/group", "/etc/host.conf", "/etc/hosts", "/etc/ld.so.cache",
	"/etc/localtime", "/etc/nsswitch.conf", "/etc/passwd", "/etc/protocols", "/etc/resolv.conf",
	"/etc/services",
	/* TLS to the OpenID provider */
	"/etc/crypto-policies", "/etc/pki/ca-trust", "/etc/pki/tls/certs",
	"/etc/pki/tls/openssl.cnf", "/etc/ssl/certs", "/etc/ssl/openssl.cnf",
};
/* clang-format on */

bool kernel_has_landlock(void)
{
	return syscall(SYS_landlock_create_ruleset, NULL, 0, LANDLOCK_CREATE_RULESET_VERSION) > 0;
}

/* Adds a Landlock rule that allows access to a file, or below a folder. Errors are ignored, since
 * access then simply stays denied. */
static void allow_fd(int ruleset, int fd, uint64_t access)
{
	struct landlock_path_beneath_attr rule = {.allowed_access = access, .parent_fd = fd};
	struct stat file;

	if (fd < 0 || fstat(fd, &file) < 0)
		return;
	if (!S_ISDIR(file.st_mode))
		rule.allowed_access &= FILE_ACCESS;
	syscall(SYS_landlock_add_rule, ruleset, LANDLOCK_RULE_PATH_BENEATH, &rule, 0);
}

static void allow_path(int ruleset, const char *path, uint64_t access)
{
	_cleanup_close_ int fd = open(path, O_PATH | O_CLOEXEC);

	allow_fd(ruleset, fd, access);
}

static int restrict_files(const char *instance, int console)
{
	const struct landlock_ruleset_attr handled = {.handled_access_fs = ALL_ACCESS};
	_cleanup_close_ int ruleset =
		(int)syscall(SYS_landlock_create_ruleset, &handled, sizeof(handled), 0);
	char state[PATH_MAX];

	if (ruleset < 0)
		return fail_errno(-errno, "Landlock");
	for (size_t i = 0; i < ARRAY_SIZE(program_paths); i++)
		allow_path(ruleset, program_paths[i], RUN_ACCESS);
	for (size_t i = 0; i < ARRAY_SIZE(readable_paths); i++)
		allow_path(ruleset, readable_paths[i], READ_ACCESS);
	allow_fd(ruleset, console, READ_ACCESS);
	allow_path(ruleset, "/dev/null", WRITE_ACCESS);
	allow_path(ruleset, CONTROL_RUN_DIR, WRITE_ACCESS);
	allow_path(ruleset, state_path(instance, NULL, state), WRITE_ACCESS);
	if (syscall(SYS_landlock_restrict_self, ruleset, 0) < 0)
		return fail_errno(-errno, "Landlock");
	return 0;
}

/* ---- System calls ---------------------------------------------------------------------------- */

/* System calls from this number on are refused. They are newer than Linux 6.1. */
#define FIRST_UNKNOWN_CALL 451

/* The values of an argument for which a system call is allowed, or with `refused`, is not. */
struct restriction {
	int call;
	uint32_t argument;
	uint32_t values[5]; /* ends with 0 */
	bool refused;
};

static const struct restriction restrictions[] = {
	/* Mounts. */
	{.call = SYS_fsopen},
	{.call = SYS_fspick},
	{.call = SYS_mount},
	{.call = SYS_mount_setattr},
	{.call = SYS_move_mount},
	{.call = SYS_open_tree},
	{.call = SYS_pivot_root},
	{.call = SYS_umount2},

	/* Other ways to files, and to the memory of the kernel and of other processes. */
	{.call = SYS_fanotify_init},
	{.call = SYS_io_uring_setup},
	{.call = SYS_open_by_handle_at},
	{.call = SYS_perf_event_open},
	{.call = SYS_pidfd_getfd},
	{.call = SYS_process_vm_readv},
	{.call = SYS_process_vm_writev},
	{.call = SYS_ptrace},
	{.call = SYS_swapon},
	{SYS_bpf, .argument = 0, .values = {BPF_PROG_LOAD}, .refused = true},

	/* Allow setns() only for network namespaces, since devices are inspected in dfwd's. */
	{SYS_setns, .argument = 1, .values = {CLONE_NEWNET}},

	/* Allow only a few harmless ioctls, since some file systems have one that opens any
	 * file. */
	{SYS_ioctl, .argument = 1, .values = {FIONBIO, FIONREAD, SIOCGIFINDEX, SIOCGIFNAME}},
};

typedef LIST_OF(struct syscall_rule) rule_list;

/* Adds the rules for the values that begin with `prefix`. libseccomp has no rule for "any other
 * value", so this halves the range until it is one listed value, or contains none. */
static void add_range(rule_list *rules, const struct restriction *of, uint32_t mask,
		      uint32_t prefix)
{
	const uint32_t next_bit = ~mask / 2 + 1;
	bool listed = false;

	for (const uint32_t *value = of->values; *value; value++)
		listed |= (*value & mask) == prefix;
	if (listed && mask != UINT32_MAX) {
		add_range(rules, of, mask | next_bit, prefix);
		add_range(rules, of, mask | next_bit, prefix | next_bit);
		return;
	}
	*list_push(NULL, rules) = (struct syscall_rule){of->call, listed == of->refused ? EPERM : 0,
							of->argument, mask, prefix};
}

static struct sock_fprog connection_filter;

/* This takes milliseconds, so the server does it once for all connections. */
static int compile_connection_filter(void)
{
	bool restricted[FIRST_UNKNOWN_CALL] = {};
	rule_list rules = {};
	int r;

	for (size_t i = 0; i < ARRAY_SIZE(restrictions); i++) {
		add_range(&rules, &restrictions[i], 0, 0);
		restricted[restrictions[i].call] = true;
	}
	for (int call = 0; call < FIRST_UNKNOWN_CALL; call++)
		if (!restricted[call])
			*list_push(NULL, &rules) = (struct syscall_rule){.call = call};
	r = syscall_rules_compile(rules.items, rules.nr, ENOSYS, &connection_filter);
	free(rules.items);
	return r < 0 ? fail_errno(r, "seccomp") : 0;
}

int isolate_server(const char *instance)
{
	char path[PATH_MAX];
	int r;

	/* Cover the folder before a later `dfwctl cluster init` puts the key there. */
	mkdir(state_path(instance, "ca", path), 0700);
	r = hide_key_folders(instance);
	if (r == 0)
		r = narrow_run();
	if (r == 0)
		r = compile_connection_filter();
	if (r < 0)
		return r;
	return drop_capabilities();
}

int isolate_connection(const char *instance, int console)
{
	if (prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &connection_filter) < 0)
		return fail_errno(-errno, "seccomp");
	if (!kernel_has_landlock())
		return 0;
	return restrict_files(instance, console);
}
