// SPDX-License-Identifier: GPL-2.0
/* Implements `dfwctl import --verify`: sends test flows (probes) through both the original firewall
 * and the imported policy, and compares the results. The original is either the firewall inside one
 * VM, or one that forwards between VMs.
 *
 * The original rules are loaded into a sandbox, a private network namespace, and get real packets
 * through tun devices and raw sockets. The kernel handles a packet within the call that sends it,
 * so no waiting is needed.
 *
 * In a second sandbox, a dfwd enforces the policy on a bridge between two taps. A lookup in the
 * compiled policy names the deciding rule, and replaces dfwd if the user may not load BPF
 * programs. */
#include <bpf/bpf.h>
#include <errno.h>
#include <libgen.h>
#include <linux/capability.h>
#include <net/ethernet.h>
#include <netinet/in.h>
#include <sched.h>
#include <signal.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/socket.h>

#include <dfw/maps.h>

#include "common/base/addr.h"
#include "ops/trace/frame.h"
#include "import/document.h"
#include "libdfw/model/policy/zones.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "policy/analyse/lookup.h"
#include "policy/language/build.h"
#include "import/netns.h"
#include "common/base/util.h"

#define MAX_FLOWS  30000
#define MAX_OWN	   15	/* addresses of the VM in each family */
#define MAX_EDGES  8	/* ranges that are probed in each field of a rule */
#define FLOW_STEPS 4	/* the first packet, its answer, and a later packet each way */
#define HOST	   (-1) /* in place of a device: the VM's own stack */

struct probe {
	struct sample packet;
	bool out; /* from the VM */
};

struct verifier {
	struct firewall *firewall;
	const char *policy;
	struct compiled *compiled;
	number own[2][MAX_OWN];
	size_t nr_own[2];
	LIST_OF(struct probe) probes;
	/* the 5-tuples in use, so that no probes share a conntrack entry */
	struct hash_table tuples;
	/* tun descriptors: one per entry of `networks`, then the default route's */
	LIST_OF(int) devices;
	LIST_OF(const struct import_group *) networks;
	const char *own_device; /* the VM's interface; if set, `networks` lie behind the VM */
	bool translates;	/* the original has rules of nat */
	int senders[2];
	int receivers[2][UINT8_MAX + 1]; /* raw sockets by family and protocol; 0: not open yet */
};

/* ---- The packets ----------------------------------------------------------------------------- */

/* Whether a host can have this address, and a router forwards its packets. */
static bool is_routable(number address, bool v6)
{
	if (v6)
		return address >> 120 && address >> 120 < 0xfe;
	return address >> 24 && address >> 24 != 127 && address >> 24 < 224 &&
	       address >> 16 != 0xa9fe;
}

static bool is_own(const struct verifier *verifier, number address, bool v6)
{
	for (size_t i = 0; i < verifier->nr_own[v6]; i++)
		if (verifier->own[v6][i] == address)
			return true;
	return false;
}

/* Returns the index of the device that leads to an address. */
static size_t device_towards(const struct verifier *verifier, number address, bool v6)
{
	size_t i = 0;

	while (i < verifier->networks.nr &&
	       !ranges_have(&verifier->networks.items[i]->addresses[v6], address))
		i++;
	return i;
}

static bool lies_behind(const struct verifier *verifier, number address, bool v6)
{
	return verifier->own_device &&
	       device_towards(verifier, address, v6) < verifier->networks.nr;
}

static bool is_broadcast_probe(const struct sample *packet)
{
	return !packet->v6 && packet->values[MATCH_DESTINATION4] == UINT32_MAX;
}

/* Whether the packet opens a flow that rules decide. That excludes DHCP, IGMP, extension headers
 * and ICMP other than echo requests. */
static bool begins_flow(const struct sample *packet)
{
	const unsigned int protocol = (unsigned int)packet->values[MATCH_PROTOCOL];
	static const uint8_t special[] = {0, 2, 33, 43, 44, 51, 59, 60, 135, 136, 255};

	if (protocol_has_types((uint8_t)protocol))
		return protocol == icmp_protocol(packet->v6) &&
		       packet->values[MATCH_ICMP + packet->v6] ==
			       echo_request_type(packet->v6) * 256U;
	for (const number *port = &packet->values[MATCH_DESTINATION_PORT];
	     port <= &packet->values[MATCH_SOURCE_PORT]; port++)
		if (protocol == IPPROTO_UDP &&
		    (*port == 67 || *port == 68 || *port == 546 || *port == 547))
			return false;
	return !memchr(special, (int)protocol, sizeof(special)) &&
	       packet->values[MATCH_SOURCE_PORT] && packet->values[MATCH_DESTINATION_PORT];
}

