// SPDX-License-Identifier: GPL-2.0
/* Writes the report as one HTML page. Names, tags and comments come from tenants, so all text goes
 * through html(), which escapes each argument. */
#include "common/base/dict.h"
#include "common/base/duration.h"
#include "common/base/json.h"
#include "ops/report/report.h"
#include "ops/report/report_style.h"

#define ROOMY_ZONES   14 /* a larger matrix has no room for the names of services */
#define CELL_SERVICES 3

static const char *const doubt_texts[][2] = {
	[DOUBT_MEMBERS] = {"unknown members",
			   "A rule has a host name, or a group that is filled at run time. It may "
			   "come to include these addresses."},
	[DOUBT_UNLISTED] = {"unlisted address",
			    "The receiver accepts packets that are sent to its MAC address with "
			    "another IP address, such as a broadcast. If it accepts everything, "
			    "segment it too. Else give the rule the direction out, or name vports "
			    "as its destination."},
	[DOUBT_LEARNING] =
		{"address learning",
		 "A VM could learn an address that opens the path, as in a subnet that a "
		 "rule allows. Put that into the group " POLICY_RESERVED
		 ", or pin the VMs' addresses."},
	[DOUBT_FORGERY] =
		{"forged source",
		 "A sender has no address or no guard-address, so it can pose as another machine."},
	[DOUBT_SPACES] = {"address spaces",
			  "Some of the VMs are in different address spaces. A router or NAT may "
			  "join these, and each VM is then outside to the other."},
	[DOUBT_KEPT_FLOW] = {"kept flow", "A flow with on-change keep may have outlived its rule."},
	[DOUBT_MACHINE] = {"no filter",
			   "A machine outside has no vport, and neither has its peer."},
	[DOUBT_SILENT_HOST] = {"silent host", "A VM's host has not told all its rules and flows."},
	[DOUBT_MONITOR] = {"monitor mode", "A VM at one end is only monitored, and drops nothing."},
	[DOUBT_NOT_ENFORCED] = {"not enforced", "A VM at one end is unprotected, or its host does "
						"not confirm that it enforces this policy."},
	[DOUBT_UNCHECKED] = {"not checked", "There are too many cases. Ask for fewer zones."},
};

const char *report_doubt_text(enum cell_doubt doubt)
{
	return doubt_texts[doubt][1];
}

struct page {
	FILE *out;
	struct arena *arena;
	const struct segmentation_report *report;
	size_t *detail_of; /* by cell: the first cell of its row that says the same */
};

/* ---- Text ------------------------------------------------------------------------------------ */

static void write_escaped(FILE *out, const char *text)
{
	for (; *text; text++) {
		if (strchr("&<>\"'", *text))
			fprintf(out, "&#%d;", *text);
		else if ((unsigned char)*text < ' ' && *text != '\n' && *text != '\t')
			fputc('?', out);
		else
			fputc(*text, out);
	}
}

/* Like fprintf() with only %s and %zu. Strings are escaped, and NULL is empty. */
__attribute__((format(printf, 2, 3))) static void html(const struct page *page, const char *format,
						       ...)
{
	va_list arguments;

	va_start(arguments, format);
	while (*format) {
		const size_t length = strcspn(format, "%");

		fwrite(format, 1, length, page->out);
		format += length;
		if (begins_with(format, "%s")) {
			const char *text = va_arg(arguments, const char *);

			write_escaped(page->out, string_or(text, ""));
			format += strlen("%s");
		} else if (*format) {
			fprintf(page->out, "%zu", va_arg(arguments, size_t));
			format += strlen("%zu");
		}
	}
	va_end(arguments);
}

static const char *page_time(const struct page *page, int64_t time)
{
	char text[UTC_TEXT_LEN];

	return arena_printf(page->arena, "%.16s UTC", utc_text(time, text));
}

static const char *page_count(const struct page *page, size_t nr, const char *noun)
{
	return arena_printf(page->arena, "%zu %s%s", nr, noun, nr == 1 ? "" : "s");
}

