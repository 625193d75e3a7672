/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_RESTORE_H
#define DFW_LOADER_RESTORE_H

/* When dfwd starts, these take over what the previous dfwd has left: the active revision (version
 * of the compiled policy), and the vports in the kernel and in state.db. */

struct realised;

/* Reads the active revision from the kernel into realised->revision. */
int realised_read(struct realised *realised);

/* Reads state.db. Reopens the vports that the kernel has, and creates the others, which deny
 * everything. -ESTALE (logged): the file lacks vports that the kernel has. */
int vports_restore(struct realised *realised);

/* Removes from the kernel the vports that state.db lacks: the previous dfwd ended while adding
 * or removing them. Call it before adding a vport, which could get one of their slots. */
void vports_remove_unknown(struct realised *realised);

#endif
