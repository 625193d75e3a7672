/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_KUBERNETES_STEPS_H
#define DFW_KUBERNETES_STEPS_H

/* Translates Kubernetes resources into objects for the core of dfw-follow: named bundles of vports,
 * rules and group members. The translation is incremental. A step runs one phase for one name, such
 * as a pod or a namespace. It declares its inputs, each a topic and a name, and reruns only if one
 * of them changes. It may also schedule steps of later phases.
 *
 * Labels become vport tags, so relabelling a pod needs no policy update. A peer selector becomes a
 * group, which matches local pods (those on this node) by their tags, and has the addresses of all
 * other pods as dynamic members. A node gets only the policies of namespaces with a local pod.
 *
 * A pod's key is "NAMESPACE/NAME". A pod claims the addresses that are reported for it, although
 * they may since have gone to another pod. Local pods with the same egress rules form a class,
 * whose owner is their namespace, or the cluster if only cluster-wide policies apply.
 *
 * The draft is the object that the current step is building. If its rules are too large, they are
 * replaced by a denial: a few rules that block all the traffic concerned. */

#include "follow/kubernetes/translate.h"

#define ALL_NODES_4 "k8s-nodes4" /* names of the groups with all nodes' addresses */
#define ALL_NODES_6 "k8s-nodes6"

enum kube_phase {
	PHASE_NODES,	 /* the addresses of all nodes */
	PHASE_POD,	 /* per pod: its group memberships */
	PHASE_LOCAL,	 /* per local pod: its vports and its egress class */
	PHASE_MEMBERS,	 /* per selector query: the members of its groups */
	PHASE_CLUSTER,	 /* by ClusterNetworkPolicy: its rules */
	PHASE_NAMESPACE, /* by namespace: the rules of its policies */
	PHASE_FRONTENDS, /* by namespace: its Services and host ports, with their endpoints */
	PHASE_CALLERS,	 /* per namespace: the rules for masqueraded connections to its Services */
	PHASE_CLOSINGS,	 /* per namespace: the rules for endpoints that the operator denies */
	/* per owner (a namespace or the cluster): its pods, grouped by egress rules */
	PHASE_CLASSES,
	/* per "OWNER/NAMESPACE": the owner's egress verdicts for the namespace's Services */
	PHASE_PAIR,
	PHASE_CALLS,	 /* per owner: the combined egress rules for all Services */
	PHASE_NODE,	 /* the objects that every node has */
	PHASE_RESOLVERS, /* the rule that trusts the cluster's DNS */
	KUBE_PHASES
};

enum kube_topic {
	TOPIC_SEARCH,	/* per selector query: its groups and their size */
	TOPIC_ADDRESS,	/* by address: the pod that has it in the pod network */
	TOPIC_POLICIES, /* per namespace: its network policies */
	/* The remaining topics are global, and use the name "". */
	TOPIC_CLUSTER_POLICIES,
	TOPIC_NODES,
	TOPIC_LOCAL_PODS,
	KUBE_TOPICS
};

/* A pod's addresses, by network. It has a reference count. */
struct pod_addresses {
	struct followed_addresses_map attached; /* for a local pod: the addresses of its NICs */
	/* As reported by the CNI plugin, or else by the pod's status, or else by its VM. */
	struct followed_addresses_map claimed;
};

struct pod_dicts {
	DICT_OF(struct kube_pod_dict);
};

struct nic_dicts {
	DICT_OF(struct kube_nic_dict);
};

/* Groups or rules in the JSON form of the policy. It owns their references. */
struct policy_items {
	DICT_OF(json_t);
};

/* The output that the current step is building. */
struct draft {
	struct follow_object object;
	struct policy_items groups;
	struct policy_items rules;
};

struct node_alias {
	struct dfw_addr listed;	 /* in the node's status */
	struct dfw_addr address; /* of its bridge or tunnel */
};

struct node_index {
	struct arena arena;
	struct kube_node_dict by_name; /* with the addresses of their bridges and tunnels */
	LIST_OF(struct node_alias) aliases;
};

struct translation {
	struct kube_store *store;
	const char *node;
	kube_sink *sink;
	void *sink_data;

	struct string_set due[KUBE_PHASES];
	struct string_sets inputs[KUBE_PHASES]
				 [KUBE_TOPICS]; /* the inputs that each step depends on */
	/* the steps that depend on each input */
	struct string_sets dependents[KUBE_PHASES][KUBE_TOPICS];
	struct string_set maybe_unused; /* selector queries that perhaps no step needs any more */

