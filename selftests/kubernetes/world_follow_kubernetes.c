// SPDX-License-Identifier: GPL-2.0
/*
 * The reader of Kubernetes beside a real dfwd. The test takes the place of the HTTP client, and so
 * plays an API server with pages, watches and outages. It also calls as dfw-cni does.
 * selftests/kubernetes/kubernetes_pods.sh has the real server.
 */
#include <dfw/cni.h>

#include "selftests/support/dfwd_ctl.h"
#include "follow/core/loop.h"
#include "follow/kubernetes/chain.h"
#include "selftests/support/world/world.h"
#include "selftests/support/simulated_http.h"

#define FIRST_PEER 10
#define PEERS	   4
#define PORT	   7000

static struct follow follow;

/* ---- The API server -------------------------------------------------------------------------- */

/* The pod "server" runs here, and allows calls from the friends among the pods of another node. */
static enum { ABSENT, FRIEND, STRANGER } peers[PEERS];
static struct string_list events; /* of pods; their number is the resourceVersion */
static size_t oldest_version;	  /* a watch from before it has expired */
static enum { HEALTHY, UNREACHABLE, FORBIDDING, GARBLING } health;
static const char *cluster_policy_version; /* that of its definition; NULL: there is none */
static size_t definition_changes;
static bool has_admin_denial;
static const char *throttled; /* the next request with this text gets the status 429 */
static size_t nr_requests, nr_pod_lists;

static void define_cluster_policy(const char *version)
{
	cluster_policy_version = version;
	definition_changes++;
}

static const char *definition(void)
{
	if (!cluster_policy_version)
		return "";
	return text("{'spec': {'versions': [{'name': '%s', 'served': true}]}, 'status': "
		    "{'conditions': [{'type': 'Established', 'status': 'True'}]}}",
		    cluster_policy_version);
}

static const char *peer_object(size_t i)
{
	return text("{'metadata': {'namespace': 'x', 'name': 'p%zu', 'resourceVersion': '%zu', "
		    "'labels': {'role': '%s'}}, 'spec': {'nodeName': 'there'}, "
		    "'status': {'podIPs': [{'ip': '10.77.0.%zu'}]}}",
		    i, events.nr + 1, peers[i] == FRIEND ? "friend" : "none", FIRST_PEER + i);
}

static void change_peer(size_t i, unsigned int state)
{
	peers[i] = state;
	strings_add(&arena, &events,
		    text("{'type': '%s', 'object': %s}", state == ABSENT ? "DELETED" : "MODIFIED",
			 peer_object(i)));
}

static void send_page(struct http_call *call, const char *next, const char *items)
{
	finish(call, 0, 200,
	       text("{'metadata': {'resourceVersion': '%zu', 'continue': '%s'}, 'items': [%s]}",
		    events.nr, next, items));
}

/* The pods take two pages, and the first is too large at first. */
static void list_pods(struct http_call *call)
{
	const char *items = "{}";

	for (size_t i = 0; i < PEERS; i++)
		if (peers[i] != ABSENT)
			items = text("%s, %s", items, peer_object(i));
	if (strstr(call->path, "limit=500"))
		finish(call, -EMSGSIZE, 0, "");
	else if (strstr(call->path, "continue=more"))
		send_page(call, "", items);
	else
		send_page(call, "more",
			  "{'metadata': {'namespace': 'x', 'name': 'server', 'uid': 'u', "
			  "'labels': {'role': 'friend'}}, 'spec': "
			  "{'nodeName': 'here'}}");
}

static void serve_list(struct http_call *call)
{
	nr_requests++;
	if (strstr(call->path, "/pods?") && !strstr(call->path, "continue=more"))
		nr_pod_lists++;
	if (strstr(call->path, "/pods?"))
		list_pods(call);
	else if (strstr(call->path, "%3Dclusternetworkpolicies.policy.networking.k8s.io&"))
		finish(call, 0, 200,
		       text("{'metadata': {'resourceVersion': '%zu'}, 'items': [%s]}",
			    definition_changes, definition()));
	else if (strstr(call->path, "/namespaces?"))
		send_page(call, "", "{'metadata': {'name': 'x'}}");
	else if (strstr(call->path, "/networkpolicies?"))
		send_page(call, "",
			  "{'metadata': {'namespace': 'x', 'name': 'n'}, 'spec': {'ingress': "
			  "[{'from': [{'podSelector': {'matchLabels': {'role': 'friend'}}}]}]}}");
	else if (has_admin_denial && strstr(call->path, "/clusternetworkpolicies?"))
		send_page(call, "",
			  "{'metadata': {'name': 'c'}, 'spec': {'tier': 'Admin', 'priority': 1, "
			  "'subject': {'namespaces': {}}, 'ingress': [{'action': 'Deny', 'from': "
			  "[{'namespaces': {}}]}]}}");
	else if (strstr(call->path, "/v1/"))
		send_page(call, "", "");
	else
		finish(call, 0, 404, "{}");
}

