/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_DFWD_HOST_H
#define SELFTESTS_DFWD_HOST_H

/*
 * A host for unit tests: the real dfwd in a simulated kernel, see
 * selftests/support/kernel_sim/kernel.h. The bridge br0 has the ports tap1 to tap3, and up0 to the
 * wire. With DFW_INSTANCE=NAME the kernel is the real one, and the caller makes these devices, as
 * selftests/state/killed.sh does.
 */

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <sqlite3.h>
#include <net/if.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/statvfs.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <bpf/bpf.h>
#include <bpf/libbpf.h>

#include "selftests/support/check.h"
#include "common/base/file.h"
#include "common/base/json.h"
#include "selftests/support/native_bpf/frames.h"
#include "selftests/support/kernel_sim/kernel.h"

#define TCX_INGRESS ((enum bpf_attach_type)46)
#define TCX_EGRESS  ((enum bpf_attach_type)47)
#define PASSES_ON   UINT32_MAX /* TCX_NEXT: let the next program decide */

#ifndef HOSTS
#define HOSTS 1
#endif
#ifndef SPARES
#define SPARES 0 /* machines beside the hosts */
#endif
#ifndef TAPS
#define TAPS 3
#endif
#define TIMEOUT_MS 60000 /* for steps that take a second on a slow machine */

static struct host {
	const char *instance;
	bool real;
	bool off; /* it has no power, so nothing restarts its dfwd */
	char *folder, *log, *config;
	char *counter; /* see DIE_AT */
	int64_t *calls_left;
	const char *build;  /* the folder of the dfwd to run; NULL: our build */
	const char *editor; /* the command for `dfwctl policy edit`, or NULL */
	pid_t dfwd;
	uint32_t taps[TAPS + 1]; /* from 1 on */
	char said[512];		 /* why the last request was refused */
} hosts[HOSTS + SPARES], *host = hosts;

/* Formats a malloc'd string. */
__attribute__((format(printf, 1, 2))) static inline char *host_text(const char *format, ...)
{
	va_list list;
	char *text;

	va_start(list, format);
	if (vasprintf(&text, format, list) < 0)
		exit(EXIT_FAILURE);
	va_end(list);
	return text;
}

static const char *host_program(const char *name, char *path)
{
	const char *build = getenv("DFW_BUILD");

	snprintf(path, PATH_MAX, "%s/%s", build ? build : "build", name);
	return path;
}

static inline void host_fail(const char *what)
{
	printf("Bail out! %s: %m\n", what);
	exit(EXIT_FAILURE);
}

/* Runs at every exit. */
static inline void host_clean(void)
{
	for (int i = 0; i < HOSTS + SPARES; i++)
		if (hosts[i].folder && getenv("DFW_KEEP"))
			printf("# kept: %s\n", hosts[i].folder);
		else if (hosts[i].folder)
			directory_remove(hosts[i].folder);
}

static inline void host_make_kernel(void)
{
	char path[PATH_MAX], name[16];

	if (kernel_make(host->folder, host_program("bpf/dfw_tc.bpf.o", path)) < 0)
		host_fail("cannot make a kernel");
	kernel_add_device_of("br0", "bridge", 0);
	kernel_add_device_of("up0", "veth", if_nametoindex("br0"));
	for (int i = 1; i <= TAPS; i++) {
		snprintf(name, sizeof(name), "tap%d", i);
		kernel_add_device(name);
	}
}

/* Writes the configuration for dfwd's next start. A simulated host's file exists only in the
 * simulated kernel. So a dfwd that lacks the preloaded library fails before it touches the real
 * kernel. */
static inline void host_configure(const char *text)
{
	free(host->config);
	host->config = host->real ? host_text("%s/dfwd.conf", host->folder)
				  : host_text("/etc/dfw/simulated.conf");
	if (file_replace(host->config, text, strlen(text)) < 0)
		host_fail(host->config);
}

#define STATE_DB "/var/lib/dfw/t/state.db"

/* Runs SQL on a database of the current host. Returns the first value that it yields, or else "";
 * NULL after an error. The text is valid until the next call. */
