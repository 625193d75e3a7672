/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_TABLES_CODEC_H
#define POLICY_TABLES_CODEC_H

/* The compiler's input and output in the messages of a sandbox, see common/encoding/codec.h. */

#include "policy/address_list.h"
#include "policy/language/model_codec.h"

struct compile_input {
	const struct policy *policy;
	const struct policy_vport *vports;
	size_t nr_vports;
	const struct policy_member *members;
	size_t nr_members;
};

/* ---- To the sandbox -------------------------------------------------------------------------- */

void codec_vports(struct codec *codec, const struct policy_vport **vports, size_t *nr);
/* Encodes or decodes the vports and the members. The decoder must have input->policy already. */
void codec_vports_and_members(struct codec *codec, struct compile_input *input);
/* Encodes or decodes all of the input. `with_clock` includes the times that policy_set_time() has
 * set in the policy. */
void codec_compile_input(struct codec *codec, struct compile_input *input, bool with_clock);
/* Encodes or decodes the list's classes and planned ranges, and `now` in place of its tree. */
void codec_address_list(struct codec *codec, struct address_list *list, struct list_ranges *now);

/* ---- From the sandbox ------------------------------------------------------------------------ */

/* These decode into malloc'd memory, so the codec must have no arena. */

void codec_tables(struct codec *codec, struct compiled *tables, const struct compile_input *input);
/* Encodes or decodes which rule sets of the tables suit a vport. The decoder adds its profile. */
void codec_vport_fit(struct codec *codec, const struct compiled *tables,
		     const struct policy *policy, const struct policy_vport *vport,
		     struct compiled_vport *fit);
/* Encodes or decodes an incremental change. The decoder also makes it in its copy of the tables.
 * They had `nr_rulesets` before the change. */
void codec_table_changes(struct codec *codec, struct compiled *tables,
			 struct compiled_changes *changes, size_t nr_rulesets);
void codec_addresses(struct codec *codec, struct compiled_address **addresses, size_t *nr);

#endif
