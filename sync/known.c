// SPDX-License-Identifier: GPL-2.0
/* Publishes this host's registry entry, and answers queries about other hosts and vports. */
#include <errno.h>

#include "sync/core.h"
#include "sync/hash.h"

#define OVERLAP_MS 2000 /* two hosts may both report a VM for this long during a migration */
/* A report that is further behind than this was not delayed, but is from another start. */
#define REORDERED_VERSIONS 1024

void host_report_update(struct sync *sync)
{
	struct host_info *report = &sync->members.self.report;

	report->prepared = sync->policy.prepared;
	report->active = sync->policy.active;
	report->head = sync->log.heads[0];
	report->version = higher(report->version, sync->registry.base_version) + 1;
}

int host_report_take(struct sync *sync, const struct progress_report *report)
{
	struct member *member = hostmap_find(&sync->members.map, report->host);
	struct host_info info;
	const int r = host_info_decode(report->info, &info);
	uint64_t behind;

	if (r < 0)
		return r;
	if (!member || !info.version)
		return 0;
	behind = member->report.version - info.version;
	if (behind > 0 && behind < REORDERED_VERSIONS)
		return 0;
	/* It is saved with the next change, at the latest when its host dies. */
	member->saved &= generation_equal(&member->report.active, &info.active);
	member->report = info;
	return behind != 0;
}

void host_info_publish(struct sync *sync, bool head_is_covered)
{
	uint8_t value[ENTRY_VALUE_MAX];
	uint16_t nr = 0;

	host_report_update(sync);
	sync->info = sync->members.self.report;
	sync->info.head_is_covered = head_is_covered;
	sync->info.reads_packed = true;
	sync->info.has_inventory = true;
	sync->info.takes_large_objects = true;
	strncpy(sync->info.site, sync_site(sync, sync->config.host), sizeof(sync->info.site) - 1);
	/* Two names and a few hashes always fit into an entry. */
	host_info_encode(&sync->info, value, &nr);
	registry_put(&sync->registry, ENTRY_HOST, (struct uuid){0}, 0, (struct slice){value, nr});
}

const char *sync_site(const struct sync *sync, uint32_t host)
{
	const struct origin *origin;

	if (host == sync->config.host)
		return sync->config.site ? sync->config.site : "";
	origin = registry_origin(&sync->registry, host);
	return origin ? origin->site : "";
}

const struct host_info *sync_own_info(const struct sync *sync)
{
	return &sync->members.self.report;
}

void sync_each_member(const struct sync *sync,
		      void (*each)(void *data, const struct member_record *member), void *data)
{
	for (size_t i = 0; i < sync->members.map.nr; i++) {
		struct member_record record = member_to_record(sync->members.map.values[i]);

		each(data, &record);
	}
}

int sync_member(const struct sync *sync, uint32_t host, struct member_record *record)
{
	const struct member *member = members_find(&sync->members, host);

	if (!member)
		return -ENOENT;
	*record = member_to_record(member);
	return 0;
}

void sync_purge(struct sync *sync)
{
	members_purge(&sync->members, sync->now);
	registry_purge(&sync->registry);
}

size_t sync_alive(const struct sync *sync)
{
	return sync->members.nr_alive;
}

bool entry_has_vm(const struct sync *sync, const struct entry *entry)
{
	return vport_device_of(entry_value(entry)) == VPORT_DEVICE_PRESENT &&
	       (entry->origin == sync->registry.own ||
		members_alive(&sync->members, entry->origin->host));
}

static bool vm_runs(const struct sync *sync, const struct entry *entry)
{
	return entry->runs_ms && !entry->deleted && entry_has_vm(sync, entry);
}

/* Whether the entry says that the VM runs, and is newer than its host's last failure or
 * partition. */
static bool vm_surely_runs(const struct sync *sync, const struct entry *entry)
{
	return vm_runs(sync, entry) && entry->version > entry->origin->outdated;
}

static bool is_competitor_entry(const struct entry *entry, const struct entry *owner)
{
	return entry != owner && !memcmp(&entry->id, &owner->id, sizeof(owner->id)) &&
	       epoch_host(entry->epoch) == entry->origin->host;
}

/* Returns the entry of the host on which the VM ran first. That host keeps the vport, since any
 * member could publish a higher epoch (invariant O4 in docs/dev/sync-design.md). */
