/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_DRIFT_H
#define DFW_LOADER_DRIFT_H

#include <jansson.h>

struct realised;

/*
 * Reads the kernel's tables back and compares them with the active policy: each vport's rules and
 * rows, and the classes of addresses and services.
 *
 * *result has "generation", "object", "vports" (a count), "hash" (of the kernel's tables), "wanted"
 * (the expected hash) and "drifted" (a vport and a text for each difference). Hashes of two hosts
 * are not comparable, since their vports differ. Rows and classes are compared only while dfwd
 * knows the active tables (<live.h>), that is, until a write to them fails. Errors are logged.
 */
int drift_check(struct realised *realised, json_t **result);

#endif
