/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SERVER_POLICY_TEXT_H
#define DFW_SERVER_POLICY_TEXT_H

/*
 * Rules, groups, services and tiers as JSON objects, read from the policy's text and written into
 * it. Their values are pieces of that text, so they read back as they were written. A change leaves
 * all other bytes, and the comments of the members that stay. A policy in the JSON form is edited
 * as its text, and converted back.
 */

#include "api/model/bundle.h"

enum object_kind {
	OBJECT_RULE,
	OBJECT_GROUP,
	OBJECT_SERVICE,
	OBJECT_TIER,
	OBJECT_POLICY, /* this and the next are not parts of the text */
	OBJECT_VPORT,
};

struct policy_text {
	json_t *bundle;
	struct policy *policy;
	bool converted, changed;
	char pointer[48]; /* the place of the next object in the request's body, for errors */
	/* The line that was looked up last. Places mostly come in order. */
	const char *file, *line;
	json_t *content;
	unsigned int number;
};

/* The functions return 0, or a negative errno with its text or with *errors. After an error the
 * text can only be closed. */
int text_open(const json_t *bundle, struct policy_text *text, struct policy_errors *errors);
void text_close(struct policy_text *text);
/* Sets *after to the changed texts, in the form of `before`. */
int text_result(const struct policy_text *text, const json_t *before, json_t **after);

/* The objects of a kind, in the order of the policy. */
size_t text_count(const struct policy_text *text, enum object_kind kind);
json_t *text_object(struct policy_text *text, enum object_kind kind, size_t n);
/* Returns the name by which an object is found: TIER/NAME for a rule. NULL: it has none. */
json_t *object_id(enum object_kind kind, const json_t *object);
/* Sets *object, to NULL if there is none. -EEXIST: several tiers have a rule of this name. */
int text_find_object(struct policy_text *text, enum object_kind kind, const char *name,
		     json_t **object);
/* Replaces `present` (NULL: none) by the "object" of `change` (absent: none). The change's
 * "before", "after" and "first" place a rule or a tier. */
int text_change_object(struct policy_text *text, enum object_kind kind, const json_t *present,
		       const json_t *change, struct policy_errors *errors);

#endif
