// SPDX-License-Identifier: GPL-2.0
/*
 * Holds the dry run, the stage report, trace, diff and lint against the real apply. A seed gives
 * three vports on three hosts, and a chain of policies. The datapath's counters tell the truth.
 * Usage: world_judge [FIRST_SEED [SEEDS]]
 */
#include <fnmatch.h>
#include <stdarg.h>
#include <time.h>

#include "common/base/addr.h"
#include "libdfw/pins/view.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_dns.h"
#include "selftests/support/classifier/random.h"

#define ROUNDS	  2
#define PROBES	  240 /* first packets in a round */
#define TALKS	  120 /* conversations in a round */
#define MAX_RULES 14
#define NEXT_FILE "/etc/dfw/next.dfw"

#define PICK(array) ((array)[below(ARRAY_SIZE(array))])

#define SHARED	"10.77.0.100"
#define LEARNED "10.77.0.33"
#define BLOCKED "10.77.0.21"
#define GUEST	"10.77.0.20"

static unsigned int faults;
static struct {
	unsigned int ended, stayed, finished, expected, changed, named, limited, rows, linted,
		queries, monitored, tagged;
} seen;

__attribute__((format(printf, 1, 2))) static void fault(const char *format, ...)
{
	va_list list;

	if (faults++ >= 8)
		return;
	va_start(list, format);
	printf("# ");
	vprintf(format, list);
	printf("\n");
	va_end(list);
}

/* Runs dfwctl on the current host, and returns its JSON. */
static json_t *answer_of(const char *command)
{
	if (!does(command))
		fault("the command has failed");
	return json_within(printed);
}

/* ---- Vports ---------------------------------------------------------------------------------- */

/* VM n runs on host n - 1. */
static struct {
	bool web;
	bool apart;	    /* it has an address space of its own */
	const char *own[5]; /* addresses and prefixes */
} vms[TAPS + 1];

/* A change of the host is slow in the simulated kernel, so lists of packets go VM by VM. */
static void at_vm(int vm)
{
	if (host != &hosts[vm - 1])
		on(vm - 1);
}

static bool within(const char *prefix, const char *address)
{
	struct dfw_addr base, parsed;
	uint32_t bits;

	return prefix_parse(prefix, &base, &bits) == 0 && addr_parse(address, &parsed) == 0 &&
	       addr_is_v4(&base) == addr_is_v4(&parsed) && prefix_has(&base, bits, &parsed);
}

static bool owns(int vm, const char *address)
{
	for (size_t i = 0; i < ARRAY_SIZE(vms[vm].own); i++)
		if (vms[vm].own[i] && within(vms[vm].own[i], address))
			return true;
	return false;
}

static bool file_has(const char *file, const char *text)
{
	read_printed(file);
	return strstr(printed, text);
}

static bool has_heard(const char *text)
{
	return streq(host_sql("/var/lib/dfw/t/state.db",
			      "SELECT 1 FROM vports WHERE remote AND instr(entry, '%s')", text),
		     "1");
}

/* Waits until the other hosts have heard this text about the VM. */
static bool all_hear(int vm, const char *text)
{
	for (int other = 1; other < HOSTS; other++) {
		on((vm - 1 + other) % HOSTS);
		PATIENTLY ()
			if (has_heard(text))
				break;
		if (!has_heard(text))
			return false;
	}
	return true;
}

static bool learns(int vm)
{
	const struct side side = host_side(vm), all = {{255, 255, 255, 255, 255, 255}, {}, {}};
	const uint8_t address[4] = {10, 77, 0, 33}, nobody[6] = {};
	struct frame f = frame_ethernet(&side, &all, 0x0806);
	struct side client = side;
	struct frame lease;

	frame_arp(&f, 1, side.mac, address, nobody, address);
	/* A rule may name the address, so that it takes a lease. */
	memcpy(client.ip4, address, sizeof(address));
	lease = dhcp_frame(host_side(0), client, 5);
	at_vm(vm);
	CHECK(device_passes(host->taps[vm], true, &lease));
	PATIENTLY ()
		if (device_passes(host->taps[vm], false, &f))
			break;
	poll(NULL, 0, 1500); /* the address may be pending for a second */
	vms[vm].own[4] = LEARNED;
	return all_hear(vm, LEARNED);
}

/* VM 1 may be monitored. VM 2 is a trunk, and may route a prefix. VM 3 learns, and may be in
 * another address space. Any may have the shared address. */
static bool add_vports(uint64_t seed)
{
	static const char *const addresses[][2] = {
		{}, {"10.77.0.1", "fd77::1"}, {"10.77.0.2", "fd77::2"}, {"10.77.0.3", "fd77::3"}};
	static const char *const profiles[] = {NULL, "watched", "router", "learner"};
	static const char *const networks[][TAPS + 1] = {
		{NULL, "", "", ""},
		{NULL, "--network default/front", "", "--network acme/back"},
		{NULL, "--network acme/front", "--network acme/back", "--network acme/back"},
		{NULL, "--network acme/front", "--network acme/back", "--network other"},
	};
	const uint32_t layout = below(ARRAY_SIZE(networks));
	const bool routes = !one_in(4), overlaps = routes && one_in(4);
	bool done = true;

	for (int vm = 1; vm <= TAPS; vm++) {
		const bool shares = one_in(2);
		_cleanup_free_ char *mark = host_text("seed%llu-%d", (unsigned long long)seed, vm);
		_cleanup_free_ char *options = NULL;

		vms[vm].web = one_in(2);
		vms[vm].apart = vm == 3 && layout % 2;
		vms[vm].own[0] = addresses[vm][0];
		vms[vm].own[1] = addresses[vm][1];
		vms[vm].own[2] = shares ? SHARED : NULL;
		/* A prefix that overlaps another vport's belongs to neither. */
		vms[vm].own[3] = vm == 2 && routes && !overlaps ? "10.88.0.0/24" : NULL;
		vms[vm].own[4] = NULL;
		options = host_text("--tag app=%s,mark=%s --profile %s %s %s %s %s",
				    vms[vm].web ? "web" : "db", mark, profiles[vm],
				    networks[layout][vm], vm == 2 ? "--vlan 10,20" : "",
				    shares ? "--shared-ip " SHARED : "",
				    vm == 2 && routes	  ? "--ip 10.88.0.0/24"
				    : vm == 1 && overlaps ? "--ip 10.88.0.0/25"
							  : "");
		printf("# vm%d %s\n", vm, options);
		at_vm(vm);
		done = done && adds_vport(vm, options) && all_hear(vm, mark);
	}
	return done && learns(3);
}

