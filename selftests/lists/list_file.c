// SPDX-License-Identifier: GPL-2.0
/* Checks the reader of address lists with the formats of real publishers, and --except. */
#include "common/base/addr.h"
#include "common/base/arena.h"
#include "selftests/support/check.h"
#include "common/encoding/list_file.h"
#include "common/base/log.h"
#include "common/base/util.h"

#define NET "198.51.100.0/24"

static const char *const understood[][2] = {
	{"; list\n" NET " ; SBL1\n\n  2001:db8::1# was 192.0.2.1", NET " 2001:db8::1"},
	{"\xef\xbb\xbf" NET "\r\n192.0.2.1\r\n", NET " 192.0.2.1"},
	{"198.51.100.0 - 198.51.100.255", NET},
	{"198.51.100.0- 198.51.100.255\n198.51.100.0 -198.51.100.255", NET " " NET},
	{"198.51.100.0 255.255.255.0 192.0.2.1 255.255.255.255", NET " 192.0.2.1"},
	{"198.51.100.0\t198.51.100.255\t24\t900\tA Net, Inc.\tZZ\tabuse@example.org", NET},
	{"#\nStart\tEnd\tNetblock\tAttacks\n198.51.100.0\t198.51.100.255\t24\t9", NET},
	{"seen;ipv4;ipv6\n2026;192.0.2.1;::1\n2026;;::2", "192.0.2.1 ::1 ::2"},
	{"Blocked\n\nIP address\n192.0.2.1 # why\n\"192.0.2.2\"", "192.0.2.1 192.0.2.2"},
	{"; IP list\n;IP ranges\n" NET " ; SBL1", NET},
	{"192.0.2.1\r192.0.2.2\r", "192.0.2.1 192.0.2.2"},
	{"# caf\xe9\n192.0.2.1", "192.0.2.1"},
	{"ip,note\n#192.0.2.1,old\n# a, b, c\n\"192.0.2.2\n192.0.2.3\",two", "192.0.2.2 192.0.2.3"},
	{"ip,note\n198.51.100.0 255.255.255.0,x", NET},
	{"#;ip\n1;192.0.2.1", "192.0.2.1"},
	{"ip_start,ip_end,country\n\"192.0.2.1\",\"192.0.2.2\",ZZ", "192.0.2.1 192.0.2.2"},
	{"192.0.2.1;9\n192.0.2.0 ; 24 reports\n" NET ";24", "192.0.2.1 192.0.2.0 " NET},
	{"[\"192.0.2.1\",\"192.0.2.9\"]", "192.0.2.1 192.0.2.9"},
	{"[[\"192.0.2.1\",\"2001:db8::1\"]]", "192.0.2.1 2001:db8::1"},
	{"192.0.2.1\t9\n192.0.2.0\t3", "192.0.2.1 192.0.2.0"},
	{"192.0.2.1 192.0.2.5, 192.0.2.9", "192.0.2.1 192.0.2.5 192.0.2.9"},
	{NET " 192.0.2.1\n192.0.2.1 2001:db8::1", NET " 192.0.2.1 192.0.2.1 2001:db8::1"},
	{NET ",BR,BR-SP,São Paulo,01000-000\n2001:db8::/32,,,,", NET " 2001:db8::/32"},
	{"first_seen,ip\n2026-01-02,192.0.2.1", "192.0.2.1"},
	{"Start IP,End IP\n198.51.100.0,198.51.100.255", NET},
	{"Prefix,Latitude,Seen\n" NET ",-33.5,2026-01-02 10:00:00", NET},
	{"{\"cidr\":\"" NET "\",\"sblid\":\"SBL1\"}\n{\"type\":\"metadata\",\"records\":1}\n", NET},
	{"{\"createDate\":\"2026-01-02-10-00-00\",\"prefixes\":[{\"ip_prefix\":\"" NET "\"}],\n"
	 "\"ipv6_prefixes\":[{\"ipv6_prefix\":\"2001:db8::/32\"}]}",
	 NET " 2001:db8::/32"},
	{"{\"values\":[{\"id\":\"A.b\",\"properties\":{\"addressPrefixes\":[\"" NET "\"]}}]}", NET},
	{"{\"actions\":[\"" NET "\"],\"domains\":{\"actions\":[\"example.org\"]}}", NET},
	{"[{\"ip\":\"192.0.2.1\",\"port\":443,\"host\":\"1.2.0.192.example.org\"}]", "192.0.2.1"},
};

