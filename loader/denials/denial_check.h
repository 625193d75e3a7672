/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_DENIAL_CHECK_H
#define DFW_LOADER_DENIAL_CHECK_H

/* Collects what a change does to denials, and words the refusal. docs/reference/denials.md has the
 * cases. */

#include "libdfw/model/checks.h"
#include "loader/denials/suspects.h"

struct denial_findings {
	struct arena *arena;
	/* A line for each, by the check that refuses it. */
	struct string_list undone, lost, void_denials;
	const char *unfinished;	    /* why there may be more, or nullptr */
	uint32_t unfinished_checks; /* the checks that this leaves open */
	const char *for_tenant;	    /* a finding that names only the rules of one tier */
	bool is_brake; /* set by the caller: a slow diff is given up, and refuses nothing */
};

/* Adds the findings of the diff, which runs in a sandbox. Returns 0, or as sandbox_run() within a
 * task. */
[[nodiscard]] int denial_check(struct judged_change *judged, struct denial_checks checks,
			       struct denial_findings *findings);
/* Returns 0 if there are none, or else fail() with all of them. */
[[nodiscard]] int denial_findings_refuse(const struct denial_findings *findings);

#endif
