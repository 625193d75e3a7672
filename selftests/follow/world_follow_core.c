// SPDX-License-Identifier: GPL-2.0
/*
 * The followers' core beside a real dfwd, with this test as its reader. Random objects with vports,
 * tiers and members come, change, break and go, while an operator interferes. The verdicts, the
 * warnings and the sharing of dfw's limits must be those of a plain twin.
 */
#include "server/access/scope.h"
#include "libdfw/control/request.h"
#include "libdfw/model/policy/group_members.h"
#include "selftests/support/dfwd_ctl.h"
#include "follow/core/loop.h"
#include "follow/proxmox/pve.h"
#include "policy/compile/shares.h"
#include "selftests/support/world/world.h"

#define FIRST_PEER     10
#define PEERS	       3
#define PORT	       7000
#define OPERATORS_PORT 7001 /* the operator's own rule denies it */

#define text(...) arena_printf(&arena, __VA_ARGS__)

static struct arena arena;
static struct follow follow = FOLLOW_INIT;
static int read_result;

static int read_nothing(struct follow *reading UNUSED, void *state UNUSED)
{
	return read_result;
}

static const struct follow_reader reader = {
	.name = "twin", .knows_devices = true, .read = read_nothing};

/* Object N has the vport of tapN, and allows the members of its group to call it. */
static struct twin {
	enum { ABSENT, VALID, INVALID, UNREADABLE } state;
	unsigned int group;   /* its name changes with this */
	unsigned int members; /* a bit for each peer */
	bool last;	      /* its tier stands behind the operator's */
	bool tagged;	      /* its vport has the tag that its rule needs */
	unsigned int nr_warnings;
} twins[TAPS + 1];

/* Parses JSON with ' for ". */
static json_t *parse(char *quoted)
{
	for (char *at = quoted; (at = strchr(at, '\''));)
		*at = '"';
	return arena_take_json(&arena, must(json_loads(quoted, 0, NULL)));
}

/* The rules of all objects have the same name, and share two tiers. */
static json_t *policy_with(const char *groups, bool last, const char *rule)
{
	return parse(text("{'groups': [%s], 'tiers': [{'name': '%s', 'order': %d, 'rules': "
			  "[{'name': 'r', 'direction': 'in', %s}]}]}",
			  groups, last ? "late" : "early", last ? FOLLOW_LAST : 0, rule));
}

static void put_object(int n)
{
	const struct twin *twin = &twins[n];
	const char *name = text("vm%d", n), *group = text("g%d-%u", n, twin->group);
	const char *rule = text("'action': '%s', 'from': [{'group': '%s'}], 'applied_to': [{'tag': "
				"{'key': 'vm%d'}}]",
				twin->state == INVALID ? "odd" : "allow", group, n);
	struct follow_object object = {
		.policy =
			policy_with(text("{'name': '%s', 'members': []}", group), twin->last, rule),
		.fallback = policy_with(
			"", false, text("'action': 'drop', 'to': [{'address': '10.77.0.%d'}]", n)),
	};
	struct followed_addresses_entry *members = list_push(&arena, &object.members);
	struct string_map tags = {};

	members->key = group;
	for (int peer = 0; peer < PEERS; peer++)
		if (twin->members & 1U << peer)
			strings_add(&arena, &members->value, text("10.77.0.%d", FIRST_PEER + peer));
	for (unsigned int i = 0; i < twin->nr_warnings; i++)
		strings_add(&arena, &object.warnings, "it is odd");
	tags_add(&arena, &tags, twin->tagged ? name : POLICY_QUARANTINE, "yes");
	*list_push(&arena, &object.vports) = (struct wanted_vport){
		.id = name,
		.name = name,
		.place = GUEST_RUNS_HERE,
		.settings = {.dev = text("tap%d", n),
			     .macs = strings_of(&arena, text("02:00:00:00:77:0%d", n)),
			     .ips = strings_of(&arena, text("10.77.0.%d", n)),
			     .tags = &tags},
	};
	if (!host->taps[n])
		host->taps[n] = kernel_add_device(text("tap%d", n));
	follow_put(&follow, name, &object);
	if (twin->state == UNREADABLE)
		follow_put(&follow, name, NULL);
}

static void remove_object(int n)
{
	if (host->taps[n])
		kernel_remove_device(host->taps[n]);
	host->taps[n] = 0;
	twins[n].state = ABSENT;
	follow_remove(&follow, text("vm%d", n));
}