static void add_probe(struct verifier *verifier, struct sample packet, bool out)
{
	const bool v6 = packet.v6,
		   ported = protocol_has_ports((uint8_t)packet.values[MATCH_PROTOCOL]);
	const number ends[2] = {packet.values[address_field(0, v6)],
				packet.values[address_field(1, v6)]};
	const bool broadcast =
		is_broadcast_probe(&packet) && packet.values[MATCH_PROTOCOL] == IPPROTO_UDP;
	const bool swap =
		ends[0] > ends[1] && !protocol_has_types((uint8_t)packet.values[MATCH_PROTOCOL]);
	number tuple[5] = {ends[swap], ends[!swap], packet.values[MATCH_PROTOCOL] << 1 | v6};
	struct arena *arena = &verifier->firewall->arena;

	if (ported) {
		tuple[3 + swap] = packet.values[MATCH_SOURCE_PORT];
		tuple[4 - swap] = packet.values[MATCH_DESTINATION_PORT];
	}
	/* Masquerading cannot tell apart two flows to the same address if their protocol has no
	 * ports. Shorten the tuple, so that the second such probe is skipped as a duplicate. */
	if (verifier->translates && !ported &&
	    !protocol_has_types((uint8_t)packet.values[MATCH_PROTOCOL])) {
		tuple[0] = tuple[1] = 0;
		if (verifier->firewall->vport)
			tuple[0] = ends[out];
	}
	if (verifier->probes.nr >= MAX_FLOWS || !begins_flow(&packet) || ends[0] == ends[1] ||
	    !is_routable(ends[0], v6) || hash_table_find(&verifier->tuples, tuple, sizeof(tuple)))
		return;
	if (verifier->firewall->vport) {
		if (is_own(verifier, ends[out], v6) || !is_routable(ends[out], v6) ||
		    lies_behind(verifier, ends[out], v6))
			return;
		if (!is_own(verifier, ends[!out], v6) && !(broadcast && !out))
			return;
	} else if (!is_routable(ends[1], v6)) {
		return;
	}
	hash_table_add(arena, &verifier->tuples, arena_copy(arena, tuple, sizeof(tuple)),
		       sizeof(tuple), verifier);
	*list_push(arena, &verifier->probes) = (struct probe){packet, out};
}

/* Returns a packet that satisfies the match. For a firewall inside a VM, its local address is one
 * of the VM's if possible. */
static struct sample probe_sample(struct verifier *verifier, const struct import_match *match,
				  bool v6, bool out)
{
	const enum match_field near = address_field(!out, v6);
	const struct ranges *set = match->fields[near];
	struct sample packet = match_sample(match, v6);
	size_t i = 0;

	if (!verifier->firewall->vport)
		return packet;
	while (i < verifier->nr_own[v6] && set && !ranges_have(set, verifier->own[v6][i]))
		i++;
	/* Avoid the middle of the range, which other probes may use as their remote address. */
	if (set && ranges_have(set, packet.values[near] + 1))
		packet.values[near]++;
	if (i < verifier->nr_own[v6])
		packet.values[near] = verifier->own[v6][i];
	return packet;
}

static void choose_own(struct verifier *verifier, const struct import_match *match, bool v6,
		       bool out)
{
	const number address =
		probe_sample(verifier, match, v6, out).values[address_field(!out, v6)];

	if (verifier->nr_own[v6] < MAX_OWN && is_routable(address, v6) &&
	    !is_own(verifier, address, v6) && !lies_behind(verifier, address, v6))
		verifier->own[v6][verifier->nr_own[v6]++] = address;
}

static void add_inner(struct verifier *verifier, const struct import_match *match, bool v6,
		      bool out)
{
	struct sample packet = probe_sample(verifier, match, v6, out);

	add_probe(verifier, packet, out);
	if (match->fields[MATCH_PROTOCOL] &&
	    !ranges_have(match->fields[MATCH_PROTOCOL], IPPROTO_UDP))
		return;
	packet.values[MATCH_PROTOCOL] = IPPROTO_UDP;
	add_probe(verifier, packet, out);
	packet.values[MATCH_DESTINATION4] = UINT32_MAX;
	add_probe(verifier, packet, out);
}

