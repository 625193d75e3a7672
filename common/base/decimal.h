/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_DECIMAL_H
#define DFW_DECIMAL_H

#include <stdint.h>

#define DECIMAL_TEXT_LEN 21

/* Writes the number and a NUL, and returns the address of the NUL, like stpcpy(). It is for the
 * rows of long lists, where printf() would take most of the time. */
static inline char *decimal_write(char *text, uint64_t number)
{
	char *end = text + 1;

	for (uint64_t rest = number; rest >= 10; rest /= 10)
		end++;
	*end = '\0';
	for (char *at = end; at > text; number /= 10)
		*--at = (char)('0' + number % 10);
	return end;
}

#endif
