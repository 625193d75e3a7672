// SPDX-License-Identifier: GPL-2.0
/*
 * A cluster at two sites: h0 and h1 are at east, h2 and h3 at west. In each round the WAN fails and
 * hosts hang and reboot, while operators on both sides make changes. Then a host or a site is lost,
 * and replaced. These must hold:
 *
 *   - Each second, no VM is open, and its connection goes on unless its host has lost power.
 *   - Each side takes changes while the WAN is down.
 *   - After the faults, and after a loss, every host has every change, and the audit log has it.
 *   - Flows are copied within their site.
 *
 *	world_sites [SEED [ROUNDS]]
 *
 * Without a seed, the written cases run too.
 */
#define PER_PROCESS thread_local
#define HOSTS	    4
#include "common/encoding/record.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"
#include "selftests/support/world/world.h"

#define text(...)    arena_printf(&arena, __VA_ARGS__)
#define EACH_HOST(h) for (int h = 0; h < HOSTS; h++)
#define EACH_VM(vm)  for (int vm = 0; vm < HOSTS; vm++)
#define BACKUP	     "/etc/dfw/backup"

constexpr int DEAD_S = 20;
constexpr int SETTLES_S = 60;
constexpr int STEPS = 10;
constexpr uint16_t OPEN = 7000;
constexpr uint16_t FROM_WEB = 7001;
constexpr uint16_t FIRST_DENIED = 7100;
constexpr int FIRST_BLOCKED = 100;
constexpr int CHANGES_MAX = 100;

static const char policy[] = "default in drop\ndefault out allow\n"
			     "open: allow in service tcp 7000, tcp 7100-7199\n"
			     "web: allow in from tag app=web service tcp 7001\n"
			     "no-guests: drop in from tag app=guest service tcp 7002\n"
			     "lan: allow in from 10.77.0.0/24 service tcp 7002\n";

/* Each VM belongs on the host of its number, and runs elsewhere while that is replaced. */
static struct {
	int host;
	uint32_t device; /* 0: it does not run */
	bool is_web, is_quarantined;
	bool is_connected;
	struct tcp_fields connection;
} vms[HOSTS];

static struct arena arena;
static unsigned int seed = 1;
static bool wan_is_down;
static bool hangs[HOSTS];
static int ca_host;
static int nr_blocks, nr_denials, nr_tickets;
static struct string_list audited; /* a word of each change */
static struct string_list story;

static int pick(int below)
{
	return rand_r(&seed) % below;
}

static void tell(const char *step)
{
	*list_push(&arena, &story) = step;
}

static const char *site_of(int h)
{
	return h < 2 ? "east" : "west";
}

static int operator_at(int h)
{
	return h & ~1;
}

static int operator_across(int h)
{
	return operator_at(h) ^ 2;
}

/* ---- Traffic --------------------------------------------------------------------------------- */

static bool passes(int vm, int peer, bool to_vm, struct tcp_fields tcp)
{
	const struct side own = host_side(vm + 1), other = host_side(peer);
	struct frame frame = to_vm ? frame_ip(&other, &own, false, IPPROTO_TCP)
				   : frame_ip(&own, &other, false, IPPROTO_TCP);

	frame_tcp(&frame, &tcp);
	frame_done(&frame);
	on(vms[vm].host);
	return device_passes(vms[vm].device, to_vm, &frame);
}

static bool admits(int vm, int peer, int port)
{
	return passes(vm, peer, true, new_syn((uint16_t)port));
}

/* Opens the VM's connection if it has none, and sends on it. */
static bool talks(int vm)
{
	struct tcp_fields *in = &vms[vm].connection;

	if (!vms[vm].is_connected) {
		*in = new_syn(OPEN);
		if (!passes(vm, 0, true, *in) ||
		    !passes(vm, 0, false,
			    (struct tcp_fields){.source = OPEN,
						.destination = in->source,
						.seq = 1,
						.ack = 2,
						.flags = TH_SYN | TH_ACK,
						.window = 60000}))
			return false;
		in->seq = in->ack = 2;
		in->flags = TH_ACK;
		vms[vm].is_connected = true;
	}
	return passes(vm, 0, true, *in);
}

