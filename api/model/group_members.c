// SPDX-License-Identifier: GPL-2.0
#include <fcntl.h>
#include <sys/stat.h>

#include "addr.h"
#include "file.h"
#include "group_members.h"
#include "log.h"
#include "hash.h"
#include "util.h"

#define LONGEST_FILE (1U << 30)
#define LEAST_LINES  4096 /* a shorter journal is left as it is */

struct member_slot {
	struct group_prefix prefix;
	uint32_t group; /* index + 1; 0: free */
};

/* ---- The table ------------------------------------------------------------------------------- */

/* Returns the slot where the search for the member begins. */
static size_t index_of_member(const struct group_members *members, uint32_t group,
			      const struct group_prefix *prefix)
{
	uint64_t hash = hash_bytes(group, prefix->address.bytes, sizeof(prefix->address.bytes));

	return hash_mix(hash_word(hash, prefix->bits)) & (members->capacity - 1);
}

/* Whether the slot holds this member of this group. */
static bool same_member(const struct member_slot *slot, uint32_t group,
			const struct group_prefix *prefix)
{
	return slot->group == group + 1 && slot->prefix.bits == prefix->bits &&
	       memcmp(&slot->prefix.address, &prefix->address, sizeof(prefix->address)) == 0;
}

/* The member's slot, or the free one where it would go. */
static struct member_slot *find_membership(const struct group_members *members, uint32_t group,
					   const struct group_prefix *prefix)
{
	size_t at = index_of_member(members, group, prefix);

	while (members->slots[at].group && !same_member(&members->slots[at], group, prefix))
		at = (at + 1) & (members->capacity - 1);
	return &members->slots[at];
}

/* Space for `more` members, at most three quarters full. */
static int reserve(struct group_members *members, size_t more)
{
	struct group_members larger = *members;

	if (members->nr + more > GROUP_MEMBERS_MAX)
		return -ENOSPC;
	while (4 * (members->nr + more) > 3 * larger.capacity)
		larger.capacity = larger.capacity ? 2 * larger.capacity : 64;
	if (larger.capacity == members->capacity)
		return 0;
	larger.slots = calloc(larger.capacity, sizeof(*larger.slots));
	if (!larger.slots)
		return -ENOMEM;
	for (size_t i = 0; i < members->capacity; i++)
		if (members->slots[i].group)
			*find_membership(&larger, members->slots[i].group - 1,
					 &members->slots[i].prefix) = members->slots[i];
	free(members->slots);
	*members = larger;
	return 0;
}

/* Deletes by backward shift, so that the gap hides no later member. */
static void empty_slot(struct group_members *members, struct member_slot *slot)
{
	size_t mask = members->capacity - 1, gap = (size_t)(slot - members->slots);

	for (size_t at = (gap + 1) & mask; members->slots[at].group; at = (at + 1) & mask) {
		const struct member_slot *next = &members->slots[at];
		size_t home = index_of_member(members, next->group - 1, &next->prefix);

		if (((at - home) & mask) < ((at - gap) & mask))
			continue;
		members->slots[gap] = *next;
		gap = at;
	}
	members->slots[gap].group = 0;
}

/* Sets *group to the group's index. If it has none, to the next free one. */
static bool find_group_number(const struct group_members *members, const char *name,
			      uint32_t *group)
{
	for (*group = 0; *group < members->nr_groups; (*group)++)
		if (strcmp(members->groups[*group].name, name) == 0)
			return true;
	return false;
}

/* Like find_group_number(), and adds a missing group. Returns 0 or -ENOMEM. */
static int make_group(struct group_members *members, const char *name, uint32_t *group)
{
	void *moved;
	char *copy;

	if (find_group_number(members, name, group))
		return 0;
	moved = realloc(members->groups, (members->nr_groups + 1) * sizeof(*members->groups));
	if (!moved)
		return -ENOMEM;
	members->groups = moved;
	copy = strdup(name);
	if (!copy)
		return -ENOMEM;
	members->groups[members->nr_groups].name = copy;
	members->groups[members->nr_groups++].nr = 0;
	return 0;
}

