/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_OVS_H
#define DFW_LOADER_OVS_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/arena.h"
#include "common/system/device_name.h"

/*
 * Blocks the ports of an Open vSwitch bridge that dfw does not filter, by OpenFlow 1.3 on the
 * bridge's management socket. Our rules come before all other rules of table 0, and leave the
 * forwarding to those. An open port is one whose traffic may pass:
 *
 *	priority=65535, reg9[31]=0, in_port=N   load:1->reg9[31], resubmit(,0)   for each open port
 *	priority=65534, reg9[31]=0              drop
 *
 * A round is ovs_ask(), ovs_read() until it returns true, and ovs_write(). No call blocks.
 *
 * If ovs-vswitchd has a user of its own, only that user and CAP_DAC_OVERRIDE may connect. dfwd
 * lacks the capability, and gets its connection from a broker that has no other.
 */

#define OVS_BROKER_SOCKET "/run/dfw-ovs/broker"

struct ovs_port {
	uint32_t number;
	char name[DEVICE_NAME_LEN]; /* "": the port is gone, but one of our rules still names it */
	bool has_rule;
	bool open; /* its traffic may pass; the caller sets this before ovs_write() */
};

struct ovs_ports {
	LIST_OF(struct ovs_port);
	bool drops;	  /* the rule that drops exists */
	uint64_t dropped; /* the packets that this rule has dropped */
};

struct ovs {
	char name[DEVICE_NAME_LEN];
	uint32_t owner;	    /* the upper half of our rules' cookies; the lower half is the port */
	int fd;		    /* -1: not connected */
	int error;	    /* the negative errno of the latest round, or 0 */
	bool awaits_broker; /* `fd` leads to the broker, which has not replied yet */
	bool asking;	    /* replies from the switch are outstanding */
	bool fresh;	    /* `ports` was just read, and ovs_write() has not acted on it yet */
	/* the switch has answered at least once, so `ports` is filled, if perhaps stale */
	bool answered;
	struct ovs_ports ports, coming;
	uint8_t input[1 << 16];
	size_t nr_input;
};

struct ovs *ovs_new(const char *instance, const char *bridge);
void ovs_free(struct ovs *ovs);

/* Writes the path of the bridge's socket, of at most `bytes`, and returns it. As for Open vSwitch's
 * own tools, OVS_RUNDIR overrides the folder. */
const char *ovs_socket_path(const char *bridge, char *path, size_t bytes);

/* Runs the broker. Returns only by fail(). */
int ovs_run_broker(void);

/* Asks for the ports and our rules, unless a round has begun. Connects if necessary. */
void ovs_ask(struct ovs *ovs);
/* Reads pending answers. Returns true once, when `ports` has been renewed. */
bool ovs_read(struct ovs *ovs);
/* Makes the rules agree with the ports' `open`, or removes them all unless `guarded`. After a
 * change it begins the next round, which reads the change back. */
void ovs_write(struct ovs *ovs, bool guarded);

#endif
