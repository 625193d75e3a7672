// SPDX-License-Identifier: GPL-2.0
/* IPFIX (RFC 7011): a record for each direction of a flow, since not every collector takes both in
 * one (RFC 5103). */
#include <netinet/in.h>

#include <fixbuf/public.h>

#include "lib/endpoint.h"
#include "events.h"
#include "exporter.h"
#include "lib/addr.h"
#include "lib/log.h"
#include "lib/util.h"
#include "lib/clock.h"
#include "exported_flow.h"

#define TEMPLATES_NS 60000000000ULL /* interval for resending templates */
#define RETRY_NS     1000000000ULL

/* Values of RFC 7270 4.12 (forwardingStatus), of firewallEvent and of flowEndReason. */
enum {
	STATUS_FORWARDED = 64,
	STATUS_DROPPED = 128,
	EVENT_DELETED = 2,
	EVENT_DENIED = 3,
	EVENT_ALERT = 4,
	EVENT_UPDATE = 5,
	END_ACTIVE_TIMEOUT = 2,
	END_DETECTED = 3,
	/* marks drops for nfdump before 1.7.2, which reads neither forwardingStatus nor
	 * firewallEvent */
	END_FORCED = 4,
};

/* A record with all fields, in the order of `elements`. libfixbuf requires it to have no
 * padding. */
struct ipfix_record {
	uint64_t start_ms;
	uint64_t end_ms;
	uint64_t octets;
	uint64_t packets;
	uint8_t source6[16];
	uint8_t destination6[16];
	uint32_t source4;
	uint32_t destination4;
	uint16_t source_port;
	uint16_t destination_port;
	uint16_t icmp4;
	uint16_t icmp6;
	uint16_t vlan;
	uint8_t protocol;
	uint8_t end_reason;
	uint8_t status;
	uint8_t event;
	uint8_t direction; /* 0: from the VM, 1: to it */
	uint8_t zero;
	fbVarfield_t vport;
	fbVarfield_t rule;
	fbVarfield_t reason;
	fbVarfield_t name;
	fbVarfield_t network;
};
_Static_assert(offsetof(struct ipfix_record, vport) == 88, "the record has holes");

enum shape {
	IPV4 = 1 << 0,
	IPV6 = 1 << 1,
	PORTS = 1 << 2,
	ICMP = 1 << 3,
	WHOLE = 1 << 4, /* the template that describes all of struct ipfix_record */
	NAMED = 1 << 5,
	NETWORK = 1 << 6,
};

static fbInfoElementSpec_t elements[] = {
	{"flowStartMilliseconds", 8, 0},
	{"flowEndMilliseconds", 8, 0},
	{"octetDeltaCount", 8, 0},
	{"packetDeltaCount", 8, 0},
	{"sourceIPv6Address", 16, IPV6},
	{"destinationIPv6Address", 16, IPV6},
	{"sourceIPv4Address", 4, IPV4},
	{"destinationIPv4Address", 4, IPV4},
	{"sourceTransportPort", 2, PORTS},
	{"destinationTransportPort", 2, PORTS},
	{"icmpTypeCodeIPv4", 2, IPV4 | ICMP},
	{"icmpTypeCodeIPv6", 2, IPV6 | ICMP},
	{"vlanId", 2, 0},
	{"protocolIdentifier", 1, 0},
	{"flowEndReason", 1, 0},
	{"forwardingStatus", 1, 0},
	{"firewallEvent", 1, 0},
	{"flowDirection", 1, 0},
	{"paddingOctets", 1, WHOLE},
	{"virtualStationInterfaceName", FB_IE_VARLEN, 0},
	{"selectorName", FB_IE_VARLEN, 0},
	{"className", FB_IE_VARLEN, 0},
	{"httpRequestHost", FB_IE_VARLEN, NAMED},
	{"VRFname", FB_IE_VARLEN, NETWORK},
	FB_IESPEC_NULL,
};

static const enum shape shapes[] = {IPV4 | PORTS, IPV4 | ICMP,		IPV6 | PORTS,
				    IPV6 | ICMP,  IPV4 | PORTS | NAMED, IPV6 | PORTS | NAMED};
/* The first template id. A second series of templates, with the network's name, follows the
 * first. */
#define FIRST_TEMPLATE 256
#define WHOLE_TEMPLATE 999

struct ipfix {
	fbConnSpec_t collector;
	fbInfoModel_t *model;
	fBuf_t *buffer; /* NULL: there is no connection */
	fbSession_t *session;
	uint64_t tried_ns;
	uint64_t templates_ns;
	uint64_t lost; /* records lost while disconnected */
};

