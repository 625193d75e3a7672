/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_KUBERNETES_PARTS_H
#define DFW_KUBERNETES_PARTS_H

/*
 * The translation consists of parts, and a change redoes only the parts that have read the changed
 * thing. A part is a stage and a name. It may make parts of later stages due.
 *
 * Labels are tags, so the policy does not change with them. A selector of peers is a group. Its
 * tags cover this node's pods, and the addresses of all other pods are its members at run time. A
 * node gets only the policies of the namespaces that have a pod on it.
 */

#include "follow/core/follow.h"
#include "translate.h"

#define ALL_NODES_4    "k8s-nodes4" /* the groups with the addresses of node ports */
#define ALL_NODES_6    "k8s-nodes6"
#define GROUP_NAME_LEN (4 + DIGEST_LEN)
#define TOPIC_LEN      448

enum kube_stage {
	STAGE_POD,	 /* a pod's place in the groups */
	STAGE_LOCAL,	 /* the vports and the class of a pod on this node */
	STAGE_MEMBERS,	 /* the members of a group */
	STAGE_CLUSTER,	 /* the rules of a ClusterNetworkPolicy */
	STAGE_NAMESPACE, /* the rules of a namespace */
	STAGE_WAYS,	 /* a namespace's Services and host ports, with their endpoints */
	STAGE_CALLERS,	 /* the rules for calls that reach these endpoints as the node's */
	STAGE_CLASSES,	 /* the classes of an owner */
	STAGE_PAIR,	 /* "OWNER/NAMESPACE": the verdicts of these classes for those ways */
	STAGE_CALLS,	 /* the rules for all pairs of an owner */
	STAGE_FRAME,	 /* the objects that every node has */
	KUBE_STAGES
};

/* A pod's key is "NAMESPACE/NAME", and a place is "NETWORK ADDRESS". */
struct translation {
	const json_t *store;
	const json_t *nics;
	const char *node;
	json_t *owned;	 /* holds all that lasts from call to call */
	json_t *objects; /* the result */

	json_t *due[KUBE_STAGES]; /* {name: true} */
	char part[TOPIC_LEN];	  /* the one that is being done */
	json_t *reads;		  /* {part: {topic: true}} */
	json_t *readers;	  /* {topic: {part: true}} */
	json_t *unread;		  /* {topic: true} if it has lost a reader */

	json_t *nics_of;  /* {key: {id: NIC}} */
	json_t *node_ips; /* {address: true}, from which the node calls its pods */
	json_t *attached; /* {key: {network: [address]}}, as the NICs have them */
	json_t *claims;	  /* the same for all pods, from any source */
	json_t *holders;  /* {place: {key: pod}} for the claims */
	json_t *taken;	  /* the same for the NICs' addresses */
	json_t *locals;	  /* {namespace: {key: pod}} on this node */
	json_t *hosted;	  /* {namespace: {key: pod}} with host ports */

	json_t *searches; /* {group: search}: see groups.c */
	json_t *scopes;	  /* {its only namespace, or "": {group: search}} */
	json_t *clusters; /* {"list": the ClusterNetworkPolicies, in their order} */
	json_t *titles;	  /* {ClusterNetworkPolicy: the name of its object} */

	/* See services.c. */
	json_t *ways;	 /* {namespace: {services, owners: {address: pod}, oversized}} */
	json_t *senders; /* {owner: {key: {name, rules, vports unless it has that tag}}} */
	json_t *strays;	 /* {namespace: {key: {class: vports}}} if a NIC has another class */
	json_t *classes; /* {owner: {name: {rules, vports}}} */
	json_t *pairs;	 /* {owner: {namespace: {calls, warning}}} */
	long steps;	 /* that the part may still take */

	/* The object that is being written. */
	json_t *groups; /* {name: group} */
	json_t *rules;
	json_t *names; /* {a rule's name: true} */
	json_t *members;
	json_t *warnings;
	long left; /* bytes; below 0 it is too large */
};

/* One end of a connection. */
struct kube_end {
	const char *address;
	const json_t *pod; /* NULL: none has the address */
};

static inline bool member_is(const json_t *object, const char *key, const char *text)
{
	return strcmp(json_text_or(object, key, ""), text) == 0;
}

/* ---- parts.c --------------------------------------------------------------------------------- */

