// SPDX-License-Identifier: GPL-2.0
/* The operation that writes a follower's tiers. It is apart from followers.c, so that a program
 * which only reads the followers' state does not link the compiler. */
#include "api/model/followed_files.h"
#include "api/model/valid_names.h"
#include "revisions.h"
#include "instance.h"
#include "policy.h"

/* Gives a follower's file of `files` another text. Returns 0 or -1. */
static int set_followed(json_t *files, const char *follower, const char *suffix, json_t *text)
{
	_cleanup_json_ json_t *name = json_pack("s++", FOLLOWED_FOLDER, follower, suffix);
	json_t *file = json_pack("{s:O, s:O}", "name", name, "text", text);
	size_t i = 0;

	while (i < json_array_size(files) &&
	       !json_equal(json_object_get(json_array_get(files, i), "name"), name))
		i++;
	return i < json_array_size(files) ? json_array_set_new(files, i, file)
					  : json_array_append_new(files, file);
}

/* Replaces a follower's two files in the active policy, unless that has changed meanwhile. */
static int write_followed(const struct dfw_context *context, const json_t *arguments,
			  json_t **result)
{
	const char *name = json_text(arguments, "name");
	_cleanup_json_ json_t *base = NULL, *next = NULL, *bundle = NULL;
	_cleanup_json_ json_t *options = json_pack("{s:b}", "by_follower", true);
	int r = revisions_base(context->instance, &base);
	char cause[80];

	if (r < 0 || (r = policy_check_settled(arguments, base)) < 0)
		return r;
	if (!instance_name_valid(name))
		return fail(-EINVAL, "name: no follower can have it");
	if (json_number(base, "generation") != json_number(arguments, "base"))
		return fail(-ESTALE, "the policy has changed meanwhile");
	next = json_pack("{s:o}", "files", json_copy(json_object_get(bundle_meant(base), "files")));
	if (set_followed(json_object_get(next, "files"), name, "",
			 json_object_get(arguments, "text")) < 0 ||
	    set_followed(json_object_get(next, "files"), name, FOLLOWED_LAST,
			 json_object_get(arguments, "last_text")) < 0 ||
	    !(bundle = bundle_with_followed(bundle_meant(base), next)))
		return -ENOMEM;
	snprintf(cause, sizeof(cause), "follow %s", name);
	return policy_write_texts(context, options, bundle, bundle, cause, base, result);
}

static const struct field follow_arguments[] = {
	{"name", IS_STRING | REQUIRED, "the follower"},
	{"text", IS_STRING | REQUIRED, "its definitions and tiers"},
	{"last_text", IS_STRING | REQUIRED, "its tiers for the end of the policy"},
	{"base", IS_INTEGER | REQUIRED, "the active generation"},
};

const struct operation operation_policy_follow = {
	.name = "policy-follow",
	ARGUMENTS(follow_arguments),
	.writes = true,
	.run = write_followed,
};
