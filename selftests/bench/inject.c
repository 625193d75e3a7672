// SPDX-License-Identifier: GPL-2.0
/*
 * inject OBJECT COMMAND [options]: injects frames as if a device of this network namespace had
 * received them.
 *
 *   measure     sends frames; prints nanoseconds a frame, how many were sent, and how many have
 *               arrived at --arrived
 *   establish   sends two questions and two answers of each of --flows flows, --rate flows a
 *               second; prints how many flows
 *   flood       sends TCP SYNs from all over the /8 of --from, for --seconds; prints how many a
 *               second
 *   sink        pins `sink`, an XDP program that counts and drops frames, and its map `arrived` in
 *               the folder --pin
 *   forward     from now on redirects frames from --dev straight to --target, in tc
 *   tally       from now on counts the packets of each connection at --dev, in tc
 *   way         prints how this kernel lets frames be injected: "live frames", or "clones"
 *
 *   --dev IF          frames from outside come in here
 *   --vport IF        the VM's device on the host: its answers come in here (establish)
 *   --outside MAC     --mac MAC --ip ADDRESS --udp PORT    the two ends, outside and VM
 *   --from ADDRESS    first address outside
 *   --flows N         that many flows in turn; 0: each frame starts a new flow
 *   --begin N         number of the first flow (so that new flows are new)
 *   --from-vm         the VM's frames: they come in on --dev, too (measure)
 *   --listed FILE     frames as an array of struct inject_header says, in turn
 *   --syns            as flood sends them (measure)
 *   --frames N        how many (measure)
 *   --seconds N --rate N    how long, and how many a second; 0: as fast as it goes
 *   --arrived FILE    the pinned map of a sink
 *
 * Frames go into the stack, unless one of these options is given:
 *   --hook            to the XDP program of --dev, as its driver would call it
 *   --target IF       to this device; a veth hands them to the XDP hook of its peer
 *   --drop            nowhere
 *
 * --clones sends clones of a packet out of --dev (and --vport), which then name the peers of the
 * receiving devices. This works on every kernel; --hook then has no effect, and --target is
 * refused.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <getopt.h>
#include <net/if.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <bpf/bpf.h>
#include <bpf/libbpf.h>
#include <linux/bpf.h>
#include <linux/if_ether.h>

#include "selftests/bench/inject.h"

#define BATCH	     64
#define FLOOD_FRAMES 2048	/* frames between two reads of the clock */
#define FLOOD_MAX    (1U << 18) /* without a rate limit: starting a run takes 20 ms */
#define SECOND_NS    1000000000ULL
#define SETTLE_MS    200 /* for frames that are under way */
/* Questions before their answers. They fit the half-open flows of the default profile, or of the
 * bench's profile for more flows than that allows. */
#define CHUNK(flows) ((flows) <= 65536 ? 256U : 16384U)

struct options {
	const char *object;
	const char *listed;
	const char *pin;
	const char *arrived;
	struct inject_config config;
	unsigned int device;
	unsigned int vport;
	unsigned int frames;
	unsigned int seconds;
	unsigned long long rate;
	bool clones;
};

struct injector {
	struct bpf_object *object;
	int program;
	int config; /* map of one struct inject_config */
	bool clones;
};

/* ---- Words ----------------------------------------------------------------------------------- */

static void fail(const char *what)
{
	fprintf(stderr, "inject: %s: %s\n", what, strerror(errno));
	exit(1);
}

static void wrong(const char *what)
{
	fprintf(stderr, "inject: wrong %s\n", what);
	exit(2);
}

static void parse_mac(const char *text, __u8 mac[6])
{
	unsigned int bytes[6];

	if (sscanf(text, "%x:%x:%x:%x:%x:%x", &bytes[0], &bytes[1], &bytes[2], &bytes[3], &bytes[4],
		   &bytes[5]) != 6)
		wrong("MAC");
	for (int i = 0; i < 6; i++)
		mac[i] = (__u8)bytes[i];
}

