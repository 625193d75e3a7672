// SPDX-License-Identifier: GPL-2.0
#include <sodium.h>

#include "api/control/control.h"
#include "api/ops/operation.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/policy_relay.h"

#define SLICE_BYTES (QUERY_LARGEST / 4) /* an answer escapes the text once more */
#define FETCH_MS    10000
/* The writer's answer and the wait for this host together stay below CLIENT_REPLY_MS. */
#define WRITER_MS  24000
#define REALISE_MS 5000

/* A request at either end of its way. */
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

int syncd_policy_fetch(struct syncd *d, struct control_call *call, const json_t *arguments)
{
	const size_t offset = (size_t)json_number(arguments, "offset");
	const struct offer *relay = d->generations.relays;
	size_t left;

	while (relay && relay->id != json_number(arguments, "id"))
		relay = relay->next;
	if (!relay || offset >= relay->bytes)
		return fail(-EINVAL, "this host offers no such policy");
	left = relay->bytes - offset;
	control_done(call, json_pack("{s:s%, s:b}", "text", relay->text + offset,
				     left < SLICE_BYTES ? left : SLICE_BYTES, "more",
				     left > SLICE_BYTES));
	return 0;
}

/* ---- The writer ------------------------------------------------------------------------------ */

static query_done on_slice;

/* Asks for the next slice. On success the query owns *relay. */
static int fetch_slice(struct offer **relay)
{
	int r = query_ask(
		(*relay)->d, (*relay)->peer,
		query_request("policy-fetch", json_pack("{s:I, s:I}", "id", (*relay)->id, "offset",
							(json_int_t)(*relay)->bytes)),
		FETCH_MS, on_slice, *relay);

	if (r < 0)
		return fail_errno(r, "the writer cannot fetch the policy");
	*relay = NULL;
	return 0;
}

/* Appends a slice, and writes the policy after the last one. */
static int take_slice(struct offer **own, const json_t *answer)
{
	const json_t *slice = json_object_get(answer, "text");
	const size_t bytes = json_string_length(slice);
	const bool more = json_is_true(json_object_get(answer, "more"));
	_cleanup_json_ json_t *arguments = NULL;
	struct offer *relay = *own;
	char *text;

	if (!bytes || (more && bytes != SLICE_BYTES) || bytes > CONTROL_MAX_BYTES - relay->bytes)
		return fail(-EIO, "the policy has not reached the writer; nothing was changed");
	text = realloc(relay->text, relay->bytes + bytes);
	if (!text)
		return fail_errno(-ENOMEM, "the policy");
	memcpy(text + relay->bytes, json_string_value(slice), bytes);
	relay->text = text;
	relay->bytes += bytes;
	if (more)
		return fetch_slice(own);
	arguments = json_loadb(text, relay->bytes, JSON_ALLOW_NUL, NULL);
	return operation_check(OPERATION(policy_write), arguments)
		       ?: generations_apply(relay->d, relay->call, arguments);
}

static void on_slice(void *data, const struct query *query, json_t *answer)
{
	_cleanup_(relay_free) struct offer *relay = data;
	struct control_call *call = relay->call;
	int r;

	failure_forget();
	r = take_slice(&relay, query_status(query) == 0 ? answer : NULL);
	if (r < 0)
		control_failed_errno(call, r);
}

int syncd_policy_offer(struct syncd *d, struct control_call *call, const json_t *arguments)
{
	_cleanup_(relay_free) struct offer *relay = calloc(1, sizeof(*relay));

	if (!relay)
		return fail_errno(-ENOMEM, "the policy");
	*relay = (struct offer){.d = d,
				.call = call,
				.peer = (uint32_t)json_number(arguments, "from"),
				.id = json_number(arguments, "id")};
	return fetch_slice(&relay);
}

int syncd_policy_write(struct syncd *d, struct control_call *call, const json_t *arguments)
{
	return cluster_ready(d)
		       ?: generations_writer(d) == d->cluster.host
			  ? generations_apply(d, call, arguments)
			  : policy_relay(d, call, arguments);
}
