// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "selftests/support/sync_sim/policy.h"
#include "selftests/support/sync_sim/scenario.h"

#define TROUBLE_MS	  12000 /* things happen this long, */
#define TIMEOUT_MS	  90000 /* then the cluster has this long to settle */
#define HOOK_MS		  50	/* the hypervisor looks at its moves this often */
#define GRATUITOUS_MS	  1000	/* a running VM shows where it is */
#define PRECOPY_MAX_MS	  5000
#define CALMING_MS	  6000	/* a settled cluster has this long for its last changes, */
#define REST_MS		  11000 /* and then rests for longer than a heartbeat or a retry takes */
#define LEAST_FRAME_BYTES 160	/* has space for one flow */

/* ---- The hypervisor: knows where each VM runs, and calls the hooks --------------------------- */

static struct slice description_of(const struct sim_vport *vport)
{
	return (struct slice){vport->description, vport->description_nr};
}

static bool usable(const struct world *world, const struct sim_host *host)
{
	return host->sync && host->paused_until <= world->now;
}

/* The VM shows itself on its host: by RARP, GARP or NA. */
static void appear(struct world *world, uint32_t index)
{
	struct sim_vport *vport = &world->vports[index];
	struct sim_host *host = world_host(world, vport->vm);
	enum vport_role role = sync_vport_role(host->sync, vport->id, NULL);
	struct twin *twin = host_twin(host, index);

	/* The VM may have sent packets before its device was enforced. */
	if (!twin->active && !twin->paused && !twin->activating)
		twin->late |= world_chance(world, 0.3);
	switch (role) {
	case VPORT_ACTIVE:
		return;
	case VPORT_HANDOVER:
		sync_move_rollback(host->sync, vport->id);
		break;
	case VPORT_PREPARED:
	case VPORT_COMPLETE:
	case VPORT_PULLING:
		if (world->platform_reports)
			sync_move_insist(host->sync, vport->id);
		else
			sync_move_activate(host->sync, vport->id);
		break;
	default:
		world_log(world, "VM %u appears on host %u", index, host->id);
		vport->orderly = false;
		sync_vport_add(host->sync, vport->id, description_of(vport), false);
	}
	host_schedule(world, host);
}

static void hook(struct world *world, uint32_t index)
{
	struct sim_vport *vport = &world->vports[index];
	struct sim_host *source = world_host(world, vport->vm), *to = world_host(world, vport->to);
	int64_t elapsed = world->now - vport->since;

	switch (vport->state) {
	case VM_RUNNING:
		if (elapsed >= GRATUITOUS_MS && usable(world, source)) {
			vport->since = world->now;
			appear(world, index);
		}
		return;
	case VM_PREPARING:
		if (!usable(world, source))
			return;
		if (vport->failed || elapsed > PRECOPY_MAX_MS) {
			sync_move_rollback(source->sync, vport->id);
			vport->state = VM_RUNNING;
		} else if (elapsed > 300 && sync_move_pause(source->sync, vport->id) == 0) {
			vport->state = VM_PAUSED;
			vport->since = world->now;
		}
		host_schedule(world, source);
		return;
	case VM_PAUSED:
		if (elapsed < 200)
			return;
		/* The machine itself arrives, or its migration fails and it goes on at the
		 * source. */
		if (!vport->failed && usable(world, to) && world_chance(world, 0.8)) {
			world_log(world, "VM %u resumes on host %u", index, vport->to);
			vport->vm = vport->to;
			vport->state = VM_RUNNING;
			vport->since = world->now;
			appear(world, index);
		} else if (usable(world, source) && (vport->failed || world_chance(world, 0.3))) {
			world_log(world, "VM %u stays on host %u", index, vport->vm);
			sync_move_rollback(source->sync, vport->id);
			host_schedule(world, source);
			vport->state = VM_RUNNING;
			vport->since = world->now;
		}
		return;
	}
}

