// SPDX-License-Identifier: GPL-2.0
/* policy suggest: makes rules that allow the recorded traffic, with the evidence in comments.
 * api/model/suggestion_merge.h decides their position in the active policy.
 *
 * A row of the flow log sums up the flows between two ends for one service. An end is a source or
 * destination: a vport, a tag's value, a group, a host name or an address. It is "outside" if it
 * stands for no vport. Vports are grouped by one tag, or else by their stem: the name without its
 * trailing number. The selection is the set of vports for which rules are wanted. */
#include <ctype.h>
#include <netinet/in.h>

#include "addr.h"
#include "api/model/suggestion_merge.h"
#include "api/pins/view.h"
#include "flow_log.h"
#include "flow_log_gaps.h"
#include "hash_table.h"
#include "instance.h"
#include "naming.h"
#include "policy/followed.h"
#include "policy/language/model.h"
#include "policy/language/words.h"
#include "policy_records.h"
#include "revisions.h"
#include "vport_records.h"

#define MAX_ADDRESSES 8	 /* addresses listed in one rule; more are summarised as prefixes */
#define MAX_PREFIXES  16 /* prefixes listed in one rule; more become `any` */
/* ports from FIRST_HIGH on that are listed for two ends; more become a range */
#define MAX_PORTS  8
#define FIRST_HIGH 1024
#define NAME_LEN   (MODEL_MAX_NAME + 1)

/* At the VM's end of a rule, `any` would leave out multicast and routed addresses. */
#define ALL_ADDRESSES "0.0.0.0/0, ::/0"

/* caps a row's flow count, so that no host's report can overflow a sum */
#define MAX_FLOWS_OF_ROW (1ULL << 40)

/* A set that keeps the order of insertion. It does not copy its strings. */
struct name_set {
	struct string_list names;
	struct hash_table table;
};

struct known_vport {
	const char *name;
	const char *tag; /* its value of the tag by which vports are grouped, or NULL */
	const char *host;
	bool has_moved;
	/* the active policy's groups that contain it; filled only with `by_group` */
	LIST_OF(const struct group *) groups;
};

/* The hosts of the vports that one end of a rule stands for. */
struct end_hosts {
	struct name_set names;
	bool any; /* one of the vports has migrated, so any host may have seen its traffic */
};

/* The logged traffic that a rule is made for. The times are seconds since 1970. */
struct evidence {
	unsigned long long flows;
	int64_t first;
	int64_t last;
};

struct suggested_rule {
	const char *direction; /* " in", " out", or "" between vports */
	struct name_set from;  /* names of groups, addresses, or "any" */
	struct name_set to;
	const char *service;
	bool answered;
	bool private_addresses;
	/* the only host to report this traffic, if it lacks the vports concerned; otherwise "" */
	const char *sole_reporter;
	struct evidence evidence;
};

/* The suggestion while it is being made. */
struct draft {
	struct arena *arena;
	const struct merge_plan *plan;
	const struct policy *active;
	LIST_OF(struct known_vport) vports;
	const struct string_list *ends; /* the names that select vports; empty: all vports */
	const char *key;		/* key of the tag by which vports are grouped, or NULL */
	bool by_group;			/* the ends are groups of the active policy */
	/* the clause " applied-to ..." for the new rules, or "" for all vports */
	const char *selection;

	struct hash_table group_names; /* maps an end_key() to the name of its group */
	struct hash_table hosts;       /* maps an end_key() to its struct end_hosts */
	struct name_set taken;	       /* names in use: "group web", "rule web-to-db", ... */
	LIST_OF(struct suggested_rule *) rules;
	struct hash_table rules_by_key;
	FILE *groups; /* the definitions of the new groups */

	unsigned long long flows;
	size_t nr_gone;	       /* number of rows skipped because their vport was deleted */
	size_t nr_unconfirmed; /* rows with a `sole_reporter` */
};

/* ---- Names ----------------------------------------------------------------------------------- */

static bool set_has(const struct name_set *set, const char *name)
{
	return table_find_name(&set->table, name);
}

static void set_add(struct arena *arena, struct name_set *set, const char *name)
{
	if (set_has(set, name))
		return;
	table_add_name(arena, &set->table, name, (void *)name);
	*list_push(arena, &set->names) = name;
}

static bool is_prefix(const char *text)
{

	struct dfw_addr address;
	uint32_t bits;

	return prefix_parse(text, &address, &bits) == 0;
}

/* Writes a quoted and escaped string of the policy language. The text may come from an untrusted
 * host. */
static void write_suggested_string(FILE *out, const char *text)
{
	fputc('"', out);
	for (; *text; text++) {
		if (strchr("\"\\", *text))
			fputc('\\', out);
		fputc(iscntrl((unsigned char)*text) ? '?' : *text, out);
	}
	fputc('"', out);
}

