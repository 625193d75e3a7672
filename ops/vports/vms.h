/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_VMS_H
#define DFW_OPS_VMS_H

/* The operations that read and change the records of VMs. */

#include "ops/vports/vport_records.h"

/* ---- vm-list, vm-show ------------------------------------------------------------------------ */

#define SOURCE_OPERATOR "operator"

#define VM_SETTING_FIELDS(F)                                                              \
	F(string, setting, TENANT, "a field of a vport, or \"tags.KEY\"")                 \
	F(string, value, TENANT,                                                          \
	  "the value in force; the items of a list are separated by commas")              \
	F(string, source, TENANT,                                                         \
	  "\"" SOURCE_OPERATOR "\", or the name of the platform's follower")              \
	F(optional_string, vport, TENANT, "only this NIC has it", .refers_to = REF_VPORT, \
	  .omit_empty = true)                                                             \
	F(optional_string, overrides, VIEWER, "the platform's value, if that is another", \
	  .omit_empty = true)
RECORD_DECLARE(vm_setting, VM_SETTING_FIELDS);

/* One field for each row of VM_SETTINGS. */
#define VM_SETTINGS_FIELDS(F) VM_SETTINGS(SETTING_ROW, F)
RECORD_DECLARE(vm_settings, VM_SETTINGS_FIELDS);

#define VM_INFO_FIELDS(F)                                                                          \
	F(string, name, TENANT, "name of the VM")                                                  \
	F(string, id, TENANT, "its id, which is unique in the cluster")                            \
	F(string_list, hosts, TENANT, "in a cluster: the hosts of its vports", .omit_empty = true) \
	F(string_list, vports, TENANT, "one for each NIC", .refers_to = REF_VPORT,                 \
	  .subject = true)                                                                         \
	F(boolean, partial, TENANT, "true: it has further NICs, which are not the editor's",       \
	  .omit_empty = true)                                                                      \
	F(vm_settings, in_force, TENANT, "", .embedded = true)                                     \
	F(string_map, by_operator, TENANT, "what an operator has set for the whole VM")            \
	F(vm_setting_list, settings, TENANT, "each setting with its source, also those of one NIC")
RECORD_DECLARE(vm_info, VM_INFO_FIELDS);

OPERATION_DECLARE(vm_list, empty, vm_info_list);

#define VM_SHOW_ARGUMENTS_FIELDS(F) \
	F(string, name, TENANT, "a VM's name or id, or one of its vports", .required = true)
RECORD_DECLARE(vm_show_arguments, VM_SHOW_ARGUMENTS_FIELDS);
OPERATION_DECLARE(vm_show, vm_show_arguments, vm_info);

/* Lists the settings of a vport with their sources. Those that an operator has set for this NIC
 * alone have `vport` set. */
struct vm_setting_list vm_settings_of_vport(struct arena *arena, const struct vport_info *vport);

/* ---- vm-set ---------------------------------------------------------------------------------- */

#define VM_UPDATE_FIELDS(F) VM_SETTINGS(UPDATE_ROW, F)
RECORD_DECLARE(vm_update, VM_UPDATE_FIELDS);

#define VM_CHANGE_FIELDS(F)                                                             \
	F(optional_string, name, TENANT,                                                \
	  "a VM's name or id, a vport's name, or K=V for the vports with this tag",     \
	  .refers_to = REF_VPORT, .omit_empty = true)                                   \
	F(boolean, nic, TENANT, "only that vport, and not its VM", .omit_empty = true)  \
	F(vm_update, update, TENANT, "", .embedded = true)                              \
	F(tag_changes, tag_changes, TENANT, "sets single tags; null removes one",       \
	  .omit_empty = true)                                                           \
	F(boolean, confirms, OPERATOR, "end its commit-confirm, as vport-confirm does", \
	  .omit_empty = true)
RECORD_DECLARE(vm_change, VM_CHANGE_FIELDS);