static void begin_move(struct world *world)
{
	uint32_t index = (uint32_t)world_below(world, world->nr_vports);
	struct sim_vport *vport = &world->vports[index];
	struct sim_host *source = world_host(world, vport->vm);
	uint32_t to = (uint32_t)world_below(world, world->nr_hosts) + 1;
	struct move_options options;

	if (vport->state != VM_RUNNING || to == vport->vm || !usable(world, source))
		return;
	options.strict = world_chance(world, 0.5);
	options.has_begun = world_chance(world, 0.5);
	if (sync_move_begin(source->sync, vport->id, to, options))
		return;
	world_log(world, "vport %u begins to move from host %u to %u", index, vport->vm, to);
	world->forgetful = true;
	vport->state = VM_PREPARING;
	vport->to = to;
	vport->since = world->now;
	vport->failed = false;
	host_schedule(world, source);
}

/* The VM is elsewhere all of a sudden: no hook was called. */
static void jump_vm(struct world *world)
{
	uint32_t index = (uint32_t)world_below(world, world->nr_vports);
	struct sim_vport *vport = &world->vports[index];
	uint32_t to = (uint32_t)world_below(world, world->nr_hosts) + 1;

	if (vport->state != VM_RUNNING || to == vport->vm || world->now < 4000)
		return;
	world_log(world, "VM %u moves unannounced from host %u to %u", index, vport->vm, to);
	world->forgetful = true;
	vport->vm = to;
	vport->orderly = false;
	vport->since = world->now - GRATUITOUS_MS;
}

/* ---- Trouble --------------------------------------------------------------------------------- */

struct trouble {
	int64_t restart_ms[64];
	int64_t disk_ms[64];
	int64_t heal_ms;
	int64_t one_way_ms;
	int64_t hook_ms;
	int64_t act_ms;
};

static uint32_t any_host(struct world *world)
{
	return (uint32_t)world_below(world, world->nr_hosts);
}

static int64_t some_time(struct world *world, int64_t max)
{
	return world->now + 500 + (int64_t)world_below(world, (uint64_t)max);
}

static void do_flow(struct world *world, struct trouble *trouble)
{
	(void)trouble;
	for (size_t i = 0; i < 3; i++) {
		uint32_t vport = (uint32_t)world_below(world, world->nr_vports);
		struct sim_host *host = world_host(world, world->vports[vport].vm);

		if (!host->sync || host->paused_until <= world->now)
			flow_change(world, host, vport);
		host_schedule(world, host);
	}
}

static void do_move(struct world *world, struct trouble *trouble)
{
	(void)trouble;
	begin_move(world);
}

static void do_jump(struct world *world, struct trouble *trouble)
{
	(void)trouble;
	jump_vm(world);
}

static void do_crash(struct world *world, struct trouble *trouble)
{
	uint32_t host = any_host(world);

	if (world->hosts[host].sync)
		host_crash(world, &world->hosts[host]);
	trouble->restart_ms[host] = some_time(world, 6000);
}

/* Makes a host die at a chosen step of the next move. */
static void do_trap(struct world *world, struct trouble *trouble)
{
	static const uint16_t types[] = {
		MESSAGE_MOVE_PREPARE, MESSAGE_MOVE_ANSWER,  MESSAGE_FLOWS,	MESSAGE_FLOWS_ACK,
		MESSAGE_MOVE_FINAL,   MESSAGE_MOVE_CLAIMED, MESSAGE_MOVE_ABORT, MESSAGE_MOVE_PULL,
		TRAP_PAUSE,	      TRAP_ACTIVATE,	    TRAP_LEDGER};

	(void)trouble;
	world->trap_type = types[world_below(world, sizeof(types) / sizeof(types[0]))];
	world->trap_skip = (uint8_t)world_below(world, 4);
	world->trap_receiver = world_chance(world, 0.5);
	begin_move(world);
}

