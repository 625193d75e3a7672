// SPDX-License-Identifier: GPL-2.0
/* Names the options of cluster.fw and host.fw, and the values that pve-firewall derives, in which
 * dfw differs on this node. docs/reference/proxmox-options.md lists them all. */
#include <arpa/inet.h>

#include "common/base/addr.h"
#include "follow/proxmox/pve.h"

#define FOLLOWED_OPTIONS                                                                           \
	"enable policy_in policy_out policy_forward log_level_in log_level_out log_level_forward " \
	"ndp nftables"
#define SYNFLOOD_OPTIONS "protection_synflood_rate protection_synflood_burst protection_limit"

static const struct option_difference {
	const char *names;
	const char *same; /* the values that make no difference */
	bool warns;	  /* ordinary traffic gets another verdict */
	const char *text;
} differences[] = {
	{"nf_conntrack_allow_invalid", "0", true,
	 "a filtered NIC drops TCP connections of which it sees only one direction"},
	{"nf_conntrack_helpers", "ftp tftp ftp,tftp tftp,ftp", true,
	 "only ftp and tftp are followed; allow the others' related connections by rules"},
	{"protection_synflood", "0", true, "dfw challenges a flood of SYNs, but sets no such rate"},
	{SYNFLOOD_OPTIONS, "", false, "dfw sets no rate for each source of SYNs"},
	{"nf_conntrack_max", "", false,
	 "each NIC has the `max-flows` of the profile `default`; for NAT, set the sysctl"},
	{"nf_conntrack_tcp_timeout_established", "432000", false,
	 "set `timeout tcp-established` in the profile `default`; for NAT, set the sysctl"},
	{"nf_conntrack_tcp_timeout_syn_recv", "30", false,
	 "set `timeout tcp-syn-received` in the profile `default`"},
	{"nosmurfs", "1", false, "dfw always drops packets from multicast addresses"},
	{"tcpflags", "1", false, "dfw always drops illegal combinations of TCP flags"},
	{"ebtables", "1", false, "macfilter and ipfilter still apply to ARP"},
	{"smurf_log_level tcp_flags_log_level", "nolog", false,
	 "only `dfwctl drops` shows these packets"},
	{"log_nf_conntrack", "0", false, "connections are recorded only in dfw's flow log"},
	{"log_ratelimit", "", false, "the log has a fixed limit for each NIC and direction"},
};

/* Returns the difference, whose text is NULL if there is none. */
static struct option_difference difference_of(const struct string_entry *option, bool nftables)
{
	if (streq(option->key, "enable") && strtoul(option->value, NULL, 10) > 1)
		return (struct option_difference){
			.warns = true,
			.text = "pve-firewall stops a minute after this time, but dfw goes on"};
	if (streq(option->key, "nf_conntrack_helpers") && nftables)
		return (struct option_difference){
			.warns = true, .text = "no helper is followed with `nftables: 1`"};
	if (word_listed(FOLLOWED_OPTIONS, option->key) || !*option->value)
		return (struct option_difference){};
	for (size_t i = 0; i < ARRAY_SIZE(differences); i++) {
		if (!word_listed(differences[i].names, option->key))
			continue;
		if (word_listed(differences[i].same, option->value))
			return (struct option_difference){};
		return differences[i];
	}
	return (struct option_difference){.text = "dfw does not know this option"};
}

static void compare_options(struct firewall *scratch, const char *file, const char *text,
			    struct pve_differences *found)
{
	const struct string_map options = proxmox_options(scratch, text);
	const bool nftables = proxmox_uses_nftables(scratch, text);

	list_for_each (option, &options) {
		const struct option_difference difference = difference_of(option, nftables);

		if (difference.text)
			strings_add(&scratch->arena,
				    difference.warns ? &found->warnings : &found->notes,
				    import_text(scratch, "%s: %.60s: %.80s: %s", file, option->key,
						option->value, difference.text));
	}
}

