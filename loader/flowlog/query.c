// SPDX-License-Identifier: GPL-2.0
/* Answers a query of the flow log: selects the stored aggregates, names their ends by today's
 * vports, tags and groups, and sums them into the rows of this host's report.
 *
 * An aggregate is the sum of the flows with the same vport, peer, service, rule and verdict. Its
 * sample is the first packet of one of them, which a dry run replays to test a new policy. */
#include <netinet/in.h>

#include "ops/flows/filter.h"
#include "libdfw/model/policy/bundle.h"
#include "libdfw/model/policy/policy_members.h"
#include "libdfw/model/vports/guest_identity.h"
#include "libdfw/model/vports/tag_label.h"
#include "libdfw/model/vports/vm_selector.h"
#include "ops/rpc/instance.h"
#include "libdfw/pins/drop_log.h"
#include "libdfw/pins/view.h"
#include "libdfw/store/followed.h"
#include "common/base/json.h"
#include "policy/followed.h"
#include "policy/language/model.h"
#include "policy/language/services.h"
#include "libdfw/model/vports/machines.h"
#include "loader/flowlog/query.h"
#include "loader/flowlog/sieve.h"

#define MAX_MEMBERS	1024 /* a group with more added members is not used to name peers */
#define MAX_LINES	200000
#define MAX_RULES	4	  /* the most rules that one row of the answer lists */
#define MAX_ANSWER	(6 << 20) /* bytes; hosts exchange at most 8 MiB */
#define TFTP_PORT	69
#define MAX_KEYS	64
#define MAX_NAME_GROUPS 16

constexpr size_t PAGE_BYTES = 5 << 20;
constexpr size_t LONG_ROW_BYTES = 4096;

/* ---- The cluster ----------------------------------------------------------------------------- */

struct copying {
	struct cluster_copy *copy;
	struct arena *arena;
};

static void index_copy(struct logged_vport *vport, void *data)
{
	const struct copying *to = data;
	struct logged_vport *first;

	if (hash_table_add_name(to->arena, &to->copy->by_name, vport->vport.name, vport) == vport)
		*list_push(to->arena, &to->copy->vports) = &vport->vport;
	first = hash_table_add_name(to->arena, &to->copy->by_mac, vport->mac, vport);
	/* `id` is otherwise unused in these copies of vports. Set it as a flag if the MAC is
	 * missing or belongs to several vports, and so cannot identify one. */
	first->id |= !vport->mac[0] || strcmp(first->vport.name, vport->vport.name) != 0;
}

/* The log has the addresses of machines outside. A query names them by the present records, so
 * that a new record also explains earlier traffic. */
static void copy_machines(struct cluster_copy *copy, struct arena *arena,
			  const struct machine_set *set)
{
	list_for_each (machine, &set->vports)
		*list_push(arena, &copy->machines) = machine_vport_copy(arena, &(*machine)->vport);
	list_for_each (machine, &copy->machines)
		for (size_t i = 0; i < machine->nr_addresses; i++) {
			const struct space_address key = {machine->addresses[i],
							  vport_space(machine, 0)};

			hash_table_add(arena, &copy->machines_by_address,
				       arena_copy(arena, &key, sizeof(key)), sizeof(key), machine);
		}
}

static const json_t *copy_inventory(struct arena *arena, const struct realised *realised)
{
	const struct vports *vports = realised->vports;
	const struct vport_spec **specs = arena_new(arena, const struct vport_spec *, vports->nr);

	for (size_t i = 0; i < vports->nr; i++)
		specs[i] = vports->list[i]->spec;
	return arena_take_json(
		arena,
		json_pack("{s:s, s:o*}", "vports",
			  inventory_pack(arena, specs, vports->nr, &realised->remote), "management",
			  json_deep_copy(realised->instance->config.management)));
}

[[nodiscard]] static int open_state_db(const struct cluster_copy *copy, struct db **db)
{
	static thread_local struct db_format format;
	char path[PATH_MAX];

	format = state_db_format;
	format.bulk = true; /* this thread must not log */
	return db_open_readonly(state_path(copy->instance, STATE_DB_FILE, path), &format, db);
}

void cluster_copy_take(struct cluster_copy *copy, struct arena *arena,
		       const struct realised *realised, bool with_inventory)
{
	if (with_inventory)
		copy->inventory = copy_inventory(arena, realised);
	copy->instance = realised->instance->name;
	copy->generation = realised->revision.generation;
	copy_each_vport(arena, realised, index_copy, &(struct copying){copy, arena});
	copy_machines(copy, arena, realised->remote.machines);
	for (size_t i = 0; i < realised->members.nr_groups; i++) {
		const struct member_group *group = &realised->members.groups[i];
		const char *name = arena_strdup(arena, group->name);

		if (group->list.nr > MAX_MEMBERS)
			continue;
		packed_for_each (member, &group->list)
			*list_push(arena, &copy->members) = (struct copied_member){
				name, {.address = member->address, .prefix_bits = member->bits}};
	}
}

/* ---- Ends ------------------------------------------------------------------------------------ */

/* The source or destination of a row. Labels are interned, so they are compared by pointer. */
struct end_label {
	struct traffic_end end;
	bool chosen; /* it is listed in the query's argument "ends" */
};

enum asked_as : uint8_t { ASKED_VPORT, ASKED_ADDR, ASKED_FROM, ASKED_TO, NR_ASKED_ENDS };

