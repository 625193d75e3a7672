/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_DPDK_H
#define SELFTESTS_DPDK_H

/* DPDK's classifier (librte-acl), as a peer of ours. The library is loaded at run time, so the
 * bench builds without DPDK's headers, which need 200 packages. Errors are printed to stderr. */

#include "selftests/support/classifier/rulegen.h"

struct dpdk;

/* Loads the library, and binds the process to its current CPU. Returns 0 or a negative errno. */
int dpdk_start(void);

/* Builds a classifier of the rules, to decide the packets. Returns NULL on an error. */
struct dpdk *dpdk_open(const struct rulegen_rule *rules, size_t nr_rules,
		       const struct rulegen_packet *packets, size_t nr_packets);
void dpdk_close(struct dpdk *dpdk);

/* Decides the packets one at a time. verdicts[i] is the index of the first matching rule, or the
 * number of rules. Returns the nanoseconds for each packet. */
double dpdk_decide(const struct dpdk *dpdk, uint32_t *verdicts);

#endif
