// SPDX-License-Identifier: GPL-2.0
/* The reports to systemd's watchdog, as its socket receives them. */
#include <stddef.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include "selftests/support/check.h"
#include "common/system/notify.h"

static int manager;

static int count_reports(void)
{
	char text[32];
	int nr = 0;

	while (recv(manager, text, sizeof(text), MSG_DONTWAIT) > 0)
		if (strncmp(text, "WATCHDOG=1", 10) == 0)
			nr++;
	return nr;
}

int main(void)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	const int length = sprintf(address.sun_path, "@dfw-notify-%d", (int)getpid());

	setenv("NOTIFY_SOCKET", address.sun_path, 1);
	unsetenv("WATCHDOG_USEC");
	unsetenv("WATCHDOG_PID");
	address.sun_path[0] = '\0';
	manager = socket(AF_UNIX, SOCK_DGRAM, 0);
	TEST("a turn of the loop is reported only if the unit has a watchdog")
	{
		CHECK(bind(manager, (struct sockaddr *)&address,
			   (socklen_t)(offsetof(struct sockaddr_un, sun_path) + (size_t)length)) ==
		      0);
		notify_alive();
		CHECK(count_reports() == 0);
		setenv("WATCHDOG_USEC", "60000000", 1);
		notify_alive();
		CHECK(count_reports() == 1);
	}
	TEST("work without a turn of the loop is reported")
	{
		const time_t end = time(NULL) + 60;
		int nr = 0;

		notify_alive_while_busy();
		while (nr < 3 && time(NULL) < end) {
			nr += count_reports();
			usleep(10000);
		}
		CHECK(nr >= 3);
	}
	TEST("the reports end while the main thread is blocked")
	{
		sleep(4);
		/* The work before and after the sleep may be reported. */
		CHECK(count_reports() <= 3);
	}
	return check_done();
}
