// SPDX-License-Identifier: GPL-2.0
/* Serves the operations that dfwsyncd asks of dfwd on their link; see ops/rpc/link.h. */
#include "ops/rpc/link.h"
#include "common/base/clock.h"
#include "loader/serve/dfwd.h"
#include "loader/serve/flows.h"
#include "loader/host/lockout.h"
#include "loader/change/moves.h"
#include "loader/change/policies.h"
#include "loader/change/recovery.h"
#include "loader/change/remote_vports.h"
#include "loader/serve/request.h"
#include "loader/vms/vm_derive.h"

/* ---- Policy ---------------------------------------------------------------------------------- */

static int check_policy(const struct dfwd_request *request, struct arena *arena,
			const struct policy_to_check *arguments, struct checked_policy *result)
{
	const struct policy_update *update = &arguments->update;
	struct dfwd *d = request->d;
	const struct policy_generation latest = store_latest(&d->policies.store, arena);
	struct policy_generation next;
	int r = generation_merge(arena, &latest, update, &next);

	if (r >= 0)
		r = lockout_check_policy(&d->editor, update, &next.policy);
	if (r == 0)
		r = policies_check(&d->policies, arena, update, &next, &request->reply->errors);
	if (r < 0)
		return r;
	result->started = next.policy.started;
	result->ids = next.policy.ids;
	result->generation = d->policies.store.active;
	if (latest.confirm)
		result->reverted = latest.confirm->deadline.ended;
	if (arguments->wants_own)
		result->own = arena_copy(arena, &latest, sizeof(latest));
	return 0;
}
DFWD_SERVES(link_policy_check, check_policy);

static int prepare_policy(const struct dfwd_request *request, struct arena *arena,
			  const struct policy_generation *arguments, struct empty *result)
{
	struct policy_generation next = *arguments;

	(void)result;
	return policies_prepare(&request->d->policies, arena, &next, &request->reply->errors);
}
DFWD_SERVES(link_policy_prepare, prepare_policy);

static int flip_policy(const struct dfwd_request *request, struct arena *arena,
		       const struct numbered_policy *arguments, struct flipped_policy *result)
{
	struct dfwd *d = request->d;
	struct applied applied;
	int r = lockout_check_join(&d->editor, d->policies.prepared.policy);

	(void)arena;
	if (r < 0)
		return r;
	r = policies_flip(&d->policies, arguments->generation, &applied, &request->reply->errors);
	if (r == 0)
		lockout_end_join(&d->editor);
	result->ago_us = (int64_t)(monotonic_ns() - d->realised.active_since_ns) / 1000;
	result->reserves_nothing = r == 0 && !policy_group(d->realised.policy, POLICY_RESERVED);
	return r;
}
DFWD_SERVES(link_policy_flip, flip_policy);

static int save_policy(const struct dfwd_request *request, struct arena *arena,
		       const struct policy_generation *arguments, struct empty *result)
{
	struct dfwd *d = request->d;
	const uint32_t generation = arguments->policy.generation;

	(void)arena, (void)result;
	if (!generation || generation == d->policies.store.active ||
	    generation == d->policies.store.prepared)
		return fail(-EBUSY, "generation %u is in use", generation);
	return store_save(&d->policies.store, arguments);
}
DFWD_SERVES(link_policy_save, save_policy);

/* ---- Vports ---------------------------------------------------------------------------------- */

static int set_remote_vports(const struct dfwd_request *request, struct arena *arena,
			     const struct remote_news *arguments, struct remote_outcome *result)
{
	struct dfwd *d = request->d;

	vm_derive_reported(&d->editor, arguments->changes.vports);
	remote_vports_set(&d->editor, arena, arguments, result);
	moves_follow_owners(&d->editor, arguments->changes.vports);
	return 0;
}
DFWD_SERVES(link_remote_vports, set_remote_vports);

static int watch_vport(const struct dfwd_request *request, struct arena *arena,
		       const struct vport_watch *arguments, struct empty *result)
{
	(void)arena, (void)result;
	return run_vport_watch(&request->d->editor, arguments);
}
DFWD_SERVES(link_vport_watch, watch_vport);

static int open_maps(const struct dfwd_request *request, struct arena *arena,
		     const struct vport_layout *arguments, struct vport_slot *result)
{
	(void)arena;
	return run_vport_maps(&request->d->editor, arguments, request->reply->call, result);
}
DFWD_SERVES(link_vport_maps, open_maps);

static int prepare_vports(const struct dfwd_request *request, struct arena *arena,
			  const struct vport_arrivals *arguments,
			  struct prepared_vport_list *result)
{
	run_vports_prepare(&request->d->editor, arena, &arguments->vports, result);
	return 0;
}
DFWD_SERVES(link_vports_prepare, prepare_vports);

