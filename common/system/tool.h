/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_TOOL_H
#define DFW_TOOL_H

/* Runs a program from the PATH, and waits for it. `words` ends with NULL. `in` and `out` become its
 * standard input and output; -1 means /dev/null. Returns its exit status, or fail(). */
int tool_run(const char *const *words, int in, int out);

#define WORDS(...) ((const char *const[]){__VA_ARGS__, NULL})

#endif
