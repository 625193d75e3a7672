// SPDX-License-Identifier: GPL-2.0
/* Reads the output of iptables-save, ip6tables-save and `ipset save`. See iptables-save(8),
 * iptables-extensions(8), ipset(8). */
#include <errno.h>
#include <string.h>

#include "ctl/cli/input.h"
#include "firewall.h"
#include "policy/language/words.h"
#include "util.h"

#define MAX_BYTES (64U << 20)
#define MAX_WORDS 512

struct iptables_reader {
	struct firewall *firewall;
	const char *file;
	unsigned int line;
	uint8_t family;
	const char *table; /* "4" or "6" for the table filter; NULL: a table that is skipped */
	char *words[MAX_WORDS];
	size_t nr;
	size_t next;
	/* State of the current rule: */
	struct import_rule *rule;
	const char *option; /* the one being read */
	bool negated;
	bool target_read;
	uint32_t seconds; /* the --seconds of `recent` */
	uint32_t hitcount;
};

static const char *reader_place(struct iptables_reader *reader)
{
	return import_text(reader->firewall, "%s:%u", reader->file, reader->line);
}

/* Cuts a line into words; quotes keep blanks together. */
static void cut_line(struct iptables_reader *reader, char *line)
{
	char *to;

	reader->nr = reader->next = 0;
	while (reader->nr < MAX_WORDS) {
		char quote = 0;

		line += strspn(line, " \t\r");
		if (!*line)
			return;
		reader->words[reader->nr++] = to = line;
		for (; *line && (quote || !strchr(" \t\r", *line)); line++) {
			if (*line == quote || (!quote && *line == '"'))
				quote = quote ? 0 : *line;
			else
				*to++ = *line == '\\' && line[1] ? *++line : *line;
		}
		line += *line != 0;
		*to = '\0';
	}
}

static const char *next_word(struct iptables_reader *reader)
{
	return reader->next < reader->nr ? reader->words[reader->next++] : "";
}

/* An option that this program does not know, with its values. */
static void unsaid_option(struct iptables_reader *reader, const char *value)
{
	rule_unsaid(reader->firewall, reader->rule,
		    import_text(reader->firewall, "%s%s%s%s", reader->negated ? "! " : "",
				reader->option, *value ? " " : "", value));
}

/* ---- Options --------------------------------------------------------------------------------- */

static void take_addresses(struct iptables_reader *reader, bool destination)
{
	_cleanup_free_ char *list = must_have(strdup(next_word(reader)));
	struct ranges *sets = arena_new(&reader->firewall->arena, struct ranges, 2);
	char *rest = list, *word;

	while ((word = strsep(&rest, ",")))
		if (!addresses_add(&reader->firewall->arena, sets, word)) {
			unsaid_option(reader, word);
			return;
		}
	for (size_t i = 0; i < 2; i++) {
		ranges_tidy(&sets[i]);
		if (sets[i].nr)
			rule_field(reader->firewall, reader->rule, address_field(destination, i),
				   &sets[i], reader->negated);
	}
}
static void take_source(struct iptables_reader *reader)
{
	take_addresses(reader, false);
}
static void take_destination(struct iptables_reader *reader)
{
	take_addresses(reader, true);
}

static void take_protocol(struct iptables_reader *reader)
{
	const char *word = next_word(reader);
	unsigned int protocol;

	if (strcmp(word, "all") == 0 || strcmp(word, "0") == 0)
		return;
	if (protocol_number(word, &protocol) < 0)
		unsaid_option(reader, word);
	else
		rule_range(reader->firewall, reader->rule, MATCH_PROTOCOL, protocol, protocol,
			   reader->negated);
}

static void take_destination_port(struct iptables_reader *reader)
{
	rule_ports(reader->firewall, reader->rule, MATCH_DESTINATION_PORT, next_word(reader),
		   reader->negated);
}
static void take_source_port(struct iptables_reader *reader)
{
	rule_ports(reader->firewall, reader->rule, MATCH_SOURCE_PORT, next_word(reader),
		   reader->negated);
}

static void take_icmp(struct iptables_reader *reader)
{
	bool v6 = reader->family == FAMILY_V6;
	const char *word = next_word(reader);
	struct number_range range;

	if (strcmp(word, "any") == 0 || (!v6 && strcmp(word, "255") == 0))
		return;
	if (icmp_parse(word, v6, &range) < 0)
		unsaid_option(reader, word);
	else
		rule_range(reader->firewall, reader->rule, v6 ? MATCH_ICMP6 : MATCH_ICMP, range.low,
			   range.high, reader->negated);
}

