// SPDX-License-Identifier: GPL-2.0
/* Reads the vports of this host from the kernel, their devices and state.db, without dfwd. */
#include "common/base/addr.h"
#include "libdfw/model/vports/vm_selector.h"
#include "libdfw/store/vports.h"
#include "libdfw/pins/flow_table.h"
#include "libdfw/pins/view_pins.h"
#include "ops/rpc/instance.h"
#include "common/base/uuid.h"
#include "ops/vports/vport_view.h"
#include "policy/followed.h"

void vport_reader_open(struct vport_reader *reader, const char *instance, bool reads_state)
{
	*reader = (struct vport_reader){.configs.instance = instance, .reads_state = reads_state};
	device_probe_open(&reader->probe, instance);
}

void vport_reader_close(struct vport_reader *reader)
{
	view_config_reader_close(&reader->configs);
	device_probe_close(&reader->probe);
}

int vport_read(struct vport_reader *reader, const char *name, const struct vport_spec *spec,
	       struct shown_vport *vport)
{
	int r;

	*vport = (struct shown_vport){.name = name, .spec = spec};
	r = view_config_reader_get(&reader->configs, name, &vport->view.config);
	if (r == 0 && reader->reads_state)
		r = vport_read_state(reader->configs.instance, name, &vport->view.state);
	vport->realised = r == 0;
	if (r < 0 && (r != -ENOENT || !spec || !bpffs_mounted()))
		return r;
	vport->device = device_probe_vport(
		&reader->probe, vport->realised ? vport->view.config.slot : DFW_MAX_VPORTS, spec);
	return 0;
}

/* Merges the names of the kernel's vports into the sorted list. Returns 0 or an error of view.h. */
static int add_kernel_names(const char *instance, struct arena *arena, struct string_list *names)
{
	const struct string_list stored = *names;
	struct string_list kernel;
	size_t next = 0;
	const int r = view_vports(instance, arena, &kernel);

	/* Missing maps are no error: between boot and dfwd's start, vports exist only on disk. */
	if (r < 0 && (r != -ENOENT || !bpffs_mounted() || !instance_exists(instance)))
		return r;
	*names = (struct string_list){};
	list_for_each (name, &stored) {
		for (; next < kernel.nr && strcmp(kernel.items[next], *name) <= 0; next++)
			if (!streq(kernel.items[next], *name))
				*list_push(arena, names) = kernel.items[next];
		*list_push(arena, names) = *name;
	}
	for (; next < kernel.nr; next++)
		*list_push(arena, names) = kernel.items[next];
	return 0;
}

/* Implements vports_each_shown(), and without `reads_state` vports_each_device(). */
static int walk_shown_vports(const char *instance, struct vport_page *page,
			     const struct spec_dict *known, bool reads_state,
			     int (*each)(const struct shown_vport *vport, void *data), void *data)
{
	_cleanup_reader_ struct vport_reader reader = {};
	_cleanup_arena_ struct arena arena = {};
	_cleanup_db_ struct db *db = NULL;
	_cleanup_transaction_ struct db_transaction snapshot = {};
	struct string_list names = {};
	int r, store_error = store_open_vports(instance, &db);

	if (db)
		store_error = db_begin(db, DB_READ, &snapshot);
	if (store_error == 0)
		store_error = store_vport_names(db, &arena, &names);
	r = add_kernel_names(instance, &arena, &names);
	if (r < 0)
		return r;
	vport_reader_open(&reader, instance, reads_state);
	if (!page)
		device_probe_read_all(&reader.probe);
	if (!reads_state)
		reader.configs.devices = device_probe_slots(&reader.probe);
	for (size_t i = 0; r == 0 && i < names.nr; i++) {
		const char *name = names.items[i];
		const struct vport_spec *spec = dict_get(known, name);
		_cleanup_spec_ struct vport_spec *stored = NULL;
		struct shown_vport vport;

		if (page && !vport_page_wants(page, name, page->own_host))
			continue;
		if (!spec && store_error == 0) {
			store_error = store_get_vport(db, name, &stored);
			spec = stored;
		}
		r = vport_read(&reader, name, spec, &vport);
		if (r == 0)
			r = each(&vport, data);
		else if (r == -ENOENT) /* it was deleted meanwhile */
			r = 0;
	}
	if (r < 0)
		return r;
	if (store_error == -EPERM)
		return store_error;
	if (store_error < 0)
		return fail(-EBADMSG, "%s", failure_text(store_error));
	return 0;
}

