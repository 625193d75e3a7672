/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_TABLES_H
#define DFW_LOADER_TABLES_H

#include <stdint.h>

#include "loader/kernel/object.h"
#include "loader/kernel/outer_batch.h"
#include "policy/policy.h"

/* Loads the compiled policy into kernel maps (see <dfw/ruleset.h>). The tables map each address and
 * port to a class: a set of values that no rule tells apart. A rule set has a row for each class,
 * the bitmap of the rules that match it, stored in chunks. Several tables and rule sets exist at
 * once, each at an index of the maps of maps.
 *
 * The datapath caches decisions under a rule set's serial number. */

/* The indices in use by the active policy, or by one that is loaded but not active. */
struct index_use {
	bool rulesets[DFW_MAX_RULESETS];
	bool tables[DFW_MAX_TABLES];
	uint32_t rulesets_end; /* the kernel has no rule set from this index on */
};

/* Frees unused tables and rule sets, so that memory does not grow with each revision. */
int tables_collect(const struct object *object, const struct index_use *use);

/* Returns 1 if the kernel's tables at `index` equal the compiled ones, 0 if not. */
int tables_equal(const struct object *object, uint32_t index, const struct compiled *compiled);
/* Creates the tables and adds them to the batch. */
int tables_make(const struct object *object, uint32_t index, const struct compiled *compiled,
		struct outer_batch *batch);

/* The maps of a rule set that change when a class is added; -1: not open. */
struct row_maps {
	int refs;
	int chunks;
};

void row_maps_close(struct row_maps *maps);

/* Closes the maps of a compile's rule set with this number, if the limit on open files has no room
 * for them. The others stay open, since before Linux 6.8 opening one waits for a grace period. */
void row_maps_release(struct row_maps *maps, size_t number);

/* Returns 1 if the kernel's rule set at `index` equals `ruleset` and uses `tables`, 0 if not. */
int ruleset_equal(const struct object *object, uint32_t index,
		  const struct compiled_ruleset *ruleset, uint32_t tables);

/* Hash the rules of the kernel's rule set at `index`, and of a compiled rule set. */
int ruleset_hash(const struct object *object, uint32_t index, uint64_t *hash);
uint64_t compiled_ruleset_hash(const struct compiled_ruleset *ruleset);

/* Hash the bitmaps of the kernel's rule set, and of a compiled one. Their layout depends on past
 * incremental changes, so `like` must be dfwd's copy of that very rule set. */
int rows_hash(const struct object *object, uint32_t index, const struct compiled_ruleset *like,
	      uint64_t *hash);
uint64_t compiled_rows_hash(const struct compiled_ruleset *ruleset, uint32_t tables);

/* Hash the kernel's tables, and compiled tables. `services` comes from services_hash(). */
int tables_hash(const struct object *object, uint32_t index, const struct compiled *like,
		uint64_t *hash);
uint64_t compiled_tables_hash(const struct compiled *compiled, uint64_t services);
uint64_t services_hash(const struct dfw_l4_block *blocks);

struct ruleset_index {
	uint32_t index;
	uint32_t tables;
	uint32_t serial; /* tags cached decisions, so it must never have been used before */
};

/* Creates the rule set, adds it to the batch, and opens *maps. */
int ruleset_make(const struct object *object, const struct compiled_ruleset *ruleset,
		 const struct ruleset_index *cell, struct outer_batch *batch,
		 struct row_maps *maps);
/* Finds the highest serial among the kernel's rule sets and cached decisions, and the index after
 * its last rule set. */
int decisions_last_serial(const struct object *object, uint32_t *serial, uint32_t *rulesets_end);
/* Gives a rule set in use a new serial. After a grace period, no packet finds its old decisions. */
int ruleset_renew(const struct object *object, uint32_t index, uint32_t serial);

/* Reads the stable ids of a rule set's rules, the default last, into the malloc'd *ids. Sets
 * *actions as by ruleset_actions(). */
int ruleset_rule_ids(const struct object *object, uint32_t index, uint32_t **ids, uint32_t *nr,
		     uint64_t *actions);
/* Returns a hash of the actions of `nr` rules, which shows whether any has changed. */
uint64_t ruleset_actions(const struct dfw_rule_info *rules, uint32_t nr);

/* Opens the maps at an index, for changes in place, unless they are open. */
int row_maps_open(const struct object *object, uint32_t index, struct row_maps *maps);
/* Writes the rule bitmap of a class: first its chunks, then the reference that makes them
 * visible. */
int row_write(const struct row_maps *maps, const struct compiled_ruleset *ruleset,
	      const struct row_change *change);

/* Writes entries of the inner map at `index` of class_parts or l4_classes. */
int entries_write(const struct outer_map *outer, uint32_t index,
		  const struct entry_changes *changes);

/* Of a policy with more rules, the pin `rules` lists only those that the host has loaded. */
#define RULE_TEXTS_ALL 10000

/* Pins a readable list of the policy's rules as `rules`, or removes it if `policy` is NULL. No
 * packet depends on it, so a failure only logs a warning, removes the old pin and returns false. */
bool rule_texts_pin(const struct object *object, const struct policy *policy,
		    const struct compiled *compiled, uint32_t generation);

/* Returns the key in the map addr_spaces for a prefix, of `bits` out of 128, in an address
 * space. */
struct dfw_space_key space_key_of(uint64_t space, const struct dfw_addr *address, uint32_t bits);

#endif