static void take_in(struct iptables_reader *reader)
{
	rule_interface(reader->firewall, reader->rule, false, next_word(reader), reader->negated);
}
static void take_out(struct iptables_reader *reader)
{
	rule_interface(reader->firewall, reader->rule, true, next_word(reader), reader->negated);
}

static const struct word states[] = {
	{"NEW", STATE_NEW},	   {"ESTABLISHED", STATE_ESTABLISHED}, {"RELATED", STATE_RELATED},
	{"INVALID", STATE_OTHERS}, {"UNTRACKED", STATE_OTHERS},	       {NULL, 0}};

static void take_state(struct iptables_reader *reader)
{
	const char *value = next_word(reader);
	_cleanup_free_ char *list = must_have(strdup(value));
	char *rest = list, *word;
	int mask = 0;

	while ((word = strsep(&rest, ","))) {
		int state = word_value(states, word);

		if (state < 0) {
			unsaid_option(reader, value);
			return;
		}
		mask |= state;
	}
	reader->rule->states &= reader->negated ? STATES & ~mask : mask;
}

static uint8_t flags_of_text(const char *value)
{
	static const struct word flags[] = {{"FIN", 1},	 {"SYN", 2},  {"RST", 4},
					    {"PSH", 8},	 {"ACK", 16}, {"URG", 32},
					    {"ALL", 63}, {"NONE", 0}, {NULL, 0}};
	_cleanup_free_ char *list = must_have(strdup(value));
	char *rest = list, *word;
	int mask = 0;

	while ((word = strsep(&rest, ",")))
		mask |= word_value(flags, word) > 0 ? word_value(flags, word) : 0;
	return (uint8_t)mask;
}

static void take_flags(struct iptables_reader *reader)
{
	uint8_t mask = flags_of_text(next_word(reader)), value = flags_of_text(next_word(reader));

	rule_tcp_flags(reader->firewall, reader->rule, mask, value, reader->negated);
}
static void take_syn(struct iptables_reader *reader)
{
	rule_tcp_flags(reader->firewall, reader->rule, 0x17, 0x02, reader->negated);
}

static void take_set(struct iptables_reader *reader)
{
	const char *name = next_word(reader), *side = next_word(reader);
	struct import_group *group = group_find(reader->firewall, name);

	if (group && (strcmp(side, "src") == 0 || strcmp(side, "dst") == 0))
		rule_group(reader->firewall, reader->rule, *side == 'd', group, reader->negated);
	else
		unsaid_option(
			reader,
			import_text(reader->firewall, "%s %s%s", name, side,
				    group ? ""
					  : " (give the output of `ipset save` as a file, too)"));
}

/* Reads "3/min" or "10/sec". hashlimit's rates in bytes are not supported. */
static void take_rate(struct iptables_reader *reader)
{
	static const struct word units[] = {{"s", 1}, {"m", 60}, {"h", 3600}, {NULL, 0}};
	const char *value = next_word(reader), *slash = strchr(value, '/');
	char unit[] = {slash ? slash[1] : 's', '\0'};
	int seconds = word_value(units, unit);
	char *end;
	unsigned long rate = strtoul(value, &end, 10);

	if (*unit == 'd' && rate) { /* "1/day" */
		rate = (rate + 23) / 24;
		seconds = 3600;
	}
	if (!rate || rate > 1000000000 || seconds < 0 || (*end && end != slash)) {
		unsaid_option(reader, value);
		return;
	}
	reader->rule->limit.rate = (uint32_t)rate;
	reader->rule->limit.seconds = (uint32_t)seconds;
	if (!reader->rule->limit.burst)
		reader->rule->limit.burst = 5; /* the default of both modules */
	reader->rule->limit.over = strstr(reader->option, "above") != NULL || reader->negated;
}

static uint32_t take_number(struct iptables_reader *reader)
{
	uint64_t value = 0;

	number_parse(next_word(reader), 1000000000, &value);
	return (uint32_t)value;
}

static void take_burst(struct iptables_reader *reader)
{
	reader->rule->limit.burst = take_number(reader);
}
static void take_mode(struct iptables_reader *reader)
{
	reader->rule->limit.per_source = strstr(next_word(reader), "srcip") != NULL;
}

static void take_connections(struct iptables_reader *reader)
{
	uint32_t max = take_number(reader);

	if (reader->negated || !max) {
		unsaid_option(reader, "");
		return;
	}
	reader->rule->max_flows = max;
	remark(reader->firewall, reader_place(reader),
	       "counts the connections of all sources together");
}

