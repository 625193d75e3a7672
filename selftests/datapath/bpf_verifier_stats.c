// SPDX-License-Identifier: GPL-2.0
/*
 * Measures the verifier's work for each program: processed instructions, states and stack.
 *
 * verifier_stats [OBJECT EXPECTED]
 *	compares with the file EXPECTED. No program may exceed the budget. Growth of more than a
 *	tenth fails on the kernel release that the file names. Other releases count differently, so
 *	growth is only reported there. Defaults: the objects in DFW_BUILD (build), and
 *	verifier.expected beside this source. Also counts the functions of the largest program.
 * verifier_stats --write [OBJECT EXPECTED]
 *	writes that file.
 * verifier_stats --table OBJECT..
 *	prints a line for each program: name, processed instructions, peak states, milliseconds; or
 *	"refused" and the reason. Each program is loaded alone, so that one refusal hides no other.
 *	Exit status 1 if a program exceeds the budget.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <bpf/bpf.h>
#include <bpf/btf.h>
#include <bpf/libbpf.h>

#include <dfw/maps.h>
#include <dfw/tail_calls.h>
#include <dfw/preemption.h>

#define LOG_STATS      4 /* the kernel's BPF_LOG_STATS: the last lines of the log alone */
#define MAX_PROGRAMS   24
#define GROWTH_PERCENT 10

/* Processed instructions that a program may take on any kernel. The kernel's limit is 1,000,000,
 * and a later release may count the same program several times as high. */
#define BUDGET 150000

/* The functions of a program, including its main one. The kernel's limit is 256 (BPF_MAX_SUBPROGS),
 * and another compiler may inline less. */
#define MAX_FUNCTIONS 220

/* Linux 7.3 writes a line for each function, and refuses a load whose log has no space. */
#define LOG_BYTES 65536

struct stats {
	char name[64];
	int error; /* the kernel's negative errno: it refuses the program */
	unsigned long insns;
	unsigned long states; /* most that were kept at once */
	unsigned long microseconds;
	unsigned long stack; /* sum over all functions; the verifier prints a+b+c */
};

static int quiet(enum libbpf_print_level level, const char *format, va_list list)
{
	return level == LIBBPF_WARN ? vfprintf(stderr, format, list) : 0;
}

/* The text behind the last `word` in the log, or NULL: Linux 7.2 and later write other figures
 * before the total. */
static const char *behind_last(const char *log, const char *word)
{
	const char *found = NULL;

	for (const char *at = log; (at = strstr(at, word)); found = at)
		at += strlen(word);
	return found;
}

static unsigned long number_behind(const char *log, const char *word)
{
	const char *at = behind_last(log, word);

	return at ? strtoul(at, NULL, 10) : 0;
}

/* "stack depth 144+96+0" -> 240 */
static unsigned long stack_of(const char *log)
{
	const char *at = behind_last(log, "stack depth ");
	unsigned long sum = 0;
	char *end;

	if (!at)
		return 0;
	/* Linux 7.3 prints only the deepest chain of calls. */
	if (strncmp(at, "max ", 4) == 0)
		at += 4;
	for (;; at = end + 1) {
		sum += strtoul(at, &end, 10);
		if (*end != '+')
			return sum;
	}
}

static struct bpf_object *open_object(const char *path)
{
	struct bpf_object *object = bpf_object__open_file(path, NULL);

	if (!object)
		fprintf(stderr, "%s: %s\n", path, strerror(errno));
	return object;
}

/* Makes an object reuse the maps of `loaded`, except those of its own variables. */
static int borrow_maps(struct bpf_object *object, const struct bpf_object *loaded)
{
	struct bpf_map *map;
	int r = 0;

	bpf_object__for_each_map(map, object)
	{
		const struct bpf_map *other =
			bpf_object__find_map_by_name(loaded, bpf_map__name(map));

		if (other && !bpf_map__is_internal(other) && r == 0)
			r = bpf_map__reuse_fd(map, bpf_map__fd(other));
	}
	return r;
}

/* Makes the object load only the program of that name, and returns that program. */
static struct bpf_program *select_program(struct bpf_object *object, const char *name)
{
	struct bpf_program *program;

