/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OWN_HOST_H
#define DFW_OWN_HOST_H

/* skb->priority of a packet that an enforcing host's vport has passed because the host routes it.
 * A rule of nftables drops such a packet if it reaches the host's own stack after all. Queueing
 * disciplines read the last four bits, and so take it for the default priority. skb->mark would not
 * do: the rules that redirect packets often overwrite it. */
#define DFW_PRIORITY_ROUTED 0xdf3e0000

#endif
