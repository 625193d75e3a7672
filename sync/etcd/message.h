/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_ETCD_MESSAGE_H
#define SYNC_ETCD_MESSAGE_H

/*
 * Requests and answers of etcd's JSON gateway (/v3/...). Bytes travel as base64, and 64-bit numbers
 * as text. A member that is zero or empty is left out. Answers are untrusted, so decoding is total
 * and bounded.
 */

#include <stddef.h>
#include <stdint.h>

#define ETCD_KEY_MAX   128
#define ETCD_TOKEN_LEN 4096
#define ETCD_ERROR_LEN 160

/* The key of the election. Its value is the text "HOST TERM", in decimal. */
struct etcd_key {
	uint64_t revision;   /* of its last change; 0: the key does not exist */
	uint64_t lease;	     /* 0: none, so the key never expires */
	uint32_t host, term; /* both 0 if the value is malformed */
};

/* ---- Requests -------------------------------------------------------------------------------- */

/* Each returns the malloc'd body of a request. `name` is shorter than ETCD_KEY_MAX. */
char *etcd_authenticate_request(const char *user, const char *password);
char *etcd_range_request(const char *name);
char *etcd_grant_request(unsigned int seconds);
char *etcd_keepalive_request(uint64_t lease);
/* A transaction that writes the key if it still has the revision `key->revision`. */
char *etcd_swap_request(const char *name, const struct etcd_key *key);

/* ---- Answers --------------------------------------------------------------------------------- */

/* The answer to any of the requests. Members that it does not have are zero. */
struct etcd_answer {
	struct etcd_key key;
	bool succeeded; /* a transaction has written the key */
	uint64_t lease;
	uint64_t lease_seconds; /* 0: the lease has expired */
	char token[ETCD_TOKEN_LEN];
};

/* The status codes of gRPC that the client distinguishes. */
enum etcd_code {
	ETCD_INVALID_ARGUMENT = 3,
	ETCD_DENIED = 7,
	ETCD_EXHAUSTED = 8,
	ETCD_UNAUTHENTICATED = 16,
};

struct etcd_error {
	unsigned int code;
	char text[ETCD_ERROR_LEN]; /* printable ASCII */
};

/* Decodes the `nr` bytes of a body. Returns 0 or -EBADMSG. */
int etcd_answer_parse(const char *body, size_t nr, struct etcd_answer *answer);
/* Returns 0, or -EBADMSG if the body is no error of etcd. In that case the text is the start of the
 * body, since the gateway and proxies give some of their reasons in plain text. */
int etcd_error_parse(const char *body, size_t nr, struct etcd_error *error);

#endif