	bpf_object__for_each_program(program, object)
	{
		bpf_program__set_autoload(program, strcmp(bpf_program__name(program), name) == 0);
	}
	return bpf_object__find_program_by_name(object, name);
}

/* Counts the functions of a linked program: the main one, and those that it calls or passes to a
 * helper. */
static size_t count_functions(const struct bpf_program *program)
{
	const struct bpf_insn *code = bpf_program__insns(program);
	const size_t length = bpf_program__insn_cnt(program);
	bool *counted = calloc(length, sizeof(*counted));
	size_t functions = 1;

	if (!counted)
		abort();
	for (size_t i = 0; i < length; i++) {
		const bool call =
			code[i].code == (BPF_JMP | BPF_CALL) && code[i].src_reg == BPF_PSEUDO_CALL;
		const bool callback =
			code[i].code == (BPF_LD | BPF_DW) && code[i].src_reg == BPF_PSEUDO_FUNC;
		const size_t target = i + 1 + code[i].imm;

		if ((call || callback) && target < length && !counted[target]) {
			counted[target] = true;
			functions++;
		}
	}
	free(counted);
	return functions;
}

/* Sets the constant `preemption` of an object that is not loaded yet. Returns false if it has
 * none. */
static bool set_preemption(struct bpf_object *object, uint32_t value)
{
	const struct btf *btf = bpf_object__btf(object);
	const struct btf_type *section =
		btf__type_by_id(btf, btf__find_by_name_kind(btf, ".rodata", BTF_KIND_DATASEC));
	struct bpf_map *map = bpf_object__find_map_by_name(object, ".rodata");
	size_t bytes;
	char *data = map ? (char *)bpf_map__initial_value(map, &bytes) : NULL;

	for (int i = 0; section && data && i < btf_vlen(section); i++) {
		const struct btf_var_secinfo *variable = &btf_var_secinfos(section)[i];
		const __u32 name = btf__type_by_id(btf, variable->type)->name_off;

		if (strcmp(btf__name_by_offset(btf, name), "preemption") == 0) {
			memcpy(data + variable->offset, &value, sizeof(value));
			return true;
		}
	}
	return false;
}

/* Does the verifier take the slow path of real-time kernels? Any kernel from 6.10 on checks how it
 * disables preemption. Prints that TAP test. */
static bool nested_path_loads(const char *path, size_t test_number)
{
	struct btf *kernel = btf__load_vmlinux_btf();
	const bool can_tell = kernel && btf__find_by_name(kernel, "bpf_preempt_disable") > 0;
	struct bpf_object *object;
	bool loads;

	btf__free(kernel);
	if (!can_tell) {
		printf("ok %zu - %s loads # SKIP the kernel cannot disable preemption\n",
		       test_number, DFW_SLOW_PATH_NESTED);
		return true;
	}
	object = open_object(path);
	loads = object && select_program(object, DFW_SLOW_PATH_NESTED) &&
		set_preemption(object, DFW_PREEMPTION_NESTED) && bpf_object__load(object) == 0;
	bpf_object__close(object);
	printf("%sok %zu - %s loads\n", loads ? "" : "not ", test_number, DFW_SLOW_PATH_NESTED);
	return loads;
}

/* Does the largest program, the slow path of real-time kernels, keep the limit on functions? Prints
 * that TAP test. */
static bool functions_fit(const char *path, size_t test_number)
{
	struct bpf_object *object = open_object(path);
	struct bpf_program *program;
	size_t unlinked_length, functions;
	bool linked, fits;

	if (!object)
		return false;
	program = select_program(object, DFW_SLOW_PATH_NESTED);
	unlinked_length = bpf_program__insn_cnt(program);
	/* libbpf links only during a load. With invalid flags, that ends before the verifier. */
	bpf_program__set_flags(program, ~0U);
	libbpf_set_print(NULL);
	bpf_object__load(object);
	libbpf_set_print(quiet);
	linked = bpf_program__insn_cnt(program) > unlinked_length;
	functions = count_functions(program);
	bpf_object__close(object);

	fits = linked && functions <= MAX_FUNCTIONS;
	printf("%sok %zu - %s has at most %d functions\n", fits ? "" : "not ", test_number,
	       DFW_SLOW_PATH_NESTED, MAX_FUNCTIONS);
	if (!linked)
		printf("# libbpf cannot link it\n");
	else if (fits)
		printf("# it has %zu\n", functions);
	else
		printf("# it has %zu: inline a DFW_STEP\n", functions);
	return fits;
}

