// SPDX-License-Identifier: GPL-2.0
/* Turns the edges of a traffic graph into packets, and asks the compiled policy about each of them,
 * at the sender and at the receiver. */
#include <netinet/in.h>

#include "ops/suggest/blocked.h"

#include "common/base/addr.h"
#include "libdfw/model/vports/networks.h"
#include "libdfw/pins/view.h"
#include "ops/policy/analysis.h"
#include "policy/compile/comparison.h"
#include "policy/compile/evaluate.h"
#include "policy/language/text_write.h"

#define CLIENT_PORT	      50000
#define EXPERIMENTAL_PROTOCOL 253 /* RFC 3692: only a rule for all services has it */

enum ip_version { IP_V4, IP_V6, IP_VERSIONS };

/* Addresses of no machine (RFC 5737, RFC 3849), for the end behind a router. */
static const char *const foreign_addresses[IP_VERSIONS] = {"192.0.2.1", "2001:db8::1"};

/* The first packet of an edge. */
struct edge_packet {
	struct dfw_addr source, destination;
	uint16_t source_port, port;
};

/* What a query is about. */
struct query_subject {
	struct traffic_edge *edge;
	const struct traffic_node *at;
	enum ip_version version;
};

/* A policy with the vports of all hosts, and the questions to it. */
struct judge {
	struct arena *arena;
	struct proof_inputs inputs;
	struct hash_table vports; /* the inventory's, by name */
	struct packet_queries queries;
	LIST_OF(struct query_subject) subjects; /* one for each query; an edge's are adjacent */
};

static void judge_free(struct judge *judge)
{
	proof_inputs_free(&judge->inputs);
}

static int judge_open(const struct dfw_context *context, struct policy_bundle *bundle,
		      struct judge *judge)
{
	const struct inventory *inventory = &judge->inputs.inventory;
	struct dated_policy texts;
	int r = policy_find_texts(context, judge->arena, &(struct policy_choice){.bundle = bundle},
				  false, &texts);

	if (r < 0)
		return r;
	r = proof_inputs_read(context, &texts, &(struct policy_test_arguments){}, TEST_FOR_TRACE,
			      &judge->inputs);
	if (r < 0)
		return r;
	/* Of two vports with one name, the later one counts. */
	for (size_t i = inventory->nr; i > 0; i--)
		hash_table_add_name(&judge->inputs.arena, &judge->vports,
				    inventory->vports[i - 1].name, &inventory->vports[i - 1]);
	return 0;
}

static int judge_decide(const struct dfw_context *context, struct judge *judge)
{
	struct analysis *analysis = &judge->inputs.analysis;

	if (!judge->queries.nr)
		return 0;
	return analysis_report_errors(context,
				      analysis_decide(analysis, judge->arena, &judge->queries),
				      &analysis->errors);
}

/* ---- Packets --------------------------------------------------------------------------------- */

static bool has_version(const struct dfw_addr *address, enum ip_version version)
{
	return addr_is_v4(address) == (version == IP_V4);
}

/* Reads an address, or the first one of a prefix. `text` may be NULL. */
static bool read_address(const char *text, enum ip_version version, struct dfw_addr *address)
{
	uint32_t bits;

	return text && prefix_parse(text, address, &bits) == 0 && has_version(address, version);
}

static bool address_of_vport(const struct policy_vport *vport, enum ip_version version,
			     struct dfw_addr *address)
{
	for (size_t i = 0; i < vport->nr_addresses; i++) {
		*address = vport->addresses[i];
		if (has_version(address, version) && !addr_is_link_local6(address))
			return true;
	}
	for (size_t i = 0; i < vport->nr_prefixes; i++) {
		*address = vport->prefixes[i].address;
		if (has_version(address, version))
			return true;
	}
	return false;
}

static bool address_of_node(const struct traffic_edge *edge, const struct traffic_node *node,
			    enum ip_version version, struct dfw_addr *address)
{
	if (node->end.inside)
		return node->vport && address_of_vport(node->vport, version, address);
	if (node->end.kind == END_KIND_ADDRESS)
		return read_address(node->end.name, version, address);
	return read_address(edge->row->path.address, version, address);
}

/* Returns false if an end has no address of this version. */
static bool packet_of_edge(const struct traffic_edge *edge, enum ip_version version,
			   struct edge_packet *packet)
{
	const char *source = NULL, *destination = edge->address;

