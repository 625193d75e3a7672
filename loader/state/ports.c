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

static struct port *next_port(const struct ports *ports, struct vport_search *search)
{
	return vport_index_next(&ports->index, search) ? ports->slots[search->number] : NULL;
}

struct port *ports_find(const struct ports *ports, const char *name)
{
	struct vport_search search = {.key = key_of_name(name)};
	struct port *port;

	while ((port = next_port(ports, &search)))
		if (strcmp(port->spec->name, name) == 0)
			return port;
	return NULL;
}

struct port *ports_find_uuid(const struct ports *ports, const uint8_t uuid[16])
{
	for (size_t i = 0; i < ports->nr; i++)
		if (memcmp(ports->list[i]->spec->uuid, uuid, 16) == 0)
			return ports->list[i];
	return NULL;
}

struct port *ports_find_device(const struct ports *ports, const char *device)
{
	struct vport_search search = {.key = key_of_name(device)};
	struct port *port;

	while ((port = next_port(ports, &search)))
		if (strcmp(port->spec->dev, device) == 0)
			return port;
	return NULL;
}

static bool link_is_named(const struct vport_spec *spec, const struct link_event *link)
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

/* The answer must not depend on the order in which the vports were added. */
static struct port *first_by_name(struct port *first, struct port *port)
{
	return first && strcmp(first->spec->name, port->spec->name) < 0 ? first : port;
}

struct port *ports_find_owner(const struct ports *ports, const struct link_event *link)
{
	struct vport_search by_mac = {.key = key_of_mac(link->mac)};
	struct vport_search by_name = {.key = key_of_name(link->name)};
	struct port *port, *owner = NULL;

	while (link->tap && (port = next_port(ports, &by_mac)))
		if (spec_is_tap(port->spec, link->mac) && !has_other_tap(port, link->ifindex))
			owner = first_by_name(owner, port);
	if (owner)
		return owner;
	while ((port = next_port(ports, &by_name)))
		if (link_is_named(port->spec, link))
			owner = first_by_name(owner, port);
	return owner;
}

struct port *ports_find_ifindex(const struct ports *ports, uint32_t ifindex)
{
	struct vport_search search = {.key = key_of_ifindex(ifindex)};
	struct port *port;

	while ((port = next_port(ports, &search)))
		if (port->ifindex == ifindex)
			return port;
	return NULL;
}

int ports_conflict(const struct ports *ports, const struct vport_spec *spec,
		   const struct port *except)
{
	uint32_t keys[VPORT_KEYS];
	size_t nr = keys_of_spec(spec, keys);
	int r = 0;

	if (uplinks_find(ports->uplinks, spec->dev))
		return fail(-EEXIST, "dev: %s is an uplink", spec->dev);
	for (size_t i = 0; i < nr; i++) {
		struct vport_search search = {.key = keys[i]};
		const struct port *port;

		while (r == 0 && (port = next_port(ports, &search)))
			r = port == except ? 0 : spec_conflict(spec, port->spec);
	}
	return r;
}

bool ports_must_unlearn(const struct ports *ports, const struct vport_spec *spec)
{
	for (size_t i = 0; i < spec->nr_addresses; i++) {
		struct vport_search search = {.key = key_of_address(&spec->addresses[i])};
		const struct port *port;

		while ((port = next_port(ports, &search)))
			if (spec_must_unlearn(port->spec, spec))
				return true;
	}
	return false;
}

int ports_check_room(const struct ports *ports, size_t nr_new)
{
	if (ports->nr + nr_new <= DFW_MAX_PORTS)
		return 0;
	return fail(-ENOSPC,
		    "a host can have at most %d vports: this one has %zu, so %zu more "
		    "cannot be added",
		    DFW_MAX_PORTS, ports->nr, nr_new);
}

int ports_free_slot(const struct ports *ports, uint32_t *slot)
{
	const int spare = spare_slot(ports->object), r = ports_check_room(ports, 1);

	*slot = spare >= 0 && !ports->slots[spare] ? (uint32_t)spare : 0;
	while (r == 0 && ports->slots[*slot])
		(*slot)++;
	return r;
}

void ports_renew_spare(struct ports *ports)
{
	uint32_t slot;

	if (ports->spare.state == SPARE_WANTED && ports->nr < DFW_MAX_PORTS &&
	    ports_free_slot(ports, &slot) == 0)
		spare_make(ports->object, &ports->spare, slot, profile_default());
}

void ports_reindex(struct ports *ports, const struct port *port)
{
	vport_index_set(&ports->index, port->slot, port->spec, port->ifindex);
}

