/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_WORDS_H
#define POLICY_WORDS_H

/* The words of the language that are values: names of protocols, ICMP types, actions, states ...,
 * as tables. */

#include <stddef.h>
#include <stdint.h>

#include "common/base/utf8.h"

#define ALPHANUMERIC "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

struct word {
	const char *name;
	int value;
};

/* A NULL name ends each table. If a value has several names, output uses the first. */
extern const struct word action_words[];
extern const struct word on_change_words[];
extern const struct word protocol_words[];
extern const struct word icmp_words[];
extern const struct word icmp6_words[];
extern const struct word state_words[];
extern const struct word profile_flag_words[]; /* value: the flag's bit number */
extern const struct word profile_limit_words[];
extern const struct word switch_words[];
extern const struct word fail_words[];	     /* value: whether it fails open */
extern const struct word limit_unit_words[]; /* value: seconds */
extern const struct word helper_words[];     /* value: enum dfw_helper */

/* The tables of the grammar's keywords, for syntax highlighting. NULL follows the last. */
extern const struct word *const keyword_tables[];

/* Returns the value, or -1. */
int word_value(const struct word *words, const char *name);
/* Returns the name, or NULL. */
const char *word_name(const struct word *words, int value);

/* The EtherTypes of frames that are neither IP nor ARP. */
extern const struct word ethertype_words[];

/* A header field that rules can match, such as DSCP or VLAN. DFW_MATCH_FIELDS lists them. */
struct header_field {
	const char *key;
	const char *keyword;
	uint32_t bits;
	uint32_t header_bit[2]; /* the field's bit offset in the IPv4 and in the IPv6 header */
	uint32_t usual;
	const struct word *names;
};
extern const struct header_field match_fields[]; /* a NULL key ends it */

/* Returns the field with this keyword, or NULL. */
const struct header_field *match_field_named(const char *keyword);
/* Reads a name or a number. Returns the value, or -1 if the field has no such value. */
int match_field_parse(const struct header_field *field, const char *text);
/* Extracts one IP header field from `word`, in which the datapath packs them all (<dfw/fields.h>).
 * dfw_fields_known(word) must be true. */
uint32_t match_field_value(const struct header_field *field, uint16_t word);

struct built_in_service {
	const char *name;
	const char *text; /* its definition in the policy language */
};
extern const struct built_in_service built_in_services[];

/* Picks, among the offered names, the most likely correction of the typo `wanted`. */
struct suggestion {
	const char *wanted;
	const char *best; /* NULL: none is near enough */
	size_t distance;
};
void suggestion_offer(struct suggestion *suggestion, const char *name);
void suggestion_offer_words(struct suggestion *suggestion, const struct word *words);

/* Counts insertions, deletions, substitutions and swaps of neighbours (Damerau 1964). SIZE_MAX: a
 * word is too long. */
size_t edit_distance(const char *a, const char *b);
/* Writes ", did you mean 'web'?", or "" without a suggestion. Returns `text`, a buffer of
 * SUGGESTION_TEXT_LEN bytes. */
#define SUGGESTION_TEXT_LEN 96
const char *suggestion_text(const struct suggestion *suggestion, char *text);

/* Parses a number with a unit: 500ms, 30s, 5m, 2h, 1d; "0" needs none. Returns 0, -EINVAL or
 * -ERANGE. */
int duration_parse(const char *text, uint64_t *ns);
#define DURATION_TEXT_LEN 24
/* Formats a duration, cut to milliseconds, in the largest unit that divides it. Returns `text`. */
const char *duration_format(uint64_t ns, char *text);

/* Parses a number of bytes with an optional K, M or G, which are powers of 1,024. Returns 0,
 * -EINVAL, or -ERANGE if it is above `highest`. */
int size_parse(const char *text, uint64_t highest, uint64_t *bytes);
#define SIZE_TEXT_LEN 24
/* Formats a number of bytes in the largest unit that divides it. Returns `text`. */
const char *size_format(uint64_t bytes, char *text);

/* Parses a string of decimal digits. Returns 0, -EINVAL, or -ERANGE if it is above `highest`. */
int number_parse(const char *text, uint64_t highest, uint64_t *number);

/* Whether `name` is valid for a group, service, tier, rule or profile. */
bool name_valid(const char *name);
/* Whether `name` can be written without quotes. */
bool name_plain(const char *name);
/* Whether the word is a keyword where it follows the name of a group. */
bool word_may_follow_name(const char *word);

/* Whether built_in_services has this name. */
bool service_is_built_in(const char *name);

#endif
