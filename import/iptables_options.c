// SPDX-License-Identifier: GPL-2.0
/* The options of a rule of iptables. See iptables(8) and iptables-extensions(8). */
#include <ctype.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "import/iptables.h"
#include "import/schedule.h"
#include "policy/language/words.h"
#include "common/base/util.h"

#define MAX_NUMBER 1000000000

/* A match that needs several options, such as `-m recent`. */
struct module {
	const char *name;
	struct limit limit;
	bool counts;	   /* the match is a rate limit or a connection limit */
	bool coarse;	   /* the limit counts per network, which dfw cannot */
	const char *list;  /* for `-m recent`: the --name of its address list */
	const char *check; /* for `-m recent`: --set, --rcheck, --update or --remove */
	bool negated;
	bool destination;
	uint32_t hits;
	bool bridged;		/* for `-m physdev`: --physdev-is-bridged */
	bool port_in, port_out; /* it names the bridge port that a packet enters or leaves by */
};

struct option_reader {
	struct firewall *firewall;
	struct import_rule *rule;
	bool v6;
	struct module module;
	const char *modules; /* the match modules that the rule has loaded so far */
	const char *target;
	struct weekly_hours hours; /* of `-m time` */
	bool has_unsupported_option;
	/* The current option: */
	const char *option;
	const char *values[2];
	bool negated;
};

static void unsupported_option(struct option_reader *reader)
{
	const char *text = reader->option;

	reader->has_unsupported_option = true;
	if (reader->negated)
		text = import_text(reader->firewall, "! %s", text);
	for (size_t i = 0; i < ARRAY_SIZE(reader->values); i++)
		if (*reader->values[i])
			text = import_text(reader->firewall, "%s %s", text, reader->values[i]);
	rule_unsupported(reader->firewall, reader->rule, text);
}

static bool option_has(const struct option_reader *reader, const char *part)
{
	return strstr(reader->option, part);
}

/* Returns the union of the words in a list such as "SYN,ACK", or -1. */
static int mask_of_list(struct option_reader *reader, const char *list, const struct word *words)
{
	char *rest = arena_strdup(&reader->firewall->arena, list), *item;
	int mask = 0;

	while ((item = strsep(&rest, ","))) {
		const struct word *word = words;

		while (word->name && strcasecmp(word->name, item) != 0)
			word++;
		if (!word->name)
			return -1;
		mask |= word->value;
	}
	return mask;
}

static uint32_t take_number(struct option_reader *reader)
{
	uint64_t value = 0;

	if (plain_number(reader->values[0], MAX_NUMBER, &value) < 0)
		unsupported_option(reader);
	return (uint32_t)value;
}

/* ---- Conditions ------------------------------------------------------------------------------ */

/* iptables also takes "10.1/16" for 10.1.0.0/16, and any word before "/0". */
static const char *spelled_out(struct option_reader *reader, const char *word)
{
	const size_t bytes = strspn(word, "0123456789.");
	int missing = 3;

	if (strcmp(string_or(strchr(word, '/'), ""), "/0") == 0)
		return reader->v6 ? "::/0" : "0.0.0.0/0";
	for (size_t i = 0; i < bytes; i++)
		if (word[i] == '.')
			missing--;
	if (word[bytes] != '/' || missing < 1)
		return word;
	return import_text(reader->firewall, "%.*s%.*s%s", (int)bytes, word, 2 * missing, ".0.0.0",
			   word + bytes);
}

static void take_addresses(struct option_reader *reader)
{
	struct ranges *sets = arena_new(&reader->firewall->arena, struct ranges, 2);
	char *rest = arena_strdup(&reader->firewall->arena, reader->values[0]), *word;

	while ((word = strsep(&rest, ",")))
		if (addresses_add(&reader->firewall->arena, sets, spelled_out(reader, word)) !=
		    family_bit(reader->v6)) {
			unsupported_option(reader);
			return;
		}
	ranges_tidy(&sets[reader->v6]);
	rule_field(reader->firewall, reader->rule,
		   address_field(option_has(reader, "-d"), reader->v6), &sets[reader->v6],
		   reader->negated);
}

