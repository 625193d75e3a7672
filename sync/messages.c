// SPDX-License-Identifier: GPL-2.0
/* Encodes and decodes the messages between hosts. */
#include <errno.h>

#include "sync/messages.h"

static void put_digest(struct writer *writer, struct digest digest)
{
	put_bytes(writer, &digest, sizeof(digest));
}

static void get_digest(struct reader *reader, struct digest *digest)
{
	get_bytes(reader, digest, sizeof(*digest));
}

static void put_tail(struct writer *writer, struct slice tail)
{
	if (tail.nr)
		put_slice(writer, tail);
}

static void get_tail(struct reader *reader, struct slice *tail)
{
	*tail = (struct slice){};
	if (reader_left(reader))
		get_slice(reader, tail);
}

/* Adapters for the generated decoders. The get_ functions need a field's address, whereas the put_
 * functions take its value. A text field is an array, and so is a pointer in both cases. */
#define GET_u8(reader, field)	  get_u8(reader, &(field))
#define GET_u32(reader, field)	  get_u32(reader, &(field))
#define GET_u64(reader, field)	  get_u64(reader, &(field))
#define GET_uuid(reader, field)	  get_uuid(reader, &(field))
#define GET_digest(reader, field) get_digest(reader, &(field))
#define GET_slice(reader, field)  get_slice(reader, &(field))
#define GET_tail(reader, field)	  get_tail(reader, &(field))
#define GET_text(reader, field)	  get_text(reader, field)

#define FIELD_PUT(kind, field) put_##kind(writer, message->field);
#define FIELD_GET(kind, field) GET_##kind(&reader, message->field);

