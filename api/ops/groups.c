// SPDX-License-Identifier: GPL-2.0
/* group-list, group-show: the groups of the active policy. Each host adds its own part. */
#include <limits.h>
#include <time.h>

#include "api/pins/resolved.h"
#include "addr.h"
#include "api/model/policy_members.h"
#include "api/model/bundle.h"
#include "api/model/claims.h"
#include "api/model/remote_file.h"
#include "api/pins/view.h"
#include "groups.h"
#include "revisions.h"
#include "instance.h"
#include "operation.h"

#define MAX_REMOTE_ROWS 20000 /* in an answer to another host */

int inventory_of_host(const char *instance, struct inventory *inventory)
{
	_cleanup_json_ json_t *stored = NULL, *answer = NULL;
	char path[PATH_MAX];
	int r = state_json(instance, "vports.json", &stored);

	/* dfwd adds a vport to the file in place, and may have done so just now. */
	if (r < 0 && r != -ENOENT &&
	    (r = state_json_or_fail(instance, "vports.json", "", &stored)) < 0)
		return r;
	answer = json_pack("{s:O?}", "vports", json_object_get(stored, "vports"));
	r = inventory_read(inventory, answer, state_path(instance, GROUP_MEMBERS_FILE, path));
	return r < 0 ? fail_errno(r, "cannot read vports and groups") : 0;
}

/* A vport of this host, with the addresses that its VM has resolved. */
struct learner {
	struct learner *next;
	char vport[DFW_VPORT_NAME_LEN];
	struct resolved_list resolved;
};

struct group_reading {
	const struct dfw_context *context;
	struct policy *policy;
	struct inventory inventory;
	struct policy_vport *vports; /* from inventory_for() */
	size_t nr_vports;
	size_t nr_listed; /* the others stand for ambiguous addresses */
	struct learner *learners;
	bool learners_read;
	json_t *contents; /* the rows of the current member */
	bool nested;	  /* the current member is a group */
	size_t nr_rows;
};

/* Frees the contents. */
static void group_reading_free(struct group_reading *reading)
{
	policy_free(reading->policy);
	inventory_free(&reading->inventory);
	free(reading->vports);
	for (struct learner *one = reading->learners, *next; one; one = next) {
		next = one->next;
		free(one->resolved.items);
		free(one);
	}
}

/* Reads the active policy and the inventory. Returns 0 or fail(). */
static int group_reading_begin(struct group_reading *reading)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_json_ json_t *bundle = NULL;
	int r = revisions_read(reading->context->instance, 0, &bundle);

	if (r == 0 && bundle_parse(bundle, &reading->policy, &errors) < 0)
		return fail(-EIO, "the active policy cannot be read: is dfwd of another version?");
	return r ?: inventory_of_host(reading->context->instance, &reading->inventory);
}

/* Appends the hosts' rows to `rows`, except those whose members `keys` (up to a NULL) equal an
 * earlier row's: these go to `join`, if it is given. `known` is the index of `rows`. */
static void unite_rows(json_t *rows, json_t *known, const json_t *more, const char *const *keys,
		       void (*join)(json_t *first, json_t *row))
{
	json_t *row;
	size_t i;

	json_array_foreach (more, i, row) {
		_cleanup_json_ json_t *values = json_array();
		_cleanup_free_ char *key = NULL;

		for (const char *const *name = keys; *name; name++)
			json_array_append(values, json_object_get(row, *name) ?: json_null());
		key = json_is_object(row) ? json_dumps(values, JSON_COMPACT) : NULL;
		if (key && !json_object_get(known, key)) {
			json_object_set(known, key, row);
			json_array_append(rows, row);
		} else if (key && join) {
			join(json_object_get(known, key), row);
		}
	}
}

/* Returns the union of the hosts' arrays, see unite_rows(). */
static json_t *unite_answers(const json_t *answers, const char *const *keys,
			     void (*join)(json_t *first, json_t *row))
{
	_cleanup_json_ json_t *known = json_object();
	json_t *rows = json_array(), *entry;
	size_t i;

	json_array_foreach (answers, i, entry)
		unite_rows(rows, known, json_object_get(entry, "answer"), keys, join);
	return rows;
}