/* Writes a name, in quotes if it is a keyword. */
static void write_suggested_name(FILE *out, const char *name)
{
	if (name_plain(name))
		fputs(name, out);
	else
		write_suggested_string(out, name);
}

/* Keeps new_name() from giving this name. */
static void reserve_name(struct draft *made, const char *kind, const char *name)
{
	set_add(made->arena, &made->taken, arena_printf(made->arena, "%s %s", kind, name));
}

/* Reserves the names that the active policy contributes to the result. */
static void take_active_names(struct draft *made)
{
	const struct merge_plan *plan = made->plan;
	const struct policy *active = made->active;
	const size_t nr_rules = plan->all_vports ? plan->nr_rules_before : active->nr_rules;

	for (size_t i = 0; policy_nth_group(active, i); i++)
		reserve_name(made, "group", group_name(policy_nth_group(active, i)));
	for (size_t i = 0; i < active->tiers.nr; i++)
		if (merge_keeps_tier(plan, i))
			reserve_name(made, "tier", active->tiers.items[i]->name);
	for (size_t i = 0; plan->joins_tier && i < nr_rules; i++)
		reserve_name(made, "rule", active->rules[i]->name);
}

/* Makes a valid and new name of a "group", "tier" or "rule". It resembles `wanted`. */
static const char *new_name(struct draft *made, const char *kind, const char *wanted,
			    char name[NAME_LEN])
{
	const bool odd = !isalnum((unsigned char)wanted[0]) || strncmp(wanted, "dfw", 3) == 0 ||
			 strcmp(wanted, "any") == 0 || strcmp(wanted, "any-vport") == 0 ||
			 is_prefix(wanted);
	const int length = snprintf(name, NAME_LEN, "%s%.46s", odd ? "x-" : "", wanted);
	char key[NAME_LEN + 8];

	for (char *at = name; *at; at++)
		if (!isalnum((unsigned char)*at) && !strchr("_.-", *at))
			*at = '_';
	for (int n = 2;; snprintf(name + length, 14, "-%d", n++)) {
		snprintf(key, sizeof(key), "%s %s", kind, name);
		if (!set_has(&made->taken, key))
			break;
	}
	reserve_name(made, kind, name);
	return name;
}

/* ---- Groups ---------------------------------------------------------------------------------- */

/* Returns a vport's name without its final number: "web" for "web-12". "12" stays as it is. */
static const char *stem(const char *vport, char text[DFW_VPORT_NAME_LEN])
{
	size_t length;

	snprintf(text, DFW_VPORT_NAME_LEN, "%s", vport);
	length = strlen(text);
	while (length > 1 &&
	       (isdigit((unsigned char)text[length - 1]) || strchr("-_.", text[length - 1])))
		text[--length] = '\0';
	if (isdigit((unsigned char)text[0]))
		return vport;
	return text;
}

/* Writes the vports that lack the tag and whose names have this stem. */
static void write_vports_of_stem(FILE *out, const struct draft *made, const char *wanted)
{
	char text[DFW_VPORT_NAME_LEN];
	const char *separator = "";

	list_for_each (vport, &made->vports) {
		if (vport->tag || !streq(stem(vport->name, text), wanted))
			continue;
		fprintf(out, "%svport \"%s\"", separator, vport->name);
		separator = ", ";
	}
}

/* Writes the member `tag KEY=VALUE`. */
static void write_suggested_tag(FILE *out, const char *key, const char *value)
{
	fputs("tag ", out);
	if (name_plain(key))
		fputs(key, out);
	else
		write_suggested_string(out, key);
	fputc('=', out);
	if (name_valid(value))
		fputs(value, out);
	else
		write_suggested_string(out, value);
}

/* Whether the active policy has a group of this name with just this member. */
static bool active_group_is(const struct draft *made, const char *name, const char *member)
{
	const struct group *group = policy_group(made->active, name);
	_cleanup_free_ char *text = NULL;

	return group && group_size(group) == 1 && group_member_text(group, 0, &text) == 0 &&
	       strcmp(text, member) == 0;
}

/* Identifies an end of a rule. All vports with the same stem are one end. */
static const char *end_key(struct arena *arena, enum traffic_end_kind kind, const char *name)
{
	char text[DFW_VPORT_NAME_LEN];

	if (kind == END_KIND_VPORT)
		name = stem(name, text);
	return arena_printf(arena, "%d %s", kind, name);
}

/* Returns the name of the group for a tag's value, a vport's stem or a host name, and defines the
 * group at its first use. Returns NULL if it would be empty. */
