// SPDX-License-Identifier: GPL-2.0
/* The staged policy: it runs beside the active one on all hosts, and decides nothing. */
#include "revisions.h"
#include "parts.h"
#include "policy.h"

/* Returns fail() if a host lacks parts of the policy. Only a host that is down may miss them. */
static int check_all_reached(const struct dfw_context *context)
{
	const json_t *missing;
	size_t i;

	json_array_foreach (json_object_get(context->reply, "missing"), i, missing)
		if (strcmp(json_text(missing, "error"), "is down") != 0)
			return fail(-EIO, "the policy cannot be staged on all hosts");
	return 0;
}

/* Tells all hosts to stage the parts of `sender`, or to forget them. Returns as dfw_run(). */
static int end_parts(const struct dfw_context *context, json_int_t sender, bool stage)
{
	_cleanup_json_ json_t *answers = NULL;

	return dfw_run(context, OPERATION(stage_part),
		       json_pack("{s:I, s:b}", "sender", sender, "stage", stage), &answers)
		       ?: check_all_reached(context);
}

/* Stages the bundle. No host begins until every host has all parts and has refused other
 * senders. */
static int stage_policy(const struct dfw_context *context, const json_t *arguments, json_t **result)
{
	_cleanup_json_ json_t *checked = NULL, *answers = NULL, *ignored = json_object();
	_cleanup_json_ json_t *texts = json_copy((json_t *)arguments);
	struct dfw_context quiet = *context;
	_cleanup_free_ char *why = NULL;
	json_int_t sender;
	int r = dfw_run(context, OPERATION(policy_check), json_incref((json_t *)arguments),
			&checked);

	if (r < 0)
		return r;
	if (json_object_update_new(texts, revisions_with_followed(context->instance, arguments)) <
	    0)
		return -ENOMEM;
	r = send_in_parts(context, OPERATION(stage_part), texts, &sender, &answers);
	r = r ?: check_all_reached(context) ?: end_parts(context, sender, true);
	if (r == 0) {
		*result = json_pack("{s:b, s:O*}", "staged", true, "notes",
				    json_object_get(checked, "notes"));
		return 0;
	}
	/* The first failure stays the one that is reported. */
	why = strdup(failure_text(r));
	quiet.reply = ignored;
	end_parts(&quiet, sender, false);
	return fail(r, "%s", why ?: "no memory");
}

/* Applies the staged policy, and then discards it on all hosts. */
static int promote_staged(const struct dfw_context *context, const json_t *arguments,
			  json_t **result)
{
	_cleanup_json_ json_t *bundle = NULL, *hosts = NULL;
	int r = revisions_staged(context->instance, &bundle);

	r = r ?: policy_write(context, arguments, bundle, "promote", NULL, result);
	if (r < 0 || json_is_false(json_object_get(*result, "realised")) ||
	    json_is_true(json_object_get(arguments, "dry_run")))
		return r;
	r = dfw_run(context, OPERATION(stage_discard), NULL, &hosts);
	if (r < 0)
		json_array_append_new(json_object_get(*result, "notes"),
				      json_sprintf("the policy stays staged: %s", failure_text(r)));
	return 0;
}

/* Lists {"host", "discarded"} of each host. */
static int merge_discarded(const struct dfw_context *context, const json_t *arguments,
			   json_t *answers, json_t **result)
{
	const json_t *entry;
	size_t i;

	(void)context, (void)arguments;
	*result = json_array();
	json_array_foreach (answers, i, entry) {
		const json_t *answer = json_object_get(entry, "answer");

		json_array_append_new(
			*result,
			json_pack("{s:s*, s:b}", "host", json_text(entry, "host"), "discarded",
				  json_is_true(json_object_get(answer, "discarded"))));
	}
	return 0;
}

/* ---- The rows -------------------------------------------------------------------------------- */

static const struct field part_arguments[] = {
	PART_FIELDS,
	{"stage", IS_BOOLEAN, "after the parts: true stages them, false forgets them"},
};

const struct operation operation_stage_part = {
	.name = "stage-part",
	ARGUMENTS(part_arguments),
	.writes = true,
	.route = ROUTE_ALL,
	.asker = OPERATOR_HOST,
	.runner = IN_DFWD,
};

static const struct field stage_arguments[] = {BUNDLE_ARGUMENTS};

static const struct field stage_fields[] = {
	{"staged", IS_BOOLEAN, "true"},
	{"notes", IS_ARRAY, "as of `policy check`"},
};

const struct operation operation_policy_stage = {
	.name = "policy-stage",
	.help = "try a policy beside the active one",
	ARGUMENTS(stage_arguments),
	RESULT(stage_fields),
	.writes = true,
	.run = stage_policy,
};

static const struct field promote_arguments[] = {FORCE_ARGUMENT, WRITE_ARGUMENTS, DIFF_ARGUMENT,
						 IF_POLICY_MATCHES};
static const struct field promote_fields[] = {WRITE_FIELDS, DIFF_FIELD};

const struct operation operation_stage_promote = {
	.name = "stage-promote",
	.help = "make the staged policy the active one",
	ARGUMENTS(promote_arguments),
	RESULT(promote_fields),
	.writes = true,
	.run = promote_staged,
};

static const struct field discard_fields[] = {
	{"host", IS_STRING, "the host, in a cluster"},
	{"discarded", IS_BOOLEAN, "false: it had no staged policy"},
};

const struct operation operation_stage_discard = {
	.name = "stage-discard",
	.help = "forget the staged policy",
	RESULT_ARRAY(discard_fields),
	.writes = true,
	.route = ROUTE_ALL,
	.asker = OPERATOR_HOST,
	.runner = IN_DFWD,
	.merge = merge_discarded,
};
