/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_CLUSTER_LOG_RECORDS_H
#define DFW_CLUSTER_LOG_RECORDS_H

/* The records of dfwsyncd's internal operations on the cluster log, for the CA and a restore. */

#include "libdfw/model/policy/generation.h"
#include "ops/rpc/operation.h"

/* ---- The cluster log: the signed decisions that every host keeps ----------------------------- */

#define LOG_APPEND_ARGUMENTS_FIELDS(F)                                       \
	F(string, kind, OPERATOR, "the kind of the entry", .required = true) \
	F(optional_string, key, OPERATOR,                                    \
	  "makes it a record: the newest entry of a kind and key holds")     \
	F(optional_string, who, OPERATOR, "its author, as USER@HOST")        \
	F(json, content, OPERATOR, "an object; absent: deletes the record")
RECORD_DECLARE(log_append_arguments, LOG_APPEND_ARGUMENTS_FIELDS);

#define LOG_SEAL_ARGUMENTS_FIELDS(F)                                          \
	F(u32, revoked, OPERATOR, "the id of the host that is being revoked") \
	F(boolean, force, OPERATOR, "also if a live host claims to have more entries")
RECORD_DECLARE(log_seal_arguments, LOG_SEAL_ARGUMENTS_FIELDS);

#define LOG_SEAL_FIELDS(F)                                                                         \
	F(optional_string, name, OPERATOR, "the hash of the entry that lists all valid decisions", \
	  .omit_empty = true)                                                                      \
	F(boolean, learns, OPERATOR, "true: this host is still catching up; ask again")
RECORD_DECLARE(log_seal, LOG_SEAL_FIELDS);

#define LOG_LIST_ARGUMENTS_FIELDS(F) F(optional_string, kind, OPERATOR, "only entries of this kind")
RECORD_DECLARE(log_list_arguments, LOG_LIST_ARGUMENTS_FIELDS);

#define LISTED_DECISION_FIELDS(F)                                                        \
	F(string, name, OPERATOR, "the hash of the entry")                               \
	F(i64, clock, OPERATOR, "orders the entries")                                    \
	F(i64, host, OPERATOR, "the id of the host that signed it")                      \
	F(i64, serial, OPERATOR, "the serial number of that host's certificate")         \
	F(string, where, OPERATOR, "the name of that host")                              \
	F(optional_string, who, OPERATOR, "its author, as USER@HOST")                    \
	F(string, at, OPERATOR, "its time")                                              \
	F(string, kind, OPERATOR, "its kind")                                            \
	F(optional_string, key, OPERATOR, "the record that it sets", .omit_empty = true) \
	F(json, content, OPERATOR, "the decision, whose form depends on the kind",       \
	  .omit_empty = true)
RECORD_DECLARE(listed_decision, LISTED_DECISION_FIELDS);

#define LOG_FETCH_ARGUMENTS_FIELDS(F)                                                      \
	F(string, marks, OPERATOR, "hashes of the entries that the requester has, in hex", \
	  .required = true)                                                                \
	F(optional_string, after, OPERATOR, "the last entry of the previous answer")
RECORD_DECLARE(log_fetch_arguments, LOG_FETCH_ARGUMENTS_FIELDS);

#define LOG_PAGE_FIELDS(F)                                                  \
	F(string_list, lines, OPERATOR, "signed entries, the newest first") \
	F(optional_string, more_after, OPERATOR,                            \
	  "`after` for the next page; absent: this is the last", .omit_empty = true)
RECORD_DECLARE(log_page, LOG_PAGE_FIELDS);

#define POLICY_INHERIT_ARGUMENTS_FIELDS(F)                                            \
	F(i64, generation, OPERATOR, "its number, below all that the cluster has",    \
	  .required = true)                                                           \
	F(policy_generation, bundle, OPERATOR, "the generation as dfwd has saved it", \
	  .required = true)
RECORD_DECLARE(policy_inherit_arguments, POLICY_INHERIT_ARGUMENTS_FIELDS);

OPERATION_DECLARE(cluster_log_append, log_append_arguments, empty);
OPERATION_DECLARE(cluster_log_seal, log_seal_arguments, log_seal);
OPERATION_DECLARE(cluster_log_list, log_list_arguments, listed_decision_list);
OPERATION_DECLARE(cluster_log_fetch, log_fetch_arguments, log_page);
OPERATION_DECLARE(policy_inherit, policy_inherit_arguments, empty);

/* ---- For the CA ------------------------------------------------------------------------------ */

#define CERTIFIED_HOST_FIELDS(F)                                                \
	F(string, certificate, OPERATOR, "its certificate, in base64")          \
	F(boolean, alive, OPERATOR, "true: it is neither dead nor has it left") \
	F(string, address, OPERATOR, "the address where it listens")
RECORD_DECLARE(certified_host, CERTIFIED_HOST_FIELDS);

#define CLUSTER_CERTIFICATES_FIELDS(F)                                                       \
	F(u32, writer, OPERATOR, "the id of the host that writes the policy")                \
	F(certified_host_list, hosts, OPERATOR, "the members, this host first")              \
	F(json, records, OPERATOR, "the newest entry of the log about each host, by its id") \
	F(boolean, sealed, OPERATOR, "true: this host has the seal that the trust bundle names")
RECORD_DECLARE(cluster_certificates, CLUSTER_CERTIFICATES_FIELDS);

OPERATION_DECLARE(cluster_certificates, empty, cluster_certificates);

/* ---- For a host that was restored from a backup ---------------------------------------------- */

#define RECOVERY_COMPARE_ARGUMENTS_FIELDS(F) \
	F(u32, origin, OPERATOR, "the id of the restored host", .required = true)
RECORD_DECLARE(recovery_compare_arguments, RECOVERY_COMPARE_ARGUMENTS_FIELDS);

/* The two versions and the checksum are unsigned 64-bit numbers, which JSON carries as signed
 * ones. */
#define REGISTRY_COMPARISON_FIELDS(F)                                                         \
	F(i64, version, OPERATOR, "the version of the restored host's registry entries here") \
	F(i64, checksum, OPERATOR, "their checksum")                                          \
	F(i64, own_version, OPERATOR, "the version of this host's own entries")               \
	F(boolean, restored, OPERATOR, "true: this host was restored, too", .required = true) \
	F(boolean, doubts_tokens, OPERATOR,                                                   \
	  "true: its log may have revoked tokens, from a backup", .omit_empty = true)         \
	F(boolean, withholds, OPERATOR, "true: it does not publish its own entries yet")
RECORD_DECLARE(registry_comparison, REGISTRY_COMPARISON_FIELDS);

OPERATION_DECLARE(recovery_compare, recovery_compare_arguments, registry_comparison);

#endif
