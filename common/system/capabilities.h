/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_CAPABILITIES_H
#define DFW_CAPABILITIES_H

#include <cap-ng.h>
#include <stddef.h>
#include <sys/prctl.h>

/* Leaves this thread only the given capabilities, as permitted and effective ones, and sets
 * no_new_privs. The bounding set stays. On failure, returns false and sets errno. */
static inline bool keep_capabilities(const unsigned int *kept, size_t nr)
{
	capng_clear(CAPNG_SELECT_CAPS);
	for (size_t i = 0; i < nr; i++)
		if (capng_update(CAPNG_ADD, CAPNG_EFFECTIVE | CAPNG_PERMITTED, kept[i]) < 0)
			return false;
	return capng_apply(CAPNG_SELECT_CAPS) == 0 && prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0;
}

#endif
