// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <limits.h>
#include <string.h>
#include <unistd.h>

#include <bpf/bpf.h>

#include "enforce.h"
#include "json.h"
#include "loader/state/ports.h"
#include "loader/state/switches.h"
#include "log.h"
#include "moves.h"
#include "remote_ports.h"
#include "uuid.h"
#include "view_pins.h"
#include "vports.h"

static int find_moved_port(const struct ports *ports, const struct link_packet *packet,
			   struct port **port)
{
	const char *text = json_text(packet->json, "uuid");
	uint8_t uuid[16];

	*port = text && uuid_parse(text, uuid) == 0 ? ports_find_uuid(ports, uuid) : NULL;
	if (*port)
		return 0;
	return fail(-ENOENT, "there is no vport with the uuid \"%s\"", text ? text : "");
}

/* ---- Holding --------------------------------------------------------------------------------- */

int run_port_hold(struct vport_editor *editor, const struct link_packet *packet,
		  struct cluster_reply *reply)
{
	struct port *port;
	bool held;
	int r = find_moved_port(editor->ports, packet, &port);

	(void)reply;
	if (r < 0)
		return r;
	held = port->config.flags & DFW_PORT_HELD;
	port->answer_ns = 0;
	port->seen &= held;
	r = switches_set(editor->object, port, DFW_PORT_HELD, 0);
	if (r == 0)
		port->pulled = json_is_true(json_object_get(packet->json, "pull"));
	if (r == 0 && !held)
		log_info("vport %s: is held", port->spec->name);
	editor->ports->news.vports = true;
	return r;
}

int run_port_copied(struct vport_editor *editor, const struct link_packet *packet,
		    struct cluster_reply *reply)
{
	struct port *port;
	int r = find_moved_port(editor->ports, packet, &port);

	(void)reply;
	if (r < 0)
		return r;
	/* Only a vport created for a move qualifies: it has seen no VM before this one. */
	if (!port->spec->arriving || !(port->config.flags & DFW_PORT_HELD))
		return fail(-EINVAL, "vport %s: no move brings it to this host", port->spec->name);
	return switches_set(editor->object, port, DFW_PORT_COPIED, 0);
}

int run_port_quiet(struct vport_editor *editor, const struct link_packet *packet,
		   struct cluster_reply *reply)
{
	(void)packet;
	(void)reply;
	/* A VM is paused meanwhile, so use the faster wait. */
	return object_packets_end(editor->object);
}

int run_port_activate(struct vport_editor *editor, const struct link_packet *packet,
		      struct cluster_reply *reply)
{
	json_int_t epoch = json_number(packet->json, "epoch");
	struct dfw_port_config next;
	struct port *port;
	bool held;
	int r = find_moved_port(editor->ports, packet, &port);

	(void)reply;
	if (r < 0)
		return r;
	if (epoch < 1) {
		return fail(-EINVAL, "vport %s: its epoch is missing", port->spec->name);
	}
	next = port->config;
	held = next.flags & DFW_PORT_HELD;
	next.flags &= ~(uint32_t)(DFW_PORT_HELD | DFW_PORT_COPIED);
	next.epoch = (uint64_t)epoch;
	r = switches_write(editor->object, port, &next);
	if (r < 0)
		return r;
	/* Packets flow again. Saving that to disk can wait. */
	port->answer_ns = 0;
	port->seen = port->late = false;
	if (port->spec->arriving || port->spec->epoch != (uint64_t)epoch) {
		port->spec->arriving = false;
		port->spec->epoch = (uint64_t)epoch;
		editor->ports->news.save_vports = true;
	}
	if (held)
		log_info("vport %s: is in force here, epoch %" JSON_INTEGER_FORMAT,
			 port->spec->name, epoch);
	editor->ports->news.vports = true;
	return 0;
}

int run_port_watch(struct vport_editor *editor, const struct link_packet *packet,
		   struct cluster_reply *reply)
{
	bool on = json_is_true(json_object_get(packet->json, "on"));
	struct port *port;
	int r = find_moved_port(editor->ports, packet, &port);

