/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BUNDLE_H
#define DFW_BUNDLE_H

/*
 * A bundle holds a policy's texts: the main file and all its includes. It is sent to dfwd and saved
 * in this form: {"main", "files": [{"name", "text"}]}.
 *
 * A generation is a numbered version of the policy.
 */

#include <jansson.h>

#include "errors.h"
#include "policy/edit/texts.h"
#include "policy/policy.h"

/* The error message for a malformed bundle. */
#define BUNDLE_FORM_TEXT "a policy must be {\"main\": NAME, \"files\": [{\"name\", \"text\"}]}"

/* Returns a bundle of one file, and takes the reference of `text`. NULL: no memory, or no text. */
json_t *bundle_of_text(const char *name, json_t *text);

/* Parses a bundle by parse_job_run(); -EBADMSG: the bundle is malformed. Timed rules are evaluated
 * for the current time. A rule with `for DURATION` starts at its time in the bundle's "started", or
 * else at "applied_at", or else now. */
int bundle_parse(const json_t *bundle, struct policy **policy, struct policy_errors *errors);
/* Like bundle_parse(), but reads no clock and no time zone. */
int bundle_parse_texts(const json_t *bundle, struct policy **policy, struct policy_errors *errors);

/* Returns the generation of a saved bundle, or 0. */
uint32_t bundle_generation(const json_t *saved);

/* Returns "applied_at" in seconds since 1970, or the current time if the bundle has none. */
int64_t bundle_applied_at(const json_t *bundle);

/* Returns the start times of the rules with `for DURATION`, for the bundle's member "started":
 * {"TIER/RULE for SECONDSs": seconds since 1970}. They are distributed with the policy, so all
 * hosts count from the same time. NULL: no memory. */
json_t *bundle_starts(const struct policy *policy);

/* Evaluates the policy's timed rules as if it replaced `active` now. A rule with `for DURATION`
 * keeps the start time that it has in `active`, and a new one starts now. */
void bundle_continue_times(const json_t *active, struct policy *policy);

/* Evaluates the timed rules of a policy that was parsed in another way. For an unknown time zone,
 * frees the policy and returns -EINVAL. */
int bundle_set_time(const json_t *bundle, struct policy **policy, struct policy_errors *errors);

/* Returns an array with a line for each error, "file:line:column: text". */
json_t *policy_errors_json(const struct policy_errors *errors);
/* Returns the code for one or more errors of a whole policy. It points into `errors`. */
struct coded_error policy_errors_code(const struct policy_errors *errors);

/* Whether both have the same texts, and the same name of the main file. */
bool bundle_equal(const json_t *a, const json_t *b);
/* Whether both have the same texts, under any names. */
bool bundle_same_texts(const json_t *a, const json_t *b);

/* Returns the text with this canonical name, or NULL. The names in `files` need not be
 * canonical. */
const json_t *bundle_text(const json_t *files, const char *name);

/* A policy that is applied with commit-confirm is rolled back unless it is confirmed in time. Its
 * bundle has "confirm": {"seconds", "previous": {"generation", "main", "files"}}. On disk this also
 * has the deadline (loader/state/commit_confirm.h), or "ended": TIME after the rollback, which
 * keeps the generation's number but enforces the previous texts. */

/* Is the commit-confirm still running, unconfirmed? */
bool bundle_unconfirmed(const json_t *saved);
/* Returns the texts in force, as an object with "main" and "files": the bundle itself, or the
 * previous texts if its commit-confirm has timed out. */
const json_t *bundle_meant(const json_t *saved);

/* Returns the generation that was restored when the commit-confirm timed out, or 0. */
unsigned int bundle_went_back_to(const json_t *saved);

/* Returns the generation that this bundle restores, by an explicit rollback or because its
 * commit-confirm has timed out. 0: it is no rollback. */
unsigned int bundle_rolled_back_to(const json_t *saved);

/* Writes a time as a bundle has it, "2026-12-21T08:00:00Z", and returns `text`. */
const char *time_text(time_t time, char text[32]);

#endif
