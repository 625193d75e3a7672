// SPDX-License-Identifier: GPL-2.0
/* Watches /etc/pve, and turns each guest, node and VNet into an object: the vports and rules that
 * dfw-follow maintains for it. That file system does not support inotify, so it is polled every
 * second. */
#include <limits.h>

#include <dfw/maps.h>

#include "ops/policy/policy_follow.h"
#include "ops/status/proxmox_node.h"
#include "common/base/clock.h"
#include "policy/language/build.h"
#include "follow/proxmox/pve.h"
#include "policy/analyse/tenant_values.h"

#define ADDRESSES_NS (2 * SECOND_NS)
#define RELOAD_NS    (10 * SECOND_NS) /* how long a reload of the network may take */
#define EDITOR_MS    200	      /* debounce time for files that an editor is rewriting */
#define PVE_MAX_NICS 2187	      /* the most NICs that a host has been tested with */
/* The default limit on the guests of a resource pool. A limit is needed because even a guest that
 * is blocked for exceeding its quota takes a rule for each NIC. */
#define POOL_GUESTS 1024

static const char *const pve_patterns[] = {".members",
					   "corosync.conf",
					   "firewall/*.fw",
					   "nodes/*/",
					   "nodes/*/host.fw",
					   "nodes/*/qemu-server/*.conf",
					   "nodes/*/lxc/*.conf",
					   "sdn/.running-config",
					   "sdn/*nets.cfg",
					   "sdn/firewall/*.fw",
					   "sdn/pve-ipam-state.json",
					   "datacenter.cfg",
					   "user.cfg"};

/* A guest's configuration in the last pass. */
struct known_guest {
	unsigned long version;
	bool is_locked;
	bool is_new;
};

struct pve {
	struct follow *follow;
	struct arena arena;
	const char *folder;
	uint64_t max_guests; /* of one resource pool */
	const char *patterns[ARRAY_SIZE(pve_patterns) + 2];
	struct platform_files files;
	struct arena addresses_arena;
	struct pve_address_list addresses;
	uint64_t ports; /* the result of pve_hash_ports() */
	unsigned long addresses_version;
	uint64_t addresses_due_ns;
	/* when the host last had at least as many addresses as `addresses` lists */
	uint64_t addresses_seen_ns;
	bool has_zones;
	struct arena scopes_arena;
	struct string_map scoped_groups; /* as dfwd has last reported them */
	unsigned long scopes_version;
	struct arena copies_arena;
	struct pve_copies copies;
	bool has_new_copies; /* the last pass has changed them */
	const char *only;    /* for a hook: the id of the one guest that is wanted */
	bool found;
	DICT_OF(struct known_guest) known_guests; /* by id */
	bool knows_guests;			  /* a pass has ended */
	bool has_deferred; /* the last pass has left a guest for the next one */
};

/* The settings of a node that its guests' rules depend on. */
struct node_facts {
	const char *network; /* the node's management network */
	const char *helpers;
	bool nftables;
};

/* A guest's place in a resource pool, which stands for its tenant. */
struct pool_member {
	const char *pool;
	bool is_surplus;
};

/* One pass over the files. */
struct pass {
	struct pve *pve;
	struct firewall scratch;
	struct pve_cluster cluster;
	const char *version; /* changes with the files that all objects depend on */
	DICT_OF(struct node_facts) nodes;
	DICT_OF(struct pool_member) pool_members; /* by the guests' ids */
	/* by guest id: its resource pool and the users with permissions on it */
	DICT_OF(const char *) owners;
	struct string_set guests; /* the ids that have been read */
	bool has_tenants;	  /* some user has permissions on a single guest or pool */
};

