// SPDX-License-Identifier: GPL-2.0
/* Checks the renewal and expiry of certificates, and the CA after a restore. h0 has the CA. This
 * test is built only as world_certificates, where each host has a clock of its own. */
#define PER_PROCESS _Thread_local
#include <sys/stat.h>

#include "dfwd_cluster.h"
#include "dfwd_ctl.h"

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
		CHECK(skips_runs(165) && shows("cluster renew", "no certificate is due"));
	}
	TEST("a host that stays away expires, is refused and named, and its vports stay")
	{
		CHECK(shows("-j cluster renew", "{'renewed':[],'expired':['h2']}"));
		syncd_rises(2);
		on(1);
		CHECK(shows("cluster status", "h2 * dead * its certificate has expired"));
		CHECK(shows("vport list", "vm3"));
	}
	TEST("cluster renew NAME lets it in again")
	{
		on(0);
		CHECK(does("cluster renew h2") && until(sees_all));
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
		syncd_rises(1);
		CHECK(does("cluster revoke h2") && shows("cluster status", "h2 * revoked"));
		syncd_rises(2);
	}
}

int main(void)
{
	cluster_begin();
	test_expiry();
	test_restored();
	return cluster_end();
}
