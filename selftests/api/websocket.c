// SPDX-License-Identifier: GPL-2.0
/* The frames of RFC 6455, 5.7, give the same messages however the connection divides them. */
#include "common/system/websocket.h"
#include "selftests/support/check.h"
#include "common/base/util.h"

static char received[64], pong[64];

static bool receive(void *data, const char *bytes, size_t nr)
{
	strncat(data, bytes, nr);
	return true;
}

static bool unmask_pong(void *data, const void *frame, size_t nr)
{
	const uint8_t *bytes = frame;

	(void)data;
	for (size_t i = 6; i < nr; i++)
		pong[i - 6] = (char)(bytes[i] ^ bytes[2 + (i - 6) % 4]);
	return bytes[0] == 0x8a && bytes[1] == 0x80 + nr - 6;
}

static bool decodes(const char *bytes, size_t nr, size_t piece)
{
	struct websocket socket = {.receive = receive, .send = unmask_pong, .data = received};

	received[0] = pong[0] = '\0';
	for (size_t at = 0; at < nr; at += piece)
		if (!websocket_decode(&socket, bytes + at, MIN(piece, nr - at)))
			return false;
	return true;
}

int main(void)
{
	static const char stream[] = "\x01\x03Hel\x89\x05Hello\x80\x02lo\x8a\0\x81\0"
				     "\x81\x7e\0\x01x\x81\x7f\0\0\0\0\0\0\0\x02yz";

	TEST("fragments, a ping between them, and all three forms of a length")
	{
		for (size_t piece = 1; piece < sizeof(stream); piece++) {
			CHECK(decodes(stream, sizeof(stream) - 1, piece));
			CHECK_TEXT(received, "Hello\n\nx\nyz\n");
			CHECK_TEXT(pong, "Hello");
		}
	}
	TEST("a close, a mask, an extension and a long ping end the connection")
	{
		CHECK(!decodes("\x88\0", 2, 1) && !decodes("\x81\x85", 2, 1));
		CHECK(!decodes("\xc1\0", 2, 1) && !decodes("\x89\x7e\x01\0", 4, 1));
	}
	return check_done();
}
