// SPDX-License-Identifier: GPL-2.0
/* Checks that a stolen member hurts its own VMs only. h0 is the operator's host and watches, h1 has
 * the victim vm2, and h2 is stolen. */

/* The simulated kernel has a struct object, too. */
#define object message_object
#include "libdfw/store/sync_db.h"
#include "sync/daemon/vports/ledger.h"
#include "sync/daemon/vports/vport_text.h"
#include "sync/sync.h"
#undef object

#include "selftests/support/dfwd_forge.h"
#include "common/base/uuid.h"

enum { ANYONE = 7000, FROM_WEB, FROM_ROOT, TO_WEB };
enum { VICTIM = 1, THIEF };

#define RULES                                                                         \
	"default in drop\ndefault out allow\nprofile learns { learn-addresses on }\n" \
	"profile watches { monitor on }\n"                                            \
	"group dfw-reserved { tag app=root }\nall: allow in service tcp 7000\n"       \
	"web: allow in from tag app=web service tcp 7001\n"                           \
	"root: allow in from tag app=root service tcp 7002\n"                         \
	"to-web: allow in to tag app=web service tcp 7003\n"
#define MOVED "vport add vm2 --dev tap2 --mac 02:00:00:00:77:02 --moved "
#define OTHER "vport add vm3 --mac 02:00:00:00:77:03 --tag app=guest "

static void plug(int number, bool in)
{
	on(number);
	if (!in)
		kernel_remove_device(host->taps[2]);
	host->taps[2] = in ? kernel_add_device("tap2") : 0;
	poll(NULL, 0, 100);
}

static bool does_on(int number, const char *command)
{
	on(number);
	return does(command);
}

static void syncd(int number, bool runs)
{
	on(number);
	if (runs)
		syncd_start(number);
	else
		syncd_end(number, SIGKILL);
}

/* Does h0 give the address the rights of that port, at each moment of some seconds? */
static bool stays(int peer, uint16_t port, bool wanted)
{
	on(0);
	for (int i = 0; i < 32; i++, poll(NULL, 0, 250))
		if (reaches(peer, VM, port) != wanted)
			return false;
	return true;
}

/* The VM sends on h1, and is never open. Returns whether the policy's packets pass in time. */
static bool vm_works(int vm, int seconds)
{
	on(VICTIM);
	for (int i = 0; i < 2 * seconds && CHECK(!reaches(20, 2, FORBIDDEN)); i++) {
		struct frame f = conversation_frame(&(struct conversation){.vm = vm, .peer = 20},
						    false, IPPROTO_UDP);

		frame_udp(&f, 4000, 4000, 8);
		frame_passes(2, false, &f);
		poll(NULL, 0, 500);
		if (vm == 2 && reaches(20, 2, ANYONE))
			return CHECK(!reaches(20, 2, FORBIDDEN));
	}
	return false;
}

static bool is_listed_on(int number)
{
	_cleanup_free_ char *list = host_text("[{},{'name':'vm2','host':'h%d'}]", number);

	on(0);
	return soon_shows("-j vport list", list);
}

/* Stops the VM, and pulls its vport. */
static bool is_pulled(const char *options)
{
	_cleanup_free_ char *command = host_text(MOVED "%s", options);

	plug(VICTIM, false);
	poll(NULL, 0, 5000);
	if (!does_on(THIEF, command) || !is_listed_on(THIEF))
		return false;
	on(VICTIM);
	return soon_shows("-j vport list --local", "[]");
}

/* The thief pulls the vport, feigns its VM, and migrates it back. */
static bool is_moved_back(const char *options)
{
	plug(THIEF, true);
	if (!is_pulled(options) || !does_on(THIEF, "migrate prepare vm2 --to h1 --wait 20") ||
	    !does("migrate start vm2"))
		return false;
	plug(THIEF, false);
	plug(VICTIM, true);
	return soon_shows("migrate activate vm2", "") && is_listed_on(VICTIM);
}

