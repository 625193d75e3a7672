/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FEEDS_H
#define DFW_FEEDS_H

/* Address feeds: published lists that a group follows. The host that downloads a feed keeps its
 * settings in FEEDS_FOLDER/NAME.json of the state directory, which only dfwctl writes. */

#include "common/encoding/record_file.h"

#define FEEDS_FOLDER "feeds"

#define FEED_FIELDS(F)                                                                           \
	F(string, group, OPERATOR, "the group that follows it", .required = true)                \
	F(string, url, OPERATOR, "it may contain a secret", .required = true)                    \
	F(optional_string, where, OPERATOR, "the filter")                                        \
	F(optional_string, field, OPERATOR, "the fields with the addresses", .omit_empty = true) \
	F(string_list, except, OPERATOR, "addresses, prefixes and ranges to leave out")          \
	F(u32, every_s, OPERATOR, "the time between downloads")                                  \
	F(u32, tried, OPERATOR, "the last download, in seconds since 1970")                      \
	F(u32, updated, OPERATOR, "the last one that was applied")                               \
	F(u32, entries, OPERATOR, "the length of that list")                                     \
	F(u64, ipv4, OPERATOR, "the IPv4 addresses that it covers")                              \
	F(u64, ipv6, OPERATOR, "the IPv6 /48 networks that it covers")                           \
	F(optional_string, error, OPERATOR, "why the last download was not applied")
RECORD_DECLARE(feed, FEED_FIELDS);

#define FEED_STATUS_FIELDS(F)                                                          \
	F(string, name, VIEWER, "name of the feed")                                    \
	F(optional_string, host, VIEWER, "the host that downloads it; null: this one") \
	F(string, group, VIEWER, "the group that follows it")                          \
	F(u32, entries, VIEWER, "number of addresses and prefixes in its last update") \
	F(u32, age_s, VIEWER, "time since that update")                                \
	F(optional_string, error, VIEWER, "why it is stale; null: it is not")
RECORD_DECLARE(feed_status, FEED_STATUS_FIELDS);

/* Lists the feeds that this host downloads. */
struct feed_status_list feeds_status(const char *instance, struct arena *arena);

#endif
