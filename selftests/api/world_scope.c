// SPDX-License-Identifier: GPL-2.0
/* Checks each barrier around an editor by itself: the scope, the check of an edited text, the
 * narrowing of a request, and the redaction of a result. They back each other up, so a test through
 * the API passes as long as one of them works. The editor has the tier "a". */
#define PER_PROCESS thread_local
#include "server/access/admission.h"
#include "server/access/confine.h"
#include "server/access/redact.h"
#include "ops/flows/flow_log_records.h"
#include "ops/policy/policy_records.h"
#include "libdfw/pins/event_records.h"
#include "selftests/cluster/bundles.h"
#include "selftests/support/dfwd_ctl.h"
#include "policy/edit/part_text.h"

#define text(...) arena_printf(&arena, __VA_ARGS__)

#define OWN   "tier a applied-to tag t=a "
#define OTHER "tier b applied-to tag t=b "

static struct arena arena;
static const struct api_user editor = {
	.name = "ed", .role = USER_EDITOR, .tiers = {.items = (const char *[]){"a"}, .nr = 1}};
static struct scope scope = {.user = &editor};

static bool reads(const char *policy)
{
	const struct policy_bundle *texts = BUNDLE("p", policy);

	return or_show(scope_read(&scope, texts) == 0, policy);
}

/* Replaces each '@' by the name. */
static const char *with_name(const char *pattern, const char *name)
{
	const char *at = strchr(pattern, '@');

	if (!at)
		return pattern;
	return text("%.*s%s%s", (int)(at - pattern), pattern, name, with_name(at + 1, name));
}

/* Each way in which a rule can depend on the object '@'. */
static const struct use {
	enum scope_kind kind;
	const char *definitions, *rule;
} uses[] = {
	{SCOPE_GROUP, "", "from @"},
	{SCOPE_GROUP, "", "to 10.0.0.1, not @"},
	{SCOPE_GROUP, "", "applied-to @"},
	{SCOPE_GROUP, "group outer { @ }", "from outer"},
	{SCOPE_GROUP, "group outer { 10.0.0.0/8, not @ }", "from outer"},
	{SCOPE_SERVICE, "", "service @"},
	{SCOPE_SERVICE, "service outer { tcp 2, @ }", "service outer"},
	{SCOPE_TAG_KEY, "", "from tag @"},
	{SCOPE_TAG_KEY, "", "to tag u and not @=1"},
	{SCOPE_TAG_KEY, "", "applied-to tag u or (v and @)"},
	{SCOPE_TAG_KEY, "group outer { tag u and @ }", "from outer"},
};

/* Reads a policy in which either the editor's tier or the other one uses the object. */
static bool reads_use(const struct use *use, const char *name, bool by_editor)
{
	const char *declaration = "", *rule = text("r: drop %s", use->rule);

	if (use->kind == SCOPE_GROUP)
		declaration = "group @ { vport v }";
	if (use->kind == SCOPE_SERVICE)
		declaration = "service @ { tcp 1 }";
	return reads(with_name(text("%s\n%s\n" OWN "{ %s }\n" OTHER "{ %s }", declaration,
				    use->definitions, by_editor ? rule : "", by_editor ? "" : rule),
			       name));
}

