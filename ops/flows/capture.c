// SPDX-License-Identifier: GPL-2.0
/* The operation `capture`: streams the packets of a vport or a rule, from all hosts.
 *
 * Once a second it renews the capture on every host, so a host to which a vport migrates is already
 * waiting for it. In between it fetches packets, only from the hosts that have some. */
#include "ops/flows/capture.h"
#include "common/base/clock.h"
#include "ops/audit/audit.h"
#include "libdfw/control/audit_log.h"
#include "libdfw/control/request.h"
#include "libdfw/pins/view.h"
#include "libdfw/model/tokens.h"
#include "ops/policy/revisions.h"
#include "ops/rpc/stream.h"

#define IDLE_MS 100 /* the pause when no host has packets waiting */

ENUM_DEFINE(packet_verdict, [PACKET_PASSED] = "pass", [PACKET_DROPPED] = "drop",
	    [PACKET_REJECTED] = "reject", [PACKET_WOULD_DROP] = "would-drop");
RECORD_DEFINE(capture_selection, CAPTURE_SELECTION_FIELDS);
RECORD_DEFINE(capture_arguments, CAPTURE_ARGUMENTS_FIELDS);
RECORD_DEFINE(captured_packet, CAPTURED_PACKET_FIELDS);
RECORD_DEFINE(capture_batch, CAPTURE_BATCH_FIELDS);
RECORD_DEFINE(capture_poll, CAPTURE_POLL_FIELDS);
RECORD_DEFINE(host_capture, HOST_CAPTURE_FIELDS);

struct polled_host {
	struct answer_origin origin;
	uint64_t counted; /* its packets that have arrived, or were reported as lost */
	bool selects;
	bool more;
};

/* The state of a capture. It may run for hours, so packets must not allocate from `arena`. */
struct capturing {
	const struct dfw_context *context;
	const struct capture_selection *selection;
	struct arena *arena;
	char id[TOKEN_ID_LEN + 1];
	LIST_OF(struct polled_host) hosts;
	size_t nr_turns; /* hosts take turns, so that none starves if a round is cut short */
	bool has_begun;
	size_t nr_noted; /* the missing hosts of the reply that the caller has been told of */
	uint64_t bytes_left, packets_left;
	const char *limit; /* the limit of size or count that was reached, or NULL */
	int ended;	   /* 0 while the caller takes batches; else 1, or a negative errno */
};

enum packet_verdict packet_verdict_of(const char *reason, bool would_drop)
{
	if (streq(reason, reason_name(DFW_REASON_PASSED)))
		return PACKET_PASSED;
	if (would_drop)
		return PACKET_WOULD_DROP;
	if (streq(reason, reason_name(DFW_REASON_REJECTED)))
		return PACKET_REJECTED;
	return PACKET_DROPPED;
}

static void deliver_batch(struct capturing *capturing, const struct capture_batch *batch)
{
	if (!capturing->ended)
		capturing->ended = stream_value(capturing->context, &type_capture_batch, batch);
}

/* Tells the caller at once of each host that is newly missing. A tenant reads no host's error. */
static void note_missing_hosts(struct capturing *capturing)
{
	const json_t *missing = json_object_get(capturing->context->reply, "missing");

	while (capturing->nr_noted < json_array_size(missing)) {
		const json_t *entry = json_array_get(missing, capturing->nr_noted++);
		const char *host = json_text_or(entry, "host", "some hosts");
		const char *note =
			arena_printf(capturing->arena, "packets of %s may be missing", host);

		if (!capturing->context->view)
			note = arena_printf(capturing->arena, "%s: %s", note,
					    json_text_or(entry, "error", "no answer"));
		deliver_batch(capturing, &(struct capture_batch){.note = note});
	}
}

static struct polled_host *polled_host_of(struct capturing *capturing, const char *name)
{
	struct polled_host *added;

	list_for_each (host, &capturing->hosts)
		if (streq(host->origin.host, name))
			return host;
	added = list_push(capturing->arena, &capturing->hosts);
	if (name)
		added->origin.host = arena_strdup(capturing->arena, name);
	return added;
}

/* Returns whether the packet is within the limits, and then charges it to them. */
static bool charge_packet(struct capturing *capturing, const struct captured_packet *packet)
{
	const size_t bytes = strlen(packet->frame) / 2;

	if (!capturing->limit && bytes > capturing->bytes_left)
		capturing->limit = "size";
	if (capturing->limit)
		return false;
	capturing->bytes_left -= bytes;
	if (--capturing->packets_left == 0)
		capturing->limit = "count";
	return true;
}

