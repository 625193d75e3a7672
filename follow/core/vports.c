// SPDX-License-Identifier: GPL-2.0
/* Keeps this host's vports in sync with the NICs of the platform's objects (its guests and nodes).
 * A host changes only its own vports, so it needs no operator's rights in the cluster, and no two
 * hosts change the same vport. */
#include <fcntl.h>

#include "ops/status/followers.h"
#include "ops/rpc/instance.h"
#include "follow/core/vports.h"
#include "common/base/addr.h"

/* ---- The NICs of all objects ----------------------------------------------------------------- */

/* Links NICs that have the same MAC. The first one points to a duplicate that has a device, if
 * there is one. */
static void note_mac(struct nic_dict *by_mac, struct nic *nic)
{
	const char *mac = first_mac(&nic->wanted.settings);
	struct nic *first = dict_get(by_mac, mac);

	if (first) {
		nic->same_mac = first;
		if (!first->same_mac || !has_text(first->same_mac->wanted.settings.dev))
			first->same_mac = nic;
	} else if (mac) {
		dict_put(by_mac, mac, nic);
	}
}

/* Whether the NIC is that of the locked copy which a migration to another cluster has left. */
static bool is_left_copy(const struct vport_pass *pass, const struct nic *nic)
{
	const struct wanted_vport *wanted = &nic->wanted;

	return wanted->migrates && !wanted->may_have_migrated && !nic_runs_here(nic) &&
	       !dict_has(&pass->here->by_id, wanted->id);
}

/* Such a copy must not take the vport of its VM, if that returns under another id. */
static void find_same_macs(struct vport_pass *pass)
{
	_cleanup_dict_ struct string_set copied = {};
	_cleanup_dict_ struct nic_dict by_mac = {};

	dict_for_each (nic, &pass->nics) {
		if (nic->wanted.rehearsed)
			continue;
		if (is_left_copy(pass, nic))
			string_set_add(&copied, dict_key(nic));
		else
			note_mac(&by_mac, nic);
	}
	dict_for_each_key (id, &copied)
		if (dict_has(&by_mac, first_mac(&dict_get(&pass->nics, id)->wanted.settings)))
			dict_remove(&pass->nics, id);
}

static void list_nics(struct vport_pass *pass)
{
	dict_for_each (object, &pass->follow->objects) {
		if (object->given.guest)
			string_set_add(&pass->guests, object->given.guest);
		list_for_each (id, &object->given.departed)
			string_set_add(&pass->departed, *id);
		list_for_each (wanted, &object->given.vports) {
			struct nic *nic = arena_new(&pass->arena, struct nic, 1);

			nic->wanted = *wanted;
			nic->object = dict_key(object);
			nic->vports_serial = object->vports_serial;
			if (object->unreadable)
				nic->wanted.fault = "its object cannot be read";
			dict_put(&pass->nics, wanted->id, nic);
		}
	}
}

static void add_mac_of_guest(struct vport_pass *pass, const char *id, const char *mac)
{
	char guest[SPEC_TAG_BYTES];
	uint8_t bytes[6];

	if (mac && mac_parse(mac, bytes) == 0)
		strings_add(&pass->arena, string_lists_at(&pass->macs, guest_of_id(id, guest)),
			    mac_format(bytes, arena_alloc(&pass->arena, MAC_TEXT_LEN)));
}

/* Lists the MACs by which dfwd knows each guest. A guest that has lost its last NIC keeps that MAC,
 * so that it is still the same guest with its next one. */
static void list_macs(struct vport_pass *pass)
{
	struct vports_state *state = &pass->follow->vports;
	char guest[SPEC_TAG_BYTES];

	dict_for_each (nic, &pass->nics)
		add_mac_of_guest(pass, nic->wanted.id, first_mac(&nic->wanted.settings));
	dict_for_each (mac, &state->last_macs) {
		const char *id = dict_key(mac);

		guest_of_id(id, guest);
		if (dict_has(&pass->guests, guest) && !dict_has(&pass->nics, id))
			add_mac_of_guest(pass, id, mac);
		else
			dict_remove(&state->last_macs, id);
	}
	dict_for_each (nic, &pass->nics)
		if (first_mac(&nic->wanted.settings))
			dict_put_owned(&state->last_macs, nic->wanted.id,
				       must_have(strdup(first_mac(&nic->wanted.settings))), free);
}

