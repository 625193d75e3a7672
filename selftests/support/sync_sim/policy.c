// SPDX-License-Identifier: GPL-2.0
/* Simulates what the cluster log and the policy's rollout need from a host, and checks the
 * invariants of "Policy generations" in docs/dev/sync-design.md from outside.
 *
 * Policies are counted in the order in which they are applied, on whichever host. That serial
 * number stands for the policy's hash. Its generation number may repeat after a split brain. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "common/base/hash.h"
#include "common/base/json.h"
#include "selftests/support/sync_sim/policy.h"
#include "sync/hash.h"

#define EPOCH_MS  1700000000000 /* the real time at which each world begins */
#define REPEAT_MS 1000		/* an unanswered request is sent again after this */

/* ---- The twin -------------------------------------------------------------------------------- */

static uint32_t serial_of(const struct digest *object)
{
	uint32_t serial;

	memcpy(&serial, object->bytes, sizeof(serial));
	return serial;
}

/* The higher term wins, then the higher generation, and then the later policy. */
static bool outranks(const struct world *world, uint32_t first, uint32_t second)
{
	const struct sim_policy *a = &world->policies[first], *b = &world->policies[second];

	if (a->term != b->term)
		return a->term > b->term;
	if (a->number != b->number)
		return a->number > b->number;
	return first > second;
}

static uint32_t winning_policy(const struct world *world)
{
	uint32_t winner = 0;

	for (uint32_t serial = 1; serial <= world->nr_policies; serial++)
		if (world->policies[serial].activated && outranks(world, serial, winner))
			winner = serial;
	return winner;
}

/* ---- The log on disk ------------------------------------------------------------------------- */

static int64_t env_real_time_ms(void *data)
{
	const struct sim_host *host = data;

	return EPOCH_MS + host_clock(host);
}

static char *sign_as(uint32_t author, const char *text)
{
	char signature[32];

	snprintf(signature, sizeof(signature), "%" PRIx64,
		 sync_hash_bytes(text, strlen(text), author));
	return must_have(strdup(signature));
}

static char *env_log_sign(void *data, const char *text)
{
	const struct sim_host *host = data;

	return sign_as(host->id, text);
}

static bool env_log_verify(void *data, const struct log_entry *entry)
{
	_cleanup_free_ char *signature = sign_as(entry->host, entry->text);
	struct sim_host *host = data;

	if (strncmp(entry->signature, signature, strlen(signature)) != 0)
		world_fail(host->world, "host %u got an entry that host %u has not signed",
			   host->id, entry->host);
	return true;
}

/* A policy counts as activated once any disk has that entry. */
static void notice_activation(struct world *world, const char *line)
{
	_cleanup_entry_ struct log_entry *entry = NULL;

	if (!strstr(line, "\"activate\""))
		return;
	entry = must_have(log_entry_read(line, strlen(line)));
	world->policies[serial_of(&entry->policy.generation.object)].activated = true;
}

static int env_log_save(void *data, const struct string_list *lines)
{
	struct sim_host *host = data;

	if (host->disk_full) {
		host->lost_entries = true;
		return -ENOSPC;
	}
	list_for_each (line, lines) {
		*list_push(&host->arena, &host->log) = arena_strdup(&host->arena, *line);
		notice_activation(host->world, *line);
	}
	host_trap(host, TRAP_LOG);
	return 0;
}

static bool is_on_other_disk(const struct sim_host *host, const char *wanted)
{
	const struct world *world = host->world;

	for (uint32_t i = 0; i < world->nr_hosts; i++)
		list_for_each (line, &world->hosts[i].log)
			if (&world->hosts[i] != host && streq(*line, wanted))
				return true;
	return false;
}

void policy_damage_log(struct sim_host *host)
{
	struct string_list *log = &host->log;
	size_t at;

	if (!log->nr)
		return;
	/* The newest lines matter most. */
	at = log->nr - 1 - world_below(host->world, MIN(log->nr, (size_t)4));
	if (!is_on_other_disk(host, log->items[at]))
		return;
	world_log(host->world, "host %u loses the entry %s", host->id, strchr(log->items[at], '{'));
	log->nr--;
	memmove(log->items + at, log->items + at + 1, (log->nr - at) * sizeof(log->items[0]));
	host->lost_entries = true;
	host->world->writer_doubted = true;
}

void policy_restore(struct sim_host *host)
{
	const struct log_trust trust = {.version = 1, .serial = 1, .is_operator = true};

	list_for_each (line, &host->log)
		if (sync_log_load(host->sync, *line) < 0)
			world_fail(host->world, "host %u cannot load its log", host->id);
	sync_log_trust(host->sync, &trust, NULL);
	host->compiling = host->compiled = (struct generation){};
	sync_policy_realised(host->sync, host_clock(host), &host->enforced);
}

/* ---- Pages between hosts --------------------------------------------------------------------- */

struct page_call {
	struct sim_host *caller, *server;
	uint32_t incarnation; /* the caller's: a restart forgets the request */
	int64_t deadline;
	enum { CALL_REQUESTED, CALL_LOST, CALL_ANSWERED, CALL_FAILED } state;
	struct page_request request;
	struct entries_page page;
	struct arena arena;
};

