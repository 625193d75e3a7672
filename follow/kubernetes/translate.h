/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_KUBERNETES_TRANSLATE_H
#define DFW_KUBERNETES_TRANSLATE_H

#include "store.h"

#define KUBE_FOLLOWER "kubernetes"
#define KUBE_NICS     "nics"

struct translation;

/*
 * Begins the translation for one node. The arguments must outlast it.
 *
 * `nics` has the interfaces that dfw-cni has reported, by the ids of their vports:
 * {namespace, pod, uid, network, interface, dev, mac, ips, node_ips, profile, class}. The store
 * lacks the resource "networkpolicies" if another program guards the pod network.
 */
struct translation *kube_translation_new(const json_t *store, const json_t *nics, const char *node);
void kube_translation_free(struct translation *t);

/*
 * Returns {NAME: object of follow.h, or null if it is gone} for the objects that the changes
 * concern. `changes` is {RESOURCE: {NAMESPACE: {NAME: anything}}} for all that has come, gone or
 * changed in the store since the last call. It has the key KUBE_NICS if a NIC has.
 */
json_t *kube_translate(struct translation *t, const json_t *changes);

/* Returns the "class" for a new NIC, or NULL. With any other one the verdicts are the same, but
 * the pod needs a new policy. A NIC's class must never change. */
json_t *kube_class_of(const struct translation *t, const json_t *nic);

/* Returns the pod of a NIC, or NULL by fail() if the store lacks it or its namespace. */
json_t *kube_pod_of(const json_t *store, const json_t *nic);

#endif