static int pve_open(struct follow *follow, void **state)
{
	struct pve *pve = must_have(calloc(1, sizeof(*pve)));
	const char *nics = follow_setting(follow, "max-nics", NULL);
	const char *guests = follow_setting(follow, "max-pool-guests", NULL);
	uint64_t max = PVE_MAX_NICS;
	size_t i;

	*state = pve;
	pve->follow = follow;
	pve->folder = follow_setting(follow, "folder", "/etc/pve");
	if (strpbrk(pve->folder, "*?[\\"))
		return fail(-EINVAL, "folder=%s: it has an odd name", pve->folder);
	if (!word_listed("all guests none", follow_setting(follow, "rules", "all")))
		return fail(-EINVAL, "rules: give all, guests or none");
	if (!word_listed("all ipam", follow_setting(follow, "addresses", "all")))
		return fail(-EINVAL, "addresses: give all or ipam");
	if (!steering_name_valid(follow_setting(follow, "inspector", PROXMOX_INSPECTOR),
				 MODEL_MAX_INSPECTOR))
		return fail(
			-EINVAL,
			"inspector: give a name of at most %d letters, digits, '_', '.' and '-'",
			MODEL_MAX_INSPECTOR);
	if (nics && (plain_number(nics, PVE_MAX_NICS, &max) < 0 || !max))
		return fail(-EINVAL, "max-nics: give a number from 1 to %d", PVE_MAX_NICS);
	pve->max_guests = POOL_GUESTS;
	if (guests && (plain_number(guests, UINT32_MAX, &pve->max_guests) < 0 || !pve->max_guests))
		return fail(-EINVAL, "max-pool-guests: give a number from 1");
	if (strcmp(follow_setting(follow, "rules", "all"), "none") != 0)
		follow_limit_nics(follow, max);
	pve->files.debounce_ns = EDITOR_MS * (SECOND_NS / 1000);
	for (i = 0; i < ARRAY_SIZE(pve_patterns); i++)
		pve->patterns[i] = arena_printf(&pve->arena, "%s/%s", pve->folder, pve_patterns[i]);
	pve->patterns[i] = PVE_HOSTS;
	return 0;
}

static const char *const *pve_files(void *state)
{
	const struct pve *pve = state;

	return pve->patterns;
}

static void pve_close(void *state)
{
	struct pve *pve = state;

	platform_files_free(&pve->files);
	dict_clear(&pve->known_guests);
	arena_free(&pve->addresses_arena);
	arena_free(&pve->scopes_arena);
	arena_free(&pve->copies_arena);
	arena_free(&pve->arena);
	free(pve);
}

/* ---- Files ----------------------------------------------------------------------------------- */

/* Returns a file below /etc/pve, or NULL. */
static const struct platform_file *find_file(struct pass *pass, const char *name)
{
	return dict_get(&pass->pve->files.by_path,
			import_text(&pass->scratch, "%s/%s", pass->pve->folder, name));
}

/* Returns a file's text: "" if it is missing, and NULL if it is too long. */
static const char *whole_text(struct pass *pass, const char *name)
{
	const struct platform_file *file = find_file(pass, name);

	if (!file)
		return "";
	return file->text;
}

static const char *text_of(struct pass *pass, const char *name)
{
	return string_or(whole_text(pass, name), "");
}

static unsigned long version_of(struct pass *pass, const char *name)
{
	return platform_file_version(find_file(pass, name));
}

/* Like text_of(), for a file that all objects depend on. */
static const char *shared_text(struct pass *pass, const char *name)
{
	pass->version =
		import_text(&pass->scratch, "%s %lu", pass->version, version_of(pass, name));
	return text_of(pass, name);
}

static const char *own_node_name(struct pass *pass)
{
	const char *given =
		follow_setting(pass->pve->follow, "node", pass->cluster.members.own_name);
	const char *link = import_text(&pass->scratch, "%s/qemu-server", pass->pve->folder);
	char target[PATH_MAX] = "", name[HOST_NAME_MAX + 1] = "";

	if (given)
		return printable_text(&pass->scratch, given);
	/* The folder qemu-server is a link into this node's folder. */
	if (readlink(link, target, sizeof(target) - 1) > 0 && strstr(target, "nodes/"))
		sscanf(strstr(target, "nodes/"), "nodes/%64[^/]", name);
	if (!*name && gethostname(name, sizeof(name) - 1) == 0)
		name[strcspn(name, ".")] = '\0';
	return printable_text(&pass->scratch, name);
}

/* Returns NULL if the files do not tell. A node that is in no cluster is one of its own. */
static const char *own_cluster_name(struct pass *pass)
{
	const char *line = strstr(pass->cluster.corosync, "cluster_name:");
	const struct pve_members *members = &pass->cluster.members;
	size_t nr_nodes = 0;
	char name[64];

	if (members->cluster_name)
		return printable_text(&pass->scratch, members->cluster_name);
	if (line && sscanf(line, "cluster_name: %63s", name) == 1)
		return printable_text(&pass->scratch, name);
	dict_for_each_key (path, &pass->pve->files.by_path)
		if (path[strlen(path) - 1] == '/')
			nr_nodes++;
	return members->own_name && nr_nodes == 1 ? pass->cluster.node : NULL;
}

