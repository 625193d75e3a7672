// SPDX-License-Identifier: GPL-2.0
#include "operation.h"
#include "policy/language/words.h"

/* Lists the built-in services. */
static int list_known_services(const struct dfw_context *context, const json_t *arguments,
			       json_t **result)
{
	const char *word = json_text_or(arguments, "word", "");

	(void)context;
	*result = json_array();
	for (const struct built_in_service *service = built_in_services; service->name; service++)
		if (strstr(service->name, word) || strstr(service->text, word))
			json_array_append_new(*result,
					      json_pack("{s:s, s:s}", "name", service->name,
							"means", service->text));
	return 0;
}

static const struct field service_arguments[] = {
	{"word", IS_STRING, "only services whose name or ports contain it"},
};

static const struct field service_fields[] = {
	{"name", IS_STRING, "name of the service"},
	{"means", IS_STRING, "its protocols and ports, in the policy's language"},
};

const struct operation operation_service_list = {
	.name = "service-list",
	.help = "the services that every policy knows by name",
	ARGUMENTS(service_arguments),
	RESULT_ARRAY(service_fields),
	.run = list_known_services,
};
