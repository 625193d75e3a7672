// SPDX-License-Identifier: GPL-2.0
/* Formats the datapath's events as JSON for subscribers, and as lines for the log. */
#include <net/ethernet.h>
#include <netinet/in.h>
#include <netinet/ip6.h>
#include <stdarg.h>
#include <time.h>

#include "addr.h"
#include "event_text.h"
#include "util.h"
#include "view_pins.h"

#define VLAN_BYTES 4

/* The name of each enum dfw_event_type, and the topic letter by which subscribers select it. */
static const struct {
	const char *name;
	char topic;
} kinds[] = {
	[DFW_EVENT_NONE] = {"none", 'd'},
	[DFW_EVENT_FLOW_NEW] = {"flow-new", 'f'},
	[DFW_EVENT_FLOW_CONFIRMED] = {"flow-confirmed", 'f'},
	[DFW_EVENT_FLOW_CLOSED] = {"flow-closed", 'f'},
	[DFW_EVENT_FLOW_ACTIVE] = {"flow-active", 'f'},
	[DFW_EVENT_VERDICT] = {"verdict", 'v'},
	[DFW_EVENT_DROP] = {"drop", 'd'},
	[DFW_EVENT_DIFFERS] = {"differs", 'v'},
};

/* ---- Building a text ------------------------------------------------------------------------- */

struct text_buffer {
	char *bytes;
	size_t used;
};

/* Appends to the text, and cuts it at EVENT_TEXT_LEN. */
__attribute__((format(printf, 2, 3))) static void append_text(struct text_buffer *text,
							      const char *format, ...)
{
	size_t capacity = EVENT_TEXT_LEN - text->used;
	va_list arguments;
	int length;

	va_start(arguments, format);
	length = vsnprintf(text->bytes + text->used, capacity, format, arguments);
	va_end(arguments);
	if (length > 0)
		text->used += MIN((size_t)length, capacity - 1);
}

int64_t event_time_us(uint64_t time_ns)
{
	uint64_t ago_ns = monotonic_ns() - time_ns;
	struct timespec now;

	clock_gettime(CLOCK_REALTIME, &now);
	return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000 - (int64_t)(ago_ns / 1000);
}

const char *event_time(int64_t time_us, char text[EVENT_TIME_LEN])
{
	time_t seconds = (time_t)(time_us / 1000000);
	struct tm tm;
	char date[24];

	gmtime_r(&seconds, &tm);
	strftime(date, sizeof(date), "%Y-%m-%dT%H:%M:%S", &tm);
	snprintf(text, EVENT_TIME_LEN, "%s.%06uZ", date,
		 (unsigned int)(time_us % 1000000) % 1000000);
	return text;
}

/* ---- The fields of an event ------------------------------------------------------------------ */

/* Whether the event is about a whole flow, not about one packet. */
static bool is_flow(const struct dfw_event *event)
{
	return event->type == DFW_EVENT_FLOW_NEW || event->type == DFW_EVENT_FLOW_CONFIRMED ||
	       event->type == DFW_EVENT_FLOW_CLOSED || event->type == DFW_EVENT_FLOW_ACTIVE ||
	       (event->type == DFW_EVENT_DIFFERS && !event->ethertype);
}

/* Returns the event's EtherType. For a flow event it is derived from the addresses, since there is
 * no packet when a flow expires or is forcibly ended. */
static uint16_t ethertype(const struct dfw_event *event)
{
	if (!is_flow(event))
		return event->ethertype;
	return addr_is_v4(&event->key.local) ? ETH_P_IP : ETHERTYPE_IPV6;
}

/* Whether the event's key has addresses. */
static bool is_ip(const struct dfw_event *event)
{
	return ethertype(event) == ETH_P_IP || ethertype(event) == ETHERTYPE_IPV6;
}

/* Whether the key of such a flow has a type and an identifier in place of ports. */
static bool is_icmp(uint8_t protocol)
{
	return protocol == IPPROTO_ICMP || protocol == IPPROTO_ICMPV6;
}

/* Returns the ICMP type from remote_port, whose high byte says which end sent the request. */
static unsigned int icmp_type(const struct dfw_flow_key *key)
{
	return key->remote_port & 0xff;
}

