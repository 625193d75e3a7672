// SPDX-License-Identifier: GPL-2.0
/* Replays the flow log against the old and the new policy, to find past traffic that the new one
 * would block. It uses the current vports of the cluster (the inventory). */
#include <netinet/in.h>

#include <dfw/midstream.h>

#include "common/base/addr.h"
#include "ops/policy/analysis.h"
#include "libdfw/pins/view.h"
#include "ops/flows/filter.h"
#include "ops/flows/flow_log.h"
#include "common/base/hash_table.h"
#include "ops/flows/naming.h"
#include "ops/policy/readiness.h"
#include "ops/policy/revisions.h"
#include "ops/policy/rules.h"
#include "policy/analyse/lookup.h"
#include "policy/analyse/regions.h"
#include "policy/language/model.h"

#define MAX_PAST	    10000 /* maximum number of rows in a result of the API */
#define MAX_DELAY_S	    60	  /* between a control connection and its data connection */
#define MAX_FLOWS_BY_CHANCE 2	  /* a port that is chosen at random seldom has more flows */
#define MAX_FIXED_PORTS	    8 /* more ports than these beside a control connection are a range */

constexpr size_t SUSPECTS_BYTES = 14000; /* any host may send 32 KiB, and vports take half */

/* The first packet of a logged flow, as seen at one vport. */
struct replayed {
	size_t vport; /* index into the inventory's vports, and later into the compiled ones */
	enum dfw_direction direction;
	struct policy_packet packet;
	const char *name;
	int64_t first, last; /* when the row's first and last flow began */
	struct gathered_row *row;
	struct blocking_rule *after; /* the result; NULL: the new policy does not block it */
	bool monitored;	       /* the vport is in monitor mode, so the old policy stops nothing */
	bool guessed;	       /* its direction is a guess, see <dfw/midstream.h> */
	uint8_t helper[SIDES]; /* the enum dfw_helper with which each policy allows it */
	uint8_t action;	       /* the new policy's enum dfw_action */
	struct replayed *control;      /* the row whose helper may have expected this one */
	struct replayed *next_control; /* another row with a helper between the same addresses */
	size_t nr_expected[2];	       /* rows whose `control` this is, by has_rare_port() */
	/* The state of one lookup. */
	const struct policy *policy;
	int64_t time;
};

/* Whether a timed rule applies to the logged packet. Schedules are evaluated at the packet's time,
 * but an expired rule never applies. */
static bool held_then(uint32_t id, void *data)
{
	const struct replayed *one = data;
	const struct rule *rule = policy_rule_by_id(one->policy, id);
	struct tm local;

	if (!rule || !rule->times)
		return true;
	if (rule_end(rule) <= time(NULL) || !rule->times->schedule.nr)
		return rule_end(rule) > time(NULL);
	one->policy->zones->local(rule->times->schedule_zone, one->time, &local);
	return schedule_includes(rule->times, &local);
}

/* Returns the rule that decides the packet. */
static const struct dfw_rule_info *look_up_rule(const struct analysis *diff, int side,
						struct replayed *one)
{
	const struct compiled *compiled = diff->compiled[side];
	const struct policy *policy = diff->inputs[side].policy;
	const struct compiled_vport *tables = &compiled->vports[one->vport];
	const struct policy_vport *vport = &diff->inputs[side].vports[tables->vport];
	const struct compiled_ruleset *ruleset =
		&compiled->rulesets[tables->ruleset[one->direction]];
	struct policy_packet packet = one->packet;

	one->policy = policy;
	/* A learning vport without guard-address takes every address for its own. */
	if (vport->nr_addresses && owns_every_address(vport, tables, one->direction))
		packet.local_is_own = true;
	return lookup_by_name(policy, compiled, ruleset, &packet, one->name, held_then, one);
}

/* Returns the rule that decides the logged flow. */
static const struct dfw_rule_info *replay_by(const struct analysis *diff, int side,
					     struct replayed *one)
{
	const struct dfw_rule_info *rule = look_up_rule(diff, side, one), *reverse_rule;
	const struct policy_packet *packet = &one->packet;
	struct replayed reverse;

	if (!one->guessed)
		return rule;
	reverse = *one;
	reverse.direction = one->direction == DFW_IN ? DFW_OUT : DFW_IN;
	reverse.packet.source_port = packet->destination_port;
	reverse.packet.destination_port = packet->source_port;
	reverse.packet.fields = DFW_FIELDS_UNKNOWN;
	reverse_rule = look_up_rule(diff, side, &reverse);
	if (dfw_guess_is_reversed(packet->source_port, packet->destination_port,
				  dfw_rule_weight(rule), dfw_rule_weight(reverse_rule)))
		return reverse_rule;
	return rule;
}

