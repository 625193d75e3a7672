// SPDX-License-Identifier: GPL-2.0
/* policy suggest: a policy that allows the observed flows, with the evidence. */
#include <ctype.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>

#include <nanomsg/nn.h>

#include "addr.h"
#include "ctl/cli/client.h"
#include "json.h"
#include "ctl/cli/output.h"
#include "policy_ends.h"
#include "policy_world.h"
#include "ctl/cli/value.h"
#include "api/pins/view_pins.h"
#include "ctl/cli/options.h"

#define MAX_ADDRESSES 8	   /* named in a rule; more become prefixes */
#define MAX_PREFIXES  16   /* more become any */
#define MAX_PORTS     8	   /* ports of one service; more become a range */
#define FIRST_HIGH    1024 /* the first port of that range */

/*
 * JSON objects serve as maps that keep the order of insertion:
 *	groups	{"web": {"web1": true, ..}}: vports by the first letters of their names
 *	rules	{"web > db": {"from", "to", "outside": {"198.51.100.7": true},
 *		 "services": {"tcp 5432": {"flows", "ends": {"web1 > db1": n}}}}}
 */
struct suggestion_of_policy {
	const struct policy_world *world;
	json_t *vport_of; /* address -> name */
	json_t *groups;
	json_t *rules;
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

static void list_suggested_vports(struct suggestion_of_policy *made)
{
	char text[ADDR_TEXT_LEN], name[DFW_VPORT_NAME_LEN];

	for (size_t i = 0; i < made->world->nr; i++) {
		const struct policy_vport *vport = &made->world->vports[i];

		for (size_t j = 0; j < vport->nr_addresses; j++)
			json_object_set_new(made->vport_of, addr_format(&vport->addresses[j], text),
					    json_string(vport->name));
		json_object_set_new(entry(made->groups, stem(vport->name, name)), vport->name,
				    json_true());
	}
}

/* ---- Observed flows -------------------------------------------------------------------------- */

static void service_text(const json_t *flow, char text[48])
{
	const char *protocol = json_text(flow, "proto");
	json_int_t port = json_number(flow, "dport");

	if (json_object_get(flow, "icmp_type"))
		snprintf(text, 48, "%s %" JSON_INTEGER_FORMAT, protocol,
			 json_number(flow, "icmp_type"));
	else if (port)
		snprintf(text, 48, "%s %" JSON_INTEGER_FORMAT, protocol, port);
	else
		snprintf(text, 48, "protocol %s", protocol);
}

/* A flow between two vports counts once for each end. Unanswered flows do not count. */
static void suggest_from_flow(void *data, const json_t *flow)
{
	struct suggestion_of_policy *made = data;
	const char *ends[2] = {json_text(flow, "src"), json_text(flow, "dst")}, *vports[2],
		   *names[2];
	char stems[2][DFW_VPORT_NAME_LEN], key[2 * DFW_VPORT_NAME_LEN + 4], service[48], pair[160];
	json_t *rule, *seen;

	if (!ends[0] || !ends[1] || !json_text(flow, "proto") ||
	    !json_number(json_object_get(flow, "packets"), "reply"))
		return;
	for (int i = 0; i < 2; i++) {
		vports[i] = json_text(made->vport_of, ends[i]);
		names[i] = vports[i] ? stem(vports[i], stems[i]) : "";
	}
	if (!vports[0] && !vports[1])
		return;
	made->nr++;
	service_text(flow, service);
	snprintf(key, sizeof(key), "%s > %s", names[0], names[1]);
	rule = entry(made->rules, key);
	json_object_set_new(rule, "from", json_string(names[0]));
	json_object_set_new(rule, "to", json_string(names[1]));
	seen = entry(entry(rule, "services"), service);
	increase(seen, "flows", 1);
	snprintf(pair, sizeof(pair), "%s > %s", vports[0] ? vports[0] : ends[0],
		 vports[1] ? vports[1] : ends[1]);
	increase(entry(seen, "ends"), pair, 1);
	if (!vports[0] || !vports[1])
		json_object_set_new(entry(rule, "outside"), ends[vports[0] != NULL], json_true());
}

/* Flows of this host that end in the next `ms` milliseconds. */
static enum exit_status listen_for(const struct invocation *call, int64_t ms,
				   struct suggestion_of_policy *made)
{
	const char *topics[] = {"f "};
	uint64_t end = monotonic_ns() + (uint64_t)ms * 1000000;
	int nn = client_subscribe(call->instance, topics, 1);

