// SPDX-License-Identifier: GPL-2.0
/*
 * Checks the isolation of tenants on random sites. Each round generates tenants, groups and vports,
 * and a plain model works out which names each tenant may see. Each tenant's editor then calls all
 * operations that are open to editors. No reply may have another name, nor a field whose row does
 * not say TENANT, and the lists must have all of the tenant's own objects.
 *
 * Usage: world_tenants [SEED [ROUNDS]]
 */
#define PER_PROCESS thread_local
#include "server/access/redact.h"
#include "selftests/cluster/bundles.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"
#include "selftests/support/classifier/random.h"

#define MARKER	   "zq" /* is in each generated name, and in no other text */
#define NAME_BYTES "abcdefghijklmnopqrstuvwxyz0123456789-/"
#define TENANTS	   3
#define NOBODY	   (-1)
#define GROUPS	   8
#define VPORTS	   7	/* the first TAPS have devices on h0; the others are on h1 */
#define FIRST_PORT 7100 /* each tenant's service has its own port */

#define BYTE_ORDER_MARK "\xef\xbb\xbf"

/* ---- The model ------------------------------------------------------------------------------- */

enum confinement { BY_TAG, BY_GROUP, BY_NETWORK, CONFINEMENTS };

static struct site_tenant {
	const char *tier, *rule, *service;
	const char *selector; /* the operator's group of the vports with the tenant's tag */
	enum confinement confinement;
	bool spares_exempt; /* its tier leaves out the vports with the tag "exempt" */
	bool token_names_network;
	int source; /* the group that its rule uses */
	struct api_user editor;
} tenants[TENANTS];

static struct site_group {
	const char *name;
	int owner; /* the tenant whose tier begins its name, or NOBODY */
	bool shared;
	int inner; /* an earlier group that it contains, or NOBODY */
} groups[GROUPS];

static struct site_vport {
	const char *name;
	int tag, network; /* of these tenants, or NOBODY */
	bool exempt;
} vports[VPORTS];

static bool is_decided_by(int t, int v)
{
	if (tenants[t].spares_exempt && vports[v].exempt)
		return false;
	if (tenants[t].confinement == BY_NETWORK)
		return vports[v].network == t;
	return vports[v].tag == t;
}

static bool owns_vport(int t, int v)
{
	return is_decided_by(t, v) || (tenants[t].token_names_network && vports[v].network == t);
}

static bool contains(int outer, int g)
{
	while (outer != NOBODY && outer != g)
		outer = groups[outer].inner;
	return outer == g;
}

static bool sees_group(int t, int g)
{
	for (int outer = 0; outer < GROUPS; outer++)
		if ((groups[outer].owner == t || groups[outer].shared) && contains(outer, g))
			return true;
	return contains(tenants[t].source, g);
}

static bool owns_group(int t, int g)
{
	for (int outer = 0; outer < GROUPS; outer++)
		if (groups[outer].owner != t && contains(outer, g))
			return false;
	for (int other = 0; other < TENANTS; other++)
		if (other != t && contains(tenants[other].source, g))
			return false;
	return true;
}

static bool sees_name(int t, const char *name)
{
	const struct site_tenant *tenant = &tenants[t];
	const size_t length = strlen(tenant->tier);

	/* The id of a VM. */
	if (begins_with(name, "manual/"))
		name += strlen("manual/");
	if (strncmp(name, tenant->tier, length) == 0 && (!name[length] || name[length] == '/'))
		return true;
	if (streq(name, tenant->selector))
		return tenant->confinement == BY_GROUP;
	for (int g = 0; g < GROUPS; g++)
		if (streq(name, groups[g].name))
			return sees_group(t, g);
	for (int v = 0; v < VPORTS; v++) {
		if (streq(name, vports[v].name))
			return owns_vport(t, v);
		/* A tenant learns the "TIER/NAME" of the rules that decide at its vports. */
		for (int other = 0; other < TENANTS; other++)
			if (owns_vport(t, v) && is_decided_by(other, v) &&
			    (streq(name, tenants[other].rule) || streq(name, tenants[other].tier)))
				return true;
	}
	return streq(name, tenant->service);
}

