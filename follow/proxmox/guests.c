// SPDX-License-Identifier: GPL-2.0
/* The vports of a VM or container, from its configuration. */
#include <dfw/vport.h>

#include "addr.h"
#include "pve.h"

#define GUARDED_ENTRIES 256 /* each costs a pass over its set */

/* "app-web" is the tag app=web. Each tag is also a key, with the value "yes". */
static json_t *pve_tags(struct firewall *scratch, const char *text)
{
	char *rest = arena_strdup(&scratch->arena, printable_text(scratch, text ?: "")), *tag;
	json_t *tags = must_have(json_object());

	while ((tag = strsep(&rest, ";, "))) {
		char *dash = strchr(tag, '-');

		/* These have a meaning for dfw, which a guest's owner must not choose. */
		if (!*tag || strncmp(tag, "dfw-", 4) == 0)
			continue;
		if (!json_object_get(tags, tag))
			json_object_set_new(tags, tag, json_string("yes"));
		if (dash && dash > tag)
			json_object_setn_new(tags, tag, (size_t)(dash - tag),
					     json_string(dash + 1));
	}
	return tags;
}

static void add_new_text(json_t *list, const char *text)
{
	const json_t *known;
	size_t i;

	json_array_foreach (list, i, known)
		if (strcmp(json_string_value(known), text) == 0)
			return;
	json_array_append_new(list, json_string(text));
}

static void add_new_address(json_t *ips, const char *text)
{
	char tidy[ADDR_TEXT_LEN];
	struct dfw_addr address;

	if (text && addr_parse(text, &address) == 0)
		add_new_text(ips, addr_format(&address, tidy));
}

/* The addresses of a container, of cloud-init, and of SDN's IPAM. */
static json_t *configured_addresses(struct firewall *scratch, const struct pve_cluster *cluster,
				    const char *const lines[2], const char *mac)
{
	json_t *ips = must_have(json_array()), *address;
	size_t i;

	for (i = 0; i < 4; i++)
		add_new_address(ips,
				card_setting(scratch, lines[i / 2] ?: "", i % 2 ? "ip6" : "ip"));
	json_array_foreach (json_object_get(json_object_get(cluster->sdn, "macs"), mac), i, address)
		add_new_address(ips, json_string_value(address));
	return ips;
}

struct guarded {
	json_t *ips;
	bool v6;
};

static void add_guarded_prefix(void *data, number first, unsigned int bits)
{
	const struct guarded *guarded = data;
	const struct dfw_addr address = address_of_number(first, guarded->v6);
	const unsigned int byte = (unsigned int)(first >> (guarded->v6 ? 120 : 24));
	char text[PREFIX_TEXT_LEN];

	/* No packet comes from these. */
	if (!first || byte == 255 || (!guarded->v6 && (!byte || byte == 127 || byte >> 4 == 14)))
		return;
	bits += guarded->v6 ? 0 : DFW_V4_PREFIX_BITS;
	if (json_array_size(guarded->ips) <= DFW_VPORT_ADDRESSES)
		add_new_text(guarded->ips, bits == DFW_ADDR_BITS
						   ? addr_format(&address, text)
						   : prefix_format(&address, bits, text));
}

/* Returns the addresses of a set ipfilter-netN for dfw's guard, which also checks ARP and ND. NULL:
 * no vport can have them, so only the rule filters. */
