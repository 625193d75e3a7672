// SPDX-License-Identifier: GPL-2.0
/* Keeps the addresses that were added to groups at run time, and their journal on disk. */
#include <fcntl.h>
#include <sys/stat.h>

#include "addr.h"
#include "file.h"
#include "group_members.h"
#include "log.h"
#include "util.h"

#define LONGEST_FILE (1U << 30)
#define LEAST_LINES  4096 /* a shorter journal is left as it is */
#define WRITE_LINES  4096
#define REMOVED	     0x100 /* in `bits`, while the journal is read */

/* ---- The lists ------------------------------------------------------------------------------- */

/* Returns the group, or NULL. */
static struct member_group *find_member_group(const struct group_members *members, const char *name)
{
	for (size_t i = 0; i < members->nr_groups; i++)
		if (strcmp(members->groups[i].name, name) == 0)
			return &members->groups[i];
	return NULL;
}

struct member_group *members_group(struct group_members *members, const char *name)
{
	struct member_group *group = find_member_group(members, name), *moved;

	if (group)
		return group;
	moved = realloc(members->groups, (members->nr_groups + 1) * sizeof(*members->groups));
	if (!moved)
		return NULL;
	members->groups = moved;
	moved[members->nr_groups] = (struct member_group){.name = strdup(name)};
	if (!moved[members->nr_groups].name)
		return NULL;
	return &moved[members->nr_groups++];
}

const struct prefix_list *members_of(const struct group_members *members, const char *group)
{
	static const struct prefix_list none;
	const struct member_group *found = find_member_group(members, group);

	return found ? &found->list : &none;
}

const struct group_prefix *members_lookup(const struct group_members *members, const char *group,
					  const struct group_prefix *prefix)
{
	return prefix_list_seek(members_of(members, group), &(size_t){0}, prefix);
}

/* Keeps `next_end` at or before a member's time. */
static void note_end(struct group_members *members, uint32_t until)
{
	if (until && (!members->next_end || until < members->next_end))
		members->next_end = until;
}

int members_ended(struct group_members *members, uint32_t now, const char **name,
		  struct prefix_list *ended)
{
	*name = NULL;
	if (!members->next_end || now < members->next_end)
		return 0;
	members->next_end = 0;
	for (size_t i = 0; i < members->nr_groups; i++) {
		const struct member_group *group = &members->groups[i];

		for (size_t k = 0; k < group->list.nr; k++) {
			const struct group_prefix *member = &group->list.items[k];

			if (!member->until || member->until > now ||
			    (*name && *name != group->name)) {
				note_end(members, member->until);
				continue;
			}
			*name = group->name;
			if (prefix_list_push(ended, member) < 0) {
				members->next_end = now;
				return -ENOMEM;
			}
		}
	}
	return 0;
}

/* ---- Reading --------------------------------------------------------------------------------- */

/* Appends the change that a line of the journal names to its group. -EBADMSG: it names none. */
static int read_journal_line(struct group_members *members, char *line)
{
	struct group_prefix prefix = {};
	struct member_group *group;
	char *name, *time;

	if (line[0] == '#')
		return 0;
	if ((line[0] != '+' && line[0] != '-') || line[1] != ' ')
		return -EBADMSG;
	name = strchr(line + 2, ' ');
	if (!name || !name[1])
		return -EBADMSG;
	*name++ = '\0';
	time = strrchr(name, '\t');
	if (time) {
		*time++ = '\0';
		prefix.until = (uint32_t)strtoul(time, NULL, 10);
	}
	if (prefix_parse(line + 2, &prefix.address, &prefix.bits) < 0)
		return -EBADMSG;
	prefix.bits |= line[0] == '-' ? REMOVED : 0;
	group = members_group(members, name);
	if (!group)
		return -ENOMEM;
	return prefix_list_push(&group->list, &prefix);
}

