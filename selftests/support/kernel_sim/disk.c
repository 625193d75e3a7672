// SPDX-License-Identifier: GPL-2.0
/* Redirects the folders of the kernel and of an instance into DFW_KERNEL, and kills the process at
 * the chosen call. See <kernel.h>. */
#include <dirent.h>
#include <errno.h>
#include <ftw.h>
#include <glob.h>
#include <limits.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include <linux/magic.h>

#include "selftests/support/kernel_sim/calls.h"
#include "selftests/support/kernel_sim/kernel.h"

PER_PROCESS struct world *world;
static PER_PROCESS int64_t *calls_left;

static const char *const folders[] = {
	"/sys/fs/bpf",	   "/sys/kernel/btf", "/run/dfw",     "/var/lib/dfw",
	"/etc/dfw",	   "/etc/default",    "/run/systemd", "/proc/sys/net/bridge",
	"/sys/fs/selinux", "/var/log/audit",  "/etc/libvirt"};
#define NR_FOLDERS (sizeof(folders) / sizeof(folders[0]))

const char *kernel_path(const char *path, char *buffer)
{
	const char *folder = getenv(KERNEL_FOLDER);

	if (world && world->no_zones && strstr(path, "/zoneinfo/"))
		return "/nonexistent";
	/* The real machine's ebtables and iptables do not concern a simulated one. */
	if (world && (strstr(path, "/sys/module/ebtable_") || strstr(path, "_tables_names")))
		return "/nonexistent";
	for (size_t i = 0; folder && i < NR_FOLDERS; i++)
		if (strncmp(path, folders[i], strlen(folders[i])) == 0) {
			if (strlen(folder) + strlen(path) >= PATH_MAX)
				return "/nonexistent";
			strcpy(stpcpy(buffer, folder), path);
			return buffer;
		}
	return path;
}

static void *map_file(const char *path, size_t bytes)
{
	int fd = NEXT(open)(path, O_RDWR | O_CLOEXEC);
	void *map =
		fd < 0 ? MAP_FAILED : mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);

	if (map == MAP_FAILED) {
		fprintf(stderr, "%s: %m\n", path);
		abort();
	}
	close(fd);
	return map;
}

static void open_world(void)
{
	char path[PATH_MAX];

	snprintf(path, sizeof(path), "%s/state", getenv(KERNEL_FOLDER));
	world = map_file(path, sizeof(*world));
}

__attribute__((constructor)) void kernel_begin(void)
{
	if (getenv(KERNEL_FOLDER)) {
		open_world();
		prctl(PR_SET_PDEATHSIG, SIGKILL); /* a test that is killed leaves no daemon */
	}
	if (getenv(DIE_AT))
		calls_left = map_file(getenv(DIE_AT), sizeof(*calls_left));
}

void count_call(void)
{
	if (calls_left && __atomic_load_n(calls_left, __ATOMIC_SEQ_CST) > 0 &&
	    __atomic_sub_fetch(calls_left, 1, __ATOMIC_SEQ_CST) == 0) {
		raise(SIGKILL);
		pause(); /* another thread may get the signal first */
	}
}

bool call_fails(int command)
{
	if (!calls_left) /* only dfwd has it */
		return false;
	if (world->no_new_maps && command == BPF_MAP_CREATE)
		return true;
	if (world->dies_at > 0 && --world->dies_at == 0)
		raise(SIGKILL);
	return world->fail_at > 0 && --world->fail_at == 0;
}

/* A test may have killed the lock's last holder. The data that others still read is complete. */
void kernel_lock(void)
{
	if (pthread_mutex_lock(&world->lock) == EOWNERDEAD)
		pthread_mutex_consistent(&world->lock);
}

void kernel_unlock(void)
{
	pthread_mutex_unlock(&world->lock);
}

/* Returns the place of a kernel's mapping. It is NULL until this process has entered the kernel. */
static struct world **world_of(const char *folder)
{
	static struct {
		char folder[PATH_MAX];
		struct world *world;
	} known[MAX_KERNELS];

	for (size_t i = 0; i < MAX_KERNELS; i++) {
		if (!known[i].folder[0])
			snprintf(known[i].folder, PATH_MAX, "%s", folder);
		if (strcmp(known[i].folder, folder) == 0)
			return &known[i].world;
	}
	fputs("a test has made too many kernels\n", stderr);
	abort();
}

