// SPDX-License-Identifier: GPL-2.0
/* Writes the nftables tables that protect the host where its datapath in tc cannot: after NAT, on
 * new devices, and during the boot.
 *
 * tc runs before DNAT, which may still forward a packet to a guest. So the datapath may record its
 * denial in skb->priority instead of dropping the packet, and these tables drop it if it reaches
 * the input hook. The fallback rules are the host's incoming rules, translated for nftables. They
 * apply on devices to which the datapath is not attached. */
#include <limits.h>

#include "common/base/addr.h"
#include "common/base/clock.h"
#include "common/base/hash.h"
#include "loader/host/host_rules.h"
#include "loader/host/host_tables.h"
#include "loader/kernel/nft.h"
#include "common/system/sandbox.h"
#include "policy/language/model.h"

#define REFRESH_NS (5 * SECOND_NS)

/* The values of DFW_PRIORITY_*, as nft writes a tc class. */
#define ROUTED	  "df3e:0"
#define DENIED	  "df3e:10"
#define REJECTED  "df3e:20"
#define FORWARDED "df3e:30"
#define REFUSED	  "df3e:40"
#define DEFERRED  "{ " FORWARDED ", " DENIED ", " REJECTED ", " REFUSED " }"
static_assert(DFW_PRIORITY_ROUTED == 0xdf3e0000 && DFW_PRIORITY_DENIED == 0xdf3e0010 &&
		      DFW_PRIORITY_REJECTED == 0xdf3e0020 && DFW_PRIORITY_FORWARDED == 0xdf3e0030 &&
		      DFW_PRIORITY_REFUSED == 0xdf3e0040,
	      "the texts above have these values");

/* ---- The fallback rules ---------------------------------------------------------------------- */

static bool has_fallback(const struct vport *vport)
{
	return spec_is_host(vport->spec) && !dfw_vport_monitors(&vport->config, UINT64_MAX);
}

static bool names_host_device(const struct vport *vport)
{
	return spec_is_host(vport->spec) && nft_can_quote(vport->spec->dev);
}

/* Hashes the inputs whose changes must reach the fallback rules without delay: the policy's version
 * and confirmation deadline, and the settings of the vports that protect the host. */
static uint64_t hash_settings(const struct realised *realised)
{
	const uint64_t policy[] = {realised->revision.generation, realised->store->confirm_ms};
	uint64_t hash = hash_bytes(0, policy, sizeof(policy));

	for (size_t i = 0; i < realised->vports->nr; i++) {
		const struct vport *vport = realised->vports->list[i];

		if (!spec_is_host(vport->spec))
			continue;
		hash = hash_bytes(hash, &vport->config, sizeof(vport->config));
		hash = hash_bytes(hash, vport->spec->dev, strlen(vport->spec->dev));
	}
	return hash;
}

bool host_tables_outdated(const struct host_tables *tables)
{
	if (tables->settings != hash_settings(tables->realised))
		return true;
	return tables->changes != realised_changes(tables->realised) &&
	       monotonic_ns() >= tables->refresh_ns;
}

/* Writes the chain `fallback`, which sends a packet to the rules of its device's vport. */
static void write_fallback_chains(FILE *file, struct host_tables *tables,
				  const struct policy *policy)
{
	const struct vports *vports = tables->realised->vports;
	const struct vport *of_all = host_vport_of_all(vports);

	tables->inexact_rule[0] = '\0';
	for (size_t i = 0; i < vports->nr; i++) {
		const struct rule *inexact = NULL;

		if (has_fallback(vports->list[i]))
			inexact = host_rules_write(file, tables->realised, policy, vports->list[i]);
		if (inexact)
			snprintf(tables->inexact_rule, sizeof(tables->inexact_rule), "%s/%s",
				 inexact->tier->name, inexact->name);
	}
	fputs("\tchain fallback {\n", file);
	for (size_t i = 0; i < vports->nr; i++) {
		const struct vport *vport = vports->list[i];

		if (!names_host_device(vport))
			continue;
		fprintf(file, "\t\tiifname \"%s\" ", AS_BYTES(vport->spec->dev));
		if (has_fallback(vport))
			fprintf(file, "goto " HOST_RULES_CHAIN "\n", vport->slot);
		else
			fputs("accept\n", file);
	}
	if (of_all && has_fallback(of_all))
		fprintf(file, "\t\tgoto " HOST_RULES_CHAIN "\n", of_all->slot);
	fputs("\t}\n", file);
}

static bool any_has_fallback(const struct vports *vports)
{
	for (size_t i = 0; i < vports->nr; i++)
		if (has_fallback(vports->list[i]))
			return true;
	return false;
}

