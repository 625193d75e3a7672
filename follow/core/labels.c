// SPDX-License-Identifier: GPL-2.0
/* Decides which of a guest's labels become tags. Images and tools add labels freely, while a
 * vport's description must fit into one datagram. So labels that the policy does not test are left
 * out as needed, the longest first. */
#include "ops/policy/policy_follow.h"
#include "follow/core/vports.h"

#define OMISSION_TAG "dfw-labels"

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
	if (!string_map_get(kept, OMISSION_TAG))
		tags_add(task->arena, kept, OMISSION_TAG, "selected");
	return kept;
}

int labels_fit(const struct vport_task *task, struct vport_update *settings, vport_size_check fits,
	       const char **warning)
{
	for (size_t i = 0; settings->tags && i < ARRAY_SIZE(omissions); i++) {
		int r;

		if (!omission_applies(&omissions[i], settings->tags))
			continue;
		if (fits(task, settings))
			break;
		failure_forget();
		r = read_tested_tags(task->pass);
		if (r < 0)
			return r;
		settings->tags = omit_labels(task, &omissions[i], settings->tags);
		task->pass->follow->vports.omits_labels = true;
		if (omissions[i].loses_allowances)
			*warning = "policies select too many of its labels: other namespaces may "
				   "not match them";
	}
	return 0;
}
