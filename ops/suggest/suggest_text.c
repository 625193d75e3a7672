// SPDX-License-Identifier: GPL-2.0
/* Writes the tier of `policy suggest`, with the evidence and what got no rule in comments. The
 * selection is the set of vports for which rules are wanted. */
#include "ops/suggest/segmentation_labels.h"
#include "ops/suggest/suggest_draft.h"
#include "policy/language/words.h"

#define MAX_LISTED 100 /* scanners or vports that a comment lists */

/* ---- The tier -------------------------------------------------------------------------------- */

/* Writes a rule below its evidence, and adds it to the result. */
static void write_suggested_rule(struct draft *made, struct string_list *out, struct rule_text text)
{
	const struct derived_rule *rule = text.derived;
	struct suggested_rule described = text.described;
	int64_t first = UINT32_MAX, last = 0;
	char first_text[32], last_text[32];
	const char *shadowed;

	described.name = suggest_new_name(made, "rule", described.name);
	shadowed = string_map_get(&made->plan->shadowed,
				  arena_printf(made->arena, "%s/%s", made->tier, described.name));
	if (shadowed)
		*list_push(made->arena, &described.warnings) = shadowed;
	described.enabled = (rule->recommended && !shadowed) ||
			    patterns_match(&made->arguments->enable, described.name);
	if (patterns_match(&made->arguments->disable, described.name))
		described.enabled = false;
	list_for_each (edge, &rule->edges) {
		first = MIN(first, (*edge)->row->first);
		last = MAX(last, (*edge)->row->last);
	}
	if (rule->sole_reporter && rule->kind == EDGE_ANSWERED)
		made->nr_unconfirmed += rule->edges.nr;
	if (described.enabled && rule->kind == EDGE_ANSWERED)
		made->result->flows += described.flows;
	*list_push(made->arena, &made->result->rules) = described;

	add_text(made, out, "\t# %llu flow%s, ", (unsigned long long)described.flows,
		 described.flows == 1 ? "" : "s");
	if (rule->kind != EDGE_DHCP)
		add_text(made, out, "%llu of %llu pairs seen, ",
			 (unsigned long long)rule->seen_pairs, (unsigned long long)rule->pairs);
	add_text(made, out, "%.16s to %.16s UTC", time_text(first, first_text),
		 time_text(last, last_text));
	list_for_each (warning, &described.warnings)
		add_text(made, out, "; %s", *warning);

	text.described = described;
	add_text(made, out, "\n\t%s%s", described.enabled ? "" : "# ",
		 rule_text_line(made->arena, &text));
	add_text(made, out, "%s\n",
		 made->plan->joins_tier && !text.applied_to ? made->selection : "");
}

/* Writes the rule that allows all ports within each application: as a comment, unless it was asked
 * for. */
static void write_ring_fence(struct draft *made, struct string_list *out)
{
	const bool is_wanted = made->graph->ring_fence;
	struct string_list keys = {};

	list_for_each (key, &made->graph->application_keys)
		*list_push(made->arena, &keys) = quoted_if_needed(made->arena, *key);
	if (!keys.nr)
		return;
	add_text(made, out,
		 "\t# All ports within each application, also those that only a restart uses%s\n",
		 is_wanted ? "" : "; see --ring-fence");
	add_text(made, out, "\t%s%s: allow from any-vport to any-vport same %s",
		 is_wanted ? "" : "# ", suggest_new_name(made, "rule", "ring"),
		 strings_joined(made->arena, &keys, ", "));
	add_text(made, out, "%s\n", made->plan->joins_tier ? made->selection : "");
}

/* Returns the rules, in a new tier unless they join an existing one. */
static const char *tier_text(struct draft *made)
{
	const bool new_tier = !made->plan->joins_tier;
	struct rule_texts texts = {};
	struct string_list out = {};

	if (new_tier) {
		made->tier = suggest_new_name(made, "tier", "seen");
		add_text(made, &out, "tier %s%s {\n", made->tier, made->selection);
	} else {
		made->tier = made->active->tiers.items[made->plan->nr_tiers_before - 1]->name;
	}
	list_for_each (rule, &made->graph->rules)
		suggest_add_rule_texts(made, rule, &texts);
	list_for_each (text, &texts)
		write_suggested_rule(made, &out, *text);
	write_ring_fence(made, &out);
	if (!made->plan->all_vports || made->plan->open_end)
		add_text(made, &out,
			 "\t%s: drop from " ALL_ADDRESSES " to " ALL_ADDRESSES " log%s\n",
			 suggest_new_name(made, "rule", "rest"), new_tier ? "" : made->selection);
	if (new_tier)
		add_text(made, &out, "}\n");
	return strings_joined(made->arena, &out, "");
}

