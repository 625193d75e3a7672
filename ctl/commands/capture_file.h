/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_CAPTURE_FILE_H
#define DFWCTL_CAPTURE_FILE_H

#include <stdio.h>

#include "common/base/hash_table.h"
#include "ops/flows/capture.h"

#include "ctl/cli/command.h"

#define CAPTURE_FILE_SNAPLEN 262144UL /* as tcpdump's */

/* A pcapng file that is being written. Each vport is an interface, and each packet has a comment
 * with its verdict and rule. */
struct capture_file {
	const char *path;
	FILE *stream;
	struct arena arena;
	struct hash_table interfaces;
	struct block *block;
};

/* Creates the file with the mode 0600; "-" is stdout. `vport` is its first interface, or NULL.
 * Prints any error. */
enum exit_status capture_file_open(struct capture_file *file, const char *path, const char *vport);
/* Returns the number of the vport's interface, and writes that if it is new. */
uint32_t capture_file_interface(struct capture_file *file, const char *vport);
/* Writes a packet. capture_file_close() reports any error. */
void capture_file_add(struct capture_file *file, const struct captured_packet *packet);
/* Whether the file, or stdout if it is not open, is a pipe that nobody reads any more. */
bool capture_file_is_abandoned(const struct capture_file *file);
/* Closes the file. Prints any error of writing, unless the reader of a pipe has left. */
enum exit_status capture_file_close(struct capture_file *file);

/* Calls `each` for every packet of an Ethernet capture (pcap or pcapng, "-": stdin), until it
 * returns nonzero. `cut` says that the packet is truncated. Prints an error if the file is not a
 * capture. */
typedef int capture_each(const uint8_t *frame, size_t bytes, bool cut, void *data);
enum exit_status capture_read(const char *path, capture_each *each, void *data);

#endif
