// SPDX-License-Identifier: GPL-2.0
/*
 * Packets of pods while the API server delays each watch by itself, and pods that other nodes know
 * only from the cluster's registry. The pod at 10.77.0.N is "pN". Arguments: [SEED [STEPS]].
 */
#define PER_PROCESS thread_local
#include <dfw/cni.h>

#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"
#include "follow/core/loop.h"
#include "selftests/support/simulated_http.h"

#define CLIENTS	   2  /* p1 may call only friends, and p2 all but strangers */
#define ANCHOR	   10 /* the friend to which the held connections lead */
#define LAST	   14
#define SERVICE	   96
#define PORT	   7000
#define ROLE(name) "{'podSelector': {'matchLabels': {'role': '" name "'}}}"

static struct follow follow;

/* ---- The API server -------------------------------------------------------------------------- */

enum resource { PODS, SLICES, SERVICES, POLICIES, CLUSTER_POLICIES, NAMESPACES, NODES, RESOURCES };

struct change {
	const char *name, *object;
	bool deletes;
};

static struct history {
	const char *path;
	LIST_OF(struct change) changes;
	size_t visible; /* the later changes are delayed */
} histories[RESOURCES] = {
	{.path = "/pods?"},
	{.path = "/endpointslices?"},
	{.path = "/services?"},
	{.path = "/networkpolicies?"},
	{.path = "/clusternetworkpolicies?"},
	{.path = "/namespaces?"},
	{.path = "/nodes?"},
};

/* A NULL body deletes the object. */
static void put(enum resource resource, const char *name, const char *metadata, const char *body)
{
	struct history *history = &histories[resource];
	const char *object = text(
		"{'metadata': {%s 'namespace': '%s', 'name': '%s', 'resourceVersion': '%zu'}, %s}",
		metadata, resource < CLUSTER_POLICIES ? "x" : "", name, history->changes.nr + 1,
		string_or(body, "'spec': {}"));

	*list_push(&arena, &history->changes) = (struct change){name, object, !body};
}

static void serve_list(struct http_call *call, const struct history *history)
{
	_cleanup_dict_ DICT_OF(struct change) latest = {};
	const char *items = "{}";

	for (size_t i = 0; i < history->visible; i++)
		dict_put(&latest, history->changes.items[i].name, &history->changes.items[i]);
	dict_for_each (change, &latest)
		if (!change->deletes)
			items = text("%s, %s", items, change->object);
	finish(call, 0, 200,
	       text("{'metadata': {'resourceVersion': '%zu'}, 'items': [%s]}", history->visible,
		    items));
}

long http_status(const struct http_call *call UNUSED)
{
	return 200;
}

static void serve_call(struct http_call *call)
{
	const struct history none = {}, *history = &none;

	for (size_t i = 0; i < RESOURCES; i++)
		if (strstr(call->path, histories[i].path))
			history = &histories[i];
	if (!call->line)
		return serve_list(call, history);
	while (call->version < history->visible) {
		const struct change *change = &history->changes.items[call->version++];

		send_event(call, text("{'type': '%s', 'object': %s}",
				      change->deletes ? "DELETED" : "MODIFIED", change->object));
	}
}

/* ---- The Service and its pods ---------------------------------------------------------------- */

static struct pod {
	unsigned int uid; /* 0: there is none */
	const char *role; /* NULL: it has no labels. "blue" and "green" are friends */
	bool is_selected, is_ready;
} pods[LAST + 1];

static void put_slice(void)
{
	const char *endpoints = "{}";
	bool has_stranger = false;

	for (int i = ANCHOR; i <= LAST; i++) {
		if (!pods[i].uid || !pods[i].is_selected)
			continue;
		has_stranger |= pods[i].is_ready && streq(pods[i].role, "stranger");
		endpoints = text("%s, {'addresses': ['10.77.0.%d'], 'conditions': {'ready': %s}, "
				 "'targetRef': {'kind': 'Pod', 'uid': '%u'}}",
				 endpoints, i, pods[i].is_ready ? "true" : "false", pods[i].uid);
	}
	put(SLICES, "db-1", "'labels': {'kubernetes.io/service-name': 'db'},",
	    text("'ports': [{'port': %d}], 'endpoints': [%s], 'note': '%s'", PORT, endpoints,
		 has_stranger ? "stranger" : ""));
}

static bool stranger_serves(void)
{
	return strstr(histories[SLICES].changes.items[histories[SLICES].visible - 1].object,
		      "stranger");
}

