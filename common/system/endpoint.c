// SPDX-License-Identifier: GPL-2.0
/* Parses HOST:PORT, and opens listening and connected sockets for it. */
#include <netdb.h>
#include <sys/socket.h>

#include "common/system/endpoint.h"
#include "common/base/log.h"
#include "common/base/util.h"

#define BACKLOG 64

int endpoint_split(const char *text, char host[ENDPOINT_HOST_LEN], const char **port)
{
	const char *colon = strrchr(text, ':');
	const int bytes = colon ? (int)(colon - text) : 0;
	const bool brackets = bytes >= 2 && text[0] == '[' && text[bytes - 1] == ']';

	if (!colon || !colon[1] || bytes >= ENDPOINT_HOST_LEN ||
	    (!brackets && strchr(text, ':') != colon))
		return fail(-EINVAL,
			    "\"%s\": must be an address and a port, such as 127.0.0.1:9479 or "
			    "[::1]:9479",
			    text);
	*port = colon + 1;
	snprintf(host, ENDPOINT_HOST_LEN, "%.*s", bytes - 2 * brackets, text + brackets);
	return 0;
}

/* Returns a TCP socket that listens on the endpoint, or a UDP socket that is connected to it. */
static int endpoint_open(const char *text, bool listens)
{
	const struct addrinfo hints = {.ai_socktype = listens ? SOCK_STREAM : SOCK_DGRAM,
				       .ai_flags = listens ? AI_PASSIVE : 0};
	_cleanup_close_ int fd = -1;
	char host[ENDPOINT_HOST_LEN];
	struct addrinfo *at;
	const char *port = NULL;
	const int on = 1;
	int r = endpoint_split(text, host, &port);

	if (r < 0)
		return r;
	r = getaddrinfo(host[0] ? host : NULL, port, &hints, &at);
	if (r != 0)
		return fail(-EHOSTUNREACH, "\"%s\": %s", text, gai_strerror(r));
	fd = socket(at->ai_family, hints.ai_socktype | SOCK_CLOEXEC | (listens ? SOCK_NONBLOCK : 0),
		    0);
	if (listens && (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) < 0 ||
			bind(fd, at->ai_addr, at->ai_addrlen) < 0 || listen(fd, BACKLOG) < 0))
		r = fail_errno(-errno, "cannot listen at %s", text);
	if (!listens && (fd < 0 || connect(fd, at->ai_addr, at->ai_addrlen) < 0))
		r = fail_errno(-errno, "cannot send to %s", text);
	freeaddrinfo(at);
	if (r < 0)
		return r;
	return TAKE_FD(fd);
}

int endpoint_listen(const char *text)
{
	return endpoint_open(text, true);
}

int endpoint_connect_udp(const char *text)
{
	return endpoint_open(text, false);
}
