// SPDX-License-Identifier: GPL-2.0
/* Reads dfwd's configuration file, which dfwd(8) describes. */
#include <ctype.h>
#include <errno.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "common/base/addr.h"
#include "loader/state/config.h"
#include "libdfw/model/vports/tag_syntax.h"
#include "libdfw/store/migrations/folder.h"
#include "common/base/file.h"
#include "common/base/text_file.h"
#include "common/base/json.h"
#include "loader/kernel/nft.h"
#include "common/base/log.h"

#define CONFIG_MAX_BYTES (1 << 20)

enum section {
	SECTION_NONE,	/* before the first section */
	SECTION_FAULTY, /* a section with an invalid header, whose settings are skipped */
	SECTION_DAEMON,
	SECTION_VPORTS,
	SECTION_UPLINKS,
	SECTION_BRIDGES,
};

struct config_reader {
	const char *path;
	unsigned int line;
	const char *line_start; /* to count columns from */
	struct config *config;
	enum section section;	       /* the section being read */
	struct vport_pattern *pattern; /* the current section, if SECTION_VPORTS */
	struct uplink_spec *uplink;    /* the current section, if SECTION_UPLINKS */
	json_t *trusted;	       /* the section's trusted devices, if SECTION_BRIDGES */
	unsigned int given; /* a bit for each of settings[] seen in [daemon] or this section */
	bool failed;	    /* an error was found; reading continues, to report further errors */
};

__attribute__((format(printf, 3, 4))) static int config_error(struct config_reader *reader,
							      const char *at, const char *format,
							      ...)
{
	char text[512];

	va_list arguments;

	va_start(arguments, format);
	vsnprintf(text, sizeof(text), format, arguments);
	va_end(arguments);
	log_error("%s:%u:%d: %s", reader->path, reader->line, (int)(at - reader->line_start) + 1,
		  text);
	reader->failed = true;
	return -EINVAL;
}

static char *skip_blanks(char *text)
{
	return text + strspn(text, " \t");
}

static void cut_blanks(char *text)
{
	size_t length = strlen(text);

	while (length > 0 && isspace((unsigned char)text[length - 1]))
		text[--length] = '\0';
}

static void cut_comment(char *text)
{
	for (char *at = text; *at; at++)
		if (isblank((unsigned char)at[0]) && at[1] == '#') {
			*at = '\0';
			break;
		}
	cut_blanks(text);
}

/* ---- Values ---------------------------------------------------------------------------------- */

struct number_setting {
	size_t offset; /* of its unsigned int in struct config */
	unsigned int lowest, highest;
};

static int read_config_number(struct config_reader *reader, const char *value,
			      struct number_setting number)
{
	char *end;
	unsigned long read = isdigit((unsigned char)value[0]) ? strtoul(value, &end, 10) : 0;

	if (!isdigit((unsigned char)value[0]) || *end || read < number.lowest ||
	    read > number.highest)
		return config_error(reader, value, "\"%s\": must be a number from %u to %u", value,
				    number.lowest, number.highest);
	*(unsigned int *)((char *)reader->config + number.offset) = (unsigned int)read;
	return 0;
}

static int set_hook(struct config_reader *reader, char *value)
{
	if (strcmp(value, "auto") != 0 && strcmp(value, "clsact") != 0)
		return config_error(reader, value, "\"%s\": must be `auto` or `clsact`", value);
	reader->config->clsact = strcmp(value, "clsact") == 0;
	return 0;
}

static int set_bypass(struct config_reader *reader, char *value)
{
	if (!streq(value, "auto") && !streq(value, "off"))
		return config_error(reader, value, "\"%s\": must be `auto` or `off`", value);
	reader->config->no_bypass = streq(value, "off");
	return 0;
}

static int set_rate_limits(struct config_reader *reader, char *value)
{
	static const char *const words[] = {
		[RATE_LIMITS_AUTO] = "auto", [RATE_LIMITS_ON] = "on", [RATE_LIMITS_OFF] = "off"};

	for (size_t i = 0; i < ARRAY_SIZE(words); i++)
		if (strcmp(value, words[i]) == 0) {
			reader->config->rate_limits = (enum rate_limits)i;
			return 0;
		}
	return config_error(reader, value, "\"%s\": must be `auto`, `on` or `off`", value);
}

