/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_MODEL_SETTINGS_H
#define DFW_MODEL_SETTINGS_H

/*
 * The settings of a VM or a NIC as a flat map, in which those of two owners are easily compared.
 *
 * A key is the name of a field in VPORT_FIELDS, such as "profile", or SETTING_TAG and a tag's key.
 * The items of a list are separated by commas. A field that is empty has no entry. Neither have the
 * fields that say which device and VM a vport belongs to, nor the tags that dfw itself gives.
 */

#include "common/encoding/record.h"

#define SETTING_TAG "tags."

/* Returns the key of the tag that a setting stands for, or NULL if it is no tag. */
const char *setting_tag_key(const char *key);
/* Whether the key is that of a row of VM_SETTINGS, or of a tag that an operator may give. */
bool setting_is_vms(const char *key);
/* Whether the key is that of a setting which each NIC has for itself, such as "ips". */
bool setting_is_nics(const char *key);
/* Whether the setting is a list. */
bool setting_is_list(const char *key);
/* Whether a request in JSON has the field to which the setting belongs. */
bool setting_is_given(const json_t *request, const char *key);

/* Sets an entry, or removes it if `value` is NULL. Copies no text. */
void settings_put(struct arena *arena, struct string_map *settings, const char *key,
		  const char *value);
/* Returns the settings of a vport or a request in JSON. */
struct string_map settings_read(struct arena *arena, const json_t *vport);
/* Makes these the settings of a vport in the form of spec_to_json(). Its other members stay. */
void settings_write(const struct string_map *settings, json_t *vport);

/* Whether the value of a list has the form "+ITEM,-ITEM", which changes single items. */
bool list_is_change(const char *value);
/* Returns the list that a value makes of `list`. NULL is the empty list, here and below. */
const char *list_changed(struct arena *arena, const char *list, const char *value);
/* Returns the change that turns one list into another; NULL if they have the same items. */
const char *list_difference(struct arena *arena, const char *from, const char *to);
/* Returns the change that only adds the items of `to` which `from` lacks, or NULL. */
const char *list_additions(struct arena *arena, const char *from, const char *to);
/* Returns the items of a list. */
struct string_list list_items(struct arena *arena, const char *list);

#endif
