// SPDX-License-Identifier: GPL-2.0
/* Serves the static files of the web console. They are all in one directory, without
 * subdirectories. */
#include <fcntl.h>
#include <sys/stat.h>

#include "server/files.h"

#define FILE_BYTES (16 << 20)

static const char *const file_types[][2] = {
	{".html", "text/html; charset=utf-8"},
	{".css", "text/css; charset=utf-8"},
	{".js", "text/javascript; charset=utf-8"},
	{".svg", "image/svg+xml"},
	{".png", "image/png"},
};

bool is_public_file(const char *name)
{
	return strncmp(name, "login.", 6) == 0 || strcmp(name, "icon.svg") == 0 ||
	       strcmp(string_or(strrchr(name, '.'), ""), ".css") == 0;
}

void serve_console_file(struct http_exchange *http, const char *name)
{
	const struct api_worker *worker = http->site->data;
	_cleanup_close_ int fd = -1;
	_cleanup_free_ char *text = NULL;
	const char *type = NULL;
	struct stat file;

	for (size_t i = 0; i < ARRAY_SIZE(file_types); i++)
		if (strcmp(string_or(strrchr(name, '.'), ""), file_types[i][0]) == 0)
			type = file_types[i][1];
	if (type && !strchr(name, '/'))
		fd = openat(worker->console, name, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	if (fd < 0 || fstat(fd, &file) < 0 || !S_ISREG(file.st_mode) || file.st_size > FILE_BYTES) {
		answer_problem(http, 404, "the console has no such file");
		return;
	}
	text = malloc((size_t)file.st_size + 1);
	if (text && read(fd, text, (size_t)file.st_size) == file.st_size)
		http_answer(http, 200, type, TAKE_PTR(text), (size_t)file.st_size);
	else
		answer_problem(http, 500, "the file cannot be read");
}