static json_t *guarded_addresses(struct firewall *firewall, struct import_group *set,
				 const char *place, unsigned int nic)
{
	_cleanup_json_ json_t *ips = must_have(json_array());
	size_t i, tries = 0;

	group_settle(&firewall->arena, set);
	for (i = 0; i < set->entries.nr && tries <= GUARDED_ENTRIES; i++) {
		const struct set_entry *entry = &set->entries.items[i];
		struct guarded guarded = {ips, entry->family == FAMILY_V6};

		if (entry->excluded)
			continue;
		if (!entry->range.low && entry->range.high >> (guarded.v6 ? 120 : 24)) {
			diagnose(firewall, RANK_WIDER, place,
				 "ipfilter-net%u begins at zero, so it limits neither ARP nor ND",
				 nic);
			return NULL;
		}
		ranges_prefixes(ranges_both(&firewall->arena, &set->addresses[guarded.v6],
					    ranges_of(&firewall->arena, entry->range.low,
						      entry->range.high)),
				guarded.v6 ? 128 : 32, add_guarded_prefix, &guarded);
		tries = json_array_size(ips) > DFW_VPORT_ADDRESSES ? SIZE_MAX : tries + 1;
	}
	if (tries > GUARDED_ENTRIES)
		diagnose(firewall, RANK_NARROWER, place,
			 "ipfilter-net%u: the NIC can send from only %d of its addresses and "
			 "prefixes",
			 nic, DFW_VPORT_ADDRESSES);
	json_array_remove(ips, DFW_VPORT_ADDRESSES);
	return TAKE_PTR(ips);
}

static bool node_routes_for(const struct pve_cluster *cluster, struct firewall *scratch,
			    const char *net)
{
	const char *bridge = card_setting(scratch, net, "bridge");
	const char *tag = card_setting(scratch, net, "tag");
	const char *devices =
		*tag ? import_text(scratch, "%s.%s %sv%s", bridge, tag, bridge, tag) : bridge;
	const json_t *one;
	size_t i;

	json_array_foreach (cluster->addresses, i, one)
		if (json_is_true(json_object_get(one, "routes")) &&
		    word_listed(devices, json_text(one, "dev")))
			return true;
	return false;
}

/* A NIC without a tag gets all VLANs of its bridge. Only an unfiltered one keeps that. */
static json_t *pve_vlans(struct firewall *scratch, const char *net, bool open)
{
	char *rest = arena_strdup(&scratch->arena, card_setting(scratch, net, "trunks")), *word;
	json_t *vlans = must_have(json_array());

	while ((word = strsep(&rest, "; ")))
		if (*word)
			json_array_append_new(vlans, ascii_json(word, strlen(word)));
	if (open && !json_array_size(vlans) && !*card_setting(scratch, net, "tag"))
		json_array_append_new(vlans, json_string("1-4094"));
	return vlans;
}

static size_t count_pve_nics(const char *configuration)
{
	_cleanup_(firewall_free) struct firewall scratch = {};
	size_t nr = 0;

	for (unsigned int nic = 0; nic < PROXMOX_CARDS; nic++)
		nr += !!proxmox_setting(&scratch, configuration,
					import_text(&scratch, "net%u", nic));
	return nr;
}

/* Adds the NIC's rules to the object, and gives the vport their profile. Returns whether Proxmox
 * VE leaves the NIC unfiltered. */
static bool add_nic_rules(json_t *object, json_t *vport, const struct pve_cluster *cluster,
			  const struct pve_guest *guest, unsigned int nic, const char *net)
{
	_cleanup_(firewall_free) struct firewall firewall = {};
	const size_t nics = count_pve_nics(guest->configuration) ?: 1;
	/* Each NIC reads the file anew, and the other guests wait meanwhile. */
	const bool readable = guest->rules && strlen(guest->rules) <= PLATFORM_FILE_BYTES / nics;
	const struct proxmox_files files = {.cluster = cluster->rules,
					    .sdn = json_text(cluster->sdn, "sets"),
					    .own = readable ? guest->rules : "",
					    .id = guest->id,
					    .network = guest->network,
					    .nftables = guest->nftables,
					    .max_rules = PVE_MAX_RULES / nics};
	struct proxmox_card options = read_proxmox_card(&firewall, &files, nic, net);
	json_t *guarded =
		options.ipfilter
			? guarded_addresses(&firewall, options.ipfilter,
					    import_text(&firewall, "%s.fw", guest->id), nic)
			: NULL;

	options.filtered |= !readable;
	json_object_set_new(vport, "profile", pve_profile_name(&options, guarded));
	/* An ipfilter lets the NIC use its addresses, but forbids them to no other sender. */
	json_object_set_new(vport, "shared_ips", guarded ?: json_array());
	if (guarded)
		json_object_set_new(vport, "ips", json_array());
	if (options.ips && cluster->masked)
		json_object_set_new(vport, "fault",
				    json_string("`ips: 1` needs pve-firewall, which is masked"));
	if (cluster->nftables && node_routes_for(cluster, &firewall, net))
		json_object_set_new(json_object_get(vport, "tags"), PVE_ROUTER_TAG,
				    json_string(cluster->node));
	pve_add_rules(object, readable ? &firewall : NULL,
		      json_pack("{s:{s:s, s:O}}", "tag", "key", FOLLOW_ID_TAG, "value",
				json_object_get(vport, "id")),
		      import_text(&firewall, "%s.net%u", guest->id, nic),
		      options.filtered ? PVE_TRACKED : PVE_OPEN);
	return !options.filtered;
}