static bool has_address(const struct policy_vport *vport, const struct dfw_addr *address)
{
	for (size_t i = 0; i < vport->nr_prefixes; i++)
		if (prefix_has(&vport->prefixes[i].address, vport->prefixes[i].bits, address))
			return true;
	return addr_listed(vport->addresses, vport->nr_addresses, address);
}

/* Replaces an address that the vport no longer has by its first one of that family. */
static void follow_renumbering(const struct policy_vport *vport, struct dfw_addr *address)
{
	const struct dfw_addr *first = NULL;

	if (has_address(vport, address))
		return;
	for (size_t i = vport->nr_addresses; i-- > 0;) {
		const struct dfw_addr *own = &vport->addresses[i];

		if (addr_is_v4(own) == addr_is_v4(address) &&
		    addr_is_link_local6(own) == addr_is_link_local6(address))
			first = own;
	}
	if (first)
		*address = *first;
}

/* Builds a packet from a flow log row, with the vports' current addresses. `vports` indexes the
 * inventory by name. Returns false if one of the row's vports no longer exists. */
static bool read_replayed(const struct inventory *inventory, const struct hash_table *vports,
			  struct naming *naming, const struct reported_row *row,
			  struct replayed *one)
{
	const struct traffic_end *own = row->side == DFW_OUT ? &row->path.from : &row->path.to;
	const struct traffic_end *other = row->side == DFW_OUT ? &row->path.to : &row->path.from;
	const struct policy_vport *vport = hash_table_find_name(vports, own->name);
	const struct policy_vport *peer = hash_table_find_name(vports, other->name);
	const struct sample_packet *sample = row->sample;
	struct policy_packet *packet = &one->packet;

	if (!sample || !vport || (other->inside && !peer) || own->gone || other->gone)
		return false;
	*one = (struct replayed){
		.vport = (size_t)(vport - inventory->vports),
		.direction = row->side,
		.name = sample->name,
		.guessed = row->guessed,
		.first = row->first,
		.last = row->last,
	};
	*packet = (struct policy_packet){
		.local = sample->local,
		.remote = sample->remote,
		.local_is_own = sample->own,
		.space = vport_space(vport, 0),
		.protocol = (uint8_t)protocol_parse(row->path.proto),
		.source_port = sample->sport,
		.destination_port = sample->port,
		.icmp_type = (uint8_t)sample->port,
		.fields = sample->fields,
		.vlan = sample->vlan & 0xfff,
	};
	if (packet->local_is_own)
		follow_renumbering(vport, &packet->local);
	else /* Any source that SpoofGuard lets out counts as the vport's own. */
		packet->local_is_own = row->side == DFW_OUT || has_address(vport, &packet->local);
	if (other->inside)
		follow_renumbering(peer, &packet->remote);
	if (vport_nr_spaces(vport) > 1) {
		naming_network(naming, own->name, packet->vlan);
		packet->space = naming->space;
	}
	return true;
}

static uint8_t helper_of(const struct dfw_rule_info *rule, const struct policy_packet *packet)
{
	const uint8_t protocol = packet->protocol == IPPROTO_TCP ? DFW_HELPER_TCP : DFW_HELPER_UDP;

	for (size_t i = 0; rule->action == DFW_ACTION_ALLOW && i < DFW_HELPER_PORTS; i++) {
		const struct dfw_helper_ports *ports = &rule->helpers[i];

		if (ports->kind & protocol &&
		    (uint16_t)(packet->destination_port - ports->first) <= ports->more)
			return ports->kind & DFW_HELPER_MASK;
	}
	return DFW_HELPER_NONE;
}

/* Returns the rule of the new policy that blocks the packet at the time `seconds`, provided that
 * it passes now. Otherwise returns NULL. */
static struct blocking_rule *blocked_at(struct arena *arena, const struct analysis *diff,
					struct replayed *one, int64_t seconds)
{
	const struct dfw_rule_info *rule, *before;
	struct blocking_rule *blocking;