static inline const char *host_sql(const char *path, const char *format, ...)
{
	static char *value;
	sqlite3 *db = NULL;
	char *sql, **table = NULL;
	int code, nr_rows = 0, nr_columns = 0;
	va_list arguments;

	va_start(arguments, format);
	sql = sqlite3_vmprintf(format, arguments); /* %Q quotes a string */
	va_end(arguments);
	free(TAKE_PTR(value));
	code = sqlite3_open_v2(path, &db, SQLITE_OPEN_READWRITE, NULL);
	if (code == SQLITE_OK) {
		sqlite3_db_config(db, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, NULL);
		sqlite3_busy_timeout(db, 30000);
		code = sqlite3_get_table(db, sql, &table, &nr_rows, &nr_columns, NULL);
	}
	if (code == SQLITE_OK)
		value = strdup(nr_rows ? string_or(table[nr_columns], "") : "");
	else
		printf("# %s: %s\n", path, sqlite3_errmsg(db));
	sqlite3_free_table(table);
	sqlite3_free(sql);
	sqlite3_close(db);
	return value;
}

/* Lets the current host, which is in no cluster, forget the records of all VMs. */
static inline bool host_forgets_vms(void)
{
	return host_sql(STATE_DB, "DELETE FROM inventory") &&
	       host_sql(STATE_DB, "DELETE FROM inventory_keys");
}

/* Cuts the database of a stopped daemon short, after emptying its write-ahead log. */
static inline bool host_damages_db(const char *path)
{
	_cleanup_close_ int fd = open(path, O_WRONLY | O_CLOEXEC);

	return host_sql(path, "PRAGMA wal_checkpoint(TRUNCATE)") && ftruncate(fd, 6000) == 0;
}

/* The simulated kernel keeps its maps in files, and a full file system ends it with SIGBUS. A
 * container's /dev/shm usually has only 64 MB. */
static inline const char *host_parent_folder(void)
{
	const uint64_t needed_bytes = UINT64_C(4) << 30;
	struct statvfs room;

	if (access("/dev/shm", W_OK) < 0 || statvfs("/dev/shm", &room) < 0)
		return "/tmp";
	return (uint64_t)room.f_bavail * room.f_frsize >= needed_bytes ? "/dev/shm" : "/tmp";
}