static bool remove_vports(void)
{
	bool done = true;

	for (int vm = 1; vm <= TAPS; vm++) {
		_cleanup_free_ char *command = host_text("vport del vm%d", vm);

		at_vm(vm);
		done = does(command) && done;
	}
	return done;
}

/* ---- Policies -------------------------------------------------------------------------------- */

struct plan {
	struct {
		unsigned int name;
		char text[200];
	} rules[MAX_RULES];
	size_t nr;
	size_t second_tier;
	const char *defaults[DFW_DIRECTIONS];
	const char *confined; /* the second tier's clause */
	bool unguarded;	      /* the profile of VM 2 */
	bool monitors;	      /* that of VM 1 */
	bool guards_dns;      /* that of all */
};

static const char *const weekdays[] = {"sun", "mon", "tue", "wed", "thu", "fri", "sat"};

static const char *weekday(int from_today)
{
	return weekdays[(time(NULL) / 86400 + 4 + 7 + from_today) % 7];
}

static void make_rule(struct plan *plan, size_t index)
{
	static const char *const ends[] = {"any",
					   "any",
					   "any",
					   "any",
					   "web",
					   "any",
					   "any",
					   "any",
					   "any",
					   "web",
					   "web",
					   "db",
					   "any-vport",
					   "guests",
					   "vport vm2",
					   "10.77.0.0/24",
					   SHARED,
					   LEARNED,
					   "10.88.0.0/25",
					   "10.88.0.0/16",
					   "198.51.100.0/24",
					   "198.51.100.80",
					   "fd77::/64",
					   "not web",
					   "not 198.51.100.0/24",
					   "web, 10.88.0.128/25",
					   "10.0.0.0/8, not db",
					   "any",
					   "any",
					   "any",
					   "any",
					   "any",
					   "any",
					   "any",
					   "any",
					   "10.77.0.2-10.77.0.33",
					   "198.51.100.81-203.0.113.9",
					   "not 10.77.0.100-10.88.0.77",
					   "fd77::2-fd77::ff",
					   "inner",
					   "outside",
					   "not outside",
					   "most",
					   "tag app=d*",
					   "tag app=*e*",
					   "network acme",
					   "network acme/back",
					   "network default"};
	static const char *const names[] = {
		"fqdn a.example.org",	   "fqdn \"*.example.org\"", "repo",
		"fqdn \"b*.example.org\"", "fqdn \"a.ex*.org\"",     "fqdn \"*b.e*e.org\""};
	static const char *const services[] = {"any",  "any",	 "tcp",	 "tcp 80", "tcp 80-7000",
					       "ping", "udp 69", "tftp", "tftp",   "udp, tcp 7000"};
	static const char *const actions[] = {"allow", "allow", "allow",  "allow",
					      "drop",  "drop",	"reject", "pass"};
	static const char *const ways[] = {"", "in", "out"};
	static const char *const clauses[] = {"",
					      "",
					      "mirror ids0",
					      "inspect ips first 1K fail open",
					      "stateless",
					      "on-change keep",
					      "on-change kill",
					      "limit 3/hour",
					      "max-flows 2"};
	static const char *const fields[] = {"",
					     "",
					     "",
					     "",
					     "",
					     "",
					     "",
					     "",
					     "",
					     "dscp 46",
					     "dscp 0-10",
					     "vlan 10",
					     "vlan 0, 15-20",
					     "dscp 46 vlan 10-20"};
	static unsigned int count;
	const char *action = PICK(actions), *service = PICK(services);
	const bool named = strcmp(action, "pass") != 0 && one_in(5);
	const char *clause = strcmp(action, "allow") == 0 ? PICK(clauses) : "";
	const char *field = PICK(fields);
	char schedule[48] = "";

	if (strcmp(service, "tftp") == 0 && (strcmp(action, "allow") != 0 || clause[0] == 's'))
		service = "udp 69";
	if (named && strcmp(action, "allow") == 0 && one_in(4)) {
		service = one_in(2) ? "tcp 80" : "tcp 80-7000";
		clause = "server-name";
	}
	/* One schedule holds now, and the other not, also across midnight. */
	if (one_in(8))
		snprintf(schedule, sizeof(schedule), "schedule \"%s, %s, %s\"", weekday(-1),
			 weekday(0), weekday(1));
	else if (one_in(8))
		snprintf(schedule, sizeof(schedule), "schedule \"%s\"", weekday(3));
	plan->rules[index].name = ++count;
	snprintf(plan->rules[index].text, sizeof(plan->rules[index].text),
		 "%s %s from %s to %s service %s %s %s %s", action, named ? "out" : PICK(ways),
		 named && !one_in(3) ? "any" : PICK(ends), named ? PICK(names) : PICK(ends),
		 service, field, clause, schedule);
}

static void remove_rule(struct plan *plan, size_t index)
{
	memmove(&plan->rules[index], &plan->rules[index + 1],
		(--plan->nr - index) * sizeof(plan->rules[0]));
	plan->second_tier -= index < plan->second_tier;
}

static void change_plan(struct plan *plan)
{
	static const char *const actions[] = {"allow", "allow", "drop", "reject"};
	static const char *const confines[] = {"", "applied-to web", "applied-to network acme",
					       "applied-to most"};
	const size_t index = below((uint32_t)plan->nr + 1);
	const uint32_t way = below(15);

	if (way == 12) {
		plan->confined = PICK(confines);
	} else if (way == 13) {
		plan->monitors = !plan->monitors;
	} else if (way == 14) {
		plan->guards_dns = !plan->guards_dns;
	} else if (way == 0) {
		plan->defaults[below(DFW_DIRECTIONS)] = PICK(actions);
	} else if (way == 1) {
		plan->unguarded = !plan->unguarded;
	} else if (way < 4 && index < plan->nr) {
		remove_rule(plan, index);
	} else if (way < 7 && index < plan->nr) {
		const typeof(plan->rules[0]) first = plan->rules[index];
		const size_t other = below((uint32_t)plan->nr);

		plan->rules[index] = plan->rules[other];
		plan->rules[other] = first;
	} else if (plan->nr < MAX_RULES) {
		memmove(&plan->rules[index + 1], &plan->rules[index],
			(plan->nr++ - index) * sizeof(plan->rules[0]));
		plan->second_tier += index < plan->second_tier || one_in(8);
		make_rule(plan, index);
	}
}

