// SPDX-License-Identifier: GPL-2.0
/* Defines the records of live migration and of the replication of flows. */
#include "ops/cluster/migration_records.h"

ENUM_DEFINE(migration_role, [MIGRATION_ROLE_NONE] = "none", [MIGRATION_ROLE_ACTIVE] = "active",
	    [MIGRATION_ROLE_HANDOVER] = "handover", [MIGRATION_ROLE_RELEASED] = "released",
	    [MIGRATION_ROLE_REPLICA] = "replica", [MIGRATION_ROLE_PREPARED] = "prepared",
	    [MIGRATION_ROLE_COMPLETE] = "staged", [MIGRATION_ROLE_PULLING] = "pulling",
	    [MIGRATION_ROLE_OFFERING] = "offering");
ENUM_DEFINE(
	migration_phase, [MIGRATION_PHASE_NONE] = "none", [MIGRATION_PHASE_PREPARING] = "preparing",
	[MIGRATION_PHASE_PRECOPY] = "precopy", [MIGRATION_PHASE_PAUSING] = "pausing",
	[MIGRATION_PHASE_OFFERED] = "offered", [MIGRATION_PHASE_HANDED_OVER] = "handed-over",
	[MIGRATION_PHASE_ROLLING_BACK] = "rolling-back", [MIGRATION_PHASE_ARRIVING] = "arriving",
	[MIGRATION_PHASE_READY] = "staged", [MIGRATION_PHASE_PULLING] = "pulling");
RECORD_DEFINE(migrate_arguments, MIGRATE_ARGUMENTS_FIELDS);
RECORD_DEFINE(migrate_wait_arguments, MIGRATE_WAIT_ARGUMENTS_FIELDS);
RECORD_DEFINE(migrate_activate_arguments, MIGRATE_ACTIVATE_ARGUMENTS_FIELDS);
RECORD_DEFINE(migrate_prepare_arguments, MIGRATE_PREPARE_ARGUMENTS_FIELDS);
RECORD_DEFINE(migration_state, MIGRATION_STATE_FIELDS);
RECORD_DEFINE(migration_progress, MIGRATION_PROGRESS_FIELDS);
RECORD_DEFINE(migration_step, MIGRATION_STEP_FIELDS);
RECORD_DEFINE(replica_lag, REPLICA_LAG_FIELDS);
RECORD_DEFINE(vport_replication, VPORT_REPLICATION_FIELDS);
RECORD_DEFINE(host_replication, HOST_REPLICATION_FIELDS);
