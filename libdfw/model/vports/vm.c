// SPDX-License-Identifier: GPL-2.0
/* Makes the ids of VMs, and finds the NICs that a name stands for. */
#include <ctype.h>

#include <sodium.h>

#include "common/base/dict.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "libdfw/model/errors.h"
#include "libdfw/model/vports/vm.h"
#include "policy/followed.h"
#include "common/base/word_list.h"

#define ID_HASH_BYTES 12
#define NAMED_MAX     8

const char *vm_name_without_dots(struct arena *arena, const char *name)
{
	char *copy = arena_strdup(arena, name);

	for (char *dot = copy; (dot = strchr(dot, '.'));)
		*dot = '_';
	return copy;
}

bool vm_is_called(const char *vm, const char *name)
{
	while (*vm && (*vm == *name || (*vm == '.' && *name == '_'))) {
		vm++;
		name++;
	}
	return !*vm && !*name;
}

static bool fits_id(char letter)
{
	return letter > ' ' && letter <= '~' && letter != '=';
}

bool vm_id_valid(const char *id)
{
	const char *slash = strchr(id, '/');

	for (const char *at = id; *at; at++)
		if (!fits_id(*at))
			return false;
	return slash && slash != id && slash[1];
}

bool vm_id_is_rehearsed(const char *id)
{
	return (begins_with(id, "libvirt/") || begins_with(id, PVE_FOLLOWER "/")) &&
	       strchr(id, VM_ID_OF_COPY);
}

const char *vm_id_outside_rehearsal(struct arena *arena, const char *id)
{
	if (!vm_id_is_rehearsed(id))
		return id;
	return arena_copy(arena, id, (size_t)(strchr(id, VM_ID_OF_COPY) - id));
}

void vm_id_make(const char *platform, const char *guest, vport_vm_id_storage id)
{
	const size_t size = sizeof(vport_vm_id_storage);
	const size_t length = (size_t)snprintf(id, size, "%.16s/%s", platform, guest);
	const size_t kept = MIN(length, size - 2 * ID_HASH_BYTES - 2);
	uint8_t hash[crypto_hash_sha256_BYTES];

	if (length < size && vm_id_valid(id))
		return;
	for (size_t i = 0; i < kept; i++)
		if (!fits_id(id[i]))
			id[i] = '_';
	/* A tenant may choose a part of its guest's id, and must not arrive at another's. */
	crypto_hash_sha256(hash, (const uint8_t *)guest, strlen(guest));
	id[kept] = '~';
	sodium_bin2hex(id + kept + 1, size - kept - 1, hash, ID_HASH_BYTES);
}

void vm_id_of_nic(const char *follower, const char *nic_id, const char *lasting_id,
		  vport_vm_id_storage id)
{
	char guest[SPEC_TAG_BYTES];

	if (!follower || !isalpha((unsigned char)follower[0]) || !nic_id)
		return;
	snprintf(guest, sizeof(guest), "%.*s", (int)followed_guest_length(nic_id), nic_id);
	vm_id_make(follower, string_or(lasting_id, guest), id);
}

static const char *copy_or(struct arena *arena, const char *text, const char *otherwise)
{
	if (text && text[0])
		return arena_strdup(arena, text);
	return otherwise;
}

struct vm_nic vm_nic_complete(struct arena *arena, struct vm_nic nic)
{
	nic.vport = copy_or(arena, nic.vport, "");
	if (nic.id)
		nic.id += followed_guest_length(nic.id);
	if (nic.id && nic.id[0])
		nic.id++;
	nic.id = copy_or(arena, nic.id, nic.vport);
	nic.vm = copy_or(arena, nic.vm, nic.vport);
	nic.vm_id = copy_or(arena, nic.vm_id, NULL);
	nic.host = copy_or(arena, nic.host, NULL);
	if (!nic.vm_id)
		nic.vm_id = arena_printf(arena, VM_MANUAL "%s", nic.vm);
	return nic;
}

