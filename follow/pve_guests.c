// SPDX-License-Identifier: GPL-2.0
/* The vports of a VM or container, from its configuration. */
#include <dfw/vport.h>

#include "addr.h"
#include "pve.h"

#define GUARDED_ADDRESSES (DFW_VPORT_ADDRESSES - 2) /* dfwd may add link-local ones */

/* "app-web" is the tag app=web. Each tag is also a key, with a value that release 0.2 can read. */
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

static void add_new_address(json_t *ips, const char *text)
{
	char tidy[ADDR_TEXT_LEN];
	struct dfw_addr address;
	const json_t *known;
	size_t i;

	if (!text || addr_parse(text, &address) < 0)
		return;
	addr_format(&address, tidy);
	json_array_foreach (ips, i, known)
		if (strcmp(json_string_value(known), tidy) == 0)
			return;
	json_array_append_new(ips, json_string(tidy));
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

/* Returns the addresses of a set ipfilter-netN for dfw's guard, which also checks ARP. NULL: the
 * guard cannot hold them, so only the rule filters. */
static json_t *guarded_addresses(const struct import_group *set)
{
	_cleanup_json_ json_t *ips = json_array();

	if (!set || set->entries.nr > GUARDED_ADDRESSES)
		return NULL;
	for (size_t i = 0; i < set->entries.nr; i++) {
		const struct set_entry *entry = &set->entries.items[i];
		const struct dfw_addr low =
			address_of_number(entry->range.low, entry->family == FAMILY_V6);
		number hosts = entry->range.high - entry->range.low;
		uint32_t bits = DFW_ADDR_BITS;
		char text[PREFIX_TEXT_LEN];

		if (entry->excluded || (hosts & (hosts + 1)) || (entry->range.low & hosts))
			return NULL;
		for (; hosts; hosts >>= 1)
			bits--;
		prefix_format(&low, bits, text);
		if (bits == DFW_ADDR_BITS)
			add_new_address(ips, text);
		else
			json_array_append_new(ips, json_string(text));
	}
	return TAKE_PTR(ips);
}

/* A card without a tag gets all VLANs of its bridge. Only an unfiltered one keeps that. */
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

static size_t count_pve_cards(const char *configuration)
{
	_cleanup_(firewall_free) struct firewall scratch = {};
	size_t nr = 0;

	for (unsigned int card = 0; card < PROXMOX_CARDS; card++)
		nr += !!proxmox_setting(&scratch, configuration,
					import_text(&scratch, "net%u", card));
	return nr;
}

/* Adds the card's rules to the object, and gives the vport their profile. Returns whether Proxmox
 * VE leaves the card unfiltered. */
static bool add_card_rules(json_t *object, json_t *vport, const struct pve_cluster *cluster,
			   const struct pve_guest *guest, unsigned int card, const char *net)
{
	_cleanup_(firewall_free) struct firewall firewall = {};
	const size_t cards = count_pve_cards(guest->configuration) ?: 1;
	/* Each card reads the file anew, and the other guests wait meanwhile. */
	const bool readable = guest->rules && strlen(guest->rules) <= PLATFORM_FILE_BYTES / cards;
	const struct proxmox_files files = {.cluster = cluster->rules,
					    .sdn = json_text(cluster->sdn, "sets"),
					    .own = readable ? guest->rules : "",
					    .id = guest->id,
					    .network = guest->network,
					    .nftables = cluster->nftables,
					    .max_rules = PVE_MAX_RULES / cards};
	struct proxmox_card options = read_proxmox_card(&firewall, &files, card, net);
	json_t *guarded = guarded_addresses(options.ipfilter);

	options.filtered |= !readable;
	json_object_set_new(vport, "profile", pve_profile_name(&options, guarded));
	json_object_set_new(json_object_get(vport, "fallback"), "profile",
			    pve_profile_name(&options, false));
	if (guarded)
		json_object_set_new(vport, "ips", guarded);
	else if (options.ipfilter)
		remark(&firewall, RANK_WIDER, import_text(&firewall, "%s.fw", guest->id),
		       "ipfilter-net%u does not limit ARP and ND: it has exceptions, or more than "
		       "%d entries",
		       card, GUARDED_ADDRESSES);
	pve_add_rules(object, readable ? &firewall : NULL,
		      json_pack("{s:{s:s, s:O}}", "tag", "key", FOLLOW_ID_TAG, "value",
				json_object_get(vport, "id")),
		      import_text(&firewall, "%s.net%u", guest->id, card),
		      options.filtered ? PVE_TRACKED : PVE_OPEN);
	return !options.filtered;
}

static void add_pve_card(json_t *object, struct firewall *scratch,
			 const struct pve_cluster *cluster, const struct pve_guest *guest,
			 unsigned int card)
{
	const char *text = guest->configuration;
	const char *const lines[2] = {
		proxmox_setting(scratch, text, import_text(scratch, "net%u", card)),
		proxmox_setting(scratch, text, import_text(scratch, "ipconfig%u", card))};
	const char *name = proxmox_setting(scratch, text, guest->container ? "hostname" : "name");
	const char *net = lines[0], *bridge = card_setting(scratch, net ?: "", "bridge");
	char mac[MAC_TEXT_LEN] = "";
	uint8_t bytes[6];
	json_t *vport;
	bool open;

	/* A card without a bridge has no device on the host. */
	if (!net || (!*bridge && !guest->container))
		return;
	if (proxmox_card_mac(net, bytes))
		mac_format(bytes, mac);
	/* Proxmox VE lets two guests have one address, and filters both. */
	vport = must_have(json_pack(
		"{s:o, s:o, s:s*, s:o, s:[s*], s:o, s:o, s:[O*], s:s, s:b, s:{s:[]}}", "name",
		card_vport_name(name && *name ? name : guest->id, card), "id",
		json_sprintf("%s.net%u", guest->id, card), "place",
		strcmp(guest->node, cluster->node) == 0 ? "defined" : NULL, "dev",
		json_sprintf("%s%si%u", guest->container ? "veth" : "tap", guest->id, card), "macs",
		*mac ? mac : NULL, "ips", configured_addresses(scratch, cluster, lines, mac),
		"tags", pve_tags(scratch, proxmox_setting(scratch, text, "tags")), "networks",
		json_object_get(json_object_get(cluster->sdn, "vnets"), bridge), "profile",
		cluster->profile, "limited", strtod(card_setting(scratch, net, "rate"), NULL) > 0,
		"fallback", "ips"));
	json_array_append_new(json_object_get(object, "vports"), vport);
	open = cluster->rules && add_card_rules(object, vport, cluster, guest, card, net);
	json_object_set_new(vport, "vlans", pve_vlans(scratch, net, open));
}

json_t *pve_guest_object(const struct pve_cluster *cluster, const struct pve_guest *guest)
{
	_cleanup_(firewall_free) struct firewall scratch = {};
	const bool template =
		word_listed("1", proxmox_setting(&scratch, guest->configuration, "template"));
	json_t *object = pve_object_new();

	json_object_set_new(object, "guest", json_string(guest->id));
	for (unsigned int card = 0; card < PROXMOX_CARDS && !template; card++)
		add_pve_card(object, &scratch, cluster, guest, card);
	if (!cluster->rules) {
		json_object_del(object, "policy");
		json_object_del(object, "fallback");
	}
	return object;
}
