// SPDX-License-Identifier: GPL-2.0
/* dfwsyncd's end of the socket to dfwd: sends requests, and matches the replies. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "clock.h"
#include "json.h"
#include "log.h"
#include "sync/daemon/daemon.h"

#define SERVE_AT_ONCE 64   /* packets, before other things have their turn */
#define PING_MS	      2000 /* the silence after which dfwd gets a ping */
#define ANSWER_MS     3000 /* its time to answer */

struct dfwd_request {
	uint64_t id;
	dfwd_answer *answer;
	void *data;
	struct dfwd_request *next;
};

static void on_link_ready(void *data, uint32_t events);

bool dfwd_connected(const struct syncd *d)
{
	return d->dfwd.link.fd >= 0;
}

bool dfwd_is_silent(const struct syncd *d)
{
	return dfwd_connected(d) && d->dfwd.pinged_ms &&
	       d->loop.now_ms - d->dfwd.pinged_ms > ANSWER_MS;
}

static void ping_dfwd(struct syncd *d)
{
	if (!d->cluster.sync || d->dfwd.pinged_ms || d->loop.now_ms - d->dfwd.heard_ms < PING_MS)
		return;
	if (dfwd_request(d, json_pack("{s:s}", "request", "ping"), NULL, 0, NULL, NULL) == 0)
		d->dfwd.pinged_ms = (int64_t)(monotonic_ns() / 1000000);
}

/* ---- Connections ----------------------------------------------------------------------------- */

static void disconnect_dfwd(struct syncd *d, const char *why)
{
	struct dfwd_request *request = d->dfwd.first;

	if (d->dfwd.link.fd < 0)
		return;
	log_notice("dfwd: %s", why);
	loop_remove(&d->loop, d->dfwd.link.fd);
	sync_link_close(&d->dfwd.link);
	d->dfwd.first = d->dfwd.last = NULL;
	d->dfwd.lost(d);
	while (request) {
		struct dfwd_request *next = request->next;

		if (request->answer)
			request->answer(request->data, -ECONNRESET, NULL);
		free(request);
		request = next;
	}
}

/* A new connection replaces the old one, since dfwd has restarted. */
static void on_connection(void *data, uint32_t events)
{
	struct syncd *d = data;
	int fd = accept4(d->dfwd.listener, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK), r;

	(void)events;
	if (fd < 0)
		return;
	disconnect_dfwd(d, "was started again");
	d->dfwd.link.fd = fd;
	d->dfwd.watches_capacity = false;
	r = loop_add(&d->loop, fd, EPOLLIN, on_link_ready, d);
	if (r < 0) {
		log_errno(r, "cannot watch the link to dfwd");
		sync_link_close(&d->dfwd.link);
	}
}

int dfwd_link_open(struct syncd *d, const struct dfwd_notice *notices,
		   void (*lost)(struct syncd *d))
{
	int r;

	d->dfwd =
		(struct dfwd_link){.listener = -1, .link.fd = -1, .notices = notices, .lost = lost};
	r = sync_link_listen(d->run_dir, &d->dfwd.listener);
	if (r == 0)
		r = loop_add(&d->loop, d->dfwd.listener, EPOLLIN, on_connection, d);
	if (r < 0)
		return fail_errno(r, "cannot listen at %s/" SYNC_LINK_SOCKET, d->run_dir);
	return 0;
}

void dfwd_link_close(struct syncd *d)
{
	disconnect_dfwd(d, "dfwsyncd leaves");
	cleanup_close(&d->dfwd.listener);
}

void dfwd_link_break(struct syncd *d)
{
	disconnect_dfwd(d, "the link is closed");
}

void dfwd_link_turn(struct syncd *d)
{
	struct dfwd_link *dfwd = &d->dfwd;

	if (dfwd_connected(d))
		ping_dfwd(d);
	if (dfwd->link.fd < 0 || sync_link_waits(&dfwd->link) == dfwd->watches_capacity)
		return;
	dfwd->watches_capacity = !dfwd->watches_capacity;
	loop_change(&d->loop, dfwd->link.fd, EPOLLIN | (dfwd->watches_capacity ? EPOLLOUT : 0U));
}

