// SPDX-License-Identifier: GPL-2.0
/* Tests which manifests a host accepts from other hosts. */
#include <errno.h>

#include "check.h"
#include "selftests/host/idle_env.h"
#include "sync/sync.h"

struct host {
	struct sync *sync;
	int64_t now;
	unsigned int kept; /* calls of policy_keep */
};

static uint64_t random_number(void *data)
{
	(void)data;
	return 1999;
}

static int policy_keep(void *data, const struct manifest *manifest, uint32_t writer)
{
	((struct host *)data)->kept++;
	(void)manifest;
	(void)writer;
	return 0;
}

static struct host host;
static struct sync_env env;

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

	host = (struct host){.now = 1};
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
	following();
	return check_done();
}