/* The follower finds these changes at its next full check. */
static void interfere(int n)
{
	switch (world_below(4)) {
	case 0:
		dfwctl(text("group add g%d-%u 10.77.0.%d", n, twins[n].group, FIRST_PEER));
		break;
	case 1:
		dfwctl(text("group del g%d-%u 10.77.0.%d", n, twins[n].group, FIRST_PEER));
		break;
	case 2:
		dfwctl(text("vport del vm%d", n));
		break;
	default:
		dfwd_end(SIGKILL);
		CHECK(follow_round(&follow) < 0 && follow_vport_unready(&follow, "vm1"));
		CHECK(dfwd_start());
	}
	poll(NULL, 0, 10000);
}

static void change_object(int n)
{
	struct twin *twin = &twins[n];

	twin->state = VALID;
	switch (world_below(10)) {
	case 0:
		return remove_object(n);
	case 1:
		twin->state = INVALID;
		break;
	case 2:
		twin->state = UNREADABLE;
		break;
	case 3:
		twin->group = world_below(3);
		break;
	case 4:
		twin->last = !twin->last;
		break;
	case 5:
	case 6:
		twin->tagged = world_below(4);
		twin->nr_warnings = world_below(14);
		break;
	default:
		twin->members = world_below(1 << PEERS);
	}
	put_object(n);
}

static void check_object(int n)
{
	const struct object_warning_list warnings = follow_warnings(&follow, &arena);
	const struct twin *twin = &twins[n];
	const char *name = text("vm%d", n);
	const bool is_ready = twin->state == VALID || twin->state == INVALID;
	unsigned int nr = 0;

	list_for_each (warning, &warnings)
		nr += streq(warning->object, name);
	CHECK(!follow_vport_unready(&follow, name) == is_ready);
	if (twin->state == ABSENT) {
		CHECK(nr == 0 && access(text("/sys/fs/bpf/dfw/t/vports/%s", name), F_OK) < 0);
		return;
	}
	/* Ten warnings are shown, and then a note. A vport in quarantine has one of its own. */
	CHECK(nr == MIN(twin->nr_warnings + (twin->state != VALID), 11) + !is_ready);
	for (int peer = 0; peer < PEERS; peer++) {
		const bool allowed =
			twin->state == VALID && twin->tagged && twin->members & 1U << peer;

		CHECK(reaches(FIRST_PEER + peer, n, PORT) == allowed);
		CHECK(reaches(FIRST_PEER + peer, n, OPERATORS_PORT) == (allowed && !twin->last));
	}
}

static bool follows(void)
{
	int r;

	poll(NULL, 0, 200);
	r = follow_round(&follow);
	if (r < 0)
		printf("# %s\n", failure_text(r));
	return r == 0;
}

static void test_histories(void)
{
	TEST("one round makes verdicts, vports and warnings those of the twin")
	{
		for (int n = 1; n <= TAPS; n++)
			twins[n] = (struct twin){.tagged = true, .members = 1};
		for (int step = 0; step < (check_quickly() ? 30 : 150) && check_state.ok; step++) {
			(world_below(8) ? change_object : interfere)(1 + (int)world_below(TAPS));
			CHECK(follows());
			for (int n = 1; n <= TAPS; n++)
				check_object(n);
		}
	}
	TEST("members need no new policy, and a new group is filled before its rule")
	{
		int64_t serial;

		twins[1] = (struct twin){.state = VALID, .tagged = true, .members = 1};
		put_object(1);
		CHECK(follows());
		serial = follow.round.policy_serial;
		twins[1].members = 6;
		put_object(1);
		CHECK(follow_vport_unready(&follow, "vm1"));
		CHECK(follows() && follow.round.policy_serial == serial);
		twins[1].group = 7;
		put_object(1);
		CHECK(follows() && follow.round.policy_serial == serial + 2);
	}
	TEST("nothing changes while the platform is away")
	{
		twins[1].members = 1;
		put_object(1);
		read_result = -EINPROGRESS;
		CHECK(follow_round(&follow) == -EINPROGRESS);
		read_result = -ENOENT;
		CHECK(follow_round(&follow) == -EIO && follow.round.behind_since);
		CHECK(!reaches(FIRST_PEER, 1, PORT));
		read_result = 0;
		CHECK(follows() && !follow.round.behind_since && reaches(FIRST_PEER, 1, PORT));
	}
	TEST("a lag counts from the first round that has failed")
	{
		int64_t since;

		read_result = -ENOENT;
		CHECK(follow_round(&follow) == -EIO);
		since = follow.round.behind_since;
		poll(NULL, 0, 1100);
		CHECK(follow_round(&follow) == -EIO && follow.round.behind_since == since);
		read_result = 0;
		CHECK(since && follows());
	}
	TEST("if dfwd refuses the policy, a large object is denied, and a small one is not blamed")
	{
		/* The operator's policy has a group of this name, too. */
		const char *ranges = "{'address': '::1'}";
		struct follow_object object = {.fallback = parse(text("{}"))};

		object.policy =
			parse(text("{'groups': [{'name': 'taken', 'members': [%s]}]}", ranges));
		follow_put(&follow, "clash", &object);
		CHECK(follow_round(&follow) < 0 && !*dict_get(&follow.objects, "clash")->denial);
		for (int i = 1; i < 12; i++)
			ranges = text("%s, {'address': '%d::1-%d:ffff::'}", ranges, i, i);
		object.policy =
			parse(text("{'groups': [{'name': 'taken', 'members': [%s]}]}", ranges));
		follow_put(&follow, "clash", &object);
		CHECK(follows() && strstr(dict_get(&follow.objects, "clash")->denial, "largest"));
		check_object(1);
	}
}

