/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_QUARANTINE_H
#define DFW_OPS_QUARANTINE_H

#include "ops/vports/vport_records.h"

#define QUARANTINE_ARGUMENTS_FIELDS(F)                                         \
	F(vport_target, target, TENANT, "", .embedded = true)                  \
	F(boolean, keeps_reason, TENANT,                                       \
	  "refuse a reason if it is in quarantine; always true for an editor") \
	F(optional_string, reason, TENANT, "why; the tag dfw-quarantine becomes \"yes: REASON\"")
RECORD_DECLARE(quarantine_arguments, QUARANTINE_ARGUMENTS_FIELDS);

#define QUARANTINE_RESULT_FIELDS(F)                                                            \
	F(string, name, TENANT, "name of the vport", .refers_to = REF_VPORT, .subject = true)  \
	F(boolean, quarantined, TENANT, "true: it is in quarantine now")                       \
	F(boolean, reason_lost, TENANT, "true: the reason is not stored", .omit_empty = true)  \
	F(boolean, changed, TENANT, "false: it was so before")                                 \
	F(boolean, unsaved, TENANT, "true: it is enforced, but the disk has not taken it yet", \
	  .omit_empty = true)
RECORD_DECLARE(quarantine_result, QUARANTINE_RESULT_FIELDS);
OPERATION_DECLARE(quarantine, quarantine_arguments, quarantine_result);
OPERATION_DECLARE(unquarantine, vport_target, quarantine_result);

#endif