	one->time = (uint32_t)seconds;
	rule = replay_by(diff, SIDE_AFTER, one);
	before = replay_by(diff, SIDE_BEFORE, one);
	one->action = rule->action;
	one->helper[SIDE_AFTER] = helper_of(rule, &one->packet);
	one->helper[SIDE_BEFORE] = helper_of(before, &one->packet);
	if (rule->action == DFW_ACTION_ALLOW ||
	    (before->action != DFW_ACTION_ALLOW && !one->monitored))
		return NULL;
	blocking = arena_new(arena, struct blocking_rule, 1);
	*blocking = (struct blocking_rule){arena_strdup(arena, rule->name), rule->action};
	return blocking;
}

struct replay_job {
	struct analysis *diff;
	LIST_OF(struct replayed) packets;
};

static void judge_packets(struct arena *arena, const struct analysis *diff, struct replay_job *job)
{
	list_for_each (one, &job->packets) {
		one->after = blocked_at(arena, diff, one, one->last);
		if (!one->after)
			one->after = blocked_at(arena, diff, one, one->first);
	}
}

static void code_replay_request(struct codec *codec, void *data)
{
	struct replay_job *job = data;

	codec_list(codec, &job->packets);
	list_for_each (one, &job->packets) {
		codec_plain(codec, one->vport);
		codec_plain(codec, one->direction);
		codec_plain(codec, one->packet);
		codec_string(codec, &one->name);
		codec_plain(codec, one->first);
		codec_plain(codec, one->last);
		codec_plain(codec, one->monitored);
		codec_plain(codec, one->guessed);
	}
}

static void code_replay_reply(struct codec *codec, void *data)
{
	struct replay_job *job = data;

	list_for_each (one, &job->packets) {
		codec_plain(codec, one->helper);
		codec_plain(codec, one->action);
		if (codec_optional(codec, one->after))
			codec_record(codec, &type_blocking_rule, one->after);
	}
}

static bool serve_replay(struct codec *request, struct codec *reply)
{
	struct replay_job job = {};

	code_replay_request(request, &job);
	judge_packets(request->arena, analysis_of_sandbox(), &job);
	code_replay_reply(reply, &job);
	return true;
}

static void answer_replay(struct codec *question, struct codec *answer, void *data)
{
	const struct replay_job *job = data;

	analysis_answer(job->diff, question, answer);
}

/* Evaluates the packets in the process that holds the compiled policies: this one, or its sandbox
 * child. Returns as sandbox_call(). */
static int run_replay(struct arena *arena, struct replay_job *job)
{
	const struct sandbox_request request = {
		serve_replay, code_replay_request,    code_replay_reply, job,
		arena,	      .answer = answer_replay};

	if (job->diff->sandbox)
		return sandbox_call(job->diff->sandbox, &request);
	judge_packets(arena, job->diff, job);
	return 0;
}

bool may_be_data_port(int64_t port, const char *service)
{
	return port >= 32768 || (port >= 1024 && !service);
}

/* Few services have a fixed port in this range. */
static bool has_rare_port(const struct replayed *one)
{
	return one->packet.destination_port >= 10000;
}

static bool may_expect(const struct replayed *control, const struct replayed *data)
{
	const bool is_ftp = control->helper[SIDE_AFTER] == DFW_HELPER_FTP;
	/* The helper has run, but has not admitted the connection. That happens with TLS. */
	const bool has_failed = control->helper[SIDE_BEFORE] &&
				control->row->row.verdict == TRAFFIC_ALLOWED &&
				data->row->row.verdict == TRAFFIC_MONITORED;

	return !has_failed && data->packet.protocol == (is_ftp ? IPPROTO_TCP : IPPROTO_UDP) &&
	       control->first - MAX_DELAY_S <= data->first &&
	       data->first - MAX_DELAY_S <= control->last;
}

static const char *key_of_addresses(struct arena *arena, const struct replayed *one, size_t number)
{
	char local[ADDR_TEXT_LEN], remote[ADDR_TEXT_LEN];

	return arena_printf(arena, "%zu %s %s", number, addr_format(&one->packet.local, local),
			    addr_format(&one->packet.remote, remote));
}

/* Relates each blocked row to allowed ones: multicast to its other receivers, and a data connection
 * to its control connection. Without a helper, the log has those as unrelated rows. */
