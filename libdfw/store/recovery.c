// SPDX-License-Identifier: GPL-2.0
/* Writes the report of a restore: how the host's vports differ from those in the backup. */
#include <errno.h>

#include "libdfw/store/recovery.h"
#include "libdfw/store/vports.h"

bool recovery_is_pending(struct db *db)
{
	_cleanup_arena_ struct arena arena = {};
	json_t *vports;

	return state_get(db, SETTING_RECOVERY_PENDING, json, &arena, &vports) != -ENOENT;
}

void recovery_add_vport(json_t *vports, const struct vport_spec *spec)
{
	char uuid[UUID_TEXT_LEN];

	if (json_object_set_new(vports, uuid_format(spec->uuid, uuid), spec_to_json(spec)) < 0)
		out_of_memory();
}

static void report_fields(struct arena *arena, struct string_list *report, const json_t *backup,
			  const json_t *now)
{
	for (size_t i = 0; i < nr_vport_fields; i++) {
		const char *key = vport_fields[i].key;
		const json_t *old = json_object_get(backup, key), *new = json_object_get(now, key);
		_cleanup_free_ char *old_text = NULL, *new_text = NULL;

		if (json_equal(old, new))
			continue;
		old_text = json_dumps(old, JSON_ENCODE_ANY);
		new_text = json_dumps(new, JSON_ENCODE_ANY);
		*list_push(arena, report) = arena_printf(
			arena, "vport %s: %s %s; the backup had %s", json_text_or(now, "name", "?"),
			key, string_or(new_text, "none"), string_or(old_text, "none"));
	}
}

static void report_vport(struct arena *arena, struct string_list *report, const json_t *vport,
			 const char *text)
{
	*list_push(arena, report) =
		arena_printf(arena, "vport %s: %s", json_text_or(vport, "name", "?"), text);
}

void recovery_report_vports(struct arena *arena, struct string_list *report, json_t *backup,
			    json_t *now)
{
	const json_t *vport;
	const char *uuid;

	json_object_foreach (backup, uuid, vport) {
		const json_t *present = json_object_get(now, uuid);

		if (!present || json_is_true(json_object_get(present, "released")))
			report_vport(arena, report, vport,
				     "deleted or migrated away after the backup");
		else
			report_fields(arena, report, vport, present);
	}
	json_object_foreach (now, uuid, vport)
		if (!json_object_get(backup, uuid))
			report_vport(arena, report, vport, "added after the backup");
}

int recovery_report_save(struct db *db, const struct string_list *sentences)
{
	_cleanup_dict_ struct string_set known = {};
	_cleanup_arena_ struct arena arena = {};
	struct string_list report;

	state_get(db, SETTING_RECOVERY_REPORT, string_list, &arena, &report);
	list_for_each (sentence, &report)
		string_set_add(&known, *sentence);
	list_for_each (sentence, sentences)
		if (!dict_has(&known, *sentence))
			*list_push(&arena, &report) = *sentence;
	return state_set(db, SETTING_RECOVERY_REPORT, string_list, &report);
}
