// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <limits.h>
#include <string.h>

#include "addr.h"
#include "ctl/cli/client.h"
#include "ctl/cli/instance.h"
#include "json.h"
#include "ctl/cli/output.h"
#include "api/model/policy_members.h"
#include "policy_world.h"

/* ---- Vports ---------------------------------------------------------------------------------- */

/* Names and tags stay in the JSON text, addresses and the lists are malloc'd. */
static int read_world_vport(const json_t *json, struct policy_vport *vport)
{
	json_t *tags = json_object_get(json, "tags"), *value;
	const json_t *addresses = json_object_get(json, "ips"), *address;
	struct policy_tag *tag = calloc(json_object_size(tags) + 1, sizeof(*tag));
	struct dfw_addr *own = calloc(json_array_size(addresses) + 1, sizeof(*own));
	const char *key;
	size_t i;

	*vport = (struct policy_vport){
		.name = json_text(json, "name"),
		.profile = json_text(json, "profile"),
		.tags = tag,
		.addresses = own,
		.here = true,
	};
	if (!tag || !own)
		return -ENOMEM;
	json_object_foreach (tags, key, value)
		tag[vport->nr_tags++] = (struct policy_tag){key, json_string_value(value)};
	json_array_foreach (addresses, i, address)
		if (addr_parse(json_string_value(address), &own[vport->nr_addresses++]) < 0)
			return -EBADMSG;
	return vport->name ? 0 : -EBADMSG;
}

static int read_world_vports(struct policy_world *world)
{
	const json_t *list = json_object_get(world->told, "vports"), *entry;
	size_t i;
	int r = 0;

	world->vports = calloc(json_array_size(list) + 1, sizeof(*world->vports));
	world->by_name = json_object();
	if (!world->vports || !world->by_name)
		return -ENOMEM;
	json_array_foreach (list, i, entry) {
		if (r == 0)
			r = read_world_vport(entry, &world->vports[world->nr++]);
		if (r == 0)
			json_object_set_new(world->by_name, world->vports[i].name,
					    json_integer((json_int_t)i));
	}
	return r;
}

enum exit_status world_read(const struct invocation *call, struct policy_world *world)
{
	enum exit_status status;
	char path[PATH_MAX];
	int r;

	*world = (struct policy_world){.members = {.journal = -1}};
	status = client_call(call, "policy-vports", NULL, &world->told);
	if (status != EXIT_DONE)
		return status;
	r = read_world_vports(world);
	if (r == 0)
		r = members_read(&world->members,
				 state_path(call->instance, GROUP_MEMBERS_FILE, path));
	if (r < 0)
		complain("%s: cannot read vports and groups: %s", call->command->name,
			 strerror(-r));
	return r < 0 ? EXIT_FAILED : EXIT_DONE;
}

void world_free(struct policy_world *world)
{
	for (size_t i = 0; i < world->nr; i++) {
		free((void *)world->vports[i].tags);
		free((void *)world->vports[i].addresses);
	}
	free(world->vports);
	json_decref(world->by_name);
	json_decref(world->told);
	members_close(&world->members);
}

size_t world_find(const struct policy_world *world, const char *name)
{
	const json_t *index = name ? json_object_get(world->by_name, name) : NULL;

	return index ? (size_t)json_integer_value(index) : world->nr;
}

/* ---- Compiling ------------------------------------------------------------------------------- */

struct policy_member *world_members(const struct policy_world *world, const struct policy *policy,
				    size_t *nr)
{
	return policy_members(&world->members, json_object_get(world->told, "management"), policy,
			      nr);
}

enum exit_status world_compile(const struct policy_world *world, const struct policy *policy,
			       struct compiled **compiled)
{
	size_t nr;
	_cleanup_free_ struct policy_member *members = world_members(world, policy, &nr);
	struct policy_errors errors;
	int r;

	if (!members)
		return no_memory();
	r = policy_compile_with(policy, world->vports, world->nr, members, nr, compiled, &errors);
	policy_errors_print(&errors, stderr);
	policy_errors_free(&errors);
	if (r == -ENOMEM)
		return no_memory();
	return r < 0 ? EXIT_INPUT : EXIT_DONE;
}
