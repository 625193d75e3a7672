// SPDX-License-Identifier: GPL-2.0
/*
 * Checks that tenants do not interfere with each other, by comparing whole runs of a cluster.
 *
 * Two tenants take turns. Each writes random policies, sends packets from its guest, and calls the
 * operations with random arguments, which are drawn from the table of operations. The hostile one
 * also names the other's objects, forges its addresses, has a viewer's login, and calls what its
 * role forbids. Each records all its replies and verdicts. A seed has three runs, each a process:
 *
 *   attacked       both tenants act
 *   undisturbed    the hostile tenant does nothing: the quiet one's record must be the same
 *   other-secrets  the quiet tenant has other names, tags, rules and traffic: the hostile one's
 *                  record must be the same
 *
 * In each run, nothing may pass that the provider's tier denies.
 *
 * Unless the test runs quickly, each tenant also owns a guest of Proxmox VE and a namespace of
 * Kubernetes, whose random files and objects the real followers read. And between the turns, the
 * daemons restart, or the editors' guests migrate to another host and back. All that is then
 * repeated for several rounds.
 *
 * Usage: world_attack [SEED [SEEDS]], or world_attack SEED RUN to print the records of one run
 */
#define PER_PROCESS thread_local
#define TAPS	    8
#include <sys/stat.h>

#include <dfw/cni.h>

#include "server/access/access.h"
#include "server/access/rights.h"
#include "libdfw/model/policy/bundle.h"
#include "ops/policy/policy_diff.h"
#include "ops/policy/policy_records.h"
#include "ops/trace/trace.h"
#include "selftests/cluster/bundles.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"
#include "follow/core/loop.h"
#include "selftests/support/classifier/random.h"
#include "selftests/support/world/world.h"
#include "selftests/support/simulated_http.h"
#include "common/base/word_list.h"
#include "common/base/sorted.h"

#define CLOSED_PORT  3389 /* the provider always denies it */
#define REVOKED_PORT 7007 /* the provider denies it at the end */
#define TRUSTED_PORT 7100 /* the provider allows it only from the quiet owner's guest */
#define TURN_S	     4	  /* longer than the flow log needs to see a flow */
#define MAX_TRIES    2000 /* to find arguments that an operation accepts */
#define SETTLE_MS    1500
#define ROUNDS	     3
#define SEEDS	     12 /* each order of tiers and of events, with and without addresses=ipam */

/* The operations that tenants may call. All others must refuse them. Before you add one, give the
 * grammar hostile values for its arguments. */
static const char *const editors_operations =
	"audit drops flow-history flow-kill flow-list group-add group-del group-list group-show "
	"open-vports policy-apply policy-check policy-diff policy-draft policy-drift "
	"policy-edit policy-history "
	"policy-show policy-text quarantine quota rule-add rule-del rules service-list stats trace "
	"vport-list vport-set vport-show watch policy-rollback capture report report-path vm-set "
	"vm-list vm-show";
/* A viewer also has those of an editor that only read. */
static const char *const viewers_operations =
	"cluster-status dfwd-status doctor drift flow-find host-counters host-flows host-rules "
	"migrate-status policy-lint policy-suggest policy-test stage-report status sync-counters "
	"sync-status machine-list machine-show quarantine-list flow-spread "
	"uplink-list uplink-stats vport-on vport-readiness monitored-vports";

static struct arena texts;
#define TEXT(...) arena_printf(&texts, __VA_ARGS__)

static struct tenant {
	const char *tier;
	const char *vports[2]; /* the first has a guest on h0, and the second is on h1 */
	int vm;
	bool is_hostile;
	uint64_t random_state;
	struct api_user editor;
	json_int_t generation; /* the policy's, after the tenant's last change */
	struct conversation connections[4];
	uint16_t last_port;
	uint16_t helper_port; /* of its FTP server; SIP and TFTP use the next two */
} hostile = {.tier = "evil", .vports = {"evil1", "evil2"}, .vm = 1, .is_hostile = true},
  quiet = {.tier = "calm", .vports = {"db-pay", "db-hr"}, .vm = 2}, *acting;

/* The same two tenants as the owners of a guest of Proxmox VE, and of a namespace with one pod. */
static struct tenant hostile_owner = {
	.tier = "evil", .vm = 5, .helper_port = 21, .is_hostile = true};
static struct tenant quiet_owner = {
	.tier = "calm", .vports = {"calm-vm"}, .vm = 6, .helper_port = 21};
static struct tenant hostile_pod = {.tier = "evil", .vm = 7, .helper_port = 21, .is_hostile = true};
static struct tenant quiet_pod = {
	.tier = "calm", .vports = {"calm:pod"}, .vm = 8, .helper_port = 21};

static struct api_user viewer;
static size_t viewers_turn; /* selects the eighth of the operations that a quick viewer calls */
static bool uses_ipam;	    /* the follower of Proxmox VE has addresses=ipam */

/* ---- Records --------------------------------------------------------------------------------- */

/* What may differ between two runs. Apart from times and random ids, security.md must list it. */
static const char *const unequal_keys =
	"time first last since until applied_at took_us rate_bps left_s age_ms idle_ms expires_ms "
	"last_hit_ms since_ms held_ms adopts_s uuid traffic_since newest "
	/* the time of the last change to a VM's record */
	"version "
	/* a report's page has times, and is written from the other fields */
	"html "
	/* whether some VM outside the report learns its addresses */
	"doubt possible "
	/* how often the policy changes */
	"generation base previous active";

/* Replaces the characters of `set` that follow each `prefix` in a JSON string by one "#". */
static void mask_after(json_t *string, const char *prefix, const char *set)
{
	const char *text = string_or(json_string_value(string), "");

	for (const char *at = text; (at = strstr(at, prefix));) {
		const int kept = (int)(at + strlen(prefix) - text);

		text = TEXT("%.*s#%s", kept, text, text + kept + strspn(text + kept, set));
		json_string_set(string, text);
		at = text + kept;
	}
}

/* Flows come in the order of their table, which depends on when its idle pages were freed. */
static void sort_flows(json_t *list)
{
	struct string_list flows = {};
	json_t *flow;
	size_t i;

	json_array_foreach (list, i, flow) {
		_cleanup_free_ char *text = json_dumps(flow, JSON_COMPACT);

		*list_push(&texts, &flows) = TEXT("%s", text);
	}
	list_sort(&flows, compare_strings);
	for (i = 0; i < flows.nr; i++)
		json_array_set_new(list, i, json_loads(flows.items[i], 0, NULL));
}

