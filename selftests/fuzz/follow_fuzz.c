// SPDX-License-Identifier: GPL-2.0
/*
 * Fuzzes the readers of libvirt, Proxmox VE and the container engines. Lines "---" divide the input
 * into files. The first letter selects the platform. 'l': a network, and a running and a defined
 * domain. 'p': cluster.fw, the rules of a guest and of its node or VNet, its configuration,
 * corosync.conf, and SDN's two files. 'c': an event, a container, and the answers that give an
 * engine's overview. 'w': the frames of a WebSocket. 'n': a CNI configuration. 's': a file
 * with Proxmox VE's options, and the text through which nodes join a cluster.
 * The rules of each object must be valid.
 */
#include <stdint.h>
#include <sys/mman.h>

#include "common/base/file.h"
#include "follow/containers/containers.h"
#include "follow/kubernetes/chain.h"
#include "follow/kubernetes/cni_cache.h"
#include "follow/libvirt/libvirt.h"
#include "follow/core/join.h"
#include "follow/core/loop.h"
#include "follow/proxmox/pve.h"
#include "ops/status/proxmox_node.h"
#include "common/system/websocket.h"

#define FILES 7

static void must_be_valid(const struct follow_object *object)
{
	_cleanup_(follow_free) struct follow follow = FOLLOW_INIT;
	const char *invalid;

	follow_put(&follow, "one", object);
	invalid = dict_get(&follow.objects, "one")->invalid;
	if (invalid) {
		fprintf(stderr, "%s\n", invalid);
		abort();
	}
}

static void fuzz_libvirt(const char *const *files)
{
	_cleanup_arena_ struct arena arena = {};
	struct libvirt_host host = {.profile = "p"};

	libvirt_network(&arena, &host, files[0]);
	must_be_valid(libvirt_domain(&arena, &host, files[1], files[2]));
}

static void fuzz_proxmox(const char *const *files)
{
	_cleanup_arena_ struct arena arena = {};
	struct pve_address address = {.dev = "vmbr0", .address = "10.0.0.1", .bits = 24};
	const struct pve_cluster cluster = {
		.node = "a",
		.rules = files[0],
		.profile = "p",
		.filters_node = true,
		.sdn = pve_sdn(&arena, files[5], files[5], files[6], NULL,
			       &(struct pve_address_list){}),
		.members =
			pve_read_members(&arena, "{\"nodelist\": {\"a\": {\"ip\": \"10.0.0.1\"}}}"),
		.corosync = files[4],
		.addresses = {.items = &address, .nr = 1},
		.nftables = strstr(files[2], "nftables") != NULL,
	};

	must_be_valid(pve_guest_object(&arena, &cluster,
				       &(struct pve_guest){"100", "a", false, true, files[3],
							   files[1], "10.0.0.1/24", "ftp", "pool",
							   cluster.nftables}));
	must_be_valid(pve_node_object(&arena, &cluster, "a", files[2]));
	must_be_valid(pve_router_object(&arena, &cluster, "a", files[2], "10.0.0.1/24"));
	must_be_valid(pve_vnet_object(&arena, &cluster, "v", files[2]));
}

/* No label may give a tag that dfwd refuses or that is dfw's own. */
static void must_be_tags(const struct string_map *tags)
{
	list_for_each (tag, tags) {
		_cleanup_spec_ struct vport_spec *spec = spec_new();

		if (strncmp(tag->key, "dfw-", 4) == 0 ||
		    spec_add_tag(spec, tag->key, tag->value) < 0)
			abort();
	}
}

static void fuzz_engine(const struct engine *engine, const char *const *files)
{
	struct link_event veth = {.ifindex = 2, .name = "veth0", .guest = true};
	_cleanup_arena_ struct arena arena = {};
	struct engine_overview overview = {};
	const struct container_host host = {
		.engine = engine, .overview = &overview, .devices = {.links = &veth, .nr = 1}};
	struct container container = {};
	struct follow_object object;
	json_t *json[FILES];

	for (size_t i = 0; i < FILES; i++)
		json[i] = platform_json_parse(arena_strdup(&arena, files[i]), strlen(files[i]));
	engine->decode_event(&arena, json[0]);
	for (size_t i = 0; engine->requests[i].path; i++)
		engine->requests[i].decode(&arena, json[2 + i], &overview);
	if (engine->decode_container(&arena, &overview, json[1], &container)) {
		must_be_tags(&container.tags);
		container.pid = 0; /* do not ask the kernel */
		object = container_object(&arena, &host, &container, NULL);
		must_be_valid(&object);
		object = engine_object(&arena, &host);
		must_be_valid(&object);
	}
	for (size_t i = 0; i < FILES; i++)
		json_decref(json[i]);
}

