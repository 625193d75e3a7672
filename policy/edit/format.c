// SPDX-License-Identifier: GPL-2.0
/* Lays out the text of a policy. Only white space and the semicolons between statements change. */
#include "policy/edit/format.h"
#include "common/base/util.h"

/* What the syntax tree says about a byte of the text. */
struct byte_role {
	uint8_t indent; /* of a line that begins here */
	bool begins_line;
	bool begins_word;
	bool in_list; /* between the braces of a group, a service or a profile */
};

static void assign_roles(struct byte_role *roles, const struct syntax_node *node, uint8_t indent)
{
	const bool is_list = node->kind != SYNTAX_TIER;

	for (uint32_t i = node->span.begin + 1; i < node->span.end; i++)
		roles[i] = (struct byte_role){.indent = indent + 1, .in_list = is_list};
	roles[node->span.begin].begins_line = node->kind != SYNTAX_MEMBER;
	if (node->kind == SYNTAX_RULE)
		roles[node->value.begin].begins_word = true;
	if (node->body.end)
		roles[node->body.end] =
			(struct byte_role){indent, .begins_line = !is_list && node->children.nr};
	list_for_each (child, &node->children)
		assign_roles(roles, *child, indent + 1);
}

/* Returns the length of the comment or the string at the start of the text, or else 1. */
static size_t verbatim_length(const char *text)
{
	size_t length = 1;

	if (*text == '#') {
		length = strcspn(text, "\n");
		while (strchr(" \t\r", text[length - 1]))
			length--;
	}
	if (*text != '"')
		return length;
	for (; text[length] != '"'; length++)
		if (text[length] == '\\')
			length++;
	return length + 1;
}

const char *policy_format(struct arena *arena, const struct syntax_file *file)
{
	struct byte_role *roles = arena_new(arena, struct byte_role, file->root.span.end);
	/* A byte gets at most two newlines and two tabs before it. */
	char *text = arena_alloc(arena, 5 * (size_t)file->root.span.end + 2), *out = text;
	size_t newlines = 0, length;
	bool space = false;

	list_for_each (node, &file->root.children)
		assign_roles(roles, *node, 0);
	for (size_t i = file->root.span.begin; i < file->root.span.end; i += length) {
		const char *at = &file->text[i];

		length = verbatim_length(at);
		if (*at == '\n' || (roles[i].begins_line && !newlines))
			newlines++;
		if (strchr(" \t\r\n", *at) || (*at == ';' && !roles[i].in_list)) {
			space = true;
			continue;
		}
		space |= roles[i].begins_word || strchr("{}#", *at);
		if (out > text && newlines) {
			out = mempcpy(out, "\n\n", MIN(newlines, 2));
			out = mempcpy(out, "\t\t", MIN(roles[i].indent, 2));
		} else if (out > text && space && !strchr(",;", *at)) {
			*out++ = ' ';
		}
		out = mempcpy(out, at, length);
		space = strchr("{,;", *at);
		newlines = 0;
	}
	if (out > text)
		*out = '\n';
	return text;
}
