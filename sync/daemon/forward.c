// SPDX-License-Identifier: GPL-2.0
/* Forwards a command about a vport to the host that owns the vport. */
#include <errno.h>
#include <string.h>

#include "json.h"
#include "log.h"
#include "sync/daemon/commands.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/forward.h"
#include "sync/daemon/query_answers.h"

#define LONGEST_MS 70000 /* longer than any command waits */

/* ---- Finding the owner ----------------------------------------------------------------------- */

uint32_t forward_owner(const struct syncd *d, const json_t *arguments)
{
	const char *name = json_text(arguments, "vport");
	struct sync_vport vport;

	if (d->cluster.sync && name && remote_find(d, name, &vport) &&
	    vport.host != d->cluster.host)
		return vport.host;
	return 0;
}

/* ---- Asking ---------------------------------------------------------------------------------- */

static void on_forwarded_answer(void *data, const struct query *query, json_t *answer)
{
	struct control_call *call = data;
	json_t *reply = query_reply(query);

	if (reply)
		control_reply(call, json_incref(reply));
	else if (json_is_string(answer))
		control_failed(call, DFW_FAILED, json_string_value(answer), NULL);
	else
		control_failed(call, DFW_FAILED, strerror(-query_status(query)), NULL);
}

int forward_command(struct syncd *d, uint32_t host, struct control_call *call,
		    const json_t *request)
{
	int r = query_ask(d, host,
			  json_pack("{s:O, s:O, s:O*}", "command",
				    json_object_get(request, "command"), "arguments",
				    json_object_get(request, "arguments"), "by",
				    json_object_get(request, "by")),
			  LONGEST_MS, on_forwarded_answer, call);

	if (r < 0)
		return fail_errno(r, "cannot ask the vport's host");
	return 0;
}