	/* The current step. If it overruns either budget below, its rules are replaced by a
	 * denial. */
	enum kube_phase phase;
	const char *step;
	struct arena scratch;
	struct draft draft;
	long bytes_left; /* size budget, in bytes of rules as JSON */
	long work_left;	 /* CPU budget, in comparisons of an endpoint with a rule, peer or port */

	/* The index of pods and their addresses, maintained by pods.c. */
	struct nic_dicts nics_of; /* by "NAMESPACE/POD", then by vport id */
	/* source addresses of the node's connections to its pods */
	struct string_set node_ips;
	bool policies_changed;			       /* see kube_take_policy_change() */
	DICT_OF(const struct pod_addresses) addresses; /* by "NAMESPACE/POD" */
	/* by "NETWORK ADDRESS": the pods that claim the address */
	struct pod_dicts holders;
	/* by "NETWORK ADDRESS": the pods with it on a local NIC */
	struct string_sets attached;
	struct pod_dicts local_pods;	  /* by namespace, then by "NAMESPACE/POD" */
	struct pod_dicts with_host_ports; /* by namespace: pods on any node that have a hostPort */

	struct node_index nodes;
	DICT_OF(const struct pod_addresses) first_pods; /* by node; they show its subnets */

	/* Selector queries and cluster-wide policies, maintained by groups.c and rules.c. */
	DICT_OF(struct search) searches;
	/* Names of the selector queries, by the namespace that they search; "" for all
	 * namespaces. */
	struct string_sets searches_in;
	struct kube_policy_dict cluster_policies; /* in the order of their precedence */
	bool compares_namespaces;		  /* so they depend on the namespaces' labels */
	/* By ClusterNetworkPolicy: the name under which its rules were passed to the core. */
	DICT_OF(char) cluster_objects;

	/* Services and the egress rules for them, maintained by services.c and egress.c. */
	DICT_OF(const struct frontends) frontends; /* each namespace's Services and host ports */
	struct string_set blocked;		   /* see kube_block_endpoints() */
	struct string_set dns_cache;		   /* see kube_set_dns_cache() */
	/* By a Service's port: the pods to which the operator denies an endpoint, in a tier before
	 * the follower's and in one after them. */
	struct string_sets closed_early, closed_late;
	/* pods with egress rules, by class owner and pod */
	DICT_OF(struct sender_dict) senders;
	/* by namespace and pod: tags of egress classes that the pod has left */
	DICT_OF(struct string_sets) outdated_tags;
	DICT_OF(struct class_dict) classes; /* egress classes, by owner and then by class name */
	/* Egress rules for Services, by the sending classes' owner and then by the Services'
	 * namespace. */
	DICT_OF(struct pair_dict) pairs;
};

/* ---- steps.c --------------------------------------------------------------------------------- */

void kube_schedule(struct translation *t, enum kube_phase phase, const char *name);
/* Makes the current step rerun whenever this input changes. Returns false if it already depends on
 * it. */
bool kube_depend(struct translation *t, enum kube_topic topic, const char *name);
/* Schedules the steps that depend on a topic. */
void kube_invalidate(struct translation *t, enum kube_topic topic, const char *name);
bool kube_has_dependents(const struct translation *t, enum kube_topic topic, const char *name);
void kube_run_phase(struct translation *t, enum kube_phase phase,
		    void (*run)(struct translation *t, const char *name));
/* Passes the object "KIND NAME" to the follower's core. NULL deletes it. */
void kube_put(struct translation *t, const char *kind, const char *name,
	      const struct follow_object *object);
/* Passes the draft to the follower's core, and clears it. An empty draft deletes the object. */
void kube_put_draft(struct translation *t, const char *kind, const char *name);
/* These add a text to the draft's `warnings`, or to its `bad_rules`. */
#define kube_warn(t, ...)                                       \
	strings_add(&(t)->scratch, &(t)->draft.object.warnings, \
		    arena_printf(&(t)->scratch, __VA_ARGS__))
#define kube_report_bad_rules(t, ...)                            \
	strings_add(&(t)->scratch, &(t)->draft.object.bad_rules, \
		    arena_printf(&(t)->scratch, __VA_ARGS__))
/* Adds an empty list of a group's dynamic members to the step's output, and returns it for filling.
 * The pointer is valid until the next call. */
struct string_list *kube_add_members(struct translation *t, const char *group);
/* Returns "k8s-HASH", a name for a group or the like, from a hash of the value. It is valid until
 * the current step ends. */
#define kube_name_of(t, type, value) \
	arena_printf(&(t)->scratch, "k8s-%s", kube_digest(type, value, (char[DIGEST_LEN]){}))

/* ---- pods.c ---------------------------------------------------------------------------------- */