static const struct entry *first_running(const struct sync *sync, const struct entry *owner)
{
	const struct entry *first = owner;

	for (const struct entry *entry = registry_bucket(&sync->registry, owner->id);
	     entry && owner->origin != sync->registry.own; entry = entry->next_in_bucket)
		if (is_competitor_entry(entry, owner) && vm_surely_runs(sync, entry) &&
		    (!vm_runs(sync, first) || entry->runs_ms < first->runs_ms))
			first = entry;
	return first;
}

/* Whether two hosts that report the same VM may simply be migrating it: the destination's update
 * can overtake the source's. A host whose VM really keeps running reclaims the vport at once, if it
 * can. */
static bool may_be_move(const struct sync *sync, const struct entry *a, const struct entry *b)
{
	const int64_t since_ms = higher_ms(a->runs_ms, b->runs_ms);

	return epoch_round(a->epoch) == epoch_round(b->epoch) && sync->now < since_ms + OVERLAP_MS;
}

/* Returns a host other than the owner on which the VM also runs, or 0. */
static uint32_t find_duplicate(const struct sync *sync, const struct entry *owner)
{
	for (const struct entry *entry = registry_bucket(&sync->registry, owner->id); entry;
	     entry = entry->next_in_bucket)
		if (is_competitor_entry(entry, owner) && vm_runs(sync, entry) &&
		    vm_runs(sync, owner) && !may_be_move(sync, entry, owner))
			return entry->origin->host;
	return 0;
}

/* The entries of a revoked host stay until it is purged, long after its VMs have moved. */
static bool is_revoked(const struct sync *sync, const struct entry *entry)
{
	const struct sync_env *env = sync->env;

	return env->host_revoked && env->host_revoked(env->data, entry->origin->host);
}

int sync_vport_find(const struct sync *sync, struct uuid id, struct sync_vport *found)
{
	const struct entry *owner = registry_owner(&sync->registry, id);
	const struct core_vport *vport = vport_find(sync, id);

	if (!owner)
		return -ENOENT;
	owner = first_running(sync, owner);
	*found = (struct sync_vport){.vport = id,
				     .host = owner->origin->host,
				     .epoch = owner->epoch,
				     .version = owner->version,
				     .description = entry_value(owner),
				     .duplicate = find_duplicate(sync, owner),
				     .ended = registry_ended(&sync->registry, id) > owner->epoch &&
					      !vm_surely_runs(sync, owner)};
	for (const struct entry *entry = registry_bucket(&sync->registry, id); entry;
	     entry = entry->next_in_bucket)
		found->contested |= is_competitor_entry(entry, owner) && !is_revoked(sync, entry);
	/* We have handed the vport over, and the new owner's entry has not arrived yet. */
	if (owner->origin == sync->registry.own && vport && vport->withdraw_ms) {
		found->host = epoch_host(vport->fence);
		found->epoch = vport->fence;
	}
	return 0;
}

void sync_each_vport(const struct sync *sync,
		     void (*each)(void *data, const struct sync_vport *vport), void *data)
{
	const struct registry *registry = &sync->registry;

	for (size_t i = 0; i < registry->nr_buckets; i++) {
		for (const struct entry *entry = registry->buckets[i]; entry;
		     entry = entry->next_in_bucket) {
			struct sync_vport vport;

			if (registry_owner(registry, entry->id) == entry &&
			    !sync_vport_find(sync, entry->id, &vport))
				each(data, &vport);
		}
	}
}

void sync_each_vport_named(const struct sync *sync, const char *name,
			   void (*each)(void *data, const struct sync_vport *vport), void *data)
{
	for (const struct entry *entry = registry_named(&sync->registry, name); entry;
	     entry = entry->next_by_name) {
		char text[WIRE_TEXT_LEN];
		struct sync_vport vport;

		if (vport_text(entry_value(entry), VPORT_NAME, text) < 0 || strcmp(text, name) != 0)
			continue;
		/* Several hosts may have an entry for the vport, but only one describes it. */
		if (sync_vport_find(sync, entry->id, &vport) == 0 &&
		    vport.description.bytes == entry->value)
			each(data, &vport);
	}
}

void sync_each_vport_of(const struct sync *sync, uint32_t host,
			void (*each)(void *data, const struct sync_vport *vport), void *data)
{
	const struct origin *origin = registry_origin(&sync->registry, host);

	for (size_t i = 0; origin && i < origin->nr; i++) {
		const struct entry *entry = origin->entries[i];
		const struct sync_vport vport = {.vport = entry->id,
						 .host = host,
						 .epoch = entry->epoch,
						 .version = entry->version,
						 .description = entry_value(entry)};

		if (entry->kind == ENTRY_VPORT && !entry->deleted)
			each(data, &vport);
	}
}

