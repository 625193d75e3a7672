// SPDX-License-Identifier: GPL-2.0
/* Addresses, protocols, ports and ICMP types, as other firewalls write them. */
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <string.h>

#include <dfw/fields.h>

#include "common/base/addr.h"
#include "import/firewall.h"
#include "policy/language/words.h"
#include "common/base/util.h"
#include "import/netdb_names.h"

struct dfw_addr address_of_number(number value, bool v6)
{
	struct dfw_addr address = {};

	if (!v6)
		memset(&address.bytes[10], UINT8_MAX, 2);
	for (size_t i = 0; i < (v6 ? sizeof(address.bytes) : 4); i++)
		address.bytes[15 - i] = (uint8_t)(value >> (8 * i));
	return address;
}

static bool is_mapped_prefix(const char *text)
{
	_cleanup_free_ char *plain = must_have(strndup(text, strcspn(text, "/")));
	const char *slash = strchr(text, '/');
	struct dfw_addr address;
	uint64_t bits = DFW_ADDR_BITS;

	return inet_pton(AF_INET6, plain, address.bytes) == 1 && addr_is_v4(&address) &&
	       (!slash || number_parse(slash + 1, DFW_ADDR_BITS, &bits) == 0) &&
	       bits >= DFW_V4_PREFIX_BITS;
}

static int prefix_range(const char *text, uint8_t *family, struct number_range *range)
{
	struct dfw_addr address;
	uint32_t bits;
	int r = prefix_parse(text, &address, &bits);
	number free;

	/* dfw drops packets with IPv4-mapped addresses, so such a prefix matches nothing.
	 * Substitute ::1, which never matches either. */
	if (r < 0 && strncasecmp(text, "::ffff:", 7) == 0 && is_mapped_prefix(text))
		return prefix_range("::1", family, range);
	/* Other firewalls ignore host bits: 192.168.1.10/24 is 192.168.1.0/24. */
	if (r < 0 && r != -EDOM)
		return r;
	*family = family_bit(strchr(text, ':'));
	/* A single shift by 128 bits would be undefined. */
	free = bits == DFW_ADDR_BITS ? 0 : (((number)1 << (DFW_ADDR_BITS - 1 - bits)) - 1) << 1 | 1;
	range->low = addr_number(&address);
	if (*family == FAMILY_V4)
		range->low &= UINT32_MAX;
	range->high = range->low | free;
	return 0;
}

/* Rewrites "10.0.0.0/255.0.0.0" as "10.0.0.0/8" in `plain`. Returns any other text unchanged. */
static const char *without_netmask(const char *text, char *plain, size_t capacity)
{
	const char *slash = strchr(text, '/');
	struct dfw_addr mask;
	number hosts;
	int bits;

	if (!slash || !strpbrk(slash, ".:") || addr_parse(slash + 1, &mask) < 0 ||
	    addr_is_v4(&mask) != (strchr(text, ':') == NULL))
		return text;
	bits = addr_is_v4(&mask) ? 32 : 128;
	hosts = ~addr_number(&mask);
	if (bits == 32)
		hosts &= UINT32_MAX;
	if (hosts & (hosts + 1))
		return text;
	for (; hosts; hosts >>= 1)
		bits--;
	if ((size_t)snprintf(plain, capacity, "%.*s/%d", (int)(slash - text), text, bits) >=
	    capacity)
		return text;
	return plain;
}

int addresses_parse(const char *text, uint8_t *family, struct number_range *range)
{
	char plain[2 * ADDR_TEXT_LEN], first[ADDR_TEXT_LEN];
	const char *dash = strchr(text, '-');
	struct number_range last;
	uint8_t other;

	if (!dash)
		return prefix_range(without_netmask(text, plain, sizeof(plain)), family, range);
	/* A range cannot begin or end at an IPv4-mapped address. */
	if ((size_t)(dash - text) >= sizeof(first) || is_mapped_prefix(dash + 1))
		return -EINVAL;
	snprintf(first, sizeof(first), "%.*s", (int)(dash - text), text);
	if (is_mapped_prefix(first) || prefix_range(first, family, range) < 0 ||
	    prefix_range(dash + 1, &other, &last) < 0 || other != *family || last.high < range->low)
		return -EINVAL;
	range->high = last.high;
	return 0;
}

uint8_t addresses_add(struct arena *arena, struct ranges sets[2], const char *text)
{
	struct number_range range;
	uint8_t family;

	if (addresses_parse(text, &family, &range) < 0)
		return 0;
	ranges_add(arena, &sets[family == FAMILY_V6], range.low, range.high);
	return family;
}

int plain_number(const char *text, uint64_t highest, uint64_t *value)
{
	if (text[0] == '0' && text[1])
		return -EINVAL;
	return number_parse(text, highest, value);
}

int protocol_number(const char *text, unsigned int *protocol)
{
	static const struct word others[] = {{"icmpv6", 58}, {"ipv6-icmp", 58}, {"ipencap", 4},
					     {"ipv4", 4},    {"mh", 135},	{"ipv6-mh", 135},
					     {NULL, 0}};
	const int known = netdb_lookup(NETDB_PROTOCOL, text);
	uint64_t digits;
	int value = -1;

	/* Prefer /etc/protocols to dfw's own names, as the other firewalls do. They differ for
	 * "ipip", which is 94 there and 4 in dfw. */
	if (known <= UINT8_MAX)
		value = known;

	if (value < 0)
		value = word_value(protocol_words, text);
	if (value < 0)
		value = word_value(others, text);
	if (value < 0 && plain_number(text, UINT8_MAX, &digits) == 0)
		value = (int)digits;
	*protocol = (unsigned int)value;
	if (value < 0)
		return -EINVAL;
	return 0;
}

