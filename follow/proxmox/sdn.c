// SPDX-License-Identifier: GPL-2.0
/* SDN: a zone is an address space, and each of its VNets a network. Its subnets and its IPAM give
 * the sets that rules name with "+sdn/". */
#include "addr.h"
#include "pve.h"

/* Turns sections such as "vnet: v1\n\tzone z1" into the form of .running-config. */
static json_t *sdn_sections(struct firewall *scratch, const char *text)
{
	json_t *all = json_pack("{s:{s:{}}, s:{s:{}}}", "vnets", "ids", "subnets", "ids");
	char *rest = arena_strdup(&scratch->arena, text), *line, key[32], value[256];
	json_t *section = NULL;

	while ((line = strsep(&rest, "\n"))) {
		if (sscanf(line, "%31s %255s", key, value) != 2)
			continue;
		if (word_listed("vnet: subnet:", key)) {
			json_t *ids = json_object_get(
				json_object_get(all, *key == 'v' ? "vnets" : "subnets"), "ids");

			json_object_set_new(ids, value, json_pack("{s:[]}", "dhcp-range"));
			section = json_object_get(ids, value);
		} else if (strcmp(key, "dhcp-range") == 0) {
			json_array_append_new(json_object_get(section, key), json_string(value));
		} else {
			json_object_set_new(section, key, json_string(value));
		}
	}
	return all;
}

/* Adds a line, unless it is NULL, to the set OWNER-KIND. */
static void sdn_set_add(struct firewall *scratch, json_t *sets, const char *owner, const char *kind,
			const char *line)
{
	const char *name = import_text(scratch, "%s-%s", owner, kind);

	if (!json_object_get(sets, name))
		json_object_set_new(sets, name, json_array());
	json_array_append_new(json_object_get(sets, name), json_string(line));
}

/* A subnet's id is "ZONE-10.0.0.0-24". */
static void add_sdn_subnet(struct firewall *scratch, json_t *sets, json_t *subnets, const char *id,
			   const json_t *subnet)
{
	const char *vnet = json_text_or(subnet, "vnet", ""),
		   *gateway = json_text(subnet, "gateway");
	char *prefix = arena_strdup(&scratch->arena, strchr(id, '-') ? strchr(id, '-') + 1 : id);
	struct dfw_addr address;
	const json_t *range;
	uint32_t bits;
	size_t i;

	if (strchr(prefix, '-'))
		*strchr(prefix, '-') = '/';
	if (prefix_parse(prefix, &address, &bits) == 0)
		json_array_append_new(json_object_get(subnets, vnet), json_string(prefix));
	sdn_set_add(scratch, sets, vnet, "all", prefix);
	sdn_set_add(scratch, sets, vnet, "gateway", gateway);
	sdn_set_add(scratch, sets, vnet, "no-gateway", prefix);
	sdn_set_add(scratch, sets, vnet, "no-gateway",
		    gateway ? import_text(scratch, "!%s", gateway) : NULL);
	json_array_foreach (json_object_get(subnet, "dhcp-range"), i, range) {
		const char *text = json_string_value(range) ?: "";

		sdn_set_add(scratch, sets, vnet, "dhcp",
			    import_text(scratch, "%s-%s",
					card_setting(scratch, text, "start-address"),
					card_setting(scratch, text, "end-address")));
	}
}

static void add_ipam_subnet(struct firewall *scratch, json_t *sets, json_t *macs,
			    const json_t *subnet)
{
	const char *address;
	json_t *entry;

	json_object_foreach (json_object_get(subnet, "ips"), address, entry) {
		const char *id =
			json_text(entry, "vmid")
				?: import_text(scratch, "%lld", json_number(entry, "vmid"));
		char mac[MAC_TEXT_LEN];
		uint8_t bytes[6];

		if (mac_parse(json_text_or(entry, "mac", ""), bytes) < 0)
			continue;
		if (!json_object_get(macs, mac_format(bytes, mac)))
			json_object_set_new(macs, mac, json_array());
		json_array_append_new(json_object_get(macs, mac), json_string(address));
		sdn_set_add(scratch, sets, "guest-ipam", id, address);
	}
}

static json_t *sdn_sets_text(json_t *sets)
{
	_cleanup_free_ char *text = NULL;
	size_t i, bytes;
	FILE *out = must_have(open_memstream(&text, &bytes));
	json_t *lines, *line;
	const char *name;

	json_object_foreach (sets, name, lines) {
		fprintf(out, "[IPSET %s]\n", name);
		json_array_foreach (lines, i, line)
			fprintf(out, "%s\n", json_string_value(line));
	}
	return fclose(out) == 0 ? json_string(text) : NULL;
}

json_t *pve_sdn(const char *running, const char *pending, const char *ipam)
{
	static const char *const kinds[] = {"all", "gateway", "no-gateway", "dhcp"};
	_cleanup_(firewall_free) struct firewall scratch = {};
	_cleanup_json_ json_t *config =
		json_loads(running, 0, NULL) ?: sdn_sections(&scratch, pending);
	_cleanup_json_ json_t *addresses = json_loads(ipam, 0, NULL), *sets = json_object();
	json_t *vnets = json_object(), *macs = json_object(), *subnets = json_object();
	json_t *one, *subnet;
	const char *id, *prefix;

	json_object_foreach (json_object_get(json_object_get(config, "vnets"), "ids"), id, one) {
		json_object_set_new(vnets, id, json_pack("s++", json_text(one, "zone"), "/", id));
		json_object_set_new(subnets, id, json_array());
		for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
			sdn_set_add(&scratch, sets, id, kinds[i], NULL);
	}
	json_object_foreach (json_object_get(json_object_get(config, "subnets"), "ids"), id, one)
		add_sdn_subnet(&scratch, sets, subnets, id, one);
	json_object_foreach (json_object_get(addresses, "zones"), id, one)
		json_object_foreach (json_object_get(one, "subnets"), prefix, subnet)
			add_ipam_subnet(&scratch, sets, macs, subnet);
	return must_have(json_pack("{s:o, s:o, s:o, s:o}", "vnets", vnets, "sets",
				   sdn_sets_text(sets), "macs", macs, "subnets", subnets));
}
