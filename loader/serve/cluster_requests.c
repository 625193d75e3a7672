// SPDX-License-Identifier: GPL-2.0
/* Dispatches the requests that dfwsyncd sends to dfwd. */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "cluster_requests.h"
#include "api/control/audit_log.h"
#include "api/model/bundle.h"
#include "commands.h"
#include "dfwd.h"
#include "flows.h"
#include "json.h"
#include "loader/change/groups.h"
#include "loader/change/lockout.h"
#include "loader/change/moves.h"
#include "loader/change/policies.h"
#include "loader/change/recovery.h"
#include "loader/change/remote_vports.h"
#include "log.h"
#include "uuid.h"
#include "api/pins/view_pins.h"

/* ---- Policy ---------------------------------------------------------------------------------- */

static int read_bundle(const struct link_packet *packet, json_t **bundle)
{
	int r = link_packet_text(packet, bundle);

	if (r < 0)
		return fail_errno(r, "cannot read the policy that dfwsyncd sends");
	return 0;
}

static uint32_t generation_of_packet(const struct link_packet *packet)
{
	json_int_t generation = json_number(packet->json, "generation");

	return generation > 0 && generation <= UINT32_MAX ? (uint32_t)generation : 0;
}

static int serve_cluster_check(struct dfwd *d, const struct link_packet *packet,
			       struct cluster_reply *reply)
{
	_cleanup_json_ json_t *bundle = NULL;
	int r = read_bundle(packet, &bundle);

	if (r == 0)
		r = lockout_check_policy(&d->editor, bundle);
	if (r == 0)
		r = policies_check(&d->policies, bundle, &reply->errors);
	if (r == 0)
		reply->text = json_pack("{s:O, s:I}", "started", json_object_get(bundle, "started"),
					"generation", (json_int_t)d->policies.store.active);
	return r;
}

static int serve_cluster_prepare(struct dfwd *d, const struct link_packet *packet,
				 struct cluster_reply *reply)
{
	_cleanup_json_ json_t *bundle = NULL;
	int r = read_bundle(packet, &bundle);

	if (r < 0)
		return r;
	return policies_prepare(&d->policies, generation_of_packet(packet), bundle, &reply->errors);
}

static int run_policy_flip(struct dfwd *d, const struct link_packet *packet,
			   struct cluster_reply *reply)
{
	struct applied applied;
	int r = policies_flip(&d->policies, generation_of_packet(packet), &applied, &reply->errors);

	if (r == 0)
		reply->result = json_pack(
			"{s:I, s:I, s:I}", "vports", (json_int_t)applied.vports, "rules",
			(json_int_t)applied.rules, "ago_us",
			(json_int_t)(monotonic_ns() - d->realised.active_since_ns) / 1000);
	return r;
}

static int serve_cluster_save(struct dfwd *d, const struct link_packet *packet,
			      struct cluster_reply *reply)
{
	const uint32_t generation = generation_of_packet(packet);
	_cleanup_json_ json_t *bundle = NULL;
	int r;

	(void)reply;
	if (!generation || generation == d->policies.store.active ||
	    generation == d->policies.prepared.new.number)
		return fail(-EBUSY, "generation %u is in use", generation);
	r = read_bundle(packet, &bundle);
	if (r != 0)
		return r;
	return store_save(&d->policies.store, generation, bundle);
}

static int serve_cluster_members(struct dfwd *d, const struct link_packet *packet,
				 struct cluster_reply *reply)
{
	_cleanup_json_ json_t *changes = NULL;
	int r = link_packet_text(packet, &changes);

	if (r < 0)
		return fail_errno(r, "cannot read the members that dfwsyncd sends");
	reply->text = json_object();
	return groups_follow(&d->realised, changes, reply->text);
}

static int serve_endpoints(struct dfwd *d, const struct link_packet *packet,
			   struct cluster_reply *reply)
{
	_cleanup_json_ json_t *report = NULL;
	int r = link_packet_text(packet, &report);

	(void)reply;
	if (r < 0)
		return fail_errno(r, "cannot read the addresses that dfwsyncd sends");
	return cluster_endpoints_read(&d->editor.endpoints, report);
}

/* ---- Vports ---------------------------------------------------------------------------------- */

static int serve_remote_vports(struct vport_editor *editor, const struct link_packet *packet,
			       struct cluster_reply *reply)
{
	_cleanup_json_ json_t *message = NULL;
	int r = link_packet_text(packet, &message);

	if (r < 0)
		return fail_errno(r, "cannot read the vports of other hosts");
	r = remote_vports_set(editor, message, reply);
	if (r == 0)
		moves_follow_owners(editor, json_object_get(message, "vports"));
	return r;
}

/* A vport that stays for its device loses its flows. It may come back, but the flows that have
 * ended elsewhere meanwhile must not. */
