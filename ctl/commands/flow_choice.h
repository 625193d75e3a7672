/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_FLOW_CHOICE_H
#define DFWCTL_FLOW_CHOICE_H

/* The options of `flow list` beyond the filter of api/pins/view.h. Flows are objects of
 * flow_to_json(). */

#include <stdbool.h>

#include <jansson.h>

#include "ctl/cli/command.h"

/* Whether one of these options was given. */
bool flow_choice_given(const struct invocation *call);

/* Adds "rate_bps" to each flow, then filters and sorts by the options. Takes the reference of
 * `flows`. NULL: no memory. */
json_t *flow_choose(const struct invocation *call, json_t *flows);

#endif
