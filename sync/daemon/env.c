// SPDX-License-Identifier: GPL-2.0
/* The callbacks of the cluster's state machine. Each forwards to the file that does the work. */
#include <time.h>

#include <sodium.h>

#include "common/base/log.h"
#include "sync/daemon/daemon.h"

static uint64_t env_random(void *data)
{
	uint64_t number;

	(void)data;
	randombytes_buf(&number, sizeof(number));
	return number;
}

static int64_t env_real_time_ms(void *data)
{
	struct timespec now;

	(void)data;
	clock_gettime(CLOCK_REALTIME, &now);
	return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* ---- Network --------------------------------------------------------------------------------- */

static void env_send(void *data, uint32_t to, const void *bytes, size_t nr)
{
	struct syncd *d = data;

	xport_send(d->cluster.xport, to, bytes, nr);
}

static void env_send_seed(void *data, const char *address, const void *bytes, size_t nr)
{
	struct syncd *d = data;

	xport_send_seed(d->cluster.xport, address, bytes, nr);
}

static int env_bulk(void *data, uint32_t to, const void *bytes, size_t nr)
{
	struct syncd *d = data;

	return xport_bulk(d->cluster.xport, to, bytes, nr);
}

static void env_member_changed(void *data, const struct member_record *member)
{
	struct syncd *d = data;

	if (member->state == MEMBER_LEFT)
		channels_forget(d->cluster.channels, member->host);
	else if (member->address[0])
		xport_peer(d->cluster.xport, member->host, member->address);
	if (member->state != MEMBER_SUSPECT)
		queries_end_silence(d, member->host);
	d->datapath.endpoints_changed = true;
	peers_changed(d);
	remote_hosts_changed(d);
	vport_records_hosts_changed(d);
}

static void env_host_changed(void *data)
{
	struct syncd *d = data;

	d->datapath.endpoints_changed = true;
	remote_hosts_changed(data);
}

static void env_vport_changed(void *data, struct uuid vport)
{
	remote_vport_changed(data, vport);
	vport_records_changed(data, vport);
}

/* ---- Disk ------------------------------------------------------------------------------------ */

static int env_ledger_write(void *data, const struct ledger *record)
{
	struct syncd *d = data;
	int r = ledger_write(d->disk.db, record);

	if (r < 0)
		return fail_errno(r, "cannot write the ledger");
	return 0;
}

static void env_ledger_drop(void *data, struct uuid vport)
{
	struct syncd *d = data;
	int r = ledger_drop(d->disk.db, vport);

	if (r < 0)
		log_errno(r, "cannot write the ledger");
}

static const uint8_t *env_object_get(void *data, const struct digest *name, uint32_t *nr)
{
	struct syncd *d = data;

	return disk_object_get(&d->disk, name, nr);
}

static int env_object_put(void *data, const struct digest *name, const uint8_t *bytes, uint32_t nr)
{
	struct syncd *d = data;

	return disk_object_put(&d->disk, name, bytes, nr);
}

/* ---- Policy ---------------------------------------------------------------------------------- */

static int env_policy_prepare(void *data, const struct generation *generation)
{
	return generations_prepare(data, generation);
}

static int env_policy_flip(void *data, uint32_t generation)
{
	return generations_flip(data, generation);
}

static void env_move_event(void *data, struct uuid vport, enum move_result result)
{
	moves_on_event(data, vport, result);
}

static bool env_host_revoked(void *data, uint32_t host)
{
	return cluster_bans(data, host);
}

static bool env_host_purged(void *data, uint32_t host)
{
	const struct syncd *d = data;

	return host != d->cluster.host &&
	       trust_bundle_purges(&d->cluster.identity->trust_bundle, host);
}

static bool env_host_admitted(void *data, uint32_t host)
{
	return signatures_proven(data, host) && !signatures_revoked(data, host);
}

const struct sync_env cluster_env = {
	.random = env_random,
	.real_time_ms = env_real_time_ms,
	.send = env_send,
	.send_seed = env_send_seed,
	.bulk = env_bulk,
	.member_changed = env_member_changed,
	.host_changed = env_host_changed,
	.vport_changed = env_vport_changed,
	.vport_ticked = datapath_ticked,
	.entry_sign = signatures_sign,
	.entry_verify = signatures_verify,
	.host_proven = signatures_proven,
	.host_revoked = env_host_revoked,
	.host_purged = env_host_purged,
	.host_admitted = env_host_admitted,
	.host_operator = signatures_operator,
	.ledger_write = env_ledger_write,
	.ledger_drop = env_ledger_drop,
	.object_get = env_object_get,
	.object_put = env_object_put,
	.log_sign = cluster_log_sign,
	.log_verify = cluster_log_verify,
	.log_save = cluster_log_save,
	.log_fetch = cluster_log_fetch,
	.log_event = cluster_log_on_event,
	.policy_prepare = env_policy_prepare,
	.policy_flip = env_policy_flip,
	.vport_prepare = datapath_prepare,
	.vport_final = datapath_final,
	.vport_pause = datapath_pause,
	.vport_activate = datapath_activate,
	.vport_release = datapath_release,
	.vport_flows = datapath_flows,
	.vport_missed_packets = datapath_missed_packets,
	.vport_stranded = datapath_stranded,
	.vport_epoch = datapath_epoch,
	.vport_active = datapath_active,
	.vport_gone = datapath_gone,
	.datapath_silent = datapath_silent,
	.vport_seen = datapath_seen,
	.vport_expected = datapath_expected,
	.vport_unwatched = datapath_unwatched,
	.vport_refusal = datapath_refusal,
	.flow_apply = datapath_flow_apply,
	.flow_share = datapath_flow_share,
	.flows_held = datapath_flows_held,
	.move_event = env_move_event,
};
