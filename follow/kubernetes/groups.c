// SPDX-License-Identifier: GPL-2.0
/* Matches pods against selectors, and keeps the dynamic members of address groups up to date, pod
 * by pod. A search is the continuously updated result of a query. It has one group for a pod
 * selector, or one for each number that a named port resolves to. */
#include "common/base/addr.h"
#include "follow/kubernetes/steps.h"

#define MEMBER_BYTES 16 /* what a group member costs against the size budget for rules */
/* Each number that a named port resolves to needs a rule. This limits how many such numbers the
 * pods of one namespace can contribute. */
#define MAX_PORT_NUMBERS 64

RECORD_DEFINE(kube_query, KUBE_QUERY_FIELDS);

/* ---- Selectors ------------------------------------------------------------------------------- */

bool kube_selects(const struct kube_requirement_list *selector, const struct string_map *tags)
{
	list_for_each (requirement, selector) {
		const struct string_entry *tag = keyed_find(tags, requirement->key);
		const struct string_list *values = &requirement->values;
		const bool matches =
			tag && (values->nr == 0 || string_list_has(values, tag->value));

		if (matches == requirement->negated)
			return false;
	}
	return true;
}

static bool selects_namespace(const struct translation *t, const struct kube_peer *peer,
			      const char *name)
{
	const struct kube_namespace *namespace = dict_get(kube_namespaces(t->store, ""), name);

	return namespace && kube_selects(peer->namespaces, &namespace->tags);
}

bool kube_selects_pod(const struct translation *t, const struct kube_peer *peer,
		      const struct kube_pod *pod)
{
	return kube_selects(peer->pods, &pod->tags) && selects_namespace(t, peer, pod->namespace);
}

static bool selects_node_at(const struct translation *t, const struct kube_peer *peer,
			    const char *address)
{
	dict_for_each (node, &t->nodes.by_name)
		if (string_list_has(&node->addresses, address) &&
		    kube_selects(peer->nodes, &node->tags))
			return true;
	return false;
}

static bool cidr_has(const char *cidr, const char *text)
{
	struct dfw_addr prefix, address;
	uint32_t bits;

	return prefix_parse(cidr, &prefix, &bits) == 0 && addr_parse(text, &address) == 0 &&
	       prefix_has(&prefix, bits, &address);
}

static bool peer_matches(const struct translation *t, const struct kube_peer *peer,
			 struct kube_end end)
{
	if (peer->pods)
		return end.pod && kube_selects_pod(t, peer, end.pod);
	if (peer->nodes)
		return !end.pod && selects_node_at(t, peer, end.address);
	list_for_each (exception, &peer->except)
		if (cidr_has(*exception, end.address))
			return false;
	return peer->cidr && cidr_has(peer->cidr, end.address);
}

bool kube_peers_match(const struct translation *t, const struct kube_peer_list *peers,
		      struct kube_end end)
{
	if (!peers)
		return true;
	list_for_each (peer, peers)
		if (peer_matches(t, peer, end))
			return true;
	return false;
}

uint16_t kube_named_number(const struct kube_port *port, const struct kube_pod *pod,
			   enum kube_protocol protocol)
{
	struct kube_named_port *named;

	if (!pod || (port->protocol != KUBE_NO_PROTOCOL && port->protocol != protocol))
		return 0;
	named = keyed_find(&pod->ports, port->name);
	if (!named)
		return 0;
	return *kube_named_port_slot(named, protocol);
}

/* ---- One pod in one search ------------------------------------------------------------------- */

struct pod_match {
	struct arena arena;
	struct string_list addresses;
	DICT_OF(struct kube_port) groups; /* the groups that get these addresses, by name suffix */
};

static void match_addresses(const struct translation *t, const struct kube_query *query,
			    const struct kube_pod *pod, struct pod_match *match)
{
	const struct string_list *claims = kube_claims(t, pod, query->network);

	list_for_each (address, claims)
		if (!kube_claim_is_stale(t, pod, query->network, *address) &&
		    kube_peers_match(t, query->peers, (struct kube_end){*address, pod}))
			strings_add(&match->arena, &match->addresses, *address);
}

