// SPDX-License-Identifier: GPL-2.0
/* The sessions of people whom an OpenID provider has identified, and what an editor may do in such
 * a session. The test calls server/access/ on a lone host, as dfw-api does. */
#define PER_PROCESS thread_local
#include "server/access/access.h"
#include "server/access/redact.h"
#include "libdfw/control/request.h"
#include "libdfw/model/tokens.h"
#include "ops/flows/flow_log_records.h"
#include "libdfw/pins/event_records.h"
#include "selftests/cluster/bundles.h"
#include "selftests/support/dfwd_ctl.h"
#include "common/base/dict.h"
#include "policy/followed.h"

#define ISSUER	 "https://id.example"
#define OWN_TIER "tier a applied-to tag t=a, not tag off "
#define TIERS                                      \
	OWN_TIER "{ r: allow in service tcp 1 }\n" \
		 "tier b applied-to not tag t=a { r: allow in from tag a-x service tcp 2 }\n"

#define text(...) arena_printf(&arena, __VA_ARGS__)

static struct arena arena;
static struct api_user user;
static char session[SESSION_TEXT_LEN];

/* The provider's groups, by rising role. Each has a token of its name. */
static const struct {
	const char *name, *options;
	enum user_role role;
	const char *tier;
} groups[] = {
	{"staff", "viewer", USER_VIEWER, NULL},
	{"a-team", "editor --tier a", USER_EDITOR, "a"},
	{"a-guests", "editor --tier a", USER_EDITOR, "a"},
	{"b-team", "editor --tier b", USER_EDITOR, "b"},
	{"admins", "operator", USER_OPERATOR, NULL},
};
enum { STAFF = 1, A_TEAM = 2, B_TEAM = 8, ADMINS = 16 };

/* Sets `user` and `session`. `membership` has a bit for each group. */
static int log_in(unsigned int membership)
{
	struct oidc_person person = {.issuer = ISSUER, .subject = "1", .name = "Pat O'Day@x.org"};

	*list_push(&arena, &person.groups) = "unknown";
	for (size_t i = 0; i < ARRAY_SIZE(groups); i++)
		if (membership & 1U << i)
			*list_push(&arena, &person.groups) = groups[i].name;
	return login_session_begin_for_person("t", &person, &arena, &user, session);
}

static int resume(const char *issuer)
{
	return access_identify("t", &(struct credentials){.token = session, .issuer = issuer},
			       &arena, &user);
}

static void check_rights(unsigned int membership)
{
	_cleanup_dict_ struct string_set tiers = {};
	enum user_role role = USER_VIEWER;

	for (size_t i = 0; i < ARRAY_SIZE(groups); i++) {
		if (!(membership & 1U << i))
			continue;
		role = groups[i].role;
		if (groups[i].tier && !(membership & ADMINS))
			string_set_add(&tiers, groups[i].tier);
	}
	CHECK(user.role == role && user.read_only == (role == USER_VIEWER));
	CHECK(user.tiers.nr == dict_size(&tiers));
	list_for_each (tier, &user.tiers)
		CHECK(dict_has(&tiers, *tier));
}

