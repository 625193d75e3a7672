// SPDX-License-Identifier: GPL-2.0
/* Keeps the hosts' maintenance as records of the cluster log. A record ends by its time alone. */
#include <time.h>

#include "common/base/json.h"
#include "ops/groups/group_records.h"
#include "sync/daemon/control.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/log/maintenance.h"
#include "sync/daemon/vports/vport_text.h"

#define RECORD_MAINTENANCE "maintenance"

constexpr int64_t MAINTENANCE_MAX_DAYS = 90;

struct running_vms {
	const struct syncd *d;
	uint32_t host;
	uint32_t nr;
};

/* An entry that cannot be read counts as a running VM. */
static void count_running_vm(void *data, const struct sync_vport *vport)
{
	struct running_vms *running = data;
	_cleanup_json_ json_t *json = nullptr;

	if (vport->host != running->host || vport_is_removed(running->d, vport))
		return;
	if (vport_to_json(vport->vport, vport->epoch, vport->description, &json) < 0)
		running->nr++;
	else if (json_is_true(json_object_get(json, "attached")) &&
		 !streq(json_text(json, "type"), TYPE_HOST))
		running->nr++;
}

static uint32_t count_running_vms(const struct syncd *d, uint32_t host)
{
	struct running_vms running = {.d = d, .host = host};

	sync_each_vport(d->cluster.sync, count_running_vm, &running);
	return running.nr;
}

struct host_maintenance *maintenance_of(const struct syncd *d, struct arena *arena, uint32_t host)
{
	const struct entry_dict *records = cluster_log_records(d, RECORD_MAINTENANCE);
	const struct log_entry *entry;
	struct host_maintenance *maintenance;

	if (!records)
		return nullptr;
	entry = dict_get(records, arena_printf(arena, "%u", host));
	if (!entry || json_number(entry->content, "until") <= time(nullptr))
		return nullptr;
	maintenance = arena_new(arena, struct host_maintenance, 1);
	*maintenance = (struct host_maintenance){
		.reason = arena_strdup(arena, json_text_or(entry->content, "reason", "")),
		.until = json_number(entry->content, "until"),
		.running = count_running_vms(d, host),
	};
	return maintenance;
}

bool maintenance_excuses(const struct syncd *d, uint32_t host)
{
	_cleanup_arena_ struct arena arena = {};
	const struct host_maintenance *maintenance = maintenance_of(d, &arena, host);

	return maintenance && !maintenance->running;
}

[[nodiscard]] static int check_maintenance(const struct maintenance_arguments *arguments)
{
	if (arguments->end && (arguments->reason || arguments->for_s))
		return fail_invalid("--end takes no reason and no duration");
	if (arguments->end)
		return 0;
	if (!arguments->reason || !arguments->for_s)
		return fail_invalid("give --reason and --for, or --end");
	if (arguments->for_s > MAINTENANCE_MAX_DAYS * 86400)
		return fail_invalid("--for: a maintenance lasts at most %jd days",
				    (intmax_t)MAINTENANCE_MAX_DAYS);
	return given_reason_check(arguments->reason);
}

static int set_maintenance(struct syncd *d, struct control_call *call, struct arena *arena,
			   const struct maintenance_arguments *arguments)
{
	const uint32_t host = cluster_host_find(d, arguments->name);
	struct maintenance_result result = {.host = arguments->name};
	json_t *content = nullptr;
	int r = check_maintenance(arguments);

	if (r < 0)
		return r;
	if (!host)
		return fail_invalid("there is no host \"%s\" in the cluster", arguments->name);
	if (!arguments->end)
		content = json_pack("{s:s, s:I}", "reason", arguments->reason, "until",
				    (json_int_t)time(nullptr) + (json_int_t)arguments->for_s);
	r = cluster_log_append(d, RECORD_MAINTENANCE, arena_printf(arena, "%u", host),
			       call->request->by, content);
	if (r == 0)
		r = cluster_log_check_saved(d);
	if (r < 0)
		return r;
	result.maintenance = maintenance_of(d, arena, host);
	result.writer = host == election_writer(d);
	control_result(cluster_maintenance, call, &result);
	return 0;
}
SYNCD_SERVES(cluster_maintenance, set_maintenance);
