// SPDX-License-Identifier: GPL-2.0
/* bpf(2), see <kernel.h>. Errors are those of Linux 6.6 and later;
 * selftests/datapath/bpf_same_kernel.c compares them. */
#include <errno.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "selftests/support/kernel_sim/calls.h"
#include "selftests/support/kernel_sim/kernel.h"

#define TCX_INGRESS  46
#define TCX_EGRESS   47
#define TCX_BEFORE   (1U << 3)
#define TCX_AFTER    (1U << 4)
#define TCX_RELATIVE (1U << 13)

static void *user(uint64_t address)
{
	return (void *)(uintptr_t)address; // NOLINT: the caller's pointers come as numbers
}

/* ---- Elements of maps ------------------------------------------------------------------------ */

/* The size of a value in user space. A per-CPU map has one value for each CPU. */
static size_t user_bytes(const struct handle *map)
{
	const size_t stride = map_value_stride(map->object), value = map->object->map.value_bytes;

	return stride >= value + 8 ? stride : value;
}

static long get_element(struct handle *map, const void *key, void *value)
{
	const void *found;

	if (map->object->map.type == BPF_MAP_TYPE_RINGBUF)
		return -EOPNOTSUPP;
	found = map_find(map, key);
	if (!found || (map->object->map.type == BPF_MAP_TYPE_ARRAY_OF_MAPS && !*(uint32_t *)found))
		return -ENOENT;
	memcpy(value, found, user_bytes(map));
	return 0;
}

static long put_inner(struct handle *outer, const void *key, int fd, uint64_t flags)
{
	struct handle *inner = object_of(fd, OBJECT_MAP);
	const struct object *is = inner ? inner->object : NULL, *wanted = outer->object;

	if (!inner)
		return -EBADF;
	if (is->map.type != wanted->map.inner.type ||
	    is->map.key_bytes != wanted->map.inner.key_bytes ||
	    is->map.value_bytes != wanted->map.inner.value_bytes ||
	    is->map.flags != wanted->map.inner.flags ||
	    (is->map.type == BPF_MAP_TYPE_ARRAY && !(is->map.flags & BPF_F_INNER_MAP) &&
	     is->map.entries != wanted->map.inner.entries))
		return -EINVAL;
	return map_write(outer, key, &is->id, flags);
}

static long put_element(struct handle *map, const void *key, const void *value, uint64_t flags)
{
	long r;

	if (map->object->map.type == BPF_MAP_TYPE_RINGBUF)
		return -EOPNOTSUPP;
	if (map->object->map.type == BPF_MAP_TYPE_ARRAY_OF_MAPS)
		return put_inner(map, key, *(const int *)value, flags);
	if (map->object->map.type == BPF_MAP_TYPE_PROG_ARRAY) {
		const struct handle *program = object_of(*(const int *)value, OBJECT_PROGRAM);

		return program ? map_write(map, key, &program->object->id, flags) : -EBADF;
	}
	r = map_write(map, key, value, flags);
	if (r == 0 && user_bytes(map) > map->object->map.value_bytes)
		memcpy(map_find(map, key), value, user_bytes(map));
	return r;
}

static long remove_element(struct handle *map, const void *key)
{
	const uint32_t index = *(const uint32_t *)key, none = 0;

	if (map->object->map.type != BPF_MAP_TYPE_ARRAY_OF_MAPS)
		return map_erase(map, key);
	if (index >= map->max_entries)
		return -E2BIG;
	return *(uint32_t *)map_find(map, key) ? map_write(map, key, &none, 0) : -ENOENT;
}

static bool has_slots(const struct handle *map)
{
	return map->object->map.type == BPF_MAP_TYPE_HASH ||
	       map->object->map.type == BPF_MAP_TYPE_PERCPU_HASH ||
	       map->object->map.type == BPF_MAP_TYPE_LRU_HASH ||
	       map->object->map.type == BPF_MAP_TYPE_LPM_TRIE;
}

/* If `key` was deleted, the walk starts again from the first key. */
static long next_key(struct handle *map, const void *key, void *next)
{
	void *found, *value;

	if (has_slots(map)) {
		if (!map_next(map, key ? map_slot(map, key) : 0, &found, &value))
			return -ENOENT;
		memcpy(next, found, map->object->map.key_bytes);
		return 0;
	}
	if (map->object->map.type == BPF_MAP_TYPE_RINGBUF)
		return -EOPNOTSUPP;
	if (key && *(const uint32_t *)key < map->max_entries) {
		*(uint32_t *)next = *(const uint32_t *)key + 1;
		return *(uint32_t *)next < map->max_entries ? 0 : -ENOENT;
	}
	*(uint32_t *)next = 0;
	return 0;
}

