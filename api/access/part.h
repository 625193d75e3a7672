/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_ACCESS_PART_H
#define DFW_ACCESS_PART_H

/*
 * An editor's part of the firewall. "Roles of people" in SECURITY.md gives the rules. Things are
 * known here by kind and name, as in "tier acme", "group acme-web", "service pg" and "key app".
 */

#include "api/model/bundle.h"
#include "api/ops/operation.h"

#define PART_TEXT_MOST (1 << 20) /* bytes of an editor's policy */
#define OWN_PREFIX     "dfw-"	 /* dfw itself gives these names a meaning */

/* Set `person`, zero the rest, and call part_read(). The sets are objects. */
struct part {
	const json_t *person;
	json_t *saved; /* the generation, as from revisions_base() */
	struct policy *policy;
	json_t *model;	  /* its JSON form */
	json_t *declared; /* {thing: its element of `model`} */
	json_t *tiers;	  /* the set of the editor's tiers, by name */
	json_t *foreign;  /* the set of the things that the rest of the policy uses */
	json_t *visible;  /* the set of the things that the editor may use */
	json_t *vports;	  /* {name: its tags, or false if it is not the editor's} */
	/* One of the editor's tiers whose network has another's trunk, or a host; or NULL. */
	const struct tier *trespasser;
};

/* ---- part.c ---------------------------------------------------------------------------------- */

/* Whether a list of words with spaces between them has this word. `list` may be NULL. */
bool among_words(const char *list, const char *word);

/* Frees the contents, and keeps `person`. */
void part_free(struct part *part);
#define _cleanup_part_ _cleanup_(part_free)
/* Finds the part in a saved generation, or in a bundle. Replaces the earlier contents. Returns 0,
 * or as bundle_parse() with *errors. */
int part_read(struct part *part, json_t *saved, struct policy_errors *errors);
/* Like part_read(), for the active policy and with all vports. Returns 0 or fail(). */
int part_read_active(struct part *part, const char *instance);

/* Returns the element of the model for a thing, or NULL. */
json_t *part_declaration(const struct part *part, const char *kind, const char *name);
/* Whether the editor may define or change the thing. It need not exist. */
bool part_owns(const struct part *part, const char *kind, const char *name);
/* Whether the thing exists, and the editor may read it. */
bool part_sees(const struct part *part, const char *kind, const char *name);
/* Whether the vport is the editor's. `name` may be NULL. */
bool part_has_vport(const struct part *part, const char *name);
/* Returns the model without all that the editor may change. NULL: no memory. */
json_t *part_rest(const struct part *part);

/* ---- part_text.c ----------------------------------------------------------------------------- */

/* Sets *view to a policy of one file with all that the editor sees, and with the "generation".
 * Returns 0 or fail(). */
int part_view(const struct part *part, json_t **view);
/* Sets *whole to the policy's texts with the changes of an edited view. Returns 0, or -EINVAL by
 * fail(). Errors of the text, and "forbidden", go into the context's reply. */
int part_widen(const struct dfw_context *context, const struct part *part, const json_t *view,
	       json_t **whole);

/* ---- withhold.c ------------------------------------------------------------------------------ */

/* Implements audience.may_see for a struct part. `kind` is an enum reference. */
bool part_may_see(const void *data, int kind, const char *name);
/* Empties each "frame" within the value. */
void withhold_frames(json_t *value);
/* Removes from a value the elements about other vports, the names of other vports, groups, services
 * and tenants' rules, and the members in `members`. */
void withhold_foreign(const struct part *part, const char *members, json_t *value);
/* Replaces the messages of a reply, a result or an element that name something outside the part.
 * A name in `request`, the JSON of the editor's arguments, is no secret. That may be NULL. */
void withhold_messages(const struct part *part, const char *request, json_t *value);
/* Whether the rule "TIER/NAME" is in one of the editor's tiers. `rule` may be NULL. */
bool part_has_rule(const struct part *part, const char *rule);

/* Marks the context's reply as "forbidden", and returns -EINVAL by fail(). */
#define forbid(context, ...)                                              \
	(json_object_set_new((context)->reply, "forbidden", json_true()), \
	 fail(-EINVAL, __VA_ARGS__))

#endif
