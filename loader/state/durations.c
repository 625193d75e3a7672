// SPDX-License-Identifier: GPL-2.0
/* Ends a temporary rule (`for DURATION`) on time, even if the wall clock is behind or is set
 * back. */
#include <limits.h>

#include "common/encoding/record_file.h"
#include "libdfw/model/policy/zones.h"
#include "loader/state/commit_confirm.h"
#include "loader/state/durations.h"
#include "common/base/json.h"
#include "common/base/log.h"

#define KEY_LEN	       64
#define DURATIONS_FILE "durations.json"
/* How many deadlines of removed rules are kept, since a rollback may bring those rules back. */
#define SPARE_DEADLINES 1024

static json_t *deadlines_of(struct durations *durations, const struct instance *instance)
{
	char path[PATH_MAX];

	if (!durations->deadlines)
		durations->deadlines =
			json_load_file(run_dir_path(instance, DURATIONS_FILE, path), 0, NULL);
	if (!json_is_object(durations->deadlines)) {
		json_decref(durations->deadlines);
		durations->deadlines = json_object();
	}
	return durations->deadlines;
}

/* Forgets the oldest deadlines beyond `most`, and writes the others. */
static void save_deadlines(json_t *deadlines, const struct instance *instance, size_t most)
{
	char path[PATH_MAX];
	int r;

	while (json_object_size(deadlines) > most)
		json_object_del(deadlines, json_object_iter_key(json_object_iter(deadlines)));
	r = json_save(run_dir_path(instance, DURATIONS_FILE, path), deadlines, JSON_COMPACT);
	if (r < 0)
		log_errno(r, "cannot save the deadlines of rules with `for`");
}

static const char *deadline_key(const struct policy_rule *rule, char key[KEY_LEN])
{
	snprintf(key, KEY_LEN, "%u %lld %lld", rule->id, (long long)rule->start,
		 (long long)rule->duration);
	return key;
}

/* Whether the rule has expired by CLOCK_BOOTTIME, but not yet by the wall clock. */
static bool is_overdue(const json_t *deadlines, const struct policy_rule *rule, int64_t now)
{
	char key[KEY_LEN];
	const json_int_t deadline = now < rule->start + rule->duration
					    ? json_number(deadlines, deadline_key(rule, key))
					    : 0;

	return deadline && (uint64_t)deadline <= boot_ms();
}

bool durations_select(struct durations *durations, const struct instance *instance,
		      struct policy *policy)
{
	json_t *deadlines = deadlines_of(durations, instance);
	const int64_t now = time(NULL);
	struct policy_rule rule;
	char key[KEY_LEN];

	for (size_t i = 0; json_object_size(deadlines) && policy_nth_rule(policy, i, &rule); i++) {
		if (!rule.duration || !is_overdue(deadlines, &rule, now))
			continue;
		rule.start = now - rule.duration;
		policy_set_start(policy, rule.id, rule.start);
		json_object_set_new(deadlines, deadline_key(&rule, key), json_integer(1));
	}
	return policy_set_time(policy, &host_zones, 0, now);
}

bool durations_watch(struct durations *durations, const struct instance *instance,
		     const struct policy *policy)
{
	json_t *deadlines = deadlines_of(durations, instance);
	const size_t known = json_object_size(deadlines);
	const int64_t now = time(NULL);
	struct policy_rule rule;
	bool overdue = false;
	char key[KEY_LEN];

	for (size_t i = 0;
	     policy_next_time(policy) != INT64_MAX && policy_nth_rule(policy, i, &rule); i++) {
		if (rule.duration && !json_object_get(deadlines, deadline_key(&rule, key)))
			json_object_set_new(
				deadlines, key,
				json_integer((json_int_t)boot_ms() + rule.duration * 1000));
		overdue |= rule.duration && is_overdue(deadlines, &rule, now);
	}
	if (json_object_size(deadlines) != known)
		save_deadlines(deadlines, instance, policy_nr_rules(policy) + SPARE_DEADLINES);
	return overdue;
}