static void test_objects(void)
{
	TEST("an editor cannot change an object on which another tier depends in any way")
	{
		for (const struct use *use = uses; use < uses + ARRAY_SIZE(uses); use++) {
			CHECK(reads_use(use, "a-x", false));
			CHECK(or_show(!scope_owns(&scope, use->kind, "a-x"), use->rule));
			/* The operator's object "outer" makes all that it uses foreign. */
			CHECK(reads_use(use, "a-x", true));
			CHECK(scope_owns(&scope, use->kind, "a-x") == !*use->definitions);
		}
	}
	TEST("an editor sees an operator's object only if the own tier depends on it")
	{
		for (const struct use *use = uses; use < uses + ARRAY_SIZE(uses); use++) {
			CHECK(reads_use(use, "x", true));
			CHECK(or_show(scope_find(&scope, use->kind, "x")->visible, use->rule));
			CHECK(reads_use(use, "x", false));
			CHECK(or_show(!scope_find(&scope, use->kind, "x")->visible, use->rule));
		}
	}
	TEST("an editor cannot change what selects the vports of the own tier")
	{
		CHECK(reads("group a-g { tag a-k }\ntier a applied-to a-g, not tag a-off { }"));
		CHECK(!scope_owns(&scope, SCOPE_GROUP, "a-g"));
		CHECK(!scope_owns(&scope, SCOPE_TAG_KEY, "a-k"));
		CHECK(!scope_owns(&scope, SCOPE_TAG_KEY, "a-off"));
		CHECK(scope_owns(&scope, SCOPE_TAG_KEY, "a-on"));
	}
	TEST("nor what the own tier uses while an operator steers traffic in it")
	{
		CHECK(reads("group a-g { tag a-k }\n" OWN "{ r: allow from a-g }"));
		CHECK(scope_owns(&scope, SCOPE_GROUP, "a-g") &&
		      scope_owns(&scope, SCOPE_TAG_KEY, "a-k"));
		CHECK(reads("group a-g { tag a-k }\n" OWN "{ r: allow from a-g inspect i }"));
		CHECK(!scope_owns(&scope, SCOPE_GROUP, "a-g") &&
		      !scope_owns(&scope, SCOPE_TAG_KEY, "a-k"));
	}
	TEST("no name makes another tenant's tier visible")
	{
		CHECK(reads(OWN "{ }\ntier a-b applied-to tag t=b { }\n"
				"tier shared-b applied-to tag t=c { }"));
		CHECK(scope_sees(&scope, SCOPE_TIER, "a") &&
		      !scope_sees(&scope, SCOPE_TIER, "a-b"));
		CHECK(!scope_sees(&scope, SCOPE_TIER, "shared-b"));
	}
}

/* ---- Edited texts ---------------------------------------------------------------------------- */

/* Merges the editor's text. Returns the reason for its refusal, or else the whole policy. */
static const char *merged(const char *edited)
{
	const struct policy_bundle *view = BUNDLE("v", edited);
	_cleanup_json_ json_t *reply = json_object();
	_cleanup_draft_ struct policy_draft draft = {};
	struct policy_bundle whole;
	int r;

	failure_forget();
	r = scope_merge(&(struct dfw_context){.reply = reply}, &scope, &arena, view, &whole);
	if (r == 0)
		r = draft_open(&draft, &whole);
	if (r < 0)
		return text("refused: %s", failure_text(r));
	return draft_inline_parts(&arena, &draft).files.items[0].text;
}

static void test_edits(void)
{
	static const char *const cases[][3] = {
		{OWN "{ }", "tier a applied-to tag t { }", "refused: *changes its applied-to"},
		{OWN "{ }", "tier a { }", "refused: *changes its applied-to"},
		{OWN "{ }", "group a-g { }", "refused: tier a is missing"},
		{OWN "{ }", OWN "{ }\n" OTHER "{ }", "refused: tier b is not yours"},
		{OWN "{ }", OWN "{ r: drop from 10.0.0.1 }", OWN "{ r: drop"},
		{OWN "{ }", OWN "{ r: drop from tag u }", "tier a delegated"},
		{OWN "{ }", OWN "{ r: drop from any-vport to any-vport same u }",
		 "tier a delegated"},
		{OWN "{ }", OWN "{ r: drop to vport v }", "tier a delegated"},
		{OWN "{ }", OWN "{ r: drop applied-to tag u }", "tier a delegated"},
		{"tier a { }", "tier a { r: drop from tag u }", "tier a { r: drop"},
	};
	const char *result;

	TEST("an edited text is refused for its true reason, and a new selector is confined")
	{
		for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
			CHECK(reads(cases[i][0]));
			result = merged(cases[i][1]);
			CHECK(or_show(has_words(result, cases[i][2]), result));
		}
	}
	TEST("another tier's group stays as it is, even if the scope takes it for the editor's")
	{
		CHECK(reads("group a-g { 10.0.0.1 }\n" OWN "{ }\n" OTHER "{ r: drop from a-g }"));
		scope_find(&scope, SCOPE_GROUP, "a-g")->foreign = false;
		CHECK(has_words(merged("group a-g { 10.0.0.2 }\n" OWN "{ }"),
				"refused: *collides"));
		CHECK(has_words(merged(OWN "{ }"), "group a-g { 10.0.0.1 }"));
		CHECK(reads("group a-g { 10.0.0.1 }\n" OWN "{ }\n" OTHER "{ }"));
		CHECK(has_words(merged("group a-g { 10.0.0.2 }\n" OWN "{ }"), "10.0.0.2*tier b"));
	}
}

