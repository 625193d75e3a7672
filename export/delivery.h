/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_EXPORT_DELIVERY_H
#define DFW_EXPORT_DELIVERY_H

#include <stddef.h>
#include <stdint.h>

/* Sends messages to a collector or a log server, and counts and logs the records that it misses.
 * Nothing is acknowledged: the loss of a message shows later, as an error of the socket. */
struct delivery {
	const char *address;
	bool is_stream;
	int fd;		       /* -1: not connected */
	uint64_t looked_up_ns; /* when the address was last resolved */
	uint64_t in_doubt;     /* sent records that count as lost if an error follows */
	uint64_t sent_ns;      /* when the first of them was sent */
	uint64_t quiet_ns; /* the time without errors that ends the outage; 0: there is no outage */
	uint64_t lost;	   /* the records lost in this outage */
	uint64_t untold;   /* the lost records that the monitor has not heard of */
	uint64_t warned_ns;
};

/* Makes a UDP socket report a host that is down, and not only a closed port. */
void delivery_ask_for_errors(int fd);

/* Connects to the address, a HOST:PORT, unless there is a live connection. For datagrams it follows
 * the name to a new address. Returns true if it has made a new connection. */
bool delivery_connect(struct delivery *delivery);

void delivery_send(struct delivery *delivery, const void *message, size_t bytes,
		   uint64_t nr_records);

/* Notices errors, and the end of an outage. Call it regularly. */
void delivery_check(struct delivery *delivery);

#endif
