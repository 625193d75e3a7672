// SPDX-License-Identifier: GPL-2.0
/* The loop of `dfw-follow --join` and `--ca`, and their blocking calls of the API server. */
#include <signal.h>
#include <sodium.h>

#include "ops/rpc/instance.h"
#include "follow/membership/membership.h"

#define CALL_MS 10000
#define BASE64	sodium_base64_VARIANT_ORIGINAL

typedef struct http_result http_method(struct http *http, const char *path, const char *body,
				       long timeout_ms, struct arena *arena);

static int call_api(struct membership *m, http_method *method, const char *path, json_t **object)
{
	_cleanup_free_ char *body =
		*object ? must_have(json_dumps(*object, JSON_COMPACT | JSON_ENCODE_ANY)) : NULL;
	struct http_result result;
	json_t *answer;
	int r = kube_watch_authorize(&m->api);

	if (r < 0)
		return fail(-EIO, "%s", failure_text(r));
	result = method(m->api.http, path, body, CALL_MS, &m->arena);
	if (result.error)
		return fail(-EIO, "the API server does not answer: %s", result.text);
	answer = arena_take_json(&m->arena, platform_json_parse((char *)result.body, result.nr));
	if (result.status / 100 == 2 && JSON_AT(answer, "metadata")) {
		*object = answer;
		return 0;
	}
	r = result.status == 409 ? -ESTALE : -EIO;
	/* A proxy's 404 must not count as a deleted Node. */
	if (result.status == 404 && *TEXT_AT(answer, "details", "name"))
		r = -ENOENT;
	return fail(r, "%s: status %ld: %s", path, result.status, TEXT_AT(answer, "message"));
}

int kube_get(struct membership *m, const char *path, json_t **object)
{
	*object = NULL;
	return call_api(m, http_fetch, path, object);
}

int kube_create(struct membership *m, const char *path, json_t **object)
{
	return call_api(m, http_fetch, path, object);
}

int kube_update(struct membership *m, const char *path, json_t **object)
{
	return call_api(m, http_put, path, object);
}

const char *kube_cluster_object(struct membership *m, const char *group, const char *resource)
{
	return arena_printf(&m->arena, "/%s/namespaces/%s/%s/" CLUSTER_OBJECT, group, m->namespace,
			    resource);
}

const char *kube_encode(struct membership *m, const void *bytes, size_t nr)
{
	const size_t capacity = sodium_base64_encoded_len(nr, BASE64);

	return sodium_bin2base64(arena_alloc(&m->arena, capacity), capacity, bytes, nr, BASE64);
}

const char *kube_decode(struct membership *m, const char *base64)
{
	const size_t nr = strlen(base64);
	void *text = arena_alloc(&m->arena, nr + 1);

	if (sodium_base642bin(text, nr, base64, nr, NULL, NULL, NULL, BASE64) < 0)
		return "";
	return text;
}

int membership_run(struct follow *follow, int (*turn)(struct membership *m, void *data), void *data)
{
	struct membership m = {.follow = follow,
			       .namespace = follow_setting(follow, "namespace", NULL),
			       .node = follow_setting(follow, "node", NULL),
			       .address = follow_setting(follow, "address", NULL)};
	char logged[1024] = "";
	sigset_t ending;
	int r;

	if (!m.namespace || !m.node || !m.address)
		return fail(-EINVAL, "give kubernetes namespace=NAME node=NAME address=ADDRESS");
	r = sodium_init() < 0 ? -EIO : kube_watch_open(&m.api, follow, false);
	if (r < 0)
		return r;
	state_path(follow->instance, "cluster", m.cluster_folder);
	setlinebuf(stdout);
	sigemptyset(&ending);
	sigaddset(&ending, SIGTERM);
	sigaddset(&ending, SIGINT);
	sigprocmask(SIG_BLOCK, &ending, NULL);
	while (!m.is_ending) {
		m.is_ending =
			sigtimedwait(&ending, NULL, &(struct timespec){.tv_sec = m.pause_s}) > 0;
		m.pause_s = TURN_S;
		failure_forget();
		r = turn(&m, data);
		if (r < 0 && !m.is_ending && !streq(logged, failure_text(r)))
			puts(failure_text(r));
		snprintf(logged, sizeof(logged), "%s", r < 0 ? failure_text(r) : "");
		arena_free(&m.arena);
	}
	kube_watch_close(&m.api);
	return r;
}
