/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_RECORD_PACKED_H
#define DFW_RECORD_PACKED_H

/*
 * The type `packed_N` is the same in C as the type N of <record.h>. In JSON it is one string: the
 * bytes of codec_record() in base64, without padding.
 *
 * It is for long lists between dfw's own processes. Each process on the way would otherwise build a
 * JSON tree of them, which takes several times as long as reading the data. A packed value cannot
 * be redacted, so no result of the API may contain one.
 */

#include "common/encoding/record.h"

#define PACKED_DECLARE(name) TYPE_DECLARE(packed_##name, ctype_##name)
#define PACKED_DEFINE(name)                                                                    \
	static json_t *pack_##name(const void *value)                                          \
	{                                                                                      \
		return value_pack(&type_##name, value);                                        \
	}                                                                                      \
	static const char *unpack_##name(const json_t *json, struct arena *arena, void *value) \
	{                                                                                      \
		return value_unpack(&type_##name, json, arena, value);                         \
	}                                                                                      \
	static void detach_##name(struct arena *arena, void *value)                            \
	{                                                                                      \
		value_copy(&type_##name, arena, value, value);                                 \
	}                                                                                      \
	const struct value_type type_packed_##name = {                                         \
		.kind = TYPE_SCALAR,                                                           \
		.size = sizeof(ctype_##name),                                                  \
		.json_types = IS_STRING,                                                       \
		.encode = pack_##name,                                                         \
		.decode = unpack_##name,                                                       \
		.detach = detach_##name,                                                       \
	}

/* Returns the value as a JSON string, a new reference. */
json_t *value_pack(const struct value_type *type, const void *value);
/* Fills *value from such a string, which need not be trusted. Returns NULL, or a phrase that says
 * what is wrong; *value must not be used then. */
const char *value_unpack(const struct value_type *type, const json_t *json, struct arena *arena,
			 void *value);

#endif
