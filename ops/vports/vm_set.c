// SPDX-License-Identifier: GPL-2.0
/* Changes the records of VMs and machines outside, and forgets those of earlier VMs. The VMs' hosts
 * check their parts of a command. This host's dfwd then writes all of it into the inventory. */
#include <sodium.h>

#include "libdfw/store/vports.h"
#include "libdfw/model/vports/vm_selector.h"
#include "ops/cluster/cluster_records.h"
#include "ops/rpc/cluster_operation.h"
#include "ops/rpc/instance.h"
#include "ops/vports/quarantine.h"
#include "ops/vports/vms.h"
#include "libdfw/control/request.h"
#include "ops/vports/vport_view.h"
#include "common/base/hash_table.h"
#include "ops/vports/inventory_sync.h"

RECORD_DEFINE(vm_update, VM_UPDATE_FIELDS);
RECORD_DEFINE(vm_change, VM_CHANGE_FIELDS);
RECORD_DEFINE(vm_set_arguments, VM_SET_ARGUMENTS_FIELDS);
RECORD_DEFINE(vm_set_result, VM_SET_RESULT_FIELDS);
RECORD_DEFINE(vm_batch, VM_BATCH_FIELDS);
RECORD_DEFINE(changed_vport, CHANGED_VPORT_FIELDS);
RECORD_DEFINE(remote_changes, REMOTE_CHANGES_FIELDS);
RECORD_DEFINE(vm_batch_answer, VM_BATCH_ANSWER_FIELDS);
RECORD_DEFINE(vm_forget_arguments, VM_FORGET_ARGUMENTS_FIELDS);
RECORD_DEFINE(forgotten_vm, FORGOTTEN_VM_FIELDS);

#define CATCH_UP_MS 3000 /* how long this host may take to hear of a VM's latest change */

/* A vport that the request means. */
struct chosen_nic {
	struct vm_nic nic;
	struct vm_change change; /* without a name */
	bool is_assigned;
	bool enters_quarantine;
};

/* The changes of one host's VMs. */
struct host_batch {
	const char *host; /* NULL: the one that the context addresses */
	bool needs_host;  /* that host must make them itself */
	bool is_away;
	struct string_list vports;
	struct vm_change_list changes;
	struct vm_batch_answer answer;
};

struct vm_job {
	const struct dfw_context *context;
	struct arena *arena;
	const struct vm_set_arguments *arguments;
	struct db *db;
	bool has_other_hosts;
	bool has_selector;				  /* a name is a pattern or has tags */
	LIST_OF(struct quarantine_arguments) quarantines; /* what the changes ask for by the tag */
	bool has_waited;		   /* for dfwd to save the vports of other hosts */
	DICT_OF(struct chosen_nic) chosen; /* by the name of the vport */
	LIST_OF(struct host_batch) batches;
	const char *id;		       /* joins the audit entries of several hosts; or NULL */
	struct vm_batch_answer answer; /* of the dfwd that the context addresses */
};

static void vm_job_free(struct vm_job *job)
{
	dict_clear(&job->chosen);
	db_close(&job->db);
}

/* ---- Which vports are meant ------------------------------------------------------------------ */

static int choose_nic(struct vm_job *job, const struct vm_nic *nic, const struct vm_change *change)
{
	struct chosen_nic next = {.nic = *nic, .change = *change};
	const struct chosen_nic *before = dict_get(&job->chosen, nic->vport);

	next.change.name = NULL;
	if (!before)
		dict_put(&job->chosen, nic->vport, arena_copy(job->arena, &next, sizeof(next)));
	else if (!record_equal(vm_change, &before->change, &next.change))
		return fail_invalid("VM %s is named twice, with different changes", nic->vm);
	return 0;
}