static void serve_watch(struct http_call *call)
{
	if (strstr(call->path, "%3Dclusternetworkpolicies.") && call->version < definition_changes)
		send_event(
			call,
			"{'type': 'MODIFIED', 'object': {'metadata': {'resourceVersion': '1'}}}");
	if (!strstr(call->path, "/pods?"))
		return;
	if (call->version < oldest_version)
		return send_event(call, "{'type': 'ERROR', 'object': {'message': 'too old'}}");
	if (world_below(8) == 0)
		return finish(call, 0, 200, "");
	while (call->version < events.nr)
		send_event(call, events.items[call->version++]);
	send_event(call,
		   text("{'type': 'BOOKMARK', 'object': {'metadata': {'resourceVersion': '%zu'}}}",
			events.nr));
}

long http_status(const struct http_call *call UNUSED)
{
	return health == UNREACHABLE || health == FORBIDDING ? 0 : 200;
}

static void serve_call(struct http_call *call)
{
	if (throttled && strstr(call->path, throttled) && strstr(call->path, "/pods?")) {
		throttled = NULL;
		return finish(call, 0, 429, "{'message': 'too many requests'}");
	}
	if (health == UNREACHABLE)
		finish(call, -ECONNREFUSED, 0, "");
	else if (health == FORBIDDING || !streq(authorization, "Bearer secret"))
		finish(call, 0, 403, "{'message': 'forbidden'}");
	else if (health == GARBLING && call->line)
		send_event(call, "{'type': 'ADDED'}");
	else if (health == GARBLING)
		finish(call, 0, 200, world_below(2) ? "{'items': []}" : "<html>");
	else
		(call->line ? serve_watch : serve_list)(call);
}

/* ---- The follower ---------------------------------------------------------------------------- */

static int restart_with(const char *key, const char *value)
{
	follow_free(&follow);
	follow = (struct follow)FOLLOW_INIT;
	follow.instance = host->instance;
	follow.reader = &kubernetes_follower;
	tags_add(&arena, &follow.settings, "server", "https://api");
	tags_add(&arena, &follow.settings, "token", "/etc/dfw/token");
	tags_add(&arena, &follow.settings, "node", "here");
	tags_add(&arena, &follow.settings, "cni", "none");
	tags_add(&arena, &follow.settings, key, value);
	keyed_sort(&follow.settings);
	return follow.reader->open(&follow, &follow.state);
}

/* Returns whether the last of many rounds has succeeded. */
static bool follows(void)
{
	int r = 0;

	for (int i = 0; i < 12; i++) {
		poll(NULL, 0, 1000);
		r = follow_round(&follow);
	}
	return r == 0;
}

/* Reports the server's NIC. Members in `changes` replace the usual ones. */
static bool cni_hears(const char *changes, const char *wanted)
{
	const char *request = with_quotes(
		text("{'container': 'c', 'interface': 'eth0', 'namespace': 'x', 'pod': 'server', "
		     "'network': 'default', 'dev': 'tap1', 'ifindex': %u, 'ips': ['10.77.0.1'], "
		     "'mac': '02:00:00:00:77:01'%s}",
		     host->taps[1], changes));
	_cleanup_close_ int fd = socket(AF_UNIX, SOCK_SEQPACKET, 0);
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	char answer[DFW_CNI_BYTES] = "";

	snprintf(address.sun_path, sizeof(address.sun_path), DFW_CNI_SOCKET, host->instance);
	if (connect(fd, (struct sockaddr *)&address, sizeof(address)) < 0 ||
	    send(fd, request, strlen(request), 0) < 0)
		return false;
	poll(NULL, 0, 1000);
	follow_round(&follow);
	if (recv(fd, answer, sizeof(answer) - 1, MSG_DONTWAIT) > 0 && strstr(answer, wanted))
		return true;
	printf("# %s\n", answer);
	return false;
}

