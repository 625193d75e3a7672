// SPDX-License-Identifier: GPL-2.0
/* Defines the records of the operations on the cluster and its members. */
#include "ops/cluster/cluster_records.h"

RECORD_DEFINE(query_outcome, QUERY_OUTCOME_FIELDS);
RECORD_DEFINE(ask_arguments, ASK_ARGUMENTS_FIELDS);
RECORD_DEFINE(locate_arguments, LOCATE_ARGUMENTS_FIELDS);
RECORD_DEFINE(vport_location, VPORT_LOCATION_FIELDS);
RECORD_DEFINE(member_health, MEMBER_HEALTH_FIELDS);
RECORD_DEFINE(member_report, MEMBER_REPORT_FIELDS);
RECORD_DEFINE(member_certificate, MEMBER_CERTIFICATE_FIELDS);
ENUM_DEFINE(member_liveness, [MEMBER_IS_UNKNOWN] = "unknown", [MEMBER_IS_ALIVE] = "alive",
	    [MEMBER_IS_SUSPECT] = "suspect", [MEMBER_IS_DEAD] = "dead", [MEMBER_IS_LEFT] = "left",
	    [MEMBER_IS_LEAVING] = "leaving");
RECORD_DEFINE(host_maintenance, HOST_MAINTENANCE_FIELDS);
RECORD_DEFINE(maintenance_arguments, MAINTENANCE_ARGUMENTS_FIELDS);
RECORD_DEFINE(maintenance_result, MAINTENANCE_RESULT_FIELDS);
RECORD_DEFINE(member_status, MEMBER_STATUS_FIELDS);
RECORD_DEFINE(staged_policy_info, STAGED_POLICY_INFO_FIELDS);
RECORD_DEFINE(saved_policies, SAVED_POLICIES_FIELDS);
RECORD_DEFINE(etcd_connection, ETCD_CONNECTION_FIELDS);
RECORD_DEFINE(duplicate_vm, DUPLICATE_VM_FIELDS);
ENUM_DEFINE(cluster_store, [CLUSTER_STORE_LOCAL] = "local", [CLUSTER_STORE_ETCD] = "etcd");
RECORD_DEFINE(cluster_status, CLUSTER_STATUS_FIELDS);
RECORD_DEFINE(dfwsyncd_counters, DFWSYNCD_COUNTERS_FIELDS);
RECORD_DEFINE(cluster_takeover_arguments, CLUSTER_TAKEOVER_ARGUMENTS_FIELDS);
RECORD_DEFINE(cluster_takeover, CLUSTER_TAKEOVER_FIELDS);
RECORD_DEFINE(cluster_leave_arguments, CLUSTER_LEAVE_ARGUMENTS_FIELDS);
