// SPDX-License-Identifier: GPL-2.0
/* Reads files, replaces them atomically, and makes and removes directories. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/vfs.h>

#include "common/base/file.h"

#define PROC_BYTES 4096

int write_all(int fd, const char *data, size_t bytes)
{
	while (bytes > 0) {
		ssize_t written = write(fd, data, bytes);

		if (written < 0 && errno == EINTR)
			continue;
		if (written < 0)
			return -errno;
		data += written;
		bytes -= (size_t)written;
	}
	return 0;
}

int file_prepare(const char *path, const void *data, size_t bytes, struct prepared_file *prepared)
{
	_cleanup_prepared_ struct prepared_file new = {};
	_cleanup_close_ int fd = -1;
	int r;

	if (snprintf(new.path, sizeof(new.path), "%s", path) >= (int)sizeof(new.path) ||
	    snprintf(new.temporary, sizeof(new.temporary), "%s.new", path) >=
		    (int)sizeof(new.temporary))
		return -ENAMETOOLONG;

	fd = open(new.temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600);
	if (fd < 0)
		return -errno;
	r = write_all(fd, data, bytes);
	if (r < 0)
		return r;
	if (fsync(fd) < 0)
		return -errno;

	*prepared = new;
	new.temporary[0] = '\0';
	return 0;
}

static int sync_directory_of(const char *path)
{
	_cleanup_close_ int fd = -1;
	char directory[PATH_MAX];

	snprintf(directory, sizeof(directory), "%s", path);
	fd = open(dirname(directory), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0 || fsync(fd) < 0)
		return -errno;
	return 0;
}

int file_commit(struct prepared_file *prepared)
{
	if (rename(prepared->temporary, prepared->path) < 0)
		return -errno;
	prepared->temporary[0] = '\0';
	return sync_directory_of(prepared->path);
}

void file_discard(struct prepared_file *prepared)
{
	if (prepared->temporary[0])
		unlink(prepared->temporary);
	prepared->temporary[0] = '\0';
}

int file_replace(const char *path, const void *data, size_t bytes)
{
	_cleanup_prepared_ struct prepared_file prepared = {};
	int r = file_prepare(path, data, bytes, &prepared);

	if (r < 0)
		return r;
	return file_commit(&prepared);
}

int file_read(const char *path, size_t longest, char **data, size_t *bytes)
{
	return file_read_flags(path, 0, longest, data, bytes);
}

int file_read_flags(const char *path, int flags, size_t longest, char **data, size_t *bytes)
{
	_cleanup_free_ char *content = NULL;
	_cleanup_close_ int fd = -1;
	struct stat stat;
	size_t used = 0, size;

	fd = open(path, O_RDONLY | O_CLOEXEC | flags);
	if (fd < 0 || fstat(fd, &stat) < 0)
		return -errno;
	if (S_ISDIR(stat.st_mode))
		return -EISDIR;
	if (!S_ISREG(stat.st_mode))
		return -EINVAL;
	if ((unsigned long long)stat.st_size > longest)
		return -EFBIG;
	if (stat.st_size)
		size = (size_t)stat.st_size;
	else if (longest < PROC_BYTES)
		size = longest;
	else
		size = PROC_BYTES;
	content = malloc(size + 1);
	if (!content)
		return -ENOMEM;

	while (used < size) {
		ssize_t got = read(fd, content + used, size - used);

		if (got < 0 && errno == EINTR)
			continue;
		if (got < 0)
			return -errno;
		if (got == 0)
			break;
		used += (size_t)got;
	}
	content[used] = '\0';
	*data = TAKE_PTR(content);
	*bytes = used;
	return 0;
}

int64_t file_system_free(const char *path)
{
	struct statfs fs;

	if (statfs(path, &fs) < 0 || fs.f_flags & ST_RDONLY || (fs.f_files && !fs.f_ffree))
		return 0;
	/* A file system without a size limit reports 0 blocks. */
	if (fs.f_blocks)
		return (int64_t)fs.f_bavail * fs.f_bsize;
	return INT64_MAX;
}

