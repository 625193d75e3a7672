// SPDX-License-Identifier: GPL-2.0
/* Locks an instance's folder in bpffs against a second dfwd. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>

#include <dfw/maps.h>

#include "common/base/file.h"
#include "common/base/log.h"
#include "loader/kernel/pins_lock.h"
#include "common/base/util.h"
#include "libdfw/pins/view.h"

/* We retry when another process creates, renames or removes a folder between two of our steps. */
#define TRIES 100

const char *pins_unfinished_path(const char *instance, const char *part, char *path)
{
	snprintf(path, PATH_MAX, "%s/%s%%new%s%s", DFW_PIN_ROOT, instance, part ? "/" : "",
		 string_or(part, ""));
	return path;
}

const char *pins_previous(const char *instance, char name[PREVIOUS_NAME_LEN])
{
	snprintf(name, PREVIOUS_NAME_LEN, "%s%%previous", instance);
	return name;
}

/* Locks a directory. -ENOENT: it does not exist, or has just been removed. */
static int lock_folder(const char *path, int *lock)
{
	_cleanup_close_ int fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	struct stat ours, there;

	if (fd < 0)
		return -errno;
	if (flock(fd, LOCK_EX | LOCK_NB) < 0) {
		if (errno == EWOULDBLOCK)
			return -EBUSY;
		return -errno;
	}
	if (fstat(fd, &ours) < 0 || stat(path, &there) < 0)
		return -errno;
	if (ours.st_dev != there.st_dev || ours.st_ino != there.st_ino)
		return -ENOENT;
	*lock = TAKE_FD(fd);
	return 0;
}

static int fail_lock(const char *instance, const char *path, int r)
{
	if (r != -EBUSY)
		return fail_errno(r, "%s", path);
	return fail(r,
		    "instance %s is served already, by a dfwd with another run directory (%s is "
		    "locked)",
		    instance, path);
}

int pins_lock(const char *instance, int *lock)
{
	char path[PATH_MAX];
	int r = lock_folder(pin_path(instance, NULL, path), lock);

	if (r < 0 && r != -ENOENT)
		return fail_lock(instance, path, r);
	return r;
}

/* Creates and locks the folder in which new pins are prepared. -ESTALE: retry, since a crashed
 * start had left the folder, or another process has removed it. */
static int make_unfinished(const char *path, int *lock)
{
	_cleanup_close_ int folder = -1;
	bool made;
	int r;

	mkdir(DFW_PIN_ROOT, 0755);
	made = mkdir(path, 0700) == 0;
	if (!made && errno != EEXIST) {
		if (errno == ENOENT)
			return -ESTALE;
		return -errno;
	}
	r = lock_folder(path, &folder);
	if (r == 0 && !made) {
		r = directory_remove(path);
		if (r < 0)
			return r;
		return -ESTALE;
	}
	if (r == 0)
		*lock = TAKE_FD(folder);
	if (r == -ENOENT)
		return -ESTALE;
	return r;
}

int pins_lock_or_make(const char *instance, int *lock)
{
	char path[PATH_MAX];
	int r = -ESTALE;

	for (int i = 0; i < TRIES && r == -ESTALE; i++) {
		r = pins_lock(instance, lock);
		if (r != -ENOENT)
			return r;
		r = make_unfinished(pins_unfinished_path(instance, NULL, path), lock);
	}
	if (r < 0)
		return fail_lock(instance, path, r);
	return 0;
}

int pins_lock_unfinished(const char *instance, int *lock)
{
	char path[PATH_MAX];
	int r = -ESTALE;

	for (int i = 0; i < TRIES && r == -ESTALE; i++)
		r = make_unfinished(pins_unfinished_path(instance, NULL, path), lock);
	if (r < 0)
		return fail_lock(instance, path, r);
	return 0;
}

/* ---- Another build's pins -------------------------------------------------------------------- */

int pins_move(const char *from, const char *to)
{
	char old[PATH_MAX], new[PATH_MAX];

	if (rename(pin_path(from, NULL, old), pin_path(to, NULL, new)) < 0)
		return fail_errno(-errno, "cannot rename %s to %s", old, new);
	return 0;
}

int pins_set_aside(const char *instance)
{
	char name[PREVIOUS_NAME_LEN], path[PATH_MAX];

	pins_unfinished_path(instance, PINS_JOINING, path);
	if (mkdir(path, 0700) < 0 && errno != EEXIST)
		return fail_errno(-errno, "%s", path);
	return pins_move(instance, pins_previous(instance, name));
}
