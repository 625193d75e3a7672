// SPDX-License-Identifier: GPL-2.0
/* Lists the built-in services, which every policy knows by name. */
#include "ops/rpc/operation.h"
#include "policy/language/words.h"

#define SERVICE_LIST_ARGUMENTS_FIELDS(F) \
	F(string, word, TENANT, "only services whose name or ports contain it")
RECORD_DECLARE(service_list_arguments, SERVICE_LIST_ARGUMENTS_FIELDS);
RECORD_DEFINE(service_list_arguments, SERVICE_LIST_ARGUMENTS_FIELDS);

#define KNOWN_SERVICE_FIELDS(F)                                                       \
	F(string, name, TENANT, "name of the service", .column = "SERVICE")           \
	F(string, means, TENANT, "its protocols and ports, in the policy's language", \
	  .column = "MEANS")
RECORD_DECLARE(known_service, KNOWN_SERVICE_FIELDS);
RECORD_DEFINE(known_service, KNOWN_SERVICE_FIELDS);

OPERATION_DECLARE(service_list, service_list_arguments, known_service_list);

static int list_services(const struct dfw_context *context, struct arena *arena,
			 const struct service_list_arguments *arguments,
			 struct known_service_list *result)
{
	const char *word = arguments->word;

	(void)context;
	for (const struct built_in_service *service = built_in_services; service->name; service++)
		if (strstr(service->name, word) || strstr(service->text, word))
			*list_push(arena, result) =
				(struct known_service){service->name, service->text};
	return 0;
}
OPERATION_RUNS(service_list, list_services);

const struct operation operation_service_list = {
	.name = "service-list",
	.help = "the services that every policy knows by name",
	.signature = signature_of_service_list,
	.run = stub_service_list,
};
