// SPDX-License-Identifier: GPL-2.0
/* A minimal OpenFlow client that blocks the unprotected ports of an Open vSwitch bridge.
 *
 * The formats are those of the OpenFlow Switch Specification 1.3, section 7, and of Open vSwitch's
 * extensions in ovs-fields(7) and ovs-actions(7). */
#include <errno.h>
#include <limits.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "common/base/arena.h"
#include "common/system/broker.h"
#include "loader/kernel/ovs.h"
#include "common/base/util.h"

#define OPENFLOW_13 4

enum message_type {
	OFPT_HELLO = 0,
	OFPT_ERROR = 1,
	OFPT_FLOW_MOD = 14,
	OFPT_MULTIPART_REQUEST = 18,
	OFPT_MULTIPART_REPLY = 19,
	OFPT_BARRIER_REQUEST = 20,
	OFPT_BARRIER_REPLY = 21,
};
enum { OFPMP_FLOW = 1, OFPMP_PORT_DESC = 13 };
enum { OFPFC_ADD = 0, OFPFC_DELETE = 3 };
enum { OFPIT_APPLY_ACTIONS = 4, NXAST_REG_LOAD = 7, NXAST_RESUBMIT_TABLE = 14 };

#define OFP_ANY		 0xffffffffU
#define OFPP_CONTROLLER	 0xfffffffdU
#define OFPP_IN_PORT_10	 0xfff8 /* OFPP_IN_PORT as a 16-bit port of OpenFlow 1.0 */
#define OXM_IN_PORT	 0x80000004U
#define NXM_REG9	 0x00011204U
#define NXM_REG9_MASKED	 0x00011308U
#define NX_VENDOR	 0x2320
#define PASSED_BIT	 31
#define OWNER_MASK	 0xffffffff00000000ULL
#define HEADER_BYTES	 8
#define MULTIPART_BYTES	 16
#define PORT_BYTES	 64
#define RULE_BYTES	 48  /* an ofp_flow_stats, without its match and instructions */
#define CHANGES_AT_ONCE	 128 /* this many flow changes fit into the socket's buffer */
#define FLOW_MOD_LONGEST 128

/* ---- Requests -------------------------------------------------------------------------------- */

struct requests {
	uint8_t bytes[(CHANGES_AT_ONCE + 1) * FLOW_MOD_LONGEST];
	size_t nr;
	size_t begin; /* the offset of the current message */
};

/* Appends a big-endian number of up to 8 bytes. It also updates the length of the message. */
static void put_big(struct requests *out, uint64_t value, size_t bytes)
{
	while (bytes--)
		out->bytes[out->nr++] = (uint8_t)(value >> 8 * bytes);
	out->bytes[out->begin + 2] = (uint8_t)((out->nr - out->begin) >> 8);
	out->bytes[out->begin + 3] = (uint8_t)(out->nr - out->begin);
}

static void put_openflow_header(struct requests *out, enum message_type type)
{
	out->begin = out->nr;
	put_big(out, OPENFLOW_13 << 24 | type << 16, 4);
	put_big(out, 0, 4); /* xid */
}

/* Begins an ofp_match. The caller appends `bytes` of fields, and padding to a multiple of 8. */
static void put_match(struct requests *out, size_t bytes)
{
	put_big(out, 1, 2); /* OFPMT_OXM */
	put_big(out, 4 + bytes, 2);
}

static void put_extension(struct requests *out, uint16_t subtype, size_t bytes)
{
	put_big(out, 0xffff, 2);
	put_big(out, bytes, 2);
	put_big(out, NX_VENDOR, 4);
	put_big(out, subtype, 2);
}

static void put_flow_mod(struct requests *out, uint8_t command, uint64_t cookie, uint64_t mask,
			 uint16_t priority)
{
	put_openflow_header(out, OFPT_FLOW_MOD);
	put_big(out, cookie, 8);
	put_big(out, mask, 8);
	put_big(out, 0, 1); /* table_id */
	put_big(out, command, 1);
	put_big(out, 0, 4); /* idle_timeout, hard_timeout */
	put_big(out, priority, 2);
	put_big(out, OFP_ANY, 4); /* buffer_id */
	put_big(out, OFP_ANY, 4); /* out_port */
	put_big(out, OFP_ANY, 4); /* out_group */
	put_big(out, 0, 4);	  /* flags */
}

