// SPDX-License-Identifier: GPL-2.0
/* The firewall of a node: host.fw, the rules of cluster.fw, and those that Proxmox VE implies for
 * management and corosync. Each device with an address has a host's vport. */
#include <ctype.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netdb.h>

#include "addr.h"
#include "file.h"
#include "pve.h"

#define PROC_BYTES     4096 /* the default route is the first */
#define COROSYNC_PORTS "-p udp -dport 5404:5405"

/* With nftables these come before the rules of the files. */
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

static json_t *own_address_json(const struct ifaddrs *one, const char *address)
{
	const int bytes = (int)strcspn(one->ifa_name, ":");
	char setting[64], route[IF_NAMESIZE + 16];
	bool forwards;

	snprintf(setting, sizeof(setting), "/proc/sys/net/ipv4/conf/%.*s/forwarding", bytes,
		 one->ifa_name);
	snprintf(route, sizeof(route), "\n%.*s\t00000000\t", bytes, one->ifa_name);
	forwards =
		strncmp(address, "fe80:", 5) != 0 &&
		proc_has(strchr(address, ':') ? "/proc/sys/net/ipv6/conf/all/forwarding" : setting,
			 "1");
	return json_pack("{s:s#, s:s%, s:i, s:b, s:b}", "dev", one->ifa_name, bytes, "address",
			 address, strcspn(address, "%"), "bits", netmask_bits(one->ifa_netmask),
			 "forwards", forwards, "routes",
			 forwards && !proc_has("/proc/net/route", route));
}

json_t *pve_own_addresses(void)
{
	struct ifaddrs *all;
	char text[NI_MAXHOST];
	json_t *list;

	if (getifaddrs(&all) < 0)
		return NULL;
	list = json_array();
	/* Each tap has a link-local address, but only a bridge takes packets for it. */
	for (const struct ifaddrs *one = all; one; one = one->ifa_next)
		if (!(one->ifa_flags & IFF_LOOPBACK) && one->ifa_netmask &&
		    socket_address_text(one->ifa_addr, text) &&
		    (strncmp(text, "fe80:", 5) != 0 || strncmp(one->ifa_name, "vmbr", 4) == 0))
			json_array_append_new(list, own_address_json(one, text));
	freeifaddrs(all);
	return list;
}

/* Returns {NODE: {RING: its address}} of corosync.conf, and "" as a key for multicast. */
static json_t *corosync_nodes(struct firewall *scratch, const char *text)
{
	char *rest = arena_strdup(&scratch->arena, text), *line, key[32], value[256],
	     name[256] = "";
	_cleanup_json_ json_t *rings = json_object();
	json_t *nodes = json_object();

	while ((line = strsep(&rest, "\n"))) {
		if (strchr(line, '}') && *name && json_object_size(rings))
			json_object_set_new(nodes, name, json_copy(rings));
		if (strpbrk(line, "{}")) {
			*name = '\0';
			json_object_clear(rings);
		}
		if (sscanf(line, " %31[^: ]: %255s", key, value) != 2)
			continue;
		if (strcmp(key, "name") == 0)
			strcpy(name, value);
		else if (strncmp(key, "ring", 4) == 0 && strstr(key, "_addr"))
			json_object_set_new(rings, key, json_string(value));
		else if (strcmp(key, "transport") == 0 && strcmp(value, "udp") == 0)
			json_object_set_new(nodes, "", json_object());
	}
	return nodes;
}

static const char *member_address(const json_t *members, const char *node)
{
	return json_text(json_object_get(json_object_get(members, "nodelist"), node), "ip");
}

/* Returns the address of a lone node: the one that /etc/hosts gives it, or else its first. DNS is
 * not asked, since its outage would stall the follower and change the rules. */
static const char *lone_address(const char *node, const json_t *own)
{
	_cleanup_free_ char *hosts = NULL;
	char *rest, *line, tidy[ADDR_TEXT_LEN];
	struct dfw_addr address;
	const json_t *one;
	size_t i, bytes;

	rest = file_read("/etc/hosts", PLATFORM_FILE_BYTES, &hosts, &bytes) == 0 ? hosts : NULL;
	while ((line = strsep(&rest, "\n"))) {
		char *words = NULL, *word;

		line[strcspn(line, "#")] = '\0';
		word = strtok_r(line, " \t", &words);
		if (!word || addr_parse(word, &address) < 0)
			continue;
		while ((word = strtok_r(NULL, " \t\r", &words)))
			json_array_foreach (strcasecmp(word, node) == 0 ? own : NULL, i, one)
				if (!strcmp(json_text(one, "address"), addr_format(&address, tidy)))
					return json_text(one, "address");
	}
	return json_text(json_array_get(own, 0), "address");
}

