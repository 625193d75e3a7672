// SPDX-License-Identifier: GPL-2.0
/* Reads Proxmox VE's SDN configuration. Each VNet becomes a dfw network. Zones are usually routed
 * to each other, so they share the default address space unless they are separate. The subnets and
 * the IPAM yield the IP sets that rules refer to as "+sdn/NAME". */
#include "common/base/addr.h"
#include "follow/proxmox/pve.h"

/* The configuration of a zone, a VNet or a subnet. */
struct section {
	const char *type;
	bool has_exit_nodes; /* for an EVPN zone */
	const char *zone;    /* for a VNet: the zone that it belongs to */
	const char *vnet;    /* for a subnet: the VNet that it belongs to */
	const char *gateway;
	struct string_list dhcp_ranges;
};

struct section_dict {
	DICT_OF(struct section);
};

struct zone_subnet {
	const char *zone;
	struct dfw_addr address;
	uint32_t bits;
};

struct sdn_reader {
	struct arena *arena;
	struct firewall *scratch;
	struct pve_sdn *sdn;
	struct section_dict zones;
	struct section_dict vnets;
	struct section_dict subnets;
	struct string_lists sets; /* the lines of each IP set, by its name */
	LIST_OF(struct zone_subnet) zone_subnets;
};

/* Reads sections such as "vnet: v1\n\tzone z1". */
static void read_pending(struct sdn_reader *reader, const char *text)
{
	char *rest = arena_strdup(reader->arena, text), *line, key[32], word[256];
	struct section before_first = {}, *section = &before_first;

	while ((line = strsep(&rest, "\n"))) {
		const char *value;

		if (sscanf(line, "%31s %255s", key, word) != 2)
			continue;
		value = printable_text(reader->scratch, word);
		if (streq(key, "vnet:"))
			section = dict_ensure(&reader->vnets, value, free);
		else if (streq(key, "subnet:"))
			section = dict_ensure(&reader->subnets, value, free);
		else if (streq(key, "zone"))
			section->zone = value;
		else if (streq(key, "vnet"))
			section->vnet = value;
		else if (streq(key, "gateway"))
			section->gateway = value;
		else if (streq(key, "dhcp-range"))
			strings_add(reader->arena, &section->dhcp_ranges, value);
	}
}

static void read_running(struct arena *arena, const json_t *config, struct section_dict *sections)
{
	const json_t *given, *range;
	const char *id;
	size_t i;

	json_object_foreach (json_object_get(config, "ids"), id, given) {
		struct section *section = dict_ensure(sections, id, free);

		section->type = json_text(given, "type");
		section->has_exit_nodes = json_object_get(given, "exitnodes") != NULL;
		section->zone = json_text(given, "zone");
		section->vnet = json_text(given, "vnet");
		section->gateway = json_text(given, "gateway");
		json_array_foreach (json_object_get(given, "dhcp-range"), i, range)
			strings_add(arena, &section->dhcp_ranges,
				    string_or(json_string_value(range), ""));
	}
}

/* Defines the set OWNER-KIND, and adds a line unless it is NULL. */
static void add_to_set(struct sdn_reader *reader, const char *owner, const char *kind,
		       const char *line)
{
	const char *name = arena_printf(reader->arena, "%s-%s", owner, kind);

	strings_add(reader->arena, string_lists_at(&reader->sets, name), line);
}

static void add_vnet(struct sdn_reader *reader, const char *id, const struct section *vnet)
{
	static const char *const kinds[] = {"all", "gateway", "no-gateway", "dhcp"};

	if (vnet->zone)
		dict_put(&reader->sdn->networks, id,
			 arena_printf(reader->arena, "%s/%s", vnet->zone, id));
	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
		add_to_set(reader, id, kinds[i], NULL);
}

/* A subnet's id is "ZONE-10.0.0.0-24". */
static const char *prefix_in_id(struct arena *arena, const char *id)
{
	char *prefix = arena_strdup(arena, id);

	if (strchr(prefix, '-'))
		prefix = strchr(prefix, '-') + 1;
	if (strchr(prefix, '-'))
		*strchr(prefix, '-') = '/';
	return prefix;
}

static void add_subnet(struct sdn_reader *reader, const char *id, const struct section *subnet)
{
	struct arena *arena = reader->arena;
	const char *vnet = string_or(subnet->vnet, ""), *prefix = prefix_in_id(arena, id);
	const struct section *owner = dict_get(&reader->vnets, vnet);
	struct dfw_addr address;
	uint32_t bits;

	if (prefix_parse(prefix, &address, &bits) == 0) {
		strings_add(arena, string_lists_at(&reader->sdn->subnets, vnet), prefix);
		if (subnet->gateway) {
			strings_add(arena, string_lists_at(&reader->sdn->routed_subnets, vnet),
				    prefix);
			strings_add(arena, string_lists_at(&reader->sdn->gateways, vnet),
				    arena_strdup(arena, subnet->gateway));
		}
		if (owner && owner->zone)
			*list_push(arena, &reader->zone_subnets) =
				(struct zone_subnet){owner->zone, address, bits};
	}
	add_to_set(reader, vnet, "all", prefix);
	add_to_set(reader, vnet, "gateway", subnet->gateway);
	add_to_set(reader, vnet, "no-gateway", prefix);
	if (subnet->gateway)
		add_to_set(reader, vnet, "no-gateway", arena_printf(arena, "!%s", subnet->gateway));
	list_for_each (range, &subnet->dhcp_ranges) {
		const char *first = nic_setting(reader->scratch, *range, "start-address");
		const char *last = nic_setting(reader->scratch, *range, "end-address");

		add_to_set(reader, vnet, "dhcp", arena_printf(arena, "%s-%s", first, last));
	}
}

