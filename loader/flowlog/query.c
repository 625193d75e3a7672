// SPDX-License-Identifier: GPL-2.0
#include <netinet/in.h>

#include "api/model/bundle.h"
#include "api/model/policy_members.h"
#include "api/ops/instance.h"
#include "api/pins/view.h"
#include "json.h"
#include "query.h"

#define MAX_MEMBERS	1024 /* a larger list at run time names no end */
#define MAX_LINES	200000
#define MAX_RULES	4	  /* that a line names */
#define MAX_ANSWER	(6 << 20) /* bytes; hosts exchange at most 8 MiB */
#define MAX_KEYS	64
#define MAX_NAME_GROUPS 16

/* ---- The cluster ----------------------------------------------------------------------------- */

struct copying {
	struct cluster_copy *copy;
	struct arena *arena;
};

static void index_copy(struct logged_vport *vport, void *data)
{
	const struct copying *to = data;
	struct logged_vport *first;

	if (table_add_name(to->arena, &to->copy->by_name, vport->vport.name, vport) == vport)
		*list_push(to->arena, &to->copy->vports) = &vport->vport;
	first = table_add_name(to->arena, &to->copy->by_mac, vport->mac, vport);
	/* The copies have no id, so it can mark a MAC that finds no single vport. */
	first->id |= !vport->mac[0] || strcmp(first->vport.name, vport->vport.name) != 0;
}

void cluster_copy_take(struct cluster_copy *copy, struct arena *arena,
		       const struct realised *realised)
{
	copy->instance = realised->instance->name;
	copy->generation = realised->revision.generation;
	copy_each_vport(arena, realised, index_copy, &(struct copying){copy, arena});
	for (size_t i = 0; i < realised->members.nr_groups; i++) {
		const struct member_group *group = &realised->members.groups[i];
		const char *name = arena_strdup(arena, group->name);

		for (size_t k = 0; k < group->list.nr && group->list.nr <= MAX_MEMBERS; k++)
			*list_push(arena, &copy->members) =
				(struct copied_member){name,
						       {.address = group->list.items[k].address,
							.prefix_bits = group->list.items[k].bits}};
	}
}

/* ---- Ends ------------------------------------------------------------------------------------ */

/* An end of a line. Equal ones have the same address. */
struct end_label {
	const char *kind, *name;
	bool inside, gone;
	bool chosen;	  /* the argument "ends" has its name */
	const char *host; /* a vport's; "": this one */
	int vports;	  /* that have a tag's value */
};

/* A stored vport, by its present name and tags if it still exists. */
struct known_vport {
	struct end_label *label;
	bool chosen, tagged;
	bool former; /* it was deleted, and another one has got its MAC */
};

/* A row of the answer. */
struct answer_line {
	struct line_key {
		const struct end_label *vport, *peer;
		const char *network, *name;
		struct dfw_addr remote; /* for a replay, like `name` and `vlan` */
		int32_t port;
		uint16_t vlan;
		uint8_t direction, protocol, verdict;
		bool answered;
		uint8_t zero[6];
	} key;
	const char *rules[MAX_RULES];
	bool former; /* the vport of one of its aggregates is */
	int64_t first, last, flows, bytes;
	struct aggregate_sample sample;
};

/* The use of a tag's key in the cluster. */
struct tag_use {
	const char *key;
	size_t vports;
	struct hash_table values;
};

struct answering {
	struct flow_db *database;
	struct cluster_copy *cluster;
	const json_t *arguments;
	const bool *abandoned;
	struct arena arena;
	const char *by, *outside, *tag, *network;
	bool replays, only_denied, by_address;
	int protocol;
	int64_t port;
	struct policy_prefix prefix;
	struct hash_table chosen, texts, labels, vports, outsiders, lines;
	LIST_OF(struct policy_member) members;
	LIST_OF(struct answer_line *) list;
	LIST_OF(struct tag_use *) keys;
	int64_t more;
	const struct loss *unstored;
	struct loss gaps[NR_LOSSES][MAX_GAPS];
};

/* Returns the one copy of the text. */
static const char *one_text(struct answering *a, const char *text)
{
	char *copy = table_find_name(&a->texts, text);

	if (copy)
		return copy;
	copy = arena_strdup(&a->arena, text);
	return table_add_name(&a->arena, &a->texts, copy, copy);
}

