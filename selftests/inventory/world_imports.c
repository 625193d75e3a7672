// SPDX-License-Identifier: GPL-2.0
/*
 * Repeated imports of machines outside: on a lone host, and in a cluster whose operator hosts are
 * h0 and h1. Host N has the VM N + 1. Usage: world_imports [SEED [STEPS]]
 */
#define PER_PROCESS thread_local
#include <ctype.h>

#include "common/base/arena.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"
#include "selftests/support/classifier/random.h"
#include "selftests/support/world/world.h"

#define text(...) arena_printf(&arena, __VA_ARGS__)
#define ROWS	  "/etc/dfw/inventory"
#define IMPORT	  "vm import " ROWS " --outside"
#define SHEET	  "VM,Powerstate,Mac Address,IPv4 Address,Role,VM UUID\n"
#define NETBOX	  "ID,Name,Status,Role,IP\n"

#define RULES                                               \
	"default in drop\ndefault out allow\ntier base {\n" \
	"nas: allow in from tag role=nas service tcp 80\n"  \
	"lab: drop in from tag role=lab service tcp 83\nrest: allow in service tcp 83\n}\n"
#define NAMED_RULES                                                                                \
	RULES "tier named {\nbad: drop in from vm bad service tcp 84\nrest: allow in service tcp " \
	      "84\n}\n"

static struct arena arena;

/* What the VMs see of an address. */
enum standing { STRANGER, NAS, LAB };

static bool stands(int h, int address, enum standing wanted)
{
	on(h);
	return reaches(address, h + 1, 80) == (wanted == NAS) &&
	       reaches(address, h + 1, 83) == (wanted != LAB);
}

/* VM `number` of vSphere. Without an address it is stopped. */
static const char *sheet_row(const char *name, int number, int address, const char *role)
{
	return text("%1$s,powered%2$s,00:50:56:00:00:%3$02x,%4$s,%5$s,5014-%3$d\n", name,
		    address ? "On" : "Off", number, address ? text("10.77.0.%d", address) : "",
		    role);
}

static bool takes_sheet(const char *rows, const char *options, const char *words)
{
	return writes(ROWS, text(SHEET "%s", rows)) &&
	       shows(text(IMPORT " --tag role%s", options), words);
}

static bool takes_netbox(const char *rows, const char *words)
{
	return writes(ROWS, text(NETBOX "%s", rows)) && shows(IMPORT " --tag role --ip ip", words);
}

static void delete_machines(void)
{
	_cleanup_json_ json_t *list = does("-j machine list") ? json_within(printed) : nullptr;
	json_t *machine;
	size_t i;

	json_array_foreach (list, i, machine)
		CHECK(does(text("machine del %s --force=lost-denial", json_text(machine, "name"))));
}

/* ---- Exports --------------------------------------------------------------------------------- */

