// SPDX-License-Identifier: GPL-2.0
/* Makes the entries of a host's audit log, and writes and reads its files. */
#include <fcntl.h>
#include <limits.h>
#include <pwd.h>
#include <sys/stat.h>

#include <dfw/api.h>

#include "api/pins/event_text.h"
#include "api/pins/view_pins.h"
#include "audit_log.h"
#include "control.h"
#include "file.h"
#include "json.h"
#include "prefix_list.h"
#include "log.h"

#define LOGIN_UID      "/proc/self/loginuid"
#define NAME_BYTES     128
#define ARGUMENT_BYTES 1024 /* the size of one argument, as JSON */
#define MOST_ARGUMENTS 32
#define MOST_QUEUED    1024

static char acting_user[NAME_BYTES];

void audit_act_as(const char *name, const char *token_id)
{
	char host[65] = "?";

	gethostname(host, sizeof(host) - 1);
	acting_user[0] = '\0';
	if (name)
		snprintf(acting_user, sizeof(acting_user), "%.64s@%.44s/%.16s", name, host,
			 token_id);
}

const char *audit_user(void)
{
	static char name[NAME_BYTES];
	const char *user = getenv("SUDO_USER");
	_cleanup_free_ char *text = NULL;
	const struct passwd *entry;
	char host[65] = "?";
	uid_t login = (uid_t)-1; /* also the kernel's value without a login */
	size_t bytes;

	if (acting_user[0] || name[0])
		return acting_user[0] ? acting_user : name;
	gethostname(host, sizeof(host) - 1);
	if (file_read(LOGIN_UID, 32, &text, &bytes) == 0 && bytes)
		login = (uid_t)strtoul(text, NULL, 10);
	/* After a login as root, sudo knows the user better. */
	if ((login != (uid_t)-1 && login != 0) || !user || !user[0]) {
		if (login == (uid_t)-1)
			login = getuid();
		entry = getpwuid(login);
		user = entry ? entry->pw_name : NULL;
	}
	if (user)
		snprintf(name, sizeof(name), "%.60s@%s", user, host);
	else
		snprintf(name, sizeof(name), "%u@%s", login, host);
	return name;
}

/* ---- Entries --------------------------------------------------------------------------------- */

/* Returns at most `most` bytes of a text as a string, with "..." for the rest; null for NULL. */
static json_t *clipped_text(const char *text, size_t most)
{
	if (!text || strlen(text) <= most)
		return json_string(text) ?: json_null();
	while (most && (text[most] & 0xc0) == 0x80)
		most--;
	return json_sprintf("%.*s...", (int)most, text) ?: json_null();
}

/* Returns the value, or the start of its JSON as a text. */
static json_t *clipped_value(json_t *value)
{
	char text[ARGUMENT_BYTES + 2] = "";

	if (json_is_string(value))
		return clipped_text(json_string_value(value), ARGUMENT_BYTES);
	if (json_dumpb(value, NULL, 0, JSON_COMPACT | JSON_ENCODE_ANY) <= ARGUMENT_BYTES)
		return json_incref(value);
	/* This writes only whole tokens. */
	json_dumpb(value, text, ARGUMENT_BYTES, JSON_COMPACT);
	return json_sprintf("%s... (%zu in all)", text,
			    json_array_size(value) ?: json_object_size(value));
}

/* Returns an argument as the log shows it. */
static json_t *logged_value(const char *key, json_t *value)
{
	if (strcmp(key, "confirm") == 0)
		return json_integer(json_number(value, "seconds"));
	if (strcmp(key, "members") == 0 && json_is_string(value))
		return json_sprintf("... (%zu in all)", prefix_list_packed(value));
	return clipped_value(value);
}

json_t *audit_begin(const char *operation, const json_t *request)
{
	/* Whole policies are in the history. The others are the protocol's own. */
	static const char left_out[] = ",files,who,base,base_object,sender,";
	const json_t *given = json_object_get(request, "arguments");
	json_t *arguments = json_object(), *value;
	char time[EVENT_TIME_LEN], word[40];
	const char *key;

	json_object_foreach ((json_t *)given, key, value)
		if (snprintf(word, sizeof(word), ",%s,", key) < (int)sizeof(word) &&
		    !strstr(left_out, word) && !json_is_null(value) &&
		    json_object_size(arguments) < MOST_ARGUMENTS)
			json_object_set_new(arguments, key, logged_value(key, value));
	return json_pack("{s:s, s:o, s:s?, s:s, s:o, s:b}", "time",
			 event_time(event_time_us(monotonic_ns()), time), "who",
			 clipped_text(json_text(request, "by"), NAME_BYTES), "from",
			 json_text(request, "from"), "operation", operation, "arguments", arguments,
			 "idle", json_is_true(json_object_get(given, "dry_run")));
}

