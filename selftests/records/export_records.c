// SPDX-License-Identifier: GPL-2.0
/*
 * What syslog, the journal and a collector of IPFIX get for each event of selftests/data/exports/,
 * see recorded.h. Each exporter's worker runs in a child, and the test plays its monitor.
 */
#include <inttypes.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include "export/exporter.h"
#include "common/base/log.h"
#include "selftests/support/loopback.h"
#include "common/system/privsep.h"
#include "selftests/support/recorded.h"

#define TIMEOUT_MS 60000
/* An event for which each exporter sends something. It shows that all earlier output has come. */
#define MARK "mark-of-the-end"
#define MARKING                                                                          \
	"{'time': '2100-01-01T00:00:00.000000Z', 'event': 'drop', 'vport': '" MARK "', " \
	"'proto': 'tcp', 'src': '10.0.0.1', 'dst': '10.0.0.2', 'reason': 'default'}\n"

static struct worker {
	pid_t pid;
	int monitor;
	int output; /* the socket at which its records arrive */
} syslog_worker, journal_worker, ipfix_worker;

static void worker_start(struct worker *worker, const struct exporter *exporter,
			 const char *address)
{
	int monitor[2], output[2];

	if (socketpair(AF_UNIX, SOCK_STREAM, 0, monitor) < 0 ||
	    socketpair(AF_UNIX, SOCK_DGRAM, 0, output) < 0 || (worker->pid = fork()) < 0)
		exit(EXIT_FAILURE);
	if (worker->pid == 0) {
		prctl(PR_SET_PDEATHSIG, SIGKILL);
		log_set_level(LOG_CRIT);
		_exit(exporter->speak(address, output[1], monitor[1]) < 0);
	}
	close(monitor[1]);
	close(output[1]);
	worker->monitor = monitor[0];
	worker->output = output[0];
}

/* Answers the worker's next request with these lines of events. */
static void worker_feed(const struct worker *worker, const char *events)
{
	_cleanup_free_ char *request = NULL;
	size_t bytes;
	int number;

	events = replaced(events, "'", "\"");
	CHECK(privsep_receive(worker->monitor, 64, &number, &request, &bytes) == 0 &&
	      privsep_send(worker->monitor, 0, events, strlen(events)) == 0);
}

static void worker_end(const struct worker *worker)
{
	kill(worker->pid, SIGKILL);
	waitpid(worker->pid, NULL, 0);
}

static bool is_readable(int fd, int ms)
{
	return poll(&(struct pollfd){fd, POLLIN, 0}, 1, ms) == 1;
}

static size_t receive(int fd, void *buffer, size_t bytes, int flags)
{
	const ssize_t got = is_readable(fd, TIMEOUT_MS) ? recv(fd, buffer, bytes, flags) : -1;

	if (got <= 0) {
		puts("Bail out! an exporter sends nothing");
		exit(EXIT_FAILURE);
	}
	return (size_t)got;
}

/* ---- Lines ----------------------------------------------------------------------------------- */

static void write_lines(const char *name, int fd, FILE *out)
{
	char text[4096], hostname[256] = "";

	gethostname(hostname, sizeof(hostname) - 1);
	for (;;) {
		const char *line = text;

		text[receive(fd, text, sizeof(text) - 1, 0)] = '\0';
		if (strstr(line, MARK))
			return;
		line = replaced(line, TEXT("Z %s dfw ", hostname), "Z HOST dfw ");
		line = replaced(line, "\"" DFW_VERSION "\"", "VERSION");
		fprintf(out, "> %s: %s\n", name, replaced(line, "\n", "|"));
	}
}

/* ---- A collector of IPFIX, by RFC 7011 ------------------------------------------------------- */

#define TEMPLATE_SET   2
#define FIRST_TEMPLATE 256
#define VARIABLE       65535

