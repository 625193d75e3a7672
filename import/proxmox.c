// SPDX-License-Identifier: GPL-2.0
/* Imports the firewall of Proxmox VE: cluster.fw and a file for each guest, in /etc/pve/firewall;
 * see pve-firewall(8). Proxmox VE ignores a rule that has an error, so this parser must reject
 * exactly the same rules. Its iptables and nftables backends differ in what they accept. */
#include <ctype.h>
#include <errno.h>
#include <glob.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/addr.h"
#include "common/base/file.h"
#include "common/base/log.h"
#include "policy/language/build.h"
#include "import/proxmox.h"
#include "common/base/util.h"
#include "import/netdb_names.h"

#define MAX_BYTES      (16U << 20)
#define MAX_PORTS      15   /* ports in one list; a range counts as two */
#define STEPS_PER_RULE 2048 /* average number of lines that name lookups may scan per rule */
#define MAX_GROUP_NAME 18
#define MAX_SET_NAME   64

/* A line of a section. The heading of a section is a line without text. */
struct line {
	const char *section; /* "rules", "group web", "ipset partners", in lower case */
	const char *text;
	const char *comment;
	const char *place;
	unsigned int nr;
	bool used;
	bool commented; /* the line ends in a comment, even an empty one */
};

struct file {
	const char *machine; /* whose file it is: a VM id such as "100", or "" for cluster.fw */
	bool nftables;	     /* parse as the nftables backend does, which accepts more syntax */
	LIST_OF(struct line) lines;
};

enum rule_option {
	NIC,
	PROTOCOL,
	PORTS,
	SOURCE_PORTS,
	SOURCE,
	DESTINATION,
	LOG_LEVEL,
	ICMP_TYPE,
	RULE_OPTIONS
};

struct proxmox_reader {
	struct firewall *firewall;
	struct file *cluster;
	struct file *machine;
	struct file *sdn; /* the IP sets of Proxmox SDN; NULL: not known */
	const char *nic;  /* "net0", or a node's device */
	bool follows;	  /* reading for dfw-follow, not for `dfwctl import` */
	bool forwards;	  /* read only FORWARD rules, into both chains */
	struct proxmox_files given;
	size_t steps;
	struct import_chain *chains[2];
	/* The current rule: */
	struct file *file;
	struct line *line;
	const char *options[RULE_OPTIONS];
	const char *unknown; /* the invalid part for which the rule is ignored, or NULL */
	bool is_foreign;     /* that is an option or a macro which dfw does not know */
	bool only_v6;	     /* the rule's macro is only for IPv6 */
	struct import_rule *rule;
};

/* ---- Files ----------------------------------------------------------------------------------- */

static char *trimmed(char *text)
{
	char *end = text + strlen(text);

	while (end > text && strchr(" \t\r", end[-1]))
		*--end = '\0';
	return text + strspn(text, " \t\r");
}

static bool is_proxmox_name(const char *name, size_t max)
{
	const size_t nr = strlen(name);

	return nr <= max && isalpha((unsigned char)*name) &&
	       strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-_") == nr;
}

/* Returns the section that the line begins, or NULL if it is not a heading. Proxmox VE treats a
 * heading that is not allowed in this file as a bad line of the current section. Returns "" for an
 * invalid name; the lines below it are ignored. */
static const char *heading_of(struct firewall *firewall, const struct file *file, const char *line,
			      bool commented)
{
	const bool cluster = !*file->machine;
	const bool has_sets = cluster || isdigit((unsigned char)*file->machine) ||
			      strcmp(file->machine, "sdn") == 0;
	char *name, *kind;

	if (*line != '[' || line[strlen(line) - 1] != ']')
		return NULL;
	name = arena_strdup(&firewall->arena, line + 1);
	name[strlen(name) - 1] = '\0';
	for (char *letter = name; *letter; letter++)
		*letter = (char)tolower((unsigned char)*letter);
	kind = strsep(&name, " \t");
	if (!name) {
		if (!commented &&
		    (word_listed("options rules", kind) || (has_sets && streq(kind, "aliases"))))
			return kind;
		return NULL;
	}
	name += strspn(name, " \t");
	if (!*name || strpbrk(name, " \t") || !has_sets)
		return NULL;
	if (!streq(kind, "ipset") && !(cluster && streq(kind, "group")))
		return NULL;
	if (is_proxmox_name(name, *kind == 'g' ? MAX_GROUP_NAME : MAX_SET_NAME))
		return import_text(firewall, "%s %s", kind, name);
	return "";
}

/* A second set or group of one name replaces the first. */
static void drop_replaced_sections(struct firewall *firewall, struct file *file)
{
	struct hash_table later = {};

	for (size_t i = file->lines.nr; i-- > 0;) {
		struct line *line = &file->lines.items[i];

		if (hash_table_find_name(&later, line->section))
			line->section = "";
		else if (!*line->text && strchr(line->section, ' '))
			hash_table_add_name(&firewall->arena, &later, line->section, line);
	}
}

static struct file *read_proxmox_lines(struct firewall *firewall, const char *name,
				       const char *machine, const char *text)
{
	struct file *file = arena_alloc(&firewall->arena, sizeof(*file));
	char *rest = arena_strdup(&firewall->arena, text), *comment;
	const char *section = "";

	file->machine = machine;
	for (unsigned int nr = 1; (comment = strsep(&rest, "\n")); nr++) {
		const char *line = trimmed(strsep(&comment, "#"));
		const char *heading = heading_of(firewall, file, line, comment);
		struct line entry = {.text = line, .nr = nr, .commented = comment != NULL};

		if (!*line)
			continue;
		section = string_or(heading, section);
		entry.section = section;
		entry.place = import_text(firewall, "%s:%u", name, nr);
		if (heading && *heading) {
			entry.text = "";
			entry.used = true;
		}
		if (comment && *trimmed(comment))
			entry.comment = trimmed(comment);
		*list_push(&firewall->arena, &file->lines) = entry;
	}
	drop_replaced_sections(firewall, file);
	return file;
}

static bool is_proxmox_number(const char *text)
{
	return *text && !text[strspn(text, "0123456789")];
}

/* Returns "1" or "0" for a word such as "Yes" or "off", and else the text. */
static const char *proxmox_boolean(const char *text)
{
	static const char *const words[] = {"on", "off", "yes", "no", "true", "false"};

	for (size_t i = 0; i < ARRAY_SIZE(words); i++)
		if (strcasecmp(text, words[i]) == 0)
			return i % 2 ? "0" : "1";
	return text;
}

static bool is_option_value(const struct file *file, const char *name, const char *value)
{
	if (strncmp(name, "policy", 6) == 0)
		return !strcasecmp(value, "accept") || !strcasecmp(value, "drop") ||
		       (!strcasecmp(value, "reject") && strcmp(name, "policy_forward") != 0);
	if (strncmp(name, "log", 3) == 0 || strcmp(name, "layer2_protocols") == 0)
		return true;
	if (*file->machine)
		return word_listed("0 1", value);
	return is_proxmox_number(value);
}

/* Returns the last value of an option such as "enable: 1", or `initial`. Proxmox VE ignores a line
 * with a comment, or with another value than it knows. */
static const char *option(struct file *file, const char *name, const char *initial)
{
	const size_t nr = strlen(name);

	for (size_t i = 0; i < file->lines.nr; i++) {
		struct line *line = &file->lines.items[i];

		if (strcmp(line->section, "options") == 0 &&
		    strncasecmp(line->text, name, nr) == 0 && line->text[nr] == ':') {
			const char *value =
				line->text + nr + 1 + strspn(line->text + nr + 1, " \t");

			if (file->nftables)
				value = proxmox_boolean(value);
			line->used = !line->commented && is_option_value(file, name, value);
			if (line->used)
				initial = value;
		}
	}
	return initial;
}