static int set_mode(struct config_reader *reader, char *value)
{
	const int mode = enum_parse(&type_uplink_mode, value);

	if (mode < 0)
		return config_error(reader, value, "\"%s\": must be `auto`, `native` or `generic`",
				    value);
	reader->uplink->mode = (enum uplink_mode)mode;
	return 0;
}

static int set_profile(struct config_reader *reader, char *value)
{
	if (!value[0] || spec_set_profile(reader->pattern->template, value) < 0)
		return config_error(reader, value, "\"%s\" is not the name of a profile", value);
	return 0;
}

static int add_tag(struct config_reader *reader, char *value)
{
	struct vport_spec *template = reader->pattern->template;
	_cleanup_arena_ struct arena arena = {};
	struct string_entry tag;
	int r = tag_parse_text(&arena, value, &tag);

	if (r < 0)
		return config_error(reader, value, "%s", failure_text(r));
	if (tags_get(template->tags, template->nr_tags, tag.key))
		return config_error(reader, value, "the tag \"%s\" is given already", tag.key);
	r = spec_add_tag(template, tag.key, tag.value);
	if (r < 0)
		return config_error(reader, value, "%s", failure_text(r));
	return 0;
}

static int add_vlans(struct config_reader *reader, char *value)
{
	if (vlans_parse(value, true, &reader->pattern->template->vlans) < 0)
		return config_error(reader, value,
				    "\"%s\": VLANs from 1 to 4094 are written as 10,20-29", value);
	return 0;
}

static int add_network(struct config_reader *reader, char *value)
{
	_cleanup_json_ json_t *change = json_pack("{s:[s+]}", "networks", "+", value);

	if (!change || spec_read(reader->pattern->template, change) < 0)
		return config_error(reader, value, "%s",
				    change ? failure_text(-EINVAL) : NETWORK_TEXT);
	return 0;
}

static int add_trusted(struct config_reader *reader, char *value)
{
	char text[DEVICE_NAME_LEN];
	const char *name = device_name_text(value, text);

	if (!device_name_valid(name))
		return config_error(reader, value, "\"%s\" is not the name of a network device",
				    value);
	if (json_array_append_new(reader->trusted, json_string(name)) < 0)
		return config_error(reader, value, "out of memory");
	return 0;
}

static int add_management(struct config_reader *reader, char *value)
{
	struct dfw_addr address;
	uint32_t bits;

	if (prefix_parse(value, &address, &bits) < 0)
		return config_error(reader, value, "\"%s\" is not an address or prefix", value);
	if (!reader->config->management)
		reader->config->management = json_array();
	if (json_array_append_new(reader->config->management, json_string(value)) < 0)
		return config_error(reader, value, "out of memory");
	return 0;
}

static const struct setting {
	const char *key;
	enum section section;
	int (*set)(struct config_reader *reader, char *value); /* NULL: it is a `number` */
	bool repeats;
	struct number_setting number;
} settings[] = {
	{"sweep-interval", SECTION_DAEMON,
	 .number = {offsetof(struct config, sweep_interval), 1, 3600}},
	{"log-limit", SECTION_DAEMON, .number = {offsetof(struct config, log_limit), 0, 1000000}},
	{"flow-interval", SECTION_DAEMON,
	 .number = {offsetof(struct config, flow_interval), 0, 86400}},
	{"history-days", SECTION_DAEMON,
	 .number = {offsetof(struct config, history_days), 0, 3650}},
	{"history-size", SECTION_DAEMON,
	 .number = {offsetof(struct config, history_size), 4, 1 << 20}},
	{"compile-memory", SECTION_DAEMON,
	 .number = {offsetof(struct config, compiler.mib), 16, 1 << 20}},
	{"compile-timeout", SECTION_DAEMON,
	 .number = {offsetof(struct config, compiler.seconds), 1, 3600}},
	{"hook", SECTION_DAEMON, .set = set_hook},
	{"bypass", SECTION_DAEMON, .set = set_bypass},
	{"rate-limits", SECTION_DAEMON, .set = set_rate_limits},
	{"management", SECTION_DAEMON, .set = add_management, .repeats = true},
	{"profile", SECTION_VPORTS, .set = set_profile},
	{"tag", SECTION_VPORTS, .set = add_tag, .repeats = true},
	{"vlan", SECTION_VPORTS, .set = add_vlans, .repeats = true},
	{"network", SECTION_VPORTS, .set = add_network, .repeats = true},
	{"mode", SECTION_UPLINKS, .set = set_mode},
	{"trust", SECTION_BRIDGES, .set = add_trusted, .repeats = true},
};

