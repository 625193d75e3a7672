// SPDX-License-Identifier: GPL-2.0
/* Defines the operation by which a host looks for the VM that has an unknown address. */
#include "ops/vports/sought_addresses.h"

RECORD_DEFINE(sought_address, SOUGHT_ADDRESS_FIELDS);
RECORD_DEFINE(sought_addresses, SOUGHT_ADDRESSES_FIELDS);

const struct operation operation_address_seek = {
	.name = "address-seek",
	.signature = signature_of_address_seek,
	.allowed_hosts = ANY_HOST,
	.runner = IN_DFWD,
};
