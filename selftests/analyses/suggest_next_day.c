// SPDX-License-Identifier: GPL-2.0
/*
 * Suggests a policy from one day of a generated site, and measures it on the next day. By then the
 * dynamic ports, the clients and the leases have changed, each standby has taken over, and each
 * tagged role has one more VM. No flow may be lost. At most 1.05 times the true (source,
 * destination, port) triples may be open, with at most 1.5 times the true rules.
 *
 *	suggest_next_day [SEED [FLEETS OF EACH SHAPE]]
 */
#include <ctype.h>
#include <netinet/in.h>

#include "common/base/addr.h"
#include "ops/flows/naming.h"
#include "libdfw/model/policy/bundle.h"
#include "libdfw/pins/view.h"
#include "ops/suggest/suggest_text.h"
#include "selftests/cluster/bundles.h"
#include "selftests/support/check.h"
#include "selftests/analyses/lint_check.h"
#include "policy/analyse/lookup.h"
#include "common/base/word_list.h"

/* Machines that do the same. */
struct role {
	const char *name; /* of VMs: APPLICATION-ROLE */
	unsigned int nr;
	const char *prefix; /* of outside machines; "": anywhere on the internet */
	bool roams;	    /* their addresses change */
	const char *vip;    /* only the VM that has it sends */
};

enum manner { PLAIN, TO_VIP, ONE_WAY, FTP_DATA };

struct use {
	const char *from, *to; /* roles; "vms": all VMs; `to` may be a multicast address */
	const char *proto;
	uint16_t ports[5];
	uint16_t low, high,
		nr_dynamic; /* each server takes so many ports from this range each day */
	enum manner manner;
};

static const struct role hospital_roles[] = {
	{"ad-dc", .nr = 2},
	{"infra-dhcp", .nr = 1},
	{"infra-monitor", .nr = 1},
	{"infra-log", .nr = 1},
	{"ehr-lb", 2, .vip = "10.60.200.5"},
	{"ehr-web", .nr = 3},
	{"ehr-db", .nr = 2},
	{"lab-ftp", .nr = 1},
	{"pacs-app", .nr = 2},
	{"pacs-nfs", .nr = 1},
	{"bus-kafka", .nr = 3},
	{"ceph-node", .nr = 3},
	{"vdi-desktop", 4, .roams = true},
	{"ward", 12, "172.20.10.", .roams = true},
	{"ward6", 9, "fd20:11::", .roams = true},
	{"admin", 2, .prefix = "172.20.99."},
	{"analyser", 3, .prefix = "172.20.30."},
	{"device", 3, .prefix = "172.20.30."},
	{"internet", 30, "", .roams = true},
	{},
};

static const struct use hospital_uses[] = {
	{"vms", "ad-dc", "udp", .ports = {53, 123}},
	{"vdi-desktop ehr-web ehr-db ward ad-dc",
	 "ad-dc",
	 "tcp",
	 {88, 135, 389, 445},
	 49152,
	 65535,
	 2,
	 PLAIN},
	{"infra-monitor", "vms", "tcp", .ports = {9100}},
	{"admin", "vms", "tcp", .ports = {22}},
	{"analyser ehr-db", "infra-log", "udp", {514}, .manner = ONE_WAY},
	{"ward ward6 vdi-desktop", "pacs-app", "tcp", .ports = {443}},
	{"ward vdi-desktop", "ehr-lb", "tcp", {443}, .manner = TO_VIP},
	{"ehr-lb", "224.0.0.18", "vrrp", .manner = ONE_WAY},
	{"ehr-lb", "ehr-web", "tcp", .ports = {8080}},
	{"ehr-web", "ehr-db", "tcp", .ports = {1433}},
	{"analyser", "lab-ftp", "tcp", {21}, 50000, 50100, 12, FTP_DATA},
	{"pacs-app", "pacs-nfs", "tcp", {111, 2049}, 32768, 65535, 2, PLAIN},
	{"ehr-web lab-ftp", "bus-kafka", "tcp", .ports = {9092}},
	{"bus-kafka", "bus-kafka", "tcp", .ports = {9093}},
	{"pacs-app ceph-node", "ceph-node", "tcp", {3300}, 6800, 7568, 4, PLAIN},
	{"vdi-desktop", "internet", "tcp", .ports = {443}},
	{},
};

