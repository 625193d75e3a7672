// SPDX-License-Identifier: GPL-2.0
/* Puts the importer's rules into the follower's tiers: "proxmox" has the rules of the files, and
 * "proxmox-policy" their policy_in and policy_out. "proxmox-routed" and "proxmox-vnet" come
 * before both. */
#include <netinet/in.h>
#include <sodium.h>

#include "api/model/bundle.h"
#include "pve.h"

/* The bits of a profile's number. */
enum { MACFILTER = 1, RADV = 2, DHCP = 4, IPFILTER = 8, PVE_PROFILES = 16 };

enum pve_order { ORDER_ROUTED = -2, ORDER_VNET };

/* The vports in quarantine get none of these tiers, so they all share their rule sets. */
static json_t *pve_tier(const char *name, int order)
{
	return json_pack("{s:s, s:i, s:[{s:{s:[{s:s, s:s}, {s:{s:s}}]}}], s:[]}", "name", name,
			 "order", order, "applied_to", "tag", "and", "key", FOLLOW_TAG, "value",
			 "proxmox", "not", "key", POLICY_QUARANTINE, "rules");
}

static json_t *pve_policy_new(void)
{
	return json_pack("{s:[], s:[], s:[o, o]}", "groups", "services", "tiers",
			 pve_tier("proxmox", 0), pve_tier("proxmox-policy", FOLLOW_LAST));
}

json_t *pve_object_new(void)
{
	return must_have(json_pack("{s:[], s:[], s:o, s:o}", "vports", "warnings", "policy",
				   pve_policy_new(), "fallback", pve_policy_new()));
}

/* Appends a rule, and takes its reference. At the VM's end `any` would mean only the addresses that
 * dfw knows, so the rule gets all. */
static void append_pve_rule(json_t *policy, size_t tier, json_t *rule)
{
	const char *direction = json_text_or(rule, "direction", "");
	const char *local = strcmp(direction, "in") == 0 ? "to" : "from";

	if (!json_array_size(json_object_get(rule, local)))
		json_object_set_new(rule, local,
				    must_have(json_pack("[{s:s}, {s:s}]", "address", "0.0.0.0/0",
							"address", "::/0")));
	if (json_array_append_new(
		    json_object_get(json_array_get(json_object_get(policy, "tiers"), tier),
				    "rules"),
		    rule) < 0)
		out_of_memory();
}

static void deny_pve_vports(json_t *policy, json_t *vports, const char *prefix)
{
	for (size_t out = 0; out < 2; out++)
		append_pve_rule(policy, 0,
				json_pack("{s:s+, s:s, s:s, s:[O]}", "name", prefix,
					  out ? "-deny-out" : "-deny-in", "action", "drop",
					  "direction", out ? "out" : "in", "applied_to", vports));
}

/* ---- ICMP ------------------------------------------------------------------------------------ */

/* Returns 4 or 6 for an item of ICMP, and else 0. */
static int icmp_version(const json_t *item)
{
	const char *name = json_text(item, "protocol") ?: json_text_or(item, "service", "");

	return word_listed("icmp icmp-echo", name)     ? 4
	       : word_listed("icmp6 icmp6-echo", name) ? 6
						       : 0;
}

/* Returns the items for answers, which begin no flow: all, or those that `items` name. */
static json_t *icmp_answers(const json_t *items)
{
	json_t *answers, *item, *type;
	size_t i, k;

	if (!items)
		return json_pack("[{s:s, s:[i, i]}, {s:s, s:[i]}]", "protocol", "icmp", "types", 0,
				 14, "protocol", "icmp6", "types", 129);
	answers = json_array();
	json_array_foreach (items, i, item)
		json_array_foreach (json_object_get(item, "types"), k, type) {
			char word[24];

			snprintf(word, sizeof(word), "%lld",
				 json_is_string(type) ? atoll(json_string_value(type))
						      : json_integer_value(type));
			if (word_listed(icmp_version(item) == 4 ? "0 14" : "129", word))
				json_array_append_new(answers,
						      json_pack("{s:O, s:[O]}", "protocol",
								json_object_get(item, "protocol"),
								"types", type));
		}
	return answers;
}

/* Returns a rule that must stand before `rule`, or NULL. Proxmox VE drops ICMP in place of a
 * rejection. And only a stateless rule lets an answer pass without its request. */
