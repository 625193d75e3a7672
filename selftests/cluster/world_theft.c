// SPDX-License-Identifier: GPL-2.0
/* Checks that the harm of a stolen operator's host ends with its revocation. All hosts are
 * operators after test_modes(), and h0 has the CA. */
#include "selftests/support/dfwd_forge.h"

#define CEILING(version) ((json_int_t)((1 << 28) + ((version) << 18)))
#define IN_STEP		 "{'state':'alive','behind':0,'cluster_log_lags':false,'error':null}"

static void stop_on(int number)
{
	on(number);
	syncd_end(number, SIGKILL);
}

static void start_on(int number)
{
	on(number);
	syncd_start(number);
}

/* Host N has the VM N + 1. */
static bool passes_on(int number, int peer, uint16_t port, bool wanted)
{
	on(number);
	return soon_reaches(peer, number + 1, port, wanted);
}

static bool honest_decide(int peer, uint16_t port, bool wanted)
{
	return passes_on(0, peer, port, wanted) && passes_on(2, peer, port, wanted);
}

static bool soon_shows_on(int number, const char *status)
{
	on(number);
	return soon_shows("-j cluster status", status);
}

static bool in_step(void)
{
	return soon_shows_on(0, "{'hosts':[" IN_STEP "," IN_STEP "," IN_STEP "]}");
}

static bool opens_port(int number, int port)
{
	_cleanup_free_ char *text = host_text(POLICY("%d"), port);

	on(number);
	return writes(POLICY_FILE, text) && does("policy apply --force " POLICY_FILE);
}

/* The thief signs an entry on its own host. */
static bool plants(int thief, json_t *fields)
{
	bool done;

	stop_on(thief);
	done = forges(thief, thief, fields);
	start_on(thief);
	return done;
}

/* Does h0 refuse the entry? h1 forgets it afterwards. */
static bool is_refused(json_t *fields)
{
	bool refused;

	stop_on(0);
	start_on(0);
	refused =
		in_step() && plants(1, fields) &&
		soon_shows_on(0, "{'entries_refused':1,'hosts':[{},{'cluster_log_lags':true},{}]}");
	stop_on(1);
	host_sql(SYNC_DB, "DELETE FROM log");
	start_on(1);
	return refused && in_step();
}

/* Returns the fields of a checkpoint that covers all entries of h0, also future ones. */
static json_t *wide_checkpoint(bool keeps)
{
	const char *names =
		host_sql(SYNC_DB, "SELECT group_concat(substr(line, 1, 64), '') FROM log");
	json_t *parents = json_array();

	for (; keeps && names && *names; names += 64)
		json_array_append_new(parents, json_stringn(names, 64));
	return json_pack("{s:s, s:o, s:{s:{s:I}}}", "kind", "checkpoint", "parents", parents,
			 "content", "covers", "1", (json_int_t)1 << 60);
}

/* Does a line of this host's history have both texts? With `damages` such lines are spoilt. */
static bool history_has(const char *first, const char *second, bool damages)
{
	const char *sql = "SELECT 1 FROM log WHERE instr(line, %Q) AND instr(line, %Q)";

	if (damages)
		sql = "UPDATE log SET line = '-' || substr(line, 2)"
		      " WHERE instr(line, %Q) AND instr(line, %Q) RETURNING 1";
	return streq(host_sql(SYNC_DB, sql, first, second), "1");
}

/* h2 gets so many bytes of `author` that it makes a checkpoint after its next own one. */
static bool floods_h2(int author)
{
	bool done = true;

	stop_on(2);
	for (int i = 0; i < 16; i++)
		done &= forges(author, 2,
			       json_pack("{s:o}", "content", json_sprintf("%0*d", 1 << 20, i)));
	start_on(2);
	if (!done || !soon_shows_on(2, "{'entries_refused':0}") || dfwctl("block 10.77.0.36") < 0)
		return false;
	PATIENTLY ()
		if (history_has("\"checkpoint\"", "\"where\":\"h2\"", false))
			return true;
	return false;
}

/* Returns the fields of a takeover by the entry's author. */
static json_t *takeover_of(json_int_t term)
{
	return json_pack("{s:s, s:s, s:{s:I}}", "kind", "takeover", "key", "9", "content", "term",
			 term);
}

