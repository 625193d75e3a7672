// SPDX-License-Identifier: GPL-2.0
/* Adds, changes and deletes vports, atomically in the kernel, in memory and on disk.
 *
 * A pattern is a [vports] section of the configuration, which gives each device with a matching
 * name a vport automatically. */
#include <ctype.h>
#include <errno.h>
#include <string.h>
#include <sys/random.h>

#include "libdfw/model/errors.h"
#include "loader/guards/bridge_guard.h"
#include "loader/change/enforce.h"
#include "loader/host/host_spec.h"
#include "loader/hooks/attach.h"
#include "loader/realise/overrides.h"
#include "loader/realise/realise.h"
#include "loader/realise/save.h"
#include "loader/state/vports.h"
#include "common/base/log.h"
#include "policy/followed.h"
#include "policy/language/model.h"
#include "loader/change/adoption.h"
#include "loader/change/vport_editor.h"
#include "common/base/addr.h"

/* An address that the operator assigns overrides one learned from a VM. */
static int unlearn(const struct vports *vports, struct wanted *wanted,
		   const struct vport_spec *claims)
{
	int r;

	if (!vports_must_unlearn(vports, claims))
		return 0;
	r = wanted_extend(wanted, vports, NULL);
	if (r < 0)
		return r;
	for (struct wanted_vport *one = wanted->list; one < wanted->list + wanted->nr; one++) {

		if (one->spec == claims || !spec_must_unlearn(one->spec, claims))
			continue;
		log_notice("vport %s claims an address that vport %s has learned; the latter "
			   "forgets it",
			   claims->name, one->spec->name);
		spec_unlearn(wanted_change(one), claims);
	}
	return 0;
}

/* Prepares the table update that gives the vports their next specs, or that removes `gone`. Also
 * begins the database transaction. */
static int prepare_change(struct realised *realised, const struct spec_changes *changes,
			  const struct vport *gone, struct revision **revision,
			  struct db_transaction *transaction, struct policy_errors *errors)
{
	_cleanup_wanted_ struct wanted wanted = {
		must_have(calloc(changes->nr + 1, sizeof(*wanted.list))), .gone = gone};
	int r = 0;

	list_for_each (change, changes)
		wanted.list[wanted.nr++] =
			(struct wanted_vport){.vport = change->vport, .spec = change->spec};
	wanted_sort(&wanted);
	for (size_t i = 0; i < changes->nr && r == 0; i++)
		r = unlearn(realised->vports, &wanted, changes->items[i].spec);
	if (r == 0)
		r = vports_begin(realised, transaction);
	if (r < 0)
		return r;
	return revision_prepare_vports(realised, &wanted, revision, errors);
}

static int prepare_all(struct realised *realised, struct revision **revision,
		       struct policy_errors *errors)
{
	return revision_prepare(realised, realised->policy,
				realised->policy ? realised->store->active : 0, revision, errors);
}

static bool defines_profile(const struct policy *policy, const char *name)
{
	struct dfw_profile profile;

	return profile_complete(policy, name, &profile) == 0;
}

/* While a policy awaits confirmation, refuses a profile that the previous policy lacks, since a
 * revert to that policy would not compile. */
static int check_fallback_profile(const struct realised *realised, const struct vport_spec *spec)
{
	const struct vport *vport = vports_find(realised->vports, spec->name);
	const bool unchanged = vport && strcmp(vport->spec->profile, spec->profile) == 0;
	_cleanup_policy_ struct policy *fallback = NULL;

	if (unchanged || spec->pattern[0] || !defines_profile(realised->policy, spec->profile))
		return 0;
	fallback = store_fallback_policy(realised->store);
	if (!fallback || defines_profile(fallback, spec->profile))
		return 0;
	return with_code(
		CODED(BUSY),
		fail(-EINVAL,
		     "profile \"%s\": only the unconfirmed policy defines it; run `dfwctl policy "
		     "confirm` first",
		     spec->profile));
}

/* Without a policy, only the default profile is defined. */
static int check_spec_profile(const struct realised *realised, const struct vport_spec *spec)
{
	if (strcmp(spec->profile, DEFAULT_PROFILE) == 0)
		return 0;
	if (realised->policy)
		return check_fallback_profile(realised, spec);
	return fail(-EINVAL,
		    "profile \"%s\": there is no policy yet that defines it; until then use \"%s\"",
		    spec->profile, DEFAULT_PROFILE);
}

