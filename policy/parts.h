/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_PARTS_H
#define POLICY_PARTS_H

/*
 * A policy is composed of parts, each with one owner. A tenant's part is named after its tier, and
 * is the one file TENANT_FOLDER "TIER". It has the tier's rules, and the groups and services
 * "TIER-...". The operator's part is the main file with its includes. It decides which tiers there
 * are, their order and their applied-to. Its rules for a tier that has a part are not in force.
 */

#include <string.h>

#define TENANT_FOLDER "/dfw-tenant/"
#define OPERATOR_PART "(operator)" /* no tier can have this name */

/* Returns the tier whose part the file is, or NULL. `file` may be NULL. */
static inline const char *tenant_of_file(const char *file)
{
	if (!file || strncmp(file, TENANT_FOLDER, strlen(TENANT_FOLDER)) != 0)
		return NULL;
	return file + strlen(TENANT_FOLDER);
}

#endif
