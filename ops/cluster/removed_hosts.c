// SPDX-License-Identifier: GPL-2.0
/* Reads from the cluster log which hosts were revoked or forgotten, and when. */
#include "common/base/json.h"
#include "ops/cluster/removed_hosts.h"

bool removed_hosts_have(const struct removed_host_list *hosts, uint32_t id)
{
	list_for_each (host, hosts)
		if (host->id == id)
			return true;
	return false;
}

struct removed_host_list removed_hosts_in(struct arena *arena,
					  const struct listed_decision_list *entries)
{
	struct removed_host_list hosts = {};

	list_for_each (entry, entries) {
		const json_t *host = entry->content;
		const uint32_t id = (uint32_t)strtoul(string_or(entry->key, ""), nullptr, 10);
		const bool never_joined = json_number(host, "join_by") != 0;

		if (!streq(entry->kind, "host") || !host || never_joined ||
		    streq(json_text(host, "state"), "admitted") || removed_hosts_have(&hosts, id))
			continue;
		*list_push(arena, &hosts) = (struct removed_host){
			id, arena_strdup(arena, json_text_or(host, "name", "?")), entry->at};
	}
	return hosts;
}