static const char *page_list(const struct page *page, const struct string_list *list)
{
	return strings_joined(page->arena, list, ", ");
}

/* `headings` are separated by "|". */
static void begin_table(const struct page *page, const char *headings)
{
	char *rest = arena_strdup(page->arena, headings);

	html(page, "<div class=scroll tabindex=0><table><thead><tr>");
	while (rest)
		html(page, "<th scope=col>%s</th>", strsep(&rest, "|"));
	html(page, "</tr></thead><tbody>\n");
}

static void end_table(const struct page *page)
{
	html(page, "</tbody></table></div>\n");
}

/* ---- The summary ----------------------------------------------------------------------------- */

/* One row of the report's cells. */
struct page_row {
	struct hash_table by_column;
	const struct report_cell *rest; /* the cell for all other columns, or NULL */
	size_t nr_in_state[CELL_EMPTY + 1];
};

static void count_listed(struct page_row *row, const struct report_cell *cell, size_t nr_zones)
{
	if (cell->to)
		row->nr_in_state[cell->state]++;
	else if (!cell->like)
		row->nr_in_state[cell->state] += nr_zones - row->by_column.nr;
}

static struct hash_table index_rows(const struct page *page)
{
	struct hash_table rows = {};

	list_for_each (cell, &page->report->cells) {
		struct page_row *row = hash_table_find_name(&rows, cell->from);

		if (!row)
			row = hash_table_add_name(page->arena, &rows, cell->from,
						  arena_new(page->arena, struct page_row, 1));
		if (cell->to)
			hash_table_add_name(page->arena, &row->by_column, cell->to, cell);
		else
			row->rest = cell;
		count_listed(row, cell, page->report->zones.nr);
	}
	return rows;
}

/* Returns the row that this one shares, or NULL. */
static const struct page_row *shared_row(const struct hash_table *rows, const struct page_row *row)
{
	if (!row || !row->rest || !row->rest->like)
		return NULL;
	return hash_table_find_name(rows, row->rest->like);
}

/* Counts the cells between zones by their state. */
static void count_cells(const struct page *page, size_t nr_in_state[CELL_EMPTY + 1])
{
	const struct hash_table rows = index_rows(page);

	list_for_each (zone, &page->report->zones) {
		const struct page_row *row = hash_table_find_name(&rows, zone->name);
		const struct page_row *shared = shared_row(&rows, row);

		for (size_t state = 0; row && state <= CELL_EMPTY; state++) {
			nr_in_state[state] += row->nr_in_state[state];
			if (shared)
				nr_in_state[state] += shared->nr_in_state[state];
		}
	}
	/* A zone's own cell replaces that of its shared row. */
	list_for_each (cell, &page->report->cells) {
		const struct page_row *shared =
			shared_row(&rows, hash_table_find_name(&rows, cell->from));
		const struct report_cell *replaced;

		if (!shared || !cell->to)
			continue;
		replaced = hash_table_find_name(&shared->by_column, cell->to);
		nr_in_state[replaced ? replaced->state : shared->rest->state]--;
	}
}

/* The tone shows only if the number is not 0. */
static void write_total(const struct page *page, const char *section, size_t nr, const char *tone,
			const char *text)
{
	html(page, "<a href=\"#%s\" class=\"%s\"><b>%zu</b>%s</a>\n", section, nr ? tone : "", nr,
	     text);
}

/* A finding that holds for several NICs of a VM counts once. */
static size_t count_findings(const struct page *page)
{
	_cleanup_dict_ struct string_set findings = {};

	list_for_each (vm, &page->report->vms)
		string_set_add(&findings, arena_printf(page->arena, "%d %s %s", vm->kind,
						       string_or(vm->host, ""),
						       string_or(vm->vm_id, vm->name)));
	return dict_size(&findings);
}

