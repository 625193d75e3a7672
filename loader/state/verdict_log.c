// SPDX-License-Identifier: GPL-2.0
/* Verdicts of rules with `log`, a line each in dfwd's log. */
#include "api/pins/event_text.h"
#include "instance.h"
#include "listener.h"
#include "log.h"
#include "rate.h"
#include "clock.h"

static struct rate rate;
static uint64_t suppressed, reported;

uint64_t verdict_log_suppressed(void)
{
	return suppressed;
}

static void verdict_log_take(void *part, const struct event_view *view)
{
	const struct instance *instance = part;
	const double limit = instance->config.log_limit;
	char text[EVENT_TEXT_LEN];

	if (!rate_take(&rate, monotonic_ns(), limit, limit)) {
		suppressed++;
		return;
	}
	event_log_line(view, text);
	log_unlimited(LOG_NOTICE, text);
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
	.tick = verdict_log_tick,
};
