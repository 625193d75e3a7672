// SPDX-License-Identifier: GPL-2.0
/* Converts a vport between dfwd's JSON and the numbered attributes that hosts send each other. */
#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "json.h"
#include "api/model/open_reason.h"
#include "api/model/packed_tags.h"
#include "sync/daemon/vport_text.h"
#include "uuid.h"
#include "api/model/vport.h"

static const struct {
	const char *key;
	uint8_t bit;
} states[] = {{"attached", VPORT_ATTACHED},
	      {"ready", VPORT_READY},
	      {"held", VPORT_HELD},
	      {"by_pattern", VPORT_BY_PATTERN}};

_Static_assert(SPEC_TEXT_LEN <= WIRE_TEXT_LEN, "a text field must fit an attribute");

#define CASE_OF_FIELD(F, shape, kind, member, role, wire, ...) case wire:

/* Never runs. A row of VPORT_FIELDS whose wire number is taken fails to compile here. */
__attribute__((unused)) static void wire_numbers_must_differ(uint8_t number)
{
	switch (number) {
	case VPORT_NAME:
	case VPORT_STATE:
	case VPORT_MONITORING:
	case VPORT_VM_STOPPED:
	case VPORT_MANAGED:
	case VPORT_SUCCESSOR:
	case VPORT_WIRE_LEARNED:
		VPORT_FIELDS(CASE_OF_FIELD, )
		break;
	}
}

/* ---- From dfwd ------------------------------------------------------------------------------- */

static int put_text_field(struct writer *writer, uint8_t number, const char *text)
{
	if (text && strlen(text) >= WIRE_TEXT_LEN)
		return -EMSGSIZE;
	if (text && text[0])
		put_text_value(writer, number, text);
	return 0;
}

/* An element is sent without its trailing zero bytes. */
static void put_element(struct writer *writer, const struct vport_field *field,
			const union vport_element *element)
{
	const uint8_t *bytes = (const uint8_t *)element;
	size_t nr = field->kind->wire_bytes;

	while (nr > 0 && bytes[nr - 1] == 0)
		nr--;
	put_value(writer, field->wire, element, nr);
}

static int put_list(struct writer *writer, const struct vport_field *field, const json_t *list)
{
	const json_t *entry;
	size_t i;

	if (json_array_size(list) > field->max)
		return -EINVAL;
	json_array_foreach (list, i, entry) {
		union vport_element element = {};
		int r = field->kind->read(entry, &element);

		if (r < 0)
			return r;
		put_element(writer, field, &element);
	}
	return 0;
}

/* Encodes a VLAN bitmap, with one attribute for each run of equal 64-bit words: u8 first word, u8
 * last word, u64 bits. */
static int put_vlans(struct writer *writer, const struct vport_field *field, const json_t *list)
{
	struct dfw_vlans vlans = {};
	int r = list ? vlans_read(list, &vlans) : 0;

	if (r < 0)
		return r;
	for (size_t first = 0, last; first < ARRAY_SIZE(vlans.words); first = last + 1) {
		uint8_t bytes[10];
		struct writer run;

		for (last = first; last + 1U < ARRAY_SIZE(vlans.words) &&
				   vlans.words[last + 1] == vlans.words[first];)
			last++;
		writer_init(&run, bytes, sizeof(bytes));
		put_u8(&run, first);
		put_u8(&run, last);
		put_u64(&run, vlans.words[first]);
		if (vlans.words[first])
			put_value(writer, field->wire, bytes, sizeof(bytes));
	}
	return 0;
}

_Static_assert(VPORT_ENTRY_MAX == ENTRY_VALUE_MAX, "spec_check_entry() counts with that size");

/* The packed tags are split over as many attributes as they need. */
static int put_tags(struct writer *writer, const struct vport_field *field, json_t *tags)
{
	uint8_t packed[TAGS_PACKED_MAX];
	int bytes;

	if (!json_object_size(tags))
		return 0;
	bytes = tags_pack(tags, packed);
	if (bytes < 0)
		return bytes;
	for (int at = 0; at < bytes; at += UINT8_MAX)
		put_value(writer, field->wire, &packed[at], (size_t)MIN(bytes - at, UINT8_MAX));
	return 0;
}

static int put_field(struct writer *writer, const struct vport_field *field, json_t *value)
{
	if (!field->kind)
		return put_tags(writer, field, value);
	if (field->kind->set)
		return put_vlans(writer, field, value);
	if (field->max)
		return put_list(writer, field, value);
	return put_text_field(writer, field->wire, json_string_value(value));
}