/* Orders by address, and puts a subnet before those within it. */
static int compare_subnets(const void *a, const void *b)
{
	const struct zone_subnet *left = a, *right = b;
	const int order = memcmp(&left->address, &right->address, sizeof(left->address));

	if (order)
		return order;
	return COMPARE(left->bits, right->bits);
}

/* Zones with the same addresses cannot be routed to each other, and in one address space their
 * guests would take each other's addresses away. */
static void separate_overlapping_zones(struct sdn_reader *reader)
{
	const struct zone_subnet *outer = NULL;
	struct pve_sdn *sdn = reader->sdn;
	struct string_list zones = {};

	list_sort(&reader->zone_subnets, compare_subnets);
	list_for_each (subnet, &reader->zone_subnets) {
		if (!outer || !prefix_has(&outer->address, outer->bits, &subnet->address)) {
			outer = subnet;
		} else if (!streq(outer->zone, subnet->zone)) {
			string_set_add(&sdn->separate, outer->zone);
			string_set_add(&sdn->separate, subnet->zone);
		}
	}
	dict_for_each_key (zone, &sdn->separate)
		*list_push(reader->arena, &zones) = zone;
	if (zones.nr)
		*list_push(reader->arena, &sdn->warnings) = arena_printf(
			reader->arena,
			"the subnets of the zones %s overlap, so each is an address space of its "
			"own, and rules by tag end at its border: name the zones that are not "
			"routed to the others in separate-zones=",
			strings_joined(reader->arena, &zones, ", "));
}

/* Such a zone is part of the physical network, and may well be the VLAN that the node is in. */
static bool is_vlan(const struct section *zone)
{
	return zone && word_listed("vlan qinq", zone->type);
}

/* A zone is routed if it has exit nodes, or if the node has an address in it outside of a VRF. */
static void find_unrouted_zones(struct sdn_reader *reader, const struct pve_address_list *addresses)
{
	dict_for_each (zone, &reader->zones)
		if (!is_vlan(zone) && !zone->has_exit_nodes)
			string_set_add(&reader->sdn->unrouted, dict_key(zone));
	list_for_each (own, addresses) {
		const struct section *vnet = dict_get(&reader->vnets, own->dev);

		if (vnet && !own->in_vrf)
			dict_remove(&reader->sdn->unrouted, vnet->zone);
	}
}

/* Returns the node's address that a zone's subnet has, although it is on no VNet; or NULL. */
static const struct pve_address *find_clash(const struct sdn_reader *reader,
					    const struct zone_subnet *subnet,
					    const struct pve_address_list *addresses)
{
	struct dfw_addr address;

	if (is_vlan(dict_get(&reader->zones, subnet->zone)))
		return NULL;
	list_for_each (own, addresses)
		if (!dict_has(&reader->vnets, own->dev) &&
		    addr_parse(own->address, &address) == 0 &&
		    prefix_has(&subnet->address, subnet->bits, &address))
			return own;
	return NULL;
}

/* A zone with the addresses of one of the node's own networks is isolated, or in a VRF of its own.
 * It may hold copies of the guests in that network. */
static void separate_copies(struct sdn_reader *reader, const struct pve_address_list *addresses)
{
	list_for_each (subnet, &reader->zone_subnets) {
		const struct pve_address *own = find_clash(reader, subnet, addresses);

		if (own && string_set_add(&reader->sdn->separate, subnet->zone))
			*list_push(reader->arena, &reader->sdn->warnings) = arena_printf(
				reader->arena,
				"a subnet of zone %s overlaps that of %s, so the zone is an "
				"address space of its own, and rules by tag end at its border: "
				"name it in separate-zones=",
				subnet->zone, own->dev);
	}
}

static void separate_named_zones(struct sdn_reader *reader, const char *setting)
{
	char *rest = arena_strdup(reader->arena, setting), *zone;

	while ((zone = strsep(&rest, ",")))
		string_set_add(&reader->sdn->separate, zone);
}

static const char *zone_of(struct arena *arena, const char *network)
{
	return arena_copy(arena, network, strcspn(network, "/"));
}

