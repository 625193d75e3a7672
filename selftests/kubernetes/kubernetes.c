// SPDX-License-Identifier: GPL-2.0
/*
 * The translation of Kubernetes' objects, held against the compiled tables. The texts of JSON have
 * ' for ". With DFW_CORPUS, the test writes its clusters into that folder, for the fuzzer.
 */
#include <netinet/in.h>
#include <stdarg.h>

#include "libdfw/model/policy/followed_files.h"
#include "policy/language/model.h"
#include "selftests/cluster/bundles.h"
#include "selftests/support/check.h"
#include "follow/kubernetes/services.h"
#include "common/base/log.h"
#include "policy/analyse/lookup.h"
#include "selftests/support/kubernetes/translated.h"

#define WEB	"10.1.0.1" /* x/web, here */
#define DB	"10.1.0.2" /* x/db, here */
#define GUEST	"10.1.0.3" /* y/web, here */
#define FAR	"10.2.0.1" /* x/far, on another node, with the labels of x/web */
#define FAR_DB	"10.2.0.2" /* y/db, on another node */
#define NODE	"10.1.0.254"
#define SERVICE "10.96.0.7"
#define OUTSIDE "198.51.100.1"

#define APP(name) "{'matchLabels': {'app': '" name "'}}"
#define EVERYBODY "{'namespaces': {}}"
#define DENY_DB	  "{'action': 'Deny', 'to': [{'pods': {'podSelector': " APP("db") "}}]}"

static json_t *cluster;
static struct translated now;

__attribute__((format(printf, 1, 2))) static void add(const char *format, ...)
{
	_cleanup_free_ char *text = NULL;
	va_list arguments;

	va_start(arguments, format);
	if (vasprintf(&text, format, arguments) < 0)
		abort();
	va_end(arguments);
	for (char *at = text; (at = strchr(at, '\''));)
		*at = '"';
	if (!CHECK(json_array_append_new(cluster, platform_json_parse(text, strlen(text))) == 0))
		printf("# no JSON: %.200s\n", text);
	translated_free(&now);
}

#define LAN_STATUS(is_default)                                              \
	"'k8s.v1.cni.cncf.io/network-status': '[{\\'name\\': \\'x/lan\\', " \
	"\\'ips\\': [\\'172.16.0.9\\'], \\'default\\': " is_default "}]'"

static void add_nic(const char *namespace, const char *pod, const char *more)
{
	add("{'kind': 'NIC', 'namespace': '%s', 'pod': '%s', 'dev': 'veth%zu',"
	    "'mac': '02:00:00:00:00:%02zx', %s}",
	    namespace, pod, json_array_size(cluster), json_array_size(cluster) & 255, more);
}

/* `web` is the number of its port of that name. */
static void add_pod(const char *namespace, const char *name, const char *app, const char *address,
		    int web)
{
	const bool here = strncmp(address, "10.1.", 5) == 0;
	char more[128];

	add("{'kind': 'Pod', 'metadata': {'namespace': '%s', 'name': '%s', 'labels': {'app': "
	    "'%s'}},"
	    "'spec': {'nodeName': '%s', 'containers': [{'ports': [{'name': 'web', 'containerPort': "
	    "%d}]}]},"
	    "'status': {'podIPs': [{'ip': '%s'}]}}",
	    namespace, name, app, here ? "here" : "there", web, address);
	snprintf(more, sizeof(more), "'ips': ['%s'], 'node_ips': ['" NODE "'], 'class': ''",
		 address);
	if (here)
		add_nic(namespace, name, more);
}

static void add_policy(const char *namespace, const char *spec)
{
	add("{'kind': 'NetworkPolicy', 'metadata': {'namespace': '%s', 'name': 'p%zu'}, 'spec': "
	    "{%s}}",
	    namespace, json_array_size(cluster), spec);
}

static void add_multi_policy(const char *networks, const char *spec)
{
	add("{'kind': 'MultiNetworkPolicy', 'metadata': {'namespace': 'x', 'name': 'm%zu',"
	    "'annotations': {'k8s.v1.cni.cncf.io/policy-for': '%s'}}, 'spec': {%s}}",
	    json_array_size(cluster), networks, spec);
}

/* Its subject is the namespace x. */
static void add_cluster_policy(const char *tier, int priority, const char *rules)
{
	add("{'kind': 'ClusterNetworkPolicy', 'metadata': {'name': 'c%zu'}, 'spec': {'tier': '%s',"
	    "'priority': %d, 'subject': {'namespaces': {'matchLabels': {'team': 'x'}}}, %s}}",
	    json_array_size(cluster), tier, priority, rules);
}

/* Its port 8080 leads to port 80 of the endpoints. */
static void add_service(const char *more, const char *endpoints)
{
	add("{'kind': 'Service', 'metadata': {'namespace': 'y', 'name': 's'}, 'spec': {%s"
	    "'clusterIPs': ['" SERVICE "'], 'ports': [{'port': 8080, 'nodePort': 30080}]}}",
	    more);
	add("{'kind': 'EndpointSlice', 'metadata': {'namespace': 'y', 'name': 's-1', 'labels':"
	    "{'kubernetes.io/service-name': 's'}}, 'ports': [{'name': '', 'port': 80}],"
	    "'endpoints': [{'addresses': [%s]}]}",
	    endpoints);
}

static void add_far_node(void)
{
	add("{'kind': 'Node', 'metadata': {'name': 'there'}, 'status': {'addresses':"
	    "[{'address': '10.9.0.1'}]}}");
}

/* Port 9000 of its node leads to its port 80. Its name is also its label. */
static void add_host_port(const char *namespace, const char *name, const char *node,
			  const char *address, const char *host_ip)
{
	add("{'kind': 'Pod', 'metadata': {'namespace': '%s', 'name': '%s', 'labels': {'app': "
	    "'%s'}},"
	    "'spec': {'nodeName': '%s', 'containers': [{'ports': [{'containerPort': 80,"
	    "'hostPort': 9000, 'hostIP': '%s'}]}]}, 'status': {'podIPs': [{'ip': '%s'}]}}",
	    namespace, name, name, node, host_ip, address);
}

static void end_cluster(void)
{
	char path[256];

	snprintf(path, sizeof(path), "%s/%u.json", getenv("DFW_CORPUS") ?: "", check_state.nr);
	if (getenv("DFW_CORPUS") && cluster && json_dumpb(cluster, NULL, 0, JSON_COMPACT) < 6000)
		json_dump_file(cluster, path, JSON_COMPACT);
	translated_free(&now);
	json_decref(cluster);
}

static void begin_cluster(void)
{
	end_cluster();
	cluster = json_array();
	add("{'kind': 'Namespace', 'metadata': {'name': 'x', 'labels': {'team': 'x'}}}");
	add("{'kind': 'Namespace', 'metadata': {'name': 'y', 'labels': {'team': 'y'}}}");
	add_pod("x", "web", "web", WEB, 80);
	add_pod("x", "db", "db", DB, 81);
	add_pod("y", "web", "web", GUEST, 80);
	add_pod("x", "far", "web", FAR, 80);
	add_pod("y", "db", "db", FAR_DB, 82);
}

static const json_t *objects(void)
{
	if (!now.objects) {
		now.objects = translate_list(cluster, 32);
		now.policy = parsed_policy(now.objects, "policy");
		if (now.policy)
			compile_translated(&now);
	}
	return now.objects;
}

/* Asks the vports at both ends, if this node has them. */
static bool passes_as(uint8_t protocol, const char *from, const char *to, uint16_t port)
{
	struct dfw_addr ends[2];
	bool allowed = true;

	objects();
	if (!now.compiled || addr_parse(from, &ends[0]) < 0 || addr_parse(to, &ends[1]) < 0)
		abort();
	for (size_t i = 0; i < 2 * now.nr_vports; i++) {
		const struct compiled_vport *vport = &now.compiled->vports[i / 2];
		const struct compiled_ruleset *rules =
			&now.compiled->rulesets[vport->ruleset[i % 2 ? DFW_IN : DFW_OUT]];
		const struct policy_packet packet = {
			.local = ends[i % 2],
			.remote = ends[!(i % 2)],
			.local_is_own = true,
			.protocol = protocol,
			.source_port = 40000,
			.destination_port = port,
			.space = vport_space(&now.vports[vport->vport], 0),
		};

		if (spec_has(now.specs[vport->vport], &packet.local))
			allowed &= rules->rules[compiled_lookup(now.compiled, rules, &packet)]
					   .action == DFW_ACTION_ALLOW;
	}
	return allowed;
}

static bool passes(const char *from, const char *to, uint16_t port)
{
	return passes_as(IPPROTO_TCP, from, to, port);
}

static const json_t *vport_with(const char *id)
{
	EACH_MEMBER (object, objects())
		EACH_ELEMENT (vport, json_object_get(object, "vports"))
			if (streq(json_text(vport, "id"), id))
				return vport;
	return NULL;
}

static bool lists(const json_t *array, const char *text)
{
	EACH_ELEMENT (element, array)
		if (streq(json_string_value(element), text))
			return true;
	return false;
}

/* Returns `nr` texts with commas between them. Each has its index between `head` and `tail`. */
static json_t *numbered(const char *head, const char *tail, int nr)
{
	_cleanup_free_ char *text = NULL;
	size_t bytes;
	FILE *out = open_memstream(&text, &bytes);

	for (int i = 1; out && i <= nr; i++)
		fprintf(out, "%s%s%d%s", i > 1 ? "," : "", head, i, tail);
	if (!out || fclose(out) != 0)
		abort();
	return json_string(text);
}

/* It allows all calls to the namespace's pods, again and again. */
static void add_long_policy(const char *namespace, int nr_rules)
{
	_cleanup_json_ json_t *rules = numbered("{'n", "': null}", nr_rules);

	add("{'kind': 'NetworkPolicy', 'metadata': {'namespace': '%s', 'name': 'long'}, 'spec':"
	    "{'ingress': [%s]}}",
	    namespace, json_string_value(rules));
}

static bool has_text_in(const char *list, const char *words)
{
	EACH_MEMBER (object, objects())
		EACH_ELEMENT (text, json_object_get(object, list))
			if (strstr(json_string_value(text), words))
				return true;
	return false;
}

static bool fails_status(const char *words)
{
	return has_text_in("bad_rules", words);
}

static bool warns(const char *words)
{
	return has_text_in("warnings", words) || fails_status(words);
}

/* Replaces the AdminNetworkPolicy "old" by one with this rule for calls to all pods. */
static void set_admin_rule(const char *action, const char *peer, const char *more)
{
	add("{'kind': 'AdminNetworkPolicy', 'metadata': {'name': 'old'}, 'spec': {'priority': 0,"
	    "'subject': " EVERYBODY ", 'ingress': [{'action': '%s', 'from': [%s]%s}]}}",
	    action, peer, more);
}

/* Whether a rule makes the address a trusted resolver. */
static bool trusts(const char *address)
{
	_cleanup_free_ char *text = json_dumps(JSON_AT(objects(), "cluster DNS"), 0);

	if (!text || !strstr(text, address))
		return false;
	return CHECK(strstr(text, FOLLOWED_RESOLVERS));
}

/* Whether a rule for DNS in this tier of the follower names a trusted resolver. */
static bool names_resolver_in(const char *tier)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_arena_ struct arena arena = {};
	_cleanup_policy_ struct policy *policy = nullptr;
	struct followed_part_list parts = {};
	struct policy_bundle bundle = bundle_of_text(&arena, "policy", "default drop\n");

	*list_push(&arena, &parts) = (struct followed_part){
		.name = KUBE_FOLLOWER,
		.text = "",
		.last_text = arena_printf(
			&arena,
			"tier %s applied-to tag a { allow out to 10.96.0.10 service udp 53 }\n",
			tier)};
	bundle = bundle_with_followed(&arena, &bundle, &parts);
	if (!CHECK(bundle_parse_texts(&bundle, &policy, &errors) == 0))
		return false;
	for (size_t i = 0; i < policy->nr_rules; i++)
		if (policy->rules[i]->resolver)
			return true;
	return false;
}