static void live(int seconds)
{
	for (int i = 0; i < seconds && check_state.ok; i++) {
		poll(nullptr, 0, 1000);
		EACH_VM (vm) {
			const bool was_connected = vms[vm].is_connected;

			if (!vms[vm].device)
				continue;
			CHECK(!admits(vm, 0, FORBIDDEN));
			if (vms[vm].is_quarantined)
				CHECK(!admits(vm, 0, OPEN));
			else if (!talks(vm) && !CHECK(!was_connected))
				printf("# vm%d has lost its connection\n", vm);
		}
	}
}

static bool within(int seconds, bool (*holds)(void))
{
	for (int i = 0; i < seconds && check_state.ok; i += 3) {
		if (holds())
			return true;
		live(3);
	}
	return or_show(false, said);
}

/* ---- Hosts and VMs --------------------------------------------------------------------------- */

static int number_of_host(const char *folder)
{
	int h = 0;

	while (!streq(hosts[h].folder, folder))
		h++;
	return h;
}

static bool parts(const char *one, const char *other)
{
	const int a = number_of_host(one), b = number_of_host(other);

	return hosts[a].off || hosts[b].off || (wan_is_down && operator_at(a) != operator_at(b));
}

static bool runs(int h, const char *command)
{
	on(h);
	return does(command);
}

static void plug(int vm, int h)
{
	on(h);
	vms[vm].host = h;
	vms[vm].device = kernel_add_device(text("vm%d", vm));
}

static bool starts(int vm, int h, const char *options)
{
	plug(vm, h);
	return runs(h, text("vport add vm%d --dev vm%d --mac 02:00:00:00:77:%02x %s", vm, vm,
			    vm + 1, options));
}

static void power_off(int h)
{
	on(h);
	host->off = true;
	syncd_end(h, SIGKILL);
	dfwd_end(SIGKILL);
	hangs[h] = false;
	EACH_VM (vm)
		if (vms[vm].host == h)
			vms[vm].device = vms[vm].is_connected = false;
}

static void power_on(int h, bool has_disk)
{
	on(h);
	CHECK(system(text("cd %s && rm -rf sys run objects state %s", host->folder,
			  has_disk ? "" : "var/lib/dfw/t")) == 0);
	host_make_kernel();
	host->off = false;
	CHECK(dfwd_start());
	syncd_start(h);
}

static bool joins_site(int h)
{
	on(ca_host);
	if (!say(ctl_to(text("%s" INVITATION_FILE, hosts[h].folder),
			host_text("cluster invite h%d%s", h,
				  h == operator_at(h) ? " --operator" : ""))))
		return false;
	return runs(h, text("cluster join " INVITATION_FILE " --address %s --site %s", address(h),
			    site_of(h)));
}

static bool carries_backup(int to)
{
	return runs(ca_host, "backup " BACKUP) &&
	       system(text("cp %s" BACKUP " %s" BACKUP, hosts[ca_host].folder, hosts[to].folder)) ==
		       0;
}

static bool keeps_standby(void)
{
	const int standby = operator_across(ca_host);

	return carries_backup(standby) && runs(standby, "restore --ca --standby " BACKUP);
}

/* ---- What must hold -------------------------------------------------------------------------- */

#define because(...) (snprintf(said, sizeof(said), __VA_ARGS__), false)

