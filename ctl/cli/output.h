/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_OUTPUT_H
#define DFWCTL_OUTPUT_H

/* How values look: exact in JSON, readable for people. */

#include <stdbool.h>
#include <stdint.h>

#include <jansson.h>

#include <dfw/types.h>

#include "command.h"
#include "duration.h"
#include "table.h"
#include "api/pins/view.h"

#define QUANTITY_TEXT_LEN 16

/* "98304", "1.2M". Both return `text`. */
const char *quantity_text(uint64_t value, char *text);
/* How long a vport has been held, from its entry in dfwd's status. Returns `text`. */
const char *held_for(const json_t *held, char *text);

/* "" for one, "s" for others. */
const char *plural(int64_t number);

enum color action_color(const char *action);

/* Prints indented JSON on stdout. Takes the reference. For NULL, complains about memory. */
enum exit_status print_json(json_t *json);

/* Prints {"error", "status"} for a command that failed, unless the command has printed JSON
 * already. */
void print_failure(enum exit_status status);

/* A JSON array of any length, printed as it comes. */
struct json_stream {
	bool begun;
	bool failed;
};
void json_stream_add(struct json_stream *stream, json_t *item); /* takes the reference */
enum exit_status json_stream_end(struct json_stream *stream);

/* Prints an array, an element on each line. */
enum exit_status print_json_array(const json_t *array);

/* Ends a table: complains when memory was short. */
enum exit_status finish_table(struct table *table);

enum exit_status no_memory(void);

#endif
