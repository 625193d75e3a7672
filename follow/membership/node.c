// SPDX-License-Identifier: GPL-2.0
/* `dfw-follow --join`: asks for a new identity whenever the roster does not have this node's. */
#include "libdfw/control/control.h"
#include "libdfw/control/request.h"
#include "common/encoding/record_file.h"
#include "libdfw/model/cluster_settings.h"
#include "ops/policy/revisions.h"
#include "ops/rpc/instance.h"
#include "common/base/file.h"
#include "follow/core/join.h"
#include "follow/kubernetes/notices.h"
#include "ops/cluster/ca_holders.h"
#include "follow/membership/membership.h"
#include "sync/secure/address.h"
#include "common/base/uuid.h"

#define MEMBER_TURN_S  20
#define REFUSED_TURN_S 60

int membership_command(struct membership *m, const char *input, const char *const *words)
{
	return join_command(&m->arena, m->follow->instance, input, words) ? 0 : -EIO;
}

const char *membership_endpoint(struct membership *m, const char *address)
{
	const char *text = arena_printf(&m->arena, strchr(address, ':') ? "[%s]:%d" : "%s:%d",
					address, ADDRESS_PORT_DEFAULT);
	char *canonical = arena_alloc(&m->arena, WIRE_TEXT_LEN);

	return address_canonical(text, canonical) == 0 ? canonical : "";
}

const char *membership_entry(struct membership *m, const struct uuid *cluster, uint32_t id)
{
	char uuid[UUID_TEXT_LEN];

	return arena_printf(&m->arena, "%s/%u", uuid_format(cluster->bytes, uuid), id);
}

/* Fails if joining would replace something that the operator has set up on this node. */
static int check_unused(struct membership *m, bool founds)
{
	struct policy_generation own = {};
	const int r = revisions_base(m->follow->instance, &m->arena, &own);

	if (in_cluster(m->follow->instance))
		return fail(-EEXIST, "it was joined to a cluster by hand: set the chart's value "
				     "cluster.enabled=false to stay, or cluster.takeOver=true");
	if (own.policy.generation && !founds)
		return fail(-EEXIST,
			    "the cluster's policy would replace this node's own: to accept "
			    "that, set the chart's value cluster.takeOver=true");
	return r;
}

int membership_reset(struct membership *m, bool founds)
{
	const char *instance = m->follow->instance;
	char mark[PATH_MAX];
	int r = 0;

	if (daemon_running(instance, DFWD) <= 0 || daemon_running(instance, DFWSYNCD) <= 0)
		return fail(-ENOTCONN, "dfwd or dfwsyncd does not run");
	if (access(state_path(instance, AUTOMATIC_MARK, mark), F_OK) < 0) {
		if (!m->follow->takes_ownership)
			r = check_unused(m, founds);
		if (r == 0)
			r = file_replace(mark, "", 0);
		if (r < 0)
			return fail_errno(r, "%s", mark);
	}
	if (!in_cluster(instance))
		return 0;
	puts("this node gives up its identity, which the roster does not have");
	return membership_command(m, "",
				  WORDS("leave", "--force=last-ca,writer,lockout,lost-denial"));
}

static int send_request(struct membership *m, char path[PATH_MAX])
{
	const char *name = membership_host_name(m, m->node);
	const char *pem;
	json_t *csr;
	int r = membership_reset(m, false);

	if (r < 0)
		return r;
	pem = join_command(&m->arena, m->follow->instance, "", WORDS("request", name));
	if (!pem)
		return -EIO;
	csr = json_pack("{s:{s:s++}, s:{s:s, s:s, s:[s]}}", "metadata", "generateName", "dfw-",
			name, "-", "spec", "signerName", SIGNER_NAME, "request",
			kube_encode(m, pem, strlen(pem)), "usages", "digital signature");
	arena_take_json(&m->arena, csr);
	r = kube_create(m, REQUESTS_PATH, &csr);
	if (r == 0)
		snprintf(path, PATH_MAX, REQUESTS_PATH "/%s", TEXT_AT(csr, "metadata", "name"));
	return r;
}