static void relate_rows(struct arena *arena, struct naming *naming, struct replay_job *job)
{
	_cleanup_dict_ struct {
		DICT_OF(struct replayed);
	} controls = {};
	_cleanup_dict_ struct string_set accepted = {};

	list_for_each (one, &job->packets) {
		const struct traffic_path *path = &one->row->row.path;

		if (one->helper[SIDE_AFTER]) {
			const char *key = key_of_addresses(arena, one, one->vport);

			one->next_control = dict_get(&controls, key);
			dict_put(&controls, key, one);
		}
		if (path->multicast && one->action == DFW_ACTION_ALLOW)
			string_set_add(&accepted, key_of_addresses(arena, one, path->dport));
	}
	list_for_each (one, &job->packets) {
		const struct traffic_path *path = &one->row->row.path;

		if (!one->after)
			continue;
		if (path->multicast)
			one->row->passes_elsewhere =
				dict_has(&accepted, key_of_addresses(arena, one, path->dport));
		else if (may_be_data_port(path->dport,
					  naming_port(naming, path->proto, path->dport)))
			one->control =
				dict_get(&controls, key_of_addresses(arena, one, one->vport));
		while (one->control && !may_expect(one->control, one))
			one->control = one->control->next_control;
		if (one->control)
			one->control->nr_expected[has_rare_port(one)]++;
	}
}

/* Tells a data connection from a service with a fixed port between the same two machines. */
static bool is_data_connection(const struct replayed *one)
{
	if (!one->control)
		return false;
	return (has_rare_port(one) && one->row->row.flows <= MAX_FLOWS_BY_CHANCE) ||
	       one->control->nr_expected[has_rare_port(one)] > MAX_FIXED_PORTS;
}

OPERATION_JOINS(monitored_vports);

const struct operation operation_monitored_vports = {
	.name = "monitored-vports",
	.help = "the vports that are in monitor mode, or return to it unless confirmed",
	.signature = signature_of_monitored_vports,
	.route = ROUTE_ALL,
	.allowed_hosts = ANY_HOST,
	.runner = IN_DFWD,
	.merge = merge_of_monitored_vports,
};

/* Adds the caller's vports in monitor mode to `names`. Returns false if a host does not tell. */
static bool find_monitored(const struct dfw_context *context, struct arena *arena,
			   struct string_set *names)
{
	struct monitored_vport_list vports;
	struct dfw_context own = *context;
	int r;

	own.reply = arena_take_json(arena, json_object());
	r = operation_invoke(monitored_vports, &own, arena, NULL, &vports);
	failure_forget();
	list_for_each (one, &vports)
		if (!context->view || context->view->has_vport(context->view->data, one->vport))
			string_set_add(names, one->vport);
	return r == 0 && !json_object_get(own.reply, "missing");
}

/* Whether the new policy may deny traffic that this rule allows. The compiled tables truncate long
 * rule names, so only a prefix is compared. */
static bool may_be_denied(const struct denied_rules *denied, const char *name)
{
	if (!denied || denied->unknown)
		return true;
	list_for_each (listed, &denied->names)
		if (strncmp(*listed, name, DFW_RULE_NAME_LEN - 1) == 0)
			return true;
	return false;
}

/* Reads the rules' hits on all hosts. Returns false if a host does not tell them. */
static bool read_all_hits(const struct dfw_context *context, struct arena *arena,
			  struct active_rule_list *rules)
{
	struct dfw_context own = *context;
	int r;

	own.reply = arena_take_json(arena, json_object());
	r = operation_invoke(rules, &own, arena, NULL, rules);
	reply_needs_all_hosts(&own);
	failure_forget();
	return r == 0 && !json_object_get(own.reply, "missing");
}

static unsigned long long packets_of_rule(const struct active_rule_list *rules, uint32_t id)
{
	uint64_t packets = 0;

	list_for_each (rule, rules)
		if (rule->id == id)
			packets = add_saturating(packets, rule->packets);
	return packets;
}

void note_stateless_rules(const struct dfw_context *context, struct arena *arena,
			  const struct policy *policy, const struct denied_rules *denied,
			  struct string_list *notes)
{
	struct active_rule_list hits = {};
	bool asked = false, knows_hits = false;

	for (size_t i = 0; policy && i < policy->nr_rules; i++) {
		const struct rule *rule = policy->rules[i];
		unsigned long long packets;
		const char *name, *note;

		if (rule->disabled || !rule->stateless || rule->action != DFW_ACTION_ALLOW)
			continue;
		name = arena_printf(arena, "%s/%s", rule->tier->name, rule->name);
		if (!may_be_denied(denied, name))
			continue;
		if (!asked)
			knows_hits = read_all_hits(context, arena, &hits);
		asked = true;
		packets = packets_of_rule(&hits, rule->id);
		note = arena_printf(arena, "the rule %s is stateless, so its traffic is not logged",
				    name);
		if (!knows_hits)
			*list_push(arena, notes) = note;
		else if (packets)
			*list_push(arena, notes) =
				arena_printf(arena, "%s (%llu packets)", note, packets);
	}
}