/* Adds packets with each field at the ends of its ranges, and just beyond them. */
static void add_edges(struct verifier *verifier, const struct import_match *match, bool v6,
		      bool out)
{
	const struct sample inner = probe_sample(verifier, match, v6, out);

	add_inner(verifier, match, v6, out);
	for (enum match_field field = 0; field < MATCH_ICMP; field++) {
		const struct ranges *set = match->fields[field];

		for (size_t i = 0; set && i < set->nr; i += 1 + set->nr / MAX_EDGES) {
			const struct number_range range = set->items[i];
			const number edges[] = {range.low - 1, range.low, range.high,
						range.high + 1};

			for (size_t j = 0; j < ARRAY_SIZE(edges); j++) {
				struct sample packet = inner;

				packet.values[field] = edges[j] & field_highest(field);
				add_probe(verifier, packet, out);
			}
		}
	}
}

typedef void probe_maker(struct verifier *verifier, const struct import_match *match, bool v6,
			 bool out);

static void each_family(struct verifier *verifier, const struct import_match *match, bool out,
			probe_maker *make)
{
	for (size_t v6 = 0; v6 < 2; v6++)
		if (match->families & family_bit(v6))
			make(verifier, match, v6, out);
}

static void each_direction(struct verifier *verifier, const struct import_match *match,
			   probe_maker *make)
{
	const bool inside_vm = verifier->firewall->vport;

	if (!inside_vm || !(match->barred & HOOK_INPUT))
		each_family(verifier, match, false, make);
	if (inside_vm && !(match->barred & HOOK_OUTPUT))
		each_family(verifier, match, true, make);
}

/* Chooses the test packets: at the boundaries of each rule, in both directions, and in the overlap
 * of each pair of rules, where their order matters. */
static void choose_probes(struct verifier *verifier)
{
	struct firewall *firewall = verifier->firewall;
	struct import_matches *all = &firewall->samples;
	struct import_match match = MATCH_ALL;
	uint64_t pairs;

	for (size_t i = 0; i < firewall->interfaces.nr; i++)
		if (firewall->interfaces.items[i].own)
			verifier->own_device = firewall->interfaces.items[i].name;
		else
			*list_push(&firewall->arena, &verifier->networks) =
				firewall->interfaces.items[i].addresses;
	for (size_t i = 0; i < firewall->chains.nr; i++)
		verifier->translates |= firewall->chains.items[i]->translates &&
					firewall->chains.items[i]->rules.nr;
	verifier->own[0][0] = 0x2d4f2d13;
	verifier->own[1][0] = (number)0x2a0f1234 << 96 | 0x13;
	verifier->nr_own[0] = verifier->nr_own[1] = firewall->vport != NULL;
	for (size_t i = 0; i < all->nr && firewall->vport; i++)
		each_direction(verifier, &all->items[i], choose_own);
	*list_push(&firewall->arena, all) = match;
	for (size_t i = 0; i < firewall->chains.nr; i++)
		for (size_t j = 0; j < firewall->chains.items[i]->rules.nr; j++) {
			const struct import_matches *own =
				&firewall->chains.items[i]->rules.items[j]->matches;

			for (size_t k = 0; k < own->nr; k++) {
				match = own->items[k];
				match.barred = 0;
				*list_push(&firewall->arena, all) = match;
				if (match_back(firewall, &match, false))
					*list_push(&firewall->arena, all) = match;
			}
		}
	/* The multipliers are primes, so the entries are visited in a scattered order, and
	 * MAX_FLOWS does not cut off only the last rules. */
	for (uint64_t i = 0; i < all->nr && verifier->probes.nr < MAX_FLOWS * 2 / 3; i++)
		each_direction(verifier, &all->items[i * 15485863 % all->nr], add_edges);
	pairs = (uint64_t)all->nr * all->nr;
	for (uint64_t i = 0; i < pairs && i < 10 * MAX_FLOWS && verifier->probes.nr < MAX_FLOWS;
	     i++) {
		const uint64_t pair = i * 2147483647 % pairs;

		if (match_both(firewall, &all->items[pair / all->nr], &all->items[pair % all->nr],
			       &match))
			each_direction(verifier, &match, add_inner);
	}
}

/* ---- The original ---------------------------------------------------------------------------- */

struct route_writer {
	FILE *out;
	const char *device;
	bool v6;
};

static void write_route(void *data, number first, unsigned int bits)
{
	const struct route_writer *writer = data;
	const struct dfw_addr address = address_of_number(first, writer->v6);
	char text[ADDR_TEXT_LEN];

	fprintf(writer->out, "route replace %s/%u dev %s metric 9\n", addr_format(&address, text),
		bits, writer->device);
}