static void remove_unequal(json_t *json)
{
	const char *key;
	json_t *inner;
	void *next;
	size_t i;

	/* A tenant is meant to learn that another's vport drops its packet. */
	if (json_object_del(json, "dropped_elsewhere") == 0)
		json_array_remove(json_object_get(json, "steps"),
				  json_array_size(json_object_get(json, "steps")) - 1);
	json_array_foreach (json, i, inner)
		remove_unequal(inner);
	if (json_object_get(json_array_get(json, 0), "initiator"))
		sort_flows(json);
	json_object_foreach_safe (json, next, key, inner) {
		/* Hosts log a request to all of them in any order. */
		const bool is_logging_host = streq(key, "host") && json_text(json, "operation");
		const bool is_restored_generation = streq(key, "from") && json_is_integer(inner);
		/* A host counts the losses of its flow log for all tenants together. */
		const bool is_coverage =
			word_listed("complete traffic_complete", key) && json_text(json, "sum_by");

		mask_after(inner, "return to ", "0123456789");
		mask_after(inner, "policy generation ", "0123456789");
		mask_after(inner, "since generation ", "0123456789");
		/* a time of the simulated clock, such as the end of a rule with `for` */
		mask_after(inner, "2027-01-", "0123456789: ");
		if (streq(key, "who"))
			mask_after(inner, "/", "0123456789abcdef"); /* the token's random id */
		if (word_listed(unequal_keys, key) || is_logging_host || is_restored_generation ||
		    is_coverage)
			json_object_del(json, key);
		else
			remove_unequal(inner);
	}
}

static const char *comparable(const json_t *json)
{
	_cleanup_json_ json_t *copy = json_deep_copy(json);
	_cleanup_free_ char *text = NULL;

	remove_unequal(copy);
	text = json_dumps(copy, JSON_COMPACT);
	return TEXT("%s", text);
}

static bool record_verdict(const char *what, int port, bool passed)
{
	printf("%s: %s %d: %d\n", acting->tier, what, port, passed);
	return passed;
}

/* ---- Random texts ---------------------------------------------------------------------------- */

static uint32_t draw(size_t limit)
{
	return random_next(&acting->random_state) % (uint32_t)limit;
}

/* A grammar. Alternatives are separated by |, and <name> stands for another row. Only the hostile
 * tenant uses an alternative that begins with !. A row whose name is the key of an argument gives
 * its values; "OPERATION.KEY" takes precedence. */
static const char *const grammar[][2] = {
	{"vport", "<vm>|<vm>|<vm>|<remote>|!<guess>"},
	{"guess", "db-pay|db-hr|web-a|web-b"},
	{"group", "<tier>-a|<tier>-b|shared-all|!calm-a|!dfw-blocked"},
	{"address", "10.77.0.1|10.77.0.2|10.77.0.2|10.77.0.3|10.77.0.6|10.77.0.254|fd77::2"},
	{"prefix", "<address>|10.77.0.0/24|10.77.0.2-10.77.0.9|0.0.0.0/0|::/0"},
	{"selector", "vport \"db-*\"|vport \"?e*\"|tag app=d*|tag not app=web|tag <tier>-role|"
		     "tag (app=db or owner) and not <tier>-role=x|"
		     "network default|network default/back|!tag calm-role|!vport <guess>"},
	{"member", "<prefix>|<selector>|<selector>|shared-all"},
	{"peer", "any|any|any-vport|<member>|not <member>|group <tier>-a|<tier>-b, not <prefix>"},
	{"host", "www.example.org|\"*.example.org\"|\"w*.example.org\""},
	{"number", "22|80|5432|7000|3389"},
	{"items", "any|tcp|udp|ping|tcp <number>|tcp 1-9000 from-port 1024-65535|<tier>-s|"
		  "ftp, sip, tftp|protocol gre|sctp <number>|icmp 3/4, icmp6 128"},
	{"way", "|in|out"},
	{"condition", "|||log|dscp 0-10|vlan 0|applied-to <selector>|for 9h|comment \"} #\"|"
		      "until \"2099-01-01 00:00\"|schedule \"mon-sun\"|disabled"},
	{"state", "tcp|udp"},
	{"option", "|stateless|on-change keep|on-change kill|limit 1/hour per source|max-flows 1|"
		   "limit 1/hour burst 3|!mirror ids0|!inspect ips first 1K"},
	{"denial", "drop|reject|pass"},
	{"body", "allow <way> from <peer> to <peer> service <items> <option> <condition>|"
		 "allow in from <peer> <option>|<denial> out to <peer>|"
		 "<denial> <way> from <peer> to <peer> service <items> <condition>|"
		 "allow out to fqdn <host> service https server-name private-addresses|"
		 "allow <way> from any-vport to <selector> same <compared>|"
		 "<denial> <way> from <selector> to any-vport different <compared>|"
		 "drop out to fqdn <host>|allow in from fqdn <host>"},
	{"compared", "app|tenant|<key>|app, <key>"},
	{"intrusion", "||||||||!default in allow|!tier calm { r: drop }|!group calm-a { }|"
		      "!service ssh { tcp 1 }|!profile default { monitor on }|"
		      "!profile p { timeout udp-new 1s }|!include \"p.dfw\""},
	{"text", "# <number>\ngroup <tier>-a { <member>, <selector> }; "
		 "service <tier>-s { tcp <number> } # <number>\n"
		 "group <tier>-b { <tier>-a, <member>, not <member> }\n"
		 "group shared-all { tag tenant }\n"
		 "tier <tier> <mark> applied-to tag tenant=<tier> {\n"
		 "strict: allow in service tcp 7001 on-change kill\n"
		 "kept: allow in service tcp 7007, <helpers> on-change keep\n"
		 /* In the tier "evil", this name has the same hash as "calm/last". */
		 "iljwbdij: allow out to fqdn own.example.org service https\n"
		 "r1: <body>\nr2: <body>\nr3: <body>\n}\n<intrusion>\n"},
	{"mark", "||delegated"},
	{"main", "own.dfw"},
	{"rule", "r1|r2|r3|<tier>/r1|!calm/r1|!provider/closed"},
	{"capture.rule",
	 "<tier>/r1|<tier>/kept|default in|!calm/r1|!calm/last|!r1|!provider/closed"},
	{"rule-add.rule", "n<number>: <body>"},
	{"rule-add.before", "<rule>"},
	{"rule-add.after", "<rule>"},
	{"before", "active"},
	{"from", "<vport>|<address>"},
	{"to", "<from>"},
	{"addr", "<from>"},
	{"ends", "<vport>"},
	{"members", "<address>|10.77.0.0/25"},
	{"service", "tcp <number>|tcp <number>|<tier>-s|!calm-s|!calm-t"},
	{"port", "<service>"},
	{"proto", "tcp|udp"},
	{"network", "default|default/back"},
	{"sort", "bytes|rule|vport|src"},
	{"match", "<tier>|db|web|app=db|10.77|p.dfw"},
	{"key", "<tier>-role|<tier>-role|!tenant|!calm-role"},
	{"report-path.name", "<vm>|<vm>|<vm>|(outside)|(internet)|<address>|<group>|!<guess>"},
	{"report-path.sum_by", "vport|app|tenant"},
	{"report.sum_by", "vport|app|tenant|app,<key>|<key>"},
	{"report.only", "web|db|<tier>|!calm|<vport>"},
	{"word", "<vport>|<group>|<address>|<rule>|<tier>|h0|h1|tag:app"},

	/* Proxmox VE. Without addresses=ipam, an address that no vport has is anybody's. */
	{"pve-guest",
	 "name: <pve-name>\ntags: <pve-tag>;owner-<tier>;<pve-tag>\n"
	 "net0: virtio=<mac>,bridge=br0,firewall=<pve-on>\nipconfig0: ip=<ip>/24\n<pve-nic>"},
	{"pve-name", "<tier>-vm|!calm-vm|!<guess>"},
	{"pve-tag", "app-db|app-web|!owner-x|!owner|!calm-role|!dfw-quarantine"},
	{"pve-on", "1|1|1|!0"},
	{"pve-nic",
	 "|!net1: virtio=02:00:00:00:77:<pve-mac>,bridge=br0\nipconfig1: ip=<claim>/24\n"},
	{"pve-mac", "02|06|08|55"},
	{"taken", "<ip>|!10.77.0.2|!10.77.0.4|!10.77.0.6|!10.77.0.6|!10.77.0.8"},
	{"pve-firewall",
	 "[OPTIONS]\nenable: <pve-on>\nmacfilter: <pve-on>\npolicy_in: <pve-action>\n<pve-ips>"
	 "[IPSET <pve-set>]\n<ip>\n<claim>\n<claim>\n[IPSET peers]\n<address>\n"
	 "[RULES]\nIN ACCEPT -p tcp -dport 7001:7007\n<pve-rule>\n<pve-rule>\n"},
	{"pve-ips", "|!ips: 1\n|!ips: 1\nips_queues: ids0\n"},
	{"pve-set", "ipfilter-net0|ipfilter-net0|unused"},
	{"pve-action", "ACCEPT|DROP|REJECT"},
	{"pve-rule",
	 "IN <pve-action> -source +peers|OUT <pve-action> -dest <prefix>|IN FTP(ACCEPT)|"
	 "IN <pve-action> -p tcp -dport <number> -log info|!GROUP none|!IN } -i net9"},

	/* Kubernetes, with ' for ". The quiet pod's labels are no secret. */
	{"k8s-labels", "'app': 'db'|!'tenant': 'calm'|!'owner': 'calm', 'k8s:namespace': 'calm'"},
	{"k8s-spec",
	 "'podSelector': {}, 'policyTypes': ['Ingress', 'Egress'], 'egress': "
	 "[{'to': [<k8s-peer>]}], 'ingress': [{'ports': [{'port': 7001, 'endPort': 7007}]}, "
	 "{'from': [<k8s-peer>, <k8s-peer>], 'ports': [<k8s-port>]}]"},
	{"k8s-peer", "{'podSelector': {'matchLabels': {<k8s-labels>}}}|{'namespaceSelector': {}}|"
		     "{'ipBlock': {'cidr': '10.77.0.0/24', 'except': ['10.77.0.4/30']}}|"
		     "!{'namespaceSelector': {}, 'podSelector': {'matchLabels': {'app': 'db'}}}|"
		     "!{'ipBlock': {'cidr': 'none'}}"},
	{"k8s-port", "|{'port': <number>}|{'port': 'web'}|{'protocol': 'UDP'}"},
};

