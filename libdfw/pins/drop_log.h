/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_DROP_LOG_H
#define DFW_DROP_LOG_H

/* The drop log: records in the fixed-size file /run/dfw/INSTANCE/drops.
 * dfwd writes it and continues it after a restart. Readers neither need nor block dfwd. */

#include <stddef.h>
#include <stdint.h>

#include <jansson.h>

#include <dfw/event.h>
#include <dfw/vport.h>
#include <dfw/ruleset.h>

#include "libdfw/pins/event_records.h"

#define DROP_LOG_FILE	 "drops"
#define DROP_LOG_RECORDS 16384
#define DROP_NAME_LEN	 104

struct drop_record {
	uint64_t sequence; /* the record's number, from 1; 0: unused, or being written */
	int64_t time_us;   /* since 1970, UTC */
	char vport[DFW_VPORT_NAME_LEN];
	char rule[DFW_RULE_NAME_LEN]; /* "": the packet was dropped before any rule */
	/* the requested host name; a truncated one begins with "..." */
	char name[DROP_NAME_LEN];
	uint64_t identity; /* of the guest, see guest_identity.h */
	struct dfw_packet_event packet;
};

struct drop_log;
struct event_view;

/* Opens the file. Creates and preallocates it if it is missing or has another layout. Returns 0, or
 * a negative errno with *log NULL. */
int drop_log_create(const char *path, struct drop_log **log);
/* Closes the log. The file stays. */
void drop_log_close(struct drop_log *log);

/* Records a drop. A full log overwrites the oldest record of the vport that has the most, so a
 * flood evicts only its own records. The view must have a packet. `harmless` marks the normal
 * traffic of IPv6 autoconfiguration, and frames that are meant for other machines. */
void drop_log_add(struct drop_log *log, const struct event_view *view, bool harmless);

/* Sets `used` to the address that a VM's packet claims, which is 0.0.0.0 for ARP in another MAC's
 * name. Returns the reason that its drop has if the VM may not use that address. */
uint8_t drop_read_use(const struct dfw_packet_event *packet, struct dfw_addr *used);
/* The vport has learned the address. Its recent drops for using it were no spoofing, and get the
 * reason DFW_REASON_ADDRESS_PENDING. `since_us` is since 1970. */
void drop_log_excuse(struct drop_log *log, const char *vport, const struct dfw_addr *address,
		     int64_t since_us);

/* Whether a guard or a limit has caused the drop, which a setting of the vport could prevent. */
bool drop_is_by_setting(const struct dfw_event *event);

/* Returns whether `wanted` is the rule's "tier/name", or its name alone. */
bool rule_name_matches(const char *rule, const char *wanted);

/* Selects records. A zeroed filter selects all. */
struct drop_filter {
	const char *vport;
	const char *rule;   /* "tier/name", or the name alone */
	const char *reason; /* the name of a drop reason */
	const struct flow_filter *flow;
	int64_t since_us;  /* since 1970 */
	int64_t before_us; /* likewise; 0: no limit */
	size_t last;	   /* only this many of the newest records; 0: no limit */
	bool joins_copies; /* the copies of a multicast packet count once for `last` */
	bool hides;	   /* leave out the harmless drops */
};

/* The drops that are not listed, in the period of the selected records. */
struct unlisted_drops {
	uint64_t left_out; /* they came too fast for the datapath to record them */
	uint64_t hidden;   /* they match the filter, but are harmless */
};

/* Calls `each` for the matching records, oldest first, and stops at a nonzero result. Returns that
 * result, 0, -ENOENT (no file), -EBADMSG (another version) or another negative errno. Adds to
 * *unlisted. */
int drop_log_read(const char *path, const struct drop_filter *filter,
		  int (*each)(const struct drop_record *record, void *data), void *data,
		  struct unlisted_drops *unlisted);

/* Converts a record to the API's form, allocating from the arena. The caller adds the host, the
 * names of the addresses and the advice. Returns 0, or -EBADMSG if the record has values that this
 * version does not know. */
int drop_describe(struct arena *arena, const struct drop_record *record, struct logged_drop *drop);
/* Empties the "frame" of each element of the array, for a reader that may not see packets. */
void drops_redact_frames(json_t *drops);

#endif
