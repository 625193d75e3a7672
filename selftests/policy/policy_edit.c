// SPDX-License-Identifier: GPL-2.0
/*
 * Checks the editor of policy text against a plain twin: a list of objects. Each round writes a
 * random list as untidy files, and makes the same random changes in both. The editor must refuse a
 * change just if the twin's policy becomes invalid, give the same policy, and keep the comments.
 *
 * Usage: policy_edit [SEED [ROUNDS]]
 */
#include "selftests/support/check.h"
#include "policy/edit/draft.h"
#include "policy/language/text_write.h"
#include "selftests/support/classifier/random.h"
#include "common/base/util.h"

#define BYTE_ORDER_MARK "\xef\xbb\xbf"
#define MAX_OBJECTS	64
#define MAX_MEMBERS	6
#define CHANGES		12 /* in a round */

static struct arena texts;
#define TEXT(...) arena_printf(&texts, __VA_ARGS__)
#define ONE_OF(...) \
	((const char *[]){__VA_ARGS__}[below(ARRAY_SIZE(((const char *[]){__VA_ARGS__})))])

/* ---- The twin -------------------------------------------------------------------------------- */

static struct twin {
	bool has_tiers;
	size_t nr;
	struct draft_object objects[MAX_OBJECTS];
} twin;

/* A comment must stay as long as the twin has its owner, an object's name or a member. */
struct comment {
	const char *text;
	const char *owner; /* NULL: it always stays */
};

static LIST_OF(struct comment) comments;
static unsigned int serial;

static struct draft_object *twin_find(const char *name)
{
	for (size_t i = 0; i < twin.nr; i++)
		if (streq(twin.objects[i].name, name) ||
		    string_list_has(&twin.objects[i].members, name))
			return &twin.objects[i];
	return NULL;
}

static void twin_remove(const char *name)
{
	twin.nr--;
	for (size_t i = 0, from = 0; i < twin.nr; i++, from++) {
		if (streq(twin.objects[from].name, name))
			from++;
		twin.objects[i] = twin.objects[from];
	}
}

static void twin_insert(struct draft_object object, struct draft_position position)
{
	struct draft_object *at = &twin.objects[twin.nr];

	if (position.first)
		at = twin.objects;
	if (position.before)
		at = twin_find(position.before);
	if (position.after)
		at = twin_find(position.after) + 1;
	memmove(at + 1, at, (size_t)(&twin.objects[twin.nr] - at) * sizeof(*at));
	*at = object;
	twin.nr++;
}

/* Returns the name of a random object of this kind and tier, or NULL. */
static const char *any_name(enum syntax_kind kind, const char *tier)
{
	const char *name = NULL;
	uint32_t seen = 0;

	for (size_t i = 0; i < twin.nr; i++)
		if (twin.objects[i].kind == kind && streq(twin.objects[i].tier, tier) &&
		    one_in(++seen))
			name = twin.objects[i].name;
	return name;
}

static const char *random_member(enum syntax_kind kind)
{
	const unsigned int n = ++serial;

	if (kind == SYNTAX_SERVICE)
		return ONE_OF(TEXT("tcp %u, 8080", n), TEXT("udp %u", n), TEXT("sctp %u-9999", n));
	if (one_in(10))
		return TEXT("not 2001:db8::%u", n);
	return ONE_OF(TEXT("2001:db8:%u::/48", n), TEXT("vport v%u*", n),
		      TEXT("tag k=\"%u#};\"", n), TEXT("tag (a=%u and not b)", n));
}

