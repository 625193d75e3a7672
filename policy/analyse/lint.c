// SPDX-License-Identifier: GPL-2.0
/* Runs the checks of lint, and words the findings on rules and groups. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/util.h"
#include "policy/analyse/linter.h"
#include "policy/analyse/local_peers.h"
#include "policy/analyse/multicast.h"
#include "policy/analyse/unaddressed.h"
#include "policy/compile/compile.h"

/* The budget of steps for all searches: a few seconds. */
#define MAX_WORK 1000000000UL

/* Whether a `from` or `to` list only excludes vports. It then matches all external addresses,
 * too. */
static bool excludes_only_vports(const struct operand_list *list)
{
	for (size_t i = 0; i < list->nr; i++) {
		const struct operand *operand = &list->items[i];

		if (!operand->negated || operand->kind == OPERAND_PREFIX ||
		    (operand->kind == OPERAND_GROUP && operand->group->has_addresses))
			return false;
	}
	return list->nr > 0;
}

static void report_unknown_peers(struct linter *linter, const struct rule *rule, const char *name)
{
	for (int in = 1; in >= 0 && rule->action == DFW_ACTION_ALLOW; in--)
		if (rule->direction != (in ? RULE_OUT : RULE_IN) &&
		    excludes_only_vports(in ? &rule->from : &rule->to))
			linter_add_finding(
				linter, LINT_WIDE, &rule->place, name,
				"`%s not` includes the whole internet, not only the other vports: "
				"write `%s any-vport, not`, or `any, not` if that is meant",
				in ? "from" : "to", in ? "from" : "to");
}

/* Warns of `server-name` on a protocol in which the server speaks first, or other data precede the
 * TLS ClientHello. */
static void lint_server_name(struct linter *linter, const struct rule *rule, const char *name)
{
	static const struct word ports[] = {
		{"FTP", 21},	 {"SSH", 22},	 {"SMTP", 25},	       {"POP3", 110},
		{"IMAP", 143},	 {"LDAP", 389},	 {"SMTP", 587},	       {"SQL Server", 1433},
		{"MySQL", 3306}, {"XMPP", 5222}, {"PostgreSQL", 5432}, {"an HTTP proxy", 3128},
	};

	for (size_t i = 0; i < ARRAY_SIZE(ports); i++)
		if (rule_has_tcp_port(rule, (uint32_t)ports[i].value)) {
			linter_add_finding(
				linter, LINT_NAMELESS, &rule->place, name,
				"%s (tcp %d) begins with no hello, so server-name finds no name",
				ports[i].name, ports[i].value);
			return;
		}
}

static void tell_evasion(struct linter *linter, const struct rule_record *record,
			 const struct place *place, const char *name)
{
	if (record->evades)
		linter_add_finding(
			linter, LINT_DNS, place, name,
			"it allows tcp %d to any address, so DNS over %s evades guard-dns",
			record->evades->value, record->evades->name);
}

/* A shadowed rule still has an effect if it makes its destination a trusted resolver. */
static bool only_names_resolver(const struct linter *linter, const struct rule_record *record)
{
	const bool denied = record->hidden_by && record->hidden_by->action != DFW_ACTION_ALLOW;

	return linter->has_names && record->rule->resolver && !record->used && !denied;
}

/* Whether a denial decides no packet for the addresses that its vports list, and is still in its
 * right place: it is for their other addresses alone, or follows an `inspect` rule. */
static bool guards_other_addresses(const struct linter *linter, const struct rule_record *record)
{
	const struct dfw_rule_info *hiding = record->hidden_by;

	if (record->used || !record->needed)
		return false;
	if (!record->matches)
		return true;
	return hiding && record_inspects(linter_record(linter, hiding->id));
}