static char *plan_text(const struct plan *plan)
{
	char *text = NULL;
	size_t bytes;
	FILE *out = open_memstream(&text, &bytes);

	fprintf(out,
		"group web { tag app=web }\ngroup db { tag app=db }\ngroup guests { }\n"
		"group repo { fqdn b.example.org, 10.77.0.2 }\n"
		"group inner { 10.77.0.0/24, not db, not 10.77.0.21-10.77.0.33 }\n"
		"group outside { 0.0.0.0/0, ::/0, not inner, not guests, not 10.88.0.0/25 }\n"
		"group most { tag app, not vport vm2 }\n"
		"profile learner { learn-addresses on }\n"
		"profile default { syn-challenge off; reject-per-second 100000; guard-dns %s }\n"
		"profile watched { monitor %s }\n"
		"profile router { guard-address %s }\ndefault in %s\ndefault out %s\n"
		"tier first {\ndns: allow out to 10.77.0.53 service udp 53\n",
		plan->guards_dns ? "on" : "off", plan->monitors ? "on" : "off",
		plan->unguarded ? "off" : "on", plan->defaults[DFW_IN], plan->defaults[DFW_OUT]);
	for (size_t i = 0; i < plan->nr; i++) {
		if (i == plan->second_tier)
			fprintf(out, "}\ntier second %s {\n", plan->confined);
		fprintf(out, "r%u: %s\n", plan->rules[i].name, plan->rules[i].text);
	}
	fputs("}\n", out);
	fclose(out);
	return text;
}

/* Puts the policy into NEXT_FILE of all hosts. */
static void write_plan(const struct plan *plan)
{
	_cleanup_free_ char *rules = plan_text(plan);
	/* A long text reaches the other hosts in several parts. */
	_cleanup_free_ char *text = host_text("#%*s\n%s", plan->nr % 2 ? 40000 : 0, "", rules);

	for (int i = 0; i < HOSTS; i++) {
		on(i);
		writes(NEXT_FILE, text);
	}
}

static void show_plan(const char *title, const struct plan *plan)
{
	_cleanup_free_ char *text = plan_text(plan);
	char *save;

	printf("# ---- %s\n", title);
	for (char *line = strtok_r(strstr(text, "profile default"), "\n", &save); line;
	     line = strtok_r(NULL, "\n", &save))
		printf("# %s\n", line);
}

/* ---- Packets --------------------------------------------------------------------------------- */

static const struct {
	const char *address, *name;
} named[] = {{"198.51.100.80", "a.example.org"},
	     {"198.51.100.81", "b.example.org"},
	     {"198.51.100.99", "other.test"}};

/* A client and a server, one of which is behind a vport. */
struct talk {
	int vm;
	bool to_vm; /* the client is outside */
	const char *local, *remote;
	uint8_t protocol, dscp;
	uint16_t vlan;
	uint16_t client_port; /* unique; for ICMP the identifier */
	uint16_t server_port;
	uint32_t sent[2]; /* TCP: by the client and by the server */
	bool finished, expected;
};

static uint16_t new_port(void)
{
	static uint16_t port;

	return 10000 + port++ % 50000;
}

static struct talk random_talk(size_t index, size_t nr)
{
	static const char *const addresses[] = {
		"10.77.0.1",	 "10.77.0.2",	  "10.77.0.3",	   SHARED,	    SHARED,
		LEARNED,	 "10.88.0.5",	  "10.88.0.200",   GUEST,	    BLOCKED,
		"198.51.100.80", "198.51.100.80", "198.51.100.81", "198.51.100.82", "203.0.113.9"};
	static const char *const addresses6[] = {"fd77::1", "fd77::2", "fd77::3", "2001:db8::9"};
	static const uint16_t services[][2] = {{IPPROTO_TCP, 80}, {IPPROTO_TCP, 7000},
					       {IPPROTO_TCP, 9},  {IPPROTO_UDP, 5000},
					       {IPPROTO_UDP, 69}, {IPPROTO_ICMP, 8}};
	const uint16_t *service = PICK(services);
	const bool v6 = one_in(8), own = !one_in(5);
	struct talk talk = {.vm = 1 + (int)(index * TAPS / nr),
			    .to_vm = one_in(2),
			    .protocol = (uint8_t)service[0],
			    .dscp = one_in(3) ? 46 : 0,
			    .client_port = new_port(),
			    .server_port = service[1]};

	talk.vlan = talk.vm == 2 ? (uint16_t)(10 * below(3)) : 0;
	do {
		talk.local = v6 ? PICK(addresses6) : PICK(addresses);
		talk.remote = v6 ? PICK(addresses6) : PICK(addresses);
	} while ((own && !owns(talk.vm, talk.local)) || strcmp(talk.local, talk.remote) == 0);
	if (v6 && talk.protocol == IPPROTO_ICMP) {
		talk.protocol = IPPROTO_ICMPV6;
		talk.server_port = 128;
	}
	return talk;
}

static const char *protocol_of(const struct talk *talk)
{
	static char text[16];

	return protocol_name(talk->protocol, text);
}

static const char *talk_text(const struct talk *talk)
{
	static char text[200];

	snprintf(text, sizeof(text), "vm%d, %s %s %s, %s %u from %u, dscp %u, vlan %u", talk->vm,
		 talk->local, talk->to_vm ? "<-" : "->", talk->remote, protocol_of(talk),
		 talk->server_port, talk->client_port, talk->dscp, talk->vlan);
	return text;
}

