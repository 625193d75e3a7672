// SPDX-License-Identifier: GPL-2.0
/* A platform's file that an editor is writing keeps its old text, and a broker hands out only the
 * files of its patterns. */
#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/system/broker.h"
#include "selftests/support/check.h"
#include "common/base/clock.h"
#include "common/base/file.h"
#include "follow/core/files.h"

static char folder[] = "/tmp/dfw-platform-XXXXXX";
static char path[64];
static struct platform_files files = {.debounce_ns = 3600 * SECOND_NS};

/* Returns the file's text after a scan. */
static const char *scanned(void)
{
	CHECK(platform_files_scan(&files, (const char *[]){path, NULL}) == 0);
	return dict_has(&files.by_path, path) ? dict_get(&files.by_path, path)->text : "(none)";
}

/* Lets the time for an editor be over. */
static void end_debounce(void)
{
	dict_get(&files.by_path, path)->held_until_ns = 1;
}

static int keep_privileges(void)
{
	return 0;
}

static int open_below(const char *name)
{
	char whole[128];

	snprintf(whole, sizeof(whole), "%s/%s", folder, name);
	return broker_open(whole, 0);
}

static int listen_at(const char *name)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	_cleanup_close_ int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

	snprintf(address.sun_path, sizeof(address.sun_path), "%s", name);
	if (bind(fd, (struct sockaddr *)&address, sizeof(address)) < 0 || listen(fd, 1) < 0)
		return -1;
	return TAKE_FD(fd);
}

static void test_broker(void)
{
	char in_subfolders[64], socket_path[64], other_path[64];

	snprintf(socket_path, sizeof(socket_path), "%s/api.sock", folder);
	snprintf(other_path, sizeof(other_path), "%s/other.sock", folder);
	snprintf(in_subfolders, sizeof(in_subfolders), "%s/*/*.fw", folder);
	TEST("a broker reads the files of its patterns")
	{
		const char *const patterns[] = {path, in_subfolders, folder, socket_path, NULL};

		CHECK(broker_start(patterns, keep_privileges) == 0);
		CHECK(file_replace(path, "through", 7) == 0);
		CHECK_TEXT(scanned(), "through");
		CHECK(open_below("a/101.fw") == -ENOENT);
	}
	TEST("it refuses other files, other patterns, folders and writes")
	{
		_cleanup_close_ int fd = broker_open(path, O_RDWR);

		CHECK(fd >= 0 && write(fd, "x", 1) < 0);
		CHECK(open_below("a/node.key") == -EACCES);
		CHECK(open_below("a/priv/101.fw") == -EACCES);
		CHECK(open_below("../101.fw") == -EACCES);
		CHECK(broker_open(folder, 0) == -EINVAL);
		CHECK(platform_files_scan(&files, (const char *[]){"/*", NULL}) == -EACCES);
	}
	TEST("it connects to the sockets of its patterns, and to no others")
	{
		_cleanup_close_ int listed = listen_at(socket_path), other = listen_at(other_path);
		_cleanup_close_ int client = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

		CHECK(listed >= 0 && other >= 0);
		CHECK(broker_connect(client, other_path) == -EACCES);
		CHECK(broker_connect(client, socket_path) == 0);
		CHECK(poll(&(struct pollfd){listed, POLLIN, 0}, 1, 0) == 1);
	}
	unlink(socket_path);
	unlink(other_path);
	unlink(path);
}

int main(void)
{
	if (!mkdtemp(folder))
		return 1;
	snprintf(path, sizeof(path), "%s/100.fw", folder);

	TEST("a new file counts at once, with the text behind a NUL")
	{
		CHECK(file_replace(path, "old\0end", 7) == 0);
		CHECK_TEXT(scanned(), "old\1end");
	}
	TEST("a file that is emptied or removed keeps its text for a moment")
	{
		files.changed = false;
		CHECK(truncate(path, 0) == 0);
		CHECK_TEXT(scanned(), "old\1end");
		CHECK(unlink(path) == 0);
		CHECK_TEXT(scanned(), "old\1end");
		CHECK(!files.changed);
	}
	TEST("then its new text counts")
	{
		CHECK(file_replace(path, "new", 3) == 0);
		end_debounce();
		CHECK_TEXT(scanned(), "new");
		CHECK(files.changed);
	}
	TEST("so does its removal")
	{
		CHECK(unlink(path) == 0);
		CHECK_TEXT(scanned(), "new");
		end_debounce();
		CHECK_TEXT(scanned(), "(none)");
	}
	test_broker();
	platform_files_free(&files);
	rmdir(folder);
	return check_done();
}
