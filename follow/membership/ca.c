// SPDX-License-Identifier: GPL-2.0
/* `dfw-follow --ca`: while it holds the Lease, it admits and forgets nodes, renews certificates,
 * replaces a lost writer, and applies the chart's policy. Each turn starts from the Secret, and
 * stores a decision there by compare-and-swap before it acts. So a pod that has lost the Lease
 * unawares issues no id twice. */
#include <linux/magic.h>
#include <sodium.h>
#include <sys/vfs.h>

#include "ops/cluster/cluster_log_records.h"
#include "libdfw/model/policy/bundle.h"
#include "ops/policy/policy_records.h"
#include "ops/policy/revisions.h"
#include "ops/rpc/instance.h"
#include "common/base/clock.h"
#include "common/base/file.h"
#include "follow/core/join.h"
#include "follow/membership/membership.h"

#define NODES_PER_TURN	  16
#define REQUESTS_PER_TURN 50
#define RENEW_NS	  (3600 * SECOND_NS)
#define WRITER_LOST_NS	  (10 * SECOND_NS)
#define POLICY_RETRY_NS	  (15 * SECOND_NS)
#define DEMOTION_S	  60		   /* a node that keeps its role for longer is forgotten */
#define RESIGN_NS	  (30 * SECOND_NS) /* a pod that fails for so long lets another one try */

#define ADMITTED_NODE_FIELDS(F)                                                            \
	F(u32, id, OPERATOR, "its host id", .required = true)                              \
	F(string, public_key, OPERATOR, "its key, in base64")                              \
	F(string, address, OPERATOR, "its IP address")                                     \
	F(boolean, is_worker, OPERATOR, "it has no valid certificate as an operator host", \
	  .omit_empty = true)                                                              \
	F(i64, demote_by, OPERATOR, "Unix time by which it must be a worker", .omit_empty = true)
RECORD_DECLARE(admitted_node, ADMITTED_NODE_FIELDS);
RECORD_DEFINE(admitted_node, ADMITTED_NODE_FIELDS);
MAP_DECLARE(admitted_node);
MAP_DEFINE(admitted_node);

#define CA_STATE_FIELDS(F)                                                                 \
	F(string, invitation, OPERATOR, "reusable, with the newest trust bundle")          \
	F(u32, nr_admitted, OPERATOR, "the last number that was taken for the invitation") \
	F(admitted_node_map, nodes, OPERATOR, "the members, by the names of their Nodes")  \
	F(string, policy, OPERATOR, "the hash of the chart's policy, once it is applied",  \
	  .omit_empty = true)                                                              \
	F(optional_string, policy_error, OPERATOR, "why it is not", .omit_empty = true)    \
	F(u32_list, retired, OPERATOR, "the ids of former members that are not forgotten yet")
RECORD_DECLARE(ca_state, CA_STATE_FIELDS);
RECORD_DEFINE(ca_state, CA_STATE_FIELDS);

struct ca {
	char folder[PATH_MAX]; /* where dfwctl expects the CA */
	struct lease lease;
	uint64_t worked_ns;	 /* the last turn without a failure */
	uint64_t writer_seen_ns; /* the last turn in which the writer was not known to be lost */
	uint64_t renew_ns;
	uint64_t policy_ns; /* the next attempt after a refusal */
	bool is_on_worker;  /* this node lacks the labels of an operator host */
	size_t next_node;
	char next_page[2048]; /* of the list of requests */

	/* These are read in each turn. */
	struct membership *m;
	json_t *secret, *roster;
	struct ca_state state;
	struct invitation invitation;
	struct cluster_certificates view;      /* empty unless this node is a running member */
	struct string_list operators, workers; /* the Nodes of this turn, by their labels */
};

/* ---- The state ------------------------------------------------------------------------------- */

static void drop_local_copy(const struct ca *ca)
{
	directory_clear(ca->folder, ".");
}

/* Sets the data of the Secret or the ConfigMap, and takes the reference of `data`. */
static int store_data(struct ca *ca, const char *resource, json_t **object, json_t *data)
{
	const bool is_stored = json_equal(JSON_AT(*object, "data"), data);

	json_object_set_new(*object, "data", data);
	if (is_stored)
		return 0;
	return kube_update(ca->m, kube_cluster_object(ca->m, "api/v1", resource), object);
}

