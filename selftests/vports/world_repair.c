// SPDX-License-Identifier: GPL-2.0
/* Checks how soon dfwd notices the changes that the kernel does not announce. Many vports make sure
 * that the check without a cause, one a second, does not find them. */
#define PER_PROCESS thread_local
#include <sys/select.h>

#include "selftests/support/dfwd_ctl.h"

#define PINS	    "/sys/fs/bpf/dfw/t/vports/vm1/"
#define VPORTS_FILE "/etc/dfw/vports"
#define OTHERS	    40

static bool adds_others(void)
{
	FILE *file = fopen(VPORTS_FILE, "we");

	fputs("vm1 --dev tap1 --mac 02:00:00:00:77:01 --ip 10.77.0.1\n", file);
	for (int i = 0; i < OTHERS; i++)
		fprintf(file, "p%d --dev none%d --mac 02:00:00:01:00:%02x\n", i, i, i);
	return fclose(file) == 0 && does("vport apply " VPORTS_FILE);
}

static bool detaches_link(void)
{
	_cleanup_close_ int link = bpf_obj_get(PINS "link_in");

	return bpf_link_detach(link) == 0;
}

int main(void)
{
	host_begin();
	TEST("dfwd starts, and takes the vports")
	{
		CHECK(dfwd_start() && enforces("r: allow in service tcp 80\n") && adds_others());
		poll(NULL, 0, 3000);
		CHECK(reaches(20, 1, 80) && !reaches(20, 1, 81));
	}
	TEST("a detached link is repaired at the next tick")
	{
		for (int i = 0; i < 3; i++) {
			CHECK(detaches_link() && reaches(20, 1, 81));
			poll(NULL, 0, 150);
			CHECK(!reaches(20, 1, 81) && reaches(20, 1, 80));
			poll(NULL, 0, 1000);
		}
	}
	TEST("a deleted pin is restored in the next round of the folders")
	{
		for (int i = 0; i < 3; i++) {
			/* The times of files are real and coarse, and select() really waits. */
			select(0, NULL, NULL, NULL, &(struct timeval){.tv_usec = 20000});
			CHECK(unlink(PINS "counters") == 0);
			poll(NULL, 0, 1000);
			CHECK(access(PINS "counters", F_OK) == 0);
			poll(NULL, 0, 2000);
		}
	}
	TEST("`status` fails while a flush of nftables would open a guarded bridge")
	{
		world->no_owned_tables = true;
		kernel_add_device_of("br0", "bridge", 0);
		CHECK(does("bridge guard br0"));
		CHECK(fails("status", 1, "a flush of nftables would open devices*dfw-t"));
		world->no_owned_tables = false;
		CHECK(soon_shows("status", ""));
	}
	return host_end();
}