/* Returns the fields of an entry for a policy that has lost against the first one. */
static json_t *orphaned_policy(void)
{
	return json_pack("{s:s, s:{s:i, s:i, s:o}}", "kind", "activate", "content", "term", 1,
			 "generation", 1, "object", json_sprintf("%064d", 1));
}

/* Returns the time that is left of the peer's block on the host, or 0. */
static json_int_t seconds_blocked(int number, int peer)
{
	_cleanup_free_ char *wanted = host_text("10.77.0.%d", peer);
	_cleanup_json_ json_t *members = NULL;
	const json_t *member;
	size_t i;

	on(number);
	members = dfwctl("-j group show dfw-blocked --local") == 0 ? json_within(printed) : NULL;
	json_array_foreach (members, i, member)
		if (strcmp(json_text(member, "member"), wanted) == 0)
			return json_number(member, "left_s");
	return 0;
}

static int count_in_log(const char *words)
{
	_cleanup_free_ char *text = NULL;
	size_t bytes;
	int nr = 0;

	if (file_read(host->log, 1 << 24, &text, &bytes) < 0)
		return -1;
	for (const char *at = text; (at = strstr(at, words)); at++)
		nr++;
	return nr;
}

/* Does this host try to record something for a minute, but log its failure a few times only? */
static bool logs_rarely(const char *words)
{
	const int before = count_in_log(words);

	poll(NULL, 0, 60000);
	return count_in_log(words) > before && count_in_log(words) < before + 10;
}

/* The VM with tap3 runs on that host alone, or nowhere. */
static void plugs(int number)
{
	for (int i = 0; i < HOSTS; i++) {
		on(i);
		if (host->taps[3])
			kernel_remove_device(host->taps[3]);
		host->taps[3] = i == number ? kernel_add_device("tap3") : 0;
	}
}

/* Gives the host a running VM in monitor mode, and waits until h2 knows it. */
static bool monitors_on(int number)
{
	plugs(number);
	on(number);
	if (!adds_vport(3, "--mode monitor") || !soon_reaches(20, 3, FORBIDDEN, true))
		return false;
	on(2);
	return soon_shows("-j vport list", "[{},{'state':'monitoring'}]");
}

static bool forged_mac_passes(void)
{
	struct side ends[] = {dual_side(3), dual_side(20)};
	struct frame f;

	ends[0].mac[5] = 99;
	f = frame_ip(&ends[0], &ends[1], false, IPPROTO_UDP);
	frame_udp(&f, 1000, 53, 8);
	return frame_passes(3, false, &f);
}

/* Is the VM active on h2, and open or not? Its vport is deleted then. */
static bool ends_on_h2(bool open)
{
	const bool holds = passes_on(2, 20, 7000, true) && reaches(20, 3, FORBIDDEN) == open &&
			   forged_mac_passes() == open;
	bool gone = does("vport del vm3");

	for (int i = 0; i < HOSTS; i++) {
		on(i);
		gone &= soon_shows("-j vport list", "[{}]");
	}
	on(0);
	return gone && does("vm forget vm3") && holds;
}

static void test_modes(void)
{
	TEST("a stopped VM brings monitor mode only from an operator's host")
	{
		for (int from = 0; from < 2; from++) {
			CHECK(monitors_on(from));
			plugs(2);
			CHECK(soon_shows("vport add vm3 --moved --dev tap3 --mac 02:00:00:00:77:03",
					 ""));
			CHECK(ends_on_h2(from == 0));
		}
	}
	TEST("a plain host's migration brings it only with a running VM; a held vport drops all")
	{
		for (int runs = 0; runs < 2; runs++) {
			CHECK(monitors_on(1));
			plugs(runs ? 1 : -1);
			on(2);
			CHECK(runs || soon_shows("-j vport list", "[{},{'attached':false}]"));
			on(1);
			CHECK(does("migrate prepare vm3 --to h2 --wait 20"));
			plugs(2);
			CHECK(soon_shows("-j vport show vm3", "{'attached':true}"));
			CHECK(!forged_mac_passes());
			on(1);
			dfwctl("migrate start vm3");
			on(2);
			CHECK(soon_shows("migrate activate vm3", "") && ends_on_h2(runs));
		}
	}
}

