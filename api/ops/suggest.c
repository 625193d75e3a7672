// SPDX-License-Identifier: GPL-2.0
/* policy suggest: makes rules that allow the recorded traffic, with the evidence in comments.
 * api/model/suggestion_merge.h decides their position in the active policy. */
#include <ctype.h>

#include "addr.h"
#include "api/model/suggestion_merge.h"
#include "api/pins/view.h"
#include "flow_log.h"
#include "revisions.h"
#include "flow_log_gaps.h"
#include "instance.h"
#include "naming.h"
#include "policy/followed.h"
#include "policy/language/model.h"
#include "policy/language/words.h"

#define MAX_ADDRESSES 8	 /* named in a rule; more become prefixes */
#define MAX_PREFIXES  16 /* more become any */
#define MAX_PORTS     8	 /* high ports between two ends; more become a range */
#define FIRST_HIGH    1024
#define NAME_LEN      (MODEL_MAX_NAME + 1)

/* At the VM's end of a rule, `any` would leave out multicast and routed addresses. */
#define ALL_ADDRESSES "0.0.0.0/0, ::/0"

/*
 * JSON objects serve as maps that keep the order of insertion. An end is the name of a group, or an
 * address.
 *	names	{"tag web": "web", "name api.example.org": ..}: the groups' names, by their meaning
 *	taken	{"web": true, "rule web-to-db": true, ..}
 *	rules	{KEY: {"service", "from": {END: true}, "to", "side", "doubt", "flows", "first",
 *		"last"}}
 *	holders	{"tag web": {HOST: true}, ..}: the hosts of an end's vports; "*": one has moved
 */
struct suggestion_of_policy {
	const struct merge_plan *plan;
	const struct policy *active;
	const json_t *vports;
	const json_t *ends;    /* the names that select vports; empty or NULL: all vports */
	const char *key;       /* the tag that makes the groups, or NULL */
	bool by_group;	       /* the ends are groups of the active policy */
	const char *selection; /* " applied-to ...", or "" for all vports */
	json_t *names, *taken, *rules, *holders;
	FILE *groups;
	json_int_t flows, gone, doubted;
};

/* The member of that name, made as an empty object if it is not there. */
static json_t *entry(json_t *object, const char *name)
{
	if (!json_object_get(object, name))
		json_object_set_new(object, name, json_object());
	return json_object_get(object, name);
}

