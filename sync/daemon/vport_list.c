// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "api/model/remote_list.h"
#include "json.h"
#include "log.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/vport_text.h"
#include "uuid.h"

static int compare_ids(const void *a, const void *b)
{
	return memcmp(&((const struct local_vport *)a)->id, &((const struct local_vport *)b)->id,
		      sizeof(struct uuid));
}

const struct local_vport *vports_find_in(const struct local_vports *vports, struct uuid id)
{
	const struct local_vport key = {.id = id};

	return vports->nr ? bsearch(&key, vports->list, vports->nr, sizeof(key), compare_ids)
			  : NULL;
}

const struct local_vport *find_local_vport(const struct syncd *d, struct uuid id)
{
	return vports_find_in(&d->vports, id);
}

const struct local_vport *vports_find_name(const struct syncd *d, const char *name)
{
	for (size_t i = 0; i < d->vports.nr; i++)
		if (strcmp(d->vports.list[i].name, name) == 0)
			return &d->vports.list[i];
	return NULL;
}

bool vports_known(const struct syncd *d)
{
	return d->vports.known;
}

void vports_free(struct local_vports *vports)
{
	for (size_t i = 0; i < vports->nr; i++)
		json_decref(vports->list[i].json);
	free(vports->list);
	*vports = (struct local_vports){};
}

static int read_listed_vport(json_t *json, struct local_vport *vport)
{
	const char *name = json_text(json, "name");
	int r;

	if (!name || strlen(name) >= sizeof(vport->name) ||
	    uuid_parse(json_text(json, "uuid"), vport->id.bytes) < 0)
		return -EBADMSG;
	strcpy(vport->name, name);
	vport->seen = json_is_true(json_object_get(json, "seen"));
	r = vport_from_json(json, vport->value, &vport->nr);
	if (r == -EMSGSIZE) {
		log_error("vport %s: addresses and tags are too large to send to other "
			  "hosts: its name, tags and addresses are known on this host only",
			  name);
		vport->nr = 0;
		r = 0;
	}
	if (r == 0)
		vport->json = json_incref(json);
	return r;
}

int vports_read(json_t *json, struct local_vports *vports)
{
	json_t *entry;
	size_t i;

	*vports = (struct local_vports){.known = true};
	vports->list = calloc(json_array_size(json) + 1, sizeof(*vports->list));
	if (!vports->list)
		return -ENOMEM;
	json_array_foreach (json, i, entry) {
		int r = read_listed_vport(entry, &vports->list[vports->nr]);

		if (r < 0) {
			vports_free(vports);
			return r;
		}
		vports->nr++;
	}
	qsort(vports->list, vports->nr, sizeof(*vports->list), compare_ids);
	return 0;
}

/* ---- Vports without a device ----------------------------------------------------------------- */

void vports_await_devices(struct syncd *d, const struct local_vports *previous)
{
	for (size_t i = 0; i < d->vports.nr; i++) {
		struct local_vport *vport = &d->vports.list[i];
		const struct local_vport *old = vports_find_in(previous, vport->id);
		/* The VM has run here, or has come from another host, or nothing is known. */
		const bool ran = (old && !old->vacant_ms) || !previous->known ||
				 json_number(vport->json, "epoch") >> EPOCH_HOST_BITS > 1;

		if (json_is_true(json_object_get(vport->json, "attached")) ||
		    json_text(vport->json, "open") ||
		    json_is_true(json_object_get(vport->json, "vacant")))
			continue;
		if (old && old->vacant_ms && !json_is_true(json_object_get(old->json, "held")))
			vport->vacant_ms = old->vacant_ms;
		else
			vport->vacant_ms =
				d->loop.now_ms + (ran ? VPORT_LINGER_MS : VPORT_AWAIT_MS);
	}
}

int64_t vports_vacant(struct syncd *d, json_t *uuids)
{
	int64_t next = INT64_MAX;

	for (size_t i = 0; i < d->vports.nr; i++) {
		struct local_vport *vport = &d->vports.list[i];
		struct sync_move move;

		if (!vport->vacant_ms)
			continue;
		if (sync_move_status(d->cluster.sync, vport->id, &move) == 0 &&
		    move.phase != PHASE_NONE)
			vport->vacant_ms = d->loop.now_ms + VPORT_LINGER_MS;
		/* dfwd refuses while the vport is held, so ask again until it agrees. */
		if (vport->vacant_ms <= d->loop.now_ms) {
			json_array_append(uuids, json_object_get(vport->json, "uuid"));
			vport->vacant_ms = d->loop.now_ms + VPORT_LINGER_MS;
		}
		next = earlier(next, vport->vacant_ms);
	}
	return next;
}
