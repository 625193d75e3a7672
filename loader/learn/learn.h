/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_LEARN_H
#define DFW_LOADER_LEARN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <dfw/event.h>

#include "common/base/dict.h"
#include "loader/realise/realised.h"

/* Learns a vport's addresses from its traffic. docs/design.md, "Whose address is it?", has the
 * invariants; bpf/guard/claim.h is the datapath's part.
 *
 * When the datapath reports that a VM uses or probes for a new address, dfwd records a claim. It
 * waits until other owners of the address have had time to answer an ARP or ND query. Each MAC
 * (station) in the answers is then verified by unicast, with the same timeout. Then the vport gets
 * the address, or the claim is refused. All due claims share one update of the kernel's tables. */

#define LEARN_CLAIMS   1024
#define LEARN_STATIONS 4

struct claim {
	uint32_t slot;
	uint16_t vlan;
	uint8_t mac[6]; /* the VM's MAC */
	struct dfw_addr address;
	/* How the VM has claimed the address: enum dfw_claim. DFW_CLAIM_SENT: it has not, and is
	 * asked for it when the claim is due. */
	uint8_t what;
	bool kept;	       /* another vport has learned the address, and still answers for it */
	bool leased;	       /* that vport has just got it by DHCP, and was not asked */
	bool has_learner;      /* another vport had learned it when the claim was made */
	bool sibling_answered; /* an answer has come from another NIC of the same VM */
	bool checking;	       /* the MACs in the replies are being verified by unicast */
	bool taken;	       /* another machine has the address, or too many have replied */
	uint8_t nr_stations;
	uint8_t stations[LEARN_STATIONS][6]; /* MACs from replies; a verified owner is first */
	uint64_t due_ns;
};

/* An address that dfwd has recently asked for by ARP or ND, or has moved to another vport. */
struct recent_address {
	uint64_t probed_ns;   /* when a probe was last sent */
	uint64_t answered_ns; /* when an answer last named `station` */
	uint8_t station[6];
	uint64_t retried_ns; /* when a refused claim last got a second try */
	uint64_t sent_ns;    /* when the VM in `sent_slot` last sent from it unasked */
	uint32_t sent_slot;
	uint64_t first_move_ns;
	uint64_t held_until_ns; /* it has moved too often, and stays until then */
	uint32_t nr_moves;	/* moves between vports since `first_move_ns` */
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
	uint64_t wait_ns; /* after a failed table update, learning pauses until this time */
	uint64_t tick_ns;
	uint64_t review_ns; /* when the learned addresses were last reviewed */
	bool is_unsettled;  /* one of them is pending or in doubt */
	uint32_t revision;  /* the active one at the last tick */
};

/* Records a DFW_EVENT_ADDRESS. Drops it if there are too many claims; the VM will repeat it. */
void learn_note(struct learn *learn, const struct dfw_event *event);
/* Drops the claims and probes of a removed vport, which the next one in its slot would inherit. */
void learn_forget(struct learn *learn, uint32_t slot);

/* Decides the due claims, and reports each outcome to subscribers and the log. Once a second it
 * also asks VMs about their learned addresses, ends unanswered ones, and returns true. */
bool learn_tick(struct learn *learn);

/* Asks the vport's VM whether it has the address. If so, the vport learns it. */
void learn_ask(struct learn *learn, const struct vport *vport, const struct dfw_addr *address);

/* A VM that already runs when its vport is created may stay silent for long. So for each learning
 * vport, discover.c looks up likely addresses once in the neighbour and bridge tables, and asks the
 * VM about them. */
void discover_addresses(struct learn *learn);

#endif
