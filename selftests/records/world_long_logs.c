// SPDX-License-Identifier: GPL-2.0
/* Asks about flow logs that are longer than one answer, and counts the bytes between the hosts. The
 * argument is the number of rows that a busy VM has. */
#include <sys/resource.h>

#include "common/base/arena.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"

#define FLOWS_DB "/var/lib/dfw/t/flows.db"
#define RULES(first) \
	"default in drop\ndefault out allow\n" first "all: allow in service tcp 7000-7001\n"
#define DRY_RUN "-j policy apply --dry-run " ANYWAY " " POLICY_FILE

/* See selftests/support/world/world.h. */
extern size_t world_sent_bytes;

constexpr int BUSY = 2;
constexpr int REPLACED = 3;
constexpr size_t SLACK_BYTES = 30000;
constexpr int FLOWS = 5200; /* more than one answer holds */

struct cost {
	size_t bytes;
	int64_t processor_us;
};

static int64_t processor_us(void)
{
	struct rusage usage;

	getrusage(RUSAGE_SELF, &usage);
	return (usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) * 1000000 + usage.ru_utime.tv_usec +
	       usage.ru_stime.tv_usec;
}

static struct cost cost_of(const char *command, const char *wanted)
{
	struct cost cost = {world_sent_bytes, processor_us()};

	CHECK(shows(command, wanted));
	cost = (struct cost){world_sent_bytes - cost.bytes, processor_us() - cost.processor_us};
	printf("# %s: %zu bytes, %jd ms\n", command, cost.bytes,
	       (intmax_t)cost.processor_us / 1000);
	return cost;
}

static struct cost readiness(void)
{
	return cost_of("-j vport readiness vm1", "{'applications':[{'state':'ready'}]}");
}

static struct cost closes_port(void)
{
	CHECK(writes(POLICY_FILE, RULES("no: drop in service tcp 7001\n")));
	return cost_of(DRY_RUN, "{'past':[{'dport':7001}]}");
}

static struct cost closes_peer(void)
{
	CHECK(writes(POLICY_FILE, RULES("no: drop in from 10.77.0.8\n")));
	return cost_of(DRY_RUN, "{'past':[{'dport':7001}]}");
}

static struct cost closes_port_in_monitor_mode(void)
{
	struct cost cost;

	CHECK(does("vport set vm2 --mode monitor"));
	cost = closes_port();
	CHECK(does("vport set vm2 --mode enforce"));
	return cost;
}

/* With these machines, the cluster has too many vports for a suggestion to read all traffic. */
static bool imports_machines(void)
{
	_cleanup_arena_ struct arena arena = {};
	const char *rows = "name,ip\n";

	for (int i = 0; i < 500; i++)
		rows = arena_printf(&arena, "%sm%d,10.80.%d.%d\n", rows, i, i / 100, i % 100 + 1);
	return writes("/etc/dfw/rows.csv", rows) && does("vm import /etc/dfw/rows.csv --outside");
}

/* A VM of vm1's application has had a client on port 7001, and is deleted. */
static bool replaces_server(void)
{
	return does("vport set vm1 --tag app=shop") && adds_vport(REPLACED, "--tag app=shop") &&
	       soon_reaches(7, REPLACED, 7000, true) &&
	       handshake(&(struct conversation){.vm = REPLACED, .peer = 6, .vm_port = 7001}) &&
	       soon_shows("flow history --to vm3", "10.77.0.6") && does("vport del vm3");
}

/* Copies the busy VM's row of port 7000 for further peers. Their sample stays the same. */
static bool grows_log(int from, int to)
{
	bool has_grown;

	on(1);
	has_grown = host_sql(
		FLOWS_DB,
		"WITH RECURSIVE n(i) AS (SELECT %d UNION ALL SELECT i + 1 FROM n WHERE i + 1 < %d),"
		" one AS MATERIALIZED (SELECT * FROM sums"
		" WHERE span = 86400 AND port = 7000 AND address = '10.77.0.9')"
		" INSERT INTO sums SELECT span, start, vport, side, class, proto, port, peer,"
		" printf('11.%%d.%%d.%%d', i >> 16, i >> 8 & 255, i & 255), name, network, rule,"
		" verdict, first, last, flows, bytes, sample FROM n, one",
		from, to);
	on(0);
	return has_grown;
}

