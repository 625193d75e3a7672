// SPDX-License-Identifier: GPL-2.0
/* Saves other hosts' registry entries, so that they are known at once after a restart. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "file.h"
#include "log.h"
#include "sync/daemon/daemon.h"
#include "sync/registry_format.h"

#define REGISTRY_LONGEST (1U << 30)
#define REGISTRY_SLACK	 (256U << 10)
#define REFILL_MS	 10000 /* every live host has been heard by then */
#define REWRITE_MS	 10000 /* after a failed write */

static const char *registry_path(const struct syncd *d, const char *suffix, char path[PATH_MAX])
{
	snprintf(path, PATH_MAX, "%s/" REGISTRY_FILE "%s", d->disk.dir, suffix);
	return path;
}

/* ---- Reading --------------------------------------------------------------------------------- */

void registry_file_open(struct syncd *d)
{
	struct registry_file *file = &d->registry_file;
	_cleanup_free_ char *bytes = NULL;
	char path[PATH_MAX], aside[PATH_MAX];
	size_t nr;
	int r = file_read(registry_path(d, "", path), REGISTRY_LONGEST, &bytes, &nr);

	*file = (struct registry_file){.open = true,
				       .fd = -1,
				       .whole_ms = d->loop.now_ms + REFILL_MS,
				       .errors = file->errors};
	if (r == 0)
		r = registry_load(d->cluster.sync, d->cluster.host, bytes, nr);
	file->whole = r > 0;
	if (r >= 0 || r == -ENOENT)
		return;
	file->errors++;
	log_error("%s is damaged or cannot be read: it is set aside, and refilled from other hosts",
		  path);
	if (rename(path, registry_path(d, ".damaged", aside)) < 0)
		log_errno(-errno, "cannot keep %s", aside);
}

/* ---- Writing --------------------------------------------------------------------------------- */

static int write_registry_at(int fd, const void *bytes, size_t nr, uint64_t at)
{
	const ssize_t written = pwrite(fd, bytes, nr, (off_t)at);

	if (written < 0)
		return -errno;
	if ((size_t)written != nr)
		return -ENOSPC;
	return 0;
}

static int write_registry_head(struct syncd *d)
{
	const struct registry_head head =
		registry_head(d->cluster.host, d->registry_file.length, d->registry_file.whole);

	return write_registry_at(d->registry_file.fd, &head, sizeof(head), 0);
}

/* Nothing is synced, since a VM may be paused for a move. A power cut costs the last parts. */
static int append_parts(struct syncd *d)
{
	struct registry_file *file = &d->registry_file;
	struct registry_part part;
	size_t nr;
	int r = 0;

	while (r == 0 && (nr = registry_next_part(d->cluster.sync, false, &part))) {
		r = write_registry_at(file->fd, &part, nr,
				      sizeof(struct registry_head) + file->length);
		file->length += r == 0 ? nr : 0;

		if (r == 0)
			r = write_registry_head(d);
	}
	return r;
}

static int rewrite_registry(struct syncd *d)
{
	struct registry_file *file = &d->registry_file;
	_cleanup_free_ char *bytes = NULL;
	struct registry_head head;
	struct registry_part part;
	size_t used = sizeof(head), nr;
	char path[PATH_MAX];
	int r;

	do {
		char *more = realloc(bytes, used + sizeof(part));

		if (!more)
			return -ENOMEM;
		bytes = more;
		nr = registry_next_part(d->cluster.sync, used == sizeof(head), &part);
		memcpy(bytes + used, &part, nr);
		used += nr;
	} while (nr);
	head = registry_head(d->cluster.host, used - sizeof(head), file->whole);
	memcpy(bytes, &head, sizeof(head));
	r = file_replace(registry_path(d, "", path), bytes, used);
	if (r < 0)
		return r;
	file->length = head.length;
	file->longest = 2 * head.length + REGISTRY_SLACK;
	file->fd = open(path, O_WRONLY | O_CLOEXEC);
	if (file->fd < 0)
		return -errno;
	return 0;
}

/* After a failed write the file misses all later changes. This works on a full disk. */
static void mark_outdated(const struct syncd *d)
{
	char path[PATH_MAX];
	_cleanup_close_ int fd = open(registry_path(d, "", path), O_RDWR | O_CLOEXEC);
	struct registry_head head;

	if (fd < 0 || read(fd, &head, sizeof(head)) != sizeof(head))
		return;
	head = registry_head(d->cluster.host, head.length, false);
	write_registry_at(fd, &head, sizeof(head), 0);
}

static void close_registry_fd(struct registry_file *file)
{
	if (file->fd >= 0)
		close(TAKE_FD(file->fd));
}

/* A host that knows of no other is a cluster of one. */
static bool is_refilled(const struct syncd *d)
{
	return d->loop.now_ms >= d->registry_file.whole_ms &&
	       (sync_in_step(d->cluster.sync) ||
		(!d->cluster.config.nr_seeds && sync_alive(d->cluster.sync) == 1));
}

void registry_file_turn(struct syncd *d)
{
	struct registry_file *file = &d->registry_file;
	char path[PATH_MAX];
	int r = 0;

	if (!file->open)
		return;
	if (!file->whole && is_refilled(d)) {
		file->whole = true;
		r = file->fd >= 0 ? write_registry_head(d) : 0;
		remote_resend(d);
	}
	if (file->length > file->longest)
		close_registry_fd(file);
	if (r == 0 && file->fd >= 0)
		r = append_parts(d);
	else if (r == 0 && d->loop.now_ms >= file->retry_ms)
		r = rewrite_registry(d);
	if (r == 0)
		return;
	close_registry_fd(file);
	mark_outdated(d);
	file->errors++;
	file->retry_ms = d->loop.now_ms + REWRITE_MS;
	log_errno(r, "cannot write %s", registry_path(d, "", path));
}

void registry_file_close(struct syncd *d)
{
	if (d->registry_file.open)
		close_registry_fd(&d->registry_file);
	d->registry_file.open = false;
}