/* Loads the program of that name alone. 0, or a negative errno when it cannot be tried. */
static int measure_program(const char *path, const struct bpf_object *loaded, struct stats *stats)
{
	static char log[LOG_BYTES];
	struct bpf_object *object = open_object(path);
	struct bpf_program *program;
	int r;

	if (!object)
		return -errno;
	program = select_program(object, stats->name);
	bpf_program__set_log_level(program, LOG_STATS);
	bpf_program__set_log_buf(program, log, sizeof(log));
	log[0] = '\0';
	r = borrow_maps(object, loaded);
	if (r == 0) {
		stats->error = bpf_object__load(object);
		stats->insns = number_behind(log, "processed ");
		stats->states = number_behind(log, "peak_states ");
		stats->microseconds = number_behind(log, "verification time ");
		stats->stack = stack_of(log);
		if (stats->error)
			fprintf(stderr, "not ok %s, %s: %.*s\n", path, stats->name,
				(int)strcspn(log, "\n"), log);
	}
	bpf_object__close(object);
	return r;
}

/* Appends the object's programs to the list. 0, or a negative errno when they cannot be tried. */
static int measure(const char *path, struct stats *list, size_t *nr)
{
	struct bpf_object *maps = open_object(path);
	const size_t before = *nr;
	struct bpf_program *program;
	int r;

	if (!maps)
		return -errno;
	bpf_object__for_each_program(program, maps)
	{
		/* A program without autoload exists only for a test. */
		if (bpf_program__autoload(program) && *nr < MAX_PROGRAMS)
			snprintf(list[(*nr)++].name, sizeof(list->name), "%s",
				 bpf_program__name(program));
		bpf_program__set_autoload(program, false);
	}
	r = bpf_object__load(maps);
	if (r < 0)
		fprintf(stderr, "%s: the kernel refuses its maps: %s\n", path, strerror(-r));
	for (size_t i = before; i < *nr && r == 0; i++)
		r = measure_program(path, maps, &list[i]);
	bpf_object__close(maps);
	return r;
}

static int write_expected(const char *path, const struct utsname *host, const struct stats *list,
			  size_t nr)
{
	FILE *file = fopen(path, "w");

	if (!file) {
		fprintf(stderr, "%s: %s\n", path, strerror(errno));
		return -errno;
	}
	fprintf(file, "# The verifier's figures for the datapath, written by `verifier_stats "
		      "--write`.\n");
	fprintf(file, "kernel %s\n", host->release);
	fprintf(file, "# program instructions stack\n");
	for (size_t i = 0; i < nr; i++)
		fprintf(file, "%s %lu %lu\n", list[i].name, list[i].insns, list[i].stack);
	return fclose(file) == 0 ? 0 : -errno;
}

static size_t read_expected(const char *path, char *release, size_t capacity, struct stats *list)
{
	FILE *file = fopen(path, "r");
	char line[256], format[16];
	size_t nr = 0;

	if (!file)
		return 0;
	snprintf(format, sizeof(format), "kernel %%%zus", capacity - 1);
	while (nr < MAX_PROGRAMS && fgets(line, sizeof(line), file))
		if (line[0] != '#' && sscanf(line, format, release) != 1 &&
		    sscanf(line, "%63s %lu %lu", list[nr].name, &list[nr].insns, &list[nr].stack) ==
			    3)
			nr++;
	fclose(file);
	return nr;
}

