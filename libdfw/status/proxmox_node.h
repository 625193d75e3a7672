/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_PROXMOX_NODE_H
#define DFW_PROXMOX_NODE_H

/* The state of Proxmox VE's own firewall on this host. */

#include <stdbool.h>

/* Reads a switch from the options of a firewall file below `folder`, which is usually /etc/pve. */
bool proxmox_switch(const char *folder, const char *file, const char *name, bool otherwise);
/* Whether systemd's service of this name is masked. */
bool service_is_masked(const char *name);
/* Whether the firewall is enabled in Proxmox VE, but its daemon is off. With `only_node`, the
 * node's own firewall must be enabled, too. */
bool proxmox_firewall_is_missing(bool only_node);

#endif
