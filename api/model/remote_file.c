// SPDX-License-Identifier: GPL-2.0
/* Stores other hosts' vports on disk, so that groups stay complete while dfwsyncd is down. */
#include <fcntl.h>
#include <sys/random.h>

#include "file.h"
#include "json.h"
#include "log.h"
#include "remote_file.h"
#include "state_file.h"

/* The journal grows to this part of the list, so a rewrite costs each change a fixed share. */
#define JOURNAL_PART 8

/* Writes the path of a file into PATH_MAX bytes, and returns it. */
static const char *remote_path(const char *state_dir, const char *file, char *path)
{
	snprintf(path, PATH_MAX, "%s/%s", state_dir, file);
	return path;
}

/* ---- Reading --------------------------------------------------------------------------------- */

/* Collects the last change of each vport, if the journal is that of the list `number`. */
static int read_journal(const char *text, size_t bytes, json_int_t number, json_t *changes)
{
	const char *line = text, *end;

	for (; (end = memchr(line, '\n', bytes - (size_t)(line - text))); line = end + 1) {
		_cleanup_json_ json_t *json =
			json_loadb(line, (size_t)(end - line), JSON_DECODE_ANY, NULL);

		if (line == text ? !json_is_integer(json) : !json_is_object(json))
			return -EBADMSG;
		if (line == text && json_integer_value(json) != number)
			return 0;
		if (line != text && json_object_update(changes, json) < 0)
			return -ENOMEM;
	}
	return 0;
}

/* Returns a new list with the changes applied. NULL: no memory. */
static json_t *apply_changes(const json_t *vports, json_t *changes)
{
	_cleanup_json_ json_t *list = json_array();
	const char *uuid;
	json_t *vport;
	size_t i;
	int r = 0;

	json_array_foreach (vports, i, vport)
		if (!json_object_get(changes, json_text_or(vport, "uuid", "")))
			r |= json_array_append(list, vport);
	json_object_foreach (changes, uuid, vport)
		if (!json_is_null(vport))
			r |= json_array_append(list, vport);
	if (r < 0)
		return NULL;
	return json_incref(list);
}

/* Reads the journal first: a list that is newer than it has all of its changes. */
int remote_file_read(const char *state_dir, json_t **json)
{
	_cleanup_json_ json_t *list = NULL, *changes = json_object();
	_cleanup_free_ char *journal = NULL, *text = NULL;
	size_t journal_bytes = 0, bytes;
	const json_t *vports;
	char path[PATH_MAX];
	int r = file_read(remote_path(state_dir, REMOTE_VPORTS_JOURNAL, path), CONTROL_MAX_BYTES,
			  &journal, &journal_bytes);

	if (r == 0 || r == -ENOENT)
		r = file_read(remote_path(state_dir, REMOTE_VPORTS_FILE, path), CONTROL_MAX_BYTES,
			      &text, &bytes);
	if (r < 0)
		return r;
	list = json_loadb(text, bytes, 0, NULL);
	vports = json_object_get(list, "vports");
	if (!json_is_array(vports))
		return -EBADMSG;
	if (journal)
		r = read_journal(journal, journal_bytes, json_number(list, "journal"), changes);
	if (r == 0 && json_object_set_new(list, "vports", apply_changes(vports, changes)) < 0)
		r = -ENOMEM;
	if (r == 0)
		*json = TAKE_PTR(list);
	return r;
}

int remote_file_index(const char *state_dir, struct json_index *index, json_t *changes)
{
	_cleanup_free_ char *journal = NULL;
	char path[PATH_MAX];
	size_t bytes = 0;
	int r = file_read(remote_path(state_dir, REMOTE_VPORTS_JOURNAL, path), CONTROL_MAX_BYTES,
			  &journal, &bytes);

	if (r == 0 || r == -ENOENT)
		r = json_index_read(index, remote_path(state_dir, REMOTE_VPORTS_FILE, path));
	if (r == 0 && !json_is_array(json_object_get(index->rest, "vports")))
		r = -EBADMSG;
	if (r == 0 && journal)
		r = read_journal(journal, bytes, json_number(index->rest, "journal"), changes);
	return r;
}