static bool names_accept_private_addresses(const char *annotations)
{
	_cleanup_free_ char *text = NULL;

	begin_cluster();
	add("{'kind': 'ClusterNetworkPolicy', 'metadata': {'name': 'c', 'annotations': {%s}},"
	    "'spec': {'tier': 'Admin', 'subject': {'namespaces': {}}, 'egress': [{'action':"
	    "'Accept', 'to': [{'domainNames': ['*.example.org']}]}]}}",
	    annotations);
	text = json_dumps(objects(), 0);
	CHECK(now.compiled && strstr(text, "example.org"));
	return strstr(text, "\"private_addresses\": true") != NULL;
}

static void test_network_policies(void)
{
	TEST("only a selected pod is isolated, and its node may still call it")
	{
		begin_cluster();
		CHECK(passes(OUTSIDE, DB, 80) && passes(DB, OUTSIDE, 80) && !warns(""));
		add_policy("x", "'podSelector': " APP(
					"db") ", 'policyTypes': ['Ingress'], 'egress': [{}]");
		CHECK(!passes(OUTSIDE, DB, 80) && !passes(WEB, DB, 80));
		CHECK(passes(NODE, DB, 80) && passes(DB, OUTSIDE, 80) && passes(OUTSIDE, WEB, 80));
	}
	TEST("a selector of pods holds in its own namespace, on any node")
	{
		begin_cluster();
		add_policy("x", "'ingress': [{'from': [{'podSelector': " APP(
					"web") "}], 'ports': [{'port': 80}]}]");
		CHECK(passes(WEB, DB, 80) && passes(FAR, DB, 80));
		CHECK(!passes(GUEST, DB, 80) && !passes(WEB, DB, 81) &&
		      !passes_as(IPPROTO_UDP, WEB, DB, 80));
	}
	TEST("NotIn takes pods without the label, but no outsiders; ranges and SCTP hold")
	{
		begin_cluster();
		add_policy(
			"x",
			"'ingress': [{'from': [{'namespaceSelector': {'matchExpressions':"
			"[{'key': 'team', 'operator': 'NotIn', 'values': ['x', '']}, {'key': 'a',"
			"'operator': 'DoesNotExist'}]}}], 'ports': [{'protocol': 'SCTP', 'port': 5,"
			"'endPort': 7}, {'protocol': 'UDP'}]}]");
		CHECK(passes_as(IPPROTO_SCTP, GUEST, DB, 7) &&
		      passes_as(IPPROTO_UDP, FAR_DB, DB, 9));
		CHECK(!passes_as(IPPROTO_SCTP, GUEST, DB, 8) &&
		      !passes_as(IPPROTO_UDP, FAR, DB, 9));
		CHECK(!passes_as(IPPROTO_UDP, OUTSIDE, DB, 9) && !passes(GUEST, DB, 5));
	}
	TEST("CIDRs are read as the API reads them, and an exception ends with its block")
	{
		begin_cluster();
		add_policy("x",
			   "'ingress': [{'from': [{'ipBlock': {'cidr': '010.0.0.5/08', 'except':"
			   "['::ffff:10.2.0.0/112']}}, {'ipBlock': {'cidr': '10.2.0.2/32'}}]}]");
		CHECK(passes(GUEST, DB, 1) && passes(FAR_DB, DB, 1) && !warns(""));
		CHECK(!passes(FAR, DB, 1) && !passes("8.0.0.1", DB, 1));
	}
	TEST("a named port is the destination's own")
	{
		begin_cluster();
		add_policy("x", "'ingress': [{'ports': [{'port': 'web'}]}]");
		CHECK(passes(OUTSIDE, WEB, 80) && passes(OUTSIDE, DB, 81));
		CHECK(!passes(OUTSIDE, WEB, 81) && !passes(OUTSIDE, DB, 80));
		add_policy("y",
			   "'egress': [{'to': [{'podSelector': {}}], 'ports': [{'port': 'web'}]}]");
		CHECK(passes(GUEST, FAR_DB, 82) && !passes(GUEST, FAR_DB, 80) &&
		      !passes(GUEST, FAR, 80));
	}
	TEST("labels, other nodes' pods and their namespaces' policies leave the policy as it is")
	{
		_cleanup_json_ json_t *before = NULL, *after = NULL;

		begin_cluster();
		add_policy("x", "'ingress': [{'from': [{'podSelector': " APP("web") "}]}]");
		before = joined_policy(objects(), "policy");
		add_pod("x", "far", "other", FAR, 80);
		add_pod("x", "new", "web", "10.1.0.9", 80);
		add_pod("z", "new", "web", "10.2.0.9", 80);
		add_policy("z", "");
		after = joined_policy(objects(), "policy");
		CHECK(json_equal(before, after) && !passes(FAR, DB, 80) &&
		      passes("10.1.0.9", DB, 80));
	}
	TEST("a finished pod has lost its address, and a NIC without its pod is closed")
	{
		begin_cluster();
		add_policy("x", "'ingress': [{'from': [{'podSelector': {}}]}]");
		CHECK(passes(FAR, DB, 80));
		add("{'kind': 'Pod', 'metadata': {'namespace': 'x', 'name': 'far'}, 'spec': "
		    "{'nodeName':"
		    "'there'}, 'status': {'phase': 'Failed', 'podIPs': [{'ip': '" FAR "'}]}}");
		add_nic("y", "web", "'uid': 'an earlier one', 'ips': ['10.1.0.9']");
		CHECK(!passes(FAR, DB, 80) && !passes("10.1.0.9", OUTSIDE, 80));
	}
}

static void test_cluster_policies(void)
{
	TEST("Admin decides by priority, passes to the namespace, and Baseline has the rest")
	{
		begin_cluster();
		add_cluster_policy("Admin", 20,
				   "'ingress': [{'action': 'Deny', 'from': [" EVERYBODY "]}]");
		add_cluster_policy(
			"Admin", 3,
			"'ingress': [{'action': 'Accept', 'from': [" EVERYBODY "], 'protocols':"
			"[{'tcp': {'destinationPort': {'number': 1}}}]}, {'action': 'Pass', "
			"'from': [" EVERYBODY "], 'protocols': [{'tcp': {'destinationPort': "
			"{'range': {'start': 2, 'end': 4}}}}]}]");
		add_cluster_policy("Baseline", 0,
				   "'ingress': [{'action': 'Deny', 'from': [" EVERYBODY
				   "], 'protocols':"
				   "[{'tcp': {'destinationPort': {'number': 2}}}]}]");
		add_policy("x",
			   "'podSelector': " APP(
				   "db") ", 'ingress': [{'ports': [{'port': 2}, {'port': 5}]}]");
		CHECK(passes(GUEST, DB, 1) && passes(GUEST, DB, 2) && !passes(GUEST, DB, 3) &&
		      !passes(GUEST, DB, 5));
		CHECK(!passes(FAR, WEB, 2) && passes(FAR, WEB, 3) && !passes(FAR, WEB, 5));
		CHECK(passes(OUTSIDE, WEB, 5) && passes(FAR, GUEST, 5));
	}
	TEST("AdminNetworkPolicy joins that order, also with the name of another kind's policy")
	{
		add("{'kind': 'AdminNetworkPolicy', 'metadata': {'name': 'c7'}, 'spec': "
		    "{'priority': 5,"
		    "'subject': " EVERYBODY ", 'ingress': [{'action': 'Allow', 'from': [" EVERYBODY
		    "], 'ports': [{'portRange': {'start': 4, 'end': 5}}]}, {'action': 'Deny', "
		    "'from':"
		    "[" EVERYBODY "], 'ports': [{'portNumber': {'protocol': 'TCP', 'port': 1}},"
		    "{'namedPort': 'web'}]}]}}");
		CHECK(passes(GUEST, DB, 1) && !passes(GUEST, DB, 4) && passes(GUEST, DB, 5));
		CHECK(!passes(GUEST, DB, 6) && !passes(FAR, GUEST, 1) && !passes(FAR, GUEST, 80));
		CHECK(passes(FAR, GUEST, 81) && passes_as(IPPROTO_UDP, FAR, GUEST, 1) &&
		      !warns(""));
	}
	TEST("BaselineAdminNetworkPolicy decides what no other policy does, until it is deleted")
	{
		const char *head =
			"'kind': 'BaselineAdminNetworkPolicy', 'metadata': {'name': 'default'}";

		add("{%s, 'spec': {'subject': " EVERYBODY ", 'ingress': [{'action': 'Deny', 'from':"
		    "[" EVERYBODY "]}]}}",
		    head);
		CHECK(!passes(FAR, GUEST, 81) && passes(FAR, GUEST, 5) && passes(GUEST, DB, 2));
		add("{%s, 'gone': true}", head);
		CHECK(passes(FAR, GUEST, 81));
	}
	TEST("an early AdminNetworkPolicy denies only its namespaces and its ports")
	{
		begin_cluster();
		set_admin_rule(
			"Deny",
			"{'namespaces': {'namespaceSelector': {'matchLabels': {'team': 'y'}}}}",
			", 'ports': [{'portNumber': {'protocol': 'TCP', 'port': 23}}]");
		CHECK(!passes(GUEST, DB, 23));
		CHECK(passes(GUEST, DB, 24) && passes(WEB, DB, 23));
		CHECK(!warns(""));
	}
	TEST("sameLabels and notSameLabels compare with each subject's namespace")
	{
		set_admin_rule("Deny", "{'namespaces': {'notSameLabels': ['team']}}", "");
		CHECK(!passes(GUEST, DB, 1) && !passes(FAR, GUEST, 1));
		CHECK(passes(FAR, DB, 1) && passes(FAR_DB, GUEST, 1));
		set_admin_rule(
			"Deny",
			"{'pods': {'namespaces': {'sameLabels': ['team']}, 'podSelector': " APP(
				"db") "}}",
			"");
		CHECK(!passes(DB, WEB, 1) && !passes(FAR_DB, GUEST, 1));
		CHECK(passes(FAR_DB, WEB, 1) && passes(FAR, WEB, 1));
		add("{'kind': 'Namespace', 'metadata': {'name': 'y', 'labels': {'team': 'x'}}}");
		CHECK(!passes(FAR_DB, WEB, 1));
		CHECK(!warns(""));
	}
	TEST("the first ClusterNetworkPolicy has ports, and its Accept opens only these")
	{
		begin_cluster();
		add_cluster_policy("Admin", 1,
				   "'ingress': [{'action': 'Accept', 'from': [" EVERYBODY
				   "], 'ports':"
				   "[{'portNumber': {'protocol': 'TCP', 'port': 80}}]}]");
		add_policy("x", "'podSelector': {}");
		CHECK(passes(GUEST, DB, 80));
		CHECK(!passes(GUEST, DB, 81));
		CHECK(!warns(""));
	}
	TEST("networks match pods too, and nodes are selected by their labels")
	{
		begin_cluster();
		add("{'kind': 'Node', 'metadata': {'name': 'there', 'labels': {'app': 'db'}}, "
		    "'status':"
		    "{'addresses': [{'address': '10.9.0.1'}, {'address': 'there'}]}}");
		add_cluster_policy("Admin", 1,
				   "'egress': [{'action': 'Accept', 'to': [{'nodes': " APP(
					   "db") "}, {'domainNames':"
						 "['*.example.org.']}]}, {'action': 'Deny', 'to': "
						 "[{'networks': ['10.0.0.0/8']}]}]");
		CHECK(passes(WEB, "10.9.0.1", 1) && passes(WEB, OUTSIDE, 1) && !warns(""));
		CHECK(!passes(WEB, "10.9.0.2", 1) && !passes(WEB, GUEST, 1));
	}
	TEST("domainNames accept private addresses only with an annotation")
	{
		CHECK(!names_accept_private_addresses(""));
		CHECK(!names_accept_private_addresses("'dfw/private-addresses': 'false'"));
		CHECK(names_accept_private_addresses("'dfw/private-addresses': 'true'"));
	}
	TEST("domainNames trust the cluster's DNS, and no tenant's")
	{
		static const char service[] =
			"{'kind': 'Service', 'metadata': {'namespace': '%s', 'name': "
			"'dns'}, 'spec': {'clusterIPs': ['%s'], 'ports': [{'port': 53,"
			"'protocol': 'UDP'}]}}";

		add(service, "y", "10.96.0.11");
		CHECK(!trusts("10.96.0.11"));
		add(service, "kube-system", "10.96.0.10");
		CHECK(trusts("10.96.0.10"));
		CHECK(!trusts("10.96.0.11"));
		add("{'kind': 'ClusterNetworkPolicy', 'metadata': {'name': 'c'}, 'gone': true}");
		CHECK(!trusts("10.96.0.10"));
	}
	TEST("no other tier of a follower can name a resolver")
	{
		CHECK(names_resolver_in(FOLLOWED_RESOLVERS));
		CHECK(!names_resolver_in("k8s-namespaces"));
	}
	TEST("a peer of an unknown kind makes an Accept void, and a Pass deny its ports to all")
	{
		begin_cluster();
		add_cluster_policy("Admin", 1,
				   "'egress': [{'action': 'Accept', 'to': [{}, " EVERYBODY
				   "]}, {'action': 'Pass',"
				   "'to': [{}], 'protocols': [{'udp': {}}]}]");
		CHECK(!passes_as(IPPROTO_UDP, WEB, GUEST, 1));
		CHECK(!passes_as(IPPROTO_UDP, WEB, OUTSIDE, 1));
		CHECK(passes(WEB, GUEST, 1) && passes_as(IPPROTO_UDP, GUEST, WEB, 1));
		CHECK(fails_status("spec.egress[0] is not valid"));
	}
}

