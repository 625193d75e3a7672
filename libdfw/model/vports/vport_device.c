// SPDX-License-Identifier: GPL-2.0
/* Says which network devices a vport's spec means. */
#include "libdfw/model/vports/links.h"
#include "policy/followed.h"
#include "libdfw/model/vports/vport_parts.h"
#include "policy/identity_tags.h"

bool spec_is_rehearsed(const struct vport_spec *spec)
{
	return tags_get(spec->tags, spec->nr_tags, REHEARSAL_TAG) != NULL;
}

/* A copy's MAC is also that of its original, so it tells no device. */
bool spec_is_tap(const struct vport_spec *spec, const struct link_event *link)
{
	if (spec_is_rehearsed(spec))
		return false;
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

	if (!spec->dev[0] || spec->found)
		return false;
	return !changes || !spec->nr_macs || spec_is_rehearsed(spec);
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
