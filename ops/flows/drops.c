// SPDX-License-Identifier: GPL-2.0
/* The operation `drops`: reads each host's log of dropped packets, and merges them by time. */
#include <limits.h>

#include "common/base/addr.h"
#include "common/base/duration.h"
#include "ops/trace/advice.h"
#include "libdfw/control/request.h"
#include "libdfw/pins/drop_log.h"
#include "libdfw/pins/event_text.h"
#include "libdfw/pins/view_pins.h"
#include "ops/flows/drops.h"
#include "ops/rpc/instance.h"

#define MAX_DROPS 5000 /* maximum number of drops in a reply to another host */
/* the copies of a multicast packet are dropped within this time, by the clocks of their hosts */
#define COPIES_US 500000

RECORD_DEFINE(drops_arguments, DROPS_ARGUMENTS_FIELDS);
RECORD_DEFINE(drop_counts, DROP_COUNTS_FIELDS);
RECORD_DEFINE(drop_batch, DROP_BATCH_FIELDS);

struct drop_reader {
	struct arena *arena;
	struct logged_drop_list *drops;
};

static int add_logged_drop(const struct drop_record *record, void *data)
{
	const struct drop_reader *reader = data;

	return drop_describe(reader->arena, record, list_push(reader->arena, reader->drops));
}

/* Returns a text that is equal for the copies of a multicast or broadcast packet that were dropped
 * for the same cause. Returns NULL for unicast. */
static const char *key_of_copies(struct arena *arena, const struct logged_drop *drop)
{
	const struct event_packet *packet = &drop->packet;
	const struct flow_tuple *tuple = &packet->tuple;
	const char *rule = streq(packet->reason, "default") ? NULL : packet->rule;
	uint8_t mac[6];

	if (mac_parse(packet->dst_mac, mac) < 0 || !(mac[0] & 1))
		return NULL;
	return arena_printf(arena, "%s %s %s %s %s %d %d %s %u %s %s %d%d", packet->mac,
			    packet->dst_mac, string_or(tuple->proto, ""), string_or(tuple->src, ""),
			    string_or(tuple->dst, ""), (int)tuple->sport.value,
			    (int)tuple->dport.value, string_or(packet->target, ""),
			    drop->frame_bytes, packet->reason, string_or(rule, ""),
			    packet->would_drop, drop->harmless);
}

/* Keeps one drop for each multicast packet, which names the vports of its copies. The list is
 * ordered by time. */
static void join_copies(struct arena *arena, struct logged_drop_list *drops)
{
	_cleanup_arena_ struct arena scratch = {};
	struct hash_table newest = {};
	size_t kept = 0;

	list_for_each (drop, drops) {
		const char *key = key_of_copies(&scratch, drop), *vport = drop->head.vport;
		struct joined_drop {
			struct logged_drop *first;
			struct hash_table vports;
		} *joined = arena_new(&scratch, struct joined_drop, 1);

		if (key)
			joined = hash_table_add_name(&scratch, &newest, key, joined);
		if (joined->first && !hash_table_find_name(&joined->vports, vport) &&
		    time_parse_us(drop->head.time) - time_parse_us(joined->first->head.time) <
			    COPIES_US) {
			*list_push(arena, &joined->first->also_at) = vport;
			list_for_each (other, &drop->also_at)
				*list_push(arena, &joined->first->also_at) = *other;
		} else {
			*joined = (struct joined_drop){.first = &drops->items[kept++]};
			*joined->first = *drop;
		}
		if (key)
			hash_table_add_name(&scratch, &joined->vports, vport, joined);
	}
	drops->nr = kept;
}

static void keep_newest_drops(struct logged_drop_list *drops, size_t nr)
{
	if (!nr || drops->nr <= nr)
		return;
	memmove(drops->items, drops->items + drops->nr - nr, nr * sizeof(*drops->items));
	drops->nr = nr;
}

