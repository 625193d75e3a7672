// SPDX-License-Identifier: GPL-2.0
/* The operation flow-history: queries the flow log of each host (see loader/flowlog/), and checks
 * the reports, since a compromised host could invent traffic to get rules suggested.
 *
 * A report consists of rows, each the sum of the flows between two endpoints ("ends") for one
 * service. */
#include "ops/flows/flow_log.h"

#include "common/base/addr.h"
#include "libdfw/model/vports/tag_label.h"
#include "libdfw/model/vports/vm_selector.h"
#include "libdfw/pins/view.h"
#include "common/base/dict.h"
#include "ops/flows/filter.h"
#include "common/base/hash_table.h"
#include "ops/rpc/instance.h"

#define DEFAULT_RETENTION_S (30 * 86400LL) /* the default of dfwd's setting history-days */
#define API_DEFAULT_ROWS    10000
#define SHORTEST_PERIOD_S   300
#define HOST_TIMEOUT_MS	    15000

constexpr size_t HOST_PAGES_MAX = 256;
constexpr size_t API_ROWS_MAX = 100000; /* a call of the API has little memory */
constexpr size_t API_PAGE_ROWS = 20000;
/* The first pages of all hosts come at once, and dfwsyncd takes at most 32 MiB of them. */
constexpr uint32_t FIRST_PAGES_BYTES = 24 << 20;
constexpr uint32_t API_PAGE_BYTES = 8 << 20;

/* ---- The hosts' reports ---------------------------------------------------------------------- */

/* Returns the end at which the reporting host has seen the traffic. */
static const struct traffic_end *reporting_end(const struct reported_row *row)
{
	return row->side == DFW_IN ? &row->path.to : &row->path.from;
}

static bool sums_by_tag_key(const char *sum_by)
{
	return strncmp(sum_by, "tag:", 4) == 0 && sum_by[4];
}

static bool is_possible_end(const struct traffic_end *end, const char *sum_by)
{
	switch (end->kind) {
	case END_KIND_VPORT:
		return end->inside;
	case END_KIND_TAG:
		return end->inside && sums_by_tag_key(sum_by);
	case END_KIND_GROUP:
		return !end->inside || streq(sum_by, "group");
	default:
		return !end->inside;
	}
}

static bool is_possible_destination(const struct traffic_path *path)
{
	struct dfw_addr address;

	if (!path->dst)
		return !path->multicast;
	if (addr_parse(path->dst, &address) < 0)
		return false;
	return !path->multicast || is_multicast_address(&address) ||
	       may_be_broadcast(&address, protocol_parse(path->proto));
}

/* Whether the row is consistent enough to come from a correctly working host. */
static bool is_possible_row(const struct reported_row *row, const char *sum_by)
{
	if (row->flows < 0 || row->bytes < 0 || row->first < 0 || row->last < 0)
		return false;
	if (protocol_parse(row->path.proto) < 0 || !reporting_end(row)->inside)
		return false;
	if (!is_possible_destination(&row->path))
		return false;
	return is_possible_end(&row->path.from, sum_by) && is_possible_end(&row->path.to, sum_by);
}

/* Adds the rows of one host's report, and counts those that it refuses. */
static void add_reported_rows(struct arena *arena, struct gathered_log *log,
			      struct host_report *reporter, const json_t *rows)
{
	const json_t *json;
	size_t i;

	json_array_foreach (rows, i, json) {
		struct reported_row row;

		if (record_decode(reported_row, json, arena, &row) < 0 ||
		    !is_possible_row(&row, log->sum_by)) {
			reporter->refused++;
			continue;
		}
		/* dfwd does not know the name of its own host, and writes "". */
		if (streq(row.path.from.host, ""))
			row.path.from.host = reporter->host;
		if (streq(row.path.to.host, ""))
			row.path.to.host = reporter->host;
		*list_push(arena, &log->rows) =
			(struct gathered_row){.row = row, .reporter = reporter};
	}
}

/* For sum_by "tag", each host picks the tag key by which it groups vports. Prefer this host's key,
 * or one faulty host could make the reports of all others unusable. */
