// SPDX-License-Identifier: GPL-2.0
/* Opens and lists files for a process that has dropped its privileges.
 *
 * A request is one packet: a byte with its kind, and a path. The reply is 0 with a descriptor, or a
 * negative errno. No folder's descriptor is ever passed, since it would lead to other files.
 *
 * A privileged child, the broker, does this work for its parent. */
#include <fcntl.h>
#include <fnmatch.h>
#include <glob.h>
#include <limits.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "common/base/arena.h"
#include "common/system/broker.h"
#include "common/system/notify.h"
#include "common/base/log.h"
#include "common/base/util.h"

enum request_kind { REQUEST_OPEN = 'o', REQUEST_LIST = 'l' };

union passed_descriptor {
	struct cmsghdr header;
	char bytes[CMSG_SPACE(sizeof(int))];
};

static int broker_socket = -1;

/* ---- With the process's own rights ----------------------------------------------------------- */

static int open_directly(const char *path, int flags)
{
	const int fd = open(path, O_RDONLY | O_CLOEXEC | flags, 0600);

	if (fd < 0)
		return -errno;
	return fd;
}

static int stops_glob(const char *path, int error)
{
	(void)path;
	return error != ENOENT && error != ENOTDIR;
}

static int list_directly(const char *pattern, broker_visitor each, void *data)
{
	_cleanup_(globfree) glob_t paths = {};
	const int outcome = glob(pattern, 0, stops_glob, &paths);
	int r = 0;

	if (outcome != 0 && outcome != GLOB_NOMATCH)
		return -EIO;
	for (size_t i = 0; i < paths.gl_pathc && r >= 0; i++) {
		struct stat status;

		if (stat(paths.gl_pathv[i], &status) == 0)
			r = each(paths.gl_pathv[i], &status, data);
		else if (errno != ENOENT)
			r = -errno;
	}
	return r;
}

/* ---- The broker ------------------------------------------------------------------------------ */

/* Returns a regular file that is open for reading, or an O_PATH descriptor of a socket. */
static int open_for_parent(const char *path)
{
	_cleanup_close_ int fd = open_directly(path, O_PATH);
	struct stat status;
	char same_file[32];

	if (fd < 0)
		return fd;
	if (fstat(fd, &status) < 0)
		return -errno;
	if (S_ISSOCK(status.st_mode))
		return TAKE_FD(fd);
	if (!S_ISREG(status.st_mode))
		return -EINVAL;
	snprintf(same_file, sizeof(same_file), "/proc/self/fd/%d", fd);
	return open_directly(same_file, 0);
}

static int write_entry(const char *path, const struct stat *status, void *out)
{
	if (fwrite(status, sizeof(*status), 1, out) != 1 ||
	    fwrite(path, strlen(path) + 1, 1, out) != 1)
		return -ENOMEM;
	return 0;
}

/* Returns a file in memory, with a struct stat and a NUL-terminated path for each match. */
static int list_for_parent(const char *pattern)
{
	_cleanup_close_ int fd = memfd_create("listing", MFD_CLOEXEC);
	_cleanup_fclose_ FILE *out = fdopen(dup(fd), "w");
	int r;

	if (!out)
		return -ENOMEM;
	r = list_directly(pattern, write_entry, out);
	if (r < 0)
		return r;
	if (fseek(out, 0, SEEK_SET) < 0)
		return -errno;
	return TAKE_FD(fd);
}

static int answer_request(const char *const *patterns, char kind, const char *path)
{
	for (; *patterns; patterns++) {
		if (kind == REQUEST_LIST && streq(*patterns, path))
			return list_for_parent(path);
		/* With these flags a wildcard matches neither a slash nor "..". */
		if (kind == REQUEST_OPEN &&
		    fnmatch(*patterns, path, FNM_PATHNAME | FNM_PERIOD) == 0)
			return open_for_parent(path);
	}
	return -EACCES;
}

