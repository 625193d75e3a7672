// SPDX-License-Identifier: GPL-2.0
/* The commands for address feeds. An unprivileged child downloads and parses a list. dfwctl then
 * checks its size, and replaces the members that the feed has in its group. */
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include "common/base/addr.h"
#include "ctl/cli/client.h"
#include "ctl/cli/columns.h"
#include "ctl/cli/options.h"
#include "ctl/cli/output.h"
#include "common/base/file.h"
#include "common/encoding/list_file.h"
#include "libdfw/model/policy/policy_members.h"
#include "ops/groups/feeds.h"
#include "ops/groups/group_records.h"
#include "ops/rpc/instance.h"
#include "ops/status/status_records.h"
#include "common/system/http_client.h"
#include "common/system/privsep.h"
#include "policy/quota.h"

#define DOWNLOAD_BYTES (64U << 20)
#define DOWNLOAD_S     120L
#define RETRY_S	       3600U

/* A command's work on one feed. */
struct feed_job {
	const struct invocation *call;
	struct arena *arena;
	const char *name, *path;
	struct feed feed;
};

struct download {
	struct prefix_list list;
	bool may_be_cut;
};

static void download_free(struct download *download)
{
	prefix_list_free(&download->list);
}

/* ---- Downloading ----------------------------------------------------------------------------- */

/* Leaves out a last line without its end, of which a part may pass for another address. */
static size_t whole_lines(char *text, size_t bytes)
{
	char *last = memrchr(text, '\n', bytes);

	if (!last || strchr("[{", text[strspn(text, " \t\r\n")]))
		return bytes;
	last[1] = '\0';
	return (size_t)(last + 1 - text);
}

/* Runs in the child, whose exit closes the connection. */
static int download_list(const struct feed *feed, struct arena *arena, struct download *download)
{
	struct prefix_list *list = &download->list;
	const char *host = string_or(strstr(feed->url, "//"), feed->url);
	const char *path = strchrnul(host + strspn(host, "/"), '/'), *fault;
	const char *origin = arena_copy(arena, feed->url, (size_t)(path - feed->url));
	const struct http_config config = {.urls = &origin,
					   .nr_urls = 1,
					   .system_cas = true,
					   .use_proxy = true,
					   .redirects = true,
					   .checks_end = true,
					   .connect_ms = DOWNLOAD_S * 1000,
					   .longest = DOWNLOAD_BYTES};
	struct list_file file = {"download", list, GROUP_MEMBERS_MAX, .where = feed->where,
				 .field = feed->field};
	_cleanup_prefixes_ struct prefix_list holes = {};
	struct http_result got;
	struct http *http;

	if (http_open(&config, &http) < 0)
		return -EINVAL;
	got = http_fetch(http, path, NULL, DOWNLOAD_S * 1000, arena);
	if (got.error == -EMSGSIZE)
		return fail(-EINVAL, "the download is larger than %u MiB", DOWNLOAD_BYTES >> 20);
	if (got.error)
		return fail(-EINVAL, "the download failed: %s", got.text);
	if (got.status != 200)
		return fail(-EINVAL, "the download failed with HTTP status %ld", got.status);
	list_for_each (text, &feed->except)
		if (prefix_list_push_text(&holes, *text, &fault) < 0)
			return fail(-EINVAL, "--except: '%s' is invalid", *text);
	download->may_be_cut = got.may_be_cut;
	if (got.may_be_cut)
		got.nr = whole_lines((char *)got.body, got.nr);
	if (list_file_read(&file, (char *)got.body, got.nr) < 0)
		return -EINVAL;
	if (prefix_list_subtract(list, &holes, GROUP_MEMBERS_MAX) < 0)
		return fail(-EINVAL, "--except makes the list too long");
	return prefix_list_sort(list);
}

/* Runs in the child: sends the list as JSON, or an error and its text. */
static int serve_download(struct feed_job *job, int fd)
{
	struct download download = {};
	const char *text;
	int r;

	dup2(fd, STDIN_FILENO);
	closefrom(STDERR_FILENO + 1); /* above all, the sockets to the daemons */
	r = download_list(&job->feed, job->arena, &download);
	if (r < 0)
		text = failure_text(r);
	else
		text = json_dumps(json_pack("{s:o, s:b}", "list", prefix_list_json(&download.list),
					    "may_be_cut", download.may_be_cut),
				  0);
	return privsep_send(STDIN_FILENO, r, text, strlen(must_have((char *)text)));
}

