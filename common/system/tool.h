/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_TOOL_H
#define DFW_TOOL_H

struct arena;

/* Runs a program from the PATH, and waits for it. `words` ends with NULL. `in` and `out` become its
 * standard input and output; -1 means /dev/null. Returns its exit status, or fail(). */
int tool_run(const char *const *words, int in, int out);

/* Returns what a shell command prints, or "" if it cannot run. Its errors are discarded. */
const char *tool_output(struct arena *arena, const char *command);

#define WORDS(...) ((const char *const[]){__VA_ARGS__, NULL})

#endif
