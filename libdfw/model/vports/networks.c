// SPDX-License-Identifier: GPL-2.0
/* Parses the names of networks, and maps them to address spaces. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "libdfw/model/vports/networks.h"

/* ---- Text ------------------------------------------------------------------------------------ */

int network_parse(const char *text, struct policy_network *network)
{
	const char *equals = strchr(text, '=');
	const char *name = equals ? equals + 1 : text;
	const unsigned long vlan = equals ? strtoul(text, NULL, 10) : 0;

	if (!policy_network_valid(name) ||
	    (equals &&
	     (text + strspn(text, "0123456789") != equals || !vlan || vlan > DFW_VLAN_LAST)))
		return -EINVAL;
	*network = (struct policy_network){.vlan = (uint16_t)vlan};
	strcpy(network->name, name);
	return 0;
}

json_t *network_json(const struct policy_network *network)
{
	if (!memchr(network->name, '\0', sizeof(network->name)) ||
	    !policy_network_valid(network->name) || network->vlan > DFW_VLAN_LAST)
		return NULL;
	if (network->vlan)
		return json_sprintf("%u=%s", network->vlan, network->name);
	return json_string(network->name);
}

/* ---- Spaces ---------------------------------------------------------------------------------- */

/* Hashes `bytes` bytes of the text, and a NUL. */
static void take_space_text(struct dfw_name *state, const char *text, size_t bytes)
{
	for (size_t i = 0; i <= bytes; i++) {
		dfw_name_take(state, i < bytes ? (uint8_t)text[i] : 0);
		dfw_name_round(state);
	}
}

uint64_t network_space(const char *name, const char *host)
{
	const bool local = network_is_in(name, NETWORK_LOCAL);
	struct dfw_name state;
	struct dfw_addr hash;
	uint64_t space;

	if (network_is_in(name, POLICY_DEFAULT_NETWORK))
		return DFW_SPACE_DEFAULT;
	dfw_name_begin(&state);
	take_space_text(&state, name, local ? strlen(name) : strcspn(name, "/"));
	if (local && host)
		take_space_text(&state, host, strlen(host));
	dfw_name_address(&state, DFW_NAME_WHOLE, &hash);
	memcpy(&space, hash.bytes + 8, sizeof(space));
	return space | 2; /* neither DFW_SPACE_ALL nor DFW_SPACE_DEFAULT */
}

struct dfw_vport_spaces networks_by_vlan(const struct policy_network *networks, size_t nr,
					 const char *host)
{
	struct dfw_vport_spaces spaces = {};
	size_t tagged = 0;

	for (size_t i = 0; i < nr; i++) {
		const uint64_t space = network_space(networks[i].name, host);

		if (!networks[i].vlan) {
			spaces.other = space;
			continue;
		}
		spaces.vlans[tagged] = networks[i].vlan;
		spaces.of_vlans[tagged++] = space;
	}
	return spaces;
}

const char *network_of_vlan(const struct policy_network *networks, size_t nr, uint16_t vlan)
{
	const char *name = NULL;

	for (size_t i = 0; i < nr; i++)
		if (networks[i].vlan == vlan || (!networks[i].vlan && !name))
			name = networks[i].name;
	return name;
}