static int fetch_list(struct feed_job *job, struct download *download)
{
	const struct timeval patience = {.tv_sec = 2 * DOWNLOAD_S};
	_cleanup_json_ json_t *json = NULL;
	_cleanup_free_ char *text = NULL;
	_cleanup_close_ int fd = -1;
	pid_t child = -1;
	size_t bytes;
	int error, r = privsep_fork("dfwfeed", &child, &fd);

	if (child == 0)
		_exit(r < 0 || serve_download(job, fd) < 0);
	if (r < 0)
		return r;
	setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience));
	r = privsep_receive(fd, DOWNLOAD_BYTES, &error, &text, &bytes);
	kill(child, SIGKILL);
	waitpid(child, NULL, 0);
	if (r < 0 || error)
		return fail(-EIO, "%.400s", string_or(text, "the download has crashed or hangs"));
	json = json_loadb(text, bytes, 0, NULL);
	download->may_be_cut = !json_is_false(json_object_get(json, "may_be_cut"));
	return prefix_list_read(&download->list, json_object_get(json, "list"), GROUP_MEMBERS_MAX);
}

/* ---- Applying -------------------------------------------------------------------------------- */

/* Fails if a size has more than halved or doubled, unless it has changed by at most `slack`. */
static int check_size(const char *unit, uint64_t before, uint64_t now, uint64_t slack)
{
	const uint64_t low = MIN(before, now);

	if (MAX(before, now) - low <= MAX(low, slack))
		return 0;
	return fail(-ERANGE,
		    "the list has changed sharply, from %ju to %ju %s; --any-size applies it",
		    (uintmax_t)before, (uintmax_t)now, unit);
}

static struct members_change change_of(const struct feed_job *job, const struct prefix_list *list)
{
	return (struct members_change){
		.name = arena_printf(job->arena, "%s@%s", job->feed.group, job->name),
		.members = encode_prefixes(job->arena, list),
		.force = {forced_checks(job->call)}};
}

/* Replaces the feed's members, or only adds to them. A host that is away is no failure, since the
 * cluster log has the change for it. Nor is a group that is gone, if the list is empty. */
static int send_list(struct feed_job *job, const struct prefix_list *list, bool replaces)
{
	const struct dfw_context context = {.instance = job->call->instance};
	const struct group_add_arguments request = {.common.change = change_of(job, list),
						    .replace = replaces};
	_cleanup_json_ json_t *reply = NULL, *unused = NULL;
	struct members_result result;
	const json_t *missing;
	size_t i;

	operation_call_typed(&context, OPERATION(group_add), job->arena, &request, &result, &reply);
	if (!list->nr && streq(json_text(reply, "code"), "no-group"))
		return 0;
	if (!json_object_get(reply, "result"))
		return fail(-EIO, "%s", json_text_or(reply, "error", "failed"));
	take_call_reply(job->call, reply, &unused);
	json_array_foreach (json_object_get(reply, "missing"), i, missing)
		if (!json_text(missing, "host"))
			return fail(-EINPROGRESS, "the list has not reached the other hosts");
	if (!job->call->json)
		printf("feed %s: %jd added, %jd removed, %zu in total%s\n", job->name,
		       (intmax_t)result.added.value, (intmax_t)result.removed.value, list->nr,
		       result.local ? ", only here: this is not an operator host" : "");
	return 0;
}

/* Returns the number of the feed's members that the list lacks, or -EIO by fail(). */
static int64_t count_dropped(struct feed_job *job, const struct prefix_list *list)
{
	const struct dfw_context context = {.instance = job->call->instance};
	const struct group_add_arguments request = {
		.common = {change_of(job, list), .dry_run = true}, .replace = true};
	_cleanup_json_ json_t *reply = NULL;
	struct members_result result;

	operation_call_typed(&context, OPERATION(group_add), job->arena, &request, &result, &reply);
	if (!json_object_get(reply, "result"))
		return fail(-EIO, "%s", json_text_or(reply, "error", "failed"));
	return result.removed.value;
}

/* An answer that may be cut off removes nothing, unless the operator vouches for it. */
static int apply_download(struct feed_job *job, const struct download *download)
{
	int64_t nr_dropped = 0;
	int r;

	if (download->may_be_cut && !given(job->call, "--any-size"))
		nr_dropped = count_dropped(job, &download->list);
	if (nr_dropped < 0)
		return -EIO;
	r = send_list(job, &download->list, nr_dropped == 0);
	if (r < 0 || nr_dropped == 0)
		return r;
	return fail(-ENODATA,
		    "the answer may be cut off, since it has no length and no close_notify of TLS: "
		    "%jd entries that it lacks stay; --any-size removes them",
		    (intmax_t)nr_dropped);
}