static void tell_of_vport(struct vport_editor *editor, const char *what, const struct vport *vport)
{
	log_info("vport %s: %s, device %s", vport->spec->name, what,
		 vport->spec->dev[0] ? vport->spec->dev : "not there");
	editor->bridge_guard->dirty = true;
	events_publish(editor->events, EVENT_KIND_VPORT,
		       (struct event_record){.head.vport = vport->spec->name, .change = what});
}

/* Call this when a vport has changed, and before it leaves its device. If a vport protects the host
 * on all devices, it then takes that device over without a gap in filtering. */
static void update_host_firewall(struct vport_editor *editor, const struct vport *vport)
{
	if (spec_is_host(vport->spec))
		bridge_guard_update_host(editor->bridge_guard);
}

/* ---- Add ------------------------------------------------------------------------------------- */

/* A vport that is being added. `vport` takes ownership of `spec` once it exists. */
struct new_vport {
	struct vport_spec **spec;
	struct vport *vport;
};

static int prepare_new(struct realised *realised, struct new_vport *new, size_t nr,
		       struct revision **revision, struct db_transaction *transaction,
		       struct policy_errors *errors)
{
	_cleanup_wanted_ struct wanted wanted = {
		.list = must_have(calloc(nr, sizeof(*wanted.list)))};
	int r = 0;

	for (size_t i = 0; i < nr; i++)
		wanted.list[wanted.nr++].spec = *new[i].spec;
	wanted_sort(&wanted);
	for (size_t i = 0; i < nr && r == 0; i++)
		r = unlearn(realised->vports, &wanted, *new[i].spec);
	if (r == 0)
		r = vports_begin(realised, transaction);
	if (r < 0)
		return r;
	return revision_prepare_vports(realised, &wanted, revision, errors);
}

static int create_vport(const struct realised *realised, struct new_vport *new,
			struct revision *revision)
{
	uint32_t slot;
	int r = vports_free_slot(realised->vports, &slot);

	if (r < 0)
		return r;
	if (revision)
		return revision_create_vport(revision, new->spec, slot, &new->vport);
	return vport_create(realised->object, new->spec, slot, &default_profile, &new->vport);
}

static void unmake_vports(struct vports *vports, struct new_vport *new, size_t nr)
{
	for (size_t i = 0; i < nr && new[i].vport; i++) {
		vports_take(vports, new[i].vport);
		vport_remove(vports, TAKE_PTR(new[i].vport));
	}
}

/* Creates all the vports or none, and attaches to their devices. They still deny everything. */
static int make_vports(struct vport_editor *editor, struct new_vport *new, size_t nr,
		       struct revision *revision)
{
	_cleanup_free_ struct vport **vports = must_have(calloc(nr, sizeof(struct vport *)));
	int r = 0;

	for (size_t i = 0; i < nr && r == 0; i++) {
		r = create_vport(editor->realised, &new[i], revision);
		if (r == 0)
			r = attach_adopts(new[i].vport);
		if (r == 0)
			r = switches_hold_restored(editor->vports, new[i].vport);
		if (r == 0)
			r = vports_insert(editor->vports, new[i].vport);
		vports[i] = new[i].vport;
	}
	/* Use one batch, since each update of a map of maps waits for an RCU grace period. */
	if (r == 0)
		r = vports_install(editor->object, vports, nr);
	for (size_t i = 0; i < nr && r == 0; i++) {
		r = device_enforce(editor->enforcer, vports[i]);
		vports[i]->awaits_survey = adoption_finds_vm(vports[i]);
	}
	if (r < 0)
		unmake_vports(editor->vports, new, nr);
	return r;
}

static int check_new(const struct realised *realised, const struct vport_spec *spec)
{
	int r = vports_conflict(realised->vports, spec, NULL);

	if (r == 0)
		r = device_check(spec);
	if (r < 0)
		return r;
	return check_spec_profile(realised, spec);
}

static int add_new_vports(struct vport_editor *editor, struct new_vport *new, size_t nr,
			  struct policy_errors *errors)
{
	_cleanup_revision_ struct revision *revision = NULL;
	_cleanup_transaction_ struct db_transaction transaction = {};
	_cleanup_free_ char *why = NULL;
	int r = prepare_new(editor->realised, new, nr, &revision, &transaction, errors);