static const char *define_group(struct draft *made, const struct traffic_end *end)
{
	const char *key = end_key(made->arena, end->kind, end->name);
	const char *known = table_find_name(&made->group_names, key);
	char name[NAME_LEN], text[DFW_VPORT_NAME_LEN];
	_cleanup_free_ char *members = NULL;
	const char *wanted = end->name;
	size_t bytes;
	FILE *out;

	if (known)
		return known;
	out = must_have(open_memstream(&members, &bytes));
	if (end->kind == END_KIND_TAG) {
		write_suggested_tag(out, made->key, wanted);
	} else if (end->kind == END_KIND_NAME) {
		fprintf(out, "fqdn \"%s\"", wanted);
	} else {
		wanted = stem(wanted, text);
		write_vports_of_stem(out, made, wanted);
	}
	if (fclose(out) != 0 || !members[0])
		return NULL;
	if (active_group_is(made, wanted, members)) {
		snprintf(name, sizeof(name), "%s", wanted);
	} else {
		fputs("group ", made->groups);
		write_suggested_name(made->groups, new_name(made, "group", wanted, name));
		fprintf(made->groups, " { %s }\n", members);
	}
	return table_add_name(made->arena, &made->group_names, key,
			      arena_strdup(made->arena, name));
}

/* Returns the group name, address or "any" that stands for an end in a rule. Returns NULL if the
 * end no longer exists or is invalid. */
static const char *suggested_end(struct draft *made, const struct traffic_end *end)
{
	if (end->kind == END_KIND_OUTSIDE)
		return "any";
	if (end->kind == END_KIND_ADDRESS && is_prefix(end->name))
		return end->name;
	if (end->kind == END_KIND_GROUP && policy_group(made->active, end->name))
		return end->name;
	if (end->kind == END_KIND_VPORT || (end->kind == END_KIND_TAG && made->key) ||
	    (end->kind == END_KIND_NAME && policy_name_valid(end->name)))
		return define_group(made, end);
	return NULL;
}

/* ---- Vports and their hosts ------------------------------------------------------------------ */

/* Returns the hosts of the end's vports, or NULL if it has no vport. */
static struct end_hosts *hosts_of(const struct draft *made, enum traffic_end_kind kind,
				  const char *name)
{
	return table_find_name(&made->hosts, end_key(made->arena, kind, name));
}

static void add_to_end(struct draft *made, enum traffic_end_kind kind, const char *name,
		       const struct known_vport *vport)
{
	struct end_hosts *hosts = hosts_of(made, kind, name);

	if (!hosts) {
		hosts = arena_new(made->arena, struct end_hosts, 1);
		table_add_name(made->arena, &made->hosts, end_key(made->arena, kind, name), hosts);
	}
	set_add(made->arena, &hosts->names, vport->host);
	if (vport->has_moved)
		hosts->any = true;
}

/* Lists the groups of the active policy that hold the vport. */
static void find_groups(struct draft *made, const struct vport_info *info,
			struct known_vport *vport)
{
	_cleanup_json_ json_t *json = record_encode(vport_info, info);
	_cleanup_spec_ struct vport_spec *spec = NULL;
	_cleanup_free_ bool *holds = NULL;
	struct policy_vport model;

	if (spec_from_json(json, &spec) < 0)
		return;
	model = vport_of_spec(spec);
	holds = policy_groups_of(made->active, &(struct group_query){.vport = &model});
	for (size_t i = 0; holds && policy_nth_group(made->active, i); i++)
		if (holds[i])
			*list_push(made->arena, &vport->groups) = policy_nth_group(made->active, i);
}

/* Notes a vport, and its host for each end that it may be a part of. */
static void add_vport(struct draft *made, const struct vport_info *info)
{
	struct known_vport *vport = list_push(made->arena, &made->vports);

	vport->name = info->name;
	vport->host = string_or(info->status.host, "");
	vport->has_moved = EPOCH_HAS_MOVED(info->status.epoch);
	if (made->key)
		vport->tag = string_map_get(&info->status.settings.tags, made->key);
	if (made->by_group)
		find_groups(made, info, vport);

	if (vport->tag)
		add_to_end(made, END_KIND_TAG, vport->tag, vport);
	else
		add_to_end(made, END_KIND_VPORT, vport->name, vport);
	list_for_each (group, &vport->groups)
		add_to_end(made, END_KIND_GROUP, (*group)->name, vport);
}

/* A compromised host could invent traffic to get a rule that exposes other hosts' VMs. The VMs at
 * risk are the row's destination, or its source if the destination is outside. If only one host
 * reports the row, and it has none of those VMs, returns its name. Otherwise returns "". */
static const char *unconfirmed_reporter(const struct draft *made, const struct flow_log_row *row)
{
	const struct traffic_end *opened = row->path.to.inside ? &row->path.to : &row->path.from;
	const struct end_hosts *hosts;

	if (row->reported_by.nr != 1 || !row->answered)
		return "";
	hosts = hosts_of(made, opened->kind, opened->name);
	if (hosts && (hosts->any || set_has(&hosts->names, row->reported_by.items[0])))
		return "";
	return row->reported_by.items[0];
}

