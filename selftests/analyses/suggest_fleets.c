// SPDX-License-Identifier: GPL-2.0
/*
 * Generates fleets with a known true policy, samples their traffic, and measures the suggested
 * policy by compiling its text. It must lose no honest flow, open at most 1.05 times the true
 * (source, destination, port) triples, and have at most 1.5 times the true rules.
 *
 *	suggest_fleets [SEED [FLEETS OF EACH SHAPE]]
 */
#include <ctype.h>
#include <netinet/in.h>

#include "common/base/addr.h"
#include "libdfw/model/policy/bundle.h"
#include "ops/suggest/suggest_text.h"
#include "selftests/cluster/bundles.h"
#include "selftests/support/check.h"
#include "selftests/analyses/lint_check.h"
#include "policy/analyse/lookup.h"

enum naming { NAMES_PLAIN, NAMES_INNER_NUMBER, NAMES_HASHED, NAMES_OPAQUE };

static const struct shape {
	const char *title;
	const char *keys[3]; /* for application, environment and role; NULL: there is no such tag */
	enum naming naming;
	unsigned int untidy; /* percentage of VMs with a flawed tag */
	unsigned int seen;   /* percentage of the allowed pairs that have traffic */
} shapes[] = {
	{"tidy tags", {"app", "env", "role"}, NAMES_PLAIN, 0, 100},
	{"untidy tags", {"app", "env", "role"}, NAMES_PLAIN, 20, 100},
	{"untidy tags, opaque names", {"app", "env", "role"}, NAMES_OPAQUE, 15, 90},
	{"other keys", {"product", "stage", "function"}, NAMES_OPAQUE, 10, 100},
	{"other keys, sparse traffic", {"k1", "k2", "k3"}, NAMES_OPAQUE, 5, 50},
	{"sparse traffic", {"app", "env", "role"}, NAMES_PLAIN, 10, 30},
	{"the role only in names", {"app", "env"}, NAMES_PLAIN, 10, 70},
	{"the environment only in names", {"system", NULL, "tier"}, NAMES_INNER_NUMBER, 10, 70},
	{"names only", {}, NAMES_PLAIN, 0, 60},
	{"names with inner numbers", {}, NAMES_INNER_NUMBER, 0, 80},
	{"names with hashes", {}, NAMES_HASHED, 0, 80},
	{"neither tags nor names", {}, NAMES_OPAQUE, 0, 100},
	{"neither tags nor names, sparse traffic", {}, NAMES_OPAQUE, 0, 70},
};

struct machine {
	struct traffic_end end;
	struct dfw_addr address;
};

/* Consecutive machines. */
struct span {
	size_t first, nr;
};

struct triple {
	uint32_t from, to, port;
};

struct fleet {
	struct arena *arena;
	const struct shape *shape;
	LIST_OF(struct machine) machines; /* the outside peers come first */
	struct span vms;
	struct flow_log_row_list rows;
	LIST_OF(struct triple)
	honest, hits; /* the latter: open ports that only a scanner has used */
	struct hash_table allowed, logged, port_numbers;
	struct u32_list ports;
	size_t most_repeats; /* repetitions of an honest connection */
	size_t nr_rules, nr_scanners;
	struct string_list untagged;
};

static unsigned int seed;

static unsigned int below(size_t limit)
{
	return (unsigned int)((size_t)rand_r(&seed) % limit);
}

/* ---- Fleets ---------------------------------------------------------------------------------- */

static void add_tag(struct fleet *fleet, struct traffic_end *vm, const char *key, const char *value,
		    bool flawed)
{
	char *written_key = arena_strdup(fleet->arena, key),
	     *text = arena_strdup(fleet->arena, value);

	switch (flawed ? below(5) : 5) {
	case 0:
		if (streq(key, "role"))
			*list_push(fleet->arena, &fleet->untagged) = vm->name;
		return;
	case 1:
		text[0] = (char)toupper(text[0]);
		break;
	case 2:
		written_key[0] = (char)toupper(key[0]);
		break;
	case 3:
		memmove(text + 1, text + 2, strlen(text) - 1);
		break;
	case 4:
		text = arena_printf(fleet->arena, "old-%s", value);
	}
	*list_push(fleet->arena, &vm->tags) = (struct string_entry){written_key, text};
}