static long element_call(int command, union bpf_attr *attr)
{
	struct handle *map = object_of((int)attr->map_fd, OBJECT_MAP);
	void *key = user(attr->key), *value = user(attr->value);

	if (!map)
		return -EBADF;
	switch (command) {
	case BPF_MAP_LOOKUP_ELEM:
		return get_element(map, key, value);
	case BPF_MAP_UPDATE_ELEM:
		return put_element(map, key, value, attr->flags);
	case BPF_MAP_DELETE_ELEM:
		return remove_element(map, key);
	}
	return next_key(map, key, value);
}

/* ---- Many elements --------------------------------------------------------------------------- */

static long put_batch(struct handle *map, union bpf_attr *attr)
{
	const uint8_t *keys = user(attr->batch.keys), *values = user(attr->batch.values);
	const uint32_t wanted = attr->batch.count;
	long r = 0;

	attr->batch.count = 0;
	for (uint32_t i = 0; i < wanted && r == 0; i++) {
		r = put_element(map, keys + i * map->object->map.key_bytes,
				values + i * user_bytes(map), attr->batch.elem_flags);
		attr->batch.count += r == 0;
	}
	return r;
}

/* dfwd often reads large arrays back, so this looks up only the first element. */
static void get_array_range(struct handle *map, int fd, uint32_t first, uint32_t nr, uint8_t *keys,
			    uint8_t *values)
{
	const size_t stride = map_value_stride(map->object), bytes = user_bytes(map);
	const uint8_t *from = map_find(map, &(uint32_t){first});

	for (uint32_t i = 0; i < nr; i++)
		memcpy(keys + i * sizeof(i), &(uint32_t){first + i}, sizeof(i));
	/* Unlike the mapping, the file gives its holes without allocating them. */
	if (bytes == stride) {
		if (pread(fd, values, nr * bytes, from - map->data) < 0)
			abort();
		return;
	}
	for (uint32_t i = 0; i < nr; i++)
		memcpy(values + i * bytes, from + i * stride, bytes);
}

/* The place is the number of the last slot or index that was handed out, plus 1 for an index. */
static long get_batch(struct handle *map, union bpf_attr *attr)
{
	uint8_t *keys = user(attr->batch.keys), *values = user(attr->batch.values);
	const uint32_t wanted = attr->batch.count, *from = user(attr->batch.in_batch);
	uint32_t index = from ? *from : 0, got = 0;

	if (!has_slots(map) && index < map->max_entries) {
		got = MIN(wanted, map->max_entries - index);
		get_array_range(map, (int)attr->batch.map_fd, index, got, keys, values);
		index += got;
	}
	for (; got < wanted; got++) {
		void *key = &index, *value = NULL;
		uint32_t next = has_slots(map) ? map_next(map, index, &key, &value) : index + 1;

		if (has_slots(map) ? !next : index >= map->max_entries)
			break;
		if (!value)
			value = map_find(map, key);
		memcpy(keys + got * map->object->map.key_bytes, key, map->object->map.key_bytes);
		memcpy(values + got * user_bytes(map), value, user_bytes(map));
		index = next;
	}
	attr->batch.count = got;
	*(uint32_t *)user(attr->batch.out_batch) = index;
	return got < wanted ? -ENOENT : 0;
}

static long batch_call(int command, union bpf_attr *attr)
{
	struct handle *map = object_of((int)attr->batch.map_fd, OBJECT_MAP);

	if (!map)
		return -EBADF;
	if (map->object->map.type == BPF_MAP_TYPE_RINGBUF)
		return -524; /* ENOTSUPP, for which user space has no name */
	return command == BPF_MAP_UPDATE_BATCH ? put_batch(map, attr) : get_batch(map, attr);
}

/* ---- Programs and types ---------------------------------------------------------------------- */

static int id_of(int fd)
{
	struct handle *map = object_of(fd, OBJECT_MAP);

	return map ? (int)map->object->id : -EBADF;
}