static json_t *icmp_rule_before(const json_t *rule, bool open)
{
	const json_t *items = json_object_get(rule, "service"), *item;
	const bool rejects = strcmp(json_text(rule, "action"), "reject") == 0;
	const bool allows = strcmp(json_text(rule, "action"), "allow") == 0;
	_cleanup_json_ json_t *chosen =
		allows && (items || open) ? icmp_answers(items) : json_array();
	json_t *before;
	size_t i;

	json_array_foreach (items, i, item)
		if (rejects && icmp_version(item))
			json_array_append(chosen, (json_t *)item);
	for (i = 0; i < 2 && rejects && !items; i++)
		json_array_append_new(chosen, json_pack("{s:s}", "protocol", i ? "icmp6" : "icmp"));
	if (!json_array_size(chosen))
		return NULL;
	before = must_have(json_copy((json_t *)rule));
	json_object_update_new(
		before,
		must_have(json_pack("{s:s+, s:O, s:s, s:o*}", "name", json_text(rule, "name"),
				    "-icmp", "service", chosen, "action", allows ? "allow" : "drop",
				    "stateless", allows ? json_true() : NULL)));
	return before;
}

/* ---- The importer's policy ------------------------------------------------------------------- */

/* Returns the JSON form of the importer's policy, or NULL with the firewall's refusal. */
static json_t *imported_json(struct firewall *firewall)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_free_ char *error = NULL, *json = NULL;
	_cleanup_free_ char *text = firewall->refusal ? NULL : write_policy(firewall, &error);
	_cleanup_json_ json_t *bundle = bundle_of_text("rules", json_string(text));
	_cleanup_policy_ struct policy *policy = NULL;

	if (bundle && bundle_parse_texts(bundle, &policy, &errors) == 0 &&
	    policy_to_json(policy, &json) == 0)
		return json_loads(json, 0, NULL);
	firewall->refusal = firewall->refusal ?: import_text(firewall, "%s", error ?: "no memory");
	return NULL;
}

/* Moves the definitions of a kind into `policy`. Each is named by its content, so that equal ones
 * of several guests are one. `names` gets the new name by the old one. */
static void share_definitions(json_t *policy, const json_t *imported, const char *kind,
			      const char *parts, json_t *names)
{
	json_t *all = json_object_get(policy, kind), *one;
	size_t i, k;

	json_array_foreach (json_object_get(imported, kind), i, one) {
		_cleanup_free_ char *content =
			json_dumps(json_object_get(one, parts), JSON_COMPACT);
		uint8_t hash[crypto_hash_sha256_BYTES];
		char digits[17];
		json_t *name;

		crypto_hash_sha256(hash, (const uint8_t *)(content ?: ""), strlen(content ?: ""));
		name = must_have(json_sprintf("pve-%.40s-%s", json_text(one, "name"),
					      sodium_bin2hex(digits, sizeof(digits), hash, 8)));
		json_object_set(names, json_text(one, "name"), name);
		json_object_set_new(one, "name", name);
		for (k = 0; k < json_array_size(all) && !json_equal(json_array_get(all, k), one);)
			k++;
		if (k == json_array_size(all))
			json_array_append(all, one);
	}
}

static void rename_references(const json_t *list, const char *key, const json_t *names)
{
	json_t *one;
	size_t i;

	json_array_foreach (list, i, one)
		if (json_object_get(names, json_text_or(one, key, "")))
			json_object_set(one, key, json_object_get(names, json_text(one, key)));
}

static void adopt_imported(json_t *policy, const json_t *imported, json_t *vports,
			   const char *prefix, enum pve_list list)
{
	_cleanup_json_ json_t *groups = json_object(), *services = json_object();
	json_t *tier, *rule, *before;
	size_t i, k;

	share_definitions(policy, imported, "groups", "members", groups);
	share_definitions(policy, imported, "services", "items", services);
	json_array_foreach (json_object_get(imported, "tiers"), i, tier)
		json_array_foreach (json_object_get(tier, "rules"), k, rule) {
			const char *name = json_text(rule, "name");
			/* The importer writes "rest" for a list that accepts everything. */
			const bool policy_rule =
				strncmp(name, PROXMOX_POLICY, strlen(PROXMOX_POLICY)) == 0;
			const bool last =
				list != PVE_FORWARD && (policy_rule || strcmp(name, "rest") == 0);

			rename_references(json_object_get(rule, "from"), "group", groups);
			rename_references(json_object_get(rule, "to"), "group", groups);
			rename_references(json_object_get(rule, "service"), "service", services);
			json_object_del(rule, "comment");
			json_object_update_new(
				rule, must_have(json_pack("{s:o, s:[O]}", "name",
							  json_sprintf("%.24s.%s.%.28s", prefix,
								       json_text(rule, "direction"),
								       name + policy_rule),
							  "applied_to", vports)));
			if (list == PVE_FORWARD && strcmp(json_text(rule, "action"), "allow") == 0)
				json_object_set_new(rule, "action", must_have(json_string("pass")));
			before = icmp_rule_before(rule, list == PVE_OPEN);
			if (before)
				append_pve_rule(policy, last, before);
			append_pve_rule(policy, last, json_incref(rule));
		}
}