/* ---- Rules ----------------------------------------------------------------------------------- */

/* Whether the protocol of this name has ports. */
static bool has_ports(const char *protocol)
{
	return !strcmp(protocol, "tcp") || !strcmp(protocol, "udp") || !strcmp(protocol, "sctp");
}

/* Whether the named service, the policy's own or a built-in one, has a connection tracking helper,
 * as FTP does. */
static bool has_helper(const struct policy *policy, const char *name)
{
	for (size_t i = 0; i < policy->services.nr; i++)
		if (strcmp(policy->services.items[i]->name, name) == 0)
			return policy->services.items[i]->traffic.helpers[0].kind != 0;
	for (size_t i = 0; built_in_services[i].name; i++)
		if (strcmp(built_in_services[i].name, name) == 0)
			return strstr(built_in_services[i].text, " helper ") != NULL;
	return false;
}

/* Returns a row's service in the policy language, such as "https" or "tcp 5432". With `many_high`,
 * unnamed high ports are taken to be dynamically negotiated, and become one range. */
static const char *suggested_service(struct draft *made, const struct flow_log_row *row,
				     bool many_high)
{
	const uint8_t number = (uint8_t)protocol_parse(row->path.proto);
	const uint8_t type = (uint8_t)row->path.icmp_type.value;
	const uint16_t port = row->path.dport;
	const char *name = row->service;
	char protocol[16];

	protocol_name(number, protocol);
	if (row->path.icmp_type.set && (number == IPPROTO_ICMP || number == IPPROTO_ICMPV6)) {
		const uint8_t echo_request = number == IPPROTO_ICMP ? 8 : 128;

		if (type == echo_request)
			return "ping";
		return arena_printf(made->arena, "%s %d", protocol, type);
	}
	if (!has_ports(protocol))
		return arena_printf(made->arena, "protocol %s", protocol);
	if (!port || (many_high && port >= FIRST_HIGH && !name))
		return arena_printf(made->arena, "%s %d-65535", protocol, FIRST_HIGH);
	/* Avoid services with a helper: their data connections would bypass the denials that
	 * precede the suggested rules. */
	if (!name || (made->plan->nr_rules_before && has_helper(made->active, name)))
		return arena_printf(made->arena, "%s %d", protocol, port);
	return name;
}

static void add_evidence(struct evidence *sum, const struct evidence *more)
{
	sum->flows += MIN(more->flows, MAX_FLOWS_OF_ROW);
	sum->first = MIN(sum->first, more->first);
	sum->last = MAX(sum->last, MIN(more->last, UINT32_MAX));
}

/* Returns the counter, in the table `counts`, of the high ports between the row's ends. */
static size_t *high_ports_of(struct draft *made, struct hash_table *counts,
			     const struct flow_log_row *row)
{
	const struct traffic_path *path = &row->path;
	const char *key = arena_printf(made->arena, "%d %s %d %s %d %s %s", row->answered,
				       unconfirmed_reporter(made, row), path->from.kind,
				       path->from.name, path->to.kind, path->to.name, path->proto);

	return table_add_name(made->arena, counts, key, arena_new(made->arena, size_t, 1));
}

/* Whether a flow log row warrants a rule. A VM's unanswered datagrams get a commented-out one. */
static bool deserves_rule(const struct flow_log_row *row)
{
	const bool datagram_of_vm =
		streq(row->path.proto, "udp") && row->path.dport && row->path.from.inside;

	return row->verdict != TRAFFIC_DENIED && (row->answered || datagram_of_vm);
}

static const char *direction_of(const struct traffic_path *path)
{
	if (!path->from.inside)
		return " in";
	if (!path->to.inside)
		return " out";
	return "";
}

/* Whether the peer is a public host name that has resolved to a private address. */
static bool needs_private_addresses(const struct traffic_path *path)
{
	const struct traffic_end *peer = path->to.inside ? &path->from : &path->to;
	struct dfw_addr address;

	return peer->kind == END_KIND_NAME && path->address &&
	       addr_parse(path->address, &address) == 0 &&
	       policy_name_needs_private(peer->name, &address);
}

/* Returns a key that is equal for rules that can be merged. `ends` is the source or destination
 * that they must have in common. */
static const char *rule_key(struct arena *arena, const struct suggested_rule *rule,
			    const char *ends)
{
	return arena_printf(arena, "%d,%d,%s,%s,%s,%s", rule->answered, rule->private_addresses,
			    rule->sole_reporter, rule->direction, rule->service, ends);
}