static const struct role shop_roles[] = {
	{"shop-proxy", 2, .vip = "fd60::200:5"},
	{"shop-app", .nr = 4},
	{"shop-db", 2, .vip = "10.60.200.6"},
	{"ceph-mon", .nr = 3},
	{"ceph-osd", .nr = 3},
	{"media-relay", .nr = 2},
	{"files-brick", .nr = 2},
	{"office", 20, "192.168.1.", .roams = true},
	{"bank", 1, .prefix = "198.51.100."},
	{"printer", 2, .prefix = "192.168.2."},
	{"internet", 30, "", .roams = true},
	{},
};

static const struct use shop_uses[] = {
	{"internet", "shop-proxy", "tcp", {80, 443}, .manner = TO_VIP},
	{"shop-proxy", "ff02::12", "vrrp", .manner = ONE_WAY},
	{"shop-db", "shop-db", "vrrp", .manner = ONE_WAY},
	{"shop-proxy office", "shop-app", "tcp", .ports = {8443}},
	{"shop-app", "239.1.2.3", "udp", {45588}, .manner = ONE_WAY},
	{"shop-app", "shop-db", "tcp", {5432}, .manner = TO_VIP},
	{"shop-app", "bank", "tcp", .ports = {443}},
	{"shop-db ceph-osd ceph-mon", "ceph-mon", "tcp", .ports = {6789}},
	{"shop-db ceph-osd", "ceph-osd", "tcp", {}, 6800, 6999, 4, PLAIN},
	{"office", "media-relay", "udp", {}, 20000, 21000, 16, PLAIN},
	{"shop-app", "files-brick", "tcp", {24007}, 49152, 60999, 1, PLAIN},
	{},
};

static const struct shape {
	const char *title;
	const struct role *roles;
	const struct use *uses;
	const char *keys;    /* the tags in use */
	unsigned int untidy; /* percentage of VMs with a flawed tag */
	unsigned int seen;   /* percentage of the pairs that have traffic on the first day */
} shapes[] = {
	{"a hospital with tidy tags", hospital_roles, hospital_uses, "app env role", 0, 100},
	{"a hospital with untidy tags", hospital_roles, hospital_uses, "app env role", 30, 100},
	{"a hospital with the roles only in names", hospital_roles, hospital_uses, "app env", 30,
	 100},
	{"a hospital with sparse traffic", hospital_roles, hospital_uses, "app env tier", 10, 80},
	{"a shop with untidy tags", shop_roles, shop_uses, "app env role", 30, 100},
	{"a shop without tags", shop_roles, shop_uses, "", 0, 100},
};

struct machine {
	const struct role *role;
	struct traffic_end end;
	struct dfw_addr addresses[2]; /* IPv4 and IPv6 */
	bool has_family[2];
	bool stands_by;
	size_t vport;
	unsigned int port_seed;
};

/* A flow's first packet. */
struct call {
	const struct machine *from, *to;
	struct dfw_addr source, destination;
	const char *proto;
	uint16_t port;
	bool multicast;
};

/* A site on one day. */
struct site {
	struct arena *arena;
	const struct shape *shape;
	unsigned int day;
	LIST_OF(struct machine) machines;
	LIST_OF(struct policy_vport) vports;
	LIST_OF(struct call) calls;
	struct flow_log_row_list rows;
};

static unsigned int seed, tag_seed;
static struct naming naming = {.instance = "no-such-instance"};

