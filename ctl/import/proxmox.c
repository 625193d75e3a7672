// SPDX-License-Identifier: GPL-2.0
/* The firewall of Proxmox VE: cluster.fw and a file for each VM, in /etc/pve/firewall;
 * pve-firewall(8). */
#include <dirent.h>
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "ctl/cli/output.h"
#include "file.h"
#include "firewall.h"
#include "policy/language/words.h"
#include "util.h"

#define MAX_BYTES (16U << 20)
#define MAX_WORDS 64
#define MAX_CARDS 32

/* A line of a section. */
struct line {
	const char *section; /* "rules", "group web", "ipset partners", in lower case */
	const char *text;
	const char *place;
	unsigned int nr;
};

struct file {
	const char *machine; /* "100"; "" for cluster.fw */
	LIST_OF(struct line) lines;
};

struct proxmox_reader {
	struct firewall *firewall;
	struct file *cluster;
	struct file *machine;
	const struct line *line;
	const char *card; /* "net0" */
	struct import_chain *chains[2];
	struct import_rule *rule;
};

/* ---- Files ----------------------------------------------------------------------------------- */

static void read_proxmox_lines(struct firewall *firewall, const char *name, const char *text,
			       struct file *file)
{
	const char *section = "";
	char *rest = arena_strdup(&firewall->arena, text), *line;

	for (unsigned int nr = 1; (line = strsep(&rest, "\n")); nr++) {
		char *end;

		line += strspn(line, " \t\r");
		end = line + strcspn(line, "#\r");
		while (end > line && (end[-1] == ' ' || end[-1] == '\t'))
			end--;
		*end = '\0';
		if (*line == '[' && strchr(line, ']')) {
			*strchr(line, ']') = '\0';
			for (char *letter = line; *letter; letter++)
				*letter = (char)(*letter >= 'A' && *letter <= 'Z' ? *letter | 0x20
										  : *letter);
			section = line + 1;
		} else if (*line) {
			*list_push(&firewall->arena, &file->lines) = (struct line){
				section, line, import_text(firewall, "%s:%u", name, nr), nr};
		}
	}
}

/* An option such as "enable: 1"; NULL: it is not there. */
static const char *option(struct firewall *firewall, const struct file *file, const char *name)
{
	size_t nr = strlen(name);

	for (size_t i = 0; i < file->lines.nr; i++) {
		const char *text = file->lines.items[i].text;

		if (strcmp(file->lines.items[i].section, "options") == 0 &&
		    strncmp(text, name, nr) == 0 && text[nr + strspn(text + nr, " ")] == ':') {
			text = strchr(text, ':') + 1;
			text += strspn(text, " \t");
			return import_text(firewall, "%.*s", (int)strcspn(text, " \t"), text);
		}
	}
	return NULL;
}

/* ---- Addresses ------------------------------------------------------------------------------- */

static const char *local_name(const char *name)
{
	const char *slash = strchr(name, '/');

	return slash && (strncmp(name, "dc/", 3) == 0 || strncmp(name, "guest/", 6) == 0)
		       ? slash + 1
		       : name;
}

/* "[ALIASES]: office 10.20.0.0/16". Returns the address, or `name` itself. */
static const char *without_alias(struct proxmox_reader *reader, const char *name)
{
	const char *wanted = local_name(name);
	size_t nr = strlen(wanted);

	for (size_t f = 0; f < 2; f++) {
		const struct file *file = f ? reader->cluster : reader->machine;

		for (size_t i = 0; i < file->lines.nr; i++) {
			const char *text = file->lines.items[i].text;

			if (strcmp(file->lines.items[i].section, "aliases") == 0 &&
			    strncasecmp(text, wanted, nr) == 0 &&
			    (text[nr] == ' ' || text[nr] == '\t'))
				return text + nr + strspn(text + nr, " \t");
		}
	}
	return name;
}

/* Looks up "[IPSET partners]" in the VM's file, then in cluster.fw. */
static struct import_group *find_set(struct proxmox_reader *reader, const char *name)
{
	const char *section = import_text(reader->firewall, "ipset %s", local_name(name));

	for (size_t f = 0; f < 2; f++) {
		const struct file *file = f ? reader->cluster : reader->machine;
		const char *full = import_text(reader->firewall, f ? "%s" : "%2$s-%1$s",
					       local_name(name), file->machine);
		struct import_group *group = group_find(reader->firewall, full);

		if (group)
			return group;
		for (size_t i = 0; i < file->lines.nr; i++) {
			const struct line *line = &file->lines.items[i];
			bool negated = *line->text == '!';
			const char *member =
				line->text + negated + strspn(line->text + negated, " ");

			if (strcasecmp(line->section, section) != 0)
				continue;
			group = group_add(reader->firewall, full);
			group_enter(reader->firewall, group, without_alias(reader, member),
				    negated);
		}
		if (group)
			return group;
	}
	return NULL;
}

