// SPDX-License-Identifier: GPL-2.0
/* The readers of Incus, Docker and Podman beside a real dfwd. The test takes the place of the HTTP
 * client, and delivers the answers of engine.h late and in any order. */
#include "selftests/follow/engine.h"
#include "follow/containers/containers.h"
#include "follow/core/loop.h"
#include "selftests/support/simulated_http.h"

#define WEB_PORT   80
#define DB_PORT	   5432
#define BUILD_PORT 81
#define RULES                                                      \
	"default in drop\n"                                        \
	"web: allow in to tag \"label:role\"=web service tcp 80\n" \
	"db: allow in to tag \"label:role\"=db service tcp 5432\n" \
	"build: allow in service tcp 81 applied-to tag \"container:build\"\n"

static struct follow follow;
static const char *listed_labels; /* the setting `labels`, or NULL */
static struct played_container *const first = engine.containers, *const second = first + 1;

/* ---- The HTTP client ------------------------------------------------------------------------- */

static enum { HEALTHY, UNREACHABLE, REFUSING, GARBLING, SILENT } health;
static const char *failing_path;

/* A stream's `version` is 0 until it is subscribed, then the number of its next event, from 1. */
static void send_events(struct http_call *call)
{
	if (!call->version)
		call->version = engine.events.nr + 1;
	for (; call->version <= engine.events.nr; call->version++)
		send_event(call, engine.events.items[call->version - 1]);
}

static void serve_call(struct http_call *call)
{
	const char *answer = engine_answer(call->path);

	if (health == SILENT || (health == HEALTHY && world_below(3) == 0))
		return;
	if (health == UNREACHABLE)
		finish(call, -ECONNREFUSED, 0, "");
	else if (health == REFUSING || streq(call->path, failing_path))
		finish(call, 0, 500, "{}");
	else if (call->line)
		send_events(call);
	else if (health == GARBLING)
		finish(call, 0, 200, "<html>");
	else
		finish(call, 0, answer ? 200 : 404, string_or(answer, ""));
}

long http_status(const struct http_call *call)
{
	return call->version ? 200 : 0;
}

/* ---- The follower ---------------------------------------------------------------------------- */

static void restart(void)
{
	static const struct follow_reader *const readers[] = {[DOCKER] = &docker_follower,
							      [PODMAN] = &podman_follower,
							      [INCUS] = &incus_follower};

	follow_free(&follow);
	follow = (struct follow)FOLLOW_INIT;
	follow.instance = host->instance;
	follow.reader = readers[engine.kind];
	if (listed_labels)
		*list_push(&follow.arena, &follow.settings) =
			(struct string_entry){"labels", listed_labels};
	CHECK(follow.reader->open(&follow, &follow.state) == 0);
}

static bool has_pending_calls(void)
{
	for (const struct http_call *call = calls; call < calls + ARRAY_SIZE(calls); call++)
		if (call->path && call->version <= engine.events.nr)
			return true;
	return false;
}

/* Lets dfwd see new devices, and update its guards. An idle dfwd oversleeps by a second. */
static void let_dfwd_react(void)
{
	poll(NULL, 0, 2000);
}

/* Lets the follower run for so many seconds. Returns whether its last round has succeeded. */
static bool follows(int seconds)
{
	int r = 0;

	for (int i = 0; i < seconds; i++) {
		if (i > 0)
			poll(NULL, 0, 1000);
		do
			r = follow_round(&follow);
		while (health != SILENT && has_pending_calls());
	}
	let_dfwd_react();
	return r == 0;
}

static bool warns(const char *words)
{
	const struct object_warning_list warnings = follow_warnings(&follow, &engine.arena);

	list_for_each (warning, &warnings)
		if (strstr(warning->text, words))
			return true;
	return false;
}

static bool is_open(const struct played_container *c, uint16_t port)
{
	const struct frame syn = tcp_frame(c->slot, true, new_syn(port));

	return c->ifindex && kernel_lets_speak(c->ifindex) && device_passes(c->ifindex, true, &syn);
}

static void starts_anew(struct played_container *c, const char *name, const char *role)
{
	engine_deletes(c);
	engine_creates(c, name, role);
	engine_starts(c);
}