static const char *vm_name(struct fleet *fleet, const char *app, const char *env, const char *role,
			   size_t replica)
{
	switch (fleet->shape->naming) {
	case NAMES_PLAIN:
		return arena_printf(fleet->arena, "%s-%s-%s%zu", env, app, role, replica);
	case NAMES_INNER_NUMBER:
		return arena_printf(fleet->arena, "%s%02zu.%s.%s", role, replica, app, env);
	case NAMES_HASHED:
		return arena_printf(fleet->arena, "%s-%s-%s-%zu%03xk", app, role, env, replica,
				    below(4096));
	default:
		return arena_printf(fleet->arena, "vm-%zu", fleet->machines.nr);
	}
}

static struct span add_vms(struct fleet *fleet, const char *app, const char *env, const char *role,
			   size_t nr)
{
	const struct span span = {fleet->machines.nr, nr};
	const char *const values[] = {app, env, role}, *const owners[] = {"ann", "bob", "kim"};

	for (size_t i = 0; i < nr; i++) {
		struct machine *vm = list_push(fleet->arena, &fleet->machines);
		const unsigned int flawed = below(100) < fleet->shape->untidy ? below(3) : 3;
		const size_t number = fleet->machines.nr;

		vm->end = (struct traffic_end){.kind = END_KIND_VPORT,
					       .inside = true,
					       .name = vm_name(fleet, app, env, role, i + 1)};
		addr_parse(arena_printf(fleet->arena, "10.1.%zu.%zu", number / 256, number % 256),
			   &vm->address);
		for (unsigned int k = 0; k < 3; k++)
			if (fleet->shape->keys[k] && !streq(values[k], "shared"))
				add_tag(fleet, &vm->end, fleet->shape->keys[k], values[k],
					k == flawed);
		/* These tags say nothing about the traffic. */
		add_tag(fleet, &vm->end, "owner", owners[below(3)], false);
		add_tag(fleet, &vm->end, "serial", arena_printf(fleet->arena, "%zu", number),
			false);
		if (below(5) == 0)
			add_tag(fleet, &vm->end, "patched", "yes", false);
	}
	return span;
}

static struct span add_outsiders(struct fleet *fleet, const char *subnet, size_t nr)
{
	const struct span span = {fleet->machines.nr, nr};

	for (size_t i = 0; i < nr; i++) {
		struct machine *peer = list_push(fleet->arena, &fleet->machines);

		peer->end.kind = END_KIND_ADDRESS;
		peer->end.name = arena_printf(fleet->arena, "%s.%zu", subnet, fleet->machines.nr);
		addr_parse(peer->end.name, &peer->address);
	}
	return span;
}

static void log_flows(struct fleet *fleet, struct triple triple, bool answered, uint64_t flows)
{
	uint32_t number;

	if (hash_table_number(fleet->arena, &fleet->port_numbers, &triple.port, sizeof(triple.port),
			      &number))
		*list_push(fleet->arena, &fleet->ports) = triple.port;
	if (hash_table_number(fleet->arena, &fleet->logged, &triple, sizeof(triple), &number))
		*list_push(fleet->arena, &fleet->rows) = (struct flow_log_row){
			.path.from = fleet->machines.items[triple.from].end,
			.path.to = fleet->machines.items[triple.to].end,
			.path.proto = "tcp",
			.path.dport = (uint16_t)triple.port,
			.answered = answered,
		};
	fleet->rows.items[number].flows += flows;
}

/* Adds a rule to the true policy, and some of its traffic to the log. */
static void add_rule(struct fleet *fleet, struct span from, struct span to, uint32_t port,
		     uint32_t nr_ports)
{
	fleet->nr_rules++;
	for (size_t n = 0; n < from.nr * to.nr * nr_ports; n++) {
		const struct triple triple = {(uint32_t)(from.first + n % from.nr),
					      (uint32_t)(to.first + n / from.nr % to.nr),
					      (uint32_t)(port + n / from.nr / to.nr)};

		if (triple.from == triple.to)
			continue;
		++*counter_of(fleet->arena, &fleet->allowed, triple.from, triple.to, triple.port);
		if (below(100) >= fleet->shape->seen)
			continue;
		*list_push(fleet->arena, &fleet->honest) = triple;
		log_flows(fleet, triple, true, 1 + below(fleet->most_repeats + 1));
	}
}

