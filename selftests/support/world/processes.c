// SPDX-License-Identifier: GPL-2.0
/* Threads that behave as processes, see <world.h>. A killed process leaks its heap. */
#include <errno.h>
#include <gnu/lib-names.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include <bpf/bpf.h>
#include <bpf/libbpf.h>

#include "selftests/support/kernel_sim/calls.h"
#include "selftests/support/kernel_sim/kernel.h"
#include "selftests/support/world/world.h"

#define FIRST_PID 5000000 /* above the pids of Linux */

struct process processes[MAX_PROCESSES] = {{.pid = FIRST_PID, .name = "test"}};
thread_local struct process *self = processes;

/* Processes end without freeing their heap. */
int __lsan_is_turned_off(void)
{
	return 1;
}

/* A sanitizer's report goes to the test's output, and not into the file of the process. */
void __asan_on_error(void)
{
	if (self->program)
		dup2(open("/proc/self/fd/2", O_WRONLY | O_APPEND), STDERR_FILENO);
}

/* ---- Static variables ------------------------------------------------------------------------ */

/* The Makefile renames each program's main(), and gathers its variables in one section. There are
 * further copies of the daemons, which spare most swaps of variables.
 * X(the prefix of its symbols, the end of its path) */
#define PROGRAMS(X)                     \
	X(dfwd, "/dfwd")                \
	X(second_dfwd, "/dfwd")         \
	X(third_dfwd, "/dfwd")          \
	X(dfwsyncd, "/dfwsyncd")        \
	X(second_dfwsyncd, "/dfwsyncd") \
	X(third_dfwsyncd, "/dfwsyncd")  \
	X(dfw_follow, "/dfw-follow")    \
	X(dfwctl, "/dfwctl")
#define DECLARE(name, path)                     \
	int name##_main(int argc, char **argv); \
	extern char name##_statics[], name##_statics_end[];
#define DESCRIBE(name, path) {path, name##_main, name##_statics, name##_statics_end, NULL, NULL, 0},
PROGRAMS(DECLARE)

static struct program {
	const char *path;
	int (*main)(int argc, char **argv);
	char *statics, *end;
	void *initial;
	struct process *loaded; /* the section has the values of this process */
	int users;
} programs[] = {PROGRAMS(DESCRIBE)};

/* Returns the copy with the fewest processes. */
static struct program *program_at(const char *path)
{
	const char *end = strrchr(path, '/');
	struct program *found = NULL;

	for (struct program *one = programs; one < programs + sizeof(programs) / sizeof(*one);
	     one++)
		if (end && strcmp(one->path, end) == 0 && (!found || one->users < found->users))
			found = one;
	return found;
}

static size_t statics_bytes(const struct program *program)
{
	return (size_t)(program->end - program->statics);
}

static void *new_pages(size_t bytes)
{
	void *pages = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

	return must(pages == MAP_FAILED ? NULL : pages);
}

/* AddressSanitizer's memcpy() would object to the red zones between the variables. */
static void copy_pages(void *to, const void *from, size_t bytes)
{
	static typeof(memcpy) *unchecked;

	if (!unchecked)
		unchecked = must(dlsym(dlopen(LIBC_SO, RTLD_LAZY), "memcpy"));
	unchecked(to, from, bytes);
}

/* dfwd has megabytes of variables, and a copy at each turn would take most of a test's time. */
static void move_pages(void *to, void *from, size_t bytes)
{
	if (mremap(from, bytes, bytes, MREMAP_MAYMOVE | MREMAP_FIXED | MREMAP_DONTUNMAP, to) != to)
		world_fail("cannot move the variables of a process");
}

static void save_statics(const struct program *program)
{
	struct process *process = program->loaded;

	if (!process->statics)
		process->statics = new_pages(statics_bytes(program));
	move_pages(process->statics, program->statics, statics_bytes(program));
}