static void test_people(void)
{
	TEST("a person has the highest role of any groups, and the tiers of all")
	{
		CHECK(does("token add script --role operator"));
		for (size_t i = 0; i < ARRAY_SIZE(groups); i++)
			CHECK(does(text("token add %s --group %s --role %s", groups[i].name,
					groups[i].name, groups[i].options)));
		CHECK(log_in(0) == -EACCES);
		for (unsigned int membership = 1; membership < 2 * ADMINS; membership++) {
			CHECK(log_in(membership) == 0 && resume(ISSUER) == 0);
			check_rights(membership);
		}
		CHECK(user_is_person(&user) && strstr(user.name, "Pat_O_Day@x.org"));
	}
	TEST("a session holds only for its provider, and begins no other session")
	{
		char other[SESSION_TEXT_LEN];

		CHECK(resume("https://other.example") == -EACCES && resume(ISSUER) == 0);
		CHECK(login_session_begin("t", &user, other) == -EACCES);
	}
	TEST("a session loses the role of a group whose token is revoked")
	{
		CHECK(log_in(STAFF | ADMINS) == 0 && does("token revoke admins"));
		CHECK(resume(ISSUER) == 0 && user.role == USER_VIEWER);
		CHECK(does("token revoke staff") && resume(ISSUER) == -EACCES);
	}
	TEST("a session expires")
	{
		CHECK(log_in(A_TEAM) == 0 && resume(ISSUER) == 0);
		world->clock_offset_s += SESSION_SECONDS + 1;
		CHECK(resume(ISSUER) == -EACCES && log_in(A_TEAM) == 0 && resume(ISSUER) == 0);
	}
	TEST("a session loses the role of a group whose token has expired")
	{
		CHECK(does("token add brief --group admins --role operator --for 1m"));
		CHECK(log_in(A_TEAM | ADMINS) == 0 && user.role == USER_OPERATOR);
		world->clock_offset_s += 61;
		CHECK(resume(ISSUER) == 0 && user.role == USER_EDITOR);
	}
	TEST("a later token of a lower role takes no right away")
	{
		CHECK(does("token add late --group staff --role viewer"));
		CHECK(log_in(STAFF | A_TEAM) == 0 && user.role == USER_EDITOR);
	}
	TEST("a logout ends no other session, and a failed login leaves no user")
	{
		char ended[SESSION_TEXT_LEN];

		memcpy(ended, session, sizeof(ended));
		CHECK(log_in(A_TEAM) == 0 && login_session_end("t", ended) == 0 &&
		      resume(ISSUER) == 0);
		CHECK(user.expires && *user.expires);
		CHECK(resume("https://other.example") == -EACCES && !user.name && !user.tiers.nr);
		CHECK(resume(ISSUER) == 0 && log_in(0) == -EACCES && !user.name);
		CHECK(log_in(A_TEAM) == 0);
	}
	TEST("no session begins or ends in an instance that does not run")
	{
		char other[SESSION_TEXT_LEN];

		CHECK(login_session_begin("none", &(struct api_user){.name = "x", .id = "0"},
					  other) < 0);
		CHECK(login_session_end("none", session) < 0);
	}
}

/* Whether the credentials log in the user of that name. */
static bool is_user(const char *name, struct credentials credentials)
{
	struct api_user found;

	return access_identify("t", &credentials, &arena, &found) == 0 && streq(found.name, name);
}

static void test_certificates(void)
{
	/* A certificate is public. This one also has the form of a token's secret. */
	const char *bytes = text("%064d", 7);
	const struct credentials shown = {.certificate = bytes, .certificate_bytes = strlen(bytes)};
	char hash[TOKEN_HASH_LEN + 1];

	token_hash(bytes, strlen(bytes), hash);
	TEST("a certificate is no secret of a bearer token")
	{
		struct api_user found;

		CHECK(does(text("token add old --role viewer --for 1m --certificate %s", hash)));
		CHECK(access_identify("t", &shown, &arena, &found) == 0);
		CHECK(!is_user("old", (struct credentials){.token = text(TOKEN_PREFIX "%s_%s",
									 found.id, bytes)}));
	}
	TEST("a certificate whose token has expired can get a new one")
	{
		world->clock_offset_s += 61;
		CHECK(!is_user("old", shown));
		CHECK(does(text("token add new --role viewer --certificate %s", hash)));
		CHECK(is_user("new", shown));
	}
}

/* Calls an operation as `user`, and puts the reply in `printed`. `arguments` has ' for ". */
static enum dfw_status call(const char *name, const char *arguments)
{
	char *json = arena_strdup(&arena, arguments);
	_cleanup_json_ json_t *reply = NULL;
	enum dfw_status status;

	for (char *at = json; (at = strchr(at, '\''));)
		*at = '"';
	status = access_call(&(struct dfw_context){.instance = "t"}, &user, name,
			     json_loads(json, 0, NULL), &reply);
	free(printed);
	printed = json_dumps(reply, JSON_COMPACT);
	return status;
}

static bool answers(const char *name, const char *arguments, const char *wanted)
{
	call(name, arguments);
	return or_show(has_json(printed, wanted), arguments);
}

/* Applies the operator's text in place of the editor's part. */
static bool resets(const char *policy)
{
	return writes(POLICY_FILE, policy) &&
	       does("policy apply --reclaim a --reclaim b " ANYWAY " " POLICY_FILE);
}

static bool edit_gives(int base, int port, const char *wanted)
{
	return answers("policy-edit",
		       text("{'base':%d,'main':'p','files':[{'name':'p','text':'" OWN_TIER
			    "{ r: allow in service tcp %d }'}]}",
			    base, port),
		       wanted);
}

