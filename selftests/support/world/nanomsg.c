// SPDX-License-Identifier: GPL-2.0
/*
 * The parts of nanomsg that the daemons use, without threads. See <world.h>.
 *
 * Messages between hosts stay in memory. They arrive in order after a random delay, unless their
 * receiver ends first. A REP socket is a real Unix socket, since its clients do not use the
 * library. A PUB socket has no subscribers.
 */
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <nanomsg/nn.h>
#include <nanomsg/pipeline.h>
#include <nanomsg/pubsub.h>
#include <nanomsg/reqrep.h>
#include <nanomsg/survey.h>

#include "selftests/support/kernel_sim/kernel.h"
#include "sync/daemon/transport/limiter.h"
#include "selftests/support/world/world.h"

#define MAX_SOCKETS	 64 /* sockets, and connections */
#define ADDRESS_LEN	 108
#define EACH(one, table) for (typeof(&(table)[0]) one = (table); one < (table) + MAX_SOCKETS; one++)

struct message {
	struct message *next;
	int64_t arrives_ns;
	uint64_t key; /* the connection's key; for a request, the descriptor */
	size_t bytes;
	char data[];
};

static struct nn {
	struct process *owner; /* NULL: the place is free */
	int protocol;
	char address[ADDRESS_LEN]; /* if it is bound */
	int fd;			   /* NN_RCVFD, or NN_SNDFD of a PUSH socket */
	bool ready;		   /* `fd` is readable */
	int listener;		   /* the listener of a REP socket */
	int redial_ms;
	uint64_t accepted;
	uint64_t last_key; /* the key of the last message received */
	struct message *queue;
} sockets[MAX_SOCKETS];

static struct connection {
	struct nn *from; /* NULL: the place is free */
	struct nn *to;	 /* NULL: `from` dials at `dial_ns` */
	char address[ADDRESS_LEN];
	int64_t dial_ns;
	uint64_t key;
	bool greeted;
} connections[MAX_SOCKETS];

/* The header of a raw message, see nn_cmsg(3). */
struct raw_header {
	struct nn_cmsghdr head;
	size_t bytes;
	uint64_t key;
};

static int refuse(int error)
{
	errno = error;
	return -1;
}

static struct message *message_new(size_t bytes, uint64_t key)
{
	struct message *new = must(malloc(sizeof(*new) + bytes));

	*new = (struct message){.bytes = bytes, .key = key};
	return new;
}

static struct message *message_of(void *data)
{
	return (struct message *)data - 1;
}

/* ---- Between hosts --------------------------------------------------------------------------- */

bool (*world_parts)(const char *one, const char *other);

static bool are_parted(const struct nn *one, const struct nn *other)
{
	return world_parts && world_parts(process_variable(one->owner, KERNEL_FOLDER),
					  process_variable(other->owner, KERNEL_FOLDER));
}

static void hang_up(struct connection *connection)
{
	connection->to = NULL;
	connection->dial_ns = world_ns + connection->from->redial_ms * MILLISECOND;
	turn_wake(connection->from->owner, world_ns);
}

static void dial(struct connection *connection)
{
	static uint64_t last_key;

	connection->dial_ns = world_ns + connection->from->redial_ms * MILLISECOND;
	EACH (nn, sockets)
		if (strcmp(nn->address, connection->address) == 0 &&
		    !are_parted(connection->from, nn)) {
			connection->to = nn;
			connection->key = ++last_key;
			connection->greeted = false;
			nn->accepted++;
		}
}

static void set_ready(struct nn *nn, bool ready)
{
	if (ready && !nn->ready)
		eventfd_write(nn->fd, 1);
	if (!ready && nn->ready)
		eventfd_read(nn->fd, &(eventfd_t){0});
	nn->ready = ready;
}

static bool has_message(const struct nn *nn)
{
	return nn->queue && nn->queue->arrives_ns <= world_ns;
}

