// SPDX-License-Identifier: GPL-2.0
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "json_text.h"

#define BYTES(value) (0x0101010101010101ULL * (value))
#define MAX_DEPTH    64
#define MAX_KEY	     63
#define MAX_DIGITS   18 /* more may be too large for a json_int_t */

/* Returns nonzero if any of the eight bytes is 0. */
static uint64_t zero_byte(uint64_t word)
{
	return (word - BYTES(0x01)) & ~word & BYTES(0x80);
}

static bool is_plain(unsigned char letter)
{
	return letter >= 0x20 && letter != '"' && letter != '\\';
}

/* How many bytes from here on stand for themselves in a string. */
static size_t plain_run(const char *text, size_t bytes)
{
	size_t run = 0;
	uint64_t word;

	for (; run + sizeof(word) <= bytes; run += sizeof(word)) {
		memcpy(&word, text + run, sizeof(word));
		if (zero_byte(word ^ BYTES('"')) | zero_byte(word ^ BYTES('\\')) |
		    zero_byte(word & BYTES(0xe0)))
			break;
	}
	while (run < bytes && is_plain((unsigned char)text[run]))
		run++;
	return run;
}

/* The character after the backslash, and its meaning. */
static const char escapes[][2] = {{'"', '"'},  {'\\', '\\'}, {'b', '\b'}, {'f', '\f'},
				  {'n', '\n'}, {'r', '\r'},  {'t', '\t'}, {'/', '/'}};
#define NR_ESCAPES (sizeof(escapes) / sizeof(escapes[0]))

/* ---- Writing --------------------------------------------------------------------------------- */

struct output {
	char *text; /* NULL: only counted */
	size_t bytes;
};

static void output_append(struct output *output, const char *text, size_t bytes)
{
	if (output->text)
		memcpy(output->text + output->bytes, text, bytes);
	output->bytes += bytes;
}

static void put_escaped(struct output *output, char letter)
{
	char text[8];

	for (size_t i = 0; i < NR_ESCAPES; i++)
		if (escapes[i][1] == letter) {
			output_append(output, (char[]){'\\', escapes[i][0]}, 2);
			return;
		}
	output_append(output, text,
		      (size_t)snprintf(text, sizeof(text), "\\u%04X", (unsigned char)letter));
}

static void put_string(struct output *output, const char *text, size_t bytes)
{
	output_append(output, "\"", 1);
	for (size_t at = 0; at < bytes;) {
		size_t run = plain_run(text + at, bytes - at);

		output_append(output, text + at, run);
		at += run;
		if (at < bytes)
			put_escaped(output, text[at++]);
	}
	output_append(output, "\"", 1);
}

static void put_json_value(struct output *output, const json_t *value);

static void put_object(struct output *output, json_t *object)
{
	const char *key, *between = "{";
	json_t *member;

	json_object_foreach (object, key, member) {
		output_append(output, between, 1);
		put_string(output, key, strlen(key));
		output_append(output, ":", 1);
		put_json_value(output, member);
		between = ",";
	}
	output_append(output, "{}", json_object_size(object) ? 0 : 1);
	output_append(output, "}", 1);
}

static void put_array(struct output *output, const json_t *array)
{
	const json_t *item;
	size_t i;

	output_append(output, "[", 1);
	json_array_foreach (array, i, item) {
		output_append(output, ",", i > 0);
		put_json_value(output, item);
	}
	output_append(output, "]", 1);
}

static void put_json_value(struct output *output, const json_t *value)
{
	char text[64];

	if (json_is_object(value))
		put_object(output, (json_t *)value);
	else if (json_is_array(value))
		put_array(output, value);
	else if (json_is_string(value))
		put_string(output, json_string_value(value), json_string_length(value));
	else
		output_append(output, text, json_dumpb(value, text, sizeof(text), JSON_ENCODE_ANY));
}

size_t json_text_put(const json_t *value, char *text)
{
	struct output output = {.text = text};

	put_json_value(&output, value);
	return output.bytes;
}

char *json_text_new(const json_t *value, size_t *bytes)
{
	char *text;

	*bytes = json_text_put(value, NULL);
	text = malloc(*bytes + 1);
	if (text)
		text[json_text_put(value, text)] = '\0';
	return text;
}

/* ---- Reading --------------------------------------------------------------------------------- */

/* These functions return NULL or false for rare or invalid input, which is left to jansson. */
struct input {
	const char *at;
	const char *end;
	unsigned int depth;
};

static json_t *read_json_value(struct input *input);

/* Skips white space and returns the next character, or 0 at the end. */
static char peek_input(struct input *input)
{
	while (input->at < input->end && strchr(" \t\r\n", *input->at) && *input->at)
		input->at++;
	return input->at < input->end ? *input->at : '\0';
}