/* A host's own vport is meant by its name or a tag, but not by a pattern. */
static int choose_matching(struct vm_job *job, const struct vm_change *change)
{
	const struct vm_nics nics =
		store_nics_matching(job->db, job->arena, change->name, job->context->local);
	const bool has_tag = strchr(change->name, '=');
	size_t nr = 0;
	int r = 0;

	job->has_selector = true;
	list_for_each (nic, &nics) {
		if (r < 0 || (nic->is_host && !has_tag))
			continue;
		r = choose_nic(job, nic, change);
		nr++;
	}
	if (!nr)
		return fail_invalid("no vport has the %s %s", has_tag ? "tag" : "name",
				    change->name);
	return r;
}

/* dfwd saves other hosts' vports a moment after dfwsyncd has got them, and the lists show them. */
[[nodiscard]] static int wait_until_saved(const struct vm_job *job)
{
	const uint64_t end_ns = monotonic_ns() + CATCH_UP_MS * 1000000ULL;
	_cleanup_arena_ struct arena arena = {};
	struct vport_info_list vports;
	int r = operation_invoke(vport_list, job->context, &arena, NULL, &vports);

	if (r < 0)
		return r;
	list_for_each (vport, &vports) {
		while ((r = store_count_named(job->db, vport->name)) == 0 &&
		       monotonic_ns() < end_ns)
			sleep_ms(10);
		if (r < 0)
			return r;
	}
	return 0;
}

[[nodiscard]] static int find_nics(struct vm_job *job, const char *name, struct vm_nics *known)
{
	int r;

	*known = store_nics_named(job->db, job->arena, name);
	if (known->nr || !job->db || !job->has_other_hosts || job->has_waited)
		return 0;
	job->has_waited = true;
	r = wait_until_saved(job);
	if (r < 0)
		return r;
	*known = store_nics_named(job->db, job->arena, name);
	return 0;
}

/* The host that gets a name which is unknown here decides what it means. */
static int choose_named(struct vm_job *job, const struct vm_change *change)
{
	struct vm_selection vm;
	struct vm_nics known;
	int r = find_nics(job, change->name, &known);

	if (r == 0)
		r = as_invalid(vm_select(job->arena, &known, change->name, change->nic, &vm));
	if (r < 0)
		return r;
	if (!vm.nics.nr)
		return choose_nic(job, &(struct vm_nic){.vport = change->name, .vm = change->name},
				  change);
	if (vm.nics.items[0].is_host)
		vm.nics.nr = 1;
	for (size_t i = 0; i < vm.nics.nr && r == 0; i++)
		r = choose_nic(job, &vm.nics.items[i], change);
	return r;
}

static bool is_quarantined(const struct vm_job *job, const char *name)
{
	const struct vm_nics nics = store_nics_named(job->db, job->arena, string_or(name, ""));

	list_for_each (nic, &nics)
		if (nic->quarantined)
			return true;
	return false;
}

/* Returns the change without the tag of a quarantine, which is no setting, and notes that. */
static struct vm_change take_quarantine(struct vm_job *job, struct vm_change change)
{
	const char *value = string_map_get(&change.tag_changes, POLICY_QUARANTINE);
	struct quarantine_arguments wanted = {.vm = {.target = {.name = change.name,
								.dry_run = job->arguments->dry_run,
								.force = job->arguments->force},
						     .nic = change.nic}};
	struct string_map rest = {};

	/* A client that replaces all tags of a quarantined VM sends that one back. */
	if (!value && change.update.tags) {
		value = string_map_get(change.update.tags, POLICY_QUARANTINE);
		if (value && is_quarantined(job, change.name))
			return change;
	}
	if (!value)
		return change;
	list_for_each (tag, &change.tag_changes)
		if (!streq(tag->key, POLICY_QUARANTINE))
			*list_push(job->arena, &rest) = *tag;
	change.tag_changes = rest;
	wanted.strict =
		streq(value, QUARANTINE_STRICT) || begins_with(value, QUARANTINE_STRICT ": ");
	if (value[0] && !streq(value, QUARANTINE_USUAL) && !streq(value, QUARANTINE_STRICT))
		wanted.reason = string_or(quarantine_tag_reason(value), value);
	*list_push(job->arena, &job->quarantines) = wanted;
	return change;
}