	*packet = (struct edge_packet){.source_port = CLIENT_PORT, .port = edge->row->path.dport};
	if (edge->forwarding == FORWARDS_IN)
		destination = foreign_addresses[version];
	if (edge->forwarding == FORWARDS_OUT)
		source = foreign_addresses[version];
	if (source)
		read_address(source, version, &packet->source);
	else if (!address_of_node(edge, edge->from, version, &packet->source))
		return false;
	if (destination)
		return read_address(destination, version, &packet->destination);
	return address_of_node(edge, edge->to, version, &packet->destination);
}

/* Sets the VLAN and the address space of a packet on the network with this name, or NULL. */
static void choose_network(const struct traffic_node *at, const char *name,
			   struct policy_packet *packet)
{
	const struct policy_vport *vport = at->vport;

	packet->space = vport_space(vport, 0);
	for (size_t i = 0; i < vport->nr_networks; i++) {
		if (!streq(vport->networks[i].name, name))
			continue;
		packet->vlan = vport->networks[i].vlan;
		if (vport_nr_spaces(vport) > 1)
			packet->space = network_space(name, at->end.host);
	}
}

static struct policy_packet packet_at(const struct traffic_path *path, struct edge_packet packet,
				      enum dfw_direction direction)
{
	const bool in = direction == DFW_IN;

	return (struct policy_packet){
		.local = in ? packet.destination : packet.source,
		.remote = in ? packet.source : packet.destination,
		.protocol = (uint8_t)protocol_parse(path->proto),
		.source_port = packet.source_port,
		.destination_port = packet.port,
		.icmp_type = (uint8_t)path->icmp_type.value,
		.fields = dfw_fields_word(0),
	};
}

/* Returns the new query, or NULL if the end is no vport. */
static struct packet_query *add_query(struct judge *judge, struct query_subject subject,
				      enum dfw_direction direction, struct policy_packet packet)
{
	const struct policy_vport *vport = NULL;
	struct packet_query *query;

	/* A machine outside has no filter, whatever the rules would say at its end. */
	if (subject.at->vport && !name_is_machine(subject.at->end.name))
		vport = hash_table_find_name(&judge->vports, subject.at->end.name);
	if (!vport)
		return NULL;
	choose_network(subject.at, subject.edge ? subject.edge->row->path.network : NULL, &packet);
	*list_push(&judge->inputs.arena, &judge->subjects) = subject;
	query = list_push(&judge->inputs.arena, &judge->queries);
	*query = (struct packet_query){
		.vport = (size_t)(vport - judge->inputs.inventory.vports),
		.direction = direction,
		.packet = packet,
		.name = "",
	};
	return query;
}

static void ask_at(struct judge *judge, struct query_subject subject, enum dfw_direction direction,
		   struct edge_packet ends)
{
	const struct traffic_edge *edge = subject.edge;
	const struct traffic_node *peer = direction == DFW_IN ? edge->from : edge->to;
	struct policy_packet packet = packet_at(&edge->row->path, ends, direction);
	struct packet_query *query;

	packet.local_is_own = !edge->forwarding && !is_multicast_address(&packet.local);
	if (edge->kind == EDGE_MULTICAST && direction == DFW_IN)
		packet.local_is_own = false;
	query = add_query(judge, subject, direction, packet);
	if (query && peer->end.kind == END_KIND_NAME)
		query->name = peer->end.name;
}

/* Asks about a client's first request, and about the server's reply. */
static void ask_about_dhcp(struct judge *judge, struct traffic_edge *edge)
{
	const bool is_v4 = edge->row->path.dport <= DHCP_CLIENT;
	const struct query_subject server = {edge, edge->to, is_v4 ? IP_V4 : IP_V6};
	const uint16_t client_port = is_v4 ? DHCP_CLIENT : DHCP6_CLIENT;
	const uint16_t server_port = is_v4 ? DHCP_SERVER : DHCP6_SERVER;
	struct edge_packet request = {.source_port = client_port, .port = server_port};
	struct edge_packet reply = {.source_port = server_port, .port = client_port};

	if (!address_of_node(edge, edge->to, server.version, &reply.source))
		return;
	addr_parse(is_v4 ? "0.0.0.0" : "fe80::1", &request.source);
	addr_parse(is_v4 ? "255.255.255.255" : "ff02::1:2", &request.destination);
	reply.destination = is_v4 ? request.destination : request.source;
	ask_at(judge, server, DFW_IN, request);
	ask_at(judge, server, DFW_OUT, reply);
}

/* Multicast arrives at vports that do not want it, so only the sender's own group counts as its
 * receiver. For a sender outside, that is a selected vport in monitor mode. Returns NULL if there
 * is none. */
