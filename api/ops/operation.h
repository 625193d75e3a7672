/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPERATION_H
#define DFW_OPERATION_H

/*
 * An operation is one row, `const struct operation operation_NAME`, beside its code in this folder.
 * list.h names all rows. Routing, the check of arguments and roles, the daemons' requests, the JSON
 * schema and the fields in dfwctl(8) come from the rows.
 */

#include <dfw/api.h>

#include "api/model/errors.h"
#include "log.h"

/* The hosts that an operation goes to, unless the context names one. */
enum route {
	ROUTE_HERE,
	ROUTE_OWNER,  /* this host if it has the vport, else the vport's owner */
	ROUTE_WRITER, /* this host's dfwsyncd, which passes it on to the policy's writer */
	ROUTE_ALL,    /* all hosts; like ROUTE_OWNER if the request names a vport */
};

/* The other hosts that may ask for an operation. The host that runs it checks this. */
enum allowed_hosts {
	NO_OTHER_HOST, /* it always runs here, even if the context names a host */
	ANY_HOST,
	OPERATOR_HOST,
	MOVE_PEER, /* operators, and the other host of the vport's migration */
};

/* The process that runs an operation on a host. list.h says the same. */
enum runner {
	IN_CALLER,   /* `run`, on pins and files; for another host, dfwd calls it */
	IN_DFWD,     /* serve_NAME() in loader/serve/ */
	IN_DFWSYNCD, /* syncd_NAME() in sync/daemon/ */
};

/* Computes one host's answer; or the whole result, from other operations. `arguments` is a checked
 * object. Returns 0 and sets *result, or returns fail(): -EINVAL is wrong input. */
typedef int operation_run(const struct dfw_context *context, const json_t *arguments,
			  json_t **result);

/* Where and when an answer was given. */
struct answer_origin {
	const char *host; /* NULL outside a cluster */
	int64_t took_us;
	int64_t at_us; /* its arrival, by CLOCK_MONOTONIC */
};

/* The layout of each struct NAME_answers. */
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
	const struct value_type *arguments; /* a record */
	const struct value_type *result;    /* a record, or a list of records */
};

struct operation {
	const char *name; /* "vport-add" */
	const char *help; /* one line; NULL: a part of other operations, and not in the schema */
	struct signature (*signature)(void); /* signature_of_NAME, from OPERATION_DECLARE() */
	const char *returns;		     /* optional; see operation_returns() */
	bool writes; /* the daemon that runs it records it in the audit log */
	/* For a step of another operation: that operation's name, which the audit log shows. */
	const char *audited_as;
	bool costly; /* requests from non-operator hosts get at most a tenth of dfwd's time */
	bool large_request; /* non-operator hosts may send 4 MiB instead of 32 KiB */
	bool link_only;	    /* only the other daemon of this host may ask for it, see link.h */
	/* dfwd runs it for a local caller that cannot read the pins. That takes CAP_SYS_ADMIN,
	 * which a follower in a container does without. */
	bool proxied;
	enum route route;
	const char *vport; /* the argument that names the vport, for ROUTE_OWNER and ROUTE_ALL */
	enum allowed_hosts allowed_hosts;
	enum runner runner;
	bool cluster_only; /* on a lone host it does nothing, and has an empty result */
	int timeout_ms;	   /* how long another host may take; 0: some seconds */
	operation_run *run;
	operation_merge *merge; /* NULL: the only answer; for ROUTE_ALL, each host's answer */
	const struct value_type *answer; /* the type that `merge` gets, if it is not the result's */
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
/* Defines stub_NAME, the `run` of an operation that runs in the caller. */
#define OPERATION_RUNS(name, handler) \
	OPERATION_STUB(stub_##name, name, const struct dfw_context *, handler)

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

/* Like dfw_call(), but takes the operation itself instead of its name. A program that uses only
 * this links only the operations that it refers to. */
enum dfw_status operation_call(const struct dfw_context *context, const struct operation *operation,
			       json_t *arguments, json_t **reply);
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
/* Explains a negative errno of daemon_request() by fail(), and returns it. */
int daemon_fail(const struct dfw_context *context, int daemon, int r);
/* Notes that the result lacks `host`, or all other hosts if it is NULL. */
void reply_lacks(const struct dfw_context *context, const char *host, const char *why);
/* Likewise, with a code, from which a tenant's text is made. */
void reply_lacks_coded(const struct dfw_context *context, const char *host,
		       const struct coded_error *error, const char *why);
/* Returns the status that belongs to a result of dfw_run(). */
enum dfw_status status_of(int r);
/* Returns a copy of the context that asks only the host of an answer. */
struct dfw_context context_at(const struct dfw_context *context,
			      const struct answer_origin *origin);

/* ---- operation.c ----------------------------------------------------------------------------- */

/* Returns the name of the operation in the audit log. */
const char *operation_audit_name(const struct operation *operation);
/* Returns the description of the result, for the schema and for -j in dfwctl(8). */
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

/* Sorts an array of objects by the string `key`; equal ones keep their order. 0 or -ENOMEM. */
int json_sort_by(json_t *array, const char *key);

#endif