static void load_module(struct option_reader *reader, const char *name)
{
	reader->modules = import_text(reader->firewall, "%s %s", reader->modules, name);
}

static void take_protocol(struct option_reader *reader)
{
	char *word = arena_strdup(&reader->firewall->arena, reader->values[0]);
	unsigned int protocol;

	for (char *letter = word; *letter; letter++)
		*letter = (char)tolower((unsigned char)*letter);
	if (word_listed("all 0 ip", word) && !reader->negated)
		return;
	/* In IPv6, AH (51) is an extension header, so it is not supported as a protocol. */
	if (protocol_number(word, &protocol) < 0 || !protocol || (reader->v6 && protocol == 51)) {
		unsupported_option(reader);
		return;
	}
	rule_range(reader->firewall, reader->rule, MATCH_PROTOCOL, protocol, protocol,
		   reader->negated);
	if (!reader->negated)
		load_module(reader, string_or(word_name(protocol_words, (int)protocol), word));
}

static void take_ports(struct option_reader *reader)
{
	rule_ports(reader->firewall, reader->rule,
		   option_has(reader, "--d") ? MATCH_DESTINATION_PORT : MATCH_SOURCE_PORT,
		   reader->values[0], reader->negated);
}

static void take_either_port(struct option_reader *reader)
{
	const struct ranges *set = ports_parse(&reader->firewall->arena, reader->values[0]);
	struct import_match choices[2] = {MATCH_ALL, MATCH_ALL};

	choices[0].fields[MATCH_DESTINATION_PORT] = choices[1].fields[MATCH_SOURCE_PORT] = set;
	if (set)
		rule_one_of(reader->firewall, reader->rule, choices, 2, reader->negated);
	else
		unsupported_option(reader);
}

static void take_icmp(struct option_reader *reader)
{
	struct number_range range = {0, UINT16_MAX};
	const unsigned int protocol = icmp_protocol(reader->v6);

	if ((reader->v6 || !word_listed("any 255", reader->values[0])) &&
	    icmp_parse(reader->values[0], reader->v6, &range) < 0) {
		unsupported_option(reader);
		return;
	}
	rule_range(reader->firewall, reader->rule, MATCH_PROTOCOL, protocol, protocol, false);
	rule_range(reader->firewall, reader->rule, MATCH_ICMP + reader->v6, range.low, range.high,
		   reader->negated);
}

static void take_interface(struct option_reader *reader)
{
	rule_interface(reader->firewall, reader->rule, option_has(reader, "-o"), reader->values[0],
		       reader->negated);
}

/* -m physdev is treated like -i or -o, unless the firewall runs inside a VM, whose bridge ports dfw
 * cannot see. */
static void take_bridge_port(struct option_reader *reader)
{
	reader->firewall->names_bridge_ports = true;
	if (reader->firewall->vport)
		unsupported_option(reader);
	else
		take_interface(reader);
	if (!reader->negated && option_has(reader, "-out"))
		reader->module.port_out = true;
	else if (!reader->negated)
		reader->module.port_in = true;
}

static void take_bridged(struct option_reader *reader)
{
	reader->module.bridged = true;
}

/* Only bridged packets have an outgoing bridge port, so --physdev-is-bridged adds nothing to
 * --physdev-out. Otherwise it excludes routed packets, which a vport cannot tell apart. */
static void finish_bridged(struct option_reader *reader)
{
	if (reader->module.port_out)
		return;
	if (reader->module.port_in)
		diagnose(reader->firewall, RANK_WIDER, reader->rule->place,
			 "also holds for packets that the host routes, despite "
			 "--physdev-is-bridged");
	else
		rule_unsupported(reader->firewall, reader->rule, "--physdev-is-bridged");
}

static void take_related_helper(struct option_reader *reader)
{
	rule_related(reader->firewall, reader->rule, reader->values[0]);
}

