// SPDX-License-Identifier: GPL-2.0
/* Writes and reads the drop log, a mapped file with the most recent dropped packets. */
#include <fcntl.h>
#include <netinet/icmp6.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include <dfw/maps.h>
#include <dfw/reason.h>

#include "common/base/addr.h"
#include "libdfw/pins/drop_log.h"
#include "libdfw/pins/event_text.h"
#include "common/base/fair_ring.h"
#include "common/base/util.h"
#include "libdfw/pins/wire.h"

/* "dfwdrop" and the version of the file format. */
#define MAGIC 0x01706f7264776664ULL

/* The file, which is mapped whole. */
struct drop_file {
	struct drop_log_head {
		uint64_t magic;
		uint32_t record_bytes;
		uint32_t nr_records;
	} head;
	_Atomic uint64_t last; /* the newest record's number, 0: none yet */
	struct drop_record records[DROP_LOG_RECORDS];
};

struct drop_log {
	struct drop_file *file;
	/* chooses the position in the file for each new record; when all are used, the vport with
	 * the most records loses its oldest */
	struct fair_ring *positions;
};

struct drop_position {
	uint64_t sequence; /* 0: unused */
	uint16_t position;
};

/* Orders by sequence, then by position. */
static int compare_positions(const void *a, const void *b)
{
	const struct drop_position *left = a, *right = b;

	if (left->sequence != right->sequence)
		return COMPARE(left->sequence, right->sequence);
	return left->position - right->position;
}

/* Returns all DROP_LOG_RECORDS positions, the oldest first, malloc'd. */
static struct drop_position *sorted_positions(const struct drop_file *file)
{
	struct drop_position *positions = must_have(calloc(DROP_LOG_RECORDS, sizeof(*positions)));
	const uint64_t last = file->last;

	/* Until the file is full, only its first `last` positions are used, in their order. */
	if (last < DROP_LOG_RECORDS) {
		const size_t unused = DROP_LOG_RECORDS - last;

		for (uint16_t i = 0; i < DROP_LOG_RECORDS; i++)
			positions[(unused + i) % DROP_LOG_RECORDS] =
				(struct drop_position){i < last ? i + 1U : 0, i};
		return positions;
	}
	for (uint16_t i = 0; i < DROP_LOG_RECORDS; i++)
		positions[i] = (struct drop_position){
			__atomic_load_n(&file->records[i].sequence, __ATOMIC_ACQUIRE), i};
	qsort(positions, DROP_LOG_RECORDS, sizeof(*positions), compare_positions);
	return positions;
}

static const struct drop_log_head our_head = {MAGIC, sizeof(struct drop_record), DROP_LOG_RECORDS};

/* ---- Writing --------------------------------------------------------------------------------- */

/* Replaces the file by an empty one. Readers of the old file keep their mapping. */
static int make_file(const char *path)
{
	_cleanup_close_ int fd = -1;
	int r;

	if (unlink(path) < 0 && errno != ENOENT)
		return -errno;
	fd = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW, 0600);
	if (fd < 0)
		return -errno;
	/* Without preallocation, a full disk would raise a signal when a record is written. */
	r = -posix_fallocate(fd, 0, sizeof(struct drop_file));
	if (r == 0 && pwrite(fd, &our_head, sizeof(our_head), 0) < 0)
		r = -errno;
	if (r < 0)
		unlink(path);
	return r;
}

/* Maps the file. Returns 0; -EBADMSG: it has another layout; or another negative errno. */
static int map_file(const char *path, int flags, int protection, struct drop_file **log)
{
	_cleanup_close_ int fd = open(path, flags | O_CLOEXEC | O_NOFOLLOW);
	struct drop_log_head head;
	struct stat stat;
	void *file;

	*log = NULL;
	if (fd < 0 || fstat(fd, &stat) < 0)
		return -errno;
	if ((size_t)stat.st_size != sizeof(**log) ||
	    pread(fd, &head, sizeof(head), 0) != sizeof(head) ||
	    memcmp(&head, &our_head, sizeof(head)) != 0)
		return -EBADMSG;
	file = mmap(NULL, sizeof(**log), protection, MAP_SHARED, fd, 0);
	if (file == MAP_FAILED)
		return -errno;
	*log = file;
	return 0;
}