static void test_retirement(void)
{
	const char *one = sheet_row("one", 1, 41, "nas"), *two = sheet_row("two", 2, 42, "nas");
	const char *lab = sheet_row("lab", 3, 43, "lab"), *all = text("%s%s%s", one, two, lab);

	TEST("a machine that an export no longer lists keeps only its denials, and is named")
	{
		CHECK(takes_sheet(all, "", "machines outside 3") && stands(0, 42, NAS));
		CHECK(takes_sheet(text("%s%s", one, lab), " --dry-run", "retired*two") &&
		      stands(0, 42, NAS));
		CHECK(takes_sheet(text("%s%s", one, lab), "", "retired*two") && stands(0, 42, LAB));
		CHECK(dfwd_restarts() && stands(0, 42, LAB) && does("status"));
		CHECK(shows("machine list", "two*retired"));
		CHECK(shows("trace --from two --to vm1 tcp 80", "no single running VM"));
	}
	TEST("it has its rights again when it is back")
	{
		CHECK(takes_sheet(all, "", "two changed: -retired") && stands(0, 42, NAS));
		CHECK(takes_sheet(all, " -j", "{'changed':false}"));
	}
	TEST("a partial file, a plain table and another source retire nothing")
	{
		CHECK(takes_sheet(one, " --prune", "seems partial*lab, two"));
		CHECK(takes_sheet(text("%s%s", one, lab), " --partial", "machines outside 0"));
		CHECK(writes(ROWS, "name,ip\none,10.77.0.41\nlab,10.77.0.43\n") && does(IMPORT));
		CHECK(takes_sheet(sheet_row("far", 9, 49, "nas"), " --prune", "far added"));
		CHECK(takes_sheet(all, " --prune", "machines outside 0"));
		CHECK(stands(0, 42, NAS) && stands(0, 49, NAS));
	}
	TEST("--whole retires however many, and --prune deletes them with their denials")
	{
		CHECK(takes_sheet(one, " --whole", "retired*lab, two") && stands(0, 43, LAB));
		CHECK(takes_sheet(one, " --prune", "lab deleted*two deleted"));
		CHECK(stands(0, 43, STRANGER) && stands(0, 42, STRANGER) && stands(0, 49, NAS));
	}
	TEST("a VM with another's MAC and address, but a new UUID and name, waits for the operator")
	{
		const char *heir =
			text("%sheir,poweredOn,00:50:56:00:00:02,10.77.0.42,nas,5014-22\n", one);

		CHECK(takes_sheet(text("%s%s", one, two), "", "two added"));
		CHECK(takes_sheet(heir, "", "may be the retired machine two") &&
		      stands(0, 42, LAB));
		CHECK(does("machine set two --forget-source"));
		CHECK(takes_sheet(heir, "", "two renamed to heir") && stands(0, 42, NAS));
	}
	delete_machines();
	TEST("an export adopts the machines that have no source, and names those that it lacks")
	{
		CHECK(does("machine add old --ip 10.77.0.41 --mac 00:50:56:00:00:01"));
		CHECK(does("machine add gone --ip 10.77.0.48 --tag role=nas"));
		CHECK(takes_sheet(one, " --prune", "have no source*gone*old renamed to one"));
		CHECK(stands(0, 48, NAS));
	}
	delete_machines();
}

static void test_names(void)
{
	const char *bad = sheet_row("bad", 1, 41, "nas"), *good = sheet_row("good", 2, 42, "nas");

	TEST("a rule by name holds for each machine of that name")
	{
		CHECK(enforces(NAMED_RULES));
		CHECK(takes_sheet(text("%s%s%s", bad, good, sheet_row("bad", 3, 43, "nas")), "",
				  "names are taken*bad-*for bad in line 4"));
		CHECK(!reaches(41, 1, 84) && !reaches(43, 1, 84) && reaches(42, 1, 84));
	}
	TEST("a new VM gets the name of a deleted one, but nothing else of it")
	{
		CHECK(does("machine set good --tag +owner=ann"));
		CHECK(takes_sheet(text("%s%s", bad, sheet_row("good", 4, 44, "")), " --whole",
				  "good added*good renamed to good-"));
		CHECK(does("machine show good") && !strstr(printed, "ann"));
		CHECK(stands(0, 44, STRANGER) && stands(0, 42, LAB));
	}
	TEST("a rename keeps the tags that were given by hand, and ends no denial in silence")
	{
		CHECK(does("machine set good --tag +owner=bob"));
		CHECK(takes_sheet(text("%s%s", bad, sheet_row("fine", 4, 44, "")), "",
				  "renamed to fine"));
		CHECK(shows("machine show fine", "owner=bob") &&
		      fails("machine show good", 2, "no machine"));
		CHECK(writes(ROWS, text(SHEET "%s", sheet_row("sly", 1, 41, "nas"))));
		CHECK(fails(IMPORT, 2, "machine/bad*rule named/bad") && !reaches(41, 1, 84));
	}
	CHECK(enforces(RULES));
	delete_machines();
	TEST("names in other scripts keep their machines apart, also without ids")
	{
		CHECK(writes(ROWS, "name,ip,role\n会计,10.77.0.41,nas\n人事,10.77.0.42,lab\n") &&
		      does(IMPORT));
		CHECK(writes(ROWS, "name,ip,role\n人事,10.77.0.43,lab\n") && does(IMPORT));
		CHECK(stands(0, 41, NAS) && stands(0, 42, STRANGER) && stands(0, 43, LAB));
	}
	delete_machines();
}

