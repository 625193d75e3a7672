/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_KUBERNETES_SERVICES_H
#define DFW_KUBERNETES_SERVICES_H

/*
 * A sender's vport sees the address of a Service or a host port, and the node picks the endpoint
 * later. So the follower works out the verdicts for the endpoints itself, and turns them into rules
 * for these addresses: egress.c by the sender's policies, and masquerade.c by the receiver's.
 */

#include "steps.h"

/* A Service, or a pod's host port in the form of one, within one family of addresses. */
struct frontend {
	struct kube_service service;
	bool is_host_port;
	const char *nodes; /* the group with the addresses of its node ports */
	struct kube_slice_list slices;
};

/* The Services and host ports of one namespace. Reference counted. */
struct frontends {
	LIST_OF(struct frontend) list;
	struct kube_pod_dict pods; /* by the addresses of the endpoints */
	bool oversized;		   /* some endpoints are missing */
};

struct frontend_port {
	const struct frontends *all;
	const struct frontend *frontend;
	const struct kube_service_port *port;
};

enum frontend_address { AT_CLUSTER_IPS, AT_EXTERNAL_IPS, AT_NODE_PORT };

/* The rules that apply to a pod in one direction, in their order. It has a reference count. */
struct rule_chain {
	LIST_OF(const struct kube_rule *) rules;
	struct string_list digests; /* for egress: the sorted hashes of its policies */
};

struct kube_connection {
	/* the remote end, as seen from the pod whose rules apply */
	struct kube_end peer;
	const struct kube_pod *destination; /* the pod that resolves named ports; may be NULL */
	enum kube_protocol protocol;
	uint16_t port;
};

/* Returns the rules that apply to a pod in one direction, as a new reference. The current step
 * reruns if the policies change. */
struct rule_chain *kube_chain_of(struct translation *t, const struct kube_pod *pod,
				 enum kube_direction direction);
/* Returns the rule that denies a connection. Returns NULL if none does, or if the step's work
 * budget is used up. */
const struct kube_rule *kube_find_denial(struct translation *t, const struct rule_chain *chain,
					 const struct kube_connection *connection);

/* Sets *number to the target port of a slice's endpoints. Returns false if they do not serve this
 * Service port, or if the work budget is used up. */
bool kube_target_port(struct translation *t, const struct frontend_port *at,
		      const struct kube_slice *slice, uint16_t *number);
/* Returns a rule for connections from the vports in `groups` to a Service's port, or NULL if there
 * is no such address or group. */
json_t *kube_frontend_rule(const struct frontend_port *at, enum frontend_address address,
			   enum kube_action action, const struct string_list *groups);
/* Returns rules that deny all these frontends, but no other ports of nodes and external IPs. */
json_t *kube_deny_frontends(const struct frontends *all);
void kube_schedule_pair(struct translation *t, const char *owner, const char *namespace);

static inline bool kube_is_ipv6(const char *address)
{
	return strchr(address, ':') != NULL;
}

#endif
