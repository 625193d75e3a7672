// SPDX-License-Identifier: GPL-2.0
#include <errno.h>

#include "selftests/support/check.h"
#include "sync/members.h"
#include "sync/registry.h"
#include "common/base/util.h"

static uint64_t no_random(void *data)
{
	(void)data;
	return 4;
}

static void no_change(void *data, const struct entry *entry)
{
	(void)entry;
	if (data)
		++*(unsigned int *)data;
}

static void no_member(void *data, const struct member *member)
{
	(void)data;
	(void)member;
}

static uint32_t proven_from;

static bool is_proven(void *data, uint32_t host)
{
	(void)data;
	return host >= proven_from;
}

static const struct sync_env env = {.random = no_random};

struct host {
	struct gossip gossip;
	struct registry registry;
	unsigned int changes;
};

static void host_init(struct host *host, uint32_t id)
{
	memset(host, 0, sizeof(*host));
	gossip_init(&host->gossip, &env);
	registry_init(&host->registry, &host->gossip, id, 1ULL << 32);
	host->registry.changed = no_change;
	host->registry.data = &host->changes;
}

static struct uuid vport(uint8_t number)
{
	return (struct uuid){{number}};
}

static void put(struct host *host, uint8_t number, uint64_t counter, uint32_t id)
{
	registry_put(&host->registry, ENTRY_VPORT, vport(number), epoch_next(counter << 24, 0, id),
		     (struct slice){(const uint8_t *)"x", 1});
}

/* Passes one TLV of `origin`, with the entries after version `known`, to another registry. */
static bool pass(const struct host *from, struct host *to, uint32_t origin, uint64_t known)
{
	uint8_t bytes[WIRE_FRAME];
	struct writer writer;
	struct reader reader, value;
	uint16_t type;

	writer_init(&writer, bytes, sizeof(bytes));
	if (!registry_put_delta(registry_origin(&from->registry, origin), &known, &writer))
		return false;
	reader_init(&reader, bytes, writer_used(&writer));
	if (!tlv_next(&reader, &type, &value) || registry_on_entries(&to->registry, value) < 0)
		return false;
	registry_apply_floors(&to->registry);
	return true;
}

static uint64_t known(const struct host *host, uint32_t origin)
{
	const struct origin *found = registry_origin(&host->registry, origin);

	return found ? found->known : 0;
}

static struct host a, b, c;

static void delta_once(void)
{
	TEST("a delta brings the missing entries, once")
	{
		host_init(&a, 1);
		host_init(&b, 2);
		put(&a, 1, 1, 1);
		put(&a, 2, 1, 1);
		CHECK(pass(&a, &b, 1, 0));
		CHECK(known(&b, 1) == known(&a, 1));
		CHECK(registry_owner(&b.registry, vport(2)) && b.changes == 2);
		CHECK(pass(&a, &b, 1, 0) && b.changes == 2);
		CHECK(!pass(&a, &b, 1, known(&b, 1)));
	}
}

static void early_entries(void)
{
	TEST("entries that come early are used, but known does not jump over the gap")
	{
		uint64_t before = known(&b, 1), gap;

		put(&a, 3, 1, 1);
		gap = known(&a, 1);
		put(&a, 4, 1, 1);
		CHECK(pass(&a, &b, 1, gap));
		CHECK(registry_owner(&b.registry, vport(4)) && known(&b, 1) == before);
		CHECK(!registry_owner(&b.registry, vport(3)));
		CHECK(pass(&a, &b, 1, before));
		CHECK(known(&b, 1) == known(&a, 1) && registry_owner(&b.registry, vport(3)));
	}
}

static void deletes(void)
{
	TEST("a delete reaches hosts that have the entry and hosts that never had it")
	{
		registry_delete(&a.registry, ENTRY_VPORT, vport(1));
		host_init(&c, 3);
		CHECK(pass(&a, &b, 1, known(&b, 1)) && pass(&b, &c, 1, 0));
		CHECK(!registry_owner(&b.registry, vport(1)) &&
		      !registry_owner(&c.registry, vport(1)));
		CHECK(known(&c, 1) == known(&a, 1));
	}
}