static unsigned int below(unsigned int *state, unsigned int limit)
{
	return (unsigned int)rand_r(state) % limit;
}

/* ---- Machines -------------------------------------------------------------------------------- */

static struct dfw_addr address_of(const char *text)
{
	struct dfw_addr address = {};

	CHECK(addr_parse(text, &address) == 0);
	return address;
}

static void give_address(struct machine *machine, const char *text)
{
	const bool v6 = strchr(text, ':');

	machine->addresses[v6] = address_of(text);
	machine->has_family[v6] = true;
}

static void tag_vm(struct site *site, struct machine *vm, unsigned int replica)
{
	char *role = arena_strdup(site->arena, vm->role->name), *app = strsep(&role, "-");
	struct string_entry tags[] = {
		{"app", app}, {"env", "prod"}, {"role", role}, {"tier", role}};
	const bool may_be_flawed = replica > 0 && replica < vm->role->nr;

	if (may_be_flawed && below(&tag_seed, 100) < site->shape->untidy) {
		if (below(&tag_seed, 3) == 0)
			tags[1].value = NULL;
		if (below(&tag_seed, 2))
			*list_push(site->arena, &vm->end.tags) =
				(struct string_entry){"note", "new"};
	}
	for (size_t i = 0; i < ARRAY_SIZE(tags); i++)
		if (tags[i].value && word_listed(site->shape->keys, tags[i].key))
			*list_push(site->arena, &vm->end.tags) = tags[i];
}

static void add_vport(struct site *site, struct machine *vm)
{
	struct policy_prefix *vip = arena_new(site->arena, struct policy_prefix, 1);
	LIST_OF(struct policy_tag) tags = {};

	list_for_each (tag, &vm->end.tags)
		*list_push(site->arena, &tags) = (struct policy_tag){tag->key, tag->value};
	if (vm->role->vip)
		*vip = (struct policy_prefix){address_of(vm->role->vip), DFW_ADDR_BITS, {}};
	vm->vport = site->vports.nr;
	*list_push(site->arena, &site->vports) = (struct policy_vport){
		.name = vm->end.name,
		.tags = tags.items,
		.nr_tags = tags.nr,
		.addresses = arena_copy(site->arena, vm->addresses, sizeof(vm->addresses)),
		.nr_addresses = 2,
		.prefixes = vip,
		.nr_prefixes = vm->role->vip ? 1 : 0,
		.here = true};
}

static void add_machine(struct site *site, const struct role *role, unsigned int replica)
{
	struct arena *arena = site->arena;
	struct machine *machine = list_push(arena, &site->machines);
	const unsigned int index = (unsigned int)(role - site->shape->roles);
	const unsigned int host = 1 + 5 * index + replica + (role->roams ? 100 * site->day : 0);

	*machine = (struct machine){
		.role = role, .end.kind = END_KIND_ADDRESS, .port_seed = below(&seed, INT32_MAX)};
	if (!role->prefix) {
		machine->end = (struct traffic_end){
			.kind = END_KIND_VPORT,
			.inside = true,
			.name = arena_printf(arena, "%s%u", role->name, replica + 1)};
		machine->stands_by = role->vip && replica != site->day;
		give_address(machine, arena_printf(arena, "10.60.%u.%u", index, host));
		give_address(machine, arena_printf(arena, "fd60::%u:%u", index, host));
		tag_vm(site, machine, replica);
		add_vport(site, machine);
	} else if (role->prefix[0]) {
		give_address(machine, arena_printf(arena, "%s%u", role->prefix, host));
	} else {
		give_address(machine,
			     arena_printf(arena, "%u.%u.0.9", 11 + below(&seed, 80), host));
		give_address(machine, arena_printf(arena, "2001:db8:%u::9", host));
	}
}

static bool has_role(const struct machine *machine, const char *roles)
{
	return word_listed(roles, machine->role->name) ||
	       (streq(roles, "vms") && machine->end.inside);
}