static void put_pod(int i, struct pod pod)
{
	const char *body = text(
		"'spec': {'nodeName': 'far'}, 'status': {'podIPs': [{'ip': '10.77.0.%d'}]}", i);

	pods[i] = pod;
	put(PODS, text("p%d", i),
	    text("'uid': '%u', 'labels': {'role': '%s', 'app': '%s'},", pod.uid,
		 string_or(pod.role, ""), pod.is_selected ? "db" : ""),
	    pod.uid ? body : NULL);
	put_slice();
}

static void put_service(void)
{
	put(SERVICES, "db", "",
	    text("'spec': {'clusterIPs': ['10.77.0.%d'], 'selector': {'app': 'db'}, 'ports': "
		 "[{'port': %d}, {'port': %d, 'protocol': 'UDP'}]}",
		 SERVICE, PORT, PORT));
}

static void put_admin_denial(const char *subject, const char *rules)
{
	put(CLUSTER_POLICIES, subject, "",
	    text("'spec': {'tier': 'Admin', 'priority': 1, 'subject': {'pods': " ROLE(
			 "%s") "}, %s}",
		 subject, rules));
}

static void put_policies(const char *friend, const char *denied)
{
	put(POLICIES, "out", "",
	    text("'spec': {'podSelector': {'matchLabels': {'role': 'narrow'}}, 'egress': [{'to': "
		 "[" ROLE("%s") ", " ROLE("green") "]}]}",
		 friend));
	put_admin_denial(
		"wide",
		text("'egress': [{'action': 'Deny', 'to': [{'pods': " ROLE("%s") "}]}]", denied));
}

/* ---- Packets --------------------------------------------------------------------------------- */

static struct conversation held[CLIENTS + 1]; /* the first goes to the anchor's own address */
static struct conversation other[CLIENTS];
static bool is_monitoring;
static bool may_stall; /* a label and its policy may be out of step */

static bool dials(struct conversation *c, int client, int peer)
{
	*c = (struct conversation){.vm = client, .peer = peer, .peer_port = PORT};
	return segment(c, false, TH_SYN, 0) && segment(c, true, TH_SYN | TH_ACK, 0) &&
	       segment(c, false, TH_ACK, 0);
}

/* Plays kube-proxy, which gives a flow to this endpoint. */
static bool translates(const struct conversation *c, uint8_t protocol, int endpoint)
{
	if (world->nr_dnat == ARRAY_SIZE(world->dnat))
		return false;
	world->dnat[world->nr_dnat++] = (struct dnat_entry){
		.protocol = protocol,
		.client = {{10, 77, 0, (uint8_t)c->vm}, c->vm_port},
		.service = {{10, 77, 0, (uint8_t)c->peer}, c->peer_port},
		.endpoint = {{10, 77, 0, (uint8_t)endpoint}, PORT},
	};
	return true;
}

static bool dials_service(struct conversation *c, int client, int endpoint)
{
	return dials(c, client, SERVICE) && translates(c, IPPROTO_TCP, endpoint);
}

static void check_held(void)
{
	/* Keepalives, whose loss leaves no gap in the sequence numbers. */
	for (size_t i = 0; may_stall && i < ARRAY_SIZE(held); i++)
		segment(&held[i], world_below(2), TH_ACK, 0);
	if (is_monitoring && !may_stall)
		is_monitoring = CHECK(goes_on(&held[0])) && CHECK(goes_on(&held[1])) &&
				CHECK(goes_on(&held[2]));
}

/* Gives dfwd the time to revalidate. */
static void let_pass(int ms)
{
	poll(NULL, 0, ms);
	check_held();
}

static void check_new_connections(bool pass)
{
	for (int client = 1; client <= CLIENTS; client++)
		CHECK(dials(&(struct conversation){}, client, SERVICE) == pass);
}

typeof(follow_call) __real_follow_call, __wrap_follow_call;

/* Packets also come between the changes of one round. */
int __wrap_follow_call(const struct follow *caller, const struct operation *operation,
		       struct arena *results, const void *arguments, void *result)
{
	const int r = __real_follow_call(caller, operation, results, arguments, result);

	check_held();
	return r;
}

/* ---- The follower ---------------------------------------------------------------------------- */

static void catch_up(void)
{
	int r;

	for (size_t i = 0; i < RESOURCES; i++)
		histories[i].visible = histories[i].changes.nr;
	r = follow_round(&follow);
	for (int i = 0; i < 10 && r == -EINPROGRESS; i++)
		r = follow_round(&follow);
	if (!CHECK(r == 0))
		printf("# %s\n", failure_text(r));
	let_pass(200);
}