bool drop_is_by_setting(const struct dfw_event *event)
{
	switch (event->reason) {
	case DFW_REASON_ETHERTYPE:
	case DFW_REASON_VLAN:
	case DFW_REASON_SOURCE_MAC:
	case DFW_REASON_SOURCE_ADDRESS:
	case DFW_REASON_ARP_SPOOF:
	case DFW_REASON_ND_SPOOF:
	case DFW_REASON_ROUTER_ADVERTISEMENT:
	case DFW_REASON_DHCP_SERVER:
		return event->direction == DFW_OUT;
	case DFW_REASON_FLOW_LIMIT:
	case DFW_REASON_RATE_LIMIT:
	case DFW_REASON_RULE_LIMIT:
	case DFW_REASON_SOURCE_LIMIT:
	case DFW_REASON_NO_SERVER_NAME:
	case DFW_REASON_OTHER_SERVER_NAME:
	case DFW_REASON_DNS_NAME:
		return true;
	default:
		return false;
	}
}

/* A vport in monitor mode has a second share of the log, so that everyday drops do not displace the
 * rare ones on which its readiness depends. */
static uint32_t owner_of(const struct dfw_event *event, bool harmless)
{
	const uint32_t slot = event->slot % DFW_MAX_VPORTS;

	if (event->would_drop && !harmless && drop_is_by_setting(event))
		return DFW_MAX_VPORTS + slot;
	return slot;
}

int drop_log_create(const char *path, struct drop_log **log)
{
	_cleanup_free_ struct drop_position *positions = NULL;
	struct drop_file *file;
	int r = map_file(path, O_RDWR, PROT_READ | PROT_WRITE, &file);

	if (r == -ENOENT || r == -EBADMSG) {
		r = make_file(path);
		if (r == 0)
			r = map_file(path, O_RDWR, PROT_READ | PROT_WRITE, &file);
	}
	if (!file)
		return r;
	positions = sorted_positions(file);
	*log = must_have(calloc(1, sizeof(**log)));
	(*log)->file = file;
	(*log)->positions = fair_ring_new(DROP_LOG_RECORDS, 2 * DFW_MAX_VPORTS);
	for (size_t i = 0; i < DROP_LOG_RECORDS; i++) {
		const uint16_t position = positions[i].position;
		const struct dfw_event *event = &file->records[position].packet.event;
		uint32_t owner = FAIR_RING_UNUSED;

		if (positions[i].sequence)
			owner = owner_of(event, event->harmless);
		fair_ring_put((*log)->positions, position, owner);
	}
	return 0;
}

void drop_log_close(struct drop_log *log)
{
	if (!log)
		return;
	munmap(log->file, sizeof(*log->file));
	fair_ring_free(log->positions);
	free(log);
}

/* `sequence` is 0 during the write, so a reader can detect a torn copy. */
void drop_log_add(struct drop_log *log, const struct event_view *view, bool harmless)
{
	const struct dfw_packet_event *packet = view->packet;
	const char *name = view->name;
	uint64_t sequence = atomic_load_explicit(&log->file->last, memory_order_relaxed) + 1;
	const uint32_t position =
		fair_ring_take(log->positions, owner_of(&packet->event, harmless));
	struct drop_record *record = &log->file->records[position];
	const size_t bytes = name ? strlen(name) : 0;
	const size_t kept = MIN(bytes, (size_t)DROP_NAME_LEN - 1);

	__atomic_store_n(&record->sequence, 0, __ATOMIC_RELAXED);
	atomic_thread_fence(memory_order_release);
	record->time_us = view->time_us;
	record->identity = view->identity;
	snprintf(record->vport, sizeof(record->vport), "%s", view->vport);
	snprintf(record->rule, sizeof(record->rule), "%s", view->rule);
	memcpy(record->name, kept ? name + bytes - kept : "", kept + 1);
	if (kept < bytes)
		memset(record->name, '.', 3);
	record->packet = *packet;
	record->packet.event.harmless = harmless;
	__atomic_store_n(&record->sequence, sequence, __ATOMIC_RELEASE);
	atomic_store_explicit(&log->file->last, sequence, memory_order_release);
}