/* ---- The budget ------------------------------------------------------------------------------ */

#define APPLICANTS 40

/* Policies of such sizes would take minutes to parse, so these objects have only their costs. */
static void share_one_budget(enum quota_resource resource, int64_t limit)
{
	_cleanup_(follow_free) struct follow sharing = FOLLOW_INIT;
	const int64_t share = (int64_t)quota_object_share().of[resource];
	const int64_t budget = limit / 4 * 3, unit = share / 50, shared = 8 * unit * world_below(3);
	struct policy_fragment policies[APPLICANTS] = {}, fallback = {};
	struct tracked_object objects[APPLICANTS] = {};
	int64_t costs[APPLICANTS], left = budget - APPLICANTS * unit, unpaid = shared;

	sharing.reader = &reader;
	fallback.tiers_cost.of[resource] = unit;
	for (int i = APPLICANTS - 1; i >= 0; i--) {
		struct fragment_definition *definition =
			list_push(&arena, &policies[i].definitions);

		definition->key = "shared";
		definition->cost.of[resource] = shared;
		costs[i] = unit * (1 + world_below(world_below(2) ? 60 : 6));
		policies[i].tiers_cost.of[resource] = costs[i];
		objects[i] = (struct tracked_object){.policy = &policies[i], .fallback = &fallback};
		dict_put(&sharing.objects, text("%02d", i), &objects[i]);
	}
	follow_share_limits(&sharing);
	/* The twin admits by size, and then by name. An admitted object needs no fallback. */
	for (int64_t cost = unit; cost <= 60 * unit; cost += unit) {
		for (int i = 0; i < APPLICANTS; i++) {
			const bool fits = cost + shared <= share && cost + unpaid <= left + unit;

			if (costs[i] != cost)
				continue;
			CHECK(fits == !*objects[i].denial);
			if (fits) {
				left -= cost + unpaid - unit;
				unpaid = 0;
			}
		}
	}
}

/* Whether an object is denied beside many smaller ones of this tenant, which fill the pool. */
static bool is_crowded_out(const char *tenant)
{
	_cleanup_(follow_free) struct follow sharing = FOLLOW_INIT;
	const struct policy_fragment small = {.tiers_cost.of[QUOTA_RULES] = 2000}, fallback = {};
	const struct policy_fragment large = {.tiers_cost.of[QUOTA_RULES] = 8000};
	struct tracked_object crowd[APPLICANTS], quiet = {.policy = &large, .fallback = &fallback};

	sharing.reader = &reader;
	dict_put(&sharing.objects, "quiet", &quiet);
	for (int i = 0; i < APPLICANTS; i++) {
		crowd[i] = (struct tracked_object){
			.given.tenant = tenant, .policy = &small, .fallback = &fallback};
		dict_put(&sharing.objects, text("%02d", i), &crowd[i]);
	}
	follow_share_limits(&sharing);
	return has_text(quiet.denial);
}

