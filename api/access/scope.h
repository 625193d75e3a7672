/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_ACCESS_SCOPE_H
#define DFW_ACCESS_SCOPE_H

/*
 * An editor's scope within the firewall. "Roles of users" in SECURITY.md gives the rules. Objects are
 * known here by kind and name, as in "tier acme", "group acme-web", "service pg" and "key app".
 */

#include "access.h"
#include "api/control/error_code.h"
#include "api/model/bundle.h"

#define SCOPE_TEXT_MOST (1 << 20) /* bytes of an editor's policy */
#define OWN_PREFIX	"dfw-"	  /* dfw itself gives these names a meaning */

/* Set `user`, zero the rest, and call scope_read(). The sets are objects. */
struct scope {
	const struct api_user *user;
	json_t *saved; /* the generation, as from revisions_base() */
	struct policy *policy;
	json_t *model;	  /* its JSON form */
	json_t *declared; /* {object: its element of `model`} */
	json_t *tiers;	  /* the set of the editor's tiers, by name */
	json_t *foreign;  /* the set of the objects that the rest of the policy uses */
	json_t *visible;  /* the set of the objects that the editor may use */
	json_t *vports;	  /* {name: its tags, or false if it is not the editor's} */
	/* One of the editor's tiers whose network has another's trunk, or a host; or NULL. */
	const struct tier *overlapping_tier;
};

/* ---- scope.c --------------------------------------------------------------------------------- */

/* Whether a list of words with spaces between them has this word. `list` may be NULL. */
bool among_words(const char *list, const char *word);

/* Frees the contents, and keeps `user`. */
void scope_free(struct scope *scope);
#define _cleanup_scope_ _cleanup_(scope_free)
/* Finds the scope in a saved generation, or in a bundle. Replaces the earlier contents. Returns 0,
 * or as bundle_parse() with *errors. */
int scope_read(struct scope *scope, json_t *saved, struct policy_errors *errors);
/* Like scope_read(), for the active policy and with all vports. Returns 0 or fail(). */
int scope_read_active(struct scope *scope, const char *instance);

/* Returns the element of the model for an object, or NULL. */
json_t *scope_declaration(const struct scope *scope, const char *kind, const char *name);
/* Whether the editor may define or change the object. It need not exist. */
bool scope_owns(const struct scope *scope, const char *kind, const char *name);
/* Whether the object exists, and the editor may read it. */
bool scope_sees(const struct scope *scope, const char *kind, const char *name);
/* Whether the vport is the editor's. `name` may be NULL. */
bool scope_has_vport(const struct scope *scope, const char *name);
/* Returns the model without all that the editor may change. NULL: no memory. */
json_t *scope_rest(const struct scope *scope);

/* ---- scope_text.c ---------------------------------------------------------------------------- */

/* Sets *view to a policy of one file with all that the editor sees, and with the "generation".
 * Returns 0 or fail(). */
int scope_view(const struct scope *scope, json_t **view);
/* Sets *whole to the policy's texts with the changes of an edited view. Returns 0, or -EINVAL by
 * fail(). Errors of the text, and "forbidden", go into the context's reply. */
int scope_merge(const struct dfw_context *context, const struct scope *scope, const json_t *view,
		json_t **whole);

/* ---- redact.c -------------------------------------------------------------------------------- */

/* Implements audience.may_see for a struct scope. `kind` is an enum reference. */
bool scope_may_see(const void *data, int kind, const char *name);
/* Empties each "frame" within the value. */
void redact_frames(json_t *value);
/* Removes from a value the elements about other vports, the names of other vports, groups, services
 * and tenants' rules, and the members in `members`. */
void redact_foreign(const struct scope *scope, const char *members, json_t *value);
/* Replaces the messages of a reply, a result or an element that name something outside the scope.
 * A name in `request`, the JSON of the editor's arguments, is no secret. That may be NULL. */
void redact_messages(const struct scope *scope, const char *request, json_t *value);
/* Whether the rule "TIER/NAME" is in one of the editor's tiers. `rule` may be NULL. */
bool scope_has_rule(const struct scope *scope, const char *rule);

/* Marks the context's reply as "forbidden", and returns -EINVAL by fail(). */
#define forbid(context, ...) \
	(reply_set_code((context)->reply, ERROR_FORBIDDEN), fail(-EINVAL, __VA_ARGS__))

#endif
