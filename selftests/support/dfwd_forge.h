/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_DFWD_FORGE_H
#define SELFTESTS_DFWD_FORGE_H

/* Writes entries of the history as a thief, with the key of a host of dfwd_cluster.h. */
#include <sodium.h>

#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"
#include "sync/secure/identity.h"
#include "sync/secure/signature.h"

/* Signs an entry with the key and certificate of host `author`, and appends it to the log of host
 * `holder`, whose dfwsyncd must be stopped. `fields` adds to the usual ones, or replaces them.
 * Unless `is_x509`, the entry's certificate gets an unknown format. */
static inline bool forges_in_format(int author, int holder, json_t *fields, bool is_x509)
{
	_cleanup_json_ json_t *own = fields, *json = NULL;
	_cleanup_identity_ struct identity *identity = NULL;
	_cleanup_free_ char *text = NULL, *rest = NULL;
	uint8_t bytes[2 + CERTIFICATE_MAX + SIGNATURE_BYTES], made[SIGNATURE_BYTES], hash[32];
	char signature[2 * sizeof(bytes)], name[2 * sizeof(hash) + 1];
	struct writer writer;

	on(author);
	if (identity_load("/var/lib/dfw/t/cluster", &identity) < 0)
		return false;
	if (!is_x509)
		identity->certificate.bytes[0] = 1;
	json = json_pack("{s:[], s:I, s:i, s:I, s:s}", "parents", "clock",
			 (json_int_t)time(NULL) * 1000 + 999, "host", author + 1, "serial",
			 (json_int_t)identity->certificate.serial, "kind", "note");
	json_object_update(json, own);
	text = json_dumps(json, JSON_COMPACT);
	signature_make(SIGNED_HISTORY, text, strlen(text), &identity->secret, made);
	writer_init(&writer, bytes, sizeof(bytes));
	put_slice(&writer, (struct slice){identity->certificate.bytes, identity->certificate.nr});
	put_bytes(&writer, made, sizeof(made));
	rest = host_text("%s %s",
			 sodium_bin2base64(signature, sizeof(signature), bytes,
					   writer_used(&writer), sodium_base64_VARIANT_ORIGINAL),
			 text);
	crypto_generichash(hash, sizeof(hash), (uint8_t *)rest, strlen(rest), NULL, 0);
	on(holder);
	return host_sql(SYNC_DB, "INSERT INTO log (line) VALUES ('%q %q')",
			sodium_bin2hex(name, sizeof(name), hash, sizeof(hash)), rest);
}

static inline bool forges(int author, int holder, json_t *fields)
{
	return forges_in_format(author, holder, fields, true);
}

/* Returns the fields of an entry that blocks the peer. */
static inline json_t *block_of(int peer)
{
	return json_pack("{s:s, s:{s:s, s:b, s:o}}", "kind", "members", "content", "group",
			 "dfw-blocked", "in", true, "members", json_sprintf("10.77.0.%d", peer));
}

#endif
