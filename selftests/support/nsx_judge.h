/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_NSX_JUDGE_H
#define SELFTESTS_NSX_JUDGE_H

/*
 * Plays NSX while the VMs of a drawn estate leave it: what it exports, and how it decides
 * connections. A set of VMs is a mask, in which VM N has the bit 1 << N.
 */
#include <netinet/in.h>

#include "common/base/addr.h"
#include "import/nsx/evaluate.h"
#include "import/nsx/spelling.h"
#include "selftests/support/nsx_estate.h"

#define JUDGED_VMS 8
#define STRANGER   200 /* the last byte of an address that no VM has */

static inline bool estate_is_of_type(const json_t *object, const char *type)
{
	return streq(json_text(object, "resource_type"), type);
}

/* Returns the number of the VM that an object belongs to, or 0. */
static inline int estate_vm_of(const json_t *object)
{
	const char *id = json_text_or(object, "external_id", json_text(object, "owner_vm_id"));
	const char *port = json_text(json_object_get(object, "attachment"), "id");

	if (port)
		return atoi(port + strlen("port"));
	return id ? atoi(id + strlen("id")) : 0;
}

/* Returns what NSX knows now. It lists a VM that has moved as stopped, until that is deleted.
 * `patched` has changed groups by their paths, or is NULL. */
static inline json_t *estate_export(struct arena *arena, const json_t *estate,
				    const json_t *patched, uint32_t moved, uint32_t deleted)
{
	json_t *objects = arena_take_json(arena, json_array()), *object;
	size_t i;

	json_array_foreach (estate, i, object) {
		const uint32_t vm = 1u << estate_vm_of(object);
		json_t *group = json_object_get(patched, json_text_or(object, "path", ""));
		json_t *copy = arena_take_json(arena, json_deep_copy(group ? group : object));

		if (vm & deleted || (vm & moved && estate_is_of_type(object, "SegmentPort")))
			continue;
		if (vm & moved) {
			json_object_del(copy, "ip_address_info");
			json_object_del(copy, "guest_info");
			json_object_set_new(copy, "power_state", json_string("VM_STOPPED"));
		}
		json_array_append(objects, copy);
	}
	return objects;
}

static inline bool estate_is_imported_exactly(const json_t *objects)
{
	_cleanup_(firewall_free) struct firewall firewall = {};
	_cleanup_json_ json_t *copy = json_deep_copy(objects);
	_cleanup_free_ char *error = NULL, *policy = NULL;

	read_nsx_json(&firewall, "estate", copy);
	policy = write_policy(&firewall, &error);
	list_for_each (diagnostic, &firewall.diagnostics)
		if (diagnostic->rank < RANK_APPROXIMATE && !strstr(diagnostic->text, "DHCP"))
			return false;
	return policy;
}

static inline json_t *estate_draw_exact(struct arena *arena)
{
	json_t *estate;

	do
		estate = arena_take_json(arena, estate_draw(JUDGED_VMS, 8));
	while (!estate_is_imported_exactly(estate));
	return estate;
}

/* Returns a copy in which somebody has changed a VM's tags, and perhaps a section. */
static inline json_t *estate_changed(struct arena *arena, const json_t *before, int vm)
{
	json_t *estate = arena_take_json(arena, json_deep_copy(before)), *object;
	size_t i;

	json_array_foreach (estate, i, object) {
		_cleanup_json_ json_t *drawn = estate_vm((unsigned int)vm);

		if (estate_is_of_type(object, "VirtualMachine") && estate_vm_of(object) == vm)
			json_object_set(object, "tags", json_object_get(drawn, "tags"));
		else if (streq(json_text(object, "id"), "s0") && below(2) == 0)
			json_array_set_new(estate, i, estate_section(0));
	}
	return estate;
}

/* The evaluator, with an end for each NIC and one for a stranger. */
struct judge {
	struct firewall firewall;
	struct nsx_export export;
	struct nsx_evaluator evaluator;
	struct judged_end {
		struct nsx_end nsx;
		int vm; /* or STRANGER */
		int nic;
		char address[16];
	} ends[2 * JUDGED_VMS + 1];
	size_t nr;
};

static inline const struct nsx_vm *judge_find_vm(const struct judge *judge, int vm)
{
	char id[16];

	snprintf(id, sizeof(id), "id%d", vm);
	return hash_table_find_name(&judge->export.vms_by_id, id);
}

static inline void judge_add_end(struct judge *judge, int vm, int nic, const struct nsx_vm *known)
{
	struct judged_end *end = &judge->ends[judge->nr];

	*end = (struct judged_end){{.vm = known, .index = judge->nr++}, .vm = vm, .nic = nic};
	snprintf(end->address, sizeof(end->address), "10.77.%hhu.%hhu", nic, vm);
	addr_parse(end->address, &end->nsx.address);
}

/* A VM that has moved is a mere address. */
static inline void judge_begin(struct judge *judge, json_t *objects, uint32_t moved)
{
	read_nsx_json(&judge->firewall, "estate", objects);
	judge->export = nsx_export_of(&judge->firewall);
	for (int vm = 1; vm <= JUDGED_VMS; vm++)
		for (int nic = 0; nic < (vm % 3 ? 1 : 2); nic++)
			judge_add_end(judge, vm, nic,
				      moved & 1u << vm ? NULL : judge_find_vm(judge, vm));
	judge_add_end(judge, STRANGER, 0, NULL);
	judge->evaluator = nsx_evaluator_of(&judge->export, judge->nr, time(NULL));
}

static inline void judge_free(struct judge *judge)
{
	firewall_free(&judge->firewall);
}
#define _cleanup_judge_ _cleanup_(judge_free)

/* Returns the name that the import gives the VM's machine. */
static inline const char *judge_machine(const struct judge *judge, struct arena *arena, int vm)
{
	return arena_strdup(arena, judge_find_vm(judge, vm)->spelt);
}

static inline enum nsx_truth judge_verdict(struct judge *judge, size_t from, size_t to,
					   uint16_t port, bool at_source)
{
	const struct nsx_flow flow = {&judge->ends[from].nsx, &judge->ends[to].nsx,
				      .service = {.protocol = IPPROTO_TCP,
						  .source_port = 40000,
						  .destination_port = port}};

	return nsx_passes_at(&judge->evaluator, &flow, at_source);
}

#endif