/* Compares with the recorded figures and prints TAP lines. Returns how many fail. */
static int compare(const char *expected, const struct utsname *host, const struct stats *list,
		   size_t nr)
{
	struct stats previous[MAX_PROGRAMS] = {};
	char release[128] = "";
	size_t nr_previous = read_expected(expected, release, sizeof(release), previous);
	bool same = strcmp(release, host->release) == 0;
	int failures = 0;

	for (size_t i = 0; i < nr; i++) {
		const struct stats *now = &list[i], *then = NULL;
		bool within = now->error == 0 && now->insns > 0 && now->insns <= BUDGET, more;

		for (size_t k = 0; k < nr_previous; k++)
			if (strcmp(previous[k].name, now->name) == 0)
				then = &previous[k];
		more = !then || now->insns * 100 > then->insns * (100 + GROWTH_PERCENT) ||
		       now->stack * 100 > then->stack * (100 + GROWTH_PERCENT);
		printf("# %s: %s, %lu instructions, stack %lu; kept: %lu, %lu (kernel %s)\n",
		       now->name, now->error ? strerror(-now->error) : "loads", now->insns,
		       now->stack, then ? then->insns : 0, then ? then->stack : 0, release);
		printf("%sok %zu - %s loads and takes at most %d processed instructions\n",
		       within ? "" : "not ", 2 * i + 1, now->name, BUDGET);
		printf("%sok %zu - %s costs the verifier no more than a tenth above the "
		       "record%s\n",
		       same && more ? "not " : "", 2 * i + 2, now->name,
		       same ? "" : " # SKIP another kernel, whose verifier counts otherwise");
		failures += !within + (same && more);
	}
	return failures;
}

static int table(char **paths)
{
	bool above = false;

	for (; *paths; paths++) {
		struct stats list[MAX_PROGRAMS] = {};
		size_t nr = 0;

		if (measure(*paths, list, &nr) < 0)
			return 2;
		for (size_t i = 0; i < nr; i++) {
			if (list[i].error)
				printf("%s refused %s\n", list[i].name, strerror(-list[i].error));
			else
				printf("%s %lu %lu %lu\n", list[i].name, list[i].insns,
				       list[i].states, list[i].microseconds / 1000);
			fflush(stdout);
			above |= list[i].error || list[i].insns > BUDGET || !list[i].insns;
		}
	}
	return above;
}

int main(int argc, char **argv)
{
	bool write = argc > 1 && strcmp(argv[1], "--write") == 0;
	static const char *const objects[] = {"dfw_tc", "dfw_xdp", "dfw_dry", "dfw_judge"};
	const char *build = getenv("DFW_BUILD");
	char object[4096], expected[4096];
	struct stats now[MAX_PROGRAMS] = {};
	struct utsname host;
	size_t nr = 0;
	int r = 0, failures;

	libbpf_set_print(quiet);
	if (argc > 2 && strcmp(argv[1], "--table") == 0)
		return table(argv + 2);
	argv += write;
	argc -= write;
	if (argc != 1 && argc != 3) {
		fprintf(stderr, "usage: verifier_stats [--write] [OBJECT EXPECTED]\n"
				"       verifier_stats --table OBJECT..\n");
		return 2;
	}
	snprintf(expected, sizeof(expected), "%s/../selftests/datapath/verifier.expected",
		 build ? build : "build");
	if (argc == 3)
		snprintf(expected, sizeof(expected), "%s", argv[2]);
	if (geteuid() != 0) {
		printf("ok 1 - the verifier's figures # SKIP needs root\n1..1\n");
		return 0;
	}
	uname(&host);
	host.release[strcspn(host.release, "-")] = '\0'; /* the suffix differs between builds */
	if (argc == 3)
		r = measure(argv[1], now, &nr);
	for (size_t i = 0; argc == 1 && i < sizeof(objects) / sizeof(objects[0]) && r == 0; i++) {
		snprintf(object, sizeof(object), "%s/bpf/%s.bpf.o", build ? build : "build",
			 objects[i]);
		r = measure(object, now, &nr);
	}
	if (r < 0) {
		printf("not ok 1 - the kernel takes the datapath's maps\n1..1\n");
		return 1;
	}
	if (write)
		return write_expected(expected, &host, now, nr) < 0;
	failures = compare(expected, &host, now, nr);
	snprintf(object, sizeof(object), "%s/bpf/dfw_tc.bpf.o", build ? build : "build");
	if (!functions_fit(object, 2 * nr + 1))
		failures++;
	if (!nested_path_loads(object, 2 * nr + 2))
		failures++;
	printf("1..%zu\n", 2 * nr + 2);
	return failures > 0;
}
