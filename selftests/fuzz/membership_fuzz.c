// SPDX-License-Identifier: GPL-2.0
/* Fuzzes dfw-ca with the objects of its API server. A fuzzer cannot sign, so the member "state"
 * becomes a Secret with a valid invitation, and a request that lacks its PEM gets a valid one. */
#include "selftests/support/kubernetes/ca_api.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t nr);

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t nr)
{
	log_set_level(LOG_CRIT);
	api.objects = nr ? json_loadb((const char *)bytes, nr, 0, NULL) : NULL;
	if (!api.objects)
		return 0;
	if (JSON_AT(api.objects, "state"))
		api_put_secret(JSON_AT(api.objects, "state"));
	if (!JSON_AT(api.objects, "requests", "spec", "request"))
		api_put_request("n1");
	lease_update(&pod, &(struct lease){}, true);
	admit_nodes();
	api_end();
	return 0;
}
