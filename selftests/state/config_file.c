// SPDX-License-Identifier: GPL-2.0
/* Holds the reader of dfwd's configuration against dfwd(8): defaults, values and errors. */
#include <errno.h>
#include <sys/mman.h>
#include <unistd.h>

#include "selftests/support/check.h"
#include "common/base/json.h"
#include "loader/state/config.h"
#include "common/base/util.h"

static struct config config;
static char logged[4096];

/* Reads the text into `config`. `logged` gets the errors. */
static bool reads(const char *text)
{
	_cleanup_close_ int file = memfd_create("config", 0), log = memfd_create("log", 0);
	_cleanup_close_ int terminal = dup(STDERR_FILENO);
	char path[32];
	int r;

	config_free(&config);
	snprintf(path, sizeof(path), "/proc/self/fd/%d", file);
	dprintf(file, "%s", text);
	dup2(log, STDERR_FILENO);
	r = config_read(path, true, &config);
	dup2(terminal, STDERR_FILENO);
	memset(logged, 0, sizeof(logged));
	return pread(log, logged, sizeof(logged) - 1, 0) == 0 && r == 0;
}

static bool has_json(const json_t *json, const char *wanted)
{
	_cleanup_free_ char *text = json_dumps(json, JSON_COMPACT);

	return text && CHECK_TEXT(text, wanted);
}

static const struct {
	const char *key;
	const unsigned int *value;
	unsigned int usual, lowest, highest;
} numbers[] = {
	{"sweep-interval", &config.sweep_interval, 5, 1, 3600},
	{"log-limit", &config.log_limit, 100, 0, 1000000},
	{"flow-interval", &config.flow_interval, 60, 0, 86400},
	{"history-days", &config.history_days, 30, 0, 3650},
	{"history-size", &config.history_size, 512, 4, 1 << 20},
	{"compile-memory", &config.compiler.mib, 1024, 16, 1 << 20},
	{"compile-timeout", &config.compiler.seconds, 20, 1, 3600},
};

static bool reads_number(const char *key, long number)
{
	char text[64];

	snprintf(text, sizeof(text), "[daemon]\n%s = %ld\n", key, number);
	return reads(text);
}

static void test_values(void)
{
	TEST("a missing file means the defaults, unless it was asked for")
	{
		CHECK(config_read("/proc/self/none", true, &config) == -ENOENT);
		CHECK(config_read("/proc/self", false, &config) == -EISDIR);
		CHECK(config_read("/proc/self/none", false, &config) == 0);
		for (size_t i = 0; i < ARRAY_SIZE(numbers); i++)
			CHECK(*numbers[i].value == numbers[i].usual);
		CHECK(!config.clsact && config.rate_limits == RATE_LIMITS_AUTO);
		CHECK(!config.management && !config.bridges && !config.nr_patterns);
	}
	TEST("each number is taken within its range, and refused outside")
	{
		for (size_t i = 0; i < ARRAY_SIZE(numbers); i++) {
			const char *key = numbers[i].key;
			const long lowest = numbers[i].lowest, highest = numbers[i].highest;

			CHECK(reads_number(key, lowest) && *numbers[i].value == lowest);
			CHECK(reads_number(key, highest) && *numbers[i].value == highest);
			CHECK(!reads_number(key, lowest - 1) && !reads_number(key, highest + 1));
		}
	}
	TEST("switches and management addresses are read, whatever the blanks and comments")
	{
		CHECK(reads("# a\n ; b\n\t[daemon] \r\n hook=clsact\nrate-limits\t= off\r\n"
			    "management = 10.0.0.0/8\n[daemon]\nmanagement = ::1"));
		CHECK(config.clsact && config.rate_limits == RATE_LIMITS_OFF);
		CHECK(has_json(config.management, "[\"10.0.0.0/8\",\"::1\"]"));
		CHECK(reads("\xef\xbb\xbf# a\r[daemon]\rhook = clsact\r") && config.clsact);
		CHECK(reads("[daemon]\nHook = clsact  # for 6.1\n") && config.clsact);
		CHECK(reads("[daemon]\nhook = auto\nrate-limits = on\n"));
		CHECK(!config.clsact && config.rate_limits == RATE_LIMITS_ON);
	}
	TEST("each uplink, bridge and routed device has its own settings")
	{
		CHECK(reads("[uplinks \"a\"]\nmode = native\n[uplinks \"b\"]\n"
			    "[uplinks \"c\"]\nmode = generic\n[bridges \"br0\"]\ntrust = a\n"
			    "trust = b\n[routed \"tap*\"]\ntrust = tap9\n[routed \"br0\"]\n"));
		CHECK(config.nr_uplinks == 3 && !config_uplink(&config, "d"));
		CHECK(config.uplinks[0].mode == UPLINK_NATIVE);
		CHECK(config.uplinks[1].mode == UPLINK_AUTO);
		CHECK(config_uplink(&config, "c")->mode == UPLINK_GENERIC);
		CHECK(has_json(config.bridges, "{\"br0\":[\"a\",\"b\"],\"routed:tap*\":[\"tap9\"],"
					       "\"routed:br0\":[]}"));
	}
	TEST("a device gets the settings of the first pattern that it matches")
	{
		const struct vport_spec *spec;

		CHECK(reads(
			"[vports \"tap[!a-z]\"]\nprofile = strict\ntag = a= 1\ntag = b=2\n"
			"vlan = 10,20-22\nvlan = 30\nnetwork = blue\n"
			"[vports \"t[[:alpha:]]?*\"]\nprofile = lax\n[vports \"v\\\\[]x]\"]\n"));
		CHECK(config_match(&config, "tap1") == &config.patterns[0]);
		CHECK(config_match(&config, "tapx") == &config.patterns[1]);
		CHECK(!config_match(&config, "eth0"));
		spec = config.patterns[0].template;
		CHECK(streq(spec->profile, "strict") && vlans_count(&spec->vlans) == 5);
		CHECK(spec->nr_tags == 2 && streq(spec->tags[0].key, "a"));
		CHECK(streq(spec->tags[0].value, "1") && spec->nr_networks == 1);
		spec = config.patterns[1].template;
		CHECK(streq(spec->profile, "lax") && !spec->nr_tags && !spec->nr_networks);
	}
}