static void take_state(struct option_reader *reader)
{
	static const struct word states[] = {{"NEW", STATE_NEW},
					     {"ESTABLISHED", STATE_ESTABLISHED},
					     {"RELATED", STATE_RELATED},
					     {"INVALID", STATE_INVALID},
					     {"UNTRACKED", STATE_UNTRACKED},
					     {"SNAT", NAT_SOURCE},
					     {"DNAT", NAT_DESTINATION},
					     {NULL, 0}};
	const int mask = mask_of_list(reader, reader->values[0], states);

	if (mask < 0)
		unsupported_option(reader);
	else
		rule_states(reader->firewall, reader->rule, (uint32_t)mask, reader->negated);
}

static void take_direction(struct option_reader *reader)
{
	if (word_listed("ORIGINAL REPLY", reader->values[0]))
		rule_direction(reader->firewall, reader->rule, *reader->values[0] == 'O');
	else
		unsupported_option(reader);
}

static void take_flags(struct option_reader *reader)
{
	static const struct word flags[] = {{"FIN", 1},	 {"SYN", 2},  {"RST", 4},
					    {"PSH", 8},	 {"ACK", 16}, {"URG", 32},
					    {"ALL", 63}, {"NONE", 0}, {NULL, 0}};
	const int mask = mask_of_list(reader, reader->values[0], flags);
	const int value = mask_of_list(reader, reader->values[1], flags);
	bool holds[256];

	for (int set = 0; set < 256; set++)
		holds[set] = ((set & mask) == value) != reader->negated;
	if (mask < 0 || value < 0)
		unsupported_option(reader);
	else
		rule_tcp_flags(reader->firewall, reader->rule, holds);
}

static void take_syn(struct option_reader *reader)
{
	reader->values[0] = "FIN,SYN,RST,ACK";
	reader->values[1] = "SYN";
	take_flags(reader);
}

/* Reads --match-set. A set of plain addresses uses only the first flag of a list such as
 * "src,dst". */
static void take_set(struct option_reader *reader)
{
	struct import_group *group = firewall_group_find(
		reader->firewall, import_text(reader->firewall, "ipset %s", reader->values[0]));
	const char *sides = reader->values[1];

	if (!group)
		reader->values[1] = "(give the output of `ipset save` as a file, too)";
	if (group && (strncmp(sides, "src", 3) == 0 || strncmp(sides, "dst", 3) == 0))
		rule_group(reader->firewall, reader->rule, *sides == 'd', group, reader->negated);
	else
		unsupported_option(reader);
}

static void take_address_kinds(struct option_reader *reader)
{
	/* For ip6tables, a local address is also a unicast address. */
	const bool both = reader->v6 && strcasecmp(reader->values[0], "UNICAST") == 0;

	rule_address_kinds(reader->firewall, reader->rule, option_has(reader, "--dst"),
			   both ? "unicast,local" : reader->values[0], reader->negated);
}

static void take_frame_kind(struct option_reader *reader)
{
	rule_frame_kind(reader->firewall, reader->rule, reader->values[0], reader->negated);
}

static void take_fragments(struct option_reader *reader)
{
	rule_fragments(reader->firewall, reader->rule, reader->negated);
}

static void take_family_flag(struct option_reader *reader)
{
	rule_family(reader->firewall, reader->rule, family_bit(option_has(reader, "6")));
}

static void take_route(struct option_reader *reader)
{
	if (strcmp(reader->values[0], "0") == 0)
		rule_source_route(reader->firewall, reader->rule);
}

static void take_dscp(struct option_reader *reader)
{
	unsigned int dscp;

	if (dscp_number(reader->values[0], &dscp) < 0)
		unsupported_option(reader);
	else
		rule_range(reader->firewall, reader->rule, MATCH_DSCP, dscp, dscp, reader->negated);
}

/* A schedule has whole minutes. iptables includes the second of --timestop. */
static void take_time_of_day(struct option_reader *reader)
{
	const bool stops = option_has(reader, "stop");
	struct tm time = {};
	const char *seconds = strptime(reader->values[0], "%H:%M", &time);
	const int minute = time.tm_hour * 60 + time.tm_min;

	if (stops && streq(seconds, ":59"))
		reader->hours.stop = minute + 1;
	else if (!streq(seconds, "") && !streq(seconds, ":00"))
		unsupported_option(reader);
	else if (stops)
		reader->hours.stop = minute;
	else
		reader->hours.start = minute;
}

