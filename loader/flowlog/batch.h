/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_BATCH_H
#define DFW_LOADER_BATCH_H

/* A batch holds aggregated flows in memory until they are written to the flow log's database.
 * Functions that add to it must run within arena_try(). */

#include "addr.h"
#include "api/ops/flow_log_records.h"
#include "hash_table.h"
#include "loader/realise/realised.h"

/* Each class of traffic has its own limits. A port scan therefore cannot displace answered traffic,
 * and clients on the internet cannot displace traffic between VMs. */
enum aggregate_class {
	CLASS_UNANSWERED, /* denied, or not answered */
	CLASS_OUTSIDE,	  /* answered, and the other end is no vport */
	CLASS_INSIDE,
	AGGREGATE_CLASSES,
};

/* Counts what the flow log has missed for one reason. Times are in seconds since 1970. */
struct loss {
	int64_t count; /* 0: there is none */
	int64_t since, until;
};

#define ANY_PORT (-1) /* in an aggregate of many services */

/* The flow log's copy of a vport. The MAC identifies the vport across a rename, and distinguishes
 * it from a later vport with the same name. */
struct logged_vport {
	struct policy_vport vport; /* without addresses */
	char mac[MAC_TEXT_LEN];	   /* "": it has none */
	const char *host;	   /* NULL: this host */
	uint8_t uuid[16];
	int64_t id; /* its row in the database; 0: not known yet */
};

/* The first packet of one of an aggregate's flows, for dry runs. It is stored in this layout. */
struct aggregate_sample {
	struct dfw_addr local;
	struct dfw_addr remote;
	uint16_t source_port;
	uint16_t port; /* the destination port, or the ICMP type */
	uint16_t fields;
	uint16_t vlan;
	uint8_t own; /* `local` was one of the vport's own addresses */
	uint8_t zero;
};

/* The flows between a vport and a peer, with the same service, rule and verdict. */
struct aggregate {
	struct aggregate_key {
		uint64_t salt; /* random, so that an attacker cannot cause hash collisions */
		struct logged_vport *vport;
		struct dfw_addr remote;
		uint32_t rule;
		int32_t port;
		uint16_t vlan;
		uint16_t hello;	   /* identifies the TLS or HTTP server name */
		uint8_t direction; /* the direction of the first packet */
		uint8_t protocol;
		uint8_t verdict;
		bool answered;
		uint64_t any_peer; /* 1: `remote` is left out */
	} key;
	struct logged_vport *peer; /* NULL: the peer is not a vport */
	const char *rule;
	const char *network; /* "": none */
	const char *name;    /* the peer's host name; "": none */
	struct aggregate_sample sample;
	int64_t first, last; /* seconds since 1970; 0: it has no flow */
	int64_t flows, bytes;
	uint32_t nr_within; /* with `any_peer`: the number of per-peer aggregates that it covers */
	struct aggregate *next;
	struct aggregate *next_nameless;
};

struct batch {
	struct arena arena;
	struct hash_table aggregates;
	struct hash_table vports; /* by uuid */
	struct aggregate *first;
	uint64_t salt;
	int64_t losses[NR_LOSSES];
};

/* A flow, or a dropped packet. */
struct sighting {
	const struct vport *vport;
	const struct dfw_flow_key *flow;
	struct aggregate_key key; /* without `salt`, `vport` and the members of `flow` */
	uint16_t fields;
	const char *name; /* NULL: the server name of key.hello, if any */
	int64_t first, last, flows, bytes;
	struct aggregate *
		*nameless; /* lists the vport's aggregates whose peer still lacks a DNS name */
};

void batch_add(struct batch *batch, const struct realised *realised, const struct sighting *seen);
/* Adds the count of `more`, and extends the time range to include it. */
void loss_add(struct loss *sum, struct loss more);
/* Whether a host name that a guest has supplied may label a peer. It must not look like an IP
 * address. */
bool is_peer_name(const char *name);
enum aggregate_class aggregate_class_of(const struct aggregate *aggregate);
/* Calls `each` for a copy of each vport of the cluster. */
void copy_each_vport(struct arena *arena, const struct realised *realised,
		     void (*each)(struct logged_vport *copy, void *data), void *data);

#endif
