/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_CPUS_H
#define DFW_CPUS_H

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
