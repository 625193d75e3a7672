// SPDX-License-Identifier: GPL-2.0
/* A VM of KubeVirt migrates between pods on two nodes, each with its follower. Its objects change
 * in KubeVirt's order. The guest is 10.77.0.1. */
#include <dfw/cni.h>

#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_dns.h"
#include "follow/core/loop.h"
#include "ops/cluster/migration_records.h"
#include "selftests/support/simulated_http.h"

#define NODES 2
#define PORT  7000
#define WIRE  254
#define GUEST 1

/* ---- The API server and the followers -------------------------------------------------------- */

struct change {
	const char *path, *object;
};

static LIST_OF(struct change) changes;

static struct node {
	struct follow follow;
	struct http_call calls[ARRAY_SIZE(calls)];
	bool is_paused;
} nodes[NODES];

static void put_in(const char *namespace, const char *resource, const char *name,
		   const char *metadata, const char *body)
{
	const char *object = text(
		"{'metadata': {%s 'namespace': '%s', 'name': '%s', 'resourceVersion': '%zu'}, %s}",
		metadata, namespace, name, changes.nr + 1, body);

	*list_push(&arena, &changes) = (struct change){text("/%s?", resource), object};
}

long http_status(const struct http_call *call UNUSED)
{
	return 200;
}

static void serve_call(struct http_call *call)
{
	const char *items = "{}";

	while (call->version < changes.nr) {
		const struct change *change = &changes.items[call->version++];

		if (!strstr(call->path, change->path))
			continue;
		if (call->line)
			send_event(call,
				   text("{'type': 'MODIFIED', 'object': %s}", change->object));
		else
			items = text("%s, %s", items, change->object);
	}
	if (!call->line)
		finish(call, 0, 200,
		       text("{'metadata': {'resourceVersion': '%zu'}, 'items': [%s]}", changes.nr,
			    items));
}

static void run_follower(int node)
{
	on(node);
	memcpy(calls, nodes[node].calls, sizeof(calls));
	while (follow_round(&nodes[node].follow) == -EINPROGRESS)
		;
	memcpy(nodes[node].calls, calls, sizeof(calls));
}

/* Runs a round of each follower that is not paused. */
static void run_followers(void)
{
	for (int node = 0; node < NODES; node++)
		if (!nodes[node].is_paused)
			run_follower(node);
}

struct period {
	int ms;
	int round_every_ms; /* 0: the followers run only at its start */
	bool keeps_timers;  /* idle daemons do not oversleep, even in the quick tier */
};

static void pass_period(struct period period)
{
	const int pause_ms = period.round_every_ms ? period.round_every_ms : period.ms;

	world_is_sleepy = check_quickly() && !period.keeps_timers;
	for (int passed_ms = 0; passed_ms < period.ms; passed_ms += pause_ms) {
		run_followers();
		poll(NULL, 0, pause_ms);
	}
	world_is_sleepy = false;
}
#define pass_time(...) pass_period((struct period){__VA_ARGS__})

/* Gives the followers and the daemons the time to act on a change of the objects. */
static void settle(void)
{
	pass_time(.ms = 2400, .round_every_ms = 600);
}

static void start_follower(int node)
{
	struct follow *follow = &nodes[node].follow;

	on(node);
	follow_free(follow);
	nodes[node] = (struct node){.follow = FOLLOW_INIT};
	follow->instance = host->instance;
	follow->reader = &kubernetes_follower;
	tags_add(&arena, &follow->settings, "certificate", "none");
	tags_add(&arena, &follow->settings, "cni", "none");
	tags_add(&arena, &follow->settings, "node", text("h%d", node));
	tags_add(&arena, &follow->settings, "server", "https://api");
	CHECK(follow->reader->open(follow, &follow->state) == 0);
	run_follower(node);
}

static const char *warning_of(int node)
{
	const struct object_warning_list warnings = follow_warnings(&nodes[node].follow, &arena);

	return warnings.nr > 0 ? warnings.items[0].text : "";
}

/* ---- KubeVirt -------------------------------------------------------------------------------- */

static struct pod {
	const char *name;
	int node;
	uint32_t ifindex;
	int ip;
} source, target;

static uint32_t bridges[NODES];
static bool has_ovs[NODES]; /* nftables does not see its frames */

static struct vm {
	const char *name, *vport, *migration;
	bool masquerades;
	const char *active_pod;
	int restarts;	       /* each makes an instance with another UID */
	int status_ip;	       /* that of its latest pod, whatever the guest uses */
	const char *namespace; /* NULL: x */
	int mac;	       /* 0: GUEST */
} vm;

static const char *own_namespace(void)
{
	return string_or(vm.namespace, "x");
}

static void put(const char *resource, const char *name, const char *metadata, const char *body)
{
	put_in(own_namespace(), resource, name, metadata, body);
}

static const char *uid_of(const char *name)
{
	return text("u-%s-%s%d", name, own_namespace(), vm.restarts);
}