/* ---- Vports and requests --------------------------------------------------------------------- */

static bool activates(const char *policy)
{
	return enforces(text("default in drop\n%s", policy)) && scope_read_active(&scope, "t") == 0;
}

static void test_vports(void)
{
	const struct api_user of_network = {.role = USER_EDITOR,
					    .networks = {.items = (const char *[]){"n"}, .nr = 1}};
	_cleanup_scope_ struct scope network = {.user = &of_network};

	TEST("a tier without applied-to gives its editor no vport")
	{
		CHECK(adds_vport(1, "--tag t=a") && adds_vport(2, "--tag t=b --network n"));
		CHECK(activates("tier a { }") && !scope_has_vport(&scope, "vm1"));
		CHECK(activates(OWN "{ }") && scope_has_vport(&scope, "vm1"));
	}
	TEST("an editor of a network has its vports without a tier, and a tier with exceptions")
	{
		CHECK(scope_read_active(&network, "t") == 0);
		CHECK(scope_has_vport(&network, "vm2") && !scope_has_vport(&network, "vm1"));
		CHECK(activates("tier n applied-to network n, not tag off { }\n"
				"tier m applied-to network n, tag on { }"));
		CHECK(scope_read_active(&network, "t") == 0);
		CHECK(scope_owns(&network, SCOPE_TIER, "n"));
		CHECK(!scope_owns(&network, SCOPE_TIER, "m"));
	}
	TEST("a zone in the default address space stays its editor's, and becomes nobody else's")
	{
		const struct api_user of_default = {
			.role = USER_EDITOR,
			.networks = {.items = (const char *[]){"default"}, .nr = 1}};
		_cleanup_scope_ struct scope other = {.user = &of_default};

		CHECK(does("vport set vm2 --network default/n:v"));
		CHECK(scope_read_active(&network, "t") == 0 && scope_has_vport(&network, "vm2"));
		CHECK(scope_read_active(&other, "t") == 0);
		CHECK(scope_has_vport(&other, "vm1") && !scope_has_vport(&other, "vm2"));
	}
	TEST("a trunk is not the editor's if any one of its networks is another tenant's")
	{
		/* For untagged packets, and for the VLANs 1 and 2. */
		static const char *const networks[] = {"nnn", "onn", "non", "nno"};

		for (size_t i = 0; i < ARRAY_SIZE(networks); i++) {
			CHECK(does(text("vport set vm2 --vlan 1,2 --network %c --network 1=%c "
					"--network 2=%c",
					networks[i][0], networks[i][1], networks[i][2])));
			CHECK(scope_read_active(&network, "t") == 0);
			CHECK(or_show(scope_has_vport(&network, "vm2") == (i == 0), networks[i]));
		}
	}
}

/* Returns JSON with ' for ". */
static json_t *parsed(const char *quoted)
{
	char *json = arena_strdup(&arena, quoted);

	for (char *at = json; (at = strchr(at, '\''));)
		*at = '"';
	return arena_take_json(&arena, must_have(json_loads(json, 0, NULL)));
}

static bool has_shape(const json_t *json, const char *wanted)
{
	free(printed);
	printed = json_dumps(json, JSON_COMPACT);
	return or_show(printed && has_json(printed, wanted), wanted);
}

static void test_requests(void)
{
	static const char *const cases[][3] = {
		{"flow-list", "{}", "{'at':['vm1']}"},
		{"drops", "{}", "{'at':['vm1']}"},
		{"trace", "{'from':'vm1','to':'10.77.0.2','service':'ssh'}", "{'at':['vm1']}"},
		{"flow-history", "{}", "{'at':['vm1'],'ends':['vm1']}"},
		{"vport-list", "{}", "{'names':['vm1']}"},
		{"audit", "{}", "{'who':'ed@'}"},
		{"quota", "{}", "{'tiers':['','a']}"},
		{"vport-set", "{'name':'vm1','if_match':'x'}", "{'tenant_etag':true}"},
	};

	TEST("a request is narrowed to the editor's objects before it runs")
	{
		CHECK(activates(OWN "{ }\n" OTHER "{ }"));
		for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
			json_t *request = parsed(cases[i][1]);

			CHECK(confine_arguments(&scope, operation_find(cases[i][0]), request) == 0);
			CHECK(has_shape(request, cases[i][2]));
		}
	}
}

