// SPDX-License-Identifier: GPL-2.0
/*
 * Tenants with the same addresses. The tables have all of them, and change in place. The slow twin
 * compiles each tenant alone, without any network.
 */
#include <netinet/in.h>

#include "common/base/addr.h"
#include "libdfw/model/vports/claims.h"
#include "libdfw/model/vports/effective_vports.h"
#include "libdfw/model/policy/policy_members.h"
#include "selftests/support/check.h"
#include "common/base/json.h"
#include "policy/analyse/lookup.h"
#include "selftests/support/policy_files.h"
#include "selftests/support/classifier/in_place.h"

#define POLICY                                                        \
	"default in drop\ndefault out allow\n"                        \
	"group web { tag role=web, 10.0.0.3 }\n"                      \
	"group added { 192.0.2.1 }\n"                                 \
	"group rest { 10.0.0.0/28, not tag role=db }\n"               \
	"a: drop in from tag role=db service tcp 1\n"                 \
	"b: allow in from web service tcp 2\n"                        \
	"c: allow in from not tag role=web service tcp 3\n"           \
	"d: allow in from any-vport, not 10.0.0.8/30 service tcp 4\n" \
	"e: allow in from added, fd00::8/126 service tcp 5\n"         \
	"f: allow in from rest, 10.0.0.0/29 to added service tcp 6\n"
#define PORTS	6
#define TENANTS 4 /* the first has no network */
#define IDS	24
#define HOSTS	16 /* addresses of each family */
#define MEMBERS 6

static const char *const names[TENANTS] = {NULL, "acme/front", "beta", "gamma"};

static struct policy *policy;
static struct vport_spec *locals[TENANTS]; /* they get the packets */
static struct remote_vports remote;
static struct effective_vports effective_vports;
static struct policy_member members[MEMBERS];
static size_t nr_members;
static struct compiled *compiled;
static uint64_t state;

static uint32_t below(uint32_t limit)
{
	state = state * 6364136223846793005ULL + 1442695040888963407ULL;
	return (uint32_t)(state >> 33) % limit;
}

static uint64_t space_of(size_t tenant)
{
	return network_space(names[tenant] ?: POLICY_DEFAULT_NETWORK, NULL);
}

/* ---- The vports ------------------------------------------------------------------------------ */

static json_t *vport_json(unsigned int id, const char *network, const char *role)
{
	return json_pack("{s:o, s:o, s:i, s:s, s:s, s:[], s:[], s:[], s:[], s:[s*], s:{s:s}, s:b}",
			 "name", json_sprintf("v%u", id), "uuid",
			 json_sprintf("00000000-0000-4000-8000-%012x", id), "epoch", 1, "host", "h",
			 "dev", "t", "macs", "ips", "shared_ips", "learned", "networks", network,
			 "tags", "role", role, "attached", true);
}

static void give(json_t *vport, const char *key, json_t *value)
{
	json_array_append_new(json_object_get(vport, key), value);
}

/* The prefix has 2^size addresses. */
static json_t *prefix_text(bool v6, uint32_t host, uint32_t size)
{
	return json_sprintf(v6 ? "fd00::%x/%u" : "10.0.0.%u/%u", host >> size << size,
			    (v6 ? 128 : 32) - size);
}

static json_t *random_vport(unsigned int id, bool trunks)
{
	static const char *const roles[] = {"web", "db", "none"};
	json_t *vport = vport_json(id, names[below(TENANTS)], roles[below(ARRAY_SIZE(roles))]);
	const uint32_t first = below(HOSTS);
	const bool v6 = below(2);

	give(vport, "ips", prefix_text(v6, first, 0));
	if (!below(3))
		give(vport, below(2) ? "learned" : "shared_ips",
		     prefix_text(v6, (first + 1 + below(8)) % HOSTS, 0));
	if (!below(4))
		give(vport, "ips", prefix_text(v6, below(2 * HOSTS), 1 + below(3)));
	if (trunks && !below(4)) {
		json_object_set_new(vport, "vlans", json_pack("[i]", 10));
		give(vport, "networks", json_sprintf("10=%s", names[1 + below(TENANTS - 1)]));
	}
	json_object_set_new(vport, "attached", json_boolean(below(4)));
	json_object_set_new(vport, "vm_stopped", json_boolean(!below(4)));
	return vport;
}