int directory_make(const char *path, mode_t mode)
{
	char part[PATH_MAX];
	struct stat made;

	if (snprintf(part, sizeof(part), "%s", path) >= (int)sizeof(part))
		return -ENAMETOOLONG;
	for (char *slash = strchr(part + 1, '/'); slash; slash = strchr(slash + 1, '/')) {
		*slash = '\0';
		if (mkdir(part, 0755) < 0 && errno != EEXIST)
			return -errno;
		*slash = '/';
	}
	if (mkdir(part, mode) < 0 && errno != EEXIST)
		return -errno;
	/* A read-only file system refuses even a chmod that changes nothing. */
	if (stat(part, &made) == 0 && S_ISDIR(made.st_mode) && (made.st_mode & 07777) == mode)
		return 0;
	if (chmod(part, mode) < 0)
		return -errno;
	return 0;
}

int directory_clear(const char *path, const char *but)
{
	DIR *dir = opendir(path);
	struct dirent *entry;
	int r = 0;

	if (!dir) {
		if (errno != ENOENT)
			return -errno;
		return 0;
	}
	while (r == 0 && (entry = readdir(dir))) {
		if (entry->d_name[0] == '.' || strncmp(entry->d_name, but, strlen(but)) == 0)
			continue;
		if (unlinkat(dirfd(dir), entry->d_name, 0) < 0 && errno != ENOENT)
			r = -errno;
	}
	closedir(dir);
	/* EBUSY and EROFS: systemd has mounted the folder for a service, and keeps it. */
	if (r == 0 && rmdir(path) < 0 && errno != ENOTEMPTY && errno != ENOENT && errno != EBUSY &&
	    errno != EROFS)
		r = -errno;
	return r;
}

static int remove_one(const char *path, const struct stat *stat, int kind, struct FTW *walk)
{
	(void)stat;
	(void)kind;
	(void)walk;
	if (remove(path) < 0 && errno != ENOENT)
		return -errno;
	return 0;
}

int directory_remove(const char *path)
{
	struct stat stat;
	int r;

	if (lstat(path, &stat) < 0) {
		if (errno != ENOENT)
			return -errno;
		return 0;
	}
	r = nftw(path, remove_one, 16, FTW_DEPTH | FTW_PHYS | FTW_MOUNT);
	if (r == -1)
		return -errno;
	return r;
}

#define FIRST_STREAM_BYTES ((size_t)64 << 10)

int file_read_stream(int fd, size_t longest, char **text, size_t *nr)
{
	size_t used = 0, room = MIN(longest + 1, FIRST_STREAM_BYTES);
	_cleanup_free_ char *buffer = malloc(room);
	ssize_t got;

	if (!buffer)
		return -ENOMEM;
	while ((got = read(fd, buffer + used, room - used)) != 0) {
		if (got < 0 && errno != EINTR)
			return -errno;
		used += got > 0 ? (size_t)got : 0;
		if (used > longest)
			return -EFBIG;
		if (used == room) {
			char *larger;

			room = MIN(longest + 1, 2 * room);
			larger = realloc(buffer, room);
			if (!larger)
				return -ENOMEM;
			buffer = larger;
		}
	}
	buffer[used] = '\0';
	*text = TAKE_PTR(buffer);
	*nr = used;
	return 0;
}

size_t file_nul_line(const char *text, size_t bytes)
{
	size_t line = 1;

	for (size_t i = 0; i < bytes; i++) {
		if (text[i] == '\0')
			return line;
		if (text[i] == '\n')
			line++;
	}
	return 0;
}

int file_read_input(const char *path, size_t longest, char **text, size_t *nr)
{
	if (strcmp(path, "-") == 0)
		return file_read_stream(STDIN_FILENO, longest, text, nr);
	return file_read(path, longest, text, nr);
}

const char *path_in(const char *folder, const char *name, char path[PATH_MAX])
{
	snprintf(path, PATH_MAX, "%s/%s", folder, name);
	return path;
}

bool directory_has(const char *folder, const char *name)
{
	char path[PATH_MAX];

	return access(path_in(folder, name, path), F_OK) == 0;
}