/* ---- Results --------------------------------------------------------------------------------- */

static bool shows_editor(const struct value_type *type, void *value, const char *wanted)
{
	return has_shape(arena_take_json(&arena, redact_value(&scope, type, &arena, value)),
			 wanted);
}

static struct verdict_change change_at(const char *vport, const char *service)
{
	struct verdict_change change = {.service = service, .source_ports = "", .fields = ""};

	change.before = (struct deciding_rule){.rule = "a/r", .action = DFW_ACTION_DROP};
	change.after = (struct deciding_rule){.rule = "a/r", .action = DFW_ACTION_ALLOW};
	*list_push(&arena, &change.vports) = vport;
	return change;
}

static void test_results(void)
{
	TEST("an editor sees no gap of the flow log that other tenants' traffic can cause")
	{
		struct flow_log_gap gaps[] = {{.reason = LOSS_OFF}, {.reason = LOSS_FULL}};
		struct flow_log_gap_list list = {.items = gaps, .nr = ARRAY_SIZE(gaps)};

		CHECK(shows_editor(&type_flow_log_gap_list, &list, "[{'reason':'off'}]"));
		CHECK(list.nr == 1);
	}
	TEST("an editor's flow log names its own vports and outside peers, but no other vport")
	{
		struct traffic_end own = {.kind = END_KIND_VPORT, .name = "vm1", .inside = true};
		struct traffic_end other = {
			.kind = END_KIND_VPORT, .name = "secret", .inside = true};
		struct traffic_end outside = {.kind = END_KIND_ADDRESS, .name = "192.0.2.1"};

		CHECK(shows_editor(&type_traffic_end, &own, "{'name':'vm1'}"));
		CHECK(shows_editor(&type_traffic_end, &outside, "{'name':'192.0.2.1'}"));
		CHECK(shows_editor(&type_traffic_end, &other, "{'name':'other vports'}"));
	}
	TEST("an editor's diff is sorted by what it shows, and counts only the own flows")
	{
		struct verdict_change changes[] = {change_at("vm1", "tcp 2"),
						   change_at("vm3", "tcp 1"),
						   change_at("vm1", "tcp 1")};
		struct ending_flow flows[] = {{.flow.vport = "vm1"}, {.flow.vport = "vm2"}};
		struct policy_diff_result diff = {
			.changes = {.items = changes, .nr = ARRAY_SIZE(changes)},
			.flows = &(struct ending_flow_list){.items = flows, .nr = 2},
		};

		CHECK(adds_vport(3, "--tag t=a") && scope_read_active(&scope, "t") == 0);
		CHECK(shows_editor(&type_policy_diff_result, &diff, "{'ends':1}"));
		CHECK(has_words(printed, "vm1*tcp 1*vm3*tcp 1*vm1*tcp 2"));
		CHECK(strstr(printed, "\"service tcp 1, with some or all peers\""));
	}
}

/* ---- Shares ---------------------------------------------------------------------------------- */

/* Returns a tier's text, whose rules need a class of addresses and 30 prefixes each. */
static const char *tier_with(const char *name, int nr_rules)
{
	const char *rules = "";

	for (int i = 1; i <= nr_rules; i++)
		rules = text("%sr%d: drop in from 2001:%d::1-2001:%d::fffe\n", rules, i, i, i);
	return text("tier %s applied-to tag t=%s {\n%s}\n", name, name, rules);
}

static int admits(const char *policy, struct edited_tier *largest)
{
	const struct policy_bundle *whole = BUNDLE("p", policy);

	return admit_policy(&scope, &arena, whole, largest, &(struct string_list){});
}

