/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_KUBERNETES_TRANSLATE_H
#define DFW_KUBERNETES_TRANSLATE_H

/* Translates the cached Kubernetes resources (the store) into what one node needs: objects with
 * vports, rules and group members. */

#include "follow/kubernetes/store.h"
#include "ops/policy/service_endpoints.h"

/* Receives a translated object, which is valid only during the call. NULL means that it was
 * deleted. */
typedef void kube_sink(void *data, const char *name, const struct follow_object *object);

/* Creates the translation for one node. The arguments must outlive it. */
struct translation *kube_translation_new(struct kube_store *store, const char *node);
void kube_translation_free(struct translation *t);

/* Translates what has changed in the store since the last call, and passes each affected object to
 * `sink`. */
void kube_translate(struct translation *t, kube_sink *sink, void *data);

/* Returns the vport tag for a new NIC, or NULL. The tag names the pod's class: the pods with the
 * same egress rules. With a different tag the NIC would still get the right verdicts, but the
 * policy would have to be updated to list its pod. A NIC's tag must never change. */
const char *kube_class_of(const struct translation *t, const struct kube_nic *nic);

/* Updates `launcher` of the NICs in the store. Returns whether any has changed. */
bool kube_note_launchers(struct translation *t);

/* Adds the keys of the tags that the policies test. With the namespace `only`, it leaves out those
 * by which other namespaces merely allow its pods. */
void kube_tested_labels(const struct translation *t, const char *only, struct string_set *keys);
/* Returns whether a policy has changed since the last call. */
bool kube_take_policy_change(struct translation *t);

/* Asks dfwd which endpoints of Services the operator denies, to all pods or `only` to the vport
 * with this id. Returns 0 or fail(). */
int kube_ask_for_denials(const struct follow *follow, const struct translation *t, const char *only,
			 struct arena *arena, struct block_answer *answer);
/* Names the blocked endpoints. They have no vport, so their Services are closed. */
void kube_block_endpoints(struct translation *t, const struct string_list *addresses);
/* Names the ports that the operator's rules close to some pods. */
void kube_close_services(struct translation *t, const struct service_denial_list *denials);

/* Names the addresses at which this node answers DNS itself, in place of their Services. */
void kube_set_dns_cache(struct translation *t, const struct string_list *addresses);

/* Returns the id of the vport for a NIC in the store. It is valid until the store changes. */
const char *kube_vport_id(struct translation *t, const char *nic_id);

#endif