/* The node "third" has the tunnel 10.3.0.0 and the bridge 10.3.0.1, if `are_known`. */
static void check_node_aliases(bool are_known)
{
	add_service("'externalTrafficPolicy': 'Cluster',", "'" FAR_DB "'");
	CHECK(passes(WEB, "10.3.0.1", 30080));
	add_policy("y", "'ingress': [{'from': [{'ipBlock': {'cidr': '10.9.0.3/32'}}]}]");
	add_policy("x", "'ingress': [{'from': [{'ipBlock': {'cidr': '10.9.0.0/24', 'except': "
			"['10.9.0.3/32']}},"
			"{'ipBlock': {'cidr': '10.0.0.0/8', 'except': ['10.3.0.0/16']}}]}]");
	CHECK(passes(WEB, "10.3.0.0", 30080) != are_known &&
	      passes(WEB, "10.3.0.1", 30080) != are_known);
	CHECK(passes("10.3.0.0", GUEST, 80) == are_known);
	CHECK(!passes("10.3.0.2", GUEST, 80) && !passes("10.3.0.0", WEB, 80));
}

static void test_node_aliases(void)
{
	TEST("a node's bridge and tunnel are known by its podCIDR, if this node uses its own")
	{
		begin_cluster();
		add("{'kind': 'Node', 'metadata': {'name': 'here'}, 'spec': {'podCIDRs': "
		    "['10.5.0.0/24']}}");
		add("{'kind': 'Node', 'metadata': {'name': 'third'}, 'spec': {'podCIDRs': "
		    "['10.3.0.0/24']},"
		    "'status': {'addresses': [{'address': '10.9.0.3'}]}}");
		check_node_aliases(false);
		add_nic("x", "new", "'ips': ['10.5.0.9'], 'node_ips': ['10.5.0.1']");
		CHECK(passes("10.3.0.0", GUEST, 80) && !passes(WEB, "10.3.0.1", 30080));
	}
	TEST("without podCIDRs they are known by the node's pods")
	{
		begin_cluster();
		add_nic("x", "new", "'cidrs': ['10.5.0.9/24'], 'node_ips': ['10.5.0.1']");
		add_host_port("x", "other", "third", "10.3.0.7", "");
		add("{'kind': 'Node', 'metadata': {'name': 'third'}, 'status': {'addresses': "
		    "[{'address': '10.9.0.3'}]}}");
		check_node_aliases(true);
	}
}

static void test_services(void)
{
	TEST("a Service is allowed if all its endpoints are, by any rules")
	{
		begin_cluster();
		add_policy("y", "'egress': [{'to': [{'namespaceSelector': {}, 'podSelector': " APP(
					"db") "}], 'ports': [{'port': 80}]}]");
		add_service("", "'" DB "'");
		CHECK(passes(GUEST, SERVICE, 8080) && !passes(GUEST, SERVICE, 80));
		add_service("", "'" DB "', '" FAR "'");
		CHECK(!passes(GUEST, SERVICE, 8080) && passes(WEB, SERVICE, 8080));
		add_policy("y", "'egress': [{'to': [{'ipBlock': {'cidr': '" FAR "/32'}}]}]");
		CHECK(passes(GUEST, SERVICE, 8080));
		add_service("'externalIPs': ['" OUTSIDE "'],", "'" DB "'");
		CHECK(passes(GUEST, SERVICE, 8080) && !passes(GUEST, OUTSIDE, 8080));
	}
	TEST("no address of a Service leads around a denial, and none is allowed for its sake")
	{
		begin_cluster();
		add_cluster_policy(
			"Admin", 1,
			"'egress': [{'action': 'Deny', 'to': [{'pods': {'podSelector': " APP(
				"db") "}},"
				      "{'networks': ['203.0.113.0/24']}]}]");
		add_service("'externalIPs': ['" OUTSIDE "'],", "'" FAR_DB "'");
		CHECK(!passes(WEB, SERVICE, 8080) && !passes(WEB, OUTSIDE, 8080) &&
		      !passes(WEB, NODE, 30080));
		CHECK(passes(WEB, OUTSIDE, 80) && passes(GUEST, SERVICE, 8080));
		add_service("'externalIPs': ['203.0.113.1'],", "'" FAR "'");
		CHECK(passes(WEB, SERVICE, 8080) && passes(WEB, NODE, 30080) &&
		      !passes(WEB, "203.0.113.1", 8080));
	}
	TEST("a pod without a vport is an error once a policy isolates it")
	{
		begin_cluster();
		add_host_port("x", "bare", "here", "10.1.0.9", "");
		add_policy("x", "'podSelector': " APP("db"));
		CHECK(warns("x/bare is not filtered") &&
		      !JSON_AT(objects(), "pod x/bare", "errors"));
		add_policy("x", "'podSelector': " APP("bare"));
		CHECK(JSON_AT(objects(), "pod x/bare", "errors"));
	}
	TEST("a namespace's label names the profile of its pods")
	{
		begin_cluster();
		add("{'kind': 'Namespace', 'metadata': {'name': 'y', 'labels': "
		    "{'dfw/profile': 'vpn'}}}");
		CHECK_TEXT(TEXT_AT(vport_with("nic7"), "profile"), "vpn");
		CHECK_TEXT(TEXT_AT(vport_with("nic3"), "profile"), "default");
	}
	TEST("external IPs that a denial has no room for are reported")
	{
		begin_cluster();
		for (int i = 0; i <= 512; i++) {
			CHECK(i < 512 || !warns("the neighbours"));
			add("{'kind': 'Service', 'metadata': {'namespace': 'y', 'name': 's%d'},"
			    "'spec': {'clusterIPs': ['10.97.%d.%d'], 'ports': [{'port': 80}],"
			    "'externalIPs': ['" OUTSIDE "']}}",
			    i, i / 256, i % 256);
		}
		CHECK(warns("other ports of 1 addresses"));
	}
	TEST("a denial covers any number of external IPs with a bounded number of prefixes")
	{
		_cleanup_arena_ struct arena arena = {};
		struct frontends all = {};
		struct kube_service *service = &list_push(&arena, &all.list)->service;
		const json_t *rule, *to;

		*list_push(&arena, &service->ports) =
			(struct kube_service_port){.protocol = KUBE_TCP, .port = 80};
		strings_add(&arena, &service->external_ips, "2001:db8::1");
		for (int i = 0; i < 2048; i++)
			strings_add(&arena, &service->external_ips,
				    arena_printf(&arena, "198.18.%d.%d", i / 256, i % 256));
		rule = json_array_get(arena_take_json(&arena, kube_deny_frontends(&all)), 0);
		to = json_object_get(rule, "to");
		CHECK(json_array_size(to) == 2048 / 4 + 1);
		CHECK(streq(json_text(json_array_get(to, 0), "address"), "198.18.0.0/30"));
		CHECK(streq(json_text(json_array_get(to, 2048 / 4), "address"), "2001:db8::1"));
		CHECK(json_equal(json_array_get(json_object_get(rule, "service"), 0),
				 arena_take_json(&arena, kube_service_item(KUBE_TCP, 80, 80))));
	}
	TEST("a pod's call to its own Service is subject to ClusterNetworkPolicy alone")
	{
		begin_cluster();
		add_service("", "'" WEB "'");
		add_policy("x", "");
		CHECK(passes(WEB, SERVICE, 8080) && !warns(""));
		add_cluster_policy("Admin", 1,
				   "'ingress': [{'action': 'Deny', 'from': [" EVERYBODY "]}]");
		CHECK(!passes(WEB, SERVICE, 8080));
		add_cluster_policy("Admin", 2,
				   "'egress': [{'action': 'Deny', 'to': [" EVERYBODY "]}]");
		CHECK(!passes(DB, SERVICE, 8080) && passes(GUEST, SERVICE, 8080));
	}
	TEST("each family of a Service has the verdict of its own endpoints")
	{
		begin_cluster();
		add_nic("y", "web", "'ips': ['fd01::3']");
		add_policy("y", "'egress': [{'to': [{'ipBlock': {'cidr': '10.2.0.0/16'}}]}]");
		add_service("", "'" FAR "'");
		add("{'kind': 'Service', 'metadata': {'namespace': 'y', 'name': 's'}, 'spec':"
		    "{'clusterIPs': ['" SERVICE "', 'fd96::7'], 'ports': [{'port': 8080}]}}");
		add("{'kind': 'EndpointSlice', 'metadata': {'namespace': 'y', 'name': 's-6', "
		    "'labels':"
		    "{'kubernetes.io/service-name': 's'}}, 'ports': [{'port': 80}],"
		    "'endpoints': [{'addresses': ['fd02::1']}]}");
		CHECK(passes(GUEST, SERVICE, 8080) && !passes("fd01::3", "fd96::7", 8080));
	}
	TEST("a Service stays open while its slice lists a pod that is gone")
	{
		begin_cluster();
		add_policy("y", "'egress': [{'to': [{'namespaceSelector': {}, 'podSelector': " APP(
					"web") "}]}]");
		add_service("", "'" WEB "', '" FAR "'");
		add("{'kind': 'Pod', 'gone': true, 'metadata': {'namespace': 'x', 'name': 'far'}}");
		CHECK(passes(GUEST, SERVICE, 8080) && !passes(GUEST, FAR, 80));
		add_pod("x", "next", "other", FAR, 80);
		CHECK(!passes(GUEST, SERVICE, 8080));
	}
	TEST("a host port leads around no denial, and claims no other address")
	{
		begin_cluster();
		add_far_node();
		add_host_port("y", "db", "there", FAR_DB, "");
		add_host_port("x", "db", "here", DB, "");
		CHECK(passes(WEB, "10.9.0.1", 9000) && passes(GUEST, NODE, 9000));
		add_cluster_policy("Admin", 1, "'egress': [" DENY_DB "]");
		CHECK(!passes(WEB, "10.9.0.1", 9000) && passes(WEB, "10.9.0.1", 80));
		CHECK(passes(GUEST, "10.9.0.1", 9000) && passes(GUEST, NODE, 9000));
		add_policy("x", "");
		CHECK(!passes(GUEST, NODE, 9000) && passes(GUEST, NODE, 80) && !warns(""));
		add_host_port("y", "db", "there", FAR_DB, OUTSIDE);
		CHECK(passes(WEB, OUTSIDE, 9000));
	}
	TEST("a node port leads no pod around the isolation of a pod on any node")
	{
		begin_cluster();
		add_far_node();
		add_service("'externalTrafficPolicy': 'Cluster',", "'" FAR_DB "'");
		CHECK(passes(WEB, "10.9.0.1", 30080));
		add_policy("y", "'podSelector': " APP(
					"db") ", 'ingress': [{'from': [{'podSelector': {}}]}]");
		CHECK(!passes(WEB, "10.9.0.1", 30080) && passes(GUEST, "10.9.0.1", 30080));
	}
	TEST("a new pod with the verdicts of others needs no new policy, and may get other ones")
	{
		static const char relabel[] =
			"{'kind': 'Pod', 'metadata': {'namespace': 'x', 'name':"
			"'new', 'labels': {'app': '%s'}}, 'spec': {'nodeName': 'here'}}";
		_cleanup_json_ json_t *before = NULL, *after = NULL;

		begin_cluster();
		add_far_node();
		add_service("'externalTrafficPolicy': 'Cluster',", "'" FAR_DB "'");
		add_policy(
			"x",
			"'podSelector': " APP(
				"web") ", 'policyTypes': ['Egress'],"
				       "'egress': [{'ports': [{'port': 8080}, {'port': 30080}]}]");
		add_policy("y", "'podSelector': " APP(
					"db") ", 'ingress': [{'from': [{'podSelector': {}}]}]");
		before = joined_policy(objects(), "policy");
		add_pod("x", "new", "web", "10.1.0.9", 80);
		after = joined_policy(objects(), "policy");
		CHECK(json_equal(before, after) && !passes("10.1.0.9", SERVICE, 8080));
		add(relabel, "other");
		CHECK(passes("10.1.0.9", SERVICE, 8080) && !passes(WEB, SERVICE, 8080));
		CHECK(!passes("10.1.0.9", "10.9.0.1", 30080) && passes(GUEST, "10.9.0.1", 30080));
		add(relabel, "web");
		CHECK(!passes("10.1.0.9", SERVICE, 8080));
		add_pod("y", "new", "web", "10.1.0.10", 80);
		CHECK(passes("10.1.0.10", "10.9.0.1", 30080) && !passes(DB, "10.9.0.1", 30080));
	}
	TEST("a Service that hides its callers from an isolated pod is named")
	{
		begin_cluster();
		add_service("'externalTrafficPolicy': 'Cluster',", "'" WEB "'");
		CHECK(!warns(""));
		add_policy("x", "");
		CHECK(warns("Service y/s lets everybody reach the isolated pod x/web"));
	}
}