static void tell_linted_rule(struct linter *linter, const struct rule_record *record)
{
	const struct rule *rule = record->rule;
	const struct place *place = &rule->place;
	const char *name = arena_printf(&linter->out->arena, "%s/%s", rule->tier->name, rule->name);
	const struct timeline *timeline = &linter->regions.timeline;
	uint64_t rows[TIMELINE_MAX_WORDS];
	char end[UTC_TEXT_LEN];
	const char *when;

	/* An exception of a quarantine acts through built-in rules, and only in an incident. */
	if (rule->disabled || streq(rule->tier->name, POLICY_FORENSICS))
		return;
	if (rule->server_name)
		lint_server_name(linter, rule, name);
	if (rule_end(rule) <= linter->policy->now) {
		linter_add_finding(linter, LINT_NEVER, place, name, "it has ended at %s",
				   utc_text(rule_end(rule), end));
		return;
	}
	if (record->lacks_resolver)
		linter_add_finding(
			linter, LINT_RESOLVER, place, name,
			"its host names get no addresses, since no rule names a resolver for "
			"%s: " RESOLVER_ADVICE,
			record->lacks_resolver);
	if (record->asks && !record->used && !record->unsure) {
		linter_add_finding(linter, LINT_DNS, place, name,
				   "it decides no packet, and only lets its names pass guard-dns");
		return;
	}
	if (guards_other_addresses(linter, record))
		return;
	if (!record->matches && !(rule->times && timeline->cut)) {
		if (!linter_awaits_machines(linter, rule))
			linter_add_finding(linter, LINT_NEVER, place, name, "no packet matches it");
		return;
	}
	if (!record->matches || (record->unsure && !record->needed))
		linter->out->nr_unsure++;
	if (!record->matches || (!record->used && record->unsure))
		return;
	if (only_names_resolver(linter, record))
		return;
	if (!record->used) {
		linter_add_finding(linter, LINT_SHADOWED, place, name, "fully shadowed by %s%s",
				   record->hidden_by ? record->hidden_by->name
						     : "a combination of earlier rules",
				   record->needed ? ", except for addresses that no vport lists"
						  : "");
		return;
	}
	if (record->bypass)
		linter_add_finding(
			linter, LINT_BYPASS, place, name,
			"%s lets this traffic reach a VM uninspected, at an address that its vport "
			"does not list: follow this rule by one that drops the same traffic",
			record->bypass->name);
	if (record->hides)
		linter_add_finding(
			linter, LINT_CONFLICT, place, name,
			"it hides the shared rule %s from its vports: move that rule before it, "
			"or deny its traffic by a rule of its own",
			record->hides->name);
	/* The default of some vports is no more redundant or wide than that of the policy. */
	if (rule_acts_as_default(rule) && (rule->applied_to.nr || rule->tier->applied_to.nr)) {
		tell_evasion(linter, record, place, name);
		return;
	}
	if (!record->needed && !record->unsure && !record->asks && !rule->resolver)
		linter_add_finding(linter, LINT_REDUNDANT, place, name,
				   "later rules give the same verdict");
	if (record->conflict)
		linter_add_finding(linter, LINT_CONFLICT, place, name, "partly shadowed by %s (%s)",
				   record->conflict->name,
				   word_name(action_words, record->conflict->action));
	report_unknown_peers(linter, rule, name);
	tell_evasion(linter, record, place, name);
	if (!record->wide)
		return;
	timeline_rows(timeline, 0, rule->id, true, rows);
	when = timeline_text(timeline, rows, &linter->work, &linter->arena);
	linter_add_finding(linter, LINT_WIDE, place, name,
			   "%s%sit allows inbound traffic from any address to any service", when,
			   when[0] ? ": " : "");
}

/* Whether the group has an address, from the policy or from run time. */
static bool group_has_address(const struct group *group, const struct policy_member *members,
			      size_t nr)
{
	for (size_t i = 0; i < nr; i++)
		if (members[i].group == group)
			return true;
	for (size_t i = 0; i < group->members.nr; i++) {
		const struct operand *member = &group->members.items[i];

		if (member->kind == OPERAND_PREFIX ||
		    (member->kind == OPERAND_GROUP &&
		     group_has_address(member->group, members, nr)))
			return true;
	}
	return false;
}

static void lint_groups(struct linter *linter)
{
	const struct policy *policy = linter->policy;
	struct vport_bitmaps vports;

	vport_bitmaps_init(&vports, &linter->arena, policy, linter->vports, linter->nr_vports);
	for (size_t i = 0; i < policy->groups.nr; i++) {
		struct group *group = policy->groups.items[i];
		const struct operand operand = {.kind = OPERAND_GROUP, .group = group};

		if (!group->built_in &&
		    !group_has_address(group, linter->members, linter->nr_members) &&
		    !vport_bitmaps_any(&vports, &operand))
			linter_add_finding(linter, LINT_EMPTY, &group->place, group->name,
					   "the group has neither an address nor a vport");
	}
}

static void lint_unaddressed(struct linter *linter)
{
	const struct unaddressed_peers peers = unaddressed_peers(&linter->arena, linter->policy,
								 linter->vports, linter->nr_vports);

	list_for_each (peer, &peers.list)
		linter_add_finding(linter, LINT_NO_ADDRESS, &peer->rule->place,
				   arena_printf(&linter->out->arena, "%s/%s",
						peer->rule->tier->name, peer->rule->name),
				   "%s has no known address, so no denial matches it as a peer",
				   peer->vport);
	if (peers.incomplete)
		linter->out->nr_unsure++;
}

