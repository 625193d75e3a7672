// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/file.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "enforce.h"
#include "early_block.h"
#include "links.h"
#include "loader/kernel/filters.h"
#include "loader/kernel/blocker.h"
#include "loader/state/uplink_list.h"
#include "loader/state/vports.h"
#include "log.h"
#include "vport_editor.h"

#define DISMISSED_MS 500 /* how soon a dismissed process ends */

/* ---- Shutting -------------------------------------------------------------------------------- */

struct shutting {
	struct guard *guard;
	uint32_t datapath[HOOK_SIDES]; /* for hooks_enforced() */
	int program;		       /* the result of shut_program(), -1: not loaded yet */
};

static bool has_datapath(struct shutting *shutting, const struct link_event *link)
{
	struct hook_probe probe;

	if (!link->reversed)
		return hooks_enforced(link->ifindex, shutting->datapath);
	hook_probe_init(&probe, shutting->guard->instance->name);
	return hook_check(&probe, link->ifindex, HOOKS_REVERSED) == HOOK_OK;
}

static void shut_link(const struct link_event *event, void *data)
{
	struct shutting *shutting = data;
	struct guard *guard = shutting->guard;
	char name[DEVICE_NAME_LEN];
	int r;

	if (event->gone || !guest_devices_have(&guard->devices, event) ||
	    has_datapath(shutting, event))
		return;
	if (shutting->program < 0)
		shutting->program = shut_program(guard->instance->name);
	r = shutting->program < 0 ? shutting->program
				  : shut_device(guard->hooks, guard->instance->name, event->ifindex,
						shutting->program);
	guard->shut = true;
	if (r < 0 && links_name(event->ifindex, name))
		log_error("device %s: cannot be shut until it is enforced: %s", name,
			  hooks_strerror(r));
}

/* Looks at the devices that have changed, or at `all`. */
static void shut_links(struct guard *guard, bool all)
{
	struct shutting shutting = {.guard = guard, .program = -1};
	int r = 0;

	pthread_mutex_lock(&guard->lock);
	if (all || links_read(&guard->links, shut_link, &shutting) < 0)
		r = links_list(shut_link, &shutting);
	pthread_mutex_unlock(&guard->lock);
	cleanup_close(&shutting.program);
	if (r < 0)
		log_error("cannot list the devices, to shut those of vports: %s", strerror(-r));
}

void guard_catch_up(struct guard *guard)
{
	shut_links(guard, false);
}

/* Waits for a change of devices, or at most `ms`. Returns false if `end` is readable. */
static bool wait_for_links(const struct guard *guard, int end, int ms)
{
	struct pollfd ready[] = {{.fd = end, .events = POLLIN},
				 {.fd = guard->links.fd, .events = POLLIN}};

	return poll(ready, ARRAY_SIZE(ready), ms) < 0 ? errno != EINVAL : !ready[0].revents;
}

static void *run_guard(void *data)
{
	struct guard *guard = data;

	while (wait_for_links(guard, guard->stop, -1))
		guard_catch_up(guard);
	return NULL;
}

int guard_begin(struct guard *guard, bool configured)
{
	_cleanup_close_ int stop = eventfd(0, EFD_CLOEXEC);
	int r = stop < 0 ? fail_errno(-errno, "eventfd") : links_open(&guard->links);

	if (r < 0)
		return r;
	pthread_mutex_init(&guard->lock, NULL);
	/* The previous dfwd may have died before it opened the devices that it enforced. */
	guard->shut = true;
	guest_devices_read(&guard->devices, guard->instance, configured);
	guard_dismiss(guard->instance);
	shut_links(guard, true);
	guard->stop = stop;
	r = -pthread_create(&guard->thread, NULL, run_guard, guard);
	guard->stop = r < 0 ? 0 : TAKE_FD(stop);
	return r < 0 ? fail_errno(r, "cannot start the thread that shuts new devices") : 0;
}

void guard_end(struct guard *guard)
{
	if (!guard->stop)
		return;
	eventfd_write(guard->stop, 1);
	pthread_join(guard->thread, NULL);
	close(guard->stop);
	guard->stop = 0;
}

/* ---- After a failed start -------------------------------------------------------------------- */

static bool asked_to_end(int signals)
{
	struct signalfd_siginfo info;
	bool end = false;

	while (read(signals, &info, sizeof(info)) == sizeof(info))
		end |= info.ssi_signo != SIGHUP;
	return end;
}

void guard_stay(struct guard *guard, int signals)
{
	while (wait_for_links(guard, signals, -1) || !asked_to_end(signals))
		guard_catch_up(guard);
}

/* The process lives as long as this file. It holds the file's lock while it shuts devices. */
static const char *guard_pid_path(const struct instance *instance, char *path)
{
	snprintf(path, PATH_MAX, "%s/guard.pid", instance->run_dir);
	return path;
}

static _Noreturn void stay_until_dismissed(struct guard *guard, int signals, int file)
{
	struct stat stat;

	dprintf(file, "%d\n", (int)getpid());
	while (flock(file, LOCK_EX) == 0 && fstat(file, &stat) == 0 && stat.st_nlink) {
		guard_catch_up(guard);
		flock(file, LOCK_UN);
		if (!wait_for_links(guard, signals, DISMISSED_MS) && asked_to_end(signals))
			break;
	}
	_exit(EXIT_SUCCESS);
}