static const char *const section_settings[] = {
	[SECTION_DAEMON] =
		("[daemon]: it has sweep-interval, log-limit, flow-interval, history-days, "
		 "history-size, compile-memory, compile-timeout, hook, rate-limits and "
		 "management"),
	[SECTION_VPORTS] = "[vports]: it has profile, tag, vlan and network",
	[SECTION_UPLINKS] = "[uplinks]: it has mode",
	[SECTION_BRIDGES] = "[bridges] or [routed]: it has trust",
};

#define SECTIONS                                                                     \
	"[daemon], [vports \"PATTERN\"], [uplinks \"IF\"], [bridges \"BRIDGE\"] or " \
	"[routed \"IF\"]"

/* ---- Lines ----------------------------------------------------------------------------------- */

/* Returns the current section's setting of this name, or NULL. */
static const struct setting *find_setting(const struct config_reader *reader, const char *key)
{
	for (size_t i = 0; i < ARRAY_SIZE(settings); i++)
		if (settings[i].section == reader->section && strcasecmp(settings[i].key, key) == 0)
			return &settings[i];
	return NULL;
}

static int read_setting(struct config_reader *reader, char *line)
{
	char *equals = strchr(line, '='), *value;
	const struct setting *setting;
	unsigned int bit;

	if (!equals)
		return config_error(reader, line, "neither [section] nor KEY = VALUE");
	if (reader->section == SECTION_FAULTY)
		return 0;
	if (!reader->section)
		return config_error(reader, line, "comes before the first section: " SECTIONS);
	*equals = '\0';
	value = skip_blanks(equals + 1);
	cut_blanks(line);
	setting = find_setting(reader, line);
	if (!setting && setting_is_obsolete(line)) {
		log_notice("%s: `%s` has no effect any more: remove it", reader->path, line);
		return 0;
	}
	if (!setting)
		return config_error(reader, line, "there is no setting \"%s\" in %s", line,
				    section_settings[reader->section]);
	if (!streq(setting->key, "tag"))
		cut_comment(value);
	bit = 1U << (setting - settings);
	if (!setting->repeats && (reader->given & bit))
		return config_error(reader, line, "%s is given already", line);
	reader->given |= bit;
	if (!setting->set)
		return read_config_number(reader, value, setting->number);
	return setting->set(reader, value);
}

/* Each named section has its own settings. Several [daemon] sections count as one. */
static void begin_section(struct config_reader *reader)
{
	for (size_t i = 0; i < ARRAY_SIZE(settings); i++)
		if (settings[i].section != SECTION_DAEMON)
			reader->given &= ~(1U << i);
}

/* Returns the end of a pattern element: a character, `?`, an escaped character, or [...]. */
static const char *element_end(const char *element)
{
	const char *end = element + 1;

	if (*element == '\\')
		return *end ? end + 1 : end;
	if (*element != '[')
		return end;
	if (*end == '!' || *end == '^')
		end++;
	if (*end == ']')
		end++;
	while (*end && *end != ']') {
		char close[] = {end[1], ']', '\0'};
		/* [:alpha:] and the like have brackets of their own. */
		bool nested = *end == '[' && end[1] && strchr(":.=", end[1]);
		const char *inner = nested ? strstr(end + 2, close) : NULL;

		if (inner)
			end = inner + 2;
		else if (*end == '\\' && end[1])
			end = end + 2;
		else
			end = end + 1;
	}
	/* An unclosed bracket is a literal. */
	return *end ? end + 1 : element + 1;
}

