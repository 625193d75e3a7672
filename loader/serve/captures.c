// SPDX-License-Identifier: GPL-2.0
/* Serves `host-capture`: switches captures on for the vports that they select, and reads their
 * rings. */
#include <sys/mman.h>

#include <bpf/libbpf.h>

#include "common/base/addr.h"
#include "loader/serve/captures.h"
#include "common/base/clock.h"
#include "loader/serve/dfwd.h"
#include "libdfw/pins/view.h"
#include "libdfw/pins/event_text.h"
#include "loader/kernel/maps.h"
#include "loader/serve/request.h"

#define TENANT_SHARE	  2	     /* captures of one tenant; only one once half are in use */
#define OPERATOR_RESERVE  8	     /* the last captures, which tenants do not get */
#define ANSWER_BYTES	  (1U << 20) /* of JSON */
#define PACKET_JSON_BYTES 256	     /* about what a packet takes there, beside its frame */
#define IN_KERNEL_BYTES	  (DFW_MAX_CAPTURES * sizeof(struct dfw_capture))

/* ---- Vports ---------------------------------------------------------------------------------- */

/* Whether the rule may decide a packet on the vport's device. A sibling's rules can do so, too. */
static bool may_meet_rule(const struct vport *vport, uint32_t rule)
{
	for (uint32_t i = 0; vport->rules && i < vport->config.hits_count; i++)
		if (vport->rules[i].rule == rule)
			return true;
	return rule && vport->config.next_sibling;
}

static int switch_capture(const struct object *object, struct vport *vport, uint32_t bit, bool on)
{
	struct dfw_vport_config config;

	if (on == !!(vport->config.captures & bit))
		return 0;
	config = vport->config;
	config.captures ^= bit;
	config.flags &= ~DFW_VPORT_CAPTURED;
	if (config.captures)
		config.flags |= DFW_VPORT_CAPTURED;
	return switches_write(object, vport, &config);
}

/* Switches the capture on for the vports that it selects, and off for all others. After a failure,
 * which is logged, the next turn tries again. */
static void choose_vports(struct captures *captures, uint32_t index)
{
	const struct realised *realised = captures->realised;
	struct capture *capture = &captures->list[index];
	const struct capture_selection *selection = &capture->selection;
	const uint32_t rule = events_rule_id(realised->events, selection->rule);
	_cleanup_arena_ struct arena arena = {};
	struct hash_table allowed = {};

	list_for_each (name, &selection->own)
		hash_table_add_name(&arena, &allowed, *name, capture);
	if (rule)
		captures->in_kernel[index].rule = rule;
	capture->changes = realised_changes(realised);
	capture->selects = false;
	for (size_t i = 0; i < realised->vports->nr; i++) {
		struct vport *vport = realised->vports->list[i];
		const char *name = vport->spec->name;
		const bool is_named = !selection->vport || streq(selection->vport, name);
		const bool is_allowed = !selection->tenant || hash_table_find_name(&allowed, name);
		const bool on = capture->id && is_named && is_allowed &&
				(!selection->rule || may_meet_rule(vport, rule));

		if (switch_capture(realised->object, vport, 1U << index, on) < 0)
			capture->changes = 0;
		else if (on)
			capture->selects = true;
	}
}

/* ---- Packets --------------------------------------------------------------------------------- */

static int take_captured(void *data, void *bytes, size_t nr)
{
	const struct dfw_captured *record = bytes;
	const size_t captured = MIN(record->captured, nr - sizeof(*record));
	struct captures *captures = data;
	struct arena *arena = captures->answer.arena;

	*list_push(arena, captures->answer.packets) = (struct captured_packet){
		.time_us = event_time_us(record->time_ns),
		.vport = arena_printf(arena, "%.*s", DFW_VPORT_NAME_LEN, record->vport),
		.direction = record->direction,
		.verdict = packet_verdict_of(reason_name(record->reason), record->would_drop),
		.reason = reason_name(record->reason),
		.rule = events_recent_rule_name(captures->realised->events, record->rule),
		.frame_bytes = record->frame_bytes,
		.frame = hex_format(record->frame, captured, arena_alloc(arena, 2 * captured + 1)),
	};
	captures->answer.bytes += PACKET_JSON_BYTES + 2 * captured;
	/* Returning an error stops libbpf's loop. This packet still counts as consumed. */
	if (captures->answer.bytes >= ANSWER_BYTES)
		return -EAGAIN;
	return 0;
}

