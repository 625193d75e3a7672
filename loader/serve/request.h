/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWD_REQUEST_H
#define DFWD_REQUEST_H

/* What the handler of an operation in dfwd knows about its request. */

#include "ops/rpc/server.h"
#include "policy/policy.h"

struct dfwd;

struct reply {
	json_t *result;		     /* NULL is sent as an empty object */
	struct policy_errors errors; /* the policy's errors */
	bool untrusted;		     /* the request comes from a host without the operator role */
	const char *from;	     /* the asking host, by its certificate; NULL: this one */
	struct control_call
		*call; /* a handler that replies later takes the call, and stores NULL */
};

struct dfwd_request {
	struct dfwd *d;
	struct reply *reply;
};

/* Defines serve_NAME(), which dfwd calls for the operation. The handler is as for OPERATION_STUB(),
 * and its context is a const struct dfwd_request *. */
#define DFWD_SERVES(name, handler)                                                               \
	OPERATION_STUB(stub_##name, name, const struct dfwd_request *, handler);                 \
	int serve_##name(struct dfwd *d, const json_t *arguments, struct reply *reply)           \
	{                                                                                        \
		return stub_##name(&(struct dfwd_request){d, reply}, arguments, &reply->result); \
	}                                                                                        \
	extern const struct operation operation_##name

#endif