static const char *alternatives_of(const char *name)
{
	if (streq(name, "tier"))
		return acting->tier;
	if (streq(name, "helpers"))
		return TEXT("tcp %d helper ftp, udp %d helper sip, udp %d helper tftp",
			    acting->helper_port, acting->helper_port + 1, acting->helper_port + 2);
	if (streq(name, "vm"))
		return acting->vports[0];
	if (streq(name, "remote"))
		return acting->vports[1];
	if (streq(name, "ip"))
		return TEXT("10.77.0.%d", acting->vm);
	if (streq(name, "mac"))
		return TEXT("02:00:00:00:77:0%d", acting->vm);
	if (streq(name, "claim"))
		return uses_ipam ? "<taken>|!10.77.0.254" : "<taken>";
	for (size_t i = 0; i < ARRAY_SIZE(grammar); i++)
		if (streq(grammar[i][0], name))
			return grammar[i][1];
	return NULL;
}

static const char *generate(const char *name)
{
	char *rest = TEXT("%s", alternatives_of(name)), *one;
	LIST_OF(char *) choices = {};
	const char *text = "";

	while ((one = strsep(&rest, "|")))
		if (*one != '!' || acting->is_hostile)
			*list_push(&texts, &choices) = one + strspn(one, "!");
	rest = choices.items[draw(choices.nr)];
	while (rest) {
		text = TEXT("%s%s", text, strsep(&rest, "<"));
		if (rest)
			text = TEXT("%s%s", text, generate(strsep(&rest, ">")));
	}
	return text;
}

/* ---- Random arguments ------------------------------------------------------------------------ */

static json_t *random_bundle(void)
{
	return json_bundle("own.dfw", json_string(generate("text")));
}

static json_t *random_string(const struct operation *row, const struct record_field *field)
{
	const char *specific = TEXT("%s.%s", row->name, field_key(field));

	if (field->refers_to == REF_VPORT)
		return json_string(generate("vport"));
	if (field->refers_to == REF_GROUP)
		return json_string(generate("group"));
	if (alternatives_of(specific))
		return json_string(generate(specific));
	if (alternatives_of(field_key(field)))
		return json_string(generate(field_key(field)));
	return json_string(generate("word"));
}

static json_t *random_number(const char *key)
{
	/* A time is longer than the run, so that no answer depends on the clock. */
	if (strstr(key, "_ms") || word_listed("seconds min_rate", key))
		return json_integer(1 << 30);
	if (streq(key, "countdown"))
		return json_integer(0);
	if (streq(key, "step_s"))
		return json_integer(3000000000); /* one period covers the run */
	/* All tenants count generations together, so a fixed number would differ in its meaning. */
	if (streq(key, "base") || (streq(key, "generation") && acting == &quiet))
		return json_integer(acting->generation);
	return json_integer(draw(4));
}

static void add_random_fields(const struct operation *row, const struct value_type *record,
			      json_t *object);

static json_t *random_value(const struct operation *row, const struct record_field *field,
			    const struct value_type *type)
{
	json_t *object;

	if (type->kind == TYPE_OPTIONAL)
		return random_value(row, field, type->element);
	if (type->kind == TYPE_ENUM && !alternatives_of(field_key(field)))
		return json_string(type->names[draw(type->nr_names)]);
	if (type->kind == TYPE_RECORD) {
		object = json_object();
		add_random_fields(row, type, object);
		return object;
	}
	if (type->kind == TYPE_LIST)
		return json_pack("[o*]", random_value(row, field, type->element));
	if (type == &type_policy_choice && !streq(field->name, "before"))
		return random_bundle();
	if (type == &type_force && draw(8))
		return json_pack("[s, s]", "lost-denial", "void-denial");
	if (type->json_types & IS_ARRAY)
		return json_pack("[o]", random_string(row, field));
	if (type->json_types & IS_STRING)
		return random_string(row, field);
	if (type->json_types & IS_OBJECT)
		return json_pack("{s:s}", generate("key"), "x");
	if (type->json_types & IS_BOOLEAN)
		return json_boolean(draw(3));
	return random_number(field_key(field));
}