#define SITE                                                                     \
	"service a-own { tcp 1 }\nservice secret { tcp 2 }\ngroup a-list { }\n"  \
	"tier all { r: drop in service tcp 3 }\n" OWN_TIER                       \
	"{ r: allow in service a-own; s: allow in from a-list service tcp 4 }\n" \
	"tier b applied-to tag t=b { r: allow in service secret }\n"

static bool sees_row(const struct scope *scope, const char *vport, bool gone)
{
	struct flow_log_row row = {
		.path.from = {.kind = END_KIND_VPORT, .name = vport, .inside = true, .gone = gone}};
	_cleanup_json_ json_t *shown = redact_value(scope, &type_flow_log_row, &arena, &row);

	return shown != NULL;
}

static bool sees_event(const struct scope *scope, struct event_record event)
{
	_cleanup_json_ json_t *shown = redact_value(scope, &type_event_record, &arena, &event);

	return shown != NULL;
}

static bool owns_tier_in(const char *file)
{
	const struct policy_bundle *texts = BUNDLE(file, "tier a { }");
	_cleanup_scope_ struct scope scope = {.user = &user};

	return CHECK(scope_read(&scope, texts) == 0) && scope_owns(&scope, SCOPE_TIER, "a");
}

static void test_names(void)
{
	static const struct {
		const char *name;
		enum reference kind;
		bool is_seen;
	} names[] = {
		{"a/r", REF_RULE, true},       {"all/r", REF_RULE, true},
		{"dfw/block", REF_RULE, true}, {"default", REF_RULE, true},
		{"b/r", REF_RULE, false},      {"gone/r", REF_RULE, false},
		{"a/r", REF_OWN_RULE, true},   {"all/r", REF_OWN_RULE, false},
		{"a", REF_OWN_RULE, false},    {"a", REF_TIER, true},
		{"all", REF_TIER, false},      {"a-own", REF_SERVICE, true},
		{"ssh", REF_SERVICE, true},    {"secret", REF_SERVICE, false},
		{"vm1", REF_VPORT, true},      {"vm3", REF_VPORT, false},
	};
	_cleanup_scope_ struct scope scope = {.user = &user};

	TEST("an editor sees the own names and those that hold for all, but no other tenant's")
	{
		CHECK(resets(SITE) && scope_read_active(&scope, "t") == 0);
		for (size_t i = 0; i < ARRAY_SIZE(names); i++)
			if (!CHECK(scope_may_see(&scope, names[i].kind, names[i].name) ==
				   names[i].is_seen))
				printf("# %s\n", names[i].name);
	}
	TEST("an editor gets no flows of a deleted vport of the same name, and no foreign note")
	{
		CHECK(sees_row(&scope, "vm1", false) && !sees_row(&scope, "vm1", true));
		CHECK(sees_event(&scope, (struct event_record){.note = "events were lost"}));
		CHECK(!sees_event(&scope, (struct event_record){.note = "x", .head.vport = "vm3"}));
		CHECK(!sees_event(&scope, (struct event_record){}));
	}
	TEST("a follower's tier belongs to no editor")
	{
		CHECK(owns_tier_in("p") && !owns_tier_in(FOLLOWED_FOLDER "proxmox"));
	}
	TEST("another tenant's vport is not taken for an address, nor a word for a host name")
	{
		const char *trace = "{'from':'vm1','to':'fd77::9','service':'ssh'}";

		CHECK(answers("trace", trace, "{'status':0}"));
		CHECK(does("vport add fd77::9 --mac 02:00:00:00:77:09 --ip 10.77.0.9"));
		CHECK(answers("trace", trace, "{'code':'forbidden'}") && does("vport del fd77::9"));
		CHECK(answers("trace", "{'from':'vm1','to':'db','service':'ssh'}",
			      "{'code':'forbidden'}"));
	}
}

/* While the first element arrives, an operator takes all vports away from the editor. */
static int count_and_take_away(json_t *element, void *nr)
{
	if (element && ++*(int *)nr == 1) {
		CHECK(does("vport set vm1 --tag +off=1") && does("vport set vm2 --tag +off=1"));
		poll(NULL, 0, 6000);
	}
	return 0;
}

static const char *address_list(int nr)
{
	char *list = arena_alloc(&arena, (size_t)nr * sizeof("10.8.255.255")), *end = list;

	for (int i = 0; i < nr; i++)
		end += sprintf(end, "10.8.%d.%d\n", i / 256, i % 256);
	return list;
}

