/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_KUBERNETES_TRANSLATE_H
#define DFW_KUBERNETES_TRANSLATE_H

#include "kube_store.h"

#define KUBE_FOLLOWER "kubernetes"

/*
 * Returns {NAME: object of follow.h} for one node. This is a pure function.
 *
 * `cards` has the interfaces that dfw-cni has reported, by the ids of their vports:
 * {namespace, pod, uid, network, interface, dev, mac, ips, node_ips, profile}. The store lacks
 * the resource "networkpolicies" if another program guards the pod network.
 */
json_t *kube_translate(const json_t *store, const json_t *cards, const char *node);

/* Returns the pod of a card, or NULL by fail() if the store lacks it or its namespace. */
json_t *kube_pod_of(const json_t *store, const json_t *card);

#endif
