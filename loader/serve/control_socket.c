// SPDX-License-Identifier: GPL-2.0
/* Serves dfwd's control socket, which only root can reach. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <nanomsg/nn.h>
#include <nanomsg/reqrep.h>

#include "commands.h"
#include "api/control/control.h"
#include "json.h"
#include "log.h"

#define SERVE_AT_ONCE 16 /* requests, before other things have their turn */

/* The socket is in the run directory, which has mode 0700, so only root can connect. A raw
 * socket gives us the requester's header, so that a reply can come later. */
int control_open(struct dfwd *d)
{
	const int longest = CONTROL_MAX_BYTES;
	struct control *control = &d->control;
	size_t bytes = sizeof(control->fd);
	char address[300];

	snprintf(address, sizeof(address), "ipc://%s/control.sock", d->instance.run_dir);
	control->socket = nn_socket(AF_SP_RAW, NN_REP);
	control->open = control->socket >= 0;
	if (!control->open ||
	    nn_setsockopt(control->socket, NN_SOL_SOCKET, NN_RCVMAXSIZE, &longest,
			  sizeof(longest)) < 0 ||
	    nn_bind(control->socket, address) < 0 ||
	    nn_getsockopt(control->socket, NN_SOL_SOCKET, NN_RCVFD, &control->fd, &bytes) < 0)
		return fail_errno(-errno, "cannot open the control socket %s", address);
	return 0;
}

void control_close(struct dfwd *d)
{
	/* After a detach another daemon may have taken the socket's place: closing would remove its
	 * file. */
	if (d->control.open && !d->instance.detached)
		nn_close(d->control.socket);
}

/* Takes the header. */
static void reply_send(const struct control *control, void *header, const json_t *reply)
{
	char *text = reply ? json_dumps(reply, JSON_COMPACT) : NULL;
	const char *sent = text ? text : "{\"status\": 1, \"error\": \"dfwd is out of memory\"}";
	struct nn_iovec part = {.iov_base = (void *)sent, .iov_len = strlen(sent)};
	struct nn_msghdr message = {.msg_iov = &part,
				    .msg_iovlen = 1,
				    .msg_control = &header,
				    .msg_controllen = NN_MSG};

	/* The requester may have gone. */
	if (nn_sendmsg(control->socket, &message, NN_DONTWAIT) < 0) {
		log_debug("cannot send a reply: %s", nn_strerror(errno));
		nn_freemsg(header);
	}
	free(text);
}

static json_t *answer_request(struct dfwd *d, const char *message, size_t bytes)
{
	json_error_t error;
	_cleanup_json_ json_t *request = json_loadb(message, bytes, JSON_ALLOW_NUL, &error);

	if (!request)
		return json_pack("{s:i, s:s+}", "status", 2, "error",
				 "the request is not JSON: ", error.text);
	return command_run(d, request);
}

void control_serve(struct dfwd *d)
{
	for (int i = 0; i < SERVE_AT_ONCE && !d->instance.detached; i++) {
		_cleanup_json_ json_t *reply = NULL;
		void *message = NULL, *header = NULL;
		struct nn_iovec part = {.iov_base = &message, .iov_len = NN_MSG};
		struct nn_msghdr whole = {.msg_iov = &part,
					  .msg_iovlen = 1,
					  .msg_control = &header,
					  .msg_controllen = NN_MSG};
		int bytes = nn_recvmsg(d->control.socket, &whole, NN_DONTWAIT);

		if (bytes < 0) {
			if (errno != EAGAIN && errno != EINTR)
				log_warning("cannot receive a request: %s", nn_strerror(errno));
			return;
		}
		d->requester = (struct flow_log_requester){.header = header};
		reply = answer_request(d, message, (size_t)bytes);
		nn_freemsg(message);
		if (!d->requester.waits)
			reply_send(&d->control, header, reply);
	}
}

void send_late_replies(struct dfwd *d)
{
	struct flow_log_requester requester;
	json_t *reply;

	while ((reply = flow_log_next_reply(&d->flow_log, &requester))) {
		if (requester.header)
			reply_send(&d->control, requester.header, reply);
		else if (requester.connection == d->cluster.connections)
			cluster_link_reply_late(d, requester.id, reply);
		json_decref(reply);
	}
}