	if (r < 0)
		return r;
	r = make_vports(editor, new, nr, revision);
	if (r < 0)
		return r;
	for (size_t i = 0; i < nr; i++)
		switches_hold_new(editor->object, editor->cluster_member, new[i].vport);
	r = revision_commit(revision);
	if (r == 0)
		r = vports_commit(editor->realised, &transaction, NULL);
	if (r == 0)
		return 0;
	why = must_have(strdup(failure_text(r)));
	/* Undo the addition, also in the kernel's tables, which may have the vports already. */
	db_rollback(&transaction);
	unmake_vports(editor->vports, new, nr);
	vports_realise(editor->realised);
	return fail(r, "%s", why);
}

bool vport_forget_migrated(struct vport_editor *editor, const char *name,
			   const struct vport_spec *spec)
{
	const bool any = migrated_forget(&editor->vports->migrated, name, spec);

	editor->vports->changes += any;
	return any;
}

/* Removes the vports that dfwd has re-created for a VM that came back from another host, if the new
 * vport has their device. The device is blocked meanwhile, so that it is never unfiltered. */
static int displace_returned(struct vport_editor *editor, const struct vport_spec *spec,
			     struct policy_errors *errors)
{
	struct vport *vport;
	int r = 0;

	while (r == 0 && (vport = vports_find_replaced(editor->vports, spec))) {
		r = vport->ifindex ? editor->block(editor->early_block, vport->ifindex) : 0;
		if (r == 0 && !vport->spec->arriving)
			migrated_add(&editor->vports->migrated, vport->spec);
		if (r == 0)
			r = vport_del(editor, vport, errors);
	}
	return r;
}

int vports_add(struct vport_editor *editor, struct vport_spec **specs, size_t nr,
	       struct policy_errors *errors)
{
	_cleanup_free_ struct new_vport *new = must_have(calloc(nr + 1, sizeof(*new)));
	int r = vports_check_capacity(editor->vports, nr);

	for (size_t i = 0; i < nr && r == 0; i++) {
		new[i].spec = &specs[i];
		r = host_spec_prepare(editor, NULL, specs[i]);
		if (r == 0)
			r = check_new(editor->realised, specs[i]);
		if (r == 0)
			r = quarantines_cover(&editor->quarantines, specs[i]);
	}
	for (size_t i = 0; i < nr && r == 0; i++)
		r = displace_returned(editor, specs[i], errors);
	if (r < 0 || nr == 0)
		return r;
	r = add_new_vports(editor, new, nr, errors);
	for (size_t i = 0; i < nr && r == 0; i++) {
		if (!new[i].vport->spec->arriving)
			vport_forget_migrated(editor, NULL, new[i].vport->spec);
		update_host_firewall(editor, new[i].vport);
		tell_of_vport(editor, "added", new[i].vport);
	}
	return r;
}

int vport_add(struct vport_editor *editor, struct vport_spec **spec, struct policy_errors *errors)
{
	return vports_add(editor, spec, 1, errors);
}

static bool any_conflict(struct vport_spec *const *specs, size_t nr)
{
	for (size_t i = 0; i < nr; i++)
		for (size_t k = 0; k < i; k++)
			if (memcmp(specs[i]->uuid, specs[k]->uuid, sizeof(specs[i]->uuid)) == 0 ||
			    spec_conflict(specs[i], specs[k]) < 0 ||
			    spec_must_unlearn(specs[i], specs[k]) ||
			    spec_must_unlearn(specs[k], specs[i]))
				return true;
	return false;
}

static int add_together(struct vport_editor *editor, struct arena *arena,
			const struct vport_addition *additions, size_t nr)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	LIST_OF(struct vport_spec *) specs = {};
	int r = 0;

	for (size_t i = 0; i < nr; i++)
		if (additions[i].spec)
			*list_push(arena, &specs) = spec_copy(additions[i].spec);
	list_for_each (spec, &specs)
		if (vports_find_uuid(editor->vports, (*spec)->uuid))
			r = fail(-EEXIST, "vport %s has another device now", (*spec)->name);
	if (any_conflict(specs.items, specs.nr))
		r = -EEXIST;
	if (r == 0)
		r = vports_add(editor, specs.items, specs.nr, &errors);
	list_for_each (spec, &specs)
		spec_free(*spec);
	if (r < 0 && errors.nr)
		return fail(r, "the policy here does not accept it: %s", errors.list[0].text);
	return r;
}