	(void)reply;
	return r < 0 ? r
		     : switches_set(editor->object, port, on ? DFW_PORT_WATCHED : 0,
				    on ? 0 : DFW_PORT_WATCHED);
}

/* ---- Arriving and leaving -------------------------------------------------------------------- */

static int refuse_errors(const struct policy_errors *errors, const char *name)
{
	if (errors->nr)
		fail(-EINVAL, "vport %s: the policy here does not accept it: %s", name,
		     errors->list[0].text);
	return -EINVAL;
}

static int check_room(const struct port *port, json_int_t flows)
{
	uint32_t room = port->config.profile.max_flows;

	if (flows <= (json_int_t)room)
		return 0;
	return fail(-ENOSPC,
		    "vport %s: its profile has room for %u flows here, but it has "
		    "%" JSON_INTEGER_FORMAT,
		    port->spec->name, room, flows);
}

/* A pattern's vport ends with its device here too, even if no local pattern matches. */
static void take_pattern(const struct instance *instance, struct vport_spec *spec, bool by_pattern)
{
	const struct vport_pattern *pattern = config_match(&instance->config, spec->dev);

	strcpy(spec->pattern, !by_pattern ? "" : pattern ? pattern->pattern : "*");
}

static int make_held(struct vport_editor *editor, struct vport_spec **spec, bool by_pattern,
		     struct cluster_reply *reply, struct port **port)
{
	char name[DFW_PORT_NAME_LEN];
	int r;

	strcpy(name, (*spec)->name);
	(*spec)->arriving = true;
	take_pattern(editor->instance, *spec, by_pattern);
	/* The tap's name on the other host means nothing here. */
	if (!spec_names_device(*spec))
		(*spec)->dev[0] = '\0';
	device_find(editor->enforcer, *spec);
	r = vport_add(editor, spec, &reply->errors);
	if (r == 0)
		*port = ports_find(editor->ports, name);
	else if (reply->errors.nr)
		refuse_errors(&reply->errors, name);
	return r;
}

int run_port_prepare(struct vport_editor *editor, const struct link_packet *packet,
		     struct cluster_reply *reply)
{
	const json_t *description = json_object_get(packet->json, "vport");
	_cleanup_spec_ struct vport_spec *spec = NULL;
	struct port *port;
	bool made = false;
	int r = spec_from_json(description, &spec);

	if (r < 0)
		return r;
	port = ports_find_uuid(editor->ports, spec->uuid);
	if (port) {
		r = switches_set(editor->object, port, DFW_PORT_HELD, 0);
	} else {
		r = make_held(editor, &spec,
			      json_is_true(json_object_get(description, "by_pattern")), reply,
			      &port);
		made = r == 0;
	}
	if (r == 0)
		r = check_room(port, json_number(packet->json, "flows"));
	if (r < 0 && made) {
		struct policy_errors errors = {};

		vport_del(editor, port, &errors);
		policy_errors_free(&errors);
	}
	if (r < 0)
		return r;
	port->answer_ns = 0;
	reply->result = json_pack("{s:I}", "slot", (json_int_t)port->slot);
	editor->ports->news.vports = true;
	return 0;
}

int run_port_release(struct vport_editor *editor, const struct link_packet *packet,
		     struct cluster_reply *reply)
{
	const char *host = json_text(packet->json, "host");
	struct port *port;
	int r = find_moved_port(editor->ports, packet, &port);

	if (r < 0)
		return r;
	/* Hold the vport first, so that it denies even if its removal fails. */
	r = switches_set(editor->object, port, DFW_PORT_HELD, 0);
	if (r < 0)
		return r;
	return host ? remote_ports_give(editor, port, host, &reply->errors)
		    : vport_del(editor, port, &reply->errors);
}

/* ---- Descriptors ----------------------------------------------------------------------------- */

/* The receiver of this fd cannot write to the map. */
static int open_read_only(const struct instance *instance, const struct port *port, const char *pin)
{
	LIBBPF_OPTS(bpf_obj_get_opts, options, .file_flags = BPF_F_RDONLY);
	char path[PATH_MAX];

	pin_vport_path(instance->name, port->spec->name, pin, path);
	return bpf_obj_get_opts(path, &options);
}

