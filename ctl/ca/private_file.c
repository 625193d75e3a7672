// SPDX-License-Identifier: GPL-2.0
/* Writes secrets safely into folders that other users can write to. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "ctl/ca/private_file.h"

bool private_file_is_special(const char *path)
{
	struct stat node;

	return lstat(path, &node) == 0 && !S_ISREG(node.st_mode);
}

int private_file_open(const char *path, struct prepared_file *file)
{
	int fd;

	snprintf(file->path, sizeof(file->path), "%s", path);
	snprintf(file->temporary, sizeof(file->temporary), "%s.XXXXXX", path);
	fd = mkostemp(file->temporary, O_CLOEXEC);
	if (fd >= 0)
		return fd;
	file->temporary[0] = '\0';
	return -errno;
}

int private_file_write(const char *path, const char *text)
{
	_cleanup_prepared_ struct prepared_file file = {};
	_cleanup_close_ int fd = private_file_open(path, &file);

	if (fd < 0)
		return fd;
	if (dprintf(fd, "%s", text) < 0 || fsync(fd) < 0)
		return -errno;
	return file_commit(&file);
}