static bool has_changes(int vm)
{
	if (vms[vm].is_quarantined)
		return true;
	if (!talks(vm) || !admits(vm, FIRST_BLOCKED + nr_blocks, FIRST_DENIED + nr_denials))
		return because("vm%d is cut off", vm);
	for (int i = 0; i < nr_blocks; i++)
		if (admits(vm, FIRST_BLOCKED + i, OPEN))
			return because("vm%d lacks block %d", vm, i);
	for (int i = 0; i < nr_denials; i++)
		if (admits(vm, 0, FIRST_DENIED + i))
			return because("vm%d lacks denial %d", vm, i);
	EACH_VM (peer)
		if (peer != vm && !vms[peer].is_quarantined &&
		    admits(vm, peer + 1, FROM_WEB) != vms[peer].is_web)
			return because("vm%d mistakes the tag of vm%d", vm, peer);
	return true;
}

static bool is_settled(void)
{
	EACH_VM (vm)
		if (!has_changes(vm))
			return false;
	EACH_HOST (h) {
		on(h);
		if (host->off)
			continue;
		if (dfwctl("-j status") != 0)
			return because("the status of h%d fails", h);
		if (strstr(printed, "\"local\": true"))
			return because("only h%d knows of a quarantine", h);
	}
	return true;
}

static bool is_prepared(void)
{
	on(ca_host);
	if (dfwctl("doctor") != 0 || strstr(printed, "site-at-risk") ||
	    strstr(printed, "second-ca") || strstr(printed, "audit entries"))
		return because("doctor is not content");
	return true;
}

static bool copies_within_sites(void)
{
	EACH_HOST (h) {
		on(h);
		if (dfwctl("-j sync status") != 0)
			return because("h%d has no status", h);
		if (!has_json(printed, text("{'vports':[{'peers':[{'host':'h%d'}]}]}", h ^ 1)))
			return because("h%d copies its flows elsewhere", h);
	}
	return true;
}

/* A lost host's entries come from copies. The answer says that these may be incomplete. */
static void check_audit_log(int lost)
{
	on(ca_host);
	CHECK(fails("-j audit --since 30d", 4, text("host h%d: was a member until", lost)));
	list_for_each (word, &audited)
		if (!CHECK(strstr(printed, *word)))
			printf("# the audit log lacks %s\n", *word);
}

/* ---- Steps ----------------------------------------------------------------------------------- */

/* Makes a change, which the hosts that are away may miss for now. */
static bool changes(int h, const char *command, const char *word)
{
	int status;

	tell(text("h%d: %s", h, command));
	on(h);
	status = dfwctl(command);
	*list_push(&arena, &audited) = word;
	return CHECK(or_show(status == 0 || status == 4, command));
}

static void retag(int vm)
{
	const char *ticket = text("CHG-%03d", nr_tickets++);

	vms[vm].is_web = !vms[vm].is_web;
	changes(vms[vm].host,
		text("vport set vm%d --tag +app=%s --tag +ticket=%s --force=lost-denial", vm,
		     vms[vm].is_web ? "web" : "guest", ticket),
		ticket);
}

/* What a plain host decides about a VM that has migrated to it stays local (Q3). */
static void quarantine(int vm, int h)
{
	const char *ticket = text("INC-%03d", nr_tickets++);

	vms[vm].is_connected = false;
	vms[vm].is_quarantined = !vms[vm].is_quarantined;
	if (vms[vm].is_quarantined)
		changes(h, text("quarantine vm%d --comment %s", vm, ticket), ticket);
	else
		changes(h, text("unquarantine vm%d", vm), "quarantine");
}

static void block(int h)
{
	const char *blocked = text("10.77.0.%d", FIRST_BLOCKED + nr_blocks++);

	changes(h, text("block %s", blocked), blocked);
}

static void deny(int h)
{
	const char *name = text("no-%d", FIRST_DENIED + nr_denials);

	CHECK(runs(h, "cluster takeover"));
	changes(h, text("rule add %s: drop in service tcp %s --first", name, name + strlen("no-")),
		name);
	nr_denials++;
}

