/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_API_PAGES_H
#define DFW_API_PAGES_H

/* Tells whether the JSON documents of a file are a whole list, or only some pages of it. */

#include "common/base/json.h"

/* A zeroed one has no documents. */
struct api_pages {
	json_int_t nr_rows;   /* in the pages, or else the documents themselves */
	json_int_t nr_stated; /* by the publisher; 0: unknown */
	bool has_next;	      /* the last document names a further page */
};

void api_pages_add(struct api_pages *pages, const json_t *document);
/* Returns 0, or -EINVAL by fail() if something is missing. `file` is for the message. */
int api_pages_check(const struct api_pages *pages, const char *file);

#endif
