/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_WITHHELD_LABELS_H
#define DFW_LOADER_WITHHELD_LABELS_H

/*
 * A label may hold a secret, and every viewer sees a vport's tags. So a follower makes tags only of
 * the labels that the policy tests, and hands the others to dfwd apart. dfwd keeps those in its run
 * directory, and turns one into a tag before it activates a policy that tests it. A new denial
 * therefore holds from its first packet, even while the follower is stopped.
 */

#include "loader/realise/realised.h"
#include "loader/state/listener.h"

/* Removes the labels of vports that are gone. Its context is the struct vports. */
extern const struct listener listener_withheld_labels;

/* Returns the keys of the tags that the operator's policy tests: the active one, the `staged` one,
 * which may be NULL, and one that is about to be activated. */
struct string_list withheld_labels_wanted(const struct realised *realised,
					  const struct policy *staged, struct arena *arena);
/* Returns a follower's request for a vport, with those of `labels` that are wanted among its
 * tags. */
const json_t *withheld_labels_complete(const struct realised *realised, const struct policy *staged,
				       struct arena *arena, const json_t *request,
				       const struct string_map *labels);
/* Replaces the labels that are kept for a vport. A failure is logged. */
void withheld_labels_keep(const struct vports *vports, const struct vport *vport,
			  const struct string_map *labels);
/* Gives all vports the labels that a policy tests. Call it before that policy is compiled, but
 * never for a dry run, which a viewer may ask for. */
void withheld_labels_reveal(const struct realised *realised, const struct policy *policy);

#endif
