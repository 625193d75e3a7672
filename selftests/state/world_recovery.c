// SPDX-License-Identifier: GPL-2.0
/* Checks that hosts which are restored on new disks block their VMs until they have heard an intact
 * host, and then have every change that their backups lack. */
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"
#include "selftests/support/world/world.h"

#define BACKUP "/etc/dfw/backup"
#define RULES  "default in drop\nweb: allow in to tag app=web service tcp 80\n"

static int isolated = -1;

static bool are_parted(const char *one, const char *other)
{
	return isolated >= 0 &&
	       (streq(one, hosts[isolated].folder) || streq(other, hosts[isolated].folder));
}

/* Restores the host on a new disk and a new kernel, and starts its daemons. */
static bool is_restored(int number)
{
	static const char *const lost[] = {"sys", "run", "objects", "state", "var"};

	on(number);
	syncd_end(number, SIGKILL);
	dfwd_end(SIGKILL);
	for (size_t i = 0; i < ARRAY_SIZE(lost); i++) {
		_cleanup_free_ char *path = host_text("%s/%s", host->folder, lost[i]);

		if (unlink(path) < 0)
			directory_remove(path);
	}
	host_make_kernel();
	for (int vm = 1; vm <= TAPS; vm++) {
		_cleanup_free_ char *name = host_text("tap%d", vm);

		host->taps[vm] = if_nametoindex(name);
	}
	if (!does("restore " BACKUP) || !dfwd_start())
		return false;
	syncd_start(number);
	return true;
}

static bool adds_idle(const char *name, int number)
{
	_cleanup_free_ char *command =
		host_text("vport add %1$s --dev %1$s --mac 02:00:00:00:78:0%2$d --ip 10.78.0.%2$d",
			  name, number);

	return does(command);
}

static void test_backups(void)
{
	TEST("two hosts are saved")
	{
		CHECK(enforces(RULES "profile old { }\n") && say(move()));
		on(1);
		CHECK(adds_vport(2, "--tag app=db --profile old") &&
		      adds_vport(3, "--tag app=web"));
		CHECK(adds_idle("left", 1) && adds_idle("right", 2) && adds_idle("gone", 3));
		CHECK(does("vport set vm1 --tag app=web") && soon_reaches(20, 3, 80, true));
		CHECK(does("backup " BACKUP));
		on(2);
		CHECK(does("backup " BACKUP));
	}
	TEST("vports, their profiles and the blocks change afterwards, and a VM moves")
	{
		on(0);
		CHECK(enforces(RULES "profile old { }\nprofile new { }\n"));
		CHECK(soon_shows("vport set vm2 --tag app=web --profile new", ""));
		CHECK(enforces(RULES "profile new { }\n") && does("block 10.77.0.30"));
		on(1);
		CHECK(does("vport set left --ip 10.78.0.9") &&
		      does("vport set right --ip 10.78.0.1"));
		CHECK(does("vport set left --ip 10.78.0.2") && does("vport del gone"));
		CHECK(adds_idle("added", 4) && say(move()));
		poll(NULL, 0, 2000);
	}
}

static void test_recovery(void)
{
	TEST("two restored hosts do not take each other's word, and wait for the third")
	{
		isolated = 0;
		CHECK(is_restored(2) && is_restored(1));
		poll(NULL, 0, 15000);
		CHECK(soon_ends_with("status", 1, "restored*waits for host h0"));
		CHECK(!reaches(20, 1, 80) && !reaches(20, 2, 80) && !reaches(20, 3, 80));
		CHECK(does("quarantine left"));
	}
	TEST("they then have all changes, and list them; a quarantine since the restore stays")
	{
		isolated = -1;
		CHECK(shows("restore --report", "policy: generation 4; the backup had 2"));
		CHECK(has_words(printed, "vport vm2: tags*web") &&
		      has_words(printed, "later decisions"));
		CHECK(has_words(printed, "vport gone: deleted") &&
		      has_words(printed, "vm1: deleted"));
		CHECK(has_words(printed, "vport added: added") && !strstr(printed, "cannot take"));
		CHECK(!reaches(30, 3, 80) && soon_reaches(20, 2, 80, true) && reaches(20, 3, 80));
		CHECK(shows("-j vport show vm2", "{'profile':'new'}"));
		CHECK(shows("-j vport show right", "{'ips':['10.78.0.1']}"));
		CHECK(shows("-j vport show left", "{'ips':['10.78.0.2']}"));
		CHECK(strstr(printed, "quarantine") && fails("vport show gone", 2, ""));
	}
	TEST("the VM that has moved runs only on its new host")
	{
		CHECK(!reaches(20, 1, 80));
		on(2);
		CHECK(shows("restore --report", "vport vm1: added") &&
		      soon_reaches(20, 1, 80, true));
	}
	TEST("--force ends the wait of a host that hears no other")
	{
		isolated = 1;
		CHECK(is_restored(1) && soon_ends_with("status", 1, "waits for host"));
		CHECK(!reaches(20, 3, 80) && shows("restore --force", "later changes may be lost"));
		CHECK(soon_reaches(20, 3, 80, true));
	}
}

int main(void)
{
	world_is_sleepy = true;
	world_parts = are_parted;
	cluster_begin();
	test_backups();
	test_recovery();
	return cluster_end();
}