static const struct {
	const char *text, *error;
} mistakes[] = {
	{"hook = auto", ":1:1: comes before the first section"},
	{"[deamon]", ":1:1: [deamon]: must be [daemon], "},
	{"[vports \"a\"", ":1:1: [vports \"a\": must be"},
	{"[daemon]\n  hook", ":2:3: neither [section] nor KEY = VALUE"},
	{"[daemon]\nprofile = a", ":2:1: there is no setting \"profile\" in [daemon]"},
	{"[daemon]\nhook = auto\n[daemon]\nhook = auto", ":4:1: hook is given already"},
	{"[daemon]\nlog-limit = 5s", ":2:13: \"5s\": must be a number from 0 to 1000000"},
	{"[daemon]\nlog-limit =", "must be a number"},
	{"[daemon]\nhook = tcx", ":2:8: \"tcx\": must be `auto` or `clsact`"},
	{"[daemon]\nrate-limits = no", "must be `auto`, `on` or `off`"},
	{"[daemon]\nmanagement = 10.0.0.256", "is not an address or prefix"},
	{"[vports \"\"]", "a pattern has 1 to 15 characters"},
	{"[vports \"0123456789abcdef\"]", "a pattern has 1 to 15 characters"},
	{"[vports \"tap/*\"]", "matches no name that a device can have"},
	{"[vports \"tap[/:]\"]", "matches no name that a device can have"},
	{"[vports \"t[[:space:]]\"]", "matches no name that a device can have"},
	{"[vports \"a\"]\n[vports \"a\"]", ":2:1: there is a section [vports \"a\"] already"},
	{"[vports \"a\"]\nprofile = a\nprofile = b", ":3:1: profile is given already"},
	{"[vports \"a\"]\nprofile =", "is not the name of a profile"},
	{"[vports \"a\"]\ntag = a", "write KEY=VALUE"},
	{"[vports \"a\"]\ntag = =1", "it has no key"},
	{"[vports \"a\"]\ntag = a = 1", "without blanks"},
	{"[vports \"a\"]\ntag = a=1\ntag = a=2", "the tag \"a\" is given already"},
	{"[vports \"a\"]\nvlan = 4095", "VLANs from 1 to 4094"},
	{"[vports \"a\"]\nnetwork = a b", ":2:11: "},
	{"[uplinks \"a/b\"]", "is not the name of a network device"},
	{"[uplinks \"a\"]\n[uplinks \"a\"]", "there is a section [uplinks \"a\"] already"},
	{"[uplinks \"a\"]\nmode = fast", "must be `auto`, `native` or `generic`"},
	{"[bridges \"a b\"]", "is not the name of a network device"},
	{"[bridges \"a\"]\ntrust = a b", "is not the name of a network device"},
	{"[bridges \"a\"]\n[bridges \"a\"]", "there is a section [bridges \"a\"] already"},
	{"[routed \"a\"]\n[routed \"a\"]", "there is a section [routed \"a\"] already"},
	{"[routed \"tap?\"]", "is neither a device's name nor a prefix and an asterisk"},
	{"[routed \"t*p\"]", "is neither a device's name nor a prefix and an asterisk"},
};

static bool reads_sections(const char *kind, int nr)
{
	char text[4096] = "", *end = text;

	for (int i = 0; i < nr; i++)
		end += sprintf(end, "[%s \"d%d\"]\n", kind, i);
	return reads(text);
}

static void test_errors(void)
{
	TEST("a mistake is refused, with its place and its reason")
	{
		for (size_t i = 0; i < ARRAY_SIZE(mistakes); i++)
			if (!CHECK(!reads(mistakes[i].text) && strstr(logged, mistakes[i].error)))
				printf("# wanted: %s\n# logged: %s\n", mistakes[i].error, logged);
	}
	TEST("all mistakes are named at once, except those in a section that is wrong itself")
	{
		CHECK(!reads("[daemon]\nhook = a\n[none]\nhook = b\n[daemon]\nlog-limit = c\n"));
		CHECK(strstr(logged, ":2:8:") && strstr(logged, ":3:1:") &&
		      strstr(logged, ":6:13:"));
		CHECK(!strstr(logged, ":4:"));
	}
	TEST("there may be 64 patterns and 16 uplinks")
	{
		CHECK(reads_sections("vports", 64) && !reads_sections("vports", 65));
		CHECK(reads_sections("uplinks", 16) && !reads_sections("uplinks", 17));
	}
}

int main(void)
{
	test_values();
	test_errors();
	config_free(&config);
	return check_done();
}
