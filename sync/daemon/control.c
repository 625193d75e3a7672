// SPDX-License-Identifier: GPL-2.0
/* Serves dfwsyncd's control socket, with many calls in progress at a time. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <nanomsg/nn.h>
#include <nanomsg/reqrep.h>

#include "api/control/control.h"
#include "json.h"
#include "log.h"
#include "sync/daemon/commands.h"
#include "sync/daemon/control.h"
#include "sync/daemon/daemon.h"

#define SERVE_AT_ONCE 16 /* requests, before other things have their turn */

struct syncd_control {
	int socket;
	int fd; /* readable when a request waits */
};

/* A raw socket gives us the requester's header, so that we can answer at any later time. */
struct requester {
	int socket;
	void *header; /* nanomsg's header */
};

static int set_control_option(int socket, int option, int value)
{
	return nn_setsockopt(socket, NN_SOL_SOCKET, option, &value, sizeof(value));
}

static int open_control_socket(struct syncd_control *control, const char *address)
{
	size_t bytes = sizeof(control->fd);

	control->socket = nn_socket(AF_SP_RAW, NN_REP);
	if (control->socket < 0 ||
	    set_control_option(control->socket, NN_RCVMAXSIZE, CONTROL_MAX_BYTES) < 0 ||
	    nn_bind(control->socket, address) < 0 ||
	    nn_getsockopt(control->socket, NN_SOL_SOCKET, NN_RCVFD, &control->fd, &bytes) < 0)
		return -errno;
	return 0;
}

/* ---- Answers --------------------------------------------------------------------------------- */

static void send_reply(void *data, json_t *reply)
{
	_cleanup_free_ struct requester *requester = data;
	_cleanup_json_ json_t *owned = reply;
	char *text = owned ? json_dumps(owned, JSON_COMPACT) : NULL;
	const char *sent =
		text ? text : "{\"status\": 1, \"error\": \"dfwsyncd is out of memory\"}";
	struct nn_iovec iov = {.iov_base = (void *)sent, .iov_len = strlen(sent)};
	struct nn_msghdr message = {.msg_iov = &iov,
				    .msg_iovlen = 1,
				    .msg_control = &requester->header,
				    .msg_controllen = NN_MSG};

	/* The requester may have gone. */
	if (nn_sendmsg(requester->socket, &message, NN_DONTWAIT) < 0) {
		log_debug("cannot send a reply: %s", nn_strerror(errno));
		nn_freemsg(requester->header);
	}
	free(text);
}

/* ---- Requests -------------------------------------------------------------------------------- */

static void serve_call(struct syncd *d, struct control_call *call, const char *bytes, size_t nr)
{
	json_error_t error;
	_cleanup_json_ json_t *request = json_loadb(bytes, nr, JSON_ALLOW_NUL, &error);
	int r;

	if (!request) {
		control_failed(call, DFW_WRONG_INPUT, "the request is not JSON", NULL);
		return;
	}
	failure_forget();
	r = syncd_command_run(d, call, request);
	if (r < 0)
		control_failed_errno(call, r);
}

static bool receive(struct syncd *d)
{
	_cleanup_free_ struct requester *requester = calloc(1, sizeof(*requester));
	_cleanup_free_ struct control_call *call = control_call_new(send_reply, requester);
	void *bytes = NULL;
	struct nn_iovec iov = {.iov_base = &bytes, .iov_len = NN_MSG};
	struct nn_msghdr message = {.msg_iov = &iov, .msg_iovlen = 1, .msg_controllen = NN_MSG};
	int nr;

	if (!requester || !call)
		return false;
	requester->socket = d->control->socket;
	message.msg_control = &requester->header;
	nr = nn_recvmsg(d->control->socket, &message, NN_DONTWAIT);
	if (nr < 0) {
		if (errno != EAGAIN && errno != EINTR)
			log_warning("cannot receive a request: %s", nn_strerror(errno));
		return false;
	}
	requester = NULL; /* the call owns it now */
	serve_call(d, TAKE_PTR(call), bytes, (size_t)nr);
	nn_freemsg(bytes);
	return true;
}

static void on_request(void *data, uint32_t events)
{
	(void)events;
	for (int i = 0; i < SERVE_AT_ONCE && receive(data); i++)
		;
}

int syncd_control_open(struct syncd *d)
{
	char address[300];
	int r;

	d->control = calloc(1, sizeof(*d->control));
	if (!d->control)
		return fail_errno(-ENOMEM, "cannot open the control socket");
	snprintf(address, sizeof(address), "ipc://%s/sync-control.sock", d->run_dir);
	r = open_control_socket(d->control, address);
	if (r == 0)
		r = loop_add(&d->loop, d->control->fd, EPOLLIN, on_request, d);
	if (r < 0)
		return fail_errno(r, "cannot open the control socket %s", address);
	return 0;
}

void syncd_control_close(struct syncd *d)
{
	/* nn_close would remove the socket's file, which is root's by now, and aborts when it
	 * cannot. */
	free(d->control);
	d->control = NULL;
}
