// SPDX-License-Identifier: GPL-2.0
/* Keeps the files that dfw-follow writes in a policy when an operator replaces the other files.
 *
 * A follower is a dfw-follow process, which mirrors a platform such as Kubernetes into dfw. A
 * bundle holds all source files of a policy. */
#include "errors.h"
#include "followed_files.h"
#include "json.h"
#include "log.h"
#include "policy/edit/draft.h"
#include "util.h"

#define ADDED_MARK "# placed by dfw" /* marks the include lines that dfw itself has added */

size_t bundle_nr_followed(const json_t *bundle)
{
	const json_t *file;
	size_t i, nr = 0;

	json_array_foreach (json_object_get(bundle, "files"), i, file)
		if (file_is_followed(json_text(file, "name")))
			nr++;
	return nr;
}

int bundle_check_followed(const json_t *edited, const json_t *active)
{
	const json_t *file;
	size_t i;

	json_array_foreach (json_object_get(active, "files"), i, file) {
		const char *name = json_text(file, "name");
		const json_t *text = file_is_followed(name)
					     ? bundle_text(json_object_get(edited, "files"), name)
					     : NULL;

		if (text && !json_equal(text, json_object_get(file, "text")))
			return fail_invalid("dfw-follow writes %s: change it on its platform",
					    name);
	}
	return 0;
}

static bool is_added_include(const struct syntax_node *node)
{
	_cleanup_arena_ struct arena arena = {};

	return node->kind == SYNTAX_INCLUDE && file_is_followed(node->included) &&
	       streq(span_text(&arena, node->file, node_end_comment(node)), ADDED_MARK);
}

void pin_followed_includes(struct splices *splices, const struct syntax_file *main_file)
{
	list_for_each (node, &main_file->root.children) {
		const struct text_span mark = {(*node)->span.end, node_end_comment(*node).end};

		if (is_added_include(*node))
			splice_span(splices, main_file, mark, "");
	}
}

/* The state for merging the operator's files and dfw-follow's into the bundle `result`. */
struct joining {
	struct arena *arena;
	struct hash_table own;	 /* the operator's files, see bundle_index() */
	struct string_list used; /* the main file, and all that the operator includes */
	struct hash_table is_used;
	const struct syntax_file *main_file;
	struct splices *splices; /* pending edits to the text of the main file */
	struct policy_bundle result;
};

static void release_policy(void *policy)
{
	policy_free(policy);
}

/* Returns the syntax tree of one file, in the arena; or NULL if the file has errors. */
static const struct syntax_file *parse_file(struct arena *arena, const char *name, const char *text)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	const struct syntax_file *syntax = NULL;
	struct policy *policy;

	if (policy_parse_fragment(name, text, &policy, &syntax, &errors) == -ENOMEM)
		out_of_memory();
	arena_on_free(arena, release_policy, policy);
	return syntax;
}

static void use_file(struct joining *joining, const char *from, const char *name)
{
	const char *path = bundle_path(joining->arena, from, name);

	if (table_add_name(joining->arena, &joining->is_used, path, (void *)path) == path)
		*list_push(joining->arena, &joining->used) = path;
}

/* Follows the operator's includes, and deletes those that an earlier call has added. Returns false
 * if a file is missing or has errors. */
static bool follow_includes(struct joining *joining)
{
	use_file(joining, NULL, joining->result.main);
	for (size_t i = 0; i < joining->used.nr; i++) {
		const char *path = joining->used.items[i];
		const struct bundle_file *file = table_find_name(&joining->own, path);
		const struct syntax_file *syntax;

		if (file_is_followed(path))
			continue;
		if (!file)
			return false;
		syntax = parse_file(joining->arena, path, file->text);
		if (!syntax)
			return false;
		if (!joining->main_file)
			joining->main_file = syntax;
		list_for_each (node, &syntax->root.children) {
			if (syntax == joining->main_file && is_added_include(*node))
				splice_delete(joining->splices, *node);
			else if ((*node)->kind == SYNTAX_INCLUDE)
				use_file(joining, path, (*node)->included);
		}
	}
	return joining->main_file;
}