static void put_deletion(struct requests *out, uint64_t cookie, uint64_t mask)
{
	put_flow_mod(out, OFPFC_DELETE, cookie, mask, 0);
	put_match(out, 0);
	put_big(out, 0, 4);
}

static void put_not_passed(struct requests *out)
{
	put_big(out, NXM_REG9_MASKED, 4);
	put_big(out, 0, 4);
	put_big(out, 1U << PASSED_BIT, 4);
}

static void put_drop_rule(struct requests *out, uint64_t cookie)
{
	put_flow_mod(out, OFPFC_ADD, cookie, 0, 65534);
	put_match(out, 12);
	put_not_passed(out);
}

static void put_pass_rule(struct requests *out, uint64_t cookie, uint32_t port)
{
	put_flow_mod(out, OFPFC_ADD, cookie | port, 0, 65535);
	put_match(out, 20);
	put_big(out, OXM_IN_PORT, 4);
	put_big(out, port, 4);
	put_not_passed(out);

	put_big(out, OFPIT_APPLY_ACTIONS, 2);
	put_big(out, 8 + 24 + 16, 2);
	put_big(out, 0, 4);
	put_extension(out, NXAST_REG_LOAD, 24);
	put_big(out, PASSED_BIT << 6, 2); /* ofs_nbits: one bit, at this offset */
	put_big(out, NXM_REG9, 4);
	put_big(out, 1, 8);
	put_extension(out, NXAST_RESUBMIT_TABLE, 16);
	put_big(out, OFPP_IN_PORT_10, 2);
	put_big(out, 0, 4); /* table 0, and padding */
}

static void put_multipart(struct requests *out, uint16_t type)
{
	put_openflow_header(out, OFPT_MULTIPART_REQUEST);
	put_big(out, type, 2);
	put_big(out, 0, 6);
}

/* Requests the ports and our rules. A barrier follows, whose reply marks the end of the answers. */
static void put_requests(struct requests *out, uint64_t cookie)
{
	put_multipart(out, OFPMP_PORT_DESC);
	put_multipart(out, OFPMP_FLOW);
	put_big(out, 0, 4);	  /* table 0, and padding */
	put_big(out, OFP_ANY, 4); /* out_port */
	put_big(out, OFP_ANY, 4); /* out_group */
	put_big(out, 0, 4);
	put_big(out, cookie, 8);
	put_big(out, OWNER_MASK, 8);
	put_match(out, 0);
	put_big(out, 0, 4);
	put_openflow_header(out, OFPT_BARRIER_REQUEST);
}

/* ---- The connection -------------------------------------------------------------------------- */

struct ovs *ovs_new(const char *instance, const char *bridge)
{
	struct ovs *ovs = must_have(calloc(1, sizeof(*ovs)));

	snprintf(ovs->name, sizeof(ovs->name), "%s", bridge);
	ovs->fd = -1;
	for (; *instance; instance++)
		ovs->owner = ovs->owner * 31 + (uint8_t)*instance;
	ovs->owner = 0xdf000000 | (ovs->owner & 0xffffff);
	return ovs;
}

void ovs_free(struct ovs *ovs)
{
	cleanup_close(&ovs->fd);
	free(ovs->ports.items);
	free(ovs->coming.items);
	free(ovs);
}

const char *ovs_socket_path(const char *bridge, char *path, size_t bytes)
{
	const char *folder = getenv("OVS_RUNDIR");

	snprintf(path, bytes, "%s/%s.mgmt", string_or(folder, "/run/openvswitch"), bridge);
	return path;
}

int ovs_run_broker(void)
{
	char pattern[PATH_MAX];

	return broker_serve_connections(OVS_BROKER_SOCKET,
					ovs_socket_path("*", pattern, sizeof(pattern)));
}

