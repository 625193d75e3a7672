/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SELFTESTS_IDLE_ENV_H
#define DFW_SELFTESTS_IDLE_ENV_H

#include <errno.h>
#include <stddef.h>
#include <string.h>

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

IDLE int64_t idle_real_time_ms(void *data)
{
	(void)data;
	return 0;
}

IDLE char *idle_log_sign(void *data, const char *text)
{
	(void)data;
	(void)text;
	return strdup("unsigned");
}

IDLE bool idle_log_verify(void *data, const struct log_entry *entry)
{
	(void)data;
	(void)entry;
	return true;
}

IDLE int idle_log_save(void *data, const struct string_list *lines)
{
	(void)data;
	(void)lines;
	return 0;
}

/* The only callback that fails: a success would oblige the caller to deliver a page. */
IDLE int idle_log_fetch(void *data, uint32_t host, const struct page_request *request)
{
	(void)data;
	(void)host;
	(void)request;
	return -EHOSTUNREACH;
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

IDLE const uint8_t *idle_object_get(void *data, const struct digest *name, uint32_t *nr)
{
	(void)data;
	(void)name;
	*nr = 0;
	return NULL;
}

IDLE void idle_flow_share(void *data, struct uuid vport, const struct flow_record *record,
			  enum share_how how)
{
	(void)data;
	(void)vport;
	(void)record;
	(void)how;
}

IDLE void idle_send(void *data, uint32_t to, const void *bytes, size_t nr)
{
	(void)data;
	(void)to;
	(void)bytes;
	(void)nr;
}

IDLE void idle_send_seed(void *data, const char *address, const void *bytes, size_t nr)
{
	(void)data;
	(void)address;
	(void)bytes;
	(void)nr;
}

IDLE int idle_bulk(void *data, uint32_t to, const void *bytes, size_t nr)
{
	(void)data;
	(void)to;
	(void)bytes;
	(void)nr;
	return 0;
}

IDLE int idle_flows_held(void *data, struct uuid vport)
{
	(void)data;
	(void)vport;
	return 0;
}

/* Sets the missing callbacks that sync_new() requires, except `random`. Returns `env`. */
IDLE const struct sync_env *with_idle_callbacks(struct sync_env *env)
{
	env->send = env->send ?: idle_send;
	env->send_seed = env->send_seed ?: idle_send_seed;
	env->bulk = env->bulk ?: idle_bulk;
	env->ledger_write = env->ledger_write ?: idle_ledger_write;
	env->ledger_drop = env->ledger_drop ?: idle_on_vport;
	env->vport_prepare = env->vport_prepare ?: idle_vport_prepare;
	env->vport_pause = env->vport_pause ?: idle_vport_pause;
	env->vport_activate = env->vport_activate ?: idle_vport_activate;
	env->vport_release = env->vport_release ?: idle_on_vport;
	env->vport_flows = env->vport_flows ?: idle_none;
	env->vport_missed_packets = env->vport_missed_packets ?: idle_no;
	env->vport_stranded = env->vport_stranded ?: idle_no;
	env->vport_epoch = env->vport_epoch ?: idle_none;
	env->vport_active = env->vport_active ?: idle_no;
	env->vport_seen = env->vport_seen ?: idle_no;
	env->vport_expected = env->vport_expected ?: idle_no;
	env->vport_unwatched = env->vport_unwatched ?: idle_no;
	env->vport_gone = env->vport_gone ?: idle_no;
	env->flow_apply = env->flow_apply ?: idle_flow_apply;
	env->flow_share = env->flow_share ?: idle_flow_share;
	env->flows_held = env->flows_held ?: idle_flows_held;
	env->move_event = env->move_event ?: idle_move_event;
	env->object_get = env->object_get ?: idle_object_get;
	env->object_put = env->object_put ?: idle_object_put;
	env->policy_prepare = env->policy_prepare ?: idle_policy_prepare;
	env->policy_flip = env->policy_flip ?: idle_policy_flip;
	env->real_time_ms = env->real_time_ms ?: idle_real_time_ms;
	env->log_sign = env->log_sign ?: idle_log_sign;
	env->log_verify = env->log_verify ?: idle_log_verify;
	env->log_save = env->log_save ?: idle_log_save;
	env->log_fetch = env->log_fetch ?: idle_log_fetch;
	return env;
}

#endif
