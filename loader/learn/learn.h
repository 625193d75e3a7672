/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_LEARN_H
#define DFW_LOADER_LEARN_H

#include <stddef.h>
#include <stdint.h>

#include <dfw/event.h>

#include "common/base/dict.h"
#include "loader/learn/privileges.h"
#include "loader/realise/realised.h"

/* Learns a vport's addresses from its traffic. docs/dev/design.md, "Whose address is it?", has the
 * table of states and evidence; bpf/guard/claim.h is the datapath's part.
 *
 *	learn.c		takes the evidence, and changes the vports
 *	seek.c		unknown addresses that somebody calls
 *	claims.c	claimed addresses
 *	owners.c	the decision of a claim, and given addresses
 *	privileges.c	the addresses that give rights
 *	vouchers.c	the claims that may win those
 *	rights.c	the privileged addresses in a VM's record
 *	failover.c	the VMs between which those may move
 *	new_subnet.c	the proof that a link has a further subnet
 *	standby.c	service addresses for which a previous master still answers
 *	carrier.c	devices without a carrier
 *	holdings.c	learned addresses: leased, answered, asked or silent
 *	refusals.c	refused and contested addresses
 *	questions.c	the questions to VMs and to the network
 *
 * All due claims share one update of the kernel's tables. */

#define LEARN_CLAIMS   1024
#define LEARN_STATIONS 4

/* The state of a learned address. The later a state is listed, the less it yields to a claim. */
enum holding_state {
	HOLDING_NONE, /* no vport has learned the address */
	HOLDING_SILENT,
	HOLDING_ASKED,
	HOLDING_LEASED,
	HOLDING_ANSWERED,
};

struct claim {
	uint32_t slot;
	uint16_t vlan;
	uint8_t mac[6]; /* the VM's MAC */
	struct dfw_addr address;
	/* How the VM has claimed the address: enum dfw_claim. DFW_CLAIM_SENT: it has not, and is
	 * asked for it when the claim is due. */
	uint8_t what;
	bool is_retry;	   /* the VM has only answered that it still uses a refused address */
	bool is_used;	   /* the VM has shown that it holds the address */
	bool is_announced; /* it has done so without being asked */
	enum holding_state learner; /* its state at the other vports of this host */
	uint8_t questions;	    /* how often the network was asked */
	bool has_void_answer;	    /* from another NIC of the same VM, or from a previous master */
	bool is_of_backup; /* the VM has claimed from its own MAC what its virtual one defends */
	bool checking;	   /* the MACs in the replies are being verified by unicast */
	bool taken;	   /* another machine has the address, or too many have replied */
	uint8_t nr_stations;
	uint8_t stations[LEARN_STATIONS][6]; /* MACs from replies; a verified owner is first */
	uint64_t begun_ns;
	uint64_t due_ns;
};

struct claim_decision {
	enum claim_outcome outcome;
	/* the other vport or the machine outside that has or had the address, or "" */
	char owner[sizeof(POLICY_MACHINE) + DFW_VPORT_NAME_LEN];
	bool owner_has_learned;
	bool owner_is_sibling;
	bool is_reserved;
	enum privilege privilege; /* for which it is refused, since nothing vouches for the claim */
};

/* An address that dfwd has recently asked for by ARP or ND, or has moved to another vport. */
struct recent_address {
	uint64_t probed_ns;   /* when a probe was last sent */
	uint64_t answered_ns; /* when an answer last named `station` */
	uint8_t station[6];
	uint64_t sought_ns; /* when the VMs were last asked, since somebody has called it */
	uint64_t first_move_ns;
	uint64_t held_until_ns; /* it has moved too often, and stays until then */
	uint32_t nr_moves;	/* moves between vports since `first_move_ns` */
};

/* The evidence that the subnet of a refused address is on its VM's link. 0: not known. */
struct subnet_proof {
	struct dfw_addr gateway;   /* the VM has asked for it */
	struct dfw_addr neighbour; /* it has asked for the refused address */
	uint8_t questions;	   /* to the gateway */
};

/* An address that a VM has probed for, and may use from its first packet on. */
struct free_address {
	uint32_t slot;
	struct dfw_addr address;
	uint64_t since_ns;
};

struct learn {
	const struct object *object;
	struct vports *vports;
	struct realised *realised;
	const bool *cluster_member; /* this host is in a cluster */

	/* By address space and address. No vport displaces another's entry: the datapath limits the
	 * rate of each one's claims, and entries expire. */
	DICT_OF(struct recent_address) recent;
	struct claim claims[LEARN_CLAIMS]; /* one per vport and address */
	size_t nr;
	LIST_OF(struct free_address) free_addresses;
	LIST_OF(struct refusal) refusals;
	struct privileges *privileges;
	struct survey *surveys[DFW_MAX_VPORTS]; /* by slot; see vouchers.h */
	struct {
		uint64_t bucket_ns; /* token bucket of the questions to VMs */
		LIST_OF(struct space_address) unsent;
		uint64_t send_ns; /* when the other hosts may be asked again */
	} seek;
	struct {
		uint32_t revision; /* the active one when the last round began */
		bool is_due;	   /* something else has changed since then */
		uint32_t slots_left;
	} rights;
	uint64_t wait_ns; /* after a failed table update, learning pauses until this time */
	uint64_t tick_ns;
	/* In a cluster: until this time after dfwd's start, dfwsyncd may not be connected yet, or
	 * still be telling the other hosts of all vports. */
	uint64_t starting_ns;
	uint64_t compared_ns; /* when the learned addresses were last compared with other hosts' */
	uint32_t revision;    /* the active one at that time */
};

static inline struct vport *claimant(const struct learn *learn, const struct claim *claim)
{
	return learn->vports->slots[claim->slot];
}

static inline bool outcome_gains(enum claim_outcome outcome)
{
	return outcome == OUTCOME_LEARNED || outcome == OUTCOME_MOVED;
}

static inline bool guards_addresses(const struct vport *vport)
{
	return vport->config.profile.flags & DFW_PROFILE_GUARD_ADDRESS;
}

/* The addresses of a host's own vport are listed as learned, but count as given. */
static inline bool vm_has_learned(const struct vport_spec *spec, const struct dfw_addr *address)
{
	return !spec_is_host(spec) && spec_has_learned(spec, address);
}

/* Begins learning. The pointers to other components must be set. */
void learn_open(struct learn *learn);
/* Takes a DFW_EVENT_ADDRESS, or the event of a dropped packet. */
void learn_note(struct learn *learn, const struct dfw_event *event);
/* Drops the claims and probes of a removed vport, which the next one in its slot would inherit. */
void learn_forget(struct learn *learn, uint32_t slot);
/* Frees all memory. */
void learn_close(struct learn *learn);

/* Asks the due questions, decides the due claims, and reports each outcome to subscribers and the
 * log. Returns true once a second. */
bool learn_tick(struct learn *learn);

/* Asks the vport's VM whether it has the address. If so, the vport learns it. */
void learn_ask(struct learn *learn, const struct vport *vport, const struct dfw_addr *address);

/* A VM that already runs when its vport is created may stay silent for long. So for each learning
 * vport, discover.c looks up likely addresses once in the neighbour and bridge tables, and asks the
 * VM about them. */
void discover_addresses(struct learn *learn);

#endif