/* Tries some ports on a third of the VMs. SSH is open everywhere, and other ports now and then. */
static void add_scan(struct fleet *fleet, size_t source)
{
	static const uint16_t ports[] = {3389, 22, 21, 23, 443, 445, 5432, 8080};
	const size_t nr_ports = below(3) ? ARRAY_SIZE(ports) : 1,
		     nr_targets = MIN(100, MAX(12, fleet->vms.nr / 3));
	const size_t start = below(fleet->vms.nr);

	fleet->nr_scanners++;
	for (size_t n = 0; n < nr_targets * nr_ports; n++) {
		const struct triple triple = {
			(uint32_t)source,
			(uint32_t)(fleet->vms.first + (start + n / nr_ports) % fleet->vms.nr),
			ports[n % nr_ports]};
		const bool allowed = hash_table_find(&fleet->allowed, &triple, sizeof(triple));
		const bool open = allowed || triple.port == 22 || n % 7 == 0;

		if (triple.from == triple.to)
			continue;
		log_flows(fleet, triple, open, 1);
		if (open && !allowed)
			*list_push(fleet->arena, &fleet->hits) = triple;
	}
}

/* Adds a random tree of roles. Returns the first role. */
static struct span add_application(struct fleet *fleet, const char *app, const char *env,
				   unsigned int design, size_t most_replicas)
{
	static const char *const roles[] = {"web", "api", "db", "cache", "queue", "search"};
	static const uint16_t ports[] = {443, 8080, 5432, 6379, 5672, 9200};
	const size_t nr_roles = 3 + (size_t)rand_r(&design) % 4;
	struct span tiers[ARRAY_SIZE(roles)] = {};

	for (size_t i = 0; i < nr_roles; i++) {
		const unsigned int choice = (unsigned int)rand_r(&design);

		tiers[i] = add_vms(fleet, app, env, roles[i], 1 + below(most_replicas));
		if (i > 0)
			add_rule(fleet, tiers[choice % i], tiers[i], ports[i], choice % 7 ? 1 : 2);
		if (i > 1 && tiers[i].nr > 1 && choice % 11 < 3)
			add_rule(fleet, tiers[i], tiers[i], ports[i], 1);
	}
	return tiers[0];
}

static void generate(struct fleet *fleet, size_t nr_apps)
{
	static const char *const apps[] = {"crm", "billing", "shop", "wiki"};
	static const char *const envs[] = {"prod", "staging", "dev"};
	const struct span office = add_outsiders(fleet, "192.168.10", 2 + below(5));
	const struct span customers = add_outsiders(fleet, "198.51.100", 5 + below(20));
	const struct span scanner = add_outsiders(fleet, "198.51.100", 1);
	const struct span bank = add_outsiders(fleet, "192.0.2", 1);
	const struct span dns = add_vms(fleet, "infra", "shared", "dns", 2);
	const struct span monitor = add_vms(fleet, "infra", "shared", "monitor", 1);
	const struct span bastion = add_vms(fleet, "infra", "shared", "bastion", 1);
	const size_t nr_envs = 2 + below(2), most_replicas = 2 + below(4);
	struct span previous[ARRAY_SIZE(envs)] = {};

	fleet->most_repeats = below(2) ? 20 : 0;
	for (size_t a = 0; a < nr_apps; a++) {
		const char *app =
			a < ARRAY_SIZE(apps) ? apps[a] : arena_printf(fleet->arena, "app%zu", a);
		const unsigned int design = below(1 << 20);

		for (size_t e = 0; e < nr_envs; e++) {
			const struct span web =
				add_application(fleet, app, envs[e], design, e ? 2 : most_replicas);

			add_rule(fleet, e == 0 && design % 2 ? customers : office, web, 443, 1);
			if (a > 0 && design % 3 == 0)
				add_rule(fleet, web, previous[e], 8443, 1);
			if (below(4) == 0)
				add_rule(fleet, web, bank, 443, 1);
			if (below(4) == 0)
				add_rule(fleet, bastion, web, 22, 1);
			previous[e] = web;
		}
	}
	fleet->vms = (struct span){dns.first, fleet->machines.nr - dns.first};
	add_rule(fleet, office, bastion, 22, 1);
	if (below(4))
		add_rule(fleet, fleet->vms, dns, 53, 1);
	if (below(4))
		add_rule(fleet, monitor, fleet->vms, 9100, 1);
	/* A client of a service that was shut down is no scanner. */
	log_flows(fleet, (struct triple){(uint32_t)office.first, (uint32_t)bastion.first, 81},
		  false, 30);
	add_scan(fleet, scanner.first);
	if (below(2))
		add_scan(fleet, bastion.first + 1 + below(fleet->vms.nr - 4));
}

