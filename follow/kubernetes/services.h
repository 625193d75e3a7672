/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_KUBERNETES_SERVICES_H
#define DFW_KUBERNETES_SERVICES_H

/* Network policies for frontends, that is, Services and host ports. A sender's vport sees only the
 * frontend's address, since the node picks the endpoint later, by DNAT. So the policies are
 * evaluated for the endpoints in advance, and the verdicts become rules for the frontend's
 * addresses: in egress.c for the sender's policies, and in masquerade.c for the receiver's.
 *
 * This runs in incremental steps. Each has a work budget, which limits its comparisons. */

#include "follow/kubernetes/steps.h"

/* A Service or a pod's host port, for either IPv4 or IPv6. */
struct frontend {
	struct kube_service service;
	bool is_host_port;
	const char *nodes; /* name of the group of node addresses at which its NodePorts listen */
	struct kube_slice_list slices;
};

/* The Services and host ports of one namespace. Reference counted. */
struct frontends {
	LIST_OF(struct frontend) list;
	struct kube_pod_dict pods; /* by the addresses of the endpoints */
	/* endpoints are missing, since the EndpointSlices exceed their quota */
	bool oversized;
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
/* Returns the rule that allows or denies a connection. Returns NULL if none does, or if the step's
 * work budget is used up. */
const struct kube_rule *kube_find_rule(struct translation *t, const struct rule_chain *chain,
				       const struct kube_connection *connection);

/* Sets *number to the target port of a slice's endpoints. Returns false if they do not serve this
 * Service port, or if the work budget is used up. */
bool kube_target_port(struct translation *t, const struct frontend_port *at,
		      const struct kube_slice *slice, uint16_t *number);
/* Returns a rule for connections from the vports in `groups` to a Service's port, or NULL if there
 * is no such address or group. */
json_t *kube_frontend_rule(const struct frontend_port *at, enum frontend_address address,
			   enum kube_action action, const struct string_list *groups);
/* Returns rules that block all these frontends. Other ports on the same nodes and external IPs are
 * unaffected, unless those are too many to list. */
json_t *kube_deny_frontends(const struct frontends *all);
/* Warns if the rules of kube_deny_frontends() would block more than these frontends. They replace
 * rules that are too large, so they must stay small even at the cost of precision. */
void kube_warn_of_wide_denial(struct translation *t, const struct frontends *all);
void kube_schedule_pair(struct translation *t, const char *owner, const char *namespace);

static inline bool kube_is_ipv6(const char *address)
{
	return strchr(address, ':') != NULL;
}

#endif
