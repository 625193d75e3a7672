// SPDX-License-Identifier: GPL-2.0
/* Collects the findings of lint's checks. */
#include "policy/analyse/linter.h"
#include "policy/followed.h"

void linter_add_finding(struct linter *linter, enum lint_kind kind, const struct place *place,
			const char *name, const char *format, ...)
{
	struct arena *arena = &linter->out->arena;
	va_list arguments;

	/* The operator cannot edit the rules that dfw-follow writes, but can add a trusted resolver
	 * for them, and can edit a ClusterNetworkPolicy. */
	if (place && file_is_followed(place->file) && kind != LINT_RESOLVER && kind != LINT_TENANT)
		return;
	if (linter_accepts(linter, kind, name))
		return;
	va_start(arguments, format);
	*list_push(arena, &linter->out->findings) =
		(struct lint_finding){kind, place, name, arena_vprintf(arena, format, arguments)};
	va_end(arguments);
}
