// SPDX-License-Identifier: GPL-2.0
#include <limits.h>
#include <sys/stat.h>
#include <time.h>

#include "api/control/control.h"
#include "api/model/followed_files.h"
#include "api/pins/view.h"
#include "file.h"
#include "revisions.h"
#include "instance.h"

#define STAGED_FILE "policy/staged.json"

/* ---- Reading --------------------------------------------------------------------------------- */

int revisions_active(const char *instance, unsigned int *generation)
{
	_cleanup_json_ json_t *stored = NULL;
	struct dfw_revision revision;
	struct dfw_layout layout;
	int r;

	if (view_active(instance, &layout, &revision) == 0 && revision.generation) {
		*generation = revision.generation;
		return 0;
	}
	r = state_json(instance, "policy/active", &stored);
	if (r < 0 && (r != -ENOENT || !instance_exists(instance)))
		return state_json_or_fail(instance, "policy/active", "", &stored);
	*generation = (unsigned int)json_integer_value(stored);
	return 0;
}

int revisions_read(const char *instance, unsigned int generation, json_t **bundle)
{
	_cleanup_json_ json_t *saved = NULL;
	unsigned int number = generation;
	int r = number ? 0 : revisions_active(instance, &number);
	char file[32];

	if (r < 0)
		return r;
	if (!number)
		return fail(-ENOENT, "instance '%s': no policy has been applied yet", instance);
	snprintf(file, sizeof(file), "policy/%u.json", number);
	r = state_json(instance, file, &saved);
	if (r == -ENOENT)
		return fail(generation ? -EINVAL : -EIO,
			    "generation %u cannot be read: this host does not have it (any more)",
			    number);
	if (r < 0)
		return state_json_or_fail(instance, file, "", bundle);
	*bundle = json_incref(generation ? saved : (json_t *)bundle_meant(saved));
	return 0;
}

int revisions_staged(const char *instance, json_t **bundle)
{
	return state_json_or_fail(instance, STAGED_FILE, "no policy is staged", bundle);
}

const struct policy_view *policy_view;

int revisions_base(const char *instance, json_t **base)
{
	_cleanup_json_ json_t *whole = NULL;

	if (!policy_view)
		return revisions_whole_base(instance, base);
	return revisions_whole_base(instance, &whole)
		       ?: policy_view->extract(policy_view->data, whole, base);
}

int revisions_whole_base(const char *instance, json_t **base)
{
	unsigned int active;
	int r = revisions_active(instance, &active);

	if (r < 0 || active)
		return r ?: revisions_read(instance, active, base);
	*base = json_pack("{s:i, s:s, s:[{s:s, s:s}]}", "generation", 0, "main", "policy.dfw",
			  "files", "name", "policy.dfw", "text",
			  "default in drop\ndefault out drop\n");
	return *base ? 0 : -ENOMEM;
}

bool revisions_may_be_followed(const char *instance)
{
	_cleanup_free_ char *text = NULL;
	char file[32], path[PATH_MAX];
	unsigned int active = 0;
	size_t bytes;

	if (revisions_active(instance, &active) < 0)
		return true;
	snprintf(file, sizeof(file), "policy/%u.json", active);
	return file_read(state_path(instance, file, path), CONTROL_MAX_BYTES, &text, &bytes) < 0 ||
	       memmem(text, bytes, FOLLOWED_FOLDER, strlen(FOLLOWED_FOLDER));
}

json_t *revisions_with_followed(const char *instance, const json_t *bundle)
{
	_cleanup_json_ json_t *active = NULL;

	if (revisions_read(instance, 0, &active) < 0)
		failure_forget();
	return bundle_with_followed(bundle, active);
}

/* Whether two bundles differ at most in the files of followers. */
static bool same_own_texts(const json_t *bundle, const json_t *active)
{
	_cleanup_json_ json_t *texts = bundle_with_followed(bundle, active);

	return texts && bundle_same_texts(texts, active);
}

/* Returns the newest generation on disk that is below `above`, or 0. */
static unsigned int saved_below(const char *instance, unsigned int above)
{
	char path[PATH_MAX];
	_cleanup_free_ uint32_t *saved = NULL;
	const int nr = saved_generations(state_path(instance, "policy", path), &saved);

	for (int i = 0; i < nr; i++)
		if (saved[i] < above)
			return saved[i];
	return 0;
}