static int add_sandbox_device(struct verifier *verifier, FILE *out, const char *name)
{
	const int fd = import_netns_device(name, false);

	*list_push(&verifier->firewall->arena, &verifier->devices) = fd;
	if (fd < 0)
		return import_netns_fail("the tun device %s cannot be made: %s", name,
					 fd == -EACCES ? "this user may not open /dev/net/tun"
						       : strerror(-fd));
	fprintf(out, "link set dev %s up\n", name);
	/* Give the device addresses, which a masquerading rule needs as the new source. */
	if (!verifier->firewall->vport)
		fprintf(out,
			"addr add 169.254.77.%zu/32 dev %s\naddr add 64::%zx/128 dev %s nodad\n",
			verifier->devices.nr % 256, name, verifier->devices.nr, name);
	return 0;
}

/* Writes the commands of `ip` for the devices, their routes and the VM's addresses. */
static int write_network(struct verifier *verifier, FILE *out)
{
	const struct firewall *firewall = verifier->firewall;
	const char *rest = string_or(verifier->own_device, "dfw-rest");
	char text[ADDR_TEXT_LEN];

	for (size_t i = 0; i < verifier->networks.nr; i++) {
		const struct import_group *network = verifier->networks.items[i];

		if (add_sandbox_device(verifier, out, network->name) < 0)
			return -EIO;
		for (size_t v6 = 0; v6 < 2; v6++)
			ranges_prefixes(&network->addresses[v6], v6 ? 128 : 32, write_route,
					&(struct route_writer){out, network->name, v6});
	}
	if (add_sandbox_device(verifier, out, rest) < 0)
		return -EIO;
	fprintf(out,
		"link set lo up\nroute add 0.0.0.0/0 dev %s metric 99\nroute add ::/0 dev %s "
		"metric 99\n",
		rest, rest);
	for (size_t v6 = 0; v6 < 2; v6++)
		for (size_t i = 0; i < verifier->nr_own[v6]; i++) {
			const struct dfw_addr address = address_of_number(verifier->own[v6][i], v6);

			fprintf(out, "addr add %s dev %s%s\n", addr_format(&address, text), rest,
				v6 ? " nodad" : "");
		}
	for (size_t i = 0; i < firewall->devices.nr; i++)
		import_netns_device(firewall->devices.items[i], false);
	return 0;
}

static int load_original(struct verifier *verifier)
{
	/* Drop the kernel's own replies, such as resets, which would disturb the test. They get a
	 * TTL of 99, while probes have 64. */
	static const struct load_step quiet = {
		"nft -f /dev/stdin", NULL,
		"table inet dfw-verify { chain quiet { type filter hook output priority -2000;\n"
		"ip ttl != 64 drop; ip6 hoplimit != 64 drop; }; }\n"};
	static const struct load_step settings = {
		"cd /proc/sys/net && echo 99 | tee ipv4/ip_default_ttl "
		">ipv6/conf/default/hop_limit && "
		"echo 0 | tee ipv4/conf/all/rp_filter >ipv4/conf/default/rp_filter && "
		"echo 1 | tee ipv4/ip_forward >ipv6/conf/all/forwarding",
		NULL, NULL};
	const struct firewall *firewall = verifier->firewall;
	_cleanup_free_ char *network = NULL;
	size_t bytes;
	FILE *out = must_have(open_memstream(&network, &bytes));
	int r = import_netns_run_step(&settings, STDERR_FILENO);

	if (r == 0)
		r = write_network(verifier, out);
	if (fclose(out) != 0)
		out_of_memory();
	if (r == 0)
		r = import_netns_run_step(&(struct load_step){"ip -batch -", NULL, network},
					  STDERR_FILENO);
	for (size_t i = 0; i < firewall->loads.nr && r == 0; i++)
		if (import_netns_run_step(&firewall->loads.items[i], STDERR_FILENO) < 0)
			return import_netns_fail("(the original rules do not load)");
	for (size_t v6 = 0; v6 < 2 && r == 0; v6++) {
		verifier->senders[v6] =
			socket(v6 ? AF_INET6 : AF_INET, SOCK_RAW | SOCK_CLOEXEC, IPPROTO_RAW);
		if (verifier->senders[v6] < 0)
			return import_netns_fail("cannot open a raw socket: %s", strerror(errno));
	}
	if (r == 0)
		r = import_netns_run_step(&quiet, STDERR_FILENO);
	/* Discard the packets that the kernel itself has sent during the setup. */
	for (size_t i = 0; i < verifier->devices.nr && r == 0; i++)
		while (read(verifier->devices.items[i], &bytes, sizeof(bytes)) > 0)
			continue;
	return r;
}

