// SPDX-License-Identifier: GPL-2.0
/*
 * Plays the stories in selftests/data/platforms/ with each follower beside a real dfwd. After each
 * step, the whole result must be the recorded one: vports, guards, policy, members and warnings. A
 * further round must change nothing. If a new reader of the same files gives other objects, the
 * result says so. DFW_RECORD=1 records the results anew; read the diff. A file has these lines:
 *
 *	=== PLATFORM KEY=VALUE..   begins a story, which ends with a line "==="
 *	--- PATH		   begins a file, whose text follows; in JSON, ' stands for "
 *	? COMMAND ;; COMMAND..	   a step: writes the new files, and runs some of `commands`
 *	> LINE			   a line of the result that the previous step's lacks
 *	< LINE			   a line of the previous result that is gone
 *
 * These files have a meaning for the test:
 *
 *	api/PATH.json		   the answer to a GET of /PATH
 *	api/RESOURCE.json	   the items of a list of Kubernetes
 *	addresses		   a line "DEVICE ADDRESS NETMASK" for each address of the host
 *	host/			   the host's /etc/hosts and /proc
 *
 * $ID stands for a container's id. A leading "|" keeps a line of XML from counting as a result.
 */
#define PER_PROCESS thread_local
#include <arpa/inet.h>
#include <dfw/cni.h>
#include <ifaddrs.h>

#include "common/base/addr.h"
#include "ops/status/followers.h"
#include "ops/vports/uplink_records.h"
#include "ops/policy/policy_follow.h"
#include "common/system/broker.h"
#include "selftests/support/dfwd_ctl.h"
#include "follow/core/platform_json.h"
#include "follow/setup.h"
#include "selftests/support/recorded.h"
#include "selftests/support/simulated_http.h"
#include "common/base/word_list.h"

#define CONTAINER_ID "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"

static const struct follow_reader *const readers[] = {
	&docker_follower,  &incus_follower,  &kubernetes_follower,
	&libvirt_follower, &podman_follower, &proxmox_follower,
};

static struct follow follow = FOLLOW_INIT;

static struct story {
	const struct follow_reader *reader;
	const char *settings;
	const char *path, *text; /* the file that is being read from the story */
	struct string_list devices;
	struct string_list answers; /* to the commands of this step */
	struct string_list result;  /* of the previous step */
	bool is_stopped;	    /* no follower runs */
} story;

static const char *in_story(const char *path)
{
	return TEXT("%s/platform/%s", host->folder, path);
}

static bool reads_files(void)
{
	return story.reader->files != NULL;
}

/* ---- The host and the platform's API --------------------------------------------------------- */

REPLACE(file_read, int, const char *path, size_t limit, char **data, size_t *bytes)
{
	if (streq(path, "/etc/hosts") || strncmp(path, "/proc/sys/net/", 14) == 0 ||
	    streq(path, "/proc/net/route"))
		path = in_story(TEXT("host%s", path));
	return REAL(file_read)(path, limit, data, bytes);
}

static struct sockaddr *socket_address(const char *address)
{
	struct sockaddr_in6 *v6 = arena_new(&recorded_arena, struct sockaddr_in6, 1);
	struct sockaddr_in *v4 = (struct sockaddr_in *)v6;

	if (inet_pton(AF_INET, address, &v4->sin_addr) == 1)
		v4->sin_family = AF_INET;
	else if (CHECK(inet_pton(AF_INET6, address, &v6->sin6_addr) == 1))
		v6->sin6_family = AF_INET6;
	return (struct sockaddr *)v6;
}

REPLACE(getifaddrs, int, struct ifaddrs **next)
{
	char *words = TEXT("%s", text_of(in_story("addresses")));

	for (*next = NULL; *words; next = &(*next)->ifa_next) {
		*next = arena_new(&recorded_arena, struct ifaddrs, 1);
		(*next)->ifa_name = strsep(&words, " ");
		(*next)->ifa_addr = socket_address(strsep(&words, " "));
		(*next)->ifa_netmask = socket_address(strsep(&words, "\n"));
	}
	return 0;
}

REPLACE(freeifaddrs, void, struct ifaddrs *all UNUSED)
{
}

