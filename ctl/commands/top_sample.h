/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_TOP_SAMPLE_H
#define DFWCTL_TOP_SAMPLE_H

/* The counters and rates that `top` shows. This host's come from the pinned maps, so dfwd need not
 * run. Other hosts are asked for theirs. */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <jansson.h>

#include "ctl/cli/command.h"

#define TOP_TEXTS   7
#define TOP_NUMBERS 4

enum top_unit {
	TOP_NONE,
	TOP_COUNT,  /* as it is */
	TOP_PER_S,  /* a counter, shown per second */
	TOP_BITS,   /* a byte counter, shown in bits a second */
	TOP_AGO_MS, /* a time; the smallest first */
};

struct top_sample;

struct top_view {
	const char *name;
	const char *texts[TOP_TEXTS]; /* titles; NULL: no more */
	unsigned int names;	      /* number of leading texts that identify a row */
	struct {
		const char *title;
		enum top_unit unit;
	} numbers[TOP_NUMBERS];
	int (*read)(const char *instance, struct top_sample *sample);
	const char *question; /* sent to the hosts if read() is NULL; take() reads the answers */
	void (*take)(const json_t *answer, const char *host, struct top_sample *sample);
};

struct top_row {
	char *texts[TOP_TEXTS];
	uint64_t numbers[TOP_NUMBERS]; /* as they were read */
	double values[TOP_NUMBERS];    /* as they are shown */
	uint64_t time_ns;	       /* CLOCK_MONOTONIC, when it was read */
};

struct top_sample {
	uint64_t time_ns; /* CLOCK_MONOTONIC */
	struct top_row *rows;
	size_t nr;
	size_t capacity;
	bool more; /* there are more than TOP_MAX_ROWS */
};
#define TOP_MAX_ROWS 100000

#define TOP_VIEWS 4
extern const struct top_view top_views[TOP_VIEWS]; /* the views of this host */
extern const struct top_view
	top_hosts_views[TOP_VIEWS]; /* the views of other hosts, with a column for the host */

/* Reads a sample of the view, with rates since *before, which may be empty. A view of other hosts
 * asks `host`, or all if it is NULL. Returns 0 or a negative errno. Complains about hosts that do
 * not answer. */
int top_read(const struct top_view *view, const struct invocation *call, const char *host,
	     const struct top_sample *before, struct top_sample *sample);
void top_sample_free(struct top_sample *sample);

/* Moves rows with `filter` in any text (NULL: all rows) to the front, sorted by `column`. Text
 * columns are counted before number columns. Returns the number of matching rows. */
size_t top_arrange(const struct top_view *view, struct top_sample *sample, const char *filter,
		   unsigned int column, bool reverse);

#endif
