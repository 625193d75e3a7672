// SPDX-License-Identifier: GPL-2.0
/* Detects failed hosts by SWIM with the Lifeguard extensions. */
#include <math.h>

#include "sync/members.h"

/* The highest SWIM incarnation number. A host reaches it only through a forged membership
 * record. */
#define LAST_INCARNATION UINT64_MAX

static const struct sync_env *env_of_members(const struct members *members)
{
	return members->gossip->env;
}

static bool living(const struct member *member)
{
	return member->state == MEMBER_ALIVE || member->state == MEMBER_SUSPECT;
}

struct member_record member_to_record(const struct member *member)
{
	struct member_record record = {
		.host = member->host,
		.state = member->state,
		.incarnation = member->incarnation,
		.by = member->nr_accusers ? member->accusers[member->nr_accusers - 1] : 0,
	};

	memcpy(record.address, member->address, sizeof(record.address));
	return record;
}

static bool put_member_rumour(struct writer *writer, const struct rumour *rumour)
{
	const struct member *member =
		(const void *)((const char *)rumour - offsetof(struct member, rumour));
	struct member_record record = member_to_record(member);

	return put_member_record(writer, &record);
}

void members_init(struct members *members, struct gossip *gossip, uint32_t host,
		  uint32_t incarnation, const char *address, const char *const *seeds,
		  size_t nr_seeds, int64_t now)
{
	memset(members, 0, sizeof(*members));
	members->gossip = gossip;
	members->seeds = seeds;
	members->nr_seeds = nr_seeds;
	members->nr_alive = 1;
	members->self.host = host;
	members->self.incarnation = (uint64_t)incarnation << 32;
	members->self.rumour.kind = RUMOUR_MEMBER;
	strncpy(members->self.address, address, sizeof(members->self.address) - 1);
	gossip->put[RUMOUR_MEMBER] = put_member_rumour;
	gossip_tell(gossip, &members->self.rumour);

	/* Hosts that start together must not work in step. */
	members->probe_ms = now + (int64_t)random_below(gossip->env, PROBE_INTERVAL_MS);
	members->gossip_ms = now + (int64_t)random_below(gossip->env, GOSSIP_INTERVAL_MS);
	members->heal_ms = now;
}

void members_free(struct members *members)
{
	for (size_t i = 0; i < members->map.nr; i++)
		free(members->map.values[i]);
	hostmap_free(&members->map);
	free(members->order);
}

const struct member *members_find(const struct members *members, uint32_t host)
{
	return host == members->self.host ? &members->self : hostmap_find(&members->map, host);
}

bool members_alive(const struct members *members, uint32_t host)
{
	const struct member *member = members_find(members, host);

	return member && living(member);
}

static bool proven(const struct members *members, uint32_t host)
{
	const struct sync_env *env = env_of_members(members);

	return !env->host_proven || env->host_proven(env->data, host);
}

static bool is_worth_a_message(const struct members *members, uint32_t host)
{
	const struct sync_env *env = env_of_members(members);

	return proven(members, host) && !(env->host_revoked && env->host_revoked(env->data, host));
}

/* Returns a random member that `wanted` accepts, or NULL if a few tries find none. Skips revoked
 * members, and those without a known certificate, since forged hosts could crowd out the real
 * ones. */
static struct member *pick(const struct members *members, int64_t now,
			   bool (*wanted)(const struct member *, int64_t))
{
	const struct sync_env *env = env_of_members(members);
	size_t nr = members->map.nr;

	if (!nr)
		return NULL;
	for (size_t tries = 0; tries < 3 * nr && tries < 64; tries++) {
		struct member *member = members->order[random_below(env, nr)];

		if (wanted(member, now) && is_worth_a_message(members, member->host))
			return member;
	}
	return NULL;
}

static bool is_living(const struct member *member, int64_t now)
{
	(void)now;
	return living(member);
}

static bool is_dead(const struct member *member, int64_t now)
{
	(void)now;
	return member->state == MEMBER_DEAD;
}

/* Dead members get gossip for a while, so that a wrongly declared one can refute. */
static bool hears_gossip(const struct member *member, int64_t now)
{
	return living(member) ||
	       (member->state == MEMBER_DEAD && now - member->since_ms < GOSSIP_TO_DEAD_MS);
}

uint32_t members_random(const struct members *members)
{
	const struct member *member = pick(members, 0, is_living);

	return member ? member->host : 0;
}

