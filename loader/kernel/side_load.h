/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_SIDE_LOAD_H
#define DFW_LOADER_SIDE_LOAD_H

/*
 * Loads programs in parallel. Verification takes most of a start and uses one CPU per program, but
 * libbpf loads programs one after the other. So a thread loads each program while libbpf loads a
 * placeholder program of two instructions. The real program then takes over its descriptor.
 */

/* Call it before the object is opened. Returns 0 or a negative errno. */
int side_load_prepare(void);

/* Waits for the threads; call it after the object is loaded. If the kernel refuses a program,
 * returns the negative errno and sends the verifier's log to libbpf's print function. */
int side_load_end(void);

#endif
