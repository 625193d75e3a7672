// SPDX-License-Identifier: GPL-2.0
/* Has a sandbox compare the slices before and after a change, and describes what it finds. */
#include "loader/denials/denial_check.h"
#include "common/base/utf8.h"
#include "common/system/sandbox.h"
#include "libdfw/model/errors.h"
#include "loader/denials/denial_slice.h"

constexpr size_t LINES_MAX = 12; /* of each kind */

/* ---- The sandbox ----------------------------------------------------------------------------- */

struct denial_job {
	struct denial_question question;
	struct denial_answer answer;
	struct policy_errors errors;
};

/* The sandbox has no time zones, so it reads all schedules in one. */
static void universal_time(const char *zone, int64_t time, struct tm *local)
{
	(void)zone;
	gmtime_r(&(time_t){time}, local);
}

static void code_question(struct codec *codec, void *data)
{
	static const struct policy_zones one_zone = {.local = universal_time};
	struct denial_question *question = &((struct denial_job *)data)->question;

	for (enum change_side side = 0; side < CHANGE_SIDES; side++) {
		struct compile_input *input = &question->sides[side];

		codec_compile_input(codec, input, true);
		codec_set(codec, ((struct policy *)input->policy)->zones, &one_zone);
		codec_new(codec, question->monitors[side], input->nr_vports);
		for (size_t i = 0; i < input->nr_vports; i++)
			codec_bool(codec, question->monitors[side][i]);
	}
	codec_list(codec, &question->denials);
	list_for_each (denial, &question->denials) {
		codec_plain(codec, denial->ids);
		codec_bool(codec, denial->may_match_less);
		codec_bool(codec, denial->may_lose_all);
		codec_bool(codec, denial->part_is_meant);
	}
	codec_bool(codec, question->tiers_are_meant);
}

static void code_answer(struct codec *codec, void *data)
{
	struct denial_job *job = data;

	if (codec_policy_errors(codec, &job->errors))
		return;
	codec_bool(codec, job->answer.is_unfinished);
	codec_list(codec, &job->answer.findings);
	list_for_each (finding, &job->answer.findings) {
		codec_number(codec, finding->fault, DENIAL_FAULTS - 1);
		codec_plain(codec, finding->denial);
		codec_plain(codec, finding->cause);
		codec_string(codec, &finding->packet);
		codec_require(codec, utf8_valid(finding->packet, strlen(finding->packet)));
	}
}

static void free_decoded_policies(const struct denial_question *question)
{
	for (enum change_side side = 0; side < CHANGE_SIDES; side++)
		policy_free((struct policy *)question->sides[side].policy);
}

static bool serve_denials(struct codec *request, struct codec *reply)
{
	struct denial_job job = {};

	code_question(request, &job);
	if (denial_diff(&job.question, request->arena, &job.answer, &job.errors) == -ENOMEM)
		out_of_memory();
	code_answer(reply, &job);
	free_decoded_policies(&job.question);
	policy_errors_free(&job.errors);
	return true;
}

/* Only decoding makes whole policies of the slices. */
static int answer_in_this_process(struct denial_job *job, struct arena *arena)
{
	_cleanup_(encoded_free) struct encoded message = {};
	struct denial_job decoded = {};
	int r = codec_encode(code_question, job, &message);

	if (r == 0)
		r = codec_decode(code_question, &decoded, &message, arena, SIZE_MAX);
	if (r == 0)
		r = denial_diff(&decoded.question, arena, &job->answer, &job->errors);
	free_decoded_policies(&decoded.question);
	return r == -EINVAL ? 0 : r;
}

static int ask_diff(struct denial_job *job, struct denial_findings *findings)
{
	const struct sandbox_request request = {serve_denials,
						code_question,
						code_answer,
						job,
						findings->arena,
						.is_check = true,
						.brief = findings->is_brake};

	if (!sandbox_enabled())
		return answer_in_this_process(job, findings->arena);
	return policy_errors_of_sandbox(sandbox_run(&request, nullptr), &job->errors);
}

/* ---- Findings -------------------------------------------------------------------------------- */

static const char *name_of_rule(struct arena *arena, const struct rule *rule)
{
	return rule ? arena_printf(arena, "%s/%s", rule->tier->name, rule->name) : "the default";
}

static void describe_void(struct denial_findings *findings, const struct denial_finding *finding,
			  const struct rule *denial, const struct rule *cause)
{
	struct arena *arena = findings->arena;
	const char *allowance = name_of_rule(arena, cause);
	const char *effect = "would have no effect";
	const char *line;

	if (finding->fault == DENIAL_PARTLY_VOID)
		effect = "would have no effect on a part of its traffic";
	line = arena_printf(arena,
			    "rule %s %s, since rule %s lets that pass first; it works before that "
			    "rule (--before %s)",
			    name_of_rule(arena, denial), effect, allowance, allowance);
	*list_push(arena, &findings->void_denials) =
		arena_printf(arena, "%s: %s", finding->packet, line);
	if (cause && cause->tier == denial->tier)
		findings->for_tenant = arena_printf(
			arena, "%s; nothing was changed; or give --force=void-denial", line);
}

