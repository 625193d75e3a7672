// SPDX-License-Identifier: GPL-2.0
#include <stdlib.h>
#include <string.h>

#include "wanted.h"

static const struct dfw_profile default_profile = {
#define PROFILE_FLAG(symbol, name, on, help) ((on) ? DFW_PROFILE_##symbol : 0) |
	.flags = DFW_PROFILE_FLAGS(PROFILE_FLAG) 0,
#undef PROFILE_FLAG
	.max_flows = DFW_DEFAULT_MAX_FLOWS,
	.max_half_open = DFW_DEFAULT_MAX_HALF_OPEN,
	.flow_table = DFW_DEFAULT_FLOW_TABLE,
	.reject_per_second = DFW_DEFAULT_REJECT_PER_SECOND,
	.max_fragments = DFW_DEFAULT_MAX_FRAGMENTS,
	.max_learned = DFW_DEFAULT_MAX_LEARNED,
	.learned_seconds = DFW_DEFAULT_LEARNED_SECONDS,
	.resync_seconds = DFW_DEFAULT_RESYNC_SECONDS,
	.timeouts_ns =
		{
#define STATE_TIMEOUT(symbol, name, seconds) [DFW_FLOW_##symbol] = (seconds) * 1000000000ULL,
			DFW_FLOW_STATES_LIST(STATE_TIMEOUT)
#undef STATE_TIMEOUT
		},
};

const struct dfw_profile *profile_default(void)
{
	return &default_profile;
}

void wanted_free(struct wanted_vport *wanted, size_t nr)
{
	for (size_t i = 0; wanted && i < nr; i++)
		spec_free(wanted[i].next);
	free(wanted);
}

struct wanted_vport *wanted_list(struct vport *const *vports, size_t nr_vports,
				 const struct vport *changed, const struct vport_spec *spec,
				 size_t *nr, size_t *index)
{
	struct wanted_vport *list = calloc(nr_vports + 1, sizeof(*list));
	bool add = spec && !changed;

	*nr = 0;
	*index = 0;
	for (size_t i = 0; list && i < nr_vports; i++) {
		struct vport *vport = vports[i];

		if (add && strcmp(spec->name, vport->spec->name) < 0) {
			*index = *nr;
			list[(*nr)++].spec = spec;
			add = false;
		}
		if (vport == changed && !spec)
			continue;
		if (vport == changed)
			*index = *nr;
		list[*nr].vport = vport;
		list[(*nr)++].spec = vport == changed ? spec : vport->spec;
	}
	if (list && add) {
		*index = *nr;
		list[(*nr)++].spec = spec;
	}
	return list;
}

struct vport_spec *wanted_change(struct wanted_vport *wanted)
{
	if (!wanted->next)
		wanted->next = spec_copy(wanted->spec);
	if (wanted->next)
		wanted->spec = wanted->next;
	return wanted->next;
}