/* Updates *spec from a packet that has arrived, since NAT may have changed it. */
static void take_arrived(struct frame_spec *spec, const uint8_t *data, bool v6, bool whole)
{
	const uint8_t *ports = data;

	if (whole && v6) {
		memcpy(spec->source.bytes, data + 8, 16);
		memcpy(spec->destination.bytes, data + 24, 16);
		ports += 40;
	} else if (whole) {
		memcpy(spec->source.bytes + 12, data + 12, 4);
		memcpy(spec->destination.bytes + 12, data + 16, 4);
		ports += 20;
	}
	spec->service.source_port = (uint16_t)(ports[0] << 8 | ports[1]);
	spec->service.destination_port = (uint16_t)(ports[2] << 8 | ports[3]);
}

/* Sends a packet from the device *end, or from the VM's stack. Returns whether it arrives, and then
 * sets *end to the receiving device or HOST. */
static bool passes_original(struct verifier *verifier, struct frame_spec *spec, int *end)
{
	const size_t host = verifier->devices.nr, rest = host - 1;
	const bool v6 = !addr_is_v4(&spec->source),
		   inbound = verifier->firewall->vport && *end != HOST &&
			     (!verifier->own_device || *end == verifier->devices.items[rest]);
	int *receiver = &verifier->receivers[v6][spec->service.protocol];
	struct sockaddr_in6 to6 = {.sin6_family = AF_INET6};
	struct sockaddr_in to4 = {.sin_family = AF_INET};
	uint8_t frame[FRAME_MAX], data[128] = {};
	const size_t bytes = frame_write(spec, frame) - ETH_HLEN;
	bool arrived = false;
	ssize_t sent;

	if (inbound && !*receiver)
		*receiver = socket(v6 ? AF_INET6 : AF_INET, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC,
				   spec->service.protocol);
	memcpy(&to6.sin6_addr, spec->destination.bytes, sizeof(to6.sin6_addr));
	memcpy(&to4.sin_addr, spec->destination.bytes + 12, sizeof(to4.sin_addr));
	if (*end != HOST)
		sent = write(*end, frame + ETH_HLEN, bytes);
	else if (v6)
		sent = sendto(verifier->senders[v6], frame + ETH_HLEN, bytes, 0, (void *)&to6,
			      sizeof(to6));
	else
		sent = sendto(verifier->senders[v6], frame + ETH_HLEN, bytes, 0, (void *)&to4,
			      sizeof(to4));
	if (sent < 0)
		return false;
	for (size_t i = 0; i <= host; i++) {
		const int fd = i < host ? verifier->devices.items[i] : *receiver;

		while (fd > 0 && read(fd, data, sizeof(data)) > 0) {
			if (inbound != (i == host || (verifier->own_device && i < rest)))
				continue;
			take_arrived(spec, data, v6, i < host || !v6);
			*end = i < host ? fd : HOST;
			arrived = true;
		}
	}
	return arrived;
}

static void turn_around(struct frame_spec *spec, int step)
{
	const struct frame_spec before = *spec;

	spec->source = before.destination;
	spec->destination = before.source;
	spec->service.source_port = before.service.destination_port;
	spec->service.destination_port = before.service.source_port;
	spec->service.icmp_type ^= addr_is_v4(&spec->source) ? 8 : 1;
	spec->tcp_flags = step == 0 ? 0x12 : 0x10;
	spec->tcp_step++;
}

static struct frame_spec first_packet(const struct sample *packet)
{
	const bool v6 = packet->v6;

	return (struct frame_spec){
		.source = address_of_number(packet->values[address_field(false, v6)], v6),
		.destination = address_of_number(packet->values[address_field(true, v6)], v6),
		.service = {.protocol = (uint8_t)packet->values[MATCH_PROTOCOL],
			    .source_port = (uint16_t)packet->values[MATCH_SOURCE_PORT],
			    .destination_port = (uint16_t)packet->values[MATCH_DESTINATION_PORT],
			    .icmp_type = echo_request_type(v6)},
		.tcp_flags = 0x02,
	};
}

static int steps_of_flow(const struct sample *packet)
{
	if (is_broadcast_probe(packet) || packet->values[MATCH_PROTOCOL] == IPPROTO_SCTP)
		return 1;
	return FLOW_STEPS;
}

/* ---- The policy ------------------------------------------------------------------------------ */

static const struct dfw_rule_info *deciding_rule(const struct verifier *verifier,
						 const struct frame_spec *spec, bool out, bool own)
{
	const struct compiled *compiled = verifier->compiled;
	const struct compiled_ruleset *ruleset =
		&compiled->rulesets[compiled->vports[0].ruleset[out ? DFW_OUT : DFW_IN]];
	struct policy_packet packet = spec->service;

	if (out) {
		packet.local = spec->source;
		packet.remote = spec->destination;
	} else {
		packet.local = spec->destination;
		packet.remote = spec->source;
	}
	packet.local_is_own = own;
	packet.fields = dfw_fields_word(0);
	return &ruleset->rules[compiled_lookup(compiled, ruleset, &packet)];
}

