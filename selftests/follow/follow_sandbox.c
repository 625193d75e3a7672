// SPDX-License-Identifier: GPL-2.0
/* The follower of Proxmox VE reads valid files while its sandbox fails. */
#include <sys/socket.h>

#include "selftests/support/check.h"
#include "common/base/file.h"
#include "follow/core/loop.h"
#include "common/system/sandbox.h"

#define ENABLED "[OPTIONS]\nenable: 1\n"
#define ALWAYS	1000

static const struct victim {
	const char *object;
	const char *port; /* only its rules have this one */
	int nr_jobs;	  /* how often they go through the sandbox */
} guest = {"guest 100", "47110", 3}, node = {"node a", "47120", 2};

static char folder[] = "/tmp/dfw-follow-XXXXXX";
static const char *failing_port;
static int nr_to_pass, nr_to_fail;

ssize_t __real_send(int fd, const void *data, size_t bytes, int flags);
ssize_t __wrap_send(int fd, const void *data, size_t bytes, int flags);

ssize_t __wrap_send(int fd, const void *data, size_t bytes, int flags)
{
	if (nr_to_fail && memmem(data, bytes, failing_port, strlen(failing_port)) &&
	    nr_to_pass-- <= 0) {
		nr_to_fail--;
		shutdown(fd, SHUT_RDWR);
	}
	return __real_send(fd, data, bytes, flags);
}

static void write_files(void)
{
	static const char *const folders[] = {"firewall", "nodes", "nodes/a",
					      "nodes/a/qemu-server"};
	static const struct string_entry files[] = {
		{"firewall/cluster.fw", ENABLED},
		{"firewall/100.fw", ENABLED "[RULES]\nIN ACCEPT -p tcp -dport 47110\n"},
		{"nodes/a/host.fw", "[RULES]\nIN ACCEPT -p tcp -dport 47120\n"},
		{"nodes/a/qemu-server/100.conf",
		 "net0: virtio=52:54:00:00:00:01,bridge=vmbr0,firewall=1\n"},
	};
	_cleanup_arena_ struct arena arena = {};

	must_have(mkdtemp(folder));
	for (size_t i = 0; i < ARRAY_SIZE(folders); i++)
		if (directory_make(arena_printf(&arena, "%s/%s", folder, folders[i]), 0700) < 0)
			abort();
	for (size_t i = 0; i < ARRAY_SIZE(files); i++)
		if (file_replace(arena_printf(&arena, "%s/%s", folder, files[i].key),
				 files[i].value, strlen(files[i].value)) < 0)
			abort();
}

/* Starts a follower, and returns the result of its first reading. */
static int start(struct follow *follow, const struct victim *victim, int job, int failures)
{
	failing_port = victim->port;
	nr_to_pass = job;
	nr_to_fail = failures;
	follow->reader = &proxmox_follower;
	follow->once = true;
	tags_add(&follow->arena, &follow->settings, "folder", folder);
	tags_add(&follow->arena, &follow->settings, "node", "a");
	CHECK(proxmox_follower.open(follow, &follow->state) == 0);
	return follow_read(follow);
}

static bool has_rules(const struct follow *follow, const struct victim *victim)
{
	const struct tracked_object *object = dict_get(&follow->objects, victim->object);

	list_for_each (tier, &object->policy->tiers)
		list_for_each (rule, &tier->rules)
			if (strstr(rule->text, victim->port))
				return true;
	return false;
}

static void check_one_failure(const struct victim *victim)
{
	for (int job = 0; job < victim->nr_jobs; job++) {
		_cleanup_(follow_free) struct follow follow = FOLLOW_INIT;

		CHECK(start(&follow, victim, job, 1) == 0 && nr_to_fail == 0);
		CHECK(has_rules(&follow, victim));
	}
}

int main(int argc, char **argv)
{
	(void)argc;
	sandbox_init(argv);
	log_set_level(LOG_CRIT);
	write_files();
	TEST("one failure of the sandbox denies nobody")
	{
		check_one_failure(&guest);
		check_one_failure(&node);
	}
	TEST("a guest whose file always fails is denied alone, and is tried again after a pause")
	{
		for (int job = 0; job < guest.nr_jobs; job++) {
			_cleanup_(follow_free) struct follow follow = FOLLOW_INIT;

			CHECK(start(&follow, &guest, job, ALWAYS) == 0);
			CHECK(!has_rules(&follow, &guest) && has_rules(&follow, &node));
			CHECK(follow.round.retry_ns);
			follow.round.retry_ns = UINT64_MAX;
			CHECK(follow_read(&follow) == 0 && nr_to_fail == ALWAYS - 3);
			nr_to_fail = 0;
			follow.round.retry_ns = 1;
			CHECK(follow_read(&follow) == 0 && has_rules(&follow, &guest));
			CHECK(!follow.round.retry_ns);
		}
	}
	TEST("nothing is offered until the node's own rules are read")
	{
		for (int job = 0; job < node.nr_jobs; job++) {
			_cleanup_(follow_free) struct follow follow = FOLLOW_INIT;

			CHECK(start(&follow, &node, job, ALWAYS) == -ECHILD);
			CHECK(follow_read(&follow) == -ECHILD);
			nr_to_fail = 0;
			CHECK(follow_read(&follow) == 0 && has_rules(&follow, &node));
		}
	}
	directory_remove(folder);
	return check_done();
}