/* ---- The measure ----------------------------------------------------------------------------- */

static bool suggests(const struct fleet *fleet, struct policy_suggestion *result)
{
	const struct policy_bundle *active = BUNDLE("policy.dfw", "default allow\n");
	_cleanup_(merge_plan_free) struct merge_plan plan = {};
	struct segmentation graph = {.arena = fleet->arena};

	list_for_each (machine, &fleet->machines)
		if (machine->end.inside)
			segmentation_add_vport(&graph, machine->end.name, machine->end.tags);
	segmentation_add_traffic(&graph, &fleet->rows);
	if (segmentation_find_groups(&graph) < 0 || merge_plan_make(active, true, &plan) < 0)
		return false;
	segmentation_find_rules(&graph);
	return write_suggestion(&graph, &plan, &(struct suggest_arguments){}, result) == 0;
}

static bool compiles(const struct fleet *fleet, const char *text, struct policy **policy,
		     struct compiled **compiled)
{
	const struct policy_bundle *bundle = BUNDLE("policy.dfw", text);
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	struct policy_vport *vports = arena_new(fleet->arena, struct policy_vport, fleet->vms.nr);

	for (size_t i = 0; i < fleet->vms.nr; i++) {
		const struct machine *vm = &fleet->machines.items[fleet->vms.first + i];
		LIST_OF(struct policy_tag) tags = {};

		list_for_each (tag, &vm->end.tags)
			*list_push(fleet->arena, &tags) = (struct policy_tag){tag->key, tag->value};
		vports[i] = (struct policy_vport){.name = vm->end.name,
						  .tags = tags.items,
						  .nr_tags = tags.nr,
						  .addresses = &vm->address,
						  .nr_addresses = 1,
						  .here = true};
	}
	if (bundle_parse_texts(bundle, policy, &errors) < 0 ||
	    policy_compile(*policy, vports, fleet->vms.nr, compiled, &errors) < 0)
		return false;
	check_lint(*policy, *compiled, vports, fleet->vms.nr);
	return true;
}

static bool passes_at(const struct fleet *fleet, const struct compiled *compiled, uint32_t local,
		      uint32_t remote, uint32_t port, enum dfw_direction direction)
{
	const struct policy_packet packet = {.local = fleet->machines.items[local].address,
					     .remote = fleet->machines.items[remote].address,
					     .local_is_own = true,
					     .protocol = IPPROTO_TCP,
					     .source_port = 40000,
					     .destination_port = (uint16_t)port};
	const struct compiled_ruleset *set;

	if (local < fleet->vms.first)
		return remote >= fleet->vms.first;
	set = &compiled->rulesets[compiled->vports[local - fleet->vms.first].ruleset[direction]];
	return set->rules[compiled_lookup(compiled, set, &packet)].action == DFW_ACTION_ALLOW;
}

static bool passes(const struct fleet *fleet, const struct compiled *compiled, struct triple triple)
{
	return passes_at(fleet, compiled, triple.from, triple.to, triple.port, DFW_OUT) &&
	       passes_at(fleet, compiled, triple.to, triple.from, triple.port, DFW_IN);
}