static void test_secondary_networks(void)
{
	TEST("a MultiNetworkPolicy holds in its networks, and in no others")
	{
		begin_cluster();
		add_nic("x", "db", "'network': 'x/lan', 'ips': ['172.16.0.2']");
		add_nic("x", "web", "'network': 'x/lan', 'ips': ['172.16.0.1']");
		add_nic("y", "web", "'network': 'x/lan', 'ips': ['172.16.0.3']");
		add_nic("x", "db", "'network': 'y/lan', 'ips': ['172.17.0.2']");
		add("{'kind': 'Pod', 'metadata': {'namespace': 'x', 'name': 'two', 'annotations':"
		    "{'k8s.v1.cni.cncf.io/network-status': '[{\\'name\\': \\'x/lan\\', \\'ips\\':"
		    "[\\'172.16.0.9\\']}, {\\'name\\': \\'y/lan\\', \\'ips\\': "
		    "[\\'172.16.0.8\\']}]'}},"
		    "'spec': {'nodeName': 'there'}}");
		add_multi_policy(
			"other, lan",
			"'ingress': [{'from': [{'podSelector': {}}], 'ports': [{'port': '80'}]}]");
		CHECK(passes("172.16.0.1", "172.16.0.2", 80) &&
		      passes("172.16.0.9", "172.16.0.2", 80));
		CHECK(!passes("172.16.0.3", "172.16.0.2", 80) &&
		      !passes("172.16.0.8", "172.16.0.2", 80));
		CHECK(!passes(NODE, "172.16.0.2", 80) && !passes(FAR, "172.16.0.2", 80));
		CHECK(passes(OUTSIDE, DB, 1) && passes(OUTSIDE, "172.17.0.2", 1) && !warns(""));
	}
	TEST("a VM has its own MAC, learns its addresses, and is a peer by its guest's report")
	{
		const json_t *vport;

		begin_cluster();
		add_nic("x", "vm", "'network': 'x/lan', 'interface': 'net1', 'ips': []");
		add_nic("x", "db", "'network': 'x/lan', 'ips': ['172.16.0.2']");
		for (int far = 0; far < 2; far++) {
			add("{'kind': 'Pod', 'metadata': {'namespace': 'x', 'name': 'vm%s', "
			    "'ownerReferences':"
			    "[{'kind': 'VirtualMachineInstance', 'name': 'vm%d'}]}, 'spec': "
			    "{'nodeName': '%s'}}",
			    far ? "-far" : "", far, far ? "there" : "here");
			add("{'kind': 'VirtualMachineInstance', 'metadata': {'namespace': 'x', "
			    "'name': 'vm%d'},"
			    "'spec': {'networks': [{'name': 'a', 'multus': {'networkName': "
			    "'lan'}}]},"
			    "'status': {'interfaces': [{'name': 'a', 'podInterfaceName': 'net1', "
			    "'mac':"
			    "'52-54-00-00-00-0A', 'ipAddresses': ['172.16.0.1%d']}]}}",
			    far, far);
		}
		add_multi_policy("lan", "'ingress': [{'from': [{'podSelector': {}}]}]");
		vport = vport_with("nic10");
		CHECK(lists(json_object_get(vport, "macs"), "52:54:00:00:00:0a"));
		CHECK_TEXT(json_text_or(vport, "profile", ""), "k8s-learns");
		CHECK(passes("172.16.0.11", "172.16.0.2", 1) &&
		      !passes("172.16.0.10", "172.16.0.2", 1));
	}
	TEST("a migrated VM on another node lends no rights to its new pod's address")
	{
		for (int migrated = 0; migrated < 2; migrated++) {
			begin_cluster();
			add_nic("x", "db", "'network': 'x/lan', 'ips': ['172.16.0.2']");
			add("{'kind': 'Pod', 'metadata': {'namespace': 'x', 'name': 'vm', 'labels':"
			    "{%s}, 'annotations': {" LAN_STATUS(
				    "false") "}, 'ownerReferences':"
					     "[{'kind': 'VirtualMachineInstance', 'name': 'vm'}]},"
					     "'spec': {'nodeName': 'there'}}",
			    migrated ? "'kubevirt.io/migrationJobUID': 'a'" : "");
			add("{'kind': 'VirtualMachineInstance', 'metadata': {'namespace': 'x',"
			    "'name': 'vm'}, 'spec': {'networks': [{'name': 'a', 'multus':"
			    "{'networkName': 'lan'}}]}, 'status': {'interfaces': [{'name': 'a',"
			    "'ipAddresses': ['172.16.0.9']}]}}");
			add_multi_policy("lan", "'ingress': [{'from': [{'podSelector': {}}]}]");
			CHECK(passes("172.16.0.9", "172.16.0.2", 1) == !migrated);
		}
	}
	TEST("a pod whose default network is a secondary one is filtered, and a peer, there")
	{
		for (int here = 0; here < 2; here++) {
			begin_cluster();
			add_nic("x", "db", "'network': 'x/lan', 'ips': ['172.16.0.2']");
			add("{'kind': 'Pod', 'metadata': {'namespace': 'x', 'name': 'vm',"
			    "'annotations': {" LAN_STATUS(
				    "true") "}}, 'spec': {'nodeName': '%s'},"
					    "'status': {'podIPs': [{'ip': '172.16.0.9'}]}}",
			    here ? "here" : "there");
			add_multi_policy("lan", "'ingress': [{'from': [{'podSelector': {}}]}]");
			CHECK(warns("x/vm is not filtered") == here);
			if (here)
				add_nic("x", "vm",
					"'network': 'x/lan', 'interface': 'eth0',"
					"'ips': ['172.16.0.9']");
			CHECK(!warns("x/vm is not filtered"));
			CHECK(passes("172.16.0.9", "172.16.0.2", 1));
		}
	}
	TEST("a VM's NIC that comes by a resource claim is reported as not filtered")
	{
		static const char vm[] =
			"{'kind': 'VirtualMachineInstance', 'metadata': {'namespace':"
			"'x', 'name': 'vm'}, 'spec': {'networks': [{'name': 'a', "
			"'%s': {}}]}, 'status': {'nodeName': 'here'}}";

		begin_cluster();
		add(vm, "pod");
		CHECK(!has_text_in("errors", "NIC a"));
		add(vm, "resourceClaim");
		CHECK(has_text_in("errors", "its NIC a is not filtered"));
	}
	TEST("a VM has its own MAC in the pod network, unless its pod masquerades it")
	{
		for (int bridged = 0; bridged < 2; bridged++) {
			begin_cluster();
			add_nic("x", "vm", "'interface': 'eth0', 'ips': ['10.1.0.9']");
			add("{'kind': 'Pod', 'metadata': {'namespace': 'x', 'name': 'vm',"
			    "'ownerReferences': [{'kind': 'VirtualMachineInstance', 'name': "
			    "'vm'}]},"
			    "'spec': {'nodeName': 'here'}}");
			add("{'kind': 'VirtualMachineInstance', 'metadata': {'namespace': 'x',"
			    "'name': 'vm'}, 'spec': {'networks': [{'name': 'a', 'pod': {}}],"
			    "'domain': {'devices': {'interfaces': [{'name': 'a', '%s': {},"
			    "'macAddress': '52:54:00:00:00:0a'}]}}}}",
			    bridged ? "bridge" : "masquerade");
			CHECK(lists(json_object_get(vport_with("nic10"), "macs"),
				    "52:54:00:00:00:0a") == bridged);
		}
	}
}

/* Is an object of this kind and namespace kept? */
static bool is_stored(enum kube_kind kind, const char *namespace)
{
	_cleanup_(fed_free) struct fed fed = fed_new();
	_cleanup_json_ json_t *object =
		json_pack("{s:{s:s, s:s}, s:{s:s}}", "metadata", "name", "a", "namespace",
			  namespace, "spec", "nodeName", "here");

	kube_table_put(&fed.store->tables[kind], &kube_resources[kind], object, false);
	return dict_size(&fed.store->tables[kind].records) > 0;
}