/* All nodes must find the same, so each takes the prefix length of its own address. */
const char *pve_node_network(struct firewall *scratch, const struct pve_cluster *cluster,
			     const char *node)
{
	_cleanup_json_ json_t *members = json_loads(cluster->members, 0, NULL);
	const json_t *own = cluster->addresses;
	const char *alias = proxmox_alias(scratch, cluster->rules, "local_network");
	const char *mine = alias ? NULL
				 : member_address(members, cluster->node)
					   ?: lone_address(cluster->node, own);
	const json_t *one;
	size_t i;

	json_array_foreach (own, i, one)
		if (mine && strcmp(json_text(one, "address"), mine) == 0)
			return import_text(scratch, "%s/%lld",
					   member_address(members, node) ?: mine,
					   json_number(one, "bits"));
	return alias ?: "127.0.0.0/8";
}

/* ---- Rules ----------------------------------------------------------------------------------- */

/* Returns " -source ADDRESS" or the like for an address of a ring. A name other than a node's
 * cannot be resolved alike on all nodes, and stands for any address. */
static const char *ring_option(struct firewall *scratch, const json_t *members, const char *option,
			       const char *ring)
{
	const char *text = member_address(members, ring) ?: ring;
	struct dfw_addr address;

	return addr_parse(text, &address) == 0 ? import_text(scratch, " %s %s", option, text) : "";
}

static void write_corosync_rules(FILE *out, struct firewall *scratch, const json_t *members,
				 const char *corosync, const char *node)
{
	_cleanup_json_ json_t *nodes = corosync_nodes(scratch, corosync);
	const char *name, *ring;
	json_t *rings, *address;

	for (size_t i = 0; i < 4 && json_object_get(nodes, ""); i++)
		fprintf(out, "%s ACCEPT -dest %s " COROSYNC_PORTS "\n", i / 2 ? "OUT" : "IN",
			i % 2 ? "ff00::/8" : "224.0.0.0/4");
	json_object_foreach (nodes, name, rings)
		json_object_foreach (rings, ring, address) {
			const char *ends[2] = {json_string_value(address),
					       json_text(json_object_get(nodes, node), ring)};

			for (size_t i = 0; i < 2 && ends[1] && strcmp(name, node) != 0; i++)
				fprintf(out, "%s ACCEPT%s%s " COROSYNC_PORTS "\n", i ? "OUT" : "IN",
					ring_option(scratch, members, "-source", ends[i]),
					ring_option(scratch, members, "-dest", ends[!i]));
		}
}

static const char *implied_rules(struct firewall *scratch, const struct pve_cluster *cluster,
				 const json_t *members, const char *node, const char *network)
{
	_cleanup_free_ char *text = NULL;
	size_t bytes;
	FILE *out = must_have(open_memstream(&text, &bytes));
	struct dfw_addr address;
	char tidy[PREFIX_TEXT_LEN] = "";
	uint32_t bits;

	/* A rule can have no host bits. */
	if (prefix_parse(network, &address, &bits) != -EINVAL)
		prefix_format(&address, bits, tidy);
	fprintf(out,
		"[RULES]\n"
		"IN ACCEPT -source +dc/management -p tcp -dport "
		"22,3128,5900:5999,8006,60000:60050\n"
		"OUT ACCEPT -dest %s -p tcp -dport 22,3128,5900:5999,8006\n",
		tidy);
	write_corosync_rules(out, scratch, members, cluster->corosync, node);
	if (fclose(out) != 0)
		out_of_memory();
	return arena_strdup(&scratch->arena, text);
}

/* Adds the words behind "-i" in a file to `devices`. */
static void add_named_devices(json_t *devices, const char *text)
{
	char name[IF_NAMESIZE];

	for (const char *at = text; (at = strstr(at, "-i ")); at++)
		if (at > text && isblank((unsigned char)at[-1]) &&
		    sscanf(at, "-i %15[a-zA-Z0-9_.-]", name) == 1)
			json_object_set(devices, name, json_true());
}