/* A stored vport, by its present name and tags if it still exists. */
struct known_vport {
	const char *name;
	struct end_label *label;
	const struct logged_vport *now; /* NULL: it was deleted */
	bool chosen, tagged;
	bool is_asked[NR_ASKED_ENDS];
	bool recreated; /* it was deleted, and another one has got its MAC */
};

/* A row of the answer. */
struct answer_line {
	struct line_key {
		const struct end_label *vport, *peer;
		const char *network, *name, *dst;
		int64_t period;	  /* its start, if the query has step_s */
		int64_t receiver; /* keeps the copies of a multicast packet from being added up */
		/* for replaying the traffic in a dry run, like `name` and `vlan` */
		struct dfw_addr remote;
		int32_t port;
		uint16_t vlan;
		uint8_t direction, protocol, verdict, start;
		bool answered, multicast, foreign;
		uint8_t zero[3];
	} key;
	const char *rules[MAX_RULES];
	bool recreated; /* it includes a deleted vport whose MAC was reused */
	int64_t first, last, flows, bytes;
	struct aggregate_sample sample;
	uint32_t place; /* decides its page */
};

/* The use of a tag's key in the cluster. */
struct tag_use {
	const char *key;
	size_t vports;
	struct hash_table values;
};

/* An argument of the query that selects an end. */
struct asked_end {
	const char *text; /* a prefix, a vport's name, or else a selector; NULL: any end */
	struct vm_selector selector;
	bool is_prefix;
	struct dfw_addr address;
	uint32_t bits;
};

struct answering {
	struct flow_db *database;
	struct cluster_copy *cluster;
	const struct flow_log_arguments *query;
	const struct flow_log_request *request;
	uint32_t first_place, last_place; /* only the lines between these are kept */
	const bool *abandoned;
	struct arena arena;
	const char *by; /* how vports are grouped: "vport", "group" or "tag:KEY,.." */
	bool replays;	/* a dry run asks for sample packets */
	int protocol;	/* the IP protocol to select; negative: any */
	struct asked_end asked[NR_ASKED_ENDS];
	struct vm_selector tag;
	struct hash_table chosen, texts, labels, vports, outsiders, lines;
	struct known_vport *machines; /* for each of cluster->machines */
	LIST_OF(struct policy_member) members;
	LIST_OF(struct answer_line *) list;
	LIST_OF(struct tag_use *) keys;
	int64_t more;
	uint32_t gone; /* the lines of deleted vports that a replay has skipped */
	size_t nr_written;
	const struct loss *unstored;
	struct loss gaps[NR_LOSSES][MAX_GAPS];
};

static bool is_abandoned(const struct answering *a)
{
	return __atomic_load_n(a->abandoned, __ATOMIC_RELAXED);
}

/* Interns a string: equal strings give the same pointer. */
static const char *one_text(struct answering *a, const char *text)
{
	char *copy = hash_table_find_name(&a->texts, text);

	if (copy)
		return copy;
	copy = arena_strdup(&a->arena, text);
	return hash_table_add_name(&a->arena, &a->texts, copy, copy);
}

static struct end_label *label_of(struct answering *a, enum traffic_end_kind kind, const char *name,
				  bool inside, bool gone)
{
	const char *key = arena_printf(&a->arena, "%d %d%d %s", kind, inside, gone, name);
	struct end_label *label = hash_table_find_name(&a->labels, key);

	if (label)
		return label;
	label = arena_new(&a->arena, struct end_label, 1);
	label->end = (struct traffic_end){
		.kind = kind, .name = one_text(a, name), .inside = inside, .gone = gone};
	label->chosen = hash_table_find_name(&a->chosen, name);
	return hash_table_add_name(&a->arena, &a->labels, key, label);
}

/* Returns the name of the policy's first group that contains the vport or address in `query`, or
 * NULL. With `among`, only the groups of these names count. */
static const char *first_group(const struct answering *a, const struct group_query *query,
			       const struct hash_table *among)
{
	const struct policy *policy = a->cluster->policy;
	_cleanup_free_ bool *holds = policy ? policy_groups_of(policy, query) : NULL;
	/* Such names go into suggested rules, which cannot use a follower's groups. */
	const bool needs_own = !query->vport && a->query->outside == OUTSIDE_BY_NAME;

	for (size_t i = 0; holds && policy_nth_group(policy, i); i++) {
		const struct group *group = policy_nth_group(policy, i);

		if (needs_own && file_is_followed(group->place.file))
			continue;
		/* `internet` would hide the addresses of all public peers. */
		if (!holds[i] || group_is_internet(group))
			continue;
		if (!among || hash_table_find_name(among, group_name(group)))
			return group_name(group);
	}
	return NULL;
}

/* Rates a tag key for grouping vports. It is of little use if all values are equal, or all
 * differ. */
static size_t usefulness(const struct tag_use *use)
{
	if (tag_names_application(use->key))
		return SIZE_MAX / 2 + use->vports;
	if (strcmp(use->key, "role") == 0)
		return 8 * use->vports;
	if (use->values.nr < 2)
		return 0;
	if (use->values.nr < use->vports)
		return 4 * use->vports;
	return use->vports;
}

