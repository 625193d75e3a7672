/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_PARSED_FILE_H
#define POLICY_PARSED_FILE_H

/* Lets the parser skip the files that an earlier run has parsed. */

#include "policy/language/model_codec.h"
#include "policy/language/parser.h"

/* The statements of a file up to its next include, or up to its end. */
struct file_section {
	struct policy model;
	LIST_OF(struct rule *) loose_rules; /* those outside of tiers */
	struct name_patterns names;
	size_t range_prefixes;
	const char *include; /* NULL at the end of the file */
	struct place included;
};

struct file_sections {
	struct file_section *items;
	size_t nr, capacity;
};

struct parsed_file {
	struct file_sections sections;
	/* The parser's state at the beginning of the current section. */
	struct policy before;
	size_t names_before, prefixes_before, loose_rules_before;
};

/* The codec_function for struct file_sections. */
void codec_file_sections(struct codec *codec, void *sections);

void parsed_file_begin_section(const struct parser *parser, struct parsed_file *file);
void parsed_file_end_section(struct parser *parser, struct parsed_file *file, const char *include,
			     const struct place *place);
/* Encodes a file that has no errors. If that fails, it is simply parsed again next time. */
void parsed_file_save(struct parsed_file *file, struct file_record *record);
/* Adds a recorded file to the model, and its includes by `read`. Returns false, with nothing added,
 * if its text must be parsed instead. */
bool parsed_file_replay(struct parser *parser, const struct file_record *record,
			typeof(parser_file) *read);

#endif
