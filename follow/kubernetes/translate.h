/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_KUBERNETES_TRANSLATE_H
#define DFW_KUBERNETES_TRANSLATE_H

/* Translates the store into the follower's objects for one node. */

#include "store.h"

#define KUBE_FOLLOWER "kubernetes"

/* Receives an object, which is valid only during the call. NULL: it is gone. */
typedef void kube_sink(void *data, const char *name, const struct follow_object *object);

/* The arguments must outlast the translation. */
struct translation *kube_translation_new(struct kube_store *store, const char *node);
void kube_translation_free(struct translation *t);

/* Gives `sink` the objects that the store's changes concern, and forgets these changes. */
void kube_translate(struct translation *t, kube_sink *sink, void *data);

/* Returns the class for a new NIC, or NULL; egress.c explains classes. With any other one the
 * verdicts are the same, but the pod needs a new policy. A NIC's class must never change. */
const char *kube_class_of(const struct translation *t, const struct kube_nic *nic);

#endif
