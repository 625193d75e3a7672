// SPDX-License-Identifier: GPL-2.0
/* The sessions of people whom an OpenID provider has identified, and what an editor may do in such
 * a session. The test calls api/access/ on a lone host, as dfw-api does. */
#define PER_PROCESS _Thread_local
#include "api/access/access.h"
#include "api/control/request.h"
#include "dfwd_ctl.h"
#include "dict.h"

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
	return session_begin_for_person("t", &person, &arena, &user, session);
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
		CHECK(session_begin("t", &user, other) == -EACCES);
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
	TEST("no session begins or ends in an instance that does not run")
	{
		char other[SESSION_TEXT_LEN];

		CHECK(session_begin("none", &(struct api_user){.name = "x", .id = "0"}, other) < 0);
		CHECK(session_end("none", session) < 0);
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

static bool edit_gives(int base, int port, const char *wanted)
{
	return answers("policy-edit",
		       text("{'base':%d,'main':'p','files':[{'name':'p','text':'" OWN_TIER
			    "{ r: allow in service tcp %d }'}]}",
			    base, port),
		       wanted);
}

static void test_editor(void)
{
	TEST("an edit is stale after a change of the editor's own tier, but not of another")
	{
		CHECK(enforces(TIERS) && adds_vport(1, "--tag t=a") && adds_vport(2, "--tag t=a"));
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
	TEST("a delegated tier's use of an editor's tag counts only at the editor's own vports")
	{
		static const char tier[] =
			"tier c delegated applied-to vport vm%d {\n"
			"r: allow in to tag a-z\ns: drop in to tag a-z=2\n}\n"
			"tier d delegated applied-to vport vm3 { r: drop to tag a-z }\n";
		static const char tags[] = "{'name':'vm2','tags':{'t':'a','a-z':'1'}}";

		CHECK(enforces(text(TIERS "%s", text(tier, 2))));
		CHECK(answers("vport-set", tags, "{'code':'forbidden'}"));
		CHECK(enforces(text(TIERS "%s", text(tier, 3))) && does("quarantine vm2"));
		CHECK(answers("vport-set", tags, "{'status':0}"));
		CHECK(shows("-j vport show vm2", "{'tags':{'a-z':'1','dfw-quarantine':'yes'}}"));
		CHECK(!strstr(printed, "a-y") && does("unquarantine vm2"));
	}
	TEST("an editor's diff has each direction and vport that changes, and names no foreign "
	     "peer")
	{
		CHECK(handshake(&(struct conversation){.vm = 2, .peer = 3, .vm_port = 1}));
		poll(NULL, 0, 2000);
		CHECK(does("vport set vm1 --tag -off"));
		CHECK(answers("policy-diff",
			      "{'after':{'main':'p','files':[{'name':'p','text':'" OWN_TIER "{ "
			      "r: allow service tcp 5 applied-to vport vm1; "
			      "s: allow service tcp 6 applied-to vport vm2 }'}]}}",
			      "{'status':0}"));
		CHECK(has_words(printed, "vm1*vm2*vm1*vm2") && !strstr(printed, "vm3"));
		CHECK(or_show(strstr(printed, "other vports"), "the recorded connection"));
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
	TEST("rules outside tiers are closed to an editor, whose other calls work")
	{
		CHECK(enforces("r: allow in\n"));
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
	test_editor();
	return host_end();
}
