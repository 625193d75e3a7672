// SPDX-License-Identifier: GPL-2.0
/*
 * Tests a vport's flows and eviction queues under real concurrency. A thread on each CPU sends
 * packets of a few flows through the datapath by BPF_PROG_RUN, while another thread sweeps and
 * kills. Then the maps are checked. Their limits are so low that flows are evicted all the time.
 *
 * Usage: hammer [OBJECT [SECONDS]]
 */
#include <errno.h>
#include <pthread.h>
#include <sched.h>
#include <time.h>

#include <linux/pkt_cls.h>

#include "selftests/support/check.h"
#include "selftests/datapath/kernel_datapath.h"
#include "loader/kernel/maps.h"
#include "selftests/support/policy_files.h"
#include "selftests/support/classifier/random.h"
#include "selftests/support/native_bpf/frames.h"
#include "selftests/support/native_bpf/table_census.h"

#define VM_MAC	    {0x02, 0, 0, 0, 0, 0x02}
#define NR_FLOWS    96
#define MANY_FLOWS  1200
#define CROWD	    14
#define MAX_THREADS 16
#define ROUNDS	    20

/* RESTLESS: flows come and go. CROWDED: half-open flows evict each other. STEADY: flows stay, and
 * so do their counters. FULL: many flows compete for max-flows. REUSED: TCP connections follow each
 * other on the same ports. */
enum { VPORT_RESTLESS, VPORT_CROWDED, VPORT_STEADY, VPORT_FULL, VPORT_REUSED, NR_VPORTS };

static const struct side vm = {VM_MAC, {10, 0, 0, 2}, {0xfd, 0, [15] = 2}};
static const struct side peer = {{0x02, 0, 0, 0, 0, 0x01}, {10, 1, 0, 1}, {0xfd, 1, [15] = 1}};

static const char policy_text[] =
	"profile restless {\n max-flows 60\n max-half-open 24\n"
	" timeout udp-new 20ms\n timeout udp-replied 40ms\n timeout udp-stream 40ms\n}\n"
	"profile crowded {\n max-half-open 8\n}\n"
	"profile steady {\n max-flows 60\n max-half-open 24\n}\n"
	"profile full {\n max-flows 900\n max-half-open 400\n"
	" timeout udp-new 20ms\n timeout udp-replied 200ms\n timeout udp-stream 200ms\n}\n"
	"any: allow\n";

static volatile bool over;
static unsigned int ended[DFW_SWEEP_KILL + 1]; /* flows, by enum dfw_sweep_op */

struct hammerer {
	pthread_t thread;
	uint64_t random;
	uint64_t passed;
	uint32_t nr_flows;
	int cpu;
	bool answers; /* the VM is answered */
	bool tcp;
	bool failed;
};

static uint32_t draw_below(uint64_t *state, uint32_t limit)
{
	return random_next(state) % limit;
}

/* Each flow has a packet length of its own. */
static struct frame packet(bool out, uint32_t flow)
{
	struct frame f = frame_ip(out ? &vm : &peer, out ? &peer : &vm, flow & 1, 17);
	uint16_t local = 5000, remote = (uint16_t)(6000 + flow);

	frame_udp(&f, out ? local : remote, out ? remote : local, flow);
	frame_done(&f);
	return f;
}

/* Returns a random segment of one of two connections that the VM opens on the flow's ports. */
static struct frame segment(bool out, uint32_t flow, uint64_t *random)
{
	const uint32_t client = 1000000 * draw_below(random, 2), server = client + 500000;
	const uint8_t flags[] = {out ? TH_SYN : TH_SYN | TH_ACK, TH_ACK, TH_RST | TH_ACK};
	const uint16_t local = 5000, remote = (uint16_t)(6000 + flow);
	struct tcp_fields tcp = {.source = out ? local : remote,
				 .destination = out ? remote : local,
				 .seq = out ? client : server,
				 .flags = flags[draw_below(random, 5) % 3],
				 .window = 1000};
	struct frame f;

	if (out)
		f = frame_ip(&vm, &peer, flow & 1, 6);
	else
		f = frame_ip(&peer, &vm, flow & 1, 6);
	if (!(tcp.flags & TH_SYN))
		tcp.seq++;
	if (tcp.flags & TH_ACK)
		tcp.ack = (out ? server : client) + 1;
	frame_tcp(&f, &tcp);
	frame_done(&f);
	return f;
}

static struct dfw_flow_key key_of(uint32_t flow, uint8_t protocol)
{
	struct dfw_flow_key key = {
		.local_port = 5000, .remote_port = (uint16_t)(6000 + flow), .protocol = protocol};

