/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOW_SETUP_H
#define DFW_FOLLOW_SETUP_H

/* The commands with which an operator tries dfw on a platform's host, and goes back. Each returns 0
 * or fail(). */

#include "follow/core/loop.h"

#define SETUP_CONFIRM_MAX_S 86400

/* --check: prints what would differ. It needs an open reader, but no dfwd. */
int setup_check(struct follow *follow);
/* --setup: joins the cluster, syncs dfw with the platform once, starts the service, and retires the
 * platform's own firewall. The platform's reader must be open. The setup is undone unless it is
 * confirmed within `confirm_s` seconds; 0 means that it needs no confirmation. */
int setup_run(struct follow *follow, struct optional_i64 confirm_s);
/* --confirm: cancels the deadline. */
int setup_confirm(struct follow *follow);
/* --end-firewall-bridges: says what that means for --undo. If the operator has `agreed`, guests
 * that start or arrive from now on get no firewall bridge. */
int setup_end_bridges(struct follow *follow, bool agreed);
/* For the daemon's start: tells the platform whether guests get firewall bridges. */
int setup_apply_bridges(const struct follow *follow);
/* --await-confirmation: returns when the setup is confirmed, or after undoing it at its
 * deadline. */
int setup_await_confirmation(struct follow *follow);
/* --undo: once the platform's own firewall filters again, stops the dfw-follow daemon, restores the
 * vports that existed before the setup, and then does the same as --leave. */
int setup_undo(struct follow *follow);
/* --leave: starts the platform's own firewall without waiting for it, and deletes the follower's
 * guards, vports and tiers on this host. */
int setup_leave(struct follow *follow);

/* Whether the daemon must end, because the setup has been undone. */
bool setup_is_undone(const struct follow *follow);

#endif
