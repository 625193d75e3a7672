/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_SEGMENTATION_LABELS_H
#define DFW_OPS_SEGMENTATION_LABELS_H

/* Normalises the tags and names by which `policy suggest` groups vports. */

#include "ops/suggest/segmentation.h"

/* A tag's key or value. A key and its synonym are the same label. */
struct tag_label {
	const char *text; /* the most common spelling */
	size_t uses;
	size_t uses_of_text;
	const struct tag_label *similar; /* a much more common value that this one resembles */
};

struct tag_key {
	struct tag_label label;
	bool conventional;	   /* it is commonly used for segmentation, like "env" */
	bool names_role;	   /* like "tier" */
	bool names_scope;	   /* it says nothing about what a vport does, like "env" */
	bool optional;		   /* few vports have it, so its absence is no mistake */
	struct tag_label **values; /* indexed by a node's id; NULL where the tag is missing */
};

struct fleet_keys {
	LIST_OF(struct tag_key *);
};

/* Returns the keys of graph->keys and the most common other ones, ordered by their use. */
struct fleet_keys collect_tag_keys(const struct segmentation *graph);
/* Returns the keys that name an application and its scope, or none if no key names one. */
struct string_list find_application_keys(const struct segmentation *graph);
/* Whether the key says where an application runs or whose it is, like "env" and "tenant". */
bool key_names_scope(const char *key);
/* Returns the vport's tags that its replicas have too, or none unless they say what it does. */
struct string_map tags_of_replicas(struct arena *arena, const struct policy_vport *vport);
/* Returns the key with this text or another spelling of it, or NULL. */
struct tag_key *find_tag_key(struct arena *arena, const struct fleet_keys *keys, const char *text);
/* Returns the node's tag with this key or its synonym. The value is NULL if there is none. */
struct string_entry tag_as_written(const struct traffic_node *node, const char *key);
/* Sets `similar` for the values that look like a misspelling or an abbreviation of another. That
 * is only good for a remark, since "preprod" and "prod" look alike, too. */
void find_similar_values(const struct segmentation *graph, const struct tag_key *key);

/* Whether traffic stays among vports of equal value far more than by chance, as it does within an
 * application or an environment. */
bool key_confines_traffic(const struct segmentation *graph, const struct tag_key *key);

/* Returns each vport's stem, indexed by the node's id. The stem is the name without the part that
 * tells replicas apart: "crm-web" for "crm-web2" and "crm-web-x7f9c". It may be empty. */
const char **find_name_stems(const struct segmentation *graph);
/* Returns a pattern for the names of a vport's replicas: "web*" for "web12", or "web??" if it shall
 * be `narrow`. */
const char *replicas_pattern(struct arena *arena, const char *name, const char *stem, bool narrow);

#endif
