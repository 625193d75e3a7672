// SPDX-License-Identifier: GPL-2.0
/* Connects dfw-follow to the container engines Incus, Docker and Podman. Each container is passed
 * to dfw-follow's core as a named object that lists the vports it needs. The objects are rebuilt
 * whenever the engine's state or the host's devices have changed. */
#include <glob.h>

#include "common/base/clock.h"
#include "follow/containers/watch.h"

/* A container that cannot be read so many times in a row is quarantined. Until then it keeps its
 * vports, since an engine that shuts down fails requests, too. */
#define MAX_FAILURES 5
/* how long to wait for the engine's event after a device has appeared or disappeared */
#define EVENT_DELAY_NS (3 * SECOND_NS)
/* No event tells of a VM that begins to migrate here, so its tap is looked up at once. The engine
 * may record the tap a little later: the first retry comes after this time, which then doubles. */
#define TAP_RETRY_NS (SECOND_NS / 4)
#define MIN_WAIT_MS  20 /* a request that is due may have to wait for a free connection */

struct container_reader {
	struct engine_watch watch;
	const char *socket;
	struct links links;
	/* The guests' devices that have appeared, and that no container is known to have. If any is
	 * left at `deadline_ns`, an event may be lost, and everything is read again. */
	struct string_set unexplained;
	uint64_t deadline_ns; /* 0: no device has changed since the previous deadline */
	uint64_t retry_ns; /* the time to the next deadline, if a tap is still unexplained; or 0 */
};

static int open_engine(struct follow *follow, const struct engine *engine, void **state)
{
	struct container_reader *reader = must_have(calloc(1, sizeof(*reader)));
	int r;

	*state = reader;
	reader->socket = follow_setting(follow, "socket", engine->socket);
	r = engine_watch_open(&reader->watch, engine, reader->socket);
	if (r < 0)
		return r;
	follow_wake_on(follow, http_fd(reader->watch.http));
	return links_open(&reader->links);
}

static void close_engine(void *state)
{
	struct container_reader *reader = state;

	engine_watch_close(&reader->watch);
	links_close(&reader->links);
	dict_clear(&reader->unexplained);
	free(reader);
}

static void put_engine(struct follow *follow, const struct container_host *host)
{
	_cleanup_arena_ struct arena arena = {};
	struct follow_object object = engine_object(&arena, host);
	const struct engine *engine = host->engine;
	glob_t found = {};

	if (engine->rootless_files)
		glob(engine->rootless_files, 0, NULL, &found);
	for (size_t i = 0; i < found.gl_pathc; i++)
		strings_add(&arena, &object.warnings,
			    arena_printf(&arena,
					 "a user's rootless containers are not filtered (%s)",
					 found.gl_pathv[i]));
	globfree(&found);
	/* The blank keeps this name from clashing with that of any container. */
	follow_put(follow, arena_printf(&arena, "%s engine", engine->name), &object);
}

static void note_listed(struct listed_nics *listed, const struct follow_object *object)
{
	list_for_each (vport, &object->vports) {
		string_set_add(&listed->ids, vport->id);
		string_set_add(&listed->devices, vport->settings.dev);
	}
}

static void forget_listed(struct listed_nics *listed)
{
	dict_clear(&listed->ids);
	dict_clear(&listed->devices);
}

/* Passes the container at this API path to the core. `names` holds the object names that are
 * already taken. */
static void put_container(struct follow *follow, const struct container_reader *reader,
			  const struct container_host *host, const char *path,
			  struct string_set *names, struct listed_nics *listed)
{
	_cleanup_arena_ struct arena arena = {};
	const struct watched_container *watched = dict_get(&reader->watch.containers, path);
	const struct container *container = watched->container;
	struct follow_object object = {};
	const char *name = path, *fault = NULL;

	if (watched->failures >= MAX_FAILURES)
		fault = arena_printf(&arena, "it cannot be read: %s", watched->why);
	if (container && watched->is_gone)
		object.guest = container->id;
	else if (container)
		object = container_object(&arena, host, container, fault);
	else
		strings_add(&arena, &object.warnings, fault);
	/* While containers are renamed or replaced, two of them may seem to have the same name. The
	 * second is then named by its API path. */
	if (container && string_set_add(names, container->name))
		name = container->name;
	follow_put(follow, name, &object);
	note_listed(listed, &object);
}

static void put_builds(struct follow *follow, struct container_reader *reader,
		       const struct container_host *host, struct listed_nics *listed)
{
	_cleanup_arena_ struct arena arena = {};
	const struct follow_object object = builds_object(&arena, &reader->watch, host, listed);

	if (object.vports.nr > 0)
		follow_put(follow, "image builds", &object);
	note_listed(listed, &object);
}

