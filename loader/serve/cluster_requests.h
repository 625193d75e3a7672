/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_CLUSTER_REQUESTS_H
#define DFW_LOADER_CLUSTER_REQUESTS_H

#include "loader/change/cluster_reply.h"
#include "policy/policy.h"
#include "api/control/sync_link.h"

struct dfwd;

/* The table of dfwsyncd's requests. commands.c has the table for dfwctl. */

/* Runs the request of a packet; returns the answer, without its id. */
json_t *cluster_request_run(struct dfwd *d, const struct link_packet *packet,
			    struct cluster_reply *reply);
void cluster_reply_clear(struct cluster_reply *reply);

#endif