static int store_state(struct ca *ca)
{
	const struct uuid *cluster = &ca->invitation.certificate.cluster;
	_cleanup_free_ char *invitation = NULL, *text = NULL;
	_cleanup_json_ json_t *state = NULL;
	json_t *roster;
	int r = invitation_write(&ca->invitation, &invitation);

	if (r < 0)
		return r;
	ca->state.invitation = arena_strdup(&ca->m->arena, invitation);
	state = record_encode(ca_state, &ca->state);
	text = must_have(json_dumps(state, JSON_COMPACT));
	r = store_data(ca, "secrets", &ca->secret,
		       json_pack("{s:s}", "ca.json", kube_encode(ca->m, text, strlen(text))));
	if (r < 0)
		return r;
	/* No Node can have these keys. The first keeps a roster without nodes from looking new. */
	roster = json_pack("{s:s, s:s*}", "CA", membership_entry(ca->m, cluster, 0),
			   POLICY_ERROR_KEY, ca->state.policy_error);
	if (ca->is_on_worker)
		json_object_set_new(roster, CA_WORKER_KEY, json_string(ca->m->node));
	list_for_each (node, &ca->state.nodes)
		json_object_set_new(roster, node->key,
				    json_string(membership_entry(ca->m, cluster, node->value.id)));
	return store_data(ca, "configmaps", &ca->roster, roster);
}

static int make_invitation(struct ca *ca)
{
	const char *text = join_command(&ca->m->arena, ca->m->follow->instance, "",
					WORDS("invite", "nodes", "--reusable"));

	if (!text)
		return -EIO;
	ca->state.nr_admitted = 0;
	return invitation_read(&ca->invitation, text, strlen(text));
}

/* An empty roster makes all nodes wait, also this one while it changes its identity. */
static int create_cluster(struct ca *ca)
{
	struct membership *m = ca->m;
	int r = store_data(ca, "configmaps", &ca->roster, json_object());

	drop_local_copy(ca);
	if (r == 0)
		r = membership_reset(m, true);
	if (r == 0)
		r = membership_command(m, "",
				       WORDS("init", "--name", membership_host_name(m, m->node),
					     "--address", m->address));
	if (r < 0)
		return r;
	puts("this node has created the cluster");
	*list_push(&m->arena, &ca->state.nodes) = (struct admitted_node_entry){
		m->node, {.id = 1, .public_key = "", .address = m->address}};
	ca->renew_ns = 0;
	return make_invitation(ca);
}

/* The roster is read first, so that its compare-and-swap cannot publish an outdated Secret. */
static int read_state(struct ca *ca)
{
	_cleanup_json_ json_t *json = NULL;
	struct membership *m = ca->m;
	int r = kube_get(m, kube_cluster_object(m, "api/v1", "configmaps"), &ca->roster);

	ca->state = (struct ca_state){.policy = ""};
	if (r == 0)
		r = kube_get(m, kube_cluster_object(m, "api/v1", "secrets"), &ca->secret);
	if (r < 0)
		return r;
	if (!json_object_size(JSON_AT(ca->secret, "data")))
		return create_cluster(ca);
	json = json_loads(kube_decode(m, TEXT_AT(ca->secret, "data", "ca.json")), 0, NULL);
	if (!json || record_decode(ca_state, json, &m->arena, &ca->state) < 0 ||
	    invitation_read(&ca->invitation, ca->state.invitation, strlen(ca->state.invitation)) <
		    0)
		return fail(-EBADMSG, "the Secret " CLUSTER_OBJECT " is damaged");
	keyed_sort(&ca->state.nodes);
	return 0;
}

/* Puts this node's trust bundle into the Secret, if it is newer and lacks no revocation. After a
 * partition each may have revocations of its own, and `cluster renew` must unite them first. */
static void follow_trust_bundle(struct ca *ca, const struct trust_bundle *own)
{
	struct invitation *invitation = &ca->invitation;
	const bool follows = trust_bundle_follows(&invitation->trust_bundle, own) == 0;

	if (own->nr_rivals || !trust_bundle_covers(own, &invitation->trust_bundle))
		ca->renew_ns = 0;
	else if (follows && trust_bundle_admits(own, &invitation->certificate) == 0)
		invitation->trust_bundle = *own;
}