static void take_host_capture(struct capturing *capturing, const char *name,
			      const struct host_capture *answer)
{
	struct polled_host *host = polled_host_of(capturing, name);
	struct capture_batch batch = {.packets.items = answer->packets.items};

	if (answer->was_unknown && capturing->has_begun) {
		reply_lacks(capturing->context, name, "it has not captured all the time");
		host->counted = 0;
	}
	if (answer->earlier > host->counted && !capturing->limit)
		batch.lost = answer->earlier - host->counted;
	host->counted = answer->earlier + answer->packets.nr;
	host->selects = answer->selects;
	host->more = answer->more;
	list_for_each (packet, &answer->packets) {
		packet->host = name;
		if (charge_packet(capturing, packet))
			batch.packets.nr++;
	}
	if (batch.packets.nr || batch.lost)
		deliver_batch(capturing, &batch);
}

/* Polls the hosts that `context` addresses. Returns 0, or fail() if none has answered. */
static int poll_capture(struct capturing *capturing, const struct dfw_context *context,
			struct capture_poll poll)
{
	_cleanup_arena_ struct arena scratch = {};
	struct host_capture_answers answers;
	int r;

	poll.id = capturing->id;
	r = operation_gather(host_capture, context, &scratch, &poll, &answers);
	if (r < 0 && capturing->has_begun)
		reply_lacks(context, context->host, failure_text(r));
	list_for_each (answer, &answers)
		take_host_capture(capturing, answer->origin.host, answer->result);
	return r;
}

/* Begins or renews the capture on all hosts. Returns as poll_capture(), or ends the capture if a
 * tenant has lost all of its vports. */
static int renew_capture(struct capturing *capturing)
{
	const struct policy_view *view = capturing->context->view;
	struct capture_selection selection = *capturing->selection;
	_cleanup_arena_ struct arena scratch = {};

	selection.own = (struct string_list){};
	list_for_each (name, &capturing->selection->own)
		if (!view || view->has_vport(view->data, *name))
			*list_push(&scratch, &selection.own) = *name;
	if (view && !selection.own.nr && capturing->has_begun)
		capturing->ended = fail_invalid("the captured vports are no longer in your scope");
	if (capturing->ended)
		return capturing->ended;
	return poll_capture(capturing, capturing->context,
			    (struct capture_poll){.selection = &selection});
}

/* Fetches a batch from each host that has packets, until `end_ns`. The few hosts of a single vport
 * are always asked, so that its packets appear at once. Returns whether more are waiting. */
static bool fetch_packets(struct capturing *capturing, bool is_live, uint64_t end_ns)
{
	bool more = false;

	for (size_t i = 0; i < capturing->hosts.nr && monotonic_ns() < end_ns; i++) {
		struct polled_host *host =
			&capturing->hosts.items[capturing->nr_turns++ % capturing->hosts.nr];
		const struct dfw_context at = context_at(capturing->context, &host->origin);

		if (!host->more && !(is_live && host->selects && capturing->selection->vport))
			continue;
		host->more = host->selects = false; /* until it answers */
		poll_capture(capturing, &at, (struct capture_poll){.fetches = true});
		if (host->more)
			more = true;
	}
	return more;
}

/* Returns 0 if some host has a vport to capture, or fail(). */
static int check_selected(const struct capturing *capturing)
{
	const struct capture_selection *selection = capturing->selection;

	list_for_each (host, &capturing->hosts)
		if (host->selects)
			return 0;
	if (selection->rule)
		return fail_invalid("there is no vport with the rule \"%.200s\" (tier/name)",
				    selection->rule);
	if (json_object_get(capturing->context->reply, "missing"))
		return fail_with(CODED(VPORT_UNREACHABLE, .vport = selection->vport));
	return fail_with(CODED(NO_VPORT, .vport = selection->vport));
}

/* Records the capture, or its failure `r`, in this host's audit log. */
static void audit_capture(const struct dfw_context *context,
			  const struct capture_arguments *arguments, int r)
{
	_cleanup_json_ json_t *given = value_encode_request(&type_capture_arguments, arguments);
	const struct rpc_request request = {.arguments = given, .by = audit_user(context->user)};
	_cleanup_audit_ struct audited_request audited = audit_begin("capture", &request);
	const struct rpc_reply outcome = r < 0 ? rpc_failure(r) : (struct rpc_reply){};

	audit_end(&audited, &outcome);
	audit_submit(context->instance, &audited.entry);
}

