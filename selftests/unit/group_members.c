// SPDX-License-Identifier: GPL-2.0
/* Tests group members at run time: the table against a plain list, and the journal. */
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/stat.h>
#include <unistd.h>

#include "addr.h"
#include "check.h"
#include "file.h"
#include "api/model/group_members.h"
#include "json.h"
#include "log.h"
#include "random.h"
#include "util.h"

enum { MAX_MEMBERS = 3000, GROUPS = 3 };

static const char *const names[GROUPS] = {"web", "a group with spaces", "db"};
static char path[PATH_MAX];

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

static void write_file(const char *text)
{
	FILE *file = fopen(path, "w");

	if (!file || fputs(text, file) < 0 || fclose(file) != 0)
		abort();
}

static int change_one(struct group_members *members, struct group_prefix member, bool in)
{
	return members_change(members, "web", &(struct prefix_list){&member, 1, 0}, in);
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
		size_t nr = 0;

		for (uint32_t i = 0; i < MAX_MEMBERS; i++) {
			const struct group_prefix at = nth_prefix(i);

			nr += list[group][i];
			if (!members_lookup(members, names[group], &at) == list[group][i])
				return false;
		}
		if (members_of(members, names[group])->nr != nr ||
		    !survives_json(members_of(members, names[group])))
			return false;
		total += nr;
	}
	return members->nr == total;
}

static void test_random(void)
{
	static bool list[GROUPS][MAX_MEMBERS];
	struct group_members members, again;

	TEST("the table agrees with a list, and the journal restores it")
	{
		unlink(path);
		if (!CHECK(members_open(&members, path) == 0))
			continue;
		for (int round = 0; round < 400; round++) {
			_cleanup_prefixes_ struct prefix_list some = {};
			uint32_t group = below(GROUPS), nr = 1 + below(40);
			bool in = below(100) < (round < 200 ? 65 : 40);

			for (uint32_t i = 0; i < nr; i++) {
				uint32_t n = below(MAX_MEMBERS);
				const struct group_prefix member = nth_prefix(n);

				CHECK(prefix_list_push(&some, &member) == 0);
				list[group][n] = in;
			}
			CHECK(prefix_list_sort(&some) == 0 &&
			      members_change(&members, names[group], &some, in) == 0);
			if (round % 50)
				continue;
			CHECK(same(&members, list));
			CHECK(members_sync(&members) == 0);
		}
		CHECK(same(&members, list));
		CHECK(members_read(&again, path) == 0 && same(&again, list));
		memset(list[1], 0, sizeof(list[1]));
		CHECK(members_change(&members, names[1], members_of(&again, names[1]), false) ==
			      0 &&
		      same(&members, list));
		members_close(&again);
		members_close(&members);
		CHECK(members_open(&members, path) == 0 && same(&members, list));
		members_close(&members);
	}
}

static void test_journal(void)
{
	const struct group_prefix one = prefix("10.0.0.1"), two = prefix("10.0.0.2");
	struct group_members members;
	struct stat stat_before, stat_after;

	TEST("a member is found with its time")
	{
		const struct group_prefix timed = {.bits = 128, .until = 2000000000};
		const struct group_prefix *found;

		unlink(path);
		CHECK(members_open(&members, path) == 0);
		CHECK(change_one(&members, timed, true) == 0);
		found = members_lookup(&members, "web", &(struct group_prefix){.bits = 128});
		CHECK(found && found->until == timed.until);
		CHECK(!members_lookup(&members, "db", &timed));
		members_close(&members);
	}
	TEST("a line that a crash has cut does not count, and the next one does not mend it")
	{
		write_file("# a remark\n+ 10.0.0.1 web\n+ 10.0.0.2 we");
		CHECK(members_open(&members, path) == 0 && members.nr == 1);
		CHECK(change_one(&members, two, true) == 0);
		members_close(&members);
		CHECK(members_read(&members, path) == 0 && members.nr == 2);
		CHECK(members_lookup(&members, "web", &one) &&
		      members_lookup(&members, "web", &two));
		members_close(&members);
	}
	TEST("a line that cannot be understood is an error")
	{
		static const char *const wrong[] = {"* 10.0.0.1 web\n",	  "+ 10.0.0.1\n",
						    "+ 10.0.0.1 \n",	  "+ 10.0.0.300 web\n",
						    "+ 10.0.0.1/8 web\n", "10.0.0.1 web\n"};

		for (size_t i = 0; i < ARRAY_SIZE(wrong); i++) {
			write_file(wrong[i]);
			CHECK(members_read(&members, path) == -EBADMSG);
			members_close(&members);
		}
	}
	TEST("a mostly obsolete journal is rewritten with the same members")
	{
		unlink(path);
		CHECK(members_open(&members, path) == 0);
		CHECK(change_one(&members, one, true) == 0);
		for (int i = 0; i < 3000; i++) {
			change_one(&members, two, true);
			change_one(&members, two, false);
		}
		stat(path, &stat_before);
		CHECK(members_sync(&members) == 0);
		stat(path, &stat_after);
		CHECK(stat_after.st_size < 100 && stat_before.st_size > 60000);
		CHECK(change_one(&members, two, true) == 0);
		members_close(&members);
		CHECK(members_read(&members, path) == 0 && members.nr == 2);
		members_close(&members);
	}
	TEST("where the disk is full nothing changes")
	{
		CHECK(members_open(&members, path) == 0);
		close(members.journal);
		members.journal = open("/dev/full", O_WRONLY | O_CLOEXEC);
		CHECK(change_one(&members, one, false) == -ENOSPC);
		CHECK(members_lookup(&members, "web", &one) && members.nr == 2);
		members_close(&members);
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
	snprintf(path, sizeof(path), "/tmp/dfw-group-members-%d", getpid());
	test_random();
	test_journal();
	test_numbers();
	unlink(path);
	return check_done();
}