int run_port_maps(struct vport_editor *editor, const struct link_packet *packet,
		  struct cluster_reply *reply)
{
	static const char *const pins[] = {"flows", "more_flows", "half_open", "state"};
	struct port *port;
	int r = find_moved_port(editor->ports, packet, &port);

	/* The kernel would write beyond the buffers of a reader of another layout. */
	if (r == 0 && json_number(packet->json, "layout") != DFW_FLOWS_SINCE)
		return fail(-ESTALE, "dfwsyncd and dfwd have different versions: restart both");
	for (size_t i = 0; i < ARRAY_SIZE(pins) && r == 0; i++) {
		int map = open_read_only(editor->instance, port, pins[i]);

		if (map < 0)
			r = fail_errno(map, "vport %s: %s", port->spec->name, pins[i]);
		else
			reply->fds[reply->nr_fds++] = map;
	}
	if (r == 0)
		reply->result = json_pack("{s:I}", "slot", (json_int_t)port->slot);
	return r;
}

int moves_hello_fds(const struct object *object, int fds[HELLO_FDS])
{
	fds[0] = object->changes;
	fds[1] = object->change_losses;
	fds[2] = object->programs.exchange;
	fds[3] = object->exchange;
	fds[4] = object->graves;
	return HELLO_FDS;
}

/* ---- New vports in a cluster ----------------------------------------------------------------- */

int run_member(struct vport_editor *editor, const struct link_packet *packet,
	       struct cluster_reply *reply)
{
	(void)reply;
	editor->cluster_member = json_is_true(json_object_get(packet->json, "member"));
	return 0;
}

static void give_up_port(struct ports *ports, struct port *port)
{
	port->answer_ns = 0;
	if (switches_set(ports->object, port, 0, DFW_PORT_HELD) == 0)
		log_notice("vport %s: dfwsyncd has not reported whether another host has the "
			   "vport, so the vport comes into force here",
			   port->spec->name);
	ports->news.vports = true;
}

void moves_tick(struct ports *ports)
{
	uint64_t now = monotonic_ns();

	for (size_t i = 0; i < ports->nr; i++)
		if (ports->list[i]->answer_ns && ports->list[i]->answer_ns <= now)
			give_up_port(ports, ports->list[i]);
}

void moves_link_lost(struct vport_editor *editor)
{
	editor->cluster_member = false;
	for (size_t i = 0; i < editor->ports->nr; i++) {
		struct port *port = editor->ports->list[i];

		switches_set(editor->object, port, 0, DFW_PORT_WATCHED);
		if (port->answer_ns)
			give_up_port(editor->ports, port);
	}
}

static const char *held_why(const struct port *port)
{
	if (port->answer_ns)
		return "it is new, and may be on another host";
	if (port->spec->arriving)
		return "a move to this host has not ended";
	if (port->pulled)
		return "it has come from another host, which has not given it up yet";
	return "it is handed over to another host, or a move has not ended";
}

json_t *moves_held_json(const struct ports *ports)
{
	json_t *list = json_array();

	for (size_t i = 0; i < ports->nr; i++) {
		const struct port *port = ports->list[i];
		uint64_t since = port->spec->arriving ? port->made_ns : port->held_ns;

		if (!(port->config.flags & DFW_PORT_HELD))
			continue;
		json_array_append_new(
			list, json_pack("{s:s, s:o, s:s}", "vport", port->spec->name, "ms",
					since ? json_integer((json_int_t)((monotonic_ns() - since) /
									  1000000))
					      : json_null(),
					"why", held_why(port)));
	}
	return list;
}

/* A silent VM may not send again for long, so the vport remembers the packet. */
void moves_seen(struct ports *ports, struct port *port)
{
	if (port->seen || !(port->config.flags & DFW_PORT_HELD))
		return;
	port->seen = true;
	ports->news.vports = true;
}
