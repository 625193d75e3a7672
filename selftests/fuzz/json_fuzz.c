// SPDX-License-Identifier: GPL-2.0
/* Fuzzes the reader and the writer of compact JSON, which must agree with jansson. */
#include "selftests/unit/json_twins.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	if (!converts_like_jansson((const char *)data, size, JSON_ALLOW_NUL) ||
	    !converts_like_jansson((const char *)data, size, JSON_DECODE_ANY))
		abort();
	return 0;
}
