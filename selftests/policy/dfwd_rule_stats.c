// SPDX-License-Identifier: GPL-2.0
/* Checks dfwd's rule statistics while large policies come and go. */
#include "selftests/support/dfwd_host.h"

#define RULES 75000 /* three policies have more than dfwd remembers */

/* Returns a malloc'd policy whose rules have names that begin with `letter`. */
static char *many_rules(char letter)
{
	char *text = NULL;
	size_t bytes;
	FILE *out = open_memstream(&text, &bytes);

	fprintf(out, "default in drop\ndefault out drop\ntier t {\n");
	for (int i = 0; i < RULES; i++)
		fprintf(out, "%c%d: allow in service tcp %d\n", letter, i, 1 + i % 45000);
	fprintf(out, "}\n");
	fclose(out);
	return text;
}

static size_t remembered(void)
{
	_cleanup_free_ char *name = host_text("/var/lib/dfw/%s/state.db", host->instance);

	return strtoul(string_or(host_sql(name, "SELECT count(*) FROM rule_hits"), ""), NULL, 10);
}

int main(void)
{
	host_begin();
	TEST("rules of the active policy are remembered, however many there were before")
	{
		for (int letter = 'a'; letter <= 'c'; letter++) {
			_cleanup_free_ char *policy = many_rules(letter);

			CHECK(dfwd_start());
			if (!CHECK(applies(policy)))
				printf("# %s\n", host->said);
			dfwd_end(SIGTERM);
		}
		CHECK(remembered() == RULES);
	}
	return host_end();
}