static int compare_tag_uses(const void *a, const void *b)
{
	const struct tag_use *x = *(void *const *)a, *y = *(void *const *)b;

	if (usefulness(x) != usefulness(y))
		return COMPARE(usefulness(y), usefulness(x));
	return strcmp(x->key, y->key);
}

/* Lists the tag keys, those most useful for grouping first. Every host computes the same order. */
static void list_tag_keys(struct answering *a)
{
	struct hash_table uses = {};

	for (size_t i = 0; i < a->cluster->vports.nr; i++)
		for (size_t k = 0; k < a->cluster->vports.items[i]->nr_tags; k++) {
			const struct policy_tag *tag = &a->cluster->vports.items[i]->tags[k];
			struct tag_use *use = hash_table_find_name(&uses, tag->key);

			if (strncmp(tag->key, "dfw-", 4) == 0)
				continue;
			if (!use) {
				use = *list_push(&a->arena, &a->keys) =
					arena_new(&a->arena, struct tag_use, 1);
				use->key = tag->key;
				hash_table_add_name(&a->arena, &uses, tag->key, use);
			}
			use->vports++;
			hash_table_add_name(&a->arena, &use->values, tag->value, use);
		}
	list_sort(&a->keys, compare_tag_uses);
}

static void choose_tag_key(struct answering *a)
{
	if (a->keys.nr && usefulness(a->keys.items[0]))
		a->by = arena_printf(&a->arena, "tag:%s", a->keys.items[0]->key);
	else
		a->by = "vport";
}

/* Counts the vports and VMs of each label. With a filter by tag, only those that pass it count. */
static void count_tagged_vports(struct answering *a, const char *keys)
{
	_cleanup_dict_ struct string_set counted = {};
	struct hash_table labels = {};

	for (size_t i = 0; i < a->cluster->vports.nr; i++) {
		const struct policy_vport *vport = a->cluster->vports.items[i];
		const struct logged_vport *copy =
			hash_table_find_name(&a->cluster->by_name, vport->name);
		const char *value = tag_label(&a->arena, vport, keys);
		struct end_label *label;

		if (!value ||
		    (a->query->tag && !vm_selector_matches_vport(&a->tag, vport, nullptr)))
			continue;
		label = hash_table_find_name(&labels, value);
		if (!label)
			label = hash_table_add_name(&a->arena, &labels, value,
						    label_of(a, END_KIND_TAG, value, true, false));
		label->end.vports++;
		if (string_set_add(&counted, arena_printf(&a->arena, "%s %s", copy->vm_id, value)))
			label->end.vms++;
	}
}

/* Returns the current vport that corresponds to a stored one, or NULL if it was deleted. */
static const struct logged_vport *successor_of(const struct answering *a,
					       const struct logged_vport *stored)
{
	const struct logged_vport *now =
		hash_table_find_name(&a->cluster->by_name, stored->vport.name);

	if (now && strcmp(now->mac, stored->mac) == 0)
		return now;
	now = hash_table_find_name(&a->cluster->by_mac, stored->mac);
	if (!now || now->id)
		return NULL;
	return now;
}

static bool is_same_guest(const struct logged_vport *stored, const struct logged_vport *now)
{
	if (memcmp(stored->uuid, now->uuid, sizeof(now->uuid)) == 0)
		return true;
	return guest_identity(stored->uuid, stored->vm_id, stored->mac) ==
	       guest_identity(now->uuid, now->vm_id, now->mac);
}

/* Returns the tag or group under which the query sums the vport, or NULL if it stands alone. */
static struct end_label *shared_label(struct answering *a, const struct policy_vport *vport)
{
	enum traffic_end_kind kind = END_KIND_TAG;
	const char *name = NULL;

	if (strncmp(a->by, "tag:", 4) == 0) {
		name = tag_label(&a->arena, vport, a->by + 4);
	} else if (streq(a->by, "group")) {
		kind = END_KIND_GROUP;
		name = first_group(a, &(struct group_query){.vport = vport}, NULL);
	}
	if (!name)
		return NULL;
	return label_of(a, kind, name, true, false);
}

static struct string_map tags_as_map(struct arena *arena, const struct policy_vport *vport)
{
	struct string_map tags = {};

	for (size_t i = 0; i < vport->nr_tags; i++)
		*list_push(arena, &tags) =
			(struct string_entry){vport->tags[i].key, vport->tags[i].value};
	return tags;
}

static void match_asked_ends(struct answering *a, struct known_vport *known,
			     const struct policy_vport *vport, const char *vm_id)
{
	known->tagged = a->query->tag && vm_selector_matches_vport(&a->tag, vport, vm_id);
	for (enum asked_as as = 0; as < NR_ASKED_ENDS; as++) {
		const struct asked_end *end = &a->asked[as];

		known->is_asked[as] = streq(end->text, vport->name);
		if (end->selector.text && vm_selector_matches_vport(&end->selector, vport, vm_id))
			known->is_asked[as] = true;
	}
}