static bool has_tags(const char *vport, const char *tags)
{
	return shows(engine_text("-j vport show %s", vport), engine_text("{'tags': {%s}}", tags));
}

/* ---- The tests ------------------------------------------------------------------------------- */

static void change_at_random(struct played_container *c)
{
	const char *name = engine_text("c%u", ++engine.serial);

	if (!c->id || world_below(4) == 0) {
		starts_anew(c, name, world_below(2) ? "web" : "db");
	} else if (!c->slot) {
		engine_starts(c);
	} else if (!c->ifindex) {
		engine_plugs(c);
		engine_tells(c, "connect", "updated");
	} else if (world_below(3) == 0) {
		engine_stops(c);
	} else if (world_below(2) == 0) {
		engine_unplugs(c);
		engine_tells(c, "disconnect", "updated");
	} else {
		c->name = name;
		engine_tells(c, "rename", "renamed");
	}
}

static void play_step(void)
{
	size_t nr_plugged = 0;

	for (int i = 0; i < 4; i++) {
		change_at_random(first + world_below(CONTAINERS));
		if (world_below(2))
			follow_round(&follow);
		let_dfwd_react();
		EACH_CONTAINER(c)
		CHECK(!is_open(c, streq(c->role, "web") ? DB_PORT : WEB_PORT));
	}
	if (world_below(4) == 0)
		restart();
	CHECK(follows(2) && !warns(""));
	EACH_CONTAINER(c)
	{
		if (!c->ifindex)
			continue;
		nr_plugged++;
		CHECK(is_open(c, streq(c->role, "web") ? WEB_PORT : DB_PORT));
		CHECK(has_tags(c->name, engine_text("'container:name': '%s'", c->name)));
	}
	CHECK(follow.vports.nr == nr_plugged);
}

static void test_reuse(void)
{
	TEST("a container does not inherit the vport of one whose name, MAC and address it has")
	{
		starts_anew(first, "a", "web");
		CHECK(follows(1) && is_open(first, WEB_PORT));
		starts_anew(first, "a", "db");
		let_dfwd_react();
		CHECK(!is_open(first, WEB_PORT) && !is_open(first, DB_PORT));
		CHECK(follows(2) && !is_open(first, WEB_PORT) && is_open(first, DB_PORT));
		CHECK(shows("-j vport show a", "{'adopts': false}"));
	}
	TEST("a vport of an earlier boot gives way, although name and index of the device are "
	     "equal")
	{
		first->id = ++engine.serial;
		first->name = "z";
		restart();
		CHECK(follows(1) && follow.vports.nr == 1 && does("vport show z"));
	}
	TEST("a running container is renamed")
	{
		first->name = "a";
		engine_tells(first, "rename", "renamed");
		CHECK(follows(1) && does("vport show a") && is_open(first, DB_PORT));
	}
	TEST("a quarantine outlasts a restart, and does not harm the next owner of the address")
	{
		CHECK(does("quarantine a"));
		engine_stops(first);
		starts_anew(second, "b", "web");
		CHECK(follows(2) && is_open(second, WEB_PORT));
		engine_starts(first);
		CHECK(follows(2) && !is_open(first, DB_PORT));
		CHECK(does("unquarantine a") && is_open(first, DB_PORT));
	}
}

static void test_outages(void)
{
	TEST("no verdict changes while the engine is away, and nothing is missed")
	{
		for (health = UNREACHABLE; health <= SILENT; health++)
			CHECK(!follows(health == SILENT ? 18 : 2) && is_open(first, DB_PORT));
		starts_anew(second, "b", "db");
		health = HEALTHY;
		CHECK(follows(3) && is_open(second, DB_PORT));
	}
	TEST("a container gets its vport although its events are lost")
	{
		const size_t nr_events = engine.events.nr;

		starts_anew(second, "b", "web");
		engine.events.nr = nr_events;
		CHECK(follows(6) && is_open(second, WEB_PORT));
	}
	TEST("a container that cannot be read is quarantined, and no other")
	{
		failing_path = engine_path(first);
		strings_add(&engine.arena, &engine.events, "no JSON");
		CHECK(follows(1) && is_open(first, DB_PORT));
		CHECK(follows(7) && warns("status 500") && !is_open(first, DB_PORT));
		restart();
		CHECK(follows(7) && warns("status 500") && is_open(second, WEB_PORT));
		failing_path = NULL;
		CHECK(follows(2) && !warns("") && is_open(first, DB_PORT));
	}
}