static void put_vm(const char *node, const char *outcome)
{
	put("virtualmachineinstances", vm.name,
	    text("'uid': '%s', 'creationTimestamp': 'p0',", uid_of(vm.name)),
	    text("'spec': {'networks': [{'name': 'a', %s}], 'domain': {'devices': {'interfaces': "
		 "[{'name': 'a', '%s': {}}]}}}, 'status': {'nodeName': '%s', 'interfaces': "
		 "[{'name': 'a', 'podInterfaceName': 'n', 'mac': '02:00:00:00:77:%02x', "
		 "'ipAddresses': [%s]}], "
		 "'migrationState': {%s %s}, 'activePods': {%s}}",
		 vm.masquerades ? "'pod': {}" : "'multus': {'networkName': 'x/lan'}",
		 vm.masquerades ? "masquerade" : "bridge", node, vm.mac ? vm.mac : GUEST,
		 vm.status_ip ? text("'10.77.0.%d'", vm.status_ip) : "", vm.migration, outcome,
		 vm.active_pod ? text("'%s': 'h0'", vm.active_pod) : ""));
	settle();
}

/* `created` stands for a time: the VMs have "p0", and a pod normally has its name. */
static void put_pod_as(const struct pod *pod, const char *phase, const char *created,
		       const char *owner)
{
	put("pods", pod->name,
	    text("'uid': '%s', 'creationTimestamp': '%s', 'ownerReferences': [{'kind': "
		 "'VirtualMachineInstance', 'name': '%s', 'uid': '%s'}],",
		 pod->name, created, owner, uid_of(owner)),
	    text("'spec': {'nodeName': 'h%d'}, 'status': {'phase': '%s'}", pod->node, phase));
}

static void put_pod(const struct pod *pod, const char *phase)
{
	put_pod_as(pod, phase, pod->name, vm.name);
}

/* Plugs a pod of the VM with the MAC and the address of these numbers. Address 0 means no IPAM.
 * dfw-cni's answer must contain `wanted`. */
static struct pod plug_pod(int node, int mac, int ip, const char *wanted)
{
	static int last = 100;
	_cleanup_close_ int fd = socket(AF_UNIX, SOCK_SEQPACKET, 0);
	struct pod pod = {text("p%d", ++last), node, 0, ip};
	struct sockaddr_un to = {.sun_family = AF_UNIX};
	char answer[DFW_CNI_BYTES] = "";
	const char *request;

	put_pod(&pod, "Running");
	on(node);
	pod.ifindex = kernel_add_device_of(pod.name, "veth", bridges[node]);
	request = with_quotes(text(
		"{'container': '%s', 'interface': 'n', 'namespace': '%s', 'pod': '%s', 'network': "
		"'%s', 'dev': '%s', 'ifindex': %u, 'ips': [%s], 'mac': '02:00:00:00:77:%02x'}",
		pod.name, own_namespace(), pod.name, vm.masquerades ? "default" : "x/lan", pod.name,
		pod.ifindex, ip ? text("'10.77.0.%d'", ip) : "", mac));
	snprintf(to.sun_path, sizeof(to.sun_path), DFW_CNI_SOCKET, host->instance);
	CHECK(connect(fd, (struct sockaddr *)&to, sizeof(to)) == 0 &&
	      send(fd, request, strlen(request), 0) > 0);
	run_follower(node);
	CHECK(recv(fd, answer, sizeof(answer) - 1, MSG_DONTWAIT) > 0);
	if (!strstr(answer, wanted))
		CHECK_TEXT(answer, wanted);
	return pod;
}

static struct pod start_pod(int node, int mac, int ip)
{
	return plug_pod(node, mac, ip, "{}");
}

static void end_pod(struct pod *pod)
{
	on(pod->node);
	kernel_remove_device(pod->ifindex);
	pod->ifindex = 0;
	put_pod(pod, "Succeeded");
	settle();
}

static void announce_migration(void)
{
	vm.migration = text("'sourceNode': 'h%d', 'sourcePod': '%s', 'targetNode': 'h%d', "
			    "'targetPod': '%s'",
			    source.node, source.name, target.node, target.name);
	put_vm(text("h%d", source.node), "");
}

static void begin_migration(int mac, int ip)
{
	target = start_pod(!source.node, mac, ip);
	announce_migration();
}

static void report_arrival(void)
{
	vm.status_ip = target.ip;
	put_vm(text("h%d", target.node), ", 'completed': true");
}

/* ---- Packets --------------------------------------------------------------------------------- */

static struct conversation tcp, udp;

/* Sends the next packets through the pod's device. */
static void enter(const struct pod *pod)
{
	on(pod->node);
	for (int i = 1; i <= TAPS; i++)
		host->taps[i] = pod->ifindex;
}

static void check_not_open(const struct pod *pod)
{
	uint32_t programs[16];

	if (pod->ifindex && host == &hosts[pod->node])
		CHECK(device_programs(pod->ifindex, false, programs, ARRAY_SIZE(programs)) > 0 ||
		      (!has_ovs[pod->node] && kernel_has_table() &&
		       !kernel_lets_speak(pod->ifindex)));
}

typeof(follow_call) __real_follow_call, __wrap_follow_call;

int __wrap_follow_call(const struct follow *caller, const struct operation *operation,
		       struct arena *results, const void *arguments, void *result)
{
	const int r = __real_follow_call(caller, operation, results, arguments, result);