/* Replaces the fds of maps by their ids, since fds end with the process. */
static int keep_maps(struct bpf_insn *insns, uint32_t nr, const int *fds)
{
	for (uint32_t i = 0; i + 1 < nr; i++) {
		struct bpf_insn *insn = &insns[i];

		if (insn->code != (BPF_LD | BPF_IMM | BPF_DW))
			continue;
		i++;
		if (insn->src_reg == BPF_PSEUDO_MAP_IDX ||
		    insn->src_reg == BPF_PSEUDO_MAP_IDX_VALUE) {
			insn->src_reg = insn->src_reg == BPF_PSEUDO_MAP_IDX ? BPF_PSEUDO_MAP_FD
									    : BPF_PSEUDO_MAP_VALUE;
			insn->imm = fds[insn->imm];
		}
		if (insn->src_reg != BPF_PSEUDO_MAP_FD && insn->src_reg != BPF_PSEUDO_MAP_VALUE)
			continue;
		insn->imm = id_of(insn->imm);
		if (insn->imm < 0)
			return insn->imm;
	}
	return 0;
}

static long load_program(const union bpf_attr *attr)
{
	struct object new = {.kind = OBJECT_PROGRAM,
			     .program = {.type = attr->prog_type, .nr_insns = attr->insn_cnt}};
	const size_t bytes = attr->insn_cnt * sizeof(struct bpf_insn);
	struct bpf_insn *insns = malloc(bytes);
	struct handle *program;
	int r;

	if (!insns)
		return -ENOMEM;
	memcpy(insns, user(attr->insns), bytes);
	memcpy(new.name, attr->prog_name, sizeof(new.name));
	r = keep_maps(insns, attr->insn_cnt, user(attr->fd_array));
	if (r == 0)
		r = object_make(&new, bytes);
	program = r < 0 ? NULL : object_of(r, OBJECT_PROGRAM);
	if (program)
		memcpy(program->data, insns, bytes);
	free(insns);
	return r;
}

static long load_types(const union bpf_attr *attr)
{
	const struct object new = {.kind = OBJECT_BTF, .btf_bytes = attr->btf_size};
	int fd = object_make(&new, attr->btf_size);
	struct handle *btf = fd < 0 ? NULL : object_of(fd, OBJECT_BTF);

	if (btf)
		memcpy(btf->data, user(attr->btf), attr->btf_size);
	return fd;
}

static long run_once(union bpf_attr *attr)
{
	struct handle *program = object_of((int)attr->test.prog_fd, OBJECT_PROGRAM);
	const uint32_t bytes = attr->test.data_size_in, capacity = bytes + 256;
	const struct __sk_buff *context = user(attr->test.ctx_in);
	struct __sk_buff *left = user(attr->test.ctx_out);
	struct skb skb = {.bytes = bytes,
			  .headroom = XDP_PACKET_HEADROOM,
			  .capacity = capacity,
			  .shown = {.ifindex = 1}};
	uint8_t *buffer;

	if (!program)
		return -EBADF;
	if (bytes < 14)
		return -EINVAL;
	buffer = calloc(1, skb.headroom + capacity);
	if (!buffer)
		return -ENOMEM;
	skb.data = buffer + skb.headroom;
	memcpy(skb.data, user(attr->test.data_in), bytes);
	memcpy(&skb.shown.protocol, skb.data + 12, 2);
	if (context) {
		skb.shown.ifindex = context->ifindex;
		skb.shown.mark = context->mark;
	}
	attr->test.retval = program_run(program, &skb);
	if (left)
		*left = (struct __sk_buff){.ifindex = skb.shown.ifindex, .mark = skb.shown.mark};
	if (attr->test.data_out && attr->test.data_size_out)
		memcpy(user(attr->test.data_out), skb.data,
		       skb.bytes < attr->test.data_size_out ? skb.bytes : attr->test.data_size_out);
	attr->test.data_size_out = skb.bytes;
	attr->test.duration = 0;
	free(buffer);
	return 0;
}

/* ---- Links ----------------------------------------------------------------------------------- */

static void forget_attached(uint32_t i)
{
	world->nr_attached--;
	memmove(&world->attached[i], &world->attached[i + 1],
		(world->nr_attached - i) * sizeof(world->attached[0]));
}

