// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <string.h>
#include <zlib.h>

#include "json.h"
#include "log.h"
#include "packed_tags.h"
#include "vport.h"

int tags_pack(json_t *tags, uint8_t packed[TAGS_PACKED_MAX])
{
	char texts[TAGS_UNPACKED_MAX] = "", *end = texts;
	uLongf bytes = TAGS_PACKED_MAX;
	const char *key;
	json_t *value;
	int r;

	json_object_foreach (tags, key, value) {
		if (!json_is_string(value))
			return -EINVAL;
		if (strlen(key) + json_string_length(value) + 2 >
		    sizeof(texts) - (size_t)(end - texts))
			return -EMSGSIZE;
		end = stpcpy(end, key) + 1;
		end = stpcpy(end, json_string_value(value)) + 1;
	}
	r = compress2(packed, &bytes, (const Bytef *)texts, (uLong)(end - texts),
		      Z_BEST_COMPRESSION);
	return r == Z_OK ? (int)bytes : r == Z_MEM_ERROR ? -ENOMEM : -EMSGSIZE;
}

int tags_unpack(const uint8_t *packed, size_t nr, char texts[TAGS_UNPACKED_MAX])
{
	uLongf bytes = TAGS_UNPACKED_MAX;
	const int r = uncompress((Bytef *)texts, &bytes, packed, nr);

	if (r == Z_MEM_ERROR)
		return -ENOMEM;
	return r == Z_OK && bytes && !texts[bytes - 1] ? (int)bytes : -EBADMSG;
}

int spec_check_packed_tags(const struct vport_spec *spec)
{
	_cleanup_json_ json_t *json = NULL;
	uint8_t packed[TAGS_PACKED_MAX];
	int r;

	/* So few bytes fit, even if compression makes them longer. */
	if (spec_tag_bytes(spec) <= TAGS_PACKED_MAX - 32)
		return 0;
	json = spec_to_json(spec);
	r = json ? tags_pack(json_object_get(json, "tags"), packed) : -ENOMEM;
	if (r == -EMSGSIZE)
		return fail(
			-EINVAL,
			"vport %s: its tags are too large for a cluster: they may take %d bytes, "
			"and %d when compressed; leave out those that the policy does not need",
			spec->name, TAGS_UNPACKED_MAX, TAGS_PACKED_MAX);
	return r < 0 ? fail_errno(r, "vport %s: cannot pack its tags", spec->name) : 0;
}
