// SPDX-License-Identifier: GPL-2.0
/* Serves the queries of the flow log. Also tells on which host a vport has always run, so that
 * other hosts' reports about it can be checked. */
#include "ops/flows/flow_log.h"
#include "loader/serve/dfwd.h"
#include "loader/serve/request.h"
#include "libdfw/model/vports/vm.h"

/* Queues a query of the flow log. The reply is sent later, once a background thread has read the
 * database. */
static int queue_query(const struct dfwd_request *request, struct arena *arena,
		       const struct flow_log_request *query, struct packed_report *result)
{
	struct dfwd *d = request->d;

	(void)arena, (void)result;
	/* The drops of the last moment may still be in the ring buffer. */
	events_consume(&d->events);
	return flow_log_ask(&d->flow_log, query, request->reply->untrusted, &request->reply->call);
}
DFWD_SERVES(host_flow_log, queue_query);

static struct vport_origin origin_of(const char *vport, const char *host, uint64_t epoch)
{
	if (EPOCH_HAS_MOVED(epoch))
		return (struct vport_origin){.vport = vport};
	return (struct vport_origin){vport, host};
}

static int list_origins(const struct dfwd_request *request, struct arena *arena,
			const struct vport_origin_arguments *arguments,
			struct vport_origin_list *result)
{
	const struct realised *realised = &request->d->realised;
	struct hash_table asked = {};

	list_for_each (name, &arguments->vports)
		hash_table_add_name(arena, &asked, *name, name);
	for (size_t i = 0; i < realised->remote.nr; i++) {
		const struct remote_vport *remote = realised->remote.list[i];

		if (hash_table_find_name(&asked, remote->vport.name))
			*list_push(arena, result) =
				origin_of(remote->vport.name, remote->host, remote->epoch);
	}
	for (size_t i = 0; i < realised->vports->nr; i++) {
		const struct vport_spec *spec = realised->vports->list[i]->spec;

		if (hash_table_find_name(&asked, spec->name))
			*list_push(arena, result) = origin_of(spec->name, "", spec->epoch);
	}
	return 0;
}
DFWD_SERVES(first_hosts, list_origins);