static void play_step(void)
{
	const size_t i = world_below(PEERS);
	const bool was_friend = peers[i] == FRIEND;

	change_peer(i, world_below(3));
	if (world_below(4) == 0)
		oldest_version = events.nr;
	if (world_below(8) == 0)
		CHECK(restart_with("networks", "all") == 0);
	if (world_below(4) == 0) {
		health = UNREACHABLE + world_below(3);
		CHECK(!follows() && cni_hears("", "the API server does not give"));
		CHECK(reaches(FIRST_PEER + (int)i, 1, PORT) == was_friend);
		health = HEALTHY;
	}
	CHECK(follows());
	for (int k = 0; k < PEERS; k++)
		CHECK(reaches(FIRST_PEER + k, 1, PORT) == (peers[k] == FRIEND));
}

/* Gives an object a cniVersion, unless it has one. */
static bool installs(const char *name, const char *json)
{
	if (*json == '{' && !strstr(json, "cniVersion"))
		json = text("{'cniVersion': '1.0.0', %s", json + 1);
	return writes(text("%s/net.d/%s", host->folder, name), with_quotes(text("%s", json)));
}

static bool file_has(const char *name, const char *json)
{
	read_printed(text("%s/net.d/%s", host->folder, name));
	return or_show(has_json(printed, json), name);
}

static void test_chain(void)
{
	const char *folder = text("%s/net.d", host->folder);
	const char *plain = "{'name': 'n', 'plugins': [{'type': 'flannel'}]}";
	const char *own =
		"{'name': 'n', 'plugins': [{'type': 'flannel'}, {'type': 'dfw-cni', 'wait': 9}]}";

	TEST("dfw-cni returns to the chain with its options, also while the API server is away")
	{
		CHECK(directory_make(folder, 0700) == 0 && installs("10.conflist", own));
		CHECK(installs("00.conf", "{'type': 'multus'}") && installs("20.conflist", plain));
		CHECK(restart_with("cni", folder) == 0 && follows());
		health = UNREACHABLE;
		CHECK(installs("10.conflist", plain) && restart_with("cni", folder) == 0 &&
		      !follows());
		health = HEALTHY;
		CHECK(file_has("10.conflist", own) && file_has("20.conflist", plain));
	}
	TEST("a file that is cut short is named, a single plugin becomes a list, and --leave "
	     "unchains")
	{
		CHECK(installs("05.conf", "{'name':") && follows());
		CHECK(follow_warnings(&follow, &arena).nr == 1);
		CHECK(installs("05.conf", "{'name': 'n', 'type': 'flannel'}") && follows());
		CHECK(file_has("05.conflist", own) && access(text("%s/05.conf", folder), F_OK) < 0);
		CHECK(follow.reader->leave(&follow) == 0 && file_has("05.conflist", plain));
	}
	TEST("without remembered options dfw-cni gets its instance, and --leave may be repeated")
	{
		CHECK(follow.reader->leave(&follow) == 0 && file_has("05.conflist", plain));
		CHECK(installs("01.conflist", "{'plugins': [{'type': 'multus-shim'}]}"));
		CHECK(installs("02.json", "[]") && follow.reader->leave(&follow) < 0);
		failure_forget();
		CHECK(installs("02.json", "{'name': 'n', 'type': 'flannel'}") && follows());
		CHECK(file_has("02.conflist",
			       "{'plugins': [{}, {'type': 'dfw-cni', 'instance': 't'}]}"));
	}
	TEST("the copy outlasts an installer's run, follows its changes, and goes with its "
	     "original")
	{
		struct cni_chain chain = {.folder = folder, .instance = "t", .keeps_copy = true};
		const char *chained = "{'plugins': [{}, {'type': 'dfw-cni'}]}";

		snprintf(chain.entry_path, sizeof(chain.entry_path), "%s/entry", folder);
		CHECK(restart_with("cni-copy", "on") < 0);
		CHECK(cni_chain_keep(&chain) == 0 && installs("02.conflist", "{'plug"));
		CHECK(cni_chain_keep(&chain) < 0 && file_has("02+dfw.conflist", chained));
		CHECK(installs("02.conflist", "{'name': 'new', 'plugins': [{'type': 'ptp'}]}"));
		CHECK(cni_chain_keep(&chain) == 0 &&
		      file_has("02+dfw.conflist", "{'name': 'new'}"));
		CHECK(unlink(text("%s/02.conflist", folder)) == 0 && cni_chain_keep(&chain) == 0);
		CHECK(access(text("%s/02+dfw.conflist", folder), F_OK) < 0);
		CHECK(file_has("05+dfw.conflist", chained) && cni_chain_leave(&chain) == 0);
		CHECK(access(text("%s/05+dfw.conflist", folder), F_OK) < 0);
		CHECK(restart_with("cni", "none") == 0 && follows());
	}
}

