// SPDX-License-Identifier: GPL-2.0
/* Watches /etc/pve. That file system tells no changes, so its files are examined each second. */
#include <limits.h>
#include <net/if.h>

#include <dfw/maps.h>

#include "api/model/links.h"
#include "clock.h"
#include "pve.h"

#define ADDRESSES_NS (5 * SECOND_NS)
#define EDITOR_MS    200 /* see patience_ns */
/* A masked unit is an empty file, or a link to /dev/null. */
#define PVE_UNIT "/etc/systemd/system/pve-firewall.service"
/* A NIC takes two rule sets, and two more during a change. An eighth is left for the operator. */
#define PVE_MAX_NICS (DFW_MAX_RULESETS / 4 * 7 / 8)

static const char *const pve_patterns[] = {
	".members",	      "corosync.conf",		"firewall/*.fw",
	"nodes/*/",	      "nodes/*/host.fw",	"nodes/*/qemu-server/*.conf",
	"nodes/*/lxc/*.conf", "sdn/.running-config",	"sdn/*nets.cfg",
	"sdn/firewall/*.fw",  "sdn/pve-ipam-state.json"};

struct pve {
	struct follow *follow;
	struct arena arena;
	const char *folder;
	const char *patterns[ARRAY_SIZE(pve_patterns) + 2];
	struct platform_files files;
	json_t *addresses;
	uint64_t addresses_ns;
	/* For one pass over the files: */
	const char *only; /* the id of the one guest that is wanted */
	bool found;
	struct firewall scratch;
	struct pve_cluster cluster;
	json_t *sdn;
	json_t *nodes;	/* node: {"network": see pve_node_network(), "nftables"} */
	json_t *shared; /* the inputs of every object */
};

static int pve_open(struct follow *follow, void **state)
{
	struct pve *pve = *state = calloc(1, sizeof(*pve));
	const char *nics = follow_setting(follow, "cards", NULL);
	uint64_t max = PVE_MAX_NICS;
	size_t i;

	if (!pve)
		return fail_errno(-ENOMEM, "proxmox");
	pve->follow = follow;
	pve->folder = follow_setting(follow, "folder", "/etc/pve");
	if (strpbrk(pve->folder, "*?[\\"))
		return fail(-EINVAL, "folder=%s: it has an odd name", pve->folder);
	if (!word_listed("all guests none", follow_setting(follow, "rules", "all")))
		return fail(-EINVAL, "rules: give all, guests or none");
	if (nics && (plain_number(nics, PVE_MAX_NICS, &max) < 0 || !max))
		return fail(-EINVAL, "cards: give a number from 1 to %d", PVE_MAX_NICS);
	if (strcmp(follow_setting(follow, "rules", "all"), "none") != 0)
		follow_limit_nics(follow, max);
	pve->files.patience_ns = EDITOR_MS * (SECOND_NS / 1000);
	for (i = 0; i < ARRAY_SIZE(pve_patterns); i++)
		pve->patterns[i] = arena_printf(&pve->arena, "%s/%s", pve->folder, pve_patterns[i]);
	pve->patterns[i] = PVE_UNIT;
	return 0;
}

static void pve_close(void *state)
{
	struct pve *pve = state;

	platform_files_free(&pve->files);
	json_decref(pve->addresses);
	arena_free(&pve->arena);
	free(pve);
}

/* ---- Files ----------------------------------------------------------------------------------- */

/* Returns the text of a file as platform_files has it, or NULL if there is no such file. */
static json_t *pve_file(struct pve *pve, const char *name)
{
	return json_object_get(pve->files.texts,
			       import_text(&pve->scratch, "%s/%s", pve->folder, name));
}

static const char *pve_text(struct pve *pve, const char *name)
{
	return json_string_value(pve_file(pve, name)) ?: "";
}

/* The folder qemu-server is a link into this node's folder. */
static const char *own_node_name(struct pve *pve, const json_t *members)
{
	char target[PATH_MAX] = "", name[HOST_NAME_MAX + 1] = "";
	const char *given = follow_setting(pve->follow, "node", json_text(members, "nodename"));

	if (!given &&
	    readlink(import_text(&pve->scratch, "%s/qemu-server", pve->folder), target,
		     sizeof(target) - 1) > 0 &&
	    strstr(target, "nodes/"))
		sscanf(strstr(target, "nodes/"), "nodes/%64[^/]", name);
	if (!given && !*name && gethostname(name, sizeof(name) - 1) == 0)
		name[strcspn(name, ".")] = '\0';
	return printable_text(&pve->scratch, given ?: name);
}

