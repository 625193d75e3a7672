/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LIBDFW_MODEL_VPORTS_VPORT_PARTS_H
#define DFW_LIBDFW_MODEL_VPORTS_VPORT_PARTS_H

/* What the files behind vport.h share. */

#include "libdfw/model/vports/vport.h"

/* ---- vport.c --------------------------------------------------------------------------------- */

/* Returns a spec with the defaults, but without a uuid. */
struct vport_spec *spec_alloc(void);

/* ---- vport_tags.c ---------------------------------------------------------------------------- */

/* Whether the text fits `size` bytes with its NUL, and has no control character. */
bool is_printable_text(const char *text, size_t size);
/* Removes all tags. */
void free_tags(struct vport_spec *spec);
/* Appends a copy of a tag that is known to be valid. */
void append_tag(struct vport_spec *spec, const char *key, const char *value);
/* Removes the tag of that key, if there is one. The last tag takes its place. */
void remove_tag(struct vport_spec *spec, const char *key);

#endif