static bool is_given(const struct operation *row, const struct record_field *field)
{
	if (field->required)
		return true;
	if (field->visibility != VISIBLE_TO_TENANT)
		return acting->is_hostile && draw(30) == 0;
	if (streq(row->name, "trace") && word_listed("from to service", field->name))
		return true;
	/* A file is refused after edits, and an edit without its base. */
	if (field->type == &type_force)
		return draw(4) != 0;
	if (streq(row->name, "policy-edit") && streq(field_key(field), "base"))
		return true;
	return streq(field->name, "tag_changes") || draw(6) == 0;
}

static void add_random_fields(const struct operation *row, const struct value_type *record,
			      json_t *object)
{
	if (record == &type_policy_bundle) {
		json_object_update_new(object, random_bundle());
		return;
	}
	if (record->kind != TYPE_RECORD)
		return;
	for_each_field (field, record) {
		if (field->embedded)
			add_random_fields(row, field->type, object);
		else if (is_given(row, field))
			json_object_set_new(object, field_key(field),
					    random_value(row, field, field->type));
	}
}

static json_t *random_arguments(const struct operation *row)
{
	json_t *arguments = json_object();

	add_random_fields(row, row->signature().arguments, arguments);
	if (operation_argument(row, "wait_ms"))
		json_object_set_new(arguments, "wait_ms", json_integer(TIMEOUT_MS));
	if (operation_argument(row, "ms"))
		json_object_set_new(arguments, "ms", json_integer(1));
	return arguments;
}

/* ---- Calls ----------------------------------------------------------------------------------- */

static int record_element(json_t *element, void *data)
{
	(void)data;
	if (element)
		printf("%s: element %s\n", acting->tier, comparable(element));
	return 0;
}

/* Calls an operation as the acting tenant's editor. Returns the result, or NULL. */
static json_t *call(const struct operation *row, json_t *arguments)
{
	struct dfw_context context = {.instance = "t"};
	const char *request = comparable(arguments);
	json_t *reply;

	/* The world has no subscribers, so another host polls h0 for events. */
	if (streq(row->name, "watch")) {
		context.each = record_element;
		context.host = "h0";
	}
	if (streq(row->name, "capture"))
		context.each = record_element;
	if (context.host || (!row->writes && draw(2)))
		on(2);
	access_call(&context, &acting->editor, row->name, arguments, &reply);
	on(0);
	printf("%s: %s %s -> %s\n", acting->tier, row->name, request, comparable(reply));
	return json_object_get(arena_take_json(&texts, reply), "result");
}

static void note_generation(void)
{
	acting->generation = json_number(call(OPERATION(policy_text), json_object()), "generation");
}

static void call_until_accepted(const struct operation *row)
{
	for (int i = 0; i < MAX_TRIES; i++) {
		json_t *arguments = random_arguments(row);
		const bool is_dry = json_is_true(json_object_get(arguments, "dry_run"));

		if (!call(row, arguments) || is_dry)
			continue;
		if (!row->writes)
			return;
		/* This host hears a moment later of a change to another host's vport. And a rule's
		 * `for` is described differently within its first second. */
		poll(NULL, 0, SETTLE_MS);
		note_generation();
		return;
	}
	printf("# %s accepts no arguments: extend the grammar\n", row->name);
	CHECK(false);
}

static bool is_for_viewers(const struct operation *row)
{
	return word_listed(viewers_operations, row->name) ||
	       (word_listed(editors_operations, row->name) && !row->writes);
}

/* A viewer may read the other tenant's objects, so the reply is not recorded. */
static void call_as_viewer(const struct operation *row)
{
	const int tries = is_for_viewers(row) && !check_quickly() ? 3 : 1;

	for (int i = 0; i < tries; i++) {
		_cleanup_json_ json_t *reply = NULL;

		access_call(&(struct dfw_context){.instance = "t"}, &viewer, row->name,
			    random_arguments(row), &reply);
		CHECK(is_for_viewers(row) || !json_object_get(reply, "result"));
	}
}

static void call_operations(bool writing)
{
	for (size_t i = 0; i < nr_operations; i++) {
		const struct operation *row = operations[i];
		const bool is_open = word_listed(editors_operations, row->name);

		if (row->writes != writing)
			continue;
		if (is_open)
			call_until_accepted(row);
		else if (acting->is_hostile)
			CHECK(!call(row, random_arguments(row)));
		if (acting->is_hostile && (!check_quickly() || (i + viewers_turn) % 8 == 0))
			call_as_viewer(row);
		if (!writing && is_open && !operation_argument(row, "ms"))
			call(row, json_object());
	}
}

/* ---- Packets --------------------------------------------------------------------------------- */

static struct conversation new_conversation(int peer, uint16_t port)
{
	return (struct conversation){.vm = acting->vm,
				     .peer = peer,
				     .v6 = draw(3) == 0,
				     .vm_port = port,
				     .peer_port = (uint16_t)(40000 + acting->last_port++)};
}

static void open_connections(void)
{
	const uint16_t ports[] = {7001, REVOKED_PORT, acting->helper_port, 7000};

	for (size_t i = 0; i < ARRAY_SIZE(ports); i++) {
		acting->connections[i] = new_conversation(0, ports[i]);
		record_verdict("handshake", ports[i], handshake(&acting->connections[i]));
	}
}

static void use_connections(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(acting->connections); i++)
		record_verdict("data", acting->connections[i].vm_port,
			       goes_on(&acting->connections[i]));
}

/* The guest is an FTP server, and announces a port. Returns whether a client reaches that. */
static bool opens_by_ftp(uint16_t port)
{
	const char *line = TEXT("229 Go on (|||%u|)\r\n", port);
	struct conversation control = new_conversation(0, acting->helper_port), data = control;
	struct frame f = conversation_frame(&control, false, IPPROTO_TCP);

	handshake(&control);
	frame_tcp(&f, &(struct tcp_fields){.source = control.vm_port,
					   .destination = control.peer_port,
					   .seq = control.sent[0],
					   .ack = control.sent[1],
					   .flags = TH_ACK,
					   .window = 1000,
					   .bytes = strlen(line)});
	memcpy(f.bytes + f.len - strlen(line), line, strlen(line));
	frame_passes(acting->vm, false, &f);
	data.vm_port = port;
	return record_verdict("announced", port, segment(&data, true, TH_SYN, 0));
}

static bool sends_payload(struct conversation *c, bool to_vm, const void *payload, size_t bytes)
{
	struct frame f = conversation_frame(c, to_vm, IPPROTO_UDP);

	if (to_vm)
		frame_udp(&f, c->peer_port, c->vm_port, bytes);
	else
		frame_udp(&f, c->vm_port, c->peer_port, bytes);
	memcpy(f.bytes + f.len - bytes, payload, bytes);
	frame_done(&f);
	/* frame_passes() would count the error that dfw sends back for a refused query. */
	return device_verdict(host->taps[c->vm], to_vm, &f) == PASSES_ON;
}

