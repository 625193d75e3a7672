// SPDX-License-Identifier: GPL-2.0
/* Checks that a host changes its role in place, and that replaced hosts leave nothing behind. h0
 * has the CA. */
#define PER_PROCESS thread_local

#include "ops/rpc/operation.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"
#include "sync/secure/trust_bundle.h"

#define SETTLE_MS 15000

static bool is_done_by_ca(const char *command)
{
	bool done;

	on(0);
	done = does(command);
	poll(NULL, 0, SETTLE_MS);
	return done;
}

static void test_roles(void)
{
	TEST("a member becomes an operator host")
	{
		on(1);
		CHECK(!ctl("cluster takeover") &&
		      is_done_by_ca("cluster renew h1 --role operator"));
		on(1);
		CHECK(does("block 10.77.0.21"));
	}
	TEST("it becomes a member again, and its decisions stay")
	{
		CHECK(is_done_by_ca("cluster renew h1 --role member"));
		CHECK(is_done_by_ca("cluster revoke h1 --old") && sees_all());
		on(1);
		dfwctl("block 10.77.0.22");
		poll(NULL, 0, SETTLE_MS);
		on(0);
		CHECK(!reaches(21, VM, 7000) && reaches(22, VM, 7000));
		CHECK(fails("cluster renew h0 --role member", 2, "must stay an operator"));
	}
}

/* Whether a host has the certificates of so many hosts, and as many of their records in the log. */
static bool remembers(int number, size_t nr)
{
	const struct dfw_context context = {.instance = "t"};
	_cleanup_json_ json_t *reply = NULL;
	const json_t *result;

	on(number);
	dfw_call(&context, "cluster-certificates", NULL, &reply);
	result = json_object_get(reply, "result");
	return json_array_size(json_object_get(result, "hosts")) == nr &&
	       json_object_size(json_object_get(result, "records")) == nr;
}

static void test_purge(void)
{
	TEST("after many replacements, no host keeps a record of a forgotten one")
	{
		on(2);
		CHECK(adds_vport(2, "") && is_done_by_ca("cluster invite nodes --reusable"));
		CHECK(is_done_by_ca("cluster forget h2 --force=lost-denial") &&
		      remembers(0, HOSTS));
		syncd_end(1, SIGKILL);
		on(0);
		syncd_end(0, SIGKILL);
		syncd_start(0);
		poll(NULL, 0, SETTLE_MS);
		for (int id = HOSTS + 1; id <= HOSTS + TRUST_BUNDLE_SINGLES && check_state.ok; id++)
			CHECK(say(ctl("cluster forget %d --force", id)));
		CHECK(say(ctl("cluster forget %d --force", HOSTS + TRUST_BUNDLE_SINGLES + 1)));
		on(1);
		syncd_start(1);
		poll(NULL, 0, 2 * SETTLE_MS);
		CHECK(remembers(0, HOSTS - 1) && remembers(1, HOSTS - 1) && does("status"));
	}
	TEST("it stays out after a restart, and joins as a new host")
	{
		on(0);
		syncd_end(0, SIGKILL);
		syncd_start(0);
		poll(NULL, 0, SETTLE_MS);
		CHECK(remembers(0, HOSTS - 1) && does("status") && !reaches(21, VM, 7000));
		on(2);
		CHECK(does("cluster leave --force --force=lost-denial") && say(joins(2)));
		poll(NULL, 0, SETTLE_MS);
		CHECK(remembers(2, HOSTS) && remembers(0, HOSTS) && does("status"));
	}
}

int main(void)
{
	world_is_sleepy = true;
	cluster_begin();
	test_roles();
	test_purge();
	return cluster_end();
}
