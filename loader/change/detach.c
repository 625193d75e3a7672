// SPDX-License-Identifier: GPL-2.0
#include "detach.h"
#include "bridge_guard.h"
#include "file.h"
#include "loader/kernel/attach.h"
#include "loader/kernel/blocker.h"
#include "loader/state/rule_history.h"
#include "log.h"
#include "uplinks.h"

int instance_detach(struct instance *instance, const struct vports *vports, struct uplinks *uplinks,
		    const struct policy *policy)
{
	int r = 0, one;

	rule_history_settle(vports, policy);
	for (size_t i = 0; i < vports->nr; i++) {
		one = vports->list[i]->ifindex ? detach_device(vports->hooks, vports->list[i]) : 0;
		r = r < 0 ? r : one;
	}
	one = uplinks_detach(uplinks);
	r = r < 0 ? r : one;
	if (r == 0)
		r = bridge_guard_end(instance->name, instance->run_dir);
	if (r == 0)
		r = blocker_end(instance->name, instance->run_dir, NULL, NULL);
	if (r == 0)
		r = object_unpin(instance->name);
	if (r == 0)
		r = directory_clear(instance->run_dir, "sync");
	if (r < 0)
		return r;
	instance->detached = true;
	instance->ready = false;
	log_notice("detached: enforcement has ended");
	return 0;
}