void page_call_free(struct page_call *call)
{
	arena_free(&call->arena);
	free(call);
}

/* Repeats the request later, as dfwsyncd does until the deadline. */
static void lose_call(struct world *world, struct page_call *call)
{
	call->state = world->now + REPEAT_MS < call->deadline ? CALL_LOST : CALL_FAILED;
	world_push_call(world, world->now + REPEAT_MS, call);
}

/* Short requests and answers are datagrams, and long ones travel over TCP. */
static void send_call(struct page_call *call, struct sim_host *from, struct sim_host *to,
		      size_t bytes)
{
	struct world *world = from->world;
	const bool bulk = bytes > WIRE_DATAGRAM;

	if (!world_transmits(from, to, bytes, bulk)) {
		lose_call(world, call);
		return;
	}
	to->bytes_in += bytes + WORLD_OVERHEAD;
	world_push_call(world, world->now + world_delay(world, bulk), call);
}

static void send_request(struct page_call *call)
{
	call->state = CALL_REQUESTED;
	send_call(call, call->caller, call->server, call->request.marks.nr);
}

static const char *copy_text(struct arena *arena, const char *text)
{
	if (!text)
		return NULL;
	return arena_strdup(arena, text);
}

static int env_log_fetch(void *data, uint32_t server, const struct page_request *request)
{
	struct page_call *call = must_have(calloc(1, sizeof(*call)));
	uint8_t *marks = arena_new(&call->arena, uint8_t, LOG_MARKS_BYTES);
	struct sim_host *host = data;

	call->caller = host;
	call->server = world_host(host->world, server);
	call->incarnation = host->incarnation;
	call->deadline = host->world->now + LOG_PAGE_MS;
	memcpy(marks, request->marks.bytes, request->marks.nr);
	call->request.marks = (struct slice){marks, request->marks.nr};
	call->request.after = copy_text(&call->arena, request->after);
	send_request(call);
	return 0;
}

static void serve_call(struct world *world, struct page_call *call)
{
	struct sim_host *server = call->server;
	struct entries_page *page = &call->page;
	size_t bytes = 0;

	if (!server->sync || server->paused_until > world->now) {
		lose_call(world, call);
		return;
	}
	call->state = CALL_ANSWERED;
	if (sync_log_page(server->sync, &call->request, &call->arena, page) < 0)
		call->state = CALL_FAILED;
	list_for_each (line, &page->lines) {
		*line = arena_strdup(&call->arena, *line);
		bytes += strlen(*line);
	}
	page->more_after = copy_text(&call->arena, page->more_after);
	send_call(call, server, call->caller, bytes);
}

void page_call_step(struct world *world, struct page_call *call)
{
	struct sim_host *caller = call->caller;

	if (!caller->sync || caller->incarnation != call->incarnation) {
		page_call_free(call);
	} else if (call->state == CALL_REQUESTED) {
		serve_call(world, call);
	} else if (caller->paused_until > world->now) {
		world_push_call(world, caller->paused_until, call);
	} else if (call->state == CALL_LOST) {
		send_request(call);
	} else {
		sync_log_on_page(caller->sync, host_clock(caller), call->server->id,
				 call->state == CALL_ANSWERED ? &call->page : NULL);
		host_schedule(world, caller);
		page_call_free(call);
	}
}

/* ---- Objects and the kernel ------------------------------------------------------------------ */

/* The object of a policy: its serial number over and over, and then what all have in common. Some
 * need two chunks, and so do some of their deltas. */
static const uint8_t *object_bytes(uint32_t serial, uint32_t *nr)
{
	static uint8_t objects[WORLD_POLICIES][48000];
	uint8_t *bytes = objects[serial % WORLD_POLICIES];
	const size_t own_bytes = serial % 2 ? 34000 : 100;

	*nr = serial % 4 == 1 ? 500 : sizeof(objects[0]);
	if (bytes[0])
		return bytes;
	for (size_t i = 0; i < *nr; i++)
		bytes[i] = (uint8_t)(i < own_bytes ? serial + 1 : hash_mix(i));
	return bytes;
}

static const uint8_t *env_object_get(void *data, const struct digest *name, uint32_t *nr)
{
	const struct sim_host *host = data;
	const uint32_t serial = serial_of(name);

	if (serial >= WORLD_POLICIES || !host->objects[serial])
		return NULL;
	return object_bytes(serial, nr);
}

static int env_object_put(void *data, const struct digest *name, const uint8_t *bytes, uint32_t nr)
{
	const uint32_t serial = serial_of(name);
	struct sim_host *host = data;
	uint32_t expected;
	const uint8_t *object = object_bytes(serial, &expected);

	if (nr != expected || memcmp(bytes, object, nr) != 0) {
		world_fail(host->world, "host %u got a broken object of policy %u", host->id,
			   serial);
		return -EBADMSG;
	}
	if (host->disk_full)
		return -ENOSPC;
	host->objects[serial] = true;
	return 0;
}