static const struct traffic_node *receiver_of(const struct segmentation *graph,
					      const struct traffic_edge *edge)
{
	if (edge->kind != EDGE_MULTICAST)
		return edge->to;
	if (edge->from->end.inside)
		return edge->from;
	list_for_each (name, &edge->row->receivers) {
		const struct traffic_node *vport = segmentation_vport(graph, *name);

		if (vport && vport->selected && vport->monitors)
			return vport;
	}
	return NULL;
}

static bool suits_protocol(const char *protocol, enum ip_version version)
{
	return !streq(protocol, version == IP_V4 ? "icmp6" : "icmp");
}

static void ask_about_edge(struct judge *judge, const struct segmentation *graph,
			   struct traffic_edge *edge)
{
	const struct traffic_node *receiver = receiver_of(graph, edge);

	if (edge->kind == EDGE_DHCP) {
		ask_about_dhcp(judge, edge);
		return;
	}
	for (enum ip_version version = 0; version < IP_VERSIONS; version++) {
		struct edge_packet packet;

		if (!suits_protocol(edge->row->path.proto, version) ||
		    !packet_of_edge(edge, version, &packet))
			continue;
		/* The machine at the other end of a forwarded edge has an edge of its own. */
		if (edge->forwarding != FORWARDS_IN)
			ask_at(judge, (struct query_subject){edge, edge->from, version}, DFW_OUT,
			       packet);
		if (edge->forwarding != FORWARDS_OUT && receiver)
			ask_at(judge, (struct query_subject){edge, receiver, version}, DFW_IN,
			       packet);
	}
}

/* ---- Assertions ------------------------------------------------------------------------------ */

static bool has_runtime_member(const void *data, const struct group *group,
			       const struct dfw_addr *address)
{
	const struct compile_input *input = data;

	for (size_t i = 0; i < input->nr_members; i++)
		if (input->members[i].group == group &&
		    prefix_has(&input->members[i].address, input->members[i].prefix_bits, address))
			return true;
	return false;
}

static const struct subject *subject_of(struct arena *arena, struct evaluator *evaluator,
					const struct policy_vport *vport,
					const struct dfw_addr *address)
{
	struct subject *subject = evaluate_subject(arena, evaluator, address);

	if (vport)
		evaluate_add_owner(arena, subject, vport);
	return subject;
}

const struct rule *blocked_find_assertion(const struct compile_input *input,
					  const struct policy_vport *sender,
					  const struct policy_vport *receiver,
					  const struct packet_query *query)
{
	_cleanup_arena_ struct arena scratch = {};
	const struct policy_packet *packet = &query->packet;
	const bool in = query->direction == DFW_IN;
	struct evaluator evaluator = {input->policy, has_runtime_member, .data = input};
	const struct subject *from, *to;

	if (!input->policy->assertions.nr)
		return NULL;
	from = subject_of(&scratch, &evaluator, sender, in ? &packet->remote : &packet->local);
	to = subject_of(&scratch, &evaluator, receiver, in ? &packet->local : &packet->remote);
	list_for_each (item, &input->policy->assertions) {
		const struct rule *assertion = *item;

		if (rule_denies(assertion) && traffic_has_packet(assertion->traffic, packet) &&
		    evaluate_operands(from, &assertion->from, false) &&
		    evaluate_operands(to, &assertion->to, false) &&
		    comparison_matches(assertion, sender, receiver))
			return assertion;
	}
	return NULL;
}

/* Returns an `assert drop` that describes the edge's packet of this query, or NULL. */
static const char *forbidding_assertion(const struct judge *judge, const struct traffic_edge *edge,
					const struct packet_query *query)
{
	const struct rule *assertion;

	if (edge->forwarding || edge->kind == EDGE_DHCP)
		return NULL;
	assertion = blocked_find_assertion(&judge->inputs.analysis.variants.items[0],
					   edge->from->vport, edge->to->vport, query);
	if (!assertion)
		return NULL;
	return arena_printf(judge->arena, "assert %s", model_rule_text(judge->arena, assertion));
}

/* ---- Verdicts -------------------------------------------------------------------------------- */

/* The answers about one edge. */
struct edge_verdict {
	struct traffic_edge *edge;
	struct edge_denials denials;
	const char *dismissed_by;
	bool has_passing_version;
};

