// SPDX-License-Identifier: GPL-2.0
/* Tests a host's writes to a shared store, and the manifests that it accepts from other hosts. See
 * S1-S5 and P1 in docs/sync-design.md. */
#include <errno.h>

#include "check.h"
#include "selftests/host/idle_env.h"
#include "sync/sync.h"

struct host {
	struct sync *sync;
	int64_t now;
	unsigned int commits;
	uint64_t revision; /* the revision of the last commit */
	struct manifest next;
	bool no_prepare; /* the datapath does not take it */
	unsigned int wanted;
	bool have; /* the objects */
	unsigned int told;
	int result;
	unsigned int kept; /* calls of policy_keep */
};

static uint64_t random_number(void *data)
{
	(void)data;
	return 1999; /* the longest jitter */
}

static void send_nowhere(void *data, uint32_t to, const void *bytes, size_t nr)
{
	(void)data;
	(void)to;
	(void)bytes;
	(void)nr;
}

static const uint8_t *object_get(void *data, const struct digest *name, uint32_t *nr)
{
	(void)name;
	*nr = 1;
	return ((struct host *)data)->have ? (const uint8_t *)"x" : NULL;
}

static int policy_prepare(void *data, const struct generation *generation)
{
	(void)generation;
	return ((struct host *)data)->no_prepare ? -EINVAL : 0;
}

static int policy_flip(void *data, uint32_t generation)
{
	(void)data;
	(void)generation;
	return 0;
}

static int policy_keep(void *data, const struct manifest *manifest, uint32_t writer)
{
	((struct host *)data)->kept++;
	(void)manifest;
	(void)writer;
	return 0;
}

static int policy_commit(void *data, uint64_t revision, const struct manifest *next)
{
	struct host *host = data;

	host->commits++;
	host->revision = revision;
	host->next = *next;
	return 0;
}

static void object_want(void *data, const struct digest *name)
{
	(void)name;
	((struct host *)data)->wanted++;
}

static void done(void *data, int result)
{
	struct host *host = data;

	host->told++;
	host->result = result;
}

static struct host host;
static struct sync_env env;

/* Host 2, alone, with all objects. */
static void begin(void)
{
	static const struct sync_config config = {
		.host = 2, .incarnation = 1, .name = "b", .address = "b", .shared_store = true};

	host = (struct host){.have = true, .now = 1};
	env = (struct sync_env){
		.data = &host,
		.random = random_number,
		.send = send_nowhere,
		.object_get = object_get,
		.policy_prepare = policy_prepare,
		.policy_flip = policy_flip,
		.policy_keep = policy_keep,
		.policy_commit = policy_commit,
		.object_want = object_want,
	};
	host.sync = sync_new(&config, with_idle_callbacks(&env), host.now);
	if (!host.sync || sync_start(host.sync))
		abort();
}

static void end(void)
{
	sync_free(host.sync);
}

static void run(int64_t ms)
{
	for (int64_t until = host.now + ms; host.now < until;) {
		host.now += 100;
		sync_tick(host.sync, host.now);
	}
}

static struct manifest manifest_of(uint32_t active, uint32_t prepared)
{
	return (struct manifest){.term = 1,
				 .active = {.number = active, .nr_objects = active > 0},
				 .prepared = {.number = prepared, .nr_objects = prepared > 0}};
}

static void learn(uint64_t revision, struct manifest manifest, uint32_t writer)
{
	sync_policy_learn(host.sync, host.now, revision, &manifest, writer);
}

static int cas(uint32_t expected, uint32_t number)
{
	struct generation_store store = sync_policy_store(host.sync);
	const struct generation next = {.number = number, .nr_objects = 1};

	return store.cas(store.data, expected, &next, done, &host);
}