static void test_odd_objects(void)
{
	TEST("an object whose namespace contradicts its kind is ignored")
	{
		CHECK(is_stored(KUBE_KIND_POD, "x") && !is_stored(KUBE_KIND_POD, ""));
		CHECK(is_stored(KUBE_KIND_NODE, "") && !is_stored(KUBE_KIND_NODE, "x"));
	}
	TEST("a wrong part allows nothing, is named, and concerns its own namespace")
	{
		static const char *const specs[] = {
			"'ingress': [{'from': [{'podSelector': {'matchLabels': {'a\\' }\\ndefault "
			"allow': 'b'}}}]}]",
			"'ingress': [{'from': [{'podSelector': {'matchExpressions': [{'key': 'a', "
			"'operator': 'NotIn'}]}}]}]",
			"'ingress': [{'from': [{'ipBlock': {'cidr': '0.0.0.0/0', 'except': "
			"['172.16.0.3']}}]}]",
			"'ingress': [{'from': [{}]}]",
			"'ingress': [{'from': 'all'}]",
			"'ingress': [{'ports': [{'port': 0}, {'port': 1e999999999999999999}, "
			"{'protocol': 'ICMP'}]}]",
			"'podSelector': {'matchLabels': {'app': '*'}}, 'ingress': [{}]",
			"'policyTypes': ['ingress'], 'ingress': [{}]",
		};

		for (size_t i = 0; i < ARRAY_SIZE(specs); i++) {
			begin_cluster();
			add_nic("x", "db", "'network': 'x/lan', 'ips': ['172.16.0.2']");
			add_nic("y", "web", "'network': 'x/lan', 'ips': ['172.16.0.3']");
			add_multi_policy("lan", specs[i]);
			if (!CHECK(!passes("172.16.0.3", "172.16.0.2", 1) &&
				   warns("is not valid") && passes(OUTSIDE, "172.16.0.3", 1)))
				printf("# %s\n", specs[i]);
		}
	}
	TEST("texts that jansson refuses hide no list")
	{
		char deep[6001] = "";

		begin_cluster();
		memset(deep, '[', 3000);
		memset(deep + 3000, ']', 3000);
		add("{'kind': 'NetworkPolicy', 'odd': {'\\u0000': '\\ud800\\\\', 'n': "
		    "100000000000000000000,"
		    "'deep': %s}, 'metadata': {'namespace': 'x', 'name': 'p'}}",
		    deep);
		CHECK(!passes(OUTSIDE, DB, 1));
	}
	TEST("the longest label is a tag, and no label poses as a tag of dfw")
	{
		char key[318] = "", spec[512];

		begin_cluster();
		memset(key, 'k', 317);
		key[253] = '/';
		add("{'kind': 'Pod', 'metadata': {'namespace': 'x', 'name': 'db', 'labels': {'%s': "
		    "'',"
		    "'dfw-quarantine': 'yes'}}, 'spec': {'nodeName': 'here'}}",
		    key);
		snprintf(spec, sizeof(spec), "'podSelector': {'matchLabels': {'%s': ''}}", key);
		add_policy("x", spec);
		CHECK(!passes(OUTSIDE, DB, 1) && passes(OUTSIDE, WEB, 1) && passes(DB, OUTSIDE, 1));
	}
}

/* Each port of this Service has all endpoints. */
static void add_wide_service(int nr_ports, int nr_endpoints)
{
	_cleanup_json_ json_t *ports = numbered("{'port': ", "}", nr_ports);
	_cleanup_json_ json_t *endpoints = numbered("'fd00::", "'", nr_endpoints);

	add("{'kind': 'Service', 'metadata': {'namespace': 'y', 'name': 'wide'}, 'spec':"
	    "{'clusterIPs': ['fd96::8'], 'ports': [%s]}}",
	    json_string_value(ports));
	add("{'kind': 'EndpointSlice', 'metadata': {'namespace': 'y', 'name': 'wide', 'labels':"
	    "{'kubernetes.io/service-name': 'wide'}}, 'ports': [{'port': 80}],"
	    "'endpoints': [{'addresses': [%s]}]}",
	    json_string_value(endpoints));
}

static void test_hostile_tenants(void)
{
	TEST("another node's port does not lead around a denial")
	{
		begin_cluster();
		add_far_node();
		add_cluster_policy("Admin", 1, "'egress': [" DENY_DB "]");
		add_service("", "'" FAR_DB "'");
		CHECK(!passes(WEB, "10.9.0.1", 30080));
		CHECK(passes(WEB, "10.9.0.1", 80) && passes(GUEST, "10.9.0.1", 30080));
		add_policy("x", "'egress': [{'to': [{'ipBlock': {'cidr': '10.9.0.1/32'}}]}]");
		CHECK(!passes(WEB, "10.9.0.1", 30080) && passes(WEB, "10.9.0.1", 80));
	}
	TEST("Services that are too many are closed at all their addresses")
	{
		begin_cluster();
		add_far_node();
		add_cluster_policy("Admin", 1,
				   "'egress': [" DENY_DB ", {'action': 'Deny', 'to': "
				   "[{'networks': ['fd00::/16']}]}]");
		add_service("'externalIPs': ['" OUTSIDE "'],", "'" FAR_DB "'");
		add_wide_service(4000, 1);
		CHECK(fails_status("replaced by a denial") && !passes(WEB, SERVICE, 8080));
		CHECK(!passes(WEB, NODE, 30080) && !passes(WEB, "10.9.0.1", 30080));
		CHECK(!passes(WEB, OUTSIDE, 8080));
		CHECK(passes(WEB, OUTSIDE, 80) && passes(WEB, NODE, 80));
	}
	TEST("the work for a namespace's Services is bounded")
	{
		begin_cluster();
		add_nic("x", "web", "'ips': ['fd01::1']");
		add_policy("x", "'egress': [{}]");
		add_wide_service(10, 1000);
		CHECK(passes("fd01::1", "fd96::8", 1) && !warns(""));
		add_wide_service(1100, 1000);
		CHECK(!passes("fd01::1", "fd96::8", 1) && warns("replaced by a denial"));
	}
	TEST("a namespace with too many rules is still subject to Admin at Services")
	{
		begin_cluster();
		add_cluster_policy("Admin", 1,
				   "'egress': [" DENY_DB ", {'action': 'Accept', 'to': "
				   "[{'networks': ['10.0.0.0/8']}]}]");
		add_long_policy("x", 16000);
		add_service("", "'" FAR_DB "'");
		CHECK(!passes(WEB, SERVICE, 8080) && passes(WEB, FAR, 80));
		CHECK(!passes(OUTSIDE, DB, 1) && passes(OUTSIDE, GUEST, 1) && warns("too many"));
	}
	TEST("a pod cannot close another namespace by many ports of one name")
	{
		_cleanup_json_ json_t *containers =
			numbered("{'ports': [{'name': 'web', 'containerPort': ", "}]}", 2000);

		begin_cluster();
		add_policy("x", "'egress': [{'ports': [{'port': 'web'}]}]");
		add("{'kind': 'Pod', 'metadata': {'namespace': 'y', 'name': 'db'}, 'spec': "
		    "{'nodeName': 'there', 'containers': [%s]}, 'status': {'podIPs': [{'ip': "
		    "'" FAR_DB "'}]}}",
		    json_string_value(containers));
		CHECK(passes(WEB, FAR, 80) && passes(WEB, FAR_DB, 1) && !passes(WEB, FAR_DB, 2));
	}
	TEST("nor can many pods, with a number each")
	{
		begin_cluster();
		add_policy("x", "'egress': [{'ports': [{'port': 'web'}]}]");
		for (int i = 1; i <= 900; i++) {
			char name[16], address[32];

			snprintf(name, sizeof(name), "f%d", i);
			snprintf(address, sizeof(address), "10.3.%d.%d", i / 256, i % 256);
			add_pod("y", name, "", address, 1000 + i);
		}
		CHECK(passes(WEB, FAR, 80) && passes(WEB, "10.3.0.1", 1001));
		CHECK(!passes(WEB, "10.3.0.200", 1200) && warns("namespace y give a named port"));
	}
	TEST("the next pod with an address does not inherit from a pod on another node")
	{
		begin_cluster();
		add_policy("x", "'ingress': [{'from': [{'podSelector': {}}]}]");
		add("{'kind': 'Pod', 'metadata': {'namespace': 'x', 'name': 'old', "
		    "'deletionTimestamp': 'now'}, 'spec': {'nodeName': 'there'}, 'status': "
		    "{'podIPs': [{'ip': '10.2.0.9'}]}}");
		CHECK(passes("10.2.0.9", DB, 1) && passes(FAR, DB, 1));
		add_pod("y", "new", "web", "10.2.0.9", 80);
		CHECK(!passes("10.2.0.9", DB, 1));
		add_nic("y", "web", "'ips': ['" FAR "']");
		CHECK(!passes(FAR, DB, 1));
	}
	TEST("a label lets no pod pick up connections, in any network")
	{
		begin_cluster();
		add_nic("x", "web", "'network': 'x/lan', 'ips': []");
		add("{'kind': 'Pod', 'metadata': {'namespace': 'x', 'name': 'web', 'labels':"
		    "{'kubevirt.io/migrationJobUID': 'a'}}, 'spec': {'nodeName': 'here'}}");
		CHECK(!json_number(vport_with("nic3"), "adopt"));
		CHECK(vport_with("nic10") && !json_number(vport_with("nic10"), "adopt"));
	}
	TEST("odd names and addresses survive the policy's text")
	{
		_cleanup_(policy_errors_free) struct policy_errors errors = {};
		_cleanup_free_ char *text = NULL;

		begin_cluster();
		add("{'kind': 'Namespace', 'metadata': {'name': '1'}}");
		add_pod("1", "2", "", "10.1.0.9", 80);
		add_pod("1", "3", "any", "10.1.0.8", 80);
		add_policy("1", "'ingress': [{'from': [{'podSelector': " APP(
					"") "}, {'ipBlock': {'cidr': '1::/16'}}]}]");
		if (!objects() || !now.policy || policy_to_text(now.policy, &text) < 0)
			abort();
		compiled_free(TAKE_PTR(now.compiled));
		policy_free(TAKE_PTR(now.policy));
		while (now.nr_vports)
			spec_free(now.specs[--now.nr_vports]);
		if (bundle_parse_texts(BUNDLE("policy", text), &now.policy, &errors) < 0)
			abort();
		compile_translated(&now);
		CHECK(passes("10.1.0.9", "10.1.0.8", 1) && !passes("10.1.0.8", "10.1.0.9", 1));
	}
}

/* These cases take seconds to reach their limits. */
static void test_large_namespaces(void)
{
	TEST("a namespace with too many rules is closed, and no other")
	{
		begin_cluster();
		add_long_policy("x", 1500);
		CHECK(passes(OUTSIDE, DB, 1) && !warns(""));
		add_long_policy("x", 16000);
		CHECK(!passes(OUTSIDE, DB, 1) && passes(OUTSIDE, GUEST, 1) && warns("too many"));
	}
	TEST("one namespace cannot take all members that dfwd has")
	{
		begin_cluster();
		for (int i = 0; i < 500; i++)
			add("{'kind': 'Pod', 'metadata': {'namespace': 'x', 'name': 'f%d'}, 'spec':"
			    "{'nodeName': 'there'}, 'status': {'podIPs': [{'ip': 'fd00::%d'}]}}",
			    i, i);
		for (int nr = 20; nr <= 520; nr += 500) {
			_cleanup_json_ json_t *peers =
				numbered("{'podSelector': {'matchExpressions': [{'key': 'k",
					 "', 'operator': 'DoesNotExist'}]}}", nr);

			add("{'kind': 'NetworkPolicy', 'metadata': {'namespace': 'x', 'name': 'p'},"
			    "'spec': {'ingress': [{'from': [%s]}]}}",
			    json_string_value(peers));
			CHECK(passes(FAR, DB, 1) == (nr == 20) && passes(FAR, GUEST, 1));
		}
	}
	TEST("many policies of one namespace close no Service for another one")
	{
		_cleanup_json_ json_t *ports = numbered("{'port': ", "}", 600);

		begin_cluster();
		add("{'kind': 'Namespace', 'metadata': {'name': 'z'}}");
		add_service("", "'" FAR_DB "'");
		add("{'kind': 'Service', 'metadata': {'namespace': 'y', 'name': 's'}, 'spec':"
		    "{'clusterIPs': ['" SERVICE "'], 'ports': [%s]}}",
		    json_string_value(ports));
		add_policy("x", "'egress': [{'to': [{'namespaceSelector': {}}]}]");
		for (int i = 0; i < 100; i++) {
			add("{'kind': 'Pod', 'metadata': {'namespace': 'z', 'name': 'p%d', "
			    "'labels':"
			    "{'app': 'a%d'}}, 'spec': {'nodeName': 'here'}}",
			    i, i);
			add("{'kind': 'NetworkPolicy', 'metadata': {'namespace': 'z', 'name': "
			    "'p%d'},"
			    "'spec': {'podSelector': " APP("a%d") ", 'egress': [{'to':"
								  "[{'namespaceSelector': {}}]}, "
								  "{'ports': [{'port': %d}]}]}}",
			    i, i, 1000 + i);
		}
		CHECK(passes(WEB, SERVICE, 600) && !passes(WEB, SERVICE, 601));
		CHECK(passes(GUEST, SERVICE, 600));
	}
	TEST("the store keeps no more of a namespace's policies than it has space for")
	{
		_cleanup_json_ json_t *values = NULL;
		_cleanup_(fed_free) struct fed fed = fed_new();
		size_t stored = 0;
		char head[60] = "'";

		memset(head + 1, 'v', sizeof(head) - 2);
		values = numbered(head, "'", 15000);
		begin_cluster();
		for (int i = 0; i < 6; i++)
			add("{'kind': 'NetworkPolicy', 'metadata': {'namespace': 'x', 'name': "
			    "'p%d'},"
			    "'spec': {'egress': [{}], 'policyTypes': ['Egress'], 'podSelector':"
			    "{'matchExpressions': [{'key': 'a', 'operator': 'In', 'values': "
			    "[%s]}]}}}",
			    i, json_string_value(values));
		EACH_ELEMENT (object, cluster)
			feed_object(&fed, object);
		dict_for_each (policy, kube_network_policies(fed.store, "x")) {
			_cleanup_json_ json_t *json = record_encode(kube_policy, policy);

			stored += json_dumpb(json, NULL, 0, JSON_COMPACT);
		}
		CHECK(stored > 3 << 20 && stored < 4 << 20);
		CHECK(!passes(OUTSIDE, DB, 1) && passes(OUTSIDE, GUEST, 1) && warns("x/p5"));
		for (int i = 0; i < 6; i++)
			add("{'kind': 'NetworkPolicy', 'gone': true, 'metadata': {'namespace': 'x',"
			    "'name': 'p%d'}}",
			    i);
		EACH_ELEMENT (object, cluster)
			feed_object(&fed, json_object_get(object, "gone") ? object : NULL);
		CHECK(!dict_size(&fed.store->tables[KUBE_KIND_NETWORK_POLICY].usage));
	}
}

