/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_PROXMOX_NODE_H
#define DFW_PROXMOX_NODE_H

/* The state of Proxmox VE's own firewall on this host. */

/* Reads a switch from the options of a firewall file below `folder`, which is usually /etc/pve. */
bool proxmox_switch(const char *folder, const char *file, const char *name, bool otherwise);
/* Whether systemd's service of this name is masked. */
bool service_is_masked(const char *name);
/* Whether this host has Proxmox VE's firewall, and cluster.fw enables it. */
bool proxmox_firewall_is_enabled(void);
/* Whether the kernel lacks that firewall's rules for the node. If host.fw turns these off, the
 * rules for guests count instead, except with `only_node`. It needs CAP_NET_ADMIN and
 * CAP_NET_RAW. */
bool proxmox_rules_are_missing(bool only_node);

#define BRIDGE_SETTINGS "/proc/sys/net/bridge"

/* Whether the file of this name in BRIDGE_SETTINGS exists, and is not 0. */
bool bridge_setting_is_on(const char *name);
/* Whether bridged packets pass br_netfilter although Proxmox VE's firewall is off. */
bool proxmox_left_br_netfilter(void);

#endif