/* Takes what this node knows of the cluster, if it is a member. An operator may also have revoked a
 * host or rotated the CA's key here. */
static int learn_from_node(struct ca *ca)
{
	struct membership *m = ca->m;
	const struct admitted_node_entry *own = keyed_find(&ca->state.nodes, m->node);
	_cleanup_identity_ struct identity *self = NULL;
	struct invitation *invitation = &ca->invitation;
	const char *key_file = arena_printf(&m->arena, "%s/ca.key", ca->folder);
	_cleanup_free_ char *keys = NULL;
	size_t bytes;
	int follows;

	ca->view = (struct cluster_certificates){};
	if (!own || identity_load(m->cluster_folder, &self) < 0)
		return 0;
	follows = trust_bundle_follows(&invitation->trust_bundle, &self->trust_bundle);
	if (follows == -EXDEV || self->certificate.host != own->value.id) {
		drop_local_copy(ca);
		return 0;
	}
	follow_trust_bundle(ca, &self->trust_bundle);
	if (follow_query(m->follow, cluster_certificates, &m->arena, NULL, &ca->view) < 0)
		return 0;
	if (file_read(key_file, BUFSIZ, &keys, &bytes) < 0 || bytes < SECRET_BYTES)
		return membership_command(m, ca->state.invitation, WORDS("adopt", "-"));
	if (memcmp(keys, &invitation->secret, SECRET_BYTES) != 0 ||
	    ca->state.nr_admitted >= INVITATION_USES)
		return make_invitation(ca);
	return 0;
}

/* A host as this node's dfwsyncd knows it. */
struct seen_host {
	bool is_known, is_alive, is_operator;
};

static struct seen_host find_host(const struct ca *ca, uint32_t id)
{
	struct certificate certificate;
	uint8_t der[CERTIFICATE_MAX];
	size_t nr;

	list_for_each (host, &ca->view.hosts)
		if (sodium_base642bin(der, sizeof(der), host->certificate,
				      strlen(host->certificate), NULL, &nr, NULL,
				      sodium_base64_VARIANT_ORIGINAL) == 0 &&
		    certificate_read(&certificate, der, nr) == 0 && certificate.host == id)
			return (struct seen_host){true, host->alive,
						  certificate.roles & ROLE_OPERATOR};
	return (struct seen_host){};
}

/* ---- Nodes come and go ----------------------------------------------------------------------- */

static void retire_node(struct ca *ca, struct admitted_node_entry *node)
{
	struct admitted_node_map *nodes = &ca->state.nodes;

	*list_push(&ca->m->arena, &ca->state.retired) = node->value.id;
	*node = nodes->items[--nodes->nr];
	keyed_sort(nodes);
}

static bool runs_dfw(struct membership *m, const char *name, const json_t *node)
{
	return streq(name, m->node) || membership_selects(m, "nodes", node);
}

/* Looks at a few Nodes in each turn. One that the operator has forgotten may join again. */
static int retire_deleted_nodes(struct ca *ca)
{
	struct admitted_node_map *nodes = &ca->state.nodes;

	ca->operators = ca->workers = (struct string_list){};
	for (size_t i = 0; i < NODES_PER_TURN && i < nodes->nr; i++) {
		struct admitted_node_entry *node = &nodes->items[ca->next_node++ % nodes->nr];
		const char *path = arena_printf(&ca->m->arena, "/api/v1/nodes/%s", node->key);
		json_t *object;
		const int r = kube_get(ca->m, path, &object);

		if (r < 0 && r != -ENOENT)
			return r;
		if (streq(node->key, ca->m->node))
			ca->is_on_worker = !membership_selects(ca->m, "operators", object);
		if (r == -ENOENT || !runs_dfw(ca->m, node->key, object) ||
		    trust_bundle_forgets(&ca->invitation.trust_bundle, node->value.id))
			retire_node(ca, node);
		else if (membership_is_operator(ca->m, object))
			strings_add(&ca->m->arena, &ca->operators, node->key);
		else
			strings_add(&ca->m->arena, &ca->workers, node->key);
	}
	return store_state(ca);
}

