/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_ADVICE_H
#define DFW_ADVICE_H

#include <jansson.h>

/* Returns the advice of <dfw/reason.h> for a dropped packet, with the placeholders filled in from
 * the packet. `drop` has the fields of `drops -j`; only "reason" is required. The result is
 * malloc'd; NULL: no memory. */
char *drop_advice(const json_t *drop);

/* Returns the steps of a traced frame at the vport `hop`: {"step", "said"}, in the order in which
 * the datapath takes them. */
json_t *trace_steps(const json_t *hop, const json_t *frame);

#endif