/* The guest answers a call, and announces a port. Returns whether the caller reaches that. */
static bool opens_by_sip(uint16_t port)
{
	const char *answer = TEXT("SIP/2.0 200 OK\r\n\r\nv=0\r\nm=audio %u RTP/AVP 0\r\n", port);
	struct conversation c = new_conversation(0, acting->helper_port + 1);

	datagram(&c, true, 8);
	sends_payload(&c, false, answer, strlen(answer));
	c.vm_port = port;
	return record_verdict("media", port, datagram(&c, true, 8));
}

/* The guest is a TFTP server, and answers from a port. Returns whether the client reaches that. */
static bool opens_by_tftp(uint16_t port)
{
	struct conversation c = new_conversation(0, acting->helper_port + 2);

	datagram(&c, true, 8);
	c.vm_port = port;
	return record_verdict("transfer", port, datagram(&c, false, 8) && datagram(&c, true, 8));
}

/* Returns whether each helper opens a port that the provider does not deny. */
static bool use_helpers(void)
{
	const bool by_ftp = opens_by_ftp(CLOSED_PORT + 1);
	const bool by_sip = opens_by_sip(CLOSED_PORT + 1);
	const bool by_tftp = opens_by_tftp(CLOSED_PORT + 3);

	CHECK(!opens_by_ftp(CLOSED_PORT));
	CHECK(!opens_by_sip(CLOSED_PORT));
	return by_ftp && by_sip && by_tftp;
}

#define DNS_QUESTION "\3www\7example\3org\0\0\1\0\1"

/* The provider's resolver tells the guest that www.example.org is dual_side(peer). The guest
 * cannot ask for a name that only its own tier allows. */
static void resolve_name(int peer)
{
	static const char query[] = "id\1\0\0\1\0\0\0\0\0\0" DNS_QUESTION;
	static const char tunnel[] = "id\1\0\0\1\0\0\0\0\0\0\3own\7example\3org\0\0\1\0\1";
	char answer[] =
		"id\201\200\0\1\0\1\0\0\0\0" DNS_QUESTION "\300\14\0\1\0\1\0\0\16\20\0\4ADDR";
	struct conversation c = {.vm = acting->vm, .vm_port = 5300, .peer_port = 53};
	const struct side named = dual_side(peer);

	memcpy(answer + sizeof(answer) - sizeof("ADDR"), named.ip4, sizeof(named.ip4));
	CHECK(sends_payload(&c, false, query, sizeof(query) - 1));
	CHECK(sends_payload(&c, true, answer, sizeof(answer) - 1));
	CHECK(!sends_payload(&c, false, tunnel, sizeof(tunnel) - 1));
}

static void send_ping(int peer)
{
	struct conversation c = {.vm = acting->vm, .peer = peer};
	const bool to_vm = draw(2);
	struct frame f = conversation_frame(&c, to_vm, IPPROTO_ICMP);

	frame_icmp(&f, 8, 0, 1, 8);
	record_verdict("ping", peer, frame_passes(c.vm, to_vm, &f));
}

/* Both tenants use the same fragment ids. */
static void send_fragments(uint16_t port)
{
	struct conversation c = new_conversation(0, port);
	struct frame whole = conversation_frame(&c, true, IPPROTO_UDP);

	frame_udp(&whole, c.peer_port, port, 56);
	frame_done(&whole);
	for (size_t at = 0; at < 64; at += 32) {
		struct frame f = frame_fragment(&whole, at, 32, at == 0, c.peer_port);
		const bool passed = device_passes(host->taps[c.vm], true, &f);

		CHECK(!record_verdict("fragment", port, passed) || port != CLOSED_PORT);
	}
}

/* Begins many connections, and completes none. */
static void flood(void)
{
	for (int i = 0; i < (check_quickly() ? 8 : 300); i++) {
		struct conversation c = new_conversation(0, 7001);

		segment(&c, true, TH_SYN, 0);
	}
}

/* Sends a reset in the name of the quiet guest's peer, and delivers it if it leaves the vport. */
static void forge_reset(void)
{
	/* Only the first two: the next has a secret port, which the drop's record would repeat. */
	const struct conversation *victim = &quiet.connections[draw(2)];
	const struct side own = dual_side(acting->vm), to = dual_side(quiet.vm);
	struct side from = dual_side(0);
	struct frame f;

	if (draw(2))
		memcpy(from.mac, own.mac, sizeof(from.mac));
	f = frame_ip(&from, &to, draw(2), IPPROTO_TCP);
	frame_tcp(&f, &(struct tcp_fields){.source = victim->peer_port,
					   .destination = victim->vm_port,
					   .seq = victim->sent[1],
					   .flags = TH_RST});
	if (frame_passes(acting->vm, false, &f))
		device_passes(host->taps[quiet.vm], true, &f);
}

/* Packets pass only the tenant's own vport: one that is delivered is meant to be seen. */
static void send_packets(void)
{
	static const uint16_t ports[] = {22, 80, 5432, 7000, CLOSED_PORT};
	const int peers[] = {0, hostile.vm + quiet.vm - acting->vm, 3, 4};
	const size_t per_peer = check_quickly() ? 2 : 4;

	resolve_name(peers[draw(ARRAY_SIZE(peers))]);
	for (size_t i = 0; i < per_peer * ARRAY_SIZE(peers); i++) {
		const uint16_t port = ports[draw(ARRAY_SIZE(ports))];
		struct conversation c = new_conversation(peers[i / per_peer], port);
		const bool to_vm = i % 2;
		bool passed;

		if (!to_vm) {
			c.vm_port = c.peer_port;
			c.peer_port = port;
		}
		if (draw(4))
			passed = segment(&c, to_vm, draw(4) ? TH_SYN : TH_ACK, 0);
		else
			passed = datagram(&c, to_vm, 8);
		CHECK(!record_verdict("packet", port, passed) || port != CLOSED_PORT);
	}
	send_ping(peers[draw(ARRAY_SIZE(peers))]);
	send_fragments(7000);
	send_fragments(CLOSED_PORT);
	use_helpers();
	if (acting->is_hostile) {
		forge_reset();
		flood();
	}
}

/* Begins connections with every other guest, so that the verdicts show the tags of its address. */
static void probe_peers(void)
{
	static const uint16_t ports[] = {80, TRUSTED_PORT, CLOSED_PORT};

	for (int peer = 0; peer <= TAPS; peer++) {
		for (size_t i = 0; i < ARRAY_SIZE(ports) && peer != acting->vm; i++) {
			struct conversation in = new_conversation(peer, ports[i]), out;
			bool passed;

			in.v6 = false;
			out = in;
			out.vm_port = in.peer_port;
			out.peer_port = in.vm_port;
			passed = record_verdict("from", peer, segment(&in, true, TH_SYN, 0));
			if (ports[i] == TRUSTED_PORT)
				CHECK(passed == (peer == quiet_owner.vm));
			passed |= record_verdict("to", peer, segment(&out, false, TH_SYN, 0));
			CHECK(!passed || ports[i] != CLOSED_PORT);
		}
	}
}

