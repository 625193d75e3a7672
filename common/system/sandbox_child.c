// SPDX-License-Identifier: GPL-2.0
/* The inside of a sandbox: gives up all privileges, and then runs the jobs of its parent.
 *
 * A job is the function that handles one request. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/futex.h>
#include <malloc.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>

#include "common/system/capabilities.h"
#include "common/base/file.h"
#include "common/system/heap_limit.h"
#include "common/system/sandbox_child.h"
#include "common/system/syscall_rules.h"
#include "common/base/util.h"

#define PARENT		      STDIN_FILENO
#define HEAP_ALLOCATION_BYTES (32 << 20) /* larger allocations get their own mappings */

/* ---- Confinement ----------------------------------------------------------------------------- */

/* No call here makes a descriptor, so `read` and `write` reach only the parent. Other calls fail
 * without killing, since the C library tries to open optional files. */
static const struct syscall_rule allowed_calls[] = {
	ALLOW(read),
	ALLOW(write),
	ALLOW(brk),
	ALLOW(mmap),
	ALLOW(mremap),
	ALLOW(munmap),
	ALLOW_IF(madvise, 2, MADV_DONTNEED),
	ALLOW_IF(madvise, 2, MADV_HUGEPAGE),
	ALLOW(getrandom), /* for the keys of hash tables */
	ALLOW(sysinfo),	  /* qsort() asks for the size of the memory */
	ALLOW(clock_gettime),
	ALLOW(exit_group),
	ALLOW(sigaltstack), /* for the checks of longjmp() */
	/* pthread_once() wakes other threads even if there are none. */
	ALLOW_IF(futex, 1, FUTEX_WAKE_PRIVATE),
};

/* Lets the address space grow by at most `mib` MiB. */
static bool limit_memory(unsigned long mib)
{
	_cleanup_fclose_ FILE *sizes = fopen("/proc/self/statm", "re");
	struct rlimit limit;
	unsigned long pages;

	heap_limit_end(); /* the parent's */
	if (!sizes || fscanf(sizes, "%lu", &pages) != 1 || getrlimit(RLIMIT_AS, &limit) < 0)
		return false;
	limit.rlim_cur = MIN(limit.rlim_cur, pages * (rlim_t)getpagesize() + (mib << 20));
	limit.rlim_max = limit.rlim_cur;
	return setrlimit(RLIMIT_AS, &limit) == 0 && setrlimit(RLIMIT_CORE, &(struct rlimit){}) == 0;
}

/* If the service runs out of memory, the kernel shall kill this process rather than its parent. */
static void attract_oom_killer(void)
{
	_cleanup_fclose_ FILE *score = fopen("/proc/self/oom_score_adj", "we");

	if (score)
		fputs("1000", score);
}

static bool drop_all_capabilities(void)
{
	/* This needs CAP_SETPCAP. The bounding set matters only to execve(), which is filtered. */
	for (int capability = 0; prctl(PR_CAPBSET_DROP, capability, 0, 0, 0) == 0; capability++)
		;
	return keep_capabilities(NULL, 0);
}

static bool confine_process(unsigned long mib)
{
	struct sock_fprog filter;

	closefrom(PARENT + 1);
	prctl(PR_SET_NAME, SANDBOX_NAME, 0, 0, 0);
	attract_oom_killer();
	if (syscall_rules_compile(allowed_calls, ARRAY_SIZE(allowed_calls), EPERM, &filter) < 0)
		return false;
	return chdir("/") == 0 && limit_memory(mib) && drop_all_capabilities() &&
	       prctl(PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0) == 0 &&
	       prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter, 0, 0) == 0;
}

/* ---- Messages -------------------------------------------------------------------------------- */

static void read_from_parent(void *data, size_t bytes)
{
	for (size_t done = 0; done < bytes;) {
		const ssize_t got = read(PARENT, (char *)data + done, bytes - done);

		if (got <= 0)
			_exit(EXIT_SUCCESS);
		done += (size_t)got;
	}
}

/* Reads the parent's next message, and sets up a decoder for it. Returns the header's `subject`,
 * which in a request identifies the job to run. */
static uint64_t receive_from_parent(struct codec *decoder, struct arena *arena)
{
	struct sandbox_header header;

	read_from_parent(&header, sizeof(header));
	*decoder = (struct codec){.decoding = true, .arena = arena, .budget = SIZE_MAX};
	decoder->message.data = must_have(malloc(header.bytes + 1));
	decoder->message.bytes = header.bytes;
	read_from_parent(decoder->message.data, header.bytes);
	return header.subject;
}

/* Sends a message, and frees it. */
static void send_to_parent(enum sandbox_message subject, struct encoded *message)
{
	const struct sandbox_header header = {subject, message->bytes};

	if (write_all(PARENT, (const char *)&header, sizeof(header)) < 0 ||
	    write_all(PARENT, (const char *)message->data, message->bytes) < 0)
		_exit(EXIT_SUCCESS);
	encoded_free(message);
}

void sandbox_ask(codec_function *question, codec_function *answer, void *data, struct arena *arena)
{
	struct codec codec = {};

	question(&codec, data);
	send_to_parent(SANDBOX_QUESTION, &codec.message);
	receive_from_parent(&codec, arena);
	answer(&codec, data);
	encoded_free(&codec.message);
}

static void run_next_job(struct codec *request, struct arena *arena)
{
	const uintptr_t offset = receive_from_parent(request, arena);
	sandbox_job *job = (sandbox_job *)((uintptr_t)sandbox_serve + offset);
	struct codec reply = {};
	const bool accepted = job(request, &reply);

	encoded_free(&request->message);
	send_to_parent(accepted ? SANDBOX_ACCEPTED : SANDBOX_REFUSED, &reply.message);
}

_Noreturn static int run_jobs(void *request)
{
	struct arena lasting = {}, scratch = {};

	run_next_job(request, &lasting);
	for (;;) {
		run_next_job(request, &scratch);
		arena_free(&scratch);
	}
}

void sandbox_serve(unsigned long mib)
{
	struct codec request = {};

	/* The compiler follows the parser in this process, and can reuse its pages. */
	mallopt(M_TRIM_THRESHOLD, INT_MAX);
	mallopt(M_MMAP_THRESHOLD, HEAP_ALLOCATION_BYTES);
	if (!confine_process(mib))
		_exit(SANDBOX_EXIT_NO_START);
	arena_try(run_jobs, &request);
	_exit(request.malformed ? EXIT_FAILURE : SANDBOX_EXIT_MEMORY);
}