/* Downloads, checks and applies the list. On success job->feed describes it. */
static int refresh_feed(struct feed_job *job)
{
	_cleanup_(download_free) struct download download = {};
	const struct prefix_list *list = &download.list;
	struct feed *old = &job->feed, new = *old;
	int r = fetch_list(job, &download);

	if (r < 0)
		return r;
	if (!list->nr)
		return fail(-ENODATA, "the list is empty, or --where and --except leave nothing");
	new.entries = (uint32_t)list->nr;
	new.updated = new.tried;
	new.ipv4 = new.ipv6 = 0;
	list_for_each (prefix, list)
		if (addr_is_v4(&prefix->address))
			new.ipv4 += 1ULL << (DFW_ADDR_BITS - prefix->bits);
		else if (prefix->bits <= 48)
			new.ipv6 += 1ULL << (48 - prefix->bits);
	if (old->entries && !given(job->call, "--any-size") &&
	    (check_size("entries", old->entries, new.entries, 4) < 0 ||
	     check_size("IPv4 addresses", old->ipv4, new.ipv4, 65536) < 0 ||
	     check_size("IPv6 /48 networks", old->ipv6, new.ipv6, 65536) < 0))
		return -ERANGE;
	r = apply_download(job, &download);
	if (r == 0 || r == -EINPROGRESS)
		*old = new;
	return r;
}

/* ---- The commands ---------------------------------------------------------------------------- */

static int update_feed(struct feed_job *job)
{
	struct feed *feed = &job->feed;
	const uint32_t pause_s = feed->error ? MIN(feed->every_s, RETRY_S) : feed->every_s;
	const uint32_t now = (uint32_t)time(NULL);
	int r, saved = 0;

	if (given(job->call, "--due") && now >= feed->tried && now - feed->tried < pause_s)
		return 0;
	feed->tried = now;
	r = refresh_feed(job);
	feed->error = r < 0 ? arena_strdup(job->arena, failure_text(r)) : NULL;
	/* New settings are kept only once they have given a list. */
	if (feed->entries)
		saved = record_save(feed, job->path, feed);
	if (saved < 0)
		return fail_errno(saved, "cannot write %s", job->path);
	return r;
}

static int add_feed(struct feed_job *job)
{
	const struct invocation *call = job->call;
	const char *group = string_or(given_value(call, "--group"), POLICY_BLOCKED), *text;
	const int64_t every_ms = duration_value_ms(string_or(given_value(call, "--every"), "6h"));

	if (job->feed.entries && !streq(job->feed.group, group))
		return fail(-EINVAL, "it belongs to group %s: delete it first", job->feed.group);
	job->feed = (struct feed){group, call->arguments[1], given_value(call, "--where"),
				  given_value(call, "--field"),
				  .every_s = (uint32_t)MIN(every_ms / 1000, UINT32_MAX)};
	for (size_t n = 0; (text = given_nth(call, "--except", n)); n++)
		*list_push(job->arena, &job->feed.except) = text;
	return update_feed(job);
}

static int delete_feed(struct feed_job *job)
{
	const int r = send_list(job, &(struct prefix_list){}, true);

	if (r == 0 && unlink(job->path) < 0)
		return fail_errno(-errno, "%s", job->path);
	return r;
}

/* Locks and loads a feed, runs `work` on it, and prints its failure. */
static enum exit_status with_feed(const struct invocation *call, const char *name,
				  int (*work)(struct feed_job *job))
{
	_cleanup_arena_ struct arena arena = {};
	struct feed_job job = {call, &arena, .name = name};
	_cleanup_close_ int lock = -1;
	char folder[PATH_MAX];
	int r;

	if (streq(name, MEMBERS_LOADED) || begins_with(name, MEMBERS_LOADED "-"))
		return input_error("the name %s is reserved", name);
	if (check_instance(name))
		return input_error("a feed's name has at most 31 letters, digits, '_' and '-'");
	if (given(call, "--local"))
		return input_error("a feed applies to all hosts, and takes no --local");
	log_set_level(LOG_CRIT); /* keep fail() from printing the error */
	r = directory_make(state_path(call->instance, FEEDS_FOLDER, folder), 0700);
	lock = open(folder, O_RDONLY | O_CLOEXEC);
	if (r < 0 || flock(lock, LOCK_EX) < 0)
		return command_error("cannot write to %s: run this as root", folder);
	job.path = arena_printf(&arena, "%s/%s.json", folder, name);
	r = record_load(feed, job.path, &arena, &job.feed);
	if (r == 0 || work == add_feed)
		r = work(&job);
	else if (r == -ENOENT)
		return input_error("this host has no feed %s; see `dfwctl feed list`", name);
	if (r < 0)
		return command_error("feed %s: %s", name, failure_text(r));
	return EXIT_DONE;
}

