// SPDX-License-Identifier: GPL-2.0
/*
 * Random files of Proxmox VE become objects, whose compiled rules must give the verdicts of a plain
 * twin. Random tags must not let a guest's owner change a rule of which lint does not warn.
 */
#include <netinet/in.h>

#include "common/base/addr.h"
#include "selftests/support/check.h"
#include "follow/proxmox/pve.h"
#include "policy/analyse/lint.h"
#include "policy/analyse/lookup.h"
#include "policy/analyse/tenant_values.h"
#include "policy/analyse/unaddressed.h"
#include "policy/compile/vport_bitmaps.h"
#include "selftests/support/policy_files.h"
#include "selftests/support/classifier/random.h"
#include "common/system/sandbox.h"

#define text(...)    arena_printf(&arena, __VA_ARGS__)
#define ANY_OF(list) ((list)[below(ARRAY_SIZE(list))])
#define ENABLED	     "[OPTIONS]\nenable: 1\n"
#define GUEST	     "10.5.0.7"

static struct arena arena;
static struct policy *policy;
static struct compiled *compiled;
static struct policy_vport vport;

static const char *when(bool condition, const char *words)
{
	return condition ? words : "";
}

static void set_tags(const char *platform, const struct string_map *given)
{
	static const struct policy_network network = {.name = "z/v"};
	struct policy_tag *tags = arena_new(&arena, struct policy_tag, given->nr + 2);

	vport = (struct policy_vport){
		.name = "vm", .tags = tags, .here = true, .networks = &network, .nr_networks = 1};
	tags[vport.nr_tags++] = (struct policy_tag){FOLLOW_TAG, platform};
	tags[vport.nr_tags++] = (struct policy_tag){FOLLOW_ID_TAG, "100.net0"};
	list_for_each (tag, given)
		tags[vport.nr_tags++] = (struct policy_tag){tag->key, tag->value};
}

static void forget_policy(void)
{
	compiled_free(TAKE_PTR(compiled));
	policy_free(TAKE_PTR(policy));
}

static void compile(const char *source)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};

	forget_policy();
	policy = must_parse(source);
	if (!policy || policy_compile(policy, &vport, 1, &compiled, &errors) < 0) {
		policy_errors_print(&errors, stdout);
		exit(EXIT_FAILURE);
	}
}

/* Returns the object's policy in the text form. */
static const char *policy_of(const struct follow_object *object)
{
	_cleanup_free_ char *json = NULL, *source = NULL;
	_cleanup_policy_ struct policy *model = NULL;
	json_t *tier;
	size_t i;

	if (!object->policy)
		return "";
	json_array_foreach (json_object_get(object->policy, "tiers"), i, tier)
		json_object_del(tier, "order");
	json = json_dumps(object->policy, 0);
	model = must_parse(json);
	if (!model || policy_to_text(model, &source) < 0)
		exit(EXIT_FAILURE);
	return text("%s", source);
}

/* For ICMP, `port` is the type. */
static const struct dfw_rule_info *rule_for(enum dfw_direction direction, const char *local,
					    const char *remote, uint8_t protocol, int port)
{
	const struct compiled_ruleset *rules =
		&compiled->rulesets[compiled->vports[0].ruleset[direction]];
	struct policy_packet packet = {.protocol = protocol,
				       .source_port = 40000,
				       .destination_port = (uint16_t)port,
				       .icmp_type = (uint8_t)port};

	CHECK(addr_parse(local, &packet.local) == 0 && addr_parse(remote, &packet.remote) == 0);
	return &rules->rules[compiled_lookup(compiled, rules, &packet)];
}

#define allows(...) (rule_for(__VA_ARGS__)->action == DFW_ACTION_ALLOW)

/* ---- Guests and forwarded packets ------------------------------------------------------------ */

static const char *const peers[] = {"10.5.0.1",	 "10.5.0.8",   "10.5.0.64",
				    "10.5.0.99", "10.5.0.100", "10.6.0.1"};

static const struct twin_set {
	const char *name;
	unsigned int peers; /* a bit for each */
} sets[] = {{"+sdn/v-all", 0x1f},  {"+sdn/v-gateway", 0x01},	  {"+sdn/v-no-gateway", 0x1e},
	    {"+sdn/v-dhcp", 0x0c}, {"+sdn/guest-ipam-108", 0x02}, {"10.0.0.0/8", 0x3f}};