static void do_partition(struct world *world, struct trouble *trouble)
{
	for (uint32_t i = 0; i < world->nr_hosts; i++)
		world->hosts[i].side = (uint32_t)world_below(world, 2);
	world->partitioned = true;
	trouble->heal_ms = some_time(world, 10000);
	world_log(world, "partition");
}

static void do_one_way(struct world *world, struct trouble *trouble)
{
	world->one_way_from = any_host(world) + 1;
	world->one_way_to = any_host(world) + 1;
	trouble->one_way_ms = some_time(world, 10000);
	world_log(world, "host %u receives nothing from host %u", world->one_way_to,
		  world->one_way_from);
}

static void do_pause(struct world *world, struct trouble *trouble)
{
	struct sim_host *host = &world->hosts[any_host(world)];

	(void)trouble;
	host->paused_until = some_time(world, 10000);
	host->tick_at = 0;
	host_schedule(world, host);
	world_log(world, "host %u is paused", host->id);
}

static void do_clock(struct world *world, struct trouble *trouble)
{
	struct sim_host *host = &world->hosts[any_host(world)];

	(void)trouble;
	/* A real datapath reports a flow's age by the core's clock (D6), but this twin does not.
	 * After the leap the core sees a later flow of the same key, which outlives a kill of the
	 * earlier one (H4). */
	world->forgetful = true;
	host->skew += (int64_t)world_below(world, 20000) - 10000;
	world_log(world, "the clock of host %u jumps", host->id);
	host->tick_at = 0;
	host_schedule(world, host);
}

static void do_disk(struct world *world, struct trouble *trouble)
{
	uint32_t host = any_host(world);

	world->hosts[host].disk_full = true;
	trouble->disk_ms[host] = some_time(world, 6000);
	world_log(world, "the disk of host %u is full", host + 1);
}

/* Applies a policy on a host that takes itself for the writer. There may be several. */
static void do_policy(struct world *world, struct trouble *trouble)
{
	const uint32_t first = any_host(world);
	const bool is_rollback = world_chance(world, 0.2);

	(void)trouble;
	for (uint32_t i = 0; i < world->nr_hosts; i++) {
		struct sim_host *host = &world->hosts[(first + i) % world->nr_hosts];

		if (usable(world, host) && policy_apply(host, is_rollback))
			return;
	}
}

/* As with --force: the host does not wait for the entries of others. */
static void do_takeover(struct world *world, struct trouble *trouble)
{
	struct sim_host *host = &world->hosts[any_host(world)];

	(void)trouble;
	if (!usable(world, host) || sync_policy_take_over(host->sync) < 0)
		return;
	world_log(world, "host %u takes over, term %u", host->id, sync_manifest(host->sync)->term);
	world->writer_doubted = true;
	host_schedule(world, host);
}

/* Makes a host die just after it has saved an entry of the cluster log. */
static void do_log_trap(struct world *world, struct trouble *trouble)
{
	world->trap_type = TRAP_LOG;
	world->trap_skip = (uint8_t)world_below(world, 2 * (uint64_t)world->nr_hosts);
	do_policy(world, trouble);
}

static void do_damage(struct world *world, struct trouble *trouble)
{
	const uint32_t host = any_host(world);

	if (world->hosts[host].sync)
		host_crash(world, &world->hosts[host]);
	policy_damage_log(&world->hosts[host]);
	trouble->restart_ms[host] = some_time(world, 1000);
}

struct action {
	void (*run)(struct world *world, struct trouble *trouble);
	unsigned int weight[SCENARIOS]; /* the weights, in thousandths */
};

/* Weights by scenario: calm, move, crash, partition, pause, disk, unannounced, policy, share,
 * all. */