static bool option_is(struct file *file, const char *name, const char *value)
{
	return strcasecmp(option(file, name, ""), value) == 0;
}

/* Enforces the limit on rules. The file's size is no bound, since each line can include a whole
 * security group. */
static bool has_too_many_rules(struct proxmox_reader *reader)
{
	const size_t max = reader->given.max_rules;

	if (max && !reader->firewall->refusal &&
	    (reader->chains[0]->rules.nr + reader->chains[1]->rules.nr > max ||
	     reader->steps > max * STEPS_PER_RULE))
		reader->firewall->refusal = import_text(
			reader->firewall, "they are more than %zu, or take too long", max);
	return max && reader->firewall->refusal;
}

/* ---- Addresses ------------------------------------------------------------------------------- */

/* Returns the n-th file in which to look up an alias or set: the guest's, cluster.fw, or the SDN's
 * sets. Returns NULL if that file does not apply, as when the name's prefix ("guest/", "dc/" or
 * "sdn/") selects another. */
static struct file *scope_of(struct proxmox_reader *reader, const char *name, size_t n)
{
	static const char *const scopes[] = {"guest/", "dc/", "sdn/"};
	struct file *const files[] = {reader->file == reader->cluster ? NULL : reader->machine,
				      reader->cluster, reader->sdn};

	if (!strchr(name, '/') || strncmp(name, scopes[n], strlen(scopes[n])) == 0)
		return files[n];
	return NULL;
}

/* Whether the current rule can refer to an alias or set. The iptables backend requires it to be
 * defined earlier in the file. */
static bool is_known_by_now(const struct proxmox_reader *reader, const struct file *file,
			    const struct line *line)
{
	return file != reader->file || !reader->line || line->nr < reader->line->nr ||
	       file->nftables;
}

static const char *local_name(const char *name)
{
	if (strchr(name, '/'))
		return strchr(name, '/') + 1;
	return name;
}

/* Whether the text is an address, or a prefix with its length. It may have host bits. */
static bool is_proxmox_prefix(const char *text)
{
	struct number_range range;
	uint8_t family;

	return !strchr(text, '-') &&
	       (!strchr(text, '/') || is_proxmox_number(strchr(text, '/') + 1)) &&
	       addresses_parse(text, &family, &range) == 0;
}

/* Resolves an alias, defined by a line such as "office 10.20.0.0/16" in [ALIASES]. Returns its
 * address, or `name` itself if there is none. */
static const char *without_alias(struct proxmox_reader *reader, const char *name)
{
	const char *wanted = local_name(name), *found = NULL;
	const size_t nr = strlen(wanted);

	/* Skip the search for literal addresses, of which a set may have many. */
	if (strpbrk(name, ".:"))
		return name;
	for (size_t n = 0; n < 2 && !found && nr; n++) {
		struct file *file = scope_of(reader, name, n);

		for (size_t i = 0; file && i < file->lines.nr; i++, reader->steps++) {
			struct line *line = &file->lines.items[i];
			const char *address;

			if (strcmp(line->section, "aliases") != 0 ||
			    !is_known_by_now(reader, file, line) ||
			    strncasecmp(line->text, wanted, nr) != 0 ||
			    !isblank((unsigned char)line->text[nr]))
				continue;
			address = line->text + nr + 1;
			if (file->nftables)
				address += strspn(address, " \t");
			if (is_proxmox_prefix(address)) {
				found = address;
				line->used = true;
			}
		}
	}
	return string_or(found, name);
}

/* Adds an entry of an IP set. Like Proxmox VE, ignores invalid entries, /0 prefixes and
 * duplicates. */
static void enter_set_line(struct proxmox_reader *scope, struct line *line,
			   struct import_group *group, struct hash_table *seen)
{
	const bool negated = *line->text == '!';
	const bool ranges = scope->given.nftables || scope->file == scope->sdn;
	const char *entry = line->text + negated + strspn(line->text + negated, " \t");
	struct number_range range;
	const char *text;
	uint8_t family;
	bool valid;

	scope->line = line;
	text = without_alias(scope, entry);
	if (ranges)
		valid = addresses_parse(text, &family, &range) == 0;
	else
		valid = is_proxmox_prefix(text) &&
			hash_table_add_name(&scope->firewall->arena, seen, entry, line) == line;
	if (!valid || strcmp(string_or(strchr(line->text, '/'), ""), "/0") == 0)
		diagnose(scope->firewall, RANK_NOTE, line->place,
			 "has no effect: Proxmox VE ignores it, since a set cannot have %s", text);
	else
		firewall_group_enter(scope->firewall, group, text, negated);
}

/* The iptables backend stores section names in lower case, so a reference with capitals finds
 * nothing. */
static bool is_in_section(const struct file *file, const struct line *line, const char *section)
{
	if (file->nftables)
		return strcasecmp(line->section, section) == 0;
	return streq(line->section, section);
}

/* Enters the lines of "[IPSET name]" into the group. Returns false if the file has no such set. */
static bool enter_set(struct proxmox_reader *reader, struct file *file, const char *name,
		      struct import_group *group)
{
	const char *section = import_text(reader->firewall, "ipset %s", name);
	struct proxmox_reader scope = *reader;
	struct hash_table seen = {};
	bool found = false;

	scope.steps = 0;
	scope.file = file; /* a set in cluster.fw cannot use a guest's aliases */
	for (size_t i = 0; i < file->lines.nr && !has_too_many_rules(reader);
	     i++, reader->steps++) {
		struct line *line = &file->lines.items[i];

		if (!is_in_section(file, line, section) ||
		    (!group && !is_known_by_now(reader, file, line)))
			continue;
		if (!group)
			return true;
		found = line->used = true;
		if (*line->text)
			enter_set_line(&scope, line, group, &seen);
		reader->steps += scope.steps;
		scope.steps = 0;
	}
	return found;
}

static void enter_networks(struct firewall *firewall, struct import_group *group, const char *text)
{
	char *rest = arena_strdup(&firewall->arena, text), *network;

	while ((network = strsep(&rest, " ")))
		firewall_group_enter(firewall, group, network, false);
}

static struct import_group *find_set(struct proxmox_reader *reader, const char *name)
{
	for (size_t n = 0; n < 3; n++) {
		struct file *file = scope_of(reader, name, n);
		const bool manages = file == reader->cluster && reader->given.network &&
				     strcmp(local_name(name), "management") == 0;
		struct import_group *group;
		const char *key;

		/* Unless cluster.fw defines the set "management", only built-in rules can use
		 * it. */
		if (!file || !(enter_set(reader, file, local_name(name), NULL) ||
			       (manages && strcmp(reader->file->machine, "implied") == 0)))
			continue;
		key = import_text(reader->firewall, "%s/%s", file->machine, local_name(name));
		group = firewall_group_find(reader->firewall, key);
		if (group)
			return group;
		group = firewall_group_add(reader->firewall, key, *file->machine ? key : key + 1);
		enter_set(reader, file, local_name(name), group);
		if (manages)
			enter_networks(reader->firewall, group, reader->given.network);
		group->changes = !group->entries.nr;
		return group;
	}
	return NULL;
}