static void ovs_hang_up(struct ovs *ovs, int error)
{
	cleanup_close(&ovs->fd);
	ovs->error = error;
	ovs->asking = ovs->fresh = ovs->awaits_broker = false;
	ovs->nr_input = 0;
}

static int ovs_connect(struct ovs *ovs)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};

	ovs_socket_path(ovs->name, address.sun_path, sizeof(address.sun_path));
	ovs->fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (ovs->fd >= 0 && connect(ovs->fd, (struct sockaddr *)&address, sizeof(address)) == 0)
		return 0;
	if (errno != EACCES)
		return -errno;
	cleanup_close(&ovs->fd);
	ovs->fd = broker_ask_connection(OVS_BROKER_SOCKET, address.sun_path);
	if (ovs->fd < 0)
		return -EACCES;
	ovs->awaits_broker = true;
	return 0;
}

static void ovs_send(struct ovs *ovs, const struct requests *out)
{
	ssize_t sent = send(ovs->fd, out->bytes, out->nr, MSG_NOSIGNAL);

	if (sent != (ssize_t)out->nr)
		ovs_hang_up(ovs, sent < 0 ? -errno : -ENOBUFS);
}

/* Sends a round's requests. On a new connection, a greeting precedes them. */
static void send_requests(struct ovs *ovs, bool is_new)
{
	struct requests out = {};

	if (is_new) {
		put_openflow_header(&out, OFPT_HELLO);
		put_big(&out, 1 << 16 | 8, 4); /* a bitmap of versions follows */
		put_big(&out, 1 << OPENFLOW_13, 4);
	}
	put_requests(&out, (uint64_t)ovs->owner << 32);
	ovs_send(ovs, &out);
}

/* Continues the round on the connection that the broker passes, once its reply has come. */
static void take_brokers_connection(struct ovs *ovs)
{
	const int fd = broker_take_connection(ovs->fd);

	if (fd == -EAGAIN)
		return;
	if (fd < 0) {
		ovs_hang_up(ovs, fd);
		return;
	}
	close(ovs->fd);
	ovs->fd = fd;
	ovs->awaits_broker = false;
	send_requests(ovs, true);
}

void ovs_ask(struct ovs *ovs)
{
	const bool is_new = ovs->fd < 0;
	int r = 0;

	if (ovs->asking)
		return;
	if (is_new)
		r = ovs_connect(ovs);
	ovs->coming =
		(struct ovs_ports){.items = ovs->coming.items, .capacity = ovs->coming.capacity};
	/* Add the pseudo-port on which packets from an OpenFlow controller arrive. It needs a rule
	 * like any other port, but the switch does not list it. */
	*list_push(NULL, &ovs->coming) =
		(struct ovs_port){.number = OFPP_CONTROLLER, .name = ":controller"};
	if (r < 0) {
		ovs_hang_up(ovs, r);
		return;
	}
	ovs->asking = true;
	ovs->fresh = false;
	if (!ovs->awaits_broker)
		send_requests(ovs, is_new);
}

void ovs_write(struct ovs *ovs, bool guarded)
{
	const uint64_t cookie = (uint64_t)ovs->owner << 32;
	struct requests out = {};
	size_t changes = 0;
	bool any = ovs->ports.drops;

	for (size_t i = 0; i < ovs->ports.nr && changes < CHANGES_AT_ONCE; i++) {
		const struct ovs_port *port = &ovs->ports.items[i];

		any |= port->has_rule;
		if (!guarded || port->open == port->has_rule)
			continue;
		if (port->open)
			put_pass_rule(&out, cookie, port->number);
		else
			put_deletion(&out, cookie | port->number, UINT64_MAX);
		changes++;
	}
	/* Add the catch-all drop rule only after the rules for the allowed ports, so that these
	 * lose no packet. */
	if (guarded && !ovs->ports.drops && changes < CHANGES_AT_ONCE)
		put_drop_rule(&out, cookie);
	if (!guarded && any)
		put_deletion(&out, cookie, OWNER_MASK);
	ovs->fresh = false;
	if (!out.nr)
		return;
	ovs_send(ovs, &out);
	if (ovs->fd >= 0)
		ovs_ask(ovs);
}