static const struct twin_action {
	const char *name;
	enum dfw_action action;
} actions[] = {
	{"ACCEPT", DFW_ACTION_ALLOW}, {"DROP", DFW_ACTION_DROP}, {"REJECT", DFW_ACTION_REJECT}};

static struct pve_cluster random_cluster(void)
{
	static const char *const numbers[] = {"108", "\"108\""};
	const bool is_applied = one_in(2);
	const char *running =
		"{\"vnets\": {\"ids\": {\"v\": {\"zone\": \"z\"}}}, \"subnets\": {\"ids\": "
		"{\"z-10.5.0.0-24\": {\"vnet\": \"v\", \"gateway\": \"10.5.0.1\", \"dhcp-range\": "
		"[\"start-address=10.5.0.64,end-address=10.5.0.99\"]}}}}";
	const char *pending =
		"vnet: v\n zone z\n tag 5\nsubnet: z-10.5.0.0-24\n vnet v\n gateway "
		"10.5.0.1\n dhcp-range start-address=10.5.0.64,end-address=10.5.0.99\n";
	const char *ipam =
		text("{\"zones\": {\"z\": {\"subnets\": {\"10.5.0.0/24\": {\"ips\": "
		     "{\"10.5.0.8\": {\"mac\": \"02:00:00:00:00:08\", \"vmid\": %s}}}}}}}",
		     ANY_OF(numbers));

	return (struct pve_cluster){
		.node = "a",
		.rules = ENABLED,
		.sdn = pve_sdn(&arena, when(is_applied, running), when(!is_applied, pending), ipam,
			       NULL, &(struct pve_address_list){}),
		.corosync = "",
		.nftables = true,
	};
}

/* Reads the guest's rules in a sandbox, as dfw-follow does. */
static const struct follow_object *read_guest(const struct pve_cluster *cluster,
					      const struct pve_guest *guest)
{
	const struct follow_object *object;

	sandbox_bypass(false);
	object = pve_guest_object(&arena, cluster, guest);
	sandbox_bypass(true);
	CHECK(!sandbox_any_failed());
	return object;
}

/* `before` is the text of earlier tiers. Returns the guest's object. */
static const struct follow_object *compile_guest(const struct pve_cluster *cluster,
						 const char *before, const char *rules)
{
	const struct pve_guest guest = {
		.id = "100",
		.node = "a",
		.configuration = "net0: virtio=02:00:00:00:00:07,bridge=v,firewall=1\n",
		.rules = rules,
	};
	const struct follow_object *object = read_guest(cluster, &guest);
	const struct vport_update *settings = &object->vports.items[0].settings;

	set_tags("proxmox", settings->tags);
	vport.profile = settings->profile;
	compile(text("%s%s%s", before, policy_of(object), policy_of(pve_common_object(&arena))));
	return object;
}

static void check_guest_rules(void)
{
	static const char *const forms[] = {[DFW_IN] = "IN", [DFW_OUT] = "OUT"};
	static const char *const far_ends[] = {[DFW_IN] = "-source", [DFW_OUT] = "-dest"};
	const struct pve_cluster cluster = random_cluster();
	const enum dfw_direction direction = below(DFW_DIRECTIONS);
	const struct twin_action *rest = &actions[below(2)];
	const char *rules =
		text(ENABLED "policy_in: %s\npolicy_out: %s\n[RULES]\n", rest->name, rest->name);
	const struct twin_action *first[ARRAY_SIZE(peers)] = {};

	for (int i = 0; i < 2; i++) {
		const struct twin_action *action = &ANY_OF(actions);
		const struct twin_set *set = &ANY_OF(sets);

		rules = text("%s%s %s %s %s\n", rules, forms[direction], action->name,
			     far_ends[direction], set->name);
		for (size_t peer = 0; peer < ARRAY_SIZE(peers); peer++)
			if (!first[peer] && set->peers & 1U << peer)
				first[peer] = action;
	}
	CHECK(compile_guest(&cluster, "", rules)->warnings.nr == 0);
	for (size_t peer = 0; peer < ARRAY_SIZE(peers); peer++) {
		const struct dfw_rule_info *rule =
			rule_for(direction, GUEST, peers[peer], IPPROTO_TCP, 80);
		enum dfw_action wanted = rest->action;

		if (first[peer])
			wanted = first[peer]->action;
		CHECK(rule->action == wanted);
		/* An operator's tier may stand between the rules and the guest's default. */
		if (wanted != rest->action)
			CHECK(strstr(rule->name, "proxmox/"));
		if (!first[peer])
			CHECK(strstr(rule->name, "proxmox-policy/"));
		if (wanted == DFW_ACTION_REJECT)
			wanted = DFW_ACTION_DROP;
		CHECK(rule_for(direction, GUEST, peers[peer], IPPROTO_ICMP, 8)->action == wanted);
	}
}