/* Gives an object new values. Some of its members stay, in a random order. */
static void choose_values(struct draft_object *object)
{
	const char *group = string_or(any_name(SYNTAX_GROUP, NULL), "any");
	struct string_list members = {};

	if (object->kind == SYNTAX_RULE) {
		object->value =
			ONE_OF("drop", "allow in service tcp 80, 443", "pass comment \"} #\"",
			       TEXT("reject from %s, 10.0.0.1 service ssh", group));
		return;
	}
	if (object->kind == SYNTAX_TIER) {
		object->value = ONE_OF(NULL, "tag t=\"{\", vport a*", "network blue");
		return;
	}
	list_for_each (member, &object->members)
		if (!one_in(3))
			*list_push(&texts, &members) = *member;
	while (!members.nr || (members.nr < MAX_MEMBERS && !one_in(3)))
		*list_push(&texts, &members) = random_member(object->kind);
	list_for_each (member, &members) {
		const char **other = &members.items[below((uint32_t)members.nr)], *swapped = *other;

		if (one_in(3)) {
			*other = *member;
			*member = swapped;
		}
	}
	object->members = members;
}

static struct draft_object random_object(void)
{
	struct draft_object object = {.name = TEXT("o%u", ++serial), .origin = "value"};
	const char *tier = twin.has_tiers ? any_name(SYNTAX_TIER, NULL) : "default";

	object.kind = one_in(3) ? SYNTAX_RULE : below(DRAFT_KINDS);
	if (object.kind == SYNTAX_TIER && !twin.has_tiers)
		object.kind = SYNTAX_RULE;
	if (!tier)
		object.kind = SYNTAX_TIER;
	if (object.kind == SYNTAX_RULE)
		object.tier = tier;
	choose_values(&object);
	return object;
}

/* ---- Writing the twin as text ---------------------------------------------------------------- */

struct writer {
	bool untidy;
	const char *newline;
	const char *text;
	size_t column;
	bool after_rule; /* so an indented line would continue that rule */
};

static void put(struct writer *writer, const char *text)
{
	writer->text = TEXT("%s%s", writer->text, text);
	writer->column += strlen(text);
}

static void end_line(struct writer *writer, const char *owner)
{
	if (writer->untidy && one_in(2)) {
		const struct comment comment = {TEXT("# c%u } \" tier {", ++serial), owner};

		*list_push(&texts, &comments) = comment;
		put(writer, TEXT("%s%s", ONE_OF("", " ", "\t"), comment.text));
	}
	put(writer, writer->newline);
	writer->column = 0;
}

static void begin_node(struct writer *writer, bool is_rule)
{
	if (writer->untidy && writer->column == 0) {
		while (one_in(3))
			end_line(writer, NULL);
		if (is_rule || !writer->after_rule)
			put(writer, ONE_OF("", "\t", "  ", "        "));
	}
	writer->after_rule = is_rule;
}

/* The comment at the end of a shared line may go with any statement on it, so it is not checked. */
static void end_node(struct writer *writer, const char *separator, const char *owner, size_t column)
{
	const bool shares_line = column > 0;

	if (writer->untidy && one_in(3)) {
		put(writer, TEXT("%s%s", separator, ONE_OF("", " ")));
		if (!one_in(4))
			return;
	}
	end_line(writer, shares_line ? "nobody" : owner);
}

/* Breaks a value after commas and operators, and a rule also before `service`. */
static void put_value(struct writer *writer, const char *value, size_t rule_column)
{
	for (const char *blank; (blank = strchr(value, ' ')); value = blank + 1) {
		const char *word = arena_copy(&texts, value, (size_t)(blank - value));
		const bool continues = blank[-1] == ',' || streq(word, "and") || streq(word, "not");
		const bool can_break = continues || strncmp(blank, " service", 8) == 0;

		put(writer, word);
		if (writer->untidy && can_break && one_in(2)) {
			do
				end_line(writer, "nobody");
			while (one_in(4));
			put(writer, TEXT("%*s", (int)rule_column, ""));
		}
		put(writer, " ");
	}
	put(writer, value);
}

static void put_object(struct writer *writer, const struct draft_object *object);

