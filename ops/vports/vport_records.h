/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_VPORT_RECORDS_H
#define DFW_OPS_VPORT_RECORDS_H

/* The arguments and results of the operations that read and change vports. */

#include "libdfw/model/vports/open_reason.h"
#include "libdfw/model/vports/vm_record.h"
#include "ops/rpc/operation.h"
#include "common/encoding/record_packed.h"

/* ---- The fields that an operator sets -------------------------------------------------------- */

/* An item of a list of VLANs. In JSON it is an id, or a text such as "20-29" or "+10". */
struct vlan_item {
	const char *text; /* NULL if the item is the number in `id` */
	int64_t id;
};
TYPE_DECLARE(vlan_item, struct vlan_item);
LIST_DECLARE(vlan_item);
OPTIONAL_DECLARE(vlan_item_list);

/* A vport's settings, with one field for each row of the table VPORT_FIELDS. Strings are NULL if
 * the vport is in the kernel but not in state.db. */
#define SETTING_TEXT(F, ...) F(optional_string, __VA_ARGS__)
#define SETTING_LIST(F, ...) F(string_list, __VA_ARGS__)
#define SETTING_SET(F, ...)  F(vlan_item_list, __VA_ARGS__)
#define SETTING_TAGS(F, ...) F(string_map, __VA_ARGS__)
#define SETTING_ROW(F, shape, kind, member, role, wire, label, option, argument, completion, \
		    required, help)                                                          \
	SETTING_##shape(F, member, role, "see " option " of `vport add`")
#define VPORT_SETTINGS_FIELDS(F) VPORT_FIELDS(SETTING_ROW, F)
RECORD_DECLARE(vport_settings, VPORT_SETTINGS_FIELDS);

/* New values for a vport's settings; NULL leaves a setting as it is. A tenant may change only
 * tags. */
#define UPDATE_TEXT(F, member, ...) F(optional_string, member, OPERATOR, __VA_ARGS__)
#define UPDATE_LIST(F, member, ...) F(optional_string_list, member, OPERATOR, __VA_ARGS__)
#define UPDATE_SET(F, member, ...)  F(optional_vlan_item_list, member, OPERATOR, __VA_ARGS__)
#define UPDATE_TAGS(F, member, ...) F(optional_string_map, member, TENANT, __VA_ARGS__)
#define UPDATE_ROW(F, shape, kind, member, role, wire, label, option, argument, completion, \
		   required, help)                                                          \
	UPDATE_##shape(F, member, help, .omit_empty = true)
#define VPORT_UPDATE_FIELDS(F) VPORT_FIELDS(UPDATE_ROW, F)
RECORD_DECLARE(vport_update, VPORT_UPDATE_FIELDS);

/* ---- A vport's status ------------------------------------------------------------------------ */

/* The first of these that applies is the vport's state. See vport_update_state(). */
enum vport_state {
	VPORT_STATE_UNKNOWN,	  /* it was filtered, but its host does not confirm that now */
	VPORT_STATE_OPEN,	  /* its traffic passes unfiltered */
	VPORT_STATE_BLOCKED,	  /* its device cannot be filtered, so everything is dropped */
	VPORT_STATE_DUPLICATE,	  /* its VM runs on two hosts */
	VPORT_STATE_CONFLICT,	  /* another vport has its name or an address */
	VPORT_STATE_NOT_REALISED, /* it is on disk, but not in the kernel */
	VPORT_STATE_NO_DEVICE,
	VPORT_STATE_NO_POLICY,
	VPORT_STATE_MOVING,
	VPORT_STATE_MONITORING,
	VPORT_STATE_QUARANTINED,
	VPORT_STATE_ENFORCING,
};
ENUM_DECLARE(vport_state);

