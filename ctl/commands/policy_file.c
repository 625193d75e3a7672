// SPDX-License-Identifier: GPL-2.0
#include <fcntl.h>

#include "api/ops/policy.h"
#include "ctl/cli/complain.h"
#include "ctl/cli/input.h"
#include "ctl/cli/output.h"
#include "file.h"
#include "policy.h"
#include "policy/followed.h"

#define STDIN_NAME "<stdin>"

/* JSON cannot hold invalid UTF-8. Such a text is left out, and the parser reports the position. */
static int add_text(json_t *files, const char *name, const char *text, size_t bytes)
{
	json_t *file;

	if (bundle_text(files, name))
		return 0;
	file = json_pack("{s:s, s:o?}", "name", name, "text", json_stringn(text, bytes));
	return json_array_append_new(files, file) < 0 ? -ENOMEM : 0;
}

struct file_reading {
	json_t *files;	     /* those read so far */
	const json_t *known; /* texts that take the place of files on disk */
};

/* The policy library's reader of files on disk; `data` is a struct file_reading. */
static int read_policy_file(void *data, const char *from, const char *name, char **text,
			    size_t *bytes, char **resolved)
{
	bool standard_input = !from && strcmp(name, "-") == 0;
	_cleanup_free_ char *path = bundle_resolve(from, standard_input ? STDIN_NAME : name);
	_cleanup_free_ char *read = NULL;
	const struct file_reading *reading = data;
	const json_t *known = path ? bundle_text(reading->known, path) : NULL;
	_cleanup_close_ int fd = -1;
	int r;

	if (!path)
		return -ENOMEM;
	if (known) {
		*bytes = json_string_length(known);
		read = malloc(*bytes + 1);
		r = read && memcpy(read, json_string_value(known), *bytes) ? 0 : -ENOMEM;
	} else if (file_is_followed(path)) {
		/* The operations fill it in. */
		*bytes = 0;
		read = strdup("");
		r = read ? 0 : -ENOMEM;
	} else {
		fd = standard_input ? fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0)
				    : open(path, O_RDONLY | O_CLOEXEC);
		r = fd < 0 ? -errno : file_read_stream(fd, POLICY_MAX_BYTES, &read, bytes);
	}
	if (r == 0)
		r = add_text(reading->files, path, read, *bytes);
	if (r < 0)
		return r;
	*text = TAKE_PTR(read);
	*resolved = TAKE_PTR(path);
	return 0;
}

void print_policy_errors(const struct policy_errors *errors, bool json)
{
	policy_errors_print(errors, stderr);
	if (json && errors->nr)
		print_json(policy_check_result(errors));
}

enum exit_status bundle_read(const char *file, const json_t *known, bool json, json_t **bundle)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_policy_ struct policy *policy = NULL;
	json_t *files = json_array();
	struct file_reading reading = {files, json_object_get(known, "files")};
	struct policy_reader reader = {.read = read_policy_file, .data = &reading};
	int r;

	*bundle = json_pack("{s:s, s:o}", "main", strcmp(file, "-") == 0 ? STDIN_NAME : file,
			    "files", files);
	if (!*bundle)
		return complain_input("FILE: '%s' is not UTF-8 text", file);
	r = policy_parse(&reader, file, &policy, &errors)
		    ?: bundle_set_time(*bundle, &policy, &errors);
	if (r < 0 && r != -EINVAL)
		return complain_failure("%s: %s", file, strerror(-r));
	print_policy_errors(&errors, json);
	return r < 0 ? EXIT_INPUT : EXIT_DONE;
}

/* Accepts only regular files: a pipe could not be read again. */
json_t *bundle_read_alone(const char *file)
{
	_cleanup_free_ char *text = NULL;
	size_t bytes;

	if (strcmp(file, "-") == 0 || file_read(file, POLICY_MAX_BYTES, &text, &bytes) < 0 ||
	    memmem(text, bytes, "include", strlen("include")))
		return NULL;
	return bundle_of_text(file, json_stringn(text, bytes));
}

json_t *bundle_file_named(const json_t *bundle, const char *name)
{
	json_t *file, *found = NULL;
	size_t i, nr = 0;

	json_array_foreach (json_object_get(bundle, "files"), i, file) {
		if (strcmp(json_text(file, "name"), name) == 0 ||
		    (i == 0 && strcmp(json_text(bundle, "main"), name) == 0))
			return file;
		if (strcmp(basename(json_text(file, "name")), name) == 0 && nr++ == 0)
			found = file;
	}
	if (nr == 1)
		return found;
	complain("'%s' is not the name of one file of the policy, which has:", name);
	json_array_foreach (json_object_get(bundle, "files"), i, file)
		complain_line(json_text(file, "name"));
	return NULL;
}
