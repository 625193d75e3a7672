// SPDX-License-Identifier: GPL-2.0
/* Tells which VMs of this host scan other VMs. */
#include <netinet/in.h>
#include <time.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "libdfw/pins/view.h"
#include "loader/flowlog/scanners.h"
#include "loader/state/events.h"
#include "loader/state/vports.h"
#include "ops/suggest/segmentation.h"
#include "policy/language/model.h"

constexpr uint64_t JUDGE_NS = 15 * SECOND_NS;
constexpr int64_t WINDOW_S = 600;    /* how long an attempt counts */
constexpr int64_t WARNING_S = 3600;  /* how long a scan stays a warning */
constexpr size_t ATTEMPTS_MAX = 256; /* of one vport: so many that failed, and as many others */
constexpr size_t FAILURES_MIN = 4;   /* no scan has fewer */
constexpr size_t KEY_LEN = DFW_VPORT_NAME_LEN + 32;

/* The flows from a suspect to one service of another vport. */
struct attempt {
	char peer[DFW_VPORT_NAME_LEN];
	uint8_t protocol;
	uint16_t port;
	bool is_denied;
	bool is_answered;
	int64_t flows_before; /* in the batches that are written */
	int64_t flows_now;    /* in the present one */
	int64_t last;
};

struct suspect {
	DICT_OF(struct attempt) attempts; /* by target_key() */
	size_t nr_failed;
	bool has_news; /* an attempt has failed since it was last judged */
	int64_t scanned_at;
	size_t nr_targets, nr_services; /* of the failed attempts, at that time */
};

static void suspect_free(void *data)
{
	struct suspect *suspect = data;

	dict_clear(&suspect->attempts);
	free(suspect);
}

/* ---- Reading batches ------------------------------------------------------------------------- */

static bool has_tag(const struct policy_vport *vport, const char *key)
{
	return tags_get(vport->tags, vport->nr_tags, key);
}

/* The clients of a quarantined or blocked application call it in vain, and search for nothing. */
static bool is_attempt(const struct aggregate *one)
{
	if (one->key.direction != DFW_OUT || !one->peer || one->key.port == ANY_PORT ||
	    one->key.foreign || !one->flows)
		return false;
	if (one->key.verdict == TRAFFIC_DENIED && begins_with(one->rule, POLICY_FIRST_TIER "/"))
		return false;
	return !has_tag(&one->peer->vport, POLICY_QUARANTINE) &&
	       !has_tag(&one->peer->vport, POLICY_HELD);
}

static bool has_failed(const struct aggregate *one)
{
	const bool is_one_way =
		one->key.protocol == IPPROTO_UDP && service_is_one_way((uint16_t)one->key.port);

	return one->key.verdict == TRAFFIC_DENIED || (!one->key.answered && !is_one_way);
}

static const char *target_key(const struct aggregate *one, char key[KEY_LEN])
{
	snprintf(key, KEY_LEN, "%s %u %d", one->peer->vport.name, one->key.protocol, one->key.port);
	return key;
}

static struct attempt attempt_of(const struct aggregate *one)
{
	struct attempt attempt = {.protocol = one->key.protocol,
				  .port = (uint16_t)one->key.port,
				  .is_denied = one->key.verdict == TRAFFIC_DENIED,
				  .is_answered = !has_failed(one)};

	snprintf(attempt.peer, sizeof(attempt.peer), "%s", one->peer->vport.name);
	return attempt;
}

static void note_attempt(struct suspect *suspect, const struct aggregate *one)
{
	const size_t nr_answered = dict_size(&suspect->attempts) - suspect->nr_failed;
	const bool fails = has_failed(one);
	char key[KEY_LEN];
	struct attempt *attempt = dict_get(&suspect->attempts, target_key(one, key));

	if (!attempt && (fails ? suspect->nr_failed : nr_answered) >= ATTEMPTS_MAX)
		return;
	if (!attempt) {
		attempt = dict_ensure(&suspect->attempts, key, free);
		*attempt = attempt_of(one);
		if (fails)
			suspect->nr_failed++;
	}
	if (!fails && !attempt->is_answered) {
		attempt->is_answered = true;
		suspect->nr_failed--;
	}
	suspect->has_news |= fails && one->last > attempt->last;
	attempt->flows_now += one->flows;
	attempt->last = MAX(attempt->last, one->last);
}

