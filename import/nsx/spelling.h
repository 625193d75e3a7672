/* SPDX-License-Identifier: GPL-2.0 */
#ifndef IMPORT_NSX_SPELLING_H
#define IMPORT_NSX_SPELLING_H

/* How the names and tags of NSX are spelt in dfw. A spelling depends on nothing but its own text,
 * so it is the same in each import, and tag_parse() takes it as it is. Results are in the arena. */

#include "import/nsx/export.h"

/* The tags for what NSX knows of a VM beside its own tags. */
#define NSX_TAG_PREFIX	 "nsx:"
#define NSX_TAG_SEGMENT	 "nsx:segment"
#define NSX_TAG_PROJECT	 "nsx:project"
#define NSX_TAG_VPC	 "nsx:vpc"
#define NSX_TAG_ID	 "nsx:id"
#define NSX_TAG_OS	 "nsx:os"
#define NSX_TAG_COMPUTER "nsx:computer"
/* The value of a tag without a scope, and of a scope without a tag. */
#define NSX_TAG_PRESENT "yes"

/* Returns the key for a scope, or for a tag that has none. */
const char *nsx_spell_key(struct arena *arena, const char *text);
/* Returns the value for a tag that has a scope. */
const char *nsx_spell_value(struct arena *arena, const char *text);
/* Returns a VM's tag: SCOPE=TAG, or TAG=yes if it has no scope. */
struct string_entry nsx_spell_tag(struct arena *arena, const char *scope, const char *tag);
/* Returns the name of a VM, an OS or a computer, with '_' for what a name cannot have. */
const char *nsx_spell_name(struct arena *arena, const char *text);
/* Returns the name for a VM whose own is taken: that one with a hash of `identity`. */
const char *nsx_spell_namesake(struct arena *arena, const char *name, const char *identity);
/* Returns the value of NSX_TAG_SEGMENT for the segment at this path. */
const char *nsx_spell_segment(struct arena *arena, const char *path);
/* Returns all tags that the VM needs in dfw. */
struct string_map nsx_tags_of(const struct nsx_export *export, const struct nsx_vm *vm);

#endif