static bool some_node_has_nftables(struct pass *pass)
{
	dict_for_each (file, &pass->pve->files.by_path)
		if (streq(basename(dict_key(file)), "host.fw") &&
		    proxmox_uses_nftables(&pass->scratch, string_or(file->text, "")))
			return true;
	return false;
}

static const struct pve_sdn *read_sdn(struct pass *pass)
{
	const char *running = shared_text(pass, "sdn/.running-config");
	const char *vnets = shared_text(pass, "sdn/vnets.cfg");
	const char *subnets = shared_text(pass, "sdn/subnets.cfg");
	const char *ipam = shared_text(pass, "sdn/pve-ipam-state.json");
	struct pve *pve = pass->pve;
	struct pve_sdn *sdn =
		pve_sdn(&pass->scratch.arena, running,
			import_text(&pass->scratch, "%s\n%s", vnets, subnets), ipam,
			follow_setting(pve->follow, "separate-zones", NULL), &pve->addresses);

	pve->has_zones = dict_size(&sdn->networks) > 0;
	pve_sdn_keep_scopes(&pass->scratch.arena, sdn, &pve->scoped_groups);
	sdn->with_copies = pve->copies.zones;
	pass->version = import_text(&pass->scratch, "%s %lu %s", pass->version, pve->scopes_version,
				    strings_joined(&pass->scratch.arena, &sdn->with_copies, ","));
	return sdn;
}

static void find_filtered_vnets(struct pass *pass)
{
	dict_for_each_key (vnet, &pass->cluster.sdn->networks) {
		const char *file = import_text(&pass->scratch, "sdn/firewall/%s.fw", vnet);
		const struct string_map options =
			proxmox_options(&pass->scratch, text_of(pass, file));

		if (!streq(string_map_get(&options, "enable"), "1"))
			continue;
		strings_add(&pass->scratch.arena, &pass->cluster.filtered_vnets, vnet);
		pass->version = import_text(&pass->scratch, "%s %s", pass->version, vnet);
	}
}

/* Reads the lines "pool:NAME:COMMENT:ID,ID:..." of user.cfg. A nested pool, "A/B", counts as A. */
static void read_pools(struct pass *pass)
{
	char *rest = arena_strdup(&pass->scratch.arena, text_of(pass, "user.cfg")), *line;
	DICT_OF(uint64_t) sizes = {};

	while ((line = strsep(&rest, "\n"))) {
		char *kind = strsep(&line, ":"), *path = strsep(&line, ":"), *ids, *id;
		const char *pool;
		uint64_t *size;

		strsep(&line, ":");
		ids = strsep(&line, ":");
		if (!streq(kind, "pool") || !has_text(ids))
			continue;
		pool = printable_text(&pass->scratch, strsep(&path, "/"));
		size = dict_ensure(&sizes, pool, free);
		while ((id = strsep(&ids, ","))) {
			++*size;
			*dict_ensure(&pass->pool_members, id, free) =
				(struct pool_member){pool, *size > pass->pve->max_guests};
		}
	}
	dict_clear(&sizes);
}

static void add_owner(struct pass *pass, const char *id, const char *owner)
{
	const char **owners = dict_ensure(&pass->owners, id, free);

	*owners = import_text(&pass->scratch, "%s%s;", string_or(*owners, ""),
			      printable_text(&pass->scratch, owner));
}

/* Reads who owns each guest from the pools of user.cfg, and from its lines
 * "acl:PROPAGATE:PATH,PATH:USERS:ROLES:". */
static void read_owners(struct pass *pass)
{
	char *rest = arena_strdup(&pass->scratch.arena, text_of(pass, "user.cfg")), *line;

	while ((line = strsep(&rest, "\n"))) {
		char *fields[4], *item, id[16];

		for (size_t i = 0; i < ARRAY_SIZE(fields); i++)
			fields[i] = strsep(&line, ":");
		if (!has_text(fields[3]))
			continue;
		while (streq(fields[0], "pool") && (item = strsep(&fields[3], ",")))
			add_owner(pass, item, fields[1]);
		while (streq(fields[0], "acl") && (item = strsep(&fields[2], ","))) {
			const bool is_guest = sscanf(item, "/vms/%15[0-9]", id) == 1;

			if (is_guest)
				add_owner(pass, id, fields[3]);
			if (is_guest || strncmp(item, "/pool/", strlen("/pool/")) == 0)
				pass->has_tenants = true;
		}
	}
}