static const struct known_vport *known_vport_of(struct answering *a, int64_t id)
{
	struct known_vport *known = hash_table_find(&a->vports, &id, sizeof(id));
	const struct logged_vport *stored, *now;
	const struct policy_vport *vport;

	if (known)
		return known;
	stored = flow_db_vport(a->database, &a->arena, id);
	now = successor_of(a, stored);
	/* A tenant's query has `at`. A name and a MAC do not make the history its own. */
	if (now && a->query->at && !is_same_guest(stored, now))
		now = NULL;
	vport = now ? &now->vport : &stored->vport;
	known = arena_new(&a->arena, struct known_vport, 1);
	known->name = vport->name;
	known->now = now;
	known->label = shared_label(a, vport);
	if (!known->label) {
		known->label = label_of(a, END_KIND_VPORT, vport->name, true, !now);
		if (now)
			known->label->end.host = string_or(now->host, "");
		else
			known->label->end.tags = tags_as_map(&a->arena, vport);
	}
	known->recreated = now && memcmp(now->uuid, stored->uuid, sizeof(now->uuid)) != 0;
	known->chosen = known->label->chosen || hash_table_find_name(&a->chosen, vport->name) ||
			(!now && hash_table_find_name(&a->chosen, DELETED_VPORTS));
	/* A group that the query names selects all its vports, even those that are listed under
	 * another group. */
	if (known->label->end.kind == END_KIND_GROUP && a->chosen.nr && !known->chosen)
		known->chosen = first_group(a, &(struct group_query){.vport = vport}, &a->chosen);
	match_asked_ends(a, known, vport, now ? now->vm_id : stored->vm_id);
	return hash_table_add(&a->arena, &a->vports, arena_copy(&a->arena, &id, sizeof(id)),
			      sizeof(id), known);
}

/* Counts each machine outside in its label, and prepares it as a peer. */
static void label_machines(struct answering *a)
{
	a->machines = arena_new(&a->arena, struct known_vport, a->cluster->machines.nr);
	list_for_each (machine, &a->cluster->machines) {
		struct known_vport *known = &a->machines[machine - a->cluster->machines.items];

		known->name = machine->name;
		known->label = shared_label(a, machine);
		if (!known->label)
			known->label = label_of(a, END_KIND_VPORT, machine->name, true, false);
		known->chosen =
			known->label->chosen || hash_table_find_name(&a->chosen, machine->name);
		match_asked_ends(a, known, machine, nullptr);
		if (!a->query->tag || known->tagged)
			known->label->end.machines++;
	}
}

/* Returns the vport or the machine outside at the other end of an aggregate, or NULL. */
static const struct known_vport *known_peer_of(struct answering *a,
					       const struct stored_aggregate *sum)
{
	struct space_address key = {.space = DFW_SPACE_DEFAULT};
	const struct policy_vport *machine;

	if (sum->peer)
		return known_vport_of(a, sum->peer);
	/* A replay needs the address as it was. */
	if (!a->cluster->machines.nr || a->replays || addr_parse(sum->address, &key.address) < 0)
		return NULL;
	if (sum->network[0])
		key.space = network_space(sum->network, NULL);
	machine = hash_table_find(&a->cluster->machines_by_address, &key, sizeof(key));
	if (!machine)
		return NULL;
	return &a->machines[machine - a->cluster->machines.items];
}

/* A peer's address, and the pseudo-addresses of the policy's `fqdn` patterns that cover its host
 * name. */
struct outside_query {
	const char *name;
	struct policy_prefix prefixes[1 + MAX_NAME_GROUPS];
	size_t nr;
};

static void add_covering_name(const char *fqdn, const struct dfw_addr *address, void *data)
{
	struct outside_query *query = data;

	if (query->nr < ARRAY_SIZE(query->prefixes) && policy_name_covers(fqdn, query->name))
		query->prefixes[query->nr++] = (struct policy_prefix){*address, DFW_ADDR_BITS, {}};
}

static const char *group_of_outsider(const struct answering *a, const struct stored_aggregate *sum)
{
	struct outside_query query = {sum->name, {{sum->sample.remote, DFW_ADDR_BITS, {}}}, 1};
	struct group_query groups = {.members = a->members.items, .nr_members = a->members.nr};
	const char *group = NULL;

	if (sum->name[0] && a->cluster->policy)
		policy_each_name(a->cluster->policy, add_covering_name, &query);
	/* Prefer a group that matches by host name: it is a more telling label than one that
	 * matches by address. */
	groups.prefixes = query.prefixes + 1;
	groups.nr_prefixes = query.nr - 1;
	if (query.nr > 1)
		group = first_group(a, &groups, NULL);
	if (group)
		return group;
	groups.prefixes = query.prefixes;
	groups.nr_prefixes = 1;
	return first_group(a, &groups, NULL);
}

static const struct end_label *outsider_of(struct answering *a, const struct stored_aggregate *sum)
{
	const bool any = sum->address[0] || sum->name[0];
	const struct end_label *label;
	char key[PREFIX_TEXT_LEN + DFW_NAME_MAX];
	const char *group = NULL;

	snprintf(key, sizeof(key), "%s %s", sum->address, sum->name);
	label = hash_table_find_name(&a->outsiders, key);
	if (label)
		return label;
	if (any && a->query->outside != OUTSIDE_BY_ADDRESS)
		group = group_of_outsider(a, sum);
	if (group)
		label = label_of(a, END_KIND_GROUP, group, false, false);
	else if (sum->name[0])
		label = label_of(a, END_KIND_NAME, sum->name, false, false);
	else if (a->query->outside == OUTSIDE_BY_GROUP)
		label = label_of(a, END_KIND_OUTSIDE, "outside", false, false);
	else if (any)
		label = label_of(a, END_KIND_ADDRESS, sum->address, false, false);
	else
		label = label_of(a, END_KIND_OUTSIDE, "(many)", false, false);
	return hash_table_add_name(&a->arena, &a->outsiders, arena_strdup(&a->arena, key),
				   (void *)label);
}