static int choose_nics(struct vm_job *job, const struct vm_change *given)
{
	const struct vm_change bare = {.name = given->name,
				       .nic = given->nic,
				       .base = given->base,
				       .confirms = given->confirms};
	const struct vm_change change = take_quarantine(job, *given);

	if (!change.name)
		return fail_invalid("a change needs the \"name\" of its VM");
	if (change.confirms && !record_equal(vm_change, given, &bare))
		return fail_invalid("%s: a change that confirms sets nothing else", change.name);
	if (!vm_selector_is_name(change.name))
		return choose_matching(job, &change);
	return choose_named(job, &change);
}

/* ---- What the caller has seen ---------------------------------------------------------------- */

int vm_check_base(const char *vport, uint32_t version, struct optional_i64 base)
{
	if (!base.set || version <= base.value)
		return 0;
	return with_code(
		CODED(PRECONDITION, .detail = "the VM has changed meanwhile"),
		fail(-ECANCELED,
		     "somebody has changed the settings of %s in the meantime; nothing was changed",
		     vport));
}

/* ---- Which host gets what -------------------------------------------------------------------- */

/* Sets *host to the owner of a vport, or to NULL for the host that the context addresses. */
static int find_owner(const struct vm_job *job, const struct vm_nic *nic, const char **host)
{
	const char *vport = nic->vport;
	struct vport_location location;
	int r;

	*host = NULL;
	if (!job->has_other_hosts || (!nic->host && vport_is_here(job->context->instance, vport)))
		return 0;
	r = operation_invoke(locate, job->context, job->arena, &(struct locate_arguments){vport},
			     &location);
	if (r == -ECONNREFUSED)
		return fail(r, "vport %s is not on this host, and %s", vport, failure_text(r));
	*host = location.host;
	return r;
}

static struct host_batch *batch_for(struct vm_job *job, const char *host)
{
	struct host_batch *added;

	list_for_each (batch, &job->batches)
		if (streq(batch->host, host))
			return batch;
	added = list_push(job->arena, &job->batches);
	added->host = host;
	return added;
}

/* A commit-confirm, learned addresses and an ETag are state of the vport's host. So are the vports
 * that are no VM's. */
static bool needs_host(const struct vm_job *job, const struct chosen_nic *chosen)
{
	const struct vm_nic *nic = &chosen->nic;

	if (!nic->vm_id || nic->is_host || vm_id_is_rehearsed(nic->vm_id) || nic->by_pattern)
		return true;
	return chosen->change.confirms || chosen->change.update.learning ||
	       job->arguments->confirm.set || job->arguments->if_match;
}

/* Gives the NIC's change to its host, under the name of its VM unless that is NULL. */
static int assign_nic(struct vm_job *job, struct chosen_nic *chosen, const char *vm)
{
	struct vm_change change = chosen->change;
	struct host_batch *batch;
	const char *host;
	int r = find_owner(job, &chosen->nic, &host);

	if (r < 0)
		return r;
	chosen->is_assigned = true;
	batch = batch_for(job, host);
	batch->needs_host |= needs_host(job, chosen);
	*list_push(job->arena, &batch->vports) = chosen->nic.vport;
	change.name = string_or(vm, chosen->nic.vport);
	change.nic = !vm;
	/* The NICs of a VM are assigned in a row. */
	if (!batch->changes.nr ||
	    !streq(batch->changes.items[batch->changes.nr - 1].name, change.name))
		*list_push(job->arena, &batch->changes) = change;
	return 0;
}

static bool is_chosen_alike(const struct vm_job *job, const struct vm_nic *nic,
			    const struct chosen_nic *first)
{
	const struct chosen_nic *chosen = dict_get(&job->chosen, nic->vport);

	return chosen && record_equal(vm_change, &chosen->change, &first->change);
}

