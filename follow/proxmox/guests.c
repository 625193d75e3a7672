// SPDX-License-Identifier: GPL-2.0
/* The vports of a VM or container, from its configuration. */
#include <ctype.h>

#include <dfw/vport.h>

#include "common/base/addr.h"
#include "common/base/word_list.h"
#include "libdfw/model/vports/identity.h"
#include "libdfw/model/vports/vport.h"
#include "follow/proxmox/pve.h"
#include "import/netdb_names.h"
#include "policy/analyse/tenant_values.h"
#include "policy/identity_tags.h"
#include "policy/machine_tags.h"
#include "common/system/device_name.h"
#include "common/system/sandbox.h"

#define GUARDED_ENTRIES 256 /* limit on ipfilter entries, since each costs a pass over the set */

struct guest_reader {
	struct arena *arena;
	struct firewall *scratch;
	const struct pve_cluster *cluster;
	const struct pve_guest *guest;
	struct follow_object *object;
	size_t nr_nics;
};

/* Returns the value of a line of the guest's configuration, or NULL. */
static const char *setting(const struct guest_reader *reader, const char *name)
{
	return proxmox_setting(reader->scratch, reader->guest->configuration, name);
}

static const char *numbered_setting(const struct guest_reader *reader, const char *name,
				    unsigned int nic)
{
	return setting(reader, arena_printf(reader->arena, "%s%u", name, nic));
}

/* Returns the value of an option in a NIC's line, such as "vmbr0" for "bridge", or "". */
static const char *option(const struct guest_reader *reader, const char *line, const char *name)
{
	return nic_setting(reader->scratch, string_or(line, ""), name);
}

static struct pve_tags read_tags(const struct guest_reader *reader)
{
	const char *text = printable_text(reader->scratch, string_or(setting(reader, "tags"), ""));

	return pve_read_tags(reader->arena, &reader->cluster->tag_access, text);
}

/* In Proxmox VE a NIC without a VLAN tag is a trunk for all VLANs of its bridge. dfw allows that
 * only for unfiltered NICs. */
static struct string_list *read_vlans(const struct guest_reader *reader, const char *net,
				      bool unfiltered)
{
	char *rest = arena_strdup(reader->arena, option(reader, net, "trunks")), *word;
	struct string_list *vlans = strings_new(reader->arena);

	while ((word = strsep(&rest, "; ")))
		if (*word)
			strings_add(reader->arena, vlans, printable_text(reader->scratch, word));
	if (unfiltered && vlans->nr == 0 && !*option(reader, net, "tag"))
		strings_add(reader->arena, vlans, "1-4094");
	return vlans;
}

/* ---- Addresses ------------------------------------------------------------------------------- */

static void add_once(struct arena *arena, struct string_list *list, const char *text)
{
	if (!string_list_has(list, text))
		strings_add(arena, list, arena_strdup(arena, text));
}

/* Skips words such as "dhcp". */
static void add_address(struct arena *arena, struct string_list *ips, const char *text)
{
	char tidy[ADDR_TEXT_LEN];
	struct dfw_addr address;

	if (addr_parse(text, &address) == 0)
		add_once(arena, ips, addr_format(&address, tidy));
}

/* Returns the value of ipconfigN that a running VM still has after a change, or NULL. */
static const char *running_ipconfig(const struct guest_reader *reader, unsigned int nic)
{
	static const char heading[] = "\n[special:cloudinit]";
	const char *section = strcasestr(reader->guest->configuration, heading);

	if (!section)
		return NULL;
	return proxmox_setting(reader->scratch, section + strlen(heading),
			       arena_printf(reader->arena, "ipconfig%u", nic));
}

