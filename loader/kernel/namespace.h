/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_NAMESPACE_H
#define DFW_LOADER_NAMESPACE_H

#include <stdint.h>

/* The network namespace of an instance's devices. Pins are visible in all namespaces, but their
 * device indices are valid in only one. */

/* The cookie of the namespace that we are in, a number that no other gets until the next boot.
 * Errors are logged. */
int namespace_cookie(uint64_t *cookie);

/* Whether the instance has no pins, or has them in this namespace. Changes nothing. */
bool namespace_is_ours(const char *instance);

/* Call it before using the device indices in the pins. -ESTALE (logged): the pins belong to another
 * namespace, and programs may be attached there. If that namespace has gone with its devices, their
 * indices are removed from the pins. Pins without a cookie count as ours. */
int namespace_check(const char *instance);

#endif
