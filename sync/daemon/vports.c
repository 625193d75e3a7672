// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <string.h>

#include "json.h"
#include "log.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/vport_text.h"
#include "uuid.h"

/* A vport that was released to another host stays until its fence and flows expire. */
static void drop_vport(struct syncd *d, struct uuid id)
{
	enum vport_role role = sync_vport_role(d->cluster.sync, id, NULL);

	if (role != VPORT_NONE && role != VPORT_RELEASED && role != VPORT_REPLICA)
		sync_vport_remove(d->cluster.sync, id);
}

static bool same(const struct local_vport *a, const struct local_vport *b)
{
	return a->seen == b->seen && a->nr == b->nr && memcmp(a->value, b->value, a->nr) == 0;
}

static void tell_differences(struct syncd *d, const struct local_vports *previous)
{
	for (size_t i = 0; i < previous->nr; i++)
		if (!find_local_vport(d, previous->list[i].id))
			drop_vport(d, previous->list[i].id);
	for (size_t i = 0; i < d->vports.nr; i++) {
		const struct local_vport *old = vports_find_in(previous, d->vports.list[i].id);

		if (!old || !same(old, &d->vports.list[i]))
			datapath_add(d, &d->vports.list[i]);
	}
}

/* Removes the ledger record of a vport that was deleted while dfwsyncd was down. */
static void drop_missing(void *data, const struct ledger *record)
{
	struct syncd *d = data;

	bool owned = record->role == VPORT_ACTIVE || record->role == VPORT_OFFERING;

	if (owned && !find_local_vport(d, record->vport))
		sync_vport_remove(d->cluster.sync, record->vport);
}

void vports_start(struct syncd *d)
{
	for (size_t i = 0; i < d->vports.nr; i++)
		datapath_add(d, &d->vports.list[i]);
	ledger_each(&d->disk.ledger, drop_missing, d);
}

void vports_on_notice(struct syncd *d, const struct link_packet *packet)
{
	_cleanup_json_ json_t *json = NULL;
	struct local_vports previous = d->vports, next;
	int r = link_packet_text(packet, &json);

	if (r == 0)
		r = vports_read(json, &next);
	if (r < 0) {
		log_errno(r, "cannot read dfwd's list of vports");
		return;
	}
	d->vports = next;
	vports_await_devices(d, &previous);
	if (d->cluster.sync) {
		datapath_on_vports(d);
		tell_differences(d, &previous);
		remote_changed(d);
	}
	vports_free(&previous);
}
