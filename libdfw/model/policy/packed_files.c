// SPDX-License-Identifier: GPL-2.0
/* Joins the files of a policy into one text, and takes that apart. */
#include "libdfw/model/policy/packed_files.h"
#include "common/base/hash.h"

static uint64_t checksum_of_packed(struct byte_span text)
{
	return hash_bytes(0, text.data, text.bytes) & INT64_MAX;
}

struct packed_files packed_files_make(struct arena *arena, const struct bundle_file_list *files)
{
	struct byte_span text = {};
	char *end;

	list_for_each (file, files)
		text.bytes += strlen(file->name) + 1 + strlen(file->text) + 1;
	end = arena_alloc(arena, text.bytes + 1);
	text.data = (const uint8_t *)end;
	list_for_each (file, files) {
		end = stpcpy(end, file->name) + 1;
		end = stpcpy(end, file->text) + 1;
	}
	return (struct packed_files){text, checksum_of_packed(text)};
}

bool packed_files_read(struct arena *arena, const struct packed_files *packed,
		       struct bundle_file_list *files)
{
	const char *name = (const char *)packed->text.data, *end;

	if (!packed->text.bytes || checksum_of_packed(packed->text) != packed->checksum)
		return false;
	end = name + packed->text.bytes;
	if (end[-1] != '\0')
		return false;
	while (name < end) {
		const char *text = name + strlen(name) + 1;

		if (text == end)
			return false;
		*list_push(arena, files) = (struct bundle_file){name, text};
		name = text + strlen(text) + 1;
	}
	return true;
}