/* A link ends with its last reference, or with its device. */
static void settle_links(uint32_t ifindex, uint32_t type)
{
	for (uint32_t i = world->nr_attached; i > 0; i--) {
		const struct attached *one = &world->attached[i - 1];

		if (one->ifindex == ifindex && one->type == type && !object_is_held(one->link))
			forget_attached(i - 1);
	}
}

static bool is_there(uint32_t ifindex, uint32_t type, uint32_t program)
{
	for (uint32_t i = 0; i < world->nr_attached; i++)
		if (world->attached[i].ifindex == ifindex && world->attached[i].type == type &&
		    object_by_id(world->attached[i].link)->object->link.program == program)
			return true;
	return false;
}

static uint32_t index_of(const union bpf_attr *attr, uint32_t ifindex, uint32_t type)
{
	struct handle *other =
		attr->link_create.flags & TCX_RELATIVE
			? object_of((int)attr->link_create.target_btf_id, OBJECT_LINK)
			: NULL;
	uint32_t i = 0;

	if (!(attr->link_create.flags & TCX_BEFORE) && !other)
		return world->nr_attached;
	while (i < world->nr_attached &&
	       (world->attached[i].ifindex != ifindex || world->attached[i].type != type ||
		(other && world->attached[i].link != other->object->id)))
		i++;
	return attr->link_create.flags & TCX_AFTER && i < world->nr_attached ? i + 1 : i;
}

static long create_link(const union bpf_attr *attr)
{
	struct handle *program = object_of((int)attr->link_create.prog_fd, OBJECT_PROGRAM);
	const uint32_t ifindex = attr->link_create.target_ifindex,
		       type = attr->link_create.attach_type;
	struct object new = {.kind = OBJECT_LINK, .link = {.ifindex = ifindex, .type = type}};
	uint32_t index;
	int fd;

	if (!program)
		return -EBADF;
	if (type != TCX_INGRESS && type != TCX_EGRESS)
		return -EINVAL;
	if (!device_of(ifindex))
		return -ENODEV;
	settle_links(ifindex, type);
	if (is_there(ifindex, type, program->object->id))
		return -EEXIST;
	if (world->nr_attached == MAX_ATTACHED)
		return -ERANGE;
	new.link.program = program->object->id;
	fd = object_make(&new, 0);
	if (fd < 0)
		return fd;
	index = index_of(attr, ifindex, type);
	memmove(&world->attached[index + 1], &world->attached[index],
		(world->nr_attached - index) * sizeof(world->attached[0]));
	world->attached[index] = (struct attached){ifindex, type, world->last_id};
	world->nr_attached++;
	return fd;
}

static long update_link(const union bpf_attr *attr)
{
	struct handle *link = object_of((int)attr->link_update.link_fd, OBJECT_LINK);
	struct handle *program = object_of((int)attr->link_update.new_prog_fd, OBJECT_PROGRAM);

	if (!link || !program)
		return -EBADF;
	if (!link->object->link.ifindex)
		return -ENOLINK;
	link->object->link.program = program->object->id;
	return 0;
}

void links_end(uint32_t ifindex, uint32_t link)
{
	for (uint32_t i = world->nr_attached; i > 0; i--) {
		const struct attached attached = world->attached[i - 1];

		if (attached.ifindex != ifindex && attached.link != link)
			continue;
		object_by_id(attached.link)->object->link.ifindex = 0;
		forget_attached(i - 1);
	}
}

static long detach_link(const union bpf_attr *attr)
{
	struct handle *link = object_of((int)attr->link_detach.link_fd, OBJECT_LINK);

	if (!link)
		return -EBADF;
	if (!link->object->link.ifindex)
		return 0;
	links_end(0, link->object->id);
	return 0;
}

static long query_programs(union bpf_attr *attr)
{
	uint32_t *ids = user(attr->query.prog_ids), capacity = attr->query.prog_cnt, nr = 0;

	if (attr->query.attach_type != TCX_INGRESS && attr->query.attach_type != TCX_EGRESS)
		return -EINVAL;
	if (!device_of(attr->query.target_fd))
		return -ENODEV;
	settle_links(attr->query.target_fd, attr->query.attach_type);
	for (uint32_t i = 0; i < world->nr_attached; i++) {
		const struct attached *attached = &world->attached[i];

		if (attached->ifindex != attr->query.target_fd ||
		    attached->type != attr->query.attach_type)
			continue;
		if (ids && nr < capacity)
			ids[nr] = object_by_id(attached->link)->object->link.program;
		nr++;
	}
	attr->query.prog_cnt = nr;
	return ids && nr > capacity ? -ENOSPC : 0;
}

