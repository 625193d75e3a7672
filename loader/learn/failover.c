// SPDX-License-Identifier: GPL-2.0
/* Compares the owners, applications and rights of two VMs. */
#include "loader/learn/failover.h"
#include "common/base/hash.h"
#include "common/base/word_list.h"
#include "libdfw/model/vports/tag_label.h"
#include "libdfw/model/vports/vm.h"
#include "loader/learn/denied_addresses.h"
#include "loader/learn/questions.h"
#include "loader/learn/standby.h"
#include "policy/compile/evaluate.h"
#include "policy/followed.h"
#include "policy/identity_tags.h"
#include "policy/language/model.h"
#include "policy/machine_tags.h"

/* The keys of the tags that say whose a VM is, in lower case. */
#define OWNER_KEYS                                                                              \
	"tenant owner env environment stage k8s:namespace " CONTAINER_TAG "project " FOLLOW_TAG \
	" " FOLLOW_CLUSTER_TAG " " FOLLOW_OWNED_TAG " " OWNERS_TAG
/* Any other tag of dfw's own may say that a VM is not to be trusted, as that of a quarantine. */
#define HARMLESS_KEYS \
	FOLLOW_MIGRATION_TAG " " FOLLOW_LABELS_TAG " " SIBLINGS_TAG " " MACHINE_TAG " " UUID_TAG

static const char *tag_of(const struct policy_vport *vport, const char *key)
{
	return tags_get(vport->tags, vport->nr_tags, key);
}

const char *failover_application(const struct policy_vport *vport)
{
	for (size_t i = 0; i < vport->nr_tags; i++)
		if (tag_names_application(vport->tags[i].key) && vport->tags[i].value[0])
			return vport->tags[i].value;
	return nullptr;
}

/* ---- Owners ---------------------------------------------------------------------------------- */

static bool has_owner_of(const struct policy_vport *vport, const struct policy_vport *other)
{
	_cleanup_arena_ struct arena arena = {};

	for (size_t i = 0; i < other->nr_tags; i++) {
		const struct policy_tag *tag = &other->tags[i];

		if (word_listed(OWNER_KEYS, arena_lower(&arena, tag->key)) &&
		    !streq(tag_of(vport, tag->key), tag->value))
			return false;
	}
	return !tag_of(vport, FOLLOW_OWNED_TAG) || tag_of(vport, OWNERS_TAG);
}

static bool is_less_trusted(const struct policy_vport *standby, const struct policy_vport *master)
{
	for (size_t i = 0; i < standby->nr_tags; i++) {
		const char *key = standby->tags[i].key;

		if (begins_with(key, OWN_PREFIX) && !word_listed(HARMLESS_KEYS, key) &&
		    !tag_of(master, key))
			return true;
	}
	return tag_of(standby, POLICY_QUARANTINE) || vport_doubt(standby);
}

static bool has_same_networks(const struct policy_vport *a, const struct policy_vport *b)
{
	if (a->nr_networks != b->nr_networks || !vports_meet(a, b))
		return false;
	for (size_t i = 0; i < a->nr_networks; i++)
		if (!streq(a->networks[i].name, b->networks[i].name))
			return false;
	return true;
}

/* ---- Rights ---------------------------------------------------------------------------------- */

static uint64_t hash_match(uint64_t hash, const struct subject *subject,
			   const struct operand_list *operands, bool in_denial)
{
	return hash_mix(hash + (evaluate_operands(subject, operands, in_denial) ? 1 : 2));
}

/* Returns a hash of how each tier and rule matches the vport at this address. The built-in rules do
 * not count: a blocked or quarantined master needs its standby most. */