static void start_follower(int node)
{
	follow_free(&follow);
	on(node);
	follow = (struct follow)FOLLOW_INIT;
	follow.instance = host->instance;
	follow.reader = &kubernetes_follower;
	tags_add(&arena, &follow.settings, "server", "https://api");
	tags_add(&arena, &follow.settings, "certificate", "none");
	tags_add(&arena, &follow.settings, "node", text("h%d", node));
	tags_add(&arena, &follow.settings, "cni", "none");
	keyed_sort(&follow.settings);
	CHECK(follow.reader->open(&follow, &follow.state) == 0);
	catch_up();
}

/* Starts a pod on the follower's node. As during a postStart hook, the API lacks its address. */
static void start_pod(int number, int tap, const char *labels)
{
	_cleanup_close_ int fd = socket(AF_UNIX, SOCK_SEQPACKET, 0);
	struct sockaddr_un to = {.sun_family = AF_UNIX};
	char answer[DFW_CNI_BYTES] = "";
	const char *request;

	put(PODS, text("p%d", number), text("'labels': {%s},", labels),
	    text("'spec': {'nodeName': 'h%td'}", host - hosts));
	catch_up();
	if (host->taps[tap])
		kernel_remove_device(host->taps[tap]);
	host->taps[tap] = kernel_add_device(text("tap%d", tap));
	request = with_quotes(
		text("{'container': 'c%d', 'interface': 'eth0', 'namespace': 'x', 'pod': 'p%d', "
		     "'network': 'default', 'dev': 'tap%d', 'ifindex': %u, 'ips': ['10.77.0.%d'], "
		     "'mac': '02:00:00:00:77:%02x'}",
		     number, number, tap, host->taps[tap], number, number));
	snprintf(to.sun_path, sizeof(to.sun_path), DFW_CNI_SOCKET, host->instance);
	CHECK(connect(fd, (struct sockaddr *)&to, sizeof(to)) == 0 &&
	      send(fd, request, strlen(request), 0) > 0);
	poll(NULL, 0, 1000);
	for (int round = 0; round < 2 && !*answer; round++) {
		catch_up();
		recv(fd, answer, sizeof(answer) - 1, MSG_DONTWAIT);
	}
	CHECK_TEXT(answer, "{}");
}

/* ---- Stories --------------------------------------------------------------------------------- */

static void leave_only_anchor(void)
{
	put_pod(ANCHOR, (struct pod){1, "blue", true, true});
	for (int i = ANCHOR + 1; i <= LAST; i++)
		put_pod(i, (struct pod){});
	catch_up();
}

static void begin_story(void)
{
	is_monitoring = false;
	world->nr_dnat = 0;
	put_policies("blue", "stranger");
	put_service();
	leave_only_anchor();
	is_monitoring = CHECK(dials(&held[0], 1, ANCHOR) && dials_service(&held[1], 1, ANCHOR) &&
			      dials_service(&held[2], 2, ANCHOR));
}

static void change_any_pod(void)
{
	static const char *const roles[] = {"blue", "green", "stranger"};
	static unsigned int last_uid = 100;
	const int i = ANCHOR + (int)world_below(LAST - ANCHOR + 1);
	struct pod pod = pods[i];

	if (i == ANCHOR) {
		pod.role = roles[world_below(2)];
	} else if (!pod.uid) {
		pod = (struct pod){++last_uid, roles[world_below(3)], true, world_below(3)};
	} else if (world_below(2)) {
		pod.uid = 0;
	} else if (world_below(2) || streq(pod.role, "stranger")) {
		pod.is_ready = !pod.is_ready;
	} else {
		pod.is_selected = !pod.is_selected;
		pod.role = pod.is_selected ? "blue" : NULL;
	}
	put_pod(i, pod);
}

static bool has_service = true;

/* None of these changes alters the verdict for a pod. */
static void change_other_object(enum resource resource)
{
	const char *labels = text("'labels': {'n': '%u'},", world_below(3));

	if (resource == SERVICES) {
		has_service = world_below(3);
		if (has_service)
			put_service();
		else
			put(SERVICES, "db", "", NULL);
	} else if (resource == POLICIES) {
		put(POLICIES, "more", "",
		    text("'spec': {'podSelector': {'matchLabels': {'role': 'narrow'}}, 'egress': "
			 "[{'ports': [{'port': %u}]}]}",
			 1 + world_below(3)));
	} else if (resource == CLUSTER_POLICIES) {
		put_admin_denial("narrow", text("'egress': [{'action': 'Deny', 'to': "
						"[{'networks': ['10.%u.0.0/16']}]}]",
						world_below(3)));
	} else if (resource == NAMESPACES || resource == NODES) {
		put(resource, "x", labels, "'spec': {}");
	}
}