static void write_totals(const struct page *page)
{
	const struct segmentation_report *report = page->report;
	size_t nr_held = 0, nr_cells[CELL_EMPTY + 1] = {};

	count_cells(page, nr_cells);
	list_for_each (result, &report->assertions)
		if (result->outcome == ASSERTION_HOLDS)
			nr_held++;
	html(page, "<div class=totals>");
	write_total(page, "matrix", nr_cells[CELL_CLOSED], "good", "paths closed");
	write_total(page, "paths", nr_cells[CELL_OPEN], "open", "paths open");
	write_total(page, "paths", nr_cells[CELL_UNPROVEN], "warn", "paths unproven");
	if (report->assertions.nr)
		html(page, "<a href=\"#assertions\" class=%s><b>%zu of %zu</b>assertions hold</a>",
		     nr_held == report->assertions.nr ? "good" : "bad", nr_held,
		     report->assertions.nr);
	write_total(page, "vms", count_findings(page), "warn", "findings on VMs");
	if (report->since) {
		write_total(page, "rules", report->unused_rules.nr, "", "unused rules");
		write_total(page, "changes", report->changes.nr, "", "changes");
	}
	html(page, "</div>\n");
}

static void write_fact(const struct page *page, const char *name, const char *value)
{
	html(page, "<div><dt>%s</dt><dd>%s</dd></div>\n", name, value);
}

static void write_summary(const struct page *page)
{
	const struct segmentation_report *report = page->report;
	const char *missing = "none";

	if (report->missing_hosts.nr)
		missing = page_list(page, &report->missing_hosts);
	html(page, "<h1>Segmentation report</h1>\n<dl>");
	write_fact(page, "Created", page_time(page, report->time));
	write_fact(page, "Policy",
		   string_or(report->file,
			     arena_printf(page->arena, "generation %u", report->generation)));
	write_fact(page, "Scope",
		   arena_printf(page->arena, "%s, by %s", page_count(page, report->nr_vms, "VM"),
				report->sum_by));
	if (report->since) {
		write_fact(page, "Period from", page_time(page, report->since));
		if (report->traffic_since > report->since)
			write_fact(page, "Traffic logged from",
				   page_time(page, report->traffic_since));
		write_fact(page, "Missing hosts", missing);
	}
	html(page, "</dl>\n");
	if (report->missing_hosts.nr)
		html(page,
		     "<p class=\"note bad\"><b>This report is incomplete.</b> It lacks the state, "
		     "the traffic and the rules' hits of: %s.</p>\n",
		     missing);
	if (!report->since)
		html(page, "<p class=\"note empty\">This report was made from files. It shows what "
			   "the policy would do, and nothing of hosts, traffic or changes.</p>\n");
	if (report->since && report->file)
		html(page, "<p class=\"note warn\">This policy is not applied. The traffic, the "
			   "unused rules and the changes are those of the active one.</p>\n");
	write_totals(page);
}

/* ---- The matrix ------------------------------------------------------------------------------ */

static bool has_details(const struct report_cell *cell)
{
	return cell->state == CELL_OPEN || cell->state == CELL_UNPROVEN;
}

static const char *class_of_use(struct optional_i64 flows)
{
	if (!flows.set)
		return "";
	return flows.value ? "used" : "unused";
}

static const char *short_name(const struct report_service *service)
{
	if (begins_with(service->ports, "any "))
		return "nearly any";
	return string_or(service->name, service->ports);
}

/* Returns the use of the cell's services with this name, or for NULL of all. */
static const char *use_of_name(const struct report_cell *cell, const char *name)
{
	struct optional_i64 most = {};

	list_for_each (service, &cell->services)
		if ((!name || streq(short_name(service), name)) &&
		    service->flows.value >= most.value)
			most = service->flows;
	return class_of_use(most);
}

static void write_cell_services(const struct page *page, const struct report_cell *cell)
{
	struct string_list names = {};

	list_for_each (service, &cell->services)
		string_list_add(page->arena, &names, short_name(service));
	for (size_t i = 0; i < MIN(names.nr, CELL_SERVICES); i++)
		html(page, "<span class=\"%s\">%s</span>", use_of_name(cell, names.items[i]),
		     names.items[i]);
	if (names.nr > CELL_SERVICES)
		html(page, "<span>and %zu more</span>", names.nr - CELL_SERVICES);
	if (names.nr && cell->doubt)
		html(page, "<span class=warn>maybe more</span>");
}

