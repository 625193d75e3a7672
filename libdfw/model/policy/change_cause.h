/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_CHANGE_CAUSE_H
#define DFW_CHANGE_CAUSE_H

/* Why a policy changes. Code decides by the kind. In JSON a cause is the text that `policy history`
 * shows, such as "rollback to 7", and only its decoder reads that text. */

#include "common/encoding/record.h"

enum change_kind {
	CHANGE_APPLY,
	CHANGE_ADOPT, /* a file changes nothing, but has all edits that were made since the last */
	CHANGE_EDIT,
	CHANGE_RULE_ADD,
	CHANGE_RULE_DEL,
	CHANGE_PROMOTE,
	CHANGE_CONFIRM,
	/* Only an operator's rollback is a brake, which overtakes other changes and need not
	 * compile. */
	CHANGE_ROLLBACK,
	CHANGE_EDITOR_ROLLBACK,
	CHANGE_DELEGATE, /* it only makes the parts of newly delegated tiers */
	CHANGE_INITIAL,	 /* it saves the state before the first policy */
	CHANGE_FOUND,	 /* it takes a host's policy into the cluster that the host has founded */
	CHANGE_FOLLOW,	 /* of a follower's part, which is in no generation */
	CHANGE_MERGE,	 /* it takes parts from the losing side of a fork */
	CHANGE_PARTIAL_MERGE,
	CHANGE_LOST,  /* the generation has lost in a fork */
	CHANGE_OTHER, /* of a later release */
};

struct change_cause {
	enum change_kind kind;
	uint32_t generation; /* the one that is restored or confirmed, or 0 */
	const char *text;    /* NULL: no cause was given */
};
TYPE_DECLARE(change_cause, struct change_cause);

/* Whether the texts of such a change come from the author's files. */
static inline bool change_is_of_file(enum change_kind kind)
{
	return kind == CHANGE_APPLY || kind == CHANGE_ADOPT || kind == CHANGE_PROMOTE;
}

/* The other kinds bring texts that were in force before. */
static inline bool change_brings_new_texts(enum change_kind kind)
{
	return change_is_of_file(kind) || kind == CHANGE_EDIT || kind == CHANGE_RULE_ADD ||
	       kind == CHANGE_RULE_DEL;
}

/* Makes a cause. `detail`, such as the name of a rule, is for people, and may be NULL. */
struct change_cause change_cause_of(struct arena *arena, enum change_kind kind, const char *detail);
/* Makes the cause of a change that restores or confirms a generation. */
struct change_cause change_cause_about(struct arena *arena, enum change_kind kind,
				       uint32_t generation);
/* Decodes a text, which may be NULL, and is not copied. */
struct change_cause change_cause_decode(const char *text);

#endif
