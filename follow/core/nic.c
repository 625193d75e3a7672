// SPDX-License-Identifier: GPL-2.0
/* Decides what one NIC of the followed platform needs on this host: nothing, a new or changed
 * vport, the vport that another host has, or a quarantine. An operator's vport is one that was
 * created by hand rather than by dfw-follow. */
#include <net/if.h>

#include "common/base/addr.h"
#include "libdfw/model/vports/links.h"
#include "libdfw/model/valid_names.h"
#include "ops/cluster/migration_records.h"
#include "follow/core/vports.h"

#define RENEW_SECONDS 60
#define HOST_IS_FULL  "this host has %zu NICs with rules, and takes no more"

/* ---- Finding its vport ----------------------------------------------------------------------- */

/* Whether a vport that has the NIC's MAC filters some other device. That can happen because guests
 * may choose any MAC. */
static bool filters_other_device(const struct vport_info *vport, bool is_local,
				 const struct vport_update *wanted)
{
	struct link_event link;
	unsigned int ifindex;
	uint8_t mac[6];

	if (!has_text(wanted->dev) || streq(vport->status.settings.dev, wanted->dev))
		return false;
	ifindex = if_nametoindex(wanted->dev);
	if (device_is_found_by_mac(wanted->dev))
		return is_local && vport->status.attached && ifindex;
	if (!ifindex || links_get(ifindex, &link) < 0)
		return vport->status.attached;
	return mac_parse(first_mac(wanted), mac) < 0 || !link_has_guest(&link, mac);
}

/* Returns the follower's vport for the NIC, or else one that an operator has made for it, or
 * NULL. */
static struct vport_info *find_vport(const struct vport_task *task, const struct vport_index *index)
{
	const struct wanted_vport *wanted = &task->nic->wanted;
	const struct follow *follow = task->pass->follow;
	struct vport_info *vport = dict_get(&index->by_id, wanted->id);

	if (!vport)
		vport = clusters_find_vport(task, index);
	if (vport || wanted->rehearsed)
		return vport;
	vport = dict_get(&index->by_mac, first_mac(&wanted->settings));
	if (!vport || existing_tag(vport, FOLLOW_TAG))
		return NULL;
	if (follow->takes_ownership || follow->hook_only)
		return vport;
	if (filters_other_device(vport, index == task->pass->here, &wanted->settings))
		return NULL;
	return vport;
}

/* Returns the vport of a deleted NIC that filters this NIC's device, or NULL. That happens if a
 * guest is replaced between two rounds. Deleting the vport could open the device, so the NIC gets
 * it. */
static struct vport_info *find_predecessor(const struct vport_task *task)
{
	const char *dev = task->nic->wanted.settings.dev;

	if (!task->runs || !has_text(dev) || task->pass->follow->one_guest)
		return NULL;
	dict_for_each (vport, &task->pass->here->by_id)
		if (vport->status.attached &&
		    !(vport->status.held && task->nic->wanted.rehearsed) &&
		    streq(vport->status.settings.dev, dev) &&
		    !dict_has(&task->pass->nics, dict_key(vport)))
			return vport;
	return NULL;
}

static const struct vport_info *same_id_elsewhere(const struct vport_task *task)
{
	const struct vport_index *elsewhere = vports_elsewhere(task->pass);
	const struct vport_info *vport = dict_get(&elsewhere->by_id, task->nic->wanted.id);

	if (vport)
		return vport;
	return clusters_find_vport(task, elsewhere);
}

static bool belongs_to_operator(const struct vport_pass *pass, const struct vport_info *vport)
{
	if (existing_tag(vport, FOLLOW_CLUSTER_TAG) && pass->here->cluster[0])
		return false;
	return !existing_id(pass->here, vport) && !pass->follow->takes_ownership;
}

static bool name_is_taken(struct vport_pass *pass, const char *name)
{
	return dict_has(&pass->here->by_name, name) ||
	       dict_has(&vports_elsewhere(pass)->by_name, name);
}