/* ---- Generating a site ----------------------------------------------------------------------- */

static struct arena texts;
#define TEXT(...) arena_printf(&texts, __VA_ARGS__)

/* Returns a name that no round has had. `prefix` may be NULL. */
static const char *new_name(const char *prefix)
{
	static int serial = 10000;

	if (prefix)
		return TEXT("%s-" MARKER "%d", prefix, serial++);
	return TEXT(MARKER "%d", serial++);
}

/* Returns NOBODY, or a number below `nr`. */
static int any_or_none(int nr)
{
	return (int)below((uint32_t)nr + 1) - 1;
}

static void generate_site(void)
{
	for (int t = 0; t < TENANTS; t++) {
		struct site_tenant *tenant = &tenants[t];

		/* A tier's name may begin with that of another tenant's tier. */
		tenant->tier = new_name(t && one_in(3) ? tenants[0].tier : NULL);
		tenant->rule = TEXT("%s/web", tenant->tier);
		tenant->service = new_name(tenant->tier);
		tenant->selector = new_name(NULL);
		tenant->confinement = below(CONFINEMENTS);
		tenant->spares_exempt = one_in(2);
		tenant->token_names_network = tenant->confinement == BY_NETWORK && one_in(2);
		tenant->source = (int)below(GROUPS);
	}
	for (int g = 0; g < GROUPS; g++) {
		struct site_group *group = &groups[g];

		group->owner = any_or_none(TENANTS);
		group->shared = group->owner == NOBODY && one_in(2);
		group->inner = one_in(2) ? any_or_none(g) : NOBODY;
		if (group->owner != NOBODY)
			group->name = new_name(tenants[group->owner].tier);
		else
			group->name = new_name(group->shared ? "shared" : NULL);
	}
	for (int v = 0; v < VPORTS; v++) {
		vports[v].name = new_name(NULL);
		vports[v].tag = any_or_none(TENANTS);
		vports[v].network = one_in(2) ? any_or_none(TENANTS) : NOBODY;
		vports[v].exempt = one_in(4);
	}
}

static const char *tenant_text(int t)
{
	const struct site_tenant *tenant = &tenants[t];
	const char *const applied_to[] = {
		[BY_TAG] = TEXT("tag tenant=%d", t),
		[BY_GROUP] = tenant->selector,
		[BY_NETWORK] = TEXT("network net%d", t),
	};

	return TEXT("group %s { tag tenant=%d }\nservice %s { tcp %d }\n"
		    "tier %s applied-to %s%s {\n  web: allow in from %s service %s\n}\n",
		    tenant->selector, t, tenant->service, FIRST_PORT + t, tenant->tier,
		    applied_to[tenant->confinement],
		    tenant->spares_exempt ? ", not tag exempt" : "", groups[tenant->source].name,
		    tenant->service);
}

/* Each group has the vports of all tenants as its members. */
static const char *site_policy(void)
{
	static const char *const endings[] = {"\n", "\r\n", "; ", " # }\n"};
	const char *text = BYTE_ORDER_MARK;

	for (int g = 0; g < GROUPS; g++) {
		const int inner = groups[g].inner;

		text = TEXT("%sgroup %s { tag tenant, %s }%s", text, groups[g].name,
			    inner == NOBODY ? "10.77.0.0/24" : groups[inner].name,
			    endings[below(ARRAY_SIZE(endings))]);
	}
	for (int t = 0; t < TENANTS; t++)
		text = TEXT("%s%s", text, tenant_text(t));
	return TEXT("%stier infra {\n  all: allow in service tcp %d-%d\n}\n"
		    "default in drop\ndefault out allow\n",
		    text, FIRST_PORT, FIRST_PORT + TENANTS);
}

static void add_site_vport(int v)
{
	const struct site_vport *vport = &vports[v];
	const char *command = TEXT("vport add %s --mac 02:00:00:00:77:0%d --ip 10.77.0.%d",
				   vport->name, v + 1, v + 1);

	if (v < TAPS)
		command = TEXT("%s --dev tap%d", command, v + 1);
	if (vport->tag != NOBODY)
		command = TEXT("%s --tag tenant=%d", command, vport->tag);
	if (vport->network != NOBODY)
		command = TEXT("%s --network net%d", command, vport->network);
	if (vport->exempt)
		command = TEXT("%s --tag exempt=yes", command);
	on(v < TAPS ? 0 : 1);
	CHECK(does(command));
	on(0);
}

