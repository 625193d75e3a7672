/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_KUBERNETES_WATCH_H
#define DFW_KUBERNETES_WATCH_H

/* Keeps the store equal to the API server: it lists each resource, and then watches it. */

#include "store.h"
#include "http_client.h"

struct kube_stream {
	struct kube_watch *watch;
	const struct kube_resource *resource;
	struct http_call *call;
	struct kube_table *table; /* in the store */
	struct kube_table listed; /* the pages of a list so far */
	unsigned int version;	  /* index of the API version being requested */
	unsigned int misses;	  /* consecutive API versions that the server did not have */
	bool foreign; /* the server has the resource's group, but in none of the versions */
	char *cursor; /* the list's next page, or else the version that the watch has reached */
	bool whole;   /* the store is in sync with the server for this resource */
	bool watches;
	unsigned int page; /* page size, in objects */
	unsigned int failures;
	int64_t due_ms;
	char why[256]; /* why the store is out of date; "" during the first list */
};

struct kube_watch {
	struct http *http;
	const char *token_file; /* NULL: a certificate is enough */
	struct kube_store store;
	struct kube_stream streams[KUBE_KINDS];
	size_t nr_streams;
};

/* Without `pod_network`, only the resources of secondary networks are read. Returns 0 or fail(). */
int kube_watch_open(struct kube_watch *watch, struct http_config config, bool pod_network);
void kube_watch_close(struct kube_watch *watch);

/* Call it when http_fd() is readable, and after *wait_ms. Returns 0 if the store is whole,
 * -EINPROGRESS during the first lists, or else fail(). */
int kube_watch_serve(struct kube_watch *watch, long *wait_ms);

#endif
