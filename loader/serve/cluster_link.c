// SPDX-License-Identifier: GPL-2.0
/* dfwd's end of the socket to dfwsyncd: connects, reports changes, and takes requests. */
#include <errno.h>

#include "ops/vports/quarantine.h"
#include "loader/serve/cluster_link.h"
#include "loader/serve/commands.h"
#include "loader/serve/dfwd.h"
#include "common/base/hash.h"
#include "common/base/json.h"
#include "loader/change/devices.h"
#include "loader/change/moves.h"
#include "loader/change/remote_vports.h"
#include "loader/learn/seek.h"
#include "loader/realise/save.h"
#include "loader/state/vports.h"
#include "common/base/log.h"
#include "libdfw/model/vports/open_reason.h"
#include "libdfw/pins/view_pins.h"
#include "ops/vports/inventory_sync.h"

#define RETRY_NS 1000000000ULL
/* The first attempts to connect come sooner, since dfwsyncd is probably just starting. */
#define SOON_NS	      40000000ULL
#define SOON_ATTEMPTS 40
#define SAVE_NS	      5000000000ULL
#define SERVE_AT_ONCE 64 /* messages per iteration of the event loop */

static void check_watched(int r)
{
	if (r < 0)
		log_errno(r, "cannot watch the link to dfwsyncd");
}

static void disconnect_dfwsyncd(struct dfwd *d, const char *why)
{
	if (d->cluster.link.fd < 0)
		return;
	log_notice("dfwsyncd: %s; enforcement continues with the last known state of other hosts",
		   why);
	loop_remove(&d->loop, d->cluster.link.fd);
	sync_link_close(&d->cluster.link);
	policy_queue_cancel(&d->policy_queue, &dfwd_link_service);
	moves_link_lost(&d->editor);
	d->cluster.retry_ns = MAX(d->cluster.retry_ns, monotonic_ns() + SOON_NS);
	d->cluster.attempts = 0;
	d->cluster.lists_differ = false;
}

/* ---- Reporting ------------------------------------------------------------------------------- */

static void check_sent(struct dfwd *d, int r)
{
	if (r == 0 || r == -ENOTCONN)
		return;
	/* A dfwsyncd that has just been stopped is no error. */
	if (r != -ECONNRESET && r != -EPIPE)
		log_errno(r, "cannot tell dfwsyncd");
	disconnect_dfwsyncd(d, "the link is closed");
}

static void send_notice(struct dfwd *d, const struct operation *operation, const void *arguments,
			const int *fds, size_t nr_fds)
{
	_cleanup_json_ json_t *encoded = operation_encode_arguments(operation, arguments);
	const struct rpc_request request = {.command = operation->name, .arguments = encoded};

	check_sent(d, sync_link_send(&d->cluster.link, rpc_request_encode(&request), fds, nr_fds));
}

/* Describes a vport for dfwsyncd, with a new stamp. Returns NULL without memory. */
static json_t *vport_notice_json(struct dfwd *d, struct vport *vport)
{
	_cleanup_json_ json_t *json = spec_to_json(vport->spec);
	json_t *state = json_pack("{s:I, s:I, s:b, s:s*, s:b, s:b, s:b, s:b, s:b, s:b}", "slot",
				  (json_int_t)vport->slot, "maps", (json_int_t)vport->maps,
				  "attached", vport_has_device(vport), "open",
				  vport->open ? open_reason_name(vport->open) : NULL, "seen",
				  vport->seen, "late", vport->late, "asks", vport->answer_ns != 0,
				  "held", (vport->config.flags & DFW_VPORT_HELD) != 0, "by_pattern",
				  vport->spec->pattern[0] != 0, "ready",
				  (vport->config.flags & DFW_VPORT_READY) != 0);

	vport->stamp = (uint32_t)hash_mix(++d->cluster.reports) | 1;
	json_object_set_new(state, "stamp", json_integer(vport->stamp));
	if (dfw_vport_monitors(&vport->config, monotonic_ns()))
		json_object_set_new(state, "monitoring", json_true());
	if (spec_is_host(vport->spec) && d->instance.config.management)
		json_object_set_new(state, "managed", json_true());
	if (vport->config.steering_tag)
		json_object_set_new(state, "steering_tag",
				    json_integer(vport->config.steering_tag));
	if (vport->returned)
		json_object_set_new(state, "returned", json_true());
	if (json_object_update_new(json, state) < 0)
		return NULL;
	return json_incref(json);
}