static __u32 parse_address(const char *text)
{
	struct in_addr address;

	if (inet_pton(AF_INET, text, &address) != 1)
		wrong("address");
	return ntohl(address.s_addr);
}

static unsigned int parse_device(const char *text)
{
	unsigned int index = if_nametoindex(text);

	if (!index)
		fail(text);
	return index;
}

static unsigned long long parse_number(const char *text, unsigned long long max)
{
	char *end;
	unsigned long long number = strtoull(text, &end, 10);

	if (end == text || *end || number > max)
		wrong("number");
	return number;
}

static unsigned long long now_ns(void)
{
	struct timespec time;

	clock_gettime(CLOCK_MONOTONIC, &time);
	return (unsigned long long)time.tv_sec * SECOND_NS + (unsigned long long)time.tv_nsec;
}

/* ---- The object ------------------------------------------------------------------------------ */

static int map_of(const struct injector *injector, const char *name)
{
	struct bpf_map *map;

	bpf_object__for_each_map(map, injector->object)
	{
		if (strstr(bpf_map__name(map), name))
			return bpf_map__fd(map);
	}
	wrong("object: it lacks a map");
	return -1;
}

/* Loads the object with one of its programs. */
static void injector_open(struct injector *injector, const struct options *options,
			  const char *name)
{
	struct bpf_program *program;

	injector->object = bpf_object__open_file(options->object, NULL);
	if (!injector->object)
		fail(options->object);
	bpf_object__for_each_program(program, injector->object)
	{
		bpf_program__set_autoload(program, strcmp(bpf_program__name(program), name) == 0);
		/* dfw's XDP program accepts multi-buffer frames, so its caller must too. */
		if (options->config.fate == INJECT_HOOK && !options->clones)
			bpf_program__set_flags(program, BPF_F_XDP_HAS_FRAGS);
	}
	if (bpf_object__load(injector->object) < 0)
		fail("cannot load the program");
	program = bpf_object__find_program_by_name(injector->object, name);
	if (!program)
		wrong("object: it lacks a program");
	injector->program = bpf_program__fd(program);
	injector->config = map_of(injector, ".data.config");
}

static void configure(const struct injector *injector, const struct inject_config *config)
{
	__u32 key = 0;

	if (bpf_map_update_elem(injector->config, &key, config, 0) < 0)
		fail("cannot configure the program");
}

static void find_hook(const struct injector *injector, unsigned int device)
{
	__u32 key = 0, id = 0;
	int fd;

	if (bpf_xdp_query_id((int)device, 0, &id) < 0 || !id) {
		fprintf(stderr, "inject: the device has no XDP program\n");
		exit(1);
	}
	fd = bpf_prog_get_fd_by_id(id);
	if (fd < 0 || bpf_map_update_elem(map_of(injector, "hook"), &key, &fd, 0) < 0)
		fail("cannot call the device's XDP program");
}

static void read_list(const struct injector *injector, const char *path)
{
	struct inject_header header;
	FILE *file = fopen(path, "re");
	__u32 nr = 0;

	if (!file)
		fail(path);
	while (nr < INJECT_HEADERS && fread(&header, sizeof(header), 1, file) == 1) {
		if (bpf_map_update_elem(map_of(injector, "headers"), &nr, &header, 0) < 0)
			fail("headers");
		nr++;
	}
	fclose(file);
	if (nr != INJECT_HEADERS)
		wrong("list: too few headers");
}

/* ---- Sending --------------------------------------------------------------------------------- */

static int send_live(const struct injector *injector, unsigned int device, unsigned int frames)
{
	unsigned char frame[INJECT_FRAME_BYTES] = {0};
	struct xdp_md context = {.data_end = sizeof(frame), .ingress_ifindex = device};
	LIBBPF_OPTS(bpf_test_run_opts, options, .data_in = frame, .data_size_in = sizeof(frame),
		    .ctx_in = &context, .ctx_size_in = sizeof(context), .repeat = (int)frames,
		    .flags = BPF_F_TEST_XDP_LIVE_FRAMES, .batch_size = BATCH);

	return bpf_prog_test_run_opts(injector->program, &options);
}