/* A change that all NICs of a VM get is one of the VM. */
static int assign_vm(struct vm_job *job, struct chosen_nic *first)
{
	const char *name = first->nic.vm;
	struct vm_selection vm = {};
	struct vm_nics known;
	int r = 0;

	if (first->change.nic)
		return assign_nic(job, first, NULL);
	if (!first->nic.vm_id || first->nic.is_host)
		return assign_nic(job, first, first->nic.vport);
	known = store_nics_named(job->db, job->arena, first->nic.vm_id);
	vm_select(job->arena, &known, first->nic.vm_id, false, &vm);
	list_for_each (nic, &vm.nics)
		if (!is_chosen_alike(job, nic, first))
			return assign_nic(job, first, NULL);
	known = store_nics_named(job->db, job->arena, name);
	list_for_each (nic, &known)
		if (!streq(nic->vm_id, first->nic.vm_id))
			name = first->nic.vm_id;
	if (!vm.nics.nr)
		return assign_nic(job, first, name);
	for (size_t i = 0; i < vm.nics.nr && r == 0; i++)
		r = assign_nic(job, dict_get(&job->chosen, vm.nics.items[i].vport), name);
	return r;
}

static int plan_batches(struct vm_job *job)
{
	const struct vm_set_arguments *arguments = job->arguments;
	int r = 0;

	if (arguments->vms.nr &&
	    !record_equal(vm_change, &arguments->change, &(struct vm_change){}))
		return fail_invalid("give either \"vms\", or one change with its \"name\"");
	if (arguments->if_match && !vm_selector_is_name(string_or(arguments->change.name, "*")))
		return fail_invalid("an ETag is that of one VM, which \"name\" must give");
	if (arguments->machines.nr && !job->has_other_hosts && in_cluster(job->context->instance))
		return fail_invalid("machines outside are the same on all hosts");
	if (!arguments->vms.nr && (arguments->change.name || !arguments->machines.nr))
		r = choose_nics(job, &arguments->change);
	for (size_t i = 0; i < arguments->vms.nr && r == 0; i++)
		r = choose_nics(job, &arguments->vms.items[i]);
	dict_for_each (chosen, &job->chosen)
		if (r == 0 && !chosen->is_assigned)
			r = assign_vm(job, chosen);
	return r;
}

/* ---- Sending --------------------------------------------------------------------------------- */

static struct dfw_context context_of_batch(const struct vm_job *job, const struct host_batch *batch)
{
	struct dfw_context there = *job->context;

	if (batch->host)
		there.host = batch->host;
	else if (!there.host)
		there.local = true;
	return there;
}

static struct vm_batch request_of(const struct vm_job *job, const struct vm_change_list *changes)
{
	const struct vm_set_arguments *given = job->arguments;
	struct vm_batch batch = {.request = {.dry_run = given->dry_run,
					     .if_match = given->if_match,
					     .tenant_etag = given->tenant_etag,
					     .confirm = given->confirm,
					     .force = given->force},
				 .batch = job->id};

	if (changes->nr == 1 && job->batches.nr == 1)
		batch.request.change = changes->items[0];
	else
		batch.request.vms = *changes;
	return batch;
}

static int ask_owner(const struct vm_job *job, struct host_batch *batch, bool is_dry_run)
{
	const struct dfw_context there = context_of_batch(job, batch);
	struct vm_batch request = request_of(job, &batch->changes);
	struct saved_failure failure;
	int r;

	request.request.dry_run = is_dry_run;
	r = operation_invoke(vm_set_here, &there, job->arena, &request, &batch->answer);
	if (r != -EIO)
		return r;
	failure = failure_save(job->arena, r);
	if (failure.error.code != ERROR_OTHER || begins_with(failure.text, "host "))
		return failure_restore(&failure);
	return fail(r, "host %s: %s", batch->host, failure.text);
}

/* A host that is away gets the change when it returns. */
static int check_at_owner(const struct vm_job *job, struct host_batch *batch)
{
	const int r = ask_owner(job, batch, true);

	batch->needs_host |= batch->answer.needs_host;
	if (r != -EHOSTUNREACH || batch->needs_host)
		return r;
	failure_forget();
	batch->is_away = true;
	return 0;
}

