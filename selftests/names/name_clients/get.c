// SPDX-License-Identifier: GPL-2.0
/* Fetches http://NAME/ with the C library's resolver, or with c-ares if WITH_ARES is defined. */
#include <netdb.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

static int get(const char *name, const struct sockaddr *address, socklen_t bytes)
{
	const int fd = socket(address->sa_family, SOCK_STREAM, 0);
	char reply[512];

	if (fd < 0 || connect(fd, address, bytes) < 0 ||
	    dprintf(fd, "GET / HTTP/1.0\r\nHost: %s\r\n\r\n", name) < 0 ||
	    recv(fd, reply, sizeof(reply), MSG_WAITALL) <= 0) {
		perror(name);
		return 1;
	}
	return close(fd);
}

#ifdef WITH_ARES
#include <ares.h>

static void keep(void *found, int status, int timeouts, struct ares_addrinfo *result)
{
	*(struct ares_addrinfo **)found = result;
}

int main(int argc, char **argv)
{
	struct ares_addrinfo *found = NULL;
	struct ares_options options = {};
	ares_channel_t *channel;

	if (argc != 2 || ares_init_options(&channel, &options, ARES_OPT_EVENT_THREAD) != 0)
		return 2;
	ares_getaddrinfo(channel, argv[1], "80", NULL, keep, &found);
	ares_queue_wait_empty(channel, -1);
	if (!found)
		return 1;
	return get(argv[1], found->nodes->ai_addr, found->nodes->ai_addrlen);
}
#else
int main(int argc, char **argv)
{
	struct addrinfo *found;

	if (argc != 2 || getaddrinfo(argv[1], "80", NULL, &found) != 0)
		return 1;
	return get(argv[1], found->ai_addr, found->ai_addrlen);
}
#endif