	if (nn < 0)
		return client_failed(call->instance, call->command->name, nn);
	while (monotonic_ns() < end) {
		_cleanup_json_ json_t *event = NULL;
		char *message = NULL;
		int bytes = nn_recv(nn, &message, NN_MSG, 0);

		if (bytes < 3)
			continue;
		event = json_loadb(message + 2, (size_t)bytes - 2, 0, NULL);
		nn_freemsg(message);
		if (event && strcmp(json_text(event, "event"), "flow-closed") == 0)
			suggest_from_flow(made, event);
	}
	nn_close(nn);
	return EXIT_DONE;
}

/* ---- The text -------------------------------------------------------------------------------- */

static void print_groups(const struct suggestion_of_policy *made)
{
	const char *name, *vport;
	json_t *group, *yes;

	json_object_foreach (made->groups, name, group) {
		printf("group \"%s\" {\n", name);
		json_object_foreach (group, vport, yes)
			printf("\tvport \"%s\"\n", vport);
		puts("}");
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

static void print_rule(const json_t *rule, size_t *number)
{
	const char *from = json_text(rule, "from"), *to = json_text(rule, "to"), *service;
	_cleanup_free_ char *outside = outside_text(json_object_get(rule, "outside"));
	json_t *services = json_object_get(rule, "services"), *seen;

	join_high_ports(services);
	json_object_foreach (services, service, seen) {
		json_t *ends = json_object_get(seen, "ends");
		const char *example = json_object_iter_key(json_object_iter(ends));

		printf("\t# %" JSON_INTEGER_FORMAT " flow%s between %zu pair%s, as %s\n",
		       json_number(seen, "flows"), plural(json_number(seen, "flows")),
		       json_object_size(ends), plural((int64_t)json_object_size(ends)), example);
		printf("\tseen-%zu: allow", ++*number);
		if (!from[0])
			printf(" in from %s to \"%s\"", outside, to);
		else if (!to[0])
			printf(" out from \"%s\" to %s", from, outside);
		else
			printf(" from \"%s\" to \"%s\"", from, to);
		printf(" service %s\n", service);
	}
}

static enum exit_status print_policy(const struct suggestion_of_policy *made)
{
	const char *name;
	size_t number = 0;
	json_t *rule;

	printf("# Made of %zu answered flows. All other traffic is dropped: try it with\n"
	       "# `dfwctl policy stage` first, and give groups and rules the names that you "
	       "know.\n",
	       made->nr);
	print_groups(made);
	puts("tier seen {");
	json_object_foreach (made->rules, name, rule)
		print_rule(rule, &number);
	puts("}\ndefault in drop log\ndefault out drop log");
	return EXIT_DONE;
}

static enum exit_status run_policy_suggest(const struct invocation *call)
{
	_cleanup_json_ json_t *vport_of = json_object(), *groups = json_object(),
			      *rules = json_object();
	_cleanup_world_ struct policy_world world = {};
	struct suggestion_of_policy made = {
		.world = &world, .vport_of = vport_of, .groups = groups, .rules = rules};
	const char *time = given_value(call, "--for");
	enum exit_status status = world_read(call, &world);

	if (status != EXIT_DONE)
		return status;
	list_suggested_vports(&made);
	if (time)
		status = listen_for(call, duration_value_ms(time), &made);
	if (status == EXIT_DONE)
		status = flows_each(call, &world, suggest_from_flow, &made);
	return status == EXIT_DONE ? print_policy(&made) : status;
}

static const struct option_spec policy_suggest_options[] = {
	{.name = "--from-flows",
	 .help = "use the living flows of all hosts; there is no other source yet"},
	{.name = "--for",
	 .argument = "DURATION",
	 .help = "also use flows of this host that end within this time from now (10m)",
	 .check = check_duration},
};

const struct command policy_suggest_command = {
	.name = "policy suggest",
	OPTIONS(policy_suggest_options),
	.help = "a policy that allows the observed flows",
	.details = "Groups the vports by the first letters of their names. Prints a rule for each "
		   "service that the groups used or offered, with the evidence in comments. Only "
		   "flows with an answer count. All else is dropped, so `policy stage` should "
		   "come before `policy apply`.",
	.run = run_policy_suggest,
};
