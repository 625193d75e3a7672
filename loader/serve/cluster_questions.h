/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_CLUSTER_QUESTIONS_H
#define DFW_LOADER_CLUSTER_QUESTIONS_H

#include "cluster_requests.h"

/* Requests that dfwsyncd relays from other hosts, to see this host's flows and rules or kill
 * flows. */

/* Each vport's counts of passed and dropped packets. */
int cluster_counters(struct dfwd *d, const struct link_packet *packet, struct cluster_reply *reply);
/* The packets that this host has dropped. */
int cluster_drops(struct dfwd *d, const struct link_packet *packet, struct cluster_reply *reply);
int cluster_flow_find(struct dfwd *d, const struct link_packet *packet,
		      struct cluster_reply *reply);
int cluster_flow_kill(struct dfwd *d, const struct link_packet *packet,
		      struct cluster_reply *reply);
int cluster_rules(struct dfwd *d, const struct link_packet *packet, struct cluster_reply *reply);
/* Traces frames at a vport. The answer is empty if this host lacks the vport. */
int cluster_trace(struct dfwd *d, const struct link_packet *packet, struct cluster_reply *reply);
int cluster_drift(struct dfwd *d, const struct link_packet *packet, struct cluster_reply *reply);

#endif
