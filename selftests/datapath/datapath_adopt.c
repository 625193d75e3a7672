// SPDX-License-Identifier: GPL-2.0
/* Tests the direction in which the rules see a TCP connection whose handshake was missed. */
#include <dfw/midstream.h>
#include <dfw/port_probe.h>

#include "selftests/support/check.h"
#include "selftests/support/native_bpf/host_datapath.h"
#include "selftests/support/policy_files.h"
#include "common/base/util.h"
#include "policy/language/model.h"
#include "policy/language/words.h"

static const struct side vm = {{0x02, 0, 0, 0, 0, 0x02}, {10, 0, 0, 2}, {0xfd, 0, [15] = 2}};
static const struct side peer = {{0x02, 0, 0, 0, 0, 0x01}, {10, 1, 0, 1}, {0xfd, 1, [15] = 1}};

#define OPEN_OUT "default out allow\n"
#define RPC_IN	 "allow in service msrpc-dynamic\n"

static const struct connection {
	const char *name;
	uint16_t vm_port, peer_port;
	bool survives;
	const char *rules; /* the defaults drop */
} connections[] = {
	{"an NFS client", 871, 2049, true, "allow out service nfs"},
	{"an NFS client with the port of rsync", 873, 2049, true, OPEN_OUT},
	{"a forbidden NFS client", 2049, 871, false, OPEN_OUT},
	{"a forbidden client with a low port", 5432, 1500, false, OPEN_OUT},
	{"a known service under a wide allowance", 5432, 1500, true, "allow in"},
	{"a known service whose client's port is named", 50001, 22, false, RPC_IN},
	{"a forbidden client with a known port", 5432, 80, false, OPEN_OUT},
	{"an allowed client with a known port", 5432, 80, true, "allow in service postgres"},
	{"an unknown service under the default", 41000, 9999, true, OPEN_OUT},
	{"...beside a wide denial", 41000, 9999, true, "drop in from 10.1.0.1\n" OPEN_OUT},
	{"...beside a denial of its port", 41000, 9999, false,
	 "drop in service tcp 41000\n" OPEN_OUT},
	{"a back door under the default", 9999, 41000, false, OPEN_OUT},
	{"...under a wide allowance", 9999, 41000, false, "allow out to 10.1.0.1"},
	{"...under a wide range", 9999, 41000, false, "allow out service tcp 1024-65535"},
	{"...under a stateless rule", 9999, 41000, false, "allow out service tcp 41000 stateless"},
	{"...with the higher ephemeral port", 45000, 41000, false, OPEN_OUT},
	{"...with the lower ephemeral port", 41000, 45000, false, OPEN_OUT},
	{"...with its client's port", 9999, 9999, false, OPEN_OUT},
	{"ephemeral ports that are open both ways", 45000, 41000, true, "allow in\n" OPEN_OUT},
	{"an RPC server", 49153, 41022, true, RPC_IN},
	{"...whose client has a lower dynamic port", 50355, 49200, true, RPC_IN},
	{"...before a final drop", 50355, 49200, true, RPC_IN "drop from 0.0.0.0/0, ::/0"},
	{"...that must not call its client", 50355, 49200, false, RPC_IN "drop out to 10.1.0.1"},
	{"...whose client has a reserved port", 49153, 871, true, RPC_IN},
	{"...and must not be called", 49153, 871, false, RPC_IN "drop out to 10.1.0.1"},
};

static uint32_t generation;

static void enforce(const char *rules)
{
	struct policy *policy = must_parse(rules);

	generation++;
	compiled_free(host_policy(generation % 2, policy, &(struct hosted_vport){.name = "vm"}, 1));
	host_flip(generation % 2, generation, 1);
	policy_free(policy);
}

static void adopt_under(const char *rules)
{
	host_forget(0);
	host_map_clear(&tombstones);
	host_map_clear(&port_probes);
	host_state(0)->adopts_until_ns = UINT64_MAX;
	host_state(0)->adopts_since_ns = 0;
	enforce(rules);
}

/* The last segment that the datapath has sent to the VM by itself; no flags: none. */
static struct tcp_fields for_vm;
static uint32_t sequence = 100;

static void note_own_segment(const context_t *skb, bool by_vm, int action)
{
	const uint8_t *tcp = skb->bytes + 34;

	for_vm = (struct tcp_fields){};
	if (action != (by_vm ? TC_ACT_REDIRECT : TC_ACT_UNSPEC) ||
	    memcmp(skb->bytes, vm.mac, 6) != 0)
		return;
	for_vm = (struct tcp_fields){
		.source = get16(tcp), .destination = get16(tcp + 2), .flags = tcp[13]};
}

static bool is_probed(uint16_t port)
{
	return for_vm.flags == TH_SYN && for_vm.source == DFW_PORT_PROBE_SOURCE &&
	       for_vm.destination == port;
}

