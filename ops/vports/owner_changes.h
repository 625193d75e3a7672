/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_OWNER_CHANGES_H
#define DFW_OPS_OWNER_CHANGES_H

/* How a follower learns from dfwd which changes the owner of a guest must not make alone. */

#include "ops/rpc/operation.h"

#define OWNER_CHANGE_FIELDS(F)                                                               \
	F(string, name, VIEWER, "of the vport, which need not exist yet")                    \
	F(string_list, networks, VIEWER, "those of the vport")                               \
	F(string_map, former_tags, VIEWER, "the tags that its platform has given it so far") \
	F(string_map, tags, VIEWER, "its new tags")                                          \
	F(string_list, addresses, VIEWER, "the addresses and prefixes that it would gain")
RECORD_DECLARE(owner_change, OWNER_CHANGE_FIELDS);

#define OWNER_REFUSALS_FIELDS(F)                                                     \
	F(string_map, tags, VIEWER, "by key: the rule that a new value would evade") \
	F(string_map, addresses, VIEWER, "by address or prefix: the privilege in it")
RECORD_DECLARE(owner_refusals, OWNER_REFUSALS_FIELDS);
OPERATION_DECLARE(follower_owner_change, owner_change, owner_refusals);

#endif