static void take_seconds(struct iptables_reader *reader)
{
	reader->seconds = take_number(reader);
}
static void take_hitcount(struct iptables_reader *reader)
{
	reader->hitcount = take_number(reader);
}

/* Reads an address type. LOCAL is treated as any unicast address. */
static void take_kind(struct iptables_reader *reader)
{
	static const char *const many[2][2] = {{"224.0.0.0/4", "ff00::/8"},
					       {"255.255.255.255", NULL}};
	const char *kind = next_word(reader);
	bool multicast = strcasecmp(kind, "MULTICAST") == 0;
	bool broadcast = strcasecmp(kind, "BROADCAST") == 0;
	bool unicast = strcasecmp(kind, "LOCAL") == 0 || strcasecmp(kind, "UNICAST") == 0;
	bool v6 = reader->family == FAMILY_V6;
	struct ranges *set = arena_alloc(&reader->firewall->arena, sizeof(*set));
	struct number_range range;
	uint8_t family;

	if (strstr(reader->option, "src") || !(multicast || broadcast || unicast)) {
		unsaid_option(reader, kind);
		return;
	}
	for (size_t i = 0; i < 2; i++)
		if ((unicast || broadcast == (i == 1)) && many[i][v6] &&
		    addresses_parse(many[i][v6], &family, &range) == 0)
			ranges_add(&reader->firewall->arena, set, range.low, range.high);
	ranges_tidy(set);
	rule_field(reader->firewall, reader->rule, address_field(true, v6), set,
		   reader->negated != unicast);
}

static void take_comment(struct iptables_reader *reader)
{
	reader->rule->comment = import_text(reader->firewall, "%s", next_word(reader));
}

static void skip_word(struct iptables_reader *reader)
{
	next_word(reader);
}
/* dfw always drops packets whose routing header has segments left. */
static void take_route(struct iptables_reader *reader)
{
	skip_word(reader);
	if (reader->negated)
		unsaid_option(reader, "");
	else
		rule_never(reader->rule);
}
static void skip_nothing(struct iptables_reader *reader)
{
	(void)reader;
}
static void take_module(struct iptables_reader *reader)
{
	skip_word(reader);
	reader->target_read = false;
}

static void take_target(struct iptables_reader *reader)
{
	static const struct word verdicts[] = {
		{"ACCEPT", VERDICT_ACCEPT}, {"DROP", VERDICT_DROP},   {"REJECT", VERDICT_REJECT},
		{"RETURN", VERDICT_RETURN}, {"TARPIT", VERDICT_DROP}, {NULL, 0}};
	/* These go on with the next rule. */
	static const char *const others[] = {"LOG",	 "NFLOG",    "ULOG",	"MARK", "CONNMARK",
					     "CLASSIFY", "TCPMSS",   "SET",	"CT",	"DSCP",
					     "TOS",	 "CHECKSUM", "SECMARK", "TRACE"};
	const char *target = next_word(reader);
	int verdict = word_value(verdicts, target);
	struct import_rule *rule = reader->rule;

	reader->target_read = true;
	if (verdict >= 0) {
		rule->verdict = (enum verdict)verdict;
		return;
	}
	if (chain_find(reader->firewall, reader->table, target)) {
		rule->verdict = strchr(reader->option, 'g') ? VERDICT_GOTO : VERDICT_JUMP;
		rule->target = import_text(reader->firewall, "%s", target);
		return;
	}
	for (size_t i = 0; i < ARRAY_SIZE(others); i++)
		if (strcmp(target, others[i]) == 0) {
			rule->log = i < 3;
			return;
		}
	remark(reader->firewall, reader_place(reader), "drops: no policy can say: -j %s", target);
	rule->verdict = VERDICT_DROP;
}

