// SPDX-License-Identifier: GPL-2.0
/* The reader of Kubernetes. The API server tells of pods and policies, and dfw-cni of NICs. */
#include <limits.h>
#include <poll.h>
#include <sodium.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

#include "api/control/request.h"
#include "api/model/links.h"
#include "file.h"
#include "follow/core/follow.h"
#include "log.h"
#include "translate.h"
#include "watch.h"

#define ACCOUNT	   "/var/run/secrets/kubernetes.io/serviceaccount/"
#define NICS_FILE  "cni-nics.json"
#define CALLERS	   64
#define REQUEST_MS 100 /* dfw-cni sends its request at once, and tries again if that is late */

struct cni_caller {
	int fd;
	char id[128];
};

struct kubernetes {
	struct kube_watch watch;
	struct translation *translation;
	char node[256];
	bool pod_network;
	bool whole; /* the loop has the objects as they are */
	int epoll;
	int listener;
	struct sockaddr_un address;
	json_t *nics; /* {id of its vport: the request of dfw-cni} */
	bool unsaved;
	char nics_path[PATH_MAX];
	struct cni_caller callers[CALLERS];
	size_t nr_callers;
};

/* ---- NICs ----------------------------------------------------------------------------------- */

/* Leaves the socket to a follower that has it, as with --print beside the service. */
static void listen_for_cni(struct kubernetes *kube)
{
	const struct sockaddr *address = (const struct sockaddr *)&kube->address;
	_cleanup_close_ int fd = -1;

	if (kube->listener >= 0 && access(kube->address.sun_path, F_OK) == 0)
		return;
	cleanup_close(&kube->listener);
	fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd < 0 || connect(fd, address, sizeof(kube->address)) == 0 || errno == EAGAIN)
		return;
	unlink(kube->address.sun_path);
	if (bind(fd, address, sizeof(kube->address)) == 0 &&
	    chmod(kube->address.sun_path, 0600) == 0 && listen(fd, CALLERS) == 0 &&
	    epoll_ctl(kube->epoll, EPOLL_CTL_ADD, fd, &(struct epoll_event){.events = EPOLLIN}) ==
		    0)
		kube->listener = TAKE_FD(fd);
}

/* `error` is NULL if the vport enforces. Closes the connection. */
static void answer_cni(int fd, const char *error)
{
	_cleanup_json_ json_t *answer =
		error ? json_pack("{s:o}", "error",
				  json_string(error) ?: json_string("it is refused"))
		      : json_object();
	_cleanup_free_ char *text = json_dumps(answer, JSON_COMPACT);

	if (text)
		send(fd, text, strlen(text), MSG_NOSIGNAL | MSG_DONTWAIT);
	close(fd);
}

static int check_nic(const struct kubernetes *kube, json_t *nic)
{
	const char *network = json_text_or(nic, "network", "");
	const json_t *pod;

	if (!json_text(nic, "container") || !json_text(nic, "interface") || !json_text(nic, "dev"))
		return fail(-EINVAL, "the request is not valid");
	if (strcmp(network, POD_NETWORK) == 0 && !kube->pod_network)
		return fail(-EINVAL, "dfw-follow runs with networks=secondary");
	if (strcmp(network, POD_NETWORK) != 0 && !kube_network_valid(network))
		return fail(-EINVAL, "\"network\" must be NAMESPACE/NAME, not \"%s\"", network);
	pod = kube_pod_of(kube->watch.store, nic);
	if (!pod)
		return -ENOENT;
	if (strcmp(json_text(pod, "node"), kube->node) != 0)
		return fail(-EINVAL, "the pod is on the node %s, but dfw-follow has node=%s",
			    json_text(pod, "node"), kube->node);
	/* A later pod of this name is another one. But a static pod may get a new mirror. */
	return *json_text_or(nic, "uid", "")
		       ? 0
		       : json_object_set(nic, "uid", json_object_get(pod, "uid"));
}