#define VPORT_GRANT_FIELDS(F)                                                \
	F(string, name, TENANT, "name of the vport", .refers_to = REF_VPORT) \
	F(string, vm, TENANT, "name of its VM", .omit_empty = true)          \
	F(string_map, tags, TENANT, "the tags that it may have")             \
	F(string_list, macs, TENANT, "its MAC addresses")                    \
	F(string_list, ips, TENANT, "its IP addresses and prefixes")         \
	F(string_list, shared_ips, TENANT, "its shared addresses")           \
	F(string_list, learned, TENANT, "the addresses that it has learned") \
	F(string_list, networks, TENANT, "its networks, if it has any", .omit_empty = true)
RECORD_DECLARE(vport_grant, VPORT_GRANT_FIELDS);

/* The part of the status that only the vport's own host knows. The counters are null if the vport
 * is not in the kernel. */
#define VPORT_LOCAL_STATUS_FIELDS(F)                                                             \
	F(boolean, found, TENANT, "only if dfwd has found its device by the VM's MAC address",   \
	  .omit_empty = true)                                                                    \
	F(optional_string, pattern, TENANT,                                                      \
	  "the device name pattern of dfwd's configuration that made it; empty: made by `vport " \
	  "add`")                                                                                \
	F(string_list, derived_ips, TENANT,                                                      \
	  "the link-local addresses derived from its MAC addresses")                             \
	F(i64, confirm_left_s, TENANT,                                                           \
	  "only during a commit-confirm: seconds until it returns to monitor mode",              \
	  .omit_empty = true)                                                                    \
	F(boolean, adopts, TENANT,                                                               \
	  "true: TCP connections that are older than the vport may still go on")                 \
	F(optional_i64, slot, TENANT,                                                            \
	  "its index in the kernel's maps; null: it is not in the kernel")                       \
	F(optional_i64, flows, TENANT, "number of confirmed flows")                              \
	F(optional_i64, live_flows, TENANT, "those of them that have not ended")                 \
	F(optional_i64, max_flows, TENANT, "the limit of its live flows")                        \
	F(optional_i64, tombstones_lost, TENANT,                                                 \
	  "number of ended flows that the kernel had no space to remember; if one was killed, "  \
	  "`adopts` ends")                                                                       \
	F(optional_i64, flows_unreported, TENANT,                                                \
	  "number of unanswered flows and unfinished handshakes that newer ones have evicted; "  \
	  "they have no record")                                                                 \
	F(optional_i64, names_evicted, TENANT,                                                   \
	  "number of host names and addresses from DNS that were forgotten for lack of space")   \
	F(optional_i64, dns_unread, TENANT,                                                      \
	  "number of DNS messages and segments that passed without being read in full")
RECORD_DECLARE(vport_local_status, VPORT_LOCAL_STATUS_FIELDS);

/* The part of the status that comes from the registry, the replicated list of all vports in the
 * cluster. */
#define VPORT_CLUSTER_STATUS_FIELDS(F)                                                             \
	F(optional_string, conflict, TENANT,                                                       \
	  "in a cluster: the host of a vport that has its name or an address, too")                \
	F(optional_string, conflict_text, VIEWER, "the consequence of that conflict",              \
	  .omit_empty = true)                                                                      \
	F(optional_string, duplicate, TENANT, "another host on which the VM runs, too",            \
	  .omit_empty = true)                                                                      \
	F(boolean, duplicate_claim, TENANT, "true: another VM had its address or name first",      \
	  .omit_empty = true)                                                                      \
	F(boolean, over_quota, TENANT,                                                             \
	  "true: its host has more duplicate claims than the cluster records", .omit_empty = true) \
	F(boolean, learned_stale, TENANT, "true: its host does not confirm its learned addresses", \
	  .omit_empty = true)                                                                      \
	F(optional_boolean, by_pattern, TENANT,                                                    \
	  "in a cluster's list: whether a pattern of dfwd's configuration made it",                \
	  .omit_empty = true)                                                                      \
	F(boolean, managed, TENANT, "true: it filters a host that has management addresses",       \
	  .omit_empty = true)                                                                      \
	F(boolean, lost, TENANT, "true: its host is dead", .omit_empty = true)                     \
	F(boolean, plain, TENANT, "true: its host is not an operator host", .omit_empty = true)    \
	F(optional_vport_grant, grant, TENANT, "what `vport grant` has granted it",                \
	  .omit_empty = true)                                                                      \
	F(boolean, removed, TENANT, "true: an operator has removed it, but its VM runs",           \
	  .omit_empty = true)                                                                      \
	F(boolean, ended, TENANT,                                                                  \
	  "true: it was removed where it was last, and that host has not heard of it yet",         \
	  .omit_empty = true)