/* ---- Traffic --------------------------------------------------------------------------------- */

/* Fills in the call's addresses. Returns false if its machines have no family in common. */
static bool address_call(struct call *call, const char *destination)
{
	bool v6 = below(&seed, 2);

	if (!call->from->has_family[v6] || !call->to->has_family[v6])
		v6 = !v6;
	if (destination)
		v6 = strchr(destination, ':');
	call->source = call->from->addresses[v6];
	call->destination = destination ? address_of(destination) : call->to->addresses[v6];
	return call->from != call->to && call->from->has_family[v6] && call->to->has_family[v6];
}

static struct traffic_end address_end(struct site *site, const struct dfw_addr *address)
{
	return (struct traffic_end){
		.kind = END_KIND_ADDRESS,
		.name = addr_format(address, arena_alloc(site->arena, ADDR_TEXT_LEN))};
}

static void log_call(struct site *site, struct call call, enum manner manner)
{
	struct flow_log_row row = {
		.path = {.from = call.from->end,
			 .to = call.to->end,
			 .proto = call.proto,
			 .dport = call.port,
			 .multicast = call.multicast},
		.service = naming_port(&naming, call.proto, call.port),
		.answered = manner != ONE_WAY,
		.flows = 1 + below(&seed, 10),
	};

	if (!call.from->end.inside)
		row.path.from = address_end(site, &call.source);
	if (!call.to->end.inside || call.multicast)
		row.path.to = address_end(site, &call.destination);
	if (call.multicast || manner == TO_VIP)
		row.path.dst = address_end(site, &call.destination).name;
	*list_push(site->arena, &site->rows) = row;
	/* No rule decides a helper's data connections: analyses/suggest_services.sh has real
	 * ones. */
	if (manner != FTP_DATA || call.port == 21)
		*list_push(site->arena, &site->calls) = call;
}

static void use_between(struct site *site, const struct use *use, const struct machine *from,
			const struct machine *to)
{
	struct call call = {from, to, .proto = use->proto, .multicast = strpbrk(use->to, ".:")};
	const char *destination = use->manner == TO_VIP ? to->role->vip : NULL;
	const bool may_be_unseen =
		!site->day && from->role->nr > 3 && to->role->nr > 1 && !destination;
	unsigned int port_seed = to->port_seed;

	if (!has_role(from, use->from) || !has_role(to, call.multicast ? use->from : use->to))
		return;
	if (from->stands_by || (destination && to->stands_by) ||
	    (may_be_unseen && below(&seed, 100) >= site->shape->seen))
		return;
	if (!address_call(&call, call.multicast ? use->to : destination))
		return;
	if (streq(use->proto, "vrrp"))
		log_call(site, call, use->manner);
	for (size_t i = 0; (call.port = use->ports[i]); i++)
		log_call(site, call, use->manner);
	for (size_t i = 0; i < use->nr_dynamic; i++) {
		call.port = (uint16_t)(use->low + below(&port_seed, use->high - use->low + 1U));
		log_call(site, call, use->manner);
	}
}

/* A client's own end needs no rule, so it acts as an outside machine here. */
static void add_leases(struct site *site, const struct machine *server)
{
	static const struct machine client;

	log_call(site,
		 (struct call){&client, server, address_of("0.0.0.0"),
			       address_of("255.255.255.255"), "udp", 67, true},
		 ONE_WAY);
	list_for_each (vm, &site->machines) {
		if (!vm->end.inside || !vm->role->roams)
			continue;
		log_call(site,
			 (struct call){server, &client, server->addresses[0], vm->addresses[0],
				       "udp", 68, false},
			 ONE_WAY);
		if (site->day)
			log_call(site,
				 (struct call){&client, server, vm->addresses[0],
					       server->addresses[0], "udp", 67, false},
				 PLAIN);
	}
}