static int serve_release(struct dfwd *d, const struct link_packet *packet,
			 struct cluster_reply *reply)
{
	struct filter_arguments filter = {};
	struct killed_flows killed = {};
	const struct vport *vport = NULL;
	uint8_t uuid[16];
	int r = run_vport_release(&d->editor, packet, reply);

	if (r == 0 && uuid_parse(json_text(packet->json, "uuid"), uuid) == 0)
		vport = vports_find_uuid(&d->vports, uuid);
	if (!vport)
		return r;
	filter.vport = vport->spec->name;
	return flows_kill_matching(&d->vports, &filter, &killed);
}

/* ---- Commands -------------------------------------------------------------------------------- */

/* Runs an operation for another host. Both the request and the reply are as in control.h. */
static int run_for_host(struct dfwd *d, const struct link_packet *packet,
			struct cluster_reply *reply)
{
	_cleanup_json_ json_t *request = NULL;
	int r = link_packet_text(packet, &request);

	if (r < 0)
		return fail_errno(r, "cannot read the request of another host");
	reply->text = command_run_for_host(d, request);
	if (!reply->text)
		return -ENOMEM;
	return 0;
}

/* Appends dfwsyncd's entries to the audit log. */
static int run_audit_entries(struct dfwd *d, const struct link_packet *packet,
			     struct cluster_reply *reply)
{
	_cleanup_json_ json_t *entries = NULL;
	json_t *entry;
	size_t i;
	int r = link_packet_text(packet, &entries);

	(void)reply;
	json_array_foreach (json_object_get(entries, "entries"), i, entry) {
		audit_record(d->instance.name, entry, &d->cluster.audited);
	}
	return r;
}

static int serve_ping(struct dfwd *d, const struct link_packet *packet, struct cluster_reply *reply)
{
	(void)d;
	(void)packet;
	(void)reply;
	return 0;
}

/* ---- All of them ----------------------------------------------------------------------------- */

static const struct request_handler {
	const char *name;
	/* One of these is set. It returns 0 or a negative errno, with its text: see fail(). */
	int (*run)(struct dfwd *d, const struct link_packet *packet, struct cluster_reply *reply);
	int (*edit)(struct vport_editor *editor, const struct link_packet *packet,
		    struct cluster_reply *reply);
} requests[] = {
	{"remote-vports", .edit = serve_remote_vports},
	{"policy-check", .run = serve_cluster_check},
	{"policy-stage", .run = serve_cluster_prepare},
	{"policy-flip", .run = run_policy_flip},
	{"policy-save", .run = serve_cluster_save},
	{"members", .run = serve_cluster_members},
	{"vport-prepare", .edit = run_vport_prepare},
	{"vport-hold", .edit = run_vport_hold},
	{"vport-quiet", .edit = run_vport_quiet},
	{"vport-activate", .edit = run_vport_activate},
	{"vport-release", .run = serve_release},
	{"vport-watch", .edit = run_vport_watch},
	{"vport-copied", .edit = run_vport_copied},
	{"vport-maps", .edit = run_vport_maps},
	{"member", .edit = run_member},
	{"recovery-vports", .edit = run_recovery_vports},
	{"recovery-end", .edit = run_recovery_end},
	{"endpoints", .run = serve_endpoints},
	{"operation", .run = run_for_host},
	{"ping", .run = serve_ping},
	{"audit", .run = run_audit_entries},
};

static json_t *answer_dfwsyncd(int r, struct cluster_reply *reply)
{
	json_t *json = reply->result ? json_incref(reply->result) : json_object();

	if (r == 0 && reply->text) {
		r = json_memfd(reply->text, &reply->fds[0]);
		reply->nr_fds = r == 0;
	}

	json_object_set_new(json, "status", json_integer(r));
	if (r < 0)
		json_object_set_new(json, "error", json_string(failure_text(r)));
	if (reply->errors.nr)
		json_object_set_new(json, "errors", policy_errors_json(&reply->errors));
	return json;
}

json_t *cluster_request_run(struct dfwd *d, const struct link_packet *packet,
			    struct cluster_reply *reply)
{
	const char *name = json_text(packet->json, "request");

	failure_forget();
	for (size_t i = 0; i < ARRAY_SIZE(requests); i++) {
		int r;

		if (!name || strcmp(requests[i].name, name) != 0)
			continue;
		if (requests[i].run)
			r = requests[i].run(d, packet, reply);
		else
			r = requests[i].edit(&d->editor, packet, reply);
		return answer_dfwsyncd(r, reply);
	}
	return answer_dfwsyncd(fail(-ENOSYS,
				    "dfwsyncd asks for \"%s\", which this dfwd does not know",
				    name ? name : ""),
			       reply);
}

void cluster_reply_clear(struct cluster_reply *reply)
{
	json_decref(reply->result);
	json_decref(reply->text);
	policy_errors_free(&reply->errors);
	while (reply->nr_fds)
		close(reply->fds[--reply->nr_fds]);
}
