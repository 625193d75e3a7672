/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_COUNTER_LISTS_H
#define SYNC_DAEMON_COUNTER_LISTS_H

#define LIMITER_COUNTERS(X)                                                         \
	X(unauthenticated_refused,                                                  \
	  "connections from unknown addresses, closed because there were too many") \
	X(unauthenticated_expired,                                                  \
	  "connections from unknown addresses, closed because they were too old")   \
	X(connections_refused,                                                      \
	  "connections from a host's address, closed because it had more than it needs")

/* The counters of the transport between hosts, with one for each reason to drop or refuse. */
#define XPORT_COUNTERS(X)                                                      \
	CHANNEL_COUNTERS(X)                                                    \
	LIMITER_COUNTERS(X)                                                    \
	X(hellos_sent, "times that this host announced its address to a peer") \
	X(hellos_taken, "connections whose peer was identified by a hello")    \
	X(frames_unsent, "bulk frames that no connection took, dropped")       \
	X(socket_errors, "errors of the network library")

/* The daemon's own counters, beside the network's (XPORT_COUNTERS) and the core's (SYNC_COUNTERS).
 * dfwctl takes its descriptions from these tables. */

#define SYNCD_COUNTERS(X)                                                                          \
	X(changes_lost, datapath.losses,                                                           \
	  "changes of flows that the kernel's ring had no space for")                              \
	X(flow_end_retries, datapath.flow_end_retries,                                             \
	  "retries to end a flow that another CPU held")                                           \
	X(not_shared, datapath.not_shared,                                                         \
	  "flows from other members of share groups that the kernel did not take")                 \
	X(foreign_flows, datapath.foreign_flows,                                                   \
	  "records of flows left out of a migration because the vport does not own their address") \
	X(vport_turns, datapath.turns, "times that the daemon has worked on a vport of this host") \
	X(vports_compared, remote.compared, "comparisons of a vport with the copy that dfwd has")  \
	X(registry_errors, saved_registry.errors,                                                  \
	  "failed writes and damaged copies of the registry on disk")                              \
	X(questions_unanswered, queries.timeouts, "requests to hosts that did not answer")         \
	X(questions_refused, queries.refused,                                                      \
	  "requests refused because the host may not ask them, or asks too many")

#endif
