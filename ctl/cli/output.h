/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_OUTPUT_H
#define DFWCTL_OUTPUT_H

/* Formats values: exactly for JSON, and rounded for text output. */

#include <stdint.h>

#include <jansson.h>

#include "ctl/cli/command.h"
#include "common/base/duration.h"
#include "ctl/cli/table.h"
#include "libdfw/pins/view.h"

#define QUANTITY_TEXT_LEN 24

/* Formats a number, abbreviated from 100,000 on: "98304", "1.2M". Returns `text`. */
const char *quantity_text(uint64_t value, char *text);

/* Returns the plural suffix: "" for 1, otherwise "s". */
const char *plural(int64_t number);

/* Prints indented JSON on stdout, and takes its reference. NULL is reported as out of memory. */
enum exit_status print_json(json_t *json);

/* Prints {"error", "status"} for a command that failed, unless the command has printed JSON
 * already. */
void print_failure(enum exit_status status);

/* Print a JSON array of any length as it comes, an element on each line. `nr` elements were printed
 * before. The first function returns whether it could print. */
bool print_json_element(const json_t *element, size_t nr);
enum exit_status end_json_array(size_t nr, bool failed);
/* Prints a whole array in that form. */
enum exit_status print_json_array(const json_t *array);

#endif
