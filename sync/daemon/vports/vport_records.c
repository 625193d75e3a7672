// SPDX-License-Identifier: GPL-2.0
/* Keeps decisions about vports, such as removals and grants, in the cluster log. */
#include <errno.h>
#include <string.h>

#include "ops/vports/vport_records.h"
#include "libdfw/model/policy/bundle.h"
#include "libdfw/model/vports/claims.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "sync/daemon/control.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/vports/instances.h"
#include "sync/daemon/vports/vport_text.h"

/* ---- Commands -------------------------------------------------------------------------------- */

/* Finds the named vport, and checks that this is an operator host. Returns 0 or fail(). */
static int find_decided(struct syncd *d, const char *name, struct sync_vport *vport)
{
	if (!remote_find(d, name, vport))
		return fail(-EINVAL, "there is no vport \"%s\" in the cluster", name);
	if (!signatures_operator(d, d->cluster.host))
		return fail(-EPERM, "vport %s: only an operator host may decide that", name);
	return 0;
}

/* Removes a lost host's vport from the cluster. Returns 0 or fail(). */
static int record_removal(struct syncd *d, const struct sync_vport *vport, const char *name)
{
	char uuid[UUID_TEXT_LEN], host[WIRE_TEXT_LEN];

	cluster_host_name(d, vport->host, host);
	return cluster_log_append(d, RECORD_REMOVAL, uuid_format(vport->vport.bytes, uuid), NULL,
				  json_pack("{s:s, s:s, s:I}", "name", name, "host", host, "epoch",
					    (json_int_t)vport->epoch));
}

static int remove_lost_vport(struct syncd *d, struct control_call *call, struct arena *arena,
			     const struct vport_target *arguments)
{
	char host[WIRE_TEXT_LEN];
	const char *name = arguments->name;
	const struct vport_deletion result = {.deleted = name, .lost_host = host};
	struct sync_vport vport;
	int r = find_decided(d, arguments->name, &vport);

	(void)arena;
	if (r < 0)
		return r;
	cluster_host_name(d, vport.host, host);
	if (!remote_host_lost(d, vport.host))
		return fail(-EBUSY, "vport %s: host %s is not known to be lost; try again", name,
			    host);
	if (arguments->if_match)
		return fail(-EBUSY,
			    "vport %s: host %s is lost, and only that host could check an ETag",
			    name, host);
	if (!arguments->dry_run)
		r = record_removal(d, &vport, name);
	if (r == 0 && !arguments->dry_run)
		r = cluster_log_check_saved(d);
	if (r == 0)
		control_result(vport_remove, call, &result);
	return r;
}
SYNCD_SERVES(vport_remove, remove_lost_vport);

/* Records that the VM has stopped on `host`, so that its grant is valid only there. Host 0 lifts
 * the restriction. Returns 0 or fail(). */
static int record_stop(struct syncd *d, struct uuid id, uint32_t host)
{
	char uuid[UUID_TEXT_LEN];
	json_t *stop = NULL;

	if (vport_stopped_on(d, id) == host)
		return 0;
	if (host)
		stop = must_have(json_pack("{s:I}", "owner", (json_int_t)host));
	return cluster_log_append(d, RECORD_STOP, uuid_format(id.bytes, uuid), NULL, stop);
}

static bool is_vm_stopped(const json_t *vport)
{
	return json_is_true(json_object_get(vport, "vm_stopped"));
}

/* Grants the vport the reserved names, tags and addresses in its JSON form `vport`, by an entry in
 * the cluster log. A NULL `vport` revokes the grant. Writes nothing if the grant is unchanged. */
static int record_grant(struct syncd *d, struct uuid id, const json_t *vport)
{
	_cleanup_json_ json_t *grant = vport ? vport_grant(vport) : NULL;
	const json_t *old = vport_granted(d, id);
	char uuid[UUID_TEXT_LEN];

	if (vport && !grant)
		return fail_errno(-ENOMEM, "cannot record a grant");
	if (grant ? json_equal(grant, old) : !old)
		return 0;
	return cluster_log_append(d, RECORD_GRANT, uuid_format(id.bytes, uuid), NULL,
				  json_incref(grant));
}

