// SPDX-License-Identifier: GPL-2.0
/* Checks dfwd's database of vports on a full and on a failing disk, and its readers. */
#define PER_PROCESS thread_local
#include <sqlite3.h>

#include "server/access/access.h"
#include "libdfw/store/vports.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"

#define VM3 "vport add vm3 --dev tap3 --mac 02:00:00:00:77:03"

static bool dfwd_crashes(void)
{
	dfwd_end(SIGKILL);
	return dfwd_start();
}

static void test_disk(void)
{
	on(0);
	TEST("a full disk refuses changes of vports and uplinks, and nothing changes")
	{
		world->disk_full = true;
		CHECK(fails(VM3, 1, "space") && fails("vport del vm1", 1, "space"));
		CHECK(fails("vport set vm1 --ip 10.77.0.99", 1, "space"));
		CHECK(fails("uplink add up0", 1, "space"));
		CHECK(shows("-j vport list --local", "[{'name':'vm1'}]") && reaches(20, VM, 7000));
	}
	TEST("a quarantine is saved even then, and outlasts a crash")
	{
		CHECK(dfwd_restarts() && soon_reaches(20, VM, 7000, true));
		CHECK(does("quarantine vm1") && !reaches(20, VM, 7000));
		CHECK(dfwd_crashes() && !reaches(20, VM, 7000));
		world->disk_full = false;
		CHECK(soon_shows("unquarantine vm1", "") && soon_reaches(20, VM, 7000, true));
	}
	TEST("a vport whose commit fails is neither added nor removed")
	{
		world->disk_stuck = true;
		CHECK(fails(VM3, 1, "state.db") && fails("vport del vm1", 1, "state.db"));
		world->disk_stuck = false;
		CHECK(dfwd_crashes() && shows("-j vport list --local", "[{'name':'vm1'}]"));
		CHECK(soon_reaches(20, VM, 7000, true) && !reaches(20, VM, FORBIDDEN));
	}
	TEST("the vports of other hosts are saved as soon as the disk works again")
	{
		world->disk_stuck = true;
		on(1);
		CHECK(adds_vport(2, "--tag app=db"));
		on(0);
		CHECK(soon_shows("-j vport list", "[{},{'name':'vm2'}]"));
		CHECK(fails("flow list --local --tag app=db", 2, "no vport"));
		CHECK(soon_ends_with("status", 1, "addresses of other hosts"));
		world->disk_stuck = false;
		CHECK(soon_shows("flow list --local --tag app=db", ""));
	}
}

static void test_conflicts(void)
{
	TEST("a conflict is read without the daemons, and ends with the other vport")
	{
		on(0);
		CHECK(does("vport add idle --mac 02:00:00:00:78:01 --ip 10.77.0.3"));
		on(1);
		CHECK(adds_vport(3, ""));
		on(0);
		CHECK(soon_shows("-j vport list --local", "[{'conflict':'h1'},{'name':'vm1'}]"));
		syncd_end(0, SIGKILL);
		dfwd_end(SIGKILL);
		CHECK(shows("vport list --local", "10.77.0.3 counts for vport vm3 of host h1"));
		on(1);
		CHECK(does("vport del vm3"));
		on(0);
		CHECK(dfwd_start());
		syncd_start(0);
		CHECK(soon_shows("-j vport list --local", "[{'state':'no device'},{}]"));
	}
}

/* ---- The work of readers --------------------------------------------------------------------- */

#define FEW  4
#define MANY 44
#define RULES                                   \
	"default in allow\ndefault out allow\n" \
	"group db { tag app=db }\ntier acme applied-to db { }\n"

static int64_t nr_steps; /* of SQLite's virtual machine; it takes several for each row */

static int count_step(void *data)
{
	(void)data;
	nr_steps++;
	return 0;
}

static int watch_reader(sqlite3 *db, const char **error, const sqlite3_api_routines *api)
{
	(void)error, (void)api;
	if (sqlite3_db_readonly(db, "main") == 1)
		sqlite3_progress_handler(db, 1, count_step, NULL);
	return SQLITE_OK;
}

