/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_CLUSTER_SETTINGS_H
#define DFW_CLUSTER_SETTINGS_H

/* cluster.json, which dfwctl writes when a host becomes a member, and which dfwsyncd reads. */

#include "common/encoding/record.h"

#define CLUSTER_ETCD_URLS_MAX 8

/* The URLs of etcd, as {"etcd": [URL, ..]}. Without any it is the string "local". */
TYPE_DECLARE(store_urls, struct string_list);

#define CLUSTER_SETTINGS_FIELDS(F)                                                               \
	F(string, name, OPERATOR, "name of this host")                                           \
	F(optional_string, site, OPERATOR, "its site", .omit_empty = true)                       \
	F(string, address, OPERATOR, "where it listens, such as 10.0.0.1:7472")                  \
	F(string_list, seeds, OPERATOR, "addresses at which it looks for the cluster")           \
	F(optional_i64, replicas, OPERATOR, "hosts that keep a copy of each flow; by default 1") \
	F(boolean, writer, OPERATOR, "it is the first writer of the policy")                     \
	F(store_urls, store, OPERATOR, "the etcd that elects the writer, if any")
RECORD_DECLARE(cluster_settings, CLUSTER_SETTINGS_FIELDS);

#endif