/* Returns the namespace of "NAMESPACE/NAME". It is valid until the current step ends. */
const char *kube_namespace_in(struct translation *t, const char *key);
/* Returns NULL if there is no such pod. */
const struct kube_pod *kube_pod_at(struct translation *t, const char *key);
bool kube_is_local(const struct translation *t, const struct kube_pod *pod);
/* Whether the pod has a vport on this node in that network. */
bool kube_is_attached(const struct translation *t, const struct kube_pod *pod, const char *network);
/* Returns the addresses that the pod claims in a network; never NULL. */
const struct string_list *kube_claims(const struct translation *t, const struct kube_pod *pod,
				      const char *network);
/* Whether an address that the pod claims now belongs to another pod. */
bool kube_claim_is_stale(const struct translation *t, const struct kube_pod *pod,
			 const char *network, const char *address);
/* Returns the pod that has an address in the pod network, or NULL. The current step reruns if that
 * changes. */
const struct kube_pod *kube_holder(struct translation *t, const char *address);
/* Rebuilds the index of local NICs, and adds the pods whose NICs have changed to `keys`. */
void kube_index_nics(struct translation *t, struct string_set *keys);
/* Updates the indexes after a change of a pod, or of its namespace, VM or NICs. */
void kube_index_pod(struct translation *t, const char *key);

/* ---- vms.c ----------------------------------------------------------------------------------- */

/* Returns the VM that the pod names as its owner, or NULL. */
const struct kube_vm *kube_vm_of(const struct translation *t, const struct kube_pod *pod);
/* Adapts the vport of a pod's NIC if that NIC is meant for a VM. */
void kube_describe_vm(struct translation *t, const struct kube_nic *nic,
		      struct wanted_vport *vport);
void kube_warn_of_rivals(struct translation *t, const struct kube_pod *pod);
/* Tells the core whether a changed VM leaves this node. */
void kube_write_vm(struct translation *t, const char *namespace, const char *name);

/* ---- groups.c -------------------------------------------------------------------------------- */

/* One end of a connection. */
struct kube_end {
	const char *address;
	const struct kube_pod *pod; /* NULL: no pod has the address */
};

/* A query for pod addresses. `peer` selects the matching pods that have no vport on this node, and
 * `ports` those that have one of these named ports. */
#define KUBE_QUERY_FIELDS(F)                                                                 \
	F(string, network, VIEWER, "the network of the addresses")                           \
	F(optional_string, only, VIEWER, "the one namespace to search", .omit_empty = true)  \
	F(optional_kube_peer, peer, VIEWER, "selects the pods", .omit_empty = true)          \
	F(optional_kube_port_list, ports, VIEWER, "the ports of a rule", .omit_empty = true) \
	F(boolean, local, VIEWER, "with ports: only pods on this node", .omit_empty = true)  \
	F(optional_kube_peer_list, peers, VIEWER, "with ports: only these", .omit_empty = true)
RECORD_DECLARE(kube_query, KUBE_QUERY_FIELDS);

/* One group of addresses in a query's result. A named port may have a different number in each pod,
 * so a query for named ports has one group per number. */
struct search_group {
	DICT_OF(struct string_list); /* the addresses of each pod */
	struct kube_port port;
};

/* The answer to a query, which is kept up to date pod by pod. */
struct search {
	struct arena arena;
	const char *name;
	struct kube_query query;
	/* By the suffix that follows `name` in the group's name: "-tcp80" or the like for a named
	 * port, "" for a peer selector. */
	DICT_OF(struct search_group) groups;
	/* sorted group suffixes, such as "-tcp80", of the ports that get rules */
	struct string_set suffixes;
	long weight; /* the number of members, rounded up to a power of 2 */
};

bool kube_selects(const struct kube_requirement_list *selector, const struct string_map *tags);
/* Whether a pod selector matches the pod. `peer` must be one that selects pods. */
bool kube_selects_pod(const struct translation *t, const struct kube_peer *peer,
		      const struct kube_pod *pod);
/* Whether one of a rule's peers matches, or `peers` is NULL. */
bool kube_peers_match(const struct translation *t, const struct kube_peer_list *peers,
		      struct kube_end end);
/* Resolves a rule's named port to its number in a pod. Returns 0 if the pod is NULL or has no such
 * port. */
uint16_t kube_named_number(const struct kube_port *port, const struct kube_pod *pod,
			   enum kube_protocol protocol);
/* Returns the result of a selector query. The current step reruns when it changes, and its members
 * count against the step's budget. */
const struct search *kube_search(struct translation *t, const struct kube_query *query);
void kube_end_unused_searches(struct translation *t);