static void make_change(int h)
{
	const int kind = pick(4);

	if (hangs[h] || hangs[operator_at(h)])
		return;
	if (kind == 0)
		retag(h);
	else if (kind == 1)
		quarantine(h, operator_at(h));
	else if (kind == 2 && nr_blocks < CHANGES_MAX - 1)
		block(operator_at(h));
	else if (nr_denials < CHANGES_MAX - 1)
		deny(operator_at(h));
}

static void set_wan(bool is_down)
{
	tell(is_down ? "the WAN fails" : "the WAN returns");
	wan_is_down = is_down;
	live(DEAD_S);
}

static void set_hanging(int h, bool hang)
{
	tell(text("the dfwd of h%d %s", h, hang ? "hangs" : "goes on"));
	hangs[h] = hang;
	kill(hosts[h].dfwd, hang ? SIGSTOP : SIGCONT);
}

static void reboot(int h)
{
	tell(text("h%d reboots", h));
	power_off(h);
	live(1 + pick(DEAD_S));
	power_on(h, true);
	plug(h, h);
	live(DEAD_S);
}

static void take_step(void)
{
	const int h = pick(HOSTS), kind = pick(10);

	if (kind < 2)
		set_wan(!wan_is_down);
	else if (kind == 2)
		set_hanging(h, !hangs[h]);
	else if (kind == 3)
		reboot(h);
	else
		make_change(h);
	live(1 + pick(3));
}

static void end_faults(void)
{
	EACH_HOST (h)
		if (hangs[h])
			set_hanging(h, false);
	if (wan_is_down)
		set_wan(false);
	CHECK(within(SETTLES_S, is_settled) && within(SETTLES_S, is_prepared));
}

static void migrate_home(int vm)
{
	const int from = vms[vm].host;

	CHECK(runs(from, text("migrate prepare vm%d --to h%d --wait 20", vm, vm)));
	kernel_remove_device(vms[vm].device);
	CHECK(runs(from, text("migrate start vm%d", vm)));
	plug(vm, vm);
	CHECK(runs(vm, text("migrate activate vm%d", vm)));
}

/* The hosts from `first` to `last` are lost with their disks, and later replaced. */
static void lose(int first, int last)
{
	const char *name = first == last ? text("h%d", first) : site_of(first);

	tell(text("%s is lost", name));
	for (int h = first; h <= last; h++)
		power_off(h);
	live(DEAD_S);
	for (int vm = first; vm <= last; vm++)
		CHECK(starts(vm, vm ^ 2, "--moved"));
	live(DEAD_S);
	if (hosts[ca_host].off)
		ca_host = operator_across(ca_host);
	on(ca_host);
	CHECK(shows(text("cluster recover %s --yes", name), "revoke and forget*has recovered"));
	live(2);
	if (!vms[last].is_quarantined)
		quarantine(last, vms[last].host);
	CHECK(within(SETTLES_S, is_settled));
	check_audit_log(first);
	deny(ca_host);

	tell(text("%s is replaced", name));
	wan_is_down = false;
	for (int h = first; h <= last && check_state.ok; h++) {
		power_on(h, false);
		CHECK(joins_site(h));
		live(5);
		migrate_home(h);
	}
	CHECK(keeps_standby());
	end_faults();
}

/* The copies that a lost host has kept of earlier lost ones are gone, so only later changes are
 * sought after that. */
static void live_round(void)
{
	const int h = pick(HOSTS);

	for (int i = 0; i < STEPS && check_state.ok; i++)
		take_step();
	end_faults();
	CHECK(within(SETTLES_S, copies_within_sites));
	if (!check_state.ok)
		return;
	if (pick(3) == 0) {
		lose(h, h);
	} else {
		if (pick(2))
			set_wan(true);
		make_change(h ^ 2);
		lose(operator_at(h), operator_at(h) + 1);
	}
	audited = (struct string_list){};
}

/* ---- Written cases --------------------------------------------------------------------------- */