static bool has_flag(uint32_t flag)
{
	return compiled->vports[0].profile.flags & flag;
}

static void check_guest_options(void)
{
	static const struct {
		const char *text;
		bool can_send;
	} sources[] = {{"10.9.0.0/16", true}, {"223.0.0.1", true}, {"224.0.0.1", false},
		       {"239.0.0.1", false},  {"240.0.0.1", true}, {"255.0.0.1", false},
		       {"0.0.0.9", false},    {"fd00::/64", true}, {"ff02::1", false},
		       {"::", false}};
	const bool macfilter = one_in(2), radv = one_in(2), dhcp = one_in(2), ipfilter = one_in(2);
	const bool enabled = !one_in(5);
	const struct pve_cluster cluster = random_cluster();
	const char *rules =
		text("[OPTIONS]\nenable: %d\nmacfilter: %d\nradv: %d\ndhcp: %d\n[RULES]\n"
		     "IN ACCEPT -p icmp -icmp-type timestamp-reply\n"
		     "IN ACCEPT -p icmpv6 -icmp-type echo-reply\n"
		     "IN ACCEPT -p icmp -icmp-type echo-request\n"
		     "IN ACCEPT -p icmp -icmp-type host-unreachable\n"
		     "[IPSET %s-net0]\n!10.8.0.1\n",
		     enabled, macfilter, radv, dhcp, ipfilter ? "ipfilter" : "other");
	const struct string_list *shared;

	for (size_t i = 0; i < ARRAY_SIZE(sources); i++)
		rules = text("%s%s\n", rules, sources[i].text);
	shared = compile_guest(&cluster, "", rules)->vports.items[0].settings.shared_ips;
	for (size_t i = 0; i < ARRAY_SIZE(sources); i++)
		CHECK(string_list_has(shared, sources[i].text) ==
		      (enabled && ipfilter && sources[i].can_send));
	CHECK(!string_list_has(shared, "10.8.0.1"));
	CHECK(has_flag(DFW_PROFILE_GUARD_MAC) == (enabled && macfilter));
	CHECK(has_flag(DFW_PROFILE_GUARD_RA) == (enabled && !radv));
	CHECK(has_flag(DFW_PROFILE_GUARD_ADDRESS) == (enabled && ipfilter));
	CHECK(has_flag(DFW_PROFILE_ALLOW_DHCP) == (!enabled || dhcp));
	CHECK(has_flag(DFW_PROFILE_STRICT_TCP) == enabled && !has_flag(DFW_PROFILE_GUARD_DHCP));
	CHECK(allows(DFW_IN, GUEST, peers[0], IPPROTO_TCP, 80) == !enabled);
	CHECK(rule_for(DFW_IN, GUEST, peers[0], IPPROTO_ICMP, 14)->flags & DFW_RULE_STATELESS);
	CHECK(rule_for(DFW_IN, "fd00::7", "fd00::1", IPPROTO_ICMPV6, 129)->flags &
	      DFW_RULE_STATELESS);
	CHECK(!(rule_for(DFW_IN, GUEST, peers[0], IPPROTO_ICMP, 8)->flags & DFW_RULE_STATELESS));
}

