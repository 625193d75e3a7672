// SPDX-License-Identifier: GPL-2.0
/* Writes the comment that ends a suggestion of missing rules: the blocked traffic, the rules that
 * are offered for it, and the proof. The next suggestion removes it again. */
#include "ops/suggest/missing.h"

#include "common/base/dict.h"

#define FIRST_LINE	   "# ---- Summary of a suggestion, which the next one replaces ----\n"
#define MAX_LINES	   200 /* of each section */
#define MAX_FLOWS_FOR_RULE 3

struct summary {
	struct arena *arena;
	const struct policy_suggestion *result;
	struct string_list lines;
};

#define add_line(arena, lines, ...) (*list_push(arena, lines) = arena_printf(arena, __VA_ARGS__))

static void add_section(struct summary *summary, const char *title, const struct string_list *lines)
{
	struct arena *arena = summary->arena;

	if (!lines->nr)
		return;
	add_line(arena, &summary->lines, "#\n# %s\n", title);
	for (size_t i = 0; i < MIN(lines->nr, MAX_LINES); i++)
		add_line(arena, &summary->lines, "#   %s\n", on_one_line(arena, lines->items[i]));
	if (lines->nr > MAX_LINES)
		add_line(arena, &summary->lines, "#   and more, see --json\n");
}

static const char *flow_text(struct arena *arena, const struct blocked_flow *flow)
{
	static const char *const causes[] = {
		[BLOCKED_DENIED] = "denied",
		[BLOCKED_MONITORED] = "passed only in monitor mode; denied",
		[BLOCKED_UNSEEN] = "not seen yet; denied",
		[BLOCKED_GIVEN] = "denied",
	};
	const struct traffic_path *path = &flow->path;
	const char *service = path->proto;
	struct string_list ends = {};

	if (path->dport)
		service = arena_printf(arena, "%s %u", path->proto, path->dport);
	if (flow->sender_rule)
		add_line(arena, &ends, "at the sender by %s", flow->sender_rule);
	if (flow->receiver_rule)
		add_line(arena, &ends, "at the receiver by %s", flow->receiver_rule);
	return arena_printf(arena, "%s to %s, %s: %s %s", path->from.name, path->to.name, service,
			    causes[flow->cause], strings_joined(arena, &ends, ", "));
}

struct flow_texts {
	DICT_OF(struct string_list);
};

static void add_offer(struct arena *arena, const struct suggested_rule *rule,
		      const struct string_list *flows, struct string_list *lines)
{
	add_line(arena, lines, "%s: from %s to %s service %s", rule->name, rule->from, rule->to,
		 rule->service);
	list_for_each (warning, &rule->warnings)
		add_line(arena, lines, "    note: %s", *warning);
	for (size_t i = 0; i < MIN(flows->nr, MAX_FLOWS_FOR_RULE); i++)
		add_line(arena, lines, "    %s", flows->items[i]);
	if (flows->nr > MAX_FLOWS_FOR_RULE)
		add_line(arena, lines, "    and %zu more", flows->nr - MAX_FLOWS_FOR_RULE);
}

static void add_offers(struct summary *summary)
{
	struct string_list enabled = {}, left_out = {}, dismissed = {};
	_cleanup_dict_ struct flow_texts by_rule = {};
	struct arena *arena = summary->arena;

	list_for_each (flow, &summary->result->blocked)
		if (flow->rule)
			*list_push(arena, dict_ensure(&by_rule, flow->rule, free)) =
				flow_text(arena, flow);
	list_for_each (rule, &summary->result->rules) {
		const struct string_list *flows = dict_get(&by_rule, rule->name);

		if (!flows)
			continue;
		if (rule->enabled)
			add_offer(arena, rule, flows, &enabled);
		else if (rule->dismissed)
			add_offer(arena, rule, flows, &dismissed);
		else
			add_offer(arena, rule, flows, &left_out);
	}
	add_section(summary, "Added; --disable NAME leaves a rule out:", &enabled);
	add_section(summary, "Dismissed by a new assertion:", &dismissed);
	add_section(summary, "Not added; choose by --enable NAME or --dismiss NAME:", &left_out);
}

static void add_other_flows(struct summary *summary)
{
	struct string_list dismissed = {}, others = {}, scanners = {};
	struct arena *arena = summary->arena;

	list_for_each (flow, &summary->result->blocked) {
		if (flow->rule || flow->scan)
			continue;
		if (flow->dismissed_by)
			add_line(arena, &dismissed, "%s; see %s", flow_text(arena, flow),
				 flow->dismissed_by);
		else
			add_line(arena, &others, "%s", flow_text(arena, flow));
	}
	list_for_each (scan, &summary->result->scanners)
		add_line(arena, &scanners, "%s (targets: %u, ports: %u), for example to %s",
			 scan->source, scan->targets, scan->ports, scan->example);
	add_section(summary, "Denied on purpose, no rule:", &dismissed);
	add_section(summary,
		    "Denied by a tenant, a platform, a block or a quarantine, no rule:", &others);
	add_section(summary, "Scanners, no rule unless --not-scanner names them:", &scanners);
}

static void add_proof(struct summary *summary)
{
	const struct suggestion_proof *proof = summary->result->proof;
	size_t nr_passing = 0;

	list_for_each (flow, &summary->result->blocked)
		if (flow->passes)
			nr_passing++;
	if (!proof->holds)
		add_section(summary, "NOT PROVEN:", &proof->failures);
	else if (summary->result->blocked.nr)
		add_line(summary->arena, &summary->lines,
			 "#\n# Proven: %zu of %zu blocked flows pass at both ends, among them all "
			 "of "
			 "the added rules.\n# No assertion breaks.\n",
			 nr_passing, summary->result->blocked.nr);
	else if (summary->result->removed.nr)
		add_line(summary->arena, &summary->lines, "#\n# Proven: no assertion breaks.\n");
	else
		add_line(summary->arena, &summary->lines, "#\n# There is nothing to change.\n");
}

void suggestion_add_summary(struct arena *arena, struct policy_suggestion *result)
{
	struct summary summary = {.arena = arena, .result = result};
	const size_t length = strlen(result->text);
	const bool lacks_newline = length && result->text[length - 1] != '\n';

	add_line(arena, &summary.lines, FIRST_LINE);
	add_offers(&summary);
	add_other_flows(&summary);
	add_section(&summary, "Removed, since they select no VM:", &result->removed);
	add_proof(&summary);
	result->summary = strings_joined(arena, &summary.lines, "");
	result->text = arena_printf(arena, "%s%s%s", result->text, lacks_newline ? "\n" : "",
				    result->summary);
}

static const char *text_without_summary(struct arena *arena, const char *text)
{
	const char *start = strstr(text, FIRST_LINE), *end = start;

	if (!start || (start != text && start[-1] != '\n'))
		return text;
	while (*end == '#') {
		end = strchrnul(end, '\n');
		if (*end)
			end++;
	}
	return arena_printf(arena, "%.*s%s", (int)(start - text), text, end);
}

struct policy_bundle bundle_without_summary(struct arena *arena, const struct policy_bundle *bundle)
{
	struct policy_bundle result = {.main = bundle->main};

	list_for_each (file, &bundle->files) {
		struct bundle_file *copy = list_push(arena, &result.files);

		*copy = *file;
		if (streq(file->name, bundle->main))
			copy->text = text_without_summary(arena, file->text);
	}
	return result;
}
