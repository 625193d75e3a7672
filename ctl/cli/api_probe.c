// SPDX-License-Identifier: GPL-2.0
/* Tests with a real request whether this host's dfw-api answers. */
#include <fcntl.h>
#include <sched.h>

#include "ops/status/problems.h"
#include "ctl/cli/api_probe.h"
#include "common/system/http_client.h"

#define ANSWER_MS    10000
#define OPEN_PATH    "/api/v1/oidc" /* needs no login */
#define ENABLED_UNIT "/etc/systemd/system/multi-user.target.wants/dfw-api@%s.service"

int api_probe(const char *endpoint)
{
	_cleanup_arena_ struct arena arena = {};
	const char *loopback = *endpoint == ':' ? "127.0.0.1" : "";
	const char *url = arena_printf(&arena, "https://%s%s", loopback, endpoint);
	/* The certificate need not name this address, and the request holds no secret. */
	const struct http_config config = {
		.urls = &url, .nr_urls = 1, .unverified = true, .connect_ms = ANSWER_MS};
	struct http_result result;
	struct http *http;
	const int r = http_open(&config, &http);

	if (r < 0)
		return r;
	result = http_fetch(http, OPEN_PATH, NULL, ANSWER_MS, &arena);
	http_close(http);
	if (result.error < 0)
		return fail(result.error, "dfw-api does not answer at %s: %s", url, result.text);
	if (result.status != 200)
		return fail(-EPROTO, "dfw-api answers at %s with status %ld", url, result.status);
	return 0;
}

int api_probe_instance(const char *instance)
{
	_cleanup_arena_ struct arena arena = {};
	const struct running_api api = running_api_read(instance, &arena);
	_cleanup_close_ int home = -1, there = -1;
	int r;

	if (!api.expires && access(arena_printf(&arena, ENABLED_UNIT, instance), F_OK) == 0)
		return fail(-ECONNREFUSED, "dfw-api is enabled, but does not run");
	if (!api.endpoint)
		return 0;
	/* The server may listen in another network namespace. */
	home = open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC);
	there = open(arena_printf(&arena, "/proc/%ld/ns/net", api.pid), O_RDONLY | O_CLOEXEC);
	if (home < 0 || there < 0 || setns(there, CLONE_NEWNET) < 0)
		return api_probe(api.endpoint);
	r = api_probe(api.endpoint);
	setns(home, CLONE_NEWNET);
	return r;
}