/* Adds the group's vports outside the selection to the members of an `applied-to`. */
static void add_unselected(struct draft *made, struct string_list *members,
			   const struct node_group *group)
{
	const char *name = group->members.items[0]->policy_group;
	const struct group *existing = name ? policy_group(made->active, name) : NULL;
	struct string_list unselected = {};

	list_for_each (vport, &group->members)
		if (!(*vport)->selected && !name_is_machine((*vport)->end.name))
			*list_push(made->arena, &unselected) =
				vport_selector(made->arena, (*vport)->end.name);
	if (unselected.nr == group->members.nr) {
		if (existing && !existing->has_addresses && !existing->excepts_addresses) {
			*list_push(made->arena, members) = quoted_if_needed(made->arena, name);
			return;
		}
		/* Its exceptions must not affect the other members. */
		if (group->excepted.nr || group->patterns.nr ||
		    (group->listed.nr && suggest_confining_tags(made, group))) {
			*list_push(made->arena, members) =
				quoted_if_needed(made->arena, suggest_name_of_group(made, group));
			return;
		}
		unselected = suggest_selectors_of_group(made, group);
	}
	list_for_each (member, &unselected)
		*list_push(made->arena, members) = *member;
}

/* The suggested policy drops by default. If the active one allows by default, returns rules that
 * keep allowing the traffic of the existing vports outside the selection. */
static const char *unsegmented_text(struct draft *made)
{
	static const struct {
		const char *name, *text;
	} rules[DFW_DIRECTIONS] = {
		[DFW_IN] = {"open-in", "allow in to " ALL_ADDRESSES},
		[DFW_OUT] = {"open-out", "allow out from " ALL_ADDRESSES},
	};
	const struct default_rule *defaults = made->active->defaults;
	const bool untiered = made->plan->untiered;
	struct string_list members = {}, out = {};
	bool allows[DFW_DIRECTIONS];
	const char *others;

	for (int i = 0; i < DFW_DIRECTIONS; i++)
		allows[i] = defaults[i].given && defaults[i].action == DFW_ACTION_ALLOW;
	list_for_each (group, &made->graph->groups)
		add_unselected(made, &members, *group);
	if (!members.nr || (!allows[DFW_IN] && !allows[DFW_OUT]))
		return "";
	others = arena_printf(made->arena, " applied-to %s",
			      strings_joined(made->arena, &members, ",\n\t\t"));
	add_text(made, &out,
		 "# These VMs were not selected and stay open. Any other VM gets the default.\n");
	if (!untiered)
		add_text(made, &out, "tier %s%s {\n", suggest_new_name(made, "tier", "unsegmented"),
			 others);
	for (int i = 0; i < DFW_DIRECTIONS; i++) {
		if (!allows[i])
			continue;
		add_text(made, &out, "\t%s: %s%s", suggest_new_name(made, "rule", rules[i].name),
			 rules[i].text, untiered ? others : "");
		add_text(made, &out, "%s\n", defaults[i].log ? " log" : "");
	}
	if (!untiered)
		add_text(made, &out, "}\n");
	return strings_joined(made->arena, &out, "");
}

/* ---- What got no rule ------------------------------------------------------------------------ */

/* Sums up the source's probes that concern the selection. */
static struct probing_source probes_of(struct arena *arena, const struct traffic_node *source)
{
	_cleanup_arena_ struct arena scratch = {};
	struct probing_source probes = {.source = source->end.name};
	struct hash_table targets = {}, ports = {};

	list_for_each (item, &source->edges) {
		const struct traffic_edge *edge = *item;
		const bool probe = edge->kind == EDGE_UNANSWERED || edge->kind == EDGE_SCAN_HIT ||
				   (edge->kind == EDGE_DENIED && source->scans);

		if (edge->from != source || !probe || (!source->selected && !edge->to->selected))
			continue;
		if (++*counter_of(&scratch, &targets, edge->to->id, 0, 0) == 1)
			probes.targets++;
		if (++*counter_of(&scratch, &ports, edge->service, 0, 0) == 1)
			probes.ports++;
		if (edge->kind == EDGE_SCAN_HIT)
			probes.answered++;
		if (probes.example)
			continue;
		probes.example =
			arena_printf(arena, "%s %s", edge->to->end.name, edge->row->path.proto);
		if (edge->row->path.dport)
			probes.example =
				arena_printf(arena, "%s/%u", probes.example, edge->row->path.dport);
	}
	return probes;
}

