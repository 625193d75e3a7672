// SPDX-License-Identifier: GPL-2.0
/* Carries the requests of an exporter's unprivileged worker to its privileged monitor. */
#include <poll.h>

#include "export/ask.h"
#include "common/system/notify.h"
#include "common/system/privsep.h"

/* Answers one request. Returns 0 or the socket's negative errno. */
static int answer_worker(int fd, const char *instance, const struct monitor_request *request)
{
	_cleanup_free_ char *line = NULL, *text = NULL;
	size_t bytes;
	char *rest;
	int status, r = privsep_receive(fd, ASK_REQUEST_LEN - 1, &status, &line, &bytes);

	if (r < 0)
		return r;
	rest = line;
	strsep(&rest, " ");
	while (request->name && strcmp(request->name, line) != 0)
		request++;
	bytes = 0;
	status = -EINVAL;
	if (request->name)
		status = request->answer(instance, string_or(rest, ""), &text, &bytes);
	if (status == 0 && bytes > ASK_ANSWER_BYTES)
		status = -EFBIG;
	if (status != 0)
		bytes = 0;
	return privsep_send(fd, status, text, bytes);
}

int export_ask_serve(int fd, const char *instance, const struct monitor_request *requests,
		     bool (*is_stuck)(void))
{
	int r = 0;

	while (r == 0) {
		if (!is_stuck())
			notify_alive();
		if (poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, NOTIFY_ALIVE_MS) > 0)
			r = answer_worker(fd, instance, requests);
	}
	if (r == -EPIPE || r == -ECONNRESET)
		return 0;
	return r;
}

int export_ask(int fd, const char *request, char **text, size_t *bytes)
{
	_cleanup_free_ char *data = NULL;
	int r, status = 0;

	if (strlen(request) >= ASK_REQUEST_LEN)
		return -EMSGSIZE;
	r = privsep_send(fd, 0, request, strlen(request));
	if (r < 0)
		return r;
	r = privsep_receive(fd, ASK_ANSWER_BYTES, &status, &data, bytes);
	if (r < 0)
		return r;
	if (status < 0)
		return status;
	*text = TAKE_PTR(data);
	return 0;
}