static int grant_named_vport(struct syncd *d, struct control_call *call, struct arena *arena,
			     const struct vport_name_arguments *arguments)
{
	_cleanup_json_ json_t *json = NULL;
	struct sync_vport vport;
	int r = find_decided(d, arguments->name, &vport);

	(void)arena;
	if (r < 0)
		return r;
	r = vport_to_json(vport.vport, vport.epoch, vport.description, &json);
	if (r < 0)
		r = fail_errno(r, "cannot read the vport's entry");
	else
		r = record_grant(d, vport.vport, json);
	if (r == 0)
		r = record_stop(d, vport.vport, is_vm_stopped(json) ? vport.host : 0);
	if (r == 0)
		control_done(call, json_incref(vport_granted(d, vport.vport)));
	return r;
}
SYNCD_SERVES(vport_grant, grant_named_vport);

/* ---- Stopped VMs (invariant A9 in docs/dev/sync-design.md)
 * ------------------------------------------------------------------------ */

/* Whether this host records that a granted VM has stopped. The host that issued the grant does so;
 * while it cannot, all operator hosts do. */
static bool records_stops(struct syncd *d, uint32_t author)
{
	struct member_record member;

	return author == d->cluster.host || !signatures_operator(d, author) ||
	       sync_member(d->cluster.sync, author, &member) < 0 || member.state >= MEMBER_DEAD;
}

/* Restricts the grant of a stopped VM to the host on which it stopped, and lifts the restriction
 * when the VM runs again. While it is restricted, only that host and operator hosts are believed
 * about the VM. A host's death does not count as a stop, since a partition looks the same. */
static void follow_stop(struct syncd *d, struct uuid id)
{
	const uint32_t bound = vport_stopped_on(d, id);
	_cleanup_json_ json_t *json = NULL;
	struct sync_vport vport;
	char uuid[UUID_TEXT_LEN];
	const struct log_entry *grant =
		dict_get(cluster_log_records(d, RECORD_GRANT), uuid_format(id.bytes, uuid));

	if (!grant || !records_stops(d, grant->host))
		return;
	if (!vport_granted(d, id)) {
		record_stop(d, id, 0);
		return;
	}
	if (sync_vport_find(d->cluster.sync, id, &vport) < 0 || vport.ended ||
	    (bound && bound != vport.host && !signatures_operator(d, vport.host)))
		return;
	if (vport_device_of(vport.description) == VPORT_DEVICE_PRESENT)
		record_stop(d, id, 0);
	else if (vport_to_json(id, vport.epoch, vport.description, &json) == 0 &&
		 is_vm_stopped(json))
		record_stop(d, id, vport.host);
}

/* ---- This host's vports ---------------------------------------------------------------------- */

/* An operator host grants its own vports their reserved names and addresses, so that their VMs may
 * migrate to any host. */
static void grant_own(struct syncd *d, const struct local_vport *local)
{
	_cleanup_spec_ struct vport_spec *spec = NULL;
	struct policy_vport vport;
	int r = d->vport_records.policy ? spec_from_json(local->json, &spec) : -ENOENT;

	if (r < 0)
		return;
	vport = vport_of_spec(spec);
	record_grant(d, local->id,
		     vport_is_reserved(d->vport_records.policy, &vport) ? local->json : NULL);
}

/* Revokes this host's grants for deleted vports, so that no host can reuse one. Restricts the grant
 * of each stopped VM to its host. */
static void follow_grants(struct syncd *d)
{
	struct sync_vport vport;
	struct uuid id;

	dict_for_each (grant, cluster_log_records(d, RECORD_GRANT)) {
		if (uuid_parse(grant->key, id.bytes) < 0)
			continue;
		if (grant->host == d->cluster.host && !find_local_vport(d, id) &&
		    sync_vport_find(d->cluster.sync, id, &vport) == -ENOENT)
			record_grant(d, id, NULL);
		follow_stop(d, id);
	}
}

/* Deletes a local vport that was removed elsewhere. The vport stays while its VM runs, which would
 * otherwise be unfiltered. */
static void follow_record(struct syncd *d, const struct local_vport *local, bool decides)
{
	struct sync_vport vport;

	if (!local || sync_vport_role(d->cluster.sync, local->id, NULL) != VPORT_ACTIVE ||
	    sync_vport_find(d->cluster.sync, local->id, &vport) < 0)
		return;
	if (!vport.ended && !vport_is_removed(d, &vport)) {
		if (decides)
			grant_own(d, local);
	} else if (is_vm_stopped(local->json)) {
		log_notice("vport %s: it was removed while this host was away", local->name);
		sync_vport_remove(d->cluster.sync, local->id);
	}
}

static bool knows_all_vports(struct syncd *d)
{
	return d->saved_registry.whole && sync_in_step(d->cluster.sync);
}