const char *vport_task_choose_name(const struct vport_task *task)
{
	const char *requested = task->nic->wanted.name;
	char name[DFW_VPORT_NAME_LEN];

	/* The original must find its own name free. */
	if (task->nic->wanted.rehearsed && !task->nic->duplicate_since)
		requested = arena_printf(task->arena, "copy-%.50s", requested);
	snprintf(name, sizeof(name), "%s", requested);
	for (unsigned int n = 2; name_is_taken(task->pass, name); n++)
		snprintf(name, sizeof(name), "%.52s-%u", requested, n);
	return arena_strdup(task->arena, name);
}

/* ---- Reasons for a quarantine ---------------------------------------------------------------- */

/* Whether the NIC's vport is attached to the tap of another guest with the same MAC. dfwd attaches
 * a vport to the first tap that has its MAC. */
static bool has_tap_of_duplicate(const struct vport_task *task, const struct vport_info *own)
{
	const struct nic *duplicate = task->nic->same_mac;

	return duplicate && own->status.attached && has_text(own->status.settings.dev) &&
	       streq(own->status.settings.dev, duplicate->wanted.settings.dev) &&
	       own == dict_get(&task->pass->here->by_mac, existing_mac(own));
}

/* Whether the NIC is a container's, in a network local to this host. Its MAC need not be unique in
 * the cluster: Docker derives the MAC from the IP address, and every host uses the same addresses
 * behind its NAT. */
static bool is_local_container(const struct wanted_vport *wanted)
{
	const char *network = string_or(strings_first(wanted->settings.networks), "");

	return wanted->ifindex &&
	       strncmp(network, FOLLOW_LOCAL_NETWORK, strlen(FOLLOW_LOCAL_NETWORK)) == 0;
}

static bool is_doubtful(const struct vport_info *vport)
{
	return existing_tag(vport, DOUBT_TAG) != NULL;
}

/* Whether dfwd takes the vport's guest for a copy of this NIC's, to which it must then yield. */
static bool is_copy_of(const struct vport_info *vport, const struct vport_task *task)
{
	const struct vm_record *record = vport->status.record;

	return is_doubtful(vport) && record && record->original &&
	       string_list_has(&record->original->vms, vport_task_vm_id(task));
}

/* Returns why the NIC must not have its MAC, or NULL. `own` is its vport on any host, or NULL.
 *
 * If two guests have the same MAC, the one whose vport had it first keeps it, unless that guest is
 * stopped and the other runs. This function looks for duplicates on the other hosts, since dfwd
 * itself refuses a MAC that another vport of this host has. */
static const char *mac_fault(const struct vport_task *task, const struct vport_info *own)
{
	const struct nic *nic = task->nic;
	const char *mac = first_mac(&nic->wanted.settings);
	const bool has_mac_already = own && streq(existing_mac(own), mac);
	const struct vport_info *holder;

	if (!mac || is_local_container(&nic->wanted) || nic->wanted.rehearsed)
		return NULL;
	if (nic->wanted.in_launcher && own && string_list_has(&own->status.settings.macs, mac))
		return NULL;
	if (has_mac_already && has_tap_of_duplicate(task, own))
		return arena_printf(task->arena, "%s runs with its MAC %s", nic->same_mac->object,
				    mac);
	if (has_mac_already && !is_doubtful(own) && (!nic->same_mac || own->status.attached))
		return NULL;
	holder = dict_get(&vports_elsewhere(task->pass)->by_mac, mac);
	if (!holder || holder == own || launcher_succeeds(task, holder) || is_copy_of(holder, task))
		return NULL;
	if (!holder->status.attached && (has_mac_already || task->runs))
		return NULL;
	/* A host that is down may only be cut off, with the guest still running. */
	if (holder->status.cluster.lost || holder->status.state == VPORT_STATE_UNKNOWN)
		return arena_printf(
			task->arena,
			"mac %s belongs to vport %s of host %s already; that host is "
			"down, and if its guest is gone for good, run `dfwctl vport del %s`",
			mac, holder->name, holder->status.host, holder->name);
	return arena_printf(task->arena, "mac %s belongs to vport %s of host %s already", mac,
			    holder->name, holder->status.host);
}