static void put_block(struct writer *writer, const struct draft_object *object)
{
	static const char *const words[] = {
		[SYNTAX_GROUP] = "group", [SYNTAX_SERVICE] = "service", [SYNTAX_TIER] = "tier"};
	const char *quote = ONE_OF("", "", "\"");

	put(writer, TEXT("%s %s%s%s", words[object->kind], quote, object->name, quote));
	if (object->value) {
		put(writer, " applied-to ");
		put_value(writer, object->value, 0);
	}
	put(writer, ONE_OF("{", " { "));
	if (one_in(2))
		end_line(writer, object->name);
	list_for_each (member, &object->members) {
		const size_t column = writer->column;

		begin_node(writer, false);
		put_value(writer, *member, 0);
		if (member < &object->members.items[object->members.nr - 1] || one_in(2))
			end_node(writer, ONE_OF(",", ";"), *member, column);
	}
	for (size_t i = 0; i < twin.nr; i++)
		if (streq(twin.objects[i].tier, object->name))
			put_object(writer, &twin.objects[i]);
	put(writer, ONE_OF("}", "  }"));
	writer->after_rule = false;
}

static void put_object(struct writer *writer, const struct draft_object *object)
{
	const size_t column = writer->column;

	begin_node(writer, object->kind == SYNTAX_RULE);
	if (object->kind == SYNTAX_RULE)
		put_value(writer, TEXT("%s: %s", object->name, object->value), writer->column);
	else
		put_block(writer, object);
	end_node(writer, ";", object->name, column);
}

/* Writes the twin as a main file with an include somewhere in it, and opens that. */
static int open_twin(struct policy_draft *draft, bool untidy)
{
	const size_t first_included = below((uint32_t)twin.nr + 1), nr_included = below(4);
	struct bundle_file files[] = {{.name = "etc/main"}, {.name = "./etc/more"}};
	struct writer writers[ARRAY_SIZE(files)];

	for (size_t i = 0; i < ARRAY_SIZE(files); i++) {
		writers[i] = (struct writer){.untidy = untidy, .newline = ONE_OF("\n", "\r\n")};
		writers[i].text = ONE_OF("", BYTE_ORDER_MARK);
	}
	for (size_t i = 0; i < twin.nr; i++) {
		const bool is_included = i >= first_included && i < first_included + nr_included;

		if (i == first_included) {
			begin_node(&writers[0], false);
			put(&writers[0], "include \"more\"");
			end_line(&writers[0], NULL);
		}
		if (!twin.has_tiers || twin.objects[i].kind != SYNTAX_RULE)
			put_object(&writers[is_included], &twin.objects[i]);
	}
	begin_node(&writers[0], false);
	put(&writers[0], ONE_OF("default drop", "default drop # no line feed"));
	for (size_t i = 0; i < ARRAY_SIZE(files); i++)
		files[i].text = writers[i].text;
	return draft_open(draft, &(struct policy_bundle){"etc/main", {.items = files, .nr = 2}});
}

/* ---- Changing both --------------------------------------------------------------------------- */

static const struct draft_entry *entry_of(struct policy_draft *draft,
					  const struct draft_object *object)
{
	const struct draft_entry *entry;

	CHECK(draft_find(draft, object->kind, object->name, &entry) == 0 && entry);
	return entry;
}

static struct draft_position random_position(const struct draft_object *object)
{
	const char *neighbour = any_name(object->kind, object->tier);

	if (object->members.nr)
		return (struct draft_position){};
	if (!neighbour || one_in(4))
		return (struct draft_position){.first = true};
	if (one_in(2))
		return (struct draft_position){.before = neighbour};
	return (struct draft_position){.after = neighbour};
}

static int add_object(struct policy_draft *draft)
{
	const struct draft_object object = random_object();
	struct draft_position position = {};

	if (!one_in(3))
		position = random_position(&object);
	twin_insert(object, position);
	return draft_put(draft, &object, position);
}

