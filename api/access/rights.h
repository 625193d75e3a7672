/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_ACCESS_RIGHTS_H
#define DFW_ACCESS_RIGHTS_H

#include <stdbool.h>

/* The kind of object that an editor's call is about. */
enum concern {
	NO_EDITOR,    /* the operation is closed to editors */
	ABOUT_POLICY, /* it sees only the editor's view, so its result is the editor's */
	ABOUT_NOBODY, /* its result is an object, with elements that name their vports */
	/* The elements of its result stay if they are the editor's, by these members: */
	ABOUT_PACKETS, /* "vport" */
	ABOUT_VPORTS,  /* "name"; the argument "name" must be the editor's, too */
	ABOUT_GROUPS,  /* "name"; likewise */
	ABOUT_RULES,   /* "name" */
	ABOUT_CHANGES, /* "who" */
};

/*
 * The decision about one operation. Without one, nobody may call it. With one, an operator may.
 * A viewer may if the row does not write, unless it is `secret`.
 */
struct right {
	const char *operation;
	enum concern concern;
	/* The arguments that an editor may give, with spaces between them. Others are refused. */
	const char *arguments;
	const char *needed;   /* an editor must give one of these, and name an own vport by it */
	const char *redacted; /* members that an editor does not get, at any depth */
	bool secret;
};

/* Returns the decision about the operation, or NULL. */
const struct right *right_find(const char *operation);

#endif
