/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_WORLD_H
#define SELFTESTS_WORLD_H

/*
 * A world of hosts in one process. A seed decides all timing and all random numbers, so a run
 * repeats exactly, also in a debugger.
 *
 * The Makefile links a test of a cluster with a library of the unchanged programs, and with the
 * simulated kernel. The files here replace the calls that would make two runs differ:
 *
 *	turns.c		the clock, and the order in which processes run
 *	processes.c	a process is a thread with its own descriptors, environment and statics
 *	machine.c	random numbers, helper threads, properties of the real machine
 *	nanomsg.c	the network and the control sockets
 *	vfs.c		SQLite's locks, waits and memory
 *
 * The seed is the test's first argument, or DFW_SEED. The last line of output is a hash of all
 * turns and messages. DFW_TRACE=FILE appends a line for each.
 */

#include <pthread.h>
#include <semaphore.h>
#include <setjmp.h>
#include <stdint.h>
#include <sys/types.h>

/* Defines the function that our objects call instead of `name`. Shared libraries keep the real one.
 * The Makefile finds these lines and passes --wrap to the linker. A test's own replacement reaches
 * the programs only if defaults.c has the function. */
#define REPLACE(name, type, parameters...) \
	type __real_##name(parameters);    \
	type __wrap_##name(parameters);    \
	type __wrap_##name(parameters)
#define REAL(name) __real_##name
#define UNUSED	   __attribute__((unused))
struct epoll_event;
int REAL(epoll_wait)(int epoll, struct epoll_event *list, int capacity, int ms);

#define MICROSECOND 1000LL
#define MILLISECOND 1000000LL
#define SECOND	    1000000000LL
#define NEVER	    INT64_MAX

#define MAX_PROCESSES 64
#define MAX_WORDS     32
/* All processes share this epoll. It has the descriptors that they wait for. */
#define WAITERS_FD 3

struct process {
	pid_t pid; /* 0: the place is free */
	const char *name;
	struct program *program; /* NULL: the test */
	char *arguments[MAX_WORDS], *environment[MAX_WORDS], *output;
	void *statics; /* saved here while another process runs the same program */
	pthread_t thread;
	jmp_buf end;
	bool stopped, ended;
	bool in_helper; /* it runs a helper thread's function */
	int status;	/* for waitpid */
	int signal;	/* pending */
	int signal_fd;	/* writes to its signalfd; 0: none */

	sem_t turn;
	int64_t turn_ns;
	int loop_fd;  /* the epoll of its main loop */
	bool listens; /* the work of another process may end its wait */
};

extern struct process processes[MAX_PROCESSES];
extern thread_local struct process *self;
extern int64_t world_ns;
/* While a test sets this, idle daemons oversleep their timers: dfwsyncd by up to 0.2 s, and dfwd by
 * up to 1 s. Messages and commands still wake them at once. A second then costs far fewer turns. */
extern bool world_is_sleepy;
/* While a test sets this, the helper threads of that process seem to be still running. */
extern pid_t world_slow_helpers;
/* While a test sets this, that process loses the processor for 0.1 s after each of its replies. */
extern pid_t world_slow_replier;

_Noreturn void world_fail(const char *reason);
/* Returns `pointer`, or fails if it is NULL. */
void *must(void *pointer);
void world_trace(const char *event, const void *data, size_t bytes);
/* Begins all random numbers anew. */
void world_seed(uint64_t seed);
uint32_t world_below(uint32_t limit);
/* Returns a random time in ns. It is mostly short. */
int64_t world_delay(void);

/* Lets other processes run until `holds`, or until the deadline. Returns false at the deadline. */
bool turn_wait(bool (*holds)(void *data), void *data, int64_t deadline_ns);
void turn_take(void);
/* Ends the wait of a process that listens, at that time. */
void turn_wake(struct process *process, int64_t at_ns);
/* Ends the last turn of this process. */
void turn_leave(void);

/* Returns a variable of the process's environment, or NULL. */
char *process_variable(const struct process *process, const char *name);
void process_load_statics(void);
/* Does not return if the signal ends the process. */
void process_take_signal(void);

void vfs_install(void);
/* Releases the databases that this process has left open, as the kernel would. */
void vfs_end_process(void);

/* Does the work of nanomsg's threads for this process. Returns the time of the next work. */
int64_t nanomsg_work(void);
void nanomsg_close_all(void);
/* The bytes that hosts have sent to one another. */
extern size_t world_sent_bytes;
/* A test sets this for partitions. It gets the kernels' folders of two hosts. While it returns
 * true, their connections are broken, and no new one comes about. */
extern bool (*world_parts)(const char *one, const char *other);

/* A test sets this to give the hosts packet sockets. It gets each frame that a host sends. */
extern void (*world_sends_frame)(const void *frame, size_t bytes);

#endif
