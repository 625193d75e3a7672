// SPDX-License-Identifier: GPL-2.0
/* The order in which dfwd's queue of policy requests runs its calls, with real sandboxes. */
#include <sys/eventfd.h>

#include "selftests/support/check.h"
#include "common/base/clock.h"
#include "loader/change/policies.h"
#include "loader/serve/policy_queue.h"
#include "common/system/sandbox.h"

static struct arena arena;
static struct policy_queue queue;
static uint32_t input;	     /* of each compile; all other calls change it */
static uint64_t compiled_ns; /* when a sandbox has made the latest reply */
static bool was_attempted;
static char ended[256]; /* the first letter of each ended call's user; '!' for a failure */

static void code_input(struct codec *codec, void *data)
{
	codec_plain(codec, *(uint32_t *)data);
}

static void code_output(struct codec *codec, void *data)
{
	code_input(codec, data);
	codec_plain(codec, compiled_ns);
}

static bool echo_input(struct codec *request, struct codec *reply)
{
	code_input(request, &input);
	compiled_ns = monotonic_ns();
	code_output(reply, &input);
	return true;
}

static void attempt(struct control_call *call)
{
	const struct sandbox_request request = {echo_input, code_input, code_output,
						.data = &input};
	int r = 0;

	was_attempted = true;
	if (strstr(call->operation->name, "policy"))
		r = sandbox_run(&request, NULL);
	else
		input++;
	if (r == 0)
		control_done(call, NULL);
	else if (r != -EINPROGRESS)
		control_failed_errno(call, r);
}

static void respond(const struct control_call *call, const struct rpc_reply *reply)
{
	ended[strlen(ended)] = reply->status == DFW_DONE ? call->request->by[0] : '!';
}

static int admit(const struct control_call *call)
{
	(void)call;
	return 0;
}

/* Takes the reference of `arguments`, which may be NULL. NAME@HOST/ID is a user of the API. */
static bool submits(const char *by, const char *operation, json_t *arguments)
{
	static const struct rpc_service service = {.admit = admit};
	const struct rpc_request request = {
		.command = operation,
		.arguments = arena_take_json(&arena, arguments),
		.by = by,
		.user = strchr(by, '/') ? arena_copy(&arena, by, strcspn(by, "@")) : NULL};
	struct control_call *call = must_have(malloc(sizeof(*call)));

	*call = (struct control_call){.service = &service,
				      .respond = respond,
				      .request = &request,
				      .operation = operation_find(operation)};
	if (policy_queue_submit(&queue, call) == 0)
		return true;
	free(call);
	return false;
}

static void turn(void)
{
	poll(NULL, 0, 1);
	policy_queue_turn(&queue);
}

/* Runs all calls, and returns the order in which they have ended. */
static const char *drain(void)
{
	const char *order;

	while (queue.first)
		turn();
	order = arena_strdup(&arena, ended);
	memset(ended, 0, sizeof(ended));
	return order;
}

/* Returns how many dry runs of this user the queue takes. */
static int fill(const char *by)
{
	int nr = 0;

	while (submits(by, "policy-flows", NULL))
		nr++;
	return nr;
}

static void test_shares(void)
{
	TEST("users who fill their shares leave places for other users, and these for root")
	{
		CHECK(fill("ann@h1/1") == 8 && fill("ann@h2/2") == 0);
		for (int i = 0; i < 27; i++)
			CHECK(fill(arena_printf(&arena, "u%d@example.org@h1/3", i)) ==
			      (i < 3 ? 8 : 1));
		CHECK(fill("bob@h1/4") == 0 && fill("root@h1") == 8);
		policy_queue_cancel(&queue, NULL);
		CHECK(strlen(drain()) == 64);
	}
	TEST("users take turns")
	{
		for (int i = 0; i < 3; i++)
			CHECK(submits("ann@h1/1", "policy-flows", NULL));
		CHECK(submits("bob@h1/4", "policy-flows", NULL) && streq(drain(), "abaa"));
	}
}

static void starve_an_apply(void)
{
	CHECK(submits("apply", "policy-write", NULL));
	while (queue.first && !policy_queue_defers_changes(&queue)) {
		input++;
		turn();
	}
}

static json_t *logged_change(const char *group)
{
	return json_pack("{s:[{s:s}]}", "groups", "group", group);
}

