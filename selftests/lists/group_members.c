// SPDX-License-Identifier: GPL-2.0
/* Tests group members at run time: the lists in memory and in state.db against a plain twin. */
#include <arpa/inet.h>
#include <errno.h>
#include <unistd.h>

#include "common/base/addr.h"
#include "selftests/support/check.h"
#include "common/base/file.h"
#include "libdfw/store/members.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "selftests/support/classifier/random.h"
#include "common/base/util.h"

enum { MAX_MEMBERS = 3000, GROUPS = 3 };

static const char *const names[GROUPS] = {"web", "a group with spaces", "db"};
static struct db *db;

static struct group_prefix prefix(const char *text)
{
	struct group_prefix parsed = {};

	if (prefix_parse(text, &parsed.address, &parsed.bits) < 0)
		abort();
	return parsed;
}

static struct group_prefix nth_prefix(uint32_t n)
{
	char text[PREFIX_TEXT_LEN];

	if (n % 3 == 0)
		snprintf(text, sizeof(text), "2001:db8:%x::/48", n);
	else
		snprintf(text, sizeof(text), "10.%u.%u.0/%u", n / 256, n % 256, 24 + n % 9);
	return prefix(text);
}

static int change_one(const char *group, struct group_prefix member, bool in)
{
	return saved_members_change(db, DB_NO_SYNC, group, &(struct prefix_list){&member, 1, 0},
				    in);
}

/* Sends the list through JSON, in which a long one is packed. */
static bool survives_json(const struct prefix_list *list)
{
	_cleanup_json_ json_t *json = prefix_list_json(list);
	_cleanup_prefixes_ struct prefix_list again = {};

	return prefix_list_read(&again, json, list->nr) == 0 && again.nr == list->nr &&
	       (!list->nr ||
		memcmp(again.items, list->items, list->nr * sizeof(*list->items)) == 0);
}

static bool same(const struct group_members *members, bool list[GROUPS][MAX_MEMBERS])
{
	size_t total = 0;

	for (uint32_t group = 0; group < GROUPS; group++) {
		_cleanup_prefixes_ struct prefix_list all =
			packed_list_unpack(group_members_of(members, names[group]));
		size_t nr = 0;

		for (uint32_t i = 0; i < MAX_MEMBERS; i++) {
			const struct group_prefix at = nth_prefix(i);

			nr += list[group][i];
			if (group_members_have(members, names[group], &at) != list[group][i])
				return false;
		}
		if (all.nr != nr || !survives_json(&all))
			return false;
		total += nr;
	}
	return members->nr == total;
}

static bool is_saved(bool list[GROUPS][MAX_MEMBERS])
{
	_cleanup_(group_members_close) struct group_members saved = {};

	return saved_members_read(db, &saved) == 0 && same(&saved, list);
}

static void test_random(void)
{
	static bool list[GROUPS][MAX_MEMBERS];
	_cleanup_(group_members_close) struct group_members members = {};

	TEST("the members in memory and those in the database agree with a plain list")
	{
		const int rounds = check_quickly() ? 100 : 400;
		_cleanup_prefixes_ struct prefix_list all = {};

		for (int round = 0; round < rounds; round++) {
			_cleanup_prefixes_ struct prefix_list some = {};
			uint32_t group = below(GROUPS), nr = 1 + below(round % 10 ? 40 : 9000);
			bool in = below(100) < (round < rounds / 2 ? 65 : 40);

			for (uint32_t i = 0; i < nr; i++) {
				uint32_t n = below(MAX_MEMBERS);
				const struct group_prefix member = nth_prefix(n);

				CHECK(prefix_list_push(&some, &member) == 0);
				list[group][n] = in;
			}
			CHECK(prefix_list_sort(&some) == 0);
			group_members_change(&members, names[group], &some, in);
			CHECK(saved_members_change(db, DB_NO_SYNC, names[group], &some, in) == 0);
			if (round % 25 == 24)
				CHECK(same(&members, list) && is_saved(list));
		}
		CHECK(change_one("stale", nth_prefix(1), true) == 0 && !is_saved(list));
		CHECK(saved_members_replace(db, &members) == 0 && is_saved(list));
		memset(list[1], 0, sizeof(list[1]));
		all = packed_list_unpack(group_members_of(&members, names[1]));
		CHECK(saved_members_change(db, DB_NO_SYNC, names[1], &all, false) == 0);
		CHECK(is_saved(list));
	}
}