/* Returns "KIND NAME". */
const char *kube_topic(const char *kind, const char *name, char topic[TOPIC_LEN]);
void kube_redo(struct translation *t, enum kube_stage stage, const char *name);
/* Notes that the present part reads a topic. Returns false if that was known. */
bool kube_reads(struct translation *t, const char *kind, const char *name);
/* Makes the readers of a topic due. */
void kube_wake(struct translation *t, const char *kind, const char *name);
/* Puts an object into the result, and takes its reference. NULL or {}: it is gone. */
void kube_put(struct translation *t, const char *kind, const char *name, json_t *object);
/* Returns the keys in an order that does not depend on their arrival. */
json_t *kube_sorted_keys(const json_t *object);
/* Returns the pod of a key, or NULL, and copies its namespace. */
json_t *kube_pod_at(const struct translation *t, const char *key, char namespace[TOPIC_LEN]);
/* Returns the addresses that a pod has in a network. */
json_t *kube_addresses(const struct translation *t, const json_t *pod, const char *network);
/* Reads and returns the pod that has an address of the pod network, or NULL. */
json_t *kube_holder(struct translation *t, const char *address);

/* ---- groups.c -------------------------------------------------------------------------------- */

bool kube_selects(const json_t *selector, const json_t *object);
bool kube_takes_pod(const struct translation *t, const json_t *peer, const json_t *pod);
/* Whether one of the rule's "peers" takes the end, or it has none. */
bool kube_takes_peer(const struct translation *t, const json_t *rule, struct kube_end end);
/* Returns the number that a rule's `port` names at this pod, or 0. */
json_int_t kube_named_number(const json_t *port, const json_t *pod, const char *protocol);
/* Reads and returns the search for a question, whose reference it takes. The present object pays
 * for its members. */
const json_t *kube_search(struct translation *t, json_t *question);
/* Ends a search that no part reads. */
void kube_end_search(struct translation *t, const char *name);
void kube_place_pod(struct translation *t, const char *key);
void kube_write_members(struct translation *t, const char *name);

/* ---- rules.c --------------------------------------------------------------------------------- */

/* These return pieces of a policy in its JSON form, and take the references of their arguments
 * unless those are const. */
json_t *kube_selected_vports(const json_t *peer, const char *network);
json_t *kube_vports_of_pod(const json_t *pod);
/* The vports with this tag, but for `pods`, a list of results of kube_vports_of_pod(). */
json_t *kube_vports_but(const char *key, const char *value, const json_t *pods);
json_t *kube_address_members(const json_t *addresses);
json_t *kube_service_item(const char *protocol, json_int_t first, json_int_t last);
json_t *kube_node_groups(void);
/* `vports` may be NULL: all of the tier. */
json_t *kube_rules_for_all(const char *name, const char *action, json_t *vports);
json_t *kube_tier_policy(enum kube_tier tier, json_t *groups, json_t *rules);

/* Returns the values of two objects by their tiers, priorities and titles. */
json_t *kube_in_precedence(const json_t *objects, const json_t *more);

void kube_begin_object(struct translation *t, long bytes);
/* Defines a group in the object, and appends it to `list`. Takes the reference of `members`. */
void kube_use_group(struct translation *t, json_t *list, const char *name, json_t *members);
/* Appends the rule, and takes its reference. Its name is the title of `origin`, `label`, and a hash
 * of those and `more`. */
void kube_emit_rule(struct translation *t, const json_t *origin, const char *label,
		    const char *more, json_t *rule);
/* Returns the object. The rules `closed`, whose reference it takes, replace its own if those are
 * too many or not valid. */
json_t *kube_end_object(struct translation *t, enum kube_tier tier, json_t *closed);

void kube_write_cluster_policy(struct translation *t, const char *name);
void kube_write_namespace(struct translation *t, const char *name);

/* ---- services.c ------------------------------------------------------------------------------ */

/* Puts a pod of this node into its class. NULL: it is gone. */
void kube_classify(struct translation *t, const char *key, const char *namespace,
		   const json_t *pod);
void kube_find_ways(struct translation *t, const char *namespace);
void kube_write_callers(struct translation *t, const char *namespace);
void kube_find_classes(struct translation *t, const char *owner);
void kube_judge_pair(struct translation *t, const char *name);
void kube_write_calls(struct translation *t, const char *owner);

#endif