static const struct action actions[] = {
	{do_flow, {950, 850, 850, 850, 850, 850, 900, 790, 880, 840}},
	{do_move, {40, 140, 60, 70, 70, 90, 0, 20, 0, 50}},
	{do_jump, {0, 0, 0, 10, 0, 0, 30, 0, 0, 10}},
	{do_crash, {0, 0, 25, 0, 0, 10, 30, 25, 20, 15}},
	{do_trap, {0, 0, 55, 0, 0, 0, 0, 0, 0, 20}},
	{do_partition, {0, 0, 0, 30, 0, 0, 10, 15, 30, 12}},
	{do_one_way, {0, 0, 0, 30, 0, 0, 10, 5, 30, 10}},
	{do_pause, {0, 0, 0, 0, 50, 0, 10, 10, 30, 10}},
	{do_clock, {0, 0, 0, 0, 20, 0, 0, 5, 0, 5}},
	{do_disk, {0, 0, 0, 0, 0, 40, 0, 10, 0, 10}},
	{do_policy, {10, 10, 10, 10, 10, 10, 10, 85, 10, 8}},
	{do_takeover, {0, 0, 0, 0, 0, 0, 0, 15, 0, 4}},
	{do_log_trap, {0, 0, 0, 0, 0, 0, 0, 10, 0, 3}},
	{do_damage, {0, 0, 0, 0, 0, 0, 0, 10, 0, 3}},
};

const char *const scenario_names[SCENARIOS] = {"calm",	"move", "crash",       "partition",
					       "pause", "disk", "unannounced", "policy",
					       "share", "all"};

static void act(struct world *world, struct trouble *trouble, enum scenario scenario)
{
	unsigned int draw = (unsigned int)world_below(world, 1000);

	for (size_t i = 0; i < sizeof(actions) / sizeof(actions[0]); i++) {
		if (draw < actions[i].weight[scenario]) {
			actions[i].run(world, trouble);
			return;
		}
		draw -= actions[i].weight[scenario];
	}
}

static void restart(struct world *world, struct trouble *trouble, uint32_t host)
{
	world_log(world, "host %u starts again", host + 1);
	trouble->restart_ms[host] = 0;
	host_start(world, &world->hosts[host]);
}

static void heal(struct world *world, struct trouble *trouble, bool all)
{
	for (uint32_t i = 0; i < world->nr_hosts; i++) {
		if (!world->hosts[i].sync && !trouble->restart_ms[i])
			trouble->restart_ms[i] = some_time(world, 3000); /* fell into a trap */
		if (world->hosts[i].disk_full && (all || world->now >= trouble->disk_ms[i]))
			world->hosts[i].disk_full = false;
		if (!world->hosts[i].sync && (all || world->now >= trouble->restart_ms[i]))
			restart(world, trouble, i);
	}
	if (all || world->now >= trouble->heal_ms)
		world->partitioned = false;
	if (all || world->now >= trouble->one_way_ms)
		world->one_way_from = world->one_way_to = 0;
}

/* ---- The end --------------------------------------------------------------------------------- */

static void count_vport(void *nr, const struct sync_vport *vport)
{
	(void)vport;
	++*(size_t *)nr;
}

static size_t count_namesakes(const struct sync *sync, const struct sync_vport *vport)
{
	char name[WIRE_TEXT_LEN];
	size_t nr = 0;

	vport_text(vport->description, VPORT_NAME, name);
	sync_each_vport_named(sync, name, count_vport, &nr);
	return nr;
}

/* Whether the host may refuse a copy of the vport, which has so many flows. */
static bool lacks_space(const struct world *world, uint32_t host, uint32_t index, uint64_t flows)
{
	const struct sync *sync = world->hosts[host - 1].sync;
	struct sync_flows copy;

	for (uint32_t i = 0; i < world->nr_vports; i++)
		if (i != index &&
		    sync_vport_role(sync, world->vports[i].id, NULL) == VPORT_REPLICA &&
		    sync_flows(sync, world->vports[i].id, &copy) == 0)
			flows += copy.count;
	return flows >= world->replica_capacity;
}