/* Returns a VM of NSX with its interface. */
static const char *nsx_vm(const char *name, int number, const char *role)
{
	return text(
		"{\"resource_type\":\"VirtualMachine\",\"display_name\":\"%1$s\","
		"\"external_id\":\"5014-%2$d\",\"tags\":[{\"scope\":\"role\",\"tag\":\"%3$s\"}]},"
		"{\"resource_type\":\"VirtualNetworkInterface\",\"owner_vm_id\":\"5014-%2$d\","
		"\"external_id\":\"5014-%2$d-4000\","
		"\"ip_address_info\":[{\"ip_addresses\":[\"10.77.0.%2$d\"]}]},",
		name, number, role);
}

static bool takes_nsx(const char *vms, const char *words)
{
	return writes("/etc/dfw/nsx.json",
		      text("{\"results\":[%s{\"resource_type\":\"SecurityPolicy\",\"id\":\"p\","
			   "\"category\":\"Application\",\"rules\":[{\"id\":\"r\",\"action\":"
			   "\"DROP\"}]}]}",
			   vms)) &&
	       does("import nsx /etc/dfw/nsx.json -o /etc/dfw/site.dfw --inventory " ROWS) &&
	       shows(IMPORT, words);
}

static void test_nsx(void)
{
	const char *first = nsx_vm("web", 41, "nas");

	TEST("NSX's inventory has each VM of one name, and follows renames and deletions")
	{
		CHECK(takes_nsx(
			text("%s%s%s", first, nsx_vm("web", 42, "lab"), nsx_vm("db", 43, "nas")),
			"machines outside 3"));
		CHECK(stands(0, 41, NAS) && stands(0, 42, LAB) && stands(0, 43, NAS));
		CHECK(takes_nsx(text("%s%s", first, nsx_vm("test", 42, "lab")),
				"retired*db*renamed to test"));
		CHECK(stands(0, 41, NAS) && stands(0, 42, LAB) && stands(0, 43, LAB));
	}
	TEST("RVTools finds NSX's machines by their UUIDs, and retires none of them")
	{
		CHECK(takes_sheet(sheet_row("www", 41, 41, "nas"), " --whole",
				  "web changed*outside 1"));
	}
	delete_machines();
}

static void test_conflicts(void)
{
	TEST("an address of two machines keeps its rights only if no rule tells them apart")
	{
		CHECK(takes_sheet(
			text("%s%s", sheet_row("a", 1, 41, "nas"), sheet_row("b", 2, 41, "nas")),
			"", "a shares 10.77.0.41 with machine b"));
		CHECK(stands(0, 41, NAS) && does("status"));
		CHECK(enforces(RULES "tier named { drop in from vm b service tcp 84 }\n"));
		CHECK(stands(0, 41, LAB) && does("status"));
		CHECK(shows("machine list", "conflict: what it shares*10.77.0.41"));
		CHECK(enforces(RULES) && stands(0, 41, NAS));
	}
	TEST("a row goes without a vport's address, and costs no other row")
	{
		CHECK(takes_sheet(
			text("%s%s", sheet_row("c", 3, 1, "lab"), sheet_row("d", 4, 44, "nas")), "",
			"inventory:2: machine c: address 10.77.0.1 belongs to vport vm1"));
		CHECK(stands(0, 44, NAS) && does("status"));
	}
	TEST("a refusal lists every conflict")
	{
		CHECK(fails("machine add x --ip 10.77.0.1 --ip 10.77.0.44", 2,
			    "10.77.0.1 belongs to vport vm1*10.77.0.44 belongs to machine d"));
		CHECK(writes(ROWS, "name,ip\nx,224.0.0.1\ny,127.0.0.1\n"));
		CHECK(fails(IMPORT, 2, "inventory:2:*224.0.0.1*inventory:3:*127.0.0.1"));
	}
	delete_machines();
}

/* ---- NetBox ---------------------------------------------------------------------------------- */

static bool adds_guest(const char *name, int number, const char *options)
{
	kernel_add_device(name);
	return does(text("vport add %1$s --dev %1$s --mac 02:00:00:00:77:%2$02x %3$s", name, number,
			 options));
}