/* ---- The connection -------------------------------------------------------------------------- */

/* Closes the connection after an error. Logs nothing once records are being lost, to avoid
 * repeats. */
static void disconnect_collector(struct ipfix *ipfix, GError *error)
{
	if (!ipfix->lost)
		log_warning("%s:%s takes nothing: %s", ipfix->collector.host, ipfix->collector.svc,
			    error ? error->message : "no reason given");
	g_clear_error(&error);
	if (ipfix->buffer)
		fBufFree(ipfix->buffer);
	ipfix->buffer = NULL;
}

static bool add_template(struct ipfix *ipfix, bool internal, uint16_t number, uint32_t shape,
			 GError **error)
{
	fbTemplate_t *template = fbTemplateAlloc(ipfix->model);

	if (fbTemplateAppendSpecArray(template, elements, shape, error) &&
	    fbSessionAddTemplate(ipfix->session, internal, number, template, error))
		return true;
	fbTemplateFreeUnused(template);
	return false;
}

static bool tell_templates(struct ipfix *ipfix, GError **error)
{
	ipfix->templates_ns = monotonic_ns();
	return fbSessionExportTemplates(ipfix->session, error);
}

static void connect_collector(struct ipfix *ipfix)
{
	const uint64_t now = monotonic_ns();
	GError *error = NULL;
	bool added;

	if (ipfix->tried_ns && now - ipfix->tried_ns < RETRY_NS)
		return;
	ipfix->tried_ns = now;
	ipfix->session = fbSessionAlloc(ipfix->model);
	added = add_template(ipfix, true, WHOLE_TEMPLATE, UINT32_MAX, &error);
	for (size_t i = 0, nr = ARRAY_SIZE(shapes); i < 2 * nr && added; i++)
		added = add_template(ipfix, false, (uint16_t)(FIRST_TEMPLATE + i),
				     shapes[i % nr] | (i < nr ? 0 : NETWORK), &error);
	if (!added) {
		fbSessionFree(ipfix->session);
		disconnect_collector(ipfix, error);
		return;
	}
	ipfix->buffer = fBufAllocForExport(ipfix->session, fbExporterAllocNet(&ipfix->collector));
	if (!fBufSetInternalTemplate(ipfix->buffer, WHOLE_TEMPLATE, &error) ||
	    !tell_templates(ipfix, &error) || !fBufEmit(ipfix->buffer, &error))
		disconnect_collector(ipfix, error);
}

/* ---- Records --------------------------------------------------------------------------------- */

static fbVarfield_t ipfix_text_field(const char *text)
{
	return (fbVarfield_t){.len = strlen(text), .buf = (uint8_t *)text};
}

static uint32_t ip4_of(const struct dfw_addr *address)
{
	uint32_t ip4;

	memcpy(&ip4, address->bytes + 12, sizeof(ip4));
	return ntohl(ip4);
}

/* Returns the information element flowEndReason. */
static uint8_t end_reason_of(const struct exported_flow *flow, bool dropped)
{
	if (dropped)
		return END_FORCED;
	if (flow->active)
		return END_ACTIVE_TIMEOUT;
	return END_DETECTED;
}

/* Returns the information element firewallEvent. A denial in monitor mode is only an alert. */
static uint8_t firewall_event_of(const struct exported_flow *flow, bool dropped)
{
	if (dropped)
		return EVENT_DENIED;
	if (flow->denied)
		return EVENT_ALERT;
	if (flow->active)
		return EVENT_UPDATE;
	return EVENT_DELETED;
}

/* An ICMP reply has the type of its request plus 1, except for the echo reply of IPv4. */
static uint8_t icmp_type_of(const struct exported_flow *flow, int leg)
{
	if (leg != DFW_REPLY)
		return flow->icmp_type;
	if (flow->protocol != IPPROTO_ICMPV6 && flow->icmp_type == 8)
		return 0;
	return (uint8_t)(flow->icmp_type + 1);
}

