// SPDX-License-Identifier: GPL-2.0
/* Checks the reader and the writer of compact JSON against jansson. */
#include "selftests/support/classifier/random.h"
#include "selftests/unit/check.h"
#include "selftests/unit/json_twins.h"

#define ROUNDS 20000

static const char *const samples[] = {
	"{\"z\":[1,-20,0,true,false,null,{},[]],\"a\":\"\",\"z\":{\"k\":\"a longer plain text\"}}",
	"[\"line one\\nline two\\t\\\"quoted\\\" \\\\ \\r\\b\\f \xc3\xa9\xe2\x82\xac\x7f\"]",
	"[999999999999999999,9223372036854775807,-9223372036854775808,-0]",
	"[1.5,2e3,\"\\u0001\\u001f\\u00e9\\/\",{\"a\\nb\":1}]",
	"[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[1]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]",
	"\"alone\"",
};

/* Replaces up to two bytes, and sometimes cuts the end off. Returns the length. */
static size_t spoil(char *text)
{
	static const char bytes[] = "\"\\{}[],:-019.eun \n\x01\x80\xc3";
	const uint32_t length = (uint32_t)strlen(text);

	for (uint32_t left = below(3); left; left--)
		text[below(length)] = bytes[below(sizeof(bytes))];
	return one_in(8) ? below(length) : length;
}

int main(void)
{
	TEST("valid and spoilt texts are read and written as by jansson")
	{
		for (int round = 0; round < ROUNDS; round++) {
			_cleanup_free_ char *text = strdup(samples[below(ARRAY_SIZE(samples))]);
			const size_t bytes = spoil(text);

			if (CHECK(converts_like_jansson(text, bytes,
							one_in(2) ? JSON_DECODE_ANY : 0)))
				continue;
			printf("# %.*s\n", (int)bytes, text);
			break;
		}
	}
	return check_done();
}