static void write_cell_sign(const struct page *page, const struct report_cell *cell)
{
	const char *use = use_of_name(cell, NULL);

	if (cell->state == CELL_CLOSED)
		html(page, "·");
	if (cell->state == CELL_OPEN)
		html(page, "<b class=\"%s\">%s</b>", use, use[0] ? "" : "+");
	if (cell->doubt)
		html(page, "?");
}

static void write_matrix_cell(const struct page *page, size_t index)
{
	const struct report_cell *cell = &page->report->cells.items[index];
	const char *state = enum_name(&type_cell_state, cell->state);

	html(page, "<td class=%s title=\"%s → %s: %s\">", state, cell->from, cell->to, state);
	if (has_details(cell))
		html(page, "<a href=\"#path%zu\">", page->detail_of[index]);
	if (page->report->zones.nr > ROOMY_ZONES)
		write_cell_sign(page, cell);
	else if (cell->state == CELL_OPEN)
		write_cell_services(page, cell);
	else if (cell->state != CELL_EMPTY)
		html(page, "%s", state);
	if (has_details(cell))
		html(page, "</a>");
	html(page, "</td>");
}

static void write_key(const struct page *page, const char *tone, const char *sign, const char *text)
{
	html(page, "<span class=key><span class=\"badge %s\">%s</span> %s</span>\n", tone, sign,
	     text);
}

static void write_matrix(const struct page *page)
{
	const struct report_zone_list *zones = &page->report->zones;
	const bool is_dense = zones->nr > ROOMY_ZONES;

	html(page, "<h2 id=matrix>Who can reach whom</h2>\n");
	if (zones->nr > REPORT_WHOLE_ZONES) {
		html(page,
		     "<p>The %zu zones are too many to draw, so the paths are listed below. "
		     "<code>--only</code> draws the matrix of some zones.</p>\n",
		     zones->nr);
		return;
	}
	html(page, "<p>");
	write_key(page, "closed", is_dense ? "·" : "closed", "proven closed");
	if (page->report->since) {
		write_key(page, "open", "●", "open and used");
		write_key(page, "open", "○", "open, no use logged");
	} else {
		write_key(page, "open", is_dense ? "+" : "service", "open");
	}
	write_key(page, "unproven", is_dense ? "?" : "unproven",
		  "packets may get around the rules");
	html(page,
	     "</p><div class=scroll tabindex=0><table "
	     "class=\"matrix%s\"><thead><tr><th><small>from ↓ to →</small></th>",
	     is_dense ? " dense" : "");
	list_for_each (zone, zones)
		html(page, "<th scope=col><span>%s</span></th>", zone->name);
	html(page, "</tr></thead><tbody>\n");
	for (size_t from = 0; from < zones->nr; from++) {
		const struct report_zone *zone = &zones->items[from];

		html(page, "<tr><th scope=row>%s", zone->name);
		if (zone->vms)
			html(page, "<small>%s</small>", page_count(page, zone->vms, "VM"));
		if (zone->machines)
			html(page, "<small>%s outside</small>",
			     page_count(page, zone->machines, "machine"));
		html(page, "</th>");
		for (size_t to = 0; to < zones->nr; to++)
			write_matrix_cell(page, from * zones->nr + to);
		html(page, "</tr>\n");
	}
	end_table(page);
}

/* ---- The paths ------------------------------------------------------------------------------- */

/* The cells of one row that say the same. */
struct page_path {
	size_t first; /* the index of the first */
	const char *markup;
	size_t nr_lines;
	struct string_list destinations;
};

struct page_paths {
	LIST_OF(struct page_path);
};

