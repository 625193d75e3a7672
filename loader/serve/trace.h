/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_TRACE_H
#define DFW_LOADER_TRACE_H

/* Called each second. Unloads the copy of the datapath's programs that `dfwctl trace` uses, once it
 * has been idle for a while. */
void trace_tick(void);
/* Unloads the trace programs. */
void trace_close(void);

#endif
