// SPDX-License-Identifier: GPL-2.0
/* Tests which of the vports that have migrated away a host remembers. */
#include <dfw/maps.h>

#include "selftests/support/check.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/uuid.h"
#include "libdfw/model/vports/remote_list.h"
#include "loader/state/migrated.h"

static struct vport_spec *numbered_spec(int number)
{
	_cleanup_json_ json_t *json = NULL;
	struct vport_spec *spec = NULL;
	char name[16], uuid[UUID_TEXT_LEN];

	snprintf(name, sizeof(name), "vm%d", number);
	snprintf(uuid, sizeof(uuid), "00000000-0000-4000-8000-%012d", number);
	json = json_pack("{s:s, s:s, s:s, s:i}", "name", name, "dev", name, "uuid", uuid, "epoch",
			 1);
	CHECK_EQ(spec_from_json(json, &spec), 0);
	return spec;
}

static bool remembers(const struct migrated *migrated, int number)
{
	_cleanup_spec_ struct vport_spec *spec = numbered_spec(number);

	return migrated_of_uuid(migrated, spec->uuid);
}

int main(void)
{
	TEST("beyond its limit, a host forgets only the oldest vports that no other host has")
	{
		_cleanup_spec_ struct vport_spec *first = numbered_spec(1);
		struct remote_vport elsewhere = {};
		const struct remote_vports remote = {.list = &(struct remote_vport *){&elsewhere},
						     .nr = 1};
		struct migrated migrated = {.remote = &remote};

		memcpy(elsewhere.uuid, first->uuid, sizeof(elsewhere.uuid));
		for (int number = 1; number <= DFW_MAX_VPORTS + 1; number++) {
			_cleanup_spec_ struct vport_spec *spec = numbered_spec(number);

			migrated_add(&migrated, spec);
		}
		CHECK_EQ(migrated.nr, DFW_MAX_VPORTS);
		CHECK(remembers(&migrated, 1) && !remembers(&migrated, 2) &&
		      remembers(&migrated, 3));
		migrated_free(&migrated);
	}
	return check_done();
}
