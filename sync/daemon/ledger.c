// SPDX-License-Identifier: GPL-2.0
/* Durably records this host's role and epoch for each vport, before it acts on them. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <sodium.h>

#include "sync/daemon/ledger.h"
#include "util.h"

#define LEDGER_MAGIC   0x31726764656c7764ULL /* "dwledgr1" */
#define LEDGER_GROW    64		     /* pairs at once */
#define PAIR_BYTES     (2 * sizeof(struct ledger_record))
#define LEDGER_LARGEST (1U << 16) /* pairs; a host has 10,000 vports at most */

/* The file's format. New fields take their bytes from `zero`; no field ever moves. */
struct ledger_record {
	uint64_t magic;
	uint64_t sequence; /* the higher one of a pair is current */
	struct uuid vport;
	uint64_t epoch;
	uint64_t move;
	uint32_t peer;
	uint32_t role; /* VPORT_NONE: the vport has gone */
	uint8_t zero[56];
	uint8_t checksum[16];
};
_Static_assert(sizeof(struct ledger_record) == 128, "a record is part of one sector");

struct ledger_index {
	struct ledger_record record; /* role VPORT_NONE: the pair is free */
	uint8_t next;		     /* which of the two is to be written */
};

static void ledger_checksum(const struct ledger_record *record, uint8_t sum[16])
{
	crypto_generichash(sum, 16, (const uint8_t *)record,
			   offsetof(struct ledger_record, checksum), NULL, 0);
}

static bool valid(const struct ledger_record *record)
{
	uint8_t sum[16];

	ledger_checksum(record, sum);
	return record->magic == LEDGER_MAGIC && !memcmp(sum, record->checksum, sizeof(sum));
}

static int write_at(int fd, const void *bytes, size_t nr, off_t at)
{
	ssize_t written = pwrite(fd, bytes, nr, at);

	if (written < 0)
		return -errno;
	if ((size_t)written != nr)
		return -EIO;
	return 0;
}

/* Writes zeros instead of leaving a hole, so that later writes change no metadata. */
static int grow_file(struct ledger_file *file)
{
	size_t nr = file->nr + LEDGER_GROW;
	_cleanup_free_ uint8_t *zeros = calloc(LEDGER_GROW, PAIR_BYTES);
	struct ledger_index *cells;
	int r;

	if (nr > LEDGER_LARGEST)
		return -ENOSPC;
	cells = zeros ? realloc(file->cells, nr * sizeof(*cells)) : NULL;
	if (!cells)
		return -ENOMEM;
	memset(cells + file->nr, 0, LEDGER_GROW * sizeof(*cells));
	file->cells = cells;
	r = write_at(file->fd, zeros, LEDGER_GROW * PAIR_BYTES, (off_t)(file->nr * PAIR_BYTES));
	if (r == 0 && fsync(file->fd) < 0)
		r = -errno;
	if (r == 0)
		file->nr = nr;
	return r;
}

static void read_pair(struct ledger_index *cell, const struct ledger_record pair[2])
{
	bool first = valid(&pair[0]), second = valid(&pair[1]);
	bool newer = second && (!first || pair[1].sequence > pair[0].sequence);

	*cell = (struct ledger_index){};
	if (!first && !second)
		return;
	cell->record = pair[newer];
	cell->next = !newer;
}

static int read_all_records(struct ledger_file *file, size_t nr)
{
	file->cells = calloc(nr + 1, sizeof(*file->cells));
	if (!file->cells)
		return -ENOMEM;
	for (; file->nr < nr; file->nr++) {
		struct ledger_record pair[2];
		ssize_t got = pread(file->fd, pair, sizeof(pair), (off_t)(file->nr * PAIR_BYTES));

		if (got != (ssize_t)sizeof(pair)) {
			if (got < 0)
				return -errno;
			return -EBADMSG;
		}
		read_pair(&file->cells[file->nr], pair);
	}
	return 0;
}

int ledger_open(const char *path, struct ledger_file *file)
{
	struct stat stat;
	int r;

	*file = (struct ledger_file){
		.fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600)};
	if (file->fd < 0 || fstat(file->fd, &stat) < 0)
		return -errno;
	if (stat.st_size > (off_t)(LEDGER_LARGEST * PAIR_BYTES))
		return -EBADMSG;
	/* A crash while the file grew leaves a part of a pair, with nothing in it. */
	r = read_all_records(file, (size_t)stat.st_size / PAIR_BYTES);
	if (r == 0 && file->nr == 0)
		return grow_file(file);
	return r;
}

void ledger_close(struct ledger_file *file)
{
	cleanup_close(&file->fd);
	free(file->cells);
	*file = (struct ledger_file){.fd = -1};
}

static struct ledger_index *find_record(const struct ledger_file *file, struct uuid vport)
{
	for (size_t i = 0; i < file->nr; i++)
		if (file->cells[i].record.role != VPORT_NONE &&
		    !memcmp(&file->cells[i].record.vport, &vport, sizeof(vport)))
			return &file->cells[i];
	return NULL;
}

static struct ledger_index *find_free(const struct ledger_file *file)
{
	for (size_t i = 0; i < file->nr; i++)
		if (file->cells[i].record.role == VPORT_NONE)
			return &file->cells[i];
	return NULL;
}

static int store_record(struct ledger_file *file, struct ledger_index *cell,
			struct ledger_record *record, bool durable)
{
	off_t at =
		(off_t)((size_t)(cell - file->cells) * PAIR_BYTES + cell->next * sizeof(*record));
	int r;

	record->magic = LEDGER_MAGIC;
	record->sequence = cell->record.sequence + 1;
	ledger_checksum(record, record->checksum);
	r = write_at(file->fd, record, sizeof(*record), at);
	if (r == 0 && durable && fdatasync(file->fd) < 0)
		r = -errno;
	if (r < 0)
		return r;
	cell->record = *record;
	cell->next = !cell->next;
	return 0;
}

int ledger_write(struct ledger_file *file, const struct ledger *record)
{
	struct ledger_index *cell = find_record(file, record->vport);
	int r = 0;

	if (!cell)
		cell = find_free(file);
	if (!cell)
		r = grow_file(file);
	if (r < 0)
		return r;
	if (!cell)
		cell = find_free(file);
	return store_record(file, cell,
			    &(struct ledger_record){.vport = record->vport,
						    .epoch = record->epoch,
						    .move = record->move,
						    .peer = record->peer,
						    .role = record->role},
			    true);
}

int ledger_drop(struct ledger_file *file, struct uuid vport)
{
	struct ledger_index *cell = find_record(file, vport);

	return cell ? store_record(file, cell, &(struct ledger_record){.vport = vport}, false) : 0;
}

void ledger_each(const struct ledger_file *file,
		 void (*each)(void *data, const struct ledger *record), void *data)
{
	for (size_t i = 0; i < file->nr; i++) {
		const struct ledger_record *record = &file->cells[i].record;

		if (record->role != VPORT_NONE)
			each(data, &(struct ledger){.vport = record->vport,
						    .epoch = record->epoch,
						    .move = record->move,
						    .peer = record->peer,
						    .role = record->role});
	}
}
