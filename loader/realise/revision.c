// SPDX-License-Identifier: GPL-2.0
#include <stdlib.h>
#include <string.h>

#include "live.h"
#include "loader/state/wanted.h"
#include "realise.h"
#include "revision.h"

void revision_free(struct revision *revision)
{
	if (!revision)
		return;
	for (size_t i = 0; revision->installed && i < revision->nr; i++)
		free(revision->installed[i].rules);
	for (size_t i = 0; revision->maps && i < revision->compiled->nr_rulesets; i++)
		row_maps_close(&revision->maps[i]);
	outer_batch_clear(&revision->batch);
	compiled_free(revision->compiled);
	free(revision->vports);
	free(revision->wanted_of);
	free(revision->fit);
	free(revision->of_vport);
	free(revision->installed);
	wanted_free(revision->wanted, revision->nr);
	free(revision->rulesets);
	free(revision->maps);
	free(revision);
}

const struct compiled *revision_tables(const struct revision *revision)
{
	return revision->compiled ? revision->compiled : revision->realised->live.compiled;
}

const struct dfw_profile *revision_profile(const struct revision *revision, size_t index)
{
	return revision->of_vport[index] ? &revision->of_vport[index]->profile : profile_default();
}

void revision_set_vport(struct revision *revision, size_t index, struct vport *vport)
{
	revision->wanted[index].vport = vport;
}

const struct took *revision_took(const struct revision *revision)
{
	return &revision->took;
}

bool revision_has_prefix(const struct revision *revision, const struct vport_spec *spec,
			 const struct policy_prefix *prefix)
{
	for (size_t i = 0; i < revision->nr_vports; i++) {
		const struct policy_vport *vport = &revision->vports[i];

		for (size_t k = 0; strcmp(vport->name, spec->name) == 0 && k < vport->nr_prefixes;
		     k++)
			if (memcmp(&vport->prefixes[k], prefix, sizeof(*prefix)) == 0)
				return true;
	}
	return false;
}