int vport_from_json(const json_t *json, uint8_t value[ENTRY_VALUE_MAX], uint16_t *nr)
{
	const char *name = json_text(json, "name");
	const enum open_reason open = open_reason_parse(json_text(json, "open"));
	struct writer writer;
	uint8_t state = 0;
	int r;

	writer_init(&writer, value, ENTRY_VALUE_MAX);
	r = name ? put_text_field(&writer, VPORT_NAME, name) : -EINVAL;
	for (size_t i = 0; i < ARRAY_SIZE(states); i++)
		if (json_is_true(json_object_get(json, states[i].key)))
			state |= states[i].bit;
	if (open)
		state = (uint8_t)((state & ~VPORT_ATTACHED) | open << VPORT_OPEN_SHIFT);
	if (json_is_true(json_object_get(json, "monitoring")))
		put_value(&writer, VPORT_MONITORING, NULL, 0);
	put_value(&writer, VPORT_STATE, &state, sizeof(state));
	if (json_is_true(json_object_get(json, "managed")))
		put_value(&writer, VPORT_MANAGED, NULL, 0);
	if (json_is_true(json_object_get(json, "vm_stopped")))
		put_value(&writer, VPORT_VM_STOPPED, NULL, 0);
	for (size_t i = 0; i < nr_vport_fields && r == 0; i++) {
		const struct vport_field *field = &vport_fields[i];

		r = put_field(&writer, field, json_object_get(json, field->key));
	}
	if (r < 0)
		return r;
	return value_end(&writer, nr);
}

/* ---- To dfwd --------------------------------------------------------------------------------- */

static const struct vport_field *find_field(uint8_t number)
{
	for (size_t i = 0; i < nr_vport_fields; i++)
		if (vport_fields[i].wire == number)
			return &vport_fields[i];
	return NULL;
}

static int get_text_field(struct reader *value, const char *key, json_t *json)
{
	char text[WIRE_TEXT_LEN];

	get_text(value, text);
	if (value->bad)
		return -EBADMSG;
	return json_object_set_new(json, key, json_string(text));
}

static int get_element(struct reader *value, const struct vport_field *field, json_t *list)
{
	union vport_element element = {};

	if (reader_left(value) > field->kind->wire_bytes || json_array_size(list) == field->max)
		return -EBADMSG;
	get_bytes(value, &element, reader_left(value));
	return json_array_append_new(list, field->kind->json(&element));
}

/* Adds the VLANs of one attribute, see put_vlans. */
static int get_vlans(struct reader *value, struct dfw_vlans *vlans)
{
	uint8_t first, last;
	uint64_t bits;

	get_u8(value, &first);
	get_u8(value, &last);
	get_u64(value, &bits);
	if (value->bad || last >= ARRAY_SIZE(vlans->words))
		return -EBADMSG;
	while (first <= last)
		vlans->words[first++] |= bits;
	/* 0 and 4095 are no VLANs. */
	if (vlans->words[0] & 1 || vlans->words[63] >> 63)
		return -EBADMSG;
	return 0;
}

static int get_tag(const struct reader *value, json_t *tags)
{
	const uint8_t *key = value->at;
	size_t nr = reader_left(value);
	const uint8_t *nul = nr ? memchr(key, 0, nr) : NULL;
	size_t key_nr = nul ? (size_t)(nul - key) : 0, value_nr = nul ? nr - key_nr - 1 : 0;

	if (!key_nr || !text_valid(key, key_nr) || !text_valid(nul + 1, value_nr))
		return -EBADMSG;
	return json_object_set_new(tags, (const char *)key,
				   json_stringn((const char *)nul + 1, value_nr));
}

/* Adds the tags that put_tags() has written. */
static int get_packed_tags(const struct writer *chunks, const uint8_t *packed, json_t *tags)
{
	char texts[TAGS_UNPACKED_MAX];
	const int bytes = chunks->full ? -EBADMSG : tags_unpack(packed, writer_used(chunks), texts);

	for (int at = 0; at < bytes;) {
		const int value = at + (int)strlen(&texts[at]) + 1;
		const int end = value < bytes ? value + (int)strlen(&texts[value]) : 0;
		struct reader tag;

		if (!end || json_object_size(tags) >= SPEC_TAGS)
			return -EBADMSG;
		reader_init(&tag, &texts[at], (size_t)(end - at));
		if (get_tag(&tag, tags) < 0)
			return -EBADMSG;
		at = end + 1;
	}
	if (bytes < 0)
		return bytes;
	return 0;
}

