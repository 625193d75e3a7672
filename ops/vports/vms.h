/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_VMS_H
#define DFW_OPS_VMS_H

/* The operations that read and change the records of VMs. */

#include "ops/vports/machines.h"

/* ---- vm-list, vm-show ------------------------------------------------------------------------ */

#define SOURCE_OPERATOR "operator"
#define SOURCE_ORIGINAL "original"

#define VM_SETTING_FIELDS(F)                                                                      \
	F(string, setting, TENANT, "a field of a vport, or \"tags.KEY\"")                         \
	F(string, value, TENANT,                                                                  \
	  "the value in force; the items of a list are separated by commas")                      \
	F(string, source, TENANT,                                                                 \
	  "\"" SOURCE_OPERATOR "\", machine/NAME, the platform's follower, or \"" SOURCE_ORIGINAL \
	  "\" for a copy or a doubtful VM")                                                       \
	F(optional_string, vport, TENANT, "only this NIC has it", .refers_to = REF_VPORT,         \
	  .omit_empty = true)                                                                     \
	F(optional_string, overrides, VIEWER, "the platform's value, if that is another",         \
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
	F(optional_string, uuid, VIEWER, "its SMBIOS UUID, if that is known", .omit_empty = true)  \
	F(optional_string, may_be, VIEWER, "it is doubtful: the name of the VM that it may be",    \
	  .omit_empty = true)                                                                      \
	F(boolean, has_owners, VIEWER, "true: untrusted users of its platform may edit it",        \
	  .omit_empty = true)                                                                      \
	F(u32, version, TENANT, "grows with each change by an operator; the `base` of vm-set")     \
	F(vm_settings, in_force, TENANT, "", .embedded = true)                                     \
	F(string_map, by_operator, TENANT, "what an operator has set for the whole VM")            \
	F(vm_setting_list, settings, TENANT, "each setting with its source, also those of one NIC")
RECORD_DECLARE(vm_info, VM_INFO_FIELDS);

#define VM_LIST_ARGUMENTS_FIELDS(F)                                                               \
	F(string_list, select, TENANT, SELECT_HELP, .omit_empty = true)                           \
	F(boolean, current, OPERATOR, "first wait for what other hosts have only just published", \
	  .omit_empty = true)                                                                     \
	F(string_list, ids, TENANT, "only the VMs with these ids", .omit_empty = true)            \
	F(boolean, gone, VIEWER, "in their place, the records of VMs that have no vport",         \
	  .omit_empty = true)
RECORD_DECLARE(vm_list_arguments, VM_LIST_ARGUMENTS_FIELDS);
OPERATION_DECLARE(vm_list, vm_list_arguments, vm_info_list);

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
	  "a VM's name or id, a vport's name, a pattern, or tags: K=V,K=V",             \
	  .refers_to = REF_VPORT, .omit_empty = true)                                   \
	F(boolean, nic, TENANT, "only that vport, and not its VM", .omit_empty = true)  \
	F(optional_i64, base, TENANT, VM_BASE_HELP, .omit_empty = true)                 \
	F(vm_update, update, TENANT, "", .embedded = true)                              \
	F(tag_changes, tag_changes, TENANT, "sets single tags; null removes one",       \
	  .omit_empty = true)                                                           \
	F(value_changes, values, OPERATOR, "", .embedded = true)                        \
	F(boolean, confirms, OPERATOR, "end its commit-confirm, as vport-confirm does", \
	  .omit_empty = true)
RECORD_DECLARE(vm_change, VM_CHANGE_FIELDS);

/* Fails with -ECANCELED if the record of the vport has a later version than the caller has seen. */
int vm_check_base(const char *vport, uint32_t version, struct optional_i64 base);

#define VM_SET_ARGUMENTS_FIELDS(F)                                                                 \
	F(vm_change, change, TENANT, "", .embedded = true)                                         \
	F(vm_change_list, vms, TENANT, "several changes, in place of the members above",           \
	  .omit_empty = true)                                                                      \
	F(machine_edit_list, machines, OPERATOR, "edits of machines outside, as in machine-apply", \
	  .omit_empty = true)                                                                      \
	F(boolean, brief, OPERATOR, "return only the vports that change, as a dry run does",       \
	  .omit_empty = true)                                                                      \
	F(boolean, dry_run, TENANT, "only check the changes", .omit_empty = true)                  \
	F(optional_string, if_match, TENANT,                                                       \
	  "change nothing unless this is the ETag of /vms/NAME", .omit_empty = true)               \
	F(boolean, tenant_etag, OPERATOR, "that ETag covers only the fields that tenants see",     \
	  .omit_empty = true)                                                                      \
	F(optional_i64, confirm, OPERATOR,                                                         \
	  "seconds until they return to monitor mode unless they are confirmed; 0: never",         \
	  .omit_empty = true)                                                                      \
	F(force, force, TENANT, FORCE_HELP, .omit_empty = true)
