// SPDX-License-Identifier: GPL-2.0
/* Derives the vports of a libvirt domain from its interfaces, and from dfw's part of its
 * metadata. */
#include "common/system/device_name.h"
#include "import/firewall.h"
#include "follow/libvirt/libvirt.h"
#include "follow/libvirt/xml.h"

#define METADATA     "urn:dfw vport"
#define SETTINGS     "ip tag profile network vlan"
#define MAX_WARNINGS 20
/* Interface types whose traffic crosses no network device of the host, and so cannot be
 * filtered. */
#define TYPES_WITHOUT_DEVICE "hostdev user vhostuser vdpa mcast udp server client null vds"

/* In the file of a running domain or network, an element with its status encloses the usual
 * root. */
static const struct xml_element *find_top(const struct xml_element *document, const char *name)
{
	if (xml_child(document, name))
		return xml_child(document, name);
	return xml_child(xml_child(document, NULL), name);
}

static void add_local_network(struct arena *arena, struct string_map *map, const char *key,
			      const char *name)
{
	if (key)
		*list_push(arena, map) = (struct string_entry){key, name};
	keyed_sort(map);
}

void libvirt_network(struct arena *arena, struct libvirt_host *host, const char *xml)
{
	const struct xml_element *network = find_top(xml_parse(arena, xml), "network");
	const char *bridge = xml_attribute(xml_child(network, "bridge"), "name");
	const char *mode = xml_attribute(xml_child(network, "forward"), "mode"), *name;

	strings_add(arena, &host->bridges, bridge);
	/* A network without <forward> is isolated, and the mode is NAT unless it is given. */
	if (!bridge || (mode && !streq(mode, "nat")))
		return;
	name = follow_local_network(arena, bridge);
	add_local_network(arena, &host->local_by_name, xml_child_text(arena, network, "name"),
			  name);
	add_local_network(arena, &host->local_by_bridge, bridge, name);
}

/* ---- The settings of an interface ------------------------------------------------------------ */

static struct string_map *read_tags(struct arena *arena, const char *text, const char *uuid)
{
	struct string_map *tags = arena_new(arena, struct string_map, 1);
	const struct string_list *words = strings_split(arena, text);

	list_for_each (word, words) {
		char *value = arena_strdup(arena, *word);
		const char *key = strsep(&value, "=");

		/* With a value of its choice, a domain could use another guest's flows. */
		if (streq(key, SIBLINGS_TAG))
			tags_add(arena, tags, key, uuid);
		else
			tags_add(arena, tags, key, string_or(value, ""));
	}
	return tags;
}

/* Returns a child of <interface>, preferring that in <actual>, where libvirt records the settings
 * in effect while the domain runs. */
static const struct xml_element *actual_child(const struct xml_element *interface, const char *name)
{
	const struct xml_element *child = xml_child(xml_child(interface, "actual"), name);

	if (child)
		return child;
	return xml_child(interface, name);
}

/* Returns the VLANs whose tags reach the guest. A single <tag> is that of an access port. */
static struct string_list *read_vlans(struct arena *arena, const struct xml_element *interface,
				      const char *requested)
{
	const struct xml_element *vlan = actual_child(interface, "vlan"),
				 *first = xml_child(vlan, NULL);
	const bool is_trunk = streq(xml_attribute(vlan, "trunk"), "yes") || (first && first->next);
	struct string_list *vlans = strings_split(arena, requested);

	if (requested || !is_trunk)
		return vlans;
	xml_for_each_child (tag, vlan) {
		const char *id = xml_attribute(tag, "id");

		if (!streq(xml_attribute(tag, "nativeMode"), "untagged") && !streq(id, "0"))
			strings_add(arena, vlans, id);
	}
	return vlans;
}

/* A filter may list the source of DHCP and of probes, which dfw allows anyway. */
static void add_parameters(struct arena *arena, const struct xml_element *interface,
			   const char *name, struct string_list *ips)
{
	xml_for_each_child (parameter, xml_child(interface, "filterref")) {
		const char *value = xml_attribute(parameter, "value");

		if (streq(xml_attribute(parameter, "name"), name) &&
		    !word_listed("0.0.0.0 ::", value))
			strings_add(arena, ips, value);
	}
}