static const char *vport_unsettled(const struct world *world, uint32_t index)
{
	const struct sim_vport *vport = &world->vports[index];
	const struct sim_host *owner = &world->hosts[vport->vm - 1];
	struct sync_flows mine, theirs;
	struct sync_lag lag[8];
	struct sync_vport found;
	uint64_t epoch, count = 0;
	size_t nr;

	if (vport->state != VM_RUNNING)
		return "the VM does not run";
	if (sync_vport_role(owner->sync, vport->id, &epoch) != VPORT_ACTIVE ||
	    !owner->twins[index]->active)
		return "the vport is not active on the VM's host";
	sync_flows(owner->sync, vport->id, &mine);
	for (size_t i = 0; i < WORLD_KEYS; i++)
		count += owner->twins[index]->flows[i].present;
	if (count != mine.count)
		return "the owner's core and datapath differ";
	for (uint32_t i = 0; i < world->nr_hosts; i++) {
		const struct sim_host *host = &world->hosts[i];

		if (host != owner && host->twins[index] && host->twins[index]->active)
			return "the vport is active on two hosts";
		if (sync_vport_find(host->sync, vport->id, &found) || found.host != owner->id ||
		    found.epoch != epoch)
			return "the registry names another owner";
		if (count_namesakes(host->sync, &found) != 1)
			return "the registry does not find the vport once by its name";
	}
	nr = sync_lag(owner->sync, vport->id, lag, 8);
	if (!world->shares &&
	    nr != (world->nr_hosts - 1 < world->replicas ? world->nr_hosts - 1 : world->replicas))
		return "the vport has the wrong number of replica hosts";
	for (size_t i = 0; i < nr; i++) {
		if (lag[i].fault == COPY_NO_SPACE && lacks_space(world, lag[i].peer, index, count))
			continue;
		if (!lag[i].safe || lag[i].fault)
			return "a replica host lags";
		if (sync_flows(world->hosts[lag[i].peer - 1].sync, vport->id, &theirs) ||
		    theirs.count != mine.count || theirs.hash != mine.hash)
			return "a replica host's copy differs";
	}
	return NULL;
}

/* True if the vport represents its share group on its host. Vports of one host do not share with
 * each other. */
static bool represents(const struct world *world, uint32_t index)
{
	for (uint32_t i = 0; i < index; i++)
		if (world->vports[i].vm == world->vports[index].vm)
			return false;
	return true;
}

/* All members of a share group have the same flows, and none that was killed. */
static const char *share_unsettled(const struct world *world)
{
	const struct twin *first = world->hosts[world->vports[0].vm - 1].twins[0];

	for (uint32_t i = 0; world->shares && i < world->nr_vports; i++) {
		const struct twin *twin = world->hosts[world->vports[i].vm - 1].twins[i];

		if (!represents(world, i))
			continue;
		for (size_t key = 0; key < WORLD_KEYS; key++) {
			const struct twin_flow *flow = &twin->flows[key];

			if (flow->present != first->flows[key].present)
				return "members of a share group have different flows";
			if (flow->present && world->ended[flow->birth] && !world->forgetful)
				return "a flow that was killed on a member is still there";
		}
	}
	return NULL;
}

const char *world_unsettled(const struct world *world, char text[128])
{
	uint64_t hash = sync_hash(world->hosts[0].sync);

	for (uint32_t i = 0; i < world->nr_hosts; i++) {
		const struct sim_host *host = &world->hosts[i];

		if (sync_alive(host->sync) != world->nr_hosts) {
			snprintf(text, 128, "host %u sees %zu live hosts", host->id,
				 sync_alive(host->sync));
			return text;
		}
		if (sync_hash(host->sync) != hash) {
			snprintf(text, 128, "host %u and host 1 have different registries",
				 host->id);
			return text;
		}
		if (policy_unsettled(host)) {
			snprintf(text, 128, "host %u: %s", host->id, policy_unsettled(host));
			return text;
		}
	}
	for (uint32_t i = 0; i < world->nr_vports; i++) {
		const char *reason = vport_unsettled(world, i);

		if (reason) {
			snprintf(text, 128, "vport %u: %s", i, reason);
			return text;
		}
	}
	if (share_unsettled(world)) {
		snprintf(text, 128, "%s", share_unsettled(world));
		return text;
	}
	return NULL;
}

