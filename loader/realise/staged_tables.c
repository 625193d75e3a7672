// SPDX-License-Identifier: GPL-2.0
/* Loads a staged policy, or that of a dry run, into the kernel beside the active one.
 *
 * A dry run loads a policy only briefly, to find the flows that it would end. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <bpf/bpf.h>
#include <bpf/libbpf.h>

#include "loader/state/vports.h"
#include "loader/realise/staged_tables.h"
#include "bpf/dfw_judge.skel.h"
#include "loader/kernel/maps.h"
#include "libdfw/pins/view.h"
#include "libdfw/pins/view_pins.h"
#include "common/base/log.h"
#include "loader/realise/revision.h"

/* ---- Tables ---------------------------------------------------------------------------------- */

/* `rulesets` gets the kernel's index of each compiled rule set. */
static int make_tables(struct realised *realised, const struct compiled *compiled,
		       uint32_t *rulesets)
{
	_cleanup_outer_batch_ struct outer_batch batch = {};
	struct index_use use;
	uint32_t tables = 0;
	int r = install_find_use(realised, &use);

	if (r == 0)
		r = install_new_tables(realised->object, compiled, &use, &batch, &tables);
	for (size_t i = 0; i < compiled->nr_rulesets && r == 0; i++) {
		struct row_maps maps = {-1, -1};

		r = install_new_ruleset(realised, &compiled->rulesets[i], tables, &use, &batch,
					&rulesets[i], &maps);
		row_maps_close(&maps);
	}
	if (r != 0)
		return r;
	return outer_batch_put(&batch);
}

/* ---- Vports ---------------------------------------------------------------------------------- */

/* Makes the config that an apply of the policy would give the vport. */
static int future_config(const struct staged_tables *tables, const struct vport *vport,
			 struct dfw_vport_config *config)
{
	struct installed_vport future = {.config = vport->config};
	int r;

	future.config.flags &=
		~(uint32_t)(DFW_VPORT_EXPECTS | DFW_VPORT_NAMES | DFW_VPORT_GUARDS_DNS |
			    DFW_VPORT_HAS_RESOLVER | DFW_VPORT_NEEDS_RESOLVER);
	future.config.hits_count = 0;
	spec_take_profile(vport->spec, &tables->of_slot[vport->slot]->profile, &future.config);
	r = install_fill_rules(tables->compiled, tables->rulesets, tables->of_slot[vport->slot],
			       &future);
	free(future.rules);
	if (future.config.rules_hash != vport->config.rules_hash)
		future.config.rules_generation = UINT32_MAX;
	*config = future.config;
	return r;
}

static int set_staged_policy(const struct object *object, struct vport *vport,
			     const struct staged_tables *tables)
{
	struct dfw_staged_policy staged = {};
	struct dfw_vport_config config;
	int r;

	if (!tables->of_slot[vport->slot])
		return switches_set(object, vport, 0, DFW_VPORT_STAGED_POLICY);
	r = future_config(tables, vport, &config);
	if (r < 0)
		return r;
	memcpy(staged.ruleset, config.ruleset, sizeof(staged.ruleset));
	staged.flags = config.flags;
	r = map_put(object->staged_rulesets, &vport->slot, &staged);
	if (r < 0)
		return r;
	return switches_set(object, vport, DFW_VPORT_STAGED_POLICY, 0);
}

/* Makes the next realise_tidy free the tables that are now unused. */
static void leave_previous(struct realised *realised)
{
	realised->untidy = true;
	realised->unwatched = false;
}

int staged_tables_load(struct realised *realised, const struct policy *policy,
		       const struct policy_vport *vports, size_t nr, struct staged_tables *tables,
		       struct policy_errors *errors)
{
	int r = realised_compile(realised, policy, vports, nr, &tables->compiled, errors);

