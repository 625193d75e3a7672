// SPDX-License-Identifier: GPL-2.0
/* The operation with which a follower (dfw-follow) writes the policy files that it generates from a
 * platform such as Kubernetes. It is separate from followers.c, so that a program which only reads
 * the followers' status does not link the policy compiler. */
#include "api/model/followed_files.h"
#include "api/model/valid_names.h"
#include "revisions.h"
#include "instance.h"
#include "policy.h"

/* Replaces the text of the file with this name, or adds the file. */
static void set_file(struct arena *arena, struct bundle_file_list *files, const char *name,
		     const char *text)
{
	list_for_each (file, files) {
		if (streq(file->name, name)) {
			file->text = text;
			return;
		}
	}
	*list_push(arena, files) = (struct bundle_file){name, text};
}

/* Replaces a follower's two files in the active policy, unless that has changed meanwhile. */
static int write_followed(const struct dfw_context *context, struct arena *arena,
			  const struct policy_follow_arguments *arguments,
			  struct written_policy *result)
{
	const char *file = arena_printf(arena, FOLLOWED_FOLDER "%s", arguments->name);
	_cleanup_json_ json_t *base = NULL, *followed = NULL, *bundle = NULL;
	struct policy_change change = {
		.origin = POLICY_FROM_FOLLOWER,
		.cause = arena_printf(arena, "follow %s", arguments->name),
		.options = &(struct write_options){},
	};
	struct policy_bundle next;
	int r = revisions_base(context->instance, &base);

	if (r < 0)
		return r;
	r = policy_check_confirmed(base);
	if (r < 0)
		return r;
	if (!instance_name_valid(arguments->name))
		return fail(-EINVAL, "name: no follower can have it");
	if (bundle_generation(base) != arguments->base)
		return fail(-ESTALE, "the policy has changed meanwhile");
	r = record_decode(policy_bundle, bundle_meant(base), arena, &next);
	if (r < 0)
		return r;

	set_file(arena, &next.files, file, arguments->text);
	set_file(arena, &next.files, arena_printf(arena, "%s" FOLLOWED_LAST, file),
		 arguments->last_text);
	followed = record_encode(policy_bundle, &next);
	bundle = must_have(bundle_with_followed(bundle_meant(base), followed));
	change.bundle = bundle;
	change.base = base;
	return policy_write_texts(context, arena, &change, result);
}
OPERATION_RUNS(policy_follow, write_followed);

const struct operation operation_policy_follow = {
	.name = "policy-follow",
	.signature = signature_of_policy_follow,
	.writes = true,
	.run = stub_policy_follow,
};
