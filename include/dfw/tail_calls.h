/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_TAIL_CALLS_H
#define DFW_TAIL_CALLS_H

/* The programs to which the hooks hand a packet: the fast path, the four of the slow path, and
 * the bypass. */
enum dfw_tail_call {
	DFW_PROGRAM_FAST,
	DFW_PROGRAM_PARSE,
	DFW_PROGRAM_DECIDE,
	DFW_PROGRAM_HELLO,
	DFW_PROGRAM_DNS,
	DFW_PROGRAM_BYPASS,
	DFW_PROGRAMS,
};
#define DFW_PROGRAM_NAMES \
	{"dfw_fast", "dfw_parse", "dfw_decide", "dfw_hello", "dfw_dns", "dfw_bypass"}

/* The map that holds them. */
#define DFW_TAIL_CALL_MAP "slow_path"

/* The only slow-path program on real-time kernels where packets can preempt each other. */
#define DFW_SLOW_PATH_NESTED "dfw_full"

#endif