/* The numbers that IANA has assigned. */
static const char *const element_names[] = {
	[1] = "octets",	     [2] = "packets", [4] = "protocol",	    [7] = "sport",
	[8] = "src",	     [11] = "dport",  [12] = "dst",	    [27] = "src6",
	[28] = "dst6",	     [32] = "icmp",   [58] = "vlan",	    [61] = "to_vm",
	[89] = "status",     [100] = "class", [136] = "end_reason", [139] = "icmp6",
	[152] = "start",     [153] = "end",   [233] = "event",	    [236] = "vrf",
	[335] = "selector",  [348] = "vport", [460] = "host",	    [6] = "flags",
	[10] = "in",	     [14] = "out",    [56] = "from_mac",    [80] = "to_mac",
	[256] = "ethertype",
};

static struct template
{
	size_t nr;
	struct {
		size_t element, bytes;
	} fields[32];
}
templates[128];

static uint64_t take_number(const uint8_t **at, size_t bytes)
{
	uint64_t number = 0;

	while (bytes--)
		number = number << 8 | *(*at)++;
	return number;
}

static void take_template(const uint8_t **at)
{
	struct template *template = &templates[take_number(at, 2) - FIRST_TEMPLATE];

	template->nr = take_number(at, 2);
	for (size_t i = 0; i < template->nr; i++) {
		template->fields[i].element = take_number(at, 2);
		template->fields[i].bytes = take_number(at, 2);
	}
}

static const char *take_value(const uint8_t **at, const char *name, size_t bytes)
{
	const bool is_text = bytes == VARIABLE;
	char address[INET6_ADDRSTRLEN];
	const uint8_t *value;

	if (is_text)
		bytes = take_number(at, 1);
	value = *at;
	*at += bytes;
	if (is_text)
		return TEXT("'%.*s'", (int)bytes, value);
	if (strstr(name, "src") || strstr(name, "dst"))
		return TEXT("%s", inet_ntop(bytes == 4 ? AF_INET : AF_INET6, value, address,
					    sizeof(address)));
	if (strstr(name, "mac"))
		return TEXT("%012" PRIx64, take_number(&value, bytes));
	if (strstr(name, "icmp"))
		return TEXT("%u/%u", value[0], value[1]);
	return TEXT("%" PRIu64, take_number(&value, bytes));
}

static const char *take_record(const uint8_t **at, const struct template *template)
{
	const char *text = "";

	for (size_t i = 0; i < template->nr; i++) {
		const size_t element = template->fields[i].element;
		const char *name =
			element < ARRAY_SIZE(element_names) ? element_names[element] : NULL;

		name = string_or(name, TEXT("%zu", element));
		text = TEXT("%s %s=%s", text, name,
			    take_value(at, name, template->fields[i].bytes));
	}
	return text;
}

/* Reads a message, and writes its records. Returns whether it has the mark. */
static bool write_message(int fd, FILE *out)
{
	static uint8_t message[65536];
	const uint8_t *at = message, *end;
	bool marked = false;

	setsockopt(fd, IPPROTO_TCP, TCP_QUICKACK, &(int){1}, sizeof(int));
	receive(fd, message, 4, MSG_WAITALL);
	CHECK(take_number(&at, 2) == 10);
	end = message + take_number(&at, 2);
	receive(fd, message + 4, (size_t)(end - at), MSG_WAITALL);
	for (at = message + 16; at < end;) {
		const size_t set = take_number(&at, 2), bytes = take_number(&at, 2);
		const uint8_t *set_end = at + bytes - 4;

		while (at < set_end && set == TEMPLATE_SET)
			take_template(&at);
		while (at < set_end && CHECK(templates[set - FIRST_TEMPLATE].nr > 0)) {
			const char *record = take_record(&at, &templates[set - FIRST_TEMPLATE]);

			marked = strstr(record, MARK);
			if (!marked)
				fprintf(out, "> ipfix:%s\n", record);
		}
		at = set_end;
	}
	return marked;
}

/* ---- Events ---------------------------------------------------------------------------------- */

static void take_event(const char *line, FILE *out)
{
	const char *events = TEXT("%s\n" MARKING, line);

	worker_feed(&syslog_worker, events);
	write_lines("syslog", syslog_worker.output, out);
	worker_feed(&journal_worker, events);
	write_lines("journal", journal_worker.output, out);
	worker_feed(&ipfix_worker, events);
	while (!write_message(ipfix_worker.output, out))
		;
}