static void take_weekdays(struct option_reader *reader)
{
	static const struct word days[] = {{"Mon", 1},	{"Tue", 2},  {"Wed", 4},  {"Thu", 8},
					   {"Fri", 16}, {"Sat", 32}, {"Sun", 64}, {NULL, 0}};
	const int mask = mask_of_list(reader, reader->values[0], days);

	if (mask < 0)
		unsupported_option(reader);
	else
		reader->hours.days = (uint8_t)(reader->negated ? ~mask : mask);
}

/* iptables-save writes this date for a rule without an end. */
static void take_last_date(struct option_reader *reader)
{
	if (!streq(reader->values[0], "2038-01-19T03:14:07"))
		unsupported_option(reader);
}

static void take_comment(struct option_reader *reader)
{
	if (*reader->values[0])
		reader->rule->comment = import_text(reader->firewall, "%s", reader->values[0]);
}

/* ---- Matches with several options ------------------------------------------------------------ */

/* Reads "3/min" or "10/sec". hashlimit's rates in bytes are not supported. */
static void take_rate(struct option_reader *reader)
{
	static const struct word units[] = {
		{"second", 1}, {"minute", 60}, {"hour", 3600}, {"day", 86400}};
	const char *value = reader->values[0], *slash = value + strcspn(value, "/");
	struct limit *limit = &reader->module.limit;
	uint64_t rate = 0;

	limit->seconds = *slash ? 0 : 1;
	for (size_t i = 0; i < ARRAY_SIZE(units) && *slash && slash[1]; i++)
		if (strncasecmp(units[i].name, slash + 1, strlen(slash + 1)) == 0)
			limit->seconds = (uint32_t)units[i].value;
	plain_number(import_text(reader->firewall, "%.*s", (int)(slash - value), value), MAX_NUMBER,
		     &rate);
	limit->rate = limit->seconds ? (uint32_t)rate : 0;
	limit->over = option_has(reader, "above") != reader->negated;
	if (!limit->rate)
		unsupported_option(reader);
}

static void take_burst(struct option_reader *reader)
{
	reader->module.limit.burst = take_number(reader);
}

static void take_mode(struct option_reader *reader)
{
	static const struct word modes[] = {{"srcip", PER_SOURCE},
					    {"dstip", PER_DESTINATION},
					    {"srcport", 4},
					    {"dstport", 4},
					    {NULL, 0}};
	const int mode = mask_of_list(reader, reader->values[0], modes);

	if (mode < 0)
		unsupported_option(reader);
	else if (mode & PER_SOURCE)
		reader->module.limit.key = PER_SOURCE;
	else
		reader->module.limit.key = mode & PER_DESTINATION;
	if (mode > PER_DESTINATION)
		diagnose(reader->firewall, RANK_APPROXIMATE, reader->rule->place,
			 "counts by one address at most, not by %s", reader->values[0]);
}

static void take_mask(struct option_reader *reader)
{
	const char *whole =
		reader->v6 ? "128 ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff" : "32 255.255.255.255";

	reader->module.coarse |= !word_listed(whole, reader->values[0]);
	if (reader->module.coarse && strcmp(reader->values[0], "0") != 0)
		diagnose(reader->firewall, RANK_NARROWER, reader->rule->place,
			 "counts all sources together, not by networks: %s %s", reader->option,
			 reader->values[0]);
}

static void take_connections(struct option_reader *reader)
{
	reader->module.limit.flows = take_number(reader);
	reader->module.limit.over = option_has(reader, "above") != reader->negated;
}

static void take_counted_side(struct option_reader *reader)
{
	reader->module.destination = word_listed("--connlimit-daddr --rdest", reader->option);
	reader->module.limit.key = reader->module.destination ? PER_DESTINATION : PER_SOURCE;
}

static void take_check(struct option_reader *reader)
{
	reader->module.check = reader->option;
	reader->module.negated = reader->negated;
}