/* Turns each group's changes into its members: the last change of a prefix counts. */
static int settle_changes(struct group_members *members)
{
	for (size_t i = 0; i < members->nr_groups; i++) {
		struct prefix_list *list = &members->groups[i].list;
		size_t nr = 0;

		if (prefix_list_sort(list) < 0)
			return -ENOMEM;
		for (size_t k = 0; k < list->nr; k++) {
			if (list->items[k].bits & REMOVED)
				continue;
			note_end(members, list->items[k].until);
			list->items[nr++] = list->items[k];
		}
		prefix_list_cut(list, nr);
		members->nr += nr;
	}
	return 0;
}

int members_read(struct group_members *members, const char *path)
{
	_cleanup_free_ char *text = NULL;
	size_t bytes = 0;
	char *end;
	int r;

	*members = (struct group_members){.journal = -1};
	r = file_read(path, LONGEST_FILE, &text, &bytes);
	if (r == -ENOENT)
		return 0;
	if (r < 0)
		return fail_errno(r, "%s", path);
	for (char *line = text; r == 0 && (end = memchr(line, '\n', bytes - (size_t)(line - text)));
	     line = end + 1) {
		*end = '\0';
		members->journal_lines++;
		members->journal_bytes = (size_t)(end + 1 - text);
		r = read_journal_line(members, line);
	}
	free(TAKE_PTR(text));
	if (r == 0)
		r = settle_changes(members);
	if (r == 0 && members->journal_bytes < bytes)
		log_warning("%s ends within line %zu: later changes of groups and blocks are lost",
			    path, members->journal_lines + 1);
	if (r == -EBADMSG)
		fail(r, "%s:%zu: neither \"+ ADDRESS GROUP\" nor \"- ADDRESS GROUP\"", path,
		     members->journal_lines);
	else if (r < 0)
		fail_errno(r, "%s", path);
	return r;
}

void members_close(struct group_members *members)
{
	for (size_t i = 0; i < members->nr_groups; i++) {
		free(members->groups[i].name);
		prefix_list_free(&members->groups[i].list);
	}
	free(members->groups);
	if (members->path)
		cleanup_close(&members->journal);
	free(members->path);
	*members = (struct group_members){.journal = -1};
}

/* ---- Writing --------------------------------------------------------------------------------- */

/* Truncates any partial line that a crash or failure has left. */
static int open_members_journal(struct group_members *members)
{
	_cleanup_close_ int fd = open(members->path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);

	if (fd < 0 || ftruncate(fd, (off_t)members->journal_bytes) < 0 ||
	    lseek(fd, (off_t)members->journal_bytes, SEEK_SET) < 0)
		return -errno;
	file_reserve(fd, members->journal_bytes);
	members->journal = TAKE_FD(fd);
	return 0;
}

int members_open(struct group_members *members, const char *path)
{
	int r = members_read(members, path);

	if (r < 0)
		return r;
	members->path = strdup(path);
	r = members->path ? open_members_journal(members) : -ENOMEM;
	if (r < 0)
		return fail_errno(r, "%s", path);
	return 0;
}

/* Writes a line for each member. */
static void write_changes_of(FILE *out, bool in, const char *group, const struct prefix_list *list)
{
	char text[PREFIX_TEXT_LEN];

	for (size_t i = 0; i < list->nr; i++) {
		const struct group_prefix *member = &list->items[i];

		fputs_unlocked(in ? "+ " : "- ", out);
		fputs_unlocked(prefix_format(&member->address, member->bits, text), out);
		fputc_unlocked(' ', out);
		fputs_unlocked(group, out);
		if (in && member->until)
			fprintf(out, "\t%u", member->until);
		fputc_unlocked('\n', out);
	}
}

/* Appends the lines, some at a time, and adds their length to *bytes. */
static int write_to_journal(int journal, bool in, const char *group, const struct prefix_list *list,
			    size_t *bytes)
{
	int r = 0;

	for (size_t at = 0; at < list->nr && r == 0; at += WRITE_LINES) {
		const struct prefix_list some = {.items = &list->items[at],
						 .nr = list->nr - at < WRITE_LINES ? list->nr - at
										   : WRITE_LINES};
		_cleanup_free_ char *text = NULL;
		size_t length = 0;
		FILE *out = open_memstream(&text, &length);

		if (!out)
			return -ENOMEM;
		write_changes_of(out, in, group, &some);
		r = ferror(out) ? -ENOMEM : 0;
		if (fclose(out) != 0)
			r = -ENOMEM;
		else if (r == 0)
			r = write_all(journal, text, length);
		*bytes += length;
	}
	return r;
}