/* The stack processes frames only when a run ends, so each run is one batch. */
static int send_clones(const struct injector *injector, unsigned int frames)
{
	unsigned char frame[INJECT_FRAME_BYTES] = {[12] = ETH_P_IP >> 8, [14] = 0x45};
	int r = 0;

	for (unsigned int sent = 0; sent < frames && r == 0; sent += BATCH) {
		unsigned int rest = frames - sent;
		LIBBPF_OPTS(bpf_test_run_opts, options, .data_in = frame,
			    .data_size_in = sizeof(frame),
			    .repeat = (int)(rest < BATCH ? rest : BATCH));

		r = bpf_prog_test_run_opts(injector->program, &options);
	}
	return r;
}

/* Sends frames from config->next on. Returns the nanoseconds until frame config->timed, if the run
 * includes it. This leaves out the 20 ms that the kernel takes to start and end a run of live
 * frames. */
static unsigned long long run(struct injector *injector, struct inject_config *config,
			      unsigned int device, unsigned int frames)
{
	struct inject_config after;
	__u32 key = 0;

	if (injector->clones)
		config->target = device;
	configure(injector, config);
	if ((injector->clones ? send_clones(injector, frames)
			      : send_live(injector, device, frames)) < 0)
		fail(injector->clones ? "BPF_PROG_RUN" : "BPF_PROG_RUN with live frames");
	if (bpf_map_lookup_elem(injector->config, &key, &after) < 0)
		fail("cannot read the program's results");
	if (after.next - config->next < frames) {
		fprintf(stderr, "inject: %u frames asked for, %llu sent\n", frames,
			(unsigned long long)(after.next - config->next));
		exit(1);
	}
	return after.timed_ns - after.first_ns;
}

/* Frames that have arrived at the pinned map's sinks. */
static unsigned long long arrived(int map)
{
	int nr = libbpf_num_possible_cpus();
	__u64 counts[nr > 0 ? nr : 1], sum = 0;
	__u32 key = 0;

	if (nr < 1 || bpf_map_lookup_elem(map, &key, counts) < 0)
		fail("cannot ask the sink");
	for (int i = 0; i < nr; i++)
		sum += counts[i];
	return sum;
}

static void measure(struct injector *injector, const struct options *options)
{
	int map = options->arrived ? bpf_obj_get(options->arrived) : -1;
	/* A batch goes on its way before the next is written. */
	unsigned int timed = (options->frames + BATCH - 1) / BATCH * BATCH, frames = timed + BATCH;
	unsigned long long before = 0, end, took, count = 0;
	struct inject_config config = options->config;

	if (options->arrived && map < 0)
		fail(options->arrived);
	if (map >= 0)
		before = arrived(map);
	config.scattered = config.flows != 0;
	config.timed = config.next + timed;
	took = run(injector, &config, options->device, frames);
	end = now_ns();
	while (map >= 0) {
		count = arrived(map) - before;
		if (count >= frames || now_ns() - end > SETTLE_MS * 1000000ULL)
			break;
	}
	printf("%.1f %u %llu\n", (double)took / timed, frames, count);
}

/* Sleeps until shortly before `then` and spins for the rest, because a sleep is too coarse. */
static void wait_until(unsigned long long then)
{
	unsigned long long now = now_ns();
	struct timespec rest;

	if (then > now + 200000) {
		rest.tv_sec = (time_t)((then - now - 100000) / SECOND_NS);
		rest.tv_nsec = (long)((then - now - 100000) % SECOND_NS);
		nanosleep(&rest, NULL);
	}
	while (now_ns() < then)
		;
}

static void establish(struct injector *injector, const struct options *options)
{
	unsigned long long begin = now_ns();
	struct inject_config config = options->config;
	const unsigned int chunk = CHUNK(config.flows);

	/* Twice each way: some engines call a flow established with the second answer only. */
	for (__u32 done = 0; done < config.flows; done += chunk) {
		unsigned int count = config.flows - done < chunk ? config.flows - done : chunk;

		if (options->rate)
			wait_until(begin + done * SECOND_NS / options->rate);
		for (int round = 0; round < 2; round++) {
			config.next = done;
			config.from_vm = 0;
			run(injector, &config, options->device, count);
			config.from_vm = 1;
			run(injector, &config, options->vport, count);
		}
	}
	printf("%u\n", config.flows);
}