	check_not_open(&source);
	check_not_open(&target);
	return r;
}

static void open_flows(void)
{
	const struct side guest = host_side(GUEST), wire = host_side(WIRE);
	struct frame arp = frame_ethernet(&guest, &wire, 0x0806);

	enter(&source);
	frame_arp(&arp, 1, guest.mac, guest.ip4, wire.mac, wire.ip4);
	PATIENTLY ()
		if (device_passes(source.ifindex, false, &arp))
			break;
	tcp = (struct conversation){.vm = GUEST, .peer = WIRE, .vm_port = PORT};
	udp = (struct conversation){.vm = GUEST, .peer = WIRE};
	CHECK(datagram(&udp, false, 9) && datagram(&udp, true, 9) && handshake(&tcp));
	poll(NULL, 0, 500);
}

static bool guest_announces(void)
{
	return datagram(&(struct conversation){.vm = GUEST, .peer = WIRE}, false, 1);
}

static void check_flows(const struct pod *pod)
{
	enter(pod);
	CHECK(guest_announces());
	CHECK(datagram(&udp, true, 9));
	CHECK(goes_on(&tcp));
	CHECK(reaches(WIRE, GUEST, PORT) && !reaches(WIRE, GUEST, FORBIDDEN));
}

static bool calls_named_server(int caller)
{
	return segment(&(struct conversation){.vm = caller, .peer = 80, .peer_port = 443}, false,
		       TH_SYN, 0);
}

static void check_owner(const struct pod *pod)
{
	on(0);
	CHECK(shows(text("-j vport show %s", vm.vport),
		    text("{'host':'h%d','dev':'%s','held':false}", pod->node, pod->name)));
	CHECK_TEXT(warning_of(0), "");
	CHECK_TEXT(warning_of(1), "");
}

/* ---- Stories --------------------------------------------------------------------------------- */

static void start_vm(const char *name, bool masquerades, int ip)
{
	if (source.ifindex) {
		end_pod(&source);
		vm.migration = "";
		put_vm("", "");
	}
	vm = (struct vm){.name = name, .migration = "", .masquerades = masquerades};
	put_vm("", "");
	source = start_pod(0, GUEST, ip);
	vm.vport = text("x:%s%s", source.name, masquerades ? "" : ":n");
	vm.status_ip = ip;
	put_vm("h0", "");
	open_flows();
}

static void complete_migration(void)
{
	report_arrival();
	check_owner(&target);
	end_pod(&source);
	source = target;
	target.ifindex = 0;
}

static void switch_over(void)
{
	check_flows(&source);
	check_flows(&target);
	complete_migration();
	check_flows(&source);
}

static void operate(const char *command, const char *options)
{
	on(source.node);
	CHECK(does(text("%s %s %s", command, vm.vport, options)));
	settle();
}

static void test_bridged_vm(void)
{
	TEST("a VM's flows and DNS names migrate, and its vport moves before the old pod ends")
	{
		start_vm("db", false, 0);
		CHECK(!calls_named_server(GUEST) && resolves(GUEST, "repo.test", "10.77.0.80"));
		begin_migration(2, 0);
		switch_over();
		CHECK(calls_named_server(GUEST));
	}
	TEST("a long copy loses nothing, although the pod's kernel sends from the guest's MAC")
	{
		target = start_pod(0, GUEST, 0);
		enter(&target);
		CHECK(!guest_announces());
		announce_migration();
		enter(&target);
		guest_announces();
		pass_time(.ms = 6000, .round_every_ms = 2000, .keeps_timers = true);
		open_flows();
		for (int i = 0; i < (check_quickly() ? 7 : 35); i++) {
			check_flows(&source);
			pass_time(.ms = 20000);
		}
		switch_over();
	}
	TEST("the guest may run in the target pod for long before KubeVirt reports that")
	{
		begin_migration(2, 0);
		for (int i = 0; i < 12; i++) {
			check_flows(&target);
			pass_time(.ms = 1000);
		}
		complete_migration();
		begin_migration(2, 0);
		switch_over();
	}
	TEST("after a failed migration the vport stays, and the next migration works")
	{
		for (int pod_dies_first = 0; pod_dies_first < 2; pod_dies_first++) {
			begin_migration(GUEST, 0);
			enter(&target);
			guest_announces();
			if (pod_dies_first)
				end_pod(&target);
			put_vm("h0", ", 'completed': true, 'failed': true");
			if (!pod_dies_first) {
				enter(&target);
				CHECK(!guest_announces());
				end_pod(&target);
			}
			check_owner(&source);
			check_flows(&source);
			/* A vport whose VM has sent stays until its device is gone for 5 s. */
			pass_time(.ms = 6000, .round_every_ms = 600);
			on(target.node);
			CHECK(does("vport list --local") && !strstr(printed, "x:"));
		}
		begin_migration(2, 0);
		switch_over();
	}
	TEST("a pod that copies a launcher's metadata gets neither the VM's vport nor its MAC")
	{
		for (int i = 0; i < 2 * NODES; i++) {
			struct pod impostor = start_pod(i % NODES, i < NODES ? 3 : GUEST, 3);

			settle();
			enter(&impostor);
			CHECK(!guest_announces() && !datagram(&udp, true, 9));
			CHECK(reaches(WIRE, 3, PORT) == (i < NODES));
			check_flows(&source);
			end_pod(&impostor);
			check_owner(&source);
		}
	}
}

