/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_STORE_MIGRATIONS_FOLDER_H
#define DFW_STORE_MIGRATIONS_FOLDER_H

/* Migrates the files of a state directory. Its databases have migrations of their own. */

/* Where a migration leaves the files that it has replaced, and those of a former cluster. */
#define FORMER_STATE_FOLDER "before-migration"

/* Gives a directory of an earlier format the present one, and logs what does not come along. The
 * next call finishes the work of an interrupted one. Any other directory stays as it is. Returns 0
 * or fail(). */
int state_migrate(const char *directory);
/* Whether a migration has taken this host out of its cluster, and it has not joined one since. */
bool state_has_lost_cluster(const char *directory);
/* Whether only earlier releases have this setting of dfwd.conf. */
bool setting_is_obsolete(const char *key);

#endif