static void tell_vports(struct dfwd *d)
{
	const struct vports *vports = &d->vports;
	const bool all = vports->news.all;
	_cleanup_json_ json_t *list = json_array();
	_cleanup_arena_ struct arena arena = {};
	struct vport_news news = {.vports = list, .whole = all};
	int r = 0;

	for (size_t i = 0; all && i < vports->nr; i++)
		r |= json_array_append_new(list, vport_notice_json(d, vports->list[i]));
	slot_set_foreach (&vports->news.unsent, slot)
		if (!all)
			r |= json_array_append_new(list, vport_notice_json(d, vports->slots[slot]));
	if (r < 0)
		out_of_memory();
	if (!all)
		record_decode(string_list, vports->news.gone, &arena, &news.gone);
	d->cluster.is_hashed = false;
	send_notice(d, &operation_link_vports, &news, NULL, 0);
}

static void tell_hello(struct dfwd *d)
{
	const struct dfwd_hello hello = {
		.version = DFW_VERSION,
		.generation = d->realised.revision.generation,
		.last = d->policies.store.last,
		.object = d->realised.policy_object,
		.restored = d->vports.restored != NULL,
	};
	/* Replication needs the ring of flow changes with its counters of losses, the program that
	 * reads and writes flows with its buffer, and the forcibly ended flows, in this order. */
	const int fds[] = {d->object.changes, d->object.change_losses, d->object.programs.exchange,
			   d->object.exchange, d->object.tombstones};

	send_notice(d, &operation_link_hello, &hello, fds, ARRAY_SIZE(fds));
}

/* ---- Connecting ------------------------------------------------------------------------------ */

static loop_ready cluster_link_serve;

static void try_connect(struct dfwd *d)
{
	int r = sync_link_connect(d->instance.run_dir, &d->cluster.link.fd);

	d->cluster.retry_ns = monotonic_ns() + RETRY_NS;
	d->cluster.attempts++;
	if (r < 0 && d->cluster.attempts < SOON_ATTEMPTS)
		d->cluster.retry_ns = monotonic_ns() + SOON_NS;
	if (r < 0 && r != -ENOENT && r != -ECONNREFUSED && r != -EAGAIN && !d->cluster.refused) {
		log_errno(r, "cannot connect to dfwsyncd");
		d->cluster.refused = true;
	}
	if (r < 0)
		return;
	d->cluster.refused = d->cluster.watches_capacity = false;
	d->cluster.connections++;
	check_watched(loop_add(&d->loop, d->cluster.link.fd, EPOLLIN, cluster_link_serve, d));
	log_info("connected to dfwsyncd");
	tell_hello(d);
	d->vports.news.all = true;
}

static bool any_is_held(struct dfwd *d)
{
	slot_set_foreach (&d->cluster.held, slot) {
		const struct vport *vport = d->vports.slots[slot];

		if (vport && vport->config.flags & DFW_VPORT_HELD)
			return true;
		slot_set_put(&d->cluster.held, slot, false);
	}
	return false;
}

/* Saves the vports, but postpones that during a migration: the disk can be slow, and the VM may be
 * stalled until the next request is answered. The delay is safe, since a start trusts the kernel
 * over state.db, and dfwsyncd resends the remote vports. */
static void save_lists(struct dfwd *d)
{
	struct cluster_link *cluster = &d->cluster;

	if (!vports_need_saving(&d->realised)) {
		cluster->save_ns = 0;
		return;
	}
	if (!cluster->save_ns)
		cluster->save_ns = monotonic_ns() + SAVE_NS;
	if (any_is_held(d) && monotonic_ns() < cluster->save_ns)
		return;
	if (monotonic_ns() < cluster->save_retry_ns)
		return;
	if (vports_save(&d->realised) < 0)
		cluster->save_retry_ns = monotonic_ns() + RETRY_NS;
	cluster->save_ns = 0;
}

static void tell_sought(struct dfwd *d)
{
	_cleanup_arena_ struct arena arena = {};
	const struct sought_addresses sought = seek_take_unsent(&d->learn, &arena);

	if (sought.addresses.nr && d->cluster.link.fd >= 0)
		send_notice(d, &operation_link_sought, &sought, NULL, 0);
}