static int env_policy_prepare(void *data, const struct generation *generation)
{
	struct sim_host *host = data;

	if (!host->objects[serial_of(&generation->object)])
		world_fail(host->world, "host %u prepared generation %u without its object",
			   host->id, generation->number);
	if (!generation_equal(&host->compiling, generation)) {
		host->compiling = *generation;
		return -EINPROGRESS;
	}
	host->compiled = *generation;
	return 0;
}

void policy_end_compiling(struct sim_host *host)
{
	if (!generation_equal(&host->compiling, &host->compiled))
		sync_policy_continue(host->sync, host_clock(host));
}

/* A host activates only what a writer has durably activated. It returns to a policy of lower rank
 * only if its own disk has lost entries. */
static int env_policy_flip(void *data, uint32_t number)
{
	struct sim_host *host = data;
	struct world *world = host->world;
	const uint32_t next = serial_of(&host->compiled.object);
	const uint32_t last = serial_of(&host->enforced.object);

	world_log(world, "host %u flips to generation %u, policy %u", host->id, number, next);
	if (host->compiled.number != number)
		world_fail(world, "host %u flipped to %u but had prepared %u", host->id, number,
			   host->compiled.number);
	if (!world->policies[next].activated)
		world_fail(world, "host %u enforces policy %u, which no writer has activated",
			   host->id, next);
	if (outranks(world, last, next) && !host->lost_entries)
		world_fail(world, "host %u went back from policy %u to %u", host->id, last, next);
	host->enforced = host->compiled;
	return 0;
}

void policy_callbacks(struct sync_env *env)
{
	env->real_time_ms = env_real_time_ms;
	env->log_sign = env_log_sign;
	env->log_verify = env_log_verify;
	env->log_save = env_log_save;
	env->log_fetch = env_log_fetch;
	env->object_get = env_object_get;
	env->object_put = env_object_put;
	env->policy_prepare = env_policy_prepare;
	env->policy_flip = env_policy_flip;
}

/* ---- The operator ---------------------------------------------------------------------------- */

bool policy_apply(struct sim_host *host, bool is_rollback)
{
	const struct ancestry *ancestry = sync_ancestry(host->sync);
	struct world *world = host->world;
	const uint32_t serial = world->nr_policies + 1;
	struct policy_content policy = {.generation.number = ancestry->highest + 1};
	char applied_at[16];
	int r;

	if (serial == WORLD_POLICIES)
		return false;
	snprintf(applied_at, sizeof(applied_at), "%08u", serial);
	policy.applied_at = applied_at;
	memcpy(policy.generation.object.bytes, &serial, sizeof(serial));
	world->policies[serial] = (struct sim_policy){.term = MAX(ancestry->manifest.term, 1U),
						      .number = policy.generation.number};
	host->objects[serial] = true;
	r = sync_policy_propose(host->sync, policy, NULL, is_rollback);
	if (is_rollback && r == -EAGAIN)
		world_fail(world, "host %u lets a rollback wait", host->id);
	if (!is_rollback && world->policies[serial].activated)
		world_fail(world, "host %u activated policy %u before any host could prepare it",
			   host->id, serial);
	host->objects[serial] = r == 0;
	host_schedule(world, host);
	if (!host->objects[serial])
		return false;
	world->nr_policies = serial;
	world_log(world, "host %u applies policy %u as generation %u of term %u%s", host->id,
		  serial, policy.generation.number, world->policies[serial].term,
		  is_rollback ? ", a rollback" : "");
	return true;
}

/* No policy that was ever activated is lost: each has a number, and no two have the same. */
static bool numbers_all_policies(const struct sim_host *host)
{
	const struct ancestry *ancestry = sync_ancestry(host->sync);
	const struct world *world = host->world;
	size_t nr_activated = 0;

	for (uint32_t serial = 1; serial <= world->nr_policies; serial++)
		nr_activated += world->policies[serial].activated;
	list_for_each (policy, &ancestry->policies) {
		if (!policy->number)
			return false;
		for (const struct logged_policy *other = ancestry->policies.items; other < policy;
		     other++)
			if (other->number == policy->number)
				return false;
	}
	return ancestry->policies.nr == nr_activated;
}

const char *policy_unsettled(const struct sim_host *host)
{
	const struct world *world = host->world;
	const struct sync_log_status status = sync_log_status(host->sync);
	const struct sync_log_status first = sync_log_status(world->hosts[0].sync);
	const struct manifest *manifest = sync_manifest(host->sync);
	const uint32_t winner = winning_policy(world);

	if (!digest_equal(&status.head, &first.head) || !status.caught_up)
		return "its cluster log differs from that of host 1";
	if (!manifest_equal(manifest, sync_manifest(world->hosts[0].sync)))
		return "it has the same log as host 1, but another manifest";
	if (manifest->prepared.number)
		return "a rollout has not ended";
	if (!world->writer_doubted && winner != world->nr_policies)
		return "the only writer's last policy has not won";
	if (serial_of(&host->enforced.object) != winner)
		return "it does not enforce the policy that must win";
	if (!generation_equal(&sync_own_info(host->sync)->active, &host->enforced))
		return "it reports another policy than it enforces";
	if (!numbers_all_policies(host))
		return "a policy has no number of its own";
	return NULL;
}