static const char *choose_sum_by(const char *instance, struct arena *arena,
				 const struct host_flow_log_answers *answers)
{
	_cleanup_free_ char *own = own_host_name(instance);
	const char *chosen = nullptr;

	list_for_each (answer, answers) {
		_cleanup_json_ json_t *json = nullptr;
		struct flow_log_report report;

		if (chosen && !streq(answer->origin.host, own))
			continue;
		json = json_loads(answer->result->text, 0, nullptr);
		if (record_decode(flow_log_report, json, arena, &report) == 0)
			chosen = report.sum_by;
	}
	return string_or(chosen, "vport");
}

/* Decodes a page into *report, and adds its rows. Returns false if the page is unusable. */
static bool add_page(const struct dfw_context *context, struct arena *arena,
		     struct gathered_log *log, struct host_report *reporter, const char *text,
		     struct flow_log_report *report)
{
	_cleanup_json_ json_t *json = json_loads(text, 0, nullptr);

	if (record_decode(flow_log_report, json, arena, report) < 0) {
		reply_lacks(context, reporter->host, "its answer is not understood");
		return false;
	}
	if (!streq(report->sum_by, log->sum_by)) {
		reply_lacks(context, reporter->host,
			    "knows other tags, and has chosen another key: try again");
		return false;
	}
	add_reported_rows(arena, log, reporter, json_object_get(json, "rows"));
	return true;
}

struct gathered_log unpack_reports(const struct dfw_context *context, struct arena *arena,
				   const char *sum_by, const struct host_flow_log_answers *answers)
{
	struct gathered_log log = {.sum_by = sum_by};

	if (streq(sum_by, "tag"))
		log.sum_by = choose_sum_by(context->instance, arena, answers);
	list_for_each (answer, answers) {
		struct host_report *reporter = arena_new(arena, struct host_report, 1);

		if (answer->origin.host)
			reporter->host = arena_strdup(arena, answer->origin.host);
		if (!add_page(context, arena, &log, reporter, answer->result->text,
			      &reporter->report))
			continue;
		if (reporter->report.keys.nr)
			log.keys = reporter->report.keys;
		*list_push(arena, &log.hosts) = reporter;
	}
	failure_forget();
	return log;
}

/* Adds the next page of a host's report. Returns false if it cannot be had. */
static bool add_next_page(const struct dfw_context *context, struct arena *arena,
			  struct flow_log_request request, struct gathered_log *log,
			  struct host_report *reporter)
{
	const struct dfw_context there =
		context_at(context, &(struct answer_origin){.host = reporter->host});
	_cleanup_arena_ struct arena scratch = {};
	struct flow_log_report report;
	struct packed_report page;
	int r;

	request.query.page = SOME_I64(reporter->report.next_page);
	r = operation_invoke(host_flow_log, &there, &scratch, &request, &page);
	if (r < 0)
		reply_lacks(context, reporter->host, failure_text(r));
	if (r < 0 || !add_page(context, arena, log, reporter, page.text, &report))
		return false;
	reporter->report.more = MAX(reporter->report.more, report.more);
	reporter->report.next_page = report.next_page;
	return true;
}

static void add_further_pages(const struct dfw_context *context, struct arena *arena,
			      const struct flow_log_request *request, struct gathered_log *log,
			      struct host_report *reporter)
{
	for (size_t i = 0; reporter->report.next_page && i < HOST_PAGES_MAX; i++) {
		if (context->user && log->rows.nr >= API_ROWS_MAX)
			break;
		if (!add_next_page(context, arena, *request, log, reporter))
			break;
	}
	failure_forget();
	if (reporter->report.next_page && !reporter->report.more)
		reporter->report.more = 1;
}

/* Returns the host whose rows end at the lowest place, or NULL if all have sent their last. */
static struct host_report *least_advanced(const struct gathered_log *log)
{
	struct host_report *least = nullptr;

	list_for_each (host, &log->hosts) {
		const uint32_t next = (*host)->report.next_page;

		if (next && (!least || next < least->report.next_page))
			least = *host;
	}
	return least;
}