/* Adds a follower's file, and an include for it unless the operator has written one. */
static void add_followed(struct joining *joining, struct bundle_file_list *files,
			 const struct bundle_file *file)
{
	const struct insertion_point end = {INSERT_AT_END_OF, &joining->main_file->root};

	if (!table_find_name(&joining->is_used, file->name)) {
		if (!*file->text)
			return;
		splice_insert(
			joining->splices, end, SYNTAX_INCLUDE,
			arena_printf(joining->arena, "include \"%s\" " ADDED_MARK, file->name));
	}
	*list_push(joining->arena, files) = *file;
}

/* Returns the followers' files that the result needs. */
static struct bundle_file_list choose_followed(struct joining *joining,
					       const struct policy_bundle *active)
{
	struct bundle_file_list files = {};
	struct hash_table written = {};

	list_for_each (file, &active->files)
		if (file_is_followed(file->name) && !strstr(file->name, FOLLOWED_LAST))
			add_followed(joining, &files, file);
	list_for_each (file, &active->files)
		if (file_is_followed(file->name) && strstr(file->name, FOLLOWED_LAST))
			add_followed(joining, &files, file);
	/* An operator may include a follower's file before the follower has written it. */
	bundle_index(joining->arena, active, &written);
	list_for_each (path, &joining->used)
		if (file_is_followed(*path) && !table_find_name(&written, *path))
			*list_push(joining->arena, &files) = (struct bundle_file){*path, ""};
	return files;
}

/* Replaces the followers' files of `bundle` by those of `active`. If `bundle` has errors, it is
 * left unchanged. */
static void join_followed(struct arena *arena, struct policy_bundle *bundle,
			  const struct policy_bundle *active)
{
	_cleanup_splices_ struct splices splices = {};
	struct joining joining = {.arena = arena, .splices = &splices, .result.main = bundle->main};
	struct bundle_file_list followed;
	struct bundle_file *main_file;

	list_for_each (file, &bundle->files)
		if (!file_is_followed(bundle_path(arena, NULL, file->name)))
			*list_push(arena, &joining.result.files) = *file;
	bundle_index(arena, &joining.result, &joining.own);
	if (!follow_includes(&joining))
		return;
	followed = choose_followed(&joining, active);
	main_file = table_find_name(&joining.own, joining.main_file->name);
	main_file->text = arena_strdup(arena, splices_apply(&splices, joining.main_file));
	list_for_each (file, &followed)
		*list_push(arena, &joining.result.files) = *file;
	*bundle = joining.result;
}

static bool has_errors(const json_t *bundle)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_policy_ struct policy *policy = NULL;

	return bundle_parse(bundle, &policy, &errors) == -EINVAL;
}

json_t *bundle_with_followed(const json_t *bundle, const json_t *active)
{
	_cleanup_json_ json_t *unchanged =
		json_pack("{s:O*, s:O*}", "main", json_object_get(bundle, "main"), "files",
			  json_object_get(bundle, "files"));
	_cleanup_arena_ struct arena arena = {};
	_cleanup_json_ json_t *result = NULL;
	struct policy_bundle texts, followed = {};
	size_t nr_converted;

	if (record_decode(policy_bundle, bundle, &arena, &texts) < 0)
		return TAKE_PTR(unchanged);
	nr_converted = bundle_convert_json(&arena, &texts);
	if (bundle_nr_followed(active))
		record_decode(policy_bundle, active, &arena, &followed);
	if (followed.files.nr || bundle_nr_followed(bundle))
		join_followed(&arena, &texts, &followed);
	else if (!nr_converted)
		return TAKE_PTR(unchanged);
	result = record_encode(policy_bundle, &texts);
	/* Errors should point into the JSON that the operator has written. */
	if (nr_converted && has_errors(result) && has_errors(unchanged))
		return TAKE_PTR(unchanged);
	return TAKE_PTR(result);
}