struct vm_nic vm_nic_of_spec(struct arena *arena, const struct vport_spec *spec)
{
	const struct vm_nic nic = {
		.vport = spec->name,
		.id = tags_get(spec->tags, spec->nr_tags, FOLLOW_ID_TAG),
		.vm = spec->vm,
		.vm_id = spec->vm_id,
		.is_host = spec_is_host(spec),
		.quarantined = tags_get(spec->tags, spec->nr_tags, POLICY_QUARANTINE) != NULL,
	};

	return vm_nic_complete(arena, nic);
}

struct vm_nic vm_nic_of_json(struct arena *arena, const json_t *vport)
{
	const json_t *tags = json_object_get(vport, "tags");
	const struct vm_nic nic = {
		.vport = json_text(vport, "name"),
		.id = json_text(tags, FOLLOW_ID_TAG),
		.vm = json_text(vport, "vm"),
		.vm_id = json_text(vport, "vm_id"),
		.host = json_text(vport, "host"),
		.quarantined = json_text(tags, POLICY_QUARANTINE) != NULL,
	};

	return vm_nic_complete(arena, nic);
}

static int fail_ambiguous(struct arena *arena, const char *name, const struct string_set *ids)
{
	const struct string_list sorted = dict_sorted_keys(arena, ids);
	const char *list = sorted.items[0];

	for (size_t i = 1; i < MIN(sorted.nr, NAMED_MAX); i++)
		list = arena_printf(arena, "%s, %s", list, sorted.items[i]);
	return fail(-EINVAL, "the name %s is ambiguous: give the id of one of its %zu VMs (%s)",
		    name, sorted.nr, list);
}

/* A copy leaves its name to the original, and is named by its id or its vport. */
static bool answers_to(const struct vm_nic *nic, const char *name)
{
	return streq(nic->vm_id, name) ||
	       (vm_is_called(nic->vm, name) && !vm_id_is_rehearsed(nic->vm_id));
}

int vm_select(struct arena *arena, const struct vm_nics *known, const char *name, bool only_nic,
	      struct vm_selection *selection)
{
	_cleanup_dict_ struct string_set ids = {};
	bool names_vm = false, has_other_nics = false;

	*selection = (struct vm_selection){};
	list_for_each (nic, known) {
		const bool is_vm = !only_nic && answers_to(nic, name);

		if (streq(nic->vport, name))
			*list_push(arena, &selection->nics) = *nic;
		if (is_vm || streq(nic->vport, name))
			string_set_add(&ids, nic->vm_id);
		names_vm |= is_vm;
	}
	if (only_nic)
		return 0;
	if (dict_size(&ids) > 1)
		return fail_ambiguous(arena, name, &ids);
	list_for_each (nic, known) {
		if (!dict_has(&ids, nic->vm_id) || streq(nic->vport, name))
			continue;
		has_other_nics = true;
		if (names_vm)
			*list_push(arena, &selection->nics) = *nic;
	}
	selection->is_whole = names_vm || !has_other_nics;
	return 0;
}

#define KEY_OF_ROW(F, shape, kind, member, ...) " " #member
#define CHANGES_FOR_VM				"tag_changes add_values remove_values pin learn"
#define ARGUMENTS_FOR_VM			CHANGES_FOR_VM VM_SETTINGS(KEY_OF_ROW, )
/* These may accompany the settings of a VM. */
#define COMPANIONS "name nic base confirm force dry_run if_match tenant_etag "

/* Clients also send the flags that are off. */
static bool is_given(const json_t *value)
{
	return !json_is_null(value) && !json_is_false(value);
}

bool vm_request_is_for_vm(const json_t *request)
{
	const json_t *value;
	const char *key;

	json_object_foreach ((json_t *)request, key, value)
		if (is_given(value) && word_listed(ARGUMENTS_FOR_VM, key))
			return true;
	return false;
}

const char *vm_request_nic_setting(const json_t *request)
{
	const json_t *value;
	const char *key;

	json_object_foreach ((json_t *)request, key, value)
		if (is_given(value) && !word_listed(COMPANIONS ARGUMENTS_FOR_VM, key))
			return key;
	return NULL;
}