static void ignore_rule(struct proxmox_reader *reader, const char *reason, const char *word)
{
	diagnose(reader->firewall, RANK_NOTE, reader->line->place,
		 "has no effect: Proxmox VE ignores it, since %s%s", reason, word);
	rule_never(reader->rule);
}

/* A later release of Proxmox VE may well know the word. */
static void leave_out_rule(struct proxmox_reader *reader, const char *word)
{
	diagnose(reader->firewall, RANK_NOTE, reader->line->place,
		 "has no effect: %s is unknown to dfw", word);
	rule_never(reader->rule);
}

/* Whether an address is valid in a rule: it must have no dotted netmask, and with iptables no host
 * bits. */
static bool is_rule_address(const struct proxmox_reader *reader, const char *text)
{
	struct dfw_addr address;
	uint32_t bits;

	return !strchr(text, '/') ||
	       (is_proxmox_prefix(text) &&
		(reader->given.nftables || prefix_parse(text, &address, &bits) != -EDOM));
}

/* A rule may leave out the last zeros of an address: "10/8" is 10.0.0.0/8. */
static const char *with_last_zeros(struct firewall *firewall, const char *word)
{
	const int bytes = (int)strspn(word, "0123456789.");
	int dots = 0;

	for (int i = 0; i < bytes; i++)
		if (word[i] == '.')
			dots++;
	if (bytes && dots < 3 && strchr("/", word[bytes]))
		return import_text(firewall, "%.*s%.*s%s", bytes, word, 6 - 2 * dots, ".0.0.0",
				   word + bytes);
	return word;
}

static void take_side(struct proxmox_reader *reader, const char *value, bool destination)
{
	struct firewall *firewall = reader->firewall;
	struct ranges *sets = arena_new(&firewall->arena, struct ranges, 2);
	struct import_group *group = NULL;
	char *rest = arena_strdup(&firewall->arena, value);
	const char *word;

	if (*value == '+')
		group = find_set(reader, value + 1);
	if (group) {
		rule_group(firewall, reader->rule, destination, group, false);
		return;
	}
	/* Ignore the rule if the alias or set is certainly undefined. Without the SDN
	 * configuration, an unknown "+name" might still be one of its sets. */
	if ((*value == '+' && reader->sdn) || strncmp(value, "+dc/", 4) == 0 ||
	    strncmp(value, "+guest/", 7) == 0 ||
	    (without_alias(reader, value) == value && !strpbrk(value, "+.:,") &&
	     !isdigit((unsigned char)*value))) {
		ignore_rule(reader, "there is no ", value);
		return;
	}
	if (*value == '+') {
		rule_unsupported(firewall, reader->rule,
				 import_text(firewall, "the addresses %s", value));
		return;
	}
	/* A comma-separated list cannot contain aliases, nor ranges with the iptables backend. */
	while ((word = strsep(&rest, ","))) {
		word = with_last_zeros(firewall, word);
		if ((strchr(value, ',') && strchr(value, '-') && !reader->given.nftables) ||
		    (strpbrk(word, ".:") && !is_rule_address(reader, word)) ||
		    !addresses_add(&firewall->arena, sets,
				   strchr(value, ',') ? word : without_alias(reader, word))) {
			ignore_rule(reader, "these are no addresses: ", value);
			return;
		}
	}
	ranges_tidy(&sets[0]);
	ranges_tidy(&sets[1]);
	if (sets[0].nr && sets[1].nr)
		ignore_rule(reader, "it mixes IPv4 and IPv6: ", value);
	rule_addresses(firewall, reader->rule, destination, sets, false);
}

/* ---- Rules ----------------------------------------------------------------------------------- */

/* Proxmox VE accepts names from /etc/services, but neither their aliases nor names in a range. */
static bool is_proxmox_port(char *item)
{
	const char *first = strsep(&item, ":");

	if (is_proxmox_number(first))
		return !item || is_proxmox_number(item);
	return !item && netdb_lookup(NETDB_OFFICIAL_PORT, first) >= 0;
}

static void take_proxmox_ports(struct proxmox_reader *reader, enum match_field field,
			       const char *text)
{
	const struct ranges *set = ports_parse(&reader->firewall->arena, text);
	char *rest = arena_strdup(&reader->firewall->arena, text), *item;
	size_t numbers = 0;

	while (set && (item = strsep(&rest, ","))) {
		numbers += strchr(item, ':') ? 2 : 1;
		if (!is_proxmox_port(item))
			set = NULL;
	}
	if (!set || (numbers > MAX_PORTS && !reader->given.nftables))
		ignore_rule(reader, "these are no ports, or too many: ", text);
	else
		rule_field(reader->firewall, reader->rule, field, set, false);
}