/* Makes the caller's page of the places for which all hosts have sent their rows. */
static void complete_page(const struct dfw_context *context, struct arena *arena,
			  const struct flow_log_request *request, struct gathered_log *log)
{
	struct host_report *least = least_advanced(log);
	size_t kept = 0;

	for (size_t i = 0; least && log->rows.nr < API_PAGE_ROWS && i < HOST_PAGES_MAX; i++) {
		if (!add_next_page(context, arena, *request, log, least))
			least->report.next_page = 0;
		least = least_advanced(log);
	}
	failure_forget();
	if (least)
		log->next_page = least->report.next_page;
	list_for_each (gathered, &log->rows) {
		const uint32_t place = flow_log_place(&gathered->row.path);

		if (place >= request->query.page.value && (!least || place < log->next_page))
			log->rows.items[kept++] = *gathered;
	}
	log->rows.nr = kept;
}

/* ---- Rows about the vports of other hosts ---------------------------------------------------- */

/* Returns the vport at which another host claims to have seen the row. Returns NULL if that cannot
 * be checked, as for a tag or a deleted vport, or if the row is from the host `own`. */
static const char *vport_to_check(const struct gathered_row *gathered, const char *own)
{
	const struct traffic_end *end = reporting_end(&gathered->row);

	if (streq(gathered->reporter->host, own))
		return NULL;
	if (end->kind != END_KIND_VPORT || end->gone || gathered->row.recreated)
		return NULL;
	return end->name;
}

/* Asks this host's dfwd on which hosts the rows' vports have been. Returns a table of struct
 * vport_origin_list by vport name. If dfwd is down, the lists are empty; the reply then already
 * reports this host as missing. */
static struct hash_table find_origins(const char *instance, struct arena *arena,
				      const struct gathered_rows *rows, const char *own)
{
	const struct dfw_context context = {.instance = instance,
					    .reply = arena_take_json(arena, json_object())};
	struct vport_origin_arguments asked = {};
	struct vport_origin_list origins = {};
	struct hash_table by_vport = {};

	list_for_each (row, rows) {
		const char *vport = vport_to_check(row, own);

		if (!vport || hash_table_find_name(&by_vport, vport))
			continue;
		hash_table_add_name(arena, &by_vport, vport,
				    arena_new(arena, struct vport_origin_list, 1));
		*list_push(arena, &asked.vports) = vport;
	}
	if (asked.vports.nr && operation_invoke(first_hosts, &context, arena, &asked, &origins) < 0)
		failure_forget();
	list_for_each (origin, &origins) {
		struct vport_origin_list *list = hash_table_find_name(&by_vport, origin->vport);

		if (list)
			*list_push(arena, list) = *origin;
	}
	return by_vport;
}

static bool may_have_been_on(const struct vport_origin_list *origins, const char *host)
{
	list_for_each (origin, origins)
		if (!origin->host || streq(origin->host, host))
			return true;
	return origins->nr == 0;
}

/* Removes and counts the rows that a host reports about a vport that it has never had. */
static void refuse_foreign_rows(const char *instance, struct gathered_rows *rows)
{
	_cleanup_free_ char *own = own_host_name(instance);
	_cleanup_arena_ struct arena scratch = {};
	const struct hash_table origins = find_origins(instance, &scratch, rows, own);
	size_t kept = 0;

	list_for_each (row, rows) {
		const char *vport = vport_to_check(row, own);

		if (!vport ||
		    may_have_been_on(hash_table_find_name(&origins, vport), row->reporter->host))
			rows->items[kept++] = *row;
		else
			row->reporter->refused++;
	}
	rows->nr = kept;
}

/* ---- Gathering ------------------------------------------------------------------------------- */

static size_t count_keys(const char *sum_by)
{
	size_t nr = 1;

	for (const char *c = sum_by; *c; c++)
		if (*c == ',')
			nr++;
	return nr;
}

