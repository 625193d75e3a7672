// SPDX-License-Identifier: GPL-2.0
/* Lists the tags by which a VM misses a group that was probably meant for it. A platform's tags are
 * never corrected, and a policy may come after the tags, so no refusal can prevent them. */
#include "loader/realise/look_alikes.h"
#include "libdfw/model/vports/machines.h"
#include "loader/realise/realised.h"

static void add_look_alike(const struct tag_spellings *spellings, const struct policy_vport *vport,
			   struct arena *arena, struct string_map *found)
{
	for (size_t i = 0; i < vport->nr_tags; i++) {
		const struct policy_tag *tag = &vport->tags[i];
		const char *tested = tag_look_alike(spellings, tag->key, tag->value);

		if (!tested)
			continue;
		*list_push(arena, found) = (struct string_entry){
			arena_strdup(arena, vport->name),
			arena_printf(arena,
				     "its tag \"%s=%s\" does not match %s, which the policy tests",
				     tag->key, tag->value, tested)};
		return;
	}
}

struct string_map look_alikes_list(const struct realised *realised, struct arena *arena)
{
	const struct tag_spellings *spellings = &realised->spellings;
	const struct machine_set *machines = realised->remote.machines;
	struct string_map found = {};

	for (size_t i = 0; i < realised->vports->nr; i++) {
		const struct policy_vport vport = vport_of_spec(realised->vports->list[i]->spec);

		add_look_alike(spellings, &vport, arena, &found);
	}
	for (size_t i = 0; i < machine_set_size(machines); i++)
		add_look_alike(spellings, &machines->vports.items[i]->vport, arena, &found);
	return found;
}
