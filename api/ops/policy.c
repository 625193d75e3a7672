// SPDX-License-Identifier: GPL-2.0
/* The operations that check a policy or make a new generation. Each is composed of
 * policy_write(). */
#include "api/control/audit_log.h"
#include "api/control/request.h"
#include "api/model/followed_files.h"
#include "api/pins/view_pins.h"
#include "revisions.h"
#include "policy.h"
#include "preflight.h"

#define SLICE_MS 5000 /* a wait asks dfwsyncd again after this time */
#define RACES	 20   /* so often a write may lose against a follower's */
#define RACE_MS	 100

/* ---- Checking -------------------------------------------------------------------------------- */

/* Returns [{"file", "line", "column", "text"}], or NULL without memory. */
static json_t *places_json(const struct policy_errors *errors)
{
	_cleanup_json_ json_t *list = json_array();

	for (size_t i = 0; i < errors->nr; i++) {
		const struct policy_error *error = &errors->list[i];

		if (json_array_append_new(list,
					  json_pack("{s:s?, s:i, s:i, s:s}", "file", error->file,
						    "line", error->line, "column", error->column,
						    "text", error->text)) < 0)
			return NULL;
	}
	return TAKE_PTR(list);
}

json_t *policy_check_result(const struct policy_errors *errors)
{
	return json_pack("{s:b, s:o, s:I}", "valid", errors->nr == 0, "errors", places_json(errors),
			 "unreported", (json_int_t)errors->nr_unreported);
}

/* Parses the bundle. Its errors are the result, not a failure. */
static int check_policy_texts(const struct dfw_context *context, const json_t *arguments,
			      json_t **result)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_policy_ struct policy *policy = NULL;
	int r = bundle_parse(arguments, &policy, &errors);

	if (r < 0 && r != -EINVAL)
		return policy_errors_fail(context, r, &errors);
	if (r == 0 && policy_is_void(policy) && !json_is_true(json_object_get(arguments, "force")))
		return fail(-EINVAL, "%s: " POLICY_VOID_TEXT, json_text(arguments, "main"));
	*result = policy_check_result(&errors);
	if (r == 0 && policy_notes(policy, NULL, 0, &errors) == 0)
		json_object_set_new(*result, "notes", places_json(&errors));
	return *result ? 0 : -ENOMEM;
}

/* ---- Writing --------------------------------------------------------------------------------- */

json_t *author_json(void)
{
	return json_string(audit_user());
}

/* Returns "confirm" of <bundle.h>, with the texts to roll back to. Those are never texts that wait
 * for their own confirmation. */
static json_t *confirm_json(json_t *seconds, const json_t *base)
{
	const json_t *previous =
		json_object_get(json_object_get(base, "confirm"), "previous") ?: base;

	return json_pack("{s:O, s:{s:O, s:O*, s:O*, s:O, s:O}}", "seconds", seconds, "previous",
			 "generation", json_object_get(previous, "generation"), "applied_at",
			 json_object_get(previous, "applied_at"), "started",
			 json_object_get(previous, "started"), "main",
			 json_object_get(previous, "main"), "files",
			 json_object_get(previous, "files"));
}

/* Extends `result`, which covers this host, to all active hosts. Waits up to `ms` for them. */
static int wait_for_hosts(const struct dfw_context *context, json_int_t ms, json_t *result)
{
	const json_int_t end = (json_int_t)(monotonic_ns() / 1000000) + ms;

	do {
		_cleanup_json_ json_t *next = NULL;
		int r = dfw_run(context, OPERATION(policy_wait),
				json_pack("{s:O, s:I}", "generation",
					  json_object_get(result, "generation"), "ms",
					  ms < SLICE_MS ? ms : SLICE_MS),
				&next);

		if (r < 0)
			return r;
		json_object_update(result, next);
		ms = end - (json_int_t)(monotonic_ns() / 1000000);
	} while (json_is_false(json_object_get(result, "realised")) && ms > 0);
	return 0;
}

