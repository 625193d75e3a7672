// SPDX-License-Identifier: GPL-2.0
/*
 * Guards the output of dfwctl and the replies of the API against unintended change.
 *
 * A fixed session runs on a cluster of three hosts, and all that it prints is compared with the
 * files in selftests/transcripts/. Times, durations and random ids are masked. After an intended
 * change, record the files again and review their diff:
 *
 *	DFW_RECORD=1 make test T=transcript
 */
#define PER_PROCESS _Thread_local
#include <regex.h>

#include "api/access/access.h"
#include "dfwd_cluster.h"
#include "dfwd_ctl.h"

#define SHOP(sql_port)                                                           \
	"group web { tag app=web }\n"                                            \
	"group db { tag app=db }\n"                                              \
	"group guests { }\n"                                                     \
	"tier infra {\n"                                                         \
	"  telnet: drop in service tcp 23 log\n"                                 \
	"  guest: allow in from guests to web service tcp 80\n"                  \
	"}\n"                                                                    \
	"tier shop applied-to tag tenant=shop {\n"                               \
	"  sql: allow in from web to db service tcp " sql_port " # PostgreSQL\n" \
	"}\n"                                                                    \
	"default in drop\n"                                                      \
	"default out allow\n"
#define FIRST_POLICY  "/etc/dfw/one.dfw"
#define SECOND_POLICY "/etc/dfw/two.dfw"
#define VPORT_LIST    "/etc/dfw/vports"
#define IPTABLES_DUMP "/etc/dfw/rules.v4"

/* Virtual time after which a change has reached all hosts, and a flow is in the flow log. */
#define SETTLE_MS   1000
#define FLOW_LOG_MS 9000

/* ---- Recording ------------------------------------------------------------------------------- */

static FILE *transcript;
static char *recorded;
static size_t recorded_bytes;

/* What varies between runs or machines. Each pattern's first group is replaced. */
static struct mask {
	const char *pattern;
	const char *replacement;
	regex_t compiled;
} masks[] = {
	{.pattern = "([0-9]{4}-[0-9]{2}-[0-9]{2}[T ][0-9:.]+Z?)", .replacement = "TIME"},
	{.pattern = "([A-Z][a-z]{2} [A-Z][a-z]{2} [0-9]{2} [0-9:]{5})", .replacement = "TIME"},
	{.pattern = "([0-9]{2}:[0-9]{2}:[0-9]{2}\\.[0-9]+)", .replacement = "TIME"},
	{.pattern = " ([0-9]{2}:[0-9]{2}:[0-9]{2}) ", .replacement = "TIME"},
	{.pattern = "(dfw_[0-9a-f]+_[[:alnum:]_-]+)", .replacement = "TOKEN"},
	{.pattern = "\\b(([0-9.]+ ?(us|ms|s|m|h))+)\\b", .replacement = "DURATION"},
	{.pattern = "_[mun]?s\": ?(-?[0-9.e-]+)", .replacement = "DURATION"},
	{.pattern = "\\+/- ([0-9.]+)", .replacement = "DURATION"},
	{.pattern = "_bps\": ?([0-9]+)", .replacement = "RATE"},
	{.pattern = "\"expires\": ?([0-9]+)", .replacement = "TIME"},
	{.pattern = "\"count\": ?(60[0-9]{4})", .replacement = "DURATION"}, /* a week, in s */
	{.pattern = "\"free_bytes\": ?([0-9]+)", .replacement = "SIZE"},
	{.pattern = "\\b([0-9a-f]{8}-[0-9a-f-]{27}|[0-9a-f]{16,})\\b", .replacement = "ID"},
	{.pattern = "\\b(" DFW_VERSION ")\\b", .replacement = "VERSION"},
	{.pattern = "[^ \n](   +)", .replacement = "  "},
};

/* Returns a malloc'd copy of `text` with each match of the mask replaced. */
static char *apply_mask(const struct mask *mask, const char *text)
{
	regmatch_t match[2];
	char *result;
	size_t bytes;
	FILE *out = open_memstream(&result, &bytes);

	while (regexec(&mask->compiled, text, ARRAY_SIZE(match), match, 0) == 0) {
		fprintf(out, "%.*s%s", (int)match[1].rm_so, text, mask->replacement);
		text += match[1].rm_eo;
	}
	fputs(text, out);
	fclose(out);
	return result;
}

static void record(const char *output)
{
	_cleanup_free_ char *text = strdup(output);

	for (size_t i = 0; i < ARRAY_SIZE(masks); i++) {
		char *masked = apply_mask(&masks[i], text);

		free(text);
		text = masked;
	}
	fputs(text, transcript);
}

static void transcript_begin(void)
{
	transcript = open_memstream(&recorded, &recorded_bytes);
}