static unsigned int dice = 1;
static size_t allocations;

static unsigned int roll(unsigned int sides)
{
	return (unsigned int)rand_r(&dice) % sides;
}

#define ONE_OF(...) \
	((const char *const[]){__VA_ARGS__})[roll(ARRAY_SIZE(((const char *const[]){__VA_ARGS__})))]

/* The pods `a` and `b` take each other's addresses. The endpoints only change their labels. */
static void add_any_change(void)
{
	const char *namespace = ONE_OF("x", "y"), *gone = ONE_OF("true", "false", "false");
	const char *app = ONE_OF("web", "db"), *name = ONE_OF("a", "b");
	const char *address = ONE_OF("10.4.0.1", "10.4.0.2"), *gress = ONE_OF("ingress", "egress");
	const char *side = gress[0] == 'i' ? "from" : "to";

	switch (roll(10)) {
	case 0:
		return add("{'kind': 'Namespace', 'metadata': {'name': '%s', 'labels': {'team': "
			   "'%s'}}}",
			   namespace, ONE_OF("x", "y"));
	case 1:
		return roll(2) ? add_pod("y", "db", app, FAR_DB, 80 + (int)roll(2))
			       : add_host_port("x", "db", "here", DB, ONE_OF("", OUTSIDE));
	case 2:
		return add("{'kind': 'Pod', 'gone': %s, 'metadata': {'namespace': '%s', 'name': "
			   "'%s', %s"
			   "'labels': {'app': '%s'}, 'ownerReferences': [{'kind':"
			   "'VirtualMachineInstance', 'name': '%s'}]}, 'spec': {'nodeName': '%s',"
			   "'containers': [{'ports': [{'name': 'web', 'containerPort': %u}]}]},"
			   "'status': {'podIPs': [{'ip': '%s'}]}}",
			   gone, namespace, name, ONE_OF("", "'deletionTimestamp': 'now',"), app,
			   name, ONE_OF("here", "there"), 80 + roll(3), address);
	case 3:
		return add(
			"{'kind': 'NIC', 'gone': %s, 'id': %u, 'namespace': '%s', 'pod': '%s', %s"
			"'ips': ['%s'], 'node_ips': ['%s'], 'class': ''}",
			gone, 100 + roll(2), namespace, name, ONE_OF("", "'network': 'x/lan',"),
			address, ONE_OF(NODE, "10.4.0.254"));
	case 4:
		return add(
			"{'kind': 'VirtualMachineInstance', 'gone': %s, 'metadata': {'namespace':"
			"'%s', 'name': '%s'}, 'spec': {'networks': [{'name': 'a', 'multus':"
			"{'networkName': 'x/lan'}}]}, 'status': {'interfaces': [{'name': 'a',"
			"'ipAddresses': ['%s']}]}}",
			gone, namespace, name, address);
	case 5:
		return add(
			"{'kind': 'Node', 'gone': %s, 'metadata': {'name': '%s', 'labels': {'app':"
			"'%s'}}, 'status': {'addresses': [{'address': '%s'}]}}",
			gone, ONE_OF("here", "there"), app, ONE_OF("10.9.0.1", "10.9.0.2"));
	case 6:
		return add_service(ONE_OF("", "'externalTrafficPolicy': 'Cluster',"),
				   ONE_OF("'" DB "'", "'" FAR_DB "'", "'10.9.0.1'", ""));
	case 7:
		return add(
			"{'kind': 'ClusterNetworkPolicy', 'gone': %s, 'metadata': {'name': '%s'},"
			"'spec': {'tier': '%s', 'priority': %u, 'subject': {'namespaces':"
			"{'matchLabels': {'team': '%s'}}}, '%s': [{'action': '%s', '%s': "
			"[%s]%s}]}}",
			gone, name, ONE_OF("Admin", "Baseline"), roll(3), namespace, gress,
			ONE_OF("Accept", "Deny", "Pass"), side,
			ONE_OF(EVERYBODY, "{'pods': {'podSelector': " APP("db") "}}",
			       "{'namespaces': {'notSameLabels': ['team']}}",
			       "{'nodes': " APP("db") "}"),
			ONE_OF("", ", 'protocols': [{'destinationNamedPort': 'web'}]"));
	default:
		return add(
			"{'kind': '%s', 'gone': %s, 'metadata': {'namespace': '%s', 'name': '%s',"
			"'annotations': {'k8s.v1.cni.cncf.io/policy-for': 'x/lan'}}, 'spec':"
			"{'podSelector': " APP("%s") ", '%s': [{'%s': [%s], 'ports': [%s]}]}}",
			ONE_OF("NetworkPolicy", "NetworkPolicy", "MultiNetworkPolicy"), gone,
			namespace, name, app, gress, side,
			ONE_OF("", "{'podSelector': " APP("db") "}",
			       "{'namespaceSelector': {'matchLabels': {'team': 'y'}}}",
			       "{'ipBlock': {'cidr': '10.4.0.1/32'}}"),
			ONE_OF("", "{'port': 'web'}", "{'port': 80}"));
	}
}

void *__real_calloc(size_t nr, size_t bytes);
void *__wrap_calloc(size_t nr, size_t bytes);

void *__wrap_calloc(size_t nr, size_t bytes)
{
	allocations++;
	return __real_calloc(nr, bytes);
}

static void *allocate_and_count(size_t bytes)
{
	allocations++;
	return malloc(bytes);
}

/* Gives the follower the cluster's new objects, and returns the allocations for them. */
static size_t follow_cluster(struct fed *fed)
{
	allocations = 0;
	while (fed->nr < json_array_size(cluster))
		feed_object(fed, json_array_get(cluster, fed->nr));
	translate_fed(fed);
	return allocations;
}

/* Each other namespace has ten pods, a Service and ten policies. One of its pods runs here. */
static void count_changes(int nr_namespaces, size_t counts[3])
{
	_cleanup_(fed_free) struct fed fed = fed_new();

	begin_cluster();
	add_policy("x", "'ingress': [{'from': [{'podSelector': " APP("web") "}]}]");
	for (int i = 0; i < 10 * nr_namespaces; i++) {
		char namespace[16], name[16], address[32];

		snprintf(namespace, sizeof(namespace), "n%d", i / 10);
		snprintf(name, sizeof(name), "p%d", i);
		snprintf(address, sizeof(address), "10.3.%d.%d", i / 10, i % 10);
		add_pod(namespace, name, name, address, 80);
		add_policy(namespace, "'ingress': [{'from': [{'podSelector': {}}]}]");
		if (i % 10)
			continue;
		add("{'kind': 'Namespace', 'metadata': {'name': '%s'}}", namespace);
		add("{'kind': 'Pod', 'metadata': {'namespace': '%s', 'name': 'here'}, 'spec':"
		    "{'nodeName': 'here'}}",
		    namespace);
		add("{'kind': 'Service', 'metadata': {'namespace': '%s', 'name': 's'}, 'spec':"
		    "{'clusterIPs': ['10.96.1.%d'], 'ports': [{'port': 80}]}}",
		    namespace, i / 10);
	}
	follow_cluster(&fed);
	add_pod("x", "far", "other", FAR, 80);
	counts[0] = follow_cluster(&fed);
	add("{'kind': 'Pod', 'metadata': {'namespace': 'x', 'name': 'db'}, 'spec': {'nodeName': "
	    "'here'}}");
	counts[1] = follow_cluster(&fed);
	add_policy("x", "'ingress': [{'from': [{'podSelector': " APP("db") "}]}]");
	counts[2] = follow_cluster(&fed);
}

/* Makes a store equal to another one, as a new list of each kind does after an outage. */
static void relist(struct kube_store *store, const struct kube_store *source)
{
	for (size_t i = 0; i < KUBE_KINDS; i++) {
		struct kube_table listed = {};

		dict_for_each (records, &source->tables[i].records)
			dict_for_each (record, records)
				dict_put_counted(dict_inner(&listed.records, dict_key(records)),
						 dict_key(record), record);
		kube_table_replace(&store->tables[i], &kube_resources[i], &listed);
	}
	dict_for_each_key (id, &store->nics)
		kube_store_nic(store, id, dict_get(&source->nics, id));
	dict_for_each (nic, &source->nics)
		kube_store_nic(store, dict_key(nic), nic);
}

static void test_changes(void)
{
	TEST("a namespace's policies take effect when its first pod comes to this node")
	{
		_cleanup_(fed_free) struct fed fed = fed_new();
		_cleanup_(fed_free) struct fed fresh = fed_new();
		_cleanup_json_ json_t *kept = NULL, *made = NULL;

		begin_cluster();
		add("{'kind': 'Namespace', 'metadata': {'name': 'empty'}}");
		add_policy("empty", "'ingress': [{'ports': [{'port': 80}]}]");
		follow_cluster(&fed);
		add("{'kind': 'Pod', 'metadata': {'namespace': 'empty', 'name': 'first'}, 'spec':"
		    "{'nodeName': 'here'}}");
		follow_cluster(&fed);
		relist(fresh.store, fed.store);
		translate_fed(&fresh);
		kept = fed_objects(&fed);
		made = fed_objects(&fresh);
		CHECK(json_equal(kept, made));
	}
	TEST("after any changes, the objects are those of a new follower")
	{
		_cleanup_(fed_free) struct fed fed = fed_new();
		_cleanup_(fed_free) struct fed lagging = fed_new();
		bool equal = true;

		begin_cluster();
		for (int step = 0; equal && step < (check_quickly() ? 100 : 400); step++) {
			_cleanup_(fed_free) struct fed fresh = fed_new();
			_cleanup_json_ json_t *kept = NULL, *made = NULL;

			do
				add_any_change();
			while (!roll(4));
			follow_cluster(&fed);
			relist(fresh.store, fed.store);
			translate_fed(&fresh);
			kept = fed_objects(&fed);
			made = fed_objects(&fresh);
			equal = CHECK(json_equal(kept, made));
			if (step % 7 == 0) {
				_cleanup_json_ json_t *caught_up = NULL;

				relist(lagging.store, fed.store);
				translate_fed(&lagging);
				caught_up = fed_objects(&lagging);
				CHECK(json_equal(kept, caught_up));
			}
			EACH_MEMBER (object, equal ? NULL : kept)
				if (!json_equal(object, json_object_get(made, KEY_OF(object))))
					printf("# step %d: %s differs\n", step, KEY_OF(object));
		}
	}
	TEST("a label or a policy takes as much work beside many pods and policies as beside 10")
	{
		size_t few[3], many[3];

		json_set_alloc_funcs(allocate_and_count, free);
		count_changes(1, few);
		count_changes(check_quickly() ? 10 : 100, many);
		for (int i = 0; i < 3; i++)
			if (!CHECK(few[i] && many[i] <= few[i] + few[i] / 10))
				printf("# change %d: %zu and %zu allocations\n", i, few[i],
				       many[i]);
	}
}