/* Returns all of the command that needs no other host. */
static struct vm_batch request_for_inventory(const struct vm_job *job)
{
	struct vm_change_list own = {};
	struct remote_changes_list elsewhere = {};
	struct vm_batch request;

	list_for_each (batch, &job->batches) {
		if (!batch->host)
			own = batch->changes;
		else if (!batch->needs_host)
			*list_push(job->arena, &elsewhere) = (struct remote_changes){
				batch->host, batch->changes, batch->answer.earlier};
	}
	request = request_of(job, &own);
	request.elsewhere = elsewhere;
	request.request.machines = job->arguments->machines;
	return request;
}

static int write_inventory(struct vm_job *job)
{
	const struct dfw_context here = context_of_batch(job, &(struct host_batch){});
	const uint64_t end_ns = monotonic_ns() + CATCH_UP_MS * 1000000ULL;
	const struct vm_batch request = request_for_inventory(job);
	const struct vm_set_arguments *own = &request.request;
	struct empty unused;
	int r = 0;

	if (!own->change.name && !own->vms.nr && !own->machines.nr && !request.elsewhere.nr)
		return 0;
	if (!own->dry_run && (own->machines.nr || request.elsewhere.nr))
		r = operation_invoke(inventory_may_decide, &here, job->arena, NULL, &unused);
	for (long pause_ms = 10; r == 0; pause_ms = MIN(2 * pause_ms, 200)) {
		r = operation_invoke(vm_set_here, &here, job->arena, &request, &job->answer);
		if (r < 0 || !job->answer.is_behind)
			break;
		if (monotonic_ns() >= end_ns)
			return with_code(CODED(BUSY),
					 fail(-EBUSY,
					      "this host has not heard of the VMs' latest "
					      "changes yet; nothing was changed: try again"));
		sleep_ms(pause_ms);
	}
	return r;
}

/* Nothing is changed before all hosts have checked their parts. */
static int send_batches(struct vm_job *job)
{
	const bool is_dry_run = job->arguments->dry_run;
	const bool is_one_part = job->batches.nr == 1 && !job->arguments->machines.nr;
	bool has_changed;
	int r = 0;

	list_for_each (batch, &job->batches)
		if (r == 0 && batch->host && (is_dry_run || !is_one_part || !batch->needs_host))
			r = check_at_owner(job, batch);
	if (r == 0)
		r = write_inventory(job);
	if (r < 0 || is_dry_run)
		return r;
	has_changed = job->answer.changed;
	list_for_each (batch, &job->batches) {
		if (!batch->host || !batch->needs_host)
			continue;
		r = ask_owner(job, batch, false);
		if (r < 0 && has_changed)
			return fail(-EIO,
				    "%s; the VMs of other hosts are changed: repeat the command",
				    failure_text(r));
		if (r < 0)
			return r;
		has_changed |= batch->answer.changed;
	}
	return 0;
}

static int begin_quarantines(struct vm_job *job)
{
	list_for_each (wanted, &job->quarantines) {
		struct quarantine_result result;
		const int r =
			operation_invoke(quarantine, job->context, job->arena, wanted, &result);

		if (r < 0)
			return r;
		job->answer.changed |= result.changed;
		list_for_each (vport, &result.vports)
			if (dict_has(&job->chosen, *vport))
				dict_get(&job->chosen, *vport)->enters_quarantine |= result.changed;
	}
	return 0;
}

static void wait_for_answer(const struct vm_job *job, const struct vm_batch_answer *answer,
			    struct string_map *lagging)
{
	struct inventory_change change = {.fact = answer->fact,
					  .nr_records = answer->earlier.nr + answer->machines.nr,
					  .has_machines = answer->machines.nr > 0};
	struct string_map hosts;

	list_for_each (batch, &job->batches)
		if (batch->host)
			*list_push(job->arena, &change.owners) = batch->host;
	hosts = inventory_wait(job->context, job->arena, &change);
	list_for_each (host, &hosts)
		if (!string_map_get(lagging, host->key))
			*list_push(job->arena, lagging) = *host;
}