/* The fault of each is in its second line. */
static const char *const refused[] = {
	"\n198.51.100.0 198.51.100.255",
	"\n198.51.100.0,198.51.100.255,ZZ",
	"\n198.51.100.0\t198.51.100.255\t25",
	"\n198.51.100.0 24",
	"\n198.51.100.0,24",
	"\n198.51.100.0;24",
	"\n\"198.51.100.0\"; \"24\";ZZ",
	"\n198.51.100.0;/24",
	"[\n[\"198.51.100.0\",\"198.51.100.255\"]]",
	"{\"ranges\":[\n[\"2001:db8::\",\"2001:db8::ff\"]]}",
	"\n198.51.100.0 /24",
	"\n198.51.100.0\t/24",
	"\n198.51.100.0 - 255",
	"\n198.51.100.0 -",
	"\n198.51.100.0 to 198.51.100.255",
	"\n198.51.100.0 – 198.51.100.255",
	"\n198.51.100.0 0.0.0.255",
	"\n198.51.100.0 255.0.255.0",
	"\n198.51.100.9 255.255.255.0",
	"\n198.51.100.0\tnetmask\t255.255.255.0",
	"\n192.0.2.1;192.0.2.2",
	"\n192.0.2.1,ZZ,192.0.2.2",
	"\n192.0.2.1,192.0.2.256",
	"\n192.0.2.1,ZZ|192.0.2.2",
	"\n192.0.2.1,192.0.2",
	"\n192.0.2.1:80",
	"\n# list\r192.0.2.1\r",
	"\n127.0.0.1\tads.example.org",
	"\n<html>",
	"192.0.2.1\nip",
	"\nip 192.0.2.1",
	"start,end\n192.0.2.1",
	"[\"192.0.2.1\",\n\"example.org\"]",
	"[\"192.0.2.1\",\n\"192.0.2.",
	"\n[\"192.0.2.1\",3221225986]",
	"\n{\"cidr\":\"none\"}\n{\"cidr\":\"192.0.2.1\"}",
	"{\"cidr\":\"192.0.2.1\"}\n192.0.2.2",
	"{\"ip\":\"192.0.2.1\",\n\"ip\":\"192.0.2.2\"}",
	"{\n\"a\":\"192.0.2.1\",\"b\":\"192.0.2.9\"}",
	"{\n\"net\":\"192.0.2.0\",\"n\":24}",
	"{\"range\":\n[\"192.0.2.1\",\"192.0.2.9\"]}",
	"{\"start\":\n{\"ip\":\"192.0.2.1\"},\"end\":{\"ip\":\"192.0.2.9\"}}",
	"\n198.51.100.0,ZZ,24",
	"network,size\n198.51.100.0,256",
	"start,count\n198.51.100.0,256",
	"ip,peer\n192.0.2.1,::1",
	"ip,note\n192.0.2.1",
	"ip,n\n198.51.100.0,24",
	"network,n\n198.51.100.0,256",
	"ip,note\n192.0.2.1,caf\xe9",
	"ip,note\n192.0.2.1,\"open\n192.0.2.2,x",
	"\n198.51.100.0;scans;255.255.255.0",
	"\n198.51.100.0,#4711,24",
	"\n192.0.2.1,\"replaces\n192.0.2.77\"",
	"\nnetwork length\n198.51.100.0 24",
	"{\n\"192.0.2.1\":1}",
	"\n::1-ffff::",
};

#define GITHUB "{\"hooks\":[\"" NET "\"],\"web\":[\"192.0.2.1\"],\"domains\":{\"web\":[\"a.org\"]}}"

