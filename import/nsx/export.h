/* SPDX-License-Identifier: GPL-2.0 */
#ifndef IMPORT_NSX_EXPORT_H
#define IMPORT_NSX_EXPORT_H

/* The objects of VMware NSX that answers of its Policy API contain, and the links between them.
 * Nothing here knows what a rule means: the importer and the evaluator each decide that. */

#include "common/base/json.h"
#include "common/encoding/record.h"
#include "import/firewall.h"
#include "import/nsx/paths.h"

#define NSX_MAX_NESTING 16

/* The fields that each object of the API has. They change no verdict. */
#define NSX_COMMON_FIELDS                                                                       \
	"resource_type id display_name description path relative_path parent_path remote_path " \
	"unique_id realization_id owner_id origin_site_id marked_for_delete overridden tags "   \
	"children is_default "

struct nsx_vm {
	const json_t *json;
	const char *name;	     /* as NSX has it */
	const char *spelt;	     /* its name in dfw, which no other VM has */
	struct string_list macs;     /* in lower case */
	struct string_list ips;	     /* without the link-local ones */
	struct string_list segments; /* the paths of those to which it is attached */
};

struct nsx_export {
	struct firewall *firewall;
	LIST_OF(struct nsx_vm *) vms;
	bool lists_vms;		       /* the files have the list of VMs, if only an empty one */
	struct hash_table vms_by_id;   /* struct nsx_vm, by external_id */
	struct hash_table vms_by_name; /* the first of each name */
	struct hash_table by_path;     /* the JSON of any object, by "KIND PATH" */
	struct hash_table
		rules_by_parent; /* lists of the rules that came apart from their section */
};

struct json_list {
	LIST_OF(const json_t *);
};

/* The first call links the objects that read_nsx_json() has collected, and diagnoses lists that
 * lack a page. The result is in the firewall's arena. */
struct nsx_export nsx_export_of(struct firewall *firewall);

/* Returns the array of the objects with this resource_type. */
const json_t *nsx_objects(const struct nsx_export *export, const char *kind);
/* Returns the object of this resource_type and path, or NULL. `path` may be NULL. */
const json_t *nsx_find(const struct nsx_export *export, const char *kind, const char *path);
/* Returns the array object[key], followed by the objects of type `kind` in its "children", where
 * the hierarchical API puts them. */
struct json_list nsx_parts(const struct nsx_export *export, const json_t *object, const char *key,
			   const char *kind);
/* Returns a section's rules in the order of the files. */
struct json_list nsx_rules_of(const struct nsx_export *export, const json_t *section);

/* Whether object[key] is this text, in any case. */
bool nsx_text_is(const json_t *object, const char *key, const char *wanted);
/* Whether object[key] is given, and has this value. The API also takes booleans as strings. */
bool nsx_flag(const json_t *object, const char *key, bool wanted);
/* Returns object[key], which the API also takes as a string. 0 if it is missing. */
json_int_t nsx_number(const json_t *object, const char *key);
/* Returns the name that NSX displays. */
const char *nsx_name(const json_t *object);
/* Whether a list of groups, services or profiles stands for all. */
bool nsx_is_any(const json_t *list);
/* Returns the innermost of these two, or NULL. */
const char *nsx_tenant_of(struct arena *arena, const char *path);
/* Whether dfw knows which VMs an object at this path can reach. NULL is a path of /infra. */
bool nsx_space_is_known(const char *path);

#endif
