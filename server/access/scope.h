/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_ACCESS_SCOPE_H
#define DFW_ACCESS_SCOPE_H

/* An editor's scope is the tiers, groups, services, tags and vports that it sees or may change. Its
 * view is a policy text with only those parts. "Roles of users" in docs/security.md gives the
 * rules. */

#include "server/access/access.h"
#include "libdfw/model/errors.h"
#include "libdfw/model/policy/generation.h"
#include "common/base/hash_table.h"
#include "policy/edit/draft.h"
#include "common/base/word_list.h"

#define SCOPE_TEXT_MAX (1 << 20) /* size limit of an editor's policy text, in bytes */

/* The kinds of named objects in a policy. The keys of tags need no declaration. */
enum scope_kind { SCOPE_GROUP, SCOPE_SERVICE, SCOPE_TIER, SCOPE_TAG_KEY, SCOPE_KINDS };
ENUM_DECLARE(scope_kind);

/* An object that the policy declares or uses. */
struct scope_object {
	enum scope_kind kind;
	const char *name;
	/* Its declaration: the pointer that matches `kind` is set. All are NULL if the policy uses
	 * the object without declaring it. */
	struct group *group;
	struct service *service;
	struct tier *tier;
	/* the declaration in the text; NULL if undeclared, or for the implicit tier that holds the
	 * rules outside any tier */
	const struct syntax_node *node;
	bool is_own_tier;
	bool visible; /* the editor may use it */
	bool foreign; /* the rest of the policy uses it, so the editor cannot change it */
	/* For a tag key: the tiers with applied-to in which other authors select by this key. The
	 * key is `foreign` only if one of these tiers applies to a vport of the editor. */
	LIST_OF(const struct tier *) used_within;
};

struct scope_vport {
	const char *name;
	bool own;
	struct string_list identities; /* of the guests that have such a vport now */
	struct string_map tags;	       /* filled in only if the vport is the editor's */
};

/* Set `user`, zero the rest, and call scope_read(). */
struct scope {
	const struct api_user *user;
	struct arena arena;
	struct policy_generation saved; /* set by scope_read_active() */
	struct policy_draft draft;
	struct policy_bundle whole; /* the draft's texts, with the parts that it has left empty */
	LIST_OF(struct scope_object *) objects;
	struct hash_table objects_by_name[SCOPE_KINDS];
	LIST_OF(struct scope_object *) borrowed_keys; /* those with `used_within` */
	/* Others' tests with `nocase`, which may look at keys of the editor. */
	LIST_OF(const struct tag_expr *) loose_tests;
	LIST_OF(struct scope_vport *) vports; /* those that the editor's tiers or networks name */
	struct db *db;			      /* for looking up the names of all other vports */
	struct hash_table vports_by_name;
	bool is_partial; /* scope_read_first() may have left out vports */
	/* A tier of the editor that also applies to a host's own vport, or to a trunk with another
	 * tenant's network; or NULL. While there is one, the editor cannot change rules. */
	const struct tier *overlapping_tier;
};

/* ---- scope.c --------------------------------------------------------------------------------- */

/* Frees the contents, and keeps `user`. */
void scope_free(struct scope *scope);
#define _cleanup_scope_ _cleanup_(scope_free)
/* Computes the scope, without its vports, from the texts of a policy. Replaces the earlier
 * contents. Returns 0, or a negative errno with the parser's errors in scope->draft. */
int scope_read(struct scope *scope, const struct policy_bundle *bundle);
/* Empties the parts that need not be parsed to check the editor's. */
struct policy_bundle scope_needed_parts(struct arena *arena, const struct scope *scope,
					const struct policy_bundle *whole);
/* Like scope_read(), but leaves other tenants' parts empty unless the scope depends on one. */
int scope_read_own(struct scope *scope, const struct policy_bundle *whole);
/* Like scope_read_own(), for the active policy and with its vports. Returns 0 or fail(). */
int scope_read_active(struct scope *scope, const char *instance);
/* Like scope_read_active(), but examines only `limit` vports, the first by name; 0 means all. The
 * others count as not the editor's. Such a scope is only for listing vports, since any vport may
 * restrict what the editor can change. */
int scope_read_first(struct scope *scope, const char *instance, size_t limit);

/* Returns the object, or NULL if there is none. `name` may be NULL. */
struct scope_object *scope_find(const struct scope *scope, enum scope_kind kind, const char *name);
/* Whether a vport that is not the editor's has this name. An error counts as yes. */
bool scope_hides_vport(const struct scope *scope, const char *name);
/* Returns the entry of scope->vports, or NULL if there is none. `name` may be NULL. */
struct scope_vport *scope_find_vport(const struct scope *scope, const char *name);
/* Returns the object if the policy declares it, or else NULL. */
const struct scope_object *scope_declaration(const struct scope *scope, enum scope_kind kind,
					     const char *name);
/* Whether the editor may define or change the object. It need not exist. */
bool scope_owns(const struct scope *scope, enum scope_kind kind, const char *name);
/* Whether the object exists, and the editor may read it. */
bool scope_sees(const struct scope *scope, enum scope_kind kind, const char *name);
/* Whether the vport is the editor's. `name` may be NULL. */
bool scope_has_vport(const struct scope *scope, const char *name);
/* Whether the editor may see a name in a result (the callback audience.may_see). `data` is the
 * struct scope, and `kind` an enum reference. */
bool scope_may_see(const void *data, int kind, const char *name);

/* ---- scope_text.c ---------------------------------------------------------------------------- */

/* Sets *text to a policy with all that the editor sees. Returns 0 or fail(). */
int scope_view_text(const struct scope *scope, struct arena *arena, const char **text);
/* Sets *whole to the policy's texts with the changes of an edited view. Returns 0, or -EINVAL by
 * fail(). Errors of the text go into the context's reply. */
int scope_merge(const struct dfw_context *context, const struct scope *scope, struct arena *arena,
		const struct policy_bundle *view, struct policy_bundle *whole);
/* Reads a policy with new parts of the editor into *after, and refuses it by fail() if it differs
 * outside the editor's scope. Other tenants' parts may be left empty. */
int scope_read_changed(const struct scope *scope, const struct policy_bundle *whole,
		       struct scope *after);

/* Refuses what the role does not allow, with -EINVAL. The user reads the text. */
#define forbid(...) fail_detail(ERROR_FORBIDDEN, __VA_ARGS__)

#endif
