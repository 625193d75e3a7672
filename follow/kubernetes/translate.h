/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_KUBERNETES_TRANSLATE_H
#define DFW_KUBERNETES_TRANSLATE_H

/* Translates the store into the follower's objects for one node. */

#include "store.h"

#define KUBE_FOLLOWER "kubernetes"

/* Receives an object, which is valid only during the call. NULL: it is gone. */
typedef void kube_sink(void *data, const char *name, const struct follow_object *object);

/* Creates the translation for one node. The arguments must outlive it. */
struct translation *kube_translation_new(struct kube_store *store, const char *node);
void kube_translation_free(struct translation *t);

/* Gives `sink` the objects that the store's changes concern, and forgets these changes. */
void kube_translate(struct translation *t, kube_sink *sink, void *data);

/* Returns the tag for a new NIC that names its class (the pods with the same egress rules), or
 * NULL. Any other tag gives the same verdicts, but needs a policy update. A NIC's tag must never
 * change. */
const char *kube_class_of(const struct translation *t, const struct kube_nic *nic);

#endif