	if (flow & 1) {
		memcpy(key.local.bytes, vm.ip6, 16);
		memcpy(key.remote.bytes, peer.ip6, 16);
	} else {
		memset(key.local.bytes + 10, 0xff, 2);
		memset(key.remote.bytes + 10, 0xff, 2);
		memcpy(key.local.bytes + 12, vm.ip4, 4);
		memcpy(key.remote.bytes + 12, peer.ip4, 4);
	}
	return key;
}

static void *hammer(void *data)
{
	struct hammerer *self = data;
	cpu_set_t cpus;

	CPU_ZERO(&cpus);
	CPU_SET(self->cpu, &cpus);
	pthread_setaffinity_np(pthread_self(), sizeof(cpus), &cpus);
	while (!over) {
		bool out = !self->answers || draw_below(&self->random, 2);
		const uint32_t flow = draw_below(&self->random, self->nr_flows);
		const uint32_t most = self->answers && !self->tcp ? 40 : 3;
		struct frame f = self->tcp ? segment(out, flow, &self->random) : packet(out, flow);
		LIBBPF_OPTS(bpf_test_run_opts, options, .data_in = f.bytes,
			    .data_size_in = (uint32_t)f.len,
			    .repeat = 1 + (int)draw_below(&self->random, most));

		if (bpf_prog_test_run_opts(program[out ? DFW_OUT : DFW_IN], &options) < 0) {
			self->failed = true;
			break;
		}
		/* In a run of equal packets, only the first may get another verdict than the
		 * last. */
		self->passed += options.retval == (uint32_t)TC_ACT_UNSPEC;
	}
	return NULL;
}

/* Returns the number of flows ended, or a negative errno. */
static int run_sweep(uint32_t vport, uint32_t op, struct dfw_flow_key key)
{
	struct dfw_sweep_request request = {.slot = vport, .op = op, .key = key};
	LIBBPF_OPTS(bpf_test_run_opts, options, .data_in = &request,
		    .data_size_in = sizeof(request), .repeat = 1);
	int fd = bpf_program__fd(bpf_object__find_program_by_name(object, "dfw_sweep"));
	int r = bpf_prog_test_run_opts(fd, &options);

	return r < 0 ? r : (int)options.retval;
}

static bool have_begun(const volatile struct hammerer *hammerers, int nr)
{
	for (int i = 0; i < nr; i++)
		if (!hammerers[i].passed && !hammerers[i].failed)
			return false;
	return true;
}

/* Sends packets of some flows from every CPU for a while, and meanwhile sweeps and kills. */
static bool hammer_for(double seconds, uint32_t vport, uint32_t nr_flows)
{
	struct hammerer hammerers[MAX_THREADS] = {};
	uint32_t ifindex = LOOPBACK;
	int nr = nr_cpus < MAX_THREADS ? nr_cpus : MAX_THREADS;
	const bool tcp = vport == VPORT_REUSED;
	struct timespec pause = {.tv_nsec = 2000000};
	uint64_t random = 7;
	bool failed = false;

	must(bpf_map_update_elem(fd_of("port_slots"), &ifindex, &vport, BPF_ANY) == 0,
	     "port_slots");
	over = false;
	for (int i = 0; i < nr; i++) {
		hammerers[i] = (struct hammerer){.random = 77 + (uint64_t)i,
						 .cpu = i,
						 .nr_flows = nr_flows,
						 .answers = vport != VPORT_CROWDED,
						 .tcp = tcp};
		must(pthread_create(&hammerers[i].thread, NULL, hammer, &hammerers[i]) == 0,
		     "a thread");
	}
	/* On a busy machine a thread may start late. */
	for (int i = 0; i < (int)(seconds * 500) || !have_begun(hammerers, nr); i++) {
		nanosleep(&pause, NULL);
		if (vport != VPORT_CROWDED && vport != VPORT_STEADY) {
			uint32_t op = i % 7 == 0 ? DFW_SWEEP_EXPIRED : DFW_SWEEP_KILL;
			const uint32_t flow = draw_below(&random, nr_flows);
			int r = run_sweep(vport, op, key_of(flow, tcp ? 6 : 17));

			failed |= r < 0 && r != -EBUSY;
			ended[op] += r > 0 ? (unsigned int)r : 0;
		}
	}
	over = true;
	for (int i = 0; i < nr; i++) {
		pthread_join(hammerers[i].thread, NULL);
		failed |= hammerers[i].failed || !hammerers[i].passed;
	}
	return !failed;
}

