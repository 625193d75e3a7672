// SPDX-License-Identifier: GPL-2.0
/* The names of protocols, ICMP types, actions and other values, and spelling suggestions. */
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "policy/language/model.h"
#include "common/base/util.h"
#include "policy/language/words.h"

const struct word action_words[] = {
	{"allow", DFW_ACTION_ALLOW},
	{"drop", DFW_ACTION_DROP},
	{"reject", DFW_ACTION_REJECT},
	{"pass", DFW_ACTION_PASS},
	{NULL, 0},
};

const struct word on_change_words[] = {
	{"keep", DFW_ON_CHANGE_KEEP},
	{"revalidate", DFW_ON_CHANGE_REVALIDATE},
	{"kill", DFW_ON_CHANGE_KILL},
	{NULL, 0},
};

/* IANA, "Assigned Internet Protocol Numbers". */
const struct word protocol_words[] = {
	{"icmp", 1},   {"igmp", 2},   {"ipip", 4},     {"tcp", 6},    {"egp", 8},
	{"igp", 9},    {"udp", 17},   {"dccp", 33},    {"ipv6", 41},  {"rsvp", 46},
	{"gre", 47},   {"esp", 50},   {"ah", 51},      {"icmp6", 58}, {"ipv6-icmp", 58},
	{"eigrp", 88}, {"ospf", 89},  {"etherip", 97}, {"pim", 103},  {"ipcomp", 108},
	{"vrrp", 112}, {"l2tp", 115}, {"isis", 124},   {"sctp", 132}, {"udplite", 136},
	{"mpls", 137}, {NULL, 0},
};

/* RFC 792, RFC 1256 */
const struct word icmp_words[] = {
	{"echo", 8},
	{"echo-request", 8},
	{"echo-reply", 0},
	{"unreachable", 3},
	{"source-quench", 4},
	{"redirect", 5},
	{"router-advert", 9},
	{"router-solicit", 10},
	{"time-exceeded", 11},
	{"parameter", 12},
	{"timestamp", 13},
	{"timestamp-reply", 14},
	{NULL, 0},
};

/* RFC 4443, RFC 4861, RFC 2710, RFC 3810 */
const struct word icmp6_words[] = {
	{"echo", 128},
	{"echo-request", 128},
	{"echo-reply", 129},
	{"unreachable", 1},
	{"packet-too-big", 2},
	{"time-exceeded", 3},
	{"parameter", 4},
	{"mld-query", 130},
	{"mld-report", 131},
	{"mld-done", 132},
	{"router-solicit", 133},
	{"router-advert", 134},
	{"neighbor-solicit", 135},
	{"neighbor-advert", 136},
	{"redirect", 137},
	{"mld2-report", 143},
	{NULL, 0},
};

/* IANA, "IEEE 802 Numbers". Listed in docs/man/dfw-policy.5. */
const struct word ethertype_words[] = {
	{"llc", DFW_ETHERTYPE_LLC},
	{"wake-on-lan", 0x0842},
	{"slow-protocols", 0x8809},
	{"mpls", 0x8847},
	{"pppoe-discovery", 0x8863},
	{"pppoe-session", 0x8864},
	{"eapol", 0x888e},
	{"profinet", 0x8892},
	{"ethercat", 0x88a4},
	{"aoe", 0x88a2},
	{"goose", 0x88b8},
	{"lldp", 0x88cc},
	{"macsec", 0x88e5},
	{"ptp", 0x88f7},
	{"cfm", 0x8902},
	{"fcoe", 0x8906},
	{"roce", 0x8915},
	{NULL, 0},
};

const struct word state_words[] = {
#define STATE_WORD(symbol, name, seconds) {name, DFW_FLOW_##symbol},
	DFW_FLOW_STATES_LIST(STATE_WORD)
#undef STATE_WORD
		{NULL, 0},
};

const struct word profile_flag_words[] = {
#define FLAG_WORD(symbol, name, on, help) {name, DFW_PROFILE_BIT_##symbol},
	DFW_PROFILE_FLAGS(FLAG_WORD)
#undef FLAG_WORD
		{NULL, 0},
};

