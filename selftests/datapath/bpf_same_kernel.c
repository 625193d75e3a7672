// SPDX-License-Identifier: GPL-2.0
/* The simulated kernel answers bpf(2) as the real one does: the same calls on both, side by
 * side. */
#include <errno.h>
#include <limits.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <bpf/bpf.h>
#include <bpf/libbpf.h>

#include "selftests/support/check.h"
#include "common/base/file.h"
#include "selftests/support/kernel_sim/kernel.h"
#include "common/base/util.h"

#define PINS	    "/sys/fs/bpf/dfw-same"
#define TCX_INGRESS ((enum bpf_attach_type)46)
#define MAX_ITEMS   96

struct answers {
	size_t nr;
	struct {
		const char *call;
		long answer;
	} all[MAX_ITEMS];
};

/* All valid fds compare equal. */
#define FD(call)   ((call) >= 0 ? 0 : -errno)
#define NOTE(call) (answers->all[answers->nr++] = (typeof(answers->all[0])){#call, (call)})

static int make(enum bpf_map_type type, uint32_t key, uint32_t value, uint32_t entries,
		uint32_t flags)
{
	LIBBPF_OPTS(bpf_map_create_opts, options, .map_flags = flags);

	return bpf_map_create(type, "same", key, value, entries, &options);
}

static int put(int map, uint32_t key, uint64_t value, uint64_t flags)
{
	return bpf_map_update_elem(map, &key, &value, flags);
}

static long get(int map, uint32_t key)
{
	uint64_t value = 0;
	int r = bpf_map_lookup_elem(map, &key, &value);

	return r < 0 ? r : (long)value;
}

static int erase(int map, uint32_t key)
{
	return bpf_map_delete_elem(map, &key);
}

static long after(int map, uint32_t key)
{
	uint32_t next;
	int r = bpf_map_get_next_key(map, &key, &next);

	return r < 0 ? r : (long)next;
}

static long batch(int map, uint32_t wanted)
{
	uint32_t keys[8], index[2], got = wanted;
	uint64_t values[8];
	int r = bpf_map_lookup_batch(map, NULL, index, keys, values, &got, NULL);

	return r * 100 - (long)got;
}

static void ask_elements(struct answers *answers)
{
	int array = make(BPF_MAP_TYPE_ARRAY, 4, 8, 3, 0);
	int hash = make(BPF_MAP_TYPE_HASH, 4, 8, 2, 0);

	NOTE(FD(make(BPF_MAP_TYPE_ARRAY, 8, 8, 3, 0)));
	NOTE(FD(make(BPF_MAP_TYPE_ARRAY, 4, 8, 0, 0)));
	NOTE(FD(make(BPF_MAP_TYPE_LPM_TRIE, 8, 8, 3, 0)));
	NOTE(FD(make(BPF_MAP_TYPE_RINGBUF, 0, 0, 100, 0)));
	NOTE(put(array, 2, 5, BPF_ANY));
	NOTE(get(array, 2));
	NOTE(put(array, 3, 5, BPF_ANY));
	NOTE(put(array, 2, 5, BPF_NOEXIST));
	NOTE(put(array, 2, 5, 77));
	NOTE(get(array, 3));
	NOTE(erase(array, 2));
	NOTE(after(array, 1));
	NOTE(after(array, 2));
	NOTE(after(array, 9));
	NOTE(batch(array, 3));
	NOTE(batch(array, 5));
	NOTE(get(hash, 1));
	NOTE(put(hash, 1, 5, BPF_EXIST));
	NOTE(put(hash, 1, 5, BPF_NOEXIST));
	NOTE(put(hash, 1, 6, BPF_NOEXIST));
	NOTE(put(hash, 1, 6, BPF_EXIST));
	NOTE(get(hash, 1));
	NOTE(after(hash, 1));
	NOTE(after(hash, 7));
	NOTE(put(hash, 2, 6, BPF_ANY));
	NOTE(put(hash, 3, 6, BPF_ANY));
	NOTE(erase(hash, 3));
	NOTE(erase(hash, 2));
	NOTE(put(-1, 2, 5, BPF_ANY));
	close(array);
	close(hash);
}

static void ask_inner(struct answers *answers)
{
	int inner = make(BPF_MAP_TYPE_ARRAY, 4, 8, 3, 0),
	    longer = make(BPF_MAP_TYPE_ARRAY, 4, 8, 4, 0);
	LIBBPF_OPTS(bpf_map_create_opts, options, .inner_map_fd = (uint32_t)inner);
	int outer = bpf_map_create(BPF_MAP_TYPE_ARRAY_OF_MAPS, "same", 4, 4, 2, &options);

	NOTE(get(outer, 0));
	NOTE(erase(outer, 0));
	NOTE(put(outer, 0, (uint32_t)inner, BPF_ANY));
	NOTE(get(outer, 0) > 0);
	NOTE(put(outer, 1, (uint32_t)longer, BPF_ANY));
	NOTE(put(outer, 2, (uint32_t)inner, BPF_ANY));
	NOTE(erase(outer, 0));
	NOTE(get(outer, 0));
	close(inner);
	close(longer);
	close(outer);
}

static int load(int answer)
{
	const struct bpf_insn insns[] = {
		{.code = BPF_ALU64 | BPF_MOV | BPF_K, .dst_reg = 0, .imm = answer},
		{.code = BPF_JMP | BPF_EXIT},
	};

	return bpf_prog_load(BPF_PROG_TYPE_SCHED_CLS, "same", "GPL", insns, 2, NULL);
}