static void test_neighbours(void)
{
	struct cni_chain chain = {
		.folder = text("%s/net.d", host->folder), .instance = "t", .keeps_copy = true};
	const char *plain = "{'name': 'n', 'plugins': [{'type': 'flannel'}]}";
	const char *meshed =
		"{'plugins': [{'type': 'flannel'}, {'type': 'dfw-cni'}, {'type': 'mesh'}]}";

	snprintf(chain.entry_path, sizeof(chain.entry_path), "%s/entry", chain.folder);
	TEST("dfw-cni also joins and leaves the list that Multus has copied")
	{
		CHECK(installs("00.conf", "{'type': 'multus', 'delegates': [{'cniVersion': "
					  "'0.3.1', 'type': 'flannel'}]}"));
		CHECK(cni_chain_keep(&chain) == 0);
		CHECK(file_has("00.conf",
			       "{'delegates': [{'plugins': [{}, {'type': 'dfw-cni'}]}]}"));
		CHECK(cni_chain_leave(&chain) == 0 &&
		      file_has("00.conf", "{'delegates': [{'plugins': [{'type': 'flannel'}]}]}"));
	}
	TEST("a mesh's plugin in the copy outlasts the installer, a change of the network, and dfw")
	{
		CHECK(cni_chain_keep(&chain) == 0 && installs("05+dfw.conflist", meshed));
		CHECK(installs("05.conflist", plain) && cni_chain_keep(&chain) == 0);
		CHECK(file_has("05+dfw.conflist", meshed));
		CHECK(installs("05.conflist", "{'type': 'ptp'}") && cni_chain_keep(&chain) == 0);
		CHECK(file_has("05+dfw.conflist",
			       "{'plugins': [{'type': 'ptp'}, {}, {'type': 'mesh'}]}"));
		CHECK(cni_chain_leave(&chain) == 0 &&
		      file_has("05.conflist", "{'plugins': [{}, {'type': 'mesh'}]}"));
	}
	TEST("a copy that Multus names leads to the original afterwards")
	{
		CHECK(installs(
			"00.conf",
			"{'type': 'multus-shim', 'clusterNetwork': '/host/05+dfw.conflist'}"));
		CHECK(installs("05.conflist", plain) && cni_chain_keep(&chain) == 0);
		CHECK(cni_chain_leave(&chain) == 0 && file_has("05+dfw.conflist", plain));
	}
	TEST("a single plugin's file that Multus names is refused, and keeps its name")
	{
		CHECK(installs("00.conf",
			       "{'type': 'multus-shim', 'clusterNetwork': '/host/03.conf'}"));
		CHECK(installs("03.conf", "{'type': 'ptp'}"));
		failure_forget();
		CHECK_EQ(cni_chain_keep(&chain), -EINVAL);
		CHECK(strstr(failure_text(-EINVAL), "Multus's thick plugin names"));
		CHECK(file_has("03.conf", "{'type': 'ptp'}"));
		CHECK(installs("00.conf", "{'type': 'multus-shim'}"));
	}
	TEST("a network in which dfw-cni would refuse every pod stays as it is")
	{
		CHECK(installs("03.conf", "{'type': 'macvlan'}") && cni_chain_keep(&chain) < 0);
		CHECK(installs("03.conf", "{'type': 'ptp', 'cniVersion': '0.2.0'}"));
		CHECK(cni_chain_keep(&chain) < 0 && file_has("03.conf", "{'type': 'ptp'}"));
	}
}