int64_t nanomsg_work(void)
{
	int64_t next_ns = NEVER;

	EACH (one, connections) {
		if (!one->from || one->from->owner != self)
			continue;
		if (one->to && are_parted(one->from, one->to))
			hang_up(one);
		if (!one->to && one->dial_ns <= world_ns)
			dial(one);
		if (!one->to)
			next_ns = MIN(next_ns, one->dial_ns);
		if (one->from->protocol == NN_PUSH)
			set_ready(one->from, one->to);
	}
	EACH (nn, sockets) {
		if (nn->owner != self || nn->protocol == NN_PUSH)
			continue;
		set_ready(nn, has_message(nn));
		if (nn->queue && !nn->ready)
			next_ns = MIN(next_ns, nn->queue->arrives_ns);
	}
	return next_ns;
}

static void enqueue(struct nn *to, uint64_t key, const void *data, size_t bytes)
{
	struct message **end = &to->queue;

	while (*end)
		end = &(*end)->next;
	*end = message_new(bytes, key);
	(*end)->arrives_ns = world_ns + world_delay();
	memcpy((*end)->data, data, bytes);
	turn_wake(to->owner, (*end)->arrives_ns);
}

static struct message *dequeue(struct nn *nn)
{
	struct message *first = nn->queue;

	nn->queue = first->next;
	return first;
}

/* A RESPONDENT sends on the connection with that key. Other sockets send on all connections. */
static int transmit(const struct nn *nn, uint64_t key, const void *data, size_t bytes)
{
	bool sent = false;

	EACH (one, connections) {
		struct nn *peer = one->to == nn ? one->from : one->from == nn ? one->to : NULL;

		if (peer && are_parted(nn, peer)) {
			hang_up(one);
		} else if (peer && (nn->protocol != NN_RESPONDENT || one->key == key)) {
			enqueue(peer, one->key, data, bytes);
			sent = true;
		}
	}
	return sent || nn->protocol != NN_PUSH ? (int)bytes : refuse(EAGAIN);
}

/* The real function writes to nanomsg's descriptors, which do not exist here. */
size_t limiter_greet(struct limiter *limiter UNUSED, const void *bytes, size_t nr)
{
	const size_t framing = sizeof(uint64_t) + sizeof(uint32_t); /* length and survey id */
	size_t greeted = 0;

	EACH (one, connections) {
		if (!one->to || one->to->owner != self || one->to->protocol != NN_SURVEYOR ||
		    one->greeted || are_parted(one->from, one->to))
			continue;
		enqueue(one->from, one->key, (const char *)bytes + framing, nr - framing);
		one->greeted = true;
		greeted++;
	}
	return greeted;
}

/* ---- Control sockets: one request on each connection, as in libdfw/control/request.c
 * ----------------- */

struct request_head {
	uint8_t kind;
	uint64_t bytes;
	uint32_t request;
} __attribute__((packed));

static int watch(const struct nn *nn, int operation, int fd)
{
	return epoll_ctl(nn->fd, operation, fd, &(struct epoll_event){EPOLLIN, {.fd = fd}});
}

static int listen_at(struct nn *nn, const char *path)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};

	snprintf(address.sun_path, sizeof(address.sun_path), "%s", path);
	unlink(path);
	nn->listener = socket(AF_UNIX, SOCK_STREAM, 0);
	if (nn->listener < 0 ||
	    bind(nn->listener, (struct sockaddr *)&address, sizeof(address)) < 0 ||
	    listen(nn->listener, MAX_SOCKETS) < 0)
		return -1;
	return watch(nn, EPOLL_CTL_ADD, nn->listener);
}

static bool get(int fd, void *data, size_t bytes)
{
	return recv(fd, data, bytes, MSG_WAITALL) == (ssize_t)bytes;
}

