// SPDX-License-Identifier: GPL-2.0
/* The firewall of a Proxmox VE node: host.fw, the rules of cluster.fw, and the implicit rules for
 * management and corosync. A vport of type "host" filters the node's own traffic on all devices.
 * Each device that a rule names with "-i" gets another, and so does a VNet with a firewall. */
#include <ctype.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netdb.h>

#include "common/base/addr.h"
#include "libdfw/model/vports/links.h"
#include "common/base/file.h"
#include "common/base/hash.h"
#include "follow/proxmox/pve.h"

#define PROC_BYTES     4096 /* enough to read the default route, which is listed first */
#define COROSYNC_PORTS "-p udp -dport 5404:5405"

RECORD_DEFINE(pve_address, PVE_ADDRESS_FIELDS);

/* Implicit rules that Proxmox VE's nftables firewall puts before the configured ones. */
static const char implied_by_nftables[] =
	"[RULES]\n"
	"IN ACCEPT -source +dc/management -p tcp -dport 22,3128,5900:5999,8006\n"
	"IN ACCEPT -p udp -dport 5405:5412\n"
	"IN SMB(REJECT)\n"
	"IN DROP -p udp -dport 1900\n"
	"IN DROP -p udp -sport 53\n";

/* ---- Addresses ------------------------------------------------------------------------------- */

static int netmask_bits(const struct sockaddr *mask)
{
	const bool v6 = mask->sa_family == AF_INET6;
	const uint8_t *bytes = v6 ? (const void *)&((const struct sockaddr_in6 *)mask)->sin6_addr
				  : (const void *)&((const struct sockaddr_in *)mask)->sin_addr;
	int bits = 0;

	for (size_t i = 0; i < (v6 ? 16U : 4U); i++)
		bits += __builtin_popcount(bytes[i]);
	return bits;
}

static bool socket_address_text(const struct sockaddr *address, char text[NI_MAXHOST])
{
	return address && (address->sa_family == AF_INET || address->sa_family == AF_INET6) &&
	       getnameinfo(address, sizeof(struct sockaddr_in6), text, NI_MAXHOST, NULL, 0,
			   NI_NUMERICHOST) == 0;
}

/* Whether a file of /proc has the text. */
static bool proc_has(const char *path, const char *text)
{
	_cleanup_free_ char *data = NULL;
	size_t bytes;

	return file_read(path, PROC_BYTES, &data, &bytes) == 0 && strstr(data, text);
}

static bool is_ipv6(const char *address)
{
	return strchr(address, ':');
}

static bool is_link_local(const char *address)
{
	return strncmp(address, "fe80:", 5) == 0;
}

/* Whether the device is in a VRF, the only master that leaves it its own packets. */
static bool is_in_vrf(const struct link_event *link)
{
	return link->master && link->on == LINK_ALONE;
}

static struct pve_address describe_address(struct arena *arena, const struct ifaddrs *entry,
					   const char *text)
{
	struct pve_address own = {
		.dev = arena_copy(arena, entry->ifa_name, strcspn(entry->ifa_name, ":")),
		.address = arena_copy(arena, text, strcspn(text, "%")),
		.bits = (uint32_t)netmask_bits(entry->ifa_netmask),
	};
	const char *default_route = arena_printf(arena, "\n%s\t00000000\t", own.dev);
	const char *sysctl = "/proc/sys/net/ipv6/conf/all/forwarding";
	struct link_event link;

	own.in_vrf = links_find(own.dev, &link) == 0 && is_in_vrf(&link);
	if (!strchr(text, ':'))
		sysctl = arena_printf(arena, "/proc/sys/net/ipv4/conf/%s/forwarding", own.dev);
	own.forwards = !is_link_local(text) && proc_has(sysctl, "1");
	own.routes = own.forwards && !proc_has("/proc/net/route", default_route);
	/* A device has no routes while a reload of the network has it down. */
	if (!is_ipv6(text) && entry->ifa_flags & IFF_UP) {
		own.route_bits = pve_route_bits(text);
		if (!own.route_bits)
			own.route_bits = 32;
	}
	return own;
}

int pve_own_addresses(struct arena *arena, struct pve_address_list *addresses)
{
	struct ifaddrs *all;
	char text[NI_MAXHOST];

	if (getifaddrs(&all) < 0)
		return fail_errno(-errno, "cannot list the host's addresses");
	for (const struct ifaddrs *entry = all; entry; entry = entry->ifa_next) {
		if (entry->ifa_flags & IFF_LOOPBACK || !entry->ifa_netmask ||
		    !socket_address_text(entry->ifa_addr, text))
			continue;
		/* Skip link-local addresses except on bridges. Every tap has one, but receives no
		 * packets for it. */
		if (!is_link_local(text) || strncmp(entry->ifa_name, "vmbr", 4) == 0)
			*list_push(arena, addresses) = describe_address(arena, entry, text);
	}
	freeifaddrs(all);
	return 0;
}