static int put_objects(struct follow *follow, struct container_reader *reader)
{
	_cleanup_link_table_ struct link_table devices = {};
	_cleanup_dict_ struct string_set names = {};
	_cleanup_(forget_listed) struct listed_nics listed = {};
	const int r = link_table_read(&devices);
	const struct container_host host = {
		.engine = reader->watch.engine,
		.overview = reader->watch.overview,
		.profile = follow_setting(follow, "profile", NULL),
		.devices = devices,
	};

	if (r < 0)
		return fail_errno(r, "cannot list the devices");
	put_engine(follow, &host);
	dict_for_each_key (path, &reader->watch.containers)
		put_container(follow, reader, &host, path, &names, &listed);
	put_builds(follow, reader, &host, &listed);
	dict_for_each_key (name, &listed.devices)
		dict_remove(&reader->unexplained, name);
	follow_sweep(follow);
	reader->watch.changed = false;
	return 0;
}

/* Whether the device may be that of a step of an image build. */
static bool may_build(const struct engine_watch *watch, const struct link_event *event)
{
	if (event->gone)
		return dict_has(&watch->unlisted, event->name);
	return watch->overview && watch->overview->builds.network && event->peer_namespace >= 0;
}

static void note_device(const struct link_event *event, void *data)
{
	struct container_reader *reader = data;
	const struct engine_overview *overview = reader->watch.overview;
	bool is_new = false;

	if (event->gone)
		dict_remove(&reader->unexplained, event->name);
	else if (event->guest)
		is_new = string_set_add(&reader->unexplained, event->name);
	if (may_build(&reader->watch, event))
		reader->watch.changed = true;
	if (is_new && event->tap && overview && overview->member) {
		reader->deadline_ns = monotonic_ns();
		reader->retry_ns = TAP_RETRY_NS;
	}
	if (!reader->deadline_ns)
		reader->deadline_ns = monotonic_ns() + EVENT_DELAY_NS;
}

static int check_devices(struct follow *follow, struct container_reader *reader)
{
	const int r = put_objects(follow, reader);
	const bool has_unexplained = dict_size(&reader->unexplained) > 0;

	if (has_unexplained)
		engine_watch_refresh(&reader->watch);
	if (has_unexplained && reader->retry_ns && reader->retry_ns < EVENT_DELAY_NS) {
		reader->deadline_ns = monotonic_ns() + reader->retry_ns;
		reader->retry_ns *= 2;
		return r;
	}
	dict_clear(&reader->unexplained);
	reader->deadline_ns = 0;
	reader->retry_ns = 0;
	return r;
}

static void wake_at(struct follow *follow, int64_t due_ms)
{
	follow_wake_in(follow, (long)MAX(due_ms - monotonic_ms(), MIN_WAIT_MS));
}

static int read_engine(struct follow *follow, void *state)
{
	struct container_reader *reader = state;
	long wait_ms;
	int r = engine_watch_serve(&reader->watch, &wait_ms);

	follow_wake_in(follow, wait_ms);
	if (links_read(&reader->links, note_device, reader) < 0)
		engine_watch_refresh(&reader->watch);
	if (r == -EINPROGRESS)
		return r;
	if (r < 0)
		return fail(r, "%s cannot be read at %s: %s", reader->watch.engine->name,
			    reader->socket, reader->watch.why);
	if (reader->deadline_ns && monotonic_ns() >= reader->deadline_ns)
		r = check_devices(follow, reader);
	else if (reader->watch.changed)
		r = put_objects(follow, reader);
	if (reader->deadline_ns)
		wake_at(follow, (int64_t)(reader->deadline_ns / (SECOND_NS / 1000)));
	if (!reader->watch.next_overview)
		wake_at(follow, reader->watch.overview_due_ms);
	return r;
}

static int open_docker(struct follow *follow, void **state)
{
	return open_engine(follow, &docker_engine, state);
}

static int open_incus(struct follow *follow, void **state)
{
	return open_engine(follow, &incus_engine, state);
}

static int open_podman(struct follow *follow, void **state)
{
	return open_engine(follow, &podman_engine, state);
}

const struct follow_reader docker_follower = {
	.name = "docker",
	.settings = "socket profile labels",
	.open = open_docker,
	.read = read_engine,
	.close = close_engine,
};

const struct follow_reader incus_follower = {
	.name = "incus",
	.settings = "socket profile labels",
	.open = open_incus,
	.read = read_engine,
	.close = close_engine,
};

const struct follow_reader podman_follower = {
	.name = "podman",
	.settings = "socket profile labels",
	.open = open_podman,
	.read = read_engine,
	.close = close_engine,
};
