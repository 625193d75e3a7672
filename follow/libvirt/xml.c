// SPDX-License-Identifier: GPL-2.0
/* Builds a tree of XML elements with expat. */
#include <expat.h>
#include <limits.h>

#include "follow/libvirt/xml.h"

#define MAX_DEPTH      64	/* deeper elements are left out */
#define MAX_TEXT_BYTES NAME_MAX /* only names and UUIDs are needed */

struct tree_builder {
	struct arena *arena;
	struct xml_element *open[MAX_DEPTH + 1];
	size_t depth;
};

static void on_start(void *data, const char *name, const char **attributes)
{
	struct tree_builder *builder = data;
	struct arena *arena = builder->arena;
	struct xml_element *element, *parent;

	if (++builder->depth > MAX_DEPTH)
		return;
	element = arena_new(arena, struct xml_element, 1);
	element->name = arena_strdup(arena, name);
	for (; *attributes; attributes += 2)
		*list_push(arena, &element->attributes) = (struct string_entry){
			arena_strdup(arena, attributes[0]), arena_strdup(arena, attributes[1])};
	parent = builder->open[builder->depth - 1];
	if (parent->last_child)
		parent->last_child->next = element;
	else
		parent->first_child = element;
	parent->last_child = element;
	builder->open[builder->depth] = element;
}

static void on_end(void *data, const char *name)
{
	struct tree_builder *builder = data;

	(void)name;
	builder->depth--;
}

static void on_text(void *data, const char *text, int bytes)
{
	const struct tree_builder *builder = data;
	struct xml_element *element;

	if (builder->depth > MAX_DEPTH)
		return;
	element = builder->open[builder->depth];
	for (int i = 0; i < bytes && element->text.nr < MAX_TEXT_BYTES; i++)
		*list_push(builder->arena, &element->text) = text[i];
}

const struct xml_element *xml_parse(struct arena *arena, const char *text)
{
	struct xml_element *document = arena_new(arena, struct xml_element, 1);
	struct tree_builder builder = {.arena = arena, .open = {document}};
	XML_Parser parser = must_have(XML_ParserCreateNS(NULL, ' '));

	XML_SetUserData(parser, &builder);
	XML_SetElementHandler(parser, on_start, on_end);
	XML_SetCharacterDataHandler(parser, on_text);
	if (!text || XML_Parse(parser, text, (int)strlen(text), true) != XML_STATUS_OK)
		document = NULL;
	XML_ParserFree(parser);
	return document;
}

const struct xml_element *xml_child(const struct xml_element *element, const char *name)
{
	if (!element)
		return NULL;
	for (const struct xml_element *child = element->first_child; child; child = child->next)
		if (!name || streq(child->name, name))
			return child;
	return NULL;
}

const char *xml_attribute(const struct xml_element *element, const char *name)
{
	if (!element)
		return NULL;
	return string_map_get(&element->attributes, name);
}

const char *xml_child_text(struct arena *arena, const struct xml_element *element, const char *name)
{
	const struct xml_element *child = xml_child(element, name);

	if (!child)
		return NULL;
	return arena_copy(arena, child->text.items, child->text.nr);
}