static struct frame ip_frame(const struct talk *talk, bool answer)
{
	struct side ends[] = {host_side(talk->vm), host_side(0)};
	const bool to_vm = talk->to_vm != answer, v6 = strchr(talk->local, ':');
	struct frame f;

	for (int i = 0; i < 2; i++) {
		struct dfw_addr address;

		addr_parse(i ? talk->remote : talk->local, &address);
		memcpy(ends[i].ip6, address.bytes, 16);
		memcpy(ends[i].ip4, address.bytes + 12, 4);
	}
	f = frame_ip(&ends[to_vm], &ends[!to_vm], v6, talk->protocol);
	f.bytes[f.l3] |= v6 ? talk->dscp >> 2 : 0;
	f.bytes[f.l3 + 1] = (uint8_t)(talk->dscp << (v6 ? 6 : 2));
	return f;
}

/* The next packet of the client, or of the server. */
static struct frame next_frame(struct talk *talk, bool answer, uint8_t flags)
{
	const uint16_t ports[] = {talk->client_port, talk->server_port};
	struct frame f = ip_frame(talk, answer);

	if (talk->protocol == IPPROTO_TCP)
		frame_tcp(&f, &(struct tcp_fields){.source = ports[answer],
						   .destination = ports[!answer],
						   .seq = talk->sent[answer],
						   .ack = flags & TH_ACK ? talk->sent[!answer] : 0,
						   .flags = flags,
						   .window = 1000});
	else if (talk->protocol == IPPROTO_UDP)
		frame_udp(&f, ports[answer], ports[!answer], 4);
	else
		frame_icmp(&f, talk->protocol == IPPROTO_ICMP ? (answer ? 0 : 8) : 128 + answer, 0,
			   (uint32_t)talk->client_port << 16, 4);
	talk->sent[answer] += !!(flags & (TH_SYN | TH_FIN));
	frame_done(&f);
	if (talk->vlan)
		frame_tag(&f, 0x8100, talk->vlan);
	return f;
}

static bool sends(struct talk *talk, bool answer, uint8_t flags)
{
	const struct frame f = next_frame(talk, answer, flags);
	uint32_t verdict;

	at_vm(talk->vm);
	/* Only the answer of `reject` is redirected. */
	verdict = device_verdict(host->taps[talk->vm], talk->to_vm != answer, &f);
	return verdict == PASSES_ON || verdict == 0;
}

static bool monitors; /* the active policy has VM 1 in monitor mode */

/* Reads the VM's drops, or those that monitor mode has spared. */
static void read_drops(int vm, struct dfw_direction_counters counters[DFW_DIRECTIONS])
{
	char name[16];

	snprintf(name, sizeof(name), "vm%d", vm);
	at_vm(vm);
	/* The only vport of a host has its first slot. */
	if ((vm == 1 && monitors ? view_would_drops("t", 0, counters)
				 : view_counters("t", name, counters)) < 0)
		host_fail("cannot read the counters");
}

/* Sends the first packet, and returns the reason under which the datapath has counted it. */
static uint8_t first_reason(struct talk talk)
{
	struct dfw_direction_counters before[DFW_DIRECTIONS], after[DFW_DIRECTIONS];
	const int direction = talk.to_vm ? DFW_IN : DFW_OUT;
	const struct dfw_reason_counter *was = (void *)&before[direction],
					*is = (void *)&after[direction];
	const bool spared = talk.vm == 1 && monitors;
	bool passes;

	read_drops(talk.vm, before);
	passes = sends(&talk, false, TH_SYN);
	if (passes && !spared)
		return DFW_REASON_PASSED;
	if (!passes && spared)
		fault("monitor mode drops: %s", talk_text(&talk));
	seen.monitored += spared;
	read_drops(talk.vm, after);
	for (int reason = DFW_REASON_PASSED + 1; reason < DFW_REASON_COUNT; reason++)
		if (is[reason].packets != was[reason].packets)
			return (uint8_t)reason;
	return spared ? DFW_REASON_PASSED : DFW_REASON_INTERNAL;
}

/* The action of the rule that has decided. NULL: a guard came before the rules. */
static const char *action_of(uint8_t reason)
{
	switch (reason) {
	case DFW_REASON_PASSED:
	case DFW_REASON_RATE_LIMIT:
	case DFW_REASON_RULE_LIMIT:
		return "allow";
	case DFW_REASON_REJECTED:
	case DFW_REASON_REJECT_SILENT: /* a tag within the frame gets no answer */
		return "reject";
	case DFW_REASON_RULE:
	case DFW_REASON_DEFAULT:
		return "drop";
	}
	return NULL;
}

/* Each VM asks its resolver for each name. Returns a bit for each query that `guard-dns` refuses,
 * or would refuse. */
static unsigned int resolve_names(void)
{
	unsigned int refused = 0;

	for (size_t i = 0; i < TAPS * ARRAY_SIZE(named); i++) {
		const int vm = 1 + (int)(i / ARRAY_SIZE(named));
		const typeof(named[0]) *one = &named[i % ARRAY_SIZE(named)];
		struct dfw_direction_counters before[DFW_DIRECTIONS], after[DFW_DIRECTIONS];
		const struct dfw_reason_counter *was = (void *)&before[DFW_OUT],
						*is = (void *)&after[DFW_OUT];
		bool passes;

		read_drops(vm, before);
		passes = resolves(vm, one->name, one->address);
		read_drops(vm, after);
		if (is[DFW_REASON_DNS_NAME].packets != was[DFW_REASON_DNS_NAME].packets)
			refused |= 1U << i;
		else if (!passes)
			fault("vm%d cannot resolve names", vm);
	}
	return refused;
}

static const char *name_of(const struct talk *talk)
{
	for (size_t i = 0; i < ARRAY_SIZE(named); i++)
		if (strcmp(named[i].address, talk->remote) == 0)
			return named[i].name;
	return NULL;
}

/* ---- Trace ----------------------------------------------------------------------------------- */

struct probe {
	struct talk talk;
	uint8_t before; /* the reason under the active policy */
	uint8_t staged; /* under the next policy, with the names that the active one has learned */
	uint8_t after;
	char rule[DFW_RULE_NAME_LEN]; /* by the last trace */
	const char *steering_before;
};