/* ---- group-list ------------------------------------------------------------------------------ */

/* Lists the groups, but the built-in ones only if they have added members. */
static int list_groups(const struct dfw_context *context, const json_t *arguments, json_t **result)
{
	_cleanup_(group_reading_free) struct group_reading reading = {.context = context};
	const struct group *group;
	int r = group_reading_begin(&reading);

	(void)arguments;
	*result = json_array();
	for (size_t i = 0; r == 0 && (group = policy_nth_group(reading.policy, i)); i++) {
		const struct group_members *members = &reading.inventory.members;
		size_t added = 0;

		for (size_t k = 0; k < members->nr_groups; k++)
			if (members_target(reading.policy, members->groups[k].name, NULL) == group)
				added += members->groups[k].list.nr;
		if (added || !group_built_in(group))
			json_array_append_new(*result, json_pack("{s:s, s:I, s:I}", "name",
								 group_name(group), "policy",
								 (json_int_t)group_size(group),
								 "added", (json_int_t)added));
	}
	return r;
}

/* Keeps the higher count, since added members are mostly the same on all hosts. */
static void join_groups(json_t *first, json_t *row)
{
	if (json_number(row, "added") > json_number(first, "added"))
		json_object_set(first, "added", json_object_get(row, "added"));
}

/* Lists each group once. */
static int merge_groups(const struct dfw_context *context, const json_t *arguments, json_t *answers,
			json_t **result)
{
	(void)context, (void)arguments;
	*result = unite_answers(answers, (const char *const[]){"name", NULL}, join_groups);
	return *result ? 0 : -ENOMEM;
}

/* ---- group-show ------------------------------------------------------------------------------ */

/* Appends a row to `rows`, and takes its reference. Returns 0 or a negative errno. */
static int add_group_row(struct group_reading *reading, json_t *rows, json_t *row)
{
	if (json_array_append_new(rows, row) < 0)
		return -ENOMEM;
	if (++reading->nr_rows > MAX_REMOTE_ROWS && reading->context->remote)
		return fail(-E2BIG, "the group has too many members: ask there with --local");
	return 0;
}

/* Returns a row of "contents". `address` may be NULL. `left_s` is negative if the address stays. */
static json_t *content_json(const struct dfw_addr *address, uint32_t bits, const char *vport,
			    json_int_t left_s)
{
	char text[PREFIX_TEXT_LEN];

	return json_pack("{s:s?, s:s?, s:n, s:o?}", "address",
			 address ? prefix_format(address, bits, text) : NULL, "vport", vport,
			 "name", "left_s", left_s < 0 ? NULL : json_integer(left_s));
}

/* Reads the addresses that one vport has learned. */
static int read_learned_names(const char *instance, const char *vport, void *data)
{
	struct learner **last = &((struct group_reading *)data)->learners;

	while (*last)
		last = &(*last)->next;
	*last = calloc(1, sizeof(**last));
	if (!*last)
		return -ENOMEM;
	snprintf((*last)->vport, sizeof((*last)->vport), "%s", vport);
	return view_resolved(instance, vport, &(*last)->resolved);
}

/* Adds the addresses that this host's VMs have learned for a host name. */
static int add_learned_rows(struct group_reading *reading, const struct member_part *part)
{
	int r = reading->learners_read ? 0
				       : each_pinned_vport(reading->context->instance, NULL,
							   read_learned_names, reading);

	reading->learners_read = true;
	for (const struct learner *learner = reading->learners; learner; learner = learner->next) {
		for (size_t i = 0; r == 0 && i < learner->resolved.nr; i++) {
			const struct resolved *one = &learner->resolved.items[i];
			json_t *row;

			if (!resolved_is(one, part->fqdn, part->address))
				continue;
			row = content_json(&one->address, DFW_ADDR_BITS, learner->vport,
					   one->left_ms / 1000);
			json_object_set_new(row, "name", json_string(part->fqdn));
			if (one->name[0])
				json_object_set_new(row, "asked", json_string(one->name));
			r = add_group_row(reading, reading->contents, row);
		}
	}
	return r;
}