const struct word profile_limit_words[] = {
#define LIMIT_WORD(field, name, initial, lowest, highest) {name, PROFILE_LIMIT_##field},
	PROFILE_LIMITS(LIMIT_WORD)
#undef LIMIT_WORD
		{NULL, 0},
};

const struct word limit_unit_words[] = {{"second", 1}, {"minute", 60}, {"hour", 3600}, {NULL, 0}};

const struct word helper_words[] = {
	{"tftp", DFW_HELPER_TFTP}, {"ftp", DFW_HELPER_FTP}, {"sip", DFW_HELPER_SIP}, {NULL, 0}};

const struct word switch_words[] = {{"on", 1}, {"off", 0}, {NULL, 0}};

const struct word fail_words[] = {{"open", true}, {"closed", false}, {NULL, 0}};

#define MATCH_FIELD(key, keyword, bits, ip4_bit, ip6_bit, usual, help, ...) \
	{#key, keyword, bits, {ip4_bit, ip6_bit}, usual, (const struct word[]){__VA_ARGS__{}}},
const struct header_field match_fields[] = {DFW_MATCH_FIELDS(MATCH_FIELD){}};

const struct header_field *match_field_named(const char *keyword)
{
	for (const struct header_field *field = match_fields; field->key; field++)
		if (strcmp(field->keyword, keyword) == 0)
			return field;
	return NULL;
}

int match_field_parse(const struct header_field *field, const char *text)
{
	uint64_t number;

	if (number_parse(text, (1U << field->bits) - 1, &number) == 0)
		return (int)number;
	return word_value(field->names, text);
}

uint32_t match_field_value(const struct header_field *field, uint16_t word)
{
	for (const struct header_field *before = match_fields; before < field; before++)
		word = (uint16_t)(word << before->bits);
	return (uint32_t)word >> (16 - field->bits);
}

int word_value(const struct word *words, const char *name)
{
	for (; words->name; words++)
		if (*words->name == *name && strcmp(words->name, name) == 0)
			return words->value;
	return -1;
}

const char *word_name(const struct word *words, int value)
{
	for (; words->name; words++)
		if (words->value == value)
			return words->name;
	return NULL;
}

/* Words longer than this get no suggestion. */
#define SUGGESTION_MAX 32

size_t edit_distance(const char *a, const char *b)
{
	size_t rows[SUGGESTION_MAX + 1][SUGGESTION_MAX + 1];
	size_t a_len = strnlen(a, SUGGESTION_MAX + 1);
	size_t b_len = strnlen(b, SUGGESTION_MAX + 1);

	if (a_len > SUGGESTION_MAX || b_len > SUGGESTION_MAX)
		return SIZE_MAX;
	for (size_t j = 0; j <= b_len; j++)
		rows[0][j] = j;
	for (size_t i = 1; i <= a_len; i++) {
		rows[i][0] = i;
		for (size_t j = 1; j <= b_len; j++) {
			const size_t substitution = a[i - 1] == b[j - 1] ? 0 : 1;
			size_t best = rows[i - 1][j - 1] + substitution;

			best = MIN(best, MIN(rows[i - 1][j], rows[i][j - 1]) + 1);
			if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1])
				best = MIN(best, rows[i - 2][j - 2] + 1);
			rows[i][j] = best;
		}
	}
	return rows[a_len][b_len];
}

void suggestion_offer(struct suggestion *suggestion, const char *name)
{
	size_t length = strlen(suggestion->wanted);
	size_t distance = edit_distance(suggestion->wanted, name);

	/* At most a third of the letters may be wrong: 'wbe' is 'web', 'db' is not 'nfs'. */
	if (distance > (length + 2) / 3 || distance >= strlen(name))
		return;
	/* With several typos the first letter must be right: 'pgsql' is not 'mysql'. */
	if (distance > 1 && suggestion->wanted[0] != name[0])
		return;
	if (suggestion->best && distance >= suggestion->distance)
		return;
	suggestion->best = name;
	suggestion->distance = distance;
}

