// SPDX-License-Identifier: GPL-2.0
#include "api/ops/preflight.h"
#include "sync/daemon/health.h"

/* Returns the host's clock minus our CLOCK_MONOTONIC, in ms, at the middle of the round trip. */
static json_int_t clock_base_ms(const json_t *response)
{
	return json_number(json_object_get(response, "answer"), "clock_ms") -
	       (json_number(response, "at_us") - json_number(response, "took_us") / 2) / 1000;
}

static bool tells_clock(const json_t *response)
{
	const json_int_t ms = json_number(json_object_get(response, "answer"), "clock_ms");

	return ms > 0 && ms < INT64_MAX / 2;
}

static int compare_bases(const void *a, const void *b)
{
	const json_int_t left = *(const json_int_t *)a, right = *(const json_int_t *)b;

	return (left > right) - (left < right);
}

/* The median is the reference, so that all hosts blame the same clock. */
static json_int_t median_base_ms(const json_t *answers)
{
	_cleanup_free_ json_int_t *bases = calloc(json_array_size(answers) + 1, sizeof(*bases));
	const json_t *response;
	size_t i, nr = 0;

	if (!bases)
		return clock_base_ms(json_array_get(answers, 0));
	json_array_foreach (answers, i, response)
		if (tells_clock(response))
			bases[nr++] = clock_base_ms(response);
	qsort(bases, nr, sizeof(*bases), compare_bases);
	return bases[nr / 2];
}

static void add_health(json_t *host, const json_t *response, json_int_t median_ms)
{
	const json_int_t bytes = json_number(json_object_get(response, "answer"), "free_bytes");

	json_object_set_new(host, "clock_offset_ms",
			    json_integer(clock_base_ms(response) - median_ms));
	if (bytes < DISK_FULL_BYTES && json_number(host, "behind") && !json_text(host, "error"))
		json_object_set_new(host, "error", json_string("its disk is full"));
}

void health_merge(json_t *hosts, const json_t *answers)
{
	const json_int_t median_ms = median_base_ms(answers);
	json_t *response, *host;
	size_t i, k;

	json_array_foreach (answers, i, response)
		json_array_foreach (hosts, k, host)
			if (json_number(host, "id") == json_number(response, "id") &&
			    tells_clock(response))
				add_health(host, response, median_ms);
}
