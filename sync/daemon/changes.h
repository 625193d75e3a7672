/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_CHANGES_H
#define SYNC_DAEMON_CHANGES_H

struct syncd;
struct change_waiter;

/* Called once per event loop iteration. Answers the commands that wait for a change, and passes the
 * cluster log's changes of members and tokens to dfwd. */
void changes_turn(struct syncd *d);
/* Fails the commands that wait, and forgets what dfwd was given. */
void changes_stop(struct syncd *d);

#endif
