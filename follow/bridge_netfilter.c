// SPDX-License-Identifier: GPL-2.0
/* Finds out whether any rule may need br_netfilter, and turns it off and on. */
#include <fcntl.h>
#include <netinet/in.h>

#include <linux/netfilter/nf_conntrack_tcp.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>

#include "common/base/file.h"
#include "common/base/word_list.h"
#include "common/system/netlink.h"
#include "common/system/tool.h"
#include "follow/bridge_netfilter.h"
#include "ops/status/proxmox_node.h"

static const char *const families[] = {"ip", "ip6", "arp"};

/* ---- Rules that may need it ------------------------------------------------------------------ */

/* Returns the first such line in the output of iptables-save, or NULL. The match physdev needs
 * br_netfilter in any chain. */
static const char *saved_rule(struct arena *arena, const char *rules)
{
	char *rest = arena_strdup(arena, rules), *line, chain[32], policy[16];
	bool is_nat = false;

	while ((line = strsep(&rest, "\n"))) {
		const bool is_rule = sscanf(line, "-A %31s", chain) == 1;
		const bool drops =
			sscanf(line, ":%31s %15s", chain, policy) == 2 && streq(policy, "DROP");

		if (line[0] == '*')
			is_nat = streq(line, "*nat");
		if ((is_rule || drops) && word_listed("PREROUTING FORWARD POSTROUTING", chain))
			return line;
		if (is_rule && (is_nat || strstr(line, "-m physdev")))
			return line;
	}
	return NULL;
}

/* pve-firewall selects the legacy iptables, so a node can have rules of both kinds. */
static const char *user_in_iptables(struct arena *arena, const char *family)
{
	const char *names = arena_printf(arena, "cat /proc/net/%s_tables_names", family);
	const char *legacy = arena_printf(arena, "%stables-legacy-save", family);
	const char *program = arena_printf(arena, "%stables-nft-save", family);
	const char *rule = saved_rule(arena, tool_output(arena, program));

	if (!rule && *tool_output(arena, names)) {
		const char *rules = tool_output(arena, legacy);

		if (!*rules)
			return arena_printf(arena, "%s does not list the rules", legacy);
		program = legacy;
		rule = saved_rule(arena, rules);
	}
	if (!rule)
		return NULL;
	return arena_printf(arena, "%s shows `%s`", program, rule);
}

static bool chain_has_rule(const json_t *ruleset, const json_t *chain)
{
	const json_t *entry;
	size_t i;

	json_array_foreach (ruleset, i, entry) {
		const json_t *rule = json_object_get(entry, "rule");

		if (streq(json_text(rule, "family"), json_text(chain, "family")) &&
		    streq(json_text(rule, "table"), json_text(chain, "table")) &&
		    streq(json_text(rule, "chain"), json_text(chain, "name")))
			return true;
	}
	return false;
}

static bool chain_forwards_or_translates(const json_t *chain)
{
	const char *hook = json_text(chain, "hook");

	if (streq(json_text(chain, "type"), "nat"))
		return true;
	return hook && word_listed("prerouting forward postrouting", hook);
}

static const char *user_in_nftables(struct arena *arena, const char *instance)
{
	const char *listing = tool_output(arena, "nft --json --terse list ruleset");
	_cleanup_json_ json_t *json = json_loads(listing, JSON_DECODE_INT_AS_REAL, NULL);
	const json_t *ruleset = json_object_get(json, "nftables"), *entry;
	const char *own = arena_printf(arena, "dfw-%s", instance);
	size_t i;

	if (!json_is_array(ruleset))
		return "nft does not list the rules";
	json_array_foreach (ruleset, i, entry) {
		const json_t *chain = json_object_get(entry, "chain");
		const char *table = string_or(json_text(chain, "table"), "");

		/* dfw's further tables have a suffix behind a slash. */
		if (!chain_forwards_or_translates(chain) ||
		    streq(arena_copy(arena, table, strcspn(table, "/")), own))
			continue;
		if (streq(json_text(chain, "policy"), "drop") || chain_has_rule(ruleset, chain))
			return arena_printf(arena, "nft shows the chain `%s %s %s`",
					    json_text(chain, "family"), table,
					    json_text(chain, "name"));
	}
	return NULL;
}

