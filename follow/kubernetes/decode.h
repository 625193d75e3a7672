/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_KUBERNETES_DECODE_H
#define DFW_KUBERNETES_DECODE_H

/* Decodes the JSON of the Kubernetes API server into records: the C structs of objects.h. */

#include "follow/core/platform_json.h"
#include "follow/kubernetes/objects.h"

#define KUBE_NAME_BYTES	 253
#define KUBE_LABEL_BYTES 63

/* ---- syntax.c -------------------------------------------------------------------------------- */

/* Clears the record, and fills the fields whose declaration gives a JSON path with FROM(). */
void kube_read_rows(struct arena *arena, const struct value_type *type, const json_t *object,
		    void *record);

/* These check the syntax of an object's name and of a label's value. NULL is invalid. */
bool kube_name_valid(const char *text, size_t max_bytes);
bool kube_label_value_valid(const char *text);
/* Whether the text names a secondary network, as NAMESPACE/NAME. */
bool kube_network_valid(const char *text);
/* Returns a network's name as NAMESPACE/NAME, by default in the namespace of `object`. Returns NULL
 * if the name is invalid. */
const char *kube_qualify_network(struct arena *arena, const json_t *object, const char *name);
/* Returns NAME or NAMESPACE/NAME. */
const char *kube_title(struct arena *arena, const json_t *object);
/* Returns "PREFIX:LABEL", the key of the vport tag that represents a Kubernetes label, or NULL if
 * the label is invalid. */
const char *kube_tag_key(struct arena *arena, const char *prefix, const char *label);

/* These parse as leniently as Kubernetes does, accepting leading zeros, host bits and IPv4-mapped
 * addresses. They return the canonical text, or NULL if the value is invalid. */
const char *kube_read_address(struct arena *arena, const json_t *value);
const char *kube_read_cidr(struct arena *arena, const json_t *value);
/* Reads the member "protocol", which is TCP if missing. KUBE_NO_PROTOCOL: it is unknown. */
enum kube_protocol kube_read_protocol(const json_t *port);
/* Reads a port number, given as a JSON number or string. Returns 0 if it is missing or invalid. */
uint16_t kube_read_port(const json_t *object, const char *key);

/* ---- decode.c and decode_policy.c ------------------------------------------------------------ */

/* Completes a record after kube_read_rows(). The record may point into `object`. Returns false if
 * the object does not matter. */
typedef bool kube_decoder(struct arena *arena, const json_t *object, void *record);
kube_decoder kube_decode_namespace, kube_decode_node, kube_decode_pod, kube_decode_vm;
kube_decoder kube_decode_service, kube_decode_slice;
kube_decoder kube_decode_network_policy, kube_decode_multi_policy, kube_decode_cluster_policy;
kube_decoder kube_decode_admin_policy, kube_decode_baseline_policy;

/* Hashes the policy's egress rules, name and priority, but not its pod selector. Pods whose
 * policies have the same hashes get the same egress verdicts. */
void kube_digest_egress(struct arena *arena, struct kube_policy *policy);

/* These begin the titles of the two older kinds of cluster-wide policies, as kubectl abbreviates
 * them. All three kinds may use the same name. */
#define KUBE_ADMIN_PREFIX    "anp/"
#define KUBE_BASELINE_PREFIX "banp/"

/* Quotas per namespace, in bytes of JSON, for each kind of policy and for EndpointSlices. */
#define KUBE_POLICY_QUOTA (4L << 20)
#define KUBE_SLICE_QUOTA  (1L << 20)
/* These replace an object that exceeds its namespace's quota by a stub that fails closed. */
void kube_shrink_slice(struct arena *arena, void *record);
void kube_shrink_policy(struct arena *arena, void *record);

#endif