static void test_netbox(void)
{
	const char *rows =
		"1,vm1,Active,web,\n2,early,Active,lab,10.77.0.42/24\n3,planned,Planned,nas,\n"
		"4,box,Active,nas,10.77.0.44/24\n";

	TEST("a VM that was in the inventory first has its tags and its address when it appears")
	{
		CHECK(takes_netbox(rows, "machines outside 3"));
		CHECK(adds_guest("early", 42, "--ip 10.77.0.42") && stands(0, 42, LAB));
		CHECK(adds_guest("planned", 43, "--ip 10.77.0.43") && stands(0, 43, NAS));
		CHECK(does("status"));
	}
	TEST("a VM with a machine's name and another address is not that machine")
	{
		CHECK(adds_guest("box", 45, "--ip 10.77.0.45") && stands(0, 45, STRANGER));
		CHECK(stands(0, 44, NAS) && does("vport del box"));
	}
	TEST("the next import makes the tags the VM's own, and later ones change them")
	{
		CHECK(takes_netbox(rows, "early deleted*planned deleted"));
		CHECK(soon_shows("vm show early", "tags.role lab operator") && stands(0, 42, LAB));
		CHECK(takes_netbox("3,planned,Active,lab,\n", "VM planned changed") &&
		      stands(0, 43, LAB));
	}
	TEST("a VM without a vport costs no other row, and keeps its record")
	{
		CHECK(does("vport del early"));
		CHECK(writes(ROWS, "name,role\nearly,lab\nplanned,lab\n"));
		CHECK(shows("vm import " ROWS, "no vport*early*rows: 2") &&
		      !strstr(printed, "forget"));
	}
	TEST("NetBox's id makes a rename a rename, and an address tells VMs of one name apart")
	{
		CHECK(takes_netbox("4,crate,Active,nas,10.77.0.44\n", "box renamed to crate"));
		CHECK(takes_netbox("4,crate,Active,nas,10.77.0.44\n5,vm1,Active,nas,10.77.0.46\n"
				   "1,vm1,Active,db,10.77.0.1\n",
				   "VM vm1 changed: -role=web +role=db*vm1 added"));
		CHECK(stands(0, 46, NAS));
	}
	TEST("a row finds a VM of another name by its UUID")
	{
		const char *uuid = "5d1b7c02-3f41-4c6e-9a57-000000000049";

		CHECK(adds_guest("domain", 49, text("--ip 10.77.0.49 --vm-id libvirt/%s", uuid)));
		CHECK(writes(ROWS, text("name,uuid,role\nrenamed,%s,nas\n", uuid)));
		CHECK(shows("vm import " ROWS " --tag role", "VM domain changed") &&
		      stands(0, 49, NAS));
		CHECK(does("vport del domain"));
	}
	CHECK(does("vport del planned"));
	delete_machines();
}

/* ---- Two clusters ---------------------------------------------------------------------------- */

/* Host 1 is a cluster of its own so far. */
static bool takes_list_of_neighbour(const char *words)
{
	const char *list;

	on(1);
	list = does("-j vport list") ? arena_strdup(&arena, printed) : "";
	on(0);
	return writes(ROWS, list) && shows("vm import " ROWS, words);
}

static void test_clusters(void)
{
	TEST("the cluster's own list of vports makes no machine")
	{
		CHECK(does("-j vport list") && writes(ROWS, arena_strdup(&arena, printed)));
		CHECK(shows("vm import " ROWS, "machines outside 0"));
	}
	TEST("another cluster's list of vports needs no option, and brings tags and quarantines")
	{
		on(1);
		CHECK(adds_guest("store", 47, "--ip 10.77.0.47 --tag role=nas"));
		CHECK(takes_list_of_neighbour("store added*vm2 added") && stands(0, 47, NAS));
		on(1);
		CHECK(does("quarantine store"));
		CHECK(takes_list_of_neighbour("store changed: +quarantined") && stands(0, 47, LAB));
	}
	TEST("its replica starts in quarantine, until the list says otherwise")
	{
		const struct frame frame = tcp_frame(47, false, new_syn(7000));

		CHECK(does("wave add recovery store") &&
		      adds_guest("store", 47, "--ip 10.77.0.47"));
		CHECK(!device_passes(if_nametoindex("store"), false, &frame));
		CHECK(fails("status", 1, "as in the cluster that it comes from"));
		on(1);
		CHECK(does("unquarantine store") && takes_list_of_neighbour("-quarantined"));
		CHECK(device_passes(if_nametoindex("store"), false, &frame) && stands(0, 47, NAS));
	}
	TEST("a VM that has moved in keeps its rights when its original is deleted")
	{
		on(1);
		CHECK(does("vport del store") && takes_list_of_neighbour("+retired"));
		CHECK(shows(IMPORT " --prune", "machines outside 0") && stands(0, 47, NAS));
		CHECK(does("vport del store") && stands(0, 47, LAB));
	}
	delete_machines();
}

