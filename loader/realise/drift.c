// SPDX-License-Identifier: GPL-2.0
/* Finds drift: reads the kernel's maps back, and compares them with the compiled policy. */
#include <errno.h>
#include <inttypes.h>

#include "common/base/clock.h"
#include "loader/realise/drift.h"
#include "loader/realise/live.h"
#include "loader/kernel/maps.h"
#include "loader/state/vports.h"
#include "common/base/log.h"
#include "common/base/hash.h"
#include "loader/realise/realised.h"
#include "loader/realise/revision.h"
#include "libdfw/pins/view.h"
#include "libdfw/pins/view_device.h"

/* The hashes of a rule set. Many vports share one, so it is read only once. */
struct ruleset_hashes {
	const struct compiled_ruleset *ruleset; /* the expected rule set; NULL: not read yet */
	int r;
	uint64_t found, wanted;
};

struct drift {
	struct device_probe *probe; /* NULL: devices are not examined */
	struct realised *realised;
	const struct revision *revision;
	struct arena *arena;
	struct vport_drift_list *drifted;
	uint64_t found, wanted; /* hashes of the kernel's state and of the expected one */
	/* Skips checking dfwd's tables against the other hosts' vports. The kernel is still
	 * compared. */
	bool only_own;
	bool tables_differ;
	struct ruleset_hashes *rules, *rows; /* indexed by the rule set's index in the kernel */
};

/* Records a difference at the vport `name`, or with "*" at all vports. */
static void add_difference(const struct drift *drift, const char *name, const char *what)
{
	struct vport_drift *difference = list_push(drift->arena, drift->drifted);

	difference->vport = arena_strdup(drift->arena, name);
	difference->what = arena_strdup(drift->arena, what);
}

static void add_drift(const struct drift *drift, const struct vport *vport, const char *what)
{
	add_difference(drift, vport->spec->name, what);
}

/* Reads the kernel's map, not our copy. */
static int read_vport_config(const struct drift *drift, const struct vport *vport,
			     struct dfw_vport_config *config)
{
	const struct realised *realised = drift->realised;
	_cleanup_close_ int map = map_open_inner(realised->object->configs.fd,
						 bank_index(vport->slot, realised->revision.bank));

	if (map < 0)
		return map;
	return map_get(map, ONLY_KEY, config);
}

/* Sets *differ if the hashes differ, and adds them to the overall hashes. `r` is the result of
 * reading the map; a missing map counts as a difference. */
static int compare_hashes(struct drift *drift, int r, uint64_t found, uint64_t wanted, bool *differ)
{
	if (r < 0 && r != -ENOENT)
		return r;
	*differ |= r < 0 || found != wanted;
	drift->found = hash_word(drift->found, r < 0 ? 0 : found);
	drift->wanted = hash_word(drift->wanted, wanted);
	return 0;
}

static int compare_vport_rules(struct drift *drift, const struct vport *vport,
			       const struct dfw_vport_config *config,
			       const struct compiled_vport *wanted)
{
	const struct compiled *compiled = revision_tables(drift->revision);
	bool differ = false;
	int r = 0;

	for (int direction = 0; direction < DFW_DIRECTIONS && r == 0; direction++) {
		const struct compiled_ruleset *ruleset =
			&compiled->rulesets[wanted->ruleset[direction]];
		const uint32_t index = config->ruleset[direction];
		struct ruleset_hashes *hashes = &drift->rules[index];

		if (hashes->ruleset != ruleset) {
			hashes->ruleset = ruleset;
			hashes->wanted = compiled_ruleset_hash(ruleset);
			hashes->r = ruleset_hash(drift->realised->object, index, &hashes->found);
		}
		r = compare_hashes(drift, hashes->r, hashes->found, hashes->wanted, &differ);
	}
	if (differ)
		add_drift(drift, vport, "the rules differ");
	return r;
}

/* Compares the rule bitmaps (rows) in which packets are looked up. Their layout is known only while
 * dfwd has its copy of the active tables. */
static int compare_vport_rows(struct drift *drift, const struct vport *vport,
			      const struct dfw_vport_config *config,
			      const struct compiled_vport *wanted)
{
	const struct live *live = &drift->realised->live;
	bool differ = false;
	int r = 0;

	for (int direction = 0; direction < DFW_DIRECTIONS && r == 0; direction++) {
		const struct compiled_ruleset *ruleset =
			&live->compiled->rulesets[wanted->ruleset[direction]];
		const uint32_t index = config->ruleset[direction];
		struct ruleset_hashes *hashes = &drift->rows[index];

		if (hashes->ruleset != ruleset) {
			hashes->ruleset = ruleset;
			hashes->wanted = compiled_rows_hash(ruleset, live->tables);
			hashes->r =
				rows_hash(drift->realised->object, index, ruleset, &hashes->found);
		}
		r = compare_hashes(drift, hashes->r, hashes->found, hashes->wanted, &differ);
	}
	if (differ)
		add_drift(drift, vport, "the rows of its rules differ");
	if (drift->tables_differ)
		add_drift(drift, vport, "the classes of addresses or services differ");
	return r;
}

/* Compares the address and service tables, which all vports share. Also checks that dfwd's
 * incrementally updated list of vports equals one computed from scratch. */
static int compare_tables(struct drift *drift)
{
	const struct live *live = &drift->realised->live;
	const struct object *object = drift->realised->object;
	uint64_t found = 0, wanted = 0;
	int r = tables_hash(object, live->tables, live->compiled, &found);

	/* A change that is pending until the end of this event loop iteration is not drift. */
	drift->tables_differ =
		!drift->only_own && !drift->realised->vports->news.unresolved.nr &&
		!effective_vports_match(&live->effective_vports, &drift->revision->resolution);
	r = compare_hashes(drift, r, found, compiled_tables_hash(live->compiled, live->services),
			   &drift->tables_differ);
	if (r < 0)
		return r;
	r = listed_hashes(&drift->realised->lists, object, &found, &wanted);
	/* Mark a differing address list as stale, so that the next apply repairs it. */
	drift->realised->lists.stale |= found != wanted;
	return compare_hashes(drift, r, found, wanted, &drift->tables_differ);
}