static bool some_node_has_nftables(struct pve *pve)
{
	const char *path;
	json_t *text;

	json_object_foreach (pve->files.texts, path, text)
		if (strcmp(basename(path), "host.fw") == 0 &&
		    proxmox_uses_nftables(&pve->scratch, json_string_value(text) ?: ""))
			return true;
	return false;
}

/* Reads the files that concern all. Returns 0, or fail() if the files cannot be trusted. */
static int read_pve_cluster(struct pve *pve)
{
	_cleanup_json_ json_t *members = json_loads(pve_text(pve, ".members"), 0, NULL);
	const json_t *quorate = json_object_get(json_object_get(members, "cluster"), "quorate");
	const bool rules = strcmp(follow_setting(pve->follow, "rules", "all"), "none") != 0;
	const char *node = own_node_name(pve, members);

	if (!pve_file(pve, import_text(&pve->scratch, "nodes/%s/", node)))
		return fail(-ENOENT, "%s/nodes/%s is not there: does pve-cluster run?", pve->folder,
			    node);
	if (quorate && !json_integer_value(quorate) && !json_is_true(quorate))
		return fail(-EIO, "this node has no quorum, so its files may be old");
	if (json_is_null(pve_file(pve, "firewall/cluster.fw")))
		return fail(-EFBIG, "cluster.fw is too long");
	pve->sdn = pve_sdn(pve_text(pve, "sdn/.running-config"),
			   import_text(&pve->scratch, "%s\n%s", pve_text(pve, "sdn/vnets.cfg"),
				       pve_text(pve, "sdn/subnets.cfg")),
			   pve_text(pve, "sdn/pve-ipam-state.json"));
	pve->cluster = (struct pve_cluster){
		.node = node,
		.rules = rules ? pve_text(pve, "firewall/cluster.fw") : NULL,
		.profile = follow_setting(pve->follow, "profile", "default"),
		.filters_node = strcmp(follow_setting(pve->follow, "rules", "all"), "all") == 0,
		.sdn = pve->sdn,
		.members = pve_text(pve, ".members"),
		.corosync = pve_text(pve, "corosync.conf"),
		.addresses = pve->addresses,
		.nftables = some_node_has_nftables(pve),
		.masked = !*json_text_or(pve->files.texts, PVE_UNIT, "none"),
	};
	pve->nodes = must_have(json_object());
	pve->shared = must_have(
		json_pack("[s, O?, O, O, b, b]", node, pve_file(pve, "firewall/cluster.fw"),
			  pve->sdn, pve->addresses, pve->cluster.nftables, pve->cluster.masked));
	return 0;
}

/* ---- Objects --------------------------------------------------------------------------------- */

static const char *host_rules(struct pve *pve, const char *node)
{
	return pve_text(pve, import_text(&pve->scratch, "nodes/%s/host.fw", node));
}

/* Returns the node's entry of pve.nodes, or NULL if rules are not followed. */
static json_t *pve_node_facts(struct pve *pve, const char *node)
{
	if (pve->cluster.rules && !json_object_get(pve->nodes, node))
		json_object_set_new(
			pve->nodes, node,
			json_pack("{s:s, s:b}", "network",
				  pve_node_network(&pve->scratch, &pve->cluster, node), "nftables",
				  proxmox_uses_nftables(&pve->scratch, host_rules(pve, node))));
	return json_object_get(pve->nodes, node);
}

static void put_pve_guest(struct pve *pve, struct pve_guest *guest, json_t *configuration)
{
	json_t *rules = pve_file(pve, import_text(&pve->scratch, "firewall/%s.fw", guest->id));
	const char *name = import_text(&pve->scratch, "guest %s", guest->id);
	json_t *node = pve_node_facts(pve, guest->node);

	pve->found = true;
	guest->configuration = json_string_value(configuration);
	guest->rules = rules ? json_string_value(rules) : "";
	guest->network = json_text(node, "network");
	guest->nftables = json_is_true(json_object_get(node, "nftables"));
	if (!follow_unchanged(pve->follow, name,
			      json_pack("[O, O, O?, O?, b, b]", pve->shared, configuration, rules,
					node, guest->container,
					!strcmp(guest->node, pve->cluster.node))))
		follow_put(pve->follow, name,
			   guest->configuration ? pve_guest_object(&pve->cluster, guest) : NULL);
}

