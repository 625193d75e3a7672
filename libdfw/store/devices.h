/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_STORE_DEVICES_H
#define DFW_STORE_DEVICES_H

/* The host's uplinks and guards in state.db.
 *
 * Functions return 0 or an error of <db.h>. Those that read take a NULL database as an empty
 * one. */

#include "libdfw/model/host_records.h"
#include "libdfw/store/state_db.h"

#define STORED_UPLINK_FIELDS(F)                                              \
	F(string, name, OPERATOR, "name of the device", .required = true)    \
	F(u32, number, OPERATOR, "its index in the kernel's maps")           \
	F(uplink_mode, mode, OPERATOR, "where it is filtered")               \
	F(boolean, configured, OPERATOR, "dfwd's configuration has made it") \
	F(boolean, strips_tags, OPERATOR, "it stripped VLAN tags before dfwd attached to it")
RECORD_DECLARE(stored_uplink, STORED_UPLINK_FIELDS);

/* Reads the uplinks into the arena. */
int store_get_uplinks(struct db *db, struct arena *arena, struct stored_uplink_list *uplinks);
/* Replaces all uplinks. */
int store_set_uplinks(struct db *db, const struct stored_uplink_list *uplinks);

/* The guards that commands have set, each with its trusted devices: {"br0": ["eth0"]}. The caller
 * releases *guards. */
int store_get_guards(struct db *db, json_t **guards);
/* Replaces all guards. */
int store_set_guards(struct db *db, json_t *guards);

#endif
