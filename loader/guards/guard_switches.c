// SPDX-License-Identifier: GPL-2.0
/* Tracks the guarded bridges of Open vSwitch, and writes their rules. */

#include "common/base/clock.h"
#include "loader/guards/guard_parts.h"

struct ovs *find_switch(const struct bridge_guard *guard, const char *name)
{
	for (size_t i = 0; i < guard->nr_switches; i++)
		if (strcmp(guard->switches[i]->name, name) == 0)
			return guard->switches[i];
	return NULL;
}

void add_switches(struct bridge_guard *guard, const char *instance, const struct link_table *table,
		  const json_t *guards)
{
	for (size_t i = 0; i < table->nr; i++) {
		const struct link_event *link = &table->links[i];
		struct ovs *ovs;

		if (strcmp(link->kind, "openvswitch") != 0 || find_switch(guard, link->name) ||
		    (guards && !guard_of_ovs(guards, link->name)))
			continue;
		if (ARRAY_GROW(&guard->switches, guard->nr_switches, &guard->capacity_switches, 4) <
		    0)
			out_of_memory();
		ovs = ovs_new(instance, link->name);
		guard->switches[guard->nr_switches++] = ovs;
		ovs_ask(ovs);
	}
}

static bool switch_is_guarded(const struct bridge_guard *guard, const struct ovs *ovs)
{
	return guard_of_ovs(guard->scan.guards, ovs->name);
}

/* Whether an Open vSwitch port may pass traffic. One without a device is a tunnel or patch port. */
static bool port_is_open(const struct bridge_guard *guard, const struct ovs_port *port)
{
	const struct guard_scan *scan = &guard->scan;

	for (size_t i = 0; i < scan->table.nr; i++)
		if (strcmp(scan->table.links[i].name, port->name) == 0)
			return scan->devices[i].open;
	return port->name[0];
}

void write_switch(const struct bridge_guard *guard, struct ovs *ovs)
{
	for (size_t i = 0; i < ovs->ports.nr; i++)
		ovs->ports.items[i].open = port_is_open(guard, &ovs->ports.items[i]);
	ovs_write(ovs, switch_is_guarded(guard, ovs));
}

bool read_switches(struct bridge_guard *guard)
{
	bool any = false;

	for (size_t i = 0; i < guard->nr_switches; i++)
		any |= ovs_read(guard->switches[i]);
	return any;
}

bool await_switch(const struct bridge_guard *guard, uint64_t until_ns)
{
	for (size_t i = 0; i < guard->nr_switches && monotonic_ns() < until_ns; i++)
		if (guard->switches[i]->asking)
			return poll(&(struct pollfd){guard->switches[i]->fd, POLLIN, 0}, 1, 100) >=
			       0;
	return false;
}

/* Whether an Open vSwitch bridge is gone, or is unguarded and has no leftover rules. */
static bool switch_is_over(const struct bridge_guard *guard, const struct ovs *ovs)
{
	struct link_event link;

	if (ovs->error &&
	    (links_find(ovs->name, &link) == -ENODEV || strcmp(link.kind, "openvswitch") != 0))
		return true;
	return !switch_is_guarded(guard, ovs) && !ovs->asking && !ovs->fresh &&
	       (!ovs->answered || !ovs->ports.drops);
}

void drop_switches(struct bridge_guard *guard)
{
	for (size_t i = guard->nr_switches; i > 0; i--) {
		if (!switch_is_over(guard, guard->switches[i - 1]))
			continue;
		ovs_free(guard->switches[i - 1]);
		guard->switches[i - 1] = guard->switches[--guard->nr_switches];
	}
}

void note_switch_faults(const struct bridge_guard *guard, struct guard_scan *scan, bool must_drop)
{
	char path[PATH_MAX];

	for (size_t i = 0; i < guard->nr_switches; i++) {
		const struct ovs *ovs = guard->switches[i];
		const char *key = guard_of_ovs(scan->guards, ovs->name);

		if (ovs->error == -EPROTO)
			guard_note_fault(scan, key,
					 "Open vSwitch refuses the guard of %s: its `protocols` "
					 "must include OpenFlow13",
					 ovs->name);
		else if (ovs->error == -EACCES)
			guard_note_fault(scan, key,
					 "dfwd may not connect to %s: start dfw-ovs-broker.service",
					 ovs_socket_path(ovs->name, path, sizeof(path)));
		else if (ovs->error || !ovs->answered)
			guard_note_fault(scan, key, "Open vSwitch does not answer at %s: %s",
					 ovs_socket_path(ovs->name, path, sizeof(path)),
					 strerror(ovs->error ? -ovs->error : ETIMEDOUT));
		else if (must_drop && !ovs->ports.drops)
			guard_note_fault(scan, key, "Open vSwitch has no rule for %s yet",
					 ovs->name);
	}
}

bool switch_is_unknown(const struct bridge_guard *guard)
{
	for (size_t i = 0; i < guard->nr_switches; i++)
		if (!guard->switches[i]->answered && switch_is_guarded(guard, guard->switches[i]))
			return true;
	return false;
}

void ask_switches(struct bridge_guard *guard)
{
	const bool all = guard->ask_switches;

	guard->ask_switches = false;
	for (size_t i = 0; i < guard->nr_switches; i++) {
		guard->ask_switches |= all && guard->switches[i]->asking;
		if (all || guard->switches[i]->fd < 0)
			ovs_ask(guard->switches[i]);
	}
}

int add_all_switches(struct bridge_guard *guard, const char *instance)
{
	_cleanup_link_table_ struct link_table table = {};
	int r = link_table_read(&table);

	if (r == 0)
		add_switches(guard, instance, &table, NULL);
	return r;
}
