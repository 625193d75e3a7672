// SPDX-License-Identifier: GPL-2.0
/* Sends requests to other hosts, and reassembles their replies. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <sodium.h>

#include <dfw/api.h>

#include "json.h"
#include "log.h"
#include "sync/daemon/daemon.h"
#include "api/pins/view_pins.h"

#define AGAIN_MS    1000  /* a request is repeated after this long without progress */
#define REMEMBER_MS 15000 /* answers are kept this long for repeated requests */
#define ASKED_MAX   4096
#define SERVED_MAX  256
#define SERVED_EACH 128 /* per host, so that no host locks out the others */
/* bounds the kept answers, since a requester may stop reading */
#define KEPT_BYTES  (64U << 20)
#define CHUNK_BYTES 32768

/* ---- Asking ---------------------------------------------------------------------------------- */

struct query {
	uint64_t id;
	uint32_t host;
	char *request;
	query_done *done;
	void *data;
	int64_t asked_us;
	int64_t took_us;
	int64_t again_ms;
	int64_t deadline_ms;
	char *text; /* the answer, as far as it is here */
	uint32_t nr;
	uint32_t total;
	json_t *reply; /* parsed from `text` */
	bool ended;
	int status;
	struct query *next;
};

int query_status(const struct query *query)
{
	return query->status;
}

json_t *query_reply(const struct query *query)
{
	return query->reply;
}

json_t *query_request(const char *operation, json_t *arguments)
{
	return json_pack("{s:s, s:o}", "command", operation, "arguments", arguments);
}

static void query_free(struct query *query)
{
	json_decref(query->reply);
	free(query->request);
	free(query->text);
	free(query);
}

static struct query *find_sent_query(const struct syncd *d, uint32_t host, uint64_t id)
{
	struct query *query = d->queries.asked;

	while (query && (query->id != id || query->host != host))
		query = query->next;
	return query;
}

static void query_end(struct syncd *d, struct query *query, int status)
{
	query->ended = true;
	query->status = status;
	query->took_us = (int64_t)(monotonic_ns() / 1000) - query->asked_us;
	loop_wake(&d->loop, d->loop.now_ms);
}

static int send_query_packet(struct syncd *d, uint32_t to, const struct writer *packet)
{
	size_t nr = writer_used(packet);

	/* dfwd may answer another host's request after this host has left the cluster. */
	if (!d->cluster.xport)
		return -EHOSTUNREACH;
	if (nr > WIRE_DATAGRAM)
		return xport_bulk(d->cluster.xport, to, packet->begin, nr);
	xport_send(d->cluster.xport, to, packet->begin, nr);
	return 0;
}

static void send_host_request(struct syncd *d, struct query *query)
{
	uint8_t bytes[QUERY_BYTES + 256];
	struct writer packet;
	int r;

	packet_begin(&packet, bytes, sizeof(bytes));
	put_query_message(&packet,
			  &(struct query_message){.id = query->id,
						  .offset = query->nr,
						  .text = {(const uint8_t *)query->request,
							   (uint16_t)strlen(query->request)}});
	r = send_query_packet(d, query->host, &packet);
	query->again_ms = d->loop.now_ms + AGAIN_MS;
	if (r == -EHOSTUNREACH)
		query_end(d, query, r);
}

static void ask_here(struct syncd *d, struct query *query);

int query_ask(struct syncd *d, uint32_t host, json_t *request, int64_t timeout_ms, query_done *done,
	      void *data)
{
	_cleanup_json_ json_t *owned = request;
	_cleanup_free_ char *text = owned ? json_dumps(owned, JSON_COMPACT) : NULL;
	struct query *query;

	if (!d->cluster.sync)
		return -ENOTCONN;
	if (d->queries.nr_asked == ASKED_MAX)
		return -EBUSY;
	query = text ? calloc(1, sizeof(*query)) : NULL;
	if (!query)
		return -ENOMEM;
	if (strlen(text) > QUERY_BYTES) {
		free(query);
		return -EMSGSIZE;
	}
	*query = (struct query){.host = host,
				.request = TAKE_PTR(text),
				.done = done,
				.data = data,
				.deadline_ms = d->loop.now_ms + timeout_ms,
				.next = d->queries.asked};
	randombytes_buf(&query->id, sizeof(query->id));
	query->asked_us = (int64_t)(monotonic_ns() / 1000);
	d->queries.asked = query;
	d->queries.nr_asked++;
	if (host == d->cluster.host)
		ask_here(d, query);
	else
		send_host_request(d, query);
	return 0;
}

