// SPDX-License-Identifier: GPL-2.0
/* Carries the logged flows of each vport from one dfwd to the next. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

#include "common/base/util.h"
#include "loader/flowlog/marks.h"

#define MARKS_FORMAT 0x64666c01 /* changes with the layout of the file */

/* A file is this head, and then `nr_vports` times a struct marked_vport and its flows. A file that
 * was not written to its end is therefore recognised. */
struct marks_head {
	uint32_t format;
	uint32_t nr_vports;
	uint64_t until_ns;
	uint64_t salt;
};

struct marked_vport {
	uint32_t slot;
	uint32_t nr_flows;
	uint8_t uuid[16];
};

static void write_marked_vport(const struct scan_marks *marks, uint32_t slot, FILE *out)
{
	const struct logged_flows *flows = &marks->slots[slot].flows;
	struct marked_vport vport = {slot, .nr_flows = flows->nr};

	memcpy(vport.uuid, marks->slots[slot].uuid, sizeof(vport.uuid));
	fwrite(&vport, sizeof(vport), 1, out);
	for (uint32_t i = 0; i < flows->capacity; i++)
		if (flows->places[i].id)
			fwrite(&flows->places[i], sizeof(flows->places[i]), 1, out);
}

int scan_marks_write_flows(const struct scan_marks *marks, const char *path)
{
	struct marks_head head = {MARKS_FORMAT, .until_ns = marks->until_ns, .salt = marks->salt};
	_cleanup_close_ int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	FILE *out = fd < 0 ? NULL : fopen(path, "ae");
	bool has_failed;

	if (!out)
		return -errno;
	for (uint32_t slot = 0; slot < DFW_MAX_VPORTS; slot++)
		if (marks->slots[slot].flows.nr)
			head.nr_vports++;
	fwrite(&head, sizeof(head), 1, out);
	for (uint32_t slot = 0; slot < DFW_MAX_VPORTS; slot++)
		if (marks->slots[slot].flows.nr)
			write_marked_vport(marks, slot, out);
	has_failed = ferror(out);
	if (fclose(out) != 0)
		return -errno;
	return has_failed ? -EIO : 0;
}

static int read_marked_vport(struct scan_marks *marks, FILE *in)
{
	struct marked_vport vport;
	struct scan_mark *mark;

	if (fread(&vport, sizeof(vport), 1, in) != 1 || vport.slot >= DFW_MAX_VPORTS ||
	    vport.nr_flows > LOGGED_FLOWS_MAX)
		return -EBADMSG;
	mark = &marks->slots[vport.slot];
	memcpy(mark->uuid, vport.uuid, sizeof(mark->uuid));
	for (uint32_t i = 0; i < vport.nr_flows; i++) {
		struct logged_flow flow;

		if (fread(&flow, sizeof(flow), 1, in) != 1 || !flow.id ||
		    flow.state > LOGGED_COPIED)
			return -EBADMSG;
		logged_flows_put(&mark->flows, &flow);
	}
	return 0;
}

static void clear_marked_flows(struct scan_marks *marks)
{
	for (uint32_t slot = 0; slot < DFW_MAX_VPORTS; slot++)
		logged_flows_clear(&marks->slots[slot].flows);
}

int scan_marks_read_flows(struct scan_marks *marks, const char *path)
{
	FILE *in = fopen(path, "re");
	struct marks_head head = {};
	int r = 0;

	if (!in)
		return -errno;
	if (fread(&head, sizeof(head), 1, in) != 1 || head.format != MARKS_FORMAT)
		r = -EBADMSG;
	else if (head.until_ns != marks->until_ns)
		r = -ESTALE;
	for (uint32_t i = 0; r == 0 && i < head.nr_vports; i++)
		r = read_marked_vport(marks, in);
	fclose(in);
	if (r < 0) {
		clear_marked_flows(marks);
		return r;
	}
	marks->salt = head.salt;
	return 0;
}

void scan_marks_free(struct scan_marks *marks)
{
	if (!marks)
		return;
	clear_marked_flows(marks);
	free(marks);
}
