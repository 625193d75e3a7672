/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_JSON_INDEX_H
#define DFW_JSON_INDEX_H

/*
 * Finds the objects of a long list by the strings in them, and parses only those. The list is the
 * first member of a JSON object that is an array. Building the index is ten times as fast as
 * parsing the text.
 */

#include <stdint.h>

#include "json.h"

struct json_index {
	json_t *rest; /* the object, with an empty list */
	char *text;
	struct json_span *spans;
	size_t nr_spans, spans_capacity;
	struct json_mention *mentions;
	size_t nr_mentions, mentions_capacity;
	uint32_t *chains;
};

/* Borrows an object of the list. A nonzero result ends the search. */
typedef int json_index_take(json_t *object, void *data);

/* Indexes a malloc'd text of less than 2 GiB with a NUL at its end, and takes it. Returns 0,
 * -EBADMSG or -ENOMEM; after an error the index is empty. */
int json_index_make(struct json_index *index, char *text);
/* Like json_index_make(), for a file. Returns the errors of file_read(), too. */
int json_index_read(struct json_index *index, const char *path);
/* Frees the contents, and zeroes them. A zeroed index is an empty one. */
void json_index_free(struct json_index *index);
#define _cleanup_json_index_ _cleanup_(json_index_free)

/* Gives `take` each object that has the string `word` as a value at any depth, and perhaps others.
 * With NULL or "" it gives all, in their order. No object is given twice, also in a later search.
 * Returns 0, the result of `take`, or -EBADMSG for an object that is not JSON. */
int json_index_each(struct json_index *index, const char *word, json_index_take *take, void *data);

#endif