static size_t count_open_triples(const struct fleet *fleet, const struct compiled *compiled)
{
	size_t nr = 0;

	for (uint32_t from = 0; from < fleet->machines.nr; from++)
		for (uint32_t to = 0; to < fleet->machines.nr; to++)
			list_for_each (port, &fleet->ports)
				if (from != to &&
				    passes(fleet, compiled, (struct triple){from, to, *port}))
					nr++;
	return nr;
}

static bool lists_untagged_vms(const struct fleet *fleet, const struct policy_suggestion *result)
{
	size_t nr = 0;

	list_for_each (vport, &result->odd_vports)
		if (string_list_has(&fleet->untagged, vport->name))
			nr++;
	return nr == fleet->untagged.nr;
}

struct score {
	double triples, rules; /* relative to the true policy */
	size_t lost, hits;
};

static struct score measure(const struct shape *shape)
{
	_cleanup_arena_ struct arena arena = {};
	struct fleet fleet = {.arena = &arena, .shape = shape};
	struct policy_suggestion result = {};
	struct compiled *compiled = NULL;
	struct policy *policy = NULL;
	struct score score = {};

	generate(&fleet, 2 + below(3));
	if (CHECK(suggests(&fleet, &result) && compiles(&fleet, result.text, &policy, &compiled))) {
		list_for_each (triple, &fleet.honest)
			if (!passes(&fleet, compiled, *triple))
				score.lost++;
		list_for_each (triple, &fleet.hits)
			if (passes(&fleet, compiled, *triple))
				score.hits++;
		score.triples =
			(double)count_open_triples(&fleet, compiled) / (double)fleet.allowed.nr;
		score.rules = (double)result.rules.nr / (double)fleet.nr_rules;
		CHECK(result.scanners.nr == fleet.nr_scanners && result.unanswered.nr == 1);
		CHECK(lists_untagged_vms(&fleet, &result));
		if (getenv("DFW_SHOW_POLICY"))
			puts(result.text);
	}
	compiled_free(compiled);
	policy_free(policy);
	return score;
}

static void test_shape(const struct shape *shape, unsigned int first_seed, unsigned int nr_fleets)
{
	struct score worst = {};

	for (unsigned int i = first_seed; i < first_seed + nr_fleets; i++) {
		struct score score;

		seed = i * 100 + (unsigned int)(shape - shapes);
		score = measure(shape);
		if (!CHECK(!score.lost && !score.hits && score.triples <= 1.05 &&
			   score.rules <= 1.5))
			printf("# seed %u: %zu lost, %zu scanned ports open, triples %.2f, rules "
			       "%.2f\n",
			       i, score.lost, score.hits, score.triples, score.rules);
		worst.triples = MAX(worst.triples, score.triples);
		worst.rules = MAX(worst.rules, score.rules);
	}
	printf("# at worst %.2f times the triples, %.2f times the rules\n", worst.triples,
	       worst.rules);
}

/* Clients from many networks open a service to the internet, but not to scanners or other VMs. */
static void test_internet(void)
{
	_cleanup_arena_ struct arena arena = {};
	struct fleet fleet = {.arena = &arena, .shape = &shapes[0]};
	enum { NR_CLIENTS = 40, STRANGER = NR_CLIENTS, SCANNER, WEB };
	struct policy_suggestion result = {};
	struct compiled *compiled = NULL;
	struct policy *policy = NULL;

	for (int i = 0; i < WEB; i++)
		add_outsiders(&fleet, arena_printf(&arena, "203.1.%d", i), 1);
	fleet.vms = add_vms(&fleet, "shop", "prod", "web", 12);
	add_rule(&fleet, (struct span){0, NR_CLIENTS}, fleet.vms, 443, 1);
	add_rule(&fleet, fleet.vms, (struct span){0, NR_CLIENTS}, 443, 1);
	add_scan(&fleet, SCANNER);
	if (CHECK(suggests(&fleet, &result) && compiles(&fleet, result.text, &policy, &compiled))) {
		CHECK(strstr(result.text, "allow in from internet, not 203.1."));
		CHECK(passes(&fleet, compiled, (struct triple){STRANGER, WEB, 443}));
		CHECK(!passes(&fleet, compiled, (struct triple){SCANNER, WEB, 443}));
		CHECK(!passes(&fleet, compiled, (struct triple){WEB + 1, WEB, 443}));
	}
	compiled_free(compiled);
	policy_free(policy);
}