/* The addresses of a container, of cloud-init, and of SDN's IPAM. */
static struct string_list *read_addresses(const struct guest_reader *reader, unsigned int nic,
					  const char *net, const char *mac)
{
	const char *key =
		arena_printf(reader->arena, "%s %s", reader->guest->id, string_or(mac, ""));
	const struct string_list *assigned = dict_get(&reader->cluster->sdn->addresses, key);
	const char *lines[] = {net, running_ipconfig(reader, nic),
			       numbered_setting(reader, "ipconfig", nic)};
	struct string_list *ips = strings_new(reader->arena);

	for (size_t i = 0; i < ARRAY_SIZE(lines) && !reader->cluster->only_ipam; i++) {
		add_address(reader->arena, ips, option(reader, lines[i], "ip"));
		add_address(reader->arena, ips, option(reader, lines[i], "ip6"));
	}
	for (size_t i = 0; i < strings_size(assigned); i++)
		add_address(reader->arena, ips, assigned->items[i]);
	return ips;
}

static bool has_family(const struct string_list *ips, bool v6)
{
	list_for_each (ip, ips)
		if ((strchr(*ip, ':') != NULL) == v6)
			return true;
	return false;
}

/* Under the default profile, a fixed address of one family ends the learning for both. */
static void warn_of_dynamic_addresses(const struct guest_reader *reader, unsigned int nic,
				      const char *net, const struct string_list *ips)
{
	const char *line = string_or(numbered_setting(reader, "ipconfig", nic), net);

	for (int v6 = 0; v6 < 2 && ips->nr > 0; v6++) {
		const char *key = v6 ? "ip6" : "ip", *value = option(reader, line, key);

		if (word_listed("dhcp auto manual", value) && !has_family(ips, v6))
			strings_add(reader->arena, &reader->object->warnings,
				    arena_printf(reader->arena,
						 "net%u has %s=%s beside a fixed address, so its "
						 "vport must learn: name a profile= that has "
						 "`learn-addresses on`",
						 nic, key, value));
	}
}

/* With a network file of its own, the guest does not get the addresses of ipconfigN. */
static void warn_of_custom_network(const struct guest_reader *reader, unsigned int nic,
				   const struct string_list *ips)
{
	if (ips->nr > 0 && numbered_setting(reader, "ipconfig", nic) &&
	    *option(reader, setting(reader, "cicustom"), "network"))
		strings_add(
			reader->arena, &reader->object->warnings,
			arena_printf(reader->arena,
				     "net%u gets the addresses of ipconfig%u, since the network "
				     "file of cicustom is not read: if they differ, remove "
				     "ipconfig%u",
				     nic, nic, nic));
}

struct guarded {
	struct arena *arena;
	struct string_list *ips;
	bool v6;
};

static unsigned int address_bits(bool v6)
{
	return v6 ? 128 : 32;
}

static unsigned int first_byte(number address, bool v6)
{
	return (unsigned int)(address >> (address_bits(v6) - 8));
}

/* No packet comes from unspecified, loopback, multicast and broadcast addresses. */
static bool can_be_source(number address, bool v6)
{
	const unsigned int byte = first_byte(address, v6);

	if (v6)
		return address != 0 && byte != 255;
	return byte != 0 && byte != 127 && byte != 255 && (byte < 224 || byte > 239);
}

static void add_guarded_prefix(void *data, number first, unsigned int bits)
{
	const struct guarded *guarded = data;
	const struct dfw_addr address = address_of_number(first, guarded->v6);
	char text[PREFIX_TEXT_LEN];

	if (!can_be_source(first, guarded->v6) || guarded->ips->nr > DFW_VPORT_ADDRESSES)
		return;
	if (!guarded->v6)
		bits += DFW_V4_PREFIX_BITS;
	if (bits == DFW_ADDR_BITS)
		addr_format(&address, text);
	else
		prefix_format(&address, bits, text);
	add_once(guarded->arena, guarded->ips, text);
}

/* Converts the IP set ipfilter-netN into addresses for dfw's anti-spoofing check, which also covers
 * ARP and ND. Returns NULL if a vport cannot hold them, so that only a firewall rule enforces the
 * set. */
