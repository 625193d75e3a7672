// SPDX-License-Identifier: GPL-2.0
/* drops: the blocked packets, from each host's log of them. */
#include <limits.h>

#include "advice.h"
#include "api/control/request.h"
#include "api/pins/drop_log.h"
#include "api/pins/event_text.h"
#include "api/pins/view_pins.h"
#include "filter.h"
#include "instance.h"
#include "naming.h"

#define MAX_DROPS 5000 /* in an answer to another host */

/* Appends the record to the array `list`. */
static int add_logged_drop(const struct drop_record *record, void *list)
{
	return json_array_append_new(list, drop_json(record)) < 0 ? -ENOMEM : 0;
}

/* Reads this host's log: {"drops", "left_out", "hidden"}. */
static int read_host_drops(const struct dfw_context *context, const json_t *arguments,
			   json_t **result)
{
	const size_t last = (size_t)json_number(arguments, "last");
	const json_int_t ago = json_number(arguments, "ago_ms");
	const int64_t now_us = event_time_us(monotonic_ns());
	_cleanup_filter_ struct filter packets = {};
	const struct drop_filter filter = {
		.vport = json_text(arguments, "vport"),
		.rule = json_text(arguments, "rule"),
		.reason = json_text(arguments, "reason"),
		.flow = &packets.flow,
		.since_us = ago > 0 && ago < now_us / 1000 ? now_us - ago * 1000 : 0,
		.last = context->remote && (!last || last > MAX_DROPS) ? MAX_DROPS : last,
		.hides = json_is_true(json_object_get(arguments, "hides")),
	};
	_cleanup_json_ json_t *drops = json_array();
	struct unlisted_drops unlisted = {};
	char path[PATH_MAX];
	int r = filter_read(context->instance, arguments, &packets);

	if (r < 0)
		return r;
	r = drop_log_read(run_path(context->instance, DROP_LOG_FILE, path), &filter,
			  add_logged_drop, drops, &unlisted);
	if (r == -ENOENT && instance_exists(context->instance))
		return fail(-ECONNREFUSED,
			    "drops: nothing was recorded since this machine started: dfwd of "
			    "instance '%s' has not run",
			    context->instance);
	if (r == -EBADMSG)
		return fail(-EIO, "drops: %s is from another version of dfwd", path);
	if (r < 0)
		return pins_fail(context->instance, NULL, r);
	*result = json_pack("{s:O, s:I, s:I, s:b}", "drops", drops, "left_out",
			    (json_int_t)unlisted.left_out, "hidden", (json_int_t)unlisted.hidden,
			    "more", filter.last != last && json_array_size(drops) >= MAX_DROPS);
	return 0;
}

/* Lists the newest drops of all hosts, by time. */
static int list_drops(const struct dfw_context *context, const json_t *arguments, json_t **result)
{
	const size_t last = (size_t)json_number(arguments, "last") ?: SIZE_MAX;
	_cleanup_naming_ struct naming naming = {.instance = context->instance};
	_cleanup_json_ json_t *answers = NULL, *all = NULL;
	int r = filter_run(context, OPERATION(host_drops), arguments, &answers);
	json_t *entry, *drop;
	size_t i;

	json_array_foreach (answers, i, entry) {
		const json_t *answer = json_object_get(entry, "answer");

		json_add_number(context->reply, answer, "left_out");
		json_add_number(context->reply, answer, "hidden");
		if (json_is_true(json_object_get(answer, "more")))
			reply_lacks(context, json_text(entry, "host"),
				    "sent only its newest drops: narrow the search");
	}
	all = join_by_time(answers, "drops");
	*result = json_array();
	json_array_foreach (all, i, drop) {
		_cleanup_free_ char *advice = NULL;

		if (json_array_size(all) - i > last)
			continue;
		if (!json_is_true(json_object_get(arguments, "numeric")))
			naming_add(&naming, drop);
		if (json_is_true(json_object_get(arguments, "advice")))
			advice = drop_advice(drop);
		json_object_set_new(drop, "advice", json_string(advice));
		json_array_append(*result, drop);
	}
	return all ? r : -ENOMEM;
}

static const struct field drops_arguments[] = {
	FILTER_ARGUMENTS,
	NUMERIC_ARGUMENT,
	{"rule", IS_STRING, "only drops by this rule: \"tier/name\", or its name"},
	{"reason", IS_STRING, "only for this reason"},
	{"ago_ms", IS_INTEGER, "only drops that are not older than this"},
	{"last", IS_INTEGER, "only the newest so many"},
	{"hides", IS_BOOLEAN,
	 "leave out harmless drops. The reply counts them in \"hidden\", and the drops that came "
	 "too fast to be recorded in \"left_out\""},
	{"advice", IS_BOOLEAN, "add advice to each drop"},
};

static const struct field drop_fields[] = {
	{"time", IS_STRING, "time, RFC 3339, UTC"},
	{"host", IS_STRING, "the host, in a cluster"},
	{"vport", IS_STRING, "name of the vport"},
	{"direction", IS_STRING, "\"in\": to the VM, \"out\": from it"},
	{"mac", IS_STRING, "source MAC of the packet"},
	{"ethertype", IS_INTEGER,
	 "its EtherType; the fields from proto to dport exist only for IPv4 and IPv6"},
	{"proto", IS_STRING, "tcp, udp, icmp, icmp6, sctp, ... or the number of the protocol"},
	{"src", IS_STRING, "source address"},
	{"sport", IS_INTEGER, "source port; ICMP has icmp_type and icmp_id instead"},
	{"dst", IS_STRING, "destination address"},
	{"dport", IS_INTEGER, "destination port"},
	NAME_FIELDS,
	{"name", IS_STRING, "the host name that the VM has asked for, if it was read"},
	{"reason", IS_STRING, "the reason, see REASONS"},
	{"rule", IS_STRING, "\"tier/name\" of the rule that decided; \"\": no rule was consulted"},
	{"rule_id", IS_INTEGER, "that rule's id"},
	{"action", IS_STRING, "that rule's action"},
	{"generation", IS_INTEGER, "the policy generation that was active"},
	{"event", IS_STRING, "the kind of event, as `watch` names it"},
	{"seq", IS_INTEGER, "counts the drops that the host has recorded"},
	{"suppressed", IS_INTEGER, "number of earlier drops that came too fast to be recorded"},
	{"harmless", IS_BOOLEAN,
	 "true: it is part of IPv6's start-up, and listed only by --all or --reason"},
	{"would_drop", IS_BOOLEAN, "only if the packet has passed, because of monitor mode"},
	{"frame_bytes", IS_INTEGER, "length of the frame"},
	{"frame", IS_STRING,
	 "its first bytes, in hexadecimal; empty for another host's drop, unless this host is an "
	 "operator"},
	{"advice", IS_STRING, "the remedy; only with --verbose"},
};

/* A vport's drops stay on the host that it has left, so all hosts are asked. */
const struct operation operation_host_drops = {
	.name = "host-drops",
	ARGUMENTS(drops_arguments),
	.route = ROUTE_ALL,
	.asker = ANY_HOST,
	.run = read_host_drops,
};

const struct operation operation_drops = {
	.name = "drops",
	.help = "packets that were blocked, and why",
	ARGUMENTS(drops_arguments),
	.returns = "An array of objects, the oldest first:",
	RESULT_ARRAY(drop_fields),
	.run = list_drops,
};
