/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_NETFILTER_H
#define DFW_LOADER_NETFILTER_H

#include <net/if.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <dfw/path.h>

/* Finds other software's netfilter rules that see bridged frames. While there are any, dfw must not
 * forward frames past the bridge, since they would skip those rules. */

enum netfilter_family {
	NETFILTER_IP4 = 1 << 0,
	NETFILTER_IP6 = 1 << 1,
};

/* The settings that must be polled, since the kernel sends no notification when they change. */
struct netfilter_switches {
	bool br_netfilter; /* the module is loaded */
	bool ebtables;	   /* a table of ebtables-legacy is loaded */
	uint8_t called;	   /* enum netfilter_family: bridge-nf-call-* is on for these */
	uint8_t legacy;	   /* enum netfilter_family: these have a table of iptables-legacy */
};

/* A base chain of nftables that has a rule, or whose policy is to drop. */
struct netfilter_chain {
	char table[DFW_TABLE_NAME_LEN]; /* with its family: "inet filter" */
	char device[IF_NAMESIZE];	/* the device of its hook */
	bool prefix;			/* `device` is a name prefix */
};

struct netfilter {
	struct mnl_socket *socket; /* changes of nftables; NULL: the kernel has no nfnetlink */
	bool listens;
	struct netfilter_switches switches;
	/* the first chain of each family; an empty `table` means none */
	struct netfilter_chain bridge, ip4, ip6;
	struct netfilter_chain *on_devices;
	size_t nr_on_devices;
	size_t capacity;
};

/* Returns 0 or a negative errno, like all functions here that return an int. */
int netfilter_open(struct netfilter *netfilter);
void netfilter_close(struct netfilter *netfilter);

/* Subscribes to nftables notifications, or unsubscribes. */
int netfilter_listen(struct netfilter *netfilter, bool on);
/* Reads the pending messages. Returns true if a chain or a rule may have changed. */
bool netfilter_news(struct netfilter *netfilter);

/* Reads `switches` again. Returns true if they have changed. */
bool netfilter_read_switches(struct netfilter *netfilter);
/* Reads the chains again, except those in this instance's own tables. -EINTR: they have changed
 * meanwhile. */
int netfilter_read_chains(struct netfilter *netfilter, const char *instance);

/* These return which part of netfilter sees the frames of a bridge or device, and set *table if
 * that is an nftables table. `called` has the bridge's own nf_call_* options, as enum
 * netfilter_family. */
enum dfw_bypass_blocker netfilter_on_bridge(const struct netfilter *netfilter, uint8_t called,
					    const char **table);
enum dfw_bypass_blocker netfilter_on_device(const struct netfilter *netfilter, const char *device,
					    const char **table);

#endif