/* ---- Lines ----------------------------------------------------------------------------------- */

/* Whether the aggregate sums several peers under one prefix or host name. Its sample packet then
 * represents only one of those peers. */
static bool has_many_addresses(const struct stored_aggregate *sum)
{
	if (sum->address[0])
		return strchr(sum->address, '/');
	return sum->name[0];
}

static bool is_multicast_sum(const struct stored_aggregate *sum)
{
	const struct dfw_addr *remote = &sum->sample.remote;

	if (sum->answered)
		return false;
	if (sum->direction == DFW_IN)
		return sum->sample.broadcast || is_multicast_address(&sum->sample.local);
	if (sum->peer || sum->name[0] || !sum->address[0] || has_many_addresses(sum))
		return false;
	return is_multicast_address(remote) ||
	       (may_be_broadcast(remote, sum->protocol) && remote->bytes[15] == 0xff);
}

/* Applies those filters of the query that concern neither addresses nor vports. */
static bool is_asked_traffic(const struct answering *a, const struct stored_aggregate *sum)
{
	const struct flow_log_arguments *query = a->query;
	const char *network = sum->network[0] ? sum->network : POLICY_DEFAULT_NETWORK;
	const bool stream = sum->protocol == IPPROTO_TCP || sum->protocol == IPPROTO_SCTP;
	const bool needs_no_answer = sum->direction == DFW_OUT || sum->peer ||
				     is_multicast_sum(sum) ||
				     (sum->protocol == IPPROTO_UDP &&
				      (service_is_one_way(sum->port) || sum->port == TFTP_PORT));

	/* A dry run skips traffic that did not work anyway: denied or unanswered flows. But it
	 * keeps unanswered datagrams from VMs, multicast, and protocols such as syslog. */
	if (a->replays &&
	    (sum->verdict == TRAFFIC_DENIED || (!sum->answered && (stream || !needs_no_answer))))
		return false;
	/* Only a filter for denied traffic can be applied here. Any other verdict is known only
	 * once the rows from the flow's source and destination have been joined. */
	if (query->verdict && *query->verdict == TRAFFIC_DENIED && sum->verdict != TRAFFIC_DENIED)
		return false;
	if (a->protocol >= 0 && sum->protocol != a->protocol)
		return false;
	if (query->port.number && sum->port != query->port.number)
		return false;
	if (query->rule && !rule_name_matches(sum->rule, query->rule))
		return false;
	return !query->selection.network || network_is_selected(network, query->selection.network);
}

static void take_loss(enum flow_log_loss reason, struct loss loss, void *data)
{
	struct answering *a = data;
	struct loss *gap = a->gaps[reason];

	/* A dry run ignores denied traffic, so lost drops do not matter to it. */
	if (a->replays && (reason == LOSS_UNSAMPLED || reason == LOSS_EVENTS))
		return;
	while (gap < &a->gaps[reason][MAX_GAPS - 1] && gap->count && gap->until < loss.since)
		gap++;
	loss_add(gap, loss);
}

/* Returns what the key tells of its row's path. The result points into the key's labels. */
static struct traffic_path path_of_key(const struct line_key *key)
{
	const bool icmp = key->protocol == IPPROTO_ICMP || key->protocol == IPPROTO_ICMPV6;
	struct traffic_path path = {.from = key->vport->end,
				    .to = key->peer->end,
				    .dst = key->dst,
				    .multicast = key->multicast};

	path.from.foreign = key->foreign;
	if (key->direction == DFW_IN) {
		path.to = path.from;
		path.from = key->peer->end;
	}
	if (key->network[0])
		path.network = key->network;
	if (key->port >= 0 && icmp)
		path.icmp_type = SOME_I64(key->port);
	else if (key->port >= 0)
		path.dport = (uint16_t)key->port;
	return path;
}

static void add_to_line(struct answering *a, const struct line_key *key,
			const struct stored_aggregate *sum, bool recreated)
{
	const struct traffic_path path = path_of_key(key);
	const uint32_t place = flow_log_place(&path);
	struct answer_line *line;
	const char *rule;
	size_t n = 0;

	if (place < a->first_place || place > a->last_place)
		return;
	line = hash_table_find(&a->lines, key, sizeof(*key));
	rule = one_text(a, sum->rule);
	if (!line && a->list.nr == MAX_LINES) {
		a->more++;
		return;
	}
	if (!line) {
		line = *list_push(&a->arena, &a->list) =
			arena_new(&a->arena, struct answer_line, 1);
		*line = (struct answer_line){.key = *key, .first = sum->first, .place = place};
		hash_table_add(&a->arena, &a->lines, &line->key, sizeof(*key), line);
	}
	/* Add the rule to the row's list. If that is full, overwrite its last entry: aggregates
	 * arrive oldest first, so the most recent rule is always listed. */
	while (n + 1 < MAX_RULES && line->rules[n] && line->rules[n] != rule)
		n++;
	line->rules[n] = rule;
	line->recreated |= recreated;
	line->first = sooner_of(line->first, sum->first);
	line->last = MAX(line->last, sum->last);
	line->sample = sum->sample;
	line->flows = (int64_t)((uint64_t)line->flows + (uint64_t)sum->flows);
	line->bytes = (int64_t)((uint64_t)line->bytes + (uint64_t)sum->bytes);
}

