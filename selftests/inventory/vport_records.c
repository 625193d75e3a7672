// SPDX-License-Identifier: GPL-2.0
/* Checks how a vport's state is derived, and what tenants see and set of vports and groups. */
#include "ops/vports/vport_records.h"
#include "ops/groups/group_records.h"
#include "selftests/support/check.h"

static struct arena arena;

static bool is_mine(const void *data, int kind, const char *name)
{
	(void)data, (void)kind;
	return streq(name, "mine");
}

static const struct audience tenant = {.role = VISIBLE_TO_TENANT, .may_see = is_mine};

/* Parses JSON that is written with single quotes. */
static json_t *parse(const char *text)
{
	char *copy = arena_strdup(&arena, text);

	for (char *quote = copy; (quote = strchr(quote, '\''));)
		*quote = '"';
	return arena_take_json(&arena, must_have(json_loads(copy, 0, NULL)));
}

static const char *state_of(const json_t *json, enum vport_status_source source)
{
	struct vport_status status;

	CHECK(record_decode(vport_status, json, &arena, &status) == 0);
	vport_update_state(&status, source);
	return enum_name(&type_vport_state, status.state);
}

static void test_state(void)
{
	TEST("each fault of a vport hides the lesser ones in its state")
	{
		static const struct {
			const char *change;
			const char *state;
		} steps[] = {
			{"{'slot':0,'attached':true,'ready':true}", "enforcing"},
			{"{'tags':{'dfw-quarantine':'yes'}}", "quarantined"},
			{"{'monitoring':true,'ready':false}", "monitoring"},
			{"{'held':true}", "moving"},
			{"{'monitoring':false}", "no policy"},
			{"{'attached':false}", "no device"},
			{"{'slot':null}", "not realised"},
			{"{'conflict':'b'}", "conflict"},
			{"{'duplicate':'b'}", "duplicate"},
			{"{'blocked':true}", "blocked"},
			{"{'open':'a reason of a later version'}", "open"},
		};
		json_t *status = parse("{}");

		for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
			json_object_update(status, parse(steps[i].change));
			CHECK(streq(state_of(status, STATUS_FROM_HOST), steps[i].state));
		}
	}
	TEST("in the cluster's list a held vport is moving, even without a device")
	{
		CHECK(streq(state_of(parse("{'ready':true,'held':true}"), STATUS_FROM_REGISTRY),
			    "moving"));
		CHECK(streq(state_of(parse("{'ready':true}"), STATUS_FROM_REGISTRY), "no device"));
	}
}

/* Whether a tenant gets the word "public" of this result, and an operator also the word
 * "secret". */
static bool hides_secret(const struct value_type *type, const char *result)
{
	void *value = arena_alloc(&arena, type->size);
	_cleanup_free_ char *whole = NULL, *visible = NULL;

	CHECK(value_decode(type, parse(result), NULL, &arena, value) == 0);
	whole = json_dumps(arena_take_json(&arena, value_encode(type, value, NULL)), 0);
	visible = json_dumps(arena_take_json(&arena, value_encode(type, value, &tenant)), 0);
	return strstr(whole, "secret") && strstr(visible, "public") && !strstr(visible, "secret");
}

static int tenant_sets(const char *request)
{
	struct vport_edit_arguments arguments;

	return value_decode(&type_vport_edit_arguments, parse(request), &tenant, &arena,
			    &arguments);
}

#define CHECK_VISIBILITY(F, shape, kind, member, role, ...) \
	CHECK(field_find(&type_vport_info, #member)->visibility == VISIBLE_TO_##role);

static void test_tenants(void)
{
	TEST("results show each stored field to the role of its row"){
		VPORT_FIELDS(CHECK_VISIBILITY, )} TEST("a tenant sees neither other vports nor the "
						       "texts that may name them")
	{
		CHECK(hides_secret(&type_vport_info_list,
				   "[{'name':'mine','dev':'public'},{'name':'x','dev':'secret'}]"));
		CHECK(hides_secret(&type_vport_details,
				   "{'name':'mine','dev':'public','conflict_text':'secret',"
				   "'held_why':'secret'}"));
	}
	TEST("a group shows a tenant the addresses of its own vports and of none, but no others")
	{
		CHECK(hides_secret(&type_group_address_list,
				   "[{'address':'public'},{'address':'secret','vport':'x'}]"));
		CHECK(hides_secret(&type_group_address_list, "[{'address':'public','vport':'mine'},"
							     "{'address':'secret','vport':'x'}]"));
	}
	TEST("a tenant sets only the tags of its own vports, and cannot empty another field")
	{
		CHECK(tenant_sets("{'name':'mine','tags':{},'tag_changes':{'a':null}}") == 0);
		CHECK(tenant_sets("{'name':'x','tags':{}}") == -EACCES);
		CHECK(tenant_sets("{'name':'mine','ips':[]}") == -EACCES);
		CHECK(tenant_sets("{'name':'mine','vlans':[]}") == -EACCES);
		CHECK(tenant_sets("{'name':'mine','mode':''}") == -EACCES);
		CHECK(tenant_sets("{'name':'mine','confirm':0}") == -EACCES);
	}
}

int main(void)
{
	test_state();
	test_tenants();
	arena_free(&arena);
	return check_done();
}