/* ---- Information about objects --------------------------------------------------------------- */

static void tell(union bpf_attr *attr, const void *info, size_t bytes)
{
	if (attr->info.info_len < bytes)
		bytes = attr->info.info_len;
	memcpy(user(attr->info.info), info, bytes);
	attr->info.info_len = (uint32_t)bytes;
}

static void tell_map(union bpf_attr *attr, const struct object *map)
{
	struct bpf_map_info info = {.type = map->map.type,
				    .id = map->id,
				    .key_size = map->map.key_bytes,
				    .value_size = map->map.value_bytes,
				    .max_entries = map->map.entries,
				    .map_flags = map->map.flags,
				    .btf_id = map->map.btf,
				    .btf_key_type_id = map->map.btf_key,
				    .btf_value_type_id = map->map.btf_value};

	memcpy(info.name, map->name, sizeof(info.name));
	tell(attr, &info, sizeof(info));
}

/* Lists the maps that the program uses, at most `capacity` of them. */
static uint32_t program_maps(const struct handle *program, uint32_t *ids, uint32_t capacity)
{
	const struct bpf_insn *insns = (const struct bpf_insn *)program->data;
	uint32_t nr = 0;

	for (uint32_t i = 0; i < program->object->program.nr_insns && nr < capacity; i++) {
		uint32_t k = 0;

		if (!insn_names_map(&insns[i]))
			continue;
		while (k < nr && ids[k] != (uint32_t)insns[i].imm)
			k++;
		ids[k] = (uint32_t)insns[i].imm;
		nr += k == nr;
	}
	return nr;
}

static void tell_program(union bpf_attr *attr, const struct handle *program)
{
	const struct bpf_prog_info *asked = user(attr->info.info);
	struct bpf_prog_info info = {.type = program->object->program.type,
				     .id = program->object->id,
				     .map_ids = asked->map_ids};

	memcpy(info.name, program->object->name, sizeof(info.name));
	info.nr_map_ids = program_maps(program, asked->map_ids ? user(asked->map_ids) : NULL,
				       asked->nr_map_ids);
	tell(attr, &info, sizeof(info));
}

static long tell_info(union bpf_attr *attr)
{
	const int fd = (int)attr->info.bpf_fd;
	struct handle *found = object_of(fd, OBJECT_MAP);

	if (found) {
		tell_map(attr, found->object);
		return 0;
	}
	found = object_of(fd, OBJECT_PROGRAM);
	if (found) {
		tell_program(attr, found);
		return 0;
	}
	found = object_of(fd, OBJECT_LINK);
	if (found) {
		struct bpf_link_info info = {.type = 11, /* BPF_LINK_TYPE_TCX */
					     .id = found->object->id,
					     .prog_id = found->object->link.program};

		info.xdp.ifindex = found->object->link.ifindex; /* info.tcx begins like it */
		tell(attr, &info, sizeof(info));
		return 0;
	}
	found = object_of(fd, OBJECT_BTF);
	if (found) {
		struct bpf_btf_info *to = user(attr->info.info);
		const uint32_t bytes = found->object->btf_bytes;

		if (to->btf)
			memcpy(user(to->btf), found->data,
			       bytes < to->btf_size ? bytes : to->btf_size);
		to->btf_size = bytes;
		to->id = found->object->id;
		return 0;
	}
	return -EBADF;
}

static const char *pin_of(const union bpf_attr *attr, char *buffer)
{
	return kernel_path(user(attr->pathname), buffer);
}

static long pin(const union bpf_attr *attr)
{
	char path[PATH_MAX], from[64];
	const char *to = pin_of(attr, path);

	if (to != path || strchr(strrchr(to, '/'), '.'))
		return -EPERM;
	snprintf(from, sizeof(from), "/proc/thread-self/fd/%u", attr->bpf_fd);
	return linkat(AT_FDCWD, from, AT_FDCWD, to, AT_SYMLINK_FOLLOW) < 0 ? -errno : 0;
}

static long get_pin(const union bpf_attr *attr)
{
	char path[PATH_MAX];

	return object_open(pin_of(attr, path));
}