/* Adds the destination address to the key, if several vports have or receive it. */
static void add_destination(struct answering *a, const struct stored_aggregate *sum,
			    struct line_key *key)
{
	const struct dfw_addr *address = &sum->sample.remote;
	const struct logged_vport *server = NULL;
	char text[ADDR_TEXT_LEN];

	if (sum->direction == DFW_IN) {
		address = &sum->sample.local;
		server = known_vport_of(a, sum->vport)->now;
	} else if (sum->peer) {
		server = known_vport_of(a, sum->peer)->now;
	}
	key->multicast = is_multicast_sum(sum);
	if (key->multicast || (server && logged_vport_shares(server, address)))
		key->dst = one_text(a, addr_format(address, text));
	if (key->multicast && sum->direction == DFW_IN)
		key->receiver = sum->vport;
}

/* An address may have become known as the vport's since. `vport` is NULL if it was deleted. */
static bool has_foreign_address(const struct stored_aggregate *sum,
				const struct logged_vport *vport)
{
	return sum->foreign && !(vport && logged_vport_has(vport, &sum->sample.local));
}

static struct asked_end asked_end_of(const char *text)
{
	struct asked_end end = {.text = text};

	end.is_prefix = text && prefix_parse(text, &end.address, &end.bits) == 0;
	return end;
}

/* Whether the aggregate's `local` end, or else its peer, is the one that is asked for. */
static bool has_end(struct answering *a, const struct stored_aggregate *sum, enum asked_as as,
		    bool local)
{
	const struct asked_end *end = &a->asked[as];
	const struct dfw_addr *address = local ? &sum->sample.local : &sum->sample.remote;
	const struct known_vport *known;

	if (end->is_prefix)
		return prefix_has(&end->address, end->bits, address);
	if (!end->text)
		return true;
	known = local ? known_vport_of(a, sum->vport) : known_peer_of(a, sum);
	return known && known->is_asked[as];
}

static bool has_asked_ends(struct answering *a, const struct stored_aggregate *sum)
{
	const bool out = sum->direction == DFW_OUT;

	return has_end(a, sum, ASKED_FROM, out) && has_end(a, sum, ASKED_TO, !out) &&
	       (has_end(a, sum, ASKED_ADDR, true) || has_end(a, sum, ASKED_ADDR, false)) &&
	       (has_end(a, sum, ASKED_VPORT, true) || has_end(a, sum, ASKED_VPORT, false));
}

static bool take_aggregate(const struct stored_aggregate *sum, void *data)
{
	struct answering *a = data;
	const bool by_address = a->asked[ASKED_ADDR].is_prefix || a->asked[ASKED_FROM].is_prefix ||
				a->asked[ASKED_TO].is_prefix;
	const struct known_vport *vport, *peer;
	struct line_key key = {.port = sum->port,
			       .direction = sum->direction,
			       .protocol = sum->protocol,
			       .verdict = sum->verdict,
			       .start = sum->start,
			       .answered = sum->answered};

	if (!is_asked_traffic(a, sum))
		return true;
	if ((a->replays || by_address) && has_many_addresses(sum))
		take_loss(LOSS_FOLDED,
			  (struct loss){MAX((uint32_t)sum->flows, 1), sum->first, sum->last}, a);
	if (!has_asked_ends(a, sum))
		return true;
	vport = known_vport_of(a, sum->vport);
	key.vport = vport->label;
	peer = known_peer_of(a, sum);
	key.peer = peer ? peer->label : outsider_of(a, sum);
	add_destination(a, sum, &key);
	key.foreign = has_foreign_address(sum, vport->now);
	if (a->query->step_s)
		key.period = sum->period - sum->period % a->query->step_s;
	key.network = one_text(a, sum->network);
	if (a->replays) {
		key.name = one_text(a, sum->name);
		key.remote = sum->sample.remote;
		key.vlan = sum->sample.vlan;
	}
	if ((!a->query->tag || vport->tagged || (peer && peer->tagged)) &&
	    (!a->chosen.nr || vport->chosen || (peer ? peer->chosen : key.peer->chosen)))
		add_to_line(a, &key, sum, vport->recreated);
	return !is_abandoned(a);
}

static int compare_answer_lines(const void *a, const void *b)
{
	const struct answer_line *x = *(void *const *)a, *y = *(void *const *)b;

	if (x->key.answered != y->key.answered)
		return COMPARE(y->key.answered, x->key.answered);
	if (x->key.peer->end.inside != y->key.peer->end.inside)
		return COMPARE(y->key.peer->end.inside, x->key.peer->end.inside);
	return COMPARE(y->flows, x->flows);
}

static int read_generation(const struct cluster_copy *cluster, struct arena *arena,
			   struct dated_policy *saved)
{
	_cleanup_db_ struct db *db = NULL;
	const int r = open_state_db(cluster, &db);

	if (r < 0)
		return r;
	return saved_policy_in_force(db, cluster->generation, arena, saved);
}

/* Reads the active policy for its groups. The rules' times are not resolved: that would switch the
 * time zone of the process while dfwd's main thread uses it. */