static struct string_list *read_addresses(struct arena *arena, const struct xml_element *interface,
					  const char *given, struct string_list *warnings)
{
	struct string_list *ips = strings_split(arena, given), ips6 = {};

	if (ips->nr > 0)
		return follow_without_lengths(arena, ips);
	add_parameters(arena, interface, "IP", ips);
	add_parameters(arena, interface, "IPV6", &ips6);
	/* Without IP libvirt learns the IPv4 address, but a vport with an address learns none. */
	if (ips->nr > 0)
		strings_extend(arena, ips, &ips6);
	else if (ips6.nr > 0)
		strings_add(
			arena, warnings,
			"its filter's parameter IPV6 is not used, so that its IPv4 address is "
			"learned: add the parameter IP, or give its addresses in dfw's metadata");
	return follow_without_lengths(arena, ips);
}

static struct string_list *read_networks(struct arena *arena, const struct libvirt_host *host,
					 const struct xml_element *interface, const char *requested)
{
	const struct xml_element *source = xml_child(interface, "source");
	const struct string_entry *local =
		keyed_find(&host->local_by_name, xml_attribute(source, "network"));

	if (!local)
		local = keyed_find(&host->local_by_bridge, xml_attribute(source, "bridge"));
	if (requested || !local)
		return strings_split(arena, requested);
	return strings_of(arena, local->value);
}

/* ---- Domains --------------------------------------------------------------------------------- */

struct domain_reader {
	struct arena *arena;
	const struct libvirt_host *host;
	struct follow_object *object;
	enum guest_place place;
	bool has_migrated;
	struct string_set ids;	 /* ids of the NICs read so far */
	struct string_list macs; /* of all their interfaces */

	/* The following describe the XML document that is being read. */
	const char *name;
	const char *uuid;
	const struct xml_element *metadata;
	DICT_OF(unsigned int) nr_with_mac;
};

/* Returns the metadata for one NIC: its <nic>, or else that for all NICs. */
static const struct xml_element *metadata_of(const struct domain_reader *reader, const char *mac)
{
	xml_for_each_child (element, reader->metadata)
		if (strcasecmp(string_or(xml_attribute(element, "mac"), ""), mac) == 0)
			return element;
	return reader->metadata;
}

static const char *inherited(const struct domain_reader *reader, const struct xml_element *own,
			     const char *name)
{
	return string_or(xml_attribute(own, name), xml_attribute(reader->metadata, name));
}

static struct vport_update read_settings(const struct domain_reader *reader,
					 const struct xml_element *interface, const char *mac)
{
	const struct xml_element *own = metadata_of(reader, mac);
	const char *profile = inherited(reader, own, "profile");
	const char *ips = own != reader->metadata ? xml_attribute(own, "ip") : NULL;
	struct arena *arena = reader->arena;

	return (struct vport_update){
		.dev = string_or(xml_attribute(xml_child(interface, "target"), "dev"), ""),
		.macs = strings_of(arena, mac),
		.ips = read_addresses(arena, interface, ips, &reader->object->warnings),
		.vlans = follow_vlans(arena,
				      read_vlans(arena, interface, inherited(reader, own, "vlan"))),
		.networks = read_networks(arena, reader->host, interface,
					  inherited(reader, own, "network")),
		.tags = read_tags(arena, inherited(reader, own, "tag"), reader->uuid),
		.profile = has_text(profile) ? profile : reader->host->profile,
	};
}

/* Returns a NIC's id, "UUID/MAC". libvirt lets several NICs of a guest have the same MAC, so
 * duplicates get a counter appended. */
static const char *next_id(struct domain_reader *reader, const char *mac)
{
	unsigned int *count = dict_ensure(&reader->nr_with_mac, mac, free);
	const unsigned int nr_before = (*count)++;

	if (nr_before == 0)
		return arena_printf(reader->arena, "%s/%s", reader->uuid, mac);
	return arena_printf(reader->arena, "%s/%s/%u", reader->uuid, mac, nr_before);
}

static const char *type_of(const struct xml_element *interface)
{
	const struct xml_element *actual = xml_child(interface, "actual");

	return xml_attribute(actual ? actual : interface, "type");
}

static bool has_tap(const struct xml_element *interface)
{
	return !word_listed("direct " TYPES_WITHOUT_DEVICE, type_of(interface));
}

/* Returns the name that the operator has given to the tap, or NULL if libvirt names it. */
static const char *chosen_name(const struct xml_element *interface)
{
	const char *name = xml_attribute(xml_child(interface, "target"), "dev");

	if (!has_text(name) || device_name_matches(LIBVIRT_TAPS, name))
		return NULL;
	return name;
}

