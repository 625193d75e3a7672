// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "control.h"
#include "file.h"
#include "json.h"
#include "loader/kernel/attach.h"
#include "log.h"
#include "ports.h"
#include "rule_history.h"
#include "uplink_list.h"
#include "view.h"
#include "wanted.h"

/* ---- The list -------------------------------------------------------------------------------- */

struct port *ports_find(const struct dfwd *d, const char *name)
{
	for (size_t i = 0; i < d->nr_ports; i++)
		if (strcmp(d->ports[i]->spec->name, name) == 0)
			return d->ports[i];
	return NULL;
}

struct port *ports_find_uuid(const struct dfwd *d, const uint8_t uuid[16])
{
	for (size_t i = 0; i < d->nr_ports; i++)
		if (memcmp(d->ports[i]->spec->uuid, uuid, 16) == 0)
			return d->ports[i];
	return NULL;
}

struct port *ports_find_device(const struct dfwd *d, const char *device)
{
	for (size_t i = 0; i < d->nr_ports; i++)
		if (strcmp(d->ports[i]->spec->dev, device) == 0)
			return d->ports[i];
	return NULL;
}

static bool is_named(const struct vport_spec *spec, const struct link_event *link)
{
	if (spec->found || strcmp(spec->dev, link->name) != 0)
		return false;
	/* libvirt may have given the name to another guest since. */
	return spec_names_device(spec) || !link->tap || link->mac[0] != 0xfe;
}

static bool has_other_tap(const struct port *port, uint32_t ifindex)
{
	char name[IF_NAMESIZE];

	return port->ifindex && port->ifindex != ifindex && if_indextoname(port->ifindex, name);
}

struct port *ports_find_owner(const struct dfwd *d, const struct link_event *link)
{
	struct port *named = NULL;

	for (size_t i = 0; i < d->nr_ports; i++) {
		struct port *port = d->ports[i];

		if (link->tap && spec_is_tap(port->spec, link->mac) &&
		    !has_other_tap(port, link->ifindex))
			return port;
		if (!named && is_named(port->spec, link))
			named = port;
	}
	return named;
}

struct port *ports_find_ifindex(const struct dfwd *d, uint32_t ifindex)
{
	for (size_t i = 0; i < d->nr_ports; i++)
		if (d->ports[i]->ifindex == ifindex)
			return d->ports[i];
	return NULL;
}

int ports_conflict(const struct dfwd *d, const struct vport_spec *spec, const struct port *except)
{
	if (uplinks_find(d, spec->dev)) {
		return fail(-EEXIST, "dev: %s is an uplink", spec->dev);
	}
	for (size_t i = 0; i < d->nr_ports; i++) {
		int r = d->ports[i] == except ? 0 : spec_conflict(spec, d->ports[i]->spec);

		if (r < 0)
			return r;
	}
	return 0;
}

int ports_free_slot(const struct dfwd *d, uint32_t *slot)
{
	for (*slot = 0; *slot < DFW_MAX_PORTS; (*slot)++)
		if (!d->slots[*slot])
			return 0;
	return fail(-ENOSPC, "there are %d vports already, which is the limit for a host",
		    DFW_MAX_PORTS);
}

int ports_insert(struct dfwd *d, struct port *port)
{
	struct port **ports = realloc(d->ports, (d->nr_ports + 1) * sizeof(struct port *));
	size_t place = d->nr_ports;

	if (!ports)
		return fail_errno(-ENOMEM, "vport %s", port->spec->name);
	d->ports = ports;
	for (; place > 0 && strcmp(ports[place - 1]->spec->name, port->spec->name) > 0; place--)
		ports[place] = ports[place - 1];
	ports[place] = port;
	d->nr_ports++;
	d->slots[port->slot] = port;
	d->news.vports = true;
	return 0;
}

void ports_take(struct dfwd *d, struct port *port)
{
	size_t kept = 0;

	for (size_t i = 0; i < d->nr_ports; i++)
		if (d->ports[i] != port)
			d->ports[kept++] = d->ports[i];
	d->nr_ports = kept;
	if (d->slots[port->slot] == port)
		d->slots[port->slot] = NULL;
	d->news.vports = true;
}

void port_remove(struct dfwd *d, struct port *port)
{
	if (port->ifindex)
		detach_device(&d->hooks, port);
	rule_history_take(d, port);
	port_destroy(&d->object, port->spec->name, port->slot);
	port_free(port);
}

/* ---- vports.json ----------------------------------------------------------------------------- */

const char *ports_file(const struct dfwd *d, char *path)
{
	snprintf(path, PATH_MAX, "%s/vports.json", d->state_dir);
	return path;
}

static json_t *list_json(const struct wanted_port *wanted, size_t nr)
{
	_cleanup_json_ json_t *list = json_array();

	for (size_t i = 0; i < nr; i++)
		if (json_array_append_new(list, spec_to_json(wanted[i].spec)) < 0)
			return NULL;
	return json_pack("{s:O}", "vports", list);
}

int ports_stage_file(const struct dfwd *d, const struct wanted_port *wanted, size_t nr,
		     struct staged_file *staged)
{
	_cleanup_json_ json_t *json = list_json(wanted, nr);
	_cleanup_free_ char *text = json ? json_dumps(json, JSON_INDENT(1)) : NULL;
	char path[PATH_MAX];
	int r = text ? file_stage(ports_file(d, path), text, strlen(text), staged) : -ENOMEM;

	return r < 0 ? fail_errno(r, "cannot write %s", ports_file(d, path)) : 0;
}

void ports_save(struct dfwd *d)
{
	_cleanup_staged_ struct staged_file file = {};
	size_t nr, index;
	_cleanup_free_ struct wanted_port *wanted = wanted_list(d, NULL, NULL, &nr, &index);
	int r = wanted ? ports_stage_file(d, wanted, nr, &file) : -ENOMEM;

	if (r == 0)
		r = file_commit(&file);
	for (size_t i = 0; i < d->nr_ports && r == 0; i++)
		if (!d->ports[i]->listed)
			r = port_set_listed(&d->object, d->ports[i], true);
	if (r < 0)
		log_errno(r, "the list of vports on disk differs from the vports in force");
}
