// SPDX-License-Identifier: GPL-2.0
/* Accessors for the parsed command line. */
#include <stdlib.h>
#include <string.h>

#include "command.h"

const char *given_argument(const struct invocation *call)
{
	return call->nr_arguments ? call->arguments[0] : NULL;
}

const char *given_nth(const struct invocation *call, const char *option, size_t n)
{
	for (size_t i = 0; i < call->nr_options; i++)
		if (strcmp(call->options[i].spec->name, option) == 0 && n-- == 0)
			return call->options[i].value;
	return NULL;
}

const char *given_value(const struct invocation *call, const char *option)
{
	return given_nth(call, option, 0);
}

bool given(const struct invocation *call, const char *option)
{
	for (size_t i = 0; i < call->nr_options; i++)
		if (strcmp(call->options[i].spec->name, option) == 0)
			return true;
	return false;
}

void invocation_free(struct invocation *call)
{
	free(call->options);
	free(call->arguments);
	free(call->device_names);
}