static void match_named_ports(const struct translation *t, const struct kube_query *query,
			      const struct kube_pod *pod, struct pod_match *match)
{
	const bool is_local = kube_is_local(t, pod);

	if (query->local && !is_local)
		return;
	match_addresses(t, query, pod, match);
	/* The rule for a local pod must be ready before the pod has an address. */
	if (match->addresses.nr == 0 &&
	    !(is_local && kube_peers_match(t, query->peers, (struct kube_end){"", pod})))
		return;
	list_for_each (port, query->ports) {
		for (enum kube_protocol protocol = KUBE_TCP; protocol <= KUBE_SCTP; protocol++) {
			const uint16_t number = kube_named_number(port, pod, protocol);
			char suffix[32];

			if (number == 0)
				continue;
			snprintf(suffix, sizeof(suffix), "-%s%u", kube_protocol_name(protocol),
				 number);
			*dict_ensure(&match->groups, suffix, free) = (struct kube_port){
				.protocol = protocol, .first = number, .last = number};
		}
	}
}

/* Running pods get their vports one by one, and the first must already know the others. */
static bool ran_without_vport(const struct translation *t, const struct kube_pod *pod,
			      const char *network)
{
	dict_for_each (nic, dict_get(&t->nics_of, pod->key))
		if (nic->was_running && nic->ips.nr > 0 && streq(nic->network, network))
			return true;
	return false;
}

/* Matches a pod against a selector. Pods with a vport on this node are skipped, since the group
 * matches them by their vports' tags rather than by address. */
static void match_peer(const struct translation *t, const struct kube_query *query,
		       const struct kube_pod *pod, struct pod_match *match)
{
	if (!kube_selects_pod(t, query->peer, pod))
		return;
	if (kube_is_attached(t, pod, query->network) && !ran_without_vport(t, pod, query->network))
		return;
	match_addresses(t, query, pod, match);
	if (match->addresses.nr > 0)
		dict_put(&match->groups, "", NULL);
}

/* Updates a pod's addresses in the search's groups, and returns whether they have changed. `pod` is
 * NULL if it was deleted. */
static bool update_pod(const struct translation *t, struct search *search, const char *key,
		       const struct kube_pod *pod)
{
	struct pod_match match = {};
	bool changed = false;

	if (pod && search->query.peer)
		match_peer(t, &search->query, pod, &match);
	else if (pod)
		match_named_ports(t, &search->query, pod, &match);
	dict_for_each_key (suffix, &search->groups)
		if (!dict_has(&match.groups, suffix) &&
		    dict_remove_inner(&search->groups, suffix, key))
			changed = true;
	dict_for_each (port, &match.groups) {
		struct search_group *group = dict_inner(&search->groups, dict_key(port));
		const struct string_list *before = dict_get(group, key);

		if (before && strings_equal(before, &match.addresses))
			continue;
		if (port)
			group->port = *port;
		dict_put_owned(group, key, strings_pack(&match.addresses), free);
		changed = true;
	}
	dict_clear(&match.groups);
	arena_free(&match.arena);
	return changed;
}

static void place_in_searches(struct translation *t, const char *scope, const char *key)
{
	const struct kube_pod *pod = kube_pod_at(t, key);

	dict_for_each_key (name, dict_get(&t->searches_in, scope))
		if (update_pod(t, dict_get(&t->searches, name), key, pod))
			kube_schedule(t, PHASE_MEMBERS, name);
}

void kube_place_pod(struct translation *t, const char *key)
{
	place_in_searches(t, "", key);
	place_in_searches(t, kube_namespace_in(t, key), key);
}

/* ---- The members of a search's groups -------------------------------------------------------- */

struct member_writer {
	struct arena arena;
	struct follow_object object;
	DICT_OF(unsigned int) nr_port_numbers; /* by namespace */
	size_t nr_members;
};

/* Counts the group's port number against MAX_PORT_NUMBERS for the namespace of one of its pods.
 * Returns false, with a warning, if all their namespaces are at the limit. */
static bool admit_port_number(struct member_writer *writer, const struct search_group *group)
{
	struct arena *arena = &writer->arena;
	const struct string_list keys = dict_sorted_keys(arena, group);
	const char *namespace = "";

	list_for_each (key, &keys) {
		unsigned int *nr;

		namespace = arena_copy(arena, *key, strcspn(*key, "/"));
		nr = dict_ensure(&writer->nr_port_numbers, namespace, free);
		if (*nr < MAX_PORT_NUMBERS) {
			++*nr;
			return true;
		}
	}
	if (writer->object.warnings.nr == 0)
		strings_add(arena, &writer->object.warnings,
			    arena_printf(arena,
					 "the pods of namespace %s give a named port more "
					 "than %d numbers: rules do not match the others",
					 namespace, MAX_PORT_NUMBERS));
	return false;
}

