/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_ENDPOINT_DENIALS_H
#define DFW_LOADER_ENDPOINT_DENIALS_H

#include "loader/change/vport_editor.h"
#include "ops/policy/service_endpoints.h"

/* Answers the Kubernetes follower: which endpoints of its Services has the operator denied? */
void endpoint_denials_find(const struct vport_editor *editor, struct arena *arena,
			   const struct block_query *query, struct block_answer *answer);

#endif
