// SPDX-License-Identifier: GPL-2.0
/* Decides which of a guest's labels become tags. A container's labels may hold secrets, so only
 * those do that the policy tests or the operator lists. A vport's description must also fit into
 * one datagram, so further labels that the policy does not test are left out as needed, the longest
 * first. dfwd gets the rest apart, see loader/vms/withheld_labels.h. */
#include <fnmatch.h>

#include "common/base/hash.h"
#include "ops/policy/policy_follow.h"
#include "follow/core/vports.h"

#define WITHHELD_BYTES (64 << 10) /* of one vport; further labels must wait for the follower */

/* In this order until the vport fits. The labels of a project or a namespace go late, since its
 * tenant must not be able to crowd them out. */
static const struct omission {
	const char *prefix;
	size_t min_bytes;      /* of key and value together */
	bool loses_allowances; /* also the labels by which only other tenants allow the guest */
} omissions[] = {
	{.prefix = LABEL_TAG, .min_bytes = 128},
	{.prefix = LABEL_TAG, .min_bytes = 64},
	{.prefix = LABEL_TAG, .min_bytes = 48},
	{.prefix = LABEL_TAG},
	{.prefix = "pod:"},
	{.prefix = PROJECT_TAG},
	{.prefix = "ns:"},
	{.prefix = "pod:", .loses_allowances = true},
};

static int read_tested_tags(struct vport_pass *pass)
{
	struct change_counters active;
	int r;

	if (pass->knows_tested_tags)
		return 0;
	r = follow_query(pass->follow, follower_changes, &pass->arena, NULL, &active);
	if (r < 0)
		return r;
	list_for_each (key, &active.tested_tags)
		string_set_add(&pass->tested_tags, *key);
	pass->knows_tested_tags = true;
	return 0;
}

static bool omission_covers(const struct omission *omission, const struct string_entry *tag)
{
	return strncmp(tag->key, omission->prefix, strlen(omission->prefix)) == 0 &&
	       strlen(tag->key) + strlen(tag->value) >= omission->min_bytes;
}

static bool omission_applies(const struct omission *omission, const struct string_map *tags)
{
	list_for_each (tag, tags)
		if (omission_covers(omission, tag))
			return true;
	return false;
}

static struct string_map *omit_labels(const struct vport_task *task,
				      const struct omission *omission,
				      const struct string_map *tags)
{
	struct string_map *kept = arena_new(task->arena, struct string_map, 1);
	const struct follow *follow = task->pass->follow;
	_cleanup_dict_ struct string_set platforms = {};

	if (follow->reader->tested_labels)
		follow->reader->tested_labels(follow->state,
					      omission->loses_allowances ? tags : NULL, &platforms);
	list_for_each (tag, tags)
		if (!omission_covers(omission, tag) ||
		    dict_has(&task->pass->tested_tags, tag->key) || dict_has(&platforms, tag->key))
			tags_add(task->arena, kept, tag->key, tag->value);
	return kept;
}

/* Whether the tag is a container's or a project's label that the setting `labels` does not list. */
static bool is_unlisted_label(const struct string_list *listed, const char *key)
{
	if (!tag_is_label(key))
		return false;
	list_for_each (pattern, listed)
		if (fnmatch(*pattern, strchr(key, ':') + 1, 0) == 0)
			return false;
	return true;
}

/* Replaces the tags by a part of them. */
static void keep_only(const struct vport_task *task, struct vport_update *settings,
		      struct string_map *kept)
{
	if (kept->nr < settings->tags->nr && !string_map_get(kept, FOLLOW_LABELS_TAG))
		tags_add(task->arena, kept, FOLLOW_LABELS_TAG, "selected");
	settings->tags = kept;
	task->pass->follow->vports.omits_labels = true;
}

static int omit_unlisted(const struct vport_task *task, struct vport_update *settings)
{
	const struct string_list *listed =
		strings_split(task->arena, follow_setting(task->pass->follow, "labels", ""));
	struct string_map *kept = arena_new(task->arena, struct string_map, 1);
	bool has_unlisted = false;

	list_for_each (tag, settings->tags) {
		if (is_unlisted_label(listed, tag->key)) {
			const int r = read_tested_tags(task->pass);

			if (r < 0)
				return r;
			has_unlisted = true;
			if (!dict_has(&task->pass->tested_tags, tag->key))
				continue;
		}
		tags_add(task->arena, kept, tag->key, tag->value);
	}
	if (has_unlisted)
		keep_only(task, settings, kept);
	return 0;
}

static int omit_until_fit(const struct vport_task *task, struct vport_update *settings,
			  vport_size_check fits, const char **warning)
{
	for (size_t i = 0; i < ARRAY_SIZE(omissions); i++) {
		int r;

		if (!omission_applies(&omissions[i], settings->tags))
			continue;
		if (fits(task, settings))
			break;
		failure_forget();
		r = read_tested_tags(task->pass);
		if (r < 0)
			return r;
		keep_only(task, settings, omit_labels(task, &omissions[i], settings->tags));
		if (omissions[i].loses_allowances)
			*warning = "policies select too many of its labels: other namespaces may "
				   "not match them";
	}
	return 0;
}

int labels_select(const struct vport_task *task, struct vport_update *settings,
		  vport_size_check fits, struct string_map *withheld, const char **warning)
{
	const struct string_map *all = settings->tags;
	size_t bytes = 0;
	int r;

	if (!all)
		return 0;
	r = omit_unlisted(task, settings);
	if (r == 0)
		r = omit_until_fit(task, settings, fits, warning);
	if (r < 0 || settings->tags == all)
		return r;
	list_for_each (tag, all) {
		if (string_map_get(settings->tags, tag->key))
			continue;
		bytes += strlen(tag->key) + strlen(tag->value);
		if (bytes > WITHHELD_BYTES)
			break;
		*list_push(task->arena, withheld) = *tag;
	}
	return 0;
}

static uint64_t hash_labels(const struct string_map *labels)
{
	uint64_t hash = 0;

	list_for_each (label, labels) {
		hash = hash_bytes(hash, label->key, strlen(label->key) + 1);
		hash = hash_bytes(hash, label->value, strlen(label->value) + 1);
	}
	return hash;
}

bool labels_are_sent(const struct follow *follow, const char *vport,
		     const struct string_map *withheld)
{
	const uint64_t *sent = dict_get(&follow->vports.sent_labels, vport);

	return hash_labels(withheld) == (sent ? *sent : 0);
}

void labels_note_sent(struct follow *follow, const char *vport, const struct string_map *withheld)
{
	if (withheld->nr)
		*dict_ensure(&follow->vports.sent_labels, vport, free) = hash_labels(withheld);
	else
		dict_remove(&follow->vports.sent_labels, vport);
}