/* Returns how many packets of the flow pass, and the rule that decides the last one. Between VMs, a
 * packet passes the vports of both. */
static int steps_of_policy(const struct verifier *verifier, const struct probe *probe, int steps,
			   const struct dfw_rule_info **rule)
{
	struct frame_spec spec = first_packet(&probe->packet);

	for (int step = 0; step < steps; turn_around(&spec, step++)) {
		const bool out = probe->out != (step % 2);

		*rule = deciding_rule(verifier, &spec, out, !is_broadcast_probe(&probe->packet));
		if (!verifier->firewall->vport && (*rule)->action == DFW_ACTION_ALLOW)
			*rule = deciding_rule(verifier, &spec, !out, true);
		if ((*rule)->action != DFW_ACTION_ALLOW)
			return step;
		if (!((*rule)->flags & DFW_RULE_STATELESS))
			break;
	}
	return steps;
}

/* The sandbox ends soon, so nothing here is freed. */
static int compile_verified(struct verifier *verifier)
{
	struct arena *arena = &verifier->firewall->arena;
	struct dfw_addr *addresses = arena_new(arena, struct dfw_addr, 2 * MAX_OWN);
	struct policy_vport *vport = arena_alloc(arena, sizeof(*vport));
	struct policy_errors errors = {};
	struct policy *policy;
	int r;

	*vport = (struct policy_vport){.name = string_or(verifier->firewall->vport, "vm"),
				       .addresses = addresses,
				       .here = true};
	for (size_t v6 = 0; v6 < 2; v6++)
		for (size_t i = 0; i < verifier->nr_own[v6]; i++)
			addresses[vport->nr_addresses++] =
				address_of_number(verifier->own[v6][i], v6);
	r = document_parse((const char *[2]){verifier->policy}, &policy, &errors);
	if (r == 0) {
		policy_set_time(policy, &host_zones, 0, time(NULL));
		r = policy_compile(policy, vport, 1, &verifier->compiled, &errors);
	}
	policy_errors_print(&errors, stderr);
	return r;
}

/* Starts a dfwd with the policy. The tap end0 is the VM's; between VMs, both taps have a vport. */
static int start_datapath(struct verifier *verifier)
{
	static const char script[] =
		"exec 3<&0 4>&2 >/run/log 2>&1; programs=$1; trap '[ $? = 0 ] || tail /run/log "
		">&4' EXIT\n"
		"ctl() { env -i \"$programs/dfwctl\" -i import-verify \"$@\"; }\n"
		"ip link add wire up type bridge && ip link set end0 up master wire && "
		"ip link set end1 up master wire || exit\n"
		/* this makes the bridge ports forward at once */
		"ip link show end0 && ip link show end1 || exit\n"
		"printf '[daemon]\\nhistory-days = 0\\nlog-limit = 0\\n' >/run/conf\n"
		"env -i PATH=\"$PATH\" \"$programs/dfwd\" -i import-verify -c /run/conf "
		"--state-dir /run/state &\n"
		"for second in $(seq 600); do ctl status --wait 1 >/dev/null 2>&1 && break; kill "
		"-0 $! || exit; done\n"
		"add() { ctl vport add \"$@\" --profile import-verify --adopt 0; }\n"
		"ctl policy apply --force - <&3 && add \"$VPORT\" --dev end0 --mac "
		"02:00:00:00:00:00";
	/* The burst of probes must not trigger the SYN flood protection. Between VMs, both vports
	 * send from any address. */
	static const char profile[] =
		"profile import-verify {\n syn-challenge off\n learn-addresses off\n}";
	struct firewall *firewall = verifier->firewall;
	char *name = arena_strdup(&firewall->arena, string_or(firewall->vport, "vm")),
	     own[PATH_MAX] = "";
	const char *more = "";
	char text[ADDR_TEXT_LEN];

	if (!firewall->vport)
		more = " && add other --dev end1 --mac 02:00:00:00:00:01";
	while (strpbrk(name, "*?"))
		*strpbrk(name, "*?") = 'x';
	for (size_t v6 = 0; v6 < 2; v6++)
		for (size_t i = 0; i < verifier->nr_own[v6]; i++) {
			const struct dfw_addr address = address_of_number(verifier->own[v6][i], v6);

			more = import_text(firewall, "%s --ip %s", more,
					   addr_format(&address, text));
		}
	/* Give dfwd a private /run and bpffs. It is killed when this process, PID 1 of its
	 * namespace, exits. */
	if (prctl(PR_SET_PDEATHSIG, SIGKILL) < 0 || setenv("VPORT", name, 1) < 0 ||
	    readlink("/proc/self/exe", own, sizeof(own) - 1) < 0 || unshare(CLONE_NEWNS) < 0 ||
	    mount("none", "/", "none", MS_REC | MS_PRIVATE, NULL) < 0 ||
	    mount("proc", "/proc", "proc", 0, NULL) < 0 ||
	    mount("run", "/run", "tmpfs", 0, NULL) < 0 ||
	    mount("bpf", DFW_BPFFS, "bpf", 0, NULL) < 0)
		return import_netns_fail("no folders for dfwd: %s", strerror(errno));
	return import_netns_run_step(
		&(struct load_step){import_text(firewall, "%s%s", script, more), dirname(own),
				    import_text(firewall, "%s\n%s\n", verifier->policy, profile)},
		STDERR_FILENO);
}