/* ---- Reading --------------------------------------------------------------------------------- */

/* Returns false if the position is unused, or its record was overwritten. */
static bool copy_record(const struct drop_file *file, const struct drop_position *at,
			struct drop_record *copy)
{
	const struct drop_record *record = &file->records[at->position];
	uint64_t before = __atomic_load_n(&record->sequence, __ATOMIC_ACQUIRE);

	*copy = *record;
	atomic_thread_fence(memory_order_acquire);
	copy->vport[sizeof(copy->vport) - 1] = copy->rule[sizeof(copy->rule) - 1] = '\0';
	copy->name[sizeof(copy->name) - 1] = '\0';
	return before && before == at->sequence &&
	       __atomic_load_n(&record->sequence, __ATOMIC_RELAXED) == before;
}

bool rule_name_matches(const char *rule, const char *wanted)
{
	const char *slash = strchr(rule, '/');

	return strcmp(rule, wanted) == 0 || (slash && strcmp(slash + 1, wanted) == 0);
}

/* Whether the filter selects the record. The caller checks `since_us` and `hides`. */
static bool record_matches(const struct drop_record *record, const struct drop_filter *filter)
{
	const struct dfw_event *event = &record->packet.event;
	struct wire_packet wire;
	struct dfw_flow_key key;

	if (filter->before_us && record->time_us >= filter->before_us)
		return false;
	if (filter->vport && strcmp(filter->vport, record->vport) != 0)
		return false;
	if (filter->rule && !rule_name_matches(record->rule, filter->rule))
		return false;
	if (filter->reason && strcmp(filter->reason, reason_name(event->reason)) != 0)
		return false;
	if (!filter->flow)
		return true;
	wire = wire_packet_read(&record->packet);
	key = wire_ip_key(&wire.ip, event->direction);
	key.vlan = event->key.vlan;
	return view_flow_matches(record->vport, &key, event->direction, filter->flow);
}

/* Whether two vports have dropped the same multicast or broadcast frame. */
static bool is_copy_of(const struct drop_record *a, const struct drop_record *b)
{
	const size_t bytes = MIN(a->packet.captured, sizeof(a->packet.frame));

	return bytes && a->packet.frame[0] & 1 && strcmp(a->vport, b->vport) != 0 &&
	       memcmp(a->packet.frame, b->packet.frame, bytes) == 0;
}

/* Returns the index in `positions` of the oldest wanted record. It searches backwards. */
static size_t find_first(const struct drop_file *file, const struct drop_filter *filter,
			 const struct drop_position *positions, struct unlisted_drops *unlisted)
{
	size_t first = DROP_LOG_RECORDS;
	struct drop_record record, newer = {};
	size_t nr = 0;

	for (size_t i = DROP_LOG_RECORDS; i-- > 0;) {
		bool is_copy;

		if (!positions[i].sequence)
			break;
		if (!copy_record(file, &positions[i], &record))
			continue;
		if (record.time_us < filter->since_us)
			break;
		is_copy = filter->joins_copies && is_copy_of(&record, &newer);
		if (filter->last && nr >= filter->last && !is_copy)
			break;
		unlisted->left_out += record.packet.event.suppressed;
		if (!record_matches(&record, filter))
			continue;
		if (filter->hides && record.packet.event.harmless) {
			unlisted->hidden++;
			continue;
		}
		first = i;
		newer = record;
		if (!is_copy)
			nr++;
	}
	return first;
}

int drop_log_read(const char *path, const struct drop_filter *filter,
		  int (*each)(const struct drop_record *record, void *data), void *data,
		  struct unlisted_drops *unlisted)
{
	_cleanup_free_ struct drop_position *positions = NULL;
	struct drop_record record;
	struct drop_file *file;
	int r = map_file(path, O_RDONLY, PROT_READ, &file);