static void put(struct remote_vports *list, json_t *vport)
{
	_cleanup_json_ json_t *array = json_pack("[o]", vport);

	CHECK(remote_vports_put(list, array) >= 0);
}

static struct vport_spec *local_vport(size_t tenant, const char *network)
{
	_cleanup_json_ json_t *json = vport_json(100000 + tenant, network, "none");
	struct vport_spec *spec = NULL;

	if (!CHECK(spec_from_json(json, &spec) == 0))
		exit(EXIT_FAILURE);
	return spec;
}

static const struct vport_spec *find_local(const void *data, const char *name)
{
	(void)data;
	for (size_t i = 0; i < TENANTS; i++)
		if (strcmp(locals[i]->name, name) == 0)
			return locals[i];
	return NULL;
}

/* ---- The tables ------------------------------------------------------------------------------ */

static struct compiled *compile(struct resolution *all, const struct vport_change *change,
				const struct policy_member *added, size_t nr)
{
	struct compiled *new = NULL;
	struct policy_errors errors;

	if (!CHECK(resolve_all(all, change) == 0) ||
	    !CHECK(policy_compile_with(policy, all->now.vports, all->now.nr, added, nr, &new,
				       &errors) == 0))
		exit(EXIT_FAILURE);
	return new;
}

static struct compiled *compile_all(struct resolution *all)
{
	const struct vport_change change = {policy, &remote, .nr_changed = TENANTS,
					    .changed = (const struct vport_spec *const *)locals};

	return compile(all, &change, members, nr_members);
}

static struct compiled *compile_alone(size_t tenant)
{
	_cleanup_(remote_vports_free) struct remote_vports own = {};
	_cleanup_(resolution_free) struct resolution all = {};
	_cleanup_spec_ struct vport_spec *local = local_vport(tenant, NULL);
	const struct vport_spec *specs[] = {local};
	struct policy_member added[MEMBERS];
	size_t nr = 0;

	for (size_t i = 0; i < remote.nr; i++)
		if (vport_in_space(&remote.list[i]->vport, space_of(tenant))) {
			json_t *copy = json_deep_copy(remote_vport_json(remote.list[i]));

			json_object_del(copy, "networks");
			put(&own, copy);
		}
	for (size_t i = 0; i < nr_members; i++)
		if (!members[i].space || members[i].space == space_of(tenant)) {
			added[nr] = members[i];
			added[nr++].space = DFW_SPACE_ALL;
		}
	return compile(&all,
		       &(struct vport_change){policy, &own, .changed = specs, .nr_changed = 1},
		       added, nr);
}

static void forget_changes(void)
{
	remote_vports_track(&remote, true);
}

static void start_over(void)
{
	_cleanup_(resolution_free) struct resolution all = {};

	compiled_free(compiled);
	effective_vports_free(&effective_vports);
	compiled = compile_all(&all);
	CHECK(effective_vports_take(&effective_vports, &all) == 0);
	forget_changes();
}

static void begin(void)
{
	remote_vports_free(&remote);
	nr_members = 0;
	start_over();
}

/* Brings the changes of vports into the tables. Returns the vports and elements that this took, or
 * 0 if it needs a compile. */
static size_t resolve(void)
{
	const struct vport_change change = {policy, &remote, .find_local = find_local};
	_cleanup_(resolution_free) struct resolution some = {};
	_cleanup_(compiled_changes_free) struct compiled_changes changes = {};
	int r = resolve_change(&some, &effective_vports, &change);
	const struct vports_change vports = {some.before, some.was.nr, some.now.vports,
					     some.now.nr};
	const size_t work = 1 + some.was.nr + some.now.nr;

	r = r ?: compiled_change_vports(compiled, &vports, &changes);
	CHECK(r == 0 || r == -ENOTSUP || r == -ENOSPC);
	CHECK(effective_vports_take(&effective_vports, &some) == 0);
	forget_changes();
	return r == 0 ? work + changes.addresses.nr : 0;
}

/* Adds or removes a member, in one space or in all. Returns whether that went in place. */
static bool change_member(void)
{
	_cleanup_(compiled_changes_free) struct compiled_changes changes = {};
	_cleanup_json_ json_t *text = prefix_text(below(2), below(2 * HOSTS), below(2) * below(4));
	const bool in = nr_members < 1 + below(MEMBERS);
	struct policy_member *member = &members[in ? nr_members++ : --nr_members];

	if (in) {
		member->group = policy_group(policy, "added");
		member->space = below(4) ? space_of(below(TENANTS)) : DFW_SPACE_ALL;
		prefix_parse(json_string_value(text), &member->address, &member->prefix_bits);
	}
	return set_member_change(compiled, member, in, &changes) == 0;
}