/* Finds the vports that fail by bisection. */
void vports_add_each(struct vport_editor *editor, struct arena *arena,
		     struct vport_addition *additions, size_t nr)
{
	const int r = add_together(editor, arena, additions, nr);

	if (r < 0 && nr == 1) {
		additions->error = r;
		additions->why = arena_strdup(arena, failure_text(r));
	} else if (r < 0) {
		vports_add_each(editor, arena, additions, nr / 2);
		vports_add_each(editor, arena, additions + nr / 2, nr - nr / 2);
	}
}

/* ---- Set ------------------------------------------------------------------------------------- */

/* Attaches the vport, if any, that is waiting for a device which another vport has just left. Two
 * vports can refer to the same tap if the one that had it found it by MAC. */
static void hand_on_device(struct vport_editor *editor, uint32_t ifindex)
{
	struct link_event link;
	struct vport *owner = ifindex && links_get(ifindex, &link) == 0
				      ? vports_find_owner(editor->vports, &link)
				      : NULL;

	if (owner && !owner->ifindex)
		owner->attach_failed = device_enforce(editor->enforcer, owner) < 0;
}

/* A VM without guard-address has chosen its addresses freely. They must not widen the guard of a
 * new profile that allows only the configured ones. */
static void forget_unguarded(const struct policy *policy, const struct vport *vport,
			     struct vport_spec *spec)
{
	const uint32_t both = DFW_PROFILE_LEARN | DFW_PROFILE_GUARD_ADDRESS;
	const struct policy_vport changed = vport_of_spec(spec);
	struct dfw_profile next;

	if ((vport->config.profile.flags & both) != DFW_PROFILE_LEARN || !policy ||
	    profile_of_vport(policy, &changed, &next) < 0 ||
	    (next.flags & both) != DFW_PROFILE_GUARD_ADDRESS)
		return;
	while (spec->nr_learned > 0)
		spec_forget(spec, &spec->learned[spec->nr_learned - 1]);
}

/* A vport's first given addresses replace those that it has learned for want of any. */
static void forget_replaced(const struct policy *policy, const struct vport *vport,
			    struct vport_spec *spec)
{
	if (!spec_learns_by_default(vport->spec) || !spec->nr_ips || spec_learns(spec, policy))
		return;
	for (size_t i = spec->nr_learned; i > 0; i--) {
		const struct dfw_addr address = spec->learned[i - 1];

		if (!spec_has_within(spec, &address) &&
		    !(spec_takes_link_local(spec) && addr_is_link_local6(&address)))
			spec_forget(spec, &address);
	}
}

static bool changes_device(const struct spec_change *change)
{
	return !streq(change->vport->spec->dev, change->spec->dev);
}

/* Adds to the next spec what dfwd itself decides, and checks it. */
static int complete_change(struct vport_editor *editor, const struct spec_change *change)
{
	int r = host_spec_prepare(editor, change->vport->spec, change->spec);

	forget_unguarded(editor->realised->policy, change->vport, change->spec);
	forget_replaced(editor->realised->policy, change->vport, change->spec);
	if (r == 0)
		r = quarantines_cover(&editor->quarantines, change->spec);
	if (r == 0)
		r = vports_conflict(editor->vports, change->spec, change->vport);
	if (r == 0 && changes_device(change))
		r = device_check(change->spec);
	if (r < 0)
		return r;
	return check_spec_profile(editor->realised, change->spec);
}

/* Ends the attachment of a vport to its new device. */
static int keep_new_device(struct vport_editor *editor, struct vport *vport,
			   struct attaching *attaching)
{
	int r;

	bridge_guard_blocked(editor->bridge_guard, vport->ifindex);
	r = attach_keep(attaching, vport);
	if (r == 0)
		r = device_orient(editor->vports, vport, vport->ifindex);
	vport->attach_failed = r < 0;
	vport->inspected = false;
	if (r < 0)
		return fail_errno(r, "vport %s: cannot keep device %s", vport->spec->name,
				  vport->spec->dev);
	return 0;
}

/* Hands the next specs to their vports, whose rules are active, and saves them. */
/* A VM has not given up the addresses that its former NIC took with it, see holdings.h. */
static void forget_former_nic(struct vport *vport, const struct vport_spec *next)
{
	if (!vport->spec->nr_macs || spec_takes_mac(next, vport->spec->macs[0].bytes))
		return;
	for (size_t i = 0; i < ARRAY_SIZE(vport->kept); i++)
		if (!spec_has(next, &vport->kept[i].address))
			vport->kept[i] = (struct kept_address){};
}