static void writing(void)
{
	TEST("nothing is written before the store was read")
	{
		begin();
		CHECK(cas(0, 1) == -ENOTCONN);
		sync_policy_learn(host.sync, host.now, 0, NULL, 0);
		CHECK(cas(0, 1) == 0 && host.commits == 1 && host.revision == 0);
		CHECK(host.next.prepared.number == 1 && host.next.term == 1);
		end();
	}
	TEST("one write at a time, and its end is reported once")
	{
		begin();
		learn(7, manifest_of(5, 0), 1);
		CHECK(cas(5, 6) == 0 && host.revision == 7);
		CHECK(cas(5, 6) == -EBUSY && !host.told);
		sync_policy_committed(host.sync, host.now, -EAGAIN);
		sync_policy_committed(host.sync, host.now, 0);
		CHECK(host.told == 1 && host.result == -EAGAIN);
		end();
	}
	TEST("a generation is above all that are known, and names objects that are here")
	{
		begin();
		learn(7, manifest_of(5, 0), 1);
		CHECK(cas(4, 6) == -EAGAIN);
		CHECK(cas(5, 5) == -EINVAL);
		host.have = false;
		CHECK(cas(5, 6) == -ENOENT && !host.commits);
		end();
	}
	TEST("a takeover is refused with a shared store")
	{
		begin();
		CHECK(sync_policy_take_over(host.sync) == -EOPNOTSUPP);
		end();
	}
}

static void flipping(void)
{
	TEST("the host that staged a generation flips it when all live hosts have staged it")
	{
		begin();
		learn(7, manifest_of(5, 0), 1);
		run(200);
		cas(5, 6);
		learn(8, manifest_of(5, 6), 2);
		sync_policy_committed(host.sync, host.now, 0);
		run(300);
		CHECK(host.commits == 2 && host.revision == 8);
		CHECK(host.next.active.number == 6 && !host.next.prepared.number);
		CHECK(sync_policy_active(host.sync) == 5);
		learn(9, manifest_of(6, 0), 2);
		sync_policy_committed(host.sync, host.now, 0);
		run(200);
		CHECK(sync_policy_active(host.sync) == 6);
		end();
	}
	TEST("another host's generation is flipped after waiting 15 to 17 s for that host")
	{
		begin();
		learn(7, manifest_of(5, 6), 1);
		run(15000);
		CHECK(!host.commits);
		run(2100);
		CHECK(host.commits == 1 && host.revision == 7 && host.next.active.number == 6);
		end();
	}
	TEST("a flip that fails is tried again, with a pause")
	{
		begin();
		learn(7, manifest_of(5, 6), 2);
		run(200);
		CHECK(host.commits == 1);
		sync_policy_committed(host.sync, host.now, -EHOSTUNREACH);
		run(900);
		CHECK(host.commits == 1);
		run(2200);
		CHECK(host.commits == 2);
		end();
	}
	TEST("a generation that could not be staged here is not flipped here, and gives way "
	     "after 20 s")
	{
		begin();
		host.no_prepare = true;
		learn(7, manifest_of(0, 6), 1);
		run(19000);
		CHECK(!host.commits && cas(0, 7) == -EAGAIN);
		run(1100);
		CHECK(cas(0, 7) == 0 && host.next.prepared.number == 7);
		end();
	}
}

static void mending(void)
{
	TEST("a store that is behind gets this host's manifest back within 3 s")
	{
		begin();
		learn(7, manifest_of(5, 0), 1);
		learn(3, manifest_of(4, 0), 1);
		run(900);
		CHECK(!host.commits && sync_counters(host.sync)->store_behind == 1);
		run(2200);
		CHECK(host.commits == 1 && host.revision == 3 && host.next.active.number == 5);
		CHECK(sync_policy_active(host.sync) == 5);
		end();
	}
	TEST("so does one that has nothing, or nothing that can be followed")
	{
		begin();
		learn(7, manifest_of(5, 0), 1);
		sync_policy_learn(host.sync, host.now, 9, NULL, 0);
		run(3100);
		CHECK(host.commits == 1 && host.revision == 9);
		end();
	}
	TEST("...unless another host has repaired it first")
	{
		begin();
		learn(7, manifest_of(5, 0), 1);
		sync_policy_learn(host.sync, host.now, 9, NULL, 0);
		learn(10, manifest_of(5, 0), 3);
		run(5000);
		CHECK(!host.commits);
		end();
	}
	TEST("a host without a manifest repairs nothing")
	{
		begin();
		sync_policy_learn(host.sync, host.now, 0, NULL, 0);
		run(5000);
		CHECK(!host.commits);
		end();
	}
	TEST("if two manifests conflict, each host keeps its own until the next")
	{
		struct manifest other = manifest_of(5, 0);

		begin();
		learn(7, manifest_of(5, 0), 1);
		other.active.objects[0].bytes[0] = 1;
		learn(9, other, 1);
		run(5000);
		CHECK(!host.commits && sync_counters(host.sync)->forks == 1);
		CHECK(cas(5, 6) == 0 && host.revision == 9);
		end();
	}
}