/* Sends a packet from each end of each flow, one flow after the other. */
static bool begin_flows(uint32_t vport, uint32_t nr_flows)
{
	uint32_t ifindex = LOOPBACK;
	bool failed = false;

	must(bpf_map_update_elem(fd_of("port_slots"), &ifindex, &vport, BPF_ANY) == 0,
	     "port_slots");
	for (uint32_t i = 0; i < 2 * nr_flows; i++) {
		struct frame f = packet(!(i & 1), i / 2);
		LIBBPF_OPTS(bpf_test_run_opts, options, .data_in = f.bytes,
			    .data_size_in = (uint32_t)f.len, .repeat = 1);

		failed |= bpf_prog_test_run_opts(program[i & 1 ? DFW_IN : DFW_OUT], &options) < 0;
	}
	return !failed;
}

/* ---- The checker ----------------------------------------------------------------------------- */

static struct {
	size_t nr;
	size_t nr_lost; /* flows that have lost their cell */
	uint64_t packets;
} seen;

/* Has the UDP flow counted only packets of its own length? */
static bool has_own_packets(const struct dfw_flow_key *key, const struct dfw_flow *flow)
{
	const uint64_t number = key->remote_port - 6000u;
	const uint64_t length = (number & 1 ? 48 : 28) + number;

	for (int leg = 0; leg < DFW_LEGS; leg++)
		if (flow->legs[leg].bytes != flow->legs[leg].packets * length)
			return false;
	return true;
}

static bool read_page(uint32_t number, struct dfw_queue_page *page, void *fd)
{
	return bpf_map_lookup_elem(*(int *)fd, &number, page) == 0;
}

/* Checks all flows of a vport. Returns how many are confirmed. */
static int64_t check_tables(uint32_t vport)
{
	_cleanup_close_ int flows = inner_of("flows", vport), queues = inner_of("queues", vport);
	const struct dfw_vport_state state = state_of(vport);
	struct table_census census = {.state = &state,
				      .read_page = read_page,
				      .data = &queues,
				      .cells_may_be_lost = true};
	struct dfw_flow_key key;
	struct dfw_flow flow;

	memset(&seen, 0, sizeof(seen));
	for (void *last = NULL; bpf_map_get_next_key(flows, last, &key) == 0; last = &key) {
		must(bpf_map_lookup_elem(flows, &key, &flow) == 0, "a flow");
		census_add_flow(&census, &key, &flow);
		CHECK(key.protocol == 6 || has_own_packets(&key, &flow));
		seen.nr++;
		seen.packets += flow.legs[DFW_ORIG].packets + flow.legs[DFW_REPLY].packets;
	}
	seen.nr_lost = census.nr_lost;
	if (!CHECK(!census_fault(&census)))
		printf("# %s\n", census_fault(&census));
	return dfw_vport_count(&state, DFW_KIND_LIVE, DFW_KIND_ENDED);
}

/* Sweeps until the vport has no flow, for a minute at most. */
static bool empties(uint32_t vport)
{
	for (int i = 0; i < 600; i++) {
		run_sweep(vport, DFW_SWEEP_EXPIRED, key_of(0, 17));
		check_tables(vport);
		if (!seen.nr)
			return true;
		usleep(100000);
	}
	return false;
}

static struct dfw_reason_counter count(uint32_t vport, size_t offset)
{
	struct dfw_direction_counters *each = calloc((size_t)nr_cpus, sizeof(*each));
	struct dfw_reason_counter sum = {};
	int fd = inner_of("counters", vport);

	for (uint32_t direction = 0; each && direction < DFW_DIRECTIONS; direction++) {
		must(bpf_map_lookup_elem(fd, &direction, each) == 0, "counters");
		for (int cpu = 0; cpu < nr_cpus; cpu++)
			sum.packets += ((struct dfw_reason_counter *)((char *)&each[cpu] + offset))
					       ->packets;
	}
	free(each);
	close(fd);
	return sum;
}

#define COUNTED(vport, reason) count(vport, offsetof(struct dfw_direction_counters, reason)).packets

/* The packets of all rules, in the first part of the vport's `hits` alone. */
static uint64_t hits_in_first_part(uint32_t vport)
{
	_cleanup_close_ int fd = inner_of("hits", bank_index(vport, 0));
	struct bpf_map_info info;
	struct dfw_rule_hits hits;
	uint64_t sum = 0;

	must(map_info(fd, &info) == 0, "hits");
	for (uint32_t i = 0; i < info.max_entries / hits_parts(); i++) {
		must(map_get(fd, &i, &hits) == 0, "hits");
		sum += hits.packets;
	}
	return sum;
}

