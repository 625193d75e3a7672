// SPDX-License-Identifier: GPL-2.0
/* Tests a daemon's log when others provoke its messages. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#include "selftests/support/check.h"
#include "common/base/log.h"
#include "common/base/util.h"

#define LINES 10000

static int caught, true_stderr;

static void catch_log(void)
{
	fflush(stderr);
	true_stderr = dup(STDERR_FILENO);
	caught = memfd_create("log", MFD_CLOEXEC);
	dup2(caught, STDERR_FILENO);
}

/* Returns the output since catch_log. The caller frees it. */
static char *let_go(void)
{
	off_t nr = lseek(caught, 0, SEEK_END);
	char *text = calloc(1, (size_t)nr + 1);

	if (text && pread(caught, text, (size_t)nr, 0) != nr)
		text[0] = '\0';
	dup2(true_stderr, STDERR_FILENO);
	close(true_stderr);
	close(caught);
	return text;
}

static size_t count(const char *text, const char *what)
{
	size_t nr = 0;

	while ((text = strstr(text, what))) {
		text += strlen(what);
		nr++;
	}
	return nr;
}

int main(void)
{
	log_init("test");
	TEST("without a limit all is written")
	{
		_cleanup_free_ char *text = NULL;

		catch_log();
		for (int i = 0; i < LINES; i++)
			log_error("vport %s makes no sense", "x");
		text = let_go();
		CHECK(count(text, "makes no sense") == LINES);
	}
	log_limit();
	TEST("one kind of line is written for a while, and then seldom")
	{
		_cleanup_free_ char *text = NULL;
		size_t nr;

		catch_log();
		for (int i = 0; i < LINES; i++)
			log_error("vport %s makes no sense either", "x");
		text = let_go();
		nr = count(text, "makes no sense");
		CHECK(nr >= LOG_BURST && nr < LOG_BURST + 5 * LOG_A_SECOND);
	}
	TEST("...which suppresses neither other kinds nor the reply to the caller")
	{
		_cleanup_free_ char *text = NULL;

		catch_log();
		failure_forget();
		fail(-EINVAL, "vport %s makes no sense either", "y");
		log_notice("something else");
		text = let_go();
		CHECK_TEXT(failure_text(-EINVAL), "vport y makes no sense either");
		CHECK(count(text, "something else") == 1);
	}
	TEST("a failure keeps its first cause when more is logged on its way up")
	{
		_cleanup_free_ char *text = NULL;

		catch_log();
		failure_forget();
		log_error("something that was dealt with");
		fail(-EEXIST, "ip 10.0.0.1 belongs to vport a already");
		log_error("the cleanup fails, too");
		fail_errno(-EEXIST, "cannot add vport b");
		text = let_go();
		CHECK_TEXT(failure_text(-EEXIST), "ip 10.0.0.1 belongs to vport a already");
		CHECK_TEXT(failure_text(-ENOSPC), strerror(ENOSPC));
	}
	TEST("...and a handled failure is not the cause of a later one")
	{
		_cleanup_free_ char *text = NULL;

		catch_log();
		fail(-EINVAL, "a vport of another host makes no sense");
		log_errno(-EINVAL, "it is left out");
		fail_errno(-EINVAL, "cannot attach");
		text = let_go();
		CHECK_TEXT(failure_text(-EINVAL), "cannot attach: Invalid argument");
	}
	TEST("the number of suppressed lines is logged once")
	{
		_cleanup_free_ char *text = NULL;
		catch_log();
		log_tell_left_out();
		log_tell_left_out();
		text = let_go();
		CHECK(count(text, "left out") == 1);
		CHECK(strstr(text, "lines were left out that look like \"vport %s makes no sense"));
		CHECK(strtoul(strchr(text, ' '), NULL, 10) > LINES - LOG_BURST - 5 * LOG_A_SECOND);
	}
	TEST("a flood about one vport leaves the same kind of line about another")
	{
		_cleanup_free_ char *text = NULL;

		catch_log();
		for (int i = 0; i < LINES; i++)
			log_notice("vport %s: learned address %d", i < LINES - 5 ? "loud" : "quiet",
				   i);
		text = let_go();
		CHECK(count(text, "quiet") == 5 && count(text, "loud") < LINES / 2);
	}
	TEST("an untrusted name can neither start a line nor control the terminal")
	{
		_cleanup_free_ char *text = NULL;

		catch_log();
		log_notice("vport %s", "a\n<0>b\x1b[2Jc\x7f");
		text = let_go();
		CHECK_TEXT(text, "test: vport a?<0>b?[2Jc?\n");
	}
	return check_done();
}
