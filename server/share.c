// SPDX-License-Identifier: GPL-2.0
/* Limits each user's connections, calls and writes, across all processes of the server. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/hash.h"
#include "common/base/log.h"
#include "common/base/prefix_list.h"
#include "server/share.h"

#define CONNECTIONS 48 /* limit on each user's concurrent connections */
#define CALLS	    32
#define READ_TURNS  4

/* Each user's writes are limited by a token bucket that is measured in seconds. It holds CREDIT_S,
 * and refills in real time. A new policy version costs GENERATION_S, and another write ENTRY_S plus
 * a second per BYTES_PER_S bytes. So a burst of about 90 versions cannot push all older ones out of
 * the history, and the audit log grows by about 64 bytes a second. */
#define CREDIT_S     3600
#define GENERATION_S 40
#define ENTRY_S	     4
#define LONG_LIST_S  20
#define BYTES_PER_S  64

/* Offsets of the lock bytes in a user's region of the shared file. The first eight bytes also store
 * when the user's rate limit is fully replenished, in seconds of CLOCK_MONOTONIC. */
enum {
	CALLS_AT = CONNECTIONS,
	READ_TURNS_AT = CALLS_AT + CALLS,
	WRITE_TURN_AT = READ_TURNS_AT + READ_TURNS,
	USER_BYTES = 128,
};

/* Locks or unlocks a range of the shared file. A length of 0 extends to the end. */
static bool lock_shared(int file, int command, short type, off_t first, off_t length)
{
	return fcntl(file, command,
		     &(struct flock){.l_type = type, .l_start = first, .l_len = length}) == 0;
}

/* Locks the first free one of `nr` bytes, and returns its index. -EBUSY: none is free. */
static int lock_any_shared(int file, off_t first, int nr)
{
	for (int i = 0; i < nr; i++)
		if (lock_shared(file, F_SETLK, F_WRLCK, first + i, 1))
			return i;
	return -EBUSY;
}

bool api_share_has_login(int file, size_t place)
{
	struct flock lock = {.l_type = F_WRLCK, .l_start = (off_t)place, .l_len = 1};

	return fcntl(file, F_GETLK, &lock) < 0 || lock.l_type != F_UNLCK;
}

bool api_share_end_unauthenticated(int file, size_t place, pid_t monitor)
{
	if (lock_any_shared(file, (off_t)place, 1) < 0)
		return false;
	kill(monitor, SIGKILL);
	waitpid(monitor, NULL, 0);
	lock_shared(file, F_SETLK, F_UNLCK, (off_t)place, 1);
	return true;
}

bool api_share_claim(struct share *share, const char *name)
{
	off_t user = 0;

	if (name)
		user = MAX_CLIENTS + (off_t)(hash_bytes(0, name, strlen(name)) >> 16) * USER_BYTES;
	if (user == share->user)
		return true;
	share->user = 0;
	lock_shared(share->file, F_SETLK, F_UNLCK, MAX_CLIENTS, 0);
	if (user && lock_any_shared(share->file, user, CONNECTIONS) >= 0)
		share->user = user;
	lock_shared(share->file, F_SETLKW, share->user ? F_WRLCK : F_UNLCK, (off_t)share->place, 1);
	return share->user == user;
}

int api_share_begin_call(const struct share *share, enum turn turn)
{
	const int call = lock_any_shared(share->file, share->user + CALLS_AT, CALLS);
	const off_t first = share->user + (turn == READ_TURN ? READ_TURNS_AT : WRITE_TURN_AT);
	const int nr = turn == READ_TURN ? READ_TURNS : 1;

	if (call < 0)
		return call;
	if (turn == NO_TURN || lock_any_shared(share->file, first, nr) >= 0)
		return 0;
	if (!lock_shared(share->file, F_SETLKW, F_WRLCK, first + call % nr, 1))
		return -EBUSY;
	return 1;
}

void api_share_end_call(const struct share *share)
{
	lock_shared(share->file, F_SETLK, F_UNLCK, share->user + CALLS_AT, USER_BYTES - CALLS_AT);
}

static uint64_t seconds_owed(const struct share *share, uint64_t now_s)
{
	uint64_t paid_s;

	if (pread(share->file, &paid_s, sizeof(paid_s), share->user) == sizeof(paid_s) &&
	    paid_s > now_s)
		return paid_s - now_s;
	return 0;
}

unsigned int api_share_write_delay(const struct share *share)
{
	const uint64_t owed = seconds_owed(share, monotonic_ns() / SECOND_NS);

	if (owed > CREDIT_S)
		return (unsigned int)(owed - CREDIT_S);
	return 0;
}

void api_share_charge_write(const struct share *share, const json_t *arguments,
			    const json_t *result)
{
	const uint64_t now_s = monotonic_ns() / SECOND_NS;
	uint64_t cost_s = ENTRY_S + json_dumpb(arguments, NULL, 0, JSON_COMPACT) / BYTES_PER_S;
	const json_t *members = result ? json_object_get(arguments, "members") : NULL;
	_cleanup_prefixes_ struct prefix_list list = {};
	uint64_t paid_s;

	if (result && (json_is_true(json_object_get(arguments, "dry_run")) ||
		       json_is_false(json_object_get(result, "changed"))))
		return;
	if (json_object_get(result, "generation") || cost_s > GENERATION_S)
		cost_s = GENERATION_S;
	/* A long list of group members costs more, since every host has to store it. */
	if (members && prefix_list_read(&list, members, SIZE_MAX) == 0)
		cost_s += list.nr / PREFIX_LIST_SHORT * LONG_LIST_S;
	paid_s = now_s + seconds_owed(share, now_s) + cost_s;
	if (pwrite(share->file, &paid_s, sizeof(paid_s), share->user) < 0)
		log_errno(-errno, "cannot count a write");
}