static void follow_records(struct syncd *d)
{
	const bool decides = cluster_log_may_record(d) && cluster_log_caught_up(d);
	struct vport_records *records = &d->vport_records;
	const bool all = records->due;

	for (size_t i = 0; i < (all ? d->vports.nr : records->nr_changed); i++)
		follow_record(d, all ? d->vports.list[i] : find_local_vport(d, records->changed[i]),
			      decides);
	if (decides && knows_all_vports(d)) {
		if (all)
			follow_grants(d);
		for (size_t i = 0; !all && i < records->nr_changed; i++)
			follow_stop(d, records->changed[i]);
	}
	records->nr_changed = 0;
}

static void remove_replaced(struct syncd *d, const struct uuid *vports, size_t nr)
{
	_cleanup_arena_ struct arena arena = {};
	const struct replaced_vports replaced = instances_find_replaced(d, &arena, vports, nr);

	list_for_each (old, &replaced) {
		if (vport_is_removed(d, &old->entry))
			continue;
		if (record_removal(d, &old->entry, old->name) < 0)
			log_warning(
				"vport %s: its VM runs on another host, but it cannot be removed",
				old->name);
		else
			log_notice(
				"vport %s is removed: its host is lost, and its VM runs on another",
				old->name);
	}
}

/* Without the right to decide, the changes wait as `instances_due`. */
static void follow_instances(struct syncd *d)
{
	struct vport_records *records = &d->vport_records;

	if (!records->instances_due && !records->nr_instances)
		return;
	if (!cluster_log_may_record(d) || !cluster_log_caught_up(d) || !knows_all_vports(d)) {
		records->instances_due = true;
	} else if (records->instances_due) {
		records->instances_due = false;
		remove_replaced(d, NULL, 0);
	} else {
		remove_replaced(d, records->instances, records->nr_instances);
	}
	records->nr_instances = 0;
}

void vport_records_hosts_changed(struct syncd *d)
{
	d->vport_records.instances_due = true;
}

void vport_records_changed(struct syncd *d, struct uuid id)
{
	struct vport_records *records = &d->vport_records;

	if (records->nr_instances < ARRAY_SIZE(records->instances))
		records->instances[records->nr_instances++] = id;
	else
		records->instances_due = true;
	if (!find_local_vport(d, id))
		records->due |= vport_granted(d, id) != NULL;
	else if (records->nr_changed < ARRAY_SIZE(records->changed))
		records->changed[records->nr_changed++] = id;
	else
		records->due = true;
}

/* Parses the active policy if it has changed and may reserve something. Returns whether it has
 * changed. */
static bool follow_policy(struct syncd *d)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	struct vport_records *records = &d->vport_records;
	_cleanup_arena_ struct arena arena = {};
	const struct generation *active = &sync_manifest(d->cluster.sync)->active;
	const struct policy_generation *stored;

	if (!generation_equal(active, &sync_own_info(d->cluster.sync)->active) ||
	    digest_equal(&active->object, &records->object))
		return false;
	records->object = active->object;
	policy_free(TAKE_PTR(records->policy));
	if (d->generations.reserves_nothing && generation_equal(active, &d->generations.enforced))
		return true;
	stored = stored_generation(d, &arena, active);
	if (stored && bundle_parse_texts(&stored->policy.bundle, &records->policy, &errors) < 0)
		log_error("cannot read which tags and addresses the policy reserves");
	if (records->policy && !policy_group(records->policy, POLICY_RESERVED))
		policy_free(TAKE_PTR(records->policy));
	return true;
}

void vport_records_turn(struct syncd *d)
{
	struct vport_records *records = &d->vport_records;
	uint64_t changes;

	if (!d->cluster.sync)
		return;
	changes = d->log.set->record_changes - d->log.set->inventory_changes;
	if (records->changes != changes) {
		remote_all_changed(d);
		records->due = true;
	}
	records->changes = changes;
	records->due |= follow_policy(d) || knows_all_vports(d) > records->knew_all ||
			cluster_log_may_record(d) > records->might_record;
	records->knew_all = knows_all_vports(d);
	records->might_record = cluster_log_may_record(d);
	follow_instances(d);
	if (!records->due && !records->nr_changed)
		return;
	follow_records(d);
	records->due = !cluster_log_caught_up(d) && records->policy;
}

void vport_records_free(struct vport_records *records)
{
	policy_free(records->policy);
	*records = (struct vport_records){};
}
