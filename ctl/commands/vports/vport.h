/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_VPORT_H
#define DFWCTL_VPORT_H

/* Helpers that the vport commands share. vport-add and vport-apply are operations of dfw's API. */

#include <jansson.h>

#include "ctl/cli/command.h"
#include "ctl/cli/table.h"
#include "ops/vports/vport_view.h"

/* Builds the arguments of vport-add from the options of `vport add`. Prints any error. */
enum exit_status vport_arguments(const struct invocation *call, json_t *arguments);

/* Sets "tags" or "tag_changes" in the arguments, from the options --tag. Prints any error. */
enum exit_status vport_take_tags(const struct invocation *call, json_t *arguments);

/* Parses each line of `text` like `vport add`, and appends it to `vports` for the request
 * vport-apply. Modifies `text`. Error messages name `file`. */
enum exit_status vport_lines(const char *file, char *text, json_t *vports);
/* Reads a file of such lines, or the output of `vport list -j`. Prints any error. */
enum exit_status vports_read_file(const char *file, json_t **vports);
/* Prints the reply to vport-apply as text. */
enum exit_status vports_tell_applied(const struct invocation *call, const json_t *result);

/* Adds a cell with the tags as K=V. */
void tags_cell(struct table *table, const struct string_map *tags);
/* The word for a state in text output. */
const char *vport_state_word(enum vport_state state);
/* Warns on stderr that the vport's traffic passes unfiltered. `host` may be NULL. */
void warn_of_open_vport(const char *vport, const char *host, enum open_reason reason);
/* After a successful command, warns or fails if vports are unfiltered; see enum if_open. */
enum exit_status tell_open_vports(const struct invocation *call);

/* Names the hosts that do not enforce a change yet, on the standard error. */
void vport_print_lagging(const struct string_map *lagging);

#define VALUE_OPTIONS                                                               \
	TEXT_OPTION("--add-value", "K=V", "add V to the values that the tag K has", \
		    .repeats = true),                                               \
		TEXT_OPTION("--remove-value", "K=V", "take V from those values", .repeats = true)
/* Adds these options to the arguments of an operation. */
enum exit_status vport_take_values(const struct invocation *call, json_t *arguments);

#endif