static void check_forwarding(void)
{
	struct pve_address address = {"v", "10.5.0.1", 24, false, true, one_in(2), 0};
	struct pve_cluster cluster = random_cluster();
	const bool of_vnet = one_in(2), too_long = of_vnet && one_in(4), guest_is_read = !one_in(6);
	const int forwarded = 80 + (int)below(2), accepted = 80 + (int)below(2);
	const char *rules =
		text(ENABLED "%s[RULES]\nFORWARD ACCEPT -p tcp -dport %d\nFORWARD DROP\n",
		     when(!of_vnet, "nftables: 1\n"), forwarded);
	const char *own = text(ENABLED "[RULES]\nIN ACCEPT -p tcp -dport %d\n", accepted);
	const bool is_routed = !of_vnet || one_in(2);
	const bool is_judged = of_vnet ? !is_routed : address.routes;
	const char *peer = is_routed ? "10.6.0.1" : "10.5.0.8";
	const struct follow_object *object;

	cluster.addresses = (struct pve_address_list){.items = &address, .nr = 1};
	if (of_vnet)
		object = pve_vnet_object(&arena, &cluster, "v", too_long ? NULL : rules);
	else
		object = pve_router_object(&arena, &cluster, "a", rules, "192.0.2.1/24");
	CHECK(json_number(json_array_get(json_object_get(object->policy, "tiers"), 0), "order") <
	      0);
	CHECK(!pve_vnet_object(&arena, &cluster, "unknown", rules)->policy);
	compile_guest(&cluster, policy_of(object), guest_is_read ? own : NULL);
	for (int port = 80; port < 82; port++) {
		const bool passes = !is_judged || (!too_long && port == forwarded);

		CHECK(allows(DFW_IN, GUEST, peer, IPPROTO_TCP, port) ==
		      (guest_is_read && passes && port == accepted));
		CHECK(allows(DFW_OUT, GUEST, peer, IPPROTO_TCP, port) == (guest_is_read && passes));
	}
}

/* ---- Nodes ----------------------------------------------------------------------------------- */

static void check_node(void)
{
	static const int ports[] = {22, 3128, 5900, 5999, 8006};
	const bool nftables = one_in(3), multicast = one_in(2), is_own = one_in(2),
		   on_eth = one_in(2);
	const char *node = is_own ? "a" : "b";
	const char *const rings[] = {"198.51.100.2", "198.51.100.1"};
	const char *const managers[] = {"192.0.3.9", "192.0.2.9"};
	const char *own = rings[is_own], *peer = rings[!is_own];
	struct pve_address address = {"vmbr0", "192.0.2.1", 24, false, false, false, 0};
	struct pve_cluster cluster = random_cluster();
	struct string_map tags = {};

	cluster.rules = ENABLED "policy_out: DROP\n[RULES]\nIN ACCEPT -i eth1 -p tcp -dport 81\n";
	cluster.addresses = (struct pve_address_list){.items = &address, .nr = 1};
	cluster.members = pve_read_members(
		&arena, text("{\"cluster\": {\"quorate\": %s}, \"nodelist\": "
			     "{\"a\": {\"ip\": \"192.0.2.1\"}, \"b\": {\"ip\": \"192.0.3.1\"}}}",
			     one_in(2) ? "1" : "true"));
	CHECK(!cluster.members.lacks_quorum);
	cluster.corosync = text(
		"node {\nname: a\nring0_addr: 198.51.100.1\n}\nnode {\nname: b\n"
		"ring0_addr: 198.51.100.2\n}\ntotem {\nname: c\nringnumber: 0\ntransport: %s\n}\n",
		multicast ? "udp" : "knet");
	tags_add(&arena, &tags, PVE_NODE_TAG, node);
	tags_add(&arena, &tags, PVE_DEVICE_TAG, on_eth ? "eth1" : "vmbr0");
	set_tags("proxmox", &tags);
	compile(policy_of(pve_node_object(&arena, &cluster, node,
					  text("[OPTIONS]\nnftables: %d\n", nftables))));
	for (size_t i = 0; i < ARRAY_SIZE(ports); i++) {
		CHECK(allows(DFW_IN, own, managers[is_own], IPPROTO_TCP, ports[i]));
		CHECK(!allows(DFW_IN, own, managers[!is_own], IPPROTO_TCP, ports[i]));
		CHECK(allows(DFW_OUT, own, managers[is_own], IPPROTO_TCP, ports[i]) == !nftables);
	}
	CHECK(allows(DFW_IN, own, managers[is_own], IPPROTO_TCP, 60050) == !nftables);
	CHECK(allows(DFW_IN, own, peer, IPPROTO_TCP, 81) == on_eth);
	CHECK(allows(DFW_IN, own, peer, IPPROTO_UDP, 5405));
	CHECK(allows(DFW_IN, own, "203.0.113.1", IPPROTO_UDP, 5405) == nftables);
	CHECK(allows(DFW_OUT, own, peer, IPPROTO_UDP, 5404) == !nftables);
	CHECK(allows(DFW_OUT, own, "239.1.1.1", IPPROTO_UDP, 5404) == (multicast && !nftables));
}