static void test_limits(void)
{
	TEST("a stream ends with the editor's right to its vports")
	{
		int nr = 0;
		const struct dfw_context context = {
			.instance = "t", .each = count_and_take_away, .data = &nr};
		_cleanup_json_ json_t *reply = NULL;

		for (int vm = 1; vm <= 2; vm++)
			CHECK(handshake(&(struct conversation){.vm = vm, .peer = 3, .vm_port = 1}));
		CHECK(call("flow-list", "{}") == DFW_DONE && strstr(printed, "vm1") &&
		      strstr(printed, "vm2"));
		CHECK(access_call(&context, &user, "flow-list", NULL, &reply) == DFW_DONE &&
		      nr == 1);
		CHECK(does("vport set vm1 --tag -off") && does("vport set vm2 --tag -off"));
	}
	TEST("an editor's query of the flow log keeps its choice of the own vports")
	{
		CHECK(call("flow-history", "{}") == DFW_DONE && has_words(printed, "vm1") &&
		      has_words(printed, "vm2"));
		CHECK(call("flow-history", "{'ends':['vm1','vm3']}") == DFW_DONE &&
		      has_words(printed, "vm1") && !has_words(printed, "vm2"));
	}
	TEST("an editor's text has a limit, and is compared only with the active policy")
	{
		const char *texts =
			"'main':'p','files':[{'name':'p','text':'" OWN_TIER "{ } #%*s'}]";

		CHECK(answers("policy-diff",
			      text("{'before':'active','after':{%s}}", text(texts, 9, "")),
			      "{'status':0}"));
		CHECK(answers("policy-diff", text("{'before':1,'after':{%s}}", text(texts, 9, "")),
			      "{'code':'forbidden'}"));
		CHECK(call("policy-apply", text("{%s}", text(texts, SCOPE_TEXT_MAX, ""))) ==
			      DFW_WRONG_INPUT &&
		      strstr(printed, "at most"));
	}
	TEST("an editor keeps what an operator has given beyond the share, but cannot add to it")
	{
		CHECK(writes("/etc/dfw/list", address_list(32770)) &&
		      does("group add a-list --file /etc/dfw/list"));
		CHECK(answers("rule-add",
			      "{'tier':'a','rule':'drop in service tcp 9','dry_run':true}",
			      "{'status':0}"));
		CHECK(answers("group-add", "{'name':'a-list','members':['10.9.9.9']}",
			      "{'code':'quota'}"));
	}
}