static void log_in(int t)
{
	const char *scope = TEXT("--tier %s", tenants[t].tier);
	struct credentials credentials = {};

	if (tenants[t].token_names_network)
		scope = TEXT("--network net%d", t);
	/* All editors have one name, so only their tokens tell their changes apart. */
	CHECK(does(TEXT("-j token add ed --role editor %s", scope)));
	credentials.token = json_text(arena_take_json(&texts, json_within(printed)), "token");
	PATIENTLY ()
		if (access_identify("t", &credentials, &texts, &tenants[t].editor) == 0)
			return;
	host_fail(scope);
}

/* Each VM gets a connection to each tenant's service, and a drop, from other vports. */
static void make_traffic(void)
{
	for (int vm = 1; vm <= TAPS; vm++) {
		for (int t = 0; t < TENANTS; t++) {
			struct conversation flow = {
				.vm = vm,
				.peer = (vm + (int)below(VPORTS - 1)) % VPORTS + 1,
				.vm_port = (uint16_t)(FIRST_PORT + t),
			};

			CHECK(handshake(&flow));
		}
		CHECK(!reaches(vm % TAPS + 1, vm, FORBIDDEN));
		CHECK(soon_shows(TEXT("drops --vport %s", vports[vm - 1].name), "7009"));
	}
}

static void set_up_site(void)
{
	generate_site();
	for (int v = 0; v < VPORTS; v++)
		add_site_vport(v);
	CHECK(writes(POLICY_FILE, site_policy()) && does("policy apply --wait " POLICY_FILE));
	for (int t = 0; t < TENANTS; t++)
		log_in(t);
	CHECK(soon_shows("vport list", vports[VPORTS - 1].name));
	make_traffic();
}

/* ---- Checking replies ------------------------------------------------------------------------ */

static struct string_list succeeded; /* the operations that have given an editor a result */
static json_t *result;		     /* of the last call */

/* Returns a name in `text` that the tenant neither may see nor has sent itself, or NULL. */
static const char *foreign_name(int t, const char *text, const char *request)
{
	while (*text) {
		const size_t length = strspn(text, NAME_BYTES);

		if (memmem(text, length, MARKER, strlen(MARKER))) {
			const char *name = arena_copy(&texts, text, length);

			if (!sees_name(t, name) && !strstr(request, name))
				return name;
		}
		text += *text == '\\' ? 2 : MAX(length, (size_t)1);
	}
	return NULL;
}

/* Returns the type of a record's member if its row, and each row that embeds it, says TENANT. */
static const struct value_type *tenant_member(const struct value_type *record, const char *key)
{
	for_each_field (field, record) {
		if (field->visibility != VISIBLE_TO_TENANT)
			continue;
		if (field->embedded && field_find(field->type, key))
			return tenant_member(field->type, key);
		if (!field->embedded && streq(field_key(field), key))
			return field->type;
	}
	return NULL;
}

/* Counts the members, at any depth, that are not for tenants. */
static int count_hidden_fields(const struct value_type *type, json_t *json)
{
	const char *key;
	json_t *inner;
	int nr = 0;
	size_t i;

	if (!type)
		return 1;
	if (type->kind == TYPE_SCALAR)
		return 0;
	if (type->kind == TYPE_OPTIONAL)
		return count_hidden_fields(type->element, json);
	json_array_foreach (json, i, inner)
		nr += count_hidden_fields(type->element, inner);
	json_object_foreach (json, key, inner)
		nr += count_hidden_fields(type->element ?: tenant_member(type, key), inner);
	return nr;
}

/* Calls an operation as the tenant's editor, checks the reply, and returns whether it has a result.
 * A stream's elements are expected in the array context->data. */
