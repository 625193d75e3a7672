// SPDX-License-Identifier: GPL-2.0
/* Checks and writes cluster.json, which has this host's name, address and seed hosts. */
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "addr.h"
#include "api/control/error_code.h"
#include "cluster_config.h"
#include "cluster_folder.h"
#include "api/ops/instance.h"
#include "json.h"
#include "ctl/cli/output.h"
#include "ctl/cli/options.h"
#include "store.h"
#include "sync/secure/address.h"
#include "results.h"

#define CONFIG_FILE "cluster.json"

/* The port may be left out. */
static int own_address(const char *value, char canonical[WIRE_TEXT_LEN])
{
	char with_port[WIRE_TEXT_LEN + 8];

	if (address_canonical(value, canonical) == 0)
		return 0;
	if (strlen(value) >= WIRE_TEXT_LEN)
		return -EINVAL;
	snprintf(with_port, sizeof(with_port),
		 strchr(value, ':') && value[0] != '[' ? "[%s]:%d" : "%s:%d", value,
		 ADDRESS_PORT_DEFAULT);
	return address_canonical(with_port, canonical);
}

const char *check_cluster_address(const char *value)
{
	char canonical[WIRE_TEXT_LEN];

	if (own_address(value, canonical) == 0)
		return NULL;
	return "is not an address such as 10.0.0.1, 10.0.0.1:7472 or [2001:db8::1]:7472";
}

const char *check_host_name(const char *value)
{
	if (host_name_valid(value))
		return NULL;
	return "is not a valid host name: letters, digits, '_', '-' and '.', at most 63";
}

const char *check_replicas(const char *value)
{
	if (strlen(value) == 1 && value[0] >= '0' && value[0] <= '2')
		return NULL;
	return "is not 0, 1 or 2";
}

static json_t *config_seeds_json(const struct invitation *invitation, const char *self)
{
	json_t *seeds = json_array();

	for (size_t i = 0; invitation && i < invitation->nr_seeds; i++)
		if (strcmp(invitation->seeds[i], self) != 0)
			json_array_append_new(seeds, json_string(invitation->seeds[i]));
	return seeds;
}

/* Returns the store of --store, or else of the invitation. NULL: invalid, or no memory. */
static json_t *own_store(const struct invocation *call, const struct invitation *invitation)
{
	const char *value = given_value(call, "--store");

	if (!value && invitation && invitation->store[0])
		value = invitation->store;
	return store_json(value ? value : "local");
}

enum exit_status cluster_config_check(const struct invocation *call, const char *directory,
				      const struct invitation *invitation)
{
	_cleanup_json_ json_t *store = own_store(call, invitation);

	if (store)
		return store_check(call, store, directory);
	complain("the store of the invitation %s", check_store(invitation->store));
	return EXIT_INPUT;
}

enum exit_status cluster_config_write(const struct invocation *call, const char *directory,
				      const char *name, const struct invitation *invitation,
				      bool writer)
{
	const char *replicas = given_value(call, "--replicas");
	_cleanup_json_ json_t *config = NULL, *store = own_store(call, invitation);
	_cleanup_free_ char *text = NULL;
	char address[WIRE_TEXT_LEN];
	enum exit_status status;
	int r = own_address(given_value(call, "--address"), address);

	if (!store)
		return no_memory();
	status = store_files_copy(call, store, directory);
	if (status != EXIT_DONE)
		return status;
	if (r == 0) {
		config = json_pack("{s:s, s:s, s:o, s:i, s:b, s:O}", "name", name, "address",
				   address, "seeds", config_seeds_json(invitation, address),
				   "replicas", replicas ? replicas[0] - '0' : 1, "writer", writer,
				   "store", store);
		text = config ? json_dumps(config, JSON_INDENT(2)) : NULL;
		if (!text)
			return no_memory();
		r = cluster_file_write(directory, CONFIG_FILE, text, strlen(text));
	}
	if (r < 0)
		return cluster_folder_failed(directory, r);
	return EXIT_DONE;
}

