/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_REGISTRY_FORMAT_H
#define SYNC_REGISTRY_FORMAT_H

#include "sync/sync.h"

/* The file that keeps the registry across restarts (R9 in docs/sync-design.md): a head, and then
 * parts from sync_save(). */

/* The head is written after each part, so it shows a file that was cut short between parts. */
struct registry_head {
	uint64_t magic;
	uint64_t length; /* the bytes of all parts */
	uint32_t host;
	uint32_t whole;
	uint64_t checksum;
};

struct registry_part {
	uint64_t checksum; /* covers the bytes and their length */
	uint64_t length;
	uint8_t bytes[WIRE_FRAME];
};

/* Returns the head of that host's file, whose parts have `length` bytes. */
struct registry_head registry_head(uint32_t host, uint64_t length, bool whole);
/* Completes a part whose `length` and `bytes` are set. Returns its size in the file. */
size_t registry_part_seal(struct registry_part *part);
/* Fills the next part, as sync_save() does. Returns its size in the file; 0: nothing is unsaved. */
size_t registry_next_part(struct sync *sync, bool anew, struct registry_part *part);
/* Loads the intact parts of the file's bytes into the core. Returns whether the registry is whole
 * (R10), or -EBADMSG if anything is missing or the file is another host's. */
int registry_load(struct sync *sync, uint32_t host, const void *bytes, size_t nr);

#endif
