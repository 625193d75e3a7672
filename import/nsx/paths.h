/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_IMPORT_NSX_PATHS_H
#define DFW_IMPORT_NSX_PATHS_H

#include "common/base/arena.h"

#define NSX_PROJECTS "/projects/"
#define NSX_VPCS     "/vpcs/"

/* Returns the id of the project in whose space the path lies, or NULL. `path` may be NULL. */
const char *nsx_project_of(struct arena *arena, const char *path);
/* Returns "PROJECT/VPC" if the path lies in a VPC, and otherwise NULL. */
const char *nsx_vpc_of(struct arena *arena, const char *path);

#endif