/* Three servers each see seven of a subnet's nine clients, and a fourth sees only two. Each of
 * the three has its own database, and two backup servers connect to all databases. */
static void test_client_samples(void)
{
	static const struct shape anonymous = {.naming = NAMES_OPAQUE, .seen = 100};
	_cleanup_arena_ struct arena arena = {};
	struct fleet fleet = {.arena = &arena, .shape = &anonymous};
	enum { NR_CLIENTS = 9, WEB = NR_CLIENTS, ADMIN = WEB + 3, DB };
	struct policy_suggestion result = {};
	struct compiled *compiled = NULL;
	struct policy *policy = NULL;

	add_outsiders(&fleet, "198.51.100", NR_CLIENTS);
	fleet.vms = add_vms(&fleet, "shop", "prod", "web", 30);
	list_for_each (machine, &fleet.machines)
		machine->end.tags.nr = 0;
	for (size_t i = 0; i < 3; i++) {
		add_rule(&fleet, (struct span){i, 7}, (struct span){WEB + i, 1}, 443, 1);
		add_rule(&fleet, (struct span){WEB + i, 1}, (struct span){DB + i, 1}, 5432, 1);
	}
	add_rule(&fleet, (struct span){DB + 3, 2}, (struct span){DB, 3}, 5432, 1);
	add_rule(&fleet, (struct span){0, 2}, (struct span){ADMIN, 1}, 443, 1);
	if (CHECK(suggests(&fleet, &result) && compiles(&fleet, result.text, &policy, &compiled))) {
		CHECK(passes(&fleet, compiled, (struct triple){8, WEB, 443}));
		CHECK(!passes(&fleet, compiled, (struct triple){8, ADMIN, 443}));
		CHECK(!passes(&fleet, compiled, (struct triple){WEB, DB + 1, 5432}));
	}
	compiled_free(compiled);
	policy_free(policy);
}

/* Six applications use a resolver and an external mirror, and two subnets reach one of them. */
static void test_names(void)
{
	static const char *const apps[] = {"web", "db", "mail", "wiki", "git", "chat"};
	_cleanup_arena_ struct arena arena = {};
	struct fleet fleet = {.arena = &arena, .shape = &shapes[0]};
	enum { MIRROR, CLIENTS, DNS = CLIENTS + 2, WEB };
	const struct span all_apps = {WEB, ARRAY_SIZE(apps)};
	struct policy_suggestion result = {};

	add_outsiders(&fleet, "192.0.2", 1);
	add_outsiders(&fleet, "198.51.100", 1);
	add_outsiders(&fleet, "203.0.113", 1);
	add_vms(&fleet, "dns", "prod", "server", 1);
	for (size_t i = 0; i < ARRAY_SIZE(apps); i++)
		add_vms(&fleet, apps[i], "prod", "server", 1);
	list_for_each (machine, &fleet.machines)
		machine->end.tags.nr = MIN(machine->end.tags.nr, 1); /* only the tag app */
	add_rule(&fleet, all_apps, (struct span){DNS, 1}, 53, 1);
	add_rule(&fleet, (struct span){WEB + 1, 5}, (struct span){MIRROR, 1}, 80, 1);
	add_rule(&fleet, (struct span){CLIENTS, 2}, (struct span){WEB, 1}, 443, 1);
	list_for_each (row, &fleet.rows)
		if (row->path.dport == 53)
			row->service = "dns";
	if (!CHECK(suggests(&fleet, &result)))
		return;
	CHECK(strstr(result.text, "\tclients-to-dns: "));
	CHECK(strstr(result.text, "group tcp_80-clients {"));
	CHECK(strstr(result.text, "\ttcp_443-to-web: allow in from web-clients to web "));
}

/* Two databases and a third that is wrongly tagged like them; two roles that only names tell apart;
 * and the VMs that are added later. */
