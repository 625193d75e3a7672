/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LINKS_H
#define DFW_LINKS_H

#include <net/if.h>
#include <stdint.h>
#include <string.h>

#include "common/system/device_name.h"

/* The devices of this network namespace, by rtnetlink. */

#define LOOPBACK_INDEX 1 /* the ifindex of "lo", in every network namespace */

enum link_master {
	LINK_ALONE,
	LINK_ON_BRIDGE,
	LINK_ON_OVS,   /* the kernel's datapath of Open vSwitch; the master is ovs-system */
	LINK_ON_OTHER, /* a bond or a team */
};

struct link_event {
	uint32_t ifindex;
	char name[DEVICE_NAME_LEN];
	char kind[16]; /* as `ip -d link` names it; empty: hardware */
	uint8_t mac[6];
	bool ethernet;
	bool up;	    /* IFF_UP */
	bool running;	    /* IFF_RUNNING: it is up, and has a carrier */
	bool tap;	    /* a program such as QEMU is behind it */
	bool reversed;	    /* ingress goes to the guest and egress comes from it: a macvtap */
	bool promiscuous;   /* IFF_PROMISC, which a packet capture does not set */
	bool xdp;	    /* it has an XDP program */
	bool switchdev;	    /* a port of a switch in hardware */
	bool guest;	    /* a VM or a container may be behind it */
	const char *unfit;  /* why the device cannot have a vport; NULL: it can */
	const char *host;   /* why it carries the host's own frames, or NULL */
	uint64_t received;  /* packets received from the guest; may be 0 after links_list() */
	uint64_t delivered; /* packets sent to the guest; likewise */
	enum link_master on;
	uint32_t master; /* ifindex, or 0 */
	uint32_t bridge; /* the master if that is a Linux bridge, or 0 */
	uint32_t lower;	 /* its lower device or veth peer, if that is in this namespace; or 0 */
	/* the id of the namespace of its lower device or veth peer, if that is another one; or
	 * -1 */
	int peer_namespace;
	uint32_t group; /* its device group; 0 is the default */
	uint32_t mtu;
	bool is_captured;     /* it is promiscuous for any reason, such as a packet capture */
	bool takes_metadata;  /* a tunnel that gets its destination with each frame */
	bool floods;	      /* a bridge or its port that may flood frames for an active MAC */
	bool counts_vlans;    /* a bridge with counters for each VLAN */
	bool calls_netfilter; /* a bridge with its own switch of br_netfilter on */
	bool gone;
	bool moved; /* it has gone to another network namespace */
};

/* Whether the guest's MAC can be derived from the device's. A macvtap has the guest's MAC, and
 * libvirt gives a tap that MAC with 0xfe as its first byte. */
static inline bool link_shows_guest(const struct link_event *link)
{
	return link->reversed ? !link->host : link->tap && link->mac[0] == 0xfe;
}

/* Whether the device belongs to the guest with this MAC, judging by the device's own MAC. */
static inline bool link_has_guest(const struct link_event *link, const uint8_t mac[6])
{
	return link_shows_guest(link) && memcmp(link->mac + 1, mac + 1, 5) == 0 &&
	       (!link->reversed || link->mac[0] == mac[0]);
}

typedef void (*link_handler)(const struct link_event *event, void *data);

struct links {
	struct mnl_socket *socket;
	int fd;
};

/* Subscribes to changes. Call it before links_list, so that no change is missed. */
int links_open(struct links *links);
/* Ends the subscription. */
void links_close(struct links *links);

/* Passes pending changes to the handler. -ENOBUFS: some were lost; call links_list again. */
int links_read(struct links *links, link_handler handler, void *data);

/* Passes every device to the handler. */
int links_list(link_handler handler, void *data);

/* Returns the index of the named device, or 0. Unlike the kernel, it ignores altnames, since later
 * events carry only the primary name. */
uint32_t links_index(const char *name);

/* Writes the name of the device of this index. False: there is none. */
bool links_name(uint32_t ifindex, char name[DEVICE_NAME_LEN]);

/* Logs and returns -EINVAL if the name is only an altname of a device. */
int links_check_name(const char *name);

/* The device as it is now. 0 or a negative errno. */
int links_get(uint32_t ifindex, struct link_event *link);
/* Like links_get(), by name. Returns -ENODEV for an altname, too. */
int links_find(const char *name, struct link_event *link);

/* Puts the device into a device group. 0 or a negative errno. */
int links_set_group(uint32_t ifindex, uint32_t group);

/* Returns the id under which this network namespace knows that of a process, as in
 * `peer_namespace`. The kernel assigns it when it first reports a device that leads there. -ENOENT:
 * it has none. -ESRCH: there is no such process. */
int links_namespace_id(uint32_t pid);

#endif
