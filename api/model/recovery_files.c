// SPDX-License-Identifier: GPL-2.0
/* Writes the report of a restore: how the host's vports differ from those in the backup. */
#include <errno.h>
#include <string.h>

#include "file.h"
#include "json.h"
#include "recovery_files.h"
#include "vport.h"

json_t *vports_by_uuid(const json_t *vports)
{
	_cleanup_json_ json_t *index = json_object();
	json_t *vport;
	size_t i;

	json_array_foreach (vports, i, vport)
		if (json_object_set(index, json_text_or(vport, "uuid", ""), vport) < 0)
			return NULL;
	return json_incref(index);
}

static void report_fields(json_t *report, const json_t *backup, const json_t *now)
{
	for (size_t i = 0; i < nr_vport_fields; i++) {
		const char *key = vport_fields[i].key;
		const json_t *old = json_object_get(backup, key), *new = json_object_get(now, key);
		_cleanup_free_ char *old_text = NULL, *new_text = NULL;

		if (json_equal(old, new))
			continue;
		old_text = json_dumps(old, JSON_ENCODE_ANY);
		new_text = json_dumps(new, JSON_ENCODE_ANY);
		json_array_append_new(report, json_sprintf("vport %s: %s %s; the backup had %s",
							   json_text_or(now, "name", "?"), key,
							   string_or(new_text, "none"),
							   string_or(old_text, "none")));
	}
}

static void report_vport(json_t *report, const json_t *vport, const char *text)
{
	json_array_append_new(report,
			      json_sprintf("vport %s: %s", json_text_or(vport, "name", "?"), text));
}

void recovery_report_vports(json_t *report, json_t *backup, json_t *now)
{
	const json_t *vport;
	const char *uuid;

	json_object_foreach (backup, uuid, vport) {
		const json_t *present = json_object_get(now, uuid);

		if (!present || json_is_true(json_object_get(present, "released")))
			report_vport(report, vport, "deleted or migrated away after the backup");
		else
			report_fields(report, vport, present);
	}
	json_object_foreach (now, uuid, vport)
		if (!json_object_get(backup, uuid))
			report_vport(report, vport, "added after the backup");
}

int recovery_report_save(const char *state_dir, const json_t *sentences)
{
	_cleanup_json_ json_t *report = NULL, *known = json_object();
	_cleanup_free_ char *text = NULL;
	char path[PATH_MAX];
	json_t *sentence;
	size_t i;

	snprintf(path, sizeof(path), "%s/" RECOVERY_REPORT_FILE, state_dir);
	report = json_load_file(path, 0, NULL) ?: json_array();
	json_array_foreach (report, i, sentence)
		json_object_set_new(known, json_string_value(sentence), json_true());
	json_array_foreach (sentences, i, sentence)
		if (!json_object_get(known, json_string_value(sentence)))
			json_array_append(report, sentence);
	text = json_dumps(report, JSON_INDENT(1));
	if (!text)
		return -ENOMEM;
	return file_replace(path, text, strlen(text));
}