/* Finds the applicant's number in the reusable invitation. A new key gets a new one. */
static int assign_number(struct ca *ca, const struct applicant *applicant, uint32_t *number)
{
	const struct trust_bundle *bundle = &ca->invitation.trust_bundle;
	struct admitted_node_entry *former = keyed_find(&ca->state.nodes, applicant->node);
	const char *key = kube_encode(ca->m, &applicant->request.key, KEY_BYTES);
	const uint32_t base = ca->invitation.certificate.host;

	if (former && trust_bundle_bans(bundle, former->value.id))
		return fail(-EPERM, "the node is revoked until `dfwctl cluster forget`");
	if (former && streq(former->value.public_key, key) && former->value.id > base) {
		*number = former->value.id - base;
		return 0;
	}
	if (former)
		retire_node(ca, former);
	/* The Secret may come from a backup. */
	do
		*number = ++ca->state.nr_admitted;
	while (trust_bundle_bans(bundle, base + *number) || find_host(ca, base + *number).is_known);
	if (*number > INVITATION_USES)
		return fail(-EAGAIN, "node %s waits for the next invitation", applicant->node);
	*list_push(&ca->m->arena, &ca->state.nodes) =
		(struct admitted_node_entry){applicant->node,
					     {.id = base + *number,
					      .public_key = key,
					      .address = applicant->address,
					      .is_worker = !applicant->is_operator}};
	keyed_sort(&ca->state.nodes);
	printf("node %s becomes host %u\n", applicant->node, base + *number);
	return store_state(ca);
}

static void add_seed(struct invitation *invitation, const char *endpoint)
{
	for (size_t i = 0; i < invitation->nr_seeds; i++)
		if (streq(invitation->seeds[i], endpoint))
			return;
	if (*endpoint && invitation->nr_seeds < INVITATION_SEEDS)
		snprintf(invitation->seeds[invitation->nr_seeds++], WIRE_TEXT_LEN, "%s", endpoint);
}

static int answer_request(struct ca *ca, json_t *csr)
{
	struct invitation *answer;
	struct applicant applicant;
	uint32_t number = 0;
	int r = kube_request_verify(ca->m, csr, &applicant);

	if (r == 0)
		r = assign_number(ca, &applicant, &number);
	if (r == -EPERM)
		return kube_request_refuse(ca->m, csr, failure_text(r));
	if (r < 0)
		return r;
	answer = arena_copy(&ca->m->arena, &ca->invitation, sizeof(*answer));
	if (keyed_find(&ca->state.nodes, applicant.node)->value.is_worker || !applicant.is_operator)
		answer->certificate.roles = 0;
	if (invitation_personalise(answer, &applicant.request, number) < 0)
		return fail(-EINVAL, "node %s cannot be certified", applicant.node);
	answer->nr_seeds = 0;
	list_for_each (host, &ca->view.hosts)
		if (host->alive)
			add_seed(answer, host->address);
	list_for_each (node, &ca->state.nodes)
		add_seed(answer, membership_endpoint(ca->m, node->value.address));
	return kube_request_grant(ca->m, csr, answer);
}

/* Kubernetes deletes requests an hour after their answer. Each turn reads one page of them. */
static int answer_requests(struct ca *ca)
{
	const char *cursor = http_escape(&ca->m->arena, ca->next_page);
	const char *path = arena_printf(&ca->m->arena,
					"%s?fieldSelector=spec.signerName=%s&limit=%d&continue=%s",
					REQUESTS_PATH, SIGNER_NAME, REQUESTS_PER_TURN, cursor);
	json_t *page;
	int r = kube_get(ca->m, path, &page);

	snprintf(ca->next_page, sizeof(ca->next_page), "%s", TEXT_AT(page, "metadata", "continue"));
	EACH_ELEMENT (csr, JSON_AT(page, "items")) {
		if (r < 0 || !kube_request_is_open(csr))
			continue;
		r = answer_request(ca, csr);
		if (r == 0)
			continue;
		/* One request must not hold up the others. Drop what it has left unsaved. */
		puts(failure_text(r));
		r = read_state(ca);
	}
	return r;
}

