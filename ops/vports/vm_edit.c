// SPDX-License-Identifier: GPL-2.0
/* Tells the settings of a VM from those of one NIC. */
#include "ops/vports/vm_edit.h"
#include "common/base/word_list.h"

#define VM_SETTINGS "tags tag_changes mode pin learn"
/* These may accompany the settings of a VM. */
#define COMPANIONS "name nic profile confirm force dry_run if_match tenant_etag"

/* Clients also send the flags that are off. */
static bool is_given(const json_t *value)
{
	return !json_is_null(value) && !json_is_false(value);
}

bool vm_edit_is_for_all_nics(const json_t *arguments)
{
	const json_t *value;
	const char *key;

	json_object_foreach ((json_t *)arguments, key, value)
		if (is_given(value) && word_listed(VM_SETTINGS, key))
			return true;
	return false;
}

const char *vm_edit_find_nic_setting(const json_t *arguments)
{
	const json_t *value;
	const char *key;

	json_object_foreach ((json_t *)arguments, key, value)
		if (is_given(value) && !word_listed(VM_SETTINGS " " COMPANIONS, key))
			return key;
	return NULL;
}