/* Reads the files that concern all objects. Returns 0, or fail() if they cannot be trusted. */
static int begin_pass(struct pass *pass)
{
	const struct pve *pve = pass->pve;
	const char *rules = follow_setting(pve->follow, "rules", "all");
	struct pve_cluster *cluster = &pass->cluster;

	cluster->members = pve_read_members(&pass->scratch.arena, text_of(pass, ".members"));
	cluster->node = own_node_name(pass);
	if (!find_file(pass, import_text(&pass->scratch, "nodes/%s/", cluster->node)))
		return fail(-ENOENT, "%s/nodes/%s is not there: does pve-cluster run?", pve->folder,
			    cluster->node);
	if (cluster->members.lacks_quorum)
		return fail(-EIO, "this node has no quorum, so its files may be old");
	if (!whole_text(pass, "firewall/cluster.fw"))
		return fail(-EFBIG, "cluster.fw is too long");

	cluster->profile = follow_setting(pve->follow, "profile", "default");
	cluster->rehearsal = follow_setting(pve->follow, "rehearsal", NULL);
	cluster->filters_node = streq(rules, "all");
	cluster->only_ipam = streq(follow_setting(pve->follow, "addresses", "all"), "ipam");
	cluster->corosync = text_of(pass, "corosync.conf");
	follow_set_cluster(pve->follow, own_cluster_name(pass));
	cluster->addresses = pve->addresses;
	cluster->nftables = some_node_has_nftables(pass);
	cluster->inspector = follow_setting(pve->follow, "inspector", PROXMOX_INSPECTOR);
	pass->version = import_text(&pass->scratch, "%s %lu %lu %d", cluster->node,
				    platform_file_version(dict_get(&pve->files.by_path, PVE_HOSTS)),
				    pve->addresses_version, cluster->nftables);
	cluster->sdn = read_sdn(pass);
	cluster->tag_access =
		pve_read_tag_access(&pass->scratch, shared_text(pass, "datacenter.cfg"));
	read_owners(pass);
	cluster->distrusts_owners =
		pass->has_tenants && !streq(follow_setting(pve->follow, "addresses", NULL), "all");
	if (!streq(rules, "none")) {
		cluster->rules = shared_text(pass, "firewall/cluster.fw");
		read_pools(pass);
		if (cluster->nftables)
			find_filtered_vnets(pass);
	}
	return 0;
}

static void end_pass(struct pass *pass)
{
	dict_clear(&pass->nodes);
	dict_clear(&pass->owners);
	dict_clear(&pass->guests);
	dict_clear(&pass->pool_members);
	firewall_free(&pass->scratch);
}

/* ---- Objects --------------------------------------------------------------------------------- */

static const char *host_rules_file(struct pass *pass, const char *node)
{
	return import_text(&pass->scratch, "nodes/%s/host.fw", node);
}

/* Returns the node's settings that its guests' rules depend on. They are empty if rules are not
 * followed. */
static const struct node_facts *facts_of(struct pass *pass, const char *node)
{
	struct node_facts *facts = dict_ensure(&pass->nodes, node, free);

	if (pass->cluster.rules && !facts->network) {
		const char *rules = text_of(pass, host_rules_file(pass, node));

		facts->helpers = pve_helpers(&pass->scratch, rules);
		facts->nftables = proxmox_uses_nftables(&pass->scratch, rules);
		facts->network =
			pve_management(&pass->scratch, &pass->cluster, node, facts->nftables);
	}
	return facts;
}

/* Returns a copy of the guest's object, with its resource pool as the tenant. A guest beyond the
 * pool's limit (max-pool-guests) is quarantined, and gets no rules. */