static const struct {
	const char *name;
	void (*take)(struct iptables_reader *reader);
} options[] = {
	{"-s", take_source},
	{"--source", take_source},
	{"--src-range", take_source},
	{"-d", take_destination},
	{"--destination", take_destination},
	{"--dst-range", take_destination},
	{"-p", take_protocol},
	{"--protocol", take_protocol},
	{"-i", take_in},
	{"--in-interface", take_in},
	{"--physdev-in", take_in},
	{"-o", take_out},
	{"--out-interface", take_out},
	{"--physdev-out", take_out},
	{"-m", take_module},
	{"--match", take_module},
	{"--dport", take_destination_port},
	{"--dports", take_destination_port},
	{"--destination-port", take_destination_port},
	{"--destination-ports", take_destination_port},
	{"--sport", take_source_port},
	{"--sports", take_source_port},
	{"--source-port", take_source_port},
	{"--source-ports", take_source_port},
	{"--icmp-type", take_icmp},
	{"--icmpv6-type", take_icmp},
	{"--state", take_state},
	{"--ctstate", take_state},
	{"--tcp-flags", take_flags},
	{"--syn", take_syn},
	{"--match-set", take_set},
	{"--limit", take_rate},
	{"--hashlimit", take_rate},
	{"--hashlimit-upto", take_rate},
	{"--hashlimit-above", take_rate},
	{"--limit-burst", take_burst},
	{"--hashlimit-burst", take_burst},
	{"--hashlimit-mode", take_mode},
	{"--hashlimit-name", skip_word},
	{"--hashlimit-htable-expire", skip_word},
	{"--hashlimit-htable-size", skip_word},
	{"--hashlimit-htable-max", skip_word},
	{"--hashlimit-htable-gcinterval", skip_word},
	{"--connlimit-above", take_connections},
	{"--connlimit-mask", skip_word},
	{"--connlimit-saddr", skip_nothing},
	{"--set", skip_nothing},
	{"--update", skip_nothing},
	{"--rcheck", skip_nothing},
	{"--name", skip_word},
	{"--mask", skip_word},
	{"--rsource", skip_nothing},
	{"--seconds", take_seconds},
	{"--hitcount", take_hitcount},
	{"--rt-type", take_route},
	{"--dst-type", take_kind},
	{"--src-type", take_kind},
	{"--pkt-type", take_kind},
	{"--comment", take_comment},
	{"-j", take_target},
	{"--jump", take_target},
	{"-g", take_target},
	{"--goto", take_target},
};

static void take_iptables_option(struct iptables_reader *reader)
{
	reader->option = next_word(reader);
	reader->negated = strcmp(reader->option, "!") == 0;
	if (reader->negated)
		reader->option = next_word(reader);
	for (size_t i = 0; i < ARRAY_SIZE(options); i++)
		if (strcmp(options[i].name, reader->option) == 0) {
			options[i].take(reader);
			return;
		}
	/* Options after a target belong to it, and only say how it logs or rejects. */
	if (!reader->target_read)
		unsaid_option(reader, reader->next < reader->nr ? reader->words[reader->next] : "");
	while (reader->next < reader->nr && reader->words[reader->next][0] != '-' &&
	       reader->words[reader->next][0] != '!')
		reader->next++;
}

/* `recent` drops from the n-th packet within some seconds. Half of these packets become the burst
 * and the rest the rate, so the limit passes no more than `recent`. */
static void finish_recent(struct iptables_reader *reader)
{
	struct limit *limit = &reader->rule->limit;
	uint32_t max = reader->hitcount ? reader->hitcount - 1 : 0;

	if (!reader->hitcount && !reader->seconds)
		return;
	*limit = (struct limit){.burst = max > 2 ? max / 2 : 1, .per_source = true, .over = true};
	if (max > limit->burst && reader->seconds) {
		uint64_t rest = max - limit->burst;

		limit->seconds = rest * 60 >= reader->seconds ? 60 : 3600;
		limit->rate = (uint32_t)(rest * limit->seconds / reader->seconds);
	}
	if (limit->rate) {
		remark(reader->firewall, reader_place(reader),
		       "counts by a rate: %u/%s, %u at once", limit->rate,
		       limit->seconds == 60 ? "minute" : "hour", limit->burst);
		return;
	}
	*limit = (struct limit){};
	reader->negated = false;
	reader->option = "-m recent";
	unsaid_option(reader, "");
}

/* ---- Lines ----------------------------------------------------------------------------------- */

static void read_iptables_rule(struct iptables_reader *reader)
{
	const char *chain_name = next_word(reader), *name = chain_name;
	struct import_chain *chain;
	char lower[32];
	size_t nr = 0;

	if (strncmp(name, "ufw-", 4) == 0 || strncmp(name, "ufw6-", 5) == 0)
		name = strchr(name, '-') + 1;
	for (; name[nr] && nr < sizeof(lower) - 1; nr++)
		lower[nr] = (char)(name[nr] >= 'A' && name[nr] <= 'Z' ? name[nr] | 0x20 : name[nr]);
	lower[nr] = '\0';
	chain = chain_add(reader->firewall, reader->table, chain_name, reader->family);
	reader->rule = list_push(&reader->firewall->arena, &chain->rules);
	reader->rule->states = STATES;
	reader->rule->place = reader_place(reader);
	reader->rule->name = import_text(reader->firewall, "%s-%u", lower, reader->line);
	reader->target_read = false;
	reader->seconds = reader->hitcount = 0;
	while (reader->next < reader->nr)
		take_iptables_option(reader);
	finish_recent(reader);
}

