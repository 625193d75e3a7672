/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPERATION_H
#define DFW_OPERATION_H

/* An operation is one call of dfw's API, such as vport-add. Each is described by a `const struct
 * operation operation_NAME` (its "row") beside its code in this folder, and listed in list.h.
 * Routing, the checks of arguments and roles, the daemons' requests, the JSON schema and the fields
 * in dfwctl(8) are derived from the rows.
 *
 * Arguments and results are records. An answer is one host's result, before the hosts' results are
 * merged. */

#include "libdfw/control/context.h"
#include "libdfw/model/errors.h"
#include "common/base/log.h"

/* The hosts that an operation goes to, unless the context names one. */
enum route {
	ROUTE_HERE,
	ROUTE_OWNER,  /* the host that has the vport named in the request */
	ROUTE_WRITER, /* the host that writes the cluster's policy, via this host's dfwsyncd */
	ROUTE_ALL,    /* all hosts; like ROUTE_OWNER if the request names a vport */
};

/* The other hosts that may ask for an operation. The host that runs it checks this. */
enum allowed_hosts {
	NO_OTHER_HOST, /* the operation always runs locally, even if the context names a host */
	ANY_HOST,
	OPERATOR_HOST,
	MOVE_PEER, /* hosts with the operator role, and the other host of the vport's migration */
};

/* The process that runs an operation on a host. It must match the operation's entry in list.h. */
enum runner {
	/* the calling process, through `run`; dfwd does so for requests from other hosts */
	IN_CALLER,
	IN_DFWD,     /* dfwd, by a handler in loader/serve/ */
	IN_DFWSYNCD, /* dfwsyncd, by a handler in sync/daemon/ */
};

/* Implements an operation: computes this host's answer, or builds the whole result by calling other
 * operations. `arguments` is a validated JSON object. Returns 0 and fills the zeroed *result from
 * `arena`, or returns fail(), with -EINVAL for invalid input. */
typedef int operation_run(const struct dfw_context *context, struct arena *arena,
			  const json_t *arguments, void *result);

/* Where and when an answer was given. */
struct answer_origin {
	const char *host; /* NULL outside a cluster */
	int64_t took_us;
	int64_t at_us; /* when the answer arrived, by CLOCK_MONOTONIC */
};

/* The untyped form of the struct NAME_answers that OPERATION_DECLARE() defines. The layouts must
 * match. */
struct any_answers {
	struct any_answer {
		struct answer_origin origin;
		void *result;
	} *items;
	size_t nr;
};

/* Fills the empty *result from the hosts' decoded answers. See OPERATION_MERGES(). */
typedef int operation_merge(const struct dfw_context *context, struct arena *arena,
			    const json_t *arguments, const struct any_answers *answers,
			    void *result);

struct signature {
	const struct value_type *arguments; /* always a record type */
	const struct value_type *result;    /* a record, or a list of records */
};

struct operation {
	const char *name; /* such as "vport-add" */
	/* a one-line description; NULL for an internal operation, which the schema omits */
	const char *help;
	struct signature (*signature)(void); /* signature_of_NAME, from OPERATION_DECLARE() */
	/* describes the result in the schema and the man page; NULL: a generic text */
	const char *returns;
	bool writes; /* it changes state, so the daemon that runs it records it in the audit log */
	/* For a step of another operation: that operation's name, which the audit log shows. */
	const char *audited_as;
	/* expensive: such requests from non-operator hosts get at most a tenth of dfwd's time */
	bool costly;
	bool large_request; /* non-operator hosts may send 4 MiB instead of 32 KiB */
	bool link_only;	    /* only the other daemon of this host may ask for it, see link.h */
	/* dfwd runs the operation on behalf of a local caller that cannot read the pinned BPF maps,
	 * such as dfw-follow in a container without CAP_SYS_ADMIN. */
	bool proxied;
	enum route route;
	const char *vport; /* the argument that names the vport, for ROUTE_OWNER and ROUTE_ALL */
	enum allowed_hosts allowed_hosts;
	enum runner runner;
	bool cluster_only; /* on a lone host it does nothing, and has an empty result */
	/* how long another host may take to answer; 0: a default of a few seconds */
	int timeout_ms;
	operation_run *run;
	/* Combines the hosts' answers. If NULL, the result is the single answer, or for ROUTE_ALL
	 * an array of all answers. */
	operation_merge *merge;
	/* the type of each host's answer, if it differs from that of the merged result */
	const struct value_type *answer;
};

/* A pointer to the definition operation_NAME. */
#define OPERATION(name)                                         \
	({                                                      \
		extern const struct operation operation_##name; \
		&operation_##name;                              \
	})

/* ---- Typed calls ----------------------------------------------------------------------------- */