static void describe_finding(struct denial_findings *findings, const struct policy *policy,
			     const struct denial_finding *finding)
{
	const struct rule *denial = policy_rule_by_id(policy, finding->denial);
	const struct rule *cause = policy_rule_by_id(policy, finding->cause);
	struct arena *arena = findings->arena;
	const char *reason = "would no longer match it";

	if (denial && finding->fault >= DENIAL_VOID) {
		describe_void(findings, finding, denial, cause);
		return;
	}
	if (finding->fault == DENIAL_NOT_ENFORCED)
		reason = "would let it pass in monitor mode";
	if (finding->fault == DENIAL_LOSES_ALL)
		reason = arena_printf(arena, "would lose all its packets, this one to %s",
				      name_of_rule(arena, cause));
	*list_push(arena, &findings->lost) = arena_printf(arena, "%s: rule %s %s", finding->packet,
							  name_of_rule(arena, denial), reason);
}

int denial_check(struct judged_change *judged, struct denial_checks checks,
		 struct denial_findings *findings)
{
	struct reach_finder finder = {.judged = judged};
	const struct suspects suspects = suspects_find(&finder, checks);
	struct denial_job job = {};
	int r;

	if (!suspects.denials.nr)
		return 0;
	job.question = denial_slice(&finder, &suspects);
	job.question.tiers_are_meant = checks.tiers_are_meant;
	r = ask_diff(&job, findings);
	if (job.errors.nr)
		findings->unfinished = arena_strdup(findings->arena, job.errors.list[0].text);
	else if (job.answer.is_unfinished)
		findings->unfinished = "the change has too many effects";
	policy_errors_free(&job.errors);
	if (r < 0 && r != -ECHILD)
		return r;
	list_for_each (denial, &suspects.denials)
		if (denial->ids[AFTER_CHANGE])
			findings->unfinished_checks |=
				denial->ids[BEFORE_CHANGE] ? CHECK_LOST_DENIAL : CHECK_VOID_DENIAL;
	for (size_t i = 0; r == 0 && i < job.answer.findings.nr; i++)
		describe_finding(findings, judged->policies[AFTER_CHANGE],
				 &job.answer.findings.items[i]);
	return 0;
}

/* ---- The refusal ----------------------------------------------------------------------------- */

static void write_findings(FILE *out, const struct string_list *lines, const char *heading,
			   const char *word)
{
	if (!lines->nr)
		return;
	fprintf(out, "%s:\n", heading);
	for (size_t i = 0; i < lines->nr && i < LINES_MAX; i++)
		fprintf(out, "  %s\n", lines->items[i]);
	if (lines->nr > LINES_MAX)
		fprintf(out, "  and %zu more\n", lines->nr - LINES_MAX);
	fprintf(out, "if that is meant, give --force=%s\n", word);
}

/* An editor reads only the error's detail, and may know only the rules of its own tier. */
static struct coded_error error_for_tenant(const struct denial_findings *findings)
{
	if (findings->lost.nr)
		return *CODED(LOST_DENIAL, .detail = "a denial would lose members as a side "
						     "effect; nothing was changed");
	if (findings->undone.nr)
		return *CODED(LOST_DENIAL,
			      .detail = "this would undo changes that were made in another "
					"way; nothing was changed");
	if (!findings->void_denials.nr)
		return *CODED(LOST_DENIAL, .detail = "the check of denials could not finish; "
						     "nothing was changed");
	return *CODED(VOID_DENIAL,
		      .detail = string_or(findings->for_tenant,
					  "a rule of an earlier tier would leave a denial without "
					  "effect; nothing was changed"));
}

int denial_findings_refuse(const struct denial_findings *findings)
{
	const bool is_open = findings->unfinished && !findings->is_brake;
	const struct coded_error error = error_for_tenant(findings);
	struct memory_stream stream;
	FILE *out;

	if (findings->unfinished && findings->is_brake)
		log_warning("a rollback goes on without its check: %s", findings->unfinished);
	if (!findings->undone.nr && !findings->lost.nr && !findings->void_denials.nr && !is_open)
		return 0;
	out = memory_stream_open(&stream);
	write_findings(out, &findings->undone,
		       "this would undo changes that were made in another way", "undone-work");
	write_findings(out, &findings->lost, "as a side effect, this would no longer be held back",
		       "lost-denial");
	write_findings(out, &findings->void_denials, "a denial would not work", "void-denial");
	if (is_open)
		fprintf(out,
			"the check of denials could not finish: %s\nmake the change in smaller "
			"steps, or give --force for %s\n",
			findings->unfinished,
			checks_text(findings->arena, findings->unfinished_checks));
	return with_code(&error, fail(-EINVAL, "%snothing was changed",
				      memory_stream_close(&stream, findings->arena)));
}
