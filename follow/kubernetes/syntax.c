// SPDX-License-Identifier: GPL-2.0
/*
 * Reads the JSON, names, labels, addresses and ports of Kubernetes. The API server checks little in
 * custom resources and annotations, so each text that reaches the policy is checked here.
 */
#include <arpa/inet.h>
#include <ctype.h>

#include "common/base/addr.h"
#include "libdfw/model/vports/vport.h"
#include "follow/kubernetes/decode.h"

#define DIGITS		 "0123456789"
#define LOWER_AND_DIGITS "abcdefghijklmnopqrstuvwxyz" DIGITS
#define LABEL_LETTERS	 LOWER_AND_DIGITS "ABCDEFGHIJKLMNOPQRSTUVWXYZ-_."
#define LABEL_KEY_BYTES	 (KUBE_NAME_BYTES + 1 + KUBE_LABEL_BYTES)

/* ---- JSON ------------------------------------------------------------------------------------ */

static const json_t *follow_pointer(struct arena *arena, const json_t *value, const char *pointer)
{
	char *rest = arena_strdup(arena, pointer + 1), *key, *escape;

	while ((key = strsep(&rest, "/"))) {
		while ((escape = strstr(key, "~1"))) {
			*escape = '/';
			memmove(escape + 1, escape + 2, strlen(escape + 1));
		}
		value = json_object_get(value, key);
	}
	return value;
}

void kube_read_rows(struct arena *arena, const struct value_type *type, const json_t *object,
		    void *record)
{
	value_clear(type, record);
	for_each_field (field, type) {
		const json_t *value;

		if (field_key(field)[0] != '/')
			continue;
		value = follow_pointer(arena, object, field->key);
		if (value_decode(field->type, value, NULL, arena, (char *)record + field->offset) <
		    0)
			failure_forget();
	}
}

/* ---- Names and labels ------------------------------------------------------------------------ */

static bool made_of(const char *text, const char *letters, size_t max_bytes)
{
	return text && !text[strspn(text, letters)] && strlen(text) <= max_bytes;
}

bool kube_name_valid(const char *text, size_t max_bytes)
{
	return made_of(text, LOWER_AND_DIGITS "-.", max_bytes) && isalnum((unsigned char)text[0]);
}

bool kube_label_value_valid(const char *text)
{
	return made_of(text, LABEL_LETTERS, KUBE_LABEL_BYTES);
}

bool kube_network_valid(const char *text)
{
	const size_t length = strspn(text, LOWER_AND_DIGITS "-");

	return length && length <= KUBE_LABEL_BYTES && text[length] == '/' &&
	       kube_name_valid(text + length + 1, KUBE_NAME_BYTES);
}

const char *kube_qualify_network(struct arena *arena, const json_t *object, const char *name)
{
	if (!strchr(name, '/'))
		name = arena_printf(arena, "%s/%s", TEXT_AT(object, "metadata", "namespace"), name);
	if (!kube_network_valid(name))
		return NULL;
	return name;
}

const char *kube_title(struct arena *arena, const json_t *object)
{
	const char *namespace = TEXT_AT(object, "metadata", "namespace");
	const char *name = TEXT_AT(object, "metadata", "name");

	if (!*namespace)
		return name;
	return arena_printf(arena, "%s/%s", namespace, name);
}

/* The key always has a prefix, and labels cannot contain a colon. So a label cannot imitate a vport
 * tag that dfw or the operator sets. */
const char *kube_tag_key(struct arena *arena, const char *prefix, const char *label)
{
	char *key;

	if (!has_text(label) || !made_of(label, LABEL_LETTERS "/", LABEL_KEY_BYTES))
		return NULL;
	key = arena_printf(arena, "%s:%s", prefix, label);
	if (strlen(key) >= SPEC_TAG_BYTES) {
		key[SPEC_TAG_BYTES - DIGEST_LEN - 1] = ':';
		kube_digest(string, &label, key + SPEC_TAG_BYTES - DIGEST_LEN);
	}
	return key;
}

/* ---- Addresses and ports --------------------------------------------------------------------- */

/* Removes leading zeros from the numbers in an address. Returns false if the result does not
 * fit. */
static bool strip_leading_zeros(const char *text, char *out, size_t capacity)
{
	size_t nr = 0;

	for (; *text && nr < capacity - 1; text++) {
		const bool begins_number = nr == 0 || !isxdigit((unsigned char)out[nr - 1]);

		if (!begins_number || *text != '0' || !isxdigit((unsigned char)text[1]))
			out[nr++] = *text;
	}
	out[nr] = '\0';
	return !*text;
}

static const char *read_prefix(struct arena *arena, const char *text)
{
	char plain[64], out[PREFIX_TEXT_LEN], *length = plain;
	unsigned long bits = DFW_ADDR_BITS;
	struct dfw_addr address;

	if (!strip_leading_zeros(text, plain, sizeof(plain)))
		return NULL;
	strsep(&length, "/");
	if (length) {
		if (!*length || !made_of(length, DIGITS, 3))
			return NULL;
		bits = strtoul(length, NULL, 10);
		if (!strchr(plain, ':'))
			bits += DFW_V4_PREFIX_BITS;
	}
	if (bits > DFW_ADDR_BITS)
		return NULL;
	if (addr_parse(plain, &address) < 0 && inet_pton(AF_INET6, plain, address.bytes) != 1)
		return NULL;
	addr_mask(&address, (uint32_t)bits);
	return arena_strdup(arena, prefix_format(&address, (uint32_t)bits, out));
}

const char *kube_read_address(struct arena *arena, const json_t *value)
{
	const char *text = json_string_value(value);

	if (!text || strchr(text, '/'))
		return NULL;
	return read_prefix(arena, text);
}

const char *kube_read_cidr(struct arena *arena, const json_t *value)
{
	const char *text = json_string_value(value);

	if (!text || !strchr(text, '/'))
		return NULL;
	return read_prefix(arena, text);
}

enum kube_protocol kube_read_protocol(const json_t *port)
{
	const json_t *given = JSON_AT(port, "protocol");
	const char *name = json_string_value(given);

	if (!given || streq(name, "TCP"))
		return KUBE_TCP;
	if (streq(name, "UDP"))
		return KUBE_UDP;
	if (streq(name, "SCTP"))
		return KUBE_SCTP;
	return KUBE_NO_PROTOCOL;
}

uint16_t kube_read_port(const json_t *object, const char *key)
{
	const char *digits = json_text(object, key);
	json_int_t number = json_number(object, key);

	if (made_of(digits, DIGITS, 5))
		number = strtol(digits, NULL, 10);
	if (number < 0 || number > UINT16_MAX)
		return 0;
	return (uint16_t)number;
}
