/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_MODEL_QUARANTINE_H
#define DFW_MODEL_QUARANTINE_H

/* The quarantine of a VM, as dfwd and the cluster log keep it. See "Quarantines" in
 * docs/dev/sync-design.md. */

#include "common/base/dict.h"
#include "libdfw/model/vports/vm.h"

#define QUARANTINES_MAX 8192
/* Editors and hosts without the operator role leave the other half to operators. */
#define QUARANTINES_SHARED (QUARANTINES_MAX / 2)
#define QUARANTINES_EACH   512 /* of one such editor or host */

#define SETTING_QUARANTINES "quarantines" /* in state.db: a quarantine_list */

#define QUARANTINE_FIELDS(F)                                                                    \
	F(string, id, OPERATOR, "a random uuid", .required = true)                              \
	F(string, vm, OPERATOR, "the VM's name when it began", .required = true)                \
	F(string, vm_id, OPERATOR, "the VM's id", .required = true)                             \
	F(string, vport, OPERATOR, "the vport by which it was named")                           \
	F(boolean, by_name, OPERATOR, "the name counts if an id is manual", .omit_empty = true) \
	F(optional_string, nic, OPERATOR, "the id of the only NIC that it covers",              \
	  .omit_empty = true)                                                                   \
	F(optional_string, reason, OPERATOR, "why it began", .omit_empty = true)                \
	F(optional_string, incident, OPERATOR, "the name of its incident", .omit_empty = true)  \
	F(boolean, strict, OPERATOR, "it has no exceptions", .omit_empty = true)                \
	F(boolean, untrusted, OPERATOR, "no operator host has begun it", .omit_empty = true)    \
	F(optional_string, batch, OPERATOR, "the key of an entry that it shares with others",   \
	  .omit_empty = true)                                                                   \
	F(optional_string, editor, OPERATOR, "the editor who began it", .omit_empty = true)     \
	F(optional_string, host, OPERATOR, "the VM's host at that time", .omit_empty = true)    \
	F(u32, began, OPERATOR, "in seconds since 1970")                                        \
	F(u32, ended, OPERATOR, "only in dfwd, until the cluster log has its end",              \
	  .omit_empty = true)                                                                   \
	F(boolean, logged, OPERATOR, "only in dfwd: the cluster log has it", .omit_empty = true)
RECORD_DECLARE(quarantine, QUARANTINE_FIELDS);

/* Returns a random id for a quarantine or a batch. */
const char *quarantine_new_id(struct arena *arena);
/* Returns a new quarantine of the NIC's VM. It points into `nic` and the arena. */
struct quarantine quarantine_new(struct arena *arena, const struct vm_nic *nic);
/* Checks the texts of a quarantine that another host has sent. */
bool quarantine_valid(const struct quarantine *quarantine);
/* Whether the quarantine is in force for this NIC. */
bool quarantine_covers(const struct quarantine *quarantine, const struct vm_nic *nic);

struct quarantine_refs {
	LIST_OF(struct quarantine *);
};

/* Finds the quarantines of a VM in a long list. Set `list`, and zero the rest. The list may grow,
 * but after any other change of its VMs the index must be cleared. */
struct quarantine_index {
	const struct quarantine_list *list;
	size_t nr_indexed;
	DICT_OF(struct u32_list) places; /* by the id and by the name of a VM */
	struct quarantine_refs found;
	struct arena arena;
};

/* Frees the index, which may then be used again for its list. */
void quarantine_index_clear(struct quarantine_index *index);
#define _cleanup_quarantine_index_ _cleanup_(quarantine_index_clear)

/* Returns the quarantines with the id or the name of the NIC's VM, in the list's order. Only they
 * can cover it. The result lasts until the next search, or until the list grows. */
const struct quarantine_refs *quarantines_near(struct quarantine_index *index,
					       const struct vm_nic *nic);
/* Returns the newest of the strictest quarantines that cover the NIC, or NULL. */
struct quarantine *quarantine_find(struct quarantine_index *index, const struct vm_nic *nic);
/* Returns the value of the tag POLICY_HELD for another host's NIC, or NULL. Only an operator may
 * take an address away from other VMs. */
const char *quarantine_at_peers(struct quarantine_index *index, const struct vm_nic *nic);

/* Whether a request to begin or end quarantines is about a selection or an incident. The host that
 * gets it then decides for all VMs, whereas a single VM's own host decides first. */
bool quarantine_request_selects(const json_t *request);

/* Returns the value of the tag POLICY_QUARANTINE, with the reason if a tag can have that. */
const char *quarantine_tag(struct arena *arena, const struct quarantine *quarantine);
/* Whether a value of the tag POLICY_QUARANTINE, or NULL, is one that only `unquarantine` ends. */
bool quarantine_tag_lasts(const char *tag);
/* Returns the reason within a value of that tag, or NULL. */
const char *quarantine_tag_reason(const char *tag);

#endif