static void make_sites(void)
{
	EACH_HOST (h) {
		host = &hosts[h];
		host_begin();
		CHECK(dfwd_start());
		syncd_start(h);
	}
	world_parts = parts;
	poll(nullptr, 0, 1000);
	CHECK(runs(0, text("cluster init --name h0 --address %s --site east", address(0))));
	for (int h = 1; h < HOSTS; h++)
		CHECK(joins_site(h));
	on(0);
	CHECK(until(sees_all) && enforces(policy));
	EACH_VM (vm)
		CHECK(starts(vm, vm, text("--ip 10.77.0.%d --tag app=guest", vm + 1)));
	CHECK(within(SETTLES_S, is_settled) && within(SETTLES_S, copies_within_sites));
}

static bool warns(int h, const char *problem)
{
	on(h);
	dfwctl("doctor");
	return strstr(printed, problem);
}

static void test_warnings(void)
{
	TEST("doctor says whether the loss of a site could be recovered from, and its cost")
	{
		CHECK(runs(0, "token add pipeline --role operator"));
		on(3);
		CHECK(shows("doctor", "site-at-risk*outside east*recover east` needs --backup*"
				      "the tokens of pipeline*recover west` works on host h0"));
		CHECK(keeps_standby() && within(SETTLES_S, is_prepared));
		CHECK(shows("doctor", "recover east` works on host h2"));
	}
	TEST("a standby copy of a former key does not count")
	{
		CHECK(runs(0, "cluster rotate --ca"));
		live(10);
		CHECK(warns(3, "outside east"));
		CHECK(runs(0, "cluster rotate --ca --retire"));
		live(5);
		on(2);
		CHECK(fails("restore --ca --standby " BACKUP, 2, "retired"));
		CHECK(keeps_standby() && within(SETTLES_S, is_prepared));
	}
	TEST("a host at a site without an operator host, and a second CA, are warnings")
	{
		CHECK(runs(3, "cluster site north"));
		live(10);
		CHECK(warns(0, "north has no operator host"));
		CHECK(runs(3, "cluster site west") && runs(2, "restore --ca " BACKUP));
		live(10);
		CHECK(warns(1, "several hosts have the CA: h0, h2"));
		on(2);
		directory_remove("/var/lib/dfw/t/ca");
	}
	TEST("an old backup of the CA's host is a warning, until the next one")
	{
		const char *old = text("%lld\n", (long long)time(nullptr) - 8 * 86400);

		on(1);
		CHECK(writes("/var/lib/dfw/t/last-backup", old) && !warns(1, "backup-old"));
		on(0);
		CHECK(writes("/var/lib/dfw/t/last-backup", old));
		CHECK(shows("status", "backup-old"));
		live(10);
		CHECK(warns(3, "backup-old: host h0") && runs(0, "backup " BACKUP));
		CHECK(!warns(0, "backup-old"));
	}
	TEST("so is a token near its end, unless it was brief or has a successor")
	{
		CHECK(runs(0, "token add brief --role viewer --for 1h"));
		CHECK(runs(0, text("token add old --role viewer --for %dm", 14 * 24 * 60 + 1)));
		CHECK(!warns(3, "token-expires"));
		live(61);
		on(3);
		CHECK(shows("status", "token-expires*: 1"));
		CHECK(runs(0, "token add old --role viewer") && !warns(3, "token-expires"));
	}
}

