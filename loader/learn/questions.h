/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_QUESTIONS_H
#define DFW_LOADER_QUESTIONS_H

/* Asks VMs and the network who holds an address. The datapath notes the answers in the map
 * `probes`. There a question to a VM (DFW_PROBE_TO_VM) is DFW_PROBE_OPEN, then DFW_PROBE_CHECKING
 * after an answer that a proxy could give, and DFW_PROBE_ANSWERED once the VM has shown that it
 * holds the address. */

#include "common/base/addr.h"
#include "common/base/clock.h"
#include "loader/kernel/ask.h"
#include "loader/learn/learn.h"
#include "loader/state/sibling_ring.h"

#define QUESTIONS   3 /* so many in a row without an answer are silence */
#define QUESTION_NS (SECOND_NS * 15 / 100)
/* How long a client may probe for duplicates of its new address (RFC 5227 1.1). */
#define PROBING_NS (15 * SECOND_NS)
#define MOVES_NS   (180 * SECOND_NS) /* how long the moves of an address are counted */
#define MOVES_MAX  5		     /* moves within that time, as for MACs in RFC 7432 15.1 */

/* Whether the time, of which 0 means never, is less than `limit_ns` ago. */
static inline bool is_within(uint64_t then_ns, uint64_t limit_ns)
{
	return then_ns && monotonic_ns() - then_ns < limit_ns;
}

static inline bool same_address(const struct dfw_addr *a, const struct dfw_addr *b)
{
	return memcmp(a, b, sizeof(*a)) == 0;
}

/* Whether both are of one family and scope. A booting VM gets them at about the same time. */
static inline bool addresses_are_alike(const struct dfw_addr *a, const struct dfw_addr *b)
{
	return addr_is_v4(a) == addr_is_v4(b) && addr_is_link_local6(a) == addr_is_link_local6(b);
}

/* Pairs the address with the address space of this VLAN of the vport. */
static inline struct space_address address_on(const struct vport *vport, uint16_t vlan,
					      const struct dfw_addr *address)
{
	return (struct space_address){*address, dfw_space_of(&vport->config.spaces, vlan)};
}

/* Whether the MAC is that of a sibling. Linux answers ARP for each of its addresses on all NICs, so
 * such an answer does not come from another holder. */
bool question_is_sibling_mac(const struct learn *learn, const struct vport *vport,
			     const uint8_t mac[6]);

/* Sets the state of a question. `kind` is that of struct dfw_probe_key. */
void question_set(const struct learn *learn, uint32_t slot, const struct dfw_addr *address,
		  uint32_t kind, uint64_t state);
/* Returns that state, or 0 if the map has none. */
uint64_t question_state(const struct learn *learn, uint32_t slot, const struct dfw_addr *address,
			uint32_t kind);
/* Removes one question, if the map has it. */
void question_forget(const struct learn *learn, uint32_t slot, const struct dfw_addr *address,
		     uint32_t kind);
/* Removes all questions of the slot. */
void question_forget_all(const struct learn *learn, uint32_t slot);

/* Whether a DHCP server has leased the claimed address to the VM, even while dfwd was stopped. */
bool claim_is_leased(const struct learn *learn, const struct claim *claim);

/* Finds or creates the record of the address. */
struct recent_address *question_recent(struct learn *learn, struct space_address address);
/* Removes the records that have expired. */
void question_sweep_recent(struct learn *learn);

/* Describes an ARP or ND query. `mac` is the VM's, and may be NULL for a query to the VM itself. */
struct address_probe question_probe(const struct vport *vport, const struct dfw_addr *address,
				    uint16_t vlan, const uint8_t *mac);
/* Describes the query for a claimed address. */
struct address_probe claim_probe(const struct learn *learn, const struct claim *claim);
/* Asks the VM by an ordinary request, which a guest with rp_filter may ignore. */
void question_ask_plainly(const struct learn *learn, const struct vport *vport,
			  const struct dfw_addr *address, uint16_t vlan);
/* Asks the VM in every way that cannot look like a duplicate. `mac` is one that the VM has used,
 * and is asked first; or NULL. */
void question_ask_vm(const struct learn *learn, const struct vport *vport,
		     const struct dfw_addr *address, uint16_t vlan, const uint8_t *mac);
/* Asks the VM so that only its device with this virtual MAC answers. */
void question_ask_router(const struct learn *learn, const struct vport *vport,
			 const struct dfw_addr *address, uint16_t vlan, const uint8_t mac[6]);
/* The VM has answered as a proxy could, in this event. Asks it for proof, and at the MAC `first`
 * before that, unless it is NULL. */
void question_ask_for_proof(const struct learn *learn, const struct vport *vport,
			    const struct dfw_event *event, const uint8_t *first);
/* Asks the network on the VM's behalf. */
void question_ask_network(const struct vport *vport, const struct address_probe *probe);

#endif