static int read_host_drops(const struct dfw_context *context, struct arena *arena,
			   const struct drops_arguments *arguments, struct drop_batch *result)
{
	const bool limited = context->remote && (!arguments->last || arguments->last > MAX_DROPS);
	const int64_t now_us = event_time_us(monotonic_ns());
	const int64_t ago_ms = (int64_t)arguments->ago_ms;
	_cleanup_filter_ struct filter packets = {};
	struct drop_filter filter = {
		.vport = arguments->filter.vport,
		.rule = arguments->filter.rule,
		.reason = arguments->reason,
		.flow = &packets.flow,
		.last = limited ? MAX_DROPS : arguments->last,
		.hides = arguments->hides,
		.joins_copies = !arguments->copies,
	};
	struct drop_reader reader = {arena, &result->drops};
	struct unlisted_drops unlisted = {};
	char path[PATH_MAX];
	int r = filter_read(context->instance, &arguments->filter, &packets);

	if (r < 0)
		return r;
	if (ago_ms && ago_ms < now_us / 1000)
		filter.since_us = now_us - ago_ms * 1000;
	if (arguments->before_ms)
		filter.before_us =
			now_us - MIN((int64_t)arguments->before_ms, now_us / 1000 - 1) * 1000;
	r = drop_log_read(run_path(context->instance, DROP_LOG_FILE, path), &filter,
			  add_logged_drop, &reader, &unlisted);
	if (r == -ENOENT && instance_exists(context->instance))
		return fail(-ECONNREFUSED,
			    "drops: nothing was recorded since this machine started: dfwd of "
			    "instance '%s' has not run",
			    context->instance);
	if (r == -EBADMSG)
		return fail(-EIO, "drops: %s is from another version of dfwd", path);
	if (r < 0)
		return pins_fail(context->instance, NULL, r);
	result->unlisted = (struct drop_counts){unlisted.left_out, unlisted.hidden};
	result->more = limited && result->drops.nr >= MAX_DROPS;
	if (!arguments->copies)
		join_copies(arena, &result->drops);
	keep_newest_drops(&result->drops, filter.last);
	return 0;
}
OPERATION_RUNS(host_drops, read_host_drops);

/* Merges the hosts' drops by time, and adds the counts of unlisted drops to the context's reply. */
static struct event_merge merge_drops(const struct dfw_context *context, struct arena *arena,
				      const struct host_drops_answers *answers)
{
	struct drop_counts unlisted = {};
	struct event_merge merge = {};

	list_for_each (answer, answers) {
		const struct drop_batch *batch = answer->result;

		unlisted.left_out = add_saturating(unlisted.left_out, batch->unlisted.left_out);
		unlisted.hidden = add_saturating(unlisted.hidden, batch->unlisted.hidden);
		if (batch->more)
			reply_lacks_coded(context, answer->origin.host, CODED(TRUNCATED),
					  "sent only its newest drops: narrow the search");
		list_for_each (drop, &batch->drops) {
			drop->host = answer->origin.host;
			event_merge_add(arena, &merge, drop->host, drop->head.time, drop);
		}
	}
	json_object_update_new(context->reply, record_encode(drop_counts, &unlisted));
	event_merge_sort(&merge);
	return merge;
}

/* The source of an ARP packet is the address that it claims. */
static struct flow_names names_of_drop(struct naming *naming, const struct logged_drop *drop)
{
	const struct event_packet *packet = &drop->packet;
	struct flow_names names =
		naming_tuple(naming, drop->head.vport, packet->vlan, &packet->tuple);

	if (packet->arp_sender)
		names.src_name = naming_address(naming, packet->arp_sender);
	return names;
}

/* Lists the newest drops of all hosts, the oldest of them first. */
static int list_drops(const struct dfw_context *context, struct arena *arena,
		      const struct drops_arguments *arguments, struct logged_drop_list *result)
{
	_cleanup_naming_ struct naming naming = {.instance = context->instance};
	struct host_drops_answers answers;
	struct event_merge merge;
	int r = filter_check(context->instance, &arguments->filter);

	if (r < 0)
		return r;
	r = operation_gather(host_drops, context, arena, arguments, &answers);
	if (r < 0)
		return r;
	merge = merge_drops(context, arena, &answers);
	/* A deleted vport may still have drops. */
	if (!merge.list.nr && arguments->filter.vport)
		return filter_check_names(context->instance, &arguments->filter);
	list_for_each (event, &merge.list)
		*list_push(arena, result) = *(struct logged_drop *)event->record;
	if (!arguments->copies)
		join_copies(arena, result);
	keep_newest_drops(result, arguments->last);
	list_for_each (drop, result) {
		struct logged_drop named = *drop;

		if (!arguments->numeric || arguments->advice)
			named.packet.names = names_of_drop(&naming, drop);
		if (!arguments->numeric)
			record_copy(flow_names, arena, &drop->packet.names, &named.packet.names);
		if (arguments->advice)
			drop->advice = drop_advice(arena, &naming, &named, NULL);
	}
	return 0;
}
OPERATION_RUNS(drops, list_drops);

/* All hosts are asked even for one vport, since its drops stay on the old host when it migrates. */
const struct operation operation_host_drops = {
	.name = "host-drops",
	.signature = signature_of_host_drops,
	.route = ROUTE_ALL,
	.allowed_hosts = ANY_HOST,
	.run = stub_host_drops,
};

const struct operation operation_drops = {
	.name = "drops",
	.help = "packets that were blocked, and why",
	.signature = signature_of_drops,
	.returns = "An array of objects, the oldest first:",
	.run = stub_drops,
};
