/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_MODEL_FACTS_H
#define DFW_MODEL_FACTS_H

/*
 * The inventory has a record for each VM or machine of which an operator has said something. A
 * record is a set of facts, each with a key, a value and a logical clock. Two copies of a record
 * merge key by key, in any order, with the same result. See "The inventory" in docs/dev/design.md.
 *
 * In state.db, in the cluster log and between the daemons, facts are text, one to a line.
 */

#include "common/base/dict.h"

#define INVENTORY_RECORDS_MAX 100000
#define FACTS_TEXT_MAX	      (32U << 20) /* of one command, and of one message */
#define FACTS_PACKED_MAX      (4U << 20)  /* likewise, after facts_pack() */
/* A record keeps so many removals at most, which exceeds what one command can remove. */
#define FACTS_REMOVALS_MAX 320
/* A key that begins with this removes all older facts whose keys begin with the rest of it. */
#define FACT_CLEARS "*"

struct fact {
	const char *record; /* the record's id */
	const char *key;
	const char *value; /* NULL: the key is removed */
	const char *host;  /* its author; "": a lone host, or release 0.8 */
	int64_t clock;	   /* ms since 1970, raised above those that the record has */
	int64_t replaces;  /* the clock of the newest value of another host that its author knew */
	bool plain;	   /* its author lacks the operator role */
	bool unlogged;	   /* in state.db: the cluster log is not known to have it */
};

struct facts {
	LIST_OF(struct fact);
};

/* Appends the facts of a text, which is copied. Returns 0, or -EBADMSG by fail(). */
int facts_parse(struct arena *arena, const char *text, struct facts *facts);
/* Returns the text of the facts. */
char *facts_format(struct arena *arena, const struct facts *facts);
/* Returns a text compressed, in base64. */
char *facts_pack(struct arena *arena, const char *text);
/* Like facts_parse(), for a result of facts_pack(). */
int facts_parse_packed(struct arena *arena, const char *packed, struct facts *facts);

/* Appends facts. Copies no text. */
void facts_append(struct arena *arena, struct facts *facts, const struct facts *more);
/* Sorts facts by their records. Those of one record keep their order. */
void facts_sort_by_record(struct facts *facts);
/* Takes the facts of the first record off such a list. Returns false if it is empty. */
bool facts_next_record(struct facts *rest, struct facts *record);

/* Sorts the facts of one record by key, the newest first, and drops those that are replaced. A
 * value stays behind a newer one that was written without knowledge of it. Of two copies of a fact,
 * the first one stays. */
void facts_merge(struct facts *facts);
/* Drops the oldest removals of a merged record until `nr` are left. */
void facts_limit_removals(struct facts *facts, size_t nr);
/* Whether both are the same write. */
bool fact_is(const struct fact *fact, const struct fact *other);
/* Whether `fact` replaces or clears `older`, a fact of the same record. */
bool fact_hides(const struct fact *fact, const struct fact *older);
/* Whether merging the fact into a merged record would change nothing. */
bool facts_cover(const struct facts *facts, const struct fact *fact);

/* The following functions take a merged record. */

/* Returns the newest fact with this key, or NULL. */
const struct fact *facts_find(const struct facts *facts, const char *key);
/* Returns its value, or NULL. */
const char *facts_value(const struct facts *facts, const char *key);
/* Whether this element of the list stays behind a newer one. */
bool fact_is_hidden(const struct facts *facts, const struct fact *fact);
/* Whether it does, and the newest has another value. */
bool fact_has_lost(const struct facts *facts, const struct fact *fact);
/* Returns the values whose keys begin with `prefix`, by the rest of their keys. */
struct string_map facts_below(struct arena *arena, const struct facts *facts, const char *prefix);
/* Returns the highest clock, or 0. */
int64_t facts_newest(const struct facts *facts);
/* Returns a hash of the facts that are not `unlogged`. */
uint64_t facts_hash_logged(const struct facts *facts);

#endif
