// SPDX-License-Identifier: GPL-2.0
/*
 * dfwd's part of the recovery after a restore. It holds the vports of the backup, so that they deny
 * everything, and applies the later changes that dfwsyncd gets from the other hosts. See "Recovery"
 * in docs/dev/sync-design.md.
 */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "libdfw/store/recovery.h"
#include "libdfw/store/tokens.h"
#include "libdfw/model/state_file.h"
#include "loader/change/enforce.h"
#include "common/base/json.h"
#include "loader/state/vports.h"
#include "common/base/log.h"
#include "policy/language/model.h"
#include "loader/change/recovery.h"

/* Returns {uuid: vport} for this host's vports. */
static json_t *present_vports(const struct vports *vports)
{
	json_t *present = must_have(json_object());

	for (size_t i = 0; i < vports->nr; i++)
		recovery_add_vport(present, vports->list[i]->spec);
	return present;
}

int recovery_hold_vports(struct vports *vports)
{
	_cleanup_arena_ struct arena arena = {};
	json_t *restored;
	int r = state_get(vports->instance->db, SETTING_RECOVERY_PENDING, json, &arena, &restored);

	if (r == -ENOENT)
		return 0;
	/* Even if the saved list is damaged, its presence shows that the host was restored. */
	vports->restored = restored ? json_incref(restored) : present_vports(vports);
	log_notice("this host was restored: its VMs are blocked until it has caught up");
	for (size_t i = 0; i < vports->nr; i++) {
		r = switches_hold_restored(vports, vports->list[i]);
		if (r < 0)
			return r;
	}
	return 0;
}

/* ---- Applying the cluster's changes ---------------------------------------------------------- */

/* One pass over the changes. A vport that fails does not stop the others. */
struct merge {
	struct vport_editor *editor;
	json_t *missing; /* the vports to add at the end of the pass */
	struct arena *arena;
	struct string_list failures; /* messages for the recovery report */
	struct policy_errors errors;
};

static void note_failure(struct merge *merge, const char *name, const char *why)
{
	*list_push(merge->arena, &merge->failures) =
		arena_printf(merge->arena, "vport %s: cannot take its later state: %s", name, why);
}

static void note_result(struct merge *merge, const json_t *vport, int r)
{
	if (r < 0)
		note_failure(merge, json_text_or(vport, "name", "?"),
			     merge->errors.nr ? merge->errors.list[0].text : failure_text(r));
	policy_errors_free(&merge->errors);
	merge->errors = (struct policy_errors){};
	failure_forget();
}

/* Removes a vport. Its device is blocked first, since another vport may be about to get it. */
static int remove_vport(struct merge *merge, struct vport *vport)
{
	struct vport_editor *editor = merge->editor;

	if (vport->ifindex && !spec_is_host(vport->spec)) {
		const int r = editor->block(editor->early_block, vport->ifindex);

		if (r < 0)
			return r;
	}
	return vport_del(editor, vport, &merge->errors);
}

/* Gives the vport the default profile (its set of limits and timeouts) if the active policy lacks
 * the one that it names. That profile may exist only in a newer policy, which in turn may lack the
 * profile that the vport had in the backup. The default suits both policies, so the newer one can
 * become active, and a later pass then sets the right profile. */
static void defer_unknown_profile(struct merge *merge, struct vport_spec *spec)
{
	const struct policy *policy = merge->editor->realised->policy;
	struct dfw_profile profile;

	if (strcmp(spec->profile, DEFAULT_PROFILE) == 0 ||
	    (policy && profile_complete(policy, spec->profile, &profile) == 0))
		return;
	note_failure(merge, spec->name, "the policy on this host lacks its profile");
	strcpy(spec->profile, DEFAULT_PROFILE);
}

/* If a vport that protects the host itself was enforcing, the operator need not confirm it
 * again. */
static void keep_confirmation(struct vport_spec *spec, const json_t *description)
{
	const bool enforced = json_is_true(json_object_get(description, "ready")) &&
			      !json_is_true(json_object_get(description, "monitoring"));

	if (spec_is_host(spec) && enforced) {
		spec->host.asked = true;
		spec->host.asked_s = 0;
	}
}

/* Takes the fields that have changed since the backup, so that other changes since the restore
 * stay. A quarantine that has begun since the restore always stays. */
static int merge_fields(struct vport_spec *spec, const json_t *backup, const json_t *description)
{
	const char *device = json_text_or(description, "dev", "");
	const bool new_quarantine =
		spec_is_quarantined(spec) &&
		!json_object_get(json_object_get(backup, "tags"), POLICY_QUARANTINE);
	const int r = spec_follow(spec, backup, description);

	if (r < 0)
		return r;
	if (spec_names_device(spec) && strcmp(spec->dev, json_text_or(backup, "dev", "")) == 0)
		snprintf(spec->dev, sizeof(spec->dev), "%s", device);
	if (new_quarantine && !spec_is_quarantined(spec))
		return spec_quarantine(spec, true);
	return 0;
}

