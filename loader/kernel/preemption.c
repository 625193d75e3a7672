// SPDX-License-Identifier: GPL-2.0
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <bpf/btf.h>

#include "preemption.h"

/* Only real-time kernels have this file. */
#define REAL_TIME_FILE "/sys/kernel/realtime"

/* Since Linux 6.15 the verifier notes which global functions may sleep, and lets a program call the
 * others while preemption is disabled. Vendors bring that to kernels with lower numbers. */
static bool verifier_knows_sleepers(void)
{
	struct btf *btf = btf__load_vmlinux_btf();
	int id = btf ? btf__find_by_name_kind(btf, "bpf_subprog_info", BTF_KIND_STRUCT) : -1;
	const struct btf_type *type = id > 0 ? btf__type_by_id(btf, (__u32)id) : NULL;
	bool knows = false;

	for (int i = 0; type && i < btf_vlen(type) && !knows; i++)
		knows = strcmp(btf__name_by_offset(btf, btf_members(type)[i].name_off),
			       "might_sleep") == 0;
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
	return strverscmp(kernel.release, "6.15") >= 0 || verifier_knows_sleepers()
		       ? DFW_PREEMPTION_NESTED
		       : DFW_PREEMPTION_SERIAL;
}