static const char *answer_to(const char *path)
{
	const char *resource;

	if (story.reader != &kubernetes_follower)
		return text_of(in_story(TEXT("api%s.json", path)));
	resource = basename(TEXT("%.*s", (int)strcspn(path, "?"), path));
	return TEXT("{'metadata': {'resourceVersion': '1'}, 'items': [%s]}",
		    text_of(in_story(TEXT("api/%s.json", resource))));
}

/* No events are sent. The follower restarts for each step instead. */
static void serve_call(struct http_call *call)
{
	if (!call->line)
		finish(call, 0, *answer_to(call->path) ? 200 : 404, answer_to(call->path));
}

long http_status(const struct http_call *call UNUSED)
{
	return 200;
}

/* ---- The follower ---------------------------------------------------------------------------- */

static void prepare_follower(struct follow *new)
{
	char *words = TEXT("cni=none server=https://api token=/etc/dfw/token folder=%s etc=%s "
			   "run=%s %s",
			   in_story("pve"), in_story("etc"), in_story("run"), story.settings);
	char *value;

	*new = (struct follow)FOLLOW_INIT;
	new->instance = host->instance;
	new->reader = story.reader;
	while ((value = strsep(&words, " "))) {
		const char *key = arena_strdup(&new->arena, strsep(&value, "="));

		if (value)
			tags_add(&new->arena, &new->settings, key,
				 arena_strdup(&new->arena, value));
	}
	keyed_sort(&new->settings);
}

static void open_follower(struct follow *new)
{
	prepare_follower(new);
	CHECK(new->reader->open(new, &new->state) == 0);
}

/* Runs rounds until dfwd has seen new devices, and the follower's debouncing has ended. */
static void run_rounds(void)
{
	int r = 0;

	for (int i = 0; i < 4 || (r < 0 && i < 20); i++) {
		poll(NULL, 0, 550);
		r = follow_round(&follow);
	}
	if (r < 0)
		ADD(&story.answers, "the round fails: %s", failure_text(r));
}

/* Returns whether a further round writes neither the policy nor a vport. */
static bool is_at_rest(void)
{
	struct change_counters before, after;

	CHECK(follow_query(&follow, follower_changes, &recorded_arena, NULL, &before) == 0);
	follow_forget_vports(&follow);
	follow.tiers.stale = true;
	follow_round(&follow);
	CHECK(follow_query(&follow, follower_changes, &recorded_arena, NULL, &after) == 0);
	return before.policy == after.policy && before.vports == after.vports;
}

static void check_new_reader(void)
{
	_cleanup_(follow_free) struct follow fresh;

	open_follower(&fresh);
	if (follow_read(&fresh) < 0)
		return;
	CHECK(dict_same_keys(&fresh.objects, &follow.objects));
	dict_for_each (object, &fresh.objects) {
		const struct tracked_object *kept = dict_get(&follow.objects, dict_key(object));

		if (kept && !object->unreadable &&
		    !record_equal(follow_object, &object->given, &kept->given))
			ADD(&story.answers, "a new reader has another %s", dict_key(object));
	}
}

/* ---- The result ------------------------------------------------------------------------------ */

/* Returns " KEY=VALUE" for each member that is not empty, and takes the reference. */
static const char *members_text(json_t *object)
{
	const char *text = "";

	EACH_MEMBER (value, arena_take_json(&recorded_arena, object)) {
		_cleanup_free_ char *dump = json_dumps(value, JSON_COMPACT | JSON_ENCODE_ANY);

		if (!word_listed("[] {} \"\" null false 0", dump))
			text = TEXT("%s %s=%s", text, KEY_OF(value), replaced(dump, "\"", ""));
	}
	return text;
}