static int move_object(struct policy_draft *draft, struct draft_object object)
{
	struct draft_position position;

	twin_remove(object.name);
	if (object.tier && twin.has_tiers)
		object.tier = any_name(SYNTAX_TIER, NULL);
	position = random_position(&object);
	twin_insert(object, position);
	return draft_move(draft, entry_of(draft, &object), object.tier, position);
}

static int delete_object(struct policy_draft *draft, struct draft_object object)
{
	const struct draft_entry *entry = entry_of(draft, &object);
	const char *body = span_text(&texts, entry->node->file, entry->node->body);

	if (any_name(SYNTAX_RULE, object.name)) {
		CHECK(draft_delete(draft, entry) == -ENOTSUP);
		return 0;
	}
	list_for_each (comment, &comments)
		if (strstr(body, comment->text))
			comment->owner = "nobody";
	twin_remove(object.name);
	return draft_delete(draft, entry);
}

static int change_both(struct policy_draft *draft)
{
	struct draft_object *object;

	if (!twin.nr || one_in(4))
		return add_object(draft);
	object = &twin.objects[below((uint32_t)twin.nr)];
	if (one_in(3))
		return delete_object(draft, *object);
	if (!object->members.nr && !one_in(3))
		return move_object(draft, *object);
	choose_values(object);
	return draft_put(draft, object, (struct draft_position){});
}

/* ---- Comparing ------------------------------------------------------------------------------- */

static const char *all_text(const struct policy_draft *draft)
{
	const struct bundle_file *files = draft->bundle.files.items;

	return TEXT("%s\n---- included:\n%s\n", files[0].text, files[1].text);
}

static void check_texts(struct policy_draft *draft)
{
	const char *text = all_text(draft);

	for (size_t i = 0; i < twin.nr; i++) {
		const struct draft_object *wanted = &twin.objects[i];
		const struct draft_object got = draft_get(&texts, entry_of(draft, wanted));

		CHECK(streq(got.value, wanted->value) && streq(got.tier, wanted->tier));
		CHECK(record_equal(string_list, &got.members, &wanted->members));
	}
	list_for_each (comment, &comments) {
		const char *found = strstr(text, comment->text);

		CHECK(found || (comment->owner && !twin_find(comment->owner)));
		CHECK(!found || !strstr(found + 1, comment->text));
	}
	list_for_each (file, &draft->bundle.files)
		for (const char *at = file->text; (at = strchr(at, '\n')); at++)
			CHECK(!strchr(file->text, '\r') || (at > file->text && at[-1] == '\r'));
}

static unsigned int nr_made, nr_refused;

static void check_one_change(struct policy_draft *draft)
{
	_cleanup_draft_ struct policy_draft wanted = {};
	const char *before = all_text(draft);
	const struct twin old = twin;
	const int r = change_both(draft);

	if (open_twin(&wanted, false) < 0) {
		CHECK(r == -EINVAL && draft->errors.nr && streq(all_text(draft), before));
		twin = old;
		nr_refused++;
	} else if (CHECK(r == 0) && CHECK_TEXT(model_text(&texts, draft->policy),
					       model_text(&texts, wanted.policy))) {
		check_texts(draft);
		nr_made++;
	}
	if (!check_state.ok) {
		policy_errors_print(&draft->errors, stdout);
		printf("%s\n==== before:\n%s==== after:\n%s", draft->refusal, before,
		       all_text(draft));
	}
}

static void run_round(void)
{
	_cleanup_draft_ struct policy_draft tidy = {}, draft = {};

	arena_free(&texts);
	memset(&comments, 0, sizeof(comments));
	serial = 0;
	twin = (struct twin){.has_tiers = !one_in(3)};
	for (size_t nr = below(12); nr; nr--)
		twin_insert(random_object(), (struct draft_position){});
	if (open_twin(&tidy, false) < 0 || !CHECK(open_twin(&draft, true) == 0))
		return;
	for (int i = 0; i < CHANGES && check_state.ok; i++)
		check_one_change(&draft);
}