static void run_until(struct world *world, int64_t until)
{
	while (!world->failure[0] && world_step(world, until))
		;
	if (!world->failure[0])
		world->now = until;
}

void world_boot(struct world *world)
{
	for (uint32_t i = 0; i < world->nr_hosts; i++)
		host_start(world, &world->hosts[i]);
	for (uint32_t i = 0; i < world->nr_vports; i++) {
		struct sim_host *host = world_host(world, world->vports[i].vm);

		if (sync_vport_add(host->sync, world->vports[i].id,
				   description_of(&world->vports[i]), false))
			world_fail(world, "vport %u cannot be added", i);
		host_schedule(world, host);
	}
}

/* Invariant V14: a VM that the platform reports has an active vport within a bound, even if no
 * frame of flows arrives any more. */
static void check_arrival(struct world *world)
{
	const int64_t deadline = world->now + MOVE_PATIENCE_MS + 2 * GRATUITOUS_MS;
	struct sim_vport *vport = &world->vports[0];

	world->loses_frames = true;
	world->platform_reports = true;
	world->forgetful = true;
	vport->orderly = false;
	vport->vm = vport->vm % world->nr_hosts + 1;
	while (!world->failure[0] && !host_twin(world_host(world, vport->vm), 0)->active) {
		hook(world, 0);
		run_until(world, world->now + HOOK_MS);
		if (world->now > deadline)
			world_fail(world, "the VM of vport 0 stays cut off on host %u", vport->vm);
	}
}

/* The owner dies for good, and its VM starts on another host, which gets the flows of a replica. */
static void check_failover(struct world *world)
{
	const int64_t deadline = world->now + TIMEOUT_MS;
	struct sim_vport *vport = &world->vports[0];
	struct sim_host *owner = world_host(world, vport->vm);
	const struct twin *before = host_twin(owner, 0), *after;

	host_crash(world, owner);
	vport->orderly = false;
	vport->vm = vport->vm % world->nr_hosts + 1;
	after = host_twin(world_host(world, vport->vm), 0);
	while (!world->failure[0] && !after->active) {
		hook(world, 0);
		run_until(world, world->now + HOOK_MS);
		if (world->now > deadline)
			world_fail(world, "vport 0 does not fail over to host %u", vport->vm);
	}
	for (size_t key = 0; key < WORLD_KEYS; key++)
		if (after->flows[key].present != before->flows[key].present)
			world_fail(world, "flow %zu of vport 0 differs after a failover", key);
}

/* Makes the limits so small that a vport's few flows reach them. */
static void shrink_limits(struct world *world)
{
	world->limits = (struct stream_limits){
		.frame_bytes = LEAST_FRAME_BYTES + (uint32_t)world_below(world, 200),
		.window = 1 + (uint32_t)world_below(world, 4),
		.peer_tombstones = (uint32_t)world_below(world, 3),
		.pull_tombstones = (uint32_t)world_below(world, 3),
	};
	/* A share group needs its copies. */
	if (!world->shares && world_chance(world, 0.3))
		world->replica_capacity = 1 + world_below(world, 2 * WORLD_KEYS);
}

static uint64_t count_refusals(const struct world *world)
{
	uint64_t nr = 0;

	for (uint32_t i = 0; i < world->nr_hosts; i++)
		nr += sync_counters(world->hosts[i].sync)->no_space;
	return nr;
}

/* A host that still awaits the VM, after a move that came to nothing, is no replica host, and a
 * former replica host may have an outdated copy: see docs/reference/corner-cases.md. */
