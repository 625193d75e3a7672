// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdio.h>

#include "api/model/bundle.h"
#include "api/pins/view.h"
#include "history.h"
#include "instance.h"
#include "json.h"
#include "log.h"

int history_active(const char *instance, unsigned int *generation)
{
	_cleanup_json_ json_t *stored = NULL;
	struct dfw_revision revision;
	struct dfw_layout layout;
	int r;

	if (view_active(instance, &layout, &revision) == 0 && revision.generation) {
		*generation = revision.generation;
		return 0;
	}
	r = state_json(instance, "policy/active", &stored);
	if (r < 0 && (r != -ENOENT || !instance_exists(instance)))
		return state_json_or_fail(instance, "policy/active", "", &stored);
	*generation = (unsigned int)json_integer_value(stored);
	return 0;
}

int history_read(const char *instance, unsigned int generation, json_t **bundle)
{
	_cleanup_json_ json_t *saved = NULL;
	unsigned int number = generation;
	int r = number ? 0 : history_active(instance, &number);
	char file[32];

	if (r < 0)
		return r;
	if (!number)
		return fail(-ENOENT, "instance '%s': no policy has been applied yet", instance);
	snprintf(file, sizeof(file), "policy/%u.json", number);
	r = state_json(instance, file, &saved);
	if (r == -ENOENT)
		return fail(generation ? -EINVAL : -EIO,
			    "generation %u cannot be read: this host does not have it (any more)",
			    number);
	if (r < 0)
		return state_json_or_fail(instance, file, "", bundle);
	*bundle = json_incref(generation ? saved : (json_t *)bundle_meant(saved));
	return 0;
}

int history_staged(const char *instance, json_t **bundle)
{
	return state_json_or_fail(instance, "policy/candidate.json", "no policy is staged", bundle);
}