static void take_recent_name(struct option_reader *reader)
{
	reader->module.list = reader->values[0];
}

static void take_seconds(struct option_reader *reader)
{
	reader->module.limit.seconds = take_number(reader);
}

static void take_hit_count(struct option_reader *reader)
{
	reader->module.hits = take_number(reader);
}

static void take_inversion(struct option_reader *reader)
{
	reader->module.negated = true;
}

/* Translates `-m recent`. Its address list becomes a group with dynamic members. With --hitcount
 * and --seconds it becomes a rate limit instead: all the permitted packets may come at once, as
 * with `recent`, and half as many follow in each period. */
static void finish_recent(struct option_reader *reader, struct module *module)
{
	struct firewall *firewall = reader->firewall;
	const char *name = import_text(firewall, "recent-%s", string_or(module->list, "DEFAULT"));
	struct import_group *group = firewall_group_add(firewall, name, name);
	const uint32_t max = MAX(module->hits, 1) - 1;

	group->changes = true;
	if (word_listed("--set", module->check)) {
		group->filled_at = reader->rule->place;
		reader->rule->records_in = group;
		rule_one_of(firewall, reader->rule, &MATCH_ALL, 1, module->negated);
	} else if (module->check && !max && !module->coarse) {
		rule_group(firewall, reader->rule, module->destination, group, module->negated);
	} else if (module->check && max && module->limit.seconds) {
		module->limit.burst = max;
		module->limit.rate = max - max / 2;
		module->limit.over = !module->negated;
		module->counts = true;
		reader->rule->counts_in = group;
		diagnose(
			firewall, RANK_APPROXIMATE, reader->rule->place,
			"counts the flows that it meets itself, not those that other rules record");
	} else {
		rule_unsupported(firewall, reader->rule, "this use of -m recent");
	}
}

static void finish_module(struct option_reader *reader)
{
	struct module *module = &reader->module;

	if (word_listed("recent", module->name))
		finish_recent(reader, module);
	if (word_listed("rpfilter", module->name))
		rule_reverse_path(reader->firewall, reader->rule, module->negated);
	if (module->bridged)
		finish_bridged(reader);
	if (module->coarse)
		module->limit.key = PER_RULE;
	if (module->counts)
		rule_limit(reader->firewall, reader->rule, module->limit);
	*module = (struct module){};
}

static void take_module(struct option_reader *reader)
{
	/* Supported modules. Any other one might restrict the rule merely by being loaded. */
	static const char plain[] =
		"tcp udp sctp dccp udplite icmp icmp6 icmpv6 ipv6-icmp multiport "
		"iprange state conntrack comment set addrtype pkttype physdev rt "
		"limit hashlimit connlimit recent rpfilter helper dscp time";
	const char *name = reader->values[0];
	const bool is_icmp6 = strcmp(name, "icmpv6") == 0 || strcmp(name, "ipv6-icmp") == 0;
	struct module *module = &reader->module;

	finish_module(reader);
	if (streq(name, "time") && word_listed(reader->modules, "time"))
		unsupported_option(reader);
	load_module(reader, is_icmp6 ? "icmp6" : name);
	module->name = name;
	module->counts = word_listed("limit hashlimit connlimit", name);
	if (word_listed("limit", name))
		module->limit = (struct limit){.rate = 3, .seconds = 3600};
	module->limit.burst = 5;
	if (word_listed("connlimit recent", name))
		module->limit.key = PER_SOURCE;
	if (!word_listed(plain, name))
		unsupported_option(reader);
}

/* ---- Targets --------------------------------------------------------------------------------- */

/* Non-terminating targets that change no field which an imported rule can match. */
static const char harmless_targets[] =
	"LOG NFLOG ULOG MARK CONNMARK CLASSIFY TCPMSS SET CT DSCP TOS "
	"CHECKSUM SECMARK CONNSECMARK TRACE TTL HL AUDIT ECN HMARK "
	"IDLETIMER LED RATEEST TCPOPTSTRIP TEE";
static const char nat_targets[] = "DNAT SNAT MASQUERADE REDIRECT NETMAP";