static bool same_item(const struct group_prefix *a, const struct group_prefix *b)
{
	if (!a || !b)
		return a == b;
	return memcmp(a, b, sizeof(*a)) == 0;
}

/* Whether a cursor finds what a search of the plain list finds, for each of the sorted probes. */
static bool seeks_alike(const struct packed_list *packed, const struct prefix_list *plain,
			const struct prefix_list *probes)
{
	struct packed_cursor cursor = {.list = packed};
	size_t at = 0;

	list_for_each (probe, probes) {
		const struct group_prefix *equal = prefix_list_seek(plain, &at, probe);

		if (!same_item(packed_find(&cursor, probe), equal) ||
		    !same_item(packed_current(&cursor), at < plain->nr ? &plain->items[at] : NULL))
			return false;
	}
	return true;
}

static void test_packed(void)
{
	TEST("a packed list has the items and the times of a plain one, after each random change")
	{
		_cleanup_(packed_list_free) struct packed_list packed = {};
		_cleanup_prefixes_ struct prefix_list plain = {};

		for (int round = 0; round < 200 && check_state.ok; round++) {
			_cleanup_prefixes_ struct prefix_list some = {};
			const uint32_t nr = AMONG(1, 1, 30, 600, 9000),
				       until = AMONG(0, 0, below(~0U));
			const bool in = one_in(2);
			size_t at = 0;

			for (uint32_t i = 0; i < nr; i++) {
				*list_push(NULL, &some) = nth_prefix(below(MAX_MEMBERS));
				some.items[i].until = until;
			}
			CHECK(prefix_list_sort(&some) == 0 && seeks_alike(&packed, &plain, &some));
			prefix_list_change(&plain, &some, in);
			packed_list_change(&packed, &some, in);
			packed_for_each (item, &packed) {
				CHECK(at < plain.nr && same_item(item, &plain.items[at]));
				at++;
			}
			CHECK(at == plain.nr && packed.nr == plain.nr);
		}
	}
}

static int64_t number_from(const char *sql)
{
	int64_t number;

	CHECK(db_get_int(db, &number, sql) == 0);
	return number;
}

static void test_database(void)
{
	TEST("a member is read back with its time")
	{
		const struct group_prefix timed = {.bits = 128, .until = 2000000000};
		_cleanup_(group_members_close) struct group_members members = {};
		struct packed_cursor cursor = {};
		const struct group_prefix *found;

		CHECK(change_one("web", timed, true) == 0 && saved_members_read(db, &members) == 0);
		cursor.list = group_members_of(&members, "web");
		found = packed_find(&cursor, &(struct group_prefix){.bits = 128});
		CHECK(found && found->until == timed.until && members.next_end == timed.until);
		CHECK(!group_members_have(&members, "db", &timed));
	}
	TEST("one change to a long list rewrites one page of it")
	{
		_cleanup_prefixes_ struct prefix_list list = {};
		int64_t before;

		for (uint32_t n = 0; n < 50000; n++) {
			const struct group_prefix member = nth_prefix(n);

			CHECK(prefix_list_push(&list, &member) == 0);
		}
		CHECK(prefix_list_sort(&list) == 0);
		CHECK(saved_members_change(db, DB_NO_SYNC, "long", &list, true) == 0);
		before = number_from("SELECT total_changes()");
		CHECK(change_one("long", nth_prefix(25000), false) == 0);
		/* The chunk is deleted and inserted, and the change is counted. */
		CHECK(number_from("SELECT total_changes()") == before + 3);
		CHECK(number_from("SELECT max(length(chunk)) FROM members") < 4000);
	}
	TEST("a chunk that is cut, out of order, or has an impossible length is refused")
	{
		static const uint8_t chunks[][42] = {{}, {[0] = 9, [21] = 8}, {[21] = 129}};

		log_set_level(LOG_CRIT);
		for (size_t i = 0; i < ARRAY_SIZE(chunks); i++) {
			_cleanup_(group_members_close) struct group_members members = {};

			CHECK(db_run(db, "REPLACE INTO members VALUES ('bad', x'00', ?)",
				     DB_BLOB(chunks[i], i ? 42 : 41)) == 0);
			CHECK(change_one("bad", nth_prefix(1), true) == -EBADMSG);
			CHECK(saved_members_read(db, &members) == -EBADMSG);
		}
	}
}