/* ---- The result ------------------------------------------------------------------------------ */

struct changed_vports {
	DICT_OF(const struct changed_vport);
};

static int read_back(const struct vm_job *job, const struct host_batch *batch, const char *name,
		     struct vport_reading *reading)
{
	const struct dfw_context there = context_of_batch(job, batch);
	const int r = operation_invoke(vport_read_back, &there, job->arena,
				       &(struct vport_name_arguments){name}, reading);

	/* The change is made, so the caller must not take this failure for a refusal. */
	if (r < 0)
		return fail(status_of(r) == DFW_UNREACHABLE ? r : -EHOSTUNREACH,
			    "vport %s is written, but cannot be read back: %s", name,
			    failure_text(r));
	return 0;
}

static int add_batch_results(const struct vm_job *job, const struct host_batch *batch,
			     const struct changed_vports *changed, struct vm_set_result *result)
{
	const struct vm_set_arguments *arguments = job->arguments;
	const struct string_list *names = &batch->vports;

	/* The host has decided what a name means that is unknown here. */
	if (batch->host && batch->needs_host)
		names = &batch->answer.vports;
	else if (job->batches.nr == 1)
		names = &job->answer.vports;
	list_for_each (name, names) {
		const struct changed_vport *change = dict_get(changed, *name);
		const struct chosen_nic *chosen = dict_get(&job->chosen, *name);
		struct vport_edit_result vport = {.changed = change != NULL};

		vport.changed |= chosen && chosen->enters_quarantine;
		if (!arguments->dry_run && !arguments->brief && !batch->is_away) {
			const int r = read_back(job, batch, *name, &vport.now);

			if (r < 0)
				return r;
		}
		vport.now.vport.name = *name;
		if (change)
			vport.tags = change->tags;
		if (vport.changed || !arguments->brief)
			*list_push(job->arena, &result->vports) = vport;
	}
	return 0;
}

static int make_result(const struct vm_job *job, struct vm_set_result *result)
{
	_cleanup_dict_ struct changed_vports changed = {};
	_cleanup_dict_ struct string_set selected = {};
	int r = 0;

	dict_for_each (chosen, &job->chosen)
		if (job->has_selector)
			string_set_add(&selected, string_or(chosen->nic.vm_id, chosen->nic.vm));
	result->selected = (uint32_t)dict_size(&selected);
	result->changed = job->answer.changed;
	result->machines = job->answer.machines;
	result->notes = job->answer.notes;
	wait_for_answer(job, &job->answer, &result->lagging);
	list_for_each (vport, &job->answer.earlier)
		dict_put(&changed, vport->vport, vport);
	list_for_each (batch, &job->batches) {
		if (!batch->host || !batch->needs_host)
			continue;
		result->changed |= batch->answer.changed;
		wait_for_answer(job, &batch->answer, &result->lagging);
		list_for_each (vport, &batch->answer.earlier)
			dict_put(&changed, vport->vport, vport);
	}
	for (size_t i = 0; i < job->batches.nr && r == 0; i++)
		r = add_batch_results(job, &job->batches.items[i], &changed, result);
	return r;
}

static int by_vport(const void *left, const void *right)
{
	const struct vport_edit_result *a = left, *b = right;

	return strcmp(a->now.vport.name, b->now.vport.name);
}

static const char *random_id(struct arena *arena)
{
	uint64_t number;

	randombytes_buf(&number, sizeof(number));
	return arena_printf(arena, "%016llx", (unsigned long long)number);
}

static int set_vms(const struct dfw_context *context, struct arena *arena,
		   const struct vm_set_arguments *arguments, struct vm_set_result *result)
{
	_cleanup_(vm_job_free) struct vm_job job = {
		.context = context, .arena = arena, .arguments = arguments};
	int r;

	job.has_other_hosts = !context->local && !context->host && in_cluster(context->instance);
	store_open_vports(context->instance, &job.db);
	r = plan_batches(&job);
	db_close(&job.db);
	if (r < 0)
		return r;
	if (job.batches.nr > 1)
		job.id = random_id(arena);
	r = send_batches(&job);
	if (r == 0)
		r = begin_quarantines(&job);
	if (r == 0)
		r = make_result(&job, result);
	list_sort(&result->vports, by_vport);
	return r;
}
OPERATION_RUNS(vm_set, set_vms);