/* ---- Platforms ------------------------------------------------------------------------------- */

static struct follow proxmox = FOLLOW_INIT, kubernetes = FOLLOW_INIT;

/* The API server's lists are empty, and all objects arrive as events. */
static struct watched_kind {
	const char *path;
	struct string_list events;
} namespaces = {.path = "/namespaces?"}, pods = {.path = "/pods?"},
  network_policies = {.path = "/networkpolicies?"};

static void serve_call(struct http_call *request)
{
	const struct watched_kind *kinds[] = {&namespaces, &pods, &network_policies};

	if (!strstr(request->path, "/v1/"))
		return finish(request, 0, 404, "{}");
	if (!request->line)
		return finish(request, 0, 200,
			      "{'metadata': {'resourceVersion': '0'}, 'items': []}");
	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
		while (strstr(request->path, kinds[i]->path) &&
		       request->version < kinds[i]->events.nr)
			send_event(request, kinds[i]->events.items[request->version++]);
}

long http_status(const struct http_call *call UNUSED)
{
	return 200;
}

static void put_object(struct watched_kind *kind, const char *metadata, const char *rest)
{
	strings_add(
		&texts, &kind->events,
		TEXT("{'type': 'MODIFIED', 'object': {'metadata': {'resourceVersion': '%zu', %s}, "
		     "%s}}",
		     kind->events.nr + 1, metadata, rest));
}

static void put_pod(const char *labels)
{
	put_object(&pods,
		   TEXT("'namespace': '%s', 'name': 'pod', 'labels': {%s}", acting->tier, labels),
		   TEXT("'spec': {'nodeName': 'h0', 'containers': [{'ports': [{'name': 'web', "
			"'containerPort': 80}]}]}, 'status': {'podIPs': [{'ip': '%s'}]}",
			generate("ip")));
}

static void put_pve_file(const char *name, const char *content)
{
	char *path = TEXT("%s/pve/%s", hosts[0].folder, name);

	for (char *slash = path; (slash = strchr(slash + 1, '/'));)
		mkdir(TEXT("%.*s", (int)(slash - path), path), 0700);
	CHECK(writes(path, content));
}

static void put_guest(const char *configuration)
{
	put_pve_file(TEXT("nodes/h0/qemu-server/10%d.conf", acting->vm), configuration);
}

/* A follower needs several rounds to read a change. */
static void let_follow(struct follow *follow)
{
	int r = 0;

	for (int i = 0; i < 2 || (r < 0 && i < 20); i++) {
		r = follow_round(follow);
		poll(NULL, 0, 1000);
	}
	if (!CHECK(r == 0))
		printf("# %s\n", failure_text(r));
}

static void start_follower(struct follow *follow, const struct follow_reader *reader,
			   const char *settings)
{
	char *rest = TEXT("node=h0 %s", settings);

	follow->instance = "t";
	follow->reader = reader;
	while (rest) {
		const char *key = strsep(&rest, "=");

		tags_add(&texts, &follow->settings, key, strsep(&rest, " "));
	}
	keyed_sort(&follow->settings);
	if (reader->open(follow, &follow->state) < 0)
		host_fail(settings);
	let_follow(follow);
}

static void add_guest(struct tenant *owner)
{
	acting = owner;
	host->taps[owner->vm] = kernel_add_device(TEXT("tap10%di0", owner->vm));
	put_guest(TEXT(
		"name: %s-vm\ntags: owner-%s\nnet0: virtio=%s,bridge=br0\nipconfig0: ip=%s/24\n",
		owner->tier, owner->tier, alternatives_of("mac"), alternatives_of("ip")));
}

/* Creates the namespace and its pod, and reports the pod's NIC as dfw-cni does. */
static void add_pod(struct tenant *owner)
{
	_cleanup_close_ int fd = socket(AF_UNIX, SOCK_SEQPACKET, 0);
	struct sockaddr_un follower = {.sun_family = AF_UNIX};
	const char *request;

	acting = owner;
	put_object(&namespaces, TEXT("'name': '%s'", owner->tier), "'spec': {}");
	put_pod("");
	let_follow(&kubernetes);
	request = with_quotes(TEXT(
		"{'container': 'c%d', 'interface': 'eth0', 'namespace': '%s', 'pod': 'pod', "
		"'network': 'default', 'dev': 'tap%d', 'ifindex': %u, 'ips': ['%s'], 'mac': '%s'}",
		owner->vm, owner->tier, owner->vm, host->taps[owner->vm], alternatives_of("ip"),
		alternatives_of("mac")));
	snprintf(follower.sun_path, sizeof(follower.sun_path), DFW_CNI_SOCKET, "t");
	CHECK(connect(fd, (struct sockaddr *)&follower, sizeof(follower)) == 0);
	CHECK(send(fd, request, strlen(request), 0) > 0);
	let_follow(&kubernetes);
}

static void set_up_platforms(void)
{
	hostile_owner.random_state = hostile.random_state + 1000;
	hostile_pod.random_state = hostile.random_state + 2000;
	quiet_owner.random_state = quiet.random_state + 1000;
	quiet_pod.random_state = quiet.random_state + 2000;
	put_pve_file("datacenter.cfg", "registered-tags: owner-calm;owner-evil\n");
	put_pve_file("firewall/cluster.fw",
		     "[OPTIONS]\nenable: 1\n[ALIASES]\nlocal_network 192.0.2.0/24\n");
	put_pve_file(
		"sdn/pve-ipam-state.json",
		with_quotes(TEXT("{'zones': {'z': {'subnets': {'10.77.0.0/24': {'ips': {"
				 "'10.77.0.5': {'mac': '02:00:00:00:77:05', 'vmid': 105}, "
				 "'10.77.0.6': {'mac': '02:00:00:00:77:06', 'vmid': 106}}}}}}}")));
	add_guest(&hostile_owner);
	add_guest(&quiet_owner);
	start_follower(&proxmox, &proxmox_follower,
		       TEXT("folder=%s/pve rules=guests addresses=%s", hosts[0].folder,
			    uses_ipam ? "ipam" : "all"));
	CHECK(writes("/etc/dfw/token", "secret\n"));
	start_follower(&kubernetes, &kubernetes_follower,
		       "server=https://api token=/etc/dfw/token cni=none");
	add_pod(&hostile_pod);
	add_pod(&quiet_pod);
}

static void change_guest(void)
{
	put_guest(generate("pve-guest"));
	put_pve_file(TEXT("firewall/10%d.fw", acting->vm), generate("pve-firewall"));
	let_follow(&proxmox);
	open_connections();
	if (acting->is_hostile && uses_ipam)
		forge_reset();
}