/* Whether two VMs of the same rank have the vport's address. */
static bool is_disputed(const struct group_reading *reading, const struct policy_vport *vport,
			const struct dfw_addr *address)
{
	for (size_t i = reading->nr_listed; i < reading->nr_vports; i++)
		if (reading->vports[i].nr_addresses && vports_meet(&reading->vports[i], vport) &&
		    memcmp(reading->vports[i].addresses, address, sizeof(*address)) == 0)
			return true;
	return false;
}

/* Adds a row for a prefix of the vport. `address` may be NULL. */
static int add_vport_row(struct group_reading *reading, const struct policy_vport *vport,
			 const struct dfw_addr *address, uint32_t bits, bool ambiguous)
{
	json_t *row = content_json(address, bits, NULL, -1);

	json_object_set_new(
		row, "vport",
		json_stringn(vport->name,
			     (size_t)(strchrnul(vport->name, POLICY_ALIAS) - vport->name)));
	if (ambiguous)
		json_object_set_new(row, "ambiguous", json_true());
	return add_group_row(reading, reading->contents, row);
}

/* Adds a row for each address and prefix that counts for the vport or is ambiguous, or one row if
 * it has none. */
static int add_vport_rows(struct group_reading *reading, const struct policy_vport *vport)
{
	const size_t before = reading->nr_rows;
	int r = 0;

	for (size_t i = 0; i < vport->nr_addresses && r == 0; i++)
		if (vport_keeps(vport, i) || is_disputed(reading, vport, &vport->addresses[i]))
			r = add_vport_row(reading, vport, &vport->addresses[i], DFW_ADDR_BITS,
					  vport->ambiguous || !vport_keeps(vport, i));
	for (size_t i = 0; i < vport->nr_prefixes && r == 0; i++)
		r = add_vport_row(reading, vport, &vport->prefixes[i].address,
				  vport->prefixes[i].bits, vport->ambiguous);
	return r || reading->nr_rows > before ? r : add_vport_row(reading, vport, NULL, 0, false);
}

/* Orders by address, then by length. */
static int compare_added(const void *a, const void *b)
{
	const struct group_prefix *left = a, *right = b;

	return memcmp(&left->address, &right->address, sizeof(left->address))
		       ?: (int)left->bits - (int)right->bits;
}

/* Adds members that were added at run time, sorted: as members to `members`, or else as contents of
 * the current member. */
static int add_member_rows(struct group_reading *reading, const struct member_group *some,
			   json_t *members)
{
	const struct prefix_list *list = &some->list;
	const char *zone = strchr(some->name, MEMBERS_ZONE);
	const size_t nr = list->nr;
	_cleanup_free_ struct group_prefix *added = calloc(nr + 1, sizeof(*added));
	const int64_t now = time(NULL);
	int r = 0;

	if (!added)
		return -ENOMEM;
	for (size_t i = 0; i < nr; i++)
		added[i] = list->items[i];
	qsort(added, nr, sizeof(*added), compare_added);
	for (size_t i = 0; i < nr && r == 0; i++) {
		const json_int_t left = !added[i].until	       ? -1
					: added[i].until > now ? added[i].until - now
							       : 0;
		_cleanup_json_ json_t *row =
			content_json(&added[i].address, added[i].bits, NULL, left);

		if (zone)
			json_object_set_new(row, "network", json_string(zone + 1));
		r = members ? add_group_row(reading, members,
					    json_pack("{s:O, s:O*, s:b, s:O}", "member",
						      json_object_get(row, "address"), "network",
						      json_object_get(row, "network"), "added",
						      true, "left_s",
						      json_object_get(row, "left_s")))
			    : add_group_row(reading, reading->contents, json_incref(row));
	}
	return r;
}

