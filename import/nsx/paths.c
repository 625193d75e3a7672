// SPDX-License-Identifier: GPL-2.0
/* Tells from the path of an object of NSX in which project and VPC it lies. */
#include "import/nsx/paths.h"
#include "common/base/util.h"

const char *nsx_project_of(struct arena *arena, const char *path)
{
	const char *id = strstr(string_or(path, ""), NSX_PROJECTS);

	if (!id || !begins_with(path, "/orgs/"))
		return nullptr;
	id += strlen(NSX_PROJECTS);
	return arena_copy(arena, id, strcspn(id, "/"));
}

const char *nsx_vpc_of(struct arena *arena, const char *path)
{
	const char *project = nsx_project_of(arena, path), *id;

	if (!project)
		return nullptr;
	id = strstr(path, NSX_PROJECTS) + strlen(NSX_PROJECTS) + strlen(project);
	if (!begins_with(id, NSX_VPCS))
		return nullptr;
	id += strlen(NSX_VPCS);
	return arena_printf(arena, "%s/%.*s", project, (int)strcspn(id, "/"), id);
}
