// SPDX-License-Identifier: GPL-2.0
/* Divides a firewall file of Proxmox VE into sections, lines and options. */
#include "import/proxmox_reader.h"

#define MAX_GROUP_NAME 18
#define MAX_SET_NAME   64

char *proxmox_trimmed(char *text)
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

struct file *proxmox_read_lines(struct firewall *firewall, const char *name, const char *machine,
				const char *text)
{
	struct file *file = arena_alloc(&firewall->arena, sizeof(*file));
	char *rest = arena_strdup(&firewall->arena, text), *comment;
	const char *section = "";

	file->machine = machine;
	for (unsigned int nr = 1; (comment = strsep(&rest, "\n")); nr++) {
		const char *line = proxmox_trimmed(strsep(&comment, "#"));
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
		if (comment && *proxmox_trimmed(comment))
			entry.comment = proxmox_trimmed(comment);
		*list_push(&firewall->arena, &file->lines) = entry;
	}
	drop_replaced_sections(firewall, file);
	return file;
}

bool proxmox_is_number(const char *text)
{
	return *text && !text[strspn(text, "0123456789")];
}

const char *proxmox_boolean(const char *text)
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
	return proxmox_is_number(value);
}

const char *proxmox_option(struct file *file, const char *name, const char *initial)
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

bool proxmox_option_is(struct file *file, const char *name, const char *value)
{
	return strcasecmp(proxmox_option(file, name, ""), value) == 0;
}

bool proxmox_has_too_many_rules(struct proxmox_reader *reader)
{
	const size_t max = reader->given.max_rules;

	if (max && !reader->firewall->refusal &&
	    (reader->chains[0]->rules.nr + reader->chains[1]->rules.nr > max ||
	     reader->steps > max * STEPS_PER_RULE))
		reader->firewall->refusal = import_text(
			reader->firewall, "they are more than %zu, or take too long", max);
	return max && reader->firewall->refusal;
}
