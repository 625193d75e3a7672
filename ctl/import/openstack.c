// SPDX-License-Identifier: GPL-2.0
/*
 * Reads OpenStack's security groups: the output of `openstack security group rule list --long -f
 * json`, or the network API's "security_groups" and "security_group_rules"
 * (https://docs.openstack.org/api-ref/network/v2/).
 *
 * A VM may be in several groups, and a packet passes if one of them allows it. A vport joins a
 * group by a tag with the group's name.
 */
#include <ctype.h>
#include <errno.h>
#include <string.h>

#include "ctl/cli/input.h"
#include "firewall.h"
#include "json.h"
#include "util.h"

#define MAX_BYTES (64U << 20)

struct openstack_reader {
	struct firewall *firewall;
	const char *file;
	const json_t *groups; /* the API's groups; NULL: their names are not known */
};

/* Both forms have the same fields, under other names. */
static const json_t *field(const json_t *rule, const char *name, const char *title)
{
	const json_t *value = json_object_get(rule, name);
	const char *text;

	value = value ? value : json_object_get(rule, title);
	text = json_string_value(value);
	return json_is_null(value) || (text && (!*text || strcmp(text, "None") == 0)) ? NULL
										      : value;
}

static const char *rule_text_field(const json_t *rule, const char *name, const char *title)
{
	return json_string_value(field(rule, name, title));
}

/* The group of the vports that have the tag "sg-NAME". */
static struct import_group *security_group(struct openstack_reader *reader, const char *id)
{
	const char *name = id;
	char plain[56] = "sg-", *end = plain + 3;
	struct import_group *group;
	json_t *known;
	size_t i;

	json_array_foreach (reader->groups, i, known)
		if (json_text(known, "id") && json_text(known, "name") &&
		    strcmp(json_text(known, "id"), id) == 0)
			name = json_text(known, "name");
	for (; *name && end < plain + sizeof(plain) - 1; name++)
		*end++ = (char)(isalnum((unsigned char)*name) && (unsigned char)*name < 128 ? *name
											    : '-');
	*end = '\0';
	group = group_add(reader->firewall, plain);
	if (!group->tag) {
		group->tag = json_pack("{s:s}", "key", plain);
		remark(reader->firewall, id, "its vports need the tag %s=yes", plain);
	}
	return group;
}

static struct import_chain *chain_of(struct openstack_reader *reader, const char *id, bool out,
				     bool stateless)
{
	struct import_group *group = security_group(reader, id);
	struct import_chain *chain =
		chain_find(reader->firewall, group->name, out ? "egress" : "ingress");
	struct subject *subject;

	if (chain)
		return chain;
	/* Add both chains at once: the chains of a subject must be adjacent. */
	subject = arena_alloc(&reader->firewall->arena, sizeof(*subject));
	*subject = (struct subject){"group", group->name};
	group->used = true;
	for (size_t i = 0; i < 2; i++) {
		chain = chain_add(reader->firewall, group->name, i ? "egress" : "ingress",
				  FAMILIES);
		chain->subject = subject;
		chain->hook = i ? HOOK_OUTPUT : HOOK_INPUT;
		chain->drops = true;
		if (!stateless)
			*list_push(&reader->firewall->arena, &chain->rules) = (struct import_rule){
				.states = STATES & ~STATE_NEW, .verdict = VERDICT_ACCEPT};
	}
	return chain_find(reader->firewall, group->name, out ? "egress" : "ingress");
}

/* Reads the client's "22:22" or the API's two numbers; for ICMP these are type and code. Returns
 * false if they are malformed. */
static bool read_port_range(const json_t *rule, json_int_t *low, json_int_t *high)
{
	const char *text = rule_text_field(rule, "port_range", "Port Range");
	int from, to, used = 0;

	*low = *high = -1;
	if (!text) {
		const json_t *least = field(rule, "port_range_min", "port_range_min");
		const json_t *max = field(rule, "port_range_max", "port_range_max");

		*low = least ? json_integer_value(least) : -1;
		*high = max ? json_integer_value(max) : -1;
		return true;
	}
	if (sscanf(text, "type=%d:code=%d%n", &from, &to, &used) < 2 &&
	    sscanf(text, "%d:%d%n", &from, &to, &used) < 2) {
		to = -1;
		if (sscanf(text, "type=%d%n", &from, &used) < 1)
			return false;
	}
	*low = from;
	*high = to;
	return true;
}

