/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_SERVER_H
#define DFW_OPS_SERVER_H

/*
 * The server of operations in both daemons. Each way in (a control socket, the link between the
 * daemons, the other hosts) is a service, which decides what may be asked there. rpc_serve() does
 * the rest for all of them: it finds the operation, checks the arguments, and audits a write.
 *
 * To offer some operations on a further socket, open it with a service that has another `admit`.
 */

#include "libdfw/control/audit_log.h"
#include "libdfw/control/envelope.h"
#include "ops/rpc/operation.h"

#define CALL_FDS_MAX 5

struct control_call;

struct rpc_service {
	/* Returns 0 if the call may run, or fail(). -EACCES: the sender lacks the right, which is
	 * audited if the operation writes. The arguments have not been checked yet. */
	int (*admit)(const struct control_call *call);
	/* Runs the operation. It either returns an error, or ends the call now or later, see
	 * control_reply(). */
	int (*run)(struct control_call *call);
	/* Stores the audit log entry of a write that has failed or changed something. */
	void (*audit)(void *daemon, const struct audit_entry *entry);
};

/* Takes a reply back to the sender of the call. */
typedef void rpc_respond(const struct control_call *call, const struct rpc_reply *reply);

/* A request that has not been answered yet. */
struct control_call {
	/* The transport sets these. */
	const struct rpc_service *service;
	void *daemon;
	rpc_respond *respond;
	void *sender; /* the transport's handle for the client, used by `respond` */

	const struct rpc_request *request; /* valid only until `run` returns */
	const struct operation *operation;
	size_t row; /* index of `operation` in the array `operations` */
	/* the pending audit log entry; zeroed unless this daemon audits the call */
	struct audited_request audited;
	/* File descriptors to send with the reply, which only the link between the daemons can do.
	 * They are closed when the call ends. */
	int fds[CALL_FDS_MAX];
	size_t nr_fds;
};

/* Serves a request, with a copy of `origin` as its call. `respond` is called once, now or later. */
void rpc_serve(const struct control_call *origin, const struct rpc_request *request);
/* For `admit`: fails as if the operation did not exist. */
int rpc_not_offered(const struct control_call *call);

/* ---- Ending a call --------------------------------------------------------------------------- */

/* Ends the call with a complete reply. Like the next functions, it frees the call. */
void control_reply(struct control_call *call, const struct rpc_reply *reply);
/* Ends the call with a result, and takes its reference. NULL is the empty record. */
void control_done(struct control_call *call, json_t *result);
/* Like control_done(), with the result record of the operation `name`. */
#define control_result(name, call, record)                            \
	control_done(call, value_encode(signature_of_##name().result, \
					(const result_of_##name *){record}, NULL))
/* Ends the call with DFW_FAILED and this reason. */
void control_failed(struct control_call *call, const char *error);
/* Ends the call with the most recently recorded error message. The negative errno `r` selects the
 * status. */
void control_failed_errno(struct control_call *call, int r);
/* Notes that the request was passed on to another daemon, which audits it instead of this one. */
void control_passed_on(struct control_call *call);

/* ---- A control socket (server_socket.c) ------------------------------------------------------ */

struct rpc_socket {
	const struct rpc_service *service;
	void *daemon;
	bool open;
	int socket; /* the nanomsg socket */
	int fd;	    /* readable when a request waits */
};

/* Listens at the file `name` in `directory`, whose mode decides who can connect. `service` and
 * `daemon` must be set. Returns 0 or fail(). */
int rpc_socket_open(struct rpc_socket *socket, const char *directory, const char *name);
/* Serves one request. Returns false if none was waiting. */
bool rpc_socket_serve(struct rpc_socket *socket);
/* Closes the socket and removes its file. nanomsg aborts the process if the file cannot be
 * removed. */
void rpc_socket_close(struct rpc_socket *socket);

#endif