static int take_chunk(struct query *query, const struct answer_message *message)
{
	if (message->offset != query->nr || message->total > QUERY_LARGEST ||
	    message->text.nr > message->total - message->offset ||
	    (query->text && message->total != query->total))
		return -EBADMSG;
	if (!query->text) {
		query->text = malloc(message->total + 1U);
		if (!query->text)
			return -ENOMEM;
		query->total = message->total;
	}
	if (message->text.nr)
		memcpy(query->text + query->nr, message->text.bytes, message->text.nr);
	query->nr += message->text.nr;
	return query->nr == query->total;
}

static void on_query_answer(struct syncd *d, uint32_t from, const struct answer_message *message)
{
	struct query *query = find_sent_query(d, from, message->id);
	int r;

	if (!query || query->ended)
		return;
	r = take_chunk(query, message);
	if (r == -EBADMSG)
		return;
	query->again_ms = d->loop.now_ms + AGAIN_MS;
	if (r != 0)
		query_end(d, query, r < 0 ? r : -(int)(message->status & 0xfff));
}

/* Sets the query's status from a host's reply. Returns the result, or else the first error text or
 * NULL; all are borrowed from the reply. */
static json_t *take_reply(struct query *query, json_t *reply)
{
	const json_t *status = json_object_get(reply, "status");
	const bool done = json_integer_value(status) == DFW_DONE;
	json_t *result = json_object_get(reply, "result");
	json_t *first_error = json_array_get(json_object_get(reply, "errors"), 0);

	if (!json_is_integer(status) || (done && !result)) {
		query->status = -EBADMSG;
		return NULL;
	}
	query->reply = json_incref(reply);
	if (done)
		return result;
	query->status = json_integer_value(status) == DFW_WRONG_INPUT ? -EINVAL : -EIO;
	if (json_is_string(first_error))
		return first_error;
	return json_object_get(reply, "error");
}

static void deliver(struct query *query)
{
	_cleanup_json_ json_t *answer = NULL;

	if (query->text && query->nr == query->total)
		answer = json_loadb(query->text, query->nr, JSON_ALLOW_NUL | JSON_DECODE_ANY, NULL);
	if (query->status == 0)
		query->done(query->data, query, take_reply(query, answer));
	else
		query->done(query->data, query, answer);
}

static void turn_asked(struct syncd *d)
{
	struct query **at = &d->queries.asked;

	while (*at) {
		struct query *query = *at;

		if (!query->ended && d->loop.now_ms >= query->deadline_ms) {
			query_end(d, query, -ETIMEDOUT);
			d->queries.timeouts++;
		}
		if (!query->ended) {
			if (query->host != d->cluster.host && d->loop.now_ms >= query->again_ms)
				send_host_request(d, query);
			loop_wake(&d->loop, query->again_ms);
			loop_wake(&d->loop, query->deadline_ms);
			at = &query->next;
			continue;
		}
		/* Unlink the query first, since its callback may ask new requests. */
		*at = query->next;
		d->queries.nr_asked--;
		deliver(query);
		query_free(query);
		at = &d->queries.asked;
	}
}

/* ---- Answering ------------------------------------------------------------------------------- */

struct peer_request {
	struct syncd *d;
	uint64_t id;
	uint32_t requester;
	json_t *text;
	bool answered;
	int status;
	char *answer;
	uint32_t nr;
	uint32_t sent;
	uint32_t kept; /* its share of kept_bytes */
	int64_t forget_ms;
	struct peer_request *next;
};

static struct peer_request *find_served(const struct syncd *d, uint32_t requester, uint64_t id)
{
	struct peer_request *request = d->queries.served;

	while (request && (request->id != id || request->requester != requester))
		request = request->next;
	return request;
}

uint32_t peer_request_sender(const struct peer_request *request)
{
	return request->requester;
}

const json_t *peer_request_text(const struct peer_request *request)
{
	return request->text;
}

static int send_chunk(struct peer_request *request)
{
	uint8_t bytes[CHUNK_BYTES + 256];
	uint32_t left = request->nr - request->sent;
	uint16_t nr = (uint16_t)(left < CHUNK_BYTES ? left : CHUNK_BYTES);
	struct writer packet;
	int r;

	packet_begin(&packet, bytes, sizeof(bytes));
	put_answer_message(&packet,
			   &(struct answer_message){
				   .id = request->id,
				   .status = (uint32_t)-request->status,
				   .offset = request->sent,
				   .total = request->nr,
				   .text = {(const uint8_t *)request->answer + request->sent, nr}});
	r = send_query_packet(request->d, request->requester, &packet);
	if (r == 0)
		request->sent += nr;
	return r;
}

static void send_query_answer(struct peer_request *request)
{
	do {
		if (send_chunk(request) < 0)
			return; /* goes on when there is space, or when it is asked again */
	} while (request->sent < request->nr);
}

static void forget_answer(struct syncd *d, struct peer_request *request)
{
	d->queries.kept_bytes -= request->kept;
	request->kept = 0;
	free(TAKE_PTR(request->answer));
	request->nr = 0;
}