static void compare_device(const struct drift *drift, const struct vport *vport)
{
	const struct view_device device =
		vport_examine(drift->realised->vports, drift->probe, vport);

	if (device.open)
		add_drift(drift, vport, open_reason_text(device.open));
	else if (device.state != DEVICE_FILTERED &&
		 (vport->ifindex || device.state == DEVICE_BLOCKED))
		add_drift(drift, vport, "its device is not enforced");
}

static int compare_vport(struct drift *drift, size_t i)
{
	const struct revision *revision = drift->revision;
	const struct vport *vport = revision->wanted.list[i].vport;
	const struct compiled_vport *wanted = revision->of_vport[i];
	struct dfw_vport_config config;
	int r = read_vport_config(drift, vport, &config);

	if (r == -ENOENT) {
		add_drift(drift, vport, "it is not in the kernel");
		return 0;
	}
	if (r < 0)
		return r;
	if (drift->probe)
		compare_device(drift, vport);
	if (config.flags & DFW_VPORT_MONITOR && !(vport->config.flags & DFW_VPORT_MONITOR))
		add_drift(drift, vport, "the kernel only monitors it");
	if (!wanted != !(config.flags & DFW_VPORT_READY)) {
		add_drift(drift, vport,
			  wanted ? "it has no rules" : "it has rules that belong to no policy");
		return 0;
	}
	if (!wanted)
		return 0;
	if (config.ruleset[DFW_IN] >= DFW_MAX_RULESETS ||
	    config.ruleset[DFW_OUT] >= DFW_MAX_RULESETS) {
		add_drift(drift, vport, "the rules differ");
		return 0;
	}
	r = compare_vport_rules(drift, vport, &config, wanted);
	if (r == 0 && revision->in_place)
		return compare_vport_rows(drift, vport, &config, wanted);
	return r;
}

/* Compares the shared tables, and then the vports from number *next on for up to `budget_ns`. Sets
 * *next to the first vport that is left, or to 0 if there is none. */
static int compare_kernel(struct drift *drift, size_t *next, uint64_t budget_ns)
{
	_cleanup_free_ struct ruleset_hashes *rules = calloc(DFW_MAX_RULESETS, sizeof(*rules));
	_cleanup_free_ struct ruleset_hashes *rows = calloc(DFW_MAX_RULESETS, sizeof(*rows));
	_cleanup_revision_ struct revision *revision = NULL;
	const size_t nr = drift->realised->vports->nr;
	struct policy_errors errors = {};
	uint64_t begin_ns;
	int r = -ENOMEM;

	if (rules && rows)
		r = revision_prepare_check(drift->realised, drift->only_own, &revision, &errors);
	policy_errors_free(&errors);
	drift->revision = revision;
	drift->rules = rules;
	drift->rows = rows;
	if (r == 0 && revision->in_place)
		r = compare_tables(drift);
	begin_ns = monotonic_ns();
	while (r == 0 && *next < nr && monotonic_ns() - begin_ns < budget_ns)
		r = compare_vport(drift, (*next)++);
	if (r < 0 || *next >= nr)
		*next = 0;
	if (r < 0)
		return fail_errno(r, "cannot compare the kernel with the policy");
	return 0;
}

int drift_check(struct realised *realised, struct arena *arena, struct host_drift *result)
{
	_cleanup_probe_ struct device_probe probe = {};
	struct drift drift = {
		.probe = &probe, .realised = realised, .arena = arena, .drifted = &result->drifted};
	size_t next = 0;
	int r = 0;

	*result = (struct host_drift){
		.generation = realised->revision.generation,
		.object = realised->policy_object,
		.vports = realised->vports->nr,
	};
	device_probe_open(&probe, realised->instance->name);
	device_probe_read_all(&probe);
	if (realised_lags(realised))
		add_difference(&drift, "*", "the kernel lacks the wanted state");
	else
		r = compare_kernel(&drift, &next, UINT64_MAX);
	result->hash = arena_printf(arena, "%016" PRIx64, drift.found);
	result->wanted = arena_printf(arena, "%016" PRIx64, drift.wanted);
	return r;
}

void drift_scan_step(struct drift_scan *scan, struct realised *realised, uint64_t budget_ns)
{
	struct drift drift = {
		.realised = realised,
		.arena = &scan->found.arena,
		.drifted = &scan->found.list,
		.only_own = realised->remote.nr > 0,
	};
	int r = 0;

	/* Skip the scan if dfwd has no copy of the active tables, since it would have to compile
	 * the policy. Tables that are known to be out of date are reported separately. */
	if (realised->live.compiled && !realised_lags(realised))
		r = compare_kernel(&drift, &scan->next, budget_ns);
	else
		scan->next = 0;
	if (r < 0)
		add_difference(&drift, "*", failure_text(r));
	if (scan->next)
		return;
	arena_free(&scan->drifted.arena);
	scan->drifted = scan->found;
	scan->found = (struct drift_findings){};
}

struct vport_drift_list drift_scan_result(const struct drift_scan *scan)
{
	if (scan->drifted.list.nr)
		return scan->drifted.list;
	return scan->found.list;
}

void drift_scan_free(struct drift_scan *scan)
{
	arena_free(&scan->found.arena);
	arena_free(&scan->drifted.arena);
	*scan = (struct drift_scan){};
}
