/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_ERROR_CODE_H
#define DFW_ERROR_CODE_H

/* A failed reply has a "code" if a program may want to react to that failure. The text in its
 * "error" is only for people. Within a process, an errno stands for some codes. */

#include "record.h"

enum error_code {
	ERROR_OTHER,	    /* the reply has no code */
	ERROR_FORBIDDEN,    /* the user's role does not allow the call */
	ERROR_LOCKOUT,	    /* -ENOLINK: the change might cut the operator off from a host */
	ERROR_PRECONDITION, /* -ECANCELED: the object does not have the ETag in "if_match" */
	ERROR_STALE,	    /* another writer has changed the policy first */
	ERROR_HOST_DOWN,    /* in an entry of "missing": the cluster knows that the host is down */
};
ENUM_DECLARE(error_code);

/* Returns the code for a negative errno. */
enum error_code error_code_of(int r);
/* Returns the negative errno for a code, or `fallback` if it has none. */
int error_code_errno(enum error_code code, int fallback);

/* Returns the code of a reply, which may be NULL. An unknown code is ERROR_OTHER. */
enum error_code reply_code(const json_t *reply);
/* Gives the reply a code. ERROR_OTHER leaves it as it is. */
void reply_set_code(json_t *reply, enum error_code code);

#endif