static void write_service(const struct page *page, const struct report_service *service)
{
	if (service->name)
		html(page, "<td>%s <span class=dim>%s</span></td>", service->name, service->ports);
	else
		html(page, "<td>%s</td>", service->ports);
	html(page, "<td><code>%s</code></td><td>", page_list(page, &service->rules));
	if (service->flows.value)
		html(page, "<span class=used>%s</span> <span class=dim>%s</span>",
		     page_count(page, (size_t)service->flows.value, "flow"),
		     page_list(page, &service->used));
	else if (service->flows.set)
		html(page, "<span class=\"unused dim\">no use logged</span>");
	else
		html(page, "open");
	html(page, "</td>");
}

static void write_doubt(const struct page *page, const struct report_cell *cell)
{
	struct string_list ports = {}, rules = {};

	list_for_each (service, &cell->possible) {
		*list_push(page->arena, &ports) = service->ports;
		list_for_each (rule, &service->rules)
			string_list_add(page->arena, &rules, *rule);
	}
	if (!ports.nr)
		*list_push(page->arena, &ports) = "any";
	html(page,
	     "<td>maybe %s</td><td><code>%s</code></td><td><a href=\"#doubts\" class=\"badge "
	     "warn\">unproven: %s</a></td>",
	     page_list(page, &ports), page_list(page, &rules), doubt_texts[cell->doubt][0]);
}

static void begin_path_line(const struct page *page, struct page_path *path)
{
	if (path->nr_lines++)
		html(page, "</tr>\n<tr>");
}

/* Makes the markup of the last three columns. */
static struct page_path describe_path(struct page page, size_t index)
{
	const struct report_cell *cell = &page.report->cells.items[index];
	struct page_path path = {.first = index};
	struct memory_stream stream;

	page.out = memory_stream_open(&stream);
	list_for_each (service, &cell->services) {
		begin_path_line(&page, &path);
		write_service(&page, service);
	}
	if (cell->doubt) {
		begin_path_line(&page, &path);
		write_doubt(&page, cell);
	}
	if (cell->like) {
		begin_path_line(&page, &path);
		html(&page, "<td colspan=3>as for <b>%s</b> below</td>", cell->like);
	}
	if (cell->state == CELL_CLOSED) {
		begin_path_line(&page, &path);
		html(&page,
		     "<td></td><td></td><td><span class=\"badge closed\">closed</span></td>");
	}
	path.markup = memory_stream_close(&stream, page.arena);
	return path;
}

/* Returns the rows of the table of paths. Cells with the same source and description share a row,
 * and page->detail_of gives each cell's row for its link. Closed cells get no row, except in a
 * matrix that is too large to draw: there the row for "all other zones" may be open. */
static struct page_paths find_paths(const struct page *page)
{
	const struct report_cell_list *cells = &page->report->cells;
	const bool is_drawn = page->report->zones.nr <= REPORT_WHOLE_ZONES;
	struct hash_table by_text = {};
	struct page_paths paths = {};

	for (size_t i = 0; i < cells->nr; i++) {
		const struct report_cell *cell = &cells->items[i];
		struct page_path path;
		const char *key;
		uint32_t id;

		if (cell->state == CELL_EMPTY ||
		    (cell->state == CELL_CLOSED && (is_drawn || !cell->to)))
			continue;
		path = describe_path(*page, i);
		key = arena_printf(page->arena, "%s\n%s", cell->from, path.markup);
		if (hash_table_number(page->arena, &by_text, key, strlen(key), &id))
			*list_push(page->arena, &paths) = path;
		*list_push(page->arena, &paths.items[id].destinations) =
			string_or(cell->to, "(all other zones)");
		page->detail_of[i] = paths.items[id].first;
	}
	return paths;
}

static void write_paths(const struct page *page, const struct page_paths *paths)
{
	html(page, "<h2 id=paths>Open paths and their use</h2>\n<p class=dim>A path that is not "
		   "listed here is proven closed.</p>\n");
	if (!paths->nr)
		return;
	begin_table(page, "From|To|Service|Allowed by|State");
	list_for_each (path, paths) {
		html(page,
		     "<tr id=path%zu><td rowspan=%zu><b>%s</b></td><td rowspan=%zu><b>%s</b></td>",
		     path->first, path->nr_lines, page->report->cells.items[path->first].from,
		     path->nr_lines, page_list(page, &path->destinations));
		fputs(path->markup, page->out);
		html(page, "</tr>\n");
	}
	end_table(page);
}