const char *pve_helpers(struct firewall *scratch, const char *rules)
{
	const struct string_map options = proxmox_options(scratch, rules);

	return string_or(string_map_get(&options, "nf_conntrack_helpers"), "");
}

struct pve_differences pve_compare_options(struct firewall *scratch,
					   const struct pve_cluster *cluster, const char *rules)
{
	const struct string_map options = proxmox_options(scratch, cluster->rules);
	struct pve_differences found = {};

	if (streq(string_or(string_map_get(&options, "enable"), "0"), "0"))
		return found;
	compare_options(scratch, "cluster.fw", cluster->rules, &found);
	compare_options(scratch, "host.fw", rules, &found);
	return found;
}

/* ---- Derived values -------------------------------------------------------------------------- */

uint32_t pve_route_bits(const char *address)
{
	FILE *routes = fopen("/proc/net/route", "re");
	const in_addr_t wanted = inet_addr(address);
	uint32_t first, mask, bits = 0;
	char line[256];

	if (!routes)
		return 0;
	while (!bits && fgets(line, sizeof(line), routes))
		if (sscanf(line, "%*s %x %*s %*s %*s %*s %*s %x", &first, &mask) == 2 &&
		    __builtin_popcount(mask) >= 8 && (wanted & mask) == first)
			bits = (uint32_t)__builtin_popcount(mask);
	fclose(routes);
	return bits;
}

/* Returns pve-firewall's local_network for an IPv4 address. */
static const char *network_by_routes(struct firewall *scratch, const char *address)
{
	uint32_t bits = pve_route_bits(address);
	struct dfw_addr first;

	if (!bits ||
	    prefix_parse(import_text(scratch, "%s/%u", address, bits), &first, &bits) == -EINVAL)
		return PVE_NO_NETWORK;
	return prefix_format(&first, bits, arena_alloc(&scratch->arena, PREFIX_TEXT_LEN));
}

static void print_local_network(struct firewall *scratch, const struct pve_cluster *cluster,
				const char *network, bool nftables)
{
	const char *own = arena_copy(&scratch->arena, network, strcspn(network, "/"));
	const char *theirs = "a network that may differ";
	char ours[PREFIX_TEXT_LEN];
	struct dfw_addr first;
	uint32_t bits;

	if (nftables || proxmox_alias(scratch, cluster->rules, "local_network") ||
	    streq(network, PVE_NO_NETWORK) || prefix_parse(network, &first, &bits) == -EINVAL)
		return;
	prefix_format(&first, bits, ours);
	if (addr_is_v4(&first))
		theirs = network_by_routes(scratch, own);
	if (!streq(ours, theirs))
		printf("  local_network: dfw admits management from %s, and Proxmox VE from %s; "
		       "define that alias in cluster.fw\n",
		       ours, theirs);
}

void pve_print_differences(struct firewall *scratch, const struct pve_cluster *cluster,
			   const char *network, const char *rules)
{
	const struct pve_differences found = pve_compare_options(scratch, cluster, rules);

	puts("Other differences:");
	list_for_each (note, &found.notes)
		printf("  %s\n", *note);
	if (cluster->filters_node)
		print_local_network(scratch, cluster, network,
				    proxmox_uses_nftables(scratch, rules));
	printf("  Connections are limited for each NIC, by default to %d, and not for the node.\n",
	       DFW_DEFAULT_MAX_FLOWS);
	puts("  A filtered NIC does not pick up a TCP connection again after it has expired.\n"
	     "  A filtered NIC drops TCP in multicast frames, which Windows NLB can use.\n"
	     "  The setup clears bridge-nf-call-iptables, unless another rule may need it.\n"
	     "  Nothing sets bridge-nf-call-iptables at boot; your rules for bridges may need it.\n"
	     "  The tab \"Firewall, Log\" needs the package dfw-export; all lines have level 6.");
}