const struct operation operation_vm_set = {
	.name = "vm-set",
	.help = "change the settings of VMs, such as their tags, all or none",
	.signature = signature_of_vm_set,
	.writes = true,
	.run = stub_vm_set,
};

const struct operation operation_vm_set_here = {
	.name = "vm-set-here",
	.signature = signature_of_vm_set_here,
	.audited_as = "vport-set",
	.writes = true,
	.allowed_hosts = OPERATOR_HOST,
	.runner = IN_DFWD,
	.timeout_ms = 30000,
};

/* ---- vport-add, vport-set, vport-confirm ----------------------------------------------------- */

/* how long to wait for the cluster to confirm that no other host owns a new vport */
#define CONFIRMED_MS 1000

/* Reads a vport from the kernel. */
static int read_back_vport(const struct dfw_context *context, struct arena *arena,
			   const struct vport_name_arguments *arguments,
			   struct vport_reading *result)
{
	if (!vport_name_valid(arguments->name))
		return fail(-EINVAL, "\"%s\" is not the name of a vport", arguments->name);
	return vport_read_status(context->instance, arguments->name, arena, result);
}
OPERATION_RUNS(vport_read_back, read_back_vport);

const struct operation operation_vport_read_back = {
	.name = "vport-read-back",
	.signature = signature_of_vport_read_back,
	.proxied = true,
	.allowed_hosts = ANY_HOST,
	.run = stub_vport_read_back,
};

/* Reads a changed vport back at its host. In a cluster a new vport drops everything until dfwsyncd
 * knows that no other host owns it. If its VM runs already, this waits a moment for that. */
static int read_changed_vport(const struct dfw_context *host, struct arena *arena, const char *name,
			      const struct vport_edit_answer *answer,
			      struct vport_edit_result *result)
{
	const struct vport_name_arguments request = {.name = name};
	const uint64_t end_ns = monotonic_ns() + CONFIRMED_MS * 1000000ULL;

	result->opened = answer->opened;
	for (;; sleep_ms(2)) {
		int r = operation_invoke(vport_read_back, host, arena, &request, &result->now);

		if (r < 0)
			return r;
		result->unconfirmed = answer->awaits_cluster && result->now.vport.status.held;
		if (!result->unconfirmed || !answer->attached || monotonic_ns() >= end_ns)
			return 0;
	}
}

/* If the request was for a VM, changes the NICs that the answering host has not: those on other
 * hosts. */
static int change_other_nics(const struct dfw_context *context, struct arena *arena,
			     const json_t *request, struct vport_edit_result *result)
{
	const size_t nr_changed = MAX(result->vports.nr, (size_t)1);
	_cleanup_dict_ struct string_set names = {};
	struct vport_edit_arguments given;
	struct vm_set_arguments arguments;
	_cleanup_db_ struct db *db = NULL;
	struct vm_set_result all;
	struct vm_selection vm;
	struct vm_nics known;
	int r = record_decode(vport_edit_arguments, request, arena, &given);

	if (r < 0 || context->local || !vm_request_is_for_vm(request) ||
	    vm_request_nic_setting(request))
		return r;
	store_open_vports(context->instance, &db);
	known = store_nics_named(db, arena, given.target.name);
	db_close(&db);
	r = vm_select(arena, &known, given.target.name, given.nic, &vm);
	list_for_each (nic, &vm.nics)
		if (!nic->is_host)
			string_set_add(&names, nic->vport);
	if (r < 0 || dict_size(&names) <= nr_changed)
		return r;

	r = record_decode(vm_set_arguments, request, arena, &arguments);
	/* The first host has checked the base, and raised the version. */
	arguments.change.base = (struct optional_i64){};
	if (given.pin || given.learn)
		arguments.change.update.learning = given.pin ? LEARNING_OFF : LEARNING_ON;
	if (r == 0)
		r = operation_invoke(vm_set, context, arena, &arguments, &all);
	if (r < 0)
		return fail(-EIO, "not all NICs of VM %s are changed: %s", given.target.name,
			    failure_text(r));
	result->changed |= all.changed;
	result->vports = dict_sorted_keys(arena, &names);
	return 0;
}

