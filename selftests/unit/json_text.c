// SPDX-License-Identifier: GPL-2.0
/* Compares lib/json_text.c with jansson, on random values and on texts with some bytes changed. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "json.h"
#include "json_text.h"

#define ROUNDS 20000

static uint64_t state = 1;

static unsigned int below(unsigned int most)
{
	state = state * 6364136223846793005ULL + 1442695040888963407ULL;
	return (unsigned int)(state >> 33) % most;
}

/* Letters that mean something to JSON, and others, one of them of two bytes. */
static json_t *random_string(void)
{
	static const char *const letters[] = {"a",  "B",  " ",	"\"", "\\",   "/",    "\n",
					      "\t", "\b", "\f", "\r", "\x01", "\x7f", "ü"};
	char text[200] = "";

	for (unsigned int i = below(60); i > 0; i--)
		strcat(text, letters[below(4) ? below(3) : below(ARRAY_SIZE(letters))]);
	return json_string(text);
}

static json_t *random_value(unsigned int depth)
{
	unsigned int kind = below(depth ? 9 : 7);
	json_t *list = kind == 7 ? json_array() : json_object();

	for (unsigned int i = kind < 7 ? 0 : below(4); i > 0; i--) {
		_cleanup_json_ json_t *key = random_string();

		if (kind == 7)
			json_array_append_new(list, random_value(depth - 1));
		else
			json_object_set_new(list, json_string_value(key), random_value(depth - 1));
	}
	if (kind >= 7)
		return list;
	json_decref(list);
	return kind == 0   ? json_true()
	       : kind == 1 ? json_false()
	       : kind == 2 ? json_null()
	       : kind == 3 ? json_real(below(1000) / 8.0)
	       : kind == 4 ? json_integer((json_int_t)state >> below(64))
			   : random_string();
}

static bool same(const json_t *a, const json_t *b)
{
	return a && b ? json_equal(a, b) : a == b;
}

/* Changes some bytes, and checks that both parsers agree. */
static bool read_alike(const char *text, size_t bytes, unsigned int changes)
{
	static const char marks[] = "\"\\{}[],: \n0-.etu\0\xc3";
	_cleanup_free_ char *copy = malloc(bytes);
	_cleanup_json_ json_t *mine = NULL, *theirs = NULL;
	json_error_t error;

	if (!copy)
		return false;
	memcpy(copy, text, bytes);
	while (changes-- > 0)
		copy[below((unsigned int)bytes)] = marks[below(sizeof(marks) - 1)];
	bytes -= below(8) ? 0 : below((unsigned int)bytes);
	mine = json_text_read(copy, bytes, &error);
	theirs = json_loadb(copy, bytes, JSON_ALLOW_NUL, &error);
	return same(mine, theirs);
}

int main(void)
{
	TEST("values are written as jansson writes them")
	{
		for (int i = 0; i < ROUNDS; i++) {
			_cleanup_json_ json_t *value = random_value(3);
			_cleanup_free_ char *wanted =
				json_dumps(value, JSON_COMPACT | JSON_ENCODE_ANY);
			size_t bytes;
			_cleanup_free_ char *text = json_text_new(value, &bytes);

			if (!CHECK(strcmp(text, wanted) == 0 && bytes == strlen(wanted)))
				break;
		}
	}
	TEST("texts are read as jansson reads them, and those that are wrong are refused")
	{
		for (int i = 0; i < ROUNDS; i++) {
			_cleanup_json_ json_t *value = random_value(3);
			_cleanup_free_ char *text =
				json_dumps(value, JSON_ENCODE_ANY | (below(2) ? JSON_COMPACT
									      : JSON_INDENT(2)));

			if (!CHECK(read_alike(text, strlen(text), below(3))))
				break;
		}
	}
	TEST("nesting deeper than dfw ever uses is read, too")
	{
		char text[400];

		memset(text, '[', 200);
		memset(text + 200, ']', 200);
		CHECK(read_alike(text, sizeof(text), 0));
	}
	return check_done();
}
