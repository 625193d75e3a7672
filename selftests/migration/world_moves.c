// SPDX-License-Identifier: GPL-2.0
/*
 * A VM moves. The dfwd of its old or its new host dies at each call that changes the kernel or the
 * disk, and starts again. The VM gets only allowed packets, and its connection survives. Most calls
 * come at the end and are alike, so the steps grow unless DFW_KILL_STEP is set.
 */
#include <sys/stat.h>

#include "selftests/support/dfwd_cluster.h"

static bool holds_at_home(void)
{
	return goes_on_at_home() && has_policy() && is_closed();
}

/* `where` is 0 for the VM's old host and 1 for its new host. *died: dfwd reached that call. */
static bool dies_in_move(int where, unsigned int call, bool *died)
{
	struct host *victim = &hosts[(home + where) % HOSTS];
	bool moved;

	__atomic_store_n(victim->calls_left, call, __ATOMIC_SEQ_CST);
	moved = move();
	*died = __atomic_exchange_n(victim->calls_left, 0, __ATOMIC_SEQ_CST) <= 0;
	if (moved && until(rise) && until(holds_at_home)) {
		collect();
		return true;
	}
	printf("# killed at call %u: %s\n", call, moved ? "something is lost" : said);
	return false;
}

static bool each_call(int where)
{
	const unsigned int step =
		getenv("DFW_KILL_STEP") ? (unsigned int)atoi(getenv("DFW_KILL_STEP")) : 0;
	unsigned int call = 1, last = 0;

	for (bool died = true; died; call += step ?: 2 + call / 2) {
		if (!dies_in_move(where, call, &died))
			return false;
		last = call;
	}
	printf("# a move: less than %u calls\n", last);
	return true;
}

static bool is_safe(void)
{
	_cleanup_json_ json_t *status = NULL;

	on(home);
	if (ctl("-j migrate status vm1"))
		status = json_load_file("/etc/dfw/said", 0, NULL);
	return json_is_true(json_object_get(status, "safe"));
}

static void test_lagging_host(void)
{
	TEST("a move to a host that cannot get the policy fails, and changes nothing")
	{
		on(1);
		/* The extra column keeps dfwd from saving the second generation. */
		CHECK(host_sql("/var/lib/dfw/t/state.db", "ALTER TABLE revisions ADD blocker"));
		CHECK(say(apply_policy()) && until(has_policy));
		CHECK(say(!ready_to_leave() &&
			  strstr(said, "the destination lacks the cluster's policy")));
		CHECK(holds_at_home());
		on(1);
		CHECK(access("/sys/fs/bpf/dfw/t/vports/vm1", F_OK) < 0);
	}
	TEST("a move waits until the host has the policy")
	{
		on(0);
		CHECK(say(ctl("migrate prepare vm1 --to h1 --wait 0")));
		on(1);
		CHECK(host_sql("/var/lib/dfw/t/state.db", "ALTER TABLE revisions DROP blocker"));
		CHECK(say(until(is_safe) && finish_move()));
		CHECK(holds_at_home());
	}
	TEST("a VM that comes to a host without the latest policy begins no flow until it has")
	{
		const int target = (home + 1) % HOSTS;

		CHECK(say(until(ready_to_leave)));
		on(target);
		CHECK(host_sql("/var/lib/dfw/t/state.db", "ALTER TABLE revisions ADD blocker"));
		CHECK(say(apply_policy()) && until(has_policy) && say(finish_move()));
		CHECK(goes_on_at_home() && !opens(VM, 7001) && !opens(VM, 7002));
		CHECK(say(!ctl("status") && strstr(said, "no-policy")));
		CHECK(host_sql("/var/lib/dfw/t/state.db", "ALTER TABLE revisions DROP blocker"));
		CHECK(until(has_policy) && holds_at_home());
	}
}

static bool some_host_logged(const char *words)
{
	for (int i = 0; i < HOSTS; i++) {
		_cleanup_free_ char *text = NULL;
		size_t bytes;

		if (file_read(hosts[i].log, 1 << 24, &text, &bytes) == 0 && strstr(text, words))
			return true;
	}
	return false;
}

static bool lists_flow(uint16_t port)
{
	_cleanup_json_ json_t *flows = NULL;

	CHECK(say(ctl("-j flow list --local --port %u", port)));
	flows = json_load_file("/etc/dfw/said", 0, NULL);
	return json_array_size(flows) > 0;
}

static void test_half_open(void)
{
	const struct tcp_fields kept = new_syn(7000), killed = new_syn(7000);

	TEST("a half-open flow follows its VM from host to host, but a killed one does not")
	{
		on(home);
		CHECK(tcp_passes(VM, true, kept) && tcp_passes(VM, true, killed));
		CHECK(say(move()) && until(holds_at_home) && lists_flow(killed.source));
		CHECK(say(ctl("flow kill --local --vport vm1 --port %u", killed.source)));
		CHECK(!lists_flow(killed.source));
		CHECK(say(move()) && until(holds_at_home));
		CHECK(lists_flow(kept.source));
		CHECK(!lists_flow(killed.source));
		CHECK(!some_host_logged("the kernel counts"));
	}
}