static void rebase_forgets(void)
{
	TEST("a rebase removes all earlier entries, however long the host was away")
	{
		registry_put(&a.registry, ENTRY_HOST, (struct uuid){0}, 0, (struct slice){0});
		CHECK(pass(&a, &b, 1, known(&b, 1)));
		for (uint8_t i = 2; i <= 4; i++)
			registry_delete(&a.registry, ENTRY_VPORT, vport(i));
		put(&a, 9, 1, 1);
		registry_rebase(&a.registry);
		CHECK(registry_origin(&a.registry, 1)->nr == 2);
		/* b hears nothing of the deletes: their tombstones are gone. */
		CHECK(pass(&a, &b, 1, known(&b, 1)));
		CHECK(registry_origin(&b.registry, 1)->nr == 2 &&
		      registry_owner(&b.registry, vport(9)));
		CHECK(!registry_owner(&b.registry, vport(2)) &&
		      !registry_owner(&b.registry, vport(4)));
	}
}

static void higher_epoch(void)
{
	TEST("the higher epoch owns the vport, in any order of arrival")
	{
		registry_free(&c.registry);
		host_init(&c, 3);
		put(&c, 9, 2, 3);
		CHECK(pass(&c, &a, 3, 0) && pass(&c, &b, 3, 0));
		CHECK(registry_owner(&a.registry, vport(9))->origin->host == 3);
		CHECK(registry_owner(&b.registry, vport(9))->origin->host == 3);
	}
}

static void foreign_epoch(void)
{
	TEST("an epoch that names a host other than its origin is ignored")
	{
		registry_put(&c.registry, ENTRY_VPORT, vport(9), epoch_next(100ULL << 24, 0, 1),
			     (struct slice){0});
		CHECK(pass(&c, &b, 3, known(&b, 3)));
		CHECK(registry_owner(&b.registry, vport(9))->origin->host == 1);
	}
}

static void forgotten_incarnation(void)
{
	TEST("a host that forgot its number of starts overtakes itself")
	{
		static struct host reborn;

		host_init(&reborn, 1);
		registry_put(&reborn.registry, ENTRY_HOST, (struct uuid){0}, 0, (struct slice){0});
		CHECK(known(&reborn, 1) < known(&b, 1));
		CHECK(pass(&b, &reborn, 1, 0));
		CHECK(known(&reborn, 1) > known(&b, 1));
		CHECK(pass(&reborn, &b, 1, known(&b, 1)));
		CHECK(known(&b, 1) == known(&reborn, 1) &&
		      registry_origin(&b.registry, 1)->nr == 1);
		registry_free(&reborn.registry);
	}
	TEST("a host notices the lower versions of another start with its incarnation")
	{
		static struct host twin;

		gossip_init(&twin.gossip, &env);
		registry_init(&twin.registry, &twin.gossip, 1, (1ULL << 32) + 1000);
		CHECK(registry_overtake(&twin.registry, (1ULL << 32) - 1) == 0);
		CHECK(!twin.registry.overtaken);
		CHECK(registry_overtake(&twin.registry, (1ULL << 32) + 5) == 0);
		CHECK(twin.registry.overtaken);
		registry_free(&twin.registry);
	}
}

static int verdict_on_signatures;

static int verify(void *data, uint32_t origin, const struct entry_record *record, const void *bytes,
		  size_t nr)
{
	(void)data, (void)origin, (void)record, (void)bytes, (void)nr;
	return verdict_on_signatures;
}

