// SPDX-License-Identifier: GPL-2.0
/* The migrations of databases: the mechanism, and its result for the files that releases have
 * written (selftests/data/releases/record.sh). */
#include <signal.h>
#include <sodium.h>
#include <sys/wait.h>

#include "selftests/support/check.h"
#include "common/base/file.h"
#include "common/base/hash.h"
#include "common/base/log.h"
#include "libdfw/store/blocks.h"
#include "libdfw/store/policies.h"
#include "libdfw/store/state_db.h"
#include "libdfw/store/sync_db.h"
#include "loader/flowlog/database.h"
#include "libdfw/store/machines.h"
#include "libdfw/store/vm_facts.h"
#include "libdfw/store/vports.h"

#define RELEASE "selftests/data/releases/0.8.0"

static char folder[] = "/dev/shm/dfw-migrations.XXXXXX";

static int64_t number(struct db *db, const char *sql)
{
	int64_t value = -1;

	if (db)
		db_get_int(db, &value, sql);
	return value;
}

static enum { SUCCEEDS, FAILS, IS_KILLED } last_step;

static int add_ten(struct db *db)
{
	const int r = db_run(db, "UPDATE items SET value = value + 10");

	if (last_step == IS_KILLED)
		raise(SIGKILL);
	return last_step == FAILS ? -EIO : r;
}

static const struct db_migration steps[] = {
	{.sql = "UPDATE items SET value = value * 2"},
	{.sql = "CREATE TABLE more (value)", .convert = add_ten},
	{},
};

static void test_mechanism(const char *name, bool bulk)
{
	const struct db_format first = {.name = "test database",
					.first_version = 7,
					.schema = "CREATE TABLE items (value)",
					.bulk = bulk};
	struct db_format latest = first;
	_cleanup_db_ struct db *db = NULL;
	char path[PATH_MAX];
	int status;

	latest.migrations = steps;
	path_in(folder, name, path);
	CHECK(db_open(path, &first, &db) == 0 && db_run(db, "INSERT INTO items VALUES (1)") == 0);
	db_close(&db);

	last_step = SUCCEEDS;
	CHECK_EQ(db_open_readonly(path, &latest, &db), 0);
	CHECK_EQ(number(db, "SELECT value FROM items"), 12);
	db_close(&db);
	CHECK_EQ(db_open_readonly(path, &first, &db), 0);
	CHECK_EQ(number(db, "SELECT value FROM items"), 1);
	db_close(&db);

	last_step = IS_KILLED;
	if (fork() == 0)
		_exit(db_open(path, &latest, &db));
	CHECK(wait(&status) > 0 && WIFSIGNALED(status));
	last_step = FAILS;
	CHECK_EQ(db_open(path, &latest, &db), -EIO);
	last_step = SUCCEEDS;
	for (int i = 0; i < 2; i++) {
		CHECK_EQ(db_open(path, &latest, &db), 0);
		CHECK_EQ(number(db, "SELECT value FROM items"), 12);
		CHECK_EQ(number(db, "PRAGMA user_version"), 9);
		db_close(&db);
	}
	CHECK_EQ(db_open(path, &first, &db), -EPROTO);
}

/* Copies a file of the release into the test's folder, and returns the path of the copy. */
static const char *released(const char *name, char path[PATH_MAX])
{
	_cleanup_free_ char *data = NULL;
	size_t bytes = 0;

	CHECK_EQ(file_read(path_in(RELEASE, name, path), 1 << 20, &data, &bytes), 0);
	CHECK_EQ(file_replace(path_in(folder, name, path), data, bytes), 0);
	return path;
}

static const char *setting_of(struct db *db, struct arena *arena, const char *nic,
			      const char *setting)
{
	struct vm_facts found = {};

	vm_facts_add(db, arena, &found, arena_printf(arena, INDEX_NIC "%s", nic));
	return facts_value(&found.facts, arena_printf(arena, FACT_VM "%s", setting));
}

static void check_inventory(struct db *db)
{
	_cleanup_arena_ struct arena arena = {};
	const struct machine *nas = saved_machine(db, &arena, "nas1");

	CHECK(streq(setting_of(db, &arena, "manual/gone 52:54:00:00:09:00", "tags.role"), "old"));
	CHECK(streq(setting_of(db, &arena, "manual/vm1 02:00:00:00:77:01", "tags.role"), "web"));
	CHECK(streq(setting_of(db, &arena, "proxmox/101 52:54:00:00:01:00", "tags.env"), "test"));
	CHECK(streq(setting_of(db, &arena, "proxmox/101 52:54:00:00:01:01", "tags.zone"), "pci"));
	CHECK(nas && string_list_has(&nas->ips, "10.20.0.50") && nas->tags.nr == 2);
	CHECK_EQ(saved_facts_count(db), 4);
	CHECK_EQ(saved_facts_find(db, &arena, INDEX_VM_MAC "52:54:00:00:09:00", 2).nr, 1);
}

