// SPDX-License-Identifier: GPL-2.0
/* Runs a function in a child process that has a network namespace of its own. */
#include "import/netns.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <sched.h>
#include <stdarg.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/wait.h>

#include "common/base/file.h"
#include "common/system/tool.h"
#include "common/base/util.h"

#define MAX_ERROR_BYTES 600

struct sandbox_work {
	int (*work)(struct firewall *firewall, FILE *out, void *data);
	struct firewall *firewall;
	FILE *out;
	void *data;
};

static bool child_succeeds(pid_t pid)
{
	int status;

	return pid > 0 && waitpid(pid, &status, 0) == pid && WIFEXITED(status) &&
	       WEXITSTATUS(status) == 0;
}

int import_netns_fail(const char *format, ...)
{
	va_list values;

	va_start(values, format);
	vfprintf(stderr, format, values);
	va_end(values);
	fputc('\n', stderr);
	return -EIO;
}

/* Returns the end of the text in the file `fd`, as one line. */
static const char *last_errors(struct firewall *firewall, int fd)
{
	char text[MAX_ERROR_BYTES + 1] = "";
	const off_t size = lseek(fd, 0, SEEK_END);
	const ssize_t bytes = pread(fd, text, MAX_ERROR_BYTES, MAX(0, size - MAX_ERROR_BYTES));

	if (bytes <= 0)
		return "the sandbox ended without a message";
	if (text[bytes - 1] == '\n')
		text[bytes - 1] = '\0';
	return printable_text(firewall, text);
}

static int enter_sandbox(void *data)
{
	const struct sandbox_work *call = data;
	const unsigned int user = getuid();
	int r;

	if (unshare(CLONE_NEWNET) < 0) {
		_cleanup_fclose_ FILE *map = NULL;

		if (unshare(CLONE_NEWUSER | CLONE_NEWNET) < 0)
			return import_netns_fail("no network namespace can be made: %s",
						 strerror(errno));
		map = fopen("/proc/self/uid_map", "we");
		if (map)
			fprintf(map, "0 %u 1", user);
	}
	r = call->work(call->firewall, call->out, call->data);
	if (r != 0)
		return r;
	return fflush(call->out);
}

json_t *import_netns_json(struct firewall *firewall,
			  int (*work)(struct firewall *firewall, FILE *out, void *data), void *data,
			  const char **errors)
{
	_cleanup_close_ int error_fd = memfd_create("errors", MFD_CLOEXEC);
	_cleanup_close_ int fd = memfd_create("sandbox", MFD_CLOEXEC);
	_cleanup_fclose_ FILE *file = fd < 0 ? NULL : fdopen(fd, "w+");
	struct sandbox_work call = {work, firewall, file, data};
	bool succeeded;
	pid_t pid;

	if (!file)
		return NULL;
	fd = -1;
	pid = fork();
	if (pid == 0) {
		if (errors)
			dup2(error_fd, STDERR_FILENO);
		_exit(arena_try(enter_sandbox, &call) != 0);
	}
	succeeded = child_succeeds(pid);
	if (errors)
		*errors = last_errors(firewall, error_fd);
	if (!succeeded || fseek(file, 0, SEEK_SET) < 0)
		return NULL;
	return json_loadf(file, 0, NULL);
}

int import_netns_device(const char *name, bool tap)
{
	_cleanup_close_ int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC);
	struct ifreq request = {.ifr_flags = (tap ? IFF_TAP : IFF_TUN) | IFF_NO_PI};
	/* Use high interface indexes, or nft would list a rule's `iif 2` with the name of one of
	 * our devices. */
	static int index = 1 << 20;

	if (fd < 0)
		return -errno;
	if (strlen(name) >= sizeof(request.ifr_name) || if_nametoindex(name))
		return -EINVAL;
	memcpy(request.ifr_name, name, strlen(name));
	index++;
	if (ioctl(fd, TUNSETIFINDEX, &index) < 0 || ioctl(fd, TUNSETIFF, &request) < 0)
		return -errno;
	return TAKE_FD(fd);
}

int import_netns_run_step(const struct load_step *step, int out)
{
	_cleanup_close_ int in = memfd_create("input", MFD_CLOEXEC);
	const char *input = string_or(step->input, "");
	const char *script = "PATH=$PATH:/usr/sbin:/sbin; eval \"$0\"";

	if (in < 0 || write_all(in, input, strlen(input)) < 0 || lseek(in, 0, SEEK_SET) < 0)
		return -EIO;
	if (tool_run(WORDS("/bin/sh", "-c", script, step->command, step->file), in, out) != 0)
		return -EIO;
	return 0;
}