/* Requests a guard for the interface's device: a rule that blocks it until it has a vport. Returns
 * false if the device can pass traffic before then. */
static bool guard_interface(struct domain_reader *reader, const struct xml_element *interface)
{
	if (!has_tap(interface))
		return false;
	strings_add(reader->arena, &reader->object->bridges,
		    xml_attribute(actual_child(interface, "source"), "bridge"));
	if (!chosen_name(interface))
		return true;
	return follow_guard_device(reader->arena, reader->object, chosen_name(interface),
				   streq(type_of(interface), "ethernet"));
}

/* Sets the NIC apart if its domain, its bridge or its network is marked for a rehearsal. */
static void mark_rehearsal(const struct domain_reader *reader, const struct xml_element *interface,
			   struct wanted_vport *vport)
{
	const char *bridge = xml_attribute(actual_child(interface, "source"), "bridge");
	const char *network = xml_attribute(xml_child(interface, "source"), "network");
	const bool is_on_marked = follow_rehearses_on(reader->host->rehearsal, bridge) ||
				  follow_rehearses_on(reader->host->rehearsal, network);

	if (!is_on_marked && !streq(xml_attribute(reader->metadata, "rehearsal"), "yes"))
		return;
	vport->rehearsed = true;
	vport->id = follow_copy_id(reader->arena, vport->id, NULL);
	if (!is_on_marked)
		vport->unmarked_bridge = string_or(bridge, "");
}

static void read_interface(struct domain_reader *reader, const struct xml_element *interface,
			   unsigned int nic)
{
	const bool is_guarded = guard_interface(reader, interface);
	const char *type = type_of(interface);
	const char *mac = xml_attribute(xml_child(interface, "mac"), "address");
	const char *id = next_id(reader, string_or(mac, ""));
	struct arena *arena = reader->arena;

	if (!string_set_add(&reader->ids, id))
		return;
	strings_add(arena, &reader->macs, mac);
	if (word_listed(TYPES_WITHOUT_DEVICE, type)) {
		strings_add(arena, &reader->object->warnings,
			    arena_printf(arena, "%s has a NIC of type %s, which dfw cannot filter",
					 reader->name, type));
	} else if (mac) {
		struct vport_update settings = read_settings(reader, interface, mac);
		const bool has_own_ips = metadata_of(reader, mac) != reader->metadata;
		struct wanted_vport vport;

		if (!is_guarded && !reader->host->has_hook)
			strings_add(arena, &reader->object->warnings,
				    arena_printf(arena,
						 "no guard can block its NIC %s until that has a "
						 "vport: install the hook",
						 mac));
		settings.vm = guest_vm_name(arena, reader->name);
		vport = (struct wanted_vport){
			.id = id,
			.name = nic_vport_name(arena, reader->name, nic),
			.place = reader->place,
			.settings = settings,
			.has_own_ips = has_own_ips,
			.was_booted = !reader->has_migrated,
			.limited =
				xml_child(actual_child(interface, "bandwidth"), "outbound") != NULL,
		};
		mark_rehearsal(reader, interface, &vport);
		if (reader->object->ips.nr > 0 && !has_own_ips && !reader->object->first_nic)
			reader->object->first_nic = vport.id;
		*list_push(arena, &reader->object->vports) = vport;
	}
}

static const struct xml_element *domain_metadata(const struct xml_element *domain)
{
	return xml_child(xml_child(domain, "metadata"), METADATA);
}

static bool is_exempt(const struct xml_element *domain)
{
	return streq(xml_attribute(domain_metadata(domain), "enforce"), "no");
}

struct libvirt_taps libvirt_domain_taps(const char *xml)
{
	_cleanup_arena_ struct arena arena = {};
	const struct xml_element *domain;
	struct libvirt_taps taps = {};

	/* Most domains contain neither word, and need not be parsed. */
	if (!strstr(xml, "enforce") && !strstr(xml, "ethernet"))
		return taps;
	domain = find_top(xml_parse(&arena, xml), "domain");
	xml_for_each_child (device, xml_child(domain, "devices")) {
		if (!streq(device->name, "interface") || !has_tap(device) || chosen_name(device))
			continue;
		taps.exempt = is_exempt(domain);
		if (streq(type_of(device), "ethernet"))
			taps.routed = true;
	}
	return taps;
}

