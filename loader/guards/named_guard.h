/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_NAMED_GUARD_H
#define DFW_LOADER_NAMED_GUARD_H

#include "common/base/dict.h"
#include "loader/state/guest_devices.h"

/* The guard that needs no command. It covers the devices of guest_devices.h by their names, on
 * every Linux bridge and on a routed host. A follower that has guards covers its own vports.
 *
 * nftables knows neither a device's MAC nor a pattern. So the guard also covers each tap and veth
 * whose name begins like libvirt's, or like a [vports] pattern. Such a device that needs no vport
 * is blocked until dfwd has seen it. */

/* The kinds of devices that a prefix covers, as nft's match on the kind of a device takes them. */
#define NAMED_GUARD_KINDS "{ \"tun\", \"veth\" }"

struct named_guard {
	struct string_set names;
	struct string_set prefixes;
};

/* Adds the names of `devices`, and the last names of the taps that `vports` have found by their
 * MACs. With `skips_followed`, it leaves out those of followers. */
void named_guard_fill(struct named_guard *guard, const struct guest_devices *devices,
		      const struct vports *vports, bool skips_followed);
void named_guard_free(struct named_guard *guard);

bool named_guard_is_empty(const struct named_guard *guard);
bool named_guards_equal(const struct named_guard *a, const struct named_guard *b);
/* Whether the guard's rules match the device, provided that its frames pass nftables. */
bool named_guard_covers(const struct named_guard *guard, const struct link_event *link);

#endif