int dscp_number(const char *text, unsigned int *dscp)
{
	static const struct word names[] = {{"be", 0}, {"lephb", 1}, DFW_DSCP_NAMES};
	char *end;
	const unsigned long value = strtoul(text, &end, 0);

	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		if (strcasecmp(names[i].name, text) == 0) {
			*dscp = (unsigned int)names[i].value;
			return 0;
		}
	if (end == text || *end || value > 63)
		return -EINVAL;
	*dscp = (unsigned int)value;
	return 0;
}

int port_number(const char *text, unsigned int *port)
{
	uint64_t digits;
	int known;

	if (plain_number(text, UINT16_MAX, &digits) == 0) {
		*port = (unsigned int)digits;
		return 0;
	}
	known = netdb_lookup(NETDB_PORT, text);
	if (known < 0)
		return -EINVAL;
	*port = (unsigned int)known;
	return 0;
}

const struct ranges *ports_parse(struct arena *arena, const char *text)
{
	struct ranges *set = arena_alloc(arena, sizeof(*set));
	char *rest = arena_strdup(arena, text), *word;

	while ((word = strsep(&rest, ","))) {
		char *colon = strchr(word, ':');
		unsigned int low = 0, high = UINT16_MAX;

		if (colon)
			*colon++ = '\0';
		else if (!*word)
			return NULL;
		if (*word && port_number(word, &low) < 0)
			return NULL;
		if (!colon)
			high = low;
		else if (*colon && port_number(colon, &high) < 0)
			return NULL;
		if (high < low)
			return NULL;
		ranges_add(arena, set, low, high);
	}
	ranges_tidy(set);
	return set;
}

/* The names that nftables and iptables have besides those of dfw. IANA, "ICMP Type Numbers" and
 * "ICMPv6 Parameters". */
static const struct word icmp_names[] = {
	{"destination-unreachable", 3},
	{"router-advertisement", 9},
	{"router-solicitation", 10},
	{"ttl-exceeded", 11},
	{"parameter-problem", 12},
	{"timestamp-request", 13},
	{"info-request", 15},
	{"info-reply", 16},
	{"address-mask-request", 17},
	{"address-mask-reply", 18},
	{"ping", 8},
	{"pong", 0},
	{NULL, 0},
};
static const struct word icmp6_names[] = {
	{"destination-unreachable", 1},
	{"ttl-exceeded", 3},
	{"parameter-problem", 4},
	{"mld-listener-query", 130},
	{"mld-listener-report", 131},
	{"mld-listener-done", 132},
	{"mld-listener-reduction", 132},
	{"nd-router-solicit", 133},
	{"router-solicitation", 133},
	{"nd-router-advert", 134},
	{"router-advertisement", 134},
	{"nd-neighbor-solicit", 135},
	{"neighbor-solicitation", 135},
	{"neighbour-solicitation", 135},
	{"nd-neighbor-advert", 136},
	{"neighbor-advertisement", 136},
	{"neighbour-advertisement", 136},
	{"nd-redirect", 137},
	{"router-renumbering", 138},
	{"ind-neighbor-solicit", 141},
	{"ind-neighbor-advert", 142},
	{"mld2-listener-report", 143},
	{"ping", 128},
	{"pong", 129},
	{NULL, 0},
};
/* Codes that have names of their own, as type * 256 + code. */
static const struct word icmp_codes[] = {
	{"network-unreachable", 0x300},
	{"host-unreachable", 0x301},
	{"protocol-unreachable", 0x302},
	{"port-unreachable", 0x303},
	{"fragmentation-needed", 0x304},
	{"source-route-failed", 0x305},
	{"network-prohibited", 0x309},
	{"host-prohibited", 0x30a},
	{"communication-prohibited", 0x30d},
	{"network-unknown", 0x306},
	{"host-unknown", 0x307},
	{"network-redirect", 0x500},
	{"host-redirect", 0x501},
	{"ttl-zero-during-transit", 0xb00},
	{"ttl-zero-during-reassembly", 0xb01},
	{NULL, 0},
};
static const struct word icmp6_codes[] = {
	{"no-route", 0x100},
	{"communication-prohibited", 0x101},
	{"address-unreachable", 0x103},
	{"port-unreachable", 0x104},
	{NULL, 0},
};

int icmp_parse(const char *text, bool v6, struct number_range *range)
{
	_cleanup_free_ char *type = must_have(strndup(text, strcspn(text, "/")));
	const char *slash = strchr(text, '/');
	uint64_t code = 0, digits;
	int value;

	value = word_value(v6 ? icmp6_codes : icmp_codes, text);
	if (value >= 0) {
		*range = (struct number_range){(number)value, (number)value};
		return 0;
	}
	value = word_value(v6 ? icmp6_names : icmp_names, type);
	if (value < 0)
		value = word_value(v6 ? icmp6_words : icmp_words, type);
	if (value < 0 && plain_number(type, UINT8_MAX, &digits) == 0)
		value = (int)digits;
	if (value < 0 || (slash && plain_number(slash + 1, UINT8_MAX, &code) < 0))
		return -EINVAL;
	range->low = (number)value << 8 | code;
	range->high = range->low;
	if (!slash)
		range->high |= UINT8_MAX;
	return 0;
}