int vports_each_shown(const char *instance, struct vport_page *page,
		      int (*each)(const struct shown_vport *vport, void *data), void *data)
{
	return walk_shown_vports(instance, page, NULL, true, each, data);
}

int vports_each_device(const char *instance, const struct spec_dict *known,
		       int (*each)(const struct shown_vport *vport, void *data), void *data)
{
	return walk_shown_vports(instance, NULL, known, false, each, data);
}

bool vport_is_monitoring(const struct shown_vport *vport)
{
	return vport->realised && dfw_vport_monitors(&vport->view.config, monotonic_ns());
}

json_int_t vport_confirm_left_s(const struct shown_vport *vport)
{
	const struct dfw_vport_config *config = &vport->view.config;

	if (!vport->realised || !(config->flags & DFW_VPORT_MONITOR) || vport_is_monitoring(vport))
		return 0;
	return (json_int_t)config->confirm_until_s - (json_int_t)(monotonic_ns() / 1000000000);
}

/* Returns the seconds for which the vport still picks up connections older than itself. */
static json_int_t vport_adopts_seconds(const struct shown_vport *vport)
{
	const uint64_t until = vport->view.state.adopts_until_ns, now = monotonic_ns();

	if (vport->realised && until > now)
		return (json_int_t)((until - now + 999999999) / 1000000000);
	return 0;
}

/* ---- A vport's status ------------------------------------------------------------------------ */

/* Whether the address is the link-local one of a MAC of the vport (RFC 4291 appendix A). */
static bool is_derived_from_mac(const struct dfw_vport_config *config,
				const struct dfw_addr *address)
{
	for (uint32_t i = 0; i < config->nr_macs && i < DFW_VPORT_MACS; i++) {
		const struct dfw_addr derived = addr_of_mac(config->macs[i].bytes);

		if (memcmp(&derived, address, sizeof(derived)) == 0)
			return true;
	}
	return false;
}

/* Lists the addresses that the kernel enforces. It keeps them all in one list, so their origin is
 * looked up in the stored values of `status`. */
static void describe_addresses(const struct dfw_vport_config *config, struct arena *arena,
			       struct vport_status *status)
{
	const struct vport_status stored = *status;

	status->settings.ips = (struct string_list){};
	status->settings.shared_ips = (struct string_list){};
	status->learned_ips = (struct string_list){};
	for (uint32_t i = 0; i < config->nr_addresses && i < DFW_VPORT_ADDRESSES; i++) {
		const struct dfw_addr *address = &config->addresses[i];
		struct string_list *list = &status->settings.ips;
		uint32_t bits = config->address_bits[i];
		char text[PREFIX_TEXT_LEN];

		if (config->address_flags[i] & DFW_ADDRESS_OFFERED)
			continue;
		if (!bits)
			bits = DFW_ADDR_BITS;
		prefix_format(address, bits, text);
		if (!string_list_has(&stored.settings.ips, text)) {
			if (string_list_has(&stored.settings.shared_ips, text))
				list = &status->settings.shared_ips;
			else if (string_list_has(&stored.learned_ips, text))
				list = &status->learned_ips;
			else if (is_derived_from_mac(config, address))
				list = &status->local.derived_ips;
		}
		*list_push(arena, list) = arena_strdup(arena, text);
	}
}