/* ---- Values that a tenant controls ----------------------------------------------------------- */

static bool lint_warns(void)
{
	struct policy_lint *lint;
	bool warns = false;

	if (policy_lint(policy, compiled, &vport, 1, NULL, 0, &lint) < 0)
		abort();
	list_for_each (finding, &lint->findings)
		if (finding->kind == LINT_TENANT)
			warns = true;
	policy_lint_free(lint);
	return warns;
}

/* A set of these has a bit for each. The last one is never registered, as there is always such a
 * tag. */
static const char *const all_tags[] = {"env", "env-test", "env-yes", "c++", "env-tx"};
#define TAG_SETS (1U << ARRAY_SIZE(all_tags))

static const char *tag_list(unsigned int set)
{
	const char *list = "";

	for (size_t i = 0; i < ARRAY_SIZE(all_tags); i++)
		if (set & 1U << i)
			list = text("%s;%s", list, all_tags[i]);
	return list;
}

/* Tries all free tags beside all protected ones. */
static bool owner_can_change(const struct pve_tag_access *access, unsigned int free_tags,
			     const struct operand *selector)
{
	const struct vport_query query = {.vport = &vport};
	bool selected[TAG_SETS], changes = false;

	for (unsigned int set = 0; set < TAG_SETS; set++) {
		const struct pve_tags tags = pve_read_tags(&arena, access, tag_list(set));

		set_tags("proxmox", tags.tags);
		selected[set] = vport_meant(&query, selector);
		if (selected[set] != selected[set & ~free_tags])
			changes = true;
	}
	return changes;
}

static void check_tag_access(void)
{
	static const char *const modes[] = {"free", "existing", "list", "none"};
	static const char *const tests[] = {"env",    "env=test", "env=yes",
					    "env=t*", "env-test", "\"c++\""};
	const unsigned int registered = below(TAG_SETS / 2), listed = below(TAG_SETS);
	const char *mode = ANY_OF(modes), *test = ANY_OF(tests);
	const char *file =
		text("registered-tags: %s\nuser-tag-access: user-allow-list=%s,user-allow=%s\n",
		     tag_list(registered), tag_list(listed), mode);
	const struct pve_tag_access access = pve_read_tag_access(pve_firewall_new(&arena), file);
	unsigned int free_tags = ~registered;
	bool warns;

	if (streq(mode, "list"))
		free_tags &= listed;
	if (streq(mode, "none"))
		free_tags = 0;
	set_tags("proxmox", &(struct string_map){});
	policy = must_parse(text("%sr: drop from tag %s\n",
				 policy_of(pve_tag_access_object(&arena, &access, one_in(2))),
				 test));
	warns = tenant_value_in(tenant_values_new(&arena, policy, &vport, 1),
				&policy->rules[0]->from);
	/* With a list, lint does not know the registered tags, and may warn needlessly. */
	if (owner_can_change(&access, free_tags, policy->rules[0]->from.items))
		CHECK(warns);
	else
		CHECK(!warns || (streq(mode, "list") && registered));
	if (!check_state.ok)
		printf("# tag %s with\n%s", test, file);
}