static void test_outages(void)
{
	TEST("followers and dfwsyncd may restart during the copy")
	{
		begin_migration(2, 0);
		for (int node = 0; node < NODES; node++) {
			start_follower(node);
			syncd_end(node, SIGTERM);
			syncd_start(node);
			pass_time(.ms = 24000, .round_every_ms = 4000);
		}
		switch_over();
	}
	TEST("a follower that misses the whole migration still gets the vport with its flows")
	{
		target = start_pod(!source.node, 2, 0);
		nodes[target.node].is_paused = true;
		announce_migration();
		report_arrival();
		end_pod(&source);
		pass_time(.ms = 12000, .round_every_ms = 4000);
		start_follower(target.node);
		settle();
		check_owner(&target);
		source = target;
		check_flows(&source);
	}
	TEST("while either dfwsyncd is down, the target says so, and the migration waits")
	{
		for (int i = 0; i < 2; i++) {
			target = start_pod(!source.node, 2, 0);
			on(1);
			syncd_end(1, SIGTERM);
			announce_migration();
			CHECK(strstr(warning_of(target.node), "its VM's vport cannot"));
			start_follower(target.node);
			check_flows(&source);
			on(1);
			syncd_start(1);
			pass_time(.ms = 24000, .round_every_ms = 4000);
			switch_over();
		}
	}
}

static void test_addresses(void)
{
	TEST("with IPAM the guest keeps its address, and that of its latest pod is an offer")
	{
		start_vm("ipam", false, GUEST);
		for (int ip = GUEST; ip <= 3; ip++) {
			begin_migration(2, ip);
			switch_over();
		}
		CHECK(shows(text("-j vport show %s", vm.vport),
			    "{'ips':['10.77.0.1'],'tags':{'dfw-offer':'10.77.0.3'}}"));
	}
	TEST("a copy of three hours loses nothing")
	{
		begin_migration(2, 3);
		for (int i = 0; i < 108 && check_state.ok; i++) {
			check_flows(&source);
			/* The daemons' idle turns would take minutes. */
			world_ns += 99 * SECOND;
			pass_time(.ms = 1000);
		}
		switch_over();
	}
	TEST("a silent VM behind its pod's NAT gets the new address, and keeps its names and mode")
	{
		start_vm("nat", true, GUEST);
		CHECK(resolves(GUEST, "repo.test", "10.77.0.80"));
		operate("vport set", "--mode monitor");
		begin_migration(2, 2);
		complete_migration();
		enter(&source);
		CHECK(reaches(WIRE, 2, FORBIDDEN));
		operate("vport set", "--mode enforce");
		enter(&source);
		CHECK(reaches(WIRE, 2, PORT) && !reaches(WIRE, 2, FORBIDDEN));
		CHECK(calls_named_server(2));
	}
	TEST("a quarantine from before or during the copy holds at each step")
	{
		for (int is_early = 0; is_early < 2; is_early++) {
			const int number = 3 - is_early;

			if (is_early)
				operate("quarantine", "");
			target = start_pod(!source.node, number, number);
			enter(&target);
			CHECK(reaches(WIRE, number, PORT) == !is_early);
			announce_migration();
			operate("quarantine", "");
			enter(&target);
			CHECK(!datagram(&(struct conversation){.vm = number, .peer = WIRE}, false,
					1));
			complete_migration();
			enter(&source);
			CHECK(!reaches(WIRE, number, PORT));
			operate("unquarantine", "");
			enter(&source);
			CHECK(reaches(WIRE, number, PORT));
		}
	}
	TEST("a VM from outside the cluster is reported, and adopts only in a secondary network")
	{
		for (int masquerades = 0; masquerades < 2; masquerades++) {
			end_pod(&source);
			vm = (struct vm){.name = text("far%d", masquerades),
					 .migration = "",
					 .masquerades = masquerades,
					 .status_ip = GUEST};
			source = (struct pod){.name = "far", .node = 9};
			put_vm("h9", "");
			begin_migration(GUEST, masquerades ? GUEST : 2);
			enter(&target);
			CHECK(goes_on(&tcp) == !masquerades && reaches(WIRE, GUEST, PORT));
			report_arrival();
			enter(&target);
			CHECK(reaches(WIRE, GUEST, PORT));
			CHECK(strstr(warning_of(target.node), "migrates without its flows"));
			source = target;
			target.ifindex = 0;
		}
	}
}