/* Ends the transcript and compares it with the file of that name. Prints the difference. */
static bool transcript_matches(const char *name)
{
	_cleanup_free_ char *expected = host_text("selftests/transcripts/%s.txt", name);
	_cleanup_free_ char *actual = host_text("%s/transcript", host->folder);
	_cleanup_free_ char *diff = host_text("diff -U 2 -F '^[$]' %s %s", expected, actual);
	_cleanup_free_ char *copy = host_text("cat %s >%s", actual, expected);

	fclose(transcript);
	CHECK(writes(actual, recorded));
	free(recorded);
	fflush(stdout);
	return system(getenv("DFW_RECORD") ? copy : diff) == 0;
}

/* ---- The commands ---------------------------------------------------------------------------- */

static const char *format_option; /* "" or "-j " */

static void command(const char *words)
{
	_cleanup_free_ char *line = host_text("%s%s", format_option, words);
	int status = dfwctl(line);

	fprintf(transcript, "$ dfwctl %s\n", line);
	record(printed);
	fprintf(transcript, "[exit status %d]\n\n", status);
}

static void change(const char *words)
{
	command(words);
	poll(NULL, 0, SETTLE_MS);
}

/* Gives each host one VM. vm2 has a connection from vm1, and drops a packet of vm3. */
static void start_vms(void)
{
	struct conversation sql = {.vm = 2, .peer = 1, .vm_port = 5432};

	change("policy apply " FIRST_POLICY);
	change("vport add vm1 --dev tap1 --mac 02:00:00:00:77:01 --ip 10.77.0.1 --adopt 0 "
	       "--tag app=web --tag tenant=shop");
	change("vport add vm2 --dev tap2 --mac 02:00:00:00:77:02 --ip 10.77.0.2 --adopt 0 "
	       "--tag app=db --tag tenant=shop --host h1");
	change("vport add vm3 --dev tap3 --mac 02:00:00:00:77:03 --ip 10.77.0.3 --adopt 0 "
	       "--host h2");
	on(1);
	CHECK(handshake(&sql) && !reaches(3, 2, 5432));
	on(0);
	poll(NULL, 0, FLOW_LOG_MS);
}

static void read_state(void)
{
	command("status");
	command("doctor");
	command("cluster status");
	command("vport list");
	command("vport show vm2");
	command("vport show nosuch");
	command("vport on tap1");
	command("group list");
	command("group show web");
	command("stats");
	command("stats vm2");
	command("rules");
	command("rules vm2");
	command("flow list");
	command("flow find --port 5432");
	command("flow history");
	command("drops");
	command("trace --from vm1 --to vm2 tcp 5432");
	command("trace --from vm3 --to vm2 tcp 5432");
	command("quota");
	command("service list ssh");
	command("import iptables --vport vm1 " IPTABLES_DUMP);
}

static void change_policy(void)
{
	command("policy show");
	command("policy check " SECOND_POLICY);
	command("policy check " VPORT_LIST);
	command("policy lint active");
	command("policy diff active " SECOND_POLICY);
	command("policy apply --dry-run " SECOND_POLICY);
	command("policy suggest --from-flows");
	change("policy stage " SECOND_POLICY);
	command("stage report");
	command("stage show");
	change("stage discard");
	change("policy stage " SECOND_POLICY);
	change("stage promote --confirm 10m");
	change("policy confirm");
	change("policy rollback --wait");
	change("rule add extra:\tallow\tin\tservice\thttps --tier infra");
	change("rule del extra");
	command("policy history");
}

static void change_groups(void)
{
	change("block 192.0.2.1 192.0.2.2");
	change("group add guests 192.0.2.0/28");
	command("group add nosuch 192.0.2.3");
	command("group show dfw-blocked");
	change("group del guests 192.0.2.0/28");
	change("unblock 192.0.2.1 192.0.2.2 192.0.2.3");
}

static void change_vports(void)
{
	change("vport set vm3 --tag app=other");
	command("vport set vm3 --tag app=other");
	command("vport set vm3 --ip -10.1.1.1");
	change("vport grant vm3");
	change("quarantine vm3");
	change("unquarantine vm3");
	command("audit --last 2");
	change("flow kill --vport vm2");
	command("vport apply " VPORT_LIST " --dry-run");
	change("vport apply " VPORT_LIST);
	change("vport del spare");
	change("migrate prepare vm3 --to h1");
	on(2);
	command("migrate status vm3 --local");
	on(0);
	change("migrate rollback vm3");
	change("vport del vm1");
	change("vport del vm2");
	change("vport del vm3");
}

static void change_hosts(void)
{
	command("uplink add later0 --host h2");
	command("uplink set later0 --fast-path off --host h2");
	command("uplink list");
	command("uplink stats later0 --host h2");
	command("uplink del later0 --host h2");
	command("bridge guard later1 --trust later0 --host h2");
	command("bridge open later1 --host h2");
	command("routed guard later* --host h2");
	command("routed open later* --host h2");
	change("token add ann --role editor --tier shop");
	command("token list");
	change("token revoke ann");
}