struct endpoint_texts {
	char src[ADDR_TEXT_LEN];
	char dst[ADDR_TEXT_LEN];
	uint16_t sport;
	uint16_t dport;
	uint8_t direction;
};

/* Formats the source and the destination of the packet, or of a flow's first packet. */
static void event_ends(const struct dfw_event *event, struct endpoint_texts *ends)
{
	const struct dfw_flow_key *key = &event->key;
	bool out;

	ends->direction = is_flow(event) ? event->initiator : event->direction;
	out = ends->direction == DFW_OUT;
	addr_format(out ? &key->local : &key->remote, ends->src);
	addr_format(out ? &key->remote : &key->local, ends->dst);
	ends->sport = out ? key->local_port : key->remote_port;
	ends->dport = out ? key->remote_port : key->local_port;
}

/* ---- JSON ------------------------------------------------------------------------------------ */

/* Appends a value in quotes, with escapes. Rule names come from the policy, and may contain special
 * characters. */
static void append_quoted(struct text_buffer *text, const char *value)
{
	append_text(text, "\"");
	for (; *value; value++) {
		if (*value == '"' || *value == '\\')
			append_text(text, "\\%c", *value);
		else if ((unsigned char)*value < ' ')
			append_text(text, "\\u%04x", *value);
		else
			append_text(text, "%c", *value);
	}
	append_text(text, "\"");
}

/* Appends protocol, addresses, ports and VLAN. */
static void append_ends(struct text_buffer *text, const struct dfw_event *event,
			const struct endpoint_texts *ends)
{
	const struct dfw_flow_key *key = &event->key;
	char name[16];

	append_text(text, ",\"proto\":\"%s\",\"src\":\"%s\",\"dst\":\"%s\"",
		    protocol_name(key->protocol, name), ends->src, ends->dst);
	if (is_icmp(key->protocol))
		append_text(text, ",\"icmp_type\":%u,\"icmp_id\":%u", icmp_type(key),
			    key->local_port);
	else
		append_text(text, ",\"sport\":%u,\"dport\":%u", ends->sport, ends->dport);
	if (key->vlan)
		append_text(text, ",\"vlan\":%u", key->vlan);
}

/* Appends the action with its reason and its rule. */
static void append_verdict(struct text_buffer *text, const struct event_view *view)
{
	const struct dfw_event *event = view->event;

	append_text(text,
		    ",\"action\":\"%s\",\"reason\":\"%s\",\"rule\":", action_name(event->action),
		    reason_name(event->reason));
	append_quoted(text, view->rule);
	append_text(text, ",\"rule_id\":%u,\"generation\":%u", event->rule, event->generation);
	if (event->would_drop)
		append_text(text, ",\"would_drop\":true");
	if (event->type == DFW_EVENT_DROP || event->type == DFW_EVENT_VERDICT)
		append_text(text, ",\"suppressed\":%u", event->suppressed);
}

/* Returns the milliseconds from `time_cs`, in centiseconds, to the event; at least 0. */
static unsigned long long ms_before(const struct dfw_event *event, uint32_t time_cs)
{
	uint32_t ago_cs = (uint32_t)(event->time_ns / DFW_NS_PER_CS) - time_cs;

	return (int32_t)ago_cs > 0 ? ago_cs * 10ULL : 0;
}

/* Appends a flow's state, times and counters. */
static void append_flow(struct text_buffer *text, const struct dfw_event *event)
{
	append_text(text, ",\"state\":\"%s\",\"age_ms\":%llu,\"idle_ms\":%llu",
		    flow_state_name(event->state), ms_before(event, event->created_cs),
		    event->last_seen_cs ? ms_before(event, event->last_seen_cs) : 0);
	append_text(text, ",\"packets\":{\"orig\":%llu,\"reply\":%llu}",
		    (unsigned long long)event->packets[DFW_ORIG],
		    (unsigned long long)event->packets[DFW_REPLY]);
	append_text(text, ",\"bytes\":{\"orig\":%llu,\"reply\":%llu}",
		    (unsigned long long)event->bytes[DFW_ORIG],
		    (unsigned long long)event->bytes[DFW_REPLY]);
}

