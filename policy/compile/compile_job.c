// SPDX-License-Identifier: GPL-2.0
/* Runs the compiler, in a sandbox (an unprivileged child process) if the program has enabled
 * sandboxes. This file has both the parent's and the child's side of each request: the full
 * compile, and the incremental changes that follow it. The address list holds the members
 * that were added to groups at run time. */
#include <malloc.h>

#include "policy/compile/compile_job.h"
#include "common/system/sandbox.h"
#include "common/base/util.h"
#include "common/base/ranges.h"

/* A request about at most this many vports or addresses has the short time limit. */
#define FEW_ITEMS 256

/* In the child: its tables, and the part of the address list that came with the latest request. */
static struct compiled *own_tables;
static struct address_list own_list;

/* ---- The address list ------------------------------------------------------------------------ */

/* The address list may have millions of ranges. A request has only those that the compiler reads:
 * the ones within the prefixes of its input, see pairs.c. */
struct excerpt {
	const struct list_tree *all;
	size_t per_prefix;   /* the most ranges to take from one prefix */
	size_t nr_of_prefix; /* those taken from the current prefix */
	struct ranges taken; /* their addresses */
	struct list_ranges ranges;
	struct arena arena;
};

static int take_range(void *data, const struct list_range *range)
{
	struct excerpt *excerpt = data;

	if (!range->class)
		return 0;
	ranges_add(&excerpt->arena, &excerpt->taken, range->first, range->last);
	return ++excerpt->nr_of_prefix == excerpt->per_prefix;
}

static void take_prefix(struct excerpt *excerpt, const struct dfw_addr *address, uint32_t bits)
{
	const struct list_range span = prefix_span(address, bits);

	excerpt->nr_of_prefix = 0;
	list_tree_each(excerpt->all, span.first, span.last, take_range, excerpt);
}

static void take_operands(struct excerpt *excerpt, const struct operand_list *operands)
{
	struct model_prefix prefix;

	list_for_each (operand, operands)
		for (size_t n = 0; operand_prefix(operand, n, &prefix); n++)
			take_prefix(excerpt, &prefix.address, prefix.bits);
}

static void take_tier(struct excerpt *excerpt, const struct tier *tier)
{
	list_for_each (rule, &tier->rules) {
		take_operands(excerpt, &(*rule)->from);
		take_operands(excerpt, &(*rule)->to);
	}
}

static void take_policy_prefixes(struct excerpt *excerpt, const struct policy *policy)
{
	static const struct dfw_addr all_v6, all_v4 = {.bytes = {[10] = 0xff, 0xff}};

	take_prefix(excerpt, &all_v6, 0);
	take_prefix(excerpt, &all_v4, DFW_V4_PREFIX_BITS);
	list_for_each (group, &policy->groups) {
		take_operands(excerpt, &(*group)->members);
		take_operands(excerpt, &(*group)->exceptions);
	}
	take_tier(excerpt, policy->first);
	list_for_each (tier, &policy->tiers)
		take_tier(excerpt, *tier);
}

static void take_vports(struct excerpt *excerpt, const struct policy_vport *vports, size_t nr)
{
	for (size_t n = 0; n < nr; n++) {
		const struct policy_vport *vport = &vports[n];

		for (size_t i = 0; i < vport->nr_addresses; i++)
			take_prefix(excerpt, &vport->addresses[i], DFW_ADDR_BITS);
		for (size_t i = 0; i < vport->nr_prefixes; i++)
			take_prefix(excerpt, &vport->prefixes[i].address, vport->prefixes[i].bits);
	}
}

/* Takes the ranges that pair_all() reads for this input. */
static void take_input(struct excerpt *excerpt, const struct address_list *list,
		       const struct compile_input *input)
{
	if (!list->nr_classes)
		return;
	excerpt->per_prefix = pair_scan_limit(list) + 1;
	take_policy_prefixes(excerpt, input->policy);
	take_vports(excerpt, input->vports, input->nr_vports);
	for (size_t i = 0; i < input->nr_members; i++)
		take_prefix(excerpt, &input->members[i].address, input->members[i].prefix_bits);
}

