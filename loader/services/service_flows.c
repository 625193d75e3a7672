// SPDX-License-Identifier: GPL-2.0
/* Revalidates the flows from pods to Kubernetes Services. The datapath cannot do that: it sees only
 * the Service's address, whose verdict is that of the endpoints which a new connection may get. So
 * the follower's rules keep these flows, and a scan judges each by its own endpoint. Like the
 * follower's rules, it only suspends a flow that they deny. */
#include <netinet/in.h>

#include "common/base/clock.h"
#include "libdfw/pins/view.h"
#include "loader/host/proposed_state.h"
#include "loader/services/conntrack.h"
#include "common/base/log.h"
#include "policy/followed.h"
#include "loader/services/service_flows.h"

#define SLICE_NS     (SECOND_NS / 200)
#define PAUSE_FACTOR 4	      /* a pause is so many times as long as the work before it */
#define VPORT_STEPS  50000000 /* rules and operands read for a vport; its further flows end */
#define THOROUGH_S   30

static struct {
	uint32_t slot;	  /* of the next vport; DFW_MAX_VPORTS: the scan is over */
	bool is_thorough; /* it also looks for former endpoints of Services that are allowed */
	uint64_t resume_ns, due_ns, thorough_due_ns;
	struct dfw_revision revision;
	struct conntrack conntrack;
	bool has_suspended[DFW_MAX_VPORTS];
} scan = {.slot = DFW_MAX_VPORTS};

struct vport_scan {
	const struct vport *vport;
	struct proposed_state state;
	struct arena arena;
	struct hash_table verdicts; /* by struct flow_question */
	bool tests_source_ports;    /* otherwise these keys omit the source port */
	size_t nr_stopped;
};

struct flow_question {
	struct dfw_flow_key key;
	uint16_t fields;
	uint16_t doubts_names; /* an address without a vport may have any host name */
};

struct remote_verdict {
	struct flow_question question;
	bool allowed;
	bool by_follower;
	bool has_vport;
};

static const struct remote_verdict *judge_remote(struct vport_scan *at,
						 struct flow_question question)
{
	const struct dfw_flow_key key = question.key;
	const struct peer client = {
		.address = key.local, .local = at->vport->spec, .port = key.local_port};
	struct remote_verdict *verdict;
	const struct rule *rule = NULL;
	struct peer server;

	if (!at->tests_source_ports)
		question.key.local_port = 0;
	verdict = hash_table_find(&at->verdicts, &question, sizeof(question));
	if (verdict)
		return verdict;
	verdict = arena_new(&at->arena, struct remote_verdict, 1);
	if (at->state.evaluator.steps > VPORT_STEPS)
		return verdict;
	server = proposed_find_peer(&at->state, proposed_peer_space(&client), &key.remote);
	at->state.evaluator.protocol = key.protocol;
	at->state.evaluator.fields = question.fields;
	verdict->question = question;
	verdict->has_vport = server.local || server.remote;
	at->state.evaluator.doubts.names = question.doubts_names && !verdict->has_vport;
	verdict->allowed =
		proposed_admits(&at->state, DFW_OUT, &client, &server, key.remote_port, &rule);
	verdict->by_follower = rule && file_is_followed(rule->tier->place.file);
	return hash_table_add(&at->arena, &at->verdicts, &verdict->question, sizeof(question),
			      verdict);
}

/* Returns the verdict that counts for the flow: its Service's, or its endpoint's. */
static const struct remote_verdict *judge_service_flow(struct vport_scan *at,
						       const struct view_flow *flow, bool is_due)
{
	struct flow_question question = {flow->key, .fields = dfw_flow_fields(&flow->flow)};
	const struct remote_verdict *service = judge_remote(at, question), *endpoint;
	const bool is_trusted = service->allowed && !dfw_flow_is_suspended(&flow->flow);
	const struct dfw_flow_key *key;

	if (!service->by_follower || (is_trusted && !is_due))
		return service;
	key = conntrack_translate(&scan.conntrack, &flow->key);
	/* Only the Service's verdict covers the ingress rules for a pod's call to itself. */
	if (!key || spec_covers(at->vport->spec, &key->remote))
		return service;
	question.key = *key;
	question.doubts_names = !service->allowed;
	endpoint = judge_remote(at, question);
	/* An address without a vport may be a new pod's, of which kube-proxy has heard first. */
	if (is_trusted && endpoint->by_follower && !endpoint->has_vport)
		return service;
	return endpoint;
}

static bool is_service_flow(const struct vport_scan *at, const struct view_flow *flow, bool is_due)
{
	const struct rule *rule = policy_rule_by_id(at->state.evaluator.policy, flow->flow.rule);

	if (flow->flow.initiator != DFW_OUT || (rule && !file_is_followed(rule->tier->place.file)))
		return false;
	if (flow->flow.on_change == DFW_ON_CHANGE_KEEP)
		return true;
	return is_due && flow->key.protocol != IPPROTO_UDP &&
	       conntrack_translate(&scan.conntrack, &flow->key);
}