/* Streams packets until a limit is reached, or until the caller wants no more. */
static void capture_until(struct capturing *capturing, uint64_t end_ns)
{
	const struct dfw_context *context = capturing->context;
	uint64_t due_ns = monotonic_ns() + SECOND_NS;

	while (!capturing->ended && !capturing->limit) {
		int stop;

		note_missing_hosts(capturing);
		/* A tenant always pauses, since dfwd and dfwsyncd have other work, too. */
		if (!fetch_packets(capturing, true, due_ns + SECOND_NS) || context->view)
			sleep_ms(IDLE_MS);
		stop = context->each(NULL, context->data);
		if (stop < 0)
			capturing->ended = stop;
		if (stop || monotonic_ns() >= end_ns)
			return;
		if (monotonic_ns() >= due_ns) {
			renew_capture(capturing);
			due_ns = monotonic_ns() + SECOND_NS;
		}
	}
}

/* Stops the capture on all hosts, and takes their last packets. */
static void finish_capture(struct capturing *capturing)
{
	const uint64_t end_ns = monotonic_ns() + 30 * SECOND_NS; /* a host might never finish */

	poll_capture(capturing, capturing->context, (struct capture_poll){.stops = true});
	while (fetch_packets(capturing, false, end_ns))
		continue;
	list_for_each (host, &capturing->hosts)
		if (host->more && !capturing->limit)
			reply_lacks(capturing->context, host->origin.host, "it is too slow");
}

static int capture_packets(const struct dfw_context *context, struct arena *arena,
			   const struct capture_arguments *arguments,
			   struct capture_batch_list *result)
{
	const uint64_t ms = arguments->ms ?: CAPTURE_DEFAULT_SECONDS * 1000;
	struct capturing capturing = {
		.context = context,
		.selection = &arguments->selection,
		.arena = arena,
		.bytes_left = arguments->max_bytes ?: CAPTURE_DEFAULT_BYTES,
		.packets_left = arguments->max_packets ?: UINT64_MAX,
	};
	struct saved_failure failure;
	uint64_t end_ns;
	int r;

	(void)result;
	if (!context->each)
		return fail_invalid("capture needs a stream: accept application/x-ndjson");
	if (!arguments->selection.vport && !arguments->selection.rule)
		return fail_invalid("capture: name a vport or a rule");
	if (ms > CAPTURE_MAX_SECONDS * 1000 || capturing.bytes_left > CAPTURE_MAX_BYTES)
		return fail_invalid("capture: the limits are at most a day and 16 GiB");
	r = token_random(capturing.id, TOKEN_ID_LEN);
	if (r == 0)
		r = renew_capture(&capturing);
	if (r == 0)
		r = check_selected(&capturing);
	audit_capture(context, arguments, r);
	capturing.ended = r;
	capturing.has_begun = r == 0;
	deliver_batch(&capturing, &(struct capture_batch){});
	end_ns = monotonic_ns() + ms * 1000000;
	capture_until(&capturing, end_ns);
	failure = failure_save(arena, MIN(capturing.ended, 0));
	finish_capture(&capturing);
	if (failure.r < 0)
		return failure_restore(&failure);
	note_missing_hosts(&capturing);
	if (capturing.limit || monotonic_ns() >= end_ns)
		deliver_batch(&capturing,
			      &(struct capture_batch){.limit = string_or(capturing.limit, "time")});
	return MIN(capturing.ended, 0);
}
OPERATION_RUNS(capture, capture_packets);

/* It counts as a write, so that viewers cannot call it, and a refusal is audited. */
const struct operation operation_capture = {
	.name = "capture",
	.help = "whole packets of a vport or a rule, with their verdicts",
	.signature = signature_of_capture,
	.returns = "One object a line. The first is empty, and says that the capture has begun:",
	.writes = true,
	.run = stub_capture,
};

/* A silent host delays the polls of the others, and must not cost them their leases. */
const struct operation operation_host_capture = {
	.name = "host-capture",
	.signature = signature_of_host_capture,
	.route = ROUTE_ALL,
	.allowed_hosts = OPERATOR_HOST,
	.runner = IN_DFWD,
	.timeout_ms = CAPTURE_LEASE_MS / 4,
};
