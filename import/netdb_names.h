/* SPDX-License-Identifier: GPL-2.0 */
#ifndef IMPORT_NETDB_NAMES_H
#define IMPORT_NETDB_NAMES_H

/* Lookups in /etc/services and /etc/protocols. They also work in a sandboxed child process
 * (common/system/sandbox.h), which can open no file and asks its parent instead. */

#include "common/encoding/codec.h"

enum netdb_query {
	NETDB_PORT,	       /* by a service's name or alias */
	NETDB_PROTOCOL,	       /* by name or alias */
	NETDB_PROTOCOL_NUMBER, /* by its decimal number */
};

/* Returns the port in host byte order or the protocol's number, or -1 if the file lacks it. */
int netdb_lookup(enum netdb_query query, const char *name);
/* Answers a child's lookup in the parent. Set it as sandbox_request.answer if the child calls
 * netdb_lookup(). */
void netdb_answer(struct codec *question, struct codec *answer, void *unused);

#endif