/* ---- What only a member can do --------------------------------------------------------------- */

/* An id stays in the list until the Secret has the trust bundle that forgets it. */
static int forget_retired(struct ca *ca)
{
	struct u32_list *retired = &ca->state.retired;

	for (; retired->nr; retired->nr--) {
		const uint32_t id = retired->items[retired->nr - 1];
		const char *text = arena_printf(&ca->m->arena, "%u", id);

		if (!trust_bundle_forgets(&ca->invitation.trust_bundle, id))
			return membership_command(ca->m, "",
						  WORDS("forget", text,
							"--force=restored-ca,unknown-host",
							"--force=lockout,lost-denial"));
		printf("host %u is forgotten\n", id);
	}
	return store_state(ca);
}

static int certify_as(struct ca *ca, const struct admitted_node_entry *node, const char *role)
{
	const char *id = arena_printf(&ca->m->arena, "%u", node->value.id);

	printf("node %s gets the role %s\n", node->key, role);
	return membership_command(ca->m, "", WORDS("renew", id, "--role", role));
}

static int promote_node(struct ca *ca, struct admitted_node_entry *node)
{
	const struct seen_host host = find_host(ca, node->value.id);
	int r;

	node->value.demote_by = 0;
	if (!host.is_alive || host.is_operator)
		return 0;
	node->value.is_worker = false;
	r = store_state(ca);
	if (r < 0)
		return r;
	return certify_as(ca, node, "operator");
}

/* The old certificate is revoked only once the node uses the new one, since its pods would lose
 * their tags meanwhile. */
static int demote_node(struct ca *ca, struct admitted_node_entry *node)
{
	const char *id = arena_printf(&ca->m->arena, "%u", node->value.id);
	const struct seen_host host = find_host(ca, node->value.id);
	int r = 0;

	if (node->value.is_worker && !host.is_operator)
		return 0;
	node->value.is_worker = false;
	if (!node->value.demote_by) {
		node->value.demote_by = time(NULL) + DEMOTION_S;
		/* It may have kept an operator's certificate unused, so it needs a newer one. */
		if (host.is_known)
			r = certify_as(ca, node, "member");
	} else if (host.is_alive && !host.is_operator) {
		r = membership_command(ca->m, "", WORDS("revoke", id, "--old"));
		node->value.is_worker = true;
		node->value.demote_by = 0;
	} else if (time(NULL) > node->value.demote_by) {
		retire_node(ca, node);
	}
	if (r < 0)
		return r;
	return store_state(ca);
}

static int change_roles(struct ca *ca, const struct string_list *names,
			int (*change)(struct ca *ca, struct admitted_node_entry *node))
{
	int r = 0;

	list_for_each (name, names) {
		struct admitted_node_entry *node = keyed_find(&ca->state.nodes, *name);

		if (r == 0 && node &&
		    !trust_bundle_bans(&ca->invitation.trust_bundle, node->value.id))
			r = change(ca, node);
	}
	return r;
}

static int write_policy(struct membership *m, const char *text)
{
	const struct dfw_context context = {.instance = m->follow->instance};
	const struct policy_apply_arguments arguments = {
		.bundle = bundle_of_text(&m->arena, "policy", text),
		.options.force = {CHECK_EMPTY_POLICY}, /* the follower's tiers decide for pods */
		.options.comment = "the chart's value",
	};
	_cleanup_json_ json_t *reply = NULL;
	const char *first_error;

	operation_call(&context, &operation_policy_apply,
		       value_encode_request(&type_policy_apply_arguments, &arguments), &reply);
	if (JSON_AT(reply, "result"))
		return 0;
	first_error = json_string_value(json_array_get(JSON_AT(reply, "errors"), 0));
	return fail(-EINVAL, "%s", string_or(first_error, TEXT_AT(reply, "error")));
}

/* The Secret may have outlasted all nodes that had the policy. */
static bool has_lost_policy(const struct ca *ca)
{
	unsigned int generation = 0;

	revisions_active(ca->m->follow->instance, &generation);
	return *ca->state.policy && !generation;
}

