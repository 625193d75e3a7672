// SPDX-License-Identifier: GPL-2.0
/* Reads and writes the strings and TLVs of the wire format, with bounds checks. */
#include <errno.h>

#include "sync/wire.h"
#include "common/base/utf8.h"

/* ---- Texts ----------------------------------------------------------------------------------- */

bool text_valid(const void *text, size_t nr)
{
	const uint8_t *at = text;

	while (nr) {
		size_t length = character_length(at, nr);

		if (!length || control_length(at))
			return false;
		at += length;
		nr -= length;
	}
	return true;
}

void put_text(struct writer *writer, const char *text)
{
	size_t nr = strnlen(text, WIRE_TEXT_LEN - 1);

	put_u8(writer, (uint8_t)nr);
	put_bytes(writer, text, nr);
}

void get_text(struct reader *reader, char *text)
{
	uint8_t nr;

	memset(text, 0, WIRE_TEXT_LEN);
	get_u8(reader, &nr);
	if (nr >= WIRE_TEXT_LEN) {
		reader->bad = true;
		return;
	}
	get_bytes(reader, text, nr);
	if (!text_valid(text, nr))
		reader->bad = true;
}

void put_slice(struct writer *writer, struct slice slice)
{
	put_u16(writer, slice.nr);
	put_bytes(writer, slice.bytes, slice.nr);
}

void get_slice(struct reader *reader, struct slice *slice)
{
	*slice = (struct slice){0};
	get_u16(reader, &slice->nr);
	if (reader_left(reader) < slice->nr) {
		reader->bad = true;
		slice->nr = 0;
		return;
	}
	slice->bytes = reader->at;
	reader->at += slice->nr;
}

uint8_t *tlv_begin(struct writer *writer, uint16_t type)
{
	uint8_t *begin = writer->at;

	put_u16(writer, type);
	put_u16(writer, 0);
	return begin;
}

bool tlv_end(struct writer *writer, uint8_t *begin)
{
	size_t nr = (size_t)(writer->at - begin);

	if (writer->full || nr - WIRE_TLV_HEADER > UINT16_MAX) {
		writer->at = begin;
		writer->full = false;
		return false;
	}
	memcpy(begin + 2, &(uint16_t){(uint16_t)(nr - WIRE_TLV_HEADER)}, 2);
	return true;
}

bool tlv_next(struct reader *reader, uint16_t *type, struct reader *value)
{
	uint16_t nr;

	if (!reader_left(reader))
		return false;
	get_u16(reader, type);
	get_u16(reader, &nr);
	if (reader->bad || reader_left(reader) < nr) {
		reader->bad = true;
		return false;
	}
	reader_init(value, reader->at, nr);
	reader->at += nr;
	return true;
}

void packet_begin(struct writer *writer, void *bytes, size_t nr)
{
	writer_init(writer, bytes, nr);
	put_u8(writer, 0);
	put_u8(writer, PROTOCOL_VERSION);
}

int packet_open(struct reader *reader, const void *bytes, size_t nr)
{
	uint8_t reserved, version;

	reader_init(reader, bytes, nr);
	get_u8(reader, &reserved);
	get_u8(reader, &version);
	if (reader->bad)
		return -EBADMSG;
	if (version != PROTOCOL_VERSION)
		return -EPROTO;
	return 0;
}
