// SPDX-License-Identifier: GPL-2.0
/* Updates and confirms the vports that filter the host's own traffic. */
#include <errno.h>
#include <linux/rtnetlink.h>
#include <string.h>

#include "libdfw/model/vports/links.h"
#include "common/base/clock.h"
#include "common/base/hash.h"
#include "loader/host/host_spec.h"
#include "loader/state/vports.h"
#include "common/base/log.h"
#include "common/system/netlink.h"
#include "loader/host/own_host.h"
#include "loader/change/vport_editor.h"

int own_host_confirm(const struct vport *vport, struct vport_spec *spec)
{
	if (spec->host.confirmed)
		return 0;
	if (!vport_has_device(vport) || dfw_vport_monitors(&vport->config, monotonic_ns()))
		return fail(
			-EINVAL,
			"vport %s does not enforce now, so nothing has been tried; with a policy "
			"and its device, `vport set %s --mode enforce` begins a commit-confirm",
			spec->name, spec->name);
	spec->host.confirmed = true;
	spec->host.confirm_until_s = 0;
	return 0;
}

/* ---- Each second ----------------------------------------------------------------------------- */

/* Whether the host's vport needs an update for another reason than changed IP addresses. */
static bool host_has_changed(const struct vport_editor *editor, const struct vport_spec *spec)
{
	struct link_event link = {};

	links_find(spec->dev, &link);
	return memcmp(link.mac, spec->host.mac, sizeof(link.mac)) != 0 ||
	       strcmp(spec_host_tag(spec) ?: "", host_tag_now(editor)) != 0;
}

static int update_host(struct vport_editor *editor, struct vport *vport, bool confirm_expired)
{
	_cleanup_spec_ struct vport_spec *spec = spec_copy(vport->spec);
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	int r = spec_is_host(spec) ? follow_host(editor, spec) : 0;

	if (r < 0)
		return r;
	if (!confirm_expired && spec_equal(spec, vport->spec) &&
	    memcmp(spec->host.mac, vport->spec->host.mac, sizeof(spec->host.mac)) == 0) {
		/* Only the expiry times of addresses that the device has lost may have changed. */
		vport->spec->host = spec->host;
		return 0;
	}
	if (confirm_expired)
		spec->host.confirm_until_s = 0;
	spec->host.asked = !spec_is_host(spec); /* or a VM's vport would keep its deadline */
	r = vport_set(editor, vport, &spec, &errors);
	if (r == 0 && confirm_expired && vport->config.flags & DFW_VPORT_MONITOR)
		log_warning("vport %s was not confirmed in time: it is in monitor mode, and drops "
			    "nothing",
			    vport->spec->name);
	return r;
}

/* Returns a number that changes when a host's vport gets or leaves a device. That moves addresses
 * from or to the vport on all devices. */
static uint64_t hash_of_devices(const struct vports *vports)
{
	uint64_t hash = 0;

	for (size_t i = 0; i < vports->nr; i++)
		if (spec_is_host(vports->list[i]->spec))
			hash = hash_bytes(hash, &vports->list[i]->ifindex, sizeof(uint32_t));
	return hash;
}

void own_host_tick(struct own_host *host, struct vport_editor *editor)
{
	const uint64_t devices = hash_of_devices(editor->vports);
	bool failed = false;

	if (devices != host->devices)
		host->stale = true;
	host->devices = devices;
	if (host->addresses && netlink_read(host->addresses, netlink_mark_stale, &host->stale) < 0)
		host->stale = true;
	for (size_t i = 0; i < editor->vports->nr; i++) {
		struct vport *vport = editor->vports->list[i];
		const uint32_t until_s = vport->spec->host.confirm_until_s;
		const bool confirm_expired = until_s && confirm_clock_s() >= until_s;

		if (!spec_is_host(vport->spec)) {
			if (confirm_expired)
				update_host(editor, vport, true);
			continue;
		}
		if (!host->addresses) {
			netlink_watch(NETLINK_ROUTE, RTMGRP_IPV4_IFADDR | RTMGRP_IPV6_IFADDR,
				      &host->addresses);
			host->stale = true;
		}
		if (confirm_expired || host->stale || vport->spec->host.nr_absent ||
		    host_has_changed(editor, vport->spec))
			failed |= update_host(editor, vport, confirm_expired) < 0;
	}
	host->stale = failed;
}

void own_host_close(struct own_host *host)
{
	netlink_close(&host->addresses);
}