static void take_side(struct proxmox_reader *reader, const char *value, bool destination)
{
	_cleanup_free_ char *list = must_have(strdup(value));
	struct ranges *sets = arena_alloc(&reader->firewall->arena, 2 * sizeof(*sets));
	struct import_group *group = *value == '+' ? find_set(reader, value + 1) : NULL;
	char *rest = list, *word;

	if (group) {
		rule_group(reader->firewall, reader->rule, destination, group, false);
		return;
	}
	while ((word = strsep(&rest, ",")))
		if (!addresses_add(&reader->firewall->arena, sets, without_alias(reader, word))) {
			rule_unsaid(reader->firewall, reader->rule,
				    import_text(reader->firewall, "the addresses %s", value));
			return;
		}
	ranges_tidy(&sets[0]);
	ranges_tidy(&sets[1]);
	rule_addresses(reader->firewall, reader->rule, destination,
		       (sets[0].nr ? FAMILY_V4 : 0) | (sets[1].nr ? FAMILY_V6 : 0), sets, false);
}

/* ---- Rules ----------------------------------------------------------------------------------- */

static void take_proxmox_traffic(struct proxmox_reader *reader, const char *protocol,
				 const char *ports, const char *sources)
{
	struct import_rule *rule = reader->rule;
	struct firewall *firewall = reader->firewall;
	struct number_range type;
	unsigned int number_of;

	if (!protocol) {
		if (ports || sources)
			rule_unsaid(firewall, rule, "ports without a protocol");
		return;
	}
	if (protocol_number(protocol, &number_of) < 0) {
		rule_unsaid(firewall, rule, import_text(firewall, "the protocol %s", protocol));
		return;
	}
	rule_range(firewall, rule, MATCH_PROTOCOL, number_of, number_of, false);
	if (number_of == 1 || number_of == 58) {
		rule_family(firewall, rule, number_of == 1 ? FAMILY_V4 : FAMILY_V6);
		if (ports && icmp_parse(ports, number_of == 58, &type) < 0)
			rule_unsaid(firewall, rule,
				    import_text(firewall, "the ICMP type %s", ports));
		else if (ports)
			rule_range(firewall, rule, number_of == 1 ? MATCH_ICMP : MATCH_ICMP6,
				   type.low, type.high, false);
		return;
	}
	if (ports)
		rule_ports(firewall, rule, MATCH_DESTINATION_PORT, ports, false);
	if (sources)
		rule_ports(firewall, rule, MATCH_SOURCE_PORT, sources, false);
}

struct words {
	char *items[MAX_WORDS];
	size_t nr;
};

static const char *given_word(const struct words *words, const char *name)
{
	for (size_t i = 2; i + 1 < words->nr; i++)
		if (strncmp(words->items[i], "--", 2) == 0
			    ? strcmp(words->items[i] + 2, name) == 0
			    : *words->items[i] == '-' && strcmp(words->items[i] + 1, name) == 0)
			return words->items[i + 1];
	return NULL;
}

static void add_proxmox_rule(struct proxmox_reader *reader, const struct words *words,
			     const char *action, const char *protocol, const char *ports,
			     const char *sources)
{
	static const struct word actions[] = {{"ACCEPT", VERDICT_ACCEPT},
					      {"DROP", VERDICT_DROP},
					      {"REJECT", VERDICT_REJECT},
					      {NULL, 0}};
	bool out = strcasecmp(words->items[0], "OUT") == 0;
	struct import_rule *rule = list_push(&reader->firewall->arena, &reader->chains[out]->rules);
	const char *log = given_word(words, "log");
	const char *group = strchr(reader->line->section, ' ');

	*rule = (struct import_rule){
		.states = STATES,
		.verdict = (enum verdict)word_value(actions, action),
		.log = log && strcmp(log, "nolog") != 0,
		.place = reader->line->place,
		.name = import_text(reader->firewall, "%s-%u",
				    group ? group + 1 : reader->machine->machine,
				    reader->line->nr)};
	reader->rule = rule;
	if (word_value(actions, action) < 0) {
		remark(reader->firewall, rule->place, "drops: there is no macro or action %s",
		       action);
		rule->verdict = VERDICT_DROP;
	}
	if (given_word(words, "source"))
		take_side(reader, given_word(words, "source"), false);
	if (given_word(words, "dest"))
		take_side(reader, given_word(words, "dest"), true);
	take_proxmox_traffic(reader, protocol, ports, sources);
}

