// SPDX-License-Identifier: GPL-2.0
/* Indexes a long JSON array by its strings, so that single objects can be parsed alone. */
#include <errno.h>
#include <limits.h>

#include "file.h"
#include "hash.h"
#include "json_index.h"

#define CHAINS 65536

/* An object's place in the text. `end` is 0 once it has been given. */
struct json_span {
	uint32_t begin, end;
};

/* A string in an object. `next` and the heads in `chains` count from 1. */
struct json_mention {
	uint32_t hash, span, next;
};

static uint32_t hash_of_string(const char *text, size_t bytes)
{
	return (uint32_t)hash_bytes(0, text, bytes);
}

/* Notes a string of the last object. Returns 0 or -ENOMEM. */
static int add_mention(struct json_index *index, const char *text, size_t bytes)
{
	const uint32_t hash = hash_of_string(text, bytes);
	uint32_t *head = &index->chains[hash % CHAINS];

	if (ARRAY_GROW(&index->mentions, index->nr_mentions, &index->mentions_capacity, 256) < 0)
		return -ENOMEM;
	index->mentions[index->nr_mentions++] =
		(struct json_mention){hash, (uint32_t)index->nr_spans - 1, *head};
	*head = (uint32_t)index->nr_mentions;
	return 0;
}

/* Moves *at from a string's first quote to its last. A string with an escape is noted as "", which
 * each search looks for. Returns 0, -EBADMSG or -ENOMEM. */
static int scan_string(struct json_index *index, const char **at, bool noted)
{
	const char *begin = *at + 1, *end = strpbrk(begin, "\"\\");
	const bool plain = end && *end == '"';

	while (end && *end == '\\')
		end = end[1] ? strpbrk(end + 2, "\"\\") : NULL;
	if (!end)
		return -EBADMSG;
	*at = end;
	if (!noted || end == begin || end[1] == ':')
		return 0;
	return add_mention(index, begin, plain ? (size_t)(end - begin) : 0);
}

/* Notes the objects of the list, and sets `list` to its brackets. Returns as scan_string(). */
static int scan_list(struct json_index *index, const char *list[2])
{
	int depth = 0, r = 0;

	for (const char *at = index->text; r == 0 && (at = strpbrk(at, "\"{}[]")); at++) {
		const uint32_t offset = (uint32_t)(at - index->text);

		if (*at == '"') {
			r = scan_string(index, &at, list[0] && depth > 2);
		} else if (*at == '}' || *at == ']') {
			if (--depth == 2 && list[0])
				index->spans[index->nr_spans - 1].end = offset + 1;
			if (depth == 1 && list[0]) {
				list[1] = at;
				return 0;
			}
		} else if (++depth == 2 && *at == '[') {
			list[0] = at;
		} else if (depth == 3 && list[0]) {
			r = ARRAY_GROW(&index->spans, index->nr_spans, &index->spans_capacity, 64);
			if (r == 0)
				index->spans[index->nr_spans++] = (struct json_span){offset, 0};
		}
	}
	if (r != 0)
		return r;
	if (list[0])
		return -EBADMSG;
	return 0;
}

int json_index_make(struct json_index *index, char *text)
{
	_cleanup_free_ char *rest = NULL;
	const char *list[2] = {};
	int r;

	*index = (struct json_index){.text = text, .chains = calloc(CHAINS, sizeof(uint32_t))};
	r = index->chains ? scan_list(index, list) : -ENOMEM;
	if (r == 0 && list[1] &&
	    asprintf(&rest, "%.*s%s", (int)(list[0] + 1 - text), text, list[1]) < 0) {
		rest = NULL;
		r = -ENOMEM;
	}
	if (r == 0 && !(index->rest = json_loads(rest ?: text, 0, NULL)))
		r = -EBADMSG;
	if (r < 0)
		json_index_free(index);
	return r;
}

int json_index_read(struct json_index *index, const char *path)
{
	char *text;
	size_t bytes;
	int r = file_read(path, INT_MAX, &text, &bytes);

	if (r < 0)
		return r;
	return json_index_make(index, text);
}

void json_index_free(struct json_index *index)
{
	json_decref(index->rest);
	free(index->text);
	free(index->spans);
	free(index->mentions);
	free(index->chains);
	*index = (struct json_index){};
}

/* Parses an object for `take`, unless that is done. */
static int give_span(const char *text, struct json_span *span, json_index_take *take, void *data)
{
	_cleanup_json_ json_t *object = NULL;

	if (!span->end)
		return 0;
	object = json_loadb(text + span->begin, span->end - span->begin, JSON_ALLOW_NUL, NULL);
	span->end = 0;
	if (!object)
		return -EBADMSG;
	return take(object, data);
}

/* Gives the objects that mention the word. Takes these mentions out of their chain. */
static int give_chain(struct json_index *index, const char *word, json_index_take *take, void *data)
{
	const uint32_t hash = hash_of_string(word, strlen(word));
	int r = 0;

	for (uint32_t *link = &index->chains[hash % CHAINS]; *link && r == 0;) {
		struct json_mention *mention = &index->mentions[*link - 1];

		if (mention->hash != hash) {
			link = &mention->next;
			continue;
		}
		*link = mention->next;
		r = give_span(index->text, &index->spans[mention->span], take, data);
	}
	return r;
}

int json_index_each(struct json_index *index, const char *word, json_index_take *take, void *data)
{
	int r = 0;

	if (word && *word && index->chains) {
		r = give_chain(index, word, take, data);
		if (r != 0)
			return r;
		return give_chain(index, "", take, data);
	}
	for (size_t i = 0; i < index->nr_spans && r == 0; i++)
		r = give_span(index->text, &index->spans[i], take, data);
	return r;
}