static struct end_label *label_of(struct answering *a, const char *kind, const char *name,
				  bool inside, bool gone)
{
	const char *key = arena_printf(&a->arena, "%s %d%d %s", kind, inside, gone, name);
	struct end_label *label = table_find_name(&a->labels, key);

	if (label)
		return label;
	label = arena_new(&a->arena, struct end_label, 1);
	*label = (struct end_label){.kind = kind,
				    .name = one_text(a, name),
				    .inside = inside,
				    .gone = gone,
				    .chosen = table_find_name(&a->chosen, name)};
	return table_add_name(&a->arena, &a->labels, key, label);
}

/* Returns the name of the policy's first group that holds the query, or NULL. With `among`, only
 * the groups of these names count. */
static const char *first_group(const struct answering *a, const struct group_query *query,
			       const struct hash_table *among)
{
	const struct policy *policy = a->cluster->policy;
	_cleanup_free_ bool *holds = policy ? must_have(policy_groups_of(policy, query)) : NULL;

	for (size_t i = 0; holds && policy_nth_group(policy, i); i++)
		if (holds[i] &&
		    (!among || table_find_name(among, group_name(policy_nth_group(policy, i)))))
			return group_name(policy_nth_group(policy, i));
	return NULL;
}

/* Returns the value of the tag whose key is the first `length` bytes of `key`, or NULL. */
static const char *tag_value(const struct policy_vport *vport, const char *key, size_t length)
{
	for (size_t i = 0; i < vport->nr_tags; i++)
		if (strncmp(vport->tags[i].key, key, length) == 0 && !vport->tags[i].key[length])
			return vport->tags[i].value;
	return NULL;
}

/* A key that tells nothing apart, or each vport from all others, is of less use. */
static size_t usefulness(const struct tag_use *use)
{
	if (strcmp(use->key, "app") == 0 || strcmp(use->key, "role") == 0)
		return 8 * use->vports;
	return use->values.nr < 2	      ? 0
	       : use->values.nr < use->vports ? 4 * use->vports
					      : use->vports;
}

static int compare_tag_uses(const void *a, const void *b)
{
	const struct tag_use *x = *(void *const *)a, *y = *(void *const *)b;

	return (usefulness(x) < usefulness(y)) - (usefulness(x) > usefulness(y))
		       ?: strcmp(x->key, y->key);
}

/* Lists the keys of tags, the most useful first. All hosts find the same. */
static void choose_tag_key(struct answering *a)
{
	struct hash_table uses = {};

	for (size_t i = 0; i < a->cluster->vports.nr; i++)
		for (size_t k = 0; k < a->cluster->vports.items[i]->nr_tags; k++) {
			const struct policy_tag *tag = &a->cluster->vports.items[i]->tags[k];
			struct tag_use *use = table_find_name(&uses, tag->key);

			if (strncmp(tag->key, "dfw-", 4) == 0)
				continue;
			if (!use) {
				use = *list_push(&a->arena, &a->keys) =
					arena_new(&a->arena, struct tag_use, 1);
				use->key = tag->key;
				table_add_name(&a->arena, &uses, tag->key, use);
			}
			use->vports++;
			table_add_name(&a->arena, &use->values, tag->value, use);
		}
	if (a->keys.nr)
		qsort(a->keys.items, a->keys.nr, sizeof(*a->keys.items), compare_tag_uses);
	a->by = a->keys.nr && usefulness(a->keys.items[0])
			? arena_printf(&a->arena, "tag:%s", a->keys.items[0]->key)
			: "vport";
}

static void count_tagged_vports(struct answering *a, const char *key)
{
	struct hash_table labels = {};

	for (size_t i = 0; i < a->cluster->vports.nr; i++) {
		const char *value = tag_value(a->cluster->vports.items[i], key, strlen(key));
		struct end_label *label = value ? table_find_name(&labels, value) : NULL;

		if (value && !label)
			label = table_add_name(&a->arena, &labels, value,
					       label_of(a, "tag", value, true, false));
		if (label)
			label->vports++;
	}
}

