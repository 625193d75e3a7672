// SPDX-License-Identifier: GPL-2.0
/* Fuzzes the reader of Kubernetes with a list of objects. No object may spoil the policy. */
#include "common/base/log.h"
#include "selftests/support/kubernetes/translated.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t nr);

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t nr)
{
	_cleanup_free_ char *text = malloc(nr ?: 1);
	_cleanup_json_ json_t *plain = nr ? json_loadb((const char *)bytes, nr, 0, NULL) : NULL;
	_cleanup_json_ json_t *list = nr ? platform_json_parse(memcpy(text, bytes, nr), nr) : NULL;
	_cleanup_(translated_free) struct translated t = {};
	_cleanup_policy_ struct policy *fallback = NULL;

	log_set_level(LOG_CRIT);
	if (plain && !list)
		abort();
	if (!list)
		return 0;
	t.objects = translate_list(list, 24);
	t.policy = parsed_policy(t.objects, "policy");
	fallback = parsed_policy(t.objects, "fallback");
	if (!t.policy || !fallback)
		abort();
	compile_translated(&t);
	return 0;
}
