/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_QUERIES_H
#define SYNC_DAEMON_QUERIES_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct syncd;

/*
 * Requests between hosts. Request and reply are the JSON objects of api/control/control.h.
 * The reply comes in chunks over the bulk plane. Both carry a random id from the requester. The
 * requester repeats a request until it times out. A repeated request is answered from memory, so
 * nothing is done twice.
 */

#define QUERY_BYTES   32768	 /* the size of a request */
#define QUERY_LARGEST (8U << 20) /* the size of an answer */

struct peer_request;

struct queries {
	void (*answer)(struct syncd *d, struct peer_request *request); /* now or later */
	struct query *asked;					       /* by this host */
	struct peer_request *served; /* from other hosts: pending or recently answered */
	size_t nr_asked, nr_served;
	size_t kept_bytes; /* the size of answers that are remembered */
	/* requests that were too many, or that the requester's certificate does not allow */
	uint64_t refused;
	uint64_t timeouts; /* unanswered queries */
};

/* The result of a request. The callback only borrows `answer`. If the status is a negative errno,
 * such as -ETIMEDOUT or -EHOSTUNREACH, `answer` is the host's error text or NULL. */
struct query;
typedef void query_done(void *data, const struct query *query, json_t *answer);
int query_status(const struct query *query);
/* Returns the host's whole reply, borrowed, whether the operation has succeeded or not. NULL: the
 * host has not answered, or has refused to run the operation. */
json_t *query_reply(const struct query *query);

/* Returns a new request for an operation. Takes the reference of `arguments`. NULL: no memory. */
json_t *query_request(const char *operation, json_t *arguments);

/* Asks a host, which may be this one. Takes the reference of `request`. Unless this returns an
 * error, `done` is called once, later. */
int query_ask(struct syncd *d, uint32_t host, json_t *request, int64_t timeout_ms, query_done *done,
	      void *data);

/* Asks `host`; or every member if it is 0; or all but this one. The callback, which may be called
 * at once, owns the result: an array of {"host": name, "id", "answer": ..} or {"host", "id",
 * "error": text, "status": -errno}. A dead host has -EHOSTDOWN. "took_us" is an answer's round-trip
 * time, and "at_us" its arrival (CLOCK_MONOTONIC). If the operation has run and failed, "reply" is
 * the whole reply. */
#define QUERY_OTHERS (-1)
typedef void query_gathered(void *data, json_t *answers);
int query_gather(struct syncd *d, int64_t host, json_t *request, int64_t timeout_ms,
		 query_gathered *gathered, void *data);

/* This host may answer or refuse a request at any later time. */
void peer_request_answer(struct peer_request *request, json_t *answer); /* takes the reference */
void peer_request_refuse(struct peer_request *request, int status, const char *text);
uint32_t peer_request_sender(const struct peer_request *request); /* proven by its certificate */
const json_t *peer_request_text(const struct peer_request *request);

/* Handles a request or an answer. Returns false for any other message. */
bool queries_take(struct syncd *d, uint32_t from, const void *bytes, size_t nr);
void queries_bulk_ready(struct syncd *d, uint32_t to);
/* Once in each turn of the loop. */
void queries_turn(struct syncd *d);
/* Cancels all of this host's requests, since the network stops. */
void queries_stop(struct syncd *d);

#endif