/* Whether the pattern element matches any character that a device name may have. */
static bool matches_some(const char *element, size_t length)
{
	char pattern[IF_NAMESIZE], name[] = "xx", *character = name + 1, text[DEVICE_NAME_LEN];

	snprintf(pattern, sizeof(pattern), "%.*s", (int)length, element);
	for (int c = 1; c <= UCHAR_MAX; c++) {
		*character = (char)c;
		if (device_name_valid(device_name_text(name, text)) &&
		    fnmatch(pattern, character, 0) == 0)
			return true;
	}
	return false;
}

/* Whether the pattern can match any valid device name. It is known not to be too long, so only its
 * characters need a check. */
static bool pattern_matches_some(const char *pattern)
{
	while (*pattern) {
		const char *end = element_end(pattern);

		if (*pattern != '*' && !matches_some(pattern, (size_t)(end - pattern)))
			return false;
		pattern = end;
	}
	return true;
}

static int add_pattern(struct config_reader *reader, const char *pattern, const char *at)
{
	struct config *config = reader->config;
	struct vport_pattern *new = &config->patterns[config->nr_patterns];
	char bytes[IF_NAMESIZE];

	if (!*device_name_bytes(pattern, bytes))
		return config_error(reader, at, "\"%s\": a pattern has 1 to %zu characters",
				    pattern, sizeof(bytes) - 1);
	if (!pattern_matches_some(bytes))
		return config_error(reader, at, "\"%s\" matches no name that a device can have",
				    pattern);
	for (size_t i = 0; i < config->nr_patterns; i++)
		if (strcmp(config->patterns[i].pattern, pattern) == 0)
			return config_error(reader, at,
					    "there is a section [vports \"%s\"] already", pattern);
	if (config->nr_patterns == CONFIG_PATTERNS)
		return config_error(reader, at, "more than %d [vports] sections", CONFIG_PATTERNS);
	new->template = must_have(spec_new());
	strcpy(new->pattern, pattern);
	config->nr_patterns++;
	reader->pattern = new;
	return 0;
}

static int add_uplink(struct config_reader *reader, const char *name, const char *at)
{
	struct config *config = reader->config;
	struct uplink_spec *new = &config->uplinks[config->nr_uplinks];

	if (!device_name_valid(name))
		return config_error(reader, at, "\"%s\" is not the name of a network device", name);
	if (config_uplink(config, name))
		return config_error(reader, at, "there is a section [uplinks \"%s\"] already",
				    name);
	if (config->nr_uplinks == DFW_MAX_UPLINKS)
		return config_error(reader, at, "more than %d [uplinks] sections", DFW_MAX_UPLINKS);
	*new = (struct uplink_spec){.mode = UPLINK_AUTO};
	strcpy(new->name, name);
	config->nr_uplinks++;
	reader->uplink = new;
	return 0;
}

bool config_routed_valid(const char *name)
{
	return device_name_valid(name) && nft_can_match(name) && !strpbrk(name, "?[");
}

static int add_guard(struct config_reader *reader, const char *name, bool routed, const char *at)
{
	json_t **bridges = &reader->config->bridges;
	char key[sizeof(CONFIG_ROUTED) + DEVICE_NAME_LEN];

	if (!device_name_valid(name))
		return config_error(reader, at, "\"%s\" is not the name of a network device", name);
	if (routed && !config_routed_valid(name))
		return config_error(reader, at, "\"%s\" " CONFIG_ROUTED_ADVICE, name);
	snprintf(key, sizeof(key), "%s%.*s", routed ? CONFIG_ROUTED : "", DEVICE_NAME_LEN - 1,
		 name);
	if (json_object_get(*bridges, key))
		return config_error(reader, at, "there is a section [%s \"%s\"] already",
				    routed ? "routed" : "bridges", name);
	if (!*bridges)
		*bridges = json_object();
	reader->trusted = json_array();
	if (json_object_set_new(*bridges, key, reader->trusted) < 0)
		return config_error(reader, at, "out of memory");
	return 0;
}