static json_t *pve_tag_is(const char *key, const char *value)
{
	return json_pack("{s:s, s:s}", "key", key, "value", value);
}

/* Adds the rules for each device that a rule names, and for all others. `devices` gets those names.
 * Returns whether the node filters. */
static bool add_node_rules(json_t *object, const struct proxmox_files *files, const char *node,
			   const char *implied, json_t *devices)
{
	_cleanup_json_ json_t *others = json_pack("[o]", pve_tag_is(PVE_NODE_TAG, node));
	_cleanup_json_ json_t *plain = nic_vport_name(node, 0);
	const char *device;
	bool filters = false;
	json_t *value;

	add_named_devices(devices, files->own);
	add_named_devices(devices, files->cluster);
	json_object_set(devices, "", json_true());
	json_object_foreach (devices, device, value) {
		_cleanup_(firewall_free) struct firewall firewall = {};
		json_t *own = pve_tag_is(PVE_DEVICE_TAG, device);
		json_t *tags = *device ? json_pack("[O, O]", json_array_get(others, 0), own)
				       : json_copy(others);

		filters = read_proxmox_node(&firewall, files, device, implied);
		pve_add_rules(object, &firewall,
			      json_array_size(tags) > 1
				      ? json_pack("{s:{s:O}}", "tag", "and", tags)
				      : json_pack("{s:O}", "tag", json_array_get(tags, 0)),
			      import_text(&firewall, "%.12s%s%s", json_string_value(plain),
					  *device ? "." : "", device),
			      PVE_TRACKED);
		json_array_append_new(others, json_pack("{s:o}", "not", own));
		json_decref(tags);
	}
	return filters;
}

/* Returns the name that the rules have for a device. It may be an alternative name. */
static const char *name_in_rules(json_t *devices, const char *dev)
{
	const unsigned int index = json_object_get(devices, dev) ? 0 : if_nametoindex(dev);
	const char *name;
	json_t *value;

	json_object_foreach (index ? devices : NULL, name, value)
		if (if_nametoindex(name) == index)
			return name;
	return dev;
}

static void add_node_vports(json_t *object, const char *node, const json_t *addresses,
			    json_t *devices)
{
	_cleanup_json_ json_t *done = json_object();
	const json_t *one;
	char name[64];
	size_t i;

	json_array_foreach (addresses, i, one) {
		const char *dev = json_text(one, "dev");

		if (json_object_get(done, dev))
			continue;
		json_object_set(done, dev, json_true());
		snprintf(name, sizeof(name), "%.40s:%s", node, dev);
		json_array_append_new(json_object_get(object, "vports"),
				      json_pack("{s:o, s:s, s:s, s:s, s:s, s:s, s:{s:s, s:s}}",
						"name", nic_vport_name(name, 0), "id", name,
						"place", "here", "type", "host", "dev", dev,
						"profile", "pve-open", "tags", PVE_NODE_TAG, node,
						PVE_DEVICE_TAG, name_in_rules(devices, dev)));
	}
}

json_t *pve_node_object(const struct pve_cluster *cluster, const char *node, const char *rules)
{
	_cleanup_(firewall_free) struct firewall scratch = {};
	_cleanup_json_ json_t *members = json_loads(cluster->members, 0, NULL);
	const struct proxmox_files files = {.cluster = cluster->rules,
					    .sdn = json_text(cluster->sdn, "sets"),
					    .own = rules,
					    .id = "host",
					    .network = pve_node_network(&scratch, cluster, node),
					    .nftables = proxmox_uses_nftables(&scratch, rules),
					    .max_rules = PVE_MAX_RULES};
	const char *implied =
		files.nftables ? implied_by_nftables
			       : implied_rules(&scratch, cluster, members, node, files.network);
	_cleanup_json_ json_t *devices = json_object();
	json_t *object = pve_object_new();

	if (add_node_rules(object, &files, node, implied, devices) && cluster->filters_node &&
	    strcmp(node, cluster->node) == 0)
		add_node_vports(object, node, cluster->addresses, devices);
	return object;
}
