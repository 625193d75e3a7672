// SPDX-License-Identifier: GPL-2.0
/* Parses and formats IP addresses, prefixes, ranges and MAC addresses. */
#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/addr.h"
#include "common/base/decimal.h"

static const uint8_t v4_mapped[12] = {[10] = 0xff, [11] = 0xff};

bool addr_is_v4(const struct dfw_addr *addr)
{
	return memcmp(addr->bytes, v4_mapped, sizeof(v4_mapped)) == 0;
}

bool addr_is_unicast(const struct dfw_addr *addr)
{
	static const uint8_t all[4] = {0xff, 0xff, 0xff, 0xff};
	static const struct dfw_addr none;

	/* Accept 240.0.0.0/4: it is reserved, but some networks use it all the same. */
	if (addr_is_v4(addr))
		return addr->bytes[12] != 0 && addr->bytes[12] != 127 &&
		       (addr->bytes[12] & 0xf0) != 224 && memcmp(addr->bytes + 12, all, 4) != 0;
	return memcmp(addr, &none, sizeof(none)) != 0 && addr->bytes[0] != 0xff;
}

bool addr_is_link_local6(const struct dfw_addr *addr)
{
	return addr->bytes[0] == 0xfe && (addr->bytes[1] & 0xc0) == 0x80;
}

bool addr_listed(const struct dfw_addr *list, size_t nr, const struct dfw_addr *addr)
{
	for (size_t i = 0; i < nr; i++)
		if (memcmp(&list[i], addr, sizeof(*addr)) == 0)
			return true;
	return false;
}

struct dfw_addr addr_of_mac(const uint8_t mac[6])
{
	return (struct dfw_addr){{0xfe, 0x80, [8] = mac[0] ^ 0x02, mac[1], mac[2], 0xff, 0xfe,
				  mac[3], mac[4], mac[5]}};
}

/* Parses a dotted IPv4 address as inet_pton() does, in a third of its time. Returns the rest of the
 * text, or NULL. */
static const char *read_v4(const char *text, struct dfw_addr *addr)
{
	uint32_t word = 0;

	for (int i = 0; i < 4; i++) {
		uint32_t number;

		if (i && *text++ != '.')
			return NULL;
		if (*text < '0' || *text > '9')
			return NULL;
		number = (uint32_t)(*text++ - '0');
		for (int k = 0; k < 2 && number && *text >= '0' && *text <= '9'; k++)
			number = 10 * number + (uint32_t)(*text++ - '0');
		if (number > UINT8_MAX)
			return NULL;
		word = word << 8 | number;
	}
	word = htonl(word);
	memcpy(addr->bytes, v4_mapped, sizeof(v4_mapped));
	memcpy(addr->bytes + sizeof(v4_mapped), &word, sizeof(word));
	return text;
}

int addr_parse(const char *text, struct dfw_addr *addr)
{
	struct dfw_addr parsed;
	const char *rest = read_v4(text, &parsed);

	if ((!rest || *rest) &&
	    (inet_pton(AF_INET6, text, parsed.bytes) != 1 || addr_is_v4(&parsed)))
		return -EINVAL;
	*addr = parsed;
	return 0;
}

int prefix_parse(const char *text, struct dfw_addr *addr, uint32_t *bits)
{
	const char *slash = strchr(text, '/');
	char host[ADDR_TEXT_LEN];
	struct dfw_addr parsed;
	unsigned long length, longest;
	size_t host_len = slash ? (size_t)(slash - text) : 0;
	char *end;

	if (!slash) {
		if (addr_parse(text, addr) < 0)
			return -EINVAL;
		*bits = DFW_ADDR_BITS;
		return 0;
	}
	if (host_len >= sizeof(host))
		return -EINVAL;
	memcpy(host, text, host_len);
	host[host_len] = '\0';
	if (addr_parse(host, &parsed) < 0)
		return -EINVAL;

	longest = addr_is_v4(&parsed) ? 32 : DFW_ADDR_BITS;
	/* strtoul alone would take "+8", " 8" and "-1". */
	if (slash[1] < '0' || slash[1] > '9')
		return -EINVAL;
	length = strtoul(slash + 1, &end, 10);
	if (*end)
		return -EINVAL;
	if (length > longest)
		return -ERANGE;
	length += DFW_ADDR_BITS - longest;

	*addr = parsed;
	*bits = (uint32_t)length;
	addr_mask(addr, *bits);
	if (memcmp(addr, &parsed, sizeof(parsed)) != 0)
		return -EDOM;
	return 0;
}

const char *addr_range_parse(const char *text, struct addr_range *range)
{
	const size_t length = strcspn(text, "-");
	char first[ADDR_TEXT_LEN] = "";

	*range = (struct addr_range){};
	if (length < sizeof(first))
		memcpy(first, text, length);
	if (!text[length] || addr_parse(first, &range->first) < 0 ||
	    addr_parse(text + length + 1, &range->last) < 0)
		return "is not a range of two whole addresses, such as 10.0.0.5-10.0.0.20";
	if (addr_is_v4(&range->first) != addr_is_v4(&range->last))
		return "is not a range: one end is IPv4 and the other IPv6";
	if (memcmp(&range->first, &range->last, sizeof(range->last)) > 0)
		return "runs backwards: write the lower address first";
	return NULL;
}

