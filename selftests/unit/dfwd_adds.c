// SPDX-License-Identifier: GPL-2.0
/*
 * dfwd adds most vports by a short way: see loader/realise/addition.h. A start compiles all vports
 * from vports.json, which is the long way. So a restart must change no config and no verdict.
 */
#include <sys/stat.h>

#include <dfw/vport.h>

#include "dfwd_host.h"
#include "api/pins/view_pins.h"

#define POLICY                                      \
	"default in drop\ndefault out allow\n"      \
	"profile loose { strict off }\n"            \
	"profile small { max-flows 100 }\n"         \
	"group web { tag role=web }\n"              \
	"group db { tag role=db }\n"                \
	"tier t {\n"                                \
	"  a: allow in from web service tcp 7000\n" \
	"  b: allow in from db service tcp 7001\n"  \
	"  c: allow in to db service tcp 7002\n"    \
	"}\n"
#define SERVICES 3
#define MAX_VMS	 64

#define TEN(text) text text text text text text text text text text
#define LONG_TEXT TEN(TEN("xy"))

enum way { SHORT, LONG };

/* VM 2 and the following ones. Each has these fields instead of those of host_vport(). */
static const struct {
	const char *name;
	enum way way;
	const char *fields;
} cases[] = {
	{"a member of a group", SHORT, "{\"tags\": {\"role\": \"web\"}}"},
	{"a vport with rules that no other has", LONG, "{\"tags\": {\"role\": \"db\"}}"},
	{"the second one with these rules", SHORT, "{\"tags\": {\"role\": \"db\"}}"},
	{"a profile, VLANs, IPv6 and a share group", SHORT,
	 "{\"profile\": \"loose\", \"vlans\": [5], \"ips\": [\"fd77::5\"], \"share\": \"s\"}"},
	{"a prefix", LONG, "{\"ips\": [\"10.77.0.6/31\"], \"tags\": {\"role\": \"web\"}}"},
	{"an address in that prefix", LONG, "{}"},
	{"the first reserved address", LONG, "{\"ips\": [\"240.0.0.8\"]}"},
	{"a vport beside a reserved address", SHORT, "{}"},
	{"an entry that is longer than a sector", LONG,
	 "{\"tags\": {\"a\": \"" LONG_TEXT "\", \"b\": \"" LONG_TEXT "\"}}"},
};

static uint8_t nr_vms;

struct picture {
	struct dfw_vport_config configs[MAX_VMS];
	bool reaches[MAX_VMS][TAPS][SERVICES];
};

static bool reaches(int from, int to, uint16_t service)
{
	static uint16_t source = 1024;
	const struct side sender = host_side(from), receiver = host_side(to);
	struct frame f = frame_ip(&sender, &receiver, false, 6);

	frame_tcp(&f, &(struct tcp_fields){.source = ++source,
					   .destination = service,
					   .seq = 1,
					   .flags = TH_SYN,
					   .window = 1000});
	frame_done(&f);
	return device_passes(host->taps[to], true, &f);
}

static void take_picture(struct picture *picture)
{
	for (int i = 0; i < nr_vms; i++) {
		_cleanup_free_ char *name = host_text("vm%d", i + 1);
		struct dfw_vport_config *config = &picture->configs[i];
		uint32_t bank;

		CHECK(vport_read_config(host->instance, name, config, &bank) == 0);
		/* The same rules may be stored at another index. */
		memset(config->ruleset, 0, sizeof(config->ruleset));
		for (int to = 0; to < TAPS; to++)
			for (uint16_t k = 0; k < SERVICES; k++)
				picture->reaches[i][to][k] = reaches(i + 1, to + 1, 7000 + k);
	}
}

static void check_against_restart(void)
{
	static struct picture before, after;

	take_picture(&before);
	dfwd_end(SIGKILL);
	CHECK(dfwd_start());
	take_picture(&after);
	CHECK(memcmp(before.configs, after.configs, sizeof(after.configs)) == 0);
	CHECK(memcmp(before.reaches, after.reaches, sizeof(after.reaches)) == 0);
}

/* Only the long way replaces vports.json. */
static enum way add(const char *fields)
{
	_cleanup_free_ char *path = host_text("/var/lib/dfw/%s/vports.json", host->instance);
	_cleanup_json_ json_t *file = NULL;
	json_t *vport = host_vport(++nr_vms);
	struct stat before = {}, after = {};

	stat(path, &before);
	CHECK(json_object_update_new(vport, json_loads(fields, 0, NULL)) == 0);
	if (!CHECK(host_asks("vport-add", vport)))
		printf("# %s\n", host->said);
	stat(path, &after);
	/* Previous versions read the file in this way. */
	file = json_load_file(path, 0, NULL);
	CHECK(json_array_size(json_object_get(file, "vports")) == nr_vms);
	return before.st_ino == after.st_ino ? SHORT : LONG;
}

/* Whether a new vport is refused because VM 1 has this field. */
static bool conflicts(const char *field)
{
	json_t *vport = host_vport(200);

	json_object_update_new(vport, json_loads(field, 0, NULL));
	if (!host_asks("vport-add", vport))
		return CHECK(strstr(host->said, "vport vm1 "));
	CHECK(host_asks("vport-del", json_pack("{s:s}", "name", "vm200")));
	return false;
}

static void check_conflict_moves(const char *from, const char *to)
{
	json_t *change = json_loads(to, 0, NULL);

	CHECK(conflicts(from) && !conflicts(to));
	json_object_set_new(change, "name", json_string("vm1"));
	CHECK(host_asks("vport-set", change));
	CHECK(!conflicts(from) && conflicts(to));
}

int main(void)
{
	host_begin();
	TEST("a list that has become empty takes a vport in place")
	{
		CHECK(dfwd_start() && applies(POLICY));
		CHECK(add("{}") == LONG);
		CHECK(host_asks("vport-del", json_pack("{s:s}", "name", "vm1")));
		nr_vms--;
		CHECK(add("{}") == SHORT);
	}
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
		TEST(cases[i].name)
		{
			CHECK(add(cases[i].fields) == cases[i].way);
			check_against_restart();
		}
	TEST("a file without blank sectors is rewritten, and that is rare")
	{
		int rewritten = 0;

		while (nr_vms < MAX_VMS)
			rewritten += add("{\"tags\": {\"role\": \"web\"}}") == LONG;
		CHECK(rewritten >= 1 && rewritten <= 3);
		CHECK(reaches(MAX_VMS, 2, 7000) && !reaches(MAX_VMS, 2, 7001));
		check_against_restart();
	}
	TEST("conflicts follow a vport's address, MAC and device")
	{
		check_conflict_moves("{\"ips\": [\"10.77.0.1\"]}", "{\"ips\": [\"10.78.0.1\"]}");
		check_conflict_moves("{\"macs\": [\"02:00:00:00:77:01\"]}",
				     "{\"macs\": [\"02:00:00:00:78:01\"]}");
		check_conflict_moves("{\"dev\": \"tap1\"}", "{\"dev\": \"other\"}");
	}
	return host_end();
}