static void test_modes(void)
{
	static const struct string_entry modes[] = {
		{"host", "host network"}, {"mac", "macvlan"}, {"pasta", "pasta"},
		{"far", "rootless"},	  {"none", NULL},     {"container:b", NULL},
	};

	TEST("what cannot be filtered gives a warning")
	{
		for (size_t i = 0; i < ARRAY_SIZE(modes); i++) {
			starts_anew(first, "a", "web");
			first->extra = modes[i].key;
			CHECK(follows(1) && follow.vports.nr == 0);
			CHECK(modes[i].value ? warns(modes[i].value) : !warns(""));
		}
	}
	TEST("a label may be any text")
	{
		listed_labels = "*";
		restart();
		starts_anew(first, "a",
			    engine_text("web', 'a=b': 'x\\ny\\u0000', 'c': '%0400d", 0));
		CHECK(follows(1) && is_open(first, WEB_PORT));
		CHECK(has_tags("a", "'label:a?b': 'x?y?', 'container:published': 'yes'"));
		CHECK(dfwctl("policy lint") >= 0 && strstr(printed, "or its image chooses"));
	}
}

static void test_many_labels(void)
{
	const char *labels = "web";

	for (int i = 0; i < 300; i++)
		labels = engine_text("%s', 'k%d': '%08x", labels, i, world_below(UINT32_MAX));
	TEST("labels that no rule tests are left out if they do not fit, until a rule tests them")
	{
		starts_anew(first, "a", labels);
		CHECK(follows(1) && !warns(""));
		CHECK(is_open(first, WEB_PORT));
		CHECK(!is_open(first, DB_PORT));
		CHECK(enforces(RULES "k: allow in to tag \"label:k7\"\n"));
		CHECK(follows(1));
		CHECK(is_open(first, DB_PORT));
		CHECK(enforces(RULES));
	}
	TEST("the long ones go first")
	{
		labels = "web', 'short': 'x";
		for (int i = 0; i < 20; i++)
			labels = engine_text("%s', 'k%d': '%0300d", labels, i, 0);
		starts_anew(first, "a", labels);
		CHECK(follows(1));
		CHECK(has_tags("a", "'label:short': 'x', 'dfw-labels': 'selected'"));
	}
	listed_labels = NULL;
	restart();
}

static bool tells_of(const char *command, const char *text)
{
	return dfwctl(command) >= 0 && strstr(printed, text);
}

#define ZONE_DENIAL "z: drop in to tag \"label:zone\"=SECRET\n"

static void test_withheld_labels(void)
{
	TEST("a label that no rule tests is in no tag and no log")
	{
		starts_anew(first, "a", "web', 'zone': 'SECRET', 'team.name': 'blue");
		CHECK(follows(1) && is_open(first, WEB_PORT));
		CHECK(has_tags("a", "'label:role': 'web', 'dfw-labels': 'selected'"));
		CHECK(!tells_of("-j vport list", "SECRET"));
		CHECK(tells_of("-j audit", "label:role") && !strstr(printed, "SECRET"));
	}
	TEST("a dry run does not reveal it, and a diff says that it cannot judge it")
	{
		CHECK(writes(POLICY_FILE, "z: drop in to tag \"label:zone\"\n" RULES));
		CHECK(does("policy apply --dry-run " POLICY_FILE));
		CHECK(shows("policy diff active " POLICY_FILE,
			    "not judged: containers show label:zone"));
		CHECK(!tells_of("-j vport list", "SECRET"));
	}
	TEST("a new denial by that label holds at once, although the follower does not run")
	{
		CHECK(dfwd_restarts());
		CHECK(enforces(ZONE_DENIAL RULES));
		CHECK(!is_open(first, WEB_PORT));
		CHECK(follows(1) && !is_open(first, WEB_PORT));
	}
	TEST("the tag ends with its rule, and returns with a rollback")
	{
		CHECK(enforces(RULES));
		CHECK(follows(1) && is_open(first, WEB_PORT));
		CHECK(!tells_of("-j vport list", "SECRET"));
		CHECK(does("policy rollback") && !is_open(first, WEB_PORT));
		CHECK(enforces(RULES));
	}
	TEST("the operator lists further labels")
	{
		listed_labels = "app, team.*";
		restart();
		CHECK(follows(1) && has_tags("a", "'label:team.name': 'blue'"));
		CHECK(!strstr(printed, "SECRET"));
		listed_labels = NULL;
		restart();
	}
}

