// SPDX-License-Identifier: GPL-2.0
/* The seed and the trace. This file also hides the real machine, see <world.h>. */
#include <errno.h>
#include <gnutls/gnutls.h>
#include <gnutls/crypto.h>
#include <inttypes.h>
#include <malloc.h>
#include <pwd.h>
#include <sodium.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/statfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "selftests/support/classifier/random.h"
#include "selftests/support/world/world.h"

static uint64_t trace_hash = 0xcbf29ce484222325; /* FNV-1a */
static const char *trace_path;

void world_fail(const char *reason)
{
	fprintf(stderr, "Bail out! %s: %s\n", self->name, reason);
	abort();
}

void *must(void *pointer)
{
	if (!pointer)
		world_fail("the world has no space left");
	return pointer;
}

/* ---- The trace ------------------------------------------------------------------------------- */

static void mix(const void *data, size_t bytes)
{
	for (size_t i = 0; i < bytes; i++)
		trace_hash = (trace_hash ^ ((const uint8_t *)data)[i]) * 0x100000001b3;
}

void world_trace(const char *event, const void *data, size_t bytes)
{
	/* The processes share no descriptor, so each line opens the file. */
	FILE *file = trace_path ? fopen(trace_path, "ae") : NULL;

	mix(&world_ns, sizeof(world_ns));
	mix(&self->pid, sizeof(self->pid));
	mix(data, bytes);
	if (!file)
		return;
	fprintf(file, "%" PRId64 " %016" PRIx64 " %s[%d] %s\n", world_ns, trace_hash, self->name,
		self->pid, event);
	fclose(file);
}

/* ---- Random numbers -------------------------------------------------------------------------- */

uint32_t world_below(uint32_t limit)
{
	return below(limit);
}

int64_t world_delay(void)
{
	return 1 + below(one_in(64) ? 20 * MILLISECOND : 200 * MICROSECOND);
}

static uint32_t random_word(void)
{
	return random_next(&random_state);
}

static void random_fill(void *data, size_t bytes)
{
	for (size_t i = 0; i < bytes; i++)
		((uint8_t *)data)[i] = (uint8_t)random_word();
}

REPLACE(getrandom, ssize_t, void *data, size_t bytes, unsigned int flags UNUSED)
{
	random_fill(data, bytes);
	return (ssize_t)bytes;
}

/* GnuTLS calls this in place of its own function. It has a sequence of its own, so that the course
 * of a run does not depend on how much a version of the library draws. */
static uint64_t tls_random_state;

int gnutls_rnd(gnutls_rnd_level_t level UNUSED, void *data, size_t bytes)
{
	for (size_t i = 0; i < bytes; i++)
		((uint8_t *)data)[i] = (uint8_t)random_next(&tls_random_state);
	return 0;
}

void world_seed(uint64_t seed)
{
	random_state = seed * 0xd1342543de82ef96 + 1;
	tls_random_state = ~random_state;
	srandom(random_word());
}

REPLACE(main, int, int argc, char **argv)
{
	static randombytes_implementation seeded = {.random = random_word, .buf = random_fill};
	const char *seed = argc > 1 ? argv[1] : getenv("DFW_SEED");
	int status;

	world_seed(seed ? strtoull(seed, NULL, 0) : 1);
	randombytes_set_implementation(&seeded);
	/* The heap keeps its pages, which saves a tenth of the time. */
	mallopt(M_ARENA_MAX, 1);
	mallopt(M_MMAP_THRESHOLD, 4 << 20);
	mallopt(M_TRIM_THRESHOLD, INT32_MAX);
	trace_path = getenv("DFW_TRACE");
	close(WAITERS_FD);
	if (epoll_create1(EPOLL_CLOEXEC) != WAITERS_FD)
		world_fail("cannot make an epoll");
	vfs_install();
	sem_init(&self->turn, 0, 0);
	status = REAL(main)(argc, argv);
	printf("# trace %016" PRIx64 "\n", trace_hash);
	return status;
}

/* ---- Signatures ------------------------------------------------------------------------------ */

/* All hosts sign in this process, so most valid signatures are known and need no arithmetic. Any
 * other combination of signature, digest and key is verified by libsodium. */
struct signed_digest {
	uint8_t signature[crypto_sign_BYTES], key[crypto_sign_PUBLICKEYBYTES];
	uint8_t digest[crypto_generichash_BYTES_MAX];
	size_t bytes;
};

static struct signed_digest *slot_of_signature(const uint8_t *signature)
{
	static struct signed_digest made[16][256];

	return &made[signature[0] % 16][signature[1]];
}