static void test_newcomers(void)
{
	static const struct shape coarse = {.keys = {"app", "env"}, .seen = 100};
	_cleanup_arena_ struct arena arena = {};
	struct fleet fleet = {.arena = &arena, .shape = &shapes[0]};
	enum { DB, WRONG = DB + 2, WEB, API = WEB + 2, NEW_WEB = API + 2, IMPOSTOR, NEW_DB, ALL };
	struct policy_suggestion result = {};
	struct compiled *compiled = NULL;
	struct policy *policy = NULL;

	add_vms(&fleet, "sql", "prod", "db", 3);
	fleet.machines.items[WRONG].end.name = "trial1";
	fleet.shape = &coarse;
	add_vms(&fleet, "crm", "prod", "web", 2);
	add_vms(&fleet, "crm", "prod", "api", 2);
	list_for_each (machine, &fleet.machines)
		machine->end.tags.nr = machine - fleet.machines.items < WEB ? 3 : 2;
	add_rule(&fleet, (struct span){WEB, 2}, (struct span){DB, 2}, 5432, 1);
	add_rule(&fleet, (struct span){API, 2}, (struct span){WRONG, 1}, 5432, 1);
	if (!CHECK(suggests(&fleet, &result)))
		return;
	CHECK(strstr(result.text, "dfwctl vport set prod-crm-web1 --tag +role=prod-crm-web\n"));
	add_vms(&fleet, "crm", "prod", "web", 1);
	add_vms(&fleet, "other", "prod", "web", 1);
	fleet.shape = &shapes[0];
	add_vms(&fleet, "sql", "prod", "db", 1);
	fleet.machines.items[NEW_WEB].end.name = "prod-crm-web10";
	fleet.machines.items[IMPOSTOR].end.name = "prod-crm-web11";
	fleet.machines.items[NEW_DB].end.name = "any-name";
	fleet.vms = (struct span){0, ALL};
	if (CHECK(compiles(&fleet, result.text, &policy, &compiled))) {
		CHECK(passes(&fleet, compiled, (struct triple){NEW_WEB, NEW_DB, 5432}));
		CHECK(passes(&fleet, compiled, (struct triple){API, WRONG, 5432}));
		CHECK(!passes(&fleet, compiled, (struct triple){NEW_WEB, WRONG, 5432}));
		CHECK(!passes(&fleet, compiled, (struct triple){API, NEW_DB, 5432}));
		CHECK(!passes(&fleet, compiled, (struct triple){IMPOSTOR, DB, 5432}));
	}
	compiled_free(compiled);
	policy_free(policy);
}

/* One proxy serves two web servers, each of which has its own database. The second pair has another
 * value of one tag than the first and five further VMs. */
static void test_similar_values(size_t key, const char *common, const char *rare)
{
	_cleanup_arena_ struct arena arena = {};
	struct fleet fleet = {.arena = &arena, .shape = &shapes[0]};
	enum { PROXY, WEB = PROXY + 5, DB, RARE_WEB, RARE_DB, ALL };
	struct policy_suggestion result = {};
	struct compiled *compiled = NULL;
	struct policy *policy = NULL;

	add_vms(&fleet, "shop", "prod", "proxy", WEB);
	for (int i = 0; i < 2; i++) {
		add_vms(&fleet, "shop", "prod", "web", 1);
		add_vms(&fleet, "shop", "prod", "db", 1);
	}
	fleet.machines.items[RARE_WEB].end.name = "prod-shop-web2";
	fleet.machines.items[RARE_DB].end.name = "prod-shop-db2";
	for (size_t i = 0; i < ALL; i++)
		fleet.machines.items[i].end.tags.items[key].value = i < RARE_WEB ? common : rare;
	fleet.vms = (struct span){0, ALL};
	for (size_t web = WEB; web < ALL; web += 2) {
		add_rule(&fleet, (struct span){PROXY, 1}, (struct span){web, 1}, 443, 1);
		add_rule(&fleet, (struct span){web, 1}, (struct span){web + 1, 1}, 5432, 1);
	}
	if (CHECK(suggests(&fleet, &result) && compiles(&fleet, result.text, &policy, &compiled))) {
		CHECK(passes(&fleet, compiled, (struct triple){WEB, DB, 5432}));
		CHECK(passes(&fleet, compiled, (struct triple){RARE_WEB, RARE_DB, 5432}));
		CHECK(!passes(&fleet, compiled, (struct triple){RARE_WEB, DB, 5432}));
		CHECK(!passes(&fleet, compiled, (struct triple){WEB, RARE_DB, 5432}));
		CHECK(strstr(result.text, arena_printf(&arena, "=%s resembles %s", rare, common)));
		CHECK(!strstr(result.text, "Suggested tags"));
	}
	compiled_free(compiled);
	policy_free(policy);
}