/* Whether dfwd has attached a stopped guest's vport to this NIC's tap, which has the same MAC. That
 * happens when libvirt starts a guest without the hook. */
static bool has_borrowed_vport(const struct vport_task *task, const struct vport_info *holder)
{
	const struct nic *owner =
		dict_get(&task->pass->nics, existing_id(task->pass->here, holder));
	const char *dev = task->nic->wanted.settings.dev;

	return owner && !nic_runs_here(owner) && holder->status.attached &&
	       streq(holder->status.settings.dev, dev);
}

/* Takes the NIC's MAC from the vport of a stopped guest on this host, as when a backup is restored
 * beside the original. If that fails, dfwd refuses the MAC, which quarantines the running NIC. */
static void take_mac_from_stopped_nic(const struct vport_task *task)
{
	struct vport_pass *pass = task->pass;
	struct vport_info *holder =
		dict_get(&pass->here->by_mac, first_mac(&task->nic->wanted.settings));
	const char *dev;
	bool may_leave_tap;

	if (!holder || holder == task->vport || !existing_id(pass->here, holder))
		return;
	/* All NICs of a starting guest count as running, although they have no device yet. */
	if (pass->follow->one_guest && dict_has(&pass->nics, existing_id(pass->here, holder)))
		return;
	dev = holder->status.settings.dev;
	may_leave_tap = has_borrowed_vport(task, holder) && device_is_guarded(pass->follow, dev);
	if (task->nic->wanted.rehearsed && !may_leave_tap)
		return;
	if (is_copy_of(holder, task) && !device_is_found_by_mac(dev)) {
		vport_release_addresses(task, holder);
		failure_forget();
		return;
	}
	if (!may_leave_tap && !existing_is_idle(pass->follow, holder))
		return;
	if (device_is_found_by_mac(dev)) {
		/* A vport that finds its device by its MAC cannot exist without one, so delete
		 * it. */
		if (existing_quarantine(holder) != OPERATORS_QUARANTINE)
			existing_delete(pass, holder);
	} else if (!if_nametoindex(dev)) {
		vport_release_addresses(task, holder);
	}
	failure_forget();
}

/* Frees capacity by deleting the vport of a stopped guest, sparing those that an operator has
 * customised. Returns whether one was deleted. */
static bool evict_stopped_nic(struct vport_pass *pass)
{
	dict_for_each (vport, &pass->here->with_rules) {
		if (has_text(vport->status.settings.mode) || has_text(vport->status.settings.share))
			continue;
		if (existing_is_idle(pass->follow, vport) && existing_delete(pass, vport) == 0)
			return true;
	}
	return false;
}

/* Whether the host's limit on NICs with rules leaves room for this one. A running guest may evict a
 * stopped guest's vport to make room. */
static bool reserve_rule_sets(const struct vport_task *task)
{
	const struct vport_dict *with_rules = &task->pass->here->with_rules;
	const struct wanted_vport *wanted = &task->nic->wanted;
	const size_t max = task->pass->follow->vports.max_nics;

	if (max == 0 || filters_host(&wanted->settings) || dict_has(with_rules, wanted->id))
		return true;
	/* Stopped NICs leave one slot free. Otherwise a running NIC that stays in quarantine would
	 * evict one of them in each round. */
	if (!task->runs)
		return dict_size(with_rules) + 1 < max;
	return dict_size(with_rules) < max || evict_stopped_nic(task->pass);
}

/* Returns why the NIC cannot have its rules, or NULL. */
static const char *rules_fault(const struct vport_task *task)
{
	const struct vports_state *state = &task->pass->follow->vports;
	const struct wanted_vport *wanted = &task->nic->wanted;
	const char *ruled_mac = dict_get(&state->ruled_macs, wanted->id);

	/* A new guest may reuse the VM id, and so the NIC ids, of a destroyed one, but must not get
	 * its rules. */
	if (ruled_mac && !streq(ruled_mac, string_or(first_mac(&wanted->settings), "")))
		return "the active rules are those of an earlier NIC";
	if (!reserve_rule_sets(task))
		return arena_printf(task->arena, HOST_IS_FULL, state->max_nics);
	return NULL;
}