static void list_probes(struct draft *made)
{
	list_for_each (item, &made->graph->nodes) {
		const struct traffic_node *node = *item;
		const struct probing_source probes = probes_of(made->arena, node);
		const bool one_address =
			node->end.kind == END_KIND_ADDRESS && !strchr(node->end.name, '/');

		if (node->scans && one_address && made->scanners.nr < MAX_LISTED)
			*list_push(made->arena, &made->scanners) = node->end.name;
		if (probes.targets && node->scans)
			*list_push(made->arena, &made->result->scanners) = probes;
		else if (probes.targets)
			*list_push(made->arena, &made->result->unanswered) = probes;
	}
}

/* Returns the command that sets the vport's wanted tags, or NULL. It may be pasted into a shell, so
 * it has only plain words. */
static const char *tagging_command(struct arena *arena, const struct traffic_node *vport)
{
	const char *name = vport->nics.nr > 1 ? vport->vm : vport->end.name;
	const char *options = "";

	list_for_each (tag, &vport->wanted_tags)
		if (name_valid(tag->key) && name_valid(tag->value))
			options = arena_printf(arena, "%s --tag +%s=%s", options, tag->key,
					       tag->value);
	if (!options[0] || !name_valid(name))
		return NULL;
	return arena_printf(arena, "dfwctl vport set %s%s", name, options);
}

static void list_odd_vports(struct draft *made)
{
	struct node_list selected = {};

	list_for_each (item, &made->graph->vports) {
		const struct traffic_node *vport = *item;
		const char *group = made->names_by_id[vport->group->id];

		if (vport->selected)
			*list_push(made->arena, &selected) = *item;
		if (vport != first_nic(vport) &&
		    streq(vport->tag_problem, first_nic(vport)->tag_problem))
			continue;
		if (name_is_machine(vport->end.name))
			continue;
		if (vport->tag_problem && (vport->selected || group))
			*list_push(made->arena, &made->result->odd_vports) =
				(struct odd_vport){vport->end.name, vport->tag_problem,
						   tagging_command(made->arena, vport), group};
	}
	made->result->vports = (uint32_t)selected.nr;
	made->result->vms = (uint32_t)count_vms(&selected);
}

static void write_list_comment(struct draft *made, struct string_list *out, const char *title,
			       const struct string_list *lines)
{
	for (size_t i = 0; i < MIN(lines->nr, MAX_LISTED); i++)
		add_text(made, out, "# %s: %s\n", title, on_one_line(made->arena, lines->items[i]));
	if (lines->nr > MAX_LISTED)
		add_text(made, out, "# %s: %zu more, see --json\n", title, lines->nr - MAX_LISTED);
}

static void write_probes(struct draft *made, struct string_list *out, const char *title,
			 const struct probing_source_list *sources)
{
	struct string_list lines = {};

	list_for_each (probes, sources)
		add_text(made, &lines,
			 "%s (targets: %u, ports: %u, answers: %u), for example to %s",
			 probes->source, probes->targets, probes->ports, probes->answered,
			 probes->example);
	write_list_comment(made, out, title, &lines);
}

/* Returns the comment above the rules. It names the hosts and flows that the rules lack. */
static const char *head_text(struct draft *made)
{
	const struct policy_suggestion *result = made->result;
	struct string_list out = {}, odd = {}, commands = {};
	struct string_list machines = {};
	char since[32];

	add_text(made, &out,
		 "# Generated from %llu answered flows. All other traffic%s is dropped.\n",
		 (unsigned long long)result->flows,
		 made->plan->all_vports ? "" : " of the selected vports");
	add_text(made, &out, "# The vports are grouped by %s.\n",
		 on_one_line(made->arena, result->sum_by));
	if (made->plan->nr_rules_before)
		add_text(made, &out,
			 "# The existing rules above take precedence, whether they deny or "
			 "allow.\n");
	if (made->plan->open_end)
		add_text(made, &out,
			 "# These rules override the platform's defaults, even those that deny.\n");
	if (result->coverage.since)
		add_text(made, &out, "# The flow history starts at %s.\n",
			 time_text(result->coverage.since, since));
	write_list_comment(made, &out, "Incomplete", &result->coverage.notes);
	list_for_each (node, &made->graph->vports)
		if (name_is_machine((*node)->end.name))
			*list_push(made->arena, &machines) = (*node)->end.name;
	write_list_comment(made, &out, "Outside, filtered only at their peers", &machines);
	if (made->graph->nr_gone)
		add_text(made, &out, "# %zu flow log rows of deleted vports have no rule.\n",
			 made->graph->nr_gone);
	write_probes(made, &out, "Scanner, no rule", &result->scanners);
	write_probes(made, &out, "Unanswered, no rule", &result->unanswered);
	list_for_each (vport, &result->odd_vports)
		add_text(made, &odd, "%s (%s)", vport->name, vport->problem);
	write_list_comment(made, &out, "Missing or odd tags", &odd);
	list_for_each (vport, &result->odd_vports)
		if (vport->command)
			*list_push(made->arena, &commands) = vport->command;
	write_list_comment(made, &out, "Suggested tags", &commands);
	return strings_joined(made->arena, &out, "");
}

