// SPDX-License-Identifier: GPL-2.0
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

struct owner_search {
	const char *name;
	uint32_t owner;
	uint64_t epoch;
};

static void match_forwarded(void *data, const struct sync_vport *found)
{
	struct owner_search *search = data;
	char name[WIRE_TEXT_LEN];

	if (vport_text(found->description, VPORT_NAME, name) == 0 &&
	    strcmp(name, search->name) == 0 && found->epoch >= search->epoch) {
		search->owner = found->host;
		search->epoch = found->epoch;
	}
}

uint32_t forward_owner(const struct syncd *d, const json_t *arguments)
{
	struct owner_search search = {.name = json_text(arguments, "vport")};

	if (!d->cluster.sync || !search.name)
		return 0;
	sync_each_vport(d->cluster.sync, match_forwarded, &search);
	return search.owner == d->cluster.host ? 0 : search.owner;
}

/* ---- Asking ---------------------------------------------------------------------------------- */

static void on_forwarded_answer(void *data, const struct query *query, json_t *answer)
{
	struct control_call *call = data;
	int status = query_status(query);

	if (status == 0 && json_is_object(answer))
		control_reply(call, json_incref(answer));
	else
		control_failed(call, DFW_FAILED,
			       json_is_string(answer) ? json_string_value(answer)
			       : status < 0	      ? strerror(-status)
						      : "the owner's answer is not understood",
			       NULL);
}

int forward_command(struct syncd *d, uint32_t host, struct control_call *call,
		    const json_t *request)
{
	int r = query_ask(d, host,
			  json_pack("{s:s, s:O, s:O, s:O*}", "what", "command", "command",
				    json_object_get(request, "command"), "arguments",
				    json_object_get(request, "arguments"), "by",
				    json_object_get(request, "by")),
			  LONGEST_MS, on_forwarded_answer, call);

	return r < 0 ? fail_errno(r, "cannot ask the vport's host") : 0;
}