unsigned __int128 addr_number(const struct dfw_addr *addr)
{
	uint64_t halves[2];

	memcpy(halves, addr->bytes, sizeof(halves));
	return (unsigned __int128)be64toh(halves[0]) << 64 | be64toh(halves[1]);
}

struct dfw_addr addr_of_number(unsigned __int128 number)
{
	const uint64_t halves[2] = {htobe64((uint64_t)(number >> 64)), htobe64((uint64_t)number)};
	struct dfw_addr addr;

	memcpy(addr.bytes, halves, sizeof(halves));
	return addr;
}

bool addr_range_next(struct addr_range *range, struct dfw_addr *addr, uint32_t *bits)
{
	const unsigned __int128 first = addr_number(&range->first),
				last = addr_number(&range->last);
	unsigned __int128 hosts = 0, next;

	if (range->used_up)
		return false;
	*addr = range->first;
	for (*bits = DFW_ADDR_BITS;
	     *bits && !(first & (hosts + 1)) && (first | hosts << 1 | 1) <= last; --*bits)
		hosts = hosts << 1 | 1;
	range->used_up = (first | hosts) == last;
	next = first + hosts + 1;
	for (size_t i = sizeof(addr->bytes); i-- > 0; next >>= 8)
		range->first.bytes[i] = (uint8_t)next;
	/* An IPv6 range has no IPv4 address, even if it spans the v4-mapped ones. */
	return addr_is_v4(addr) == addr_is_v4(&range->last) || addr_range_next(range, addr, bits);
}

int mac_parse(const char *text, uint8_t mac[6])
{
	uint8_t parsed[6];

	if (strlen(text) != MAC_TEXT_LEN - 1)
		return -EINVAL;
	for (int i = 0; i < 6; i++) {
		const char *octet = text + 3 * i;

		if (!isxdigit((unsigned char)octet[0]) || !isxdigit((unsigned char)octet[1]) ||
		    octet[2] != (i < 5 ? ':' : '\0'))
			return -EINVAL;
		parsed[i] = (uint8_t)strtoul(octet, NULL, 16);
	}
	memcpy(mac, parsed, sizeof(parsed));
	return 0;
}

void addr_mask(struct dfw_addr *addr, uint32_t bits)
{
	for (uint32_t i = 0; i < sizeof(addr->bytes); i++) {
		if (bits >= 8 * (i + 1))
			continue;
		addr->bytes[i] &= bits <= 8 * i ? 0 : (uint8_t)(0xff00 >> (bits - 8 * i));
	}
}

bool prefix_has(const struct dfw_addr *prefix, uint32_t bits, const struct dfw_addr *addr)
{
	struct dfw_addr masked = *addr;

	if (addr_is_v4(addr) && bits < DFW_V4_PREFIX_BITS)
		return false;
	addr_mask(&masked, bits);
	return memcmp(&masked, prefix, sizeof(masked)) == 0;
}

const char *addr_format(const struct dfw_addr *addr, char *text)
{
	char *end;

	if (!addr_is_v4(addr))
		return inet_ntop(AF_INET6, addr->bytes, text, ADDR_TEXT_LEN);
	end = decimal_write(text, addr->bytes[12]);
	for (size_t i = 13; i < sizeof(addr->bytes); i++)
		end = decimal_write(stpcpy(end, "."), addr->bytes[i]);
	return text;
}

const char *prefix_format(const struct dfw_addr *addr, uint32_t bits, char *text)
{
	size_t used;

	addr_format(addr, text);
	if (bits == DFW_ADDR_BITS)
		return text;
	if (addr_is_v4(addr) && bits >= DFW_V4_PREFIX_BITS)
		bits -= DFW_V4_PREFIX_BITS;
	used = strlen(text);
	snprintf(text + used, PREFIX_TEXT_LEN - used, "/%u", bits);
	return text;
}

const char *mac_format(const uint8_t mac[6], char *text)
{
	snprintf(text, MAC_TEXT_LEN, "%02x:%02x:%02x:%02x:%02x:%02x", mac[0], mac[1], mac[2],
		 mac[3], mac[4], mac[5]);
	return text;
}

const char *hex_format(const uint8_t *bytes, size_t nr, char *text)
{
	for (size_t i = 0; i < 2 * nr; i++)
		text[i] = "0123456789abcdef"[i % 2 ? bytes[i / 2] & 15 : bytes[i / 2] >> 4];
	text[2 * nr] = '\0';
	return text;
}

size_t hex_parse(const char *text, uint8_t *bytes, size_t capacity)
{
	size_t nr = 0;

	while (text && nr < capacity && text[2 * nr] && text[2 * nr + 1] &&
	       sscanf(text + 2 * nr, "%2hhx", &bytes[nr]) == 1)
		nr++;
	return nr;
}
