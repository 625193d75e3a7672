/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_SUBSCRIPTION_H
#define DFW_OPS_SUBSCRIPTION_H

/* Receives the events of this host's dfwd, each at most once and in order. A full socket drops the
 * events of all vports alike, so those that it has dropped are fetched from dfwd's backlog, in
 * which each vport has a share.
 *
 * The numbers of exports.sock continue through restarts of dfwd. So a subscriber also gets the
 * events that it has missed while it was not connected, and a new process may begin with the
 * `delivered` of an earlier one. */

#include "common/encoding/record.h"

struct subscription {
	const char *instance;
	bool exports; /* only the events of exports.sock */
	int nn;	      /* the nanomsg SUB socket; negative while it is not open */

	uint64_t received;    /* the sequence number of the socket's last event; 0: none */
	uint64_t delivered;   /* the same for the last event that the caller has got */
	bool is_behind;	      /* dfwd's backlog may have events that the socket will not bring */
	uint64_t nr_in_burst; /* events since the socket was last idle */
};

struct received_events {
	struct string_list messages; /* each has its topic, and then JSON */
	uint64_t missed;	     /* number of events lost before or between the messages */
};

/* Connects to dfwd. Returns 0, or a negative errno as daemon_socket() does. */
int subscription_open(struct subscription *subscription);
/* Closes the socket, if it is open. */
void subscription_close(struct subscription *subscription);
/* Gets the next events, if there are any. With `wait`, it waits a fraction of a second for them.
 * It connects if the socket is not open, and again after a restart of dfwd; while dfwd is down,
 * there are no events. Returns 0 or a negative errno. */
int subscription_receive(struct subscription *subscription, struct arena *arena, bool wait,
			 struct received_events *events);

#endif
