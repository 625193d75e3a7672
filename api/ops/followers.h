/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOWERS_H
#define DFW_FOLLOWERS_H

/*
 * The state of this host's followers, see dfw-follow(8). Each keeps FOLLOWERS_FOLDER/NAME.json in
 * the state folder, so that it is missed after a boot. It holds FOLLOWER_LOCK in the run folder,
 * and touches that file each second.
 */

#define FOLLOWERS_FOLDER "follow"
#define FOLLOWER_LOCK	 "follow-%s" /* for daemon_lock() */

#endif
