/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_VIEW_JSON_H
#define DFW_VIEW_JSON_H

/* Flows and rules as `dfwctl -j` prints them and hosts exchange them. dfwctl(8) has the fields. */

#include <jansson.h>

#include "view.h"

/* Returns the flow with its initiator as the source. NULL: no memory. */
json_t *flow_to_json(const struct view_flow *flow, const char *vport, const char *rule);

#endif