static void fetching(void)
{
	TEST("the store is asked for an object that is not here, and asked again")
	{
		begin();
		host.have = false;
		learn(7, manifest_of(5, 0), 1);
		run(300);
		CHECK(host.wanted == 1 && !sync_policy_active(host.sync));
		run(8000);
		CHECK(host.wanted >= 2);
		host.have = true;
		sync_policy_object(host.sync, host.now);
		run(200);
		CHECK(sync_policy_active(host.sync) == 5);
		end();
	}
}

#define OPERATOR 1
#define MEMBER	 3

static const struct sync_config local_store = {
	.host = 2, .incarnation = 1, .name = "b", .address = "b"};

static bool is_operator(void *data, uint32_t id)
{
	(void)data;
	return id == OPERATOR;
}

/* Gives a new core a manifest entry of `origin`, as a message or as a part of the registry file.
 * Returns whether the core follows the manifest. */
static bool follows_entry(uint32_t origin, struct slice value, bool from_file)
{
	uint8_t bytes[WIRE_DATAGRAM], *start;
	struct writer packet;

	packet_begin(&packet, bytes, sizeof(bytes));
	start = tlv_begin(&packet, MESSAGE_ENTRIES);
	put_entries_head(&packet, &(struct entries_head){.origin = origin});
	put_entry_record(&packet, &(struct entry_record){
					  .kind = ENTRY_POLICY, .version = 1, .value = value});
	tlv_end(&packet, start);

	host = (struct host){.have = true, .now = 1};
	env = (struct sync_env){.data = &host,
				.random = random_number,
				.policy_keep = policy_keep,
				.policy_writer = is_operator};
	host.sync = sync_new(&local_store, with_idle_callbacks(&env), host.now);
	if (!host.sync || sync_start(host.sync))
		abort();
	if (from_file)
		sync_load(host.sync, bytes, writer_used(&packet));
	else
		sync_on_message(host.sync, host.now, origin, bytes, writer_used(&packet));
	run(200);
	end();
	return host.kept > 0;
}

static void following(void)
{
	TEST("a manifest from the network or the registry file counts only if an operator wrote it")
	{
		const struct manifest manifest = manifest_of(5, 0);
		uint8_t value[ENTRY_VALUE_MAX];
		uint16_t nr;

		CHECK(manifest_encode(&manifest, value, &nr) == 0);
		for (int from_file = 0; from_file < 2; from_file++) {
			CHECK(follows_entry(OPERATOR, (struct slice){value, nr}, from_file));
			CHECK(!follows_entry(MEMBER, (struct slice){value, nr}, from_file));
			for (uint16_t length = 0; length < nr; length++)
				CHECK(!follows_entry(OPERATOR, (struct slice){value, length},
						     from_file));
		}
	}
	TEST("a core does not start without a callback that another host can trigger")
	{
		env.policy_keep = NULL;
		host.sync = sync_new(&local_store, &env, 0);
		CHECK(!host.sync);
		end();
	}
}

int main(void)
{
	writing();
	flipping();
	mending();
	fetching();
	following();
	return check_done();
}