/* A list, --field, --where, and the addresses; NULL: it is refused. */
static const char *const with_fields[][4] = {
	{GITHUB, NULL, NULL, NULL},
	{GITHUB, "hooks", NULL, NET},
	{GITHUB, "hooks,web", NULL, NET " 192.0.2.1"},
	{GITHUB, "hooks,wbe", NULL, NULL},
	{"[{\"ip\":\"2001:db8::\",\"n\":100},{\"ip\":\"x\",\"n\":9}]", "ip/host", "n=100",
	 "2001:db8::"},
	{"[{\"ip\":\"::1\",\"t\":[\"a\",\"b\"]},{\"ip\":\"::2\",\"t\":[]}]", NULL, "t=b", "::1"},
	{"{\"at\":[\"[::1]:80\",\"192.0.2.1:443\"]}", "at", NULL, "::1 192.0.2.1"},
	{"#\n# \"who\",\"ip\"\r\n\"A, Inc.\", \"192.0.2.1:80\"\r\n# end", "ip", NULL, "192.0.2.1"},
	{"up;ip\nyes;::1\nno;::2", "ip", "up=yes", "::1"},
	{"a\t::1", "2", NULL, "::1"},
	{"a,b\n1,::1", "ip", NULL, NULL},
	{"a,ip\n1,::1\n2", "ip", NULL, NULL},
	{"a,ip\n1,::1\n2,x", "ip", NULL, NULL},
	{"src_ip,dst_ip,port\n192.0.2.0,192.0.2.9,25", "src_ip", NULL, "192.0.2.0"},
	{"ip,cidr\n192.0.2.1,192.0.2.0/24", "ip", NULL, "192.0.2.1"},
	{"IP/CIDR,x\n" NET ",1", "IP/CIDR", NULL, NET},
	{"v4,v6\n192.0.2.1,::1\n,::2", "v4,v6", NULL, "192.0.2.1 ::1 ::2"},
	{"start,end\n192.0.2.1,", "start", NULL, "192.0.2.1"},
	{"start,end\n192.0.2.9,192.0.2.1", "start", NULL, NULL},
	{"ip,ip\n192.0.2.1,192.0.2.9", "ip", NULL, NULL},
	{"ip,mask\n192.0.2.1,255.255.255.0", "ip", NULL, NULL},
	{"ip,mask\n192.0.2.0,0.0.0.255", "ip", NULL, NULL},
	{"198.51.100.0,198.51.100.255,ZZ", "1", "3=ZZ", NULL},
	{"198.51.100.0,198.51.100.255,ZZ", "1..2", "3=ZZ", NET},
	{"198.51.100.0,198.51.100.255,ZZ", "1..", NULL, NULL},
	{"{\"r\":[[\"192.0.2.1\",\"192.0.2.9\"]]}", "r", NULL, NULL},
	{"::ffff:0:0/96\n" NET, NULL, NULL, NET},
	{"::ffff:192.0.2.1", NULL, NULL, NULL},
};

static const char *filter, *field;

static int read_copy(struct prefix_list *list, const char *text, size_t bytes)
{
	struct list_file file = {
		.name = "list", .list = list, .max = 100, .where = filter, .field = field};
	_cleanup_free_ char *copy = calloc(1, bytes + 1);

	return list_file_read(&file, memcpy(copy, text, bytes), bytes);
}

static bool gives(const char *text, const char *except, const char *wanted)
{
	_cleanup_prefixes_ struct prefix_list list = {}, holes = {};
	char got[8192] = " ", *end = got, one[PREFIX_TEXT_LEN];

	if (read_copy(&list, text, strlen(text)) < 0)
		printf("# %s\n", failure_text(-EINVAL));
	CHECK(!*except || read_copy(&holes, except, strlen(except)) == 0);
	CHECK(prefix_list_subtract(&list, &holes, 100) == 0);
	for (size_t i = 0; i < list.nr; i++)
		end += sprintf(end, " %s",
			       prefix_format(&list.items[i].address, list.items[i].bits, one));
	if (!streq(got + 1, wanted))
		printf("# wanted %s, got%s\n", wanted, got);
	return streq(got + 1, wanted);
}

static bool refuses_line_2(const char *text, size_t bytes)
{
	_cleanup_prefixes_ struct prefix_list list = {};

	if (read_copy(&list, text, bytes) == -EINVAL && !list.nr &&
	    strstr(failure_text(-EINVAL), "list:2: "))
		return true;
	printf("# not refused: %.80s\n", strchr(text, '\n') + 1);
	return false;
}