static enum exit_status run_feed_add(const struct invocation *call)
{
	if (given(call, "--block") == given(call, "--group"))
		return input_error("feed add: give either --block or --group");
	return with_feed(call, given_argument(call), add_feed);
}

static enum exit_status run_feed_update(const struct invocation *call)
{
	_cleanup_arena_ struct arena arena = {};
	const struct feed_status_list feeds = feeds_status(call->instance, &arena);
	enum exit_status status = EXIT_DONE;

	if (geteuid() != 0)
		return command_error("feed update: run this as root");
	if (given_argument(call))
		return with_feed(call, given_argument(call), update_feed);
	list_for_each (feed, &feeds)
		if (with_feed(call, feed->name, update_feed) != EXIT_DONE)
			status = EXIT_FAILED;
	return status;
}

static enum exit_status run_feed_del(const struct invocation *call)
{
	return with_feed(call, given_argument(call), delete_feed);
}

static struct signature signature_of_feed_list(void)
{
	return (struct signature){&type_empty, &type_feed_status_list};
}

static enum exit_status run_feed_list(const struct invocation *call)
{
	static const struct column columns[] = {COLUMN("NAME"),	 COLUMN("HOST"),
						COLUMN("GROUP"), NUMBERS("ENTRIES"),
						NUMBERS("AGE"),	 COLUMN("ERROR")};
	const struct host_status_arguments arguments = {.skip_assertions = true};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);
	_cleanup_arena_ struct arena arena = {};
	struct host_status host;
	const enum exit_status status =
		command_invoke(host_status, call, &arena, &arguments, &host);

	if (status != EXIT_DONE)
		return status;
	if (call->json)
		return print_json(record_encode(feed_status_list, &host.dfwd.feeds));
	list_for_each (feed, &host.dfwd.feeds) {
		table_cell(table, COLOR_BOLD, "%s", feed->name);
		text_cell(table, string_or(feed->host, "(this)"));
		text_cell(table, feed->group);
		quantity_cell(table, feed->entries);
		duration_cell(table, feed->age_s * 1000LL);
		text_cell(table, feed->error);
	}
	return finish_table(table);
}

static const struct option_spec feed_add_options[] = {
	{.name = "--block", .help = "block the listed addresses"},
	VALUE_OPTION("--group", "GROUP", check_group, "add them to this group of the policy"),
	LIST_OPTIONS,
	VALUE_OPTION("--except", "ADDRESS", check_addresses, "leave these out", .repeats = true),
	DURATION_OPTION("--every", "DURATION", "the time between downloads (6h)"),
	FORCE_OPTION(CHECK_COVERED_VPORT, CHECK_LOCKOUT),
};

static const struct option_spec feed_update_options[] = {
	{.name = "--due", .help = "only if it is time, as dfw-feeds@.timer does"},
	{.name = "--any-size", .help = "apply a list whose size has changed sharply"},
	FORCE_OPTION(CHECK_COVERED_VPORT, CHECK_LOCKOUT),
};
static const struct option_spec feed_del_options[] = {LOCKOUT_OPTION};

const struct command feed_add_command = {
	.name = "feed add",
	.argument = {.name = "NAME", .help = "name of the feed", .check = check_utf8},
	.more = {.name = "URL", .help = "a list in text, CSV or JSON", .check = check_utf8},
	OPTIONS(feed_add_options),
	.help = "let a group or a block follow a URL",
	.audited = true,
	.run = run_feed_add,
};

const struct command feed_list_command = {
	.name = "feed list",
	.help = "the feeds of all live hosts, with their size and age",
	.details = "The URLs are not shown, since they may contain secrets.",
	.signature = signature_of_feed_list,
	.anywhere = true,
	.run = run_feed_list,
};

const struct command feed_update_command = {
	.name = "feed update",
	.argument = {.name = "NAME", .help = "a feed (all)", .check = check_utf8, .optional = true},
	OPTIONS(feed_update_options),
	.help = "download this host's feeds now",
	.details = "A failed, empty or sharply changed download keeps the last list.",
	.run = run_feed_update,
};

const struct command feed_del_command = {
	.name = "feed del",
	.argument = {.name = "NAME", .help = "name of the feed", .check = check_utf8},
	OPTIONS(feed_del_options),
	.help = "remove a feed and its addresses",
	.audited = true,
	.run = run_feed_del,
};
