/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOW_MEMBERSHIP_H
#define DFW_FOLLOW_MEMBERSHIP_H

/*
 * Makes the nodes of Kubernetes one cluster. Each node asks for its certificate by a
 * CertificateSigningRequest. A few pods with another service account are the CA. Three objects,
 * which the chart creates empty, have the name CLUSTER_OBJECT:
 *
 *	Secret		the CA's state, with a reusable invitation; only the CA's pods read it
 *	ConfigMap	the roster: for each Node, the identity that it should have
 *	Lease		names the CA's pod that is active
 *
 * The ConfigMap dfw-policy has the chart's value `policy`, which the active pod applies.
 *
 * See "Kubernetes" in docs/dev/sync-design.md. Functions that return an int return 0 or fail().
 */

#include "follow/core/loop.h"
#include "follow/kubernetes/watch.h"
#include "common/system/tool.h"
#include "sync/secure/invitation.h"

#define CLUSTER_OBJECT	 "dfw-cluster"
#define SIGNER_NAME	 "dfw.internal/node"
#define REQUESTS_PATH	 "/apis/certificates.k8s.io/v1/certificatesigningrequests"
#define PEM_BEGIN	 "\n-----BEGIN CERTIFICATE-----\n"
#define TURN_S		 2
#define POLICY_ERROR_KEY "POLICY" /* in the roster: why the chart's policy is not applied */
#define CA_WORKER_KEY	 "WORKER" /* in the roster: the active CA's node, if it is not selected */

struct membership {
	struct follow *follow;
	struct kube_watch api; /* only its connection is used */
	const char *namespace, *node, *address;
	char cluster_folder[PATH_MAX];
	struct arena arena;   /* of one turn */
	unsigned int pause_s; /* until the next turn; TURN_S unless the turn sets it */
	bool is_ending;	      /* this is the last turn */
};

/* `dfw-follow --join` and `dfw-follow --ca`. They run until SIGTERM. */
int membership_join(struct follow *follow);
int membership_serve_ca(struct follow *follow);

/* ---- turns.c --------------------------------------------------------------------------------- */

/* Repeats `turn` until SIGTERM, and logs its failures. */
int membership_run(struct follow *follow, int (*turn)(struct membership *m, void *data),
		   void *data);

/* Calls of the API server. The last two send *object, and replace it by the stored version. Objects
 * last for the turn. -ENOENT: the object does not exist; -ESTALE: it has changed meanwhile. */
int kube_get(struct membership *m, const char *path, json_t **object);
int kube_create(struct membership *m, const char *path, json_t **object);
int kube_update(struct membership *m, const char *path, json_t **object);
/* Returns the path of CLUSTER_OBJECT, for example with "api/v1" and "secrets". */
const char *kube_cluster_object(struct membership *m, const char *group, const char *resource);
/* The API has binary fields in base64. Invalid input is decoded to "". */
const char *kube_encode(struct membership *m, const void *bytes, size_t nr);
const char *kube_decode(struct membership *m, const char *base64);

/* ---- node.c ---------------------------------------------------------------------------------- */

/* Runs `dfwctl cluster WORDS`. */
int membership_command(struct membership *m, const char *input, const char *const *words);
/* Returns an IP address with the cluster's port, or "" if it is invalid. */
const char *membership_endpoint(struct membership *m, const char *address);
/* Returns a host's entry in the roster. */
const char *membership_entry(struct membership *m, const struct uuid *cluster, uint32_t id);
/* Prepares this node for a new identity: it leaves its cluster, if it is in one. Fails if that
 * would discard a cluster or a policy that the operator has set up. A founder keeps its policy. */
int membership_reset(struct membership *m, bool founds);

/* ---- requests.c ------------------------------------------------------------------------------ */

/* A node whose request the API server has vouched for. */
struct applicant {
	const char *node, *address;
	struct request request;
	bool is_operator;
};

/* Whether a Node's labels match the selector in that setting, such as "a=b,c,!d". */
bool membership_selects(struct membership *m, const char *setting, const json_t *node);
/* Whether a Node is to be an operator host. This one is, since it has the CA's key. */
bool membership_is_operator(struct membership *m, const json_t *node);

/* Returns the name that a Node has as a host. */
const char *membership_host_name(struct membership *m, const char *node);
bool kube_request_is_open(const json_t *csr);
/* Returns why a request has been refused, or NULL. */
const char *kube_request_refusal(const json_t *csr);
/* -EPERM: the request does not come from dfw's pod on the node that it names. */
int kube_request_verify(struct membership *m, const json_t *csr, struct applicant *applicant);
int kube_request_refuse(struct membership *m, json_t *csr, const char *reason);
int kube_request_grant(struct membership *m, json_t *csr, const struct invitation *invitation);

/* ---- lease.c --------------------------------------------------------------------------------- */

#define LEASE_S 15

struct lease {
	char version[64];    /* its resourceVersion, as last seen */
	uint64_t changed_ns; /* when that was first seen */
	bool is_held;	     /* it names this pod */
};

/* Renews the Lease, or takes it if it is free. Gives it up unless it `is_wanted`. */
int lease_update(struct membership *m, struct lease *lease, bool is_wanted);

#endif
