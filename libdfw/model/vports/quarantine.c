// SPDX-License-Identifier: GPL-2.0
/* Makes and checks quarantines, and tells which NICs they cover. */
#include <sys/random.h>
#include <time.h>

#include "common/base/utf8.h"
#include "common/base/json.h"
#include "common/base/uuid.h"
#include "libdfw/model/valid_names.h"
#include "libdfw/model/vports/quarantine.h"
#include "libdfw/model/vports/vm_selector.h"
#include "policy/followed.h"
#include "policy/tag_values.h"

RECORD_DEFINE(quarantine, QUARANTINE_FIELDS);

const char *quarantine_new_id(struct arena *arena)
{
	uint8_t uuid[16];

	/* For so few bytes it only waits, and never fails. */
	if (TEMP_FAILURE_RETRY(getrandom(uuid, sizeof(uuid), 0)) != sizeof(uuid))
		abort();
	return uuid_format(uuid, arena_alloc(arena, UUID_TEXT_LEN));
}

struct quarantine quarantine_new(struct arena *arena, const struct vm_nic *nic)
{
	return (struct quarantine){
		.id = quarantine_new_id(arena),
		.vport = nic->vport,
		/* Hosts of 0.8 would refuse the entry for a dot. */
		.vm = vm_name_without_dots(arena, nic->vm),
		.vm_id = nic->vm_id,
		.by_name = true,
		.host = nic->host,
		.began = (uint32_t)time(NULL),
	};
}

static bool is_short_text(const char *text)
{
	return !text || (strlen(text) < SPEC_TAG_BYTES && !has_control(text));
}

bool quarantine_valid(const struct quarantine *quarantine)
{
	uint8_t uuid[16];

	if (uuid_parse(quarantine->id, uuid) < 0 || !vport_name_valid(quarantine->vm))
		return false;
	return vm_id_valid(quarantine->vm_id) && is_short_text(quarantine->vm_id) &&
	       is_short_text(quarantine->nic) && is_short_text(quarantine->reason) &&
	       is_short_text(quarantine->editor) && is_short_text(quarantine->vport) &&
	       is_short_text(quarantine->incident) && is_short_text(quarantine->batch);
}

bool quarantine_covers(const struct quarantine *quarantine, const struct vm_nic *nic)
{
	if (quarantine->ended || (quarantine->nic && !streq(quarantine->nic, nic->id)))
		return false;
	if (streq(quarantine->vm_id, nic->vm_id))
		return true;
	if (!quarantine->by_name || !vm_is_called(nic->vm, quarantine->vm))
		return false;
	/* A vport that is added by hand lacks the platform's id, so only the name can tell. */
	return begins_with(quarantine->vm_id, VM_MANUAL) || begins_with(nic->vm_id, VM_MANUAL);
}

void quarantine_index_clear(struct quarantine_index *index)
{
	dict_clear(&index->places);
	arena_free(&index->arena);
	*index = (struct quarantine_index){.list = index->list};
}

static void add_place(struct quarantine_index *index, const char *key)
{
	struct u32_list *places = dict_ensure(&index->places, key, free);

	*list_push(&index->arena, places) = (uint32_t)index->nr_indexed;
}

static void add_found(struct quarantine_index *index, const char *key, const char *except_vm_id)
{
	const struct u32_list *places = dict_get(&index->places, key);

	for (size_t i = 0; places && i < places->nr; i++) {
		struct quarantine *one = &index->list->items[places->items[i]];

		if (!streq(one->vm_id, except_vm_id))
			*list_push(&index->arena, &index->found) = one;
	}
}

static int by_place(const void *a, const void *b)
{
	return COMPARE(*(struct quarantine *const *)a, *(struct quarantine *const *)b);
}

const struct quarantine_refs *quarantines_near(struct quarantine_index *index,
					       const struct vm_nic *nic)
{
	_cleanup_arena_ struct arena arena = {};

	index->found.nr = 0;
	if (!index->list || !index->list->nr)
		return &index->found;
	for (; index->nr_indexed < index->list->nr; index->nr_indexed++) {
		const struct quarantine *one = &index->list->items[index->nr_indexed];

		add_place(index, one->vm_id);
		add_place(index, vm_name_without_dots(&arena, one->vm));
	}
	add_found(index, nic->vm_id, nullptr);
	add_found(index, vm_name_without_dots(&arena, nic->vm), nic->vm_id);
	list_sort(&index->found, by_place);
	return &index->found;
}

static bool outranks(const struct quarantine *one, const struct quarantine *other)
{
	if (one->strict != other->strict)
		return one->strict;
	return one->began >= other->began;
}

struct quarantine *quarantine_find(struct quarantine_index *index, const struct vm_nic *nic)
{
	const struct quarantine_refs *near = quarantines_near(index, nic);
	struct quarantine *best = NULL;

	list_for_each (one, near)
		if (quarantine_covers(*one, nic) && (!best || outranks(*one, best)))
			best = *one;
	return best;
}

const char *quarantine_at_peers(struct quarantine_index *index, const struct vm_nic *nic)
{
	const struct quarantine_refs *near = quarantines_near(index, nic);
	const char *value = nullptr;

	list_for_each (one, near) {
		if ((*one)->editor || (*one)->untrusted || !quarantine_covers(*one, nic))
			continue;
		if ((*one)->strict)
			return QUARANTINE_STRICT;
		value = QUARANTINE_USUAL;
	}
	return value;
}

bool quarantine_request_selects(const json_t *request)
{
	return !vm_selector_is_name(json_text_or(request, "name", "")) ||
	       json_array_size(json_object_get(request, "more")) > 0 ||
	       json_text(request, "incident") || json_is_true(json_object_get(request, "strict"));
}

const char *quarantine_tag(struct arena *arena, const struct quarantine *quarantine)
{
	const char *kind = quarantine->strict ? QUARANTINE_STRICT : QUARANTINE_USUAL;

	/* The rules would take the text after a separator for another value of the tag. */
	if (!quarantine->reason ||
	    strstr(quarantine->reason, TAG_VALUE_SEPARATOR QUARANTINE_STRICT))
		return kind;
	return arena_printf(arena, "%s: %s", kind, quarantine->reason);
}

bool quarantine_tag_lasts(const char *tag)
{
	return tag && !streq(tag, FOLLOW_FAULT);
}

const char *quarantine_tag_reason(const char *tag)
{
	if (!begins_with(tag, QUARANTINE_USUAL ": ") && !begins_with(tag, QUARANTINE_STRICT ": "))
		return NULL;
	return strchr(tag, ' ') + 1;
}
