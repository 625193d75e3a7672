/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_PROGRAM_H
#define DFWCTL_PROGRAM_H

/* Runs a program from the PATH, and waits for it. `words` ends with NULL. `in` and `out` become its
 * standard input and output; -1 means /dev/null. Returns its exit status, or prints an error and
 * returns a negative errno. */
int tool_run(const char *const *words, int in, int out);

#define WORDS(...) ((const char *const[]){__VA_ARGS__, NULL})

#endif
