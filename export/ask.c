// SPDX-License-Identifier: GPL-2.0
#include <sys/socket.h>

#include "ask.h"
#include "lib/util.h"

struct answer_head {
	int32_t status; /* 0 or a negative errno */
	uint32_t bytes;
};

static int send_all(int fd, const void *data, size_t bytes)
{
	for (size_t done = 0; done < bytes;) {
		ssize_t sent = send(fd, (const char *)data + done, bytes - done, MSG_NOSIGNAL);

		if (sent < 0 && errno != EINTR)
			return -errno;
		done += sent > 0 ? (size_t)sent : 0;
	}
	return 0;
}

static int receive_all(int fd, void *data, size_t bytes)
{
	for (size_t done = 0; done < bytes;) {
		ssize_t got = recv(fd, (char *)data + done, bytes - done, 0);

		if (got == 0)
			return -EPIPE;
		if (got < 0 && errno != EINTR)
			return -errno;
		done += got > 0 ? (size_t)got : 0;
	}
	return 0;
}

/* Answers one request. Returns 0 or the socket's negative errno. */
static int answer_worker(int fd, const char *instance, const struct monitor_request *request)
{
	_cleanup_free_ char *text = NULL;
	struct answer_head head = {.status = -EINVAL};
	char line[ASK_REQUEST_LEN], *rest = line;
	size_t bytes = 0;
	int r = receive_all(fd, line, sizeof(line));

	if (r < 0)
		return r;
	line[sizeof(line) - 1] = '\0';
	strsep(&rest, " ");
	while (request->name && strcmp(request->name, line) != 0)
		request++;
	if (request->name)
		head.status = request->answer(instance, rest ?: "", &text, &bytes);
	if (head.status == 0 && bytes > ASK_ANSWER_BYTES)
		head.status = -EFBIG;
	if (head.status == 0)
		head.bytes = (uint32_t)bytes;
	return send_all(fd, &head, sizeof(head)) ?: send_all(fd, text, head.bytes);
}

int ask_serve(int fd, const char *instance, const struct monitor_request *requests)
{
	int r = 0;

	while (r == 0)
		r = answer_worker(fd, instance, requests);
	return r == -EPIPE || r == -ECONNRESET ? 0 : r;
}

int ask(int fd, const char *request, char **text, size_t *bytes)
{
	char line[ASK_REQUEST_LEN] = "";
	_cleanup_free_ char *data = NULL;
	struct answer_head head;
	int r;

	if (strlen(request) >= sizeof(line))
		return -EMSGSIZE;
	strcpy(line, request);
	r = send_all(fd, line, sizeof(line)) ?: receive_all(fd, &head, sizeof(head));
	if (r < 0)
		return r;
	data = malloc((size_t)head.bytes + 1);
	if (!data) {
		/* The unread bytes would corrupt the next answer, so end both processes. */
		shutdown(fd, SHUT_RDWR);
		return -EPIPE;
	}
	r = receive_all(fd, data, head.bytes);
	if (r < 0 || head.status < 0)
		return r < 0 ? r : head.status;
	data[head.bytes] = '\0';
	*text = TAKE_PTR(data);
	*bytes = head.bytes;
	return 0;
}
