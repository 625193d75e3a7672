// SPDX-License-Identifier: GPL-2.0
/* Finds the names of vports and services for addresses and ports, in the state directory. */
#include "libdfw/model/valid_names.h"
#include "ops/flows/naming.h"

#include "common/base/addr.h"
#include "common/base/decimal.h"
#include "libdfw/model/policy/bundle.h"
#include "libdfw/store/machines.h"
#include "ops/rpc/instance.h"
#include "common/base/log.h"
#include "policy/language/model.h"
#include "policy/language/services.h"
#include "policy/language/text_write.h"
#include "policy/language/words.h"
#include "common/encoding/record_file.h"
#include "libdfw/model/policy/service_list.h"
#include "libdfw/pins/view.h"
#include "libdfw/control/request.h"

void naming_close(struct naming *naming)
{
	db_close(&naming->db);
	policy_free(TAKE_PTR(naming->policy));
	arena_free(&naming->arena);
}

const struct policy *naming_policy(struct naming *naming)
{
	if (!naming->policy && !naming->is_offline)
		naming->policy = policy_enforced(naming->instance, 0);
	return naming->policy;
}

/* ---- Vports ---------------------------------------------------------------------------------- */

static int each_selected(struct db *db, const struct vport_selection *selection,
			 int (*each)(const struct vport_spec *spec, void *data), void *data)
{
	_cleanup_cursor_ struct vport_cursor cursor = store_select_vports(db, selection);

	while (vport_cursor_next(&cursor)) {
		int r;

		if (cursor.liveness == LIVENESS_ENDED)
			continue;
		r = each(cursor.spec, data);
		if (r != 0)
			return r;
	}
	return cursor.query.error;
}

/* Presents each machine outside as a spec that has only a name, addresses, tags and a network. */
static int each_machine(struct db *db, int (*each)(const struct vport_spec *spec, void *data),
			void *data)
{
	_cleanup_arena_ struct arena arena = {};
	struct machine_vports machines;
	int r = saved_machines_as_vports(db, &arena, &machines);

	for (size_t i = 0; r == 0 && i < machines.nr; i++) {
		const struct policy_vport *machine = &machines.items[i];
		struct vport_spec spec = {.tags = (struct policy_tag *)machine->tags,
					  .nr_tags = machine->nr_tags,
					  .nr_addresses = machine->nr_addresses,
					  .nr_networks = machine->nr_networks};

		snprintf(spec.name, sizeof(spec.name), "%s", machine->name);
		for (size_t k = 0; k < machine->nr_addresses; k++)
			spec.addresses[k] = machine->addresses[k];
		if (machine->nr_networks)
			spec.networks[0] = machine->networks[0];
		spec_derive_spaces(&spec, NULL);
		r = each(&spec, data);
	}
	return r;
}

int naming_each_selected(const char *instance, const struct vport_selection *selection,
			 int (*each)(const struct vport_spec *spec, void *data), void *data)
{
	_cleanup_db_ struct db *db = NULL;
	int r = store_open_vports(instance, &db);

	if (r == 0)
		r = each_selected(db, selection, each, data);
	if (r == 0 && selection->with_machines)
		r = each_machine(db, each, data);
	return r;
}

#define NAMING_KEY_LEN (sizeof(POLICY_MACHINE) + DFW_VPORT_NAME_LEN + 24)

/* Writes and returns a hash key: of an address space and an address, a VLAN and a vport, or a port
 * and a protocol. */
static const char *naming_key(uint64_t number, const char *text, char key[NAMING_KEY_LEN])
{
	char *end = stpcpy(decimal_write(key, number), " ");

	strncat(end, text ?: "", NAMING_KEY_LEN - DECIMAL_TEXT_LEN - 1);
	return key;
}

/* The values of naming.networks and naming.owners. */
struct named_network {
	const char *name;
	uint64_t space;
};

struct address_owner {
	const char *vport; /* NULL: several vports have the address */
};

/* Adds a zeroed value of `bytes` under a copy of a new key, and returns the value. */
static void *add_entry(struct naming *naming, struct hash_table *table, const char *key,
		       size_t bytes)
{
	return hash_table_add_name(&naming->arena, table, arena_strdup(&naming->arena, key),
				   arena_alloc(&naming->arena, bytes));
}