/* Quarantines the vport of an instance that has ended, and takes the VM's MAC and addresses from
 * it. Returns fail() with a warning. */
static int close_replaced(const struct vport_task *task)
{
	const int r = vport_task_close(task);

	if (r < 0)
		return r;
	return fail(-EINVAL, "its instance of the VM %s has ended; its vport is in quarantine",
		    launcher_vm(task));
}

/* Closes the vport of a NIC that has `closed_for`. Returns fail(), as vport_task_write(). */
static int close_copy(const struct vport_task *task)
{
	const struct follow *follow = task->pass->follow;
	const int r = vport_task_close(task);
	/* The follower opens it if the original turns out to have ended, so it may start. */
	const bool may_open = task->nic->duplicate_since && follow->one_guest && !follow->hook_only;

	if (r < 0)
		return r;
	return fail(may_open ? -ECANCELED : -EINVAL, "%s; its vport is in quarantine",
		    task->nic->closed_for);
}

/* Writes the vport, in quarantine if the NIC must not have its MAC or lacks its rules. */
static int check_and_write(struct vport_task *task, const struct vport_info *own)
{
	struct wanted_vport wanted = task->nic->wanted;
	const bool finds_device_by_mac = task->vport && !has_text(wanted.settings.dev);
	const char *fault = mac_fault(task, own), *warning = NULL;
	int r;

	if (wanted.is_replaced)
		return close_replaced(task);
	if (task->nic->closed_for) {
		take_mac_from_stopped_nic(task);
		return close_copy(task);
	}
	if (wanted.standby_for && launcher_must_be_closed(task))
		return vport_task_close(task);
	wanted.settings.profile = profile_for_addresses(task, own);
	if (wanted.offers_ips)
		warning = launcher_choose_ips(task, own, &wanted.settings);
	if (!fault)
		fault = rules_fault(task);
	else if (!finds_device_by_mac)
		wanted.settings.macs = strings_new(task->arena);
	if (fault)
		wanted.fault = fault;
	if (task->runs && !wanted.fault)
		take_mac_from_stopped_nic(task);
	if (wanted.ips_optional)
		warning = remove_taken_addresses(task, own, &wanted.settings);
	r = owned_nic_hold_back(task, own, &wanted.settings, &warning);
	if (r == 0)
		r = vport_task_write(task, &wanted);
	if (r == 0 && warning)
		return fail(-ECANCELED, "%s", warning);
	if (r == 0)
		return launcher_report_loss(task);
	return r;
}

/* ---- Live migration -------------------------------------------------------------------------- */

static bool nic_arrives(const struct vport_task *task)
{
	return task->runs && task->nic->wanted.place == GUEST_ELSEWHERE;
}

void note_device_absent(struct follow *follow, const struct vport_info *vport)
{
	const bool had_device = dict_remove(&follow->vports.with_device, vport->name);

	if ((had_device || follow->reader->knows_devices) && vport->status.held &&
	    existing_is_expected(follow, vport)) {
		log_notice("vport %s does not arrive", vport->name);
		follow_command(follow, migrate_rollback, &(struct migrate_arguments){vport->name});
	}
}

/* Lets the vport pick up the connections of a guest that brings no flows. */
static int adopt_connections(const struct vport_task *task)
{
	const struct vport_edit_arguments edit = {.target.name = task->vport->name,
						  .adopt = SOME_I64(ADOPT_SECONDS)};

	if (task->nic->wanted.never_adopts)
		return 0;
	return follow_command(task->pass->follow, vport_set, &edit);
}

