// SPDX-License-Identifier: GPL-2.0
/* Checks the stages of a policy change in a cluster: what a refused one leaves, how often the
 * caller parses it, and that rules keep their ids on all hosts. */
#include "libdfw/pins/view.h"
#include "policy/language/parse_job.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"
#include "selftests/support/world/world.h"
#include "ops/rpc/operation.h"
#include "selftests/cluster/bundles.h"

#define PEER	  20
#define DEFAULTS  "default in drop\ndefault out allow\n"
#define PARTNERS  "group partners { }\nshop: allow in from partners service https\n" DEFAULTS
#define MISSPELT  "night: allow in service ssh schedule \"sat 02:00-04:00 Europe/Berln\"\n"
#define ASSERTION "assert drop in from 198.51.100.1 to any-vport service ssh\n"

/* These names have the same hash. */
#define OLD_RULE "hnwtro: allow in service tcp 1\n"
#define NEW_RULE "aiihzi: allow in service tcp 2\n"

static int nr_parses; /* of the policy, in this process */

typeof(parse_job_run) __real_parse_job_run, __wrap_parse_job_run;
int __wrap_parse_job_run(struct parse_job *job)
{
	if (streq(basename(job->main), basename(POLICY_FILE)))
		nr_parses++;
	return __real_parse_job_run(job);
}

/* Runs an operation in this process. Returns how often it has parsed the policy, or -1. */
static int parses_of(const char *operation, json_t *arguments)
{
	_cleanup_json_ json_t *reply = NULL;

	nr_parses = 0;
	dfw_call(&(struct dfw_context){.instance = "t"}, operation, arguments, &reply);
	if (!json_object_get(reply, "result"))
		return -1;
	return nr_parses;
}

static bool applies_everywhere(const char *policy)
{
	return writes(POLICY_FILE, policy) && does("policy apply --wait 30 " POLICY_FILE);
}

/* Leaves the group `partners` with a member, but not in the policy. */
static bool drops_partners(void)
{
	return applies_everywhere(PARTNERS) && does("group add partners 10.77.0.20") &&
	       soon_reaches(PEER, 1, 443, true) && applies_everywhere(DEFAULTS);
}

static bool rollback_brings_partners(void)
{
	return does("policy rollback --wait 30") && reaches(PEER, 1, 443);
}

static void test_refusals(void)
{
	TEST("a group that returns only to be allowed has lost its members")
	{
		CHECK(drops_partners());
		CHECK(applies_everywhere(PARTNERS));
		CHECK(!reaches(PEER, 1, 443));
	}
	TEST("a policy that dfwd refuses leaves them")
	{
		CHECK(drops_partners() && writes(POLICY_FILE, PARTNERS MISSPELT));
		CHECK(fails("policy apply " POLICY_FILE, 2, "Europe/Berln"));
		CHECK(rollback_brings_partners());
	}
	TEST("so does one that cannot reach the writer")
	{
		CHECK(drops_partners());
		syncd_end(0, SIGTERM);
		on(1);
		CHECK(writes(POLICY_FILE, PARTNERS));
		CHECK(dfwctl("policy apply " POLICY_FILE) != 0);
		on(0);
		syncd_start(0);
		CHECK(until(sees_all));
		poll(NULL, 0, 10000);
		CHECK(rollback_brings_partners());
	}
	TEST("so does a dry run")
	{
		CHECK(drops_partners() && writes(POLICY_FILE, PARTNERS));
		CHECK(does("policy apply --dry-run " POLICY_FILE));
		CHECK(rollback_brings_partners());
	}
	TEST("a dry run is refused as the change would be")
	{
		CHECK(writes(POLICY_FILE, "# nothing\n"));
		CHECK(fails("policy apply --dry-run " POLICY_FILE, 2, "empty-policy"));
		CHECK(does("policy apply --dry-run --force=empty-policy " POLICY_FILE));
	}
}

static void test_parses(void)
{
	TEST("a command names the policy's services without parsing it")
	{
		CHECK(applies_everywhere("service shop { tcp 8443 }\nr: allow in service shop\n"));
		CHECK(reaches(PEER, 1, 8443));
		CHECK(shows("flow list --service shop", "shop"));
		CHECK_EQ(parses_of("flow-list", json_pack("{s:s}", "service", "shop")), 0);
	}
	TEST("all checks of a change share one parse")
	{
		CHECK(applies_everywhere(PARTNERS) && does("group add partners 10.77.0.21"));
		CHECK_EQ(parses_of("policy-apply",
				   json_bundle(POLICY_FILE, json_string(PARTNERS ASSERTION))),
			 1);
	}
	TEST("status parses a policy only to test its assertions")
	{
		CHECK_EQ(parses_of("status", NULL), 1);
		CHECK(applies_everywhere(PARTNERS "# it asserts nothing\n"));
		CHECK_EQ(parses_of("status", NULL), 0);
	}
}

/* Returns the id of the inbound rule at this place, as all hosts' kernels have it; or 0. */
static uint32_t common_id(size_t place)
{
	uint32_t id = 0;

	for (int i = HOSTS - 1; i >= 0; i--) {
		_cleanup_free_ char *vport = host_text("vm%d", i + 1);
		_cleanup_free_ struct view_rule *rules = NULL;
		struct dfw_ruleset header;
		size_t nr = 0;

		on(i);
		if (view_rules("t", vport, DFW_IN, &rules, &nr, &header) < 0 || place >= nr)
			return 0;
		if (id && id != rules[place].info.id)
			return 0;
		id = rules[place].info.id;
	}
	return id;
}

static void test_ids(void)
{
	TEST("rules whose names have the same hash keep their ids, on each host and in a restart")
	{
		uint32_t old_id, new_id;

		CHECK(applies_everywhere(OLD_RULE));
		old_id = common_id(0);
		CHECK(applies_everywhere(NEW_RULE OLD_RULE));
		new_id = common_id(0);
		CHECK(old_id && new_id && new_id != old_id);
		CHECK_EQ(common_id(1), old_id);
		CHECK(reaches(PEER, 1, 1) && reaches(PEER, 1, 2) && !reaches(PEER, 1, 3));
		CHECK(applies_everywhere(NEW_RULE));
		CHECK(dfwd_restarts());
		CHECK_EQ(common_id(0), new_id);
		CHECK(shows("rules vm1", "aiihzi*tcp 2"));
	}
}

int main(void)
{
	world_is_sleepy = true;
	operators = 2;
	cluster_begin();
	for (int i = 1; i < HOSTS; i++) {
		on(i);
		adds_vport(i + 1, "");
	}
	on(0);
	test_refusals();
	test_parses();
	test_ids();
	return cluster_end();
}
