// SPDX-License-Identifier: GPL-2.0
/* Applies changes of other hosts' vports to this host's groups.
 *
 * dfwsyncd is the daemon that connects a host to the rest of its cluster. It reports these
 * changes. */
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "ops/rpc/link.h"
#include "ops/status/followers.h"
#include "libdfw/model/vports/claims.h"
#include "libdfw/store/vports.h"
#include "libdfw/model/state_file.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "loader/change/remote_vports.h"
#include "common/base/clock.h"
#include "common/base/uuid.h"
#include "loader/change/vport_editor.h"

/* The waiting period of a new remote vport. It gives a host with the operator role time to record
 * that the vport duplicates an older one's name or address (A7 in docs/dev/sync-design.md). */
#define FRESH_NS     3000000000ULL
#define UNCLAIMED_NS (30 * SECOND_NS) /* a VM that is nowhere for so long is a problem */

bool remote_vports_have_cluster(const struct instance *instance)
{
	char path[PATH_MAX];

	return access(state_dir_path(instance, CONTROL_CLUSTER_FILE, path), F_OK) == 0;
}

/* ---- From dfwsyncd --------------------------------------------------------------------------- */

/* Drops the vports that a complete list lacks. */
static void drop_unlisted(struct remote_vports *remote, const json_t *vports)
{
	_cleanup_dict_ struct string_set listed = {};
	json_t *entry;
	size_t i;

	json_array_foreach (vports, i, entry)
		string_set_add(&listed, json_text_or(entry, "uuid", ""));
	for (i = remote->nr; i > 0; i--) {
		const struct remote_vport *vport = remote->list[i - 1];
		char uuid[UUID_TEXT_LEN];

		if (!dict_has(&listed, uuid_format(vport->uuid, uuid)))
			remote_vports_drop(remote, vport->uuid);
	}
}

/* Applies a message of dfwsyncd to the list. */
static void take_remote_changes(struct remote_vports *remote, const struct vport_news *message)
{
	uint8_t uuid[16];

	remote_vports_put(remote, message->vports);
	if (message->whole)
		drop_unlisted(remote, message->vports);
	list_for_each (text, &message->gone)
		if (uuid_parse(*text, uuid) == 0)
			remote_vports_drop(remote, uuid);
	if (remote->unknown && message->whole) {
		log_notice("the vports of other hosts are known again");
		remote->unknown = false;
		remote_vports_track(remote, false);
		remote->all_unsaved = true;
	}
}

/* A hypervisor may have moved the VM before dfw has heard of that. So in a cluster, the VM of a
 * follower has stopped only once the follower says so (V16 in docs/dev/sync-design.md). */
static bool awaits_follower(const struct vports *vports, const struct vport *vport)
{
	const char *follower = spec_follower(vport->spec);
	char report[NAME_MAX], path[PATH_MAX];

	if (!follower || !vport->device_lost_ns || vport->stop_is_confirmed ||
	    spec_is_host(vport->spec) || !remote_vports_have_cluster(vports->instance))
		return false;
	/* A hook makes such vports, too, on a host where the follower was never started. */
	snprintf(report, sizeof(report), FOLLOWERS_FOLDER "/%.64s.json", follower);
	return access(state_dir_path(vports->instance, report, path), F_OK) == 0;
}

struct string_map remote_vports_unclaimed(const struct vports *vports, struct arena *arena)
{
	struct string_map unclaimed = {};

	for (size_t i = 0; i < vports->nr; i++) {
		const struct vport *vport = vports->list[i];
		const char *why = NULL;

		if (!vport->device_lost_ns || vport->spec->vm_stopped || vport->spec->arriving ||
		    monotonic_ns() < vport->device_lost_ns + UNCLAIMED_NS)
			continue;
		if (vport->spec->leaving)
			why = "the destination of its migration has not claimed it";
		else if (awaits_follower(vports, vport))
			why = "its follower has not seen it stop, and no other host has claimed "
			      "it; "
			      "if it runs on no host of the cluster, start it or run `dfwctl vport "
			      "del`";
		if (why)
			*list_push(arena, &unclaimed) =
				(struct string_entry){vport->spec->name, why};
	}
	return unclaimed;
}

/* Records that the vport's VM has stopped, unless the vport has got a device meanwhile, or the VM
 * may have migrated. */
static void mark_vm_stopped(struct vports *vports, struct vport *vport)
{
	if (!vport || vport_has_device(vport) || vport->config.flags & DFW_VPORT_HELD ||
	    vport->spec->vm_stopped)
		return;
	if (vport->spec->leaving || awaits_follower(vports, vport))
		return;
	/* A vport that protects the host does not count as stopped just after losing its addresses.
	 * Reloading the network configuration may remove its bridge or bond for a moment. */
	if (vport->spec->host.nr_absent)
		return;
	vport->spec->vm_stopped = true;
	vports_touch(vports, vport, true);
}

static struct string_list list_left_out(const struct remote_vports *remote, struct arena *arena,
					const json_t *vports)
{
	struct string_list left_out = {};
	const json_t *entry;
	uint8_t uuid[16];
	size_t i;

	json_array_foreach (vports, i, entry) {
		const char *text = json_text(entry, "uuid");

		if (uuid_parse(text, uuid) == 0 && !remote_vports_find(remote, uuid))
			*list_push(arena, &left_out) = text;
	}
	return left_out;
}