/* dfwd counts the time from the device's first frame, but that may not be the guest's. */
static bool adoption_ends_soon(const struct vport_task *task)
{
	const struct vport_name_arguments arguments = {task->vport->name};
	struct vport_reading now;

	return task->vport->status.local.adopts &&
	       follow_query(task->pass->follow, vport_read_back, task->arena, &arguments, &now) ==
		       0 &&
	       now.adopts_s.value < ADOPT_SECONDS - RENEW_SECONDS;
}

/* A migrating vport comes with the name that its device has on the source host. */
static int rename_device(const struct vport_task *task)
{
	const char *dev = task->nic->wanted.settings.dev;
	const struct vport_edit_arguments edit = {.target.name = task->vport->name,
						  .update.dev = dev};

	if (device_is_found_by_mac(dev) || streq(dev, task->vport->status.settings.dev))
		return 0;
	return follow_command(task->pass->follow, vport_set, &edit);
}

/* Handles the new device of an arriving NIC whose vport this host has already. When a guest
 * migrates back, dfwd creates a held vport by itself, but does not fetch its flows. */
static int begin_arrival(const struct vport_task *task)
{
	const struct vport_info *vport = task->vport, *source = same_id_elsewhere(task);
	struct follow *follow = task->pass->follow;
	int r;

	if (!vport->status.held || !source || !source->status.attached || follow->runs_anyway)
		return adopt_connections(task);
	if (existing_is_expected(follow, vport)) {
		if (follow->one_guest)
			string_set_add(&follow->vports.prepared, vport->name);
		return 0;
	}
	r = arrival_begin(task, source);
	/* If the source stays silent, the guest will find only an old copy of its flows. */
	if (r == -EBUSY && !follow->one_guest && source->status.cluster.lost &&
	    !vport->status.local.adopts) {
		const char *why = arena_strdup(task->arena, failure_text(r));

		adopt_connections(task);
		return fail(r, "%s", why);
	}
	/* After other failures, the vport is pulled when its guest has arrived. */
	if (r == -ESTALE || r == -EBUSY)
		return r;
	return 0;
}

static int note_device_present(const struct vport_task *task)
{
	struct string_set *with_device = &task->pass->follow->vports.with_device;
	const bool is_new = string_set_add(with_device, task->vport->name);
	int r = 0;

	if (task->vport->status.held)
		r = rename_device(task);
	if (r == 0 && nic_arrives(task)) {
		if (is_new)
			r = begin_arrival(task);
		else if (adoption_ends_soon(task))
			r = adopt_connections(task);
	}
	if (r < 0 && is_new)
		dict_remove(with_device, task->vport->name);
	return r;
}

static bool has_sent(const struct vport_info *vport)
{
	struct link_event link;

	return vport->status.attached && links_find(vport->status.settings.dev, &link) == 0 &&
	       link.received > 0;
}

/* Tells dfwsyncd that the guest of a held vport runs here, which ends the hold within a bound. The
 * platform may only have created the guest's device so far, so it needs a second witness: a frame
 * on that device, or the loss of the source's. */
static int finish_arrival(const struct vport_task *task)
{
	const struct migrate_activate_arguments activate = {.vport = task->vport->name,
							    .wait_ms = SOME_I64(0)};
	const struct vport_info *source = find_vport(task, vports_elsewhere(task->pass));
	struct follow *follow = task->pass->follow;

	if (!source)
		return 0;
	if (!source->status.attached || source->status.cluster.lost)
		return follow_command(follow, migrate_activate, &activate);
	/* dfwsyncd refuses if the frames are from an earlier stay of the guest. */
	if (has_sent(task->vport) && follow_command(follow, migrate_activate, &activate) == 0)
		return 0;
	failure_forget();
	follow->vports.awaits_other_host = true;
	return 0;
}

/* ---- A vport that this host lacks ------------------------------------------------------------ */

/* Returns all that an operator's vport takes from its NIC: the device's name, which is specific to
 * the host, and the VLANs of a trunk. */
static struct vport_update device_settings(const struct nic *nic)
{
	const struct vport_update *wanted = &nic->wanted.settings;
	struct vport_update settings = {};

