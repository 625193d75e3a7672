/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LIST_H
#define DFW_LIST_H

#include <dfw/types.h>

/*
 * The address list: the addresses, prefixes and ranges that groups have got at run time. It gives
 * each address a list class, a number that stands for a set of groups; 0 stands for none.
 *
 * The list is a B-tree over all 128-bit addresses, in one array of nodes. An entry has a key and a
 * value. It holds from its key up to the next entry's, so a range costs the same however many
 * prefixes it was entered as. In a leaf the value is a list class, and otherwise a node's index.
 *
 * A node never changes. A change appends copies of the nodes that it touches, and then stores the
 * index of the new root in words[0] of node 0. So a packet sees all of a change, or none of it.
 */
#define DFW_LIST_WORDS	128
#define DFW_LIST_LEVELS 8 /* a tree of that depth has more leaves than any list fills */

/* In a leaf's value: the class is that of the key alone, and later addresses have class 0. */
#define DFW_LIST_SINGLE 0x80000000U

struct dfw_list_node {
	__u8 nr;	/* the number of entries */
	__u8 key_words; /* 4; or 1 if all keys are IPv4 addresses */
	__u8 is_leaf;
	__u8 shares_value; /* 1: all entries have the value of the first */
	__u32 zero;
	/* From the front the keys, ascending, in host byte order with the highest word first. From
	 * the back the values. */
	__u32 words[DFW_LIST_WORDS];
};
DFW_ASSERT_SIZE(struct dfw_list_node, 520);

/* Returns the index in `words` of an entry's value. */
DFW_INLINE __u32 dfw_list_value_at(const struct dfw_list_node *node, __u32 entry)
{
	return (DFW_LIST_WORDS - 1 - (node->shares_value ? 0 : entry)) & (DFW_LIST_WORDS - 1);
}

#endif