/* Where the name belongs in the sorted list. */
static size_t place_of_port(const struct ports *ports, const char *name)
{
	size_t low = 0, high = ports->nr;

	while (low < high) {
		size_t middle = (low + high) / 2;

		if (strcmp(ports->list[middle]->spec->name, name) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

int ports_insert(struct ports *ports, struct port *port)
{
	struct port **list = realloc(ports->list, (ports->nr + 1) * sizeof(struct port *));
	size_t place;

	if (!list)
		return fail_errno(-ENOMEM, "vport %s", port->spec->name);
	ports->list = list;
	place = place_of_port(ports, port->spec->name);
	memmove(&list[place + 1], &list[place], (ports->nr - place) * sizeof(struct port *));
	list[place] = port;
	ports->nr++;
	ports->slots[port->slot] = port;
	ports_reindex(ports, port);
	ports->news.vports = true;
	return 0;
}

void ports_take(struct ports *ports, struct port *port)
{
	size_t kept = 0;

	for (size_t i = 0; i < ports->nr; i++)
		if (ports->list[i] != port)
			ports->list[kept++] = ports->list[i];
	ports->nr = kept;
	if (ports->slots[port->slot] == port) {
		ports->slots[port->slot] = NULL;
		vport_index_remove(&ports->index, port->slot);
	}
	ports->news.vports = true;
}

void port_remove(const struct ports *ports, struct port *port)
{
	if (port->ifindex)
		detach_device(ports->hooks, port);
	rule_history_take(ports->object, port);
	port_destroy(ports->object, port->spec->name, port->slot);
	port_free(port);
}

/* ---- vports.json ----------------------------------------------------------------------------- */

const char *ports_file(const struct instance *instance, char *path)
{
	snprintf(path, PATH_MAX, "%s/vports.json", instance->state_dir);
	return path;
}

static json_t *wanted_list_json(const struct wanted_port *wanted, size_t nr)
{
	_cleanup_json_ json_t *list = json_array();

	for (size_t i = 0; i < nr; i++)
		if (json_array_append_new(list, spec_to_json(wanted[i].spec)) < 0)
			return NULL;
	return TAKE_PTR(list);
}

int ports_stage_file(const struct instance *instance, const struct wanted_port *wanted, size_t nr,
		     struct staged_file *staged)
{
	_cleanup_json_ json_t *json = wanted_list_json(wanted, nr);
	size_t bytes = 0;
	_cleanup_free_ char *text = json ? list_file_text("vports", json, &bytes) : NULL;
	char path[PATH_MAX];
	int r = text ? file_stage(ports_file(instance, path), text, bytes, staged) : -ENOMEM;

	return r < 0 ? fail_errno(r, "cannot write %s", ports_file(instance, path)) : 0;
}

int ports_commit_file(struct ports *ports, struct staged_file *staged)
{
	int r = file_commit(staged);

	ports->unsaved = r < 0;
	return r < 0 ? fail_errno(r, "cannot replace %s", staged->path) : 0;
}

bool ports_prepare_append(const struct ports *ports, const struct vport_spec *spec,
			  struct list_append *append)
{
	_cleanup_json_ json_t *entry = spec_to_json(spec);
	char path[PATH_MAX];

	/* An outdated entry could conflict with the new one, and stop the next start. */
	if (ports->unsaved || ports->news.save_vports)
		return false;
	return entry && list_append_prepare(ports_file(ports->instance, path), entry, append);
}

int ports_commit_append(struct ports *ports, const struct list_append *append)
{
	char path[PATH_MAX];
	int r = list_append_commit(append);

	ports->unsaved = r < 0;
	return r < 0 ? fail_errno(r, "cannot write %s", ports_file(ports->instance, path)) : 0;
}

void ports_save(struct ports *ports)
{
	_cleanup_staged_ struct staged_file file = {};
	size_t nr, index;
	_cleanup_free_ struct wanted_port *wanted =
		wanted_list(ports->list, ports->nr, NULL, NULL, &nr, &index);
	int r = wanted ? ports_stage_file(ports->instance, wanted, nr, &file) : -ENOMEM;

	if (r == 0)
		r = file_commit(&file);
	ports->unsaved = r < 0;
	for (size_t i = 0; i < ports->nr && r == 0; i++)
		if (!ports->list[i]->listed)
			r = port_set_listed(ports->object, ports->list[i], true);
	if (r < 0)
		log_errno(r, "the list of vports on disk differs from the vports in force");
}