static void deliver_some(void)
{
	for (struct history *watch = histories; watch < histories + RESOURCES; watch++)
		if (world_below(3) == 0)
			watch->visible +=
				world_below((uint32_t)(watch->changes.nr - watch->visible + 1));
	CHECK(follow_round(&follow) == 0);
	let_pass(100);
}

static void play_step(void)
{
	struct conversation denied[LAST + 1];
	size_t nr_denied = 0;

	change_any_pod();
	change_other_object(world_below(RESOURCES));
	if (world_below(30) == 0) {
		leave_only_anchor();
		put_pod(ANCHOR, (struct pod){1, "blue", false, true});
		put_pod(ANCHOR, (struct pod){1, "blue", true, true});
	}
	deliver_some();
	if (world_below(8) > 0 || !has_service)
		return;
	/* kube-proxy is up to date, so it may give a connection to a denied pod. */
	for (int i = ANCHOR; i <= LAST; i++)
		if (pods[i].uid && pods[i].is_ready && streq(pods[i].role, "stranger"))
			nr_denied +=
				dials_service(&denied[nr_denied], 1 + (int)world_below(CLIENTS), i);
	catch_up();
	check_new_connections(!stranger_serves());
	while (nr_denied > 0)
		CHECK(!goes_on(&denied[--nr_denied]));
	world->nr_dnat = CLIENTS;
}

static void deny_anchor(bool by_label)
{
	is_monitoring = false;
	if (by_label)
		put_pod(ANCHOR, (struct pod){1, "stranger", pods[ANCHOR].is_selected, true});
	else
		put_policies("nobody", "blue");
	catch_up();
	CHECK(!goes_on(&held[0]) && !goes_on(&held[1]));
	if (!pods[ANCHOR].is_selected)
		return;
	check_new_connections(false);
	CHECK(!goes_on(&held[2]));
}

static void test_stories(void)
{
	TEST("a denied pod stops new connections only while it serves, and ends no old one")
	{
		begin_story();
		for (int is_ready = 0; is_ready < 2; is_ready++) {
			put_pod(LAST, (struct pod){2, "stranger", true, is_ready});
			catch_up();
			check_new_connections(!is_ready);
		}
	}
	TEST("an unknown endpoint gets no new connection of an isolated pod, and ends no old one")
	{
		begin_story();
		put_pod(LAST, (struct pod){2, "stranger", true, true});
		histories[SLICES].visible++;
		CHECK(follow_round(&follow) == 0 && !dials(&other[0], 1, SERVICE));
		let_pass(200);
	}
	TEST("a connection ends that kube-proxy gave to a denied pod before the follower knew")
	{
		begin_story();
		put_pod(LAST, (struct pod){2, "stranger", true, true});
		CHECK(dials_service(&other[0], 1, LAST) && dials_service(&other[1], 2, LAST));
		catch_up();
		CHECK(!goes_on(&other[0]) && !goes_on(&other[1]));
	}
	TEST("a UDP flow stops before kube-proxy can move it to a denied pod")
	{
		begin_story();
		other[0] = (struct conversation){.vm = 1, .peer = SERVICE, .peer_port = PORT};
		CHECK(datagram(other, false, 1) && datagram(other, true, 1));
		CHECK(translates(other, IPPROTO_UDP, ANCHOR));
		put_pod(LAST, (struct pod){2, "stranger", true, true});
		catch_up();
		world->dnat[CLIENTS].endpoint.address[3] = LAST;
		CHECK(!datagram(other, false, 1));
		leave_only_anchor();
		CHECK(datagram(other, false, 1) && datagram(other, true, 1));
	}
	TEST("if a policy or a label denies one of two endpoints, only its connections end")
	{
		for (int by_label = 0; by_label < 2; by_label++) {
			begin_story();
			put_pod(LAST, (struct pod){3, "green", true, true});
			catch_up();
			CHECK(dials_service(&other[0], 1, LAST) &&
			      dials_service(&other[1], 2, LAST));
			deny_anchor(by_label);
			CHECK(goes_on(&other[0]) && goes_on(&other[1]));
		}
	}
	TEST("connections to a drained pod last until a policy or a label denies it")
	{
		for (int by_label = 0; by_label < 2; by_label++) {
			begin_story();
			put_pod(ANCHOR, (struct pod){1, "blue", false, true});
			catch_up();
			deny_anchor(by_label);
		}
	}
	TEST("they outlast the deletion of their Service, and a restart of the follower")
	{
		begin_story();
		put(SERVICES, "db", "", NULL);
		catch_up();
		start_follower(0);
		CHECK(!dials(other, 1, SERVICE));
	}
	TEST("a pod keeps its connections while it changes from one allowed selector to another")
	{
		begin_story();
		put_pod(ANCHOR, (struct pod){1, "green", true, true});
		catch_up();
	}
}