static void put_pve_node(struct pve *pve, const char *node)
{
	json_t *rules = pve_file(pve, import_text(&pve->scratch, "nodes/%s/host.fw", node));
	_cleanup_json_ json_t *inputs =
		json_pack("[O, O?, O?, O?]", pve->shared, rules, pve_file(pve, ".members"),
			  pve_file(pve, "corosync.conf"));
	const char *name = import_text(&pve->scratch, "node %s", node);
	const char *text = json_is_null(rules) ? NULL : host_rules(pve, node);

	if (!follow_unchanged(pve->follow, name, json_incref(inputs)))
		follow_put(pve->follow, name,
			   text ? pve_node_object(&pve->cluster, node, text) : NULL);
	name = import_text(&pve->scratch, "router %s", node);
	if (!follow_unchanged(pve->follow, name, json_incref(inputs)))
		follow_put(pve->follow, name,
			   text ? pve_router_object(&pve->cluster, node, text,
						    json_text(pve_node_facts(pve, node), "network"))
				: NULL);
}

static void put_pve_vnet(struct pve *pve, const char *vnet, json_t *rules)
{
	const char *name = import_text(&pve->scratch, "vnet %s", vnet);

	if (!follow_unchanged(pve->follow, name, json_pack("[O, O]", pve->shared, rules)))
		follow_put(pve->follow, name,
			   pve_vnet_object(&pve->cluster, vnet, json_string_value(rules)));
}

/* Puts the object of a file, if it has one. */
static void put_pve_file(struct pve *pve, const char *name, json_t *text)
{
	char node[HOST_NAME_MAX + 1], kind[16], id[16], rest[8];
	const int parts =
		sscanf(name, "nodes/%64[a-zA-Z0-9_.-]/%15[^/]/%9[0-9]%7s", node, kind, id, rest);
	struct pve_guest guest = {.id = id, .node = node};

	if (parts == 4 && strcmp(rest, ".conf") == 0 && (!pve->only || !strcmp(pve->only, id))) {
		guest.container = strcmp(kind, "lxc") == 0;
		put_pve_guest(pve, &guest, text);
	}
	if (pve->only || !pve->cluster.rules)
		return;
	if (parts == 1)
		put_pve_node(pve, node);
	if (sscanf(name, "sdn/firewall/%15[a-zA-Z0-9]%7s", id, rest) == 2 &&
	    strcmp(rest, ".fw") == 0)
		put_pve_vnet(pve, id, text);
}

/* Frees the results of read_pve_cluster(). */
static void end_pve_pass(struct pve *pve)
{
	firewall_free(&pve->scratch);
	pve->scratch = (struct firewall){};
	json_decref(TAKE_PTR(pve->sdn));
	json_decref(TAKE_PTR(pve->shared));
	json_decref(TAKE_PTR(pve->nodes));
}

/* Only a node with nftables has rules for routed packets. */
static void put_pve_links(struct pve *pve)
{
	const json_t *subnets = json_object_get(pve->sdn, "subnets");
	const char *vnet;
	json_t *network;

	json_object_foreach (json_object_get(pve->sdn, "vnets"), vnet, network)
		if (pve->cluster.nftables && json_array_size(json_object_get(subnets, vnet)))
			follow_put(pve->follow, import_text(&pve->scratch, "link %s", vnet),
				   pve_link_object(json_string_value(network),
						   json_object_get(subnets, vnet)));
}

static int put_pve_objects(struct pve *pve)
{
	int r = read_pve_cluster(pve);
	const char *path;
	json_t *text;

	json_object_foreach (r == 0 ? pve->files.texts : NULL, path, text)
		if (strcmp(path, PVE_UNIT) != 0)
			put_pve_file(pve, path + strlen(pve->folder) + 1, text);
	if (r == 0 && pve->cluster.rules) {
		follow_put(pve->follow, "cluster", pve_common_object());
		put_pve_links(pve);
	}
	if (r == 0)
		follow_sweep(pve->follow);
	end_pve_pass(pve);
	return r;
}