static struct string_list *guarded_addresses(struct arena *arena, const char *id,
					     struct firewall *firewall, struct import_group *set,
					     unsigned int nic)
{
	const char *place = import_text(firewall, "%s.fw", id);
	struct string_list *ips = strings_new(arena);
	size_t nr_entries = 0;

	firewall_group_settle(&firewall->arena, set);
	list_for_each (entry, &set->entries) {
		struct guarded guarded = {arena, ips, entry->family == FAMILY_V6};

		if (entry->excluded)
			continue;
		if (!entry->range.low && first_byte(entry->range.high, guarded.v6)) {
			diagnose(firewall, RANK_WIDER, place,
				 "ipfilter-net%u begins at zero, so it limits neither ARP nor ND",
				 nic);
			return NULL;
		}
		ranges_prefixes(ranges_both(&firewall->arena, &set->addresses[guarded.v6],
					    ranges_of(&firewall->arena, entry->range.low,
						      entry->range.high)),
				address_bits(guarded.v6), add_guarded_prefix, &guarded);
		if (ips->nr > DFW_VPORT_ADDRESSES || ++nr_entries > GUARDED_ENTRIES) {
			diagnose(firewall, RANK_NARROWER, place,
				 "ipfilter-net%u: the NIC can send from only %d of its addresses "
				 "and "
				 "prefixes",
				 nic, DFW_VPORT_ADDRESSES);
			break;
		}
	}
	ips->nr = MIN(ips->nr, DFW_VPORT_ADDRESSES);
	return ips;
}

/* ---- The guest's firewall file --------------------------------------------------------------- */

/* The input and results of parsing a guest's firewall file for one NIC. The guest's owner writes
 * that file, so it is parsed in a sandboxed child process. */
struct nic_job {
	struct proxmox_files files;
	unsigned int nic;
	const char *net;
	/* The results. */
	struct proxmox_nic options; /* without `ipfilter` */
	struct string_list *guarded_ips;
	struct pve_import import;
};

static void import_nic(struct arena *arena, struct nic_job *job)
{
	_cleanup_(firewall_free) struct firewall firewall = {};

	job->options = read_proxmox_nic(&firewall, &job->files, job->nic, job->net);
	job->guarded_ips = NULL;
	if (job->options.ipfilter)
		job->guarded_ips = guarded_addresses(arena, job->files.id, &firewall,
						     TAKE_PTR(job->options.ipfilter), job->nic);
	job->import = pve_import_of(arena, &firewall);
}

static void code_nic_request(struct codec *codec, void *data)
{
	struct nic_job *job = data;

	codec_string(codec, &job->files.cluster);
	codec_optional_string(codec, &job->files.sdn);
	codec_string(codec, &job->files.own);
	codec_string(codec, &job->files.id);
	codec_optional_string(codec, &job->files.network);
	codec_optional_string(codec, &job->files.helpers);
	codec_bool(codec, job->files.nftables);
	codec_plain(codec, job->files.max_rules);
	codec_plain(codec, job->nic);
	codec_string(codec, &job->net);
}

static void code_nic_reply(struct codec *codec, void *data)
{
	struct nic_job *job = data;

	codec_bool(codec, job->options.filtered);
	codec_bool(codec, job->options.macfilter);
	codec_bool(codec, job->options.radv);
	codec_bool(codec, job->options.dhcp);
	codec_bool(codec, job->options.ips);
	if (codec_optional(codec, job->guarded_ips))
		codec_record(codec, &type_string_list, job->guarded_ips);
	codec_record(codec, &type_pve_import, &job->import);
}

static bool serve_nic(struct codec *request, struct codec *reply)
{
	struct nic_job job = {};

	code_nic_request(request, &job);
	import_nic(request->arena, &job);
	code_nic_reply(reply, &job);
	return true;
}

/* Gives the NIC the default options, and no rules. Its traffic is denied. */
static void refuse_nic(struct arena *arena, struct nic_job *job, const char *why)
{
	job->files.own = "";
	import_nic(arena, job);
	job->options.filtered = true;
	job->import = (struct pve_import){.refusal = arena_strdup(arena, why)};
}

