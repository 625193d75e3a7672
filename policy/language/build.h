/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_BUILD_H
#define POLICY_BUILD_H

/*
 * Builds parts of the model from the words of a policy, for both the text and the JSON form. Each
 * function reports its own error at `place`. A bool result is true on success.
 *
 * The model is the parsed form of a policy.
 */

#include "policy/language/parser.h"
#include "policy/language/words.h"

struct group *build_group(struct parser *parser, const struct place *place, const char *name);
struct service *build_service(struct parser *parser, const struct place *place, const char *name);
struct tier *build_tier(struct parser *parser, const struct place *place, const char *name);
struct profile *build_profile(struct parser *parser, const struct place *place, const char *name);

/* Gives a group the operands: the negated ones as exceptions, the others as members. */
void build_members(struct parser *parser, struct group *group, struct operand_list operands);

/* Parses an address, a prefix or an address range. */
void build_prefix(struct parser *parser, const struct place *place, const char *text,
		  struct operand *operand);
/* These build the operands `fqdn NAME`, `network NAME` and `vport PATTERN`. */
void build_fqdn(struct parser *parser, const struct place *place, const char *text,
		struct operand *operand);
void build_network(struct parser *parser, const struct place *place, const char *name,
		   struct operand *operand);
void build_pattern(struct parser *parser, const struct place *place, const char *pattern,
		   struct operand *operand);
void build_vm(struct parser *parser, const struct place *place, const char *pattern,
	      struct operand *operand);

struct tag_expr *build_tag(struct parser *parser, const struct place *place, const char *key,
			   const char *value);
/* Like build_tag(), but '*' is a wildcard in a value of letters, digits and . _ - : @ / + */
struct tag_expr *build_tag_pattern(struct parser *parser, const struct place *place,
				   const char *key, const char *value);
struct tag_expr *build_tag_not(struct parser *parser, const struct place *place,
			       struct tag_expr *child);
/* `kind` is TAG_AND or TAG_OR; "a and b and c" is one node with three children. */
struct tag_expr *build_tag_join(struct parser *parser, const struct place *place,
				enum tag_operator kind, struct tag_expr *left,
				struct tag_expr *right);

/* Adds a tag's key to `keys`, which is the rule's `same` or `different`. */
void build_compared_key(struct parser *parser, const struct place *place, const char *key,
			const struct rule *rule, struct tag_keys *keys);

/* Parses a port or a range, such as "80" or "80-90". */
void build_ports(struct parser *parser, const struct place *place, const char *text,
		 struct range_list *ports);
/* Parses a value of a header field such as DSCP: a number, a range ("0-7") or a name. */
void build_field(struct parser *parser, const struct place *place, const struct header_field *field,
		 const char *text, struct range_list *list);
/* Parses an ICMP type, by name or number, and a numeric code. A NULL `code` means all codes. */
void build_icmp(struct parser *parser, const struct place *place, uint8_t protocol,
		const char *type, const char *code, struct range_list *values);
/* Parses an IP protocol, given by name or number. */
bool build_protocol(struct parser *parser, const struct place *place, const char *text,
		    uint8_t *protocol);
/* Sets the item's helper (ALG), which reads control connections to find their data connections. */
void build_helper(struct parser *parser, const struct place *place, const char *text,
		  struct service_item *item);
bool protocol_has_ports(uint8_t protocol);
bool protocol_has_types(uint8_t protocol);

bool build_number(struct parser *parser, const struct place *place, const char *what,
		  const char *text, uint32_t lowest, uint32_t highest, uint32_t *number);
/* Looks up `text` in `words` and returns its value, or -1. `what` names it in the error. */
int build_word(struct parser *parser, const struct place *place, const char *what,
	       const struct word *words, const char *text);

/* These parse when a rule expires. `until` takes "2026-12-24 18:00", with optional seconds and time
 * zone (default UTC), and `for` a duration such as "2h". */
void build_until(struct parser *parser, const struct place *place, const char *text,
		 struct rule *rule);
void build_for(struct parser *parser, const struct place *place, const char *text,
	       struct rule *rule);
/* Parses a schedule such as "mon-fri 08:00-18:00, sat 9:00-12:00 Europe/Berlin". */
void build_schedule(struct parser *parser, const struct place *place, const char *text,
		    struct rule *rule);

/* These set a rule's `mirror NAME`, `inspect NAME` and `first SIZE`. */
void build_mirror(struct parser *parser, const struct place *place, const char *name,
		  struct rule *rule);
void build_inspector(struct parser *parser, const struct place *place, const char *name,
		     struct rule *rule);
void build_first(struct parser *parser, const struct place *place, const char *text,
		 struct rule *rule);

/* The distinct mirror devices and inspectors of a policy. */
struct steering_names {
	struct hash_table mirrors;
	struct hash_table inspectors;
};
/* Adds those of a rule. Returns false if there are then more than MODEL_MAX_STEERING. */
bool steering_names_add(struct arena *arena, struct steering_names *names, struct rule *rule);

/* Adds a finished rule to `tier`, or to the implicit tier if `tier` is NULL. */
void build_rule(struct parser *parser, struct tier *tier, struct rule *rule);
/* Adds a finished rule as an assertion. */
void build_assertion(struct parser *parser, struct rule *assertion);
bool build_default(struct parser *parser, const struct place *place, enum dfw_direction direction,
		   int action, bool log);

/* Sets an on/off option of a profile. */
void build_flag(struct parser *parser, const struct place *place, struct profile *profile,
		const char *name, bool on);
void build_limit(struct parser *parser, const struct place *place, struct profile *profile,
		 enum profile_limit limit, const char *text);
/* Adds an EtherType, by name or number, to those that a profile allows. "none" allows none. */
void build_ethertype(struct parser *parser, const struct place *place, struct profile *profile,
		     const char *text);
void build_resync(struct parser *parser, const struct place *place, struct profile *profile,
		  const char *text);
void build_timeout(struct parser *parser, const struct place *place, struct profile *profile,
		   const char *state, const char *text);
/* Sets the profile option `name`: a flag, a limit, `ethertype` or `resync`. */
void build_setting(struct parser *parser, const struct place *place, struct profile *profile,
		   const char *name, const struct place *value_place, const char *value);

/* Whether the text is a host name or a pattern, as after `fqdn`. */
bool fqdn_valid(const char *name);
/* Whether a mirror device or an inspector may have this name, of at most `longest` bytes. */
bool steering_name_valid(const char *name, size_t longest);
/* Whether the name of a time zone is safe to use as a file name. */
bool zone_valid(const char *zone);

#endif
