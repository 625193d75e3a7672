/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_QUERIES_H
#define SYNC_DAEMON_QUERIES_H

#include "libdfw/control/envelope.h"

struct syncd;

/*
 * Requests between hosts, in the envelopes of libdfw/control/envelope.h. A short one is a datagram,
 * and a long one goes in chunks over the bulk plane. Request and reply carry a random id from the
 * requester. Until it times out, the requester repeats its first chunk, and both sides then resume
 * where bytes were lost. A repeated request is answered from memory, so nothing is done twice.
 */

#define QUERY_BYTES	     32768	 /* largest request that any host may send */
#define QUERY_MEMBER_BYTES   (4U << 20)	 /* likewise, for an operation with `large_request` */
#define QUERY_OPERATOR_BYTES (64U << 20) /* largest request from an operator host */
#define QUERY_LARGEST	     (8U << 20)	 /* largest answer */

struct peer_request;

/* A non-operator host that has sent large requests lately. */
struct large_sender {
	uint32_t host;
	int64_t paid_ms; /* when its rate limiter will be fully replenished */
};

#define LARGE_SENDERS 32

struct queries {
	/* Handles an incoming request. It must call peer_request_answer(), now or later. */
	void (*answer)(struct syncd *d, struct peer_request *peer,
		       const struct rpc_request *request);
	struct query *asked;	     /* the pending requests that this host has sent */
	struct peer_request *served; /* from other hosts: pending or recently answered */
	size_t nr_asked, nr_served;
	int64_t members_paid_ms; /* rate limiter state for large requests from non-operator hosts */
	struct large_sender large_senders[LARGE_SENDERS];
	/* requests that were too many, or that the requester's certificate does not allow */
	uint64_t refused;
	uint64_t timeouts; /* unanswered queries */
};

/* The result of a request. The callback only borrows `answer`. If the status is a negative errno,
 * such as -ETIMEDOUT or -EHOSTUNREACH, `answer` is NULL. */
struct query;
typedef void query_done(void *data, const struct query *query, json_t *answer);
int query_status(const struct query *query);
/* Returns the host's whole reply, borrowed, whether the operation has succeeded or not. NULL: the
 * host has not answered, or has refused to run the operation. */
const struct rpc_reply *query_reply(const struct query *query);
/* Returns why a query has failed. */
const char *query_error(const struct query *query);
/* Returns the host that was asked. */
uint32_t query_host(const struct query *query);

/* Returns a new request for an operation. Takes the reference of `arguments`. */
json_t *query_request(const char *operation, json_t *arguments);

/* Asks a host, which may be this one. Takes the reference of `request`. Unless this returns an
 * error, `done` is called once, later. The time for sending a large request is added to the
 * timeout. */
int query_ask(struct syncd *d, uint32_t host, json_t *request, int64_t timeout_ms, query_done *done,
	      void *data);

/* Sends a request to `host`, to all hosts if it is 0, or to all but this one if it is QUERY_OTHERS.
 * The callback, which may be called at once, owns the result: a query_outcome_list as JSON. A dead
 * host has -EHOSTDOWN. One that has been silent since an earlier timeout is asked, but not waited
 * for, and has -ETIME. This host must be in its cluster. */
#define QUERY_OTHERS (-1)
typedef void query_gathered(void *data, json_t *answers);
void query_gather(struct syncd *d, int64_t host, json_t *request, int64_t timeout_ms,
		  query_gathered *gathered, void *data);

/* Answers another host's request. Call it exactly once per request, at once or later. */
void peer_request_answer(struct peer_request *request, const struct rpc_reply *reply);
uint32_t peer_request_sender(const struct peer_request *request); /* proven by its certificate */
size_t peer_request_bytes(const struct peer_request *request);

/* Handles a request or an answer. Returns false for any other message. */
bool queries_take(struct syncd *d, uint32_t from, const void *bytes, size_t nr);
void queries_bulk_ready(struct syncd *d, uint32_t to);
/* Lets gatherings wait for the host again, since it has been heard of. */
void queries_end_silence(struct syncd *d, uint32_t host);
/* Called once per event loop iteration. */
void queries_turn(struct syncd *d);
/* Cancels all of this host's requests, since the network stops. */
void queries_stop(struct syncd *d);

#endif
