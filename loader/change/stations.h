/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_STATIONS_H
#define DFW_LOADER_STATIONS_H

#include <libmnl/libmnl.h>

/* Copies stations from the bridges' tables (FDB) to the datapath. The datapath learns stations
 * itself, but misses those from before its start, static entries, and bridge ports without its
 * hooks. `map` is the fd of the map `stations`. */

struct bridges;

/* Copies all entries. Errors are only logged, since the datapath also learns by itself. */
void stations_survey(struct bridges *bridges, int map);
/* Handles an rtnetlink message about an entry. */
void stations_news(struct bridges *bridges, int map, const struct nlmsghdr *header);

#endif
