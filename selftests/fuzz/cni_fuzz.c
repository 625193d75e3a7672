// SPDX-License-Identifier: GPL-2.0
/*
 * Fuzzes dfw-cni. An input has CNI_COMMAND and CNI_ARGS on a line each, and then the configuration.
 * There is no pod, so ADD must never succeed; the steps behind the search for its veth are called
 * directly. Each failure must give an error in JSON, and each input keep to its budget.
 */
#define main cni_main
#include "follow/cni/main.c" // NOLINT(bugprone-suspicious-include)
#undef main

#include "common/base/arena.h"
#include "selftests/fuzz/budget.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void try_command(const char *command, const json_t *config)
{
	_cleanup_json_ json_t *output = NULL;
	const int code = run_cni_command(command, config, &output);

	if (!code && (streq(command, "ADD") || streq(command, "CHECK")))
		abort();
	if (!code)
		return;
	if (json_number(output, "code") != code || !json_text(output, "msg"))
		abort();
}

static void try_addresses(const json_t *config)
{
	_cleanup_json_ json_t *nic =
		json_pack("{s:s, s:[], s:[], s:o*}", "interface", "eth0", "ips", "node_ips", "pod",
			  cni_argument("K8S_POD_NAME"));
	struct dfw_addr address;
	const json_t *ip;
	size_t i;

	if (cni_result_addresses(nic, json_object_get(config, "prevResult")) < 0)
		return;
	json_array_foreach (json_object_get(nic, "ips"), i, ip)
		if (addr_parse(json_string_value(ip), &address) < 0)
			abort();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static char variable[4096]; /* setenv() would keep each value */
	_cleanup_(budget_end) struct budget budget = budget_begin(size);
	_cleanup_free_ char *text = must_have(strndup((const char *)data, size));
	_cleanup_json_ json_t *config = NULL;
	char *rest = text;
	const char *command = strsep(&rest, "\n"), *arguments = strsep(&rest, "\n");

	if (!rest)
		return -1;
	log_set_level(LOG_CRIT);
	snprintf(variable, sizeof(variable), "CNI_ARGS=%s", arguments);
	putenv(variable);
	setenv("CNI_CONTAINERID", "c", 1);
	setenv("CNI_IFNAME", "eth0", 1);
	setenv("CNI_NETNS", "/dev/null", 1);
	config = json_loads(rest, 0, NULL);
	/* STATUS would connect to a follower of this machine. */
	if (!streq(command, "STATUS"))
		try_command(command, config);
	try_addresses(config);
	return 0;
}
