// SPDX-License-Identifier: GPL-2.0
/* Admits the requests of followers, which may list the cluster's vports and run live migrations to
 * this host. An operator's vport migrates with its guest, too, but is activated only once that
 * guest has sent here. */
#include "sync/daemon/daemon.h"
#include "sync/daemon/vports/vport_text.h"
#include "sync/daemon/log/followers.h"
#include "policy/followed.h"
#include "common/base/word_list.h"

static bool has_sent_here(const struct syncd *d, struct uuid id)
{
	const struct datapath_vport *vport = datapath_find(d, id);

	return vport && vport->attached && (vport->seen || vport->missed_packets);
}

/* Whether the vport's VM has sent frames here, or the vport is a follower's and its VM does not run
 * on another host. */
static bool follower_may_activate(const struct syncd *d, const char *name)
{
	_cleanup_json_ json_t *json = NULL;
	struct sync_vport entry;

	if (!d->cluster.sync || !remote_find(d, name, &entry) ||
	    vport_to_json(entry.vport, entry.epoch, entry.description, &json) < 0)
		return false;
	if (has_sent_here(d, entry.vport))
		return true;
	return json_text(json_object_get(json, "tags"), FOLLOW_TAG) && !remote_has_vm(d, name);
}

int syncd_admit_follower(const struct control_call *call)
{
	const json_t *arguments = call->request->arguments;
	const char *name = call->operation->name;
	const char *vport = json_text_or(arguments, "vport", "");
	struct syncd *d = call->daemon;

	if (word_listed("migrate-status migrate-wait registry-list", name))
		return 0;
	if (streq(name, "migrate-begin") &&
	    streq(json_text(arguments, "to"), d->cluster.config.name))
		return 0;
	if (streq(name, "migrate-rollback") && vports_find_name(d, vport))
		return 0;
	if (streq(name, "migrate-activate") && follower_may_activate(d, vport))
		return 0;
	/* These two depend on the vport's state, and a follower may learn of a change before or
	 * after this daemon. The audit log still records the refusal. */
	if (word_listed("migrate-activate migrate-rollback", name))
		return fail_quietly(-EACCES, "%s is closed to followers for this vport now", name);
	return fail(-EACCES, "%s is closed to followers, at least with these arguments", name);
}