static void read_domain(struct domain_reader *reader, const struct xml_element *domain)
{
	const char *uuid = xml_child_text(reader->arena, domain, "uuid");
	unsigned int nic = 0;

	reader->object->guest = string_or(reader->object->guest, uuid);
	reader->name = string_or(xml_child_text(reader->arena, domain, "name"), "");
	reader->uuid = string_or(uuid, reader->name);
	reader->metadata = domain_metadata(domain);
	if (reader->object->vports.nr == 0)
		reader->object->ips = *follow_without_lengths(
			reader->arena,
			strings_split(reader->arena, xml_attribute(reader->metadata, "ip")));
	if (is_exempt(domain))
		return;
	xml_for_each_child (device, xml_child(domain, "devices"))
		if (streq(device->name, "interface"))
			read_interface(reader, device, nic++);
	dict_clear(&reader->nr_with_mac);
}

/* ---- Metadata without effect ----------------------------------------------------------------- */

/* The running domain and its definition usually have the same fault. */
static void warn_once(const struct domain_reader *reader, const char *text)
{
	struct string_list *warnings = &reader->object->warnings;

	if (warnings->nr < MAX_WARNINGS && !string_list_has(warnings, text))
		strings_add(reader->arena, warnings, text);
}

static void check_attributes(const struct domain_reader *reader, const struct xml_element *element,
			     const char *known)
{
	list_for_each (attribute, &element->attributes)
		if (!word_listed(known, attribute->key))
			warn_once(reader, arena_printf(reader->arena,
						       "its metadata has the unknown attribute "
						       "%.64s, which has no effect",
						       attribute->key));
}

static bool has_interface(const struct domain_reader *reader, const char *mac)
{
	list_for_each (known, &reader->macs)
		if (strcasecmp(*known, mac) == 0)
			return true;
	return false;
}

/* A NIC that misses its tags also misses the denials that select it by them. */
static void check_metadata(struct domain_reader *reader, const struct xml_element *domain)
{
	reader->metadata = domain_metadata(domain);
	if (!reader->metadata || is_exempt(domain))
		return;
	check_attributes(reader, reader->metadata, "enforce rehearsal " SETTINGS);
	if (!word_listed("yes no", string_or(xml_attribute(reader->metadata, "rehearsal"), "no")))
		warn_once(reader,
			  "its metadata has a rehearsal= that is neither 'yes' nor 'no', and "
			  "has no effect");
	xml_for_each_child (element, reader->metadata) {
		const char *mac = string_or(xml_attribute(element, "mac"), "");

		check_attributes(reader, element, "mac " SETTINGS);
		if (!has_interface(reader, mac))
			warn_once(reader, arena_printf(reader->arena,
						       "<nic mac='%.64s'> in its metadata names "
						       "none of its NICs, and has no effect: "
						       "correct the MAC, which changes in a clone",
						       mac));
		else if (metadata_of(reader, mac) != element)
			warn_once(reader, arena_printf(reader->arena,
						       "its metadata has <nic mac='%.64s'> twice, "
						       "and only the first has an effect",
						       mac));
	}
}

struct follow_object *libvirt_domain(struct arena *arena, const struct libvirt_host *host,
				     const char *live, const char *defined)
{
	const struct xml_element *status = xml_parse(arena, live);
	const struct xml_element *running = find_top(status, "domain");
	const struct xml_element *next_start = find_top(xml_parse(arena, defined), "domain");
	struct domain_reader reader = {
		.arena = arena,
		.host = host,
		.object = arena_new(arena, struct follow_object, 1),
		.place = GUEST_DEFINED_HERE,
	};

	/* The XML of a running domain must be valid. Its persistent definition must be valid only
	 * while it is stopped. */
	if ((live && !running) || (!live && !next_start))
		return NULL;
	if (streq(xml_attribute(find_top(status, "job"), "async"), "migration in"))
		reader.place = GUEST_ELSEWHERE;
	reader.has_migrated = word_listed("migrated migration post-copy",
					  xml_attribute(xml_child(status, "domstatus"), "reason"));
	read_domain(&reader, running);
	/* Also create vports for NICs that are only in the persistent definition, so they are ready
	 * in advance. */
	read_domain(&reader, next_start);
	check_metadata(&reader, running);
	check_metadata(&reader, next_start);
	dict_clear(&reader.ids);
	return reader.object;
}
