// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "client.h"
#include "instance.h"
#include "log.h"
#include "output.h"
#include "util.h"
#include "api/pins/view.h"

enum exit_status view_failed(const struct invocation *call, const char *vport, int error)
{
	log_set_level(LOG_CRIT);
	return complain_failure(pins_fail(call->instance, vport, error));
}

enum exit_status state_json_or_complain(const struct invocation *call, const char *file,
					const char *missing, json_t **json)
{
	log_set_level(LOG_CRIT);
	return complain_failure(state_json_or_fail(call->instance, file, missing, json));
}
