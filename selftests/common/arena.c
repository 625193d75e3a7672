// SPDX-License-Identifier: GPL-2.0
/* The limits of an arena's arrays and lists. */
#include <errno.h>

#include "selftests/support/check.h"
#include "common/base/arena.h"

struct page {
	char bytes[4096];
};

struct request {
	struct arena arena;
	size_t nr;
};

[[nodiscard]] static int allocate(void *data)
{
	struct request *request = data;

	arena_new(&request->arena, struct page, request->nr);
	return 0;
}

[[nodiscard]] static int try_pages(size_t nr)
{
	struct request request = {.nr = nr};
	const int r = arena_try(allocate, &request);

	arena_free(&request.arena);
	return r;
}

int main(void)
{
	TEST("an array whose size overflows counts as a lack of memory")
	{
		constexpr size_t wraps_to_zero = SIZE_MAX / sizeof(struct page) + 1;

		CHECK_EQ(try_pages(2), 0);
		CHECK_EQ(try_pages(wraps_to_zero), -ENOMEM);
		CHECK_EQ(try_pages(wraps_to_zero + 2), -ENOMEM);
	}
	TEST("a list of borrowed items grows into the arena, and leaves their neighbours alone")
	{
		_cleanup_arena_ struct arena arena = {};
		int numbers[] = {1, 2, 3};
		LIST_OF(int) list = {LIST_ITEMS(numbers, 2)};

		*list_push(&arena, &list) = 7;
		CHECK_EQ(list.nr, 3);
		CHECK_EQ(list.items[1], 2);
		CHECK_EQ(list.items[2], 7);
		CHECK_EQ(numbers[2], 3);
	}
	return check_done();
}