void guard_leave_process(struct guard *guard, int signals, int *lock)
{
	char path[PATH_MAX];
	_cleanup_close_ int opened =
		open(guard_pid_path(guard->instance, path),
		     O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600);
	/* daemon() replaces the first three descriptors. */
	_cleanup_close_ int file = opened < 0 ? -1 : fcntl(opened, F_DUPFD_CLOEXEC, 3);
	const pid_t child = file < 0 ? -1 : fork();

	if (child < 0) {
		log_warning("%s: %m; dfwd itself keeps running, only to shut new devices", path);
		guard_stay(guard, signals);
	} else if (child > 0) {
		waitpid(child, NULL, 0); /* it forks again at once */
		log_notice("a process remains and shuts new devices until dfwd starts; see %s",
			   path);
	} else {
		cleanup_close(lock);
		/* A reader of dfwd's output must not have to wait for this process. */
		if (daemon(0, getenv("JOURNAL_STREAM") != NULL) < 0)
			log_errno(-errno, "cannot leave the terminal");
		stay_until_dismissed(guard, signals, file);
	}
}

void guard_dismiss(const struct instance *instance)
{
	char path[PATH_MAX];
	_cleanup_close_ int file = open(guard_pid_path(instance, path), O_RDONLY | O_CLOEXEC);

	if (file >= 0 && flock(file, LOCK_EX) == 0)
		unlink(path);
}

/* ---- With a datapath ------------------------------------------------------------------------- */

/* Whether a vport is meant for the device, and does not have it yet. */
static bool waits(uint32_t ifindex, void *data)
{
	const struct guard *guard = data;
	const struct config *config = &guard->instance->config;
	struct link_event link;
	int r;

	if (vports_find_ifindex(guard->vports, ifindex))
		return false;
	r = links_get(ifindex, &link);
	if (r < 0)
		return r != -ENODEV;
	return vports_find_owner(guard->vports, &link) ||
	       (config_match(config, link.name) && !link.host &&
		!uplinks_wanted(guard->vports->uplinks, config, link.name));
}

void guard_open(struct guard *guard)
{
	pthread_mutex_lock(&guard->lock);
	if (guard->shut)
		guard->shut = shut_end(guard->instance->name, guard->instance->run_dir, waits,
				       guard) != 0;
	pthread_mutex_unlock(&guard->lock);
}

/* Takes over `devices`. */
static void replace_devices(struct guard *guard, const struct guest_devices *devices)
{
	pthread_mutex_lock(&guard->lock);
	guest_devices_free(&guard->devices);
	guard->devices = *devices;
	pthread_mutex_unlock(&guard->lock);
}

void guard_pause(struct guard *guard)
{
	replace_devices(guard, &(struct guest_devices){});
	guard->vports_seen = 0;
}

void guard_update(struct guard *guard)
{
	const struct vports *vports = guard->vports;
	struct guest_devices next;
	struct device_names names;

	guest_devices_names(&names, &guard->instance->config, vports->uplinks);
	if ((guard->vports_seen != vports->changes + 1 ||
	     memcmp(&names, &guard->devices.names, sizeof(names)) != 0) &&
	    guest_devices_collect(&next, vports) == 0) {
		const bool changed =
			!guard->vports_seen || !guest_devices_equal(&next, &guard->devices);

		replace_devices(guard, &next);
		guard->vports_seen = vports->changes + 1;
		if (changed) {
			guest_devices_save(&next, guard->instance);
			vports_note_saved(guard->instance);
		}
	}
	guard_open(guard);
}

static void guard_owned(const struct link_event *link, void *data)
{
	struct guard *guard = data;
	struct vport *vport = vports_find_owner(guard->vports, link);

	/* A renamed device is still guarded by its former vport. */
	if (!vport || vport->ifindex || vports_find_ifindex(guard->vports, link->ifindex))
		return;
	device_note_name(guard->vports, vport, link->name);
	vport->attach_failed = device_enforce(guard->editor->enforcer, vport) < 0;
}

static bool any_lacks_device(const struct vports *vports)
{
	for (size_t i = 0; i < vports->nr; i++)
		if (!vports->list[i]->ifindex)
			return true;
	return false;
}

void guard_vports(struct guard *guard)
{
	int r = any_lacks_device(guard->vports) ? links_list(guard_owned, guard) : 0;

	if (r < 0)
		log_errno(r, "cannot list the devices");
}

static void guard_unowned(const struct link_event *event, void *data)
{
	struct guard *guard = data;

	if (!event->unfit && !vports_find_owner(guard->vports, event) &&
	    !vports_find_ifindex(guard->vports, event->ifindex) &&
	    !uplinks_wanted(guard->vports->uplinks, &guard->instance->config, event->name))
		vport_guard_by_pattern(guard->editor, event->name);
}

void guard_matching(struct guard *guard)
{
	const size_t before = guard->vports->nr;
	int r = guard->instance->config.nr_patterns ? links_list(guard_unowned, guard) : 0;

	if (r < 0)
		log_errno(r, "cannot list the devices");
	/* Save the vports, or a restart would remove them as leftovers of a crash. */
	if (guard->vports->nr != before)
		vports_save(guard->vports);
}
