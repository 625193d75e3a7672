/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_TRACE_STEPS_H
#define DFWCTL_TRACE_STEPS_H

/* The result of a trace, step by step. */

#include <stdbool.h>

#include <jansson.h>

/* Adds to each frame of each hop its "steps": {"step", "said"}, in the order in which the datapath
 * takes them. */
void trace_explain(json_t *hops);

/* Prints them for people. */
void trace_print(const json_t *hops);

/* The packets of one vport, a line each. */
void trace_print_list(const json_t *hop, bool color);

#endif