/* The policies end up denying the anchor's old label, but allow the anchor in each state. */
static void relabel_anchor(const char *from, const char *to)
{
	put_pod(ANCHOR, (struct pod){1, "green", true, true});
	put_policies(to, from);
	put_pod(ANCHOR, (struct pod){1, to, world_below(4), true});
}

static void put_public_service(void)
{
	put(NODES, "far", "",
	    "'status': {'addresses': [{'type': 'InternalIP', 'address': '10.77.0.98'}]}");
	put(SERVICES, "db", "",
	    "'spec': {'type': 'NodePort', 'clusterIPs': ['10.77.0.96'], 'externalIPs': "
	    "['10.77.0.97'], 'ports': [{'port': 7000, 'nodePort': 7000}]}");
	catch_up();
}

static void test_reordering(long steps)
{
	TEST("labels and the policies that need them arrive in any order, and end no connection")
	{
		begin_story();
		for (long step = 0; step < steps && check_state.ok; step++) {
			may_stall = true;
			if (step % 2)
				relabel_anchor("red", "blue");
			else
				relabel_anchor("blue", "red");
			for (int i = 0; i < 5; i++)
				deliver_some();
			catch_up();
			may_stall = false;
			check_held();
		}
	}
	TEST("a denied connection stays stopped when its pod leaves the Service, until it is "
	     "allowed")
	{
		begin_story();
		put_pod(LAST, (struct pod){3, "green", true, true});
		deny_anchor(true);
		put_pod(ANCHOR, (struct pod){1, "stranger", false, true});
		catch_up();
		check_new_connections(true);
		for (int i = 0; i <= CLIENTS; i++)
			CHECK(!segment(&held[i], false, TH_ACK, 0) &&
			      !segment(&held[i], true, TH_ACK, 0));
		put(CLUSTER_POLICIES, "wide", "", NULL);
		catch_up();
		CHECK(goes_on(&held[2]) && !goes_on(&held[1]));
	}
	TEST("a new connection takes the ports of a suspended one with its first SYN")
	{
		CHECK(segment(&held[1], false, TH_SYN, 0));
	}
	TEST("so does an allowed connection in the other direction")
	{
		put(POLICIES, "in", "", "'spec': {'podSelector': {}, 'ingress': [{}]}");
		catch_up();
		CHECK(segment(&held[0], true, TH_SYN, 0));
		put(POLICIES, "in", "", NULL);
	}
	TEST("connections to an external IP or a node port outlast any change of the endpoints")
	{
		for (int address = 97; address <= 98; address++) {
			begin_story();
			put_public_service();
			CHECK(dials(other, 2, address) && translates(other, IPPROTO_TCP, ANCHOR));
			put_pod(LAST, (struct pod){2, "stranger", true, false});
			put_pod(ANCHOR, (struct pod){1, "blue", false, true});
			catch_up();
			CHECK(goes_on(other));
			put_pod(LAST, (struct pod){2, "stranger", true, true});
			catch_up();
			segment(other, false, TH_ACK, 0);
			CHECK(!dials(&other[1], 2, address));
			leave_only_anchor();
			CHECK(goes_on(other));
		}
	}
}

