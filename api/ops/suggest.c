// SPDX-License-Identifier: GPL-2.0
/* policy suggest: a policy that allows the observed flows, with the evidence. */
#include <ctype.h>
#include <netinet/in.h>

#include "addr.h"
#include "naming.h"

#define MAX_ADDRESSES 8	 /* named in a rule; more become prefixes */
#define MAX_PREFIXES  16 /* more become any */
#define MAX_PORTS     8	 /* ports of one service; more become a range */
#define MAX_NOTES     20
#define FIRST_HIGH    1024 /* the first port of that range */

/*
 * JSON objects serve as maps that keep the order of insertion:
 *	groups	{"web": {"web1": true, ..}}: vports by the first letters of their names
 *	rules	{"web > db": {"from", "to", "outside": {"198.51.100.7": true},
 *		 "services": {"tcp 5432": {"flows", "ends": {"web1 > db1": {"in", "out"}}}}}}
 */
struct suggestion_of_policy {
	struct naming naming;
	json_t *groups;
	json_t *rules;
	json_t *notes; /* the reasons why flows may be missing */
	size_t nr;
};

/* The member of that name, made as an empty object if it is not there. */
static json_t *entry(json_t *object, const char *name)
{
	json_t *found = json_object_get(object, name);

	if (!found) {
		found = json_object();
		json_object_set_new(object, name, found);
	}
	return found;
}