/* Sends the reply to a request. `fd` is the descriptor to pass, or a negative errno. */
static bool send_reply(int parent, int fd)
{
	union passed_descriptor passed = {.bytes = {}};
	int status = fd;
	struct iovec content = {&status, sizeof(status)};
	struct msghdr message = {.msg_iov = &content, .msg_iovlen = 1};

	if (fd >= 0) {
		status = 0;
		passed.header.cmsg_len = CMSG_LEN(sizeof(fd));
		passed.header.cmsg_level = SOL_SOCKET;
		passed.header.cmsg_type = SCM_RIGHTS;
		memcpy(CMSG_DATA(&passed.header), &fd, sizeof(fd));
		message.msg_control = &passed;
		message.msg_controllen = sizeof(passed);
	}
	return sendmsg(parent, &message, MSG_NOSIGNAL) > 0;
}

/* Reads and answers one request. Returns false once the parent is gone. */
static bool serve_request(int parent, const char *const *patterns)
{
	char request[1 + PATH_MAX] = "";
	_cleanup_close_ int fd = -1;

	if (recv(parent, request, sizeof(request) - 1, 0) <= 0)
		return false;
	fd = answer_request(patterns, request[0], request + 1);
	return send_reply(parent, fd);
}

static int run_broker(int parent, const char *const *patterns, int (*confine)(void))
{
	/* The parent gets these signals too, and may need files until it has ended. */
	signal(SIGTERM, SIG_IGN);
	signal(SIGINT, SIG_IGN);
	prctl(PR_SET_NAME, "dfw-broker");
	if (dup2(parent, STDIN_FILENO) < 0 || confine() < 0)
		return EXIT_FAILURE;
	closefrom(STDERR_FILENO + 1);
	while (serve_request(STDIN_FILENO, patterns))
		;
	return EXIT_SUCCESS;
}

int broker_start(const char *const *patterns, int (*confine)(void))
{
	_cleanup_close_ int parents_end = -1;
	_cleanup_close_ int childs_end = -1;
	int ends[2];
	pid_t child;

	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) < 0)
		return fail_errno(-errno, "cannot start dfw-broker");
	parents_end = ends[0];
	childs_end = ends[1];
	child = fork();
	if (child < 0)
		return fail_errno(-errno, "cannot start dfw-broker");
	if (child == 0)
		_exit(run_broker(childs_end, patterns, confine));
	broker_socket = TAKE_FD(parents_end);
	return 0;
}

/* ---- The parent ------------------------------------------------------------------------------ */

/* Returns the descriptor from a reply, or its negative errno. -ECONNRESET: the broker is gone. */
static int receive_reply(int broker)
{
	union passed_descriptor passed;
	int status, fd;
	struct iovec content = {&status, sizeof(status)};
	struct msghdr reply = {.msg_iov = &content,
			       .msg_iovlen = 1,
			       .msg_control = &passed,
			       .msg_controllen = sizeof(passed)};
	const ssize_t bytes = TEMP_FAILURE_RETRY(recvmsg(broker, &reply, MSG_CMSG_CLOEXEC));

	if (bytes < 0 && errno == EAGAIN)
		return -EAGAIN;
	if (bytes <= 0)
		return -ECONNRESET;
	if (status < 0)
		return status;
	if (reply.msg_flags & MSG_CTRUNC)
		return -EMFILE;
	memcpy(&fd, CMSG_DATA(&passed.header), sizeof(fd));
	return fd;
}

/* Sends a request to the broker. Returns the descriptor from its reply, or a negative errno. */
static int ask_broker(enum request_kind kind, const char *path)
{
	char request[1 + PATH_MAX];
	const size_t bytes = (size_t)snprintf(request, sizeof(request), "%c%s", kind, path);
	int fd = -ECONNRESET;

	if (bytes >= sizeof(request))
		return -ENAMETOOLONG;
	if (send(broker_socket, request, bytes, MSG_NOSIGNAL) >= 0)
		fd = receive_reply(broker_socket);
	if (fd == -ECONNRESET) {
		/* Without privileges this process cannot start a new broker, so it must be
		 * restarted as root. */
		log_unlimited(LOG_ERR, "cannot go on, since dfw-broker has ended");
		exit(EXIT_FAILURE);
	}
	return fd;
}

int broker_open(const char *path, int flags)
{
	if (broker_socket < 0)
		return open_directly(path, flags);
	return ask_broker(REQUEST_OPEN, path);
}

