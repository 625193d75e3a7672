// SPDX-License-Identifier: GPL-2.0
/* Makes and copies a vport's spec, and says what it means for its device and its profile. */
#include <sys/random.h>

#include "libdfw/model/errors.h"
#include "libdfw/model/vports/links.h"
#include "policy/followed.h"
#include "libdfw/model/valid_names.h"
#include "libdfw/model/vports/vport_parts.h"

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

bool spec_is_tap(const struct vport_spec *spec, const struct link_event *link)
{
	for (size_t i = 0; i < spec->nr_macs; i++)
		if (link_has_guest(link, spec->macs[i].bytes))
			return true;
	return false;
}

bool spec_takes_mac(const struct vport_spec *spec, const uint8_t mac[6])
{
	for (size_t i = 0; i < spec->nr_macs; i++)
		if (memcmp(spec->macs[i].bytes, mac, sizeof(spec->macs[i].bytes)) == 0)
			return true;
	return !spec->nr_macs;
}

/* Whether a tag binds the vport to another ifindex than this device's. The name alone is not
 * enough, since a container engine reuses a deleted device's name for the next container. */
static bool is_bound_to_other_device(const struct vport_spec *spec, const struct link_event *link)
{
	const char *ifindex = tags_get(spec->tags, spec->nr_tags, FOLLOW_IFINDEX_TAG);

	return ifindex && strtoul(ifindex, NULL, 10) != link->ifindex;
}

bool spec_is_named(const struct vport_spec *spec, const struct link_event *link)
{
	if (spec->found || strcmp(spec->dev, link->name) != 0 || spec_has_all_devices(spec) ||
	    is_bound_to_other_device(spec, link))
		return false;
	/* libvirt reuses names such as "vnet0" for other guests, so such a name does not count if
	 * the device's MAC can identify the guest instead. */
	return spec_names_device(spec) || !link_shows_guest(link);
}

/* Whether the device's name is the prefix and a number. */
static bool is_numbered(const char *device, const char *prefix)
{
	const size_t length = strlen(prefix);

	return strncmp(device, prefix, length) == 0 && device[length] &&
	       !device[length + strspn(device + length, "0123456789")];
}

bool spec_names_device(const struct vport_spec *spec)
{
	const bool changes = is_numbered(spec->dev, "vnet") || is_numbered(spec->dev, "macvtap");

	return spec->dev[0] && !spec->found && !(changes && spec->nr_macs);
}

bool spec_has_all_devices(const struct vport_spec *spec)
{
	return spec_is_host(spec) && streq(spec->dev, ALL_DEVICES);
}

const char *spec_unfit_device(const struct vport_spec *spec, const struct link_event *link)
{
	if (spec_is_host(spec) && link->ifindex != LOOPBACK_INDEX)
		return NULL;
	return link->unfit;
}

int spec_set_profile(struct vport_spec *spec, const char *profile)
{
	_cleanup_json_ json_t *json = json_string(profile);

	return read_spec_profile(json, spec->profile);
}

bool spec_monitors(const struct vport_spec *spec, const struct dfw_profile *profile)
{
	if (spec->mode[0])
		return streq(spec->mode, MODE_MONITOR);
	return profile->flags & DFW_PROFILE_MONITOR;
}

void spec_take_profile(const struct vport_spec *spec, const struct dfw_profile *profile,
		       struct dfw_vport_config *config)
{
	const bool monitors = spec_monitors(spec, profile);

	config->profile = *profile;
	config->confirm_until_s = spec->host.confirm_until_s;
	config->flags &= ~(uint32_t)DFW_VPORT_MONITOR;
	if (monitors && !spec_is_quarantined(spec))
		config->flags |= DFW_VPORT_MONITOR;
	/* ARP and ND pass a quarantine, so they must not draw other machines' traffic into it. */
	if (spec_is_quarantined(spec))
		config->profile.flags |= DFW_PROFILE_GUARD_ADDRESS;
	if (!spec_is_host(spec))
		return;
	/* Relax anti-spoofing and address learning for a vport that protects the host itself: the
	 * host may be a router or a DHCP server, and the kernel knows its addresses. */
	config->profile.flags &=
		~(uint32_t)(DFW_PROFILE_GUARD_MAC | DFW_PROFILE_GUARD_ADDRESS |
			    DFW_PROFILE_GUARD_DHCP | DFW_PROFILE_GUARD_RA | DFW_PROFILE_LEARN);
	config->profile.flags |= DFW_PROFILE_ALLOW_ARP_ND;
	config->flags |= DFW_VPORT_HOST | DFW_VPORT_REVERSED;
	if (!spec->host.confirmed)
		config->flags |= DFW_VPORT_MONITOR;
	config->confirm_until_s = monitors ? 0 : spec->host.confirm_until_s;
	memcpy(config->macs[0].bytes, spec->host.mac, sizeof(spec->host.mac));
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
		.ambiguous = spec->vm_stopped || spec->no_carrier,
		.networks = spec->networks,
		.nr_networks = spec->nr_networks,
		.spaces = spec->spaces,
		.nr_spaces = spec->nr_spaces,
	};
}
