// SPDX-License-Identifier: GPL-2.0
/* Refreshes a blocklist as a feed does, while hosts are away or cut off, and checks that the
 * cluster log stays in proportion to the list. h0 and h1 are operator hosts. */
#include "ops/rpc/operation.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"

#define LIST_FILE "/etc/dfw/list"

constexpr int NEW = 8000; /* addresses of each refresh, beside the lasting ones */
/* The peers 100 and 101 are on every list, and peer 102 only on the first. */
enum : int { LASTING = 100, UNBLOCKED, FLEETING };

static int nr_refreshes;

static void print_address(FILE *list, int refresh, int n)
{
	const uint32_t host_part = (uint32_t)(refresh * NEW + n) * 2654435761U % (1U << 26);

	fprintf(list, "%u.%u.%u.%u\n", 64 + (host_part >> 24), host_part >> 16 & 255,
		host_part >> 8 & 255, host_part & 255);
}

/* One address of each earlier list stays. */
static bool refreshes(void)
{
	_cleanup_arena_ struct arena arena = {};
	struct memory_stream stream;
	FILE *list = memory_stream_open(&stream);

	for (int earlier = 0; earlier < nr_refreshes; earlier++)
		print_address(list, earlier, 0);
	for (int n = 0; n < NEW; n++)
		print_address(list, nr_refreshes, n);
	fprintf(list, "10.77.0.%d\n10.77.0.%d\n", LASTING, UNBLOCKED);
	if (nr_refreshes++ == 0)
		fprintf(list, "10.77.0.%d\n", FLEETING);
	if (!writes(LIST_FILE, memory_stream_close(&stream, &arena)))
		return false;
	/* It names the hosts that are away. */
	dfwctl("block --replace --file " LIST_FILE);
	poll(NULL, 0, 18000);
	return true;
}

static long log_bytes(void)
{
	return atol(host_sql(SYNC_DB, "SELECT sum(length(line)) FROM log"));
}

/* `awaited` is what counts until a host returns. */
static void check_refreshes(int nr, long one_list, long awaited)
{
	for (int i = 0; i < nr; i++) {
		CHECK(refreshes());
		CHECK_LT(log_bytes() - awaited, 3 * one_list);
	}
	printf("# one list: %ld bytes; in the end: %ld\n", one_list, log_bytes());
}

static bool has_only_lasting_blocks(int number)
{
	on(number);
	return soon_reaches(FLEETING, number + 1, 7000, true) &&
	       !reaches(LASTING, number + 1, 7000);
}

static void stop_syncd(int number)
{
	on(number);
	syncd_end(number, SIGTERM);
	syncds[number] = 0;
}

static void start_syncd(int number)
{
	on(number);
	syncd_start(number);
}

/* Takes the reference of `content`. */
static bool sets_record(const char *kind, int key, json_t *content)
{
	_cleanup_json_ json_t *reply = NULL;
	json_t *arguments = json_pack("{s:s, s:o, s:o}", "kind", kind, "key",
				      json_sprintf("%d", key), "content", content);

	return operation_call(&(struct dfw_context){.instance = "t"}, OPERATION(cluster_log_append),
			      arguments, &reply) == DFW_DONE;
}

static bool adds_4_mib(void)
{
	static int key;

	return sets_record("filler", key++,
			   json_pack("{s:o}", "text", json_sprintf("%0*d", 4 << 20, 0)));
}

static bool warns_of_log(void)
{
	return dfwctl("status") >= 0 && strstr(printed, "cluster-log-full");
}

