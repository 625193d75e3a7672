// SPDX-License-Identifier: GPL-2.0
#include "addr.h"
#include "api/model/vport.h"
#include "api/pins/view_pins.h"
#include "instance.h"
#include "operation.h"
#include "uuid.h"
#include "policy/policy.h"
#include "vport_view.h"

int vports_stored(const char *instance, json_t **stored)
{
	_cleanup_json_ json_t *file = NULL;
	int r = state_json(instance, "vports.json", &file);
	json_t *entry;
	size_t i;

	if (r < 0 && r != -ENOENT)
		return state_json_or_fail(instance, "vports.json", "", &file);
	if (r == 0 && !json_is_array(json_object_get(file, "vports")))
		return fail(-EIO,
			    "vports.json of instance '%s' is damaged: it has no list of vports",
			    instance);
	*stored = json_object();
	json_array_foreach (json_object_get(file, "vports"), i, entry)
		json_object_set(*stored, json_text(entry, "name"), entry);
	return *stored ? 0 : -ENOMEM;
}

struct attached_search {
	const char *instance;
	uint32_t bank;
	json_t *names;
};

/* Takes an element of `port_slots`. */
static int add_attached_name(const void *ifindex, const void *slot, void *data)
{
	const struct attached_search *search = data;
	struct dfw_vport_config config;
	int r = config_active(search->instance, *(const uint32_t *)slot, search->bank, &config);

	(void)ifindex;
	if (r != 0)
		return r;
	return json_object_setn_new_nocheck(search->names, config.name,
					    strnlen(config.name, sizeof(config.name)), json_true());
}

json_t *vports_with_devices(const char *instance)
{
	_cleanup_close_ int slots = instance_map_open(instance, "port_slots", sizeof(uint32_t));
	_cleanup_json_ json_t *names = json_object();
	struct dfw_revision revision;
	struct dfw_layout layout;

	if (slots < 0 || view_active(instance, &layout, &revision) < 0 ||
	    map_each(slots, add_attached_name,
		     &(struct attached_search){instance, revision.bank, names}) < 0)
		return NULL;
	return TAKE_PTR(names);
}

/* Reads only the pin of the vport's config. */
static int read_pinned_config(const char *instance, const char *name, struct view_vport *view)
{
	_cleanup_close_ int fd = vport_name_valid(name) ? vport_map_open(instance, name, "config",
									 sizeof(view->config))
							: -ENOENT;

	return fd < 0 ? fd : array_read(fd, 0, &view->config);
}

/* Implements vport_read(). `read` fills in the view. */
static int read_shown_vport(struct device_probe *probe, const char *name, const json_t *stored,
			    struct shown_vport *vport,
			    int (*read)(const char *, const char *, struct view_vport *))
{
	int r;

	*vport = (struct shown_vport){.name = name, .stored = json_object_get(stored, name)};
	r = read(probe->instance, name, &vport->view);
	vport->realised = r == 0;
	if (r < 0 && (r != -ENOENT || !vport->stored || !bpffs_mounted()))
		return r;
	vport->device = device_probe_vport(
		probe, vport->realised ? vport->view.config.slot : DFW_MAX_VPORTS, vport->stored);
	return 0;
}

int vport_read(struct device_probe *probe, const char *name, const json_t *stored,
	       struct shown_vport *vport)
{
	return read_shown_vport(probe, name, stored, vport, view_vport);
}