void cluster_config_add_seed(struct invitation *invitation, const char *address)
{
	char canonical[WIRE_TEXT_LEN];

	if (address_canonical(address, canonical) < 0)
		return;
	for (size_t i = 0; i < invitation->nr_seeds; i++)
		if (strcmp(invitation->seeds[i], canonical) == 0)
			return;
	if (invitation->nr_seeds < INVITATION_SEEDS)
		strcpy(invitation->seeds[invitation->nr_seeds++], canonical);
}

enum exit_status cluster_config_seeds(const struct invocation *call, struct invitation *invitation)
{
	_cleanup_json_ json_t *config = NULL;
	enum exit_status status = cluster_folder_config(call, &config);
	const char *address = json_text(config, "address");
	_cleanup_free_ char *store = NULL;
	const json_t *seed;
	size_t i;

	if (status != EXIT_DONE)
		return status;
	if (address)
		cluster_config_add_seed(invitation, address);
	store = store_text(json_object_get(config, "store"));
	if (!store)
		return no_memory();
	if (strlen(store) < sizeof(invitation->store) && strcmp(store, "local") != 0)
		strcpy(invitation->store, store);
	json_array_foreach (json_object_get(config, "seeds"), i, seed)
		if (json_is_string(seed))
			cluster_config_add_seed(invitation, json_string_value(seed));
	return EXIT_DONE;
}

bool membership_risks_lockout(const struct invocation *call, const struct membership_change *change)
{
	const struct dfw_context context = {.instance = call->instance, .local = true};
	_cleanup_json_ json_t *reply = NULL;

	if (given(call, "--force"))
		return false;
	operation_call(&context, &operation_membership_check,
		       record_encode(membership_change, change), &reply);
	if (reply_code(reply) != ERROR_LOCKOUT)
		return false;
	complain("%s", json_text(reply, "error"));
	return true;
}

/* ---- cluster address ------------------------------------------------------------------------- */

static bool address_risks_lockout(const struct invocation *call, const char *name,
				  const char *address)
{
	struct membership_change moved = {.readdressed = name};
	char host[WIRE_TEXT_LEN];
	unsigned int port;

	if (address_split(address, host, &port) < 0)
		return false;
	host[strcspn(host, "]")] = '\0';
	if (addr_parse(host + strspn(host, "["), &moved.address) < 0)
		return false;
	moved.port = (uint16_t)port;
	return membership_risks_lockout(call, &moved);
}

static enum exit_status run_cluster_address(const struct invocation *call)
{
	_cleanup_json_ json_t *config = NULL;
	enum exit_status status = cluster_folder_config(call, &config);
	char address[WIRE_TEXT_LEN], directory[PATH_MAX];
	int r = own_address(given_argument(call), address);

	if (status != EXIT_DONE)
		return status;
	if (r == 0 && (address[0] == '[') != (json_text_or(config, "address", "")[0] == '[')) {
		complain("%s: all addresses of a cluster are of one family, IPv4 or IPv6", address);
		return EXIT_INPUT;
	}
	if (r == 0)
		r = address_is_here(address);
	if (r < 0) {
		complain("%s: is no address of this machine: %s", given_argument(call),
			 strerror(-r));
		return EXIT_INPUT;
	}
	if (address_risks_lockout(call, json_text(config, "name"), address))
		return EXIT_INPUT;
	status = cluster_config_set(cluster_folder(call->instance, directory), config, "address",
				    json_string(address));
	if (status != EXIT_DONE)
		return status;
	cluster_folder_changed(call);
	if (call->json)
		return print_record(new_address, .address = address);
	printf("this host listens at %s; the others follow within seconds\n", address);
	return EXIT_DONE;
}

static const struct option_spec address_options[] = {LOCKOUT_OPTION};

const struct command cluster_address_command = {
	.name = "cluster address",
	.audited = true,
	.argument = {.name = "ADDR[:PORT]",
		     .help = "where this host listens for other hosts from now on",
		     .check = check_cluster_address},
	OPTIONS(address_options),
	.help = "give this host another address",
	.details = "The other hosts accept the new address when the old one has not answered for "
		   "5 seconds. If both answer, the new one is refused as a clone.",
	.signature = signature_of_new_address,
	.run = run_cluster_address,
};