/* ---- Random policies against a twin ---------------------------------------------------------- */

/* The ends of begin_cluster() and add_far_node(). A set of them has a bit for each. */
enum { X_WEB = 1, X_DB = 2, Y_WEB = 4, X_FAR = 8, Y_DB = 16, FAR_NODE = 32, NR_ENDS = 6 };
enum { IN_X = X_WEB | X_DB | X_FAR, IN_Y = Y_WEB | Y_DB, PODS = IN_X | IN_Y, DBS = X_DB | Y_DB };
#define NR_LOCAL 3
static const char *const end_addresses[NR_ENDS] = {WEB, DB, GUEST, FAR, FAR_DB, "10.9.0.1"};
static const int web_ports[NR_ENDS] = {80, 81, 80, 80, 82};

#define EXPRESSION(rest) "{'matchExpressions': [{'key': 'app', 'operator': " rest "}]}"

/* Each is given for a NetworkPolicy, and for a ClusterNetworkPolicy. */
static const struct twin_port {
	const char *texts[2];
	int first, last; /* of TCP; -1: the port named "web" */
} twin_ports[] = {
	{{"", ""}, 0, 65535},
	{{"{'protocol': 'TCP'}", "{'tcp': {}}"}, 0, 65535},
	{{"{'protocol': 'UDP'}, {'protocol': 'SCTP', 'port': 'web'}", "{'udp': {}}, {'sctp': {}}"},
	 0,
	 0},
	{{"{'port': '80'}", "{'tcp': {'destinationPort': {'number': 80}}}"}, 80, 80},
	{{"{'port': 81, 'endPort': 8080}",
	  "{'tcp': {'destinationPort': {'range': {'start': 81, 'end': 8080}}}}"},
	 81,
	 8080},
	{{"{'port': 'web'}", "{'destinationNamedPort': 'web'}"}, -1, -1},
};

static const struct twin_set {
	const char *text;
	unsigned int ends;
} twin_selectors[] =
	{
		{"{}", PODS},
		{APP("db"), DBS},
		{EXPRESSION("'NotIn', 'values': ['db', 'none']"), PODS & ~DBS},
		{EXPRESSION("'In', 'values': ['none', 'web']"), PODS & ~DBS},
		{EXPRESSION("'Exists'"), PODS},
		{EXPRESSION("'DoesNotExist'"), 0},
},
  twin_peers[] =
	  {
		  {"", PODS | FAR_NODE},
		  {"{'namespaceSelector': {'matchLabels': {'team': 'y'}}}", IN_Y},
		  {"{'namespaceSelector': {}, 'podSelector': " APP("db") "}", DBS},
		  {"{'ipBlock': {'cidr': '010.0.0.1/8', 'except': ['10.1.0.2/31']}}",
		   X_WEB | X_FAR | Y_DB | FAR_NODE},
		  {"{'ipBlock': {'cidr': '::ffff:10.2.0.0/112'}}, {'ipBlock': {'cidr': "
		   "'10.1.0.1'}}",
		   X_FAR | Y_DB},
},
  twin_cluster_peers[] = {
	  {EVERYBODY, PODS},
	  {"{'pods': {'podSelector': " APP("db") "}}", DBS},
	  {"{'nodes': {}}", FAR_NODE},
	  {"{'networks': ['10.2.0.0/16', '10.1.0.1/32']}", X_WEB | X_FAR | Y_DB},
};

#define ANY_OF(array) (&(array)[roll(ARRAY_SIZE(array))])

/* Each is the one rule of a policy. Their order is that of their priorities. */
static struct twin_rule {
	enum kube_tier tier;
	enum kube_action action;
	bool egress;
	unsigned int subjects, peers;
	const struct twin_port *port;
} twin_rules[4];

static void add_twin_policy(int priority)
{
	static const char *const actions[] = {
		[KUBE_DROP] = "Deny", [KUBE_ALLOW] = "Accept", [KUBE_PASS] = "Pass"};
	const struct twin_set *subject = ANY_OF(twin_selectors), *peer = ANY_OF(twin_peers);
	const bool in_x = roll(2), egress = roll(2);
	const char *list = egress ? "egress" : "ingress";
	const char *side = egress ? "to" : "from";
	struct twin_rule *rule = &twin_rules[priority];
	char spec[512];

	*rule = (struct twin_rule){KUBE_NAMESPACES, KUBE_ALLOW,
				   egress,	    subject->ends & (in_x ? IN_X : IN_Y),
				   peer->ends,	    ANY_OF(twin_ports)};
	if (roll(2)) {
		snprintf(spec, sizeof(spec),
			 "'podSelector': %s, 'policyTypes': ['%s'], '%s': [{'%s': [%s], 'ports': "
			 "[%s]}]",
			 subject->text, egress ? "Egress" : "Ingress", list, side, peer->text,
			 rule->port->texts[0]);
		return add_policy(in_x ? "x" : "y", spec);
	}
	peer = ANY_OF(twin_cluster_peers);
	rule->tier = roll(2) ? KUBE_ADMIN : KUBE_BASELINE;
	rule->action = roll(3);
	rule->subjects = IN_X;
	rule->peers = peer->ends;
	snprintf(spec, sizeof(spec), "'%s': [{'action': '%s', '%s': [%s], 'protocols': [%s]}]",
		 list, actions[rule->action], side, peer->text, rule->port->texts[1]);
	add_cluster_policy(rule->tier == KUBE_ADMIN ? "Admin" : "Baseline", priority, spec);
}

/* Returns the tier that denies a call at one of its ends, or 0. */
static enum kube_tier twin_denial(bool egress, int from, int to, int port)
{
	for (enum kube_tier tier = KUBE_ADMIN; tier <= KUBE_BASELINE; tier++) {
		bool selected = false;

		for (size_t i = 0; i < ARRAY_SIZE(twin_rules); i++) {
			const struct twin_rule *rule = &twin_rules[i];
			const bool has_port =
				rule->port->first < 0
					? port == web_ports[to]
					: rule->port->first <= port && port <= rule->port->last;

			if (rule->tier != tier || rule->egress != egress ||
			    !(rule->subjects & 1U << (egress ? from : to)))
				continue;
			selected = true;
			if (!has_port || !(rule->peers & 1U << (egress ? to : from)))
				continue;
			if (rule->action == KUBE_PASS)
				break;
			return rule->action == KUBE_DROP ? tier : 0;
		}
		if (selected && tier == KUBE_NAMESPACES)
			return tier;
	}
	return 0;
}

static void check_direct_calls(int from, int to)
{
	for (int port = 80; port <= 82 && from != to; port++) {
		const bool leaves = from >= NR_LOCAL || !twin_denial(true, from, to, port);
		const bool arrives = to >= NR_LOCAL || !twin_denial(false, from, to, port);

		CHECK(passes(end_addresses[from], end_addresses[to], (uint16_t)port) ==
		      (leaves && arrives));
	}
}

/* The sender's vport also speaks for the receiver wherever the node hides the sender. */
static void check_service_calls(int from, const int endpoints[2], bool masquerades)
{
	bool at_cluster_ip = true, at_node_port = !twin_denial(true, from, NR_ENDS - 1, 30080);

	for (int i = 0; i < 2; i++) {
		const int to = endpoints[i];
		const enum kube_tier ingress = twin_denial(false, from, to, 80);

		if (twin_denial(true, from, to, 80) ||
		    (from == to && ingress && ingress != KUBE_NAMESPACES))
			at_cluster_ip = at_node_port = false;
		if (masquerades && from != to && ingress)
			at_node_port = false;
	}
	CHECK(passes(end_addresses[from], SERVICE, 8080) == at_cluster_ip);
	CHECK(passes(end_addresses[from], end_addresses[NR_ENDS - 1], 30080) == at_node_port);
}

static void test_twin(void)
{
	TEST("random policies give the twin's verdicts, between pods and through a Service")
	{
		for (int round = 0; round < (check_quickly() ? 30 : 200) && check_state.ok;
		     round++) {
			const int endpoints[2] = {(int)roll(NR_ENDS - 1), (int)roll(NR_ENDS - 1)};
			const bool masquerades = roll(2);
			char addresses[64];

			begin_cluster();
			add_far_node();
			snprintf(addresses, sizeof(addresses), "'%s', '%s'",
				 end_addresses[endpoints[0]], end_addresses[endpoints[1]]);
			add_service(masquerades ? "'externalTrafficPolicy': 'Cluster'," : "",
				    addresses);
			for (int priority = ARRAY_SIZE(twin_rules) - 1; priority >= 0; priority--)
				add_twin_policy(priority);
			for (int i = 0; i < NR_ENDS * NR_ENDS; i++)
				check_direct_calls(i / NR_ENDS, i % NR_ENDS);
			for (int from = 0; from < NR_LOCAL; from++)
				check_service_calls(from, endpoints, masquerades);
		}
	}
}

/* ---- Valid and invalid parts ----------------------------------------------------------------- */

/* A peer or a port of a rule for egress, and its meaning for a call to TCP port 82 of FAR_DB. */
struct part {
	enum { MATCHES, MISSES, INVALID } meaning;
	bool is_port;
	const char *text;
};

#define BLOCK(rest)	    "{'ipBlock': {'cidr': " rest "}}"
#define PODS_WITH(selector) "{'namespaceSelector': {}, 'podSelector': " selector "}"
#define TCP_PORT(rest)	    "{'tcp': {'destinationPort': {" rest "}}}"

static const struct part namespaced_parts[] = {
	{MATCHES, false, BLOCK("'010.002.0.9/024', 'except': null")},
	{MATCHES, false, BLOCK("'::ffff:10.2.0.2/128'")},
	{MISSES, false, BLOCK("'10.2.0.0/31'")},
	{INVALID, false, BLOCK("'10.2.0.2/33'")},
	{INVALID, false, BLOCK("'10.2.0.2/'")},
	{INVALID, false, BLOCK("'10.2.0.2/8x'")},
	{INVALID, false, BLOCK("'10.2.0/8'")},
	{INVALID, false, BLOCK("10")},
	{INVALID, false, BLOCK("'10.0.0.0/8', 'except': '10.2.0.0/16'")},
	{INVALID, false, "{'podSelector': {}, 'ipBlock': {'cidr': '10.0.0.0/8'}}"},
	{INVALID, false, "{'podSelector': {}, 'ipBlock': 1, 'namespaceSelector': 1}"},
	{MATCHES, false, PODS_WITH("null")},
	{INVALID, false, PODS_WITH("{'matchLabels': []}")},
	{INVALID, false, PODS_WITH("{'matchLabels': {'': 'db'}}")},
	{INVALID, false, PODS_WITH("{'matchLabels': {'app': 'd\xff'}}")},
	{INVALID, false, PODS_WITH("{'matchExpressions': {}}")},
	{INVALID, false, PODS_WITH(EXPRESSION("'Exists', 'values': ['db']"))},
	{INVALID, false, PODS_WITH(EXPRESSION("'NotIn', 'values': [1]"))},
	{MATCHES, true, "{'port': 82, 'endPort': 82}"},
	{MATCHES, true, "{'port': 1, 'endPort': 65535}"},
	{MISSES, true, "{'port': 82, 'protocol': 'SCTP'}"},
	{MISSES, true, "{'port': 'web', 'protocol': 'UDP'}"},
	{INVALID, true, "{'port': 83, 'endPort': 82}"},
	{INVALID, true, "{'endPort': 82}"},
	{INVALID, true, "{'port': 65618}"},
	{INVALID, true, "{'port': -65454}"},
	{INVALID, true, "82"},
	{INVALID, true, "{'port': 82, 'sourcePort': 1}"},
	{INVALID, false, "{'namespaceSelector': {}, 'serviceAccount': 'a'}"},
	{INVALID, false, "{'ipBlock': {'cidr': '10.0.0.0/8', 'later': 1}}"},
	{INVALID, false, "{'namespaceSelector': {}}], 'later': [1"},
};