/* Reads the length from the IP header, because short frames are padded on the wire. */
static uint32_t ip_bytes(const struct dfw_packet_event *packet)
{
	const uint8_t *frame = packet->frame;
	size_t at = 2 * ETH_ALEN;

	if ((frame[at] << 8 | frame[at + 1]) == ETH_P_8021Q)
		at += VLAN_BYTES;
	at += sizeof(uint16_t);
	if (frame[at] >> 4 == 4)
		return (uint32_t)(frame[at + 2] << 8 | frame[at + 3]);
	return (uint32_t)(frame[at + 4] << 8 | frame[at + 5]) + sizeof(struct ip6_hdr);
}

size_t event_json(const struct event_view *view, char bytes[EVENT_TEXT_LEN])
{
	const struct dfw_event *event = view->event;
	uint8_t type = event->type < ARRAY_SIZE(kinds) ? event->type : DFW_EVENT_NONE;
	struct text_buffer text = {.bytes = bytes};
	char time[EVENT_TIME_LEN], mac[MAC_TEXT_LEN];
	struct endpoint_texts ends;

	event_ends(event, &ends);
	append_text(&text, "%c {\"time\":\"%s\",\"event\":\"%s\",\"seq\":%llu,\"vport\":\"%s\"",
		    kinds[type].topic, event_time(view->time_us, time), kinds[type].name,
		    (unsigned long long)view->sequence, view->vport);
	if (view->network)
		append_text(&text, ",\"network\":\"%s\"", view->network);
	append_text(&text, ",\"direction\":\"%s\"", direction_name(ends.direction));
	if (event->ethertype)
		append_text(&text, ",\"mac\":\"%s\"", mac_format(event->mac, mac));
	append_text(&text, ",\"ethertype\":%u", ethertype(event));
	if (is_ip(event))
		append_ends(&text, event, &ends);
	if (view->name && view->name[0]) {
		append_text(&text, ",\"name\":");
		append_quoted(&text, view->name);
	}
	append_verdict(&text, view);
	if (is_flow(event))
		append_flow(&text, event);
	if (view->packet && is_ip(event))
		append_text(&text, ",\"ip_bytes\":%u", ip_bytes(view->packet));
	append_text(&text, "}");
	return text.used;
}

/* ---- The log --------------------------------------------------------------------------------- */

void event_log_line(const struct event_view *view, char bytes[EVENT_TEXT_LEN])
{
	const struct dfw_event *event = view->event;
	const struct dfw_flow_key *key = &event->key;
	struct text_buffer text = {.bytes = bytes};
	char name[16], mac[MAC_TEXT_LEN];
	struct endpoint_texts ends;

	event_ends(event, &ends);
	append_text(&text, "vport=%s direction=%s action=%s reason=%s rule=", view->vport,
		    direction_name(ends.direction),
		    event->would_drop ? "would-drop" : action_name(event->action),
		    reason_name(event->reason));
	/* "default in" and names in quotes have blanks: readers of key=value lines want such values
	 * quoted. */
	if (strpbrk(view->rule, " \"\\="))
		append_quoted(&text, view->rule);
	else
		append_text(&text, "%s", view->rule);
	if (!is_ip(event)) {
		append_text(&text, " ethertype=%#06x mac=%s", event->ethertype,
			    mac_format(event->mac, mac));
		return;
	}
	append_text(&text, " proto=%s", protocol_name(key->protocol, name));
	if (is_icmp(key->protocol))
		append_text(&text, " src=%s dst=%s type=%u id=%u", ends.src, ends.dst,
			    icmp_type(key), key->local_port);
	else
		append_text(&text, " src=%s sport=%u dst=%s dport=%u", ends.src, ends.sport,
			    ends.dst, ends.dport);
	if (key->vlan)
		append_text(&text, " vlan=%u", key->vlan);
	if (view->name && view->name[0])
		append_text(&text, " name=%s", view->name);
	if (view->network)
		append_text(&text, " network=%s", view->network);
}
