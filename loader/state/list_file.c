// SPDX-License-Identifier: GPL-2.0
#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "list_file.h"

#define END	  "\n]}\n"
#define END_BYTES (sizeof(END) - 1)

/* The space grows with the list, so writing the whole file costs each added entry a fixed share. */
static size_t spare_sectors(size_t entries)
{
	return 16 + entries / 8;
}

/* Puts each entry on a line of its own, and returns the bytes. With NULL it only counts them. */
static size_t put_list_entry(const json_t *entry, bool first, char *text)
{
	if (!text)
		return 2 + json_dumpb(entry, NULL, 0, JSON_COMPACT);
	text[0] = first ? ' ' : ',';
	text[1] = '\n';
	return 2 + json_dumpb(entry, text + 2, SSIZE_MAX, JSON_COMPACT);
}

char *list_file_text(const char *name, const json_t *list, size_t *bytes)
{
	size_t used = strlen(name) + strlen("{\"\": ["), end, i;
	const json_t *entry;
	char *text;

	json_array_foreach (list, i, entry)
		used += put_list_entry(entry, i == 0, NULL);
	end = (used / SECTOR_BYTES + 1 + spare_sectors(json_array_size(list))) * SECTOR_BYTES;
	text = malloc(end + sizeof(END));
	if (!text)
		return NULL;
	used = (size_t)sprintf(text, "{\"%s\": [", name);
	json_array_foreach (list, i, entry)
		used += put_list_entry(entry, i == 0, text + used);
	memset(text + used, ' ', end - used);
	strcpy(text + end, END);
	*bytes = end + END_BYTES;
	return text;
}

/* The sector's last character that is not white space: ' ' if it is blank, NUL if unreadable. */
static char last_character(int fd, off_t sector)
{
	char text[SECTOR_BYTES];

	if (pread(fd, text, sizeof(text), sector * SECTOR_BYTES) != sizeof(text))
		return '\0';
	for (size_t i = sizeof(text); i-- > 0;)
		if (!isspace((unsigned char)text[i]))
			return text[i];
	return ' ';
}

/* The first blank sector. 0: there is none, or another program has laid the file out. */
static off_t find_blank(int fd)
{
	char end[sizeof(END)] = "";
	off_t low = 0, high, sectors;
	struct stat stat;

	if (fstat(fd, &stat) < 0)
		return 0;
	high = sectors = stat.st_size / SECTOR_BYTES;
	if (pread(fd, end, sizeof(end), sectors * SECTOR_BYTES) != END_BYTES ||
	    strcmp(end, END) != 0)
		return 0;
	while (low < high) {
		off_t middle = (low + high) / 2;

		if (last_character(fd, middle) == ' ')
			high = middle;
		else
			low = middle + 1;
	}
	return low < sectors ? low : 0;
}

/* A file system that copies on write needs space even to overwrite. The caller should learn of a
 * full disk before it changes anything. */
static bool has_space(int fd)
{
	struct statvfs stat;

	return fstatvfs(fd, &stat) == 0 && stat.f_bavail > 0;
}

bool list_append_prepare(const char *path, const json_t *entry, struct list_append *append)
{
	off_t sector;
	char before;

	if (put_list_entry(entry, false, NULL) > SECTOR_BYTES)
		return false;
	append->fd = open(path, O_RDWR | O_CLOEXEC | O_NOFOLLOW);
	sector = append->fd >= 0 && has_space(append->fd) ? find_blank(append->fd) : 0;
	if (!sector)
		return false;
	before = last_character(append->fd, sector - 1);
	append->offset = sector * SECTOR_BYTES;
	memset(append->sector, ' ', SECTOR_BYTES);
	put_list_entry(entry, before == '[', append->sector);
	return before == '[' || before == '}';
}

int list_append_commit(const struct list_append *append)
{
	ssize_t written = pwrite(append->fd, append->sector, SECTOR_BYTES, append->offset);

	if (written != SECTOR_BYTES)
		return written < 0 ? -errno : -EIO;
	return fdatasync(append->fd) < 0 ? -errno : 0;
}