static const struct follow_object *in_pool(struct arena *arena, const struct follow_object *guest,
					   const struct pool_member *member)
{
	struct follow_object *object = arena_copy(arena, guest, sizeof(*guest));

	object->tenant = arena_printf(arena, "pool %s", member->pool);
	if (!member->is_surplus || !object->policy)
		return object;
	object->policy = object->fallback = NULL;
	object->members.nr = 0;
	list_for_each (vport, &object->vports)
		vport->fault = arena_printf(arena, "%s has too many guests (limit max-pool-guests)",
					    object->tenant);
	return object;
}

/* A guest from another cluster has the lock "create" while its disks are copied. If it is stopped,
 * it then has its NICs and the lock "migrate" only for a moment, which a pass may miss. So it
 * counts as new until the first change after the lock has gone. */
static bool guest_is_new(struct pass *pass, const char *id,
			 const struct platform_file *configuration)
{
	struct pve *pve = pass->pve;
	const bool was_known = dict_has(&pve->known_guests, id);
	struct known_guest *known = dict_ensure(&pve->known_guests, id, free);
	const char *lock;

	if (was_known && known->version == configuration->version)
		return known->is_new;
	lock = proxmox_setting(&pass->scratch, string_or(configuration->text, ""), "lock");
	if (!was_known)
		known->is_new =
			streq(lock, "create") || (streq(lock, "migrate") && pve->knows_guests);
	else if (!known->is_locked)
		known->is_new = false;
	known->is_locked = lock != NULL;
	known->version = configuration->version;
	return known->is_new;
}

static void forget_deleted_guests(struct pass *pass)
{
	struct pve *pve = pass->pve;

	dict_for_each_key (id, &pve->known_guests)
		if (!dict_has(&pass->guests, id))
			dict_remove(&pve->known_guests, id);
	pve->knows_guests = true;
}

static void put_guest(struct pass *pass, struct pve_guest guest,
		      const struct platform_file *configuration)
{
	_cleanup_arena_ struct arena arena = {};
	const struct node_facts *facts = facts_of(pass, guest.node);
	const char *name = arena_printf(&arena, "guest %s", guest.id);
	const char *rules_file = arena_printf(&arena, "firewall/%s.fw", guest.id);
	const char *version =
		arena_printf(&arena, "%s %lu %lu %s %s %d", pass->version, configuration->version,
			     version_of(pass, rules_file), string_or(facts->network, ""),
			     string_or(facts->helpers, ""), facts->nftables);
	const struct platform_file *rules = find_file(pass, rules_file);
	const struct pool_member *member = dict_get(&pass->pool_members, guest.id);
	const char **owners = dict_get(&pass->owners, guest.id);
	const struct follow_object *object = NULL;
	unsigned int attempts = 0;

	/* The cache keeps a file that has gone for the debounce time, after all others. If the
	 * guest has migrated, it must not wait for that. */
	if (!string_set_add(&pass->guests, guest.id) && configuration->held_until_ns)
		return;
	pass->pve->found = true;
	guest.is_new = guest_is_new(pass, guest.id, configuration);
	if (owners) {
		guest.owners = *owners;
		version = arena_printf(&arena, "%s %s %d", version, *owners,
				       pass->cluster.distrusts_owners);
	}
	if (member)
		version =
			arena_printf(&arena, "%s %s %d", version, member->pool, member->is_surplus);
	/* The guest's firewall file has just changed, and the cache keeps the old text during the
	 * debounce time. Wait, or a new guest could get the rules of a destroyed one with the same
	 * VM id. */
	if (rules && rules->held_until_ns) {
		follow_keep(pass->pve->follow, name);
		pass->pve->has_deferred = true;
		return;
	}
	if (follow_unchanged(pass->pve->follow, name, version))
		return;
	guest.configuration = configuration->text;
	guest.rules = whole_text(pass, rules_file);
	guest.network = facts->network;
	guest.helpers = facts->helpers;
	guest.nftables = facts->nftables;
	if (guest.configuration) {
		do
			object = pve_guest_object(&arena, &pass->cluster, &guest);
		while (follow_tries_again(&attempts));
	}
	if (object && member)
		object = in_pool(&arena, object, member);
	follow_put(pass->pve->follow, name, object);
}