static void test_tenant_values(void)
{
	TEST("a protected value wins in any order, and two of equal standing both count")
	{
		static const char *const cases[][3] = {
			{"", "a-1;a-2", "1;2"},	       {"", "a;a-1;a-1;-a", "1"},
			{"a-1", "a-1;a-2;a-3", "1"},   {"a-1", "a-3;a-2;a-1", "1"},
			{"a-1;a-2", "a-1;a-2", "1;2"}, {"b", "a-1;a-2", "1;2"}};

		for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
			const struct pve_tag_access access =
				pve_read_tag_access(pve_firewall_new(&arena),
						    text("registered-tags: %s\n", cases[i][0]));
			const struct pve_tags tags = pve_read_tags(&arena, &access, cases[i][1]);
			const char *value = string_or(string_map_get(tags.tags, "a"), "none");

			CHECK_TEXT(tags.fault ? "fault" : value, cases[i][2]);
		}
	}
	TEST("a registered tag is protected even if the list for users has it")
	{
		const struct pve_tag_access access = pve_read_tag_access(
			pve_firewall_new(&arena),
			"registered-tags: a-1\n"
			"user-tag-access: user-allow-list=a-1;a-2,user-allow=list\n");

		CHECK_TEXT(string_map_get(pve_read_tags(&arena, &access, "a-1;a-2").tags, "a"),
			   "1");
	}
	TEST("a guest cannot make the follower scan a long file again and again")
	{
		struct proxmox_files files = {.id = "100", .sdn = "", .max_rules = 20};
		const char *lines = "10.0.0.1\n";

		for (int i = 0; i < 13; i++)
			lines = text("%s%s", lines, lines);
		files.cluster = text("[OPTIONS]\nenable: 1\n[group g]\n[IPSET s]\n%s", lines);
		for (int nr = 1; nr <= 9; nr += 8) {
			struct firewall *firewall = pve_firewall_new(&arena);

			files.own = "[OPTIONS]\nenable: 1\n[RULES]\n";
			for (int i = 0; i < nr; i++)
				files.own = text("%sGROUP g\n", files.own);
			read_proxmox_nic(firewall, &files, 0, "firewall=1");
			CHECK(!firewall->refusal == (nr == 1));
		}
	}
	TEST("a guest whose tags give one key too many values is in quarantine")
	{
		const struct pve_tag_access all = {};

		CHECK(!pve_read_tags(&arena, &all, text("a-%0150d;a-%0150d", 1, 2)).fault);
		CHECK(pve_read_tags(&arena, &all, text("a-%0160d;a-%0160d", 1, 2)).fault);
	}
	TEST("lint warns of a rule that selects peers, unless the IPAM assigns the addresses")
	{
		static const char *const rules[] = {"r: allow in from 10.0.0.1",
						    "r: drop to tag dfw-id=\"100.net0\""};
		struct string_map assigned = {};

		tags_add(&arena, &assigned, PVE_IPAM_TAG, "yes");
		for (size_t i = 0; i < ARRAY_SIZE(rules); i++) {
			set_tags("proxmox", &assigned);
			compile(rules[i]);
			CHECK(!lint_warns());
			set_tags("proxmox", &(struct string_map){});
			CHECK(lint_warns());
		}
		compile("r: drop to 0.0.0.0/0, ::/0");
		CHECK(!lint_warns());
	}
	TEST("lint warns of names, labels and denials by DNS, also in groups and tiers")
	{
		static const struct {
			const char *platform, *policy;
			bool warns;
		} cases[] = {
			{"proxmox", "group g { vport \"db-*\" }\nr: allow from g", true},
			{"libvirt", "group g { vport \"db-*\" }\nr: allow from g", false},
			{"proxmox", "tier t applied-to tag a=b {\nr: drop\n}", true},
			{"proxmox", "r: drop in to tag dfw-id=\"100.net0\"", false},
			{"proxmox", "r: drop out to fqdn a.example", true},
			{"libvirt", "tier p { r: drop to fqdn a.example }", false},
			{"libvirt",
			 "tier p { r: drop to fqdn a.example }; tier t applied-to tag a { }", true},
			{"proxmox", "r: allow out to fqdn a.example", false},
			{"libvirt",
			 "tier p { r: allow out to fqdn a.example max-flows 1 }\n"
			 "tier t applied-to tag a { }",
			 true},
			{"libvirt",
			 "tier p { r: allow out to fqdn a.example service https server-name }\n"
			 "tier t applied-to tag a { }",
			 true},
			{"libvirt",
			 "tier t applied-to tag a { }\n"
			 "tier p { r: allow out to fqdn a.example max-flows 1 }",
			 false},
			{"kubernetes", "r: drop applied-to tag not \"pod:app\"=web", true},
			{"kubernetes", "r: drop applied-to tag not \"k8s:account\"=web", true},
			{"kubernetes", "r: drop to vport \"x:web\"", true},
			{"kubernetes", "r: drop applied-to tag \"ns:team\"=web", false},
		};

		for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
			set_tags(cases[i].platform, &(struct string_map){});
			compile(cases[i].policy);
			CHECK(lint_warns() == cases[i].warns);
		}
		forget_policy();
	}
}