/* ---- Member states --------------------------------------------------------------------------- */

static void worse_health(struct members *members, uint32_t by)
{
	members->health += by;
	if (members->health > LOCAL_HEALTH_MAX)
		members->health = LOCAL_HEALTH_MAX;
}

/* Lifeguard IV-B: the timeout falls from SUSPICION_MAX times the minimum to the minimum, with the
 * logarithm of the number of accusers. */
static int64_t suspicion_ms(const struct members *members, const struct member *member)
{
	double least =
		SUSPICION_MULTIPLE * fmax(1, log10((double)members->nr_alive)) * PROBE_INTERVAL_MS;
	double max = SUSPICION_MAX * least;
	double confirmations = member->nr_accusers ? member->nr_accusers - 1 : 0;

	if (member->reported)
		return (int64_t)(SUSPECT_CHECKS + 1) * PROBE_TIMEOUT_MS;
	/* Too few hosts could confirm: this host and the suspect do not count. */
	if (members->nr_alive < SUSPICION_ACCUSERS + 2)
		return (int64_t)least;
	return (int64_t)fmax(least, max - (max - least) * log(confirmations + 1) /
						    log(SUSPICION_ACCUSERS + 1));
}

static void accuse(struct members *members, struct member *member, uint32_t by)
{
	for (size_t i = 0; i < member->nr_accusers; i++)
		if (member->accusers[i] == by)
			return;
	if (member->nr_accusers < SUSPICION_ACCUSERS + 1)
		member->accusers[member->nr_accusers++] = by;
	members->suspects_ms = 0; /* the suspicion's deadline has changed */
}

static void set_state(struct members *members, int64_t now, struct member *member, uint8_t state)
{
	members->nr_alive -= living(member);
	if (member->state == MEMBER_SUSPECT)
		members->nr_suspects--;
	if (member->state != state) {
		member->since_ms = now;
		member->reported = member->nr_checks = 0;
	}
	member->state = state;
	members->nr_alive += living(member);
	if (state == MEMBER_SUSPECT)
		members->nr_suspects++;
	gossip_set_members(members->gossip, members->nr_alive);
}

static struct member *add_new_member(struct members *members, int64_t now, uint32_t host)
{
	const size_t nr = members->map.nr;
	struct member *member = hostmap_ensure(&members->map, host, sizeof(*member));
	struct member **order = must_have(realloc(members->order, (nr + 1) * sizeof(*order)));
	size_t at;

	members->order = order;
	member->host = host;
	member->state = MEMBER_LEFT; /* a placeholder, so that set_state() counts the new member */
	member->since_ms = now;
	member->rumour.kind = RUMOUR_MEMBER;

	/* Insert at a random position, so that hosts do not all probe a new member at the same
	 * time. */
	at = random_below(env_of_members(members), nr + 1);
	order[nr] = order[at];
	order[at] = member;
	return member;
}

/* Whether a new member may be added. Members without a known certificate are limited. They are
 * recounted once a second, since a newcomer's record arrives before its certificate. */
static bool space_for(struct members *members, int64_t now, uint32_t host)
{
	if (members->map.nr >= MEMBERS_MAX)
		return false;
	if (proven(members, host))
		return true;
	if (now - members->unproven_ms >= PROBE_INTERVAL_MS) {
		members->unproven_ms = now;
		members->nr_unproven = 0;
		for (size_t i = 0; i < members->map.nr; i++)
			if (!proven(members, members->map.hosts[i]))
				members->nr_unproven++;
	}
	if (members->nr_unproven >= UNPROVEN_MAX)
		return false;
	members->nr_unproven++;
	return true;
}

static void refute(struct members *members, uint64_t incarnation)
{
	members->self.incarnation = incarnation;
	if (incarnation < LAST_INCARNATION)
		members->self.incarnation++;
	members->cut_off = true;
	worse_health(members, 1);
	gossip_tell(members->gossip, &members->self.rumour);
}

static void learn_self(struct members *members, const struct member_record *record)
{
	struct member *self = &members->self;

	if (members->leaving || record->incarnation < self->incarnation)
		return;
	if (record->state != MEMBER_ALIVE || record->incarnation > self->incarnation)
		refute(members, record->incarnation);
}

/* A record wins with a higher incarnation, or with the same incarnation and a worse state
 * (invariant M1 in docs/dev/sync-design.md). */
