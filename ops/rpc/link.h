/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_LINK_H
#define DFW_OPS_LINK_H

/*
 * The operations on the link between dfwd and dfwsyncd. No control socket offers them, and no other
 * host may ask for them. dfwd runs them in the order in which they were sent.
 *
 * A held vport drops all packets, as during a migration, until it is activated.
 *
 * A vport's description has the keys of spec_to_json() (libdfw/model/vports/vport.h), and its
 * state: "slot", "attached", "ready", "held", "open" and these:
 *   maps      changes when the vport's maps are replaced
 *   seen      it is held and its VM sends, so the VM runs here
 *   late      its VM had sent before the device was enforced
 *   asks      it is new, and held until link-vport-activate says that no other host has it
 *   arriving  link-vports-prepare has made it, or it is released
 *   released  see link-vport-release
 *   returned  it had migrated away, and its device is here again
 */

#include "libdfw/model/policy/generation.h"
#include "libdfw/store/audit.h"
#include "ops/groups/changes.h"
#include "ops/rpc/operation.h"

/* ---- Notices of dfwd, which get no reply ----------------------------------------------------- */

#define DFWD_HELLO_FIELDS(F)                                                                \
	F(string, version, OPERATOR, "the version of dfwd")                                 \
	F(u32, generation, OPERATOR, "the active generation of the policy")                 \
	F(u32, last, OPERATOR, "the highest generation ever")                               \
	F(string, object, OPERATOR, "the hash that names the active policy in the cluster") \
	F(boolean, restored, OPERATOR, "dfwd holds the vports of a backup until link-recovery-end")
RECORD_DECLARE(dfwd_hello, DFWD_HELLO_FIELDS);

#define VPORT_NEWS_FIELDS(F)                                                                \
	F(json, vports, OPERATOR, "descriptions of those that are new or may have changed") \
	F(string_list, gone, OPERATOR, "uuids; they went before the others came")           \
	F(boolean, whole, OPERATOR, "there are no other vports")
RECORD_DECLARE(vport_news, VPORT_NEWS_FIELDS);

/* The first message. It carries the file descriptors of the BPF maps `changes` and `change_losses`,
 * the BPF program `exchange`, and the maps `exchange` and `tombstones`. */
OPERATION_DECLARE(link_hello, dfwd_hello, empty);
/* Reports this host's vports: all of them after link-hello, and from then on only changes. */
OPERATION_DECLARE(link_vports, vport_news, empty);
/* The audit log has new changes to copy. Only release 0.9 puts them into the batch. */
OPERATION_DECLARE(link_audited, audit_batch, empty);

/* ---- The policy ------------------------------------------------------------------------------ */

#define NUMBERED_POLICY_FIELDS(F) F(u32, generation, OPERATOR, "its number")
RECORD_DECLARE(numbered_policy, NUMBERED_POLICY_FIELDS);

#define POLICY_TO_CHECK_FIELDS(F)                                                      \
	F(policy_update, update, OPERATOR, "", .embedded = true)                       \
	F(optional_string, user, OPERATOR, "its author, if that is a user of the API") \
	F(boolean, wants_own, OPERATOR, "dfwsyncd may lack the generation to merge it into")
RECORD_DECLARE(policy_to_check, POLICY_TO_CHECK_FIELDS);

#define CHECKED_POLICY_FIELDS(F)                                                           \
	F(u64_map, started, OPERATOR, "when each rule with `for` began")                   \
	F(u64_map, ids, OPERATOR, "the ids of the displaced rules")                        \
	F(u32, generation, OPERATOR, "the generation that was active during the check")    \
	F(optional_string, reverted, OPERATOR, "when that one's commit-confirm timed out") \
	F(optional_policy_generation, own, OPERATOR, "that generation, if it was asked for")
RECORD_DECLARE(checked_policy, CHECKED_POLICY_FIELDS);

#define FLIPPED_POLICY_FIELDS(F)                                    \
	F(i64, ago_us, OPERATOR, "the time since it became active") \
	F(boolean, reserves_nothing, OPERATOR, "it lacks the group dfw-reserved")
RECORD_DECLARE(flipped_policy, FLIPPED_POLICY_FIELDS);

/* Compiles the active policy with an update, and checks that it would not cut off access
 * to the host. */
OPERATION_DECLARE(link_policy_check, policy_to_check, checked_policy);
/* Builds the tables of a generation beside the active ones. */
OPERATION_DECLARE(link_policy_prepare, policy_generation, empty);
/* Activates the prepared generation. */
OPERATION_DECLARE(link_policy_flip, numbered_policy, flipped_policy);
/* Saves a generation that is not active, for `policy history`. */
OPERATION_DECLARE(link_policy_save, policy_generation, empty);
/* Applies changes of group members and API tokens from the replicated cluster log. */
OPERATION_DECLARE(link_change, state_change, change_outcome);

/* ---- Vports ---------------------------------------------------------------------------------- */

