/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_PINS_LOCK_H
#define DFW_LOADER_PINS_LOCK_H

/* Locks the bpffs directory (folder) with an instance's pins, so that only one dfwd uses them. Two
 * daemons would give the same index in the BPF maps to different vports. The lock in the run
 * directory is not enough: a second dfwd may have another run directory, or the directory may have
 * been removed. */

/* A first start creates its pins in this folder and then renames it, so a crash leaves no partial
 * instance. The name contains '%', which no instance name may. */
const char *pins_unfinished_path(const char *instance, const char *part, char *path);

/* The instance name under which another build's pins are kept during an upgrade; see
 * <previous.h>. */
#define PREVIOUS_NAME_LEN 80
const char *pins_previous(const char *instance, char name[PREVIOUS_NAME_LEN]);
/* This subfolder of our pins exists during an upgrade, while the previous build still decides. */
#define PINS_JOINING "joining"

/* Renames the pins of instance `from` to `to`, which must have none. Errors are logged. */
int pins_move(const char *from, const char *to);
/* Begins an upgrade: renames the instance's pins to INSTANCE%previous, and creates PINS_JOINING
 * among our unfinished pins. */
int pins_set_aside(const char *instance);

/* Keep *lock open while using the pins. -ENOENT: there are no pins. -EBUSY and other errors are
 * logged. */
int pins_lock(const char *instance, int *lock);

/* Like pins_lock, but without pins it creates and locks an empty unfinished folder. The lock
 * survives the rename. */
int pins_lock_or_make(const char *instance, int *lock);
/* Creates and locks the unfinished folder beside existing pins. */
int pins_lock_unfinished(const char *instance, int *lock);

#endif