static bool supersedes(const struct member_record *record, const struct member *member)
{
	if (record->incarnation != member->incarnation)
		return record->incarnation > member->incarnation;
	return record->state > member->state;
}

static void replace_record(struct members *members, int64_t now, struct member *member,
			   const struct member_record *record)
{
	member->incarnation = record->incarnation;
	member->saved &= strcmp(member->address, record->address) == 0 &&
			 (member->state == MEMBER_LEFT) == (record->state == MEMBER_LEFT);
	member->nr_accusers = 0;
	if (record->state == MEMBER_SUSPECT)
		accuse(members, member, record->by);
	memcpy(member->address, record->address, sizeof(member->address));
	set_state(members, now, member, record->state);
	gossip_tell(members->gossip, &member->rumour);
	members->changed(members->data, member);
}

static int apply_member_record(struct members *members, int64_t now,
			       const struct member_record *record)
{
	struct member *member;

	if (!record->host || record->state > MEMBER_LEFT)
		return 0;
	if (record->host == members->self.host) {
		learn_self(members, record);
		return 0;
	}

	member = hostmap_find(&members->map, record->host);
	if (!member) {
		if (host_is_purged(env_of_members(members), record->host))
			return 0;
		if (!space_for(members, now, record->host))
			return -ENOSPC;
		member = add_new_member(members, now, record->host);
		member->incarnation = record->incarnation;
	} else if (!supersedes(record, member)) {
		if (record->incarnation != member->incarnation)
			return 0;
		if (record->state == MEMBER_SUSPECT && member->state == MEMBER_SUSPECT) {
			uint8_t before = member->nr_accusers;

			accuse(members, member, record->by);
			if (member->nr_accusers != before)
				gossip_tell(members->gossip, &member->rumour);
		}
		return 0;
	}

	replace_record(members, now, member, record);
	return 0;
}

/* A report that a live host has died or left only makes it a suspect, until it fails to answer us
 * (invariant M7 in docs/dev/sync-design.md). */
int members_learn(struct members *members, int64_t now, const struct member_record *record)
{
	struct member *member = hostmap_find(&members->map, record->host);
	struct member_record suspicion = *record;

	if (!member || !living(member) || !supersedes(record, member) ||
	    (record->state != MEMBER_DEAD && record->state != MEMBER_LEFT))
		return apply_member_record(members, now, record);
	suspicion.state = MEMBER_SUSPECT;
	apply_member_record(members, now, &suspicion);
	if (record->state > member->reported)
		member->reported = record->state;
	members->suspects_ms = 0;
	return 0;
}

/* Applies a membership record that the host `from` has sent. A host normally refutes a false report
 * by raising its incarnation, which is impossible at LAST_INCARNATION. The state of such a host is
 * therefore decided only by its own records and by our probes (invariant M8 in
 * docs/dev/sync-design.md). */
int members_on_record(struct members *members, int64_t now, uint32_t from,
		      const struct member_record *record)
{
	struct member *member = hostmap_find(&members->map, record->host);

	if (!member || member->incarnation != LAST_INCARNATION)
		return members_learn(members, now, record);
	if (from != record->host || record->incarnation != LAST_INCARNATION)
		return 0;
	if (record->state != MEMBER_ALIVE)
		return members_learn(members, now, record);
	if (member->state != MEMBER_ALIVE || strcmp(member->address, record->address) != 0)
		replace_record(members, now, member, record);
	return 0;
}

int members_restore(struct members *members, int64_t now, const struct member_record *record)
{
	struct member *member = hostmap_find(&members->map, record->host);

	if (!record->host || record->host == members->self.host ||
	    host_is_purged(env_of_members(members), record->host))
		return 0;
	if (!member && members->map.nr >= MEMBERS_MAX)
		return -ENOSPC;
	if (!member)
		member = add_new_member(members, now, record->host);
	member->incarnation = 1;
	memcpy(member->address, record->address, sizeof(member->address));
	set_state(members, now, member, record->state == MEMBER_LEFT ? MEMBER_LEFT : MEMBER_DEAD);
	members->changed(members->data, member);
	return 0;
}

void members_purge(struct members *members, int64_t now)
{
	for (size_t i = members->map.nr; i > 0; i--) {
		struct member *member = members->order[i - 1];

		if (!host_is_purged(env_of_members(members), member->host))
			continue;
		if (members->probe.target == member->host)
			members->probe.target = 0;
		set_state(members, now, member, MEMBER_LEFT);
		members->changed(members->data, member);
		gossip_forget(members->gossip, &member->rumour);
		members->order[i - 1] = members->order[members->map.nr - 1];
		free(hostmap_take(&members->map, hostmap_lower(&members->map, member->host)));
	}
}

