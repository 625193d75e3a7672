/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BUNDLE_DRAFT_H
#define DFW_BUNDLE_DRAFT_H

#include <errno.h>

#include "bundle.h"
#include "policy/edit/draft.h"

/* Parses a policy's files, given as JSON {"main", "files"}, into a draft that can be edited.
 * Returns as draft_open(), or -EBADMSG if the JSON is malformed. */
static inline int bundle_open_draft(const json_t *json, struct policy_draft *draft)
{
	_cleanup_arena_ struct arena arena = {};
	struct policy_bundle bundle;

	if (record_decode(policy_bundle, json, &arena, &bundle) < 0)
		return draft_refuse(draft, -EBADMSG, BUNDLE_FORM_TEXT);
	return draft_open(draft, &bundle);
}

#endif
