/* SPDX-License-Identifier: GPL-2.0 */
#ifndef IMPORT_DOCUMENT_H
#define IMPORT_DOCUMENT_H

/* The policy that an import makes, in its JSON form. Names come from other firewalls, so these
 * functions make them valid and unique. They take the references of their JSON arguments. */

#include "import/firewall.h"
#include "common/base/dict.h"
#include "policy/policy.h"

struct document {
	struct firewall *firewall;
	json_t *root;
	struct string_set names; /* the names in use, as "SCOPE NAME" */
	DICT_OF(size_t) clashes; /* how often a wanted name was taken, by "SCOPE+NAME" */
	json_t *shared;		 /* names of reusable groups and services, keyed by their content */
	/* Very large address groups, which are written directly as policy text instead of JSON. */
	LIST_OF(struct long_group {
		const char *name;
		const struct ranges *sets;
	})
	long_groups;
};

/* Starts an empty policy, or loads the policy that --add-to names. */
void document_begin(struct document *document, struct firewall *firewall);
void document_free(struct document *document);

/* These two add a group or a service and return its name. An existing service with the same content
 * is reused, and so is a group if `shared` is set. */
const char *document_group(struct document *document, const char *name, json_t *members,
			   bool shared);
const char *document_service(struct document *document, const char *name, json_t *items);
/* Returns the name of a group with these addresses, one set per family. */
const char *document_addresses(struct document *document, const char *name,
			       const struct ranges sets[2], bool shared);
/* Returns the addresses as operands, the items of a rule's "from" or "to" list. */
json_t *address_operands(const struct ranges sets[2], bool negated);
/* Returns JSON's true, or NULL so that json_pack() omits a member of the format "o*". */
json_t *optional_flag(bool set);
json_t *operand_json(const char *kind, const char *text, bool negated);
/* Returns an operand for 0.0.0.0/0 and ::/0. It differs from `any`, which on the VM's side of a
 * rule matches only the VM's own addresses. */
json_t *everywhere_json(struct document *document);

/* Returns a valid name for a new tier that resembles `wanted`. */
const char *document_tier_name(struct document *document, const char *wanted);
/* Adds rules to the named tier. A new tier comes last, or with `early` before the tiers that allow.
 * A rule that another vport already has is not repeated: that rule's applied-to is extended. */
void document_rules(struct document *document, const char *tier, json_t *rules, bool early);
/* Sets the action for packets that match no rule. `direction` is "in" or "out". */
void document_default(struct document *document, const char *direction, const char *action,
		      bool log);

/* Like policy_parse(), for a main text and the text that it includes, which may be NULL. */
int document_parse(const char *texts[2], struct policy **policy, struct policy_errors *errors);
/* Validates the policy and returns it as malloc'd text, which empties the document. On failure it
 * returns NULL, and sets *error or firewall->refusal. */
char *document_text(struct document *document, char **error);

#endif