RECORD_DECLARE(vm_set_arguments, VM_SET_ARGUMENTS_FIELDS);

#define VM_SET_RESULT_FIELDS(F)                                                                \
	F(boolean, changed, TENANT, "false: all were like this already")                       \
	F(machine_change_list, machines, OPERATOR, "the machines outside that change",         \
	  .omit_empty = true)                                                                  \
	F(string_list, notes, OPERATOR,                                                        \
	  "the addresses and MACs of imported machines that others have", .omit_empty = true)  \
	F(string_map, lagging, VIEWER, LAGGING_HELP, .omit_empty = true)                       \
	F(u32, selected, VIEWER, "after a pattern or a tag: the number of VMs that are meant", \
	  .omit_empty = true)                                                                  \
	F(vport_edit_result_list, vports, TENANT,                                              \
	  "each NIC, as from vport-set; after a dry run only its name and changed")
RECORD_DECLARE(vm_set_result, VM_SET_RESULT_FIELDS);
OPERATION_DECLARE(vm_set, vm_set_arguments, vm_set_result);

#define CHANGED_VPORT_FIELDS(F)                                           \
	F(string, vport, OPERATOR, "name of the vport", .required = true) \
	F(u32, version, OPERATOR, "that of its record before the change") \
	F(tag_difference, tags, OPERATOR, "", .embedded = true)
RECORD_DECLARE(changed_vport, CHANGED_VPORT_FIELDS);

#define REMOTE_CHANGES_FIELDS(F)                                                 \
	F(string, host, OPERATOR, "the host that has the VMs", .required = true) \
	F(vm_change_list, vms, OPERATOR, "the changes")                          \
	F(changed_vport_list, expected, OPERATOR, "the vports that change, by that host's dry run")
RECORD_DECLARE(remote_changes, REMOTE_CHANGES_FIELDS);

/* What one dfwd does of a vm-set. Its names are no tags. */
#define VM_BATCH_FIELDS(F)                                                         \
	F(vm_set_arguments, request, OPERATOR, "", .embedded = true)               \
	F(remote_changes_list, elsewhere, OPERATOR, "changes of other hosts' VMs", \
	  .omit_empty = true)                                                      \
	F(optional_string, batch, OPERATOR, "the same for all hosts", .omit_empty = true)
RECORD_DECLARE(vm_batch, VM_BATCH_FIELDS);

#define VM_BATCH_ANSWER_FIELDS(F)                                                                 \
	F(boolean, changed, OPERATOR, "false: all were like this already")                        \
	F(string_list, vports, OPERATOR, "all that were meant")                                   \
	F(changed_vport_list, earlier, OPERATOR, "those that have changed")                       \
	F(machine_change_list, machines, OPERATOR, "the machines that have changed",              \
	  .omit_empty = true)                                                                     \
	F(string_list, notes, OPERATOR,                                                           \
	  "the addresses and MACs of imported machines that others have", .omit_empty = true)     \
	F(optional_string, fact, OPERATOR, "one that the change has added to the inventory",      \
	  .omit_empty = true)                                                                     \
	F(boolean, needs_host, OPERATOR, "it ends a commit-confirm, which only this host can do", \
	  .omit_empty = true)                                                                     \
	F(boolean, is_behind, OPERATOR, "nothing was done: this host lacks an expected version",  \
	  .omit_empty = true)
RECORD_DECLARE(vm_batch_answer, VM_BATCH_ANSWER_FIELDS);
OPERATION_DECLARE(vm_set_here, vm_batch, vm_batch_answer);

/* ---- vm-forget ------------------------------------------------------------------------------- */

#define VM_FORGET_ARGUMENTS_FIELDS(F)                                                      \
	F(string, name, OPERATOR, "the name or id of a VM, which need not exist any more", \
	  .required = true)
RECORD_DECLARE(vm_forget_arguments, VM_FORGET_ARGUMENTS_FIELDS);

#define FORGOTTEN_VM_FIELDS(F)                                                            \
	F(string, host, VIEWER, "in a cluster", .column = "HOST", .omit_empty = true)     \
	F(string, id, VIEWER, "the id whose earlier records are deleted", .column = "ID") \
	F(string_map, lagging, VIEWER, LAGGING_HELP, .omit_empty = true)                  \
	F(optional_string, fact, OPERATOR, "only in dfwd's answer", .omit_empty = true)
RECORD_DECLARE(forgotten_vm, FORGOTTEN_VM_FIELDS);
OPERATION_DECLARE(vm_forget, vm_forget_arguments, forgotten_vm_list);

#endif
