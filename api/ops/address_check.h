/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_ADDRESS_CHECK_H
#define DFW_OPS_ADDRESS_CHECK_H

/* The lockout check for `cluster address`: would the other hosts still reach this one? */

#include "operation.h"

#define MOVED_ENDPOINT_FIELDS(F)                                                    \
	F(string, name, OPERATOR, "name of this host", .required = true)            \
	F(ip_address, address, OPERATOR, "where it is to listen", .required = true) \
	F(u16, port, OPERATOR, "the first of its two ports", .required = true)
RECORD_DECLARE(moved_endpoint, MOVED_ENDPOINT_FIELDS);

OPERATION_DECLARE(address_check, moved_endpoint, empty);

#endif