/* Proxmox VE accepts only the numbers and lower-case names in /etc/protocols. */
static bool is_proxmox_protocol(const char *text, unsigned int value)
{
	char digits[16];

	if (word_listed("0 tcp udp icmp icmpv6", text))
		return true;
	snprintf(digits, sizeof(digits), "%u", value);
	return netdb_lookup(NETDB_PROTOCOL_NUMBER, digits) >= 0 &&
	       (is_proxmox_number(text) || netdb_lookup(NETDB_PROTOCOL, text) >= 0) &&
	       !strpbrk(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZ");
}

/* Matches an ICMP type by name, or also by number if `numbers` is set. */
static void take_proxmox_icmp(struct proxmox_reader *reader, const char *type, bool numbers,
			      bool v6)
{
	const char *text = type;
	struct number_range range;

	if (!numbers || !is_proxmox_number(type))
		text = proxmox_icmp_type(reader->firewall, type, v6);
	if (!text || icmp_parse(text, v6, &range) < 0)
		ignore_rule(reader, "there is no type of ICMP ", type);
	else if (v6 || strcmp(text, "255") != 0) /* type 255 means any */
		rule_range(reader->firewall, reader->rule, MATCH_ICMP + v6, range.low, range.high,
			   false);
}

static void take_proxmox_traffic(struct proxmox_reader *reader, const char *protocol,
				 const char *ports, const char *sources)
{
	struct import_rule *rule = reader->rule;
	struct firewall *firewall = reader->firewall;
	unsigned int value = 0;

	if (protocol &&
	    (protocol_number(protocol, &value) < 0 ||
	     (protocol == reader->options[PROTOCOL] && !is_proxmox_protocol(protocol, value)))) {
		ignore_rule(reader, "there is no protocol ", protocol);
		return;
	}
	if (value)
		rule_range(firewall, rule, MATCH_PROTOCOL, value, value, false);
	if (protocol_has_types((uint8_t)value))
		rule_family(firewall, rule, family_bit(value == IPPROTO_ICMPV6));
	if (sources && streq(sources, "0"))
		sources = NULL;
	if (ports && !sources && word_listed("icmp icmpv6", protocol)) {
		take_proxmox_icmp(reader, ports, true, value == 58);
		return;
	}
	if (ports && streq(ports, "0"))
		ports = NULL;
	if ((ports || sources) && !protocol_has_ports((uint8_t)value) && value != 33 &&
	    value != 136) {
		ignore_rule(reader, "its ports lack a protocol that has ports", "");
		return;
	}
	if (ports)
		take_proxmox_ports(reader, MATCH_DESTINATION_PORT, ports);
	if (sources)
		take_proxmox_ports(reader, MATCH_SOURCE_PORT, sources);
}

/* Adds the current line as a rule. `item` is an entry of its macro, such as "udp 67:68 <67:68", or
 * NULL. */
static void add_proxmox_rule(struct proxmox_reader *reader, bool out, const char *action,
			     char *item)
{
	static const struct word actions[] = {{"ACCEPT", VERDICT_ACCEPT},
					      {"DROP", VERDICT_DROP},
					      {"REJECT", VERDICT_REJECT},
					      {NULL, 0}};
	const char *group = strchr(reader->line->section, ' '), **options = reader->options;
	struct firewall *firewall = reader->firewall;
	const char *owner = *reader->file->machine ? reader->file->machine : "cluster";
	struct import_rule *rule =
		rule_new(firewall, reader->chains[out], reader->line->place, NULL);

	reader->rule = rule;
	rule->comment = reader->line->comment;
	if (group)
		owner = group + 1;
	/* dfw-follow needs a separate rule for each line, and distinct comments keep rules from
	 * being merged. */
	if (reader->follows)
		rule->comment = import_text(firewall, "%s-%u", owner, reader->line->nr);
	rule->log = options[LOG_LEVEL] && strcmp(options[LOG_LEVEL], "nolog") != 0;
	if (word_value(actions, action) >= 0)
		rule->verdict = (enum verdict)word_value(actions, action);
	else
		ignore_rule(reader, "there is no action ", action);
	if (reader->unknown && reader->is_foreign)
		leave_out_rule(reader, reader->unknown);
	else if (reader->unknown)
		ignore_rule(reader, "it has ", reader->unknown);
	if (options[ICMP_TYPE] &&
	    (options[PORTS] || !word_listed("icmp icmpv6 ipv6-icmp", options[PROTOCOL])))
		ignore_rule(reader, "its -icmp-type needs ICMP, and no -dport", "");
	else if (options[ICMP_TYPE])
		take_proxmox_icmp(reader, options[ICMP_TYPE], false,
				  strcmp(options[PROTOCOL], "icmp") != 0);
	if (reader->forwards && rule->verdict == VERDICT_REJECT)
		ignore_rule(reader, "forwarded packets cannot be rejected", "");
	if (reader->only_v6)
		rule_family(firewall, rule, FAMILY_V6);
	for (size_t side = 0; side < 2; side++)
		if (options[SOURCE + side])
			take_side(reader, options[SOURCE + side], side);
	take_proxmox_traffic(reader, options[PROTOCOL], options[PORTS], options[SOURCE_PORTS]);
	if (item) {
		const char *protocol = strsep(&item, " "), *ports = strsep(&item, " ");

		take_proxmox_traffic(reader, protocol, ports, item ? item + 1 : NULL);
	}
	rule_finish(firewall, rule);
}

/* Whether the rule gives a protocol or ports that differ from those of an item of its macro. */
static bool contradicts_macro(const struct proxmox_reader *reader, const char *items)
{
	char *rest = arena_strdup(&reader->firewall->arena, items), *item;

	while ((item = strsep(&rest, ";")))
		for (enum rule_option i = PROTOCOL; i <= SOURCE_PORTS && item; i++) {
			const char *word = strsep(&item, " ");

			/* With -p icmp or -p icmpv6, a rule selects the macro's entries of that
			 * family. */
			if (word_listed("icmp icmpv6", word) &&
			    word_listed("icmp icmpv6", reader->options[PROTOCOL]))
				break;
			if (reader->options[i] &&
			    strcmp(reader->options[i], *word == '<' ? word + 1 : word) != 0)
				return true;
		}
	return false;
}

/* Adds a rule for each entry of a macro. `action` is a text such as "SSH(ACCEPT)". */
static void add_macro(struct proxmox_reader *reader, bool out, char *action)
{
	const char *name = strsep(&action, "("), *items = proxmox_macro(name);
	const size_t bytes = strcspn(action, ")");
	char *rest, *item;

	reader->only_v6 = items && strncmp(items, "6;", 2) == 0;
	if (reader->only_v6)
		items = items + 2;
	if (strcmp(action + bytes, ")") != 0)
		reader->unknown = "a macro without its parenthesis";
	action[bytes] = '\0';
	if (!items || contradicts_macro(reader, items)) {
		reader->unknown = import_text(reader->firewall, "%sthe macro %s",
					      items ? "options against " : "", name);
		reader->is_foreign = !items;
		add_proxmox_rule(reader, out, action, NULL);
		return;
	}
	rest = arena_strdup(&reader->firewall->arena, items);
	while ((item = strsep(&rest, ";")))
		add_proxmox_rule(reader, out, action, item);
}

static void add_rule_or_macro(struct proxmox_reader *reader, bool out, const char *action)
{
	if (strchr(action, '('))
		add_macro(reader, out, arena_strdup(&reader->firewall->arena, action));
	else
		add_proxmox_rule(reader, out, action, NULL);
}

static char *next_proxmox_word(char **rest)
{
	if (*rest)
		*rest += strspn(*rest, " \t");
	return strsep(rest, " \t");
}

/* Returns RULE_OPTIONS if the backend has no such option. */
static size_t find_rule_option(const char *word, bool nftables)
{
	static const char *const of_iptables[RULE_OPTIONS] = {
		"-i",
		"-p -proto --proto",
		"-dport --dport",
		"-sport --sport",
		"-source --source",
		"-dest --dest",
		"-log --log",
		"-icmp-type --icmp-type",
	};
	static const char *const of_nftables[RULE_OPTIONS] = {PROXMOX_IFACE_OPTIONS, "--p"};
	size_t i = 0;

	while (i < RULE_OPTIONS && !word_listed(of_iptables[i], word) &&
	       !(nftables && of_nftables[i] && word_listed(of_nftables[i], word)))
		i++;
	return i;
}

static void read_rule_options(struct proxmox_reader *reader, char *rest)
{
	const char *word;

	memset(reader->options, 0, sizeof(reader->options));
	reader->unknown = NULL;
	reader->is_foreign = false;
	reader->only_v6 = false;
	while ((word = next_proxmox_word(&rest))) {
		const size_t i = find_rule_option(word, reader->given.nftables);

		if (!reader->unknown && *word == '-' &&
		    find_rule_option(word, true) == RULE_OPTIONS)
			reader->is_foreign = true;
		/* The iptables backend allows only a single space before the value. */
		if (i == RULE_OPTIONS || !rest ||
		    (isblank((unsigned char)*rest) && !reader->given.nftables) ||
		    !(reader->options[i] = next_proxmox_word(&rest)) ||
		    (i == LOG_LEVEL &&
		     !word_listed("emerg alert crit err warning notice info debug "
				  "nolog",
				  reader->options[i])))
			reader->unknown = string_or(reader->unknown, word);
	}
}

static bool read_section_rules(struct proxmox_reader *reader, struct file *file,
			       const char *section);

static void read_proxmox_rule(struct proxmox_reader *reader, struct file *file, struct line *line)
{
	struct firewall *firewall = reader->firewall;
	char *rest = arena_strdup(&firewall->arena, line->text);
	const char *kind = next_proxmox_word(&rest);
	char *action = next_proxmox_word(&rest);

	reader->file = file;
	reader->line = line;
	read_rule_options(reader, rest);
	if (reader->options[NIC] && strcmp(line->section, "rules") != 0)
		reader->unknown = "-i within a group";
	for (enum rule_option i = PROTOCOL; i < RULE_OPTIONS; i++)
		if (reader->options[i] && strcasecmp(kind, "GROUP") == 0)
			reader->unknown = "more than -i behind a group";
	if (!*kind || *kind == '|' ||
	    (reader->options[NIC] && strcmp(reader->options[NIC], reader->nic) != 0) ||
	    (reader->follows && strcasecmp(kind, "GROUP") != 0 &&
	     (strcasecmp(kind, "FORWARD") == 0) != reader->forwards))
		return;
	line->used = true;
	/* Groups are defined in cluster.fw, and do not nest. */
	if (action && strcasecmp(kind, "GROUP") == 0 && strcmp(line->section, "rules") == 0 &&
	    !reader->unknown) {
		if (!read_section_rules(reader, reader->cluster,
					import_text(firewall, "group %s", action)))
			diagnose(firewall, RANK_NOTE, line->place,
				 "has no effect: there is no group %s", action);
		return;
	}
	if (!action || (strcasecmp(kind, reader->forwards ? "FORWARD" : "IN") != 0 &&
			strcasecmp(kind, "OUT") != 0)) {
		diagnose(firewall, RANK_NOTE, line->place,
			 "has no effect: it is not a rule for a guest");
		return;
	}
	if (reader->forwards || strcasecmp(kind, "OUT") != 0)
		add_rule_or_macro(reader, false, action);
	if (reader->forwards || strcasecmp(kind, "OUT") == 0)
		add_rule_or_macro(reader, true, action);
}

/* Returns whether the file has the section. */
static bool read_section_rules(struct proxmox_reader *reader, struct file *file,
			       const char *section)
{
	bool found = false;

	reader->steps += file->lines.nr;
	for (size_t i = 0; i < file->lines.nr && !has_too_many_rules(reader); i++)
		if (is_in_section(file, &file->lines.items[i], section)) {
			reader->steps += STEPS_PER_RULE / 4;
			read_proxmox_rule(reader, file, &file->lines.items[i]);
			found = true;
		}
	return found;
}

/* ---- Guests ---------------------------------------------------------------------------------- */

/* Whether a line with a '[' begins a snapshot or the pending changes. */
static bool begins_section(const char *line)
{
	const char *end = line + strcspn(line, "]\n");

	return *end == ']' && strchr("\n", end[1 + strspn(end + 1, " \t\r")]);
}

const char *proxmox_setting(struct firewall *firewall, const char *text, const char *name)
{
	const size_t nr = strlen(name);
	const char *found = NULL;

	for (const char *line = text; line; line = strchr(line, '\n')) {
		if (*line == '\n')
			line++;
		if (*line == '[' && begins_section(line))
			break;
		if (strncmp(line, name, nr) == 0 && line[nr] == ':' && !strchr("\n", line[nr + 1]))
			found = line + nr + 1;
	}
	if (!found)
		return NULL;
	return trimmed(arena_copy(&firewall->arena, found, strcspn(found, "\n")));
}

const char *nic_setting(struct firewall *firewall, const char *net, const char *name)
{
	const char *found =
		strstr(import_text(firewall, ",%s", net), import_text(firewall, ",%s=", name));

	if (!found)
		return "";
	found = strchr(found, '=') + 1;
	return import_text(firewall, "%.*s", (int)strcspn(found, ",/"), found);
}

bool proxmox_nic_mac(const char *net, uint8_t mac[6])
{
	for (const char *at = net; (at = strchr(at, '=')); at++) {
		char text[18];

		snprintf(text, sizeof(text), "%.17s", at + 1);
		if (strcspn(at + 1, ",") == strlen(text) && mac_parse(text, mac) == 0)
			return true;
	}
	return false;
}

static void drop_by_set(struct proxmox_reader *reader, bool out, struct import_group *set,
			const char *name)
{
	struct import_rule *rule = rule_new(reader->firewall, reader->chains[out], name, name);

	rule->verdict = VERDICT_DROP;
	rule->counts = true;
	if (reader->follows)
		rule->comment = name;
	rule_group(reader->firewall, rule, false, set, out);
}

/* Adds the anti-spoofing rule, and returns its set of permitted source addresses, or NULL. These
 * are the IP set ipfilter-netN, the link-local address, and a container's configured addresses.
 *
 * With iptables, either that IP set or the option `ipfilter: 1` enables the filter. With nftables
 * only the option does, and the IP set replaces the container's addresses. */
static struct import_group *add_ipfilter(struct proxmox_reader *reader, const char *net)
{
	struct firewall *firewall = reader->firewall;
	const char *name = import_text(firewall, "ipfilter-%s", reader->nic);
	const char *key = import_text(firewall, "%s-%s", reader->machine->machine, name);
	struct import_group *set = firewall_group_add(firewall, key, key);
	const bool listed = enter_set(reader, reader->machine, name, set);
	const bool nftables = reader->given.nftables;
	char link_local[ADDR_TEXT_LEN] = "fe80::/64";
	uint8_t mac[6];

	if (!option_is(reader->machine, "ipfilter", "1") && (nftables || !listed))
		return NULL;
	if (reader->follows && !nftables)
		firewall_group_enter(firewall, set, "fe80::/10", true);
	if (reader->follows && proxmox_nic_mac(net, mac)) {
		const struct dfw_addr derived = addr_of_mac(mac);

		addr_format(&derived, link_local);
	}
	firewall_group_enter(firewall, set, link_local, false);
	for (size_t v6 = 0; v6 < 2 && !(nftables && listed); v6++) {
		const char *own = nic_setting(firewall, net, v6 ? "ip6" : "ip");

		if (strpbrk(own, ".:"))
			firewall_group_enter(firewall, set, own, false);
	}
	drop_by_set(reader, true, set, "ipfilter");
	return set;
}

/* Adds one of Proxmox VE's built-in rules. */
static struct import_rule *add_implied_rule(struct proxmox_reader *reader, bool out,
					    const char *name, enum verdict verdict)
{
	struct import_rule *rule = rule_new(reader->firewall, reader->chains[out], NULL, name);

	rule->verdict = verdict;
	rule->comment = name;
	return reader->rule = rule;
}

/* The policies DROP and REJECT make exceptions for a few ports. */
static void add_policy_exceptions(struct proxmox_reader *reader, bool out, enum verdict policy)
{
	static const struct {
		enum verdict policy, verdict;
		const char *name, *protocol, *ports, *sources;
	} exceptions[] = {
		{VERDICT_DROP, VERDICT_REJECT, PROXMOX_POLICY "-whois", "tcp", "43", NULL},
		{VERDICT_REJECT, VERDICT_DROP, PROXMOX_POLICY "-upnp", "udp", "1900", NULL},
		{VERDICT_REJECT, VERDICT_DROP, PROXMOX_POLICY "-dns", "udp",
		 "0:134,136,140:444,446:65535", "53"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(exceptions); i++) {
		if (exceptions[i].policy != policy)
			continue;
		add_implied_rule(reader, out, exceptions[i].name, exceptions[i].verdict);
		take_proxmox_traffic(reader, exceptions[i].protocol, exceptions[i].ports,
				     exceptions[i].sources);
		if (policy == VERDICT_DROP)
			rule_family(reader->firewall, reader->rule, FAMILY_V6);
	}
}

static void set_nic_policy(struct proxmox_reader *reader, struct file *file, bool out)
{
	static const struct {
		const char *policy, *initial, *log_level;
	} names[] = {{"policy_in", "DROP", "log_level_in"},
		     {"policy_out", "ACCEPT", "log_level_out"}};
	const char *policy = option(file, names[out].policy, names[out].initial);
	struct import_rule *rest = reader->chains[out]->policy;

	if (strcasecmp(policy, "ACCEPT") == 0)
		rest->verdict = VERDICT_ACCEPT;
	else if (strcasecmp(policy, "REJECT") == 0)
		rest->verdict = VERDICT_REJECT;
	else
		rest->verdict = VERDICT_DROP;
	rest->log =
		strcasecmp(option(reader->machine, names[out].log_level, "nolog"), "nolog") != 0 &&
		rest->verdict != VERDICT_ACCEPT;
	if (reader->follows && !reader->given.nftables)
		add_policy_exceptions(reader, out, rest->verdict);
}

/* Whether the chain accepts this type of neighbour discovery message from some address. */
static bool passes_nd(struct firewall *firewall, const struct import_chain *chain, number type)
{
	struct import_match nd = {.families = FAMILY_V6};

	nd.fields[MATCH_PROTOCOL] = ranges_of(&firewall->arena, 58, 58);
	nd.fields[MATCH_ICMP6] = ranges_of(&firewall->arena, type << 8, type << 8);
	for (size_t i = 0; i < chain->rules.nr; i++) {
		const struct import_rule *rule = chain->rules.items[i];

		for (size_t k = 0; rule->place && k < rule->matches.nr; k++) {
			const struct import_match *match = &rule->matches.items[k];

			if (rule->verdict == VERDICT_ACCEPT && match_meets(match, &nd))
				return true;
			if (rule->verdict != VERDICT_ACCEPT && match_within(&nd, match))
				return false;
		}
	}
	return chain->policy->verdict == VERDICT_ACCEPT;
}

/* If Proxmox VE drops ARP or neighbour discovery, that address family cannot work. No rule of dfw
 * can drop these, so a first rule drops the whole family instead. Call this after adding all other
 * rules. */
static void drop_unresolvable(struct proxmox_reader *reader)
{
	struct firewall *firewall = reader->firewall;
	struct import_chain **chains = reader->chains;
	const char *protocols = option(reader->machine, "layer2_protocols", "arp");
	uint8_t families = 0;

	if (option_is(reader->cluster, "ebtables", "0"))
		protocols = "arp";
	if (!strcasestr(protocols, "arp") && !strstr(protocols, "806"))
		families |= FAMILY_V4;
	if (option_is(reader->machine, "ndp", "0") &&
	    (reader->given.nftables ||
	     (!(passes_nd(firewall, chains[0], 135) && passes_nd(firewall, chains[1], 136)) &&
	      !(passes_nd(firewall, chains[1], 135) && passes_nd(firewall, chains[0], 136)))))
		families |= FAMILY_V6;
	/* Mark these options as unused, so that they are still reported. */
	for (size_t i = 0; i < reader->machine->lines.nr; i++) {
		struct line *line = &reader->machine->lines.items[i];

		line->used &= strncasecmp(line->text, "ndp:", 4) != 0 &&
			      strncasecmp(line->text, "layer2_protocols:", 17) != 0;
	}
	for (size_t out = 0; out < 2 && families; out++) {
		struct import_rule *rule =
			add_implied_rule(reader, out, "no-neighbours", VERDICT_DROP);
		struct import_rule **rules = chains[out]->rules.items;

		rule_family(firewall, rule, families);
		/* Move the new rule to second place, after the rule that accepts established
		 * flows. */
		memmove(&rules[2], &rules[1], (chains[out]->rules.nr - 2) * sizeof(*rules));
		rules[1] = rule;
	}
}

/* Adds the chains of a vport. They accept everything. */
static void begin_proxmox_chains(struct proxmox_reader *reader, const char *vport)
{
	subject_add(reader->firewall, vport, (struct subject){.vport = vport}, true,
		    reader->chains);
	for (size_t out = 0; out < 2; out++) {
		reader->chains[out]->policy->verdict = VERDICT_ACCEPT;
		if (reader->follows)
			reader->chains[out]->policy->comment = PROXMOX_POLICY;
	}
	reader->file = NULL;
	reader->line = NULL;
}

static void drop_blacklisted(struct proxmox_reader *reader)
{
	struct import_group *blocked = find_set(reader, "dc/blacklist");

	if (blocked)
		drop_by_set(reader, false, blocked, "blacklist");
}

/* Assigns those of the node's conntrack helpers that dfw has, too. */
static void assign_helpers(struct proxmox_reader *reader, bool out)
{
	static const struct {
		const char *name, *protocol, *port;
	} helpers[] = {{"ftp", "tcp", "21"}, {"tftp", "udp", "69"}};
	const char *given =
		import_text(reader->firewall, ",%s,", string_or(reader->given.helpers, ""));

	for (size_t i = 0; i < ARRAY_SIZE(helpers) && !reader->given.nftables; i++) {
		if (!strstr(given, import_text(reader->firewall, ",%s,", helpers[i].name)))
			continue;
		add_implied_rule(reader, out, helpers[i].name, VERDICT_NONE);
		reader->rule->place = "host.fw";
		reader->rule->helper = helpers[i].name;
		take_proxmox_traffic(reader, helpers[i].protocol, helpers[i].port, NULL);
	}
}

bool proxmox_nic_has_firewall(struct firewall *firewall, const char *net)
{
	return strcmp(proxmox_boolean(nic_setting(firewall, net, "firewall")), "1") == 0;
}

/* Reads built-in rules of Proxmox VE, which `text` gives as a [RULES] section. */
static void read_implied_rules(struct proxmox_reader *reader, const char *name, const char *text)
{
	read_section_rules(reader, read_proxmox_lines(reader->firewall, "implied", name, text),
			   "rules");
}

static void drop_in_place_of_rejecting(struct import_chain *chain)
{
	list_for_each (rule, &chain->rules)
		if ((*rule)->verdict == VERDICT_REJECT)
			(*rule)->verdict = VERDICT_DROP;
	if (chain->policy->verdict == VERDICT_REJECT)
		chain->policy->verdict = VERDICT_DROP;
}

static struct proxmox_nic read_nic_rules(struct proxmox_reader *reader, unsigned int nic,
					 const char *net)
{
	struct proxmox_nic options = {};

	reader->nic = import_text(reader->firewall, "net%u", nic);
	if (!proxmox_nic_has_firewall(reader->firewall, net))
		return options;
	drop_blacklisted(reader);
	options.filtered = option_is(reader->machine, "enable", "1");
	if (!options.filtered)
		return options;
	options.ips = !reader->given.nftables && option_is(reader->machine, "ips", "1");
	options.ipfilter = add_ipfilter(reader, net);
	assign_helpers(reader, false);
	assign_helpers(reader, true);
	if (reader->given.nftables && option_is(reader->machine, "dhcp", "0"))
		read_implied_rules(reader, "dhcp",
				   "[RULES]\nIN DROP -p udp -sport 67 -dport 68\n"
				   "IN DROP -p udp -sport 547 -dport 546\n"
				   "OUT DROP -p udp -sport 68 -dport 67\n"
				   "OUT DROP -p udp -sport 546 -dport 547\n");
	read_section_rules(reader, reader->machine, "rules");
	for (size_t out = 0; out < 2; out++)
		set_nic_policy(reader, reader->machine, out);
	/* The nftables backend cannot send a rejection from the hook at which it filters packets to
	 * a guest. */
	if (reader->given.nftables)
		drop_in_place_of_rejecting(reader->chains[0]);
	drop_unresolvable(reader);
	return options;
}

/* Reads the rules of one NIC. Its vport is named as dfw's hook script for Proxmox VE names it. */
static void read_nic(struct proxmox_reader *reader, const char *name, unsigned int nic,
		     const char *net)
{
	struct firewall *firewall = reader->firewall;
	const char *vport = nic ? import_text(firewall, "%.59s:%u", name, nic) : name;
	const char *place = import_text(firewall, "%s.conf", reader->machine->machine);
	struct proxmox_nic options;

	if (chain_find(firewall, vport, "in")) {
		diagnose(firewall, RANK_WIDER, place,
			 "another guest has the vport %s and its rules: rename one", vport);
		return;
	}
	begin_proxmox_chains(reader, vport);
	options = read_nic_rules(reader, nic, net);
	if (options.ips) {
		reader->chains[0]->inspector = string_or(firewall->inspector, PROXMOX_INSPECTOR);
		diagnose(firewall, RANK_NOTE, place,
			 "`ips: 1` needs the inspector %s on each host, see docs/how-to/ids.md",
			 reader->chains[0]->inspector);
	}
	if (!options.filtered)
		diagnose(firewall, RANK_NOTE, place, "%s is open: %s", vport,
			 proxmox_nic_has_firewall(firewall, net)
				 ? "the guest's firewall is not enabled"
				 : "its NIC lacks firewall=1");
}

/* Reports a guest's option that needs a setting in the vport's profile. Returns whether the line is
 * such an option. */
static bool diagnose_guest_option(struct firewall *firewall, const struct line *line)
{
	static const struct {
		const char *name, *usual;
		enum rank rank;
		const char *text;
	} options[] = {
		{"dhcp:", "1", RANK_WIDER, "DHCP passes unless the vport's profile has `dhcp off`"},
		{"ndp:", "1", RANK_WIDER, "ND passes unless the vport's profile has `arp-nd off`"},
		{"layer2_protocols:", "", RANK_NARROWER,
		 "ARP passes, and other frames need the profile's `ethertype`"},
		{"ips_queues:", "", RANK_UNUSED, "an inspector needs no queues"},
		{"macfilter:", "1", RANK_NARROWER,
		 "the vport needs a profile with `guard-mac off`"},
		{"radv:", "0", RANK_NARROWER, "the vport needs a profile with `guard-ra off`"},
		{"ips:", "0", RANK_UNUSED, "Proxmox VE hands no packet of this guest to an IPS"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(options); i++)
		if (!line->commented &&
		    strncasecmp(line->text, options[i].name, strlen(options[i].name)) == 0) {
			if (line->text[strlen(line->text) - 1] != *options[i].usual)
				diagnose(firewall, options[i].rank, line->place, "%s: %s",
					 line->text, options[i].text);
			return true;
		}
	return false;
}

/* Reports the lines that no NIC has used. `active` says whether the file applies to any NIC. */
static void account_lines(struct firewall *firewall, const struct file *file, bool active)
{
	for (size_t i = 0; i < file->lines.nr; i++) {
		const struct line *line = &file->lines.items[i];
		const bool options = strcmp(line->section, "options") == 0,
			   rules = strcmp(line->section, "rules") == 0;
		const char *keyword = options ? "policy_forward" : "FORWARD";
		const bool forwards = strncasecmp(line->text, keyword, strlen(keyword)) == 0;

		if (line->used ||
		    (options && active && *file->machine && diagnose_guest_option(firewall, line)))
			continue;
		if (active && forwards && !strstr(line->text, "ACCEPT"))
			diagnose(firewall, RANK_WIDER, line->place,
				 "left out: it drops packets that a node or a VNet forwards");
		else if (active && !*file->machine && (rules || options) && *line->text != '|')
			diagnose(firewall, RANK_NOTE, line->place,
				 "left out: it filters the hosts themselves, not their VMs");
		else if (active && !rules && !word_listed("aliases", line->section) &&
			 strncmp(line->section, "ipset ", 6) != 0 &&
			 strncmp(line->section, "group ", 6) != 0)
			diagnose(firewall, RANK_APPROXIMATE, line->place,
				 "left out: this line is not known: %.80s", line->text);
		else if (*line->text == '|')
			diagnose(firewall, RANK_UNUSED, line->place, "it is switched off");
		else
			diagnose(firewall, RANK_UNUSED, line->place, "no filtered NIC uses it");
	}
}

static void read_guest(struct firewall *firewall, struct file *cluster, const char *machine,
		       const char *configuration, const char *id, bool nftables)
{
	struct proxmox_reader reader = {
		.firewall = firewall, .cluster = cluster, .given.nftables = nftables};
	const char *given = string_or(proxmox_setting(firewall, configuration, "name"),
				      proxmox_setting(firewall, configuration, "hostname"));
	const char *name = vport_name_of(firewall, given && *given ? given : id);

	reader.machine =
		read_proxmox_lines(firewall, import_text(firewall, "%s.fw", id), id, machine);
	if (!configuration)
		diagnose(firewall, RANK_NOTE, import_text(firewall, "%s.conf", id),
			 "is not there: the rules of net0 are for the vport %s", name);
	for (unsigned int nic = 0; nic < PROXMOX_NICS; nic++) {
		const char *net = proxmox_setting(firewall, configuration,
						  import_text(firewall, "net%u", nic));

		if (net || (!configuration && !nic))
			read_nic(&reader, name, nic, string_or(net, "firewall=1"));
	}
	account_lines(firewall, reader.machine, option_is(reader.machine, "enable", "1"));
}

static bool cluster_is_enabled(struct file *cluster)
{
	return strtoul(option(cluster, "enable", "0"), NULL, 10) > 0;
}

static void finish_cluster(struct firewall *firewall, struct file *cluster)
{
	if (!cluster_is_enabled(cluster))
		diagnose(firewall, RANK_NARROWER, "cluster.fw",
			 "lacks `enable: 1`, so Proxmox VE passes everything; the policy has the "
			 "rules");
	account_lines(firewall, cluster, true);
}

void read_proxmox_machine(struct firewall *firewall, const char *cluster, const char *machine,
			  const char *configuration, const char *id)
{
	struct file *file = read_proxmox_lines(firewall, "cluster.fw", "", cluster);

	read_guest(firewall, file, machine, configuration, id, false);
	finish_cluster(firewall, file);
}

/* ---- For dfw-follow -------------------------------------------------------------------------- */

static struct proxmox_reader begin_following(struct firewall *firewall,
					     const struct proxmox_files *files)
{
	struct proxmox_reader reader = {
		.firewall = firewall,
		.cluster = read_proxmox_lines(firewall, "cluster.fw", "", files->cluster),
		.machine = read_proxmox_lines(firewall, import_text(firewall, "%s.fw", files->id),
					      files->id, files->own),
		.sdn = read_proxmox_lines(firewall, "sdn", "sdn", files->sdn),
		.follows = true,
		.given = *files,
	};

	reader.cluster->nftables = reader.machine->nftables = files->nftables;
	begin_proxmox_chains(&reader, "*");
	return reader;
}

struct proxmox_nic read_proxmox_nic(struct firewall *firewall, const struct proxmox_files *files,
				    unsigned int nic, const char *net)
{
	struct proxmox_reader reader = begin_following(firewall, files);
	struct proxmox_nic options = {};

	if (cluster_is_enabled(reader.cluster))
		options = read_nic_rules(&reader, nic, net);
	options.macfilter = !option_is(reader.machine, "macfilter", "0");
	options.radv = option_is(reader.machine, "radv", "1");
	options.dhcp = !option_is(reader.machine, "dhcp", "0");
	account_lines(firewall, reader.machine, options.filtered);
	return options;
}

bool read_proxmox_node(struct firewall *firewall, const struct proxmox_files *files,
		       const char *device, const char *implied)
{
	struct proxmox_reader reader = begin_following(firewall, files);

	if (!cluster_is_enabled(reader.cluster) || option_is(reader.machine, "enable", "0"))
		return false;
	reader.nic = device;
	drop_blacklisted(&reader);
	/* Proxmox VE assigns helpers in PREROUTING, which the node's own calls do not pass. */
	assign_helpers(&reader, false);
	read_implied_rules(&reader, "igmp", "[RULES]\nIN ACCEPT -p 2\nOUT ACCEPT -p 2\n");
	if (files->nftables)
		read_implied_rules(&reader, "implied", implied);
	read_section_rules(&reader, reader.machine, "rules");
	read_section_rules(&reader, reader.cluster, "rules");
	if (!files->nftables)
		read_implied_rules(&reader, "implied", implied);
	for (size_t out = 0; out < 2; out++)
		set_nic_policy(&reader, reader.cluster, out);
	drop_unresolvable(&reader);
	for (size_t i = 0; i < reader.machine->lines.nr; i++)
		if (strncasecmp(reader.machine->lines.items[i].text, "ndp:", 4) == 0)
			diagnose_guest_option(firewall, &reader.machine->lines.items[i]);
	return true;
}

bool read_proxmox_forward(struct firewall *firewall, const struct proxmox_files *files, bool node)
{
	struct proxmox_reader reader = begin_following(firewall, files);
	bool drops = option_is(node ? reader.cluster : reader.machine, "policy_forward", "DROP");

	if (!cluster_is_enabled(reader.cluster) ||
	    strcmp(option(reader.machine, "enable", node ? "1" : "0"), "1") != 0)
		return false;
	reader.nic = "";
	reader.forwards = true;
	read_section_rules(&reader, reader.machine, "rules");
	if (node)
		read_section_rules(&reader, reader.cluster, "rules");
	for (size_t out = 0; out < 2 && drops; out++) {
		reader.chains[out]->policy->verdict = VERDICT_DROP;
		reader.chains[out]->policy->log =
			strcasecmp(option(reader.machine, "log_level_forward", "nolog"), "nolog") !=
			0;
	}
	for (size_t i = 0; i < reader.chains[0]->rules.nr; i++)
		drops |= reader.chains[0]->rules.items[i]->verdict == VERDICT_DROP;
	return drops || !node || firewall->refusal;
}

bool proxmox_uses_nftables(struct firewall *firewall, const char *text)
{
	return option_is(read_proxmox_lines(firewall, "host.fw", "host", text), "nftables", "1");
}

struct string_map proxmox_options(struct firewall *firewall, const char *text)
{
	const struct file *file = read_proxmox_lines(firewall, "", "", text);
	struct string_map options = {};
	struct hash_table seen = {};

	for (size_t i = file->lines.nr; i-- > 0;) {
		struct line *line = &file->lines.items[i];
		char *value, *name;

		if (!streq(line->section, "options") || line->commented || !strchr(line->text, ':'))
			continue;
		value = arena_strdup(&firewall->arena, line->text);
		for (char *letter = value; *letter; letter++)
			*letter = (char)tolower((unsigned char)*letter);
		name = strsep(&value, ":");
		if (hash_table_add_name(&firewall->arena, &seen, name, line) == line)
			*list_push(&firewall->arena, &options) = (struct string_entry){
				printable_text(firewall, name),
				printable_text(firewall, proxmox_boolean(trimmed(value)))};
	}
	return options;
}

const char *proxmox_alias(struct firewall *firewall, const char *cluster, const char *name)
{
	struct proxmox_reader reader = {
		.firewall = firewall,
		.cluster = read_proxmox_lines(firewall, "cluster.fw", "", cluster),
	};
	const char *found = without_alias(&reader, name);

	if (found == name)
		return NULL;
	return found;
}

/* ---- Folders --------------------------------------------------------------------------------- */

/* Reads a file into *text, or "" if it does not exist. Returns 0, or -EINVAL by fail(). */
static int read_proxmox_text(struct firewall *firewall, const char *path, const char **text)
{
	_cleanup_free_ char *data = NULL;
	size_t nr;

	*text = "";
	if (access(path, F_OK) < 0 && errno == ENOENT)
		return 0;
	if (import_read(path, MAX_BYTES, &data, &nr) < 0)
		return -EINVAL;
	*text = arena_strdup(&firewall->arena, data);
	return 0;
}

/* Reads a guest from its .conf or .fw file, unless it is already in *seen. The rules of a node or
 * VNet are only reported as left out. */
static int read_proxmox_path(struct firewall *firewall, const char *folder, struct file *cluster,
			     const char *path, struct hash_table *seen)
{
	const char *file = strrchr(path, '/') + 1, *text, *rules, *node;
	const char *id = import_text(firewall, "%.*s", (int)strspn(file, "0123456789"), file);
	const char *suffix = file + strlen(id);

	if (read_proxmox_text(firewall, path, &text) < 0)
		return -EINVAL;
	if (strcmp(file, "host.fw") == 0 || strstr(path, "/sdn/firewall/")) {
		account_lines(firewall, read_proxmox_lines(firewall, path, "", text), true);
		return 0;
	}
	if (!*id || !word_listed(".conf .fw", suffix) || hash_table_find_name(seen, id))
		return 0;
	hash_table_add_name(&firewall->arena, seen, id, firewall);
	if (read_proxmox_text(firewall, import_text(firewall, "%s/%s.fw", folder, id), &rules) <
		    0 ||
	    read_proxmox_text(firewall,
			      import_text(firewall, "%.*s../host.fw", (int)(file - path), path),
			      &node) < 0)
		return -EINVAL;
	read_guest(firewall, cluster, rules, suffix[1] == 'c' ? text : NULL, id,
		   proxmox_uses_nftables(firewall, node));
	return 0;
}

/* Reads all guests. `folder` is /etc/pve or /etc/pve/firewall. Each node's folder is searched,
 * since the top-level qemu-server and lxc folders hold only the local node's guests. */
int read_proxmox(struct firewall *firewall, const char *folder)
{
	static const char *const patterns[] = {"../nodes/*/qemu-server/*.conf",
					       "../nodes/*/lxc/*.conf",
					       "../qemu-server/*.conf",
					       "../lxc/*.conf",
					       "*.fw",
					       "../nodes/*/host.fw",
					       "../sdn/firewall/*.fw"};
	const char *inner = import_text(firewall, "%s/firewall", folder), *text;
	char *quoted, *end;
	struct hash_table seen = {};
	struct stat stat_of;
	struct file *cluster;
	int r = 0;

	if (stat(inner, &stat_of) == 0)
		folder = inner;
	if (stat(import_text(firewall, "%s/.", folder), &stat_of) < 0)
		return fail(-EINVAL, "%s: %s; name the folder /etc/pve, or a copy of it", folder,
			    strerror(errno));
	if (read_proxmox_text(firewall, import_text(firewall, "%s/cluster.fw", folder), &text) < 0)
		return -EINVAL;
	cluster = read_proxmox_lines(firewall, "cluster.fw", "", text);
	quoted = end = arena_alloc(&firewall->arena, 2 * strlen(folder) + 1);
	for (const char *letter = folder; *letter; *end++ = *letter++)
		if (strchr("*?[\\", *letter))
			*end++ = '\\';
	for (size_t i = 0; i < ARRAY_SIZE(patterns) && r == 0; i++) {
		glob_t found = {};

		glob(import_text(firewall, "%s/%s", quoted, patterns[i]), 0, NULL, &found);
		for (size_t j = 0; j < found.gl_pathc && r == 0; j++)
			r = read_proxmox_path(firewall, folder, cluster, found.gl_pathv[j], &seen);
		globfree(&found);
	}
	finish_cluster(firewall, cluster);
	return r;
}