/* "SSH(ACCEPT)" */
static void add_macro(struct proxmox_reader *reader, const struct words *words)
{
	char *name = words->items[1], *action = strchr(name, '(');
	const char *items;
	char *rest, *item;

	*action++ = '\0';
	action[strcspn(action, ")")] = '\0';
	items = proxmox_macro(name);
	if (!items) {
		add_proxmox_rule(reader, words, name, NULL, NULL, NULL);
		return;
	}
	rest = arena_strdup(&reader->firewall->arena, items);
	while ((item = strsep(&rest, ";"))) {
		char *protocol = strsep(&item, " "), *ports = strsep(&item, " ");

		add_proxmox_rule(reader, words, action, protocol, ports, item ? item + 1 : NULL);
	}
}

static void read_section_rules(struct proxmox_reader *reader, const struct file *file,
			       const char *section);

static void read_proxmox_rule(struct proxmox_reader *reader)
{
	char *rest = arena_strdup(&reader->firewall->arena, reader->line->text);
	struct words words = {};
	const char *card, *type;
	char *word;

	while (words.nr < MAX_WORDS && (word = strsep(&rest, " \t")))
		if (*word)
			words.items[words.nr++] = word;
	if (words.nr < 2 || *words.items[0] == '|') /* it is switched off */
		return;
	card = given_word(&words, "i") ?: given_word(&words, "iface");
	type = given_word(&words, "icmp-type") ?: given_word(&words, "dport");
	if (card && strcmp(card, reader->card) != 0)
		return;
	if (strcasecmp(words.items[0], "GROUP") == 0) {
		const struct line *line = reader->line;

		/* Groups are defined in cluster.fw, and do not nest. */
		if (strcmp(line->section, "rules") == 0)
			read_section_rules(
				reader, reader->cluster,
				import_text(reader->firewall, "group %s", words.items[1]));
		reader->line = line;
	} else if (strcasecmp(words.items[0], "IN") != 0 &&
		   strcasecmp(words.items[0], "OUT") != 0) {
		remark(reader->firewall, reader->line->place, "left out: %s is not a rule of a VM",
		       words.items[0]);
	} else if (strchr(words.items[1], '(')) {
		add_macro(reader, &words);
	} else {
		add_proxmox_rule(reader, &words, words.items[1],
				 given_word(&words, "p") ?: given_word(&words, "proto"), type,
				 given_word(&words, "sport"));
	}
}

static void read_section_rules(struct proxmox_reader *reader, const struct file *file,
			       const char *section)
{
	for (size_t i = 0; i < file->lines.nr; i++) {
		reader->line = &file->lines.items[i];
		if (strcasecmp(reader->line->section, section) == 0)
			read_proxmox_rule(reader);
	}
}

/* ---- VMs ------------------------------------------------------------------------------------- */

/* Returns the value of a line such as "name: web1" in the VM's configuration, or NULL. */
static const char *proxmox_setting(struct firewall *firewall, const char *text, const char *name)
{
	for (const char *line = text; line && *line != '['; line = strchr(line, '\n')) {
		line += *line == '\n';
		if (strncmp(line, name, strlen(name)) == 0 && line[strlen(name)] == ':') {
			line += strlen(name) + 1;
			line += strspn(line, " ");
			return import_text(firewall, "%.*s", (int)strcspn(line, " \r\n"), line);
		}
	}
	return NULL;
}

static void begin_chain(struct proxmox_reader *reader, const struct subject *subject, bool out,
			const char *policy)
{
	struct firewall *firewall = reader->firewall;
	struct import_chain *chain =
		chain_add(firewall, subject->name, out ? "OUT" : "IN", FAMILIES);
	struct import_group *blocked = out ? NULL : find_set(reader, "dc/blacklist");

	chain->subject = subject;
	chain->hook = out ? HOOK_OUTPUT : HOOK_INPUT;
	chain->drops = strcmp(policy, "ACCEPT") != 0;
	*list_push(&firewall->arena, &chain->rules) =
		(struct import_rule){.states = STATES & ~STATE_NEW, .verdict = VERDICT_ACCEPT};
	if (blocked) {
		struct import_rule *rule = list_push(&firewall->arena, &chain->rules);

		*rule = (struct import_rule){.states = STATES,
					     .verdict = VERDICT_DROP,
					     .place = "cluster.fw",
					     .name = "blacklist"};
		rule_group(firewall, rule, false, blocked, false);
	}
	reader->chains[out] = chain;
}

static void end_chain(struct proxmox_reader *reader, bool out, const char *policy)
{
	if (strcmp(policy, "REJECT") == 0)
		*list_push(&reader->firewall->arena, &reader->chains[out]->rules) =
			(struct import_rule){.states = STATES,
					     .verdict = VERDICT_REJECT,
					     .place = "policy",
					     .name = "rest"};
}

