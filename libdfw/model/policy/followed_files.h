/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOWED_FILES_H
#define DFW_FOLLOWED_FILES_H

/* A follower's part of the policy is local to its host, and belongs to no generation. Its files are
 * added to a bundle only to parse or to show it. The parser reads them where the operator has
 * included them, or else after the main file. */

#include "libdfw/model/policy/bundle.h"
#include "policy/followed.h"

#define FOLLOWED_PARTS_MAX 16 /* on one host */

#define FOLLOWED_PART_FIELDS(F)                                         \
	F(string, name, VIEWER, "the follower", .required = true)       \
	F(string, text, VIEWER, "its definitions, and its first tiers") \
	F(string, last_text, VIEWER, "the tiers that end the policy")   \
	F(string_map, guests, VIEWER, "by guest: a hash of its rules, if it has its own")
RECORD_DECLARE(followed_part, FOLLOWED_PART_FIELDS);

/* Returns the part of this follower, or NULL. */
struct followed_part *followed_part_find(const struct followed_part_list *parts, const char *name);
/* Whether the part has no text, as after its follower has left. */
bool followed_part_is_empty(const struct followed_part *part);
/* Returns `hash` with the part's texts added. An empty part adds nothing. */
uint64_t followed_part_hash(uint64_t hash, const struct followed_part *part);
/* Returns a part that drops all traffic of the follower's vports. */
struct followed_part followed_part_closed(struct arena *arena, const char *name);

/* Returns a copy of the list in which `part` replaces the one of its name. It is sorted by name. */
struct followed_part_list followed_parts_with(struct arena *arena,
					      const struct followed_part_list *parts,
					      const struct followed_part *part);
/* Returns `parts`, and the parts of any further followers that have files in the bundle. */
struct followed_part_list followed_parts_and_those_of(struct arena *arena,
						      const struct followed_part_list *parts,
						      const struct policy_bundle *bundle);

/* Returns the bundle without the followers' files, and without the includes that dfw has placed. */
struct policy_bundle bundle_without_followed(struct arena *arena,
					     const struct policy_bundle *bundle);
/* Returns the bundle with the files of followed_parts_and_those_of(). */
struct policy_bundle bundle_with_followed(struct arena *arena, const struct policy_bundle *bundle,
					  const struct followed_part_list *parts);
/* Returns the number of the followers' files. */
size_t bundle_nr_followed(const struct policy_bundle *bundle);

/* Ends an include that only shows the reader where a follower's file stands. */
#define PLACED_MARK " # placed by dfw"

/* Returns the main file's text with an include, ending in `mark`, for each follower's file that the
 * operator has not included. */
const char *bundle_main_with_includes(struct arena *arena, const struct policy_bundle *bundle,
				      const char *mark);

#endif