/* Sums up the answers about the edge of query *next, and advances that to the next edge. */
static struct edge_verdict take_verdict(const struct judge *judge, size_t *next)
{
	struct edge_verdict verdict = {.edge = judge->subjects.items[*next].edge};
	bool is_asked[IP_VERSIONS] = {}, is_denied[IP_VERSIONS] = {};

	for (; *next < judge->queries.nr && judge->subjects.items[*next].edge == verdict.edge;
	     ++*next) {
		const struct query_subject *subject = &judge->subjects.items[*next];
		const struct packet_query *query = &judge->queries.items[*next];

		is_asked[subject->version] = true;
		if (query->is_allowed)
			continue;
		is_denied[subject->version] = true;
		*list_push(judge->arena, &verdict.denials) = (struct edge_denial){
			subject->at, query->direction, query->rule_id, string_or(query->rule, "?")};
		if (!verdict.dismissed_by)
			verdict.dismissed_by = query->denial;
		if (!verdict.dismissed_by)
			verdict.dismissed_by = forbidding_assertion(judge, verdict.edge, query);
	}
	for (enum ip_version version = 0; version < IP_VERSIONS; version++)
		if (is_asked[version] && !is_denied[version])
			verdict.has_passing_version = true;
	return verdict;
}

static enum blocked_cause cause_of(const struct traffic_edge *edge)
{
	if (edge->original)
		return BLOCKED_UNSEEN;
	if (edge->is_given)
		return BLOCKED_GIVEN;
	if (edge->row->verdict == TRAFFIC_DENIED)
		return BLOCKED_DENIED;
	return BLOCKED_MONITORED;
}

/* Whether the edge once passed by a rule, and was closed since by a change of the policy or of
 * tags. While a vport that denies it is in monitor mode, that may still be an oversight. */
static bool is_closed_since(const struct edge_verdict *verdict)
{
	if (cause_of(verdict->edge) != BLOCKED_MONITORED ||
	    verdict->edge->row->verdict != TRAFFIC_ALLOWED)
		return false;
	list_for_each (denial, &verdict->denials)
		if (denial->at->monitors)
			return false;
	return true;
}

static void mark_blocked(struct arena *arena, const struct edge_verdict *verdict)
{
	struct traffic_edge *edge = verdict->edge;
	struct blocked_edge *blocked = arena_new(arena, struct blocked_edge, 1);

	*blocked = (struct blocked_edge){
		.denials = verdict->denials,
		.cause = cause_of(edge),
		.is_scan = edge->kind == EDGE_DENIED || edge->kind == EDGE_SCAN_HIT,
		.only_monitors = true,
		.dismissed_by = verdict->dismissed_by,
	};
	list_for_each (denial, &verdict->denials)
		if (!denial->at->monitors)
			blocked->only_monitors = false;
	edge->blocked = blocked;
}

/* A VM's first packets may be logged under its address, before dfw has learned that. */
static bool has_outdated_end(const struct segmentation *graph, const struct traffic_edge *edge)
{
	const struct traffic_node *peer = edge->from->end.inside ? edge->to : edge->from;
	bool is_shared;

	if (edge->from->end.gone || edge->to->end.gone)
		return true;
	return edge->was_denied && peer->end.kind == END_KIND_ADDRESS &&
	       owner_of_address(graph, peer->end.name, &is_shared);
}

static bool may_be_blocked(const struct segmentation *graph, const struct traffic_edge *edge)
{
	const bool is_scan = edge->kind == EDGE_DENIED || edge->kind == EDGE_SCAN_HIT;

	if ((!edge_needs_rule(edge) && !is_scan) || has_outdated_end(graph, edge))
		return false;
	if (edge->row->path.multicast && !edge->from->end.inside && edge->kind != EDGE_DHCP)
		return edge->row->verdict == TRAFFIC_MONITORED;
	if (!edge->from->selected && !edge->to->selected)
		return false;
	if (edge->row->verdict != TRAFFIC_ALLOWED || edge->original || edge->has_copies)
		return true;
	return edge->from->monitors || edge->to->monitors;
}

static bool stems_from_given(const struct traffic_edge *edge)
{
	return edge->is_given || (edge->original && edge->original->is_given);
}

int blocked_find_edges(const struct dfw_context *context, struct segmentation *graph,
		       struct policy_bundle *texts, bool only_given)
{
	_cleanup_(judge_free) struct judge judge = {.arena = graph->arena};
	int r = judge_open(context, texts, &judge);

