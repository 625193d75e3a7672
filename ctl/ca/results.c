// SPDX-License-Identifier: GPL-2.0
/* Defines the JSON that the commands for keys and backups print with -j. */
#include "ctl/ca/results.h"

RECORD_DEFINE(api_started, API_STARTED_FIELDS);
RECORD_DEFINE(issued_certificate, ISSUED_CERTIFICATE_FIELDS);
RECORD_DEFINE(backup_result, BACKUP_RESULT_FIELDS);
RECORD_DEFINE(restore_result, RESTORE_RESULT_FIELDS);
RECORD_DEFINE(new_member, NEW_MEMBER_FIELDS);
RECORD_DEFINE(new_cluster, NEW_CLUSTER_FIELDS);
RECORD_DEFINE(trust_change, TRUST_CHANGE_FIELDS);
RECORD_DEFINE(new_address, NEW_ADDRESS_FIELDS);
RECORD_DEFINE(site_setting, SITE_SETTING_FIELDS);
RECORD_DEFINE(renewal_result, RENEWAL_RESULT_FIELDS);
RECORD_DEFINE(pending_invitation, PENDING_INVITATION_FIELDS);
RECORD_DEFINE(pending_result, PENDING_RESULT_FIELDS);
RECORD_DEFINE(store_setting, STORE_SETTING_FIELDS);
