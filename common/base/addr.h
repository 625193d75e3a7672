/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_ADDR_H
#define DFW_ADDR_H

#include <stddef.h>
#include <stdint.h>

#include <dfw/types.h>

/* Text forms of addresses. IPv4 is held v4-mapped; an IPv6 text that is itself v4-mapped is refused
 * (-EINVAL), since it would be taken for IPv4. Parsers take the whole string and nothing else; they
 * return 0 or -EINVAL. */

#define ADDR_TEXT_LEN	46 /* with the NUL */
#define PREFIX_TEXT_LEN 50
#define MAC_TEXT_LEN	18

int addr_parse(const char *text, struct dfw_addr *addr);

/* Parses "10.0.0.0/8", "2001:db8::/32", or a single address. *bits is out of 128. -ERANGE: the
 * length does not fit the family. -EDOM: host bits are set; *addr and *bits then hold the prefix
 * without them. */
int prefix_parse(const char *text, struct dfw_addr *addr, uint32_t *bits);
int mac_parse(const char *text, uint8_t mac[6]);

/* The addresses from `first` to `last`, both included. */
struct addr_range {
	struct dfw_addr first;
	struct dfw_addr last;
	bool used_up; /* addr_range_next() has returned the last prefix */
};

/* Parses "10.0.0.5-10.0.0.20". Returns NULL, or a phrase that says why the text is wrong. */
const char *addr_range_parse(const char *text, struct addr_range *range);
/* Splits a range into prefixes: each call removes the largest prefix from its start. That gives at
 * most 254 prefixes, or 62 for IPv4. *bits is out of 128. Returns false if nothing is left. */
bool addr_range_next(struct addr_range *range, struct dfw_addr *addr, uint32_t *bits);

/* Whether one of the `nr` addresses is `addr`. */
bool addr_listed(const struct dfw_addr *list, size_t nr, const struct dfw_addr *addr);

bool addr_is_v4(const struct dfw_addr *addr);
/* False for unspecified, multicast and broadcast addresses, and for 127.0.0.0/8. */
bool addr_is_unicast(const struct dfw_addr *addr);
/* Returns the 16 bytes of an address as one number. */
unsigned __int128 addr_number(const struct dfw_addr *addr);
/* The reverse of addr_number(). */
struct dfw_addr addr_of_number(unsigned __int128 number);
bool addr_is_link_local6(const struct dfw_addr *addr);
/* Returns the link-local address that a NIC derives from its MAC: fe80::/64 and the modified EUI-64
 * (RFC 4291, appendix A). */
struct dfw_addr addr_of_mac(const uint8_t mac[6]);

/* Keeps the first `bits` of the address's 128 bits, and clears the rest. */
void addr_mask(struct dfw_addr *addr, uint32_t bits);
/* Whether the prefix contains the address. An IPv6 prefix contains no IPv4 address, even if it
 * covers the v4-mapped range as ::/0 does. */
bool prefix_has(const struct dfw_addr *prefix, uint32_t bits, const struct dfw_addr *addr);

/* These write into `text`, a buffer of the matching *_TEXT_LEN, and return it. A prefix of full
 * length is written as an address. */
const char *addr_format(const struct dfw_addr *addr, char *text);
const char *prefix_format(const struct dfw_addr *addr, uint32_t bits, char *text);
const char *mac_format(const uint8_t mac[6], char *text);

/* Writes two hexadecimal digits for each byte, and a NUL. Returns `text`. */
const char *hex_format(const uint8_t *bytes, size_t nr, char *text);
/* Reads up to `capacity` bytes from their digits, and returns their number. `text` may be NULL. */
size_t hex_parse(const char *text, uint8_t *bytes, size_t capacity);

#endif
