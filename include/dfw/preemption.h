/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_PREEMPTION_H
#define DFW_PREEMPTION_H

/* How the running kernel treats a program that handles a packet. dfwd finds that out
 * (loader/kernel/preemption.h), and the datapath adapts to it (bpf/preemption.h). */
enum dfw_preemption {
	/* The program runs to its end before the CPU runs another thread or packet. */
	DFW_PREEMPTION_NONE = 0,
	/* PREEMPT_RT before Linux 6.15. Other threads may preempt the program, but a lock of the
	 * kernel keeps them from handling packets on its CPU. */
	DFW_PREEMPTION_SERIAL = 1,
	/* Later PREEMPT_RT kernels. They may lack that lock (PREEMPT_RT_NEEDS_BH_LOCK, Linux 6.18),
	 * so one packet can preempt another on the same CPU. But a program may disable preemption
	 * while it calls global functions. */
	DFW_PREEMPTION_NESTED = 2,
};

#endif