static void run_nic_job(struct arena *arena, struct nic_job *job)
{
	const struct sandbox_request request = {
		serve_nic, code_nic_request, code_nic_reply, job, arena, .answer = netdb_answer};

	/* After one failure, the guest's other NICs get no further time. */
	if (!sandbox_enabled())
		import_nic(arena, job);
	else if (sandbox_any_failed() || sandbox_run(&request, NULL) < 0)
		refuse_nic(arena, job, sandbox_failure_text());
}

/* ---- NICs ------------------------------------------------------------------------------------ */

static bool node_routes_for(const struct guest_reader *reader, const char *net)
{
	const char *bridge = option(reader, net, "bridge"), *tag = option(reader, net, "tag");
	const char *devices = bridge;

	if (*tag)
		devices = arena_printf(reader->arena, "%s.%s %sv%s", bridge, tag, bridge, tag);
	list_for_each (address, &reader->cluster->addresses)
		if (address->routes && word_listed(devices, address->dev))
			return true;
	return false;
}

/* Chooses the vport's profile, and the addresses that it may send from. */
static void set_spoof_guard(const struct guest_reader *reader, const struct nic_job *job,
			    struct vport_update *settings)
{
	struct proxmox_nic options = job->options;
	bool guards_addresses = true;

	settings->shared_ips = strings_new(reader->arena);
	if (reader->cluster->only_ipam) {
		/* The guest's owner cannot switch these checks off. */
		options.filtered = true;
		options.macfilter = true;
		options.radv = false;
	} else if (job->guarded_ips) {
		/* Mark the addresses as shared, since the ipfilter sets of several NICs may list
		 * the same one, as for VRRP. */
		settings->shared_ips = job->guarded_ips;
		settings->ips = strings_new(reader->arena);
	} else {
		guards_addresses = false;
	}
	settings->profile = pve_profile_name(reader->arena, &options, guards_addresses);
}

/* A VM that has moved in was under the policy's default. It stays so, rather than being allowed
 * everything, unless its firewall is on. */
static json_t *nic_selector(const char *id, bool filtered)
{
	if (filtered)
		return json_pack("{s:o}", "tag", pve_tag_is(FOLLOW_ID_TAG, id));
	return json_pack("{s:{s:[o, o]}}", "tag", "and", pve_tag_is(FOLLOW_ID_TAG, id),
			 pve_tag_lacks(MACHINE_TAG));
}

/* Adds the NIC's firewall rules to the guest's policy, and picks the vport profile for its firewall
 * options. Returns whether Proxmox VE leaves the NIC unfiltered. */
static bool add_nic_rules(const struct guest_reader *reader, struct wanted_vport *vport,
			  unsigned int nic, const char *net)
{
	const struct pve_cluster *cluster = reader->cluster;
	const struct pve_guest *guest = reader->guest;
	/* Limit the work: the rules are parsed once per NIC, while all other guests wait. */
	const bool readable =
		guest->rules && strlen(guest->rules) <= PLATFORM_FILE_BYTES / reader->nr_nics;
	const struct proxmox_files files = {.cluster = cluster->rules,
					    .sdn = cluster->sdn->sets,
					    .own = guest->rules,
					    .id = guest->id,
					    .network = guest->network,
					    .helpers = guest->helpers,
					    .nftables = guest->nftables,
					    .max_rules = PVE_MAX_RULES / reader->nr_nics};
	struct nic_job job = {.files = files, .nic = nic, .net = net};
	struct proxmox_nic options;
	struct vport_update *settings = &vport->settings;

	if (readable)
		run_nic_job(reader->arena, &job);
	else
		refuse_nic(reader->arena, &job, "the file is too long");
	options = job.options;
	set_spoof_guard(reader, &job, settings);
	if (options.ips)
		reader->object->inspector = cluster->inspector;
	if (cluster->nftables && node_routes_for(reader, net))
		tags_add(reader->arena, settings->tags, PVE_ROUTER_TAG, cluster->node);
	if (cluster->nftables && pve_is_gateway(cluster, option(reader, net, "bridge")) &&
	    !has_text(option(reader, net, "tag")))
		tags_add(reader->arena, settings->tags, PVE_GATEWAY_TAG,
			 option(reader, net, "bridge"));
	pve_add_import(reader->arena, reader->object, &job.import,
		       nic_selector(vport->id, options.filtered), vport->id,
		       options.filtered ? PVE_TRACKED : PVE_OPEN,
		       options.ips ? cluster->inspector : NULL);
	return !options.filtered;
}