/* Two columns that together mean NET, and whether their names say so. */
static const struct two_columns {
	const char *first, *second, *value;
	bool is_named;
} two_columns[] = {
	{"start_ip", "end_ip", "198.51.100.255", true},
	{"ip_from", "ip_to", "198.51.100.255", true},
	{"firstAddress", "lastAddress", "198.51.100.255", true},
	{"startip", "endip", "198.51.100.255", true},
	{"network", "netmask", "255.255.255.0", true},
	{"ip", "prefixlen", "24", true},
	{"address", "cidr", "/24", true},
	{"prefix", "length", "24", true},
	{"ip", "upto", "198.51.100.255", false},
	{"ip", "m", "255.255.255.0", false},
	{"ip", "n", "24", false},
};

static bool is_refused(const char *text)
{
	_cleanup_prefixes_ struct prefix_list list = {};

	return read_copy(&list, text, strlen(text)) == -EINVAL && !list.nr;
}

/* The text has NET for the country ZZ, and a row for another country. */
static void check_two_columns(struct arena *arena, const struct two_columns *pair, const char *text)
{
	const char *by_names[] = {NULL, pair->first,
				  arena_printf(arena, "%s,%s", pair->first, pair->second)};
	const char *joint = streq(pair->value, "198.51.100.255") ? ".." : "/";

	filter = "country=ZZ";
	for (size_t i = 0; i < ARRAY_SIZE(by_names); i++) {
		field = by_names[i];
		CHECK(pair->is_named ? gives(text, "", NET) : is_refused(text));
	}
	field = pair->second;
	CHECK(is_refused(text));
	field = arena_printf(arena, "%s%s%s", pair->first, joint, pair->second);
	CHECK(gives(text, "", NET));
	field = arena_printf(arena, "%s/host", pair->first);
	CHECK(gives(text, "", "198.51.100.0"));
	field = filter = NULL;
	if (pair->is_named || !is_refused(text))
		CHECK(gives(text, "", NET " " NET));
}

static void test_two_columns(const struct two_columns *pair)
{
	/* < and > stand for the two names, and V for the second column's value. */
	static const char *const formats[] = {
		"<,>,country\n198.51.100.0,V,AA\n198.51.100.0,V,ZZ\n",
		"country,>,<\nAA,V,198.51.100.0\nZZ,V,198.51.100.0\n",
		"<\tcountry\t>\n198.51.100.0\tAA\tV\n198.51.100.0\tZZ\tV\n",
		"{'<':'198.51.100.0','>':'V','country':'AA'}\n{'>':'V','<':'198.51.100.0','country'"
		":'ZZ'}",
	};
	_cleanup_arena_ struct arena arena = {};

	for (size_t i = 0; i < ARRAY_SIZE(formats); i++) {
		char text[512], *end = text;

		for (const char *at = formats[i]; *at; at++) {
			if (*at == '<')
				end = stpcpy(end, pair->first);
			else if (*at == '>')
				end = stpcpy(end, pair->second);
			else if (*at == 'V')
				end = stpcpy(end, pair->value);
			else
				*end++ = *at == '\'' ? '"' : *at;
		}
		*end = '\0';
		check_two_columns(&arena, pair, text);
	}
}

