/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_CARRIER_H
#define DFW_LOADER_CARRIER_H

/* A device without a carrier hears nobody, so any machine could take its addresses unnoticed. They
 * therefore lose the VM's tags, like those of a stopped VM, until the carrier is back.
 *
 * A VM with a bond goes on with them on another NIC. They keep their tags once it has done so of
 * its own accord, and for as long as it answers for them there. It is not asked before that, since
 * Linux answers on all NICs even for the addresses of one that is down. */

#include "loader/learn/learn.h"

/* Brings spec->no_carrier of all vports up to date. */
void carrier_tick(struct learn *learn);
/* Whether the vport's siblings may be asked for its addresses. */
bool carrier_lets_siblings_answer(const struct vport *vport);

#endif