/* Applies the chart's policy when that changes, and only then, so that a rollback holds. */
static int apply_chart_policy(struct ca *ca)
{
	struct membership *m = ca->m;
	const char *path = arena_printf(&m->arena, "/api/v1/namespaces/%s/configmaps/dfw-policy",
					m->namespace);
	const char *text, *hash = "";
	json_t *object;
	int r = kube_get(m, path, &object);

	if (r < 0)
		return r;
	text = TEXT_AT(object, "data", "policy");
	if (*text)
		hash = kube_digest(string, &text, arena_alloc(&m->arena, DIGEST_LEN));
	if (!streq(hash, ca->state.policy) || has_lost_policy(ca)) {
		if (monotonic_ns() < ca->policy_ns)
			return 0;
		r = write_policy(m, text);
	}
	if (r < 0) {
		ca->state.policy_error = arena_strdup(&m->arena, failure_text(r));
		ca->policy_ns = monotonic_ns() + POLICY_RETRY_NS;
	} else {
		ca->state.policy_error = NULL;
		ca->state.policy = hash;
	}
	return store_state(ca);
}

static int maintain_cluster(struct ca *ca)
{
	struct admitted_node_entry *own = keyed_find(&ca->state.nodes, ca->m->node);
	const struct seen_host writer = find_host(ca, ca->view.writer);
	const bool has_met_cluster = ca->view.hosts.nr > 1 || json_object_size(ca->view.records);
	const uint64_t now_ns = monotonic_ns();
	int r;

	/* A newcomer's seal of its empty cluster log would void all that a forgotten host wrote. */
	if (!own || !ca->view.hosts.nr || (!has_met_cluster && ca->state.nodes.nr > 1)) {
		ca->writer_seen_ns = now_ns;
		return fail(-ENOTCONN,
			    "this node takes no part in the cluster, so it only admits nodes");
	}
	if (!find_host(ca, own->value.id).is_operator)
		return promote_node(ca, own);
	if (writer.is_alive && writer.is_operator)
		ca->writer_seen_ns = now_ns;
	if (now_ns >= ca->writer_seen_ns + WRITER_LOST_NS) {
		puts("the writer is lost, so this node takes over");
		return membership_command(ca->m, "", WORDS("takeover"));
	}
	if (now_ns >= ca->renew_ns) {
		ca->renew_ns = now_ns + RENEW_NS;
		return membership_command(ca->m, "", WORDS("renew"));
	}
	r = change_roles(ca, &ca->operators, promote_node);
	if (r == 0)
		r = change_roles(ca, &ca->workers, demote_node);
	if (r == 0)
		r = forget_retired(ca);
	if (r < 0)
		return r;
	return apply_chart_policy(ca);
}

/* ---- The turn -------------------------------------------------------------------------------- */

static int ca_turn(struct membership *m, void *data)
{
	static int (*const steps[])(struct ca *ca) = {
		read_state,	      learn_from_node, store_state,
		retire_deleted_nodes, answer_requests, maintain_cluster,
	};
	struct ca *ca = data;
	const bool resigns = ca->lease.is_held && monotonic_ns() >= ca->worked_ns + RESIGN_NS;
	struct statfs folder;
	int r;

	/* This keeps the key off the disk, and protects a CA that the operator has made. */
	if (statfs(ca->folder, &folder) < 0 || folder.f_type != TMPFS_MAGIC) {
		m->is_ending = true;
		return fail(-EINVAL, "--ca needs a tmpfs at %s", ca->folder);
	}
	ca->m = m;
	r = lease_update(m, &ca->lease, !resigns && !m->is_ending);
	if (!ca->lease.is_held) {
		drop_local_copy(ca);
		ca->worked_ns = ca->writer_seen_ns = monotonic_ns();
		if (resigns)
			m->pause_s = 3 * TURN_S;
		return r;
	}
	for (size_t i = 0; r == 0 && i < ARRAY_SIZE(steps); i++)
		r = steps[i](ca);
	if (r == 0)
		ca->worked_ns = monotonic_ns();
	return r;
}

int membership_serve_ca(struct follow *follow)
{
	struct ca *ca = arena_new(&follow->arena, struct ca, 1);

	state_path(follow->instance, "ca", ca->folder);
	ca->worked_ns = ca->writer_seen_ns = monotonic_ns();
	return membership_run(follow, ca_turn, ca);
}
