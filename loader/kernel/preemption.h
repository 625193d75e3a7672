/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_PREEMPTION_H
#define DFW_LOADER_PREEMPTION_H

#include <dfw/preemption.h>

/* Returns how the running kernel treats programs that handle packets. With DFW_TEST_NESTED in the
 * environment it is DFW_PREEMPTION_NESTED: tests run that datapath on any kernel from 6.15 on. */
enum dfw_preemption preemption_of_kernel(void);

#endif