static int copy_range(void *data, const struct list_range *range)
{
	struct excerpt *excerpt = data;

	*list_push(&excerpt->arena, &excerpt->ranges) = *range;
	return 0;
}

/* Encodes the address list with only the ranges that the excerpt selects, and frees the excerpt. */
static void encode_excerpt(struct codec *codec, const struct address_list *list,
			   struct excerpt *excerpt)
{
	struct address_list copy = *list;

	ranges_tidy(&excerpt->taken);
	list_for_each (span, &excerpt->taken)
		list_tree_each(&list->now, span->low, span->high, copy_range, excerpt);
	codec_address_list(codec, &copy, &excerpt->ranges);
	arena_free(&excerpt->arena);
}

static void decode_excerpt(struct codec *codec)
{
	struct list_ranges ranges = {};

	list_tree_free(&own_list.now);
	own_list = (struct address_list){};
	codec_address_list(codec, &own_list, &ranges);
	list_tree_set(&own_list.now, &ranges);
}

/* ---- Requests after a compile ---------------------------------------------------------------- */

/* Encodes or decodes a result of 0, -ENOSPC, -ENOENT or -ENOTSUP, and returns whether it is 0. */
static bool code_status(struct codec *codec, int *r)
{
	if (*r == -ENOMEM)
		out_of_memory();
	codec_plain(codec, *r);
	codec_require(codec, *r == 0 || *r == -ENOSPC || *r == -ENOENT || *r == -ENOTSUP);
	return *r == 0;
}

struct change_job {
	struct table_change change;
	size_t nr_rulesets; /* before the change */
	size_t nr_tombstones;
	int r;
};

static void code_change(struct codec *codec, struct table_change *change)
{
	codec_vports(codec, &change->vports.before, &change->vports.nr_before);
	codec_vports(codec, &change->vports.after, &change->vports.nr_after);
	codec_bool(codec, change->extends);
	codec_number(codec, change->max_purged, SIZE_MAX);
	codec_bool(codec, change->list);
}

/* Encodes a request for an incremental change. A changed prefix affects all table entries within
 * it, and only the child knows where those are. So the request carries every range of the address
 * list that lies in such a prefix. New rule sets need the same ranges as a compile. */
static void encode_change_request(struct codec *codec, void *data)
{
	struct change_job *job = data;
	const struct vports_change *vports = &job->change.vports;
	const struct remote_compiler *remote = job->change.compiled->remote;
	const struct address_list *list = remote->list;
	struct excerpt excerpt = {.all = &list->now, .per_prefix = SIZE_MAX};

	code_change(codec, &job->change);
	if (job->change.extends) {
		take_input(&excerpt, list,
			   &(struct compile_input){remote->policy, vports->before,
						   vports->nr_before, remote->members,
						   remote->nr_members});
	} else if (list->nr_classes) {
		take_vports(&excerpt, vports->before, vports->nr_before);
		take_vports(&excerpt, vports->after, vports->nr_after);
	}
	encode_excerpt(codec, list, &excerpt);
}

static void code_change_reply(struct codec *codec, void *data)
{
	struct change_job *job = data;

	if (!code_status(codec, &job->r))
		return;
	codec_number(codec, job->nr_tombstones, SIZE_MAX);
	codec_table_changes(codec, job->change.compiled, job->change.changes, job->nr_rulesets);
}

static bool serve_change(struct codec *request, struct codec *reply)
{
	struct compiled_changes changes;
	struct change_job job = {.change = {own_tables, &changes},
				 .nr_rulesets = own_tables->nr_rulesets};

	code_change(request, &job.change);
	decode_excerpt(request);
	job.r = table_change_run(&job.change);
	job.nr_tombstones = compiled_tombstones(own_tables);
	code_change_reply(reply, &job);
	compiled_changes_free(&changes);
	return true;
}

