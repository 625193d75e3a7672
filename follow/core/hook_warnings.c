// SPDX-License-Identifier: GPL-2.0
/* Keeps the warnings of a guest's start hook for `dfwctl status`, on a host where no follower runs
 * that would report them. */
#include "common/base/file.h"
#include "common/base/json.h"
#include "libdfw/control/request.h"
#include "ops/status/followers.h"
#include "follow/core/vports.h"

#define MAX_TEXT 1000

/* Returns the NIC's vport, which may be an operator's, or NULL. */
static const struct vport_info *hooked_vport(const struct vport_pass *pass,
					     const struct wanted_vport *wanted)
{
	const struct vport_info *vport = dict_get(&pass->here->by_id, wanted->id);

	if (vport)
		return vport;
	return dict_get(&pass->here->by_mac, first_mac(&wanted->settings));
}

/* The warnings of the object itself go to the first of its vports. */
static void update_warnings(struct vport_pass *pass, const struct follow_object *object,
			    json_t *warnings)
{
	struct string_list texts = {};

	strings_extend(&pass->arena, &texts, &object->bad_rules);
	strings_extend(&pass->arena, &texts, &object->warnings);
	list_for_each (wanted, &object->vports) {
		const struct vport_info *vport = hooked_vport(pass, wanted);
		const struct vport_outcome *outcome =
			dict_get(&pass->follow->vports.outcomes, wanted->id);
		const char *text;

		if (!vport || !vport->status.uuid)
			continue;
		if (outcome)
			strings_add(&pass->arena, &texts, outcome->warning.text);
		text = arena_printf(&pass->arena, "%.*s", MAX_TEXT,
				    strings_joined(&pass->arena, &texts, "; "));
		json_object_del(warnings, vport->status.uuid);
		if (texts.nr > 0)
			json_object_set_new(warnings, vport->status.uuid,
					    record_encode(string, &text));
		texts.nr = 0;
	}
}

void hook_warnings_save(struct vport_pass *pass)
{
	char path[PATH_MAX];
	_cleanup_json_ json_t *before =
		follower_load_report(run_path(pass->follow->instance, HOOK_WARNINGS_FILE, path));
	_cleanup_json_ json_t *warnings = must_have(json_object());
	_cleanup_free_ char *text = NULL;
	size_t bytes;
	int r;

	dict_for_each (vport, &pass->here->by_name) {
		json_t *kept = json_object_get(before, string_or(vport->status.uuid, ""));

		if (kept)
			json_object_set(warnings, vport->status.uuid, kept);
	}
	dict_for_each (object, &pass->follow->objects)
		update_warnings(pass, &object->given, warnings);
	if (!before && json_object_size(warnings) == 0)
		return;
	text = must_have(json_compact(warnings, &bytes));
	r = file_replace(path, text, bytes);
	if (r < 0)
		log_errno(r, "%s", path);
}
