// SPDX-License-Identifier: GPL-2.0
/*
 * An SCTP association between ends with two IPv4 addresses each. It uses usrsctp, as browsers and
 * telephone exchanges do.
 *
 * two_paths serve ADDRESS ADDRESS                an echo server; prints "ready"
 * two_paths talk ADDRESS ADDRESS OF-THE-SERVER   prints a line for each round trip, 20 a second,
 *                                                and "closed" at the end
 */
#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <usrsctp.h>

#define PORT 7000

static struct sockaddr_in address_of(const char *text)
{
	struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(PORT)};

	if (inet_pton(AF_INET, text, &address.sin_addr) != 1) {
		fprintf(stderr, "no IPv4 address: %s\n", text);
		exit(2);
	}
	return address;
}

static int fail(const char *what)
{
	perror(what);
	return EXIT_FAILURE;
}

static ssize_t hear(struct socket *end, char *text, size_t bytes)
{
	struct sctp_rcvinfo info;
	socklen_t info_bytes = sizeof(info), from_bytes = 0;
	unsigned int type;
	int flags = 0;

	return usrsctp_recvv(end, text, bytes, NULL, &from_bytes, &info, &info_bytes, &type,
			     &flags);
}

static int serve(struct socket *end)
{
	if (usrsctp_listen(end, 1) < 0)
		return fail("listen");
	puts("ready");
	for (;;) {
		struct socket *caller = usrsctp_accept(end, NULL, NULL);
		char text[64];
		ssize_t bytes;

		if (!caller)
			return fail("accept");
		while ((bytes = hear(caller, text, sizeof(text))) > 0)
			usrsctp_sendv(caller, text, (size_t)bytes, NULL, 0, NULL, 0,
				      SCTP_SENDV_NOINFO, 0);
		usrsctp_close(caller);
	}
}

static int talk(struct socket *end, const char *server)
{
	struct sockaddr_in to = address_of(server);
	char text[64];

	if (usrsctp_connect(end, (struct sockaddr *)&to, sizeof(to)) < 0)
		return fail("connect");
	for (int i = 0;; i++) {
		int bytes = snprintf(text, sizeof(text), "%d", i);

		if (usrsctp_sendv(end, text, (size_t)bytes, NULL, 0, NULL, 0, SCTP_SENDV_NOINFO,
				  0) < 0 ||
		    hear(end, text, sizeof(text)) <= 0)
			break;
		printf("%d\n", i);
		usleep(50000);
	}
	puts("closed");
	return EXIT_FAILURE;
}

int main(int argc, char **argv)
{
	bool serves = argc == 4 && strcmp(argv[1], "serve") == 0;
	struct socket *end;

	if (!serves && (argc != 5 || strcmp(argv[1], "talk") != 0))
		return 2;
	setvbuf(stdout, NULL, _IOLBF, 0);
	usrsctp_init(0, NULL, NULL);
	/* A path that is dead is left within a second, not a minute. */
	usrsctp_sysctl_set_sctp_rto_min_default(100);
	usrsctp_sysctl_set_sctp_rto_initial_default(300);
	usrsctp_sysctl_set_sctp_rto_max_default(500);
	usrsctp_sysctl_set_sctp_path_rtx_max_default(1);
	usrsctp_sysctl_set_sctp_heartbeat_interval_default(500);
	end = usrsctp_socket(AF_INET, SOCK_STREAM, IPPROTO_SCTP, NULL, NULL, 0, NULL);
	if (!end)
		return fail("socket");
	for (int i = 2; i < 4; i++) {
		struct sockaddr_in mine = address_of(argv[i]);

		if (usrsctp_bindx(end, (struct sockaddr *)&mine, 1, SCTP_BINDX_ADD_ADDR) < 0)
			return fail("bindx");
	}
	return serves ? serve(end) : talk(end, argv[4]);
}
