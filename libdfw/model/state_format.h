/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_STATE_FORMAT_H
#define DFW_STATE_FORMAT_H

/* The version of the on-disk format. It covers all files of a state directory, and so of a backup.
 * A directory that is in use but records no format counts as STATE_FORMAT_UNMARKED. */
#define STATE_FORMAT	      3
#define STATE_FORMAT_UNMARKED 1

/* Returns the format of a state directory, or a negative errno. A directory that is missing, or
 * that no daemon has used, has STATE_FORMAT. */
int state_format_of(const char *directory);
/* Returns 0 if this build can use the directory. Otherwise fail() names the format and gives
 * advice, with -EPROTO. Changes nothing. */
int state_format_check(const char *directory);
/* Marks the directory as one of STATE_FORMAT. Returns 0 or fail(). */
int state_format_record(const char *directory);
/* Like state_format_check(), and then records the format. The directory must exist. A daemon calls
 * this before it writes anything else there. */
int state_format_claim(const char *directory);

#endif
