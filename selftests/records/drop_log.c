// SPDX-License-Identifier: GPL-2.0
/* Checks how the vports share the records of dropped packets. */
#include <unistd.h>

#include "libdfw/pins/drop_log.h"
#include "libdfw/pins/event_text.h"
#include "selftests/support/check.h"
#include "common/base/util.h"

static char path[] = "/tmp/dfw-drops.XXXXXX";
static struct drop_log *drops;

struct tally {
	size_t nr;
	uint64_t last;
	bool disordered;
};

static void add(uint32_t slot, size_t nr)
{
	const struct dfw_packet_event packet = {.event.slot = slot};
	char name[16];
	const struct event_view view = {.packet = &packet, .time_us = 1, .vport = name, .rule = ""};

	snprintf(name, sizeof(name), "vm%u", slot);
	while (nr--)
		drop_log_add(drops, &view, false);
}

static int count(const struct drop_record *record, void *data)
{
	struct tally *tally = data;

	tally->disordered |= record->sequence <= tally->last;
	tally->last = record->sequence;
	tally->nr++;
	return 0;
}

/* Returns the number of the vport's records, or of all. 0: they are out of order. */
static size_t kept(const char *vport)
{
	struct tally tally = {};

	drop_log_read(path, &(struct drop_filter){.vport = vport}, count, &tally,
		      &(struct unlisted_drops){});
	return tally.disordered ? 0 : tally.nr;
}

static bool is_mapped(void)
{
	_cleanup_(cleanup_fclose) FILE *maps = fopen("/proc/self/maps", "re");
	char line[512];

	while (maps && fgets(line, sizeof(line), maps))
		if (strstr(line, path))
			return true;
	return false;
}

int main(void)
{
	close(mkstemp(path));
	TEST("a flood displaces only its own records, also after a restart")
	{
		CHECK(drop_log_create(path, &drops) == 0);
		add(1, 100);
		add(2, 3 * DROP_LOG_RECORDS);
		CHECK(kept("vm1") == 100 && kept(NULL) == DROP_LOG_RECORDS);
		drop_log_close(drops);
		CHECK(drop_log_create(path, &drops) == 0);
		add(2, DROP_LOG_RECORDS);
		add(1, 5);
		CHECK(kept("vm1") == 105 && kept(NULL) == DROP_LOG_RECORDS);
	}
	TEST("floods at many vports share the rest")
	{
		for (uint32_t slot = 3; slot < 42; slot++)
			add(slot, 2000);
		CHECK(kept("vm1") == 105 && kept("vm2") > 300 && kept("vm41") > 300);
	}
	TEST("closing the log unmaps its file")
	{
		CHECK(is_mapped());
		drop_log_close(drops);
		CHECK(!is_mapped());
	}
	unlink(path);
	return check_done();
}