/* Implements vports_each_shown(). With `whole`, only the vports that it names are read whole. */
static int walk_shown_vports(const char *instance, const json_t *stored, const json_t *whole,
			     size_t skip, int (*each)(const struct shown_vport *vport, void *data),
			     void *data)
{
	_cleanup_probe_ struct device_probe probe = {};
	_cleanup_json_ json_t *names = json_array();
	struct shown_vport vport;
	char **kernel = NULL;
	const json_t *entry;
	const char *name;
	size_t i, nr = 0;
	int r = view_vports(instance, &kernel, &nr);

	/* After boot and before dfwd, a vport is on disk only. */
	if (r < 0 && (r != -ENOENT || !bpffs_mounted() || !instance_exists(instance)))
		return r;
	for (i = 0; i < nr; i++)
		if (!json_object_get(stored, kernel[i]))
			json_array_append_new(names, json_pack("{s:s}", "name", kernel[i]));
	names_free(kernel, nr);
	json_object_foreach ((json_t *)stored, name, entry)
		json_array_append(names, (json_t *)entry);
	r = json_sort_by(names, "name");
	device_probe_open(&probe, instance);
	for (i = skip; r == 0 && (entry = json_array_get(names, i)); i++) {
		name = json_text(entry, "name");
		r = read_shown_vport(&probe, name, stored, &vport,
				     !whole || json_object_get(whole, name) ? view_vport
									    : read_pinned_config);
		r = r == -ENOENT ? 0 : r ?: each(&vport, data);
	}
	return r < 0 ? r : 0;
}

int vports_each_shown(const char *instance, const json_t *stored, size_t skip,
		      int (*each)(const struct shown_vport *vport, void *data), void *data)
{
	return walk_shown_vports(instance, stored, NULL, skip, each, data);
}

int vports_each_device(const char *instance, const json_t *stored,
		       int (*each)(const struct shown_vport *vport, void *data), void *data)
{
	_cleanup_json_ json_t *attached = vports_with_devices(instance);

	return walk_shown_vports(instance, stored, attached, 0, each, data);
}

bool vport_json_quarantined(const json_t *vport)
{
	return json_object_get(json_object_get(vport, "tags"), POLICY_QUARANTINE);
}

const char *vport_state_text(const json_t *vport, enum device_state device, bool realised)
{
	const bool monitoring = json_is_true(json_object_get(vport, "monitoring"));

	if (device == DEVICE_OPEN || device == DEVICE_BLOCKED)
		return device == DEVICE_OPEN ? "open" : "blocked";
	if (json_text(vport, "duplicate"))
		return "duplicate";
	if (json_text(vport, "conflict"))
		return "conflict";
	if (!realised)
		return "not realised";
	if (device == DEVICE_ABSENT)
		return "no device";
	if (!json_is_true(json_object_get(vport, "ready")) && !monitoring)
		return "no policy";
	if (json_is_true(json_object_get(vport, "held")))
		return "moving";
	if (monitoring)
		return "monitoring";
	return vport_json_quarantined(vport) ? "quarantined" : "enforcing";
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
	return (json_int_t)config->trial_until_s - (json_int_t)(monotonic_ns() / 1000000000);
}

/* Returns the seconds for which the vport still picks up connections older than itself. */
static json_int_t vport_adopts_seconds(const struct shown_vport *vport)
{
	const uint64_t until = vport->view.state.adopts_until_ns, now = monotonic_ns();

	return vport->realised && until > now ? (json_int_t)((until - now + 999999999) / 1000000000)
					      : 0;
}

/* The members of vport_json() that dfwd's file has: the key, the key there, and the value if the
 * file lacks it, for json_pack(). */
static const char *const stored_members[][3] = {
	{"dev", "dev", "n"},
	{"profile", "profile", "n"},
	{"share", "share", "n"},
	{"mode", "mode", "n"},
	{"type", "type", "n"},
	{"pattern", "pattern", "n"},
	{"tags", "tags", "{}"},
	{"macs", "macs", "[]"},
	{"ips", "ips", "[]"},
	{"shared_ips", "shared_ips", "[]"},
	{"derived_ips", "derived", "[]"},
	{"learned_ips", "learned", "[]"},
	{"vlans", "vlans", "[]"},
	{"networks", "networks", "[]"},
	{"uuid", "uuid", "n"},
};