/* Until the time is over or SIGTERM comes. */
static void flood(struct injector *injector, const struct options *options)
{
	unsigned long long begin = now_ns(), end = begin + options->seconds * SECOND_NS, sent = 0,
			   now;
	unsigned int frames = options->rate ? FLOOD_FRAMES : FLOOD_MAX;
	struct inject_config config = options->config;
	sigset_t signals;

	/* The signal would cut a run short, so block it. */
	sigemptyset(&signals);
	sigaddset(&signals, SIGTERM);
	sigprocmask(SIG_BLOCK, &signals, NULL);
	config.kind = INJECT_SYNS;
	do {
		if (options->rate)
			wait_until(begin + sent * SECOND_NS / options->rate);
		run(injector, &config, options->device, frames);
		config.next += frames;
		sent += frames;
		now = now_ns();
		sigpending(&signals);
	} while (now < end && !sigismember(&signals, SIGTERM));
	printf("%.0f\n", (double)sent * 1e9 / (double)(now - begin));
}

static void tell_way(struct injector *injector,
		     const struct options *options __attribute__((unused)))
{
	const struct inject_config config = {.fate = INJECT_DROP};

	configure(injector, &config);
	puts(send_live(injector, 1, 1) < 0 ? "clones" : "live frames");
}

/* ---- Ends of the way ------------------------------------------------------------------------- */

static void pin(int fd, const char *folder, const char *name)
{
	char path[512];

	snprintf(path, sizeof(path), "%s/%s", folder, name);
	if (bpf_obj_pin(fd, path) < 0)
		fail(path);
}

static void make_sink(struct injector *injector, const struct options *options)
{
	if (!options->pin)
		wrong("arguments: sink needs --pin");
	pin(injector->program, options->pin, "sink");
	pin(map_of(injector, "arrived"), options->pin, "arrived");
}

static void add_filter(const struct injector *injector, const struct options *options,
		       enum bpf_tc_attach_point side)
{
	LIBBPF_OPTS(bpf_tc_hook, hook, .ifindex = (int)options->device, .attach_point = side);
	LIBBPF_OPTS(bpf_tc_opts, filter, .prog_fd = injector->program);
	int r = bpf_tc_hook_create(&hook);

	if ((r < 0 && r != -EEXIST) || bpf_tc_attach(&hook, &filter) < 0)
		fail("cannot attach to the device");
}

static void forward(struct injector *injector, const struct options *options)
{
	configure(injector, &options->config);
	add_filter(injector, options, BPF_TC_INGRESS);
}

/* The headers of Linux 6.1 lack these attach types. */
#define ATTACH_TCX_INGRESS 46
#define ATTACH_TCX_EGRESS  47

/* Uses the hooks that dfw would use: tcx, or filters before Linux 6.6. */
static void attach_both(struct injector *injector, const struct options *options)
{
	if (bpf_prog_attach(injector->program, (int)options->device, ATTACH_TCX_INGRESS, 0) < 0)
		add_filter(injector, options, BPF_TC_INGRESS);
	if (bpf_prog_attach(injector->program, (int)options->device, ATTACH_TCX_EGRESS, 0) < 0)
		add_filter(injector, options, BPF_TC_EGRESS);
}

/* ---- Main ------------------------------------------------------------------------------------ */

static const struct command {
	const char *name;
	const char *program;
	void (*run)(struct injector *injector, const struct options *options);
} commands[] = {
	{"measure", "inject", measure},	 {"establish", "inject", establish},
	{"flood", "inject", flood},	 {"sink", "sink", make_sink},
	{"forward", "forward", forward}, {"way", "inject", tell_way},
	{"tally", "tally", attach_both},
};

