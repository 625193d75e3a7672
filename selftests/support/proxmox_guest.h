/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_PROXMOX_GUEST_H
#define SELFTESTS_PROXMOX_GUEST_H

#include <stdlib.h>
#include <string.h>

#include "common/base/file.h"
#include "import/firewall.h"

static inline void put_proxmox_file(const char *folder, const char *name, const char *text)
{
	char path[PATH_MAX];

	if (directory_make(folder, 0700) < 0 ||
	    file_replace(path_in(folder, name, path), text, strlen(text)) < 0)
		abort();
}

/* Imports a copy of /etc/pve with one guest, from the texts of cluster.fw, of its own .fw file, and
 * of its configuration, which may be NULL. */
static inline void read_proxmox_machine(struct firewall *firewall, const char *cluster,
					const char *machine, const char *configuration,
					const char *id)
{
	char pve[] = "/dev/shm/dfw-pve.XXXXXX", folder[PATH_MAX];

	if (!mkdtemp(pve))
		abort();
	path_in(pve, "firewall", folder);
	put_proxmox_file(folder, "cluster.fw", cluster);
	put_proxmox_file(folder, import_text(firewall, "%s.fw", id), machine);
	if (configuration)
		put_proxmox_file(path_in(pve, "qemu-server", folder),
				 import_text(firewall, "%s.conf", id), configuration);
	read_proxmox(firewall, pve);
	directory_remove(pve);
}

#endif