/* Returns 0, or -EINVAL by fail() for a wrong value. */
static int check_query(const struct flow_log_arguments *query)
{
	const char *sum_by = string_or(query->selection.sum_by, "vport");
	const char *const ends[] = {query->addr, query->from, query->to};
	struct dfw_addr address;
	uint32_t bits;

	if (!streq(sum_by, "vport") && !streq(sum_by, "tag") && !streq(sum_by, "group") &&
	    !sums_by_tag_key(sum_by))
		return fail_invalid("\"%s\" is not one of vport, tag, tag:KEY and group", sum_by);
	if (count_keys(sum_by) > MAX_LABEL_KEYS)
		return fail_invalid("at most %d tag keys can be combined", MAX_LABEL_KEYS);
	for (size_t i = 0; i < ARRAY_SIZE(ends); i++)
		if (ends[i] && !vport_name_valid(ends[i]) && !name_is_machine(ends[i]) &&
		    vm_selector_is_name(ends[i]) && prefix_parse(ends[i], &address, &bits) < 0)
			return fail_invalid("\"%s\" is not a vport, address or prefix", ends[i]);
	if (query->proto && protocol_parse(query->proto) < 0)
		return fail_invalid("\"%s\" is not a protocol", query->proto);
	if (query->page.value < 0 || query->page.value > UINT32_MAX)
		return fail_invalid("page must be 0, or the next_page of a result");
	if (query->step_s % SHORTEST_PERIOD_S)
		return fail_invalid("step_s must be a multiple of %d", SHORTEST_PERIOD_S);
	return 0;
}

static bool has_selector(const struct dfw_context *context, const struct flow_log_arguments *query)
{
	return filter_end_selects(context->instance, query->addr) ||
	       filter_end_selects(context->instance, query->from) ||
	       filter_end_selects(context->instance, query->to);
}

int gather_flow_log(const struct dfw_context *context, struct arena *arena,
		    const struct flow_log_request *request, int64_t least_s,
		    struct gathered_log *log)
{
	const struct flow_log_selection *selection = &request->query.selection;
	_cleanup_arena_ struct arena scratch = {};
	const bool is_paged = request->query.page.set;
	struct flow_log_request first = *request;
	struct host_flow_log_answers answers;
	int r;

	*log = (struct gathered_log){};
	r = check_query(&request->query);
	if (r < 0)
		return r;
	first.query.page.set = true;
	first.shared_bytes = is_paged ? API_PAGE_BYTES : FIRST_PAGES_BYTES;
	r = operation_gather(host_flow_log, context, &scratch, &first, &answers);
	if (r < 0)
		return r;
	reply_needs_all_hosts(context);
	*log = unpack_reports(context, arena, string_or(selection->sum_by, "vport"), &answers);
	arena_free(&scratch);
	if (is_paged)
		complete_page(context, arena, request, log);
	list_for_each (reporter, &log->hosts) {
		if (!is_paged)
			add_further_pages(context, arena, request, log, *reporter);
		log->more += (*reporter)->report.more;
		log->gone += (*reporter)->report.gone;
	}
	refuse_foreign_rows(context->instance, &log->rows);

	if (selection->ago_ms)
		least_s = (int64_t)(selection->ago_ms / 1000);
	describe_coverage(context, arena, log, least_s);
	if (!context->local && !context->host)
		describe_removed_hosts(context->instance, arena, &log->coverage,
				       least_s ? least_s : DEFAULT_RETENTION_S);
	list_for_each (reporter, &log->hosts) {
		const char *host = string_or((*reporter)->host, "localhost");

		if ((*reporter)->report.more)
			reply_lacks(context, host,
				    "has sent only some rows of its flow log: narrow the search");
		if (!(*reporter)->report.knows_selectors && has_selector(context, &request->query))
			reply_lacks(context, host, "runs release 0.9: name a vport or an address");
	}
	return 0;
}

/* ---- The traffic near some vports ------------------------------------------------------------ */

/* Gathers again, unless `ends` are those of the last time. */
static int gather_near_ends(const struct dfw_context *context, struct arena *arena,
			    struct flow_log_request *request, const struct string_set *ends,
			    int64_t least_s, struct gathered_log *log)
{
	struct string_list *names = &request->query.selection.ends;

	if (log->hosts.nr && (!request->near_ends || names->nr == dict_size(ends)))
		return 0;
	*names = dict_sorted_keys(arena, ends);
	request->near_ends = filter_names_fit(names);
	if (!request->near_ends)
		*names = (struct string_list){};
	return gather_flow_log(context, arena, request, least_s, log);
}

