// SPDX-License-Identifier: GPL-2.0
/* Gets the tenants' quota usage for the metrics. Measuring it means compiling their rules, which
 * this program never does. So it runs the dfwctl that is installed beside its own executable. */
#include <libgen.h>
#include <sys/mman.h>

#include "clock.h"
#include "libdfw/system/tool.h"
#include "quotas.h"

/* a result is cached for this multiple of the time that it took to measure */
#define KEEP_FACTOR 20

static int measure_quotas(struct arena *arena, const char *instance, struct quota_use_list *uses)
{
	_cleanup_free_ char *self = realpath("/proc/self/exe", NULL);
	_cleanup_close_ int fd = memfd_create("quota", MFD_CLOEXEC);
	_cleanup_fclose_ FILE *output = NULL;
	_cleanup_json_ json_t *rows = NULL;
	const char *dfwctl;

	if (!self || fd < 0)
		return -errno;
	dfwctl = arena_printf(arena, "%s/dfwctl", dirname(self));
	if (tool_run(WORDS(dfwctl, "-i", instance, "-j", "quota"), -1, fd) != 0)
		return -EIO;
	output = must_have(fdopen(TAKE_FD(fd), "r"));
	if (fseek(output, 0, SEEK_SET) < 0)
		return -errno;
	rows = json_loadf(output, 0, NULL);
	return record_decode(quota_use_list, rows, arena, uses);
}

const struct quota_use_list *read_quotas(const char *instance)
{
	static struct quota_use_list uses;
	static uint64_t expires_ns;
	static struct arena arena;
	const uint64_t begin_ns = monotonic_ns();
	int r;

	if (begin_ns < expires_ns)
		return &uses;
	arena_free(&arena);
	r = measure_quotas(&arena, instance, &uses);
	if (r < 0) {
		log_errno(r, "cannot run `dfwctl quota`");
		uses = (struct quota_use_list){};
	}
	expires_ns = begin_ns + KEEP_FACTOR * (monotonic_ns() - begin_ns);
	return &uses;
}