static void lint_multicast(struct linter *linter)
{
	const struct multicast_gaps gaps = multicast_gaps(&linter->arena, linter->policy);

	list_for_each (gap, &gaps)
		linter_add_finding(
			linter, LINT_MULTICAST, &gap->rule->place,
			arena_printf(&linter->out->arena, "%s/%s", gap->rule->tier->name,
				     gap->rule->name),
			"it does not pass the multicast of %s: add %s to its destinations, or "
			"exclude with `not` what it does not need",
			gap->protocol, gap->addresses);
}

static void lint_local_peers(struct linter *linter)
{
	const struct local_peers pairs =
		local_peers(&linter->arena, linter->policy, linter->vports, linter->nr_vports);

	list_for_each (pair, &pairs.list)
		linter_add_finding(
			linter, LINT_NAT, &pair->rule->place,
			arena_printf(&linter->out->arena, "%s/%s", pair->rule->tier->name,
				     pair->rule->name),
			"it does not match between %s and %s: behind NAT, as with Docker, labels "
			"and tags count only within one bridge of one host; select the "
			"hosts' addresses",
			pair->local, pair->other);
}

static void add_record(struct linter *linter, size_t index, const struct rule *rule)
{
	struct rule_record *record = &linter->records[index];

	record->rule = rule;
	record->only_to_vports = true;
	list_for_each (operand, &rule->to)
		if (!operand->negated && operand_has_addresses(linter->compiled->compiler, operand))
			record->only_to_vports = false;
	hash_table_add(&linter->arena, &linter->record_by_id, &rule->id, sizeof(rule->id), record);
}

static int lint_policy(void *data)
{
	struct linter *linter = data;
	const struct policy *policy = linter->policy;

	regions_init(&linter->regions, linter->compiled, NULL, linter->vports);
	linter->records =
		arena_new(&linter->arena, struct rule_record,
			  policy->nr_rules + 1 + policy->first->rules.nr + policy->implied.nr);
	for (size_t i = 0; i < policy->nr_rules; i++)
		add_record(linter, i, policy->rules[i]);
	/* The built-in and implied rules come last and are never reported. */
	for (size_t i = 0; i < policy->first->rules.nr; i++)
		add_record(linter, policy->nr_rules + 1 + i, policy->first->rules.items[i]);
	for (size_t i = 0; i < policy->implied.nr; i++)
		add_record(linter, policy->nr_rules + 1 + policy->first->rules.nr + i,
			   policy->implied.items[i]);
	while (regions_next_space(&linter->regions))
		linter_search(linter, QUERY_USED);
	linter->mute = arena_new(&linter->arena, const char *, policy->profiles.nr + 1);
	while (regions_next_space(&linter->regions)) {
		linter_search(linter, QUERY_NEEDED);
		linter_check_queries(linter);
	}
	linter_find_accepted(linter);
	lint_groups(linter);
	lint_unaddressed(linter);
	lint_local_peers(linter);
	lint_multicast(linter);
	linter_check_resolvers(linter);
	linter_check_tenants(linter);
	for (size_t i = 0; i < policy->profiles.nr; i++) {
		const struct profile *profile = policy->profiles.items[i];

		if (linter->mute[i])
			linter_add_finding(
				linter, LINT_DNS, &profile->place, profile->name,
				"guard-dns refuses every query of %s: none of its rules allows "
				"a name",
				linter->mute[i]);
	}
	for (size_t i = 0; i < policy->nr_rules; i++)
		tell_linted_rule(linter, &linter->records[i]);
	tell_evasion(linter, &linter->records[policy->nr_rules], &policy->defaults[DFW_OUT].place,
		     "default out");
	return 0;
}

int policy_lint(const struct policy *policy, const struct compiled *compiled,
		const struct policy_vport *vports, size_t nr_vports,
		const struct policy_member *members, size_t nr_members, struct policy_lint **lint)
{
	struct linter linter = {
		.policy = policy,
		.compiled = compiled,
		.vports = vports,
		.nr_vports = nr_vports,
		.members = members,
		.nr_members = nr_members,
		.out = calloc(1, sizeof(*linter.out)),
		.work = MAX_WORK,
		.dns_work = MAX_WORK,
	};
	int r = -ENOMEM;

	if (linter.out)
		r = arena_try(lint_policy, &linter);

	boxes_free(&linter.boxes);
	arena_free(&linter.users_arena);
	regions_free(&linter.regions);
	arena_free(&linter.arena);
	if (r < 0)
		policy_lint_free(TAKE_PTR(linter.out));
	*lint = linter.out;
	return r;
}

void policy_lint_free(struct policy_lint *lint)
{
	if (lint)
		arena_free(&lint->arena);
	free(lint);
}

const char *lint_place(const struct lint_finding *finding, unsigned int *line, unsigned int *column)
{
	*line = finding->place->line;
	*column = finding->place->column;
	return finding->place->file;
}