int broker_connect(int fd, const char *path)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	_cleanup_close_ int file = -1;

	if (strlen(path) >= sizeof(address.sun_path))
		return -ENAMETOOLONG;
	strcpy(address.sun_path, path);
	if (broker_socket >= 0) {
		file = ask_broker(REQUEST_OPEN, path);
		if (file < 0)
			return file;
		snprintf(address.sun_path, sizeof(address.sun_path), "/proc/self/fd/%d", file);
	}
	if (connect(fd, (struct sockaddr *)&address, sizeof(address)) < 0)
		return -errno;
	return 0;
}

int broker_list(const char *pattern, broker_visitor each, void *data)
{
	_cleanup_fclose_ FILE *in = NULL;
	_cleanup_free_ char *path = NULL;
	struct stat status;
	size_t capacity = 0;
	int fd, r = 0;

	if (broker_socket < 0)
		return list_directly(pattern, each, data);
	fd = ask_broker(REQUEST_LIST, pattern);
	if (fd < 0)
		return fd;
	in = must_have(fdopen(fd, "r"));
	while (r >= 0 && fread(&status, sizeof(status), 1, in) == 1) {
		if (getdelim(&path, &capacity, '\0', in) < 0)
			return -EIO;
		r = each(path, &status, data);
	}
	return r;
}

/* ---- Connections to another user's sockets --------------------------------------------------- */

/* Returns a non-blocking connection, or a negative errno. */
static int connect_directly(int type, const char *path)
{
	_cleanup_close_ int fd = socket(AF_UNIX, type | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	struct sockaddr_un address = {.sun_family = AF_UNIX};

	snprintf(address.sun_path, sizeof(address.sun_path), "%s", path);
	if (fd < 0 || connect(fd, (struct sockaddr *)&address, sizeof(address)) < 0)
		return -errno;
	return TAKE_FD(fd);
}

static int connect_for_client(const char *pattern, const char *path)
{
	_cleanup_close_ int file = -1;
	char same_file[32];

	if (fnmatch(pattern, path, FNM_PATHNAME | FNM_PERIOD) != 0)
		return -EACCES;
	/* The folder's owner could otherwise point a link at any socket of the host. */
	file = open_directly(path, O_PATH | O_NOFOLLOW);
	if (file < 0)
		return file;
	snprintf(same_file, sizeof(same_file), "/proc/self/fd/%d", file);
	return connect_directly(SOCK_STREAM, same_file);
}

/* A request is one packet with a path. A client that is silent for a second gets no reply. */
static void serve_connection(int client, const char *pattern)
{
	const struct timeval timeout = {.tv_sec = 1};
	_cleanup_close_ int fd = -1;
	char path[PATH_MAX] = "";

	setsockopt(client, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout));
	if (recv(client, path, sizeof(path) - 1, 0) <= 0)
		return;
	fd = connect_for_client(pattern, path);
	/* To the client, -EAGAIN means that the reply is still to come. */
	send_reply(client, fd == -EAGAIN ? -EBUSY : fd);
}

int broker_serve_connections(const char *address, const char *pattern)
{
	_cleanup_close_ int listener = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
	struct sockaddr_un name = {.sun_family = AF_UNIX};

	snprintf(name.sun_path, sizeof(name.sun_path), "%s", address);
	unlink(address);
	if (listener < 0 || bind(listener, (struct sockaddr *)&name, sizeof(name)) < 0 ||
	    listen(listener, SOMAXCONN) < 0)
		return fail_errno(-errno, "cannot listen at %s", address);
	notify("READY=1");
	for (;;) {
		_cleanup_close_ int client = accept4(listener, NULL, NULL, SOCK_CLOEXEC);

		if (client >= 0)
			serve_connection(client, pattern);
		else if (errno != EINTR && errno != ECONNABORTED)
			return fail_errno(-errno, "cannot accept a client at %s", address);
	}
}

int broker_ask_connection(const char *address, const char *path)
{
	_cleanup_close_ int request = connect_directly(SOCK_SEQPACKET, address);

	if (request < 0)
		return request;
	if (send(request, path, strlen(path), MSG_NOSIGNAL) < 0)
		return -errno;
	return TAKE_FD(request);
}

int broker_take_connection(int request)
{
	return receive_reply(request);
}