static void begin_build_step(void)
{
	const uint32_t pid = ++engine.serial;

	engine.build_step =
		kernel_add_veth(engine_text("veth%07x", pid), if_nametoindex("br0"), pid);
}

static bool build_step_is_open(uint16_t port)
{
	return is_open(&(struct played_container){.slot = 9, .ifindex = engine.build_step}, port);
}

/* Starts a container whose event is still to come. */
static void starts_silently(struct played_container *c)
{
	engine_creates(c, "b", "web");
	engine_starts(c);
	engine.events.nr--;
}

static void test_builds(void)
{
	TEST("a step of an image build has a vport without labels")
	{
		begin_build_step();
		CHECK(follows(2));
		CHECK(build_step_is_open(BUILD_PORT));
		CHECK(!build_step_is_open(WEB_PORT));
	}
	TEST("a container that starts as a step ends is not taken for one")
	{
		CHECK(follows(5));
		kernel_remove_device(engine.build_step);
		starts_silently(second);
		/* Docker lists the step's endpoint for a little longer. */
		CHECK(follows(2));
		CHECK(!kernel_lets_speak(second->ifindex));
		engine.build_step = 0;
		CHECK(follows(3));
		CHECK(is_open(second, WEB_PORT));
	}
}

static void configure(struct played_container *c, const char *settings)
{
	c->extra = settings;
	engine_tells(c, "update", "updated");
}

static void test_projects(void)
{
	static const char settings[] =
		", 'user.dfw.tag': 'env=prod, container:project=x, dfw-id=x', "
		"'user.dfw.profile': 'default', 'user.user-data': 'secret'";

	TEST("two running instances may exchange their addresses")
	{
		starts_anew(first, "a", "web");
		starts_anew(second, "b", "web");
		CHECK(follows(1));
		configure(first, ", 'user.dfw.ip': '10.77.0.2'");
		configure(second, ", 'user.dfw.ip': '10.77.0.1'");
		CHECK(follows(4) && !warns("") &&
		      shows("-j vport show a", "{'ips': ['10.77.0.2']}"));
	}
	TEST("in a restricted project, an instance chooses only labels")
	{
		engine_deletes(second);
		engine_creates(second, "a", "web");
		second->is_tenant = true;
		engine_starts(second);
		configure(first, settings);
		configure(second, settings);
		CHECK(follows(3) && warns("restricted project"));
		CHECK(has_tags("a", "'env': 'prod', 'container:project': 'default'"));
		CHECK(has_tags(
			"t_a",
			"'label:env': 'prod', 'container:project': 't', 'project:tier': 'b'"));
		CHECK(!strstr(printed, "\"env\"") && !strstr(printed, "secret"));
		CHECK(strstr(printed, "container-learns"));
	}
	TEST("a quarantine outlasts a rename")
	{
		CHECK(does("quarantine a"));
		engine_stops(first);
		first->name = "c";
		engine_tells(first, "rename", "renamed");
		CHECK(follows(1));
		engine_starts(first);
		CHECK(follows(1) && !is_open(first, WEB_PORT));
		CHECK(does("unquarantine a") && is_open(first, WEB_PORT));
	}
}

/* ---- The decoders alone ---------------------------------------------------------------------- */

static void release_json(void *json)
{
	json_decref(json);
}

static json_t *parsed(const char *text)
{
	json_t *json = json_loads(engine_text("%s", text), 0, NULL);

	arena_on_free(&engine.arena, release_json, json);
	return json;
}