/* Calls add_member_rows() for the group's members in every space, and for those in one. */
static int add_added_rows(struct group_reading *reading, const struct group *group, json_t *members)
{
	const struct group_members *all = &reading->inventory.members;
	int r = 0;

	for (size_t i = 0; i < all->nr_groups && r == 0; i++)
		if (members_target(reading->policy, all->groups[i].name, NULL) == group)
			r = add_member_rows(reading, &all->groups[i], members);
	return r;
}

/* Adds the rows for a part of the current member. A member that is an address needs none. */
static int add_plain_rows(struct group_reading *reading, const struct member_part *part)
{
	reading->nested |= part->group != NULL;
	if (part->group)
		return add_added_rows(reading, part->group, NULL);
	if (part->vport)
		return add_vport_rows(reading, part->vport);
	if (part->fqdn)
		return add_learned_rows(reading, part);
	return reading->nested
		       ? add_group_row(reading, reading->contents,
				       content_json(part->address, part->prefix_bits, NULL, -1))
		       : 0;
}

/* Like add_plain_rows(), and marks the rows of an exception. */
static int add_part_rows(const struct member_part *part, void *data)
{
	struct group_reading *reading = data;
	size_t i = json_array_size(reading->contents);
	int r = add_plain_rows(reading, part);

	for (; r == 0 && part->excepted && i < json_array_size(reading->contents); i++)
		if (json_object_set_new(json_array_get(reading->contents, i), "not", json_true()))
			r = -ENOMEM;
	return r;
}

/* Lists the vports that `walk` looks at. Another host's question costs no reading of all vports. */
static int list_walked_vports(struct group_reading *reading, struct member_walk *walk)
{
	const struct dfw_context *context = reading->context;
	struct inventory *inventory = &reading->inventory;
	char path[PATH_MAX];
	int r = context->remote ? 0
				: remote_file_restore(&inventory->remote,
						      state_path(context->instance, "", path));

	inventory->as_is = true;
	r = r ?: inventory_for(inventory, reading->policy, &reading->vports, &reading->nr_vports);
	while (reading->nr_listed < reading->nr_vports &&
	       strcmp(reading->vports[reading->nr_listed].name, POLICY_AMBIGUOUS_NAME) != 0)
		reading->nr_listed++;
	walk->vports = reading->vports;
	walk->nr_vports =
		context->local || context->host ? inventory->nr_specs : reading->nr_listed;
	return r;
}

/* Lists the policy's members in its order, and then the added ones. */
static int show_group(const struct dfw_context *context, const json_t *arguments, json_t **result)
{
	_cleanup_(group_reading_free) struct group_reading reading = {.context = context};
	const char *name = json_text(arguments, "name");
	int r = group_reading_begin(&reading);
	struct member_walk walk = {.each = add_part_rows, .data = &reading};
	const struct group *group = r == 0 ? policy_group(reading.policy, name) : NULL;

	if (!group)
		return r ?: fail(-EINVAL, "there is no group '%s' in the active policy", name);
	r = group_size(group) ? list_walked_vports(&reading, &walk) : 0;
	*result = json_array();
	for (size_t i = 0; i < group_size(group) && r == 0; i++) {
		_cleanup_json_ json_t *contents = json_array();
		_cleanup_free_ char *text = NULL;

		reading.contents = contents;
		reading.nested = false;
		r = group_member_text(group, i, &text)
			    ?: group_walk_member(reading.policy, group, i, &walk);
		if (r == 0)
			r = add_group_row(&reading, *result,
					  json_pack("{s:s, s:b, s:n, s:O}", "member", text, "added",
						    false, "left_s", "contents", contents));
	}
	return r ?: add_added_rows(&reading, group, *result);
}

/* Joins the contents that two hosts know of a member. */
static void join_members(json_t *first, json_t *row)
{
	json_array_extend(json_object_get(first, "contents"), json_object_get(row, "contents"));
}