/* ---- The whole suggestion -------------------------------------------------------------------- */

static const char *grouping_text(const struct segmentation *graph)
{
	if (graph->keys.nr)
		return arena_printf(graph->arena, "tag:%s",
				    strings_joined(graph->arena, &graph->keys, ","));
	if (graph->grouping == GROUP_BY_POLICY)
		return "group";
	if (graph->grouping == GROUP_BY_VPORT)
		return "vport";
	return "name";
}

void write_vport_groups(const struct segmentation *graph, struct policy_suggestion *result)
{
	struct arena *arena = graph->arena;
	struct hash_table names = {};

	result->text = "";
	result->sum_by = grouping_text(graph);
	result->keys = graph->all_keys;
	list_for_each (item, &graph->groups) {
		struct vport_group group = {.name = (*item)->name,
					    .vms = (uint32_t)(*item)->nr_vms};

		list_for_each (member, &(*item)->members) {
			*list_push(arena, &group.vports) = (*member)->end.name;
			if (name_is_machine((*member)->end.name))
				group.vms--;
		}
		while (hash_table_add_name(arena, &names, group.name, *item) != *item)
			group.name =
				arena_printf(arena, "%s-%s", group.name, group.vports.items[0]);
		*list_push(arena, &result->groups) = group;
	}
}

int write_suggestion(const struct segmentation *graph, const struct merge_plan *plan,
		     const struct suggest_arguments *arguments, struct policy_suggestion *result)
{
	struct arena *arena = graph->arena;
	struct draft made = {
		.arena = arena,
		.graph = graph,
		.plan = plan,
		.active = plan->draft.policy,
		.arguments = arguments,
		.result = result,
		.selection = plan->confined ? " applied-to any-vport" : "",
		.names_by_id = arena_new(arena, const char *, graph->last_id + 1),
	};
	struct merged_policy merged = {};
	struct suggested_texts texts;
	const char *tier;
	int r;

	if (plan->selection.nr)
		made.selection = arena_printf(arena, " applied-to %s",
					      strings_joined(arena, &plan->selection, ", "));
	result->sum_by = grouping_text(graph);
	result->keys = graph->all_keys;
	suggest_take_active_names(&made);
	suggest_take_active_groups(&made);
	list_probes(&made);
	tier = tier_text(&made);
	list_odd_vports(&made);
	if (made.nr_unconfirmed)
		add_text(&made, &result->coverage.notes,
			 "%zu flow log rows are reported only by a host without those vports; "
			 "their rules are commented out",
			 made.nr_unconfirmed);
	if (plan->hidden_by)
		add_text(&made, &result->coverage.notes,
			 "these rules have no effect on the platform's guests, since %s decides "
			 "first; before it, they would bypass an inspection or a denial",
			 plan->hidden_by);
	result->coverage.complete = result->coverage.notes.nr == 0;

	texts.last = unsegmented_text(&made);
	list_for_each (line, &made.last_groups)
		*list_push(arena, &made.groups) = *line;
	texts.groups = strings_joined(arena, &made.groups, "");
	texts.rules = arena_printf(arena, "%s%s", head_text(&made), tier);
	r = merge_suggestion(arena, plan, &texts, &merged);
	result->bundle = merged.bundle;
	result->text = merged.text;
	return r;
}

struct missing_texts describe_missing_rules(const struct segmentation *graph,
					    const struct merge_plan *plan, const bool *is_wanted,
					    struct policy_suggestion *result)
{
	struct arena *arena = graph->arena;
	struct draft made = {
		.arena = arena,
		.graph = graph,
		.plan = plan,
		.active = plan->draft.policy,
		.result = result,
		.names_by_id = arena_new(arena, const char *, graph->last_id + 1),
	};
	struct missing_texts texts = {};

	result->sum_by = grouping_text(graph);
	result->keys = graph->all_keys;
	suggest_take_active_names(&made);
	suggest_take_active_groups(&made);
	list_probes(&made);
	texts.tier = suggest_new_name(&made, "tier", "added");
	for (size_t i = 0; i < graph->rules.nr; i++)
		if (!is_wanted || is_wanted[i])
			suggest_add_rule_texts(&made, &graph->rules.items[i], &texts.rules);
	list_for_each (text, &texts.rules)
		text->described.name = suggest_new_name(&made, "rule", text->described.name);
	list_odd_vports(&made);
	list_for_each (line, &made.last_groups)
		*list_push(arena, &made.groups) = *line;
	texts.groups = strings_joined(arena, &made.groups, "");
	return texts;
}
