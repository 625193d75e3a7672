// SPDX-License-Identifier: GPL-2.0
/* Takes a new policy to the host that writes the cluster's policy. A request between hosts is
 * short, so this host only offers the policy, and the writer fetches it in slices. */
#include <sodium.h>

#include "api/control/control.h"
#include "api/ops/policy_records.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/policy_relay.h"

#define SLICE_BYTES (QUERY_LARGEST / 4) /* an answer escapes the text once more */
#define FETCH_MS    10000
/* The writer's answer and the wait for this host together stay below CLIENT_REPLY_MS. */
#define WRITER_MS  24000
#define REALISE_MS 5000

/* A request at the offering host, or at the writer. */
struct offer {
	struct syncd *d;
	struct control_call *call;
	uint32_t peer;
	json_int_t id;
	char *text; /* JSON in ASCII, so that a slice may end anywhere */
	size_t bytes;
	struct offer *next; /* in the list of the offering host */
};

static void relay_free(struct offer **relay)
{
	if (*relay)
		free((*relay)->text);
	free(*relay);
}

/* ---- The offering host ----------------------------------------------------------------------- */

/* Explains why the writer has not taken the policy. Returns `r`. */
static int writer_fail(struct syncd *d, uint32_t writer, int r, const char *why)
{
	char name[WIRE_TEXT_LEN];

	return fail(r, "the policy is written on host %s, which %s",
		    cluster_host_name(d, writer, name), why);
}

static int take_writer_reply(const struct offer *relay, int status, json_t *reply)
{
	json_t *result = json_object_get(reply, "result");

	if (status == -EACCES)
		return writer_fail(relay->d, relay->peer, -EPERM,
				   "takes it only from operators' hosts");
	if (!reply)
		return writer_fail(relay->d, relay->peer, -EIO,
				   "does not answer; the policy may or may not become active");
	if (status == 0 && json_is_object(result))
		return generations_await(relay->d, relay->call, REALISE_MS, json_incref(result));
	control_reply(relay->call, json_incref(reply));
	return 0;
}

static void on_writer_reply(void *data, const struct query *query, json_t *answer)
{
	_cleanup_(relay_free) struct offer *relay = data;
	struct offer **at = &relay->d->generations.relays;
	int r;

	(void)answer;
	while (*at != relay)
		at = &(*at)->next;
	*at = relay->next;
	r = take_writer_reply(relay, query_status(query), query_reply(query));
	if (r < 0)
		control_failed_errno(relay->call, r);
}

int policy_relay(struct syncd *d, struct control_call *call, const json_t *arguments)
{
	_cleanup_(relay_free) struct offer *relay = calloc(1, sizeof(*relay));
	const uint32_t writer = generations_writer(d);
	struct member_record member;
	int r;

	if (sync_member(d->cluster.sync, writer, &member) < 0 || member.state == MEMBER_DEAD ||
	    member.state == MEMBER_LEFT)
		return writer_fail(
			d, writer, -EPERM,
			"is down: `dfwctl cluster takeover` makes an operator's host the "
			"writer");
	if (!relay || !(relay->text = json_dumps(arguments, JSON_COMPACT | JSON_ENSURE_ASCII)))
		return fail_errno(-ENOMEM, "the policy");
	*relay = (struct offer){
		d, call, writer, 0, relay->text, strlen(relay->text), d->generations.relays};
	randombytes_buf(&relay->id, sizeof(relay->id));
	r = query_ask(d, writer,
		      json_pack("{s:s, s:{s:I, s:I}, s:s*}", "command", "policy-offer", "arguments",
				"from", (json_int_t)d->cluster.host, "id", relay->id, "by",
				json_text(arguments, "who")),
		      WRITER_MS, on_writer_reply, relay);
	if (r < 0)
		return fail_errno(r, "cannot ask the writer");
	d->generations.relays = TAKE_PTR(relay);
	return 0;
}