static inline void host_begin(void)
{
	char name[16];
	int fd;

	host->instance = getenv("DFW_INSTANCE");
	host->real = host->instance;
	if (!host->real)
		host->instance = "t";
	host->folder = host_text("%s/dfw-host.XXXXXX", host_parent_folder());
	if (!mkdtemp(host->folder))
		host_fail(host->folder);
	if (host == hosts)
		atexit(host_clean);
	host->log = host_text("%s/log", host->folder);
	host->counter = host_text("%s/counter", host->folder);
	fd = open(host->counter, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (fd < 0 || ftruncate(fd, sizeof(*host->calls_left)) < 0)
		host_fail(host->counter);
	host->calls_left =
		mmap(NULL, sizeof(*host->calls_left), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	close(fd);
	if (!host->real)
		host_make_kernel();
	host_configure("");
	libbpf_set_print(NULL); /* it complains where there is no clsact */
	for (int i = 1; i <= TAPS; i++) {
		snprintf(name, sizeof(name), "tap%d", i);
		host->taps[i] = if_nametoindex(name);
	}
}

/* ---- Requests -------------------------------------------------------------------------------- */

/* Connects by nanomsg's protocol but without its threads, so that dfwd's death shows at once.
 * Returns -1 if no dfwd runs. */
static inline int host_connect(void)
{
	static const uint8_t hello[8] = {0, 'S', 'P', 0, 0, 0x30};
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	uint8_t theirs[8];

	snprintf(address.sun_path, sizeof(address.sun_path), "/run/dfw/%s/control.sock",
		 host->instance);
	if (connect(fd, (struct sockaddr *)&address, sizeof(address)) == 0 &&
	    send(fd, hello, sizeof(hello), MSG_NOSIGNAL) == sizeof(hello) &&
	    recv(fd, theirs, sizeof(theirs), MSG_WAITALL) == sizeof(theirs))
		return fd;
	close(fd);
	return -1;
}

/* nanomsg's header of a request or reply. */
struct message_head {
	uint8_t kind;
	uint64_t bytes;
	uint32_t request;
} __attribute__((packed));

static inline json_t *host_receive(int fd)
{
	struct message_head head;
	_cleanup_free_ char *text = NULL;
	size_t bytes;

	if (recv(fd, &head, sizeof(head), MSG_WAITALL) != sizeof(head))
		return NULL;
	bytes = __builtin_bswap64(head.bytes) - sizeof(head.request);
	text = malloc(bytes);
	return text && recv(fd, text, bytes, MSG_WAITALL) == (ssize_t)bytes
		       ? json_loadb(text, bytes, 0, NULL)
		       : NULL;
}

/* Returns the reply, or NULL if dfwd is dead. Takes ownership of `arguments`. */
static inline json_t *host_request(const char *command, json_t *arguments)
{
	_cleanup_json_ json_t *request = json_pack("{s:s,s:o}", "command", command, "arguments",
						   arguments ? arguments : json_object());
	_cleanup_free_ char *text = json_dumps(request, JSON_COMPACT);
	const struct message_head head = {1, __builtin_bswap64(strlen(text) + 4),
					  __builtin_bswap32(0x80000001)};
	json_t *reply = NULL;
	bool unread = true;

	/* nanomsg hangs up if its handshake takes over a second, as it can on a busy machine. Its
	 * own clients then connect again. A request that dfwd has read is never repeated. */
	for (int attempt = 0; unread && attempt < 5; attempt++) {
		int fd;

		errno = 0;
		fd = host_connect();
		if (fd >= 0 && send(fd, &head, sizeof(head), MSG_NOSIGNAL) == sizeof(head) &&
		    send(fd, text, strlen(text), MSG_NOSIGNAL) == (ssize_t)strlen(text))
			reply = host_receive(fd);
		unread = !reply && (errno == EPIPE || errno == ECONNRESET);
		if (fd >= 0)
			close(fd);
	}
	return reply;
}

/* Returns true if the command succeeded. */
static inline bool host_asks(const char *command, json_t *arguments)
{
	_cleanup_json_ json_t *reply = host_request(command, arguments);
	const char *error = json_text(reply, "error");

	snprintf(host->said, sizeof(host->said), "%s: %s", command,
		 !reply	 ? "dfwd does not answer"
		 : error ? error
			 : "done");
	return reply && json_number(reply, "status") == 0;
}

static inline bool host_is_ready(void)
{
	_cleanup_json_ json_t *reply = host_request("dfwd-status", NULL);

	return json_is_true(json_object_get(json_object_get(reply, "result"), "ready"));
}

/* ---- dfwd ------------------------------------------------------------------------------------ */

/* Starts a program that reads the file `input`, unless that is NULL, and appends to `output`. */
static inline pid_t spawn_program(const char *program, char *const *arguments,
				  char *const *environment, const char *input, const char *output)
{
	posix_spawn_file_actions_t files;
	char path[PATH_MAX];
	pid_t pid;

	posix_spawn_file_actions_init(&files);
	if (input)
		posix_spawn_file_actions_addopen(&files, 0, kernel_path(input, path), O_RDONLY, 0);
	posix_spawn_file_actions_addopen(&files, 1, kernel_path(output, path),
					 O_WRONLY | O_CREAT | O_APPEND, 0600);
	posix_spawn_file_actions_adddup2(&files, 1, 2);
	if (posix_spawn(&pid, program, &files, NULL, arguments, environment) != 0)
		host_fail(program);
	posix_spawn_file_actions_destroy(&files);
	return pid;
}

/* While this is set, a dfwsyncd that starts reads its ring of changes also outside of moves. */
static bool kernel_polls_changes;

/* Runs one of dfw's programs in the host's kernel. `arguments` ends with NULL. */
static inline pid_t host_spawn(const char *name, const char *output, char *const *arguments)
{
	char program[PATH_MAX], library[PATH_MAX], path[PATH_MAX];
	const bool found = realpath(host_program("selftests/kernel.so", path), library),
		   is_dfwd = strcmp(name, "dfwd") == 0;
	const char *build = is_dfwd ? host->build : NULL;
	_cleanup_free_ char *preload = host_text("LD_PRELOAD=%s", library),
			    *kernel = host_text(KERNEL_FOLDER "=%s", host->folder),
			    *counter = host_text(DIE_AT "=%s", host->counter);
	_cleanup_free_ char *editor = host_text("VISUAL=%s", host->editor ? host->editor : "false");
	_cleanup_free_ char *polls = host_text(POLLS_CHANGES "=%d", kernel_polls_changes);
	/* Only dfwd gets the counter that kills. */
	char *environment[] = {preload,
			       editor,
			       polls,
			       (char[]){"PATH=/usr/sbin:/usr/bin:/sbin:/bin"},
			       is_dfwd ? counter : (char[]){"LANG=C"},
			       host->real ? NULL : kernel,
			       NULL};

	if (build)
		snprintf(program, sizeof(program), "%s/%s", build, name);
	else
		host_program(name, program);
	if (!found)
		host_fail(path);
	return spawn_program(program, arguments, environment, NULL, output);
}

static inline void dfwd_spawn(void)
{
	char *arguments[] = {(char[]){"dfwd"}, (char[]){"-i"}, (char *)host->instance,
			     (char[]){"-c"},   host->config,   NULL};

	host->dfwd = host_spawn("dfwd", host->log, arguments);
}

/* Waits as long as a slow machine may need. */
static inline bool until(bool (*holds)(void))
{
	for (int i = 0; i < TIMEOUT_MS; i += 20) {
		if (holds())
			return true;
		poll(NULL, 0, 20);
	}
	return false;
}

/* Fails the test if a daemon has crashed or exited with an error. `status` is from waitpid. */
static inline void judge_end(const char *daemon, int status)
{
	if (status == 0 || status == SIGKILL || status == SIGTERM)
		return;
	printf("# %s has ended with status %d, by signal %d\n", daemon, WEXITSTATUS(status),
	       WTERMSIG(status));
	check_state.ok = false;
	check_state.failed++;
}

/* Has dfwd ended? `options` go to waitpid. */
static inline bool dfwd_reap(int options)
{
	int status;

	if (!host->dfwd || waitpid(host->dfwd, &status, options) != host->dfwd)
		return !host->dfwd;
	host->dfwd = 0;
	judge_end("dfwd", status);
	return true;
}

static inline bool dfwd_gone(void)
{
	return dfwd_reap(WNOHANG);
}

/* Waits until dfwd is ready. Returns false if it ends first. */
static inline bool dfwd_wait(void)
{
	for (int i = 0; i < TIMEOUT_MS && !dfwd_gone(); i += 5) {
		if (host_is_ready())
			return true;
		poll(NULL, 0, 5);
	}
	return false;
}

static inline bool dfwd_start(void)
{
	dfwd_spawn();
	return dfwd_wait();
}

static inline void dfwd_end(int signal)
{
	if (dfwd_gone())
		return;
	kill(host->dfwd, signal);
	dfwd_reap(0);
}

/* Stops dfwd, and shows the end of its log if a test has failed. */
static inline void host_remove(void)
{
	_cleanup_free_ char *command = host_text("tail -n 20 %s | sed 's/^/# /'", host->log);

	dfwd_end(SIGTERM);
	if (check_state.failed && system(command) < 0)
		perror(command);
}

static inline int host_end(void)
{
	host_remove();
	return check_done();
}

/* ---- VMs and packets ------------------------------------------------------------------------- */

/* VM 1 is 10.77.0.1 behind tap1, the wire 10.77.0.254, as in selftests/support/lib.sh. */
static struct side host_side(int vm)
{
	const uint8_t number = vm ? (uint8_t)vm : 254;

	return (struct side){{0x02, 0, 0, 0, 0x77, number}, {10, 77, 0, number}, {}};
}

static inline json_t *host_vport(uint8_t vm)
{
	char name[16], dev[16], mac[24], ip[16];

	snprintf(name, sizeof(name), "vm%u", vm);
	snprintf(dev, sizeof(dev), "tap%u", vm);
	snprintf(mac, sizeof(mac), "02:00:00:00:77:%02x", vm);
	snprintf(ip, sizeof(ip), "10.77.0.%u", vm);
	return json_pack("{s:s,s:s,s:[s],s:[s]}", "name", name, "dev", dev, "macs", mac, "ips", ip);
}

/* Lists a device's programs in order: the links, then the clsact filters at dfwd's priorities and
 * handles. */
static inline uint32_t device_programs(uint32_t ifindex, bool egress, uint32_t *ids,
				       uint32_t capacity)
{
	static const uint32_t filters[][2] = {{1, 0xdef}, {1, 0xdf0}, {1, 0xdf2}, {2, 0xdf1}};
	uint32_t nr = capacity;

	if (bpf_prog_query((int)ifindex, egress ? TCX_EGRESS : TCX_INGRESS, 0, NULL, ids, &nr) < 0)
		host_fail("cannot ask for the programs of a device");
	for (uint32_t i = 0; i < ARRAY_SIZE(filters) && nr < capacity; i++) {
		LIBBPF_OPTS(bpf_tc_hook, hook, .ifindex = (int)ifindex,
			    .attach_point = egress ? BPF_TC_EGRESS : BPF_TC_INGRESS);
		LIBBPF_OPTS(bpf_tc_opts, filter, .priority = filters[i][0],
			    .handle = filters[i][1]);

		if (bpf_tc_query(&hook, &filter) == 0)
			ids[nr++] = filter.prog_id;
	}
	return nr;
}

/* Runs a frame through the device's tc programs. With `egress` the frame goes to the VM. */
static inline uint32_t device_verdict(uint32_t ifindex, bool egress, const struct frame *frame)
{
	uint32_t ids[16], nr = device_programs(ifindex, egress, ids, 16), verdict = PASSES_ON;
	struct __sk_buff context = {.ifindex = ifindex}, left;
	LIBBPF_OPTS(bpf_test_run_opts, options, .data_in = frame->bytes,
		    .data_size_in = (uint32_t)frame->len, .ctx_in = &context,
		    .ctx_size_in = sizeof(context), .ctx_out = &left, .repeat = 1);

	for (uint32_t i = 0; i < nr && verdict == PASSES_ON; i++) {
		int program = bpf_prog_get_fd_by_id(ids[i]);

		options.ctx_size_out = sizeof(left);
		if (program < 0 || bpf_prog_test_run_opts(program, &options) < 0)
			host_fail("cannot run a program");
		verdict = options.retval;
		context.mark = left.mark;
		close(program);
	}
	return verdict;
}

static inline bool device_passes(uint32_t ifindex, bool egress, const struct frame *frame)
{
	const uint32_t verdict = device_verdict(ifindex, egress, frame);

	/* 7: TC_ACT_REDIRECT. */
	return verdict == PASSES_ON || verdict == 0 || verdict == 7;
}

static inline struct frame tcp_frame(int vm, bool to_vm, struct tcp_fields tcp)
{
	const struct side ours = host_side(vm), wire = host_side(0);
	struct frame f =
		to_vm ? frame_ip(&wire, &ours, false, 6) : frame_ip(&ours, &wire, false, 6);

	frame_tcp(&f, &tcp);
	frame_done(&f);
	return f;
}

/* Does a TCP segment from the wire reach the VM, or the other way round? */
static inline bool tcp_passes(int vm, bool to_vm, struct tcp_fields tcp)
{
	const struct frame f = tcp_frame(vm, to_vm, tcp);

	return device_passes(host->taps[vm], to_vm, &f);
}

static inline struct tcp_fields new_syn(uint16_t port)
{
	static uint16_t source = 20000;

	/* A long run uses all ports, and the datapath drops port 0. */
	if (source == UINT16_MAX)
		source = 20000;
	return (struct tcp_fields){
		.source = ++source, .destination = port, .seq = 1, .flags = TH_SYN, .window = 1000};
}

/* Does the VM get a new connection from the wire? */
static inline bool opens(int vm, uint16_t port)
{
	return tcp_passes(vm, true, new_syn(port));
}

static struct {
	uint32_t ours, theirs;
} host_seq;

/* A segment of the connection that connects() has opened. */
static inline struct tcp_fields next_segment(bool to_vm, uint16_t bytes)
{
	uint32_t *sent = to_vm ? &host_seq.ours : &host_seq.theirs;

	*sent += bytes;
	return (struct tcp_fields){.source = to_vm ? 9000 : 7000,
				   .destination = to_vm ? 7000 : 9000,
				   .seq = *sent - bytes,
				   .ack = to_vm ? host_seq.theirs : host_seq.ours,
				   .flags = TH_ACK,
				   .window = 1000,
				   .bytes = bytes};
}

static inline bool connection_goes_on(void)
{
	const struct tcp_fields in = next_segment(true, 10), out = next_segment(false, 10);

	return tcp_passes(1, true, in) && tcp_passes(1, false, out);
}

static inline bool connects(void)
{
	struct tcp_fields in = {.source = 9000,
				.destination = 7000,
				.seq = 1,
				.flags = TH_SYN,
				.window = 1000},
			  out = {.source = 7000,
				 .destination = 9000,
				 .seq = 1,
				 .ack = 2,
				 .flags = TH_SYN | TH_ACK,
				 .window = 1000};

	host_seq.ours = host_seq.theirs = 2;
	return tcp_passes(1, true, in) && tcp_passes(1, false, out) && connection_goes_on();
}

static inline bool applies(const char *policy)
{
	return host_asks("policy-write", json_pack("{s:s,s:[{s:s,s:s}]}", "main", "p.dfw", "files",
						   "name", "p.dfw", "text", policy));
}

#endif
