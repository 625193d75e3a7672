// SPDX-License-Identifier: GPL-2.0
/* Passes the addresses that this host's VMs have called in vain on to the other hosts. */
#include "ops/vports/sought_addresses.h"
#include "sync/daemon/daemon.h"

#define SEEK_WAIT_MS 1000

/* A host that finds an address publishes its vport. If a request is lost, the VM calls again. */
static void ignore_answers(void *data, json_t *answers)
{
	(void)data;
	json_decref(answers);
}

static int ask_other_hosts(struct syncd *d, struct control_call *call, struct arena *arena,
			   const struct sought_addresses *sought)
{
	(void)arena;
	if (d->cluster.sync)
		query_gather(d, QUERY_OTHERS,
			     query_request("address-seek", record_encode(sought_addresses, sought)),
			     SEEK_WAIT_MS, ignore_answers, NULL);
	control_done(call, NULL);
	return 0;
}
SYNCD_SERVES(link_sought, ask_other_hosts);