static void read_policy_of_groups(struct answering *a)
{
	struct cluster_copy *cluster = a->cluster;
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_arena_ struct arena arena = {};
	struct dated_policy saved;

	if (!cluster->policy && read_generation(cluster, &arena, &saved) == 0)
		bundle_parse_texts(&saved.bundle, &cluster->policy, &errors);
	for (size_t i = 0; i < cluster->members.nr; i++) {
		struct policy_member member = cluster->members.items[i].member;

		member.group = policy_members_target(cluster->policy,
						     cluster->members.items[i].group, NULL);
		if (member.group)
			*list_push(&a->arena, &a->members) = member;
	}
}

static bool is_chosen_vport(int64_t vport, void *data)
{
	return known_vport_of(data, vport)->chosen;
}

/* If the lines do not fit into memory, reads again for a narrower range of places. */
static int read_lines(struct answering *a, int64_t since, int64_t until)
{
	struct flow_db_reader reader = {.lost = take_loss, .each = take_aggregate, .data = a};

	if (a->request->near_ends && a->chosen.nr)
		reader.wants_answered = is_chosen_vport;
	for (;;) {
		if (flow_db_read(a->database, since, until, &reader) < 0)
			return -EIO;
		if (!a->more || !a->query->page.set || a->first_place == a->last_place ||
		    is_abandoned(a))
			return 0;
		a->last_place = a->first_place + (a->last_place - a->first_place) / 8;
		a->lines = (struct hash_table){};
		a->list.nr = 0;
		a->more = 0;
		memset(a->gaps, 0, sizeof(a->gaps));
	}
}

/* The row points into `line`, and into the arena. */
static struct reported_row report_line(struct arena *arena, struct answer_line *line,
				       bool with_sample)
{
	const struct line_key *key = &line->key;
	const struct aggregate_sample *sample = &line->sample;
	struct reported_row row = {
		.path = path_of_key(key),
		.side = key->direction,
		.verdict = key->verdict,
		.answered = key->answered,
		.midstream = key->start != DFW_START_SEEN,
		.guessed = key->start == DFW_START_GUESSED,
		.flows = line->flows,
		.bytes = line->bytes,
		.first = line->first,
		.last = line->last,
		.rules.items = line->rules,
		.recreated = line->recreated,
	};

	row.path.proto = protocol_name(key->protocol, arena_alloc(arena, 16));
	if (key->peer->end.kind == END_KIND_NAME)
		row.path.address = addr_format(&sample->remote, arena_alloc(arena, ADDR_TEXT_LEN));
	if (key->period)
		row.first = key->period;
	while (row.rules.nr < MAX_RULES && line->rules[row.rules.nr])
		row.rules.nr++;
	if (!with_sample)
		return row;
	row.sample = arena_new(arena, struct sample_packet, 1);
	*row.sample = (struct sample_packet){
		.local = sample->local,
		.remote = sample->remote,
		.name = key->name,
		.sport = sample->source_port,
		.port = sample->port,
		.fields = sample->fields,
		.vlan = sample->vlan,
		.own = sample->own,
	};
	return row;
}

static void keep_blocked_lines(struct answering *a)
{
	_cleanup_db_ struct db *state = nullptr;
	struct reported_row_list rows = {};
	const enum sieve_verdict *verdicts;
	size_t kept = 0;

	if (!a->list.nr || is_abandoned(a) || open_state_db(a->cluster, &state) < 0)
		return;
	list_for_each (line, &a->list)
		*list_push(&a->arena, &rows) = report_line(&a->arena, *line, true);
	verdicts = sieve_rows(&a->arena, a->cluster, state, a->request->change, &rows);
	for (size_t i = 0; i < rows.nr; i++) {
		if (verdicts[i] == SIEVE_SEND)
			a->list.items[kept++] = a->list.items[i];
		else if (verdicts[i] == SIEVE_GONE)
			a->gone++;
	}
	a->list.nr = kept;
}

static int find_lines(void *data)
{
	struct answering *a = data;
	const struct flow_log_selection *selection = &a->query->selection;
	int64_t since = 0, until = INT64_MAX;

	if (selection->ago_ms)
		since = a->database->now - (int64_t)(selection->ago_ms / 1000);
	if (selection->before_ms)
		until = a->database->now - (int64_t)(selection->before_ms / 1000);
	list_for_each (name, &selection->ends)
		hash_table_add_name(&a->arena, &a->chosen, *name, a);
	for (struct asked_end *end = &a->asked[ASKED_ADDR]; end <= &a->asked[ASKED_TO]; end++)
		if (end->text && !hash_table_find_name(&a->cluster->by_name, end->text))
			end->selector = vm_selector_parse(&a->arena, end->text);
	if (a->query->tag)
		a->tag = vm_selector_parse(&a->arena, a->query->tag);
	if (strncmp(a->by, "tag", 3) == 0)
		list_tag_keys(a);
	if (strcmp(a->by, "tag") == 0)
		choose_tag_key(a);
	if (strncmp(a->by, "tag:", 4) == 0)
		count_tagged_vports(a, a->by + 4);
	if (strcmp(a->by, "group") == 0 || a->query->outside != OUTSIDE_BY_ADDRESS)
		read_policy_of_groups(a);
	label_machines(a);
	if (read_lines(a, since, until) < 0)
		return -EIO;
	if (a->replays && a->request->change)
		keep_blocked_lines(a);
	for (int i = 0; i < NR_LOSSES; i++)
		if (a->unstored[i].until >= since && a->unstored[i].since <= until)
			take_loss(i, a->unstored[i], a);
	list_sort(&a->list, compare_answer_lines);
	return 0;
}