static bool put(int fd, const void *data, size_t bytes)
{
	for (size_t done = 0; done < bytes;) {
		ssize_t sent = send(fd, (const char *)data + done, bytes - done,
				    MSG_DONTWAIT | MSG_NOSIGNAL);

		if (sent >= 0)
			done += (size_t)sent;
		else if (errno != EAGAIN || poll(&(struct pollfd){fd, POLLOUT, 0}, 1, -1) < 0)
			return false;
	}
	return true;
}

static void greet(const struct nn *nn)
{
	uint8_t hello[8] = {0, 'S', 'P', 0, 0, NN_REP};
	const int fd = accept(nn->listener, NULL, NULL);

	if (fd < 0)
		world_fail("cannot accept a client");
	if (!put(fd, hello, sizeof(hello)) || !get(fd, hello, sizeof(hello)) ||
	    watch(nn, EPOLL_CTL_ADD, fd) < 0)
		close(fd);
}

static struct message *next_request(const struct nn *nn)
{
	struct epoll_event event;
	struct request_head head;

	if (REAL(epoll_wait)(nn->fd, &event, 1, 0) != 1)
		return NULL;
	if (event.data.fd == nn->listener) {
		greet(nn);
		return NULL;
	}
	watch(nn, EPOLL_CTL_DEL, event.data.fd);
	if (get(event.data.fd, &head, sizeof(head))) {
		struct message *new = message_new(be64toh(head.bytes) - sizeof(head.request),
						  (uint64_t)event.data.fd);

		if (get(event.data.fd, new->data, new->bytes))
			return new;
		free(new);
	}
	close(event.data.fd);
	return NULL;
}

static int reply(int fd, const void *data, size_t bytes)
{
	const struct request_head head = {1, htobe64(bytes + sizeof(head.request)),
					  htobe32(0x80000001)};

	if (put(fd, &head, sizeof(head)))
		put(fd, data, bytes);
	close(fd);
	return (int)bytes;
}

/* ---- The library: sockets -------------------------------------------------------------------- */

int nn_socket(int domain UNUSED, int protocol)
{
	if (protocol == NN_SUB)
		world_fail("subscribers are not simulated");
	EACH (nn, sockets)
		if (!nn->owner) {
			*nn = (struct nn){.owner = self,
					  .protocol = protocol,
					  .listener = -1,
					  .redial_ms = 100};
			nn->fd = protocol == NN_REP ? epoll_create1(0) : eventfd(0, EFD_NONBLOCK);
			return (int)(nn - sockets);
		}
	return refuse(EMFILE);
}

int nn_close(int s)
{
	struct nn *nn = &sockets[s];

	EACH (one, connections)
		if (one->from == nn)
			*one = (struct connection){};
		else if (one->to == nn)
			hang_up(one);
	while (nn->queue)
		free(dequeue(nn));
	if (nn->listener >= 0)
		close(nn->listener);
	close(nn->fd);
	*nn = (struct nn){};
	return 0;
}

void nanomsg_close_all(void)
{
	EACH (nn, sockets)
		if (nn->owner == self)
			nn_close((int)(nn - sockets));
}

/* The URL is ipc://PATH, tcp://ADDRESS or tcp://SOURCE;ADDRESS. */
static const char *address_of(const char *url)
{
	const char *source_end = strchr(url, ';');

	return source_end ? source_end + 1 : url + strlen("tcp://");
}

int nn_bind(int s, const char *url)
{
	snprintf(sockets[s].address, ADDRESS_LEN, "%s", address_of(url));
	return sockets[s].protocol == NN_REP ? listen_at(&sockets[s], address_of(url)) : 0;
}

int nn_connect(int s, const char *url)
{
	EACH (one, connections)
		if (!one->from) {
			one->from = &sockets[s];
			one->dial_ns = world_ns + world_delay();
			snprintf(one->address, ADDRESS_LEN, "%s", address_of(url));
			return (int)(one - connections);
		}
	return refuse(EMFILE);
}