static bool passes(const struct connection *connection, bool by_vm, uint8_t flags)
{
	const enum dfw_direction direction = by_vm ? DFW_OUT : DFW_IN;
	const uint64_t before = host_counters(0, direction)->passed.packets;
	const struct tcp_fields tcp = {
		.source = by_vm ? connection->vm_port : connection->peer_port,
		.destination = by_vm ? connection->peer_port : connection->vm_port,
		.seq = flags & TH_SYN ? 99 : sequence,
		.ack = flags & TH_ACK ? 100 : 0,
		.flags = flags,
		.window = 1000};
	struct frame frame =
		by_vm ? frame_ip(&vm, &peer, false, 6) : frame_ip(&peer, &vm, false, 6);
	context_t skb = {};

	frame_tcp(&frame, &tcp);
	frame_done(&frame);
	host_skb_put(&skb, frame.bytes, (uint32_t)frame.len, (uint32_t)frame.len);
	note_own_segment(&skb, by_vm, host_run(0, direction, &skb));
	host_skb_drop(&skb);
	return host_counters(0, direction)->passed.packets > before;
}

/* A probe gets no answer, so the segment is sent again after the wait. */
static bool is_delivered(const struct connection *connection, bool by_vm)
{
	if (passes(connection, by_vm, TH_ACK))
		return true;
	host_now_ns += DFW_PORT_ANSWER_NS;
	return is_probed(connection->vm_port) && passes(connection, by_vm, TH_ACK);
}

static bool talks(const struct connection *connection, bool vm_first)
{
	return is_delivered(connection, vm_first) && passes(connection, !vm_first, TH_ACK);
}

/* It makes no difference who speaks first, or whether the rules come before the vport. */
static void check_connection(const struct connection *connection)
{
	for (int vm_first = 0; vm_first < 2; vm_first++) {
		adopt_under(connection->rules);
		CHECK_EQ(talks(connection, vm_first), connection->survives);
		adopt_under("default allow");
		CHECK(talks(connection, vm_first));
		enforce(connection->rules);
		CHECK_EQ(talks(connection, vm_first), connection->survives);
	}
}

/* Whether the connection goes on once the VM has answered a probe with these flags, or with 0 not
 * at all. It must survive a later policy, without another probe. */
static bool survives_probe(const struct connection *connection, uint8_t answer)
{
	const struct connection probe = {.vm_port = connection->vm_port,
					 .peer_port = DFW_PORT_PROBE_SOURCE};
	bool survives;

	CHECK(!passes(connection, false, TH_ACK) && is_probed(probe.vm_port));
	CHECK(!passes(connection, true, TH_ACK) && is_probed(probe.vm_port));
	if (answer)
		CHECK(!passes(&probe, true, answer | TH_ACK));
	else
		host_now_ns += DFW_PORT_ANSWER_NS;
	if (answer == TH_SYN)
		CHECK_EQ(for_vm.flags, TH_RST);
	survives = passes(connection, false, TH_ACK) && passes(connection, true, TH_ACK);
	host_map_clear(&port_probes);
	enforce(connection->rules);
	CHECK_EQ(passes(connection, true, TH_ACK), survives);
	return survives;
}

static bool talks_after(uint16_t vm_port, uint16_t peer_port, const char *rules, uint8_t answer)
{
	const struct connection connection = {
		.vm_port = vm_port, .peer_port = peer_port, .rules = rules};

	adopt_under(rules);
	return survives_probe(&connection, answer);
}

/* Likewise for a connection to port 443 that was adopted before the rules had an opinion. */
static bool talks_under_later_rules(bool was_monitored, uint8_t answer)
{
	const struct connection connection = {
		.vm_port = 45000, .peer_port = 443, .rules = OPEN_OUT};

	adopt_under(was_monitored ? OPEN_OUT : "default allow");
	if (was_monitored)
		vport_config(0, generation % 2)->flags |= DFW_VPORT_MONITOR;
	CHECK(passes(&connection, false, TH_ACK) && passes(&connection, true, TH_ACK));
	host_state(0)->adopts_until_ns = 0;
	enforce(OPEN_OUT);
	return survives_probe(&connection, answer);
}