/* ---- The system call ------------------------------------------------------------------------- */

/* Knows only the links that are attached. */
static long next_link(union bpf_attr *attr)
{
	attr->next_id = UINT32_MAX;
	for (uint32_t i = 0; i < world->nr_attached; i++)
		if (world->attached[i].link > attr->start_id &&
		    world->attached[i].link < attr->next_id)
			attr->next_id = world->attached[i].link;
	return attr->next_id == UINT32_MAX ? -ENOENT : 0;
}

static long bpf(int command, union bpf_attr *attr)
{
	switch (command) {
	case BPF_MAP_CREATE:
		return map_make(attr);
	case BPF_MAP_LOOKUP_ELEM:
	case BPF_MAP_UPDATE_ELEM:
	case BPF_MAP_DELETE_ELEM:
	case BPF_MAP_GET_NEXT_KEY:
		return element_call(command, attr);
	case BPF_MAP_LOOKUP_BATCH:
	case BPF_MAP_UPDATE_BATCH:
		return batch_call(command, attr);
	case BPF_MAP_FREEZE:
	case BPF_PROG_BIND_MAP:
		return 0;
	case BPF_PROG_LOAD:
		return load_program(attr);
	case BPF_BTF_LOAD:
		return load_types(attr);
	case BPF_PROG_TEST_RUN:
		return run_once(attr);
	case BPF_LINK_CREATE:
		return create_link(attr);
	case BPF_LINK_UPDATE:
		return update_link(attr);
	case BPF_LINK_DETACH:
		return detach_link(attr);
	case BPF_PROG_QUERY:
		return query_programs(attr);
	case BPF_OBJ_GET_INFO_BY_FD:
		return tell_info(attr);
	case BPF_OBJ_PIN:
		return pin(attr);
	case BPF_OBJ_GET:
		return get_pin(attr);
	case BPF_LINK_GET_NEXT_ID:
		return next_link(attr);
	case BPF_MAP_GET_FD_BY_ID:
		return object_open_id(attr->map_id, OBJECT_MAP);
	case BPF_PROG_GET_FD_BY_ID:
		return object_open_id(attr->prog_id, OBJECT_PROGRAM);
	case BPF_BTF_GET_FD_BY_ID:
		return object_open_id(attr->btf_id, OBJECT_BTF);
	}
	fprintf(stderr, "the simulated kernel has no command %d of bpf(2)\n", command);
	return -EINVAL;
}

/* The caller's `attr` may be shorter than ours, and is written to. */
static long call_bpf(int command, void *attr, size_t bytes)
{
	union bpf_attr copy = {};
	long r;

	if (bytes > sizeof(copy))
		return -E2BIG;
	/* It may end a thread that stands for a process, which would then keep the lock. */
	if (call_fails(command))
		return -ENOMEM;
	memcpy(&copy, attr, bytes);
	kernel_lock();
	r = bpf(command, &copy);
	kernel_unlock();
	memcpy(attr, &copy, bytes);
	return r;
}

/* Does the command's effect outlive the process? Unpinned objects end with the process. */
static bool changes(int command)
{
	switch (command) {
	case BPF_MAP_UPDATE_ELEM:
	case BPF_MAP_UPDATE_BATCH:
	case BPF_MAP_DELETE_ELEM:
	case BPF_PROG_TEST_RUN:
	case BPF_LINK_UPDATE:
	case BPF_LINK_DETACH:
	case BPF_OBJ_PIN:
		return true;
	}
	return false;
}

/* libbpf reaches the kernel through this function. */
long syscall(long number, ...)
{
	long a[6], r;
	va_list list;

	va_start(list, number);
	for (int i = 0; i < 6; i++)
		a[i] = va_arg(list, long);
	va_end(list);
	/* Landlock would close the folder of this kernel's own state. */
	if (number == SYS_landlock_create_ruleset && world) {
		errno = ENOSYS;
		return -1;
	}
	if (number == SYS_bpf && changes((int)a[0]))
		count_call();
	if (number != SYS_bpf || !world)
		return NEXT(syscall)(number, a[0], a[1], a[2], a[3], a[4], a[5]);
	r = call_bpf((int)a[0], (void *)a[1], (size_t)a[2]);
	if (r >= 0)
		return r;
	errno = (int)-r;
	return -1;
}
