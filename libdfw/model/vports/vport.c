// SPDX-License-Identifier: GPL-2.0
/* Makes and copies a vport's spec, and gives it to the compiler. */
#include <sys/random.h>

#include "libdfw/model/errors.h"
#include "libdfw/model/valid_names.h"
#include "libdfw/model/vports/vport_parts.h"
#include "policy/identity_tags.h"

void spec_free(struct vport_spec *spec)
{
	if (!spec)
		return;
	free_tags(spec);
	json_decref(spec->record);
	free(spec);
}

struct vport_spec *spec_alloc(void)
{
	struct vport_spec *spec = must_have(calloc(1, sizeof(*spec)));

	strcpy(spec->profile, DEFAULT_PROFILE);
	spec->epoch = 1;
	spec->adopt_seconds = ADOPT_IF_BUSY;
	return spec;
}

void spec_release(void *spec)
{
	spec_free(spec);
}

struct vport_spec *spec_new(void)
{
	struct vport_spec *spec = spec_alloc();

	/* A random UUID (RFC 9562 5.4). getrandom() never returns a short read for so few bytes. */
	if (getrandom(spec->uuid, sizeof(spec->uuid), 0) != sizeof(spec->uuid)) {
		free(spec);
		return NULL;
	}
	spec->uuid[6] = (uint8_t)((spec->uuid[6] & 0x0f) | 0x40);
	spec->uuid[8] = (uint8_t)((spec->uuid[8] & 0x3f) | 0x80);
	return spec;
}

struct vport_spec *spec_copy(const struct vport_spec *spec)
{
	struct vport_spec *copy = must_have(malloc(sizeof(*copy)));

	*copy = *spec;
	json_incref(copy->record);
	copy->tags = NULL;
	copy->nr_tags = 0;
	for (size_t i = 0; i < spec->nr_tags; i++)
		append_tag(copy, spec->tags[i].key, spec->tags[i].value);
	return copy;
}

int spec_set_name(struct vport_spec *spec, const char *name)
{
	if (!name || !vport_name_valid(name))
		return fail_invalid(
			"name \"%s\": 1 to %d letters, digits, '_', '-' and ':' make the name "
			"of a vport",
			string_or(name, ""), DFW_VPORT_NAME_LEN - 1);
	strcpy(spec->name, name);
	return 0;
}

struct policy_vport vport_of_spec(const struct vport_spec *spec)
{
	return (struct policy_vport){
		.name = spec->name,
		.vm = spec->vm,
		.tags = spec->tags,
		.nr_tags = spec->nr_tags,
		.addresses = spec->addresses,
		.nr_addresses = spec->nr_addresses,
		.nr_learned = spec->nr_learned,
		.prefixes = spec->prefixes,
		.nr_prefixes = spec->nr_prefixes,
		.profile = spec->profile,
		.here = true,
		.only_learned = spec->nr_addresses == spec->nr_learned && spec->nr_prefixes == 0,
		.learns_by_default = spec_learns_by_default(spec),
		.ambiguous = spec->vm_stopped || spec->no_carrier ||
			     tags_get(spec->tags, spec->nr_tags, DOUBT_TAG),
		.networks = spec->networks,
		.nr_networks = spec->nr_networks,
		.spaces = spec->spaces,
		.nr_spaces = spec->nr_spaces,
	};
}