/* Writes a string of the language. Other hosts' texts are not trusted. */
static void write_suggested_string(FILE *out, const char *text)
{
	fputc('"', out);
	for (; *text; text++)
		fprintf(out, "%s%c", strchr("\"\\", *text) ? "\\" : "",
			iscntrl((unsigned char)*text) ? '?' : *text);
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
static void reserve_name(struct suggestion_of_policy *made, const char *kind, const char *name)
{
	char key[NAME_LEN + 8];

	snprintf(key, sizeof(key), "%s %s", kind, name);
	json_object_set_new(made->taken, key, json_true());
}

/* Reserves the names that the active policy contributes to the result. */
static void take_active_names(struct suggestion_of_policy *made)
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

/* Makes a valid and new name of a "group", "tier" or "rule". It resembles `wish`. */
static const char *new_name(struct suggestion_of_policy *made, const char *kind, const char *wish,
			    char name[NAME_LEN])
{
	struct dfw_addr address;
	uint32_t bits;
	const bool odd = !isalnum((unsigned char)wish[0]) || strncmp(wish, "dfw", 3) == 0 ||
			 strcmp(wish, "any") == 0 || strcmp(wish, "any-vport") == 0 ||
			 prefix_parse(wish, &address, &bits) == 0;
	const int length = snprintf(name, NAME_LEN, "%s%.46s", odd ? "x-" : "", wish);
	char key[NAME_LEN + 8];

	for (char *at = name; *at; at++)
		*at = isalnum((unsigned char)*at) || strchr("_.-", *at) ? *at : '_';
	for (int n = 2;; snprintf(name + length, 14, "-%d", n++)) {
		snprintf(key, sizeof(key), "%s %s", kind, name);
		if (!json_object_get(made->taken, key))
			break;
	}
	json_object_set_new(made->taken, key, json_true());
	return name;
}

/* ---- Groups ---------------------------------------------------------------------------------- */

/* Returns the vport's value of the tag that makes the groups, or NULL. */
static const char *tag_of(const struct suggestion_of_policy *made, const json_t *vport)
{
	return made->key ? json_text(json_object_get(vport, "tags"), made->key) : NULL;
}

/* "web-12" -> "web"; "12" stays. */
static const char *stem(const char *vport, char text[DFW_VPORT_NAME_LEN])
{
	size_t length;

	snprintf(text, DFW_VPORT_NAME_LEN, "%s", vport);
	length = strlen(text);
	while (length > 1 &&
	       (isdigit((unsigned char)text[length - 1]) || strchr("-_.", text[length - 1])))
		text[--length] = '\0';
	return isdigit((unsigned char)text[0]) ? vport : text;
}

/* Writes the vports without the tag whose names begin alike. Returns their number. */
static size_t write_vports_of_stem(FILE *out, const struct suggestion_of_policy *made,
				   const char *wanted)
{
	char text[DFW_VPORT_NAME_LEN];
	const json_t *vport;
	size_t i, nr = 0;

	json_array_foreach (made->vports, i, vport) {
		const char *name = json_text_or(vport, "name", "");

		if (tag_of(made, vport) || strcmp(stem(name, text), wanted) != 0)
			continue;
		if (out)
			fprintf(out, "%svport \"%s\"", nr ? ", " : "", name);
		nr++;
	}
	return nr;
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
static bool active_group_is(const struct suggestion_of_policy *made, const char *name,
			    const char *member)
{
	const struct group *group = policy_group(made->active, name);
	_cleanup_free_ char *text = NULL;

	return group && group_size(group) == 1 && group_member_text(group, 0, &text) == 0 &&
	       strcmp(text, member) == 0;
}

/* Returns the name of the group for a tag's value, a stem or a host name, and defines it. */
static const char *define_group(struct suggestion_of_policy *made, const char *kind,
				const char *wish)
{
	_cleanup_json_ json_t *meaning = json_sprintf("%s %s", kind, wish);
	const char *key = json_string_value(meaning) ?: "";
	_cleanup_free_ char *members = NULL;
	char name[NAME_LEN];
	size_t bytes;
	FILE *out = json_object_get(made->names, key) ? NULL : open_memstream(&members, &bytes);

	if (!out)
		return json_text(made->names, key);
	if (kind[0] == 't')
		write_suggested_tag(out, made->key, wish);
	else if (kind[0] == 'n')
		fprintf(out, "fqdn \"%s\"", wish);
	else
		write_vports_of_stem(out, made, wish);
	if (fclose(out) != 0 || !members[0])
		return NULL;
	if (active_group_is(made, wish, members)) {
		snprintf(name, sizeof(name), "%s", wish);
	} else {
		fputs("group ", made->groups);
		write_suggested_name(made->groups, new_name(made, "group", wish, name));
		fprintf(made->groups, " { %s }\n", members);
	}
	json_object_set_new(made->names, key, json_string(name));
	return json_text(made->names, key);
}

/* Returns the end of a row as a rule has it. NULL: it is a vport that is gone. */
static const char *suggested_end(struct suggestion_of_policy *made, const json_t *end)
{
	const char *kind = json_text(end, "kind"), *name = json_text(end, "name");
	const struct group *group = policy_group(made->active, name);
	char text[DFW_VPORT_NAME_LEN];
	struct dfw_addr address;
	uint32_t bits;

	if (strcmp(kind, "tag") == 0 && made->key)
		return define_group(made, kind, name);
	if (strcmp(kind, "vport") == 0)
		return define_group(made, kind, stem(name, text));
	if (strcmp(kind, "name") == 0 && policy_name_valid(name))
		return define_group(made, kind, name);
	if (strcmp(kind, "group") == 0 && group)
		return name;
	if (strcmp(kind, "address") == 0 && prefix_parse(name, &address, &bits) == 0)
		return name;
	return strcmp(kind, "outside") == 0 ? "any" : NULL;
}

/* ---- Trust ----------------------------------------------------------------------------------- */

/* Returns the hosts of the end's vports, as an object. */
static json_t *holders_of(struct suggestion_of_policy *made, const char *kind, const char *name)
{
	char text[DFW_VPORT_NAME_LEN];
	_cleanup_json_ json_t *key =
		json_sprintf("%s %s", kind, strcmp(kind, "vport") == 0 ? stem(name, text) : name);

	return entry(made->holders, json_string_value(key) ?: "");
}

/* Returns policy_groups_of() for a vport, or NULL unless the ends are groups. */
static bool *groups_of_vport(const struct suggestion_of_policy *made, const json_t *vport)
{
	_cleanup_spec_ struct vport_spec *spec = NULL;
	struct policy_vport model;

	if (!made->by_group || spec_from_json(vport, &spec) < 0)
		return NULL;
	model = vport_of_spec(spec);
	return policy_groups_of(made->active, &(struct group_query){.vport = &model});
}

/* Enters the vport's host for each end that it may be a part of. */
static void add_holder(struct suggestion_of_policy *made, const json_t *vport)
{
	const char *host = EPOCH_HAS_MOVED(json_number(vport, "epoch"))
				   ? "*"
				   : json_text_or(vport, "host", "");
	const char *tag = tag_of(made, vport);
	_cleanup_free_ bool *holds = groups_of_vport(made, vport);

	json_object_set_new(
		holders_of(made, tag ? "tag" : "vport", tag ?: json_text_or(vport, "name", "")),
		host, json_true());
	for (size_t i = 0; holds && policy_nth_group(made->active, i); i++)
		if (holds[i])
			json_object_set_new(
				holders_of(made, "group",
					   group_name(policy_nth_group(made->active, i))),
				host, json_true());
}

/* A rule opens its destination, or else its source to the outside. A host alone is believed only
 * about such vports of its own. Returns the host that reports more than that, or "". */
static const char *doubted_host(struct suggestion_of_policy *made, const json_t *row)
{
	const json_t *reporters = json_object_get(row, "reported_by"),
		     *to = json_object_get(row, "to");
	const json_t *end = json_object_get(to, "inside") ? to : json_object_get(row, "from");
	const char *host = json_string_value(json_array_get(reporters, 0));
	const json_t *hosts;

	if (json_array_size(reporters) != 1 || !json_is_true(json_object_get(row, "answered")))
		return "";
	hosts = holders_of(made, json_text(end, "kind"), json_text(end, "name"));
	return json_object_get(hosts, host) || json_object_get(hosts, "*") ? "" : host;
}

/* ---- Rules ----------------------------------------------------------------------------------- */

/* Whether the protocol of this name has ports. */
static bool has_ports(const char *protocol)
{
	return !strcmp(protocol, "tcp") || !strcmp(protocol, "udp") || !strcmp(protocol, "sctp");
}

/* Whether the service of this name, the policy's own or a built-in one, has a helper. */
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

/* Returns the service of a row: a name, or an item as a rule has it. Many high ports are negotiated
 * ones, not separate services. */
static const char *suggested_service(struct suggestion_of_policy *made, const json_t *row,
				     bool many_high, char text[48])
{
	const int number = protocol_parse(json_text(row, "proto"));
	const char *name = json_text(row, "service");
	const int port = (uint16_t)json_number(row, "dport");
	const int type = (uint8_t)json_number(row, "icmp_type");
	char protocol[16];

	protocol_name((uint8_t)number, protocol);
	if (json_object_get(row, "icmp_type") && strncmp(protocol, "icmp", 4) == 0) {
		if (type == (protocol[4] ? 128 : 8))
			return "ping";
		snprintf(text, 48, "%s %d", protocol, type);
	} else if (!has_ports(protocol)) {
		snprintf(text, 48, "protocol %s", protocol);
	} else if (!port || (many_high && port >= FIRST_HIGH && !name)) {
		snprintf(text, 48, "%s %d-65535", protocol, FIRST_HIGH);
	} else {
		snprintf(text, 48, "%s %d", protocol, port);
		/* A helper's data connections bypass all rules, also the denials before ours. */
		if (name && made->plan->nr_rules_before && has_helper(made->active, name))
			return text;
		return name ?: text;
	}
	return text;
}

/* Adds the flows and times of a row or a rule to the rule's. */
static void add_evidence(json_t *rule, const json_t *more)
{
	json_object_set_new(rule, "flows",
			    json_integer(json_number(rule, "flows") +
					 sooner_of(json_number(more, "flows"), 1LL << 40)));
	if (strcmp(json_text(more, "first"), json_text_or(rule, "first", "~")) < 0)
		json_object_set(rule, "first", json_object_get(more, "first"));
	if (strcmp(json_text(more, "last"), json_text_or(rule, "last", "")) > 0)
		json_object_set(rule, "last", json_object_get(more, "last"));
}

/* Returns the count of high ports between the row's ends, as an object with "nr". */
static json_t *high_ports_of(json_t *counts, const json_t *row)
{
	const json_t *from = json_object_get(row, "from"), *to = json_object_get(row, "to");
	_cleanup_json_ json_t *key = json_sprintf(
		"%d %s %s %s %s %s %s", json_is_true(json_object_get(row, "answered")),
		json_text_or(row, "doubt", "?"), json_text(from, "kind"), json_text(from, "name"),
		json_text(to, "kind"), json_text(to, "name"), json_text(row, "proto"));

	return entry(counts, json_string_value(key) ?: "");
}

/* Whether the row's end "from" or "to" stands for vports. */
static bool is_inside(const json_t *row, const char *end)
{
	return json_object_get(json_object_get(row, end), "inside");
}

/* Whether a row is worth a rule. A VM's datagrams without an answer get one in a comment. */
static bool deserves_rule(const json_t *row)
{
	return strcmp(json_text(row, "verdict"), "denied") != 0 &&
	       (json_is_true(json_object_get(row, "answered")) ||
		(strcmp(json_text(row, "proto"), "udp") == 0 && json_number(row, "dport") &&
		 is_inside(row, "from")));
}

/* Makes a rule for each service of a destination, with all its sources. Ends outside are always on
 * the side with the list. */
static void suggest_for_row(struct suggestion_of_policy *made, const json_t *row, bool many_high)
{
	const char *from = suggested_end(made, json_object_get(row, "from"));
	const char *to = suggested_end(made, json_object_get(row, "to"));
	const char *side = !is_inside(row, "from") ? " in" : !is_inside(row, "to") ? " out" : "";
	const bool answered = json_is_true(json_object_get(row, "answered"));
	const char *doubt = json_text_or(row, "doubt", "?");
	_cleanup_json_ json_t *key = NULL;
	const char *service;
	char text[48];
	json_t *rule;

	made->gone += !from || !to;
	if (!from || !to)
		return;
	service = suggested_service(made, row, many_high, text);
	key = json_sprintf("%d%s%s %s %s", answered, doubt, side, service,
			   is_inside(row, "to") ? to : from);
	rule = entry(made->rules, json_string_value(key) ?: "");
	json_object_update_new(rule, json_pack("{s:s, s:s, s:s, s:b}", "service", service, "side",
					       side, "doubt", doubt, "answered", answered));
	json_object_set_new(entry(rule, "from"), from, json_true());
	json_object_set_new(entry(rule, "to"), to, json_true());
	add_evidence(rule, row);
	made->doubted += doubt[0] != '\0';
	made->flows += answered && !doubt[0] ? sooner_of(json_number(row, "flows"), 1LL << 40) : 0;
}

/* Joins the rules between vports that differ only in their destination, as a scraper's do. */
static void join_destinations(json_t *rules)
{
	_cleanup_json_ json_t *firsts = json_object();
	const char *name;
	json_t *rule;
	void *next;

	json_object_foreach_safe (rules, next, name, rule) {
		_cleanup_json_ json_t *alike =
			json_pack("[O, O, O, O, O]", json_object_get(rule, "service"),
				  json_object_get(rule, "doubt"), json_object_get(rule, "side"),
				  json_object_get(rule, "answered"), json_object_get(rule, "from"));
		_cleanup_free_ char *key = json_dumps(alike, JSON_SORT_KEYS);
		json_t *first = key ? json_object_get(firsts, key) : NULL;

		if (!first) {
			json_object_set(firsts, key, rule);
			continue;
		}
		json_object_update(json_object_get(first, "to"), json_object_get(rule, "to"));
		add_evidence(first, rule);
		json_object_del(rules, name);
	}
}

/* Makes the rules and their groups for a result of flow-history. */
static void suggest_rules(struct suggestion_of_policy *made, const json_t *history)
{
	const json_t *rows = json_object_get(history, "rows");
	_cleanup_json_ json_t *counts = json_object();
	json_t *row;
	size_t i;

	json_array_foreach (rows, i, row)
		json_object_set_new(row, "doubt", json_string(doubted_host(made, row)));
	json_array_foreach (rows, i, row)
		if (deserves_rule(row) && json_number(row, "dport") >= FIRST_HIGH) {
			json_t *count = high_ports_of(counts, row);

			json_object_set_new(count, "nr",
					    json_integer(json_number(count, "nr") + 1));
		}
	json_array_foreach (rows, i, row)
		if (deserves_rule(row))
			suggest_for_row(made, row,
					json_number(high_ports_of(counts, row), "nr") > MAX_PORTS);
	join_destinations(made->rules);
}

/* ---- The text -------------------------------------------------------------------------------- */

/* Returns the ends with many addresses widened to their prefixes, or to `any`. */
static json_t *widened_ends(const json_t *ends)
{
	json_t *wide = json_object(), *yes;
	size_t addresses = 0, groups = 0;
	char text[PREFIX_TEXT_LEN];
	struct dfw_addr address;
	const char *name;
	uint32_t bits;

	json_object_foreach ((json_t *)ends, name, yes)
		addresses += prefix_parse(name, &address, &bits) == 0;
	json_object_foreach ((json_t *)ends, name, yes) {
		if (prefix_parse(name, &address, &bits) < 0) {
			groups++;
		} else if (addresses > MAX_ADDRESSES) {
			bits = addr_is_v4(&address) ? DFW_V4_PREFIX_BITS + 24 : 64;
			addr_mask(&address, bits);
			json_object_set(wide, prefix_format(&address, bits, text), yes);
			continue;
		}
		json_object_set(wide, name, yes);
	}
	if (json_object_size(wide) > groups + MAX_PREFIXES || json_object_get(wide, "any")) {
		json_object_clear(wide);
		json_object_set_new(wide, "any", json_true());
	}
	return wide;
}

/* Writes `word` and the list of ends. */
static void write_suggested_ends(FILE *out, const char *word, const json_t *ends)
{
	const char *name, *before = word;
	json_t *yes;

	json_object_foreach ((json_t *)ends, name, yes) {
		struct dfw_addr address;
		uint32_t bits;

		fputs(before, out);
		if (strcmp(name, "any") == 0 || prefix_parse(name, &address, &bits) == 0)
			fputs(name, out);
		else
			write_suggested_name(out, name);
		before = ", ";
	}
}

/* Returns the only group of the ends, or "". */
static const char *only_group(const json_t *ends)
{
	const char *name = json_object_iter_key(json_object_iter((json_t *)ends));

	return json_object_size(ends) == 1 && name_valid(name) &&
			       !isdigit((unsigned char)name[0]) && strcmp(name, "any") != 0
		       ? name
		       : "";
}

/* Whether the ends have a prefix or `any`, which stand for more than the peers that were seen. */
static bool has_wide_end(const json_t *ends)
{
	const char *name;
	json_t *yes;

	json_object_foreach ((json_t *)ends, name, yes)
		if (strcmp(name, "any") == 0 || strchr(name, '/'))
			return true;
	return false;
}

/* Writes a rule below its evidence. */
static void write_suggested_rule(FILE *out, struct suggestion_of_policy *made, const json_t *rule)
{
	_cleanup_json_ json_t *from = widened_ends(json_object_get(rule, "from"));
	_cleanup_json_ json_t *to = widened_ends(json_object_get(rule, "to"));
	const char *service = json_text(rule, "service"), *one = only_group(from),
		   *other = only_group(to), *doubt = json_text(rule, "doubt");
	const bool answered = json_is_true(json_object_get(rule, "answered"));
	const bool wide = has_wide_end(from) || has_wide_end(to) || strstr(service, "-65535") ||
			  strstr(service, "protocol icmp");
	char wish[NAME_LEN], name[NAME_LEN];

	snprintf(wish, sizeof(wish), "%.20s%s%.20s%s%.20s", one, *one ? "-" : "", other,
		 *other ? "-" : "", service);
	fprintf(out, "\t# %lld flow%s%s, %.16s to %.16s UTC%s%s%s\n\t%s",
		json_number(rule, "flows"), json_number(rule, "flows") == 1 ? "" : "s",
		answered ? "" : " without an answer", json_text(rule, "first"),
		json_text(rule, "last"), wide ? "; wider than the traffic" : "",
		doubt[0] ? "; not confirmed: reported only by host " : "", doubt,
		answered && !doubt[0] ? "" : "# ");
	write_suggested_name(out, new_name(made, "rule", wish, name));
	fprintf(out, ": allow%s", json_text(rule, "side"));
	write_suggested_ends(out, " from ", from);
	write_suggested_ends(out, " to ", to);
	fputs(" service ", out);
	if (strchr(service, ' '))
		fputs(service, out);
	else
		write_suggested_name(out, service);
	fprintf(out, "%s\n", made->plan->joins_tier ? made->selection : "");
}

/* Writes the vports that the names select, as the members of `applied-to`. Returns their number. */
static size_t write_selection(FILE *out, struct suggestion_of_policy *made)
{
	const json_t *end, *vport;
	size_t i, k, nr = 0;

	json_array_foreach (made->ends, i, end) {
		const char *name = json_string_value(end);
		bool is_tag = false, is_vport = false;

		json_array_foreach (made->vports, k, vport) {
			is_tag |= tag_of(made, vport) && strcmp(tag_of(made, vport), name) == 0;
			is_vport |= strcmp(json_text_or(vport, "name", ""), name) == 0;
		}
		if (is_tag) {
			fputs(nr++ ? ", " : " applied-to ", out);
			write_suggested_tag(out, made->key, name);
		}
		if (json_object_size(holders_of(made, "group", name))) {
			fputs(nr++ ? ", " : " applied-to ", out);
			write_suggested_name(out, name);
		}
		if (is_vport)
			fprintf(out, "%svport \"%s\"", nr++ ? ", " : " applied-to ", name);
	}
	return nr;
}

/* Whether the selection has this name, which may be NULL. */
static bool is_selected(const struct suggestion_of_policy *made, const char *name)
{
	const json_t *end;
	size_t i;

	json_array_foreach (made->ends, i, end)
		if (name && strcmp(json_string_value(end), name) == 0)
			return true;
	return false;
}

/* Writes a vport outside the selection as a member of `applied-to`: by its tag or its first group,
 * or else by its name. `written` has the members so far as its keys. */
static void write_unselected_vport(FILE *out, const struct suggestion_of_policy *made,
				   const json_t *vport, json_t *written)
{
	const char *name = json_text_or(vport, "name", ""), *tag = tag_of(made, vport),
		   *group = NULL;
	_cleanup_free_ bool *holds = groups_of_vport(made, vport);
	_cleanup_json_ json_t *key = NULL;

	if (is_selected(made, name) || is_selected(made, tag))
		return;
	for (size_t i = 0; holds && i < made->active->groups.nr; i++) {
		const struct group *holder = made->active->groups.items[i];
		const bool only_vports = !holder->has_addresses && !holder->excepts_addresses;

		if (holds[i] && is_selected(made, holder->name))
			return;
		if (holds[i] && !group && only_vports && !file_is_followed(holder->place.file))
			group = holder->name;
	}
	if (tag || group)
		key = json_sprintf("group %s", tag ?: group);
	else
		key = json_sprintf("vport %s", name);
	if (json_object_get(written, json_string_value(key)))
		return;
	fputs(json_object_size(written) ? ",\n\t\t" : " applied-to ", out);
	json_object_set_new(written, json_string_value(key), json_true());
	if (tag) {
		write_suggested_tag(out, made->key, tag);
	} else if (group) {
		write_suggested_name(out, group);
	} else {
		fputs("vport ", out);
		write_suggested_string(out, name);
	}
}

/* The result has no `default allow`. Writes the rules that replace it for the existing groups
 * outside the selection. Returns 0 or -ENOMEM. */
static int write_unsegmented(FILE *out, struct suggestion_of_policy *made)
{
	static const struct {
		const char *name, *text;
	} rules[DFW_DIRECTIONS] = {
		[DFW_IN] = {"open-in", "allow in to " ALL_ADDRESSES},
		[DFW_OUT] = {"open-out", "allow out from " ALL_ADDRESSES},
	};
	const struct default_rule *defaults = made->active->defaults;
	const bool untiered = made->plan->untiered;
	_cleanup_json_ json_t *written = json_object();
	_cleanup_free_ char *others = NULL;
	bool allows[DFW_DIRECTIONS];
	char name[NAME_LEN];
	const json_t *vport;
	size_t bytes, i;
	_cleanup_fclose_ FILE *members = open_memstream(&others, &bytes);

	if (!members || !written)
		return -ENOMEM;
	for (i = 0; i < DFW_DIRECTIONS; i++)
		allows[i] = defaults[i].given && defaults[i].action == DFW_ACTION_ALLOW;
	if (made->plan->all_vports || (!allows[DFW_IN] && !allows[DFW_OUT]))
		return 0;
	json_array_foreach (made->vports, i, vport)
		write_unselected_vport(members, made, vport, written);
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
static void write_suggested_head(FILE *out, const struct suggestion_of_policy *made,
				 const json_t *history)
{
	const json_t *item;
	size_t i;

	fprintf(out, "# Made of %lld answered flows. All other traffic%s is dropped.\n",
		made->flows, made->plan->all_vports ? "" : " of the selected vports");
	if (made->plan->nr_rules_before)
		fputs("# The existing rules above take precedence, whether they deny or allow.\n",
		      out);
	if (json_text(history, "since"))
		fprintf(out, "# All hosts remember since %s.\n", json_text(history, "since"));
	json_array_foreach (json_object_get(history, "notes"), i, item)
		fprintf(out, "# Incomplete: %.*s\n", (int)strcspn(json_string_value(item), "\r\n"),
			json_string_value(item));
	if (made->gone)
		fprintf(out, "# %lld kinds of traffic of deleted vports have no rule.\n",
			made->gone);
}

/* Writes the rules, in a new tier unless they join an existing one. */
static void write_suggested_tier(FILE *out, struct suggestion_of_policy *made)
{
	const bool new_tier = !made->plan->joins_tier;
	char name[NAME_LEN];
	const char *key;
	json_t *rule;

	if (new_tier)
		fprintf(out, "tier %s%s {\n", new_name(made, "tier", "seen", name),
			made->selection);
	json_object_foreach (made->rules, key, rule)
		write_suggested_rule(out, made, rule);
	if (!made->plan->all_vports)
		fprintf(out, "\t%s: drop from " ALL_ADDRESSES " to " ALL_ADDRESSES " log%s\n",
			new_name(made, "rule", "rest", name), new_tier ? "" : made->selection);
	if (new_tier)
		fputs("}\n", out);
}

/* Sets *result for an answer of flow-history. */
static int write_suggestion(struct suggestion_of_policy *made, const json_t *history,
			    json_t **result)
{
	json_t *notes = json_object_get(history, "notes");
	_cleanup_free_ char *groups = NULL, *rules = NULL, *last = NULL, *selection = NULL;
	_cleanup_json_ json_t *merged = NULL;
	const json_t *vport;
	size_t bytes[4], i;
	_cleanup_fclose_ FILE *groups_out = made->groups = open_memstream(&groups, &bytes[0]);
	_cleanup_fclose_ FILE *rules_out = open_memstream(&rules, &bytes[1]);
	_cleanup_fclose_ FILE *last_out = open_memstream(&last, &bytes[2]);
	_cleanup_fclose_ FILE *chosen = open_memstream(&selection, &bytes[3]);
	int r;

	if (!groups_out || !rules_out || !last_out || !chosen)
		return -ENOMEM;
	json_array_foreach (made->vports, i, vport)
		add_holder(made, vport);
	if (!write_selection(chosen, made) && !made->plan->all_vports)
		return fail(-EINVAL, "the selection has no vport, and no %s%s with one",
			    made->key ? "value of the tag " : "group", made->key ?: "");
	if (fflush(chosen) != 0)
		return -ENOMEM;
	made->selection = selection;
	if (made->plan->all_vports && made->plan->confined)
		made->selection = " applied-to any-vport";
	take_active_names(made);
	if (json_number(history, "more"))
		json_array_append_new(notes, json_sprintf("%lld rows of the history were too many",
							  json_number(history, "more")));
	suggest_rules(made, history);
	if (made->doubted)
		json_array_append_new(
			notes, json_sprintf("%lld kinds of traffic are reported only by a host "
					    "without those vports; their rules are comments",
					    made->doubted));
	write_suggested_head(rules_out, made, history);
	write_suggested_tier(rules_out, made);
	if (write_unsegmented(last_out, made) < 0 || fflush(groups_out) != 0 ||
	    fflush(rules_out) != 0 || fflush(last_out) != 0)
		return -ENOMEM;
	r = merge_suggestion(made->plan, &(struct suggested_texts){groups, rules, last}, &merged);
	if (r < 0)
		return r;
	r = json_object_update_new(merged,
				   json_pack("{s:I, s:O, s:s, s:O, s:O, s:b}", "flows", made->flows,
					     "notes", notes, "sum_by", json_text(history, "sum_by"),
					     "since", json_object_get(history, "since"), "hosts",
					     json_object_get(history, "hosts"), "complete",
					     !json_array_size(notes)));
	if (r < 0)
		return -ENOMEM;
	*result = TAKE_PTR(merged);
	return 0;
}

/* Runs policy-suggest. */
static int suggest_policy(const struct dfw_context *context, const json_t *arguments,
			  json_t **result)
{
	_cleanup_json_ json_t *names = json_object(), *taken = json_object(),
			      *rules = json_object(), *holders = json_object();
	_cleanup_json_ json_t *asked = json_copy((json_t *)arguments), *vports = NULL,
			      *history = NULL, *active = NULL;
	_cleanup_(merge_plan_free) struct merge_plan plan = {};
	struct suggestion_of_policy made = {
		.plan = &plan,
		.ends = json_object_get(arguments, "ends"),
		.names = names,
		.taken = taken,
		.rules = rules,
		.holders = holders,
	};
	_cleanup_arena_ struct arena arena = {};
	struct flow_log_arguments query;
	struct flow_log_result log;
	int r = dfw_run(context, OPERATION(vport_list), NULL, &vports);

	if (r < 0)
		return r;
	json_object_update_missing_new(asked, json_pack("{s:s, s:s, s:i}", "sum_by", "tag",
							"outside", "named", "limit", INT32_MAX));
	r = record_decode(flow_log_arguments, asked, &arena, &query);
	if (r < 0)
		return r;
	r = read_flow_log(context, &arena, &query, WEEK_S, &log);
	if (r < 0)
		return r;
	r = revisions_base(context->instance, &active);
	if (r < 0)
		return r;
	r = merge_plan_make(bundle_meant(active), json_array_size(made.ends) == 0, &plan);
	if (r < 0)
		return r;
	made.active = plan.policy;
	note_stateless_rules(context, &arena, made.active, NULL, &log.coverage.notes);
	history = record_encode(flow_log_result, &log);
	made.by_group = strcmp(json_text(history, "sum_by"), "group") == 0;
	made.vports = vports;
	if (strncmp(json_text(history, "sum_by"), "tag:", 4) == 0)
		made.key = json_text(history, "sum_by") + 4;
	return write_suggestion(&made, history, result);
}

static const struct field suggest_arguments[] = {FLOW_LOG_ARGUMENTS};

static const struct field suggest_fields[] = {
	{"flows", IS_INTEGER, "number of answered flows; one between two vports counts once"},
	{"text", IS_STRING, "the active policy with the suggested rules, as a single file"},
	{"main", IS_STRING, "the name of the main file in \"files\""},
	{"files", IS_ARRAY, "the same policy, divided into the files of the active one"},
	{"files[].name", IS_STRING, "a file's name"},
	{"files[].text", IS_STRING, "its text"},
	{"sum_by", IS_STRING, "how the groups were made; by default, by the most useful tag"},
	COVERAGE_FIELDS(""),
};

const struct operation operation_policy_suggest = {
	.name = "policy-suggest",
	.help = "a policy that allows the remembered traffic",
	ARGUMENTS(suggest_arguments),
	RESULT(suggest_fields),
	.run = suggest_policy,
};