int main(void)
{
	log_set_level(LOG_CRIT);
	TEST("published formats are read whole")
	{
		for (size_t i = 0; i < ARRAY_SIZE(understood); i++)
			CHECK(gives(understood[i][0], "", understood[i][1]));
	}
	TEST("what is ambiguous or malformed is refused with its line, and nothing is kept")
	{
		for (size_t i = 0; i < ARRAY_SIZE(refused); i++)
			CHECK(refuses_line_2(refused[i], strlen(refused[i])));
	}
	TEST("a NUL and an overlong line are refused")
	{
		static const char text[] = "\n192.0.2.1\0 192.0.2.2", json[] = "[]\n\0[\"::1\"]";
		static char blanks[LIST_LINE_MAX_BYTES + 3] = "\n";

		memset(blanks + 1, ' ', LIST_LINE_MAX_BYTES + 1);
		CHECK(refuses_line_2(text, sizeof(text) - 1));
		CHECK(refuses_line_2(json, sizeof(json) - 1));
		CHECK(refuses_line_2(blanks, strlen(blanks)));
	}
	TEST("a part of a list, and a file that is no UTF-8, are refused with the cause")
	{
		static const char *const causes[][2] = {
			{"{\"next\":\"u\",\"results\":[{\"ip\":\"::1\"}]}", "next page"},
			{"{\"nextLink\":\"u\",\"value\":[\"::1\"]}", "next page"},
			{"{\"count\":2,\"results\":[{\"ip\":\"::1\"}]}", "1 of the 2 rows"},
			{"{\"cidr\":\"::1\"}\n{\"type\":\"metadata\",\"records\":2}", "cut off"},
			{"\xff\xfe:", "UTF-16"},
			{"PK\x03\x04", "workbook"},
			{"0.0.0.1-255.255.255.254\n1::1-1::ffff:ffff:fffe", "may have 100 entries"},
		};

		for (size_t i = 0; i < ARRAY_SIZE(causes); i++)
			CHECK(is_refused(causes[i][0]) &&
			      strstr(failure_text(-EINVAL), causes[i][1]));
	}
	TEST("an exception removes or splits the prefixes of its own family")
	{
		CHECK(gives("10.1.0.0/16 " NET, "10.0.0.0/8", NET));
		CHECK(gives(NET, "198.51.100.64/26", "198.51.100.0/26 198.51.100.128/25"));
		CHECK(gives(NET, "::/0", NET) && gives("::/8", NET, "::/8"));
		CHECK(gives("::fffc:0:0/94", "::fffe:0:0/96", "::fffc:0:0/95"));
	}
	TEST("a filter selects by the fields of the objects around an address")
	{
		static const char aws[] =
			"{\"prefixes\":["
			"{\"ip_prefix\":\"10.1.0.0/16\",\"region\":\"eu-1\",\"service\":\"S3\"},"
			"{\"ip_prefix\":\"10.2.0.0/16\",\"region\":\"eu-2\",\"service\":\"EC2\"},"
			"{\"ip_prefix\":\"10.3.0.0/16\",\"region\":\"us-1\",\"service\":\"S3\"}]}";
		static const char azure[] =
			"{\"values\":[{\"name\":\"Sql\",\"properties\":"
			"{\"region\":\"uksouth\",\"addressPrefixes\":[\"10.1.0.0/16\"]}},"
			"{\"name\":\"Storage\",\"properties\":"
			"{\"region\":\"uksouth\",\"addressPrefixes\":[\"10.2.0.0/16\"]}}]}";
		_cleanup_prefixes_ struct prefix_list list = {};

		filter = "service=s3,region=eu-*";
		CHECK(gives(aws, "[]", "10.1.0.0/16"));
		CHECK(gives(azure, "[]", ""));
		filter = "region=eu-2|us-1";
		CHECK(gives(aws, "[]", "10.2.0.0/16 10.3.0.0/16"));
		filter = "name=Sql,region=uksouth";
		CHECK(gives(azure, "[]", "10.1.0.0/16"));
		CHECK(read_copy(&list, NET, strlen(NET)) == -EINVAL);
		filter = "region=eu-1,us-1";
		CHECK(read_copy(&list, aws, strlen(aws)) == -EINVAL);
	}
	TEST("a named field or column is read, and a list that leaves a choice needs one")
	{
		for (size_t i = 0; i < ARRAY_SIZE(with_fields); i++) {
			const char *text = with_fields[i][0], *wanted = with_fields[i][3];
			_cleanup_prefixes_ struct prefix_list list = {};

			field = with_fields[i][1];
			filter = with_fields[i][2];
			if (wanted)
				CHECK(gives(text, "", wanted));
			else
				CHECK(read_copy(&list, text, strlen(text)) == -EINVAL && !list.nr);
		}
	}
	TEST("a second column that widens an entry is used, or the list is refused")
	{
		for (size_t i = 0; i < ARRAY_SIZE(two_columns); i++)
			test_two_columns(&two_columns[i]);
	}
	return check_done();
}