static bool has_rehearsal_tag(const struct guest_reader *reader)
{
	char *rest = arena_lower(reader->arena, string_or(setting(reader, "tags"), ""));

	while (rest)
		if (streq(strsep(&rest, ";, "), REHEARSAL_TAG))
			return true;
	return false;
}

/* Sets the NIC apart if its guest, its bridge or its VLAN there is marked for a rehearsal. */
static void mark_rehearsal(const struct guest_reader *reader, const char *net,
			   struct wanted_vport *vport)
{
	const char *bridge = option(reader, net, "bridge"), *marked = reader->cluster->rehearsal;
	const char *vlan = arena_printf(reader->arena, "%s.%s", bridge, option(reader, net, "tag"));

	vport->rehearsed = follow_rehearses_on(marked, bridge) || follow_rehearses_on(marked, vlan);
	if (vport->rehearsed || !has_rehearsal_tag(reader))
		return;
	vport->rehearsed = true;
	vport->unmarked_bridge =
		arena_strdup(reader->arena, device_name_valid(bridge) ? bridge : "");
}

/* `net` is the NIC's line in the configuration. */
static void add_nic(const struct guest_reader *reader, unsigned int nic, const char *net)
{
	const struct pve_cluster *cluster = reader->cluster;
	const struct pve_guest *guest = reader->guest;
	const char *name = setting(reader, guest->container ? "hostname" : "name");
	const char *bridge = option(reader, net, "bridge"), *mac = NULL;
	struct arena *arena = reader->arena;
	const struct pve_tags tags = read_tags(reader);
	struct wanted_vport vport;
	uint8_t bytes[6];
	bool unfiltered;

	/* A VM's NIC without a bridge has no device on the host. */
	if (!*bridge && !guest->container)
		return;
	if (device_name_valid(bridge))
		add_once(arena, &reader->object->bridges, bridge);
	if (!has_text(name))
		name = guest->id;
	if (proxmox_nic_mac(net, bytes))
		mac = mac_format(bytes, arena_alloc(arena, MAC_TEXT_LEN));
	vport = (struct wanted_vport){
		.id = arena_printf(arena, "%s.net%u", guest->id, nic),
		.name = nic_vport_name(arena, name, nic),
		.fault = tags.fault,
		.uuid = identity_uuid(arena, option(reader, setting(reader, "smbios1"), "uuid")),
		.limited = strtod(option(reader, net, "rate"), NULL) > 0,
		/* Proxmox VE allows two owners to choose the same address. */
		.ips_optional = !cluster->only_ipam,
		.owners = guest->owners,
		.settings.dev = arena_printf(arena, "%s%si%u", guest->container ? "veth" : "tap",
					     guest->id, nic),
		.settings.macs = strings_of(arena, mac),
		.settings.ips = read_addresses(reader, nic, net, mac),
		.settings.networks =
			strings_of(arena, pve_vnet_network(arena, cluster->sdn, bridge)),
		.settings.tags = tags.tags,
		.settings.vm = guest_vm_name(arena, name),
		.settings.profile = cluster->profile,
	};
	mark_rehearsal(reader, net, &vport);
	if (cluster->only_ipam)
		tags_add(arena, vport.settings.tags, PVE_IPAM_TAG, "yes");
	if (cluster->distrusts_owners && guest->owners)
		tags_add(arena, vport.settings.tags, FOLLOW_OWNED_TAG, "yes");
	/* Proxmox VE tracks the connections of all NICs in one table. */
	if (reader->nr_nics > 1)
		tags_add(arena, vport.settings.tags, SIBLINGS_TAG, guest->id);
	/* Quarantine a NIC that has no address, since its vport would accept any source address.
	 * Withhold its MAC too, which the owner may have copied from another guest. */
	if (cluster->only_ipam && vport.settings.ips->nr == 0) {
		vport.fault = "the IPAM has no address for it";
		vport.settings.macs = strings_new(arena);
	}
	if (streq(guest->node, cluster->node)) {
		vport.place = GUEST_DEFINED_HERE;
		vport.migrates = streq(setting(reader, "lock"), "migrate");
		vport.may_have_migrated = guest->is_new;
	}
	if (!cluster->rules && !cluster->only_ipam && streq(cluster->profile, DEFAULT_PROFILE))
		warn_of_dynamic_addresses(reader, nic, net, vport.settings.ips);
	if (!cluster->only_ipam)
		warn_of_custom_network(reader, nic, vport.settings.ips);
	unfiltered = cluster->rules && add_nic_rules(reader, &vport, nic, net);
	vport.settings.vlans = follow_vlans(arena, read_vlans(reader, net, unfiltered));
	*list_push(arena, &reader->object->vports) = vport;
}