/* ---- policy_json.c --------------------------------------------------------------------------- */

/* These return parts of a policy in its JSON form, and take the references of their arguments. */

/* An operand list for the vports in `network` that `peer` selects, or all of them if it is NULL. */
json_t *kube_selected_vports(const struct kube_peer *peer, const char *network);
/* A list of these pods' vports in the pod network. */
json_t *kube_vports_of_pods(const struct string_set *keys);
/* A list of the vports with this tag, apart from those of the pods in `except`, which may be
 * NULL. */
json_t *kube_tagged_vports(const char *key, const char *value, const struct string_set *except);
json_t *kube_all_addresses(void);
/* A list of items {KIND: name}, where KIND is "address" or "group". */
json_t *kube_operands(const char *kind, const struct string_list *names);
/* Returns a service item for a port range. A `first` of 0 means all ports. */
json_t *kube_service_item(enum kube_protocol protocol, uint16_t first, uint16_t last);
/* An inbound and an outbound rule that match all traffic of `vports`, or of all the tier's vports
 * if that is NULL. */
json_t *kube_rules_for_all(const char *name, enum kube_action action, json_t *vports);
/* Builds a policy with one tier. The result is valid until the current step ends. */
json_t *kube_tier_policy(struct translation *t, enum kube_tier tier, json_t *groups, json_t *rules);

long kube_json_bytes(const json_t *value);
/* Adds or replaces an item, and takes its reference. Returns whether the key is new. */
bool kube_items_put(struct policy_items *items, const char *key, json_t *item);

/* The Kubernetes resource that a rule is generated from, for the rule's name and comment. */
struct rule_origin {
	const char *kind; /* such as "NetworkPolicy"; NULL means "Service" */
	const char *title;
};

/* Defines a group in the draft, and takes the reference of `members`. Returns whether it is new. */
bool kube_define_group(struct translation *t, const char *name, json_t *members);
/* Adds a rule to the draft, and takes its reference. Its name consists of the origin's title,
 * `label`, and a hash of those and `salt`. */
void kube_add_rule(struct translation *t, struct rule_origin origin, const char *label,
		   const char *salt, json_t *rule);
/* Builds the draft's policy. If its rules are too many or invalid, they are replaced by `denial`.
 * Takes the reference of `denial`. */
void kube_finish_policy(struct translation *t, enum kube_tier tier, json_t *denial);

/* ---- rules.c and egress.c -------------------------------------------------------------------- */

/* NetworkPolicies are additive, so the allow rules of all policies must precede the default-deny
 * (isolating) rules. This selects which kind to process. */
enum kube_rule_filter { ALL_RULES, ALLOWING_RULES, ISOLATING_RULES };

static inline bool kube_filter_takes(enum kube_rule_filter filter, const struct kube_rule *rule)
{
	if (filter == ALLOWING_RULES)
		return rule->action == KUBE_ALLOW;
	if (filter == ISOLATING_RULES)
		return rule->action == KUBE_DROP;
	return true;
}

/* Rebuilds `cluster_policies`, and schedules those that have changed. Returns whether any has. */
bool kube_sort_cluster_policies(struct translation *t);
/* Adds a cluster-wide policy by its title, or else its variants: see same_labels.c. */
void kube_index_plain_policies(struct translation *t, struct kube_policy_dict *index,
			       const struct kube_policy *policy);
/* Takes note that the namespace's Services have changed, which may be the cluster's DNS. */
void kube_note_resolvers(struct translation *t, const char *namespace);
/* Assigns a local pod to the class of pods with the same egress rules. A NULL pod is removed. */
void kube_classify(struct translation *t, const char *key, const struct kube_pod *pod);

/* ---- The phases ------------------------------------------------------------------------------ */

void kube_index_nodes(struct translation *t, const char *name);
void kube_place_pod(struct translation *t, const char *key);
void kube_write_local_pod(struct translation *t, const char *key);
void kube_write_members(struct translation *t, const char *name);
void kube_write_cluster_policy(struct translation *t, const char *name);
void kube_write_namespace(struct translation *t, const char *name);
void kube_find_frontends(struct translation *t, const char *namespace);
void kube_write_callers(struct translation *t, const char *namespace);
void kube_write_closings(struct translation *t, const char *namespace);
void kube_find_classes(struct translation *t, const char *owner);
void kube_judge_pair(struct translation *t, const char *name);
void kube_write_calls(struct translation *t, const char *owner);
void kube_write_node(struct translation *t, const char *name);
void kube_write_resolvers(struct translation *t, const char *name);

#endif