void cluster_link_turn(struct dfwd *d)
{
	struct vports *vports = &d->vports;

	if (d->cluster.link.fd < 0 && monotonic_ns() >= d->cluster.retry_ns)
		try_connect(d);
	remote_vports_note_devices(vports);
	if (vports->news.unresolved.nr)
		vports_realise_pending(&d->realised);
	if (d->cluster.link.fd >= 0 && vports_have_news(vports))
		tell_vports(d);
	if (d->cluster.link.fd >= 0 && d->editor.quarantines.untold)
		send_notice(d, &operation_link_quarantined, &(struct empty){}, NULL, 0);
	d->editor.quarantines.untold = false;
	control_send_replies(d);
	if (d->cluster.link.fd >= 0 && d->cluster.has_audited)
		send_notice(d, &operation_link_audited, &(struct audit_batch){}, NULL, 0);
	d->cluster.has_audited = false;
	tell_sought(d);
	slot_set_foreach (&vports->news.unsent, slot)
		slot_set_put(&d->cluster.held, slot, true);
	/* dfwsyncd gets all vports anyway when it reconnects. */
	vports->news.all = false;
	if (vports->news.unsent.nr)
		vports->news.unsent = (struct slot_set){};
	json_decref(TAKE_PTR(vports->news.gone));
	save_lists(d);
	if (d->cluster.link.fd >= 0 && vports->news.has_facts)
		send_notice(d, &operation_link_inventory_unsent, &(struct empty){}, NULL, 0);
	vports->news.has_facts = false;
	if (d->cluster.link.fd >= 0 &&
	    sync_link_waits(&d->cluster.link) != d->cluster.watches_capacity) {
		d->cluster.watches_capacity = !d->cluster.watches_capacity;
		check_watched(loop_change(&d->loop, d->cluster.link.fd,
					  d->cluster.watches_capacity ? EPOLLOUT : EPOLLIN));
	}
}

void cluster_link_close(struct dfwd *d)
{
	if (d->instance.ready && !d->instance.detached)
		vports_save(&d->realised);
	sync_link_close(&d->cluster.link);
}

/* ---- Serving --------------------------------------------------------------------------------- */

/* Where to send a reply. A request's id is valid only within its connection. */
struct link_sender {
	uint64_t connection;
	uint64_t id;
};

static void respond_on_link(const struct control_call *call, const struct rpc_reply *reply)
{
	_cleanup_free_ struct link_sender *sender = call->sender;
	struct rpc_reply addressed = *reply;
	struct dfwd *d = call->daemon;
	int r;

	if (sender->connection != d->cluster.connections)
		return;
	addressed.id = sender->id;
	r = sync_link_send(&d->cluster.link, rpc_reply_encode(&addressed), call->fds, call->nr_fds);
	/* A result that is too long must not end the link. */
	if (r == -EMSGSIZE) {
		addressed = rpc_failure(fail(r, "the result is too long"));
		addressed.id = sender->id;
		r = sync_link_send(&d->cluster.link, rpc_reply_encode(&addressed), NULL, 0);
	}
	check_sent(d, r);
}

/* Returns 0 or -EBADMSG. */
static int serve_packet(struct dfwd *d, const struct link_packet *packet)
{
	struct control_call origin = {
		.service = &dfwd_link_service, .daemon = d, .respond = respond_on_link};
	_cleanup_arena_ struct arena arena = {};
	struct rpc_request request;
	struct link_sender *sender;
	const int r = rpc_request_decode(packet->json, &arena, &request);

	if (r < 0)
		return r;
	/* Read pending netlink messages first: a VM's tap appears just before its vport is
	 * activated. */
	if (!d->instance.detached)
		devices_read(&d->devices);
	sender = must_have(malloc(sizeof(*sender)));
	*sender = (struct link_sender){d->cluster.connections, request.id};
	origin.sender = sender;
	rpc_serve(&origin, &request);
	return 0;
}

static void cluster_link_serve(void *data, uint32_t events __attribute__((unused)))
{
	struct dfwd *d = data;
	int r;

	if (d->instance.detached)
		return;
	r = sync_link_flush(&d->cluster.link);
	for (int i = 0; i < SERVE_AT_ONCE && r == 0 && !sync_link_waits(&d->cluster.link); i++) {
		struct link_packet packet;

		r = sync_link_receive(&d->cluster.link, &packet);
		if (r < 0)
			break;
		r = serve_packet(d, &packet);
		link_packet_clear(&packet);
	}
	if (r == -ECONNRESET)
		disconnect_dfwsyncd(d, "has gone");
	else if (r < 0 && r != -EAGAIN && r != -ENOTCONN)
		disconnect_dfwsyncd(d,
				    r == -EBADMSG ? "sent an invalid message" : "the link broke");
}