static bool lists(const json_t *array, const char *text)
{
	const json_t *element;
	size_t i;

	json_array_foreach (array, i, element)
		if (strcmp(json_string_value(element), text) == 0)
			return true;
	return false;
}

/* Traces the first packets of one VM's probes. */
static json_t *trace_all(const struct probe *probes, size_t nr)
{
	_cleanup_json_ json_t *frames = json_array(), *reply = NULL;
	char hex[2 * 128 + 1], name[16];

	for (size_t i = 0; i < nr; i++) {
		struct talk talk = probes[i].talk;
		const struct frame f = next_frame(&talk, false, TH_SYN);

		for (size_t k = 0; k < f.len; k++)
			snprintf(hex + 2 * k, 3, "%02x", f.bytes[k]);
		json_array_append_new(frames, json_string(hex));
	}
	snprintf(name, sizeof(name), "vm%d", probes->talk.vm);
	at_vm(probes->talk.vm);
	PATIENTLY () {
		json_decref(reply);
		reply = host_request("host-trace",
				     json_pack("{s:s, s:O}", "vport", name, "frames", frames));
		if (!json_object_get(json_object_get(reply, "result"), "loading"))
			break;
	}
	return json_incref(json_object_get(json_object_get(reply, "result"), "frames"));
}

/* Sends the first packet, whose fate the trace `frame` has foretold. */
static uint8_t traced_reason(struct probe *probe, const json_t *frame)
{
	const struct talk *talk = &probe->talk;
	const json_t *peer = json_object_get(frame, talk->to_vm ? "source" : "destination");
	const uint8_t reason = first_reason(*talk);
	bool web = false;

	snprintf(probe->rule, sizeof(probe->rule), "%s", json_text_or(frame, "rule", ""));
	if (strcmp(json_text_or(frame, "reason", "?"), reason_name(reason)) != 0)
		fault("trace says %s, the datapath %s: %s", json_text_or(frame, "reason", "?"),
		      reason_name(reason), talk_text(talk));
	for (int vm = 1; vm <= TAPS; vm++)
		web |= vms[vm].web && owns(vm, talk->remote) &&
		       vms[vm].apart == vms[talk->vm].apart;
	if (peer && web != lists(json_object_get(peer, "groups"), "web"))
		fault("trace is wrong about the peer's groups: %s", talk_text(talk));
	seen.limited += reason == DFW_REASON_RATE_LIMIT || reason == DFW_REASON_RULE_LIMIT;
	return reason;
}

/* ---- Flows ----------------------------------------------------------------------------------- */

/* Brings a conversation to its middle, or to its end. With TFTP it goes on at a new port. */
static void converse(struct talk *talk)
{
	bool passes = sends(talk, false, TH_SYN);

	if (passes && talk->server_port == 69) {
		/* The server begins this flow, so it counts as the client. */
		*talk = (struct talk){.vm = talk->vm,
				      .to_vm = !talk->to_vm,
				      .local = talk->local,
				      .remote = talk->remote,
				      .protocol = IPPROTO_UDP,
				      .dscp = talk->dscp,
				      .vlan = talk->vlan,
				      .client_port = new_port(),
				      .server_port = talk->client_port,
				      .expected = true};
		passes = sends(talk, false, 0);
	}
	passes = passes && sends(talk, true, TH_SYN | TH_ACK);
	talk->finished = passes && one_in(5);
	if (talk->finished && talk->protocol != IPPROTO_TCP)
		return;
	for (int i = 0; i < 3 && passes; i++)
		passes = sends(talk, false, TH_ACK) && sends(talk, true, TH_ACK);
	if (talk->finished && passes)
		sends(talk, false, TH_RST | TH_ACK);
}

/* Finds the conversation among flows as `flow list` has them. */
static const json_t *find_flow(const json_t *flows, const struct talk *talk)
{
	const json_t *flow;
	size_t i;

	json_array_foreach (flows, i, flow)
		if (json_text(flow, "vport")[2] == '0' + talk->vm &&
		    strcmp(json_text(flow, "proto"), protocol_of(talk)) == 0 &&
		    (json_number(flow, "sport") ?: json_number(flow, "icmp_id")) ==
			    talk->client_port)
			return flow;
	return NULL;
}

/* A stateless rule makes no flow, and a dropped packet neither. */
static void find_tracked(const struct talk *talks, bool *tracked)
{
	for (int vm = 1; vm <= TAPS; vm++) {
		_cleanup_free_ char *command = host_text("-j flow list --vport vm%d", vm);
		_cleanup_json_ json_t *flows = NULL;

		at_vm(vm);
		flows = answer_of(command);
		for (size_t i = 0; i < TALKS; i++)
			if (talks[i].vm == vm)
				tracked[i] = find_flow(flows, &talks[i]);
	}
}

static void check_endings(struct talk *talks, const bool *tracked, const json_t *dry_run,
			  const json_t *report)
{
	if (json_number(dry_run, "ends") != json_number(report, "ends"))
		fault("the dry run and the stage report count different numbers of flows");
	for (struct talk *talk = talks; talk < talks + TALKS; talk++) {
		const json_t *after = json_object_get(
			find_flow(json_object_get(dry_run, "flows"), talk), "after");
		const bool told = after;
		const bool ends = tracked[talk - talks] && !talk->finished &&
				  !(sends(talk, false, TH_ACK) && sends(talk, true, TH_ACK));

		/* The answers' DSCP is unknown. Only that may leave the end open. */
		if (json_is_true(json_object_get(after, "uncertain"))) {
			if (!file_has(NEXT_FILE, "dscp") || !file_has(NEXT_FILE, "stateless"))
				fault("the dry run is uncertain for no reason: %s",
				      talk_text(talk));
			continue;
		}
		if (told != ends)
			fault("the dry run says that a flow %s, but it %s: %s",
			      told ? "ends" : "stays",
			      ends	       ? "ends"
			      : talk->finished ? "is over"
					       : "stays",
			      talk_text(talk));
		if (!!find_flow(json_object_get(report, "flows"), talk) != ends)
			fault("the stage report is wrong about a flow: %s", talk_text(talk));
		seen.ended += ends;
		seen.stayed += tracked[talk - talks] && !ends;
		seen.finished += tracked[talk - talks] && talk->finished;
		seen.expected += ends && talk->expected;
	}
}

