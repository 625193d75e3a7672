// SPDX-License-Identifier: GPL-2.0
/* Opens a policy for editing: parses its texts, and lists its objects. */
#include "policy/edit/draft.h"
#include "policy/followed.h"
#include "policy/language/parse_job.h"
#include "policy/language/text_write.h"
#include "common/base/util.h"

void draft_free(struct policy_draft *draft)
{
	policy_free(draft->policy);
	policy_errors_free(&draft->errors);
	arena_free(&draft->arena);
	*draft = (struct policy_draft){};
}

int draft_refuse(struct policy_draft *draft, int r, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(draft->refusal, sizeof(draft->refusal), format, arguments);
	va_end(arguments);
	policy_errors_free(&draft->errors);
	return r;
}

size_t bundle_convert_json(struct arena *arena, struct policy_bundle *bundle)
{
	size_t nr = 0;

	list_for_each (file, &bundle->files) {
		_cleanup_(policy_errors_free) struct policy_errors errors = {};
		_cleanup_policy_ struct policy *model = NULL;

		if (!policy_text_is_json(file->text))
			continue;
		if (policy_parse_fragment(file->name, file->text, &model, NULL, &errors) == -ENOMEM)
			out_of_memory();
		if (!model)
			continue;
		file->text = model_text(arena, model);
		nr++;
	}
	return nr;
}

static int parse_bundle(struct policy_draft *draft)
{
	struct parse_job job = {.main = draft->bundle.main,
				.form.syntax = &draft->syntax,
				.errors = &draft->errors};
	int r;

	policy_free(TAKE_PTR(draft->policy));
	list_for_each (file, &draft->bundle.files)
		*list_push(&draft->arena, &job.files) =
			(struct policy_source){file->name, file->text, strlen(file->text)};
	r = parse_job_run(&job);
	draft->policy = job.policy;
	return r;
}

static void add_entry(struct policy_draft *draft, enum syntax_kind kind, const char *tier,
		      const char *name, const struct syntax_node *node)
{
	*list_push(&draft->arena, &draft->entries[kind]) =
		(struct draft_entry){kind, name, tier, node};
}

static void list_entries(struct policy_draft *draft)
{
	list_for_each (group, &draft->policy->groups)
		if (!(*group)->built_in)
			add_entry(draft, SYNTAX_GROUP, NULL, (*group)->name, (*group)->node);
	list_for_each (service, &draft->policy->services)
		if (!(*service)->built_in)
			add_entry(draft, SYNTAX_SERVICE, NULL, (*service)->name, (*service)->node);
	list_for_each (tier, &draft->policy->tiers) {
		add_entry(draft, SYNTAX_TIER, NULL, (*tier)->name, (*tier)->node);
		list_for_each (rule, &(*tier)->rules)
			add_entry(draft, SYNTAX_RULE, (*tier)->name, (*rule)->name, (*rule)->node);
	}
}

int draft_open(struct policy_draft *draft, const struct policy_bundle *bundle)
{
	int r;

	record_copy(policy_bundle, &draft->arena, &draft->bundle, bundle);
	bundle_index(&draft->arena, &draft->bundle, &draft->files);
	/* Parse before converting JSON to text, so that errors refer to the original JSON. */
	r = parse_bundle(draft);
	if (r == 0 && bundle_convert_json(&draft->arena, &draft->bundle) > 0)
		r = parse_bundle(draft);
	if (r == -EINVAL || r == -ECHILD) {
		strcpy(draft->refusal, "the policy would have errors; nothing was changed");
		return r;
	}
	if (r < 0)
		return draft_refuse(draft, r, "there is not enough memory for the policy");
	list_entries(draft);
	return 0;
}

struct policy_bundle draft_spliced(const struct policy_draft *draft, struct splices *splices)
{
	const struct bundle_file_list *files = &draft->bundle.files;
	struct policy_bundle bundle = {.main = draft->bundle.main};

	list_for_each (file, files)
		*list_push(&splices->arena, &bundle.files) = *file;
	list_for_each (parsed, &draft->syntax) {
		const struct bundle_file *file =
			hash_table_find_name(&draft->files, (*parsed)->name);

		bundle.files.items[file - files->items].text = splices_apply(splices, *parsed);
	}
	return bundle;
}

const char *draft_changed_followed(const struct policy_draft *draft,
				   const struct policy_bundle *spliced)
{
	for (size_t i = 0; i < draft->bundle.files.nr; i++) {
		const struct bundle_file *file = &draft->bundle.files.items[i];

		if (file_is_followed(file->name) &&
		    !streq(file->text, spliced->files.items[i].text))
			return file->name;
	}
	return NULL;
}
