/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_CNI_RESULT_H
#define DFW_CNI_RESULT_H

#include <jansson.h>

/* Fills the address lists of `nic`, a request of <dfw/cni.h>, from the result of the CNI plugins
 * that have made its "interface". Returns 0 or fail(). */
int cni_result_addresses(json_t *nic, const json_t *result);

#endif
