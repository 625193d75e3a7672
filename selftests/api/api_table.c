// SPDX-License-Identifier: GPL-2.0
/* Checks the table of operations, and the check of arguments. */
#include "ops/policy/policy_model.h"
#include "selftests/support/check.h"

static const enum runner listed[] = {
#define CALLER(name)   IN_CALLER,
#define DFWD(name)     IN_DFWD,
#define DFWSYNCD(name) IN_DFWSYNCD,
#include "ops/rpc/list.h"
};

/* Names each row for which `condition` is false. */
#define EACH_ROW(condition)                                        \
	for (size_t i = 0; i < nr_operations; i++) {               \
		const struct operation *row = operations[i];       \
                                                                   \
		if (!(condition))                                  \
			printf("# the operation %s\n", row->name); \
		CHECK(condition);                                  \
	}

/* Whether the call is wrong input, and its error contains `words`. */
static bool is_refused(const char *name, const char *arguments, const char *words)
{
	_cleanup_json_ json_t *reply = NULL;
	const struct dfw_context context = {.instance = "none-such"};

	return dfw_call(&context, name, json_loads(arguments, 0, NULL), &reply) ==
		       DFW_WRONG_INPUT &&
	       strstr(json_text(reply, "error"), words);
}

/* Whether each array within the JSON schema has a schema for its items. */
static bool has_item_types(json_t *schema)
{
	const char *key;
	json_t *inner;

	if (streq(json_text(schema, "type"), "array") &&
	    !json_object_size(json_object_get(schema, "items")))
		return false;
	json_object_foreach (schema, key, inner)
		if (!has_item_types(inner))
			return false;
	return true;
}

int main(void)
{
	TEST("list.h and each row agree on the process that runs it")
	{
		EACH_ROW(row->runner == listed[i] && !row->run == (row->runner != IN_CALLER));
	}
	TEST("a name stands for one row, and the audit log shows names of operations")
	{
		EACH_ROW(operation_find(row->name) == row);
		EACH_ROW(operation_find(operation_audit_name(row)));
	}
	TEST("a row that writes needs a role")
	{
		EACH_ROW(!row->writes || row->allowed_hosts != ANY_HOST);
		EACH_ROW(!row->link_only || row->allowed_hosts == NO_OTHER_HOST);
	}
	TEST("a row that goes to other hosts may be asked by them, and names its vport")
	{
		EACH_ROW(row->allowed_hosts || row->route == ROUTE_HERE ||
			 row->route == ROUTE_WRITER);
		EACH_ROW(row->vport ? operation_argument(row, row->vport)
				    : row->route != ROUTE_OWNER);
	}
	TEST("each row has the types of its arguments and its result")
	{
		EACH_ROW(row->signature && row->signature().arguments->kind == TYPE_RECORD);
	}
	TEST("the schemas describe a policy's texts and its JSON form")
	{
		_cleanup_json_ json_t *choice = request_schema(&type_policy_choice);
		_cleanup_json_ json_t *model = reply_schema(&type_policy_model);
		_cleanup_json_ json_t *defaults = reply_schema(&type_form_defaults);

		CHECK(json_object_get(choice, "properties") && has_item_types(choice));
		CHECK(json_object_get(defaults, "properties") && has_item_types(model));
	}
	TEST("wrong arguments are refused before any daemon is asked")
	{
		CHECK(is_refused("no-such", "{}", "no operation"));
		CHECK(is_refused("stats", "[]", "must be an object"));
		CHECK(is_refused("stats", "{\"port\": 1}", "no argument \"port\""));
		CHECK(is_refused("stats", "{\"vport\": 1}", "wrong type"));
		CHECK(is_refused("stats", "{\"vport\": \"../x\"}", "not the name"));
		CHECK(is_refused("uplink-add", "{\"name\": null}", "name: a value is required"));
		CHECK(!is_refused("uplink-add", "{\"name\": \"eth0\", \"mode\": null}", ""));
	}
	TEST("only a row's arguments are taken from another host's request")
	{
		_cleanup_json_ json_t *sent = json_pack("{s:s, s:s, s:i}", "vport", "x", "request",
							"vport-hold", "id", 1);
		_cleanup_json_ json_t *taken = operation_arguments(OPERATION(stats), sent);

		CHECK(json_object_size(taken) == 1 && json_text(taken, "vport"));
	}
	return check_done();
}
