// SPDX-License-Identifier: GPL-2.0
/* Tests how an error's code travels with a failure, and the ETags of tenants. */
#include "libdfw/model/errors.h"
#include "libdfw/model/etag.h"
#include "selftests/support/check.h"

#define SERVER_FIELDS(F)                    \
	F(string, name, TENANT, "its name") \
	F(string, rack, VIEWER, "its rack")
RECORD_DECLARE(server, SERVER_FIELDS);
RECORD_DEFINE(server, SERVER_FIELDS);

int main(void)
{
	_cleanup_arena_ struct arena arena = {};

	log_set_level(LOG_CRIT);
	TEST("each template names only arguments that exist")
	{
		for (size_t code = 1; code < type_error_code.nr_names; code++) {
			struct coded_error error = {code, {"v", "g", "t", 1, "d"}};

			CHECK(!strstr(error_redact(&arena, &error, NULL), "outside your scope"));
		}
	}
	TEST("a code lasts as long as the text of its failure")
	{
		const int r = fail_with(CODED(NO_VPORT, .vport = "{group}"));

		CHECK_TEXT(failure_text(r), "there is no vport \"{group}\"");
		CHECK(failure_error(fail_errno(r, "a caller")).code == ERROR_NO_VPORT);
		CHECK(failure_error(-EIO).code == ERROR_OTHER);
		CHECK(failure_error(fail(r, "something else")).code == ERROR_OTHER);
		fail_invalid("wrong");
		failure_forget();
		CHECK(failure_error(-EINVAL).code == ERROR_OTHER);
	}
	TEST("a tenant meets a condition by what it sees, and cannot probe a hidden field")
	{
		const struct audience tenant = {.role = VISIBLE_TO_TENANT};
		const struct server server = {"web", "r7"};
		_cleanup_json_ json_t *seen = value_encode(&type_server, &server, &tenant);
		_cleanup_json_ json_t *present = record_encode(server, &server);
		char guessed[ETAG_LEN], own[ETAG_LEN];

		CHECK(etag_check(etag_of(present, guessed), present) == 0);
		etag_narrow_to_tenant(present, &type_server);
		CHECK(etag_check(etag_of(seen, own), present) == 0);
		CHECK(etag_check(guessed, present) < 0);
	}
	return check_done();
}
