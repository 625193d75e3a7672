// SPDX-License-Identifier: GPL-2.0
/* Creates or joins a cluster through a platform's store. The first node stores a reusable
 * invitation. Each later node takes a number and admits itself, even while the first is down. */
#include <libgen.h>
#include <sys/mman.h>

#include "ops/cluster/cluster_contact.h"
#include "libdfw/control/request.h"
#include "ops/policy/revisions.h"
#include "ops/rpc/instance.h"
#include "common/system/tool.h"
#include "common/base/clock.h"
#include "common/base/file.h"
#include "follow/core/join.h"
#include "follow/core/values.h"

#define PATIENCE_NS  (30 * SECOND_NS)
#define POLL_MS	     500
#define OUTPUT_BYTES (1 << 20)

#define SHARED_CLUSTER_FIELDS(F)                                                              \
	F(optional_string, founder, OPERATOR, "the node with the CA; null: none, or by hand") \
	F(optional_string, invitation, OPERATOR, "null until the cluster is created")         \
	F(u32, nr_admitted, OPERATOR, "the last number that was taken for the invitation")    \
	F(string_map, hosts, OPERATOR, "the members' addresses")
RECORD_DECLARE(shared_cluster, SHARED_CLUSTER_FIELDS);
RECORD_DEFINE(shared_cluster, SHARED_CLUSTER_FIELDS);

struct joining {
	struct arena *arena;
	const char *instance;
	const struct join_store *store;
	const char *text; /* as last read or written */
	struct shared_cluster shared;
};

static int read_shared(struct joining *join)
{
	_cleanup_json_ json_t *json = NULL;
	const int r = join->store->read(join->store, join->arena, &join->text);

	join->shared = (struct shared_cluster){};
	if (r < 0 || !*join->text)
		return r;
	json = json_loads(join->text, 0, NULL);
	if (!json || record_decode(shared_cluster, json, join->arena, &join->shared) < 0)
		return fail(-EBADMSG, "%s is damaged", join->store->place);
	return 0;
}

static int write_shared(struct joining *join)
{
	_cleanup_json_ json_t *json = record_encode(shared_cluster, &join->shared);
	_cleanup_free_ char *text = must_have(json_dumps(json, JSON_COMPACT));
	const char *old = join->text;

	join->text = arena_strdup(join->arena, text);
	if (streq(old, text))
		return 0;
	return join->store->replace(join->store, old, text);
}

const char *join_command(struct arena *arena, const char *instance, const char *input,
			 const char *const *words)
{
	_cleanup_close_ int in = memfd_create("input", MFD_CLOEXEC);
	_cleanup_close_ int out = memfd_create("output", MFD_CLOEXEC);
	_cleanup_free_ char *output = NULL;
	const char *all[20] = {"dfwctl", "-i", instance, "cluster"};
	char self[PATH_MAX] = "";
	size_t bytes;

	if (readlink("/proc/self/exe", self, sizeof(self) - 1) > 0)
		all[0] = arena_printf(arena, "%s/dfwctl", dirname(self));
	for (size_t i = 0; words[i]; i++)
		all[4 + i] = words[i];
	if (pwrite(in, input, strlen(input), 0) >= 0 && tool_run(all, in, out) == 0 &&
	    lseek(out, 0, SEEK_SET) == 0 &&
	    file_read_stream(out, OUTPUT_BYTES, &output, &bytes) == 0)
		return arena_copy(arena, output, bytes);
	fail(-EIO, "`dfwctl cluster %s` has failed", words[0]);
	return NULL;
}

/* Claims the store first, so that two nodes that begin together create only one cluster. */
static int found_cluster(struct joining *join)
{
	const struct join_store *store = join->store;
	int r;

	join->shared = (struct shared_cluster){.founder = store->name};
	r = write_shared(join);
	if (r < 0)
		return r;
	if (join_command(join->arena, join->instance, "",
			 WORDS("init", "--name", store->name, "--address", store->address))) {
		printf("This node has created the dfw cluster. The others join through %s.\n",
		       store->place);
		return 0;
	}
	if (!in_cluster(join->instance))
		store->replace(store, join->text, "");
	return -EIO;
}

static int use_invitation(struct joining *join, const char *peers)
{
	const struct join_store *store = join->store;
	const char *number = arena_printf(join->arena, "%u", ++join->shared.nr_admitted);
	struct policy_generation own = {};
	int r = revisions_base(join->instance, join->arena, &own);

	if (r == 0 && own.policy.generation)
		return fail(-EEXIST,
			    "the cluster's policy would replace this node's own: to accept that, "
			    "run `dfwctl cluster invite` on %s, and `dfwctl cluster join` here",
			    join->shared.founder);
	if (r == 0)
		r = write_shared(join);
	if (r < 0)
		return r;
	if (join_command(join->arena, join->instance, join->shared.invitation,
			 WORDS("join", "-", "--force", "--name", store->name, "--number", number,
			       "--address", store->address, "--via", peers))) {
		puts("This node has joined the dfw cluster.");
		return 0;
	}
	if (in_cluster(join->instance))
		return fail(-EHOSTUNREACH, "this node does not reach its cluster");
	return -EIO;
}