/* Keeps the answer until the requester has had time to ask for all of it again. */
static void keep_response(struct syncd *d, struct peer_request *request)
{
	if (request->nr > KEPT_BYTES - d->queries.kept_bytes) {
		forget_answer(d, request);
		request->status = -EBUSY;
		d->queries.refused++;
		return;
	}
	request->kept = request->nr;
	d->queries.kept_bytes += request->kept;
}

static void finish_peer_request(struct peer_request *request, int status, json_t *answer)
{
	_cleanup_json_ json_t *owned = answer;
	struct syncd *d = request->d;

	if (request->answered)
		return;
	request->answer = owned ? json_dumps(owned, JSON_COMPACT | JSON_ENCODE_ANY) : NULL;
	request->nr = request->answer ? (uint32_t)strlen(request->answer) : 0;
	request->status = request->answer ? status : -ENOMEM;
	if (request->nr > QUERY_LARGEST) {
		request->status = -EFBIG;
		request->nr = 0;
	}
	request->answered = true;
	request->forget_ms = d->loop.now_ms + REMEMBER_MS;
	if (request->requester != d->cluster.host) {
		keep_response(d, request);
		send_query_answer(request);
		return;
	}
	/* Asked by this host itself. */
	struct query *query = find_sent_query(d, request->requester, request->id);

	if (query) {
		query->text = TAKE_PTR(request->answer);
		query->nr = query->total = request->nr;
		query_end(d, query, request->status);
	}
	request->forget_ms = d->loop.now_ms;
}

void peer_request_answer(struct peer_request *request, json_t *answer)
{
	finish_peer_request(request, 0, answer);
}

void peer_request_refuse(struct peer_request *request, int status, const char *text)
{
	finish_peer_request(request, status, json_string(text));
}

/* Takes the request out of its list, and frees it. */
static void forget_served(struct syncd *d, struct peer_request **at)
{
	struct peer_request *request = *at;

	*at = request->next;
	d->queries.nr_served--;
	forget_answer(d, request);
	json_decref(request->text);
	free(request);
}

/* Returns whether another request of `requester` may be served. At a limit the oldest answer that
 * has been sent completely makes way, so that only pending requests can lock a requester out. */
static bool make_way(struct syncd *d, uint32_t requester)
{
	struct peer_request **oldest = NULL, **own = NULL, **gone;
	size_t nr = 0;

	for (struct peer_request **at = &d->queries.served; *at; at = &(*at)->next) {
		if ((*at)->requester == requester)
			nr++;
		if (!(*at)->answered || (*at)->sent < (*at)->nr)
			continue;
		oldest = at;
		if ((*at)->requester == requester)
			own = at;
	}
	if (requester != d->cluster.host && nr == SERVED_EACH)
		gone = own;
	else if (d->queries.nr_served == SERVED_MAX)
		gone = own ?: oldest;
	else
		return true;
	if (gone)
		forget_served(d, gone);
	return gone;
}

static struct peer_request *serve_peer_request(struct syncd *d, uint32_t requester, uint64_t id)
{
	struct peer_request *request;

	if (!make_way(d, requester)) {
		d->queries.refused++;
		return NULL;
	}
	request = calloc(1, sizeof(*request));
	if (!request)
		return NULL;
	*request = (struct peer_request){.d = d,
					 .id = id,
					 .requester = requester,
					 .forget_ms = d->loop.now_ms + REMEMBER_MS,
					 .next = d->queries.served};
	d->queries.served = request;
	d->queries.nr_served++;
	return request;
}

static void on_peer_request(struct syncd *d, uint32_t from, const struct query_message *message)
{
	struct peer_request *request = find_served(d, from, message->id);

	if (request) {
		if (!request->answered || message->offset > request->nr)
			return;
		request->sent = message->offset;
		send_query_answer(request);
		return;
	}
	request = serve_peer_request(d, from, message->id);
	if (!request)
		return;
	request->text = json_loadb((const char *)message->text.bytes, message->text.nr, 0, NULL);
	d->queries.answer(d, request);
}

static void ask_here(struct syncd *d, struct query *query)
{
	struct peer_request *request = serve_peer_request(d, d->cluster.host, query->id);

	if (!request) {
		query_end(d, query, -EBUSY);
		return;
	}
	request->text = json_loads(query->request, 0, NULL);
	d->queries.answer(d, request);
}

/* An unanswered request stays, since its handler still points to it. */
static void turn_served(struct syncd *d)
{
	struct peer_request **at = &d->queries.served;

	while (*at)
		if ((*at)->answered && d->loop.now_ms >= (*at)->forget_ms)
			forget_served(d, at);
		else
			at = &(*at)->next;
}

/* ---- Many hosts ------------------------------------------------------------------------------ */