static bool call_in(const struct dfw_context *context, int t, const char *name, json_t *arguments)
{
	_cleanup_free_ char *request = json_dumps(arguments, JSON_COMPACT);
	const char *leak;
	json_t *reply;

	access_call(context, &tenants[t].editor, name, arguments, &reply);
	result = json_object_get(arena_take_json(&texts, reply), "result");
	json_array_extend(result, context->data);
	free(printed);
	printed = json_dumps(reply, JSON_COMPACT);
	leak = foreign_name(t, printed, request);
	CHECK(or_show(!leak, TEXT("%s %s reveals %s", name, request, string_or(leak, ""))));
	CHECK(or_show(!count_hidden_fields(operation_find(name)->signature().result, result),
		      name));
	if (result && !string_list_has(&succeeded, name))
		*list_push(&texts, &succeeded) = name;
	return result;
}

static bool call_json(int t, const char *name, json_t *arguments)
{
	return or_show(call_in(&(struct dfw_context){.instance = "t"}, t, name, arguments), name);
}

/* Checks that the call succeeds just if it is `permitted`, and is forbidden otherwise. `arguments`
 * is JSON with ' for ". */
static void call(int t, bool permitted, const char *name, const char *arguments)
{
	char *json = arena_strdup(&texts, arguments);
	bool done;

	for (char *quote = json; (quote = strchr(quote, '\''));)
		*quote = '"';
	done = call_in(&(struct dfw_context){.instance = "t"}, t, name, json_loads(json, 0, NULL));
	CHECK(or_show(done == permitted, TEXT("%s %s", name, json)));
	CHECK(permitted || has_json(printed, "{'code':'forbidden'}"));
}

/* Checks that the last reply has those of the first `nr` vports that are the tenant's. */
static void expect_vports(int t, int nr)
{
	for (int v = 0; v < nr; v++)
		CHECK(or_show(!owns_vport(t, v) || strstr(printed, vports[v].name),
			      vports[v].name));
}

/* Checks that each element of the last result names its vport, so that none has merely lost it. */
static void expect_subjects(const char *key)
{
	for (size_t i = 0; i < json_array_size(result); i++)
		CHECK(or_show(json_text(json_array_get(result, i), key), key));
}

/* ---- An editor's calls ----------------------------------------------------------------------- */

static void read_lists(int t)
{
	static const char *const about_packets[] = {"stats", "flow-list", "drops"};
	const json_t *row;
	size_t i;

	call(t, true, "vport-list", "{}");
	expect_vports(t, VPORTS);
	expect_subjects("name");
	call(t, true, "open-vports", "{}");
	expect_subjects("name");
	for (i = 0; i < ARRAY_SIZE(about_packets); i++) {
		call(t, true, about_packets[i], "{}");
		expect_vports(t, TAPS);
		expect_subjects("vport");
	}
	call(t, true, "drops", "{'advice':true,'last':2}");
	call(t, true, "flow-history", "{'sum_by':'tag:tenant','outside':'group'}");
	expect_vports(t, TAPS);
	json_array_foreach (json_object_get(result, "rows"), i, row)
		CHECK(sees_name(t, json_text(json_object_get(row, "from"), "name")) ||
		      sees_name(t, json_text(json_object_get(row, "to"), "name")));
	call(t, true, "rules", "{}");
	expect_subjects("name");
	for (int v = 0; v < TAPS; v++)
		CHECK(!is_decided_by(t, v) || strstr(printed, tenants[t].rule));
	call(t, true, "group-list", "{}");
	for (int g = 0; g < GROUPS; g++)
		CHECK(!sees_group(t, g) || strstr(printed, groups[g].name));
	call(t, true, "quota", "{}");
	call(t, true, "service-list", "{}");
	call(t, true, "policy-show", "{}");
	CHECK(strstr(printed, tenants[t].service));
}

/* Collects events, and causes drops at all VMs while the watch waits. */
static int drop_and_collect(json_t *event, void *events)
{
	if (event)
		return json_array_append(events, event);
	on(0);
	for (int vm = 1; vm <= TAPS; vm++)
		CHECK(!reaches(vm % TAPS + 1, vm, FORBIDDEN));
	on(2);
	return 0;
}

