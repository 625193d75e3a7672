/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_PROPOSED_STATE_H
#define DFW_LOADER_PROPOSED_STATE_H

/* A read-only view of the cluster as it would be after a change. It serves to check that the change
 * locks no operator out of a host. */

#include "libdfw/model/vports/machines.h"
#include "policy/compile/evaluate.h"
#include "policy/language/model.h"
#include "loader/change/vport_editor.h"

enum members_action { MEMBERS_ADD, MEMBERS_REMOVE, MEMBERS_REPLACE };

/* A change of one vport of this host. */
struct proposed_vport {
	const struct vport_spec *old;  /* the present settings; NULL for a new vport */
	const struct vport_spec *spec; /* the new settings; NULL if the vport is deleted */
};

/* A change of the tags of any VM or machine. */
struct proposed_retag {
	const struct policy_vport *before;
	const struct policy_vport *after;
};

/* A zeroed struct changes nothing. */
struct proposed_change {
	const struct policy *policy;
	const struct config *config;

	/* The group whose run-time members change: GROUP, or GROUP%SPACE for one address space. */
	const char *group;
	const struct prefix_list *members;
	enum members_action action;

	const struct proposed_vport *vports;
	size_t nr_vports;
	bool is_list; /* they come from a list, which may set a mode without meaning to */
	struct string_list undone; /* what that list would undo, a line for each */
	/* For VMs that `vports` lacks. The lockout check does not see these. */
	const struct proposed_retag *retagged;
	size_t nr_retagged;

	const struct string_set *quarantined; /* vports of other hosts, by name; may be NULL */

	const struct machine_set *machines; /* all machines outside, if any of them changes */
	bool moves_are_meant; /* a denial follows its machine, and frees the former addresses */

	bool founds_cluster;
	bool leaves_cluster;
	const char *revoked_host; /* or several, separated by spaces */
	bool forgets_host;	  /* its vports go; else they stay, and count only for denials */
	const struct cluster_endpoint *moved; /* a cluster member's new address and port */
};

struct proposed_state {
	const struct vport_editor *editor;
	const struct proposed_change *change;
	struct evaluator evaluator; /* matches packets against the policy, which may be NULL */
};

/* An address, and the vport that has it. At most one of the pointers is set. */
struct peer {
	struct dfw_addr address;
	const struct vport_spec *local;
	const struct remote_vport *remote;
	uint16_t port;	 /* of a client; 0: an ephemeral one */
	bool is_revoked; /* the change revokes the host of `remote` */
};

/* Whether the address is among the vport's addresses or within its prefixes, regardless of address
 * spaces. `spec` may be NULL. */
bool spec_covers(const struct vport_spec *spec, const struct dfw_addr *address);

/* Returns the peer's vport. Its name is NULL if there is none. */
struct policy_vport proposed_peer_vport(const struct peer *peer);
/* Returns the address space of the peer's untagged packets. */
uint64_t proposed_peer_space(const struct peer *peer);
/* Whether the peer's vport filters a host's own traffic rather than a VM's. */
bool proposed_peer_is_host(const struct peer *peer);

/* Returns dfwd's configuration as it is after the change. */
const struct config *proposed_config(const struct proposed_state *state);
/* Returns the machines outside as they are after the change. */
const struct machine_set *proposed_machines(const struct proposed_state *state);
/* Whether the change revokes the host of this name. */
bool proposed_revokes(const struct proposed_state *state, const char *host);
/* Returns a peer of the present state with the vport that it has after the change. */
struct peer proposed_update_peer(const struct proposed_state *state, const struct peer *peer);
/* Returns the address with the vport that has it in this address space. */
struct peer proposed_find_peer(const struct proposed_state *state, uint64_t space,
			       const struct dfw_addr *address);
/* Whether the peer has a vport that drops denied packets. */
bool proposed_enforces(const struct proposed_state *state, const struct peer *peer);
/* Whether a member that was added to the group at run time covers the address. *found gets it. */
bool proposed_find_member(const struct proposed_state *state, const char *group, uint64_t space,
			  const struct dfw_addr *address, struct group_prefix *found);

/* Whether the client's vport (DFW_OUT) or the server's (DFW_IN) admits the connection. *denial gets
 * the deciding rule in either case. */
bool proposed_admits(struct proposed_state *state, enum dfw_direction direction,
		     const struct peer *client, const struct peer *server, uint16_t port,
		     const struct rule **denial);
/* Whether the vports of both peers admit a TCP connection to the server's port. If not, *denial is
 * the rule that denies it, or NULL for a default. */
bool proposed_connects(struct proposed_state *state, const struct peer *client,
		       const struct peer *server, uint16_t port, const struct rule **denial);
/* Whether the rule matches connections to the server's port from some client. */
bool proposed_rule_applies(struct proposed_state *state, const struct rule *rule,
			   const struct peer *server, uint16_t port);
/* Whether the server is among those that a denying rule names after `to`, for this client. */
bool proposed_denial_names(struct proposed_state *state, const struct rule *rule,
			   const struct peer *client, const struct peer *server);

#endif