static void hash_port(const struct link_event *link, void *data)
{
	uint64_t *hash = data;

	if ((link->host && link->on != LINK_ALONE) || is_in_vrf(link))
		*hash = hash_bytes(*hash, link->name, strlen(link->name));
}

uint64_t pve_hash_ports(void)
{
	uint64_t hash = 0;

	links_list(hash_port, &hash);
	return hash;
}

struct pve_members pve_read_members(struct arena *arena, const char *text)
{
	const json_t *json = arena_take_json(arena, json_loads(text, 0, NULL)), *node;
	const json_t *quorate = json_object_get(json_object_get(json, "cluster"), "quorate");
	struct pve_members members = {
		.own_name = json_text(json, "nodename"),
		.cluster_name = json_text(json_object_get(json, "cluster"), "name"),
		.lacks_quorum = quorate && !json_integer_value(quorate) && !json_is_true(quorate),
	};
	const char *name;

	json_object_foreach (json_object_get(json, "nodelist"), name, node)
		*list_push(arena, &members.addresses) =
			(struct string_entry){name, json_text(node, "ip")};
	return members;
}

static const char *member_address(const struct pve_cluster *cluster, const char *node)
{
	return string_map_get(&cluster->members.addresses, node);
}

/* Finds one of this host's addresses. After the operator has changed it, /etc/hosts and the cluster
 * still have the old one, so another address in the same subnet stands in for it. */
static const struct pve_address *find_own_address(const struct pve_cluster *cluster,
						  const char *text)
{
	const struct pve_address *in_subnet = NULL;
	struct dfw_addr wanted, subnet;

	if (addr_parse(text, &wanted) < 0)
		return NULL;
	list_for_each (own, &cluster->addresses) {
		uint32_t bits = own->bits;

		if (streq(own->address, text))
			return own;
		if (in_subnet || addr_parse(own->address, &subnet) < 0)
			continue;
		if (addr_is_v4(&subnet))
			bits += DFW_V4_PREFIX_BITS;
		addr_mask(&subnet, bits);
		if (prefix_has(&subnet, bits, &wanted))
			in_subnet = own;
	}
	return in_subnet;
}

static bool is_loopback(const char *address)
{
	return strncmp(address, "127.", 4) == 0 || streq(address, "::1");
}

/* Returns the addresses that /etc/hosts gives a name, except those of the loopback device. */
static struct string_list addresses_in_hosts(struct arena *arena, const char *name)
{
	_cleanup_free_ char *hosts = NULL;
	char *rest = NULL, *line, tidy[ADDR_TEXT_LEN];
	struct string_list found = {};
	struct dfw_addr address;
	size_t bytes;

	if (file_read(PVE_HOSTS, PLATFORM_FILE_BYTES, &hosts, &bytes) == 0)
		rest = hosts;
	while ((line = strsep(&rest, "\n"))) {
		char *words = NULL, *word;

		line[strcspn(line, "#")] = '\0';
		word = strtok_r(line, " \t", &words);
		if (!word || addr_parse(word, &address) < 0 ||
		    is_loopback(addr_format(&address, tidy)))
			continue;
		while ((word = strtok_r(NULL, " \t\r", &words)))
			if (strcasecmp(word, name) == 0 && !string_list_has(&found, tidy))
				strings_add(arena, &found, arena_strdup(arena, tidy));
	}
	return found;
}

/* Returns the address of a cluster member or of a name in /etc/hosts, or NULL. Of several, Proxmox
 * VE takes the resolver's first. Other names are not looked up, since an outage of DNS would stall
 * the follower and change the rules. */
static const char *address_of(struct arena *arena, const struct pve_cluster *cluster,
			      const char *name)
{
	const char *first = member_address(cluster, name);
	struct string_list listed;
	struct addrinfo *sorted;
	char text[NI_MAXHOST];

	if (first)
		return first;
	listed = addresses_in_hosts(arena, name);
	if (listed.nr < 2 || getaddrinfo(name, NULL, &(struct addrinfo){}, &sorted) != 0)
		return strings_first(&listed);
	for (const struct addrinfo *one = sorted; one && !first; one = one->ai_next)
		if (socket_address_text(one->ai_addr, text) && string_list_has(&listed, text))
			first = arena_strdup(arena, text);
	freeaddrinfo(sorted);
	return first;
}