/* ---- What the hosts send --------------------------------------------------------------------- */

/* Returns the distinct suspects, with "any" in place of each list that is longer than `longest`.
 * The result is empty if it would be too long for a request. */
static struct suspect_traffic_list widen_suspects(struct arena *arena,
						  const struct suspect_traffic_list *suspects,
						  size_t longest)
{
	_cleanup_dict_ struct string_set seen = {};
	struct suspect_traffic_list widened = {};
	size_t bytes = 0;

	list_for_each (suspect, suspects) {
		struct suspect_traffic wide = *suspect;
		_cleanup_json_ json_t *json = nullptr;
		_cleanup_free_ char *text = nullptr;

		if (wide.vports.nr > longest)
			wide.vports = (struct string_list){};
		if (wide.peers.nr > longest)
			wide.peers = (struct string_list){};
		json = record_encode(suspect_traffic, &wide);
		text = must_have(json_dumps(json, JSON_COMPACT));
		if (!string_set_add(&seen, text))
			continue;
		bytes += strlen(text) + 1;
		if (bytes > SUSPECTS_BYTES)
			return (struct suspect_traffic_list){};
		*list_push(arena, &widened) = wide;
	}
	return widened;
}

/* relate_rows() needs the control connections beside a blocked row. */
static void add_helper_ports(struct arena *arena, const struct policy *policy,
			     struct suspect_traffic_list *suspects)
{
	for (size_t i = 0; i < policy->nr_rules; i++) {
		const struct traffic *traffic = policy->rules[i]->traffic;

		for (size_t k = 0; traffic && k < DFW_HELPER_PORTS && traffic->helpers[k].kind;
		     k++) {
			const struct dfw_helper_ports *ports = &traffic->helpers[k];
			struct suspect_traffic *control = list_push(arena, suspects);

			*list_push(arena, &control->ports) = (struct suspect_ports){
				ports->first, (uint16_t)(ports->first + ports->more)};
		}
	}
}

/* Describes the rows that may be blocked: those whose verdict changes, and all at vports in monitor
 * mode. Returns an empty list, which stands for all rows, if no description is short enough. */
static struct suspect_traffic_list find_suspects(struct arena *arena, const struct analysis *diff,
						 const struct string_set *monitored)
{
	struct suspect_traffic_list suspects = {}, widened = {};

	list_for_each (closed, &diff->closed)
		*list_push(arena, &suspects) = *closed;
	if (dict_size(monitored)) {
		struct suspect_traffic *all = list_push(arena, &suspects);

		*all = (struct suspect_traffic){dict_sorted_keys(arena, monitored),
						.portless = true};
		*list_push(arena, &all->ports) = (struct suspect_ports){0, UINT16_MAX};
	}
	add_helper_ports(arena, diff->inputs[SIDE_AFTER].policy, &suspects);
	for (size_t longest = 2048; longest && !widened.nr; longest /= 2)
		widened = widen_suspects(arena, &suspects, longest - 1);
	return widened;
}

/* Fetches rows of all hosts, each with a sample packet. A missing log makes the reply incomplete,
 * unless it is switched off. `only`, unless NULL, names an editor's vports. */
static void gather_samples(const struct dfw_context *context, struct arena *arena,
			   struct suspect_traffic_list suspects, const struct string_list *only,
			   const struct string_list *near, struct gathered_log *log)
{
	struct flow_log_request request = {.samples = true, .suspects = suspects};
	struct dfw_context own = *context;
	const json_t *missing;
	size_t i;
	int r;

	if (only && filter_names_fit(only))
		request.query.selection.ends = *only;
	own.reply = arena_take_json(arena, json_object());
	r = gather_flow_log_near(&own, arena, &request, near, WEEK_S, log);
	if (r < 0)
		*list_push(arena, &log->coverage.notes) = arena_strdup(arena, failure_text(r));
	json_array_foreach (json_object_get(own.reply, "missing"), i, missing) {
		const struct coded_error error = {.code = reply_code(missing)};

		if (error.code != ERROR_RECORDS_LOST)
			reply_lacks_coded(context, json_text(missing, "host"), &error,
					  json_text_or(missing, "error", "?"));
	}
	if (r < 0 && failure_error(r).code != ERROR_RECORDS_LOST)
		reply_lacks(context, string_or(context->host, "localhost"), failure_text(r));
	failure_forget();
}

