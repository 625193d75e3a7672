// SPDX-License-Identifier: GPL-2.0
/* Serves another host's search for the VM that has an unknown address. */
#include "loader/learn/seek.h"
#include "loader/serve/dfwd.h"
#include "loader/serve/request.h"

static int seek_addresses(const struct dfwd_request *request, struct arena *arena,
			  const struct sought_addresses *sought, struct empty *result)
{
	(void)arena, (void)result;
	return seek_for_other_host(&request->d->learn, sought);
}
DFWD_SERVES(address_seek, seek_addresses);
