// SPDX-License-Identifier: GPL-2.0
/* Reads the kernel's settings. */
#include <errno.h>

#include "common/base/file.h"
#include "common/system/sysctl.h"

bool sysctl_is_set(const char *name)
{
	_cleanup_free_ char *text = nullptr;
	char path[PATH_MAX];
	size_t bytes;
	const int r = file_read(path_in("/proc/sys", name, path), 4096, &text, &bytes);

	if (r < 0)
		return r != -ENOENT;
	return text[0] != '0';
}
