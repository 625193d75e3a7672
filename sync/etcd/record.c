// SPDX-License-Identifier: GPL-2.0
/* The signed record in etcd that names the cluster's current policy. */
#include <errno.h>

#include "sync/etcd/record.h"

/* Keeps a signature made for another purpose from being valid for a record. */
static const char purpose[] = "dfw policy manifest";

int record_begin(const struct manifest *manifest, uint32_t writer, uint8_t bytes[RECORD_MAX],
		 uint16_t *nr)
{
	uint8_t value[ENTRY_VALUE_MAX];
	struct writer record;
	uint16_t value_nr;
	int r;

	r = manifest_encode(manifest, value, &value_nr);
	if (r < 0)
		return r;
	packet_begin(&record, bytes, RECORD_MAX);
	put_u32(&record, writer);
	put_slice(&record, (struct slice){value, value_nr});
	*nr = (uint16_t)writer_used(&record);
	if (record.full)
		return -EMSGSIZE;
	return 0;
}

int record_end(struct slice signature, uint8_t bytes[RECORD_MAX], uint16_t *nr)
{
	struct writer record;

	writer_init(&record, bytes + *nr, RECORD_MAX - *nr);
	put_slice(&record, signature);
	if (record.full || signature.nr > RECORD_SIGNATURE_MAX)
		return -EMSGSIZE;
	*nr += (uint16_t)writer_used(&record);
	return 0;
}

int record_parse(struct slice bytes, struct record *record)
{
	struct reader reader;
	struct slice manifest;
	int r;

	/* The reserved byte tells a later version's record from junk, which is replaced. */
	if (bytes.nr > RECORD_MAX || !bytes.nr || bytes.bytes[0] != 0)
		return -EBADMSG;
	r = packet_open(&reader, bytes.bytes, bytes.nr);
	if (r == -EPROTO && bytes.bytes[1] < PROTOCOL_VERSION)
		return -EBADMSG;
	if (r < 0)
		return r;
	get_u32(&reader, &record->writer);
	get_slice(&reader, &manifest);
	record->body = (struct slice){bytes.bytes, (uint16_t)(reader.at - bytes.bytes)};
	get_slice(&reader, &record->signature);
	if (reader.bad || !record->writer || record->signature.nr > RECORD_SIGNATURE_MAX)
		return -EBADMSG;
	return manifest_decode(manifest, &record->manifest);
}

size_t record_signed(const char *prefix, struct slice body, uint8_t bytes[RECORD_SIGNED_MAX])
{
	struct writer covered;

	writer_init(&covered, bytes, RECORD_SIGNED_MAX);
	put_slice(&covered, (struct slice){(const uint8_t *)purpose, sizeof(purpose) - 1});
	put_slice(&covered, (struct slice){(const uint8_t *)prefix, (uint16_t)strlen(prefix)});
	put_bytes(&covered, body.bytes, body.nr);
	return covered.full ? 0 : writer_used(&covered);
}