int policy_write_texts(const struct dfw_context *context, const json_t *arguments,
		       const json_t *bundle, const json_t *texts, const char *cause,
		       const json_t *base, json_t **result)
{
	json_t *seconds = json_object_get(arguments, "confirm_s");
	json_t *wait = json_object_get(arguments, "wait_ms");
	_cleanup_json_ json_t *own_base = NULL, *written = NULL, *notes = NULL;
	_cleanup_json_ json_t *obstacles = json_array(), *whole = NULL;
	const bool force = !policy_view &&
			   (bundle != arguments || json_is_true(json_object_get(bundle, "force")));
	/* A confirmation shows that the operator still has access. */
	const bool allow_lockout =
		bundle == base || json_is_true(json_object_get(arguments, "force"));
	const uint64_t end_ns = monotonic_ns() + (uint64_t)json_integer_value(seconds) * 1000000000;
	int r = seconds && !base ? revisions_base(context->instance, &own_base) : 0;

	if (r == 0 && policy_view)
		r = policy_view->merge(policy_view->data, context, texts, &whole, &base)
			    ?: policy_check_settled(NULL, base);
	if (r < 0)
		return r;
	texts = whole ?: texts;
	base = base ?: own_base;
	if (seconds && !json_number(base, "generation"))
		return fail(-EINVAL, "--confirm: there is no earlier policy to roll back to");
	/* Only a new text can be void by mistake, or be refused for another host's sake. */
	r = preflight_policy(context, texts, !force, obstacles);
	if (r < 0)
		return r;
	r = dfw_run(context, OPERATION(policy_write),
		    json_pack("{s:O, s:O, s:b, s:s, s:o?, s:O?, s:o?, s:O?, s:O?, s:O?, s:b, s:O?}",
			      "main", json_object_get(texts, "main"), "files",
			      json_object_get(texts, "files"), "force", force, "cause", cause,
			      "who", author_json(), "comment",
			      json_object_get(arguments, "comment"), "confirm",
			      seconds ? confirm_json(seconds, base) : NULL, "base",
			      json_object_get(base, "generation"), "base_object",
			      json_object_get(base, "object"), "confirms",
			      bundle == base ? json_object_get(base, "generation") : NULL,
			      "allow_lockout", allow_lockout, "by_follower",
			      json_object_get(arguments, "by_follower")),
		    &written);
	if (r < 0)
		return r;
	if (json_object_get(written, "stale"))
		return fail(-ESTALE,
			    "the policy is at generation %lld by now, not at %lld; nothing was "
			    "changed",
			    json_number(written, "generation"), json_number(base, "generation"));
	if (wait && json_is_true(json_object_get(written, "realised")))
		r = wait_for_hosts(context, json_integer_value(wait), written);
	if (r < 0)
		return r;
	if (wait && seconds && json_object_get(written, "hosts") &&
	    json_is_true(json_object_get(written, "changed")))
		preflight_confirm(context, end_ns, written);
	if (json_array_size(obstacles))
		json_object_set(written, "obstacles", obstacles);
	if (!json_object_get(written, "notes") &&
	    dfw_run(context, OPERATION(policy_notes), NULL, &notes) == 0)
		json_object_update(written, notes);
	*result = TAKE_PTR(written);
	return 0;
}

int policy_check_match(const json_t *arguments, const json_t *base)
{
	_cleanup_json_ json_t *present = policy_object(bundle_meant(base));

	return etag_check(json_text(arguments, "if_match"), present);
}

/* Sets *result to the effect of `texts` in place of the generation `active`. */
static int try_policy_texts(const struct dfw_context *context, const json_t *texts,
			    const json_t *active, json_t **result)
{
	_cleanup_json_ json_t *diff = NULL;
	int r = dfw_run(context, OPERATION(policy_diff),
			json_pack("{s:o}", "after", policy_object(texts)), &diff);

	if (r < 0)
		return r;
	*result = json_pack("{s:b, s:O}", "changed",
			    !bundle_same_texts(texts, bundle_meant(active)), "diff", diff);
	return *result ? 0 : -ENOMEM;
}

int policy_write(const struct dfw_context *context, const json_t *arguments, const json_t *bundle,
		 const char *cause, const json_t *base, json_t **result)
{
	const bool dry = json_is_true(json_object_get(arguments, "dry_run"));
	const bool conditional = json_text(arguments, "if_match");

	for (int races = 0;; races++) {
		_cleanup_json_ json_t *active = json_incref((json_t *)base), *texts = NULL;
		bool rests; /* on `active`, which must stay the active generation */
		int r;

		/* A policy that cannot be read must not prevent its replacement. */
		if (!active &&
		    (policy_view || dry || conditional ||
		     revisions_may_be_followed(context->instance)) &&
		    revisions_base(context->instance, &active) < 0)
			failure_forget();
		rests = conditional || bundle_nr_followed(bundle_meant(active));
		texts = bundle_with_followed(bundle, bundle_meant(active));
		r = texts ? policy_check_match(arguments, active) : -ENOMEM;
		if (r < 0 || dry)
			return r ?: try_policy_texts(context, texts, active, result);
		r = policy_write_texts(context, arguments, bundle, texts, cause,
				       rests ? active : base, result);
		if (r != -ESTALE || base || !rests || races == RACES)
			return r;
		sleep_ms(RACE_MS);
	}
}

