// SPDX-License-Identifier: GPL-2.0
#include "filter.h"

#include <netinet/in.h>

#include "addr.h"
#include "json.h"
#include "log.h"
#include "naming.h"

/* ---- Ends ------------------------------------------------------------------------------------ */

/* Adds a prefix to the set. Returns 0 or -ENOMEM. */
static int end_set_add(struct end_set *set, uint64_t space, const struct dfw_addr *address,
		       uint32_t bits)
{
	if (ARRAY_GROW(&set->members, set->nr, &set->capacity, 8) < 0)
		return -ENOMEM;
	set->members[set->nr++] = (struct end_member){{*address, space}, bits};
	set->nr_single += bits == DFW_ADDR_BITS;
	return 0;
}

/* Orders by length, the longest first, and then by address. */
static int compare_end_members(const void *a, const void *b)
{
	const struct end_member *left = a, *right = b;

	return (int)right->bits - (int)left->bits
		       ?: memcmp(&left->in, &right->in, sizeof(left->in));
}

/* Returns whether the vport has all tags of "K=V,K=V". */
static bool spec_has_tags(const struct vport_spec *spec, const char *tags)
{
	const size_t length = strcspn(tags, ",");
	char tag[2 * SPEC_TAG_BYTES];

	for (size_t i = 0; i < spec->nr_tags; i++) {
		snprintf(tag, sizeof(tag), "%s=%s", spec->tags[i].key, spec->tags[i].value);
		if (strlen(tag) == length && strncmp(tag, tags, length) == 0)
			return !tags[length] || spec_has_tags(spec, tags + length + 1);
	}
	return false;
}

struct end_search {
	struct end_set *set;
	const char *text;
	bool tags; /* `text` has tags, not a vport's name */
};

/* Adds the vport and its addresses if the search means it. */
static int add_meant_vport(const struct vport_spec *spec, void *data)
{
	const struct end_search *search = data;
	const struct policy_vport vport = vport_of_spec(spec);
	struct end_set *set = search->set;
	int r = 0;

	if (search->tags ? !spec_has_tags(spec, search->text)
			 : strcmp(spec->name, search->text) != 0)
		return 0;
	json_object_set_new(set->vports, spec->name, json_true());
	for (size_t k = 0; k < vport_nr_spaces(&vport); k++) {
		const uint64_t space = vport_space(&vport, k);

		for (size_t i = 0; i < spec->nr_addresses && r == 0; i++)
			r = end_set_add(set, space, &spec->addresses[i], DFW_ADDR_BITS);
		for (size_t i = 0; i < spec->nr_prefixes && r == 0; i++)
			r = end_set_add(set, space, &spec->prefixes[i].address,
					spec->prefixes[i].bits);
	}
	return r;
}

/* Reads one argument into its set. Returns as filter_read() does. */
static int end_set_read(const char *instance, const json_t *arguments, const char *key,
			struct end_set *set)
{
	struct end_search search = {set, json_text(arguments, key), strcmp(key, "tag") == 0};
	struct dfw_addr address;
	uint32_t bits, commas = 0;
	const char *word;
	int r;

	if (!search.text)
		return 0;
	for (const char *at = search.text; search.tags && (at = strchr(at, ',')); at++)
		if (++commas == SPEC_TAGS)
			return fail(-EINVAL, "tag: a vport has at most %d tags", SPEC_TAGS);
	if (!search.tags && prefix_parse(search.text, &address, &bits) == 0)
		return end_set_add(set, DFW_SPACE_ALL, &address, bits);
	set->vports = json_object();
	if (ARRAY_GROW(&set->members, set->nr, &set->capacity, 8) < 0 || !set->vports)
		return -ENOMEM;
	/* A vport that has all the tags has the value of the last. */
	word = search.tags ? strchr(strrchr(search.text, ',') ?: search.text, '=') : NULL;
	r = naming_each_with(instance,
			     !search.tags ? search.text
			     : word	  ? word + 1
					  : NULL,
			     add_meant_vport, &search);
	if (r < 0)
		return fail_errno(r, "cannot read the vports of instance '%s'", instance);
	if (json_object_size(set->vports) == 0)
		return fail(-EINVAL,
			    search.tags ? "%s: no vport has \"%s\""
					: "%s: there is no vport \"%s\", and it is not an address",
			    key, search.text);
	qsort(set->members, set->nr, sizeof(*set->members), compare_end_members);
	return 0;
}

/* Returns whether an end is in the set. At its own vport, a VM is known by `vport`, since its
 * address may be shared or forged. `vport` is NULL for the remote end. */
static bool end_set_has(const struct end_set *set, const char *vport, uint64_t space,
			const struct dfw_flow_key *key)
{
	const struct dfw_addr *address = vport ? &key->local : &key->remote;
	const struct end_member single = {{*address, set->vports ? space : DFW_SPACE_ALL},
					  DFW_ADDR_BITS};

	if (!set->members)
		return true;
	if (vport && set->vports)
		return json_object_get(set->vports, vport);
	if (!key->protocol)
		return false; /* the frame is not IP, and has no addresses */
	for (size_t i = set->nr_single; i < set->nr; i++)
		if (set->members[i].in.space == single.in.space &&
		    prefix_has(&set->members[i].in.address, set->members[i].bits, address))
			return true;
	return bsearch(&single, set->members, set->nr_single, sizeof(single), compare_end_members);
}

/* ---- The filter ------------------------------------------------------------------------------ */