/* The caller has reserved space. */
static void change_membership(struct group_members *members, uint32_t group,
			      const struct group_prefix *prefix, bool in)
{
	struct member_slot *slot = find_membership(members, group, prefix);

	if (in && prefix->until && (!members->next_end || prefix->until < members->next_end))
		members->next_end = prefix->until;
	if (in && slot->group)
		slot->prefix.until = prefix->until;
	if (in == (slot->group != 0))
		return;
	if (in)
		*slot = (struct member_slot){*prefix, group + 1};
	else
		empty_slot(members, slot);
	members->groups[group].nr += in ? 1 : (size_t)-1;
	members->nr += in ? 1 : (size_t)-1;
}

const struct group_prefix *members_lookup(const struct group_members *members, const char *group,
					  const struct group_prefix *prefix)
{
	const struct member_slot *slot;
	uint32_t index;

	if (!members->capacity || !find_group_number(members, group, &index))
		return NULL;
	slot = find_membership(members, index, prefix);
	return slot->group ? &slot->prefix : NULL;
}

size_t members_count(const struct group_members *members, const char *group)
{
	uint32_t index;

	return find_group_number(members, group, &index) ? members->groups[index].nr : 0;
}

int members_each(const struct group_members *members, const char *group,
		 int (*each)(void *data, const char *group, const struct group_prefix *prefix),
		 void *data)
{
	uint32_t index = 0;
	int r = 0;

	if (group && !find_group_number(members, group, &index))
		return 0;
	for (size_t i = 0; i < members->capacity && r == 0; i++) {
		const struct member_slot *slot = &members->slots[i];

		if (slot->group && (!group || slot->group == index + 1))
			r = each(data, members->groups[slot->group - 1].name, &slot->prefix);
	}
	return r;
}

int members_ended(struct group_members *members, uint32_t now, const char **name,
		  struct group_prefix **prefixes, size_t *nr)
{
	uint32_t group = 0, next = 0;

	*nr = 0;
	*prefixes = NULL;
	if (!members->next_end || now < members->next_end)
		return 0;
	*prefixes = calloc(members->nr + 1, sizeof(**prefixes));
	if (!*prefixes)
		return -ENOMEM;
	for (size_t i = 0; i < members->capacity; i++) {
		const struct member_slot *slot = &members->slots[i];

		if (!slot->group || !slot->prefix.until)
			continue;
		if (slot->prefix.until <= now && (!group || slot->group == group)) {
			group = slot->group;
			(*prefixes)[(*nr)++] = slot->prefix;
		} else if (!next || slot->prefix.until < next) {
			next = slot->prefix.until;
		}
	}
	members->next_end = next;
	*name = group ? members->groups[group - 1].name : NULL;
	return 0;
}

/* ---- Reading --------------------------------------------------------------------------------- */

/* Makes the change that a line of the journal names. -EBADMSG: it names none. */
static int read_journal_line(struct group_members *members, char *line)
{
	struct group_prefix prefix = {};
	uint32_t group;
	char *name, *time;
	int r;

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
	r = make_group(members, name, &group);
	if (r == 0)
		r = reserve(members, 1);
	if (r == 0)
		change_membership(members, group, &prefix, line[0] == '+');
	return r;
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
	for (size_t i = 0; i < members->nr_groups; i++)
		free(members->groups[i].name);
	free(members->groups);
	free(members->slots);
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
	return r < 0 ? fail_errno(r, "%s", path) : 0;
}

/* Writes a line of the journal. Returns 0 or -ENOMEM. */
static int write_change(FILE *out, bool in, const char *group, const struct group_prefix *prefix)
{
	char text[PREFIX_TEXT_LEN];

	fprintf(out, "%c %s %s", in ? '+' : '-',
		prefix_format(&prefix->address, prefix->bits, text), group);
	if (in && prefix->until)
		fprintf(out, "\t%u", prefix->until);
	return fputc('\n', out) < 0 ? -ENOMEM : 0;
}