static void test_starting_pod(void)
{
	TEST("other nodes allow and deny a pod by its labels before the API has its address")
	{
		const char *many = "'role': 'web', 'rare': 'yes'";

		for (int i = 0; i < 200; i++)
			many = text("%s, 'k%x': 'v%x'", many, world_below(1 << 30),
				    world_below(1 << 30));
		put(POLICIES, "in", "",
		    "'spec': {'podSelector': {'matchLabels': {'role': 'narrow'}}, 'ingress': "
		    "[{'from': [" ROLE("web") "]}]}");
		put_admin_denial("wide", "'ingress': [{'action': 'Deny', 'from': [{'pods': " ROLE(
						 "web") "}]}]");
		catch_up();
		CHECK(!reaches(20, 1, PORT) && reaches(20, 2, PORT));
		start_follower(1);
		start_pod(20, 1, "'role': 'web'");
		start_pod(21, 2, many);
		start_follower(0);
		for (int pod = 20; pod <= 21; pod++)
			CHECK(soon_reaches(pod, 1, PORT, true) && !reaches(pod, 2, PORT));
	}
	TEST("a label that was left out of the tags returns once a policy selects it")
	{
		put_admin_denial("narrow", "'ingress': [{'action': 'Deny', 'from': [{'pods': "
					   "{'podSelector': {'matchLabels': {'rare': 'yes'}}}}]}]");
		start_follower(1);
		start_follower(0);
		CHECK(soon_reaches(21, 1, PORT, false) && reaches(20, 1, PORT));
	}
	TEST("a connection to a denied vport also ends while its Service is allowed")
	{
		begin_story();
		CHECK(dials_service(&other[0], 1, 20) && dials_service(&other[1], 2, 20));
		let_pass(61000);
		CHECK(!goes_on(&other[0]) && goes_on(&other[1]));
		is_monitoring = false;
	}
	TEST("the next pod with that address inherits neither verdict")
	{
		start_follower(1);
		start_pod(20, 1, "'role': 'other'");
		start_follower(0);
		CHECK(soon_reaches(20, 1, PORT, false) && reaches(20, 2, PORT));
	}
}

static void test_padded_labels(void)
{
	const char *padding = "'role': 'padded'";

	for (int i = 0; i < 100; i++)
		padding = text("%s, 'k%x': 'v%x'", padding, world_below(1 << 30),
			       world_below(1 << 30));
	TEST("padding hides no label from an operator's rule")
	{
		start_pod(3, 3, text("%s, 'jail': 'yes', 'banned': 'yes'", padding));
		CHECK(reaches(ANCHOR, 3, PORT));
		CHECK(enforces(
			"tier t { r: drop in service tcp 7000 applied-to tag \"pod:jail\" }\n"));
		catch_up();
		CHECK(!reaches(ANCHOR, 3, PORT) && reaches(ANCHOR, 3, PORT + 1));
	}
	TEST("nor from another namespace's policy that excludes it")
	{
		const char *policy = text(
			"{'metadata': {'namespace': 'y', 'name': 'all', 'resourceVersion': '%zu'}, "
			"'spec': {'podSelector': {'matchLabels': {%s}}, 'ingress': [{'from': "
			"[{'namespaceSelector': {}, 'podSelector': {'matchExpressions': "
			"[{'key': 'banned', 'operator': 'DoesNotExist'}]}}]}]}}",
			histories[POLICIES].changes.nr + 1, padding);

		*list_push(&arena, &histories[POLICIES].changes) =
			(struct change){"all", policy, false};
		catch_up();
		CHECK(does("-j vport show x:p3") && strstr(printed, "pod:banned"));
		CHECK(!reaches(ANCHOR, 3, PORT) && reaches(ANCHOR, 3, PORT + 1));
	}
	TEST("a namespace's labels that no rule tests quarantine no pod")
	{
		put(NAMESPACES, "x", text("'labels': {%s},", padding), "'spec': {}");
		catch_up();
		CHECK(reaches(ANCHOR, 3, PORT + 1));
		CHECK(!reaches(ANCHOR, 3, PORT));
		put(NAMESPACES, "x", "", "'spec': {}");
		catch_up();
	}
}

