/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_TOP_SAMPLE_H
#define DFWCTL_TOP_SAMPLE_H

/* The counters and rates that `top` shows.
 *
 * A view is one of its screens: vports, flows, rules or drops. It has text columns followed by
 * number columns. A sample is one reading of a view's rows. */

#include <stddef.h>
#include <stdint.h>

#include "common/encoding/record.h"

#include "ctl/cli/command.h"

#define TOP_TEXTS   7
#define TOP_NUMBERS 4

enum top_unit {
	TOP_NONE,
	TOP_COUNT,  /* a number, shown unchanged */
	TOP_PER_S,  /* a counter, shown per second */
	TOP_BITS,   /* a byte counter, shown in bits a second */
	TOP_AGO_MS, /* an age in milliseconds; sorted with the smallest first */
};

struct top_sample;

struct top_view {
	const char *name;
	struct {
		const char *title; /* NULL ends the list of columns */
		/* holds an address and port, so it is truncated last on a narrow screen */
		bool address;
	} texts[TOP_TEXTS];
	unsigned int names; /* number of leading texts that identify a row */
	struct {
		const char *title;
		enum top_unit unit;
	} numbers[TOP_NUMBERS];
	const char *operation;
	/* the type of an item in the operation's result */
	const struct value_type *item;
	void (*take)(struct top_sample *sample, const void *item); /* adds the rows of an item */
	/* number of text columns and of all columns; set by top_view_for() */
	unsigned int nr_texts, nr_columns;
};

struct top_row {
	char *texts[TOP_TEXTS];
	uint64_t numbers[TOP_NUMBERS]; /* the raw counters */
	double values[TOP_NUMBERS];    /* the displayed values, such as rates */
	uint64_t time_ns;	       /* CLOCK_MONOTONIC, when it was read */
};

struct top_sample {
	const struct top_view *view;
	const char *host;	 /* while reading: the host that has sent the item */
	enum exit_status status; /* while reading: whether all items could be decoded */
	bool clustered;		 /* this host is in a cluster */
	uint64_t time_ns;	 /* when the sample was taken, by CLOCK_MONOTONIC */
	struct arena texts;	 /* those of the rows */
	LIST_OF(struct top_row);
	bool more; /* rows beyond TOP_MAX_ROWS were left out */
};
#define TOP_MAX_ROWS 100000

#define TOP_VIEWS 4
extern const struct top_view top_views[TOP_VIEWS];
/* Returns a view with the columns for several hosts, or for this one. */
struct top_view top_view_for(size_t index, bool hosts);

/* Replaces *sample, which may be empty, by a new one with the rates since then. Without `hosts`
 * only this host is read. Prints errors, and the hosts that do not answer. */
enum exit_status top_read(const struct top_view *view, const struct invocation *call, bool hosts,
			  struct top_sample *sample);
void top_sample_free(struct top_sample *sample);

/* Moves rows with `filter` in any text to the front, sorted by `column`. Text
 * columns are counted before number columns. Returns the number of matching rows. */
size_t top_arrange(const struct top_view *view, struct top_sample *sample, const char *filter,
		   unsigned int column, bool reverse);

#endif