/* Returns a node's management network. The prefix lengths of other nodes are unknown, so they are
 * assumed to equal this node's. */
const char *pve_node_network(struct firewall *scratch, const struct pve_cluster *cluster,
			     const char *node)
{
	const char *alias = proxmox_alias(scratch, cluster->rules, "local_network");
	const char *address = address_of(&scratch->arena, cluster, cluster->node);
	const struct pve_address *own = find_own_address(cluster, string_or(address, ""));
	uint32_t bits;

	if (alias)
		return alias;
	if (!own)
		return PVE_NO_NETWORK;
	bits = own->bits;
	if (!cluster->nftables)
		bits = MAX(bits, own->route_bits);
	return import_text(scratch, "%s/%u", string_or(member_address(cluster, node), own->address),
			   bits);
}

const char *pve_management(struct firewall *scratch, const struct pve_cluster *cluster,
			   const char *node, bool nftables)
{
	const struct string_list named = addresses_in_hosts(&scratch->arena, cluster->node);
	const char *first = address_of(&scratch->arena, cluster, cluster->node);
	const char *networks = pve_node_network(scratch, cluster, node);

	if (!nftables || proxmox_alias(scratch, cluster->rules, "local_network"))
		return networks;
	list_for_each (address, &named) {
		const struct pve_address *own = find_own_address(cluster, *address);

		if (own && !streq(*address, first))
			networks =
				import_text(scratch, "%s %s/%u", networks, own->address, own->bits);
	}
	return networks;
}

/* ---- The rules that Proxmox VE implies ------------------------------------------------------- */

struct corosync {
	DICT_OF(struct string_map) rings; /* by node: its address on each ring */
	bool uses_multicast;
};

static struct corosync read_corosync(struct arena *arena, const char *text)
{
	char *rest = arena_strdup(arena, text), *line, key[32], value[256];
	struct corosync corosync = {};
	struct string_map rings = {};
	const char *name = NULL;

	while ((line = strsep(&rest, "\n"))) {
		if (strchr(line, '}') && name && rings.nr > 0) {
			keyed_sort(&rings);
			*dict_ensure(&corosync.rings, name, free) = rings;
		}
		if (strpbrk(line, "{}")) {
			name = NULL;
			rings = (struct string_map){};
		}
		if (sscanf(line, " %31[^: ]: %255s", key, value) != 2)
			continue;
		if (streq(key, "name"))
			name = arena_strdup(arena, value);
		else if (strncmp(key, "ring", 4) == 0 && strstr(key, "_addr"))
			*list_push(arena, &rings) = (struct string_entry){
				arena_strdup(arena, key), arena_strdup(arena, value)};
		else if (streq(key, "transport") && streq(value, "udp"))
			corosync.uses_multicast = true;
	}
	return corosync;
}

/* `ring` is an address or a name. Returns NULL if the name is unknown. */
static const char *ring_address(struct arena *arena, const struct pve_cluster *cluster,
				const char *ring)
{
	struct dfw_addr address;

	if (addr_parse(ring, &address) == 0)
		return ring;
	return address_of(arena, cluster, ring);
}

const char *pve_unknown_link(struct arena *arena, const struct pve_cluster *cluster)
{
	char *rest = arena_strdup(arena, cluster->corosync), *line, name[256];

	while ((line = strsep(&rest, "\n")))
		if (sscanf(line, " ring%*u_addr: %255[!-~]", name) == 1 &&
		    !ring_address(arena, cluster, name))
			return arena_strdup(arena, name);
	return NULL;
}

static void write_ring_rules(FILE *out, const char *own, const char *peer)
{
	if (!own || !peer)
		return;
	fprintf(out, "IN ACCEPT -source %s -dest %s " COROSYNC_PORTS "\n", peer, own);
	fprintf(out, "OUT ACCEPT -source %s -dest %s " COROSYNC_PORTS "\n", own, peer);
}

static void write_corosync_rules(FILE *out, struct arena *arena, const struct pve_cluster *cluster,
				 const char *node)
{
	struct corosync corosync = read_corosync(arena, cluster->corosync);
	const struct string_map *own_rings = dict_get(&corosync.rings, node);

	if (corosync.uses_multicast)
		fputs("IN ACCEPT -dest 224.0.0.0/4 " COROSYNC_PORTS "\n"
		      "IN ACCEPT -dest ff00::/8 " COROSYNC_PORTS "\n"
		      "OUT ACCEPT -dest 224.0.0.0/4 " COROSYNC_PORTS "\n"
		      "OUT ACCEPT -dest ff00::/8 " COROSYNC_PORTS "\n",
		      out);
	dict_for_each (rings, &corosync.rings) {
		if (!own_rings || rings == own_rings)
			continue;
		list_for_each (peer, rings) {
			const struct string_entry *own = keyed_find(own_rings, peer->key);

			if (own)
				write_ring_rules(out, ring_address(arena, cluster, own->value),
						 ring_address(arena, cluster, peer->value));
		}
	}
	dict_clear(&corosync.rings);
}