static void generate(struct site *site, unsigned int fleet_seed)
{
	tag_seed = fleet_seed;
	for (const struct role *role = site->shape->roles; role->name; role++) {
		for (unsigned int i = 0; i < role->nr; i++)
			add_machine(site, role, i);
		if (site->day && !role->prefix && site->shape->keys[0])
			add_machine(site, role, role->nr);
	}
	list_for_each (to, &site->machines) {
		list_for_each (from, &site->machines)
			for (const struct use *use = site->shape->uses; use->from; use++)
				use_between(site, use, from, to);
		if (has_role(to, "infra-dhcp"))
			add_leases(site, to);
	}
}

/* ---- The measure ----------------------------------------------------------------------------- */

static bool suggests(const struct site *site, struct policy_suggestion *result)
{
	_cleanup_(merge_plan_free) struct merge_plan plan = {};
	struct segmentation graph = {.arena = site->arena};

	list_for_each (vm, &site->machines)
		if (vm->end.inside)
			segmentation_add_addresses(
				&graph, segmentation_add_vport(&graph, vm->end.name, vm->end.tags),
				&site->vports.items[vm->vport]);
	segmentation_add_traffic(&graph, &site->rows);
	if (segmentation_find_groups(&graph) < 0 ||
	    merge_plan_make(BUNDLE("policy.dfw", "default allow\n"), true, &plan) < 0)
		return false;
	segmentation_find_rules(&graph);
	return write_suggestion(&graph, &plan, &(struct suggest_arguments){}, result) == 0;
}

static bool passes_at(const struct compiled *compiled, const struct call *call,
		      enum dfw_direction direction)
{
	const bool in = direction == DFW_IN;
	const struct machine *machine = in ? call->to : call->from;
	const struct policy_packet packet = {.local = in ? call->destination : call->source,
					     .remote = in ? call->source : call->destination,
					     .local_is_own = !in || !call->multicast,
					     .protocol = (uint8_t)protocol_parse(call->proto),
					     .source_port = call->port ? 40000 : 0,
					     .destination_port = call->port};
	const struct compiled_ruleset *set =
		&compiled->rulesets[compiled->vports[machine->vport].ruleset[direction]];

	return !machine->end.inside ||
	       set->rules[compiled_lookup(compiled, set, &packet)].action == DFW_ACTION_ALLOW;
}

static bool passes(const struct compiled *compiled, const struct call *call)
{
	return passes_at(compiled, call, DFW_OUT) && passes_at(compiled, call, DFW_IN);
}

/* NFSv3's locks need RPC's ports in both directions, with TCP and UDP. */
static bool is_for_locks(const struct use *use, const struct call *call)
{
	if (use->ports[0] != 111 || call->port < use->low)
		return false;
	return (has_role(call->from, use->from) && has_role(call->to, use->to)) ||
	       (has_role(call->from, use->to) && has_role(call->to, use->from));
}

static bool use_allows(const struct use *use, const struct call *call)
{
	bool has_port =
		use->manner != FTP_DATA && call->port >= use->low && call->port <= use->high;

	for (size_t i = 0; use->ports[i]; i++)
		has_port |= use->ports[i] == call->port;
	return has_port && use->manner != TO_VIP && streq(use->proto, call->proto) &&
	       has_role(call->from, use->from) && has_role(call->to, use->to);
}

struct score {
	size_t lost, open, allowed;
	double triples, rules;
};

/* Probes the machines' own addresses. */
static void count_triples(const struct site *site, const struct compiled *compiled,
			  struct call call, struct score *score)
{
	static const uint16_t tcp[] = {21,   22,   135,	 443,  445,  1433, 2049, 3300,	3389, 5432,
				       6789, 6805, 8080, 8443, 9092, 9093, 9100, 40000, 50050};
	static const uint16_t udp[] = {53, 161, 514, 11211, 20500, 45588};