/* Adds the diagnostics that an operator must know of. */
static void pve_add_warnings(json_t *object, const struct firewall *firewall)
{
	for (size_t i = 0; i < firewall->diagnostics.nr; i++) {
		const struct diagnostic *one = &firewall->diagnostics.items[i];

		if (one->rank <= RANK_NARROWER || strncmp(one->text, "has no effect: ", 15) == 0 ||
		    strncmp(one->text, "left out: this line", 19) == 0)
			json_array_append_new(json_object_get(object, "warnings"),
					      json_sprintf("%s: %s", one->place, one->text));
	}
}

void pve_add_rules(json_t *object, struct firewall *firewall, json_t *vports, const char *prefix,
		   enum pve_list list)
{
	_cleanup_json_ json_t *operand = must_have(vports);
	_cleanup_json_ json_t *imported = firewall ? imported_json(firewall) : NULL;

	deny_pve_vports(json_object_get(object, "fallback"), operand, prefix);
	if (imported)
		adopt_imported(json_object_get(object, "policy"), imported, operand, prefix, list);
	else
		deny_pve_vports(json_object_get(object, "policy"), operand, prefix);
	if (!imported)
		json_array_append_new(
			json_object_get(object, "warnings"),
			json_sprintf("%s is denied, since its rules cannot be read: %s", prefix,
				     firewall ? firewall->refusal ?: "no memory"
					      : "the file is too long"));
	if (firewall)
		pve_add_warnings(object, firewall);
}

/* ---- Forwarded packets ----------------------------------------------------------------------- */

/* Returns an object whose rules are in one tier before those of the NICs. */
static json_t *forward_object_new(const char *tier, int order)
{
	return must_have(json_pack("{s:[], s:{s:[], s:[], s:[o]}, s:{s:[o]}}", "warnings", "policy",
				   "groups", "services", "tiers", pve_tier(tier, order), "fallback",
				   "tiers", pve_tier(tier, order)));
}

json_t *pve_vnet_object(const struct pve_cluster *cluster, const char *vnet, const char *rules)
{
	const char *network = json_text(json_object_get(cluster->sdn, "vnets"), vnet);
	_cleanup_(firewall_free) struct firewall firewall = {};
	const struct proxmox_files files = {.cluster = cluster->rules,
					    .sdn = json_text(cluster->sdn, "sets"),
					    .own = rules ?: "",
					    .id = vnet,
					    .nftables = true,
					    .max_rules = PVE_MAX_RULES};
	json_t *object;

	if (!network || !(read_proxmox_forward(&firewall, &files, false) || !rules))
		return json_object();
	if (!cluster->nftables)
		return json_pack("{s:[s+]}", "warnings", vnet,
				 ".fw: has no effect: Proxmox VE ignores it without `nftables: 1`");
	object = forward_object_new("proxmox-vnet", ORDER_VNET);
	pve_add_rules(object, rules ? &firewall : NULL, json_pack("{s:s}", "network", network),
		      vnet, PVE_FORWARD);
	return object;
}

