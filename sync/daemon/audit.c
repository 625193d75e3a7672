// SPDX-License-Identifier: GPL-2.0
#include <errno.h>

#include "api/control/audit_log.h"
#include "json.h"
#include "log.h"
#include "sync/daemon/daemon.h"

#define MOST_WAITING 1024 /* failures may take half of the places */

struct audited_call {
	struct syncd *d;
	struct control_call *call;
	json_t *entry;
};

static void queue_audited(struct syncd *d, json_t *entry, const json_t *reply)
{
	const size_t most =
		json_number(reply, "status") == DFW_DONE ? MOST_WAITING : MOST_WAITING / 2;
	const bool full = json_array_size(d->audit.waiting) >= most;

	if (!audit_end(entry, reply))
		return;
	if (full || !dfwd_connected(d))
		audit_tell(entry);
	if (full) {
		log_error("dfwd does not take the entries of the audit log: one is lost");
		return;
	}
	d->audit.waiting = d->audit.waiting ?: json_array();
	json_array_append(d->audit.waiting, entry);
	audit_turn(d);
}

static void on_audited_reply(void *data, json_t *reply)
{
	_cleanup_free_ struct audited_call *audited = data;

	queue_audited(audited->d, audited->entry, reply);
	json_decref(audited->entry);
	control_reply(audited->call, reply);
}

struct control_call *audit_call(struct syncd *d, struct control_call *call, const char *operation,
				const json_t *request)
{
	struct audited_call *audited = malloc(sizeof(*audited));
	struct control_call *outer = audited ? control_call_new(on_audited_reply, audited) : NULL;

	if (outer)
		*audited = (struct audited_call){d, call, audit_begin(operation, request)};
	else
		free(audited);
	return outer;
}

void audit_refusal(struct syncd *d, const char *operation, const json_t *request, const char *why)
{
	_cleanup_json_ json_t *entry = audit_begin(operation, request);
	_cleanup_json_ json_t *reply =
		json_pack("{s:i, s:s}", "status", DFW_WRONG_INPUT, "error", why);

	queue_audited(d, entry, reply);
}

/* If the link broke, the entries are sent again. A dfwd of release 0.2 has no audit log. */
static void on_audit_taken(void *data, int status, const struct link_packet *packet)
{
	struct audit_queue *queue = &((struct syncd *)data)->audit;

	for (; packet && queue->nr_sent; queue->nr_sent--) {
		if (status < 0)
			audit_tell(json_array_get(queue->waiting, 0));
		json_array_remove(queue->waiting, 0);
	}
	queue->nr_sent = 0;
}

void audit_turn(struct syncd *d)
{
	_cleanup_json_ json_t *text = NULL;

	if (d->audit.nr_sent || !json_array_size(d->audit.waiting) || !dfwd_connected(d))
		return;
	text = json_pack("{s:O}", "entries", d->audit.waiting);
	if (dfwd_request_text(d, json_pack("{s:s}", "request", "audit"), text, on_audit_taken, d) ==
	    0)
		d->audit.nr_sent = json_array_size(d->audit.waiting);
}
