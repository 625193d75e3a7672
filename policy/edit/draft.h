/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_EDIT_DRAFT_H
#define POLICY_EDIT_DRAFT_H

/*
 * The editor of policy text. A draft is a valid policy together with its texts. Its rules, groups,
 * services and tiers can be read, written, moved and deleted, and the rest of the text keeps its
 * comments and layout. Like all of policy/, it has no I/O, no clock and no global state.
 *
 * A function that fails leaves the policy and its texts as they were. It returns a negative errno,
 * sets the draft's `refusal`, and fills its `errors` if the new text is not valid. A change that
 * succeeds invalidates all pointers into the draft.
 */

#include "hash_table.h"
#include "splice.h"
#include "texts.h"

/* The kinds of nodes that are objects: rules, groups, services and tiers. */
#define DRAFT_KINDS (SYNTAX_TIER + 1)

/* An object of a draft. */
struct draft_entry {
	enum syntax_kind kind;
	const char *name;
	const char *tier;		/* of a rule; otherwise NULL */
	const struct syntax_node *node; /* NULL for the tier of the rules outside any tier */
};

struct draft_entries {
	struct draft_entry *items;
	size_t nr, capacity;
};

struct policy_draft {
	struct arena arena;
	struct policy_bundle bundle;
	struct hash_table files; /* see bundle_index() */
	struct policy *policy;
	struct syntax_files syntax;		   /* the main file is the first */
	struct draft_entries entries[DRAFT_KINDS]; /* in the order of the policy */
	char refusal[512];
	struct policy_errors errors;
};

/* The contents of an object. Each value is one line of the language, and reads back as written. */
struct draft_object {
	enum syntax_kind kind;
	const char *name;
	const char *tier;	    /* of a rule */
	const char *value;	    /* a rule without its name, or a tier's applied-to or NULL */
	struct string_list members; /* of a group or a service */

	/* Only for draft_put(), and optional: */
	const char *comment; /* "# ...", for the end of a new statement */
	const char *origin;  /* the file name for errors in `value`; "ORIGIN/N" for member N */
};

/* The position of a rule in its tier, or of a tier. At most one member is set. */
struct draft_position {
	const char *before, *after; /* the name of a neighbour */
	bool first;
};

/* ---- draft.c --------------------------------------------------------------------------------- */

/* Fills a zeroed draft with a copy of the bundle. Its JSON files become text. Free the draft after
 * an error, too. */
int draft_open(struct policy_draft *draft, const struct policy_bundle *bundle);
void draft_free(struct policy_draft *draft);
#define _cleanup_draft_ __attribute__((cleanup(draft_free)))

/* Returns the draft's texts after the changes, unchecked. They last as long as both arguments. */
struct policy_bundle draft_spliced(const struct policy_draft *draft, struct splices *splices);
/* Sets the draft's `refusal`, forgets its `errors`, and returns r. */
int draft_refuse(struct policy_draft *draft, int r, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

/* Converts the bundle's JSON files to the text form, except those that have errors. Returns their
 * number. */
size_t bundle_convert_json(struct arena *arena, struct policy_bundle *bundle);

/* ---- objects.c ------------------------------------------------------------------------------- */

/* Whether `name` is the object's NAME, or TIER/NAME of a rule. */
bool draft_entry_is_named(const struct draft_entry *entry, const char *name);
/* Sets *entry to the object of this name, or to NULL. -EEXIST: several tiers have such a rule. */
int draft_find(struct policy_draft *draft, enum syntax_kind kind, const char *name,
	       const struct draft_entry **entry);

/* Returns a copy of an object in the arena. */
struct draft_object draft_get(struct arena *arena, const struct draft_entry *entry);

/* Replaces the values of the object with this kind, tier and name, or adds it at `position`; by
 * default as the last one. A policy without tiers of its own gets the tier of its first rule.
 * Errors point into the object or into the old text, since the caller never sees the new one.
 * -EINVAL: also if a value would not read back, so no value can add another statement. */
int draft_put(struct policy_draft *draft, const struct draft_object *object,
	      struct draft_position position);

/* Moves a rule into `tier` (NULL: its own), or moves a tier with its rules. Without a position, an
 * object stays where it is, and a rule from another tier becomes the last one. */
int draft_move(struct policy_draft *draft, const struct draft_entry *entry, const char *tier,
	       struct draft_position position);

/* Deletes an object. -ENOTSUP: it is a tier that has rules. */
int draft_delete(struct policy_draft *draft, const struct draft_entry *entry);

#endif