/* One proxy serves two web servers. The second has a database, and both lack the environment. */
static void test_missing_environment(void)
{
	_cleanup_arena_ struct arena arena = {};
	struct fleet fleet = {.arena = &arena, .shape = &shapes[0]};
	enum { PROXY, WEB = PROXY + 5, OTHER_WEB, OTHER_DB, ALL };
	struct policy_suggestion result = {};
	struct compiled *compiled = NULL;
	struct policy *policy = NULL;

	add_vms(&fleet, "shop", "prod", "proxy", WEB);
	add_vms(&fleet, "shop", "prod", "web", 2);
	add_vms(&fleet, "shop", "prod", "db", 1);
	for (size_t i = OTHER_WEB; i < ALL; i++)
		fleet.machines.items[i].end.tags.items[1].key = "note";
	fleet.vms = (struct span){0, ALL};
	add_rule(&fleet, (struct span){PROXY, 1}, (struct span){WEB, 2}, 443, 1);
	add_rule(&fleet, (struct span){OTHER_WEB, 1}, (struct span){OTHER_DB, 1}, 5432, 1);
	if (CHECK(suggests(&fleet, &result) && compiles(&fleet, result.text, &policy, &compiled))) {
		CHECK(passes(&fleet, compiled, (struct triple){OTHER_WEB, OTHER_DB, 5432}));
		CHECK(!passes(&fleet, compiled, (struct triple){WEB, OTHER_DB, 5432}));
	}
	compiled_free(compiled);
	policy_free(policy);
}

int main(int argc, char **argv)
{
	const unsigned int first_seed = argc > 1 ? (unsigned int)atoi(argv[1]) : 1;
	const unsigned int usual = check_quickly() ? 1 : 3;
	const unsigned int nr_fleets = argc > 2 ? (unsigned int)atoi(argv[2]) : usual;

	for (size_t i = 0; i < ARRAY_SIZE(shapes); i++) {
		if (check_selection() && !strstr(shapes[i].title, check_selection()))
			continue;
		TEST(shapes[i].title)
		{
			test_shape(&shapes[i], first_seed, nr_fleets);
		}
	}
	TEST("the internet excludes scanners and VMs")
	{
		test_internet();
	}
	TEST("servers with mostly the same external clients share a rule, and nothing else")
	{
		test_client_samples();
	}
	TEST("names neither repeat a word nor are derived from an address's group")
	{
		test_names();
	}
	TEST("a new VM joins a group by its tags, and never by its name alone")
	{
		test_newcomers();
	}
	TEST("similar values of a tag get a remark, and are neither merged nor to be retagged")
	{
		test_similar_values(1, "prod", "preprod");
		test_similar_values(1, "prod", "Prod");
		test_similar_values(1, "test", "text");
		test_similar_values(0, "billing", "bi");
	}
	TEST("an application without an environment gives production none of its rights")
	{
		test_missing_environment();
	}
	TEST("a large fleet gets no more rules than it needs")
	{
		_cleanup_arena_ struct arena arena = {};
		struct fleet fleet = {.arena = &arena, .shape = &shapes[3]};
		struct policy_suggestion result = {};

		seed = first_seed;
		generate(&fleet, MIN(10 * nr_fleets, 600));
		CHECK(suggests(&fleet, &result) && 2 * result.rules.nr <= 3 * fleet.nr_rules);
		printf("# %zu vports, %zu rows, %zu of %zu rules, by %s\n", fleet.vms.nr,
		       fleet.rows.nr, result.rules.nr, fleet.nr_rules, result.sum_by);
	}
	return check_done();
}