	if (!file)
		return r;
	positions = sorted_positions(file);
	for (size_t i = find_first(file, filter, positions, unlisted);
	     i < DROP_LOG_RECORDS && r == 0; i++)
		if (copy_record(file, &positions[i], &record) && record_matches(&record, filter) &&
		    !(filter->hides && record.packet.event.harmless))
			r = each(&record, data);
	munmap(file, sizeof(*file));
	return r;
}

/* ---- For readers------------------------------------------------------------------------------ */

static bool is_neighbour_message(const struct wire_ip *ip)
{
	if (ip->protocol != IPPROTO_ICMPV6 || !ip->has_transport)
		return false;
	return (ip->icmp_type >= MLD_LISTENER_QUERY && ip->icmp_type <= ND_NEIGHBOR_ADVERT) ||
	       ip->icmp_type == MLD2_LISTENER_REPORT;
}

uint8_t drop_read_use(const struct dfw_packet_event *packet, struct dfw_addr *used)
{
	const struct wire_packet wire = wire_packet_read(packet);

	*used = wire.ip.source;
	if (wire.arp_sender) {
		*used = (struct dfw_addr){.bytes = {[10] = 0xff, 0xff}};
		if (memcmp(wire.arp_sender_mac, packet->event.mac, 6) == 0)
			memcpy(used->bytes + 12, wire.arp_sender, 4);
		return DFW_REASON_ARP_SPOOF;
	}
	if (!is_neighbour_message(&wire.ip))
		return DFW_REASON_SOURCE_ADDRESS;
	if (wire.nd_target && wire.ip.icmp_type == ND_NEIGHBOR_ADVERT)
		memcpy(used, wire.nd_target, sizeof(*used));
	return DFW_REASON_ND_SPOOF;
}

static bool is_spoofing_of(const struct dfw_packet_event *packet, const struct dfw_addr *address)
{
	struct dfw_addr used;

	return packet->event.direction == DFW_OUT &&
	       packet->event.reason == drop_read_use(packet, &used) &&
	       memcmp(&used, address, sizeof(used)) == 0;
}

void drop_log_excuse(struct drop_log *log, const char *vport, const struct dfw_addr *address,
		     int64_t since_us)
{
	for (size_t i = 0; i < DROP_LOG_RECORDS; i++) {
		struct drop_record *record = &log->file->records[i];

		if (record->sequence && record->time_us >= since_us &&
		    strncmp(record->vport, vport, sizeof(record->vport)) == 0 &&
		    is_spoofing_of(&record->packet, address))
			record->packet.event.reason = DFW_REASON_ADDRESS_PENDING;
	}
}

int drop_describe(struct arena *arena, const struct drop_record *record, struct logged_drop *drop)
{
	const struct dfw_packet_event *packet = &record->packet;
	const struct event_view view = {
		.event = &packet->event,
		.packet = packet,
		.time_us = record->time_us,
		.vport = record->vport,
		.identity = record->identity,
		.rule = record->rule,
		.name = record->name,
		.sequence = record->sequence,
	};
	const size_t captured = MIN(packet->captured, sizeof(packet->frame));
	char text[EVENT_TEXT_LEN];
	const size_t bytes = event_json(&view, text) - EVENT_TOPIC_BYTES;
	_cleanup_json_ json_t *event = json_loadb(text + EVENT_TOPIC_BYTES, bytes, 0, NULL);

	/* Decode the published event text, so that a logged drop has exactly the fields of its
	 * event. */
	if (!event || record_decode(logged_drop, event, arena, drop) < 0)
		return -EBADMSG;
	drop->frame = hex_format(packet->frame, captured, arena_alloc(arena, 2 * captured + 1));
	drop->harmless = packet->event.harmless;
	return 0;
}

void drops_redact_frames(json_t *drops)
{
	json_t *drop;
	size_t i;

	json_array_foreach (drops, i, drop)
		if (json_object_get(drop, "frame"))
			json_object_set_new(drop, "frame", json_string(""));
}