static int keep_changes(struct vport_editor *editor, struct spec_changes *changes,
			struct db_transaction *transaction)
{
	int r;

	list_for_each (change, changes) {
		forget_former_nic(change->vport, change->spec);
		spec_free(change->vport->spec);
		change->vport->spec = TAKE_PTR(change->spec);
		change->vport->lookups.spec_changed = true;
	}
	r = vports_commit(editor->realised, transaction, NULL);
	list_for_each (change, changes) {
		if (switches_share(editor->object, change->vport) < 0 && r == 0)
			r = -EIO;
		update_host_firewall(editor, change->vport);
	}
	return r;
}

int vports_set(struct vport_editor *editor, struct spec_changes *changes,
	       struct policy_errors *errors)
{
	_cleanup_revision_ struct revision *revision = NULL;
	_cleanup_transaction_ struct db_transaction transaction = {};
	_cleanup_attaching_ struct attaching attaching = {};
	const struct spec_change *first = changes->items;
	const bool moves = changes_device(first);
	const uint32_t ifindex = first->vport->ifindex;
	int r = 0;

	for (size_t i = 0; i < changes->nr && r == 0; i++)
		r = complete_change(editor, &changes->items[i]);
	if (r == 0)
		r = prepare_change(editor->realised, changes, NULL, &revision, &transaction,
				   errors);
	if (r == 0 && moves && bridge_guard_needs_blocker(editor->bridge_guard, ifindex))
		r = editor->block(editor->early_block, ifindex);
	/* Until the new rules are active, both the old and the new device drop or use the old
	 * rules. */
	if (r == 0 && moves)
		r = device_begin(editor->vports, first->vport, first->spec->dev, &attaching);
	if (r < 0)
		return r;
	r = revision_commit(revision);
	if (r < 0) {
		list_for_each (change, changes)
			vports_touch(editor->vports, change->vport, false);
		return r;
	}

	r = keep_changes(editor, changes, &transaction);
	if (moves) {
		const int kept = keep_new_device(editor, first->vport, &attaching);

		if (kept < 0)
			r = kept;
	}
	list_for_each (change, changes) {
		vports_reindex(editor->vports, change->vport);
		tell_of_vport(editor, "changed", change->vport);
	}
	if (moves)
		hand_on_device(editor, ifindex);
	return r;
}

int vport_set(struct vport_editor *editor, struct vport *vport, struct vport_spec **spec,
	      struct policy_errors *errors)
{
	struct spec_change change = {vport, *spec};
	const int r = vports_set(editor, &(struct spec_changes){LIST_ITEMS(&change, 1)}, errors);

	*spec = change.spec;
	return r;
}

void spec_changes_free(struct spec_changes *changes)
{
	list_for_each (change, changes)
		spec_free(TAKE_PTR(change->spec));
}

int vport_try(const struct vport_editor *editor, const struct vport *vport,
	      const struct vport_spec *spec)
{
	const struct policy *policy = editor->realised->policy;
	int r;

	if (policy && !defines_profile(policy, spec->profile))
		return fail(-EINVAL, "unknown profile '%s', the policy must define it",
			    spec->profile);
	r = vports_conflict(editor->vports, spec, vport);
	if (r != 0)
		return r;
	r = device_check(spec);
	if (r != 0)
		return r;
	return check_spec_profile(editor->realised, spec);
}

/* ---- Del ------------------------------------------------------------------------------------- */

int vport_del(struct vport_editor *editor, struct vport *vport, struct policy_errors *errors)
{
	_cleanup_revision_ struct revision *revision = NULL;
	_cleanup_transaction_ struct db_transaction transaction = {};
	const uint32_t ifindex = vport->ifindex, slot = vport->slot;
	int r = prepare_change(editor->realised, &(struct spec_changes){}, vport, &revision,
			       &transaction, errors);

	if (r == 0 && bridge_guard_needs_blocker(editor->bridge_guard, ifindex))
		r = editor->block(editor->early_block, ifindex);
	if (r == 0)
		r = vport_set_listed(editor->object, vport, false);
	if (r < 0)
		return r;
	r = revision_commit(revision);
	if (r == 0)
		r = vports_commit(editor->realised, &transaction, vport);
	if (r < 0) {
		vport_set_listed(editor->object, vport, true);
		vports_touch(editor->vports, vport, false);
		return r;
	}
	events_vport_leaves(editor->events, vport);
	tell_of_vport(editor, "removed", vport);
	bridge_guard_blocked(editor->bridge_guard, vport->ifindex);
	vports_take(editor->vports, vport);
	update_host_firewall(editor, vport);
	vport_remove(editor->vports, vport);
	events_slot_freed(editor->events, slot);
	hand_on_device(editor, ifindex);
	return 0;
}