void naming_add_owner(struct naming *naming, uint64_t space, const struct dfw_addr *address,
		      const char *vport)
{
	char text[ADDR_TEXT_LEN], key[NAMING_KEY_LEN];
	struct address_owner *owner = hash_table_find_name(
		&naming->owners, naming_key(space, addr_format(address, text), key));

	if (!owner) {
		owner = add_entry(naming, &naming->owners, key, sizeof(*owner));
		owner->vport = arena_strdup(&naming->arena, vport);
	} else if (!streq(owner->vport, vport)) {
		owner->vport = NULL;
	}
}

/* Adds the vport's networks and addresses to the cache. */
static int name_addresses(const struct vport_spec *spec, void *data)
{
	struct naming *naming = data;
	const struct policy_vport vport = vport_of_spec(spec);

	for (size_t i = 0; i < spec->nr_networks; i++) {
		struct named_network *network;
		char key[NAMING_KEY_LEN];

		naming_key(spec->networks[i].vlan, spec->name, key);
		if (hash_table_find_name(&naming->networks, key))
			continue;
		network = add_entry(naming, &naming->networks, key, sizeof(*network));
		network->name = arena_strdup(&naming->arena, spec->networks[i].name);
		network->space = dfw_space_of(&spec->by_vlan, spec->networks[i].vlan);
	}
	for (size_t k = 0; k < vport_nr_spaces(&vport); k++)
		for (size_t i = 0; i < spec->nr_addresses; i++)
			naming_add_owner(naming, vport_space(&vport, k), &spec->addresses[i],
					 spec->name);
	return 0;
}

/* Loads the vports with this name or address into the cache, unless they were looked up before. */
static void naming_read_vports(struct naming *naming, const char *word)
{
	_cleanup_selection_ struct vport_selection selection = {};
	struct dfw_addr address;

	if (naming->is_offline || !word || !*word || hash_table_find_name(&naming->searched, word))
		return;
	if (!naming->searched.nr) {
		store_open_vports(naming->instance, &naming->db);
		each_machine(naming->db, name_addresses, naming);
	}
	add_entry(naming, &naming->searched, word, 1);
	if (vport_name_valid(word))
		select_by_name(&selection, word);
	if (addr_parse(word, &address) == 0)
		select_by_address(&selection, &address);
	each_selected(naming->db, &selection, name_addresses, naming);
}

const char *naming_network(struct naming *naming, const char *vport, json_int_t vlan)
{
	char key[NAMING_KEY_LEN];
	const struct named_network *network;

	naming_read_vports(naming, vport);
	naming->space = DFW_SPACE_DEFAULT;
	if (!naming->networks.nr)
		return NULL;
	network = hash_table_find_name(&naming->networks, naming_key((uint64_t)vlan, vport, key));
	if (!network)
		network = hash_table_find_name(&naming->networks, naming_key(0, vport, key));
	if (!network)
		return NULL;
	naming->space = network->space;
	return network->name;
}

const char *naming_address(struct naming *naming, const char *address)
{
	char key[NAMING_KEY_LEN];
	const struct address_owner *owner;

	naming_read_vports(naming, address);
	naming_key(naming->space ?: DFW_SPACE_DEFAULT, address, key);
	owner = hash_table_find_name(&naming->owners, key);
	if (!owner)
		return NULL;
	return owner->vport;
}

/* ---- Services -------------------------------------------------------------------------------- */

/* Parses a policy of one text. Returns as bundle_parse() does. */
static int parse_one_text(const char *text, struct policy **policy, struct policy_errors *errors)
{
	_cleanup_arena_ struct arena arena = {};
	const struct policy_bundle bundle = bundle_of_text(&arena, "service", text);

	return bundle_parse(&bundle, policy, errors);
}

/* Parses the policy only if dfwd's list is missing or out of date. */
static struct policy_services active_services(const char *instance, struct arena *arena)
{
	_cleanup_policy_ struct policy *active = NULL;
	struct policy_services services;
	struct dfw_revision revision;
	char path[PATH_MAX];

	run_path(instance, SERVICE_LIST_FILE, path);
	if (view_active(instance, &revision) == 0 &&
	    record_load(policy_services, path, arena, &services) == 0 &&
	    services.generation == revision.generation)
		return services;
	active = policy_enforced(instance, 0);
	return service_list_of(arena, active, 0);
}

