// SPDX-License-Identifier: GPL-2.0
/* Finds out whether a saved generation defines a group.
 *
 * Parsing all generations would take too long, so their texts are searched for the word after each
 * "group". The index has a fixed size, whatever tenants write. A word in a comment, or two names
 * with the same hash, at worst keep some members for longer. */
#include <ctype.h>

#include "loader/state/saved_groups.h"
#include "common/base/hash.h"
#include "libdfw/store/policies.h"
#include "policy/policy.h"

#define KEYWORD	      "group"
#define NR_SLOTS      (1U << 17)
#define REBUILD_AFTER 10 /* generations */

/* Returns the slot of the name with which the text begins. */
static int64_t *slot_of(const struct saved_groups *index, const char *text)
{
	size_t length = 0;

	while (length < DFW_RULE_NAME_LEN && (isalnum((unsigned char)text[length]) ||
					      (text[length] && strchr("_.-", text[length]))))
		length++;
	return &index->serials[hash_bytes(0, text, length) % NR_SLOTS];
}

static void index_texts(void *index, int64_t serial, const char *texts)
{
	for (const char *at = texts; (at = strstr(at, KEYWORD));) {
		at += strlen(KEYWORD);
		*slot_of(index, at + strspn(at, " \t\r\n\"")) = serial;
	}
}

static int update_index(struct saved_groups *index, struct db *db)
{
	const bool is_new = !index->serials;
	int r;

	if (is_new)
		index->serials = must_have(calloc(NR_SLOTS, sizeof(*index->serials)));
	r = saved_texts_each(db, &index->serial, index_texts, index);
	if (is_new)
		index->rebuilt_at = index->serial;
	return r;
}

bool saved_groups_have(struct saved_groups *index, struct db *db, const char *name)
{
	if (update_index(index, db) < 0)
		return true;
	if (!*slot_of(index, name))
		return false;
	if (index->serial < index->rebuilt_at + REBUILD_AFTER ||
	    saved_serial_exists(db, *slot_of(index, name)))
		return true;
	/* Generations are not deleted in the order of their age, so an older one may have it. */
	saved_groups_free(index);
	return update_index(index, db) < 0 || *slot_of(index, name);
}

void saved_groups_free(struct saved_groups *index)
{
	free(index->serials);
	*index = (struct saved_groups){};
}