int nn_shutdown(int s UNUSED, int endpoint)
{
	connections[endpoint] = (struct connection){};
	return 0;
}

int nn_setsockopt(int s, int level, int option, const void *value, size_t bytes UNUSED)
{
	if (level == NN_SOL_SOCKET && option == NN_RECONNECT_IVL)
		sockets[s].redial_ms = *(const int *)value;
	return 0;
}

int nn_getsockopt(int s, int level UNUSED, int option, void *value, size_t *bytes UNUSED)
{
	if (option != NN_RCVFD && option != NN_SNDFD)
		return refuse(ENOPROTOOPT);
	*(int *)value = sockets[s].fd;
	return 0;
}

uint64_t nn_get_statistic(int s, int statistic)
{
	if (statistic == NN_STAT_ACCEPTED_CONNECTIONS)
		return sockets[s].accepted;
	return 0;
}

int nn_errno(void)
{
	return errno;
}

const char *nn_strerror(int error)
{
	return strerror(error);
}

/* ---- The library: messages ------------------------------------------------------------------- */

void *nn_allocmsg(size_t bytes, int type UNUSED)
{
	return message_new(bytes, 0)->data;
}

int nn_freemsg(void *data)
{
	free(message_of(data));
	return 0;
}

size_t world_sent_bytes;

static int send_to(const struct nn *nn, uint64_t key, const void *data, size_t bytes)
{
	if (nn->protocol != NN_REP && nn->protocol != NN_REQ && nn->protocol != NN_PUB)
		world_sent_bytes += bytes;
	world_trace(nn->protocol == NN_REP ? "replies" : "sends", data, bytes);
	return nn->protocol == NN_REP ? reply((int)key, data, bytes)
				      : transmit(nn, key, data, bytes);
}

int nn_send(int s, const void *data, size_t bytes, int flags UNUSED)
{
	struct message *given = bytes == NN_MSG ? message_of(*(void *const *)data) : NULL;
	const int r = send_to(&sockets[s], sockets[s].last_key, given ? given->data : data,
			      given ? given->bytes : bytes);

	if (r >= 0)
		free(given);
	return r;
}

pid_t world_slow_replier;

int nn_sendmsg(int s, const struct nn_msghdr *message, int flags UNUSED)
{
	const bool given = message->msg_controllen == NN_MSG;
	struct raw_header *header = given ? *(void **)message->msg_control : message->msg_control;
	const uint64_t key = header->key;
	int r;

	if (given)
		nn_freemsg(header);
	r = send_to(&sockets[s], key, message->msg_iov->iov_base, message->msg_iov->iov_len);
	if (self->pid == world_slow_replier)
		turn_wait(NULL, NULL, world_ns + 100 * MILLISECOND);
	return r;
}

int nn_recv(int s, void *data, size_t bytes, int flags)
{
	struct nn *nn = &sockets[s];
	struct message *message;

	if (bytes != NN_MSG || flags != NN_DONTWAIT)
		world_fail("nn_recv needs NN_MSG and NN_DONTWAIT");
	message = nn->protocol == NN_REP ? next_request(nn) : has_message(nn) ? dequeue(nn) : NULL;
	if (!message)
		return refuse(EAGAIN);
	nn->last_key = message->key;
	*(void **)data = message->data;
	return (int)message->bytes;
}

int nn_recvmsg(int s, struct nn_msghdr *message, int flags)
{
	const int r = nn_recv(s, message->msg_iov->iov_base, message->msg_iov->iov_len, flags);
	struct raw_header *header = message->msg_control;

	if (r < 0)
		return r;
	if (message->msg_controllen == NN_MSG)
		header = *(void **)message->msg_control = nn_allocmsg(sizeof(*header), 0);
	*header = (struct raw_header){
		{sizeof(*header), PROTO_SP, SP_HDR}, sizeof(header->key), sockets[s].last_key};
	return r;
}