void pve_sdn_keep_scopes(struct arena *arena, struct pve_sdn *sdn, const struct string_map *groups)
{
	dict_for_each (network, &sdn->networks) {
		const char *zone = zone_of(arena, network), *group = string_map_get(groups, zone);

		if (!group || streq(zone, POLICY_DEFAULT_NETWORK) ||
		    !string_set_add(&sdn->separate, zone))
			continue;
		*list_push(arena, &sdn->warnings) = arena_printf(
			arena,
			"zone %s stays an address space of its own, and rules by tag end at its "
			"border, since group %s has members with --network %s: add them without "
			"that option and remove the old ones, or name the zone in separate-zones=",
			zone, group, zone);
	}
}

const char *pve_vnet_network(struct arena *arena, const struct pve_sdn *sdn, const char *bridge)
{
	const char *network = dict_get(&sdn->networks, bridge), *zone;

	if (!network)
		return NULL;
	zone = zone_of(arena, network);
	if (dict_has(&sdn->separate, zone) || string_list_has(&sdn->with_copies, zone))
		return network;
	return arena_printf(arena, POLICY_DEFAULT_NETWORK "/%s:%s", zone, bridge);
}

const char *pve_network_zone(struct arena *arena, const char *network)
{
	if (!network)
		return NULL;
	if (strchr(network, ':') && begins_with(network, POLICY_DEFAULT_NETWORK "/"))
		network += strlen(POLICY_DEFAULT_NETWORK "/");
	return arena_copy(arena, network, strcspn(network, "/:"));
}

static void add_assignment(struct sdn_reader *reader, const char *address, const json_t *entry)
{
	const char *guest = json_text(entry, "vmid");
	const char *nic;
	char mac[MAC_TEXT_LEN];
	uint8_t bytes[6];

	if (mac_parse(json_text_or(entry, "mac", ""), bytes) < 0)
		return;
	if (!guest)
		guest = arena_printf(reader->arena, "%lld", json_number(entry, "vmid"));
	nic = arena_printf(reader->arena, "%s %s", guest, mac_format(bytes, mac));
	strings_add(reader->arena, string_lists_at(&reader->sdn->addresses, nic), address);
	add_to_set(reader, "guest-ipam", guest, address);
}

static void read_ipam(struct sdn_reader *reader, const char *text)
{
	const json_t *ipam = arena_take_json(reader->arena, json_loads(text, 0, NULL));
	const json_t *zone, *subnet, *entry;
	const char *name, *prefix, *address;

	json_object_foreach (json_object_get(ipam, "zones"), name, zone)
		json_object_foreach (json_object_get(zone, "subnets"), prefix, subnet)
			json_object_foreach (json_object_get(subnet, "ips"), address, entry)
				add_assignment(reader, address, entry);
}

static const char *print_sets(const struct sdn_reader *reader)
{
	_cleanup_free_ char *text = NULL;
	size_t bytes;
	FILE *out = must_have(open_memstream(&text, &bytes));

	dict_for_each (lines, &reader->sets) {
		fprintf(out, "[IPSET %s]\n", dict_key(lines));
		list_for_each (line, lines)
			fprintf(out, "%s\n", *line);
	}
	if (ferror(out) || fclose(out) != 0)
		out_of_memory();
	return arena_strdup(reader->arena, text);
}

struct pve_sdn *pve_sdn(struct arena *arena, const char *running, const char *pending,
			const char *ipam, const char *separate, const struct pve_address_list *own)
{
	struct pve_sdn *sdn = arena_new(arena, struct pve_sdn, 1);
	struct sdn_reader reader = {.arena = arena, .scratch = pve_firewall_new(arena), .sdn = sdn};
	_cleanup_json_ json_t *config = json_loads(running, 0, NULL);

	arena_on_free(arena, dict_clear, &sdn->networks);
	arena_on_free(arena, dict_clear, &sdn->separate);
	arena_on_free(arena, dict_clear, &sdn->unrouted);
	arena_on_free(arena, dict_clear, &sdn->subnets);
	arena_on_free(arena, dict_clear, &sdn->routed_subnets);
	arena_on_free(arena, dict_clear, &sdn->gateways);
	arena_on_free(arena, dict_clear, &sdn->addresses);
	if (config) {
		read_running(arena, json_object_get(config, "zones"), &reader.zones);
		read_running(arena, json_object_get(config, "vnets"), &reader.vnets);
		read_running(arena, json_object_get(config, "subnets"), &reader.subnets);
	} else {
		read_pending(&reader, pending);
	}
	dict_for_each (vnet, &reader.vnets)
		add_vnet(&reader, dict_key(vnet), vnet);
	dict_for_each (subnet, &reader.subnets)
		add_subnet(&reader, dict_key(subnet), subnet);
	if (separate)
		separate_named_zones(&reader, separate);
	else
		separate_overlapping_zones(&reader);
	if (config)
		separate_copies(&reader, own);
	find_unrouted_zones(&reader, own);
	read_ipam(&reader, ipam);
	sdn->sets = print_sets(&reader);
	dict_clear(&reader.zones);
	dict_clear(&reader.vnets);
	dict_clear(&reader.subnets);
	dict_clear(&reader.sets);
	return sdn;
}