static void test_stopped_vm(void)
{
	TEST("a VM whose vport was pulled is filtered when it starts again, and has its vport back")
	{
		on(0);
		CHECK(writes(POLICY_FILE, RULES) && does("policy apply --wait 30 " POLICY_FILE));
		plug(THIEF, false);
		on(VICTIM);
		CHECK(adds_vport(2, "--tag app=web") && is_pulled(""));
		plug(VICTIM, true);
		CHECK(vm_works(2, 3) && reaches(20, 2, TO_WEB) && is_listed_on(VICTIM));
	}
	TEST("...also if the thief has deleted the vport, and dfwd has started since")
	{
		CHECK(is_pulled("") && does_on(THIEF, "vport del vm2"));
		on(VICTIM);
		dfwd_end(SIGKILL);
		plug(VICTIM, true);
		CHECK(dfwd_start() && vm_works(2, 6) && is_listed_on(VICTIM));
	}
	TEST("...and if the thief says that the VM runs there: all hosts report two copies")
	{
		plug(THIEF, true);
		CHECK(is_pulled(""));
		plug(VICTIM, true);
		CHECK(vm_works(2, 5));
		poll(NULL, 0, 10000);
		for (int i = 0; i < HOSTS; i++) {
			on(i);
			CHECK(soon_ends_with("status", 1,
					     "duplicate*vm2 runs on the hosts h2 and h1"));
		}
		plug(THIEF, false);
		CHECK(is_listed_on(VICTIM) && stays(2, FROM_WEB, true));
	}
	TEST("the vport returns with its owner's changes, but no reserved tag or monitor mode")
	{
		CHECK(is_pulled("--tag app=root"));
		plug(VICTIM, true);
		CHECK(vm_works(2, 3) && shows("-j vport show vm2", "{'tags':{'app':'web'}}"));
		CHECK(is_pulled("--tag app=root"));
		on(VICTIM);
		CHECK(shows("-j " MOVED, "{'tags':{'app':'web'}}"));
		plug(VICTIM, true);
		CHECK(vm_works(2, 3) && shows("-j vport show vm2", "{'tags':{'app':'web'}}"));
		CHECK(is_pulled("--tag app=guest --mode monitor"));
		plug(VICTIM, true);
		CHECK(vm_works(2, 3) && !reaches(20, 2, TO_WEB));
	}
	TEST("...nor does a migration back bring monitor mode, by the mode or by a profile")
	{
		CHECK(is_moved_back("--tag app=web --mode monitor"));
		CHECK(vm_works(2, 3) && reaches(20, 2, TO_WEB));
		CHECK(host_asks("vport-set", json_pack("{s:s, s:s}", "name", "vm2", "mode", "")));
		CHECK(is_moved_back("--profile watches") && vm_works(2, 3));
		CHECK(does("vport set vm2 --profile learns"));
	}
	TEST("another VM on the same device fetches no vport, and its own one replaces the old")
	{
		CHECK(is_pulled(""));
		plug(VICTIM, true);
		CHECK(!vm_works(3, 3) && is_listed_on(THIEF));
		CHECK(does_on(VICTIM, OTHER "--dev tap2 --ip 10.77.0.3"));
		CHECK(shows("-j vport list --local", "[{'name':'vm3'}]") && does("vport del vm3"));
		CHECK(soon_reaches(20, 2, FORBIDDEN, true));
	}
	TEST("a VM that has got a new vport elsewhere returns with that one")
	{
		CHECK(does(MOVED) && vm_works(2, 3) && is_pulled("") &&
		      does_on(THIEF, "vport del vm2"));
		CHECK(adds_vport(2, "--tag app=web") && is_listed_on(THIEF));
		poll(NULL, 0, 1000);
		plug(VICTIM, true);
		CHECK(vm_works(2, 3) && reaches(20, 2, TO_WEB) && is_listed_on(VICTIM));
	}
	TEST("a VM stays blocked if its vport cannot return, until an operator removes that")
	{
		CHECK(is_pulled(""));
		CHECK(does_on(THIEF, "vport del vm2"));
		poll(NULL, 0, 1000);
		CHECK(does_on(VICTIM,
			      "vport add vm3 --dev tap3 --mac 02:00:00:00:77:03 --ip 10.77.0.2"));
		plug(VICTIM, true);
		CHECK(!vm_works(2, 3) && dfwd_restarts() && !vm_works(2, 3));
		CHECK(dfwctl("status") >= 0 &&
		      or_show(has_words(printed, "blocked tap2"), "status"));
		CHECK(does("vport del vm2 --local") && soon_reaches(20, 2, FORBIDDEN, true));
		CHECK(does("vport del vm3"));
	}
}

