/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_REGISTRY_FILE_H
#define SYNC_DAEMON_REGISTRY_FILE_H

#include <stdbool.h>
#include <stdint.h>

struct syncd;

#define REGISTRY_FILE "registry"

/*
 * Keeps the other hosts and their registry entries across restarts (R9 in docs/sync-design.md), in
 * the form of <sync/registry_format.h>. A change appends a part. The file is rewritten at each
 * start, and when it has doubled.
 */
struct registry_file {
	bool open;
	int fd;		  /* -1: it must be rewritten */
	bool whole;	  /* the registry lacks no host that this one has ever known (R10) */
	uint64_t length;  /* the bytes of all parts written */
	uint64_t longest; /* the length at which it is rewritten */
	int64_t whole_ms; /* earliest time at which a refilled registry is whole */
	int64_t retry_ms; /* earliest next rewrite */
	uint64_t errors;
};

/* Loads the file into a core that has just started. A damaged file is set aside, after its intact
 * parts are loaded. */
void registry_file_open(struct syncd *d);
/* Once in each turn of the loop, before dfwd is told of changes. */
void registry_file_turn(struct syncd *d);
void registry_file_close(struct syncd *d);

#endif
