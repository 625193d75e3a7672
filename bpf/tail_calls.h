/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_TAIL_CALLS_H
#define DFW_BPF_TAIL_CALLS_H

#include <dfw/tail_calls.h>

#include "bpf/parse/context.h"

/* The programs that all hooks share. So each is verified only once, and a packet between two VMs
 * finds the code in the CPU's caches at its second vport. Each loaded build has its own copy of
 * this map, so a tail call never crosses into another build. */
struct {
	__uint(type, BPF_MAP_TYPE_PROG_ARRAY);
	__uint(max_entries, DFW_PROGRAMS);
	__type(key, __u32);
	__type(value, __u32);
} slow_path SEC(".maps");

#endif