static void test_setup(void)
{
	TEST("each host has a VM, and becomes an operator")
	{
		for (int i = 1; i < HOSTS; i++) {
			_cleanup_free_ char *file = host_text("%s/invitation", hosts[i].folder);

			on(0);
			CHECK(say(ctl_to(file, host_text("cluster invite h%d --operator", i))));
			on(i);
			CHECK(say(ctl("cluster join %s --address %s", file, address(i))));
			CHECK(adds_vport(i + 1, ""));
		}
		CHECK(in_step() && plants(1, block_of(29)) && honest_decide(29, 7000, false));
	}
}

static void test_entries(void)
{
	TEST("an entry with the highest clock or term is refused, and blocks no later one")
	{
		CHECK(is_refused(json_pack("{s:I}", "clock", (json_int_t)INT64_MAX / 2)));
		CHECK(is_refused(takeover_of(UINT32_MAX)));
		on(0);
		CHECK(does("block 10.77.0.28") && in_step());
	}
	TEST("an entry counts only with the certificate that it names, so it has no copies")
	{
		CHECK(is_refused(json_pack("{s:i}", "serial", 2)));
	}
	TEST("a checkpoint covers no entry that comes after it")
	{
		on(1);
		CHECK(plants(1, wide_checkpoint(true)) && in_step());
		stop_on(2);
		CHECK(soon_shows_on(0, "{'hosts':[{},{},{'state':'dead'}]}"));
		CHECK(fails("block 10.77.0.27", 4, "h2"));
		start_on(2);
		CHECK(passes_on(2, 27, 7000, false) && in_step());
	}
}