/* ---- Single cases ---------------------------------------------------------------------------- */

static bool opens(struct policy_draft *draft, const char *text)
{
	struct bundle_file file = {"p", text};

	return draft_open(draft, &(struct policy_bundle){"p", {.items = &file, .nr = 1}}) == 0;
}

static const char *first_error(const struct policy_draft *draft)
{
	const struct policy_error *error = draft->errors.list;

	if (!error)
		return "none";
	return TEXT("%s:%u:%u", error->file, error->line, error->column);
}

static void test_cases(void)
{
	struct draft_object rule = {SYNTAX_RULE, "r", "t", .origin = "text"};
	struct draft_object group = {SYNTAX_GROUP, "g", .origin = "members"};
	_cleanup_draft_ struct policy_draft draft = {};
	const struct draft_position anywhere = {};

	CHECK(opens(&draft, BYTE_ORDER_MARK "group g {\n}\ntier t {\n\tq: drop\n"
					    "\t# above\n\tr: allow from g # behind\n}\n"));
	TEST("an error points into the given value, or into the old text")
	{
		rule.value = "allow to h";
		CHECK(draft_put(&draft, &rule, anywhere) == -EINVAL);
		CHECK_TEXT(first_error(&draft), "text:1:10");
		group.members = (struct string_list){(const char *[]){"::1", "group h"}, .nr = 2};
		CHECK(draft_put(&draft, &group, anywhere) == -EINVAL);
		CHECK_TEXT(first_error(&draft), "members/1:1:7");
		CHECK(draft_delete(&draft, entry_of(&draft, &group)) == -EINVAL);
		CHECK_TEXT(first_error(&draft), "p:6:16");
	}
	TEST("a value cannot add another statement")
	{
		rule.value = "drop; s: allow";
		CHECK(draft_put(&draft, &rule, anywhere) == -EINVAL);
		group.members = (struct string_list){(const char *[]){"::1 }; group h {"}, .nr = 1};
		CHECK(draft_put(&draft, &group, anywhere) == -EINVAL);
	}
	TEST("a new tier cannot stand beside one that does not exist")
	{
		const struct draft_object tier = {.kind = SYNTAX_TIER, .name = "u"};
		_cleanup_draft_ struct policy_draft tiers = {};

		CHECK(opens(&tiers, "tier t {\n}\n"));
		CHECK(draft_put(&tiers, &tier, (struct draft_position){.before = "x"}) == -EINVAL);
		CHECK(draft_put(&tiers, &tier, (struct draft_position){.after = "x"}) == -EINVAL);
		CHECK(draft_put(&tiers, &tier, (struct draft_position){.after = "t"}) == 0);
	}
	TEST("a rule moves with its comments")
	{
		const struct draft_position first = {.first = true};

		CHECK(draft_move(&draft, entry_of(&draft, &rule), NULL, first) == 0);
		CHECK_TEXT(draft.bundle.files.items[0].text,
			   BYTE_ORDER_MARK "group g {\n}\ntier t {\n"
					   "\t# above\n\tr: allow from g # behind\n\tq: drop\n}\n");
	}
}

int main(int argc, char **argv)
{
	const int usual = check_quickly() ? 200 : 2000;
	const int rounds = argc > 2 ? atoi(argv[2]) : usual;

	if (argc > 1)
		random_state = 2 * strtoull(argv[1], NULL, 10) + 1;
	test_cases();
	TEST("changes of untidy texts equal those of the model, and keep the comments")
	{
		for (int i = 0; i < rounds && check_state.ok; i++)
			run_round();
		printf("# %u changes made, %u refused\n", nr_made, nr_refused);
		CHECK(nr_made > nr_refused && nr_refused > 0);
	}
	arena_free(&texts);
	return check_done();
}