/* Applies this host's own judgement like a record from another host. */
static void judge_member(struct members *members, int64_t now, const struct member *member,
			 uint8_t state)
{
	struct member_record record = member_to_record(member);

	record.state = state;
	record.by = members->self.host;
	apply_member_record(members, now, &record);
}

void members_leave(struct members *members)
{
	members->leaving = true;
	members->self.state = MEMBER_LEFT;
	gossip_tell(members->gossip, &members->self.rumour);
}

/* ---- Probes ---------------------------------------------------------------------------------- */

/* A suspect is told so in the probe itself: it can refute at once (Lifeguard IV-C, "buddy
 * system"). */
static void put_news_of(const struct members *members, struct writer *packet, uint32_t host)
{
	const struct member *member = hostmap_find(&members->map, host);

	if (member && member->state != MEMBER_ALIVE) {
		struct member_record record = member_to_record(member);

		put_member_record(packet, &record);
	}
}

static void send_with_report(struct members *members, uint32_t to, struct writer *packet)
{
	put_host_info(packet, members->self.host, &members->self.report);
	gossip_send(members->gossip, to, packet);
}

static void send_ping(struct members *members, uint32_t target, uint32_t sequence)
{
	uint8_t bytes[WIRE_DATAGRAM];
	struct writer packet = datagram_begin(bytes);

	put_ping(&packet, &(struct ping){.sequence = sequence, .target = target});
	put_news_of(members, &packet, target);
	send_with_report(members, target, &packet);
}

static void send_ping_ack(struct members *members, uint32_t to, uint32_t sequence)
{
	uint8_t bytes[WIRE_DATAGRAM];
	struct writer packet = datagram_begin(bytes);

	put_ack(&packet, &(struct ack){.sequence = sequence});
	put_news_of(members, &packet, to);
	send_with_report(members, to, &packet);
}

void members_on_ping(struct members *members, uint32_t from, const struct ping *ping)
{
	if (ping->target != members->self.host || members->leaving)
		return;
	send_ping_ack(members, from, ping->sequence);
	if (!hostmap_find(&members->map, from))
		members->contact(members->data, from, NULL);
}

void members_on_ack(struct members *members, int64_t now, uint32_t from, const struct ack *ack)
{
	struct member *sender = hostmap_find(&members->map, from);
	struct probe *probe = &members->probe;

	if (sender && sender->state == MEMBER_SUSPECT) {
		sender->since_ms = now;
		sender->nr_checks = 0;
		members->suspects_ms = 0;
	}
	/* In an indirect probe, the ACK comes from a relaying host instead of the target. */
	if (probe->target && ack->sequence == probe->sequence &&
	    (from == probe->target || probe->indirect))
		probe->acked = true;
	for (size_t i = 0; i < RELAYS; i++) {
		struct relay *relay = &members->relays[i];

		if (relay->nack_ms && relay->sequence == ack->sequence) {
			send_ping_ack(members, relay->requester, relay->requester_sequence);
			relay->nack_ms = 0;
		}
	}
}

void members_on_nack(struct members *members, const struct nack *nack)
{
	if (members->probe.target && nack->sequence == members->probe.sequence)
		members->probe.nacks++;
}

void members_on_ping_request(struct members *members, int64_t now, uint32_t from,
			     const struct ping_request *request)
{
	struct relay *relay = &members->relays[0];

	if (members->leaving || !hostmap_find(&members->map, request->target))
		return;
	/* If all relays are in use, evict the oldest. Its requester only misses a NACK. */
	for (size_t i = 1; i < RELAYS; i++)
		if (members->relays[i].nack_ms < relay->nack_ms)
			relay = &members->relays[i];
	*relay = (struct relay){
		.requester = from,
		.requester_sequence = request->sequence,
		.sequence = ++members->sequence,
		.nack_ms = now + PROBE_TIMEOUT_MS * 8 / 10,
	};
	send_ping(members, request->target, relay->sequence);
}