const char *bridge_netfilter_user(struct arena *arena, const char *instance)
{
	for (size_t i = 0; i < ARRAY_SIZE(families); i++) {
		const char *user = user_in_iptables(arena, families[i]);

		if (user)
			return user;
	}
	return user_in_nftables(arena, instance);
}

/* ---- Connections that conntrack has lost sight of -------------------------------------------- */

static void copy_attribute(struct nlmsghdr *request, const struct nlattr *attribute)
{
	if (attribute)
		mnl_attr_put(request, attribute->nla_type, mnl_attr_get_payload_len(attribute),
			     mnl_attr_get_payload(attribute));
}

static int relax_connection(const struct nlmsghdr *message, void *data)
{
	static const struct nf_ct_tcp_flags liberal = {.flags = IP_CT_TCP_FLAG_BE_LIBERAL,
						       .mask = IP_CT_TCP_FLAG_BE_LIBERAL};
	const struct nfgenmsg *header = mnl_nlmsg_get_payload(message);
	const struct attributes entry = netlink_attributes(message, sizeof(*header));
	struct nlmsghdr *request =
		NETLINK_REQUEST(NFNL_SUBSYS_CTNETLINK << 8 | IPCTNL_MSG_CT_NEW, struct nfgenmsg,
				.nfgen_family = header->nfgen_family);
	struct nlattr *info, *tcp;

	(void)data;
	if (!netlink_find(netlink_nest(entry, CTA_PROTOINFO), CTA_PROTOINFO_TCP))
		return MNL_CB_OK;
	copy_attribute(request, netlink_find(entry, CTA_TUPLE_ORIG));
	copy_attribute(request, netlink_find(entry, CTA_ZONE));
	info = mnl_attr_nest_start(request, CTA_PROTOINFO);
	tcp = mnl_attr_nest_start(request, CTA_PROTOINFO_TCP);
	mnl_attr_put(request, CTA_PROTOINFO_TCP_FLAGS_ORIGINAL, sizeof(liberal), &liberal);
	mnl_attr_put(request, CTA_PROTOINFO_TCP_FLAGS_REPLY, sizeof(liberal), &liberal);
	mnl_attr_nest_end(request, tcp);
	mnl_attr_nest_end(request, info);
	/* This fails if the connection has ended meanwhile. */
	netlink_ask(NETLINK_NETFILTER, request, NULL, NULL);
	return MNL_CB_OK;
}

/* conntrack has kept its entries, but has not seen their bridged segments, and would now take them
 * all for invalid, and so stall the connection. So each entry loses its window check, like
 * that of a connection which conntrack picks up in mid-stream. */
static int relax_connections(void)
{
	struct nlmsghdr *request = NETLINK_REQUEST(NFNL_SUBSYS_CTNETLINK << 8 | IPCTNL_MSG_CT_GET,
						   struct nfgenmsg, .nfgen_family = AF_UNSPEC);

	return netlink_dump(NETLINK_NETFILTER, request, relax_connection, NULL);
}

/* ---- The settings ---------------------------------------------------------------------------- */

struct string_list bridge_netfilter_settings(struct arena *arena)
{
	struct string_list settings = {};

	for (size_t i = 0; i < ARRAY_SIZE(families); i++) {
		const char *name = arena_printf(arena, "bridge-nf-call-%stables", families[i]);

		if (bridge_setting_is_on(name))
			strings_add(arena, &settings, name);
	}
	return settings;
}

static int write_settings(const struct string_list *settings, bool on)
{
	list_for_each (name, settings) {
		char path[PATH_MAX];
		_cleanup_close_ int fd = -1;

		if (bridge_setting_is_on(*name) == on)
			continue;
		fd = open(path_in(BRIDGE_SETTINGS, *name, path), O_WRONLY | O_CLOEXEC);
		/* After a reboot, the module may not be loaded. */
		if (fd < 0 && errno == ENOENT)
			continue;
		if (fd < 0 || write(fd, on ? "1" : "0", 1) < 0)
			return fail_errno(-errno, "%s", path);
	}
	return 0;
}

int bridge_netfilter_clear(const struct string_list *settings)
{
	return write_settings(settings, false);
}

int bridge_netfilter_restore(const struct string_list *settings)
{
	int r;

	if (settings->nr == 0)
		return 0;
	r = relax_connections();
	if (r < 0)
		printf("Warning: connections older than the setup may hang: conntrack: %s.\n",
		       strerror(-r));
	return write_settings(settings, true);
}
