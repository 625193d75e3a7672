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

/* Returns pve-firewall's local_network for an IPv4 address: the first route of at least 8 bits that
 * contains it, even one through a gateway. */
static const char *network_by_routes(struct firewall *scratch, struct in_addr address)
{
	FILE *routes = fopen("/proc/net/route", "re");
	const char *found = NULL;
	struct in_addr first;
	char line[256];
	uint32_t mask;

	while (routes && !found && fgets(line, sizeof(line), routes))
		if (sscanf(line, "%*s %x %*s %*s %*s %*s %*s %x", &first.s_addr, &mask) == 2 &&
		    __builtin_popcount(mask) >= 8 && (address.s_addr & mask) == first.s_addr)
			found = import_text(scratch, "%s/%d", inet_ntoa(first),
					    __builtin_popcount(mask));
	if (routes)
		fclose(routes);
	return string_or(found, "127.0.0.0/8");
}

static void print_local_network(struct firewall *scratch, const struct pve_cluster *cluster,
				const char *network, bool nftables)
{
	const char *own = arena_copy(&scratch->arena, network, strcspn(network, "/"));
	const char *theirs = "a network that may differ";
	char ours[PREFIX_TEXT_LEN];
	struct dfw_addr first;
	struct in_addr address;
	uint32_t bits;

	if (proxmox_alias(scratch, cluster->rules, "local_network") ||
	    prefix_parse(network, &first, &bits) == -EINVAL)
		return;
	prefix_format(&first, bits, ours);
	if (!nftables && inet_pton(AF_INET, own, &address) == 1)
		theirs = network_by_routes(scratch, address);
	if (!streq(ours, theirs))
		printf("  local_network: dfw admits management from %s, and Proxmox VE from %s; "
		       "define that alias in cluster.fw\n",
		       ours, theirs);
}

static void print_named_links(struct firewall *scratch, const struct pve_cluster *cluster)
{
	char *rest = arena_strdup(&scratch->arena, cluster->corosync), *line, name[256];
	struct dfw_addr address;

	while ((line = strsep(&rest, "\n")))
		if (sscanf(line, " ring%*u_addr: %255s", name) == 1 &&
		    addr_parse(name, &address) < 0 &&
		    !string_map_get(&cluster->members.addresses, name))
			printf("  corosync.conf: dfw does not resolve %s, and opens corosync's "
			       "ports to any address\n",
			       printable_text(scratch, name));
}

void pve_print_differences(struct firewall *scratch, const struct pve_cluster *cluster,
			   const char *network, const char *rules)
{
	const struct pve_differences found = pve_compare_options(scratch, cluster, rules);

	puts("Other differences:");
	list_for_each (note, &found.notes)
		printf("  %s\n", *note);
	if (cluster->filters_node) {
		print_local_network(scratch, cluster, network,
				    proxmox_uses_nftables(scratch, rules));
		print_named_links(scratch, cluster);
	}
	printf("  Connections are limited for each NIC, by default to %d, and not for the node.\n",
	       DFW_DEFAULT_MAX_FLOWS);
	puts("  A filtered NIC does not pick up a TCP connection again after it has expired.\n"
	     "  A filtered NIC drops TCP in multicast frames, which Windows NLB can use.\n"
	     "  Nothing sets bridge-nf-call-iptables, which your own rules for bridges may need.\n"
	     "  The tab \"Firewall, Log\" needs the package dfw-export; all lines have level 6.");
}
