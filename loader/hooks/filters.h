/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_FILTERS_H
#define DFW_LOADER_FILTERS_H

#include <errno.h>

#include "libdfw/pins/hook_state.h"

/* Changes our tc filters and their qdisc. A filter's role is its purpose, and a foreign filter is
 * one of other software. Functions return 0 or a negative errno, and log nothing. */

/* The kernel returns only -ENOENT or -EOPNOTSUPP if it lacks a module. These codes say which module
 * is missing, or what other software occupies. */
#define NO_SCH_INGRESS (-ENOPKG)
#define NO_CLS_BPF     (-ELIBACC)
#define NO_VETH	       (-ELIBBAD)
#define NO_NFTABLES    (-ELIBSCN)
#define FIRST_TAKEN    (-EBADSLT)
#define QDISC_TAKEN    (-ENOTUNIQ)
/* Like strerror(-r), but explains those errors. */
const char *hooks_strerror(int r);

/* Adds a clsact qdisc. -EEXIST: the device already has a clsact or an ingress qdisc. */
int clsact_create(uint32_t ifindex);
/* Deletes the clsact or the ingress qdisc, with all filters. */
int ingress_qdisc_delete(uint32_t ifindex);

/* Sets the program of our filter with this role. A missing filter is added at the role's
 * position. */
int tc_filter_set(uint32_t ifindex, bool egress, enum filter_role role, int program);
/* Like tc_filter_set() for the datapath's own filter, FILTER_MAIN, but also moves it before foreign
 * ones, without leaving a frame unfiltered. It cannot precede a filter of another classifier that
 * has priority 1. */
int tc_filter_set_first(uint32_t ifindex, bool egress, int program);
/* Removes our filter with this role. A missing filter or device is not an error. */
int tc_filter_remove(uint32_t ifindex, bool egress, enum filter_role role);
bool tc_filter_exists(uint32_t ifindex, bool egress, enum filter_role role);

/* Returns 1 if a foreign filter on any device may redirect frames, or else 0. */
int tc_filters_redirect_anywhere(void);

/* The foreign filters of an ingress qdisc, as requests to rtnetlink. */
struct filter_copies {
	size_t bytes;
	char requests[8192];
	bool redirects;
};

/* Reads the filters of the device's ingress qdisc. Returns true if one of them redirects or mirrors
 * frames, and all can be copied: they are in chain 0, and are matchall or u32 without links. */
bool tc_filters_copy_shaper(uint32_t ifindex, struct filter_copies *copies);
/* Adds the copied filters to the device's clsact qdisc, in order and after ours. Stops at the first
 * error. */
int tc_filters_add_copies(struct filter_copies *copies);

#endif