/* ---- Random imports -------------------------------------------------------------------------- */

constexpr int SOURCES = 2;
constexpr int FIRST_ADDRESS = 64;
constexpr int ADDRESSES = 10;
constexpr int VMS_MAX = 250;

static const char *const names[] = {"web", "db", "app", "mail", "dns", "сайт", "база"};
static const char *const roles[] = {[STRANGER] = "other", [NAS] = "nas", [LAB] = "lab"};

struct description {
	int name, address;
	enum standing role;
};

/* A VM of vSphere, and its machine. The first VM of each source is never deleted. */
static struct model_vm {
	int source;
	bool exists, runs;
	struct description now, imported;
	enum { UNKNOWN, ACTIVE, RETIRED } machine;
} vms[VMS_MAX];
static int nr_vms;

static void create_vm(int source)
{
	if (nr_vms == VMS_MAX)
		return;
	vms[nr_vms++] = (struct model_vm){source, .exists = true, .runs = true,
					  .now = {(int)below(ARRAY_SIZE(names)),
						  FIRST_ADDRESS + (int)below(ADDRESSES),
						  below(ARRAY_SIZE(roles))}};
}

static void change_estate(int source)
{
	size_t nr_existing = 0;

	for (int n = 0; n < nr_vms; n++) {
		struct model_vm *vm = &vms[n];

		if (vm->source != source || !vm->exists)
			continue;
		nr_existing++;
		if (one_in(4))
			vm->now.name = (int)below(ARRAY_SIZE(names));
		if (one_in(6))
			vm->now.address = FIRST_ADDRESS + (int)below(ADDRESSES);
		if (one_in(6))
			vm->runs = !vm->runs;
		if (one_in(6) && vm->now.role != LAB)
			vm->now.role = below(ARRAY_SIZE(roles));
		if (one_in(5) && n >= SOURCES)
			vm->exists = false;
	}
	if (nr_existing < 3 + below(4))
		create_vm(source);
}

static bool runs_with(const bool *is_listed, int address)
{
	for (int n = 0; n < nr_vms; n++)
		if (is_listed[n] && vms[n].runs && vms[n].now.address == address)
			return true;
	return false;
}

static const char *list_vms(const bool *is_listed)
{
	const char *rows = "";

	for (int n = 0; n < nr_vms; n++) {
		struct model_vm *vm = &vms[n];
		const int kept =
			runs_with(is_listed, vm->imported.address) ? 0 : vm->imported.address;
		const char *row = sheet_row(names[vm->now.name], n, vm->runs ? vm->now.address : 0,
					    roles[vm->now.role]);

		if (!is_listed[n])
			continue;
		rows = one_in(2) ? text("%s%s", rows, row) : text("%s%s", row, rows);
		vm->machine = ACTIVE;
		vm->imported = vm->now;
		if (!vm->runs)
			vm->imported.address = kept;
	}
	return rows;
}

static void import_whole(int source)
{
	const bool prunes = one_in(4);
	bool is_listed[VMS_MAX] = {};
	int surplus = 0; /* of the known machines that it lists over those that it lacks */

	for (int n = 0; n < nr_vms; n++) {
		struct model_vm *vm = &vms[n];

		if (vm->source != source)
			continue;
		is_listed[n] = vm->exists;
		if (vm->machine == ACTIVE)
			surplus += vm->exists ? 1 : -1;
		if (!vm->exists && vm->machine != UNKNOWN)
			vm->machine = prunes ? UNKNOWN : RETIRED;
	}
	CHECK(takes_sheet(list_vms(is_listed),
			  text("%s%s", prunes ? " --prune" : "", surplus < 0 ? " --whole" : ""),
			  ""));
}