/* Makes the result of vport-add and vport-set from dfwd's answer. */
static int merge_changed_vport(const struct dfw_context *context, struct arena *arena,
			       const json_t *arguments, const struct any_answers *answers,
			       void *merged)
{
	const struct dfw_context host = context_at(context, &answers->items[0].origin);
	const struct vport_edit_answer *answer = answers->items[0].result;
	struct vport_edit_result *result = merged;
	struct vport_target target;
	int r = record_decode(vport_target, arguments, arena, &target);

	if (r < 0)
		return r;
	if (answer->vports.nr)
		target.name = answer->vports.items[0];
	if (answer->vports.nr > 1)
		result->vports = answer->vports;
	result->now.vport.name = target.name;
	result->changed = answer->changed;
	result->restored = answer->restored;
	result->tags = answer->tags;
	result->lagging =
		inventory_wait(context, arena, &(struct inventory_change){.fact = answer->fact});
	r = change_other_nics(context, arena, arguments, result);
	if (r < 0 || target.dry_run)
		return r;
	r = read_changed_vport(&host, arena, target.name, answer, result);
	if (r == 0)
		return 0;
	/* The change is made, so the caller must not take this failure for a refusal. */
	return fail(status_of(r) == DFW_UNREACHABLE ? r : -EHOSTUNREACH,
		    "vport %s is written, but cannot be read back: %s", target.name,
		    failure_text(r));
}

const struct operation operation_vport_add = {
	.name = "vport-add",
	.help = "add the vport of a VM",
	.signature = signature_of_vport_add,
	.returns = "An object; after a dry run it has only name and changed:",
	.writes = true,
	.allowed_hosts = OPERATOR_HOST,
	.runner = IN_DFWD,
	.merge = merge_changed_vport,
	.answer = &type_vport_edit_answer,
};

const struct operation operation_vport_set = {
	.name = "vport-set",
	.help = "change a vport",
	.signature = signature_of_vport_set,
	.returns = "An object; after a dry run it has only name and changed:",
	.writes = true,
	.route = ROUTE_OWNER,
	.vport = "name",
	.allowed_hosts = OPERATOR_HOST,
	.runner = IN_DFWD,
	.merge = merge_changed_vport,
	.answer = &type_vport_edit_answer,
};

const struct operation operation_vport_confirm = {
	.name = "vport-confirm",
	.help = "keep a vport enforcing after its commit-confirm",
	.signature = signature_of_vport_confirm,
	.writes = true,
	.route = ROUTE_OWNER,
	.vport = "name",
	.allowed_hosts = OPERATOR_HOST,
	.runner = IN_DFWD,
};

/* ---- vm-forget ------------------------------------------------------------------------------- */

static int await_forgetting(const struct dfw_context *context, struct arena *arena,
			    const struct vm_forget_arguments *arguments,
			    const struct vm_forget_answers *answers,
			    struct forgotten_vm_list *result)
{
	(void)arguments;
	join_by_host(arena, answers, result);
	list_for_each (vm, result)
		vm->lagging = inventory_wait(
			context, arena, &(struct inventory_change){.fact = TAKE_PTR(vm->fact)});
	return 0;
}
OPERATION_MERGES(vm_forget, await_forgetting);

const struct operation operation_vm_forget = {
	.name = "vm-forget",
	.help = "forget the settings of a deleted VM, or of an earlier VM with this one's id",
	.signature = signature_of_vm_forget,
	.writes = true,
	.allowed_hosts = OPERATOR_HOST,
	.runner = IN_DFWD,
	.merge = merge_of_vm_forget,
};