static void test_numbers(void)
{
	TEST("a packed list is refused if it is cut, too long, or has bits beyond a length")
	{
		/* The first is right: ::1 and ::3. */
		static const char *const texts[] = {"/<c`a", "/<c`<", "/<c`a`",
						    "/=c_",  "/[b`",  "`!"};

		log_set_level(LOG_CRIT);
		for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
			_cleanup_json_ json_t *json = json_string(texts[i]);
			_cleanup_prefixes_ struct prefix_list list = {};

			CHECK(prefix_list_read(&list, json, 2) == (i ? -EINVAL : 0));
			CHECK(i || (prefix_list_packed(json) == 2 && list.nr == 2 &&
				    list.items[1].address.bytes[15] == 3));
		}
	}
	TEST("a range is the fewest prefixes that have just its addresses")
	{
		static const char *const cases[][2] = {
			{"10.0.0.5-10.0.0.20",
			 "['10.0.0.8/29','10.0.0.16/30','10.0.0.6/31','10.0.0.5','10.0.0.20']"},
			{"10.0.0.5-10.0.0.5", "['10.0.0.5']"},
			{"0.0.0.0-255.255.255.255", "['0.0.0.0/0']"},
			{"::-ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff", "['::/0']"},
			{"2001:db8::ffff-2001:db8::1:1", "['2001:db8::1:0/127','2001:db8::ffff']"},
			{"::fffe:ffff:ffff-::1:0:0:0", "['::fffe:ffff:ffff','::1:0:0:0']"},
			{"10.0.0.6-10.0.0.5"},
			{"::1-10.0.0.5"},
			{"10.0.0.5-20"},
			{"10.0.0.0/8-11.0.0.0"},
			{"-"},
		};

		for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
			_cleanup_json_ json_t *json = json_pack("[s]", cases[i][0]), *read = NULL;
			_cleanup_prefixes_ struct prefix_list list = {}, few = {};
			_cleanup_free_ char *text = NULL;

			CHECK(prefix_list_read(&list, json, 5) == (cases[i][1] ? 0 : -EINVAL));
			CHECK(i || prefix_list_read(&few, json, 4) == -EINVAL);
			read = prefix_list_json(&list);
			text = json_dumps(read, JSON_COMPACT);
			for (char *quote; text && (quote = strchr(text, '"'));)
				*quote = '\'';
			CHECK(text && strcmp(text, cases[i][1] ?: "[]") == 0);
		}
	}
	TEST("an IPv4 address is read as inet_pton() reads it")
	{
		static const char *const parts[] = {"0",   "7",	  "00",	 "07",	"19",
						    "255", "256", "099", "100", "1000",
						    "",	   "1x",  " 1",	 "+1",	"1.1"};

		for (int i = 0; i < 100000 && check_state.ok; i++) {
			struct dfw_addr address;
			char text[32] = "";
			uint8_t bytes[4];

			for (uint32_t k = 0, nr = 3 + below(3); k < nr; k++)
				sprintf(text + strlen(text), "%s%s", k ? "." : "",
					parts[below(ARRAY_SIZE(parts))]);
			if (inet_pton(AF_INET, text, bytes) == 1)
				CHECK(addr_parse(text, &address) == 0 && addr_is_v4(&address) &&
				      memcmp(address.bytes + 12, bytes, sizeof(bytes)) == 0);
			else
				CHECK(addr_parse(text, &address) == -EINVAL);
		}
	}
}

int main(void)
{
	char directory[] = "/tmp/dfw-group-members-XXXXXX";

	if (!mkdtemp(directory) || state_db_open(directory, &db) < 0)
		return EXIT_FAILURE;
	test_random();
	test_packed();
	test_database();
	test_numbers();
	db_close(&db);
	directory_remove(directory);
	return check_done();
}
