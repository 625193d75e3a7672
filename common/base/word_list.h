/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_WORD_LIST_H
#define DFW_WORD_LIST_H

#include <string.h>

/* Whether `word` is among the words of `list`, which spaces separate. Either may be NULL. */
static inline bool word_listed(const char *list, const char *word)
{
	if (!list || !word || !word[0])
		return false;
	while (*list) {
		const size_t length = strcspn(list, " ");

		if (length == strlen(word) && strncmp(list, word, length) == 0)
			return true;
		list += length + strspn(list + length, " ");
	}
	return false;
}

#endif