/* ---- Differences ----------------------------------------------------------------------------- */

static void test_differences(void)
{
	TEST("each option of a node is followed, noted or warned of")
	{
		static const struct {
			const char *lines;
			size_t warnings, notes;
		} cases[] = {
			{"enable: 1\nnosmurfs: 1\ntcpflags: 1\nlog_level_in: info", 0, 0},
			{"nf_conntrack_helpers: tftp,FTP", 0, 0},
			{"nf_conntrack_helpers: ftp,sip", 1, 0},
			{"nf_conntrack_helpers: ftp\nnftables: 1", 1, 0},
			{"NF_conntrack_allow_invalid:1 ", 1, 0},
			{"nf_conntrack_allow_invalid: 1\nnf_conntrack_allow_invalid: 0", 0, 0},
			{"enable: 0\nprotection_synflood: 1\nprotection_synflood_rate: 9", 1, 1},
			{"nosmurfs: 0\nnf_conntrack_max: 999999\nof_the_future: 1", 0, 3},
		};
		const struct pve_cluster on = {.rules = ENABLED}, off = {.rules = ""};
		struct firewall *scratch = pve_firewall_new(&arena);

		for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
			const char *file = text("[OPTIONS]\n%s\n", cases[i].lines);
			const struct pve_differences found =
				pve_compare_options(scratch, &on, file);

			CHECK(found.warnings.nr == cases[i].warnings &&
			      found.notes.nr == cases[i].notes);
			CHECK(pve_compare_options(scratch, &off, file).warnings.nr == 0);
		}
	}
	TEST("layer2_protocols has no effect without ebtables")
	{
		struct pve_cluster cluster = random_cluster();

		for (int ebtables = 0; ebtables <= 1; ebtables++) {
			cluster.rules = text(ENABLED "ebtables: %d\n", ebtables);
			compile_guest(&cluster, "", ENABLED "layer2_protocols: IPX\n");
			CHECK(allows(DFW_OUT, GUEST, peers[0], IPPROTO_TCP, 80) == !ebtables);
		}
	}
	TEST("a vport without an address is found if a denial selects it as a peer")
	{
		static const struct {
			const char *policy;
			size_t found;
		} cases[] = {
			{"group g { vport vm }\nr: drop in from g\ns: drop to g", 1},
			{"r: reject out to vport vm", 1},
			{"r: drop in from any to vport vm", 0},
			{"r: drop from any-vport, not vport vm", 0},
			{"r: allow from vport vm", 0},
		};
		struct dfw_addr addresses[2];

		CHECK(addr_parse("fe80::1", &addresses[0]) == 0 &&
		      addr_parse(GUEST, &addresses[1]) == 0);
		for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
			set_tags("libvirt", &(struct string_map){});
			compile(cases[i].policy);
			vport.addresses = addresses;
			vport.nr_addresses = 1;
			CHECK(unaddressed_peers(&arena, policy, &vport, 1).list.nr ==
			      cases[i].found);
			vport.nr_addresses = 2;
			CHECK(unaddressed_peers(&arena, policy, &vport, 1).list.nr == 0);
		}
	}
}

static void repeat(const char *name, int rounds, void (*check)(void))
{
	if (!check_quickly())
		rounds *= 20;
	TEST(name)
	{
		for (int i = 0; i < rounds && check_state.ok; i++) {
			check();
			forget_policy();
			arena_free(&arena);
		}
	}
}

int main(int argc, char **argv)
{
	(void)argc;
	sandbox_init(argv);
	sandbox_bypass(true);
	sandbox_reuse(true);
	repeat("a guest's rules and the sets of SDN give the twin's verdicts", 14,
	       check_guest_rules);
	repeat("a guest's options give its guards", 12, check_guest_options);
	repeat("a forwarded packet needs the rules FORWARD and those of its guest", 12,
	       check_forwarding);
	repeat("a node admits its managers and its peers, and nobody else", 6, check_node);
	test_differences();
	forget_policy();
	test_tenant_values();
	repeat("lint warns of a tag if a guest's owner can change whether it matches", 300,
	       check_tag_access);
	sandbox_reuse(false);
	forget_policy();
	arena_free(&arena);
	return check_done();
}
