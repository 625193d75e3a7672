// SPDX-License-Identifier: GPL-2.0
/* Keeps the labels of guests that are no tags, and makes tags of those that a policy tests. */
#include "common/base/clock.h"
#include "common/base/dict.h"
#include "common/base/file.h"
#include "common/base/log.h"
#include "common/base/uuid.h"
#include "common/encoding/record_file.h"
#include "libdfw/model/policy/tested_tags.h"
#include "loader/state/vports.h"
#include "loader/vms/withheld_labels.h"
#include "policy/followed.h"

#define LABELS_FOLDER "labels" /* in the run directory; it has a file for each vport, by uuid */
#define COMING_NS     (60 * SECOND_NS)

/* The keys of the policy that is being compiled or rolled out. A follower that did not know them
 * would take the new tags away again. */
static struct {
	struct string_set keys;
	uint64_t until_ns;
} coming;

static void note_wanted_keys(struct string_set *keys, const struct realised *realised,
			     const struct policy *staged)
{
	tested_tags_add(keys, realised->policy);
	tested_tags_add(keys, staged);
	if (monotonic_ns() >= coming.until_ns)
		return;
	dict_for_each_key (key, &coming.keys)
		string_set_add(keys, key);
}

struct string_list withheld_labels_wanted(const struct realised *realised,
					  const struct policy *staged, struct arena *arena)
{
	_cleanup_dict_ struct string_set keys = {};

	note_wanted_keys(&keys, realised, staged);
	return dict_sorted_keys(arena, &keys);
}

const json_t *withheld_labels_complete(const struct realised *realised, const struct policy *staged,
				       struct arena *arena, const json_t *request,
				       const struct string_map *labels)
{
	_cleanup_dict_ struct string_set keys = {};
	json_t *copy;

	if (!labels->nr)
		return request;
	note_wanted_keys(&keys, realised, staged);
	copy = arena_take_json(arena, must_have(json_deep_copy(request)));
	list_for_each (label, labels)
		if (dict_has(&keys, label->key))
			json_object_set_new(json_object_get(copy, "tags"), label->key,
					    json_string(label->value));
	return copy;
}

/* ---- The files ------------------------------------------------------------------------------- */

static const char *labels_path(const struct vports *vports, const struct vport *vport,
			       char path[PATH_MAX])
{
	char uuid[UUID_TEXT_LEN];

	snprintf(path, PATH_MAX, "%s/" LABELS_FOLDER "/%s", vports->instance->run_dir,
		 uuid_format(vport->spec->uuid, uuid));
	return path;
}

void withheld_labels_keep(const struct vports *vports, const struct vport *vport,
			  const struct string_map *labels)
{
	char path[PATH_MAX], folder[PATH_MAX];
	int r;

	unlink(labels_path(vports, vport, path));
	if (!labels->nr)
		return;
	r = directory_make(run_dir_path(vports->instance, LABELS_FOLDER, folder), 0700);
	if (r == 0)
		r = record_save(string_map, path, labels);
	if (r < 0)
		log_errno(r, "vport %s: new rules for its labels must wait for its follower: %s",
			  vport->spec->name, path);
}

/* The active policy tests none of the new tags, so the kernel's tables stay as they are. */
static void reveal_at_vport(struct vports *vports, struct vport *vport)
{
	_cleanup_arena_ struct arena arena = {};
	struct vport_spec *spec = vport->spec;
	struct string_map labels;
	char path[PATH_MAX];

	if (record_load(string_map, labels_path(vports, vport, path), &arena, &labels) < 0)
		return;
	list_for_each (label, &labels) {
		if (!dict_has(&coming.keys, label->key) ||
		    tags_get(spec->tags, spec->nr_tags, label->key))
			continue;
		if (spec_add_tag(spec, label->key, label->value) == 0)
			vports_touch(vports, vport, true);
	}
}

void withheld_labels_reveal(const struct realised *realised, const struct policy *policy)
{
	struct vports *vports = realised->vports;

	dict_clear(&coming.keys);
	tested_tags_add(&coming.keys, policy);
	coming.until_ns = monotonic_ns() + COMING_NS;
	for (size_t i = 0; i < vports->nr; i++) {
		const struct vport_spec *spec = vports->list[i]->spec;

		if (tags_get(spec->tags, spec->nr_tags, FOLLOW_LABELS_TAG))
			reveal_at_vport(vports, vports->list[i]);
	}
}

/* ---- The listener ---------------------------------------------------------------------------- */

static void forget_labels(void *vports, const struct vport *vport)
{
	withheld_labels_keep(vports, vport, &(struct string_map){});
}

static void forget_coming(void *vports __attribute__((unused)))
{
	dict_clear(&coming.keys);
}

const struct listener listener_withheld_labels = {
	.vport_leaves = forget_labels,
	.close = forget_coming,
};
