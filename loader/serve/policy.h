/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_SERVE_POLICY_H
#define DFW_LOADER_SERVE_POLICY_H

struct dfwd;

/* Returns -EINVAL by fail() if this host is in a cluster, where dfwsyncd makes the changes. */
int refuse_in_cluster(const struct dfwd *d);

#endif