RECORD_DECLARE(vport_cluster_status, VPORT_CLUSTER_STATUS_FIELDS);

#define VPORT_STATUS_FIELDS(F)                                                                     \
	F(optional_string, host, TENANT, "its host, in a cluster", .omit_empty = true)             \
	F(vport_settings, settings, TENANT, "", .embedded = true)                                  \
	F(optional_vm_record, record, TENANT,                                                      \
	  "the settings that come from an operator; the others come from its platform",            \
	  .omit_empty = true)                                                                      \
	F(string_list, learned_ips, TENANT,                                                        \
	  "the addresses that it has learned, see learn-addresses in dfw-policy(5)")               \
	F(boolean, learns_by_default, TENANT,                                                      \
	  "only if it learns addresses unless its profile says otherwise", .omit_empty = true)     \
	F(optional_string, uuid, TENANT, "its id on all hosts")                                    \
	F(i64, epoch, TENANT, "counts the vport's owners; each migration increments it")           \
	F(vport_state, state, TENANT, "its state, see `vport list`")                               \
	F(boolean, attached, TENANT, "true: its device is there and filtered in both directions")  \
	F(open_reason, open, TENANT,                                                               \
	  "the reason why frames pass without a verdict, see OPEN VPORTS; null: none do")          \
	F(boolean, blocked, TENANT,                                                                \
	  "only if dfw cannot filter its device, and drops everything there", .omit_empty = true)  \
	F(boolean, ready, TENANT,                                                                  \
	  "true: a policy is active on the vport; until then everything is dropped")               \
	F(boolean, held, TENANT,                                                                   \
	  "true: everything is dropped until it has migrated, see Vports that are held in "        \
	  "dfwsyncd(8)")                                                                           \
	F(boolean, monitoring, TENANT, "only if it is in monitor mode now, and so drops nothing",  \
	  .omit_empty = true)                                                                      \
	F(boolean, vm_stopped, TENANT,                                                             \
	  "only if its VM has ended, and so have the rights of its addresses", .omit_empty = true) \
	F(boolean, no_carrier, TENANT,                                                             \
	  "only if its device has lost its carrier, and so its addresses their rights",            \
	  .omit_empty = true)                                                                      \
	F(u32, steering_tag, VIEWER,                                                               \
	  "the outer VLAN tag of its mirrored and inspected packets on its host",                  \
	  .omit_empty = true)                                                                      \
	F(vport_local_status, local, TENANT, "", .embedded = true, .omit_empty = true)             \
	F(vport_cluster_status, cluster, TENANT, "", .embedded = true, .omit_empty = true)
RECORD_DECLARE(vport_status, VPORT_STATUS_FIELDS);

enum vport_status_source {
	STATUS_FROM_HOST,     /* the kernel and the files of the vport's host */
	STATUS_FROM_REGISTRY, /* that host's last report to the cluster */
};

/* Derives `state` from the other members. Call it after any of them has changed. */
void vport_update_state(struct vport_status *status, enum vport_status_source source);

#define VPORT_INFO_FIELDS(F)                                                                  \
	F(string, name, TENANT, "name of the vport", .refers_to = REF_VPORT, .subject = true) \
	F(vport_status, status, TENANT, "", .embedded = true, .omit_empty = true)
RECORD_DECLARE(vport_info, VPORT_INFO_FIELDS);
PACKED_DECLARE(vport_info);
LIST_DECLARE(packed_vport_info);

/* ---- Reading vports -------------------------------------------------------------------------- */

#define SELECT_HELP "only those that one of these names, patterns or lists of tags means"

