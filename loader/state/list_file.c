// SPDX-License-Identifier: GPL-2.0
/* A file with a JSON list whose entries are changed in place, safely against crashes. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/statvfs.h>

#include "api/model/state_file.h"
#include "file.h"
#include "json.h"
#include "list_file.h"

#define END	  "\n]}\n"
#define END_BYTES (sizeof(END) - 1)
#define NAME	  "\n{\"name\":\""
#define FIRST	  1  /* the sector of the entry without a comma */
#define SHORT	  64 /* entries of a list that keeps its order */

/* ---- The whole file -------------------------------------------------------------------------- */

/* The space grows with the list, so writing the whole file costs each added entry a fixed share. */
static size_t spare_sectors(size_t entries)
{
	return 16 + entries / 8;
}

static size_t sectors_of_entry(const json_t *entry)
{
	return (json_dumpb(entry, NULL, 0, JSON_COMPACT) + 2) / SECTOR_BYTES + 1;
}

/* Fills the entry's sectors. No JSON value has a line feed, so one ends only its last sector. */
static void put_list_entry(const json_t *entry, bool first, char *text, size_t sectors)
{
	const size_t bytes = sectors * SECTOR_BYTES;

	memset(text, ' ', bytes);
	text[0] = first ? ' ' : ',';
	text[1] = text[bytes - 1] = '\n';
	json_dumpb(entry, text + 2, bytes - 3, JSON_COMPACT);
}

char *list_file_text(const char *name, const json_t *list, size_t *bytes)
{
	const size_t nr = json_array_size(list);
	/* Removing the first entry takes a rewrite. Entries tend to go from one end of a list. */
	const size_t start = nr > SHORT ? nr / 2 : 0;
	_cleanup_free_ size_t *sectors = calloc(nr + 1, sizeof(*sectors));
	size_t end = FIRST + spare_sectors(nr), used = FIRST;
	char *text;

	for (size_t i = 0; sectors && i < nr; i++)
		end += sectors[i] = sectors_of_entry(json_array_get(list, i));
	end *= SECTOR_BYTES;
	text = sectors ? malloc(end + sizeof(END)) : NULL;
	if (!text)
		return NULL;
	memset(text, ' ', end);
	text[sprintf(text, "{\"%s\": [", name)] = ' ';
	text[SECTOR_BYTES - 1] = '\n';
	for (size_t i = 0; i < nr; i++) {
		const size_t at = (start + i) % nr;

		put_list_entry(json_array_get(list, at), i == 0, text + used * SECTOR_BYTES,
			       sectors[at]);
		used += sectors[at];
	}
	strcpy(text + end, END);
	*bytes = end + END_BYTES;
	return text;
}

/* ---- The map of the sectors ------------------------------------------------------------------ */

void list_file_forget(struct list_file *file)
{
	json_decref(file->sectors);
	json_decref(file->blanks);
	*file = (struct list_file){};
}

static bool is_blank(const char *sector)
{
	return sector[0] == ' ' && memcmp(sector, sector + 1, SECTOR_BYTES - 1) == 0;
}

/* Returns the length of the name of the entry that begins in the sector, or 0. */
static size_t name_bytes(const char *sector)
{
	const char *name = sector + sizeof(NAME);
	const char *end = memchr(name, '"', SECTOR_BYTES - sizeof(NAME));

	return end && memcmp(sector + 1, NAME, sizeof(NAME) - 1) == 0 ? (size_t)(end - name) : 0;
}

/* False: the file is unreadable, or another program has laid it out. */
static bool read_sectors(struct list_file *file, const char *path)
{
	_cleanup_free_ char *text = NULL;
	size_t bytes;
	int r = 0;

	if (file_read(path, CONTROL_MAX_BYTES, &text, &bytes) < 0 || bytes < SECTOR_BYTES ||
	    strcmp(text + bytes - bytes % SECTOR_BYTES, END) != 0 ||
	    strchr(text, '\n') != text + SECTOR_BYTES - 1)
		return false;
	*file = (struct list_file){json_object(), json_array()};
	for (size_t i = bytes / SECTOR_BYTES; i-- > FIRST && r == 0;) {
		const char *sector = text + i * SECTOR_BYTES;
		const size_t length = name_bytes(sector);

		if (is_blank(sector))
			r = json_array_append_new(file->blanks, json_integer((json_int_t)i));
		else if (length)
			r = json_object_setn_new(
				file->sectors, sector + sizeof(NAME), length,
				json_integer(sector[SECTOR_BYTES - 1] == '\n' ? (json_int_t)i : 0));
	}
	if (r < 0)
		list_file_forget(file);
	return r == 0;
}

/* ---- One sector ------------------------------------------------------------------------------ */

/* A file system that copies on write needs space even to overwrite. The caller should learn of a
 * full disk before it changes anything. */
static bool has_space(int fd)
{
	struct statvfs stat;

	return fstatvfs(fd, &stat) == 0 && stat.f_bavail > 0;
}

/* Whether the sector has the entry of this name, or with NULL is blank. Somebody else may have
 * replaced the file. */
static bool sector_holds(const struct list_write *write, const char *name)
{
	char text[SECTOR_BYTES];

	if (pread(write->fd, text, sizeof(text), write->sector * SECTOR_BYTES) != sizeof(text))
		return false;
	if (name)
		return name_bytes(text) == strlen(name) && text[SECTOR_BYTES - 1] == '\n' &&
		       memcmp(text + sizeof(NAME), name, strlen(name)) == 0;
	return is_blank(text);
}

bool list_write_prepare(struct list_file *file, const char *path, const char *name,
			const json_t *entry, struct list_write *write)
{
	const json_t *own;

	if ((entry && sectors_of_entry(entry) > 1) || (!file->sectors && !read_sectors(file, path)))
		return false;
	own = json_object_get(file->sectors, name);
	write->sector = json_integer_value(
		own ?: json_array_get(file->blanks, json_array_size(file->blanks) - 1));
	if (!write->sector || (!entry && (!own || write->sector == FIRST)))
		return false;
	if (entry)
		put_list_entry(entry, write->sector == FIRST, write->text, 1);
	else
		memset(write->text, ' ', SECTOR_BYTES);
	write->fd = open(path, O_RDWR | O_CLOEXEC | O_NOFOLLOW);
	return write->fd >= 0 && has_space(write->fd) && sector_holds(write, own ? name : NULL);
}

/* Returns 0, or -1 without memory. */
static int note_sector(struct list_file *file, const char *name, const struct list_write *write)
{
	int r;

	if (is_blank(write->text)) {
		r = json_object_del(file->sectors, name);
		if (r != 0)
			return r;
		return json_array_append_new(file->blanks, json_integer(write->sector));
	}
	if (json_object_get(file->sectors, name))
		return 0;
	r = json_array_remove(file->blanks, json_array_size(file->blanks) - 1);
	if (r != 0)
		return r;
	return json_object_set_new(file->sectors, name, json_integer(write->sector));
}

int list_write_commit(struct list_file *file, const char *name, const struct list_write *write)
{
	const ssize_t written =
		pwrite(write->fd, write->text, SECTOR_BYTES, write->sector * SECTOR_BYTES);
	int r = 0;

	if (written < 0)
		r = -errno;
	else if (written != SECTOR_BYTES)
		r = -EIO;

	if (r == 0 && fdatasync(write->fd) < 0)
		r = -errno;
	if (r < 0 || note_sector(file, name, write) < 0)
		list_file_forget(file);
	return r;
}