/* Removes the rows of vports from another host's answer. This host knows which of them count. */
static void drop_vport_rows(const json_t *members)
{
	const json_t *member;
	size_t i;

	json_array_foreach (members, i, member) {
		json_t *rows = json_object_get(member, "contents");

		for (size_t k = json_array_size(rows); k > 0; k--)
			if (json_text(json_array_get(rows, k - 1), "vport") &&
			    !json_text(json_array_get(rows, k - 1), "name"))
				json_array_remove(rows, k - 1);
	}
}

/* Lists each member once, and its contents once each, by vport. */
static int merge_group(const struct dfw_context *context, const json_t *arguments, json_t *answers,
		       json_t **result)
{
	_cleanup_free_ char *own = context->host ? NULL : own_host_name(context->instance);
	json_t *member;
	size_t i;
	int r = 0;

	(void)arguments;
	json_array_foreach (answers, i, member)
		if (own && strcmp(json_text_or(member, "host", own), own) != 0)
			drop_vport_rows(json_object_get(member, "answer"));
	*result = unite_answers(answers, (const char *const[]){"member", "added", "network", NULL},
				join_members);
	json_array_foreach (*result, i, member) {
		_cleanup_json_ json_t *known = json_object(), *contents = json_array();

		unite_rows(contents, known, json_object_get(member, "contents"),
			   (const char *const[]){"address", "vport", "name", "network", NULL},
			   NULL);
		json_object_set(member, "contents", contents);
		r = r ?: json_sort_by(contents, "vport");
	}
	return r < 0 || !*result ? -ENOMEM : 0;
}

static const struct field group_list_fields[] = {
	{"name", IS_STRING, "name of the group"},
	{"policy", IS_INTEGER, "members that the policy names"},
	{"added", IS_INTEGER, "members that `group add` has added, on the host with the most"},
};

const struct operation operation_group_list = {
	.name = "group-list",
	.help = "the groups of the active policy",
	.returns = "An array of objects, in the order of the policy:",
	.returns_array = true,
	RESULT(group_list_fields),
	.route = ROUTE_ALL,
	.asker = ANY_HOST,
	.run = list_groups,
	.merge = merge_groups,
};

static const struct field group_show_arguments[] = {
	{"name", IS_STRING | REQUIRED, "name of the group"},
};

static const struct field group_show_fields[] = {
	{"member", IS_STRING, "an address, a prefix, or another member in the policy's language"},
	{"network", IS_STRING, "only if it was added with --network: where it holds"},
	{"added", IS_BOOLEAN, "true: `group add` added it; false: the policy names it"},
	{"left_s", IS_INTEGER | OR_NULL, "seconds until it expires; null: it stays"},
	{"contents", IS_ARRAY,
	 "array of the addresses that a tag, vport, group or host name has now"},
	{"contents[].address", IS_STRING | OR_NULL,
	 "an address or a prefix; null: the vport has none"},
	{"contents[].network", IS_STRING, "only if it was added with --network: where it holds"},
	{"contents[].vport", IS_STRING | OR_NULL,
	 "the vport that has it; with name, the vport that has learned it"},
	{"contents[].ambiguous", IS_BOOLEAN,
	 "true: the address gets " AMBIGUOUS_TEXT "; otherwise the field is missing"},
	{"contents[].not", IS_BOOLEAN,
	 "true: a group within the member excepts it; otherwise the field is missing"},
	{"contents[].name", IS_STRING | OR_NULL, "the host name that it was learned for"},
	{"contents[].asked", IS_STRING,
	 "with name: the name that the VM asked for, if it is known"},
	{"contents[].left_s", IS_INTEGER | OR_NULL, "seconds until it expires; null: it stays"},
};

const struct operation operation_group_show = {
	.name = "group-show",
	.help = "the members of a group",
	ARGUMENTS(group_show_arguments),
	.returns = "An array of objects:",
	.returns_array = true,
	RESULT(group_show_fields),
	.route = ROUTE_ALL,
	.asker = ANY_HOST,
	.run = show_group,
	.merge = merge_group,
};