void remote_vports_set(struct vport_editor *editor, struct arena *arena,
		       const struct remote_news *news, struct remote_outcome *outcome)
{
	struct realised *realised = editor->realised;

	realised->remote.fresh_ns = monotonic_ns() + FRESH_NS;
	take_remote_changes(&realised->remote, &news->changes);
	list_for_each (uuid, &news->vm_stopped)
		mark_vm_stopped(editor->vports, vports_find_uuid_text(editor->vports, *uuid));
	vports_realise_pending(realised);
	outcome->hosts = arena_take_json(arena, claims_duplicates(&realised->remote));
	outcome->invalid = list_left_out(&realised->remote, arena, news->changes.vports);
}

/* ---- This host's own claims ------------------------------------------------------------------ */

void remote_vports_note_devices(struct vports *vports)
{
	slot_set_foreach (&vports->news.unsent, slot) {
		struct vport *vport = vports->slots[slot];
		struct vport_spec *spec = vport->spec;
		const bool attached = vport_has_device(vport);

		if (spec->attached && !attached) {
			vport->device_lost_ns = monotonic_ns();
			vport->vm_stopped_ns = vport->device_lost_ns + VPORT_LINGER_MS * 1000000ULL;
		}
		if (attached) {
			vport->device_lost_ns = 0;
			vport->stop_is_confirmed = false;
		}
		if (spec->attached != attached || (attached && spec->vm_stopped))
			vports_touch(vports, vport, attached && spec->vm_stopped);
		spec->attached = attached;
		spec->vm_stopped &= !attached;
	}
}

/* Ends the waiting period (FRESH_NS) of new remote vports when due. Returns whether any has
 * ended. */
static bool resolve_fresh(struct remote_vports *remote)
{
	const uint64_t now = monotonic_ns();
	bool any = false;

	for (size_t i = 0; remote->fresh_ns && i < remote->nr; i++)
		if (remote->list[i]->fresh_ns && remote->list[i]->fresh_ns <= now) {
			remote->list[i]->fresh_ns = 0;
			remote_vport_note(remote, remote->list[i]);
			any = true;
		}
	if (remote->fresh_ns <= now)
		remote->fresh_ns = 0;
	return any;
}

/* Finds the vports whose VM has stopped. In a cluster a running dfwsyncd reports them instead,
 * since only it can tell a stop from a migration. */
static void find_vm_stopped(const struct vport_editor *editor)
{
	const uint64_t now = monotonic_ns();

	for (size_t i = 0; i < editor->vports->nr; i++) {
		struct vport *vport = editor->vports->list[i];

		if (editor->cluster_member || vport_has_device(vport) || vport->attach_failed ||
		    vport->config.flags & DFW_VPORT_HELD ||
		    (!vport->vm_stopped_ns && !vport->made_ns))
			vport->vm_stopped_ns = now + VPORT_LINGER_MS * 1000000ULL;
		else if (now >=
			 (vport->vm_stopped_ns ?: vport->made_ns + VPORT_AWAIT_MS * 1000000ULL))
			mark_vm_stopped(editor->vports, vport);
	}
}

void remote_vports_tick(struct vport_editor *editor)
{
	find_vm_stopped(editor);
	if (resolve_fresh(&editor->realised->remote))
		vports_realise_pending(editor->realised);
}

/* ---- The start ------------------------------------------------------------------------------- */

int remote_vports_open(struct realised *realised)
{
	struct remote_vports *remote = &realised->remote;
	const int r = store_get_remote_vports(realised->instance->db, remote);

	if (r < 0 || !remote->unknown)
		return r;
	/* Outside a cluster, no dfwsyncd would send the list. */
	if (!remote_vports_have_cluster(realised->instance)) {
		remote->unknown = false;
		remote->all_unsaved = true;
		return 0;
	}
	log_error("a vport of another host is damaged in " STATE_DB_FILE
		  "; until dfwsyncd has sent "
		  "the list again, every address gets the denials of every group");
	return 0;
}

/* ---- A vport moves to another host ----------------------------------------------------------- */

int remote_vports_give(struct vport_editor *editor, struct vport *vport, const char *host,
		       struct policy_errors *errors)
{
	struct remote_vports *remote = &editor->realised->remote;

	if (!remote_vports_find(remote, vport->spec->uuid)) {
		_cleanup_json_ json_t *list = json_pack("[o]", spec_to_json(vport->spec));

		/* dfwsyncd knows nothing of this entry, so it must not count in the list's hash. */
		if (json_object_update_new(json_array_get(list, 0),
					   json_pack("{s:s, s:i}", "host", host, "stamp", 0)) < 0)
			out_of_memory();
		remote_vports_put(remote, list);
	}
	return vport_del(editor, vport, errors);
}

int remote_vports_end(struct vport_editor *editor, struct vport *vport,
		      struct policy_errors *errors)
{
	struct remote_vports *remote = &editor->realised->remote;
	const struct remote_vport *entry = remote_vports_find(remote, vport->spec->uuid);
	/* An epoch names its host. A vport that is held for a migration still has the source's. */
	const bool is_own = entry && entry->epoch == vport->spec->epoch &&
			    !(vport->config.flags & DFW_VPORT_HELD);

	if (is_own)
		remote_vports_drop(remote, vport->spec->uuid);
	return vport_del(editor, vport, errors);
}
