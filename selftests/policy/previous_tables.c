// SPDX-License-Identifier: GPL-2.0
/* The tables of the previous revision stay while a packet may still read them. */
#include <errno.h>

#include "loader/realise/revision.h"
#include "selftests/support/check.h"

static int grace_period_result;
static int nr_collections;

typeof(object_grace_period) __wrap_object_grace_period;
typeof(install_find_use) __wrap_install_find_use;
typeof(tables_collect) __wrap_tables_collect;

int __wrap_object_grace_period(const struct object *)
{
	return grace_period_result;
}

int __wrap_install_find_use(const struct realised *, struct index_use *)
{
	return 0;
}

int __wrap_tables_collect(const struct object *, const struct index_use *)
{
	nr_collections++;
	return 0;
}

int main(void)
{
	static struct realised realised = {.untidy = true};

	TEST("no table is freed if the grace period fails")
	{
		grace_period_result = -ENOMEM;
		CHECK_EQ(realise_tidy(&realised), -ENOMEM);
		CHECK_EQ(nr_collections, 0);
	}
	TEST("the next attempt frees them")
	{
		grace_period_result = 0;
		CHECK_EQ(realise_tidy(&realised), 0);
		CHECK_EQ(nr_collections, 1);
	}
	return check_done();
}