/* Returns the NIC that a line of a guest's firewall file is for, such as "net1", or NULL. */
static const char *nic_of_line(char *line)
{
	static const char heading[] = "[ipset ipfilter-";
	const char *previous = "", *word;

	line += strspn(line, " \t");
	line[strcspn(line, "#]")] = '\0';
	if (strncasecmp(line, heading, strlen(heading)) == 0)
		return line + strlen(heading);
	if (*line == '|')
		return NULL;
	while ((word = strsep(&line, " \t\r"))) {
		if (*word && word_listed(PROXMOX_IFACE_OPTIONS, previous))
			return word;
		if (*word)
			previous = word;
	}
	return NULL;
}

/* A clone copies the firewall file, which also outlasts the removal of a NIC. `lines` has those of
 * the guest's NICs. */
static void warn_of_missing_nics(const struct guest_reader *reader, const char *const *lines)
{
	_cleanup_arena_ struct arena scratch = {};
	char *rest = arena_strdup(&scratch, string_or(reader->guest->rules, ""));
	bool is_named[PROXMOX_NICS] = {};

	while (rest) {
		const char *name = nic_of_line(strsep(&rest, "\n"));
		unsigned long nic;

		if (!name || !begins_with(name, "net") || !isdigit((unsigned char)name[3]))
			continue;
		nic = strtoul(name + 3, NULL, 10);
		if (nic < PROXMOX_NICS)
			is_named[nic] = true;
	}
	for (unsigned int nic = 0; nic < PROXMOX_NICS; nic++)
		if (is_named[nic] && !lines[nic])
			strings_add(reader->arena, &reader->object->warnings,
				    arena_printf(reader->arena,
						 "it has no net%u, so the rules or the ipfilter "
						 "that %s.fw has for that NIC have no effect",
						 nic, reader->guest->id));
}

struct follow_object *pve_guest_object(struct arena *arena, const struct pve_cluster *cluster,
				       const struct pve_guest *guest)
{
	struct guest_reader reader = {.arena = arena,
				      .scratch = pve_firewall_new(arena),
				      .cluster = cluster,
				      .guest = guest};
	const char *lines[PROXMOX_NICS];

	if (cluster->rules)
		reader.object = pve_object_new(arena);
	else
		reader.object = arena_new(arena, struct follow_object, 1);
	reader.object->guest = guest->id;
	if (streq(setting(&reader, "template"), "1"))
		return reader.object;
	for (unsigned int nic = 0; nic < PROXMOX_NICS; nic++) {
		lines[nic] = numbered_setting(&reader, "net", nic);
		if (lines[nic])
			reader.nr_nics++;
	}
	for (unsigned int nic = 0; nic < PROXMOX_NICS; nic++)
		if (lines[nic])
			add_nic(&reader, nic, lines[nic]);
	if (cluster->rules && reader.nr_nics > 0)
		warn_of_missing_nics(&reader, lines);
	return reader.object;
}