/* Whether the saved generation is the losing side of a fork. */
static bool is_lost(const char *instance, unsigned int generation)
{
	_cleanup_json_ json_t *saved = NULL;

	return revisions_read(instance, generation, &saved) == 0 && json_object_get(saved, "lost");
}

/* Returns the generation whose policy was active right before `generation`, or 0. */
static unsigned int active_before(const char *instance, unsigned int generation)
{
	unsigned int found = saved_below(instance, generation);
	_cleanup_json_ json_t *saved = NULL;
	unsigned int origin = 0;

	while (found && revisions_read(instance, found, &saved) == 0 &&
	       json_object_get(saved, "lost")) {
		json_decref(TAKE_PTR(saved));
		found = saved_below(instance, found);
	}
	if (saved)
		origin = bundle_went_back_to(saved);
	return origin && origin < found ? origin : found;
}

int revisions_rollback_target(const char *instance, const json_t *base, unsigned int *generation)
{
	unsigned int at = (unsigned int)json_number(base, "generation"), origin;
	_cleanup_json_ json_t *saved = json_incref((json_t *)base);

	while ((origin = bundle_rolled_back_to(saved)) && origin < at) {
		at = origin;
		json_decref(TAKE_PTR(saved));
		revisions_read(instance, at, &saved);
	}
	do {
		at = active_before(instance, at);
		json_decref(TAKE_PTR(saved));
	} while (at && revisions_read(instance, at, &saved) == 0 &&
		 same_own_texts(saved, bundle_meant(base)));
	*generation = at;
	return at ? 0 : fail(-EINVAL, "there is no generation before the active one");
}

/* Returns the seconds until an active generation is rolled back, from 0; NULL: it stays. */
static json_t *seconds_to_rollback(const json_t *saved)
{
	const json_int_t left =
		json_number(json_object_get(saved, "confirm"), "until") - time(NULL);

	return bundle_unconfirmed(saved) ? json_integer(left > 0 ? left : 0) : NULL;
}

/* Returns bundle_went_back_to() as a number, or null. */
static json_t *went_back_json(const json_t *saved)
{
	return bundle_went_back_to(saved) ? json_integer(bundle_went_back_to(saved)) : json_null();
}

void revisions_status(const char *instance, json_t *status)
{
	_cleanup_json_ json_t *base = NULL, *staged = NULL;
	char path[PATH_MAX], at[32] = "";
	struct stat file;

	revisions_base(instance, &base);
	if (stat(state_path(instance, STAGED_FILE, path), &file) == 0 &&
	    revisions_staged(instance, &staged) == 0)
		time_text(file.st_mtime, at);
	if (!json_object_get(status, "confirm_left_s"))
		json_object_set_new(status, "confirm_left_s",
				    seconds_to_rollback(base) ?: json_integer(0));
	json_object_set_new(status, "went_back_to", went_back_json(base));
	json_object_set_new(status, "staged_policy",
			    staged ? json_pack("{s:s, s:s}", "main",
					       json_text_or(staged, "main", "?"), "staged_at", at)
				   : json_null());
}

int policy_errors_fail(const struct dfw_context *context, int r, const struct policy_errors *errors)
{
	if (r == -EBADMSG)
		return fail(-EINVAL, BUNDLE_FORM_TEXT);
	if (!errors->nr)
		return fail_errno(r, "the policy");
	json_object_set_new(context->reply, "errors", policy_errors_json(errors));
	return fail(-EINVAL, "the policy has errors; nothing was changed");
}

int policy_check_settled(const json_t *arguments, const json_t *base)
{
	if (!bundle_unconfirmed(base) || json_object_get(arguments, "confirm_s"))
		return 0;
	return fail(-EINVAL,
		    "generation %lld waits for its confirmation: run `dfwctl policy confirm` or "
		    "`dfwctl policy rollback` first, or add --confirm",
		    json_number(base, "generation"));
}

/* ---- The operations -------------------------------------------------------------------------- */

