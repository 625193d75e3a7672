// SPDX-License-Identifier: GPL-2.0
/* The limits of each user of dfw-api. They are locks of processes, so children play the other
 * connections. */
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include "selftests/support/check.h"
#include "common/base/clock.h"
#include "server/share.h"

#define NO_CALL (-1)

static int shared;
static struct share own = {.place = MAX_CLIENTS - 1};

static struct {
	pid_t pid;
	int report; /* gets the result of api_share_begin_call(), or 0 without a call */
} others[64];
static size_t nr_others;

/* Starts a connection of the user, with a call that never ends unless `turn` is NO_CALL. */
static size_t connect_as(const char *user, int turn)
{
	struct share share = {.file = shared, .place = nr_others};
	int ends[2], r;

	if (pipe(ends) < 0 || (others[nr_others].pid = fork()) < 0)
		exit(EXIT_FAILURE);
	if (others[nr_others].pid > 0) {
		close(ends[1]);
		others[nr_others].report = ends[0];
		return nr_others++;
	}
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	r = api_share_claim(&share, user) ? 0 : -EMFILE;
	if (r == 0 && turn != NO_CALL)
		r = api_share_begin_call(&share, (enum turn)turn);
	if (write(ends[1], &r, sizeof(r)) == sizeof(r))
		pause();
	_exit(EXIT_FAILURE);
}

static int result_of(size_t other)
{
	int r = -EPIPE;

	CHECK(read(others[other].report, &r, sizeof(r)) == sizeof(r));
	return r;
}

static void end_other(size_t other)
{
	if (!others[other].pid)
		return;
	kill(others[other].pid, SIGKILL);
	waitpid(others[other].pid, NULL, 0);
	close(others[other].report);
	others[other].pid = 0;
}

static void end_others(void)
{
	while (nr_others)
		end_other(--nr_others);
}

/* Returns true once the connection waits for a lock, or false if its call begins. */
static bool waits(size_t other)
{
	char pid[16], line[256];

	snprintf(pid, sizeof(pid), " %d ", others[other].pid);
	while (poll(&(struct pollfd){others[other].report, POLLIN, 0}, 1, 1) == 0) {
		_cleanup_fclose_ FILE *locks = fopen("/proc/locks", "re");

		while (locks && fgets(line, sizeof(line), locks))
			if (strstr(line, "->") && strstr(line, pid))
				return true;
	}
	return false;
}

static void test_connections(void)
{
	TEST("a user has 32 calls and 48 connections, and another user has as many")
	{
		for (int i = 0; i < 32; i++)
			CHECK(result_of(connect_as("ann", NO_TURN)) == 0);
		for (int i = 32; i < 48; i++)
			CHECK(result_of(connect_as("ann", NO_TURN)) == -EBUSY);
		CHECK(!api_share_claim(&own, "ann"));
		CHECK(api_share_claim(&own, "bob") && api_share_begin_call(&own, WRITE_TURN) == 0);
		api_share_end_call(&own);
	}
	TEST("a connection that ends, or changes its user, makes room")
	{
		end_other(0);
		CHECK(api_share_claim(&own, "ann") &&
		      result_of(connect_as("ann", NO_CALL)) == -EMFILE);
		CHECK(api_share_claim(&own, NULL) && result_of(connect_as("ann", NO_TURN)) == 0);
	}
	TEST("only a connection without a login is evicted")
	{
		const size_t stranger = connect_as(NULL, NO_CALL);

		CHECK(result_of(stranger) == 0 && !api_share_has_login(shared, stranger));
		CHECK(api_share_has_login(shared, 1));
		CHECK(!api_share_end_unauthenticated(shared, 1, others[1].pid));
		CHECK(waitpid(others[1].pid, NULL, WNOHANG) == 0);
		CHECK(api_share_end_unauthenticated(shared, stranger, others[stranger].pid));
		CHECK(waitpid(others[stranger].pid, NULL, WNOHANG) < 0);
		others[stranger].pid = 0;
	}
	end_others();
}

static void test_turns(void)
{
	TEST("a user's second write and fifth read wait for their turn")
	{
		size_t writer, reader;

		CHECK(api_share_claim(&own, "ann") && api_share_begin_call(&own, WRITE_TURN) == 0);
		writer = connect_as("ann", WRITE_TURN);
		CHECK(waits(writer));
		for (int i = 0; i < 4; i++)
			CHECK(!waits(connect_as("ann", READ_TURN)));
		reader = connect_as("ann", READ_TURN);
		CHECK(waits(reader));
		api_share_end_call(&own);
		CHECK(result_of(writer) == 1);
		for (size_t i = writer + 1; i < reader; i++)
			end_other(i);
		CHECK(result_of(reader) == 1);
	}
	end_others();
}

/* The credit is an hour. Returns whether so many writes of a new user cost `each` seconds. */
static bool costs(const json_t *arguments, const json_t *result, uint64_t each)
{
	static char user[] = "a";
	const uint64_t begin_s = monotonic_ns() / SECOND_NS, nr = 3600 / MAX(each, 4) + 100;
	uint64_t owed, refilled;

	user[0]++;
	CHECK(api_share_claim(&own, user) && api_share_write_delay(&own) == 0);
	for (uint64_t i = 0; i < nr; i++)
		api_share_charge_write(&own, arguments, result);
	owed = api_share_write_delay(&own);
	refilled = monotonic_ns() / SECOND_NS - begin_s;
	if (!each)
		return owed == 0;
	return owed + 3600 <= nr * each && owed + 3600 + refilled >= nr * each;
}

static void test_writes(void)
{
	_cleanup_json_ json_t *plain = json_object(), *dry = json_pack("{s:b}", "dry_run", true);
	_cleanup_json_ json_t *long_one = json_pack("{s:o}", "a", json_sprintf("%0640d", 0));
	_cleanup_json_ json_t *longest = json_pack("{s:o}", "a", json_sprintf("%04000d", 0));
	_cleanup_json_ json_t *generation = json_pack("{s:i}", "generation", 2);
	_cleanup_json_ json_t *unchanged = json_pack("{s:b}", "changed", false);

	TEST("a write costs by its size, and a new generation most")
	{
		CHECK(costs(plain, plain, 4) && costs(long_one, plain, 14));
		CHECK(costs(longest, plain, 40) && costs(plain, generation, 40));
	}
	TEST("a dry run and a write that changes nothing are free, unless they fail")
	{
		CHECK(costs(dry, generation, 0) && costs(plain, unchanged, 0));
		CHECK(costs(dry, NULL, 4));
	}
}

int main(void)
{
	own.file = shared = memfd_create("shared", MFD_CLOEXEC);
	test_connections();
	test_turns();
	test_writes();
	return check_done();
}
