/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_WEBSOCKET_H
#define DFW_WEBSOCKET_H

/* Decodes the frames that a WebSocket server sends (RFC 6455, 5.2), for a client that only listens.
 * Debian 12's libcurl is built without WebSockets. */

#include <stddef.h>
#include <stdint.h>

#define WEBSOCKET_CONTROL_BYTES 125 /* the largest payload of a control frame */

struct websocket {
	/* The caller sets these, and zeroes the rest. A function returns false to stop. `receive`
	 * gets the messages in pieces, with a newline after each message. */
	bool (*receive)(void *data, const char *bytes, size_t nr);
	bool (*send)(void *data, const void *frame, size_t nr);
	void *data;

	uint8_t header[10];
	size_t header_nr;
	bool in_payload;
	uint64_t left; /* bytes of the payload */
	uint8_t control[WEBSOCKET_CONTROL_BYTES];
	size_t control_nr;
};

/* Decodes the next bytes of the connection, and answers pings. Returns false if the connection must
 * end: after a close frame, an invalid frame, or a callback that has returned false. */
bool websocket_decode(struct websocket *socket, const char *bytes, size_t nr);

#endif
