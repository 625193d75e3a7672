// SPDX-License-Identifier: GPL-2.0
/* Runs an external program, such as tar or systemctl, and waits for it. */
#include <errno.h>
#include <fcntl.h>
#include <spawn.h>
#include <stdio.h>
#include <sys/wait.h>

#include "common/base/arena.h"
#include "common/base/file.h"
#include "common/base/log.h"
#include "common/system/tool.h"
#include "common/base/util.h"

#define OUTPUT_BYTES (256 << 20)

int tool_run(const char *const *words, int in, int out)
{
	_cleanup_close_ int nothing = open("/dev/null", O_RDWR | O_CLOEXEC);
	posix_spawn_file_actions_t actions;
	int r, status = 0;
	pid_t child;

	posix_spawn_file_actions_init(&actions);
	r = posix_spawn_file_actions_adddup2(&actions, in < 0 ? nothing : in, STDIN_FILENO);
	if (r == 0)
		r = posix_spawn_file_actions_adddup2(&actions, out < 0 ? nothing : out,
						     STDOUT_FILENO);
	if (r == 0)
		r = posix_spawnp(&child, words[0], &actions, NULL, (char *const *)words, environ);
	posix_spawn_file_actions_destroy(&actions);
	if (r == 0 && TEMP_FAILURE_RETRY(waitpid(child, &status, 0)) < 0)
		r = errno;
	if (r == 0 && !WIFEXITED(status))
		return fail(-EINTR, "%s was killed by signal %d", words[0], WTERMSIG(status));
	if (r)
		return fail_errno(-r, "cannot run %s", words[0]);
	return WEXITSTATUS(status);
}

const char *tool_output(struct arena *arena, const char *command)
{
	FILE *pipe = popen(arena_printf(arena, "%s 2>/dev/null", command), "re");
	_cleanup_free_ char *text = NULL;
	size_t bytes;
	int r;

	if (!pipe)
		return "";
	r = file_read_stream(fileno(pipe), OUTPUT_BYTES, &text, &bytes);
	pclose(pipe);
	if (r < 0)
		return "";
	return arena_copy(arena, text, bytes);
}
