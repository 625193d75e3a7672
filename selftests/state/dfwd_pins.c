// SPDX-License-Identifier: GPL-2.0
/* dfwd finds pins that are damaged or half made, in a simulated kernel. */
#include "selftests/vports/dfwd_xdp.h"

#define PINS  "/sys/fs/bpf/dfw/t/"
#define ASIDE "/sys/fs/bpf/aside"

static bool starts_with_uplink(void)
{
	return dfwd_start() &&
	       (xdp_program() ||
		host_asks("uplink-add", json_pack("{s:s,s:s}", "name", "up0", "mode", "generic")));
}

/* Does `dfwd --detach` report success? */
static bool detaches(void)
{
	char *arguments[] = {(char[]){"dfwd"}, (char[]){"-i"}, (char[]){"t"}, (char[]){"--detach"},
			     NULL};
	int status = -1;

	dfwd_end(SIGTERM);
	waitpid(host_spawn("dfwd", host->log, arguments), &status, 0);
	return status == 0;
}

/* A symbolic link to itself cannot be opened, not even by root. */
static void test_unreadable(const char *pin)
{
	_cleanup_free_ char *title = host_text("a detach fails until it can open %s", pin);
	char buffer[PATH_MAX];
	const char *path = kernel_path(pin, buffer);

	TEST(title)
	{
		bool exists;

		CHECK(starts_with_uplink());
		dfwd_end(SIGTERM);
		exists = rename(pin, ASIDE) == 0;
		CHECK(symlink(path, path) == 0);
		CHECK(!detaches());
		CHECK(unlink(pin) == 0 && (!exists || rename(ASIDE, pin) == 0));
		CHECK(detaches() && !xdp_program() && opens(1, 7000));
	}
}

static void test_xdp_stays(void)
{
	TEST("an uplink stays listed if the removal of its XDP program fails")
	{
		CHECK(starts_with_uplink());
		CHECK(unlink(PINS "uplinks/up0/xdp") == 0);
		CHECK(directory_make(PINS "uplinks/up0/xdp/blocker", 0700) == 0);
		CHECK(!host_asks("uplink-del", json_pack("{s:s}", "name", "up0")));
		CHECK(directory_remove(PINS "uplinks/up0/xdp") == 0);
		CHECK(host_asks("uplink-del", json_pack("{s:s}", "name", "up0")));
		dfwd_end(SIGTERM);
	}
	TEST("without the pin `paths`, a detach fails until the operator removes the XDP program")
	{
		CHECK(starts_with_uplink());
		dfwd_end(SIGTERM); /* it would restore the pin */
		CHECK(unlink(PINS "paths") == 0);
		CHECK(!detaches() && xdp_program());
		for (size_t i = 0; i < MAX_DEVICES; i++)
			world->devices[i].xdp = 0;
		CHECK(detaches());
	}
}

/* Leaves the link as a dfwd does that dies between pinning and renaming it. */
static bool starts_on_temporary_pin(int64_t dies_at)
{
	dfwd_end(SIGTERM);
	CHECK(rename(PINS "vports/vm1/link_in", PINS "vports/vm1/link_in_new") == 0);
	*host->calls_left = dies_at;
	return dfwd_start();
}

static void test_temporary_pin(void)
{
	TEST("a link that has only its temporary pin stays, wherever the next dfwd dies")
	{
		const int step = check_quickly() ? 7 : 1;

		for (int64_t call = 1; !starts_on_temporary_pin(call); call += step) {
			*host->calls_left = 0;
			kernel_collect();
			if (!CHECK(!opens(1, 7000)) || !CHECK(dfwd_start()))
				break;
		}
		*host->calls_left = 0;
		CHECK(access(PINS "vports/vm1/link_in", F_OK) == 0);
		CHECK(access(PINS "vports/vm1/link_in_new", F_OK) < 0);
	}
}

int main(void)
{
	host_begin();
	TEST("a vport without a policy gets nothing")
	{
		CHECK(dfwd_start() && host_asks("vport-add", host_vport(1)) && !opens(1, 7000));
	}
	test_temporary_pin();
	dfwd_end(SIGTERM);
	test_unreadable(PINS "port_slots");
	test_unreadable(PINS "vports");
	test_unreadable(PINS "uplink_list");
	test_unreadable(PINS "uplinks");
	test_unreadable("/sys/fs/bpf/dfw/t" DFW_BLOCKER_SUFFIX);
	test_unreadable(PINS "paths");
	test_xdp_stays();
	return host_end();
}
