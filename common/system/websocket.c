// SPDX-License-Identifier: GPL-2.0
/* Decodes the frames of a WebSocket server, and answers its pings. */
#include <sodium.h>
#include <string.h>

#include "common/base/util.h"
#include "common/system/websocket.h"

/* The first two bytes of a frame. */
enum { FINAL = 0x80, RESERVED = 0x70, OPCODE = 0x0f, CONTROL = 0x08, PING = 0x09, PONG = 0x0a };
enum { MASKED = 0x80, LENGTH_16 = 126, LENGTH_64 = 127 };

static size_t header_bytes(const struct websocket *socket)
{
	if (socket->header_nr >= 2 && socket->header[1] == LENGTH_16)
		return 4;
	if (socket->header_nr >= 2 && socket->header[1] == LENGTH_64)
		return 10;
	return 2;
}

static bool take_header_byte(struct websocket *socket, uint8_t byte)
{
	socket->header[socket->header_nr++] = byte;
	if (socket->header_nr < header_bytes(socket))
		return true;
	socket->left = socket->header_nr == 2 ? socket->header[1] : 0;
	for (size_t i = 2; i < socket->header_nr; i++)
		socket->left = socket->left << 8 | socket->header[i];
	socket->in_payload = true;
	socket->control_nr = 0;
	if (socket->header[0] & RESERVED || socket->header[1] & MASKED)
		return false;
	return !(socket->header[0] & CONTROL) || socket->left <= WEBSOCKET_CONTROL_BYTES;
}

static bool take_payload(struct websocket *socket, const char *bytes, size_t nr)
{
	socket->left -= nr;
	if (!(socket->header[0] & CONTROL))
		return socket->receive(socket->data, bytes, nr);
	memcpy(socket->control + socket->control_nr, bytes, nr);
	socket->control_nr += nr;
	return true;
}

static bool send_pong(const struct websocket *socket)
{
	uint8_t frame[6 + WEBSOCKET_CONTROL_BYTES] = {FINAL | PONG,
						      MASKED | (uint8_t)socket->control_nr};
	uint8_t *const mask = frame + 2, *const payload = frame + 6;

	randombytes_buf(mask, 4);
	for (size_t i = 0; i < socket->control_nr; i++)
		payload[i] = socket->control[i] ^ mask[i % 4];
	return socket->send(socket->data, frame, 6 + socket->control_nr);
}

static bool end_frame(struct websocket *socket)
{
	const uint8_t opcode = socket->header[0] & OPCODE;

	socket->in_payload = false;
	socket->header_nr = 0;
	if (opcode == PING)
		return send_pong(socket);
	if (opcode & CONTROL)
		return opcode == PONG;
	return !(socket->header[0] & FINAL) || socket->receive(socket->data, "\n", 1);
}

bool websocket_decode(struct websocket *socket, const char *bytes, size_t nr)
{
	bool ok = true;

	while (ok && nr > 0) {
		size_t taken = 1;

		if (socket->in_payload) {
			taken = MIN(nr, socket->left);
			ok = take_payload(socket, bytes, taken);
		} else {
			ok = take_header_byte(socket, (uint8_t)*bytes);
		}
		if (ok && socket->in_payload && socket->left == 0)
			ok = end_frame(socket);
		bytes += taken;
		nr -= taken;
	}
	return ok;
}