/* Applies the given texts. */
static int apply_policy_texts(const struct dfw_context *context, const json_t *arguments,
			      json_t **result)
{
	return policy_write(context, arguments, arguments, "apply", NULL, result);
}

/* Applies the given texts if the generation that they were made from is still the active one. */
static int apply_edited_texts(const struct dfw_context *context, const json_t *arguments,
			      json_t **result)
{
	_cleanup_json_ json_t *base = NULL;
	int r = revisions_base(context->instance, &base);

	if (r == 0 && json_number(base, "generation") != json_number(arguments, "base"))
		return fail(-ESTALE, "%s has made generation %lld meanwhile; nothing was changed",
			    json_text_or(base, "who", "somebody"), json_number(base, "generation"));
	r = r ?: policy_check_settled(arguments, base);
	r = r ?: bundle_check_followed(arguments, bundle_meant(base));
	return r ?: policy_write(context, arguments, arguments, "edit", base, result);
}

/* Applies the active texts without a deadline. That new generation reaches all hosts. */
static int confirm_policy(const struct dfw_context *context, const json_t *arguments,
			  json_t **result)
{
	_cleanup_json_ json_t *base = NULL, *kept = json_copy((json_t *)arguments);
	int r = revisions_base(context->instance, &base);
	char cause[32];

	if (r < 0)
		return r;
	if (!bundle_unconfirmed(base))
		return fail(-EINVAL,
			    "the active policy, generation %lld, waits for no confirmation",
			    json_number(base, "generation"));
	snprintf(cause, sizeof(cause), "confirm %lld", json_number(base, "generation"));
	json_object_set(kept, "comment", json_object_get(base, "comment"));
	return policy_write(context, kept, base, cause, base, result);
}

/* Finds the target of a plain rollback. *base gets the active generation, unless its file is
 * damaged. */
static int find_previous(const char *instance, json_t **base, unsigned int *generation)
{
	_cleanup_json_ json_t *damaged = NULL;
	unsigned int active;
	int r = revisions_base(instance, base);

	if (r == 0)
		return revisions_rollback_target(instance, *base, generation);
	if (policy_view || revisions_active(instance, &active) < 0)
		return r;
	damaged = json_pack("{s:I}", "generation", (json_int_t)active);
	return revisions_rollback_target(instance, damaged, generation);
}

/* Applies the texts of an earlier generation, which every host has. */
static int roll_back_policy(const struct dfw_context *context, const json_t *arguments,
			    json_t **result)
{
	const json_t *given = json_object_get(arguments, "generation");
	unsigned int from = (unsigned int)json_integer_value(given);
	_cleanup_json_ json_t *base = NULL, *bundle = NULL;
	char cause[32];
	int r = 0;

	if (given && (!from || from != json_integer_value(given)))
		return fail(-EINVAL, "generation: must be a number from 1");
	if (!given)
		r = find_previous(context->instance, &base, &from);
	r = r ?: revisions_read(context->instance, from, &bundle);
	if (r < 0 && daemon_running(context->instance, DFWD) == 0)
		return daemon_fail(context, DFWD, -ECONNREFUSED);
	snprintf(cause, sizeof(cause), "rollback to %u", from);
	if (r == 0 && json_is_true(json_object_get(arguments, "dry_run"))) {
		r = base ? 0 : revisions_base(context->instance, &base);
		r = r ?: policy_check_match(arguments, base);
		*result = json_object();
	} else if (r == 0) {
		r = policy_write(context, arguments, bundle, cause, base, result);
	}
	if (r == 0)
		json_object_set_new(*result, "from", json_integer(from));
	return r;
}

/* ---- The rows -------------------------------------------------------------------------------- */

static const struct field write_arguments[] = {
	BUNDLE_ARGUMENTS,
	{"cause", IS_STRING, "for the history"},
	{"who", IS_STRING, "for the history"},
	{"comment", IS_STRING, "for the history"},
	{"confirm", IS_OBJECT, "see <bundle.h>"},
	{"confirms", IS_INTEGER, "the generation that must still wait for its confirmation"},
	{"base", IS_INTEGER, "answer \"stale\" unless this generation is the active one"},
	{"allow_lockout", IS_BOOLEAN, "skip the lockout check"},
	{"by_follower", IS_BOOLEAN, "for that check: the policy comes from a platform"},
	{"base_object", IS_STRING, "the \"object\" of that generation, in a cluster"},
};

const struct operation operation_policy_write = {
	.name = "policy-write",
	.audited_as = "policy-apply",
	ARGUMENTS(write_arguments),
	.writes = true,
	.route = ROUTE_WRITER,
	.runner = IN_EITHER,
};

