/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_STATUS_SITES_H
#define DFW_STATUS_SITES_H

/* Finds what would hinder the recovery from the loss of a site. */

#include "ops/cluster/cluster_records.h"
#include "ops/status/problems.h"

/* Returns the sites that have a member, sorted. */
struct string_list sites_of(struct arena *arena, const struct member_status_list *hosts);
/* Adds the problems of the sites and of the CA's copies. It asks all hosts. */
void sites_judge(struct findings at, const char *instance);

#endif
