// SPDX-License-Identifier: GPL-2.0
/* Names the denials that end when hosts forget each other's vports. A rule by tag or name knows a
 * remote VM only by its vport, and the VM may run on without it. */
#include "common/base/log.h"
#include "loader/host/lost_denials.h"

#define NAMED_MAX 10

struct lost_denials {
	struct proposed_state state;
	struct arena *arena;
	const char *lines;
	size_t nr;
};

static void note_lost_denial(struct lost_denials *lost, const struct peer *peer)
{
	const struct rule *rule = proposed_restriction(&lost->state, peer);

	if (!rule || ++lost->nr > NAMED_MAX)
		return;
	lost->lines = arena_printf(lost->arena, "%s\n  vport %s: rule %s/%s", lost->lines,
				   proposed_peer_vport(peer).name, rule->tier->name, rule->name);
}

int lost_denials_check(const struct vport_editor *editor, const struct proposed_change *change)
{
	_cleanup_arena_ struct arena arena = {};
	const struct remote_vports *remote = &editor->realised->remote;
	const struct vports *own = editor->vports;
	const bool separates = change->leaves_cluster && own->nr && remote->nr;
	struct lost_denials lost = {
		.state = {editor, change, {.policy = editor->realised->policy}},
		.arena = &arena,
		.lines = "",
	};

	if (!editor->realised->policy)
		return 0;
	for (size_t i = 0; separates && i < own->nr; i++)
		note_lost_denial(&lost, &(struct peer){.local = own->list[i]->spec});
	for (size_t i = 0; i < remote->nr; i++) {
		const struct remote_vport *vport = remote->list[i];

		if (separates ||
		    (change->forgets_host && proposed_revokes(&lost.state, vport->host)))
			note_lost_denial(&lost, &(struct peer){.remote = vport});
	}
	if (!lost.nr)
		return 0;
	if (lost.nr > NAMED_MAX)
		lost.lines =
			arena_printf(&arena, "%s\n  and %zu more", lost.lines, lost.nr - NAMED_MAX);
	return fail_invalid(
		"on other hosts than its own, these rules would no longer hold back the "
		"VM of a vport:%s\nnothing was changed; stop these VMs or block their "
		"addresses, and give --force=lost-denial",
		lost.lines);
}