static void take_target(struct option_reader *reader)
{
	static const struct word verdicts[] = {{"ACCEPT", VERDICT_ACCEPT},
					       {"DROP", VERDICT_DROP},
					       {"REJECT", VERDICT_REJECT},
					       {"RETURN", VERDICT_RETURN},
					       {"NOTRACK", VERDICT_UNTRACK},
					       {"TARPIT", VERDICT_DROP},
					       {NULL, 0}};
	const char *target = reader->values[0];
	const int verdict = word_value(verdicts, target);
	struct import_rule *rule = reader->rule;

	if (reader->target)
		unsupported_option(reader);
	reader->target = target;
	rule->target = import_text(reader->firewall, "%s", target);
	rule->log = word_listed("LOG NFLOG ULOG", target);
	if (verdict >= 0)
		rule->verdict = (enum verdict)verdict;
	else if (word_listed(nat_targets, target))
		rule->verdict = VERDICT_TRANSLATE;
	else if (!word_listed(harmless_targets, target))
		rule->verdict = option_has(reader, "-g") ? VERDICT_GOTO : VERDICT_JUMP;
	else if (!rule->log)
		rule->action = rule->target;
}

/* Returns the address of a NAT target, "ADDRESS:PORT" or "[ADDRESS]:PORT", and moves *text past
 * it. */
static const char *cut_address(char **text, bool v6)
{
	const bool only_port = (*text)[0] == ':' && (*text)[1] != ':';

	if (**text == '[')
		return strsep(text, "]") + 1;
	if (v6 && !only_port)
		return strsep(text, "");
	return strsep(text, ":");
}

/* Reads a DNAT target: "10.0.0.1", "10.0.0.1:80", "[fd00::1]:80" or ":80". */
static void take_destination(struct option_reader *reader)
{
	char *port = arena_strdup(&reader->firewall->arena, reader->values[0]);
	const char *address = cut_address(&port, reader->v6);

	if (port && !*port)
		port = NULL;
	else if (port && *port == ':')
		port++;
	rule_redirect(reader->firewall, reader->rule, *address ? address : NULL, port);
}

/* Reads an option of the rule's target. Returns false if the target has no such option. */
static bool take_target_option(struct option_reader *reader)
{
	struct import_rule *rule = reader->rule;
	const char *value = reader->values[0];

	if (rule->verdict == VERDICT_TRANSLATE) {
		rule->target = import_text(reader->firewall, "%s %s %s", rule->target,
					   reader->option, value);
		if (word_listed("DNAT", reader->target) && option_has(reader, "--to"))
			take_destination(reader);
		if (word_listed("REDIRECT", reader->target) && option_has(reader, "--to"))
			rule_redirect(reader->firewall, rule, NULL, value);
		return word_listed(
			"--to --to-port --to-ports --to-source --to-destination --random "
			"--random-fully --persistent",
			reader->option);
	}
	if (word_listed("CT", reader->target) && option_has(reader, "--notrack"))
		rule->verdict = VERDICT_UNTRACK;
	if (word_listed("CT", reader->target) && option_has(reader, "--helper")) {
		rule->helper = import_text(reader->firewall, "%s", value);
		rule->action = NULL;
	}
	/* The CT target can change verdicts, so only its known options are accepted. An unknown one
	 * might be an abbreviated match option, and must not be ignored. */
	if (word_listed("CT", reader->target))
		return word_listed("--notrack --helper --ctevents --expevents --timeout --zone "
				   "--zone-orig --zone-reply",
				   reader->option);
	return word_listed(harmless_targets, reader->target) ||
	       (word_listed("REJECT", reader->target) && option_has(reader, "--reject-with"));
}

/* ---- Options --------------------------------------------------------------------------------- */

#define PORTED	"tcp udp sctp dccp udplite"
#define NEGATES true

