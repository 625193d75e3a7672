/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_KUBERNETES_CA_API_H
#define SELFTESTS_KUBERNETES_CA_API_H

/* A pod of dfw-ca whose node is not a member, with an API server in memory. */

#include "follow/membership/ca.c" // NOLINT(bugprone-suspicious-include)
#include "selftests/cluster/secure_cluster.h"

#define FIRST_ID 100 /* of the reusable invitation */

static struct {
	json_t *objects;       /* one of each resource, by a part of its path */
	const char *conflicts; /* the resource whose updates fail */
} api;

static struct follow follow = {.instance = "no-such-instance"};
static struct membership pod = {.follow = &follow,
				.namespace = "dfw",
				.node = "home",
				.address = "192.0.2.1",
				.cluster_folder = "/nonexistent"};
static struct ca authority = {.m = &pod, .folder = "/nonexistent"};

typeof(http_fetch) __wrap_http_fetch, __wrap_http_put;

static struct http_result api_answer(struct arena *arena, long status, const char *body)
{
	return (struct http_result){
		.status = status, .body = arena_strdup(arena, body), .nr = strlen(body)};
}

struct http_result __wrap_http_fetch(struct http *http, const char *path, const char *body, long ms,
				     struct arena *arena)
{
	(void)http, (void)body, (void)ms;
	EACH_MEMBER (object, api.objects) {
		_cleanup_free_ char *text = NULL;

		if (!strstr(path, KEY_OF(object)))
			continue;
		if (json_is_integer(object))
			return api_answer(arena, json_integer_value(object), "<html>");
		text = must_have(json_dumps(object, JSON_ENCODE_ANY));
		if (strchr(path, '?'))
			return api_answer(
				arena, 200,
				arena_printf(arena, "{\"metadata\": {}, \"items\": [%s]}", text));
		return api_answer(arena, 200, text);
	}
	return api_answer(arena, 404, "{\"details\": {\"name\": \"it\"}}");
}

struct http_result __wrap_http_put(struct http *http, const char *path, const char *body, long ms,
				   struct arena *arena)
{
	if (api.conflicts && strstr(path, api.conflicts))
		return api_answer(arena, 409, "{}");
	EACH_MEMBER (object, api.objects)
		if (strstr(path, KEY_OF(object)))
			json_object_update(object,
					   arena_take_json(arena, json_loads(body, 0, NULL)));
	return __wrap_http_fetch(http, path, NULL, ms, arena);
}

static json_t *in_base64(const char *text)
{
	return json_string(kube_encode(&pod, text, strlen(text)));
}

/* Puts `state` into the Secret, with the invitation of a new CA. */
static void api_put_secret(json_t *state)
{
	static struct test_cluster cluster;
	static struct invitation invitation;
	static struct identity reusable;
	_cleanup_free_ char *written = NULL, *text = NULL;

	test_cluster_make(&cluster, 1);
	invitation.secret = reusable.secret = cluster.ca;
	test_certify(&cluster, &reusable, FIRST_ID);
	invitation.certificate = reusable.certificate;
	invitation.certificate.roles = ROLE_OPERATOR;
	certificate_sign(&invitation.certificate, &cluster.ca);
	invitation.trust_bundle = cluster.trust_bundle;
	invitation.has_secret = true;
	add_seed(&invitation, "192.0.2.1:7472");
	if (invitation_write(&invitation, &written) < 0)
		abort();
	json_object_set_new(state, "invitation", json_string(written));
	text = must_have(json_dumps(state, JSON_ENCODE_ANY));
	json_object_set_new(
		api.objects, "secrets",
		json_pack("{s:{}, s:{s:o}}", "metadata", "data", "ca.json", in_base64(text)));
}

/* Lets a new key ask for that name in the CertificateSigningRequest. */
static struct public_key api_put_request(const char *name)
{
	_cleanup_free_ char *pem = NULL;
	struct secret_key secret;

	secret_key_make(&secret);
	if (join_request_write(name, &secret, &pem) < 0)
		abort();
	json_object_set_new(JSON_AT(api.objects, "requests", "spec"), "request", in_base64(pem));
	return secret_key_public(&secret);
}

/* Runs the steps of a turn that need no daemons. */
static int admit_nodes(void)
{
	int r = read_state(&authority);

	if (r == 0)
		r = retire_deleted_nodes(&authority);
	return r < 0 ? r : answer_requests(&authority);
}

static void api_end(void)
{
	json_decref(TAKE_PTR(api.objects));
	arena_free(&pod.arena);
	failure_forget();
}

#endif