static void test_recovery(void)
{
	TEST("a recovery refuses while a host is up, at the lost site, and without the CA")
	{
		on(2);
		CHECK(fails("cluster recover east --yes", 2, "not down: h0, h1"));
		CHECK(fails("cluster recover west --yes", 2, "h2 is this host"));
		CHECK(fails("cluster recover south --yes", 2, "no site or host south"));
		CHECK(shows("cluster recover east --dry-run", "take the cluster's CA*the writer"));
		CHECK(fails("cluster recover h1 --dry-run", 1, "host h0 has the CA"));
		on(3);
		CHECK(fails("cluster recover east --dry-run", 1, "host h2 has a standby copy"));
	}
	TEST("changes reach the other site's audit log after a partition and a reboot")
	{
		set_wan(true);
		for (int i = 0; i < 4; i++)
			retag(i % 2);
		reboot(1);
		end_faults();
	}
	TEST("without --yes it only shows its plan")
	{
		CHECK(carries_backup(3));
		power_off(0);
		power_off(1);
		live(DEAD_S);
		on(3);
		CHECK(fails("cluster recover east --backup " BACKUP, 2,
			    "an operator host*tokens of*pipeline*2 vports*nothing was changed"));
		CHECK(access("/var/lib/dfw/t/ca", F_OK) < 0);
	}
	TEST("a plain member recovers from a backup, and the denials of the lost VMs stay")
	{
		CHECK(shows("cluster recover east --yes --backup " BACKUP,
			    "revoke h0, h1*no-guests*has recovered"));
		ca_host = 3;
		live(5);
		CHECK(!admits(2, 1, 7002) && admits(2, 0, 7002));
		CHECK(shows("-j cluster status", "{'writer':'h3'}"));
		check_audit_log(1);
	}
	TEST("they are forgotten once that ends no denial")
	{
		CHECK(starts(0, 2, "--ip 10.77.0.1 --tag app=guest"));
		CHECK(starts(1, 3, "--ip 10.77.0.2 --tag app=guest"));
		live(10);
		on(3);
		CHECK(shows("cluster recover east --yes", "revoke and forget h0, h1"));
	}
	TEST("a new host of a lost one's name hides neither its changes nor the gap")
	{
		for (int h = 0; h < 2; h++) {
			power_on(h, false);
			CHECK(joins_site(h));
			live(5);
			migrate_home(h);
		}
		check_audit_log(1);
		CHECK(fails("audit --since 1d --operation log-host", 4, "h0 *@* log-host"));
		CHECK(does("audit --last 1") && does("audit --since 3s") && does("audit --local"));
		CHECK(keeps_standby());
		on(2);
		directory_remove("/var/lib/dfw/t/standby-ca");
		end_faults();
		audited = (struct string_list){};
	}
}

static void test_departures(void)
{
	TEST("audit names a host that has left by itself, and none that has never joined")
	{
		live(30);
		CHECK(runs(ca_host, "cluster invite spare") && does("cluster forget spare"));
		CHECK(does("audit --since 20s"));
		retag(1);
		live(2);
		CHECK(runs(1, "cluster leave --force=lost-denial"));
		live(5);
		on(ca_host);
		CHECK(fails("audit --since 20s", 4, "host h1: was a member until*CHG-"));
	}
}

int main(int argc, char **argv)
{
	const int rounds = argc > 2 ? atoi(argv[2]) : 1;

	if (argc > 1)
		seed = (unsigned int)atoi(argv[1]);
	printf("# seed %u\n", seed);
	world_is_sleepy = true;
	TEST("four hosts are at two sites, and copy their flows within them")
	{
		make_sites();
	}
	if (argc > 1) {
		TEST("the second site keeps a standby copy of the CA")
		{
			CHECK(keeps_standby());
		}
	} else {
		test_warnings();
		test_recovery();
	}
	for (int round = 1; round <= rounds && !check_state.failed; round++) {
		story = (struct string_list){};
		TEST(text("round %d loses no change", round))
		{
			live_round();
		}
	}
	if (argc == 1)
		test_departures();
	if (check_state.failed)
		list_for_each (step, &story)
			printf("# %s\n", *step);
	EACH_HOST (h) {
		if (hosts[h].off)
			syncds[h] = 0;
		else
			kill(hosts[h].dfwd, SIGCONT);
	}
	arena_free(&arena);
	return cluster_end();
}
