/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OVERRIDE_H
#define DFW_OVERRIDE_H

#include <dfw/types.h>

/*
 * Overrides correct the active rule sets while dfwd cannot build new ones. They are the elements of
 * the LPM trie `overrides`, which is empty at all other times. The classifier consults it only for
 * a rule set whose header has `overridden`. A new rule set never has that mark, so the overrides
 * end with the same atomic write that activates the rules which replace them.
 *
 * An override either drops packets or disables a rule.
 */

#define DFW_MAX_OVERRIDES (1 << 20)

enum dfw_override_kind {
	/* These drop packets ahead of the policy's own rules. */
	DFW_OVERRIDE_QUARANTINE, /* isolates a VM; the key's `subject` is its vport's index */
	DFW_OVERRIDE_BLOCK,	 /* blocks a prefix; `subject` is 0 */
	/* blocks a prefix whose timed membership in an exempting group has expired; `subject` is
	 * 0 */
	DFW_OVERRIDE_EXPIRED,
	/* These make the classifier skip a rule. The subject is the rule's id. */
	DFW_OVERRIDE_ENDED, /* the rule is outside its time of validity */
	/* the rule was rolled back, or the prefix has left one of its groups */
	DFW_OVERRIDE_WITHDRAWN,
	/* Like DFW_OVERRIDE_QUARANTINE, but nothing is exempt. */
	DFW_OVERRIDE_STRICT,
};

/* An override for all packets has a prefix length that ends after `subject`. Any other matches the
 * packets whose local or remote address is in its prefix. */
struct dfw_override_key {
	__u32 prefix_bits;
	__u32 kind; /* enum dfw_override_kind */
	__u32 subject;
	__u32 v4;    /* 1 for IPv4, so that ::/0 does not cover IPv4-mapped addresses */
	__u64 space; /* the tenant network in which the prefix counts, or DFW_SPACE_ALL */
	struct dfw_addr address;
};
DFW_ASSERT_SIZE(struct dfw_override_key, 40);

#define DFW_OVERRIDE_SUBJECT_BITS 64  /* the prefix length up to and including `subject` */
#define DFW_OVERRIDE_SPACE_BITS	  160 /* the prefix length up to and including `space` */

struct dfw_override {
	/* repeats the key's prefix length, which a lookup does not return */
	__u32 prefix_bits;
	__u32 rule[DFW_DIRECTIONS]; /* the id of the rule that a drop is attributed to */
};
DFW_ASSERT_SIZE(struct dfw_override, 12);

#endif
