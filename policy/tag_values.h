/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_POLICY_TAG_VALUES_H
#define DFW_POLICY_TAG_VALUES_H

#include <stdio.h>
#include <string.h>

/* A vport's tag can have several values, separated by semicolons. A vport with os=a;b matches
 * `tag os=a`, `tag os=b`, and the whole text. */
#define TAG_VALUE_SEPARATOR ";"
#define TAG_VALUE_BYTES	    320 /* the size of a tag's text, with the NUL */

/* Copies the next of several values to `value`, and advances *rest, which starts as
 * tag_values(TEXT). Returns false after the last. */
static inline bool tag_next_value(const char **rest, char value[TAG_VALUE_BYTES])
{
	size_t length;

	*rest += strspn(*rest, TAG_VALUE_SEPARATOR);
	length = strcspn(*rest, TAG_VALUE_SEPARATOR);
	if (length == 0)
		return false;
	snprintf(value, TAG_VALUE_BYTES, "%.*s", (int)length, *rest);
	*rest += length;
	return true;
}

/* Returns the text if it has several values, and else an empty one. */
static inline const char *tag_values(const char *text)
{
	if (strchr(text, TAG_VALUE_SEPARATOR[0]))
		return text;
	return "";
}

/* Whether dfw, a follower or an import makes the tags with this key. `nocase` does not loosen such
 * a key, since a guest's owner may choose the rest of it. */
static inline bool tag_key_is_platforms(const char *key)
{
	static const char *const prefixes[] = {
		"dfw-", "label:", "container:", "k8s:", "pod:", "ns:", "nsx:"};

	for (size_t i = 0; i < sizeof(prefixes) / sizeof(prefixes[0]); i++)
		if (strncmp(key, prefixes[i], strlen(prefixes[i])) == 0)
			return true;
	return false;
}

#endif