static void claimed_versions(void)
{
	TEST("an entry that hides its origin's newest one is gossiped again")
	{
		static struct host origin, clone, peer;

		host_init(&origin, 1);
		host_init(&clone, 1);
		host_init(&peer, 2);
		for (uint8_t number = 9; number > 0; number--)
			put(&clone, number, 1, 1);
		CHECK(pass(&clone, &peer, 1, registry_origin(&clone.registry, 1)->known - 1));
		put(&origin, 2, 1, 1);
		CHECK(pass(&origin, &peer, 1, 0) && peer.gossip.nr == 0);
		put(&origin, 1, 1, 1);
		CHECK(pass(&origin, &peer, 1, 0) && peer.gossip.nr == 1);
		registry_free(&origin.registry);
		registry_free(&clone.registry);
		registry_free(&peer.registry);
	}
	TEST("a peer's word makes a host republish only a few times; its own signature always does")
	{
		static const struct sync_env verifying = {.random = no_random,
							  .entry_verify = verify};
		static struct host victim, other;

		host_init(&victim, 1);
		host_init(&other, 1);
		victim.gossip.env = &verifying;
		put(&victim, 1, 1, 1);
		verdict_on_signatures = -EKEYREJECTED;
		registry_overtake(&victim.registry, UINT64_MAX / 2);
		CHECK(known(&victim, 1) < UINT64_MAX / 1024);
		for (int i = 0; i < 50; i++) {
			registry_overtake(&victim.registry, known(&victim, 1) + 1);
			other.registry.last_version = MAX(known(&victim, 1), known(&other, 1));
			put(&other, 1, 1, 1);
			pass(&other, &victim, 1, 0);
		}
		CHECK(victim.changes < 10);
		verdict_on_signatures = 0;
		CHECK(pass(&other, &victim, 1, 0) && known(&victim, 1) > known(&other, 1));
		registry_free(&victim.registry);
		registry_free(&other.registry);
	}
}

/* A restored host may repeat a version, and a stolen one may do so on purpose. */
static void repeated_version(void)
{
	TEST("a version names one entry, also if the entries come early")
	{
		static struct host one, twin, reader;
		const struct origin *origin;
		uint64_t gap;

		host_init(&one, 1);
		host_init(&twin, 1);
		host_init(&reader, 2);
		put(&one, 1, 1, 1);
		put(&twin, 1, 1, 1);
		gap = known(&one, 1);
		put(&one, 2, 1, 1);
		put(&twin, 3, 1, 1);
		CHECK(pass(&one, &reader, 1, gap) && pass(&twin, &reader, 1, gap));
		put(&one, 2, 2, 1);
		CHECK(pass(&one, &reader, 1, gap));
		origin = registry_origin(&reader.registry, 1);
		CHECK(origin->nr == 1 && origin->entries[0]->version == known(&one, 1));
		registry_free(&one.registry);
		registry_free(&twin.registry);
		registry_free(&reader.registry);
	}
}

static void count_deletion(void *data, const struct entry *entry)
{
	if (entry->deleted)
		++*(unsigned int *)data;
}

static void rebase_keeps_changed(void)
{
	TEST("a vport that changes just after a rebase is never missing")
	{
		static struct host origin, peer;

		host_init(&origin, 1);
		host_init(&peer, 2);
		peer.registry.changed = count_deletion;
		registry_put(&origin.registry, ENTRY_HOST, (struct uuid){0}, 0, (struct slice){});
		put(&origin, 1, 1, 1);
		CHECK(pass(&origin, &peer, 1, 0));
		registry_rebase(&origin.registry);
		put(&origin, 1, 2, 1);
		CHECK(pass(&origin, &peer, 1, known(&peer, 1)));
		CHECK(known(&peer, 1) == known(&origin, 1) && peer.changes == 0);
		registry_free(&origin.registry);
		registry_free(&peer.registry);
	}
}

static void rebase_order(void)
{
	TEST("a rebase begins with the certificate, ends with the host entry, and has each entry "
	     "once")
	{
		static struct host certified;
		const struct origin *own;

		host_init(&certified, 5);
		registry_put(&certified.registry, ENTRY_CERTIFICATE, (struct uuid){0}, 0,
			     (struct slice){(const uint8_t *)"c", 1});
		registry_put(&certified.registry, ENTRY_HOST, (struct uuid){0}, 0,
			     (struct slice){0});
		for (uint8_t i = 1; i <= 3; i++)
			put(&certified, i, 1, 5);
		registry_rebase(&certified.registry);
		own = registry_origin(&certified.registry, 5);
		CHECK(own->nr == 5 && own->entries[0]->kind == ENTRY_CERTIFICATE &&
		      own->entries[4]->kind == ENTRY_HOST);
		registry_free(&certified.registry);
	}
}

