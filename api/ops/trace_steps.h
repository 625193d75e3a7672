/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_TRACE_STEPS_H
#define DFW_TRACE_STEPS_H

/* The result of a trace, step by step. */

#include <jansson.h>

/* Adds to each frame of each hop its "steps": {"step", "said"}, in the order in which the datapath
 * takes them. */
void trace_explain(json_t *hops);

#endif