#define MESSAGE_DEFINE(number, symbol, name)                                 \
	bool put_##name(struct writer *writer, const struct name *message)   \
	{                                                                    \
		uint8_t *begin = tlv_begin(writer, MESSAGE_##symbol);        \
                                                                             \
		FIELDS_##symbol(FIELD_PUT) return tlv_end(writer, begin);    \
	}                                                                    \
	int get_##name(struct reader reader, struct name *message)           \
	{                                                                    \
		FIELDS_##symbol(FIELD_GET) return reader.bad ? -EBADMSG : 0; \
	}
MESSAGES(MESSAGE_DEFINE)

bool put_digest_message(struct writer *writer, const struct digest_message *message)
{
	uint8_t *begin = tlv_begin(writer, MESSAGE_DIGEST);

	put_u8(writer, message->answer);
	put_u32(writer, message->first);
	put_u32(writer, message->last);
	put_u16(writer, message->nr);
	for (size_t i = 0; i < message->nr; i++) {
		put_u32(writer, message->lines[i].host);
		put_u8(writer, message->lines[i].state);
		put_u64(writer, message->lines[i].incarnation);
		put_u64(writer, message->lines[i].known);
	}
	return tlv_end(writer, begin);
}

int get_digest_message(struct reader reader, struct digest_message *message)
{
	uint32_t least;

	get_u8(&reader, &message->answer);
	get_u32(&reader, &message->first);
	get_u32(&reader, &message->last);
	get_u16(&reader, &message->nr);
	if (reader.bad || message->nr > DIGEST_LINES)
		return -EBADMSG;

	least = message->first;
	for (size_t i = 0; i < message->nr; i++) {
		struct digest_line *line = &message->lines[i];

		get_u32(&reader, &line->host);
		get_u8(&reader, &line->state);
		get_u64(&reader, &line->incarnation);
		get_u64(&reader, &line->known);
		/* antientropy_on_digest merges two lists and relies on this order. */
		if (reader.bad || line->host < least || line->host > message->last ||
		    line->host == UINT32_MAX)
			return -EBADMSG;
		least = line->host + 1;
	}
	return 0;
}

void put_entries_head(struct writer *writer, const struct entries_head *head)
{
	put_u32(writer, head->origin);
	put_u64(writer, head->from);
	put_u8(writer, head->rumour);
}

void get_entries_head(struct reader *reader, struct entries_head *head)
{
	get_u32(reader, &head->origin);
	get_u64(reader, &head->from);
	get_u8(reader, &head->rumour);
}

static void put_entry_fields(struct writer *writer, const struct entry_record *record)
{
	put_u8(writer, record->kind);
	put_u8(writer, record->deleted);
	put_uuid(writer, record->id);
	put_u64(writer, record->version);
	put_u64(writer, record->epoch);
	put_slice(writer, record->value);
}

void put_entry_record(struct writer *writer, const struct entry_record *record)
{
	put_entry_fields(writer, record);
	put_slice(writer, record->signature);
}

size_t entry_signed(uint32_t origin, const struct entry_record *record,
		    uint8_t bytes[ENTRY_SIGNED_MAX])
{
	struct writer writer;

	writer_init(&writer, bytes, ENTRY_SIGNED_MAX);
	put_u32(&writer, origin);
	put_entry_fields(&writer, record);
	return writer_used(&writer);
}

bool get_entry_record(struct reader *reader, struct entry_record *record)
{
	if (!reader_left(reader))
		return false;
	get_u8(reader, &record->kind);
	get_u8(reader, &record->deleted);
	get_uuid(reader, &record->id);
	get_u64(reader, &record->version);
	get_u64(reader, &record->epoch);
	get_slice(reader, &record->value);
	get_slice(reader, &record->signature);
	if (record->deleted > 1 || record->value.nr > ENTRY_VALUE_MAX ||
	    (record->signature.nr && record->signature.nr != ENTRY_SIGNATURE))
		reader->bad = true;
	return !reader->bad;
}

void put_flows_head(struct writer *writer, const struct flows_head *head)
{
	put_uuid(writer, head->vport);
	put_u64(writer, head->epoch);
	put_u32(writer, head->incarnation);
	put_u32(writer, head->stream);
	put_u64(writer, head->from);
	put_u64(writer, head->to);
	put_u64(writer, head->head);
}

void get_flows_head(struct reader *reader, struct flows_head *head)
{
	get_uuid(reader, &head->vport);
	get_u64(reader, &head->epoch);
	get_u32(reader, &head->incarnation);
	get_u32(reader, &head->stream);
	get_u64(reader, &head->from);
	get_u64(reader, &head->to);
	get_u64(reader, &head->head);
	if (head->to < head->from || head->head < head->to)
		reader->bad = true;
}

void put_varint(struct writer *writer, uint64_t value)
{
	uint8_t *at = writer->at;

	for (; !writer->full && at < writer->end; value >>= 7) {
		if (value < 0x80) {
			*at = (uint8_t)value;
			writer->at = at + 1;
			return;
		}
		*at++ = (uint8_t)(value | 0x80);
	}
	writer->full = true;
}

uint64_t get_varint(struct reader *reader)
{
	const size_t left = reader_left(reader);
	uint64_t value = 0;

	for (size_t i = 0; i < left && i < WIRE_VARINT; i++) {
		value |= (uint64_t)(reader->at[i] & 0x7f) << 7 * i;
		if (reader->at[i] < 0x80) {
			reader->at += i + 1;
			return value;
		}
	}
	reader->bad = true;
	return 0;
}

static const uint8_t v4_mapped[12] = {[10] = 0xff, [11] = 0xff};

static bool key_is_v4(const struct dfw_flow_key *key)
{
	return !memcmp(key->local.bytes, v4_mapped, sizeof(v4_mapped)) &&
	       !memcmp(key->remote.bytes, v4_mapped, sizeof(v4_mapped));
}

void put_flow_key(struct writer *writer, const struct dfw_flow_key *key)
{
	if (key_is_v4(key)) {
		put_u8(writer, 4);
		put_bytes(writer, key->local.bytes + 12, 4);
		put_bytes(writer, key->remote.bytes + 12, 4);
	} else {
		put_u8(writer, 16);
		put_bytes(writer, key->local.bytes, 16);
		put_bytes(writer, key->remote.bytes, 16);
	}
	put_u16(writer, key->local_port);
	put_u16(writer, key->remote_port);
	put_u16(writer, key->vlan);
	put_u8(writer, key->protocol);
}

static void get_key(struct reader *reader, struct dfw_flow_key *key)
{
	uint8_t address_bytes;

	*key = (struct dfw_flow_key){0};
	get_u8(reader, &address_bytes);
	if (address_bytes == 4) {
		memcpy(key->local.bytes, v4_mapped, sizeof(v4_mapped));
		memcpy(key->remote.bytes, v4_mapped, sizeof(v4_mapped));
		get_bytes(reader, key->local.bytes + 12, 4);
		get_bytes(reader, key->remote.bytes + 12, 4);
	} else {
		reader->bad |= address_bytes != 16;
		get_bytes(reader, key->local.bytes, 16);
		get_bytes(reader, key->remote.bytes, 16);
	}
	get_u16(reader, &key->local_port);
	get_u16(reader, &key->remote_port);
	get_u16(reader, &key->vlan);
	get_u8(reader, &key->protocol);
}

/* The numbers of a flow, in the order of the mask's bits. Those of a UDP flow come first, which
 * keeps its mask short. Append, never reorder: a reader skips the numbers that it does not know. */
#define FLOW_NUMBERS(X)               \
	X(epoch)                      \
	X(version)                    \
	X(idle_ms)                    \
	X(age_ms)                     \
	X(rule)                       \
	X(generation)                 \
	X(state)                      \
	X(initiator)                  \
	X(legs[DFW_ORIG].packets)     \
	X(legs[DFW_REPLY].packets)    \
	X(legs[DFW_ORIG].bytes)       \
	X(legs[DFW_REPLY].bytes)      \
	X(legs[DFW_ORIG].saved)       \
	X(legs[DFW_REPLY].saved)      \
	X(legs[DFW_ORIG].end)         \
	X(legs[DFW_REPLY].end)        \
	X(legs[DFW_ORIG].max_end)     \
	X(legs[DFW_REPLY].max_end)    \
	X(legs[DFW_ORIG].max_window)  \
	X(legs[DFW_REPLY].max_window) \
	X(legs[DFW_ORIG].ack)         \
	X(legs[DFW_REPLY].ack)        \
	X(scale[DFW_ORIG])            \
	X(scale[DFW_REPLY])           \
	X(leg_flags[DFW_ORIG])        \
	X(leg_flags[DFW_REPLY])       \
	X(flags)                      \
	X(incarnation)                \
	X(start)

void put_flow(struct writer *writer, const struct flow_record *record)
{
#define NUMBER_OF(member) record->member,
	const uint64_t numbers[] = {FLOW_NUMBERS(NUMBER_OF)};
#undef NUMBER_OF
	uint64_t mask = 0;

	for (size_t i = 0; i < sizeof(numbers) / sizeof(*numbers); i++)
		if (numbers[i])
			mask |= 1ULL << i;
	put_flow_key(writer, &record->key);
	put_varint(writer, mask);
	for (; mask; mask &= mask - 1)
		put_varint(writer, numbers[__builtin_ctzll(mask)]);
}

void get_flow(struct reader *reader, struct flow_record *record)
{
	uint64_t mask, number;

	get_key(reader, &record->key);
	mask = get_varint(reader);
#define GET_NUMBER(member)                          \
	number = mask & 1 ? get_varint(reader) : 0; \
	record->member = number;                    \
	reader->bad |= record->member != number;    \
	mask >>= 1;
	FLOW_NUMBERS(GET_NUMBER)
#undef GET_NUMBER
	for (; mask; mask &= mask - 1)
		get_varint(reader);
}

bool put_flow_record(struct writer *writer, const struct flow_record *record, uint64_t sequence)
{
	uint8_t *begin = writer->at;

	put_varint(writer, sequence);
	put_flow(writer, record);
	if (!writer->full)
		return true;
	writer->at = begin;
	writer->full = false;
	return false;
}

bool get_flow_record(struct reader *reader, struct flow_record *record, uint64_t *sequence)
{
	if (!reader_left(reader))
		return false;
	*sequence = get_varint(reader);
	get_flow(reader, record);
	if (record->state >= DFW_FLOW_STATES || record->initiator >= DFW_DIRECTIONS ||
	    record->scale[DFW_ORIG] > 14 || record->scale[DFW_REPLY] > 14 ||
	    record->incarnation > FLOW_INCARNATION_MAX)
		reader->bad = true;
	return !reader->bad;
}

void put_text_value(struct writer *writer, uint8_t type, const char *text)
{
	put_u8(writer, type);
	put_u8(writer, (uint8_t)(strnlen(text, WIRE_TEXT_LEN - 1) + 1));
	put_text(writer, text);
}

void put_value(struct writer *writer, uint8_t type, const void *bytes, size_t nr)
{
	writer->full |= nr > UINT8_MAX;
	put_u8(writer, type);
	put_u8(writer, (uint8_t)nr);
	put_bytes(writer, bytes, nr);
}

int value_end(const struct writer *writer, uint16_t *nr)
{
	if (writer->full)
		return -EMSGSIZE;
	*nr = (uint16_t)writer_used(writer);
	return 0;
}

bool next_value(struct reader *reader, uint8_t *type, struct reader *value)
{
	uint8_t nr;

	if (!reader_left(reader))
		return false;
	get_u8(reader, type);
	get_u8(reader, &nr);
	reader->bad |= reader_left(reader) < nr;
	if (reader->bad)
		return false;
	reader_init(value, reader->at, nr);
	reader->at += nr;
	return true;
}

int vport_text(struct slice slice, uint8_t number, char text[WIRE_TEXT_LEN])
{
	struct reader reader, value;
	bool bad = false;
	uint8_t type;

	text[0] = '\0';
	reader_init(&reader, slice.bytes, slice.nr);
	while (!bad && next_value(&reader, &type, &value)) {
		if (type == number)
			get_text(&value, text);
		bad = value.bad;
	}
	if (!bad && !reader.bad)
		return 0;
	text[0] = '\0';
	return -EBADMSG;
}

struct reader vport_attribute(struct slice slice, uint8_t number)
{
	struct reader reader, value, last = {.bad = true};
	uint8_t type;

	reader_init(&reader, slice.bytes, slice.nr);
	while (next_value(&reader, &type, &value))
		if (type == number)
			last = value;
	return last;
}

uint8_t vport_state_bits(struct slice slice)
{
	struct reader value = vport_attribute(slice, VPORT_STATE);
	uint8_t state = 0;

	get_u8(&value, &state);
	return state;
}

enum vport_device vport_device_of(struct slice slice)
{
	const struct reader value = vport_attribute(slice, VPORT_STATE);

	if (!reader_left(&value))
		return VPORT_DEVICE_UNKNOWN;
	if (*value.at & VPORT_ATTACHED || *value.at >> VPORT_OPEN_SHIFT)
		return VPORT_DEVICE_PRESENT;
	return VPORT_DEVICE_ABSENT;
}

uint32_t vport_successor(struct slice slice)
{
	struct reader value = vport_attribute(slice, VPORT_SUCCESSOR);
	uint32_t host = 0;

	get_u32(&value, &host);
	return host;
}

void vport_mark_held(uint8_t *bytes, uint16_t nr)
{
	struct reader reader, value;
	uint8_t number;

	reader_init(&reader, bytes, nr);
	while (next_value(&reader, &number, &value))
		if (number == VPORT_STATE && reader_left(&value))
			bytes[value.at - bytes] |= VPORT_HELD;
}

static void put_generation(struct writer *writer, const struct generation *generation)
{
	put_u32(writer, generation->number);
	put_digest(writer, generation->object);
}

static void get_generation(struct reader *reader, struct generation *generation)
{
	get_u32(reader, &generation->number);
	get_digest(reader, &generation->object);
}

int host_info_encode(const struct host_info *info, uint8_t value[ENTRY_VALUE_MAX], uint16_t *nr)
{
	struct writer writer;

	writer_init(&writer, value, ENTRY_VALUE_MAX);
	put_text(&writer, info->name);
	put_generation(&writer, &info->prepared);
	put_generation(&writer, &info->active);
	put_digest(&writer, info->head);
	put_u8(&writer, info->head_is_covered);
	put_u64(&writer, info->version);
	if (info->reads_packed || info->has_inventory || info->takes_large_objects)
		put_u8(&writer, info->reads_packed);
	if (info->has_inventory || info->takes_large_objects)
		put_u8(&writer, info->has_inventory);
	if (info->takes_large_objects)
		put_u8(&writer, info->takes_large_objects);
	if (info->takes_large_objects && (info->misses_from || info->site[0]))
		put_u32(&writer, info->misses_from);
	if (info->takes_large_objects && info->site[0])
		put_text(&writer, info->site);
	return value_end(&writer, nr);
}

bool put_host_info(struct writer *writer, uint32_t host, const struct host_info *info)
{
	uint8_t value[ENTRY_VALUE_MAX];
	struct progress_report report = {.host = host, .info.bytes = value};

	return host_info_encode(info, value, &report.info.nr) == 0 &&
	       put_progress_report(writer, &report);
}

int host_info_decode(struct slice value, struct host_info *info)
{
	struct reader reader;

	memset(info, 0, sizeof(*info));
	reader_init(&reader, value.bytes, value.nr);
	get_text(&reader, info->name);
	get_generation(&reader, &info->prepared);
	get_generation(&reader, &info->active);
	get_digest(&reader, &info->head);
	get_u8(&reader, &info->head_is_covered);
	get_u64(&reader, &info->version);
	if (reader_left(&reader))
		get_u8(&reader, &info->reads_packed);
	if (reader_left(&reader))
		get_u8(&reader, &info->has_inventory);
	if (reader_left(&reader))
		get_u8(&reader, &info->takes_large_objects);
	if (info->takes_large_objects && reader_left(&reader))
		get_u32(&reader, &info->misses_from);
	if (info->takes_large_objects && reader_left(&reader))
		get_text(&reader, info->site);
	if (reader.bad)
		return -EBADMSG;
	return 0;
}
