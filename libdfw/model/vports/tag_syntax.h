/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_TAG_SYNTAX_H
#define DFW_TAG_SYNTAX_H

/* The one parser of the tags that people type or export. A tag that is slightly wrong takes its VM
 * out of a denial, so what is probably a slip is refused. Platforms' tags do not come here. */

#include "common/encoding/record.h"

/* Returns a copy without the blanks at both ends, including the no-break and zero-width ones. */
const char *tag_trim(struct arena *arena, const char *text);
/* Whether tag_parse() takes the text as a value, and leaves it as it is. */
bool tag_is_verbatim(struct arena *arena, const char *text);

/* Sets *tag to the key and the value, each trimmed, as is each of several values. `value` may be
 * NULL, for a tag to remove: then only the key is trimmed, so that any stored tag can be removed.
 * Returns 0, or -EINVAL by fail() with the tag and what to write instead. */
int tag_parse(struct arena *arena, const char *key, const char *value, struct string_entry *tag);
/* Like tag_parse(), for "KEY=VALUE". */
int tag_parse_text(struct arena *arena, const char *text, struct string_entry *tag);

#endif