static int remote_change(struct table_change *change)
{
	struct remote_compiler *remote = change->compiled->remote;
	const size_t nr_items = change->vports.nr_before + change->vports.nr_after +
				remote->list->next.nr + remote->list->successor.nr;
	struct change_job job = {.change = *change, .nr_rulesets = change->compiled->nr_rulesets};
	const struct sandbox_request request = {serve_change, encode_change_request,
						code_change_reply, &job,
						.brief = nr_items <= FEW_ITEMS && !change->extends};

	*change->changes = (struct compiled_changes){};
	if (sandbox_call(remote->sandbox, &request) < 0)
		return -ENOTSUP;
	remote->nr_tombstones = job.nr_tombstones;
	return job.r;
}

struct fit_job {
	const struct compiled *compiled;
	struct compile_input input;
	struct compiled_vport *fits;
	int r;
};

static void code_fit_request(struct codec *codec, void *data)
{
	struct fit_job *job = data;

	codec_vports(codec, &job->input.vports, &job->input.nr_vports);
}

static void code_fit_reply(struct codec *codec, void *data)
{
	struct fit_job *job = data;

	if (!code_status(codec, &job->r))
		return;
	for (size_t i = 0; i < job->input.nr_vports; i++)
		codec_vport_fit(codec, job->compiled, job->input.policy, &job->input.vports[i],
				&job->fits[i]);
}

static bool serve_fit(struct codec *request, struct codec *reply)
{
	struct fit_job job = {.compiled = own_tables};

	code_fit_request(request, &job);
	job.fits = arena_new(request->arena, struct compiled_vport, job.input.nr_vports);
	job.r = compiled_fit_vports(own_tables, job.input.vports, job.input.nr_vports, job.fits);
	code_fit_reply(reply, &job);
	return true;
}

static int remote_fit_vports(const struct compiled *compiled, const struct policy_vport *vports,
			     size_t nr, struct compiled_vport *fits)
{
	struct fit_job job = {
		.compiled = compiled,
		.input = {.policy = compiled->remote->policy, .vports = vports, .nr_vports = nr},
		.fits = fits,
	};
	const struct sandbox_request request = {serve_fit, code_fit_request, code_fit_reply, &job,
						.brief = nr <= FEW_ITEMS};

	if (sandbox_call(compiled->remote->sandbox, &request) < 0)
		return -ENOTSUP;
	return job.r;
}

struct table_entries {
	LIST_OF(struct compiled_address); /* malloc'd */
};

static void code_nothing(struct codec *codec, void *data)
{
	(void)codec, (void)data;
}

static void code_entries(struct codec *codec, void *data)
{
	struct table_entries *entries = data;
	struct compiled_address *items = entries->items;

	codec_addresses(codec, &items, &entries->nr);
	if (codec->decoding)
		list_set_storage(entries, items, entries->nr);
}

static int add_table_entry(void *data, const struct dfw_addr *address, uint32_t bits,
			   uint32_t class)
{
	struct table_entries *entries = data;

	*list_push(NULL, entries) = (struct compiled_address){*address, bits, class};
	return 0;
}

static bool serve_entries(struct codec *request, struct codec *reply)
{
	struct table_entries entries = {};

	(void)request;
	compiled_each_address(own_tables, add_table_entry, &entries);
	code_entries(reply, &entries);
	free(entries.items);
	return true;
}

static int remote_each_address(const struct compiled *compiled, address_space_visit *each,
			       void *data)
{
	struct table_entries entries = {};
	const struct sandbox_request request = {serve_entries, code_nothing, code_entries,
						.data = &entries};
	int r = 0;

	if (sandbox_call(compiled->remote->sandbox, &request) < 0)
		r = -ENOTSUP;
	for (size_t i = 0; i < entries.nr && r >= 0; i++) {
		const struct compiled_address *entry = &entries.items[i];

		r = each(data, &entry->address, entry->prefix_bits, entry->class);
	}
	free(entries.items);
	return r;
}

static void remote_compiler_free(struct compiled *compiled)
{
	free(compiled->remote->members);
	free((void *)compiled->v4_nodes);
	sandbox_release(compiled->remote->sandbox);
	free(compiled->remote);
}

/* ---- Compiling ------------------------------------------------------------------------------- */

