/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_LIST_H
#define DFW_BPF_LIST_H

#include "bpf/parse/packet.h"

/* Looks an address up in the address list. <dfw/list.h> has the layout. */

/* A damaged list gives this class. No tables know it, so the packet cannot be decided. */
#define LIST_CLASS_UNKNOWN 0xffffffffU

/* Returns 1 if a - b - borrow is negative, else 0. The barrier keeps the compiler from making a
 * branch of it: none could be predicted, and the verifier would follow each path of a search. */
static __always_inline __u32 list_borrow(__u32 a, __u32 b, __u32 borrow)
{
	__u64 difference = (__u64)a - b - borrow;

	barrier_var(difference);
	return difference >> 63;
}

/* Returns the value of the node's last entry whose key is not above `key`. With `may_equal`, `key`
 * is the whole address. */
static __always_inline __u32 list_bisect(const struct dfw_list_node *node, const __u32 *key,
					 const __u32 key_words, bool may_equal)
{
	__u32 at = 0, differs = !may_equal, value;

#pragma GCC unroll 7
	for (__u32 step = DFW_LIST_WORDS / key_words / 2; step; step /= 2) {
		const __u32 *probe =
			&node->words[(at + step) * key_words & (DFW_LIST_WORDS - key_words)];
		__u32 is_below = 0;

#pragma GCC unroll 4
		for (__u32 word = key_words; word > 0; word--)
			is_below = list_borrow(key[word - 1], probe[word - 1], is_below);
		at += step * (list_borrow(at + step, node->nr, 0) & (is_below ^ 1));
		barrier_var(at);
	}
	value = node->words[dfw_list_value_at(node, at)];
	if (!(value & DFW_LIST_SINGLE))
		return value;
#pragma GCC unroll 4
	for (__u32 word = 0; word < key_words; word++)
		differs |= key[word] ^ node->words[(at * key_words + word) & (DFW_LIST_WORDS - 1)];
	return differs ? 0 : value & ~DFW_LIST_SINGLE;
}

/* Returns the address's list class if the node is a leaf, and else the node to go on with. */
DFW_STEP __u32 list_search(const struct dfw_list_node *node, const struct dfw_addr *address)
{
	const __u32 *words = (const __u32 *)address;
	__u32 key[4];

	if (!node || !address)
		return LIST_CLASS_UNKNOWN;
	if (node->key_words == 1) {
		const bool is_v4 = addr_v4(address);

		/* Any other address that leads to this node comes after all IPv4 addresses. */
		key[0] = is_v4 ? bpf_ntohl(words[3]) : ~0U;
		return list_bisect(node, key, 1, is_v4);
	}
#pragma GCC unroll 4
	for (int word = 0; word < 4; word++)
		key[word] = bpf_ntohl(words[word]);
	return list_bisect(node, key, 4, true);
}

/* Returns the list class of an address, by the tree at the index `root` of the map `nodes`. */
static __always_inline __u32 list_class_of(void *nodes, __u32 root, const struct dfw_addr *address)
{
	__u32 at = root;

	for (int level = 0; level < DFW_LIST_LEVELS; level++) {
		const struct dfw_list_node *node = bpf_map_lookup_elem(nodes, &at);

		if (!node)
			break;
		at = list_search(node, address);
		if (node->is_leaf)
			return at;
	}
	return LIST_CLASS_UNKNOWN;
}

#endif