REPLACE(crypto_sign_detached, int, uint8_t *signature, unsigned long long *length,
	const uint8_t *digest, unsigned long long bytes, const uint8_t *secret)
{
	const int r = REAL(crypto_sign_detached)(signature, length, digest, bytes, secret);
	struct signed_digest *slot = slot_of_signature(signature);

	if (r == 0 && bytes <= sizeof(slot->digest)) {
		memcpy(slot->signature, signature, sizeof(slot->signature));
		crypto_sign_ed25519_sk_to_pk(slot->key, secret);
		memcpy(slot->digest, digest, bytes);
		slot->bytes = bytes;
	}
	return r;
}

REPLACE(crypto_sign_verify_detached, int, const uint8_t *signature, const uint8_t *digest,
	unsigned long long bytes, const uint8_t *key)
{
	const struct signed_digest *slot = slot_of_signature(signature);

	if (bytes && slot->bytes == bytes && memcmp(slot->digest, digest, bytes) == 0 &&
	    memcmp(slot->signature, signature, sizeof(slot->signature)) == 0 &&
	    memcmp(slot->key, key, sizeof(slot->key)) == 0)
		return 0;
	return REAL(crypto_sign_verify_detached)(signature, digest, bytes, key);
}

/* ---- Helper threads run at once, to their end ------------------------------------------------ */

REPLACE(pthread_create, int, pthread_t *thread, void *options UNUSED, void *(*run)(void *),
	void *data)
{
	*thread = pthread_self();
	self->in_helper = true;
	run(data);
	self->in_helper = false;
	return 0;
}

/* The programs call it by this name, since libgcc would link its own wrapper into their library. */
[[gnu::alias("__wrap_pthread_create")]] typeof(__wrap_pthread_create) world_run_helper;

REPLACE(pthread_join, int, pthread_t thread UNUSED, void **result UNUSED)
{
	return 0;
}

pid_t world_slow_helpers;

REPLACE(pthread_tryjoin_np, int, pthread_t thread UNUSED, void **result UNUSED)
{
	return self->pid == world_slow_helpers ? EBUSY : 0;
}

/* ---- The real machine ------------------------------------------------------------------------ */

/* A policy records its author and the author's host. */
REPLACE(getpwuid, struct passwd *, uid_t user UNUSED)
{
	return REAL(getpwuid)(0);
}

REPLACE(gethostname, int, char *name, size_t capacity)
{
	snprintf(name, capacity, "world");
	return 0;
}

REPLACE(setpriority, int, int kind UNUSED, id_t id UNUSED, int priority UNUSED)
{
	return 0;
}

REPLACE(sched_setscheduler, int, pid_t pid UNUSED, int policy UNUSED, const void *options UNUSED)
{
	return 0;
}

REPLACE(sched_setaffinity, int, pid_t pid UNUSED, size_t bytes UNUSED, const void *cpus UNUSED)
{
	return 0;
}

/* `status` tells the disk's free space, which other programs change. A full disk stays full. */
REPLACE(statfs, int, const char *path, struct statfs *fs)
{
	const int r = REAL(statfs)(path, fs);

	if (r == 0 && fs->f_bavail > 1 << 16)
		fs->f_bavail = 1 << 16;
	return r;
}

/* The seccomp filter of dfwsyncd would apply to the whole world. */
REPLACE(syscall, long, long number, ...)
{
	va_list list;
	long a[6];

	va_start(list, number);
	for (int i = 0; i < 6; i++)
		a[i] = va_arg(list, long);
	va_end(list);
	return number == SYS_seccomp ? 0
				     : REAL(syscall)(number, a[0], a[1], a[2], a[3], a[4], a[5]);
}

/* ---- Packet sockets -------------------------------------------------------------------------- */

void (*world_sends_frame)(const void *frame, size_t bytes);

REPLACE(socket, int, int domain, int type, int protocol)
{
	if (domain == AF_PACKET && world_sends_frame)
		return REAL(socket)(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	return REAL(socket)(domain, type, protocol);
}

/* A mark would need privileges. */
REPLACE(setsockopt, int, int fd, int level, int name, const void *value, socklen_t bytes)
{
	if (level == SOL_SOCKET && name == SO_MARK)
		return 0;
	return REAL(setsockopt)(fd, level, name, value, bytes);
}

REPLACE(sendto, ssize_t, int fd, const void *data, size_t bytes, int flags,
	const struct sockaddr *to, socklen_t to_bytes)
{
	if (!to || to->sa_family != AF_PACKET)
		return REAL(sendto)(fd, data, bytes, flags, to, to_bytes);
	world_sends_frame(data, bytes);
	return (ssize_t)bytes;
}
