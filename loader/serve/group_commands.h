/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWD_GROUP_COMMANDS_H
#define DFWD_GROUP_COMMANDS_H

#include "ops/rpc/server.h"

/* Whether the call changes so many members of a group that others must not wait for it. */
bool group_call_is_long(const struct control_call *call);
/* Begins to prepare such a call. Returns as groups_begin_intake(). */
struct list_intake *group_call_begin_intake(const struct control_call *call);

#endif
