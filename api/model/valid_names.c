// SPDX-License-Identifier: GPL-2.0
#include <ctype.h>
#include <errno.h>
#include <string.h>

#include <dfw/vport.h>

#include "log.h"
#include "valid_names.h"

static bool name_valid_with(const char *name, const char *marks, size_t capacity)
{
	size_t len = strlen(name);

	if (len == 0 || len >= capacity)
		return false;
	for (size_t i = 0; i < len; i++) {
		unsigned char c = (unsigned char)name[i];

		/* isalnum() would ask the locale. */
		if (!((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
		      strchr(marks, c)))
			return false;
	}
	return true;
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