static void test_probes(void)
{
	TEST("the VM's own connection between two high ports goes on, and an intruder's does not")
	{
		CHECK(talks_after(41000, 50051, OPEN_OUT, TH_RST));
		CHECK(!talks_after(41000, 50051, OPEN_OUT, TH_SYN));
		CHECK(!talks_after(41000, 50051, OPEN_OUT, 0));
	}
	TEST("an intruder's session from a service's port ends, and the VM's from a low one not")
	{
		CHECK(!talks_after(8081, 443, OPEN_OUT, TH_SYN));
		CHECK(!talks_after(22, 443, "allow out service https", TH_SYN));
		CHECK(talks_after(8081, 443, OPEN_OUT, TH_RST));
		CHECK(talks_after(8081, 443, OPEN_OUT, 0));
	}
	TEST("...also if the VM's port is ephemeral, or a rule names the intruder's")
	{
		CHECK(!talks_after(50051, 443, OPEN_OUT, TH_SYN));
		CHECK(talks_after(50051, 443, OPEN_OUT, TH_RST));
		CHECK(talks_after(50051, 443, OPEN_OUT, 0));
		CHECK(!talks_after(9999, 50051, "allow out service tcp 50051", TH_SYN));
		CHECK(talks_after(9999, 50051, "allow out service tcp 50051", TH_RST));
	}
	TEST("...and if the session was adopted in monitor mode, or under wider rules")
	{
		CHECK(!talks_under_later_rules(true, TH_SYN));
		CHECK(talks_under_later_rules(true, TH_RST));
		CHECK(!talks_under_later_rules(false, TH_SYN));
		CHECK(talks_under_later_rules(false, TH_RST));
		CHECK(talks_under_later_rules(false, 0));
	}
	TEST("beyond the rate limit of probes a connection waits, and is not guessed")
	{
		const struct connection connection = {.vm_port = 45000, .peer_port = 443};

		adopt_under(OPEN_OUT);
		for (uint16_t i = 0; i <= DFW_PORT_PROBES_BURST; i++)
			passes(&(struct connection){.vm_port = 50000 + i, .peer_port = 443}, false,
			       TH_ACK);
		CHECK(!passes(&connection, false, TH_ACK) && !for_vm.flags);
		host_now_ns += DFW_PORT_ANSWER_NS;
		CHECK(!passes(&connection, false, TH_ACK) && is_probed(connection.vm_port));
		host_now_ns += DFW_PORT_ANSWER_NS;
		CHECK(talks(&connection, false));
	}
	TEST("an answer still holds for the next keepalive")
	{
		const struct connection connection = {.vm_port = 45000, .peer_port = 443};

		adopt_under(OPEN_OUT);
		CHECK(!passes(&connection, true, TH_ACK));
		host_now_ns += 120 * NS_PER_SECOND;
		CHECK(passes(&connection, true, TH_ACK));
	}
	TEST("a connection that has outrun its flow keeps its direction, and loses no segment")
	{
		const struct connection connection = {.vm_port = 41000, .peer_port = 50051};

		adopt_under(OPEN_OUT);
		CHECK(passes(&connection, true, TH_SYN));
		CHECK(passes(&connection, false, TH_SYN | TH_ACK) && talks(&connection, true));
		host_now_ns += NS_PER_SECOND;
		host_state(0)->adopts_since_ns = host_now_ns;
		sequence += 1 << 28;
		CHECK(passes(&connection, false, TH_ACK));
		enforce(OPEN_OUT);
		CHECK(passes(&connection, false, TH_ACK));
		sequence = 100;
	}
	TEST("a server on a high port keeps its client, and a denial of the port holds")
	{
		CHECK(talks_after(50051, 41000, "allow in", TH_SYN));
		CHECK(talks_after(50051, 1500, "allow in", TH_SYN));
		CHECK(!talks_after(41000, 50051, "drop in service tcp 41000\n" OPEN_OUT, TH_RST));
	}
}

static void mark_ports(const char *service, bool known[UINT16_MAX + 1])
{
	struct policy *policy;
	char text[100];

	snprintf(text, sizeof(text), "allow service %s", service);
	policy = must_parse(text);
	list_for_each (range, &policy->rules[policy->nr_rules - 1]->traffic->values)
		for (uint32_t port = range->low; port <= range->high && port < DFW_FIRST_EPHEMERAL;
		     port++)
			known[port] = true;
	policy_free(policy);
}

int main(void)
{
	const struct connection rpc = {.vm_port = 49153, .peer_port = 871};

	host_begin();
	host_now_ns = 1000 * NS_PER_SECOND;
	host_put_vport(0, 0, 0, 100);
	for (size_t i = 0; i < ARRAY_SIZE(connections); i++)
		TEST(connections[i].name)
	check_connection(&connections[i]);
	test_probes();
	TEST("the default does not reverse a connection whose rule is removed")
	{
		adopt_under(RPC_IN OPEN_OUT);
		CHECK(talks(&rpc, true));
		enforce(OPEN_OUT);
		CHECK(!passes(&rpc, true, TH_ACK));
	}
	TEST("...and adoption then ends before the flow's tombstone does")
	{
		CHECK_EQ(host_state(0)->adopts_until_ns,
			 host_now_ns + DFW_TOMBSTONE_SECONDS * NS_PER_SECOND);
	}
	TEST("no rule reverses a connection whose handshake was seen")
	{
		adopt_under(OPEN_OUT);
		CHECK(passes(&rpc, true, TH_SYN));
		CHECK(passes(&rpc, false, TH_SYN | TH_ACK));
		CHECK(talks(&rpc, true));
		enforce(RPC_IN);
		CHECK(!talks(&rpc, true));
	}
	TEST("dfw_port_is_known() has the TCP ports of the built-in services")
	{
		static bool known[UINT16_MAX + 1];
		uint32_t wrong_port = 0;

		for (size_t i = 0; built_in_services[i].name; i++)
			mark_ports(built_in_services[i].name, known);
		for (uint32_t port = 1; port <= UINT16_MAX; port++)
			if (dfw_port_is_known(port) != known[port])
				wrong_port = port;
		CHECK_EQ(wrong_port, 0);
	}
	return check_done();
}