static bool change_randomly(bool trunks)
{
	_cleanup_(compiled_changes_free) struct compiled_changes purged = {};

	if (!below(10))
		return compiled_purge(compiled, 100, &purged) == 0;
	if (!below(5))
		return change_member();
	for (uint32_t i = 1 + below(2); i > 0; i--)
		if (below(4) || !remote.nr)
			put(&remote, random_vport(below(IDS), trunks));
		else
			remote_vports_drop(&remote, remote.list[below((uint32_t)remote.nr)]->uuid);
	return resolve();
}

/* ---- Verdicts -------------------------------------------------------------------------------- */

static uint32_t rule_of(const struct compiled *tables, size_t vport, struct policy_packet packet,
			uint64_t space)
{
	const struct compiled_ruleset *rules =
		&tables->rulesets[tables->vports[vport].ruleset[DFW_IN]];

	packet.space = space;
	return rules->rules[compiled_lookup(tables, rules, &packet)].id;
}

static struct dfw_addr address_of(uint32_t n)
{
	struct dfw_addr address = {.bytes = {[10] = 0xff, 0xff, 10}};

	if (n % 2)
		address = (struct dfw_addr){.bytes = {0xfd}};
	address.bytes[15] = (uint8_t)(n / 2);
	return address;
}

/* Whether the tenant's packets get the same rules in the twin, which it frees. */
static bool equals(size_t tenant, struct compiled *twin, size_t vport)
{
	struct policy_packet packet = {.protocol = IPPROTO_TCP, .local_is_own = true};
	bool same = true;

	for (uint32_t n = 0; n < 4 * HOSTS * PORTS && same; n++) {
		packet.remote = address_of(n / PORTS);
		packet.local = address_of(2 * below(HOSTS) + n / PORTS % 2);
		packet.destination_port = (uint16_t)(1 + n % PORTS);
		same = CHECK(rule_of(compiled, tenant, packet, space_of(tenant)) ==
			     rule_of(twin, vport, packet, space_of(tenant)));
	}
	compiled_free(twin);
	return same;
}

static void follow_twin(bool trunks)
{
	size_t nr = 0, in_place = 0;
	bool same = true;

	for (uint64_t seed = 1; seed <= (check_quickly() ? 2 : 6) && same; seed++) {
		state = seed;
		begin();
		for (int step = 0; step < 80 && same; step++, nr++) {
			_cleanup_(resolution_free) struct resolution all = {};
			const size_t tenant = step % TENANTS;

			if (change_randomly(trunks))
				in_place++;
			else
				start_over();
			same = trunks ? equals(tenant, compile_all(&all), tenant) &&
						CHECK(effective_vports_match(&effective_vports,
									     &all))
				      : equals(tenant, compile_alone(tenant), 0);
			if (!same)
				printf("# seed %d, step %d\n", (int)seed, step);
		}
	}
	printf("# %zu of %zu in place\n", in_place, nr);
	CHECK(in_place > nr * 3 / 4);
}

/* ---- Single cases ---------------------------------------------------------------------------- */

static json_t *tenant_vport(unsigned int id, unsigned int tenant, const char *role)
{
	char network[16];
	json_t *vport;

	snprintf(network, sizeof(network), "t%u", tenant);
	vport = vport_json(id, network, role);
	give(vport, "ips", json_string("10.0.0.1"));
	give(vport, "ips", json_string("10.0.1.0/24"));
	return vport;
}

/* Returns the work for a changed tag and for a new network, beside that many others. */
static size_t work_among(unsigned int nr)
{
	size_t changed, added;

	begin();
	for (unsigned int i = 0; i < nr; i++)
		put(&remote, tenant_vport(i, i, "web"));
	start_over();
	put(&remote, tenant_vport(1, 1, "db"));
	changed = resolve();
	put(&remote, tenant_vport(nr, nr, "web"));
	added = resolve();
	CHECK(changed && added);
	return changed + added;
}