/* Adds the counters, and replaces the stored values by those that the kernel enforces. */
static void describe_kernel(const struct view_vport *view, struct arena *arena,
			    struct vport_status *status)
{
	const struct dfw_vport_config *config = &view->config;
	_cleanup_json_ json_t *vlans = must_have(vlans_to_json(&config->vlans));
	char uuid[UUID_TEXT_LEN], mac[MAC_TEXT_LEN];

	status->uuid = arena_strdup(arena, uuid_format(config->uuid, uuid));
	status->epoch = (int64_t)config->epoch;
	status->ready = config->flags & DFW_VPORT_READY;
	status->held = config->flags & DFW_VPORT_HELD;
	status->steering_tag = config->steering_tag;

	status->local.slot = SOME_I64(config->slot);
	status->local.flows = SOME_I64((int64_t)confirmed_count(&view->state));
	status->local.live_flows = SOME_I64((int64_t)live_count(&view->state));
	status->local.max_flows = SOME_I64(config->profile.max_flows);
	status->local.tombstones_lost = SOME_I64(view->state.tombstones_lost);
	status->local.flows_unreported = SOME_I64(view->state.flows_unreported);
	status->local.names_evicted = SOME_I64(view->state.names_evicted);
	status->local.dns_unread = SOME_I64(view->state.dns_unread);

	status->settings.macs = (struct string_list){};
	for (uint32_t i = 0; i < config->nr_macs && i < DFW_VPORT_MACS; i++) {
		mac_format(config->macs[i].bytes, mac);
		*list_push(arena, &status->settings.macs) = arena_strdup(arena, mac);
	}
	describe_addresses(config, arena, status);
	record_decode(vlan_item_list, vlans, arena, &status->settings.vlans);
}

void vport_describe_device(const struct view_device *device, struct vport_status *status)
{
	status->attached = device->state == DEVICE_FILTERED;
	status->blocked = device->state == DEVICE_BLOCKED;
	status->open = device->open;
}

static void describe_spec(const struct vport_spec *spec, struct arena *arena,
			  struct vport_status *status)
{
	_cleanup_json_ json_t *json = must_have(spec_to_json(spec));
	char uuid[UUID_TEXT_LEN], address[ADDR_TEXT_LEN];

	record_decode(vport_settings, json, arena, &status->settings);
	record_decode(optional_vm_record, spec->record, arena, &status->record);
	status->uuid = arena_strdup(arena, uuid_format(spec->uuid, uuid));
	status->epoch = (int64_t)spec->epoch;
	status->vm_stopped = spec->vm_stopped;
	status->no_carrier = spec->no_carrier;
	status->learns_by_default = spec_learns_by_default(spec);
	status->local.found = spec->found;
	status->local.pattern = arena_strdup(arena, spec->pattern);
	for (size_t i = 0; i < spec->nr_learned; i++)
		*list_push(arena, &status->learned_ips) =
			arena_strdup(arena, addr_format(&spec->learned[i], address));
}

void vport_describe(const struct shown_vport *vport, struct arena *arena, struct vport_info *info)
{
	info->name = arena_strdup(arena, vport->name);
	info->status = (struct vport_status){
		.monitoring = vport_is_monitoring(vport),
		.local.confirm_left_s = vport_confirm_left_s(vport),
		.local.adopts = vport_adopts_seconds(vport) > 0,
	};
	if (vport->spec)
		describe_spec(vport->spec, arena, &info->status);
	vport_describe_device(&vport->device, &info->status);
	if (vport->realised)
		describe_kernel(&vport->view, arena, &info->status);
	vport_update_state(&info->status, STATUS_FROM_HOST);
}

int vport_read_status(const char *instance, const char *name, struct arena *arena,
		      struct vport_reading *reading)
{
	_cleanup_reader_ struct vport_reader reader = {};
	_cleanup_spec_ struct vport_spec *spec = NULL;
	_cleanup_db_ struct db *db = NULL;
	struct shown_vport vport;
	int r = store_open_vports(instance, &db);