static bool has_error(const char *words)
{
	const struct object_warning_list all = follow_warnings(&follow, &arena);

	list_for_each (warning, &all)
		if (warning->is_error && strstr(warning->text, words))
			return true;
	return false;
}

static bool runtime_caches(const char *interface, const char *uid, const char *config)
{
	return writes(
		text("%s/cni/results/nic", host->folder),
		with_quotes(text("{'containerId': 'r', 'ifName': '%s', 'config': '%s', "
				 "'cniArgs': [['K8S_POD_NAME', 'server'], "
				 "['K8S_POD_NAMESPACE', 'x'], ['K8S_POD_UID', '%s']], "
				 "'result': {'interfaces': [{'name': 'tap2'}, {'name': 'veth7'}, "
				 "{'name': '%s', 'sandbox': '/n', 'mac': '02:00:00:00:77:07'}], "
				 "'ips': [{'interface': 2, 'address': '10.77.0.7/24'}]}}",
				 interface, config, uid, interface)));
}

static bool is_in_a_group(const char *address)
{
	dict_for_each (object, &follow.objects)
		list_for_each (group, &object->given.members)
			if (string_list_has(&group->value, address))
				return true;
	return false;
}

static bool server_adopts(void)
{
	const struct vport_name_arguments server = {"x:server"};
	struct vport_reading now = {};

	CHECK(follow_query(&follow, vport_read_back, &arena, &server, &now) == 0);
	return now.adopts_s.value > 0;
}

static void replace_veth(uint32_t *veth, uint32_t bridge)
{
	kernel_remove_device(*veth);
	CHECK(follows() && runtime_caches("eth0", "u", ""));
	*veth = kernel_add_device_of("veth7", "veth", bridge);
	CHECK(follows());
}

static void test_cache(void)
{
	/* {"plugins":[{"type":"dfw-cni","network":"x/lan"}]} */
	const char *lan = "eyJwbHVnaW5zIjpbeyJ0eXBlIjoiZGZ3LWNuaSIsIm5ldHdvcmsiOiJ4L2xhbiJ9XX0=";
	uint32_t veth = kernel_add_device_of("veth7", "veth", 0);

	TEST("the runtime's cache gives no vport to an earlier pod, or in an unnamed network")
	{
		CHECK(directory_make(text("%s/cni/results", host->folder), 0700) == 0 &&
		      restart_with("cni-cache", text("%s/cni", host->folder)) == 0);
		CHECK(runtime_caches("eth0", "earlier", "") && follows());
		CHECK(runtime_caches("net1", "u", "") && follows() && shows("-j vport list", "[]"));
	}
	TEST("it gives a running pod its vports, and its peers need not wait for them")
	{
		CHECK(runtime_caches("eth0", "u", "") && follows());
		CHECK(shows("-j vport list", "[{'name': 'x:server', 'state': 'enforcing'}]"));
		CHECK(is_in_a_group("10.77.0.7") && server_adopts());
		kernel_remove_device(veth);
		CHECK(follows() && !is_in_a_group("10.77.0.7") && shows("-j vport list", "[]"));
		veth = kernel_add_device_of("veth7", "veth", 0);
		CHECK(runtime_caches("net1", "u", lan) && follows());
		CHECK(shows("-j vport list", "[{'name': 'x:server:net1'}]"));
	}
	TEST("a pod that the guard has blocked picks up no connection")
	{
		CHECK(!has_error(""));
		replace_veth(&veth, 0);
		CHECK(!server_adopts());
	}
	TEST("it is an error, also after a restart, until the runtime calls dfw-cni")
	{
		CHECK(restart_with("cni-cache", text("%s/cni", host->folder)) == 0);
		CHECK(follows() && has_error("x/server has started without it"));
		CHECK(cni_hears(", 'pod': 'unknown'", "has not told") && follows() &&
		      !has_error(""));
	}
	TEST("nor does a pod with a denial of the tier Admin")
	{
		has_admin_denial = true;
		define_cluster_policy("v1beta1");
		replace_veth(&veth, kernel_add_device_of("cni1", "bridge", 0));
		CHECK(!server_adopts());
	}
	kernel_remove_device(veth);
}