/* No vport of a node sees the packets that it routes, so the guests' vports judge them. */
json_t *pve_router_object(const struct pve_cluster *cluster, const char *node, const char *rules,
			  const char *network)
{
	_cleanup_(firewall_free) struct firewall firewall = {};
	_cleanup_json_ json_t *plain = nic_vport_name(node, 0);
	const struct proxmox_files files = {.cluster = cluster->rules,
					    .sdn = json_text(cluster->sdn, "sets"),
					    .own = rules,
					    .id = "host",
					    .network = network,
					    .nftables = true,
					    .max_rules = PVE_MAX_RULES};
	bool forwards = false;
	json_t *object, *one;
	size_t i;

	if (!proxmox_uses_nftables(&firewall, rules) ||
	    !read_proxmox_forward(&firewall, &files, true))
		return json_object();
	json_array_foreach (cluster->addresses, i, one)
		forwards |= json_is_true(json_object_get(one, "forwards"));
	if (forwards && strcmp(node, cluster->node) == 0)
		diagnose(&firewall, RANK_WIDER, "host.fw",
			 "the rules FORWARD hold only for the guests with the tag " PVE_ROUTER_TAG
			 ": other routed packets need Proxmox VE's own firewall");
	object = forward_object_new("proxmox-routed", ORDER_ROUTED);
	pve_add_rules(object, &firewall,
		      json_pack("{s:{s:s, s:s}}", "tag", "key", PVE_ROUTER_TAG, "value", node),
		      import_text(&firewall, "%.12s", json_string_value(plain)), PVE_FORWARD);
	return object;
}

json_t *pve_link_object(const char *network, const json_t *subnets)
{
	static const char *const unrouted[] = {"0.0.0.0", "255.255.255.255", "224.0.0.0/4",
					       "fe80::/10", "ff00::/8"};
	_cleanup_json_ json_t *near = json_array(), *plain = nic_vport_name(network, 0);
	json_t *object = forward_object_new("proxmox-routed", ORDER_ROUTED), *prefix;
	size_t i;

	for (i = 0; i < ARRAY_SIZE(unrouted); i++)
		json_array_append_new(near, json_pack("{s:s}", "address", unrouted[i]));
	json_array_foreach (subnets, i, prefix)
		json_array_append_new(near, json_pack("{s:O}", "address", prefix));
	for (size_t out = 0; out < 2; out++)
		append_pve_rule(
			json_object_get(object, "policy"), 0,
			json_pack("{s:o, s:s, s:s, s:O, s:[{s:s}]}", "name",
				  json_sprintf("%.40s.%s.unrouted", json_string_value(plain),
					       out ? "out" : "in"),
				  "action", "pass", "direction", out ? "out" : "in",
				  out ? "to" : "from", near, "applied_to", "network", network));
	return object;
}

/* ---- Profiles -------------------------------------------------------------------------------- */

static json_t *pve_profile_of(int bits)
{
	return json_sprintf("pve%s%s%s%s", bits & MACFILTER ? "" : "-anymac",
			    bits & RADV ? "-radv" : "", bits & DHCP ? "" : "-nodhcp",
			    bits & IPFILTER ? "-ipfilter" : "");
}

json_t *pve_profile_name(const struct proxmox_card *nic, bool guards_addresses)
{
	if (!nic->filtered)
		return json_string("pve-open");
	return pve_profile_of(nic->macfilter * MACFILTER | nic->radv * RADV | nic->dhcp * DHCP |
			      guards_addresses * IPFILTER);
}

static json_t *pve_profile(json_t *name, int bits)
{
	return json_pack("{s:o, s:{s:b, s:b, s:b, s:b, s:b}}", "name", name, "flags", "guard-mac",
			 bits & MACFILTER, "guard-ra", !(bits & RADV), "dhcp", bits & DHCP,
			 "guard-address", bits & IPFILTER, "guard-dhcp", false);
}

json_t *pve_common_object(void)
{
	json_t *open = pve_profile(json_string("pve-open"), RADV | DHCP);
	json_t *profiles = must_have(json_pack("[o]", open));
	json_t *policy = must_have(json_pack("{s:o, s:[o]}", "profiles", profiles, "tiers",
					     pve_tier("proxmox-unknown", FOLLOW_LAST + 1)));

	json_object_update_new(json_object_get(open, "flags"),
			       json_pack("{s:b, s:b}", "strict", false, "ip-options", true));
	/* All exist at all times, so a vport never waits for its profile. */
	for (int bits = 0; bits < PVE_PROFILES; bits++)
		json_array_append_new(profiles, pve_profile(pve_profile_of(bits), bits));
	for (size_t out = 0; out < 2; out++)
		append_pve_rule(policy, 0,
				json_pack("{s:s, s:s, s:s}", "name", out ? "out" : "in", "action",
					  "drop", "direction", out ? "out" : "in"));
	return must_have(json_pack("{s:o}", "policy", policy));
}
