// SPDX-License-Identifier: GPL-2.0
/* Tells whether a vport has settings that only an operator host may give. */
#include "loader/vms/privileges.h"
#include "libdfw/model/vports/claims.h"
#include "policy/language/model.h"
#include "loader/state/vports.h"

bool spec_lacks_grant(const struct policy *policy, const struct vport_spec *spec, json_t *grant)
{
	_cleanup_json_ json_t *json = spec_to_json(spec);
	struct policy_prefix prefixes[DFW_VPORT_ADDRESSES];
	const struct remote_vport changed = {.decoded = json,
					     .has_grant = grant != NULL,
					     .plain = true,
					     .vport = vport_of_spec(spec)};

	/* The VM may take an allowed address at any time, and a grant has none. */
	if (spec->nr_allowed_ips) {
		const struct policy_vport allowed = {
			.name = "", .prefixes = prefixes, .nr_prefixes = spec->nr_allowed_ips};

		for (size_t i = 0; i < spec->nr_allowed_ips; i++)
			prefixes[i] = (struct policy_prefix){
				.address = spec->allowed_ips[i].address, .bits = DFW_ADDR_BITS};
		if (vport_is_reserved(policy, &allowed))
			return true;
	}
	if (json_object_update_new(json, json_pack("{s:O*}", "grant", grant)))
		out_of_memory();
	return remote_lacks_grant(&changed, policy);
}

bool spec_would_monitor(const struct policy *policy, const struct vport_spec *spec)
{
	struct dfw_profile profile = default_profile;
	struct dfw_vport_config config = {};

	if (policy)
		profile_complete(policy, spec->profile, &profile);
	spec_take_profile(spec, &profile, &config);
	return config.flags & DFW_VPORT_MONITOR;
}