/* The group's list must have space for an addition. */
static void change_in_memory(struct group_members *members, struct member_group *found,
			     const struct prefix_list *list, bool in)
{
	members->unsynced = true;
	members->nr -= found->list.nr;
	if (in)
		prefix_list_put(&found->list, list);
	else
		prefix_list_remove(&found->list, list);
	members->nr += found->list.nr;
	for (size_t i = 0; in && i < list->nr; i++)
		note_end(members, list->items[i].until);
}

int members_change_unsaved(struct group_members *members, const char *group,
			   const struct prefix_list *list, bool in)
{
	struct member_group *found = members_group(members, group);

	if (!found || (in && prefix_list_reserve(&found->list, list->nr) < 0))
		return -ENOMEM;
	change_in_memory(members, found, list, in);
	members->outdated = true;
	return 0;
}

int members_change(struct group_members *members, const char *group, const struct prefix_list *list,
		   bool in)
{
	struct member_group *found = members_group(members, group);
	size_t bytes = members->journal_bytes;
	const size_t added = in ? list->nr : 0;
	int r = found ? prefix_list_reserve(&found->list, added) : -ENOMEM;

	if (r < 0 || list->nr == 0)
		return r;
	r = write_to_journal(members->journal, in, group, list, &bytes);
	if (r < 0) {
		if (ftruncate(members->journal, (off_t)members->journal_bytes) == 0)
			lseek(members->journal, (off_t)members->journal_bytes, SEEK_SET);
		return r;
	}
	members->journal_bytes = bytes;
	members->journal_lines += list->nr;
	change_in_memory(members, found, list, in);
	return 0;
}

/* Rewrites the journal with only the current members. */
static int compact(struct group_members *members)
{
	_cleanup_free_ char *text = NULL;
	size_t bytes = 0;
	FILE *out = open_memstream(&text, &bytes);
	int r;

	if (!out)
		return -ENOMEM;
	for (size_t i = 0; i < members->nr_groups; i++)
		write_changes_of(out, true, members->groups[i].name, &members->groups[i].list);
	r = ferror(out) ? -ENOMEM : 0;
	if (fclose(out) != 0)
		r = -ENOMEM;
	else if (r == 0)
		r = file_replace(members->path, text, bytes);
	if (r < 0)
		return r;
	cleanup_close(&members->journal);
	members->journal_bytes = bytes;
	members->journal_lines = members->nr;
	return open_members_journal(members);
}

/* Returns the sum, within the range of `until`. */
static uint32_t shifted_time(uint32_t time, int64_t seconds)
{
	const int64_t shifted = time + seconds;

	if (shifted < 1)
		return 1;
	if (shifted > UINT32_MAX)
		return UINT32_MAX;
	return (uint32_t)shifted;
}

void members_shift(struct group_members *members, int64_t seconds)
{
	for (size_t i = 0; members->next_end && i < members->nr_groups; i++) {
		const struct prefix_list *list = &members->groups[i].list;

		for (size_t k = 0; k < list->nr; k++)
			if (list->items[k].until)
				list->items[k].until = shifted_time(list->items[k].until, seconds);
	}
	if (!members->next_end)
		return;
	members->next_end = shifted_time(members->next_end, seconds);
	members->outdated = members->unsynced = true;
}

int members_sync(struct group_members *members)
{
	int r = 0;

	if (!members->unsynced)
		return 0;
	if (members->outdated ||
	    (members->journal_lines > LEAST_LINES && members->journal_lines > 2 * members->nr))
		r = compact(members);
	else if (fdatasync(members->journal) < 0)
		r = -errno;
	file_reserve(members->journal, members->journal_bytes);
	members->unsynced = r < 0;
	members->outdated &= r < 0;
	if (r < 0)
		return fail_errno(r, "%s", members->path);
	return 0;
}
