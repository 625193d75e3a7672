/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_NEWS_H
#define DFW_LOADER_NEWS_H

#include <stdbool.h>

/* Work that is deferred until a request has been answered. Code that changes state sets a flag;
 * cluster_link.c acts on it at the end of each turn of the loop. */
struct news {
	bool vports;		       /* a vport has changed: tell dfwsyncd, for the other hosts */
	bool save_vports, save_remote; /* vports.json, remote-vports.json */
};

#endif