/* ---- The stage report's rows ----------------------------------------------------------------- */

static bool is_allowed(uint8_t reason)
{
	return strcmp(action_of(reason) ?: "", "allow") == 0;
}

static bool same_row(const struct talk *a, const struct talk *b)
{
	return a->vm == b->vm && a->to_vm == b->to_vm && strcmp(a->remote, b->remote) == 0 &&
	       a->protocol == b->protocol && a->server_port == b->server_port;
}

static json_int_t reported_packets(const json_t *report, const struct talk *talk)
{
	json_int_t packets = 0;
	const json_t *row;
	size_t i;

	json_array_foreach (json_object_get(report, "differences"), i, row)
		if (json_text(row, "vport")[2] == '0' + talk->vm &&
		    strcmp(json_text(row, "direction"), talk->to_vm ? "in" : "out") == 0 &&
		    strcmp(json_text_or(row, "peer", ""), talk->remote) == 0 &&
		    strcmp(json_text_or(row, "proto", ""), protocol_of(talk)) == 0 &&
		    json_number(row, "dport") + json_number(row, "icmp_type") == talk->server_port)
			packets += json_number(row, "packets");
	return packets;
}

/* The report compares rules. So it need not count the packets of a vport whose guard changes. In
 * monitor mode the rules also see the packets that a guard would drop. */
static void check_rows(const struct probe *probes, const json_t *report, const struct plan *before,
		       const struct plan *after)
{
	for (const struct probe *probe = probes; probe < probes + PROBES; probe++) {
		bool exact = before->unguarded == after->unguarded || probe->talk.vm != 2;
		json_int_t packets = 0;

		for (const struct probe *other = probes; other < probes + PROBES; other++) {
			if (!same_row(&probe->talk, &other->talk))
				continue;
			packets += is_allowed(other->before) != is_allowed(other->staged);
			exact &= action_of(other->before) || !before->monitors ||
				 other->talk.vm != 1;
		}
		if (reported_packets(report, &probe->talk) != packets && exact)
			fault("the stage report has %d packets, not %d: %s",
			      (int)reported_packets(report, &probe->talk), (int)packets,
			      talk_text(&probe->talk));
		seen.rows += packets > 0;
	}
}

/* ---- Diff ------------------------------------------------------------------------------------ */

/* The VM knows an address by its name, and by the pattern for that name. */
static bool names_cover(const char *item, const char *name)
{
	_cleanup_free_ char *pattern = strndup(item, strcspn(item, " "));

	return name && fnmatch(pattern, name, 0) == 0;
}

/* Reads a set such as "any, not 10.0.0.0/8, fqdn a.example.org". */
static bool set_has_address(const char *set, const char *address, const char *name)
{
	_cleanup_free_ char *items = strdup(set);
	bool has = false;
	char *save;

	/* Outer prefixes come first. */
	for (char *item = strtok_r(items, ",", &save); item; item = strtok_r(NULL, ",", &save)) {
		const bool negated = strstr(item, "not ");

		item += strspn(item, " ") + (negated ? 4 : 0);
		if (strncmp(item, "fqdn ", 5) == 0) {
			if (!negated && names_cover(item + 5, name) &&
			    (!strstr(item, " at ") || within(strstr(item, " at ") + 4, address)))
				return true;
		} else if (strcmp(item, "any") == 0 || within(item, address)) {
			has = !negated;
		}
	}
	return has;
}

/* Reads a set such as "tcp 80, 443-500, udp, icmp 8", or "dscp 0-10, 46". */
static bool set_has_value(const char *set, const char *keyword, unsigned int value)
{
	_cleanup_free_ char *items = strdup(set);
	char *save, word[16] = "";

	for (char *item = strtok_r(items, ",", &save); item; item = strtok_r(NULL, ",", &save)) {
		unsigned int low = 0, high = UINT16_MAX;
		int length = 0;

		sscanf(item, " %15[a-z]%n", word, &length);
		if (item[length] == '6') /* icmp6 */
			snprintf(word + strlen(word), 2, "%c", item[length++]);
		if (sscanf(item + length, "%u-%u", &low, &high) == 1)
			high = low;
		/* All probes have the ICMP code 0. */
		if (strchr(item, '/') && !strstr(item, "/0"))
			continue;
		if (strcmp(word, "any") == 0 ||
		    (strcmp(word, keyword) == 0 && low <= value && value <= high))
			return true;
	}
	return false;
}

/* Reads match fields such as "dscp 0-10, 46 vlan 10 or vlan 20". */
static bool set_has_fields(const char *set, const struct talk *talk)
{
	const char *more = strstr(set, " or ");
	_cleanup_free_ char *part = strndup(set, more ? (size_t)(more - set) : strlen(set));
	char *vlans = strstr(part, "vlan");
	const bool in_vlans = !vlans || set_has_value(vlans, "vlan", talk->vlan);

	if (vlans)
		*vlans = '\0';
	return (in_vlans && (!*part || set_has_value(part, "dscp", talk->dscp))) ||
	       (more && set_has_fields(more + 4, talk));
}

/* Reads times such as "on thu, fri, sat, outside mon". The schedule that holds now begins with
 * yesterday. A SYN counts as if its connection showed the right name. */
static bool holds_now(const char *when)
{
	if (when && strstr(when, "another server name"))
		return false;
	for (const char *at = when; at && *at; at++) {
		const bool inside = strncmp(at, "on ", 3) == 0 && (at == when || at[-1] == ' ');

		if ((inside || strncmp(at, "outside ", 8) == 0) &&
		    inside != (strncmp(strchr(at, ' ') + 1, weekday(-1), 3) == 0))
			return false;
	}
	return true;
}