#define REMOTE_NEWS_FIELDS(F)                                  \
	F(vport_news, changes, OPERATOR, "", .embedded = true) \
	F(string_list, vm_stopped, OPERATOR, "uuids of this host's vports whose VM has ended")
RECORD_DECLARE(remote_news, REMOTE_NEWS_FIELDS);

#define REMOTE_OUTCOME_FIELDS(F)                                      \
	F(json, hosts, OPERATOR, "the result of claims_duplicates()") \
	F(string_list, invalid, OPERATOR, "uuids of the vports that dfwd has left out")
RECORD_DECLARE(remote_outcome, REMOTE_OUTCOME_FIELDS);

#define VPORT_UUID_FIELDS(F) F(string, uuid, OPERATOR, "the vport", .required = true)
RECORD_DECLARE(vport_uuid, VPORT_UUID_FIELDS);

#define VPORT_WATCH_FIELDS(F)                                    \
	F(string, uuid, OPERATOR, "the vport", .required = true) \
	F(boolean, on, OPERATOR, "false ends the watch")         \
	F(boolean, leaves, OPERATOR, "its VM migrates, and may run on another host already")
RECORD_DECLARE(vport_watch, VPORT_WATCH_FIELDS);

#define VPORT_LAYOUT_FIELDS(F)                                   \
	F(string, uuid, OPERATOR, "the vport", .required = true) \
	F(u32, layout, OPERATOR, "DFW_FLOWS_SINCE, as dfwsyncd knows it")
RECORD_DECLARE(vport_layout, VPORT_LAYOUT_FIELDS);

#define VPORT_SLOT_FIELDS(F) F(u32, slot, OPERATOR, "the index of the vport in the maps")
RECORD_DECLARE(vport_slot, VPORT_SLOT_FIELDS);

#define VPORT_ARRIVAL_FIELDS(F)                                       \
	F(json, vport, OPERATOR, "its description", .required = true) \
	F(u64, flows, OPERATOR, "the number of its flows")
RECORD_DECLARE(vport_arrival, VPORT_ARRIVAL_FIELDS);

#define VPORT_ARRIVALS_FIELDS(F) F(vport_arrival_list, vports, OPERATOR, "the incoming vports")
RECORD_DECLARE(vport_arrivals, VPORT_ARRIVALS_FIELDS);

#define PREPARED_VPORT_FIELDS(F)                                          \
	F(u32, slot, OPERATOR, "the index of the vport in the maps")      \
	F(u32, error_number, OPERATOR, "the errno if it is not prepared") \
	F(optional_string, error, OPERATOR, "the reason")
RECORD_DECLARE(prepared_vport, PREPARED_VPORT_FIELDS);

#define VPORT_HOLD_FIELDS(F)                                     \
	F(string, uuid, OPERATOR, "the vport", .required = true) \
	F(boolean, pull, OPERATOR, "until the previous owner has given the vport up")
RECORD_DECLARE(vport_hold, VPORT_HOLD_FIELDS);

#define AWAITED_POLICY_FIELD(F) \
	F(u64, awaited, OPERATOR, "the policy generation that this host lacks", .omit_empty = true)

#define VPORT_COPIED_FIELDS(F)                                   \
	F(string, uuid, OPERATOR, "the vport", .required = true) \
	AWAITED_POLICY_FIELD(F)                                  \
	F(boolean, runs, OPERATOR, "the platform says that the VM runs here", .omit_empty = true)
RECORD_DECLARE(vport_copied, VPORT_COPIED_FIELDS);

#define VPORT_ACTIVATION_FIELDS(F)                                                                \
	F(string, uuid, OPERATOR, "the vport", .required = true)                                  \
	F(u64, epoch, OPERATOR, "its new epoch", .required = true)                                \
	F(boolean, runs, OPERATOR, "the platform says that the VM runs here", .omit_empty = true) \
	AWAITED_POLICY_FIELD(F)                                                                   \
	F(boolean, lacks_flows, OPERATOR, "its flows have not come", .omit_empty = true)          \
	F(boolean, resync, OPERATOR, "its flows may have missed packets", .omit_empty = true)     \
	F(json, vport, OPERATOR, "the last description by its previous owner, after a handover")
RECORD_DECLARE(vport_activation, VPORT_ACTIVATION_FIELDS);

#define VPORT_RELEASE_FIELDS(F)                                  \
	F(string, uuid, OPERATOR, "the vport", .required = true) \
	F(optional_string, host, OPERATOR, "its new owner, as whose vport it stays in its groups")
RECORD_DECLARE(vport_release, VPORT_RELEASE_FIELDS);

/* Tells dfwd about the vports of other hosts. Each description also names the "host", and says
 * whether an operator removed it ("ended") and whether its host is dead ("lost"). The request
 * includes a vport of this host only if another VM had its name or address first
 * ("duplicate_claim"), or if this host has too many such conflicts ("over_quota"). */