static void check_state_db(struct db *db)
{
	CHECK_EQ(number(db, "SELECT count(*) FROM vports"), 4);
	if (db)
		check_inventory(db);
	CHECK_EQ(number(db, "SELECT count(*) FROM revisions"), 1);
	CHECK_EQ(number(db, "SELECT count(*) FROM members"), 1);
	CHECK_EQ(number(db, "SELECT count(*) FROM audit"), 21);
}

/* Counts the objects whose content has their name as its hash. */
static int count_whole_objects(struct db *db)
{
	_cleanup_query_ struct db_query query = db_query(db, "SELECT blocks, name FROM objects");
	_cleanup_arena_ struct arena arena = {};
	uint8_t name[32], hash[32];
	struct byte_span content;
	int nr = 0;

	while (db_next(&query) && blocks_read(&query, 0, &arena, &content) == 0) {
		crypto_generichash(hash, sizeof(hash), content.data, content.bytes, NULL, 0);
		if (db_copy_blob(&query, 1, name, sizeof(name)) == 0 &&
		    memcmp(name, hash, sizeof(name)) == 0)
			nr++;
	}
	return nr;
}

static void test_release(void)
{
	char path[PATH_MAX];

	TEST("state.db of 0.8.0 is whole, for a reader and for dfwd")
	{
		_cleanup_db_ struct db *db = NULL;

		CHECK_EQ(db_open_readonly(released("state.db", path), &state_db_format, &db), 0);
		check_state_db(db);
		db_close(&db);
		CHECK_EQ(db_open(path, &state_db_format, &db), 0);
		check_state_db(db);
	}
	TEST("sync.db of 0.8.0 is whole")
	{
		_cleanup_db_ struct db *db = NULL;

		CHECK_EQ(db_open(released("sync.db", path), &sync_db_format, &db), 0);
		CHECK_EQ(number(db, "SELECT count(*) FROM log"), 9);
		CHECK_EQ(number(db, "SELECT count(*) FROM ledger"), 3);
		CHECK(db && count_whole_objects(db) == 1);
	}
	TEST("flows.db of 0.8.0 is whole, and one of a later release is not set aside")
	{
		struct flow_db flows = {.days = 30, .max_bytes = 1 << 24};

		released("flows.db", flows.path);
		CHECK_EQ(flow_db_open(&flows), 0);
		CHECK_EQ(number(flows.db, "SELECT count(*) FROM sums"), 3);
		CHECK(flows.db && db_run(flows.db, "PRAGMA user_version = 1000") == 0);
		flow_db_close(&flows);
		CHECK_EQ(flow_db_open(&flows), -EPROTO);
		flow_db_close(&flows);
		CHECK_EQ(access(flows.path, F_OK), 0);
	}
}

/* Makes an empty state.db of the first version. */
static struct db *first_state_db(char path[PATH_MAX])
{
	static struct db_format first;
	struct db *db = NULL;

	first = state_db_format;
	first.migrations = NULL;
	db_remove(path_in(folder, "texts.db", path));
	CHECK_EQ(db_open(path, &first, &db), 0);
	return db;
}

static void add_whole_generation(struct db *db, uint32_t generation, const char *text)
{
	db_run(db,
	       "INSERT INTO policy_texts VALUES (?, 0, json_array(json_object('name', 'p', 'text', "
	       "?)))",
	       DB_INT(generation), DB_TEXT(text));
	db_run(db,
	       "INSERT INTO revisions VALUES (NULL, ?1, 0, NULL, 0, ?1, 0, json_object('main', "
	       "'p'))",
	       DB_INT(generation));
}

static bool generation_has_text(struct db *db, uint32_t generation, const char *wanted)
{
	_cleanup_arena_ struct arena arena = {};
	struct policy_generation saved;

	return saved_policy_read(db, generation, &arena, &saved) == 0 &&
	       streq(saved.policy.bundle.files.items[0].text, wanted);
}

/* Returns whether a policy's text of an early release becomes `wanted`. */
static bool text_becomes(const char *text, const char *wanted)
{
	char path[PATH_MAX];
	_cleanup_db_ struct db *db = first_state_db(path);

	add_whole_generation(db, 1, text);
	db_close(&db);
	return db_open(path, &state_db_format, &db) == 0 && generation_has_text(db, 1, wanted);
}

/* Returns 200 kB of rules. Each version has edited one more of them. */
static const char *long_text(struct arena *arena, uint32_t version)
{
	struct memory_stream text;
	FILE *out = memory_stream_open(&text);

	for (uint32_t i = 0; i < 5000; i++)
		fprintf(out, "r%u: %s service tcp %u # \"\\ \u00e4\r\n", i,
			i % 200 == 0 && i / 200 < version ? "drop" : "allow", i + 1);
	return memory_stream_close(&text, arena);
}

