/* SPDX-License-Identifier: GPL-2.0 */
#ifndef LIBDFW_MIGRATE_H
#define LIBDFW_MIGRATE_H

/* Live migration on behalf of a user of the API. */

#include <dfw/migrate.h>

struct acting_user;

/* Like dfw_move_prepare(). The audit log names `user`, or for NULL the user of this process. */
int migrate_prepare_as(const struct acting_user *user, const char *instance, const char *vport,
		       const char *to, unsigned int flags, unsigned int wait_ms,
		       struct dfw_move *move);

#endif
