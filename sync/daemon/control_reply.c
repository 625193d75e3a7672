// SPDX-License-Identifier: GPL-2.0
/* Completes a call on dfwsyncd's control socket with a result or an error. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "log.h"
#include "sync/daemon/control.h"

struct control_call {
	void (*replied)(void *data, json_t *reply);
	void *data;
};

struct control_call *control_call_new(void (*replied)(void *data, json_t *reply), void *data)
{
	struct control_call *call = calloc(1, sizeof(*call));

	if (call)
		*call = (struct control_call){.replied = replied, .data = data};
	return call;
}

void control_reply(struct control_call *call, json_t *reply)
{
	call->replied(call->data, reply);
	free(call);
}

void control_done(struct control_call *call, json_t *result)
{
	control_reply(call, json_pack("{s:i, s:o}", "status", DFW_DONE, "result",
				      result ? result : json_object()));
}

void control_failed(struct control_call *call, enum dfw_status status, const char *error,
		    json_t *errors)
{
	json_t *reply = json_pack("{s:i, s:s}", "status", status, "error", error);

	if (errors)
		json_object_set_new(reply, "errors", errors);
	control_reply(call, reply);
}

void control_failed_errno(struct control_call *call, int r)
{
	control_failed(call,
		       r == -EINVAL || r == -EEXIST || r == -EBADMSG || r == -EPERM
			       ? DFW_WRONG_INPUT
			       : DFW_FAILED,
		       failure_text(r), NULL);
}
