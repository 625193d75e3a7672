// SPDX-License-Identifier: GPL-2.0
/* The operation with which a follower (dfw-follow) writes the policy files that it generates from a
 * platform such as Kubernetes. It is separate from followers.c, so that a program which only reads
 * the followers' status does not link the policy compiler. */
#include "api/model/followed_files.h"
#include "api/model/valid_names.h"
#include "revisions.h"
#include "instance.h"
#include "policy.h"
#include "policy_follow.h"

RECORD_DEFINE(change_counters, CHANGE_COUNTERS_FIELDS);
RECORD_DEFINE(follower_name, FOLLOWER_NAME_FIELDS);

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

int replace_followed_files(const json_t *base, const struct policy_follow_arguments *arguments,
			   json_t **bundle)
{
	_cleanup_arena_ struct arena arena = {};
	const char *file = arena_printf(&arena, FOLLOWED_FOLDER "%s", arguments->name);
	_cleanup_json_ json_t *followed = NULL;
	struct policy_bundle next;
	int r = policy_check_confirmed(base);

	if (r < 0)
		return r;
	if (!instance_name_valid(arguments->name))
		return fail(-EINVAL, "name: no follower can have it");
	r = record_decode(policy_bundle, bundle_meant(base), &arena, &next);
	if (r < 0)
		return r;

	set_file(&arena, &next.files, file, arguments->text);
	set_file(&arena, &next.files, arena_printf(&arena, "%s" FOLLOWED_LAST, file),
		 arguments->last_text);
	followed = record_encode(policy_bundle, &next);
	*bundle = must_have(bundle_with_followed(bundle_meant(base), followed));
	return 0;
}

/* Replaces a follower's two files in the active policy, unless that has changed meanwhile. */
static int write_followed(const struct dfw_context *context, struct arena *arena,
			  const struct policy_follow_arguments *arguments,
			  struct written_policy *result)
{
	struct policy_write_result reply;
	int r;

	if (!in_cluster(context->instance))
		return operation_invoke(follower_write, context, arena, arguments, result);
	r = operation_invoke(follower_publish, context, arena, arguments, &reply);
	if (r < 0)
		return r;
	if (reply.stale)
		return fail(-ESTALE, "the policy has changed meanwhile");
	*result = reply.written;
	return 0;
}
OPERATION_RUNS(policy_follow, write_followed);

const struct operation operation_policy_follow = {
	.name = "policy-follow",
	.signature = signature_of_policy_follow,
	.writes = true,
	.run = stub_policy_follow,
};

const struct operation operation_follower_changes = {
	.name = "follower-changes",
	.signature = signature_of_follower_changes,
	.runner = IN_DFWD,
};

const struct operation operation_follower_files = {
	.name = "follower-files",
	.signature = signature_of_follower_files,
	.runner = IN_DFWD,
};

const struct operation operation_follower_groups = {
	.name = "follower-groups",
	.signature = signature_of_follower_groups,
	.runner = IN_DFWD,
};

const struct operation operation_follower_write = {
	.name = "follower-write",
	.signature = signature_of_follower_write,
	.audited_as = "policy-follow",
	.writes = true,
	.runner = IN_DFWD,
};

const struct operation operation_follower_publish = {
	.name = "follower-publish",
	.signature = signature_of_follower_publish,
	.audited_as = "policy-follow",
	.writes = true,
	.runner = IN_DFWSYNCD,
};

const struct operation operation_follower_merge = {
	.name = "follower-merge",
	.signature = signature_of_follower_merge,
	.runner = IN_DFWD,
	.link_only = true,
};
