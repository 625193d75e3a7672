// SPDX-License-Identifier: GPL-2.0
#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <linux/pkt_cls.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <bpf/bpf.h>

#include "file.h"
#include "log.h"
#include "maps.h"
#include "blocker.h"
#include "util.h"
#include "api/pins/view.h"

#define DROPS "drops"

static const struct hook_side sides[HOOK_SIDES] = {
	{"link_in", 0, .egress = true},
	{"link_out", 0, .egress = false},
};

static const char *blocker_path(const char *instance, const char *part, char *path)
{
	char name[NAME_MAX + 1];

	snprintf(name, sizeof(name), "%s%s", instance, DFW_BLOCKER_SUFFIX);
	return pin_path(name, part, path);
}

static int open_blocker_drops(const char *instance)
{
	char path[PATH_MAX];
	_cleanup_close_ int map = pin_open(blocker_path(instance, DROPS, path));
	int r;

	if (map != -ENOENT)
		return TAKE_FD(map);
	map = bpf_map_create(BPF_MAP_TYPE_ARRAY, "shut_drops", sizeof(uint32_t), sizeof(uint64_t),
			     1, NULL);
	r = map < 0 ? map : bpf_obj_pin(map, path);
	return r < 0 ? r : TAKE_FD(map);
}

/* Counts the packet, and drops it. */
static int load_program(int drops)
{
	const struct bpf_insn program[] = {
		{.code = BPF_LD | BPF_DW, /* and BPF_IMM, which is 0, too */
		 .dst_reg = BPF_REG_1,
		 .src_reg = BPF_PSEUDO_MAP_VALUE,
		 .imm = drops},
		{},
		{.code = BPF_ALU64 | BPF_MOV | BPF_K, .dst_reg = BPF_REG_2, .imm = 1},
		{.code = BPF_STX | BPF_ATOMIC | BPF_DW,
		 .dst_reg = BPF_REG_1,
		 .src_reg = BPF_REG_2,
		 .imm = BPF_ADD},
		{.code = BPF_ALU64 | BPF_MOV | BPF_K, .dst_reg = BPF_REG_0, .imm = TC_ACT_SHOT},
		{.code = BPF_JMP | BPF_EXIT},
	};

	return bpf_prog_load(BPF_PROG_TYPE_SCHED_CLS, BLOCKER_PROGRAM, "GPL", program,
			     ARRAY_SIZE(program), NULL);
}

int blocker_program(const char *instance)
{
	char path[PATH_MAX];
	_cleanup_close_ int drops = -1;
	int r = directory_make(blocker_path(instance, NULL, path), 0700);

	if (r == 0)
		drops = r = open_blocker_drops(instance);
	return r < 0 ? r : load_program(drops);
}

int blocker_attach(const struct hooks *hooks, const char *instance, uint32_t ifindex, int program)
{
	char part[16], path[PATH_MAX];
	int r;

	snprintf(part, sizeof(part), "%u", ifindex);
	r = directory_make(blocker_path(instance, part, path), 0700);
	return r < 0 ? r : hooks_block(hooks, path, sides, ifindex, program);
}

struct hook_owner blocker_owner(const struct hooks *hooks, uint32_t ifindex)
{
	struct hook_owner owner = {.sides = sides};

	snprintf(owner.folder, sizeof(owner.folder), "../%s%s/%u", hooks->object->instance,
		 DFW_BLOCKER_SUFFIX, ifindex);
	return owner;
}

int blocker_end(const char *instance, const char *run_dir,
		bool (*stays)(uint32_t ifindex, void *data), void *data)
{
	char path[PATH_MAX], part[16];
	DIR *dir;
	struct dirent *entry;
	int left = 0, r = pin_folder_open_optional(blocker_path(instance, NULL, path), &dir);

	while (dir && (entry = readdir(dir))) {
		uint32_t ifindex = (uint32_t)strtoul(entry->d_name, NULL, 10);
		int one;

		if (!ifindex)
			continue;
		if (stays && stays(ifindex, data)) {
			left++;
			continue;
		}
		snprintf(part, sizeof(part), "%u", ifindex);
		one = hooks_block_end(run_dir, blocker_path(instance, part, path), sides, ifindex);
		if (one == 0)
			one = directory_remove(path);
		if (one < 0)
			r = fail_errno(one, "device %u stays blocked", ifindex);
	}
	if (dir)
		closedir(dir);
	if (r == 0 && !left)
		r = directory_remove(blocker_path(instance, NULL, path));
	return r < 0 ? r : left;
}