/* Once another NIC of the guest has its vport, the MAC of an unplugged one is no longer needed. */
static void drop_unplugged_macs(struct vport_pass *pass)
{
	_cleanup_dict_ struct string_set with_vport = {};
	struct vports_state *state = &pass->follow->vports;
	char guest[SPEC_TAG_BYTES];

	dict_for_each_key (id, &pass->nics)
		if (dict_has(&pass->here->by_id, id))
			string_set_add(&with_vport, guest_of_id(id, guest));
	dict_for_each_key (id, &state->last_macs)
		if (!dict_has(&pass->nics, id) && dict_has(&with_vport, guest_of_id(id, guest)))
			dict_remove(&state->last_macs, id);
}

static bool has_rate_limits(const struct vport_pass *pass)
{
	dict_for_each (nic, &pass->nics)
		if (nic->wanted.limited)
			return true;
	return false;
}

/* Creates the flag file that tells dfwd that the platform rate-limits some NIC. Before Linux 6.6,
 * dfwd must know that before it attaches to the NIC's device. */
static void announce_rate_limits(const struct follow *follow)
{
	const char *name =
		follow->drops_privileges ? FOLLOWERS_FOLDER "/rate-limits" : "rate-limits";
	char path[PATH_MAX];
	_cleanup_close_ int fd = open(state_path(follow->instance, name, path),
				      O_RDONLY | O_CREAT | O_CLOEXEC, 0600);

	if (fd < 0)
		log_errno(-errno, "%s", path);
}

static void remember_ruled_macs(const struct vport_pass *pass)
{
	struct vports_state *state = &pass->follow->vports;

	dict_clear(&state->ruled_macs);
	dict_for_each (nic, &pass->nics) {
		const char *mac = string_or(first_mac(&nic->wanted.settings), "");

		dict_put_owned(&state->ruled_macs, nic->wanted.id, must_have(strdup(mac)), free);
	}
}

/* ---- The pass -------------------------------------------------------------------------------- */

/* Whether a vport whose NIC no longer exists on the platform can be deleted now. */
static bool may_delete(struct vport_pass *pass, const struct vport_info *vport, const char *id)
{
	if (string_list_has(&pass->follow->spared, vport->name))
		return false;
	if (pass->follow->host && dict_has(&pass->departed, id))
		return false;
	if (clusters_keep_for_target(pass, vport))
		return false;
	/* Its migration has failed, and it must not take the vport from the source later. */
	if (vport->status.held && !vport->status.attached && pass->follow->reader->knows_devices &&
	    existing_is_pulled(pass->follow, vport))
		return true;
	/* Once the follower has left, nothing would give the guest another vport. */
	if (pass->follow->leaves && existing_quarantine(vport) == OPERATORS_QUARANTINE)
		return false;
	return pass->follow->leaves || existing_filters_host(vport) ||
	       existing_is_idle(pass->follow, vport);
}

static int delete_unwanted(struct vport_pass *pass)
{
	int r = bound_vports_release(pass);

	dict_for_each (vport, &pass->here->by_name) {
		const char *id = existing_id(pass->here, vport);

		if (!id || dict_has(&pass->nics, id))
			continue;
		note_device_absent(pass->follow, vport);
		if (r == 0 && may_delete(pass, vport, id))
			r = existing_delete(pass, vport);
	}
	return r;
}

/* Records the outcome for a NIC. `r` is 0 or fail(), as from vport_task_write(). */
static void record_outcome(struct vport_pass *pass, const struct nic *nic, int r)
{
	const struct vport_info *vport = dict_get(&pass->here->by_id, nic->wanted.id);
	_cleanup_counted_ struct vport_outcome *outcome = counted_new(struct vport_outcome);
	struct arena *arena = counted_arena(outcome);

	outcome->vports_serial = nic->vports_serial;
	outcome->usable = r == 0 || r == -ECANCELED;
	if (r < 0) {
		outcome->warning.object = arena_strdup(arena, nic->object);
		outcome->warning.text = arena_strdup(arena, failure_text(r));
	}
	outcome->enforces = vport && vport->status.attached && vport->status.ready;
	if (vport && vport->status.open)
		outcome->open = enum_name(&type_open_reason, vport->status.open);
	dict_put_counted(&pass->follow->vports.outcomes, nic->wanted.id, outcome);
}

