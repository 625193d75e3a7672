/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_TRACE_H
#define DFW_LOADER_TRACE_H

#include <jansson.h>

struct realised;

/* Serves `trace` of control.h: a dry run of frames through the datapath. Errors go to fail(). */
int trace_run(struct realised *realised, const json_t *arguments, json_t **result);

/* Called each second. Unloads the programs after a while without a trace. */
void trace_tick(void);
/* Unloads the trace programs. */
void trace_close(void);

#endif
