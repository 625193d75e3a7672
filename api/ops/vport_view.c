// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "addr.h"
#include "api/model/vport.h"
#include "api/pins/view_pins.h"
#include "instance.h"
#include "operation.h"
#include "uuid.h"
#include "policy/policy.h"
#include "vport_view.h"

/* Returns {name: vport}, because callers look up thousands of vports. */
static json_t *index_by_name(const json_t *list)
{
	json_t *named = json_object(), *entry;
	size_t i;

	json_array_foreach (list, i, entry)
		if (json_text(entry, "name"))
			json_object_set(named, json_text(entry, "name"), entry);
	return named;
}

int vports_stored(const char *instance, json_t **stored)
{
	_cleanup_json_ json_t *file = NULL;
	int r = state_json(instance, "vports.json", &file);

	/* dfwd adds a vport to the file in place, and may have done so just now. */
	if (r == -EBADMSG)
		r = state_json(instance, "vports.json", &file);
	if (r < 0 && r != -ENOENT)
		return state_json_or_fail(instance, "vports.json", "", &file);
	if (r == 0 && !json_is_array(json_object_get(file, "vports")))
		return fail(-EIO,
			    "vports.json of instance '%s' is damaged: it has no list of vports",
			    instance);
	*stored = index_by_name(json_object_get(file, "vports"));
	return *stored ? 0 : -ENOMEM;
}

int vport_read(struct device_probe *probe, const char *name, const json_t *stored,
	       struct shown_vport *vport)
{
	int r;

	*vport = (struct shown_vport){.name = name, .stored = json_object_get(stored, name)};
	r = view_vport(probe->instance, name, &vport->view);
	vport->realised = r == 0;
	if (r < 0 && (r != -ENOENT || !vport->stored || !bpffs_mounted()))
		return r;
	vport->device = device_probe_vport(
		probe, name, vport->realised ? vport->view.config.slot : DFW_MAX_VPORTS,
		vport->stored);
	return 0;
}

int vports_each_shown(const char *instance, const json_t *stored,
		      int (*each)(const struct shown_vport *vport, void *data), void *data)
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
	json_array_foreach (names, i, entry) {
		r = r ?: vport_read(&probe, json_text(entry, "name"), stored, &vport);
		r = r == -ENOENT ? 0 : r ?: each(&vport, data);
	}
	return r;
}

bool vport_json_quarantined(const json_t *vport)
{
	return json_object_get(json_object_get(vport, "tags"), POLICY_QUARANTINE);
}

const char *vport_state_text(const struct shown_vport *vport)
{
	if (vport->device.state == DEVICE_OPEN)
		return "open";
	if (vport->device.state == DEVICE_BLOCKED)
		return "shut";
	if (!vport->realised)
		return "not realised";
	if (vport->device.state == DEVICE_ABSENT)
		return "no device";
	if (!vport_ready(vport))
		return "no policy";
	if (vport_held(vport))
		return "moving";
	return vport_json_quarantined(vport->stored) ? "quarantined" : "enforcing";
}

static json_t *macs_json(const struct shown_vport *vport)
{
	const struct dfw_vport_config *config = &vport->view.config;
	char text[MAC_TEXT_LEN];
	json_t *list;

	if (!vport->realised)
		return json_deep_copy(json_object_get(vport->stored, "macs"));
	list = json_array();
	for (uint32_t i = 0; i < config->nr_macs && i < DFW_VPORT_MACS; i++)
		json_array_append_new(list, json_string(mac_format(config->macs[i].bytes, text)));
	return list;
}

/* The origin of a vport's address. Only dfwd's file records it, not the kernel. */
enum address_source {
	SOURCE_GIVEN,
	SOURCE_SHARED,	/* given, and to other vports as well */
	SOURCE_DERIVED, /* from its MAC */
	SOURCE_LEARNED,
};

static bool is_stored(const struct shown_vport *vport, const char *key, const char *text)
{
	const json_t *entry;
	size_t i;

	json_array_foreach (json_object_get(vport->stored, key), i, entry)
		if (json_is_string(entry) && strcmp(json_string_value(entry), text) == 0)
			return true;
	return false;
}

static bool is_of_mac(const struct dfw_vport_config *config, const struct dfw_addr *addr)
{
	for (uint32_t i = 0; i < config->nr_macs && i < DFW_VPORT_MACS; i++) {
		const struct dfw_addr of_mac = addr_of_mac(config->macs[i].bytes);

		if (memcmp(&of_mac, addr, sizeof(of_mac)) == 0)
			return true;
	}
	return false;
}

static enum address_source address_source(const struct shown_vport *vport,
					  const struct dfw_addr *addr, const char *text)
{
	if (is_stored(vport, "ips", text))
		return SOURCE_GIVEN;
	if (is_stored(vport, "shared_ips", text))
		return SOURCE_SHARED;
	if (is_stored(vport, "learned", text))
		return SOURCE_LEARNED;
	return is_of_mac(&vport->view.config, addr) ? SOURCE_DERIVED : SOURCE_GIVEN;
}