#define VPORT_LIST_ARGUMENTS_FIELDS(F)                                                    \
	F(string_list, select, TENANT, SELECT_HELP, .omit_empty = true)                   \
	F(optional_string, match, TENANT,                                                 \
	  "only with these tags or this pattern, or this text in a name, address or tag") \
	F(optional_string, on, TENANT, "only those on this host")                         \
	F(optional_string_list, names, VIEWER, "only those with one of these names")      \
	F(i64, skip, TENANT, "leave out the first so many")                               \
	F(i64, most, TENANT, "only the first so many")
RECORD_DECLARE(vport_list_arguments, VPORT_LIST_ARGUMENTS_FIELDS);
OPERATION_DECLARE(vport_list, vport_list_arguments, vport_info_list);

/* The arguments of registry-list, with which dfwsyncd lists the vports of all hosts. */
#define REGISTRY_QUERY_FIELDS(F)                                                    \
	F(vport_list_arguments, selection, OPERATOR, "", .embedded = true)          \
	F(optional_string, host, OPERATOR, "fail unless the cluster has this host") \
	F(boolean, open, OPERATOR, "only the open vports")
RECORD_DECLARE(registry_query, REGISTRY_QUERY_FIELDS);

#define REGISTRY_LISTING_FIELDS(F)                         \
	F(string, host, OPERATOR, "the name of this host") \
	F(packed_vport_info_list, vports, OPERATOR, "sorted by name; they have no state yet")
RECORD_DECLARE(registry_listing, REGISTRY_LISTING_FIELDS);

#define VPORT_SHOW_ARGUMENTS_FIELDS(F) \
	F(string, vport, TENANT, "name of the vport", .required = true, .refers_to = REF_VPORT)
RECORD_DECLARE(vport_show_arguments, VPORT_SHOW_ARGUMENTS_FIELDS);

#define VPORT_DETAILS_FIELDS(F)                                                                  \
	F(vport_info, vport, TENANT, "", .embedded = true)                                       \
	F(optional_i64, held_ms, TENANT,                                                         \
	  "how long it has been held; null: not held, held before dfwd started, or dfwd is not " \
	  "running")                                                                             \
	F(optional_string, held_why, VIEWER, "the reason for the hold, in words")
RECORD_DECLARE(vport_details, VPORT_DETAILS_FIELDS);
OPERATION_DECLARE(vport_show, vport_show_arguments, vport_details);
OPERATION_DECLARE(host_vport, vport_show_arguments, vport_info);

#define VPORT_ON_ARGUMENTS_FIELDS(F)                                                       \
	F(string_list, devices, VIEWER, "names of devices of this host", .required = true) \
	F(i64, wait_ms, VIEWER, "wait until each device has a vport, but no longer than this")
RECORD_DECLARE(vport_on_arguments, VPORT_ON_ARGUMENTS_FIELDS);

#define DEVICE_VPORT_FIELDS(F)                                                               \
	F(string, dev, VIEWER, "the device")                                                 \
	F(optional_string, vport, VIEWER, "the vport that is enforced on it; null: none is") \
	F(open_reason, open, VIEWER,                                                         \
	  "the reason why the device's vport is open, see OPEN VPORTS; or null")             \
	F(optional_string, name, VIEWER,                                                     \
	  "the device's vport, even if it is not enforced; or null")                         \
	F(boolean, blocked, VIEWER,                                                          \
	  "true: dfw cannot filter the device, and drops everything there")
RECORD_DECLARE(device_vport, DEVICE_VPORT_FIELDS);
OPERATION_DECLARE(vport_on, vport_on_arguments, device_vport_list);

#define UNFILTERED_VPORT_FIELDS(F)                                                            \
	F(string, name, TENANT, "name of the vport", .refers_to = REF_VPORT, .subject = true) \
	F(open_reason, open, TENANT, "the reason why frames pass without a verdict")          \
	F(optional_string, host, TENANT, "its host, unless that is this one", .omit_empty = true)
RECORD_DECLARE(unfiltered_vport, UNFILTERED_VPORT_FIELDS);
OPERATION_DECLARE(open_vports, empty, unfiltered_vport_list);