/* The next two take a policy-write to the writer, see sync/daemon/policy_relay.h. */
static const struct field offer_arguments[] = {
	{"from", IS_INTEGER | REQUIRED, "the id of the host that has the request"},
	{"id", IS_INTEGER | REQUIRED, "the request's random name"},
};

const struct operation operation_policy_offer = {
	.name = "policy-offer",
	ARGUMENTS(offer_arguments),
	.writes = true,
	.asker = OPERATOR_HOST,
	.runner = IN_DFWSYNCD,
};

static const struct field fetch_arguments[] = {
	{"id", IS_INTEGER | REQUIRED, "as offered"},
	{"offset", IS_INTEGER, "in bytes"},
};

const struct operation operation_policy_fetch = {
	.name = "policy-fetch",
	ARGUMENTS(fetch_arguments),
	.asker = OPERATOR_HOST,
	.runner = IN_DFWSYNCD,
};

static const struct field wait_arguments[] = {
	{"generation", IS_INTEGER | REQUIRED, "the generation that all active hosts shall have"},
	{"ms", IS_INTEGER, "the longest wait"},
};

const struct operation operation_policy_wait = {
	.name = "policy-wait",
	ARGUMENTS(wait_arguments),
	.runner = IN_DFWSYNCD,
};

const struct operation operation_policy_notes = {.name = "policy-notes", .runner = IN_DFWD};

static const struct field check_arguments[] = {BUNDLE_ARGUMENTS};

static const struct field check_fields[] = {
	{"valid", IS_BOOLEAN, "true or false"},
	{"errors", IS_ARRAY, "array, empty when valid"},
	{"errors[].file", IS_STRING | OR_NULL, "name of the file"},
	{"errors[].line", IS_INTEGER, "from 1; 0: no place"},
	{"errors[].column", IS_INTEGER, "from 1, in bytes"},
	{"errors[].text", IS_STRING, "the error, and how to correct it"},
	{"unreported", IS_INTEGER, "number of further errors"},
	{"notes", IS_ARRAY,
	 "probable mistakes, in the form of errors; dfwctl prints them on stderr"},
};

const struct operation operation_policy_check = {
	.name = "policy-check",
	.help = "check a policy",
	ARGUMENTS(check_arguments),
	RESULT(check_fields),
	.run = check_policy_texts,
};

static const struct field apply_arguments[] = {BUNDLE_ARGUMENTS, WRITE_ARGUMENTS, DIFF_ARGUMENT,
					       IF_POLICY_MATCHES};
static const struct field apply_fields[] = {WRITE_FIELDS, DIFF_FIELD};

const struct operation operation_policy_apply = {
	.name = "policy-apply",
	.help = "make a policy the active one",
	ARGUMENTS(apply_arguments),
	.returns = "An object; for an invalid policy dfwctl prints that of `policy check`:",
	RESULT(apply_fields),
	.writes = true,
	.run = apply_policy_texts,
};

static const struct field edit_arguments[] = {
	BUNDLE_ARGUMENTS,
	WRITE_ARGUMENTS,
	DIFF_ARGUMENT,
	IF_POLICY_MATCHES,
	{"base", IS_INTEGER | REQUIRED, "the \"generation\" of policy-text before the edit"},
};

const struct operation operation_policy_edit = {
	.name = "policy-edit",
	.help = "apply the edited texts, unless the active policy has changed meanwhile",
	ARGUMENTS(edit_arguments),
	RESULT(apply_fields),
	.writes = true,
	.run = apply_edited_texts,
};

static const struct field confirm_arguments[] = {
	{"wait_ms", IS_INTEGER, "wait so long until every active host enforces the policy"},
	IF_POLICY_MATCHES,
};
static const struct field confirm_fields[] = {WRITE_FIELDS};

const struct operation operation_policy_confirm = {
	.name = "policy-confirm",
	.help = "keep the policy that waits for its confirmation",
	ARGUMENTS(confirm_arguments),
	RESULT(confirm_fields),
	.writes = true,
	.run = confirm_policy,
};

static const struct field rollback_arguments[] = {
	{"generation", IS_INTEGER, "the generation to return to (the previous policy)"},
	{"dry_run", IS_BOOLEAN, "change nothing, and return only \"from\""},
	FORCE_ARGUMENT,
	WRITE_ARGUMENTS,
	IF_POLICY_MATCHES,
};

static const struct field rollback_fields[] = {
	{"from", IS_INTEGER, "the generation whose policy is restored"},
	WRITE_FIELDS,
};

const struct operation operation_policy_rollback = {
	.name = "policy-rollback",
	.help = "make the policy of an earlier generation the active one",
	ARGUMENTS(rollback_arguments),
	RESULT(rollback_fields),
	.writes = true,
	.run = roll_back_policy,
};
