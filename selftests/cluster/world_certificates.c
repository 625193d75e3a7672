// SPDX-License-Identifier: GPL-2.0
/* Checks the renewal and expiry of certificates, and the CA after a restore. h0 has the CA. */
#define PER_PROCESS thread_local
#include <sys/stat.h>

#include "selftests/support/dfwd_forge.h"

#define DAY 86400

static void set_days(int number, int64_t days)
{
	on(number);
	world->clock_offset_s = days * DAY;
}

static void syncd_rises(int number)
{
	on(number);
	syncd_start(number);
	poll(NULL, 0, 5000);
	on(0);
}

static void syncd_falls(int number)
{
	syncd_end(number, SIGKILL);
	poll(NULL, 0, 15000);
	on(0);
}

/* Counts more runs of `cluster renew` that h2 has missed. */
static bool skips_runs(json_int_t runs)
{
	static const char file[] = "/var/lib/dfw/t/ca/hosts.json";
	_cleanup_json_ json_t *ca = json_load_file(file, 0, NULL);
	json_t *h2 = json_array_get(json_object_get(ca, "hosts"), 2);

	return json_object_set_new(h2, "missed", json_integer(json_number(h2, "missed") + runs)) ==
		       0 &&
	       json_dump_file(ca, file, 0) == 0;
}

static void test_expiry(void)
{
	TEST("nothing expires while the CA is away, even by wrong clocks")
	{
		_cleanup_free_ char *file = host_text("%s/invitation", hosts[2].folder);

		on(0);
		poll(NULL, 0, 300); /* the other hosts get the policy */
		CHECK(say(ctl_to(file, host_text("cluster invite h2 --operator"))));
		on(2);
		CHECK(say(ctl("cluster join %s", file)) && does("block 10.77.0.21"));
		poll(NULL, 0, 1000);
		syncd_falls(0);
		syncd_falls(2);
		set_days(1, 1000);
		set_days(2, 1000);
		syncd_rises(2);
		on(1);
		CHECK(shows("cluster status", "h2 * alive"));
		set_days(1, 0);
		set_days(2, 0);
		syncd_rises(0);
	}
	TEST("status names a certificate that expires soon, and one whose time is over")
	{
		CHECK(dfwctl("-j status") >= 0 && !strstr(printed, "certificate-expire"));
		set_days(0, 320);
		CHECK(dfwctl("-j status") >= 0 && strstr(printed, "certificate-expires") &&
		      !strstr(printed, "certificate-expired"));
		set_days(0, 370);
		CHECK(dfwctl("-j status") >= 0 && strstr(printed, "certificate-expired") &&
		      !strstr(printed, "certificate-expires"));
		set_days(0, 0);
	}
	TEST("live hosts get new certificates after a month")
	{
		set_days(0, 29);
		CHECK(shows("cluster renew", "no certificate is due"));
		set_days(0, 31);
		CHECK(shows("-j cluster renew", "{'renewed':['h0','h1','h2'],'expired':[]}"));
		CHECK(shows("cluster renew", "no certificate is due") && until(sees_all));
	}
	TEST("a clock that jumps on the CA's host excludes no host that is down for a while")
	{
		on(2);
		CHECK(adds_vport(3, ""));
		on(1);
		CHECK(soon_shows("vport list", "vm3"));
		syncd_falls(2);
		set_days(0, 500);
		CHECK(shows("-j cluster renew", "{'renewed':['h0','h1'],'expired':[]}"));
		poll(NULL, 0, 5000); /* h1 takes its new certificate */
		CHECK(skips_runs(165) && shows("cluster renew", "no certificate is due"));
	}
	TEST("a host that stays away expires, is refused and named, and its vports stay")
	{
		CHECK(shows("-j cluster renew", "{'renewed':[],'expired':['h2']}"));
		syncd_rises(2);
		on(1);
		CHECK(shows("cluster status", "h2 * dead * its certificate has expired"));
		CHECK(shows("vport list", "vm3"));
		CHECK(fails("status", 1, "certificate-expired: host h2*cluster renew h2"));
		on(2);
		CHECK(soon_ends_with("status", 1, "isolated: host h2*cluster renew h2"));
		on(1);
	}
	TEST("its earlier decisions hold, and no host takes a later one")
	{
		syncd_falls(1);
		CHECK(forges(2, 1, block_of(22)));
		syncd_rises(1);
		CHECK(reaches(22, 1, 7000) && !reaches(21, 1, 7000));
		CHECK(shows("-j cluster status", "{'hosts':[{},{'cluster_log_lags':false},{}]}"));
	}
	TEST("cluster renew NAME lets it in again")
	{
		on(0);
		CHECK(does("cluster renew h2") && until(sees_all));
	}
}

/* Returns the inode of a file in this host's cluster folder. It changes when the file is saved. */
static ino_t inode_of(const char *name)
{
	_cleanup_free_ char *path = host_text("/var/lib/dfw/t/cluster/%s", name);
	struct stat file = {};

	CHECK(stat(path, &file) == 0);
	return file.st_ino;
}