static const struct iptables_option {
	const char *modules; /* the -m modules that provide the option; NULL for a core option */
	const char *names;
	size_t values;
	void (*take)(struct option_reader *reader); /* parses the option; NULL: ignore it */
	bool negates;
} options[] = {
	{NULL, "-s --source --src -d --destination --dst", 1, take_addresses, NEGATES},
	{NULL, "-p --protocol --proto", 1, take_protocol, NEGATES},
	{NULL, "-i --in-interface -o --out-interface", 1, take_interface, NEGATES},
	{NULL, "-f --fragment --fragments", 0, take_fragments, NEGATES},
	{NULL, "-4 --ipv4 -6 --ipv6", 0, take_family_flag, false},
	{NULL, "-m --match", 1, take_module, false},
	{NULL, "-j --jump -g --goto", 1, take_target, false},
	{NULL, "-c --set-counters", 2, NULL, false},
	{PORTED, "--dport --destination-port --sport --source-port", 1, take_ports, NEGATES},
	{"multiport", "--dports --destination-ports --sports --source-ports", 1, take_ports,
	 NEGATES},
	{"multiport", "--ports --port", 1, take_either_port, NEGATES},
	{"tcp", "--tcp-flags", 2, take_flags, NEGATES},
	{"tcp", "--syn", 0, take_syn, NEGATES},
	{"icmp", "--icmp-type", 1, take_icmp, NEGATES},
	{"icmp6", "--icmpv6-type", 1, take_icmp, NEGATES},
	{"iprange", "--src-range --dst-range", 1, take_addresses, NEGATES},
	{"physdev", "--physdev-in --physdev-out", 1, take_bridge_port, NEGATES},
	{"physdev", "--physdev-is-bridged", 0, take_bridged, false},
	{"helper", "--helper", 1, take_related_helper, false},
	{"state conntrack", "--state --ctstate", 1, take_state, NEGATES},
	{"conntrack", "--ctdir", 1, take_direction, false},
	{"set", "--match-set", 2, take_set, NEGATES},
	{"addrtype", "--src-type --dst-type", 1, take_address_kinds, NEGATES},
	{"pkttype", "--pkt-type", 1, take_frame_kind, NEGATES},
	{"rt", "--rt-type", 1, take_route, false},
	{"dscp", "--dscp --dscp-class", 1, take_dscp, NEGATES},
	{"time", "--timestart --timestop", 1, take_time_of_day, false},
	{"time", "--weekdays", 1, take_weekdays, NEGATES},
	{"time", "--datestop", 1, take_last_date, false},
	{"time", "--utc", 0, NULL, false},
	{"comment", "--comment", 1, take_comment, false},
	{"limit", "--limit", 1, take_rate, false},
	{"limit", "--limit-burst", 1, take_burst, false},
	{"hashlimit", "--hashlimit --hashlimit-upto --hashlimit-above", 1, take_rate, NEGATES},
	{"hashlimit", "--hashlimit-burst", 1, take_burst, false},
	{"hashlimit", "--hashlimit-mode", 1, take_mode, false},
	{"hashlimit", "--hashlimit-srcmask --hashlimit-dstmask", 1, take_mask, false},
	{"hashlimit",
	 "--hashlimit-name --hashlimit-htable-expire --hashlimit-htable-size "
	 "--hashlimit-htable-max --hashlimit-htable-gcinterval",
	 1, NULL, false},
	{"connlimit", "--connlimit-above --connlimit-upto", 1, take_connections, NEGATES},
	{"connlimit", "--connlimit-mask", 1, take_mask, false},
	{"connlimit", "--connlimit-saddr --connlimit-daddr", 0, take_counted_side, false},
	{"recent", "--set --rcheck --update --remove", 0, take_check, NEGATES},
	{"recent", "--name", 1, take_recent_name, false},
	{"recent", "--mask", 1, take_mask, false},
	{"recent", "--rsource --rdest", 0, take_counted_side, false},
	{"recent", "--seconds", 1, take_seconds, false},
	{"recent", "--hitcount", 1, take_hit_count, false},
	{"recent", "--reap", 0, NULL, false},
	{"rpfilter", "--invert", 0, take_inversion, false},
	{"rpfilter", "--validmark --loose --accept-local", 0, NULL, false},
};

