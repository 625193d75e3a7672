// SPDX-License-Identifier: GPL-2.0
/*
 * Fuzzes the worker of dfw-api. The input is all bytes of a connection, which the real library
 * reads. After a NUL may follow the active policy. This file plays the monitor, which knows the
 * token "t". A policy that the worker writes must be valid, and no call may come without a login.
 */
#include <signal.h>
#include <sys/socket.h>

#include "libdfw/model/policy/bundle.h"
#include "selftests/cluster/bundles.h"
#include "server/routes.h"

#define INPUT_BYTES 16384

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int __wrap_privsep_send(int fd, int number, const char *text, size_t bytes);
int __wrap_privsep_receive(int fd, size_t longest, int *number, char **text, size_t *bytes);

static const char usual_policy[] =
	"group web { tag app=web, not 10.0.0.1 } # front\n"
	"group db {\n\t# old\n\tvport \"db-*\" # one\n\t10.1.0.0/16\n}\n"
	"service pg { tcp 5432, 5433; udp 53 }\n"
	"tier top { drop-it: drop from 192.0.2.1 }\n"
	"tier a applied-to tag t {\n\tr: allow from web # why\n\t\tto db\n}\n"
	"tier b { r: drop; s: allow service pg }\n";
static json_t *active, *pending;
static int pending_status, pending_elements;

static json_t *result_of(const char *operation, json_t *arguments)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_policy_ struct policy *policy = NULL;
	_cleanup_arena_ struct arena arena = {};
	struct policy_bundle bundle;

	if (strcmp(operation, "policy-text") == 0)
		return json_deep_copy(active);
	if (strcmp(operation, "vport-list") == 0)
		return json_pack("[{s:s}]", "name", "vm1");
	if (strcmp(operation, "vport-show") == 0)
		return json_pack("{s:s, s:s}", "name", "vm1", "dev", "tap1");
	/* Only the changes of objects have such a comment. */
	if (strcmp(operation, "policy-edit") == 0 &&
	    strstr(json_text_or(arguments, "comment", ""), " " API_ROOT "/") &&
	    !strstr(json_text(arguments, "comment"), "/policy") &&
	    json_object_size(arguments) == 4 &&
	    json_equal(json_object_get(arguments, "main"), json_object_get(active, "main")) &&
	    (record_decode(policy_bundle, arguments, &arena, &bundle) < 0 ||
	     bundle_parse_texts(&bundle, &policy, &errors) < 0))
		abort();
	return json_object();
}

int __wrap_privsep_send(int fd, int number, const char *text, size_t bytes)
{
	_cleanup_json_ json_t *request = json_loadb(text, bytes, 0, NULL);
	const bool known = strcmp(json_text_or(request, "token", ""), "t") == 0 ||
			   json_text(request, "session");

	(void)fd;
	if (!request || (number == MONITOR_CALL && !known))
		abort();
	json_decref(pending);
	pending_status = known ? 200 : 401;
	pending_elements = json_object_get(request, "each") ? 2 : 0;
	pending = known ? json_pack("{s:o}", "result",
				    result_of(json_text_or(request, "operation", ""),
					      json_object_get(request, "arguments")))
			: json_pack("{s:s}", "error", "no");
	return 0;
}

int __wrap_privsep_receive(int fd, size_t longest, int *number, char **text, size_t *bytes)
{
	(void)fd, (void)longest;
	*number = pending_elements-- > 0 ? MONITOR_ELEMENT : pending_status;
	*text = json_compact(pending, bytes);
	return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static struct api_worker worker = {.console = -1, .proxy_header = "X-User"};
	static struct http_site site = {.admit = api_admit, .handle = api_handle, .data = &worker};
	const uint8_t *nul = size ? memchr(data, 0, size) : NULL;
	const size_t sent = nul ? (size_t)(nul - data) : size;
	const struct sockaddr_in peer = {.sin_family = AF_INET};
	int ends[2];

	log_set_level(LOG_CRIT);
	signal(SIGPIPE, SIG_IGN);
	if (size > INPUT_BYTES)
		return 0;
	if ((!site.daemon && http_prepare(&site) < 0) ||
	    socketpair(AF_UNIX, SOCK_STREAM, 0, ends) < 0)
		abort();
	active =
		json_bundle("active.dfw", nul ? json_stringn((const char *)nul + 1, size - sent - 1)
					      : json_string(usual_policy));
	/* No answer is read. So the first one fails to be sent, which ends the connection. */
	if (active && write(ends[0], data, sent) == (ssize_t)sent &&
	    shutdown(ends[0], SHUT_RDWR) == 0)
		http_serve_one(&site, TAKE_FD(ends[1]), (const struct sockaddr *)&peer,
			       sizeof(peer));
	cleanup_close(&ends[0]);
	cleanup_close(&ends[1]);
	json_decref(TAKE_PTR(active));
	json_decref(TAKE_PTR(pending));
	return 0;
}
