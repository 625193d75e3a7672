/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_SOUGHT_ADDRESSES_H
#define DFW_OPS_SOUGHT_ADDRESSES_H

/* The addresses that VMs have called in vain, and that no vport has: see loader/learn/seek.h. */

#include "ops/rpc/operation.h"

#define SOUGHT_ADDRESSES_MAX 16 /* in one request */

#define SOUGHT_ADDRESS_FIELDS(F)                                          \
	F(ip_address, address, OPERATOR, "the address", .required = true) \
	F(string, space, OPERATOR, "its address space, in hexadecimal", .required = true)
RECORD_DECLARE(sought_address, SOUGHT_ADDRESS_FIELDS);

#define SOUGHT_ADDRESSES_FIELDS(F) F(sought_address_list, addresses, OPERATOR, "the addresses")
RECORD_DECLARE(sought_addresses, SOUGHT_ADDRESSES_FIELDS);

/* dfwd's notice that makes dfwsyncd send address-seek to the other hosts. */
OPERATION_DECLARE(link_sought, sought_addresses, empty);
/* Asks this host's VMs for the addresses. */
OPERATION_DECLARE(address_seek, sought_addresses, empty);

#endif