void process_load_statics(void)
{
	struct program *program = self->program;
	size_t bytes;

	if (!program || program->loaded == self)
		return;
	bytes = statics_bytes(program);
	if (!program->initial) {
		program->initial = new_pages(bytes);
		copy_pages(program->initial, program->statics, bytes);
		move_pages(program->statics, new_pages(bytes), bytes); /* a file's cannot move */
	}
	if (program->loaded)
		save_statics(program);
	if (self->statics)
		move_pages(program->statics, self->statics, bytes);
	else
		copy_pages(program->statics, program->initial, bytes);
	program->loaded = self;
}

/* ---- Mapped files ---------------------------------------------------------------------------- */

/* A mapping holds its BPF map, so it must end with the process. libbpf maps too, and REPLACE would
 * not reach it. */
static thread_local struct mapping {
	struct mapping *next;
	void *at;
	size_t bytes;
} *mappings;

void *mmap(void *at, size_t bytes, int protection, int flags, int fd, off_t offset)
{
	at = NEXT(mmap)(at, bytes, protection, flags, fd, offset);
	if (at != MAP_FAILED && fd >= 0) {
		struct mapping *new = must(malloc(sizeof(*new)));

		*new = (struct mapping){mappings, at, bytes};
		mappings = new;
	}
	return at;
}

void *mmap64(void *at, size_t bytes, int protection, int flags, int fd, off64_t offset)
{
	return mmap(at, bytes, protection, flags, fd, offset);
}

int munmap(void *at, size_t bytes)
{
	for (struct mapping **link = &mappings, *one; (one = *link);)
		if (one->at == at) {
			*link = one->next;
			free(one);
		} else {
			link = &one->next;
		}
	return NEXT(munmap)(at, bytes);
}

/* ---- Beginning and end ----------------------------------------------------------------------- */

static _Noreturn void end_with(int status)
{
	self->status = status;
	longjmp(self->end, 1);
}

static void run_main(void)
{
	int argc = 0;

	/* This gives the thread its own table of descriptors. */
	if (close_range(WAITERS_FD + 1, ~0U, CLOSE_RANGE_UNSHARE) < 0)
		world_fail("close_range(2) is not available");
	close(STDOUT_FILENO);
	dup2(open(self->output, O_WRONLY | O_CREAT | O_APPEND, 0600), STDOUT_FILENO);
	dup2(STDOUT_FILENO, STDERR_FILENO);
	kernel_begin();
	process_take_signal();
	process_load_statics();
	while (self->arguments[argc])
		argc++;
	optind = 0;
	world_trace("starts", NULL, 0);
	self->status = W_EXITCODE(self->program->main(argc, self->arguments), 0);
}

static void *live(void *process)
{
	self = process;
	turn_take();
	if (setjmp(self->end) == 0)
		run_main();
	world_trace(self->status == SIGKILL ? "dies" : "ends", &self->status, sizeof(self->status));
	nanomsg_close_all();
	vfs_end_process();
	objects_forget();
	while (mappings)
		munmap(mappings->at, mappings->bytes);
	fflush(stdout);
	close_range(WAITERS_FD + 1, ~0U, 0);
	if (self->program->loaded == self)
		self->program->loaded = NULL;
	self->ended = true;
	turn_leave();
	return NULL;
}

static struct process *process_of(pid_t pid)
{
	for (size_t i = 0; i < MAX_PROCESSES; i++)
		if (processes[i].pid == pid)
			return &processes[i];
	return NULL;
}

static void copy_words(char **to, char *const *from)
{
	for (size_t i = 0; i < MAX_WORDS - 1 && from[i]; i++)
		to[i] = must(strdup(from[i]));
}

/* The test opens one file for a new process: its output. */
static thread_local const char *next_output;

REPLACE(posix_spawn_file_actions_addopen, int, void *actions, int fd, const char *path, int flags,
	mode_t mode)
{
	next_output = path;
	return REAL(posix_spawn_file_actions_addopen)(actions, fd, path, flags, mode);
}