/* ---- The replay ------------------------------------------------------------------------------ */

/* Returns the names of the calling editor's vports, or NULL if the caller is no editor. */
static struct string_list *editors_vports(const struct policy_view *view, struct arena *arena,
					  const struct inventory *inventory)
{
	struct string_list *names;

	if (!view)
		return NULL;
	names = arena_new(arena, struct string_list, 1);
	for (size_t i = 0; i < inventory->nr; i++)
		if (view->has_vport(view->data, inventory->vports[i].name))
			*list_push(arena, names) = inventory->vports[i].name;
	return names;
}

void replay_flow_log(const struct dfw_context *context, struct arena *arena,
		     const struct inventory *inventory, struct analysis *diff,
		     const struct denied_rules *denied, const struct string_list *near,
		     struct past_traffic *past)
{
	_cleanup_naming_ struct naming naming = {.instance = context->instance};
	const struct string_list *only = editors_vports(context->view, arena, inventory);
	struct replay_job job = {.diff = diff};
	_cleanup_dict_ struct string_set monitored = {};
	const bool knows_modes = find_monitored(context, arena, &monitored);
	struct gathered_rows blocked = {}, related = {};
	const size_t limit = context->user ? MAX_PAST : SIZE_MAX;
	struct suspect_traffic_list suspects = {};
	struct gathered_log log = {};
	struct hash_table vports = {};
	size_t *compiled_before = arena_new(arena, size_t, inventory->nr + 1);
	uint64_t more = 0;

	for (size_t i = 0, nr = 0; i < inventory->nr; i++)
		if (inventory->vports[i].here)
			compiled_before[i] = nr++;
	if (!denied->unknown && !near)
		suspects = find_suspects(arena, diff, &monitored);
	if (denied->unknown || denied->names.nr || dict_size(&monitored) || !knows_modes)
		gather_samples(context, arena, suspects, only, near, &log);
	*past = (struct past_traffic){
		.notes = log.coverage.notes,
		.since = log.coverage.since,
		.hosts = log.coverage.hosts,
	};
	/* Of two vports with one name, the later one counts. */
	for (size_t i = inventory->nr; i > 0; i--)
		hash_table_add_name(arena, &vports, inventory->vports[i - 1].name,
				    &inventory->vports[i - 1]);
	list_for_each (gathered, &log.rows) {
		struct replayed one;

		if (!read_replayed(inventory, &vports, &naming, &gathered->row, &one)) {
			past->gone++;
			continue;
		}
		if (!inventory->vports[one.vport].here)
			continue;
		one.monitored = dict_has(&monitored, inventory->vports[one.vport].name);
		one.vport = compiled_before[one.vport];
		one.row = gathered;
		*list_push(arena, &job.packets) = one;
	}
	if (run_replay(arena, &job) < 0) {
		*list_push(arena, &past->notes) = "the flow log could not be replayed";
		past->more = job.packets.nr;
		reply_lacks(context, "localhost", "the flow log could not be replayed");
		return;
	}
	relate_rows(arena, &naming, &job);
	list_for_each (one, &job.packets) {
		one->row->after = one->after;
		if (is_data_connection(one))
			*list_push(arena, &related) = *one->row;
		else if (one->after)
			*list_push(arena, &blocked) = *one->row;
	}
	if (only) {
		keep_rows_at(only, &blocked);
		keep_rows_at(only, &related);
	}
	past->rows = join_flow_log(context->instance, arena, &blocked, NULL, limit, &more);
	past->related = join_flow_log(context->instance, arena, &related, NULL, limit, &more);
	past->more = log.more + more;

	note_stateless_rules(context, arena, diff->inputs[SIDE_BEFORE].policy, denied,
			     &past->notes);
	if (log.more)
		*list_push(arena, &past->notes) =
			arena_printf(arena, "%llu rows exceeded the limit and were not evaluated",
				     (unsigned long long)log.more);
	if (more)
		*list_push(arena, &past->notes) = arena_printf(arena, "%llu more rows are left out",
							       (unsigned long long)more);
	if (more)
		reply_lacks_coded(context, "localhost", CODED(TRUNCATED),
				  "the API lists only some of the blocked rows");
	past->complete = !past->notes.nr;
}
