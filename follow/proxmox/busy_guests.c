// SPDX-License-Identifier: GPL-2.0
/* Finds the guests that need more flows than a vport has by default, while pve-firewall still
 * tracks their connections. */
#include "common/base/addr.h"
#include "common/base/hash_table.h"
#include "follow/proxmox/pve.h"
#include "libdfw/model/netfilter.h"

struct address_load {
	struct dfw_addr address;
	uint64_t connections;
	bool is_of_guest;
};

struct address_loads {
	struct arena *arena;
	struct hash_table by_address;
	LIST_OF(struct address_load *) all;
};

static void count_address(struct address_loads *loads, const struct dfw_addr *address)
{
	struct address_load *load = hash_table_find(&loads->by_address, address, sizeof(*address));

	if (!load) {
		load = arena_new(loads->arena, struct address_load, 1);
		load->address = *address;
		hash_table_add(loads->arena, &loads->by_address, &load->address, sizeof(*address),
			       load);
		*list_push(loads->arena, &loads->all) = load;
	}
	load->connections++;
}

static void count_connection(const struct netfilter_connection *connection, void *loads)
{
	if (!connection->is_live)
		return;
	count_address(loads, &connection->original.local);
	count_address(loads, &connection->reply.local);
}

/* Returns the connections of all the NIC's known addresses. */
static uint64_t claim_addresses(struct address_loads *loads, const struct wanted_vport *vport)
{
	uint64_t connections = 0;

	if (!vport->settings.ips)
		return 0;
	list_for_each (text, vport->settings.ips) {
		struct address_load *load = NULL;
		struct dfw_addr address;
		uint32_t bits;

		if (prefix_parse(*text, &address, &bits) == 0)
			load = hash_table_find(&loads->by_address, &address, sizeof(address));
		if (!load)
			continue;
		load->is_of_guest = true;
		connections += load->connections;
	}
	return connections;
}

static void print_if_busy(const char *what, const char *name, uint64_t connections)
{
	if (dfw_flows_near_limit(connections, DFW_DEFAULT_MAX_FLOWS))
		printf("Busy: %s %s has %llu connections, and a NIC's default limit is %d. Set "
		       "`max-flows %llu` in the profile `default` before the setup.\n",
		       what, name, (unsigned long long)connections, DFW_DEFAULT_MAX_FLOWS,
		       2 * (unsigned long long)connections);
}

void pve_print_busy_guests(struct arena *arena, const struct wanted_vport_list *vports)
{
	struct address_loads loads = {.arena = arena};
	const int r = netfilter_each_connection(count_connection, &loads);
	char text[ADDR_TEXT_LEN];

	if (r < 0)
		printf("Cannot read conntrack to find busy guests: %s.\n", strerror(-r));
	list_for_each (vport, vports)
		print_if_busy("guest", vport->name, claim_addresses(&loads, vport));
	list_for_each (load, &loads.all)
		if (!(*load)->is_of_guest)
			print_if_busy("address", addr_format(&(*load)->address, text),
				      (*load)->connections);
}