/* The thief's programs say that it owns vm2, in this round. */
static bool claims_round(uint64_t round)
{
	struct ledger record = {.epoch = round << EPOCH_ROUND_BIT | 5 << 24 | (THIEF + 1),
				.role = VPORT_ACTIVE};
	_cleanup_json_ json_t *vport = NULL;
	struct db *db = NULL;
	int r;

	syncd(THIEF, false);
	if (!does("-j " MOVED "--tag app=guest"))
		return false;
	vport = json_within(printed);
	r = uuid_parse(json_text(vport, "uuid"), record.vport.bytes);
	if (r == 0)
		r = db_open(SYNC_DB, &sync_db_format, &db);
	if (r == 0)
		r = ledger_write(db, &record);
	db_close(&db);
	syncd(THIEF, true);
	return r == 0;
}

static void test_running_vm(void)
{
	TEST("a thief that claims a later round is reported, and the running VM keeps its rights")
	{
		on(VICTIM);
		CHECK(adds_vport(2, "--tag app=web") && is_listed_on(VICTIM));
		CHECK(soon_reaches(2, VM, FROM_WEB, true));
		on(THIEF);
		CHECK(soon_shows("vport list", "vm2 h1"));
		plug(THIEF, true);
		CHECK(claims_round(5) && stays(2, FROM_WEB, true));
		CHECK(shows("-j vport list", "[{},{'host':'h1','duplicate':'h2'}]"));
	}
	TEST("...also after the VM's host was taken for dead")
	{
		syncd(VICTIM, false);
		on(0);
		CHECK(soon_reaches(2, VM, FROM_WEB, false));
		syncd(VICTIM, true);
		on(0);
		CHECK(soon_reaches(2, VM, FROM_WEB, true) && stays(2, FROM_WEB, true));
		CHECK(does_on(THIEF, "vport del vm2") && stays(2, FROM_WEB, true));
	}
	TEST("...and if it claims the last round, which nobody can outbid, or removes the vport")
	{
		CHECK(claims_round((1 << 23) - 1) && stays(2, FROM_WEB, true));
		CHECK(does_on(THIEF, "vport del vm2") && stays(2, FROM_WEB, true));
		CHECK(does_on(VICTIM, "vport del vm2"));
	}
	TEST("a thief's standing claim does not win when the VM migrates")
	{
		const char *moved = "[{},{'host':'h0','duplicate':'h2','tags':{'app':'web'}}]";

		CHECK(adds_vport(2, "--tag app=web") && is_listed_on(VICTIM));
		on(THIEF);
		CHECK(soon_shows("-j vport list", "[{},{'name':'vm2','host':'h1'}]"));
		poll(NULL, 0, 2000); /* until its dfwd has saved that */
		CHECK(claims_round(0));
		on(0);
		CHECK(soon_shows("-j vport list", "[{},{'host':'h1','duplicate':'h2'}]"));
		CHECK(does_on(VICTIM, "migrate prepare vm2 --to h0 --wait 20"));
		plug(0, true);
		CHECK(does_on(VICTIM, "migrate start vm2") && does_on(0, "migrate activate vm2"));
		plug(VICTIM, false);
		poll(NULL, 0, 130000);
		CHECK(shows("-j vport list", moved));
		CHECK(does_on(THIEF, "vport del vm2") && does_on(0, "vport del vm2"));
		plug(0, false);
	}
	TEST("a false claim makes the vport a duplicate on the thief's host alone")
	{
		on(VICTIM);
		plug(VICTIM, true);
		CHECK(adds_vport(2, "--tag app=web") && is_listed_on(VICTIM));
		poll(NULL, 0, 2000); /* until the thief's dfwd has that, too */
		CHECK(claims_round(5) && stays(2, FROM_WEB, true));
		syncd(VICTIM, false);
		on(0);
		CHECK(soon_shows("-j vport list", "[{},{'host':'h2'}]"));
		/* The thief's dfwd forgets the other hosts' addresses. */
		syncd(THIEF, false);
		dfwd_end(SIGKILL);
		CHECK(host_sql("/var/lib/dfw/t/state.db",
			       "PRAGMA foreign_keys = ON; DELETE FROM vports WHERE remote") &&
		      dfwd_start());
		CHECK(does("vport set vm2 --local --ip 10.77.0.1"));
		syncd(THIEF, true);
		on(0);
		CHECK(soon_shows("-j vport list", "[{},{'host':'h2','duplicate_claim':true}]"));
		dfwd_end(SIGKILL); /* so the record stays */
		syncd(VICTIM, true);
		on(0);
		CHECK(soon_shows("-j vport list", "[{},{'host':'h1'}]") &&
		      !strstr(printed, "duplicate_claim"));
		CHECK(dfwd_start() && does_on(THIEF, "vport del vm2") &&
		      does_on(VICTIM, "vport del vm2"));
	}
	TEST("a thief prepares no move onto a device of the host itself")
	{
		on(VICTIM);
		kernel_add_device_of("bond0", "bond", 0);
		CHECK(does_on(THIEF, OTHER "--dev bond0"));
		poll(NULL, 0, 1000);
		CHECK(fails("migrate prepare vm3 --to h1", 1, "refused"));
		CHECK(does("vport set vm3 --dev tap3") && does("migrate prepare vm3 --to h1"));
		CHECK(does("migrate rollback vm3") && does("vport del vm3"));
		on(VICTIM);
		kernel_remove_device(host->taps[3]);
		CHECK(soon_shows("-j vport list --local", "[]"));
	}
}