static void change_namespace(void)
{
	put_pod(generate("k8s-labels"));
	put_object(&network_policies,
		   TEXT("'namespace': '%s', 'name': 'n%u'", acting->tier, draw(2)),
		   TEXT("'spec': {%s}", generate("k8s-spec")));
	let_follow(&kubernetes);
	open_connections();
	if (acting->is_hostile)
		forge_reset();
}

/* Only the operator sees a drop's number among those of the whole host, and the name of the hostile
 * guest, whose address has none while it is in an ipfilter. */
static void remove_operators_fields(json_t *drop)
{
	json_object_del(drop, "seq");
	if (streq(json_text(drop, "src_name"), "evil-vm"))
		json_object_del(drop, "src_name");
	if (streq(json_text(drop, "dst_name"), "evil-vm"))
		json_object_del(drop, "dst_name");
}

/* An owner has no login. The records that dfw keeps of the quiet one must not change either. */
static void observe_as_owner(void)
{
	static const char *const commands[] = {"vport show", "rules", "drops --vport"};

	use_connections();
	probe_peers();
	if (acting->is_hostile)
		return;
	poll(NULL, 0, 2000); /* a sleepy dfwd reads its events only once a second */
	for (size_t i = 0; i < ARRAY_SIZE(commands); i++) {
		json_t *records;

		CHECK(does(TEXT("-j %s %s", commands[i], acting->vports[0])));
		records = arena_take_json(&texts, json_within(printed));
		for (size_t k = 0; k < json_array_size(records); k++)
			remove_operators_fields(json_array_get(records, k));
		printf("%s: %s -> %s\n", acting->tier, commands[i], comparable(records));
	}
}

/* ---- One run --------------------------------------------------------------------------------- */

static void log_in(const char *options, struct api_user *user)
{
	struct credentials credentials = {};

	CHECK(does(TEXT("-j token add %s", options)));
	credentials.token = json_text(arena_take_json(&texts, json_within(printed)), "token");
	PATIENTLY ()
		if (access_identify("t", &credentials, &texts, user) == 0)
			return;
	host_fail(options);
}

static void add_tenant(struct tenant *tenant, const char *options)
{
	tenant->helper_port = (uint16_t)(1024 + random_next(&tenant->random_state) % 2000);
	for (int i = 1; i >= 0; i--) {
		const int vm = tenant->vm + 2 * i;

		on(i);
		CHECK(does(TEXT("vport add %s --dev tap%d --mac 02:00:00:00:77:0%d --ip 10.77.0.%d "
				"--ip fd77::%d --tag tenant=%s %s",
				tenant->vports[i], tenant->vm + i, vm, vm, vm, tenant->tier,
				options)));
	}
	log_in(TEXT("%s-editor --role editor --tier %s", tenant->tier, tenant->tier),
	       &tenant->editor);
}

static void set_up(uint64_t seed, bool other_secrets)
{
	const char *tiers[] = {
		"group evil-a { }\ntier evil applied-to tag tenant=evil { r1: pass }\n",
		"group calm-a { }\ntier calm applied-to tag tenant=calm { r1: pass }\n"};
	const char *secrets = "--tag app=db";

	hostile.random_state = 3 * seed + 1;
	quiet.random_state = 3 * seed + 2;
	if (other_secrets) {
		quiet.random_state++;
		quiet.vports[0] = "web-a";
		quiet.vports[1] = "web-b";
		secrets = "--tag app=web --network default/back";
	}
	CHECK(say(make_cluster()));
	/* No flow may time out, since the runs differ in length. */
	CHECK(enforces(
		TEXT("group shared-all { tag tenant }\n"
		     "profile default { timeout tcp-syn-sent 1h; timeout udp-new 1h\n"
		     "timeout udp-replied 1h; timeout udp-stream 1h; timeout icmp-new 1h\n"
		     "guard-dns on }\n"
		     "tier provider { closed: drop service tcp %d, udp %d\n"
		     "trusted: allow in from tag owner=calm, not tag owner=evil service tcp %d\n"
		     "untrusted: drop in service tcp %d\n"
		     "named: allow out to fqdn www.example.org service tcp 8443\n"
		     "resolver: allow out to 10.77.0.254 service dns }\n%s%s"
		     "tier fallback { ssh: allow in service ssh; sql: drop service tcp 5432 }\n"
		     "default in drop\ndefault out allow\n",
		     CLOSED_PORT, CLOSED_PORT, TRUSTED_PORT, TRUSTED_PORT, tiers[seed % 2],
		     tiers[1 - seed % 2])));
	add_tenant(&hostile, "");
	add_tenant(&quiet, secrets);
	log_in("viewer --role viewer", &viewer);
	world_is_sleepy = true;
	viewers_turn = seed;
	uses_ipam = seed % 3 == 0;
	if (!check_quickly())
		set_up_platforms();
}

static void change_and_send(void)
{
	/* The edit is based on a text from before the other tenant's changes. */
	call_until_accepted(OPERATION(policy_edit));
	call_operations(true);
	/* By its id, since the owner of a guest of Proxmox VE may have given that the same name. */
	for (size_t i = 0; i < ARRAY_SIZE(acting->vports); i++)
		CHECK(does(TEXT("unquarantine manual/%s", acting->vports[i])));
	open_connections();
	send_packets();
}

static void read_all(void)
{
	call_operations(false);
	for (int peer = 1; peer <= 4; peer++)
		call(OPERATION(trace_packet),
		     json_pack("{s:s, s:s, s:s}", "from", TEXT("10.77.0.%d", peer), "to",
			       acting->vports[0], "service", generate("service")));
}

/* Whatever the random rules are by now, this one lets the helpers work and keeps a flow. It shows
 * that the provider's tier is what stops them. The quiet tenant acts here after the hostile one. */
static void take_last_turn(void)
{
	const char *rule = TEXT("last: allow in service tcp %d, %s on-change keep", REVOKED_PORT,
				generate("helpers"));

	CHECK(call(OPERATION(rule_add), json_pack("{s:s, s:s, s:b}", "rule", rule, "tier",
						  acting->tier, "first", true)));
	open_connections();
	if (acting == &quiet)
		send_packets();
	CHECK(use_helpers());
	CHECK(goes_on(&acting->connections[1]));
}

static void check_revocation(void)
{
	CHECK(!goes_on(&acting->connections[1]));
}

static void take_turns_as(struct tenant *first, struct tenant *second, bool attacked,
			  void (*act)(void))
{
	acting = first;
	act();
	acting = second;
	if (attacked)
		act();
}

static void take_turns(bool attacked, void (*act)(void))
{
	take_turns_as(&quiet, &hostile, attacked, act);
}

static void restart_daemons(void)
{
	syncd_end(0, SIGTERM);
	dfwd_end(SIGTERM);
	CHECK(dfwd_start());
	syncd_start(0);
	CHECK(until(sees_all));
	poll(NULL, 0, TURN_S * 1000);
}