static void parse_options(int argc, char **argv, struct options *options)
{
	static const struct option names[] = {
		{"dev", required_argument, NULL, 'd'},
		{"vport", required_argument, NULL, 'p'},
		{"outside", required_argument, NULL, 'o'},
		{"mac", required_argument, NULL, 'm'},
		{"ip", required_argument, NULL, 'i'},
		{"udp", required_argument, NULL, 'u'},
		{"from", required_argument, NULL, 'f'},
		{"flows", required_argument, NULL, 'n'},
		{"begin", required_argument, NULL, 'b'},
		{"frames", required_argument, NULL, 'c'},
		{"seconds", required_argument, NULL, 's'},
		{"rate", required_argument, NULL, 'r'},
		{"listed", required_argument, NULL, 'l'},
		{"syns", no_argument, NULL, 'S'},
		{"from-vm", no_argument, NULL, 'V'},
		{"arrived", required_argument, NULL, 'a'},
		{"pin", required_argument, NULL, 'P'},
		{"hook", no_argument, NULL, 'H'},
		{"target", required_argument, NULL, 't'},
		{"drop", no_argument, NULL, 'D'},
		{"clones", no_argument, NULL, 'C'},
		{NULL, 0, NULL, 0},
	};
	struct inject_config *config = &options->config;
	int option;

	while ((option = getopt_long(argc, argv, "", names, NULL)) != -1) {
		switch (option) {
		case 'd':
			options->device = parse_device(optarg);
			break;
		case 'p':
			options->vport = parse_device(optarg);
			break;
		case 'o':
			parse_mac(optarg, config->outside_mac);
			break;
		case 'm':
			parse_mac(optarg, config->vm_mac);
			break;
		case 'i':
			config->vm_address = parse_address(optarg);
			break;
		case 'u':
			config->vm_port = (__u16)parse_number(optarg, 65535);
			break;
		case 'f':
			config->first_address = parse_address(optarg);
			break;
		case 'n':
			config->flows = (__u32)parse_number(optarg, 1U << 30);
			break;
		case 'b':
			config->next = parse_number(optarg, 1ULL << 40);
			break;
		case 'c':
			options->frames = (unsigned int)parse_number(optarg, 1U << 30);
			break;
		case 's':
			options->seconds = (unsigned int)parse_number(optarg, 86400);
			break;
		case 'r':
			options->rate = parse_number(optarg, SECOND_NS);
			break;
		case 'l':
			options->listed = optarg;
			config->kind = INJECT_LISTED;
			break;
		case 'S':
			config->kind = INJECT_SYNS;
			break;
		case 'V':
			config->from_vm = 1;
			break;
		case 'a':
			options->arrived = optarg;
			break;
		case 'P':
			options->pin = optarg;
			break;
		case 'H':
			config->fate = INJECT_HOOK;
			break;
		case 't':
			config->fate = INJECT_REDIRECT;
			config->target = parse_device(optarg);
			break;
		case 'D':
			config->fate = INJECT_DROP;
			break;
		case 'C':
			options->clones = true;
			break;
		default:
			exit(2);
		}
	}
}

int main(int argc, char **argv)
{
	struct options options = {.frames = 100000, .seconds = 10};
	struct injector injector = {0};

	parse_options(argc, argv, &options);
	if (optind + 2 != argc)
		wrong("arguments: inject OBJECT COMMAND [options]");
	options.object = argv[optind];
	for (size_t i = 0; i < sizeof(commands) / sizeof(commands[0]); i++) {
		if (strcmp(argv[optind + 1], commands[i].name) != 0)
			continue;
		injector.clones = options.clones && strcmp(commands[i].program, "inject") == 0;
		if (injector.clones && options.config.fate == INJECT_REDIRECT)
			wrong("arguments: --target needs live frames");
		injector_open(&injector, &options,
			      injector.clones ? "inject_clones" : commands[i].program);
		if (options.listed)
			read_list(&injector, options.listed);
		if (options.config.fate == INJECT_HOOK && !injector.clones)
			find_hook(&injector, options.device);
		commands[i].run(&injector, &options);
		return 0;
	}
	wrong("command");
	return 2;
}
