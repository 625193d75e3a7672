#!/bin/bash
# SPDX-License-Identifier: GPL-2.0
#
# nanomsg 1.1.5 (Debian 12): a connection that works does not reset the pause before the next
# reconnect.
#
# nn_setsockopt(3) says of NN_RECONNECT_IVL_MAX that the pause doubles "on each reconnect attempt".
# One expects that a successful connection starts again at NN_RECONNECT_IVL, as in libzmq. It does
# not: the pause doubles at each loss of the connection for the life of the socket. A peer that is
# restarted for the sixth time in a month is waited for some 60 times as long as the first time,
# though every attempt has succeeded at once. NN_RECONNECT_IVL_MAX is the only bound.
#
# Output seen, milliseconds from the server's start to the client's connection, NN_RECONNECT_IVL 50:
#   restart 0: 51   restart 1: 153   restart 2: 352
#   restart 3: 753  restart 4: 1552  restart 5: 3153
#
# Needs Debian with gcc, apt-get and dpkg-deb. Exit status 1: nanomsg behaves differently now.
set -euo pipefail
VERSION=1.1.5+dfsg-1.1+b1
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
chmod 755 .
apt-get -o APT::Sandbox::User=root download -qq "libnanomsg5=$VERSION" "libnanomsg-dev=$VERSION" \
    >/dev/null
for package in *.deb; do dpkg-deb -x "$package" .; done
library=$(dirname "$(find . -name 'libnanomsg.so.5' | head -n 1)")

cat >reconnect.c <<'EOC'
#include <nanomsg/nn.h>
#include <nanomsg/pubsub.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

static long now_ms(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* Milliseconds until the client is there. */
static long serve_once(const char *address)
{
	int server = nn_socket(AF_SP, NN_PUB);
	long begin = now_ms(), took;

	if (nn_bind(server, address) < 0)
		return -1;
	while (nn_get_statistic(server, NN_STAT_CURRENT_CONNECTIONS) < 1 &&
	       now_ms() - begin < 20000)
		usleep(2000);
	took = now_ms() - begin;
	usleep(50000);
	nn_close(server);
	return took;
}

int main(int argc, char **argv)
{
	int client = nn_socket(AF_SP, NN_SUB), first = 50, most = 60000;

	(void)argc;
	nn_setsockopt(client, NN_SOL_SOCKET, NN_RECONNECT_IVL, &first, sizeof(first));
	nn_setsockopt(client, NN_SOL_SOCKET, NN_RECONNECT_IVL_MAX, &most, sizeof(most));
	serve_once(argv[1]);
	nn_connect(client, argv[1]);
	for (int restart = 0; restart <= 5; restart++)
		printf("restart %d: %ld\n", restart, serve_once(argv[1]));
	nn_close(client);
	return 0;
}
EOC
gcc -O1 -Iusr/include reconnect.c -o reconnect -L"$library" -l:libnanomsg.so.5
LD_LIBRARY_PATH=$library ./reconnect "ipc://$folder/socket" >out
cat out
# Each is longer than the one before, and the last far above NN_RECONNECT_IVL.
awk '$2 != "0:" { if ($3 <= before) exit 1; before = $3 } END { exit before < 1000 }' out ||
    { echo "the pause begins anew now"; exit 1; }