static const struct part cluster_parts[] = {
	{MATCHES, false, "{'networks': ['fd00::/8', '10.2.0.0/30']}"},
	{MISSES, false, "{'nodes': {}}"},
	{INVALID, false, "{'networks': ['10.2.0.0/30', 'odd']}"},
	{INVALID, false, "{'networks': ['10.2.0.0/30'], 'later': {}}"},
	{INVALID, false, "{'nodes': 1}"},
	{INVALID, false, "{'namespaces': 1}"},
	{INVALID, false, "{'pods': 1}"},
	{INVALID, false, "{'domainNames': ['']}"},
	{INVALID, false, "{'domainNames': ['a b.']}"},
	{INVALID, false, ""},
	{MATCHES, true, "{'tcp': {}}"},
	{MISSES, true, "{'sctp': {}}"},
	{MATCHES, true, TCP_PORT("'range': {'start': 80, 'end': 82}")},
	{INVALID, true, TCP_PORT("'range': {'end': 82}")},
	{INVALID, true, "{'tcp': {}, 'udp': {}}"},
	{INVALID, true, "{'tcp': 1}"},
	{INVALID, true, "{'tcp': {'destinationPort': {'number': 82}, 'flags': 'SYN'}}"},
	{INVALID, true, TCP_PORT("'number': 82, 'later': 1")},
	{INVALID, true, "{'tcp': {}}], 'later': [1"},
	{MATCHES, false, "{'namespaces': {'namespaceSelector': {}}}"},
	{MATCHES, false, "{'pods': {'namespaces': {'namespaceSelector': {}}, 'podSelector': {}}}"},
	{MATCHES, false, "{'namespaces': {'notSameLabels': ['team']}}"},
	{MISSES, false, "{'namespaces': {'sameLabels': ['team']}}"},
	{MISSES, false, "{'namespaces': {'sameLabels': []}}"},
	{INVALID, false, "{'namespaces': {'sameLabels': ['a b']}}"},
	{INVALID, false, "{'pods': {'namespaces': {'related': 'Self'}, 'podSelector': {}}}"},
};

static void check_namespaced_part(const struct part *part)
{
	char spec[256];

	begin_cluster();
	snprintf(spec, sizeof(spec), "'egress': [{'%s': [%s]}]", part->is_port ? "ports" : "to",
		 part->text);
	add_policy("x", spec);
	if (!CHECK(passes(WEB, FAR_DB, 82) == (part->meaning == MATCHES) &&
		   fails_status("is not valid") == (part->meaning == INVALID)))
		printf("# %s\n", spec);
}

/* An invalid Accept matches nothing, and any other invalid rule denies all. */
static void check_cluster_part(const struct part *part, const char *action, bool tier_is_valid)
{
	const bool accepts = streq(action, "Accept");
	const char *list = part->is_port ? "'to': [" EVERYBODY "], 'protocols'" : "'to'";
	bool wanted = part->meaning == MISSES;
	char rules[256];

	if (part->meaning == MATCHES)
		wanted = tier_is_valid && !streq(action, "Deny");
	else if (accepts)
		wanted = false;
	begin_cluster();
	snprintf(rules, sizeof(rules), "'egress': [{'action': '%s', %s: [%s]}]", action, list,
		 part->text);
	add_cluster_policy(tier_is_valid ? "Admin" : "Odd", 1, rules);
	if (accepts)
		add_policy("x", "'policyTypes': ['Egress']");
	if (!CHECK(passes(WEB, FAR_DB, 82) == wanted &&
		   fails_status("is not valid") == (part->meaning == INVALID || !tier_is_valid)))
		printf("# %s\n", rules);
}

/* A VM on another node is a peer by Multus's report, or else by its guest's, until it ends. */
static void check_reported_addresses(void)
{
	const char *phase = ONE_OF("Running", "Pending", "Running", "Succeeded", "Failed");
	const char *owner = ONE_OF("VirtualMachineInstance", "VirtualMachineInstance", "Job");
	const char *is_default = ONE_OF("true", "false");
	const bool lives = streq(phase, "Running") || streq(phase, "Pending");
	const bool by_multus = streq(is_default, "false");

	begin_cluster();
	add_nic("x", "db", "'network': 'x/lan', 'ips': ['172.16.0.2']");
	add("{'kind': 'Pod', 'metadata': {'namespace': 'x', 'name': 'vm', 'ownerReferences':"
	    "[{'kind': '%s', 'name': 'vm'}], 'annotations': {'k8s.v1.cni.cncf.io/network-status':"
	    "'[{}, {\\'name\\': \\'lan\\', \\'default\\': %s, \\'ips\\': [\\'172.16.0.8\\']}]'}},"
	    "'spec': {'nodeName': 'there'}, 'status': {'phase': '%s'}}",
	    owner, is_default, phase);
	add("{'kind': 'VirtualMachineInstance', 'metadata': {'namespace': 'x', 'name': 'vm'},"
	    "'spec': {'networks': [{'name': 'c'}, {'name': 'a', 'multus': {'networkName': "
	    "'lan'}}]},"
	    "'status': {'interfaces': [{'name': 'b', 'ipAddresses': ['172.16.0.7']},"
	    "{'name': 'a', 'ipAddresses': ['172.16.0.9', '172.16.0.0/24', 1]}]}}");
	add_multi_policy("lan", "'ingress': [{'from': [{'podSelector': {}}]}]");
	CHECK(!passes("172.16.0.7", "172.16.0.2", 1));
	CHECK(passes("172.16.0.8", "172.16.0.2", 1) == (lives && by_multus));
	CHECK(passes("172.16.0.9", "172.16.0.2", 1) ==
	      (lives && !by_multus && !streq(owner, "Job")));
}

static void check_named_port(void)
{
	const char *list = ONE_OF("containers", "initContainers"), *restart = ONE_OF("Always", "");
	const char *protocol = ONE_OF("TCP", "UDP", "SCTP", "odd");
	const char *on_host = ONE_OF("false", "false", "false", "true");
	const bool serves = streq(on_host, "false") && (streq(list, "containers") || *restart);

	begin_cluster();
	add("{'kind': 'Pod', 'metadata': {'namespace': 'y', 'name': 'db'}, 'spec': {'nodeName':"
	    "'there', 'hostNetwork': %s, '%s': [{'restartPolicy': '%s', 'ports': [{'name': 'p'},"
	    "{'name': 'p', 'protocol': '%s', 'containerPort': 5}]}]},"
	    "'status': {'podIPs': [{'ip': '" FAR_DB "'}]}}",
	    on_host, list, restart, protocol);
	add_policy("x", "'egress': [{'ports': [{'port': 'p'}, {'port': 'p', 'protocol': 'UDP'},"
			"{'port': 'p', 'protocol': 'SCTP'}]}]");
	CHECK(passes(WEB, FAR_DB, 5) == (serves && streq(protocol, "TCP")));
	CHECK(passes_as(IPPROTO_UDP, WEB, FAR_DB, 5) == (serves && streq(protocol, "UDP")));
	CHECK(passes_as(IPPROTO_SCTP, WEB, FAR_DB, 5) == (serves && streq(protocol, "SCTP")));
}

/* A masqueraded call needs the consent of both endpoints, however alike they are. */
static void check_replicas(const char *app, int port)
{
	begin_cluster();
	add_far_node();
	add_pod("y", "db", "db", FAR_DB, 80);
	add_pod("y", "second", app, "10.2.0.3", port);
	add_service("'externalTrafficPolicy': 'Cluster',", "'" FAR_DB "', '10.2.0.3', '10.2.0.4'");
	add_policy("y", "'ingress': [{'ports': [{'port': 'web'}]}], 'podSelector': " APP("db"));
	add_policy("y", "'ingress': [{'ports': [{'port': 1}]}], 'podSelector': " APP("other"));
	add_policy("y", "'podSelector': " APP("closed"));
	CHECK(passes(WEB, "10.9.0.1", 30080) == (streq(app, "db") && port == 80));
}

/* Feeds the cluster, with a quota of one byte for the objects of one kind. */
static void exceed_quota(const char *kind)
{
	_cleanup_(fed_free) struct fed fed = fed_new();

	follow_cluster(&fed);
	for (size_t i = 0; i < KUBE_KINDS; i++) {
		struct kube_resource small = kube_resources[i];

		if (!streq(small.kind, kind) || !CHECK(small.quota > 0))
			continue;
		small.quota = 1;
		EACH_ELEMENT (object, cluster)
			if (streq(json_text(object, "kind"), kind))
				kube_table_put(&fed.store->tables[i], &small, object, false);
		CHECK(dict_size(&fed.store->tables[i].usage) == 0);
	}
	translate_fed(&fed);
	translated_free(&now);
	now.objects = fed_objects(&fed);
	now.policy = parsed_policy(now.objects, "policy");
	compile_translated(&now);
}

static void test_parts(void)
{
	dice = 1;
	TEST("each peer and port matches as specified, or fails closed with a warning")
	{
		for (size_t i = 0; i < ARRAY_SIZE(namespaced_parts); i++)
			check_namespaced_part(&namespaced_parts[i]);
		for (size_t i = 0; i < ARRAY_SIZE(cluster_parts); i++) {
			check_cluster_part(&cluster_parts[i], "Accept", true);
			check_cluster_part(&cluster_parts[i], ONE_OF("Deny", "Pass"), true);
		}
		check_cluster_part(cluster_parts, "Accept", false);
		check_cluster_part(cluster_parts, "Pass", false);
	}
	TEST("an endpoint that differs from its replica is judged by itself")
	{
		check_replicas("db", 80);
		check_replicas("db", 81);
		check_replicas("other", 80);
		check_replicas("closed", 80);
	}
	TEST("an object beyond its namespace's quota fails closed")
	{
		begin_cluster();
		add_policy("x", "'ingress': [{}], 'egress': [{}], 'podSelector': " APP("web"));
		add_service("", "'" FAR_DB "'");
		CHECK(passes(OUTSIDE, DB, 1) && passes(DB, OUTSIDE, 1) &&
		      passes(WEB, SERVICE, 8080));
		exceed_quota("NetworkPolicy");
		CHECK(!passes(OUTSIDE, DB, 1) && !passes(DB, OUTSIDE, 1) && warns("MiB"));
		CHECK(passes(OUTSIDE, GUEST, 1));
		exceed_quota("EndpointSlice");
		CHECK(!passes(WEB, SERVICE, 8080) && warns("too large"));
	}
	TEST("random pods have the twin's addresses and named ports")
	{
		for (int i = 0; i < 20 && check_state.ok; i++) {
			check_reported_addresses();
			check_named_port();
		}
	}
}

int main(void)
{
	log_set_level(LOG_CRIT);
	test_network_policies();
	test_cluster_policies();
	test_services();
	test_node_aliases();
	test_secondary_networks();
	test_odd_objects();
	test_hostile_tenants();
	if (!check_quickly())
		test_large_namespaces();
	test_changes();
	test_twin();
	test_parts();
	end_cluster();
	return check_done();
}