/* The VM on h1 announces 10.77.0.33 for some seconds, so often that each of dfwd's questions gets
 * an answer. Returns in how many of them h0 took that for the address of a web VM. */
static int announces(int seconds)
{
	const struct side side = host_side(2), all = {{255, 255, 255, 255, 255, 255}, {}, {}};
	const uint8_t address[4] = {10, 77, 0, 33}, nobody[6] = {};
	struct frame f = frame_ethernet(&side, &all, 0x0806);
	int nr = 0;

	frame_arp(&f, 2, side.mac, address, nobody, address);
	for (int i = 0; i < seconds; i++) {
		on(VICTIM);
		for (int tenth = 0; tenth < 10; tenth++, poll(NULL, 0, 100))
			device_passes(host->taps[2], false, &f);
		on(0);
		nr += reaches(33, VM, FROM_WEB);
	}
	return nr;
}

static void test_learned(void)
{
	TEST("a running VM keeps a learned address against a plain host, as long as it uses it")
	{
		on(VICTIM);
		CHECK(adds_vport(2, "--tag app=web --profile learns") && announces(5) > 0);
		CHECK(does_on(THIEF, OTHER "--dev tap3 --ip 10.77.0.33") && announces(20) == 20);
		on(THIEF);
		CHECK(!reaches(20, 3, ANYONE) && shows("vport list", "vm3: *had 10.77.0.33 first"));
		poll(NULL, 0, 12000);
		CHECK(stays(33, FROM_WEB, false) && shows("-j cluster status", "{'conflicts':0}"));
	}
	TEST("an operator's host takes it")
	{
		CHECK(does_on(THIEF, "vport del vm3"));
		poll(NULL, 0, 20000);
		CHECK(announces(5) > 0);
		CHECK(does_on(0, OTHER "--dev tap3 --ip 10.77.0.33") && announces(5) == 0);
		CHECK(does_on(0, "vport del vm3"));
		on(VICTIM);
		CHECK(soon_shows("-j vport list", "[{},{}]"));
	}
	TEST("a host with too many duplicate vports has that mark on all of them")
	{
		syncd(1, false);
		syncd(0, false);
		CHECK(forges(0, 1,
			     json_pack("{s:s, s:s, s:{}}", "kind", "vport-duplicate", "key", "h1",
				       "content")));
		syncd(1, true);
		CHECK(soon_shows("-j vport list", "[{},{'over_quota':true}]"));
		syncd(0, true);
	}
}

static void test_lint(void)
{
	TEST("lint calls no rule useless that matters while a VM is stopped")
	{
		on(0);
		CHECK(writes(POLICY_FILE, "profile learns { learn-addresses on }\n"
					  "a: allow in from tag app=web service tcp 1\n"
					  "b: allow in from 10.77.0.2 service tcp 1\n"));
		CHECK(dfwctl("policy lint " POLICY_FILE) >= 0 &&
		      or_show(strstr(printed, "shadowed"), "lint"));
		plug(VICTIM, false);
		poll(NULL, 0, 6000);
		on(0);
		CHECK(dfwctl("policy lint " POLICY_FILE) >= 0 &&
		      or_show(!strstr(printed, "shadowed"), "lint"));
	}
}

