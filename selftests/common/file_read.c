// SPDX-License-Identifier: GPL-2.0
/* Tests the reading of whole files. */
#include <errno.h>

#include "selftests/support/check.h"
#include "common/base/file.h"

int main(void)
{
	TEST("a file of /proc is read, although its size is 0")
	{
		_cleanup_free_ char *text = NULL;
		size_t bytes = 0;

		CHECK(file_read("/proc/sys/kernel/random/boot_id", 64, &text, &bytes) == 0);
		CHECK(bytes == 37 && text[36] == '\n' && text[37] == '\0');
	}
	TEST("a file that is too long is refused")
	{
		_cleanup_free_ char *text = NULL;
		size_t bytes;

		CHECK(file_read("/proc/self/exe", 64, &text, &bytes) == -EFBIG);
	}
	return check_done();
}