static bool change_has(const json_t *change, const struct talk *talk, bool own)
{
	char name[16];

	snprintf(name, sizeof(name), "vm%d", talk->vm);
	return lists(json_object_get(change, "vports"), name) &&
	       strcmp(json_text(change, "direction"), talk->to_vm ? "in" : "out") == 0 &&
	       json_is_true(json_object_get(change, "own")) == own &&
	       set_has_address(json_text(change, "local"), talk->local, NULL) &&
	       set_has_address(json_text(change, "remote"), talk->remote, name_of(talk)) &&
	       set_has_value(json_text(change, "service"), protocol_of(talk), talk->server_port) &&
	       set_has_fields(json_text_or(change, "fields", "any"), talk) &&
	       holds_now(json_text(change, "when"));
}

/* Returns "mirror", "inspect" or "", for a rule as trace names it. */
static const char *steering_of(const struct plan *plan, const char *rule)
{
	const char *name = strstr(rule, "/r");

	for (size_t i = 0; name && i < plan->nr; i++) {
		if (plan->rules[i].name != strtoul(name + 2, NULL, 10))
			continue;
		if (strstr(plan->rules[i].text, "mirror"))
			return "mirror";
		if (strstr(plan->rules[i].text, "inspect"))
			return "inspect";
	}
	return "";
}

static void note_steering(struct probe *probes, const struct plan *active)
{
	for (struct probe *first = probes; first < probes + PROBES; first += PROBES / TAPS) {
		_cleanup_json_ json_t *frames = trace_all(first, PROBES / TAPS);

		for (size_t i = 0; i < PROBES / TAPS; i++)
			first[i].steering_before = steering_of(
				active, json_text_or(json_array_get(frames, i), "rule", ""));
	}
}

static void check_change(const struct probe *probe, const struct plan *plan, const json_t *diff)
{
	const bool steers_alike = streq(probe->steering_before, steering_of(plan, probe->rule));
	const struct talk *talk = &probe->talk;
	const char *before = action_of(probe->before), *after = action_of(probe->after);
	const json_t *change;
	size_t i, listed = 0, right = 0;

	if (!before || !after) {
		if (before != after && !lists(json_object_get(diff, "profiles"), "vm2"))
			fault("the diff says nothing of a guard: %s", talk_text(talk));
		return;
	}
	json_array_foreach (json_object_get(diff, "changes"), i, change) {
		if (!change_has(change, talk, !talk->to_vm || owns(talk->vm, talk->local)))
			continue;
		listed++;
		right += strcmp(json_text(json_object_get(change, "before"), "action"), before) ==
				 0 &&
			 strcmp(json_text(json_object_get(change, "after"), "action"), after) == 0;
	}
	/* A packet with a name is also in the sets of its address, which hold without the name. */
	if (!streq(before, after) || !steers_alike ? !right || (listed > 1 && !name_of(talk))
						   : listed && !name_of(talk))
		fault("the diff lists %zu changes for %s, then %s: %s", listed, before, after,
		      talk_text(talk));
	seen.changed += right;
	seen.named += right && name_of(talk);
	seen.tagged += right && talk->vlan;
}

/* ---- Queries --------------------------------------------------------------------------------- */

static bool any_covers(const json_t *patterns, const char *name)
{
	const json_t *pattern;
	size_t i;

	json_array_foreach (patterns, i, pattern)
		if (names_cover(json_string_value(pattern), name))
			return true;
	return false;
}

/* Both arguments have the bits of resolve_names(). The queries come from each VM's first address,
 * so the diff may also list a name that changes for another address. */
static void check_queries(unsigned int before, unsigned int after, const json_t *diff,
			  const json_t *report, bool by_address)
{
	for (size_t bit = 0; bit < TAPS * ARRAY_SIZE(named); bit++) {
		const char vport[] = {'v', 'm', (char)('1' + bit / ARRAY_SIZE(named)), 0};
		const char *name = named[bit % ARRAY_SIZE(named)].name;
		const int change = (int)(after >> bit & 1) - (int)(before >> bit & 1);
		bool listed[2] = {};
		int reported = 0;
		const json_t *row;
		size_t i;

		json_array_foreach (json_object_get(diff, "queries"), i, row)
			listed[json_is_true(json_object_get(row, "refused"))] |=
				lists(json_object_get(row, "vports"), vport) &&
				any_covers(json_object_get(row, "names"), name) &&
				!any_covers(json_object_get(row, "except"), name) &&
				holds_now(json_text(row, "when"));
		json_array_foreach (json_object_get(report, "differences"), i, row)
			if (strcmp(json_text(row, "vport"), vport) == 0 &&
			    strcmp(json_text_or(row, "query", ""), name) == 0)
				reported += json_is_true(json_object_get(
						    json_object_get(row, "before"), "allowed"))
						    ? 1
						    : -1;
		if (reported != change)
			fault("the stage report is wrong about %s asking for %s", vport, name);
		if ((change && !listed[change > 0]) ||
		    (!by_address && listed[0] + listed[1] != !!change))
			fault("the diff is wrong about %s asking for %s", vport, name);
		seen.queries += !!change;
	}
}

/* Whether a rule with names may tell a VM's addresses apart. */
static bool names_by_address(const struct plan *plan)
{
	for (size_t i = 0; i < plan->nr; i++) {
		const char *text = plan->rules[i].text;

		if ((strstr(text, "fqdn") || strstr(text, "repo")) && !strstr(text, "from any to"))
			return true;
	}
	return false;
}

/* ---- Lint ------------------------------------------------------------------------------------ */

/* Returns the index of a rule that lint calls useless, or plan->nr. */
static size_t check_lint(const struct plan *plan, const struct probe *probes, const json_t *lint)
{
	size_t useless = plan->nr, i;
	const json_t *finding;

	json_array_foreach (json_object_get(lint, "findings"), i, finding) {
		const char *kind = json_text(finding, "kind"), *name = json_text(finding, "name");
		const bool unused = strcmp(kind, "never") == 0 || strcmp(kind, "shadowed") == 0;

		for (size_t k = 0; k < PROBES && unused; k++)
			if (strcmp(probes[k].rule, name) == 0)
				fault("lint calls %s %s, but it decides %s", name, kind,
				      talk_text(&probes[k].talk));
		for (size_t k = 0; k < plan->nr && (unused || strcmp(kind, "redundant") == 0); k++)
			if (plan->rules[k].name == strtoul(strchr(name, '/') + 2, NULL, 10) &&
			    (useless == plan->nr || !unused))
				useless = k;
	}
	return useless;
}