static void explain_doubts(const struct page *page)
{
	bool occurs[ARRAY_SIZE(doubt_texts)] = {};

	list_for_each (cell, &page->report->cells)
		occurs[cell->doubt] = true;
	html(page, "<div id=doubts>");
	for (size_t i = DOUBT_NONE + 1; i < ARRAY_SIZE(occurs); i++)
		if (occurs[i])
			html(page, "<p><span class=\"badge warn\">%s</span> %s</p>\n",
			     doubt_texts[i][0], doubt_texts[i][1]);
	html(page, "</div>\n");
}

static void write_draft_changes(const struct page *page)
{
	html(page, "<h2 id=draft>Compared with the active policy</h2>\n");
	begin_table(page, "From|To|Now|Then|Opens|Closes");
	list_for_each (cell, &page->report->cells)
		if (cell->draft)
			html(page,
			     "<tr><td><b>%s</b></td><td><b>%s</b></td><td>%s</td><td>%s</"
			     "td><td>%s</td><td>%s</td></tr>\n",
			     cell->from, string_or(cell->to, "(all other zones)"),
			     enum_name(&type_cell_state, cell->draft->was),
			     enum_name(&type_cell_state, cell->state), cell->draft->opens,
			     cell->draft->closes);
	end_table(page);
}

/* ---- The other sections ---------------------------------------------------------------------- */

static void write_assertions(const struct page *page)
{
	static const char *const tones[] = {[ASSERTION_EMPTY] = "warn",
					    [ASSERTION_HOLDS] = "good",
					    [ASSERTION_UNPROVEN] = "warn",
					    [ASSERTION_UNKNOWN] = "bad",
					    [ASSERTION_BROKEN] = "bad"};

	html(page, "<h2 id=assertions>Assertions</h2>\n");
	if (!page->report->assertions.nr) {
		html(page, "<div>The policy has no assertions.</div>\n");
		return;
	}
	begin_table(page, "Answer|Assertion|Place");
	list_for_each (result, &page->report->assertions) {
		const char *text = result->text;

		if (result->outcome == ASSERTION_EMPTY)
			text = "it describes no packet";
		html(page,
		     "<tr><td><span class=\"badge %s\">%s</span></td><td><code>assert "
		     "%s</code><div class=dim>%s</div></td><td>%s:%zu</td></tr>\n",
		     tones[result->outcome], enum_name(&type_assertion_outcome, result->outcome),
		     result->assertion, text, basename(result->file), (size_t)result->line);
	}
	end_table(page);
}

static void write_exposed_vms(const struct page *page)
{
	static const char *const badges[][2] = {
		[EXPOSURE_UNPROTECTED] = {"bad", "unprotected"},
		[EXPOSURE_UNCONFIRMED] = {"bad", "unconfirmed"},
		[EXPOSURE_MONITORED] = {"warn", "only monitored"},
		[EXPOSURE_NO_ADDRESS] = {"warn", "no address"},
		[EXPOSURE_OUTSIDE] = {"warn", "machine outside"},
	};
	const struct exposed_vm_list *vms = &page->report->vms;
	struct string_list names = {};

	html(page, "<h2 id=vms>Findings on VMs</h2>\n");
	if (!vms->nr) {
		html(page, "<div>No VM was found unprotected, only monitored, or without an "
			   "address.</div>\n");
		return;
	}
	begin_table(page, "Finding|Vports or devices|Host");
	list_for_each (vm, vms) {
		const struct exposed_vm *next = vm + 1;

		*list_push(page->arena, &names) = vm->name;
		if (next < vms->items + vms->nr && streq(vm->text, next->text) &&
		    streq(string_or(vm->host, ""), string_or(next->host, "")))
			continue;
		html(page,
		     "<tr><td><span class=\"badge %s\">%s</span></td><td>%s<div "
		     "class=dim>%s</div></td><td>%s</td></tr>\n",
		     badges[vm->kind][0], badges[vm->kind][1], page_list(page, &names), vm->text,
		     vm->host);
		names.nr = 0;
	}
	end_table(page);
}