	if (r < 0)
		return r;
	tables->of_slot = calloc(DFW_MAX_VPORTS, sizeof(const struct compiled_vport *));
	tables->rulesets = calloc(tables->compiled->nr_rulesets + 1, sizeof(*tables->rulesets));
	r = tables->of_slot && tables->rulesets ? realise_tidy(realised) : -ENOMEM;
	for (size_t i = 0; i < tables->compiled->nr_vports && r == 0; i++) {
		const struct compiled_vport *compiled = &tables->compiled->vports[i];

		tables->of_slot[vports_find(realised->vports, vports[compiled->vport].name)->slot] =
			compiled;
	}
	if (r == 0 && tables->compiled->nr_vports)
		r = make_tables(realised, tables->compiled, tables->rulesets);
	leave_previous(realised);
	if (r < 0)
		return fail_errno(r, "cannot load the policy beside the active one");
	return 0;
}

void staged_tables_free(struct staged_tables *tables)
{
	compiled_free(tables->compiled);
	free(tables->of_slot);
	free(tables->rulesets);
	*tables = (struct staged_tables){};
}

int staged_tables_put(struct realised *realised, const struct staged_tables *tables)
{
	int r = 0;

	/* Create the entries for the totals first, so that overflows are counted even if the map is
	 * full. */
	for (uint16_t i = 0; i < DFW_DIFFERENCE_TOTALS; i++)
		bpf_map_update_elem(realised->object->disagreements,
				    &(struct dfw_difference_key){.slot = i},
				    &(struct dfw_difference){}, BPF_NOEXIST);
	for (size_t i = 0; i < realised->vports->nr && r == 0; i++)
		r = set_staged_policy(realised->object, realised->vports->list[i], tables);
	if (r < 0)
		return fail_errno(r, "cannot put the staged policy into the kernel");
	return 0;
}

int staged_tables_end(struct realised *realised)
{
	int r = 0;

	for (size_t i = 0; i < realised->vports->nr; i++) {
		int ended = switches_set(realised->object, realised->vports->list[i], 0,
					 DFW_VPORT_STAGED_POLICY);

		if (r >= 0)
			r = ended;
	}
	leave_previous(realised);
	return r;
}

/* ---- Active flows ---------------------------------------------------------------------------- */

static inline void destroy_judge(struct dfw_judge **judge)
{
	dfw_judge__destroy(*judge);
}
#define _cleanup_judge_ _cleanup_(destroy_judge)

/* Whether the program that evaluates flows shares this map with the datapath. It has private copies
 * of the maps that it writes. */
static bool is_shared(const char *name)
{
	return strcmp(name, "packets") != 0 && strcmp(name, "queries") != 0 &&
	       strcmp(name, "decisions") != 0 && strcmp(name, "living") != 0 &&
	       strcmp(name, "hellos") != 0 && strcmp(name, "host_names") != 0;
}

static int load_judge(const struct object *object, struct dfw_judge **loaded)
{
	struct dfw_judge *judge = dfw_judge__open();
	int r;

	if (!judge)
		return -errno;
	*loaded = judge;
	object_keep_secret(object, judge->rodata->flow_hash_secret);
	r = object_share_maps(object, judge->obj, is_shared);
	if (r != 0)
		return r;
	return dfw_judge__load(judge);
}

struct judging {
	const struct object *object;
	const struct staged_tables *tables;
	struct dfw_judge **judge;	/* NULL until a flow needs it: loading takes long */
	const struct vport *configured; /* the vport whose config the program has */
	const struct vport *vport;
	void (*each)(void *data, const struct vport *vport, const struct view_flow *flow,
		     union dfw_judge_verdict verdict);
	void *data;
};

static int prepare_judge(struct judging *judging)
{
	struct dfw_judge_request request = {};
	int r = 0;

	if (judging->configured == judging->vport)
		return 0;
	if (!*judging->judge)
		r = load_judge(judging->object, judging->judge);
	if (r == 0)
		r = future_config(judging->tables, judging->vport, &request.config);
	if (r < 0)
		return r;
	judging->configured = judging->vport;
	return map_put(bpf_map__fd((*judging->judge)->maps.living), ONLY_KEY, &request);
}