bool host_lacks_policy(const struct host_tables *tables)
{
	const struct realised *realised = tables->realised;

	for (size_t i = 0; i < realised->vports->nr; i++) {
		const struct vport *vport = realised->vports->list[i];

		if (!spec_is_host(vport->spec) || !vport->spec->host.confirmed)
			continue;
		if (realised->unreadable)
			return true;
		if (realised->policy && !(vport->config.flags & DFW_VPORT_READY))
			return true;
	}
	return false;
}

void host_tables_refresh(struct host_tables *tables)
{
	struct realised *realised = tables->realised;
	_cleanup_policy_ struct policy *confirmed = NULL;
	const struct policy *policy = realised->policy;
	size_t bytes;
	FILE *file;

	if (!host_tables_outdated(tables))
		return;
	/* The confirmed policy must be parsed now, even in a request that could be suspended. */
	if (realised->store->confirm_ms && sandbox_task_commit() < 0)
		return;
	tables->settings = hash_settings(realised);
	tables->changes = realised_changes(realised);
	tables->refresh_ns = monotonic_ns() + REFRESH_NS;
	free(TAKE_PTR(tables->rules));
	if (!any_has_fallback(realised->vports))
		return;
	if (realised->store->confirm_ms)
		policy = confirmed = store_fallback_policy(realised->store);
	if (!policy)
		return;
	file = must_have(open_memstream(&tables->rules, &bytes));
	write_fallback_chains(file, tables, policy);
	if (fclose(file) != 0)
		out_of_memory();
}

/* ---- The tables ------------------------------------------------------------------------------ */

#define INPUT_CHAIN "\tchain input {\n\t\ttype filter hook input priority -310; policy accept;\n"

static const char reject_chain[] = "\tchain " HOST_REJECT_CHAIN " {\n"
				   "\t\tmeta l4proto tcp reject with tcp reset\n"
				   "\t\treject with icmpx type admin-prohibited\n"
				   "\t}\n";

/* Other software's prerouting rules may overwrite skb->priority, which marks a packet as denied. So
 * a denied packet also has the packet type `other` while those rules run, and a lost mark is set
 * again from that type afterwards. */
static const char prerouting_chains[] =
	"\tchain before_nat {\n"
	"\t\ttype filter hook prerouting priority -100000; policy accept;\n"
	"\t\tmeta priority " DEFERRED " meta pkttype host meta pkttype set other\n"
	"\t}\n"
	"\tchain after_nat {\n"
	"\t\ttype filter hook prerouting priority 100000; policy accept;\n"
	"\t\tmeta pkttype other meta pkttype set host meta priority != " DEFERRED
	" meta priority set " FORWARDED "\n"
	"\t}\n";

/* Replies to the host's own packets, as far as their headers tell. A match on `ct` would make the
 * kernel track every connection of the host and its guests. */
static const char stateless_replies[] =
	"\t\ttcp flags & (ack | rst) != 0 accept\n"
	"\t\ticmp type { echo-reply, destination-unreachable, time-exceeded } accept\n"
	"\t\ticmpv6 type { echo-reply, destination-unreachable, packet-too-big, time-exceeded } "
	"accept\n";

static void write_management(FILE *file, const struct config *config)
{
	char text[PREFIX_TEXT_LEN];
	struct dfw_addr address;
	const json_t *entry;
	uint32_t bits;
	size_t i;

	json_array_foreach (config->management, i, entry)
		if (prefix_parse(json_string_value(entry), &address, &bits) == 0)
			fprintf(file, "\t\t%s saddr %s accept\n",
				bits >= DFW_V4_PREFIX_BITS && addr_is_v4(&address) ? "ip" : "ip6",
				prefix_format(&address, bits, text));
}

/* Says in nft's usual words which devices a rule's masked indices stand for. */
static void write_device_comment(FILE *file, const struct host_devices *devices, const char *key)
{
	constexpr int names_max = 90; /* nft takes comments of 128 bytes */
	int length = 0;

	fprintf(file, " comment \"%s { lo", key);
	list_for_each (device, &devices->list)
		if (device->filtered && nft_can_quote(device->name) && length < names_max)
			length += fprintf(file, ", %s", AS_BYTES(device->name));
	fputs(length < names_max ? " }\"" : ", .. }\"", file);
}

/* Accepts the packets that the datapath has judged. Devices are given by index, since a new device
 * may have a known name. */
static void write_filtered_devices(FILE *file, const struct host_devices *devices, const char *key)
{
	list_for_each (device, &devices->list)
		if (device->named && nft_can_quote(device->name))
			fprintf(file,
				"\t\tmeta %s" NFT_INDEX_MASK " == " NFT_INDEX_FORMAT
				" meta %sname \"%s\" accept\n",
				key, nft_index(device->ifindex), key, AS_BYTES(device->name));
	fprintf(file, "\t\tmeta %s" NFT_INDEX_MASK " { " NFT_INDEX_FORMAT, key,
		nft_index(LOOPBACK_INDEX));
	list_for_each (device, &devices->list)
		if (device->filtered)
			fprintf(file, ", " NFT_INDEX_FORMAT, nft_index(device->ifindex));
	fputs(" } accept", file);
	write_device_comment(file, devices, key);
	fputc('\n', file);
}

