/* SPDX-License-Identifier: GPL-2.0 */
#ifndef API_STORE_SCHEMA_H
#define API_STORE_SCHEMA_H

/* The SQL statements that create the tables of state.db. */
extern const char state_db_schema[];

#endif
