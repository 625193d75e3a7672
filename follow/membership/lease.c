// SPDX-License-Identifier: GPL-2.0
/* Elects the active pod of the CA by a Lease. As in client-go, the Lease expires when this process
 * has seen no change for its duration, so the nodes' clocks need not agree. */
#include "common/base/clock.h"
#include "follow/membership/membership.h"

int lease_update(struct membership *m, struct lease *lease, bool is_wanted)
{
	const char *path = kube_cluster_object(m, "apis/coordination.k8s.io/v1", "leases");
	const char *self = follow_setting(m->follow, "pod", m->node), *holder, *version;
	const time_t now = time(NULL);
	char renewed[32];
	json_t *object;
	bool is_free;
	int r = kube_get(m, path, &object);

	if (r < 0)
		return r;
	holder = TEXT_AT(object, "spec", "holderIdentity");
	version = TEXT_AT(object, "metadata", "resourceVersion");
	if (!streq(version, lease->version))
		lease->changed_ns = monotonic_ns();
	snprintf(lease->version, sizeof(lease->version), "%s", version);
	lease->is_held = streq(holder, self);
	is_free = !*holder || monotonic_ns() >= lease->changed_ns + LEASE_S * SECOND_NS;
	if (!lease->is_held && !(is_free && is_wanted))
		return 0;
	strftime(renewed, sizeof(renewed), "%FT%T.000000Z", gmtime_r(&now, &(struct tm){}));
	json_object_set_new(object, "spec",
			    json_pack("{s:s, s:i, s:s}", "holderIdentity", is_wanted ? self : "",
				      "leaseDurationSeconds", LEASE_S, "renewTime", renewed));
	/* A new holder begins in its next turn, after it has dropped any old copy of the CA. */
	if (!is_wanted)
		lease->is_held = false;
	return kube_update(m, path, &object);
}