/* Returns the member that lists an address. Only dfwd's file records the origin of addresses. */
static const char *address_member(const struct shown_vport *vport, const struct dfw_addr *address,
				  const char *text)
{
	static const char *const origins[][2] = {
		{"ips", "ips"}, {"shared_ips", "shared_ips"}, {"learned_ips", "learned"}};
	const struct dfw_vport_config *config = &vport->view.config;
	const json_t *entry;
	size_t k;

	for (size_t i = 0; i < ARRAY_SIZE(origins); i++)
		json_array_foreach (json_object_get(vport->stored, origins[i][1]), k, entry)
			if (strcmp(json_string_value(entry) ?: "", text) == 0)
				return origins[i][0];
	for (uint32_t i = 0; i < config->nr_macs && i < DFW_VPORT_MACS; i++) {
		const struct dfw_addr of_mac = addr_of_mac(config->macs[i].bytes);

		if (memcmp(&of_mac, address, sizeof(of_mac)) == 0)
			return "derived_ips";
	}
	return "ips";
}

/* Replaces the members of the file by those that the kernel has. */
static void add_kernel(json_t *json, const struct shown_vport *vport)
{
	const struct dfw_vport_config *config = &vport->view.config;
	const struct dfw_vport_state *state = &vport->view.state;
	char text[PREFIX_TEXT_LEN];
	json_t *kernel = json_pack(
		"{s:[], s:[], s:[], s:[], s:[], s:o, s:s, s:I, s:b, s:b, s:I, s:I, s:I, s:I, s:I, "
		"s:I}",
		"macs", "ips", "shared_ips", "derived_ips", "learned_ips", "vlans",
		vlans_to_json(&config->vlans), "uuid", uuid_format(config->uuid, text), "epoch",
		(json_int_t)config->epoch, "ready", !!(config->flags & DFW_VPORT_READY), "held",
		!!(config->flags & DFW_VPORT_HELD), "slot", (json_int_t)config->slot, "flows",
		(json_int_t)state->flows, "max_flows", (json_int_t)config->profile.max_flows,
		"graves_lost", (json_int_t)state->graves_lost, "flows_unreported",
		(json_int_t)state->flows_unreported, "names_evicted",
		(json_int_t)state->names_evicted);

	json_object_update_new(json, kernel);
	for (uint32_t i = 0; i < config->nr_macs && i < DFW_VPORT_MACS; i++)
		json_array_append_new(json_object_get(json, "macs"),
				      json_string(mac_format(config->macs[i].bytes, text)));
	for (uint32_t i = 0; i < config->nr_addresses && i < DFW_VPORT_ADDRESSES; i++) {
		const struct dfw_addr *address = &config->addresses[i];

		prefix_format(address, config->address_bits[i] ?: DFW_ADDR_BITS, text);
		json_array_append_new(json_object_get(json, address_member(vport, address, text)),
				      json_string(text));
	}
}

json_t *vport_json(const struct shown_vport *vport)
{
	const enum device_state device = vport->device.state;
	json_t *json = json_pack("{s:s}", "name", vport->name);
	json_t *unrealised = json_pack(
		"{s:I, s:b, s:s?, s:n, s:b, s:b, s:b, s:n, s:n, s:n, s:n, s:n, s:n}", "epoch",
		json_number(vport->stored, "epoch"), "attached", device == DEVICE_FILTERED, "open",
		open_reason_name(vport->device.open), "state", "ready", false, "held", false,
		"adopts", vport_adopts_seconds(vport) > 0, "slot", "flows", "max_flows",
		"graves_lost", "flows_unreported", "names_evicted");

	for (size_t i = 0; i < ARRAY_SIZE(stored_members); i++) {
		json_t *value =
			json_deep_copy(json_object_get(vport->stored, stored_members[i][1]));

		json_object_set_new(json, stored_members[i][0],
				    value ?: json_pack(stored_members[i][2]));
	}
	json_object_update_new(json, unrealised);
	if (vport_is_monitoring(vport))
		json_object_set_new(json, "monitoring", json_true());
	if (vport_confirm_left_s(vport))
		json_object_set_new(json, "confirm_left_s",
				    json_integer(vport_confirm_left_s(vport)));
	if (json_is_true(json_object_get(vport->stored, "vm_stopped")))
		json_object_set_new(json, "vm_stopped", json_true());
	if (json_is_true(json_object_get(vport->stored, "found")))
		json_object_set_new(json, "found", json_true());
	if (vport->realised)
		add_kernel(json, vport);
	json_object_set_new(json, "state",
			    json_string(vport_state_text(json, device, vport->realised)));
	/* Further fields of <api/model/vport.h> are shown as the file has them. */
	for (size_t i = 0; i < nr_vport_fields; i++) {
		const char *key = vport_fields[i].key;

		if (vport_fields[i].option && !json_object_get(json, key))
			json_object_set(json, key,
					json_object_get(vport->stored, key) ?: json_null());
	}
	return json;
}

