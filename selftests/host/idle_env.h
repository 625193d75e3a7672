/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SELFTESTS_IDLE_ENV_H
#define DFW_SELFTESTS_IDLE_ENV_H

#include <stdbool.h>
#include <stddef.h>

#include "sync/sync.h"

/* Callbacks for a core without a datapath, a disk or policies: they do nothing and report success.
 * See sync/env.h. */

#define IDLE __attribute__((unused)) static

IDLE int idle_ledger_write(void *data, const struct ledger *ledger)
{
	(void)data;
	(void)ledger;
	return 0;
}

IDLE void idle_on_vport(void *data, struct uuid vport)
{
	(void)data;
	(void)vport;
}

IDLE int idle_vport_prepare(void *data, struct uuid vport, struct slice description, uint64_t flows)
{
	(void)data;
	(void)vport;
	(void)description;
	(void)flows;
	return 0;
}

IDLE int idle_vport_pause(void *data, struct uuid vport)
{
	(void)data;
	(void)vport;
	return 0;
}

IDLE int idle_vport_activate(void *data, struct uuid vport, uint64_t epoch, bool resync)
{
	(void)data;
	(void)vport;
	(void)epoch;
	(void)resync;
	return 0;
}

/* For callbacks that return a vport's number of flows, or its epoch. */
IDLE uint64_t idle_none(void *data, struct uuid vport)
{
	(void)data;
	(void)vport;
	return 0;
}

/* For callbacks that answer yes or no about a vport. */
IDLE bool idle_no(void *data, struct uuid vport)
{
	(void)data;
	(void)vport;
	return false;
}

IDLE void idle_move_event(void *data, struct uuid vport, enum move_result result)
{
	(void)data;
	(void)vport;
	(void)result;
}

IDLE void idle_flow_apply(void *data, struct uuid vport, const struct flow_record *record)
{
	(void)data;
	(void)vport;
	(void)record;
}

IDLE int idle_policy_keep(void *data, const struct manifest *manifest, uint32_t writer)
{
	(void)data;
	(void)manifest;
	(void)writer;
	return 0;
}

IDLE int idle_policy_prepare(void *data, const struct generation *generation)
{
	(void)data;
	(void)generation;
	return 0;
}

IDLE int idle_policy_flip(void *data, uint32_t generation)
{
	(void)data;
	(void)generation;
	return 0;
}

IDLE int idle_object_put(void *data, const struct digest *name, const uint8_t *bytes, uint32_t nr)
{
	(void)data;
	(void)name;
	(void)bytes;
	(void)nr;
	return 0;
}

#endif
