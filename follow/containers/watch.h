/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_CONTAINERS_WATCH_H
#define DFW_CONTAINERS_WATCH_H

/* Keeps a copy of a container engine's state. An event only says what to read again.
 *
 * The overview is the engine's networks, projects and list of containers. The engine is "away"
 * while its API cannot be read. */

#include "follow/containers/containers.h"
#include "common/system/http_client.h"

struct watched_container {
	struct engine_watch *watch;
	struct http_call *call;
	int64_t due_ms; /* when to read it again; INT64_MAX: it is up to date */
	bool was_asked; /* a request has ended since the engine was last away */
	/* The engine no longer has this path. The entry stays until all requests have ended, since
	 * a renamed instance of Incus must not vanish for a moment. */
	bool is_gone;
	struct container *container; /* reference counted; NULL: it was never read */
	unsigned int failures;	     /* of requests, in a row */
	char why[128];		     /* why the last request failed */
};

struct engine_watch {
	const struct engine *engine;
	struct http *http;
	struct http_call *events;
	int64_t connect_ms; /* when the stream of events was requested, or will be */
	bool is_broken;	    /* all requests must be cancelled */
	bool is_whole;	    /* everything has been read since the stream began */
	char why[256];	    /* why the engine is away, or "" */

	/* Both overviews are reference counted, and may be NULL. */
	struct engine_overview *overview;
	struct engine_overview *next_overview;
	const struct engine_request *request; /* the next one for `next_overview` */
	struct http_call *overview_call;
	int64_t overview_due_ms;
	int64_t refresh_due_ms; /* an overview from then on has all containers read again */
	bool refreshes;		/* `next_overview` is such a one */
	uint64_t nr_overviews;	/* that have been requested */

	DICT_OF(struct unlisted_device) unlisted; /* by name; see builds.c */

	DICT_OF(struct watched_container) containers; /* by their paths in the API */
	bool changed;				      /* the caller resets this */
};

/* `socket` must outlive the watch. Returns 0 or fail(). */
int engine_watch_open(struct engine_watch *watch, const struct engine *engine, const char *socket);
void engine_watch_close(struct engine_watch *watch);

/* Processes answers and starts requests. Call it when http_fd() is readable, and after *wait_ms.
 * Returns 0, -EINPROGRESS until everything has been read once, or fail() if the engine is away. */
int engine_watch_serve(struct engine_watch *watch, long *wait_ms);
/* Asks for everything to be read again. */
void engine_watch_refresh(struct engine_watch *watch);
/* Asks for the overview alone to be read again, within so many milliseconds. */
void engine_watch_refresh_overview(struct engine_watch *watch, int64_t ms);

/* ---- builds.c -------------------------------------------------------------------------------- */

/* The containers' NICs that have a device on this host. */
struct listed_nics {
	struct string_set ids;
	struct string_set devices;
};

/* Returns the vports for the running steps of image builds. Asks for a new overview if it cannot
 * tell yet what a device belongs to. */
struct follow_object builds_object(struct arena *arena, struct engine_watch *watch,
				   const struct container_host *host,
				   const struct listed_nics *listed);

#endif