/* ---- By pattern ------------------------------------------------------------------------------ */

/* Adds a vport that the policy refuses. It drops everything, and does not affect the other vports.
 * The next policy may accept it. */
static int add_left_out(struct vport_editor *editor, struct vport_spec **spec)
{
	struct new_vport new = {.spec = spec};
	int r = make_vports(editor, &new, 1, NULL);

	if (r < 0)
		return r;
	new.vport->left_out = true;
	/* Save the vport, or a restart would remove it as the leftover of a crash. */
	vports_touch(editor->vports, new.vport, true);
	vports_save_urgently(editor->realised);
	log_warning("vport %s: %s; it denies everything", new.vport->spec->name,
		    editor->realised->policy ? "the policy does not accept it"
					     : "there is no policy yet");
	return 0;
}

/* Derives a valid, unused vport name from the device's name. */
static int name_after_device(const struct vports *vports, const char *device,
			     struct vport_spec *spec)
{
	char name[DFW_VPORT_NAME_LEN];
	size_t bytes;

	snprintf(name, sizeof(name) - sizeof("-1000"), "%s", device);
	bytes = strlen(name);
	for (size_t i = 0; i < bytes; i++)
		if (!isalnum((unsigned char)name[i]) && !strchr("_-:", name[i]))
			name[i] = '_';
	for (int i = 2; i < 1000 && vports_find(vports, name); i++)
		sprintf(name + bytes, "-%d", i);
	return spec_set_name(spec, name);
}

/* *spec is NULL when the device's name matches no pattern. */
static int spec_by_pattern(const struct vports *vports, const char *device,
			   struct vport_spec **spec)
{
	const struct vport_pattern *pattern = config_match(&vports->instance->config, device);
	_cleanup_spec_ struct vport_spec *made = pattern ? spec_copy(pattern->template) : NULL;
	int r;

	*spec = NULL;
	/* No pattern, not even "*", applies to a device that carries the host's own traffic. */
	if (!pattern || device_of_host(vports, device))
		return 0;
	if (getrandom(made->uuid, sizeof(made->uuid), 0) < 0)
		return fail_errno(-errno, "device %s", device);
	strcpy(made->pattern, pattern->pattern);
	snprintf(made->dev, sizeof(made->dev), "%s", device);
	r = name_after_device(vports, device, made);
	if (r == 0)
		r = vports_conflict(vports, made, NULL);
	if (r < 0)
		return r;
	*spec = TAKE_PTR(made);
	return 0;
}

int vport_add_by_pattern(struct vport_editor *editor, const char *device)
{
	_cleanup_spec_ struct vport_spec *spec = NULL;
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	int r = spec_by_pattern(editor->vports, device, &spec);

	if (r == 0 && spec)
		r = quarantines_cover(&editor->quarantines, spec);
	if (r < 0 || !spec)
		return r;
	r = editor->realised->policy ? vport_add(editor, &spec, &errors) : 0;
	for (size_t i = 0; i < errors.nr; i++)
		log_error("vport %s: %s", device, errors.list[i].text);
	if (!editor->realised->policy || (r < 0 && spec))
		r = add_left_out(editor, &spec);
	return r;
}

void vport_guard_by_pattern(struct vport_editor *editor, const char *device)
{
	_cleanup_spec_ struct vport_spec *spec = NULL;
	struct new_vport new = {.spec = &spec};

	if (spec_by_pattern(editor->vports, device, &spec) < 0 || !spec)
		return;
	if (make_vports(editor, &new, 1, NULL) == 0)
		vports_touch(editor->vports, new.vport, true);
}

/* Begins or ends a quarantine even if new tables cannot be built or the disk fails. It then uses
 * the override map, whose entries take precedence over the rules. The vport keeps the new spec even
 * after an error. */