#define VPORT_INSPECTION_FIELDS(F) \
	F(unfiltered_vport_list, vports, VIEWER, "the open vports of this host")
RECORD_DECLARE(vport_inspection, VPORT_INSPECTION_FIELDS);
OPERATION_DECLARE(vport_open, empty, vport_inspection);

/* ---- Changing one vport ---------------------------------------------------------------------- */

#define VPORT_NAME_ARGUMENTS_FIELDS(F) \
	F(string, name, OPERATOR, "name of the vport", .required = true)
RECORD_DECLARE(vport_name_arguments, VPORT_NAME_ARGUMENTS_FIELDS);

/* Names the vport to change, with the options that all such changes share. */
#define VPORT_TARGET_FIELDS(F)                                                                 \
	F(string, name, TENANT, "name of the vport", .required = true, .refers_to = REF_VPORT) \
	F(boolean, dry_run, TENANT, "only check the change")                                   \
	F(optional_string, if_match, TENANT,                                                   \
	  "change nothing unless this is the ETag of the vport")                               \
	F(boolean, tenant_etag, OPERATOR, "that ETag covers only the fields that tenants see") \
	F(force, force, TENANT, FORCE_HELP)
RECORD_DECLARE(vport_target, VPORT_TARGET_FIELDS);

/* Maps the key of a tag to its new value, or to NULL if it is to be removed. */
TYPE_DECLARE(tag_changes, struct string_map);

/* A tag can have several values, separated by semicolons. */
#define VALUE_CHANGES_FIELDS(F)                                                                   \
	F(string_map, add_values, OPERATOR, "by key: values to add to a tag", .omit_empty = true) \
	F(string_map, remove_values, OPERATOR, "by key: values to take from a tag",               \
	  .omit_empty = true)
RECORD_DECLARE(value_changes, VALUE_CHANGES_FIELDS);

/* What a follower says of the guest whose settings it writes. */
#define PLATFORM_WRITE_FIELDS(F)                                                                   \
	F(string_list, macs, OPERATOR,                                                             \
	  "of all NICs; a guest that has none of its old ones is new", .omit_empty = true)         \
	F(boolean, has_lasting_id, OPERATOR, "it is the same guest, whatever its MACs",            \
	  .omit_empty = true)                                                                      \
	F(string_map, labels, OPERATOR, "the guest's labels that are no tags", .omit_empty = true) \
	F(boolean, closes, OPERATOR, "the follower keeps the vport in quarantine",                 \
	  .omit_empty = true)
RECORD_DECLARE(platform_write, PLATFORM_WRITE_FIELDS);

#define VM_BASE_HELP "change nothing if an operator has changed the VM since this version"

#define VPORT_EDIT_ARGUMENTS_FIELDS(F)                                                           \
	F(vport_target, target, TENANT, "", .embedded = true)                                    \
	F(vport_update, update, TENANT, "", .embedded = true)                                    \
	F(boolean, nic, TENANT,                                                                  \
	  "vport-set: only that vport; otherwise the settings of a VM go to all its NICs",       \
	  .omit_empty = true)                                                                    \
	F(optional_i64, base, TENANT, "vport-set: " VM_BASE_HELP, .omit_empty = true)            \
	F(tag_changes, tag_changes, TENANT, "sets single tags; null removes one")                \
	F(optional_string_list, forget, OPERATOR,                                                \
	  "vport-set: learned addresses to forget, or [\"all\"]")                                \
	F(boolean, pin, OPERATOR, "vport-set: make the learned addresses given ones",            \
	  .omit_empty = true)                                                                    \
	F(boolean, learn, OPERATOR, "vport-set: make the given addresses learned ones",          \
	  .omit_empty = true)                                                                    \
	F(boolean, moved, OPERATOR,                                                              \
	  "vport-add: the VM has come from the host that still has the vport")                   \
	F(optional_platform_write, platform, OPERATOR,                                           \
	  "for dfw-follow: these are the platform's settings", .omit_empty = true)               \
	F(optional_i64, adopt, OPERATOR, "seconds for which existing connections are picked up") \
	F(optional_i64, confirm, OPERATOR,                                                       \
	  "seconds until it returns to monitor mode without vport-confirm; 0: never")