void kernel_enter(const char *folder)
{
	struct world *from = world, **to = world_of(folder);

	setenv(KERNEL_FOLDER, folder, 1);
	world = *to;
	if (!world)
		open_world();
	*to = world;
	objects_switch(from, world);
}

/* Forgets the kernel that ran in this folder before. */
static void forget_kernel(const char *folder)
{
	if (!*world_of(folder))
		return;
	kernel_enter(folder);
	objects_forget();
	munmap(world, sizeof(*world));
	world = *world_of(folder) = NULL;
}

static int make_folders(const char *folder)
{
	char path[PATH_MAX];

	for (size_t i = 0; i < NR_FOLDERS; i++)
		for (const char *end = folders[i]; end; end = strchr(end + 1, '/')) {
			const char *next = strchr(end + 1, '/');
			int length = next ? (int)(next - folders[i]) : (int)strlen(folders[i]);

			snprintf(path, sizeof(path), "%s%.*s", folder, length, folders[i]);
			if (NEXT(mkdir)(path, 0700) < 0 && errno != EEXIST)
				return -errno;
		}
	snprintf(path, sizeof(path), "%s/objects", folder);
	return NEXT(mkdir)(path, 0700) < 0 ? -errno : 0;
}

int kernel_make(const char *folder, const char *object)
{
	pthread_mutexattr_t shared;
	char path[PATH_MAX], file[PATH_MAX];
	int fd, r = make_folders(folder);

	if (r < 0)
		return r;
	snprintf(path, sizeof(path), "%s/sys/kernel/btf/vmlinux", folder);
	if (!realpath(object, file) || symlink(file, path) < 0)
		return -errno;
	snprintf(path, sizeof(path), "%s/state", folder);
	fd = NEXT(open)(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (fd < 0 || ftruncate(fd, sizeof(struct world)) < 0)
		return -errno;
	close(fd);
	forget_kernel(folder);
	kernel_enter(folder);
	pthread_mutexattr_init(&shared);
	pthread_mutexattr_setpshared(&shared, PTHREAD_PROCESS_SHARED);
	pthread_mutexattr_setrobust(&shared, PTHREAD_MUTEX_ROBUST);
	pthread_mutex_init(&world->lock, &shared);
	kernel_add_device("lo");
	return 0;
}

/* ---- Reading --------------------------------------------------------------------------------- */

#define OPENS(name)                                                        \
	int name(const char *path, int flags, ...)                         \
	{                                                                  \
		char buffer[PATH_MAX];                                     \
		va_list list;                                              \
		mode_t mode;                                               \
                                                                           \
		va_start(list, flags);                                     \
		mode = flags & O_CREAT ? va_arg(list, mode_t) : 0;         \
		va_end(list);                                              \
		if (flags & (O_CREAT | O_TRUNC))                           \
			count_call();                                      \
		return NEXT(name)(kernel_path(path, buffer), flags, mode); \
	}
OPENS(open)
OPENS(open64)

/* The fortified C library calls this for an open() whose flags are not constant. */
int __open_2(const char *path, int flags);
int __open_2(const char *path, int flags)
{
	return open(path, flags);
}

/* A function that takes a path first; others may follow. */
#define PATH_CALL(type, name, more, arguments...)                          \
	type name(const char *path more)                                   \
	{                                                                  \
		char buffer[PATH_MAX];                                     \
                                                                           \
		return NEXT(name)(kernel_path(path, buffer), ##arguments); \
	}
#define AND(rest...) , rest
PATH_CALL(FILE *, fopen, AND(const char *mode), mode)
PATH_CALL(FILE *, fopen64, AND(const char *mode), mode)
PATH_CALL(DIR *, opendir, )
PATH_CALL(int, access, AND(int mode), mode)
PATH_CALL(int, chmod, AND(mode_t mode), mode)
PATH_CALL(int, stat, AND(struct stat *to), to)
PATH_CALL(int, lstat, AND(struct stat *to), to)
PATH_CALL(int, stat64, AND(struct stat64 *to), to) /* for SQLite */
PATH_CALL(int, lstat64, AND(struct stat64 *to), to)
PATH_CALL(int, nftw, AND(__nftw_func_t each, int fds, int flags), each, fds, flags)
PATH_CALL(int, mknod, AND(mode_t mode, dev_t device), mode, device)

/* For the followers' reports, and lost records. It finds the paths of the machine. */
int glob(const char *pattern, int flags, int (*on_error)(const char *, int), glob_t *found)
{
	char buffer[PATH_MAX];

	if (strstr(pattern, "/follow/") || strstr(pattern, "/lost-"))
		pattern = kernel_path(pattern, buffer);
	return NEXT(glob)(pattern, flags, on_error, found);
}

/* A follower's heartbeat must have the time of the world's clock. */
int futimens(int fd, const struct timespec times[2])
{
	const struct timespec now[2] = {{.tv_sec = time(NULL)}, {.tv_sec = time(NULL)}};

	return NEXT(futimens)(fd, times ? times : now);
}

/* dfw-api enters /run, and makes a mount point for each of its folders that it needs. */
int chdir(const char *path)
{
	char buffer[PATH_MAX];

	if (!world || strcmp(path, "/run/") != 0)
		return NEXT(chdir)(path);
	snprintf(buffer, sizeof(buffer), "%s%s", getenv(KERNEL_FOLDER), path);
	return NEXT(chdir)(buffer);
}

int faccessat(int folder, const char *path, int mode, int flags)
{
	char buffer[PATH_MAX];

	return NEXT(faccessat)(folder, kernel_path(path, buffer), mode, flags);
}

/* The redirected folders have no symbolic links, so a path in them is its own real path. */
char *realpath(const char *path, char *resolved)
{
	char buffer[PATH_MAX];

	if (kernel_path(path, buffer) == path)
		return NEXT(realpath)(path, resolved);
	if (access(path, F_OK) < 0)
		return NULL;
	return resolved ? strcpy(resolved, path) : strdup(path);
}

#define TELLS_BPFFS(name)                                                     \
	int name(const char *path, struct name *to)                           \
	{                                                                     \
		char buffer[PATH_MAX];                                        \
		int r = NEXT(name)(kernel_path(path, buffer), to);            \
                                                                              \
		if (r == 0 && world && strncmp(path, "/sys/fs/bpf", 11) == 0) \
			to->f_type = BPF_FS_MAGIC;                            \
		if (r == 0 && world && world->disk_full)                      \
			to->f_bavail = 0;                                     \
		return r;                                                     \
	}
TELLS_BPFFS(statfs)
TELLS_BPFFS(statfs64)

/* ---- Writing --------------------------------------------------------------------------------- */

#define MORTAL_PATH_CALL(name, more, arguments...)                         \
	int name(const char *path more)                                    \
	{                                                                  \
		char buffer[PATH_MAX];                                     \
                                                                           \
		count_call();                                              \
		return NEXT(name)(kernel_path(path, buffer), ##arguments); \
	}
MORTAL_PATH_CALL(unlink, )
MORTAL_PATH_CALL(rmdir, )
MORTAL_PATH_CALL(remove, )
MORTAL_PATH_CALL(mkdir, AND(mode_t mode), mode)

int rename(const char *from, const char *to)
{
	char old[PATH_MAX], new[PATH_MAX];
	struct stat a, b;

	count_call();
	if (world && world->disk_stuck && strstr(to, "/var/lib/dfw")) {
		errno = EROFS;
		return -1;
	}
	from = kernel_path(from, old);
	to = kernel_path(to, new);
	/* Two pins of one object are hard links to one file, and rename(2) would keep both. */
	if (from == old && NEXT(stat)(from, &a) == 0 && NEXT(stat)(to, &b) == 0 &&
	    a.st_ino == b.st_ino)
		return NEXT(unlink)(from);
	return NEXT(rename)(from, to);
}

int renameat2(int from_folder, const char *from, int to_folder, const char *to, unsigned int flags)
{
	char old[PATH_MAX], new[PATH_MAX];

	count_call();
	return NEXT(renameat2)(from_folder, kernel_path(from, old), to_folder, kernel_path(to, new),
			       flags);
}

int link(const char *from, const char *to)
{
	char old[PATH_MAX], new[PATH_MAX];

	count_call();
	return NEXT(link)(kernel_path(from, old), kernel_path(to, new));
}

/* Copies the name that replaced the final XXXXXX of `made` into the caller's template. */
static void fill_template(char *template, const char *made)
{
	const size_t length = strlen("XXXXXX");

	memmove(strchr(template, '\0') - length, strchr(made, '\0') - length, length);
}

char *mkdtemp(char *template)
{
	char buffer[PATH_MAX], *path = (char *)kernel_path(template, buffer);

	if (!NEXT(mkdtemp)(path))
		return NULL;
	fill_template(template, path);
	return template;
}

int mkostemp(char *template, int flags)
{
	char buffer[PATH_MAX], *path = (char *)kernel_path(template, buffer);
	const int fd = NEXT(mkostemp)(path, flags);

	if (fd >= 0)
		fill_template(template, path);
	return fd;
}

int unlinkat(int folder, const char *path, int flags)
{
	count_call();
	return NEXT(unlinkat)(folder, path, flags);
}

int ftruncate(int fd, off_t bytes)
{
	count_call();
	return NEXT(ftruncate)(fd, bytes);
}

/* SQLite's shared index is exempt from faults: it only takes back the blocks that it has freed. */
static bool is_state_file(int fd)
{
	char link[32], path[PATH_MAX] = "";

	snprintf(link, sizeof(link), "/proc/thread-self/fd/%d", fd);
	if (readlink(link, path, sizeof(path) - 1) < 0)
		return false;
	return strstr(path, "/var/lib/dfw") && !strstr(path, ".db-shm");
}

static bool is_on_full_disk(int fd)
{
	return world && world->disk_full && is_state_file(fd);
}

/* Only writes to files count. Sockets and wake-up descriptors do not. */
ssize_t write(int fd, const void *data, size_t bytes)
{
	struct stat stat;

	if (calls_left && fd > STDERR_FILENO && fstat(fd, &stat) == 0 && S_ISREG(stat.st_mode))
		count_call();
	if (is_on_full_disk(fd)) {
		errno = ENOSPC;
		return -1;
	}
	return NEXT(write)(fd, data, bytes);
}

ssize_t pwrite(int fd, const void *data, size_t bytes, off_t at)
{
	count_call();
	return NEXT(pwrite)(fd, data, bytes, at);
}

/* ---- Databases: the calls of SQLite's VFS ---------------------------------------------------- */

#define SECTOR_BYTES 512

static bool is_allocated(int fd, off64_t end)
{
	struct stat file;

	return fstat(fd, &file) == 0 && end <= file.st_blocks * SECTOR_BYTES;
}

/* Only the writes of pages count. A kill before one leaves a header without its page in the log. */
ssize_t pwrite64(int fd, const void *data, size_t bytes, off64_t at)
{
	if (bytes >= SECTOR_BYTES)
		count_call();
	if (world && world->disk_stuck && is_state_file(fd)) {
		errno = EROFS;
		return -1;
	}
	if (is_on_full_disk(fd) && !is_allocated(fd, at + (off64_t)bytes)) {
		errno = ENOSPC;
		return -1;
	}
	return NEXT(pwrite64)(fd, data, bytes, at);
}

int ftruncate64(int fd, off64_t bytes)
{
	count_call();
	return NEXT(ftruncate64)(fd, bytes);
}

/* A kill here leaves a commit that is written, but that readers have not been told of. */
int fdatasync(int fd)
{
	count_call();
	if (world)
		return 0;
	return NEXT(fdatasync)(fd);
}

/* ---- Sockets in those folders ---------------------------------------------------------------- */

#define ADDRESS_CALL(name)                                                                      \
	int name(int fd, const struct sockaddr *address, socklen_t bytes)                       \
	{                                                                                       \
		struct sockaddr_un local = {.sun_family = AF_UNIX};                             \
		char buffer[PATH_MAX];                                                          \
                                                                                                \
		if (address->sa_family != AF_UNIX ||                                            \
		    !((const struct sockaddr_un *)address)->sun_path[0])                        \
			return NEXT(name)(fd, address, bytes);                                  \
		snprintf(local.sun_path, sizeof(local.sun_path), "%s",                          \
			 kernel_path(((const struct sockaddr_un *)address)->sun_path, buffer)); \
		return NEXT(name)(fd, (struct sockaddr *)&local, sizeof(local));                \
	}
ADDRESS_CALL(bind)
ADDRESS_CALL(connect)