/* Adds a row to its rule, which is created if necessary. There is one rule per destination and
 * service, listing all sources. If the destination is outside, there is one per source and service,
 * listing the destinations. */
static void suggest_for_row(struct draft *made, const struct flow_log_row *row, bool many_high)
{
	const char *from = suggested_end(made, &row->path.from);
	const char *to = suggested_end(made, &row->path.to);
	const struct suggested_rule wanted = {
		.direction = direction_of(&row->path),
		.service = suggested_service(made, row, many_high),
		.answered = row->answered,
		.private_addresses = needs_private_addresses(&row->path),
		.sole_reporter = unconfirmed_reporter(made, row),
		.evidence.first = UINT32_MAX,
	};
	struct suggested_rule *rule;
	const char *key;

	if (!from || !to) {
		made->nr_gone++;
		return;
	}
	key = rule_key(made->arena, &wanted, row->path.to.inside ? to : from);
	rule = table_find_name(&made->rules_by_key, key);
	if (!rule) {
		rule = arena_copy(made->arena, &wanted, sizeof(wanted));
		table_add_name(made->arena, &made->rules_by_key, key, rule);
		*list_push(made->arena, &made->rules) = rule;
	}
	set_add(made->arena, &rule->from, from);
	set_add(made->arena, &rule->to, to);
	add_evidence(&rule->evidence, &(struct evidence){row->flows, row->first, row->last});
	if (rule->sole_reporter[0])
		made->nr_unconfirmed++;
	else if (row->answered)
		made->flows += MIN(row->flows, MAX_FLOWS_OF_ROW);
}