static bool editor_gets_page(void)
{
	const struct api_user editor = {.name = "ed",
					.id = "0",
					.role = USER_EDITOR,
					.tiers = {(const char *[]){"acme"}, 1, 1}};
	_cleanup_json_ json_t *reply = NULL;

	access_call(&(struct dfw_context){.instance = "t"}, &editor, "vport-list",
		    json_pack("{s:i}", "most", 1), &reply);
	return streq(json_text(json_array_get(json_object_get(reply, "result"), 0), "name"), "vm2");
}

/* They run on h0, and all but two vports are on h1. The limits are for each further vport there. */
static const struct {
	const char *command; /* NULL: an editor's page of vports */
	int steps;
	int bpf_calls; /* of h1's dfwd */
} readers[] = {
	{"vport show vm2", 0, 0},
	{"rules vm2", 0, 0},
	{"group show db", 0, 0},
	{"trace --from vm2 --to vm1 7000", 0, 0},
	{"trace --from 10.77.0.2 --to vm1 7000", 0, 0},
	{"flow list --vport vm1", 0, 0},
	{"flow list", 0, 0},
	{NULL, 0, 0},
	/* These read each vport of a host back from its kernel. */
	{"stats", 0, 4},
	{"status", 30, 7},
};

struct work {
	int64_t steps, bpf_calls;
};

/* Returns the least of three rounds, since dfwd's periodic work adds calls. */
static struct work work_of(const char *command)
{
	struct work least = {INT64_MAX, INT64_MAX};

	for (int round = 0; round < 3; round++) {
		on(1);
		world->fail_at = INT32_MAX;
		nr_steps = 0;
		on(0);
		CHECK(command ? does(command) : editor_gets_page());
		on(1);
		least.steps = MIN(least.steps, nr_steps);
		least.bpf_calls = MIN(least.bpf_calls, INT32_MAX - world->fail_at);
		world->fail_at = 0;
	}
	return least;
}

static void fill_h1(int nr)
{
	char list[MANY * 80] = "";

	for (int i = 1; i <= nr; i++)
		sprintf(list + strlen(list),
			"p%1$d --mac 02:00:00:00:79:%1$02x --ip 10.79.0.%1$d --tag app=web\n", i);
	on(1);
	CHECK(writes("/etc/dfw/vports", list) && does("vport apply /etc/dfw/vports"));
	poll(NULL, 0, 12000);
	on(0);
	CHECK(atoi(host_sql("/var/lib/dfw/t/state.db", "SELECT count(*) FROM vports")) > nr);
}

static void test_work(void)
{
	struct work few[ARRAY_SIZE(readers)];

	TEST("a command reads only the vports that it shows")
	{
		on(0);
		CHECK(writes(POLICY_FILE, RULES) && does("policy apply --wait 30 " POLICY_FILE));
		sqlite3_auto_extension((void (*)(void))watch_reader);
		fill_h1(FEW);
		for (size_t i = 0; i < ARRAY_SIZE(readers); i++)
			few[i] = work_of(readers[i].command);
		CHECK(few[0].steps > 0 && few[0].bpf_calls > 0);
		fill_h1(MANY);
		for (size_t i = 0; i < ARRAY_SIZE(readers); i++) {
			const struct work many = work_of(readers[i].command);
			const int steps = (int)(many.steps - few[i].steps) / (MANY - FEW);
			const int calls = (int)(many.bpf_calls - few[i].bpf_calls) / (MANY - FEW);

			printf("# %s: %d steps and %d calls for each vport\n",
			       string_or(readers[i].command, "an editor's page"), steps, calls);
			CHECK(steps <= readers[i].steps && calls <= readers[i].bpf_calls);
		}
		sqlite3_reset_auto_extension();
	}
}

