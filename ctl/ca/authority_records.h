/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_AUTHORITY_RECORDS_H
#define DFWCTL_AUTHORITY_RECORDS_H

/* What the cluster's CA records about hosts. See "Identity" in docs/dev/sync-design.md. */

#include "common/encoding/record.h"

#define CA_HOST_FIELDS(F)                                                                     \
	F(u32, id, OPERATOR, "its number in certificates")                                    \
	F(string, name, OPERATOR, "its name")                                                 \
	F(u64, serial, OPERATOR, "the serial number of its newest certificate")               \
	F(u32, roles, OPERATOR, "the roles in that certificate")                              \
	F(string, certificate, OPERATOR, "that certificate, in base64")                       \
	F(i64, join_by, OPERATOR, "the deadline of an unused invitation", .omit_empty = true) \
	F(boolean, renewed, OPERATOR, "dfwsyncd hands the certificate to the host")           \
	F(u32, missed, OPERATOR, "the runs of `cluster renew` since the host was alive")
RECORD_DECLARE(ca_host, CA_HOST_FIELDS);

/* The file hosts.json. It lists every host ever certified, so that no host id is issued twice. */
#define CA_INDEX_FIELDS(F)                                                                       \
	F(string, cluster, OPERATOR, "the cluster's id, in hex")                                 \
	F(u64, next, OPERATOR, "the next host id")                                               \
	F(u64, serial, OPERATOR, "the next serial number")                                       \
	F(ca_host_list, hosts, OPERATOR, "the hosts", .required = true)                          \
	F(i64, key_ctime_us, OPERATOR, "when ca.key came to this disk; a copy has another time") \
	F(u32, holder, OPERATOR, "the id of the host that has the CA")                           \
	F(boolean, copied, OPERATOR, "another copy may exist, so the next new host skips ids")   \
	F(boolean, restored, OPERATOR, "the holder was restored, and has met no other host since")
RECORD_DECLARE(ca_index, CA_INDEX_FIELDS);

enum admission { ADMISSION_ADMITTED, ADMISSION_REVOKED, ADMISSION_FORGOTTEN };
ENUM_DECLARE(admission);

#define HOST_DECISION_FIELDS(F)                                                        \
	F(string, name, OPERATOR, "the host's name")                                   \
	F(admission, state, OPERATOR, "whether it is a member")                        \
	F(boolean, is_operator, OPERATOR, "it is an operator host", .key = "operator") \
	F(u64, revoked_below, OPERATOR, "its lowest valid serial number", .omit_empty = true)
RECORD_DECLARE(host_decision, HOST_DECISION_FIELDS);

/* The cluster log's record about a host. A mere renewal of its certificate does not change it. */
#define LOGGED_HOST_FIELDS(F)                                                       \
	F(host_decision, decision, OPERATOR, "", .embedded = true)                  \
	F(string, certificate, OPERATOR, "its certificate at that time, in base64") \
	F(i64, join_by, OPERATOR, "the deadline of its invitation", .omit_empty = true)
RECORD_DECLARE(logged_host, LOGGED_HOST_FIELDS);

#endif