static int64_t tick_relays(struct members *members, int64_t now)
{
	int64_t next = INT64_MAX;

	for (size_t i = 0; i < RELAYS; i++) {
		struct relay *relay = &members->relays[i];
		uint8_t bytes[WIRE_DATAGRAM];
		struct writer packet = datagram_begin(bytes);

		if (!relay->nack_ms)
			continue;
		if (relay->nack_ms > now) {
			next = sooner_of(next, relay->nack_ms);
			continue;
		}
		put_nack(&packet, &(struct nack){.sequence = relay->requester_sequence});
		gossip_send(members->gossip, relay->requester, &packet);
		relay->nack_ms = 0;
	}
	return next;
}

/* Asks PROBE_INDIRECT different hosts to probe the target, or all if there are fewer (SWIM 3.1). */
static void ask_helpers(struct members *members)
{
	struct probe *probe = &members->probe;
	const size_t nr = members->map.nr, first = random_below(env_of_members(members), nr);

	probe->indirect = true;
	for (size_t i = 0; i < nr && probe->helpers < PROBE_INDIRECT; i++) {
		const struct member *helper = members->order[(first + i) % nr];
		uint8_t bytes[WIRE_DATAGRAM];
		struct writer packet = datagram_begin(bytes);

		if (helper->host == probe->target || !living(helper) ||
		    !is_worth_a_message(members, helper->host))
			continue;
		probe->helpers++;
		put_ping_request(&packet, &(struct ping_request){.sequence = probe->sequence,
								 .target = probe->target});
		gossip_send(members->gossip, helper->host, &packet);
	}
}

static void probe_end(struct members *members, int64_t now)
{
	struct probe *probe = &members->probe;
	const struct member *target = hostmap_find(&members->map, probe->target);

	if (probe->acked) {
		if (members->health > 0)
			members->health--;
	} else if (target && living(target)) {
		/* If a relaying host sends neither ACK nor NACK, the fault may be in our own
		 * connectivity. */
		if (!probe->helpers)
			worse_health(members, 1);
		else if (probe->nacks < probe->helpers)
			worse_health(members, probe->helpers - probe->nacks);
		judge_member(members, now, target, MEMBER_SUSPECT);
		members->cut_off = true;
	}
	probe->target = 0;
}

static void shuffle(struct members *members)
{
	for (size_t i = members->map.nr; i > 1; i--) {
		size_t other = random_below(env_of_members(members), i);
		struct member *member = members->order[i - 1];

		members->order[i - 1] = members->order[other];
		members->order[other] = member;
	}
	members->next_in_order = 0;
}

/* Round robin through a shuffled list: every member is probed within 2n - 1 rounds (SWIM 4.3). */
static const struct member *next_target(struct members *members)
{
	for (size_t tries = 0; tries < members->map.nr; tries++) {
		if (members->next_in_order >= members->map.nr)
			shuffle(members);
		if (living(members->order[members->next_in_order++]))
			return members->order[members->next_in_order - 1];
	}
	return NULL;
}

static void probe_begin(struct members *members, int64_t now)
{
	const struct member *target = next_target(members);
	int64_t stretch = 1 + members->health;

	members->probe_ms = now + PROBE_INTERVAL_MS * stretch;
	if (!target)
		return;
	members->probe = (struct probe){
		.target = target->host,
		.sequence = ++members->sequence,
		.indirect_ms = now + PROBE_TIMEOUT_MS * stretch,
	};
	send_ping(members, target->host, members->probe.sequence);
}

static int64_t tick_probe(struct members *members, int64_t now)
{
	struct probe *probe = &members->probe;

	if (probe->target && !probe->acked && !probe->indirect && now >= probe->indirect_ms)
		ask_helpers(members);
	if (now >= members->probe_ms) {
		if (probe->target)
			probe_end(members, now);
		probe_begin(members, now);
	}
	if (probe->target && !probe->acked && !probe->indirect)
		return sooner_of(probe->indirect_ms, members->probe_ms);
	return members->probe_ms;
}

/* Pings a suspect, or ends its suspicion. Returns the time of its next tick. */
static int64_t tick_suspect(struct members *members, int64_t now, struct member *member)
{
	const int64_t end_ms = member->since_ms + suspicion_ms(members, member);

	if (now >= end_ms) {
		judge_member(members, now, member, member->reported ?: MEMBER_DEAD);
		return INT64_MAX;
	}
	for (; member->nr_checks < SUSPECT_CHECKS; member->nr_checks++) {
		const int64_t check_ms =
			member->since_ms + (int64_t)(member->nr_checks + 1) * PROBE_TIMEOUT_MS;

		if (now < check_ms)
			return check_ms;
		send_ping(members, member->host, ++members->sequence);
	}
	return end_ms;
}