#define BLOATED 16000 /* vports, which are more than 64 MiB of JSON */

/* Writes the thief's entry of a vport whose tags expand to 4 KB. */
static void put_bloated(struct writer *packet, const struct identity *thief, uint32_t number)
{
	_cleanup_json_ json_t *json = json_pack(
		"{s:o, s:[o], s:{}}", "name", json_sprintf("big%u", number), "macs",
		json_sprintf("02:00:00:01:%02x:%02x", number >> 8, number & 0xff), "tags");
	uint8_t value[ENTRY_VALUE_MAX], bytes[ENTRY_SIGNED_MAX], signature[ENTRY_SIGNATURE];
	struct entry_record record = {.kind = ENTRY_VPORT,
				      .id = {{0x66, (uint8_t)(number >> 8), (uint8_t)number}},
				      .version = (1ULL << 50) + number,
				      .epoch = 1ULL << EPOCH_ROUND_BIT | (THIEF + 1),
				      .value.bytes = value};
	uint8_t *begin = tlv_begin(packet, MESSAGE_ENTRIES);

	for (char key[] = "a"; key[0] < 'n'; key[0]++)
		json_object_set_new(json_object_get(json, "tags"), key, json_sprintf("%0300d", 0));
	CHECK(vport_from_json(json, value, &record.value.nr) == 0);
	signature_make(SIGNED_ENTRY, bytes, entry_signed(THIEF + 1, &record, bytes), &thief->secret,
		       signature);
	record.signature = (struct slice){signature, sizeof(signature)};
	put_entries_head(packet, &(struct entries_head){THIEF + 1, record.version - 1, false});
	put_entry_record(packet, &record);
	CHECK(tlv_end(packet, begin));
}

/* Adds such entries to the registry of h0, whose dfwsyncd must be stopped. */
static bool bloats(void)
{
	enum { MAC_BYTES = 32 }; /* the MAC is wrong, so h0 verifies the signatures */
	static uint8_t frame[WIRE_FRAME + MAC_BYTES];
	_cleanup_identity_ struct identity *thief = NULL;
	_cleanup_db_ struct db *db = NULL;

	on(THIEF);
	if (identity_load("/var/lib/dfw/t/cluster", &thief) < 0)
		return false;
	on(0);
	if (db_open(SYNC_DB, &sync_db_format, &db) < 0)
		return false;
	for (uint32_t number = 0; number < BLOATED;) {
		struct writer packet;

		packet_begin(&packet, frame, WIRE_FRAME);
		for (int i = 0; i < 100; i++)
			put_bloated(&packet, thief, number++);
		if (db_run(db, "INSERT INTO registry (frame) VALUES (?)",
			   DB_BLOB(frame, writer_used(&packet) + MAC_BYTES)) < 0)
			return false;
	}
	return sync_db_set(db, DB_WRITE, SYNC_REGISTRY_WHOLE, DB_INT(true)) == 0;
}

static void test_bloat(void)
{
	json_int_t left_out = 0;

	TEST("a thief with very large vports does not hide those of other hosts")
	{
		syncd(THIEF, false);
		syncd(0, false);
		CHECK(bloats() && does_on(VICTIM, "vport del vm2"));
		plug(VICTIM, true);
		CHECK(adds_vport(2, "--tag app=web"));
		syncd(0, true);
		CHECK(soon_reaches(2, VM, FROM_WEB, true));
		CHECK(dfwd_restarts() && reaches(2, VM, FROM_WEB) && does("-j vport list"));
		CHECK(strstr(printed, "\"vm2\"") && strstr(printed, "\"big"));
	}
	TEST("the vports that are left out are counted, and get the room that others free")
	{
		poll(NULL, 0, 30000); /* until h2 counts as dead */
		left_out = number_of("-j cluster status", "oversized_vports");
		CHECK(left_out > BLOATED / 2 && left_out < BLOATED);
		CHECK(does("vport del big0"));
		poll(NULL, 0, 2000);
		CHECK(number_of("-j cluster status", "oversized_vports") == left_out - 1);
	}
	syncd(THIEF, true);
}

int main(void)
{
	world_is_sleepy = check_quickly();
	cluster_begin();
	test_stopped_vm();
	collect();
	test_running_vm();
	test_learned();
	test_lint();
	if (!check_quickly())
		test_bloat();
	return cluster_end();
}
