/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_HISTORY_H
#define DFW_HISTORY_H

/* The policies that dfwd has saved on this host. Reading them needs no daemon. All functions return
 * 0 or a negative errno with its text, see fail(). */

#include <jansson.h>

/* Sets *generation to the number that the kernel enforces; 0: none. The kernel may briefly be ahead
 * of the disk. After boot the disk decides. */
int history_active(const char *instance, unsigned int *generation);

/* Sets *bundle (<bundle.h>) to a generation as it was applied; -EINVAL: this host does not have it.
 * Generation 0 means the active texts, see bundle_meant(); -ENOENT: there is no policy yet. */
int history_read(const char *instance, unsigned int generation, json_t **bundle);

/* Sets *bundle to the staged policy. -ENOENT: none is staged. */
int history_staged(const char *instance, json_t **bundle);

#endif
