// SPDX-License-Identifier: GPL-2.0
/* Logs a line for each denied packet: to a syslog server (RFC 5424 over UDP, RFC 5426), or to
 * systemd's journal, with fields. */
#include <ctype.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "lib/endpoint.h"
#include "events.h"
#include "exporter.h"
#include "lib/addr.h"
#include "api/pins/event_text.h"
#include "lib/log.h"
#include "api/pins/view.h"
#include "exported_flow.h"

#define LINE_LEN 2048
#define PRIORITY 132 /* local0, warning */

struct target {
	int fd;
	uint64_t refused; /* lines that could not be sent; only the first is logged */
	char host[256];
	void (*write)(const struct target *target, const struct exported_flow *flow, FILE *out);
};

/* ---- The line -------------------------------------------------------------------------------- */

/* Uses netfilter's log format, which log parsers know. The suffix matches fail2ban's filter
 * `portsentry`. Only packets to a VM get it, so that the VM itself is not banned. */
static void write_line(const struct exported_flow *flow, FILE *out)
{
	char source[ADDR_TEXT_LEN], destination[ADDR_TEXT_LEN], protocol[16];
	const bool tcp = flow->protocol == IPPROTO_TCP, udp = flow->protocol == IPPROTO_UDP;

	addr_format(&flow->source, source);
	addr_format(&flow->destination, destination);
	protocol_name(flow->protocol, protocol);
	for (char *letter = protocol; *letter; letter++)
		*letter = (char)toupper(*letter);
	if (flow->to_vm)
		fprintf(out, "IN= OUT=%s", flow->vport);
	else
		fprintf(out, "IN=%s OUT=", flow->vport);
	fprintf(out, " SRC=%s DST=%s LEN=%llu PROTO=%s", source, destination,
		(unsigned long long)flow->bytes[DFW_ORIG], protocol);
	if (tcp || udp)
		fprintf(out, " SPT=%u DPT=%u", flow->source_port, flow->destination_port);
	if (flow->protocol == IPPROTO_ICMP || flow->protocol == IPPROTO_ICMPV6)
		fprintf(out, " TYPE=%u", flow->icmp_type);
	fprintf(out, " REASON=%s RULE=\"%s\"", flow->reason, flow->rule);
	if (flow->vlan)
		fprintf(out, " VLAN=%u", flow->vlan);
	if (flow->name[0])
		fprintf(out, " NAME=%s", flow->name);
	if (flow->network)
		fprintf(out, " NETWORK=%s", flow->network);
	if (flow->would_drop)
		fputs(" WOULD_DROP", out);
	else if (flow->to_vm && (tcp || udp))
		fprintf(out, " %s/%s Port: %u %s Blocked", source, source, flow->destination_port,
			protocol);
}

static void write_syslog(const struct target *target, const struct exported_flow *flow, FILE *out)
{
	char time[EVENT_TIME_LEN];

	fprintf(out,
		"<%d>1 %s %s dfw - %s [origin software=\"dfw\" swVersion=\"" DFW_VERSION "\"] ",
		PRIORITY, event_time(flow->end_ms * 1000, time), target->host,
		flow->would_drop ? "would-drop" : "drop");
	write_line(flow, out);
}

static void write_journal(const struct target *target, const struct exported_flow *flow, FILE *out)
{
	char source[ADDR_TEXT_LEN], destination[ADDR_TEXT_LEN], protocol[16];

	(void)target;
	fprintf(out, "SYSLOG_IDENTIFIER=dfw\nPRIORITY=%d\nMESSAGE=", PRIORITY & 7);
	write_line(flow, out);
	fprintf(out,
		"\nDFW_VPORT=%s\nDFW_DIRECTION=%s\nDFW_REASON=%s\nDFW_RULE=%s\nDFW_PROTOCOL=%s\n"
		"DFW_SOURCE=%s\nDFW_SOURCE_PORT=%u\nDFW_DESTINATION=%s\nDFW_DESTINATION_PORT=%u\n",
		flow->vport, direction_name(flow->to_vm ? DFW_IN : DFW_OUT), flow->reason,
		flow->rule, protocol_name(flow->protocol, protocol),
		addr_format(&flow->source, source), flow->source_port,
		addr_format(&flow->destination, destination), flow->destination_port);
	if (flow->would_drop)
		fputs("DFW_WOULD_DROP=1\n", out);
	if (flow->vlan)
		fprintf(out, "DFW_VLAN=%u\n", flow->vlan);
	if (flow->name[0])
		fprintf(out, "DFW_NAME=%s\n", flow->name);
	if (flow->network)
		fprintf(out, "DFW_NETWORK=%s\n", flow->network);
}

/* ---- Sending --------------------------------------------------------------------------------- */

static void log_lines_take(void *data, const struct event_record *event)
{
	struct target *target = data;
	struct exported_flow flow;
	char line[LINE_LEN];
	FILE *out;
	long bytes;

	if (!exported_flow_read(event, &flow) || !flow.denied)
		return;
	out = fmemopen(line, sizeof(line), "w");
	if (!out)
		return;
	target->write(target, &flow, out);
	bytes = ftell(out);
	fclose(out);
	if (send(target->fd, line, (size_t)bytes, MSG_DONTWAIT | MSG_NOSIGNAL) < 0) {
		if (!target->refused++)
			log_warning("a log line was not delivered: %s", strerror(errno));
		return;
	}
	if (target->refused)
		log_notice("log lines are delivered again; %llu were lost",
			   (unsigned long long)target->refused);
	target->refused = 0;
}

static int write_lines(struct target *target, int monitor)
{
	int r = 0;

	if (gethostname(target->host, sizeof(target->host) - 1) < 0 || !target->host[0])
		strcpy(target->host, "-");
	while (r == 0)
		r = events_take(monitor, log_lines_take, target);
	return fail_errno(r, "cannot read the events of dfwd");
}

static int speak_syslog(const char *address, int fd, int monitor)
{
	(void)address;
	return write_lines(&(struct target){.fd = fd, .write = write_syslog}, monitor);
}

static int speak_journal(const char *address, int fd, int monitor)
{
	(void)address;
	return write_lines(&(struct target){.fd = fd, .write = write_journal}, monitor);
}

static int open_journal(const char *path)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);

	if (strlen(path) >= sizeof(address.sun_path))
		return fail(-ENAMETOOLONG, "%s is too long", path);
	strcpy(address.sun_path, path);
	if (fd < 0 || connect(fd, (struct sockaddr *)&address, sizeof(address)) < 0)
		return fail_errno(-errno, "cannot reach the journal at %s", path);
	return fd;
}

const struct exporter exporter_syslog = {
	.name = "syslog",
	.help = "send denied packets to a syslog server, at HOST:PORT",
	.open = endpoint_connect_udp,
	.speak = speak_syslog,
	.requests = events_requests,
};

const struct exporter exporter_journal = {
	.name = "journal",
	.help = "write denied packets to systemd's journal, with fields",
	.address = "/run/systemd/journal/socket",
	.open = open_journal,
	.speak = speak_journal,
	.requests = events_requests,
};
