// SPDX-License-Identifier: GPL-2.0
/* Looks up the cluster's hosts by name and id. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "common/base/log.h"
#include "sync/daemon/daemon.h"

int cluster_ready(const struct syncd *d)
{
	if (d->cluster.sync)
		return 0;
	/* Callers poll while the host starts or joins, so this answer is no error for the log. */
	log_set_level(LOG_CRIT);
	if (d->cluster.waits_for[0])
		fail(-ENOTCONN, "this host is not in its cluster yet: %s", d->cluster.waits_for);
	else
		fail(-ENOTCONN,
		     "this host is in no cluster: `dfwctl cluster init` or `join` makes it a "
		     "member");
	log_set_level(d->log_level);
	return -ENOTCONN;
}

const char *cluster_host_name(const struct syncd *d, uint32_t host, char *text)
{
	struct host_info info;

	if (host == d->cluster.host)
		snprintf(text, WIRE_TEXT_LEN, "%s", d->cluster.config.name);
	else if (sync_host_info(d->cluster.sync, host, &info) == 0)
		snprintf(text, WIRE_TEXT_LEN, "%s", info.name);
	else
		snprintf(text, WIRE_TEXT_LEN, "%u", host);
	return text;
}

bool cluster_bans(const struct syncd *d, uint32_t host)
{
	return trust_bundle_bans(&d->cluster.identity->trust_bundle, host);
}

struct host_search {
	const struct syncd *d;
	const char *name;
	uint32_t host;
};

static void match_member(void *data, const struct member_record *member)
{
	struct host_search *search = data;
	char text[WIRE_TEXT_LEN];

	if (!cluster_bans(search->d, member->host) &&
	    (!search->host || member->state < MEMBER_DEAD) &&
	    strcmp(cluster_host_name(search->d, member->host, text), search->name) == 0)
		search->host = member->host;
}

/* The caller may have got the id from cluster_host_name(), just before the name became known. */
static void match_id(void *data, const struct member_record *member)
{
	struct host_search *search = data;
	char id[WIRE_TEXT_LEN];

	snprintf(id, sizeof(id), "%u", member->host);
	if (!cluster_bans(search->d, member->host) && strcmp(id, search->name) == 0)
		search->host = member->host;
}

uint32_t cluster_host_find(const struct syncd *d, const char *name)
{
	struct host_search search = {.d = d, .name = name};

	if (strcmp(name, d->cluster.config.name) == 0)
		return d->cluster.host;
	sync_each_member(d->cluster.sync, match_member, &search);
	if (!search.host)
		sync_each_member(d->cluster.sync, match_id, &search);
	return search.host;
}