/* Returns whether the service has the flow, if its `local` or its remote end is the server. */
static bool service_has(const struct policy *service, const struct dfw_flow_key *key, bool local)
{
	const struct policy_packet packet = {
		.protocol = key->protocol,
		.source_port = local ? key->remote_port : key->local_port,
		.destination_port = local ? key->local_port : key->remote_port,
		.icmp_type = key->remote_port & 0xff,
	};

	return !service || (key->protocol && policy_rule_serves(service, SERVICE_RULE, &packet));
}

/* See struct flow_filter. */
static bool filter_selects(const struct flow_filter *flow, const char *vport,
			   const struct dfw_flow_key *key, enum dfw_direction direction)
{
	const struct filter *filter = (const struct filter *)flow;
	const bool out = direction == DFW_OUT;
	const char *network =
		filter->naming ? naming_network(filter->naming, vport, key->vlan) : NULL;
	const uint64_t space = filter->naming ? filter->naming->space : DFW_SPACE_ALL;

	return (!filter->network ||
		network_is_in(network ?: POLICY_DEFAULT_NETWORK, filter->network)) &&
	       end_set_has(out ? &filter->from : &filter->to, vport, space, key) &&
	       end_set_has(out ? &filter->to : &filter->from, NULL, space, key) &&
	       (end_set_has(&filter->addr, vport, space, key) ||
		end_set_has(&filter->addr, NULL, space, key)) &&
	       (end_set_has(&filter->tag, vport, space, key) ||
		end_set_has(&filter->tag, NULL, space, key)) &&
	       service_has(filter->service, key, !out) &&
	       (service_has(filter->port, key, true) || service_has(filter->port, key, false));
}

/* Takes the argument "network", which may be NULL. Returns as filter_read() does. */
static int filter_read_network(const char *instance, const char *network, struct filter *filter)
{
	if (network && !policy_network_valid(network))
		return fail(-EINVAL, "network: \"%s\" is not the name of a network", network);
	if (!network && !filter->addr.vports && !filter->tag.vports && !filter->from.vports &&
	    !filter->to.vports)
		return 0;
	filter->network = network ? strdup(network) : NULL;
	filter->naming = calloc(1, sizeof(*filter->naming));
	if (!filter->naming || (network && !filter->network))
		return -ENOMEM;
	filter->naming->instance = instance;
	return 0;
}

int filter_read(const char *instance, const json_t *arguments, struct filter *filter)
{
	const char *protocol = json_text(arguments, "proto");
	const char *service = json_text(arguments, "service");
	const json_t *port = json_object_get(arguments, "port");
	int r = protocol ? protocol_parse(protocol) : 0;

	if (r < 0)
		return fail(-EINVAL, "proto: \"%s\" is not a protocol", protocol);
	filter->flow.protocol = (uint8_t)r;
	filter->flow.selects = filter_selects;
	r = end_set_read(instance, arguments, "addr", &filter->addr)
		    ?: end_set_read(instance, arguments, "tag", &filter->tag)
		    ?: end_set_read(instance, arguments, "from", &filter->from)
		    ?: end_set_read(instance, arguments, "to", &filter->to);
	r = r ?: filter_read_network(instance, json_text(arguments, "network"), filter);
	if (r == 0 && service)
		r = naming_service(instance, service, &filter->service);
	if (r < 0 || !port || json_is_null(port))
		return r;
	if (json_is_string(port))
		return naming_service(instance, json_string_value(port), &filter->port);
	if (json_integer_value(port) < 1 || json_integer_value(port) > UINT16_MAX)
		return fail(-EINVAL, "port: must be a service, or a number from 1 to 65535");
	filter->flow.port = (uint16_t)json_integer_value(port);
	return 0;
}

void filter_close(struct filter *filter)
{
	struct end_set *sets[] = {&filter->addr, &filter->tag, &filter->from, &filter->to};

	for (size_t i = 0; i < ARRAY_SIZE(sets); i++) {
		json_decref(sets[i]->vports);
		free(sets[i]->members);
	}
	if (filter->naming)
		naming_close(filter->naming);
	free(filter->naming);
	free(filter->network);
	policy_free(filter->port);
	policy_free(filter->service);
}

bool filter_has_event(const struct filter *filter, const json_t *event)
{
	const bool out = strcmp(json_text_or(event, "direction", ""), "out") == 0;
	const int protocol = protocol_parse(json_text_or(event, "proto", ""));
	struct dfw_flow_key key = {
		.vlan = (uint16_t)json_number(event, "vlan"),
		.protocol = protocol < 0 ? 0 : (uint8_t)protocol,
		.local_port = (uint16_t)json_number(event, out ? "sport" : "dport"),
		.remote_port = (uint16_t)(json_number(event, out ? "dport" : "sport")
						  ?: json_number(event, "icmp_type")),
	};

	addr_parse(json_text_or(event, out ? "src" : "dst", "::"), &key.local);
	addr_parse(json_text_or(event, out ? "dst" : "src", "::"), &key.remote);
	return view_flow_matches(json_text_or(event, "vport", ""), &key, out ? DFW_OUT : DFW_IN,
				 &filter->flow);
}

int filter_run(const struct dfw_context *context, const struct operation *part,
	       const json_t *arguments, json_t **result)
{
	_cleanup_json_ json_t *request = operation_arguments(part, arguments);
	_cleanup_filter_ struct filter filter = {};
	int r = filter_read(context->instance, arguments, &filter);

	if (r < 0)
		return r;
	return request ? dfw_run(context, part, json_incref(request), result) : -ENOMEM;
}
