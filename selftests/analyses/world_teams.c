// SPDX-License-Identifier: GPL-2.0
/* A team that edits one tier sees the rules that it inherits, and that another owner's end drops
 * its traffic. All that belongs to the other team has "globex" in its name, or is vm2. */
#define PER_PROCESS thread_local
#include "server/access/access.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"

static const char policy[] =
	"group globex-db { tag team=globex }\n"
	"service globex-sql { tcp 5432 }\n"
	"tier shared {\n"
	"  watch: allow in from 10.77.0.40, tag role=monitor service tcp 9100\n"
	"  peers: allow in from globex-db, vport vm2, tag team=globex service globex-sql\n"
	"  other: allow in service tcp 81 applied-to globex-db\n"
	"}\n"
	"tier acme applied-to tag team=acme {\n  web: allow in service tcp 80\n}\n"
	"tier globex applied-to globex-db {\n"
	"  globex-open: allow in service tcp 7000\n  globex-shut: drop in service tcp 7001\n}\n"
	"default in drop\ndefault out allow\n";

/* Runs a call as the team, and leaves its result in `printed`. ' stands for ". */
static bool team_gets(const char *operation, const char *arguments, const char *wanted)
{
	const char *tier = "acme";
	const struct api_user user = {
		.name = tier, .role = USER_EDITOR, .tiers = {.items = &tier, .nr = 1}, .id = tier};
	_cleanup_free_ char *json = strdup(arguments);
	_cleanup_json_ json_t *reply = NULL;

	for (char *quote = json; (quote = strchr(quote, '\''));)
		*quote = '"';
	on(0);
	access_call(&(struct dfw_context){.instance = "t"}, &user, operation,
		    json_loads(json, 0, NULL), &reply);
	free(printed);
	printed = json_dumps(reply, JSON_COMPACT);
	return or_show(has_words(printed, wanted) && !strstr(printed, "globex") &&
			       !strstr(printed, "vm2"),
		       operation);
}

static json_int_t packets_of(const char *name)
{
	_cleanup_json_ json_t *reply = json_loads(printed, 0, NULL);
	const json_t *rule;
	size_t i;

	json_array_foreach (json_object_get(reply, "result"), i, rule)
		if (streq(json_text(rule, "name"), name))
			return json_number(rule, "packets");
	return -1;
}

/* Sends a SYN out of vm1 on h0, and into vm2 on h1. Returns whether it arrives. */
static bool reaches_other_team(uint16_t port)
{
	const struct side from = host_side(1), to = host_side(2);
	const struct tcp_fields syn = new_syn(port);
	struct frame frame = frame_ip(&from, &to, false, IPPROTO_TCP);

	frame_tcp(&frame, &syn);
	frame_done(&frame);
	on(0);
	CHECK(device_passes(host->taps[1], false, &frame));
	on(1);
	return device_passes(host->taps[2], true, &frame);
}

static void test_inherited_rules(void)
{
	TEST("the team sees the provider's rules at its VM, without the other team's names")
	{
		static const char *const requests[] = {"{}", "{'vport':'vm1'}"};

		for (size_t i = 0; i < ARRAY_SIZE(requests); i++) {
			CHECK(team_gets("rules", requests[i],
					"shared/watch*10.77.0.40, tag role=monitor*9100*inherited*"
					"shared/peers*from another-owner service another-owner*"
					"acme/web*default in"));
			CHECK(packets_of("shared/other") < 0);
		}
	}
	TEST("their hits are only those at its own VM")
	{
		on(1);
		CHECK(!opens(2, 23) && !opens(2, 24));
		on(0);
		CHECK(!opens(1, 23));
		CHECK(team_gets("rules", "{}", ""));
		CHECK_EQ(packets_of("default in"), 1);
	}
}

static void test_other_end(void)
{
	TEST("its trace says that the other end drops a packet, if that is so")
	{
		CHECK(reaches_other_team(7000) && !reaches_other_team(7001));
		CHECK(team_gets("trace", "{'from':'vm1','to':'10.77.0.2','service':'tcp 7001'}",
				"dropped_elsewhere*another owner"));
		CHECK(team_gets("trace", "{'from':'vm1','to':'10.77.0.2','service':'tcp 7000'}",
				"pass"));
		CHECK(!strstr(printed, "elsewhere"));
	}
}

int main(void)
{
	world_is_sleepy = true;
	TEST("two teams have a VM each, on two hosts")
	{
		CHECK(say(make_cluster()));
		CHECK(enforces(policy) && adds_vport(1, "--tag team=acme --adopt 0"));
		on(1);
		CHECK(adds_vport(2, "--tag team=globex --adopt 0"));
		poll(NULL, 0, 5000);
	}
	test_inherited_rules();
	test_other_end();
	return cluster_end();
}