static void forget_old(struct scanners *scanners, int64_t now)
{
	dict_for_each (suspect, &scanners->suspects) {
		dict_for_each (attempt, &suspect->attempts) {
			attempt->flows_now = 0;
			if (now - attempt->last < WINDOW_S)
				continue;
			if (!attempt->is_answered)
				suspect->nr_failed--;
			dict_remove(&suspect->attempts, dict_key(attempt));
		}
		if (!suspect->nr_failed && now - suspect->scanned_at >= WARNING_S)
			dict_remove(&scanners->suspects, dict_key(suspect));
	}
}

static void read_batch(struct scanners *scanners, const struct batch *batch)
{
	forget_old(scanners, time(nullptr));
	for (const struct aggregate *one = batch->first; one; one = one->next)
		if (is_attempt(one) && has_failed(one))
			dict_ensure(&scanners->suspects, one->key.vport->vport.name, suspect_free);
	if (!dict_size(&scanners->suspects))
		return;
	for (const struct aggregate *one = batch->first; one; one = one->next) {
		struct suspect *suspect = dict_get(&scanners->suspects, one->key.vport->vport.name);

		if (suspect && is_attempt(one))
			note_attempt(suspect, one);
	}
}

void scanners_leave_batch(struct scanners *scanners, const struct batch *batch)
{
	read_batch(scanners, batch);
	dict_for_each (suspect, &scanners->suspects)
		dict_for_each (attempt, &suspect->attempts)
			attempt->flows_before += attempt->flows_now;
}

/* ---- Judging --------------------------------------------------------------------------------- */

/* The sender cannot tell a denial at the other end from silence, which only UDP has otherwise. */
static void add_row(struct segmentation *graph, struct flow_log_row_list *rows, const char *vport,
		    const struct attempt *attempt)
{
	struct flow_log_row *row = list_push(graph->arena, rows);
	const bool is_icmp =
		attempt->protocol == IPPROTO_ICMP || attempt->protocol == IPPROTO_ICMPV6;

	row->path.from = segmentation_add_vport(graph, vport, (struct string_map){})->end;
	row->path.to = segmentation_add_vport(graph, arena_strdup(graph->arena, attempt->peer),
					      (struct string_map){})
			       ->end;
	row->path.proto = protocol_name(attempt->protocol, arena_alloc(graph->arena, 16));
	if (is_icmp)
		row->path.icmp_type = (struct optional_i64){.set = true, .value = attempt->port};
	else
		row->path.dport = attempt->port;
	row->answered = attempt->is_answered;
	if (!attempt->is_answered && (attempt->is_denied || attempt->protocol != IPPROTO_UDP))
		row->verdict = TRAFFIC_DENIED;
	row->flows = (uint64_t)(attempt->flows_before + attempt->flows_now);
}

static bool is_known_scanner(const struct realised *realised, const struct vport *vport)
{
	const struct policy *policy = realised->policy;
	const struct group *group = policy ? policy_group(policy, POLICY_SCANNERS) : nullptr;
	const struct policy_vport own = vport_of_spec(vport->spec);
	struct policy_prefix addresses[DFW_VPORT_ADDRESSES];
	struct group_query query = {.vport = &own, .prefixes = addresses};
	_cleanup_free_ bool *holds = nullptr;

	if (!group)
		return false;
	for (size_t i = 0; i < own.nr_addresses; i++)
		addresses[query.nr_prefixes++] =
			(struct policy_prefix){own.addresses[i], DFW_ADDR_BITS, {}};
	holds = policy_groups_of(policy, &query);
	return holds[group->index];
}

