/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_MAPS_H
#define DFW_LOADER_MAPS_H

#include <dirent.h>
#include <stddef.h>
#include <stdint.h>

#include <bpf/btf.h>
#include <linux/bpf.h>

#include "common/base/arena.h"

/* Wrappers for the map calls of bpf(2). They return 0, an fd or a negative errno. They retry for a
 * while after -EBUSY, -EAGAIN and -EINTR. */

/* The key of an array that has one element. */
#define ONLY_KEY (&(const uint32_t){0})

int map_get(int map, const void *key, void *value);
int map_put(int map, const void *key, const void *value);
/* A missing key is not an error. */
int map_remove(int map, const void *key);

struct map_keys {
	LIST_OF(uint32_t);
};
/* Lists the keys of a hash map whose keys have 32 bits. */
struct map_keys map_list_keys(int map, struct arena *arena);

/* Sets the value of a per-CPU map to zero, on each CPU. */
int map_clear_percpu(int map, const void *key, size_t value_bytes);

/* Writes many elements in one call. For a map of maps, that takes only one grace period. After an
 * error, the elements already written remain. */
int map_put_batch(int map, const uint32_t *keys, const void *values, size_t value_bytes, size_t nr);

/* The first `count` values of an array, malloc'd. */
int map_read_array(int map, uint32_t count, size_t value_bytes, void **values);

/* Maps the first `bytes` of an array for reading and writing. NULL: errno says why. */
void *map_mmap(int map, size_t bytes);

int map_info(int map, struct bpf_map_info *info);
uint32_t map_id(int map); /* 0 on an error */

/* An fd of the inner map at `index`; -ENOENT when there is none. */
int map_open_inner(int outer, uint32_t index);
uint32_t map_inner_id(int outer, uint32_t index); /* 0: none */

/* Runs a tc program once, with `data` as its frame. *result receives its return value. */
int program_run(int program, const void *data, size_t bytes, uint32_t *result);

/* Finds a member of the struct with this type id. NULL: the id is negative, or it has none. */
const struct btf_member *btf_find_member(const struct btf *btf, int id, const char *name);

int pin_open(const char *path);
/* Open a pin, or a folder of pins, that may be missing. Then *fd is negative, or *dir is NULL.
 * They return 0 or a negative errno, and log the error. */
int pin_open_optional(const char *path, int *fd);
int pin_folder_open_optional(const char *path, DIR **dir);
/* Returns the folder's next name that begins with no dot. NULL: there is none, or no folder. */
char *pin_folder_next(DIR *dir);
void pin_folder_close(DIR **dir);
#define _cleanup_folder_ __attribute__((cleanup(pin_folder_close)))
/* Pins `fd` at `path`, atomically replacing any pin there. */
int pin_replace(int fd, const char *path);
/* The suffix of the pin that pin_replace makes first. A crash may leave it. */
#define PIN_TEMPORARY "_new"
/* Pins `fd` at `path` if that pin is missing. Returns 1 if it did, else 0. Errors are logged. */
int pin_restore(int fd, const char *path);
/* A missing pin is not an error. */
int pin_remove(const char *path);

#endif
