/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_PREEMPTION_H
#define DFW_LOADER_PREEMPTION_H

#include <dfw/preemption.h>

/* Returns whether and how the running kernel can preempt programs that handle packets. Tests set
 * DFW_TEST_NESTED in the environment to force DFW_PREEMPTION_NESTED, the datapath for real-time
 * kernels, on any kernel from 6.15 on. */
enum dfw_preemption preemption_of_kernel(void);

/*
 * Runs on each online CPU in turn, as a fast substitute for a grace period. Packet handlers are not
 * preempted, so on return all handlers that ran at the call have ended, and later ones see our
 * earlier writes. It takes about 50 us per CPU; an RCU grace period takes 10 ms, or 60 on a busy
 * host.
 *
 * -EOPNOTSUPP: this kernel (PREEMPT_RT) preempts packet handlers. -E2BIG: with so many CPUs, RCU is
 * as fast. Another negative errno: we may not run on one of the CPUs.
 */
int cpus_visit(void);

#endif