static void test_budget(void)
{
	TEST("the many small objects of one tenant displace no other tenant's object")
	{
		CHECK(!is_crowded_out("pool acme") && is_crowded_out(NULL));
	}
	TEST("the limits are shared as the twin shares them")
	{
		for (int i = 0; i < 60 && check_state.ok; i++) {
			share_one_budget(QUOTA_TEXT_BYTES, POLICY_MAX_BYTES);
			share_one_budget(QUOTA_RULES, DFW_MAX_RULES);
			share_one_budget(QUOTA_RANGE_PREFIXES, MODEL_MAX_RANGE_PREFIXES);
		}
	}
	TEST("a change of the fallback alone is taken")
	{
		_cleanup_(follow_free) struct follow changing = FOLLOW_INIT;
		struct follow_object given = {.policy = policy_with("", false, "'action': 'allow'"),
					      .fallback = parse(text("{}"))};
		const struct tracked_object *object;

		changing.reader = &reader;
		follow_put(&changing, "one", &given);
		given.fallback = policy_with("", false, "'action': 'drop'");
		changing.tiers.stale = false;
		follow_put(&changing, "one", &given);
		object = dict_get(&changing.objects, "one");
		CHECK(changing.tiers.stale && object->fallback->tiers.nr == 1);
	}
	TEST("an object pays for its rules, its ranges and the members of its groups")
	{
		_cleanup_(follow_free) struct follow sharing = FOLLOW_INIT;
		const struct follow_object given = {
			.policy = policy_with(
				"{'name': 'g', 'members': []}", false,
				"'action': 'drop', 'to': [{'address': '10.0.0.1-10.0.0.6'}]"),
			.fallback = parse(text("{}")),
		};
		struct string_list members = {.nr = quota_object_share().of[QUOTA_MEMBERS]};
		struct tracked_object *object;

		sharing.reader = &reader;
		follow_put(&sharing, "one", &given);
		object = dict_get(&sharing.objects, "one");
		CHECK(object->policy->tiers_cost.of[QUOTA_RULES] == 1);
		CHECK(object->policy->tiers_cost.of[QUOTA_RANGE_PREFIXES] == 4);
		CHECK(object->policy->tiers_cost.of[QUOTA_ENTRIES] == 4);
		CHECK(object->policy->tiers_cost.of[QUOTA_TABLE_BYTES] > 0);
		dict_put(&object->members, "g", &members);
		follow_share_limits(&sharing);
		CHECK(!*object->denial && !follow_members_are_scarce(&sharing));
		members.nr += 10;
		CHECK(follow_members_are_scarce(&sharing));
		follow_share_limits(&sharing);
		members.nr = 0;
		CHECK(strstr(object->denial, "members") && follow_members_are_scarce(&sharing));
	}
}

/* ---- A node of Proxmox VE, with addresses that the world cannot give it ---------------------- */

static bool policy_has(const struct follow_object *object, const char *words)
{
	_cleanup_free_ char *dump = json_dumps(object->policy, JSON_COMPACT);

	return dump && has_words(dump, words);
}

static void check_random_node(void)
{
	const bool in_cluster = world_below(2), routes = world_below(2), tagged = world_below(2);
	const bool enabled = world_below(4), is_own = world_below(2);
	struct pve_address addresses[] = {{"vmbr0", "198.18.0.1", 24, false, false, false, 0},
					  {"vmbr0", "fd00::1", 64, false, false, false, 0},
					  {"vmbr0.7", "198.19.0.1", 16, false, routes, routes, 0}};
	const struct pve_cluster cluster = {
		.node = "a",
		.rules = text("[OPTIONS]\nenable: %d\n", enabled),
		.filters_node = world_below(4),
		.sdn = pve_sdn(&arena, "", "", "", NULL, &(struct pve_address_list){}),
		.members = pve_read_members(
			&arena,
			in_cluster ? "{\"nodelist\": {\"a\": {\"ip\": \"198.19.0.1\"}}}" : ""),
		.corosync = "",
		.addresses = {.items = addresses, .nr = ARRAY_SIZE(addresses)},
		.nftables = world_below(2),
		.inspector = "snort",
	};
	const struct pve_guest guest = {
		.id = "100",
		.node = "a",
		.configuration = text(
			"net0: virtio=02:00:00:00:00:01,bridge=vmbr0,firewall=1%s\nnet1: e1000\n",
			tagged ? ",tag=7" : ""),
		.rules = "[OPTIONS]\nenable: 1\nips: 1\n[RULES]\nIN REJECT -p icmp\nIN REJECT -p "
			 "tcp\n"
			 "OUT ACCEPT -p icmpv6 -icmp-type echo-reply\nOUT DROP\n",
	};
	const char *node = is_own ? "a" : "b";
	const struct follow_object *object =
		pve_node_object(&arena, &cluster, node, "[RULES]\nIN DROP -i vmbr0 -p udp\n");

	CHECK(object->vports.nr == (enabled && is_own && cluster.filters_node ? 2 : 0));
	list_for_each (vport, &object->vports)
		CHECK(streq(vport->settings.type, "host") &&
		      streq(string_or(string_map_get(vport->settings.tags, PVE_DEVICE_TAG),
				      ALL_DEVICES),
			    vport->settings.dev));
	CHECK(policy_has(object, "198.19.0.0/16") == (enabled && in_cluster));
	CHECK(!policy_has(object, "198.18.0.0/24"));
	object = pve_router_object(&arena, &cluster, node,
				   "[OPTIONS]\nnftables: 1\n[RULES]\nFORWARD DROP -p udp\n",
				   "198.18.0.1/24");
	CHECK(object->warnings.nr == (enabled && routes && is_own));
	object = pve_guest_object(&arena, &cluster, &guest);
	if (!CHECK(object->vports.nr == 1))
		return;
	CHECK(streq(string_map_get(object->vports.items->settings.tags, PVE_ROUTER_TAG), "a") ==
	      (cluster.nftables && routes && tagged));
	CHECK(!object->vports.items->fault && streq(object->inspector, "snort") == enabled);
	CHECK(policy_has(object, "\"inspect\":{\"name\":\"snort\",\"fail\":\"open\"}") == enabled);
	CHECK(policy_has(object, "-icmp\",\"action\":\"drop") == enabled &&
	      policy_has(object, "stateless"));
}