static void test_claims(void)
{
	TEST("an older pod cannot take the vport of a running VM, whoever owns the launcher")
	{
		struct pod thief;

		start_vm("prey", true, GUEST);
		operate("quarantine", "");
		thief = start_pod(0, 3, 3);
		put_pod_as(&thief, "Running", "p1", vm.name);
		settle();
		check_owner(&source);
		put_pod_as(&source, "Running", source.name, "nobody");
		start_follower(0);
		settle();
		enter(&source);
		CHECK(!reaches(WIRE, GUEST, PORT));
		end_pod(&thief);
	}
	TEST("a quarantine migrates to a pod that has lost its owner")
	{
		const char *name = vm.name;

		vm.name = "nobody";
		target = start_pod(1, 2, 2);
		vm.name = name;
		announce_migration();
		complete_migration();
		enter(&source);
		CHECK(!reaches(WIRE, 2, PORT));
		operate("unquarantine", "");
		enter(&source);
		CHECK(reaches(WIRE, 2, PORT));
	}
	TEST("a pod that is older than the VM does not keep it from its launcher")
	{
		put_pod_as(&(struct pod){.name = "old"}, "Running", "a", "young");
		start_vm("young", false, 0);
		CHECK(does(text("-j vport show %s", vm.vport)) && strstr(printed, "u-young"));
	}
	TEST("a pod that starts just before or after the first launcher does not get the VM")
	{
		for (int i = 0; i < 4; i++) {
			const bool is_first = i % 2, fools_kubevirt = i / 2;
			struct pod thief = {};

			end_pod(&source);
			vm = (struct vm){.name = text("raced%d", i), .migration = ""};
			put_vm("", "");
			if (is_first)
				thief = start_pod(0, 3, 3);
			source = start_pod(0, GUEST, 0);
			if (!is_first)
				thief = start_pod(0, 3, 3);
			vm.vport = text("x:%s:n", source.name);
			vm.active_pod = fools_kubevirt ? NULL : source.name;
			put_vm("h0", "");
			CHECK(!strstr(warning_of(0), "several pods") == !fools_kubevirt);
			enter(&thief);
			CHECK(!guest_announces() && reaches(WIRE, 3, PORT));
			CHECK(does(text("-j vport show x:%s:n", thief.name)) &&
			      !strstr(printed, "u-raced"));
			open_flows();
			end_pod(&thief);
			vm.active_pod = source.name;
			put_vm("h0", "");
			check_owner(&source);
			CHECK(strstr(printed, "u-raced"));
			check_flows(&source);
		}
		vm.active_pod = NULL;
	}
	TEST("a follower activates neither a running VM's vport nor an operator's")
	{
		const struct follow *follow = &nodes[!source.node].follow;
		const struct migrate_activate_arguments running = {.vport = vm.vport};
		const struct migrate_activate_arguments operators_own = {.vport = "own"};

		begin_migration(2, 0);
		on(target.node);
		CHECK(does("vport add own --dev absent0 --mac 02:00:00:00:77:63"));
		CHECK(strstr(failure_text(follow_command(follow, migrate_activate, &operators_own)),
			     "closed to followers"));
		CHECK(follow_command(follow, migrate_activate, &running) < 0);
		switch_over();
	}
}

static bool guest_is_cut_off(void)
{
	enter(&source);
	return !guest_announces() && !reaches(WIRE, GUEST, PORT);
}

static void restart_vm(int node)
{
	end_pod(&source);
	vm.restarts++;
	put_vm("", "");
	source = start_pod(node, GUEST, GUEST);
}

static void test_restarts(void)
{
	TEST("a VM that restarts on any node stays in quarantine, from its first packet")
	{
		start_vm("jailed", true, GUEST);
		operate("quarantine", "");
		for (int i = 0; i < 3; i++) {
			restart_vm(i % NODES);
			CHECK(guest_is_cut_off());
			put_vm(text("h%d", source.node), "");
			CHECK(guest_is_cut_off());
			vm.vport = text("x:%s", source.name);
			check_owner(&source);
			CHECK(shows("-j vport list", "[{'state':'quarantined'}]"));
		}
	}
	TEST("`unquarantine` releases it for good")
	{
		operate("unquarantine", "");
		CHECK(!guest_is_cut_off());
		restart_vm(0);
		put_vm("h0", "");
		CHECK(!guest_is_cut_off());
	}
	TEST("the next instance inherits the quarantine of a pod that has yet to end")
	{
		struct pod former = source;

		vm.vport = text("x:%s", source.name);
		operate("quarantine", "");
		vm.restarts++;
		put_vm("", "");
		source = start_pod(1, 2, 2);
		put_vm("h1", "");
		enter(&source);
		CHECK(!reaches(WIRE, 2, PORT));
		end_pod(&former);
		CHECK(does(text("unquarantine %s", vm.vport)));
		vm.vport = text("x:%s", source.name);
		operate("unquarantine", "");
		enter(&source);
		CHECK(reaches(WIRE, 2, PORT));
	}
}

static bool parts_first_node(const char *one, const char *other)
{
	return streq(one, hosts[0].folder) != streq(other, hosts[0].folder);
}

/* Only the second node's instance counts, with all rights of its address. */
static void check_successor(void)
{
	check_flows(&source);
	CHECK(shows(text("-j vport show %s", vm.vport), "{'host':'h1','state':'enforcing'}"));
	CHECK_TEXT(warning_of(1), "");
}