/* The index finds the second tier's vports by their tag, and many of those are not the editor's. */
#define PAGED_RULES                                    \
	RULES "tier many applied-to tag app=web { }\n" \
	      "group some { tag app=web, not vport \"p1*\" }\ntier sparse applied-to some { }\n"

static json_t *page_of_editor(const char *tier, int skip, int most)
{
	const struct api_user editor = {
		.name = "ed", .id = "0", .role = USER_EDITOR, .tiers = {&tier, 1, 1}};
	_cleanup_json_ json_t *reply = NULL;

	access_call(&(struct dfw_context){.instance = "t"}, &editor, "vport-list",
		    json_pack("{s:i, s:i}", "skip", skip, "most", most), &reply);
	return json_incref(json_object_get(reply, "result"));
}

static void check_pages(const char *tier, int nr_own)
{
	_cleanup_json_ json_t *all = page_of_editor(tier, 0, 0);
	_cleanup_json_ json_t *joined = json_array();

	CHECK((int)json_array_size(all) == nr_own);
	for (int skip = 0; skip <= nr_own; skip += 11) {
		_cleanup_json_ json_t *page = page_of_editor(tier, skip, 11);

		CHECK(json_array_extend(joined, page) == 0);
	}
	CHECK(json_equal(joined, all));
}

static void test_pages(void)
{
	TEST("an editor's pages add up to the editor's list")
	{
		on(0);
		CHECK(writes(POLICY_FILE, PAGED_RULES) &&
		      does("policy apply --wait 30 " POLICY_FILE));
		check_pages("many", MANY);
		check_pages("sparse", MANY - 11);
	}
}

static bool index_lists(const char *network, const char *vport)
{
	_cleanup_db_ struct db *db = NULL;
	_cleanup_selection_ struct vport_selection selection = {};
	_cleanup_cursor_ struct vport_cursor cursor = {};

	CHECK(store_open_vports("t", &db) == 0);
	select_by_network(&selection, network);
	cursor = store_select_vports(db, &selection);
	while (vport_cursor_next(&cursor))
		if (streq(cursor.spec->name, vport))
			return true;
	return false;
}

static void test_index(void)
{
	TEST("a trunk is found in the networks of its VLANs, and in that of its untagged frames")
	{
		CHECK(does("vport add trunk --mac 02:00:00:00:79:01 --vlan 20 --network 20=beta"));
		CHECK(index_lists("beta", "trunk") && index_lists("default", "trunk"));
		CHECK(does("vport set trunk --network +acme"));
		CHECK(index_lists("acme", "trunk") && !index_lists("default", "trunk"));
		CHECK(does("vport del trunk"));
	}
}

/* Takes most of dfwsyncd's reserved space, as some thousand blocks would. */
static bool uses_up_reserve(void)
{
	for (int i = 0; i < 4; i++)
		if (!host_sql("/var/lib/dfw/t/sync/sync.db",
			      "INSERT INTO settings VALUES ('filler%d', zeroblob(490000));"
			      "PRAGMA wal_checkpoint(RESTART)",
			      i))
			return false;
	return true;
}

static void test_flood(void)
{
	TEST("a flood of blocks on the writer's full disk leaves space for a rollback")
	{
		on(0);
		world->disk_full = true;
		CHECK(uses_up_reserve());
		for (int i = 0; i < 450 && check_state.ok; i++) {
			_cleanup_free_ char *block = host_text("block 2001:db8::%d", i);

			/* The blocks that no longer fit must say so. */
			CHECK(ends_with(block, 0, "") || strstr(printed, "enforced but not saved"));
		}
		CHECK(reaches(20, VM, FORBIDDEN));
		CHECK(does("policy rollback 1 --wait 30") && !reaches(20, VM, FORBIDDEN));
		world->disk_full = false;
	}
}

int main(void)
{
	world_is_sleepy = check_quickly();
	cluster_begin();
	test_disk();
	test_conflicts();
	test_work();
	test_pages();
	test_index();
	if (!check_quickly())
		test_flood();
	return cluster_end();
}
