/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_MIGRATION_RECORDS_H
#define DFW_MIGRATION_RECORDS_H

/* The records of live migration and of the replication of flows. */

#include "ops/rpc/operation.h"

/* The part that a host plays in owning, replicating or migrating a vport. enum vport_role in
 * sync/env.h explains each value. */
enum migration_role {
	MIGRATION_ROLE_NONE,
	MIGRATION_ROLE_ACTIVE,
	MIGRATION_ROLE_HANDOVER,
	MIGRATION_ROLE_RELEASED,
	MIGRATION_ROLE_REPLICA,
	MIGRATION_ROLE_PREPARED,
	MIGRATION_ROLE_COMPLETE,
	MIGRATION_ROLE_PULLING,
	MIGRATION_ROLE_OFFERING,
};
ENUM_DECLARE(migration_role);

/* The progress of a migration. MOVE_PHASES in sync/sync.h explains each. */
enum migration_phase {
	MIGRATION_PHASE_NONE,
	MIGRATION_PHASE_PREPARING,
	MIGRATION_PHASE_PRECOPY,
	MIGRATION_PHASE_PAUSING,
	MIGRATION_PHASE_OFFERED,
	MIGRATION_PHASE_HANDED_OVER,
	MIGRATION_PHASE_ROLLING_BACK,
	MIGRATION_PHASE_ARRIVING,
	MIGRATION_PHASE_READY,
	MIGRATION_PHASE_PULLING,
};
ENUM_DECLARE(migration_phase);

#define MIGRATE_ARGUMENTS_FIELDS(F) F(string, vport, VIEWER, "name of the vport", .required = true)
RECORD_DECLARE(migrate_arguments, MIGRATE_ARGUMENTS_FIELDS);

#define MIGRATE_WAIT_ARGUMENTS_FIELDS(F)                                  \
	F(string, vport, OPERATOR, "name of the vport", .required = true) \
	F(i64, wait_ms, OPERATOR, "wait up to this long until the VM could be paused")
RECORD_DECLARE(migrate_wait_arguments, MIGRATE_WAIT_ARGUMENTS_FIELDS);

#define MIGRATE_ACTIVATE_ARGUMENTS_FIELDS(F)                                           \
	F(string, vport, OPERATOR, "name of the vport", .required = true)              \
	F(optional_i64, wait_ms, OPERATOR, "0: do not wait until the vport is active") \
	F(boolean, strict, OPERATOR, "refuse the migration if a flow would be lost")
RECORD_DECLARE(migrate_activate_arguments, MIGRATE_ACTIVATE_ARGUMENTS_FIELDS);

#define MIGRATE_PREPARE_ARGUMENTS_FIELDS(F)                                          \
	F(string, vport, OPERATOR, "name of the vport", .required = true)            \
	F(optional_i64, wait_ms, OPERATOR,                                           \
	  "wait up to this long (60000) until the VM could be paused")               \
	F(boolean, strict, OPERATOR, "refuse the migration if a flow would be lost") \
	F(string, to, OPERATOR, "the destination host", .required = true)
RECORD_DECLARE(migrate_prepare_arguments, MIGRATE_PREPARE_ARGUMENTS_FIELDS);

#define MIGRATION_STATE_FIELDS(F)                                                                  \
	F(string, vport, VIEWER, "name of the vport")                                              \
	F(migration_role, role, VIEWER,                                                            \
	  "role of the host for the vport: active, handover, released, replica, prepared, "        \
	  "staged, pulling, none")                                                                 \
	F(migration_phase, phase, VIEWER,                                                          \
	  "the phase of the migration: none; on the source preparing, precopy, pausing, offered, " \
	  "handed-over, rolling-back; on the destination arriving, staged, pulling")               \
	F(u64, flows, VIEWER, "number of the vport's flows on that host")
RECORD_DECLARE(migration_state, MIGRATION_STATE_FIELDS);

#define MIGRATION_PROGRESS_FIELDS(F)                                                      \
	F(string, peer, VIEWER, "the other host of the migration; \"\": none")            \
	F(boolean, safe, VIEWER, "true: the VM could be paused now")                      \
	F(u64, behind, VIEWER, "number of changes that the other host does not have yet") \
	F(i64, behind_ms, VIEWER, "age of the oldest of them")
RECORD_DECLARE(migration_progress, MIGRATION_PROGRESS_FIELDS);

#define MIGRATION_STEP_FIELDS(F)                                                       \
	F(migration_state, state, VIEWER, "", .embedded = true)                        \
	F(migration_progress, progress, VIEWER, "", .embedded = true)                  \
	F(i64, took_us, VIEWER, "time that dfwsyncd needed")                           \
	F(optional_string, open, VIEWER,                                               \
	  "after activate: why the vport is open, see OPEN VPORTS; absent: it is not", \
	  .omit_empty = true)
RECORD_DECLARE(migration_step, MIGRATION_STEP_FIELDS);

#define REPLICA_LAG_FIELDS(F)                                                     \
	F(string, host, VIEWER, "its name")                                       \
	F(u64, changes, VIEWER, "changes that it does not have yet (BEHIND)")     \
	F(i64, ms, VIEWER, "age of the oldest of them")                           \
	F(boolean, safe, VIEWER, "true: the VM could be paused to migrate there") \
	F(boolean, has_space, VIEWER, "false: it has no space for more flows")    \
	F(boolean, shares, VIEWER, "true: a member of the vport's share group is there")
RECORD_DECLARE(replica_lag, REPLICA_LAG_FIELDS);

#define VPORT_REPLICATION_FIELDS(F)                                                              \
	F(migration_state, state, VIEWER, "", .embedded = true)                                  \
	F(string, share, VIEWER, "its share group; \"\": none")                                  \
	F(string, host, VIEWER, "the host that has answered")                                    \
	F(u64, epoch, VIEWER, "counts the vport's owners; each migration increments it")         \
	F(boolean, strict, VIEWER, "true: the migration fails if a flow would be lost")          \
	F(boolean, held, VIEWER, "true: it denies everything")                                   \
	F(replica_lag_list, peers, VIEWER, "the hosts that get its flows")                       \
	F(migration_progress, progress, VIEWER, "", .embedded = true, .omit_empty = true)        \
	F(optional_string, result, VIEWER, "how its last migration ended, or why it is waiting", \
	  .omit_empty = true)
RECORD_DECLARE(vport_replication, VPORT_REPLICATION_FIELDS);

#define HOST_REPLICATION_FIELDS(F)                                           \
	F(vport_replication_list, vports, VIEWER, "the vports of this host") \
	F(u64_map, counters, VIEWER, "counters of drops, refusals and restarts, by name")
RECORD_DECLARE(host_replication, HOST_REPLICATION_FIELDS);

OPERATION_DECLARE(migrate_prepare, migrate_prepare_arguments, migration_step);
OPERATION_DECLARE(migrate_begin, migrate_prepare_arguments, migration_step);
OPERATION_DECLARE(migrate_wait, migrate_wait_arguments, migration_step);
OPERATION_DECLARE(migrate_start, migrate_arguments, migration_step);
OPERATION_DECLARE(migrate_activate, migrate_activate_arguments, migration_step);
OPERATION_DECLARE(migrate_rollback, migrate_arguments, migration_step);
OPERATION_DECLARE(migrate_status, migrate_arguments, vport_replication);
OPERATION_DECLARE(sync_status, empty, host_replication);

#endif