static void watch_drops(int t)
{
	_cleanup_json_ json_t *events = json_array();
	const struct dfw_context context = {
		.instance = "t", .host = "h0", .each = drop_and_collect, .data = events};
	bool has_vm = false;

	for (int v = 0; v < TAPS; v++)
		has_vm = has_vm || owns_vport(t, v);
	if (!has_vm)
		return;
	on(2); /* the world has no subscribers, so another host polls h0 */
	CHECK(call_in(&context, t, "watch",
		      json_pack("{s:b, s:i, s:i}", "drops", true, "count", TAPS, "ms", 60000)));
	CHECK(json_array_size(events) >= TAPS);
	on(0);
}

/* Collects the batches of a capture, and causes drops at all VMs when it has begun. */
static int drop_and_capture(json_t *batch, void *batches)
{
	if (!batch)
		return 0;
	for (int vm = 1; !json_array_size(batches) && vm <= TAPS; vm++)
		CHECK(!reaches(vm % TAPS + 1, vm, FORBIDDEN));
	return json_array_append(batches, batch);
}

static void capture_drops(int t)
{
	for (int v = 0; v < TAPS; v++) {
		_cleanup_json_ json_t *batches = json_array();
		const struct dfw_context context = {
			.instance = "t", .each = drop_and_capture, .data = batches};

		call_in(&context, t, "capture",
			json_pack("{s:s, s:i}", "vport", vports[v].name, "ms", 1));
		CHECK(or_show(!!strstr(printed, "\"frame\"") == owns_vport(t, v), "capture"));
	}
}

/* Tries a rule that would end all flows, and then adds and deletes a harmless one. */
static void change_policy(int t)
{
	const char *own;
	const char *tier = tenants[t].tier;
	_cleanup_json_ json_t *draft = NULL;
	json_int_t generation;

	call(t, true, "policy-text", "{}");
	generation = json_number(result, "generation");
	call(t, true, "rule-add",
	     TEXT("{'rule':'none: drop in','tier':'%s','first':true,'dry_run':true}", tier));
	draft = json_pack("{s:O*, s:O*}", "main", json_object_get(result, "main"), "files",
			  json_object_get(result, "files"));
	CHECK(call_json(t, "policy-check", json_copy(draft)));
	CHECK(call_json(t, "policy-draft", json_copy(draft)));
	CHECK(call_json(t, "report", json_pack("{s:O, s:b}", "policy", draft, "brief", true)));
	CHECK(call_json(t, "policy-diff", json_pack("{s:O}", "after", draft)));
	CHECK(json_number(result, "ends") ==
	      (json_int_t)json_array_size(json_object_get(result, "flows")));
	json_object_set_new(draft, "dry_run", json_true());
	CHECK(call_json(t, "policy-apply", json_copy(draft)));
	json_object_set_new(draft, "base", json_integer(generation));
	CHECK(call_json(t, "policy-edit", json_copy(draft)));
	call(t, true, "rule-add",
	     TEXT("{'rule':'old: drop service tcp 9','tier':'%s','comment':'%s'}", tier, tier));
	call(t, true, "rule-del", "{'rule':'old','wait_ms':60000}");
	call(t, true, "policy-drift", "{}");
	call(t, true, "policy-history", "{}");
	CHECK(json_array_size(result) == 3); /* with the delegation */
	call(t, true, "policy-rollback", "{'dry_run':true}");
	call(t, true, "audit", "{}");
	CHECK(or_show(strstr(printed, tier), "audit"));
	call(t, true, "report", "{'sum_by':'vport','page':true}");
	CHECK(or_show(strstr(json_text_or(result, "html", ""), "old: drop service tcp 9"),
		      "report"));
	own = json_string_value(json_array_get(
		json_object_get(json_array_get(json_object_get(result, "zones"), 2), "vports"), 0));
	if (own)
		CHECK(call_json(t, "report-path",
				json_pack("{s:[{s:s, s:s}], s:[{s:s, s:s}]}", "sources", "kind",
					  "outside", "name", "(outside)", "destinations", "kind",
					  "vport", "name", own)));
}