/* Appends a line for each prefix that changes something. An error leaves the journal as it was. */
static int append_to_journal(struct group_members *members, uint32_t group,
			     const struct group_prefix *prefixes, size_t nr, bool in)
{
	_cleanup_free_ char *text = NULL;
	size_t bytes = 0, lines = 0;
	FILE *out = open_memstream(&text, &bytes);
	int r;

	for (size_t i = 0; out && i < nr; i++) {
		const struct member_slot *slot = find_membership(members, group, &prefixes[i]);

		if (in == (slot->group != 0) && (!in || slot->prefix.until == prefixes[i].until))
			continue;
		write_change(out, in, members->groups[group].name, &prefixes[i]);
		lines++;
	}
	if (!out || fclose(out) != 0)
		return -ENOMEM;
	r = write_all(members->journal, text, bytes);
	if (r < 0) {
		if (ftruncate(members->journal, (off_t)members->journal_bytes) == 0)
			lseek(members->journal, (off_t)members->journal_bytes, SEEK_SET);
		return r;
	}
	members->journal_bytes += bytes;
	members->journal_lines += lines;
	members->unsynced = true;
	return 0;
}

int members_change(struct group_members *members, const char *group,
		   const struct group_prefix *prefixes, size_t nr, bool in)
{
	uint32_t index;
	int r = make_group(members, group, &index);

	if (r == 0)
		r = reserve(members, in ? nr : 1);
	if (r == 0)
		r = append_to_journal(members, index, prefixes, nr, in);
	for (size_t i = 0; i < nr && r == 0; i++)
		change_membership(members, index, &prefixes[i], in);
	return r;
}

struct group_prefix *members_list(const struct group_members *members, const char *group,
				  size_t *nr)
{
	struct group_prefix *prefixes =
		calloc(members_count(members, group) + 1, sizeof(*prefixes));
	uint32_t index;

	*nr = 0;
	if (prefixes && find_group_number(members, group, &index))
		for (size_t i = 0; i < members->capacity; i++)
			if (members->slots[i].group == index + 1)
				prefixes[(*nr)++] = members->slots[i].prefix;
	return prefixes;
}

int members_remove_group(struct group_members *members, const char *group)
{
	size_t nr;
	_cleanup_free_ struct group_prefix *prefixes = members_list(members, group, &nr);

	if (!prefixes)
		return -ENOMEM;
	return nr ? members_change(members, group, prefixes, nr, false) : 0;
}

/* Writes the line that adds the member to the FILE `data`. */
static int write_member(void *data, const char *group, const struct group_prefix *prefix)
{
	return write_change(data, true, group, prefix);
}

/* Rewrites the journal with only the current members. */
static int compact(struct group_members *members)
{
	_cleanup_free_ char *text = NULL;
	size_t bytes = 0;
	FILE *out = open_memstream(&text, &bytes);
	int r = out ? members_each(members, NULL, write_member, out) : -ENOMEM;

	if (out && fclose(out) != 0)
		r = -ENOMEM;
	if (r == 0)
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

	return shifted < 1 ? 1 : shifted > UINT32_MAX ? UINT32_MAX : (uint32_t)shifted;
}

void members_shift(struct group_members *members, int64_t seconds)
{
	for (size_t i = 0; members->next_end && i < members->capacity; i++) {
		struct member_slot *slot = &members->slots[i];

		if (slot->group && slot->prefix.until)
			slot->prefix.until = shifted_time(slot->prefix.until, seconds);
	}
	if (!members->next_end)
		return;
	members->next_end = shifted_time(members->next_end, seconds);
	members->shifted = members->unsynced = true;
}

int members_sync(struct group_members *members)
{
	int r = 0;

	if (!members->unsynced)
		return 0;
	if (members->shifted ||
	    (members->journal_lines > LEAST_LINES && members->journal_lines > 2 * members->nr))
		r = compact(members);
	else if (fdatasync(members->journal) < 0)
		r = -errno;
	file_reserve(members->journal, members->journal_bytes);
	members->unsynced = r < 0;
	members->shifted &= r < 0;
	return r < 0 ? fail_errno(r, "%s", members->path) : 0;
}

int group_prefix_compare(const void *a, const void *b)
{
	const struct group_prefix *left = a, *right = b;

	return memcmp(&left->address, &right->address, sizeof(left->address))
		       ?: (int)left->bits - (int)right->bits;
}
