// SPDX-License-Identifier: GPL-2.0
/* Checks the values of a policy and builds its model, for both the text and the JSON form. */
#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>

#include <dfw/name.h>

#include "common/base/addr.h"
#include "policy/identity_tags.h"
#include "policy/language/build.h"
#include "policy/followed.h"
#include "common/base/util.h"

#define NS_PER_SECOND	   1000000000ULL
#define LONGEST_TIMEOUT_NS (366ULL * 86400 * NS_PER_SECOND)
#define LONGEST_RESYNC_NS  (3600 * NS_PER_SECOND)

/* Truncates an input word in a message: the word may be as long as a file. */
#define SHORT_WORD "%.80s"

static void build_name(struct parser *parser, const struct place *place, const char *what,
		       const char *name)
{
	if (!name_valid(name))
		parser_error(parser, place,
			     "'" SHORT_WORD
			     "' is not a name for a %s, it must be 1 to %d letters, digits, "
			     "'_', '.' and '-', the last two not first",
			     name, what, MODEL_MAX_NAME);
}

#define BUILD_DEFINITION(type, list)                                                \
	struct type *build_##type(struct parser *parser, const struct place *place, \
				  const char *name)                                 \
	{                                                                           \
		struct policy *policy = parser->policy;                             \
		struct type *type = arena_alloc(&policy->arena, sizeof(*type));     \
                                                                                    \
		build_name(parser, place, #type, name);                             \
		*type = (struct type){.name = name, .place = *place};               \
		*list_push(&policy->arena, &policy->list) = type;                   \
		return type;                                                        \
	}

BUILD_DEFINITION(group, groups)
BUILD_DEFINITION(service, services)
BUILD_DEFINITION(tier, tiers)
BUILD_DEFINITION(profile, profiles)

void build_members(struct parser *parser, struct group *group, struct operand_list operands)
{
	group->members = operands;
	group->members.nr = 0;
	for (size_t i = 0; i < operands.nr; i++)
		if (operands.items[i].negated)
			*list_push(&parser->policy->arena, &group->exceptions) = operands.items[i];
		else
			group->members.items[group->members.nr++] = operands.items[i];
	if (group->exceptions.nr && !group->members.nr)
		parser_error(parser, &group->place,
			     "group '" SHORT_WORD
			     "' has only exceptions: add the members that they are "
			     "taken from, such as 0.0.0.0/0 and ::/0",
			     group->name);
}

/* Parses the length of an IPv4 prefix in IPv6 form. `slash` is NULL for a plain address. Returns
 * false if the length is invalid or covers more than IPv4. */
static bool length_in_v6(const char *slash, uint32_t *bits)
{
	uint64_t length = DFW_ADDR_BITS;

	if (slash && number_parse(slash + 1, DFW_ADDR_BITS, &length) < 0)
		return false;
	*bits = (uint32_t)length;
	return length >= DFW_V4_PREFIX_BITS;
}

/* Reports why prefix_parse() refused the text, and suggests a correction. */
static void prefix_error(struct parser *parser, const struct place *place, const char *text,
			 int error)
{
	const char *slash = strchr(text, '/');
	size_t host_len = slash ? (size_t)(slash - text) : strlen(text);
	char right[PREFIX_TEXT_LEN], host[ADDR_TEXT_LEN];
	struct dfw_addr addr;
	uint32_t bits;

	if (host_len >= sizeof(host)) {
		parser_error(parser, place, "'" SHORT_WORD "' is not an address or prefix", text);
		return;
	}
	memcpy(host, text, host_len);
	host[host_len] = '\0';

	if (error == -EDOM) {
		prefix_parse(text, &addr, &bits);
		parser_error(parser, place,
			     "%s has bits set beyond the prefix length, write %s, or %s alone",
			     text, prefix_format(&addr, bits, right), host);
	} else if (error == -ERANGE) {
		addr_parse(host, &addr);
		parser_error(parser, place,
			     "'" SHORT_WORD
			     "' is too long a prefix, an IPv%d prefix has at most %d bits",
			     text, addr_is_v4(&addr) ? 4 : 6, addr_is_v4(&addr) ? 32 : 128);
	} else if (inet_pton(AF_INET6, host, addr.bytes) == 1 && addr_is_v4(&addr) &&
		   length_in_v6(slash, &bits)) {
		addr_mask(&addr, bits);
		parser_error(parser, place,
			     "'" SHORT_WORD "' is an IPv4 %s in an IPv6 one, write %s", text,
			     slash ? "prefix" : "address", prefix_format(&addr, bits, right));
	} else {
		parser_error(parser, place,
			     "'" SHORT_WORD "' is not an address or prefix, write for example "
			     "10.0.0.1, 10.0.0.0/8 or 2001:db8::/32",
			     text);
	}
}

static void build_address_range(struct parser *parser, const struct place *place, const char *text,
				struct operand *operand)
{
	struct arena *arena = &parser->policy->arena;
	struct address_range *range = arena_alloc(arena, sizeof(*range));
	const size_t before = parser->range_prefixes;
	char first[ADDR_TEXT_LEN], last[ADDR_TEXT_LEN];
	struct model_prefix prefix;
	struct addr_range rest;
	const char *fault = addr_range_parse(text, &rest);

	if (fault) {
		parser_error(parser, place, "'%.100s' %s", text, fault);
		return;
	}
	operand->range = range;
	range->text = arena_printf(arena, "%s-%s", addr_format(&rest.first, first),
				   addr_format(&rest.last, last));
	if (before > MODEL_MAX_RANGE_PREFIXES)
		return;
	/* Leave out the pseudo-addresses that represent host names, or the range would match
	 * names. */
	while (addr_range_next(&rest, &prefix.address, &prefix.bits))
		if ((prefix.address.bytes[0] << 8 | prefix.address.bytes[1]) != DFW_NAME_FIRST)
			*list_push(arena, &range->prefixes) = prefix;
	parser->range_prefixes += range->prefixes.nr;
	if (parser->range_prefixes > MODEL_MAX_RANGE_PREFIXES)
		parser_error(
			parser, place,
			"the ranges up to here take more than %u prefixes: put them into a group "
			"by `dfwctl group add`",
			MODEL_MAX_RANGE_PREFIXES);
}

void build_prefix(struct parser *parser, const struct place *place, const char *text,
		  struct operand *operand)
{
	int r = prefix_parse(text, &operand->address, &operand->prefix_bits);

	operand->kind = OPERAND_PREFIX;
	operand->place = *place;
	if (r < 0 && strchr(text, '-'))
		build_address_range(parser, place, text, operand);
	else if (r < 0)
		prefix_error(parser, place, text, r);
}

/* Whether `name` is a valid DNS name (RFC 1035 2.3.4, RFC 2181 11). Underscores are allowed, since
 * service names have them. */
bool policy_name_valid(const char *name)
{
	size_t label = 0, bytes = 0;

	for (; *name; name++, bytes++) {
		if (*name == '.' ? label == 0
				 : !isalnum((unsigned char)*name) && !strchr("-_", *name))
			return false;
		label = *name == '.' ? 0 : label + 1;
		if (label > 63)
			return false;
	}
	return label && bytes < DFW_NAME_MAX;
}

bool policy_name_is_public(const char *name)
{
	/* Special-use domains (RFC 6761, 6762, 8375, 9476), and undelegated ones in common use
	 * (RFC 6762 appendix G). */
	static const char *const internal_domains[] = {
		"*.alt",       "*.consul",   "*.corp",	  "*.example", "*.home",  "*.home.arpa",
		"*.internal",  "*.intranet", "*.invalid", "*.lan",     "*.local", "*.localdomain",
		"*.localhost", "*.private",  "*.svc",	  "*.test",
	};

	for (size_t i = 0; i < ARRAY_SIZE(internal_domains); i++)
		if (policy_name_covers(internal_domains[i], name))
			return false;
	return strchr(name, '.') != NULL;
}

bool policy_name_needs_private(const char *name, const struct dfw_addr *address)
{
	return dfw_address_is_private(address) && policy_name_is_public(name);
}

/* Hashes `text`, with a dot before it if it begins a label. */
static struct dfw_addr hash_name(const char *text, bool dot, enum dfw_name_kind kind)
{
	struct dfw_addr address;
	struct dfw_name hash;

	dfw_name_begin(&hash);
	for (size_t i = strlen(text); i > 0; i--)
		dfw_name_take(&hash, (uint8_t)tolower((unsigned char)text[i - 1]));
	if (dot)
		dfw_name_take(&hash, '.');
	dfw_name_address(&hash, kind, &address);
	return address;
}

struct dfw_addr policy_name_address(const char *name, bool below)
{
	return hash_name(name, true, below ? DFW_NAME_BELOW : DFW_NAME_WHOLE);
}

const char *fqdn_inner_wildcard(const char *fqdn)
{
	if (fqdn[0] == '*' && fqdn[1] == '.')
		fqdn++;
	return strchr(fqdn, '*');
}

/* Returns the start of the label that ends at `end`. */
static const char *label_before(const char *name, const char *end)
{
	while (end > name && end[-1] != '.')
		end--;
	return end;
}

size_t fqdn_marks(const char *fqdn, struct dfw_addr marks[FQDN_MARKS])
{
	const char *wildcard = fqdn ? fqdn_inner_wildcard(fqdn) : NULL;
	size_t nr = 0;

	for (; wildcard && nr + 3 <= FQDN_MARKS; wildcard = strchr(wildcard + 1, '*')) {
		marks[nr++] = hash_name(label_before(fqdn, wildcard), true, DFW_NAME_MARK);
		marks[nr++] = hash_name(wildcard + 1, false, DFW_NAME_MARK);
		if (wildcard[1] != '.')
			marks[nr++] =
				hash_name(wildcard + strcspn(wildcard, "."), false, DFW_NAME_MARK);
	}
	return nr;
}

bool policy_name_covers(const char *pattern, const char *name)
{
	const char *pattern_end = strchr(pattern, '\0'), *name_end = strchr(name, '\0');

	for (;;) {
		const char *wanted = label_before(pattern, pattern_end);
		const char *label = label_before(name, name_end);
		const char *wildcard = memchr(wanted, '*', (size_t)(pattern_end - wanted));
		const size_t head = (size_t)((wildcard ?: pattern_end) - wanted);
		const size_t tail = wildcard ? (size_t)(pattern_end - wildcard - 1) : 0;
		const size_t length = (size_t)(name_end - label);

		if (wildcard == pattern && !tail)
			return length > 0;
		if ((wildcard ? length < head + tail : length != head) ||
		    strncasecmp(wanted, label, head) != 0 ||
		    strncasecmp(pattern_end - tail, name_end - tail, tail) != 0)
			return false;
		if (wanted == pattern || label == name)
			return wanted == pattern && label == name;
		pattern_end = wanted - 1;
		name_end = label - 1;
	}
}

bool fqdn_valid(const char *name)
{
	char plain[DFW_NAME_MAX + 1];

	if (name[0] == '*' && name[1] == '.')
		name += 2;
	/* One wildcard may stand in any label but the last. Any other asterisk makes `plain`
	 * invalid. */
	snprintf(plain, sizeof(plain), "%.*s", DFW_NAME_MAX, name);
	for (int i = 0; i < DFW_NAME_WILDCARDS; i++) {
		char *next = strchr(plain, '*');

		if (next && next[1 + strcspn(next + 1, ".*")] == '.')
			*next = 'x';
	}
	return policy_name_valid(plain);
}

void build_fqdn(struct parser *parser, const struct place *place, const char *text,
		struct operand *operand)
{
	bool below = text[0] == '*' && text[1] == '.';
	const char *name = below ? text + 2 : text;

	*operand = (struct operand){.kind = OPERAND_PREFIX,
				    .negated = operand->negated,
				    .prefix_bits = DFW_ADDR_BITS,
				    .fqdn = text,
				    .place = *place};
	if (fqdn_valid(text)) {
		*list_push(&parser->policy->arena, &parser->names) =
			(struct name_pattern){name, below, *place};
		operand->address = policy_name_address(name, below);
	} else if (*text && text[strlen(text) - 1] == '.') {
		parser_error(parser, place,
			     "'" SHORT_WORD
			     "' ends with a dot: write the name of a host without it",
			     text);
	} else {
		parser_error(parser, place,
			     "'" SHORT_WORD
			     "' is not the name of a host: that is www.example.org, or "
			     "*.example.org for all below it; up to %d more labels may have one * "
			     "each, as in api-*.example.org",
			     text, DFW_NAME_WILDCARDS);
	}
}

void build_pattern(struct parser *parser, const struct place *place, const char *pattern,
		   struct operand *operand)
{
	const char *name = pattern;

	if (name_is_machine(pattern))
		name += strlen(POLICY_MACHINE);
	operand->kind = OPERAND_VPORT;
	operand->place = *place;
	operand->pattern = pattern;
	if (name[strspn(name, ALPHANUMERIC "._-:*?")])
		parser_error(parser, place,
			     "'" SHORT_WORD "' names no vport, it must be letters, digits and . _ "
			     "- : with * for any letters and ? for one",
			     pattern);
	else if (!*name || strlen(name) >= DFW_VPORT_NAME_LEN)
		parser_error(parser, place, "the name of a vport is 1 to %d letters long",
			     DFW_VPORT_NAME_LEN - 1);
}

void build_vm(struct parser *parser, const struct place *place, const char *pattern,
	      struct operand *operand)
{
	operand->kind = OPERAND_VM;
	operand->place = *place;
	operand->pattern = pattern;
	if (pattern[strspn(pattern, ALPHANUMERIC "._-:*?")])
		parser_error(parser, place,
			     "'" SHORT_WORD "' names no VM, it must be letters, digits and . _ "
			     "- : with * for any letters and ? for one",
			     pattern);
	else if (!*pattern || strlen(pattern) >= DFW_VPORT_NAME_LEN)
		parser_error(parser, place, "the name of a VM is 1 to %d letters long",
			     DFW_VPORT_NAME_LEN - 1);
}

static struct tag_expr *tag_new(struct parser *parser, enum tag_operator kind)
{
	struct tag_expr *expr = arena_alloc(&parser->policy->arena, sizeof(*expr));

	expr->kind = kind;
	expr->depth = 1;
	return expr;
}

static void tag_take(struct parser *parser, const struct place *place, struct tag_expr *parent,
		     struct tag_expr *child)
{
	*list_push(&parser->policy->arena, &parent->children) = child;
	if (parent->depth < child->depth + 1)
		parent->depth = child->depth + 1;
	if (parent->depth == MODEL_MAX_DEPTH + 1) {
		parser_error(parser, place, "a tag expression nests at most %d deep",
			     MODEL_MAX_DEPTH);
		/* Report this once. The parse has failed, but the depth must stay bounded. */
		parent->depth = 1;
		parent->children.nr = 0;
	}
}

struct tag_expr *build_tag(struct parser *parser, const struct place *place, const char *key,
			   const char *value)
{
	struct tag_expr *expr = tag_new(parser, value ? TAG_EQUALS : TAG_PRESENT);

	if (!*key)
		parser_error(parser, place, "a tag needs a key of at least one letter");
	/* A key with '=' would be confused with a shorter key that has a longer value. */
	if (strchr(key, '='))
		parser_error(parser, place,
			     "the key '" SHORT_WORD
			     "' has a '=' in it, which ends the key of a tag: the value is given "
			     "apart from it",
			     key);
	expr->key = key;
	expr->value = value;
	expr->text = value ? arena_printf(&parser->policy->arena, "%s=%s", key, value) : key;
	return expr;
}

struct tag_expr *build_tag_pattern(struct parser *parser, const struct place *place,
				   const char *key, const char *value)
{
	struct tag_expr *expr = build_tag(parser, place, key, value);

	/* A value with other characters is compared literally, even if it has a '*'. */
	expr->pattern = strchr(value, '*') && !value[strspn(value, ALPHANUMERIC "._-:@/+*")];
	return expr;
}

struct tag_expr *build_tag_not(struct parser *parser, const struct place *place,
			       struct tag_expr *child)
{
	struct tag_expr *expr = tag_new(parser, TAG_NOT);

	tag_take(parser, place, expr, child);
	return expr;
}

struct tag_expr *build_tag_join(struct parser *parser, const struct place *place,
				enum tag_operator kind, struct tag_expr *left,
				struct tag_expr *right)
{
	struct tag_expr *expr = left;

	if (left->kind != kind) {
		expr = tag_new(parser, kind);
		tag_take(parser, place, expr, left);
	}
	tag_take(parser, place, expr, right);
	return expr;
}

bool rule_compares_key(const struct rule *rule, const char *key)
{
	for (size_t i = 0; i < rule_nr_compared(rule); i++)
		if (strcmp(rule_compared_key(rule, i), key) == 0)
			return true;
	return false;
}

void build_compared_key(struct parser *parser, const struct place *place, const char *key,
			const struct rule *rule, struct tag_keys *keys)
{
	if (!*key || strchr(key, '='))
		parser_error(parser, place,
			     "'same' and 'different' take the keys of tags, without values");
	else if (rule_compares_key(rule, key))
		parser_error(parser, place, "the tag '" SHORT_WORD "' is compared twice", key);
	else if (keys->nr == RULE_MAX_COMPARED)
		parser_error(parser, place, "'same' and 'different' take at most %d tags each",
			     RULE_MAX_COMPARED);
	else
		*list_push(&parser->policy->arena, keys) = key;
}

bool build_number(struct parser *parser, const struct place *place, const char *what,
		  const char *text, uint32_t lowest, uint32_t highest, uint32_t *number)
{
	uint64_t value = 0;
	int r = number_parse(text, highest, &value);

	if (r == -EINVAL)
		parser_error(parser, place,
			     "'" SHORT_WORD "' is not a number, %s is %" PRIu32 " to %" PRIu32,
			     text, what, lowest, highest);
	else if (r < 0)
		parser_error(parser, place, "%s " SHORT_WORD " is above %" PRIu32, what, text,
			     highest);
	else if (value < lowest)
		parser_error(parser, place, "%s " SHORT_WORD " is below %" PRIu32, what, text,
			     lowest);
	else
		*number = (uint32_t)value;
	return r == 0 && value >= lowest;
}

int build_word(struct parser *parser, const struct place *place, const char *what,
	       const struct word *words, const char *text)
{
	struct suggestion suggestion = {.wanted = text};
	char mean[SUGGESTION_TEXT_LEN];
	int value = word_value(words, text);

	if (value < 0) {
		suggestion_offer_words(&suggestion, words);
		parser_error(parser, place, "unknown %s '" SHORT_WORD "'%s", what, text,
			     suggestion_text(&suggestion, mean));
	}
	return value;
}

static void add_range(struct parser *parser, struct range_list *list, uint32_t low, uint32_t high)
{
	*list_push(&parser->policy->arena, list) = (struct range){.low = low, .high = high};
}

/* Adds a number or a range of numbers, up to `highest`. `what` names them in errors. */
static void build_numbers(struct parser *parser, const struct place *place, const char *what,
			  const char *text, uint32_t highest, struct range_list *list)
{
	static const char digits[] = "0123456789";
	const char *dash = strchr(text, '-');
	size_t before = strspn(text, digits);
	uint32_t low = 0, high = 0;
	size_t behind;
	char *first;

	if (!dash) {
		if (build_number(parser, place, what, text, 0, highest, &low))
			add_range(parser, list, low, low);
		return;
	}

	/* Check both halves here: build_number() would quote only one, which may be empty. */
	behind = strspn(dash + 1, digits);
	if (!before || text + before != dash || !behind || dash[1 + behind]) {
		parser_error(
			parser, place, "'" SHORT_WORD "' is not %s", text,
			highest == 65535
				? "a port or a range of ports, write for example 80 or 8000-8080"
				: "a number or a range, write for example 1 or 0-1");
		return;
	}
	first = arena_copy(&parser->policy->arena, text, (size_t)(dash - text));
	if (!build_number(parser, place, what, first, 0, highest, &low) ||
	    !build_number(parser, place, what, dash + 1, 0, highest, &high))
		return;
	if (low > high)
		parser_error(parser, place,
			     "%s range %s runs backwards, write %" PRIu32 "-%" PRIu32, what, text,
			     high, low);
	else
		add_range(parser, list, low, high);
}

void build_ports(struct parser *parser, const struct place *place, const char *text,
		 struct range_list *ports)
{
	build_numbers(parser, place, "port", text, 65535, ports);
}

void build_field(struct parser *parser, const struct place *place, const struct header_field *field,
		 const char *text, struct range_list *list)
{
	int value;

	if (*text < 'A' || !field->names[0].name) {
		build_numbers(parser, place, field->keyword, text, (1U << field->bits) - 1, list);
		return;
	}
	value = build_word(parser, place, field->keyword, field->names, text);
	if (value >= 0)
		add_range(parser, list, (uint32_t)value, (uint32_t)value);
}

/* Returns a number up to 255 or a word's value, or -1. */
static int build_byte(struct parser *parser, const struct place *place, const char *what,
		      const struct word *words, const char *text)
{
	uint32_t number = 0;

	if (*text < '0' || *text > '9')
		return build_word(parser, place, what, words, text);
	if (!build_number(parser, place, what, text, 0, 255, &number))
		return -1;
	return (int)number;
}

void build_icmp(struct parser *parser, const struct place *place, uint8_t protocol,
		const char *type, const char *code, struct range_list *values)
{
	const bool v4 = protocol == IPPROTO_ICMP;
	const int value = build_byte(
		parser, place, v4 || isdigit((unsigned char)*type) ? "ICMP type" : "ICMPv6 type",
		v4 ? icmp_words : icmp6_words, type);
	const uint32_t first = (uint32_t)value << 8;
	uint32_t number = 0;

	if (value >= 0 && !code)
		add_range(parser, values, first, first | 255);
	else if (value >= 0 && build_number(parser, place, "ICMP code", code, 0, 255, &number))
		add_range(parser, values, first | number, first | number);
}

bool build_protocol(struct parser *parser, const struct place *place, const char *text,
		    uint8_t *protocol)
{
	int value = build_byte(parser, place, "protocol", protocol_words, text);

	if (value >= 0)
		*protocol = (uint8_t)value;
	return value >= 0;
}

void build_helper(struct parser *parser, const struct place *place, const char *text,
		  struct service_item *item)
{
	int helper = build_word(parser, place, "helper", helper_words, text);

	if (helper < 0)
		return;
	item->helper = (uint8_t)helper;
	if (item->protocol == IPPROTO_SCTP ||
	    (helper == DFW_HELPER_TFTP && item->protocol == IPPROTO_TCP) ||
	    (helper == DFW_HELPER_FTP && item->protocol == IPPROTO_UDP))
		parser_error(parser, place, "%s does not speak %s", text,
			     word_name(protocol_words, item->protocol));
}

bool protocol_has_ports(uint8_t protocol)
{
	return protocol == IPPROTO_TCP || protocol == IPPROTO_UDP || protocol == IPPROTO_SCTP;
}

bool protocol_has_types(uint8_t protocol)
{
	return protocol == IPPROTO_ICMP || protocol == IPPROTO_ICMPV6;
}

void build_rule(struct parser *parser, struct tier *tier, struct rule *rule)
{
	struct policy *policy = parser->policy;

	if (!tier && !parser->implicit_tier)
		parser->implicit_tier = build_tier(parser, &rule->place, "default");
	if (!tier)
		tier = parser->implicit_tier;
	build_name(parser, &rule->place, "rule", rule->name);
	rule->tier = tier;
	*list_push(&policy->arena, &tier->rules) = rule;
}

void build_assertion(struct parser *parser, struct rule *assertion)
{
	const struct place *place = &assertion->place;

	if (assertion->action == DFW_ACTION_REJECT || assertion->action == DFW_ACTION_PASS)
		parser_error(parser, place, "an assertion is 'allow', or 'drop' for any denial");
	if (tenant_of_file(place->file) || file_is_followed(place->file))
		parser_error(parser, place, "only an operator writes assertions");
	assertion->name = "assert";
	assertion->id = policy_rule_id("", assertion->name);
	*list_push(&parser->policy->arena, &parser->policy->assertions) = assertion;
}

bool build_default(struct parser *parser, const struct place *place, enum dfw_direction direction,
		   int action, bool log)
{
	struct default_rule *rule = &parser->policy->defaults[direction];

	if (rule->given)
		parser_error(parser, place, "the default %s is given twice, first at %s",
			     direction == DFW_IN ? "in" : "out",
			     parser_place_text(parser, &rule->place));
	else if (action == DFW_ACTION_PASS)
		parser_error(parser, place, "a default cannot pass, no tier follows it");
	else
		*rule = (struct default_rule){
			.given = true,
			.place = *place,
			.action = (enum dfw_action)action,
			.log = log,
		};
	return rule->given;
}

static bool setting_twice(struct parser *parser, const struct place *place, const char *name,
			  bool twice)
{
	if (twice)
		parser_error(parser, place, "'%s' appears twice in this profile", name);
	return twice;
}

void build_flag(struct parser *parser, const struct place *place, struct profile *profile,
		const char *name, bool on)
{
	int bit = build_word(parser, place, "profile setting", profile_flag_words, name);
	uint32_t flag;

	if (bit < 0)
		return;
	flag = 1U << bit;
	if (setting_twice(parser, place, name, profile->flags_given & flag))
		return;
	profile->flags_given |= flag;
	if (on)
		profile->flags |= flag;
}

static const struct {
	uint32_t lowest;
	uint32_t highest;
} limit_bounds[] = {
#define LIMIT_BOUNDS(field, name, initial, lowest, highest) {lowest, highest},
	PROFILE_LIMITS(LIMIT_BOUNDS)
#undef LIMIT_BOUNDS
};

void build_limit(struct parser *parser, const struct place *place, struct profile *profile,
		 enum profile_limit limit, const char *text)
{
	const char *name = word_name(profile_limit_words, (int)limit);

	if (setting_twice(parser, place, name, profile->limits_given & 1U << limit))
		return;
	profile->limits_given |= 1U << limit;
	build_number(parser, place, name, text, limit_bounds[limit].lowest,
		     limit_bounds[limit].highest, &profile->limits[limit]);
}

static bool build_duration(struct parser *parser, const struct place *place, const char *text,
			   uint64_t lowest, uint64_t longest, uint64_t *ns)
{
	char low[DURATION_TEXT_LEN], high[DURATION_TEXT_LEN];
	int r = duration_parse(text, ns);

	if (r == -EINVAL)
		parser_error(
			parser, place,
			"'" SHORT_WORD
			"' is not a duration, write a number with its unit: 500ms, 30s, 5m, 2h "
			"or 1d",
			text);
	else if (r < 0 || *ns < lowest || *ns > longest)
		parser_error(parser, place, "duration " SHORT_WORD " is not from %s to %s", text,
			     duration_format(lowest, low), duration_format(longest, high));
	else
		return true;
	return false;
}

/* Whether the EtherType is IP, ARP, RARP or a VLAN tag. The firewall handles those itself, so a
 * profile cannot simply let them pass. */
static bool ethertype_decided(uint32_t number)
{
	static const uint16_t decided[] = {0x0800, 0x0806, 0x8035, 0x8100, 0x86dd, 0x88a8, 0x9100};

	for (size_t i = 0; i < ARRAY_SIZE(decided); i++)
		if (decided[i] == number)
			return true;
	return false;
}

static int ethertype_number(struct parser *parser, const struct place *place, const char *text)
{
	char *end;
	unsigned long number;

	if (*text < '0' || *text > '9')
		return build_word(parser, place, "EtherType", ethertype_words, text);
	number = strtoul(text, &end, 0);
	if (*end || number < 0x600 || number > 0xffff) {
		parser_error(parser, place,
			     "'" SHORT_WORD "' is not an EtherType, the range is 0x0600 to 0xffff",
			     text);
		return -1;
	}
	if (ethertype_decided((uint32_t)number)) {
		parser_error(parser, place,
			     "EtherType " SHORT_WORD " is not for a profile: rules decide IP and "
			     "ARP, and the vport's VLANs decide tags",
			     text);
		return -1;
	}
	return (int)number;
}

void build_ethertype(struct parser *parser, const struct place *place, struct profile *profile,
		     const char *text)
{
	int number;

	profile->ethertypes_given = true;
	if (strcmp(text, "none") == 0)
		return;
	number = ethertype_number(parser, place, text);
	for (size_t i = 0; number >= 0 && i < DFW_PROFILE_ETHERTYPES; i++) {
		if (profile->ethertypes[i] && profile->ethertypes[i] != number)
			continue;
		profile->ethertypes[i] = (uint16_t)number;
		return;
	}
	if (number >= 0)
		parser_error(parser, place, "a profile lets %d EtherTypes pass, not more",
			     DFW_PROFILE_ETHERTYPES);
}

void build_resync(struct parser *parser, const struct place *place, struct profile *profile,
		  const char *text)
{
	uint64_t ns = 0;

	if (setting_twice(parser, place, "resync", profile->resync_given) ||
	    !build_duration(parser, place, text, 0, LONGEST_RESYNC_NS, &ns))
		return;
	if (ns % NS_PER_SECOND) {
		parser_error(parser, place, "resync is counted in whole seconds");
		return;
	}
	profile->resync_given = true;
	profile->resync_seconds = (uint32_t)(ns / NS_PER_SECOND);
}

void build_timeout(struct parser *parser, const struct place *place, struct profile *profile,
		   const char *state, const char *text)
{
	int index = build_word(parser, place, "flow state", state_words, state);

	if (index < 0 || setting_twice(parser, place, state, profile->timeouts_given & 1U << index))
		return;
	profile->timeouts_given |= 1U << index;
	/* Only dead flows may have a timeout of 0; others would expire before their next packet. */
	build_duration(parser, place, text, index == DFW_FLOW_DEAD ? 0 : 1000000,
		       LONGEST_TIMEOUT_NS, &profile->timeouts_ns[index]);
}

void build_setting(struct parser *parser, const struct place *place, struct profile *profile,
		   const char *name, const struct place *value_place, const char *value)
{
	const int limit = word_value(profile_limit_words, name),
		  on = word_value(switch_words, value);
	struct suggestion suggestion = {.wanted = name};
	char mean[SUGGESTION_TEXT_LEN];

	if (limit >= 0) {
		build_limit(parser, value_place, profile, (enum profile_limit)limit, value);
	} else if (strcmp(name, "resync") == 0) {
		build_resync(parser, value_place, profile, value);
	} else if (strcmp(name, "ethertype") == 0) {
		build_ethertype(parser, value_place, profile, value);
	} else if (word_value(profile_flag_words, name) < 0) {
		suggestion_offer_words(&suggestion, profile_flag_words);
		suggestion_offer_words(&suggestion, profile_limit_words);
		suggestion_offer(&suggestion, "resync");
		suggestion_offer(&suggestion, "ethertype");
		parser_error(parser, place, "unknown profile setting '" SHORT_WORD "'%s", name,
			     suggestion_text(&suggestion, mean));
	} else if (on < 0) {
		parser_error(parser, value_place, "'%s' is on or off, not '" SHORT_WORD "'", name,
			     value);
	} else {
		build_flag(parser, place, profile, name, on);
	}
}

bool policy_network_valid(const char *name)
{
	const char *part = name;

	for (int parts = 0; parts < 2 && isalnum((unsigned char)*part); parts++) {
		while (isalnum((unsigned char)*part) || (*part && strchr("_-:", *part)))
			part++;
		if (*part++ != '/')
			return !part[-1] &&
			       (size_t)(part - name) <= sizeof(((struct policy_network *)0)->name);
	}
	return false;
}

const char *network_selected_as(const char *name, struct policy_network *buffer)
{
	const char *inner = strchrnul(name, '/') + 1, *colon = strchr(name, ':');
	const bool is_rehearsed = begins_with(name, POLICY_REHEARSAL_NETWORK "/");

	if (!is_rehearsed && (!colon || !network_is_in(name, POLICY_DEFAULT_NETWORK)))
		return name;
	snprintf(buffer->name, sizeof(buffer->name), "%s", inner);
	if (colon)
		buffer->name[colon - inner] = '/';
	return buffer->name;
}

bool network_is_selected(const char *name, const char *pattern)
{
	struct policy_network buffer;

	return streq(name, pattern) || network_is_in(network_selected_as(name, &buffer), pattern);
}

void build_network(struct parser *parser, const struct place *place, const char *name,
		   struct operand *operand)
{
	operand->kind = OPERAND_NETWORK;
	operand->place = *place;
	operand->pattern = name;
	if (!policy_network_valid(name))
		parser_error(parser, place,
			     "'" SHORT_WORD "' names no network, it must be NAME or SPACE/NAME, of "
			     "letters, digits and _ - :",
			     name);
}
