/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_MEMBERSHIP_CHECK_H
#define DFW_OPS_MEMBERSHIP_CHECK_H

/* Asks dfwd whether a change of the cluster's membership would cut off access to a host whose own
 * traffic dfw filters, or would lift a denial. */

#include "libdfw/model/checks.h"
#include "ops/rpc/operation.h"

#define MEMBERSHIP_CHANGE_FIELDS(F)                                                           \
	F(boolean, founds, OPERATOR, "true: this host founds a cluster")                      \
	F(boolean, leaves, OPERATOR, "true: this host leaves its cluster")                    \
	F(string, revoked, OPERATOR, "the other hosts that are revoked, separated by spaces") \
	F(boolean, forgets, OPERATOR, "true: they are forgotten, too", .omit_empty = true)    \
	F(force, force, OPERATOR, FORCE_HELP, .omit_empty = true)                             \
	F(string, readdressed, OPERATOR, "name of this host, if its address changes")         \
	F(ip_address, address, OPERATOR, "its new address")                                   \
	F(u16, port, OPERATOR, "the first of its two new ports")
RECORD_DECLARE(membership_change, MEMBERSHIP_CHANGE_FIELDS);

OPERATION_DECLARE(membership_check, membership_change, empty);

#endif