/* Evaluates the flow as if its reply packets had these match fields; see dfw_fields_word(). */
static int run_judge(const struct judging *judging, const struct view_flow *flow, uint32_t packed,
		     union dfw_judge_verdict *verdict)
{
	const struct dfw_judge_query query = {{flow->key, flow->flow}, dfw_fields_word(packed)};
	int r = program_run(bpf_program__fd((*judging->judge)->progs.dfw_judge), &query,
			    sizeof(query), &verdict->word);

	if (r == 0 && verdict->reason == DFW_REASON_INTERNAL)
		return -EIO;
	return r;
}

static uint32_t class_of_fields(const struct compiled *compiled, uint32_t packed, uint16_t vlan)
{
	const uint32_t value = DFW_L4_FIELDS + dfw_fields_value(dfw_fields_word(packed), vlan);

	return compiled->l4[value / DFW_L4_BLOCK].classes[value % DFW_L4_BLOCK];
}

/* Evaluates a flow under the loaded policy. The match fields of its replies are unknown, so if a
 * rule must allow the replies, this tries all values that the policy distinguishes. */
static int judge_flow(const struct view_flow *flow, void *data)
{
	struct judging *judging = data;
	union dfw_judge_verdict verdict = {}, other = {};
	int r = prepare_judge(judging);
	bool may_stay;

	if (r == 0)
		r = run_judge(judging, flow, 0, &verdict);
	may_stay = verdict.reason == DFW_REASON_PASSED;
	for (uint32_t i = 1; r == 0 && verdict.of_answers && i < 1U << DFW_FIELD_BITS; i++) {
		if (class_of_fields(judging->tables->compiled, i, flow->key.vlan) ==
		    class_of_fields(judging->tables->compiled, i - 1, flow->key.vlan))
			continue;
		r = run_judge(judging, flow, i, &other);
		may_stay |= other.reason == DFW_REASON_PASSED;
		if (verdict.reason == DFW_REASON_PASSED)
			verdict = other;
	}
	verdict.uncertain = may_stay;
	if (r == 0 && verdict.reason != DFW_REASON_PASSED)
		judging->each(judging->data, judging->vport, flow, verdict);
	return r;
}

int staged_tables_judge(const struct realised *realised, const struct staged_tables *tables,
			void (*each)(void *data, const struct vport *vport,
				     const struct view_flow *flow, union dfw_judge_verdict verdict),
			void *data)
{
	_cleanup_judge_ struct dfw_judge *judge = NULL;
	struct judging judging = {realised->object, tables, &judge, .each = each, .data = data};
	_cleanup_dict_ struct string_set with_flows = {};
	const bool skips_idle = vports_with_flows(realised->instance->name, &with_flows) == 0;
	int r = 0;

	for (size_t i = 0; i < realised->vports->nr && r == 0; i++) {
		judging.vport = realised->vports->list[i];
		/* A vport that is blocked for a migration has only copies of another host's
		 * flows. */
		if (!tables->of_slot[judging.vport->slot] ||
		    judging.vport->config.flags & DFW_VPORT_HELD)
			continue;
		if (skips_idle && !dict_has(&with_flows, judging.vport->spec->name))
			continue;
		r = view_flows(realised->instance->name, judging.vport->spec->name, NULL,
			       judge_flow, &judging);
	}
	if (r < 0)
		return fail_errno(r, "cannot check the active flows against the policy");
	return 0;
}

/* ---- Differences ----------------------------------------------------------------------------- */

int staged_tables_forget(const struct object *object, const uint16_t *slot)
{
	int map = object->disagreements;
	struct dfw_difference_key key, next;
	int r = bpf_map_get_next_key(map, NULL, &next);

	while (r == 0) {
		key = next;
		r = bpf_map_get_next_key(map, &key, &next);
		if (key.before && (!slot || key.slot == *slot))
			map_remove(map, &key);
		else if (!slot)
			map_put(map, &key, &(struct dfw_difference){});
	}
	if (r == -ENOENT)
		return 0;
	return r;
}