int main(int argc, char **argv)
{
	const struct policy_vport vports[NR_VPORTS] = {
		{.name = "restless", .profile = "restless", .here = true},
		{.name = "crowded", .profile = "crowded", .here = true},
		{.name = "steady", .profile = "steady", .here = true},
		{.name = "full", .profile = "full", .here = true},
		{.name = "reused", .profile = "crowded", .here = true},
	};
	const struct dfw_vport_config config = {
		.flags = DFW_VPORT_READY, .nr_macs = 1, .macs = {{VM_MAC, {0}}}};
	double seconds = argc > 2 ? atof(argv[2]) : check_quickly() ? 1 : 2;
	struct policy_errors errors = {};
	struct compiled *compiled = NULL;
	struct policy *policy;

	if (geteuid() != 0) {
		printf("ok 1 - flows of all CPUs # SKIP needs root\n1..1\n");
		return EXIT_SUCCESS;
	}
	policy = must_parse(policy_text);
	if (!policy || policy_compile(policy, vports, NR_VPORTS, &compiled, &errors) < 0) {
		policy_errors_print(&errors, stderr);
		return EXIT_FAILURE;
	}
	/* All CPUs count hits in one part, as some do on a host with many. */
	installer_shared_parts = 1;
	load_object(argc > 1 ? argv[1] : NULL);
	load_tables(compiled);
	for (uint32_t vport = 0; vport < NR_VPORTS; vport++)
		load_vport(compiled, vport, config);
	flip(2);

	TEST("flows that start, end and are evicted on all CPUs keep counts and queues right")
	{
		for (int round = 0; round < ROUNDS; round++) {
			CHECK(hammer_for(seconds / ROUNDS, VPORT_RESTLESS, NR_FLOWS));
			check_tables(VPORT_RESTLESS);
		}
		CHECK(ended[DFW_SWEEP_KILL] > 0);
		printf("# %u flows were killed, %u swept away\n", ended[DFW_SWEEP_KILL],
		       ended[DFW_SWEEP_EXPIRED]);
		printf("# %llu packets passed, %llu found no place, %llu a busy flow; %zu flows "
		       "are left\n",
		       (unsigned long long)COUNTED(VPORT_RESTLESS, passed),
		       (unsigned long long)COUNTED(VPORT_RESTLESS, flow_limit),
		       (unsigned long long)COUNTED(VPORT_RESTLESS, flow_busy), seen.nr);
	}
	TEST("half-open flows that evict each other are counted once, with their own packets")
	{
		for (int round = 0; round < ROUNDS; round++) {
			CHECK(hammer_for(seconds / ROUNDS, VPORT_CROWDED, CROWD));
			CHECK(check_tables(VPORT_CROWDED) == 0);
		}
		CHECK(seen.packets < COUNTED(VPORT_CROWDED, passed)); /* some were evicted */
		printf("# %llu packets of %u flows; %zu are left, %zu have lost their cell\n",
		       COUNTED(VPORT_CROWDED, passed), CROWD, seen.nr, seen.nr_lost);
	}
	TEST("flows that stay count every packet")
	{
		CHECK(begin_flows(VPORT_STEADY, 6));
		CHECK(hammer_for(seconds, VPORT_STEADY, 6));
		CHECK(check_tables(VPORT_STEADY) == 6);
		CHECK(seen.packets == COUNTED(VPORT_STEADY, passed));
		CHECK(seen.packets == hits_in_first_part(VPORT_STEADY));
		printf("# %llu packets of 6 flows, %llu found a busy flow\n",
		       (unsigned long long)COUNTED(VPORT_STEADY, passed),
		       (unsigned long long)COUNTED(VPORT_STEADY, flow_busy));
	}
	TEST("a vport fills on all CPUs at once, is swept empty, and fills again")
	{
		for (int round = 0; round < 2; round++) {
			CHECK(hammer_for(seconds / 2, VPORT_FULL, MANY_FLOWS));
			check_tables(VPORT_FULL);
			printf("# %zu flows; %llu packets passed, %llu found a busy flow\n",
			       seen.nr, COUNTED(VPORT_FULL, passed),
			       COUNTED(VPORT_FULL, flow_busy));
			CHECK(empties(VPORT_FULL));
		}
	}
	TEST("connections that replace each other on all CPUs keep counts and queues right")
	{
		for (int round = 0; round < ROUNDS; round++) {
			CHECK(hammer_for(seconds / ROUNDS, VPORT_REUSED, 1 + (uint32_t)round));
			check_tables(VPORT_REUSED);
		}
		CHECK(COUNTED(VPORT_REUSED, internal) == 0);
		printf("# %llu packets passed, %llu found a busy flow\n",
		       COUNTED(VPORT_REUSED, passed), COUNTED(VPORT_REUSED, flow_busy));
	}
	policy_errors_free(&errors);
	compiled_free(compiled);
	policy_free(policy);
	bpf_object__close(object);
	return check_done();
}