/* Returns whether the packet gets from tap `from` to the other one. */
static bool passes_datapath(const int taps[2], bool from, const struct frame_spec *spec,
			    bool broadcast)
{
	const uint8_t macs[2 * ETH_ALEN] = {2, 0, 0, 0, 0, !from, 2, 0, 0, 0, 0, from};
	uint8_t frame[FRAME_MAX], data[FRAME_MAX];
	const size_t bytes = frame_write(spec, frame);
	bool arrived = false;

	memcpy(frame, macs, sizeof(macs));
	if (broadcast)
		memset(frame, UINT8_MAX, ETH_ALEN);
	if (write(taps[from], frame, bytes) < 0)
		return false;
	while (read(taps[!from], data, sizeof(data)) > 0)
		arrived |= memcmp(data, frame, bytes) == 0;
	/* Discard the reset or ICMP error of a reject rule. */
	while (read(taps[from], data, sizeof(data)) > 0)
		continue;
	return arrived;
}

/* Writes an array that says how many packets of each probe pass dfwd's programs. */
static int try_datapath(struct firewall *firewall, FILE *out, void *data)
{
	const int taps[2] = {import_netns_device("end0", true), import_netns_device("end1", true)};
	struct verifier *verifier = data;
	json_t *passed = json_array();

	if (taps[0] < 0 || taps[1] < 0 || start_datapath(verifier) < 0)
		return import_netns_fail(
			"(dfwd, from the folder of dfwctl, cannot enforce the policy)");
	list_for_each (probe, &verifier->probes) {
		const bool first = firewall->vport && !probe->out;
		struct frame_spec spec = first_packet(&probe->packet);
		int step = 0;

		while (step < steps_of_flow(&probe->packet) &&
		       passes_datapath(taps, first != step % 2, &spec,
				       is_broadcast_probe(&probe->packet)))
			turn_around(&spec, step++);
		json_array_append_new(passed, json_integer(step));
	}
	return json_dumpf(passed, out, 0);
}

/* Tests for real root privileges by listing BPF programs, which needs CAP_SYS_ADMIN in the initial
 * user namespace. */
static bool may_run_dfwd(void)
{
	uint32_t id;

	return bpf_prog_get_next_id(0, &id) != -EPERM && prctl(PR_CAPBSET_READ, CAP_BPF) == 1;
}

/* ---- Both ------------------------------------------------------------------------------------ */

static const char *probe_text(struct verifier *verifier, const struct probe *probe)
{
	const struct frame_spec spec = first_packet(&probe->packet);
	const struct policy_packet *service = &spec.service;
	const char *protocol = word_name(protocol_words, service->protocol);
	struct firewall *firewall = verifier->firewall;
	char from[ADDR_TEXT_LEN], to[ADDR_TEXT_LEN];

	if (protocol_has_ports(service->protocol))
		protocol = import_text(firewall, "%s %u from-port %u", protocol,
				       service->destination_port, service->source_port);
	else if (protocol_has_types(service->protocol))
		protocol = import_text(firewall, "%s echo", protocol);
	else
		protocol = import_text(firewall, "protocol %u", service->protocol);
	addr_format(&spec.source, from);
	addr_format(&spec.destination, to);
	if (!firewall->vport)
		return import_text(firewall, "from %s to %s %s", from, to, protocol);
	return import_text(firewall, "%s from %s to %s %s", probe->out ? "out" : "in", from, to,
			   protocol);
}

/* Whether a reply comes from the address and port that the request was sent to. After DNAT, an
 * untracked reply does not, since it is not translated back. */