static bool is_unchanged(const struct vport_pass *pass, const struct nic *nic)
{
	const struct vport_outcome *previous = dict_get(&pass->previous, nic->wanted.id);

	return previous && previous->vports_serial == nic->vports_serial && !nic->same_mac;
}

/* Updates one NIC's vport. Returns 0, or fail() if dfwd is unreachable. Any other failure becomes a
 * warning. */
static int reconcile_one(struct vport_pass *pass, const struct nic *nic)
{
	int r = 0;

	if (!is_unchanged(pass, nic))
		r = nic_reconcile(pass, nic);
	if (r == -ECONNREFUSED)
		return r;
	if (r == -EAGAIN)
		pass->must_repeat = true;
	/* The vport was handed over after this pass had read it. Its new host writes the change. */
	if (r == -EAGAIN && failure_error(r).code == ERROR_VPORT_MOVING)
		return 0;
	if (r == VPORT_NOT_NEEDED)
		return 0;
	if (r == 0 && nic->same_mac)
		r = fail(-ECANCELED, "%s has its MAC %s, too", nic->same_mac->object,
			 first_mac(&nic->wanted.settings));
	if (r == 0 && nic->warning)
		r = fail(-ECANCELED, "%s", nic->warning);
	record_outcome(pass, nic, r);
	return 0;
}

/* A NIC in processing order. Running guests come first, so that they win conflicts over MACs,
 * addresses and names. */
struct queued_nic {
	enum { RUNNING, STOPPED } rank;
	const struct nic *nic;
};

static int by_rank(const void *left, const void *right)
{
	const struct queued_nic *a = left, *b = right;

	return COMPARE(a->rank, b->rank);
}

static int visit_nics(struct vport_pass *pass,
		      int (*visit)(struct vport_pass *pass, const struct nic *nic))
{
	LIST_OF(struct queued_nic) queue = {};

	dict_for_each (nic, &pass->nics) {
		struct queued_nic queued = {STOPPED, nic};

		if (nic_runs_here(nic))
			queued.rank = RUNNING;
		*list_push(&pass->arena, &queue) = queued;
	}
	list_sort(&queue, by_rank);
	list_for_each (queued, &queue) {
		const int r = visit(pass, queued->nic);

		if (r < 0)
			return r;
	}
	return 0;
}

void follow_forget_vports(struct follow *follow)
{
	vport_index_free(TAKE_PTR(follow->vports.cached));
	follow->vports.stale = true;
}

void follow_review_labels(struct follow *follow)
{
	if (follow->vports.omits_labels)
		follow_forget_vports(follow);
}

/* The last pass's vport list stays valid while all its vports are filtering and still wanted. */
static bool may_use_cache(const struct vport_pass *pass)
{
	dict_for_each (outcome, &pass->follow->vports.outcomes)
		if (outcome->warning.text || !outcome->enforces ||
		    !dict_has(&pass->nics, dict_key(outcome)))
			return false;
	return pass->follow->vports.cached && dict_size(&pass->follow->vports.expected) == 0;
}

static int reconcile_from_cache(struct vport_pass *pass)
{
	struct vports_state *state = &pass->follow->vports;

	pass->here = TAKE_PTR(state->cached);
	pass->previous = state->outcomes;
	state->outcomes = (struct vport_outcomes){};
	return visit_nics(pass, reconcile_one);
}