static void write_quoted_rules(const struct page *page)
{
	if (!page->report->rules.nr)
		return;
	html(page, "<h2>The rules of these paths</h2>\n");
	begin_table(page, "Rule|Text");
	list_for_each (rule, &page->report->rules)
		html(page, "<tr><td><b>%s</b></td><td><code>%s</code></td></tr>\n", rule->name,
		     rule->text);
	end_table(page);
}

static void write_unused_rules(const struct page *page)
{
	const struct segmentation_report *report = page->report;

	html(page, "<h2 id=rules>Unused rules</h2>\n");
	if (!report->unused_rules.nr) {
		html(page, "<div>Each allowing rule has decided a packet in the period.</div>\n");
		return;
	}
	begin_table(page, "Rule|Text|Last hit");
	list_for_each (rule, &report->unused_rules) {
		const char *last = "never";

		if (rule->last_hit_ms.set)
			last = page_time(page, report->time - rule->last_hit_ms.value / 1000);
		else if (rule->is_new)
			last = "never; added in the period";
		html(page, "<tr><td><b>%s</b></td><td><code>%s</code></td><td>%s</td></tr>\n",
		     rule->name, rule->text, last);
	}
	end_table(page);
}

static void write_policy_diff(const struct page *page, const char *diff)
{
	char *rest = arena_strdup(page->arena, diff);

	html(page, "<pre>");
	while (rest) {
		const char *line = strsep(&rest, "\n");

		if (line[0] == '+')
			html(page, "<ins>%s</ins>", line);
		else if (line[0] == '-')
			html(page, "<del>%s</del>", line);
		else if (line[0])
			html(page, "<span class=dim>%s</span>\n", line);
	}
	html(page, "</pre>");
}

static void add_changed_names(const struct audit_entry *entry, struct string_set *names)
{
	const json_t *vm;
	size_t i;

	string_set_add(names, json_text_or(entry->arguments, "name", ""));
	json_array_foreach (json_object_get(entry->arguments, "vms"), i, vm)
		string_set_add(names, json_text_or(vm, "name", ""));
}

/* Names all that an action has changed, if that is more than one VM or vport. */
static void write_changed_names(const struct page *page, const struct audit_action *action)
{
	_cleanup_dict_ struct string_set names = {};
	struct string_list sorted;

	add_changed_names(&action->entry, &names);
	list_for_each (step, &action->steps)
		add_changed_names(step, &names);
	dict_remove(&names, "");
	sorted = dict_sorted_keys(page->arena, &names);
	if (sorted.nr > 1)
		html(page, "<div class=dim>For %s</div>", page_list(page, &sorted));
}

static void write_changes(const struct page *page)
{
	const struct audit_action_list *changes = &page->report->changes;

	html(page, "<h2 id=changes>Changes</h2>\n");
	if (page->report->more_changes)
		html(page, "<p class=\"note warn\">Some older changes of the period are left out. "
			   "<code>dfwctl audit</code> lists them.</p>\n");
	if (!changes->nr) {
		html(page, "<div>The audit log has no change in the period.</div>\n");
		return;
	}
	begin_table(page, "Time (UTC)|User|Action|Change");
	for (size_t i = changes->nr; i > 0; i--) {
		const struct audit_action *action = &changes->items[i - 1];
		const char *diff = audit_diff_text(page->arena, &action->entry);
		char time[UTC_TEXT_LEN];

		utc_text(time_parse_us(action->entry.time) / 1000000, time);
		html(page,
		     "<tr><td><time>%s</time></td><td class=word>%s</td><td "
		     "class=word>%s</td><td>%s",
		     arena_printf(page->arena, "%.19s", time), string_or(action->entry.who, "dfw"),
		     action->name, audit_action_text(page->arena, action));
		if (!action->steps.nr && *string_or(action->entry.host, ""))
			html(page, " <span class=dim>on host %s</span>", action->entry.host);
		write_changed_names(page, action);
		if (diff[0])
			write_policy_diff(page, diff);
		html(page, "</td></tr>\n");
	}
	end_table(page);
}