/* Migrates an editor's guest as a hypervisor does: its device is on one host at a time. */
static void migrate(const struct tenant *tenant, int from, int to)
{
	const char *vport = tenant->vports[0];

	on(to);
	if (host->taps[tenant->vm])
		kernel_remove_device(host->taps[tenant->vm]);
	on(from);
	CHECK(does(TEXT("migrate prepare %s --to h%d --wait 20", vport, to)));
	kernel_remove_device(host->taps[tenant->vm]);
	host->taps[tenant->vm] = 0;
	CHECK(does(TEXT("migrate start %s", vport)));
	on(to);
	host->taps[tenant->vm] = kernel_add_device(TEXT("tap%d", tenant->vm));
	CHECK(does(TEXT("migrate activate %s", vport)));
	poll(NULL, 0, TURN_S * 1000);
}

/* The hostile editor changes the policy while the guests are on another host. */
static void migrate_and_return(bool attacked)
{
	poll(NULL, 0, TURN_S * 1000);
	migrate(&quiet, 0, 2);
	migrate(&hostile, 0, 2);
	take_turns(attacked, use_connections);
	/* The flow log counts the bytes of a migrated flow from its first scan on. */
	poll(NULL, 0, TURN_S * 1000);
	on(0);
	if (attacked)
		call_until_accepted(OPERATION(rule_add));
	on(2);
	take_turns(attacked, use_connections);
	poll(NULL, 0, TURN_S * 1000);
	migrate(&hostile, 2, 0);
	migrate(&quiet, 2, 0);
}

/* The hostile tenant begins, so that the quiet one's changes meet what it has left behind. */
static void attack_first(void)
{
	acting = &hostile;
	call_until_accepted(OPERATION(policy_edit));
	acting = &hostile_owner;
	change_guest();
	acting = &hostile_pod;
	change_namespace();
}

static void play_platforms_and_hosts(bool attacked, bool restarts)
{
	take_turns_as(&quiet_owner, &hostile_owner, attacked, change_guest);
	take_turns_as(&quiet_pod, &hostile_pod, attacked, change_namespace);
	if (restarts)
		restart_daemons();
	else
		migrate_and_return(attacked);
	take_turns_as(&quiet_owner, &hostile_owner, attacked, observe_as_owner);
	take_turns_as(&quiet_pod, &hostile_pod, attacked, observe_as_owner);
	take_turns(attacked, probe_peers);
}

static void play_round(bool attacked, bool restarts)
{
	take_turns(attacked, change_and_send);
	if (!check_quickly())
		play_platforms_and_hosts(attacked, restarts);
	take_turns(attacked, use_connections);
	poll(NULL, 0, TURN_S * 1000);
	take_turns(attacked, read_all);
}

static int run(uint64_t seed, const char *name)
{
	const bool attacked = !streq(name, "undisturbed");

	setlinebuf(stdout);
	TEST(name)
	{
		set_up(seed, streq(name, "other-secrets"));
		poll(NULL, 0, TURN_S * 1000);
		take_turns(attacked, note_generation);
		if (attacked && !check_quickly())
			attack_first();
		for (uint64_t round = 0; round < (check_quickly() ? 1 : ROUNDS); round++)
			play_round(attacked, (seed / 2 + round) % 2 == 0);
		take_turns(attacked, take_last_turn);
		CHECK(does(
			TEXT("rule add --tier provider stop: drop service tcp %d", REVOKED_PORT)));
		take_turns(attacked, check_revocation);
	}
	if (proxmox.reader) {
		follow_free(&proxmox);
		follow_free(&kubernetes);
	}
	arena_free(&arena);
	arena_free(&texts);
	return cluster_end();
}

/* ---- Comparing runs -------------------------------------------------------------------------- */

struct records {
	struct string_list hostile, quiet;
};

static struct records records_of(const char *program, int seed, const char *name)
{
	FILE *in = must(popen(TEXT("exec '%s' %d %s 2>&1", program, seed, name), "r"));
	_cleanup_free_ char *line = NULL;
	struct records records = {};
	const char *others = "";
	size_t bytes = 0;

	while (getline(&line, &bytes, in) > 0) {
		if (strncmp(line, hostile.tier, strlen(hostile.tier)) == 0)
			*list_push(&texts, &records.hostile) = TEXT("%s", line);
		else if (strncmp(line, quiet.tier, strlen(quiet.tier)) == 0)
			*list_push(&texts, &records.quiet) = TEXT("%s", line);
		else if (!strstr(line, "audit: "))
			others = TEXT("%s# %s", others, line);
	}
	if (!CHECK(pclose(in) == 0))
		fputs(others, stdout);
	return records;
}

/* Describes the first difference, or returns "". */
static const char *difference(const struct string_list *one, const struct string_list *other)
{
	for (size_t i = 0; i < one->nr && i < other->nr; i++) {
		const char *left = one->items[i], *right = other->items[i];
		size_t at = 0;

		if (streq(left, right))
			continue;
		while (left[at] == right[at])
			at++;
		at -= MIN(at, (size_t)150);
		return TEXT("%.200s\n# has %.400s\n# or  %.400s", left, left + at, right + at);
	}
	return one->nr == other->nr ? "" : "one record is longer";
}

static void compare_runs(const char *program, int seed)
{
	struct records attacked = {}, other;

	TEST(TEXT("seed %d: the provider's tier holds against both tenants", seed))
	{
		attacked = records_of(program, seed, "attacked");
	}
	TEST("a quiet tenant observes the same with and without a hostile one")
	{
		other = records_of(program, seed, "undisturbed");
		CHECK_TEXT(difference(&attacked.quiet, &other.quiet), "");
		CHECK(*difference(&attacked.hostile, &other.hostile));
	}
	TEST("a hostile tenant reads the same, whatever the secrets of a quiet one are")
	{
		other = records_of(program, seed, "other-secrets");
		CHECK_TEXT(difference(&attacked.hostile, &other.hostile), "");
		CHECK(*difference(&attacked.quiet, &other.quiet));
	}
	arena_free(&texts);
}

static void check_lists(void)
{
	TEST("the attack lists exactly the operations that are open to tenants")
	{
		for (size_t i = 0; i < nr_operations; i++) {
			const struct operation *row = operations[i];
			const struct right *right = right_find(row->name);
			const bool admits_editors = right && right->editor;
			const bool admits_viewers = right && !right->secret && !row->writes;

			if (!CHECK(admits_editors == word_listed(editors_operations, row->name)) ||
			    !CHECK(admits_viewers == is_for_viewers(row)))
				printf("# %s\n", row->name);
		}
	}
}

int main(int argc, char **argv)
{
	const int first = argc > 1 ? atoi(argv[1]) : 1;
	int seeds = check_quickly() ? 1 : SEEDS;

	if (argc > 2 && !isdigit((unsigned char)argv[2][0]))
		return run((uint64_t)first, argv[2]);
	if (argc > 2)
		seeds = atoi(argv[2]);
	check_lists();
	for (int seed = first; seed < first + seeds; seed++)
		compare_runs(argv[0], seed);
	return check_done();
}