static bool apply_next(const struct plan *plan)
{
	monitors = plan->monitors;
	on(0);
	return does("policy apply --wait 30 " ANYWAY " " NEXT_FILE);
}

/* Takes the advice of lint. No verdict may change. */
static void follow_lint(struct plan *plan, size_t useless, struct probe *probes,
			unsigned int refused)
{
	const struct plan with = *plan;

	remove_rule(plan, useless);
	write_plan(plan);
	CHECK(apply_next(plan));
	if (resolve_names() != refused)
		fault("lint calls r%u useless, but it matters for a query",
		      with.rules[useless].name);
	for (struct probe *probe = probes; probe < probes + PROBES; probe++) {
		probe->talk.client_port = new_port();
		if (strcmp(action_of(first_reason(probe->talk)) ?: "",
			   action_of(probe->after) ?: "") != 0)
			fault("lint calls r%u useless, but it matters for %s",
			      with.rules[useless].name, talk_text(&probe->talk));
	}
	seen.linted++;
}

/* ---- A round --------------------------------------------------------------------------------- */

static bool sets_mode(const char *mode)
{
	at_vm(1);
	return host_asks("vport-set", json_pack("{s:s, s:s}", "name", "vm1", "mode", mode));
}

static void play_round(struct plan *plan)
{
	static struct probe probes[PROBES];
	static struct talk talks[TALKS];
	_cleanup_json_ json_t *dry_run = NULL, *report = NULL, *lint = NULL;
	const struct plan before = *plan;
	unsigned int refused[2];
	struct plan after;
	bool tracked[TALKS];
	size_t useless;

	for (uint32_t changes = 1 + below(8); changes; changes--)
		change_plan(plan);
	after = *plan;
	for (size_t i = 0; i < TALKS; i++) {
		talks[i] = random_talk(i, TALKS);
		converse(&talks[i]);
	}
	find_tracked(talks, tracked);
	write_plan(plan);
	on(0);
	CHECK(does("policy stage " NEXT_FILE));
	for (size_t i = 0; i < PROBES; i++)
		probes[i].talk = random_talk(i, PROBES);
	note_steering(probes, &before);
	for (size_t i = 0; i < PROBES; i++)
		probes[i].before = first_reason(probes[i].talk);
	refused[0] = resolve_names();
	/* Any host can ask, and the dry run leaves the staged policy as it is. */
	on((int)below(HOSTS));
	dry_run = answer_of("-j policy apply --dry-run " ANYWAY " " NEXT_FILE);
	report = answer_of("-j stage report");
	lint = answer_of("-j policy lint " NEXT_FILE);

	CHECK(apply_next(plan));
	/* The previews judge a monitored vport as if it enforced. */
	CHECK(!monitors || sets_mode("enforce"));
	check_endings(talks, tracked, dry_run, report);
	CHECK(!monitors || sets_mode(""));
	for (size_t i = 0; i < PROBES; i++) {
		probes[i].talk.client_port = new_port();
		probes[i].staged = first_reason(probes[i].talk);
	}
	check_rows(probes, report, &before, &after);
	refused[1] = resolve_names();
	check_queries(refused[0], refused[1], dry_run, report,
		      names_by_address(&before) || names_by_address(&after));
	for (size_t i = 0; i < PROBES; i++)
		probes[i].talk.client_port = new_port();
	for (struct probe *first = probes; first < probes + PROBES; first += PROBES / TAPS) {
		_cleanup_json_ json_t *frames = trace_all(first, PROBES / TAPS);

		for (size_t i = 0; i < PROBES / TAPS; i++) {
			first[i].after = traced_reason(&first[i], json_array_get(frames, i));
			check_change(&first[i], plan, dry_run);
		}
	}
	useless = check_lint(plan, probes, lint);
	if (useless < plan->nr)
		follow_lint(plan, useless, probes, refused[1]);
	if (faults) {
		show_plan("before", &before);
		show_plan("after", &after);
	}
}

static void play_seed(uint64_t seed)
{
	struct plan plan = {.defaults = {"drop", "allow"}, .confined = ""};

	random_state = seed * 0x9e3779b97f4a7c15ULL + 1;
	while (plan.nr < MAX_RULES * 2 / 3)
		change_plan(&plan);
	/* Each VM gets to know all names. */
	plan.guards_dns = false;
	write_plan(&plan);
	CHECK(apply_next(&plan) && does("group add guests " GUEST " --everywhere"));
	CHECK(does("block " BLOCKED " --everywhere") && add_vports(seed));
	CHECK(resolve_names() == 0);
	for (int round = 0; round < ROUNDS && !faults && check_state.ok; round++)
		play_round(&plan);
	CHECK(!faults);
	CHECK(remove_vports());
	faults = 0;
}

int main(int argc, char **argv)
{
	/* The seeds 10 to 12 end flows of helpers, and reach limits. */
	const uint64_t first = argc > 1 ? strtoull(argv[1], NULL, 0) : 10;
	const uint64_t usual = check_quickly() ? 1 : 3;
	const uint64_t nr = argc > 2 ? strtoull(argv[2], NULL, 0) : usual;

	TEST("three hosts make a cluster")
	{
		CHECK(say(make_cluster()));
	}
	for (uint64_t seed = first; seed < first + nr; seed++) {
		_cleanup_free_ char *name = host_text(
			"seed %llu: dry run, stage report, trace, diff and lint tell the truth",
			(unsigned long long)seed);

		TEST(name)
		{
			play_seed(seed);
		}
		collect();
	}
	printf("# flows: %u ended (%u of helpers), %u stayed (%u over); %u rows; %u changed "
	       "verdicts "
	       "(%u with names, %u in VLANs); %u changed queries; %u packets over a limit, %u "
	       "monitored; %u useless rules\n",
	       seen.ended, seen.expected, seen.stayed, seen.finished, seen.rows, seen.changed,
	       seen.named, seen.tagged, seen.queries, seen.limited, seen.monitored, seen.linted);
	return cluster_end();
}