/* Returns an element of policy-history. */
static json_t *history_entry(const char *instance, unsigned int generation, const json_t *saved,
			     bool active)
{
	const unsigned int previous = active_before(instance, generation);

	return json_pack(
		"{s:I, s:O?, s:O?, s:O?, s:O?, s:O?, s:b, s:o?, s:O?, s:o, s:o?}", "generation",
		(json_int_t)generation, "applied_at", json_object_get(saved, "applied_at"), "cause",
		json_object_get(saved, "cause"), "who", json_object_get(saved, "who"), "comment",
		json_object_get(saved, "comment"), "main", json_object_get(saved, "main"), "active",
		active, "confirm_left_s", active ? seconds_to_rollback(saved) : NULL, "went_back",
		json_object_get(json_object_get(saved, "confirm"), "ended"), "went_back_to",
		went_back_json(saved), "previous", previous ? json_integer(previous) : NULL);
}

/* Returns the next generation to list below `above`. One above the active one has never been
 * active, unless a fork has lost it. */
static unsigned int listed_below(const char *instance, unsigned int above, unsigned int active)
{
	unsigned int at = saved_below(instance, above);

	while (at > active && !is_lost(instance, at))
		at = saved_below(instance, at);
	return above > active && at < active ? active : at;
}

/* Lists the generations, or only "generation". */
static int list_history(const struct dfw_context *context, const json_t *arguments, json_t **result)
{
	const unsigned int only = (unsigned int)json_number(arguments, "generation");
	_cleanup_json_ json_t *list = json_array();
	unsigned int active = 0;
	int r = revisions_active(context->instance, &active);

	for (unsigned int at = only ?: listed_below(context->instance, UINT_MAX, active);
	     r == 0 && at; at = only ? 0 : listed_below(context->instance, at, active)) {
		_cleanup_json_ json_t *saved = NULL;
		json_t *entry;

		r = revisions_read(context->instance, at, &saved);
		if (r == -EPERM || (r < 0 && only))
			return r;
		entry = history_entry(context->instance, at, saved, at == active);
		if (r < 0)
			json_object_set_new(entry, "error", json_string(failure_text(r)));
		r = json_array_append_new(list, entry) < 0 ? -ENOMEM : 0;
	}
	if (r == 0)
		*result = TAKE_PTR(list);
	return r;
}

/* Reads the bundle that the arguments name. *saved is the generation that has or means it. */
static int read_shown(const char *instance, const json_t *arguments, json_t **saved,
		      const json_t **bundle)
{
	const unsigned int generation = (unsigned int)json_number(arguments, "generation");
	const bool staged = json_is_true(json_object_get(arguments, "staged"));
	int r = staged	     ? revisions_staged(instance, saved)
		: generation ? revisions_read(instance, generation, saved)
			     : revisions_base(instance, saved);

	if (r < 0)
		return r;
	if (!staged && !json_number(*saved, "generation") && !json_object_get(arguments, "to_edit"))
		return fail(-ENOENT, "instance '%s': no policy has been applied yet", instance);
	*bundle = generation ? *saved : bundle_meant(*saved);
	return json_is_false(json_object_get(arguments, "unconfirmed"))
		       ? policy_check_settled(arguments, *saved)
		       : 0;
}

/* Parses a saved bundle, and sets *text to the result of `write`. */
static int write_shown(const struct dfw_context *context, const json_t *bundle,
		       int (*write)(const struct policy *policy, char **text), char **text)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_policy_ struct policy *policy = NULL;
	int r = bundle_parse(bundle, &policy, &errors);

	if (r == 0)
		return write(policy, text);
	policy_errors_fail(context, r, &errors);
	return fail(-EIO, "this policy cannot be read by this dfwctl: is dfwd of another version?");
}

/* Returns the JSON form of a policy. */
static int show_model(const struct dfw_context *context, const json_t *arguments, json_t **result)
{
	_cleanup_json_ json_t *saved = NULL;
	_cleanup_free_ char *text = NULL;
	const json_t *bundle;
	int r = read_shown(context->instance, arguments, &saved, &bundle);

	if (r < 0 || (r = write_shown(context, bundle, policy_to_json, &text)) < 0)
		return r;
	*result = json_loads(text, 0, NULL);
	return *result ? 0 : -ENOMEM;
}

/* Returns the files of a policy. Several files are also joined, so that the text can be applied.
 * The files of followers do not count, since each apply keeps them. */
