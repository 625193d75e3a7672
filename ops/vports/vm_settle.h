/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_VM_SETTLE_H
#define DFW_OPS_VM_SETTLE_H

/* The operation by which an operator says who doubtful VMs are. */

#include "ops/vports/vms.h"

#define VM_SETTLE_ARGUMENTS_FIELDS(F)                                                           \
	F(string_list, names, OPERATOR, "the names or ids of doubtful VMs", .omit_empty = true) \
	F(boolean, all, OPERATOR, "every doubtful VM", .omit_empty = true)                      \
	F(boolean, same, OPERATOR,                                                              \
	  "each is its original, and gets its settings and its quarantine", .omit_empty = true) \
	F(boolean, new, OPERATOR, "each is another VM, and keeps nothing of its original",      \
	  .omit_empty = true)
RECORD_DECLARE(vm_settle_arguments, VM_SETTLE_ARGUMENTS_FIELDS);

#define SETTLED_VM_FIELDS(F)                                                    \
	F(string, host, VIEWER, "in a cluster", .omit_empty = true)             \
	F(string, name, VIEWER, "name of the VM")                               \
	F(string, id, VIEWER, "its id")                                         \
	F(string, original, VIEWER, "name of the VM that it might have been")   \
	F(boolean, same, VIEWER, "true: it is that VM")                         \
	F(boolean, quarantined, VIEWER, "true: it has taken over a quarantine") \
	F(string_map, lagging, VIEWER, LAGGING_HELP, .omit_empty = true)        \
	F(optional_string, fact, OPERATOR, "only in dfwd's answer", .omit_empty = true)
RECORD_DECLARE(settled_vm, SETTLED_VM_FIELDS);
OPERATION_DECLARE(vm_settle, vm_settle_arguments, settled_vm_list);

#endif