RECORD_DECLARE(vport_edit_arguments, VPORT_EDIT_ARGUMENTS_FIELDS);

/* A tag whose value changes is in both maps. */
#define TAG_DIFFERENCE_FIELDS(F)                                                             \
	F(string_map, tags_removed, TENANT, "the tags that it has lost", .omit_empty = true) \
	F(string_map, tags_added, TENANT, "the tags that it has got", .omit_empty = true)
RECORD_DECLARE(tag_difference, TAG_DIFFERENCE_FIELDS);

#define LAGGING_HELP "by host: why it does not enforce the change yet; \"*\": all others"

/* dfwd's answer to vport-add and vport-set. The caller then reads the vport from the kernel. */
#define VPORT_EDIT_ANSWER_FIELDS(F)                                                          \
	F(boolean, changed, OPERATOR, "false: the vport was like this already")              \
	F(string_list, vports, OPERATOR, "all that were meant, if the name is a VM's",       \
	  .omit_empty = true)                                                                \
	F(boolean, restored, OPERATOR, "true: it has got earlier settings back",             \
	  .omit_empty = true)                                                                \
	F(tag_difference, tags, OPERATOR, "", .embedded = true)                              \
	F(optional_string, fact, OPERATOR, "one that the change has added to the inventory", \
	  .omit_empty = true)                                                                \
	F(boolean, attached, OPERATOR, "true: it has its device")                            \
	F(boolean, awaits_cluster, OPERATOR,                                                 \
	  "true: it is held until no other host is known to own it")                         \
	F(optional_string, opened, OPERATOR,                                                 \
	  "its previous device, if nothing filters that any more")
RECORD_DECLARE(vport_edit_answer, VPORT_EDIT_ANSWER_FIELDS);

#define VPORT_READING_FIELDS(F)                            \
	F(vport_info, vport, TENANT, "", .embedded = true) \
	F(optional_i64, adopts_s, TENANT,                  \
	  "seconds for which it still picks up existing connections", .omit_empty = true)
RECORD_DECLARE(vport_reading, VPORT_READING_FIELDS);

OPERATION_DECLARE(vport_read_back, vport_name_arguments, vport_reading);

#define VPORT_EDIT_RESULT_FIELDS(F)                                                         \
	F(vport_reading, now, TENANT, "", .embedded = true)                                 \
	F(tag_difference, tags, TENANT, "", .embedded = true)                               \
	F(string_map, lagging, VIEWER, LAGGING_HELP, .omit_empty = true)                    \
	F(boolean, changed, TENANT, "false: the vport was like this already")               \
	F(optional_string, opened, TENANT,                                                  \
	  "its previous device, if nothing filters that any more", .omit_empty = true)      \
	F(string_list, vports, TENANT, "vport-set: all NICs of the VM, if it has several",  \
	  .refers_to = REF_VPORT, .omit_empty = true)                                       \
	F(boolean, restored, VIEWER, "vport-add: its VM has got its earlier settings back", \
	  .omit_empty = true)                                                               \
	F(boolean, unconfirmed, TENANT,                                                     \
	  "true: the cluster has yet to confirm that this host owns it", .omit_empty = true)
RECORD_DECLARE(vport_edit_result, VPORT_EDIT_RESULT_FIELDS);
OPERATION_DECLARE(vport_add, vport_edit_arguments, vport_edit_result);
OPERATION_DECLARE(vport_set, vport_edit_arguments, vport_edit_result);

#define VPORT_CONFIRM_ARGUMENTS_FIELDS(F)                                                       \
	F(string, name, OPERATOR, "name of the vport", .required = true)                        \
	F(boolean, nic, OPERATOR, "only that vport; otherwise `name` may be a VM's name or id", \
	  .omit_empty = true)
RECORD_DECLARE(vport_confirm_arguments, VPORT_CONFIRM_ARGUMENTS_FIELDS);

