// SPDX-License-Identifier: GPL-2.0
/*
 * Fuzzes the readers of libvirt and Proxmox VE. Lines "---" divide the input into files. The first
 * letter selects the platform. 'l': a network, and a running and a defined domain. 'p': cluster.fw,
 * the rules of a guest and of its node or VNet, its configuration, corosync.conf, and SDN's two
 * files. The rules of each object must be valid.
 */
#include <stdint.h>

#include "follow/libvirt/libvirt.h"
#include "follow/core/loop.h"
#include "follow/proxmox/pve.h"

#define FILES 7

static void must_be_valid(const struct follow_object *object)
{
	_cleanup_(follow_free) struct follow follow = FOLLOW_INIT;
	const char *invalid;

	follow_put(&follow, "one", object);
	invalid = dict_get(&follow.objects, "one")->invalid;
	if (invalid) {
		fprintf(stderr, "%s\n", invalid);
		abort();
	}
}

static void fuzz_libvirt(const char *const *files)
{
	_cleanup_arena_ struct arena arena = {};
	struct libvirt_host host = {.profile = "p"};

	libvirt_network(&arena, &host, files[0]);
	must_be_valid(libvirt_domain(&arena, &host, files[1], files[2]));
}

static void fuzz_proxmox(const char *const *files)
{
	_cleanup_arena_ struct arena arena = {};
	struct pve_address address = {.dev = "vmbr0", .address = "10.0.0.1", .bits = 24};
	const struct pve_cluster cluster = {
		.node = "a",
		.rules = files[0],
		.profile = "p",
		.filters_node = true,
		.sdn = pve_sdn(&arena, files[5], files[5], files[6]),
		.members =
			pve_read_members(&arena, "{\"nodelist\": {\"a\": {\"ip\": \"10.0.0.1\"}}}"),
		.corosync = files[4],
		.addresses = {.items = &address, .nr = 1},
		.nftables = strstr(files[2], "nftables") != NULL,
	};

	must_be_valid(pve_guest_object(&arena, &cluster,
				       &(struct pve_guest){"100", "a", false, files[3], files[1],
							   "10.0.0.1/24", cluster.nftables}));
	must_be_valid(pve_node_object(&arena, &cluster, "a", files[2]));
	must_be_valid(pve_router_object(&arena, &cluster, "a", files[2], "10.0.0.1/24"));
	must_be_valid(pve_vnet_object(&arena, &cluster, "v", files[2]));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
	_cleanup_free_ char *text = NULL;
	const char *files[FILES];
	char *rest;

	if (!bytes || (data[0] != 'l' && data[0] != 'p'))
		return -1;
	log_set_level(LOG_CRIT);
	rest = text = strndup((const char *)data + 1, bytes - 1);
	for (size_t i = 0; i < FILES; i++) {
		files[i] = rest ?: "";
		rest = rest ? strstr(rest, "---\n") : NULL;
		if (rest) {
			*rest = '\0';
			rest += 4;
		}
	}
	if (data[0] == 'l')
		fuzz_libvirt(files);
	else
		fuzz_proxmox(files);
	return 0;
}