	if (!device_is_found_by_mac(wanted->dev))
		settings.dev = wanted->dev;
	if (wanted->vlans && wanted->vlans->nr > 0)
		settings.vlans = wanted->vlans;
	return settings;
}

/* Fetches the vport of another host, without its flows. */
static int fetch_vport(struct vport_task *task, const struct vport_info *remote)
{
	task->base.target.name = remote->name;
	task->base.moved = true;
	if (!belongs_to_operator(task->pass, remote))
		return check_and_write(task, remote);
	task->base.update = device_settings(task->nic);
	return follow_command(task->pass->follow, vport_add, &task->base);
}

/* Whether the platform still reports a guest here whose device is gone. The guest may have
 * migrated, and its vport must not be pulled back. */
static bool has_left(const struct vport_task *task)
{
	const struct wanted_vport *wanted = &task->nic->wanted;
	const struct follow *follow = task->pass->follow;

	if (!follow->host || follow->one_guest || filters_host(&wanted->settings))
		return false;
	return wanted->place == GUEST_RUNS_HERE && has_text(wanted->settings.dev) &&
	       !if_nametoindex(wanted->settings.dev);
}

/* A stopped guest that migrates here from another cluster has another id here. Its record and its
 * quarantine come along only with its vport. */
static const struct vport_info *find_stopped_arrival(const struct vport_task *task)
{
	const struct wanted_vport *wanted = &task->nic->wanted;

	if (task->runs || !wanted->may_have_migrated)
		return NULL;
	task->pass->follow->vports.awaits_other_host |= wanted->migrates;
	return clusters_find_vport(task, vports_elsewhere(task->pass));
}

/* A vport of its own would keep an arriving guest from getting the source's later. Returns 0, or
 * fail() if its device can stay blocked until the source has marked that one. */
static int await_source(const struct vport_task *task)
{
	const struct vport_info *source = clusters_find_unmarked(task);
	struct follow *follow = task->pass->follow;

	if (!source || !device_is_guarded(follow, task->nic->wanted.settings.dev))
		return 0;
	follow->vports.awaits_other_host = true;
	return fail(-EBUSY,
		    "mac %s belongs to vport %s, which host %s does not report as migrating",
		    existing_mac(source), source->name, source->status.host);
}

static int provide_vport(struct vport_task *task)
{
	struct follow *follow = task->pass->follow;
	const struct wanted_vport *wanted = &task->nic->wanted;
	const bool is_host = filters_host(&wanted->settings);
	const struct vport_info *remote = find_stopped_arrival(task);
	bool migrates_live;
	int r;

	if (remote)
		return fetch_vport(task, remote);
	if (!task->runs && wanted->may_have_migrated && clusters_await_source(task)) {
		follow->vports.awaits_other_host = true;
		return VPORT_NOT_NEEDED;
	}
	if (!task->runs && wanted->place == GUEST_ELSEWHERE)
		return VPORT_NOT_NEEDED;
	if (has_left(task))
		return VPORT_NOT_NEEDED;
	/* Filter the host's own traffic only once its rules are active, to avoid a lockout. */
	if (is_host && !follow->tiers.equal)
		return VPORT_NOT_NEEDED;
	remote = find_vport(task, vports_elsewhere(task->pass));
	if (remote && (!task->runs || dict_has(&follow->vports.expected, remote->name)))
		return VPORT_NOT_NEEDED;
	if (!remote && !task->replaces && follow->hook_only && follow->only_existing)
		return fail(-ENOENT, "it has no vport: `dfwctl vport add` makes one");
	r = remote ? 0 : await_source(task);
	if (r < 0)
		return r;

	/* A host without capacity must not take the vport of a guest that still runs on the source
	 * host. */
	migrates_live = remote && remote->status.attached && nic_arrives(task);
	if ((!task->runs || migrates_live) && !reserve_rule_sets(task))
		return fail(-ENOSPC, "it has no vport yet: " HOST_IS_FULL, follow->vports.max_nics);
	if (migrates_live && !follow->runs_anyway) {
		r = arrival_begin(task, remote);
		if (r == 0)
			return VPORT_NOT_NEEDED;
		if (r == -ESTALE || r == -EBUSY)
			return r;
	}

	task->base.adopt = wanted->adopt;
	/* A new container's device has been blocked while it had no vport, so it has no established
	 * connections to pick up midstream. */
	if (wanted->ifindex && !follow->guards.stale && !task->is_renamed)
		task->base.adopt = SOME_I64(0);
	if (nic_arrives(task) && !wanted->never_adopts)
		task->base.adopt = SOME_I64(ADOPT_SECONDS);
	if (is_host)
		task->base.confirm = SOME_I64(0);
	if (remote)
		return fetch_vport(task, remote);
	if (nic_arrives(task) && wanted->in_launcher)
		launcher_note_loss(task);
	task->base.target.name = vport_task_choose_name(task);
	return check_and_write(task, NULL);
}