static void test_operators_denials(void)
{
	TEST("a block or an operator's rule ends the connections to an endpoint without a vport")
	{
		begin_story();
		CHECK(dials_service(&other[0], 2, 30) && dials_service(&other[1], 2, 31));
		CHECK(does("block 10.77.0.30") &&
		      enforces("tier t { r: drop out to 10.77.0.31 }\n"));
		let_pass(61000);
		CHECK(!goes_on(&other[0]));
		CHECK(!goes_on(&other[1]));
	}
	TEST("a block of an outside endpoint closes its Service, also to a pod without a policy")
	{
		start_pod(3, 3, "'role': 'free'");
		put(SLICES, "db-2", "'labels': {'kubernetes.io/service-name': 'db'},",
		    "'ports': [{'port': 7000}], 'endpoints': [{'addresses': ['10.77.0.32']}]");
		put_public_service();
		CHECK(dials_service(&other[1], 3, 32));
		for (int i = 1; i <= 3; i++) {
			const bool is_blocked = i % 2;

			CHECK(does(is_blocked ? "block 10.77.0.32/31" : "unblock 10.77.0.32/31"));
			let_pass(2000);
			if (i == 3)
				start_follower(0);
			catch_up();
			for (int address = SERVICE; address <= 98; address++)
				CHECK(dials(other, 2, address) == !is_blocked &&
				      dials(other, 3, address) == !is_blocked);
			CHECK(dials(other, 3, ANCHOR));
		}
		put(SLICES, "db-2", "", NULL);
		catch_up();
		let_pass(61000);
		CHECK(dials(other, 3, SERVICE) && !goes_on(&other[1]));
	}
	TEST("an operator's rule ends a connection to a Service by its source port")
	{
		CHECK(dials_service(other, 1, ANCHOR));
		CHECK(enforces(text("tier t { r: drop out service tcp 7000 from-port %u }\n",
				    other->vm_port)));
		let_pass(200);
		CHECK(!goes_on(other));
	}
}

static bool is_followed_with(const char *policy)
{
	const bool is_active = enforces(policy);

	let_pass(2000);
	catch_up();
	return is_active;
}

static const char *all_warnings(void)
{
	const struct object_warning_list warnings = follow_warnings(&follow, &arena);
	const char *all = "";

	list_for_each (warning, &warnings)
		all = text("%s %s", all, warning->text);
	return all;
}

static bool calls_service(int client)
{
	return dials(other, client, SERVICE) || dials(other, client, 97) ||
	       dials(other, client, 98);
}

static bool dials_with_dscp(struct conversation *c, int client, int endpoint, uint8_t dscp)
{
	struct frame syn;

	*c = (struct conversation){.vm = client, .peer = SERVICE, .peer_port = PORT, .sent = {1}};
	syn = conversation_frame(c, false, IPPROTO_TCP);
	syn.bytes[syn.l3 + 1] = (uint8_t)(dscp << 2);
	frame_tcp(&syn, &(struct tcp_fields){.source = c->vm_port,
					     .destination = PORT,
					     .flags = TH_SYN,
					     .window = 1000});
	return frame_passes(client, false, &syn) && segment(c, true, TH_SYN | TH_ACK, 0) &&
	       segment(c, false, TH_ACK, 0) && translates(c, IPPROTO_TCP, endpoint);
}

#define JAIL(rest) "r: drop out to 10.77.0.34 " rest " applied-to tag \"pod:jail\"\n"
#define FOLLOWED   "include \"/dfw-follow/kubernetes\"\n"