static void test_revocation(void)
{
	TEST("an operator's host that was away obeys a revoked one, until it hears of that")
	{
		on(1);
		CHECK(does("block 10.77.0.30") && does("block 10.77.0.37 10.77.0.38 --for 1h"));
		CHECK(in_step());
		stop_on(1);
		stop_on(2);
		on(0);
		CHECK(does("cluster revoke h1"));
		stop_on(0);
		/* It is as if dfwsyncd had ended before it read the new trust bundle. */
		CHECK(history_has("\"seal\"", "", true));
		CHECK(forges(1, 1, wide_checkpoint(false)));
		start_on(1);
		start_on(2);
		CHECK(soon_shows_on(1, "{'hosts':[{},{},{'state':'alive'}]}"));
		CHECK(does("cluster takeover") && opens_port(1, 7020));
		CHECK(dfwctl("block 10.77.0.31") == 4 && dfwctl("unblock 10.77.0.30") == 4);
		CHECK(passes_on(2, 20, 7020, true) && passes_on(2, 31, 7000, false));
		CHECK(passes_on(2, 30, 7000, true) && passes_on(2, 28, 7000, true));
		CHECK(dfwctl("block 10.77.0.32") == 4);
	}
	TEST("the thief prolongs a member, and has that host make a checkpoint")
	{
		on(1);
		CHECK(dfwctl("block 10.77.0.37 --for 1000h") == 4 && seconds_blocked(2, 37) > 3600);
		CHECK(soon_shows_on(1, "{'hosts':[{},{},{'cluster_log_lags':false}]}"));
		stop_on(1);
		CHECK(floods_h2(1));
		start_on(1);
	}
	TEST("then the thief's later decisions are void on all hosts, and all others hold")
	{
		start_on(0);
		CHECK(honest_decide(32, 7000, false) && honest_decide(31, 7000, true));
		CHECK(honest_decide(30, 7000, false) && honest_decide(28, 7000, false));
		CHECK(honest_decide(20, 7020, false) && honest_decide(20, 7001, true));
		CHECK(soon_shows_on(0, "{'writer':'h0','hosts':[" IN_STEP ",{}," IN_STEP "]}"));
		CHECK(soon_shows_on(2, "{'writer':'h0','generation':1,'forks':[]}"));
		CHECK(opens_port(0, 7002) && honest_decide(20, 7002, true));
	}
	TEST("the member has its earlier time again")
	{
		CHECK(seconds_blocked(2, 37) > 0 && seconds_blocked(2, 37) <= 3600);
	}
	TEST("a host that has lost its history gets the earlier decisions of the thief")
	{
		on(2);
		CHECK(does("unblock --local 10.77.0.30") && passes_on(2, 30, 7000, true));
		stop_on(2);
		CHECK(host_sql(SYNC_DB, "DELETE FROM log"));
		start_on(2);
		CHECK(passes_on(2, 30, 7000, false) && passes_on(2, 31, 7000, true));
	}
	TEST("a CA that has lost an entry and is cut off still seals it")
	{
		stop_on(2);
		stop_on(0);
		CHECK(history_has("10.77.0.30", "\"in\":true", true));
		start_on(0);
		CHECK(soon_shows_on(0, "{'writer':'h0'}"));
		CHECK(does("cluster invite h9") && does("cluster forget h9"));
		start_on(2);
		CHECK(soon_shows_on(0, "{'hosts':[" IN_STEP ",{}," IN_STEP "]}"));
		CHECK(honest_decide(30, 7000, false));
	}
	TEST("a host keeps its policy while the entries that it has lost are on their way")
	{
		stop_on(0);
		stop_on(2);
		CHECK(history_has("\"object\"", "\"generation\":2", true));
		start_on(2);
		CHECK(soon_shows_on(2, "{'generation':1}"));
		poll(NULL, 0, 30000);
		CHECK(reaches(20, 3, 7002));
		start_on(0);
		CHECK(soon_shows_on(0, "{'hosts':[" IN_STEP ",{}," IN_STEP "]}"));
		CHECK(soon_shows_on(2, "{'writer':'h0','generation':2}"));
	}
	TEST("the next renewal seals a trust bundle that was signed without dfwsyncd")
	{
		stop_on(0);
		CHECK(shows("cluster forget h1", "host forgotten"));
		start_on(0);
		CHECK(soon_shows_on(0, "{'hosts':[" IN_STEP "," IN_STEP "]}"));
		CHECK(does("cluster renew"));
		stop_on(2);
		CHECK(host_sql(SYNC_DB, "DELETE FROM log") && forges(1, 2, block_of(35)));
		CHECK(does("unblock --local 10.77.0.30"));
		start_on(2);
		CHECK(passes_on(2, 30, 7000, false) && honest_decide(35, 7000, true));
		CHECK(soon_shows_on(0, "{'hosts':[" IN_STEP "," IN_STEP "]}"));
	}
	TEST("a saved entry whose signature has an unknown format is refused, and not dropped")
	{
		stop_on(2);
		CHECK(forges_in_format(0, 2, block_of(39), false));
		start_on(2);
		CHECK(soon_ends_with("cluster status", 1, "signature this release cannot read"));
		stop_on(2);
		CHECK(history_has("10.77.0.39", "dfw-blocked", false));
		CHECK(host_sql(SYNC_DB, "DELETE FROM log WHERE instr(line, '10.77.0.39')"));
		start_on(2);
	}
	TEST("a checkpoint that knows the revocations counts")
	{
		CHECK(soon_shows_on(2, "{'hosts':[" IN_STEP "," IN_STEP "]}") && floods_h2(2));
		CHECK(soon_shows_on(0, "{'hosts':[" IN_STEP "," IN_STEP "]}"));
		CHECK(history_has("\"checkpoint\"", "\"where\":\"h2\"", false));
	}
	TEST("a revocation leaves space above the highest clock and term that a thief can take")
	{
		json_t *takeover = takeover_of(CEILING(5));

		json_object_set_new(takeover, "clock", json_integer(CEILING(5) << 18));
		CHECK(plants(2, takeover));
		CHECK(soon_shows_on(0, "{'writer':'h2'}"));
		CHECK(fails("block 10.77.0.33", 4, "revoke") && dfwctl("cluster takeover") == 1);
		CHECK(writes(POLICY_FILE, POLICY("7004")));
		CHECK(fails("policy apply --force " POLICY_FILE, 1, "revoke"));
		/* h0 tries to give that policy a new number. */
		CHECK(plants(2, orphaned_policy()));
		on(0);
		CHECK(logs_rarely("used up the cluster log's numbers"));
		CHECK(does("cluster revoke h2") && does("block 10.77.0.34"));
		CHECK(opens_port(0, 7003) && passes_on(0, 20, 7003, true));
	}
}

int main(void)
{
	world_is_sleepy = check_quickly();
	cluster_begin();
	test_modes();
	test_setup();
	test_entries();
	test_revocation();
	return cluster_end();
}