	if (r < 0)
		return r;
	list_for_each (edge, &graph->edges) {
		const size_t nr_before = judge.queries.nr;

		if (only_given ? stems_from_given(*edge) : may_be_blocked(graph, *edge))
			ask_about_edge(&judge, graph, *edge);
		if (cause_of(*edge) == BLOCKED_GIVEN && judge.queries.nr == nr_before)
			return fail_invalid("%s and %s have no known addresses of one IP version",
					    (*edge)->from->end.name, (*edge)->to->end.name);
	}
	r = judge_decide(context, &judge);
	if (r < 0)
		return r;

	/* An original comes before its copies. */
	for (size_t next = 0; next < judge.queries.nr;) {
		const struct edge_verdict verdict = take_verdict(&judge, &next);
		struct traffic_edge *edge = verdict.edge;
		const bool has_passed = edge->row->verdict == TRAFFIC_ALLOWED && !edge->is_given;

		if (!verdict.denials.nr || (has_passed && verdict.has_passing_version))
			continue;
		if (is_closed_since(&verdict))
			edge->kind = EDGE_IMPLIED;
		else if (!edge->original || edge->original->kind != EDGE_IMPLIED)
			mark_blocked(graph->arena, &verdict);
	}
	return 0;
}

int blocked_judge_again(const struct dfw_context *context, struct segmentation *graph,
			struct policy_bundle *texts)
{
	_cleanup_(judge_free) struct judge judge = {.arena = graph->arena};
	int r = judge_open(context, texts, &judge);

	if (r < 0)
		return r;
	list_for_each (edge, &graph->edges)
		if ((*edge)->blocked)
			ask_about_edge(&judge, graph, *edge);
	r = judge_decide(context, &judge);
	if (r < 0)
		return r;
	for (size_t next = 0; next < judge.queries.nr;) {
		const struct edge_verdict verdict = take_verdict(&judge, &next);

		verdict.edge->blocked->passes = verdict.denials.nr == 0;
	}
	return 0;
}

int blocked_find_open(const struct dfw_context *context, const struct segmentation *graph,
		      struct policy_bundle *texts, bool *is_open)
{
	_cleanup_(judge_free) struct judge judge = {.arena = graph->arena};
	struct policy_packet packet = {.local_is_own = true,
				       .protocol = EXPERIMENTAL_PROTOCOL,
				       .fields = dfw_fields_word(0)};
	int r = judge_open(context, texts, &judge);

	if (r < 0)
		return r;
	/* Neither the internet nor a private network has this address. */
	addr_parse("169.254.0.1", &packet.remote);
	list_for_each (vport, &graph->vports) {
		const struct query_subject subject = {.at = *vport};

		if (!(*vport)->selected)
			continue;
		if (!address_of_vport((*vport)->vport, IP_V4, &packet.local))
			read_address(foreign_addresses[IP_V4], IP_V4, &packet.local);
		add_query(&judge, subject, DFW_IN, packet);
		add_query(&judge, subject, DFW_OUT, packet);
	}
	r = judge_decide(context, &judge);
	list_for_each (query, &judge.queries)
		if (query->is_allowed)
			*is_open = true;
	return r;
}

/* ---- The list -------------------------------------------------------------------------------- */

static struct blocked_flow flow_of_edge(const struct traffic_edge *edge)
{
	const struct blocked_edge *blocked = edge->blocked;
	struct blocked_flow flow = {
		.path = edge->row->path,
		.cause = blocked->cause,
		.scan = blocked->is_scan,
		.dismissed_by = blocked->dismissed_by,
		.rule = blocked->rule,
		.passes = blocked->passes,
	};

	if (edge->original) {
		flow.path.from.name = edge->from->end.name;
		flow.path.to.name = edge->to->end.name;
		flow.path.from.host = edge->from->end.host;
		flow.path.to.host = edge->to->end.host;
	} else {
		flow.flows = edge->row->flows;
		flow.last = edge->row->last;
	}
	list_for_each (denial, &blocked->denials) {
		const char **rule =
			denial->direction == DFW_IN ? &flow.receiver_rule : &flow.sender_rule;

		if (!*rule)
			*rule = denial->rule;
	}
	return flow;
}

static void add_flows(const struct segmentation *graph, bool scans, struct blocked_flow_list *flows)
{
	list_for_each (edge, &graph->edges)
		if ((*edge)->blocked && (*edge)->blocked->is_scan == scans)
			*list_push(graph->arena, flows) = flow_of_edge(*edge);
}

struct blocked_flow_list blocked_list_flows(const struct segmentation *graph)
{
	struct blocked_flow_list flows = {};

	add_flows(graph, false, &flows);
	add_flows(graph, true, &flows);
	return flows;
}
