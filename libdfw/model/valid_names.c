// SPDX-License-Identifier: GPL-2.0
/* Checks the names of instances, vports and VMs. */
#include <errno.h>
#include <string.h>

#include <dfw/vport.h>

#include "common/base/log.h"
#include "libdfw/model/valid_names.h"

/* Spelled out, since isalnum() depends on the locale. */
#define LETTERS_AND_DIGITS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

/* Whether the name fits into `capacity`, and has only letters, digits and `marks`. */
static bool name_valid_with(const char *name, const char *marks, size_t capacity)
{
	size_t len = 0;

	while (name[len] && (strchr(LETTERS_AND_DIGITS, name[len]) || strchr(marks, name[len])))
		len++;
	return len > 0 && len < capacity && !name[len];
}

bool instance_name_valid(const char *name)
{
	return name_valid_with(name, "_-", INSTANCE_NAME_LEN);
}

int instance_name_check(const char *name)
{
	if (instance_name_valid(name))
		return 0;
	return fail(-EINVAL,
		    "-i \"%s\": the name of an instance has 1 to %d letters, digits, '_' and '-'",
		    name, INSTANCE_NAME_LEN - 1);
}

/* No dots: bpffs keeps such names for itself and refuses them with EPERM. */
bool vport_name_valid(const char *name)
{
	return name_valid_with(name, "_-:", DFW_VPORT_NAME_LEN);
}

bool vm_name_valid(const char *name)
{
	return name_valid_with(name, "._-:", DFW_VPORT_NAME_LEN);
}