static void add_pve_nic(json_t *object, struct firewall *scratch, const struct pve_cluster *cluster,
			const struct pve_guest *guest, unsigned int nic)
{
	const char *text = guest->configuration;
	const char *const lines[2] = {
		proxmox_setting(scratch, text, import_text(scratch, "net%u", nic)),
		proxmox_setting(scratch, text, import_text(scratch, "ipconfig%u", nic))};
	const char *name = proxmox_setting(scratch, text, guest->container ? "hostname" : "name");
	const char *net = lines[0], *bridge = card_setting(scratch, net ?: "", "bridge");
	char mac[MAC_TEXT_LEN] = "";
	uint8_t bytes[6];
	json_t *vport;
	bool open;

	/* A NIC without a bridge has no device on the host. */
	if (!net || (!*bridge && !guest->container))
		return;
	if (proxmox_card_mac(net, bytes))
		mac_format(bytes, mac);
	/* Proxmox VE lets two guests have one address, and filters both. */
	vport = must_have(json_pack(
		"{s:o, s:o, s:s*, s:o, s:[s*], s:o, s:o, s:[O*], s:s, s:b, s:{s:[]}}", "name",
		nic_vport_name(name && *name ? name : guest->id, nic), "id",
		json_sprintf("%s.net%u", guest->id, nic), "place",
		strcmp(guest->node, cluster->node) == 0 ? "defined" : NULL, "dev",
		json_sprintf("%s%si%u", guest->container ? "veth" : "tap", guest->id, nic), "macs",
		*mac ? mac : NULL, "ips", configured_addresses(scratch, cluster, lines, mac),
		"tags", pve_tags(scratch, proxmox_setting(scratch, text, "tags")), "networks",
		json_object_get(json_object_get(cluster->sdn, "vnets"), bridge), "profile",
		cluster->profile, "limited", strtod(card_setting(scratch, net, "rate"), NULL) > 0,
		"fallback", "ips"));
	json_array_append_new(json_object_get(object, "vports"), vport);
	open = cluster->rules && add_nic_rules(object, vport, cluster, guest, nic, net);
	json_object_set_new(vport, "vlans", pve_vlans(scratch, net, open));
}

json_t *pve_guest_object(const struct pve_cluster *cluster, const struct pve_guest *guest)
{
	_cleanup_(firewall_free) struct firewall scratch = {};
	const bool template =
		word_listed("1", proxmox_setting(&scratch, guest->configuration, "template"));
	json_t *object = pve_object_new();

	json_object_set_new(object, "guest", json_string(guest->id));
	for (unsigned int nic = 0; nic < PROXMOX_CARDS && !template; nic++)
		add_pve_nic(object, &scratch, cluster, guest, nic);
	if (!cluster->rules) {
		json_object_del(object, "policy");
		json_object_del(object, "fallback");
	}
	return object;
}