static bool sends_arp(const struct pod *pod)
{
	const struct side guest = host_side(GUEST), wire = host_side(WIRE);
	struct frame arp = frame_ethernet(&guest, &wire, 0x0806);

	on(pod->node);
	frame_arp(&arp, 1, guest.mac, guest.ip4, wire.mac, wire.ip4);
	return device_passes(pod->ifindex, false, &arp);
}

static void fail_over(const char *name, int ip)
{
	struct pod former, stranger;

	start_vm(name, false, ip);
	former = source;
	nodes[0].is_paused = true;
	world_parts = parts_first_node;
	pass_time(.ms = 40000, .round_every_ms = 4000);

	vm.name = text("not-%s", name);
	put_vm("", "");
	stranger = plug_pod(1, GUEST, 0, "that host is down");
	end_pod(&stranger);

	vm.name = name;
	vm.restarts++;
	put_vm("", "");
	source = start_pod(1, GUEST, ip);
	vm.vport = text("x:%s:n", source.name);
	put_vm("h1", "");
	pass_time(.ms = 8000, .round_every_ms = 2000);
	open_flows();
	check_successor();
	CHECK(dfwctl("vport list") >= 0 && !strstr(printed, former.name));

	CHECK(sends_arp(&former));
	world_parts = NULL;
	for (int i = 0; i < 10; i++) {
		pass_time(.ms = 4000);
		check_successor();
	}
	nodes[0].is_paused = false;
	settle();
	CHECK(!sends_arp(&former));
	CHECK(strstr(warning_of(0), "has ended"));
	check_successor();
	end_pod(&former);
	pass_time(.ms = 8000, .round_every_ms = 2000);
	check_owner(&source);
	CHECK(does("vport list") && !strstr(printed, former.name));
}

static void test_deaths(void)
{
	TEST("a lost node's VM starts elsewhere with its MAC, and the node takes nothing back")
	{
		fail_over("ha", 0);
	}
	TEST("so does a VM with a fixed address")
	{
		fail_over("fixed", GUEST);
	}
	TEST("the old vport also goes if the next instance starts before its node counts as dead")
	{
		struct pod former;

		start_vm("quick", true, GUEST);
		former = source;
		nodes[0].is_paused = true;
		world_parts = parts_first_node;
		vm.restarts++;
		put_vm("", "");
		source = start_pod(1, 2, 2);
		put_vm("h1", "");
		pass_time(.ms = 40000, .round_every_ms = 4000);
		on(1);
		CHECK(dfwctl("vport list") >= 0 && strstr(printed, source.name));
		CHECK(!strstr(printed, former.name));
		world_parts = NULL;
		nodes[0].is_paused = false;
		end_pod(&former);
		pass_time(.ms = 40000, .round_every_ms = 4000);
	}
	TEST("an ended instance on a live node gives its MAC to the next one")
	{
		struct pod former;

		start_vm("hasty", false, GUEST);
		former = source;
		vm.restarts++;
		put_vm("", "");
		source = start_pod(1, GUEST, GUEST);
		vm.vport = text("x:%s:n", source.name);
		put_vm("h1", "");
		CHECK(!sends_arp(&former) && sends_arp(&source));
		end_pod(&former);
		check_owner(&source);
	}
}

/* ---- The guest and its pod ------------------------------------------------------------------- */

/* Returns whether the guest may answer ARP for an address, at once or after dfwd has learned it. */
static bool uses_address(const struct pod *pod, int mac, int ip)
{
	const struct side wire = host_side(WIRE), address = host_side(ip), guest = host_side(mac);
	struct frame arp = frame_ethernet(&guest, &wire, 0x0806);

	frame_arp(&arp, 2, guest.mac, address.ip4, wire.mac, wire.ip4);
	for (int i = 0; i < 4; i++) {
		on(pod->node);
		if (device_passes(pod->ifindex, false, &arp))
			return true;
		pass_time(.ms = 600);
	}
	return false;
}

/* A DHCP client first probes for its new address (RFC 5227). */
static void probe_address(const struct pod *pod, int mac, int ip)
{
	static const uint8_t none[6];
	const struct side address = host_side(ip), guest = host_side(mac);
	struct frame arp = frame_ethernet(&guest, &guest, 0x0806);

	memset(arp.bytes, 0xff, sizeof(guest.mac));
	frame_arp(&arp, 1, guest.mac, none, none, address.ip4);
	on(pod->node);
	CHECK(device_passes(pod->ifindex, false, &arp));
	pass_time(.ms = 600);
}

/* A VM of the random test, with the address that its guest has got at its last boot. */
struct leased_vm {
	struct vm vm;
	struct pod pod;
	int lease;
};

static bool is_pods_address(const struct leased_vm *all, size_t nr, int ip)
{
	for (size_t i = 0; i < nr; i++)
		if (all[i].pod.ip == ip)
			return true;
	return false;
}

static bool is_leased(const struct leased_vm *all, size_t nr, int ip)
{
	for (size_t i = 0; i < nr; i++)
		if (all[i].lease == ip)
			return true;
	return false;
}

#define FIRST_LEASE 20

static size_t roll(size_t sides)
{
	static unsigned int seed = 1;

	return (size_t)rand_r(&seed) % sides;
}

