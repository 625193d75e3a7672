// SPDX-License-Identifier: GPL-2.0
/* Takes the services out of a policy. */
#include "libdfw/model/policy/service_list.h"
#include "policy/language/model.h"
#include "policy/language/text_write.h"

RECORD_DEFINE(policy_services, SERVICE_LIST_FIELDS);

struct policy_services service_list_of(struct arena *arena, const struct policy *policy,
				       uint32_t generation)
{
	struct policy_services list = {.generation = generation, .text = ""};

	if (!policy)
		return list;
	list.text = model_text(arena, &(struct policy){.services = policy->services});
	list_for_each (service, &policy->services) {
		const struct tier *owner = policy_tier_of_name(policy, (*service)->name);

		if (owner && tier_is_tenant(owner))
			*list_push(arena, &list.of_tenants) = arena_strdup(arena, (*service)->name);
	}
	return list;
}
