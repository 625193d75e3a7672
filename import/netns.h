/* SPDX-License-Identifier: GPL-2.0 */
#ifndef IMPORT_NETNS_H
#define IMPORT_NETNS_H

/* A sandbox is a child process with a network namespace of its own. The namespace ends with it. It
 * needs no privileges where the kernel lets users make user namespaces. */

#include <stdio.h>

#include "import/firewall.h"

/* Runs `work` in a sandbox, and returns the JSON that it writes to `out`, or NULL if it fails. What
 * it writes to standard error is stored in *errors, or printed if `errors` is NULL. */
json_t *import_netns_json(struct firewall *firewall,
			  int (*work)(struct firewall *firewall, FILE *out, void *data), void *data,
			  const char **errors);

/* The next three functions are called inside a sandbox. */

/* Writes the reason for a failure to standard error, and returns -EIO. */
int import_netns_fail(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Makes a tun or a tap that lasts as long as the sandbox. Returns its descriptor, or -errno. */
int import_netns_device(const char *name, bool tap);
/* Runs the shell command of `step`, with its output going to the descriptor `out`. Returns 0 on
 * success. */
int import_netns_run_step(const struct load_step *step, int out);

/* Implements `dfwctl import --verify`. Sends test packets through both the original firewall and
 * the imported policy, each in a sandbox, and adds diagnostics for the differences. Returns the
 * outcome, in the firewall's arena, or NULL after fail(-EIO). */
struct verification *verify_import(struct firewall *firewall, const char *policy);

#endif