/* In a VRF, `iif` is the VRF, and `sdif` the device that the packet came in by. The host's packets
 * to itself have the VRF there, too. */
static void write_vrfs(FILE *file, const struct host_devices *devices)
{
	if (devices->vrfs.nr)
		write_filtered_devices(file, devices, "sdif");
	list_for_each (vrf, &devices->vrfs) {
		fprintf(file, "\t\tiif" NFT_INDEX_MASK " == " NFT_INDEX_FORMAT, nft_index(*vrf));
		fprintf(file,
			" meta sdif" NFT_INDEX_MASK " { " NFT_INDEX_FORMAT ", " NFT_INDEX_FORMAT
			" } accept\n",
			nft_index(0), nft_index(*vrf));
	}
}

static void write_input_chain(FILE *file, const struct host_tables *tables)
{
	/* Neighbour discovery for a routed address is accepted: the host may be a guest's proxy. */
	fputs(INPUT_CHAIN "\t\tmeta priority " DENIED " drop\n"
			  "\t\tmeta priority " REJECTED " goto " HOST_REJECT_CHAIN "\n"
			  "\t\ticmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept\n",
	      file);
	fputs("\t\tmeta priority " REFUSED " " HOST_REJECT, file);
	write_management(file, &tables->realised->instance->config);
	fputs("\t\tmeta priority { " ROUTED ", " FORWARDED " } " GUARD_DROP, file);
	if (tables->rules) {
		write_filtered_devices(file, tables->devices, "iif");
		write_vrfs(file, tables->devices);
		fprintf(file, "%s\t\tgoto fallback\n", stateless_replies);
	}
	fputs("\t}\n", file);
}

static void write_boot_chain(FILE *file, const struct host_tables *tables)
{
	fputs(INPUT_CHAIN "\t\tiif lo accept\n\t\tct state established, related accept\n", file);
	write_management(file, &tables->realised->instance->config);
	fputs("\t\tgoto fallback\n\t}\n", file);
}

/* Writes the netdev table that lets denied packets reach DNAT, by changing their type from `other`,
 * which the IP stack discards, back to `host`. Its chains run last, so a packet whose skb->priority
 * another chain has overwritten is still discarded. Their names include the ifindex, so that the
 * script changes, and is loaded again, when a new device reuses a name. */
static void write_ingress_table(FILE *file, const char *name, const struct host_devices *devices)
{
	fprintf(file, "table netdev %s\ndelete table netdev %s\ntable netdev %s {\n", name, name,
		name);
	fputs("\tchain deferred {\n"
	      "\t\tmeta pkttype other meta priority " DEFERRED " meta pkttype set host\n"
	      "\t}\n",
	      file);
	list_for_each (device, &devices->list)
		if ((device->named || device->hooked) && nft_can_quote(device->name))
			fprintf(file,
				"\tchain device%u {\n"
				"\t\ttype filter hook ingress device \"%s\" priority 100000;\n"
				"\t\tgoto deferred\n\t}\n",
				device->ifindex, AS_BYTES(device->name));
	fputs("}\n", file);
}

/* The chain runs just after that of HOST_TABLE, and so normally sees no denied packet. */
static void write_backup_table(FILE *file, const char *family, const char *name)
{
	fprintf(file, "table %s %s\nflush table %s %s\n", family, name, family, name);
	fprintf(file,
		"table %s %s {\n\tchain input {\n"
		"\t\ttype filter hook input priority -309; policy accept;\n"
		"\t\tmeta priority " DEFERRED " drop\n\t}\n}\n",
		family, name);
}

void host_table_write(FILE *file, const struct guard_table *table, const struct host_tables *tables)
{
	char name[NAME_MAX];

	guard_table_name(table, tables->realised->instance->name, name);
	if (table == &guard_tables[HOST_INGRESS_TABLE]) {
		write_ingress_table(file, name, tables->devices);
		return;
	}
	if (table == &guard_tables[HOST_IP4_TABLE] || table == &guard_tables[HOST_IP6_TABLE]) {
		write_backup_table(file, table->family, name);
		return;
	}
	fprintf(file, "table inet %s {\n\tcounter " GUARD_COUNTER " { }\n}\n", name);
	fprintf(file, "flush table inet %s\ntable inet %s {\n", name, name);
	fputs(reject_chain, file);
	fputs(string_or(tables->rules, ""), file);
	if (table == &guard_tables[HOST_BOOT_TABLE]) {
		write_boot_chain(file, tables);
	} else {
		fputs(prerouting_chains, file);
		write_input_chain(file, tables);
	}
	fputs("}\n", file);
}
