/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_USER_NAMES_H
#define DFWCTL_USER_NAMES_H

/* Names the users in a table. The logs record a local user as USER@HOST, which is shown unchanged,
 * and a user of the API as NAME@HOST/TOKEN, which is shown as NAME. */

#include "common/encoding/record.h"

/* Returns the name for `who`, or "-" for NULL. If another of the `users` has the same name, the
 * token's ID follows in parentheses. */
const char *user_name(struct arena *arena, const struct string_list *users, const char *who);

#endif
