// SPDX-License-Identifier: GPL-2.0
#include "api/model/bundle.h"
#include "api/pins/event_text.h"
#include "api/pins/view_pins.h"
#include "instance.h"
#include "parts.h"
#include "preflight.h"

#define PATIENCE_MS 1500

/* dfwd answers {"clock_ms", "free_bytes", "generation", "unconfirmed"}. */
const struct operation operation_host_health = {
	.name = "host-health",
	.route = ROUTE_ALL,
	.asker = ANY_HOST,
	.runner = IN_DFWD,
	.patience_ms = PATIENCE_MS,
};

static const struct field probe_arguments[] = {PART_FIELDS};

/* After the last part dfwd answers as to host-health, and with "error" if it cannot parse. */
const struct operation operation_policy_probe = {
	.name = "policy-probe",
	ARGUMENTS(probe_arguments),
	.route = ROUTE_ALL,
	.asker = OPERATOR_HOST,
	.runner = IN_DFWD,
	.patience_ms = PATIENCE_MS,
};

/* Returns why the host of this entry of `answers` will not follow in time, or NULL. */
static json_t *delay_text(const json_t *entry, size_t bytes)
{
	const json_t *answer = json_object_get(entry, "answer");
	const json_int_t took_us = json_number(entry, "took_us");
	const json_int_t offset_ms =
		json_number(answer, "clock_ms") -
		event_time_us((uint64_t)(json_number(entry, "at_us") - took_us / 2) * 1000) / 1000;

	/* Both daemons save the policy, and a commit-confirm needs a third copy. */
	if (json_number(answer, "free_bytes") < DISK_FULL_BYTES + 3 * (json_int_t)bytes)
		return json_string(
			"its disk is full, so it may keep its policy until it has space");
	if (llabs(offset_ms) <= CLOCK_DIFFERS_MS + took_us / 2000)
		return NULL;
	return json_sprintf("its clock is %lld s %s this host's, which concerns rules by time and "
			    "--confirm",
			    llabs(offset_ms) / 1000, offset_ms > 0 ? "ahead of" : "behind");
}

/* Takes the reference of `text`, which may be NULL. */
static void add_obstacle(json_t *obstacles, const json_t *entry, json_t *text)
{
	if (text)
		json_array_append_new(obstacles,
				      json_pack("{s:s, s:o}", "host",
						json_text_or(entry, "host", "?"), "text", text));
}

/* Whether this host finds errors in the bundle, too. The write will report those. */
static bool is_faulty(const json_t *bundle)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_policy_ struct policy *policy = NULL;

	return bundle_parse(bundle, &policy, &errors) < 0;
}

int preflight_policy(const struct dfw_context *context, const json_t *bundle, bool strict,
		     json_t *obstacles)
{
	_cleanup_json_ json_t *reply = json_object(), *answers = NULL;
	_cleanup_json_ json_t *texts =
		json_pack("{s:O, s:O}", "main", json_object_get(bundle, "main"), "files",
			  json_object_get(bundle, "files"));
	const struct dfw_context others = {
		.instance = context->instance, .others = true, .reply = reply};
	const char *word;
	json_int_t sender;
	json_t *entry;
	size_t i, bytes;

	if (!texts || !in_cluster(context->instance))
		return 0;
	bytes = json_dumpb(texts, NULL, 0, JSON_COMPACT);
	send_in_parts(&others, OPERATION(policy_probe), texts, &sender, &answers);
	failure_forget();
	json_array_foreach (answers, i, entry)
		if ((word = json_text(json_object_get(entry, "answer"), "error")))
			add_obstacle(obstacles, entry,
				     json_sprintf("it cannot read the policy: %s", word));
	entry = json_array_get(obstacles, 0);
	if (entry && is_faulty(texts))
		return json_array_clear(obstacles);
	if (entry && strict) {
		fail(-EINVAL, "nothing was changed; --force lets the other hosts go ahead");
		json_array_foreach (obstacles, i, entry)
			fail(-EINVAL, "%s\nhost %s: %s", failure_text(-EINVAL),
			     json_text(entry, "host"), json_text(entry, "text"));
		return -EINVAL;
	}
	json_array_foreach (answers, i, entry)
		add_obstacle(obstacles, entry, delay_text(entry, bytes));
	json_array_foreach (obstacles, i, entry)
		if (context->each)
			context->each(entry, context->data);
	return 0;
}

void preflight_confirm(const struct dfw_context *context, uint64_t end_ns, json_t *written)
{
	_cleanup_json_ json_t *reply = json_object(), *answers = NULL;
	const struct dfw_context all = {.instance = context->instance, .reply = reply};
	json_t *entry, *host;
	size_t i, k;

	dfw_run(&all, OPERATION(host_health), NULL, &answers);
	json_array_foreach (answers, i, entry) {
		const json_t *answer = json_object_get(entry, "answer");

		if (json_number(answer, "generation") != json_number(written, "generation") ||
		    json_is_true(json_object_get(answer, "unconfirmed")) ||
		    (uint64_t)json_number(entry, "at_us") * 1000 >= end_ns)
			continue;
		json_object_set_new(written, "realised", json_false());
		json_array_foreach (json_object_get(written, "hosts"), k, host)
			if (json_equal(json_object_get(host, "host"),
				       json_object_get(entry, "host")))
				json_object_update_new(
					host, json_pack("{s:b, s:s}", "realised", false, "error",
							"it keeps the previous policy: by its "
							"clock the time of --confirm is over"));
	}
}