static bool comes_back(const struct sample *packet, const struct frame_spec *answer)
{
	const struct frame_spec first = first_packet(packet);

	return memcmp(&answer->source, &first.destination, sizeof(first.destination)) == 0 &&
	       (!protocol_has_ports(first.service.protocol) ||
		answer->service.source_port == first.service.destination_port);
}

/* Returns whether the flow works in the original. Adds it to `differences` if the policy passes
 * more of its packets, or breaks it. `sent` is the result of try_datapath(), or NULL. */
static bool compare_probe(struct verifier *verifier, const struct probe *probe, const json_t *sent,
			  struct verdict_mismatch_list *differences)
{
	const struct sample *packet = &probe->packet;
	const int steps = steps_of_flow(packet);
	const number source = packet->values[address_field(false, packet->v6)];
	int end = HOST;
	struct frame_spec spec = first_packet(packet);
	const struct dfw_rule_info *rule = NULL;
	const int compiled = steps_of_policy(verifier, probe, steps, &rule);
	const int policy = sent ? (int)json_integer_value(sent) : compiled;
	int original = 0;

	if (!probe->out)
		end = verifier->devices.items[device_towards(verifier, source, packet->v6)];
	while (original < steps && passes_original(verifier, &spec, &end) &&
	       (original % 2 == 0 || probe->out || comes_back(packet, &spec)))
		turn_around(&spec, original++);
	/* Skip a probe whose source port NAT has changed. That happens if two probes are redirected
	 * to the same port. */
	if (original == 1 && steps > 1 && protocol_has_ports(spec.service.protocol) &&
	    spec.service.destination_port != packet->values[MATCH_SOURCE_PORT])
		return false;
	/* Skip rules with limits, which the burst of probes may exceed. */
	if (rule && !rule->new_flows && !rule->max_flows &&
	    (policy > original || (original == steps && policy < steps)))
		*list_push(&verifier->firewall->arena, differences) = (struct verdict_mismatch){
			.passes = policy > original ? WIDER_IS_POLICY : WIDER_IS_ORIGINAL,
			.flow = probe_text(verifier, probe),
			.rule = rule->name,
		};
	return original == steps;
}

static int verify_in_sandbox(struct firewall *firewall, FILE *out, void *data)
{
	struct verifier verifier = {.firewall = firewall, .policy = data};
	struct verification result = {};
	json_t *sent = NULL;
	int r;

	choose_probes(&verifier);
	r = compile_verified(&verifier);
	if (r == 0)
		r = load_original(&verifier);
	if (r != 0)
		return r;
	result.datapath = may_run_dfwd();
	if (result.datapath) {
		/* Run dfwd in a new PID namespace, so that it is killed with its sandbox. This must
		 * be the last step that forks, since fork() fails once that namespace's first
		 * process has exited. */
		if (unshare(CLONE_NEWPID) < 0)
			return import_netns_fail("cannot create a PID namespace: %s",
						 strerror(errno));
		sent = import_netns_json(firewall, try_datapath, &verifier, NULL);
		if (!sent)
			return -EIO;
	}
	result.flows = (uint32_t)verifier.probes.nr;
	for (size_t i = 0; i < verifier.probes.nr; i++)
		if (compare_probe(&verifier, &verifier.probes.items[i], json_array_get(sent, i),
				  &result.differences))
			result.passed++;
	return json_dumpf(record_encode(verification, &result), out, 0);
}

struct verification *verify_import(struct firewall *firewall, const char *policy)
{
	const char *errors = "cannot create a sandbox";
	_cleanup_json_ json_t *json =
		import_netns_json(firewall, verify_in_sandbox, (void *)policy, &errors);
	struct verification *result = arena_new(&firewall->arena, struct verification, 1);
	size_t wider = 0, narrower = 0;

	if (!json || record_decode(verification, json, &firewall->arena, result) < 0) {
		fail(-EIO, "--verify: %s", errors);
		return NULL;
	}
	list_for_each (difference, &result->differences)
		if (difference->passes == WIDER_IS_POLICY)
			wider++;
		else
			narrower++;
	if (firewall->names_bridge_ports)
		diagnose(firewall, RANK_APPROXIMATE, "--verify",
			 "proves nothing about rules with -m physdev: its packets cross no bridge "
			 "of the original");
	if (!result->datapath)
		diagnose(firewall, RANK_NOTE, "--verify",
			 "the policy got no packets, since dfwd needs root: its compiled tables "
			 "answered");
	if (wider)
		diagnose(firewall, RANK_WIDER, "--verify", "%zu flows pass the policy alone",
			 wider);
	if (narrower)
		diagnose(firewall, RANK_NARROWER, "--verify", "%zu flows pass the original alone",
			 narrower);
	return result;
}