static int update_vport(struct merge *merge, json_t *description)
{
	struct vports *vports = merge->editor->vports;
	const json_t *backup = json_object_get(vports->restored, json_text(description, "uuid"));
	struct vport *vport = vports_find_uuid_text(vports, json_text(description, "uuid"));
	_cleanup_spec_ struct vport_spec *spec = NULL;
	int r;

	/* A VM manager's hook or a [vports] pattern may have re-created the vport with another
	 * uuid. */
	if (!vport)
		vport = vports_find(vports, json_text_or(description, "name", ""));
	if (!vport && json_is_true(json_object_get(description, "by_pattern")))
		return 0;
	if (!vport) {
		if (json_array_append(merge->missing, description) < 0)
			out_of_memory();
		return 0;
	}
	spec = spec_copy(vport->spec);
	r = merge_fields(spec, backup, description);
	if (r < 0)
		return r;
	defer_unknown_profile(merge, spec);
	/* A host's addresses are those of its device. */
	if (spec_is_host(spec)) {
		memcpy(spec->learned, vport->spec->learned, sizeof(spec->learned));
		spec->nr_learned = vport->spec->nr_learned;
		spec_derive_addresses(spec);
	}
	if (spec_equal(spec, vport->spec))
		return 0;
	keep_confirmation(spec, description);
	r = vport_set(merge->editor, vport, &spec, &merge->errors);
	if (r != -EEXIST || !spec)
		return r;
	/* The new settings conflict with another vport. Two vports may have swapped addresses, so
	 * that neither can change first. Remove this one, and add it again at the end of the
	 * pass. */
	if (json_array_append_new(merge->missing, spec_to_json(spec)) < 0)
		out_of_memory();
	return remove_vport(merge, vport);
}

static int add_missing_vport(struct merge *merge, const json_t *description)
{
	struct vports *vports = merge->editor->vports;
	_cleanup_spec_ struct vport_spec *spec = NULL;
	int r = spec_from_json(description, &spec);

	if (r < 0)
		return r;
	spec->epoch = 1;
	spec->attached = false;
	if (!spec_names_device(spec))
		spec->dev[0] = '\0';
	defer_unknown_profile(merge, spec);
	keep_confirmation(spec, description);
	r = device_find(merge->editor->enforcer, spec);
	if (r == 0)
		r = vport_add(merge->editor, &spec, &merge->errors);
	/* Record a vport that cannot be added as migrated away, so that its device stays
	 * blocked. */
	if (r < 0 && spec && !spec_is_host(spec) &&
	    !migrated_of_uuid(&vports->migrated, spec->uuid)) {
		migrated_add(&vports->migrated, spec);
		vports->changes++;
	}
	return r;
}

int run_recovery_vports(struct vport_editor *editor, struct arena *arena,
			const struct recovered_vports *request, struct recovery_progress *result)
{
	_cleanup_json_ json_t *missing = json_array();
	struct merge merge = {.editor = editor, .missing = missing, .arena = arena};
	struct vports *vports = editor->vports;
	json_t *element;
	size_t i;

	if (!vports->restored)
		return fail(-EINVAL, "this host was not restored");
	list_for_each (uuid, &request->unknown) {
		const json_t *backup = json_object_get(vports->restored, *uuid);
		struct vport *vport = vports_find_uuid_text(vports, json_text(backup, "uuid"));

		if (vport && !vport->spec->pattern[0])
			note_result(&merge, backup, remove_vport(&merge, vport));
	}
	json_array_foreach (request->vports, i, element)
		note_result(&merge, element, update_vport(&merge, element));
	json_array_foreach (missing, i, element)
		note_result(&merge, element, add_missing_vport(&merge, element));
	result->reported = !vports->news.unsent.nr && !vports->news.gone;
	result->failures = merge.failures;
	return 0;
}

/* ---- The end --------------------------------------------------------------------------------- */

int recovery_end(struct vports *vports, const struct recovery_summary *summary)
{
	_cleanup_json_ json_t *now = present_vports(vports);
	_cleanup_transaction_ struct db_transaction transaction = {};
	struct db *db = vports->instance->db;
	_cleanup_arena_ struct arena arena = {};
	struct string_list report = {};
	int r = db_begin(db, DB_URGENT, &transaction);

	if (r < 0)
		return r;
	recovery_report_vports(&arena, &report, vports->restored, now);
	list_for_each (sentence, &summary->sentences)
		*list_push(&arena, &report) = *sentence;
	if (!summary->doubts_tokens)
		suspended_tokens_clear(db);
	else if (suspended_tokens_exist(db))
		*list_push(&arena, &report) = TOKENS_SUSPENDED_TEXT;
	recovery_report_save(db, &report);
	state_unset(db, SETTING_RECOVERY_PENDING);
	r = db_commit(&transaction);
	if (r < 0)
		return r;
	list_for_each (sentence, &report)
		log_notice("restore: %s", *sentence);
	json_decref(TAKE_PTR(vports->restored));
	return 0;
}

void recovery_tick(struct vports *vports)
{
	char path[PATH_MAX];

	if (!vports->restored)
		return;
	state_dir_path(vports->instance, CONTROL_CLUSTER_FILE, path);
	if (access(path, F_OK) == 0 || errno != ENOENT)
		return;
	/* Outside a cluster, no dfwsyncd activates the vports. */
	for (size_t i = 0; i < vports->nr; i++) {
		struct vport *vport = vports->list[i];

		if (vport->spec->arriving)
			continue;
		if (switches_set(vports->object, vport, 0, DFW_VPORT_HELD) < 0)
			return;
		vports_touch(vports, vport, false);
	}
	recovery_end(vports, &(struct recovery_summary){.doubts_tokens = true});
}
