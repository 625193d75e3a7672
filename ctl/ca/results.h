/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_CA_RESULTS_H
#define DFWCTL_CA_RESULTS_H

/* What the commands that handle keys and backups print with -j. They run in dfwctl, as root. */

#include "libdfw/model/cluster_settings.h"
#include "ctl/cli/command.h"

#define API_STARTED_FIELDS(F)                            \
	F(string, url, OPERATOR, "the server's address") \
	F(optional_string, ca, OPERATOR, "the file of the CA that clients need; null with --cert")
COMMAND_RESULT_DECLARE(api_started, API_STARTED_FIELDS);

#define ISSUED_CERTIFICATE_FIELDS(F)                                           \
	F(string, file, OPERATOR, "the file with the key and the certificate") \
	F(string, ca, OPERATOR, "the file of the CA that clients need")
COMMAND_RESULT_DECLARE(issued_certificate, ISSUED_CERTIFICATE_FIELDS);

#define BACKUP_RESULT_FIELDS(F)                                    \
	F(optional_string, file, OPERATOR,                         \
	  "the backup; null for `restore --report` and `--force`") \
	F(boolean, ca, OPERATOR, "whether it has the cluster's CA")
COMMAND_RESULT_DECLARE(backup_result, BACKUP_RESULT_FIELDS);

#define RESTORE_RESULT_FIELDS(F)                                              \
	F(backup_result, backup, OPERATOR, "", .embedded = true)              \
	F(string_list, newer, OPERATOR,                                       \
	  "sentences that name what is newer than the backup; not with --ca") \
	F(boolean, pending, OPERATOR,                                         \
	  "whether the host must still catch up with its cluster; not with --ca")
COMMAND_RESULT_DECLARE(restore_result, RESTORE_RESULT_FIELDS);

#define NEW_MEMBER_FIELDS(F)                                                                     \
	F(string, host, OPERATOR, "name of this host")                                           \
	F(u32, id, OPERATOR, "its number in certificates")                                       \
	F(boolean, pending, OPERATOR, "only if `cluster join` finds that a daemon does not run", \
	  .omit_empty = true)
COMMAND_RESULT_DECLARE(new_member, NEW_MEMBER_FIELDS);

#define NEW_CLUSTER_FIELDS(F)                                 \
	F(new_member, member, OPERATOR, "", .embedded = true) \
	F(string, cluster, OPERATOR, "the cluster's id")      \
	F(i64, generation, OPERATOR,                          \
	  "the cluster's first policy generation; 0 if this host had no policy")
COMMAND_RESULT_DECLARE(new_cluster, NEW_CLUSTER_FIELDS);

#define TRUST_CHANGE_FIELDS(F)                                                                \
	F(u64, trust_bundle, OPERATOR, "version of the new trust bundle", .omit_empty = true) \
	F(string, host, OPERATOR, "instead, for `rotate` without --ca: name of this host",    \
	  .omit_empty = true)
COMMAND_RESULT_DECLARE(trust_change, TRUST_CHANGE_FIELDS);

#define NEW_ADDRESS_FIELDS(F) F(string, address, OPERATOR, "the new address")
COMMAND_RESULT_DECLARE(new_address, NEW_ADDRESS_FIELDS);

#define SITE_SETTING_FIELDS(F) F(string, site, OPERATOR, "this host's site")
COMMAND_RESULT_DECLARE(site_setting, SITE_SETTING_FIELDS);

#define RECOVERY_PLAN_FIELDS(F)                                                               \
	F(string_list, hosts, OPERATOR, "the lost hosts")                                     \
	F(boolean, takes_ca, OPERATOR, "this host gets the CA")                               \
	F(boolean, promotes, OPERATOR, "it becomes an operator host")                         \
	F(boolean, takes_over, OPERATOR, "it becomes the writer")                             \
	F(optional_string, kept, OPERATOR, "why they are only revoked; null: also forgotten") \
	F(u64, vports, OPERATOR, "vports of hosts that are down; their VMs have not moved")   \
	F(string_list, tokens, OPERATOR, "the users whose tokens end")                        \
	F(string_list, feeds, OPERATOR, "the lists, as GROUP@FEED, that nobody updates then") \
	F(string_list, uncopied, OPERATOR, "the running hosts whose audit log would be lost") \
	F(boolean, done, OPERATOR, "false: nothing was changed")
COMMAND_RESULT_DECLARE(recovery_plan, RECOVERY_PLAN_FIELDS);

#define RENEWAL_RESULT_FIELDS(F)                                                  \
	F(string_list, renewed, OPERATOR, "the hosts that get a new certificate") \
	F(string_list, expired, OPERATOR, "the hosts whose certificate or invitation has expired")
COMMAND_RESULT_DECLARE(renewal_result, RENEWAL_RESULT_FIELDS);

#define PENDING_INVITATION_FIELDS(F)                                                        \
	F(string, host, OPERATOR, "name of the invited host")                               \
	F(boolean, is_operator, OPERATOR, "it becomes an operator host", .key = "operator") \
	F(string, deadline, OPERATOR, "until when it can join, in UTC")
RECORD_DECLARE(pending_invitation, PENDING_INVITATION_FIELDS);

#define PENDING_RESULT_FIELDS(F) \
	F(pending_invitation_list, invitations, OPERATOR, "those that are neither used nor revoked")
COMMAND_RESULT_DECLARE(pending_result, PENDING_RESULT_FIELDS);

#define STORE_SETTING_FIELDS(F) \
	F(store_urls, store, OPERATOR, "\"local\", or an object with the array `etcd` of URLs")
COMMAND_RESULT_DECLARE(store_setting, STORE_SETTING_FIELDS);

#endif