static void test_full_log(void)
{
	TEST("`status` warns once the log is half full")
	{
		stop_syncd(2);
		on(0);
		CHECK(does("token add reader --role viewer"));
		for (int i = 0; i < 31; i++)
			CHECK(adds_4_mib());
		CHECK(!warns_of_log() && adds_4_mib() && warns_of_log());
	}
	TEST("a full log takes a block, its removal, a revocation, a quarantine and a tag")
	{
		const char *const commands[] = {"block 10.77.0.50", "unblock 10.77.0.100",
						"token revoke reader", "quarantine vm1",
						"vport set vm1 --tag any=other"};

		for (int i = 0; i < 32; i++)
			CHECK(adds_4_mib());
		CHECK(!adds_4_mib());
		for (size_t i = 0; i < ARRAY_SIZE(commands); i++) {
			const long before = atol(host_sql(SYNC_DB, "SELECT count(*) FROM log"));

			dfwctl(commands[i]); /* it names the host that is away */
			CHECK(!strstr(printed, "full"));
			CHECK_LT(before, atol(host_sql(SYNC_DB, "SELECT count(*) FROM log")));
		}
	}
}

int main(void)
{
	long one_list = 0;

	operators = 2;
	cluster_begin();
	world_is_sleepy = true;
	TEST("a list is blocked on every host")
	{
		on(1);
		CHECK(adds_vport(2, ""));
		on(2);
		CHECK(adds_vport(3, ""));
		on(0);
		CHECK(refreshes());
		one_list = log_bytes();
		for (int i = 0; i < HOSTS; i++) {
			on(i);
			CHECK(!reaches(FLEETING, i + 1, 7000) && reaches(20, i + 1, 7000));
		}
	}
	TEST("an operator host unblocks an address while it is cut off")
	{
		stop_syncd(0);
		stop_syncd(2);
		on(1);
		dfwctl("unblock 10.77.0.101");
		CHECK(reaches(UNBLOCKED, 2, 7000));
		stop_syncd(1);
		start_syncd(0);
		start_syncd(2);
		poll(NULL, 0, 20000);
		stop_syncd(2);
	}
	TEST("after each refresh, the log is at most three times the list")
	{
		on(0);
		check_refreshes(check_quickly() ? 6 : 100, one_list, 0);
		CHECK(has_only_lasting_blocks(0) && !reaches(UNBLOCKED, 1, 7000));
	}
	TEST("hosts that were away get the same blocks, and no restatement undoes the unblocking")
	{
		start_syncd(1);
		start_syncd(2);
		CHECK(until(sees_all));
		for (int i = 0; i < HOSTS; i++)
			CHECK(has_only_lasting_blocks(i) &&
			      soon_reaches(UNBLOCKED, i + 1, 7000, true));
		CHECK(soon_shows("status", ""));
	}
	TEST("the list of a host that is away stays with its removal, and nothing accumulates")
	{
		on(1);
		CHECK(refreshes());
		poll(NULL, 0, 150000);
		stop_syncd(1);
		on(0);
		check_refreshes(check_quickly() ? 4 : 20, one_list, 2 * one_list);
		start_syncd(1);
		CHECK(until(sees_all));
		on(0);
		poll(NULL, 0, 150000);
		check_refreshes(2, one_list, 0);
	}
	TEST("a change of VMs that cannot be read fails `status`, until its host replaces it")
	{
		on(0);
		CHECK(sets_record("inventory", 0, json_pack("{s:s}", "facts", "9:broken")));
		CHECK(soon_ends_with("status", 1, "unreadable change of VMs by host h0"));
		CHECK(does("vport set vm1 --tag any=change") && soon_shows("status", ""));
	}
	TEST("the writer compacts what a revoked host has left")
	{
		on(1);
		CHECK(refreshes());
		on(0);
		CHECK(does("cluster revoke h1"));
		CHECK(writes(LIST_FILE, "10.77.0.100\n") &&
		      does("block --replace --file " LIST_FILE));
		poll(NULL, 0, 150000);
		CHECK_LT(log_bytes(), one_list / 2);
		CHECK(has_only_lasting_blocks(0) && has_only_lasting_blocks(2));
	}
	if (!check_quickly())
		test_full_log();
	return cluster_end();
}
