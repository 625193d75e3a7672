// SPDX-License-Identifier: GPL-2.0
/*
 * Checks that the daemons' memory and dfwsyncd's files stop growing while vports, policies, blocks
 * and tokens come and go. dfwsyncd holds the cluster log in memory, and a checkpoint cuts it
 * back after 4,096 new entries. So the test compares the sizes right after successive checkpoints.
 * All daemons of the three hosts share one heap.
 */
#include <ftw.h>
#include <malloc.h>
#include <sys/param.h>

#include "ops/rpc/operation.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"

#define CHECKPOINTS	       7
#define CHECKPOINT_INTERVAL    4096
#define POLICIES_KEPT	       256 /* LOG_POLICIES of sync/entries.h */
#define RECORDS_PER_ROUND      125
#define VPORTS_PER_BATCH       40
#define RELEASE_MS	       150000	 /* a deleted vport's state is kept for two minutes */
#define VPORT_SLACK_BYTES      2560UL	 /* the simulated kernel keeps about 1,400 for its maps */
#define CHECKPOINT_SLACK_BYTES (1 << 20) /* 30 bytes per entry and host */
#define WAL_MAX_BYTES	       (12 << 20)
#define SYNC_FOLDER	       "/var/lib/dfw/t/sync"

struct usage {
	json_int_t entries;
	size_t heap_bytes;
	size_t disk_bytes;
};

static size_t disk_bytes;

static bool runs(char *command)
{
	const bool done = does(command);

	free(command);
	return done;
}

static bool applies_new_policy(void)
{
	static int number;
	_cleanup_free_ char *policy = host_text("r%05d: allow in service tcp 7000\n", ++number);

	return writes(POLICY_FILE, policy) && does("policy apply " POLICY_FILE);
}

/* Sets a cluster log entry, or deletes it if `content` is NULL. That takes far less time than a
 * command that dfwd must carry out. */
static bool sets_record(int round, int number, json_t *content)
{
	_cleanup_json_ json_t *reply = NULL;
	json_t *arguments = json_pack("{s:s, s:o, s:o*}", "kind", "filler", "key",
				      json_sprintf("%05d-%d", round, number), "content", content);

	return operation_call(&(struct dfw_context){.instance = "t"}, OPERATION(cluster_log_append),
			      arguments, &reply) == DFW_DONE;
}

/* Each round uses new names and addresses, so anything that is kept per name accumulates. */
static bool churns(void)
{
	static int round;
	bool done = applies_new_policy();

	round++;
	done &= runs(host_text(
		"vport add v%1$03d --ip 10.78.0.%1$d --mac 02:00:00:01:00:%1$02x --tag run=%1$d",
		round));
	done &= runs(host_text("token add t%03d --role viewer", round));
	done &= runs(host_text("block 198.51.100.%d", round));
	for (int i = 0; i < RECORDS_PER_ROUND; i++)
		done &= sets_record(round, i, json_object()) && sets_record(round, i, NULL);
	done &= runs(host_text("unblock 198.51.100.%d", round));
	done &= runs(host_text("token revoke t%03d", round));
	done &= runs(host_text("vport del v%03d", round));
	done &= runs(host_text("vm forget v%03d", round));
	return done;
}

/* A write-ahead log keeps its largest size so far, which depends on timing. So it has a limit of
 * its own, and -1 is returned if it exceeds that. */
static int add_file_size(const char *path, const struct stat *file, int type)
{
	if (strstr(path, ".db-wal"))
		return file->st_size > WAL_MAX_BYTES ? -1 : 0;
	if (type == FTW_F)
		disk_bytes += (size_t)file->st_size;
	return 0;
}

/* Leaves out SQLite's page caches, which fill slowly up to their limit of 2 MB each. */
static size_t heap_in_use(void)
{
	const struct mallinfo2 heap = mallinfo2();
	int cached, peak;

	sqlite3_status(SQLITE_STATUS_PAGECACHE_OVERFLOW, &cached, &peak, false);
	return heap.uordblks + heap.hblkhd - (size_t)cached;
}

/* Runs rounds until the cluster log shrinks, and then measures. */
static bool passes_checkpoint(struct usage *after)
{
	struct usage peak = {};

	for (;;) {
		if (!churns())
			return false;
		after->entries = number_of("-j cluster status", "entries");
		if (after->entries < peak.entries)
			break;
		if (after->entries > 2 * CHECKPOINT_INTERVAL)
			return false;
		peak = (struct usage){.entries = after->entries, .heap_bytes = heap_in_use()};
	}
	poll(NULL, 0, 10000);
	after->heap_bytes = heap_in_use();
	disk_bytes = 0;
	for (int i = 0; i < HOSTS; i++) {
		_cleanup_free_ char *folder = host_text("%s" SYNC_FOLDER, hosts[i].folder);

		if (ftw(folder, add_file_size, 4) != 0)
			return false;
	}
	after->disk_bytes = disk_bytes;
	printf("# checkpoint: %lld to %lld entries, heap %zu to %zu KiB, files %zu KiB\n",
	       peak.entries, after->entries, peak.heap_bytes >> 10, after->heap_bytes >> 10,
	       disk_bytes >> 10);
	return true;
}

static void test_checkpoints(void)
{
	TEST("memory and files return to the same size after each checkpoint")
	{
		struct usage after[CHECKPOINTS] = {}, *last = &after[CHECKPOINTS - 1], steady = {};

		/* Checkpoints keep the newest policies. Fill that history first. */
		for (int i = 0; i < POLICIES_KEPT; i++)
			CHECK(applies_new_policy());
		for (int i = 0; i < CHECKPOINTS; i++)
			CHECK(passes_checkpoint(&after[i]));
		/* The sizes rise until the third checkpoint, and then vary by about a megabyte. */
		steady.heap_bytes = MAX(after[2].heap_bytes, after[3].heap_bytes);
		steady.disk_bytes = MAX(after[2].disk_bytes, after[3].disk_bytes);
		CHECK(last->entries < CHECKPOINT_INTERVAL);
		CHECK(last->heap_bytes < steady.heap_bytes + CHECKPOINT_SLACK_BYTES);
		CHECK(last->disk_bytes < steady.disk_bytes + CHECKPOINT_SLACK_BYTES);
	}
}

/* Adds and deletes vports, waits until the hosts have released their state, and measures. The VMs
 * of the first batch return in the second, since a new one takes an entry of the cluster log. */
static size_t heap_after_vports(int batch)
{
	for (int i = 1; i <= VPORTS_PER_BATCH; i++) {
		CHECK(runs(host_text("vport add b%2$d --ip 10.79.%1$d.%2$d --mac "
				     "02:00:00:02:00:%2$02x %3$s",
				     batch, i, batch ? "" : "--tag run=1")));
		poll(NULL, 0, 300);
		CHECK(runs(host_text("vport del b%d", i)));
	}
	poll(NULL, 0, RELEASE_MS);
	printf("# batch %d of vports: heap %zu KiB\n", batch, heap_in_use() >> 10);
	return heap_in_use();
}

static void test_vports(void)
{
	TEST("deleted vports do not accumulate in memory")
	{
		const size_t before = heap_after_vports(0);

		CHECK(heap_after_vports(1) < before + VPORTS_PER_BATCH * VPORT_SLACK_BYTES);
	}
}

int main(void)
{
	cluster_begin();
	world_is_sleepy = true;
	on(0);
	test_vports();
	if (!check_quickly())
		test_checkpoints();
	return cluster_end();
}