static int by_text(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static void add_vports_and_guards(struct string_list *lines)
{
	const struct follower_guards own = {.name = story.reader->name};
	struct port_guard_list guards = {};
	struct vport_info_list vports;

	vports = follow_all_vports(&follow, &recorded_arena);
	list_for_each (vport, &vports) {
		json_t *settings = record_encode(vport_settings, &vport->status.settings);

		ADD(lines, "vport %s: state %s", vport->name,
		    enum_name(&type_vport_state, vport->status.state));
		EACH_MEMBER (tag, JSON_AT(settings, "tags"))
			if (!word_listed(FOLLOW_TAG " " FOLLOW_IFINDEX_TAG, KEY_OF(tag)))
				ADD(lines, "vport %s: tag %s=%s", vport->name, KEY_OF(tag),
				    json_string_value(tag));
		json_object_del(settings, "tags");
		/* The placeholder for a lost device has a random suffix. */
		if (strncmp(TEXT_AT(settings, "dev"), "none-", 5) == 0)
			json_object_set_new(settings, "dev", json_string("none"));
		ADD(lines, "vport %s:%s", vport->name, members_text(settings));
	}
	CHECK(follow_query(&follow, followed_guards, &recorded_arena, &own, &guards) == 0);
	list_for_each (guard, &guards)
		ADD(lines, "guard:%s", members_text(record_encode(port_guard, guard)));
}

/* Adds what an object says beyond its vports' settings and its policy. */
static void add_object(struct string_list *lines, const char *name,
		       const struct tracked_object *object)
{
	if (object->given.tenant)
		ADD(lines, "%s: tenant %s", name, object->given.tenant);
	list_for_each (vport, &object->given.vports) {
		struct wanted_vport rest = {.place = vport->place,
					    .limited = vport->limited,
					    .ips_optional = vport->ips_optional,
					    .owners = vport->owners,
					    .adopt = vport->adopt};

		ADD(lines, "%s: NIC %s of guest %s:%s", name, vport->id,
		    string_or(object->given.guest, "-"),
		    members_text(record_encode(wanted_vport, &rest)));
	}
	list_for_each (group, &object->given.members)
		list_for_each (address, &group->value)
			ADD(lines, "group %s has %s", group->key, *address);
	if (object->fallback)
		list_for_each (tier, &object->fallback->tiers)
			list_for_each (rule, &tier->rules)
				ADD(lines, "%s: fallback in %s: %s", name, tier->name, rule->text);
}

/* Adds a line for each definition and each rule, in their order. */
static void add_policy(struct string_list *lines, const char *text)
{
	const char *line, *tier = "";
	char *rest = TEXT("%s", text);

	while ((line = strsep(&rest, "\n"))) {
		if (*line == '\t') {
			ADD(lines, "%s/%s", tier, line + 1);
			continue;
		}
		if (!islower((unsigned char)*line))
			continue;
		if (strncmp(line, "tier ", 5) == 0)
			tier = TEXT("%.*s", (int)strcspn(line + 5, " "), line + 5);
		else
			while (!strchr(line, '}'))
				line = TEXT("%s %s", line, replaced(strsep(&rest, "\n"), "\t", ""));
		ADD(lines, "%s", line);
	}
}

static struct string_list read_result(void)
{
	const struct object_warning_list warnings = follow_warnings(&follow, &recorded_arena);
	struct followed_part files = {};
	struct host_parts all = {};
	struct string_list lines = {};

	add_vports_and_guards(&lines);
	dict_for_each (object, &follow.objects)
		add_object(&lines, dict_key(object), object);
	list_for_each (warning, &warnings)
		ADD(&lines, "%s: %s: %s", warning->is_error ? "error" : "warning", warning->object,
		    warning->text);
	if (access("/var/lib/dfw/t/rate-limits", F_OK) == 0)
		ADD(&lines, "%s", "dfwd knows of rate limits");
	list_sort(&lines, by_text);
	CHECK(follow_query(&follow, follower_parts, &recorded_arena, NULL, &all) == 0);
	list_for_each (part, &all.parts)
		if (streq(part->name, story.reader->name))
			files = *part;
	add_policy(&lines, string_or(files.text, ""));
	if (has_text(files.last_text))
		ADD(&lines, "%s", "(the operator's tiers)");
	add_policy(&lines, string_or(files.last_text, ""));
	return lines;
}

/* ---- The commands ---------------------------------------------------------------------------- */

/* edit PATH OLD => NEW, where \n is a line break */
static void edit_file(char *words)
{
	const char *path = in_story(strsep(&words, " ")), *before = text_of(path);
	char *old = TEXT("%s", replaced(words, "\\n", "\n")), *new = must(strstr(old, " =>"));

	*new = '\0';
	new += strlen(" =>");
	if (!CHECK(strstr(before, old)))
		printf("# %s lacks %s\n", path, old);
	put_file(path, replaced(before, old, new + strspn(new, " ")));
}

static void remove_file(char *path)
{
	CHECK(unlink(in_story(path)) == 0);
}

/* grow PATH BYTES pads the file with a comment. */
static void grow_file(char *words)
{
	const char *path = in_story(strsep(&words, " "));

	put_file(path, TEXT("%s#%*s\n", text_of(path), atoi(words), ""));
}

/* device NAME KIND BRIDGE|- [GUEST'S MAC for the kind "tap", or PID for "veth"] */
static void add_device(char *words)
{
	const char *name = strsep(&words, " "), *kind = strsep(&words, " ");
	const uint32_t bridge = if_nametoindex(strsep(&words, " "));
	uint8_t mac[6];

	if (streq(kind, "tap") && CHECK(mac_parse(words, mac) == 0))
		kernel_add_tap(name, bridge, mac);
	else if (words)
		kernel_add_veth(name, bridge, (uint32_t)atoi(words));
	else
		kernel_add_device_of(name, kind, bridge);
	ADD(&story.devices, "%s", name);
	/* The daemon's main loop does this for each change of a device. */
	follow.vports.stale = true;
	if (streq(kind, "openvswitch"))
		follow.guards.stale = true;
}

static void unplug_device(char *name)
{
	kernel_remove_device(if_nametoindex(name));
	follow.vports.stale = true;
}

static void run_dfwctl(char *words)
{
	if (dfwctl(words) != 0)
		ADD(&story.answers, "dfwctl fails: %.*s", (int)strcspn(printed, "\n"), printed);
}

/* status WORDS: answers with the lines of `dfwctl status` that have these words. */
static void search_status(char *words)
{
	const char *line;
	char *rest;

	dfwctl("status");
	rest = TEXT("%s", printed);
	while ((line = strsep(&rest, "\n")))
		if (strstr(line, words))
			ADD(&story.answers, "status: %s", strstr(line, words));
}

static void apply_file(char *name)
{
	run_dfwctl(TEXT("policy apply --force %s/platform/%s", host->folder, name));
}

static void wait_seconds(char *seconds)
{
	poll(NULL, 0, 1000 * atoi(seconds));
}

/* restart [KEY=VALUE..] */
static void restart_follower(char *settings)
{
	if (*settings)
		story.settings = settings;
	follow_free(&follow);
	open_follower(&follow);
	story.is_stopped = false;
}

static void stop_follower(char *words UNUSED)
{
	follow_free(&follow);
	prepare_follower(&follow);
	story.is_stopped = true;
}

/* hook GUEST [PATH], with that file as the standard input. */
static void run_hook(char *words)
{
	const char *guest = strsep(&words, " ");
	_cleanup_(follow_free) struct follow hook;
	int r;

	open_follower(&hook);
	hook.once = hook.one_guest = true;
	hook.hook_only = story.is_stopped;
	if (words)
		must(freopen(in_story(words), "re", stdin));
	r = hook.reader->guest(&hook, hook.state, guest);
	if (r == 0)
		r = follow_round(&hook);
	if (r < 0)
		ADD(&story.answers, "the hook fails: %s", failure_text(r));
	dict_for_each (outcome, &hook.vports.outcomes)
		if (!outcome->usable)
			ADD(&story.answers, "the hook fails: %s", outcome->warning.text);
}

/* cni DEVICE MEMBERS reports a pod's NIC as dfw-cni does. */
static void call_as_cni(char *words)
{
	const char *dev = strsep(&words, " ");
	const char *request =
		with_quotes(TEXT("{'container': 'c-%s', 'dev': '%s', 'ifindex': %u, %s}", dev, dev,
				 if_nametoindex(dev), words));
	_cleanup_close_ int fd = socket(AF_UNIX, SOCK_SEQPACKET, 0);
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	char answer[DFW_CNI_BYTES] = "";

	run_rounds();
	snprintf(address.sun_path, sizeof(address.sun_path), DFW_CNI_SOCKET, host->instance);
	CHECK(connect(fd, (struct sockaddr *)&address, sizeof(address)) == 0 &&
	      send(fd, request, strlen(request), 0) > 0);
	follow_round(&follow);
	CHECK(recv(fd, answer, sizeof(answer) - 1, MSG_DONTWAIT) > 0);
	if (!streq(answer, "{}"))
		ADD(&story.answers, "dfw-cni gets %s", answer);
}

static const struct {
	const char *name;
	void (*run)(char *words);
} commands[] = {
	{"edit", edit_file},	   {"rm", remove_file},	      {"grow", grow_file},
	{"device", add_device},	   {"unplug", unplug_device}, {"dfwctl", run_dfwctl},
	{"apply", apply_file},	   {"wait", wait_seconds},    {"restart", restart_follower},
	{"stop", stop_follower},   {"hook", run_hook},	      {"cni", call_as_cni},
	{"status", search_status},
};

static void run_command(char *words)
{
	const char *name = strsep(&words, " ");

	for (size_t i = 0; i < ARRAY_SIZE(commands); i++)
		if (streq(commands[i].name, name))
			return commands[i].run(words ? words : TEXT("%s", ""));
	host_fail(name);
}

/* ---- Stories --------------------------------------------------------------------------------- */

static void play_step(const char *line, FILE *out)
{
	char *rest = TEXT("%s", replaced(line, " ;; ", "\n")), *command;
	struct string_list result;

	story.answers.nr = 0;
	if (!story.is_stopped && (!follow.state || !reads_files()))
		restart_follower(TEXT("%s", ""));
	while ((command = strsep(&rest, "\n")) && *command)
		run_command(command);
	if (!story.is_stopped) {
		run_rounds();
		if (!CHECK(is_at_rest()))
			printf("# after the step %s\n", line);
	}
	if (!story.is_stopped && reads_files())
		check_new_reader();
	result = read_result();
	list_for_each (one, &result)
		*one = replaced(*one, CONTAINER_ID, "$ID");
	list_for_each (answer, &story.answers)
		fprintf(out, "> %s\n", replaced(*answer, in_story(""), ""));
	write_difference(out, &story.result, &result);
	story.result = result;
}

static void begin_story(const char *heading)
{
	char *settings = TEXT("%s ", heading);
	const char *platform = strsep(&settings, " ");

	story = (struct story){.settings = settings};
	for (size_t i = 0; i < ARRAY_SIZE(readers); i++)
		if (streq(readers[i]->name, platform))
			story.reader = readers[i];
	prepare_follower(&follow);
}

static void end_story(void)
{
	struct vport_info_list vports;

	stop_follower(NULL);
	follow.once = true;
	if (setup_leave(&follow) < 0)
		host_fail(failure_text(-EIO));
	vports = follow_all_vports(&follow, &recorded_arena);
	list_for_each (vport, &vports) {
		if (string_map_get(&vport->status.settings.tags, POLICY_QUARANTINE))
			CHECK(does(TEXT("unquarantine %s", vport->name)));
		CHECK(does(TEXT("vport del %s", vport->name)));
	}
	CHECK(host_forgets_vms());
	cleanup_close(&follow.lock);
	follow_free(&follow);
	list_for_each (name, &story.devices) {
		if (if_nametoindex(*name))
			kernel_remove_device(if_nametoindex(*name));
		poll(NULL, 0, 300);
	}
	directory_remove(in_story(""));
	unlink("/var/lib/dfw/t/rate-limits");
}

static void end_file(void)
{
	if (story.path)
		put_file(in_story(TAKE_PTR(story.path)), story.text);
}

static void take_line(const char *line, FILE *out)
{
	line = replaced(line, "$ID", CONTAINER_ID);
	if (strncmp(line, "=== ", 4) == 0) {
		begin_story(line + 4);
	} else if (streq(line, "===")) {
		end_story();
	} else if (strncmp(line, "--- ", 4) == 0) {
		end_file();
		story.path = line + 4;
		story.text = "";
	} else if (*line == '?') {
		end_file();
		play_step(line + strspn(line, "? "), out);
	} else if (reads_files() && strchr("{'", *line)) {
		story.text = TEXT("%s%s\n", story.text, replaced(line, "'", "\""));
	} else {
		story.text = TEXT("%s%s\n", story.text, line + strspn(line, "|"));
	}
}

int main(void)
{
	host_begin();
	if (!dfwd_start() || !enforces("default in drop\nprofile own { }\n") ||
	    !writes("/etc/dfw/token", "secret\n"))
		host_fail("no dfwd");
	world_is_sleepy = true;
	log_set_level(LOG_CRIT);
	for (size_t i = 0; i < ARRAY_SIZE(readers); i++) {
		TEST(text("%s: each step gives the recorded vports, guards, policy and warnings",
			  readers[i]->name))
		{
			check_recorded("selftests/data/platforms", readers[i]->name, take_line);
		}
	}
	return host_end();
}
