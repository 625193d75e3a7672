// SPDX-License-Identifier: GPL-2.0
/* Tells `policy lint` which names and tags of vports a tenant can choose on Proxmox VE,
 * Kubernetes and container engines. libvirt has no tenants: whoever may edit a domain is root on
 * its host. */
#include <fnmatch.h>

#include "policy/compile/evaluate.h"
#include "policy/followed.h"
#include "policy/analyse/tenant_values.h"
#include "common/base/util.h"

#define WILDCARDS "*?["

struct group_result {
	bool known;
	const char *text;
};

struct tenant_values {
	struct arena *arena;
	bool has_proxmox;
	bool owners_choose_addresses; /* on Proxmox VE */
	bool has_kubernetes;
	bool has_containers;
	bool has_incus; /* the only container engine with users other than root */
	/* The policy's groups that list the Proxmox VE tags which a guest's owner cannot set, and
	 * those which the owner can set. Either may be NULL. */
	const struct group *registered_tags;
	const struct group *free_tags;
	struct hash_table operators_vports; /* the vport names that no tenant has chosen */
	struct group_result *groups;	    /* the cached result for each group */
};

static const char *tag_of(const struct policy_vport *vport, const char *key)
{
	return tags_get(vport->tags, vport->nr_tags, key);
}

struct tenant_values *tenant_values_new(struct arena *arena, const struct policy *policy,
					const struct policy_vport *vports, size_t nr_vports)
{
	struct tenant_values *values = arena_new(arena, struct tenant_values, 1);
	const bool trusts_addresses = policy_group(policy, PVE_TRUSTED_ADDRESSES);

	values->arena = arena;
	values->registered_tags = policy_group(policy, PVE_REGISTERED_TAGS);
	if (!values->registered_tags)
		values->registered_tags = policy_group(policy, PVE_DATACENTER_TAGS);
	values->free_tags = policy_group(policy, PVE_FREE_TAGS);
	values->groups = arena_new(arena, struct group_result, policy->groups.nr + 1);
	for (size_t i = 0; i < nr_vports; i++) {
		const char *platform = tag_of(&vports[i], FOLLOW_TAG);
		const bool is_proxmox_guest =
			streq(platform, "proxmox") && !tag_of(&vports[i], POLICY_HOST);

		if (tag_of(&vports[i], CONTAINER_TAG "name"))
			values->has_containers = true;
		if (is_proxmox_guest && !trusts_addresses && !tag_of(&vports[i], PVE_IPAM_TAG))
			values->owners_choose_addresses = true;
		if (is_proxmox_guest)
			values->has_proxmox = true;
		else if (streq(platform, "kubernetes"))
			values->has_kubernetes = true;
		else if (streq(platform, "incus"))
			values->has_incus = true;
		else if (!vports[i].ambiguous)
			hash_table_add_name(arena, &values->operators_vports, vports[i].name,
					    values);
	}
	list_for_each (tier, &policy->tiers)
		if (tier_is_tenant(*tier))
			return values;
	if (!values->has_proxmox && !values->has_kubernetes && !values->has_containers)
		return NULL;
	return values;
}

/* ---- Tags ------------------------------------------------------------------------------------ */

/* Returns the Proxmox VE tag that a member of `registered_tags` or `free_tags` names, or "". */
static const char *listed_tag(const struct operand *member)
{
	if (member->kind != OPERAND_TAG || member->tag->kind != TAG_PRESENT)
		return "";
	return member->tag->key;
}

/* Whether a guest with this Proxmox VE tag matches the selector `test`. The tag "app-web" counts as
 * both app-web=yes and app=web. */
static bool satisfies(const char *tag, const struct tag_expr *test)
{
	const size_t length = strcspn(tag, "-");
	const char *value;

	if (streq(tag, test->key))
		value = "yes";
	else if (length == strlen(test->key) && strncmp(tag, test->key, length) == 0)
		value = tag + length + 1;
	else
		return false;
	if (test->pattern)
		return fnmatch(test->value, value, 0) == 0;
	return !test->value || streq(test->value, value);
}

