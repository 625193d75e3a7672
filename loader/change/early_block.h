/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_GUARD_H
#define DFW_LOADER_GUARD_H

#include <pthread.h>

#include "loader/state/guest_devices.h"

/*
 * Shuts the device of a vport from the moment when it appears until the datapath is attached. A
 * thread does that, so neither a start nor a large policy keeps a new device open. If the start
 * fails, a process remains for the same job.
 */

struct guard {
	const struct instance *instance;
	const struct hooks *hooks;
	struct vports *vports;
	struct vport_editor *editor;

	uint64_t vports_seen; /* vports->changes when `devices` was made, plus 1 */
	pthread_t thread;
	int stop; /* an eventfd that ends the thread; 0: there is no thread */

	pthread_mutex_t lock; /* for the members below, and for all changes of shut devices */
	struct guest_devices devices;
	struct links links;
	bool shut; /* some devices are shut */
};

/* Shuts the unenforced devices that the files name, and starts the thread. It needs no datapath.
 * `configured` is false if the configuration could not be read. Returns 0 or a negative errno. */
int guard_begin(struct guard *guard, bool configured);
/* Shuts the new devices that the thread has not come to yet. */
void guard_catch_up(struct guard *guard);
/* Tells the thread of changed vports, patterns and uplinks, and then calls guard_open(). It is
 * cheap if nothing has changed. */
void guard_update(struct guard *guard);
/* Opens the shut devices that are enforced by now, or that no vport is meant for. */
void guard_open(struct guard *guard);
/* Shuts no further device, until the next guard_update(). */
void guard_pause(struct guard *guard);
/* Ends the thread. Shut devices stay shut. */
void guard_end(struct guard *guard);

/* After a failed start and guard_end(), these shut devices as they appear. guard_stay() returns
 * when a signal arrives on the signalfd. guard_leave_process() forks for that and returns at once,
 * or waits as well if it cannot fork. The child closes `*lock`. */
void guard_stay(struct guard *guard, int signals);
void guard_leave_process(struct guard *guard, int signals, int *lock);
/* Ends the process that a failed start has left. It shuts no device after this call. */
void guard_dismiss(const struct instance *instance);

/* Enforces the unattached vports whose devices exist. */
void guard_vports(struct guard *guard);
/* Creates vports for unowned devices that match a pattern. The uplinks must be known. */
void guard_matching(struct guard *guard);

#endif
