/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_BATCH_H
#define DFW_LOADER_BATCH_H

/* A batch holds aggregated flows in memory until they are written to the flow log's database.
 * Functions that add to it must run within arena_try(). */

#include "common/base/addr.h"
#include "ops/flows/flow_log_records.h"
#include "common/base/hash_table.h"
#include "loader/realise/realised.h"

/* Each class of traffic has its own limits. A port scan therefore cannot displace answered traffic,
 * and clients on the internet cannot displace traffic between VMs. */
enum aggregate_class {
	CLASS_UNANSWERED, /* denied, or not answered */
	CLASS_OUTSIDE,	  /* answered, and the peer is not a vport */
	CLASS_INSIDE,
	AGGREGATE_CLASSES,
};

/* Counts what the flow log has missed for one reason. Times are in seconds since 1970. */
struct loss {
	int64_t count; /* 0: nothing was missed */
	int64_t since, until;
};

#define ANY_PORT (-1) /* the port of an aggregate that sums many ports */

/* The flow log's copy of a vport. The MAC identifies the vport across a rename, and distinguishes
 * it from a later vport with the same name. */
struct logged_vport {
	struct policy_vport vport; /* name, tags, networks and exclusive addresses */
	char mac[MAC_TEXT_LEN];	   /* its first MAC; empty if it has none */
	const char *host;	   /* the host that has the vport; NULL: this one */
	const char *vm_id;	   /* empty if the database does not have it */
	const struct policy_prefix *prefixes;
	size_t nr_prefixes;
	uint8_t uuid[16];
	int64_t id;	       /* its row in the database; 0: not known yet */
	int64_t nr_aggregates; /* in its batch */
	/* the estimated bytes of its rows in the current period of `counted_span` seconds */
	int64_t used[AGGREGATE_CLASSES];
	int64_t counted_span;
};

/* The first packet of one of an aggregate's flows, which the dry run of a new policy replays. The
 * database stores the struct in this binary layout. */
struct aggregate_sample {
	struct dfw_addr local;
	struct dfw_addr remote;
	uint16_t source_port;
	uint16_t port; /* the destination port, or the ICMP type */
	uint16_t fields;
	uint16_t vlan;
	uint8_t own;	   /* `local` was one of the vport's own addresses */
	uint8_t broadcast; /* `local` appears to be a subnet's broadcast address */
};

/* The flows between a vport and a peer, with the same service, rule and verdict. */
struct aggregate {
	struct aggregate_key {
		uint64_t salt; /* random, so that an attacker cannot cause hash collisions */
		struct logged_vport *vport;
		struct dfw_addr remote;
		/* zero, except for inbound flows to a shared, multicast or broadcast address */
		struct dfw_addr local;
		uint32_t rule;
		int32_t port;
		uint16_t vlan;
		uint16_t hello;	   /* identifies the TLS or HTTP server name */
		uint8_t direction; /* the direction of the first packet */
		uint8_t protocol;
		uint8_t verdict;
		bool answered;
		uint16_t start;	   /* enum dfw_flow_start */
		uint16_t foreign;  /* 1: the local address is unicast, and not the vport's */
		uint32_t any_peer; /* 1: it sums many peers, and `remote` is zero */
	} key;
	struct logged_vport *peer; /* NULL: the peer is not a vport */
	uint64_t space;		   /* the address space of the peer's address */
	const char *rule;
	const char *network; /* the name of the VLAN's network, or empty */
	const char *name;    /* outbound: the peer's host name; inbound: key.local; "": none */
	struct aggregate_sample sample;
	int64_t first, last; /* first and last activity, seconds since 1970; 0: no flow yet */
	int64_t flows, bytes;
	/* With `any_peer`: how many peers of this service were seen, or with ANY_PORT how many
	 * services. It serves to limit their number. */
	uint32_t nr_within;
	struct aggregate *next;
	struct aggregate *next_nameless;
};

struct batch {
	struct arena arena;
	struct hash_table aggregates;
	struct hash_table vports; /* maps a uuid to its struct logged_vport */
	struct aggregate *first;
	uint64_t salt;
	int64_t nr_vports; /* on this host */
	int64_t losses[NR_LOSSES];
};

/* Returns each vport's guaranteed share of `capacity`. A quarter of the capacity is divided equally
 * among this host's vports. */
static inline int64_t reserved_for_vport(const struct batch *batch, int64_t capacity)
{
	return capacity / 4 / MAX(batch->nr_vports, 1);
}

/* Returns the threshold for exceeding that share: a vport may take more only while all vports
 * together use less than this. */
static inline int64_t open_to_all(const struct batch *batch, int64_t capacity)
{
	return capacity - capacity / 4 + reserved_for_vport(batch, capacity);
}

/* A flow, or a dropped packet. */
struct sighting {
	const struct vport *vport;
	const struct dfw_flow_key *flow;
	struct aggregate_key key; /* batch_add() fills in `salt`, `vport`, `vlan` and addresses */
	uint16_t fields;
	const char *name; /* the peer's host name; NULL: look it up by key.hello */
	int64_t first, last, flows, bytes;
	struct aggregate *
		*nameless; /* lists the vport's aggregates whose peer still lacks a DNS name */
};

void batch_add(struct batch *batch, const struct realised *realised, const struct sighting *seen);
/* Looks the outside peers up again. A guest's first flows may be scanned before its address has
 * been learned, or before that news has come from its host. */
void batch_find_late_peers(struct batch *batch, const struct realised *realised);
/* Adds the count of `more`, and extends the time range to include it. */
void loss_add(struct loss *sum, struct loss more);
/* Whether a host name that a guest has supplied may label a peer. It must not look like an IP
 * address. */
bool is_peer_name(const char *name);
/* Whether this is a shared address of the vport. */
bool logged_vport_shares(const struct logged_vport *vport, const struct dfw_addr *address);
/* Whether the vport has the address, alone or within a prefix. */
bool logged_vport_has(const struct logged_vport *vport, const struct dfw_addr *address);
enum aggregate_class aggregate_class_of(const struct aggregate *aggregate);
/* Calls `each` for a copy of each vport of the cluster. */
void copy_each_vport(struct arena *arena, const struct realised *realised,
		     void (*each)(struct logged_vport *copy, void *data), void *data);

#endif