static const char *implied_by_iptables(struct arena *arena, const struct pve_cluster *cluster,
				       const char *node, const char *network)
{
	_cleanup_free_ char *text = NULL;
	size_t bytes;
	FILE *out = must_have(open_memstream(&text, &bytes));
	struct dfw_addr address;
	char tidy[PREFIX_TEXT_LEN] = "";
	uint32_t bits;

	/* Clear the host bits, which a prefix in a rule must not have. */
	if (prefix_parse(network, &address, &bits) != -EINVAL)
		prefix_format(&address, bits, tidy);
	fprintf(out,
		"[RULES]\n"
		"IN ACCEPT -source +dc/management -p tcp -dport "
		"22,3128,5900:5999,8006,60000:60050\n"
		"OUT ACCEPT -dest %s -p tcp -dport 22,3128,5900:5999,8006\n",
		tidy);
	write_corosync_rules(out, arena, cluster, node);
	if (fclose(out) != 0)
		out_of_memory();
	return arena_strdup(arena, text);
}

/* ---- The node's object ----------------------------------------------------------------------- */

struct node_reader {
	struct arena *arena;
	struct follow_object *object;
	const char *node;
	struct proxmox_files files;
	const char *implied;
	struct string_set devices; /* the devices that rules name with "-i" */
};

static void add_named_devices(struct string_set *devices, const char *text)
{
	char option[8], name[IF_NAMESIZE];

	for (const char *at = text; (at = strchr(at, '-')); at++)
		if (at > text && isblank((unsigned char)at[-1]) &&
		    sscanf(at, "%7s %15[a-zA-Z0-9_.-]", option, name) == 2 &&
		    word_listed(PROXMOX_IFACE_OPTIONS, option))
			string_set_add(devices, name);
}

/* Returns a tag expression that selects the node's vport on `device`. For "", it selects those on
 * all devices that no rule names. */
static json_t *vports_on(const struct node_reader *reader, const char *device)
{
	json_t *on_node = pve_tag_is(PVE_NODE_TAG, reader->node), *all;

	if (*device)
		return json_pack("{s:{s:[o, o]}}", "tag", "and", on_node,
				 pve_tag_is(PVE_DEVICE_TAG, device));
	if (dict_size(&reader->devices) == 0)
		return json_pack("{s:o}", "tag", on_node);
	all = json_pack("[o]", on_node);
	dict_for_each_key (named, &reader->devices)
		json_array_append_new(all,
				      json_pack("{s:o}", "not", pve_tag_is(PVE_DEVICE_TAG, named)));
	return json_pack("{s:{s:o}}", "tag", "and", all);
}

/* Adds the node's rules for one device, or for all others if it is "". Returns whether the node's
 * firewall is enabled. */
static bool add_device_rules(const struct node_reader *reader, const char *device)
{
	_cleanup_(firewall_free) struct firewall firewall = {};
	const bool filters = read_proxmox_node(&firewall, &reader->files, device, reader->implied);
	const char *prefix =
		import_text(&firewall, "%.12s", nic_vport_name(reader->arena, reader->node, 0));

	if (*device)
		prefix = import_text(&firewall, "%s.%s", prefix, device);
	pve_add_rules(reader->arena, reader->object, &firewall, vports_on(reader, device), prefix,
		      PVE_TRACKED);
	return filters;
}

/* `named` is the name by which the rules refer to the device, or NULL for ALL_DEVICES. */
static void add_vport(const struct node_reader *reader, const char *dev, const char *named)
{
	struct arena *arena = reader->arena;
	struct string_map *tags = arena_new(arena, struct string_map, 1);
	const char *id = arena_printf(arena, "%.40s:%s", reader->node, named ? dev : "host");

	tags_add(arena, tags, PVE_NODE_TAG, reader->node);
	if (named)
		tags_add(arena, tags, PVE_DEVICE_TAG, arena_strdup(arena, named));
	*list_push(arena, &reader->object->vports) = (struct wanted_vport){
		.id = id,
		.name = nic_vport_name(arena, id, 0),
		.place = GUEST_RUNS_HERE,
		.settings = {.type = "host", .dev = dev, .profile = PVE_NODE_PROFILE, .tags = tags},
	};
}