/* Without memory the process ends, and changes nothing. Its service starts it again. */
static int pve_read(struct follow *follow, void *state)
{
	struct pve *pve = state;
	int r = platform_files_scan(&pve->files, pve->patterns);

	if (json_object_size(pve->files.held))
		follow_wake_in(follow, EDITOR_MS);
	if (r == 0 && monotonic_ns() >= pve->addresses_ns) {
		json_t *addresses = pve_own_addresses();

		if (!addresses)
			return fail_errno(-errno, "cannot list the host's addresses");
		pve->files.changed |= !json_equal(addresses, pve->addresses);
		json_decref(pve->addresses);
		pve->addresses = addresses;
		pve->addresses_ns = monotonic_ns() + ADDRESSES_NS;
	}
	if (r < 0 || !pve->files.changed)
		return r;
	r = put_pve_objects(pve);
	pve->files.changed = r < 0;
	return r;
}

/* In a live migration the configuration is still in the folder of the source. */
static int pve_one_guest(struct follow *follow, void *state, const char *guest)
{
	struct pve *pve = state;
	int r;

	pve->only = guest;
	r = pve_read(follow, state);
	if (r == 0 && !pve->found)
		return fail(-ENOENT, "there is no configuration of %s in %s", guest, pve->folder);
	return r;
}

/* ---- Setup ----------------------------------------------------------------------------------- */

/* Proxmox VE names the devices of guests, and of their bridges fwbr, by these prefixes. */
static bool is_pve_guest_device(const char *name)
{
	char kind[5];
	unsigned int id;

	return sscanf(name, "%4[a-z]%9u", kind, &id) == 2 && id >= 100 &&
	       word_listed("tap veth fwbr fwln fwpr", kind);
}

/* Guards a bridge, and trusts the ports that it has now, unless they are guests'. */
static int guard_pve_bridge(struct follow *follow, const struct if_nameindex *all,
			    const struct if_nameindex *bridge)
{
	json_t *trust = json_array();
	struct link_event link;
	int r;

	for (; all->if_index; all++)
		if (links_get(all->if_index, &link) == 0 && link.master == bridge->if_index &&
		    !is_pve_guest_device(all->if_name))
			json_array_append_new(trust, json_string(all->if_name));
	r = follow_call(follow, "bridge-guard",
			json_pack("{s:s, s:o}", "name", bridge->if_name, "trust", trust), NULL);
	if (r == 0)
		printf("Bridge %s is guarded: a new port waits for its vport.\n", bridge->if_name);
	return r;
}

static int pve_setup(struct follow *follow, void *state)
{
	struct if_nameindex *all = if_nameindex();
	struct pve *pve = state;
	_cleanup_json_ json_t *status = NULL, *guarded = json_object();
	int r = all ? follow_call(follow, "status", NULL, &status) : fail_errno(-errno, "devices");
	const json_t *guard;
	size_t i;

	r = r ?: read_pve_cluster(pve);
	json_array_foreach (json_object_get(status, "guards"), i, guard)
		json_object_set(guarded, json_text(guard, "name"), json_true());
	for (const struct if_nameindex *one = all; r == 0 && one->if_index; one++) {
		struct link_event link;

		if ((strncmp(one->if_name, "vmbr", 4) == 0 ||
		     json_object_get(json_object_get(pve->sdn, "vnets"), one->if_name)) &&
		    links_get(one->if_index, &link) == 0 && strcmp(link.kind, "bridge") == 0 &&
		    !json_object_get(guarded, one->if_name))
			r = guard_pve_bridge(follow, all, one);
	}
	end_pve_pass(pve);
	if (all)
		if_freenameindex(all);
	if (r == 0 && strcmp(follow_setting(follow, "rules", "all"), "all") == 0)
		puts("Guard Open vSwitch and later bridges, too: `dfwctl bridge guard`.\n"
		     "Both firewalls filter now. If `dfwctl status` has no warning, end Proxmox "
		     "VE's own\non this node. No packet is unfiltered meanwhile:\n"
		     "  systemctl mask --now pve-firewall proxmox-firewall\n"
		     "Leave `enable: 1` and `firewall=1` as they are: dfw obeys them.");
	return r;
}

const struct follow_reader proxmox_follower = {
	.name = "proxmox",
	.settings = "folder node rules profile cards",
	.open = pve_open,
	.read = pve_read,
	.close = pve_close,
	.guest = pve_one_guest,
	.setup = pve_setup,
};