/* A node has two objects: one for its own packets, and one for those that it routes. */
static void put_node(struct pass *pass, const char *node)
{
	_cleanup_arena_ struct arena arena = {};
	struct follow *follow = pass->pve->follow;
	const char *file = host_rules_file(pass, node), *rules = whole_text(pass, file);
	const char *version =
		arena_printf(&arena, "%s %lu %lu %lu", pass->version, version_of(pass, file),
			     version_of(pass, ".members"), version_of(pass, "corosync.conf"));
	const char *own_name = arena_printf(&arena, "node %s", node);
	const char *router_name = arena_printf(&arena, "router %s", node);
	const bool keeps_own = follow_unchanged(follow, own_name, version);
	const bool keeps_router = follow_unchanged(follow, router_name, version);
	const struct follow_object *own = NULL, *router = NULL;
	unsigned int attempts = 0;

	if (keeps_own && keeps_router)
		return;
	if (rules) {
		do {
			own = pve_node_object(&arena, &pass->cluster, node, rules);
			router = pve_router_object(&arena, &pass->cluster, node, rules,
						   facts_of(pass, node)->network);
		} while (follow_tries_again(&attempts));
	}
	follow_put(follow, own_name, own);
	follow_put(follow, router_name, router);
}

static void put_vnet(struct pass *pass, const char *vnet, const struct platform_file *rules)
{
	_cleanup_arena_ struct arena arena = {};
	const char *name = arena_printf(&arena, "vnet %s", vnet);
	const char *version = arena_printf(&arena, "%s %lu", pass->version, rules->version);
	const struct follow_object *object;
	unsigned int attempts = 0;

	if (follow_unchanged(pass->pve->follow, name, version))
		return;
	do
		object = pve_vnet_object(&arena, &pass->cluster, vnet, rules->text);
	while (follow_tries_again(&attempts));
	follow_put(pass->pve->follow, name, object);
}

/* Updates the object of the guest, node or VNet that this file describes, if any. */
static void put_file(struct pass *pass, const char *name, const struct platform_file *file)
{
	char node[HOST_NAME_MAX + 1], kind[16], id[16], rest[8];
	const int parts =
		sscanf(name, "nodes/%64[a-zA-Z0-9_.-]/%15[^/]/%9[0-9]%7s", node, kind, id, rest);
	const char *only = pass->pve->only;

	if (parts == 4 && streq(rest, ".conf") && (!only || streq(only, id)))
		put_guest(
			pass,
			(struct pve_guest){.id = id, .node = node, .container = streq(kind, "lxc")},
			file);
	if (only || !pass->cluster.rules)
		return;
	if (parts == 1)
		put_node(pass, node);
	if (sscanf(name, "sdn/firewall/%15[a-zA-Z0-9]%7s", id, rest) == 2 && streq(rest, ".fw"))
		put_vnet(pass, id, file);
}

static void put_links(struct pass *pass)
{
	struct arena *arena = &pass->scratch.arena;

	dict_for_each (network, &pass->cluster.sdn->networks) {
		const char *vnet = dict_key(network);
		const struct string_list *subnets = dict_get(&pass->cluster.sdn->subnets, vnet);

		if (subnets)
			follow_put(pass->pve->follow, arena_printf(arena, "link %s", vnet),
				   pve_link_object(arena, &pass->cluster, network, subnets));
	}
}

/* Guards the guests' devices on all bridges, including those that are added later. */
static void put_guards(struct follow *follow)
{
	struct port_guard guards[] = {{.bridge = "*", .ports = PVE_VM_DEVICES},
				      {.bridge = "*", .ports = PVE_CONTAINER_DEVICES}};

	follow_put(follow, "bridges",
		   &(struct follow_object){.guards = {.items = guards, .nr = ARRAY_SIZE(guards)}});
}

/* With addresses=all, the operator has said that it trusts the guests' owners. Tells lint so. */
static void put_trust(struct pass *pass)
{
	struct follow *follow = pass->pve->follow;
	struct follow_object object = {};

	if (!streq(follow_setting(follow, "addresses", NULL), "all"))
		return;
	object.policy = arena_take_json(
		&pass->scratch.arena,
		json_pack("{s:[{s:s, s:[]}]}", "groups", "name", PVE_TRUSTED_ADDRESSES, "members"));
	follow_put(follow, "trust", &object);
}

/* Warns that guests' owners can choose any address, unless the operator has made an explicit choice
 * with the setting addresses=. */