static void test_whole_texts(void)
{
	_cleanup_arena_ struct arena arena = {};
	char path[PATH_MAX];
	_cleanup_db_ struct db *db = first_state_db(path);
	const char *all_bytes = "SELECT sum(length(content)) FROM blocks";
	const int64_t bytes = (int64_t)strlen(long_text(&arena, 20));

	TEST("a history of whole texts is kept byte for byte, in less space than two of them")
	{
		for (uint32_t i = 1; i <= 20; i++)
			add_whole_generation(db, i, long_text(&arena, i));
		db_run(db, "UPDATE policy_texts SET files = '?' WHERE id = 7");
		db_close(&db);
		CHECK_EQ(db_open(path, &state_db_format, &db), 0);
		for (uint32_t i = 1; i <= 20; i++)
			CHECK_EQ(generation_has_text(db, i, long_text(&arena, i)), i != 7);
		CHECK(number(db, all_bytes) < 2 * bytes);
	}
	TEST("a deleted generation takes along exactly the blocks that no other has")
	{
		for (uint32_t i = 1; i < 20; i++) {
			CHECK_EQ(saved_policy_delete(db, i * 7 % 20, REVISION_INACTIVE), 0);
			CHECK(generation_has_text(db, 20, long_text(&arena, 20)));
		}
		CHECK_EQ(number(db, all_bytes), bytes + (int64_t)sizeof("p") + 1);
	}
}

static void test_obsolete_limit(void)
{
	static const char others[] = "group flow-table { } # , flow-table 1\n"
				     "allow from flow-table comment \"\\\", flow-table 2\"\n";

	TEST("saved policies lose the limit flow-table, and nothing else")
	{
		CHECK(text_becomes("profile p { flow-table 64 }", "profile p { }"));
		CHECK(text_becomes("profile p { flow-table 64, strict }", "profile p { strict }"));
		CHECK(text_becomes("profile p { strict, flow-table 64 }", "profile p { strict  }"));
		CHECK(text_becomes("profile p {\n strict # a\n flow-table 64 # b\n}",
				   "profile p {\n strict # a\n # b\n}"));
		CHECK(text_becomes(
			"{\"profiles\": [{\"limits\": {\"flow-table\": 64}}]}",
			"{\n  \"profiles\": [\n    {\n      \"limits\": {}\n    }\n  ]\n}\n"));
		CHECK(text_becomes(others, others));
	}
}

/* Gives the guest's first NIC the form of release 0.7, and its second that of 0.6. */
static void test_old_vports(void)
{
	struct db_format first = state_db_format;
	_cleanup_spec_ struct vport_spec *marked = NULL, *bare = NULL;
	_cleanup_arena_ struct arena arena = {};
	_cleanup_db_ struct db *db = NULL;
	struct vm_record record;
	char path[PATH_MAX];

	first.migrations = NULL;
	db_remove(path_in(folder, "state.db", path));
	CHECK_EQ(db_open(released("state.db", path), &first, &db), 0);
	db_run(db,
	       "UPDATE vports SET entry = json_set(json_remove(entry, '$.record'),"
	       " '$.tags.dfw-kept', ?) WHERE handle = 'shop'",
	       DB_TEXT(arena_printf(&arena, "%x", (unsigned int)hash_bytes(0, "zone", 4))));
	db_run(db, "UPDATE vports SET entry = json_remove(entry, '$.record', '$.vm_id')"
		   " WHERE handle = 'shop:1'");
	db_close(&db);
	CHECK_EQ(db_open(path, &state_db_format, &db), 0);
	if (!CHECK(store_get_vport(db, "shop", &marked) == 0 &&
		   store_get_vport(db, "shop:1", &bare) == 0 && marked && bare))
		return;
	record = vm_record_of(&arena, marked);
	CHECK(record.converted && streq(vm_record_get(&record, "tags.zone"), "pci"));
	CHECK(!vm_record_get(&record, "tags.env"));
	CHECK(!tags_get(marked->tags, marked->nr_tags, "dfw-kept"));
	CHECK(streq(bare->vm_id, "proxmox/101"));
}

int main(void)
{
	log_set_level(LOG_CRIT);
	if (!mkdtemp(folder))
		return EXIT_FAILURE;
	TEST("each step runs once, despite a kill or a failure, and a reader changes no file")
	{
		test_mechanism("logged.db", false);
		test_mechanism("bulk.db", true);
	}
	test_release();
	test_obsolete_limit();
	test_whole_texts();
	TEST("a followed vport from before 0.8 gets its VM's id, and keeps the operator's tags")
	{
		test_old_vports();
	}
	directory_remove(folder);
	return check_done();
}
