// SPDX-License-Identifier: GPL-2.0
/* A seed decides a whole run of a cluster, see selftests/support/world/world.h. */
#include <limits.h>

#include "selftests/support/check.h"

#define STEPS 12

/* Runs world_hosts. Returns the hash of its trace, or 0 if it fails. */
static unsigned long long trace_of(int seed, int steps)
{
	static const char mark[] = "# trace ";
	unsigned long long hash = 0;
	char line[PATH_MAX];
	FILE *output;

	snprintf(line, sizeof(line), "'%s/selftests/unit/world_hosts' %d %d",
		 getenv("DFW_BUILD") ?: "build", seed, steps);
	output = popen(line, "re");
	if (!output)
		return 0;
	while (fgets(line, sizeof(line), output)) {
		if (strncmp(line, mark, strlen(mark)) == 0)
			hash = strtoull(line + strlen(mark), NULL, 16);
		if (line[0] == '#')
			fputs(line, stdout);
	}
	return pclose(output) == 0 ? hash : 0;
}

int main(void)
{
	TEST("the same seed repeats every turn and every message")
	{
		const unsigned long long first = trace_of(1, STEPS);

		CHECK(first && trace_of(1, STEPS) == first);
	}
	TEST("another seed gives another run, even without random steps")
	{
		const unsigned long long first = trace_of(2, 0), other = trace_of(3, 0);

		CHECK(first && other && first != other);
	}
	return check_done();
}