static void migrate_with_ipam(struct leased_vm *all, size_t nr, struct leased_vm *one)
{
	int lowest_free = FIRST_LEASE;

	while (is_pods_address(all, nr, lowest_free))
		lowest_free++;
	vm = one->vm;
	source = one->pod;
	begin_migration(2, lowest_free);
	CHECK(uses_address(&source, vm.mac, one->lease));
	complete_migration();
	one->vm = vm;
	one->pod = source;
}

static void check_leases(const struct leased_vm *all, size_t nr)
{
	for (size_t i = 0; i < nr; i++) {
		const struct leased_vm *one = &all[i], *other = &all[(i + 1) % nr];

		CHECK(uses_address(&one->pod, one->vm.mac, one->lease));
		CHECK(!uses_address(&one->pod, one->vm.mac, other->lease));
		CHECK(shows(text("-j vport show %s", one->vm.vport),
			    text("{'ips':['10.77.0.%d'],'learned_ips':[]}", one->lease)));
	}
	CHECK_TEXT(warning_of(0), "");
	CHECK_TEXT(warning_of(1), "");
}

static void test_leases(void)
{
	struct leased_vm all[3] = {};
	const size_t nr = ARRAY_SIZE(all);

	TEST("a drain moves each VM, although its new pod gets the address of the VM before it")
	{
		for (size_t i = 0; i < nr; i++) {
			const int ip = FIRST_LEASE + (int)i;

			vm = (struct vm){
				.name = text("leased%zu", i), .migration = "", .mac = ip + 20};
			put_vm("", "");
			source = start_pod(0, vm.mac, ip);
			vm.vport = text("x:%s:n", source.name);
			vm.status_ip = ip;
			put_vm("h0", "");
			all[i] = (struct leased_vm){vm, source, ip};
		}
		for (size_t i = 0; i < nr; i++)
			migrate_with_ipam(all, nr, &all[i]);
		check_leases(all, nr);
	}
	TEST("a new VM whose pod gets a guest's address starts without it, and that is reported")
	{
		vm = (struct vm){.name = "late", .migration = "", .mac = 50};
		put_vm("", "");
		source = start_pod(0, vm.mac, all[2].lease);
		put_vm("h0", "");
		CHECK(strstr(warning_of(0), all[2].vm.vport));
		CHECK(!uses_address(&source, vm.mac, all[2].lease));
		CHECK(!uses_address(&source, vm.mac, 99));
		end_pod(&source);
		pass_time(.ms = 6000, .round_every_ms = 600);
		check_leases(all, nr);
	}
	TEST("through random reboots and migrations, each guest has just the address that it uses")
	{
		for (int step = 0; step < 14 && check_state.ok; step++) {
			struct leased_vm *one = &all[step < 3 ? (size_t)step : roll(nr)];

			if (!is_leased(all, nr, one->pod.ip) && (step < 3 || roll(2))) {
				one->lease = one->pod.ip;
				probe_address(&one->pod, one->vm.mac, one->lease);
				CHECK(uses_address(&one->pod, one->vm.mac, one->lease));
				pass_time(.ms = 12000, .round_every_ms = 3000);
			} else {
				migrate_with_ipam(all, nr, one);
			}
			check_leases(all, nr);
		}
		source.ifindex = 0;
		for (size_t i = 0; i < nr; i++) {
			vm = all[i].vm;
			end_pod(&all[i].pod);
		}
	}
}

/* Sends a frame from the MAC of the launcher's bridge, and returns whether the VM is ready. */
static bool is_ready_after(const struct frame *frame)
{
	on(source.node);
	device_passes(source.ifindex, false, frame);
	pass_time(.ms = 2000, .round_every_ms = 1000);
	on(source.node);
	CHECK(dfwctl(text("-j vport readiness %s", vm.vport)) >= 0);
	return !strstr(printed, "source-mac");
}

static void test_launchers_frames(void)
{
	TEST("the launcher's own frames are no obstacle to readiness, but a guest's other MAC is")
	{
		const struct side bridge = host_side(60), wire = host_side(WIRE);
		static const uint8_t server[] = {169, 254, 75, 10};
		struct frame own = frame_ethernet(&bridge, &wire, 0x0806), forged = own;

		start_vm("trial", false, GUEST);
		operate("vport set", "--mode monitor");
		frame_arp(&own, 1, bridge.mac, server, wire.mac, wire.ip4);
		frame_arp(&forged, 1, bridge.mac, bridge.ip4, wire.mac, wire.ip4);
		CHECK(is_ready_after(&own));
		CHECK(!is_ready_after(&forged));
		operate("vport set", "--mode enforce");
		on(source.node);
		CHECK(!device_passes(source.ifindex, false, &own));
	}
}

/* ---- Migrations into another namespace ------------------------------------------------------- */

static struct vm sender;

static void put_both_instances(const char *outcome)
{
	const struct vm receiver = vm;

	put_vm(text("h%d", target.node), outcome);
	vm = sender;
	vm.migration = receiver.migration;
	put_vm(text("h%d", source.node), outcome);
	vm = receiver;
}