/* Returns the vport of today that a stored one has become, or NULL if it was deleted. */
static const struct logged_vport *successor_of(const struct answering *a,
					       const struct logged_vport *stored)
{
	const struct logged_vport *now = table_find_name(&a->cluster->by_name, stored->vport.name);

	if (now && strcmp(now->mac, stored->mac) == 0)
		return now;
	now = table_find_name(&a->cluster->by_mac, stored->mac);
	return now && !now->id ? now : NULL;
}

static const struct known_vport *known_vport_of(struct answering *a, int64_t id)
{
	struct known_vport *known = table_find(&a->vports, &id, sizeof(id));
	const struct logged_vport *stored, *now;
	const struct policy_vport *vport;
	const char *name = NULL, *value;
	const size_t key_length = a->tag ? strcspn(a->tag, "=") : 0;

	if (known)
		return known;
	stored = flow_db_vport(a->database, &a->arena, id);
	now = successor_of(a, stored);
	vport = &(now ?: stored)->vport;
	if (strncmp(a->by, "tag:", 4) == 0)
		name = tag_value(vport, a->by + 4, strlen(a->by + 4));
	else if (strcmp(a->by, "group") == 0)
		name = first_group(a, &(struct group_query){.vport = vport}, NULL);
	value = a->tag ? tag_value(vport, a->tag, key_length) : NULL;
	known = arena_new(&a->arena, struct known_vport, 1);
	known->label = name ? label_of(a, a->by[0] == 't' ? "tag" : "group", name, true, false)
			    : label_of(a, "vport", vport->name, true, !now);
	if (!name && now)
		known->label->host = now->host ?: "";
	known->former = now && memcmp(now->uuid, stored->uuid, sizeof(now->uuid)) != 0;
	known->chosen = known->label->chosen || table_find_name(&a->chosen, vport->name);
	/* A suggestion for a group binds all its vports, also those of an earlier group. */
	if (name && a->by[0] == 'g' && a->chosen.nr && !known->chosen)
		known->chosen = first_group(a, &(struct group_query){.vport = vport}, &a->chosen);
	known->tagged =
		value && (!a->tag[key_length] || strcmp(value, a->tag + key_length + 1) == 0);
	return table_add(&a->arena, &a->vports, arena_copy(&a->arena, &id, sizeof(id)), sizeof(id),
			 known);
}

/* An address, and the addresses that stand for the policy's patterns of its name. */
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
	const char *group;

	if (sum->name[0] && a->cluster->policy)
		policy_each_name(a->cluster->policy, add_covering_name, &query);
	/* A group of names says more than one of addresses. */
	groups.prefixes = query.prefixes + 1;
	groups.nr_prefixes = query.nr - 1;
	group = query.nr > 1 ? first_group(a, &groups, NULL) : NULL;
	groups.prefixes = query.prefixes;
	groups.nr_prefixes = 1;
	return group ?: first_group(a, &groups, NULL);
}

static const struct end_label *outsider_of(struct answering *a, const struct stored_aggregate *sum)
{
	const bool any = sum->address[0] || sum->name[0];
	const struct end_label *label;
	char key[PREFIX_TEXT_LEN + DFW_NAME_MAX];
	const char *group;

	snprintf(key, sizeof(key), "%s %s", sum->address, sum->name);
	label = table_find_name(&a->outsiders, key);
	if (label)
		return label;
	group = any && strcmp(a->outside, "address") != 0 ? group_of_outsider(a, sum) : NULL;
	if (group)
		label = label_of(a, "group", group, false, false);
	else if (sum->name[0])
		label = label_of(a, "name", sum->name, false, false);
	else if (strcmp(a->outside, "group") == 0)
		label = label_of(a, "outside", "outside", false, false);
	else
		label = label_of(a, any ? "address" : "outside", any ? sum->address : "(many)",
				 false, false);
	return table_add_name(&a->arena, &a->outsiders, arena_strdup(&a->arena, key),
			      (void *)label);
}

/* ---- Lines ----------------------------------------------------------------------------------- */

/* Whether the aggregate has many peers of a prefix or a host name. Its sample has only one of
 * them. */
static bool has_many_addresses(const struct stored_aggregate *sum)
{
	return sum->address[0] ? strchr(sum->address, '/') != NULL : sum->name[0];
}

