// SPDX-License-Identifier: GPL-2.0
/* Random changes of a dictionary, against an array. */
#include "selftests/support/check.h"
#include "common/base/dict.h"
#include "selftests/support/classifier/random.h"

#define KEYS 100

static int added_at[KEYS]; /* the twin: the step that has added the key, or 0 */
static size_t nr_owned;

static void release(void *value)
{
	(void)value;
	nr_owned--;
}

int main(void)
{
	TEST("entries are found, stay in the order of insertion, and are released once")
	{
		DICT_OF(int) dict = {};

		for (int step = 1; step < 20000 && check_state.ok; step++) {
			const uint32_t i = below(KEYS);
			size_t nr = 0;
			int last = 0;
			char key[16];

			snprintf(key, sizeof(key), "%u", i);
			CHECK(dict_get(&dict, key) == (added_at[i] ? &added_at[i] : NULL));
			CHECK(dict_put_owned(&dict, key, &added_at[i], release) == !added_at[i]);
			nr_owned++;
			if (!added_at[i])
				added_at[i] = step;
			dict_for_each (value, &dict) {
				CHECK(*value > last && value == &added_at[atoi(dict_key(value))]);
				last = *value;
				if (one_in(KEYS) && CHECK(dict_remove(&dict, dict_key(value))))
					*value = 0;
				else
					nr++;
			}
			CHECK(nr == dict_size(&dict) && nr == nr_owned);
		}
		dict_clear(&dict);
		CHECK(nr_owned == 0 && !dict_remove(&dict, "1"));
	}
	return check_done();
}