/* One row is plainly partial if the source has three machines. */
static void import_one(int source)
{
	bool is_listed[VMS_MAX] = {};
	int nr_active = 0, chosen = source;

	for (int n = 0; n < nr_vms; n++) {
		if (vms[n].source != source || vms[n].machine != ACTIVE)
			continue;
		nr_active++;
		if (vms[n].exists && one_in(2))
			chosen = n;
	}
	is_listed[chosen] = true;
	CHECK(takes_sheet(list_vms(is_listed), nr_active < 3 ? " --partial" : "", ""));
}

/* An address that nobody has for certain stands like one of the lab. */
static enum standing standing_of(int address)
{
	const struct model_vm *holder = nullptr;
	enum standing without_holder = STRANGER;

	for (const struct model_vm *vm = vms; vm < vms + nr_vms; vm++) {
		if (vm->machine == UNKNOWN || vm->imported.address != address)
			continue;
		if (vm->machine == RETIRED)
			without_holder = LAB;
		else if (holder && holder->imported.role != vm->imported.role)
			return LAB;
		else
			holder = vm;
	}
	return holder ? holder->imported.role : without_holder;
}

static bool lists_machines_of_model(void)
{
	_cleanup_json_ json_t *list = does("-j machine list") ? json_within(printed) : nullptr;
	size_t nr_wanted = 0, i;
	json_t *machine;

	for (int n = 0; n < nr_vms; n++)
		if (vms[n].machine != UNKNOWN)
			nr_wanted++;
	json_array_foreach (list, i, machine) {
		const json_t *imported = json_object_get(machine, "imported");
		const struct model_vm *vm =
			&vms[strtol(json_text(imported, "uuid") + strlen("5014-"), nullptr, 10)];
		const char *name = names[vm->imported.name];

		if (vm->machine != (json_object_get(imported, "retired") ? RETIRED : ACTIVE) ||
		    !streq(json_text_or(imported, "vm", json_text(machine, "name")),
			   isascii(name[0]) ? name : "________"))
			return false;
	}
	return json_array_size(list) == nr_wanted;
}

static bool follows_model(int nr_hosts)
{
	for (int h = 0; h < nr_hosts; h++)
		for (int address = FIRST_ADDRESS; address < FIRST_ADDRESS + ADDRESSES; address++)
			if (!stands(h, address, standing_of(address)))
				return or_show(false, text("10.77.0.%d on h%d", address, h));
	return or_show(lists_machines_of_model(), "machine list") && does("status");
}

static void run_at_random(int nr_hosts, int steps)
{
	for (int i = 0; i < steps; i++) {
		const int source = (int)below(SOURCES);

		on((int)below((uint32_t)MIN(nr_hosts, operators)));
		change_estate(source);
		if (one_in(4))
			import_one(source);
		else
			import_whole(source);
		if (one_in(20)) {
			CHECK(dfwd_restarts());
			poll(NULL, 0, 5000);
		}
		if (!CHECK(follows_model(nr_hosts)))
			return;
	}
}

int main(int argc, char **argv)
{
	const int steps = argc > 2 ? (int)strtol(argv[2], nullptr, 10) : 60;

	random_state = argc > 1 ? strtoull(argv[1], nullptr, 10) : 1;
	printf("# seed %llu\n", (unsigned long long)random_state);
	world_is_sleepy = true;
	operators = 2;
	TEST("three lone hosts have a VM each")
	{
		for (int h = 0; h < HOSTS; h++) {
			host = &hosts[h];
			host_begin();
			CHECK(dfwd_start());
			syncd_start(h);
			CHECK(adds_vport(h + 1, "--tag role=web") && enforces(RULES));
		}
		on(0);
	}
	test_retirement();
	test_names();
	test_nsx();
	test_conflicts();
	test_netbox();
	test_clusters();
	TEST("random imports of two sources give each address the standing of a model")
	{
		for (int source = 0; source < SOURCES; source++) {
			create_vm(source);
			import_whole(source);
		}
		run_at_random(1, steps);
	}
	TEST("likewise in a cluster, with imports on two hosts")
	{
		CHECK(say(ctl("cluster init --name h0 --address %s", address(0))));
		CHECK(say(joins(1)) && say(joins(2)));
		on(0);
		CHECK(until(sees_all));
		poll(NULL, 0, 5000);
		run_at_random(HOSTS, steps / 2);
	}
	return cluster_end();
}
