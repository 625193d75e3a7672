// SPDX-License-Identifier: GPL-2.0
/* Lets the pods whose policies have domainNames trust the answers of the cluster's DNS. */
#include <arpa/nameser.h>

#include "follow/kubernetes/steps.h"

/* Their Services on port 53 are the cluster's DNS. No tenant can write there. */
static const char *const dns_namespaces[] = {"kube-system", "openshift-dns"};

void kube_note_resolvers(struct translation *t, const char *namespace)
{
	for (size_t i = 0; i < ARRAY_SIZE(dns_namespaces); i++)
		if (streq(namespace, dns_namespaces[i]))
			kube_schedule(t, PHASE_RESOLVERS, "");
}

static bool has_domain_peers(const struct kube_policy *policy)
{
	list_for_each (rule, &policy->rules)
		for (size_t i = 0; rule->peers && i < rule->peers->nr; i++)
			if (rule->peers->items[i].fqdn)
				return true;
	return false;
}

static void add_dns_services(struct string_set *addresses, const struct kube_service_dict *services)
{
	dict_for_each (service, services)
		list_for_each (port, &service->ports)
			if (port->port == NS_DEFAULTPORT && port->protocol == KUBE_UDP)
				list_for_each (address, &service->cluster_ips)
					string_set_add(addresses, *address);
}

/* Returns the addresses of the DNS Services, and those of NodeLocal DNSCache. */
static struct string_list cluster_resolvers(struct translation *t)
{
	_cleanup_dict_ struct string_set addresses = {};

	kube_depend(t, TOPIC_NODES, "");
	dict_for_each_key (address, &t->dns_cache)
		string_set_add(&addresses, address);
	for (size_t i = 0; i < ARRAY_SIZE(dns_namespaces); i++)
		add_dns_services(&addresses, kube_services(t->store, dns_namespaces[i]));
	return dict_sorted_keys(&t->scratch, &addresses);
}

/* The rule is shadowed, so it only names the resolvers. The policies decide who may ask them. */
void kube_write_resolvers(struct translation *t, const char *)
{
	const struct string_list resolvers = cluster_resolvers(t);
	_cleanup_json_ json_t *vports = json_array();

	kube_depend(t, TOPIC_CLUSTER_POLICIES, "");
	dict_for_each (policy, &t->cluster_policies) {
		_cleanup_json_ json_t *selected = nullptr;

		if (!has_domain_peers(policy))
			continue;
		selected = kube_selected_vports(&policy->subject, POD_NETWORK);
		json_array_extend(vports, selected);
	}
	if (resolvers.nr > 0 && json_array_size(vports) > 0)
		t->draft.object.policy = kube_tier_policy(
			t, KUBE_RESOLVERS, json_array(),
			json_pack("[{s:s, s:s, s:s, s:o, s:[o, o], s:O}]", "name", "cluster-dns",
				  "action", "allow", "direction", "out", "to",
				  kube_operands("address", &resolvers), "service",
				  kube_service_item(KUBE_UDP, NS_DEFAULTPORT, NS_DEFAULTPORT),
				  kube_service_item(KUBE_TCP, NS_DEFAULTPORT, NS_DEFAULTPORT),
				  "applied_to", vports));
	kube_put_draft(t, "cluster", "DNS");
}
