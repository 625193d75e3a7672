/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_TRACE_H
#define DFW_LOADER_TRACE_H

/* Called each second. Unloads the programs after a while without a trace. */
void trace_tick(void);
/* Unloads the trace programs. */
void trace_close(void);

#endif
