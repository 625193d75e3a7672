// SPDX-License-Identifier: GPL-2.0
/* dfwsyncd's sorted list of this host's vports. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "libdfw/model/vports/remote_list.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/sorted.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/vports/vport_text.h"
#include "common/base/uuid.h"

/* Returns the vport's index in the list, or the index at which to insert it. */
static size_t index_of_local(const struct local_vports *vports, struct uuid id, bool *found)
{
	const size_t at =
		LOWER_BOUND(i, 0, vports->nr, memcmp(&vports->list[i]->id, &id, sizeof(id)) < 0);

	*found = at < vports->nr && memcmp(&vports->list[at]->id, &id, sizeof(id)) == 0;
	return at;
}

const struct local_vport *find_local_vport(const struct syncd *d, struct uuid id)
{
	bool found;
	const size_t at = index_of_local(&d->vports, id, &found);

	if (!found)
		return NULL;
	return d->vports.list[at];
}

struct local_vport *vports_get(struct local_vports *vports, struct uuid id)
{
	struct local_vport *vport;
	bool found;
	const size_t at = index_of_local(vports, id, &found);

	if (found)
		return vports->list[at];
	if (ARRAY_GROW(&vports->list, vports->nr, &vports->capacity, 16) < 0)
		out_of_memory();
	vport = must_have(calloc(1, sizeof(*vport)));
	vport->id = id;
	memmove(vports->list + at + 1, vports->list + at,
		(vports->nr++ - at) * sizeof(*vports->list));
	vports->list[at] = vport;
	return vport;
}

void vports_remove(struct local_vports *vports, struct uuid id)
{
	bool found;
	const size_t at = index_of_local(vports, id, &found);

	if (!found)
		return;
	vports->hash -= (uint32_t)json_number(vports->list[at]->json, "stamp");
	json_decref(vports->list[at]->json);
	free(vports->list[at]);
	memmove(vports->list + at, vports->list + at + 1,
		(--vports->nr - at) * sizeof(*vports->list));
}

const struct local_vport *vports_find_name(const struct syncd *d, const char *name)
{
	for (size_t i = 0; i < d->vports.nr; i++)
		if (strcmp(d->vports.list[i]->name, name) == 0)
			return d->vports.list[i];
	return NULL;
}

bool vports_known(const struct syncd *d)
{
	return d->vports.known;
}

void vports_free(struct local_vports *vports)
{
	while (vports->nr)
		vports_remove(vports, vports->list[vports->nr - 1]->id);
	free(vports->list);
	*vports = (struct local_vports){};
}

/* Like vport_from_json(), but leaves out the last learned addresses until the rest fits. */
static int put_fewer_learned(const json_t *json, struct local_vport *vport)
{
	_cleanup_json_ json_t *less = json_deep_copy(json);
	json_t *learned = json_object_get(less, "learned");
	int r = less ? -EMSGSIZE : -ENOMEM;

	for (size_t nr = json_array_size(learned); nr && r == -EMSGSIZE;) {
		json_array_remove(learned, --nr);
		r = vport_from_json(less, vport->value, &vport->nr);
	}
	return r;
}

int local_vport_read(json_t *json, struct local_vport *vport)
{
	const char *name = json_text(json, "name");
	int r;

	*vport = (struct local_vport){};
	if (!name || strlen(name) >= sizeof(vport->name) ||
	    uuid_parse(json_text(json, "uuid"), vport->id.bytes) < 0)
		return -EBADMSG;
	strcpy(vport->name, name);
	vport->seen = json_is_true(json_object_get(json, "seen"));
	r = vport_from_json(json, vport->value, &vport->nr);
	vport->oversized = r == -EMSGSIZE;
	if (vport->oversized && (r = put_fewer_learned(json, vport)) == 0)
		log_error("vport %s: addresses and tags are too large to send to other hosts: "
			  "some learned addresses are known on this host only",
			  name);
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

/* ---- Vports without a device ----------------------------------------------------------------- */

void vport_await_device(struct syncd *d, struct local_vport *vport, const struct local_vport *old)
{
	/* Assume that the VM has run if it was running here, has come from another host, or has an
	 * unknown past. */
	const bool ran = (old && !old->vm_stopped_ms) || !d->vports.known ||
			 json_number(vport->json, "epoch") >> EPOCH_HOST_BITS > 1;

	if (json_is_true(json_object_get(vport->json, "attached")) ||
	    json_text(vport->json, "open") ||
	    json_is_true(json_object_get(vport->json, "vm_stopped")))
		return;
	if (old && old->vm_stopped_ms && !json_is_true(json_object_get(old->json, "held")))
		vport->vm_stopped_ms = old->vm_stopped_ms;
	else
		vport->vm_stopped_ms = d->loop.now_ms + (ran ? VPORT_LINGER_MS : VPORT_AWAIT_MS);
	d->remote.vm_stopped_ms = sooner_of(d->remote.vm_stopped_ms, vport->vm_stopped_ms);
}

int64_t vports_vm_stopped(struct syncd *d, struct arena *arena, struct string_list *uuids)
{
	int64_t next = INT64_MAX;

	for (size_t i = 0; i < d->vports.nr; i++) {
		struct local_vport *vport = d->vports.list[i];
		struct sync_move move;

		if (!vport->vm_stopped_ms)
			continue;
		if (sync_move_status(d->cluster.sync, vport->id, &move) == 0 &&
		    move.phase != PHASE_NONE)
			vport->vm_stopped_ms = d->loop.now_ms + VPORT_LINGER_MS;
		/* dfwd refuses to mark a vport as stopped while a migration blocks it, so repeat
		 * the request until it succeeds. */
		if (vport->vm_stopped_ms <= d->loop.now_ms) {
			*list_push(arena, uuids) = json_text(vport->json, "uuid");
			vport->vm_stopped_ms = d->loop.now_ms + VPORT_LINGER_MS;
		}
		next = sooner_of(next, vport->vm_stopped_ms);
	}
	return next;
}