/* `away` is NULL, or the reason why no pod can start now. */
static void hear_cni(struct follow *follow, struct kubernetes *kube, const char *away)
{
	for (size_t tries = 0; tries < CALLERS && kube->nr_callers < CALLERS; tries++) {
		struct cni_caller *caller = &kube->callers[kube->nr_callers];
		_cleanup_json_ json_t *nic = NULL;
		char packet[DFW_CNI_BYTES];
		const json_t *known;
		ssize_t bytes;
		int r;

		caller->fd = accept4(kube->listener, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
		if (caller->fd < 0)
			return;
		poll(&(struct pollfd){caller->fd, POLLIN, 0}, 1, REQUEST_MS);
		bytes = recv(caller->fd, packet, sizeof(packet), 0);
		nic = bytes > 0 ? kube_parse(packet, (size_t)bytes) : NULL;
		r = away ? -EAGAIN : check_nic(kube, nic);
		if (r < 0) {
			answer_cni(caller->fd, away ?: failure_text(r));
			failure_forget();
			continue;
		}
		snprintf(caller->id, sizeof(caller->id), "%.64s/%.16s", json_text(nic, "container"),
			 json_text(nic, "interface"));
		known = json_object_get(kube->nics, caller->id);
		json_object_set(nic, "class",
				known ? json_object_get(known, "class")
				      : kube_class_of(kube->translation, nic));
		/* A CHECK or a second try needs the vport's present state. */
		if (json_equal(nic, known))
			follow_forget_vports(follow);
		else
			kube->unsaved = true;
		json_object_set(kube->nics, caller->id, nic);
		kube->nr_callers++;
	}
}

/* A NIC lasts as long as its device. The file lets a new follower go on with the NICs. */
static int save_nics(struct kubernetes *kube)
{
	_cleanup_free_ char *text = NULL;
	char name[DEVICE_NAME_LEN];
	const char *id;
	json_t *nic;
	size_t bytes;
	void *next;
	int r;

	json_object_foreach_safe (kube->nics, next, id, nic) {
		struct link_event link;

		r = links_name((uint32_t)json_number(nic, "ifindex"), name)
			    ? 0
			    : links_get((uint32_t)json_number(nic, "ifindex"), &link);
		if (r == -ENODEV)
			kube->unsaved |= json_object_del(kube->nics, id) == 0;
	}
	if (kube->unsaved)
		json_object_set(kube->watch.changes, KUBE_NICS, json_true());
	if (!kube->unsaved || kube->listener < 0)
		return 0;
	text = json_compact(kube->nics, &bytes);
	r = text ? file_replace(kube->nics_path, text, bytes) : -ENOMEM;
	kube->unsaved = r < 0;
	return r < 0 ? fail_errno(r, "%s", kube->nics_path) : 0;
}

/* ---- The reader ------------------------------------------------------------------------------ */

static void name_foreign_versions(struct follow *follow, const struct kube_watch *watch)
{
	for (size_t i = 0; i < watch->nr_streams; i++) {
		const struct kube_resource *resource = watch->streams[i].resource;

		if (!watch->streams[i].foreign)
			follow_remove(follow, resource->name);
		else
			follow_put(
				follow, resource->name,
				json_pack("{s:[o]}", "warnings",
					  json_sprintf(
						  "the API server has /%s, but no %s of a version "
						  "that dfw knows: its policies are not followed",
						  resource->group, resource->kind)));
	}
}

static int read_kubernetes(struct follow *follow, void *state)
{
	struct kubernetes *kube = state;
	_cleanup_json_ json_t *objects = NULL;
	char why[512];
	long wait_ms;
	int r = kube_watch_serve(&kube->watch, &wait_ms);

	snprintf(why, sizeof(why), "%s",
		 r == -EINPROGRESS ? "dfw-follow waits for the API server" : failure_text(r));
	follow_wake_in(follow, wait_ms);
	listen_for_cni(kube);
	hear_cni(follow, kube, r < 0 ? why : NULL);
	r = r < 0 ? fail(r, "%s", why) : save_nics(kube);
	kube->whole = r == 0;
	if (r < 0)
		return r;
	objects = kube_translate(kube->translation, kube->watch.changes);
	json_renew(&kube->watch.changes);
	EACH_MEMBER (object, objects)
		if (json_is_null(object))
			follow_remove(follow, KEY_OF(object));
		else
			follow_put(follow, KEY_OF(object), json_incref(object));
	name_foreign_versions(follow, &kube->watch);
	return 0;
}

static void answer_callers(struct follow *follow, void *state)
{
	struct kubernetes *kube = state;

	for (size_t i = 0; i < kube->nr_callers; i++)
		answer_cni(kube->callers[i].fd,
			   !kube->whole ? "dfw-follow cannot save the NIC"
					: follow_vport_unready(follow, kube->callers[i].id));
	kube->nr_callers = 0;
}

/* JSON that lacks a part could be a policy that allows more. */
static void *allocate_or_end(size_t bytes)
{
	void *memory = malloc(bytes);

	if (!memory)
		abort();
	return memory;
}

static int open_api_server(struct kubernetes *kube, const struct follow *follow)
{
	const char *host = getenv("KUBERNETES_SERVICE_HOST"), *server, *error;
	const char *certificate = follow_setting(follow, "certificate", NULL);
	char url[300] = "";

	if (host)
		snprintf(url, sizeof(url), strchr(host, ':') ? "https://[%s]:%s" : "https://%s:%s",
			 host, getenv("KUBERNETES_SERVICE_PORT") ?: "443");
	server = follow_setting(follow, "server", url);
	error = strncmp(server, "https://", 8) == 0 ? http_url_error(server) : "it is missing";
	if (error)
		return fail(-EINVAL, "give server=https://HOST:PORT: %s", error);
	kube->watch.token_file =
		follow_setting(follow, "token", certificate ? NULL : ACCOUNT "token");
	return kube_watch_open(&kube->watch,
			       (struct http_config){
				       .urls = &server,
				       .nr_urls = 1,
				       .ca_file = follow_setting(follow, "ca", ACCOUNT "ca.crt"),
				       .certificate_file = certificate,
				       .key_file = follow_setting(follow, "key", certificate),
			       },
			       kube->pod_network);
}

static int open_kubernetes(struct follow *follow, void **state)
{
	const char *networks = follow_setting(follow, "networks", "all");
	struct kubernetes *kube = calloc(1, sizeof(*kube));
	char host[HOST_NAME_MAX + 1] = "";
	int r;

	if (!kube)
		return -ENOMEM;
	*state = kube;
	json_set_alloc_funcs(allocate_or_end, free);
	kube->listener = -1;
	kube->epoll = epoll_create1(EPOLL_CLOEXEC);
	kube->pod_network = strcmp(networks, "all") == 0;
	if (!kube->pod_network && strcmp(networks, "secondary") != 0)
		return fail(-EINVAL, "networks=%s: give all or secondary", networks);
	gethostname(host, sizeof(host) - 1);
	snprintf(kube->node, sizeof(kube->node), "%s", follow_setting(follow, "node", host));
	kube->address.sun_family = AF_UNIX;
	snprintf(kube->address.sun_path, sizeof(kube->address.sun_path), DFW_CNI_SOCKET,
		 follow_instance(follow));
	run_path(follow_instance(follow), NICS_FILE, kube->nics_path);
	kube->nics = access(kube->nics_path, F_OK) < 0 && errno == ENOENT
			     ? json_object()
			     : json_load_file(kube->nics_path, 0, NULL);
	if (!json_is_object(kube->nics))
		return fail(-EINVAL, "%s cannot be read", kube->nics_path);
	r = sodium_init() < 0 ? -EIO : open_api_server(kube, follow);
	if (r < 0)
		return r;
	kube->translation = kube_translation_new(kube->watch.store, kube->nics, kube->node);
	json_object_set(kube->watch.changes, KUBE_NICS, json_true());
	if (epoll_ctl(kube->epoll, EPOLL_CTL_ADD, http_fd(kube->watch.http),
		      &(struct epoll_event){.events = EPOLLIN}) < 0)
		return fail_errno(-errno, "cannot watch the API server");
	follow_wake_on(follow, kube->epoll);
	return 0;
}

static void close_kubernetes(void *state)
{
	struct kubernetes *kube = state;

	kube_translation_free(kube->translation);
	kube_watch_close(&kube->watch);
	json_decref(kube->nics);
	cleanup_close(&kube->listener);
	cleanup_close(&kube->epoll);
	free(kube);
}

const struct follow_reader kubernetes_follower = {
	.name = KUBE_FOLLOWER,
	.settings = "server ca token certificate key node networks",
	.knows_devices = true,
	.open = open_kubernetes,
	.read = read_kubernetes,
	.settled = answer_callers,
	.close = close_kubernetes,
};