/* Applies the arguments that need no address and no vport. */
static bool is_asked_traffic(const struct answering *a, const struct stored_aggregate *sum)
{
	const bool stream = sum->protocol == IPPROTO_TCP || sum->protocol == IPPROTO_SCTP;

	/* A VM may well send datagrams that get no answer, as for syslog. */
	if (a->replays &&
	    (sum->verdict == TRAFFIC_DENIED ||
	     (!sum->answered && (stream || (sum->direction == DFW_IN && !sum->peer)))))
		return false;
	return (!a->only_denied || sum->verdict == TRAFFIC_DENIED) &&
	       (a->protocol < 0 || sum->protocol == a->protocol) &&
	       (!a->port || sum->port == a->port) &&
	       (!a->network ||
		network_is_in(sum->network[0] ? sum->network : POLICY_DEFAULT_NETWORK, a->network));
}

static void take_loss(enum flow_log_loss reason, struct loss loss, void *data)
{
	struct answering *a = data;
	struct loss *gap = a->gaps[reason];

	/* A replay judges no drops. */
	if (a->replays && (reason == LOSS_UNSAMPLED || reason == LOSS_EVENTS))
		return;
	while (gap < &a->gaps[reason][MAX_GAPS - 1] && gap->count && gap->until < loss.since)
		gap++;
	loss_add(gap, loss);
}

static void add_to_line(struct answering *a, const struct line_key *key,
			const struct stored_aggregate *sum, bool former)
{
	struct answer_line *line = table_find(&a->lines, key, sizeof(*key));
	const char *rule = one_text(a, sum->rule);
	size_t n = 0;

	if (!line && a->list.nr == MAX_LINES) {
		a->more++;
		return;
	}
	if (!line) {
		line = *list_push(&a->arena, &a->list) =
			arena_new(&a->arena, struct answer_line, 1);
		*line = (struct answer_line){.key = *key, .first = sum->first};
		table_add(&a->arena, &a->lines, &line->key, sizeof(*key), line);
	}
	/* The aggregates come in the order of time, so the newest rule takes the last place. */
	while (n + 1 < MAX_RULES && line->rules[n] && line->rules[n] != rule)
		n++;
	line->rules[n] = rule;
	line->former |= former;
	line->first = sooner_of(line->first, sum->first);
	line->last = sum->last > line->last ? sum->last : line->last;
	line->sample = sum->sample;
	line->flows = (int64_t)((uint64_t)line->flows + (uint64_t)sum->flows);
	line->bytes = (int64_t)((uint64_t)line->bytes + (uint64_t)sum->bytes);
}

static bool take_aggregate(const struct stored_aggregate *sum, void *data)
{
	struct answering *a = data;
	const struct known_vport *vport, *peer;
	struct line_key key = {.port = sum->port,
			       .direction = sum->direction,
			       .protocol = sum->protocol,
			       .verdict = sum->verdict,
			       .answered = sum->answered};

	if (!is_asked_traffic(a, sum))
		return true;
	if ((a->replays || a->by_address) && has_many_addresses(sum))
		take_loss(LOSS_FOLDED,
			  (struct loss){(uint32_t)sum->flows ?: 1, sum->first, sum->last}, a);
	if (a->by_address && !prefix_has(&a->prefix.address, a->prefix.bits, &sum->sample.remote) &&
	    !prefix_has(&a->prefix.address, a->prefix.bits, &sum->sample.local))
		return true;
	vport = known_vport_of(a, sum->vport);
	peer = sum->peer ? known_vport_of(a, sum->peer) : NULL;
	key.vport = vport->label;
	key.peer = peer ? peer->label : outsider_of(a, sum);
	key.network = one_text(a, sum->network);
	if (a->replays) {
		key.name = one_text(a, sum->name);
		key.remote = sum->sample.remote;
		key.vlan = sum->sample.vlan;
	}
	if ((!a->tag || vport->tagged || (peer && peer->tagged)) &&
	    (!a->chosen.nr || vport->chosen || (peer ? peer->chosen : key.peer->chosen)))
		add_to_line(a, &key, sum, vport->former);
	return !__atomic_load_n(a->abandoned, __ATOMIC_RELAXED);
}