static long run(int program, uint32_t bytes)
{
	uint8_t frame[64] = {};
	LIBBPF_OPTS(bpf_test_run_opts, options, .data_in = frame, .data_size_in = bytes,
		    .repeat = 1);
	int r = bpf_prog_test_run_opts(program, &options);

	return r < 0 ? r : (long)options.retval;
}

/* Runs an XDP program that calls `helper` with one number, and returns the frame's new length. */
static long xdp_length_after(int helper, int by)
{
	const struct bpf_insn insns[] = {
		{.code = BPF_ALU64 | BPF_MOV | BPF_X, .dst_reg = 6, .src_reg = 1},
		{.code = BPF_ALU64 | BPF_MOV | BPF_K, .dst_reg = 2, .imm = by},
		{.code = BPF_JMP | BPF_CALL, .imm = helper},
		{.code = BPF_ALU64 | BPF_MOV | BPF_X, .dst_reg = 1, .src_reg = 6},
		{.code = BPF_JMP | BPF_CALL, .imm = BPF_FUNC_xdp_get_buff_len},
		{.code = BPF_JMP | BPF_EXIT},
	};
	_cleanup_close_ int program =
		bpf_prog_load(BPF_PROG_TYPE_XDP, "same", "GPL", insns, ARRAY_SIZE(insns), NULL);

	return run(program, 64);
}

static void ask_xdp(struct answers *answers)
{
	static const int steps[] = {-8000, -51, -50, -4, 4, 50, 51, 8000};

	for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
		NOTE(xdp_length_after(BPF_FUNC_xdp_adjust_head, steps[i]));
		NOTE(xdp_length_after(BPF_FUNC_xdp_adjust_tail, steps[i]));
	}
}

static long attached(uint32_t ifindex)
{
	uint32_t ids[4], nr = 4;
	int r = bpf_prog_query((int)ifindex, TCX_INGRESS, 0, NULL, ids, &nr);

	return r < 0 ? r : (long)nr;
}

static long device_of(int link)
{
	struct bpf_link_info info = {};
	uint32_t bytes = sizeof(info);
	int r = bpf_obj_get_info_by_fd(link, &info, &bytes);

	return r < 0 ? r : (long)info.xdp.ifindex;
}

static void ask_links(struct answers *answers)
{
	int one = load(7), two = load(8), link = bpf_link_create(one, 1, TCX_INGRESS, NULL);

	NOTE(run(one, 64));
	NOTE(run(one, 10));
	NOTE(FD(link));
	NOTE(attached(1));
	NOTE(attached(99));
	NOTE(device_of(link));
	NOTE(FD(bpf_link_create(one, 1, TCX_INGRESS, NULL)));
	NOTE(FD(bpf_link_create(one, 99, TCX_INGRESS, NULL)));
	NOTE(bpf_link_update(link, two, NULL));
	NOTE(bpf_obj_pin(link, PINS "/link"));
	close(link);
	NOTE(attached(1));
	link = bpf_obj_get(PINS "/link");
	NOTE(bpf_link_detach(link));
	NOTE(bpf_link_detach(link));
	NOTE(attached(1));
	NOTE(device_of(link));
	NOTE(bpf_link_update(link, one, NULL));
	close(link);
	close(one);
	close(two);
}

static void ask_pins(struct answers *answers)
{
	int map = make(BPF_MAP_TYPE_ARRAY, 4, 8, 3, 0);

	NOTE(bpf_obj_pin(map, PINS "/one"));
	NOTE(bpf_obj_pin(map, PINS "/one"));
	NOTE(bpf_obj_pin(map, PINS "/two"));
	NOTE(bpf_obj_pin(map, PINS "/a.dot"));
	NOTE(bpf_obj_pin(map, PINS "/none/one"));
	NOTE(rename(PINS "/two", PINS "/one"));
	NOTE(access(PINS "/two", F_OK));
	NOTE(FD(bpf_obj_get(PINS "/one")));
	NOTE(FD(bpf_obj_get(PINS "/two")));
	close(map);
}

static bool has_tcx; /* since Linux 6.6; always in the simulated kernel */

static void ask(struct answers *answers)
{
	mkdir(PINS, 0700);
	ask_elements(answers);
	ask_inner(answers);
	if (has_tcx)
		ask_links(answers);
	ask_xdp(answers);
	ask_pins(answers);
	directory_remove(PINS);
}

int main(void)
{
	static struct answers real, simulated;
	char folder[] = "/tmp/dfw-same.XXXXXX", object[PATH_MAX];
	const char *build = getenv("DFW_BUILD");

	if (geteuid() != 0 || unshare(CLONE_NEWNET) < 0) {
		puts("needs root");
		return 77;
	}
	libbpf_set_print(NULL);
	has_tcx = attached(1) == 0;
	ask(&real);
	snprintf(object, sizeof(object), "%s/bpf/dfw_tc.bpf.o", build ? build : "build");
	if (!mkdtemp(folder) || kernel_make(folder, object) < 0) {
		perror(folder);
		return EXIT_FAILURE;
	}
	ask(&simulated);
	directory_remove(folder);
	TEST("the simulated kernel answers as the real one")
	{
		CHECK(real.nr == simulated.nr);
		for (size_t i = 0; i < real.nr; i++)
			if (!CHECK(real.all[i].answer == simulated.all[i].answer))
				printf("# %s: %ld, simulated %ld\n", real.all[i].call,
				       real.all[i].answer, simulated.all[i].answer);
	}
	return check_done();
}