static int get_field(struct reader *value, const struct vport_field *field, json_t *json)
{
	json_t *list = json_object_get(json, field->key);

	if (field->max)
		return get_element(value, field, list);
	return get_text_field(value, field->key, json);
}

static void get_state(struct reader *value, json_t *json)
{
	uint8_t state;

	get_u8(value, &state);
	if (value->bad)
		return;
	json_object_set_new(json, "open",
			    json_pack("s?", open_reason_name(state >> VPORT_OPEN_SHIFT)));
	if (state >> VPORT_OPEN_SHIFT)
		state &= (uint8_t)~VPORT_ATTACHED;
	for (size_t i = 0; i < ARRAY_SIZE(states); i++)
		json_object_set_new(json, states[i].key, json_boolean(state & states[i].bit));
}

bool vport_value_is_open(struct slice slice)
{
	struct reader reader, value;
	uint8_t number, state = 0;

	reader_init(&reader, slice.bytes, slice.nr);
	while (next_value(&reader, &number, &value))
		if (number == VPORT_STATE)
			get_u8(&value, &state);
	return state >> VPORT_OPEN_SHIFT;
}

bool vport_has_learned_addresses(struct slice slice)
{
	struct reader reader, value;
	uint8_t number;

	reader_init(&reader, slice.bytes, slice.nr);
	while (next_value(&reader, &number, &value))
		if (number == VPORT_WIRE_LEARNED)
			return true;
	return false;
}

static json_t *empty_value(const struct vport_field *field)
{
	if (!field->kind)
		return json_object();
	if (field->max)
		return json_array();
	return json_string("");
}

/* Returns the defaults for the fields that a value leaves out. */
static json_t *empty_json(struct uuid vport, uint64_t epoch)
{
	char uuid[UUID_TEXT_LEN];
	json_t *json = json_pack("{s:s, s:s, s:I}", "name", "", "uuid",
				 uuid_format(vport.bytes, uuid), "epoch", (json_int_t)epoch);

	for (size_t i = 0; i < nr_vport_fields; i++)
		json_object_set_new(json, vport_fields[i].key, empty_value(&vport_fields[i]));
	for (size_t i = 0; i < ARRAY_SIZE(states); i++)
		json_object_set_new(json, states[i].key, json_false());
	json_object_set_new(json, "open", json_null());
	return json;
}

int vport_to_json(struct uuid vport, uint64_t epoch, struct slice slice, json_t **json)
{
	_cleanup_json_ json_t *read = empty_json(vport, epoch);
	struct dfw_vlans vlans = {};
	uint8_t packed[TAGS_PACKED_MAX];
	struct reader reader, value;
	struct writer chunks;
	uint8_t number;
	int r = read ? 0 : -ENOMEM;

	writer_init(&chunks, packed, sizeof(packed));
	reader_init(&reader, slice.bytes, slice.nr);
	while (r == 0 && next_value(&reader, &number, &value)) {
		const struct vport_field *field = find_field(number);

		if (field && field->kind && field->kind->set)
			r = get_vlans(&value, &vlans);
		else if (field && !field->kind)
			put_bytes(&chunks, value.at, reader_left(&value));
		else if (field)
			r = get_field(&value, field, read);
		else if (number == VPORT_NAME)
			r = get_text_field(&value, "name", read);
		else if (number == VPORT_STATE)
			get_state(&value, read);
		else if (number == VPORT_MANAGED)
			r = json_object_set_new(read, "managed", json_true());
		else if (number == VPORT_VM_STOPPED)
			r = json_object_set_new(read, "vm_stopped", json_true());
		else if (number == VPORT_MONITORING)
			r = json_object_set_new(read, "monitoring", json_true());
		if (r < 0 || value.bad)
			return -EBADMSG;
	}
	if (r == 0 && (writer_used(&chunks) || chunks.full))
		r = get_packed_tags(&chunks, packed, json_object_get(read, "tags"));
	if (r < 0)
		return r;
	if (reader.bad)
		return -EBADMSG;
	if (json_object_set_new(read, "vlans", vlans_to_json(&vlans)) < 0)
		return -ENOMEM;
	/* An empty text means the same as none, as in put_text_field(). */
	if (!json_string_length(json_object_get(read, "profile")) &&
	    json_object_set_new(read, "profile", json_string(DEFAULT_PROFILE)) < 0)
		return -ENOMEM;
	*json = json_incref(read);
	return 0;
}