/* Adds the senders that have denied their own traffic to `vports`. */
static void add_senders(const struct gathered_rows *rows, const struct string_set *vports,
			struct string_set *ends)
{
	list_for_each (gathered, rows) {
		const struct reported_row *row = &gathered->row;
		const bool is_denied = row->verdict == TRAFFIC_DENIED && row->side == DFW_OUT;

		if (is_denied && dict_has(vports, row->path.to.name))
			string_set_add(ends, row->path.from.name);
	}
}

/* An attempt is no sign of a scan if its target serves others on that port. */
static void add_denied_targets(const struct gathered_rows *rows, const struct string_set *senders,
			       struct string_set *ends)
{
	list_for_each (gathered, rows) {
		const struct traffic_path *path = &gathered->row.path;

		if (gathered->row.verdict == TRAFFIC_DENIED && path->to.inside &&
		    dict_has(senders, path->from.name))
			string_set_add(ends, path->to.name);
	}
}

/* Release 0.9 reads each end as a vport's name, and so omits the traffic of DELETED_VPORTS. */
static bool all_know_selectors(const struct gathered_log *log)
{
	list_for_each (host, &log->hosts)
		if (!(*host)->report.knows_selectors)
			return false;
	return true;
}

int gather_flow_log_near(const struct dfw_context *context, struct arena *arena,
			 const struct flow_log_request *request, const struct string_list *vports,
			 int64_t least_s, struct gathered_log *log)
{
	_cleanup_dict_ struct string_set chosen = {}, senders = {}, ends = {};
	struct flow_log_request near = *request;
	int r;

	if (!vports)
		return gather_flow_log(context, arena, request, least_s, log);
	*log = (struct gathered_log){};
	list_for_each (name, vports) {
		string_set_add(&chosen, *name);
		string_set_add(&senders, *name);
		string_set_add(&ends, *name);
	}
	r = gather_near_ends(context, arena, &near, &ends, least_s, log);
	if (r < 0)
		return r;
	if (near.near_ends && dict_has(&chosen, DELETED_VPORTS) && !all_know_selectors(log))
		return gather_flow_log(context, arena, request, least_s, log);
	add_senders(&log->rows, &chosen, &senders);
	add_senders(&log->rows, &chosen, &ends);
	r = gather_near_ends(context, arena, &near, &ends, least_s, log);
	if (r < 0)
		return r;
	add_denied_targets(&log->rows, &senders, &ends);
	return gather_near_ends(context, arena, &near, &ends, least_s, log);
}

/* ---- flow-history ---------------------------------------------------------------------------- */

/* Whether the end is one of these vports. A deleted vport never is, since its name may now belong
 * to a different vport. */
static bool is_among(const struct string_set *vports, const struct traffic_end *end)
{
	return end->kind == END_KIND_VPORT && !end->gone && dict_has(vports, end->name);
}

void keep_rows_at(const struct string_list *names, struct gathered_rows *rows)
{
	_cleanup_dict_ struct string_set vports = {};
	size_t kept = 0;

	list_for_each (name, names)
		string_set_add(&vports, *name);
	list_for_each (gathered, rows) {
		struct traffic_path *path = &gathered->row.path;
		struct traffic_end *peer = gathered->row.side == DFW_IN ? &path->from : &path->to;

		if (!is_among(&vports, reporting_end(&gathered->row)))
			continue;
		if (peer->inside && !is_among(&vports, peer))
			*peer = OTHER_VPORTS;
		if (!path->to.inside && !path->multicast)
			path->dst = NULL;
		rows->items[kept++] = *gathered;
	}
	rows->nr = kept;
}

/* Keeps the rows to a service of naming_service(), or all if that is NULL. */
static void keep_rows_to(const struct policy *service, struct gathered_rows *rows)
{
	size_t kept = 0;

	list_for_each (gathered, rows) {
		const struct traffic_path *path = &gathered->row.path;
		const struct policy_packet packet = {.protocol =
							     (uint8_t)protocol_parse(path->proto),
						     .destination_port = path->dport,
						     .icmp_type = (uint8_t)path->icmp_type.value};

		if (!service || policy_rule_serves(service, SERVICE_RULE, &packet))
			rows->items[kept++] = *gathered;
	}
	rows->nr = kept;
}