/* Matches [KIND "NAME"]. `begin` is the text before NAME; `name` has 64 bytes. */
static bool section_is(const char *line, const char *begin, char *name)
{
	size_t length = strlen(line), skip = strlen(begin);
	char text[DEVICE_NAME_LEN];

	if (strncmp(line, begin, skip) != 0 || length < skip + 2 || length - skip - 2 > 63 ||
	    strcmp(line + length - 2, "\"]") != 0)
		return false;
	snprintf(name, 64, "%.*s", (int)(length - skip - 2), line + skip);
	if (device_name_text(name, text) == text)
		strcpy(name, text);
	return true;
}

static int read_section(struct config_reader *reader, char *line)
{
	char name[64];
	int r = 0;

	begin_section(reader);
	if (strcmp(line, "[daemon]") == 0) {
		reader->section = SECTION_DAEMON;
	} else if (section_is(line, "[vports \"", name)) {
		r = add_pattern(reader, name, line);
		reader->section = SECTION_VPORTS;
	} else if (section_is(line, "[uplinks \"", name)) {
		r = add_uplink(reader, name, line);
		reader->section = SECTION_UPLINKS;
	} else if (section_is(line, "[bridges \"", name)) {
		r = add_guard(reader, name, false, line);
		reader->section = SECTION_BRIDGES;
	} else if (section_is(line, "[routed \"", name)) {
		r = add_guard(reader, name, true, line);
		reader->section = SECTION_BRIDGES;
	} else {
		r = config_error(reader, line, "%s: must be " SECTIONS, line);
	}
	if (r < 0)
		reader->section = SECTION_FAULTY;
	return r;
}

static void read_config_line(struct config_reader *reader, char *line)
{
	reader->line++;
	reader->line_start = line;
	line = skip_blanks(line);
	cut_blanks(line);
	if (!line[0] || line[0] == '#' || line[0] == ';')
		return;
	if (line[0] == '[')
		read_section(reader, line);
	else
		read_setting(reader, line);
}

static int read_config_lines(struct config_reader *reader, char *text, size_t bytes)
{
	if (text_check_plain(reader->path, text, bytes) < 0)
		return -EINVAL;
	text_tidy(text, bytes);
	while (text)
		read_config_line(reader, strsep(&text, "\n"));
	if (reader->failed)
		return -EINVAL;
	return 0;
}

int config_read(const char *path, bool wanted, struct config *config)
{
	struct config read = {.sweep_interval = 5,
			      .log_limit = 100,
			      .flow_interval = 60,
			      .history_days = 30,
			      .history_size = 512,
			      .compiler = SANDBOX_DEFAULT_LIMITS};
	struct config_reader reader = {.path = path, .config = &read};
	_cleanup_free_ char *text = NULL;
	size_t bytes;
	int r = file_read(path, CONFIG_MAX_BYTES, &text, &bytes);

	if (r < 0 && (r != -ENOENT || wanted))
		return fail_errno(r, "%s", path);
	r = text ? read_config_lines(&reader, text, bytes) : 0;
	if (r < 0) {
		config_free(&read);
		return r;
	}
	*config = read;
	return 0;
}

void config_free(struct config *config)
{
	for (size_t i = 0; i < config->nr_patterns; i++)
		spec_free(config->patterns[i].template);
	config->nr_patterns = 0;
	json_decref(TAKE_PTR(config->bridges));
	json_decref(TAKE_PTR(config->management));
}

const struct vport_pattern *config_match(const struct config *config, const char *device)
{
	for (size_t i = 0; i < config->nr_patterns; i++)
		if (device_name_matches(config->patterns[i].pattern, device))
			return &config->patterns[i];
	return NULL;
}

const struct uplink_spec *config_uplink(const struct config *config, const char *name)
{
	for (size_t i = 0; i < config->nr_uplinks; i++)
		if (strcmp(config->uplinks[i].name, name) == 0)
			return &config->uplinks[i];
	return NULL;
}