/* `name` is the vport's, as the hook for Proxmox VE gives it. */
static void read_card(struct proxmox_reader *reader, const char *name, unsigned int card)
{
	struct firewall *firewall = reader->firewall;
	struct subject *subject = arena_alloc(&firewall->arena, sizeof(*subject));
	const char *policies[2] = {option(firewall, reader->machine, "policy_in") ?: "DROP",
				   option(firewall, reader->machine, "policy_out") ?: "ACCEPT"};

	*subject =
		(struct subject){"vport", card ? import_text(firewall, "%s:%u", name, card) : name};
	reader->card = import_text(firewall, "net%u", card);
	for (size_t i = 0; i < 2; i++)
		begin_chain(reader, subject, i, policies[i]);
	read_section_rules(reader, reader->machine, "rules");
	for (size_t i = 0; i < 2; i++)
		end_chain(reader, i, policies[i]);
}

void read_proxmox_machine(struct firewall *firewall, const char *cluster, const char *machine,
			  const char *configuration, const char *id)
{
	struct file files[2] = {{.machine = ""}, {.machine = id}};
	struct proxmox_reader reader = {
		.firewall = firewall, .cluster = &files[0], .machine = &files[1]};
	const char *place = import_text(firewall, "%s.fw", id), *name, *enabled;

	read_proxmox_lines(firewall, "cluster.fw", cluster, &files[0]);
	read_proxmox_lines(firewall, place, machine, &files[1]);
	enabled = option(firewall, &files[1], "enable");
	if (!enabled || strcmp(enabled, "1") != 0) {
		remark(firewall, place,
		       "left out: it is not enabled, and the policy drops packets that match no "
		       "rule");
		return;
	}
	name = proxmox_setting(firewall, configuration, "name");
	name = name ?: proxmox_setting(firewall, configuration, "hostname");
	name = name ?: id;
	for (unsigned int card = 0; card < MAX_CARDS; card++) {
		const char *net = proxmox_setting(firewall, configuration,
						  import_text(firewall, "net%u", card));

		if (net && !strstr(net, "firewall=1"))
			remark(firewall, import_text(firewall, "%s.conf", id),
			       "net%u is not filtered: the policy drops packets that match no rule",
			       card);
		else if (net || (!configuration && !card))
			read_card(&reader, name, card);
	}
}

static int is_machine(const struct dirent *entry)
{
	size_t digits = strspn(entry->d_name, "0123456789");

	return digits && strcmp(entry->d_name + digits, ".fw") == 0;
}

/* Returns NULL if the file cannot be read. */
static const char *read_proxmox_text(struct firewall *firewall, const char *path)
{
	_cleanup_free_ char *text = NULL;
	size_t nr;

	if (file_read(path, MAX_BYTES, &text, &nr) < 0)
		return NULL;
	return arena_strdup(&firewall->arena, text);
}

static void remark_hosts(struct firewall *firewall, const char *cluster)
{
	struct file file = {};

	read_proxmox_lines(firewall, "cluster.fw", cluster, &file);
	for (size_t i = 0; i < file.lines.nr; i++)
		if (strcmp(file.lines.items[i].section, "rules") == 0)
			remark(firewall, file.lines.items[i].place,
			       "left out: it filters the hosts themselves, not their VMs");
}

/* /etc/pve, or its folder firewall. */
int read_proxmox(struct firewall *firewall, const char *folder)
{
	const char *inner = import_text(firewall, "%s/firewall", folder), *cluster;
	struct dirent **entries = NULL;
	struct stat stat_of;
	int nr;

	if (stat(inner, &stat_of) == 0)
		folder = inner;
	nr = scandir(folder, &entries, is_machine, versionsort);
	if (nr < 0) {
		complain("%s: %s; name the folder /etc/pve, or a copy of it", folder,
			 strerror(errno));
		return -EINVAL;
	}
	cluster = read_proxmox_text(firewall, import_text(firewall, "%s/cluster.fw", folder)) ?: "";
	remark_hosts(firewall, cluster);
	for (int i = 0; i < nr; i++) {
		const char *file = entries[i]->d_name;
		const char *id = import_text(firewall, "%.*s", (int)strcspn(file, "."), file);
		const char *machine =
			read_proxmox_text(firewall, import_text(firewall, "%s/%s", folder, file));
		const char *configuration =
			read_proxmox_text(
				firewall,
				import_text(firewall, "%s/../qemu-server/%s.conf", folder, id))
				?: read_proxmox_text(
					   firewall,
					   import_text(firewall, "%s/../lxc/%s.conf", folder, id));

		if (machine)
			read_proxmox_machine(firewall, cluster, machine, configuration, id);
		free(entries[i]);
	}
	free(entries);
	return 0;
}