static int become_member(struct joining *join)
{
	const struct shared_cluster *shared = &join->shared;
	const char *name = join->store->name, *peers = "";

	list_for_each (host, &shared->hosts)
		if (!streq(host->key, name))
			peers = arena_printf(join->arena, "%s,%s", host->value, peers);
	if (!*peers && streq(string_or(shared->founder, name), name))
		return found_cluster(join);
	if (!shared->founder)
		return fail(-EPERM, "the other nodes' cluster was created by hand: add this node "
				    "with `dfwctl cluster invite` and `dfwctl cluster join`");
	if (!shared->invitation)
		return fail(-ESTALE,
			    "node %s has not finished creating the cluster: repeat its setup, or "
			    "remove %s if that node is lost",
			    shared->founder, join->store->place);
	return use_invitation(join, peers);
}

/* Stores this member's address. The node with the CA also renews the invitation, whose key may be
 * old, and takes the founder's place if the CA has moved. */
static int announce_member(struct joining *join)
{
	const struct join_store *store = join->store;
	struct shared_cluster *shared = &join->shared;
	char path[PATH_MAX];

	if (shared->founder && access(state_path(join->instance, "ca/ca.key", path), F_OK) == 0) {
		shared->founder = store->name;
		shared->invitation = join_command(join->arena, join->instance, "",
						  WORDS("invite", "nodes", "--reusable"));
		shared->nr_admitted = 0;
		if (!shared->invitation)
			return -EIO;
	}
	*list_push(join->arena, &shared->hosts) =
		(struct string_entry){store->name, store->address};
	keyed_sort(&shared->hosts);
	return write_shared(join);
}

/* A node that was installed again meets its former self, which still owns the vports. */
static int check_members(struct joining *join)
{
	_cleanup_json_ json_t *reply = json_object();
	const struct dfw_context context = {.instance = join->instance, .reply = reply};
	_cleanup_free_ char *name = own_host_name(join->instance);
	struct cluster_status cluster = {};
	int r = cluster_contact_check(join->instance);

	if (r == 0)
		r = operation_invoke(cluster_status, &context, join->arena, NULL, &cluster);
	list_for_each (host, &cluster.hosts)
		if (!host->self && !host->revoked && streq(host->host, name))
			return fail(
				-EEXIST,
				"the cluster has an earlier host %s: run `dfwctl cluster forget "
				"%u` on the node with the CA",
				name, host->id);
	return r;
}

/* Runs a step on the store's latest text, and repeats it for a while if it returns `transient`. */
static int persist(struct joining *join, int (*step)(struct joining *join), int transient)
{
	const uint64_t end_ns = monotonic_ns() + PATIENCE_NS;

	for (;; sleep_ms(POLL_MS)) {
		int r;

		failure_forget();
		r = read_shared(join);
		if (r == 0)
			r = step(join);
		if (r != transient || monotonic_ns() >= end_ns)
			return r;
	}
}

int follow_join(const char *instance, const struct join_store *store)
{
	_cleanup_arena_ struct arena arena = {};
	struct joining join = {.arena = &arena, .instance = instance, .store = store};
	int r = read_shared(&join);

	if (r < 0)
		return r;
	if (daemon_running(instance, DFWSYNCD) <= 0) {
		if (*join.text || in_cluster(instance))
			return fail(-ENOTCONN, "the cluster needs dfwsyncd: install dfw-sync, and "
					       "run `systemctl start dfwsyncd`");
		puts("Warning: dfwsyncd does not run, so this node knows neither the flows nor the "
		     "tags of\nother nodes. Install dfw-sync, and repeat the setup.");
		return 0;
	}
	if (!in_cluster(instance))
		r = persist(&join, become_member, -ESTALE);
	if (r == 0)
		r = persist(&join, check_members, -EHOSTUNREACH);
	if (r == 0)
		r = persist(&join, announce_member, -ESTALE);
	if (r == -EHOSTUNREACH)
		printf("No other node of the dfw cluster answers; at least one must be up.\n%s\n"
		       "If that cluster no longer exists, run `dfwctl cluster leave`, and remove "
		       "%s.\n",
		       store->port_advice, store->place);
	return r;
}