static void test_node_addresses(void)
{
	TEST("a node's rules decide its vports, and its addresses its network and routed guests")
	{
		for (int i = 0; i < (check_quickly() ? 16 : 60) && check_state.ok; i++)
			check_random_node();
	}
}

/* Whether dfwd's socket for followers refuses a request before it reaches the operation. */
static bool is_closed_to_followers(const char *operation, const char *arguments)
{
	_cleanup_json_ json_t *reply = NULL;

	calls_as_follower = true;
	CHECK(daemon_request(host->instance, DFWD, operation,
			     json_incref(parse(text("{%s}", arguments))), &reply) == 0);
	calls_as_follower = false;
	return json_is_true(json_object_get(reply, "rejected"));
}

static void test_socket(void)
{
	static const char *const of_vports[] = {"vport-add", "vport-set", "unquarantine",
						"vport-del"};
	static const char *const of_groups[] = {"members-add", "members-compare", "members-del"};

	TEST("the socket for followers has none of root's operations")
	{
		for (size_t i = 0; i < nr_operations; i++) {
			const char *name = operations[i]->name;
			const bool is_needed = word_listed(
				"follower-changes follower-groups follower-parts follower-write "
				"follower-blocks follower-stops followed-guards guards-follow "
				"follower-owner-change "
				"vport-add vport-del vport-list vport-read-back vport-set "
				"unquarantine",
				name);

			CHECK(is_closed_to_followers(name, "'name': 'nothing'") == !is_needed);
		}
	}
	TEST("a follower changes neither the operator's vports nor the operator's groups")
	{
		CHECK(does("vport add own --mac 02:00:00:00:77:01 --ip 10.77.0.1"));
		CHECK(does("vport add pod --mac 02:00:00:00:77:02 --ip 10.77.0.2 --tag "
			   "dfw-follow=twin"));
		for (size_t i = 0; i < ARRAY_SIZE(of_vports); i++) {
			CHECK(is_closed_to_followers(of_vports[i], "'name': 'own'"));
			CHECK(!is_closed_to_followers(of_vports[i], "'name': 'pod'"));
		}
		CHECK(does("vport add pod --mac 02:00:00:00:77:02 --tag dfw-follow=twin"));
		CHECK(does("quarantine pod"));
		CHECK(is_closed_to_followers("unquarantine", "'name': 'pod'"));
		CHECK(does("unquarantine pod") && does("vport del pod"));
		CHECK(does("vport del own"));
		for (size_t i = 0; i < ARRAY_SIZE(of_groups); i++) {
			CHECK(is_closed_to_followers(of_groups[i], "'name': 'taken'"));
			CHECK(is_closed_to_followers(of_groups[i], "'name': '" POLICY_BLOCKED "'"));
		}
	}
}

int main(void)
{
	host_begin();
	if (!dfwd_start() || !enforces("default in drop\ngroup taken { }\ninclude "
				       "\"/dfw-follow/twin\"\ntier own {\nno: drop in "
				       "service tcp 7001\n}\n"))
		host_fail("no dfwd");
	world_is_sleepy = true;
	log_set_level(LOG_CRIT);
	follow.instance = host->instance;
	follow.reader = &reader;
	test_socket();
	test_histories();
	test_budget();
	test_node_addresses();
	follow_free(&follow);
	return host_end();
}
