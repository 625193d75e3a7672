/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_NEW_SUBNET_H
#define DFW_LOADER_NEW_SUBNET_H

/* Finds out whether a link has a subnet in which no VM has an address yet.
 *
 * The VM's own word proves nothing. Neither does an answer from its gateway, since Linux answers
 * ARP for all its addresses on each link. But a router looks for an address only on the link to
 * which it routes it. So dfwd pings the gateway from the refused address, and waits for that. */

#include "loader/learn/learn.h"

/* Takes a DFW_CLAIM_SOLICITED about the address of a claim that is refused for its prefix. */
void new_subnet_note(struct learn *learn, const struct claim *claim, const struct dfw_event *event,
		     struct subnet_proof *proof);
/* Asks the next question, if the proof needs one. */
void new_subnet_ask(struct learn *learn, const struct claim *claim, struct subnet_proof *proof);

#endif