static void test_guard(void)
{
	TEST("a pod that ran before the guard is exempt, but not the next one with its device's "
	     "name")
	{
		CHECK(kernel_lets_speak(host->taps[2]));
		kernel_remove_device(host->taps[2]);
		CHECK(follows());
		host->taps[2] = kernel_add_device("tap2");
		poll(NULL, 0, 2000); /* until dfwd has seen the device */
		CHECK(!kernel_lets_speak(host->taps[2]));
	}
}

static void test_busy_server(void)
{
	retry_after_s = 15;
	TEST("a refused page is asked for again after Retry-After, and the list goes on")
	{
		throttled = "continue=more";
		CHECK(restart_with("networks", "all") == 0 && !follows());
		CHECK(cni_hears("", "too busy to give the pods"));
		nr_pod_lists = 0;
		CHECK(follows() && nr_pod_lists == 0);
	}
	TEST("a refused or broken watch is resumed without a list, and misses no change")
	{
		throttled = "watch=";
		change_peer(0, STRANGER);
		CHECK(!follows() && follows() && !reaches(FIRST_PEER, 1, PORT));
		health = UNREACHABLE;
		change_peer(0, FRIEND);
		CHECK(!follows());
		health = HEALTHY;
		CHECK(follows() && reaches(FIRST_PEER, 1, PORT) && nr_pod_lists == 0);
	}
}

static void test_definitions(void)
{
	TEST("resources that are not installed are not asked for again")
	{
		nr_requests = 0;
		CHECK(follows() && follows() && nr_requests == 0);
	}
	TEST("policies of an unknown version are an error while their definition exists")
	{
		define_cluster_policy("v9");
		CHECK(follows() && follows() && has_error("no ClusterNetworkPolicy of a version"));
		define_cluster_policy(NULL);
		CHECK(follows() && follow_warnings(&follow, &arena).nr == 0);
	}
}

int main(void)
{
	host_begin();
	if (!dfwd_start() || !enforces("default in drop\n") ||
	    !writes("/etc/dfw/token", "secret\n"))
		host_fail("no dfwd");
	world_is_sleepy = true;
	log_set_level(LOG_CRIT);
	TEST("wrong settings and wrong requests are refused")
	{
		change_peer(0, FRIEND);
		CHECK(restart_with("networks", "some") < 0 && restart_with("server", "api") < 0);
		CHECK(restart_with("token", "/etc/dfw/none") == 0 && !follows());
		CHECK(restart_with("networks", "secondary") == 0 && follows());
		CHECK(cni_hears("", "{}") && shows("-j vport list", "[]"));
		CHECK(restart_with("networks", "all") == 0 &&
		      follow_round(&follow) == -EINPROGRESS);
		CHECK(cni_hears("", "waits for the API server") && follows());
		CHECK(cni_hears(", 'dev': ''", "not valid") &&
		      cni_hears(", 'ips': 1", "not valid"));
		CHECK(cni_hears(", 'network': 'lan'", "NAMESPACE/NAME"));
		CHECK(cni_hears(", 'uid': 'earlier'", "has not told"));
		CHECK(cni_hears(", 'pod': 'p0'", "on the node there") &&
		      shows("-j vport list", "[]"));
	}
	TEST("a NIC is answered when its vport enforces, and a second call checks that again")
	{
		CHECK(cni_hears("", "{}") && reaches(FIRST_PEER, 1, PORT) && !opens(1, PORT));
		CHECK(does("vport del x:server") && cni_hears("", "{}") && !opens(1, PORT));
	}
	TEST("no change is missed across outages, expired watches and restarts")
	{
		for (int step = 0; step < (check_quickly() ? 14 : 60) && check_state.ok; step++)
			play_step();
	}
	test_busy_server();
	test_definitions();
	test_chain();
	test_neighbours();
	TEST("a folder without a configuration is an error while pods run")
	{
		CHECK(restart_with("cni", "/nonexistent") == 0 && follows() && follows());
		CHECK(has_error("cni.confDir"));
	}
	test_guard();
	TEST("a vport goes with its device")
	{
		kernel_remove_device(host->taps[1]);
		CHECK(follows() && shows("-j vport list", "[]"));
	}
	test_cache();
	follow_free(&follow);
	return host_end();
}
