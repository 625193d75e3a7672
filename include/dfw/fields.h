/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FIELDS_H
#define DFW_FIELDS_H

#include <dfw/types.h>

/*
 * The match fields: small numbers of a packet that a rule can ask for. A row gives the clause of
 * the language, its JSON, the classifier, diff, lint, and the option of `dfwctl trace`. All rows
 * share one dimension: DFW_DIM_FIELDS in the classifier, and BOX_FIELDS in policy analysis. Flows
 * keep the fields of the IP header in this order, also on the wire: append only.
 *
 * X(key, keyword, bits, ip4_bit, ip6_bit, usual, help, names...)
 *   key      the member in JSON
 *   keyword  the word in a rule; with "--" before it, the option of `trace`
 *   bits     the width; the range is 0 to 2^bits - 1
 *   ip4_bit, ip6_bit
 *            the position in the header, counted as the diagrams of RFC 791 and RFC 8200 do
 *   usual    the value in a packet of `trace` without the option
 *   help     a phrase for the help and the man page
 *   names    optional: {"name", value}, each followed by a comma
 */
#define DFW_HEADER_FIELDS(X) \
	X(dscp, "dscp", 6, 8, 4, 0, "the Differentiated Services code point", DFW_DSCP_NAMES)

/* The VLAN is the last field. It is part of a flow's key, so it is always known. */
#define DFW_VLAN_BITS 12
#define DFW_MATCH_FIELDS(X) \
	DFW_HEADER_FIELDS(X) X(vlan, "vlan", DFW_VLAN_BITS, 0, 0, 0, "the VLAN on a trunk")

/* The DSCP names of RFC 2474, 2597, 3246, 5865 and 8622. */
#define DFW_DSCP_NAMES                                                                             \
	{"cs0", 0}, {"le", 1}, {"cs1", 8}, {"af11", 10}, {"af12", 12}, {"af13", 14}, {"cs2", 16},  \
		{"af21", 18}, {"af22", 20}, {"af23", 22}, {"cs3", 24}, {"af31", 26}, {"af32", 28}, \
		{"af33", 30}, {"cs4", 32}, {"af41", 34}, {"af42", 36}, {"af43", 38}, {"cs5", 40},  \
		{"va", 44}, {"ef", 46}, {"cs6", 48}, {"cs7", 56},

#define DFW_FIELD_ONE(...)			 +1
#define DFW_FIELD_WIDTH(key, keyword, bits, ...) +(bits)
#define DFW_FIELDS				 (0 DFW_MATCH_FIELDS(DFW_FIELD_ONE))
#define DFW_FIELD_BITS				 (0 DFW_HEADER_FIELDS(DFW_FIELD_WIDTH))
/* the VLAN's index among the match fields */
#define DFW_FIELD_VLAN (DFW_FIELDS - 1)

/* A flow stores the match fields of the IP header in one 16-bit word: the fields from the highest
 * bit down, then a 1 as a terminator, then zeros. The terminator shows how many fields the version
 * of dfw knew that wrote the word. If there are too few, or the word is 0, the fields count as
 * unknown.
 *
 * The classifier indexes its table l4_classes by these fields followed by the VLAN, so each added
 * bit doubles that part of the table. The indices for unknown fields come last, one for each
 * VLAN. */
#define DFW_FIELD_BITS_MAX 8
#define DFW_KNOWN_VALUES   (1 << (DFW_FIELD_BITS + DFW_VLAN_BITS))
#define DFW_FIELD_VALUES   (DFW_KNOWN_VALUES + (1 << DFW_VLAN_BITS))
#define DFW_FIELDS_UNKNOWN 0
DFW_ASSERT_FITS(DFW_FIELD_BITS, DFW_FIELD_BITS_MAX);

/* The fields lie in this many bytes at the start of the IP header. */
#define DFW_FIELD_BYTES 12

/* Returns the word for `packed`, which has the fields in its lowest DFW_FIELD_BITS bits. */
DFW_INLINE __u16 dfw_fields_word(__u32 packed)
{
	return (__u16)((packed << 1 | 1) << (15 - DFW_FIELD_BITS));
}

DFW_INLINE bool dfw_fields_known(__u16 word)
{
	return word & (0xffff >> DFW_FIELD_BITS);
}

#define DFW_FIELDS_MASK (0xffff & ~(0xffff >> DFW_FIELD_BITS))

/* Returns the word for a related flow, such as FTP data, which needs two sets of fields. Those of
 * the control flow are in the usual place. The bits after the terminator record where the flow's
 * `own` fields differ from them, as far as there is room. */
DFW_INLINE __u16 dfw_fields_pair(__u16 control, __u16 own)
{
	const __u32 difference = (control ^ own) & DFW_FIELDS_MASK;

	if (!dfw_fields_known(control))
		return own;
	return (__u16)((control & DFW_FIELDS_MASK) | dfw_fields_word(0) |
		       difference >> (DFW_FIELD_BITS + 1));
}

/* Exchanges the two sets of fields in a word of dfw_fields_pair(). */
DFW_INLINE __u16 dfw_fields_swap(__u16 word)
{
	return (__u16)(word ^ (word << (DFW_FIELD_BITS + 1) & DFW_FIELDS_MASK));
}

/* Returns the classifier's table index for a word of header fields and a VLAN. */
DFW_INLINE __u32 dfw_fields_value(__u16 word, __u16 vlan)
{
	const __u32 header =
		dfw_fields_known(word) ? word >> (16 - DFW_FIELD_BITS) : 1 << DFW_FIELD_BITS;

	return header << DFW_VLAN_BITS | (vlan & ((1 << DFW_VLAN_BITS) - 1));
}

/* Returns the word for the first DFW_FIELD_BYTES of an IP header. */
DFW_INLINE __u16 dfw_fields_read(const __u8 *ip __attribute__((unused)),
				 bool v6 __attribute__((unused)))
{
	__u32 packed = 0;

#define DFW_FIELD_AT(bit, bits)                                                  \
	((ip[(bit) / 8] << 8 | ip[(bit) / 8 + 1]) >> (16 - (bit) % 8 - (bits)) & \
	 ((1 << (bits)) - 1))
#define DFW_FIELD_FITS(bit, bits) ((bit) % 8 + (bits) <= 16 && (bit) / 8 + 2 <= DFW_FIELD_BYTES)
#define DFW_FIELD_READ(key, keyword, bits, ip4_bit, ip6_bit, ...)                     \
	static_assert(DFW_FIELD_FITS(ip4_bit, bits) && DFW_FIELD_FITS(ip6_bit, bits), \
		      keyword " must lie in two of the header's first bytes");        \
	packed = packed << (bits) |                                                   \
		 (v6 ? DFW_FIELD_AT(ip6_bit, bits) : DFW_FIELD_AT(ip4_bit, bits));
	DFW_HEADER_FIELDS(DFW_FIELD_READ)
	return dfw_fields_word(packed);
}

#endif
