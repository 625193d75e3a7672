// SPDX-License-Identifier: GPL-2.0
/* Fuzzes the files that one dfwd leaves for the next in the run directory: the exporters' journal
 * and the flow log's logged flows. What is read from one must be written and read back the same. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/file.h"
#include "common/base/log.h"
#include "common/base/util.h"
#include "libdfw/pins/event_text.h"
#include "loader/exports/export_journal.h"
#include "loader/flowlog/marks.h"

#define MARKED_NS 1000000000 /* as in the seed */

static void check(bool holds)
{
	if (!holds)
		abort();
}

static struct kept_event_list events_of(const struct export_state *state, struct arena *arena)
{
	if (!state->kept)
		return (struct kept_event_list){};
	return kept_events_list(state->kept, arena, 0);
}

static void check_same_events(const struct export_state *one, const struct export_state *other)
{
	_cleanup_arena_ struct arena arena = {};
	const struct kept_event_list events = events_of(one, &arena);
	const struct kept_event_list twins = events_of(other, &arena);

	/* An exporter's gap is the difference between the numbers, less the events that it gets. */
	check(events.nr == twins.nr && events.nr <= one->sequence);
	for (size_t i = 0; i < events.nr; i++) {
		const struct kept_event *event = &events.items[i], *twin = &twins.items[i];

		check(event->sequence == twin->sequence && event->sequence <= one->sequence);
		check(i == 0 || event[-1].sequence < event->sequence);
		check(event->slot == twin->slot && streq(event->message, twin->message));
		check(strlen(event->message) < EVENT_TEXT_LEN);
	}
}

static void check_same_flows(const struct reported_flows *one, const struct reported_flows *other)
{
	size_t nr = 0;

	dict_for_each (of_vport, &one->vports) {
		dict_for_each (flow, of_vport) {
			const struct reported_flow *twin =
				dict_get_inner(&other->vports, dict_key(of_vport), dict_key(flow));

			check(twin && memcmp(twin, flow, sizeof(*flow)) == 0);
			nr++;
		}
	}
	check(nr == one->nr && nr == other->nr);
}

static void free_state(struct export_state *state)
{
	kept_events_free(state->kept);
	reported_flows_clear(&state->flows);
}

static void read_as_journal(const char *path)
{
	_cleanup_(free_state) struct export_state state = {}, again = {};
	struct export_journal journal = {.fd = -1};

	snprintf(journal.path, sizeof(journal.path), "%s", path);
	export_journal_read(&journal, &state);
	check(export_journal_rewrite(&journal, &state) == 0);
	cleanup_close(&journal.fd);
	export_journal_read(&journal, &again);
	check(state.sequence == again.sequence && state.begin_ns == again.begin_ns);
	check_same_events(&state, &again);
	check_same_flows(&state.flows, &again.flows);
}

static struct scan_marks *marks_of_file(const char *path, int *error)
{
	struct scan_marks *marks = must_have(calloc(1, sizeof(*marks)));

	marks->until_ns = MARKED_NS;
	*error = scan_marks_read_flows(marks, path);
	return marks;
}

static void check_same_logged(const struct logged_flows *one, const struct logged_flows *other)
{
	check(one->nr == other->nr);
	for (uint32_t i = 0; i < one->capacity; i++) {
		const struct logged_flow *flow = &one->places[i];
		const struct logged_flow *twin = logged_flows_find(other, flow->id);

		check(!flow->id || (twin && memcmp(twin, flow, sizeof(*flow)) == 0));
	}
}

static void read_as_logged_flows(const char *path)
{
	int refusal, r;
	struct scan_marks *marks = marks_of_file(path, &refusal), *again;

	check(scan_marks_write_flows(marks, path) == 0);
	again = marks_of_file(path, &r);
	check(r == 0 && marks->salt == again->salt);
	for (uint32_t slot = 0; slot < DFW_MAX_VPORTS; slot++) {
		struct logged_flows *flows = &marks->slots[slot].flows;

		check(refusal == 0 || flows->nr == 0);
		check_same_logged(flows, &again->slots[slot].flows);
		logged_flows_end_scan(flows);
	}
	scan_marks_free(marks);
	scan_marks_free(again);
}

static void put_file(const char *path, const uint8_t *data, size_t bytes)
{
	FILE *out = fopen(path, "we");

	check(out && fwrite(data, 1, bytes, out) == bytes && fclose(out) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
	char directory[] = "/tmp/dfw-fuzz-XXXXXX", path[PATH_MAX];

	log_set_level(LOG_CRIT);
	check(mkdtemp(directory));
	path_in(directory, "file", path);
	put_file(path, data, bytes);
	read_as_journal(path);
	put_file(path, data, bytes);
	read_as_logged_flows(path);
	directory_remove(directory);
	return 0;
}
