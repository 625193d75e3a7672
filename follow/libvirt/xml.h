/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOW_XML_H
#define DFW_FOLLOW_XML_H

/* An XML document as a tree. All functions take a NULL element as one that is empty. */

#include "common/encoding/record.h"

struct xml_element {
	const char *name; /* "NAMESPACE NAME" if it has a namespace */
	struct string_map attributes;
	LIST_OF(char) text;
	struct xml_element *first_child, *last_child, *next;
};

/* Returns an element whose child is the root, or NULL if the text is NULL or no XML. */
const struct xml_element *xml_parse(struct arena *arena, const char *text);
/* Returns the first child of that name, or of any name for NULL. NULL: there is none. */
const struct xml_element *xml_child(const struct xml_element *element, const char *name);
/* Returns the value of an attribute, or NULL if it is missing. */
const char *xml_attribute(const struct xml_element *element, const char *name);
/* Returns a child's text, truncated to NAME_MAX bytes, or NULL if there is no such child. */
const char *xml_child_text(struct arena *arena, const struct xml_element *element,
			   const char *name);

#define xml_for_each_child(child, element) \
	for (const struct xml_element *child = xml_child(element, NULL); child; child = child->next)

#endif
