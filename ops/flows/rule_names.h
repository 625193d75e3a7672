/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_RULE_NAMES_H
#define DFW_RULE_NAMES_H

/* Looks up rule names by stable id: first in the vport's rules in the kernel, then in the saved
 * policy of the flow's generation. Each saved policy is read only once, because one with thousands
 * of groups is slow to parse. */

#include <stdint.h>

#include "common/base/hash_table.h"

#define RULE_ID_TEXT_LEN 16

/* A cache of rule names. Set `instance` and zero the rest. A rule's id is a hash of its name, so
 * one cache serves all vports and generations. */
struct rule_names {
	const char *instance;
	struct arena arena;
	struct hash_table by_id;
	struct hash_table read; /* the vports and generations that were read */
	char id[RULE_ID_TEXT_LEN];
};

/* Frees the names that were read. */
void rule_names_close(struct rule_names *names);

/* Returns "tier/name", or "#" and the id in hex if nothing knows it. Valid until the next call. */
const char *rule_name(struct rule_names *names, const char *vport, uint32_t id,
		      uint32_t generation);

#endif