/* Returns the loss of `second`, on the host "far", beside a vport of "h" with its address. */
static enum claim_loss loss_beside(const char *first, json_t *second, const struct policy *rules)
{
	_cleanup_(remote_vports_free) struct remote_vports both = {};
	_cleanup_(listing_free) struct listing listing = {};
	json_t *one = vport_json(1, first, "web");

	give(one, "ips", json_string("10.0.0.1"));
	give(second, "ips", json_string("10.0.0.1"));
	json_object_set_new(second, "host", json_string("far"));
	put(&both, one);
	put(&both, second);
	CHECK(inventory_list(&listing, rules, NULL, 0, &both) == 0);
	return listing.candidates[1].loss;
}

/* Whether one of two vports loses the address that they list under these keys. */
static bool is_in_conflict(const char *first_key, const char *second_key)
{
	_cleanup_(remote_vports_free) struct remote_vports both = {};
	_cleanup_(listing_free) struct listing listing = {};
	json_t *first = vport_json(1, NULL, "web"), *second = vport_json(2, NULL, "db");

	give(first, first_key, json_string("10.0.0.1"));
	give(second, second_key, json_string("10.0.0.1"));
	put(&both, first);
	put(&both, second);
	CHECK(inventory_list(&listing, NULL, NULL, 0, &both) == 0);
	return listing.candidates[0].loss != LOSS_NONE || listing.candidates[1].loss != LOSS_NONE;
}

/* A plain host's vport in the network `now`, with a grant from the network `then`. */
static json_t *granted(const char *then, const char *now)
{
	_cleanup_json_ json_t *before = vport_json(2, then, "root");
	json_t *vport = vport_json(2, now, "root");

	give(before, "ips", json_string("10.0.0.1"));
	json_object_set_new(vport, "plain", json_true());
	json_object_set_new(vport, "grant", vport_grant(before));
	return vport;
}

static bool is_fresh_after(const char *before, const char *after)
{
	_cleanup_(remote_vports_free) struct remote_vports list = {};

	for (int i = 0; i < 2; i++) {
		json_t *vport = vport_json(1, i ? after : before, i ? "db" : "web");

		json_object_set_new(vport, "plain", json_true());
		list.fresh_ns = (uint64_t)i;
		put(&list, vport);
	}
	return list.list[0]->fresh_ns;
}

/* Whether rule `a`, the denial of role=db, meets 10.0.0.5 in the tenant's space. */
static bool is_denied(size_t tenant)
{
	const struct policy_packet packet = {.protocol = IPPROTO_TCP,
					     .local_is_own = true,
					     .remote = address_of(2 * 5),
					     .destination_port = 1};
	struct policy_packet other = packet;

	other.destination_port = PORTS + 1;
	return rule_of(compiled, tenant, packet, space_of(tenant)) !=
	       rule_of(compiled, tenant, other, space_of(tenant));
}

/* Adds a trunk with role=db that has learned 10.0.0.5. */
static void put_trunk(unsigned int id, size_t tenant)
{
	json_t *vport = vport_json(id, NULL, "db");

	json_object_set_new(vport, "vlans", json_pack("[i]", 10));
	give(vport, "networks", json_sprintf("10=%s", names[tenant]));
	give(vport, "learned", json_string("10.0.0.5"));
	put(&remote, vport);
}

static void test_trunks(void)
{
	TEST("a trunk that loses an address in one space meets denials in its others")
	{
		json_t *keeper = vport_json(3, names[1], "web");

		begin();
		put_trunk(1, 1);
		put_trunk(2, 2);
		start_over();
		CHECK(is_denied(0) && !is_denied(3));
		CHECK(is_denied(1) && is_denied(2));
		give(keeper, "ips", json_string("10.0.0.5"));
		put(&remote, keeper);
		CHECK(resolve());
		CHECK(!is_denied(1) && is_denied(2));
	}
	TEST("a trunk that loses a prefix in one space meets denials in its others")
	{
		json_t *trunk = vport_json(1, names[1], "db"),
		       *conflicting = vport_json(2, NULL, "web");

		begin();
		json_object_set_new(trunk, "vlans", json_pack("[i]", 10));
		give(trunk, "networks", json_sprintf("10=%s", names[2]));
		give(trunk, "ips", json_string("10.0.0.4/30"));
		put(&remote, trunk);
		start_over();
		CHECK(is_denied(1) && is_denied(2) && !is_denied(3));
		give(conflicting, "networks", json_string(names[1]));
		give(conflicting, "ips", json_string("10.0.0.5"));
		put(&remote, conflicting);
		start_over();
		CHECK(!is_denied(1) && is_denied(2) && !is_denied(3));
	}
}