static uint64_t hash_rights(const struct realised *realised, const struct policy_vport *vport,
			    const struct dfw_addr *address)
{
	const struct policy *policy = realised->policy;
	const struct listed_members lists = {realised, *vport};
	struct evaluator evaluator = {policy, listed_members_have, .data = &lists};
	_cleanup_arena_ struct arena arena = {};
	struct subject *subject = evaluate_subject(&arena, &evaluator, address);
	uint64_t hash = 0;

	evaluate_add_owner(&arena, subject, vport);
	list_for_each (tier, &policy->tiers)
		hash = hash_match(hash, subject, &(*tier)->applied_to, false);
	for (size_t i = 0; i < policy->nr_rules; i++) {
		const struct rule *rule = policy->rules[i];

		if (rule->disabled)
			continue;
		hash = hash_match(hash, subject, &rule->from, rule_denies(rule));
		hash = hash_match(hash, subject, &rule->to, rule_denies(rule));
		hash = hash_match(hash, subject, &rule->applied_to, false);
		for (size_t n = 0; n < rule_nr_compared(rule); n++) {
			const char *value =
				string_or(tag_of(vport, rule_compared_key(rule, n)), "");

			hash = hash_bytes(hash, value, strlen(value));
		}
	}
	return hash;
}

static bool is_other_of_kind(const struct dfw_addr *own, const struct dfw_addr *service)
{
	return addresses_are_alike(own, service) && !same_address(own, service);
}

/* Rules may name the VMs' own addresses. It is not known which those are, since a master may have
 * several service addresses. So any pair will do. */
static bool have_equal_rights(const struct realised *realised, const struct policy_vport *master,
			      const struct policy_vport *standby, const struct dfw_addr *service)
{
	uint64_t masters[DFW_VPORT_ADDRESSES];
	size_t nr = 0;

	for (size_t i = 0; i < master->nr_addresses; i++)
		if (is_other_of_kind(&master->addresses[i], service))
			masters[nr++] = hash_rights(realised, master, &master->addresses[i]);
	for (size_t i = 0; i < standby->nr_addresses; i++) {
		uint64_t hash;

		if (!is_other_of_kind(&standby->addresses[i], service))
			continue;
		hash = hash_rights(realised, standby, &standby->addresses[i]);
		for (size_t k = 0; k < nr; k++)
			if (masters[k] == hash)
				return true;
	}
	return false;
}

static bool learns_addresses(const struct policy *policy, const struct policy_vport *vport)
{
	struct dfw_profile profile;

	return profile_of_vport(policy, vport, &profile) == 0 && profile.flags & DFW_PROFILE_LEARN;
}

bool failover_allows(const struct realised *realised, const struct policy_vport *master,
		     const struct policy_vport *standby, const struct dfw_addr *address)
{
	const char *application = failover_application(master);

	if (!application || !streq(application, failover_application(standby)))
		return false;
	if (!has_owner_of(standby, master) || !has_owner_of(master, standby) ||
	    is_less_trusted(standby, master) || !has_same_networks(master, standby))
		return false;
	if (!realised->policy || !learns_addresses(realised->policy, standby) ||
	    !streq(string_or(master->profile, DEFAULT_PROFILE),
		   string_or(standby->profile, DEFAULT_PROFILE)))
		return false;
	return have_equal_rights(realised, master, standby, address);
}

bool failover_has_standby(const struct realised *realised, const struct vport *master,
			  const struct dfw_addr *address)
{
	_cleanup_arena_ struct arena arena = {};
	const struct policy_vport own = vport_of_spec(master->spec);
	const char *vm_id = vm_nic_of_spec(&arena, master->spec).vm_id;

	if (!failover_application(&own))
		return false;
	for (size_t i = 0; i < realised->vports->nr; i++) {
		const struct vport_spec *spec = realised->vports->list[i]->spec;
		const struct policy_vport other = vport_of_spec(spec);

		if (spec != master->spec && failover_allows(realised, &own, &other, address) &&
		    !streq(vm_nic_of_spec(&arena, spec).vm_id, vm_id))
			return true;
	}
	for (size_t i = 0; i < realised->remote.nr; i++) {
		const struct remote_vport *other = realised->remote.list[i];

		if (other->liveness != LIVENESS_ENDED && !other->revoked &&
		    failover_allows(realised, &own, &other->vport, address) &&
		    !streq(remote_vport_nic(&arena, other).vm_id, vm_id))
			return true;
	}
	return false;
}