static bool can_fail_over(const struct world *world)
{
	uint32_t nr_copies = 0;

	for (uint32_t i = 0; i < world->nr_hosts; i++) {
		const enum vport_role role =
			sync_vport_role(world->hosts[i].sync, world->vports[0].id, NULL);

		if (role == VPORT_PREPARED || role == VPORT_COMPLETE || role == VPORT_PULLING)
			return false;
		if (role == VPORT_REPLICA)
			nr_copies++;
	}
	if (nr_copies > world->replicas)
		return false;
	return world->replicas && !world->shares && !count_refusals(world);
}

/* A source that has crashed before it could record a cancellation resumes that move. */
static bool has_resumed_move(struct world *world)
{
	for (uint32_t i = 0; i < world->nr_vports; i++) {
		const struct sim_host *host = world_host(world, world->vports[i].vm);
		struct sync_move move;

		if (!host->sync)
			continue;
		sync_move_status(host->sync, world->vports[i].id, &move);
		if (move.phase == PHASE_PRECOPY && host->incarnation > 1)
			return true;
	}
	return false;
}

/* Invariant F14: once nothing changes, no move goes on, and no flow is sent. Only a copy that finds
 * no space is tried again. */
static void check_rest(struct world *world)
{
	struct sync_move move;
	uint64_t sent;

	world->loss = 0;
	run_until(world, world->now + CALMING_MS);
	sent = world->flows_sent;
	run_until(world, world->now + REST_MS);
	if (world->flows_sent > sent && !count_refusals(world))
		world_fail(world, "flows are still sent, although none changes");
	for (uint32_t i = 0; i < world->nr_vports; i++) {
		const struct sim_vport *vport = &world->vports[i];

		sync_move_status(world_host(world, vport->vm)->sync, vport->id, &move);
		if (move.phase != PHASE_NONE)
			world_fail(world, "the move of vport %u does not end", i);
	}
}

void scenario_run(struct world *world, enum scenario scenario)
{
	struct trouble trouble = {.act_ms = 1};
	int64_t deadline = TROUBLE_MS + TIMEOUT_MS;
	char text[128];

	if (scenario == SCENARIO_SHARE || (scenario == SCENARIO_ALL && world_chance(world, 0.5)))
		world_share(world);
	world->platform_reports = world_chance(world, 0.5);
	if (world_chance(world, 0.7))
		shrink_limits(world);
	world_boot(world);
	world->refuse_capacity = scenario != SCENARIO_CALM;
	while (!world->failure[0] && world->now < TROUBLE_MS) {
		run_until(world,
			  trouble.act_ms < trouble.hook_ms ? trouble.act_ms : trouble.hook_ms);
		if (world->failure[0])
			return;
		if (world->now >= trouble.hook_ms) {
			trouble.hook_ms = world->now + HOOK_MS;
			heal(world, &trouble, false);
			for (uint32_t i = 0; i < world->nr_vports; i++)
				hook(world, i);
		}
		if (world->now >= trouble.act_ms) {
			trouble.act_ms = world->now + 10 + (int64_t)world_below(world, 60);
			act(world, &trouble, scenario);
		}
	}

	world_log(world, "all faults have ended");
	world->trap_type = 0;
	world->refuse_capacity = false;
	while (!world->failure[0] && world->now < deadline) {
		heal(world, &trouble, true);
		run_until(world, world->now + HOOK_MS);
		if (world->failure[0])
			return;
		for (uint32_t i = 0; i < world->nr_vports; i++)
			hook(world, i);
		if (has_resumed_move(world) && world->now < deadline - 1000) {
			deadline = TROUBLE_MS + TIMEOUT_MS + MOVE_NO_DEVICE_MS;
			continue;
		}
		if (world->now % 500 < HOOK_MS && !world_unsettled(world, text)) {
			check_rest(world);
			if (scenario == SCENARIO_UNANNOUNCED)
				check_arrival(world);
			else if (can_fail_over(world))
				check_failover(world);
			return;
		}
	}
	if (!world->failure[0] && world_unsettled(world, text))
		world_fail(world, "the cluster has not settled after %d s: %s", TIMEOUT_MS / 1000,
			   text);
}
