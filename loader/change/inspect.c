// SPDX-License-Identifier: GPL-2.0
#include "inspect.h"
#include "bridges.h"
#include "json.h"
#include "loader/state/events.h"
#include "log.h"
#include "api/pins/view_device.h"
#include "api/pins/view_pins.h"

#define IN_TURN	    64	      /* vports in a round, beside those whose devices have changed */
#define TURN_GAP_NS 200000000 /* between such rounds: commands may ask for many */

static void tell_open(struct enforcer *enforcer, const struct vport *vport)
{
	const struct vport_spec *spec = vport->spec;

	if (vport->open)
		log_warning("vport %s on %s is open: %s", spec->name, spec->dev,
			    open_reason_text(vport->open));
	else
		log_notice("vport %s is no longer open", spec->name);
	bridges_changed(enforcer->bridges);
	enforcer->vports->news.vports = true;
	events_publish(enforcer->events, EVENT_TOPIC_DAEMON, "device",
		       json_pack("{s:s, s:s, s:s, s:s*}", "change",
				 vport->open ? "is open" : "is no longer open", "vport", spec->name,
				 "dev", spec->dev, "reason", open_reason_name(vport->open)));
}

static void inspect_vport(struct enforcer *enforcer, struct device_probe *probe,
			  struct vport *vport)
{
	const enum open_reason before = vport->open;

	vport->open = vport_examine(enforcer->vports, probe, vport).open;
	/* A guard blocks an open vport, so each round looks whether that is still necessary. */
	vport->inspected = !vport->open;
	if (vport->open != before)
		tell_open(enforcer, vport);
}

void inspect_vports(struct enforcer *enforcer)
{
	const struct vports *vports = enforcer->vports;
	const uint64_t now_ns = monotonic_ns();
	const size_t turn = now_ns - enforcer->turn_ns >= TURN_GAP_NS ? IN_TURN : 0;
	_cleanup_probe_ struct device_probe probe = {};

	if (turn)
		enforcer->turn_ns = now_ns;
	for (size_t i = 0; i < turn && i < vports->nr; i++)
		vports->list[enforcer->next++ % vports->nr]->inspected = false;
	for (size_t i = 0; i < vports->nr; i++)
		if (!vports->list[i]->inspected)
			inspect_vport(enforcer, &probe, vports->list[i]);
}

json_t *open_vports_json(const struct vports *vports)
{
	json_t *list = json_array();

	for (size_t i = 0; i < vports->nr; i++)
		if (vports->list[i]->open)
			json_array_append_new(
				list, json_pack("{s:s, s:s}", "name", vports->list[i]->spec->name,
						"open", open_reason_name(vports->list[i]->open)));
	return list;
}
