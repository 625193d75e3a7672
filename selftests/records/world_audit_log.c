// SPDX-License-Identifier: GPL-2.0
/* What a full audit log drops, and that `audit` names each gap. */
#define PER_PROCESS thread_local
#include "libdfw/store/audit.h"
#include "selftests/support/dfwd_ctl.h"

/* Adds `nr` changes of a user, each with `bytes` in the member `member`. The next change then
 * trims the log. */
static bool fills(const char *who, int days_ago, const char *member, int nr, int bytes)
{
	return host_sql(STATE_DB,
			"WITH RECURSIVE n(i) AS (SELECT 1 UNION SELECT i + 1 FROM n WHERE i < %d),"
			" last AS (SELECT (max(position) / %d + 1) * %d AS p FROM audit)"
			" INSERT INTO audit SELECT '', 0, p + %d - i, json_object('time',"
			" strftime('%%Y-%%m-%%dT%%H:%%M:%%S.000000Z', %lld - i, 'unixepoch'),"
			" 'who', '%s', 'operation', 'policy-apply', 'outcome', 'done', '%s',"
			" json_array(json_object('setting', hex(zeroblob(%d))))) FROM n, last",
			nr, AUDIT_CHANGES_BYTES, AUDIT_CHANGES_BYTES, AUDIT_CHANGES_BYTES,
			(long long)time(NULL) - days_ago * 86400LL, who, member, bytes / 2) &&
	       does("block 192.0.2.9") && does("unblock 192.0.2.9");
}

static long count(const char *condition)
{
	return atol(host_sql(STATE_DB, "SELECT count(*) FROM audit WHERE %s", condition));
}

#define MIB (1 << 20)

int main(void)
{
	host_begin();
	if (!dfwd_start())
		host_fail("no dfwd");
	TEST("nothing is dropped while the log has space, however old it is")
	{
		CHECK(enforces("default drop\n") && does("block 192.0.2.1 --comment INC-1"));
		CHECK(fills("ancient", 500, "changes", 4, 2000) &&
		      fills("ann", 300, "changes", 4, 2000));
		CHECK_EQ(count("instr(entry, 'ancient')"), 4);
		CHECK(shows("audit --since 600d", "ancient*ann*INC-1"));
	}
	TEST("a full log drops old entries, and then diffs of the user who has the most")
	{
		CHECK(fills("pipeline", 10, "changes", 40, MIB));
		CHECK_EQ(count("instr(entry, 'ancient')"), 0);
		CHECK_EQ(count("instr(entry, 'pipeline')"), 40);
		CHECK_EQ(count("instr(entry, 'details were dropped')"), 9);
		CHECK_EQ(count("instr(entry, '\"ann\"') AND length(entry) > 2000"), 4);
		CHECK(shows("audit --since 400d --match INC-1", "INC-1"));
	}
	TEST("a search that could have found a lost entry names the gap, and no other does")
	{
		CHECK(fails("audit --since 600d --match INC-1", 4,
			    "incomplete*lost 4 entries from*all of ancient*INC-1"));
		CHECK(does("audit --since 600d --user root") && does("audit --last 1"));
	}
	TEST("then that user loses entries, and no other does")
	{
		CHECK(fills("pipeline", 5, "arguments", 40, MIB));
		CHECK_LT(count("instr(entry, 'pipeline')"), 33);
		CHECK_EQ(count("instr(entry, '\"ann\"')"), 4);
		CHECK(fails("audit --since 30d --match INC-1", 4, "all of pipeline*INC-1"));
		CHECK(does("audit --since 1d") && does("audit --until 20d --since 400d"));
	}
	return host_end();
}