static void test_failing_disk(void)
{
	TEST("a certificate and a trust bundle that met a failing disk are saved later")
	{
		ino_t certificate, trust_bundle;

		on(1);
		certificate = inode_of("host.cert");
		trust_bundle = inode_of("trust-bundle");
		world->disk_stuck = true;
		on(0);
		CHECK(does("cluster renew h1"));
		poll(NULL, 0, 5000);
		CHECK(does("cluster revoke h1 --old"));
		poll(NULL, 0, 5000);
		on(1);
		CHECK(inode_of("host.cert") == certificate);
		CHECK(inode_of("trust-bundle") == trust_bundle);
		world->disk_stuck = false;
		poll(NULL, 0, 3000);
		CHECK(inode_of("host.cert") != certificate);
		CHECK(inode_of("trust-bundle") != trust_bundle);
		syncd_falls(1);
		syncd_rises(1);
		CHECK(until(sees_all));
	}
}

static void test_restored(void)
{
	TEST("a CA that may be old signs no revocation until it has met another host")
	{
		syncd_falls(1);
		syncd_falls(2);
		CHECK(chmod("/var/lib/dfw/t/ca/ca.key", 0600) == 0);
		CHECK(fails("cluster revoke h2", 1, "may come from a backup"));
		/* The command waits for a host that is just starting. */
		on(1);
		syncd_start(1);
		on(0);
		CHECK(does("cluster revoke h2") && shows("cluster status", "h2 * revoked"));
		syncd_rises(2);
	}
}

static json_int_t id_in_ca(size_t index)
{
	_cleanup_json_ json_t *ca = json_load_file("/var/lib/dfw/t/ca/hosts.json", 0, NULL);

	return json_number(json_array_get(json_object_get(ca, "hosts"), index), "id");
}

static void test_recorded(void)
{
	TEST("an old copy of the CA learns from the cluster log of a host that has never joined")
	{
		_cleanup_json_ json_t *old =
			json_load_file("/var/lib/dfw/t/ca/hosts.json", 0, NULL);
		json_int_t id = 0;

		CHECK(does("cluster invite h3") && (id = id_in_ca(3)) > 3);
		CHECK(json_dump_file(old, "/var/lib/dfw/t/ca/hosts.json", 0) == 0);
		CHECK(does("cluster invite h4"));
		CHECK(id_in_ca(3) == id && id_in_ca(4) > id);
		CHECK(shows("cluster pending", "h3 *member*h4 *member"));
	}
	TEST("audit shows admissions and revocations while the CA's host is away, and its gap")
	{
		CHECK(soon_shows("-j cluster status",
				 "{'hosts':[{},{'cluster_log_lags':false},{}]}"));
		syncd_falls(0);
		on(1);
		CHECK(fails("audit --match h3", 4, "h0 *@* log-host done*h3*admitted"));
		CHECK(fails("audit --match h2", 4, "log-host done*h2*revoked"));
		CHECK(fails("audit", 4, "host h0: is down; its changes are shown from"));
		syncd_rises(0);
	}
}

static void test_refused_rotation(void)
{
	TEST("a rotation that the trust bundle has no space for leaves the CA's keys as they are")
	{
		_cleanup_free_ char *before = NULL, *after = NULL;
		size_t bytes;

		on(0);
		for (int i = 1; i < TRUST_BUNDLE_KEYS; i++)
			dfwctl("cluster rotate --ca --force");
		if (!CHECK(file_read("/var/lib/dfw/t/ca/ca.key", 4096, &before, &bytes) == 0))
			continue;
		CHECK(fails("cluster rotate --ca --force", 1, "retire the old ones first"));
		CHECK(file_read("/var/lib/dfw/t/ca/ca.key", 4096, &after, &bytes) == 0 &&
		      memcmp(before, after, bytes) == 0);
	}
}

static bool hands_h1(const char *invite)
{
	_cleanup_free_ char *path = host_text("%s" INVITATION_FILE, hosts[1].folder);
	bool done;

	on(0);
	done = ctl_to(path, host_text("%s", invite));
	on(1);
	return done;
}

static void test_adoption(void)
{
	TEST("a reusable invitation replaces a lost CA, and no other does")
	{
		CHECK(hands_h1("cluster invite h5"));
		CHECK(fails("cluster adopt " INVITATION_FILE, 2, "not a reusable invitation"));
		CHECK(hands_h1("cluster invite nodes --reusable"));
		poll(NULL, 0, 5000);
		syncd_falls(0);
		on(1);
		CHECK(fails("cluster renew h1", 1, "CA is not on this host"));
		CHECK(does("cluster adopt " INVITATION_FILE));
		CHECK(fails("cluster adopt " INVITATION_FILE, 1, "there is a CA"));
		CHECK(does("cluster renew h1") && does("cluster revoke h5"));
	}
	TEST("only --force forgets an id that no known host has, and never a future one")
	{
		CHECK(fails("cluster forget 4000", 2, "there is no host"));
		CHECK(does("cluster forget 4000 --force"));
		CHECK(fails("cluster forget 16000000 --force", 2, "there is no host"));
		syncd_rises(0);
	}
}

int main(void)
{
	world_is_sleepy = check_quickly();
	cluster_begin();
	test_expiry();
	test_failing_disk();
	test_restored();
	test_recorded();
	test_refused_rotation();
	test_adoption();
	return cluster_end();
}