static void begin_migration_to(const char *namespace, int ip)
{
	const char *source_uid = uid_of(vm.name);

	sender = vm;
	vm.namespace = namespace;
	vm.restarts++;
	vm.status_ip = 0;
	vm.migration = text("'sourceState': {'virtualMachineInstanceUID': '%s'}", source_uid);
	put_vm("", "");
	target = start_pod(!source.node, GUEST, ip);
	put_vm(text("h%d", target.node), "");
	vm.migration = text("%s, 'targetState': {'virtualMachineInstanceUID': '%s'}, 'sourceNode': "
			    "'h%d', 'sourcePod': '%s', 'targetNode': 'h%d', 'targetPod': '%s'",
			    vm.migration, uid_of(vm.name), source.node, source.name, target.node,
			    target.name);
	put_both_instances("");
}

static void complete_migration_to_namespace(void)
{
	const struct vm receiver = vm;

	vm.status_ip = target.ip;
	put_both_instances(", 'completed': true");
	vm = sender;
	end_pod(&source);
	vm = receiver;
	source = target;
	target.ifindex = 0;
	pass_time(.ms = 6000, .round_every_ms = 600);
	check_owner(&source);
	CHECK(shows(text("-j vport show %s", vm.vport),
		    text("{'vm_id':'kubernetes/%s/%s','tags':{'k8s:namespace':'%s'}}", vm.namespace,
			 vm.name, vm.namespace)));
	CHECK(strstr(printed, uid_of(vm.name)));
}

static void test_namespaces(void)
{
	TEST("a failed migration into another namespace leaves the VM as it was")
	{
		start_vm("mover", false, GUEST);
		begin_migration_to("y", 2);
		put_both_instances(", 'completed': true, 'failed': true");
		end_pod(&target);
		vm = sender;
		pass_time(.ms = 6000, .round_every_ms = 600);
		check_owner(&source);
		check_flows(&source);
	}
	TEST("a VM takes its MAC, address and flows into another namespace, and migrates on there")
	{
		begin_migration_to("y", 2);
		check_flows(&source);
		check_flows(&target);
		complete_migration_to_namespace();
		check_flows(&source);
		begin_migration(GUEST, 3);
		switch_over();
	}
	TEST("it cannot leave a quarantine that way")
	{
		operate("quarantine", "");
		begin_migration_to("x", 2);
		enter(&target);
		CHECK(!guest_announces());
		complete_migration_to_namespace();
		CHECK(guest_is_cut_off());
		/* That of its former id would close each later guest with its MAC. */
		CHECK(does("unquarantine kubernetes/y/mover"));
		settle();
		CHECK(guest_is_cut_off());
		operate("unquarantine", "");
		CHECK(!guest_is_cut_off());
	}
}

static void test_open_vswitch(void)
{
	TEST("on Open vSwitch no device is ever open, also while the migration cannot begin")
	{
		uint32_t programs[16];

		on(1);
		bridges[1] = kernel_add_device_of("ovs-system", "openvswitch", 0);
		has_ovs[1] = true;
		start_vm("ovs", false, 0);
		target = start_pod(1, 2, 0);
		on(0);
		syncd_end(0, SIGTERM);
		announce_migration();
		CHECK(strstr(warning_of(1), "cannot migrate yet"));
		on(1);
		dfwd_end(SIGKILL);
		CHECK(dfwd_start());
		enter(&target);
		CHECK(device_programs(target.ifindex, false, programs, ARRAY_SIZE(programs)) > 0);
		CHECK(!reaches(WIRE, 2, PORT));
		on(0);
		syncd_start(0);
		pass_time(.ms = 24000, .round_every_ms = 4000);
		complete_migration();
		open_flows();
		begin_migration(2, 0);
		switch_over();
	}
}

int main(void)
{
	const char *policy =
		"'spec': {'podSelector': {}, 'ingress': [{'ports': [{'port': 7000}]}]}";

	log_set_level(LOG_CRIT);
	operators = NODES;
	kernel_polls_changes = true;
	TEST("two nodes of a cluster follow Kubernetes")
	{
		CHECK(say(make_cluster()));
		CHECK(enforces("tier names {\n dns: allow out to 10.77.0.53 service dns\n"
			       "repo: allow out to fqdn repo.test service https\n"
			       "rest: drop out service https\n}\n"));
		put_in("", "namespaces", "x", "", "'spec': {}");
		put_in("", "namespaces", "y", "", "'spec': {}");
		put("networkpolicies", "in", "", policy);
		put("multi-networkpolicies", "in",
		    "'annotations': {'k8s.v1.cni.cncf.io/policy-for': 'lan'},", policy);
		put_in("y", "multi-networkpolicies", "in",
		       "'annotations': {'k8s.v1.cni.cncf.io/policy-for': 'x/lan'},", policy);
		for (int node = 0; node < NODES; node++) {
			start_follower(node);
			bridges[node] = kernel_add_device_of("br0", "bridge", 0);
		}
	}
	test_leases();
	test_launchers_frames();
	test_namespaces();
	test_restarts();
	test_bridged_vm();
	test_outages();
	test_addresses();
	test_claims();
	test_deaths();
	test_open_vswitch();
	for (int node = 0; node < NODES; node++)
		follow_free(&nodes[node].follow);
	return cluster_end();
}
