// SPDX-License-Identifier: GPL-2.0
/*
 * dfwd adds, changes and removes most vports in place, in the kernel and in state.db. A start
 * compiles all vports from that file. So a restart must change no config and no verdict.
 */
#include <dfw/vport.h>

#include "selftests/support/dfwd_host.h"
#include "libdfw/pins/view_pins.h"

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

/* A change's work for all vports. */
enum way { SHORT, COMPILES };

/* VM 2 and the following ones. Each has these fields instead of those of host_vport(). */
static const struct {
	const char *name;
	enum way way;
	const char *fields;
} cases[] = {
	{"a member of a group", SHORT, "{\"tags\": {\"role\": \"web\"}}"},
	{"a vport with rules that no other has", SHORT, "{\"tags\": {\"role\": \"db\"}}"},
	{"the second one with these rules", SHORT, "{\"tags\": {\"role\": \"db\"}}"},
	{"a profile, VLANs, IPv6 and a share group", SHORT,
	 "{\"profile\": \"loose\", \"vlans\": [5], \"ips\": [\"fd77::5\"], \"share\": \"s\"}"},
	{"a prefix", SHORT, "{\"ips\": [\"10.77.0.6/31\"], \"tags\": {\"role\": \"web\"}}"},
	{"an address in that prefix, whose vport then has none", SHORT, "{}"},
	{"the first reserved address", COMPILES, "{\"ips\": [\"240.0.0.8\"]}"},
	{"a vport beside a reserved address", SHORT, "{}"},
	{"long tags", SHORT, "{\"tags\": {\"a\": \"" LONG_TEXT "\", \"b\": \"" LONG_TEXT "\"}}"},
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
	/* A real kernel would finish a BPF program that dfwd has started. */
	kernel_lock();
	dfwd_end(SIGKILL);
	kernel_unlock();
	CHECK(dfwd_start());
	take_picture(&after);
	CHECK(memcmp(before.configs, after.configs, sizeof(after.configs)) == 0);
	CHECK(memcmp(before.reaches, after.reaches, sizeof(after.reaches)) == 0);
}

/* The calls of the last change() that changed the kernel or the disk. */
static int64_t calls;

static json_int_t compilations(void)
{
	_cleanup_json_ json_t *reply = host_request("dfwd-status", NULL);

	return json_number(json_object_get(reply, "result"), "changes_staged");
}

/* Takes `arguments`, and adds `fields` to them. */
static unsigned int change(const char *command, json_t *arguments, const char *fields)
{
	_cleanup_free_ char *path = host_text("/var/lib/dfw/%s/state.db", host->instance);
	const json_int_t compiled = compilations();

	CHECK(json_object_update_new(arguments, json_loads(fields, 0, NULL)) == 0);
	*host->calls_left = INT32_MAX;
	if (!CHECK(host_asks(command, arguments)))
		printf("# %s\n", host->said);
	calls = INT32_MAX - __atomic_exchange_n(host->calls_left, 0, __ATOMIC_SEQ_CST);
	CHECK(atoi(host_sql(path, "SELECT count(*) FROM vports")) == nr_vms);
	return compilations() == compiled ? SHORT : COMPILES;
}

static unsigned int add(const char *fields)
{
	_cleanup_free_ char *device = host_text("tap%d", ++nr_vms);

	/* Without a device, the VM would leave its groups after a second. */
	if (!if_nametoindex(device))
		CHECK(kernel_add_device(device));
	return change("vport-add", host_vport(nr_vms), fields);
}

static unsigned int set(int vm, const char *fields)
{
	return change("vport-set", json_pack("{s:o}", "name", json_sprintf("vm%d", vm)), fields);
}

static unsigned int del_last(void)
{
	return change("vport-del", json_pack("{s:o}", "name", json_sprintf("vm%d", nr_vms--)),
		      "{}");
}

/* Adds up each change's least calls in several rounds, since dfwd's ticks add some. */
static int64_t calls_of_changes(void)
{
	int64_t deleting = INT64_MAX, adding = INT64_MAX, setting = INT64_MAX;

	for (int round = 0; round < 8; round++) {
		CHECK(del_last() == SHORT);
		deleting = MIN(deleting, calls);
		CHECK(add("{\"tags\": {\"role\": \"web\"}}") == SHORT);
		adding = MIN(adding, calls);
		CHECK(set(nr_vms, "{\"tags\": {\"role\": \"db\"}}") == SHORT);
		setting = MIN(setting, calls);
	}
	return deleting + adding + setting;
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
	json_object_set_new(change, "force", json_pack("[s]", "running-vm"));
	CHECK(host_asks("vport-set", change));
	CHECK(!conflicts(from) && conflicts(to));
}

int main(void)
{
	int64_t few = 0;

	host_begin();
	TEST("a list that has become empty takes a vport in place")
	{
		CHECK(dfwd_start() && applies(POLICY));
		CHECK(add("{}") == COMPILES);
		CHECK(del_last() == SHORT);
		CHECK(add("{}") == SHORT);
	}
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
		TEST(cases[i].name)
		{
			CHECK(add(cases[i].fields) == cases[i].way);
			check_against_restart();
		}
	TEST("a vport changes its groups, rules and address, and goes")
	{
		CHECK(set(1, "{\"tags\": {\"role\": \"web\"}}") == SHORT && reaches(1, 2, 7000));
		CHECK(set(2, "{\"tags\": {\"role\": \"db\"}}") == SHORT && reaches(1, 2, 7002));
		CHECK(set(2, "{\"tags\": {}}") == SHORT && !reaches(1, 2, 7002));
		/* This flip must not bring back the previous rules of VM 2. */
		CHECK(set(3, "{\"tags\": {}}") == SHORT && !reaches(1, 2, 7002));
		CHECK(add("{\"tags\": {\"role\": \"web\"}}") == SHORT && reaches(nr_vms, 2, 7000));
		CHECK(del_last() == SHORT && !reaches(nr_vms + 1, 2, 7000));
		check_against_restart();
	}
	TEST("a prefix counts again when the last other vport has left it")
	{
		CHECK(!reaches(6, 2, 7000));
		CHECK(set(7, "{\"ips\": [\"10.77.1.7\"]}") == SHORT && reaches(6, 2, 7000));
		check_against_restart();
		CHECK(add("{}") == SHORT);
		few = calls_of_changes();
	}
	TEST("many vports are added in place")
	{
		while (nr_vms < MAX_VMS)
			CHECK(add("{\"tags\": {\"role\": \"web\"}}") == SHORT);
		CHECK(reaches(MAX_VMS, 2, 7000) && !reaches(MAX_VMS, 2, 7001));
		check_against_restart();
	}
	TEST("changes take as many calls beside many vports as beside few")
	{
		const int64_t many = calls_of_changes();

		printf("# %d and %d calls\n", (int)few, (int)many);
		/* The calls after an answer may be missed. A call for each vport would add more. */
		CHECK(few > 0 && many <= few + 12);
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