static bool read_frame(void *arena, const void *bytes, size_t nr)
{
	return arena_copy(arena, bytes, nr) != NULL;
}

static bool read_message(void *arena, const char *bytes, size_t nr)
{
	return read_frame(arena, bytes, nr);
}

static void fuzz_websocket(const char *bytes, size_t nr)
{
	_cleanup_arena_ struct arena arena = {};
	struct websocket socket = {.receive = read_message, .send = read_frame, .data = &arena};

	if (websocket_decode(&socket, bytes, nr / 2))
		websocket_decode(&socket, bytes + nr / 2, nr - nr / 2);
}

static void fuzz_cni_chain(const char *text)
{
	char folder[] = "/tmp/dfw-fuzz-XXXXXX", path[PATH_MAX];
	struct cni_chain chain = {.folder = folder, .instance = "default", .keeps_copy = true};

	if (!mkdtemp(folder))
		abort();
	snprintf(chain.entry_path, sizeof(chain.entry_path), "%s/entry", folder);
	snprintf(path, sizeof(path), "%s/10-pods.conf", folder);
	if (file_replace(path, text, strlen(text)) < 0)
		abort();
	/* The later calls read what the first one has written. */
	if (cni_chain_keep(&chain) == 0 && cni_chain_keep(&chain) == 0)
		cni_chain_leave(&chain);
	failure_forget();
	directory_remove(folder);
}

static void fuzz_cni_cache(const char *text)
{
	_cleanup_json_ json_t *cached = json_loads(text, 0, NULL);
	_cleanup_arena_ struct arena arena = {};
	struct kube_nic nic;

	cni_cache_decode(&arena, cached, &nic);
	failure_forget();
}

static int read_store(const struct join_store *store, struct arena *arena, const char **text)
{
	*text = arena_strdup(arena, store->data);
	return 0;
}

static void fuzz_setup(const char *const *files)
{
	const struct join_store store = {.place = "store", .data = files[1], .read = read_store};
	_cleanup_close_ int fd = memfd_create("options", MFD_CLOEXEC);
	char name[16];

	if (write(fd, files[0], strlen(files[0])) < 0)
		abort();
	snprintf(name, sizeof(name), "%d", fd);
	proxmox_switch("/proc/self/fd", name, "enable", false);
	/* This instance has no dfwsyncd, so the join ends once the text is decoded. */
	if (*files[1] && follow_join("fuzz-no-daemon", &store) == 0)
		abort();
	failure_forget();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
	_cleanup_free_ char *text = NULL;
	const char *files[FILES];
	char *rest;

	if (!bytes || !memchr("lpcwns", data[0], 6))
		return -1;
	log_set_level(LOG_CRIT);
	rest = text = strndup((const char *)data + 1, bytes - 1);
	for (size_t i = 0; i < FILES; i++) {
		files[i] = rest ?: "";
		rest = rest ? strstr(rest, "---\n") : NULL;
		if (rest) {
			*rest = '\0';
			rest += 4;
		}
	}
	if (data[0] == 'l') {
		fuzz_libvirt(files);
	} else if (data[0] == 'p') {
		fuzz_proxmox(files);
	} else if (data[0] == 'n') {
		fuzz_cni_chain(files[0]);
		fuzz_cni_cache(files[0]);
	} else if (data[0] == 's') {
		fuzz_setup(files);
	} else if (data[0] == 'w') {
		fuzz_websocket((const char *)data + 1, bytes - 1);
	} else {
		fuzz_engine(&docker_engine, files);
		fuzz_engine(&incus_engine, files);
		fuzz_engine(&podman_engine, files);
	}
	return 0;
}