static void put_address_warning(struct pass *pass)
{
	struct follow *follow = pass->pve->follow;
	struct follow_object object = {};

	if (!pass->has_tenants || follow_setting(follow, "addresses", NULL))
		return;
	strings_add(&pass->scratch.arena, &object.warnings,
		    "the owners of guests can claim and forge addresses: give the follower "
		    "addresses=ipam, or addresses=all if you trust them");
	follow_put(follow, "permissions", &object);
}

static void put_zone_warnings(struct pass *pass)
{
	struct follow_object object = {};

	strings_extend(&pass->scratch.arena, &object.warnings, &pass->cluster.sdn->warnings);
	strings_extend(&pass->scratch.arena, &object.warnings, &pass->pve->copies.warnings);
	if (object.warnings.nr)
		follow_put(pass->pve->follow, "sdn", &object);
}

/* Call it last in a pass, since it needs the objects of all guests. */
static void update_copies(struct pass *pass)
{
	struct pve *pve = pass->pve;
	struct arena *arena = &pass->scratch.arena;
	struct pve_copies now = {};

	if (pve->has_zones) {
		const struct wanted_vport_list nics = follow_wanted_vports(pve->follow, arena);

		now = pve_find_copies(arena, pass->cluster.sdn, &nics,
				      !pass->cluster.distrusts_owners);
	}
	pve->has_new_copies = !record_equal(pve_copies, &now, &pve->copies);
	arena_free(&pve->copies_arena);
	record_copy(pve_copies, &pve->copies_arena, &pve->copies, &now);
}

static int put_objects(struct pve *pve)
{
	_cleanup_(end_pass) struct pass pass = {.pve = pve};
	const int r = begin_pass(&pass);

	if (r < 0)
		return r;
	dict_for_each (file, &pve->files.by_path)
		if (!streq(dict_key(file), PVE_HOSTS))
			put_file(&pass, dict_key(file) + strlen(pve->folder) + 1, file);
	if (pass.cluster.rules) {
		follow_put(pve->follow, "cluster", pve_common_object(&pass.scratch.arena));
		/* Only a node with nftables has rules for routed packets. */
		if (pass.cluster.nftables)
			put_links(&pass);
	}
	/* Without rules, a guest's start need not wait for groups that only lint reads. */
	if (pass.cluster.rules || !pve->only) {
		put_trust(&pass);
		follow_put(pve->follow, "datacenter",
			   pve_tag_access_object(&pass.scratch.arena, &pass.cluster.tag_access,
						 pass.cluster.rules != NULL));
	}
	put_guards(pve->follow);
	put_address_warning(&pass);
	put_zone_warnings(&pass);
	follow_sweep(pve->follow);
	forget_deleted_guests(&pass);
	update_copies(&pass);
	return 0;
}

static int update_addresses(struct pve *pve)
{
	_cleanup_arena_ struct arena arena = {};
	struct pve_address_list now = {};
	const int r = pve_own_addresses(&arena, &now);
	const uint64_t ports = pve_hash_ports();

	if (r < 0)
		return r;
	pve->addresses_due_ns = monotonic_ns() + ADDRESSES_NS;
	/* Addresses vanish briefly while the network is reloaded, so keep the old list for a while.
	 * Rules generated without the management network would cut the operator's connections. */
	if (now.nr < pve->addresses.nr && monotonic_ns() - pve->addresses_seen_ns < RELOAD_NS)
		return 0;
	pve->addresses_seen_ns = monotonic_ns();
	if (pve->addresses_version && ports == pve->ports &&
	    record_equal(pve_address_list, &now, &pve->addresses))
		return 0;
	arena_free(&pve->addresses_arena);
	record_copy(pve_address_list, &pve->addresses_arena, &pve->addresses, &now);
	pve->ports = ports;
	pve->addresses_version++;
	pve->files.changed = true;
	return 0;
}

/* Asks dfwd which address spaces have members of their own. Returns whether that has changed. */
static bool update_scopes(struct pve *pve)
{
	_cleanup_arena_ struct arena arena = {};
	struct change_counters now;

	if (follow_query(pve->follow, follower_changes, &arena, NULL, &now) < 0) {
		failure_forget();
		return false;
	}
	if (record_equal(string_map, &now.scoped_groups, &pve->scoped_groups))
		return false;
	arena_free(&pve->scopes_arena);
	record_copy(string_map, &pve->scopes_arena, &pve->scoped_groups, &now.scoped_groups);
	pve->scopes_version++;
	return true;
}