/* Adds to a number of the object, and returns the sum. */
static json_int_t increase(json_t *object, const char *name, json_int_t more)
{
	json_int_t sum = json_number(object, name) + more;

	json_object_set_new(object, name, json_integer(sum));
	return sum;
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

/* Puts the vport into its group. Returns the group's name, which may be in `text`. */
static const char *group_of_vport(struct suggestion_of_policy *made, const char *vport,
				  char text[DFW_VPORT_NAME_LEN])
{
	const char *name = stem(vport, text);

	json_object_set_new(entry(made->groups, name), vport, json_true());
	return name;
}

/* ---- Observed flows -------------------------------------------------------------------------- */

/* Writes the service of a flow as a rule has it. */
static void service_text(const json_t *flow, char text[48])
{
	const char *protocol = json_text(flow, "proto");
	json_int_t port = json_number(flow, "dport");

	if (json_object_get(flow, "icmp_type"))
		snprintf(text, 48, "%s %lld", protocol, json_number(flow, "icmp_type"));
	else if (port)
		snprintf(text, 48, "%s %lld", protocol, port);
	else
		snprintf(text, 48, "protocol %s", protocol);
}

/* Whether the other end has answered. A reset in reply to a SYN is no answer. */
static bool flow_is_answered(const json_t *flow)
{
	const json_t *packets = json_object_get(flow, "packets");

	return json_number(packets, "reply") &&
	       (strcmp(json_text(flow, "proto"), "tcp") != 0 || json_number(packets, "orig") > 1);
}

/* Takes an active flow, or an event of watch. The vports at both ends report the same connection,
 * so a pair has as many connections as its end with more flows. */
static int suggest_from_flow(json_t *flow, void *data)
{
	struct suggestion_of_policy *made = data;
	const char *ends[2] = {json_text(flow, "src"), json_text(flow, "dst")}, *vports[2],
		   *names[2];
	const char *side = json_text(flow, "initiator") ?: json_text_or(flow, "direction", "");
	const bool inbound = strcmp(side, "in") == 0;
	char stems[2][DFW_VPORT_NAME_LEN], key[2 * DFW_VPORT_NAME_LEN + 4], service[48], pair[160];
	json_t *rule, *seen, *counts;

	if ((json_text(flow, "note") || json_number(flow, "lost")) &&
	    json_array_size(made->notes) < MAX_NOTES)
		json_array_append_new(
			made->notes, json_string(json_text_or(flow, "note",
							      "events of the datapath were lost")));
	if (strcmp(json_text_or(flow, "event", "flow-closed"), "flow-closed") != 0 || !ends[0] ||
	    !ends[1] || !json_text(flow, "proto") || !flow_is_answered(flow))
		return 0;
	naming_network(&made->naming, json_text(flow, "vport"), json_number(flow, "vlan"));
	for (int i = 0; i < 2; i++) {
		vports[i] = i == inbound ? json_text(flow, "vport") : NULL;
		if (!vports[i] || !vports[i][0])
			vports[i] = naming_address(&made->naming, ends[i]);
		names[i] = vports[i] ? group_of_vport(made, vports[i], stems[i]) : "";
	}
	if (!vports[0] && !vports[1])
		return 0;
	service_text(flow, service);
	snprintf(key, sizeof(key), "%s > %s", names[0], names[1]);
	rule = entry(made->rules, key);
	json_object_set_new(rule, "from", json_string(names[0]));
	json_object_set_new(rule, "to", json_string(names[1]));
	seen = entry(entry(rule, "services"), service);
	snprintf(pair, sizeof(pair), "%s > %s", vports[0] ?: ends[0], vports[1] ?: ends[1]);
	counts = entry(entry(seen, "ends"), pair);
	if (increase(counts, inbound ? "in" : "out", 1) >
	    json_number(counts, inbound ? "out" : "in")) {
		increase(seen, "flows", 1);
		made->nr++;
	}
	if (!vports[0] || !vports[1])
		json_object_set_new(entry(rule, "outside"), ends[vports[0] != NULL], json_true());
	return 0;
}

/* ---- The text -------------------------------------------------------------------------------- */

/* Writes a group for each stem of the vports' names. */
static void write_suggested_groups(FILE *out, const struct suggestion_of_policy *made)
{
	const char *name, *vport;
	json_t *group, *yes;

	json_object_foreach (made->groups, name, group) {
		fprintf(out, "group \"%s\" {\n", name);
		json_object_foreach (group, vport, yes)
			fprintf(out, "\tvport \"%s\"\n", vport);
		fputs("}\n", out);
	}
}

/* "198.51.100.7, 203.0.113.0/24"; "any" for too many. malloc'd. */
static char *outside_text(const json_t *addresses)
{
	bool wide = json_object_size((json_t *)addresses) > MAX_ADDRESSES;
	_cleanup_json_ json_t *prefixes = json_object();
	const char *name;
	size_t bytes = 0;
	char *text = NULL;
	FILE *out;
	json_t *yes;

	json_object_foreach ((json_t *)addresses, name, yes) {
		char prefix[PREFIX_TEXT_LEN];
		struct dfw_addr address;
		uint32_t bits = DFW_ADDR_BITS;

		if (addr_parse(name, &address) < 0)
			continue;
		if (wide)
			bits = addr_is_v4(&address) ? DFW_V4_PREFIX_BITS + 24 : 64;
		addr_mask(&address, bits);
		json_object_set_new(prefixes, prefix_format(&address, bits, prefix), json_true());
	}
	if (json_object_size(prefixes) > MAX_PREFIXES)
		return strdup("any");
	out = open_memstream(&text, &bytes);
	if (!out)
		return NULL;
	json_object_foreach (prefixes, name, yes)
		fprintf(out, "%s%s", ftell(out) ? ", " : "", name);
	fclose(out);
	return text;
}

/* Merges many high ports into a range: they are negotiated ports, not separate services. */
static void join_high_ports(json_t *services)
{
	static const char *const protocols[] = {"tcp", "udp", "sctp"};

	for (size_t i = 0; i < ARRAY_SIZE(protocols); i++) {
		size_t length = strlen(protocols[i]), nr = 0;
		char range[24];
		const char *name;
		json_t *seen, *all;
		void *next;

		snprintf(range, sizeof(range), "%s %d-65535", protocols[i], FIRST_HIGH);
#define IS_HIGH(name)                                                         \
	(strncmp(name, protocols[i], length) == 0 && (name)[length] == ' ' && \
	 !strchr(name, '-') && atoi((name) + length) >= FIRST_HIGH)
		json_object_foreach (services, name, seen)
			nr += IS_HIGH(name);
		if (nr <= MAX_PORTS)
			continue;
		all = entry(services, range);
		json_object_foreach_safe (services, next, name, seen) {
			if (!IS_HIGH(name))
				continue;
			increase(all, "flows", json_number(seen, "flows"));
			json_object_update(entry(all, "ends"), json_object_get(seen, "ends"));
			json_object_del(services, name);
		}
#undef IS_HIGH
	}
}

/* Writes a rule for each service between two ends. *number counts the rules. */
static void write_suggested_rules(FILE *out, const json_t *rule, size_t *number)
{
	const char *from = json_text(rule, "from"), *to = json_text(rule, "to"), *service;
	_cleanup_free_ char *outside = outside_text(json_object_get(rule, "outside"));
	json_t *services = json_object_get(rule, "services"), *seen;

	join_high_ports(services);
	json_object_foreach (services, service, seen) {
		json_t *ends = json_object_get(seen, "ends");
		const char *example = json_object_iter_key(json_object_iter(ends));

		fprintf(out, "\t# %lld flow%s between %zu pair%s, as %s\n",
			json_number(seen, "flows"), json_number(seen, "flows") == 1 ? "" : "s",
			json_object_size(ends), json_object_size(ends) == 1 ? "" : "s", example);
		fprintf(out, "\tseen-%zu: allow", ++*number);
		if (!from[0])
			fprintf(out, " in from %s to \"%s\"", outside, to);
		else if (!to[0])
			fprintf(out, " out from \"%s\" to %s", from, outside);
		else
			fprintf(out, " from \"%s\" to \"%s\"", from, to);
		fprintf(out, " service %s\n", service);
	}
}

/* Returns the malloc'd policy, or NULL. Its head names the hosts and events that it lacks. */
static char *suggested_text(const struct suggestion_of_policy *made, const json_t *missing)
{
	size_t bytes, number = 0, i;
	char *text = NULL;
	FILE *out = open_memstream(&text, &bytes);
	const char *name;
	json_t *item;

	if (!out)
		return NULL;
	fprintf(out,
		"# Made of %zu answered flows. All other traffic is dropped: try it with\n"
		"# `dfwctl policy stage` first, and give groups and rules the names that you "
		"know.\n",
		made->nr);
	json_array_foreach (missing, i, item)
		fprintf(out, "# Incomplete: the flows of host %s are missing.\n",
			json_text_or(item, "host", "(all others)"));
	json_array_foreach (made->notes, i, item)
		fprintf(out, "# Incomplete: %s\n", json_string_value(item));
	write_suggested_groups(out, made);
	fputs("tier seen {\n", out);
	json_object_foreach (made->rules, name, item)
		write_suggested_rules(out, item, &number);
	fputs("}\ndefault in drop log\ndefault out drop log\n", out);
	fclose(out);
	return text;
}

/* Hears the flows that end within "for_ms", and then lists the others. */
static int suggest_policy(const struct dfw_context *context, const json_t *arguments,
			  json_t **result)
{
	_cleanup_json_ json_t *groups = json_object(), *rules = json_object(),
			      *notes = json_array();
	_cleanup_json_ json_t *vports = NULL, *events = NULL, *flows = NULL;
	struct suggestion_of_policy made = {
		{.instance = context->instance}, groups, rules, notes, 0};
	json_t *ms = json_object_get(arguments, "for_ms");
	struct dfw_context hearing = *context;
	_cleanup_free_ char *text = NULL;
	char name[DFW_VPORT_NAME_LEN];
	const json_t *vport;
	size_t i;
	int r = dfw_run(context, OPERATION(vport_list), NULL, &vports);

	hearing.each = suggest_from_flow;
	hearing.data = &made;
	json_array_foreach (vports, i, vport)
		group_of_vport(&made, json_text_or(vport, "name", ""), name);
	/* Only a watch of all events can tell that it has missed some. */
	if (r == 0 && ms)
		r = dfw_run(&hearing, OPERATION(watch),
			    json_pack("{s:b, s:O}", "numeric", true, "ms", ms), &events);
	/* A flow that has expired has no event until the next sweep. */
	r = r
		    ?: dfw_run(&hearing, OPERATION(flow_list),
			       json_pack("{s:b, s:b}", "numeric", true, "expired", ms != NULL),
			       &flows);
	naming_close(&made.naming);
	if (r < 0)
		return r;
	text = suggested_text(&made, json_object_get(context->reply, "missing"));
	*result = json_pack("{s:I, s:s, s:O}", "flows", (json_int_t)made.nr, "text", text, "notes",
			    notes);
	return *result ? 0 : -ENOMEM;
}

static const struct field suggest_arguments[] = {
	{"for_ms", IS_INTEGER, "also use the flows that end within this time from now"},
};

static const struct field suggest_fields[] = {
	{"flows", IS_INTEGER, "number of answered flows; one between two vports counts once"},
	{"text", IS_STRING, "the policy"},
	{"notes", IS_ARRAY, "the reasons why flows may be missing; dfwctl prints them on stderr"},
};

const struct operation operation_policy_suggest = {
	.name = "policy-suggest",
	.help = "a policy that allows the observed flows",
	ARGUMENTS(suggest_arguments),
	RESULT(suggest_fields),
	.run = suggest_policy,
};