int vport_read_json(const char *instance, const char *name, const json_t *entry, json_t **json,
		    json_int_t *adopts_s)
{
	_cleanup_json_ json_t *stored = entry ? json_pack("{s:O}", name, entry) : NULL;
	_cleanup_probe_ struct device_probe probe = {};
	struct shown_vport vport;
	int r = entry ? 0 : vports_stored(instance, &stored);

	if (r < 0)
		return r;
	device_probe_open(&probe, instance);
	r = vport_read(&probe, name, stored, &vport);
	if (r < 0)
		return pins_fail(instance, name, r);
	*json = vport_json(&vport);
	*adopts_s = vport_adopts_seconds(&vport);
	return 0;
}

/* Whether the vport has the tag K=V; or else has the text in its name, an address or a tag. */
static bool vport_has_text(const json_t *vport, const char *text)
{
	static const char *const lists[] = {"ips", "shared_ips", "learned_ips", "learned", "macs"};
	json_t *tags = json_object_get(vport, "tags"), *item;
	const char *equals = strchr(text, '='), *key;
	size_t k;

	if (equals) {
		item = json_object_getn(tags, text, (size_t)(equals - text));
		return json_is_string(item) && strcmp(json_string_value(item), equals + 1) == 0;
	}
	for (size_t i = 0; i < ARRAY_SIZE(lists); i++)
		json_array_foreach (json_object_get(vport, lists[i]), k, item)
			if (strstr(json_string_value(item) ?: "", text))
				return true;
	json_object_foreach (tags, key, item)
		if (strstr(json_string_value(item) ?: "", text))
			return true;
	return strstr(json_text_or(vport, "name", ""), text);
}

struct vport_page vport_page_begin(const json_t *arguments, size_t *first)
{
	struct vport_page page = {.match = json_text(arguments, "match"),
				  .on = json_text(arguments, "on"),
				  .skip = (size_t)json_number(arguments, "skip"),
				  .most = (size_t)json_number(arguments, "most") ?: SIZE_MAX,
				  .list = json_array()};

	*first = page.match || page.on ? 0 : page.skip;
	page.skip -= *first;
	return page;
}

int vport_page_add(struct vport_page *page, json_t *vport)
{
	if ((page->match && !vport_has_text(vport, page->match)) ||
	    (page->on && strcmp(json_text_or(vport, "host", ""), page->on) != 0))
		return 0;
	if (page->skip)
		page->skip--;
	else if (json_array_append(page->list, vport) < 0)
		return -ENOMEM;
	return json_array_size(page->list) >= page->most;
}

json_t *vports_narrowed(const json_t *vports, const json_t *arguments)
{
	size_t i;
	struct vport_page page = vport_page_begin(arguments, &i);
	_cleanup_json_ json_t *list = page.list;
	int r = 0;

	for (; r == 0 && i < json_array_size(vports); i++)
		r = vport_page_add(&page, json_array_get(vports, i));
	return r < 0 ? NULL : TAKE_PTR(list);
}
