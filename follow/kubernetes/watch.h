/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_KUBERNETES_WATCH_H
#define DFW_KUBERNETES_WATCH_H

/* Keeps a local cache (the store) in sync with the Kubernetes API server, by listing and then
 * watching each resource. */

#include "follow/kubernetes/store.h"
#include "common/system/http_client.h"

#define KUBE_ACCOUNT "/var/run/secrets/kubernetes.io/serviceaccount/"

struct follow;

struct kube_stream {
	struct kube_watch *watch;
	const struct kube_resource *resource;
	struct http_call *call;
	struct kube_table *table; /* this resource's objects in the store */
	struct kube_table listed; /* the objects received so far in a paginated listing */
	unsigned int version;	  /* index of the API version being requested */
	unsigned int misses;	  /* consecutive API versions that the server did not have */
	/* The custom resource is missing, so its CustomResourceDefinition is listed and watched. */
	bool awaits_definition;
	bool foreign; /* the server has the resource, but in no version that dfw supports */
	char *cursor; /* the listing's `continue` token, or the watch's last resourceVersion */
	bool whole;   /* the store has a complete listing, and each change up to `cursor` */
	bool watches;
	bool abandons_call; /* the watch is to be cancelled, which its own callback must not do */
	bool is_throttled;  /* the last answer had the status 429 */
	unsigned int page;  /* page size, in objects */
	unsigned int failures;
	int64_t due_ms;
	char refusal[256]; /* the message in the body of a refused watch */
	char why[256];	   /* why the store is out of date; "" during the first list */
};

struct kube_watch {
	struct http *http;
	/* has the bearer token; NULL if only a client certificate is used */
	const char *token_file;
	struct kube_store store;
	struct kube_stream streams[KUBE_KINDS];
	size_t nr_streams;
};

/* Without `pod_network`, only the resources of secondary networks are read. Returns 0 or fail(). */
int kube_watch_open(struct kube_watch *watch, const struct follow *follow, bool pod_network);
void kube_watch_close(struct kube_watch *watch);
/* Reads the service account's token again, since Kubernetes rotates it. Returns 0 or fail(). */
int kube_watch_authorize(const struct kube_watch *watch);

/* Processes responses and starts requests. Call it when http_fd() is readable, and after *wait_ms.
 * Returns 0 if the store is in sync, or fail(): -EINPROGRESS while a listing or watch is starting,
 * or while the server asks for patience. */
int kube_watch_serve(struct kube_watch *watch, long *wait_ms);

#endif