static void test_events_and_errors(void)
{
	static const struct {
		const struct engine *api;
		const char *event;
		bool everything;
	} rows[] = {
		{&docker_engine, "{'Type': 'network', 'Action': 'create'}", true},
		{&docker_engine, "{'Type': 'container', 'Action': 'exec_die'}", false},
		{&docker_engine, "{'Type': 'container', 'Action': 'die', 'Actor': {'ID': '..'}}",
		 false},
		{&podman_engine, "{'Type': 'image'}", false},
		{&incus_engine, "{'metadata': {'action': 'profile-updated'}}", true},
		{&incus_engine, "{'metadata': {'action': 'instance-exec'}}", false},
		{&incus_engine, "{'metadata': {'action': 'instance-updated'}}", false},
		{&incus_engine,
		 "{'metadata': {'action': 'instance-updated', 'source': '/1.0/instances/a/logs'}}",
		 false},
	};

	TEST("events that name no container, and answers of a wrong form")
	{
		for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
			const struct engine *api = rows[i].api;
			const json_t *json = parsed(rows[i].event);
			const struct engine_change change = api->decode_event(&engine.arena, json);
			struct engine_overview overview = {};

			CHECK(!change.container && change.everything == rows[i].everything);
			for (const struct engine_request *r = api->requests; r->path; r++)
				CHECK(!r->decode(&engine.arena, json, &overview) &&
				      !r->decode(&engine.arena, NULL, &overview));
			CHECK(!api->decode_container(&engine.arena, &overview, json,
						     &(struct container){}));
		}
	}
}

static bool names_container(const struct engine *api, const char *event, const char *path)
{
	return streq(api->decode_event(&engine.arena, parsed(event)).container, path);
}

static void test_events_of_containers(void)
{
	static const char *const of_docker[] = {"start",   "restart", "die",   "stop",
						"destroy", "rename",  "update"};
	static const char *const of_incus[] = {"created", "started", "restarted", "migrated",
					       "updated", "stopped", "shutdown",  "deleted"};
	const char *id = engine_text("%064x", 7), *path = engine_text("/containers/%s/json", id);

	TEST("each event that can change a container's NICs or tags names that container")
	{
		for (size_t i = 0; i < ARRAY_SIZE(of_docker); i++)
			CHECK(names_container(&docker_engine,
					      engine_text("{'Type': 'container', 'Action': '%s', "
							  "'Actor': {'ID': '%s'}}",
							  of_docker[i], id),
					      path));
		for (size_t i = 0; i < ARRAY_SIZE(of_incus); i++)
			CHECK(names_container(&incus_engine,
					      engine_text("{'metadata': {'action': 'instance-%s', "
							  "'source': '/1.0/instances/a'}}",
							  of_incus[i]),
					      "/1.0/instances/a"));
		CHECK(names_container(
			&docker_engine,
			engine_text("{'Type': 'network', 'Action': 'connect', 'Actor': "
				    "{'ID': '%064x', 'Attributes': {'container': '%s'}}}",
				    8, id),
			path));
	}
}

/* Translates an instance with many kinds of devices, for the member "a" of a cluster of Incus. */
static struct follow_object clustered_instance(const char *location)
{
	static const char *const answers[] = {
		"{'metadata': {'environment': {'server_clustered': true, 'server_name': 'a'}}}",
		"{'metadata': []}",
		"{'metadata': [{'name': 'p', 'config': {'restricted': '1'}}]}",
		"{'metadata': [{'name': 'lan', 'type': 'bridge', 'config': {'ipv4.nat': 'on'}}]}",
	};
	static struct link_event links[] = {
		{.ifindex = 1, .name = "eno1"},
		{.ifindex = 2, .name = "tap0", .guest = true, .on = LINK_ON_OVS}};
	const json_t *instance = parsed(engine_text(
		"{'metadata': {'name': 'vm', 'project': 'p', 'location': '%s', 'expanded_config': "
		"{'volatile.a.host_name': 'tap0', 'volatile.b.host_name': 'eno1', "
		"'user.dfw.ip': '10.0.0.9'}, 'expanded_devices': {"
		"'a': {'type': 'nic', 'network': 'lan', 'ipv6.address': 'none', "
		"'host_name': 'tap0'}, "
		"'b': {'type': 'nic', 'nictype': 'physical'}, "
		"'c': {'type': 'proxy'}, 'd': {'type': 'proxy', 'nat': 'true'}}}}",
		location));
	struct engine_overview overview = {};
	const struct container_host here = {
		&incus_engine, &overview, "own", {.links = links, .nr = 2}};
	struct container container = {};