static const struct iptables_option *find_iptables_option(struct option_reader *reader)
{
	for (const struct iptables_option *option = options; option < options + ARRAY_SIZE(options);
	     option++) {
		char *rest, *module;

		if (!word_listed(option->names, reader->option))
			continue;
		if (!option->modules)
			return option;
		/* Options of these modules are valid only for the most recent -m. */
		if (word_listed("limit hashlimit connlimit recent rpfilter", option->modules)) {
			if (!word_listed(option->modules, reader->module.name))
				return NULL;
			return option;
		}
		rest = arena_strdup(&reader->firewall->arena, option->modules);
		while ((module = strsep(&rest, " ")))
			if (word_listed(reader->modules, module))
				return option;
	}
	return NULL;
}

static bool next_is(const struct line_words *words, const char *letters)
{
	return words->next < words->nr && *words->items[words->next] &&
	       strchr(letters, *words->items[words->next]);
}

static void take_iptables_option(struct option_reader *reader, struct line_words *words)
{
	const struct iptables_option *option;
	size_t nr = 0;

	reader->option = next_word(words);
	reader->negated = strcmp(reader->option, "!") == 0;
	if (reader->negated)
		reader->option = next_word(words);
	reader->values[0] = reader->values[1] = "";
	if (strncmp(reader->option, "--", 2) == 0 && strchr(reader->option, '=')) {
		reader->values[nr++] = strchr(reader->option, '=') + 1;
		reader->option = import_text(reader->firewall, "%.*s",
					     (int)strcspn(reader->option, "="), reader->option);
	}
	option = find_iptables_option(reader);
	if (!option) {
		/* Collect the unknown option's values, up to the next option. A log prefix may
		 * itself begin with '-' or '!'. */
		while (words->next < words->nr &&
		       (!next_is(words, "-!") || (!nr && option_has(reader, "-prefix")))) {
			const char *value = next_word(words);

			if (nr < ARRAY_SIZE(reader->values))
				reader->values[nr++] = value;
		}
		if (reader->negated || !take_target_option(reader))
			unsupported_option(reader);
		return;
	}
	/* Before iptables 1.4.3, "!" came after the option. */
	if (option->negates && option->values && words->next < words->nr &&
	    strcmp(words->items[words->next], "!") == 0) {
		reader->negated = !reader->negated;
		words->next++;
	}
	while (nr < option->values && words->next < words->nr)
		reader->values[nr++] = next_word(words);
	if (nr != option->values || (reader->negated && !option->negates))
		unsupported_option(reader);
	else if (option->take)
		option->take(reader);
}

void read_iptables_options(struct firewall *firewall, struct import_rule *rule, uint8_t family,
			   struct line_words *words)
{
	struct option_reader reader = {.firewall = firewall,
				       .rule = rule,
				       .v6 = family == FAMILY_V6,
				       .modules = "-",
				       .hours = {.days = EVERY_DAY, .stop = MINUTES_IN_DAY}};

	rule_family(firewall, rule, family);
	while (words->next < words->nr)
		take_iptables_option(&reader, words);
	finish_module(&reader);
	/* An option such as --kerneltz changes the meaning of the hours. */
	if (word_listed(reader.modules, "time") && !reader.has_unsupported_option)
		rule_field(firewall, rule, MATCH_MINUTE,
			   schedule_minutes(&firewall->arena, reader.hours), false);
	/* Even without an option, this module matches only some packets. */
	if (word_listed(reader.modules, "rt"))
		rule_unsupported(firewall, rule, "-m rt");
	if (word_listed(reader.modules, "helper") && !rule->related_to)
		rule_unsupported(firewall, rule, "-m helper");
	/* iptables also takes short forms of --jump and --goto, such as "-jDROP". */
	for (size_t i = 0; i < words->nr && !reader.target; i++) {
		const char *word = words->items[i] + strspn(words->items[i], "-");

		if (word != words->items[i] && (*word == 'j' || strncmp(word, "go", 2) == 0 ||
						(*word == 'g' && word == words->items[i] + 1)))
			rule_unknown(firewall, rule, words->items[i]);
	}
	rule_finish(firewall, rule);
}