static int force_quarantine(struct vport_editor *editor, struct vport *vport,
			    struct vport_spec **spec)
{
	struct realised *realised = editor->realised;
	int r = 0;

	spec_free(vport->spec);
	vport->spec = TAKE_PTR(*spec);
	vport->lookups.spec_changed = true;
	vports_reindex(editor->vports, vport);
	vports_touch(editor->vports, vport, true);
	vports_realise_pending(realised);
	if (realised_lags(realised))
		r = overrides_update(realised);
	if (vports_save_urgently(realised) < 0)
		log_warning("vport %s: the change of its quarantine is not saved yet",
			    vport->spec->name);
	tell_of_vport(editor, "changed", vport);
	return r;
}

int vport_quarantine(struct vport_editor *editor, struct vport *vport, const char *tag,
		     struct policy_errors *errors)
{
	const bool on = tag != NULL;
	_cleanup_spec_ struct vport_spec *spec = spec_copy(vport->spec);
	const bool lags = realised_lags(editor->realised);
	/* The override map cannot lift a quarantine that is compiled into the rule tables. */
	const bool may_force =
		!spec_is_host(vport->spec) && (on || (lags && !vport_has_quarantine_rules(vport)));
	int r;

	if (spec_is_quarantined(vport->spec) == on &&
	    (!on || streq(tag, spec_quarantine_tag(vport->spec))))
		return lags ? overrides_update(editor->realised) : 0;
	r = spec_tag_quarantine(spec, tag);
	if (r < 0)
		return r;
	if (!lags || !may_force)
		r = vport_set(editor, vport, &spec, errors);
	/* vport_set() has set `spec` to NULL if the change has reached the kernel. */
	if (spec && may_force) {
		policy_errors_free(errors);
		r = force_quarantine(editor, vport, &spec);
	} else if (!spec && on && vports_failed_to_save(editor->vports)) {
		/* The quarantine holds, and saving it is tried again. */
		failure_forget();
		r = 0;
	}
	if (r == 0)
		log_notice("vport %s: its quarantine %s", vport->spec->name,
			   on ? "begins" : "ends");
	return r;
}

int vport_may_change(const struct vport *vport, const struct vport_spec *spec)
{
	const bool comes = vport->answer_ns || vport->pulled ||
			   (vport->spec->arriving && !vport->spec->released);
	_cleanup_spec_ struct vport_spec *rest = NULL;

	if (!(vport->config.flags & DFW_VPORT_HELD) || comes)
		return 0;
	rest = spec_copy(spec);
	strcpy(rest->dev, vport->spec->dev);
	rest->found = vport->spec->found;
	if (spec_equal(rest, vport->spec))
		return 0;
	return with_code(
		CODED(VPORT_MOVING, .vport = spec->name),
		fail_quietly(
			-EBUSY,
			"vport %s is handed over to another host, so the change would be lost: "
			"make it on the vport's new host, or after `migrate rollback`",
			spec->name));
}

int vport_check_release(const struct vport *vport, const struct vport_spec *spec,
			struct force force)
{
	const struct vport_spec *present = vport->spec;
	struct link_event link = {};

	if (!vport->ifindex || spec_is_host(present) || is_waived_by_name(force, CHECK_RUNNING_VM))
		return 0;
	if (streq(spec->dev, present->dev) &&
	    !memcmp(spec->macs, present->macs, sizeof(spec->macs)))
		return 0;
	if (links_get(vport->ifindex, &link) == -ENODEV)
		return 0;
	if (streq(spec->dev, present->dev) &&
	    (spec_is_named(spec, &link) || spec_is_tap(spec, &link)))
		return 0;
	/* --force would not help with another name of the same device. */
	if (links_check_name(spec->dev) < 0)
		return -EINVAL;
	return fail_invalid(
		"vport %s filters a running VM on %s, and the change would release that "
		"device: keep its device and MAC, or give --force=running-vm",
		present->name, present->dev);
}

bool vport_has_operators_quarantine(const struct vport *vport)
{
	const char *tag = spec_quarantine_tag(vport->spec);

	/* The copy that a migration leaves or prepares has the quarantine of another host. */
	if (vport->spec->arriving || vport->spec->released)
		return false;
	return quarantine_tag_lasts(tag);
}