static void test_denied_endpoints(void)
{
	put(SLICES, "db-2", "'labels': {'kubernetes.io/service-name': 'db'},",
	    "'ports': [{'port': 8000}], 'endpoints': [{'addresses': ['10.77.0.34']}]");
	kernel_remove_device(host->taps[3]);
	host->taps[3] = 0;
	put_public_service();
	TEST("an operator's rule against an endpoint closes its Service, from a pod's first packet")
	{
		CHECK(is_followed_with("tier t { " JAIL("service tcp 8000") "}\n"));
		start_pod(3, 3, "'jail': 'yes'");
		CHECK(!calls_service(3) && dials(other, 3, ANCHOR) && calls_service(2));
	}
	TEST("the endpoint's port counts, not the Service's")
	{
		CHECK(is_followed_with("tier t { " JAIL("service tcp 7000") "}\n") &&
		      calls_service(3));
	}
	TEST("so does a rule after the follower's tiers, unless an earlier one allows the Service")
	{
		CHECK(is_followed_with(FOLLOWED "tier t { " JAIL("") "}\n") && !calls_service(3));
		CHECK(is_followed_with(FOLLOWED
				       "tier t { a: allow out to 10.77.0.96\n" JAIL("") "}\n"));
		CHECK(dials(other, 3, SERVICE) && !dials(other, 3, 97));
	}
	TEST("a later rule that allows the Service is an error")
	{
		CHECK(!strstr(all_warnings(), "t/r"));
		CHECK(is_followed_with("tier t { " JAIL("") "a: allow out to 10.77.0.96 }\n"));
		CHECK(strstr(all_warnings(), "t/r denies an endpoint to vport x:p3, but t/a"));
	}
	TEST("a denial of an endpoint by DSCP, source port or host name closes it, with a warning")
	{
		static const char *const policies[] = {
			"tier t { " JAIL("dscp 46") "}\n",
			"tier t { " JAIL("service tcp 8000 from-port 20") "}\n",
			FOLLOWED "tier t { " JAIL("dscp 46") "}\n",
			"tier t { dns: allow out to 10.77.0.53 service dns\n"
			"r: drop out to fqdn \"db.example.com\" applied-to tag \"pod:jail\" }\n",
		};

		for (size_t i = 0; i < ARRAY_SIZE(policies); i++) {
			CHECK(is_followed_with(policies[i]));
			CHECK(!calls_service(3) && calls_service(2));
			CHECK(strstr(all_warnings(), "is closed, since the rule t/r may deny"));
		}
	}
	TEST("an open connection to a Service is judged by its own DSCP, and by any host name")
	{
		is_monitoring = false;
		CHECK(is_followed_with("tier t { }\n"));
		CHECK(dials_service(&other[0], 2, 34) && dials_with_dscp(&other[1], 2, 34, 46));
		CHECK(is_followed_with("tier t { r: drop out to 10.77.0.34 dscp 46 }\n"));
		let_pass(61000);
		CHECK(goes_on(&other[0]) && !goes_on(&other[1]));
		CHECK(is_followed_with("tier t { dns: allow out to 10.77.0.53 service dns\n"
				       "r: drop out to fqdn \"db.example.com\" }\n"));
		let_pass(1000);
		CHECK(!goes_on(&other[0]));
	}
	TEST("an earlier rule lifts such a denial only if it matches every call")
	{
		CHECK(is_followed_with("tier t { allow out to 10.77.0.34 dscp 0\n" JAIL("") "}\n"));
		CHECK(!calls_service(3));
		CHECK(is_followed_with("tier s { pass out dscp 46\nallow out to 10.77.0.34 }\n"
				       "tier t { " JAIL("") "}\n"));
		CHECK(!calls_service(3));
		CHECK(is_followed_with("tier t { allow out to 10.77.0.34\n" JAIL("dscp 46") "}\n"));
		CHECK(calls_service(3) && !strstr(all_warnings(), "t/r"));
	}
	TEST("a denial of a DSCP to all addresses closes no Service, and hides no later denial")
	{
		CHECK(is_followed_with("tier t { drop out dscp 46 }\n") && calls_service(3));
		CHECK(is_followed_with("tier t { drop out dscp 46\n" JAIL("") "}\n"));
		CHECK(!calls_service(3) && calls_service(2));
	}
	put(SLICES, "db-2", "", NULL);
	TEST("a denial of a host name closes no Service that has only pods")
	{
		CHECK(is_followed_with("tier t { dns: allow out to 10.77.0.53 service dns\n"
				       "r: drop out to fqdn \"db.example.com\" }\n"));
		CHECK(calls_service(3));
	}
	CHECK(is_followed_with("tier t { }\n"));
}

int main(int argc, char **argv)
{
	long steps = check_quickly() ? 40 : 200;

	if (argc > 2)
		steps = strtol(argv[2], NULL, 10);
	log_set_level(LOG_CRIT);
	TEST("two pods start on a node of a cluster")
	{
		CHECK(say(make_cluster()));
		put(NAMESPACES, "x", "", "'spec': {}");
		start_follower(0);
		start_pod(1, 1, "'role': 'narrow'");
		start_pod(2, 2, "'role': 'wide'");
	}
	test_stories();
	test_reordering(steps / 4);
	TEST("in any order of the watches, allowed connections last, and denied ones do not")
	{
		begin_story();
		for (long step = 0; step < steps && check_state.ok; step++)
			play_step();
	}
	is_monitoring = false;
	test_starting_pod();
	test_padded_labels();
	test_operators_denials();
	test_denied_endpoints();
	TEST("an operator's rule ends the connections to a Service that it matches")
	{
		begin_story();
		CHECK(enforces("tier t { r: drop out to 10.77.0.96 service udp 7000 }\n"));
		let_pass(200);
		is_monitoring = false;
		CHECK(enforces("tier t { r: drop out to 10.77.0.96 service tcp 7000 }\n"));
		let_pass(200);
		CHECK(goes_on(&held[0]) && !goes_on(&held[1]) && !goes_on(&held[2]));
	}
	follow_free(&follow);
	return cluster_end();
}