REPLACE(posix_spawn, int, pid_t *pid, const char *path, void *actions UNUSED, void *options UNUSED,
	char *const *arguments, char *const *environment)
{
	static pid_t last_pid = FIRST_PID;
	struct program *program = program_at(path);
	struct process *new = must(process_of(0));

	/* A test starts the timer of a follower's setup itself. */
	if (self->program && strcmp(arguments[0], "dfw-follow") == 0)
		return 0;
	/* An unconfirmed policy has no watchdog here, so dfwd alone rolls it back. */
	if (strcmp(path, "/proc/self/exe") == 0)
		return ENOSYS;
	if (!program)
		world_fail("this test is not linked with that program");
	program->users++;
	*pid = ++last_pid;
	*new = (struct process){.pid = *pid,
				.name = program->path + 1,
				.program = program,
				.output = must(strdup(next_output)),
				.turn_ns = world_ns + world_delay()};
	copy_words(new->arguments, arguments);
	copy_words(new->environment, environment);
	sem_init(&new->turn, 0, 0);
	return NEXT(pthread_create)(&new->thread, NULL, live, new);
}

REPLACE(exit, void, int code)
{
	if (self->program)
		end_with(W_EXITCODE(code, 0));
	REAL(exit)(code);
}

static void reap(struct process *child)
{
	NEXT(pthread_join)(child->thread, NULL);
	for (size_t i = 0; i < MAX_WORDS; i++) {
		free(child->arguments[i]);
		free(child->environment[i]);
	}
	free(child->output);
	if (child->statics)
		munmap(child->statics, statics_bytes(child->program));
	child->program->users--;
	*child = (struct process){};
}

static bool has_ended(void *process)
{
	return ((struct process *)process)->ended;
}

REPLACE(waitpid, pid_t, pid_t pid, int *status, int options)
{
	struct process *child = pid ? process_of(pid) : NULL;

	if (!child)
		return REAL(waitpid)(pid, status, options);
	if (child->stopped && options & WUNTRACED)
		return pid;
	if (!child->ended && options & WNOHANG)
		return 0;
	if (!child->ended)
		turn_wait(has_ended, child, NEVER);
	if (status)
		*status = child->status;
	reap(child);
	return pid;
}

REPLACE(getpid, pid_t, void)
{
	return self->pid;
}

/* After a failed start, dfwd forks a daemon. That copy of the world has no other thread to give it
 * a turn, so it would stay for ever. */
REPLACE(daemon, int, int keeps_folder UNUSED, int keeps_streams UNUSED)
{
	if (gettid() != REAL(getpid)())
		world_fail("only a forked process can become a daemon");
	_exit(EXIT_SUCCESS);
}

char *process_variable(const struct process *process, const char *name)
{
	const size_t length = strlen(name);

	for (char *const *word = process->environment; *word; word++)
		if (strncmp(*word, name, length) == 0 && (*word)[length] == '=')
			return *word + length + 1;
	return NULL;
}

REPLACE(getenv, char *, const char *name)
{
	return self->program ? process_variable(self, name) : REAL(getenv)(name);
}

/* ---- Signals --------------------------------------------------------------------------------- */

REPLACE(kill, int, pid_t pid, int signal)
{
	struct process *target = pid ? process_of(pid) : NULL;

	if (!target) {
		errno = ESRCH;
		return -1;
	}
	if (signal == SIGSTOP) {
		target->stopped = true;
	} else if (signal) {
		target->stopped = false;
		target->signal = signal == SIGCONT ? target->signal : signal;
		target->turn_ns = world_ns;
	}
	return 0;
}

/* The simulated kernel calls this when the counter of DIE_AT runs out. */
REPLACE(raise, int, int signal)
{
	world_trace("reaches its last call", NULL, 0);
	end_with(signal);
}

REPLACE(signalfd, int, int fd UNUSED, const sigset_t *set UNUSED, int flags)
{
	int ends[2];

	if (pipe2(ends, flags) < 0)
		return -1;
	self->signal_fd = ends[1];
	return ends[0];
}

void process_take_signal(void)
{
	const struct signalfd_siginfo info = {.ssi_signo = (uint32_t)self->signal};

	if (!self->signal)
		return;
	if (self->signal == SIGKILL || !self->signal_fd)
		end_with(self->signal);
	if (write(self->signal_fd, &info, sizeof(info)) < 0)
		world_fail("cannot deliver a signal");
	self->signal = 0;
}