static int give_slice(struct syncd *d, struct control_call *call, struct arena *arena,
		      const struct policy_fetch_arguments *arguments)
{
	const struct offer *relay = d->generations.relays;
	struct policy_slice slice;
	size_t left;

	while (relay && relay->id != arguments->id)
		relay = relay->next;
	if (!relay || arguments->offset >= relay->bytes)
		return fail(-EINVAL, "this host offers no such policy");
	left = relay->bytes - arguments->offset;
	slice.text = arena_copy(arena, relay->text + arguments->offset, MIN(left, SLICE_BYTES));
	slice.more = left > SLICE_BYTES;
	control_done(call, record_encode(policy_slice, &slice));
	return 0;
}
SYNCD_SERVES(policy_fetch, give_slice);

/* ---- The writer ------------------------------------------------------------------------------ */

static query_done on_slice;

/* Asks for the next slice. On success the query owns *relay. */
static int fetch_slice(struct offer **relay)
{
	const struct policy_fetch_arguments next = {(*relay)->id, (*relay)->bytes};
	int r = query_ask(
		(*relay)->d, (*relay)->peer,
		query_request("policy-fetch", record_encode(policy_fetch_arguments, &next)),
		FETCH_MS, on_slice, *relay);

	if (r < 0)
		return fail_errno(r, "the writer cannot fetch the policy");
	*relay = NULL;
	return 0;
}

/* Appends a slice, and writes the policy after the last one. */
static int take_slice(struct offer **own, const struct policy_slice *slice)
{
	const size_t bytes = strlen(slice->text);
	_cleanup_json_ json_t *arguments = NULL;
	struct offer *relay = *own;
	char *text;
	int r;

	if (!bytes || (slice->more && bytes != SLICE_BYTES) ||
	    bytes > CONTROL_MAX_BYTES - relay->bytes)
		return fail(-EIO, "the policy has not reached the writer; nothing was changed");
	text = realloc(relay->text, relay->bytes + bytes);
	if (!text)
		return fail_errno(-ENOMEM, "the policy");
	memcpy(text + relay->bytes, slice->text, bytes);
	relay->text = text;
	relay->bytes += bytes;
	if (slice->more)
		return fetch_slice(own);
	arguments = json_loadb(text, relay->bytes, JSON_ALLOW_NUL, NULL);
	r = operation_check(OPERATION(policy_write), arguments);
	if (r < 0)
		return r;
	return generations_apply(relay->d, relay->call, arguments);
}

static void on_slice(void *data, const struct query *query, json_t *answer)
{
	_cleanup_(relay_free) struct offer *relay = data;
	struct control_call *call = relay->call;
	_cleanup_arena_ struct arena arena = {};
	struct policy_slice slice = {.text = ""};
	int r;

	/* Without a usable answer the slice stays empty, and is refused. */
	if (query_status(query) == 0)
		record_decode(policy_slice, answer, &arena, &slice);
	failure_forget();
	r = take_slice(&relay, &slice);
	if (r < 0)
		control_failed_errno(call, r);
}

static int accept_offer(struct syncd *d, struct control_call *call, struct arena *arena,
			const struct policy_offer_arguments *arguments)
{
	_cleanup_(relay_free) struct offer *relay = must_have(malloc(sizeof(*relay)));

	(void)arena;
	*relay = (struct offer){.d = d, .call = call, .peer = arguments->from, .id = arguments->id};
	return fetch_slice(&relay);
}
SYNCD_SERVES(policy_offer, accept_offer);

/* The request stays JSON, since it is only passed on, hashed and stored. */
int syncd_policy_write(struct syncd *d, struct control_call *call, const json_t *arguments)
{
	int r = cluster_ready(d);

	if (r < 0)
		return r;
	if (generations_writer(d) == d->cluster.host)
		return generations_apply(d, call, arguments);
	return policy_relay(d, call, arguments);
}