struct vrf_search {
	const struct node_reader *reader;
	struct string_set *with_vport;
};

/* Linux shows its input hook the VRF's device in place of the one that has received a packet. So a
 * device in a VRF gets the rules that name the VRF, and not those that name the device. */
static void add_vport_in_vrf(const struct link_event *link, void *data)
{
	const struct vrf_search *search = data;
	struct link_event vrf;

	if (!is_in_vrf(link) || links_get(link->master, &vrf) < 0)
		return;
	string_set_add(search->with_vport, link->name);
	string_set_add(search->with_vport, vrf.name);
	if (dict_has(&search->reader->devices, vrf.name))
		add_vport(search->reader, arena_strdup(search->reader->arena, link->name),
			  vrf.name);
}

/* Adds the node's vports. A device that the rules name, perhaps by an altname, gets its vport
 * before it exists, so that its rules hold from its first packet on. Bridge ports are skipped,
 * since the node's own stack receives no packets on them. */
static void add_vports(const struct node_reader *reader, const struct pve_cluster *cluster)
{
	_cleanup_dict_ struct string_set with_vport = {};

	links_list(add_vport_in_vrf, &(struct vrf_search){reader, &with_vport});
	dict_for_each_key (named, &reader->devices) {
		const unsigned int ifindex = if_nametoindex(named);
		const char *dev = named;
		struct link_event link;

		if (device_name_matches(PVE_VM_DEVICES, named) ||
		    device_name_matches(PVE_CONTAINER_DEVICES, named))
			continue; /* the guest's vport has the device */
		if (ifindex && links_get(ifindex, &link) == 0) {
			if (link.on != LINK_ALONE || ifindex == LOOPBACK_INDEX)
				continue;
			dev = link.name;
		}
		if (string_set_add(&with_vport, dev))
			add_vport(reader, arena_strdup(reader->arena, dev), named);
	}
	list_for_each (own, &cluster->addresses)
		if (reader->files.nftables && string_list_has(&cluster->filtered_vnets, own->dev) &&
		    string_set_add(&with_vport, own->dev))
			add_vport(reader, own->dev, own->dev);
	add_vport(reader, ALL_DEVICES, NULL);
}

/* Names what dfw leaves closed on this node because it cannot derive it. */
static void warn_of_unknown(const struct node_reader *reader, const struct pve_cluster *cluster)
{
	struct string_list *warnings = &reader->object->warnings;
	struct arena *arena = reader->arena;
	const char *name = pve_unknown_link(arena, cluster);

	if (streq(reader->files.network, PVE_NO_NETWORK))
		strings_add(
			arena, warnings,
			"local_network: neither the cluster nor " PVE_HOSTS " gives this node an "
			"address in one of its subnets, so only the set `management` may log in: "
			"correct the address, or define that alias in cluster.fw");
	if (name && !reader->files.nftables)
		strings_add(arena, warnings,
			    arena_printf(arena,
					 "corosync.conf: dfw does not resolve %s by DNS, so that "
					 "link is closed: add the name to " PVE_HOSTS,
					 name));
}

struct follow_object *pve_node_object(struct arena *arena, const struct pve_cluster *cluster,
				      const char *node, const char *rules)
{
	struct firewall *scratch = pve_firewall_new(arena);
	struct node_reader reader = {
		.arena = arena,
		.object = pve_object_new(arena),
		.node = node,
		.files = {.cluster = cluster->rules,
			  .sdn = cluster->sdn->sets,
			  .own = rules,
			  .id = "host",
			  .network = pve_management(scratch, cluster, node,
						    proxmox_uses_nftables(scratch, rules)),
			  .helpers = pve_helpers(scratch, rules),
			  .nftables = proxmox_uses_nftables(scratch, rules),
			  .max_rules = PVE_MAX_RULES},
		.implied = implied_by_nftables,
	};

	if (streq(node, cluster->node))
		reader.object->warnings = pve_compare_options(scratch, cluster, rules).warnings;
	if (!reader.files.nftables)
		reader.implied = implied_by_iptables(arena, cluster, node, reader.files.network);
	add_named_devices(&reader.devices, rules);
	add_named_devices(&reader.devices, cluster->rules);
	dict_for_each_key (device, &reader.devices)
		add_device_rules(&reader, device);
	if (add_device_rules(&reader, "") && cluster->filters_node && streq(node, cluster->node)) {
		add_vports(&reader, cluster);
		warn_of_unknown(&reader, cluster);
	}
	dict_clear(&reader.devices);
	return reader.object;
}
