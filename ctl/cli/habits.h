/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_HABITS_H
#define DFWCTL_HABITS_H

/* Words that operators type out of habit with other tools. */

/* Returns the command that a synonym stands for, or NULL: "vport", "rm" gives `vport del`. `group`
 * is "" for a first word. */
const struct command *habit_command(const char *group, const char *word);

/* Returns advice for a first word that is not a command of dfwctl, or NULL. */
const char *habit_advice(const char *word);

#endif
