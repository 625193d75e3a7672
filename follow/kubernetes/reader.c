// SPDX-License-Identifier: GPL-2.0
/* Connects dfw-follow to Kubernetes. Pods and policies come from the API server. The CNI plugin
 * dfw-cni reports each new NIC over a Unix socket, and is told whether its vport is filtering.
 *
 * The chain is the list of plugins in the pod network's CNI configuration. */
#include <ifaddrs.h>
#include <limits.h>
#include <netdb.h>
#include <poll.h>
#include <sodium.h>
#include <sys/epoll.h>
#include <sys/inotify.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

#include "libdfw/control/request.h"
#include "libdfw/model/vports/links.h"
#include "ops/policy/policy_follow.h"
#include "ops/vports/uplink_records.h"
#include "ops/status/followers.h"
#include "ops/rpc/instance.h"
#include "follow/kubernetes/chain.h"
#include "common/base/clock.h"
#include "follow/kubernetes/cni_cache.h"
#include "common/base/file.h"
#include "follow/core/loop.h"
#include "follow/kubernetes/notices.h"
#include "common/encoding/record_file.h"
#include "common/base/log.h"
#include "follow/kubernetes/translate.h"
#include "follow/kubernetes/watch.h"

#define NICS_FILE  FOLLOWER_RUN_FOLDER "/cni-nics.json"
#define CACHE_NS   (5 * SECOND_NS) /* between two readings of the runtime's cache */
#define RELOAD_S   2		   /* the time that a runtime gets to load a changed chain */
#define DNS_DEVICE "nodelocaldns"  /* NodeLocal DNSCache answers at its addresses */
#define NIC_ID_LEN 128
#define CALLERS	   64
#define REQUEST_MS 100 /* timeout for reading a request; dfw-cni retries if it expires */

#define CNI_ANSWER_FIELDS(F) \
	F(optional_string, error, VIEWER, "why the vport does not enforce", .omit_empty = true)
RECORD_DECLARE(cni_answer, CNI_ANSWER_FIELDS);
RECORD_DEFINE(cni_answer, CNI_ANSWER_FIELDS);
MAP_DECLARE(kube_nic);
MAP_DEFINE(kube_nic);

struct cni_caller {
	int fd;
	char id[NIC_ID_LEN];
	bool is_judged; /* see must_close_services() */
};

struct kubernetes {
	struct kube_watch watch;
	struct translation *translation;
	char node[256];
	bool pod_network;
	bool awaits_policy; /* nothing is filtered before the operator's policy has come */
	bool whole;	    /* the last read succeeded, so all changes have been translated */
	int epoll;
	int listener;
	struct sockaddr_un address;
	bool unsaved; /* the NICs have changed since they were saved to `nics_path` */
	char nics_path[PATH_MAX];
	struct cni_caller callers[CALLERS];
	size_t nr_callers;
	struct cni_chain chain; /* its folder is NULL if this process leaves the chain alone */
	int cni_events;		/* inotify, for the chain and the runtime's cache */
	uint64_t chain_due_ns;
	uint64_t cache_due_ns;
	uint64_t blocks_due_ns;
	uint64_t dns_due_ns;
	bool has_guards; /* the core has the guards for the present NICs */
};

/* ---- NICs ------------------------------------------------------------------------------------ */

/* Opens the socket for dfw-cni, unless another follower has it, as when --print runs beside the
 * service. */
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

/* Replies to dfw-cni and closes the connection. `error` is NULL if the vport is filtering. */
static void answer_cni(int fd, const char *error)
{
	const struct cni_answer answer = {.error = error};
	_cleanup_json_ json_t *json = record_encode(cni_answer, &answer);
	_cleanup_free_ char *text = must_have(json_dumps(json, JSON_COMPACT));

	send(fd, text, strlen(text), MSG_NOSIGNAL | MSG_DONTWAIT);
	close(fd);
}