/* ":INPUT DROP [0:0]" */
static void read_iptables_chain(struct iptables_reader *reader, const char *name,
				const char *policy)
{
	static const struct word hooks[] = {{"INPUT", HOOK_INPUT},
					    {"OUTPUT", HOOK_OUTPUT},
					    {"FORWARD", HOOK_FORWARD},
					    {NULL, 0}};
	struct import_chain *chain =
		chain_add(reader->firewall, reader->table, name, reader->family);
	int hook = word_value(hooks, name);

	chain->hook = hook < 0 ? HOOK_NONE : (enum import_hook)hook;
	chain->drops = strcmp(policy, "DROP") == 0;
	chain->place = reader_place(reader);
	chain->rules.nr = 0;
}

/* Returns whether the rest of an ipset's line has this option. */
static bool has_option(const struct iptables_reader *reader, const char *option)
{
	for (size_t i = reader->next; i < reader->nr; i++) {
		if (strcmp(reader->words[i], option) == 0)
			return true;
		/* In "add", a text follows this word. */
		i += strcmp(reader->words[i], "comment") == 0 &&
		     strcmp(reader->words[0], "add") == 0;
	}
	return false;
}

/* "create NAME hash:ip netmask 24". With a mask, each listed address stands for many. */
static void read_ipset(struct iptables_reader *reader)
{
	struct import_group *group = group_add(reader->firewall, next_word(reader));

	group->changes = true;
	if (has_option(reader, "netmask") || has_option(reader, "bitmask"))
		group->unsaid =
			import_text(reader->firewall, "the mask of the set %s", group->name);
}

/* "add NAME 10.0.0.0/8 timeout 60 nomatch" */
static void read_ipset_member(struct iptables_reader *reader)
{
	struct import_group *group = group_add(reader->firewall, next_word(reader));
	const char *member = next_word(reader);

	group_enter(reader->firewall, group, member, has_option(reader, "nomatch"));
	group->changes = false;
}

static void read_iptables_line(struct iptables_reader *reader, char *line)
{
	const char *word;

	cut_line(reader, line);
	word = next_word(reader);
	if (*word == '[') /* counters */
		word = next_word(reader);
	if (!*word || *word == '#' || strcmp(word, "COMMIT") == 0)
		return;
	if (*word == '*') {
		/* Only "*filter" is read. The other tables change packets, and rarely drop them. */
		reader->table = strcmp(word, "*filter") != 0  ? NULL
				: reader->family == FAMILY_V6 ? "6"
							      : "4";
	} else if (strcmp(word, "create") == 0) {
		read_ipset(reader);
	} else if (strcmp(word, "add") == 0) {
		read_ipset_member(reader);
	} else if (!reader->table) {
		if (strcmp(reader->words[reader->nr - 1], "DROP") == 0)
			remark(reader->firewall, reader_place(reader),
			       "left out: only the table filter is read");
	} else if (*word == ':') {
		read_iptables_chain(reader, word + 1, next_word(reader));
	} else if (strcmp(word, "-A") == 0 || strcmp(word, "--append") == 0) {
		read_iptables_rule(reader);
	} else {
		remark(reader->firewall, reader_place(reader), "left out: %s", word);
	}
}

/* Guesses the family. A file names it at most in a comment. */
static uint8_t family_of_text(const char *text)
{
	static const char *const signs[] = {"ip6tables", "ipv6-icmp", "icmpv6", "icmp6", "::"};

	for (size_t i = 0; i < ARRAY_SIZE(signs); i++)
		if (strstr(text, signs[i]))
			return FAMILY_V6;
	return FAMILY_V4;
}

int read_iptables_text(struct firewall *firewall, const char *file, uint8_t family, char *text)
{
	struct iptables_reader *reader = arena_alloc(&firewall->arena, sizeof(*reader));
	char *rest = text, *line;

	reader->firewall = firewall;
	reader->file = file;
	reader->family = family ? family : family_of_text(text);
	while ((line = strsep(&rest, "\n"))) {
		reader->line++;
		read_iptables_line(reader, line);
	}
	for (size_t i = 0; i < firewall->groups.nr; i++)
		group_settle(&firewall->arena, firewall->groups.items[i]);
	return 0;
}

int read_iptables(struct firewall *firewall, const char *file)
{
	_cleanup_free_ char *text = NULL;
	size_t nr;

	if (input_read(file, MAX_BYTES, &text, &nr) != EXIT_DONE)
		return -EINVAL;
	return read_iptables_text(firewall, file, 0, text);
}
