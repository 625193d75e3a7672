// SPDX-License-Identifier: GPL-2.0
/* Detects whether the kernel can preempt BPF programs that handle packets. */
#include <errno.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <bpf/btf.h>

#include "common/base/file.h"
#include "loader/kernel/maps.h"
#include "loader/kernel/preemption.h"

/* Only real-time kernels have this file. */
#define REAL_TIME_FILE "/sys/kernel/realtime"

/* Whether the verifier tracks which global functions may sleep, and so lets a program call the
 * others while preemption is disabled. That came with Linux 6.15, but vendors backport it. */
static bool verifier_knows_sleepers(void)
{
	struct btf *btf = btf__load_vmlinux_btf();
	int id = btf ? btf__find_by_name_kind(btf, "bpf_subprog_info", BTF_KIND_STRUCT) : -1;
	const bool knows = btf_find_member(btf, id, "might_sleep");

	btf__free(btf);
	return knows;
}

enum dfw_preemption preemption_of_kernel(void)
{
	struct utsname kernel = {};

	if (getenv("DFW_TEST_NESTED"))
		return DFW_PREEMPTION_NESTED;
	uname(&kernel);
	if (!strstr(kernel.version, "PREEMPT_RT") && access(REAL_TIME_FILE, F_OK) < 0)
		return DFW_PREEMPTION_NONE;
	if (strverscmp(kernel.release, "6.15") >= 0 || verifier_knows_sleepers())
		return DFW_PREEMPTION_NESTED;
	return DFW_PREEMPTION_SERIAL;
}

/* ---- Waiting for packet handlers ------------------------------------------------------------- */

#define ONLINE	     "/sys/devices/system/cpu/online"
#define ONLINE_BYTES 4096
#define MAX_CPUS     128

/* Parses a CPU list such as "0-3,6". */
static int read_cpu_list(const char *text, cpu_set_t *cpus)
{
	char *end;

	CPU_ZERO(cpus);
	do {
		unsigned long first = strtoul(text, &end, 10), last = first;

		if (end == text)
			return -EBADMSG;
		if (*end == '-')
			last = strtoul(end + 1, &end, 10);
		if (last >= CPU_SETSIZE)
			return -E2BIG;
		for (; first <= last; first++)
			CPU_SET(first, cpus);
		text = end + 1;
	} while (*end == ',');
	if (CPU_COUNT(cpus) <= MAX_CPUS)
		return 0;
	return -E2BIG;
}

static int visit_cpus(const cpu_set_t *cpus)
{
	for (size_t cpu = 0; cpu < CPU_SETSIZE; cpu++) {
		cpu_set_t one;

		if (!CPU_ISSET(cpu, cpus))
			continue;
		CPU_ZERO(&one);
		CPU_SET(cpu, &one);
		/* When the call returns, this thread runs on the chosen CPU. */
		if (sched_setaffinity(0, sizeof(one), &one) < 0)
			return -errno;
	}
	return 0;
}

int cpus_visit(void)
{
	const struct sched_param first = {.sched_priority = 1};
	_cleanup_free_ char *online = NULL;
	struct sched_param usual;
	size_t bytes;
	cpu_set_t cpus, allowed;
	int policy = sched_getscheduler(0), r;

	if (preemption_of_kernel() != DFW_PREEMPTION_NONE)
		return -EOPNOTSUPP;
	r = file_read(ONLINE, ONLINE_BYTES, &online, &bytes);
	if (r == 0)
		r = read_cpu_list(online, &cpus);
	if (r < 0)
		return r;
	if (policy < 0 || sched_getparam(0, &usual) < 0 ||
	    sched_getaffinity(0, sizeof(allowed), &allowed) < 0)
		return -errno;
	/* Real-time priority avoids waiting in each CPU's run queue. A failure only costs time. */
	sched_setscheduler(0, SCHED_FIFO, &first);
	r = visit_cpus(&cpus);
	sched_setaffinity(0, sizeof(allowed), &allowed);
	sched_setscheduler(0, policy, &usual);
	return r;
}
