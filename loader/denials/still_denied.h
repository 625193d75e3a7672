/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_STILL_DENIED_H
#define DFW_LOADER_STILL_DENIED_H

#include "loader/denials/rule_pairs.h"
#include "loader/denials/samples.h"

/* Whether the defaults go on denying all that these rules have denied to some retagged vports,
 * since no allowance could admit any of it. The samples have just those vports, before and after
 * the change. In doubt, the answer is no. */
bool still_denied(const struct realised *realised, const struct samples *before,
		  const struct samples *after, const struct rule_list *denials);

#endif