static int hold_vport(const struct dfwd_request *request, struct arena *arena,
		      const struct vport_hold *arguments, struct empty *result)
{
	(void)arena, (void)result;
	return run_vport_hold(&request->d->editor, arguments);
}
DFWD_SERVES(link_vport_hold, hold_vport);

static int await_packets(const struct dfwd_request *request, struct arena *arena,
			 const struct vport_uuid *arguments, struct empty *result)
{
	(void)arena, (void)arguments, (void)result;
	/* Wait until the packets inside the datapath have left it. A migrating VM is paused
	 * meanwhile, so avoid the slower object_grace_period(). */
	return object_packets_end(&request->d->object);
}
DFWD_SERVES(link_vport_quiet, await_packets);

static int note_copied(const struct dfwd_request *request, struct arena *arena,
		       const struct vport_copied *arguments, struct empty *result)
{
	(void)arena, (void)result;
	return run_vport_copied(&request->d->editor, arguments);
}
DFWD_SERVES(link_vport_copied, note_copied);

static int activate_vport(const struct dfwd_request *request, struct arena *arena,
			  const struct vport_activation *arguments, struct empty *result)
{
	(void)arena, (void)result;
	return run_vport_activate(&request->d->editor, arguments);
}
DFWD_SERVES(link_vport_activate, activate_vport);

/* Releases a vport that has migrated away. If it is kept to block its device, its flows are
 * removed, so that flows that end elsewhere cannot revive when the VM returns. */
static int release_vport(const struct dfwd_request *request, struct arena *arena,
			 const struct vport_release *arguments, struct empty *result)
{
	struct dfwd *d = request->d;
	struct filter_arguments filter = {};
	struct killed_flows killed = {};
	struct vport *vport = vports_find_uuid_text(&d->vports, arguments->uuid);
	int r;

	(void)arena, (void)result;
	if (!vport)
		return 0;
	r = moves_release(&d->editor, vport, arguments->host, &request->reply->errors);
	if (r < 0 || !vports_find_uuid_text(&d->vports, arguments->uuid))
		return r;
	filter.vport = vport->spec->name;
	return dfwd_kill_flows(&d->events, &filter, &killed);
}
DFWD_SERVES(link_vport_release, release_vport);

/* ---- The host -------------------------------------------------------------------------------- */

static int set_membership(const struct dfwd_request *request, struct arena *arena,
			  const struct host_membership *arguments, struct empty *result)
{
	(void)arena, (void)result;
	request->d->editor.cluster_member = arguments->member;
	return 0;
}
DFWD_SERVES(link_member, set_membership);

static int set_endpoints(const struct dfwd_request *request, struct arena *arena,
			 const struct peer_addresses *arguments, struct empty *result)
{
	(void)arena, (void)result;
	cluster_endpoints_read(&request->d->editor.endpoints, arguments);
	return 0;
}
DFWD_SERVES(link_endpoints, set_endpoints);

static int recover_vports(const struct dfwd_request *request, struct arena *arena,
			  const struct recovered_vports *arguments,
			  struct recovery_progress *result)
{
	return run_recovery_vports(&request->d->editor, arena, arguments, result);
}
DFWD_SERVES(link_recovery_vports, recover_vports);

static int end_recovery(const struct dfwd_request *request, struct arena *arena,
			const struct recovery_summary *arguments, struct empty *result)
{
	(void)arena, (void)result;
	if (!request->d->vports.restored)
		return 0;
	return recovery_end(&request->d->vports, arguments);
}
DFWD_SERVES(link_recovery_end, end_recovery);

/* Returns the hash of this host's vports. It is computed anew only after a change. */
static uint32_t hash_own_vports(struct dfwd *d)
{
	struct cluster_link *cluster = &d->cluster;

	if (cluster->is_hashed && cluster->nr_hashed == d->vports.nr)
		return cluster->hash;
	cluster->hash = 0;
	/* A vport that was never reported has no stamp, and must make a difference. */
	for (size_t i = 0; i < d->vports.nr; i++)
		cluster->hash += MAX(d->vports.list[i]->stamp, 1);
	cluster->nr_hashed = d->vports.nr;
	cluster->is_hashed = true;
	return cluster->hash;
}

static int answer_ping(const struct dfwd_request *request, struct arena *arena,
		       const struct list_verdict *arguments, struct list_hashes *result)
{
	struct dfwd *d = request->d;

	(void)arena;
	d->cluster.lists_differ = arguments->differs;
	d->vports.news.all |= arguments->wants_own;
	if (!vports_have_news(&d->vports))
		result->own = SOME_I64(hash_own_vports(d));
	result->remote = SOME_I64(d->realised.remote.hash);
	return 0;
}
DFWD_SERVES(link_ping, answer_ping);