static const char *describe_scan(struct arena *arena, const struct suspect *suspect)
{
	return arena_printf(arena, "it has tried %zu port%s of %zu vport%s in vain",
			    suspect->nr_services, suspect->nr_services == 1 ? "" : "s",
			    suspect->nr_targets, suspect->nr_targets == 1 ? "" : "s");
}

static void note_scan(struct suspect *suspect, const char *name, const struct realised *realised)
{
	const struct vport *vport = vports_find(realised->vports, name);
	_cleanup_dict_ struct string_set targets = {}, services = {};
	const int64_t now = time(nullptr), before = suspect->scanned_at;
	_cleanup_arena_ struct arena arena = {};
	const char *text;

	if (!vport || is_known_scanner(realised, vport))
		return;
	dict_for_each (attempt, &suspect->attempts) {
		if (attempt->is_answered)
			continue;
		string_set_add(&targets, attempt->peer);
		string_set_add(&services, dict_key(attempt) + strlen(attempt->peer));
	}
	suspect->nr_targets = dict_size(&targets);
	suspect->nr_services = dict_size(&services);
	suspect->scanned_at = now;
	if (now - before < WINDOW_S)
		return;
	text = describe_scan(&arena, suspect);
	log_warning("vport %s scans: %s", name, text);
	events_publish(realised->events, EVENT_KIND_SCAN,
		       (struct event_record){.head.vport = name, .change = text});
}

/* The graph also gets the other VMs' use of the same targets. What they use is no secret find. */
static void judge_suspects(struct scanners *scanners, const struct batch *batch,
			   const struct realised *realised)
{
	_cleanup_dict_ struct string_set judged = {}, targets = {};
	_cleanup_arena_ struct arena arena = {};
	struct segmentation graph = {.arena = &arena};
	struct flow_log_row_list rows = {};
	char key[KEY_LEN];

	dict_for_each (suspect, &scanners->suspects) {
		if (!suspect->has_news || suspect->nr_failed < FAILURES_MIN)
			continue;
		suspect->has_news = false;
		string_set_add(&judged, dict_key(suspect));
		dict_for_each (attempt, &suspect->attempts) {
			add_row(&graph, &rows, dict_key(suspect), attempt);
			if (!attempt->is_answered)
				string_set_add(&targets, dict_key(attempt));
		}
	}
	if (!rows.nr)
		return;
	for (const struct aggregate *one = batch->first; one; one = one->next) {
		const char *name = one->key.vport->vport.name;
		struct attempt attempt;

		if (!is_attempt(one) || dict_has(&judged, name) ||
		    !dict_has(&targets, target_key(one, key)))
			continue;
		attempt = attempt_of(one);
		add_row(&graph, &rows, name, &attempt);
	}
	segmentation_add_traffic(&graph, &rows);
	dict_for_each_key (name, &judged)
		if (segmentation_vport(&graph, name)->scans)
			note_scan(dict_get(&scanners->suspects, name), name, realised);
}

void scanners_tick(struct scanners *scanners, const struct batch *batch,
		   const struct realised *realised)
{
	if (monotonic_ns() < scanners->due_ns)
		return;
	scanners->due_ns = monotonic_ns() + JUDGE_NS;
	read_batch(scanners, batch);
	judge_suspects(scanners, batch, realised);
}

struct string_map scanners_list(const struct scanners *scanners, struct arena *arena,
				const struct realised *realised)
{
	struct string_map list = {};

	dict_for_each (suspect, &scanners->suspects) {
		const struct vport *vport = vports_find(realised->vports, dict_key(suspect));

		if (time(nullptr) - suspect->scanned_at >= WARNING_S || !vport ||
		    spec_is_quarantined(vport->spec) || is_known_scanner(realised, vport))
			continue;
		*list_push(arena, &list) = (struct string_entry){
			arena_strdup(arena, dict_key(suspect)), describe_scan(arena, suspect)};
	}
	return list;
}