int remote_file_restore(struct remote_vports *remote, const char *state_dir)
{
	_cleanup_json_ json_t *json = NULL;
	int r = remote_file_read(state_dir, &json);

	if (r == -ENOENT)
		return 0;
	if (r < 0)
		return fail_errno(r, "%s/" REMOTE_VPORTS_FILE " or its journal", state_dir);
	remote->unknown = json_is_true(json_object_get(json, "unknown"));
	r = remote_vports_put(remote, json_object_get(json, "vports"));
	if (r < 0)
		return r;
	return 0;
}

/* ---- Writing --------------------------------------------------------------------------------- */

/* Writes the whole list under a new number, which ends the journal. */
static int write_remote_list(struct remote_file *file, const struct remote_vports *remote,
			     const char *state_dir)
{
	_cleanup_json_ json_t *json = NULL;
	_cleanup_free_ char *text = NULL;
	char path[PATH_MAX];
	uint64_t random;
	int r;

	if (getrandom(&random, sizeof(random), 0) < 0)
		return -errno;
	/* JSON's numbers are exact up to 53 bits. */
	*file = (struct remote_file){.number = (json_int_t)(random >> 11 | 1)};
	json = json_pack("{s:o, s:o*, s:I}", "vports", remote_vports_json(remote), "unknown",
			 remote->unknown ? json_true() : NULL, "journal", file->number);
	text = json ? json_dumps(json, JSON_COMPACT) : NULL;
	if (!text)
		return -ENOMEM;
	r = file_replace(remote_path(state_dir, REMOTE_VPORTS_FILE, path), text, strlen(text));
	if (r == 0)
		unlink(remote_path(state_dir, REMOTE_VPORTS_JOURNAL, path));
	return r;
}

/* Returns the malloc'd line of the unsaved changes. NULL: no memory. */
static char *line_of_changes(const struct remote_vports *remote)
{
	_cleanup_json_ json_t *changes = json_object();
	_cleanup_free_ char *text = NULL;
	const char *key;
	json_t *value;
	char *line;

	json_object_foreach (remote->unsaved, key, value) {
		uint8_t uuid[16];
		const struct remote_vport *vport =
			uuid_parse(key, uuid) == 0 ? remote_vports_find(remote, uuid) : NULL;

		if (json_object_set(changes, key, vport ? vport->json : json_null()) < 0)
			return NULL;
	}
	text = json_dumps(changes, JSON_COMPACT);
	if (text && asprintf(&line, "%s\n", text) >= 0)
		return line;
	return NULL;
}

/* Appends one line to the journal, and syncs it. After an error the list must be written. */
static int append_changes(struct remote_file *file, const struct remote_vports *remote,
			  const char *state_dir)
{
	_cleanup_free_ char *line = line_of_changes(remote);
	_cleanup_close_ int fd = -1;
	char path[PATH_MAX], head[24];
	int r = line ? 0 : -ENOMEM;

	/* A few large vports could make a journal that no start can read. */
	file->bytes += line ? strlen(line) : 0;
	if (file->bytes > CONTROL_MAX_BYTES / JOURNAL_PART)
		return -EFBIG;
	remote_path(state_dir, REMOTE_VPORTS_JOURNAL, path);
	snprintf(head, sizeof(head), "%" JSON_INTEGER_FORMAT "\n", file->number);
	if (r == 0 && file->changes == 0)
		r = file_replace(path, head, strlen(head));
	if (r < 0)
		return r;
	file->changes += json_object_size(remote->unsaved);
	fd = open(path, O_WRONLY | O_APPEND | O_CLOEXEC | O_NOFOLLOW);
	r = fd < 0 ? -errno : write_all(fd, line, strlen(line));
	if (r == 0 && fdatasync(fd) < 0)
		return -errno;
	return r;
}

/* A failure affects only the next start, which would use an outdated list. */
void remote_file_save(struct remote_file *file, struct remote_vports *remote, const char *state_dir,
		      bool whole)
{
	int r = 0;

	if (whole || !remote->unsaved ||
	    file->changes + json_object_size(remote->unsaved) > remote->nr / JOURNAL_PART ||
	    append_changes(file, remote, state_dir) < 0)
		r = write_remote_list(file, remote, state_dir);
	if (r < 0)
		log_errno(r, "cannot write %s/" REMOTE_VPORTS_FILE, state_dir);
	json_decref(remote->unsaved);
	remote->unsaved = r == 0 ? json_object() : NULL;
}
