/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OWN_HOST_H
#define DFW_OWN_HOST_H

/* The firewall for the host's own traffic lets routed packets pass unfiltered, and gives them this
 * skb->priority. An nftables rule drops such a packet if it is redirected to the host's own stack
 * after all. Queueing disciplines read the last four bits, and so take the value for the default
 * priority. skb->mark would not do: the rules that redirect packets often overwrite it. */
#define DFW_PRIORITY_ROUTED 0xdf3e0000

#endif
