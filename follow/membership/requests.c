// SPDX-License-Identifier: GPL-2.0
/* Verifies and answers CertificateSigningRequests. The API server itself fills in spec.username and
 * spec.extra from the caller's token, which kubelet has had bound to one pod on one node. */
#include <sodium.h>

#include "follow/membership/membership.h"

/* A Node's name may be too long, or look like a host's id. None has an underscore. */
const char *membership_host_name(struct membership *m, const char *node)
{
	uint8_t hash[crypto_hash_sha256_BYTES];
	char hex[17];

	if (host_name_valid(node) && node[strspn(node, "0123456789")])
		return node;
	crypto_hash_sha256(hash, (const uint8_t *)node, strlen(node));
	return arena_printf(&m->arena, "%.46s_%s", node,
			    sodium_bin2hex(hex, sizeof(hex), hash, sizeof(hex) / 2));
}

/* Tests one term of a selector: "!key", "key=value", or "key" if `value` is NULL. */
static bool meets_term(const json_t *node, const char *key, const char *value)
{
	const json_t *labels = JSON_AT(node, "metadata", "labels");

	if (streq(key, "metadata.name"))
		return streq(TEXT_AT(node, "metadata", "name"), value);
	if (*key == '!')
		return !json_text(labels, key + 1);
	if (value)
		return streq(json_text(labels, key), value);
	return json_text(labels, key);
}

bool membership_selects(struct membership *m, const char *setting, const json_t *node)
{
	char *rest = arena_strdup(&m->arena, follow_setting(m->follow, setting, "")), *value;

	while ((value = strsep(&rest, ","))) {
		const char *key = strsep(&value, "=");

		if (*key && !meets_term(node, key, value))
			return false;
	}
	return true;
}

bool membership_is_operator(struct membership *m, const json_t *node)
{
	return streq(TEXT_AT(node, "metadata", "name"), m->node) ||
	       membership_selects(m, "operators", node);
}

static const json_t *find_condition(const json_t *csr, const char *type)
{
	EACH_ELEMENT (condition, JSON_AT(csr, "status", "conditions"))
		if (streq(TEXT_AT(condition, "type"), type))
			return condition;
	return NULL;
}

const char *kube_request_refusal(const json_t *csr)
{
	const json_t *condition = find_condition(csr, "Denied") ?: find_condition(csr, "Failed");

	return condition ? TEXT_AT(condition, "message") : NULL;
}

bool kube_request_is_open(const json_t *csr)
{
	return !kube_request_refusal(csr) && !*TEXT_AT(csr, "status", "certificate");
}

#define CLAIM(csr, name)                                                                          \
	string_or(                                                                                \
		json_string_value(json_array_get(                                                 \
			JSON_AT(csr, "spec", "extra", "authentication.kubernetes.io/" name), 0)), \
		"")

/* Gets an object that a token is bound to. A later one of the same name does not count. */
static int get_bound(struct membership *m, const char *folder, const char *name, const char *uid,
		     json_t **object)
{
	const int r = kube_get(m, arena_printf(&m->arena, "/api/v1/%s/%s", folder, name), object);

	if (r == -ENOENT || (r == 0 && !streq(TEXT_AT(*object, "metadata", "uid"), uid)))
		return fail(-EPERM, "the token is bound to %s/%s, which is deleted", folder, name);
	return r;
}

int kube_request_verify(struct membership *m, const json_t *csr, struct applicant *applicant)
{
	const char *account =
		arena_printf(&m->arena, "system:serviceaccount:%s:dfw-join", m->namespace);
	const char *pods = arena_printf(&m->arena, "namespaces/%s/pods", m->namespace);
	const char *pem = kube_decode(m, TEXT_AT(csr, "spec", "request"));
	json_t *node, *pod;
	int r;

	applicant->node = CLAIM(csr, "node-name");
	if (!streq(TEXT_AT(csr, "spec", "username"), account))
		return fail(-EPERM, "only %s may ask", account);
	if (!*applicant->node || !*CLAIM(csr, "pod-name"))
		return fail(-EPERM,
			    "the token names no pod and node, as Kubernetes 1.30 or later does");
	if (join_request_read(&applicant->request, pem, strlen(pem)) < 0)
		return fail(-EPERM, "the request needs a host's name and an Ed25519 key");
	if (!streq(applicant->request.name, membership_host_name(m, applicant->node)))
		return fail(-EPERM, "a pod on %s may not ask for %s", applicant->node,
			    applicant->request.name);
	r = get_bound(m, "nodes", applicant->node, CLAIM(csr, "node-uid"), &node);
	if (r == 0)
		r = get_bound(m, pods, CLAIM(csr, "pod-name"), CLAIM(csr, "pod-uid"), &pod);
	if (r != 0)
		return r;
	applicant->is_operator = membership_is_operator(m, node);
	applicant->address = TEXT_AT(pod, "status", "hostIP");
	EACH_ELEMENT (owner, JSON_AT(pod, "metadata", "ownerReferences"))
		if (streq(TEXT_AT(owner, "kind"), "DaemonSet"))
			return 0;
	return fail(-EPERM, "the pod does not belong to a DaemonSet");
}

static int update_request(struct membership *m, json_t **csr, const char *subresource)
{
	const char *name = http_escape(&m->arena, TEXT_AT(*csr, "metadata", "name"));

	return kube_update(m, arena_printf(&m->arena, REQUESTS_PATH "/%s/%s", name, subresource),
			   csr);
}

static int add_condition(struct membership *m, json_t **csr, const char *type, const char *message)
{
	json_t *conditions = json_pack("[{s:s, s:s, s:s, s:s}]", "type", type, "status", "True",
				       "reason", "NodeIdentity", "message", message);

	json_array_extend(conditions, JSON_AT(*csr, "status", "conditions"));
	json_object_set_new(*csr, "status", json_pack("{s:o}", "conditions", conditions));
	return update_request(m, csr, "approval");
}

/* Somebody else's approval proves nothing here, but the API does not let it be withdrawn. */
int kube_request_refuse(struct membership *m, json_t *csr, const char *reason)
{
	printf("a request of %s is refused: %s\n", TEXT_AT(csr, "spec", "username"), reason);
	return add_condition(m, &csr, find_condition(csr, "Approved") ? "Failed" : "Denied",
			     reason);
}

/* The API wants the certificate in PEM, and allows any text before it. That is the invitation. */
int kube_request_grant(struct membership *m, json_t *csr, const struct invitation *invitation)
{
	const struct certificate *certificate = &invitation->certificate;
	_cleanup_free_ char *json = NULL;
	const char *text;
	int r = invitation_write(invitation, &json);

	if (r == 0 && !find_condition(csr, "Approved"))
		r = add_condition(m, &csr, "Approved", "dfw's pod on that node has asked");
	if (r < 0)
		return r;
	text = arena_printf(&m->arena, "%s" PEM_BEGIN "%s\n-----END CERTIFICATE-----\n", json,
			    kube_encode(m, certificate->bytes, certificate->nr));
	json_object_set_new(JSON_AT(csr, "status"), "certificate",
			    json_string(kube_encode(m, text, strlen(text))));
	return update_request(m, &csr, "status");
}