	if (r == 0)
		r = store_get_vport(db, name, &spec);
	if (r < 0)
		return r;
	vport_reader_open(&reader, instance, true);
	r = vport_read(&reader, name, spec, &vport);
	if (r < 0)
		return pins_fail(instance, name, r);
	reading->adopts_s = SOME_I64(vport_adopts_seconds(&vport));
	vport_describe(&vport, arena, &reading->vport);
	return 0;
}

/* ---- Pages of a listing ---------------------------------------------------------------------- */

/* Whether an item of the list, which may be NULL, contains the text. */
static bool any_contains(const struct string_list *list, const char *text)
{
	if (!list)
		return false;
	list_for_each (item, list)
		if (strstr(*item, text))
			return true;
	return false;
}

struct vm_nic vport_info_nic(struct arena *arena, const struct vport_info *vport)
{
	const struct vport_settings *settings = &vport->status.settings;
	const struct vm_nic given = {.vport = vport->name,
				     .id = string_map_get(&settings->tags, FOLLOW_ID_TAG),
				     .vm = settings->vm,
				     .vm_id = settings->vm_id};

	return vm_nic_complete(arena, given);
}

bool vport_is_selected(const struct vport_info *vport, const struct string_list *selectors)
{
	_cleanup_arena_ struct arena arena = {};
	const struct vm_nic nic = vport_info_nic(&arena, vport);

	return vm_selectors_match(selectors, &nic, &vport->status.settings.tags);
}

/* Whether the text is a selector that means the vport, or is in its name, an address or a tag. */
static bool vport_matches(const struct vport_info *vport, const char *text)
{
	const struct vport_settings *settings = &vport->status.settings;

	if (!vm_selector_is_name(text) &&
	    vport_is_selected(vport, &(struct string_list){LIST_ITEMS(&text, 1)}))
		return true;
	if (strchr(text, '='))
		return false;
	if (streq(text, "quarantined") && string_map_get(&settings->tags, POLICY_QUARANTINE))
		return true;
	list_for_each (tag, &settings->tags)
		if (strstr(tag->value, text))
			return true;
	if (strstr(string_or(settings->vm, ""), text) || streq(settings->vm_id, text))
		return true;
	return strstr(vport->name, text) || any_contains(&settings->macs, text) ||
	       any_contains(&settings->ips, text) || any_contains(&settings->shared_ips, text) ||
	       any_contains(&vport->status.learned_ips, text);
}

struct vport_page vport_page_begin(const struct vport_list_arguments *arguments)
{
	struct vport_page page = {
		.arguments = arguments, .skip = (size_t)arguments->skip, .left = SIZE_MAX};

	if (arguments->most)
		page.left = (size_t)arguments->most;
	if (arguments->names)
		list_for_each (name, arguments->names)
			string_set_add(&page.names, *name);
	return page;
}

void vport_page_end(struct vport_page *page)
{
	dict_clear(&page->names);
}

/* Counts a matching vport, and returns whether it comes before the page. */
static bool is_skipped(struct vport_page *page)
{
	if (!page->skip)
		return false;
	page->skip--;
	return true;
}

bool vport_page_wants(struct vport_page *page, const char *name, const char *host)
{
	const struct vport_list_arguments *arguments = page->arguments;

	if (arguments->names && !dict_has(&page->names, name))
		return false;
	if (arguments->on && !streq(string_or(host, ""), arguments->on))
		return false;
	return arguments->match || arguments->select.nr || !is_skipped(page);
}

bool vport_page_takes(struct vport_page *page, const struct vport_info *vport)
{
	const struct string_list *select = &page->arguments->select;
	const char *match = page->arguments->match;

	if ((match && !vport_matches(vport, match)) ||
	    (select->nr && !vport_is_selected(vport, select)))
		return false;
	if ((match || select->nr) && is_skipped(page))
		return false;
	page->left--;
	return true;
}
