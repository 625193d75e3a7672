// SPDX-License-Identifier: GPL-2.0
/*
 * readers.sh preloads this library, because valgrind is at odds with two system calls. It refuses
 * seccomp(2), without which dfwsyncd does not start. And it knows only the oldest forms of bpf(2):
 * it takes a short argument for an error, and does not see all that the kernel writes.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <linux/bpf.h>
#include <stddef.h>
#include <sys/syscall.h>
#include <valgrind/memcheck.h>

#define WRITTEN(address, bytes) VALGRIND_MAKE_MEM_DEFINED_IF_ADDRESSABLE(address, bytes)

static long (*real)(long, ...);

static void mark_entries(__u32 fd, __u64 keys, __u64 values, size_t nr)
{
	struct bpf_map_info map = {};
	union bpf_attr ask = {.info = {fd, sizeof(map), (__u64)&map}};
	size_t bytes;

	real(SYS_bpf, BPF_OBJ_GET_INFO_BY_FD, &ask, sizeof(ask.info));
	bytes = map.value_size;
	if (map.type == BPF_MAP_TYPE_PERCPU_ARRAY || map.type == BPF_MAP_TYPE_PERCPU_HASH ||
	    map.type == BPF_MAP_TYPE_LRU_PERCPU_HASH) {
		int (*cpus)(void) = dlsym(RTLD_DEFAULT, "libbpf_num_possible_cpus");

		bytes = (bytes + 7) / 8 * 8 * (cpus ? cpus() : 1);
	}
	WRITTEN(keys, nr * map.key_size);
	WRITTEN(values, nr * bytes);
}

static void mark_written(long command, const union bpf_attr *attr)
{
	switch (command) {
	case BPF_MAP_LOOKUP_ELEM:
	case BPF_MAP_LOOKUP_AND_DELETE_ELEM:
		mark_entries(attr->map_fd, 0, attr->value, 1);
		break;
	case BPF_MAP_LOOKUP_BATCH:
	case BPF_MAP_LOOKUP_AND_DELETE_BATCH:
		mark_entries(attr->batch.map_fd, attr->batch.keys, attr->batch.values,
			     attr->batch.count);
		break;
	case BPF_PROG_LOAD:
		WRITTEN(attr->log_buf, attr->log_size);
		break;
	case BPF_PROG_QUERY:
		WRITTEN(attr->query.prog_ids, attr->query.prog_cnt * sizeof(__u32));
		break;
	case BPF_PROG_TEST_RUN:
		WRITTEN(attr->test.data_out, attr->test.data_size_out);
		WRITTEN(attr->test.ctx_out, attr->test.ctx_size_out);
	}
}

long syscall(long call, long a, long b, long c, long d, long e, long f)
{
	long result;

	if (!real)
		real = dlsym(RTLD_NEXT, "syscall");
	if (call != SYS_bpf)
		return call == SYS_seccomp ? 0 : real(call, a, b, c, d, e, f);
	VALGRIND_DISABLE_ERROR_REPORTING;
	result = real(call, a, b, c);
	/* The last part of a batch comes with ENOENT, and the verifier's log with any error. */
	if (result >= 0 || errno == ENOENT || (int)a == BPF_PROG_LOAD) {
		int error = errno;

		mark_written((int)a, (const union bpf_attr *)b);
		errno = error;
	}
	VALGRIND_ENABLE_ERROR_REPORTING;
	return result;
}
