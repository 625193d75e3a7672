// SPDX-License-Identifier: GPL-2.0
/* The files of maps, programs and links, see <kernel.h>. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "selftests/support/kernel_sim/calls.h"
#include "selftests/support/kernel_sim/kernel.h"

static PER_PROCESS struct handle **handles; /* by id */
static PER_PROCESS uint32_t nr_handles;

/* The handles of the kernels that a test has left. To map them again would take much time. */
static PER_PROCESS struct {
	const struct world *world;
	struct handle **handles;
	uint32_t nr_handles;
} left[MAX_KERNELS];

/* The id of the object that an fd is known to have, or 0. It spares bpf(2) two system calls. */
static PER_PROCESS uint32_t ids[1024];

static int forget_fd(int fd)
{
	if ((size_t)fd < sizeof(ids) / sizeof(ids[0]))
		ids[fd] = 0;
	return fd;
}

int close(int fd)
{
	return NEXT(close)(forget_fd(fd));
}

int dup2(int from, int to)
{
	return NEXT(dup2)(from, forget_fd(to));
}

int dup3(int from, int to, int flags)
{
	return NEXT(dup3)(from, forget_fd(to), flags);
}

static const char *object_path(uint32_t id, char *path)
{
	snprintf(path, PATH_MAX, "%s/objects/%u", getenv(KERNEL_FOLDER), id);
	return path;
}

/* Each fd holds a shared lock, which ends with the process. See object_is_held. */
int object_open(const char *path)
{
	int fd = open(path, O_RDWR | O_CLOEXEC);

	if (fd < 0)
		return -errno;
	flock(fd, LOCK_SH);
	return fd;
}