OPERATION_DECLARE(link_remote_vports, remote_news, remote_outcome);
/* Reports the changes of the vport's flows in the ring buffer, until the link closes. */
OPERATION_DECLARE(link_vport_watch, vport_watch, empty);
/* Opens a vport's BPF maps for dfwsyncd. The reply carries read-only file descriptors of `flows`,
 * `notes`, `queues` and `state`. */
OPERATION_DECLARE(link_vport_maps, vport_layout, vport_slot);
/* Creates the vports of incoming VMs if necessary, and makes them drop all packets for now. Each
 * has a result of its own, in the same order. ENOSPC: it has more flows than its profile allows. */
OPERATION_DECLARE(link_vports_prepare, vport_arrivals, prepared_vport_list);
/* Holds the vport: it drops all packets from now on. Packets in flight may still pass. */
OPERATION_DECLARE(link_vport_hold, vport_hold, empty);
/* Replies once all packets that were in flight when the vport was held have drained. */
OPERATION_DECLARE(link_vport_quiet, vport_uuid, empty);
/* Reports that all flows of an incoming VM have been copied here. Its vport then passes packets as
 * soon as the VM sends one, without waiting for the old host to notice the migration. */
OPERATION_DECLARE(link_vport_copied, vport_copied, empty);
/* Activates the vport, and ends its hold. */
OPERATION_DECLARE(link_vport_activate, vport_activation, empty);
/* Removes a vport that has migrated away. As long as its device exists, the vport is only held,
 * emptied of flows and marked "released". */
OPERATION_DECLARE(link_vport_release, vport_release, empty);

/* ---- The host -------------------------------------------------------------------------------- */

#define HOST_MEMBERSHIP_FIELDS(F) F(boolean, member, OPERATOR, "the host is in a cluster")
RECORD_DECLARE(host_membership, HOST_MEMBERSHIP_FIELDS);

#define PEER_ADDRESSES_FIELDS(F)                                                  \
	F(string_map, members, OPERATOR, "the address of each host, by its name") \
	F(string_list, etcd, OPERATOR, "the URLs of etcd")
RECORD_DECLARE(peer_addresses, PEER_ADDRESSES_FIELDS);

#define RECOVERED_VPORTS_FIELDS(F)                                                              \
	F(json, vports, OPERATOR, "descriptions of this host's, as published after its backup") \
	F(string_list, unknown, OPERATOR, "the uuids of vports that no host has")
RECORD_DECLARE(recovered_vports, RECOVERED_VPORTS_FIELDS);

#define RECOVERY_PROGRESS_FIELDS(F)                               \
	F(string_list, failures, OPERATOR, "a sentence for each") \
	F(boolean, reported, OPERATOR, "dfwd has sent all changes of vports")
RECORD_DECLARE(recovery_progress, RECOVERY_PROGRESS_FIELDS);

#define RECOVERY_SUMMARY_FIELDS(F)                                                   \
	F(string_list, sentences, OPERATOR, "for the report")                        \
	F(boolean, doubts_tokens, OPERATOR, "no host has told of later revocations", \
	  .omit_empty = true)
RECORD_DECLARE(recovery_summary, RECOVERY_SUMMARY_FIELDS);

/* Tells dfwd whether the host is in a cluster. If so, dfwd holds each new vport until it is
 * activated, or for 3 s if dfwsyncd sends no request about it. */
OPERATION_DECLARE(link_member, host_membership, empty);
/* Tells dfwd the addresses of the cluster's hosts and of etcd, so that it can refuse a policy that
 * would cut them off. */
OPERATION_DECLARE(link_endpoints, peer_addresses, empty);
/* Brings the vports of a restored backup up to date. */
OPERATION_DECLARE(link_recovery_vports, recovered_vports, recovery_progress);
/* Ends the recovery from a backup: the restored vports may be activated from now on. */
OPERATION_DECLARE(link_recovery_end, recovery_summary, empty);
/* Appends dfwsyncd's entries to the audit log, which only root can write. */
OPERATION_DECLARE(link_audit, audit_batch, empty);
/* Reads this host's changes, for the host that keeps their copy. */
OPERATION_DECLARE(link_audit_page, audit_place, audit_page);

#define LIST_VERDICT_FIELDS(F)                                                                   \
	F(boolean, differs, OPERATOR, "the daemons' lists of vports differ", .omit_empty = true) \
	F(boolean, wants_own, OPERATOR, "dfwd shall report all its vports", .omit_empty = true)
RECORD_DECLARE(list_verdict, LIST_VERDICT_FIELDS);

/* Whoever sends a vport gives it a "stamp", a hash that changes with it. The hash of a list is the
 * sum of its stamps, modulo 2^32. */
#define LIST_HASHES_FIELDS(F)                                                                      \
	F(optional_i64, own, OPERATOR, "of this host's vports; null while a change is unreported") \
	F(optional_i64, remote, OPERATOR, "of the vports of other hosts")
RECORD_DECLARE(list_hashes, LIST_HASHES_FIELDS);

/* Its reply shows that dfwd does not hang, and which vports it has. */
OPERATION_DECLARE(link_ping, list_verdict, list_hashes);

#endif
