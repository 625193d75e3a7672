// SPDX-License-Identifier: GPL-2.0
/* Checks that a revocation outlasts a second copy of the CA, and that no command leaves the cluster
 * without a CA or a writer in silence. h0 has founded the cluster. */
#define PER_PROCESS thread_local
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"
#include "selftests/support/world/world.h"

#define BACKUP	 "/etc/dfw/backup"
#define REUSABLE "/etc/dfw/reusable"
#define REQUEST	 "/etc/dfw/request"
#define DEAD_MS	 15000

static bool founder_is_away(const char *one, const char *other)
{
	return streq(one, hosts[0].folder) != streq(other, hosts[0].folder);
}

static void restart_syncd(int number)
{
	on(number);
	syncd_end(number, SIGKILL);
	syncd_start(number);
	poll(NULL, 0, 5000);
}

static bool bans_h2(int number)
{
	on(number);
	return shows("cluster status", "h2 * revoked");
}

static bool lacks_problem(const char *name)
{
	dfwctl("-j status");
	return or_show(!strstr(printed, name), name);
}

static void test_second_ca(void)
{
	TEST("the returning founder undoes neither a revocation nor the revoked host's block")
	{
		_cleanup_free_ char *path = host_text("%s" REUSABLE, hosts[1].folder);

		on(2);
		CHECK(does("vport add odd --mac 02:00:00:00:77:21") &&
		      does("vport set odd --tag a=b"));
		poll(NULL, 0, 2000);
		on(0);
		CHECK(ctl_to(path, host_text("cluster invite nodes --reusable")));
		CHECK(does("cluster invite spare1") && does("cluster invite spare2"));
		CHECK(does("backup " BACKUP));
		world_parts = founder_is_away;
		poll(NULL, 0, DEAD_MS);
		CHECK(does("cluster forget spare1") && does("cluster forget spare2"));
		on(2);
		CHECK(fails("block 10.77.0.21", 4, "h0"));
		on(1);
		CHECK(does("cluster adopt " REUSABLE));
		CHECK(shows("cluster revoke h2",
			    "settings that h2 has changed may stay: check odd"));
		world_parts = NULL;
		poll(NULL, 0, DEAD_MS);
		on(2);
		dfwctl("block 10.77.0.22");
		poll(NULL, 0, 5000);
		CHECK(bans_h2(1) && bans_h2(0));
		CHECK(!reaches(21, VM, 7000) && reaches(22, VM, 7000));
		CHECK(fails("status", 1, "rival-ca") && lacks_problem("lag"));
	}
	TEST("nor does a restart, or a restore from before the revocation")
	{
		world_parts = founder_is_away;
		restart_syncd(0);
		CHECK(bans_h2(0));
		syncd_end(0, SIGKILL);
		dfwd_end(SIGKILL);
		CHECK(does("restore " BACKUP) && dfwd_start());
		syncd_start(0);
		poll(NULL, 0, 5000);
		CHECK(bans_h2(0));
		world_parts = NULL;
		poll(NULL, 0, DEAD_MS);
	}
	TEST("a renewal unites the trust bundles")
	{
		CHECK(does("cluster renew"));
		poll(NULL, 0, 5000);
		CHECK(bans_h2(1) && lacks_problem("rival-ca") && lacks_problem("lag"));
		CHECK(bans_h2(0) && lacks_problem("rival-ca") && !reaches(21, VM, 7000));
	}
}

static void test_leaving(void)
{
	TEST("neither the writer nor the last host with the CA leaves unasked")
	{
		CHECK(fails("cluster leave", 2, "writer*--force=writer"));
		on(1);
		directory_remove("/var/lib/dfw/t/ca");
		CHECK(lacks_problem("no-ca") && lacks_problem("no-writer"));
		on(0);
		CHECK(fails("cluster leave --force=writer", 2, "CA*--force=last-ca"));
		CHECK(fails("cluster leave --force", 2, "--force=writer"));
		CHECK(fails("cluster leave --force --force=writer", 2, "--force=last-ca"));
	}
	TEST("if it is forced, status and doctor say what the cluster lacks")
	{
		CHECK(does("cluster leave --force=writer,last-ca"));
		on(1);
		CHECK(soon_ends_with("status", 1, "no-ca*no-writer"));
		CHECK(fails("doctor", 1, "cluster adopt*cluster takeover"));
		CHECK(does("backup " BACKUP));
		CHECK(does("cluster takeover") && does("cluster adopt " REUSABLE));
		CHECK(lacks_problem("no-ca") && lacks_problem("no-writer"));
	}
	TEST("a restore keeps a CA that has come after the backup")
	{
		syncd_end(1, SIGKILL);
		dfwd_end(SIGKILL);
		CHECK(does("restore " BACKUP) && dfwd_start());
		syncd_start(1);
		poll(NULL, 0, 5000);
		CHECK(lacks_problem("no-ca") && does("cluster invite h3"));
	}
}

/* Whether h2 leaves, is forgotten by h1, and joins again with this file of h1. `invite` is the
 * command that writes the file, or NULL. */
static bool rejoins(const char *invite, const char *file, const char *options)
{
	_cleanup_free_ char *request = host_text("%s" REQUEST, hosts[1].folder);

	on(2);
	CHECK(does("cluster leave") && ctl_to(request, host_text("cluster request h2")));
	on(1);
	CHECK(does("cluster forget h2") && (!invite || does(invite)));
	on(2);
	return say(ctl("cluster join %s%s --address %s --via %s %s", hosts[1].folder, file,
		       address(2), address(1), options)) &&
	       soon_shows("cluster status", "writer h1");
}

static void test_joining(void)
{
	TEST("every way of joining works after the CA has moved, and the founder is gone")
	{
		CHECK(shows("cluster forget h0", "it has the CA's key*cluster rotate --ca"));
		CHECK(rejoins(NULL, REUSABLE, "--name h2 --number 1"));
		CHECK(rejoins("cluster invite h2 --out " INVITATION_FILE, INVITATION_FILE, ""));
		CHECK(rejoins("cluster invite h2 --request " REQUEST " --out " INVITATION_FILE,
			      INVITATION_FILE, ""));
		CHECK(rejoins("cluster invite nodes --reusable --out " INVITATION_FILE,
			      INVITATION_FILE, "--name h2 --number 1"));
	}
	TEST("the founder's reusable invitation works until its key is retired")
	{
		on(1);
		CHECK(does("cluster rotate --ca") &&
		      rejoins(NULL, REUSABLE, "--name h2 --number 2"));
	}
}

int main(void)
{
	world_is_sleepy = true;
	operators = HOSTS;
	cluster_begin();
	test_second_ca();
	test_leaving();
	test_joining();
	return cluster_end();
}