	if ((!call.from->end.inside && !call.to->end.inside) || !address_call(&call, NULL))
		return;
	for (size_t i = 0; i < ARRAY_SIZE(tcp) + ARRAY_SIZE(udp); i++) {
		const struct use *use = site->shape->uses;

		call.proto = i < ARRAY_SIZE(tcp) ? "tcp" : "udp";
		call.port = i < ARRAY_SIZE(tcp) ? tcp[i] : udp[i - ARRAY_SIZE(tcp)];
		while (use->from && !use_allows(use, &call) && !is_for_locks(use, &call))
			use++;
		if (use->from)
			score->allowed++;
		if (passes(compiled, &call))
			score->open++;
	}
}

static struct score score_day(const struct site *site, const struct compiled *compiled,
			      const struct policy_suggestion *result)
{
	size_t nr_rules =
		site->shape->roles == hospital_roles ? 3 : 0; /* for DHCP and NFS's locks */
	struct score score = {};

	list_for_each (call, &site->calls)
		if (!passes(compiled, call) && score.lost++ < 3)
			printf("# lost: %s to %s, %s %u\n",
			       string_or(call->from->end.name, "outside"),
			       string_or(call->to->end.name, "outside"), call->proto, call->port);
	list_for_each (from, &site->machines)
		list_for_each (to, &site->machines)
			count_triples(site, compiled, (struct call){.from = from, .to = to},
				      &score);
	for (const struct use *use = site->shape->uses; use->from; use++)
		nr_rules++;
	score.triples = (double)score.open / (double)score.allowed;
	score.rules = (double)result->rules.nr / (double)nr_rules;
	return score;
}

static struct score measure(const struct shape *shape, unsigned int fleet_seed)
{
	_cleanup_arena_ struct arena arena = {};
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	struct site today = {&arena, shape, .day = 0}, tomorrow = {&arena, shape, .day = 1};
	struct policy_suggestion result = {};
	struct compiled *compiled = NULL;
	struct policy *policy = NULL;
	struct score score = {};

	seed = fleet_seed;
	generate(&today, fleet_seed);
	generate(&tomorrow, fleet_seed);
	if (!CHECK(suggests(&today, &result)))
		return score;
	if (getenv("DFW_SHOW_POLICY"))
		puts(result.text);
	CHECK(!result.scanners.nr && !strstr(result.text, "alertmanager") &&
	      !strstr(result.text, "-clients-to-") && !strstr(result.text, "-clients-2"));
	if (CHECK(bundle_parse_texts(BUNDLE("policy.dfw", result.text), &policy, &errors) == 0 &&
		  policy_compile(policy, tomorrow.vports.items, tomorrow.vports.nr, &compiled,
				 &errors) == 0))
		score = score_day(&tomorrow, compiled, &result);
	if (compiled)
		check_lint(policy, compiled, tomorrow.vports.items, tomorrow.vports.nr);
	compiled_free(compiled);
	policy_free(policy);
	return score;
}

int main(int argc, char **argv)
{
	const unsigned int first_seed = argc > 1 ? (unsigned int)atoi(argv[1]) : 1;
	const unsigned int nr_fleets = argc > 2 ? (unsigned int)atoi(argv[2]) : 1;

	for (size_t i = 0; i < ARRAY_SIZE(shapes); i++) {
		TEST(shapes[i].title)
		{
			struct score worst = {};

			for (unsigned int n = first_seed; n < first_seed + nr_fleets; n++) {
				const struct score score = measure(&shapes[i], n);

				if (!CHECK(!score.lost && score.triples <= 1.05 &&
					   score.rules <= 1.5))
					printf("# seed %u: %zu lost\n", n, score.lost);
				worst.triples = MAX(worst.triples, score.triples);
				worst.rules = MAX(worst.rules, score.rules);
			}
			printf("# at worst %.2f times the triples, %.2f times the rules\n",
			       worst.triples, worst.rules);
		}
	}
	naming_close(&naming);
	return check_done();
}
