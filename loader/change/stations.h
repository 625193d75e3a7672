/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_STATIONS_H
#define DFW_LOADER_STATIONS_H

#include <libmnl/libmnl.h>

/* Copies stations from the bridges' tables (FDB) to the datapath. The datapath learns stations
 * itself, but misses those from before its start, static entries, and bridge ports without its
 * hooks. */

struct dfwd;

/* Copies all entries. Errors are only logged, since the datapath also learns by itself. */
void stations_survey(struct dfwd *d);
/* Handles an rtnetlink message about an entry. */
void stations_news(struct dfwd *d, const struct nlmsghdr *header);

#endif