int vport_check_quarantine(const struct vport *vport, const struct vport_spec *spec)
{
	const char *name = vport->spec->name;

	if (!vport_has_operators_quarantine(vport) || !vport->ifindex)
		return 0;
	if (!spec)
		return fail_invalid(
			"vport %s is in quarantine, and its removal would open its VM: run "
			"`dfwctl unquarantine %s` first",
			name, name);
	/* A follower blocks a device before it takes the vport away. */
	if (streq(spec->dev, vport->spec->dev) || spec_follower(vport->spec))
		return 0;
	return fail_invalid("vport %s is in quarantine, and another device would release %s: run "
			    "`dfwctl unquarantine %s` first",
			    name, vport->spec->dev, name);
}

int vport_must_be_ours(const struct instance *instance, const struct vport *vport)
{
	const struct vport_spec *spec = vport->spec;
	const struct vport_pattern *pattern = config_match(&instance->config, spec->dev);

	if (!spec->pattern[0] || !vport->ifindex || !pattern)
		return 0;
	return with_code(CODED(INVALID, .vport = spec->name,
			       .detail = "the host's configuration makes this vport"),
			 fail(-EINVAL,
			      "vport %s is made by [vports \"%s\"] of %s while there is a device "
			      "%s: change it "
			      "there, and reload dfwd",
			      spec->name, pattern->pattern, instance->config_path, spec->dev));
}

/* ---- All ------------------------------------------------------------------------------------- */

static bool prepares(struct realised *realised)
{
	_cleanup_revision_ struct revision *revision = NULL;
	_cleanup_(policy_errors_free) struct policy_errors errors = {};

	return prepare_all(realised, &revision, &errors) == 0;
}

/* Whether the vport may be excluded from compiling, so that it drops everything. That is allowed
 * only for a vport created by a pattern. If the vport already passes traffic, it is allowed only if
 * the policy lacks the vport's profile, as may happen after a policy is reverted. */
static bool may_leave_out(const struct policy *policy, const struct vport *vport)
{
	if (!vport->spec->pattern[0])
		return false;
	return !(vport->config.flags & DFW_VPORT_READY) ||
	       !defines_profile(policy, vport->spec->profile);
}

/* Marks the vports made by patterns that the policy refuses. Returns whether the policy compiles
 * without them. */
static bool leave_out(struct realised *realised)
{
	bool any = false;

	for (size_t i = 0; i < realised->vports->nr; i++)
		if (may_leave_out(realised->policy, realised->vports->list[i]))
			any = realised->vports->list[i]->left_out = true;
	if (!any || !prepares(realised))
		return false;
	for (size_t i = 0; i < realised->vports->nr; i++) {
		struct vport *vport = realised->vports->list[i];

		if (!vport->left_out)
			continue;
		vport->left_out = false;
		vport->left_out = !prepares(realised);
		if (vport->left_out)
			log_warning("vport %s: the policy does not accept it; it denies everything",
				    vport->spec->name);
	}
	return true;
}

int vports_realise(struct realised *realised)
{
	_cleanup_revision_ struct revision *revision = NULL;
	struct policy_errors errors = {};
	int r;

	failure_forget();
	r = prepare_all(realised, &revision, &errors);
	if (r == -EINVAL && realised->policy && leave_out(realised)) {
		policy_errors_free(&errors);
		r = prepare_all(realised, &revision, &errors);
	}
	fail_policy(r, &errors);
	if (r == 0)
		r = revision_commit(revision);
	if (r < 0) {
		realised_fail(realised, r);
		overrides_update(realised);
	}
	return r;
}

void vports_realise_pending(struct realised *realised)
{
	struct remote_vports *remote = &realised->remote;
	_cleanup_revision_ struct revision *revision = NULL;
	struct policy_errors errors = {};

	if (remote->tracks_changes && !dict_size(&remote->unresolved) &&
	    !realised->vports->news.unresolved.nr)
		return;
	if (!realised_lags(realised)) {
		int r = revision_prepare_vports(realised, &(struct wanted){}, &revision, &errors);

		policy_errors_free(&errors);
		if (r == 0)
			r = revision_commit(revision);
		if (r == 0 || vports_realise(realised) == 0)
			return;
	}
	/* Forget the pending changes: the next successful rebuild covers all vports anyway. */
	realised->vports->news.unresolved = (struct slot_set){};
	remote_vports_track(remote, false);
}