/* Declares an operation with the types of its arguments and its result. */
#define OPERATION_DECLARE(name, argument_type, result_type)                            \
	typedef ctype_##argument_type arguments_of_##name;                             \
	typedef ctype_##result_type result_of_##name;                                  \
	struct name##_answer {                                                         \
		struct answer_origin origin;                                           \
		result_of_##name *result;                                              \
	};                                                                             \
	struct name##_answers {                                                        \
		struct name##_answer *items;                                           \
		size_t nr;                                                             \
	};                                                                             \
	static inline struct signature signature_of_##name(void)                       \
	{                                                                              \
		return (struct signature){&type_##argument_type, &type_##result_type}; \
	}                                                                              \
	extern const struct operation operation_##name

/* Like dfw_run(), with records. `arguments` may be NULL. *result is allocated from `arena`, and is
 * empty after a failure. */
#define operation_invoke(name, context, arena, arguments, result)                               \
	invoke_row(context, &operation_##name, arena, (const arguments_of_##name *){arguments}, \
		   (result_of_##name *){result})
/* Like operation_invoke(), but gives each host's own result, sorted by host, in a struct
 * NAME_answers. A host whose answer cannot be decoded counts as missing. */
#define operation_gather(name, context, arena, arguments, answers)                              \
	gather_row(context, &operation_##name, arena, (const arguments_of_##name *){arguments}, \
		   (struct name##_answers *){answers})

/*
 * Defines the function `stub`, which decodes a request, calls
 *
 *	int handler(context_type context, struct arena *, const ARGUMENTS *, RESULT *result)
 *
 * and encodes the result, unless the handler has returned fail(). *result begins zeroed, and
 * whatever it points to must outlive the handler: allocate it from the arena.
 */
#define OPERATION_STUB(stub, name, context_type, handler)                                     \
	static int stub(context_type context, const json_t *request, json_t **reply)          \
	{                                                                                     \
		const struct signature signature = signature_of_##name();                     \
		_cleanup_arena_ struct arena arena = {};                                      \
		arguments_of_##name arguments;                                                \
		result_of_##name result = {};                                                 \
		int r = value_decode(signature.arguments, request, NULL, &arena, &arguments); \
                                                                                              \
		if (r == 0)                                                                   \
			r = handler(context, &arena, &arguments, &result);                    \
		if (r >= 0)                                                                   \
			*reply = value_encode(signature.result, &result, NULL);               \
		return r;                                                                     \
	}                                                                                     \
	extern const struct operation operation_##name
/* Defines stub_NAME, the `run` function of an operation that runs in the calling process. `handler`
 * has the form described at OPERATION_STUB(). */
#define OPERATION_RUNS(name, handler)                                                       \
	static int stub_##name(const struct dfw_context *context, struct arena *arena,      \
			       const json_t *request, void *result)                         \
	{                                                                                   \
		arguments_of_##name *arguments = arena_new(arena, arguments_of_##name, 1);  \
		int r = value_decode(signature_of_##name().arguments, request, NULL, arena, \
				     arguments);                                            \
                                                                                            \
		if (r < 0)                                                                  \
			return r;                                                           \
		return handler(context, arena, arguments, (result_of_##name *)result);      \
	}                                                                                   \
	extern const struct operation operation_##name

/*
 * Defines merge_of_NAME, the `merge` of an operation, from
 *
 *	int handler(context, arena, const ARGUMENTS *, const struct NAME_answers *, RESULT *)
 *
 * The answers are sorted by host. The handler returns 0 or fail().
 */
#define OPERATION_MERGES(name, handler)                                                           \
	static int merge_of_##name(const struct dfw_context *context, struct arena *arena,        \
				   const json_t *request, const struct any_answers *untyped,      \
				   void *result)                                                  \
	{                                                                                         \
		const struct name##_answers answers = {(void *)untyped->items, untyped->nr};      \
		arguments_of_##name arguments;                                                    \
		int r = value_decode(signature_of_##name().arguments, request, NULL, arena,       \
				     &arguments);                                                 \
                                                                                                  \
		if (r < 0)                                                                        \
			return r;                                                                 \
		return handler(context, arena, &arguments, &answers, (result_of_##name *)result); \
	}                                                                                         \
	extern const struct operation operation_##name

/* Appends the items of each host's list to *list, and in a cluster sets their `host`. */
#define join_by_host(arena, answers, list)                                      \
	list_for_each (joined_answer, answers)                                  \
		list_for_each (joined_item, joined_answer->result) {            \
			if (joined_answer->origin.host)                         \
				joined_item->host = joined_answer->origin.host; \
			*list_push(arena, list) = *joined_item;                 \
		}

/* Defines a merge_of_NAME that only concatenates the hosts' lists. */
#define OPERATION_JOINS(name)                                                                  \
	static int join_##name(const struct dfw_context *context, struct arena *arena,         \
			       const arguments_of_##name *arguments,                           \
			       const struct name##_answers *answers, result_of_##name *result) \
	{                                                                                      \
		(void)context, (void)arguments;                                                \
		join_by_host(arena, answers, result);                                          \
		return 0;                                                                      \
	}                                                                                      \
	OPERATION_MERGES(name, join_##name)

/* ---- call.c ---------------------------------------------------------------------------------- */

extern const struct operation *const operations[];
extern const size_t nr_operations;
/* Returns the operation with this name, or NULL. */
const struct operation *operation_find(const char *name);
/* Adds an operation that is not in list.h to a result of dfw_schema(). */
void schema_add(json_t *schema, const struct operation *row);

/* ---- route.c --------------------------------------------------------------------------------- */

/*
 * Runs the operation `name` and prints nothing. Takes the reference of `arguments`, an object or
 * NULL. Not for several threads at once. Returns the status, and sets *reply (NULL: no memory):
 *
 *   "status"   the status
 *   "result"   with DFW_DONE; with DFW_INCOMPLETE unless no host has answered
 *   "error"    without a result: the reason
 *   "code"     with some errors: a fixed word, such as "stale" or "lockout", for programs to test
 *   "about"    the arguments of that code, such as "vport" or "generation"
 *   "errors"   lines "FILE:LINE:COLUMN: text", if a text has errors
 *   "daemon"   the daemon that has reported the error, if any
 *   "missing"  [{"host", "error"}]: the hosts that the result lacks. "host" is null for all others.
 *   "in_maintenance"  {HOST: error}: further absent hosts, on which no VM runs
 */
enum dfw_status dfw_call(const struct dfw_context *context, const char *name, json_t *arguments,
			 json_t **reply);

/* Returns the JSON schema of all operations, a new reference. NULL: no memory. */
json_t *dfw_schema(void);

/* Like dfw_call(), but takes the operation itself instead of its name. A program that uses only
 * this links only the operations that it refers to. */
enum dfw_status operation_call(const struct dfw_context *context, const struct operation *operation,
			       json_t *arguments, json_t **reply);
/* Like operation_call(), with records as in operation_invoke(). After a success, the "result" in
 * *reply is an empty object. */
enum dfw_status operation_call_typed(const struct dfw_context *context,
				     const struct operation *operation, struct arena *arena,
				     const void *arguments, void *result, json_t **reply);
/* Calls the operation's `run` in this process. Returns 0 and sets *answer, or returns fail(). */
int operation_answer(const struct dfw_context *context, const struct operation *operation,
		     const json_t *arguments, json_t **answer);
/* Runs an operation as a part of another: like dfw_call(), and takes the reference of `arguments`.
 * Missing hosts are added to the context's reply. To ask one host, pass a copy of the context.
 * Returns 0 and sets *result, or returns fail(): -EINVAL, wrong input; -EHOSTUNREACH, no host has
 * answered; -ECONNREFUSED, -ECONNRESET, -ENOTCONN and -ETIMEDOUT, as daemon_request();
 * -ENOLINK, dfwd's lockout check has refused the change. */
int dfw_run(const struct dfw_context *context, const struct operation *operation, json_t *arguments,
	    json_t **result);
/* Implements operation_invoke(). */
int invoke_row(const struct dfw_context *context, const struct operation *operation,
	       struct arena *arena, const void *arguments, void *result);
/* Implements operation_gather(). */
int gather_row(const struct dfw_context *context, const struct operation *operation,
	       struct arena *arena, const void *arguments, void *answers);
/* Records an error message for `r`, a negative errno from daemon_request(), and returns the
 * error. */
int daemon_fail(const struct dfw_context *context, int daemon, int r);
/* Marks the reply as incomplete because the answer of `host` is missing. NULL means all other
 * hosts. */
void reply_lacks(const struct dfw_context *context, const char *host, const char *why);
/* Like reply_lacks(), with an error code. Tenants see a message generated from the code instead of
 * `why`. */
void reply_lacks_coded(const struct dfw_context *context, const char *host,
		       const struct coded_error *error, const char *why);
/* Makes the hosts in maintenance that have not answered count as missing, as a history must. */
void reply_needs_all_hosts(const struct dfw_context *context);
/* Returns the status that belongs to a result of dfw_run(). */
enum dfw_status status_of(int r);
/* Returns a copy of the context that addresses only the host from which an answer came. */
struct dfw_context context_at(const struct dfw_context *context,
			      const struct answer_origin *origin);

/* ---- operation.c ----------------------------------------------------------------------------- */

/* Returns the name of the operation in the audit log. */
const char *operation_audit_name(const struct operation *operation);
/* Returns the description of the result, for the schema. */
const char *operation_returns(const struct operation *operation);
/* Whether the result is an array. */
bool operation_returns_array(const struct operation *operation);
/* Encodes a record of arguments. Returns a new reference, or NULL if `arguments` is NULL. */
json_t *operation_encode_arguments(const struct operation *operation, const void *arguments);
/* Returns the bits of enum json_types that the argument of this name may have; 0: there is none. */
unsigned int operation_argument(const struct operation *operation, const char *name);
/* Returns 0, or -EINVAL by fail() if an argument is unknown, missing or of a wrong type. */
int operation_check(const struct operation *operation, const json_t *arguments);
/* Returns a new object with those `members` that are arguments of the operation and not null. */
json_t *operation_arguments(const struct operation *operation, const json_t *members);

#endif
