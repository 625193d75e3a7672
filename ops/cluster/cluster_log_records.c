// SPDX-License-Identifier: GPL-2.0
/* Defines the JSON conversion for the arguments and results of dfwsyncd's internal operations.
 * These serve the cluster log (the signed log of changes that every host replicates), the
 * certificate authority, and restoring a backup. */
#include "ops/cluster/cluster_log_records.h"

RECORD_DEFINE(log_append_arguments, LOG_APPEND_ARGUMENTS_FIELDS);
RECORD_DEFINE(log_seal_arguments, LOG_SEAL_ARGUMENTS_FIELDS);
RECORD_DEFINE(log_seal, LOG_SEAL_FIELDS);
RECORD_DEFINE(log_list_arguments, LOG_LIST_ARGUMENTS_FIELDS);
RECORD_DEFINE(listed_decision, LISTED_DECISION_FIELDS);
RECORD_DEFINE(log_fetch_arguments, LOG_FETCH_ARGUMENTS_FIELDS);
RECORD_DEFINE(log_page, LOG_PAGE_FIELDS);
RECORD_DEFINE(policy_inherit_arguments, POLICY_INHERIT_ARGUMENTS_FIELDS);
RECORD_DEFINE(certified_host, CERTIFIED_HOST_FIELDS);
RECORD_DEFINE(cluster_certificates, CLUSTER_CERTIFICATES_FIELDS);
RECORD_DEFINE(recovery_compare_arguments, RECOVERY_COMPARE_ARGUMENTS_FIELDS);
RECORD_DEFINE(registry_comparison, REGISTRY_COMPARISON_FIELDS);
