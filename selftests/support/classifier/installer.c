// SPDX-License-Identifier: GPL-2.0
#include <bpf/btf.h>
#include <bpf/libbpf.h>

#include "selftests/support/classifier/installer.h"
#include "loader/realise/revision.h"
#include "common/base/util.h"

uint32_t installer_shared_parts;

static int set_constant(struct bpf_object *file, const char *name, uint32_t value)
{
	const struct btf *btf = bpf_object__btf(file);
	const int id = btf__find_by_name_kind(btf, ".rodata", BTF_KIND_DATASEC);
	const int variable = btf__find_by_name_kind(btf, name, BTF_KIND_VAR);
	struct bpf_map *map = bpf_object__find_map_by_name(file, ".rodata");
	const struct btf_type *section = id < 0 ? NULL : btf__type_by_id(btf, (uint32_t)id);
	size_t bytes;
	char *constants = map ? (char *)bpf_map__initial_value(map, &bytes) : NULL;

	for (int i = 0; constants && section && i < btf_vlen(section); i++)
		if ((int)btf_var_secinfos(section)[i].type == variable) {
			memcpy(constants + btf_var_secinfos(section)[i].offset, &value,
			       sizeof(value));
			return 0;
		}
	return -ENOENT;
}

struct bpf_object *installer_load(const char *path, struct object *object)
{
	struct bpf_object *file = bpf_object__open_file(path, NULL);
	int r = file ? object_read_shapes(object, file) : -errno;

	if (r == 0 && installer_shared_parts)
		r = set_constant(file, "shared_parts", installer_shared_parts);
	if (r == 0)
		r = bpf_object__load(file);
	if (r < 0) {
		fprintf(stderr, "%s: %s\n", path, strerror(-r));
		bpf_object__close(file);
		return NULL;
	}
	object_find_maps(object, file);
	return file;
}

int installer_tables(const struct object *object, const struct compiled *compiled, uint32_t tables,
		     uint32_t first)
{
	_cleanup_outer_batch_ struct outer_batch batch = {};
	int r = tables_make(object, tables, compiled, &batch);

	for (uint32_t i = 0; i < compiled->nr_rulesets && r == 0; i++) {
		const struct ruleset_index index = {.index = first + i, .tables = tables};
		struct row_maps maps = {-1, -1};

		r = ruleset_make(object, &compiled->rulesets[i], &index, &batch, &maps);
		row_maps_close(&maps);
	}
	return r < 0 ? r : outer_batch_put(&batch);
}

void installer_config(const struct compiled *compiled, const struct compiled_vport *vport,
		      uint32_t first, struct dfw_vport_config *config)
{
	_cleanup_free_ uint32_t *rulesets = calloc(compiled->nr_rulesets, sizeof(*rulesets));
	struct installed_vport installed = {.config = *config};

	for (uint32_t i = 0; rulesets && i < compiled->nr_rulesets; i++)
		rulesets[i] = first + i;
	installed.config.profile = vport->profile;
	installed.config.rules_generation =
		UINT32_MAX; /* each change counts for `on-change kill` */
	installed.config.flags &= ~DFW_VPORT_MONITOR;
	if (vport->profile.flags & DFW_PROFILE_MONITOR)
		installed.config.flags |= DFW_VPORT_MONITOR;
	if (!rulesets || install_fill_rules(compiled, rulesets, vport, &installed) < 0)
		abort();
	free(installed.rules);
	*config = installed.config;
}