static void use_group(int t, int g)
{
	const char *change =
		TEXT("{'name':'%s','members':['10.9.9.9'],'dry_run':true}", groups[g].name);

	call(t, sees_group(t, g), "group-show", TEXT("{'name':'%s'}", groups[g].name));
	call(t, owns_group(t, g), "group-add", change);
	call(t, owns_group(t, g), "group-del", change);
}

static void use_vport(int t, int v)
{
	static const char *const by_vport[] = {"vport-show", "stats", "rules", "flow-list",
					       "drops"};
	const int peer = (v + 1) % TAPS + 1;
	const char *name = vports[v].name;
	const bool own = owns_vport(t, v);

	for (size_t i = 0; i < ARRAY_SIZE(by_vport); i++)
		call(t, own, by_vport[i], TEXT("{'vport':'%s'}", name));
	call(t, own, "flow-list", TEXT("{'from':'%s'}", name));
	call(t, own, "trace",
	     TEXT("{'from':'10.77.0.%d','to':'%s','service':'tcp %u'}", peer, name,
		  FIRST_PORT + below(TENANTS + 2)));
	call(t, own, "flow-kill", TEXT("{'vport':'%s','port':9}", name));
	call(t, own, "quarantine", TEXT("{'name':'%s','dry_run':true}", name));
	call(t, own, "vport-set",
	     TEXT("{'name':'%s','tag_changes':{'%s-role':null}}", name, tenants[t].tier));
	call(t, false, "vport-set", TEXT("{'name':'%s','tag_changes':{'tenant':'%d'}}", name, t));
	call(t, own, "vm-set",
	     TEXT("{'name':'%s','tag_changes':{'%s-role':null}}", name, tenants[t].tier));
	call(t, false, "vm-set", TEXT("{'name':'%s','tag_changes':{'tenant':'%d'}}", name, t));
	call(t, own, "vm-show", TEXT("{'name':'%s'}", name));
	call(t, true, "vm-list", "{}");
	call(t, own, "vm-set",
	     TEXT("{'vms':[{'name':'%s','tag_changes':{'%s-role':null}}]}", name, tenants[t].tier));
	call(t, false, "vm-set",
	     TEXT("{'vms':[{'name':'%s','tag_changes':{'tenant':'%d'}}]}", name, t));
	call(t, false, "vm-set", TEXT("{'vms':[{'name':'%s','mode':'monitor'}]}", name));
}

/* Arguments that cover several vports, or that replace all tags. */
static void use_wide_arguments(int t, int v)
{
	const struct site_vport *vport = &vports[v];
	const bool own = owns_vport(t, v);
	const char *tags = TEXT("'%s-role':'web'", tenants[t].tier);

	call(t, own && vport->tag == NOBODY && !vport->exempt, "vport-set",
	     TEXT("{'name':'%s','tags':{%s},'dry_run':true}", vport->name, tags));
	tags = "";
	if (vport->tag != NOBODY)
		tags = TEXT("'tenant':'%d'", vport->tag);
	call(t, own && !vport->exempt, "vport-set",
	     TEXT("{'name':'%s','tags':{%s},'force':false}", vport->name, tags));
	call(t, false, "vport-set", TEXT("{'name':'%s','force':true}", vport->name));
	call(t, true, "flow-history", TEXT("{'ends':['%s']}", vport->name));
	call(t, own, "trace",
	     TEXT("{'from':'%s','to':'www.example.org','service':'%s'}", vport->name,
		  tenants[t].service));
	call(t, false, "trace", TEXT("{'from':'%s','to':'no..name','service':'ssh'}", vport->name));
	call(t, false, "flow-list", "{'to':'www.example.org'}");
}

/* ---- Edited views and messages --------------------------------------------------------------- */

/* New text gets the line ends of its file. */
static const char *without_returns(const char *text)
{
	char *copy = arena_alloc(&texts, strlen(text) + 1);

	for (char *to = copy; *text; text++)
		if (*text != '\r')
			*to++ = *text;
	return copy;
}

/* Merges the view with `old` replaced by `new`. That must succeed just if it is `permitted`. Then
 * the editor must see the new text, and the other tenants the same as before. */