static void test_claims(void)
{
	_cleanup_policy_ struct policy *reserving =
		must_parse("group dfw-reserved { tag role=root }");

	TEST("an address is in conflict only within its space, and a local network is a host's own")
	{
		CHECK(loss_beside("acme", vport_json(2, "beta", "db"), NULL) == LOSS_NONE);
		CHECK(loss_beside("acme", vport_json(2, NULL, "db"), NULL) == LOSS_NONE);
		CHECK(loss_beside("local/nat", vport_json(2, "local/nat", "db"), NULL) ==
		      LOSS_NONE);
		CHECK(loss_beside("acme/a", vport_json(2, "acme/b", "db"), NULL) == LOSS_AMBIGUOUS);
		CHECK(loss_beside("default/dmz", vport_json(2, NULL, "db"), NULL) ==
		      LOSS_AMBIGUOUS);
	}
	TEST("two vports may have an address only if both mark it as shared")
	{
		CHECK(!is_in_conflict("shared_ips", "shared_ips"));
		CHECK(is_in_conflict("ips", "shared_ips") && is_in_conflict("shared_ips", "ips"));
	}
	TEST("a grant does not follow a vport into another network")
	{
		CHECK(loss_beside("x", granted("acme", "acme"), reserving) == LOSS_NONE);
		CHECK(loss_beside("x", granted(NULL, NULL), reserving) == LOSS_NONE);
		CHECK(loss_beside("x", granted("acme", "beta"), reserving) == LOSS_RESERVED);
		CHECK(loss_beside("x", granted("acme", NULL), reserving) == LOSS_RESERVED);
		CHECK(loss_beside("x", granted(NULL, "acme"), reserving) == LOSS_RESERVED);
	}
	TEST("a vport that enters a space has fresh claims there")
	{
		CHECK(!is_fresh_after("acme/a", "acme/b"));
		CHECK(is_fresh_after("acme", "beta") && is_fresh_after("acme", NULL));
	}
}

/* Makes the vport a host's own. */
static json_t *of_host(json_t *vport)
{
	json_object_set_new(vport, "type", json_string(TYPE_HOST));
	json_object_set_new(json_object_get(vport, "tags"), POLICY_HOST,
			    json_string(POLICY_HOST_MEMBER));
	return vport;
}

static json_t *duplicate_claim_vport(void)
{
	json_t *vport = vport_json(2, NULL, "db");

	json_object_set_new(vport, "duplicate_claim", json_true());
	return vport;
}

/* Whether a policy that denies all passes a packet between 10.0.0.1, the address of the vport, and
 * the peer. `management` is 10.0.0.0/29, and another vport has 10.0.0.9. Frees the vport. */
static bool managed_passes(json_t *json, enum dfw_direction direction, uint32_t peer)
{
	_cleanup_json_ json_t *management = json_pack("[s]", "10.0.0.0/29"), *own = json;
	_cleanup_policy_ struct policy *denying = must_parse("default drop");
	const struct policy_packet packet = {.local = address_of(2),
					     .remote = address_of(2 * peer),
					     .local_is_own = true,
					     .protocol = IPPROTO_TCP,
					     .destination_port = 22};
	const struct dfw_addr other = address_of(2 * 9);
	struct policy_vport vports[2] = {
		[1] = {.name = "other", .addresses = &other, .nr_addresses = 1}};
	_cleanup_free_ struct policy_member *added = NULL;
	_cleanup_spec_ struct vport_spec *spec = NULL;
	const struct compiled_ruleset *rules;
	struct policy_errors errors;
	struct compiled *tables;
	size_t nr;
	bool passes;

	give(own, "ips", json_string("10.0.0.1"));
	added = policy_members(&(struct group_members){}, management, denying, &nr);
	if (!added || spec_from_json(own, &spec) < 0)
		exit(EXIT_FAILURE);
	vports[0] = vport_of_spec(spec);
	if (policy_compile_with(denying, vports, 2, added, nr, &tables, &errors) < 0)
		exit(EXIT_FAILURE);
	rules = &tables->rulesets[tables->vports[0].ruleset[direction]];
	passes = rules->rules[compiled_lookup(tables, rules, &packet)].action == DFW_ACTION_ALLOW;
	compiled_free(tables);
	return passes;
}