static void encode_compile_request(struct codec *codec, void *data)
{
	struct compile_job *job = data;
	struct excerpt excerpt = {.all = &job->list->now};

	codec_compile_input(codec, &job->input, false);
	codec_bool(codec, job->list_changes);
	take_input(&excerpt, job->list, &job->input);
	encode_excerpt(codec, job->list, &excerpt);
}

static void keep_members(struct remote_compiler *remote, const struct compile_input *input)
{
	remote->members = must_have(calloc(input->nr_members + 1, sizeof(*remote->members)));
	for (size_t i = 0; i < input->nr_members; i++)
		remote->members[remote->nr_members++] = input->members[i];
}

void compile_job_code_reply(struct codec *codec, void *data)
{
	struct compile_job *job = data;

	if (codec_policy_errors(codec, job->errors))
		return;
	codec->arena = NULL;
	codec_new(codec, job->compiled, 1);
	codec_new(codec, job->compiled->remote, 1);
	if (codec->decoding)
		*job->compiled->remote = (struct remote_compiler){
			.policy = job->input.policy,
			.list = job->list,
			.change = remote_change,
			.fit_vports = remote_fit_vports,
			.each_address = remote_each_address,
			.release = remote_compiler_free,
		};
	if (codec->decoding)
		keep_members(job->compiled->remote, &job->input);
	codec_tables(codec, job->compiled, &job->input);
}

static bool serve_compile(struct codec *request, struct codec *reply)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	struct compile_job job = {.list = &own_list, .errors = &errors};
	const struct compile_input *input = &job.input;

	codec_compile_input(request, &job.input, false);
	codec_bool(request, job.list_changes);
	decode_excerpt(request);
	if (compile_in_this_process(&job) == -ENOMEM)
		out_of_memory();
	compile_job_code_reply(reply, &job);
	if (input->policy->options.measures) {
		compiled_free(job.compiled);
		policy_free((struct policy *)input->policy);
	} else {
		own_tables = job.compiled;
		malloc_trim(0); /* this process stays */
	}
	return errors.nr == 0;
}

static int compile_in_sandbox(struct compile_job *job)
{
	_cleanup_arena_ struct arena scratch = {};
	const struct sandbox_request request = {
		.job = serve_compile,
		.encode = encode_compile_request,
		.decode = compile_job_code_reply,
		.data = job,
		.arena = &scratch,
		.refusal_is_final = true,
	};
	struct sandbox *sandbox = NULL;
	const int r = sandbox_run(&request, job->input.policy->options.measures ? NULL : &sandbox);

	if (r < 0) {
		compiled_free(TAKE_PTR(job->compiled));
		return policy_errors_of_sandbox(r, job->errors);
	}
	if (!job->compiled) {
		sandbox_release(sandbox);
		return -EINVAL;
	}
	job->compiled->remote->sandbox = sandbox;
	return 0;
}

bool compiled_has_lost_compiler(const struct compiled *compiled)
{
	return compiled->remote && sandbox_has_failed(compiled->remote->sandbox);
}

int policy_compile_beside(const struct policy *policy, const struct policy_vport *vports,
			  size_t nr_vports, const struct policy_member *members, size_t nr_members,
			  const struct address_list *list, struct compiled **compiled,
			  struct policy_errors *errors)
{
	static const struct address_list no_list;
	struct compile_job job = {
		.input = {policy, vports, nr_vports, members, nr_members},
		.list = list ? list : &no_list,
		.list_changes = list != NULL,
		.errors = errors,
	};
	int r;

	*errors = (struct policy_errors){};
	if (sandbox_enabled())
		r = compile_in_sandbox(&job);
	else
		r = compile_in_this_process(&job);
	*compiled = job.compiled;
	return r;
}

int policy_admit(struct policy *policy, const struct policy_vport *vports, size_t nr_vports,
		 const struct policy_member *members, size_t nr_members,
		 const struct address_list *list, struct compiled **compiled,
		 struct policy_errors *errors)
{
	policy_select_all(policy);
	return policy_compile_beside(policy, vports, nr_vports, members, nr_members, list, compiled,
				     errors);
}