static void write_group(struct member_writer *writer, const struct search *search,
			const char *suffix)
{
	struct followed_addresses_entry *group = list_push(&writer->arena, &writer->object.members);

	group->key = arena_printf(&writer->arena, "%s%s", search->name, suffix);
	dict_for_each (addresses, dict_get(&search->groups, suffix))
		strings_extend(&writer->arena, &group->value, addresses);
	writer->nr_members += group->value.nr;
}

static void write_port_groups(struct member_writer *writer, struct search *search)
{
	const struct string_list suffixes = dict_sorted_keys(&writer->arena, &search->groups);

	list_for_each (suffix, &suffixes) {
		/* The limit is needless within one namespace, whose rules count against its own
		 * budget. */
		if (!search->query.only &&
		    !admit_port_number(writer, dict_get(&search->groups, *suffix)))
			continue;
		write_group(writer, search, *suffix);
		string_set_add(&search->suffixes, *suffix);
	}
}

void kube_write_members(struct translation *t, const char *name)
{
	struct search *search = dict_get(&t->searches, name);
	_cleanup_dict_ struct string_set old_suffixes = search->suffixes;
	struct member_writer writer = {};
	long weight = 1;

	search->suffixes = (struct string_set){};
	if (search->query.peer)
		write_group(&writer, search, "");
	else
		write_port_groups(&writer, search);
	while ((size_t)weight < writer.nr_members)
		weight *= 2;
	if (weight != search->weight || !dict_same_keys(&old_suffixes, &search->suffixes))
		kube_invalidate(t, TOPIC_SEARCH, name);
	search->weight = weight;
	kube_put(t, "group", name, &writer.object);
	dict_clear(&writer.nr_port_numbers);
	arena_free(&writer.arena);
}

/* ---- Searches -------------------------------------------------------------------------------- */

static void search_namespace(const struct translation *t, struct search *search,
			     const char *namespace)
{
	const struct kube_pod_dict *pods = kube_pods(t->store, namespace);

	if (search->query.peer && !selects_namespace(t, search->query.peer, namespace))
		return;
	if (search->query.local)
		pods = dict_get(&t->local_pods, namespace);
	dict_for_each (pod, pods)
		update_pod(t, search, pod->key, pod);
}

static void free_search(void *data)
{
	struct search *search = data;

	dict_clear(&search->groups);
	dict_clear(&search->suffixes);
	arena_free(&search->arena);
	free(search);
}

static struct search *begin_search(struct translation *t, const char *name,
				   const struct kube_query *query)
{
	struct search *search = dict_ensure(&t->searches, name, free_search);

	search->name = arena_strdup(&search->arena, name);
	record_copy(kube_query, &search->arena, &search->query, query);
	string_sets_add(&t->searches_in, string_or(query->only, ""), name);
	if (query->only)
		search_namespace(t, search, query->only);
	else
		dict_for_each_key (namespace, &t->store->tables[KUBE_KIND_POD].records)
			search_namespace(t, search, namespace);
	kube_write_members(t, name);
	return search;
}

const struct search *kube_search(struct translation *t, const struct kube_query *query)
{
	const char *name = kube_name_of(t, kube_query, query);
	const struct search *search = dict_get(&t->searches, name);

	if (!search)
		search = begin_search(t, name, query);
	if (kube_depend(t, TOPIC_SEARCH, name))
		t->bytes_left -= MEMBER_BYTES * search->weight;
	return search;
}

void kube_end_unused_searches(struct translation *t)
{
	dict_for_each_key (name, &t->maybe_unused) {
		const struct search *search = dict_get(&t->searches, name);

		if (kube_has_dependents(t, TOPIC_SEARCH, name))
			continue;
		dict_remove_inner(&t->searches_in, string_or(search->query.only, ""), name);
		dict_remove(&t->searches, name);
		kube_put(t, "group", name, NULL);
	}
	dict_clear(&t->maybe_unused);
}