int object_make(const struct object *object, uint64_t data_bytes)
{
	struct object new = *object;
	char path[PATH_MAX];
	int fd;

	data_bytes = (data_bytes + PAGE - 1) & ~(PAGE - 1);
	new.id = ++world->last_id;
	new.data_bytes = data_bytes;
	fd = NEXT(open)(object_path(new.id, path), O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (fd < 0)
		return -errno;
	flock(fd, LOCK_SH);
	if (NEXT(ftruncate)(fd, (off_t)(data_bytes + PAGE)) < 0 ||
	    NEXT(pwrite)(fd, &new, sizeof(new), (off_t)data_bytes) != sizeof(new)) {
		close(fd);
		return -ENOMEM;
	}
	return fd;
}

static bool read_object(int fd, struct object *object)
{
	struct stat stat;

	return fstat(fd, &stat) == 0 && S_ISREG(stat.st_mode) && stat.st_size >= (off_t)PAGE &&
	       pread(fd, object, sizeof(*object), stat.st_size - (off_t)PAGE) == sizeof(*object) &&
	       object->kind >= OBJECT_MAP && object->kind <= OBJECT_BTF;
}

/* Maps the object through a separate fd without a lock, so the mapping does not hold the object. */
static struct handle *map_object(const struct object *object, const char *path)
{
	struct handle *new = calloc(1, sizeof(*new));
	int fd = NEXT(open)(path, O_RDWR | O_CLOEXEC);

	if (!new || fd < 0)
		abort();
	new->data =
		mmap(NULL, object->data_bytes + PAGE, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	if (new->data == MAP_FAILED)
		abort();
	close(fd);
	new->object = (struct object *)(new->data + object->data_bytes);
	new->max_entries = object->kind == OBJECT_MAP ? object->map.entries : 0;
	return new;
}

static struct handle *handle_of(const struct object *object)
{
	char path[PATH_MAX];

	if (object->id >= nr_handles) {
		uint32_t more = object->id * 2 + 64;

		handles = realloc(handles, more * sizeof(struct handle *));
		if (!handles)
			abort();
		memset(handles + nr_handles, 0, (more - nr_handles) * sizeof(struct handle *));
		nr_handles = more;
	}
	if (!handles[object->id])
		handles[object->id] = map_object(object, object_path(object->id, path));
	return handles[object->id];
}

struct handle *object_of(int fd, enum object_kind kind)
{
	uint32_t none = 0, *id = (size_t)fd < sizeof(ids) / sizeof(ids[0]) ? &ids[fd] : &none;
	struct handle *found = *id < nr_handles ? handles[*id] : NULL;
	struct object object;

	if (!found && read_object(fd, &object)) {
		found = handle_of(&object);
		*id = object.id;
	}
	return found && found->object->kind == kind ? found : NULL;
}

int object_open_id(uint32_t id, enum object_kind kind)
{
	char path[PATH_MAX];
	int fd = object_open(object_path(id, path));

	if ((size_t)fd < sizeof(ids) / sizeof(ids[0]))
		ids[fd] = id;
	if (fd >= 0 && !object_of(fd, kind)) {
		close(fd);
		fd = -ENOENT;
	}
	return fd;
}

struct handle *object_by_id(uint32_t id)
{
	struct handle *found = id < nr_handles ? handles[id] : NULL;
	struct object object;
	char path[PATH_MAX];
	int fd;

	if (found || !id)
		return found;
	fd = open(object_path(id, path), O_RDWR | O_CLOEXEC);
	if (fd >= 0 && read_object(fd, &object))
		found = handle_of(&object);
	if (fd >= 0)
		close(fd);
	return found;
}

bool object_is_held(uint32_t id)
{
	struct stat file;
	char path[PATH_MAX];
	bool held;
	int fd;

	if (stat(object_path(id, path), &file) == 0 && file.st_nlink > 1)
		return true;
	fd = open(path, O_RDWR | O_CLOEXEC);
	if (fd < 0)
		return false;
	held = flock(fd, LOCK_EX | LOCK_NB) < 0;
	close(fd);
	return held;
}

/* ---- Garbage collection ---------------------------------------------------------------------- */

static void mark(uint32_t id, uint8_t *marked);

static void mark_inner(struct handle *map, uint8_t *marked)
{
	const uint32_t type = map->object->map.type;

	if (type != BPF_MAP_TYPE_ARRAY_OF_MAPS && type != BPF_MAP_TYPE_PROG_ARRAY)
		return;
	for (uint32_t i = 0; i < map->max_entries; i++)
		mark(*(uint32_t *)(map->data + i * map_value_stride(map->object)), marked);
}

static void mark_used(struct handle *program, uint8_t *marked)
{
	const struct bpf_insn *insns = (const struct bpf_insn *)program->data;

	for (uint32_t i = 0; i < program->object->program.nr_insns; i++)
		if (insn_names_map(&insns[i]))
			mark((uint32_t)insns[i].imm, marked);
}

static void mark(uint32_t id, uint8_t *marked)
{
	struct handle *found = id && id <= world->last_id && !marked[id] ? object_by_id(id) : NULL;

	if (!found)
		return;
	marked[id] = 1;
	if (found->object->kind == OBJECT_MAP) {
		mark(found->object->map.btf, marked);
		mark_inner(found, marked);
	} else if (found->object->kind == OBJECT_PROGRAM)
		mark_used(found, marked);
	else if (found->object->kind == OBJECT_LINK)
		mark(found->object->link.program, marked);
}

static void forget(uint32_t id)
{
	if (id >= nr_handles || !handles[id])
		return;
	munmap(handles[id]->data, handles[id]->object->data_bytes + PAGE);
	free(handles[id]->program);
	free(handles[id]);
	handles[id] = NULL;
}

void objects_forget(void)
{
	for (uint32_t id = 0; id < nr_handles; id++)
		forget(id);
	free(handles);
	handles = NULL;
	nr_handles = 0;
}

void objects_switch(const struct world *from, const struct world *to)
{
	size_t i = 0;

	while (i < MAX_KERNELS && left[i].world)
		i++;
	if (from && i < MAX_KERNELS) {
		left[i] = (typeof(left[i])){from, handles, nr_handles};
		handles = NULL;
		nr_handles = 0;
	}
	objects_forget();
	for (i = 0; i < MAX_KERNELS; i++)
		if (left[i].world == to) {
			handles = left[i].handles;
			nr_handles = left[i].nr_handles;
			left[i].world = NULL;
		}
}

static void each_object(void (*each)(uint32_t id, uint8_t *marked), uint8_t *marked)
{
	char path[PATH_MAX];
	struct dirent *entry;
	DIR *dir;

	snprintf(path, sizeof(path), "%s/objects", getenv(KERNEL_FOLDER));
	dir = opendir(path);
	while (dir && (entry = readdir(dir)))
		if (entry->d_name[0] != '.')
			each((uint32_t)atoi(entry->d_name), marked);
	if (dir)
		closedir(dir);
}

static void mark_held(uint32_t id, uint8_t *marked)
{
	if (object_is_held(id))
		mark(id, marked);
}

static void remove_unmarked(uint32_t id, uint8_t *marked)
{
	char path[PATH_MAX];

	if (marked[id])
		return;
	forget(id);
	unlink(object_path(id, path));
}

void kernel_collect(void)
{
	uint8_t *marked;

	kernel_lock();
	marked = calloc(world->last_id + 1, 1);
	if (!marked)
		abort();
	for (size_t i = 0; i < MAX_ATTACHED; i++)
		mark(world->filters[i].program, marked);
	for (size_t i = 0; i < MAX_DEVICES; i++)
		mark(world->devices[i].xdp, marked);
	each_object(mark_held, marked);
	each_object(remove_unmarked, marked);
	kernel_unlock();
	free(marked);
}
