// SPDX-License-Identifier: GPL-2.0
/* bridge guard, open */
#include "client.h"
#include "json.h"
#include "output.h"

static enum exit_status change_bridge(const struct invocation *call, const char *command,
				      json_t *arguments, const char *done)
{
	_cleanup_json_ json_t *result = NULL;
	enum exit_status status = client_call(call, command, arguments, &result);

	if (status != EXIT_DONE)
		return status;
	if (call->json)
		return print_json(json_incref(result));
	printf("bridge %s %s\n", given_argument(call), done);
	return EXIT_DONE;
}

enum exit_status run_bridge_guard(const struct invocation *call)
{
	json_t *trusted = json_array();
	const char *name;

	for (size_t i = 0; (name = given_nth(call, "--trust", i)); i++)
		json_array_append_new(trusted, json_string(name));
	return change_bridge(
		call, "bridge-guard",
		json_pack("{s:s, s:o}", "name", given_argument(call), "trust", trusted),
		"forwards only for devices that are enforced or trusted");
}

enum exit_status run_bridge_open(const struct invocation *call)
{
	return change_bridge(call, "bridge-open", json_pack("{s:s}", "name", given_argument(call)),
			     "is not guarded any more");
}
