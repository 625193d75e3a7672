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

enum exit_status select_vports(const struct invocation *call, const char *vport, char ***names,
			       size_t *nr)
{
	int r;

	if (!vport) {
		r = view_vports(call->instance, names, nr);
		return r < 0 ? view_failed(call, NULL, r) : EXIT_DONE;
	}
	*names = calloc(1, sizeof(**names));
	if (*names)
		(*names)[0] = strdup(vport);
	*nr = *names && (*names)[0] ? 1 : 0;
	return *nr ? EXIT_DONE : no_memory();
}

bool vport_vanished(const char *asked_for, int error)
{
	return !asked_for && error == -ENOENT;
}