static int compare_answer_lines(const void *a, const void *b)
{
	const struct answer_line *x = *(void *const *)a, *y = *(void *const *)b;

	return y->key.answered - x->key.answered ?: (x->flows < y->flows) - (x->flows > y->flows);
}

/* The rules get no times. That would switch the time zone of the process, while dfwd's thread reads
 * schedules by it. */
static void read_policy_of_groups(struct answering *a)
{
	struct cluster_copy *cluster = a->cluster;
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_json_ json_t *bundle = NULL;
	char file[32];

	snprintf(file, sizeof(file), "policy/%u.json", cluster->generation);
	if (!cluster->policy && state_json(cluster->instance, file, &bundle) == 0)
		bundle_parse_texts(bundle_meant(bundle), &cluster->policy, &errors);
	for (size_t i = 0; i < cluster->members.nr; i++) {
		struct policy_member member = cluster->members.items[i].member;

		member.group =
			members_target(cluster->policy, cluster->members.items[i].group, NULL);
		if (member.group)
			*list_push(&a->arena, &a->members) = member;
	}
}

static int find_lines(void *data)
{
	struct answering *a = data;
	const json_int_t ago_ms = json_number(a->arguments, "ago_ms"),
			 before_ms = json_number(a->arguments, "before_ms");
	const int64_t since = ago_ms > 0 ? a->database->now - ago_ms / 1000 : 0,
		      until = before_ms > 0 ? a->database->now - before_ms / 1000 : INT64_MAX;
	const json_t *name;
	uint32_t bits = 0;
	size_t i;

	json_array_foreach (json_object_get(a->arguments, "ends"), i, name)
		table_add_name(&a->arena, &a->chosen, json_string_value(name) ?: "", a);
	prefix_parse(json_text_or(a->arguments, "addr", ""), &a->prefix.address, &bits);
	a->prefix.bits = (uint8_t)bits;
	if (strcmp(a->by, "tag") == 0)
		choose_tag_key(a);
	if (strncmp(a->by, "tag:", 4) == 0)
		count_tagged_vports(a, a->by + 4);
	if (strcmp(a->by, "group") == 0 || strcmp(a->outside, "address") != 0)
		read_policy_of_groups(a);
	if (flow_db_read(a->database, since, until, take_loss, take_aggregate, a) < 0)
		return -EIO;
	for (i = 0; i < NR_LOSSES; i++)
		if (a->unstored[i].until >= since && a->unstored[i].since <= until)
			take_loss(i, a->unstored[i], a);
	if (a->list.nr)
		qsort(a->list.items, a->list.nr, sizeof(*a->list.items), compare_answer_lines);
	return 0;
}

/* ---- The answer ------------------------------------------------------------------------------ */

static json_t *label_json(const struct end_label *label)
{
	return json_pack("{s:s, s:s, s:o*, s:o*, s:s*, s:o*}", "kind", label->kind, "name",
			 label->name, "inside", label->inside ? json_true() : NULL, "gone",
			 label->gone ? json_true() : NULL, "host", label->host, "vports",
			 label->vports ? json_integer(label->vports) : NULL);
}

static json_t *line_json(const struct answering *a, const struct answer_line *line)
{
	static const char *const verdicts[] = {"allowed", "denied", "monitored"};
	const struct line_key *key = &line->key;
	const struct aggregate_sample *sample = &line->sample;
	const bool out = key->direction == DFW_OUT;
	const bool icmp = key->protocol == IPPROTO_ICMP || key->protocol == IPPROTO_ICMPV6;
	char protocol[16], local[ADDR_TEXT_LEN], remote[ADDR_TEXT_LEN];
	json_t *json = json_pack(
		"{s:o, s:o, s:s*, s:s, s:o*, s:s, s:b, s:I, s:I, s:I, s:I, s:[s*, s*, s*, s*], "
		"s:s}",
		"from", label_json(out ? key->vport : key->peer), "to",
		label_json(out ? key->peer : key->vport), "network",
		key->network[0] ? key->network : NULL, "proto",
		protocol_name(key->protocol, protocol), icmp ? "icmp_type" : "dport",
		key->port > 0 || (icmp && !key->port) ? json_integer(key->port) : NULL, "verdict",
		verdicts[key->verdict], "answered", key->answered, "flows", (json_int_t)line->flows,
		"bytes", (json_int_t)line->bytes, "first", (json_int_t)line->first, "last",
		(json_int_t)line->last, "rules", line->rules[0], line->rules[1], line->rules[2],
		line->rules[3], "side", direction_name(key->direction));

	if (strcmp(key->peer->kind, "name") == 0)
		json_object_set_new(json, "address",
				    json_string(addr_format(&sample->remote, remote)));
	if (line->former)
		json_object_set_new(json, "former", json_true());
	if (a->replays)
		json_object_set_new(json, "sample",
				    json_pack("{s:s, s:s, s:s, s:i, s:i, s:i, s:i, s:b}", "local",
					      addr_format(&sample->local, local), "remote",
					      addr_format(&sample->remote, remote), "name",
					      key->name, "sport", sample->source_port, "port",
					      sample->port, "fields", sample->fields, "vlan",
					      sample->vlan, "own", sample->own));
	return json;
}

