// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "addr.h"
#include "ask.h"
#include "ctl/cli/instance.h"
#include "json.h"
#include "ctl/cli/output.h"
#include "policy_ends.h"
#include "api/ops/rule_names.h"
#include "api/pins/view.h"
#include "api/pins/view_json.h"

struct ends_search {
	const struct invocation *call;
	const struct policy_world *world;
	void (*each)(void *data, const json_t *flow);
	void *data;
	/* For the search on this host. */
	const char *vport;
	struct rule_names names;
	const char *named;
};

/* ---- This host ------------------------------------------------------------------------------- */

static int take_searched_flow(const struct view_flow *flow, void *data)
{
	struct ends_search *search = data;
	_cleanup_json_ json_t *json = flow_to_json(
		flow, search->vport,
		rule_name(&search->names, search->named, flow->flow.rule, flow->flow.generation));

	if (!json)
		return -ENOMEM;
	search->each(search->data, json);
	return 0;
}

static enum exit_status search_here(struct ends_search *search)
{
	const char *instance = search->call->instance;
	struct flow_filter all = {};
	char **vports = NULL;
	size_t nr = 0;
	int r = view_vports(instance, &vports, &nr);

	search->names.instance = instance;
	for (size_t i = 0; i < nr && r >= 0; i++) {
		search->vport = vports[i];
		search->named = vports[i];
		r = view_flows(instance, vports[i], &all, take_searched_flow, search);
		r = r == -ENOENT ? 0 : r; /* the vport has just gone */
	}
	names_free(vports, nr);
	rule_names_close(&search->names);
	if (r < 0 && r != -ENOENT)
		complain("%s: cannot read the living flows: %s", search->call->command->name,
			 strerror(-r));
	return r < 0 && r != -ENOENT ? EXIT_FAILED : EXIT_DONE;
}

/* ---- All hosts ------------------------------------------------------------------------------- */

static void take_search_answer(struct ends_search *search, const json_t *answer)
{
	const json_t *found = json_object_get(answer, "answer");
	json_t *flow;
	size_t i;

	json_array_foreach (json_object_get(found, "flows"), i, flow)
		search->each(search->data, flow);
}

/* A host's answer holds a limited number of flows. If it has more, ask vport by vport. */
static enum exit_status search_vports(struct ends_search *search, const json_t *answer)
{
	const char *host = json_text(answer, "host");
	enum exit_status status = EXIT_DONE;

	for (size_t i = 0; i < search->world->nr && status == EXIT_DONE; i++) {
		const char *vport = search->world->vports[i].name;
		_cleanup_json_ json_t *answers = NULL;

		status = ask_hosts(search->call, host, "flow-find",
				   json_pack("{s:s}", "vport", vport), &answers);
		if (answers)
			take_search_answer(search, json_array_get(answers, 0));
	}
	return status;
}

static enum exit_status search_hosts(struct ends_search *search)
{
	_cleanup_json_ json_t *answers = NULL;
	enum exit_status status = ask_hosts(search->call, NULL, "flow-find", NULL, &answers);
	const json_t *answer;
	size_t i;

	json_array_foreach (answers, i, answer) {
		const json_t *more = json_object_get(json_object_get(answer, "answer"), "more");

		if (!json_is_true(more))
			take_search_answer(search, answer);
		else if (search_vports(search, answer) != EXIT_DONE)
			status = EXIT_FAILED;
	}
	return status;
}

enum exit_status flows_each(const struct invocation *call, const struct policy_world *world,
			    void (*each)(void *data, const json_t *flow), void *data)
{
	struct ends_search search = {.call = call, .world = world, .each = each, .data = data};

	return in_cluster(call->instance) ? search_hosts(&search) : search_here(&search);
}