struct gathering {
	struct syncd *d;
	json_t *request;
	json_t *answers;
	int64_t timeout_ms;
	int64_t host; /* as query_gather() takes it */
	size_t waiting;
	query_gathered *gathered;
	void *data;
};

static void gathering_end(struct gathering *gathering)
{
	gathering->gathered(gathering->data, gathering->answers);
	json_decref(gathering->request);
	free(gathering);
}

static const char *status_text(int status, const json_t *answer)
{
	if (json_is_string(answer))
		return json_string_value(answer);
	if (status == -EHOSTDOWN)
		return "is down";
	return status == -ETIMEDOUT ? "does not answer" : strerror(-status);
}

static json_t *add_answer(struct gathering *gathering, uint32_t host, int status, json_t *answer)
{
	char name[WIRE_TEXT_LEN];
	json_t *entry = json_pack("{s:s, s:I}", "host", cluster_host_name(gathering->d, host, name),
				  "id", (json_int_t)host);

	if (status == 0)
		json_object_set(entry, "answer", answer);
	else
		json_object_update_new(entry,
				       json_pack("{s:s, s:i}", "error", status_text(status, answer),
						 "status", status));
	json_array_append_new(gathering->answers, entry);
	return entry;
}

static void on_gathered(void *data, const struct query *query, json_t *answer)
{
	struct gathering *gathering = data;
	json_t *entry = add_answer(gathering, query->host, query->status, answer);

	if (query->status < 0 && query->reply)
		json_object_set(entry, "reply", query->reply);
	json_object_set_new(entry, "at_us", json_integer(query->asked_us + query->took_us));
	json_object_set_new(entry, "took_us", json_integer(query->took_us));
	if (--gathering->waiting == 0)
		gathering_end(gathering);
}

static void gather_from(struct gathering *gathering, uint32_t host)
{
	int r = query_ask(gathering->d, host, json_incref(gathering->request),
			  gathering->timeout_ms, on_gathered, gathering);

	if (r == 0)
		gathering->waiting++;
	else
		add_answer(gathering, host, r, NULL);
}

/* A dead host is not asked, but the result shows that its answer is missing. */
static void gather_member(void *data, const struct member_record *member)
{
	struct gathering *gathering = data;

	if ((gathering->host > 0 && gathering->host != member->host) ||
	    cluster_bans(gathering->d, member->host))
		return;
	if (member->state == MEMBER_DEAD)
		add_answer(gathering, member->host, -EHOSTDOWN, NULL);
	else if (member->state == MEMBER_ALIVE || member->state == MEMBER_SUSPECT)
		gather_from(gathering, member->host);
}

int query_gather(struct syncd *d, int64_t host, json_t *request, int64_t timeout_ms,
		 query_gathered *gathered, void *data)
{
	_cleanup_json_ json_t *owned = request;
	struct gathering *gathering = calloc(1, sizeof(*gathering));

	if (!gathering || !owned || !d->cluster.sync) {
		free(gathering);
		if (d->cluster.sync)
			return -ENOMEM;
		return -ENOTCONN;
	}
	*gathering = (struct gathering){.d = d,
					.request = json_incref(owned),
					.answers = json_array(),
					.timeout_ms = timeout_ms,
					.host = host,
					.gathered = gathered,
					.data = data};
	if (!host || host == d->cluster.host)
		gather_from(gathering, d->cluster.host);
	sync_each_member(d->cluster.sync, gather_member, gathering);
	if (!gathering->waiting)
		gathering_end(gathering);
	return 0;
}

/* ---- Messages and turns ---------------------------------------------------------------------- */

bool queries_take(struct syncd *d, uint32_t from, const void *bytes, size_t nr)
{
	struct query_message request;
	struct answer_message answer;
	struct reader reader, value;
	uint16_t type;

	if (packet_open(&reader, bytes, nr) < 0 || !tlv_next(&reader, &type, &value))
		return false;
	if (type == MESSAGE_QUERY && get_query_message(value, &request) == 0)
		on_peer_request(d, from, &request);
	else if (type == MESSAGE_ANSWER && get_answer_message(value, &answer) == 0)
		on_query_answer(d, from, &answer);
	else
		return false;
	return true;
}

void queries_bulk_ready(struct syncd *d, uint32_t to)
{
	for (struct peer_request *request = d->queries.served; request; request = request->next)
		if (request->requester == to && request->answered && request->sent < request->nr)
			send_query_answer(request);
}

void queries_turn(struct syncd *d)
{
	turn_asked(d);
	turn_served(d);
}

void queries_stop(struct syncd *d)
{
	for (struct query *query = d->queries.asked; query; query = query->next)
		if (!query->ended)
			query_end(d, query, -ECANCELED);
	turn_asked(d);
}
