/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_LOOPBACK_H
#define SELFTESTS_LOOPBACK_H

/* Addresses for the servers and collectors of a test. */
#include <arpa/inet.h>
#include <unistd.h>

#include "selftests/support/check.h"

static struct sockaddr_in place; /* of the latest socket */

/* Returns a socket at a loopback address that no other test uses, and sets `place`. */
static inline int bind_place(int type)
{
	const int fd = socket(AF_INET, type | SOCK_CLOEXEC, 0);
	socklen_t bytes = sizeof(place);

	place = (struct sockaddr_in){.sin_family = AF_INET,
				     .sin_addr = {htonl(127U << 24 | (uint32_t)getpid())}};
	if (bind(fd, (struct sockaddr *)&place, bytes) < 0 ||
	    getsockname(fd, (struct sockaddr *)&place, &bytes) < 0) {
		printf("Bail out! cannot bind to a loopback address: %m\n");
		exit(EXIT_FAILURE);
	}
	return fd;
}

/* Returns `place` as HOST:PORT. The text is valid until the next call. */
static inline const char *place_text(void)
{
	static char text[32];

	snprintf(text, sizeof(text), "%s:%u", inet_ntoa(place.sin_addr), ntohs(place.sin_port));
	return text;
}

#endif