/* Whether the command lists that many rows to the busy VM, and none twice. */
static bool lists_each_once(const char *command, const char *key, size_t nr)
{
	_cleanup_json_ json_t *json = does(command) ? json_within(printed) : nullptr;
	const json_t *row;
	size_t i, found = 0;

	json_array_foreach (json_object_get(json, key), i, row) {
		if (!streq(json_text(json_object_get(row, "to"), "name"), "vm2"))
			continue;
		if (json_number(row, "flows") != 1)
			return false;
		found++;
	}
	printf("# %zu rows\n", found);
	return found == nr;
}

static bool lists_each_flow_once(void)
{
	_cleanup_json_ json_t *json = nullptr;
	_cleanup_json_ json_t *ports = json_object();
	const json_t *flow;
	size_t i;

	if (does("-j flow list --port 7001 --from 10.77.0.7"))
		json = json_within(printed);
	json_array_foreach (json, i, flow) {
		_cleanup_free_ char *port = host_text("%d", (int)json_number(flow, "sport"));

		json_object_set_new(ports, port, json_true());
	}
	printf("# %zu flows\n", i);
	return i == FLOWS && json_object_size(ports) == FLOWS;
}

int main(int argc, char **argv)
{
	const int rows = argc > 2 ? atoi(argv[2]) : 20000;
	const int few = rows / 1000;
	struct cost ready = {}, by_port = {}, by_peer = {}, monitored = {};

	cluster_begin();
	TEST("a quiet VM is ready, and a dry run finds the traffic that it blocks")
	{
		CHECK(enforces(RULES("")) && does("vport set vm1 --mode monitor"));
		on(1);
		host->taps[BUSY] = kernel_add_device("tap2");
		CHECK(adds_vport(BUSY, "") && soon_reaches(7, BUSY, 7000, true));
		CHECK(handshake(&(struct conversation){.vm = BUSY, .peer = 9, .vm_port = 7000}));
		CHECK(handshake(&(struct conversation){.vm = BUSY, .peer = 8, .vm_port = 7001}));
		on(0);
		CHECK(does("flow history") && grows_log(0, few));
		ready = readiness();
		by_port = closes_port();
		by_peer = closes_peer();
		monitored = closes_port_in_monitor_mode();
	}
	TEST("another VM's thousandfold traffic adds no bytes to these answers")
	{
		CHECK(grows_log(few, rows));
		CHECK_LT(readiness().bytes, ready.bytes + SLACK_BYTES);
		CHECK_LT(closes_port().bytes, by_port.bytes + SLACK_BYTES);
		CHECK_LT(closes_peer().bytes, by_peer.bytes + SLACK_BYTES);
		CHECK_LT(closes_port_in_monitor_mode().bytes, monitored.bytes + SLACK_BYTES);
	}
	TEST("a history and a dry run of several pages have each row once")
	{
		const size_t nr = (size_t)rows;

		CHECK(writes(POLICY_FILE, RULES("no: drop in service tcp 7000\n")));
		CHECK(rows > 100000 || lists_each_once("-j flow history --to vm2", "rows", nr + 3));
		CHECK(rows > 100000 || lists_each_once(DRY_RUN, "past", nr + 1));
	}
	TEST("among many vports, a suggestion for some costs no more for the others' traffic")
	{
		CHECK(replaces_server() && imports_machines());
		CHECK_LT(cost_of("-j policy suggest --anew --tag app=shop",
				 "{'rules':[{},{'service':'tcp 7001'}]}")
				 .bytes,
			 ready.bytes + SLACK_BYTES);
	}
	TEST("another host's flows are listed in pages, each once")
	{
		on(1);
		for (int i = 0; i < FLOWS; i++)
			CHECK(handshake(
				&(struct conversation){.vm = BUSY,
						       .peer = 7,
						       .vm_port = 7001,
						       .peer_port = (uint16_t)(10000 + i)}));
		on(0);
		CHECK(lists_each_flow_once());
	}
	TEST("a dry run whose flow log cannot be read does not exit with 0")
	{
		on(1);
		CHECK(host_sql(FLOWS_DB, "PRAGMA user_version = 99"));
		on(0);
		CHECK(fails(DRY_RUN, 4, "host h1: cannot read the flow log"));
	}
	return cluster_end();
}