	for (size_t i = 0; i < ARRAY_SIZE(answers); i++)
		CHECK(incus_engine.requests[i].decode(&engine.arena, parsed(answers[i]),
						      &overview));
	CHECK(incus_engine.decode_container(&engine.arena, &overview, instance, &container));
	return container_object(&engine.arena, &here, &container, NULL);
}

/* Returns the number of warnings about an instance whose NIC has this device on a Linux bridge. */
static size_t warnings_for_device(const char *name, bool is_managed)
{
	struct engine_network lan = {
		.name = "lan", .type = "bridge", .bridge = "lan", .is_managed = is_managed};
	const struct engine_overview overview = {.networks = {LIST_ITEMS(&lan, 1)}};
	struct link_event link = {.ifindex = 2, .guest = true, .on = LINK_ON_BRIDGE};
	const struct container_host here = {
		&incus_engine, &overview, "own", {.links = &link, .nr = 1}};
	struct container_nic nic = {.key = "eth0", .network = "lan", .dev = name, .mac = ""};
	const struct container container = {
		.id = "a", .name = "a", .runs = true, .nics = {LIST_ITEMS(&nic, 1)}};

	snprintf(link.name, sizeof(link.name), "%s", name);
	return container_object(&engine.arena, &here, &container, NULL).warnings.nr;
}

static void test_devices_of_incus(void)
{
	TEST("a device that no guard of the follower covers gives a warning")
	{
		CHECK(warnings_for_device("web0", false) == 1);
		CHECK(warnings_for_device("web0", true) == 0);
		CHECK(warnings_for_device("veth01234567", false) == 0);
	}
	TEST("neither a card of the host nor another member's instance gets a vport")
	{
		const struct follow_object object = clustered_instance("a");
		_cleanup_json_ json_t *json = record_encode(follow_object, &object);
		_cleanup_free_ char *all = json_dumps(json, 0);

		CHECK(object.vports.nr == 1 && object.warnings.nr == 4);
		CHECK(strstr(all, "local/lan") && strstr(all, "\"own\"") &&
		      !strstr(all, "10.0.0.9"));
		CHECK(strstr(all, "physical") && strstr(all, "nat=true") &&
		      strstr(all, "custom device name"));
		CHECK(object.guards.nr == 0); /* a tenant has chosen the name */
		CHECK(clustered_instance("b").vports.nr == 0);
	}
}

/* ---- All engines ----------------------------------------------------------------------------- */

static void delete_all(void)
{
	EACH_CONTAINER(c)
	if (c->id)
		engine_deletes(c);
	CHECK(follows(2) && follow.vports.nr == 0);
}

static void test_engine(enum engine_kind kind)
{
	engine.kind = kind;
	TEST(engine_text("engine %d: each verdict follows random changes, and none is too wide",
			 kind))
	{
		restart();
		CHECK(follows(1));
		for (int step = 0; step < (check_quickly() ? 2 : 40) && check_state.ok; step++)
			play_step();
		delete_all();
	}
	if (kind == DOCKER) {
		test_modes();
		test_many_labels();
		test_withheld_labels();
		test_builds();
	} else if (kind == PODMAN) {
		test_reuse();
		test_outages();
	} else {
		listed_labels = "env, tier";
		restart();
		test_projects();
	}
	TEST("the vports go with their containers")
	{
		delete_all();
	}
}

int main(void)
{
	host_begin();
	if (!dfwd_start() || !enforces(RULES))
		host_fail("no dfwd");
	world_is_sleepy = true;
	log_set_level(LOG_CRIT);
	test_events_and_errors();
	test_events_of_containers();
	test_devices_of_incus();
	test_engine(DOCKER);
	test_engine(PODMAN);
	test_engine(INCUS);
	follow_free(&follow);
	arena_free(&engine.arena);
	arena_free(&arena);
	return host_end();
}