static void run_commands(const char *option)
{
	format_option = option;
	start_vms();
	read_state();
	change_policy();
	change_groups();
	change_vports();
	change_hosts();
}

/* ---- The API --------------------------------------------------------------------------------- */

/* Makes a token by `dfwctl token add WORDS`, and returns the user that it logs in. */
static struct api_user *log_in(struct arena *arena, const char *words)
{
	_cleanup_free_ char *line = host_text("-j token add %s", words);
	_cleanup_json_ json_t *token = NULL;
	struct credentials credentials = {};
	struct api_user *user = arena_new(arena, struct api_user, 1);

	CHECK(does(line));
	token = json_within(printed);
	credentials.token = json_text(token, "token");
	if (access_identify(host->instance, &credentials, arena, user) < 0)
		host_fail(line);
	return user;
}

/* `arguments` is JSON with ' for ". */
static void call(const struct api_user *user, const char *operation, const char *arguments)
{
	const struct dfw_context context = {.instance = host->instance};
	_cleanup_free_ char *json = strdup(arguments);
	_cleanup_free_ char *text = NULL;
	_cleanup_json_ json_t *reply = NULL;
	enum dfw_status status;

	for (char *quote = json; (quote = strchr(quote, '\''));)
		*quote = '"';
	status = access_call(&context, user, operation, json_loads(json, 0, NULL), &reply);
	text = json_dumps(reply, JSON_INDENT(2) | JSON_SORT_KEYS);
	fprintf(transcript, "$ %s %s\n", operation, json);
	record(text);
	fprintf(transcript, "\n[status %d]\n\n", status);
}

static void run_calls(const char *token_words)
{
	_cleanup_arena_ struct arena arena = {};
	const struct api_user *user = log_in(&arena, token_words);

	call(user, "vport-list", "{}");
	call(user, "vport-show", "{'vport':'vm2'}");
	call(user, "vport-show", "{'vport':'vm3'}");
	call(user, "vport-show", "{'unknown':1}");
	call(user, "group-list", "{}");
	call(user, "group-show", "{'name':'web'}");
	call(user, "stats", "{'vport':'vm2'}");
	call(user, "rules", "{}");
	call(user, "flow-list", "{}");
	call(user, "flow-history", "{}");
	call(user, "drops", "{'last':1}");
	call(user, "trace", "{'from':'10.77.0.3','to':'vm2','service':'tcp 23'}");
	call(user, "policy-text", "{}");
	call(user, "token-list", "{}");
	call(user, "rule-add", "{'rule':'ssh: allow in service ssh','tier':'shop','dry_run':true}");
	call(user, "rule-add", "{'rule':'ssh: allow in service ssh','tier':'shop'}");
	call(user, "rule-del", "{'rule':'telnet'}");
	call(user, "vport-set", "{'name':'vm1','tag_changes':{'shop-role':'front'}}");
	call(user, "vport-del", "{'name':'vm1'}");
	call(user, "audit", "{'last':1}");
}

static void prepare(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(masks); i++)
		CHECK(regcomp(&masks[i].compiled, masks[i].pattern, REG_EXTENDED) == 0);
	setenv("TZ", "UTC", 1);
	subnet = "127.0.0";
	replicas = 0; /* their choice would depend on random uuids */
	CHECK(say(make_cluster()));
	/* vm3 is to migrate to h1, where its device does not exist yet. */
	on(1);
	kernel_remove_device(host->taps[3]);
	on(0);
	CHECK(writes(FIRST_POLICY, SHOP("5432")) && writes(SECOND_POLICY, SHOP("5433")));
	CHECK(writes(VPORT_LIST, "spare --dev none0 --mac 02:00:00:00:99:01 --ip 10.77.0.99\n"));
	CHECK(writes(IPTABLES_DUMP, "*filter\n:INPUT DROP [0:0]\n"
				    "-A INPUT -p tcp --dport 22 -j ACCEPT\nCOMMIT\n"));
}

int main(void)
{
	prepare();
	TEST("the commands print the recorded text")
	{
		transcript_begin();
		run_commands("");
		CHECK(transcript_matches("text"));
	}
	TEST("the commands print the recorded JSON")
	{
		transcript_begin();
		run_commands("-j ");
		CHECK(transcript_matches("json"));
	}
	TEST("a viewer gets the recorded replies from the API")
	{
		format_option = "";
		transcript_begin();
		start_vms();
		run_calls("vera --role viewer");
		CHECK(transcript_matches("viewer"));
	}
	TEST("an editor gets the recorded replies from the API")
	{
		transcript_begin();
		run_calls("ed --role editor --tier shop");
		CHECK(transcript_matches("editor"));
	}
	return cluster_end();
}