static bool accept_letter(struct input *input, char letter)
{
	if (peek_input(input) != letter || !letter)
		return false;
	input->at++;
	return true;
}

static bool unescape(char letter, char *meant)
{
	for (size_t i = 0; i < NR_ESCAPES; i++)
		if (escapes[i][0] == letter) {
			*meant = escapes[i][1];
			return true;
		}
	return false;
}

/* Reads a string, after its opening quote, into `text`, which holds `room` bytes. */
static bool read_string(struct input *input, char *text, size_t room, size_t *bytes)
{
	for (*bytes = 0; input->at < input->end;) {
		size_t run = plain_run(input->at, (size_t)(input->end - input->at));

		if (run >= room - *bytes)
			return false;
		memcpy(text + *bytes, input->at, run);
		*bytes += run;
		input->at += run;
		if (input->end - input->at < 2)
			return false;
		if (*input->at == '"') {
			input->at++;
			return true;
		}
		if (*input->at != '\\' || !unescape(input->at[1], &text[*bytes]))
			return false;
		input->at += 2;
		++*bytes;
	}
	return false;
}

/* How many bytes the string takes at most. 0: it has no end. */
static size_t string_room(const struct input *input)
{
	const char *at = input->at;

	while ((at = memchr(at, '"', (size_t)(input->end - at))) && at[-1] == '\\')
		at++;
	return at ? (size_t)(at - input->at) + 1 : 0;
}

static json_t *read_json_text(struct input *input)
{
	size_t bytes = plain_run(input->at, (size_t)(input->end - input->at)), room;
	const char *begin = input->at;
	json_t *value = NULL;
	char *text;

	if (begin + bytes < input->end && begin[bytes] == '"') {
		input->at += bytes + 1;
		return json_stringn(begin, bytes);
	}
	room = string_room(input);
	text = room ? malloc(room) : NULL;
	if (text && read_string(input, text, room, &bytes))
		value = json_stringn(text, bytes);
	free(text);
	return value;
}

static json_t *read_json_number(struct input *input)
{
	bool negative = accept_letter(input, '-');
	json_int_t number = 0;
	size_t digits = 0;

	for (; input->at < input->end && *input->at >= '0' && *input->at <= '9'; digits++) {
		if (digits == MAX_DIGITS || (digits == 1 && number == 0))
			return NULL;
		number = 10 * number + *input->at++ - '0';
	}
	if (digits == 0 || (input->at < input->end && strchr(".eE", *input->at)))
		return NULL;
	return json_integer(negative ? -number : number);
}

static json_t *read_word(struct input *input)
{
	static const struct {
		const char *word;
		json_t *(*value)(void);
	} words[] = {{"true", json_true}, {"false", json_false}, {"null", json_null}};

	for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++) {
		size_t bytes = strlen(words[i].word);

		if ((size_t)(input->end - input->at) < bytes ||
		    memcmp(input->at, words[i].word, bytes) != 0)
			continue;
		input->at += bytes;
		return words[i].value();
	}
	return NULL;
}

static bool read_json_member(struct input *input, json_t *object)
{
	char key[MAX_KEY + 1];
	size_t bytes;

	if (!accept_letter(input, '"') || !read_string(input, key, MAX_KEY, &bytes) ||
	    !accept_letter(input, ':'))
		return false;
	key[bytes] = '\0';
	return json_object_set_new(object, key, read_json_value(input)) == 0;
}

static bool read_json_item(struct input *input, json_t *array)
{
	return json_array_append_new(array, read_json_value(input)) == 0;
}

/* Reads an array or object after its opening bracket. Takes the reference of `list`. */
static json_t *read_json_list(struct input *input, json_t *list, char end,
			      bool (*read_one)(struct input *input, json_t *list))
{
	bool good = ++input->depth <= MAX_DEPTH;

	if (good && !accept_letter(input, end)) {
		do
			good = read_one(input, list);
		while (good && accept_letter(input, ','));
		good = good && accept_letter(input, end);
	}
	input->depth--;
	if (good)
		return list;
	json_decref(list);
	return NULL;
}

static json_t *read_json_value(struct input *input)
{
	if (accept_letter(input, '{'))
		return read_json_list(input, json_object(), '}', read_json_member);
	if (accept_letter(input, '['))
		return read_json_list(input, json_array(), ']', read_json_item);
	if (accept_letter(input, '"'))
		return read_json_text(input);
	return strchr("tfn", peek_input(input)) ? read_word(input) : read_json_number(input);
}

json_t *json_text_read(const char *text, size_t bytes, json_error_t *error)
{
	struct input input = {.at = text, .end = text + bytes};
	json_t *value = strchr("{[", peek_input(&input)) ? read_json_value(&input) : NULL;

	if (value && !peek_input(&input) && input.at == input.end)
		return value;
	json_decref(value);
	return json_loadb(text, bytes, JSON_ALLOW_NUL, error);
}