static int update_objects(struct pve *pve)
{
	int r;

	pve->has_deferred = false;
	r = put_objects(pve);
	if (r == 0 && pve->has_new_copies)
		r = put_objects(pve);
	pve->files.changed = r < 0 || pve->has_deferred;
	return r;
}

static int pve_read(struct follow *follow, void *state)
{
	struct pve *pve = state;
	int r = platform_files_scan(&pve->files, pve->patterns);

	if (follow_retry_is_due(follow))
		pve->files.changed = true;
	if (pve->files.has_held_files)
		follow_wake_in(follow, EDITOR_MS);
	if (r == 0 && monotonic_ns() >= pve->addresses_due_ns)
		r = update_addresses(pve);
	if (r == 0 && pve->files.changed)
		r = update_objects(pve);
	/* This comes last, since dfwd may have started meanwhile, and gets the vports next. */
	if (r == 0 && pve->has_zones && update_scopes(pve))
		r = update_objects(pve);
	return r;
}

/* Reads one guest, for its start hook. All nodes' folders are searched, since during a live
 * migration the configuration still belongs to the source node. */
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

static int pve_check(struct follow *follow, void *state, const struct wanted_vport_list *vports)
{
	_cleanup_(end_pass) struct pass pass = {.pve = state};
	int r = begin_pass(&pass);

	(void)follow;
	if (r == 0)
		r = pve_print_check(vports, &pass.cluster);
	if (r == 0)
		pve_print_busy_guests(&pass.scratch.arena, vports);
	if (r == 0 && pass.cluster.rules)
		pve_print_differences(
			&pass.scratch, &pass.cluster,
			pve_node_network(&pass.scratch, &pass.cluster, pass.cluster.node),
			text_of(&pass, host_rules_file(&pass, pass.cluster.node)));
	return r;
}

/* A closed link can cost the node its quorum, and get it fenced before the setup is undone. */
static int check_corosync(struct pass *pass)
{
	const char *rules = text_of(pass, host_rules_file(pass, pass->cluster.node));
	const char *name = pve_unknown_link(&pass->scratch.arena, &pass->cluster);

	if (!name || !pass->cluster.filters_node || proxmox_uses_nftables(&pass->scratch, rules))
		return 0;
	return fail(-EINVAL,
		    "corosync.conf: dfw would close the link %s: add that name to " PVE_HOSTS,
		    name);
}

static int pve_join(struct follow *follow, void *state)
{
	_cleanup_(end_pass) struct pass pass = {.pve = state};
	int r = begin_pass(&pass);
	struct join_store store;

	if (r < 0 || pass.cluster.members.addresses.nr < 2)
		return r;
	r = check_corosync(&pass);
	if (r < 0)
		return r;
	store = pve_join_store(&pass.scratch, &pass.cluster, pass.pve->folder);
	if (!store.address)
		return fail(-ENOENT, "%s/.members has no address of this node", pass.pve->folder);
	return follow_join(follow_instance(follow), &store);
}

static bool replaces_own_firewall(const struct follow *follow)
{
	return streq(follow_setting(follow, "rules", "all"), "all");
}

static int verify_own_firewall(const struct follow *follow)
{
	return pve_check_own_firewall(follow_setting(follow, "folder", "/etc/pve"));
}

static int set_firewall_bridges(const struct follow *follow, bool wanted)
{
	return pve_set_firewall_bridges(follow_setting(follow, "folder", "/etc/pve"), wanted);
}

static const struct platform_firewall own_firewall = {
	.units = "pve-firewall, proxmox-firewall",
	.is_replaced = replaces_own_firewall,
	.open_profile = "pve-open",
	.verify = verify_own_firewall,
	.set_bridges = set_firewall_bridges,
};

const struct follow_reader proxmox_follower = {
	.name = "proxmox",
	.settings =
		"folder node rules profile rehearsal max-nics max-pool-guests addresses inspector "
		"separate-zones",
	.same_on_all_hosts = true,
	.open = pve_open,
	.read = pve_read,
	.close = pve_close,
	.files = pve_files,
	.guest = pve_one_guest,
	.join = pve_join,
	.check = pve_check,
	.firewall = &own_firewall,
};