/* ---- Beginning and ending -------------------------------------------------------------------- */

static void end_capture(struct captures *captures, uint32_t index)
{
	struct capture *capture = &captures->list[index];
	int r;

	captures->in_kernel[index].until_ns = 0;
	ring_buffer__free(capture->ring);
	arena_free(&capture->arena);
	*capture = (struct capture){};
	choose_vports(captures, index);
	/* This waits for the packets that still use the capture, so its index can be used again. */
	r = map_remove(captures->realised->object->capture_rings.fd, &index);
	if (r < 0)
		log_errno(r, "cannot free the ring of a capture");
}

/* Returns a free index that the tenant, or an operator if that is NULL, may have; or fail(). */
static int find_free_capture(const struct captures *captures, const char *tenant)
{
	int nr_used = 0, nr_own = 0, index = -1;
	bool is_allowed = true;

	for (int i = 0; i < DFW_MAX_CAPTURES; i++) {
		if (!captures->list[i].id) {
			index = i;
			continue;
		}
		nr_used++;
		if (streq(captures->list[i].selection.tenant, tenant))
			nr_own++;
	}
	if (tenant && nr_own == 0)
		is_allowed = nr_used < DFW_MAX_CAPTURES - OPERATOR_RESERVE;
	else if (tenant)
		is_allowed = nr_own < TENANT_SHARE && nr_used < DFW_MAX_CAPTURES / 2;
	if (index < 0 || !is_allowed)
		return fail_detail(ERROR_LIMIT, "too many captures are running: end one");
	return index;
}

/* Whether the instruction reads one of the kernel's special offsets that the datapath lacks. */
static bool reads_unknown_offset(uint32_t code, uint32_t offset)
{
	if (BPF_CLASS(code) != BPF_LD || BPF_MODE(code) != BPF_ABS || offset <= INT32_MAX)
		return false;
	return offset != DFW_FILTER_PACKET_TYPE && offset != DFW_FILTER_TAG &&
	       offset != DFW_FILTER_HAS_TAG;
}

/* Decodes a filter; an empty one takes all. The datapath is safe with any filter, but would cut a
 * loop short. */
static int read_capture_filter(const struct u32_list *numbers, struct dfw_capture *settings)
{
	const size_t length = numbers->nr / FILTER_NUMBERS;

	if (numbers->nr % FILTER_NUMBERS)
		return fail_invalid("filter: each instruction must have 4 numbers");
	if (length > DFW_FILTER_LENGTH)
		return fail_invalid("filter: it is too long, with %zu instructions of at most %d: "
				    "name fewer hosts and ports, or use `net` and `portrange`",
				    length, DFW_FILTER_LENGTH);
	settings->filter[0] =
		(struct dfw_filter_instruction){BPF_RET | BPF_K, .constant = UINT32_MAX};
	for (size_t i = 0; i < length; i++) {
		const uint32_t *of = &numbers->items[i * FILTER_NUMBERS];
		const uint32_t code = of[0], if_true = of[1], if_false = of[2], constant = of[3];
		const uint32_t skipped =
			code == (BPF_JMP | BPF_JA) ? constant : MAX(if_true, if_false);

		if (reads_unknown_offset(code, constant))
			return fail_invalid(
				"filter: `ifindex` and other metadata are not supported, "
				"except `vlan`, `inbound` and `outbound`");
		if (skipped > INT32_MAX)
			return fail_invalid("filter: `protochain` is not supported, since it jumps "
					    "back: use `proto`");
		if (code > UINT8_MAX || (BPF_CLASS(code) != BPF_RET && skipped >= length - i - 1))
			return fail_invalid("filter: step %zu is unknown, or jumps out", i);
		settings->filter[i] =
			(struct dfw_filter_instruction){code, if_true, if_false, constant};
	}
	return 0;
}

