// SPDX-License-Identifier: GPL-2.0
/* Verdicts of rules with `log`, a line each in dfwd's log. */
#include <dfw/maps.h>

#include "libdfw/pins/event_text.h"
#include "loader/state/instance.h"
#include "loader/state/listener.h"
#include "common/base/log.h"
#include "common/base/rate.h"
#include "common/base/clock.h"

static struct rate rate, vport_rates[DFW_MAX_VPORTS];
static uint64_t suppressed, reported;

uint64_t verdict_log_suppressed(void)
{
	return suppressed;
}

/* A quarter of the burst is reserved for vports that log little, so that a flood hides none of
 * their lines. */
static bool may_log_verdict(uint32_t slot, double limit)
{
	const uint64_t now = monotonic_ns();
	const bool logs_little = rate_take(&vport_rates[slot], now, limit / 16, 1 + limit / 8);
	struct rate after = rate;

	if (!rate_take(&after, now, limit, limit) ||
	    (!logs_little && after.tokens < (limit - 1) / 4))
		return false;
	rate = after;
	return true;
}

static void verdict_log_take(void *part, const struct event_view *view)
{
	const struct instance *instance = part;
	const double limit = instance->config.log_limit;
	char text[EVENT_TEXT_LEN];

	if (!may_log_verdict(view->event->slot, limit)) {
		suppressed++;
		return;
	}
	event_log_line(view, text);
	log_unlimited(LOG_NOTICE, text);
}

static void reset_vport_rate(void *part, uint32_t slot)
{
	(void)part;
	vport_rates[slot] = (struct rate){};
}

static void verdict_log_tick(void *part)
{
	const struct instance *instance = part;

	if (suppressed > reported)
		log_notice("%llu logged verdicts left out: more than %u a second",
			   (unsigned long long)(suppressed - reported), instance->config.log_limit);
	reported = suppressed;
}

const struct listener listener_verdict_log = {
	.types = HEARS(DFW_EVENT_VERDICT),
	.take = verdict_log_take,
	.slot_freed = reset_vport_rate,
	.tick = verdict_log_tick,
};