/* ---- Requests -------------------------------------------------------------------------------- */

static int remember_request(struct syncd *d, uint64_t id, dfwd_answer *answer, void *data)
{
	struct dfwd_request *request = malloc(sizeof(*request));

	if (!request)
		return -ENOMEM;
	*request = (struct dfwd_request){.id = id, .answer = answer, .data = data};
	if (d->dfwd.last)
		d->dfwd.last->next = request;
	else
		d->dfwd.first = request;
	d->dfwd.last = request;
	return 0;
}

int dfwd_request(struct syncd *d, json_t *request, const int *fds, size_t nr_fds,
		 dfwd_answer *answer, void *data)
{
	uint64_t id = d->dfwd.last_id + 1;
	int r;

	json_object_set_new(request, "id", json_integer((json_int_t)id));
	r = sync_link_send(&d->dfwd.link, request, fds, nr_fds);
	if (r < 0)
		return r;
	d->dfwd.last_id = id;
	return remember_request(d, id, answer, data);
}

int dfwd_request_text(struct syncd *d, json_t *request, const json_t *text, dfwd_answer *answer,
		      void *data)
{
	_cleanup_json_ json_t *owned = request;
	_cleanup_close_ int fd = -1;
	int r = json_memfd(text, &fd);

	if (r < 0)
		return r;
	return dfwd_request(d, json_incref(owned), &fd, 1, answer, data);
}

/* Answers come in the order of the requests, except for those about the flow log. The
 * answer to an unrecorded request is ignored. */
static void on_dfwd_answer(struct syncd *d, uint64_t id, const struct link_packet *packet)
{
	struct dfwd_request *request = d->dfwd.first, *before = NULL;
	json_int_t status = json_number(packet->json, "status");

	for (; request && request->id != id; request = request->next)
		before = request;
	if (!request)
		return;
	*(before ? &before->next : &d->dfwd.first) = request->next;
	if (!request->next)
		d->dfwd.last = before;
	if (request->answer)
		request->answer(request->data,
				status > 0 || status < -4095 ? -EBADMSG : (int)status, packet);
	free(request);
}

/* ---- Notices --------------------------------------------------------------------------------- */

static void on_notice(struct syncd *d, const char *name, const struct link_packet *packet)
{
	for (const struct dfwd_notice *notice = d->dfwd.notices; notice->name; notice++) {
		if (strcmp(notice->name, name) != 0)
			continue;
		notice->run(d, packet);
		return;
	}
	log_debug("dfwd sent the notice \"%s\", which this dfwsyncd does not know", name);
}

static void on_packet(struct syncd *d, const struct link_packet *packet)
{
	const char *notice = json_text(packet->json, "notice");

	d->dfwd.heard_ms = d->loop.now_ms;
	d->dfwd.pinged_ms = 0;
	if (notice)
		on_notice(d, notice, packet);
	else
		on_dfwd_answer(d, (uint64_t)json_number(packet->json, "id"), packet);
}

static void on_link_ready(void *data, uint32_t events)
{
	struct syncd *d = data;
	int r = sync_link_flush(&d->dfwd.link);

	(void)events;
	for (int i = 0; i < SERVE_AT_ONCE && r == 0; i++) {
		struct link_packet packet;

		r = sync_link_receive(&d->dfwd.link, &packet);
		if (r < 0)
			break;
		on_packet(d, &packet);
		link_packet_clear(&packet);
	}
	if (r == -ECONNRESET)
		disconnect_dfwd(d, "has gone; enforcement goes on");
	else if (r < 0 && r != -EAGAIN && r != -ENOTCONN)
		disconnect_dfwd(d, r == -EBADMSG ? "sent a malformed message" : "the link broke");
}