static json_t *gaps_json(const struct answering *a)
{
	static const char *const names[] = {FLOW_LOG_LOSSES(FLOW_LOG_LOSS_NAME)};
	_cleanup_json_ json_t *list = json_array();

	for (int i = 0; i < NR_LOSSES; i++)
		for (const struct loss *gap = a->gaps[i]; gap < a->gaps[i] + MAX_GAPS; gap++)
			if (gap->count &&
			    json_array_append_new(list, json_pack("{s:s, s:I, s:I, s:I}", "reason",
								  names[i], "count",
								  (json_int_t)gap->count, "since",
								  (json_int_t)gap->since, "until",
								  (json_int_t)gap->until)) < 0)
				return NULL;
	return TAKE_PTR(list);
}

static void write_history_answer(FILE *out, struct answering *a, const char *note)
{
	_cleanup_json_ json_t *keys = json_array(), *rest = NULL;
	size_t nr = 0;

	fputs("{\"rows\":[", out);
	for (size_t i = 0; i < a->list.nr && ftell(out) < MAX_ANSWER; i++) {
		_cleanup_json_ json_t *line = line_json(a, a->list.items[i]);

		if (line && nr++)
			fputc(',', out);
		if (line)
			json_dumpf(line, out, JSON_COMPACT);
	}
	for (size_t i = 0; i < a->keys.nr && i < MAX_KEYS; i++)
		json_array_append_new(keys, json_string(a->keys.items[i]->key));
	rest = json_pack("{s:I, s:s*, s:o, s:I, s:I, s:s, s:O}", "more",
			 (json_int_t)a->more + (json_int_t)(a->list.nr - nr), "error",
			 note[0] ? note : NULL, "gaps", gaps_json(a), "since",
			 (json_int_t)flow_db_start(a->database), "now",
			 (json_int_t)a->database->now, "sum_by", a->by, "keys", keys);
	fputs("],", out);
	json_dumpf(rest, out, JSON_COMPACT | JSON_EMBED);
	fputc('}', out);
}

char *flow_log_answer(struct flow_db *database, struct cluster_copy *cluster,
		      const json_t *arguments, const struct loss losses[NR_LOSSES],
		      const char *note, const bool *abandoned)
{
	struct answering a = {
		.database = database,
		.cluster = cluster,
		.arguments = arguments,
		.abandoned = abandoned,
		.unstored = losses,
		.by = json_text_or(arguments, "sum_by", "vport"),
		.outside = json_text_or(arguments, "outside", "address"),
		.tag = json_text(arguments, "tag"),
		.network = json_text(arguments, "network"),
		.replays = json_is_true(json_object_get(arguments, "samples")),
		.only_denied = strcmp(json_text_or(arguments, "verdict", ""), "denied") == 0,
		.by_address = json_text(arguments, "addr"),
		.protocol = protocol_parse(json_text_or(arguments, "proto", "")),
		.port = json_number(arguments, "port"),
	};
	char *text = NULL;
	size_t bytes;
	FILE *out;

	out = arena_try(find_lines, &a) == 0 ? open_memstream(&text, &bytes) : NULL;
	if (out)
		write_history_answer(out, &a, note);
	if (out && fclose(out) != 0)
		free(TAKE_PTR(text));
	arena_free(&a.arena);
	return text;
}