static void test_urgency(void)
{
	TEST("changes wait for a starved apply, but a quarantine and a block do not")
	{
		starve_an_apply();
		submits("vport", "vport-set", NULL);
		submits("member", "members-add", json_pack("{s:s}", "name", "web"));
		submits("quarantine", "quarantine", NULL);
		submits("block", "members-add", json_pack("{s:s}", "name", POLICY_BLOCKED));
		submits("follower", "vport-set",
			json_pack("{s:{s:s}}", "tag_changes", POLICY_QUARANTINE, "fault"));
		submits("cluster", "link-change", logged_change(POLICY_BLOCKED));
		CHECK(streq(drain(), "qbfcavm"));
	}
	TEST("...nor does a migration, which still comes after the earlier news of vports")
	{
		starve_an_apply();
		submits("news", "link-remote-vports", NULL);
		CHECK(!ended[0]);
		submits("migration", "link-vport-activate", NULL);
		CHECK(streq(drain(), "nma"));
	}
	TEST("members from the cluster log wait, but not beyond its next change or generation")
	{
		starve_an_apply();
		submits("member", "link-change", logged_change("web"));
		CHECK(streq(drain(), "am"));
		starve_an_apply();
		submits("member", "link-change", logged_change("web"));
		submits("empty", "link-change", NULL);
		submits("member", "link-change", logged_change("web"));
		CHECK(streq(ended, "me"));
		submits("flip", "link-policy-flip", NULL);
		CHECK(streq(ended, "mem"));
		drain();
	}
	TEST("a cluster's rollback cancels the running step, and another generation waits for it")
	{
		submits("flip", "link-policy-flip", NULL);
		submits("prepare", "link-policy-prepare", NULL);
		CHECK(streq(drain(), "fp"));
		input++;
		submits("flip", "link-policy-flip", NULL);
		turn();
		submits("rollback", "link-policy-prepare",
			json_pack("{s:s}", "cause", "rollback to 1"));
		CHECK(streq(drain(), "!r"));
	}
}

/* Runs a call, and returns whether a sandbox has worked for it. */
static bool compiles(const char *operation)
{
	const uint64_t begin_ns = monotonic_ns();

	CHECK(submits("root", operation, NULL) && streq(drain(), "r"));
	queue.rollout_expires_ns = UINT64_MAX;
	return compiled_ns >= begin_ns;
}

static void test_rollout(void)
{
	TEST("the steps of a generation compile it once, and its activation ends the sharing")
	{
		CHECK(compiles("policy-probe") && compiles("policy-flows"));
		CHECK(!compiles("link-policy-prepare") && !compiles("link-policy-flip"));
		CHECK(compiles("link-policy-prepare"));
	}
	TEST("...also on the writer, which checks it first")
	{
		queue.rollout_expires_ns = 0;
		CHECK(compiles("link-policy-check") && !compiles("link-policy-prepare"));
	}
	TEST("...but again after a change of vports, or a long wait")
	{
		submits("vport", "vport-set", NULL);
		CHECK(streq(drain(), "v") && compiles("link-policy-flip"));
		CHECK(compiles("link-policy-prepare"));
		queue.rollout_expires_ns = 0;
		CHECK(compiles("link-policy-flip"));
	}
}

static void test_starvation(void)
{
	TEST("urgent changes interrupt each compile of an apply, however often it starts over")
	{
		CHECK(submits("apply", "policy-write", NULL));
		for (; queue.first; input++)
			turn();
		CHECK(streq(drain(), "!"));
	}
	TEST("other writes wait for an apply that has had to start over")
	{
		starve_an_apply();
		CHECK(submits("follower", "follower-write", NULL) && streq(drain(), "af"));
	}
}

int main(int argc, char **argv)
{
	static const struct instance instance = {.config.compiler = {256, 600}};
	static const struct policies policies = {.instance = &instance};
	struct loop loop = {};

	(void)argc;
	sandbox_init(argv);
	log_set_level(LOG_CRIT);
	/* The loop always has other work, so each compile is suspended. */
	if (loop_open(&loop) < 0 || loop_add(&loop, eventfd(1, 0), EPOLLIN, NULL, NULL) < 0)
		return EXIT_FAILURE;
	queue = (struct policy_queue){.loop = &loop, .policies = &policies, .attempt = attempt};
	test_shares();
	test_urgency();
	test_rollout();
	test_starvation();
	loop_close(&loop);
	arena_free(&arena);
	return check_done();
}