static json_t *addresses_json(const struct shown_vport *vport, enum address_source source,
			      const char *stored)
{
	const struct dfw_vport_config *config = &vport->view.config;
	char text[PREFIX_TEXT_LEN];
	json_t *list;

	if (!vport->realised)
		return json_deep_copy(json_object_get(vport->stored, stored));
	list = json_array();
	for (uint32_t i = 0; i < config->nr_addresses && i < DFW_VPORT_ADDRESSES; i++) {
		const struct dfw_addr *address = &config->addresses[i];
		const uint8_t bits = config->address_bits[i];

		prefix_format(address, bits ? bits : DFW_ADDR_BITS, text);
		if (address_source(vport, address, text) == source)
			json_array_append_new(list, json_string(text));
	}
	return list;
}

static json_t *vlans_json(const struct shown_vport *vport)
{
	return vport->realised ? vlans_to_json(&vport->view.config.vlans)
			       : json_deep_copy(json_object_get(vport->stored, "vlans"));
}

static json_t *uuid_json(const struct shown_vport *vport)
{
	char text[UUID_TEXT_LEN];

	if (!vport->realised)
		return json_deep_copy(json_object_get(vport->stored, "uuid"));
	return json_string(uuid_format(vport->view.config.uuid, text));
}

static json_t *or_null(json_t *json)
{
	return json ? json : json_null();
}

static json_t *or_empty(json_t *json, json_t *empty)
{
	if (!json)
		return empty;
	json_decref(empty);
	return json;
}

static json_int_t vport_epoch(const struct shown_vport *vport)
{
	return vport->realised ? (json_int_t)vport->view.config.epoch
			       : json_number(vport->stored, "epoch");
}

bool vport_ready(const struct shown_vport *vport)
{
	return vport->realised && (vport->view.config.flags & DFW_VPORT_READY);
}

bool vport_held(const struct shown_vport *vport)
{
	return vport->realised && (vport->view.config.flags & DFW_VPORT_HELD);
}

json_int_t vport_adopts_seconds(const struct shown_vport *vport)
{
	const uint64_t until = vport->view.state.adopts_until_ns, now = monotonic_ns();

	return vport->realised && until > now ? (json_int_t)((until - now + 999999999) / 1000000000)
					      : 0;
}

/* Adds the fields from dfwd's file; null if the vport is not in it. */
static void add_stored(json_t *json, const struct shown_vport *vport)
{
	static const char *const keys[] = {"dev", "profile", "share", "pattern"};

	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		json_object_set_new(json, keys[i],
				    or_null(json_copy(json_object_get(vport->stored, keys[i]))));
	json_object_set_new(
		json, "tags",
		or_empty(json_deep_copy(json_object_get(vport->stored, "tags")), json_object()));
}

static void add_identity(json_t *json, const struct shown_vport *vport)
{
	json_object_set_new(json, "macs", or_empty(macs_json(vport), json_array()));
	json_object_set_new(json, "ips",
			    or_empty(addresses_json(vport, SOURCE_GIVEN, "ips"), json_array()));
	json_object_set_new(
		json, "shared_ips",
		or_empty(addresses_json(vport, SOURCE_SHARED, "shared_ips"), json_array()));
	json_object_set_new(
		json, "derived_ips",
		or_empty(addresses_json(vport, SOURCE_DERIVED, "derived"), json_array()));
	json_object_set_new(
		json, "learned_ips",
		or_empty(addresses_json(vport, SOURCE_LEARNED, "learned"), json_array()));
	json_object_set_new(json, "vlans", or_empty(vlans_json(vport), json_array()));
	json_object_set_new(json, "uuid", or_null(uuid_json(vport)));
	json_object_set_new(json, "epoch", json_integer(vport_epoch(vport)));
}

/* Adds the fields from the kernel; null if the vport is not in it. */
static void add_kernel(json_t *json, const struct shown_vport *vport)
{
	const struct view_vport *view = &vport->view;
	const struct {
		const char *key;
		json_int_t number;
	} numbers[] = {
		{"slot", view->config.slot},
		{"flows", view->state.flows},
		{"max_flows", view->config.profile.max_flows},
		{"graves_lost", (json_int_t)view->state.graves_lost},
		{"flows_unreported", (json_int_t)view->state.flows_unreported},
	};

	json_object_set_new(json, "attached", json_boolean(vport->device.state == DEVICE_FILTERED));
	json_object_set_new(json, "open", json_pack("s?", open_reason_name(vport->device.open)));
	json_object_set_new(json, "state", json_string(vport_state_text(vport)));
	json_object_set_new(json, "ready", json_boolean(vport_ready(vport)));
	json_object_set_new(json, "held", json_boolean(vport_held(vport)));
	json_object_set_new(json, "adopts", json_boolean(vport_adopts_seconds(vport) > 0));
	for (size_t i = 0; i < ARRAY_SIZE(numbers); i++)
		json_object_set_new(json, numbers[i].key,
				    vport->realised ? json_integer(numbers[i].number)
						    : json_null());
}

/* Fields of <api/model/vport.h> that have no place above. */
static void add_others(json_t *json, const struct shown_vport *vport)
{
	for (size_t i = 0; i < nr_vport_fields; i++) {
		const char *key = vport_fields[i].key;

		if (vport_fields[i].option && !json_object_get(json, key))
			json_object_set_new(
				json, key,
				or_null(json_deep_copy(json_object_get(vport->stored, key))));
	}
}

json_t *vport_json(const struct shown_vport *vport)
{
	json_t *json = json_pack("{s:s}", "name", vport->name);

	add_stored(json, vport);
	add_identity(json, vport);
	add_kernel(json, vport);
	add_others(json, vport);
	return json;
}