#define VM_SET_ARGUMENTS_FIELDS(F)                                                             \
	F(vm_change, change, TENANT, "", .embedded = true)                                     \
	F(vm_change_list, vms, TENANT, "several changes, in place of the members above",       \
	  .omit_empty = true)                                                                  \
	F(boolean, dry_run, TENANT, "only check the changes", .omit_empty = true)              \
	F(optional_string, if_match, TENANT,                                                   \
	  "change nothing unless this is the ETag of /vms/NAME", .omit_empty = true)           \
	F(boolean, tenant_etag, OPERATOR, "that ETag covers only the fields that tenants see", \
	  .omit_empty = true)                                                                  \
	F(optional_i64, confirm, OPERATOR,                                                     \
	  "seconds until they return to monitor mode unless they are confirmed; 0: never",     \
	  .omit_empty = true)                                                                  \
	F(force, force, TENANT, FORCE_HELP, .omit_empty = true)
RECORD_DECLARE(vm_set_arguments, VM_SET_ARGUMENTS_FIELDS);

#define VM_SET_RESULT_FIELDS(F)                                          \
	F(boolean, changed, TENANT, "false: all were like this already") \
	F(vport_edit_result_list, vports, TENANT,                        \
	  "each NIC, as from vport-set; after a dry run only its name and changed")
RECORD_DECLARE(vm_set_result, VM_SET_RESULT_FIELDS);
OPERATION_DECLARE(vm_set, vm_set_arguments, vm_set_result);

/* One host's part of vm-set. Its names are no tags. */
#define VM_BATCH_FIELDS(F)                                                         \
	F(vm_set_arguments, request, OPERATOR, "", .embedded = true)               \
	F(optional_string, batch, OPERATOR, "the same on each host of one vm-set", \
	  .omit_empty = true)
RECORD_DECLARE(vm_batch, VM_BATCH_FIELDS);

#define EARLIER_RECORD_FIELDS(F)                                                \
	F(string, vport, OPERATOR, "name of the vport", .required = true)       \
	F(vm_record, record, OPERATOR, "its complete record before the change") \
	F(boolean, was_unconfirmed, OPERATOR, "its commit-confirm was running", .omit_empty = true)
RECORD_DECLARE(earlier_record, EARLIER_RECORD_FIELDS);

#define VM_BATCH_ANSWER_FIELDS(F)                                          \
	F(boolean, changed, OPERATOR, "false: all were like this already") \
	F(string_list, vports, OPERATOR, "all that were meant")            \
	F(earlier_record_list, earlier, OPERATOR, "those that have changed")
RECORD_DECLARE(vm_batch_answer, VM_BATCH_ANSWER_FIELDS);
OPERATION_DECLARE(vm_set_here, vm_batch, vm_batch_answer);

/* Takes back this host's part of a vm-set that has failed on another. */
#define VM_UNDO_ARGUMENTS_FIELDS(F)                                                 \
	F(earlier_record_list, earlier, OPERATOR, "from the answer of vm-set-here", \
	  .required = true)
RECORD_DECLARE(vm_undo_arguments, VM_UNDO_ARGUMENTS_FIELDS);
OPERATION_DECLARE(vm_undo, vm_undo_arguments, empty);

/* ---- vm-forget ------------------------------------------------------------------------------- */

#define VM_FORGET_ARGUMENTS_FIELDS(F)                                                      \
	F(string, name, OPERATOR, "the name or id of a VM, which need not exist any more", \
	  .required = true)
RECORD_DECLARE(vm_forget_arguments, VM_FORGET_ARGUMENTS_FIELDS);

#define FORGOTTEN_VM_FIELDS(F)                                                        \
	F(string, host, VIEWER, "in a cluster", .column = "HOST", .omit_empty = true) \
	F(string, id, VIEWER, "the id whose earlier records the host has deleted", .column = "ID")
RECORD_DECLARE(forgotten_vm, FORGOTTEN_VM_FIELDS);
OPERATION_DECLARE(vm_forget, vm_forget_arguments, forgotten_vm_list);

#endif