#define VPORT_CONFIRMATION_FIELDS(F)                 \
	F(string, name, VIEWER, "name of the vport") \
	F(boolean, changed, VIEWER, "false: it was confirmed before")
RECORD_DECLARE(vport_confirmation, VPORT_CONFIRMATION_FIELDS);
OPERATION_DECLARE(vport_confirm, vport_confirm_arguments, vport_confirmation);
OPERATION_DECLARE(vport_grant, vport_name_arguments, vport_grant);

#define VPORT_DELETION_FIELDS(F)                                                              \
	F(string, deleted, VIEWER, "name of the vport")                                       \
	F(optional_string, device, VIEWER, "its network device; null: it was not there")      \
	F(boolean, open, VIEWER,                                                              \
	  "true: nothing filters the device any more; false: its bridge is guarded")          \
	F(optional_string, type, VIEWER, "only for a host's vport: host", .omit_empty = true) \
	F(optional_string, lost_host, VIEWER,                                                 \
	  "its host, if that is dead: it deletes the vport when it is back", .omit_empty = true)
RECORD_DECLARE(vport_deletion, VPORT_DELETION_FIELDS);
OPERATION_DECLARE(vport_del, vport_target, vport_deletion);
OPERATION_DECLARE(vport_remove, vport_target, vport_deletion);

/* ---- Applying a list of vports --------------------------------------------------------------- */

/* One vport in the list given to `vport apply`. It is passed to dfwd as raw JSON and may have
 * unknown keys, so that the output of vport-list can be applied again. */
struct vport_document {
	json_t *json;
	const char *name; /* the key "name" of `json`, or NULL */
	const char *host; /* the key "host" of `json`, or NULL */
};
TYPE_DECLARE(vport_document, struct vport_document);
LIST_DECLARE(vport_document);

#define VPORT_APPLY_ARGUMENTS_FIELDS(F)                                                  \
	F(vport_document_list, vports, OPERATOR,                                         \
	  "as vport-add takes them; \"host\" places a new one", .required = true)        \
	F(boolean, prune, OPERATOR, "delete the host's vports that are not in the list") \
	F(boolean, dry_run, OPERATOR, "only return the changes")                         \
	F(force, force, OPERATOR, FORCE_HELP)                                            \
	F(optional_string, if_match, OPERATOR,                                           \
	  "change nothing unless this is the ETag of the list's only vport")
RECORD_DECLARE(vport_apply_arguments, VPORT_APPLY_ARGUMENTS_FIELDS);

#define VPORT_APPLY_RESULT_FIELDS(F)                                                    \
	F(string_list, added, VIEWER, "names of the new vports")                        \
	F(string_list, changed, VIEWER, "names of the changed vports")                  \
	F(string_list, removed, VIEWER, "names of the vports that --prune deleted")     \
	F(string_list, opened, VIEWER, "their devices, if they are no longer filtered") \
	F(u64, unchanged, VIEWER, "number of vports that matched already")
RECORD_DECLARE(vport_apply_result, VPORT_APPLY_RESULT_FIELDS);
OPERATION_DECLARE(vport_apply, vport_apply_arguments, vport_apply_result);
OPERATION_DECLARE(apply_here, vport_apply_arguments, vport_apply_result);
OPERATION_DECLARE(registry_list, registry_query, registry_listing);

/* ---- The inventory --------------------------------------------------------------------------- */

/* All vports of the cluster, for the analysis of a policy; see inventory_read(). */
#define INVENTORY_RESULT_FIELDS(F)                                                                 \
	F(string, vports, OPERATOR, "those of all hosts, packed")                                  \
	F(string_map, modes, OPERATOR, "by vport, unless its profile decides", .omit_empty = true) \
	F(json, management, OPERATOR, "the management addresses of dfwd's configuration",          \
	  .omit_empty = true)
RECORD_DECLARE(inventory_result, INVENTORY_RESULT_FIELDS);
OPERATION_DECLARE(inventory, empty, inventory_result);

#endif