static void max_entries(void)
{
	TEST("the number of origins and the entries of each are bounded")
	{
		static struct host many, other;

		host_init(&many, 7);
		host_init(&other, 8);
		for (uint32_t i = 0; i < ENTRIES_MAX + 100; i++) {
			struct uuid id = {{1}};

			memcpy(id.bytes + 4, &i, sizeof(i));
			registry_put(&many.registry, ENTRY_VPORT, id, epoch_next(1ULL << 24, 0, 7),
				     (struct slice){(const uint8_t *)"x", 1});
		}
		while (pass(&many, &other, 7, known(&other, 7)))
			;
		CHECK(registry_origin(&other.registry, 7)->nr == ENTRIES_MAX);
		for (uint32_t i = 1000; other.registry.origins.nr < ORIGINS_MAX; i++)
			registry_know(&other.registry, i);
		CHECK(!pass(&a, &other, 1, 0) && !registry_origin(&other.registry, 1));
		registry_free(&many.registry);
		registry_free(&other.registry);
	}
}

static void removed_later(void)
{
	TEST("a later owner's removal is known beside the earlier owner's entry")
	{
		static struct host first, second;

		host_init(&first, 1);
		host_init(&second, 2);
		put(&first, 1, 1, 1);
		put(&second, 1, 2, 2);
		CHECK(pass(&first, &second, 1, 0) &&
		      registry_ended(&second.registry, vport(1)) == 0);
		registry_delete(&second.registry, ENTRY_VPORT, vport(1));
		CHECK(registry_owner(&second.registry, vport(1))->origin->host == 1);
		CHECK(registry_ended(&second.registry, vport(1)) == epoch_next(2 << 24, 0, 2));
		registry_free(&first.registry);
		registry_free(&second.registry);
	}
}

static void max_members(void)
{
	TEST("the number of members is bounded, however many are announced")
	{
		static struct members members;
		static struct gossip gossip;
		uint32_t i;

		gossip_init(&gossip, &env);
		members_init(&members, &gossip, 1, 1, "a", NULL, 0, 0);
		members.changed = no_member;
		for (i = 2; i < MEMBERS_MAX + 2; i++)
			if (!CHECK(members_learn(&members, 0, &(struct member_record){.host = i}) ==
				   0))
				break;
		CHECK(members_learn(&members, 0, &(struct member_record){.host = i}) == -ENOSPC);
		CHECK(members_learn(&members, 0,
				    &(struct member_record){.host = 2, .incarnation = 1}) == 0);
		members_free(&members);
	}
}

static void unproven_members(void)
{
	TEST("only a few members without a certificate are remembered, until they are proven")
	{
		static const struct sync_env doubting = {.random = no_random,
							 .host_proven = is_proven};
		static struct members members;
		static struct gossip gossip;
		uint32_t i;

		gossip_init(&gossip, &doubting);
		members_init(&members, &gossip, 1, 1, "a", NULL, 0, 0);
		members.changed = no_member;
		proven_from = 5000;
		for (i = 2; i < UNPROVEN_MAX + 2; i++)
			CHECK(members_learn(&members, 0, &(struct member_record){.host = i}) == 0);
		CHECK(members_learn(&members, 0, &(struct member_record){.host = i}) == -ENOSPC);
		CHECK(members_learn(&members, 0, &(struct member_record){.host = 5000}) == 0);
		CHECK(members_learn(&members, 0,
				    &(struct member_record){.host = 2, .state = MEMBER_DEAD}) == 0);
		proven_from = 10;
		CHECK(members_learn(&members, 2000, &(struct member_record){.host = 9}) == 0);
		for (i = 3000; i < 3000 + UNPROVEN_MAX; i++)
			CHECK(members_learn(&members, 2000, &(struct member_record){.host = i}) ==
			      0);
		members_free(&members);
	}
}

int main(void)
{
	delta_once();
	early_entries();
	deletes();
	rebase_forgets();
	higher_epoch();
	foreign_epoch();
	forgotten_incarnation();
	claimed_versions();
	repeated_version();
	rebase_keeps_changed();
	rebase_order();
	max_entries();
	removed_later();
	max_members();
	unproven_members();
	registry_free(&a.registry);
	registry_free(&b.registry);
	registry_free(&c.registry);
	return check_done();
}
