/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_MEMBERS_H
#define SYNC_MEMBERS_H

#include "sync/gossip.h"
#include "sync/hostmap.h"

/*
 * Tracks which hosts are alive. SWIM (Das, Gupta, Motivala 2002) gives suspicion, piggybacked
 * rumours and refutation by incarnation. Lifeguard (Dadgar, Phillips, Currey 2017) adds local
 * health, suspicion that shrinks with independent accusers, and telling a suspect first. The
 * constants are memberlist's for a LAN.
 */

#define PROBE_INTERVAL_MS   1000
#define PROBE_TIMEOUT_MS    500
#define PROBE_INDIRECT	    3
#define GOSSIP_INTERVAL_MS  200
#define GOSSIP_FANOUT	    3
#define GOSSIP_RING_PACKETS 8 /* maximum packets per gossip round to the host with the next id */
#define GOSSIP_TO_DEAD_MS   30000
#define SUSPICION_MULTIPLE  4
#define SUSPICION_MAX	    6 /* factor on the suspicion timeout while no other host confirms it */
#define SUSPICION_ACCUSERS  (SUSPICION_MULTIPLE - 2)
#define SUSPECT_CHECKS	    3 /* pings to a suspect, PROBE_TIMEOUT_MS apart */
#define LOCAL_HEALTH_MAX    8
#define HEAL_INTERVAL_MS    1000
#define MEMBERS_MAX	    16384 /* including members that have left */
/* limit on members without a known certificate, which are new or forged by a compromised host */
#define UNPROVEN_MAX 16
/* registry changes are gossiped after this, without waiting for a round */
#define GOSSIP_EARLY_MS 20

enum member_state {
	MEMBER_ALIVE = 0,
	MEMBER_SUSPECT = 1,
	MEMBER_DEAD = 2,
	MEMBER_LEFT = 3,
};

struct member {
	uint32_t host;
	uint8_t state; /* enum member_state */
	uint8_t nr_accusers;
	uint32_t accusers[SUSPICION_ACCUSERS + 1];
	uint64_t incarnation;
	bool is_late; /* it has missed a rollout of this writer, and has not caught up since */
	bool saved;   /* this record has been written to disk */
	/* MEMBER_DEAD or MEMBER_LEFT, if another host has reported that and we are still verifying
	 * it */
	uint8_t reported;
	uint8_t nr_checks; /* pings to a suspect since `since_ms` */
	int64_t since_ms;  /* when it entered this state; reset when a suspect answers */
	struct rumour rumour;
	char address[WIRE_TEXT_LEN];
	struct host_info report; /* the last one that it has sent; version 0: none */
};

/* A probe on behalf of another host. */
struct relay {
	uint32_t requester;
	uint32_t requester_sequence;
	uint32_t sequence;
	int64_t nack_ms; /* when to send a NACK if the target is silent; 0: unused slot */
};
#define RELAYS 16

struct probe {
	uint32_t target; /* the host being probed; 0: no probe is running */
	uint32_t sequence;
	bool acked;
	bool indirect;
	uint8_t helpers;
	uint8_t nacks;
	int64_t indirect_ms;
};

struct members {
	struct gossip *gossip;
	const char *const *seeds;
	size_t nr_seeds;

	struct hostmap map;    /* all members except this host, by id */
	struct member **order; /* probe order, shuffled, same members */
	size_t next_in_order;
	struct member self;
	bool leaving;
	/* messages were lost, so gossip may have been missed; anti-entropy clears this */
	bool cut_off;

	size_t nr_alive; /* alive or suspect, with this host */
	size_t nr_suspects;
	int64_t suspects_ms; /* when the first suspicion ends; 0: recompute */
	uint32_t sequence;
	/* local health score, which stretches probe timeouts; 0 is healthy (Lifeguard IV-A) */
	uint32_t health;
	struct probe probe;
	struct relay relays[RELAYS];
	int64_t probe_ms, gossip_ms, heal_ms; /* when each is due */
	int64_t last_gossip_ms;

	/* A member other than `self` is new, or its state changed. */
	void (*changed)(void *data, const struct member *member);
	/* Starts a comparison with a host, to heal a partition or to join. Host 0 means the seed at
	 * `address`. */
	void (*contact)(void *data, uint32_t host, const char *address);
	void *data;

	size_t nr_unproven; /* members without a known certificate; recounted at `unproven_ms` */
	int64_t unproven_ms;
};

/* `seeds` must outlive members. */
void members_init(struct members *members, struct gossip *gossip, uint32_t host,
		  uint32_t incarnation, const char *address, const char *const *seeds,
		  size_t nr_seeds, int64_t now);
void members_free(struct members *members);

/* Runs the probes and the gossip that are due. Returns the time of the next call. */
int64_t members_tick(struct members *members, int64_t now);

/* When the next round of gossip is due, INT64_MAX when there is nothing to tell. */
int64_t members_gossip_ms(const struct members *members);
/* Sends this host's report to another host, if that is alive. */
void members_report_to(struct members *members, uint32_t host);

/* Announces that this host leaves. Keep ticking for a second so that the rumour gets out. */
void members_leave(struct members *members);

void members_on_ping(struct members *members, uint32_t from, const struct ping *ping);
void members_on_ack(struct members *members, int64_t now, uint32_t from, const struct ack *ack);
void members_on_nack(struct members *members, const struct nack *nack);
void members_on_ping_request(struct members *members, int64_t now, uint32_t from,
			     const struct ping_request *request);
/* Returns 0, or -ENOSPC if a new member could not be stored. */
int members_learn(struct members *members, int64_t now, const struct member_record *record);
/* Like members_learn(), for a record that host `from` has sent. */
int members_on_record(struct members *members, int64_t now, uint32_t from,
		      const struct member_record *record);

/* Adds a host that was saved before a restart, as dead or as left, without gossiping that. Any
 * record from the host itself supersedes this one. Returns 0 or -ENOSPC. */
int members_restore(struct members *members, int64_t now, const struct member_record *record);

/* Removes the members that are purged. Each first changes to MEMBER_LEFT. */
void members_purge(struct members *members, int64_t now);

/* NULL when unknown. This host is a member too. */
const struct member *members_find(const struct members *members, uint32_t host);
bool members_alive(const struct members *members, uint32_t host);
/* Returns a random other live host, or 0. */
uint32_t members_random(const struct members *members);
struct member_record member_to_record(const struct member *member);

#endif
