/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOW_BRIDGE_NETFILTER_H
#define DFW_FOLLOW_BRIDGE_NETFILTER_H

/* br_netfilter passes bridged frames to iptables. A platform's firewall turns it on, and leaves it
 * on when it ends. A setting is named as in /proc/sys/net/bridge: "bridge-nf-call-iptables". */

#include "follow/core/follow.h"

/* Returns the settings that are on. */
struct string_list bridge_netfilter_settings(struct arena *arena);
/* Returns why they must stay on: a rule that sees forwarded traffic or does NAT, or rules that
 * cannot be listed. Returns NULL if there is no reason. Tables of dfw's `instance` do not count. */
const char *bridge_netfilter_user(struct arena *arena, const char *instance);
/* These turn the settings off, and on again. Both return 0 or fail(). */
int bridge_netfilter_clear(const struct string_list *settings);
int bridge_netfilter_restore(const struct string_list *settings);

#endif
