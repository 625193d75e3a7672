/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOWERS_H
#define DFW_FOLLOWERS_H

/* The status of this host's followers, see dfw-follow(8). Each keeps FOLLOWERS_FOLDER/NAME.json in
 * the state directory, so that its absence is noticed after a reboot. It locks FOLLOWER_LOCK in the
 * run directory, and touches that file every second. */

#define FOLLOWERS_FOLDER "follow"
#define FOLLOWER_LOCK	 "follow-%s" /* for daemon_lock() */

#endif