static void test_editor(void)
{
	TEST("an edit is stale after a change of the editor's own tier, but not of another")
	{
		CHECK(resets(TIERS) && adds_vport(1, "--tag t=a") && adds_vport(2, "--tag t=a"));
		CHECK(adds_vport(3, "") && does("rule add s: drop in from tag a-x --tier b"));
		CHECK(edit_gives(1, 7, "{'status':0}") && opens(1, 7));
		CHECK(edit_gives(1, 8, "{'code':'stale'}") && edit_gives(0, 8, "{'code':'stale'}"));
		CHECK(edit_gives(99, 8, "{'code':'stale'}") && !opens(1, 8));
	}
	TEST("each page of vports has only the editor's, also if exceptions choose them")
	{
		CHECK(does("vport set vm1 --tag +off=1"));
		CHECK(answers("vport-list", "{'most':1}", "{'result':[{'name':'vm2'}]}"));
		CHECK(answers("vport-list", "{'most':1,'match':'vm'}",
			      "{'result':[{'name':'vm2'}]}"));
		CHECK(answers("vport-list", "{'most':1,'skip':1}", "{'result':[]}"));
		CHECK(answers("vport-list", "{'most':9,'skip':2147483647}", "{'result':[]}"));
		CHECK(log_in(B_TEAM) == 0);
		CHECK(answers("vport-list", "{'most':1}", "{'result':[{'name':'vm3'}]}"));
	}
	TEST("an editor cannot set a tag that decides at another tier's vports")
	{
		CHECK(log_in(A_TEAM) == 0);
		CHECK(answers("vport-set", "{'name':'vm2','tag_changes':{'a-y':'1'}}",
			      "{'status':0}"));
		CHECK(answers("vport-set", "{'name':'vm2','tag_changes':{'a-x':'1'}}",
			      "{'code':'forbidden'}"));
	}
	TEST("an editor cannot set its own tag once an operator's rule compares it")
	{
		CHECK(resets(TIERS "tier c { r: allow from any-vport to any-vport same a-z }\n"));
		CHECK(answers("vport-set", "{'name':'vm2','tags':{'t':'a','a-z':'1'}}",
			      "{'code':'forbidden'}"));
	}
	TEST("a delegated tier's use of an editor's tag counts only at the editor's own vports")
	{
		static const char tier[] =
			"tier c delegated applied-to vport vm%d {\n"
			"r: allow in to tag a-z\ns: drop in to tag a-z=2\n}\n"
			"tier d delegated applied-to vport vm3 { r: drop to tag a-z }\n";
		static const char tags[] = "{'name':'vm2','tags':{'t':'a','a-z':'1'}}";

		CHECK(resets(text(TIERS "%s", text(tier, 2))));
		CHECK(answers("vport-set", tags, "{'code':'forbidden'}"));
		CHECK(resets(text(TIERS "%s", text(tier, 3))) && does("quarantine vm2"));
		CHECK(answers("vport-set", tags, "{'status':0}"));
		CHECK(shows("-j vport show vm2", "{'tags':{'a-z':'1','dfw-quarantine':'yes'}}"));
		CHECK(!strstr(printed, "a-y") && does("unquarantine vm2"));
	}
	TEST("an editor's diff has each direction and vport that changes, and names no foreign "
	     "peer")
	{
		CHECK(does("vport add vm4 --mac 02:00:00:00:77:04 --ip 10.77.0.4"));
		for (int peer = 3; peer <= 4; peer++)
			CHECK(handshake(
				&(struct conversation){.vm = 2, .peer = peer, .vm_port = 1}));
		poll(NULL, 0, 2000);
		CHECK(does("vport set vm1 --tag -off"));
		CHECK(answers("policy-diff",
			      "{'after':{'main':'p','files':[{'name':'p','text':'" OWN_TIER "{ "
			      "r: allow service tcp 5 applied-to vport vm1; "
			      "s: allow service tcp 6 applied-to vport vm2 }'}]}}",
			      "{'status':0}"));
		CHECK(has_words(printed, "vm1*vm2*vm1*vm2") && !strstr(printed, "vm3"));
		CHECK(or_show(strstr(printed, "other vports"), "the recorded connections"));
		CHECK(or_show(!has_words(printed, "other vports*other vports"),
			      "one row for both"));
		CHECK(does("vport del vm4"));
	}
	TEST("an editor can neither add a default, nor remove the own tier")
	{
		CHECK(answers("policy-apply",
			      "{'main':'p','files':[{'name':'p','text':'default in allow; " OWN_TIER
			      "{ }'}]}",
			      "{'code':'forbidden'}"));
		CHECK(answers("policy-apply",
			      "{'main':'p','files':[{'name':'p','text':'group a-g { }'}]}",
			      "{'code':'forbidden'}"));
	}
}

static void test_odd_states(void)
{
	TEST("rules outside tiers are closed to an editor, whose other calls work")
	{
		CHECK(resets("r: allow in\n"));
		user.tiers.items[0] = "default";
		CHECK(call("policy-text", "{}") == DFW_WRONG_INPUT &&
		      strstr(printed, "as a block"));
		CHECK(answers("flow-list", "{'service':'ssh'}", "{'status':0}"));
	}
	TEST("an unknown operation is refused, and a proxy's role may call none")
	{
		CHECK(call("odd", "{}") == DFW_WRONG_INPUT && call(NULL, "{}") == DFW_WRONG_INPUT);
		CHECK(access_operations(&arena, &user).nr > 0);
		user.role = USER_PROXY;
		CHECK(access_operations(&arena, &user).nr == 0);
	}
	TEST("nobody logs in while the tokens cannot be read")
	{
		const struct credentials certificate = {.certificate = "x", .certificate_bytes = 1};

		CHECK(resume(ISSUER) == 0);
		dfwd_end(SIGTERM);
		CHECK(host_damages_db("/var/lib/dfw/t/state.db"));
		CHECK(call("vport-list", "{}") != DFW_DONE);
		CHECK(resume(ISSUER) < 0 && log_in(A_TEAM) < 0);
		CHECK(access_identify("t", &certificate, &arena, &user) < 0);
	}
}

int main(void)
{
	host_begin();
	if (!dfwd_start())
		host_fail("no dfwd");
	test_people();
	test_certificates();
	test_editor();
	test_names();
	test_limits();
	test_odd_states();
	return host_end();
}
