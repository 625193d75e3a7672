/* SPDX-License-Identifier: GPL-2.0 */
#ifndef IMPORT_IPTABLES_H
#define IMPORT_IPTABLES_H

#include "import/firewall.h"

/* The words of a line, without their quotes. */
struct line_words {
	LIST_OF(char *);
	size_t next;
};

/* Returns the next word, or "" after the last. */
static inline const char *next_word(struct line_words *words)
{
	return words->next < words->nr ? words->items[words->next++] : "";
}

/* Parses the rest of an iptables line into the rule's conditions and verdict. */
void read_iptables_options(struct firewall *firewall, struct import_rule *rule, uint8_t family,
			   struct line_words *words);

#endif
