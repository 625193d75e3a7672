// SPDX-License-Identifier: GPL-2.0
/* Writes the state of exports.sock to the run directory, and reads it back. */
#include <fcntl.h>
#include <stdio.h>
#include <sys/uio.h>

#include <dfw/maps.h>

#include "common/base/log.h"
#include "common/base/util.h"
#include "libdfw/pins/event_text.h"
#include "loader/exports/export_journal.h"

#define JOURNAL_FORMAT 0x64667801 /* changes with the layout of a record */
#define SLACK_BYTES    (4 << 20)

/* The text of an event follows it, without a NUL. */
struct journal_record {
	uint32_t format;
	uint16_t slot;
	uint16_t text_bytes;
	uint64_t sequence;
	uint64_t begin_ns;
	struct reported_flow change;
};

void export_state_keep(struct export_state *state, uint64_t sequence, uint32_t slot,
		       const char *text)
{
	if (!state->kept)
		state->kept = kept_events_new(EXPORTS_BURST);
	kept_events_add(state->kept, sequence, slot, text);
}

static bool read_journal_record(FILE *in, struct journal_record *record, char text[EVENT_TEXT_LEN])
{
	if (fread(record, sizeof(*record), 1, in) != 1 || record->format != JOURNAL_FORMAT ||
	    record->slot > DFW_MAX_VPORTS || record->text_bytes >= EVENT_TEXT_LEN)
		return false;
	text[record->text_bytes] = '\0';
	return fread(text, 1, record->text_bytes, in) == record->text_bytes;
}

void export_journal_read(const struct export_journal *journal, struct export_state *state)
{
	FILE *in = fopen(journal->path, "re");
	struct journal_record record;
	char text[EVENT_TEXT_LEN];
	uint64_t last_event = 0;

	if (!in)
		return;
	while (read_journal_record(in, &record, text)) {
		if (text[0] && record.sequence <= last_event)
			break;
		state->sequence = MAX(state->sequence, record.sequence);
		state->begin_ns = record.begin_ns;
		reported_flows_apply(&state->flows, &record.change);
		if (!text[0])
			continue;
		last_event = record.sequence;
		export_state_keep(state, record.sequence, record.slot, text);
	}
	fclose(in);
}

static struct journal_record journal_record_of(const struct export_state *state)
{
	return (struct journal_record){
		.format = JOURNAL_FORMAT, .sequence = state->sequence, .begin_ns = state->begin_ns};
}

static void write_export_state(const struct export_state *state, FILE *out)
{
	struct journal_record record = journal_record_of(state);
	_cleanup_arena_ struct arena arena = {};
	struct kept_event_list events = {};

	fwrite(&record, sizeof(record), 1, out);
	dict_for_each (of_vport, &state->flows.vports) {
		dict_for_each (flow, of_vport) {
			record.change = *flow;
			fwrite(&record, sizeof(record), 1, out);
		}
	}
	if (state->kept)
		events = kept_events_list(state->kept, &arena, 0);
	record = journal_record_of(state);
	list_for_each (event, &events) {
		record.sequence = event->sequence;
		record.slot = (uint16_t)event->slot;
		record.text_bytes = (uint16_t)strlen(event->message);
		fwrite(&record, sizeof(record), 1, out);
		fputs(event->message, out);
	}
}

int export_journal_rewrite(struct export_journal *journal, const struct export_state *state)
{
	char temporary[PATH_MAX + 8];
	_cleanup_close_ int fd = -1;
	FILE *out;
	int r = 0;

	snprintf(temporary, sizeof(temporary), "%s.new", journal->path);
	fd = open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	out = fd < 0 ? NULL : fopen(temporary, "ae");
	if (!out)
		return -errno;
	write_export_state(state, out);
	if (ferror(out))
		r = -EIO;
	if (fclose(out) != 0 || (r == 0 && rename(temporary, journal->path) < 0))
		r = -errno;
	if (r < 0) {
		unlink(temporary);
		return r;
	}
	cleanup_close(&journal->fd);
	journal->rewritten_bytes = (size_t)lseek(fd, 0, SEEK_END);
	journal->appended_bytes = 0;
	journal->fd = TAKE_FD(fd);
	return 0;
}

void export_journal_append(struct export_journal *journal, const struct export_state *state,
			   const struct reported_flow *change, uint32_t slot, const char *text)
{
	struct journal_record record = journal_record_of(state);
	const struct iovec parts[] = {{&record, sizeof(record)},
				      {(void *)text, text ? strlen(text) : 0}};
	const size_t bytes = parts[0].iov_len + parts[1].iov_len;

	if (journal->fd < 0)
		return;
	record.slot = (uint16_t)slot;
	record.text_bytes = (uint16_t)parts[1].iov_len;
	if (change)
		record.change = *change;
	journal->appended_bytes += bytes;
	if (writev(journal->fd, parts, ARRAY_SIZE(parts)) == (ssize_t)bytes)
		return;
	log_warning("cannot write %s: a restart of dfwd would lose records of the exporters",
		    journal->path);
	cleanup_close(&journal->fd);
	unlink(journal->path);
}

bool export_journal_needs_rewrite(const struct export_journal *journal)
{
	return journal->fd < 0 || journal->appended_bytes > journal->rewritten_bytes + SLACK_BYTES;
}
