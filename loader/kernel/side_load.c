// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <linux/bpf.h>

#include <bpf/bpf.h>
#include <bpf/libbpf.h>

#include "side_load.h"
#include "util.h"

#define MAX_PROGRAMS 16
/* The log's end has the cause. Since Linux 6.4, a longer log keeps its end. */
#define LOG_BYTES (16U << 20)

struct side_load {
	const struct bpf_program *program;
	struct bpf_prog_load_opts options;
	struct bpf_insn *insns;
	size_t nr_insns;
	pthread_t thread;
	int fd; /* or a negative errno */
};

/* Per thread: dfwd may load a program while another thread loads the twin for a trace. */
static _Thread_local struct side_load loads[MAX_PROGRAMS];
static _Thread_local size_t nr_loads;

static void *copy_bytes(const void *from, size_t bytes)
{
	void *to = malloc(bytes);

	return to ? memcpy(to, from, bytes) : NULL;
}

/* The libbpf at run time may have longer or shorter options than our headers. It trusts `sz` when
 * it writes to them. */
static void copy_options(struct bpf_prog_load_opts *to, const struct bpf_prog_load_opts *from)
{
	size_t size = from->sz < sizeof(*to) ? from->sz : sizeof(*to);

	memcpy(to, from, size);
	to->sz = size;
}

static int load_aside(struct side_load *load)
{
	int fd = bpf_prog_load(bpf_program__type(load->program), bpf_program__name(load->program),
			       "GPL", load->insns, load->nr_insns, &load->options);

	return fd < 0 ? -errno : fd;
}

static void *run_load(void *data)
{
	struct side_load *one = data;

	one->fd = load_aside(one);
	return NULL;
}

static void release_load(struct side_load *load)
{
	free(load->insns);
	free((void *)load->options.func_info);
	free((void *)load->options.line_info);
	*load = (struct side_load){};
}

/* libbpf calls this just before the load. We copy its buffers, since it may free them before our
 * thread is done. */
static int divert(struct bpf_program *program, struct bpf_prog_load_opts *options,
		  long cookie __attribute__((unused)))
{
	struct bpf_insn nothing[] = {
		{.code = BPF_ALU64 | BPF_MOV | BPF_K, .dst_reg = BPF_REG_0},
		{.code = BPF_JMP | BPF_EXIT},
	};
	struct side_load *new = &loads[nr_loads];

	if (nr_loads == MAX_PROGRAMS || options->fd_array)
		return 0;
	*new = (struct side_load){
		.program = program,
		.nr_insns = bpf_program__insn_cnt(program),
	};
	copy_options(&new->options, options);
	new->insns = copy_bytes(bpf_program__insns(program), new->nr_insns * sizeof(*new->insns));
	new->options.func_info = copy_bytes(options->func_info,
					    options->func_info_cnt * options->func_info_rec_size);
	new->options.line_info = copy_bytes(options->line_info,
					    options->line_info_cnt * options->line_info_rec_size);
	if (!new->insns || !new->options.func_info || !new->options.line_info ||
	    pthread_create(&new->thread, NULL, run_load, new) != 0) {
		release_load(new);
		return 0; /* then libbpf loads it */
	}
	nr_loads++;
	options->func_info_cnt = options->line_info_cnt = 0;
	return bpf_program__set_insns(program, nothing, ARRAY_SIZE(nothing));
}

int side_load_prepare(void)
{
	static bool prepared;
	LIBBPF_OPTS(libbpf_prog_handler_opts, options, .prog_prepare_load_fn = divert);
	int r = prepared ? 0
			 : libbpf_register_prog_handler("tc", BPF_PROG_TYPE_SCHED_CLS, 0, &options);

	prepared = true;
	return r < 0 ? r : 0;
}

/* Reports through libbpf's print function, like a load by libbpf itself. */
static void tell_of_load(const char *format, ...)
{
	libbpf_print_fn_t print = libbpf_set_print(NULL);
	va_list arguments;

	libbpf_set_print(print);
	va_start(arguments, format);
	if (print)
		print(LIBBPF_WARN, format, arguments);
	va_end(arguments);
}

/* Repeats the load with a log. The first try has none, since logging slows the verifier. */
static int load_with_log(struct side_load *load_again, char *log)
{
	load_again->options.log_buf = log;
	load_again->options.log_size = LOG_BYTES;
	load_again->options.log_level = 1;
	return load_aside(load_again);
}

static void ask_why(struct side_load *refused)
{
	_cleanup_free_ char *log = calloc(1, LOG_BYTES);
	const char *name = bpf_program__name(refused->program);

	tell_of_load("prog '%s': BPF program load failed: %s\n", name, strerror(-refused->fd));
	if (!log)
		return;
	refused->fd = load_with_log(refused, log);
	if (refused->fd < 0)
		tell_of_load("prog '%s': -- BEGIN PROG LOAD LOG --\n%s-- END PROG LOAD LOG --\n",
			     name, log);
}

int side_load_end(void)
{
	int r = 0;

	for (size_t i = 0; i < nr_loads; i++)
		pthread_join(loads[i].thread, NULL);
	for (size_t i = 0; i < nr_loads; i++) {
		struct side_load *one = &loads[i];
		int stand_in = bpf_program__fd(one->program);

		if (one->fd < 0 && r == 0)
			ask_why(one);
		if (one->fd < 0)
			r = r < 0 ? r : one->fd;
		else if (stand_in >= 0 && dup3(one->fd, stand_in, O_CLOEXEC) < 0)
			r = r < 0 ? r : -errno;
		cleanup_close(&one->fd);
		release_load(one);
	}
	nr_loads = 0;
	return r;
}
