// SPDX-License-Identifier: GPL-2.0
/*
 * A VM talks while it migrates or fails over, and while dfwd restarts or crashes, in a random
 * order. The flow history and the report must count each flow and each byte that has passed, once.
 * No exporter runs; records/ipfix_moves.sh has those, and the real kernel.
 *
 * Usage: world_sums [SEED]. It prints its steps.
 */
#define PER_PROCESS thread_local
#include "ops/flows/flow_log_records.h"
#include "ops/report/report.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"
#include "selftests/support/world/world.h"

#define PEER	    20
#define DISCARD	    9
#define MANY_FLOWS  14000
#define TCP_HEADERS 40
#define UDP_HEADERS 28

static struct arena arena;

/* The model: what has passed for each service. */
static struct served_port {
	uint16_t port;
	bool is_udp;
	uint64_t flows, bytes;
	bool is_open;
	struct conversation latest;
} services[] = {{.port = 8001}, {.port = 8002}, {.port = 8003}, {.port = 8004, .is_udp = true}};

#define EACH_SERVICE(one) \
	for (struct served_port *one = services; one < services + ARRAY_SIZE(services); one++)

static void pass_ms(uint32_t ms)
{
	poll(NULL, 0, (int)ms);
}

/* ---- Traffic --------------------------------------------------------------------------------- */

static void send_packet(struct served_port *service, bool to_vm, uint8_t flags, uint16_t bytes)
{
	on(home);
	if (service->is_udp) {
		CHECK(datagram(&service->latest, to_vm, bytes));
		service->bytes += UDP_HEADERS + bytes;
	} else {
		CHECK(segment(&service->latest, to_vm, flags, bytes));
		service->bytes += TCP_HEADERS + bytes;
	}
}

static void open_flow(struct served_port *service)
{
	service->latest = (struct conversation){.vm = VM, .peer = PEER, .vm_port = service->port};
	send_packet(service, true, TH_SYN, 0);
	send_packet(service, false, TH_SYN | TH_ACK, 0);
	send_packet(service, true, TH_ACK, 0);
	service->flows++;
	service->is_open = true;
}

static void close_flow(struct served_port *service)
{
	send_packet(service, true, TH_FIN | TH_ACK, 0);
	send_packet(service, false, TH_FIN | TH_ACK, 0);
	send_packet(service, true, TH_ACK, 0);
	service->is_open = false;
}

static void exchange_data(struct served_port *service)
{
	send_packet(service, true, TH_ACK, (uint16_t)(1 + world_below(400)));
	send_packet(service, false, TH_ACK, (uint16_t)(1 + world_below(400)));
}

static void exchange_on_open_flows(void)
{
	EACH_SERVICE (service) {
		if (service->is_open)
			exchange_data(service);
	}
}

static void talk(void)
{
	EACH_SERVICE (service) {
		if (!service->is_open)
			open_flow(service);
		else if (world_below(4) == 0)
			close_flow(service);
		else
			exchange_data(service);
	}
}

/* ---- Steps ----------------------------------------------------------------------------------- */

/* A crash with unwritten records counts as one lost event, unless the next one comes too soon. */
static unsigned int unwritten_crashes[HOSTS];

static void start_dfwd_again(void)
{
	if (access("/run/dfw/t/flows.unwritten", F_OK) == 0)
		unwritten_crashes[host - hosts]++;
	CHECK(dfwd_start());
}

static void plug_in_at_next_host(void)
{
	home = (home + 1) % HOSTS;
	on(home);
	host->taps[VM] = kernel_add_device("tap1");
}

/* A vport that awaits its VM opens when that sends. */
static void vm_speaks(void)
{
	datagram(&(struct conversation){.vm = VM, .peer = PEER, .peer_port = DISCARD}, false, 1);
}

static void migrate(void)
{
	CHECK(say(until(ready_to_leave)));
	talk();
	pass_ms(world_below(3000));
	talk();
	CHECK(say(finish_move()));
}

static bool is_attached(void)
{
	on(home);
	return dfwctl("-j vport show vm1") == 0 &&
	       json_is_true(
		       json_object_get(arena_take_json(&arena, json_within(printed)), "attached"));
}

static void move_device(void)
{
	CHECK(say(until(ready_to_leave)));
	talk();
	CHECK(say(until(starts_to_leave)));
	unplug();
	plug_in_at_next_host();
	CHECK(until(is_attached));
}

static void migrate_with_late_activation(void)
{
	move_device();
	vm_speaks();
	talk();
	pass_ms(world_below(5000));
	talk();
	CHECK(say(until(arrives)));
}

/* A replica lacks young flows, and its counts of the others are behind. */
static void fail_over(void)
{
	const int former = home;

	/* A UDP flow is replicated only once it is in use after 2 s. The simulated kernel wakes no
	 * reader of changes, but a new dfwsyncd scans the flows. */
	pass_ms(3000);
	exchange_on_open_flows();
	syncd_end(former, SIGTERM);
	syncd_start(former);
	pass_ms(5000);
	exchange_on_open_flows();
	syncd_end(former, SIGKILL);
	dfwd_end(SIGKILL);
	unplug();
	host->off = true;
	pass_ms(10000);
	plug_in_at_next_host();
	CHECK(does("vport add vm1 --moved --dev tap1 --mac 02:00:00:00:77:01"));
	vm_speaks();
	CHECK(soon_shows("-j migrate status vm1", "{'role':'active'}"));
	CHECK(soon_shows("-j vport show vm1", "{'held':false}")); /* dfwd opens it a moment later */
	talk();
	on(former);
	host->off = false;
	start_dfwd_again();
	syncd_start(former);
	CHECK(until(sees_all));
	pass_ms(5000);
}