static int receive_nic(int fd, struct arena *arena, struct kube_nic *nic)
{
	_cleanup_json_ json_t *json = NULL;
	char packet[DFW_CNI_BYTES];
	ssize_t bytes;

	poll(&(struct pollfd){fd, POLLIN, 0}, 1, REQUEST_MS);
	bytes = recv(fd, packet, sizeof(packet), 0);
	if (bytes > 0)
		json = platform_json_parse(packet, (size_t)bytes);
	if (record_decode(kube_nic, json, arena, nic) < 0 || !*nic->container || !*nic->interface ||
	    !*nic->dev)
		return fail(-EINVAL, "the request is not valid");
	return 0;
}

/* Whether the NIC is in the pod network, and another program filters that. */
static bool is_left_to_others(const struct kubernetes *kube, const struct kube_nic *nic)
{
	return !kube->pod_network && streq(nic->network, POD_NETWORK);
}

static int check_nic(const struct kubernetes *kube, struct kube_nic *nic)
{
	const struct kube_pod *pod = kube_pod_of(&kube->watch.store, nic);

	if (!streq(nic->network, POD_NETWORK) && !kube_network_valid(nic->network))
		return fail(-EINVAL, "\"network\" must be NAMESPACE/NAME, not \"%s\"",
			    nic->network);
	if (!pod)
		return fail(-ENOENT, KUBE_UNKNOWN_POD, nic->namespace, nic->pod);
	if (!streq(pod->node, kube->node))
		return fail(-EINVAL, "the pod is on the node %s, but dfw-follow has node=%s",
			    pod->node, kube->node);
	/* The UID keeps a later pod of the same name from getting this NIC. Prefer the UID that the
	 * container runtime has supplied: for a static pod the API has only the mirror pod's UID,
	 * which changes if the mirror pod is recreated. */
	if (!*nic->uid)
		nic->uid = pod->uid;
	return 0;
}

/* Checks and stores a NIC, and writes its id. Returns 0 or fail(). */
static int take_nic(struct follow *follow, struct kubernetes *kube, struct kube_nic nic,
		    char id[NIC_ID_LEN])
{
	char bridge[DEVICE_NAME_LEN] = "";
	const struct kube_nic *known;
	struct link_event link;
	int r = check_nic(kube, &nic);

	if (r < 0)
		return r;
	snprintf(id, NIC_ID_LEN, "%.64s/%.16s", nic.container, nic.interface);
	r = links_get(nic.ifindex, &link);
	if (r < 0)
		return fail_errno(r, "%s", nic.dev);
	if (link.unfit)
		return fail(-EINVAL, "%s %s", nic.dev, link.unfit);
	links_name(link.bridge, bridge);
	nic.bridge = bridge;
	known = dict_get(&kube->watch.store.nics, id);
	nic.class = known ? known->class : kube_class_of(kube->translation, &nic);
	nic.launcher = known ? known->launcher : (struct kube_launcher){};
	/* A CNI CHECK or a retry changes nothing, but must be answered from the vport's current
	 * state. */
	if (kube_store_nic(&kube->watch.store, id, &nic))
		kube->unsaved = true;
	else
		follow_forget_vports(follow);
	return 0;
}

/* Handles a request of dfw-cni. `away` is NULL, or the reason why no pod can start now. Returns 0
 * or fail(). The caller's id stays empty if its NIC needs no vport. */
static int take_request(struct follow *follow, struct kubernetes *kube, struct cni_caller *caller,
			const char *away)
{
	_cleanup_arena_ struct arena arena = {};
	struct kube_nic nic;
	const int r = receive_nic(caller->fd, &arena, &nic);

	if (away)
		return fail(-EAGAIN, "%s", away);
	caller->id[0] = '\0';
	caller->is_judged = false;
	if (r < 0 || is_left_to_others(kube, &nic))
		return r;
	if (streq(nic.network, POD_NETWORK))
		kube_notice_set(follow, NOTICE_BYPASS, NULL);
	return take_nic(follow, kube, nic, caller->id);
}

