// SPDX-License-Identifier: GPL-2.0
/* Tests whether this host exchanges messages with its cluster. */
#include "ops/cluster/cluster_contact.h"
#include "ops/rpc/instance.h"

/* Too long for a datagram, so that the request and its answer take the port for bulk transfers. */
#define ECHO_BYTES 2000

RECORD_DEFINE(echo_text, ECHO_TEXT_FIELDS);

const struct operation operation_echo = {
	.name = "echo",
	.signature = signature_of_echo,
	.allowed_hosts = ANY_HOST,
	.runner = IN_DFWSYNCD,
};

const char *cluster_contact_advice(struct arena *arena, const char *address)
{
	const char *colon = strrchr(address, ':');
	const unsigned long port = colon ? strtoul(colon + 1, NULL, 10) : 0;

	return arena_printf(arena,
			    "the host at %s does not answer: check that it runs, and that all "
			    "firewalls pass the TCP ports %lu and %lu in both directions",
			    address, port, port + 1);
}

static bool host_echoes(const struct dfw_context *context, struct arena *arena, const char *host)
{
	const struct echo_text echo = {arena_printf(arena, "%*s", ECHO_BYTES, "")};
	_cleanup_json_ json_t *arguments = record_encode(echo_text, &echo);
	const struct ask_arguments request = {operation_echo.name, arguments, host};
	struct query_outcome_list outcomes;

	if (operation_invoke(ask, context, arena, &request, &outcomes) < 0 || !outcomes.nr)
		return false;
	return outcomes.items[0].answer != NULL;
}

int cluster_contact_check(const char *instance)
{
	const struct dfw_context context = {.instance = instance};
	_cleanup_arena_ struct arena arena = {};
	struct cluster_status cluster;
	const char *silent;
	int r;

	if (!in_cluster(instance))
		return 0;
	r = operation_invoke(cluster_status, &context, &arena, NULL, &cluster);
	if (r < 0)
		return r;
	silent = cluster.joining;
	list_for_each (host, &cluster.hosts) {
		if (host->self || host->revoked || host->state == MEMBER_IS_LEFT)
			continue;
		silent = host->address;
		if (!member_has_answered(host))
			continue;
		if (host_echoes(&context, &arena, host->host))
			return 0;
		break;
	}
	if (!silent)
		return 0;
	return fail(-EHOSTUNREACH, "%s", cluster_contact_advice(&arena, silent));
}
