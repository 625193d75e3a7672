// SPDX-License-Identifier: GPL-2.0
/* The questions that hosts may ask each other. */
#include <errno.h>
#include <string.h>

#include "json.h"
#include "log.h"
#include "sync/daemon/commands.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/query_answers.h"

/* ---- host: its status ------------------------------------------------------------------------ */

static void answer_host(struct syncd *d, struct peer_question *question)
{
	question_answer(
		question,
		json_pack("{s:s, s:I, s:I, s:b, s:I, s:s?, s:I}", "version", DFW_VERSION, "starts",
			  (json_int_t)d->cluster.starts, "uptime_ms",
			  (json_int_t)(d->loop.now_ms - d->started_ms), "dfwd", dfwd_connected(d),
			  "flipped_ago_us", (json_int_t)generations_flipped_ago_us(d), "error",
			  generations_error(d), "flipped", (json_int_t)d->generations.flipped));
}

/* ---- Questions for dfwd ---------------------------------------------------------------------- */

static void on_dfwd(void *data, int status, const struct link_packet *packet)
{
	struct peer_question *question = data;
	const char *error = packet ? json_text(packet->json, "error") : NULL;
	json_t *text;

	if (status == 0)
		status = link_packet_text(packet, &text);
	if (status == 0)
		question_answer(question, text);
	else
		question_refuse(question, status, error ? error : "its dfwd has gone");
}

/* Only the listed JSON members of another host's question reach dfwd. */
static void answer_by_dfwd(struct syncd *d, struct peer_question *question)
{
	static const char *const members[] = {"vport",	 "proto",   "addr",    "port",	"rule",
					      "reason",	 "ago_ms",  "last",    "hides", "direction",
					      "frames",	 "crafted", "goes_on", "name",	"members",
					      "seconds", "offset",  "bytes",   "text",	"sum",
					      "most",	 "sender",  "stage"};
	const json_t *text = question_text(question);
	json_t *request = json_pack("{s:O}", "request", json_object_get(text, "what"));
	int r;

	for (size_t i = 0; i < ARRAY_SIZE(members); i++)
		if (json_object_get(text, members[i]))
			json_object_set(request, members[i], json_object_get(text, members[i]));
	r = dfwd_request(d, request, NULL, 0, on_dfwd, question);
	if (r < 0)
		question_refuse(question, r, "its dfwd does not run");
}

/* ---- A command of the vport's owner, see forward.h ------------------------------------------- */

static void on_reply(void *data, json_t *reply)
{
	question_answer(data, reply);
}

static void answer_command(struct syncd *d, struct peer_question *question)
{
	const json_t *text = question_text(question);
	uint32_t asker = question_asker(question);
	const char *command = json_text(text, "command");
	struct control_call *call;
	int r;

	if (!signatures_operator(d, asker) &&
	    !(command && moves_concern(d, asker, command, json_object_get(text, "arguments")))) {
		d->queries.refused++;
		question_refuse(
			question, -EACCES,
			"only the other host of the move, and operators' hosts, may ask for this");
		return;
	}
	call = control_call_new(on_reply, question);
	if (!call) {
		question_refuse(question, -ENOMEM, "no memory");
		return;
	}
	failure_forget();
	r = command_run_here(d, call, question_text(question));
	if (r < 0)
		control_failed_errno(call, r);
}

/* ---- The table ------------------------------------------------------------------------------- */

static const struct answer {
	const char *what;
	void (*run)(struct syncd *d, struct peer_question *question);
	bool operators_only; /* only for hosts whose certificate has that role */
} answers[] = {
	{.what = "host", .run = answer_host},
	{.what = "flow-find", .run = answer_by_dfwd},
	{.what = "flow-kill", .run = answer_by_dfwd, .operators_only = true},
	{.what = "command", .run = answer_command}, /* checks the asker itself */
	{.what = "rules", .run = answer_by_dfwd},
	{.what = "drops", .run = answer_by_dfwd},
	{.what = "counters", .run = answer_by_dfwd},
	{.what = "trace", .run = answer_by_dfwd},
	{.what = "drift", .run = answer_by_dfwd},
	{.what = "group-add", .run = answer_by_dfwd, .operators_only = true},
	{.what = "group-del", .run = answer_by_dfwd, .operators_only = true},
	{.what = "stage-part", .run = answer_by_dfwd, .operators_only = true},
	{.what = "stage-discard", .run = answer_by_dfwd, .operators_only = true},
	{.what = "stage-report", .run = answer_by_dfwd},
};

void query_run(struct syncd *d, struct peer_question *question)
{
	const char *what = json_text(question_text(question), "what");

	for (size_t i = 0; i < ARRAY_SIZE(answers); i++) {
		if (!what || strcmp(answers[i].what, what) != 0)
			continue;
		if (!answers[i].operators_only ||
		    signatures_operator(d, question_asker(question))) {
			answers[i].run(d, question);
			return;
		}
		d->queries.refused++;
		question_refuse(question, -EACCES,
				"only hosts that are operators may ask for this");
		return;
	}
	question_refuse(question, -ENOSYS, "this dfwsyncd does not know the question");
}
