/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_SIBLINGS_H
#define DFW_LOADER_SIBLINGS_H

#include "loader/realise/realised.h"

/* Brings `next_sibling` of all vports up to date. A failure is logged, and retried by the next
 * call. */
void siblings_link(struct realised *realised);

#endif