/* ---- A vport that this host has -------------------------------------------------------------- */

/* Whether this host must give up a vport that another host has also created. The host with the
 * device wins, or else the one whose name sorts first. */
static bool loses_tie(const struct follow *follow, const struct vport_info *duplicate)
{
	return duplicate->status.attached || strcmp(duplicate->status.host, follow->host) <= 0;
}

static bool needs_rename(const struct vport_task *task)
{
	const struct wanted_vport *wanted = &task->nic->wanted;

	if (streq(wanted->name, task->vport->name) || wanted->place == GUEST_ELSEWHERE ||
	    wanted->in_launcher || wanted->rehearsed)
		return false;
	if (task->vport->status.attached || existing_quarantine(task->vport) != NO_QUARANTINE ||
	    is_doubtful(task->vport))
		return false;
	return vport_name_valid(wanted->name) && !name_is_taken(task->pass, wanted->name);
}

/* Whether the vport should be deleted, and recreated if needed, once it has no device and is not
 * migrating. */
static bool is_obsolete(const struct vport_task *task)
{
	const struct vport_info *vport = task->vport, *duplicate = NULL;

	/* The vport is identified only by the name of a deleted tap, which another guest may
	 * get. */
	if (!existing_mac(vport) && !has_text(task->nic->wanted.settings.dev))
		return true;
	if (vport->status.cluster.conflict)
		duplicate = same_id_elsewhere(task);
	if (duplicate)
		return loses_tie(task->pass->follow, duplicate);
	return needs_rename(task);
}

/* Recreates a deleted vport. With the same MAC, it gets the operator's settings back. */
static int replace_vport(struct vport_task *task)
{
	task->vport = NULL;
	task->replaces = true;
	return provide_vport(task);
}

/* The target pod has other tags and addresses than the source. The vport needs them before the
 * guest arrives. */
static int update_held_launcher(struct vport_task *task)
{
	int r;

	task->base.target.name = task->vport->name;
	if (task->nic->wanted.place == GUEST_ELSEWHERE)
		r = launcher_renew_preparation(task);
	else
		r = finish_arrival(task);
	if (r == 0)
		r = check_and_write(task, task->vport);
	if (r < 0 && r != -ECANCELED)
		return vport_task_stalls(task, r);
	return r;
}

/* dfwd re-creates a vport that has left this host when a device with its name appears. The guest
 * may have been deleted since, and the device be that of a new one with its id. */
static bool is_of_deleted_guest(const struct vport_task *task)
{
	const char *mac = first_mac(&task->nic->wanted.settings);

	return mac && existing_mac(task->vport) && !streq(mac, existing_mac(task->vport)) &&
	       !find_vport(task, vports_elsewhere(task->pass));
}

static int take_over_returned(struct vport_task *task)
{
	const struct vport_info *returned = TAKE_PTR(task->vport);

	task->base.target.name = returned->name;
	task->base.moved = true;
	return check_and_write(task, returned);
}