static int revalidate_service_flow(const struct view_flow *flow, void *data)
{
	const bool is_due = scan.is_thorough && flow->age_ms >= 1000L * THOROUGH_S;
	const bool is_suspended = dfw_flow_is_suspended(&flow->flow);
	enum dfw_sweep_op op = DFW_SWEEP_RESUME;
	const struct remote_verdict *verdict;
	struct vport_scan *at = data;

	if (!is_suspended && !is_service_flow(at, flow, is_due))
		return 0;
	verdict = judge_service_flow(at, flow, is_due);
	if (!verdict->allowed)
		op = verdict->by_follower && !flow->half_open ? DFW_SWEEP_SUSPEND : DFW_SWEEP_KILL;
	scan.has_suspended[at->vport->slot] |= is_suspended || op == DFW_SWEEP_SUSPEND;
	if (op == (is_suspended ? DFW_SWEEP_SUSPEND : DFW_SWEEP_RESUME))
		return 0;
	if (op == DFW_SWEEP_RESUME && scan.conntrack.is_incomplete)
		return 0;
	/* The next scan checks the result: a packet that is being revalidated may overwrite it. */
	scan.due_ns = 0;
	if (is_due)
		scan.thorough_due_ns = 0;
	if (object_change_flow(at->state.editor->object, at->vport->slot, op, &flow->key) > 0 &&
	    !verdict->allowed)
		at->nr_stopped++;
	return 0;
}

static bool has_egress_rule(const struct policy *policy, const struct vport *vport,
			    bool (*matches)(const struct rule *rule))
{
	for (uint32_t i = 0; i < vport->config.hits_count; i++) {
		const struct rule *rule = policy_rule_by_id(policy, vport->rules[i].rule);

		if (vport->rules[i].direction == DFW_OUT && rule && rule->tier != policy->first &&
		    matches(rule))
			return true;
	}
	return false;
}

static bool denies_or_keeps(const struct rule *rule)
{
	return rule_denies(rule) || rule->on_change == DFW_ON_CHANGE_KEEP;
}

static bool tests_source_port(const struct rule *rule)
{
	return !rule->traffic->any_source;
}

static void scan_pod(const struct vport_editor *editor, const struct vport *vport)
{
	const struct policy *policy = editor->realised->policy;
	const struct proposed_change none = {};
	struct vport_scan at = {
		.vport = vport,
		.state = {.editor = editor, .change = &none, .evaluator.policy = policy}};
	const char *name = vport->spec->name;
	int r;

	if (!scan.is_thorough && !scan.has_suspended[vport->slot] &&
	    !has_egress_rule(policy, vport, denies_or_keeps))
		return;
	scan.has_suspended[vport->slot] = false;
	at.tests_source_ports = has_egress_rule(policy, vport, tests_source_port);
	r = view_flows(editor->object->instance, name, NULL, revalidate_service_flow, &at);
	if (r < 0)
		log_errno(r, "vport %s: cannot revalidate its flows to Services", name);
	if (at.nr_stopped)
		log_info("vport %s: stopped %zu flows to Services, which are %s", name,
			 at.nr_stopped,
			 at.state.evaluator.steps > VPORT_STEPS ? "too many to check" : "denied");
	arena_free(&at.arena);
}

void service_flows_tick(const struct vport_editor *editor)
{
	const struct realised *realised = editor->realised;
	const uint64_t begin_ns = monotonic_ns();

	if (!realised->policy || begin_ns < scan.resume_ns)
		return;
	if (memcmp(&scan.revision, &realised->revision, sizeof(scan.revision)) != 0) {
		scan.revision = realised->revision;
		scan.due_ns = 0;
		conntrack_forget(&scan.conntrack);
	}
	if (scan.slot == DFW_MAX_VPORTS && begin_ns >= scan.due_ns) {
		scan.slot = 0;
		scan.is_thorough = begin_ns >= scan.thorough_due_ns;
		if (scan.is_thorough)
			scan.thorough_due_ns = begin_ns + THOROUGH_S * SECOND_NS;
		scan.due_ns = scan.thorough_due_ns;
	}
	for (uint64_t spent_ns = 0; scan.slot < DFW_MAX_VPORTS && spent_ns < SLICE_NS;
	     scan.slot++) {
		const struct vport *vport = editor->vports->slots[scan.slot];

		if (!vport || !streq(spec_follower(vport->spec), KUBE_FOLLOWER))
			continue;
		scan_pod(editor, vport);
		spent_ns = monotonic_ns() - begin_ns;
		scan.resume_ns = begin_ns + (1 + PAUSE_FACTOR) * spent_ns;
	}
	if (scan.slot == DFW_MAX_VPORTS)
		conntrack_forget(&scan.conntrack);
}

void service_flows_close(void)
{
	conntrack_forget(&scan.conntrack);
}