static void edit_view(int t, const struct scope *scopes, bool permitted, const char *old,
		      const char *new)
{
	_cleanup_json_ json_t *reply = json_object();
	struct policy_bundle whole;
	bool merged;
	const struct dfw_context context = {.reply = reply};
	const char *view = "", *at;

	CHECK(scope_view_text(&scopes[t], &texts, &view) == 0);
	at = strstr(view, old);
	if (!CHECK(or_show(at, old)))
		return;
	view = TEXT("%.*s%s%s", (int)(at - view), view, new, at + strlen(old));
	merged = scope_merge(&context, &scopes[t], &texts, BUNDLE("view", view), &whole) == 0;
	CHECK(or_show(merged == permitted, view));
	for (int other = 0; merged && other < TENANTS; other++) {
		_cleanup_scope_ struct scope scope = {.user = scopes[other].user};
		const char *before = "", *after = "";

		CHECK(scope_view_text(&scopes[other], &texts, &before) == 0);
		CHECK(scope_read(&scope, &whole) == 0 &&
		      scope_view_text(&scope, &texts, &after) == 0);
		if (other == t)
			CHECK(or_show(strstr(without_returns(after), new), after));
		else
			CHECK(streq(before, after));
	}
}

static void edit_views(int t, const struct scope *scopes)
{
	const char *tier = tenants[t].tier, *other = tenants[(t + 1) % TENANTS].tier;
	const struct {
		bool permitted;
		const char *old, *new;
	} edits[] = {
		{true, "web: allow", "# why\n\tfirst: drop; web: reject"},
		{true, "", TEXT("# new\ngroup %s-new { tag a or not b } # group\n", tier)},
		{true, "", TEXT("service %s-new { ssh, %s }\n", tier, tenants[t].service)},
		{true, "default in drop", ""},
		{false, "default in drop", "default in drop log"},
		{false, "default in drop", "default in allow"},
		{false, "applied-to ", "applied-to vport *, "},
		{false, "from ", "from dfw-blocked, "},
		{false, "", TEXT("group %s-new { }\n", other)},
		{false, "", TEXT("group %s { }\n", tier)},
		{false, "", TEXT("tier %s { }\n", other)},
		{false, "", "group shared-new { }\n"},
		{false, "", "profile p { }\n"},
		{false, "", "# one\r# two\n"},
		{false, "", "outside: allow\n"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(edits); i++)
		edit_view(t, scopes, edits[i].permitted, edits[i].old, edits[i].new);
	for (int g = 0; g < GROUPS; g++) {
		const char *head = TEXT("group %s {", groups[g].name);

		if (sees_group(t, g))
			edit_view(t, scopes, owns_group(t, g), head, TEXT("%s ::1,", head));
		else
			edit_view(t, scopes, false, "", TEXT("%s }\n", head));
	}
}

/* An error keeps the name in its argument just if the editor sees that object. */
static void redact_message(const struct scope *scope, const struct coded_error *error,
			   const char *name, bool visible)
{
	_cleanup_json_ json_t *reply = json_pack("{s:[s]}", "errors", name);
	_cleanup_free_ char *shown = NULL;

	reply_set_error(reply, error, name);
	redact_errors(scope, reply);
	shown = json_dumps(reply, 0);
	CHECK(or_show((strstr(shown, name) != NULL) == visible, shown));
}

static void use_scopes(void)
{
	struct scope scopes[TENANTS] = {};

	for (int t = 0; t < TENANTS; t++) {
		scopes[t].user = &tenants[t].editor;
		CHECK(scope_read_active(&scopes[t], "t") == 0);
	}
	log_set_level(LOG_CRIT);
	for (int t = 0; t < TENANTS; t++) {
		edit_views(t, scopes);
		for (int g = 0; g < GROUPS; g++)
			redact_message(&scopes[t], CODED(NO_GROUP, .group = groups[g].name),
				       groups[g].name, sees_group(t, g));
		for (int v = 0; v < VPORTS; v++)
			redact_message(&scopes[t], CODED(VPORT_MOVING, .vport = vports[v].name),
				       vports[v].name, owns_vport(t, v));
		for (int other = 0; other < TENANTS; other++)
			redact_message(&scopes[t], CODED(OTHER), tenants[other].tier, false);
	}
	log_set_level(LOG_INFO);
	for (int t = 0; t < TENANTS; t++)
		scope_free(&scopes[t]);
}

static void run_round(void)
{
	set_up_site();
	use_scopes();
	for (int t = 0; t < TENANTS; t++) {
		read_lists(t);
		watch_drops(t);
		change_policy(t);
		/* From here on, the editor's audit log has the foreign names that it has tried. */
		capture_drops(t);
		for (int g = 0; g < GROUPS; g++)
			use_group(t, g);
		for (int v = 0; v < VPORTS; v++)
			use_vport(t, v);
		for (int v = t; v < VPORTS; v += TENANTS)
			use_wide_arguments(t, v);
	}
	/* The control: the same checks find fault with an unfiltered list. */
	CHECK(does("-j group list") && foreign_name(0, printed, ""));
}

/* ---- Fields that the sites leave empty ------------------------------------------------------- */

/* Gives each string, number and list within a zeroed value some content. Each string is `name`. */
static void fill(const struct value_type *type, char *value, const char *name)
{
	if (type == &type_string || type == &type_optional_string) {
		memcpy(value, &name, sizeof(name));
	} else if (type->kind == TYPE_RECORD) {
		for_each_field (field, type)
			fill(field->type, value + field->offset, name);
	} else if (type->kind == TYPE_OPTIONAL || type->kind == TYPE_LIST) {
		/* An optional value is a pointer, and a list begins with one. */
		const LIST_OF(char) list = {arena_alloc(&texts, type->element->size), 1, 1};

		fill(type->element, list.items, name);
		memcpy(value, &list, type->size);
	} else if (type->json_types & (IS_INTEGER | IS_BOOLEAN) &&
		   !(type->json_types & IS_STRING)) {
		*value = 1;
	}
}

/* Passes a full result of each operation, about an own vport, through the editor's filter. */
static void test_full_results(void)
{
	_cleanup_scope_ struct scope scope = {.user = &tenants[0].editor};
	const struct string_list open = access_operations(&texts, scope.user);
	int nr_removed = 0;

	CHECK(does("vport add own --mac 02:00:00:00:78:01 --tag tenant=0 --network net0"));
	CHECK(scope_read_active(&scope, "t") == 0 && scope_has_vport(&scope, "own"));
	list_for_each (name, &open) {
		const struct value_type *type = operation_find(*name)->signature().result;
		_cleanup_json_ json_t *full = NULL, *shown = NULL;
		void *value = arena_alloc(&texts, type->size);

		fill(type, value, "own");
		full = value_encode(type, value, NULL);
		shown = redact_value(&scope, type, &texts, value);
		CHECK(or_show(shown && !count_hidden_fields(type, shown), *name));
		nr_removed += count_hidden_fields(type, full);
	}
	CHECK(nr_removed > 0);
}

int main(int argc, char **argv)
{
	const int usual = check_quickly() ? 1 : 4;
	const int rounds = argc > 2 ? atoi(argv[2]) : usual;

	if (argc > 1)
		random_state = 2 * strtoull(argv[1], NULL, 10) + 1;
	CHECK(say(make_cluster()));
	TEST("on random sites, an editor gets all own objects and no foreign name")
	{
		struct string_list open;

		for (int round = 0; round < rounds; round++) {
			run_round();
			/* The next site has the same MACs. Not every VM has settings. */
			for (int v = 0; v < VPORTS; v++) {
				CHECK(does(TEXT("vport del %s", vports[v].name)));
				dfwctl(TEXT("vm forget %s", vports[v].name));
			}
		}
		/* An operation that is newly opened to editors needs a call above. */
		open = access_operations(&texts, &tenants[0].editor);
		list_for_each (name, &open)
			CHECK(or_show(string_list_has(&succeeded, *name), *name));
	}
	TEST("a field whose row does not say TENANT reaches no editor")
	{
		set_up_site();
		test_full_results();
	}
	arena_free(&texts);
	return cluster_end();
}