static void write_zones(const struct page *page)
{
	const struct report_zone_list *zones = &page->report->zones;

	html(page, "<h2>Zones</h2>\n");
	begin_table(page, "Zone|Members");
	for (size_t i = 0; i < zones->nr; i++) {
		const char *members = page_list(page, &zones->items[i].vports);

		if (zones->items[i].kind == END_KIND_GROUP)
			members = arena_printf(page->arena, "the addresses that no vport has in %s",
					       page_list(page, &zones->items[i].addresses));
		else if (i == ZONE_INTERNET)
			members = "the public addresses that are in no other zone";
		else if (i == ZONE_OUTSIDE && page->report->of_tenant)
			members = "all other addresses, including the VMs of other tenants";
		else if (i == ZONE_OUTSIDE)
			members = "all other addresses, such as private networks";
		html(page, "<tr><td class=word><b>%s</b></td><td>%s</td></tr>\n",
		     zones->items[i].name, members);
	}
	end_table(page);
}

static void write_method(const struct page *page)
{
	html(page, "<h2>Method and limits</h2>\n<ul>"
		   "<li>A path is closed if the sender's or the receiver's vport denies every "
		   "packet that could begin a flow, at all times from now on. This is proved from "
		   "the compiled rules, and does not rest on observed traffic.</li>\n"
		   "<li>A service is open if it passes between at least one pair of the two zones, "
		   "at some time. A way through a third machine is two paths.</li>\n");
	html(page,
	     "<li>%s what passes without a rule: "
	     "replies, related flows, and the ARP, neighbour discovery and DHCP of a vport's "
	     "profile. A machine outside is known only by its source address.</li>\n",
	     report_is_of_incident(page->report->sum_by)
		     ? "The present blocks and quarantines count. The report leaves out"
		     : "Blocks and quarantines are left out. So is");
	if (page->report->since && !page->report->traffic_complete)
		html(page, "<li>The flow log does not cover the whole period, so a service without "
			   "logged use may still be needed.</li>\n");
	if (page->report->of_tenant)
		html(page, "<li>This report has only one tenant's VMs and rules, and the changes "
			   "of the user who made it.</li>\n");
	list_for_each (note, &page->report->notes)
		html(page, "<li>Note: %s</li>\n", *note);
	html(page, "</ul>\n");
}

const char *report_page(struct arena *arena, const struct segmentation_report *report)
{
	_cleanup_arena_ struct arena scratch = {};
	struct memory_stream stream;
	const struct page page = {memory_stream_open(&stream), &scratch, report,
				  arena_new(&scratch, size_t, report->cells.nr)};
	const struct page_paths paths = find_paths(&page);

	html(&page,
	     "<!DOCTYPE html>\n<html lang=en><head><meta charset=utf-8>\n"
	     "<meta http-equiv=Content-Security-Policy "
	     "content=\"default-src 'none'; style-src 'unsafe-inline'\">\n"
	     "<meta name=viewport content=\"width=device-width, initial-scale=1\">\n"
	     "<title>Segmentation report, %s</title>\n<style>\n",
	     page_time(&page, report->time));
	fputs(report_style, page.out);
	html(&page, "</style></head><body><article>\n");
	write_summary(&page);
	write_matrix(&page);
	if (report->since && report->file)
		write_draft_changes(&page);
	if (!report->of_tenant)
		write_assertions(&page);
	write_exposed_vms(&page);
	write_paths(&page, &paths);
	explain_doubts(&page);
	write_quoted_rules(&page);
	if (report->since) {
		write_unused_rules(&page);
		write_changes(&page);
	}
	write_zones(&page);
	write_method(&page);
	html(&page, "<footer>Written by dfw %s</footer></article></body></html>\n", DFW_VERSION);
	return memory_stream_close(&stream, arena);
}