static void test_shares(void)
{
	const struct api_user of_two = {.role = USER_EDITOR,
					.tiers = {.items = (const char *[]){"a", "b"}, .nr = 2}};
	struct edited_tier largest;
	const char *others = "";

	TEST("the editor's tier with the most classes is liable for a change")
	{
		scope.user = &of_two;
		CHECK(activates(OWN "{ }\n" OTHER "{ }"));
		CHECK(admits(text("%s%s", tier_with("a", 9), tier_with("b", 2)), &largest) == 0);
		CHECK(streq(largest.name, "a") && largest.nr_classes >= 9);
		CHECK(admits(text("%s%s", tier_with("a", 2), tier_with("b", 9)), &largest) == 0);
		CHECK(streq(largest.name, "b") && largest.nr_classes >= 9);
		scope.user = &editor;
	}
	TEST("an editor may use a share, or what an operator has given beyond it, but no more")
	{
		/* With 512 tenants, a share has 1,792 prefixes. */
		for (int i = 1; i < 512; i++)
			others = text("%stier t%d applied-to vport t%d { }\n", others, i, i);
		CHECK(activates(text("%s%s", tier_with("a", 0), others)));
		CHECK(admits(text("%s%s", tier_with("a", 59), others), &largest) == 0);
		CHECK(admits(text("%s%s", tier_with("a", 60), others), &largest) < 0);
		CHECK(activates(text("%s%s", tier_with("a", 70), others)));
		CHECK(admits(text("%s%s", tier_with("a", 70), others), &largest) == 0);
		CHECK(largest.nr_classes >= 70);
		CHECK(admits(text("%s%s", tier_with("a", 71), others), &largest) < 0);
	}
}

/* ---- Records --------------------------------------------------------------------------------- */

static bool editor_reads(const char *operation, const char *wanted)
{
	_cleanup_json_ json_t *reply = NULL;

	CHECK_EQ(access_call(&(struct dfw_context){.instance = "t"}, &editor, operation,
			     json_object(), &reply),
		 DFW_DONE);
	free(printed);
	printed = json_dumps(reply, JSON_COMPACT);
	return strstr(printed, wanted);
}

/* Returns the last drop at vm1 as `watch` would have reported it. */
static struct event_record last_drop(void)
{
	struct event_record event = {};
	json_t *drops;

	CHECK(does("-j drops --vport vm1 --last 1"));
	drops = arena_take_json(&arena, json_within(printed));
	CHECK_EQ(record_decode(event_record, json_array_get(drops, 0), &arena, &event), 0);
	return event;
}

static bool editor_gets_event(struct event_record event)
{
	_cleanup_json_ json_t *visible = NULL;

	CHECK_EQ(scope_read_active(&scope, "t"), 0);
	visible = redact_value(&scope, &type_event_record, &arena, &event);
	return visible != NULL;
}

/* Makes vm1 anew, and lets a peer knock at its closed port. */
static bool is_replaced(const char *options, uint16_t port)
{
	return does("vport del vm1") && adds_vport(1, options) && !reaches(9, 1, port) &&
	       soon_shows("drops --vport vm1", text(":%u", port));
}

static void test_records(void)
{
	struct event_record event;

	TEST("an editor reads no record of an earlier VM, even of one with the same name and MAC")
	{
		CHECK(activates(OWN "{ }\n" OTHER "{ }"));
		CHECK(is_replaced("--tag t=b", 7001));
		event = last_drop();
		CHECK(is_replaced("--tag t=a", 7002));
		CHECK(shows("flow history", "7001"));
		CHECK(editor_reads("drops", "\"dport\":7002") &&
		      !strstr(printed, "\"dport\":7001"));
		CHECK(editor_reads("flow-history", "\"dport\":7002") &&
		      !strstr(printed, "\"dport\":7001"));
		CHECK(editor_gets_event(last_drop()) && !editor_gets_event(event));
	}
	TEST("a platform's guest keeps its records when it gets a new vport, and no other gets "
	     "them")
	{
		CHECK(is_replaced("--tag t=a --vm-id x/1", 7003));
		CHECK(is_replaced("--tag t=a --vm-id x/1", 7004));
		CHECK(editor_reads("drops", "\"dport\":7003"));
		CHECK(editor_reads("flow-history", "\"dport\":7003"));
		CHECK(is_replaced("--tag t=a --vm-id x/2", 7005));
		CHECK(!editor_reads("drops", "\"dport\":7003"));
		CHECK(!editor_reads("flow-history", "\"dport\":7003"));
	}
}

int main(void)
{
	host_begin();
	if (!dfwd_start())
		host_fail("no dfwd");
	test_objects();
	test_edits();
	test_vports();
	test_requests();
	test_results();
	test_shares();
	test_records();
	scope_free(&scope);
	return host_end();
}