static void take_openstack_traffic(struct openstack_reader *reader, struct import_rule *rule,
				   const json_t *json, bool v6)
{
	const json_t *given = field(json, "protocol", "IP Protocol");
	const char *text = json_string_value(given);
	struct firewall *firewall = reader->firewall;
	unsigned int protocol = (unsigned int)json_integer_value(given);
	json_int_t low, high;

	if (!given || (text && strcmp(text, "any") == 0))
		return;
	if ((text && protocol_number(text, &protocol) < 0) || protocol > UINT8_MAX ||
	    !read_port_range(json, &low, &high) || low > UINT16_MAX || high > UINT16_MAX) {
		rule_unsaid(firewall, rule, "its protocol or ports");
		return;
	}
	if (v6 && protocol == 1)
		protocol = 58;
	rule_range(firewall, rule, MATCH_PROTOCOL, protocol, protocol, false);
	if (low < 0)
		return;
	if (protocol == 1 || protocol == 58)
		rule_range(firewall, rule, v6 ? MATCH_ICMP6 : MATCH_ICMP,
			   (number)(low & UINT8_MAX) << 8 | (high < 0 ? 0 : high & UINT8_MAX),
			   (number)(low & UINT8_MAX) << 8 |
				   (high < 0 ? UINT8_MAX : high & UINT8_MAX),
			   false);
	else
		rule_range(firewall, rule, MATCH_DESTINATION_PORT, (number)low,
			   (number)(high < low ? low : high), false);
}

static void take_remote(struct openstack_reader *reader, struct import_rule *rule,
			const json_t *json, bool out)
{
	const char *prefix = rule_text_field(json, "remote_ip_prefix", "IP Range");
	const char *group = rule_text_field(json, "remote_group_id", "Remote Security Group");
	struct firewall *firewall = reader->firewall;
	struct number_range range;
	uint8_t family;

	if (field(json, "remote_address_group_id", "Remote Address Group"))
		rule_unsaid(firewall, rule, "an address group, whose members are not in the file");
	if (group)
		rule_group(firewall, rule, out, security_group(reader, group), false);
	if (!prefix)
		return;
	if (addresses_parse(prefix, &family, &range) < 0) {
		rule_unsaid(firewall, rule, import_text(firewall, "the addresses %s", prefix));
		return;
	}
	rule_family(firewall, rule, family);
	rule_range(firewall, rule, address_field(out, family == FAMILY_V6), range.low, range.high,
		   false);
}

static void read_openstack_rule(struct openstack_reader *reader, const json_t *json,
				const char *group, bool stateless)
{
	const char *id = rule_text_field(json, "id", "ID"),
		   *direction = rule_text_field(json, "direction", "Direction");
	const char *family = rule_text_field(json, "ethertype", "Ethertype");
	const char *comment = rule_text_field(json, "description", "Description");
	bool out = direction && strcasecmp(direction, "egress") == 0;
	bool v6 = family && strcasecmp(family, "IPv6") == 0;
	struct import_rule rule = {.states = STATES, .verdict = VERDICT_ACCEPT};

	group = rule_text_field(json, "security_group_id", "Security Group") ?: group;
	if (!id || !group || !direction) {
		remark(reader->firewall, id ? id : reader->file,
		       "left out: a rule needs its ID, its direction and its security group");
		return;
	}
	rule.place = import_text(reader->firewall, "%s", id);
	rule.name = import_text(reader->firewall, "%s-%.8s", out ? "egress" : "ingress", id);
	rule.comment = comment ? import_text(reader->firewall, "%s", comment) : NULL;
	if (family)
		rule_family(reader->firewall, &rule, v6 ? FAMILY_V6 : FAMILY_V4);
	take_remote(reader, &rule, json, out);
	take_openstack_traffic(reader, &rule, json, v6);
	*list_push(&reader->firewall->arena, &chain_of(reader, group, out, stateless)->rules) =
		rule;
}

int read_openstack_json(struct firewall *firewall, const char *file, const json_t *root)
{
	struct openstack_reader reader = {.firewall = firewall, .file = file};
	const json_t *rules = json_object_get(root, "security_group_rules");
	size_t i, j;
	json_t *group, *rule;

	reader.groups = json_object_get(root, "security_groups");
	if (!json_is_array(root) && !rules && !reader.groups)
		return -EINVAL;
	json_array_foreach (json_is_array(root) ? root : rules, i, rule)
		read_openstack_rule(&reader, rule, NULL, false);
	json_array_foreach (reader.groups, i, group)
		json_array_foreach (json_object_get(group, "security_group_rules"), j, rule)
			read_openstack_rule(&reader, rule, json_text(group, "id"),
					    json_is_false(json_object_get(group, "stateful")));
	return 0;
}

int read_openstack(struct firewall *firewall, const char *file)
{
	_cleanup_free_ char *text = NULL;
	_cleanup_json_ json_t *root = NULL;
	size_t nr;

	if (input_read(file, MAX_BYTES, &text, &nr) != EXIT_DONE)
		return -EINVAL;
	root = json_loads(text, 0, NULL);
	if (root && read_openstack_json(firewall, file, root) == 0)
		return 0;
	complain("%s: this is neither the output of `openstack security group rule list --long -f "
		 "json` nor an answer of the network API",
		 file);
	return -EINVAL;
}