/* Joins with the answer to the request at `path`. Clears `path` once that request has ended. */
static int take_answer(struct membership *m, char path[PATH_MAX])
{
	const char *text, *end;
	json_t *csr;
	int r = kube_get(m, path, &csr);

	if (r == 0 && kube_request_is_open(csr))
		return fail(-EAGAIN,
			    "no pod of dfw-ca has answered the CertificateSigningRequest %s",
			    TEXT_AT(csr, "metadata", "name"));
	if (r == 0 || r == -ENOENT)
		path[0] = '\0';
	if (r < 0)
		return r;
	m->pause_s = REFUSED_TURN_S;
	text = kube_decode(m, TEXT_AT(csr, "status", "certificate"));
	end = strstr(text, PEM_BEGIN);
	if (!end)
		return fail(-EPERM, "its request is refused: %s",
			    string_or(kube_request_refusal(csr), "the answer has no invitation"));
	m->pause_s = MEMBER_TURN_S;
	r = membership_command(m, arena_copy(&m->arena, text, (size_t)(end - text)),
			       WORDS("join", "-", "--address", m->address));
	if (r == 0)
		puts("this node has joined the cluster");
	return r;
}

static int keep_address(struct membership *m)
{
	struct cluster_settings settings;
	char path[PATH_MAX];
	const int r = record_load(cluster_settings,
				  state_path(m->follow->instance, CONTROL_CLUSTER_FILE, path),
				  &m->arena, &settings);

	m->pause_s = MEMBER_TURN_S;
	if (r < 0 || streq(settings.address, membership_endpoint(m, m->address)))
		return r;
	return membership_command(m, "", WORDS("address", m->address));
}

/* Tells the follower why this node is not a member, for `dfwctl status`. Returns `r`. */
static int report_unjoined(const struct membership *m, int r)
{
	kube_notice_set(m->follow, NOTICE_UNJOINED, r < 0 ? failure_text(r) : NULL);
	return r;
}

/* Returns this node's identity as the roster would have it, or NULL. */
static const char *own_entry(struct membership *m)
{
	_cleanup_identity_ struct identity *self = NULL;

	if (!in_cluster(m->follow->instance) || identity_load(m->cluster_folder, &self) < 0)
		return NULL;
	return membership_entry(m, &self->certificate.cluster, self->certificate.host);
}

static int join_turn(struct membership *m, void *data)
{
	char *request_path = data;
	json_t *roster;
	int r;

	if (m->is_ending) {
		kube_notice_set(m->follow, NOTICE_POLICY, NULL);
		kube_notice_set(m->follow, NOTICE_CA_WORKER, NULL);
		return report_unjoined(m, 0);
	}
	r = kube_get(m, kube_cluster_object(m, "api/v1", "configmaps"), &roster);
	if (r == 0 && !json_object_size(JSON_AT(roster, "data")))
		r = fail(-EAGAIN, "no pod of dfw-ca has created the cluster yet; if they stay "
				  "pending, check the chart's value cluster.ca.nodeSelector");
	/* A member stays one without the roster. */
	if (r < 0 && in_cluster(m->follow->instance))
		return r;
	if (r < 0)
		return report_unjoined(m, r);
	kube_notice_set(m->follow, NOTICE_POLICY,
			json_text(JSON_AT(roster, "data"), POLICY_ERROR_KEY));
	kube_notice_set(m->follow, NOTICE_CA_WORKER,
			json_text(JSON_AT(roster, "data"), CA_WORKER_KEY));
	if (streq(own_entry(m), TEXT_AT(roster, "data", m->node))) {
		request_path[0] = '\0';
		return report_unjoined(m, keep_address(m));
	}
	if (!request_path[0])
		r = send_request(m, request_path);
	if (r == 0)
		r = take_answer(m, request_path);
	return report_unjoined(m, r);
}

int membership_join(struct follow *follow)
{
	char request_path[PATH_MAX] = "";

	return membership_run(follow, join_turn, request_path);
}