/* Returns the index of a new capture, which selects nothing yet; or fail(). */
static int begin_capture(struct captures *captures, const struct capture_selection *selection)
{
	const struct object *object = captures->realised->object;
	const int index = find_free_capture(captures, selection->tenant);
	struct dfw_capture settings = {.for_tenant = !!selection->tenant};
	_cleanup_close_ int ring = -1;
	int r;

	if (index < 0)
		return index;
	r = read_capture_filter(&selection->filter, &settings);
	if (r < 0)
		return r;
	ring = object_make_map(object, &object->capture_rings.inner, "capture",
			       DFW_CAPTURE_RING_BYTES);
	if (ring >= 0)
		captures->list[index].ring = ring_buffer__new(ring, take_captured, captures, NULL);
	r = captures->list[index].ring ? map_put(object->capture_rings.fd, &index, &ring) : -errno;
	if (r < 0) {
		end_capture(captures, (uint32_t)index);
		return fail_errno(r, "cannot make the ring of a capture");
	}
	captures->in_kernel[index] = settings;
	return index;
}

/* Takes the selection of a poll. A tenant's vports may differ from those of the poll before. */
static void select_anew(struct capture *capture, const struct capture_poll *poll)
{
	if (capture->id && record_equal(capture_selection, &capture->selection, poll->selection))
		return;
	arena_free(&capture->arena);
	capture->id = arena_strdup(&capture->arena, poll->id);
	record_copy(capture_selection, &capture->arena, &capture->selection, poll->selection);
	capture->changes = 0;
}

static int serve_capture_poll(const struct dfwd_request *request, struct arena *arena,
			      const struct capture_poll *poll, struct host_capture *result)
{
	struct captures *captures = &request->d->captures;
	struct dfw_capture *in_kernel;
	struct capture *capture;
	int index = -1;

	captures_turn(captures);
	for (int i = 0; i < DFW_MAX_CAPTURES; i++)
		if (streq(captures->list[i].id, poll->id))
			index = i;
	result->was_unknown = index < 0;
	if (index < 0 && !poll->selection)
		return 0;
	if (index < 0)
		index = begin_capture(captures, poll->selection);
	if (index < 0)
		return index;
	capture = &captures->list[index];
	in_kernel = &captures->in_kernel[index];
	if (poll->selection)
		select_anew(capture, poll);
	if (poll->stops)
		capture->is_stopped = true;
	capture->until_ns = monotonic_ns() + CAPTURE_LEASE_MS * 1000000ULL;
	in_kernel->until_ns = capture->is_stopped ? 0 : capture->until_ns;
	captures_turn(captures);

	result->selects = capture->selects;
	result->earlier = capture->fetched + in_kernel->lost;
	captures->answer = (struct packet_fetch){arena, &result->packets, 0};
	if (poll->fetches)
		ring_buffer__consume(capture->ring);
	capture->fetched += result->packets.nr;
	result->more = in_kernel->copied > capture->fetched;
	if (capture->is_stopped && !result->more)
		end_capture(captures, (uint32_t)index);
	return 0;
}
DFWD_SERVES(host_capture, serve_capture_poll);

void captures_turn(struct captures *captures)
{
	for (uint32_t index = 0; index < DFW_MAX_CAPTURES; index++) {
		const struct capture *capture = &captures->list[index];
		const bool is_outdated = capture->changes != realised_changes(captures->realised);

		if (capture->id && monotonic_ns() >= capture->until_ns)
			end_capture(captures, index);
		else if (!capture->changes || (capture->id && is_outdated))
			choose_vports(captures, index);
	}
}

int captures_open(struct captures *captures)
{
	const struct object *object = captures->realised->object;

	captures->in_kernel = map_mmap(object->captures, IN_KERNEL_BYTES);
	if (!captures->in_kernel)
		return fail_errno(-errno, "cannot mmap the captures");
	for (uint32_t index = 0; index < DFW_MAX_CAPTURES; index++)
		if (map_inner_id(object->capture_rings.fd, index))
			end_capture(captures, index);
	return 0;
}

void captures_close(struct captures *captures)
{
	for (uint32_t index = 0; index < DFW_MAX_CAPTURES; index++)
		if (captures->list[index].id)
			end_capture(captures, index);
	if (captures->in_kernel)
		munmap(TAKE_PTR(captures->in_kernel), IN_KERNEL_BYTES);
}
