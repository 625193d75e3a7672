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

#include "common/base/hash_table.h"
#include "policy/edit/splice.h"
#include "policy/edit/texts.h"

/* The kinds of nodes that are objects: rules, groups, services and tiers. */
#define DRAFT_KINDS (SYNTAX_TIER + 1)

/* An object of a draft. */
struct draft_entry {
	enum syntax_kind kind;
	const char *name;
	const char *tier; /* the name of a rule's tier; NULL for other objects */
	/* its statement; NULL for the implicit tier, which holds the rules outside any tier */
	const struct syntax_node *node;
};

struct draft_entries {
	LIST_OF(struct draft_entry);
};

struct policy_draft {
	struct arena arena;
	struct policy_bundle bundle;
	struct hash_table files; /* the files of `bundle`, by canonical name */
	struct policy *policy;
	/* the syntax tree of each file, the main file first */
	struct syntax_files syntax;
	struct draft_entries entries[DRAFT_KINDS]; /* the objects of each kind, in policy order */
	char refusal[512];
	struct policy_errors errors;
};

/* The contents of an object. Each value is one line of the language, and reads back as written. */
struct draft_object {
	enum syntax_kind kind;
	const char *name;
	const char *tier; /* the name of a rule's tier */
	/* a rule's text after its name, or a tier's `applied-to` operands; may be NULL for a
	 * tier */
	const char *value;
	struct string_list members; /* the members of a group or a service */

	/* Only for draft_put(), and optional: */
	const char *comment; /* "# ...", for the end of a new statement */
	/* reported as the file name of errors in `value`; errors in member N get "ORIGIN/N" */
	const char *origin;
};

/* The position of a rule in its tier, or of a tier. At most one member is set. */
struct draft_position {
	const char *before, *after; /* the name of a neighbour */
	bool first;
};

/* ---- draft.c --------------------------------------------------------------------------------- */

/* Parses a copy of the bundle (the files of a policy) into a zeroed draft. JSON files are converted
 * to the text form. Free the draft after an error, too. */
int draft_open(struct policy_draft *draft, const struct policy_bundle *bundle);
void draft_free(struct policy_draft *draft);
#define _cleanup_draft_ __attribute__((cleanup(draft_free)))

/* Returns the draft's texts after the changes, unchecked. They last as long as both arguments. */
struct policy_bundle draft_spliced(const struct policy_draft *draft, struct splices *splices);
/* Returns the name of a follower's file that draft_spliced() has changed, or NULL. */
const char *draft_changed_followed(const struct policy_draft *draft,
				   const struct policy_bundle *spliced);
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
/* Whether the entry has the value and the members of the object. */
bool draft_entry_has_values(const struct draft_entry *entry, const struct draft_object *object);

/* Replaces the values of the object with this kind, tier and name, or adds it at `position`, by
 * default last. If the policy has no tiers except those of dfw-follow, a new rule's tier is
 * created. Errors point into the object or into the old text, since the caller never sees the new
 * one. A value that would not read back unchanged gives -EINVAL, so it cannot inject a
 * statement. */
int draft_put(struct policy_draft *draft, const struct draft_object *object,
	      struct draft_position position);

/* Moves a rule into `tier` (NULL: its own), or moves a tier with its rules. Without a position, an
 * object stays where it is, and a rule from another tier becomes the last one. */
int draft_move(struct policy_draft *draft, const struct draft_entry *entry, const char *tier,
	       struct draft_position position);

/* Renames a rule. -ENOTSUP: it is another kind of object, to which statements may refer. */
int draft_rename(struct policy_draft *draft, const struct draft_entry *entry, const char *name);

/* Deletes an object. -ENOTSUP: it is a tier that has rules. */
int draft_delete(struct policy_draft *draft, const struct draft_entry *entry);

#endif