void suggestion_offer_words(struct suggestion *suggestion, const struct word *words)
{
	for (; words->name; words++)
		suggestion_offer(suggestion, words->name);
}

const char *suggestion_text(const struct suggestion *suggestion, char *text)
{
	*text = '\0';
	if (suggestion->best)
		snprintf(text, SUGGESTION_TEXT_LEN, ", did you mean '%s'?", suggestion->best);
	return text;
}

int number_parse(const char *text, uint64_t highest, uint64_t *number)
{
	uint64_t value = 0;

	if (!*text)
		return -EINVAL;
	for (const char *c = text; *c; c++) {
		if (*c < '0' || *c > '9')
			return -EINVAL;
		if (value <= highest) {
			if (value > UINT64_MAX / 10 - 10)
				value = UINT64_MAX;
			else
				value = 10 * value + (uint64_t)(*c - '0');
		}
	}
	if (value > highest)
		return -ERANGE;
	*number = value;
	return 0;
}

static const struct {
	const char *name;
	uint64_t ms;
} units[] = {{"d", 86400000}, {"h", 3600000}, {"m", 60000}, {"s", 1000}, {"ms", 1}};

#define NS_PER_MS 1000000ULL

int duration_parse(const char *text, uint64_t *ns)
{
	size_t digits = strspn(text, "0123456789");
	char number[24];
	uint64_t value;

	if (digits == 0)
		return -EINVAL;
	if (digits >= sizeof(number))
		return -ERANGE;
	memcpy(number, text, digits);
	number[digits] = '\0';
	if (number_parse(number, UINT64_MAX - 1, &value) < 0)
		return -ERANGE;
	if (value == 0 && !text[digits]) {
		*ns = 0;
		return 0;
	}
	for (size_t i = 0; i < ARRAY_SIZE(units); i++) {
		if (strcmp(text + digits, units[i].name) != 0)
			continue;
		if (value > UINT64_MAX / NS_PER_MS / units[i].ms)
			return -ERANGE;
		*ns = value * units[i].ms * NS_PER_MS;
		return 0;
	}
	return -EINVAL;
}

const char *duration_format(uint64_t ns, char *text)
{
	uint64_t ms = ns / NS_PER_MS;
	size_t i = 0;

	if (ms == 0)
		return strcpy(text, "0s");
	while (ms % units[i].ms)
		i++;
	snprintf(text, DURATION_TEXT_LEN, "%" PRIu64 "%s", ms / units[i].ms, units[i].name);
	return text;
}

static const struct word size_units[] = {
	{"G", 1 << 30}, {"M", 1 << 20}, {"K", 1 << 10}, {"", 1}, {NULL, 0}};

int size_parse(const char *text, uint64_t highest, uint64_t *bytes)
{
	const size_t digits = strspn(text, "0123456789");
	const int unit = word_value(size_units, text + digits);
	uint64_t number;

	if (digits == 0 || unit < 0)
		return -EINVAL;
	number = strtoull(text, NULL, 10);
	if (number > highest / (uint64_t)unit)
		return -ERANGE;
	*bytes = number * (uint64_t)unit;
	return 0;
}

const char *size_format(uint64_t bytes, char *text)
{
	const struct word *unit = size_units;

	while (bytes % (uint64_t)unit->value)
		unit++;
	snprintf(text, SIZE_TEXT_LEN, "%" PRIu64 "%s", bytes / (uint64_t)unit->value, unit->name);
	return text;
}

/* strspn() would build a table for each name, and a large policy has half a million. */
static bool is_name_character(char c)
{
	return (isascii(c) && isalnum(c)) || c == '_' || c == '.' || c == '-';
}

bool name_valid(const char *name)
{
	size_t length = 0;

	while (is_name_character(name[length]))
		length++;
	return !name[length] && !strchr(".-", *name) && length <= MODEL_MAX_NAME;
}