/* Opens a connection to 10.77.0.9 on the VM. Returns the client's port. */
static uint16_t connect_to_second_address(void)
{
	const struct tcp_fields syn = new_syn(7000);
	const struct side wire = host_side(0);
	struct tcp_fields syn_ack = syn, ack = syn;
	struct side second = host_side(9);
	struct frame frame;

	memcpy(second.mac, host_side(VM).mac, sizeof(second.mac));
	syn_ack.source = syn.destination;
	syn_ack.destination = syn.source;
	syn_ack.flags = TH_SYN | TH_ACK;
	ack.flags = TH_ACK;
	syn_ack.ack = ack.ack = ack.seq = syn.seq + 1;
	for (int i = 0; i < 3; i++) {
		const struct tcp_fields handshake[] = {syn, syn_ack, ack};
		const bool to_vm = i != 1;

		if (to_vm)
			frame = frame_ip(&wire, &second, false, 6);
		else
			frame = frame_ip(&second, &wire, false, 6);
		frame_tcp(&frame, &handshake[i]);
		frame_done(&frame);
		CHECK(device_passes(host->taps[VM], to_vm, &frame));
	}
	return syn.source;
}

static json_int_t foreign_flows(void)
{
	_cleanup_json_ json_t *status = NULL;

	CHECK(say(ctl("-j sync status")));
	status = json_load_file("/etc/dfw/said", 0, NULL);
	return json_integer_value(
		json_object_get(json_object_get(status, "counters"), "foreign_flows"));
}

static void test_lost_address(void)
{
	uint16_t port = 0;

	TEST("a flow of the VM's second address moves")
	{
		on(home);
		CHECK(say(ctl("vport set vm1 --ip 10.77.0.1 --ip 10.77.0.9")));
		port = connect_to_second_address();
		CHECK(say(move()) && until(holds_at_home) && lists_flow(port));
		CHECK(foreign_flows() == 0);
	}
	TEST("once the address is gone, the VM moves without that flow")
	{
		CHECK(say(ctl("vport set vm1 --ip 10.77.0.1")) && lists_flow(port));
		CHECK(say(move()) && until(holds_at_home));
		CHECK(!lists_flow(port) && foreign_flows() > 0);
	}
}

/* Opens a connection to the VM, and resets it unless it `stays`. Returns the client's port. */
static uint16_t open_connection(bool stays)
{
	struct tcp_fields in = new_syn(7000), out = in;

	out.source = in.destination;
	out.destination = in.source;
	out.flags = TH_SYN | TH_ACK;
	out.ack = in.seq + 1;
	CHECK(tcp_passes(VM, true, in) && tcp_passes(VM, false, out));
	in.seq = in.ack = out.ack;
	in.flags = TH_ACK;
	CHECK(tcp_passes(VM, true, in));
	in.flags = TH_RST;
	CHECK(stays || tcp_passes(VM, true, in));
	return in.source;
}

static void talk_for(int seconds)
{
	for (int i = 0; i < seconds; i++) {
		poll(NULL, 0, 1000);
		CHECK(goes_on_at_home());
	}
}

/* The VM turns up on another host while its owner's dfwsyncd is dead. */
static void fail_over(void)
{
	syncd_end(home, SIGKILL);
	syncds[home] = 0;
	unplug();
	home = (home + 1) % HOSTS;
	on(home);
	host->taps[VM] = kernel_add_device("tap1");
	CHECK(say(ctl("vport add vm1 --dev tap1 --moved --mac 02:00:00:00:77:01")));
	CHECK(until(has_policy));
}

static void test_lazy_copies(void)
{
	uint16_t closed, silent;

	TEST("a move carries closed and new connections, and the latest traffic")
	{
		talk_for(5);
		closed = open_connection(false);
		talk_for(1);
		silent = open_connection(true);
		CHECK(say(move()) && until(has_policy) && goes_on_at_home());
		CHECK(lists_flow(closed) && lists_flow(silent));
	}
	TEST("a failover keeps busy and silent connections, but none that closed at once")
	{
		talk_for(3);
		closed = open_connection(false);
		silent = open_connection(true);
		talk_for(8);
		fail_over();
		CHECK(goes_on_at_home());
		CHECK(lists_flow(silent));
		CHECK(!lists_flow(closed));
	}
}

int main(void)
{
	kernel_polls_changes = true;
	cluster_begin();
	test_lagging_host();
	test_half_open();
	test_lost_address();
	TEST("the dfwd that the VM leaves dies at each call")
	{
		CHECK(each_call(0));
	}
	TEST("the dfwd that the VM goes to dies at each call")
	{
		CHECK(each_call(1));
	}
	test_lazy_copies();
	return cluster_end();
}