static void stop_dfwd_for_a_moment(int signal)
{
	dfwd_end(signal);
	talk();
	pass_ms(world_below(3000));
	start_dfwd_again();
}

static void restart_dfwd(void)
{
	stop_dfwd_for_a_moment(SIGTERM);
}

static void crash_dfwd(void)
{
	stop_dfwd_for_a_moment(SIGKILL);
}

static void crash_former_dfwd(void)
{
	on((home + HOSTS - 1) % HOSTS);
	dfwd_end(SIGKILL);
	start_dfwd_again();
}

static const struct step {
	const char *name;
	void (*take)(void);
} steps[] = {
	{"the VM migrates", migrate},
	{"the VM runs at its destination before the migration ends", migrate_with_late_activation},
	{"the VM fails over", fail_over},
	{"dfwd restarts", restart_dfwd},
	{"dfwd crashes", crash_dfwd},
	{"the dfwd of the VM's former host crashes", crash_former_dfwd},
};

/* Takes each step once. Nothing asks for the history meanwhile, since a query writes it. */
static void take_steps(void)
{
	struct step left[ARRAY_SIZE(steps)];

	memcpy(left, steps, sizeof(steps));
	for (uint32_t nr = ARRAY_SIZE(left); nr > 0; nr--) {
		struct step *step = &left[world_below(nr)];

		printf("# on h%d: %s\n", home, step->name);
		on(home);
		step->take();
		talk();
		pass_ms(2000 + world_below(2000));
		talk();
		*step = left[nr - 1];
	}
}

/* ---- The checks ------------------------------------------------------------------------------ */

static const char *ports_of(const struct served_port *service)
{
	return arena_printf(&arena, "%s %u", service->is_udp ? "udp" : "tcp", service->port);
}

static const char *policy_text(void)
{
	const char *policy = "default in drop\ndefault out allow\n";

	EACH_SERVICE (service)
		policy = arena_printf(&arena, "%sr%u: allow in service %s\n", policy, service->port,
				      ports_of(service));
	return policy;
}

static json_t *answer_to(const char *command)
{
	CHECK_EQ(dfwctl(command), 0);
	return arena_take_json(&arena, json_within(printed));
}

static bool is_expected_note(const char *note)
{
	for (int h = 0; h < HOSTS; h++)
		for (unsigned int nr = 1; nr <= unwritten_crashes[h]; nr++)
			if (begins_with(note, arena_printf(&arena, "host h%d: %u events ", h, nr)))
				return true;
	return strstr(note, "dfwd did not run") || strstr(note, "begins only");
}

static void check_history(void)
{
	struct flow_log_result log = {};

	CHECK_EQ(record_decode(flow_log_result, answer_to("-j flow history"), &arena, &log), 0);
	EACH_SERVICE (service) {
		uint64_t flows = 0, bytes = 0;

		list_for_each (row, &log.rows) {
			if (row->path.dport != service->port)
				continue;
			flows += row->flows;
			bytes += row->bytes;
		}
		CHECK_EQ(flows, service->flows);
		CHECK_EQ(bytes, service->bytes);
	}
	list_for_each (note, &log.coverage.notes)
		CHECK(or_show(is_expected_note(*note), *note));
}

static void check_uses_in_report(void)
{
	struct segmentation_report report = {};

	CHECK_EQ(record_decode(segmentation_report, answer_to("-j report"), &arena, &report), 0);
	EACH_SERVICE (service) {
		int64_t flows = 0;

		list_for_each (cell, &report.cells)
			list_for_each (open, &cell->services)
				if (streq(open->ports, ports_of(service)))
					flows += open->flows.value;
		CHECK_EQ(flows, service->flows);
	}
}

/* The datapath lets the VM talk at once, but its vport is arriving until dfwsyncd is back. */
static void test_crash_after_arrival(void)
{
	TEST("flows that begin before the vport is active outlast a crash just after that")
	{
		move_device();
		syncd_end(home, SIGTERM);
		vm_speaks();
		EACH_SERVICE (service)
			open_flow(service);
		pass_ms(3000);
		syncd_start(home);
		CHECK(say(until(arrives)));
		pass_ms(100);
		crash_dfwd();
		CHECK(until(sees_all));
		check_history();
	}
}

/* The events of so many copies do not fit into the datapath's ring at once. */
static void test_large_migration(void)
{
	struct served_port *crowded = &services[0];

	TEST("a large migration loses no event, and repeats no flow")
	{
		for (int i = 0; i < MANY_FLOWS; i++) {
			open_flow(crowded);
			if (i % 1000 == 0)
				pass_ms(100);
		}
		CHECK(say(move()));
		pass_ms(5000);
		talk();
		CHECK(shows("-j status", "{'events_lost':0}"));
		check_history();
	}
}

int main(void)
{
	const int nr_rounds = check_quickly() ? 2 : 20;

	replicas = HOSTS - 1;
	cluster_begin();
	TEST("the history and the report count each flow and each byte once")
	{
		CHECK(writes(POLICY_FILE, policy_text()));
		CHECK(does("policy apply --force --wait 30 " POLICY_FILE));
		for (int i = 0; i < nr_rounds && check_state.ok; i++) {
			take_steps();
			on((int)world_below(HOSTS));
			check_history();
			check_uses_in_report();
		}
	}
	test_crash_after_arrival();
	if (!check_quickly())
		test_large_migration();
	return cluster_end();
}
