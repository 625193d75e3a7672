// SPDX-License-Identifier: GPL-2.0
/* Finds all addresses of the nodes. A node's status lacks the first two of its pods' subnet: the
 * network address, which flannel gives to its tunnel, and the gateway on the bridge. Other plugins
 * give these to pods, so they count only if this node's own gateway follows that pattern. */
#include "common/base/addr.h"
#include "follow/kubernetes/services.h"

enum { TUNNEL, GATEWAY };

/* Returns the tunnel's or the gateway's address in a subnet, or NULL. Host bits are ignored. */
static const char *address_in(struct arena *arena, const char *cidr, uint8_t which)
{
	struct dfw_addr address;
	uint32_t bits;
	const int r = prefix_parse(cidr, &address, &bits);

	if ((r < 0 && r != -EDOM) || bits > DFW_ADDR_BITS - 2)
		return NULL;
	address.bytes[sizeof(address.bytes) - 1] |= which;
	return addr_format(&address, arena_alloc(arena, ADDR_TEXT_LEN));
}

static bool is_own_subnet(struct translation *t, const char *cidr)
{
	return dict_has(&t->node_ips, address_in(&t->scratch, cidr, GATEWAY));
}

/* Without podCIDRs, a node's subnets are those of its pods, and as large as those of `own`. */
static struct string_list infer_subnets(struct translation *t, const char *node,
					const struct kube_nic *own)
{
	const struct pod_addresses *pod = dict_get(&t->first_pods, node);
	struct string_list subnets = {};

	if (!pod || !own)
		return subnets;
	list_for_each (address, kube_list_at(&pod->claimed, POD_NETWORK))
		list_for_each (cidr, &own->cidrs)
			if (kube_is_ipv6(*cidr) == kube_is_ipv6(*address) &&
			    is_own_subnet(t, *cidr))
				strings_add(&t->scratch, &subnets,
					    arena_printf(&t->scratch, "%s%s", *address,
							 strchr(*cidr, '/')));
	return subnets;
}

static void add_alias(struct node_index *index, const struct kube_node *stored,
		      struct kube_node *node, const char *address)
{
	struct node_alias alias;

	if (!address || addr_parse(address, &alias.address) < 0)
		return;
	strings_add(&index->arena, &node->addresses, address);
	list_for_each (listed, &stored->addresses)
		if (kube_is_ipv6(*listed) == kube_is_ipv6(address) &&
		    addr_parse(*listed, &alias.listed) == 0)
			*list_push(&index->arena, &index->aliases) = alias;
}

void kube_index_nodes(struct translation *t, const char *name)
{
	const struct kube_node *self = dict_get(kube_nodes(t->store, ""), t->node);
	const bool uses_pod_cidrs =
		self && self->subnets.nr > 0 && is_own_subnet(t, self->subnets.items[0]);
	struct node_index *index = &t->nodes;
	struct arena *arena = &index->arena;
	const struct kube_nic *own = NULL;

	arena_free(arena);
	*index = (struct node_index){};
	arena_on_free(arena, dict_clear, &index->by_name);
	dict_for_each (nic, &t->store->nics)
		if (streq(nic->network, POD_NETWORK) && nic->cidrs.nr > 0)
			own = nic;
	dict_for_each (stored, kube_nodes(t->store, "")) {
		struct kube_node *node = arena_new(arena, struct kube_node, 1);
		const struct string_list subnets =
			uses_pod_cidrs ? stored->subnets : infer_subnets(t, dict_key(stored), own);

		counted_hold(arena, stored);
		node->tags = stored->tags;
		strings_extend(arena, &node->addresses, &stored->addresses);
		list_for_each (subnet, &subnets) {
			add_alias(index, stored, node, address_in(arena, *subnet, TUNNEL));
			add_alias(index, stored, node, address_in(arena, *subnet, GATEWAY));
		}
		dict_put(&index->by_name, dict_key(stored), node);
	}
	kube_invalidate(t, TOPIC_NODES, name);
}
