// SPDX-License-Identifier: GPL-2.0
#include <stdbool.h>
#include <string.h>

#include "policy/language/words.h"
#include "suggest.h"

void guess_try(struct guess *guess, const char *candidate)
{
	size_t len = strlen(guess->word);
	size_t distance = edit_distance(guess->word, candidate);
	/* A prefix such as "--prof" counts as near, too. */
	bool begun = len >= 2 && strncmp(candidate, guess->word, len) == 0;

	if (begun)
		distance = 1;
	if (distance <= (len < 4 ? 1 : len / 3 + 1) && distance < guess->distance) {
		guess->best = candidate;
		guess->distance = distance;
	}
}