int naming_service(const char *instance, const char *text, struct policy **service)
{
	_cleanup_arena_ struct arena arena = {};

	return naming_service_in(active_services(instance, &arena).text, text, service);
}

int naming_service_in(const char *before, const char *text, struct policy **service)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_free_ char *all = NULL;
	int r;

	if (asprintf(&all, "%s\ntier " SERVICE_TIER " {\n\tit: allow in service %s%s\n}\n",
		     before ?: "", text[strspn(text, "0123456789")] ? "" : "tcp ", text) < 0)
		return -ENOMEM;
	r = !text[0] || strpbrk(text, "{}#\n") ? -EINVAL : parse_one_text(all, service, &errors);
	if (r == 0 || r == -ENOMEM)
		return r;
	return fail(-EINVAL, "\"%s\" is not a service%s%s", text, errors.nr ? ": " : "",
		    errors.nr ? errors.list[0].text : "");
}

/* Caches the name of each service that has a single port for a protocol. If several have the same
 * port, the first one wins. `defined` receives the names that are not `skipped`. */
static void name_ports(struct naming *naming, const struct policy *policy, bool built_in,
		       const struct hash_table *skipped, struct hash_table *defined)
{
	static const char *const protocols[] = {
		[PORTS_TCP] = "tcp", [PORTS_UDP] = "udp", [PORTS_SCTP] = "sctp"};
	struct arena *arena = &naming->arena;

	for (size_t i = 0; policy && i < policy->services.nr; i++) {
		const struct service *service = policy->services.items[i];
		char *name;

		if (service->built_in != built_in || hash_table_find_name(skipped, service->name))
			continue;
		name = arena_strdup(arena, service->name);
		hash_table_add_name(arena, defined, name, name);
		for (size_t k = 0; k < PORT_PROTOCOLS && service->traffic.any_source; k++) {
			const struct range_list *ports = &service->traffic.ports[k].destinations;

			if (ports->nr != 1 || ports->items[0].low != ports->items[0].high)
				continue;
			hash_table_add_name(
				arena, &naming->services,
				arena_printf(arena, "%u %s", ports->items[0].low, protocols[k]),
				name);
		}
	}
}

/* Returns a policy that uses each built-in service, or NULL without memory. */
static struct policy *built_in_policy(void)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_arena_ struct arena arena = {};
	struct policy *policy = NULL;
	struct memory_stream stream;
	FILE *out = memory_stream_open(&stream);

	fputs("tier all {\n", out);
	for (size_t i = 0; built_in_services[i].name; i++)
		if (!service_is_ambiguous(built_in_services[i].name))
			fprintf(out, "r%zu: allow service %s\n", i, built_in_services[i].name);
	fputs("}\n", out);
	parse_one_text(memory_stream_close(&stream, &arena), &policy, &errors);
	return policy;
}

static void name_all_ports(struct naming *naming)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_policy_ struct policy *built_in = built_in_policy();
	struct hash_table of_tenants = {}, defined = {};
	_cleanup_policy_ struct policy *own = NULL;
	_cleanup_arena_ struct arena arena = {};
	struct policy_services services = {.text = ""};

	if (!naming->is_offline)
		services = active_services(naming->instance, &arena);
	if (*services.text)
		parse_one_text(services.text, &own, &errors);
	/* These port names are shown to all users. */
	list_for_each (name, &services.of_tenants)
		hash_table_add_name(&arena, &of_tenants, *name, name);
	name_ports(naming, own, false, &of_tenants, &defined);
	/* A service of the policy hides the built-in one of its name. */
	name_ports(naming, built_in, true, &defined, &defined);
}

const char *naming_port(struct naming *naming, const char *protocol, json_int_t port)
{
	char key[NAMING_KEY_LEN];

	if (!protocol || !port)
		return NULL;
	if (!naming->services.nr)
		name_all_ports(naming);
	naming_key((uint64_t)port, protocol, key);
	return hash_table_find_name(&naming->services, key);
}

struct flow_names naming_tuple(struct naming *naming, const char *vport, uint16_t vlan,
			       const struct flow_tuple *tuple)
{
	struct flow_names names = {.network = naming_network(naming, vport, vlan)};

	names.src_name = naming_address(naming, tuple->src);
	names.dst_name = naming_address(naming, tuple->dst);
	names.service = naming_port(naming, tuple->proto, tuple->dport.value);
	return names;
}