uint64_t sync_vport_epoch(const struct sync *sync, struct uuid vport)
{
	const struct entry *owner = registry_owner(&sync->registry, vport);

	return owner ? owner->epoch : 0;
}

uint64_t sync_version(const struct sync *sync, uint32_t host)
{
	const struct origin *origin = registry_origin(&sync->registry, host);

	return origin ? origin->known : 0;
}

static void add_to_checksum(void *data, const struct sync_vport *vport)
{
	struct sync_origin *origin = data;

	origin->checksum = sync_hash_mix(origin->checksum ^ vport->version);
}

struct sync_origin sync_origin(const struct sync *sync, uint32_t host)
{
	struct sync_origin origin = {
		.version = registry_relayed(registry_origin(&sync->registry, host))};

	sync_each_vport_of(sync, host, add_to_checksum, &origin);
	return origin;
}

bool sync_in_step(const struct sync *sync)
{
	return sync->in_step;
}

int host_info_published(const struct sync *sync, uint32_t host, struct host_info *info)
{
	const struct entry *entry =
		registry_get(&sync->registry, host, ENTRY_HOST, (struct uuid){0});

	if (!entry)
		return -ENOENT;
	return host_info_decode(entry_value(entry), info);
}

int sync_host_info(const struct sync *sync, uint32_t host, struct host_info *info)
{
	const struct member *member = members_find(&sync->members, host);
	const int r = host_info_published(sync, host, info);

	if (r < 0 || !member || !member->report.version || member->report.version < info->version)
		return r;
	/* The name stays that of the signed entry, which is the same on all hosts. */
	info->prepared = member->report.prepared;
	info->active = member->report.active;
	if (info->head_is_covered || !digest_equal(&info->head, &member->report.head))
		info->head_is_covered = member->report.head_is_covered;
	info->head = member->report.head;
	info->version = member->report.version;
	return 0;
}

/* ---- Across restarts (invariant R9 in docs/dev/sync-design.md)
 * -------------------------------------------------------------------- */

/* Writes the unsaved member records, and returns false if the packet is full. A host without
 * registry entries may be forged, and is skipped. */
static bool save_members(struct sync *sync, struct writer *packet)
{
	for (size_t i = 0; i < sync->members.map.nr; i++) {
		struct member *member = sync->members.map.values[i];
		const struct origin *origin = registry_origin(&sync->registry, member->host);
		const struct member_record record = member_to_record(member);
		struct host_info report = member->report;

		if (member->saved || !origin || !origin->nr)
			continue;
		report.head_is_covered = true; /* it will be outdated when it is loaded */
		member->saved = put_member_record(packet, &record) &&
				put_host_info(packet, member->host, &report);
		if (!member->saved)
			return false;
	}
	return true;
}

size_t sync_save(struct sync *sync, bool anew, uint8_t bytes[WIRE_FRAME])
{
	struct writer packet;

	if (!anew && !sync->unsaved)
		return 0;
	for (size_t i = 0; anew && i < sync->members.map.nr; i++)
		((struct member *)sync->members.map.values[i])->saved = false;
	packet_begin(&packet, bytes, WIRE_FRAME);
	sync->unsaved = !registry_put_unsaved(&sync->registry, anew, &packet) ||
			!save_members(sync, &packet);
	return writer_used(&packet) > WIRE_HEADER ? writer_used(&packet) : 0;
}

int sync_load(struct sync *sync, const void *bytes, size_t nr)
{
	struct reader reader, value;
	struct member_record record;
	struct progress_report report;
	int first = packet_open(&reader, bytes, nr);
	uint16_t type;

	if (first < 0)
		return first;
	while (tlv_next(&reader, &type, &value)) {
		int r = 0;

		if (type == MESSAGE_ENTRIES)
			r = registry_on_entries(&sync->registry, value);
		else if (type == MESSAGE_MEMBER)
			r = get_member_record(value, &record)
				    ?: members_restore(&sync->members, sync->now, &record);
		else if (type == MESSAGE_PROGRESS && get_progress_report(value, &report) == 0)
			host_report_take(sync, &report);
		if (first == 0)
			first = r;
	}
	registry_apply_floors(&sync->registry);
	for (size_t i = 0; i < sync->registry.origins.nr; i++)
		registry_outdate(sync->registry.origins.values[i]);
	if (reader.bad)
		return -EBADMSG;
	return first;
}