static int compare_names(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* Returns a text that is the same for equal sets. */
static const char *set_key(struct arena *arena, const struct name_set *set)
{
	struct string_list sorted;
	size_t bytes = 1;
	char *key, *end;

	record_copy(string_list, arena, &sorted, &set->names);
	list_sort(&sorted, compare_names);
	list_for_each (name, &sorted)
		bytes += strlen(*name) + 1;
	key = end = arena_alloc(arena, bytes);
	list_for_each (name, &sorted)
		end += sprintf(end, "%s,", *name);
	return key;
}

/* Joins the rules that differ only in their destination, as those of a monitoring server do. */
static void join_destinations(struct draft *made)
{
	struct arena *arena = made->arena;
	struct hash_table firsts = {};
	size_t nr_kept = 0;

	for (size_t i = 0; i < made->rules.nr; i++) {
		struct suggested_rule *rule = made->rules.items[i];
		const char *key = rule_key(arena, rule, set_key(arena, &rule->from));
		struct suggested_rule *first = table_add_name(arena, &firsts, key, rule);

		if (first == rule) {
			made->rules.items[nr_kept++] = rule;
			continue;
		}
		list_for_each (name, &rule->to.names)
			set_add(arena, &first->to, *name);
		add_evidence(&first->evidence, &rule->evidence);
	}
	made->rules.nr = nr_kept;
}

/* Makes the rules and their groups for the rows of the flow log. */
static void suggest_rules(struct draft *made, const struct flow_log_row_list *rows)
{
	struct hash_table counts = {};

	list_for_each (row, rows)
		if (deserves_rule(row) && row->path.dport >= FIRST_HIGH)
			*high_ports_of(made, &counts, row) += 1;
	list_for_each (row, rows)
		if (deserves_rule(row))
			suggest_for_row(made, row, *high_ports_of(made, &counts, row) > MAX_PORTS);
	join_destinations(made);
}

/* ---- The text -------------------------------------------------------------------------------- */

/* Returns the /24 or /64 around an address. Returns the name of a group as it is. */
static const char *subnet_of(struct arena *arena, const char *end)
{
	char text[PREFIX_TEXT_LEN];
	struct dfw_addr address;
	uint32_t bits;

	if (prefix_parse(end, &address, &bits) < 0)
		return end;
	bits = addr_is_v4(&address) ? DFW_V4_PREFIX_BITS + 24 : 64;
	addr_mask(&address, bits);
	return arena_strdup(arena, prefix_format(&address, bits, text));
}

static size_t count_prefixes(const struct name_set *ends)
{
	size_t nr = 0;

	list_for_each (name, &ends->names)
		if (is_prefix(*name))
			nr++;
	return nr;
}

/* Returns the ends with many addresses widened to their subnets, or to `any`. */
static struct string_list widened_ends(struct arena *arena, const struct name_set *ends)
{
	struct name_set subnets = {};
	struct string_list any = {};

	if (count_prefixes(ends) > MAX_ADDRESSES) {
		list_for_each (name, &ends->names)
			set_add(arena, &subnets, subnet_of(arena, *name));
		ends = &subnets;
	}
	if (count_prefixes(ends) <= MAX_PREFIXES && !set_has(ends, "any"))
		return ends->names;
	*list_push(arena, &any) = "any";
	return any;
}

/* Writes `before` and the list of ends. */
static void write_suggested_ends(FILE *out, const char *before, const struct string_list *ends)
{
	list_for_each (name, ends) {
		fputs(before, out);
		if (streq(*name, "any") || is_prefix(*name))
			fputs(*name, out);
		else
			write_suggested_name(out, *name);
		before = ", ";
	}
}

/* Returns "GROUP-" for the name of a rule if the ends are a single group, or else "". */
static const char *name_part(struct arena *arena, const struct string_list *ends)
{
	const char *name = ends->items[0];

	if (ends->nr > 1 || !name_valid(name) || isdigit((unsigned char)name[0]) ||
	    streq(name, "any"))
		return "";
	return arena_printf(arena, "%.20s-", name);
}

/* Whether the ends have a prefix or `any`, which stand for more than the peers that were seen. */
static bool has_wide_end(const struct string_list *ends)
{
	list_for_each (name, ends)
		if (streq(*name, "any") || strchr(*name, '/'))
			return true;
	return false;
}

static void write_evidence(FILE *out, const struct suggested_rule *rule, bool wide)
{
	const struct evidence *evidence = &rule->evidence;
	char first[32], last[32];

	fprintf(out, "\t# %llu flow%s", evidence->flows, evidence->flows == 1 ? "" : "s");
	if (!rule->answered)
		fputs(" without an answer", out);
	fprintf(out, ", %.16s to %.16s UTC", time_text(evidence->first, first),
		time_text(evidence->last, last));
	if (wide)
		fputs("; wider than the traffic", out);
	if (rule->sole_reporter[0])
		fprintf(out, "; not confirmed: reported only by host %s", rule->sole_reporter);
	fputc('\n', out);
}

/* Writes a rule below its evidence. With weak evidence the rule is commented out. */
static void write_suggested_rule(FILE *out, struct draft *made, const struct suggested_rule *rule)
{
	const struct string_list from = widened_ends(made->arena, &rule->from);
	const struct string_list to = widened_ends(made->arena, &rule->to);
	const char *service = rule->service;
	const bool wide = has_wide_end(&from) || has_wide_end(&to) || strstr(service, "-65535") ||
			  strstr(service, "protocol icmp");
	const char *wanted = arena_printf(made->arena, "%s%s%.20s", name_part(made->arena, &from),
					  name_part(made->arena, &to), service);
	char name[NAME_LEN];

	write_evidence(out, rule, wide);
	fputc('\t', out);
	if (!rule->answered || rule->sole_reporter[0])
		fputs("# ", out);
	write_suggested_name(out, new_name(made, "rule", wanted, name));
	fprintf(out, ": allow%s", rule->direction);
	write_suggested_ends(out, " from ", &from);
	write_suggested_ends(out, " to ", &to);
	fputs(" service ", out);
	if (strchr(service, ' '))
		fputs(service, out);
	else
		write_suggested_name(out, service);
	if (rule->private_addresses)
		fputs(" private-addresses", out);
	if (made->plan->joins_tier)
		fputs(made->selection, out);
	fputc('\n', out);
}

/* Writes " applied-to " before the first item of that clause, and `separator` before the others. */
static void begin_member(FILE *out, size_t index, const char *separator)
{
	if (index)
		fputs(separator, out);
	else
		fputs(" applied-to ", out);
}

static bool has_vport(const struct draft *made, const char *name)
{
	list_for_each (vport, &made->vports)
		if (streq(vport->name, name))
			return true;
	return false;
}

/* Writes the vports that the names select, as the members of `applied-to`. Returns their number. */
static size_t write_selection(FILE *out, struct draft *made)
{
	size_t nr = 0;

	list_for_each (name, made->ends) {
		if (hosts_of(made, END_KIND_TAG, *name)) {
			begin_member(out, nr++, ", ");
			write_suggested_tag(out, made->key, *name);
		}
		if (hosts_of(made, END_KIND_GROUP, *name)) {
			begin_member(out, nr++, ", ");
			write_suggested_name(out, *name);
		}
		if (has_vport(made, *name)) {
			begin_member(out, nr++, ", ");
			fprintf(out, "vport \"%s\"", *name);
		}
	}
	return nr;
}

static bool is_selected(const struct draft *made, const struct known_vport *vport)
{
	list_for_each (group, &vport->groups)
		if (string_list_has(made->ends, (*group)->name))
			return true;
	return string_list_has(made->ends, vport->name) ||
	       (vport->tag && string_list_has(made->ends, vport->tag));
}

/* Returns the first of the operator's groups that holds the vport and has no addresses, or NULL. */
static const char *first_vport_group(const struct known_vport *vport)
{
	for (size_t i = 0; i < vport->groups.nr; i++) {
		const struct group *group = vport->groups.items[i];

		if (!group->has_addresses && !group->excepts_addresses &&
		    !file_is_followed(group->place.file))
			return group->name;
	}
	return NULL;
}

/* Writes a vport outside the selection as a member of `applied-to`: by its tag or its first group,
 * or else by its name. `written` has the members so far. */
static void write_unselected_vport(FILE *out, const struct draft *made,
				   const struct known_vport *vport, struct name_set *written)
{
	const char *group = string_or(vport->tag, first_vport_group(vport));
	const char *key;

	if (group)
		key = arena_printf(made->arena, "group %s", group);
	else
		key = arena_printf(made->arena, "vport %s", vport->name);
	if (set_has(written, key))
		return;
	begin_member(out, written->names.nr, ",\n\t\t");
	set_add(made->arena, written, key);
	if (vport->tag) {
		write_suggested_tag(out, made->key, vport->tag);
	} else if (group) {
		write_suggested_name(out, group);
	} else {
		fputs("vport ", out);
		write_suggested_string(out, vport->name);
	}
}

/* The suggested policy drops by default. If the active one allows by default, writes rules that
 * keep allowing the traffic of the existing vports outside the selection. Returns 0 or -ENOMEM. */
static int write_unsegmented(FILE *out, struct draft *made)
{
	static const struct {
		const char *name, *text;
	} rules[DFW_DIRECTIONS] = {
		[DFW_IN] = {"open-in", "allow in to " ALL_ADDRESSES},
		[DFW_OUT] = {"open-out", "allow out from " ALL_ADDRESSES},
	};
	const struct default_rule *defaults = made->active->defaults;
	const bool untiered = made->plan->untiered;
	struct name_set written = {};
	_cleanup_free_ char *others = NULL;
	bool allows[DFW_DIRECTIONS];
	char name[NAME_LEN];
	size_t bytes, i;
	_cleanup_fclose_ FILE *members = open_memstream(&others, &bytes);

	if (!members)
		return -ENOMEM;
	for (i = 0; i < DFW_DIRECTIONS; i++)
		allows[i] = defaults[i].given && defaults[i].action == DFW_ACTION_ALLOW;
	if (made->plan->all_vports || (!allows[DFW_IN] && !allows[DFW_OUT]))
		return 0;
	list_for_each (vport, &made->vports)
		if (!is_selected(made, vport))
			write_unselected_vport(members, made, vport, &written);
	if (fflush(members) != 0)
		return -ENOMEM;
	if (!others[0])
		return 0;
	fputs("# These VMs were not selected and stay open. Any other VM gets the default.\n", out);
	if (!untiered)
		fprintf(out, "tier %s%s {\n", new_name(made, "tier", "unsegmented", name), others);
	for (i = 0; i < DFW_DIRECTIONS; i++)
		if (allows[i])
			fprintf(out, "\t%s: %s%s%s\n", new_name(made, "rule", rules[i].name, name),
				rules[i].text, untiered ? others : "",
				defaults[i].log ? " log" : "");
	if (!untiered)
		fputs("}\n", out);
	return 0;
}

/* Writes the comment above the rules. It names the hosts and flows that the text lacks. */
static void write_suggested_head(FILE *out, const struct draft *made,
				 const struct flow_log_coverage *coverage)
{
	char since[32];

	fprintf(out, "# Made of %llu answered flows. All other traffic", made->flows);
	if (!made->plan->all_vports)
		fputs(" of the selected vports", out);
	fputs(" is dropped.\n", out);
	if (made->plan->nr_rules_before)
		fputs("# The existing rules above take precedence, whether they deny or allow.\n",
		      out);
	if (coverage->since)
		fprintf(out, "# All hosts remember since %s.\n", time_text(coverage->since, since));
	list_for_each (note, &coverage->notes)
		fprintf(out, "# Incomplete: %.*s\n", (int)strcspn(*note, "\r\n"), *note);
	if (made->nr_gone)
		fprintf(out, "# %zu kinds of traffic of deleted vports have no rule.\n",
			made->nr_gone);
}

/* Writes the rules, in a new tier unless they join an existing one. */
static void write_suggested_tier(FILE *out, struct draft *made)
{
	const bool new_tier = !made->plan->joins_tier;
	char name[NAME_LEN];

	if (new_tier)
		fprintf(out, "tier %s%s {\n", new_name(made, "tier", "seen", name),
			made->selection);
	list_for_each (rule, &made->rules)
		write_suggested_rule(out, made, *rule);
	if (!made->plan->all_vports)
		fprintf(out, "\t%s: drop from " ALL_ADDRESSES " to " ALL_ADDRESSES " log%s\n",
			new_name(made, "rule", "rest", name), new_tier ? "" : made->selection);
	if (new_tier)
		fputs("}\n", out);
}

/* Sets made->selection. Returns 0, or -EINVAL by fail() if it would be empty. */
static int choose_selection(struct draft *made)
{
	_cleanup_free_ char *text = NULL;
	size_t bytes;
	FILE *out = must_have(open_memstream(&text, &bytes));
	const size_t nr_members = write_selection(out, made);

	if (fclose(out) != 0)
		out_of_memory();
	made->selection = arena_strdup(made->arena, text);
	if (made->plan->all_vports && made->plan->confined)
		made->selection = " applied-to any-vport";
	if (nr_members || made->plan->all_vports)
		return 0;
	if (made->key)
		return fail(-EINVAL,
			    "the selection has no vport, and no value of the tag %s with one",
			    made->key);
	return fail(-EINVAL, "the selection has no vport, and no group with one");
}

/* Writes the groups and rules, and merges them with the active policy into *merged. Adds warnings
 * to log->coverage.notes about traffic that got no rule. */
static int write_suggestion(struct draft *made, struct flow_log_result *log,
			    struct merged_policy *merged)
{
	struct string_list *notes = &log->coverage.notes;
	struct arena *arena = made->arena;
	_cleanup_free_ char *groups = NULL, *rules = NULL, *last = NULL;
	size_t bytes[3];
	_cleanup_fclose_ FILE *groups_out = must_have(open_memstream(&groups, &bytes[0]));
	_cleanup_fclose_ FILE *rules_out = must_have(open_memstream(&rules, &bytes[1]));
	_cleanup_fclose_ FILE *last_out = must_have(open_memstream(&last, &bytes[2]));
	int r = choose_selection(made);

	if (r < 0)
		return r;
	made->groups = groups_out;
	take_active_names(made);
	suggest_rules(made, &log->rows);
	if (log->more)
		*list_push(arena, notes) =
			arena_printf(arena, "%llu rows of the flow log were too many",
				     (unsigned long long)log->more);
	if (made->nr_unconfirmed)
		*list_push(arena, notes) =
			arena_printf(arena,
				     "%zu kinds of traffic are reported only by a host "
				     "without those vports; their rules are comments",
				     made->nr_unconfirmed);
	write_suggested_head(rules_out, made, &log->coverage);
	write_suggested_tier(rules_out, made);
	if (write_unsegmented(last_out, made) < 0 || fflush(groups_out) != 0 ||
	    fflush(rules_out) != 0 || fflush(last_out) != 0)
		return -ENOMEM;
	return merge_suggestion(arena, made->plan, &(struct suggested_texts){groups, rules, last},
				merged);
}

static int suggest_policy(const struct dfw_context *context, struct arena *arena,
			  const struct flow_log_selection *selection,
			  struct policy_suggestion *result)
{
	struct flow_log_arguments query = {
		.selection = *selection, .outside = OUTSIDE_BY_NAME, .limit = INT32_MAX};
	_cleanup_(merge_plan_free) struct merge_plan plan = {};
	struct draft made = {.arena = arena, .plan = &plan, .ends = &selection->ends};
	_cleanup_json_ json_t *active = NULL;
	struct merged_policy merged = {};
	struct vport_info_list vports;
	struct flow_log_result log;
	int r = operation_invoke(vport_list, context, arena, NULL, &vports);

	if (r < 0)
		return r;
	query.selection.sum_by = string_or(selection->sum_by, "tag");
	r = read_flow_log(context, arena, &query, WEEK_S, &log);
	if (r < 0)
		return r;
	r = revisions_base(context->instance, &active);
	if (r < 0)
		return r;
	r = merge_plan_make(bundle_meant(active), selection->ends.nr == 0, &plan);
	if (r < 0)
		return r;

	made.active = plan.draft.policy;
	made.by_group = streq(log.sum_by, "group");
	if (strncmp(log.sum_by, "tag:", strlen("tag:")) == 0)
		made.key = log.sum_by + strlen("tag:");
	list_for_each (vport, &vports)
		add_vport(&made, vport);
	note_stateless_rules(context, arena, made.active, NULL, &log.coverage.notes);
	r = write_suggestion(&made, &log, &merged);
	if (r < 0)
		return r;

	result->bundle = merged.bundle;
	result->text = merged.text;
	result->flows = made.flows;
	result->sum_by = log.sum_by;
	result->coverage = log.coverage;
	result->coverage.complete = log.coverage.notes.nr == 0;
	return r;
}
OPERATION_RUNS(policy_suggest, suggest_policy);

const struct operation operation_policy_suggest = {
	.name = "policy-suggest",
	.help = "a policy that allows the remembered traffic",
	.signature = signature_of_policy_suggest,
	.run = stub_policy_suggest,
};