/* Causes a datagram, and returns whether it begins with a template. */
static bool brings_template(int collector)
{
	uint8_t message[1500];
	const uint8_t *set = message + 16;

	worker_feed(&ipfix_worker, MARKING);
	receive(collector, message, sizeof(message), 0);
	return take_number(&set, 2) == TEMPLATE_SET;
}

static void test_udp(void)
{
	TEST("a busy exporter saves templates, but sends them at once after a refusal")
	{
		_cleanup_close_ int collector = bind_place(SOCK_DGRAM);
		int nr = 0;

		worker_start(&ipfix_worker, &exporter_ipfix, place_text());
		while (nr < 1000 && brings_template(collector))
			nr++;
		CHECK(nr > 1 && nr < 1000);
		/* A socket that is connected to itself refuses all others. */
		CHECK(connect(collector, (struct sockaddr *)&place, sizeof(place)) == 0);
		worker_feed(&ipfix_worker, MARKING);
		worker_feed(&ipfix_worker, "");
		CHECK(connect(collector, &(struct sockaddr){.sa_family = AF_UNSPEC},
			      sizeof(place)) == 0);
		/* Disconnecting gives up a port that the kernel has chosen. */
		CHECK(bind(collector, (struct sockaddr *)&place, sizeof(place)) == 0 ||
		      errno == EINVAL);
		CHECK(brings_template(collector));
		worker_end(&ipfix_worker);
	}
}

int main(void)
{
	const int collector = bind_place(SOCK_STREAM);

	CHECK(listen(collector, 1) == 0);
	worker_start(&syslog_worker, &exporter_syslog, "");
	worker_start(&journal_worker, &exporter_journal, "");
	worker_start(&ipfix_worker, &exporter_ipfix, TEXT("tcp:%s", place_text()));
	if (!CHECK(is_readable(collector, TIMEOUT_MS)))
		return check_done();
	ipfix_worker.output = accept(collector, NULL, NULL);
	TEST("a denied packet has a line and a record, and a logged one a line")
	{
		check_recorded("selftests/data/exports", "packets", take_event);
	}
	TEST("a flow has a record for each direction, with the counts since the previous one")
	{
		check_recorded("selftests/data/exports", "flows", take_event);
	}
	TEST("a burst of records of all lengths fills many messages, and none is lost")
	{
		_cleanup_free_ char *records = NULL;
		const char *events = MARKING;
		size_t bytes, nr = 0;
		FILE *out = open_memstream(&records, &bytes);

		for (int length = 1; length <= 253; length++)
			events = TEXT("{'event': 'drop', 'ethertype': 34525, 'proto': 'udp', "
				      "'src': '::2', "
				      "'dst': '::3', 'name': '%0*d'}\n%s",
				      length, 0, events);
		worker_feed(&ipfix_worker, events);
		while (!write_message(ipfix_worker.output, out))
			;
		fclose(out);
		for (size_t i = 0; i < bytes; i++)
			nr += records[i] == '\n';
		CHECK(nr == 253);
	}
	TEST("a collector that has restarted gets the templates again, and then records")
	{
		close(ipfix_worker.output);
		memset(templates, 0, sizeof(templates));
		for (int ms = 0; ms < TIMEOUT_MS && !is_readable(collector, 50); ms += 50)
			worker_feed(&ipfix_worker, MARKING);
		if (CHECK(is_readable(collector, 0))) {
			ipfix_worker.output = accept(collector, NULL, NULL);
			take_event("{}", stdout);
		}
	}
	worker_end(&syslog_worker);
	worker_end(&journal_worker);
	worker_end(&ipfix_worker);
	test_udp();
	TEST("a worker can tell a reading that has failed from an empty answer")
	{
		_cleanup_free_ char *text = NULL;
		size_t bytes;
		int ends[2];

		CHECK(socketpair(AF_UNIX, SOCK_STREAM, 0, ends) == 0);
		CHECK(privsep_send(ends[1], -EIO, "", 0) == 0);
		CHECK(export_ask(ends[0], "metrics", &text, &bytes) == -EIO);
		CHECK(privsep_send(ends[1], 0, "", 0) == 0);
		CHECK(export_ask(ends[0], "metrics", &text, &bytes) == 0 && bytes == 0);
		close(ends[0]);
		close(ends[1]);
	}
	return check_done();
}