static void test_own_host(void)
{
	TEST("a host within the prefix of `management` reaches vports, and the policy decides more")
	{
		CHECK(managed_passes(of_host(vport_json(1, NULL, "none")), DFW_IN, 2));
		CHECK(!managed_passes(of_host(vport_json(1, NULL, "none")), DFW_IN, 9));
		CHECK(managed_passes(of_host(vport_json(1, NULL, "none")), DFW_OUT, 9));
		CHECK(!managed_passes(of_host(vport_json(1, NULL, "none")), DFW_OUT, 20));
		CHECK(managed_passes(vport_json(1, NULL, "none"), DFW_OUT, 20));
	}
	TEST("a host's vport that is a duplicate loses the address, and is not put in quarantine")
	{
		CHECK(loss_beside(NULL, duplicate_claim_vport(), NULL) == LOSS_DUPLICATE);
		CHECK(loss_beside(NULL, of_host(duplicate_claim_vport()), NULL) == LOSS_ADDRESS);
	}
}

/* Whether the member selects a vport of these networks: in a compile, and for the single vport. */
static bool selects(const char *member, const char *network, const char *tagged)
{
	_cleanup_json_ json_t *json = vport_json(1, network, "none");
	_cleanup_free_ char *text = NULL, *again = NULL;
	_cleanup_policy_ struct policy *first = NULL, *read = NULL;
	_cleanup_spec_ struct vport_spec *spec = NULL;
	struct compiled *tables = NULL;
	struct policy_errors errors;
	struct policy_vport vport;
	bool applies;

	json_object_set_new(json, "vlans", json_pack("[i]", 10));
	give(json, "networks", json_string(tagged));
	if (asprintf(&text,
		     "group network { %s }\ntier t applied-to network { r: allow in from network "
		     "dscp 0 }",
		     member) < 0 ||
	    !(first = must_parse(text)) ||
	    (network ? policy_to_text : policy_to_json)(first, &again) < 0 ||
	    !(read = must_parse(again)) || spec_from_json(json, &spec) < 0)
		exit(EXIT_FAILURE);
	vport = vport_of_spec(spec);
	if (policy_compile(read, &vport, 1, &tables, &errors) < 0)
		exit(EXIT_FAILURE);
	applies = tables->rulesets[tables->vports[0].ruleset[DFW_IN]].header.nr_rules;
	compiled_free(tables);
	CHECK(applies == policy_group_holds(read, policy_group(read, "network"),
					    &(struct group_query){.vport = &vport}));
	return applies;
}

static void test_selector(void)
{
	TEST("`network` selects a network or a whole space, and stays a valid name")
	{
		CHECK(selects("network acme", "acme", NULL) &&
		      selects("network acme", "acme/a", NULL));
		CHECK(!selects("network acme", "acme2", NULL) &&
		      !selects("network acme", NULL, NULL));
		CHECK(selects("network acme/a", "acme/a", NULL) &&
		      !selects("network \"acme/a\"", "acme", NULL));
		CHECK(selects("network default", NULL, NULL) &&
		      !selects("network default", "x", NULL));
		CHECK(selects("network b", NULL, "10=b") &&
		      selects("network default", NULL, "10=b"));
		CHECK(!selects("network acme, not network acme/a", "acme/a", NULL));
	}
}

int main(void)
{
	policy = must_parse(POLICY);
	for (size_t i = 0; i < TENANTS; i++)
		locals[i] = local_vport(i, names[i]);
	TEST("each tenant gets the verdicts that it would get alone")
	{
		follow_twin(false);
	}
	TEST("with trunks, changes in place lead to the tables that a compile gives")
	{
		follow_twin(true);
	}
	TEST("a change takes the same work beside 10 and 1,000 networks with its addresses")
	{
		CHECK(work_among(10) == work_among(1000));
	}
	test_claims();
	test_trunks();
	test_own_host();
	test_selector();
	compiled_free(compiled);
	effective_vports_free(&effective_vports);
	remote_vports_free(&remote);
	for (size_t i = 0; i < TENANTS; i++)
		spec_free(locals[i]);
	policy_free(policy);
	return check_done();
}