static int reconcile_from_list(struct vport_pass *pass)
{
	struct follow *follow = pass->follow;
	int r, deleted = 0;

	follow_forget_vports(follow);
	pass->here = vport_index_new(follow);
	r = vport_index_read_local(follow, pass->here);
	if (r < 0) {
		vport_index_free(TAKE_PTR(pass->here));
		return r;
	}
	dict_clear(&follow->vports.outcomes);
	launchers_keep_former_ids(pass);
	dict_for_each_key (name, &follow->vports.with_device)
		if (!dict_has(&pass->here->by_name, name))
			dict_remove(&follow->vports.with_device, name);
	dict_for_each_key (name, &follow->vports.sent_labels)
		if (!dict_has(&pass->here->by_name, name))
			dict_remove(&follow->vports.sent_labels, name);
	dict_for_each_key (id, &follow->vports.losses)
		if (!dict_has(&pass->nics, id))
			dict_remove(&follow->vports.losses, id);
	dict_for_each_key (name, &follow->vports.kept_for_target)
		if (!dict_has(&pass->here->by_name, name))
			dict_remove(&follow->vports.kept_for_target, name);
	follow->vports.awaits_other_host = false;
	follow->vports.awaits_guest = false;
	follow->vports.omits_labels = false;
	if (stops_report(pass) < 0)
		failure_forget();
	clusters_choose_ids(pass);
	arrivals_update(pass);
	guest_addresses_assign(pass);
	copies_assign(pass);
	find_same_macs(pass);
	/* Deletions come first, since other vports may need the addresses. */
	if (!follow->one_guest)
		deleted = delete_unwanted(pass);
	r = visit_nics(pass, reconcile_one);
	if (r < 0)
		return r;
	if (follow->hook_only)
		hook_warnings_save(pass);
	return deleted;
}

static void end_pass(struct vport_pass *pass)
{
	vport_index_free(pass->here);
	vport_index_free(pass->elsewhere);
	dict_clear(&pass->nics);
	dict_clear(&pass->guests);
	dict_clear(&pass->macs);
	dict_clear(&pass->departed);
	dict_clear(&pass->previous);
	dict_clear(&pass->unprepared);
	dict_clear(&pass->silent_hosts);
	dict_clear(&pass->tested_tags);
	arena_free(&pass->arena);
}

int follow_vports(struct follow *follow)
{
	_cleanup_(end_pass) struct vport_pass pass = {.follow = follow};
	int r;

	list_nics(&pass);
	list_macs(&pass);
	if (has_rate_limits(&pass))
		announce_rate_limits(follow);
	if (follow->vports.max_nics && follow->tiers.equal)
		remember_ruled_macs(&pass);

	if (may_use_cache(&pass))
		r = reconcile_from_cache(&pass);
	else
		r = reconcile_from_list(&pass);

	if (pass.here) {
		follow->vports.nr = dict_size(&pass.here->by_id);
		drop_unplugged_macs(&pass);
	}
	if (r == 0 && follow->reader->knows_devices)
		follow->vports.cached = TAKE_PTR(pass.here);
	follow->vports.stale = r < 0 || pass.must_repeat;
	return r;
}

int follow_propose(struct follow *follow)
{
	_cleanup_(end_pass) struct vport_pass pass = {.follow = follow};
	int r;

	follow->host = own_host_name(follow->instance);
	list_nics(&pass);
	pass.here = vport_index_new(follow);
	r = vport_index_read_local(follow, pass.here);
	if (r < 0)
		return r;
	find_same_macs(&pass);
	guest_addresses_assign(&pass);
	return visit_nics(&pass, nic_propose);
}

/* ---- Questions about the outcome ------------------------------------------------------------- */

bool follow_has_vport_warnings(const struct follow *follow)
{
	dict_for_each (outcome, &follow->vports.outcomes)
		if (outcome->warning.text)
			return true;
	return false;
}

const char *follow_vport_fault(const struct follow *follow, const char *id)
{
	const struct vport_outcome *outcome = dict_get(&follow->vports.outcomes, id);

	if (outcome && outcome->usable && !follow->vports.stale)
		return NULL;
	if (outcome && outcome->warning.text)
		return outcome->warning.text;
	return "the follower has not made its vport yet";
}

const char *follow_vport_unready(const struct follow *follow, const char *id)
{
	const struct vport_outcome *outcome = dict_get(&follow->vports.outcomes, id);
	const char *fault = follow_vport_fault(follow, id);

	if (!follow_dfwd_runs(follow))
		return "dfwd does not run";
	if (!follow->tiers.equal || follow->tiers.stale || follow->members.stale)
		return "the follower's rules are not active: see `dfwctl status`";
	if (fault)
		return fault;
	if (outcome->open)
		return outcome->open;
	if (!outcome->enforces)
		return "its vport does not enforce yet";
	return NULL;
}