static void accept_callers(struct follow *follow, struct kubernetes *kube, const char *away)
{
	for (size_t tries = 0; tries < CALLERS && kube->nr_callers < CALLERS; tries++) {
		struct cni_caller *caller = &kube->callers[kube->nr_callers];
		int r;

		caller->fd = accept4(kube->listener, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
		if (caller->fd < 0)
			return;
		r = take_request(follow, kube, caller, away);
		if (r < 0)
			answer_cni(caller->fd, failure_text(r));
		else if (!*caller->id)
			answer_cni(caller->fd, NULL);
		else
			kube->nr_callers++;
		failure_forget();
	}
}

/* Forgets the NICs whose devices no longer exist. */
static void forget_unplugged_nics(struct kubernetes *kube)
{
	char name[DEVICE_NAME_LEN];
	struct link_event link;

	dict_for_each (nic, &kube->watch.store.nics) {
		if (links_name(nic->ifindex, name) || links_get(nic->ifindex, &link) != -ENODEV)
			continue;
		kube_store_nic(&kube->watch.store, dict_key(nic), NULL);
		kube->unsaved = true;
	}
}

/* Saves the NICs that dfw-cni has reported, so that they survive a restart. */
static int save_nics(struct kubernetes *kube)
{
	_cleanup_json_ json_t *json = NULL;
	int r;

	if (!kube->unsaved || kube->listener < 0)
		return 0;
	json = json_object();
	dict_for_each (nic, &kube->watch.store.nics)
		json_object_set_new(json, dict_key(nic), record_encode(kube_nic, nic));
	r = json_save(kube->nics_path, json, JSON_COMPACT);
	if (r < 0)
		return fail_errno(r, "%s", kube->nics_path);
	kube->unsaved = false;
	return 0;
}

static int load_nics(struct kubernetes *kube)
{
	_cleanup_arena_ struct arena arena = {};
	_cleanup_json_ json_t *json = NULL;
	struct kube_nic_map nics;

	if (access(kube->nics_path, F_OK) < 0 && errno == ENOENT)
		return 0;
	json = json_load_file(kube->nics_path, 0, NULL);
	if (!json || record_decode(kube_nic_map, json, &arena, &nics) < 0)
		return fail(-EINVAL, "%s cannot be read", kube->nics_path);
	list_for_each (entry, &nics)
		kube_store_nic(&kube->watch.store, entry->key, &entry->value);
	return 0;
}

/* ---- No pod without a vport ------------------------------------------------------------------ */

/* Returns false if the settings leave the CNI configuration to somebody else. */
static bool find_chain(const struct follow *follow, struct cni_chain *chain)
{
	const char *folder = follow_setting(follow, "cni", "/etc/cni/net.d");

	if (streq(folder, "none") || !streq(follow_setting(follow, "networks", "all"), "all"))
		return false;
	chain->folder = folder;
	chain->keeps_copy = streq(follow_setting(follow, "cni-copy", "no"), "yes");
	chain->instance = follow_instance(follow);
	state_path(chain->instance, FOLLOWERS_FOLDER "/" KUBE_FOLLOWER ".cni", chain->entry_path);
	return true;
}

static bool take_cni_events(const struct kubernetes *kube)
{
	char events[4096];
	bool has_any = false;

	while (read(kube->cni_events, events, sizeof(events)) > 0)
		has_any = true;
	return has_any;
}

/* A new node has no configuration yet, but then it has no pods either. */
static void check_chain_folder(struct follow *follow, const struct kubernetes *kube)
{
	_cleanup_arena_ struct arena arena = {};
	struct follow_object object = {};

	if (kube->chain.is_configured || dict_size(&kube->watch.store.nics) == 0) {
		follow_remove(follow, "CNI folder");
		return;
	}
	strings_add(&arena, &object.errors,
		    "it has no configuration although pods run: set cni.confDir to the folder of "
		    "the container runtime");
	follow_put(follow, "CNI folder", &object);
}

static void expect_cni_calls(struct kube_store *store)
{
	const time_t since = time(NULL) + RELOAD_S;
	struct tm parts;

	if (store->has_pod_network && !*store->chained_since)
		strftime(store->chained_since, sizeof(store->chained_since), "%FT%TZ",
			 gmtime_r(&since, &parts));
}

/* Puts dfw-cni back into the chain if it is missing. The check runs after each inotify event, and
 * every second in case the folder is new and not yet watched. */
static void keep_chain(struct follow *follow, struct kubernetes *kube)
{
	_cleanup_arena_ struct arena arena = {};
	struct follow_object object = {};
	int r;

	if (!kube->chain.folder || monotonic_ns() < kube->chain_due_ns)
		return;
	kube->chain_due_ns = monotonic_ns() + SECOND_NS;
	inotify_add_watch(kube->cni_events, kube->chain.folder,
			  IN_MOVE | IN_DELETE | IN_CLOSE_WRITE);
	r = cni_chain_keep(&kube->chain);
	if (r < 0) {
		strings_add(&arena, &object.errors,
			    arena_printf(&arena, "cannot keep dfw-cni in the chain: %s",
					 failure_text(r)));
		failure_forget();
		/* Discard the inotify events that the failed attempt has caused, or it would be
		 * retried in a busy loop. */
		take_cni_events(kube);
	}
	follow_put(follow, "CNI configuration", &object);
	check_chain_folder(follow, kube);
}

/* Returns a pattern for the names that a CNI plugin gives its veths, such as "veth*" for
 * veth1a2b3c4d, or NULL. Plugins append hexadecimal digits to at least three letters. */
static const char *veth_pattern(struct arena *arena, const char *name)
{
	size_t length = strlen(name);

	while (length > 3 && strchr("0123456789abcdef", name[length - 1]))
		length--;
	length = MIN(length, strspn(name, "abcdefghijklmnopqrstuvwxyz"));
	if (length < 3 || !name[length])
		return NULL;
	return arena_printf(arena, "%.*s*", (int)length, name);
}

/* Guards the pod network: a device that is named and connected like those that dfw-cni reports is
 * blocked unless it has a vport. A pod that has started without dfw-cni is thus cut off rather than
 * unfiltered. */
static void put_guards(struct follow *follow, struct kubernetes *kube)
{
	_cleanup_arena_ struct arena arena = {};
	_cleanup_dict_ struct string_set seen = {};
	struct follow_object object = {};

	dict_for_each (nic, &kube->watch.store.nics) {
		const struct port_guard guard = {.bridge = nic->bridge,
						 .ports = veth_pattern(&arena, nic->dev)};

		if (!kube->pod_network || !streq(nic->network, POD_NETWORK) || !guard.ports)
			continue;
		if (string_set_add(&seen, arena_printf(&arena, "%s %s", guard.bridge, guard.ports)))
			*list_push(&arena, &object.guards) = guard;
	}
	follow_put(follow, "guards", &object);
	kube->has_guards = true;
}

static int leave_kubernetes(struct follow *follow)
{
	struct cni_chain chain;

	if (!find_chain(follow, &chain))
		return 0;
	return cni_chain_leave(&chain);
}

/* ---- The reader ------------------------------------------------------------------------------ */

static void report_unknown_version(struct follow *follow, const struct kube_stream *stream)
{
	const struct kube_resource *resource = stream->resource;
	_cleanup_arena_ struct arena arena = {};
	struct follow_object object = {};

	if (!stream->foreign) {
		follow_remove(follow, resource->name);
		return;
	}
	strings_add(&arena, &object.errors,
		    arena_printf(&arena,
				 "the API server has no %s of a version that dfw knows, so these "
				 "objects are not followed: serve %s, or upgrade dfw",
				 resource->kind, resource->versions[0]));
	follow_put(follow, resource->name, &object);
}

static void hand_over(void *follow, const char *name, const struct follow_object *object)
{
	if (object)
		follow_put(follow, name, object);
	else
		follow_remove(follow, name);
}

static bool guards_block(const struct port_guard_list *guards, const struct kube_nic *nic)
{
	char bridge[DEVICE_NAME_LEN] = "";
	struct link_event link;

	if (links_get(nic->ifindex, &link) < 0 || link.on == LINK_ON_OVS)
		return false;
	links_name(link.bridge, bridge);
	list_for_each (guard, guards)
		if (streq(guard->bridge, bridge) && device_name_matches(guard->ports, nic->dev) &&
		    !string_list_has(&guard->trust, nic->dev))
			return true;
	return false;
}

/* A pod that is younger than the chain or the guard proves that the runtime bypasses dfw-cni. */
static void note_bypass(const struct follow *follow, const struct kube_store *store,
			const struct kube_nic *nic)
{
	const struct kube_pod *pod = kube_pod_of(store, nic);
	_cleanup_arena_ struct arena arena = {};

	if (!streq(nic->network, POD_NETWORK) || !follow_is_daemon(follow))
		return;
	if (!nic->was_running || kube_is_younger_than_chain(store, pod))
		kube_notice_set(follow, NOTICE_BYPASS,
				arena_printf(&arena, "pod %s has started without it", pod->key));
}

/* Takes the NICs that dfw-cni has not reported. A pod that remains without one is reported. */
static void take_cached_nics(struct follow *follow, struct kubernetes *kube)
{
	const char *folder = follow_setting(follow, "cni-cache", NULL);
	_cleanup_dict_ struct string_set devices = {};
	_cleanup_arena_ struct arena arena = {};
	const struct follower_guards own = {.name = KUBE_FOLLOWER};
	struct port_guard_list guards;
	struct kube_nic_list cached;
	char id[NIC_ID_LEN];

	if (!folder || monotonic_ns() < kube->cache_due_ns)
		return;
	if (follow_query(follow, followed_guards, &arena, &own, &guards) < 0) {
		failure_forget();
		return;
	}
	kube->cache_due_ns = monotonic_ns() + CACHE_NS;
	inotify_add_watch(kube->cni_events, arena_printf(&arena, "%s/results", folder),
			  IN_CLOSE_WRITE | IN_MOVED_TO);
	/* A NIC's class comes from the translation. */
	kube_translate(kube->translation, hand_over, follow);
	dict_for_each (nic, &kube->watch.store.nics)
		string_set_add(&devices, nic->dev);
	cached = cni_cache_read(&arena, folder);
	list_for_each (nic, &cached) {
		if (dict_has(&devices, nic->dev) || is_left_to_others(kube, nic))
			continue;
		nic->was_running = !guards_block(&guards, nic);
		if (take_nic(follow, kube, *nic, id) < 0)
			continue;
		string_set_add(&devices, nic->dev);
		note_bypass(follow, &kube->watch.store, nic);
	}
	failure_forget();
}

static void list_tested_labels(void *state, const struct string_map *guest, struct string_set *keys)
{
	const struct kubernetes *kube = state;
	const char *namespace = guest ? string_map_get(guest, NAMESPACE_TAG) : NULL;

	kube_tested_labels(kube->translation, namespace, keys);
}

static void report_conflicts(struct follow *follow, const struct service_denial_list *denials)
{
	_cleanup_arena_ struct arena arena = {};
	struct follow_object object = {};

	list_for_each (denial, denials) {
		if (denial->doubt)
			strings_add(&arena, &object.warnings,
				    arena_printf(&arena,
						 "%s is closed, since the rule %s may deny an "
						 "endpoint by its host name, DSCP or source port: "
						 "allow the endpoint in an earlier rule to open it",
						 denial->key, denial->doubt));
		if (denial->conflict)
			strings_add(&arena, &object.errors,
				    arena_printf(&arena,
						 "%s: the rule %s it the Service: change that to "
						 "`pass`, or put it first",
						 denial->key, denial->conflict));
	}
	if (object.errors.nr > 0 || object.warnings.nr > 0)
		follow_put(follow, "denied endpoints", &object);
	else
		follow_remove(follow, "denied endpoints");
}

/* Pauses between its runs, so that many endpoints do not slow each round down. */
static void close_denied_services(struct follow *follow, struct kubernetes *kube)
{
	const uint64_t began_ns = monotonic_ns();
	_cleanup_arena_ struct arena arena = {};
	struct block_answer answer;

	if (began_ns < kube->blocks_due_ns)
		return;
	if (kube_ask_for_denials(follow, kube->translation, NULL, &arena, &answer) < 0)
		return failure_forget();
	kube->blocks_due_ns = began_ns + MIN(20 * (monotonic_ns() - began_ns), 10 * SECOND_NS);
	kube_block_endpoints(kube->translation, &answer.blocked);
	kube_close_services(kube->translation, &answer.denials);
	kube_translate(kube->translation, hand_over, follow);
	report_conflicts(follow, &answer.denials);
}

static void find_dns_cache(struct kubernetes *kube)
{
	_cleanup_arena_ struct arena arena = {};
	struct string_list addresses = {};
	struct ifaddrs *all = NULL;
	char text[NI_MAXHOST];

	if (monotonic_ns() < kube->dns_due_ns)
		return;
	kube->dns_due_ns = monotonic_ns() + SECOND_NS;
	if (links_index(DNS_DEVICE) && getifaddrs(&all) < 0)
		return;
	for (const struct ifaddrs *one = all; one; one = one->ifa_next)
		if (streq(one->ifa_name, DNS_DEVICE) && one->ifa_addr &&
		    getnameinfo(one->ifa_addr, sizeof(struct sockaddr_in6), text, sizeof(text),
				NULL, 0, NI_NUMERICHOST) == 0)
			strings_add(&arena, &addresses, arena_strdup(&arena, text));
	if (all)
		freeifaddrs(all);
	kube_set_dns_cache(kube->translation, &addresses);
}

/* The operator's policy may ask for monitor mode. A node that filters already does not wait. */
static bool must_await_policy(struct follow *follow, struct kubernetes *kube)
{
	_cleanup_arena_ struct arena arena = {};
	struct change_counters active = {};

	if (!kube->awaits_policy)
		return false;
	follow_query(follow, follower_changes, &arena, NULL, &active);
	kube->awaits_policy = !active.generation && !follow_tiers_present(follow);
	failure_forget();
	return kube->awaits_policy;
}

static int read_kubernetes(struct follow *follow, void *state)
{
	struct kubernetes *kube = state;
	char why[512];
	long wait_ms;
	int r;

	kube_notices_put(follow);
	if (must_await_policy(follow, kube))
		return fail(-EINPROGRESS, "it waits for dfwd to have the operator's policy");
	if (take_cni_events(kube))
		kube->chain_due_ns = kube->cache_due_ns = 0;
	keep_chain(follow, kube);
	expect_cni_calls(&kube->watch.store);
	r = kube_watch_serve(&kube->watch, &wait_ms);
	kube->whole = false;
	follow_wake_in(follow, wait_ms);
	listen_for_cni(kube);
	if (r < 0) {
		snprintf(why, sizeof(why), "%s", failure_text(r));
		accept_callers(follow, kube, why);
		return fail(r, "%s", why);
	}
	accept_callers(follow, kube, NULL);
	forget_unplugged_nics(kube);
	find_dns_cache(kube);
	take_cached_nics(follow, kube);
	if (kube_note_launchers(kube->translation))
		kube->unsaved = true;
	if (kube->unsaved || !kube->has_guards)
		put_guards(follow, kube);
	r = save_nics(kube);
	if (r < 0)
		return r;
	kube_translate(kube->translation, hand_over, follow);
	if (kube_take_policy_change(kube->translation))
		follow_review_labels(follow);
	close_denied_services(follow, kube);
	for (size_t i = 0; i < kube->watch.nr_streams; i++)
		report_unknown_version(follow, &kube->watch.streams[i]);
	kube->whole = true;
	return 0;
}

/* dfwd can judge a pod's calls to Services only once the pod has its vport. If some are denied, the
 * pod waits one more round for the rules that close them. */
static bool must_close_services(struct follow *follow, struct kubernetes *kube, const char *id)
{
	_cleanup_arena_ struct arena arena = {};
	struct block_answer answer;
	const int r = kube_ask_for_denials(follow, kube->translation, id, &arena, &answer);

	if (r == 0 && answer.denials.nr == 0)
		return false;
	kube->blocks_due_ns = 0;
	follow_wake_in(follow, 0);
	return true;
}

static void answer_callers(struct follow *follow, void *state)
{
	struct kubernetes *kube = state;
	size_t nr_waiting = 0;

	for (size_t i = 0; i < kube->nr_callers; i++) {
		struct cni_caller caller = kube->callers[i];
		const char *id = kube_vport_id(kube->translation, caller.id);
		const char *error = "dfw-follow cannot save the NIC, or has lost the API server";

		if (kube->whole)
			error = follow_vport_unready(follow, id);
		if (!error && !caller.is_judged && must_close_services(follow, kube, id)) {
			caller.is_judged = true;
			kube->callers[nr_waiting++] = caller;
			continue;
		}
		answer_cni(caller.fd, error);
	}
	kube->nr_callers = nr_waiting;
}

static int check_yes_or_no(const struct follow *follow, const char *key)
{
	const char *value = follow_setting(follow, key, "no");

	if (!streq(value, "yes") && !streq(value, "no"))
		return fail(-EINVAL, "%s=%s: give yes or no", key, value);
	return 0;
}

static int open_kubernetes(struct follow *follow, void **state)
{
	const char *networks = follow_setting(follow, "networks", "all");
	struct kubernetes *kube = must_have(calloc(1, sizeof(*kube)));
	char host[HOST_NAME_MAX + 1] = "";
	int r;

	*state = kube;
	kube->listener = -1;
	kube->cni_events = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
	kube->epoll = epoll_create1(EPOLL_CLOEXEC);
	kube->pod_network = strcmp(networks, "all") == 0;
	if (!kube->pod_network && strcmp(networks, "secondary") != 0)
		return fail(-EINVAL, "networks=%s: give all or secondary", networks);
	if (check_yes_or_no(follow, "cni-copy") < 0 || check_yes_or_no(follow, "await-policy") < 0)
		return -EINVAL;
	kube->awaits_policy = streq(follow_setting(follow, "await-policy", "no"), "yes");
	gethostname(host, sizeof(host) - 1);
	snprintf(kube->node, sizeof(kube->node), "%s", follow_setting(follow, "node", host));
	kube->address.sun_family = AF_UNIX;
	snprintf(kube->address.sun_path, sizeof(kube->address.sun_path), DFW_CNI_SOCKET,
		 follow_instance(follow));
	run_path(follow_instance(follow), NICS_FILE, kube->nics_path);
	if (sodium_init() < 0)
		return -EIO;
	r = load_nics(kube);
	if (r == 0)
		r = kube_watch_open(&kube->watch, follow, kube->pod_network);
	if (r < 0)
		return r;
	kube->translation = kube_translation_new(&kube->watch.store, kube->node);
	if (epoll_ctl(kube->epoll, EPOLL_CTL_ADD, http_fd(kube->watch.http),
		      &(struct epoll_event){.events = EPOLLIN}) < 0)
		return fail_errno(-errno, "cannot watch the API server");
	/* Without inotify the chain is still examined every second. */
	epoll_ctl(kube->epoll, EPOLL_CTL_ADD, kube->cni_events,
		  &(struct epoll_event){.events = EPOLLIN});
	if (follow_is_daemon(follow))
		find_chain(follow, &kube->chain);
	if (kube->pod_network)
		follow_infer_guards(follow);
	else if (follow_is_daemon(follow))
		kube_notice_set(follow, NOTICE_BYPASS, NULL);
	follow_wake_on(follow, kube->epoll);
	return 0;
}

static void close_kubernetes(void *state)
{
	struct kubernetes *kube = state;

	kube_translation_free(kube->translation);
	kube_watch_close(&kube->watch);
	cleanup_close(&kube->listener);
	cleanup_close(&kube->cni_events);
	cleanup_close(&kube->epoll);
	free(kube);
}

const struct follow_reader kubernetes_follower = {
	.name = KUBE_FOLLOWER,
	.settings = "server ca token certificate key node networks cni cni-copy cni-cache "
		    "await-policy namespace address pod nodes operators",
	.knows_devices = true,
	.open = open_kubernetes,
	.read = read_kubernetes,
	.tested_labels = list_tested_labels,
	.after_round = answer_callers,
	.close = close_kubernetes,
	.leave = leave_kubernetes,
};