/* ---- The answer ------------------------------------------------------------------------------ */

static size_t page_bytes(struct answering *a)
{
	struct hash_table hosts = {};

	if (!a->request->shared_bytes || a->nr_written)
		return PAGE_BYTES;
	list_for_each (vport, &a->cluster->vports) {
		const struct logged_vport *copy =
			hash_table_find_name(&a->cluster->by_name, (*vport)->name);

		if (copy->host)
			hash_table_add_name(&a->arena, &hosts, copy->host, a);
	}
	return MIN(a->request->shared_bytes / (hosts.nr + 1), PAGE_BYTES);
}

static int compare_places(const void *a, const void *b)
{
	const struct answer_line *x = *(void *const *)a, *y = *(void *const *)b;

	return COMPARE(x->place, y->place);
}

static void write_row(FILE *out, const struct answering *a, size_t index)
{
	_cleanup_arena_ struct arena scratch = {};
	const struct reported_row row = report_line(&scratch, a->list.items[index], a->replays);
	_cleanup_json_ json_t *json = record_encode(reported_row, &row);

	if (index > a->nr_written)
		fputc(',', out);
	json_dumpf(json, out, JSON_COMPACT);
}

/* Writes the next rows that fit into an answer, and tells in the report what is left. */
static void write_rows(FILE *out, struct answering *a, struct flow_log_report *report)
{
	const size_t bytes = page_bytes(a);
	const bool is_paged = a->query->page.set && a->list.nr > bytes / LONG_ROW_BYTES;
	struct answer_line *const *lines = a->list.items;
	size_t nr;

	report->more = (uint32_t)a->more;
	report->next_page = a->last_place + 1; /* 0 after the last place */
	if (is_paged && !a->nr_written)
		list_sort(&a->list, compare_places);
	for (nr = a->nr_written; nr < a->list.nr && ftell(out) < MAX_ANSWER && !is_abandoned(a);
	     nr++) {
		const bool begins_place =
			nr > a->nr_written && lines[nr]->place != lines[nr - 1]->place;

		if (is_paged && begins_place && (size_t)ftell(out) >= bytes) {
			report->next_page = lines[nr]->place;
			a->nr_written = nr;
			return;
		}
		write_row(out, a, nr);
	}
	report->more += (uint32_t)(a->list.nr - nr);
	a->nr_written = a->list.nr;
}

/* Returns the next page as a malloc'd text, or NULL. */
static char *write_report(struct answering *a, const char *error)
{
	char *text = nullptr;
	size_t bytes;
	FILE *out = must_have(open_memstream(&text, &bytes));
	_cleanup_json_ json_t *json = NULL;
	struct flow_log_report report = {
		.error = error,
		.since = (uint32_t)flow_db_start(a->database),
		.now = (uint32_t)a->database->now,
		.sum_by = a->by,
		.knows_selectors = true,
		.gone = a->gone,
	};

	for (size_t i = 0; i < a->keys.nr && i < MAX_KEYS; i++)
		*list_push(&a->arena, &report.keys) = a->keys.items[i]->key;
	for (enum flow_log_loss reason = 0; reason < NR_LOSSES; reason++) {
		for (size_t i = 0; i < MAX_GAPS; i++) {
			const struct loss *loss = &a->gaps[reason][i];

			if (loss->count)
				*list_push(&a->arena, &report.gaps) = (struct flow_log_gap){
					reason, loss->since, loss->until, (uint64_t)loss->count};
		}
	}
	fputs("{\"rows\":[", out);
	write_rows(out, a, &report);
	fputs("],", out);
	json = record_encode(flow_log_report, &report);
	json_dumpf(json, out, JSON_COMPACT | JSON_EMBED);
	fputc('}', out);
	if (fclose(out) != 0)
		free(TAKE_PTR(text));
	return text;
}

struct flow_log_pages flow_log_answer(struct flow_db *database, struct cluster_copy *cluster,
				      const struct flow_log_request *request,
				      const struct loss losses[NR_LOSSES], const char *note,
				      const bool *abandoned)
{
	struct answering a = {
		.database = database,
		.cluster = cluster,
		.query = &request->query,
		.request = request,
		.first_place = (uint32_t)request->query.page.value,
		.last_place = UINT32_MAX,
		.abandoned = abandoned,
		.unstored = losses,
		.by = string_or(request->query.selection.sum_by, "vport"),
		.replays = request->samples,
		.asked[ASKED_VPORT].text = request->query.vport,
		.asked[ASKED_ADDR] = asked_end_of(request->query.addr),
		.asked[ASKED_FROM] = asked_end_of(request->query.from),
		.asked[ASKED_TO] = asked_end_of(request->query.to),
		.protocol = protocol_parse(string_or(request->query.proto, "")),
	};
	struct flow_log_pages pages = {};

	if (arena_try(find_lines, &a) == 0)
		pages.asked = write_report(&a, note);
	/* The API's later pages are asked of all hosts, and seldom continued. */
	if (pages.asked && a.nr_written < a.list.nr && !(a.first_place && request->shared_bytes)) {
		pages.second_place = a.list.items[a.nr_written]->place;
		pages.second = write_report(&a, note);
	}
	arena_free(&a.arena);
	return pages;
}