static int update_held_vport(struct vport_task *task)
{
	struct follow *follow = task->pass->follow;
	/* A hook is called before its guest runs. */
	const bool has_arrived = task->runs && !nic_arrives(task) && !follow->one_guest;

	follow->vports.awaits_guest |= nic_arrives(task);
	if (task->nic->wanted.in_launcher)
		return update_held_launcher(task);
	/* The guest needs this cluster's rules before it resumes. */
	if (existing_is_foreign(task->pass->here, task->vport)) {
		task->base.target.name = task->vport->name;
		task->pass->must_repeat = true;
		return check_and_write(task, task->vport);
	}
	if (!has_arrived)
		return 0;
	if (is_of_deleted_guest(task))
		return take_over_returned(task);
	return finish_arrival(task);
}

/* Puts an operator's vport on the device of a guest that starts. */
static int connect_operators_vport(const struct vport_task *task)
{
	const struct vport_info *vport = task->vport;
	const char *present = vport->status.settings.dev;
	struct vport_edit_arguments edit = {.target.name = vport->name,
					    .update = device_settings(task->nic)};

	if (streq(edit.update.dev, present))
		edit.update.dev = NULL;
	if (vport->status.attached && if_nametoindex(present)) {
		if (!edit.update.dev)
			return 0;
		return fail(-EEXIST, "vport %s has its MAC, and filters %s", vport->name, present);
	}
	if (!edit.update.dev && !edit.update.vlans)
		return 0;
	return follow_command(task->pass->follow, vport_set, &edit);
}

static int update_vport(struct vport_task *task)
{
	const struct vport_info *vport = task->vport;
	struct vport_pass *pass = task->pass;
	struct follow *follow = pass->follow;
	int r = 0;

	/* Profile and tags are read from dfwd's database, which may briefly disagree with the
	 * kernel. */
	if (!has_text(vport->status.settings.profile) && !follow->one_guest)
		return fail(-EAGAIN, "dfwd is adding or removing vport %s", vport->name);
	if (belongs_to_operator(pass, vport)) {
		if (follow->one_guest)
			return connect_operators_vport(task);
		if (vport->status.held && !task->nic->wanted.in_launcher)
			update_held_vport(task);
		return fail(-EEXIST, "an operator's vport, %s, has its MAC: see --take-ownership",
			    vport->name);
	}
	if (task->runs)
		r = note_device_present(task);
	else
		note_device_absent(follow, vport);
	if (r < 0)
		return r;
	if (vport->status.held)
		return update_held_vport(task);
	/* An operator's vport becomes the guest's first, so that a new name loses nothing. */
	if (!existing_id(pass->here, vport) && needs_rename(task)) {
		task->base.target.name = vport->name;
		r = check_and_write(task, vport);
		if (r < 0)
			return r;
		vport = task->vport = dict_get(&pass->here->by_name, task->base.target.name);
	}
	task->is_renamed = bound_vport_is_renamed(task);
	if (task->is_renamed && existing_delete(pass, vport) == 0)
		return replace_vport(task);
	if (is_obsolete(task) && existing_is_idle(follow, vport) &&
	    existing_delete(pass, vport) == 0)
		return replace_vport(task);
	task->base.target.name = vport->name;
	return check_and_write(task, vport);
}

int nic_reconcile(struct vport_pass *pass, const struct nic *nic)
{
	_cleanup_arena_ struct arena arena = {};
	struct vport_task task = {
		.pass = pass,
		.arena = &arena,
		.nic = nic,
		.runs = pass->follow->one_guest || nic_runs_here(nic),
	};
	int r;

	task.vport = find_vport(&task, pass->here);
	if (pass->follow->reader->knows_devices) {
		r = launcher_free_device(&task);
		if (r != 0)
			return r;
	}
	if (task.runs)
		clusters_free_device(&task);
	if (!task.vport)
		task.vport = find_predecessor(&task);
	if (clusters_guest_arrives(&task)) {
		struct nic *arriving = arena_copy(&arena, nic, sizeof(*nic));

		arriving->wanted.place = GUEST_ELSEWHERE;
		task.nic = arriving;
	}
	if (!task.vport)
		return provide_vport(&task);
	return update_vport(&task);
}