/* ---- Answers --------------------------------------------------------------------------------- */

static uint64_t field_at(const uint8_t *at, size_t bytes)
{
	uint64_t value = 0;

	while (bytes--)
		value = value << 8 | *at++;
	return value;
}

static void read_ovs_ports(struct ovs_ports *ports, const uint8_t *at, size_t bytes)
{
	for (; bytes >= PORT_BYTES; at += PORT_BYTES, bytes -= PORT_BYTES) {
		struct ovs_port *port = list_push(NULL, ports);
		char name[IF_NAMESIZE] = "";

		port->number = (uint32_t)field_at(at, 4);
		memcpy(name, at + 16, sizeof(name) - 1);
		device_name_text(name, port->name);
	}
}

static void note_ovs_rule(struct ovs_ports *ports, uint32_t number, uint64_t packets)
{
	if (!number) {
		ports->drops = true;
		ports->dropped = packets;
		return;
	}
	list_for_each (port, ports) {
		if (port->number != number)
			continue;
		port->has_rule = true;
		return;
	}
	*list_push(NULL, ports) = (struct ovs_port){.number = number, .has_rule = true};
}

static int read_ovs_rules(struct ovs_ports *ports, const uint8_t *at, size_t bytes)
{
	while (bytes) {
		const size_t length = bytes < RULE_BYTES ? 0 : field_at(at, 2);

		if (length < RULE_BYTES || length > bytes)
			return -EPROTO;
		/* Read the lower half of the cookie, which is the rule's port, and the packet
		 * count. */
		note_ovs_rule(ports, (uint32_t)field_at(at + 28, 4), field_at(at + 32, 8));
		at += length;
		bytes -= length;
	}
	return 0;
}

/* Handles one message from the switch. Returns 1 if it is the last reply to our requests, 0 for any
 * other, or a negative errno. */
static int read_openflow(struct ovs *ovs, const uint8_t *at, size_t bytes)
{
	if (bytes < HEADER_BYTES || at[1] == OFPT_ERROR)
		return -EPROTO;
	if (at[1] != OFPT_MULTIPART_REPLY || bytes < MULTIPART_BYTES)
		return at[1] == OFPT_BARRIER_REPLY;
	if (field_at(at + HEADER_BYTES, 2) == OFPMP_FLOW)
		return read_ovs_rules(&ovs->coming, at + MULTIPART_BYTES, bytes - MULTIPART_BYTES);
	read_ovs_ports(&ovs->coming, at + MULTIPART_BYTES, bytes - MULTIPART_BYTES);
	return 0;
}

/* Reads a header, or the rest of its message. Returns as read_openflow() does, or -EAGAIN. */
static int receive_openflow(struct ovs *ovs)
{
	const size_t length =
		ovs->nr_input < HEADER_BYTES ? HEADER_BYTES : field_at(ovs->input + 2, 2);
	ssize_t bytes;

	if (ovs->nr_input >= length) {
		ovs->nr_input = 0;
		return read_openflow(ovs, ovs->input, length);
	}
	bytes = recv(ovs->fd, ovs->input + ovs->nr_input, length - ovs->nr_input, 0);
	if (bytes < 0)
		return -errno;
	if (bytes == 0)
		return -ECONNRESET;
	ovs->nr_input += (size_t)bytes;
	return 0;
}

bool ovs_read(struct ovs *ovs)
{
	const struct ovs_ports previous = ovs->ports;
	int r = 0;

	if (ovs->awaits_broker)
		take_brokers_connection(ovs);
	if (ovs->fd < 0 || ovs->awaits_broker)
		return false;
	while (r == 0)
		r = receive_openflow(ovs);
	if (r < 0 && r != -EAGAIN)
		ovs_hang_up(ovs, r);
	if (r < 0)
		return false;
	ovs->ports = ovs->coming;
	ovs->coming = previous;
	ovs->answered = ovs->fresh = true;
	ovs->asking = false;
	ovs->error = 0;
	return true;
}