static int64_t tick_suspects(struct members *members, int64_t now)
{
	if (!members->nr_suspects)
		return INT64_MAX;
	if (now < members->suspects_ms)
		return members->suspects_ms;
	members->suspects_ms = INT64_MAX;
	for (size_t i = 0; i < members->map.nr; i++) {
		struct member *member = members->map.values[i];

		if (member->state == MEMBER_SUSPECT)
			members->suspects_ms =
				sooner_of(members->suspects_ms, tick_suspect(members, now, member));
	}
	return members->suspects_ms;
}

int64_t members_gossip_ms(const struct members *members)
{
	if (!members->gossip->nr)
		return INT64_MAX;
	if (members->gossip->fresh)
		return sooner_of(members->gossip_ms, members->last_gossip_ms + GOSSIP_EARLY_MS);
	return members->gossip_ms;
}

/* Returns the live host with the next id, wrapping around. Skips hosts that are revoked or have no
 * known certificate. */
static const struct member *successor(const struct members *members)
{
	const struct hostmap *map = &members->map;
	const size_t first = hostmap_lower(map, members->self.host);

	for (size_t i = 0; i < map->nr; i++) {
		const struct member *member = map->values[(first + i) % map->nr];

		if (member->state == MEMBER_ALIVE && is_worth_a_message(members, member->host))
			return member;
	}
	return NULL;
}

static void send_gossip(struct gossip *gossip, const struct member *member)
{
	uint8_t bytes[WIRE_DATAGRAM];
	struct writer packet = datagram_begin(bytes);

	gossip_send(gossip, member->host, &packet);
}

void members_report_to(struct members *members, uint32_t host)
{
	const struct member *member = hostmap_find(&members->map, host);
	uint8_t bytes[WIRE_DATAGRAM];
	struct writer packet = datagram_begin(bytes);

	if (member && living(member))
		send_with_report(members, host, &packet);
}

/* Gossip to random hosts spreads a change quickly, but among ten hosts it misses one for a third of
 * all changes. So each change is also passed around the ring of host ids (Voulgaris and van Steen,
 * "Hybrid Dissemination", 2007). */
static void tick_gossip(struct members *members, int64_t now)
{
	struct gossip *gossip = members->gossip;
	const struct member *next;

	if (now < members_gossip_ms(members))
		return;
	next = gossip->fresh ? successor(members) : NULL;
	gossip->fresh = false;
	members->last_gossip_ms = now;
	members->gossip_ms = now + GOSSIP_INTERVAL_MS;
	for (size_t i = 0; next && i < GOSSIP_RING_PACKETS && (!i || gossip_has_unsent(gossip));
	     i++)
		send_gossip(gossip, next);
	for (size_t i = next != NULL; i < GOSSIP_FANOUT && gossip->nr; i++) {
		const struct member *member = pick(members, now, hears_gossip);

		if (!member)
			break;
		send_gossip(gossip, member);
	}
}

static bool has_live_member_at(const struct members *members, const char *address)
{
	if (!strcmp(members->self.address, address))
		return true;
	for (size_t i = 0; i < members->map.nr; i++) {
		const struct member *member = members->map.values[i];

		if (living(member) && !strcmp(member->address, address))
			return true;
	}
	return false;
}

static int64_t tick_heal(struct members *members, int64_t now)
{
	const struct member *dead;

	if (now < members->heal_ms)
		return members->heal_ms;
	members->heal_ms = now + HEAL_INTERVAL_MS;
	if (members->leaving)
		return members->heal_ms;
	for (size_t i = 0; i < members->nr_seeds; i++)
		if (!has_live_member_at(members, members->seeds[i]))
			members->contact(members->data, 0, members->seeds[i]);
	dead = pick(members, now, is_dead);
	if (dead)
		members->contact(members->data, dead->host, NULL);
	return members->heal_ms;
}

int64_t members_tick(struct members *members, int64_t now)
{
	int64_t next;

	next = tick_heal(members, now);
	if (!members->leaving) {
		next = sooner_of(next, tick_probe(members, now));
		next = sooner_of(next, tick_relays(members, now));
		next = sooner_of(next, tick_suspects(members, now));
	}
	tick_gossip(members, now);
	return sooner_of(next, members_gossip_ms(members));
}
