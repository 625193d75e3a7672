// SPDX-License-Identifier: GPL-2.0
/* Turns the arguments of policy-test into the vports and the texts to analyse. */
#include "assertions.h"
#include "addr.h"
#include "libdfw/model/policy/inventory.h"

OPTIONAL_DEFINE(vport_document_list);
RECORD_DEFINE(policy_test_arguments, POLICY_TEST_ARGUMENTS_FIELDS);

static int read_given_vport(const struct vport_document *vport, struct vport_spec *spec)
{
	const json_t *learned = json_object_get(vport->json, "learned_ips")
					?: json_object_get(vport->json, "learned");
	struct dfw_addr address;
	int r = spec_set_name(spec, vport->name);

	if (r == 0)
		r = spec_read(spec, vport->json);
	if (r == 0 && spec_is_host(spec) && !spec_host_tag(spec))
		r = spec_tag_host(spec, POLICY_HOST_ALONE);
	for (size_t i = 0; i < json_array_size(learned); i++)
		if (addr_parse(string_or(json_string_value(json_array_get(learned, i)), ""),
			       &address) == 0)
			spec_learn(spec, &address);
	spec_derive_addresses(spec);
	spec_derive_spaces(spec, vport->host);
	return r;
}

int assertions_read_vports(const struct vport_document_list *vports, struct inventory *inventory)
{
	_cleanup_arena_ struct arena arena = {};
	LIST_OF(const struct vport_spec *) specs = {};
	struct hash_table names = {};
	const char *packed;

	list_for_each (vport, vports) {
		struct vport_spec *spec = must_have(spec_new());
		const int r = read_given_vport(vport, spec);

		arena_on_free(&arena, spec_release, spec);
		if (r < 0)
			return r;
		if (hash_table_add_name(&arena, &names, spec->name, spec) != spec)
			return fail_invalid("vport %s is listed twice", spec->name);
		*list_push(&arena, &specs) = spec;
	}
	packed = inventory_pack(&arena, specs.items, specs.nr, &(struct remote_vports){});
	return inventory_read(inventory,
			      arena_take_json(&arena, json_pack("{s:s}", "vports", packed)));
}

void assertions_add_traffic(struct arena *arena, struct policy_bundle *bundle, const char *traffic)
{
	const struct policy_bundle inner = *bundle;

	*bundle = bundle_of_text(arena, "<trace>",
				 arena_printf(arena,
					      "include \"%s\"\nassert drop %s\nassert allow %s\n",
					      inner.main, traffic, traffic));
	list_for_each (file, &inner.files)
		*list_push(arena, &bundle->files) = *file;
}