static bool is_free_in_proxmox(const struct tenant_values *values, const struct tag_expr *test)
{
	const bool names_one_value = test->value && !test->pattern;

	if (strncmp(test->key, "dfw-", 4) == 0 || strchr(test->key, ':'))
		return false;
	if (values->free_tags) {
		list_for_each (member, &values->free_tags->members)
			if (satisfies(listed_tag(member), test))
				return true;
		return false;
	}
	if (!values->registered_tags)
		return true;
	list_for_each (member, &values->registered_tags->members) {
		const char *tag = listed_tag(member);

		if (streq(tag, test->key) || (names_one_value && satisfies(tag, test)))
			return false;
	}
	return true;
}

/* Whether a pod's owner chooses the value of this tag. That is assumed of every tag that dfw-follow
 * derives from a pod, unless it is named here. */
static bool is_chosen_in_kubernetes(const char *key)
{
	if (streq(key, "k8s:namespace") || streq(key, "k8s:network") || streq(key, "k8s:class") ||
	    streq(key, "k8s:node"))
		return false;
	return strncmp(key, "pod:", 4) == 0 || strncmp(key, "k8s:", 4) == 0;
}

static const char *value_in_tags(const struct tenant_values *values, const struct tag_expr *test)
{
	list_for_each (child, &test->children) {
		const char *text = value_in_tags(values, *child);

		if (text)
			return text;
	}
	if (!test->text)
		return NULL;
	if (values->has_kubernetes && is_chosen_in_kubernetes(test->key))
		return arena_printf(values->arena,
				    "the tag %s, which a pod's owner chooses: select the namespace",
				    test->text);
	if (values->has_containers && strncmp(test->key, LABEL_TAG, strlen(LABEL_TAG)) == 0)
		return arena_printf(values->arena,
				    "the tag %s, which a container's owner or its image chooses: "
				    "select the project or the network",
				    test->text);
	if (values->has_incus && streq(test->key, CONTAINER_TAG "name"))
		return arena_printf(
			values->arena,
			"the tag %s, which an instance's owner chooses: select the project",
			test->text);
	if (values->has_proxmox && is_free_in_proxmox(values, test))
		return arena_printf(values->arena,
				    "the tag %s, which a guest's owner can set and remove: use one "
				    "of Proxmox VE's registered tags",
				    test->text);
	return NULL;
}

const char *tenant_value_of_key(const struct tenant_values *values, const struct rule *rule,
				size_t n)
{
	const struct tag_expr tag = rule_compared_tag(rule, n);

	return value_in_tags(values, &tag);
}

/* ---- Names and groups ------------------------------------------------------------------------ */

static const char *value_in_name(const struct tenant_values *values, const char *pattern)
{
	/* A pod's vport is called NAMESPACE:POD. */
	const bool may_be_pod = values->has_kubernetes && strpbrk(pattern, ":" WILDCARDS);

	if (streq(pattern, "*") || hash_table_find_name(&values->operators_vports, pattern))
		return NULL;
	if (!values->has_proxmox && !values->has_incus && !may_be_pod)
		return NULL;
	return arena_printf(values->arena,
			    "the name \"%s\", which a guest's owner chooses: select by a tag that "
			    "no tenant controls",
			    pattern);
}

static const char *value_in_group(struct tenant_values *values, const struct group *group)
{
	struct group_result *result = &values->groups[group->index];

	if (!result->known) {
		result->known = true;
		result->text = tenant_value_in(values, &group->members);
		if (!result->text)
			result->text = tenant_value_in(values, &group->exceptions);
	}
	return result->text;
}

const char *tenant_value_in(struct tenant_values *values, const struct operand_list *operands)
{
	list_for_each (operand, operands) {
		const char *text = NULL;

		if (operand->kind == OPERAND_TAG)
			text = value_in_tags(values, operand->tag);
		else if (operand->kind == OPERAND_VPORT || operand->kind == OPERAND_VM)
			text = value_in_name(values, operand->pattern);
		else if (operand->kind == OPERAND_GROUP)
			text = value_in_group(values, operand->group);
		if (text)
			return text;
	}
	return NULL;
}

/* ---- Addresses ------------------------------------------------------------------------------- */

bool tenant_can_forge_peer(const struct tenant_values *values, const struct rule *rule)
{
	if (!values->owners_choose_addresses || rule->disabled)
		return false;
	if (rule->direction != RULE_OUT && evaluate_selects_addresses(&rule->from))
		return true;
	return rule->direction != RULE_IN && evaluate_selects_addresses(&rule->to);
}