int read_flow_log_near(const struct dfw_context *context, struct arena *arena,
		       const struct flow_log_arguments *arguments, const struct string_list *vports,
		       int64_t least_s, struct flow_log_result *result)
{
	struct flow_log_request request = {.query = *arguments};
	/* Pages would tell the vports apart that `at` hides. */
	const bool is_paged = arguments->page.set && !arguments->at;
	const size_t default_limit = context->user && !is_paged ? API_DEFAULT_ROWS : SIZE_MAX;
	const size_t limit = arguments->limit ? arguments->limit : default_limit;
	const struct filter_arguments asked = {.port = arguments->port,
					       .service = arguments->service};
	_cleanup_filter_ struct filter services = {};
	struct gathered_log log;
	int r = filter_read(context->instance, &asked, &services);

	if (r < 0)
		return r;
	if (!is_paged)
		request.query.page = (struct optional_i64){};
	/* The list may be long, and the hosts only need to know that there is one. */
	if (arguments->at)
		request.query.at = arena_new(arena, struct string_list, 1);
	r = gather_flow_log_near(context, arena, &request, vports, least_s, &log);
	if (r < 0)
		return r;
	keep_rows_to(services.port, &log.rows);
	keep_rows_to(services.service, &log.rows);
	if (arguments->at)
		keep_rows_at(arguments->at, &log.rows);
	*result = (struct flow_log_result){
		.sum_by = log.sum_by,
		.keys = log.keys,
		.more = log.more,
		.next_page = log.next_page,
		.coverage = log.coverage,
	};
	if (arguments->step_s)
		result->periods = count_periods(arena, &log.rows, arguments);
	else
		result->rows = join_flow_log(context->instance, arena, &log.rows,
					     arguments->verdict, limit, &result->more);
	result->coverage.complete = !result->more && !result->coverage.notes.nr;
	return 0;
}

int read_flow_log(const struct dfw_context *context, struct arena *arena,
		  const struct flow_log_arguments *arguments, int64_t least_s,
		  struct flow_log_result *result)
{
	return read_flow_log_near(context, arena, arguments, nullptr, least_s, result);
}

static int list_flow_history(const struct dfw_context *context, struct arena *arena,
			     const struct flow_log_arguments *arguments,
			     struct flow_log_result *result)
{
	const struct filter_arguments ends = {.vport = arguments->vport,
					      .addr = arguments->addr,
					      .from = arguments->from,
					      .to = arguments->to};
	const int r = read_flow_log(context, arena, arguments, 0, result);

	if (r == 0)
		reply_lacks_removed_hosts(context, &result->coverage.hosts);
	if (r == 0 && result->more && arguments->page.set && !arguments->limit)
		reply_lacks_coded(context, "localhost", CODED(TRUNCATED),
				  "the API lists only some of the rows: narrow the search");
	/* A deleted vport has a history, so a name is wrong only if nothing was found. */
	if (r < 0 || result->rows.nr || result->periods.nr || result->next_page ||
	    arguments->page.value)
		return r;
	return filter_check_names(context->instance, &ends);
}
OPERATION_RUNS(flow_history, list_flow_history);

/* All hosts are asked even for one vport, since its logged flows stay on the old host when it
 * migrates. */
const struct operation operation_host_flow_log = {
	.name = "host-flow-log",
	.signature = signature_of_host_flow_log,
	.costly = true,
	.large_request = true,
	.route = ROUTE_ALL,
	.allowed_hosts = ANY_HOST,
	.runner = IN_DFWD,
	.timeout_ms = HOST_TIMEOUT_MS,
};

const struct operation operation_first_hosts = {
	.name = "first-hosts",
	.signature = signature_of_first_hosts,
	.runner = IN_DFWD,
};

const struct operation operation_flow_history = {
	.name = "flow-history",
	.help = "past and present traffic of all hosts, aggregated by endpoints and service",
	.signature = signature_of_flow_history,
	.run = stub_flow_history,
};
