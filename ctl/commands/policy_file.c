// SPDX-License-Identifier: GPL-2.0
/* Reads a policy file and its includes from the disk into a bundle. */
#include <fcntl.h>

#include "ctl/cli/value.h"
#include "ops/policy/policy.h"
#include "ctl/cli/error_output.h"
#include "ctl/cli/output.h"
#include "common/base/file.h"
#include "common/base/text_file.h"
#include "ctl/commands/policy.h"
#include "policy/followed.h"

#define STDIN_NAME "<stdin>"

struct file_reading {
	struct arena *arena;
	struct policy_bundle *bundle;	   /* the files read so far */
	const struct policy_bundle *known; /* texts that take the place of files on disk */
};

/* The policy library's reader of files on disk; `data` is a struct file_reading. */
static int read_policy_file(void *data, const char *from, const char *name, char **text,
			    size_t *bytes, char **resolved)
{
	bool standard_input = !from && strcmp(name, "-") == 0;
	_cleanup_free_ char *path = bundle_resolve(from, standard_input ? STDIN_NAME : name);
	_cleanup_free_ char *read = NULL;
	const struct file_reading *reading = data;
	const char *known = NULL;
	_cleanup_close_ int fd = -1;
	int r = 0;

	if (!path)
		return -ENOMEM;
	if (reading->known)
		known = bundle_text(reading->known, path);
	if (known) {
		*bytes = strlen(known);
		read = must_have(strdup(known));
	} else if (file_is_followed(path)) {
		/* dfw-follow generates this file, and each host has its own. */
		*bytes = 0;
		read = must_have(strdup(""));
	} else {
		if (standard_input)
			fd = fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0);
		else
			fd = open(path, O_RDONLY | O_CLOEXEC);
		if (fd < 0)
			return -errno;
		r = file_read_stream(fd, POLICY_MAX_BYTES, &read, bytes);
	}
	if (r < 0)
		return r;
	text_end_lines(read, *bytes);
	if (!bundle_text(reading->bundle, path))
		*list_push(reading->arena, &reading->bundle->files) =
			(struct bundle_file){arena_strdup(reading->arena, path),
					     arena_copy(reading->arena, read, *bytes)};
	*text = TAKE_PTR(read);
	*resolved = TAKE_PTR(path);
	return 0;
}

void print_policy_errors(const struct policy_errors *errors, bool json)
{
	_cleanup_arena_ struct arena arena = {};
	const struct policy_check_result result = describe_policy_errors(&arena, errors);

	policy_errors_print(errors, stderr);
	if (json && errors->nr)
		print_json(record_encode(policy_check_result, &result));
}

enum exit_status bundle_read(struct arena *arena, const char *file,
			     const struct policy_bundle *known, bool json,
			     struct policy_bundle *bundle)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_policy_ struct policy *policy = NULL;
	struct file_reading reading = {arena, bundle, known};
	struct policy_reader reader = {.read = read_policy_file, .data = &reading};
	int r;

	*bundle = (struct policy_bundle){.main = streq(file, "-") ? STDIN_NAME : file};
	if (check_utf8(file))
		return input_error("FILE: '%s' is not UTF-8 text", file);
	r = policy_parse(&reader, file, &policy, &errors);
	if (r < 0 && r != -EINVAL)
		return command_error("%s: %s", file, strerror(-r));
	print_policy_errors(&errors, json);
	if (r < 0)
		return EXIT_INPUT;
	return EXIT_DONE;
}

/* Makes a bundle of a file without includes, and does not parse it. Accepts only regular files,
 * since after a failure the caller reads the file again, which a pipe does not allow. */
bool bundle_read_alone(struct arena *arena, const char *file, struct policy_bundle *bundle)
{
	_cleanup_free_ char *text = NULL;
	size_t bytes;

	if (strcmp(file, "-") == 0 || file_read(file, POLICY_MAX_BYTES, &text, &bytes) < 0 ||
	    memmem(text, bytes, "include", strlen("include")))
		return false;
	text_end_lines(text, bytes);
	*bundle = bundle_of_text(arena, file, arena_copy(arena, text, bytes));
	return !check_utf8(file) && !check_utf8(text) && strlen(text) == bytes;
}

struct bundle_file *bundle_file_named(const struct policy_bundle *bundle, const char *name)
{
	struct bundle_file *found = NULL;
	size_t nr_found = 0;

	if (streq(bundle->main, name) && bundle->files.nr)
		return &bundle->files.items[0];
	list_for_each (file, &bundle->files) {
		if (streq(file->name, name))
			return file;
		if (streq(basename(file->name), name)) {
			found = file;
			nr_found++;
		}
	}
	if (nr_found == 1)
		return found;
	print_error("'%s' is not the name of one file of the policy, which has:", name);
	list_for_each (file, &bundle->files)
		print_error_line(file->name);
	return NULL;
}
