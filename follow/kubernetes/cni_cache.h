/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_KUBERNETES_CNI_CACHE_H
#define DFW_KUBERNETES_CNI_CACHE_H

#include "follow/kubernetes/objects.h"

/* Returns the NICs in the container runtime's cache, such as /var/lib/cni, whose devices exist.
 * Those of a secondary network count only if they were made with dfw-cni, which names the
 * network. */
struct kube_nic_list cni_cache_read(struct arena *arena, const char *folder);
/* Decodes one file of the cache. Returns false if it describes no such NIC. */
bool cni_cache_decode(struct arena *arena, const json_t *cached, struct kube_nic *nic);

#endif