static void fill_record(struct ipfix_record *record, const struct exported_flow *flow, int leg)
{
	const bool reply = leg == DFW_REPLY;
	const bool dropped = flow->denied && !flow->would_drop;
	const struct dfw_addr *source = reply ? &flow->destination : &flow->source;
	const struct dfw_addr *destination = reply ? &flow->source : &flow->destination;
	const uint8_t icmp = icmp_type_of(flow, leg);

	*record = (struct ipfix_record){
		.start_ms = (uint64_t)flow->start_ms,
		.end_ms = (uint64_t)flow->end_ms,
		.octets = flow->bytes[leg],
		.packets = flow->packets[leg],
		.source4 = ip4_of(source),
		.destination4 = ip4_of(destination),
		.source_port = reply ? flow->destination_port : flow->source_port,
		.destination_port = reply ? flow->source_port : flow->destination_port,
		.icmp4 = (uint16_t)(icmp << 8),
		.icmp6 = (uint16_t)(icmp << 8),
		.vlan = flow->vlan,
		.protocol = flow->protocol,
		.end_reason = end_reason_of(flow, dropped),
		.status = dropped ? STATUS_DROPPED : STATUS_FORWARDED,
		.event = firewall_event_of(flow, dropped),
		.direction = flow->to_vm != reply,
		.vport = ipfix_text_field(flow->vport),
		.rule = ipfix_text_field(flow->rule),
		.reason = ipfix_text_field(flow->reason),
		.name = ipfix_text_field(flow->name),
		.network = ipfix_text_field(string_or(flow->network, "")),
	};
	memcpy(record->source6, source->bytes, sizeof(record->source6));
	memcpy(record->destination6, destination->bytes, sizeof(record->destination6));
}

static uint16_t template_of(const struct exported_flow *flow)
{
	const bool icmp = flow->protocol == IPPROTO_ICMP || flow->protocol == IPPROTO_ICMPV6;
	uint16_t first = FIRST_TEMPLATE;

	if (flow->network)
		first += ARRAY_SIZE(shapes);
	if (flow->name[0] && !icmp)
		return first + (addr_is_v4(&flow->source) ? 4 : 5);
	return first + (addr_is_v4(&flow->source) ? 0 : 2) + icmp;
}

static void export_leg(struct ipfix *ipfix, const struct exported_flow *flow, int leg)
{
	struct ipfix_record record;
	GError *error = NULL;

	if (!flow->packets[leg])
		return;
	if (!ipfix->buffer) {
		ipfix->lost++;
		return;
	}
	fill_record(&record, flow, leg);
	if (!fBufSetExportTemplate(ipfix->buffer, template_of(flow), &error) ||
	    !fBufAppend(ipfix->buffer, (uint8_t *)&record, sizeof(record), &error)) {
		disconnect_collector(ipfix, error);
		ipfix->lost++;
	}
}

static void ipfix_take(void *data, const struct event_record *event)
{
	struct exported_flow flow;

	if (!exported_flow_read(event, &flow) || !exported_flow_since(&flow))
		return;
	export_leg(data, &flow, DFW_ORIG);
	export_leg(data, &flow, DFW_REPLY);
}

/* Sends the buffered records, and periodically the templates. */
static void send_out(struct ipfix *ipfix)
{
	GError *error = NULL;

	if (!ipfix->buffer)
		return;
	if ((monotonic_ns() - ipfix->templates_ns > TEMPLATES_NS &&
	     !tell_templates(ipfix, &error)) ||
	    !fBufEmit(ipfix->buffer, &error)) {
		disconnect_collector(ipfix, error);
	} else if (ipfix->lost) {
		log_notice("%s:%s accepts flows again; it has missed %" PRIu64 " records",
			   ipfix->collector.host, ipfix->collector.svc, ipfix->lost);
		ipfix->lost = 0;
	}
}

/* The library reports network errors through GLib's log. */
static void log_library(const gchar *domain, GLogLevelFlags level, const gchar *message,
			gpointer data)
{
	(void)domain;
	(void)level;
	(void)data;
	log_warning("%s", message);
}

static int speak_ipfix(const char *address, int fd, int monitor)
{
	struct ipfix ipfix = {.collector = {.transport = FB_UDP}};
	char host[ENDPOINT_HOST_LEN];
	const char *port;
	int r;

	(void)fd;
	if (strncmp(address, "tcp:", 4) == 0) {
		ipfix.collector.transport = FB_TCP;
		address += 4;
	}
	r = endpoint_split(address, host, &port);
	if (r < 0)
		return r;
	ipfix.collector.host = host;
	ipfix.collector.svc = (char *)port;
	g_log_set_default_handler(log_library, NULL);
	ipfix.model = fbInfoModelAlloc();
	while (r == 0) {
		if (!ipfix.buffer)
			connect_collector(&ipfix);
		r = events_take(monitor, ipfix_take, &ipfix);
		send_out(&ipfix);
	}
	return fail_errno(r, "cannot read the events of dfwd");
}

const struct exporter exporter_ipfix = {
	.name = "ipfix",
	.help = "send flows and drops to a collector, at HOST:PORT or tcp:HOST:PORT",
	.speak = speak_ipfix,
	.requests = events_requests,
};
