/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FIELD_TYPES_H
#define DFW_FIELD_TYPES_H

/* Firewall-specific types for the field tables that map structs to JSON (see
 * common/encoding/record.h). */

#include <dfw/reason.h>

#include "libdfw/model/checks.h"

/* What a field names (`.refers_to`), and so which of its values a tenant may see. */
enum reference {
	REF_VPORT = 1, /* the tenant's vports */
	REF_GROUP,     /* its own groups, shared ones, and those that its rules use */
	REF_SERVICE,   /* likewise, and the built-in services */
	REF_RULE,      /* "TIER/NAME": its own rules, and those that apply to all vports */
	REF_OWN_RULE,  /* only the rules of its own tiers */
	REF_TIER,      /* its own tiers */
};

ENUM_DECLARE(dfw_action);
ENUM_DECLARE(dfw_direction);
ENUM_DECLARE(dfw_reason);
OPTIONAL_DECLARE(dfw_action);
OPTIONAL_DECLARE(dfw_direction);

/* A port number, or a service in the policy language such as "https". */
struct port_or_service {
	bool set;
	int64_t number;
	const char *service; /* NULL if the port is given by `number` */
};
TYPE_DECLARE(port_or_service, struct port_or_service);

#endif