bool audit_end(json_t *entry, const json_t *reply)
{
	const json_t *result = json_object_get(reply, "result");
	const bool done = result && json_number(reply, "status") == DFW_DONE;
	const bool idle = json_is_true(json_object_get(entry, "idle")) ||
			  json_is_false(json_object_get(result, "changed"));
	const char *outcome = "failed";

	if (done)
		outcome = "done";
	else if (json_number(reply, "status") == DFW_WRONG_INPUT)
		outcome = "refused";
	json_object_del(entry, "idle");
	json_object_set_new(entry, "outcome", json_string(outcome));
	if (!done)
		json_object_set_new(entry, "error",
				    clipped_text(json_text(reply, "error"), ARGUMENT_BYTES));
	if (json_number(result, "generation"))
		json_object_set(entry, "generation", json_object_get(result, "generation"));
	return entry && !(done && idle);
}

void audit_tell(const json_t *entry)
{
	_cleanup_free_ char *text = json_dumps(entry, JSON_COMPACT | JSON_ENSURE_ASCII);

	log_info("audit: %s", text ?: "no memory");
}

/* ---- Files ----------------------------------------------------------------------------------- */

/* Writes the name of one of a log's two files to `path`, and returns it. */
static const char *audit_path(const char *instance, const char *log, bool older, char *path)
{
	snprintf(path, PATH_MAX, CONTROL_STATE_DIR "/%s/%s.log%s", instance, log,
		 older ? ".1" : "");
	return path;
}

/* A line that a crash or a full disk has cut short does not spoil the next one. */
static int append_audit_line(int fd, const char *text, off_t size)
{
	_cleanup_free_ char *line = NULL;
	char last = '\n';
	ssize_t written;
	int bytes;

	if (size && pread(fd, &last, 1, size - 1) < 0)
		return -errno;
	bytes = asprintf(&line, "%s%s\n", last == '\n' ? "" : "\n", text);
	if (bytes < 0) {
		line = NULL;
		return -ENOMEM;
	}
	file_reserve(fd, (size_t)size);
	written = write(fd, line, (size_t)bytes);
	if (written < 0)
		return -errno;
	if (written < bytes)
		return -ENOSPC;
	return 0;
}

int audit_append_to(const char *instance, const char *log, const json_t *entry)
{
	_cleanup_free_ char *text = json_dumps(entry, JSON_COMPACT);
	char path[PATH_MAX], older[PATH_MAX];
	_cleanup_close_ int fd = open(audit_path(instance, log, false, path),
				      O_RDWR | O_APPEND | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
	struct stat file = {};
	int r = -ENOMEM;

	if (fd < 0 || fstat(fd, &file) < 0)
		r = -errno;
	else if (text)
		r = append_audit_line(fd, text, file.st_size);
	if (file.st_size >= AUDIT_FILE_BYTES &&
	    rename(path, audit_path(instance, log, true, older)) < 0)
		r = -errno;
	if (r < 0)
		log_error("%s: an entry is lost: %s", path, strerror(-r));
	return r;
}

bool audit_append(const char *instance, const json_t *entry)
{
	const bool done = strcmp(json_text_or(entry, "outcome", ""), "done") == 0;

	audit_append_to(instance, done ? AUDIT_CHANGES : AUDIT_FAILURES, entry);
	return done;
}

void audit_enqueue(json_t **queue, json_t *entry)
{
	*queue = *queue ?: json_array();
	if (json_array_size(*queue) >= MOST_QUEUED)
		json_array_remove(*queue, 0);
	json_array_append(*queue, entry);
}

void audit_record(const char *instance, json_t *entry, json_t **queue)
{
	audit_tell(entry);
	if (audit_append(instance, entry))
		audit_enqueue(queue, entry);
}

bool audit_lines(const char *text, size_t end, int (*each)(json_t *entry, void *data), void *data)
{
	while (end) {
		const char *newline = memrchr(text, '\n', end - 1);
		const size_t begin = newline ? (size_t)(newline + 1 - text) : 0;
		_cleanup_json_ json_t *entry =
			json_loadb(text + begin, end - begin, JSON_ALLOW_NUL, NULL);

		if (json_text(entry, "time") && each(entry, data))
			return true;
		end = begin;
	}
	return false;
}

int audit_each(const char *instance, const char *log, int (*each)(json_t *entry, void *data),
	       void *data)
{
	for (int older = 0; older < 2; older++) {
		_cleanup_free_ char *text = NULL;
		char path[PATH_MAX];
		size_t end = 0;
		int r = file_read(audit_path(instance, log, older, path), CONTROL_MAX_BYTES, &text,
				  &end);

		if (r < 0 && r != -ENOENT)
			return r;
		if (audit_lines(text, end, each, data))
			break;
	}
	return 0;
}
