// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <inttypes.h>

#include "drift.h"
#include "json.h"
#include "live.h"
#include "loader/kernel/maps.h"
#include "loader/state/vports.h"
#include "log.h"
#include "hash.h"
#include "realised.h"
#include "revision.h"
#include "api/pins/view.h"
#include "api/pins/view_device.h"

struct drift {
	struct device_probe *probe;
	struct realised *realised;
	const struct revision *revision;
	json_t *drifted;
	uint64_t found, wanted; /* hashes */
	bool tables_differ;
};

static void add_drift(const struct drift *drift, const struct vport *vport, const char *what)
{
	json_array_append_new(drift->drifted,
			      json_pack("{s:s, s:s}", "vport", vport->spec->name, "what", what));
}

/* Reads the kernel's map, not our copy. */
static int read_vport_config(const struct drift *drift, const struct vport *vport,
			     struct dfw_vport_config *config)
{
	const struct realised *realised = drift->realised;
	_cleanup_close_ int map = map_open_inner(realised->object->configs.fd,
						 bank_index(vport->slot, realised->revision.bank));

	return map < 0 ? map : map_get(map, ONLY_KEY, config);
}

/* `r` is the result of the read. A missing map counts as a difference. */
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
		uint64_t found = 0;

		r = ruleset_hash(drift->realised->object, config->ruleset[direction], &found);
		r = compare_hashes(
			drift, r, found,
			compiled_ruleset_hash(&compiled->rulesets[wanted->ruleset[direction]]),
			&differ);
	}
	if (differ)
		add_drift(drift, vport, "the rules differ");
	return r;
}

/* Packets are really looked up in the rows. Their layout is known only for the live tables. */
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
		uint64_t found = 0;

		r = rows_hash(drift->realised->object, config->ruleset[direction], ruleset, &found);
		r = compare_hashes(drift, r, found, compiled_rows_hash(ruleset, live->tables),
				   &differ);
	}
	if (differ)
		add_drift(drift, vport, "the rows of its rules differ");
	if (drift->tables_differ)
		add_drift(drift, vport, "the classes of addresses or services differ");
	return r;
}

/* All vports share these tables. Their holdings must equal a settlement of all vports. */
static int compare_tables(struct drift *drift)
{
	const struct live *live = &drift->realised->live;
	const struct object *object = drift->realised->object;
	uint64_t found = 0, wanted = 0;
	int r = tables_hash(object, live->tables, live->compiled, &found);

	/* A change that waits for the end of this turn of the loop is no drift. */
	drift->tables_differ = !drift->realised->vports->news.unsettled.nr &&
			       !holdings_match(&live->holdings, &drift->revision->settlement);
	r = compare_hashes(drift, r, found, compiled_tables_hash(live->compiled, live->services),
			   &drift->tables_differ);
	if (r < 0)
		return r;
	r = listed_hashes(&drift->realised->lists, object, &found, &wanted);
	/* The next policy that is applied repairs the list, too. */
	drift->realised->lists.stale |= found != wanted;
	return compare_hashes(drift, r, found, wanted, &drift->tables_differ);
}

static int compare_vport(struct drift *drift, size_t i)
{
	const struct revision *revision = drift->revision;
	const struct vport *vport = revision->wanted.list[i].vport;
	const struct compiled_vport *wanted = revision->of_vport[i];
	struct dfw_vport_config config;
	int r = read_vport_config(drift, vport, &config);
	struct view_device device;

	if (r == -ENOENT) {
		add_drift(drift, vport, "it is not in the kernel");
		return 0;
	}
	if (r < 0)
		return r;
	device = vport_examine(drift->realised->vports, drift->probe, vport);
	if (device.open)
		add_drift(drift, vport, open_reason_text(device.open));
	else if (device.state != DEVICE_FILTERED &&
		 (vport->ifindex || device.state == DEVICE_BLOCKED))
		add_drift(drift, vport, "its device is not enforced");
	if (!wanted != !(config.flags & DFW_VPORT_READY)) {
		add_drift(drift, vport,
			  wanted ? "it has no rules" : "it has rules that belong to no policy");
		return 0;
	}
	if (!wanted)
		return 0;
	r = compare_vport_rules(drift, vport, &config, wanted);
	return r == 0 && revision->in_place ? compare_vport_rows(drift, vport, &config, wanted) : r;
}

static json_t *drift_result_json(const struct drift *drift, size_t nr)
{
	const struct realised *realised = drift->realised;
	char found[17], wanted[17];

	snprintf(found, sizeof(found), "%016" PRIx64, drift->found);
	snprintf(wanted, sizeof(wanted), "%016" PRIx64, drift->wanted);
	return json_pack("{s:I, s:s, s:I, s:s, s:s, s:O}", "generation",
			 (json_int_t)realised->revision.generation, "object",
			 realised->policy_object, "vports", (json_int_t)nr, "hash", found, "wanted",
			 wanted, "drifted", drift->drifted);
}

int drift_check(struct realised *realised, json_t **result)
{
	_cleanup_revision_ struct revision *revision = NULL;
	_cleanup_json_ json_t *drifted = json_array();
	_cleanup_probe_ struct device_probe probe = {};
	struct drift drift = {.probe = &probe, .realised = realised, .drifted = drifted};
	struct policy_errors errors = {};
	const size_t nr = realised->vports->nr;
	int r;

	if (realised_lags(realised)) {
		json_array_append_new(drifted, json_pack("{s:s, s:s}", "vport", "*", "what",
							 "the kernel lacks the wanted state"));
		*result = drift_result_json(&drift, nr);
		return 0;
	}
	r = revision_prepare_check(realised, &revision, &errors);
	policy_errors_free(&errors);
	drift.revision = revision;
	if (r == 0 && revision->in_place)
		r = compare_tables(&drift);
	for (size_t i = 0; i < nr && r == 0; i++)
		r = compare_vport(&drift, i);
	if (r < 0)
		return fail_errno(r, "cannot compare the kernel with the policy");
	*result = drift_result_json(&drift, nr);
	return 0;
}