static int show_texts(const struct dfw_context *context, const json_t *arguments, json_t **result)
{
	_cleanup_json_ json_t *saved = NULL;
	_cleanup_free_ char *text = NULL;
	const json_t *bundle;
	json_t *files;
	int r = read_shown(context->instance, arguments, &saved, &bundle);

	if (r < 0)
		return r;
	files = json_object_get(bundle, "files");
	if (json_array_size(files) - bundle_nr_followed(bundle) != 1 &&
	    (r = write_shown(context, bundle, policy_to_text, &text)) < 0)
		return r;
	*result = json_pack("{s:O*, s:o, s:O, s:O, s:s}", "generation",
			    json_object_get(saved, "generation"), "went_back_to",
			    went_back_json(saved), "main", json_object_get(bundle, "main"), "files",
			    files, "text", text ?: json_text(json_array_get(files, 0), "text"));
	return *result ? 0 : fail(-EIO, "the saved policy is damaged: " BUNDLE_FORM_TEXT);
}

static const struct field history_arguments[] = {
	{"generation", IS_INTEGER, "only this generation"},
};

static const struct field history_fields[] = {
	{"generation", IS_INTEGER, "its number"},
	{"applied_at", IS_STRING | OR_NULL, "time when it became active"},
	{"cause", IS_STRING | OR_NULL, "its origin: apply, rollback, lost in a fork, ..."},
	{"who", IS_STRING | OR_NULL, "the user that applied it, as USER@HOST; null: not known"},
	{"comment", IS_STRING | OR_NULL, "the comment given with it; null: none"},
	{"main", IS_STRING | OR_NULL, "name of the main file"},
	{"active", IS_BOOLEAN, "true: the kernel has this number; see went_back_to for its policy"},
	{"confirm_left_s", IS_INTEGER | OR_NULL,
	 "seconds after which it is rolled back unless it is confirmed; null: it stays"},
	{"went_back", IS_STRING | OR_NULL,
	 "time when it was rolled back for lack of confirmation; null: it was not"},
	{"went_back_to", IS_INTEGER | OR_NULL, "the generation whose policy became active then"},
	{"previous", IS_INTEGER | OR_NULL, "the generation whose policy was active before it"},
	{"error", IS_STRING, "only if its file cannot be read: why"},
};

const struct operation operation_policy_history = {
	.name = "policy-history",
	.help = "the generations that can be rolled back to",
	ARGUMENTS(history_arguments),
	.returns = "An array of objects:",
	.returns_array = true,
	RESULT(history_fields),
	.run = list_history,
};

static const struct field show_arguments[] = {
	{"generation", IS_INTEGER, "this generation, as it was applied (the active policy)"},
	{"staged", IS_BOOLEAN, "the staged policy"},
	{"to_edit", IS_BOOLEAN, "without any policy, return one that drops everything"},
	{"unconfirmed", IS_BOOLEAN, "false: fail if the policy waits for its confirmation"},
};

static const struct field model_fields[] = {
	{"groups", IS_ARRAY, "the groups"},
	{"services", IS_ARRAY, "the services"},
	{"profiles", IS_ARRAY, "the profiles"},
	{"tiers", IS_ARRAY, "the tiers, with their rules"},
	{"defaults", IS_OBJECT, "the default of each direction"},
};

const struct operation operation_policy_show = {
	.name = "policy-show",
	.help = "a policy in its JSON form",
	ARGUMENTS(show_arguments),
	.returns =
		"The JSON form of the policy, see dfw-policy(5), which can be applied like a text:",
	RESULT(model_fields),
	.run = show_model,
};

static const struct field text_fields[] = {
	{"generation", IS_INTEGER, "its number; missing for the staged policy"},
	{"went_back_to", IS_INTEGER | OR_NULL, "as in policy-history"},
	{"main", IS_STRING, "the name of the main file"},
	{"files", IS_ARRAY, "each file as it was applied: {\"name\", \"text\"}"},
	{"text", IS_STRING, "the only file, or the policy with all includes resolved"},
};

const struct operation operation_policy_text = {
	.name = "policy-text",
	.help = "a policy as it was written",
	ARGUMENTS(show_arguments),
	.returns = "An object:",
	RESULT(text_fields),
	.run = show_texts,
};
